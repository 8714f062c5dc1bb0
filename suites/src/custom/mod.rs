//! Custom suites: a `suite.toml` in a directory describes which tests there are, what runs them and
//! how they are judged. `docs/reference/suite-toml.md` is the manual for authors of suites.
//!
//! The file is read into a checked [`Config`], whose commands and paths are [templates](template)
//! with `{placeholders}`. Opening the suite finds its tests, on disk or by asking a program. The
//! case of a test fills the placeholders, also with what the [`directives`] in its source say.

mod binary;
mod case;
pub mod config;
pub mod directives;
mod find;
pub mod golden;
mod keys;
mod loader;
mod patterns;
mod records;
mod suite;
pub mod template;

pub use binary::is_google_test;
pub use config::{Config, CustomKind};
pub use keys::RawAbort;
pub(crate) use loader::{CustomLoader, FILE, has_test_file, is_suite};
