//! Processes on Linux and macOS.
//!
//! - A command is started by `posix_spawn`, since a fork costs several times as much once the
//!   parent is large. std uses it as long as there is no `pre_exec` and the program's path is
//!   absolute.
//! - The command leads its own process group. Standard input is null and both outputs are pipes,
//!   unless its [`StdioWiring`](super::StdioWiring) says otherwise.
//! - A group is only signalled before its leader is reaped, since the leader's PID cannot be reused
//!   until then.

pub(super) mod exit_watch;
mod fork_server;
pub(super) mod pause;
mod paused_engine;
mod persistent;
pub(super) mod preparation;
pub mod reaper;
mod slot;
mod spawn;
#[cfg(test)]
mod tests;

pub use exit_watch::keep_child_status;
pub use fork_server::ForkServer;
pub(super) use pause::PausableClock;
pub use pause::PausedProcess;
pub use persistent::PersistentProcess;
pub use slot::ProcessSlot;
pub(super) use spawn::lead_group;

/// Calls a function that starts a program which must outlive this one, such as a browser. Only
/// Windows needs special handling.
pub fn starting_detached<T>(start: impl FnOnce() -> T) -> T {
    start()
}
