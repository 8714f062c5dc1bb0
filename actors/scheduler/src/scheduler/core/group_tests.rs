//! Tests of groups, of which one test runs at a time.

use flotilla_messages::TestGroup;

use super::*;

/// Finds tests of one group.
fn grouped(ids: &[u64]) -> Input {
    let group = Some(TestGroup::named("db"));
    let entry = |&id| Entry {
        id: CaseId(id),
        slow: false,
        heavy: false,
        serial: false,
        group,
        history_key: 0,
    };
    Input::Found(ids.iter().map(entry).collect())
}

fn at(core: &mut SchedulerCore, begun: Instant, seconds: u64, input: Input) -> Vec<Effect> {
    let mut effects = Vec::new();
    core.handle(begun + Duration::from_secs(seconds), input, &mut effects);
    effects
}

fn given_back(executor: ExecutorId, lease: u64) -> Input {
    let ending = LeaseResult::Withdrawn;
    Input::from_executor(
        executor,
        ExecutorEventKind::Finished {
            lease: LeaseId(lease),
            ending,
        },
    )
}

#[test]
fn others_run_while_a_test_waits_for_its_group() {
    let mut core = SchedulerCore::default();
    handled(&mut core, grouped(&[1, 2, 3]));
    handled(&mut core, found(&[4, 5, 6]));
    assert_eq!(
        leases(&join(&mut core, HERE, 3)),
        [(1, 1, 1), (2, 4, 1), (3, 5, 1)]
    );
    assert_eq!(leases(&handled(&mut core, finish(2))), [(4, 6, 1)]);
    let effects = handled(&mut core, finish(1));
    assert!(
        matches!(&effects[..], [.., Effect::Assign { leases, .. }] if leases[0].test == CaseId(2) && leases[0].urgent)
    );
}

#[test]
fn a_test_that_waits_at_a_busy_executor_moves_once_it_was_given_back() {
    let mut core = SchedulerCore::default();
    let begun = Instant::now();
    at(
        &mut core,
        begun,
        0,
        Input::Joined {
            executor: BOB,
            place: Place::Peer("bob".into()),
            credit: 3,
            max_heavy: 1,
        },
    );
    at(&mut core, begun, 0, found(&[1]));
    at(&mut core, begun, 0, started(BOB, 1));
    at(&mut core, begun, 0, grouped(&[2]));
    at(&mut core, begun, 0, Input::AllFound);
    let here = Input::Joined {
        executor: HERE,
        place: Place::Local,
        credit: 3,
        max_heavy: 1,
    };
    let withdraw = Effect::Withdraw {
        executor: BOB,
        leases: vec![LeaseId(2)],
    };
    assert_eq!(
        at(&mut core, begun, 5, here),
        [withdraw],
        "it may be starting there"
    );
    let effects = at(&mut core, begun, 6, given_back(BOB, 2));
    assert!(
        matches!(&effects[..], [Effect::Tell(AggregatorMsg::Event(EventKind::Placed(_))), Effect::Assign { executor: HERE, leases }] if leases[0].test == CaseId(2))
    );
    assert_eq!(leases(&effects), [(3, 2, 1)]);
}

#[test]
fn a_peer_that_does_not_end_a_late_test_is_given_up() {
    let mut core = SchedulerCore::default();
    let begun = Instant::now();
    at(
        &mut core,
        begun,
        0,
        Input::Joined {
            executor: BOB,
            place: Place::Peer("bob".into()),
            credit: 3,
            max_heavy: 1,
        },
    );
    at(&mut core, begun, 0, found(&[1]));
    at(&mut core, begun, 0, started(BOB, 1));
    at(&mut core, begun, 0, ended(BOB, 1, Outcome::Pass));
    at(&mut core, begun, 0, grouped(&[2]));
    at(&mut core, begun, 0, Input::AllFound);
    at(&mut core, begun, 0, started(BOB, 2));
    at(
        &mut core,
        begun,
        0,
        Input::Joined {
            executor: HERE,
            place: Place::Local,
            credit: 3,
            max_heavy: 1,
        },
    );
    assert_eq!(at(&mut core, begun, 3, Input::Tick), []);
    let withdraw = Effect::Withdraw {
        executor: BOB,
        leases: vec![LeaseId(2)],
    };
    assert_eq!(at(&mut core, begun, 60, Input::Tick), [withdraw]);
    // Regression: the time in which the run was paused counted against the peer.
    for second in 600..613 {
        assert_eq!(at(&mut core, begun, second, Input::Tick), []);
    }
    let effects = at(&mut core, begun, 613, Input::Tick);
    assert_eq!(
        notices(&effects),
        ["bob gets no more tests: it does not end a test that was withdrawn"]
    );
    assert_eq!(leases(&at(&mut core, begun, 614, Input::Tick)), [(3, 2, 2)]);
}
