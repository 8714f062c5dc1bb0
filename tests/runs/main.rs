//! The event log, records, and the commands that read them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[cfg(target_os = "linux")]
#[path = "../machine/mod.rs"]
mod machine;
#[path = "../support/mod.rs"]
mod support;

mod commands;
mod conclusions;
mod cost;
mod events;
mod faults;
mod kit;
mod pictures;
mod replay;
mod why;
