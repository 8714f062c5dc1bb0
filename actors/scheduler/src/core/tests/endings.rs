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
    run.interrupt(false);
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

/// Returns a run whose only test has passed in a warm engine on bob.
fn retiring() -> Run {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find_last(plain([1]));
    let mut result = judged(Outcome::Pass, 10);
    result.run.output.warm = true;
    let effects = run.end_oldest(BOB, result);
    assert!(effects.assigned()[0].1.retires_engines && !effects.ends_run());
    assert!(run.tick().assigned().is_empty());
    run
}

#[test]
fn a_run_ends_only_after_its_warm_engines_have_exited() {
    let mut result = judged(Outcome::Pass, 0);
    result.run.output.diagnosis_mut().warm_doubt = Some("leak".into());
    let effects = retiring().answer(BOB, RETIREMENT.0, LeaseResult::Judged(result));
    assert_eq!(
        effects[0],
        Effect::Tell(AggregatorMsg::WarmEngineUnreliable("leak".into()))
    );
    assert!(effects.ends_run() && effects.verdicts().is_empty());
}

#[test]
fn warm_engines_whose_exit_is_not_observed_are_reported() {
    for effects in [
        retiring().lose(BOB),
        retiring().answer(BOB, RETIREMENT.0, LeaseResult::Withdrawn),
    ] {
        assert!(effects.notices()[0].contains("were not checked"));
        assert!(effects.ends_run() && !effects.is_stuck());
    }
    assert!(retiring().interrupt(false).ends_run());
}

#[test]
fn a_draining_peer_retires_its_engines_and_gets_no_test_meanwhile() {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.find_last(plain([1, 2]));
    run.set_credit(BOB, 0);
    let mut result = judged(Outcome::Pass, 10);
    result.run.output.warm = true;
    let effects = run.answer(BOB, 1, LeaseResult::Judged(result));
    assert!(effects.assigned()[0].1.retires_engines);

    let effects = run.set_credit(BOB, 1);
    assert!(effects.assigned().is_empty());
    let effects = run.end(BOB, RETIREMENT.0, Outcome::Pass);
    assert!(!effects.assigned()[0].1.retires_engines);
}
