//! How many peers the scheduler asks for.

use super::*;

const PEER: ExecutorId = ExecutorId(1);

fn with_tests(ids: std::ops::Range<u64>) -> SchedulerCore {
    let mut core = SchedulerCore::default();
    handled(&mut core, found(&ids.collect::<Vec<_>>()));
    handled(&mut core, Input::AllFound);
    core
}

#[test]
fn the_time_left_is_that_of_the_tests_that_have_not_started() {
    let now = Instant::now();
    let mut core = with_tests(0..50);
    core.typical.add(0.1);
    peer(&mut core, PEER, 3 * 2);
    let tenths = |core: &SchedulerCore| (core.time_left(now).unwrap().as_secs_f64() * 10.0).round();
    assert_eq!(tenths(&core), 25.0);
    (1..=2).for_each(|lease| drop(handled(&mut core, started(PEER, lease))));
    assert_eq!(tenths(&core), 24.0);
}

#[test]
fn peers_are_wanted_until_each_test_has_a_slot() {
    let now = Instant::now();
    let mut core = with_tests(0..64);
    assert_eq!(core.peers_wanted(now), Some(4), "of 16 slots");
    peer(&mut core, PEER, 3 * 8);
    assert_eq!(
        core.peers_wanted(now),
        Some(7),
        "of 8 slots, like the first"
    );
    join(&mut core, HERE, 3 * 56);
    assert_eq!(core.peers_wanted(now), Some(0));
    handled(
        &mut core,
        Input::from_executor(PEER, ExecutorEventKind::Ready { credit: 0 }),
    );
    assert_eq!(core.peers_wanted(now), Some(1), "for the one that drains");
}

#[test]
fn short_tests_are_worth_no_peer_until_they_turn_out_to_be_long() {
    let now = Instant::now();
    let mut core = with_tests(0..50);
    core.typical.add(0.01);
    peer(&mut core, PEER, 3);
    handled(&mut core, started(PEER, 1));
    assert_eq!(core.peers_wanted(now), Some(0));
    assert_eq!(
        core.peers_wanted(Instant::now() + Duration::from_secs(2)),
        Some(49)
    );
}

#[test]
fn heavy_tests_want_a_machine_each() {
    let mut core = with_tests(100..110);
    peer(&mut core, PEER, 3 * 64);
    assert_eq!(core.peers_wanted(Instant::now()), Some(9));
}
