//! The inputs and effects of the scheduler's core.

use flotilla_execution::executor::{ExecutorEvent, ExecutorId, Lease, LeaseId};
use flotilla_messages::{Entry, EventKind, Place, StopReason};

use super::executor_errors::Candidates;
use crate::aggregator::AggregatorMsg;

/// An input of the core.
#[derive(Debug)]
pub enum Input {
    /// Further tests were found.
    Found(Vec<Entry>),
    /// All tests were found.
    AllFound,
    /// An executor joins the run.
    Joined {
        /// The executor's number, never used before in this run.
        executor: ExecutorId,
        /// Where the executor runs tests.
        place: Place,
        /// Maximum number of leases that it has at a time.
        credit: usize,
        /// The number of tests that it runs at a time. If that is not known, it is guessed from the credit.
        slots: Option<usize>,
        /// Maximum number of HEAVY tests among these; 0 counts as 1.
        max_heavy: usize,
        /// The [builds](Entry::build) that it cannot run. See [`by_build`](crate::SchedulerOptions::by_build).
        lacks: Vec<u32>,
    },
    /// The speed in earlier runs of an executor that has joined.
    Rated {
        /// The executor's number.
        executor: ExecutorId,
        /// Number of tests that it finished while one slot of this machine finished 1000.
        permille: u32,
    },
    /// The number of peers that may run tests has changed.
    Candidates(Candidates),
    /// An event from an executor.
    Executor(ExecutorEvent),
    /// Time has passed. Expected about ten times a second while there is more than one executor.
    Tick,
    /// Start no further tests, and end the running ones. A second input counts only if it is more urgent.
    Stop {
        /// Why the run stops; `None` if it is being given up.
        reason: Option<StopReason>,
        /// True to kill running tests at once.
        kill: bool,
    },
}

/// An action that the core requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send leases to an executor.
    Assign {
        /// The executor's number.
        executor: ExecutorId,
        /// The leases, in the order in which the executor should start them.
        leases: Vec<Lease>,
    },
    /// Tell an executor that leases are withdrawn: their results no longer count.
    Withdraw {
        /// The executor that has the leases.
        executor: ExecutorId,
        /// The leases, in no particular order.
        leases: Vec<LeaseId>,
    },
    /// Tell an executor to end all its tests.
    StopExecutor {
        /// The executor's number.
        executor: ExecutorId,
        /// True to kill running tests at once.
        kill: bool,
    },
    /// Send this to the aggregator: events, attempts, verdicts, and as the last message [`AggregatorMsg::Over`].
    Tell(AggregatorMsg),
    /// Report that tests are left, but no executor.
    Stuck {
        /// What happened to the last executor.
        reason: String,
    },
}

impl Effect {
    /// Creates the effect that sends an event to the reporters.
    pub(super) fn event(event: EventKind) -> Self {
        Self::Tell(AggregatorMsg::Event(event))
    }

    /// Creates the effect that shows a notice to the user.
    pub(super) fn notice(text: String) -> Self {
        Self::Tell(AggregatorMsg::notice(text))
    }
}
