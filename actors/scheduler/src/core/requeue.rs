//! The queue of further attempts: every test that was leased before and needs another lease.
//!
//! Each test is queued with a [`RequeueReason`], which determines when it runs and on which executors.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Unbounded};
use std::time::{Duration, Instant};

use flotilla_messages::{CrossCheck, CrossCheckFinding, InfraError};
use flotilla_pool::executor::{ExecutorId, LeaseId};

use super::SchedulerCore;
use super::backlog::CauseKey;
use super::cross_check::{CrossCheckStage, PendingCrossCheck};
use super::effect::Effect;
use super::executors::ExecutorState;
use super::table::TestIndex;
use crate::aggregator::{AggregatorMsg, AttemptResult};

/// Why a test needs a further attempt.
#[derive(PartialEq, Eq)]
pub(super) enum RequeueReason {
    /// A peer's result is being cross-checked.
    CrossCheck(Box<PendingCrossCheck>),
    /// The test has no result yet, because its lease was lost, refused or taken back.
    Reassigned,
    /// The test failed, and has retries left.
    Retry,
    /// A serial test failed beside other tests, and runs once more without them.
    Solo,
}

/// The sections of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum QueueSection {
    /// Checks and repeats, which go before everything else.
    CrossChecks,
    /// Tests without a result, which go before new tests.
    Reassigned,
    /// Retries and solo reruns, which usually go last.
    Reruns,
}

impl RequeueReason {
    pub(super) fn section(&self) -> QueueSection {
        match self {
            Self::CrossCheck(_) => QueueSection::CrossChecks,
            Self::Reassigned => QueueSection::Reassigned,
            Self::Retry | Self::Solo => QueueSection::Reruns,
        }
    }

    /// Returns the executor that reported the result, if the test is queued for a doubtful check.
    fn checked_executor(&self) -> Option<ExecutorId> {
        match self {
            Self::CrossCheck(held) if held.stage != CrossCheckStage::Repeat && !held.is_routine => {
                Some(held.reporter)
            }
            _ => None,
        }
    }
}

/// What has happened so far to a test without a verdict.
#[derive(Default)]
pub(super) struct AttemptHistory {
    /// The cross-check, once it is over.
    pub(super) cross_check: Option<CrossCheck<AttemptResult>>,
    /// The attempts that count. All are unexpected, since an expected one is a verdict.
    pub(super) failures: Vec<AttemptResult>,
    /// The peers that could not run the test, each with its name and error.
    pub(super) refusals: BTreeMap<ExecutorId, String>,
    /// The times at which an executor was lost while running the test, since its last result.
    pub(super) losses: Vec<Instant>,
}

/// A test that waits for a further attempt, or is leased for one.
pub(super) struct RequeuedTest {
    pub(super) reason: RequeueReason,
    pub(super) attempt_history: AttemptHistory,
    /// The attempt's lease. `None` while the test is queued.
    pub(super) lease: Option<LeaseId>,
    position: Position,
}

/// The sort key within a queue section. Routine checks sort last, grouped by cause. Reruns sort
/// longest first, and all other tests in order of arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    routine_cause: Option<CauseKey>,
    last_failure_took: Reverse<Duration>,
    arrival: u64,
}

/// All open tests, and the queue of those that have no lease.
#[derive(Default)]
pub(super) struct RequeuedTests {
    open: BTreeMap<TestIndex, RequeuedTest>,
    /// The queue, indexed by [`QueueSection`].
    queue: [BTreeMap<Position, TestIndex>; 3],
    /// The number of reruns, both queued and leased.
    rerun_count: usize,
    /// How many results of each executor are queued for a doubtful check.
    unchecked: BTreeMap<ExecutorId, usize>,
    arrivals: u64,
    /// For each executor, a position up to which it has refused all reassigned tests.
    refused_until: BTreeMap<ExecutorId, Position>,
}

impl RequeuedTests {
    /// Queues a test, which must not be open already.
    pub(super) fn push(
        &mut self,
        index: TestIndex,
        reason: RequeueReason,
        attempt_history: AttemptHistory,
    ) {
        let section = reason.section();
        log::debug!("test {index} is queued in {section:?}");
        self.arrivals += 1;
        let took = attempt_history.failures.last().map(AttemptResult::duration);
        let position = Position {
            routine_cause: match &reason {
                RequeueReason::CrossCheck(held) if held.is_routine => Some(held.cause),
                _ => None,
            },
            last_failure_took: Reverse(took.unwrap_or_default()),
            arrival: self.arrivals,
        };
        self.queue[section as usize].insert(position, index);
        self.rerun_count += usize::from(section == QueueSection::Reruns);
        if let Some(reporter) = reason.checked_executor() {
            *self.unchecked.entry(reporter).or_default() += 1;
        }
        let test = RequeuedTest {
            reason,
            attempt_history,
            lease: None,
            position,
        };
        self.open.insert(index, test);
    }

    /// Queues a test whose lease has ended without a result. A check or a rerun keeps its reason.
    pub(super) fn put_back(&mut self, index: TestIndex) {
        match self.remove(index) {
            Some(test) => self.push(index, test.reason, test.attempt_history),
            None => self.push(index, RequeueReason::Reassigned, AttemptHistory::default()),
        }
    }

    /// Removes a test, whether it is queued or leased.
    pub(super) fn remove(&mut self, index: TestIndex) -> Option<RequeuedTest> {
        self.dequeue(index);
        let test = self.open.remove(&index)?;
        self.rerun_count -= usize::from(test.reason.section() == QueueSection::Reruns);
        Some(test)
    }

    /// Records the lease of an open test's next attempt. Does nothing for other tests.
    pub(super) fn set_lease(&mut self, index: TestIndex, lease: LeaseId) {
        self.dequeue(index);
        if let Some(test) = self.open.get_mut(&index) {
            test.lease = Some(lease);
        }
    }

    fn dequeue(&mut self, index: TestIndex) {
        let Some(test) = self.open.get(&index) else {
            return;
        };
        let section = &mut self.queue[test.reason.section() as usize];
        let was_queued = section.remove(&test.position).is_some();
        if was_queued && let Some(reporter) = test.reason.checked_executor() {
            *self.unchecked.entry(reporter).or_default() -= 1;
        }
    }

    pub(super) fn get(&self, index: TestIndex) -> Option<&RequeuedTest> {
        self.open.get(&index)
    }

    pub(super) fn attempt_history_mut(&mut self, index: TestIndex) -> Option<&mut AttemptHistory> {
        Some(&mut self.open.get_mut(&index)?.attempt_history)
    }

    /// Returns the pending cross-check of a test, if the test was requeued for one.
    pub(super) fn cross_check(&self, index: TestIndex) -> Option<&PendingCrossCheck> {
        match &self.get(index)?.reason {
            RequeueReason::CrossCheck(held) => Some(held),
            _ => None,
        }
    }

    /// Removes a test that is being cross-checked.
    pub(super) fn remove_cross_check(
        &mut self,
        index: TestIndex,
    ) -> Option<(PendingCrossCheck, AttemptHistory)> {
        let test = self.remove(index)?;
        match test.reason {
            RequeueReason::CrossCheck(held) => Some((*held, test.attempt_history)),
            _ => None,
        }
    }

    /// Returns the section of an open test.
    pub(super) fn section_of(&self, index: TestIndex) -> Option<QueueSection> {
        Some(self.get(index)?.reason.section())
    }

    /// Whether a test is being cross-checked or rerun.
    pub(super) fn has_result(&self, index: TestIndex) -> bool {
        matches!(
            self.section_of(index),
            Some(QueueSection::CrossChecks | QueueSection::Reruns)
        )
    }

    /// Returns the queued tests of a section, in order.
    pub(super) fn queued(&self, section: QueueSection) -> impl ExactSizeIterator<Item = TestIndex> {
        self.queue[section as usize].values().copied()
    }

    /// Returns the queued routine checks for `routine_cause`. With `None`, returns the doubtful
    /// checks and the repeats.
    pub(super) fn queued_checks(
        &self,
        routine_cause: Option<CauseKey>,
    ) -> impl Iterator<Item = TestIndex> {
        let first = Position {
            routine_cause,
            last_failure_took: Reverse(Duration::MAX),
            arrival: 0,
        };
        self.queue[QueueSection::CrossChecks as usize]
            .range(first..)
            .take_while(move |(position, _)| position.routine_cause == routine_cause)
            .map(|(_, index)| *index)
    }

    /// Returns where an executor starts to look for a test in a section. It may have refused
    /// thousands of reassigned tests, and looking at them again each time would be quadratic.
    fn skip_refused(&mut self, id: ExecutorId, section: QueueSection) -> Bound<Position> {
        if section != QueueSection::Reassigned {
            return Unbounded;
        }
        let mut start = self
            .refused_until
            .get(&id)
            .copied()
            .map_or(Unbounded, Excluded);
        for (position, index) in self.queue[section as usize].range((start, Unbounded)) {
            if !self.open[index].attempt_history.refusals.contains_key(&id) {
                break;
            }
            self.refused_until.insert(id, *position);
            start = Excluded(*position);
        }
        start
    }

    /// Returns the tests of a section, both queued and leased.
    pub(super) fn open(&self, section: QueueSection) -> Vec<TestIndex> {
        let tests = self.open.keys().copied();
        tests
            .filter(|&index| self.section_of(index) == Some(section))
            .collect()
    }

    /// Returns the number of reruns, both queued and leased.
    pub(super) fn rerun_count(&self) -> usize {
        self.rerun_count
    }

    /// Returns the number of queued tests.
    pub(super) fn waiting(&self) -> usize {
        self.queue.iter().map(BTreeMap::len).sum()
    }

    /// Returns how many of an executor's results are queued for a doubtful check.
    pub(super) fn unchecked(&self, reporter: ExecutorId) -> usize {
        self.unchecked.get(&reporter).copied().unwrap_or_default()
    }
}

impl SchedulerCore {
    /// Leases the first test of a section that this executor may take. Returns whether there was
    /// one.
    pub(super) fn lease_requeued(
        &mut self,
        now: Instant,
        id: ExecutorId,
        section: QueueSection,
    ) -> bool {
        let start = self.requeued.skip_refused(id, section);
        let queued = self.requeued.queue[section as usize].range((start, Unbounded));
        // Routine checks sort last, can be numerous and only run locally, so a peer's search stops
        // at the first one.
        let is_local = self.executors.is_local(id);
        let next = queued
            .take_while(|(position, _)| is_local || position.routine_cause.is_none())
            .map(|(_, index)| *index)
            .find(|&index| self.may_take(id, index));
        if let Some(index) = next {
            self.lease(now, id, index);
        }
        next.is_some()
    }

    /// Whether this executor may take the next attempt at a test right now.
    pub(super) fn may_take(&self, id: ExecutorId, index: TestIndex) -> bool {
        let Some(executor) = self.executors.get(id) else {
            return false;
        };
        if !self.is_eligible(id, executor, index) {
            return false;
        }
        if executor.is_full() && !self.uses_extra_slot(index) {
            return false;
        }
        let constraint = self.table.constraint(index);
        // Few executors are eligible for a check or a rerun, so it does not wait for an idle one.
        let meets_constraint = if self.requeued.has_result(index) {
            executor.may_have(constraint, &self.leases)
        } else {
            self.executors.admits(id, constraint, &self.leases)
        };
        meets_constraint && (executor.leased == 0 || !self.needs_isolation(id, index))
    }

    /// Whether a test's next attempt may use a full peer's extra slot, because it would otherwise wait
    /// for that peer's owner.
    pub(super) fn uses_extra_slot(&self, index: TestIndex) -> bool {
        match self.requeued.get(index).map(|test| &test.reason) {
            Some(RequeueReason::CrossCheck(held)) => held.stage == CrossCheckStage::Repeat,
            Some(RequeueReason::Retry) => self
                .executors
                .iter()
                .all(|(id, executor)| executor.is_full() || !self.is_eligible(id, executor, index)),
            _ => false,
        }
    }

    /// Whether the next attempt at a test may run on this executor, regardless of its load.
    pub(super) fn is_eligible(
        &self,
        id: ExecutorId,
        executor: &ExecutorState,
        index: TestIndex,
    ) -> bool {
        let Some(test) = self.requeued.get(index) else {
            return true;
        };
        let suits_reason = match &test.reason {
            RequeueReason::CrossCheck(held) => self.may_cross_check(executor, index, held),
            RequeueReason::Reassigned => true,
            RequeueReason::Retry => self.may_retry(executor, index, &test.attempt_history),
            RequeueReason::Solo => executor.is_local() || !self.runs_locally(index),
        };
        suits_reason && self.can_run(id, executor, index, &test.attempt_history)
    }

    /// Whether this executor can run an open test at all, for any reason.
    pub(super) fn can_run(
        &self,
        id: ExecutorId,
        executor: &ExecutorState,
        index: TestIndex,
        attempt_history: &AttemptHistory,
    ) -> bool {
        let is_kept_local = attempt_history.is_suspect() && self.runs_locally(index);
        executor.credit > 0
            && executor.fits(self.table.constraint(index))
            && !attempt_history.refusals.contains_key(&id)
            && (executor.is_local() || !is_kept_local)
    }

    /// Whether the next attempt at a test must have this executor to itself.
    pub(super) fn needs_isolation(&self, id: ExecutorId, index: TestIndex) -> bool {
        self.table.constraint(index).alone
            || self.requeued.get(index).is_some_and(|test| {
                test.reason == RequeueReason::Solo
                    || (test.attempt_history.is_suspect() && !self.executors.is_local(id))
            })
    }

    /// Cancels a test's further attempt, and goes on with the results that it already has.
    pub(super) fn cancel_attempt(&mut self, index: TestIndex, effects: &mut Vec<Effect>) {
        let Some(RequeuedTest {
            reason,
            mut attempt_history,
            lease,
            ..
        }) = self.requeued.remove(index)
        else {
            return;
        };
        if let Some(lease) = lease {
            self.withdraw(lease);
        }
        if let RequeueReason::CrossCheck(held) = reason {
            if self.stop_state.has_begun() && held.original.only_counts_locally() {
                // The peer's result needed local confirmation, so discard it. The test is reported
                // as not run.
                return;
            }
            let finding = (!held.original.as_expected()).then_some(CrossCheckFinding::Unconfirmed);
            self.end_cross_check(index, *held, finding, attempt_history, effects);
        } else if let Some(last) = attempt_history.failures.pop() {
            self.give_verdict(index, last, attempt_history, effects);
        }
    }

    /// [Cancels](Self::cancel_attempt) all attempts of a section.
    pub(super) fn cancel_section(&mut self, section: QueueSection, effects: &mut Vec<Effect>) {
        for index in self.requeued.open(section) {
            self.cancel_attempt(index, effects);
        }
    }

    /// Cancels an attempt that cannot run. A test without any result is an infrastructure error.
    pub(super) fn give_up(&mut self, index: TestIndex, reason: String, effects: &mut Vec<Effect>) {
        let test = self.table.id(index);
        log::debug!("giving up on {test:?}: {reason}");
        if !self.requeued.has_result(index) {
            effects.push(Effect::Tell(AggregatorMsg::GivenUp(InfraError {
                test,
                reason,
            })));
        }
        self.cancel_attempt(index, effects);
    }
}
