//! Everything that involves other machines, and therefore depends on Linux-only
//! crates.
//!
//! The rest of the crate uses only what this file exports:
//!
//! - [`PeerSearchSetup`] finds a run's peers, workers and gateway. The resulting [`AvailablePeers`] also holds the session with the local
//!   daemon.
//! - [`check_machines`] checks whether the machines in a request are usable, for `runner peers`.

mod check;
mod daemons;
mod executors;
mod explanation;
mod fingerprint;
mod foreign;
mod network;
mod no_peers;
mod omitted_paths;
mod peer_inputs;

pub use check::check_machines;
pub use executors::ExecutorsError;
pub use network::{AvailablePeers, NoExecutorsError, PeerSearchSetup};
