//! Decides which results of peers this machine checks first, and which failures it leaves unchecked when it is
//! behind.
//!
//! Once *n* checks in a row, at least four, have reproduced a cause, up to *n* failures with that cause may go
//! unchecked. A *doubtful* result is always checked, goes first, and throttles its peer. Any other
//! check is *routine*, and no peer waits for it.
//!
//! Failures only go unchecked while this machine has as many checks waiting or running as it has
//! slots. Each further check renews the allowance, or ends it. A cause is a message without its
//! values, a timeout, or an unexpected pass.
//!
//! A failure is doubtful if the last check of its cause didn't reproduce it, or there was none,
//! or its peer is *failing*. A peer is failing from a difference, or from a failure before its first
//! pass, until it passes a test. The failure of a test that also failed in the last run doesn't make it so.
//!
//! A broken machine tends to fail fast, and would attract most of the tests. So a peer gets no new
//! tests while it has as many doubtful failures waiting as it has slots. A failing peer only
//! gets one test per slot.
//!
//! Checks wait for a local slot. While all are running long tests, peers with many failures stay
//! idle, and `--max-fail` takes effect later.

use flotilla_messages::{CrossCheckFinding, Outcome, history_key};

use super::SchedulerCore;
use super::cross_check::{CrossCheckStage, PendingCrossCheck};
use super::effect::Effect;
use super::requeue::{AttemptHistory, QueueSection, RequeueReason};
use super::table::TestIndex;
use crate::aggregator::AttemptResult;
use crate::options::CrossCheckPolicy;

/// How many checks in a row must reproduce a cause before failures with it may go unchecked.
const MIN_STREAK: usize = 4;

/// The hash of a result's outcome and [cause](flotilla_messages::FailureReason::cause).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CauseKey(u64);

impl CauseKey {
    pub(super) fn new(attempt: &AttemptResult) -> Self {
        let (outcome, reason) = attempt.ending.outcome_and_reason().unzip();
        let cause = match outcome {
            // Where a test was at its timeout is a matter of chance.
            Some(Outcome::Timeout) => None,
            _ => reason.flatten().map(|reason| reason.cause()),
        };
        Self(history_key(&format!("{outcome:?} {cause:?}")))
    }
}

/// What this machine's checks have shown about a cause that the last of them reproduced.
#[derive(Default)]
pub(super) struct CauseRecord {
    /// How many checks in a row have reproduced it.
    streak: usize,
    /// How many failures with it may still go unchecked.
    allowance: usize,
}

/// What becomes of a result that needs a check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckPriority {
    Doubtful,
    Routine,
    Unchecked,
}

impl SchedulerCore {
    /// Decides what becomes of a result whose cross-check has yet to begin.
    pub(super) fn check_priority(
        &self,
        index: TestIndex,
        held: &PendingCrossCheck,
    ) -> CheckPriority {
        let original = &held.original;
        let record = self.causes.get(&held.cause);
        if held.stage == CrossCheckStage::Repeat
            || !self.runs_locally(index)
            || self.health.is_failing(&original.place)
            || (record.is_none() && !original.as_expected())
        {
            return CheckPriority::Doubtful;
        }
        let waiting = self.requeued.queued(QueueSection::CrossChecks).len();
        let is_behind = (self.executors.local())
            .is_some_and(|here| waiting + here.cross_checks >= here.slots());
        if is_behind
            && !self.failures.too_many()
            && held.stage == CrossCheckStage::Check
            && original.ending.changed().is_none()
            && !self.early_checks.contains_key(&index)
            && record.is_some_and(|record| record.allowance > 0)
        {
            CheckPriority::Unchecked
        } else if self.table.constraint(index).group.is_some() {
            // A group's next turn is only reserved for doubtful checks, so a routine one would wait for the whole group.
            CheckPriority::Doubtful
        } else {
            CheckPriority::Routine
        }
    }

    /// Queues the check of a result, or lets it count without one.
    pub(super) fn queue_check(
        &mut self,
        index: TestIndex,
        mut held: PendingCrossCheck,
        priority: CheckPriority,
        attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        if priority == CheckPriority::Unchecked {
            self.causes.entry(held.cause).or_default().allowance -= 1;
            let finding = Some(CrossCheckFinding::NotChecked);
            self.end_cross_check(index, held, finding, attempt_history, effects);
        } else {
            held.is_routine = priority == CheckPriority::Routine;
            let reason = RequeueReason::CrossCheck(Box::new(held));
            self.requeued.push(index, reason, attempt_history);
        }
    }

    /// Renews or ends the allowance of a cause, after this machine has checked a failure with it.
    pub(super) fn count_check(&mut self, cause: CauseKey, check: &AttemptResult) {
        if check.as_expected() || CauseKey::new(check) != cause {
            self.causes.remove(&cause);
            return;
        }
        let record = self.causes.entry(cause).or_default();
        record.streak += 1;
        if record.streak >= MIN_STREAK && self.check_policy == CrossCheckPolicy::On {
            record.allowance = record.streak;
        }
    }

    /// Decides again about the doubtful checks, which the throttle keeps few, and about the routine checks that
    /// the allowance of `cause` may cover.
    pub(super) fn review_checks(&mut self, cause: Option<CauseKey>, effects: &mut Vec<Effect>) {
        let record = cause.and_then(|cause| self.causes.get(&cause));
        let allowance = record.map_or(0, |record| record.allowance);
        let routine = self.requeued.queued_checks(cause).take(allowance);
        for index in Vec::from_iter(routine.chain(self.requeued.queued_checks(None))) {
            let Some(held) = self.requeued.cross_check(index) else {
                continue;
            };
            let priority = self.check_priority(index, held);
            let is_lower = priority == CheckPriority::Unchecked
                || (priority == CheckPriority::Routine && !held.is_routine);
            if is_lower
                && let Some((held, attempt_history)) = self.requeued.remove_cross_check(index)
            {
                self.queue_check(index, held, priority, attempt_history, effects);
            }
        }
    }
}
