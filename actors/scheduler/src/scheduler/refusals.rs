//! Tests that executors answered with [`LeaseResult::Unable`](flotilla_execution::executor::LeaseResult::Unable).

use std::collections::{BTreeMap, VecDeque};

use flotilla_execution::executor::ExecutorId;

use super::table::Index;

/// Which executors were unable to run which tests, and the tests that wait for another executor.
#[derive(Default)]
pub(super) struct Refusals {
    reasons: BTreeMap<Index, BTreeMap<ExecutorId, String>>,
    /// Tests that wait for an executor that may run them, first come first. Suspects wait here too.
    waiting: VecDeque<Index>,
}

impl Refusals {
    /// Records that the executor cannot run the test. `reason` names the peer.
    pub(super) fn add(&mut self, index: Index, executor: ExecutorId, reason: String) {
        self.reasons
            .entry(index)
            .or_default()
            .insert(executor, reason);
    }

    /// Whether this executor was unable to run this test.
    pub(super) fn has(&self, index: Index, executor: ExecutorId) -> bool {
        self.reasons
            .get(&index)
            .is_some_and(|reasons| reasons.contains_key(&executor))
    }

    /// Returns why executors were unable to run this test, in the order of their numbers.
    pub(super) fn reasons(&self, index: Index) -> impl Iterator<Item = (ExecutorId, &str)> {
        let reasons = self.reasons.get(&index).into_iter().flatten();
        reasons.map(|(&executor, reason)| (executor, reason.as_str()))
    }

    /// Queues the test for another executor.
    pub(super) fn wait(&mut self, index: Index) {
        self.waiting.push_back(index);
    }

    /// Returns the first waiting test that `may` run now.
    pub(super) fn first(&self, may: impl Fn(Index) -> bool) -> Option<Index> {
        self.waiting.iter().copied().find(|&index| may(index))
    }

    /// Removes a test from the queue, because it was leased.
    pub(super) fn leased(&mut self, index: Index) {
        if let Some(at) = self.waiting.iter().position(|&waits| waits == index) {
            self.waiting.remove(at);
        }
    }

    /// Takes out all waiting tests.
    pub(super) fn take_waiting(&mut self) -> VecDeque<Index> {
        std::mem::take(&mut self.waiting)
    }

    /// Returns the number of waiting tests.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }
}
