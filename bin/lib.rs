//! The programs `runner` and `peerd`: options, configuration, wiring and presentation.
//!
//! | module | holds |
//! |---|---|
//! | [`runner`] | the command people type |
//! | `peerd` | the daemon, and the commands about it; only with the feature `peerd` |
//! | [`record`] | the event log of a run, and the records that keep it |
//! | `report` | reports of a run, for people and for programs |
//! | `shell` | the built-in shell, which both programs can start as a separate process |
//! | [`mod@options`] | how an option is declared, and how file, environment and command line are merged |
//! | `format` | the format of sizes, durations and dates |
//! | `host` | machines as people name them |
//! | `helper_process` | the built-in shell, the reaper and the job host, as processes of the same binary |
//! | `manual` | the version, completions and manual pages of both programs |
//! | `notice` | lines on standard error |
//! | `terminal` | what standard output can show: colours, redrawing |
//! | `printable` | what tests print and are called, without control sequences |
//!
//! The crate `suites` finds the tests; the crate `actors` runs them and talks to peers.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]
#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the stream is closed or full"
)]

#[cfg(test)]
#[cfg(feature = "peerd")]
mod documents;
mod format;
#[cfg(test)]
#[cfg(feature = "peerd")]
mod help;
mod host;
#[macro_use]
mod notice;
#[macro_use]
pub mod options;
mod helper_process;
mod manual;
#[cfg(feature = "peerd")]
pub mod peerd;
mod printable;
pub mod record;
mod report;
pub mod runner;
mod shell;
mod terminal;
