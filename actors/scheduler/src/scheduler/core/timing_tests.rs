//! Single histories in which time passes: late tests, suspected and lost peers, the end of a run.

use super::*;

/// Handles an input this many milliseconds after `begun`.
fn at(core: &mut SchedulerCore, begun: Instant, millis: u64, input: Input) -> Vec<Effect> {
    let mut effects = Vec::new();
    core.handle(begun + Duration::from_millis(millis), input, &mut effects);
    effects
}

/// Returns a core with two tests: the peer has run one and has started the other, and this machine is idle.
fn one_runs_on_a_peer(begun: Instant) -> SchedulerCore {
    let mut core = SchedulerCore::default();
    let place = Place::Peer("peer7".into());
    at(
        &mut core,
        begun,
        0,
        Input::Joined {
            executor: BOB,
            place,
            credit: 3,
            max_heavy: 1,
        },
    );
    at(&mut core, begun, 0, found(&[1, 2]));
    at(&mut core, begun, 0, Input::AllFound);
    at(&mut core, begun, 0, started(BOB, 1));
    at(&mut core, begun, 100, ended(BOB, 1, Outcome::Pass));
    at(&mut core, begun, 100, started(BOB, 2));
    let local = Input::Joined {
        executor: HERE,
        place: Place::Local,
        credit: 3,
        max_heavy: 1,
    };
    assert_eq!(at(&mut core, begun, 100, local), []);
    core
}

#[test]
fn a_late_test_is_doubled_and_the_first_result_counts() {
    for first in [HERE, BOB] {
        let begun = Instant::now();
        let mut core = one_runs_on_a_peer(begun);
        assert_eq!(at(&mut core, begun, 1000, Input::Tick), []);
        assert_eq!(
            leases(&at(&mut core, begun, 1200, Input::Tick)),
            [(3, 2, 2)]
        );
        assert_eq!(
            at(&mut core, begun, 1201, started(HERE, 3)),
            [],
            "it was told already"
        );
        assert_eq!(
            at(&mut core, begun, 60_000, Input::Tick),
            [],
            "nobody else is there"
        );
        let (winner, loser) = if first == HERE {
            (3, (BOB, 2))
        } else {
            (2, (HERE, 3))
        };
        let effects = at(
            &mut core,
            begun,
            60_100,
            ended(first, winner, Outcome::Pass),
        );
        assert_eq!(verdicts(&effects).len(), 1);
        let withdraw = Effect::Withdraw {
            executor: loser.0,
            leases: vec![LeaseId(loser.1)],
        };
        assert_eq!(
            effects[1..],
            [
                withdraw,
                Effect::Tell(AggregatorMsg::Over {
                    not_run: Vec::new(),
                    all_found: true
                })
            ]
        );
    }
}

#[test]
fn a_failure_of_a_doubled_test_on_a_peer_waits_for_the_double_here() {
    let begun = Instant::now();
    let mut core = one_runs_on_a_peer(begun);
    at(&mut core, begun, 1200, Input::Tick);
    assert_eq!(at(&mut core, begun, 1300, ended(BOB, 2, Outcome::Fail)), []);
    let effects = at(&mut core, begun, 1400, ended(HERE, 3, Outcome::Pass));
    assert_eq!(verdicts(&effects), [(2, true, Place::Local, Some("peer7"))]);
}

#[test]
fn a_suspected_executor_keeps_what_runs_and_gets_nothing_until_it_is_back() {
    let begun = Instant::now();
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 2);
    handled(&mut core, found(&[1, 2, 3]));
    handled(&mut core, Input::AllFound);
    handled(&mut core, started(BOB, 1));
    let effects = at(
        &mut core,
        begun,
        3000,
        Input::from_executor(BOB, ExecutorEventKind::Suspected),
    );
    assert_eq!(
        effects,
        [Effect::Withdraw {
            executor: BOB,
            leases: vec![LeaseId(2)]
        }]
    );
    let ending = LeaseResult::Withdrawn;
    let answered = Input::from_executor(
        BOB,
        ExecutorEventKind::Finished {
            lease: LeaseId(2),
            ending,
        },
    );
    assert_eq!(at(&mut core, begun, 3100, answered), []);
    let effects = at(
        &mut core,
        begun,
        3200,
        Input::from_executor(BOB, ExecutorEventKind::Recovered),
    );
    assert_eq!(
        leases(&effects),
        [(3, 2, 1)],
        "it was not begun: the first attempt"
    );
    // When it is suspected again, no other executor takes over the tests that it has started, but others may copy them
    // at once.
    at(&mut core, begun, 3300, started(BOB, 3));
    at(
        &mut core,
        begun,
        3400,
        Input::from_executor(BOB, ExecutorEventKind::Suspected),
    );
    let place = Place::Local;
    let joined = Input::Joined {
        executor: HERE,
        place,
        credit: 9,
        max_heavy: 1,
    };
    assert_eq!(leases(&at(&mut core, begun, 3500, joined)), [(4, 3, 1)]);
    let doubled = leases(&at(&mut core, begun, 3600, Input::Tick));
    assert_eq!(
        doubled
            .iter()
            .map(|lease| (lease.1, lease.2))
            .collect::<Vec<_>>(),
        [(1, 2), (2, 2)]
    );
}

#[test]
fn few_tests_are_shared_and_many_come_in_batches() {
    let given = |effects: &[Effect]| -> Vec<(u32, usize)> {
        let of = |effect: &Effect| match effect {
            Effect::Assign { executor, leases } => Some((executor.0, leases.len())),
            _ => None,
        };
        effects.iter().filter_map(of).collect()
    };
    let mut core = SchedulerCore::default();
    peer(&mut core, ExecutorId(1), 9);
    peer(&mut core, ExecutorId(2), 9);
    assert_eq!(
        given(&handled(&mut core, found(&[1, 2, 3, 4, 5, 6, 7, 8]))),
        [(1, 4), (2, 4)]
    );
    let many: Vec<u64> = (10..90).collect();
    assert_eq!(given(&handled(&mut core, found(&many))), [(1, 5), (2, 5)]);
    let first = ExecutorId(1);
    assert_eq!(
        given(&handled(&mut core, ended(first, 1, Outcome::Pass))),
        []
    );
    assert_eq!(
        given(&handled(&mut core, ended(first, 2, Outcome::Pass))),
        [(1, 2)]
    );
}

#[test]
fn leases_beyond_a_lowered_credit_go_back() {
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 4);
    handled(&mut core, found(&[1, 2, 3, 4]));
    for lease in [1, 2] {
        handled(&mut core, started(BOB, lease));
    }
    let effects = handled(
        &mut core,
        Input::from_executor(BOB, ExecutorEventKind::Ready { credit: 1 }),
    );
    let leases_back = vec![LeaseId(4), LeaseId(3)];
    assert_eq!(
        effects,
        [Effect::Withdraw {
            executor: BOB,
            leases: leases_back
        }]
    );
    assert_eq!(core.table.waiting(), 2);
}

#[test]
fn tests_that_had_not_started_on_two_lost_peers_are_not_crashes() {
    let mut core = SchedulerCore::default();
    handled(&mut core, found(&[1, 2]));
    handled(&mut core, Input::AllFound);
    for round in 1..=3 {
        let executor = ExecutorId(round);
        assert_eq!(leases(&peer(&mut core, executor, 2)).len(), 2);
        let here = Input::Joined {
            executor: HERE,
            place: Place::Local,
            credit: 0,
            max_heavy: 1,
        };
        handled(&mut core, here);
        let effects = handled(
            &mut core,
            Input::from_executor(
                executor,
                ExecutorEventKind::Lost {
                    reason: "killed".into(),
                },
            ),
        );
        let notice = format!("lost peer{round}: killed; its 2 tests will run elsewhere");
        assert_eq!(effects, [Effect::notice(notice)]);
    }
}

#[test]
fn peers_that_do_not_answer_do_not_hold_up_a_stop() {
    let begun = Instant::now();
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 1);
    handled(&mut core, found(&[1]));
    at(
        &mut core,
        begun,
        0,
        Input::Stop {
            reason: None,
            kill: false,
        },
    );
    assert_eq!(at(&mut core, begun, 1900, Input::Tick), []);
    assert_eq!(
        at(&mut core, begun, 2000, Input::Tick),
        [Effect::Tell(AggregatorMsg::Over {
            not_run: vec![CaseId(1)],
            all_found: false
        })]
    );
}

/// The test failed as one that cannot run, although a peer was running it.
#[test]
fn a_copy_that_cannot_run_here_leaves_the_one_that_runs() {
    let begun = Instant::now();
    let mut core = one_runs_on_a_peer(begun);
    let given = leases(&at(&mut core, begun, 11_000, Input::Tick));
    let [(copy, test, 2)] = given[..] else {
        panic!("no copy: {given:?}")
    };
    let effects = at(&mut core, begun, 11_001, unable(HERE, copy));
    assert!(
        effects
            .iter()
            .all(|effect| !matches!(effect, Effect::ReadCase(_))),
        "{effects:?}"
    );
    let (first, _) = core
        .leases
        .of(BOB)
        .find(|(_, leased)| leased.started.is_some())
        .unwrap();
    let effects = at(&mut core, begun, 11_002, ended(BOB, first.0, Outcome::Pass));
    assert_eq!(
        verdicts(&effects),
        [(test, true, Place::Peer("peer7".into()), None)]
    );
}

/// Regression: a peer with one job slot kept three long tests while others were idle.
#[test]
fn tests_beyond_the_reported_slots_of_a_peer_are_taken_over() {
    let begun = Instant::now();
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 9);
    at(&mut core, begun, 0, found(&[1, 2, 3]));
    at(&mut core, begun, 0, started(BOB, 1));
    peer(&mut core, ExecutorId(8), 9);
    assert_eq!(at(&mut core, begun, 1000, Input::Tick), []);
    let effects = at(
        &mut core,
        begun,
        1000,
        Input::from_executor(BOB, ExecutorEventKind::Slots(1)),
    );
    assert_eq!(leases(&effects), [(4, 3, 1), (5, 2, 1)]);
}
