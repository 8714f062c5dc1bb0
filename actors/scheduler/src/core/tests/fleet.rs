//! Simulated runs with flaky, hanging and machine-dependent tests, on healthy, busy and broken
//! machines. `flotilla-simulator` adds network faults, but its runs are too short for a backlog of checks.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, VecDeque};
use std::num::NonZeroUsize;
use std::ops::Range;

use fastrand::Rng;
use flotilla_messages::for_tests::sample;
use flotilla_messages::{PeerRole, PeerRoleChange, history_key};
use flotilla_pool::pool::LocalPool;

use super::*;

/// How a machine is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    FailsEverything,
    PassesEverything,
    /// Fails everything after this many tests.
    GoesBad(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nature {
    Passes,
    Fails,
    FailsAsExpected,
    Hangs,
    /// Fails in this percentage of its executions, on every machine.
    Flaky(u32),
    /// Only passes on this machine.
    NeedsClient,
    /// Passes on this machine, and hangs on all others.
    HangsElsewhere,
    /// Hangs in this percentage of its executions, on every machine.
    FlakyHang(u32),
}

impl Nature {
    /// Returns the outcome of a run without peers, if it is always the same.
    fn local_outcome(self) -> Option<Outcome> {
        match self {
            Self::Passes | Self::NeedsClient | Self::HangsElsewhere => Some(Outcome::Pass),
            Self::Fails | Self::FailsAsExpected => Some(Outcome::Fail),
            Self::Hangs => Some(Outcome::Timeout),
            Self::Flaky(_) | Self::FlakyHang(_) => None,
        }
    }
}

/// The timeout of the tests, unless a run sets another.
const TIMEOUT_MILLIS: u64 = 2000;

/// A period in which a machine's owner keeps it busy.
#[derive(Default)]
struct Load {
    millis: Range<u64>,
    /// How many times longer the tests take that start in this period.
    slowdown: u64,
}

struct Machine {
    place: ExecutionPlace,
    slots: usize,
    defect: Option<Defect>,
    load: Load,
    waiting: VecDeque<Lease>,
    running: BTreeSet<LeaseId>,
    started: usize,
    is_out: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Happening {
    Joins,
    Ends {
        lease: u64,
        test: u64,
        outcome: Outcome,
        millis: u64,
    },
    Tick,
}

/// One run, with all that is known of it.
struct History {
    core: SchedulerCore,
    begun: Instant,
    millis: u64,
    timeout_millis: u64,
    agenda: BinaryHeap<Reverse<(u64, usize, Happening)>>,
    tests: Vec<(Nature, u64)>,
    machines: Vec<Machine>,
    dice: Rng,
    verdicts: BTreeMap<u64, AttemptResult>,
    /// The tests whose failures were not checked.
    not_checked: BTreeSet<u64>,
    /// How many unexpected results the scheduler received, and how many are in verdicts. Those that
    /// were waiting for a check when their peer was dropped don't count.
    failures_seen: usize,
    failures_reported: usize,
    /// The unexpected results that are waiting for the end of a check, with their machines, by test.
    held_failures: BTreeMap<u64, Vec<ExecutionPlace>>,
    executions: usize,
    timeouts: usize,
    is_invalid: bool,
    is_over: bool,
}

impl History {
    /// Prepares a run of tests with these natures and lengths in milliseconds, without peers.
    fn new(
        seed: u64,
        options: SchedulerOptions,
        local_slots: usize,
        tests: Vec<(Nature, u64)>,
    ) -> Self {
        let mut recorded = BTreeMap::new();
        for (test, &(_, millis)) in (0..).zip(&tests) {
            let key = history_key(&fake::case(CaseId(test), &["true"]).id);
            recorded.insert(key, Duration::from_millis(millis));
        }
        // These keys come from the test cases and don't match the entries' history keys. The
        // durations therefore determine when early checks start, but don't affect the order of
        // tests.
        let options = SchedulerOptions {
            expected_duration: Box::new(move |key| recorded.get(&key).copied()),
            ..options
        };
        let mut history = Self {
            core: SchedulerCore::new(options),
            begun: Instant::now(),
            millis: 0,
            timeout_millis: TIMEOUT_MILLIS,
            agenda: BinaryHeap::new(),
            tests,
            machines: Vec::new(),
            dice: Rng::with_seed(seed),
            verdicts: BTreeMap::new(),
            not_checked: BTreeSet::new(),
            failures_seen: 0,
            failures_reported: 0,
            held_failures: BTreeMap::new(),
            executions: 0,
            timeouts: 0,
            is_invalid: false,
            is_over: false,
        };
        history.add_machine(0, local_slots, None);
        history
    }

    /// Prepares a random run on healthy peers, with random shares of these natures among passing
    /// tests.
    fn random(seed: u64, natures: &[Nature]) -> Self {
        let dice = &mut Rng::with_seed(seed);
        let mut pool = vec![Nature::Passes; 70];
        for &nature in natures {
            pool.extend(vec![nature; [0, 1, 5, 30][dice.usize(..4)]]);
        }
        let tests = (0..dice.usize(100..400))
            .map(|_| (pool[dice.usize(..pool.len())], dice.u64(20..200)))
            .collect();
        let reruns = RerunPolicy {
            count: Some(dice.u32(..3)),
            max_tests: 100,
            ..RerunPolicy::default()
        };
        let options = SchedulerOptions {
            reruns,
            ..SchedulerOptions::default()
        };
        let mut history = Self::new(seed, options, [0, 0, 1, 4][dice.usize(..4)], tests);
        for _ in 0..dice.usize(1..=4) {
            history.add_machine(dice.u64(..500), dice.usize(1..=8), None);
        }
        history
    }

    /// Adds a broken machine, which joins after the healthy ones.
    fn with_broken(mut self, defect: Defect) -> Self {
        let slots = self.dice.usize(1..=4);
        self.add_machine(500, slots, Some(defect));
        self
    }

    /// Plays the run, which must end with a verdict for every test.
    fn play(mut self) -> Self {
        self.handle(Input::Found(plain(0..self.tests.len() as u64)));
        self.handle(Input::AllFound);
        self.agenda.push(Reverse((100, 0, Happening::Tick)));
        while !self.is_over {
            let Reverse((millis, machine, happening)) = self.agenda.pop().unwrap();
            assert!(millis < 1_000_000, "the run does not end");
            self.millis = millis;
            self.happen(machine, happening);
        }
        assert_eq!(self.verdicts.len(), self.tests.len());
        self
    }

    fn add_machine(&mut self, joins: u64, slots: usize, defect: Option<Defect>) {
        let number = self.machines.len();
        self.agenda.push(Reverse((joins, number, Happening::Joins)));
        self.machines.push(Machine {
            place: match number {
                0 => ExecutionPlace::Local,
                _ => ExecutionPlace::Peer(format!("m{number}")),
            },
            slots,
            defect,
            load: Load::default(),
            waiting: VecDeque::new(),
            running: BTreeSet::new(),
            started: 0,
            is_out: false,
        });
    }

    fn happen(&mut self, number: usize, happening: Happening) {
        let executor = ExecutorId(number as u32);
        let machine = &mut self.machines[number];
        match happening {
            Happening::Tick => {
                self.agenda.push(Reverse((self.millis + 100, 0, happening)));
                self.handle(Input::Tick);
            }
            Happening::Joins => {
                let joined = Input::Joined {
                    executor,
                    place: machine.place.clone(),
                    credit: NonZeroUsize::new(machine.slots).map_or(0, LocalPool::credit),
                    slots: machine.slots,
                    max_heavy: 1,
                    lacks: Vec::new(),
                };
                self.handle(joined);
            }
            Happening::Ends { lease, .. }
                if machine.is_out || !machine.running.contains(&LeaseId(lease)) => {}
            Happening::Ends {
                lease,
                test,
                outcome,
                millis,
            } => {
                machine.running.remove(&LeaseId(lease));
                self.timeouts += usize::from(outcome == Outcome::Timeout);
                let mut result = judged(outcome, millis);
                result.case.timeout = Duration::from_millis(self.timeout_millis);
                if self.tests[test as usize].0 == Nature::FailsAsExpected {
                    result.case.expectation.outcomes = vec![Outcome::Fail];
                }
                let ending = LeaseResult::Judged(result);
                let lease = LeaseId(lease);
                let is_live = self
                    .core
                    .leases
                    .get(lease)
                    .is_some_and(|leased| leased.live);
                self.failures_seen += usize::from(is_live && ending.as_expected() == Some(false));
                self.handle(event(
                    executor,
                    ExecutorEventKind::Finished { lease, ending },
                ));
                self.fill(number);
            }
        }
    }

    /// Starts tests in the free slots of a machine. A wrong one is fast, as in real life.
    fn fill(&mut self, number: usize) {
        while let machine = &mut self.machines[number]
            && machine.running.len() < machine.slots
            && let Some(lease) = machine.waiting.pop_front()
        {
            machine.running.insert(lease.id);
            machine.started += 1;
            self.executions += 1;
            let test = lease.test.0;
            let (nature, mut millis) = self.tests[test as usize];
            if machine.load.millis.contains(&self.millis) {
                millis *= machine.load.slowdown;
            }
            let hang = (Outcome::Timeout, self.timeout_millis);
            let (outcome, millis) = match (machine.defect, nature) {
                (Some(Defect::PassesEverything), _) => (Outcome::Pass, 2),
                (Some(Defect::FailsEverything), _) => (Outcome::Fail, 2),
                (Some(Defect::GoesBad(after)), _) if machine.started > after => (Outcome::Fail, 2),
                _ if millis > self.timeout_millis => hang,
                (_, Nature::Hangs) => hang,
                (_, Nature::HangsElsewhere) if number > 0 => hang,
                (_, Nature::FlakyHang(percent)) if self.dice.u32(..100) < percent => hang,
                (_, Nature::NeedsClient) if number > 0 => (Outcome::Fail, millis),
                (_, Nature::Flaky(percent)) if self.dice.u32(..100) < percent => {
                    (Outcome::Fail, millis)
                }
                _ => (nature.local_outcome().unwrap_or(Outcome::Pass), millis),
            };
            let ends = Happening::Ends {
                lease: lease.id.0,
                test,
                outcome,
                millis,
            };
            self.agenda
                .push(Reverse((self.millis + millis, number, ends)));
            let mut case = fake::case(lease.test, &["true"]);
            case.timeout = Duration::from_millis(self.timeout_millis);
            let started = ExecutorEventKind::started(lease.id, &case);
            self.handle(event(ExecutorId(number as u32), started));
        }
    }

    fn handle(&mut self, input: Input) {
        let mut effects = Vec::new();
        let now = self.begun + Duration::from_millis(self.millis);
        self.core.handle(now, input, &mut effects);
        let mut returned = Vec::new();
        let mut assigned = Vec::new();
        for effect in effects {
            match effect {
                Effect::Assign { executor, leases } => {
                    let waiting = &mut self.machines[executor.0 as usize].waiting;
                    waiting.extend(leases);
                    waiting.make_contiguous().sort_by_key(|lease| !lease.urgent);
                    assigned.push(executor.0 as usize);
                }
                Effect::Withdraw { executor, leases } => {
                    let machine = &mut self.machines[executor.0 as usize];
                    let kills = leases.iter().any(|lease| machine.running.contains(lease));
                    assert!(executor != HERE || !kills, "a local attempt is killed");
                    machine.waiting.retain(|lease| !leases.contains(&lease.id));
                    machine.running.retain(|lease| !leases.contains(lease));
                    returned.extend(leases.into_iter().map(|lease| (executor, lease)));
                    assigned.push(executor.0 as usize);
                }
                Effect::Tell(message) => self.told(message),
                Effect::StopExecutor { .. } | Effect::DropIfSilent(_) => {}
                Effect::Stuck { reason } => panic!("{reason}"),
            }
        }
        for (executor, lease) in returned {
            let ending = LeaseResult::Withdrawn;
            self.handle(event(
                executor,
                ExecutorEventKind::Finished { lease, ending },
            ));
        }
        for number in assigned {
            self.fill(number);
        }
    }

    fn told(&mut self, message: AggregatorMsg) {
        match message {
            AggregatorMsg::Verdict {
                test,
                attempt,
                mut earlier,
                cross_check,
                ..
            } => {
                if let Some(check) = cross_check {
                    assert_ne!(
                        check.finding,
                        CrossCheckFinding::Unconfirmed,
                        "no machine was lost"
                    );
                    if check.finding == CrossCheckFinding::NotChecked {
                        self.not_checked.insert(test.0);
                    }
                    earlier.extend(check.uncounted);
                }
                let attempts = earlier.iter().chain([&attempt]);
                self.failures_reported += attempts.filter(|attempt| !attempt.as_expected()).count();
                assert!(self.verdicts.insert(test.0, attempt).is_none());
                self.held_failures.remove(&test.0);
            }
            AggregatorMsg::Held { test, attempt } if !attempt.as_expected() => {
                self.held_failures
                    .entry(test.0)
                    .or_default()
                    .push(attempt.place);
            }
            AggregatorMsg::Event(EventKind::Peer(PeerRoleChange {
                peer,
                role: PeerRole::Out { .. },
            })) => {
                let place = ExecutionPlace::Peer(peer);
                let mut machines = self.machines.iter_mut();
                let machine = machines.find(|machine| machine.place == place).unwrap();
                machine.is_out = true;
                machine.waiting.clear();
                for places in self.held_failures.values_mut() {
                    if places.first() == Some(&place) {
                        self.failures_seen -= std::mem::take(places).len();
                    }
                }
            }
            AggregatorMsg::Event(EventKind::Stopping(StopReason::WrongResults)) => {
                self.is_invalid = true;
            }
            AggregatorMsg::Over { .. } => self.is_over = true,
            _ => {}
        }
    }

    /// Returns the deterministic tests that pass where a local run would not, or the reverse. Failures
    /// that are marked as not checked are left out.
    fn wrong_verdicts(&self) -> BTreeSet<u64> {
        let mut wrong = BTreeSet::new();
        for (&test, attempt) in &self.verdicts {
            let local = self.tests[test as usize].0.local_outcome();
            if local.is_some_and(|local| (local == Outcome::Pass) != attempt.is_pass())
                && !self.not_checked.contains(&test)
            {
                wrong.insert(test);
            }
        }
        wrong
    }

    fn has_local_slots(&self) -> bool {
        self.machines[0].slots > 0
    }

    fn has_dropped_healthy_machine(&self) -> bool {
        self.machines
            .iter()
            .any(|machine| machine.is_out && machine.defect.is_none())
    }
}

const DETERMINISTIC: [Nature; 3] = [Nature::Fails, Nature::FailsAsExpected, Nature::Hangs];
const MESSY: [Nature; 7] = [
    Nature::Fails,
    Nature::FailsAsExpected,
    Nature::Hangs,
    Nature::Flaky(10),
    Nature::Flaky(50),
    Nature::FlakyHang(10),
    Nature::FlakyHang(50),
];

fn check_healthy_machines(seed: u64) {
    for natures in [&DETERMINISTIC[..], &MESSY] {
        let run = History::random(seed, natures).play();
        assert_eq!(run.wrong_verdicts(), [].into(), "seed {seed}");
        assert_eq!(run.failures_reported, run.failures_seen, "seed {seed}");
        assert!(
            !run.is_invalid && !run.has_dropped_healthy_machine(),
            "seed {seed}"
        );
    }
    let dependent = [
        Nature::NeedsClient,
        Nature::HangsElsewhere,
        Nature::FailsAsExpected,
    ];
    let run = History::random(seed, &dependent).play();
    assert_eq!(run.failures_reported, run.failures_seen, "seed {seed}");
    assert!(
        !run.has_local_slots() || run.wrong_verdicts().is_empty(),
        "seed {seed}"
    );
}

/// Returns the number of timeouts that the load caused.
fn check_busy_machines(seed: u64) -> usize {
    // Two real failures are too few for any to go unchecked.
    const FAILURES: usize = 2;
    let mut run = History::random(seed, &[Nature::FailsAsExpected]);
    for (_, millis) in run.tests.iter_mut().step_by(10) {
        *millis = run.dice.u64(200..TIMEOUT_MILLIS);
    }
    run.tests[50..][..FAILURES].fill((Nature::Fails, 100));
    run.machines[0].slots = run.dice.usize(1..=4);
    for peer in &mut run.machines[1..] {
        let start = run.dice.u64(..3000);
        peer.load = Load {
            millis: start..start + run.dice.u64(..5000),
            slowdown: run.dice.u64(2..=10),
        };
    }
    let run = run.play();
    for (&test, attempt) in &run.verdicts {
        let local = run.tests[test as usize].0.local_outcome().unwrap();
        assert!(attempt.has_outcome(local), "seed {seed}, test {test}");
    }
    assert_eq!(run.failures_reported, run.failures_seen, "seed {seed}");
    run.timeouts
}

fn check_broken_machines(seed: u64) {
    let run = History::random(seed, &MESSY)
        .with_broken(Defect::FailsEverything)
        .play();
    assert!(
        !run.is_invalid && !run.has_dropped_healthy_machine(),
        "seed {seed}"
    );
    // Without local slots, failures stand if no healthy peer passes one of its first tests.
    let has_checker = run.has_local_slots() || run.machines.iter().any(|machine| machine.is_out);
    assert!(
        !has_checker || run.wrong_verdicts().is_empty(),
        "seed {seed}"
    );

    let run = History::random(seed, &MESSY)
        .with_broken(Defect::GoesBad(10))
        .play();
    assert!(
        !run.has_local_slots() || run.wrong_verdicts().is_empty(),
        "seed {seed}"
    );

    // These can give wrong verdicts, within the documented limits, but every run must end.
    let everything = [&MESSY[..], &[Nature::NeedsClient]].concat();
    History::random(seed, &everything)
        .with_broken(Defect::PassesEverything)
        .with_broken(Defect::GoesBad(10))
        .with_broken(Defect::FailsEverything)
        .play();
}

#[test]
fn healthy_machines_give_the_verdicts_of_a_local_run_and_lose_no_failure() {
    sample(0..25).for_each(check_healthy_machines);
}

#[test]
fn busy_machines_give_the_verdicts_of_a_local_run() {
    let timeouts: usize = (0..25).map(check_busy_machines).sum();
    assert!(timeouts > 25, "{timeouts}");
}

#[test]
fn a_broken_machine_causes_no_false_failure() {
    sample(0..25).for_each(check_broken_machines);
}

/// Simulates the worst case for unchecked failures: healthy tests fail on all peers with the same
/// cause as the real failures.
fn check_shared_defect(seed: u64) {
    for check_policy in [CrossCheckPolicy::On, CrossCheckPolicy::Local] {
        let dice = &mut Rng::with_seed(seed);
        let mut pool = [Nature::Passes, Nature::Fails].repeat(10);
        pool.push(Nature::NeedsClient);
        let tests = (0..600).map(|_| (pool[dice.usize(..pool.len())], dice.u64(20..200)));
        let options = SchedulerOptions {
            check_policy,
            ..SchedulerOptions::default()
        };
        let mut run = History::new(seed, options, 2, tests.collect());
        for _ in 0..7 {
            run.add_machine(0, 4, None);
        }
        let run = run.play();
        assert_eq!(run.wrong_verdicts(), [].into(), "seed {seed}");
        assert_eq!(
            run.not_checked.is_empty(),
            check_policy == CrossCheckPolicy::Local,
            "seed {seed}"
        );
    }
}

#[test]
fn a_defect_shared_by_all_peers_only_affects_unchecked_verdicts() {
    sample(0..25).for_each(check_shared_defect);
}

#[test]
fn flaky_failures_are_reported_as_often_as_in_a_local_run() {
    let [alone, shared] = [0, 7].map(|peers| {
        let mut tests = vec![(Nature::Flaky(5), 50); 20_000];
        tests
            .iter_mut()
            .step_by(2)
            .for_each(|test| test.0 = Nature::Fails);
        let mut run = History::new(0, SchedulerOptions::default(), 4, tests);
        for _ in 0..peers {
            run.add_machine(0, 4, None);
        }
        let run = run.play();
        let flaky = run.verdicts.iter().filter(|(test, _)| *test % 2 == 1);
        flaky.filter(|(_, attempt)| !attempt.is_pass()).count()
    });
    // Each run is expected to report 500 flaky failures, with a standard deviation of 22.
    assert!(
        alone.abs_diff(shared) < 90,
        "{alone} alone, and {shared} with peers"
    );
}

#[test]
#[ignore = "slow: .ci/full histories"]
fn the_properties_hold_for_ten_thousand_seeds() {
    for seed in 0..10_000 {
        check_healthy_machines(seed);
        check_busy_machines(seed);
        check_broken_machines(seed);
    }
    (0..500).for_each(check_shared_defect);
}

#[test]
fn a_green_run_executes_each_test_once() {
    for seed in 0..10 {
        let run = History::random(seed, &[Nature::FailsAsExpected]).play();
        assert_eq!(run.executions, run.tests.len(), "seed {seed}");
    }
}

#[test]
fn hangs_on_a_peer_take_little_longer_than_one_timeout() {
    let mut tests = vec![(Nature::Passes, 200); 40];
    tests[30..34].fill((Nature::Hangs, 0));
    let mut run = History::new(0, SchedulerOptions::default(), 4, tests);
    run.timeout_millis = 20_000;
    run.add_machine(0, 30, None);
    let run = run.play();
    assert!(run.timeouts > 4, "no test has hung on the peer");
    assert!(run.millis < 23_000, "{}", run.millis);
}

#[test]
fn a_machine_that_passes_five_known_failures_and_everything_else_makes_the_run_invalid() {
    for known in [4, 5] {
        let mut tests = vec![(Nature::Passes, 1000); 60];
        tests[30..30 + known].fill((Nature::FailsAsExpected, 10));
        let mut run = History::new(0, SchedulerOptions::default(), 1, tests);
        run.add_machine(0, 8, Some(Defect::PassesEverything));
        assert_eq!(run.play().is_invalid, known == 5);
    }
}

/// `benches/fleet.py` measures one of these scenarios with real workers.
#[test]
fn cross_checks_take_a_bounded_share_of_the_time() {
    for (nature, percent, limit) in [
        (Nature::Flaky(1), 100, 1.15),
        (Nature::Fails, 30, 1.5),
        (Nature::Hangs, 1, 1.5),
    ] {
        let dice = &mut Rng::with_seed(0);
        let mut tests = Vec::new();
        for number in 0..3000 {
            let is_odd = number * percent % 100 < percent;
            tests.push((
                if is_odd { nature } else { Nature::Passes },
                dice.u64(950..1050),
            ));
        }
        for workers in [1, 6] {
            let [on, off] = [CrossCheckPolicy::On, CrossCheckPolicy::Off].map(|check_policy| {
                let options = SchedulerOptions {
                    check_policy,
                    ..SchedulerOptions::default()
                };
                let mut run = History::new(0, options, 2, tests.clone());
                run.timeout_millis = 10_000;
                for _ in 0..workers {
                    run.add_machine(0, 60 / workers, None);
                }
                run.play().millis as f64
            });
            println!("{nature:?} on {workers} workers: {:.2}", on / off);
            assert!(on <= limit * off);
        }
    }
}
