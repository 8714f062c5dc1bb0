//! Runs test262 from a bare checkout of tc39/test262 on any engine, by the rules of its INTERPRETING.md.
//!
//! | file | holds |
//! |---|---|
//! | `frontmatter` | the frontmatter of a test |
//! | `host` | how an engine's shell is started and what it can do: `conf/hosts` |
//! | `template` | texts of host files with placeholders |
//! | `choice` | which tests are selected, by path and by feature |
//! | `edition` | the edition of the language that a test is about |
//! | `loader`, `suite`, `suite_kind` | the checkout as a suite, and the traits of its kind |
//! | `case`, `labels` | test cases, and labels for summaries |
//!
//! V8's own test262 suite, with V8's rules, is in [`v8::suites`](crate::v8::suites).

mod case;
mod checkout;
mod choice;
mod edition;
mod frontmatter;
mod host;
mod labels;
mod loader;
mod read_ahead;
mod suite;
mod suite_kind;
mod template;

#[cfg(test)]
use checkout::has_harness;
pub use checkout::is_root;
pub use edition::{Edition, Hints, proposed};
pub use frontmatter::Frontmatter;
pub use host::Host;
pub use labels::area;
pub use loader::{SUITE, Test262Tree};
