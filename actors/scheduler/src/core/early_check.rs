//! Starts the [check](super::cross_check) of a test that seems to hang on a peer, so that the hang costs one
//! timeout instead of two.
//!
//! An early check only starts in an idle local slot. It then runs to completion, because killing a
//! test may leave files in the checkout. Its events are held back until it becomes the test's next
//! attempt, which is usually when the peer reports its result.
//!
//! An early check starts once the test has run on the peer for at least twice its recorded duration
//! and at least a tenth of its timeout. Tests without a recorded duration, serial, HEAVY and
//! grouped tests, and tests that are expected to time out are never checked early.
//!
//! If the check has the expected result, but took so long that the test could time out on a busy
//! peer, that result is accepted immediately. Otherwise the scheduler waits for the peer's result,
//! so that the check cannot hide a hang. If the check fails, the test fails even if it passes on
//! the peer.

use std::time::{Duration, Instant};

use flotilla_messages::{EventKind, ExecutionPlace, TestPlacement};
use flotilla_pool::executor::{Lease, LeaseId};

use super::SchedulerCore;
use super::effect::Effect;
use super::executors::ExecutorState;
use super::leases::ActiveLease;
use super::requeue::QueueSection;
use super::table::TestIndex;
use crate::aggregator::{AggregatorMsg, AttemptResult};

/// Returns how long a test that usually takes `recorded` runs on a peer before its check may start.
pub(super) fn delay_for(recorded: Duration, timeout: Duration) -> Duration {
    recorded.saturating_mul(2).max(timeout / 10)
}

/// The early check of a test that is running on a peer.
pub(super) struct EarlyCheck {
    /// The lease of the test on its peer.
    watched: LeaseId,
    /// The check's own lease, which has been answered if there is a `result`.
    lease: LeaseId,
    result: Option<AttemptResult>,
    /// The events to report when the check becomes an attempt.
    pub(super) events: Vec<EventKind>,
}

impl SchedulerCore {
    /// Fills this machine's idle slots with the early checks that are due, oldest first.
    pub(super) fn start_early_checks(&mut self, now: Instant) {
        let has_free_slot = self
            .executors
            .local()
            .is_some_and(ExecutorState::has_free_slot);
        if !has_free_slot || !self.all_found || !self.check_policy.checks_failures() {
            return;
        }
        let mut due = Vec::new();
        for (lease, leased) in self.leases.live_until(self.leases.last()) {
            if let Some(since) = leased.check_due.filter(|due| *due <= now)
                && self.is_checkable_early(leased)
            {
                due.push((since, lease));
            }
        }
        due.sort_unstable();
        for (_, lease) in due {
            self.start_early_check(now, lease);
        }
    }

    /// Whether this machine would check the result of a peer's lease, and can run the test at the same time.
    fn is_checkable_early(&self, active_lease: &ActiveLease) -> bool {
        !self.requeued.has_result(active_lease.index)
            && !self.table.constraint(active_lease.index).excludes_others()
            && self.runs_locally(active_lease.index)
    }

    fn start_early_check(&mut self, now: Instant, watched: LeaseId) {
        let Some(id) = self.executors.local_id() else {
            return;
        };
        let here = self
            .executors
            .get_mut(id)
            .filter(|here| here.has_free_slot());
        let (Some(here), Some(leased)) = (here, self.leases.get_mut(watched)) else {
            return;
        };
        leased.check_due = None;
        let ActiveLease { index, attempt, .. } = *leased;
        self.leases.count_attempt(index, attempt);
        let (lease, attempt) = self.leases.add(now, id, index, None, false);
        if let Some(leased) = self.leases.get_mut(lease) {
            leased.is_early_check = true;
        }
        here.count_lease(now, self.table.constraint(index));

        let test = self.table.id(index);
        log::debug!("{lease:?} checks {test:?} early");
        self.outbox.assign(id, Lease::new(lease, test, attempt));
        let placement = TestPlacement {
            test,
            place: ExecutionPlace::Local,
            attempt,
        };
        let check = EarlyCheck {
            watched,
            lease,
            result: None,
            events: vec![EventKind::Placed(Box::new(placement))],
        };
        self.early_checks.insert(index, check);
    }

    /// Stores the result of an early check until the peer's result arrives.
    ///
    /// Two kinds of result are accepted immediately: the expected result of a long test, because a
    /// timeout on the peer would be overruled anyway, and a failure while the run is stopping.
    pub(super) fn on_early_check_answer(
        &mut self,
        index: TestIndex,
        attempt: AttemptResult,
        effects: &mut Vec<Effect>,
    ) {
        self.leases.count_attempt(index, attempt.number);
        if attempt.ending.as_expected().is_none() {
            // The test did not run. If it needs a check, the ordinary one reports why.
            self.early_checks.remove(&index);
            return;
        }
        let Some(check) = self.early_checks.get_mut(&index) else {
            return;
        };
        let is_final = if attempt.as_expected() {
            attempt.is_long()
        } else {
            self.stop_state.has_begun()
        };
        let watched = check.watched;
        check.result = Some(attempt);
        if is_final {
            self.count_early_check(index, watched, effects);
        }
    }

    /// Turns a test's early check into its next attempt, if the test is queued for another attempt.
    /// Call this once the test's lease on the peer has ended.
    pub(super) fn resolve_early_check(&mut self, index: TestIndex, effects: &mut Vec<Effect>) {
        let (Some(check), Some(id), Some(section)) = (
            self.early_checks.remove(&index),
            self.executors.local_id(),
            self.requeued.section_of(index),
        ) else {
            return;
        };
        effects.extend(check.events.into_iter().map(Effect::event));
        if let Some(attempt) = check.result {
            self.on_result(index, id, attempt, effects);
            return;
        }
        self.requeued.set_lease(index, check.lease);
        if let (Some(leased), Some(here)) =
            (self.leases.get_mut(check.lease), self.executors.get_mut(id))
        {
            leased.is_early_check = false;
            leased.is_cross_check = section == QueueSection::CrossChecks;
            here.cross_checks += usize::from(leased.is_cross_check);
        }
    }

    /// Accepts the results of failed early checks, because the run is stopping and won't wait for
    /// the peers' results.
    pub(super) fn count_failed_early_checks(&mut self, effects: &mut Vec<Effect>) {
        let mut failed = Vec::new();
        for (&index, check) in &self.early_checks {
            if check
                .result
                .as_ref()
                .is_some_and(|result| !result.as_expected())
            {
                failed.push((index, check.watched));
            }
        }
        for (index, watched) in failed {
            self.count_early_check(index, watched, effects);
        }
    }

    /// Withdraws a test from its peer, and uses its finished early check as the test's first
    /// result.
    fn count_early_check(&mut self, index: TestIndex, watched: LeaseId, effects: &mut Vec<Effect>) {
        self.withdraw(watched);
        effects.push(Effect::Tell(AggregatorMsg::Left(self.table.id(index))));
        self.requeued.put_back(index);
        self.resolve_early_check(index, effects);
    }
}
