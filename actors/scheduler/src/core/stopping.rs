//! Ends a run when all tests have verdicts, when it is stopped, or when too many tests have failed.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use flotilla_messages::{EventKind, StopReason};

use super::requeue::QueueSection;
use super::{Effect, SchedulerCore};
use crate::aggregator::AggregatorMsg;
use crate::options::FailureLimit;

/// How long peers may still send results after the run is stopped. Local tests are always waited
/// for.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

impl SchedulerCore {
    /// Stops the run if enough tests have failed. If nothing is left to do, the run just ends.
    pub(super) fn stop_at_limit(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.stop_state.has_begun() && self.failures.too_many() && !self.is_complete() {
            let reason = StopReason::TooManyFailures(self.failures.count());
            self.stop(now, reason, StopMode::Graceful, effects);
        }
    }

    /// Stops starting tests, and orders all executors to terminate their running ones.
    pub(super) fn stop(
        &mut self,
        now: Instant,
        reason: StopReason,
        mode: StopMode,
        effects: &mut Vec<Effect>,
    ) {
        let kill = mode == StopMode::Kill;
        if !self.stop_state.would_change(mode) {
            return;
        }
        log::debug!("the run stops (reason: {reason:?}, kill: {kill})");
        let first = !self.stop_state.has_begun();
        self.stop_state.begin(now, mode);
        self.cancel_checks_and_reruns(effects);
        if first {
            effects.push(Effect::event(EventKind::Stopping(reason)));
        }
        effects.extend(
            self.executors
                .iter()
                .map(|(executor, _)| Effect::StopExecutor { executor, kill }),
        );
    }

    /// Gives a verdict to every test that has a result.
    fn cancel_checks_and_reruns(&mut self, effects: &mut Vec<Effect>) {
        self.count_failed_early_checks(effects);
        // Cross-checks come first, since a held failure may get a retry once it counts.
        self.cancel_section(QueueSection::CrossChecks, effects);
        self.cancel_section(QueueSection::Reruns, effects);
    }

    /// Aborts the run if tests without a result remain after the last executor was lost.
    pub(super) fn abort_if_stuck(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.executors.is_empty() || self.stop_state.has_begun() {
            return;
        }
        let Some(reason) = self.last_loss_reason.take() else {
            return;
        };
        if self.requeued.rerun_count() > 0 {
            effects.push(Effect::notice(format!("no more reruns: {reason}")));
        }
        self.cancel_checks_and_reruns(effects);
        if self.has_work_left() {
            self.abort(now, reason, effects);
        }
    }

    /// Aborts a run because no executor can run its remaining tests.
    pub(super) fn abort(&mut self, now: Instant, reason: String, effects: &mut Vec<Effect>) {
        self.stop_state.begin(now, StopMode::Graceful);
        self.cancel_checks_and_reruns(effects);
        effects.push(Effect::event(EventKind::Stopping(StopReason::Broken)));
        effects.push(Effect::Stuck { reason });
    }

    fn has_work_left(&self) -> bool {
        !self.all_found || self.table.waiting() > 0 || self.requeued.waiting() > 0
    }

    /// Whether all tests were found and each has its verdict.
    pub(super) fn is_complete(&self) -> bool {
        !self.has_work_left() && self.leases.live() == 0
    }

    /// Ends the run once nothing is left to wait for.
    pub(super) fn end_if_done(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let ended = if self.stop_state.has_begun() {
            // Local tests will exit soon. Peers have a short grace period to report the tests that
            // they had finished.
            let in_grace_period = !self.stop_state.is_grace_period_over(now);
            let has_local_leases = self
                .executors
                .local()
                .is_some_and(|executor| executor.leased > 0);
            !has_local_leases && (self.leases.live() == 0 || !in_grace_period)
        } else {
            self.retire_warm_engines(effects);
            self.is_complete() && self.warm_engines.is_empty()
        };
        if ended {
            self.over = true;
            if self.table.has_unrunnable && !self.stop_state.has_begun() {
                let reason = "the remaining tests must stay on this machine, which cannot run them";
                self.abort(now, reason.into(), effects);
            }
            if let Some(cause) = self.health.why_invalid() {
                effects.push(Effect::notice(cause.clone()));
                effects.push(Effect::Tell(AggregatorMsg::Broken(cause)));
                effects.push(Effect::event(EventKind::Stopping(StopReason::WrongResults)));
            }
            let not_run = self.table.without_verdict();
            effects.push(Effect::Tell(AggregatorMsg::Over {
                not_run,
                all_found: self.all_found,
            }));
        }
    }
}

/// How running tests are ended when a run stops, in increasing urgency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StopMode {
    /// They are asked to terminate.
    #[default]
    Graceful,
    /// They are killed at once.
    Kill,
}

/// Whether the run has been stopped, and how urgently.
#[derive(Default)]
pub(super) struct StopState {
    since: Option<Instant>,
    mode: StopMode,
}

impl StopState {
    /// Whether the run has been stopped, so that no more tests start.
    pub(super) fn has_begun(&self) -> bool {
        self.since.is_some()
    }

    /// Whether running tests are killed immediately.
    pub(super) fn kills(&self) -> bool {
        self.mode == StopMode::Kill
    }

    /// Whether a stop request would change anything. Only the first request and the first
    /// escalation to [`StopMode::Kill`] do.
    pub(super) fn would_change(&self, mode: StopMode) -> bool {
        self.since.is_none() || mode > self.mode
    }

    /// Marks the run as stopped. Later calls keep the original time and can only escalate to
    /// [`StopMode::Kill`].
    pub(super) fn begin(&mut self, now: Instant, mode: StopMode) {
        self.since.get_or_insert(now);
        self.mode = self.mode.max(mode);
    }

    /// Whether the grace period for peers has elapsed.
    pub(super) fn is_grace_period_over(&self, now: Instant) -> bool {
        self.since
            .is_some_and(|since| now.saturating_duration_since(since) >= GRACE_PERIOD)
    }
}

/// Counts failures against the failure limit. This is the only place that decides whether the limit
/// is reached.
pub(super) struct FailureCounter {
    limit: FailureLimit,
    /// Number of verdicts that count towards the limit.
    count: u64,
}

impl FailureCounter {
    pub(super) fn new(limit: FailureLimit) -> Self {
        Self { limit, count: 0 }
    }

    /// Counts a verdict. `flaky` means that an earlier attempt was unexpected.
    pub(super) fn count_verdict(&mut self, as_expected: bool, flaky: bool) {
        self.count += u64::from(!as_expected || (flaky && self.limit.flaky_counts));
    }

    /// Returns the number of verdicts that count towards the limit.
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Whether the failure limit has been reached.
    pub(super) fn too_many(&self) -> bool {
        self.would_be_too_many(0)
    }

    /// Returns how many leases this machine may hold without risking that a test starts after the
    /// limit is reached. `None` means unlimited.
    pub(super) fn max_local_leases(&self) -> Option<usize> {
        let failures = self.limit.failures?.get();
        let slots = self.limit.local_slots?.get();
        let left = usize::try_from(failures.saturating_sub(self.count)).unwrap_or(usize::MAX);
        Some(left.max(slots))
    }

    /// Whether the run would have to end if this many more tests failed.
    pub(super) fn would_be_too_many(&self, more: usize) -> bool {
        self.limit
            .failures
            .map(NonZeroU64::get)
            .is_some_and(|limit| self.count + more as u64 >= limit)
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroUsize;

    use super::*;

    #[test]
    fn a_second_request_counts_only_if_it_is_more_urgent() {
        let mut stop_state = StopState::default();
        let now = Instant::now();
        assert!(
            stop_state.would_change(StopMode::Graceful)
                && !stop_state.is_grace_period_over(now + GRACE_PERIOD)
        );
        stop_state.begin(now, StopMode::Graceful);
        assert!(
            !stop_state.would_change(StopMode::Graceful) && stop_state.would_change(StopMode::Kill)
        );
        stop_state.begin(now + Duration::from_secs(1), StopMode::Kill);
        assert!(stop_state.kills() && !stop_state.would_change(StopMode::Kill));
        assert!(
            stop_state.is_grace_period_over(now + GRACE_PERIOD),
            "the first request counts"
        );
        assert!(!stop_state.is_grace_period_over(now + GRACE_PERIOD / 2));
    }

    fn after(limit: u64, flaky_counts: bool, verdicts: &[(bool, bool)]) -> FailureCounter {
        let failures = NonZeroU64::new(limit);
        let local_slots = NonZeroUsize::new(2);
        let mut failures = FailureCounter::new(FailureLimit {
            failures,
            flaky_counts,
            local_slots,
        });
        for &(as_expected, flaky) in verdicts {
            failures.count_verdict(as_expected, flaky);
        }
        failures
    }

    #[test]
    fn the_limit_is_reached_with_the_given_number_and_not_before() {
        assert!(!after(2, false, &[(false, false), (true, false)]).too_many());
        assert!(after(2, false, &[(false, false), (true, false), (false, true)]).too_many());
        assert!(
            !after(0, true, &[(false, false); 100]).too_many(),
            "there is no limit"
        );
    }

    #[test]
    fn flaky_tests_count_towards_the_limit_where_they_are_failures() {
        for flaky_counts in [false, true] {
            let failures = after(2, flaky_counts, &[(false, false), (true, true)]);
            assert_eq!(failures.too_many(), flaky_counts);
        }
    }

    #[test]
    fn tests_that_may_still_fail_are_added_to_those_that_have() {
        let failures = after(3, false, &[(false, false)]);
        assert!(!failures.would_be_too_many(1));
        assert!(failures.would_be_too_many(2));
    }

    #[test]
    fn no_test_waits_that_would_start_after_the_last_failure() {
        let leases =
            |limit, failed| after(limit, false, &vec![(false, false); failed]).max_local_leases();
        assert_eq!(
            (leases(9, 0), leases(9, 4), leases(9, 8), leases(0, 4)),
            (Some(9), Some(5), Some(2), None)
        );
    }
}
