//! Tests that move to idle executors.

use std::assert_matches;

use super::*;

/// Regression: a second copy passed, and the hang was never reported.
#[test]
fn a_test_that_has_started_is_never_moved() {
    for tests in [plain([1]), grouped([1])] {
        let mut run = Run::new();
        run.join(BOB, 3);
        run.find_last(tests);
        run.start(BOB, 1);
        run.join(HERE, 3);
        // An early check is not a placement.
        assert_eq!(run.wait(1000).placements(), []);
        assert_eq!(run.report(BOB, ExecutorEventKind::Suspected), []);
        assert_eq!(run.live_leases(BOB), [1]);
    }
}

#[test]
fn a_test_whose_setup_is_running_here_is_not_moved() {
    let mut run = Run::new();
    run.join(HERE, 3);
    run.find_last(plain([1]));
    run.report(HERE, ExecutorEventKind::Preparing(LeaseId(1)));
    run.join(BOB, 3);
    assert_eq!(run.wait(1000), []);
}

#[test]
fn an_idle_local_slot_takes_a_test_back_after_a_round_trip() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find_last(plain([1]));
    run.join(HERE, 3);
    assert_eq!(run.at(200).tick(), []);
    assert_eq!(run.core.local_slots_wanted(), Some(0));
    assert_eq!(run.at(300).tick().given(), [(HERE, 1, 1)]);
    assert_eq!(run.core.local_slots_wanted(), Some(1));
}

/// Regression: stolen tests came back in reverse order, so the longest one started last.
#[test]
fn stolen_tests_come_back_in_their_original_order() {
    let mut run = Run::new();
    run.join(HERE, 3);
    run.find_last(plain([1, 2, 3]));
    run.start(HERE, 1);
    assert_eq!(run.join(BOB, 6).given(), [(BOB, 3, 1), (BOB, 2, 1)]);
    assert_eq!(
        run.at(1000).end(HERE, 1, Outcome::Pass).given(),
        [(HERE, 2, 1)]
    );
}

#[test]
fn a_test_that_was_taken_back_still_fails() {
    for late_answer in [
        LeaseResult::Withdrawn,
        LeaseResult::Judged(judged(Outcome::Pass, 1)),
    ] {
        let mut run = Run::new();
        run.join(BOB, 3);
        run.find_last(plain([1]));
        run.join(HERE, 3);
        assert_eq!(run.at(300).tick().given(), [(HERE, 1, 1)]);
        run.start(HERE, 2);
        assert_eq!(run.answer(BOB, 1, late_answer).verdicts(), []);
        assert_eq!(run.end(HERE, 2, Outcome::Fail).verdicts(), [failed(1)]);
    }
}

#[test]
fn a_heavy_test_is_taken_back_before_this_machine_runs_out_of_tests() {
    let mut run = Run::new();
    run.join(BOB, 1);
    let mut heavy = plain([1]);
    heavy[0].heavy = true;
    run.find(heavy);
    run.join(HERE, 3);
    run.find_last(plain(2..20));
    run.start(HERE, 2);
    assert_eq!(
        run.at(1000).end(HERE, 2, Outcome::Pass).given(),
        [(HERE, 1, 1)]
    );
}

#[test]
fn a_full_peer_gets_no_tests_until_it_has_a_slot() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find_last(plain([1]));
    assert_eq!(
        run.report(BOB, ExecutorEventKind::Slots(0)),
        [withdrawal(BOB, &[1])]
    );
    assert_eq!(run.answer(BOB, 1, LeaseResult::Withdrawn), []);
    assert_eq!(run.wait(1000), []);
    assert_eq!(
        run.report(BOB, ExecutorEventKind::Slots(1)).given(),
        [(BOB, 1, 1)]
    );
}

#[test]
fn a_full_peer_repeats_its_failure() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find_last(plain([1]));
    run.start(BOB, 1);
    run.join(HERE, 3);
    run.report(BOB, ExecutorEventKind::Slots(0));
    assert_eq!(run.end(BOB, 1, Outcome::Fail).given(), [(HERE, 1, 2)]);
    let effects = run.end(HERE, 2, Outcome::Pass);
    assert_matches!(
        &effects[..],
        [.., Effect::Assign { executor: BOB, leases }] if leases[0].uses_extra_slot
    );
}

#[test]
fn a_test_that_does_not_start_moves_to_an_idle_executor() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find_last(plain([1]));
    run.join(ADA, 3);
    assert_eq!(run.wait(5), []);
    assert_eq!(run.wait(6).given(), [(ADA, 1, 1)]);
}

#[test]
fn a_suspected_executor_keeps_what_runs_and_gets_nothing_until_it_is_back() {
    let mut run = Run::new();
    run.join(BOB, 2);
    run.find_last(plain([1, 2, 3]));
    run.start(BOB, 1);
    assert_eq!(
        run.at(3000).report(BOB, ExecutorEventKind::Suspected),
        [withdrawal(BOB, &[2])]
    );
    assert_eq!(run.at(3100).answer(BOB, 2, LeaseResult::Withdrawn), []);
    let effects = run.at(3200).report(BOB, ExecutorEventKind::Recovered);
    assert_eq!(
        effects.leases(),
        [(3, 2, 1)],
        "it was not begun: the first attempt"
    );
}

/// Regression: a peer with one slot kept three long tests while others were idle.
#[test]
fn tests_beyond_the_reported_slots_of_a_peer_are_taken_over() {
    let taken_over = |slots| {
        let mut run = Run::new();
        run.handle(Input::Joined {
            executor: ADA,
            lacks: Vec::new(),
            place: place(ADA),
            credit: 9,
            slots,
            max_heavy: 1,
        });
        run.find(plain([1, 2, 3]));
        run.start(ADA, 1);
        let mut leases = run.join(BOB, 9).leases();
        leases.extend(run.at(1000).tick().leases());
        leases
    };
    assert_eq!(taken_over(3), []);
    assert_eq!(taken_over(1), [(4, 3, 1), (5, 2, 1)]);
}

#[test]
fn a_test_of_a_group_that_waits_at_a_busy_executor_moves_once_it_was_given_back() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find(plain([1]));
    run.start(BOB, 1);
    run.find_last(grouped([2]));
    assert_eq!(
        run.at(5000).join(HERE, 3),
        [withdrawal(BOB, &[2])],
        "it may be starting there"
    );
    let effects = run.at(6000).answer(BOB, 2, LeaseResult::Withdrawn);
    assert_eq!(effects.placements().len(), 1);
    assert_matches!(effects[..], [_, Effect::Assign { executor: HERE, .. }]);
    assert_eq!(effects.leases(), [(3, 2, 1)]);
}

#[test]
fn a_peer_that_does_not_return_a_late_test_of_a_group_is_given_up() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find(plain([1]));
    run.start(BOB, 1);
    run.end(BOB, 1, Outcome::Pass);
    run.find_last(grouped([2]));
    run.join(HERE, 3);
    assert_eq!(run.at(200).tick(), []);
    assert_eq!(run.at(60_000).tick(), [withdrawal(BOB, &[2])]);
    // Regression: the time in which the run was paused counted against the peer.
    for second in 600..613 {
        assert_eq!(run.at(second * 1000).tick(), []);
    }
    assert_eq!(
        run.wait(1).notices(),
        ["bob is excluded from the run: it did not stop a withdrawn test"]
    );
    assert_eq!(run.wait(1).leases(), [(3, 2, 1)]);
}
