//! Retries tests with unexpected outcomes. A test that has the expected outcome in a rerun is
//! flaky; one that never does has failed.
//!
//! Reruns are scheduled once no other test is queued. By then a slot is free anyway, any transient
//! interference may be over, and an engine that fails everything has been detected before time is
//! wasted on reruns. Reruns only go first if the failure limit is about to stop the run.
//!
//! A retry runs on this machine or on a peer where the test has failed, so that a difference
//! between machines cannot make a failure look flaky. Its result is not
//! [cross-checked](super::cross_check).
//!
//! # Serial tests
//!
//! Node's runner starts serial tests last, one at a time. Running them alongside other tests, or in
//! separate network namespaces, saves time but must not change a verdict. A serial test that failed
//! under those conditions therefore runs once more on an otherwise idle executor, and that result
//! is its verdict. The original failure stays in the reports, since it may be genuine, and it
//! becomes the verdict if the run stops first. A crash is never excused in this way, unless the tests
//! beside it may have used up the memory.

use std::collections::BTreeSet;

use flotilla_messages::{CrossCheckFinding, ExecutionPlace};
use flotilla_pool::executor::{ExecutorId, LeaseResult};

use super::SchedulerCore;
use super::effect::Effect;
use super::executors::ExecutorState;
use super::leases::ActiveLease;
use super::requeue::{AttemptHistory, QueueSection, RequeueReason};
use super::table::TestIndex;
use crate::aggregator::{AggregatorMsg, AttemptResult};
use crate::options::{CrossCheckPolicy, RerunPolicy};

/// The rerun policy, and what is needed to apply it.
pub(super) struct RerunState {
    policy: RerunPolicy,
    /// The attempts at serial tests that ran alongside other tests or in a network namespace, by
    /// test and attempt number.
    disturbed: BTreeSet<(TestIndex, u32)>,
    /// Number of tests that allow reruns and whose first counted attempt was unexpected.
    first_failures: u64,
}

impl RerunState {
    pub(super) fn new(policy: RerunPolicy) -> Self {
        Self {
            policy,
            disturbed: BTreeSet::new(),
            first_failures: 0,
        }
    }
}

impl SchedulerCore {
    /// Handles an attempt that counts: either reruns the test or makes this its verdict.
    pub(super) fn accept_attempt(
        &mut self,
        index: TestIndex,
        attempt: AttemptResult,
        mut attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        let Some(reason) = self.decide_rerun(index, &attempt, &attempt_history, effects) else {
            self.give_verdict(index, attempt, attempt_history, effects);
            return;
        };
        effects.push(Effect::Tell(AggregatorMsg::Rerun {
            test: self.table.id(index),
            attempt: attempt.clone(),
        }));
        attempt_history.failures.push(attempt);
        self.requeued.push(index, reason, attempt_history);
    }

    /// Handles the result of a retry or a solo rerun.
    pub(super) fn on_rerun_result(
        &mut self,
        index: TestIndex,
        reason: &RequeueReason,
        attempt: AttemptResult,
        mut attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        if self.is_inconclusive(&attempt, &attempt_history.failures)
            && let Some(last) = attempt_history.failures.pop()
        {
            self.give_verdict(index, last, attempt_history, effects);
            return;
        }
        if *reason == RequeueReason::Solo {
            effects.extend(solo_notice(&attempt));
        }
        // A failed rerun confirms a failure whose cross-check was interrupted or skipped.
        if let Some(check) = &mut attempt_history.cross_check
            && matches!(
                check.finding,
                CrossCheckFinding::Unconfirmed | CrossCheckFinding::NotChecked
            )
            && !attempt.as_expected()
        {
            check.finding = CrossCheckFinding::Reproduced;
        }
        self.accept_attempt(index, attempt, attempt_history, effects);
    }

    /// Whether an attempt's outcome would not fail the run.
    fn is_acceptable(&self, attempt: &AttemptResult) -> bool {
        attempt.as_expected() || self.baseline_ok.covers(attempt)
    }

    /// Whether a rerun must be discarded, so that the last of the `failures` before it becomes the
    /// verdict.
    fn is_inconclusive(&self, rerun: &AttemptResult, failures: &[AttemptResult]) -> bool {
        let used_other_files = rerun.ran_with_changes()
            && !failures.last().is_some_and(AttemptResult::ran_with_changes);
        // Otherwise a crash followed by a known failure would count as merely flaky.
        let hides_crash = self.is_acceptable(rerun)
            && !rerun.is_pass()
            && failures.iter().any(AttemptResult::is_strict_crash);
        rerun.is_skipped() || used_other_files || hides_crash
    }

    /// Decides whether to rerun a test after this attempt, and cancels all reruns if too many tests
    /// have failed. Call this exactly once per attempt, since it counts the failures.
    fn decide_rerun(
        &mut self,
        index: TestIndex,
        attempt: &AttemptResult,
        attempt_history: &AttemptHistory,
        effects: &mut Vec<Effect>,
    ) -> Option<RequeueReason> {
        if self.is_acceptable(attempt) || self.stop_state.has_begun() {
            return None;
        }
        let retries = self
            .reruns
            .policy
            .count
            .or(attempt.retries())
            .unwrap_or_default();
        let was_within_limit = self.reruns.first_failures <= self.reruns.policy.max_tests;
        if !attempt_history.failures.is_empty() {
            return (was_within_limit && attempt_history.failures.len() < retries as usize)
                .then_some(RequeueReason::Retry);
        }
        // The solo attempt is granted whatever the limits on retries are.
        if self.reruns.disturbed.contains(&(index, attempt.number))
            && matches!(attempt.ending, LeaseResult::Judged(_))
            && !attempt.crashed_by_itself()
        {
            return Some(RequeueReason::Solo);
        }
        if retries == 0 {
            return None;
        }
        self.reruns.first_failures += u64::from(!attempt.is_fixed());
        let unexpected = self.reruns.first_failures;
        if unexpected <= self.reruns.policy.max_tests {
            return Some(RequeueReason::Retry);
        }
        if was_within_limit && self.requeued.rerun_count() > 0 {
            let text = format!("no more reruns: {unexpected} tests failed (--rerun-failures-max)");
            effects.push(Effect::notice(text));
            for index in self.requeued.open(QueueSection::Reruns) {
                // Let reruns that have started on this machine finish, because killing a test may
                // leave files in the checkout.
                let lease = self
                    .requeued
                    .get(index)
                    .and_then(|test| self.leases.get(test.lease?));
                if lease.is_none_or(|leased| {
                    leased.is_unstarted() || !self.executors.is_local(leased.executor)
                }) {
                    self.cancel_attempt(index, effects);
                }
            }
        }
        None
    }

    /// Whether the failures and the pending reruns together reach the failure limit. If so, reruns
    /// go first.
    pub(super) fn reruns_are_urgent(&self) -> bool {
        self.failures.would_be_too_many(self.requeued.rerun_count())
    }

    /// Whether this executor is the right machine for a retry.
    pub(super) fn may_retry(
        &self,
        executor: &ExecutorState,
        index: TestIndex,
        attempt_history: &AttemptHistory,
    ) -> bool {
        if executor.is_local() {
            return true;
        }
        let has_failed_there = self.has_failed_on(&executor.place, attempt_history);
        let finding = attempt_history
            .cross_check
            .as_ref()
            .map(|check| check.finding);
        if self.runs_locally(index) {
            return has_failed_there
                && self.check_policy != CrossCheckPolicy::Local
                && finding != Some(CrossCheckFinding::NotChecked);
        }
        // Any peer will do once those on which the test failed have left.
        has_failed_there
            || !self.executors.iter().any(|(id, other)| {
                self.has_failed_on(&other.place, attempt_history)
                    && self.can_run(id, other, index, attempt_history)
            })
    }

    /// Whether the test has failed on this machine, and nothing suggests that the machine is the
    /// cause.
    fn has_failed_on(&self, place: &ExecutionPlace, attempt_history: &AttemptHistory) -> bool {
        if attempt_history
            .failures
            .iter()
            .any(|failure| failure.place == *place)
        {
            return true;
        }
        // A reproduced failure also happened on the peer that first reported it.
        let Some(check) = &attempt_history.cross_check else {
            return false;
        };
        check.uncounted.first().is_some_and(|original| {
            original.place == *place
                && !original.as_expected()
                && self.health.has_passed(place)
                && !self.health.is_failing(place)
                && original.denial().is_none()
        })
    }

    /// Records whether a serial test that has just finished ran alongside other tests or in a
    /// network namespace.
    pub(super) fn note_overlap(&mut self, active_lease: &ActiveLease) {
        if self.table.constraint(active_lease.index).serial
            && !self.reruns.policy.never_alone
            && let Some(executor) = self.executors.get(active_lease.executor)
            && (executor.isolates_serial || executor.overlapped(active_lease.overlap))
        {
            self.reruns
                .disturbed
                .insert((active_lease.index, active_lease.attempt));
        }
    }

    /// Whether a busy executor gets no new leases, so that an urgent rerun can run alone on it.
    pub(super) fn is_held_for_solo_rerun(&self, id: ExecutorId) -> bool {
        self.reruns_are_urgent()
            && self
                .executors
                .get(id)
                .is_some_and(|executor| executor.leased > 0)
            && self
                .requeued
                .queued(QueueSection::Reruns)
                .any(|index| self.needs_isolation(id, index))
    }
}

/// Returns the notice that reports the result of a solo attempt.
fn solo_notice(attempt: &AttemptResult) -> Option<Effect> {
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
