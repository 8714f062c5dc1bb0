//! Tests of serial tests, with fixed sequences of inputs.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use flotilla_execution::executor::{ExecutorEventKind, Judged, Lease};
use flotilla_messages::{CaseId, Entry, Judgement, Outcome, Output, Place};

use super::*;
use crate::aggregator::AggregatorMsg;
use crate::fake;
use crate::scheduler::{ConfirmFailures, FailureLimit, History, Input};

const HERE: ExecutorId = ExecutorId(0);
/// Tests from this number on are serial.
const SERIAL: u64 = 100;

/// A history in which a test takes as many seconds as its number has units.
struct ByNumber;

impl History for ByNumber {
    fn expected(&self, key: u64) -> Option<Duration> {
        Some(Duration::from_secs(key % 10))
    }
}

/// A run whose executors start each test at once.
struct World {
    core: SchedulerCore,
    running: Vec<(ExecutorId, Lease)>,
    /// The test, its outcome and the number of earlier attempts, for each verdict.
    verdicts: Vec<(u64, bool, usize)>,
}

impl World {
    fn new(credits: &[usize], isolates: bool, tests: &[u64]) -> Self {
        let limit = FailureLimit {
            failures: NonZeroU64::new(2),
            ..FailureLimit::default()
        };
        let core = SchedulerCore::new(ConfirmFailures::Off, Box::new(ByNumber)).with_limit(limit);
        let mut world = Self {
            core,
            running: Vec::new(),
            verdicts: Vec::new(),
        };
        for (executor, &credit) in (0..).map(ExecutorId).zip(credits) {
            let place = if executor == HERE {
                Place::Local
            } else {
                Place::Peer(executor.0.to_string())
            };
            world.handle(Input::Joined {
                executor,
                place,
                credit,
                max_heavy: 1,
            });
        }
        if isolates {
            world.handle(Input::from_executor(
                HERE,
                ExecutorEventKind::IsolatesSerial,
            ));
        }
        let entry = |&id| Entry {
            id: CaseId(id),
            slow: false,
            heavy: false,
            serial: id >= SERIAL,
            group: None,
            history_key: id,
        };
        world.handle(Input::Found(tests.iter().map(entry).collect()));
        world.handle(Input::AllFound);
        world
    }

    fn handle(&mut self, input: Input) {
        let mut effects = Vec::new();
        self.core.handle(Instant::now(), input, &mut effects);
        for effect in effects {
            match effect {
                Effect::Assign { executor, leases } => {
                    for lease in leases {
                        self.running.push((executor, lease));
                        let name = fake::case(lease.test, &["true"]).name;
                        let started = ExecutorEventKind::Started {
                            lease: lease.id,
                            name,
                            timeout: Duration::MAX,
                        };
                        self.handle(Input::from_executor(executor, started));
                    }
                }
                Effect::Tell(AggregatorMsg::Verdict {
                    test,
                    attempt,
                    earlier,
                    ..
                }) => {
                    self.verdicts
                        .push((test.0, attempt.as_expected(), earlier.len()));
                }
                _ => {}
            }
        }
    }

    fn running(&self) -> Vec<u64> {
        self.running.iter().map(|(_, lease)| lease.test.0).collect()
    }

    fn ends(&mut self, test: u64, outcome: Outcome) {
        let at = self
            .running
            .iter()
            .position(|(_, lease)| lease.test.0 == test)
            .unwrap();
        let (executor, lease) = self.running.remove(at);
        let output = Output {
            duration: Duration::from_secs(1),
            ..Output::default()
        };
        let judged = Judged::from_output(
            fake::case(lease.test, &["true"]),
            output,
            Judgement { outcome, why: None },
        );
        let ending = LeaseResult::Judged(Box::new(judged));
        self.handle(Input::from_executor(
            executor,
            ExecutorEventKind::Finished {
                lease: lease.id,
                ending,
            },
        ));
    }
}

#[test]
fn each_executor_runs_one_serial_test_at_a_time_and_the_longest_first() {
    let mut world = World::new(&[3], false, &[101, 108, 103, 1]);
    assert_eq!(world.running(), [108, 1]);
    world.ends(108, Outcome::Pass);
    assert_eq!(world.running(), [1, 103]);
    assert_eq!(
        World::new(&[3, 3], false, &[101, 108, 103]).running(),
        [108, 103]
    );
    assert_eq!(
        World::new(&[3], true, &[101, 108, 103]).running(),
        [108, 103, 101]
    );
}

#[test]
fn a_failure_beside_others_is_followed_by_an_attempt_alone() {
    for (alone, as_expected) in [(Outcome::Pass, true), (Outcome::Fail, false)] {
        let mut world = World::new(&[2], false, &[101, 1]);
        world.ends(101, Outcome::Fail);
        assert_eq!((world.running(), &*world.verdicts), (vec![1], &[][..]));
        world.ends(1, Outcome::Pass);
        assert!(world.running[0].1.alone);
        world.ends(101, alone);
        assert_eq!(world.verdicts, [(1, true, 0), (101, as_expected, 1)]);
    }
}

#[test]
fn a_failure_without_company_counts_unless_it_had_a_namespace() {
    let mut world = World::new(&[2], false, &[101]);
    world.ends(101, Outcome::Fail);
    assert_eq!(world.verdicts, [(101, false, 0)]);
    let mut world = World::new(&[2], true, &[101]);
    world.ends(101, Outcome::Fail);
    world.ends(101, Outcome::Fail);
    assert_eq!(world.verdicts, [(101, false, 1)]);
}

#[test]
fn near_the_failure_limit_the_executor_is_emptied_for_the_attempt_alone() {
    let mut world = World::new(&[2], false, &[101, 9, 4, 2, 1]);
    world.ends(9, Outcome::Fail);
    world.ends(101, Outcome::Fail);
    assert_eq!(world.running(), [4]);
    world.ends(4, Outcome::Pass);
    assert_eq!(world.running(), [101]);
    world.ends(101, Outcome::Pass);
    assert_eq!(world.running(), [2, 1]);
}
