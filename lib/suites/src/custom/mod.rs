//! Custom suites, defined by a `suite.toml` that specifies how tests are found, run and judged. The
//! user documentation is in `docs/reference/suite-toml.md`.
//!
//! The file is parsed into a validated [`CustomSuiteConfig`], whose commands and paths are
//! [templates](template) with `{placeholders}`. Opening the suite finds its tests, either on disk
//! or by running a list command. Each test case is then built by expanding the templates, using the
//! [`directives`] in the test's source.
//!
//! So that no test is silently omitted, a run does not start if a `suite.toml` is invalid, a
//! directory is unreadable, `files` or an `[[override]]` matches nothing, or the `list` command
//! fails or lists no tests. An `[[expect]]` table that matches nothing is only a warning.

mod case;
pub mod config;
pub mod directives;
mod discovery;
pub mod golden;
mod google_test;
mod google_test_suite;
mod loader;
mod locale;
mod patterns;
mod raw_config;
mod records;
mod suite;
pub mod template;

pub use config::{CustomSuiteConfig, DiscoveryMethod};
pub use google_test_suite::is_google_test;
pub(crate) use loader::{CustomLoader, FILE, config, has_test_file, is_suite, match_path};
pub use locale::LOCALE_VARIABLES;
pub use raw_config::RawAbortPolicy;
