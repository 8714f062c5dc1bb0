//! The event log, records, and the commands that read them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[path = "../support/mod.rs"]
mod support;

mod commands;
mod events;
mod faults;
mod kit;
mod replay;
