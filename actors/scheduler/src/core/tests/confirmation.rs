//! Results of peers that this machine confirms.

use flotilla_messages::Captured;

use super::*;
use crate::options::AUTO_CONFIRMED;

/// Returns a run in which Bob has test 5 as lease 1, and this machine is idle.
fn bob_has_a_test(is_last: bool) -> Run {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.find(plain([5]));
    if is_last {
        run.handle(Input::AllFound);
    }
    run.join(HERE, 1);
    run
}

#[test]
fn a_test_that_skips_itself_on_a_peer_runs_here_as_well() {
    for (here, verdict) in [
        (Outcome::Pass, passed(5).refuting(BOB)),
        (Outcome::Skip, passed(5)),
        (Outcome::Fail, failed(5)),
    ] {
        let mut run = bob_has_a_test(true);
        assert_eq!(run.end(BOB, 1, Outcome::Skip).leases(), [(2, 5, 2)]);
        assert_eq!(run.end(HERE, 2, here).verdicts(), [verdict]);
    }
}

/// Regression: after 20 skips on both machines, a test that fails here was green because the peer had skipped it.
#[test]
fn skips_use_up_no_confirmations_and_are_confirmed_after_any_number_of_failures() {
    for (earlier, last) in [
        (Outcome::Skip, Outcome::Fail),
        (Outcome::Fail, Outcome::Skip),
    ] {
        let enough = u64::from(AUTO_CONFIRMED);
        let mut run = Run::new();
        run.join(BOB, 1);
        run.join(HERE, 1);
        for test in 0..=enough {
            let outcome = if test < enough { earlier } else { last };
            // So that the peer gets the test.
            run.set_credit(HERE, 0);
            run.find(plain([test]));
            run.set_credit(HERE, 1);
            assert_eq!(
                run.end_oldest(BOB, judged(outcome, 100)).verdicts(),
                [],
                "{test}"
            );
            run.end_oldest(HERE, judged(outcome, 100));
        }
    }
}

#[test]
fn a_failure_on_a_peer_is_confirmed_here_before_it_counts() {
    for (here, verdict) in [
        (Outcome::Pass, passed(5).refuting(BOB)),
        (Outcome::Crash, failed(5)),
    ] {
        let mut run = bob_has_a_test(true);
        let effects = run.end(BOB, 1, Outcome::Fail);
        assert_eq!(effects.verdicts(), []);
        assert_eq!(effects.leases(), [(2, 5, 2)]);
        let effects = run.end(HERE, 2, here);
        assert_eq!(effects.verdicts(), [verdict]);
        assert_eq!(effects.last(), Some(&over(&[], true)));
    }
}

#[test]
fn a_test_that_was_denied_something_is_always_confirmed_and_not_held_against_the_peer() {
    let enough = u64::from(AUTO_CONFIRMED);
    let mut run = Run::new();
    run.join(BOB, 1);
    run.join(HERE, 1);
    for test in 0..enough + 5 {
        // So that the peer gets the test.
        run.set_credit(HERE, 0);
        run.find(plain([test]));
        run.set_credit(HERE, 1);
        let mut denied = judged(Outcome::Fail, 100);
        denied.run.output.stderr = Captured::whole("Permission denied");
        assert_eq!(run.end_oldest(BOB, denied).verdicts(), [], "{test}");
        if test < enough {
            run.fail(HERE);
        } else {
            run.pass(HERE);
        }
    }
    let notices = run.all.notices();
    let [only] = notices[..] else {
        panic!("{notices:?}")
    };
    assert!(
        only.starts_with("a test got EACCES on bob only: peers confine tests"),
        "{only}"
    );
}

#[test]
fn a_failure_counts_as_it_is_if_this_machine_runs_no_tests() {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.find(plain([5]));
    assert_eq!(run.fail(BOB).verdicts(), [failed(5).on(BOB)]);
}

#[test]
fn a_failure_counts_as_it_is_if_this_machine_is_lost_during_the_confirmation() {
    let mut run = bob_has_a_test(false);
    run.fail(BOB);
    assert_eq!(run.lose(HERE).verdicts(), [failed(5).on(BOB)]);
}

#[test]
fn a_failure_counts_as_it_is_if_the_run_stops_during_the_confirmation() {
    let mut run = bob_has_a_test(false);
    run.fail(BOB);
    assert_eq!(run.give_up().verdicts(), [failed(5).on(BOB)]);
    assert_eq!(
        run.end(HERE, 2, Outcome::Pass),
        [over(&[], false)],
        "the later result is ignored"
    );
}

#[test]
fn only_the_first_failures_are_confirmed_unless_all_are_to_be() {
    for (confirm_failures, confirmed) in [
        (ConfirmFailures::Auto, 20),
        (ConfirmFailures::All, 30),
        (ConfirmFailures::Off, 0),
    ] {
        let mut run = Run::with(SchedulerOptions {
            confirm_failures,
            ..SchedulerOptions::default()
        });
        run.join(BOB, 30);
        run.find(plain(0..30));
        for lease in 1..=30 {
            run.start(BOB, lease);
        }
        run.join(HERE, 1);
        for lease in 1..=30 {
            run.end(BOB, lease, Outcome::Fail);
        }
        let mut here = 0;
        while !run.open.is_empty() {
            here += 1;
            run.fail(HERE);
        }
        assert_eq!((here, run.all.verdicts().len()), (confirmed, 30));
    }
}

#[test]
fn a_peer_gets_no_more_while_its_first_failures_are_confirmed() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.join(HERE, 3);
    run.find(plain(0..60));
    for _ in 0..2 {
        run.fail(BOB);
        assert_eq!(run.tests_at(BOB).len(), 3);
    }
    while !run.tests_at(BOB).is_empty() {
        run.fail(BOB);
    }
    assert_eq!(run.core.confirmations.held.len(), 5);
    while run.tests_at(BOB).is_empty() {
        run.fail(HERE);
    }
    assert_eq!(run.core.confirmations.held.len(), 2);
}

#[test]
fn a_peer_that_differs_three_times_gets_no_more() {
    let mut run = Run::new();
    run.join(BOB, 4);
    run.find(plain(1..=4));
    for lease in 1..=4 {
        run.start(BOB, lease);
    }
    run.handle(Input::AllFound);
    run.join(HERE, 4);
    let mut last = Effects::default();
    for test in 1..=3 {
        assert_eq!(run.fail(BOB).given(), [(HERE, test, 2)]);
        last = run.pass(HERE);
    }
    assert_eq!(
        last.notices(),
        ["bob gets no more tests: 3 tests failed or were skipped there, but not on this machine"]
    );
    assert!(last.contains(&stop_order(BOB, true)));
    // Bob's test runs here, and Bob's later result does not count.
    assert_eq!(last.given(), [(HERE, 4, 2)]);
    assert_eq!(run.end(BOB, 4, Outcome::Pass), []);
    assert_eq!(run.join(BOB, 4), [stop_order(BOB, false)]);
}
