//! Simulations of the scheduler's core in virtual time. The executors are realistic: they have
//! slots, a queue, a network in between, and events in batches. The tests measure the time from the
//! first lease to the last verdict.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, VecDeque};
use std::sync::LazyLock;

use flotilla_messages::port::work::MAX_UPDATE_DELAY;

use super::*;

/// The time that it takes to start a process.
const SPAWN: Duration = Duration::from_millis(1);
const TICK: Duration = Duration::from_millis(100);

/// An event of the simulation; events at the same time happen in order of creation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Assigned(u32, Vec<(u64, u64)>),
    Withdrawn(u32, Vec<u64>),
    Ended(u32, u64),
    Batch(u32),
    Report(u32, u64, Report),
    Fault(u32, Fault),
    Tick,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Report {
    Started,
    Passed(Duration),
    Withdrawn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// The peer's links close at once.
    Killed,
    /// The peer falls silent: it is suspected after 3 s and lost after 10 s.
    Stopped,
    Suspected,
    Lost,
    Back,
}

/// An executor with this many slots, on which a test takes `factor` times as long.
#[derive(Clone)]
struct Machine {
    place: ExecutionPlace,
    slots: usize,
    factor: f64,
    stopped: bool,
    queue: VecDeque<(u64, u64)>,
    running: BTreeMap<u64, u64>,
    report: Vec<(u64, Report)>,
    kept: Vec<Event>,
}

impl Machine {
    fn new(place: ExecutionPlace, slots: usize, factor: f64) -> Self {
        let queue = VecDeque::new();
        let running = BTreeMap::new();
        Self {
            place,
            slots,
            factor,
            stopped: false,
            queue,
            running,
            report: Vec::new(),
            kept: Vec::new(),
        }
    }

    /// Returns the credit of an executor whose tests are not short.
    fn credit(&self) -> usize {
        self.slots + self.slots.max(8)
    }
}

struct World {
    core: SchedulerCore,
    begun: Instant,
    now: Duration,
    events: BinaryHeap<Reverse<(Duration, u64, Event)>>,
    order: u64,
    machines: BTreeMap<u32, Machine>,
    length: fn(u64) -> Duration,
    /// The latency of the network, one way.
    latency: Duration,
    verdicts: BTreeSet<u64>,
    by_place: BTreeMap<String, u64>,
    last_verdict: Duration,
    started: u64,
    over: bool,
}

impl World {
    fn new(machines: Vec<Machine>, length: fn(u64) -> Duration) -> Self {
        Self {
            core: SchedulerCore::new(SchedulerOptions::default()),
            begun: Instant::now(),
            now: Duration::ZERO,
            events: BinaryHeap::new(),
            order: 0,
            machines: (0..).zip(machines).collect(),
            length,
            latency: Duration::from_millis(1),
            verdicts: BTreeSet::new(),
            by_place: BTreeMap::new(),
            last_verdict: Duration::ZERO,
            started: 0,
            over: false,
        }
    }

    fn with_history(mut self) -> Self {
        let length = self.length;
        let expected_duration = Box::new(move |test| Some(length(test)));
        self.core = SchedulerCore::new(SchedulerOptions {
            expected_duration,
            ..SchedulerOptions::default()
        });
        self
    }

    fn at(&mut self, after: Duration, event: Event) {
        self.order += 1;
        self.events
            .push(Reverse((self.now + after, self.order, event)));
    }

    /// Runs this many tests. Returns the seconds from the first lease to the last verdict.
    fn run(&mut self, tests: u64) -> f64 {
        self.handle(Input::Found(plain(0..tests)));
        self.handle(Input::AllFound);
        for (id, machine) in self.machines.clone() {
            let credit = machine.credit();
            let executor = ExecutorId(id);
            let place = machine.place;
            self.handle(Input::Joined {
                executor,
                lacks: Vec::new(),
                place,
                credit,
                slots: machine.slots,
                max_heavy: 1,
            });
        }
        self.at(TICK, Event::Tick);
        while !self.over
            && let Some(Reverse((now, _, event))) = self.events.pop()
        {
            self.now = now;
            assert!(now < Duration::from_hours(1), "the run does not end");
            self.event(event);
        }
        assert_eq!(self.verdicts.len() as u64, tests);
        self.last_verdict.as_secs_f64()
    }

    fn event(&mut self, event: Event) {
        let of = match &event {
            Event::Assigned(of, _)
            | Event::Withdrawn(of, _)
            | Event::Ended(of, _)
            | Event::Batch(of) => Some(*of),
            _ => None,
        };
        if let Some(of) = of {
            let Some(machine) = self.machines.get_mut(&of) else {
                return;
            };
            if machine.stopped {
                machine.kept.push(event);
                return;
            }
        }
        match event {
            Event::Assigned(of, leases) => {
                self.machine(of).queue.extend(leases);
                self.start(of);
            }
            Event::Withdrawn(of, leases) => {
                for lease in leases {
                    let machine = self.machine(of);
                    let queued = machine.queue.len();
                    machine.queue.retain(|(other, _)| *other != lease);
                    if machine.queue.len() < queued || machine.running.remove(&lease).is_some() {
                        self.tell(of, lease, Report::Withdrawn);
                    }
                }
                self.start(of);
            }
            Event::Ended(of, lease) => {
                if let Some(test) = self.machine(of).running.remove(&lease) {
                    let took = (self.length)(test).mul_f64(self.machine(of).factor);
                    self.tell(of, lease, Report::Passed(took));
                    self.start(of);
                }
            }
            Event::Batch(of) => {
                for (lease, report) in std::mem::take(&mut self.machine(of).report) {
                    self.at(self.latency, Event::Report(of, lease, report));
                }
            }
            Event::Report(of, lease, report) => {
                self.report(ExecutorId(of), LeaseId(lease), report);
            }
            Event::Fault(of, fault) => self.fault(of, fault),
            Event::Tick => {
                self.at(TICK, Event::Tick);
                self.handle(Input::Tick);
            }
        }
    }

    fn machine(&mut self, of: u32) -> &mut Machine {
        self.machines.get_mut(&of).unwrap()
    }

    fn start(&mut self, of: u32) {
        while self.machine(of).running.len() < self.machine(of).slots
            && let Some((lease, test)) = self.machine(of).queue.pop_front()
        {
            self.started += 1;
            let took = (self.length)(test).mul_f64(self.machine(of).factor) + SPAWN;
            self.machine(of).running.insert(lease, test);
            self.tell(of, lease, Report::Started);
            self.at(took, Event::Ended(of, lease));
        }
    }

    fn tell(&mut self, of: u32, lease: u64, report: Report) {
        let machine = self.machine(of);
        if machine.place == ExecutionPlace::Local {
            self.at(Duration::ZERO, Event::Report(of, lease, report));
            return;
        }
        machine.report.push((lease, report));
        let first = machine.report.len() == 1;
        // As in a session, a batch is sent at once if it returns much credit, or if it contains
        // results and the queue is nearly empty.
        let finished = machine
            .report
            .iter()
            .filter(|(_, report)| *report != Report::Started)
            .count();
        let returns = 4 * finished >= machine.credit();
        let starving = finished > 0 && machine.queue.len() < machine.slots;
        if returns || starving {
            self.at(Duration::ZERO, Event::Batch(of));
        } else if first {
            self.at(MAX_UPDATE_DELAY, Event::Batch(of));
        }
    }

    fn report(&mut self, executor: ExecutorId, lease: LeaseId, report: Report) {
        let case = fake::case(CaseId(0), &["true"]);
        let ending = match report {
            Report::Started => {
                self.handle(event(executor, fake::started(lease, case.name)));
                return;
            }
            Report::Withdrawn => LeaseResult::Withdrawn,
            Report::Passed(duration) => {
                let output = ProcessOutput {
                    duration,
                    ..ProcessOutput::default()
                };
                let judgement = Judgement {
                    outcome: Outcome::Pass,
                    why: None,
                };
                LeaseResult::Judged(Box::new(JudgedResult::from_output(case, output, judgement)))
            }
        };
        self.handle(event(
            executor,
            ExecutorEventKind::Finished { lease, ending },
        ));
    }

    fn fault(&mut self, of: u32, fault: Fault) {
        let executor = ExecutorId(of);
        let lost = |reason: &str| {
            event(
                executor,
                ExecutorEventKind::Lost {
                    reason: reason.into(),
                },
            )
        };
        match fault {
            Fault::Killed => {
                self.machines.remove(&of);
                self.handle(lost("killed"));
            }
            Fault::Stopped => {
                self.machine(of).stopped = true;
                self.at(Duration::from_secs(3), Event::Fault(of, Fault::Suspected));
                self.at(Duration::from_secs(10), Event::Fault(of, Fault::Lost));
            }
            Fault::Suspected if self.machine(of).stopped => {
                self.handle(event(executor, ExecutorEventKind::Suspected));
            }
            Fault::Lost if self.machine(of).stopped => {
                self.machines.remove(&of);
                self.handle(lost("silent"));
            }
            Fault::Suspected | Fault::Lost => {}
            Fault::Back => {
                self.machine(of).stopped = false;
                for event in std::mem::take(&mut self.machine(of).kept) {
                    self.at(Duration::ZERO, event);
                }
                self.handle(event(executor, ExecutorEventKind::Recovered));
            }
        }
    }

    fn handle(&mut self, input: Input) {
        let mut effects = Vec::new();
        self.core.handle(self.begun + self.now, input, &mut effects);
        for effect in effects {
            match effect {
                Effect::Assign { executor, leases } => {
                    let leases = leases
                        .iter()
                        .map(|Lease { id, test, .. }| (id.0, test.0))
                        .collect();
                    self.at(self.latency, Event::Assigned(executor.0, leases));
                }
                Effect::Withdraw { executor, leases } => {
                    let leases = leases.iter().map(|lease| lease.0).collect();
                    self.at(self.latency, Event::Withdrawn(executor.0, leases));
                }
                Effect::Tell(AggregatorMsg::Verdict {
                    test,
                    attempt: AttemptResult { place, .. },
                    ..
                }) => {
                    assert!(self.verdicts.insert(test.0), "a second verdict");
                    *self.by_place.entry(format!("{place:?}")).or_default() += 1;
                    self.last_verdict = self.now;
                }
                Effect::Tell(AggregatorMsg::Over { .. }) => self.over = true,
                Effect::Stuck { .. } => panic!("{effect:?}"),
                _ => {}
            }
        }
    }
}

fn peers(count: usize, slots: usize) -> Vec<Machine> {
    (0..count)
        .map(|i| Machine::new(ExecutionPlace::Peer(format!("peer{i}")), slots, 1.0))
        .collect()
}

fn tenth(_: u64) -> Duration {
    Duration::from_millis(100)
}

/// Returns a duration from 5 ms to 2 s. Most are short; they are in no particular order.
fn mixed(test: u64) -> Duration {
    let part = (test.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as f64 / (1_u64 << 24) as f64;
    Duration::from_secs_f64(0.005 * 400_f64.powf(part))
}

fn check(what: &str, took: f64, ideal: f64, limit: f64) {
    println!(
        "{what}: {took:.3} s, {:.3} of the ideal {ideal:.3} s (limit {limit})",
        took / ideal
    );
    assert!(
        took <= ideal * limit,
        "{what} takes {took} s, more than {limit} of {ideal} s"
    );
}

#[test]
fn equal_peers_end_together() {
    let took = World::new(peers(8, 4), tenth).run(2000);
    check("8 peers of 4 slots, 2000 tests of 100 ms", took, 6.3, 1.05);
}

#[test]
fn many_peers_end_together_although_few_inputs_are_followed_by_a_sweep() {
    let mut machines = peers(40, 4);
    machines[3].factor = 4.0;
    let mut world = World::new(machines, tenth);
    world.at(Duration::from_secs(3), Event::Fault(5, Fault::Killed));
    check(
        "40 peers, one slow and one killed",
        world.run(10_000),
        (1000.0 - 12.0) / 153.0,
        1.08,
    );
}

#[test]
fn a_thousand_slots_stay_busy_despite_latency() {
    let length = |test| Duration::from_millis(fastrand::Rng::with_seed(test).u64(4000..12_000));
    for millis in [1, 50] {
        let mut machines = vec![Machine::new(ExecutionPlace::Local, 2, 1.0)];
        machines.extend(peers(32, 32));
        let mut world = World::new(machines, length);
        world.latency = Duration::from_millis(millis);
        // The tests' lengths are unknown, so one of the longest may start last.
        let ideal = 8192.0 * 8.0 / 1026.0 + 8.0;
        check(
            &format!("1,024 slots, {millis} ms away"),
            world.run(8192),
            ideal,
            1.10,
        );
    }
}

#[test]
fn a_slow_peer_does_not_hold_up_the_end() {
    for factor in [4.0, 40.0] {
        let mut machines = peers(8, 4);
        machines[3].factor = factor;
        let ideal = 2000.0 / (280.0 + 40.0 / factor);
        let mut world = World::new(machines, tenth);
        let took = world.run(2000);
        check(
            &format!("one {factor} times slower"),
            took,
            // The slow peer finishes the tests that it has started.
            ideal + factor / 10.0,
            1.03,
        );
    }
}

#[test]
fn a_peer_killed_at_half_time_costs_its_share_only() {
    let mut world = World::new(peers(8, 4), tenth);
    world.at(Duration::from_millis(3150), Event::Fault(3, Fault::Killed));
    let took = world.run(2000);
    // 31 rounds of 32 tests before, 36 rounds of 28 tests after.
    check("one killed at half time", took, 6.7, 1.15);
}

#[test]
fn a_silent_peer_costs_the_link_timeout() {
    let mut world = World::new(peers(8, 4), tenth);
    world.at(Duration::from_millis(3150), Event::Fault(3, Fault::Stopped));
    let took = world.run(2000);
    check("one silent from half time", took, 3.15 + 10.0, 1.02);
}

#[test]
fn a_peer_that_comes_back_gives_no_second_verdicts() {
    for back in [4500, 6500, 7000] {
        let mut world = World::new(peers(3, 4), tenth);
        world.at(Duration::from_millis(1000), Event::Fault(1, Fault::Stopped));
        world.at(Duration::from_millis(back), Event::Fault(1, Fault::Back));
        let took = world.run(2000);
        let away = (back - 1000) as f64 / 1000.0;
        check(
            &format!("one of 3 silent for {away} s"),
            took,
            (200.0 + away * 4.0 / 1.2) / 12.0,
            1.15,
        );
    }
}

#[test]
fn this_machine_ends_the_run_alone_when_all_peers_stall() {
    let mut machines = peers(9, 4);
    machines[0].place = ExecutionPlace::Local;
    let mut world = World::new(machines, tenth);
    for peer in 1..9 {
        world.machine(peer).stopped = true;
    }
    let took = world.run(200);
    check(
        "200 tests here, 8 peers silent and never suspected",
        took,
        5.0,
        1.5,
    );
}

#[test]
fn what_is_known_of_lengths_shortens_the_end() {
    let total: f64 = (0..2000).map(|test| mixed(test).as_secs_f64()).sum();
    let ideal = total / 32.0;
    let took = World::new(peers(8, 4), mixed).run(2000);
    check("mixed tests, nothing known", took, ideal, 1.20);
    let mut world = World::new(peers(8, 4), mixed).with_history();
    let took = world.run(2000);
    check("mixed tests, lengths known", took, ideal, 1.03);
    println!("{} processes for 2000 tests", world.started);
}

/// Regression: the first executor queued the longest tests, and the run took twice as long.
#[test]
fn a_few_long_tests_start_at_once_on_different_machines() {
    let length = |test| Duration::from_millis(if test < 4 { 10_000 } else { 250 });
    let mut world = World::new(peers(4, 2), length).with_history();
    let took = world.run(164);
    check("4 tests of 10 s, 160 of 0.25 s", took, 10.0, 1.10);
}

/// Returns the duration of each test in a run of a real suite, whose tail is heavy.
fn real_durations() -> &'static [Duration] {
    static DURATIONS: LazyLock<Vec<Duration>> = LazyLock::new(|| {
        let mut durations = Vec::new();
        let lines = include_str!("../../../../../benches/durations.txt").lines();
        for line in lines.filter(|line| !line.starts_with('#')) {
            let (milliseconds, count) = line.split_once(' ').unwrap();
            let duration = Duration::from_millis(milliseconds.parse().unwrap());
            durations.extend(vec![duration; count.parse().unwrap()]);
        }
        fastrand::Rng::with_seed(0).shuffle(&mut durations);
        durations
    });
    &DURATIONS
}

#[test]
fn four_machines_are_as_fast_as_their_slots_in_one() {
    let length = |test| real_durations()[test as usize];
    let tests = real_durations().len() as u64;
    let run = |machines| World::new(machines, length).with_history().run(tests);
    let in_one = run(vec![Machine::new(ExecutionPlace::Local, 32, 1.0)]);
    check("the tests of a real suite", run(peers(4, 8)), in_one, 1.10);
}

#[test]
fn an_idle_executor_that_joins_late_takes_over_tests_that_have_not_started() {
    let mut machines = peers(2, 2);
    machines[0].place = ExecutionPlace::Local;
    machines[0].factor = 5.0;
    let took = World::new(machines, tenth).run(10);
    check(
        "10 tests, the local machine 5 times slower",
        took,
        10.0 / 24.0,
        1.3,
    );
}
