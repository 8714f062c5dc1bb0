//! Machines that are not peers of a daemon: ssh, Slurm, any command, and Remote Execution.
//!
//! | file | holds |
//! |---|---|
//! | `tables` | `[launch]` and `[remote]` of `runner.toml` |
//! | `cli` | the options that override them |
//! | `executors` | from these settings to the peers of a run |

mod cli;
mod executors;
mod tables;

pub use cli::ElsewhereOptions;
pub use executors::{Executors, credentials};
pub use tables::{CacheMode, LaunchTable, RemoteTable, RemoteUrl};
