//! How both programs merge the layers of their settings. `flotilla-options` declares the options.
//!
//! ```text
//!   defaults < file < profile < environment < command line       (runner.toml has profiles, peerd.toml has none)
//! ```

mod key;
mod layers;

pub use key::{Entries, Section, SettingError, SettingKey, hint_for, upper};
pub use layers::{ConfigError, Layer, environment, lay, parse, read};

/// Names options by their fields, which the compiler checks, and gives their ids in clap:
/// `option_ids!(Args: tests, settings.jobs)` is `&["tests", "jobs"]`.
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
