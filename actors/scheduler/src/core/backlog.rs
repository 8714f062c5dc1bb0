//! Prioritizes the local checks of peers' results, and skips some checks when this machine falls
//! behind.
//!
//! Failures are grouped by *cause*: a timeout, an unexpected pass, or the failure message with its
//! values removed. A result that needs a [check](super::cross_check) has one of three priorities:
//!
//! - *Doubtful*: no failure with its cause has been checked, the latest such check didn't reproduce
//!   the cause, or its peer is *failing* (see below). The result is always checked, ahead of
//!   routine checks, and throttles its peer.
//! - *Routine*: the result is checked, but its peer keeps receiving tests in the meantime.
//! - *Unchecked*: the failure is accepted without a check. This only happens while this machine has
//!   at least as many checks waiting or running as it has slots, and the cause has an allowance
//!   left.
//!
//! Once *n* consecutive checks (at least four) have reproduced a cause, the cause has an
//! *allowance* of *n* unchecked failures. Each further check renews the allowance if it reproduces
//! the cause, and cancels it otherwise.
//!
//! A peer becomes *failing* when a cross-check overrules one of its failures, or when it fails a
//! test before it has passed any, unless that test also failed in the previous run. It stops being
//! failing when it passes a test.
//!
//! A broken machine tends to fail fast, and would attract most of the tests. So a peer receives no
//! new tests while it has as many doubtful failures waiting as it has slots, and a failing peer
//! only receives one test per slot.
//!
//! Checks need a local slot. While all local slots are running long tests, peers with many failures
//! stay idle, and `--max-fail` takes effect later.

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
            // Ignore the message of a timeout, because it depends on how far the test happened to
            // get.
            Some(Outcome::Timeout) => None,
            _ => reason.flatten().map(|reason| reason.cause()),
        };
        Self(history_key(&format!("{outcome:?} {cause:?}")))
    }
}

/// The state of a failure cause that the latest local check reproduced.
#[derive(Default)]
pub(super) struct CauseRecord {
    /// The number of consecutive checks that have reproduced the cause.
    streak: usize,
    /// The number of further failures with this cause that may be accepted without a check.
    allowance: usize,
}

/// How urgently a peer's result is checked, if at all. The module documentation defines the
/// priorities.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckPriority {
    Doubtful,
    Routine,
    Unchecked,
}

impl SchedulerCore {
    /// Returns the priority of the check for a peer's result.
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
            // A group runs one test at a time, and only doubtful checks reserve its next turn. A
            // routine check would have to wait until all of the group's tests had run.
            CheckPriority::Doubtful
        } else {
            CheckPriority::Routine
        }
    }

    /// Queues the check of a result, or accepts the result without a check if `priority` is
    /// `Unchecked`.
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

    /// Renews the allowance of `cause` if the local `check` reproduced it, and cancels the
    /// allowance otherwise.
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

    /// Recomputes the priorities of queued checks, and downgrades those that have become routine or
    /// unnecessary.
    ///
    /// This visits all doubtful checks, which are few because they throttle their peers, but only
    /// as many routine checks of `cause` as its allowance covers.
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
