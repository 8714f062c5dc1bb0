//! The scheduler's decisions.
//!
//! There is no clock: each input comes with the time. Equal inputs at equal times give equal effects.
//!
//! A test that was found is in exactly one of these states: it waits; it is leased, perhaps to several executors; a
//! result from a peer is held until another machine confirms it; it was unexpected and runs again; it has its verdict,
//! which may be audited; it was given up as an infrastructure error.
//!
//! Only a *live* lease counts. A withdrawn lease only takes up its executor's credit until it is answered.
//!
//! This file takes inputs apart and gives verdicts. `table`, `executors` and `leases` keep the books. Each other child
//! holds one kind of decision, as methods of [`SchedulerCore`], together with the state that only this kind needs.

mod assign;
mod audit;
mod ballot;
mod baseline_ok;
mod confirm;
mod demand;
mod effect;
mod ending;
mod executor_errors;
mod executors;
mod leases;
mod lost;
mod relieve;
mod rerun;
mod table;
#[cfg(test)]
mod tests;
mod trust;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use flotilla_execution::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, Judged, LeaseId, LeaseResult,
};
use flotilla_messages::{CaseId, EventKind, TestName, Times, Why};

use self::assign::{Outbox, Sweeps, taken_back};
use self::baseline_ok::{BaselineOk, PendingVerdict};
use self::confirm::Confirmations;
pub use self::demand::ASSUMED_SLOTS;
pub use self::effect::{Effect, Input};
use self::ending::{Ending, Failures};
pub use self::executor_errors::Candidates;
use self::executor_errors::{Absences, Refusals};
use self::executors::{Answered, Executor, Executors};
use self::leases::{Leased, Leases};
use self::lost::{Loss, Strikes};
use self::rerun::RerunQueue;
use self::table::{Index, Table, TypicalLength};
use self::trust::Trust;
use crate::aggregator::{AggregatorMsg, Attempt};
use crate::options::SchedulerOptions;

/// The scheduler without its actor.
pub struct SchedulerCore {
    expected_duration: Box<dyn Fn(u64) -> Option<Duration>>,
    table: Table,
    all_found: bool,
    executors: Executors,
    sweeps: Sweeps,
    leases: Leases,
    confirmations: Confirmations,
    trust: Trust,
    reruns: RerunQueue,
    baseline_ok: BaselineOk,
    refusals: Refusals,
    absences: Absences,
    strikes: Strikes,
    failures: Failures,
    typical: TypicalLength,
    outbox: Outbox,
    /// Why tests that had a lease wait for another one.
    reasons: BTreeMap<Index, Why>,
    /// Whether each executor gets only its share of the remaining tests.
    near_the_end: bool,
    /// Why the most recently lost executor was lost.
    last_lost: Option<String>,
    ending: Ending,
    over: bool,
}

impl Default for SchedulerCore {
    fn default() -> Self {
        Self::new(SchedulerOptions::default())
    }
}

impl SchedulerCore {
    /// Creates a scheduler for a new run.
    pub fn new(options: SchedulerOptions) -> Self {
        let mut table = Table::new(options.unsorted);
        if options.by_build {
            table.separate_builds();
        }
        Self {
            expected_duration: options.expected_duration,
            table,
            all_found: false,
            executors: Executors::default(),
            sweeps: Sweeps::default(),
            leases: Leases::default(),
            confirmations: Confirmations::default(),
            trust: Trust::new(options.confirm_failures),
            reruns: RerunQueue::new(options.reruns),
            baseline_ok: BaselineOk::new(options.baseline_ok),
            refusals: Refusals::default(),
            absences: Absences::default(),
            strikes: Strikes::new(options.infra_retries),
            failures: Failures::new(options.failure_limit),
            typical: TypicalLength::default(),
            outbox: Outbox::default(),
            reasons: BTreeMap::new(),
            near_the_end: false,
            last_lost: None,
            ending: Ending::default(),
            over: false,
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to perform them.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        if self.over {
            return;
        }
        // A test becomes late only as time passes, or at once when its executor is suspected.
        let look_for_late = matches!(
            input,
            Input::Tick
                | Input::Executor(ExecutorEvent {
                    kind: ExecutorEventKind::Suspected,
                    ..
                })
        );
        // With many executors, most inputs are followed only by an offer to the executor that they are about. The weight
        // says how much nearer an input brings the next sweep over all executors.
        let (about, weight) = match &input {
            Input::Executor(ExecutorEvent { executor, .. }) | Input::Joined { executor, .. } => {
                (Some(*executor), 1)
            }
            Input::Found(entries) => (None, entries.len()),
            Input::Tick | Input::AllFound => (None, usize::MAX),
            Input::Rated { .. } | Input::Candidates(_) | Input::Stop { .. } => (None, 1),
        };
        self.apply(now, input, effects);
        self.settle_confirmations(now, effects);
        // The limit is checked before anything is leased, so that no test starts after the last failure.
        self.stop_at_limit(now, effects);
        if !self.ending.has_begun() {
            if self.sweeps.is_due(weight, self.executors.len()) {
                self.sweep(now, look_for_late, effects);
            } else if let Some(executor) = about {
                self.assign_to(now, executor);
            }
            self.notice_stuck(now, effects);
        }
        self.release_held_failures(now, effects);
        self.outbox.flush(effects);
        self.end_if_done(now, effects);
    }

    /// Returns the number of tests found so far.
    pub fn found(&self) -> u64 {
        self.table.len()
    }

    /// Whether an executor could start a test if one were found right now.
    pub fn wants_more(&self) -> bool {
        !self.ending.has_begun()
            && !self.all_found
            && self.table.ready(|group| self.leases.is_free(group)) == 0
            && self
                .executors
                .iter()
                .any(|(_, executor)| executor.has_credit())
    }

    /// Whether [`Input::Tick`] is needed: there are several executors, a suspect may wait, or the run is being stopped.
    pub fn wants_ticks(&self) -> bool {
        !self.over
            && (self.executors.len() > 1
                || self.refusals.waiting() + self.reruns.waiting() > 0
                || self.ending.has_begun())
    }

    /// Whether no more tests need to be found: the run stops, or is over.
    pub fn is_ending(&self) -> bool {
        self.over || self.ending.has_begun()
    }

    /// Returns how fast peers are: the number of tests that each finishes while one slot of this machine finishes
    /// 1000. Leaves out peers that have run too little; empty if this machine has run too little.
    pub fn rates(&self, now: Instant) -> Vec<(ExecutorId, u32)> {
        self.executors.rates(now)
    }

    /// Makes the decisions that concern all executors.
    fn sweep(&mut self, now: Instant, look_for_late: bool, effects: &mut Vec<Effect>) {
        let last_sent = self.leases.last();
        self.assign(now);
        self.relieve(now, last_sent, look_for_late);
        if look_for_late {
            self.give_up_holders(now, effects);
        }
        self.give_up_refused(now, effects);
        self.notice_unfit(now, effects);
    }

    fn apply(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Found(entries) => {
                for entry in entries {
                    let expected = (self.expected_duration)(entry.history_key);
                    self.table.add(entry, expected);
                }
                let tests = self.table.len();
                effects.push(Effect::event(EventKind::Listed {
                    tests,
                    complete: false,
                }));
            }
            Input::AllFound if self.all_found => {}
            Input::AllFound => {
                self.all_found = true;
                let tests = self.table.len();
                effects.push(Effect::event(EventKind::Listed {
                    tests,
                    complete: true,
                }));
            }
            Input::Joined {
                executor,
                place,
                credit,
                slots,
                max_heavy,
                lacks,
            } => {
                let quarantined = self.executors.is_quarantined(&place);
                if self.ending.has_begun() || quarantined {
                    effects.push(Effect::StopExecutor {
                        executor,
                        kill: self.ending.kills(),
                    });
                }
                if quarantined {
                    log::debug!("{executor:?} may not join: {place:?} gets no more tests");
                } else {
                    log::debug!("{executor:?} joins at {place:?} with a credit of {credit}");
                    let mut joined = Executor::new(place, credit, slots, max_heavy);
                    joined.lacks = lacks;
                    self.executors.join(executor, joined);
                    self.confirmations.executors_changed();
                }
            }
            Input::Rated { executor, permille } => {
                if let Some(executor) = self.executors.get_mut(executor) {
                    executor.rated = Some(f64::from(permille.max(1)) / 1000.0);
                }
            }
            Input::Executor(ExecutorEvent { executor, kind }) => {
                self.handle_event(now, executor, kind, effects);
            }
            Input::Candidates(candidates) => self.absences.set(now, candidates),
            Input::Tick => {}
            Input::Stop { reason, kill } => self.stop(now, reason, kill, effects),
        }
    }

    fn handle_event(
        &mut self,
        now: Instant,
        id: ExecutorId,
        event: ExecutorEventKind,
        effects: &mut Vec<Effect>,
    ) {
        // An executor may still report after it was counted as lost, but its tests have gone to others.
        let Some(executor) = self.executors.get_mut(id) else {
            log::debug!("an event of {id:?} is ignored: it is not in the run");
            return;
        };
        match event {
            ExecutorEventKind::Ready { credit } => {
                if (executor.credit == 0) != (credit == 0) {
                    self.confirmations.executors_changed();
                }
                executor.credit = credit;
                let excess = executor.live().saturating_sub(credit);
                self.take_back(id, excess, "it accepts fewer tests than before");
            }
            ExecutorEventKind::IsolatesSerial => executor.isolates_serial = true,
            ExecutorEventKind::Started {
                lease,
                name,
                timeout,
            } => self.started(now, id, lease, name, timeout, effects),
            ExecutorEventKind::Queued { lease, queued } => {
                if let Some(leased) = self.leases.held_by_mut(id, lease) {
                    leased.queued = Some(queued);
                }
            }
            ExecutorEventKind::BaselineTried(baseline_check) => {
                self.baseline_ok.note(baseline_check)
            }
            ExecutorEventKind::Finished { lease, ending } => {
                self.finished(now, id, lease, ending, effects);
            }
            ExecutorEventKind::Suspected => {
                executor.suspected = true;
                // Tests that it has not started go to others at once. Tests that it runs are copied once another
                // executor is idle.
                self.take_back(id, usize::MAX, "it is not responding");
            }
            ExecutorEventKind::Recovered => executor.suspected = false,
            ExecutorEventKind::Drained => self.lost(now, id, Loss::Drained, effects),
            ExecutorEventKind::Lost { reason } => {
                self.lost(now, id, Loss::Other(&reason), effects);
            }
            ExecutorEventKind::Died { death, reason } => {
                self.lost(now, id, Loss::Death(death, &reason), effects);
            }
        }
    }

    fn started(
        &mut self,
        now: Instant,
        id: ExecutorId,
        lease: LeaseId,
        name: TestName,
        timeout: Duration,
        effects: &mut Vec<Effect>,
    ) {
        let (Some(leased), Some(executor)) = (
            self.leases.held_by_mut(id, lease),
            self.executors.get_mut(id),
        ) else {
            return;
        };
        if leased.started.is_some() {
            return;
        }
        leased.started = Some(now);
        leased.company = executor.count_start();
        let Leased { index, live, .. } = *leased;
        // Reporters hear of one start while a test is leased: not of a second copy, nor of a confirmation.
        if live && self.leases.runs_elsewhere(index, id).is_none() && !self.confirmations.has(index)
        {
            effects.push(Effect::event(EventKind::Started {
                test: self.table.id(index),
                name,
                place: executor.place.clone(),
                timeout,
            }));
        }
    }

    fn finished(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        lease: LeaseId,
        mut ending: LeaseResult,
        effects: &mut Vec<Effect>,
    ) {
        let Some((leased, was_last)) = self.leases.answered(executor, lease) else {
            log::debug!("a result for {lease:?} is ignored: {executor:?} does not have that lease");
            return;
        };
        self.measure(now, &leased, &ending);
        self.pass_on_warm_evidence(&leased, &mut ending, effects);
        if !leased.live {
            return;
        }
        let index = leased.index;
        match ending {
            LeaseResult::Judged(_) | LeaseResult::Failed(_) => {
                let times = self.times(now, &leased, &ending);
                self.note_company(&leased);
                self.handle_result(&leased, ending, times, effects);
            }
            // From here on, the test has not run. If it was a rerun, the attempt before it now counts, unless the executor
            // has merely returned it.
            _ if self.confirmations.has(index) => self.confirm_elsewhere(index, executor),
            LeaseResult::Withdrawn if self.reruns.has(index) => self.reruns.put_back(index),
            _ if self.reruns.has(index) => self.end_reruns_of(index, effects),
            _ if self.ending.has_begun() => {}
            // The executor returned the test without being asked. Unless a copy runs elsewhere, it needs another lease.
            LeaseResult::Withdrawn if was_last => {
                self.requeue(
                    &leased,
                    taken_back(self.executors.place(executor), "it returned the test"),
                );
            }
            LeaseResult::Withdrawn => {}
            LeaseResult::ExecutorError { reason } => {
                self.on_executor_error(&leased, was_last, reason, effects)
            }
            LeaseResult::Unsent { reason } => self.was_unsent(&leased, was_last, &reason, effects),
        }
    }

    /// Sends the aggregator what a result says about warm engines. The result itself may never count, for example if it only
    /// confirms another one.
    fn pass_on_warm_evidence(
        &self,
        leased: &Leased,
        ending: &mut LeaseResult,
        effects: &mut Vec<Effect>,
    ) {
        let LeaseResult::Judged(judged) = ending else {
            return;
        };
        if let Some(diagnosis) = &mut judged.run.output.diagnosis
            && let Some(doubt) = diagnosis.warm_doubt.take()
        {
            effects.push(Effect::Tell(AggregatorMsg::WarmDoubt(doubt)));
        }
        if let Some(run) = judged.run.warm_attempt.take() {
            let attempt = Attempt {
                ending: LeaseResult::Judged(Box::new(Judged::new(judged.case.clone(), *run))),
                place: self.executors.place(leased.executor),
                number: leased.attempt,
                times: Times::default(),
            };
            let test = self.table.id(leased.index);
            effects.push(Effect::Tell(AggregatorMsg::WarmAttempt { test, attempt }));
        }
    }

    /// Returns how long the test was queued and transferred between the lease and this answer.
    fn times(&self, now: Instant, leased: &Leased, ending: &LeaseResult) -> Times {
        let since = |then: Instant, now: Instant| now.saturating_duration_since(then);
        let LeaseResult::Judged(judged) = ending else {
            return Times::default();
        };
        if self.executors.is_local(leased.executor) {
            let queued = leased
                .started
                .map_or(Duration::ZERO, |started| since(leased.since, started));
            Times {
                queued,
                transfer: Duration::ZERO,
            }
        } else {
            let queued = leased.queued.unwrap_or_default();
            Times::remote(since(leased.since, now), queued, judged.run.output.duration)
        }
    }

    /// Frees the executor's credit, and updates its measured speed and the typical length of tests.
    fn measure(&mut self, now: Instant, leased: &Leased, ending: &LeaseResult) {
        let took = match ending {
            LeaseResult::Judged(judged) if leased.live => {
                Some(judged.run.output.duration.as_secs_f64())
            }
            _ => None,
        };
        let typical = self.typical.seconds().max(1e-3);
        let work = took.map(|_| self.table.length(leased.index).seconds(typical) / typical);
        if let Some(took) = took {
            self.typical.add(took);
        }
        let constraint = self.table.constraint(leased.index);
        if let Some(executor) = self.executors.get_mut(leased.executor) {
            let started = leased.started.is_some();
            let withdrawn = !leased.live;
            executor.count_answer(
                now,
                Answered {
                    constraint,
                    started,
                    withdrawn,
                    work,
                },
            );
            if matches!(ending, LeaseResult::Judged(_)) {
                executor.executor_errors = 0;
            }
        }
    }

    /// Gives a test its verdict, unless it already has one.
    fn verdict(
        &mut self,
        index: Index,
        attempt: Attempt,
        earlier: Vec<Attempt>,
        refuted: Option<Box<Attempt>>,
        effects: &mut Vec<Effect>,
    ) {
        if self.take_verdict(index) {
            self.note_verdict(index, &attempt);
            let verdict = PendingVerdict {
                test: self.table.id(index),
                attempt,
                earlier,
                refuted,
            };
            self.tolerate_and_give(verdict, effects);
        }
    }

    /// Marks a test as done. Returns false if it already was: this is the one place that refuses a second result.
    fn take_verdict(&mut self, index: Index) -> bool {
        if self.table.is_done(index) {
            log::warn!("a second result for {:?} is ignored", self.table.id(index));
            return false;
        }
        self.table.set_done(index);
        self.withdraw_copies(index);
        true
    }

    /// Counts and reports a verdict. Call it once, after [`SchedulerCore::take_verdict`] has returned true.
    fn give_verdict(
        &mut self,
        test: CaseId,
        attempt: Attempt,
        earlier: Vec<Attempt>,
        refuted: Option<Box<Attempt>>,
        effects: &mut Vec<Effect>,
    ) {
        self.failures
            .verdict(attempt.as_expected(), !earlier.is_empty());
        effects.push(Effect::Tell(AggregatorMsg::Verdict {
            test,
            attempt,
            earlier,
            refuted,
        }));
    }

    /// Puts a test back in the queue, ahead of all others. The lease counts as an attempt.
    fn requeue(&mut self, leased: &Leased, why: Why) {
        self.leases.count_attempt(leased.index, leased.attempt);
        self.put_back(leased.index, why);
    }

    /// Puts a test back in the queue, ahead of all others.
    fn put_back(&mut self, index: Index, why: Why) {
        log::debug!("{:?} waits again: {why:?}", self.table.id(index));
        self.reasons.insert(index, why);
        self.table.put_back(index);
    }

    /// Whether the test is being confirmed or run again. If so, its lease stays with its executor.
    fn is_checked(&self, index: Index) -> bool {
        self.confirmations.has(index) || self.reruns.has(index)
    }

    /// Whether any test is being confirmed or run again.
    fn any_is_checked(&self) -> bool {
        !self.confirmations.is_empty() || !self.reruns.is_empty()
    }

    /// Orders an executor to drop this lease: its result will not count. Returns whether the test now has no live
    /// lease, which the caller has to handle.
    fn withdraw(&mut self, lease: LeaseId) -> bool {
        let Some(dropped) = self.leases.withdraw(lease) else {
            return false;
        };
        log::debug!("{lease:?} is withdrawn from {:?}", dropped.executor);
        self.outbox.withdraw(dropped.executor, lease);
        if let Some(executor) = self.executors.get_mut(dropped.executor) {
            executor.withdrawn += 1;
        }
        dropped.was_last
    }

    /// Withdraws the remaining leases of a test that had several, one of which was answered.
    fn withdraw_copies(&mut self, index: Index) {
        for lease in self.leases.other_copies(index) {
            self.withdraw(lease);
        }
    }
}
