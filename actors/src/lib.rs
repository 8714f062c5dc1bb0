//! One run: listing, scheduling, executors and verdicts, wired together and watched.
//!
//! [`drive()`] is the place to begin. It starts the aggregator, the scheduler and this machine's executor, waits for the end
//! of the run while it attends to signals and keys, and leaves no process behind.
//!
//! A local run needs nothing that is only for Linux. So this crate knows peers only as a
//! [`PeerSource`](flotilla_scheduler::peers::PeerSource), and the sandbox only as a
//! [`Sandbox`](flotilla_execution::sandbox::Sandbox). The caller puts either into the [`RunOptions`].

mod drive;
mod local;
mod options;
mod stop;
mod terminal;
#[cfg(test)]
mod tests;

pub use drive::{drive, run};
pub use options::{RunError, RunOptions};
pub use stop::StopSource;
