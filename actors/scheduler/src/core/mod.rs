//! The scheduler's decision logic, as a pure state machine.
//!
//! The core never reads a clock: the time is passed in with each input. The same inputs at the same
//! times always produce the same effects.
//!
//! Every listed test that some machine may run is in exactly one of these states:
//! - queued for its first attempt, in `table`;
//! - leased to one executor, and perhaps [checked early](early_check) on this machine;
//! - queued for a further attempt, in `requeued`;
//! - done, with a verdict;
//! - given up, as an infrastructure error.
//!
//! Only the result of a *live* lease is accepted. A withdrawn lease merely occupies its executor's
//! credit until the executor responds.
//!
//! This file dispatches inputs and issues verdicts. `table`, `executors` and `leases` do the
//! bookkeeping. Each of the other submodules implements one kind of decision as methods of
//! [`SchedulerCore`], along with the state that it needs.

mod assign;
mod backlog;
mod baseline_ok;
mod cross_check;
mod demand;
mod early_check;
mod effect;
mod executor_errors;
mod executors;
mod health;
mod leases;
mod lost;
mod rebalance;
mod requeue;
mod retry;
mod stopping;
mod table;
#[cfg(test)]
mod tests;
mod warm;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use flotilla_messages::{CrossCheckFinding, EventKind, ExecutionPlace, OverheadTimes, TestName};
use flotilla_pool::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, JudgedResult, LeaseId, LeaseResult,
};

use self::assign::{AssignmentSweeps, OrderOutbox};
use self::backlog::{CauseKey, CauseRecord};
use self::baseline_ok::{BaselineGate, PendingVerdict};
pub use self::demand::ASSUMED_SLOTS;
use self::early_check::EarlyCheck;
pub use self::effect::{Effect, Input};
use self::executor_errors::AbsentPeerTracker;
pub use self::executor_errors::CandidatePeers;
use self::executors::{AnsweredLease, ExecutorState, ExecutorTable};
use self::health::MachineHealth;
use self::leases::{ActiveLease, LeaseTable};
use self::lost::ExecutorLoss;
use self::requeue::{AttemptHistory, RequeueReason, RequeuedTests};
use self::retry::RerunState;
use self::stopping::{FailureCounter, StopMode, StopState};
use self::table::{TestIndex, TestStateTable, TypicalDuration};
use self::warm::{RETIREMENT, WarmEngines, take_warm_doubt};
use crate::aggregator::{AggregatorMsg, AttemptResult};
use crate::options::{CrossCheckPolicy, SchedulerOptions};

/// The scheduler's state machine, without the actor that drives it.
pub struct SchedulerCore {
    expected_duration: Box<dyn Fn(u64) -> Option<Duration>>,
    failed_last: Box<dyn Fn(u64) -> bool>,
    /// The sum of the known durations of the tests found so far.
    recorded_work: Duration,
    table: TestStateTable,
    all_found: bool,
    executors: ExecutorTable,
    sweeps: AssignmentSweeps,
    leases: LeaseTable,
    requeued: RequeuedTests,
    check_policy: CrossCheckPolicy,
    early_checks: BTreeMap<TestIndex, EarlyCheck>,
    causes: BTreeMap<CauseKey, CauseRecord>,
    health: MachineHealth,
    /// The executors whose warm engines have yet to exit.
    warm_engines: BTreeMap<ExecutorId, WarmEngines>,
    reruns: RerunState,
    baseline_ok: BaselineGate,
    /// Whether this machine has failed to run a test.
    has_local_error: bool,
    absences: AbsentPeerTracker,
    failures: FailureCounter,
    typical: TypicalDuration,
    outbox: OrderOutbox,
    /// Why the most recently lost executor was lost.
    last_loss_reason: Option<String>,
    stop_state: StopState,
    over: bool,
}

impl SchedulerCore {
    /// Creates a scheduler for a new run.
    pub fn new(options: SchedulerOptions) -> Self {
        let mut table = TestStateTable::new(options.unsorted);
        table.local_suites = options.local_suites;
        table.unrunnable_suites = options.unrunnable_suites;
        if options.by_build {
            table.separate_builds();
        }
        Self {
            expected_duration: options.expected_duration,
            failed_last: options.failed_last,
            recorded_work: Duration::ZERO,
            table,
            all_found: false,
            executors: ExecutorTable::default(),
            sweeps: AssignmentSweeps::default(),
            leases: LeaseTable::default(),
            requeued: RequeuedTests::default(),
            check_policy: options.check_policy,
            early_checks: BTreeMap::new(),
            causes: BTreeMap::new(),
            health: MachineHealth::default(),
            warm_engines: BTreeMap::new(),
            reruns: RerunState::new(options.reruns),
            baseline_ok: BaselineGate::new(options.baseline_ok),
            has_local_error: false,
            absences: AbsentPeerTracker::default(),
            failures: FailureCounter::new(options.failure_limit),
            typical: TypicalDuration::default(),
            outbox: OrderOutbox::default(),
            last_loss_reason: None,
            stop_state: StopState::default(),
            over: false,
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to
    /// perform them.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        if self.over {
            return;
        }
        let is_tick = matches!(input, Input::Tick);
        // With many executors, most inputs only trigger an assignment to the executor that they
        // concern. The weight is how much an input counts towards the next sweep over all
        // executors.
        let (sender, weight) = match &input {
            Input::Executor(ExecutorEvent { executor, .. }) | Input::Joined { executor, .. } => {
                (Some(*executor), 1)
            }
            Input::Found(entries) => (None, entries.len()),
            Input::Tick | Input::AllFound => (None, usize::MAX),
            Input::Candidates(_) | Input::Stop { .. } => (None, 1),
        };
        let is_local_result = matches!(
            &input,
            Input::Executor(ExecutorEvent { executor, kind: ExecutorEventKind::Finished { .. } })
                if self.executors.is_local(*executor)
        );
        self.apply(now, input, effects);
        // Check the failure limit before leasing anything, so that no test starts after the limit
        // is reached.
        self.stop_at_limit(now, effects);
        if !self.stop_state.has_begun() {
            if is_local_result {
                self.take_back_critical_test(now);
                // A sweep may withdraw any earlier lease, which must have been sent by then.
                self.outbox.flush(effects);
            }
            if self.sweeps.count_input(weight, self.executors.len()) {
                self.sweep(now, is_tick, effects);
            } else if let Some(executor) = sender {
                self.assign_to(now, executor);
            }
            self.abort_if_stuck(now, effects);
        }
        self.settle_baseline_check(now, effects);
        self.outbox.flush(effects);
        self.end_if_done(now, effects);
    }

    /// Returns the number of tests found so far.
    pub fn found(&self) -> u64 {
        self.table.len()
    }

    /// Whether an executor could start a test if one were found right now.
    pub fn wants_more(&self) -> bool {
        !self.stop_state.has_begun()
            && !self.all_found
            && self.table.ready(|group| self.leases.is_free(group)) == 0
            && self.executors.iter().any(|(id, executor)| {
                executor.has_room() && !executor.is_full() && !self.is_throttled(id, executor)
            })
    }

    /// Whether [`Input::Tick`] is needed: there are several executors, a further attempt is
    /// queued, or the run is stopping.
    pub fn wants_ticks(&self) -> bool {
        !self.over
            && (self.executors.len() > 1
                || self.requeued.waiting() > 0
                || self.stop_state.has_begun())
    }

    /// Whether listing can stop, because the run is stopping or over.
    pub fn is_ending(&self) -> bool {
        self.over || self.stop_state.has_begun()
    }

    /// Makes the decisions that concern all executors.
    fn sweep(&mut self, now: Instant, is_tick: bool, effects: &mut Vec<Effect>) {
        let last_sent = self.leases.last();
        // Settling scans all queued cross-checks, which is too slow to do after every result. It
        // can also withdraw leases and stop the run, so no lease may be waiting in the outbox.
        if is_tick {
            self.settle_cross_checks(now, false, effects);
        }
        self.assign(now);
        if self.leases.live() == 0 {
            let is_stalled = self.all_found || !self.table.has_only_alone(|_| true);
            self.settle_cross_checks(now, is_stalled, effects);
            self.assign(now);
        }
        if self.stop_state.has_begun() {
            return;
        }
        self.rebalance(now, last_sent, is_tick);
        if is_tick {
            self.quarantine_unresponsive_holders(now, effects);
            self.drop_silent_peers(effects);
        }
        self.give_up_refused(now, effects);
        self.abort_if_unfit(now, effects);
        if is_tick {
            self.start_early_checks(now);
        }
    }

    fn apply(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Found(entries) => {
                for entry in entries {
                    let expected = (self.expected_duration)(entry.history_key);
                    self.recorded_work = self
                        .recorded_work
                        .saturating_add(expected.unwrap_or_default());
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
                if self.stop_state.has_begun() || quarantined {
                    effects.push(Effect::StopExecutor {
                        executor,
                        kill: self.stop_state.kills(),
                    });
                }
                if quarantined {
                    log::debug!("{executor:?} may not join: {place:?} is quarantined");
                } else {
                    log::debug!("{executor:?} joins at {place:?} with a credit of {credit}");
                    let mut joined = ExecutorState::new(now, place, credit, slots, max_heavy);
                    joined.lacks = lacks;
                    self.executors.join(executor, joined);
                }
            }
            Input::Executor(ExecutorEvent { executor, kind }) => {
                self.handle_event(now, executor, kind, effects);
            }
            Input::Candidates(candidates) => self.absences.set(now, candidates),
            Input::Tick => {}
            Input::Stop { reason, kill } => {
                let mode = if kill {
                    StopMode::Kill
                } else {
                    StopMode::Graceful
                };
                self.stop(now, reason, mode, effects);
            }
        }
    }

    fn handle_event(
        &mut self,
        now: Instant,
        id: ExecutorId,
        event: ExecutorEventKind,
        effects: &mut Vec<Effect>,
    ) {
        // Events may still arrive from an executor that was declared lost. Ignore them, since its
        // tests have been reassigned.
        let Some(executor) = self.executors.get_mut(id) else {
            log::debug!("ignoring an event from {id:?}: it is not in the run");
            return;
        };
        match event {
            ExecutorEventKind::Ready { credit } => {
                executor.credit = credit;
                let excess = executor.live().saturating_sub(credit);
                self.take_back(id, excess);
            }
            ExecutorEventKind::Slots(slots) => {
                executor.offered_slots = slots;
                if executor.is_full() {
                    self.take_back(id, usize::MAX);
                }
            }
            ExecutorEventKind::IsolatesSerial => executor.isolates_serial = true,
            ExecutorEventKind::Preparing(lease) => {
                if let Some(leased) = self.leases.held_by_mut(id, lease) {
                    leased.setup_began = true;
                }
            }
            ExecutorEventKind::Started {
                lease,
                name,
                timeout,
                expects_timeout,
                history_key,
            } => {
                // Without a recorded duration, a slow test cannot be told from one that hangs.
                if !expects_timeout
                    && !self.executors.is_local(id)
                    && let Some(recorded) = (self.expected_duration)(history_key)
                    && let Some(leased) = self.leases.held_by_mut(id, lease)
                    && leased.started.is_none()
                {
                    leased.check_due = now.checked_add(early_check::delay_for(recorded, timeout));
                }
                self.started(now, id, lease, name, timeout, effects);
            }
            ExecutorEventKind::Queued { lease, queued } => {
                if let Some(leased) = self.leases.held_by_mut(id, lease) {
                    leased.queued = Some(queued);
                }
            }
            ExecutorEventKind::BaselineTried(baseline_check) => {
                self.baseline_ok.note(baseline_check);
            }
            ExecutorEventKind::Finished {
                lease: RETIREMENT,
                ending,
            } => self.on_retired(id, ending, effects),
            ExecutorEventKind::Finished { lease, ending } => {
                self.finished(now, id, lease, ending, effects);
            }
            ExecutorEventKind::Suspected => {
                executor.suspected = true;
                // Reassign its queued tests immediately. Its running tests stay until it recovers
                // or is lost.
                self.take_back(id, usize::MAX);
            }
            ExecutorEventKind::Recovered => executor.suspected = false,
            ExecutorEventKind::Drained => self.on_lost(now, id, ExecutorLoss::Drained, effects),
            ExecutorEventKind::Lost { reason }
            | ExecutorEventKind::EngineFailed { reason }
            | ExecutorEventKind::Died { reason } => {
                self.on_lost(now, id, ExecutorLoss::Other(&reason), effects);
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
        leased.overlap = executor.count_start();
        if !leased.live {
            return;
        }
        let event = EventKind::Started {
            test: self.table.id(leased.index),
            name,
            place: executor.place.clone(),
            timeout,
        };
        if !leased.is_early_check {
            effects.push(Effect::event(event));
        } else if let Some(check) = self.early_checks.get_mut(&leased.index) {
            check.events.push(event);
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
        let Some(leased) = self.leases.remove_answered(executor, lease) else {
            log::debug!("a result for {lease:?} is ignored: {executor:?} does not have that lease");
            return;
        };
        self.record_answer(now, &leased, &ending);
        self.pass_on_warm_evidence(&leased, &mut ending, effects);
        if !leased.live {
            return;
        }
        let index = leased.index;
        let attempt = AttemptResult {
            times: self.times(now, &leased, &ending),
            ending,
            place: self.executors.place(executor),
            number: leased.attempt,
        };
        if leased.is_early_check {
            self.on_early_check_answer(index, attempt, effects);
            return;
        }
        match attempt.ending {
            LeaseResult::Judged(_) | LeaseResult::Failed(_) => {
                self.note_overlap(&leased);
                self.on_result(index, executor, attempt, effects);
            }
            // In the remaining cases, the test did not run.
            _ if self.stop_state.has_begun() => {}
            LeaseResult::Withdrawn => self.requeued.put_back(index),
            LeaseResult::LocalOnly => {
                self.requeued.remove(index);
                self.table.keep_local(index);
                return;
            }
            LeaseResult::ExecutorError { reason } => {
                self.on_executor_error(&leased, &reason, effects);
            }
            LeaseResult::Unsent { reason } => self.on_refusal(&leased, &reason, effects),
        }
        self.resolve_early_check(index, effects);
        if !self.table.is_done(index) {
            self.leases.count_attempt(index, leased.attempt);
        }
    }

    /// Passes a result to the rule that asked for the attempt.
    fn on_result(
        &mut self,
        index: TestIndex,
        executor: ExecutorId,
        attempt: AttemptResult,
        effects: &mut Vec<Effect>,
    ) {
        let clears_doubt = attempt.is_pass() && self.health.is_failing(&attempt.place);
        self.health.count_result(&attempt);
        if clears_doubt {
            self.review_checks(None, effects);
        }
        let Some(test) = self.requeued.remove(index) else {
            self.on_first_result(index, executor, attempt, AttemptHistory::default(), effects);
            return;
        };
        let attempt_history = AttemptHistory {
            losses: Vec::new(),
            ..test.attempt_history
        };
        match test.reason {
            RequeueReason::Reassigned => {
                self.on_first_result(index, executor, attempt, attempt_history, effects);
            }
            RequeueReason::CrossCheck(held) => {
                self.on_cross_check_result(index, *held, attempt, attempt_history, effects);
            }
            RequeueReason::Retry | RequeueReason::Solo => {
                self.on_rerun_result(index, &test.reason, attempt, attempt_history, effects);
            }
        }
    }

    /// Forwards a result's findings about warm engines to the aggregator. This is done separately
    /// because the result itself may not count, for example if it is only a repeat.
    fn pass_on_warm_evidence(
        &mut self,
        active_lease: &ActiveLease,
        ending: &mut LeaseResult,
        effects: &mut Vec<Effect>,
    ) {
        let LeaseResult::Judged(judged) = ending else {
            return;
        };
        if judged.run.output.warm {
            self.warm_engines.insert(
                active_lease.executor,
                WarmEngines::Running(active_lease.index),
            );
        }
        effects.extend(take_warm_doubt(judged));
        if let Some(run) = judged.run.persistent_attempt.take() {
            let attempt = AttemptResult {
                ending: LeaseResult::Judged(Box::new(JudgedResult::new(judged.case.clone(), *run))),
                place: self.executors.place(active_lease.executor),
                number: active_lease.attempt,
                times: OverheadTimes::default(),
            };
            let test = self.table.id(active_lease.index);
            effects.push(Effect::Tell(AggregatorMsg::PersistentAttempt {
                test,
                attempt,
            }));
        }
    }

    /// Returns the time that the test spent queued and in transit between its lease and this
    /// result.
    fn times(
        &self,
        now: Instant,
        active_lease: &ActiveLease,
        ending: &LeaseResult,
    ) -> OverheadTimes {
        let since = |then: Instant, now: Instant| now.saturating_duration_since(then);
        let LeaseResult::Judged(judged) = ending else {
            return OverheadTimes::default();
        };
        if self.executors.is_local(active_lease.executor) {
            let queued = active_lease
                .started
                .map_or(Duration::ZERO, |started| since(active_lease.since, started));
            OverheadTimes {
                queued,
                transfer: Duration::ZERO,
            }
        } else {
            let queued = active_lease.queued.unwrap_or_default();
            OverheadTimes::remote(
                since(active_lease.since, now),
                queued,
                judged.run.output.duration,
            )
        }
    }

    /// Releases the executor's credit, and updates its measured speed and the typical test length.
    fn record_answer(&mut self, now: Instant, active_lease: &ActiveLease, ending: &LeaseResult) {
        let took = match ending {
            LeaseResult::Judged(judged) if active_lease.live => {
                Some(judged.run.output.duration.as_secs_f64())
            }
            _ => None,
        };
        let typical = self.typical.seconds().max(1e-3);
        let work = took.map(|_| {
            self.table
                .expected_duration(active_lease.index)
                .seconds(typical)
                / typical
        });
        if let Some(took) = took {
            self.typical.add(took);
        }
        let constraint = self.table.constraint(active_lease.index);
        if let Some(executor) = self.executors.get_mut(active_lease.executor) {
            let started = active_lease.started.is_some();
            let withdrawn = !active_lease.live;
            executor.count_answer(
                now,
                AnsweredLease {
                    constraint,
                    started,
                    withdrawn,
                    work,
                },
            );
            executor.cross_checks -= usize::from(active_lease.is_cross_check);
            if matches!(ending, LeaseResult::Judged(_)) {
                executor.executor_errors = 0;
            }
        }
    }

    /// Gives a test its verdict, unless it already has one. This is the only place that rejects a
    /// duplicate result.
    fn give_verdict(
        &mut self,
        index: TestIndex,
        attempt: AttemptResult,
        attempt_history: AttemptHistory,
        effects: &mut Vec<Effect>,
    ) {
        let test = self.table.id(index);
        debug_assert!(!self.table.is_done(index), "{test:?} has two verdicts");
        if self.table.is_done(index) {
            log::warn!("a second result for {test:?} is ignored");
            return;
        }
        self.table.set_done(index);
        let is_remote = |attempt: &AttemptResult| attempt.place != ExecutionPlace::Local;
        let is_checkable = (is_remote(&attempt) || attempt_history.failures.iter().any(is_remote))
            && self.check_policy.checks_failures()
            && self.runs_locally(index);
        let verdict = PendingVerdict {
            test,
            is_checkable,
            attempt,
            earlier: attempt_history.failures,
            cross_check: attempt_history.cross_check,
        };
        self.issue_or_hold_verdict(verdict, effects);
    }

    /// Counts a verdict towards `--max-fail`, and reports it.
    fn issue_verdict(&mut self, verdict: PendingVerdict, effects: &mut Vec<Effect>) {
        let finding = verdict.cross_check.as_ref().map(|check| check.finding);
        // Fixes must not stop a run before it has found the regressions.
        if finding != Some(CrossCheckFinding::Unconfirmed) && !verdict.attempt.is_fixed() {
            self.failures
                .count_verdict(verdict.attempt.as_expected(), !verdict.earlier.is_empty());
        }
        effects.push(Effect::Tell(AggregatorMsg::Verdict {
            test: verdict.test,
            attempt: verdict.attempt,
            earlier: verdict.earlier,
            cross_check: verdict.cross_check,
            is_checkable: verdict.is_checkable,
        }));
    }

    /// Orders an executor to drop this lease, whose result will be ignored. The caller must deal
    /// with its test.
    fn withdraw(&mut self, lease: LeaseId) {
        let Some(id) = self.leases.withdraw(lease) else {
            return;
        };
        log::debug!("{lease:?} is withdrawn from {id:?}");
        self.outbox.withdraw(id, lease);
        if let Some(executor) = self.executors.get_mut(id) {
            executor.withdrawn += 1;
        }
    }
}
