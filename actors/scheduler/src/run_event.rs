//! The events that the future driving a run waits for.

use flotilla_messages::RunEnd;
use flotilla_runtime::ActorDied;

use crate::StopRequest;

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
