//! Custom suites: a `suite.toml` in a directory describes which tests there are, what runs them and how they are
//! judged. `docs/suites.md` is the manual for authors of suites.
//!
//! | step | module |
//! |---|---|
//! | the contents of the file | `keys`, [`config`], `words`, `patterns` |
//! | commands and paths with `{placeholders}` | [`template`], `places` |
//! | which directories are custom suites | `loader` |
//! | opening one, and finding its tests | `opening`, `open`, `find` |
//! | the opened suite and its tests, and the traits of their kind | `suite`, `custom_test`, `suite_kind` |
//! | directives in a test's source | [`directives`] |
//! | the test case | `case` |

mod case;
pub mod config;
mod custom_test;
pub mod directives;
mod find;
mod keys;
mod loader;
mod open;
mod opening;
mod patterns;
mod places;
mod suite;
mod suite_kind;
pub mod template;
mod words;

pub use config::{Config, CustomKind};
pub(crate) use loader::{CustomLoader, is_suite};
pub(crate) use opening::FILE;
