//! Makes sure that no process of a run outlives the runner, even if the runner is killed with SIGKILL.
//!
//! At its start, the runner spawns a small process, the reaper, whose standard input is a pipe that only the runner
//! holds. When that pipe ends, the runner is gone, and the reaper kills every process whose environment contains the
//! run's [marker](crate::marker). This costs the tests nothing, and finds grandchildren that left their
//! group and session. A runner may die in the middle of a spawn. The half-made child then holds a copy of the pipe
//! until it has become the test's program, so the end of the pipe also shows that no more processes will follow.
//!
//! The reaper also restores the terminal's modes, if the runner had changed them and was killed.
//!
//! Linux only: on other systems, [`ReaperGuard::spawn`] returns [`ReaperError::Unsupported`].

mod guard;
#[cfg(target_os = "linux")]
mod main;
mod terminal;

pub use guard::{ReaperError, ReaperGuard};
#[cfg(target_os = "linux")]
pub use main::main;
pub use terminal::TerminalModes;
