//! Runs the commands in the README and the book, and compares their output with what the pages
//! show.
//!
//! Each page that contains commands is one test. README.md in this directory explains how to write
//! such a page.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

#[cfg(target_os = "linux")]
mod compare;
#[cfg(target_os = "linux")]
mod page;
#[cfg(target_os = "linux")]
mod session;
#[cfg(target_os = "linux")]
mod trials;
#[cfg(target_os = "linux")]
mod width;

#[cfg(target_os = "linux")]
fn main() -> std::process::ExitCode {
    trials::run()
}

/// The pages show the commands and the output of Linux, so other systems have nothing to test.
#[cfg(not(target_os = "linux"))]
fn main() {}
