//! Cross-checks unexpected results from peers, so that a run has the same verdicts as a local one.
//!
//! 1. This machine *checks* the result by running the test. If it cannot run the test, another peer
//!    does. If the check's result is unexpected too, it replaces the original result.
//! 2. Otherwise the reporting peer *repeats* the test, up to twice. If a repeat is as expected, the
//!    test is flaky, and the original result counts as a local failure would.
//! 3. Otherwise the machines *differ*, and this machine's result counts.
//!
//! A long test that only times out on the peer is a difference at once: the peer was probably busy.
//!
//! [`backlog`](super::backlog) decides which failures go unchecked when there are too many.
//! docs/design/cross-checks.md explains the rule and its limits.
//!
//! In a run without local slots, the check is done by another peer that has passed at least one
//! test. That check only overrules a peer that has never passed a test. Otherwise the failure is
//! kept, and both results are shown. A failure is accepted unchecked if there is no other peer, if
//! the run would otherwise stall, or if the reporting peer has passed a test and all peers that
//! could check it are busy with their owners' runs.
//!
//! Checks and repeats are not retries. `--retries`, `--flaky` and `--max-fail` apply afterwards, to
//! failures that remain after the cross-check. A retry runs on this machine, or on a peer where the
//! test failed. It always runs on this machine if the run writes expectations or uses a baseline,
//! or if the failure was not checked.
//!
//! If a test skips itself on a peer, or fails with an error typical of confinement (EACCES, EPERM,
//! EROFS or ENETUNREACH), it runs on this machine, and the local result is used without repeats.
//! The exception is a test that prints the same error when it passes locally. `--stress` and
//! `--until-fail` only check these skips and errors, because they look for rare failures. So does
//! `runner bisect` when it repeats a flaky test.
//!
//! A flaky test is mistaken for a difference between machines if it passes the check and fails both
//! repeats. That happens in 1 of 8 failures on peers if the test fails half of the time, and in
//! under 1 of 100 if it fails a tenth of the time. Timeouts on a busy peer can still fail a run if
//! the peer is temporarily over twenty times slower than this machine, or if this machine does not
//! do the check.

use std::time::Instant;

use flotilla_messages::CrossCheckFinding::{
    self, Disputed, Flaky, InputsChanged, NotChecked, Overruled, Reproduced, Unconfirmed,
};
use flotilla_messages::{CrossCheck, ExecutionPlace, Outcome, history_key};
use flotilla_pool::executor::ExecutorId;

use super::SchedulerCore;
use super::backlog::{CauseKey, CheckPriority};
use super::effect::Effect;
use super::executors::ExecutorState;
use super::requeue::{AttemptHistory, QueueSection};
use super::table::TestIndex;
use crate::aggregator::{AggregatorMsg, AttemptResult};
use crate::options::CrossCheckPolicy;

/// How many unexpected repeats make a difference between machines.
const REPEATS: usize = 2;

/// The attempt that a cross-check is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CrossCheckStage {
    /// A check on another machine.
    Check,
    /// A repeat on the reporting peer.
    Repeat,
    /// An attempt on this machine, whose result counts whatever it is.
    Local,
}

/// What follows a result during a cross-check.
#[derive(Clone, Copy)]
enum CrossCheckStep {
    Repeat,
    /// The cross-check is over. There is no finding if nothing is worth reporting.
    End(Option<CrossCheckFinding>),
}

/// A cross-check in progress, with the results that do not count for now.
#[derive(PartialEq, Eq)]
pub(super) struct PendingCrossCheck {
    pub(super) stage: CrossCheckStage,
    /// The executor that sent the original result.
    pub(super) reporter: ExecutorId,
    /// The result that is being checked.
    pub(super) original: AttemptResult,
    pub(super) cause: CauseKey,
    /// Whether it is queued for a [routine](super::backlog) check.
    pub(super) is_routine: bool,
    /// The results after the original one: first the check, then the repeats.
    later: Vec<AttemptResult>,
}

impl PendingCrossCheck {
    /// Whether the check's result replaces the original result, if the cross-check ends with
    /// `finding`.
    fn does_check_count(&self, finding: Option<CrossCheckFinding>) -> bool {
        self.later.first().is_some_and(|check| match finding {
            None | Some(Reproduced | Overruled) => true,
            // Prefer the peer's result if only the peer had the original files.
            Some(InputsChanged) => self.original.ran_with_changes() || !check.ran_with_changes(),
            Some(Flaky | Disputed | Unconfirmed | NotChecked) => false,
        })
    }
}

impl SchedulerCore {
    /// Handles a test's first result, which either counts at once or is held for a cross-check.
    pub(super) fn on_first_result(
        &mut self,
        index: TestIndex,
        reporter: ExecutorId,
        attempt: AttemptResult,
        attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        let Some(stage) = self.first_stage(index, &attempt) else {
            self.accept_attempt(index, attempt, attempt_history, effects);
            return;
        };
        if stage == CrossCheckStage::Check
            && self.stands_unchecked(index, &attempt, &attempt_history)
        {
            self.accept_unchecked(index, attempt, attempt_history, effects);
            return;
        }
        // Tests that failed in the previous run start first, so a healthy peer may fail many of
        // them before its first pass. Don't mark the peer as failing because of those tests.
        if !attempt
            .ending
            .case()
            .is_some_and(|case| (self.failed_last)(history_key(&case.id)))
        {
            self.health.count_held(&attempt);
        }
        effects.push(self.held_effect(index, &attempt));
        let pending = PendingCrossCheck {
            stage,
            reporter,
            cause: CauseKey::new(&attempt),
            is_routine: false,
            original: attempt,
            later: Vec::new(),
        };
        let priority = self.check_priority(index, &pending);
        self.queue_check(index, pending, priority, attempt_history, effects);
        self.resolve_early_check(index, effects);
        if self.stop_state.has_begun() {
            self.cancel_attempt(index, effects);
        }
    }

    /// Decides whether a first result is cross-checked, and how.
    fn first_stage(
        &mut self,
        index: TestIndex,
        attempt: &AttemptResult,
    ) -> Option<CrossCheckStage> {
        if attempt.place == ExecutionPlace::Local || self.check_policy == CrossCheckPolicy::Off {
            return None;
        }
        let runs_locally = self.runs_locally(index);
        if attempt.as_expected() {
            let is_needed_here = runs_locally
                && (attempt.is_skipped()
                    || (self.check_policy.checks_failures() && attempt.only_counts_locally())
                    || self.early_checks.contains_key(&index)
                    || self.baseline_ok.try_reserve_check(attempt));
            return is_needed_here.then_some(CrossCheckStage::Local);
        }
        if runs_locally && attempt.denial().is_some() {
            return Some(CrossCheckStage::Local);
        }
        self.check_policy
            .checks_failures()
            .then_some(CrossCheckStage::Check)
    }

    /// Handles the result of a check or a repeat.
    pub(super) fn on_cross_check_result(
        &mut self,
        index: TestIndex,
        mut pending: PendingCrossCheck,
        attempt: AttemptResult,
        attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        if attempt.place == ExecutionPlace::Local && !pending.original.as_expected() {
            self.count_check(pending.cause, &attempt);
        }
        let step = self.next_step(&pending, &attempt);
        pending.later.push(attempt);
        let is_counted = pending.later.len() == 1
            && matches!(step, CrossCheckStep::End(finding) if pending.does_check_count(finding));
        if !is_counted && let Some(attempt) = pending.later.last() {
            effects.push(self.held_effect(index, attempt));
        }
        let CrossCheckStep::End(finding) = step else {
            log::debug!("the cross-check of test {index} continues with a repeat");
            pending.stage = CrossCheckStage::Repeat;
            self.queue_check(
                index,
                pending,
                CheckPriority::Doubtful,
                attempt_history,
                effects,
            );
            return;
        };
        // Skips and confinement errors are normal on a healthy peer, so they don't count against
        // the peer's health.
        if finding == Some(Overruled) && pending.stage == CrossCheckStage::Local {
            effects.extend(self.health.confinement_notice(&pending.original));
        } else if finding == Some(Overruled) {
            self.health.count_difference(&pending.original);
        }
        let (place, cause) = (pending.original.place.clone(), pending.cause);
        self.end_cross_check(index, pending, finding, attempt_history, effects);
        if finding == Some(Reproduced) {
            self.review_checks(Some(cause), effects);
        }
        self.drop_if_broken(&place, effects);
    }

    /// Applies the rule to the held results and the one that has just arrived.
    fn next_step(&self, pending: &PendingCrossCheck, latest: &AttemptResult) -> CrossCheckStep {
        use CrossCheckStep::{End, Repeat};

        let original = &pending.original;
        let check = pending.later.first().unwrap_or(latest);
        if original.ending.changed().is_some() || check.ending.changed().is_some() {
            return End(Some(InputsChanged));
        }
        if is_slow_peer(original, check) {
            return End(Some(Overruled));
        }
        match pending.stage {
            CrossCheckStage::Check if latest.as_expected() => Repeat,
            CrossCheckStage::Check => End(Some(Reproduced)),
            CrossCheckStage::Repeat if latest.as_expected() => End(Some(Flaky)),
            CrossCheckStage::Repeat if pending.later.len() < REPEATS => Repeat,
            CrossCheckStage::Repeat if self.overrules(check, original) => End(Some(Overruled)),
            CrossCheckStage::Repeat => End(Some(Disputed)),
            // An error that the test also prints when it passes here is not caused by confinement.
            CrossCheckStage::Local
                if !original.as_expected()
                    && check.as_expected()
                    && check.denial() == original.denial() =>
            {
                Repeat
            }
            CrossCheckStage::Local => End(compare_with_local(original, latest)),
        }
    }

    /// Whether a check decides a difference. Between two working peers, either could be the wrong
    /// one, so a peer only overrules a machine that has never passed a test.
    fn overrules(&self, check: &AttemptResult, original: &AttemptResult) -> bool {
        check.place == ExecutionPlace::Local
            || (!check.is_skipped() && !self.health.has_passed(&original.place))
    }

    /// Ends a cross-check. The original result or the check becomes the test's first attempt.
    pub(super) fn end_cross_check(
        &mut self,
        index: TestIndex,
        pending: PendingCrossCheck,
        finding: Option<CrossCheckFinding>,
        mut attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        let counted = usize::from(pending.does_check_count(finding));
        let mut uncounted = pending.later;
        uncounted.insert(0, pending.original);
        let attempt = uncounted.remove(counted);
        attempt_history.cross_check = finding.map(|finding| CrossCheck { finding, uncounted });
        self.accept_attempt(index, attempt, attempt_history, effects);
    }

    /// Accepts an unexpected result without a check, because neither this machine nor another peer
    /// can check it.
    fn accept_unchecked(
        &mut self,
        index: TestIndex,
        attempt: AttemptResult,
        attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        if self.would_wait_for_owners(index, &attempt.place, &attempt_history) {
            effects.extend(self.health.unchecked_notice(&attempt.place));
        }
        self.accept_attempt(index, attempt, attempt_history, effects);
    }

    fn held_effect(&self, index: TestIndex, attempt: &AttemptResult) -> Effect {
        Effect::Tell(AggregatorMsg::Held {
            test: self.table.id(index),
            attempt: attempt.clone(),
        })
    }

    /// Drops a machine that seems to fail every test, and queues the tests of its held results
    /// again.
    fn drop_if_broken(&mut self, place: &ExecutionPlace, effects: &mut Vec<Effect>) {
        let (Some(peer), Some(why)) = (place.peer(), self.health.why_broken(place)) else {
            return;
        };
        for index in self.requeued.open(QueueSection::CrossChecks) {
            if let Some(held) = self.requeued.cross_check(index)
                && held.original.place == *place
            {
                // A check that is already leased goes on as an ordinary first attempt.
                let lease = self.requeued.remove(index).and_then(|test| test.lease);
                if lease.is_none() {
                    self.requeued.put_back(index);
                }
            }
        }
        self.quarantine(peer, &why, effects);
    }

    /// Whether this executor is the right machine for the current stage of a cross-check.
    pub(super) fn may_cross_check(
        &self,
        executor: &ExecutorState,
        index: TestIndex,
        pending: &PendingCrossCheck,
    ) -> bool {
        let place = &executor.place;
        match pending.stage {
            CrossCheckStage::Local => executor.is_local(),
            CrossCheckStage::Repeat => *place == pending.original.place,
            CrossCheckStage::Check if pending.is_routine || self.runs_locally(index) => {
                executor.is_local()
            }
            CrossCheckStage::Check => {
                *place != pending.original.place && self.health.has_passed(place)
            }
        }
    }

    /// Whether a result counts without a check, because that would be up to another peer and there
    /// is none, or none that is worth waiting for.
    fn stands_unchecked(
        &self,
        index: TestIndex,
        original: &AttemptResult,
        attempt_history: &AttemptHistory,
    ) -> bool {
        let reporter = &original.place;
        !self.runs_locally(index)
            && (!self.has_other_peer(index, reporter, attempt_history)
                || self.would_wait_for_owners(index, reporter, attempt_history))
    }

    /// Whether only full peers could check a working peer's failure. Without local slots, it would stand
    /// whatever they found.
    fn would_wait_for_owners(
        &self,
        index: TestIndex,
        reporter: &ExecutionPlace,
        attempt_history: &AttemptHistory,
    ) -> bool {
        let others = || self.other_peers(index, reporter, attempt_history);
        self.health.has_passed(reporter)
            && others().any(ExecutorState::is_full)
            && others().all(|peer| peer.is_full() || !self.health.has_passed(&peer.place))
    }

    /// Whether a peer other than `reporter` can run the test.
    fn has_other_peer(
        &self,
        index: TestIndex,
        reporter: &ExecutionPlace,
        attempt_history: &AttemptHistory,
    ) -> bool {
        self.other_peers(index, reporter, attempt_history)
            .next()
            .is_some()
    }

    fn other_peers(
        &self,
        index: TestIndex,
        reporter: &ExecutionPlace,
        attempt_history: &AttemptHistory,
    ) -> impl Iterator<Item = &ExecutorState> {
        self.executors
            .iter()
            .filter(move |(id, executor)| self.can_run(*id, executor, index, attempt_history))
            .map(|(_, executor)| executor)
            .filter(move |executor| !executor.is_local() && executor.place != *reporter)
    }

    /// Ends the queued cross-checks that no machine in the run is going to continue. `is_stalled`
    /// means that nothing else can run.
    pub(super) fn settle_cross_checks(
        &mut self,
        now: Instant,
        is_stalled: bool,
        effects: &mut Vec<Effect>,
    ) {
        // Routine checks can be numerous and always run locally, so skip them unless the local
        // executor is gone.
        let tests = if self.executors.local().is_some() {
            Vec::from_iter(self.requeued.queued_checks(None))
        } else {
            Vec::from_iter(self.requeued.queued(QueueSection::CrossChecks))
        };
        for index in tests {
            let Some((test, held)) = self
                .requeued
                .get(index)
                .zip(self.requeued.cross_check(index))
            else {
                continue;
            };
            let reporter = &held.original.place;
            let needs_check = held.stage == CrossCheckStage::Check;
            let is_checked_here =
                (held.later.first()).is_some_and(|check| check.place == ExecutionPlace::Local);
            let has_taker = self
                .executors
                .iter()
                .any(|(id, executor)| self.is_eligible(id, executor, index));
            let stands = if has_taker {
                needs_check && self.stands_unchecked(index, &held.original, &test.attempt_history)
            } else if needs_check && self.has_other_peer(index, reporter, &test.attempt_history) {
                // That peer may check as soon as it has passed a test.
                is_stalled
            } else if needs_check && self.health.has_broken_machine() {
                // The result was waiting for a peer that never worked, so no check was prevented.
                true
            } else if is_checked_here && !self.has_refused(reporter, &test.attempt_history) {
                // The test had the expected result locally, and the peer left before repeating it.
                // Use the local result, so that losing a peer cannot change the verdict of a
                // deterministic test.
                if let Some((held, attempt_history)) = self.requeued.remove_cross_check(index) {
                    self.end_cross_check(index, held, Some(Overruled), attempt_history, effects);
                }
                continue;
            } else {
                self.cancel_attempt(index, effects);
                continue;
            };
            if stands && let Some((held, attempt_history)) = self.requeued.remove_cross_check(index)
            {
                self.accept_unchecked(index, held.original, attempt_history, effects);
            }
        }
        self.stop_at_limit(now, effects);
    }

    /// Whether a peer is still in the run, but could not run a test.
    fn has_refused(&self, peer: &ExecutionPlace, attempt_history: &AttemptHistory) -> bool {
        let mut refusers = attempt_history
            .refusals
            .keys()
            .filter_map(|id| self.executors.get(*id));
        refusers.any(|executor| executor.place == *peer && executor.credit > 0)
    }

    /// Whether an executor gets no new tests until more of its doubtful results are checked. A machine that
    /// fails everything is fast, and would otherwise consume the whole queue.
    pub(super) fn is_throttled(&self, id: ExecutorId, executor: &ExecutorState) -> bool {
        self.requeued.unchecked(id) >= executor.slots()
            || (executor.live() >= executor.slots() && self.health.is_failing(&executor.place))
    }
}

/// Whether a peer's timeout is explained by its speed. Repeats could not tell, because its load
/// changes. A quick test that times out has probably hung instead.
fn is_slow_peer(original: &AttemptResult, check: &AttemptResult) -> bool {
    original.has_outcome(Outcome::Timeout)
        && !original.exceeded_memory_limit()
        && !original.as_expected()
        && check.place == ExecutionPlace::Local
        && check.as_expected()
        && check.is_long()
}

/// Compares a peer's result with the local one that replaces it.
fn compare_with_local(
    original: &AttemptResult,
    local: &AttemptResult,
) -> Option<CrossCheckFinding> {
    match (original.as_expected(), local.as_expected()) {
        (false, false) => Some(Reproduced),
        (false, true) => Some(Overruled),
        (true, true) if original.is_skipped() && !local.is_skipped() => Some(Overruled),
        (true, _) => None,
    }
}
