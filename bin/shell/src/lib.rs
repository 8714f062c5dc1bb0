//! The built-in shell: `runner shell [flags] files...`. It is a small JavaScript shell on QuickJS with d8's command
//! line and functions (print, load, read, quit, ...), so that a test tree can run on a machine without an engine.
//!
//! The shell supports what tests need of d8, as in V8 9.2's `d8.cc`: files run in order in one realm. An uncaught error is
//! reported on stdout as `file:line: Error: text`, and ends the run with exit code 1. Other flags of V8 are accepted
//! and ignored. Not supported: `Realm`, `Worker`, `%NativeFunctions()`, WebAssembly and Intl.
//!
//! The shell starts in a millisecond and shares no state with the rest of its program. That is `runner`, or `peerd` for tests
//! of other machines: `peerd shell` is the same shell, for internal use.
//!
//! # A tour
//!
//! [`run`] parses the words (`args`), creates a realm with d8's functions (`engine`, `globals`), and runs the files in it.
//!
//! [`run`] is also the entry point of a fork server, whose forks begin in a prepared realm. The first of several scripts is a
//! harness: once the server has seen one twice, it runs it in a realm that it keeps, and forks begin with the next script.
//! A harness that reads, quits or draws a random number is left to the forks. One that reads the clock sees the time at
//! which it was prepared, and `performance.now()` counts from then.

#![cfg_attr(
    windows,
    allow(dead_code, reason = "only the fork server prepares realms in advance")
)]

mod args;
mod engine;
mod exception;
#[cfg(unix)]
mod fork_server;
mod globals;
mod host;

use std::ffi::OsString;

/// Runs the shell with the words after `runner shell`. Returns the exit code. A script that calls `quit` ends the
/// process at once.
pub fn run(words: &[OsString]) -> u8 {
    match words {
        #[cfg(unix)]
        [word] if word == flotilla_os::process::FORK_SERVER => {
            u8::from(fork_server::serve().is_err())
        }
        _ => engine::run(words),
    }
}
