//! Reruns tests with unexpected outcomes. A test that has the expected outcome in a rerun is flaky;
//! one that never does has failed.
//!
//! Reruns are scheduled once no other test is queued. By then a slot is free anyway, any transient
//! interference may be over, and an engine that fails everything has been detected before time is
//! wasted on reruns. Reruns only go first if the failure limit is about to stop the run.
//!
//! If this machine runs tests, all reruns happen here, like [confirmations](super::confirm), so
//! that a peer that passes everything cannot turn failures into flaky tests. Otherwise, they go to
//! a different peer if there is one.
//!
//! A peer's unexpected result does not count as an attempt while it is being confirmed. If the
//! confirmation has the expected outcome, the peer is blamed rather than the test. Otherwise, the
//! confirmation is the first attempt.
//!
//! # Serial tests
//!
//! Node's runner starts serial tests last, one at a time. Running them alongside other tests, or in
//! separate network namespaces, saves time but must not change a verdict. A serial test that failed
//! under those conditions therefore runs once more on an otherwise idle executor, and that result
//! is its verdict. The original failure stays in the reports, since it may be genuine, and it
//! becomes the verdict if the run stops first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use flotilla_execution::executor::{ExecutorId, LeaseId, LeaseResult};
use flotilla_messages::Why;

use super::SchedulerCore;
use super::effect::Effect;
use super::executors::Executor;
use super::leases::Leased;
use super::table::Index;
use super::trust::TrackRecord;
use crate::aggregator::{AggregatorMsg, Attempt};
use crate::options::Reruns;

impl SchedulerCore {
    /// Handles an accepted attempt: either reruns the test or makes this its verdict.
    pub(super) fn accept_attempt(
        &mut self,
        index: Index,
        attempt: Attempt,
        refuted: Option<Box<Attempt>>,
        effects: &mut Vec<Effect>,
    ) {
        let is_acceptable = attempt.as_expected() || self.baseline_ok.covers(&attempt);
        if self.reruns.is_inconclusive(index, &attempt, is_acceptable) {
            self.end_reruns_of(index, effects);
            return;
        }
        if self.reruns.solo.remove(&index)
            && let Some(notice) = solo_notice(&attempt)
        {
            effects.push(notice);
        }
        // The solo attempt is in addition to the ordinary reruns, so it is granted before their
        // limits are checked.
        let needs_solo_rerun = !is_acceptable && self.needs_solo_rerun(index, &attempt);
        if needs_solo_rerun {
            self.reruns.solo.insert(index);
        } else if is_acceptable || !self.decide_rerun(index, attempt.retries(), effects) {
            let earlier = self.reruns.take(index).unwrap_or_default().attempts;
            self.give_verdict(index, attempt, earlier, refuted, effects);
            return;
        }
        let test = self.table.id(index);
        log::debug!(
            "{test:?} runs again after attempt {} (alone: {needs_solo_rerun})",
            attempt.number
        );
        self.withdraw_copies(index);
        self.leases.count_attempt(index, attempt.number);
        effects.push(Effect::Tell(AggregatorMsg::Rerun {
            test,
            attempt: attempt.clone(),
        }));
        self.confirmations.witnesses.remove(&index);
        self.reruns.push(index, attempt);
    }

    /// Decides whether to rerun a test after an unexpected outcome. `test_retries` is the test's
    /// retry count. Cancels all reruns if too many tests have failed. Call this exactly once per
    /// unexpected attempt, since it counts them.
    fn decide_rerun(
        &mut self,
        index: Index,
        test_retries: Option<u32>,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let count = self
            .reruns
            .policy
            .count
            .or(test_retries)
            .unwrap_or_default();
        if count == 0 || self.ending.has_begun() || self.table.is_done(index) {
            return false;
        }
        if let Some(failing) = self.reruns.tests.get(&index) {
            return failing.attempts.len() < count as usize;
        }
        self.reruns.first_failures += 1;
        let unexpected = self.reruns.first_failures;
        if unexpected <= self.reruns.policy.max_tests {
            return true;
        }
        log::debug!("no test runs again: {unexpected} have failed");
        if !self.reruns.is_empty() {
            let text = format!("no more reruns: {unexpected} tests failed (--rerun-failures-max)");
            effects.push(Effect::notice(text));
        }
        self.end_reruns(effects);
        false
    }

    /// Cancels a test's reruns, making its last attempt the verdict. Does nothing if the test is
    /// not being rerun.
    pub(super) fn end_reruns_of(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(Failing {
            attempts: mut earlier,
            lease,
        }) = self.reruns.take(index)
        else {
            return;
        };
        if let Some(lease) = lease {
            self.withdraw(lease);
        }
        if let Some(last) = earlier.pop() {
            log::debug!("{:?} gets no further attempt", self.table.id(index));
            self.give_verdict(index, last, earlier, None, effects);
        }
    }

    /// Cancels the reruns of all tests.
    pub(super) fn end_reruns(&mut self, effects: &mut Vec<Effect>) {
        while let Some(&index) = self.reruns.tests.keys().next() {
            self.end_reruns_of(index, effects);
        }
    }

    /// Whether the failures and the pending reruns together reach the failure limit. If so, reruns
    /// go first.
    pub(super) fn reruns_are_urgent(&self) -> bool {
        self.reruns.waiting() > 0 && self.failures.would_be_too_many(self.reruns.len())
    }

    /// Leases the longest pending rerun to this executor. Returns whether there was one that it can
    /// run.
    pub(super) fn lease_next_rerun(&mut self, now: Instant, id: ExecutorId) -> bool {
        let next = self
            .reruns
            .longest(|index| self.may_run_again(now, id, index));
        let Some(index) = next else { return false };
        let why = if self.reruns.must_run_alone(index) {
            Why::Alone
        } else {
            Why::Rerun
        };
        let lease = self.lease(now, id, index, why);
        self.reruns.set_lease(index, lease);
        true
    }

    /// Whether this executor may run the next attempt at this test.
    fn may_run_again(&self, now: Instant, id: ExecutorId, index: Index) -> bool {
        if !self.meets_constraints(id, index) {
            return false;
        }
        let Some(executor) = self.executors.get(id) else {
            return false;
        };
        if self.reruns.must_run_alone(index) && executor.leased > 0 {
            return false;
        }
        if self.runs_locally(index) {
            return executor.is_local();
        }
        if self.strikes.is_suspect(index) && self.strikes.give_up_reason(index).is_none() {
            return self.strikes_allow(now, id, index);
        }
        let constraint = self.table.constraint(index);
        // A peer that passes everything would make the test look flaky, so prefer peers that are
        // known to report failures. Among those, prefer a different peer from the one where the
        // test last failed.
        let last = self.reruns.last_attempt(index).map(|last| &last.place);
        let rank = |executor: &Executor| {
            let record = executor.place.peer().and_then(|peer| self.trust.get(peer));
            (
                record.is_some_and(TrackRecord::has_confirmed_failure),
                Some(&executor.place) != last,
            )
        };
        let is_better = |other: &Executor| {
            other.is_usable() && other.fits(constraint) && rank(other) > rank(executor)
        };
        !self.executors.working().any(is_better)
    }

    /// Records whether a serial test that has just finished ran alongside other tests or in a
    /// network namespace.
    pub(super) fn note_overlap(&mut self, leased: &Leased) {
        if self.table.constraint(leased.index).serial {
            let executor = self.executors.get(leased.executor);
            let disturbed = executor.is_some_and(|executor| {
                executor.isolates_serial || executor.overlapped(leased.overlap)
            });
            if disturbed && !self.reruns.policy.never_alone {
                self.reruns.disturbed.insert(leased.index);
            } else {
                self.reruns.disturbed.remove(&leased.index);
            }
        }
    }

    /// Whether this failed attempt must be repeated with no other tests running.
    fn needs_solo_rerun(&self, index: Index, attempt: &Attempt) -> bool {
        self.reruns.disturbed.contains(&index)
            && matches!(attempt.ending, LeaseResult::Judged(_))
            && !(self.ending.has_begun() || self.table.is_done(index) || self.reruns.has(index))
    }

    /// Whether a busy executor gets no new leases, so that an urgent rerun can run alone on it.
    pub(super) fn is_held_for_solo_rerun(&self, id: ExecutorId) -> bool {
        self.reruns_are_urgent()
            && self.reruns.has_pending_solo()
            && self
                .executors
                .get(id)
                .is_some_and(|executor| executor.leased > 0)
    }
}

/// Returns the notice that reports the result of a solo attempt.
fn solo_notice(attempt: &Attempt) -> Option<Effect> {
    let how = if attempt.as_expected() {
        "but not alone; using that result"
    } else {
        "and again alone"
    };
    Some(Effect::notice(format!(
        "{} failed beside other tests, {how}",
        attempt.ending.case()?.name
    )))
}

/// All tests that are being rerun.
#[derive(Default)]
pub(super) struct RerunQueue {
    policy: Reruns,
    tests: BTreeMap<Index, Failing>,
    /// The tests in `tests` that wait for a lease.
    to_run: Vec<Index>,
    /// The tests in `tests` that must run alone.
    solo: BTreeSet<Index>,
    /// The serial tests whose last attempt ran alongside other tests or in a network namespace.
    disturbed: BTreeSet<Index>,
    /// Number of tests that allow reruns and whose first accepted attempt was unexpected.
    first_failures: u64,
}

/// A test that is being rerun.
#[derive(Default)]
struct Failing {
    /// The test's attempts so far, all unexpected.
    attempts: Vec<Attempt>,
    /// The lease of the next attempt, once there is one.
    lease: Option<LeaseId>,
}

impl RerunQueue {
    pub(super) fn new(policy: Reruns) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    /// Whether this test is being rerun and has no verdict yet.
    pub(super) fn has(&self, index: Index) -> bool {
        self.tests.contains_key(&index)
    }

    fn len(&self) -> usize {
        self.tests.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tests.is_empty()
    }

    /// Returns the number of tests that wait for a lease.
    pub(super) fn waiting(&self) -> usize {
        self.to_run.len()
    }

    /// Returns the maximum number of reruns that would follow if this were an unexpected first
    /// attempt.
    pub(super) fn max_reruns_for(&self, attempt: &Attempt) -> u32 {
        if self.first_failures >= self.policy.max_tests {
            return 0;
        }
        self.policy.count.or(attempt.retries()).unwrap_or_default()
    }

    /// Queues a test for another attempt after this unexpected one.
    fn push(&mut self, index: Index, attempt: Attempt) {
        let failing = self.tests.entry(index).or_default();
        failing.attempts.push(attempt);
        failing.lease = None;
        self.to_run.push(index);
    }

    /// Whether the next attempt at this test must have its executor to itself.
    pub(super) fn must_run_alone(&self, index: Index) -> bool {
        self.solo.contains(&index)
    }

    /// Whether any test that must run alone waits for a lease.
    fn has_pending_solo(&self) -> bool {
        self.solo.iter().any(|index| {
            self.tests
                .get(index)
                .is_some_and(|test| test.lease.is_none())
        })
    }

    /// Returns the queued test whose last attempt took longest, among those that `may` run now.
    /// Ties go to the earliest.
    fn longest(&self, may: impl Fn(Index) -> bool) -> Option<Index> {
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
    fn set_lease(&mut self, index: Index, lease: LeaseId) {
        if let Some(failing) = self.tests.get_mut(&index) {
            failing.lease = Some(lease);
        }
        self.stop_waiting(index);
    }

    /// Requeues a test whose attempt ended without a result.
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

    /// Whether a rerun must be discarded, so that the last failure before it becomes the verdict.
    /// `is_acceptable` means that the rerun's outcome would not fail the run.
    fn is_inconclusive(&self, index: Index, rerun: &Attempt, is_acceptable: bool) -> bool {
        let Some(Failing { attempts, .. }) = self.tests.get(&index) else {
            return false;
        };
        let used_other_files =
            rerun.ran_with_changes() && !attempts.last().is_some_and(Attempt::ran_with_changes);
        // Otherwise a crash followed by a known failure would count as merely flaky.
        let hides_crash =
            is_acceptable && !rerun.is_pass() && attempts.iter().any(Attempt::is_strict_crash);
        rerun.is_skipped() || used_other_files || hides_crash
    }

    /// Returns the last attempt of a test that is being rerun.
    fn last_attempt(&self, index: Index) -> Option<&Attempt> {
        self.tests.get(&index)?.attempts.last()
    }

    /// Removes a test that will not be rerun again.
    fn take(&mut self, index: Index) -> Option<Failing> {
        let failing = self.tests.remove(&index)?;
        self.solo.remove(&index);
        if failing.lease.is_none() {
            self.stop_waiting(index);
        }
        Some(failing)
    }

    fn took(&self, index: Index) -> Duration {
        let last = self.last_attempt(index);
        last.map(Attempt::duration).unwrap_or_default()
    }
}
