//! Processes on Linux and macOS.
//!
//! - A command is started by `posix_spawn`, since a fork costs several times as much once the
//!   parent is large. std uses it as long as there is no `pre_exec` and the program's path is
//!   absolute.
//! - The command leads its own process group. Standard input is null and both outputs are pipes,
//!   unless its [`Wiring`](super::Wiring) says otherwise.
//! - A group is only signalled before its leader is reaped, since the leader's PID cannot be reused
//!   until then.

pub(super) mod end_watch;
mod forks;
pub(super) mod pause;
mod persistent;
pub(super) mod preparation;
pub mod reaper;
mod spawn;
#[cfg(test)]
mod tests;
mod worker;

pub use end_watch::keep_child_status;
pub use forks::ForkServer;
pub use pause::PausedProcess;
pub(super) use pause::ProcessClock;
pub use persistent::PersistentProcess;
pub(super) use spawn::lead_group;
pub use worker::Worker;

/// Calls a function that starts a program which must outlive this one, such as a browser. Only
/// Windows needs special handling.
pub fn starting_detached<T>(start: impl FnOnce() -> T) -> T {
    start()
}
