//! `peerd`, the daemon that lends this machine to trusted peers, and the commands about it. Options, configuration,
//! wiring and presentation are here; the daemon itself is in the crate `actors`.

mod changed;
pub(crate) mod cli;
mod cluster;
mod commands;
pub(crate) mod config;
mod control;
mod error;
mod exit_code;
mod launch;
mod logging;
mod main;
mod offline;
mod online;
mod out;
mod pair;
mod peers;
mod serve;
#[cfg(test)]
mod snapshots;
mod status;
mod tail;
mod top;
mod trusting;
mod user;
mod verify;
pub(crate) mod web;

pub use main::main;
