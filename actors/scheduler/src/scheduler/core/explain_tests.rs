//! Tests of the explanations of placements, and of the times in verdicts.

use std::time::Instant;

use flotilla_execution::executor::{
    ExecutorEventKind, ExecutorId, Failed, Judged, Lease, LeaseResult,
};
use flotilla_messages::{CaseId, Entry, EventKind, Judgement, Outcome, Output, Place, Times};
use proptest::prelude::*;

use super::*;
use crate::aggregator::AggregatorMsg;
use crate::fake;
use crate::scheduler::{ConfirmFailures, Effect, History, Input};

const HERE: ExecutorId = ExecutorId(0);
const BOB: ExecutorId = ExecutorId(1);

fn bob() -> Place {
    Place::Peer("bob".into())
}

/// A history in which test n took n milliseconds; the duration of test 0 is unknown.
struct Numbers;

impl History for Numbers {
    fn expected(&self, key: u64) -> Option<Duration> {
        (key > 0).then(|| Duration::from_millis(key))
    }
}

struct Bench {
    core: SchedulerCore,
    now: Instant,
    leases: Vec<(ExecutorId, Lease)>,
    placed: Vec<Placement>,
    effects: Vec<Effect>,
}

impl Bench {
    fn new() -> Self {
        let core = SchedulerCore::new(ConfirmFailures::Auto, Box::new(Numbers));
        Self {
            core,
            now: Instant::now(),
            leases: Vec::new(),
            placed: Vec::new(),
            effects: Vec::new(),
        }
    }

    /// Handles an input. Returns the placements that it caused.
    fn input(&mut self, input: Input) -> Vec<Placement> {
        let mut effects = Vec::new();
        self.core.handle(self.now, input, &mut effects);
        let mut placed = Vec::new();
        for effect in &effects {
            match effect {
                Effect::Assign { executor, leases } => {
                    self.leases
                        .extend(leases.iter().map(|&lease| (*executor, lease)));
                }
                Effect::Tell(AggregatorMsg::Event(EventKind::Placed(placement))) => {
                    placed.push((**placement).clone());
                }
                _ => {}
            }
        }
        self.placed.extend(placed.iter().cloned());
        self.effects = effects;
        placed
    }

    fn join(&mut self, executor: ExecutorId, place: Place, credit: usize) -> Vec<Placement> {
        self.input(Input::Joined {
            executor,
            place,
            credit,
            max_heavy: 1,
        })
    }

    fn found(&mut self, tests: &[u64]) -> Vec<Placement> {
        let entry = |&id| Entry {
            id: CaseId(id),
            slow: false,
            heavy: false,
            serial: false,
            group: None,
            history_key: id,
        };
        self.input(Input::Found(tests.iter().map(entry).collect()))
    }

    fn finish(&mut self, at: usize, outcome: Outcome) -> Vec<Placement> {
        let (executor, lease) = self.leases[at];
        self.input(Input::from_executor(
            executor,
            ExecutorEventKind::Finished {
                lease: lease.id,
                ending: judged(outcome),
            },
        ))
    }

    fn start(&mut self, at: usize) {
        let (executor, lease) = self.leases[at];
        let name = Failed::nameless(lease.test, String::new()).name;
        self.input(Input::from_executor(
            executor,
            fake::started(lease.id, name),
        ));
    }

    fn times(&self) -> Times {
        let times = |effect: &Effect| match effect {
            Effect::Tell(AggregatorMsg::Verdict { attempt, .. }) => Some(attempt.times),
            _ => None,
        };
        self.effects.iter().find_map(times).unwrap()
    }

    fn pass(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
    }
}

fn judged(outcome: Outcome) -> LeaseResult {
    let output = Output {
        duration: Duration::from_millis(50),
        ..Output::default()
    };
    let judgement = Judgement { outcome, why: None };
    LeaseResult::Judged(Box::new(Judged::from_output(
        fake::case(CaseId(0), &["true"]),
        output,
        judgement,
    )))
}

fn tests(placed: &[Placement]) -> Vec<u64> {
    placed.iter().map(|placement| placement.test.0).collect()
}

#[test]
fn the_longest_come_first_and_are_said_to_be() {
    let mut bench = Bench::new();
    bench.join(HERE, Place::Local, 2);
    // First there are plenty of tests, and later few.
    let placed = bench.found(&[20, 3000, 40, 900, 0, 10, 11, 12, 13]);
    assert_eq!(tests(&placed), [3000, 900]);
    assert_eq!((placed[0].position, placed[1].position), (1, 3));
    let Why::Next {
        expected: Some(expected),
    } = placed[0].why
    else {
        panic!("{placed:?}")
    };
    assert!((2.5..3.5).contains(&expected.as_secs_f64()), "{expected:?}");
    assert_eq!((&placed[0].place, placed[0].attempt), (&Place::Local, 1));
    let unknown = bench.finish(0, Outcome::Pass);
    assert_eq!(
        (tests(&unknown), &unknown[0].why),
        (vec![0], &Why::Next { expected: None })
    );
    bench.input(Input::AllFound);
    let all: Vec<_> = (1..8)
        .flat_map(|at| bench.finish(at, Outcome::Pass))
        .collect();
    assert!(
        matches!(all.last().unwrap().why, Why::Share { .. }),
        "{all:?}"
    );
}

#[test]
fn lost_unable_and_unconfirmed_leases_are_explained() {
    let mut bench = Bench::new();
    bench.join(HERE, Place::Local, 0);
    bench.join(BOB, bob(), 1);
    bench.found(&[1]);
    bench.input(Input::from_executor(
        BOB,
        ExecutorEventKind::Lost {
            reason: "its link is cut".into(),
        },
    ));
    let placed = bench.input(Input::from_executor(
        HERE,
        ExecutorEventKind::Ready { credit: 1 },
    ));
    assert_eq!(
        placed[0].why,
        Why::Lost {
            at: bob(),
            reason: "its link is cut".into()
        }
    );
    assert_eq!((&placed[0].place, placed[0].attempt), (&Place::Local, 2));

    let mut bench = Bench::new();
    bench.join(BOB, bob(), 1);
    bench.found(&[1]);
    let (executor, lease) = bench.leases[0];
    let ending = LeaseResult::Unable {
        reason: "its disk is full".into(),
    };
    bench.input(Input::from_executor(
        executor,
        ExecutorEventKind::Finished {
            lease: lease.id,
            ending,
        },
    ));
    let placed = bench.join(HERE, Place::Local, 1);
    assert_eq!(
        placed[0].why,
        Why::Unable {
            reasons: vec!["bob: its disk is full".into()]
        }
    );

    let mut bench = Bench::new();
    bench.join(BOB, bob(), 1);
    bench.found(&[1]);
    bench.join(HERE, Place::Local, 1);
    let placed = bench.finish(0, Outcome::Fail);
    assert_eq!(placed[0].why, Why::Confirmation { peer: "bob".into() });
    assert_eq!((&placed[0].place, placed[0].attempt), (&Place::Local, 2));
}

#[test]
fn taken_back_and_duplicated_leases_are_explained() {
    let mut bench = Bench::new();
    bench.join(BOB, bob(), 4);
    bench.found(&[1, 2]);
    bench.input(Input::AllFound);
    bench.start(0);
    bench.input(Input::from_executor(BOB, ExecutorEventKind::Suspected));
    let placed = bench.join(HERE, Place::Local, 4);
    let reason = "it is not responding".into();
    let back = placed
        .iter()
        .find(|placement| placement.test.0 == 1)
        .unwrap();
    assert_eq!(
        back.why,
        Why::TakenBack {
            from: bob(),
            reason
        }
    );
    bench.finish(2, Outcome::Pass);
    // The other test runs at the peer, and this machine is idle.
    bench.pass(60_000);
    let late = bench.input(Input::Tick);
    assert_eq!(
        late[0].why,
        Why::Late {
            at: bob(),
            since: Duration::from_secs(60)
        }
    );

    let mut bench = Bench::new();
    bench.join(BOB, bob(), 9);
    bench.found(&[1000, 1000, 1000, 1000, 1000, 1000, 1000, 1000, 1000]);
    bench.input(Input::AllFound);
    bench.join(HERE, Place::Local, 3);
    let over = bench.input(Input::Tick);
    let all = bench.placed.iter().chain(&over);
    assert!(
        all.into_iter()
            .any(|placement| placement.why == Why::TakenOver { from: bob() })
    );
}

#[test]
fn times_are_what_was_seen_here_and_what_a_peer_says() {
    let mut bench = Bench::new();
    bench.join(HERE, Place::Local, 1);
    bench.found(&[1, 2, 3]);
    bench.pass(30);
    bench.start(0);
    bench.pass(60);
    bench.finish(0, Outcome::Pass);
    let ms = Duration::from_millis;
    assert_eq!(
        bench.times(),
        Times {
            queued: ms(30),
            transfer: ms(0)
        }
    );

    let mut bench = Bench::new();
    bench.join(BOB, bob(), 1);
    bench.found(&[1, 2]);
    for said in [ms(20), ms(1_000_000)] {
        let at = bench.leases.len() - 1;
        bench.pass(100);
        let (executor, lease) = bench.leases[at];
        bench.input(Input::from_executor(
            executor,
            ExecutorEventKind::Queued {
                lease: lease.id,
                queued: said,
            },
        ));
        // A report from another executor does not count.
        bench.input(Input::from_executor(
            HERE,
            ExecutorEventKind::Queued {
                lease: lease.id,
                queued: ms(1),
            },
        ));
        bench.finish(at, Outcome::Pass);
        let queued = said.min(ms(50));
        assert_eq!(
            bench.times(),
            Times {
                queued,
                transfer: ms(50) - queued
            }
        );
    }
}

proptest! {
    /// Each lease is explained once, with its test and attempt.
    #[test]
    fn every_lease_is_explained(steps in prop::collection::vec((0..6_u8, 0..50_usize), 1..120)) {
        let mut bench = Bench::new();
        bench.join(HERE, Place::Local, 3);
        bench.join(BOB, bob(), 6);
        bench.found(&(1..40).collect::<Vec<_>>());
        bench.input(Input::AllFound);
        let mut next = 2;
        for (step, at) in steps {
            let at = at % bench.leases.len();
            match step {
                0 | 1 => drop(bench.finish(at, Outcome::Pass)),
                2 => drop(bench.finish(at, Outcome::Fail)),
                3 => bench.start(at),
                4 => {
                    bench.pass(5_000);
                    bench.input(Input::Tick);
                }
                _ => {
                    bench.input(Input::from_executor(ExecutorId(next - 1), ExecutorEventKind::Lost { reason: "gone".into() }));
                    bench.join(ExecutorId(next), bob(), 6);
                    next += 1;
                }
            }
        }
        let mut given: Vec<_> = bench.leases.iter().map(|(_, lease)| (lease.test.0, lease.attempt)).collect();
        let mut said: Vec<_> = bench.placed.iter().map(|placed| (placed.test.0, placed.attempt)).collect();
        given.sort_unstable();
        said.sort_unstable();
        prop_assert_eq!(given, said);
    }
}
