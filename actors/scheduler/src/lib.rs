//! The scheduler, which decides where each test runs and gives each test exactly one verdict.
//!
//! # Overview
//!
//! [`Scheduler::spawn`] starts the actor, and a thread that lists the run's tests. Each executor
//! (the local pool or a peer's proxy) then sends [`AddExecutor`]. Scheduling is credit-based: each
//! executor specifies how many leases it can hold, and receives more tests, longest first, as it
//! completes them. Towards the end, each executor only receives its share, and idle executors steal
//! work from busy ones.
//!
//! Not every result becomes a verdict. A peer's failure may first be checked on this machine, a
//! failed test may be rerun, and the tests of a lost executor are reassigned; [`SchedulerOptions`]
//! configures all of this. Verdicts go to the [`aggregator`], which counts them, feeds the
//! reporters, and finally sends [`RunEndEvent::Done`] to the run's owner. Meanwhile, [`changes`]
//! checks that the engine is not modified during the run.
//!
//! All decisions are made by [`SchedulerCore`], a pure state machine that turns each [`Input`] into
//! [`Effect`]s. It has no clock, thread or actor, so tests and simulators can drive it directly.
//! `FLOTILLA_LOG=debug` logs each decision.

mod actor;
pub mod aggregator;
pub mod changes;
mod core;
#[cfg(any(test, feature = "for-tests"))]
pub mod fake;
mod lister;
mod options;
pub mod peers;

use flotilla_messages::{RunEnd, StopReason};
use flotilla_runtime::ActorDied;

pub use self::actor::{
    AddExecutor, CountTests, GetPeersWanted, RunIsLong, Scheduler, StopRun, WatchForLongRun,
};
pub use self::core::{ASSUMED_SLOTS, CandidatePeers, Effect, Input, SchedulerCore};
pub use self::options::{CrossCheckPolicy, FailureLimit, RerunPolicy, SchedulerOptions};

/// An event that ends a run, or requests its end.
#[derive(Debug)]
pub enum RunEndEvent {
    /// The run is over.
    Done(Box<RunEnd>),
    /// A request to stop the run.
    Stop(StopRequest),
    /// The executors did not terminate their tests in time after a stop request.
    StopTimedOut,
    /// The named actor, which should live as long as the run, has died.
    Died(&'static str),
    /// An engine cannot run any test, for this reason.
    SmokeTestFailed(flotilla_pool::executor::SmokeTestFailure),
    /// A part of the run cannot continue, for this reason.
    Broken(String),
}

impl From<ActorDied> for RunEndEvent {
    fn from(ActorDied(name): ActorDied) -> Self {
        Self::Died(name)
    }
}

/// A request to stop the run. The first request sends tests SIGTERM, followed by SIGKILL a second
/// later. A second request kills them immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopRequest {
    /// Like SIGINT.
    Interrupt,
    /// Like SIGTERM.
    Terminate,
    /// The reader of our output has gone away. Handled like SIGINT, except that a subsequent signal
    /// still counts as the first request, because Ctrl-C often kills the reader too.
    ReaderLeft,
    /// The run's total timeout has expired. Stops the tests like SIGTERM; `total_timeout_fails` decides
    /// whether the run fails.
    TotalTimeout,
}

impl StopRequest {
    /// Returns the reason for the summary.
    pub fn reason(self) -> StopReason {
        match self {
            Self::Interrupt | Self::ReaderLeft => StopReason::Interrupted,
            Self::Terminate => StopReason::Terminated,
            Self::TotalTimeout => StopReason::TotalTimeout,
        }
    }
}
