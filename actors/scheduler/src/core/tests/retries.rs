//! Tests that run again: after unexpected outcomes, and alone if they are serial.

use flotilla_messages::{ChangedInputs, CrashRule, Judge, OutputChecks};

use super::*;

fn times(count: u32) -> RerunPolicy {
    RerunPolicy {
        count: Some(count),
        max_tests: 100,
        ..RerunPolicy::default()
    }
}

fn with_reruns(reruns: RerunPolicy, check_policy: CrossCheckPolicy) -> Run {
    Run::with(SchedulerOptions {
        reruns,
        check_policy,
        ..SchedulerOptions::default()
    })
}

/// Returns a run of this many tests with one slot on this machine.
fn here(reruns: RerunPolicy, tests: u64) -> Run {
    let mut run = with_reruns(reruns, CrossCheckPolicy::Off);
    run.join(HERE, 1);
    run.find_last(plain(1..=tests));
    run
}

/// Returns such a run with one rerun for each test, which stops after `limit` failures.
fn limited(limit: u64, flaky_counts: bool, tests: u64) -> Run {
    let mut run = Run::with(SchedulerOptions {
        reruns: times(1),
        failure_limit: FailureLimit {
            flaky_counts,
            ..failure_limit(limit)
        },
        ..SchedulerOptions::default()
    });
    run.join(HERE, 1);
    run.find_last(plain(1..=tests));
    run
}

#[test]
fn a_failure_is_rerun_once_all_other_tests_have_run() {
    let mut run = here(times(1), 2);
    assert_eq!(run.all.given(), [(HERE, 1, 1)]);
    let effects = run.fail(HERE);
    assert_eq!(effects.reruns(), [1]);
    assert_eq!(effects.verdicts(), []);
    assert_eq!(effects.given(), [(HERE, 2, 1)]);
    let effects = run.pass(HERE);
    assert_eq!(effects.verdicts(), [passed(2)]);
    assert_eq!(effects.given(), [(HERE, 1, 2)]);
    assert_eq!(run.pass(HERE).verdicts(), [passed(1).after_retries(1)]);
    assert!(run.all.ends_run());
}

#[test]
fn a_test_may_have_its_own_number_of_reruns_which_the_runs_overrides() {
    for (count, again) in [(None, vec![1]), (Some(0), vec![])] {
        let mut run = here(RerunPolicy { count, ..times(0) }, 1);
        let mut failure = judged(Outcome::Fail, 10);
        failure.case.retries = Some(1);
        assert_eq!(run.end_oldest(HERE, failure.clone()).reruns(), again);
        if count.is_none() {
            run.end_oldest(HERE, failure);
        }
        assert_eq!(run.all.verdicts(), [failed(1).after_retries(again.len())]);
    }
}

#[test]
fn a_test_that_skips_itself_in_a_rerun_has_failed() {
    let mut run = here(times(2), 1);
    run.fail(HERE);
    assert_eq!(run.end_test(1, Outcome::Skip).verdicts(), [failed(1)]);
    assert!(run.all.ends_run());
}

#[test]
fn a_test_that_never_passes_has_failed_with_all_its_attempts() {
    let mut run = here(times(2), 1);
    for attempt in [2, 3] {
        let effects = run.fail(HERE);
        assert_eq!(effects.verdicts(), []);
        assert_eq!(effects.given(), [(HERE, 1, attempt)]);
    }
    assert_eq!(run.fail(HERE).verdicts(), [failed(1).after_retries(2)]);
    assert!(run.all.ends_run());
}

#[test]
fn the_longest_run_again_first() {
    let mut run = here(times(1), 4);
    for (outcome, millis) in [
        (Outcome::Fail, 5),
        (Outcome::Timeout, 60_000),
        (Outcome::Crash, 700),
        (Outcome::Fail, 5),
    ] {
        run.end_oldest(HERE, judged(outcome, millis));
    }
    let mut order = Vec::new();
    while !run.all.ends_run() {
        order.extend(run.open_tests());
        run.pass(HERE);
    }
    assert_eq!(order, [2, 3, 1, 4]);
}

#[test]
fn too_many_failures_are_not_run_again_not_even_those_that_waited() {
    let mut run = here(
        RerunPolicy {
            max_tests: 2,
            ..times(3)
        },
        4,
    );
    run.fail(HERE);
    assert_eq!(run.fail(HERE).verdicts(), []);
    let effects = run.fail(HERE);
    assert_eq!(effects.verdicts(), [failed(1), failed(2), failed(3)]);
    assert_eq!(
        effects.notices(),
        ["no more reruns: 3 tests failed (--rerun-failures-max)"]
    );
    assert_eq!(run.fail(HERE).verdicts(), [failed(4)]);
    assert!(run.all.ends_run());
}

#[test]
fn a_running_local_retry_finishes_despite_too_many_failures() {
    let mut run = Run::with(SchedulerOptions {
        reruns: RerunPolicy {
            max_tests: 1,
            ..times(3)
        },
        ..SchedulerOptions::default()
    });
    run.starts_at_once = true;
    run.join(HERE, 2);
    run.find_last(plain([1, 2]));
    assert_eq!(run.fail(HERE).given(), [(HERE, 1, 2)]);
    assert_eq!(run.fail(HERE).verdicts(), [failed(2)]);
    assert_eq!(run.fail(HERE).verdicts(), [failed(1).after_retries(1)]);
}

/// Otherwise, with --max-fail=1 nothing would run again, or the run would go on with hundreds of
/// failures.
#[test]
fn those_come_first_that_decide_whether_the_run_goes_on() {
    let mut run = limited(2, false, 5);
    assert_eq!(run.fail(HERE).given(), [(HERE, 2, 1)]);
    assert_eq!(run.fail(HERE).given(), [(HERE, 1, 2)]);

    // One possible failure does not reach the limit of two.
    let effects = run.pass(HERE);
    assert_eq!(effects.verdicts(), [passed(1).after_retries(1)]);
    assert_eq!(effects.given(), [(HERE, 3, 1)]);
    assert_eq!(run.fail(HERE).given(), [(HERE, 2, 2)]);

    // One test has failed, and another may have.
    let effects = run.fail(HERE);
    assert_eq!(effects.verdicts(), [failed(2).after_retries(1)]);
    assert_eq!(effects.given(), [(HERE, 3, 2)]);
    assert_eq!(effects.stops_after_failures(), None);

    let effects = run.fail(HERE);
    assert_eq!(effects.verdicts(), [failed(3).after_retries(1)]);
    assert_eq!(effects.given(), []);
    assert_eq!(effects.stops_after_failures(), Some(2));
}

#[test]
fn a_flaky_test_that_counts_as_a_failure_may_end_the_run() {
    for (flaky_counts, stops_after) in [(false, None), (true, Some(1))] {
        let mut run = limited(1, flaky_counts, 2);
        assert_eq!(run.fail(HERE).given(), [(HERE, 1, 2)]);
        let effects = run.pass(HERE);
        assert_eq!(effects.verdicts(), [passed(1).after_retries(1)]);
        assert_eq!(effects.stops_after_failures(), stops_after);
        assert_eq!(effects.given().is_empty(), flaky_counts);
    }
}

#[test]
fn the_last_test_ends_a_run_and_not_the_limit_that_it_reaches() {
    let mut run = limited(1, false, 1);
    run.fail(HERE);
    let effects = run.fail(HERE);
    assert_eq!(effects.verdicts(), [failed(1).after_retries(1)]);
    assert_eq!(effects.stops_after_failures(), None);
    assert!(effects.ends_run());
}

#[test]
fn a_stop_leaves_what_waits_with_what_it_came_to() {
    let mut run = here(times(1), 3);
    run.fail(HERE);
    run.fail(HERE);
    assert_eq!(run.pass(HERE).given(), [(HERE, 1, 2)]);
    assert_eq!(run.interrupt(false).verdicts(), [failed(1), failed(2)]);
}

/// Otherwise, a peer that passes everything would make every failure flaky.
#[test]
fn a_check_here_replaces_the_peers_result() {
    let mut run = with_reruns(times(1), CrossCheckPolicy::Local);
    run.join(BOB, 1);
    assert_eq!(run.find_last(plain([1])).given(), [(BOB, 1, 1)]);
    run.join(HERE, 1);
    let effects = run.fail(BOB);
    assert_eq!(effects.reruns(), [0; 0]);
    assert_eq!(effects.given(), [(HERE, 1, 2)]);
    let effects = run.fail(HERE);
    assert_eq!(effects.reruns(), [1]);
    assert_eq!(effects.given(), [(HERE, 1, 3)]);
    assert_eq!(
        run.pass(HERE).verdicts(),
        [passed(1)
            .after_retries(1)
            .found(CrossCheckFinding::Reproduced)]
    );
}

#[test]
fn a_retry_only_runs_on_another_peer_if_the_first_has_left() {
    let mut run = with_reruns(times(1), CrossCheckPolicy::Off);
    run.join(BOB, 1);
    run.find_last(plain([1]));
    run.join(ADA, 30);
    assert_eq!(run.fail(BOB).given(), [(BOB, 1, 2)]);
    assert_eq!(run.lose(BOB).given(), [(ADA, 1, 3)]);
}

#[test]
fn an_attempt_that_is_lost_is_repeated_while_any_executor_is_left() {
    let mut run = with_reruns(times(2), CrossCheckPolicy::On);
    run.join(ADA, 1);
    run.find_last(plain([1]));
    run.fail(ADA);
    run.join(BOB, 0);
    assert_eq!(run.lose(ADA).verdicts(), []);
    assert_eq!(run.core.requeued.waiting(), 1);
    assert_eq!(run.lose(BOB).verdicts(), [failed(1).on(ADA)]);
}

/// Returns a run whose only test runs on this machine, and which has a peer.
fn running_here(reruns: RerunPolicy) -> Run {
    let mut run = with_reruns(reruns, CrossCheckPolicy::On);
    run.join(HERE, 1);
    run.find_last(plain([5]));
    run.start(HERE, 1);
    run.join(BOB, 1);
    run
}

fn with_changed_inputs(outcome: Outcome) -> Box<JudgedResult> {
    let mut result = judged(outcome, 100);
    result.changed = ChangedInputs {
        files: vec!["t/a.js".into()],
        ..ChangedInputs::default()
    };
    result
}

#[test]
fn a_failure_with_changed_inputs_counts_although_a_peer_has_the_scanned_content() {
    let mut run = running_here(RerunPolicy::default());
    let effects = run.end_oldest(HERE, with_changed_inputs(Outcome::Fail));
    assert_eq!(effects.verdicts(), [failed(5)]);
    assert!(effects.ends_run());
}

#[test]
fn a_test_that_is_mended_before_its_rerun_is_not_flaky() {
    let mut run = running_here(times(2));
    run.fail(HERE);
    let effects = run.end_oldest(HERE, with_changed_inputs(Outcome::Pass));
    assert_eq!(effects.verdicts(), [failed(5)]);
}

/// Returns a run that stops at two failures. Its executors have these credits, and start each test
/// at once. With `isolates`, this machine has network namespaces. A test is expected to take as
/// many seconds as its last digit says.
fn with_serial_tests(credits: &[usize], isolates: bool, tests: &[Vec<TestEntry>]) -> Run {
    let mut run = Run::with(SchedulerOptions {
        check_policy: CrossCheckPolicy::Off,
        failure_limit: failure_limit(2),
        expected_duration: Box::new(|test| Some(Duration::from_secs(test % 10))),
        ..SchedulerOptions::default()
    });
    run.starts_at_once = true;
    for (executor, &credit) in [HERE, ADA].into_iter().zip(credits) {
        run.join(executor, credit);
        run.report(executor, ExecutorEventKind::Slots(credit));
    }
    if isolates {
        run.report(HERE, ExecutorEventKind::IsolatesSerial);
    }
    run.find_last(tests.concat());
    run
}

#[test]
fn each_executor_runs_one_serial_test_at_a_time_and_the_longest_first() {
    let mut run = with_serial_tests(&[3], false, &[serial([11, 18, 13]), plain([1])]);
    assert_eq!(run.open_tests(), [18, 1]);
    run.end_test(18, Outcome::Pass);
    assert_eq!(run.open_tests(), [1, 13]);

    let tests = [serial([11, 18, 13])];
    assert_eq!(
        with_serial_tests(&[3, 3], false, &tests).open_tests(),
        [18, 13]
    );
    assert_eq!(
        with_serial_tests(&[3], true, &tests).open_tests(),
        [18, 13, 11]
    );
}

#[test]
fn a_failure_beside_others_is_followed_by_an_attempt_alone() {
    for (alone, verdict) in [(Outcome::Pass, passed(11)), (Outcome::Fail, failed(11))] {
        let mut run = with_serial_tests(&[2], false, &[serial([11]), plain([1])]);
        assert_eq!(run.end_test(11, Outcome::Fail).verdicts(), []);
        assert_eq!(run.open_tests(), [1]);
        run.end_test(1, Outcome::Pass);
        assert!(run.open[0].1.is_solo_rerun);
        run.end_test(11, alone);
        assert_eq!(run.all.verdicts(), [passed(1), verdict.after_retries(1)]);
    }
}

#[test]
fn a_failure_without_company_counts_unless_it_had_a_namespace() {
    let mut run = with_serial_tests(&[2], false, &[serial([11])]);
    assert_eq!(run.fail(HERE).verdicts(), [failed(11)]);

    let mut run = with_serial_tests(&[2], true, &[serial([11])]);
    run.fail(HERE);
    run.fail(HERE);
    assert_eq!(run.all.verdicts(), [failed(11).after_retries(1)]);
}

#[test]
fn near_the_failure_limit_the_executor_is_emptied_for_the_attempt_alone() {
    let mut run = with_serial_tests(&[2], false, &[serial([11]), plain([9, 4, 2, 1])]);
    run.end_test(9, Outcome::Fail);
    run.end_test(11, Outcome::Fail);
    assert_eq!(run.open_tests(), [4]);
    run.end_test(4, Outcome::Pass);
    assert_eq!(run.open_tests(), [11]);
    run.end_test(11, Outcome::Pass);
    assert_eq!(run.open_tests(), [2, 1]);
}

#[test]
fn a_failure_that_awaits_a_retry_gets_its_verdict_if_the_last_peer_is_lost() {
    let mut run = with_reruns(times(1), CrossCheckPolicy::Local);
    run.join(ADA, 1);
    run.find_last(plain([5]));
    assert_eq!(run.fail(ADA).verdicts(), []);

    let effects = run.lose(ADA);
    assert_eq!(effects.verdicts(), [failed(5).on(ADA)]);
    assert_eq!(effects.last(), Some(&over(&[], true)));
}

/// Returns the result of a test that is listed as FAIL.
fn listed_as_failing(outcome: Outcome, crashes: CrashRule) -> Box<JudgedResult> {
    let mut result = judged(outcome, 10);
    result.case.expectation.outcomes = vec![Outcome::Fail];
    result.case.judge = Judge::Checks(OutputChecks {
        crashes,
        ..OutputChecks::default()
    });
    result
}

#[test]
fn a_known_failure_in_a_rerun_does_not_excuse_a_crash() {
    for (first, rule, is_excused) in [
        (Outcome::Crash, CrashRule::Strict, false),
        (Outcome::Crash, CrashRule::V8, true),
        (Outcome::Timeout, CrashRule::Strict, true),
    ] {
        let mut run = here(times(1), 1);
        run.end_oldest(HERE, listed_as_failing(first, rule));
        let effects = run.end_oldest(HERE, listed_as_failing(Outcome::Fail, rule));
        assert_eq!(
            effects.verdicts()[0].as_expected,
            is_excused,
            "{first} {rule:?}"
        );
    }
}

#[test]
fn a_fixed_test_does_not_count_towards_the_failure_limit() {
    let mut run = Run::with(SchedulerOptions {
        failure_limit: failure_limit(1),
        ..SchedulerOptions::default()
    });
    run.join(HERE, 1);
    run.find_last(plain(1..=3));
    run.end_oldest(HERE, listed_as_failing(Outcome::Pass, CrashRule::Strict));
    assert_eq!(run.all.stops_after_failures(), None);
    assert_eq!(run.fail(HERE).stops_after_failures(), Some(1));
}
