//! Simulated runs on pools in which a minority of the machines gives wrong results.
//! `flotilla-simulator` has such machines too, but its runs are too short for sampling.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, VecDeque};

use fastrand::Rng;
use flotilla_messages::{Expectation, PeerRole, PeerUpdate};

use super::*;

/// How a machine is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    FailsEverything,
    PassesEverything,
    /// Fails everything after this many tests.
    GoesBad(usize),
    /// Fails everything from this millisecond on, like all machines that share a broken file
    /// server.
    GoesBadAt(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nature {
    Passes,
    Fails,
    FailsAsExpected,
}

struct Machine {
    place: Place,
    slots: usize,
    defect: Option<Defect>,
    waiting: VecDeque<Lease>,
    running: usize,
    started: usize,
    /// The number of its results that were wrong, and of those that were unexpected too.
    wrong: usize,
    wrong_and_unexpected: usize,
    is_out: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Happening {
    Joins,
    Ends { lease: u64, test: u64, passes: bool },
    Tick,
}

/// One run, with all that is known of it.
struct History {
    core: SchedulerCore,
    begun: Instant,
    millis: u64,
    agenda: BinaryHeap<Reverse<(u64, usize, Happening)>>,
    tests: Vec<(Nature, u64)>,
    machines: Vec<Machine>,
    /// For each test, the machine of its verdict, and whether it passed there.
    verdicts: BTreeMap<u64, (Place, bool)>,
    /// The tests that have run on each machine, with whether they passed.
    results: BTreeSet<(u64, bool, usize)>,
    executions: usize,
    is_invalid: bool,
    is_over: bool,
}

impl History {
    /// Plays the run of a seed. In a `healthy` one, all machines are sound and all tests end as
    /// expected.
    fn play(seed: u64, healthy: bool) -> Self {
        let dice = &mut Rng::with_seed(seed);
        let failing = if healthy {
            0
        } else {
            [0, 1, 10, 30][dice.usize(..4)]
        };
        let known = [0, 5, 30][dice.usize(..3)];
        let nature = |dice: &mut Rng| match dice.u32(..100) {
            number if number < failing => Nature::Fails,
            number if number < failing + known => Nature::FailsAsExpected,
            _ => Nature::Passes,
        };
        let tests = (0..dice.usize(200..700)).map(|_| (nature(dice), dice.u64(20..200)));
        let mut history = Self {
            core: SchedulerCore::new(SchedulerOptions::default()),
            begun: Instant::now(),
            millis: 0,
            agenda: BinaryHeap::new(),
            tests: tests.collect(),
            machines: Vec::new(),
            verdicts: BTreeMap::new(),
            results: BTreeSet::new(),
            executions: 0,
            is_invalid: false,
            is_over: false,
        };
        history.add_machines(dice, healthy);
        if seed.is_multiple_of(4) {
            history.break_together(dice.u64(2000..6000));
        }
        history.handle(Input::Found(plain(0..history.tests.len() as u64)));
        history.handle(Input::AllFound);
        history.agenda.push(Reverse((100, 0, Happening::Tick)));
        while !history.is_over {
            let Reverse((millis, machine, happening)) = history.agenda.pop().unwrap();
            assert!(millis < 1_000_000, "the run of seed {seed} does not end");
            history.millis = millis;
            history.happen(machine, happening);
        }
        history
    }

    /// Adds this machine and the peers. Without local slots, the sound ones are a majority at all
    /// times.
    fn add_machines(&mut self, dice: &mut Rng, healthy: bool) {
        let local_slots = [0, 0, 1, 4][dice.usize(..4)];
        self.add_machine(0, local_slots, None);
        let wrong = if healthy { 0 } else { dice.usize(1..=2) };
        let mut majority_at = 0;
        for number in 0..wrong + dice.usize(1..=4) {
            let joins = dice.u64(..1000);
            if number <= wrong && local_slots == 0 {
                majority_at = majority_at.max(joins);
            }
            self.add_machine(joins, dice.usize(1..=4), None);
        }
        for _ in 0..wrong {
            let defect = [
                Defect::FailsEverything,
                Defect::PassesEverything,
                Defect::GoesBad(dice.usize(1..60)),
            ][dice.usize(..3)];
            let joins = majority_at + dice.u64(1..2000);
            self.add_machine(joins, dice.usize(1..=4), Some(defect));
        }
    }

    /// Makes all wrong machines go bad at the same time.
    fn break_together(&mut self, millis: u64) {
        for machine in &mut self.machines {
            if machine.defect.is_some() {
                machine.defect = Some(Defect::GoesBadAt(millis));
            }
        }
    }

    fn add_machine(&mut self, joins: u64, slots: usize, defect: Option<Defect>) {
        let number = self.machines.len();
        self.agenda.push(Reverse((joins, number, Happening::Joins)));
        self.machines.push(Machine {
            place: match number {
                0 => Place::Local,
                _ => Place::Peer(format!("m{number}")),
            },
            slots,
            defect,
            waiting: VecDeque::new(),
            running: 0,
            started: 0,
            wrong: 0,
            wrong_and_unexpected: 0,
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
                    credit: 3 * machine.slots,
                    slots: Some(machine.slots),
                    max_heavy: 1,
                    lacks: Vec::new(),
                };
                self.handle(joined);
            }
            Happening::Ends { .. } if machine.is_out => {}
            Happening::Ends {
                lease,
                test,
                passes,
            } => {
                machine.running -= 1;
                let (nature, millis) = self.tests[test as usize];
                let mut result = judged(if passes { Outcome::Pass } else { Outcome::Fail }, millis);
                if nature == Nature::FailsAsExpected {
                    result.case.expectation = Expectation {
                        outcomes: vec![Outcome::Fail],
                        reason: None,
                        doubt: None,
                    };
                }
                let ending = LeaseResult::Judged(result);
                if passes != (nature == Nature::Passes) {
                    machine.wrong += 1;
                    machine.wrong_and_unexpected +=
                        usize::from(ending.as_expected() == Some(false));
                }
                self.results.insert((test, passes, number));
                let lease = LeaseId(lease);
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
            && machine.running < machine.slots
            && let Some(lease) = machine.waiting.pop_front()
        {
            machine.running += 1;
            machine.started += 1;
            self.executions += 1;
            let test = lease.test.0;
            let (nature, millis) = self.tests[test as usize];
            let (passes, millis) = match machine.defect {
                Some(Defect::PassesEverything) => (true, 2),
                Some(Defect::FailsEverything) => (false, 2),
                Some(Defect::GoesBad(after)) if machine.started > after => (false, 2),
                Some(Defect::GoesBadAt(time)) if self.millis >= time => (false, 2),
                _ => (nature == Nature::Passes, millis),
            };
            let ends = Happening::Ends {
                lease: lease.id.0,
                test,
                passes,
            };
            self.agenda
                .push(Reverse((self.millis + millis, number, ends)));
            let started = fake::started(lease.id, fake::name(lease.test));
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
                    self.machines[executor.0 as usize].waiting.extend(leases);
                    assigned.push(executor.0 as usize);
                }
                Effect::Withdraw { executor, leases } => {
                    let waiting = &mut self.machines[executor.0 as usize].waiting;
                    let (gone, kept): (VecDeque<Lease>, _) = waiting
                        .drain(..)
                        .partition(|lease| leases.contains(&lease.id));
                    *waiting = kept;
                    returned.extend(gone.iter().map(|lease| (executor, lease.id)));
                }
                Effect::Tell(message) => self.told(message),
                Effect::StopExecutor { .. } => {}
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
            AggregatorMsg::Verdict { test, attempt, .. } => {
                let verdict = (attempt.place.clone(), attempt.is_pass());
                assert!(self.verdicts.insert(test.0, verdict).is_none());
            }
            AggregatorMsg::Event(EventKind::Peer(PeerUpdate {
                peer,
                role: PeerRole::Out { .. },
            })) => {
                let place = Place::Peer(peer);
                let mut machines = self.machines.iter_mut();
                let machine = machines.find(|machine| machine.place == place).unwrap();
                machine.is_out = true;
                machine.waiting.clear();
            }
            AggregatorMsg::Event(EventKind::Stopping(StopReason::WrongResults)) => {
                self.is_invalid = true;
            }
            AggregatorMsg::Over { .. } => self.is_over = true,
            _ => {}
        }
    }

    /// Checks that each verdict of a discredited machine was reproduced by one that is still in the
    /// run, and that none of its false failures stands.
    fn check_verdicts(&self, seed: u64) {
        for (&test, (place, passes)) in &self.verdicts {
            let is_out = |machine: &Machine| machine.is_out && machine.place == *place;
            let agreeing = self
                .results
                .range((test, *passes, 0)..=(test, *passes, usize::MAX));
            let mut agreeing = agreeing.map(|&(.., number)| &self.machines[number]);
            assert!(
                !self.machines.iter().any(is_out) || agreeing.any(|machine| !machine.is_out),
                "seed {seed}: the verdict of test {test} rests on {place} alone"
            );
            let is_false_failure = !passes && self.tests[test as usize].0 == Nature::Passes;
            assert!(
                !(is_false_failure && self.machines.iter().any(is_out)),
                "seed {seed}: the false failure of test {test} on {place} stands"
            );
        }
    }
}

fn check_wrong_machines(seeds: impl Iterator<Item = u64> + Clone) {
    let histories = seeds.clone().count();
    let (mut went_bad, mut missed, mut invalid) = (0, 0, 0);
    for seed in seeds {
        let history = History::play(seed, false);
        for machine in &history.machines {
            let is_caught = machine.is_out || history.is_invalid;
            match machine.defect {
                None => assert!(!machine.is_out, "seed {seed}: {} is sound", machine.place),
                // Fewer wrong results are put down to flaky tests.
                Some(Defect::FailsEverything) if machine.wrong >= 3 && !is_caught => {
                    let mut verdicts = history.verdicts.iter();
                    let counted = verdicts.any(|(&test, (place, _))| {
                        *place == machine.place && history.tests[test as usize].0 == Nature::Passes
                    });
                    // Results that come after a withdrawal are never looked at.
                    assert!(!counted && machine.wrong < 3 + machine.slots, "seed {seed}");
                }
                Some(Defect::GoesBad(_) | Defect::GoesBadAt(_))
                    if machine.wrong_and_unexpected > 0 =>
                {
                    went_bad += 1;
                    missed += u64::from(machine.wrong_and_unexpected >= 50 && !is_caught);
                }
                Some(_) => {}
            }
        }
        invalid += u64::from(history.is_invalid);
        if !history.is_invalid {
            history.check_verdicts(seed);
            assert_eq!(history.verdicts.len(), history.tests.len(), "seed {seed}");
        }
    }
    println!(
        "{histories} histories, {invalid} invalid; {went_bad} machines went bad, {missed} were missed"
    );
    assert!(went_bad > 0 && invalid > 0 && 100 * missed <= went_bad);
}

#[test]
fn wrong_machines_are_discredited_and_none_of_their_results_counts_unconfirmed() {
    // In the last two, the verdicts of one machine are audited while another one goes bad, or joins
    // and fails everything.
    check_wrong_machines((0..100).chain([615, 7373]));
}

#[test]
#[ignore = "slow: .ci/full histories"]
fn wrong_machines_are_discredited_in_ten_thousand_histories() {
    check_wrong_machines(0..10_000);
}

#[test]
fn a_green_run_has_two_percent_more_executions_and_three_for_each_peer() {
    for seed in 0..100 {
        let history = History::play(seed, true);
        let tests = history.tests.len();
        let limit = tests + tests / 50 + 3 * (history.machines.len() - 1);
        assert!(
            history.executions <= limit,
            "seed {seed}: {} of {limit}",
            history.executions
        );
        assert_eq!(history.verdicts.len(), tests);
    }
}
