//! Decides which test runs where, and gives each test one verdict.
//!
//! # A tour
//!
//! [`Scheduler::spawn`] starts the actor, and a thread that finds the run's tests. Each executor, be it this machine's
//! pool or the proxy of a peer, then sends [`Join`]. Executors pull: each says how many leases it takes at a time, and
//! gets the next tests, the longest first, as it answers them. Towards the end each gets only its share, and an idle
//! executor takes over from a busy one.
//!
//! Not every result is a verdict. A peer's failure may first be confirmed on this machine, a failed test may run again,
//! and the tests of a lost executor go to others: [`SchedulerOptions`] says how far that goes. Verdicts go to the
//! [`aggregator`], which counts them, feeds the reporters, and at last sends [`RunEvent::Done`] to the run's owner.
//! Meanwhile, [`changes`] watches that the engine stays the one that the run began with.
//!
//! All decisions are made by [`SchedulerCore`], which turns each [`Input`] into [`Effect`]s and has no clock, thread or
//! actor. So tests and simulators drive it directly. `FLOTILLA_LOG=debug` shows each decision.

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

pub use self::actor::{HowMany, Join, PeersWanted, Rated, Rates, Scheduler, Stop, TimeLeft};
pub use self::core::{ASSUMED_SLOTS, Candidates, Effect, Input, SchedulerCore};
pub use self::options::{ConfirmFailures, FailureLimit, INFRA_RETRIES, Reruns, SchedulerOptions};

/// An event that ends a run, or requests its end.
#[derive(Debug)]
pub enum RunEvent {
    /// The run is over.
    Done(Box<RunEnd>),
    /// A request to stop the run.
    Stop(StopRequest),
    /// Time is up for the executors: they did not end their tests after a request to stop.
    OutOfPatience,
    /// An actor that lives as long as the run has died; its name.
    Died(&'static str),
    /// An engine cannot run any test; the reason.
    SmokeTestFailed(String),
    /// A part of the run cannot continue; the reason.
    Broken(String),
}

impl From<ActorDied> for RunEvent {
    fn from(ActorDied(name): ActorDied) -> Self {
        Self::Died(name)
    }
}

/// A request to stop the run. The first request ends tests by SIGTERM and, a second later, SIGKILL; the second request
/// kills at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopRequest {
    /// Like SIGINT.
    Interrupt,
    /// Like SIGTERM.
    Terminate,
    /// Nothing reads the output anymore. Handled like SIGINT, but a signal that follows is the first request: Ctrl-C often
    /// ends the reader as well.
    ReaderLeft,
    /// The time limit of the whole run has passed. Handled like SIGTERM, except that it is no failure.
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
