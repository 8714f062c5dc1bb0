//! Measures the scheduler's core with 1 to 3000 simulated executors of 16 job slots.
//!
//! `cargo run --release -p flotilla-actors --example scheduler_cost [EXECUTORS...]`
//!
//! Each slot has 100 tests of 50 to 150 ms, whose lengths the scheduler does not know; a message takes 1 ms. Only the
//! time inside the core counts. Small runs are repeated. Two builds that print the same digest made the same decisions.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use flotilla_execution::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, Judged, LeaseId, LeaseResult,
};
use flotilla_messages::{CaseId, Entry, Judgement, Outcome, Output, Place, TestCase};
use flotilla_scheduler::scheduler::{Effect, Input, SchedulerCore};

const SLOTS: usize = 16;
const TESTS_PER_SLOT: u64 = 100;
const ROUND_TRIP: Duration = Duration::from_millis(2);
const TICK: Duration = Duration::from_millis(100);

/// What happens at an executor. The duration is the length of the test.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Assigned(LeaseId, Duration),
    Withdrawn(LeaseId),
    Ended(LeaseId, Duration),
    Tick,
}

#[derive(Clone, Default)]
struct Machine {
    queue: VecDeque<(LeaseId, Duration)>,
    running: Vec<LeaseId>,
}

#[derive(Default)]
struct Cost {
    total: Duration,
    longest: Duration,
    leases: u32,
    decisions: DefaultHasher,
}

struct Simulation<'a> {
    core: SchedulerCore,
    begun: Instant,
    now: Duration,
    steps: BinaryHeap<Reverse<(Duration, ExecutorId, Step)>>,
    effects: Vec<Effect>,
    cost: &'a mut Cost,
}

fn length(test: CaseId) -> Duration {
    Duration::from_micros(fastrand::Rng::with_seed(test.0).u64(50_000..150_000))
}

fn passed(case: TestCase, duration: Duration) -> LeaseResult {
    let output = Output {
        duration,
        ..Output::default()
    };
    LeaseResult::Judged(Box::new(Judged::of(
        case,
        output,
        Judgement {
            outcome: Outcome::Pass,
            why: None,
        },
    )))
}

impl Simulation<'_> {
    fn handle(&mut self, input: Input) {
        let (now, before) = (self.begun + self.now, Instant::now());
        self.core.handle(now, input, &mut self.effects);
        let took = before.elapsed();
        self.cost.total += took;
        self.cost.longest = self.cost.longest.max(took);
        let arrives = self.now + ROUND_TRIP;
        for effect in self.effects.drain(..) {
            match effect {
                Effect::Assign { executor, leases } => {
                    for lease in leases {
                        self.cost.leases += 1;
                        (arrives, executor, lease.test.0).hash(&mut self.cost.decisions);
                        let step = Step::Assigned(lease.id, length(lease.test));
                        self.steps.push(Reverse((arrives, executor, step)));
                    }
                }
                Effect::Withdraw { executor, leases } => {
                    let step = |lease| Reverse((arrives, executor, Step::Withdrawn(lease)));
                    self.steps.extend(leases.into_iter().map(step));
                }
                _ => {}
            }
        }
    }

    /// Returns the simulated time of the run, as a multiple of the ideal.
    fn run(mut self, executors: u32) -> f64 {
        let slots = executors * SLOTS as u32;
        let entry = |id| Entry {
            id: CaseId(id),
            slow: false,
            heavy: false,
            serial: false,
            group: None,
            history_key: id,
        };
        let tests: Vec<Entry> = (0..u64::from(slots) * TESTS_PER_SLOT).map(entry).collect();
        tests
            .chunks(1024)
            .for_each(|batch| self.handle(Input::Found(batch.to_vec())));
        self.handle(Input::AllFound);
        for number in 0..executors {
            let executor = ExecutorId(number);
            let place = Place::Peer(format!("peer{number}"));
            self.handle(Input::Joined {
                executor,
                place,
                credit: 2 * SLOTS,
                max_heavy: 1,
            });
        }
        let mut machines = vec![Machine::default(); executors as usize];
        let case = TestCase::for_tests("");
        self.steps.push(Reverse((TICK, ExecutorId(0), Step::Tick)));
        while !self.core.is_ending()
            && let Some(Reverse((now, executor, step))) = self.steps.pop()
        {
            self.now = now;
            let Machine { queue, running } = &mut machines[executor.0 as usize];
            let event = |kind| Input::Executor(ExecutorEvent { executor, kind });
            match step {
                Step::Assigned(lease, length) => queue.push_back((lease, length)),
                Step::Withdrawn(lease) | Step::Ended(lease, _) => {
                    let before = queue.len() + running.len();
                    queue.retain(|(other, _)| *other != lease);
                    running.retain(|other| *other != lease);
                    let ending = match step {
                        _ if queue.len() + running.len() == before => continue,
                        Step::Ended(_, length) => passed(case.clone(), length),
                        _ => LeaseResult::Withdrawn,
                    };
                    self.handle(event(ExecutorEventKind::Finished { lease, ending }));
                }
                Step::Tick => {
                    self.steps.push(Reverse((now + TICK, executor, Step::Tick)));
                    self.handle(Input::Tick);
                }
            }
            while running.len() < SLOTS
                && let Some((lease, length)) = queue.pop_front()
            {
                running.push(lease);
                self.steps.push(Reverse((
                    now + length,
                    executor,
                    Step::Ended(lease, length),
                )));
                let name = case.name.clone();
                let timeout = case.timeout;
                self.handle(event(ExecutorEventKind::Started {
                    lease,
                    name,
                    timeout,
                }));
            }
        }
        self.now
            .div_duration_f64(tests.iter().map(|test| length(test.id)).sum::<Duration>() / slots)
    }
}

fn main() -> Result<(), std::num::ParseIntError> {
    let given: Vec<std::num::NonZeroU32> = std::env::args()
        .skip(1)
        .map(|word| word.parse())
        .collect::<Result<_, _>>()?;
    let sizes = match given[..] {
        [] => vec![1, 10, 100, 1000, 3000],
        _ => given.into_iter().map(u32::from).collect(),
    };
    println!(
        "| executors | per lease | longest event | makespan / ideal | digest |\n|---|---|---|---|---|"
    );
    for executors in sizes {
        let mut cost = Cost::default();
        let mut makespan = 0.0;
        for _ in 0..300_u32.div_ceil(executors) {
            let (core, now, steps, effects) = Default::default();
            makespan = Simulation {
                core,
                begun: Instant::now(),
                now,
                steps,
                effects,
                cost: &mut cost,
            }
            .run(executors);
        }
        let Cost {
            total,
            longest,
            leases,
            decisions,
        } = cost;
        let digest = decisions.finish() as u32;
        println!(
            "| {executors} | {:.2?} | {longest:.1?} | {makespan:.3} | {digest:08x} |",
            total / leases
        );
    }
    Ok(())
}
