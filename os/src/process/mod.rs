//! Processes and trees of processes: starts them, supervises them, and leaves none behind.
//!
//! A [`Worker`] runs one command at a time, which a [`Launcher`] builds. Another thread can stop or
//! pause it through its [`StopSwitch`]. [`Orphans`] ends what a test leaves behind while this
//! process lives, and the [`reaper`] does so if this process is killed.
//!
//! The verdict comes from the exit of the command's first process, the leader, and never from the end
//! of its output, because a grandchild may hold the pipes. When the leader has ended, the rest of its
//! tree is killed, and the pipes are emptied and closed.
//!
//! | | a tree is | if this process is killed | folders |
//! |---|---|---|---|
//! | Linux | a process group, and the orphans of a subreaper | the reaper searches `/proc` | `unix`, `linux` |
//! | macOS | a process group | a guard of each worker kills its group | `unix`, `portable` |
//! | Windows | a Job Object | the system ends each job | `windows`, `portable` |
//!
//! The feature `portable` gives Linux the row of macOS, so that it can be tested there.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
#[path = "linux/mod.rs"]
mod backend;
#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
#[path = "portable/mod.rs"]
mod backend;
mod hang;
mod launch;
pub mod marker;
mod output;
pub mod preparation;
pub mod scratch;
mod serial_lock;
mod switch;
#[cfg_attr(unix, path = "unix/mod.rs")]
#[cfg_attr(windows, path = "windows/mod.rs")]
mod system;
mod worker;

pub use backend::{HAS_FORK_SERVER, Orphans};
pub use hang::{Hang, HangInspector, HungProcess, HungThread};
pub use launch::{Launch, Launcher, ProcessError, Wiring};
pub use marker::RunId;
pub use output::{LiveOutput, LongReader};
pub use serial_lock::SerialLock;
pub use switch::{StopStage, StopSwitch};
#[cfg(unix)]
pub use system::ForkServer;
pub use system::{
    PausedProcess, PersistentProcess, Worker, keep_child_status, reaper, starting_detached,
};
pub use worker::{Ended, Limits};

/// The only argument that makes the built-in shell a fork server; internal.
pub const FORK_SERVER: &str = "--fork-server";
