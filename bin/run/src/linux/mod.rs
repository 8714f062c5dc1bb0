//! All that involves other machines or the sandbox, and so needs the crates that are only built for Linux.
//!
//! The rest of the crate uses only what this file exports:
//!
//! - [`Network`] finds the peers, workers and gateway of a run, and keeps the session with the local daemon.
//! - [`sandbox()`] and [`sandboxed_commands`] confine tests and all other programs, starting from [`checkout_confinement`],
//!   in which the files of [`READ_ONLY`] cannot be changed.
//! - [`home_with_key`] and [`is_system_path`] tell private files from public ones.
//! - [`survey`] asks the machines of a request whether they can be used, for `runner peers`.

mod executors;
mod fingerprint;
mod foreign;
mod network;
mod outside_files;
mod sandbox;
mod survey;

pub use executors::ExecutorsError;
pub use network::{Network, NetworkNeeds, NoExecutors};
pub use outside_files::{home_with_key, is_system_path};
pub use sandbox::{READ_ONLY, checkout_confinement, sandbox, sandboxed_commands};
pub use survey::{ExecutorRow, MachineSurvey, survey};
