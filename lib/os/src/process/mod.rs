//! Starts and supervises processes and process trees, and ensures that none is left behind.
//!
//! A [`ProcessSlot`] runs one command at a time, built by a [`ProcessLauncher`]. Another thread can stop or
//! pause it through its [`StopSwitch`]. [`OrphanTracker`] kills a test's leftover processes while this
//! process is alive, and the [`reaper`] does so if this process is killed.
//!
//! The verdict depends on the exit of the command's first process (the leader), never on EOF of its
//! output, because a grandchild may hold the pipes open. Once the leader exits, the rest of its
//! tree is killed, and the pipes are drained and closed.
//!
//! | | a tree is | if this process is killed | folders |
//! |---|---|---|---|
//! | Linux | a process group, and the orphans of a subreaper | the reaper searches `/proc` | `unix`, `linux` |
//! | macOS | a process group | a guard of each slot kills its group | `unix`, `portable` |
//! | Windows | a Job Object | the system ends each job | `windows`, `portable` |
//!
//! The `portable` feature makes Linux use the macOS implementation, so that it can be tested on
//! Linux.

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
mod preload;
pub mod preparation;
pub mod scratch;
mod serial_lock;
mod slot;
mod switch;
#[cfg_attr(unix, path = "unix/mod.rs")]
#[cfg_attr(windows, path = "windows/mod.rs")]
mod system;

pub use backend::{HAS_FORK_SERVER, OrphanTracker, can_limit_memory};
pub use hang::{HangInspector, HungCommand, HungProcess, HungThread};
pub use launch::{LaunchSpec, ProcessError, ProcessLauncher, StdioWiring};
pub use marker::RunId;
pub use output::LiveOutput;
pub use preload::{ForkObstacle, PreloadLibrary};
pub use serial_lock::SerialLock;
pub use slot::{MemoryLimit, ProcessLimits, ProcessResult};
pub use switch::{STOP_GRACE, StopSwitch, StopUrgency};
#[cfg(unix)]
pub use system::ForkServer;
pub use system::{
    PausedProcess, PersistentProcess, ProcessSlot, keep_child_status, reaper, starting_detached,
};

/// The internal option that starts the built-in shell as a fork server. Must be the only argument.
pub const FORK_SERVER: &str = "--fork-server";
