//! `--baseline-ok`: the baseline check, and the verdicts that wait for it.

use flotilla_messages::BaselineComparison;
use flotilla_pool::executor::BaselineCheck;

use super::*;

/// Returns a run of this many tests with `--baseline-ok`, which only `executor` has joined.
fn run_at(executor: ExecutorId, tests: u64) -> Run {
    let mut run = Run::with(SchedulerOptions {
        baseline_ok: true,
        check_policy: CrossCheckPolicy::Local,
        ..SchedulerOptions::default()
    });
    run.starts_at_once = true;
    run.join(executor, 10);
    run.find_last(plain(0..tests));
    run
}

impl Run {
    fn fail_as_the_baseline_does(&mut self) -> Effects {
        let mut result = judged(Outcome::Fail, 10);
        result.run.output.diagnosis_mut().baseline = Some(BaselineComparison::AlreadyFailing);
        self.end_oldest(HERE, result)
    }

    /// Passes a test here, which the baseline fails.
    fn fail_check(&mut self) {
        let baseline_check = BaselineCheck::Failed("a: no snapshot".into());
        self.report(HERE, ExecutorEventKind::BaselineTried(baseline_check));
        self.pass(HERE);
    }

    /// Returns the comparisons of all verdicts so far, and whether each verdict is as expected.
    fn comparisons(&self) -> Vec<(BaselineComparison, bool)> {
        let mut comparisons = Vec::new();
        for attempt in self.all.final_attempts() {
            if let LeaseResult::Judged(judged) = &attempt.ending
                && let Some(comparison) = judged.run.output.comparison()
            {
                comparisons.push((comparison, attempt.as_expected()));
            }
        }
        comparisons
    }

    fn is_refused(&self) -> bool {
        let is_refusal = |effect: &Effect| matches!(effect, Effect::Tell(AggregatorMsg::Broken(_)));
        self.all.iter().any(is_refusal)
    }
}

#[test]
fn a_failure_is_only_tolerated_once_the_baseline_has_passed_a_test() {
    let mut run = run_at(HERE, 9);
    run.fail_as_the_baseline_does();
    for _ in 0..4 {
        run.fail_check();
    }
    assert_eq!(run.comparisons(), []);
    run.report(
        HERE,
        ExecutorEventKind::BaselineTried(BaselineCheck::Passed),
    );
    run.fail_as_the_baseline_does();
    assert_eq!(
        run.comparisons(),
        [(BaselineComparison::Tolerated, true); 2]
    );
}

#[test]
fn a_baseline_is_refused_after_five_failed_baseline_checks_or_when_no_test_is_left() {
    for (tests, baseline_checks) in [(9, 5), (3, 2)] {
        let mut run = run_at(HERE, tests);
        run.fail_as_the_baseline_does();
        for _ in 0..baseline_checks {
            assert!(!run.is_refused());
            run.fail_check();
        }
        assert!(run.is_refused());
        assert_eq!(run.comparisons(), [(BaselineComparison::Unaccepted, false)]);
    }
}

#[test]
fn without_a_passing_test_failures_are_tolerated_with_a_notice() {
    let mut run = run_at(HERE, 1);
    let effects = run.fail_as_the_baseline_does();
    assert!(effects.notices()[0].starts_with("the baseline was not checked"));
    assert_eq!(run.comparisons(), [(BaselineComparison::Tolerated, true)]);
    assert_eq!(effects.last(), Some(&over(&[], true)));
}

/// Regression: the end of the run counted as a stop, so the held verdict became a failure.
#[test]
fn losing_the_last_executor_during_a_check_concludes_the_baseline_check() {
    let mut run = Run::with(SchedulerOptions {
        baseline_ok: true,
        check_policy: CrossCheckPolicy::Local,
        ..SchedulerOptions::default()
    });
    run.join(HERE, 1);
    run.find_last(plain([1, 2]));
    run.join(BOB, 1);
    run.fail_as_the_baseline_does();
    run.pass(BOB);
    run.lose(BOB);
    assert_eq!(run.all.verdicts(), []);

    let effects = run.lose(HERE);
    assert_eq!(run.comparisons(), [(BaselineComparison::Tolerated, true)]);
    assert_eq!(effects.last(), Some(&over(&[], true)));
}

#[test]
fn a_run_that_is_stopped_during_the_baseline_check_tolerates_nothing() {
    let mut run = run_at(HERE, 2);
    run.fail_as_the_baseline_does();
    run.interrupt(false);
    assert_eq!(run.comparisons(), [(BaselineComparison::Unaccepted, false)]);
    assert!(!run.is_refused());
}

#[test]
fn five_tests_that_passed_on_a_peer_run_here_for_the_baseline_check() {
    let mut run = run_at(BOB, 8);
    run.join(HERE, 15);
    for _ in 0..8 {
        run.pass(BOB);
    }
    assert_eq!(run.all.verdicts().len(), 3);
    assert_eq!(run.tests_at(HERE).len(), 5);
    for _ in 0..4 {
        run.fail_check();
    }
    // The refusal ends the last run here, so the peer's result counts for that test.
    let baseline_check = BaselineCheck::Failed("b: no snapshot".into());
    run.report(HERE, ExecutorEventKind::BaselineTried(baseline_check));
    assert!(run.is_refused());
    let verdicts = run.all.verdicts();
    assert_eq!(verdicts.len(), 8);
    assert!(verdicts.iter().all(|verdict| verdict.finding.is_none()));
}
