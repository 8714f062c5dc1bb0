//! End-to-end tests of a single `peerd`: its commands, settings, log and ports.

mod config;
mod daemon;
mod identity;
mod log;
mod online;
mod work;
