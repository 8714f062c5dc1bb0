//! `--baseline-ok`: failures that the baseline has too are excused, but only once the baseline has passed a test.
//!
//! A baseline that can run no test fails each in some way, and so would excuse every test that happens to fail in that
//! way here. This machine's pool therefore tries it on tests that have just passed. A verdict cannot be taken back, so
//! those that need an excuse wait for the result.

use std::collections::BTreeMap;
use std::time::Instant;

use flotilla_execution::executor::{BaselineCheck, LeaseResult};
use flotilla_messages::{Baseline, CaseId, Comparison, Outcome, Program, StopReason};

use super::SchedulerCore;
use super::effect::Effect;
use crate::aggregator::{AggregatorMsg, Attempt};

/// The verdict of a test, before it is counted and reported.
pub(super) struct PendingVerdict {
    pub(super) test: CaseId,
    pub(super) attempt: Attempt,
    pub(super) earlier: Vec<Attempt>,
    pub(super) refuted: Option<Box<Attempt>>,
}

/// Whether the baseline may excuse failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// The run has no `--baseline-ok`.
    NotAsked,
    /// The baseline has passed no test so far.
    Checking,
    Accepted,
    /// The baseline was refused, or the run was stopped while it was on trial.
    Unaccepted,
}

/// The trial of the baseline, and the verdicts that wait for its end.
pub(super) struct BaselineOk {
    standing: Standing,
    /// The tests that pass here and fail on the baseline, each with the reason.
    failed_checks: Vec<String>,
    waiting: Vec<PendingVerdict>,
    /// For each program, the number of its tests that passed on peers and run here again, for the sake of a trial.
    reclaimed: BTreeMap<Program, u32>,
}

impl BaselineOk {
    pub(super) fn new(baseline_ok: bool) -> Self {
        Self {
            standing: if baseline_ok {
                Standing::Checking
            } else {
                Standing::NotAsked
            },
            failed_checks: Vec::new(),
            waiting: Vec::new(),
            reclaimed: BTreeMap::new(),
        }
    }

    /// Whether this attempt is a failure that an accepted baseline excuses. It is not worth a rerun.
    pub(super) fn covers(&self, attempt: &Attempt) -> bool {
        self.standing != Standing::NotAsked && attempt.fails_on_baseline_too()
    }

    /// Notes how the baseline did on a test that passes here.
    pub(super) fn note(&mut self, baseline_check: BaselineCheck) {
        if self.standing != Standing::Checking {
            return;
        }
        match baseline_check {
            BaselineCheck::Passed => self.standing = Standing::Accepted,
            BaselineCheck::Failed(why) => self.failed_checks.push(why),
        }
    }

    /// Decides whether the test of a peer's attempt must run on this machine as well. Only this machine has the
    /// baseline, and it might otherwise get no test that passes.
    pub(super) fn reclaim(&mut self, attempt: &Attempt) -> bool {
        let LeaseResult::Judged(judged) = &attempt.ending else {
            return false;
        };
        if self.standing != Standing::Checking || judged.run.judgement.outcome != Outcome::Pass {
            return false;
        }
        // The baseline may lack a program. Its tests then give no trials, and must not keep out those of the others.
        let reclaimed = self.reclaimed.entry(judged.case.program.clone());
        let count = reclaimed.or_default();
        *count += 1;
        *count <= Baseline::MAX_CHECKS
    }
}

impl SchedulerCore {
    /// Gives a verdict, with its excuse if it has one. Keeps it back while the baseline that would excuse it is on trial.
    pub(super) fn tolerate_and_give(
        &mut self,
        mut verdict: PendingVerdict,
        effects: &mut Vec<Effect>,
    ) {
        if verdict.attempt.fails_on_baseline_too()
            && let LeaseResult::Judged(judged) = &mut verdict.attempt.ending
        {
            match self.baseline_ok.standing {
                Standing::NotAsked => {}
                Standing::Accepted => judged.tolerate(),
                Standing::Unaccepted => {
                    judged.run.output.diagnosis_mut().baseline = Some(Comparison::Unaccepted);
                }
                Standing::Checking => {
                    // Displays would otherwise show the test as running, and after a while as slow.
                    effects.push(Effect::Tell(AggregatorMsg::Left {
                        test: verdict.test,
                        runs_on: None,
                    }));
                    self.baseline_ok.waiting.push(verdict);
                    return;
                }
            }
        }
        self.give_verdict(
            verdict.test,
            verdict.attempt,
            verdict.earlier,
            verdict.refuted,
            effects,
        );
    }

    /// Ends the trial of the baseline if no more is to be learned, and gives the verdicts that have waited for that.
    pub(super) fn release_held_failures(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.baseline_ok.standing == Standing::Checking {
            let failed = self.baseline_ok.failed_checks.len();
            if self.ending.has_begun() {
                self.baseline_ok.standing = Standing::Unaccepted;
            } else if failed >= Baseline::MAX_CHECKS as usize || (failed > 0 && self.is_complete())
            {
                self.refuse_baseline(now, effects);
            } else if self.is_complete() {
                // Nothing speaks against the baseline. This is what happens when only the failed tests are selected.
                self.baseline_ok.standing = Standing::Accepted;
                if !self.baseline_ok.waiting.is_empty() {
                    let text =
                        "the baseline was not checked, because none of its tests has passed here";
                    effects.push(Effect::notice(text.into()));
                }
            } else {
                return;
            }
        }
        for verdict in std::mem::take(&mut self.baseline_ok.waiting) {
            self.tolerate_and_give(verdict, effects);
        }
    }

    fn refuse_baseline(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        self.baseline_ok.standing = Standing::Unaccepted;
        let failed = &self.baseline_ok.failed_checks;
        let cause = format!(
            "the baseline is refused: it fails each test that passes here and was tried on it ({} of {0}), such as {}",
            failed.len(),
            failed.first().map_or("", String::as_str),
        );
        effects.push(Effect::notice(cause.clone()));
        effects.push(Effect::Tell(AggregatorMsg::Broken(cause)));
        self.stop(now, Some(StopReason::Broken), false, effects);
    }
}
