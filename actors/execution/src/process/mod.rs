//! Runs one command, from its spawn to its end.
//!
//! - It is started by `posix_spawn`, since a fork costs several times as much once the parent is large. std uses it as
//!   long as there is no `pre_exec` and the program's path is absolute.
//! - It leads its own process group. Standard input is null and both outputs are pipes, unless its [`Wiring`] says
//!   otherwise.
//! - The verdict comes from the leader's exit, never from the end of its output: a grandchild may hold the pipes. When
//!   the leader has ended, its group is killed, what the pipes contain is read, and they are closed in any case.
//! - Groups are signalled only before their leader is reaped: until then its number cannot be given to another process.
//!
//! | file | holds |
//! |---|---|
//! | `worker` | the loop: poll, capture, deadline, stop |
//! | `waiting` | waits for a process, its output, and the order to stop |
//! | `resident` | a process that serves a job slot for many tests |
//! | `forks` | the fork server of the built-in shell: both ends of its protocol |
//! | `warm` | one test in a warm engine |
//! | `launch` | the command: program look-up, environment, errors |
//! | `streams` | pipes, files or a terminal for its standard streams |
//! | `spawn` | the cheaper start of a process in a job process |
//! | `capture` | one stream: what is kept of it, and who reads a longer one |
//! | `live_output` | what a process prints, while it runs |
//! | `stop_signal` | stops the process of a worker from another thread |
//! | `clock` | pauses the process of a worker and its deadline; notices a process that something else has stopped |
//! | `memory` | the memory use of a process, while it runs |
//! | `end_watch` | how the end of the leader is detected |
//! | `linux` | by a pidfd |
//! | `portable` | by a thread that waits |

#![allow(
    clippy::disallowed_methods,
    reason = "these files are the kernel's, or are created anew"
)]

mod capture;
mod clock;
mod end_watch;
mod forks;
mod launch;
#[cfg(target_os = "linux")]
mod linux;
mod live_output;
mod memory;
mod portable;
mod resident;
mod spawn;
mod stop_signal;
mod streams;
#[cfg(test)]
mod tests;
mod waiting;
mod warm;
mod worker;

pub use capture::LongReader;
pub use clock::PausedProcess;
pub use forks::{FORK_SERVER, ForkServer};
pub use launch::{Launch, Launcher, ProcessError, Wiring, has_execute_bit};
#[cfg(target_os = "linux")]
pub use linux::keep_child_status;
pub use live_output::LiveOutput;
pub use resident::Resident;
pub use stop_signal::{StopSignal, StopStage};
pub use worker::{Ended, Limits, Worker};
