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

/// Returns a run in which bob has passed test 0, and this machine has reproduced its next four failures.
fn with_allowance(options: SchedulerOptions) -> Run {
    let mut run = bob_is_busy(options);
    run.pass(BOB);
    for _ in 0..4 {
        run.end_oldest(BOB, failure(COMMON));
        run.end_oldest(HERE, failure(COMMON));
    }
    run
}

/// Lets an executor fail this many tests, and returns how many failures then went unchecked.
fn fail(run: &mut Run, executor: ExecutorId, message: &str, count: usize) -> usize {
    let verdicts = (0..count).flat_map(|_| run.end_oldest(executor, failure(message)).verdicts());
    verdicts
        .filter(|verdict| verdict.finding == Some(NotChecked))
        .count()
}

#[test]
fn each_check_from_the_fourth_on_covers_as_many_failures_as_the_streak_is_long() {
    let mut run = bob_is_busy(SchedulerOptions::default());
    run.pass(BOB);
    assert_eq!(fail(&mut run, BOB, COMMON, 30), 0);
    let unchecked = [(); 6].map(|()| fail(&mut run, HERE, COMMON, 1));
    assert_eq!(unchecked, [0, 0, 0, 4, 5, 6]);
}

#[test]
fn failures_that_the_last_run_had_too_do_not_put_a_peer_in_doubt_before_its_first_pass() {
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
fn a_peer_that_fails_a_test_which_has_been_fixed_is_still_in_doubt() {
    let mut run = bob_is_busy(SchedulerOptions {
        failed_last: Box::new(|_| true),
        ..SchedulerOptions::default()
    });
    fail(&mut run, BOB, COMMON, 40);
    run.pass(HERE);
    // Both repeats fail, which makes this a difference.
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
fn the_failures_of_a_peer_wait_until_it_has_passed_a_test() {
    let mut run = bob_is_busy(SchedulerOptions::default());
    fail(&mut run, BOB, COMMON, 20);
    assert_eq!(fail(&mut run, HERE, COMMON, 5), 0);
    assert_eq!(run.pass(BOB).verdicts().len(), 5 + 1);
}

#[test]
fn every_failure_is_checked_for_a_list_or_a_baseline() {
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
fn doubtful_failures_go_first_and_no_peer_checks() {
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

    // An allowance that is larger than the rest of the limit does not exceed it.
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
fn an_unchecked_failure_is_retried_here() {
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
