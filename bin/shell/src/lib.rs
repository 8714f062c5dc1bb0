//! The built-in shell: `runner shell [flags] files...`. It is a small JavaScript shell on QuickJS with d8's command
//! line and functions (print, load, read, quit, ...), so that a test tree can run on a machine without an engine.
//!
//! It supports what tests need of d8, as in V8 9.2's `d8.cc`: files run in order in one realm. An uncaught error is
//! reported on stdout as `file:line: Error: text`, and ends the run with exit code 1. Other flags of V8 are accepted
//! and ignored. Not supported: `Realm`, `Worker`, `%NativeFunctions()`, WebAssembly and Intl.
//!
//! It starts in a millisecond and shares no state with the rest of its program. That is `runner`, or `peerd` for tests
//! of other machines: `peerd shell` is the same shell, for internal use.
//!
//! # A tour
//!
//! [`run`] parses the words (`args`), creates a realm with d8's functions (`engine`, `globals`), and runs the files in it.
//! For `--warm` and test262, the same entry point serves forks of a prepared realm (`forks`).

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod args;
mod engine;
mod exception;
mod forks;
mod globals;
mod host;

pub use forks::run;
