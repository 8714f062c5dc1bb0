//! The real `runner` in a Node.js checkout, whose `node` is a shell script.

#![cfg(target_os = "linux")]

mod bad_input;
mod expectations;
mod kit;
mod listing;
mod processes;
mod reports;
mod serial;
mod verify;
