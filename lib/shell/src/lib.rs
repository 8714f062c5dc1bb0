//! The built-in shell: `runner shell [flags] files...`. This is a small QuickJS-based JavaScript
//! shell with d8's command line and functions (print, load, read, quit, ...), so that tests can run
//! on a machine with no engine installed.
//!
//! The shell supports the subset of d8 that tests need, following V8 9.2's `d8.cc`. Files run in
//! order in one realm. An uncaught error is printed to stdout as `file:line: Error: text`, and the
//! shell exits with code 1. Other V8 flags are accepted and ignored. Not supported: `Realm`,
//! `Worker`, `%NativeFunctions()`, WebAssembly and Intl.
//!
//! The shell starts in about a millisecond and shares no state with the program that embeds it.
//! `peerd` embeds it too, as the internal `peerd shell` command, to run tests for other machines.
//!
//! # A tour
//!
//! [`run`] parses the arguments (`args`), creates a realm with d8's functions (`engine`,
//! `globals`), and runs the files in it.
//!
//! [`run`] is also the entry point of the fork server, whose children start in a prepared realm.
//! When a command has several scripts, the first is treated as a harness. Once the server has seen
//! the same harness twice, it preloads it into a cached realm, and children start at the next
//! script. A harness that reads input, quits or generates a random number is not preloaded. A
//! preloaded harness that reads the clock sees the time of preloading, and `performance.now()` is
//! measured from then.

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
mod modules;

use std::ffi::OsString;

/// Runs the shell with the arguments after `runner shell`, and returns the exit code. If a script
/// calls `quit`, the process exits immediately.
pub fn run(arguments: &[OsString]) -> u8 {
    match arguments {
        #[cfg(unix)]
        [argument] if argument == flotilla_os::process::FORK_SERVER => {
            u8::from(fork_server::serve().is_err())
        }
        _ => engine::run(arguments),
    }
}
