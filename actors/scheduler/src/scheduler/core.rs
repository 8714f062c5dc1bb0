//! The scheduler's decisions.
//!
//! There is no clock: each input comes with the time. Equal inputs at equal times give equal effects.
//!
//! A test that was found is in exactly one of these states: it waits; it is leased, perhaps to several executors; an
//! unexpected result from a peer is held until this machine confirms it; it was unexpected and runs again; it has its
//! verdict; it was given up as an infrastructure error.
//!
//! Only a *live* lease counts. A withdrawn lease only takes up its executor's credit until it is answered.
//!
//! Each field of [`SchedulerCore`] has a type that maintains its own invariants. Decisions that change several fields are made
//! here and in this module's children; nothing else sees the fields.

mod alone;
mod assign;
mod confirm;
mod demand;
mod explain;
mod hand_back;
mod lost;
mod relieve;
mod rerun;
mod unable;
mod unrun;

use std::time::{Duration, Instant};

use flotilla_execution::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, LeaseId, LeaseResult,
};
use flotilla_messages::{CaseId, EventKind, StopReason, Times};

use super::absences::Absences;
use super::confirmations::Confirmations;
use super::effect::{Effect, Input};
use super::ending::Ending;
use super::executor::{Answered, Executor};
use super::executors::Executors;
use super::explanations::{Explanations, taken_back};
use super::failures::Failures;
use super::leases::{Leased, Leases};
use super::length::TypicalLength;
use super::orders::Orders;
use super::policy::{ConfirmFailures, FailureLimit, History, NoHistory, Reruns};
use super::refusals::Refusals;
use super::reruns::RerunQueue;
use super::strikes::Strikes;
use super::sweeps::Sweeps;
use super::table::{Index, Table};
use super::unrun_verdicts::UnrunVerdicts;
use crate::aggregator::{AggregatorMsg, Attempt};

/// The scheduler without its actor.
pub struct SchedulerCore {
    history: Box<dyn History>,
    table: Table,
    all_found: bool,
    executors: Executors,
    sweeps: Sweeps,
    leases: Leases,
    confirmations: Confirmations,
    reruns: RerunQueue,
    refusals: Refusals,
    absences: Absences,
    strikes: Strikes,
    failures: Failures,
    unrun: UnrunVerdicts,
    typical: TypicalLength,
    orders: Orders,
    explanations: Explanations,
    /// Why the most recently lost executor was lost.
    last_lost: Option<String>,
    ending: Ending,
    over: bool,
}

impl Default for SchedulerCore {
    fn default() -> Self {
        Self::new(ConfirmFailures::default(), Box::new(NoHistory))
    }
}

impl SchedulerCore {
    /// Creates a scheduler for a new run, without reruns or a failure limit.
    pub fn new(confirm_failures: ConfirmFailures, history: Box<dyn History>) -> Self {
        Self {
            history,
            table: Table::default(),
            all_found: false,
            executors: Executors::default(),
            sweeps: Sweeps::default(),
            leases: Leases::default(),
            confirmations: Confirmations::new(confirm_failures),
            reruns: RerunQueue::default(),
            refusals: Refusals::default(),
            absences: Absences::default(),
            strikes: Strikes::default(),
            failures: Failures::default(),
            unrun: UnrunVerdicts::default(),
            typical: TypicalLength::default(),
            orders: Orders::default(),
            explanations: Explanations::default(),
            last_lost: None,
            ending: Ending::default(),
            over: false,
        }
    }

    /// Sets which tests run again. Call it before the first input.
    #[must_use]
    pub fn with_reruns(mut self, policy: Reruns) -> Self {
        self.reruns = RerunQueue::new(policy);
        self
    }

    /// Sets how many failures end the run. Call it before the first input.
    #[must_use]
    pub fn with_limit(mut self, limit: FailureLimit) -> Self {
        self.failures = Failures::new(limit);
        self
    }

    /// Sets how many isolated attempts a suspect gets. Call it before the first input.
    #[must_use]
    pub fn with_infra_retries(mut self, retries: u32) -> Self {
        self.strikes = Strikes::new(retries);
        self
    }

    /// Sets whether tests start in the order in which they are found (`--no-sorting`, `--shuffle`). Call it before the
    /// first input.
    #[must_use]
    pub fn unsorted(mut self, unsorted: bool) -> Self {
        if unsorted {
            self.table.keep_order();
        }
        self
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to perform them.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        if self.over {
            return;
        }
        let look_for_late = matches!(
            input,
            Input::Tick
                | Input::Executor(ExecutorEvent {
                    kind: ExecutorEventKind::Suspected,
                    ..
                })
        );
        let (about, weight) = match &input {
            Input::Executor(ExecutorEvent { executor, .. }) | Input::Joined { executor, .. } => {
                (Some(*executor), 1)
            }
            Input::Found(entries) => (None, entries.len()),
            Input::Tick | Input::AllFound => (None, usize::MAX),
            Input::Rated { .. }
            | Input::Candidates(_)
            | Input::CaseRead(_)
            | Input::Stop { .. } => (None, 1),
        };
        self.apply(now, input, effects);
        self.stop_at_limit(now, effects);
        if !self.ending.has_begun() {
            if self.sweeps.is_due(weight, self.executors.len()) {
                self.sweep(now, look_for_late, effects);
            } else if let Some(executor) = about {
                self.assign_to(now, executor);
            }
            self.notice_stuck(now, effects);
        }
        self.flush(effects);
        self.give_up_reading(now, effects);
        self.end(now, effects);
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

    /// Returns how fast peers are: the number of tests that each finishes while one job slot of this machine finishes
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
    }

    fn apply(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Found(entries) => {
                for entry in entries {
                    let expected = self.history.expected(entry.history_key);
                    self.table.add(entry, expected);
                }
                let tests = self.table.len();
                effects.push(Effect::event(EventKind::Listed {
                    tests,
                    complete: false,
                }));
            }
            Input::AllFound => {
                if !self.all_found {
                    self.all_found = true;
                    let tests = self.table.len();
                    effects.push(Effect::event(EventKind::Listed {
                        tests,
                        complete: true,
                    }));
                }
            }
            Input::Joined {
                executor,
                place,
                credit,
                max_heavy,
            } => {
                let quarantined = self.executors.is_quarantined(&place);
                if self.ending.has_begun() || quarantined {
                    effects.push(Effect::StopExecutor {
                        executor,
                        kill: self.ending.kills(),
                    });
                }
                if !quarantined {
                    self.executors
                        .join(executor, Executor::new(place, credit, max_heavy));
                }
            }
            Input::Rated { executor, permille } => {
                if let Some(executor) = self.executors.get_mut(executor) {
                    executor.rated = Some(f64::from(permille.max(1)) / 1000.0);
                }
            }
            Input::Executor(ExecutorEvent { executor, kind }) => {
                self.executor_reports(now, executor, kind, effects);
            }
            Input::Candidates(candidates) => self.absences.set(now, candidates),
            Input::CaseRead(read) => self.case_read(read, effects),
            Input::Tick => {}
            Input::Stop { reason, kill } => self.stop(now, reason, kill, effects),
        }
    }

    fn executor_reports(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        event: ExecutorEventKind,
        effects: &mut Vec<Effect>,
    ) {
        match event {
            ExecutorEventKind::Ready { credit } => {
                if let Some(entry) = self.executors.get_mut(executor) {
                    entry.credit = credit;
                    let excess = entry.live().saturating_sub(credit);
                    self.take_back(executor, excess, "it accepts fewer tests than before");
                }
                self.release_unconfirmable(effects);
            }
            ExecutorEventKind::IsolatesSerial => {
                if let Some(entry) = self.executors.get_mut(executor) {
                    entry.isolates_serial = true;
                }
            }
            ExecutorEventKind::Slots(slots) => {
                if let Some(entry) = self.executors.get_mut(executor) {
                    entry.guessed_jobs = slots.max(1);
                }
            }
            ExecutorEventKind::Started {
                lease,
                name,
                timeout,
            } => {
                if let Some(leased) = self.leases.of_mut(executor, lease)
                    && leased.started.is_none()
                {
                    leased.started = Some(now);
                    let index = leased.index;
                    let live = leased.live;
                    if let Some(executor) = self.executors.get_mut(executor) {
                        leased.company = executor.starts();
                    }
                    let reported = self.leases.runs_elsewhere(index, executor).is_some();
                    // Reported once while the test is leased, even if it also starts elsewhere.
                    if live && !reported && !self.confirmations.has(index) {
                        let test = self.table.id(index);
                        let place = self.executors.place(executor);
                        effects.push(Effect::event(EventKind::Started {
                            test,
                            name,
                            place,
                            timeout,
                        }));
                    }
                }
            }
            ExecutorEventKind::Queued { lease, queued } => {
                if let Some(leased) = self.leases.of_mut(executor, lease) {
                    leased.queued = Some(queued);
                }
            }
            ExecutorEventKind::Finished { lease, ending } => {
                self.finished(now, executor, lease, ending, effects);
            }
            ExecutorEventKind::Suspected => self.suspected(executor),
            ExecutorEventKind::Recovered => {
                if let Some(executor) = self.executors.get_mut(executor) {
                    executor.suspected = false;
                }
            }
            ExecutorEventKind::Lost { reason } => self.lost(now, executor, None, &reason, effects),
            ExecutorEventKind::Died { death, reason } => {
                self.lost(now, executor, Some(death), &reason, effects);
            }
        }
    }

    fn finished(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        lease: LeaseId,
        ending: LeaseResult,
        effects: &mut Vec<Effect>,
    ) {
        // The executor no longer has this lease: it was counted as lost, and its tests went to others.
        let Some((leased, alone)) = self.leases.answered(executor, lease) else {
            log::debug!("a result for {lease:?} came too late");
            return;
        };
        self.measure(now, &leased, &ending);
        if !leased.live {
            return;
        }
        match ending {
            LeaseResult::Withdrawn | LeaseResult::Unable { .. } | LeaseResult::Unsent { .. }
                if self.confirmations.has(leased.index) =>
            {
                self.release(leased.index, effects);
            }
            LeaseResult::Withdrawn if self.reruns.has(leased.index) => {
                self.reruns.put_back(leased.index)
            }
            LeaseResult::Unable { .. } | LeaseResult::Unsent { .. }
                if self.reruns.has(leased.index) =>
            {
                self.end_reruns_of(leased.index, effects);
            }
            LeaseResult::Withdrawn | LeaseResult::Unable { .. } | LeaseResult::Unsent { .. }
                if self.ending.has_begun() => {}
            // The executor returned the test without being asked. It still has to run.
            LeaseResult::Withdrawn if alone => {
                let why = taken_back(self.executors.place(executor), "it returned the test");
                self.explanations.set_reason(leased.index, why);
                self.put_back(&leased);
            }
            LeaseResult::Withdrawn => {}
            LeaseResult::Unable { reason } => self.was_unable(&leased, alone, reason, effects),
            LeaseResult::Unsent { reason } => self.was_unsent(&leased, alone, &reason, effects),
            ending => {
                let times = self.times(now, &leased, &ending);
                self.note_company(&leased);
                self.result(&leased, ending, times, effects);
            }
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
            executor.answers(
                now,
                Answered {
                    constraint,
                    started,
                    withdrawn,
                    work,
                },
            );
            if matches!(ending, LeaseResult::Judged(_)) {
                executor.unable = 0;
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
            self.give_verdict(self.table.id(index), attempt, earlier, refuted, effects);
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

    /// Stops the run if enough tests have failed. If nothing is left to do, the run just ends.
    fn stop_at_limit(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.ending.has_begun() && self.failures.too_many() && !self.is_complete() {
            let reason = StopReason::TooManyFailures(self.failures.count());
            self.stop(now, Some(reason), false, effects);
        }
    }

    fn stop(
        &mut self,
        now: Instant,
        reason: Option<StopReason>,
        kill: bool,
        effects: &mut Vec<Effect>,
    ) {
        if !self.ending.would_change(kill) {
            return;
        }
        let first = !self.ending.has_begun();
        self.ending.begin(now, kill);
        // The run no longer waits for confirmations and reruns.
        self.release_all(effects);
        self.end_reruns(effects);
        if let (true, Some(reason)) = (first, reason) {
            effects.push(Effect::event(EventKind::Stopping(reason)));
        }
        effects.extend(
            self.executors
                .iter()
                .map(|(executor, _)| Effect::StopExecutor { executor, kill }),
        );
    }

    /// Reports that tests are left although the last executor is lost.
    fn notice_stuck(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.executors.is_empty()
            && self.work_left()
            && let Some(reason) = self.last_lost.take()
        {
            self.ending.begin(now, false);
            effects.push(Effect::event(EventKind::Stopping(StopReason::Broken)));
            effects.push(Effect::Stuck { reason });
        }
    }

    fn work_left(&self) -> bool {
        !self.all_found
            || self.table.waiting() > 0
            || self.refusals.waiting() > 0
            || self.any_is_checked()
    }

    /// Whether all tests were found and each has its verdict.
    fn is_complete(&self) -> bool {
        !self.work_left() && self.leases.live() == 0 && self.unrun.is_empty()
    }

    /// Sends the orders and explanations that were collected during an input.
    fn flush(&mut self, effects: &mut Vec<Effect>) {
        effects.extend(self.orders.take_withdrawals());
        effects.extend(self.explanations.take_placements());
        effects.extend(self.orders.take_assignments());
    }

    fn end(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let ended = if self.ending.has_begun() {
            // This machine's tests end soon; peers get a little time to report what they had finished.
            let patient = !self.ending.is_patience_over(now);
            let runs_here = self.executors.local().any(|executor| executor.leased > 0);
            self.unrun.is_empty() && !runs_here && (self.leases.live() == 0 || !patient)
        } else {
            self.is_complete()
        };
        if ended {
            self.over = true;
            let not_run = self.table.without_verdict();
            effects.push(Effect::Tell(AggregatorMsg::Over {
                not_run,
                all_found: self.all_found,
            }));
        }
    }

    /// Puts a test back in the queue, ahead of all others, for another attempt.
    fn put_back(&mut self, leased: &Leased) {
        self.leases.count_attempt(leased.index, leased.attempt);
        self.table.put_back(leased.index);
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
        self.orders.withdraw(dropped.executor, lease);
        if let Some(executor) = self.executors.get_mut(dropped.executor) {
            executor.withdrawn += 1;
        }
        dropped.alone
    }

    /// Withdraws the remaining leases of a test that had several, one of which was answered.
    fn withdraw_copies(&mut self, index: Index) {
        for lease in self.leases.other_copies(index) {
            self.withdraw(lease);
        }
    }
}

#[cfg(test)]
#[path = "core/core_tests.rs"]
mod tests;
