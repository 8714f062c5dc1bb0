//! The tests that run again because their outcome was unexpected.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_execution::executor::{LeaseId, LeaseResult};

use super::policy::Reruns;
use super::table::Index;
use crate::aggregator::Attempt;

/// All tests that run again.
#[derive(Default)]
pub(super) struct RerunQueue {
    policy: Reruns,
    tests: BTreeMap<Index, Failing>,
    /// The tests in `tests` that wait for a lease.
    to_run: Vec<Index>,
    /// The tests in `tests` that must run [alone](super::core).
    solitary: BTreeSet<Index>,
    /// The serial tests whose last attempt had other tests beside it.
    disturbed: BTreeSet<Index>,
    /// Number of tests that were unexpected in their first attempt that counts.
    at_first: u64,
}

/// A test that runs again.
#[derive(Default)]
pub(super) struct Failing {
    /// Its attempts so far, all unexpected.
    pub(super) attempts: Vec<Attempt>,
    /// The lease of the next attempt, once there is one.
    pub(super) lease: Option<LeaseId>,
}

/// Whether a test gets another attempt.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NextAttempt {
    Yes,
    No,
    /// No, and no other test does from now on, because this many were unexpected in their first attempt.
    TooMany(u64),
}

impl RerunQueue {
    pub(super) fn new(policy: Reruns) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    /// Whether this test runs again and has no verdict yet.
    pub(super) fn has(&self, index: Index) -> bool {
        self.tests.contains_key(&index)
    }

    pub(super) fn len(&self) -> usize {
        self.tests.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tests.is_empty()
    }

    /// Returns the number of tests that wait for a lease.
    pub(super) fn waiting(&self) -> usize {
        self.to_run.len()
    }

    /// Decides whether a test gets another attempt. `own`: the test's own number of reruns. Call this once for each
    /// unexpected attempt, since it counts them.
    pub(super) fn admit(&mut self, index: Index, own: Option<u32>) -> NextAttempt {
        let Reruns {
            count, most_tests, ..
        } = self.policy;
        let count = count.or(own).unwrap_or_default();
        if count == 0 {
            return NextAttempt::No;
        }
        if let Some(failing) = self.tests.get(&index) {
            return if failing.attempts.len() < count as usize {
                NextAttempt::Yes
            } else {
                NextAttempt::No
            };
        }
        self.at_first += 1;
        if self.at_first > most_tests {
            NextAttempt::TooMany(self.at_first)
        } else {
            NextAttempt::Yes
        }
    }

    /// Queues a test for another attempt after this unexpected one.
    pub(super) fn push(&mut self, index: Index, attempt: Attempt) {
        let failing = self.tests.entry(index).or_default();
        failing.attempts.push(attempt);
        failing.lease = None;
        self.to_run.push(index);
    }

    /// Records whether the last attempt at a serial test had other tests beside it.
    pub(super) fn set_disturbed(&mut self, index: Index, disturbed: bool) {
        if disturbed && !self.policy.never_alone {
            self.disturbed.insert(index)
        } else {
            self.disturbed.remove(&index)
        };
    }

    pub(super) fn was_disturbed(&self, index: Index) -> bool {
        self.disturbed.contains(&index)
    }

    /// Records that the next attempt at a queued test must have its executor to itself.
    pub(super) fn want_solitude(&mut self, index: Index) {
        self.solitary.insert(index);
    }

    /// Returns whether the attempt that has just ended ran alone. Further ones need not.
    pub(super) fn end_solitude(&mut self, index: Index) -> bool {
        self.solitary.remove(&index)
    }

    pub(super) fn wants_solitude(&self, index: Index) -> bool {
        self.solitary.contains(&index)
    }

    /// Whether any such test waits for a lease.
    pub(super) fn waits_for_solitude(&self) -> bool {
        self.solitary.iter().any(|index| {
            self.tests
                .get(index)
                .is_some_and(|test| test.lease.is_none())
        })
    }

    /// Returns the waiting test whose last attempt took longest, among those that `may` run now; of equally long ones,
    /// the first.
    pub(super) fn longest(&self, may: impl Fn(Index) -> bool) -> Option<Index> {
        let waiting = self
            .to_run
            .iter()
            .enumerate()
            .filter(|&(_, &index)| may(index));
        waiting
            .max_by_key(|&(at, &index)| (self.took(index), Reverse(at)))
            .map(|(_, &index)| index)
    }

    /// Records that this lease is the next attempt at a waiting test.
    pub(super) fn leased(&mut self, index: Index, lease: LeaseId) {
        if let Some(failing) = self.tests.get_mut(&index) {
            failing.lease = Some(lease);
        }
        self.stop_waiting(index);
    }

    /// Queues a test again whose attempt ended without a result.
    pub(super) fn put_back(&mut self, index: Index) {
        if self
            .tests
            .get_mut(&index)
            .and_then(|failing| failing.lease.take())
            .is_some()
        {
            self.to_run.push(index);
        }
    }

    fn stop_waiting(&mut self, index: Index) {
        if let Some(at) = self.to_run.iter().position(|&waits| waits == index) {
            self.to_run.remove(at);
        }
    }

    /// Returns the last attempt at a test that runs again.
    pub(super) fn last_attempt(&self, index: Index) -> Option<&Attempt> {
        self.tests.get(&index)?.attempts.last()
    }

    /// Takes out a test that gets no further attempt.
    pub(super) fn take(&mut self, index: Index) -> Option<Failing> {
        let failing = self.tests.remove(&index)?;
        self.solitary.remove(&index);
        if failing.lease.is_none() {
            self.stop_waiting(index);
        }
        Some(failing)
    }

    /// Returns any test that runs again.
    pub(super) fn first(&self) -> Option<Index> {
        self.tests.first_key_value().map(|(&index, _)| index)
    }

    fn took(&self, index: Index) -> Duration {
        match self.last_attempt(index) {
            Some(Attempt {
                ending: LeaseResult::Judged(judged),
                ..
            }) => judged.run.output.duration,
            _ => Duration::ZERO,
        }
    }
}
