//! The inputs and effects of the scheduler's core.

use flotilla_messages::{EventKind, ExecutionPlace, StopReason, TestEntry};
use flotilla_pool::executor::{ExecutorEvent, ExecutorId, Lease, LeaseId};

use super::executor_errors::CandidatePeers;
use crate::aggregator::AggregatorMsg;

/// An input of the core.
#[derive(Debug)]
pub enum Input {
    /// More tests were found.
    Found(Vec<TestEntry>),
    /// All tests were found.
    AllFound,
    /// An executor joins the run.
    Joined {
        /// The executor's id, which must be unique within the run.
        executor: ExecutorId,
        /// Where the executor runs tests.
        place: ExecutionPlace,
        /// Maximum number of outstanding leases.
        credit: usize,
        /// How many tests the executor runs concurrently.
        slots: usize,
        /// Maximum number of concurrent HEAVY tests. 0 is treated as 1.
        max_heavy: usize,
        /// The [builds](TestEntry::build) that it cannot run. See
        /// [`by_build`](crate::SchedulerOptions::by_build).
        lacks: Vec<u32>,
    },
    /// The number of peers that may run tests has changed.
    Candidates(CandidatePeers),
    /// An event from an executor.
    Executor(ExecutorEvent),
    /// A timer tick. Expected about ten times a second while there is more than one executor.
    Tick,
    /// Stop starting tests, and terminate the running ones. A repeated request only has an effect
    /// if it escalates to `kill`.
    Stop {
        /// Why the run is stopping.
        reason: StopReason,
        /// Whether to kill running tests immediately.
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
    /// Tell an executor that leases are withdrawn, so their results will be ignored.
    Withdraw {
        /// The executor that has the leases.
        executor: ExecutorId,
        /// The leases, in no particular order.
        leases: Vec<LeaseId>,
    },
    /// Tell a suspected executor that the run could go on without it.
    DropIfSilent(ExecutorId),
    /// Tell an executor to terminate all of its tests.
    StopExecutor {
        /// The executor's number.
        executor: ExecutorId,
        /// Whether to kill running tests immediately.
        kill: bool,
    },
    /// Send this message to the aggregator. The last one is always [`AggregatorMsg::Over`].
    Tell(AggregatorMsg),
    /// Report that tests remain but no executor can run them.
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
