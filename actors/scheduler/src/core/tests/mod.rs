//! Tests of the scheduler's core, and the harness for those with fixed sequences of inputs.
//!
//! A test drives a [`Run`] and looks at the [`Effects`] of each step. Leases are numbered from 1 in
//! the order in which the core makes them. `simulation` checks invariants under random inputs, and
//! `efficiency` measures simulated runs.

mod assignment;
mod backlog;
mod baseline_ok;
mod cross_checks;
mod early_checks;
mod efficiency;
mod endings;
mod fleet;
mod losses;
mod placements;
mod rebalancing;
mod retries;
mod simulation;

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::Deref;

use flotilla_messages::{
    CaseId, CrossCheckFinding, ExecutionPlace, Judgement, MutexGroup, Outcome, ProcessOutput,
    StopReason, TestEntry, TestPlacement,
};
use flotilla_pool::executor::{JudgedResult, Lease, UnjudgedFailure};

use super::*;
use crate::{CrossCheckPolicy, FailureLimit, RerunPolicy, fake};

const HERE: ExecutorId = ExecutorId(0);
const ADA: ExecutorId = ExecutorId(1);
const BOB: ExecutorId = ExecutorId(2);

/// Returns where one of the three executors above runs tests.
fn place(executor: ExecutorId) -> ExecutionPlace {
    match executor {
        HERE => ExecutionPlace::Local,
        ADA => ExecutionPlace::Peer("ada".into()),
        BOB => ExecutionPlace::Peer("bob".into()),
        other => panic!("{other:?} has no name"),
    }
}

/// Returns tests with these numbers that may run beside any others.
fn plain(tests: impl IntoIterator<Item = u64>) -> Vec<TestEntry> {
    tests.into_iter().map(fake::entry).collect()
}

fn heavy(tests: impl IntoIterator<Item = u64>) -> Vec<TestEntry> {
    let heavy = |test| TestEntry {
        heavy: true,
        ..fake::entry(test)
    };
    tests.into_iter().map(heavy).collect()
}

fn alone(tests: impl IntoIterator<Item = u64>) -> Vec<TestEntry> {
    let alone = |test| TestEntry {
        alone: true,
        ..fake::entry(test)
    };
    tests.into_iter().map(alone).collect()
}

fn serial(tests: impl IntoIterator<Item = u64>) -> Vec<TestEntry> {
    let serial = |test| TestEntry {
        serial: true,
        ..fake::entry(test)
    };
    tests.into_iter().map(serial).collect()
}

/// Returns tests of one and the same group.
fn grouped(tests: impl IntoIterator<Item = u64>) -> Vec<TestEntry> {
    let group = Some(MutexGroup::named("db"));
    let grouped = |test| TestEntry {
        group,
        ..fake::entry(test)
    };
    tests.into_iter().map(grouped).collect()
}

/// Returns the result of a test that is expected to pass, and that had this outcome after this many
/// milliseconds.
fn judged(outcome: Outcome, millis: u64) -> Box<JudgedResult> {
    let output = ProcessOutput {
        duration: Duration::from_millis(millis),
        ..ProcessOutput::default()
    };
    let case = fake::case(CaseId(0), &["true"]);
    Box::new(JudgedResult::from_output(
        case,
        output,
        Judgement { outcome, why: None },
    ))
}

/// Returns a failure without a process, which teaches the core nothing about durations.
fn not_started() -> LeaseResult {
    LeaseResult::Failed(Box::new(UnjudgedFailure::nameless(CaseId(0), "x".into())))
}

fn executor_errors() -> LeaseResult {
    LeaseResult::ExecutorError {
        reason: "no memory".into(),
    }
}

fn event(executor: ExecutorId, kind: ExecutorEventKind) -> Input {
    Input::Executor(ExecutorEvent { executor, kind })
}

fn failure_limit(failures: u64) -> FailureLimit {
    FailureLimit {
        failures: NonZeroU64::new(failures),
        ..FailureLimit::default()
    }
}

/// A core, its clock, and all that it has done.
struct Run {
    core: SchedulerCore,
    begun: Instant,
    now: Instant,
    /// Whether executors start each test as soon as it is leased to them.
    starts_at_once: bool,
    /// The leases that were assigned and not answered, oldest first.
    open: Vec<(ExecutorId, Lease)>,
    /// The effects of all inputs so far.
    all: Effects,
    /// The executor that joined last by [`Run::join_again`].
    last_executor: ExecutorId,
}

impl Run {
    fn new() -> Self {
        Self::with(SchedulerOptions::default())
    }

    fn with(options: SchedulerOptions) -> Self {
        let begun = Instant::now();
        Self {
            core: SchedulerCore::new(options),
            begun,
            now: begun,
            starts_at_once: false,
            open: Vec::new(),
            all: Effects::default(),
            last_executor: BOB,
        }
    }

    fn handle(&mut self, input: Input) -> Effects {
        let mut effects = Effects::default();
        self.core.handle(self.now, input, &mut effects.0);
        self.all.0.extend_from_slice(&effects);
        let assigned = effects.assigned();
        self.open.extend(&assigned);
        if self.starts_at_once {
            for (executor, lease) in assigned {
                effects.0.extend(self.start(executor, lease.id.0).0);
            }
        }
        effects
    }

    /// Sets the clock to this many milliseconds after the start of the run.
    fn at(&mut self, millis: u64) -> &mut Self {
        self.now = self.begun + Duration::from_millis(millis);
        self
    }

    fn tick(&mut self) -> Effects {
        self.handle(Input::Tick)
    }

    /// Lets this many seconds pass, with one tick at their end.
    fn wait(&mut self, seconds: u64) -> Effects {
        self.now += Duration::from_secs(seconds);
        self.tick()
    }

    fn find(&mut self, tests: Vec<TestEntry>) -> Effects {
        self.handle(Input::Found(tests))
    }

    /// Finds the last tests of the run.
    fn find_last(&mut self, tests: Vec<TestEntry>) -> Effects {
        let mut effects = self.find(tests);
        effects.0.extend(self.handle(Input::AllFound).0);
        effects
    }

    fn join(&mut self, executor: ExecutorId, credit: usize) -> Effects {
        self.join_at(place(executor), executor, credit)
    }

    fn join_at(&mut self, place: ExecutionPlace, executor: ExecutorId, credit: usize) -> Effects {
        self.handle(Input::Joined {
            executor,
            lacks: Vec::new(),
            place,
            credit,
            slots: (credit / 3).max(1),
            max_heavy: 1,
        })
    }

    /// Lets the machine of an executor join as a new executor, as a peer does each time that it
    /// comes back.
    fn join_again(&mut self, machine: ExecutorId, credit: usize) -> ExecutorId {
        self.last_executor.0 += 1;
        self.join_at(place(machine), self.last_executor, credit);
        self.last_executor
    }

    fn report(&mut self, executor: ExecutorId, kind: ExecutorEventKind) -> Effects {
        self.handle(event(executor, kind))
    }

    fn set_credit(&mut self, executor: ExecutorId, credit: usize) -> Effects {
        self.report(executor, ExecutorEventKind::Ready { credit })
    }

    /// Reports that an executor is gone.
    fn lose(&mut self, executor: ExecutorId) -> Effects {
        self.report(
            executor,
            ExecutorEventKind::Lost {
                reason: "gone".into(),
            },
        )
    }

    fn start(&mut self, executor: ExecutorId, lease: u64) -> Effects {
        self.report(
            executor,
            fake::started(LeaseId(lease), fake::name(CaseId(0))),
        )
    }

    fn answer(&mut self, executor: ExecutorId, lease: u64, ending: LeaseResult) -> Effects {
        let lease = LeaseId(lease);
        self.open
            .retain(|&(holder, open)| (holder, open.id) != (executor, lease));
        self.report(executor, ExecutorEventKind::Finished { lease, ending })
    }

    /// Answers a lease with this outcome, after 100 ms.
    fn end(&mut self, executor: ExecutorId, lease: u64, outcome: Outcome) -> Effects {
        self.answer(executor, lease, LeaseResult::Judged(judged(outcome, 100)))
    }

    /// Answers the oldest live lease of an executor.
    fn end_oldest(&mut self, executor: ExecutorId, result: Box<JudgedResult>) -> Effects {
        let lease = self.live_leases(executor)[0];
        self.answer(executor, lease, LeaseResult::Judged(result))
    }

    fn pass(&mut self, executor: ExecutorId) -> Effects {
        self.end_oldest(executor, judged(Outcome::Pass, 10))
    }

    fn fail(&mut self, executor: ExecutorId) -> Effects {
        self.end_oldest(executor, judged(Outcome::Fail, 10))
    }

    /// Answers the open lease of a test, after a second.
    fn end_test(&mut self, test: u64, outcome: Outcome) -> Effects {
        let &(executor, lease) = self
            .open
            .iter()
            .find(|(_, lease)| lease.test.0 == test)
            .unwrap();
        self.answer(
            executor,
            lease.id.0,
            LeaseResult::Judged(judged(outcome, 1000)),
        )
    }

    fn interrupt(&mut self, kill: bool) -> Effects {
        self.handle(Input::Stop {
            reason: StopReason::Interrupted,
            kill,
        })
    }

    /// Returns the leases of an executor whose results count, oldest first.
    fn live_leases(&self, executor: ExecutorId) -> Vec<u64> {
        let live = self
            .core
            .leases
            .held_by(executor)
            .filter(|(_, leased)| leased.live);
        live.map(|(lease, _)| lease.0).collect()
    }

    /// Returns the tests of all open leases, oldest first.
    fn open_tests(&self) -> Vec<u64> {
        self.open.iter().map(|(_, lease)| lease.test.0).collect()
    }

    /// Returns the tests of the open leases of an executor, oldest first.
    fn tests_at(&self, executor: ExecutorId) -> Vec<u64> {
        let held = self.open.iter().filter(|(holder, _)| *holder == executor);
        held.map(|(_, lease)| lease.test.0).collect()
    }
}

/// The effects of one or more inputs, in order.
#[derive(Debug, Default)]
struct Effects(Vec<Effect>);

impl Deref for Effects {
    type Target = [Effect];

    fn deref(&self) -> &[Effect] {
        &self.0
    }
}

impl<const N: usize> PartialEq<[Effect; N]> for Effects {
    fn eq(&self, other: &[Effect; N]) -> bool {
        self.0 == other
    }
}

impl Effects {
    fn assigned(&self) -> Vec<(ExecutorId, Lease)> {
        let mut assigned = Vec::new();
        for effect in &self.0 {
            if let Effect::Assign { executor, leases } = effect {
                assigned.extend(leases.iter().map(|&lease| (*executor, lease)));
            }
        }
        assigned
    }

    /// Returns the number, the test and the attempt of each new lease.
    fn leases(&self) -> Vec<(u64, u64, u32)> {
        let numbers = |(_, lease): (_, Lease)| (lease.id.0, lease.test.0, lease.attempt);
        self.assigned().into_iter().map(numbers).collect()
    }

    /// Returns the executor, the test and the attempt of each new lease.
    fn given(&self) -> Vec<(ExecutorId, u64, u32)> {
        let numbers = |(executor, lease): (_, Lease)| (executor, lease.test.0, lease.attempt);
        self.assigned().into_iter().map(numbers).collect()
    }

    /// Returns what `pick` finds in the messages to the aggregator.
    fn told<'a, T>(&'a self, pick: impl Fn(&'a AggregatorMsg) -> Option<T>) -> Vec<T> {
        let pick = |effect: &'a Effect| match effect {
            Effect::Tell(message) => pick(message),
            _ => None,
        };
        self.iter().filter_map(pick).collect()
    }

    fn verdicts(&self) -> Vec<Verdict> {
        self.told(|message| {
            let AggregatorMsg::Verdict {
                test,
                attempt,
                earlier,
                cross_check,
                ..
            } = message
            else {
                return None;
            };
            assert!(
                earlier
                    .iter()
                    .all(|attempt| attempt.ending.as_expected() == Some(false))
            );
            Some(Verdict {
                test: test.0,
                as_expected: attempt.as_expected(),
                place: attempt.place.clone(),
                retries: earlier.len(),
                finding: cross_check.as_ref().map(|check| check.finding),
            })
        })
    }

    /// Returns the attempt that counts of each verdict.
    fn final_attempts(&self) -> Vec<&AttemptResult> {
        self.told(|message| match message {
            AggregatorMsg::Verdict { attempt, .. } => Some(attempt),
            _ => None,
        })
    }

    /// Returns the tests that are reported to run again.
    fn reruns(&self) -> Vec<u64> {
        self.told(|message| match message {
            AggregatorMsg::Rerun { test, .. } => Some(test.0),
            _ => None,
        })
    }

    fn infra_errors(&self) -> Vec<(u64, &str)> {
        self.told(|message| match message {
            AggregatorMsg::GivenUp(error) => Some((error.test.0, error.reason.as_str())),
            _ => None,
        })
    }

    fn notices(&self) -> Vec<&str> {
        self.told(|message| match message {
            AggregatorMsg::Event(EventKind::Notice(text)) => Some(text.as_str()),
            _ => None,
        })
    }

    fn placements(&self) -> Vec<TestPlacement> {
        self.told(|message| match message {
            AggregatorMsg::Event(EventKind::Placed(placement)) => Some((**placement).clone()),
            _ => None,
        })
    }

    /// Returns the number of failures for which the run stops, if it does.
    fn stops_after_failures(&self) -> Option<u64> {
        let mut stops = self.told(|message| match message {
            AggregatorMsg::Event(EventKind::Stopping(StopReason::TooManyFailures(count))) => {
                Some(*count)
            }
            _ => None,
        });
        stops.pop()
    }

    fn is_stuck(&self) -> bool {
        self.iter()
            .any(|effect| matches!(effect, Effect::Stuck { .. }))
    }

    fn ends_run(&self) -> bool {
        matches!(self.last(), Some(Effect::Tell(AggregatorMsg::Over { .. })))
    }
}

/// What matters of a verdict. Expected ones are written like `failed(5).on(BOB).after_retries(2)`.
#[derive(Debug, PartialEq, Eq)]
struct Verdict {
    test: u64,
    as_expected: bool,
    place: ExecutionPlace,
    /// The number of unexpected attempts before it.
    retries: usize,
    finding: Option<CrossCheckFinding>,
}

/// Returns the verdict that a test has passed on this machine at its first attempt.
fn passed(test: u64) -> Verdict {
    Verdict {
        test,
        as_expected: true,
        place: ExecutionPlace::Local,
        retries: 0,
        finding: None,
    }
}

fn failed(test: u64) -> Verdict {
    Verdict {
        as_expected: false,
        ..passed(test)
    }
}

impl Verdict {
    fn on(self, executor: ExecutorId) -> Self {
        Self {
            place: place(executor),
            ..self
        }
    }

    fn after_retries(self, retries: usize) -> Self {
        Self { retries, ..self }
    }

    fn found(self, finding: CrossCheckFinding) -> Self {
        Self {
            finding: Some(finding),
            ..self
        }
    }
}

/// Returns the last effect of a run that has left these tests without a verdict.
fn over(not_run: &[u64], all_found: bool) -> Effect {
    let not_run = not_run.iter().copied().map(CaseId).collect();
    Effect::Tell(AggregatorMsg::Over { not_run, all_found })
}

fn withdrawal(executor: ExecutorId, leases: &[u64]) -> Effect {
    let leases = leases.iter().copied().map(LeaseId).collect();
    Effect::Withdraw { executor, leases }
}

fn stop_order(executor: ExecutorId, kill: bool) -> Effect {
    Effect::StopExecutor { executor, kill }
}
