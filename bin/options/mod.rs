//! Layered settings for `runner` and `peerd`. The options themselves are declared with
//! `flotilla-options`.
//!
//! ```text
//!   defaults < file < profile < environment < command line       (runner.toml has profiles, peerd.toml has none)
//! ```

mod key;
mod layers;

pub use key::{EnvNameMapping, SettingError, SettingKey, SettingsSection, hint_for};
pub use layers::{ConfigError, SettingsLayer, environment, merge_layers, parse, read};

/// Converts field paths to clap argument ids, checking at compile time that the fields exist:
/// `option_ids!(Args: tests, settings.jobs)` expands to `&["tests", "jobs"]`.
macro_rules! option_ids {
    (@last $field:ident) => { stringify!($field) };
    (@last $group:ident $($rest:ident)+) => { option_ids!(@last $($rest)+) };
    ($options:ty: $($($field:ident).+),+) => {{
        const _: fn(&$options) = |options| {
            $(let _ = &options.$($field).+;)+
        };
        &[$(option_ids!(@last $($field)+)),+]
    }};
}
