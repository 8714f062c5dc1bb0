//! The real `runner` in a Node.js checkout, whose `node` is a shell script.

#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod bad_input;
mod expectations;
mod kit;
mod listing;
mod processes;
mod reports;
mod serial;
#[path = "../support/mod.rs"]
mod support;
mod verify;
