//! The events that the future driving a run waits for.

use flotilla_messages::{RunEnd, StopReason};
use flotilla_runtime::ActorDied;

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
    TrialFailed(String),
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
