//! Cross-checks unexpected results from peers, so that a run has the same verdicts as a local one.
//!
//! 1. Another machine, usually this one, *checks* the result by running the test. If that is
//!    unexpected too, the check counts.
//! 2. Otherwise the reporting peer *repeats* the test, up to twice. If a repeat is as expected, the
//!    test is flaky, and the original result counts as a local failure would.
//! 3. Otherwise the machines *differ*, and this machine's result counts.
//!
//! A long test that only times out on the peer is a difference at once: the peer was probably busy.
//!
//! docs/design/cross-checks.md explains the rule and its limits.

use std::time::Instant;

use flotilla_messages::{CrossCheck, Finding, Outcome, Place};
use flotilla_pool::executor::ExecutorId;

use super::SchedulerCore;
use super::assign::taken_back;
use super::effect::Effect;
use super::executors::Executor;
use super::further::{Reason, Section, Trail};
use super::table::{Constraint, Index};
use crate::aggregator::{AggregatorMsg, Attempt};
use crate::options::CheckPolicy;

/// How many unexpected repeats make a difference between machines.
const REPEATS: usize = 2;
/// How many failures in a row this machine must find genuine before it leaves checks to peers.
const STREAK_TO_DELEGATE: u32 = 3;

/// The positions of the first two results in [`Trail::held`].
pub(super) const ORIGINAL: usize = 0;
const CHECK: usize = 1;

/// The attempt that a cross-check is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// A check on another machine.
    Check,
    /// A repeat on the reporting peer.
    Repeat,
    /// An attempt on this machine, whose result counts whatever it is.
    Local,
}

/// What follows a result during a cross-check.
enum Step {
    Run(Stage),
    /// The held result at this position counts. There is no finding if nothing is worth reporting.
    Count(usize, Option<Finding>),
}

impl Trail {
    /// Returns the machine whose result is being cross-checked.
    pub(super) fn reporter(&self) -> &Place {
        self.held
            .first()
            .map_or(&Place::Local, |original| &original.place)
    }
}

impl SchedulerCore {
    /// Handles a test's first result, which either counts at once or is held for a cross-check.
    pub(super) fn on_first_result(
        &mut self,
        index: Index,
        reporter: ExecutorId,
        attempt: Attempt,
        mut trail: Trail,
        effects: &mut Vec<Effect>,
    ) {
        let Some(stage) = self.first_stage(index, &attempt) else {
            self.accept_attempt(index, attempt, trail, effects);
            return;
        };
        if stage == Stage::Check && self.stands_unchecked(index, &attempt.place, &trail) {
            self.accept_unchecked(index, attempt, trail, effects);
            return;
        }
        self.health.count_held(&attempt);
        effects.push(self.held_effect(index, &attempt));
        trail.held.push(attempt);
        self.further
            .push(index, Reason::CrossCheck { stage, reporter }, trail);
        if self.ending.has_begun() {
            self.cancel_attempt(index, effects);
        }
    }

    /// Decides whether a first result is cross-checked, and how.
    fn first_stage(&mut self, index: Index, attempt: &Attempt) -> Option<Stage> {
        if attempt.place == Place::Local || self.check_policy == CheckPolicy::Off {
            return None;
        }
        let runs_locally = self.runs_locally(index);
        if attempt.as_expected() {
            // A test may skip itself just because the peer lacks something that it needs.
            let is_needed_here = runs_locally
                && (attempt.is_skipped() || self.baseline_ok.try_reserve_check(attempt));
            return is_needed_here.then_some(Stage::Local);
        }
        if runs_locally && attempt.denial().is_some() {
            return Some(Stage::Local);
        }
        (self.check_policy != CheckPolicy::EnvironmentOnly).then_some(Stage::Check)
    }

    /// Handles the result of a check or a repeat.
    pub(super) fn on_cross_check_result(
        &mut self,
        index: Index,
        stage: Stage,
        reporter: ExecutorId,
        attempt: Attempt,
        mut trail: Trail,
        effects: &mut Vec<Effect>,
    ) {
        let held_effect = self.held_effect(index, &attempt);
        let latest = trail.held.len();
        trail.held.push(attempt);
        match self.next_step(index, stage, &trail.held) {
            Step::Run(stage) => {
                effects.push(held_effect);
                self.further
                    .push(index, Reason::CrossCheck { stage, reporter }, trail);
            }
            Step::Count(position, finding) => {
                if position != latest {
                    effects.push(held_effect);
                }
                let place = trail.reporter().clone();
                self.learn_from(&trail.held, stage, finding, effects);
                self.accept_held(index, trail, position, finding, effects);
                self.drop_if_broken(&place, effects);
            }
        }
    }

    /// Applies the rule to the results so far, of which the last comes from `stage`.
    fn next_step(&self, index: Index, stage: Stage, results: &[Attempt]) -> Step {
        let last = results.len() - 1;
        let original = &results[ORIGINAL];
        let check = &results[CHECK];
        let latest = &results[last];
        if original.ending.changed().is_some() || check.ending.changed().is_some() {
            // Prefer the peer's result if only the peer had the original files.
            let is_original_better = check.ran_with_changes() && !original.ran_with_changes();
            let position = if is_original_better { ORIGINAL } else { CHECK };
            return Step::Count(position, Some(Finding::InputsChanged));
        }
        if is_slow_peer(original, check) {
            return Step::Count(CHECK, Some(Finding::Overruled));
        }
        match stage {
            Stage::Check if latest.as_expected() => Step::Run(Stage::Repeat),
            Stage::Check => Step::Count(CHECK, Some(Finding::Reproduced)),
            Stage::Repeat if latest.as_expected() => Step::Count(ORIGINAL, Some(Finding::Flaky)),
            Stage::Repeat if last < CHECK + REPEATS => Step::Run(Stage::Repeat),
            Stage::Repeat if self.overrules(check, original) => {
                Step::Count(CHECK, Some(Finding::Overruled))
            }
            Stage::Repeat if self.runs_locally(index) => Step::Run(Stage::Local),
            Stage::Repeat => Step::Count(ORIGINAL, Some(Finding::Disputed)),
            // An error that the test also prints when it passes here is not caused by confinement.
            Stage::Local
                if last == CHECK
                    && !original.as_expected()
                    && check.as_expected()
                    && check.denial() == original.denial() =>
            {
                Step::Run(Stage::Repeat)
            }
            Stage::Local => Step::Count(last, compare_with_local(original, latest)),
        }
    }

    /// Whether a check decides a difference. Between two working peers, either could be the wrong
    /// one, so a peer only overrules a machine that has never passed a test.
    fn overrules(&self, check: &Attempt, original: &Attempt) -> bool {
        check.place == Place::Local
            || (!check.is_skipped() && !self.health.has_passed(&original.place))
    }

    /// Updates what is known about the machines after a cross-check has ended at `stage`.
    fn learn_from(
        &mut self,
        results: &[Attempt],
        stage: Stage,
        finding: Option<Finding>,
        effects: &mut Vec<Effect>,
    ) {
        let original = &results[ORIGINAL];
        // Skips and confinement errors go straight to this machine. They are normal on a healthy
        // peer, and say nothing about its other results.
        if stage == Stage::Local && results.len() == CHECK + 1 {
            if finding == Some(Finding::Overruled) {
                effects.extend(self.health.confinement_notice(original));
            }
            return;
        }
        match finding {
            Some(Finding::Overruled) => {
                self.health.count_difference(original);
                self.genuine_streak = 0;
            }
            Some(Finding::Reproduced | Finding::Flaky) if results[CHECK].place == Place::Local => {
                self.genuine_streak += 1;
            }
            _ => {}
        }
    }

    /// Ends a cross-check. The held result at `position` counts as the test's first attempt.
    pub(super) fn accept_held(
        &mut self,
        index: Index,
        mut trail: Trail,
        position: usize,
        finding: Option<Finding>,
        effects: &mut Vec<Effect>,
    ) {
        let mut uncounted = std::mem::take(&mut trail.held);
        let attempt = uncounted.remove(position);
        trail.cross_check = finding.map(|finding| CrossCheck { finding, uncounted });
        self.accept_attempt(index, attempt, trail, effects);
    }

    /// Lets an unexpected result stand without a check.
    fn accept_unchecked(
        &mut self,
        index: Index,
        attempt: Attempt,
        trail: Trail,
        effects: &mut Vec<Effect>,
    ) {
        // A user with local slots expects every failure to be checked.
        if self.runs_locally(index) {
            effects.extend(self.health.unchecked_notice(&attempt.place));
        }
        self.accept_attempt(index, attempt, trail, effects);
    }

    fn held_effect(&self, index: Index, attempt: &Attempt) -> Effect {
        Effect::Tell(AggregatorMsg::Held {
            test: self.table.id(index),
            attempt: attempt.clone(),
        })
    }

    /// Drops a machine that seems to fail every test, and queues the tests of its held results
    /// again.
    fn drop_if_broken(&mut self, place: &Place, effects: &mut Vec<Effect>) {
        let (Some(peer), Some(why)) = (place.peer(), self.health.why_broken(place)) else {
            return;
        };
        for index in self.further.open(Section::CrossChecks) {
            if self
                .further
                .get(index)
                .is_none_or(|test| test.trail.reporter() != place)
            {
                continue;
            }
            // A check that is already leased goes on as an ordinary first attempt.
            let lease = self.further.remove(index).and_then(|test| test.lease);
            if lease.is_none() {
                self.further
                    .put_back(index, taken_back(place.clone(), &why));
            }
        }
        self.quarantine(peer, &why, effects);
    }

    /// Whether this executor is the right machine for this stage of a cross-check.
    pub(super) fn may_cross_check(
        &self,
        executor: &Executor,
        index: Index,
        stage: Stage,
        trail: &Trail,
    ) -> bool {
        let place = &executor.place;
        match stage {
            Stage::Local => executor.is_local(),
            Stage::Repeat => place == trail.reporter(),
            Stage::Check if executor.is_local() => true,
            Stage::Check if place == trail.reporter() => false,
            Stage::Check if self.runs_locally(index) => {
                self.delegates_check(index) && self.health.seems_to_work(place)
            }
            Stage::Check => self.health.has_passed(place),
        }
    }

    /// Whether this machine leaves a check to the peers: it has no room for it, and its latest
    /// checks suggest that the engine is at fault rather than a peer.
    fn delegates_check(&self, index: Index) -> bool {
        if self.genuine_streak < STREAK_TO_DELEGATE || self.check_policy == CheckPolicy::Local {
            return false;
        }
        // A busy group holds up every machine alike.
        let constraint = Constraint {
            group: None,
            ..self.table.constraint(index)
        };
        !self
            .executors
            .local()
            .any(|here| here.has_room_for_cross_check() && here.may_have(constraint, &self.leases))
    }

    /// Ends the streak once this machine has a slot to spare for checks, because the next wave of
    /// failures may have another cause.
    pub(super) fn end_streak_if_caught_up(&mut self) {
        if self.further.queued(Section::CrossChecks).len() == 0
            && self
                .executors
                .local()
                .any(|here| here.cross_checks < here.slots())
        {
            self.genuine_streak = 0;
        }
    }

    /// Whether a result counts without a check, because that would be up to another peer and there
    /// is none.
    fn stands_unchecked(&self, index: Index, reporter: &Place, trail: &Trail) -> bool {
        let is_up_to_peers = !self.runs_locally(index)
            || (self.delegates_check(index) && self.health.seems_to_work(reporter));
        is_up_to_peers && !self.has_other_peer(index, reporter, trail)
    }

    /// Whether a peer other than `reporter` can run the test.
    fn has_other_peer(&self, index: Index, reporter: &Place, trail: &Trail) -> bool {
        self.executors.iter().any(|(id, executor)| {
            !executor.is_local()
                && executor.place != *reporter
                && self.can_run(id, executor, index, trail)
        })
    }

    /// Ends the queued cross-checks that no machine in the run is going to continue. `is_stalled`
    /// means that nothing else can run.
    pub(super) fn settle_cross_checks(
        &mut self,
        now: Instant,
        is_stalled: bool,
        effects: &mut Vec<Effect>,
    ) {
        for index in Vec::from_iter(self.further.queued(Section::CrossChecks)) {
            let Some(test) = self.further.get(index) else {
                continue;
            };
            let trail = &test.trail;
            let needs_check = matches!(
                test.reason,
                Reason::CrossCheck {
                    stage: Stage::Check,
                    ..
                }
            );
            let has_taker = self
                .executors
                .iter()
                .any(|(id, executor)| self.is_eligible(id, executor, index));
            let stands = if has_taker {
                needs_check && self.stands_unchecked(index, trail.reporter(), trail)
            } else if needs_check && self.has_other_peer(index, trail.reporter(), trail) {
                // That peer may check as soon as it has passed a test.
                is_stalled
            } else if needs_check && self.health.has_broken_machine() {
                // The result was waiting for a peer that never worked, so no check was prevented.
                true
            } else {
                self.cancel_attempt(index, effects);
                continue;
            };
            if stands && let Some(mut test) = self.further.remove(index) {
                let original = test.trail.held.remove(ORIGINAL);
                self.accept_unchecked(index, original, test.trail, effects);
            }
        }
        self.stop_at_limit(now, effects);
    }

    /// Whether an executor gets no new tests until more of its results are checked. A machine that
    /// fails everything is fast, and would otherwise consume the whole queue.
    pub(super) fn is_throttled(&self, id: ExecutorId, executor: &Executor) -> bool {
        self.further.unchecked(id) >= executor.slots()
            || (executor.live() >= executor.slots() && self.health.is_failing(&executor.place))
    }
}

/// Whether a peer's timeout is explained by its speed. Repeats could not tell, because its load
/// changes. A quick test that times out has probably hung instead.
fn is_slow_peer(original: &Attempt, check: &Attempt) -> bool {
    original.has_outcome(Outcome::Timeout)
        && !original.as_expected()
        && check.place == Place::Local
        && check.as_expected()
        && check
            .ending
            .case()
            .is_some_and(|case| case.is_near_timeout(check.duration()))
}

/// Compares a peer's result with the local one that replaces it.
fn compare_with_local(original: &Attempt, local: &Attempt) -> Option<Finding> {
    match (original.as_expected(), local.as_expected()) {
        (false, false) => Some(Finding::Reproduced),
        (false, true) => Some(Finding::Overruled),
        (true, true) if original.is_skipped() && !local.is_skipped() => Some(Finding::Overruled),
        (true, _) => None,
    }
}
