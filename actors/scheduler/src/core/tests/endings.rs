//! Runs that stop early, and verdicts that no executor gives.

use flotilla_messages::{TestName, Unrunnable};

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

const CANNOT_RUN: &str = "cannot run the test: no memory";

/// Returns a run of this many tests, of which this machine has the first. A `limit` of 0 failures is none.
fn one_at_a_time(tests: u64, limit: u64) -> Run {
    let mut run = Run::with(SchedulerOptions {
        failure_limit: failure_limit(limit),
        ..SchedulerOptions::default()
    });
    run.find_last(plain(1..=tests));
    run.join(HERE, 1);
    run
}

/// Returns the test's name and the reason of each verdict that has no process.
fn failures(effects: &Effects) -> Vec<(String, &str)> {
    let attempts = effects.final_attempts().into_iter();
    let failures = attempts.filter_map(|attempt| match &attempt.ending {
        LeaseResult::Failed(failed) => Some((failed.name.path(), failed.reason.as_str())),
        _ => None,
    });
    failures.collect()
}

#[test]
fn a_test_that_this_machine_cannot_run_fails_with_the_reason() {
    let mut run = Run::new();
    run.join(HERE, 1);
    run.find(plain([2]));
    assert_eq!(run.answer(HERE, 1, unable()), [Effect::ReadCase(CaseId(2))]);
    let effects = run.read_case(2, Err(None));
    assert_eq!(effects.verdicts(), [failed(2)]);
    let attempt = effects.final_attempts()[0];
    let LeaseResult::Failed(failure) = &attempt.ending else {
        panic!("{attempt:?}")
    };
    assert_eq!(
        (failure.outcome, &*failure.reason, attempt.number),
        (Outcome::Fail, CANNOT_RUN, 1)
    );
}

#[test]
fn the_run_waits_for_the_case_and_the_verdict_has_its_names() {
    let mut run = one_at_a_time(1, 0);
    assert_eq!(run.answer(HERE, 1, unable()), [Effect::ReadCase(CaseId(1))]);
    let effects = run.read_case(1, Ok(Box::new(fake::case(CaseId(1), &["true"]))));
    assert_eq!(
        failures(&effects),
        [(fake::name(CaseId(1)).path(), CANNOT_RUN)]
    );
    assert_eq!(effects.last(), Some(&over(&[], true)));
}

#[test]
fn a_test_without_a_case_has_the_names_that_its_error_has() {
    let mut run = one_at_a_time(1, 0);
    run.answer(HERE, 1, unable());
    let name = TestName {
        suite: "s".into(),
        name: "n".into(),
        variant: "v".into(),
        detail: None,
        is_only_variant: false,
    };
    let unrunnable = Unrunnable {
        name: name.clone(),
        id: "s/n".into(),
        reason: "gone".into(),
    };
    let effects = run.read_case(1, Err(Some(Box::new(unrunnable))));
    assert_eq!(failures(&effects), [(name.path(), CANNOT_RUN)]);
}

#[test]
fn other_tests_continue_meanwhile_and_a_case_read_twice_gives_one_verdict() {
    let mut run = one_at_a_time(2, 0);
    assert_eq!(run.answer(HERE, 1, unable()).given(), [(HERE, 2, 1)]);
    assert_eq!(failures(&run.read_case(1, Err(None))).len(), 1);
    assert_eq!(run.read_case(1, Err(None)).verdicts(), []);
}

#[test]
fn a_stop_waits_for_the_case_but_not_for_a_disk_that_hangs() {
    for hangs in [false, true] {
        let mut run = one_at_a_time(1, 0);
        run.answer(HERE, 1, unable());
        let effects = run.at(10_000).interrupt(false);
        assert!(effects.verdicts().is_empty() && !effects.ends_run());
        let effects = if hangs {
            run.wait(2)
        } else {
            run.read_case(1, Err(None))
        };
        assert_eq!(failures(&effects).len(), 1);
        assert_eq!(effects.last(), Some(&over(&[], true)));
    }
}

#[test]
fn the_verdict_counts_towards_the_limit_when_it_is_given() {
    let mut run = one_at_a_time(2, 1);
    assert_eq!(run.answer(HERE, 1, unable()).stops_after_failures(), None);
    let effects = run.read_case(1, Err(None));
    assert!(matches!(
        effects[0],
        Effect::Tell(AggregatorMsg::Verdict { .. })
    ));
    assert_eq!(effects.stops_after_failures(), Some(1));
}
