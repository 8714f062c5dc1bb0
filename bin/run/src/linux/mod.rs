//! All that involves other machines or the sandbox, and so needs the crates that are only built for Linux.
//!
//! The rest of the crate uses only what this file exports:
//!
//! - [`Network`] finds the peers, workers and gateway of a run, and keeps the session with the local daemon.
//! - [`sandbox()`] and [`SandboxedCommands`] confine tests, and commands that list them.
//! - [`home_with_key`] tells what must be kept from tests.
//! - [`survey`] asks the machines of a request whether they can be used, for `runner peers`.

mod executors;
mod foreign;
mod grants;
mod network;
mod sandbox;
mod survey;

pub use executors::ExecutorsError;
pub use grants::home_with_key;
pub use network::{Network, NetworkNeeds, NoExecutors};
pub use sandbox::{SandboxError, SandboxedCommands, sandbox};
pub use survey::{ExecutorRow, MachineSurvey, survey};
