//! The tests that a pool is given.

use std::sync::Arc;

use flotilla_messages::{CaseId, Cases, TestCase};

use crate::executor::LeaseId;

/// A lease that waits for a thread.
pub struct QueuedTest {
    /// The lease's number.
    pub lease: LeaseId,
    /// Its test.
    pub test: LeasedTest,
    /// True if it starts before those that are not urgent: other tests wait for its end.
    pub urgent: bool,
    /// As [`Lease::alone`](crate::executor::Lease::alone).
    pub alone: bool,
}

/// The test of a lease.
pub enum LeasedTest {
    /// The case is made on the thread that runs the test.
    Id {
        /// The test's number in its run.
        id: CaseId,
        /// Makes the case.
        cases: Arc<dyn Cases>,
    },
    /// The case came with the lease.
    Case(Box<TestCase>),
}

impl LeasedTest {
    /// Returns a number that names the test when nothing else is known: the lease's number if the case came with its
    /// lease.
    pub(super) fn id(&self, lease: LeaseId) -> CaseId {
        match self {
            Self::Id { id, .. } => *id,
            Self::Case(_) => CaseId(lease.0),
        }
    }
}
