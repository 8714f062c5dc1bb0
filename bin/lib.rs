//! The `runner` and `peerd` programs: command-line parsing, configuration, and the wiring between
//! the other crates.
//!
//! [`runner`] is the test runner's CLI. It finds tests with `flotilla-suites`, runs them on the
//! actors, and reports the results with `flotilla-report`. `peerd` is the daemon that runs tests
//! for other machines, along with the commands that manage it. Both declare their
//! [options](mod@options) in the same way, and both can re-execute themselves as a helper process,
//! such as the built-in shell.

#![cfg_attr(
    not(target_os = "linux"),
    allow(
        dead_code,
        reason = "the options for other machines are still parsed, so that they can be rejected"
    )
)]
#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the stream is closed or full"
)]

#[cfg(test)]
#[cfg(all(feature = "peerd", target_os = "linux"))]
mod tests;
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
