//! Everything that involves other machines, and therefore depends on Linux-only
//! crates.
//!
//! The rest of the crate uses only what this file exports:
//!
//! - [`NetworkSetup`] finds a run's peers, workers and gateway. The resulting [`Network`] also holds the session with the local
//!   daemon.
//! - [`check_machines`] checks whether the machines in a request are usable, for `runner peers`.

mod build_trees;
mod check;
mod daemons;
mod engine_directory;
mod executors;
mod fingerprint;
mod foreign;
mod local_suites;
mod network;
mod no_peers;
mod other_programs;
mod outside_files;
mod peer_environment;
mod peer_inputs;
mod project_path;
mod scripts;

pub use check::check_machines;
pub use executors::ExecutorsError;
pub use network::{Network, NetworkSetup, NoExecutors};
