//! Which failures of peers are checked first, and which go unchecked, when this machine is behind.

use CrossCheckFinding::{NotChecked, Reproduced};
use Outcome::{Fail, Pass, Timeout};

use super::*;

const COMMON: &str = "Error: not implemented";
const RARE: &str = "Error: no such tool";

fn failure(message: &str) -> Box<JudgedResult> {
    let mut result = judged(Fail, 10);
    result.run.judgement.why = Some(message.into());
    result
}

/// Returns a run in which bob has started tests 0 to 39, and this machine has one idle slot.
fn bob_is_busy(options: SchedulerOptions) -> Run {
    let mut run = Run::with(options);
    run.starts_at_once = true;
    run.join(BOB, 120);
    run.find(plain(0..40));
    run.join(HERE, 3);
    run
}

/// Returns a run in which bob has passed test 0, and this machine has reproduced bob's next four
/// failures.
fn with_allowance(options: SchedulerOptions) -> Run {
    let mut run = bob_is_busy(options);
    run.pass(BOB);
    for _ in 0..4 {
        run.end_oldest(BOB, failure(COMMON));
        run.end_oldest(HERE, failure(COMMON));
    }
    run
}

/// Fails the executor's `count` oldest tests with `message`, and returns how many failures were
/// accepted unchecked.
fn fail(run: &mut Run, executor: ExecutorId, message: &str, count: usize) -> usize {
    let verdicts = (0..count).flat_map(|_| run.end_oldest(executor, failure(message)).verdicts());
    verdicts
        .filter(|verdict| verdict.finding == Some(NotChecked))
        .count()
}

#[test]
fn the_allowance_equals_the_streak_after_four_reproduced_failures() {
    let mut run = bob_is_busy(SchedulerOptions::default());
    run.pass(BOB);
    assert_eq!(fail(&mut run, BOB, COMMON, 30), 0);
    let unchecked = [(); 6].map(|()| fail(&mut run, HERE, COMMON, 1));
    assert_eq!(unchecked, [0, 0, 0, 4, 5, 6]);
}

#[test]
fn failures_known_from_the_last_run_do_not_mark_a_peer_as_failing() {
    for (failed_last, expected) in [(true, 4), (false, 0)] {
        let mut run = bob_is_busy(SchedulerOptions {
            failed_last: Box::new(move |_| failed_last),
            ..SchedulerOptions::default()
        });
        fail(&mut run, BOB, COMMON, 30);
        assert_eq!(fail(&mut run, HERE, COMMON, 4), expected);
    }
}

#[test]
fn a_peer_is_marked_as_failing_if_it_fails_a_test_that_has_been_fixed() {
    let mut run = bob_is_busy(SchedulerOptions {
        failed_last: Box::new(|_| true),
        ..SchedulerOptions::default()
    });
    fail(&mut run, BOB, COMMON, 40);
    run.pass(HERE);
    // Bob fails both repeats of the test that passed locally, so the cross-check overrules bob's
    // failure.
    fail(&mut run, BOB, COMMON, 2);
    assert_eq!(fail(&mut run, HERE, COMMON, 8), 0);
}

#[test]
fn a_failure_is_checked_if_this_machine_has_room() {
    let mut run = with_allowance(SchedulerOptions::default());
    assert_eq!(fail(&mut run, BOB, COMMON, 1), 0);
    assert_eq!(run.tests_at(HERE), [5]);
    assert_eq!(fail(&mut run, BOB, COMMON, 9), 4);
}

#[test]
fn an_allowance_only_covers_its_own_cause() {
    let mut run = with_allowance(SchedulerOptions::default());
    assert_eq!(fail(&mut run, BOB, RARE, 5), 0);
    assert_eq!(run.end_oldest(BOB, judged(Timeout, 10)).verdicts(), []);
}

#[test]
fn a_check_that_passes_or_has_another_cause_ends_the_allowance() {
    for check in [judged(Pass, 10), failure(RARE)] {
        let mut run = with_allowance(SchedulerOptions::default());
        fail(&mut run, BOB, COMMON, 1);
        run.end_oldest(HERE, check);
        assert_eq!(fail(&mut run, BOB, COMMON, 9), 0);
        assert_eq!(fail(&mut run, HERE, COMMON, 3), 0);
        assert_eq!(fail(&mut run, HERE, COMMON, 1), 4);
    }
}

#[test]
fn no_check_is_skipped_until_the_peer_has_passed_a_test() {
    let mut run = bob_is_busy(SchedulerOptions::default());
    fail(&mut run, BOB, COMMON, 20);
    assert_eq!(fail(&mut run, HERE, COMMON, 5), 0);
    assert_eq!(run.pass(BOB).verdicts().len(), 5 + 1);
}

#[test]
fn the_local_policy_checks_every_failure() {
    let mut run = with_allowance(SchedulerOptions {
        check_policy: CrossCheckPolicy::Local,
        ..SchedulerOptions::default()
    });
    assert_eq!(
        fail(&mut run, BOB, COMMON, 20) + fail(&mut run, HERE, COMMON, 20),
        0
    );
}

#[test]
fn doubtful_failures_are_checked_first_and_never_by_a_peer() {
    let mut run = with_allowance(SchedulerOptions::default());
    run.join(ADA, 3);
    run.find(plain([40]));
    run.end_test(40, Pass);
    fail(&mut run, BOB, COMMON, 20);
    fail(&mut run, BOB, RARE, 1);
    assert_eq!(run.tests_at(ADA), [0; 0]);
    assert_eq!(
        run.end_oldest(HERE, failure(COMMON)).given(),
        [(HERE, 25, 2)]
    );
}

#[test]
fn only_doubtful_failures_throttle_their_peer() {
    for (message, is_throttled) in [(COMMON, false), (RARE, true)] {
        let mut run = Run::new();
        run.join(BOB, 1);
        run.find_last(plain(0..99));
        run.join(HERE, 1);
        run.pass(BOB);
        fail(&mut run, BOB, COMMON, 1);
        run.pass(HERE);
        fail(&mut run, HERE, COMMON, 1);
        fail(&mut run, BOB, message, 1);
        assert_eq!(run.tests_at(BOB).is_empty(), is_throttled);
    }
}

#[test]
fn unchecked_failures_count_towards_the_limit() {
    let mut run = with_allowance(SchedulerOptions {
        failure_limit: failure_limit(6),
        ..SchedulerOptions::default()
    });
    assert_eq!(fail(&mut run, BOB, COMMON, 3), 2);
    assert_eq!(run.all.stops_after_failures(), Some(6));

    // The run stops exactly at the failure limit, even if the allowance would cover more failures.
    let mut run = bob_is_busy(SchedulerOptions {
        failure_limit: failure_limit(6),
        ..SchedulerOptions::default()
    });
    run.pass(BOB);
    fail(&mut run, BOB, COMMON, 30);
    assert_eq!(fail(&mut run, HERE, COMMON, 4), 2);
    assert_eq!(run.all.stops_after_failures(), Some(6));
}

#[test]
fn an_unchecked_failure_is_retried_locally() {
    for (outcome, verdict) in [
        (Fail, failed(6).found(Reproduced)),
        (Pass, passed(6).found(NotChecked)),
    ] {
        let reruns = RerunPolicy {
            max_tests: 9,
            ..RerunPolicy::default()
        };
        let mut run = with_allowance(SchedulerOptions {
            reruns,
            ..SchedulerOptions::default()
        });
        let mut retried = failure(COMMON);
        retried.case.retries = Some(1);
        fail(&mut run, BOB, COMMON, 1);
        assert_eq!(run.end_oldest(BOB, retried).given(), [(HERE, 6, 2)]);
        assert_eq!(
            run.end_test(6, outcome).verdicts(),
            [verdict.after_retries(1)]
        );
    }
}
