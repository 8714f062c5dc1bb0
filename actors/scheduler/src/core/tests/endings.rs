//! Runs that stop early, and verdicts that no executor gives.

use super::*;

#[test]
fn a_stop_waits_for_what_runs_and_counts_what_did_not() {
    let mut run = Run::new();
    run.join(HERE, 1);
    run.find(plain([1, 2]));
    let stopping = Effect::event(EventKind::Stopping(StopReason::Interrupted));
    assert_eq!(run.interrupt(false), [stopping, stop_order(HERE, false)]);
    assert_eq!(run.interrupt(false), []);
    assert_eq!(run.interrupt(true), [stop_order(HERE, true)]);
    assert_eq!(
        run.answer(HERE, 1, LeaseResult::Withdrawn),
        [over(&[1, 2], false)]
    );
}

#[test]
fn peers_that_do_not_answer_do_not_hold_up_a_stop() {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.find(plain([1]));
    run.give_up();
    assert_eq!(run.at(1900).tick(), []);
    assert_eq!(run.at(2000).tick(), [over(&[1], false)]);
}

#[test]
fn losing_the_last_executor_ends_the_run_with_a_reason() {
    let mut run = Run::new();
    run.join(HERE, 1);
    run.find(plain([1]));
    let stopping = Effect::event(EventKind::Stopping(StopReason::Broken));
    let stuck = Effect::Stuck {
        reason: "gone".into(),
    };
    assert_eq!(run.lose(HERE), [stopping, stuck, over(&[1], false)]);
}

/// Returns a run of this many tests, of which this machine has the first. A `limit` of 0 failures
/// is none.
fn one_at_a_time(tests: u64, limit: u64) -> Run {
    let mut run = Run::with(SchedulerOptions {
        failure_limit: failure_limit(limit),
        ..SchedulerOptions::default()
    });
    run.find_last(plain(1..=tests));
    run.join(HERE, 1);
    run
}

#[test]
fn a_test_that_this_machine_cannot_run_gets_no_verdict_and_the_others_go_on() {
    let mut run = one_at_a_time(2, 1);
    let effects = run.answer(HERE, 1, executor_errors());
    assert_eq!(effects.verdicts(), []);
    let is_given_up = |effect: &Effect| matches!(effect, Effect::Tell(AggregatorMsg::GivenUp(_)));
    assert!(effects.iter().any(is_given_up), "{effects:?}");
    assert_eq!(effects.given(), [(HERE, 2, 1)]);
    let effects = run.end(HERE, 2, Outcome::Pass);
    assert_eq!(effects.last(), Some(&over(&[1], true)));
}
