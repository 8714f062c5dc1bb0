//! Everything that involves other machines or the sandbox, and therefore depends on Linux-only
//! crates.
//!
//! The rest of the crate uses only what this file exports:
//!
//! - [`Network`] finds a run's peers, workers and gateway, and holds the session with the local
//!   daemon.
//! - [`sandbox()`] and [`sandboxed_commands`] confine tests and all other programs. Both build on
//!   [`checkout_confinement`], which write-protects the files in [`READ_ONLY`].
//! - [`home_with_key`] and [`is_system_path`] distinguish private files from public ones.
//! - [`check_machines`] checks whether the machines in a request are usable, for `runner peers`.

mod check;
mod executors;
mod fingerprint;
mod foreign;
mod network;
mod outside_files;
mod sandbox;

pub use check::check_machines;
pub use executors::ExecutorsError;
pub use network::{Network, NoExecutors};
pub use outside_files::{home_with_key, is_system_path};
pub use sandbox::{READ_ONLY, checkout_confinement, sandbox, sandboxed_commands};
