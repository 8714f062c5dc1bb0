//! Tests that move to idle executors, or get a copy there.

use super::*;

/// Returns a run of two tests, 100 ms after its start. Bob has passed one and has just started the
/// other as lease 2, and this machine is idle.
fn one_runs_on_a_peer(confirm_results: ConfirmResults) -> Run {
    let mut run = Run::with(SchedulerOptions {
        confirm_results,
        ..SchedulerOptions::default()
    });
    run.join(BOB, 3);
    run.find_last(plain([1, 2]));
    run.start(BOB, 1);
    run.at(100).end(BOB, 1, Outcome::Pass);
    run.start(BOB, 2);
    assert_eq!(run.join(HERE, 3), []);
    run
}

#[test]
fn a_late_test_is_doubled_and_the_first_result_counts() {
    for ((winner, won), (loser, lost)) in [((HERE, 3), (BOB, 2)), ((BOB, 2), (HERE, 3))] {
        let mut run = one_runs_on_a_peer(ConfirmResults::Off);
        assert_eq!(run.at(1000).tick(), []);
        assert_eq!(run.at(1200).tick().leases(), [(3, 2, 2)]);
        assert_eq!(run.at(1201).start(HERE, 3), [], "it was told already");
        assert_eq!(run.at(60_000).tick(), [], "nobody else is there");
        let effects = run.at(60_100).end(winner, won, Outcome::Pass);
        assert_eq!(effects.verdicts(), [passed(2).on(winner)]);
        assert_eq!(effects[1..], [withdrawal(loser, &[lost]), over(&[], true)]);
    }
}

#[test]
fn a_failure_of_a_doubled_test_on_a_peer_waits_for_the_double_here() {
    let mut run = one_runs_on_a_peer(ConfirmResults::Auto);
    run.at(1200).tick();
    assert_eq!(run.at(1300).end(BOB, 2, Outcome::Fail), []);
    let effects = run.at(1400).end(HERE, 3, Outcome::Pass);
    assert_eq!(effects.verdicts(), [passed(2).refuting(BOB)]);
}

/// Regression: the test failed as one that cannot run, although a peer was running it.
#[test]
fn a_copy_that_cannot_run_here_leaves_the_one_that_runs() {
    let mut run = one_runs_on_a_peer(ConfirmResults::Off);
    assert_eq!(run.at(11_000).tick().leases(), [(3, 2, 2)]);
    let effects = run.at(11_001).answer(HERE, 3, executor_errors());
    assert!(
        !effects
            .iter()
            .any(|effect| matches!(effect, Effect::Tell(AggregatorMsg::GivenUp(_)))),
        "{effects:?}"
    );
    let effects = run.at(11_002).end(BOB, 2, Outcome::Pass);
    assert_eq!(effects.verdicts(), [passed(2).on(BOB)]);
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

    // When it is suspected again, no other executor takes over the tests that it has started, but
    // others may copy them at once.
    run.at(3300).start(BOB, 3);
    run.at(3400).report(BOB, ExecutorEventKind::Suspected);
    assert_eq!(run.at(3500).join(HERE, 9).leases(), [(4, 3, 1)]);
    assert_eq!(run.at(3600).tick().given(), [(HERE, 1, 2), (HERE, 2, 2)]);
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
    assert_eq!(taken_over(None), []);
    assert_eq!(taken_over(Some(1)), [(4, 3, 1), (5, 2, 1)]);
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
    assert!(matches!(
        effects[..],
        [_, Effect::Assign { executor: HERE, .. }]
    ));
    assert_eq!(effects.leases(), [(3, 2, 1)]);
}

#[test]
fn a_peer_that_does_not_end_a_late_test_of_a_group_is_given_up() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find(plain([1]));
    run.start(BOB, 1);
    run.end(BOB, 1, Outcome::Pass);
    run.find_last(grouped([2]));
    run.start(BOB, 2);
    run.join(HERE, 3);
    assert_eq!(run.at(3000).tick(), []);
    assert_eq!(run.at(60_000).tick(), [withdrawal(BOB, &[2])]);
    // Regression: the time in which the run was paused counted against the peer.
    for second in 600..613 {
        assert_eq!(run.at(second * 1000).tick(), []);
    }
    assert_eq!(
        run.wait(1).notices(),
        ["bob is excluded from the run: it did not stop a withdrawn test"]
    );
    assert_eq!(run.wait(1).leases(), [(3, 2, 2)]);
}
