//! The programs `runner` and `peerd`: their options, their configuration, and the wiring of the other crates.
//!
//! [`runner`] is the command that people type: it has `flotilla-suites` find the tests, the actors run them, and
//! `flotilla-report` show them. `peerd` is the daemon that lends a machine to others, with the commands about it. Both
//! declare their [options](mod@options) in the same way, and both can start themselves as a helper process, such as the
//! built-in shell.

#![cfg_attr(
    not(target_os = "linux"),
    allow(
        dead_code,
        reason = "the options for other machines are still read, in order to be refused"
    )
)]
#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the stream is closed or full"
)]

#[cfg(test)]
#[cfg(all(feature = "peerd", target_os = "linux"))]
mod documents;
#[macro_use(notice)]
extern crate flotilla_report;
#[macro_use]
pub mod options;
mod helper_process;
mod manual;
#[cfg(all(feature = "peerd", target_os = "linux"))]
pub mod peerd;
pub mod runner;
#[cfg(target_os = "linux")]
pub mod work;
