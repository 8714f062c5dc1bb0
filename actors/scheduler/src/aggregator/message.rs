//! The messages that the aggregator receives.

use std::time::Duration;

use actix::Message;
use flotilla_execution::executor::LeaseResult;
use flotilla_messages::confinement::denial;
use flotilla_messages::{CaseId, EventKind, InfraError, Outcome, Place, Times};
use tokio::sync::oneshot;

/// One attempt at a test that ended with an outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The outcome and its basis.
    pub ending: LeaseResult,
    /// Where the test ran.
    pub place: Place,
    /// The attempt's number for this test, from 1.
    pub number: u32,
    /// The time that passed in addition to the process's run time.
    pub times: Times,
}

impl Attempt {
    /// Returns true if the outcome is as the status files expect.
    pub fn as_expected(&self) -> bool {
        self.ending.as_expected() == Some(true)
    }

    /// Returns true if the test skipped itself.
    pub fn is_skipped(&self) -> bool {
        matches!(&self.ending, LeaseResult::Judged(judged) if judged.run.judgement.outcome == Outcome::Skip)
    }

    /// Returns the error in the test's output that confinement may have caused, if there is one.
    pub fn denial(&self) -> Option<&'static str> {
        let LeaseResult::Judged(judged) = &self.ending else {
            return None;
        };
        denial(&judged.run.output)
    }

    /// Returns the test's own number of reruns, if it has one.
    pub fn retries(&self) -> Option<u32> {
        self.ending.case()?.retries
    }

    /// Returns true if the test ran with other content than the run began with.
    pub fn ran_with_changes(&self) -> bool {
        self.ending
            .changed()
            .is_some_and(|changed| !changed.files.is_empty())
    }
}

/// A message to the aggregator: an event to pass on, or something that it turns into events.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum AggregatorMsg {
    /// An event for the reporters, passed on unchanged.
    Event(EventKind),
    /// An attempt was unexpected, and the test will run again. This is no verdict.
    Rerun {
        /// The test's number.
        test: CaseId,
        /// The unexpected attempt.
        attempt: Attempt,
    },
    /// The verdict of a test. The scheduler sends exactly one per test.
    Verdict {
        /// The test's number.
        test: CaseId,
        /// The attempt that counts.
        attempt: Attempt,
        /// The unexpected attempts before it, if the test ran again.
        earlier: Vec<Attempt>,
        /// A peer's attempt that failed or was skipped, if the test did neither here.
        refuted: Option<Box<Attempt>>,
    },
    /// The run breaks off, for this reason.
    Broken(String),
    /// No executor can finish a test. It gets no verdict.
    GivenUp(InfraError),
    /// The executor that ran a test is lost. Comes before the notice about that.
    Left {
        /// The test's number.
        test: CaseId,
        /// Where the test still runs; `None` if it will start again.
        runs_on: Option<Place>,
    },
    /// The user asks for the running tests. Contains the last part of what those on this machine printed so far.
    ShowRunning(Vec<(CaseId, Vec<u8>)>),
    /// The run goes on after [`Pause`]. Tests on this machine were paused for this long.
    Resumed(Duration),
    /// The end of the run: no test is running and none will start. Sent once, as the last message.
    Over {
        /// The listed tests without a verdict, in the order of the listing.
        not_run: Vec<CaseId>,
        /// Whether listing was complete.
        all_found: bool,
    },
}

/// The run is about to be paused (Ctrl-Z). Once this is answered, the reporters get nothing until `resumed` says for how
/// long the tests on this machine were paused: a display that is drawn after it was erased would stay on the screen.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub struct Pause {
    /// Gets the message at which the run goes on. It also does if the sender is dropped.
    pub resumed: oneshot::Receiver<Duration>,
}

impl AggregatorMsg {
    /// Creates a notice for the user.
    pub fn notice(text: String) -> Self {
        Self::Event(EventKind::Notice(text))
    }
}
