//! Processes and trees of processes: starts them, supervises them, and leaves none behind.
//!
//! A [`Worker`] runs one command at a time, which a [`Launcher`] builds. Another thread can stop or
//! pause it through its [`StopSwitch`]. [`Orphans`] ends what a test leaves behind while this
//! process lives, and the [`reaper`] does so if this process is killed.
//!
//! - A command is started by `posix_spawn`, since a fork costs several times as much once the parent
//!   is large. std uses it as long as there is no `pre_exec` and the program's path is absolute.
//! - The command leads its own process group. Standard input is null and both outputs are pipes,
//!   unless its [`Wiring`] says otherwise.
//! - The verdict comes from the leader's exit, never from the end of its output, because a
//!   grandchild may hold the pipes. When the leader has ended, its group is killed, and the pipes
//!   are emptied and closed.
//! - A group is signalled only before its leader is reaped. Until then, the leader's number cannot
//!   be given to another process.

mod end_watch;
mod forks;
mod hang;
mod launch;
pub mod marker;
mod memory;
mod orphans;
mod output;
pub mod preparation;
pub mod reaper;
mod resident;
pub mod scratch;
mod serial_lock;
mod switch;
#[cfg(test)]
mod tests;
mod worker;

pub use end_watch::keep_child_status;
pub use forks::{FORK_SERVER, ForkServer};
pub use hang::{Hang, HangInspector, HungProcess, HungThread};
pub use launch::{Launch, Launcher, ProcessError, Wiring};
pub use marker::RunId;
pub use orphans::Orphans;
pub use output::{LiveOutput, LongReader};
pub use resident::Resident;
pub use serial_lock::SerialLock;
pub use switch::{PausedProcess, StopStage, StopSwitch};
pub use worker::{Ended, Limits, Worker};
