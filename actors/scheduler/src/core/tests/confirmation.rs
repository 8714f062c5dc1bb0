//! Results of peers that are confirmed on another machine.

use flotilla_messages::Captured;

use super::*;
use crate::core::ballot::Class;
use crate::core::confirm::MAX_BACKLOG;
use crate::core::trust::MAX_OVERRULED;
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

/// Regression: after 20 skips on both machines, a test that fails here was green because the peer
/// had skipped it.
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
fn a_held_failure_counts_when_the_run_stops_only_if_its_peer_has_passed_a_test() {
    for (passes, verdicts) in [(0, vec![]), (1, vec![failed(5).on(BOB)])] {
        let mut run = Run::new();
        run.join(BOB, 1);
        run.join(HERE, 1);
        count_confirmed(&mut run, 0..passes, Outcome::Pass);
        run.set_credit(HERE, 0);
        run.find(plain([5]));
        run.set_credit(HERE, 1);
        run.fail(BOB);
        assert_eq!(run.give_up().verdicts(), verdicts);
    }
}

#[test]
fn the_failures_of_a_peer_that_was_alone_are_checked_when_another_joins() {
    let mut run = Run::new();
    run.join(HERE, 0);
    run.join(ADA, 1);
    run.find(plain(0..4));
    for _ in 0..4 {
        assert_eq!(run.fail(ADA).verdicts().len(), 1);
    }
    run.lose(ADA);
    run.join(BOB, 1);
    run.handle(Input::AllFound);
    while !run.all.ends_run() {
        run.pass(BOB);
    }
    assert!(is_invalid(&run));
}

/// Regression: the run was reported as broken, whereas it would have passed without Bob.
#[test]
fn losing_the_last_peer_before_it_has_audited_anything_ends_the_run_normally() {
    let mut run = Run::new();
    run.join(HERE, 0);
    run.join(ADA, 1);
    run.find(plain([5]));
    assert_eq!(run.pass(ADA).verdicts(), [passed(5).on(ADA)]);
    run.lose(ADA);
    run.join(BOB, 1);
    run.handle(Input::AllFound);
    assert_eq!(run.tests_at(BOB).len(), 1);
    run.lose(BOB);

    let effects = run.lose(HERE);
    assert_eq!(effects.last(), Some(&over(&[], true)));
    assert!(!effects.is_stuck(), "{effects:?}");
}

#[test]
fn a_confirmed_failure_is_not_rerun_on_a_peer_that_may_pass_everything() {
    let reruns = Reruns {
        count: Some(1),
        max_tests: 10,
        ..Reruns::default()
    };
    let mut run = Run::with(SchedulerOptions {
        reruns,
        ..SchedulerOptions::default()
    });
    run.join(ADA, 1);
    run.find_last(plain([5]));
    run.join(BOB, 1);
    run.fail(ADA);
    let stranger = ExecutorId(9);
    run.join_at(Place::Peer("eve".into()), stranger, 8);
    assert_eq!(run.fail(BOB).given(), [(BOB, 5, 3)]);
}

/// Gives Bob one test after the other, which ends in the same way on both machines. Returns how
/// many ran here too.
fn count_confirmed(run: &mut Run, tests: std::ops::Range<u64>, outcome: Outcome) -> usize {
    let mut confirmed = 0;
    for test in tests {
        // So that the peer gets the test.
        run.set_credit(HERE, 0);
        run.find(plain([test]));
        run.set_credit(HERE, 1);
        if run
            .end_oldest(BOB, judged(outcome, 100))
            .verdicts()
            .is_empty()
        {
            confirmed += 1;
            run.end_oldest(HERE, judged(outcome, 100));
        }
    }
    confirmed
}

#[test]
fn the_first_results_and_a_sample_are_confirmed() {
    for (confirm_results, passes, failures) in [
        (ConfirmResults::Auto, 3 + 2, 20 + 4),
        (ConfirmResults::All, 3 + 2, 40),
        (ConfirmResults::Off, 0, 0),
    ] {
        let mut run = Run::with(SchedulerOptions {
            confirm_results,
            ..SchedulerOptions::default()
        });
        run.join(BOB, 1);
        run.join(HERE, 1);
        assert_eq!(count_confirmed(&mut run, 0..130, Outcome::Pass), passes);
        assert_eq!(count_confirmed(&mut run, 200..240, Outcome::Fail), failures);
    }
}

#[test]
fn all_failures_of_a_peer_are_confirmed_until_it_has_passed_a_test() {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.join(HERE, 1);
    assert_eq!(count_confirmed(&mut run, 0..40, Outcome::Fail), 40);
}

/// Returns a run in which Bob was just discredited, after six passes of which three have counted
/// unconfirmed.
fn bob_is_discredited() -> Run {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.join(HERE, 1);
    count_confirmed(&mut run, 0..6, Outcome::Pass);
    for test in 6..9 {
        run.set_credit(HERE, 0);
        run.find(plain([test]));
        run.set_credit(HERE, 1);
        run.fail(BOB);
        run.pass(HERE);
    }
    run.handle(Input::AllFound);
    run
}

fn is_invalid(run: &Run) -> bool {
    let stop = Effect::event(EventKind::Stopping(StopReason::WrongResults));
    run.all.contains(&stop)
}

#[test]
fn the_verdicts_of_a_discredited_peer_stand_if_they_are_reproduced() {
    let mut run = bob_is_discredited();
    assert_eq!(run.tests_at(HERE), [3]);
    // A flaky test does not make the run invalid.
    run.fail(HERE);
    for _ in 0..3 {
        assert_eq!(run.pass(HERE).verdicts(), []);
    }
    assert!(run.all.ends_run() && !is_invalid(&run));
}

#[test]
fn a_run_is_invalid_if_such_a_verdict_is_wrong_or_not_checked() {
    let mut wrong = bob_is_discredited();
    while !wrong.all.ends_run() {
        wrong.fail(HERE);
    }
    assert!(is_invalid(&wrong));

    let mut stopped = bob_is_discredited();
    stopped.interrupt(false);
    let lease = stopped.live_leases(HERE)[0];
    assert!(
        stopped
            .answer(HERE, lease, LeaseResult::Withdrawn)
            .ends_run()
    );
    assert!(is_invalid(&stopped));
}

/// Finds a test while the `others` have no credit, so that they don't get it.
fn find_without(run: &mut Run, test: u64, others: &[ExecutorId]) {
    for &other in others {
        run.set_credit(other, 0);
    }
    run.find(plain([test]));
    for &other in others {
        run.set_credit(other, 1);
    }
}

/// Overrules a peer until it is considered unreliable.
fn discredit(run: &mut Run, peer: &str) {
    for _ in 0..MAX_OVERRULED {
        run.core.overrule(peer, &mut Vec::new());
    }
}

/// Answers the leases of these executors until none is left.
fn finish_all(run: &mut Run, outcomes: &[(ExecutorId, Outcome)]) {
    let is_busy = |run: &Run, executor| !run.live_leases(executor).is_empty();
    while let Some(&(executor, outcome)) = outcomes.iter().find(|(id, _)| is_busy(run, *id)) {
        run.end_oldest(executor, judged(outcome, 100));
    }
}

/// Regression: Ada's failure of the test was enough, although she may have broken like Bob.
#[test]
fn one_remaining_peer_cannot_vouch_for_a_failure_of_a_discredited_one() {
    let mut run = Run::new();
    let eve = ExecutorId(9);
    run.join(HERE, 0);
    run.join(ADA, 1);
    run.join(BOB, 1);
    run.join_at(Place::Peer("eve".into()), eve, 1);
    let everywhere = |outcome| [(ADA, outcome), (BOB, outcome), (eve, outcome)];
    run.find(plain(0..12));
    finish_all(&mut run, &everywhere(Outcome::Pass));
    // The last of these failures is not sampled, so it rests on Bob alone.
    for test in 100..=100 + u64::from(AUTO_CONFIRMED) {
        find_without(&mut run, test, &[ADA, eve]);
        finish_all(&mut run, &everywhere(Outcome::Fail));
    }
    run.lose(eve);
    discredit(&mut run, "bob");
    run.handle(Input::AllFound);
    while !run.all.ends_run() {
        let audits = run.core.confirmations.open.iter();
        let mut audited = audits.filter(|(_, audit)| audit.lease.is_some());
        let is_failure = audited.any(|(_, audit)| audit.class == Class::Unexpected);
        if is_failure {
            run.fail(ADA);
        } else {
            run.pass(ADA);
        }
    }
    assert!(is_invalid(&run));
    let notices = run.all.notices();
    let is_accurate = |notice: &&str| notice.contains("1 could not be checked");
    assert!(notices.iter().any(is_accurate), "{notices:?}");
}

#[test]
fn a_failure_that_one_peer_seconded_is_audited_again_if_either_peer_is_discredited() {
    for discredited in ["ada", "bob"] {
        let mut run = Run::new();
        run.join(HERE, 0);
        run.join(BOB, 1);
        run.find(plain([5]));
        assert_eq!(run.fail(BOB).verdicts(), [failed(5).on(BOB)]);
        run.join(ADA, 1);
        run.fail(ADA);
        assert!(run.core.confirmations.is_empty());
        discredit(&mut run, discredited);
        assert!(!run.core.confirmations.is_empty(), "{discredited}");
    }
}

#[test]
fn an_audit_that_agrees_is_not_held_against_the_peer_when_the_second_auditor_leaves() {
    let mut run = Run::new();
    let eve = ExecutorId(9);
    run.join(HERE, 0);
    run.join(BOB, 3);
    run.find(plain(0..3));
    finish_all(&mut run, &[(BOB, Outcome::Fail)]);
    run.join(ADA, 3);
    run.join_at(Place::Peer("eve".into()), eve, 1);
    finish_all(&mut run, &[(ADA, Outcome::Fail)]);
    run.lose(eve);
    run.handle(Input::AllFound);
    finish_all(&mut run, &[(ADA, Outcome::Fail)]);
    assert!(run.all.ends_run() && !is_invalid(&run));
}

#[test]
fn a_peer_confirms_failures_while_this_machine_is_behind_but_is_no_witness_for_them() {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.join(HERE, 1);
    count_confirmed(&mut run, 0..3, Outcome::Pass);
    count_confirmed(&mut run, 10..10 + u64::from(AUTO_CONFIRMED), Outcome::Fail);
    run.join(ADA, 1);
    for test in 50..53 {
        find_without(&mut run, test, &[BOB, HERE]);
        finish_all(&mut run, &[ADA, BOB, HERE].map(|id| (id, Outcome::Pass)));
    }

    // This machine answers nothing, so Bob's samples pile up until Ada gets one.
    let mut test = 100;
    while run.tests_at(ADA).is_empty() {
        test += 1;
        assert!(test < 500, "no sample went to Ada");
        find_without(&mut run, test, &[ADA]);
        finish_all(&mut run, &[(BOB, Outcome::Fail)]);
    }
    assert_eq!(run.core.confirmations.waiting(), MAX_BACKLOG);
    assert_eq!(run.fail(ADA).verdicts(), [failed(test).on(BOB)]);

    discredit(&mut run, "bob");
    let mut audited = run.core.confirmations.open.keys();
    assert!(audited.any(|&index| run.core.table.id(index) == CaseId(test)));
}

/// Returns a run without local slots whose only test has failed on Ada and passed on Bob.
fn two_peers_disagree() -> Run {
    let mut run = Run::new();
    run.join(ADA, 1);
    run.find_last(plain([5]));
    run.join(BOB, 1);
    assert_eq!(run.fail(ADA).given(), [(BOB, 5, 2)]);
    run.pass(BOB);
    run
}

#[test]
fn two_peers_that_disagree_give_no_verdict_unless_the_test_is_flaky() {
    let mut run = two_peers_disagree();
    run.fail(ADA);
    let effects = run.pass(BOB);
    assert!(effects.verdicts().is_empty() && effects.ends_run());
    assert!(effects.infra_errors()[0].1.contains("disagree"));

    let verdicts = two_peers_disagree().pass(ADA).verdicts();
    assert_eq!(verdicts, [passed(5).on(BOB).refuting(ADA)]);
}

#[test]
fn a_result_waits_for_a_peer_that_is_joining_but_not_for_ever() {
    let mut run = Run::new();
    run.announce_joining_peers();
    run.join(ADA, 1);
    run.find_last(plain([5]));
    assert_eq!(run.fail(ADA).verdicts(), []);
    let effects = run.wait(30);
    assert_eq!(effects.verdicts(), [failed(5).on(ADA)]);
    assert!(effects.notices()[0].starts_with("nothing was cross-checked"));
}

/// Regression: the run was reported as broken, although every test had its verdict.
#[test]
fn losing_the_last_peer_while_only_confirmations_remain_ends_the_run_normally() {
    let mut run = Run::new();
    run.announce_joining_peers();
    run.join(ADA, 1);
    run.find_last(plain([5]));
    assert_eq!(run.pass(ADA).verdicts(), []);

    let effects = run.lose(ADA);
    assert_eq!(effects.verdicts(), [passed(5).on(ADA)]);
    assert_eq!(effects.last(), Some(&over(&[], true)));
    assert!(!effects.is_stuck(), "{effects:?}");
    let notices = effects.notices();
    assert!(notices[1].starts_with("nothing was cross-checked"));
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
    assert_eq!(run.core.confirmations.open.len(), 5);
    while run.tests_at(BOB).is_empty() {
        run.fail(HERE);
    }
    assert_eq!(run.core.confirmations.open.len(), 2);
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
        ["bob is excluded from the run: 3 of its results differed from those of other machines"]
    );
    assert!(last.contains(&stop_order(BOB, true)));
    // Bob's test runs here, and Bob's later result does not count.
    assert_eq!(last.given(), [(HERE, 4, 2)]);
    assert_eq!(run.end(BOB, 4, Outcome::Pass), []);
    assert_eq!(run.join(BOB, 4), [stop_order(BOB, false)]);
}
