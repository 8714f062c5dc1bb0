//! Checks that start while a test is still running on its peer.

use Outcome::{Fail, Pass, Timeout};

use super::*;

/// A tenth of the timeout that [`fake::started`] reports, in seconds.
const DELAY: u64 = 6;

/// Returns the options of a run whose tests took this many seconds last time.
fn recorded(seconds: u64) -> SchedulerOptions {
    SchedulerOptions {
        expected_duration: Box::new(move |_| Some(Duration::from_secs(seconds))),
        ..SchedulerOptions::default()
    }
}

/// Returns a run in which bob has started these tests, one per slot, and this machine has one idle slot.
fn bob_runs(options: SchedulerOptions, tests: Vec<TestEntry>) -> Run {
    let mut run = Run::with(options);
    run.starts_at_once = true;
    run.join(BOB, 3 * tests.len());
    run.find_last(tests);
    run.join(HERE, 3);
    run
}

/// Returns a run in which this machine has begun to check bob's test 1.
fn checking() -> Run {
    let mut run = bob_runs(recorded(1), plain([1]));
    assert_eq!(run.wait(DELAY - 1).given(), []);
    let effects = run.wait(1);
    assert_eq!(effects.given(), [(HERE, 1, 2)]);
    assert!(effects.placements().is_empty(), "it is no attempt yet");
    run
}

fn end(run: &mut Run, executor: ExecutorId, outcome: Outcome) -> Effects {
    run.end_oldest(executor, judged(outcome, 10))
}

#[test]
fn the_usual_rule_applies_whichever_result_arrives_first() {
    let reproduced = || failed(1).found(CrossCheckFinding::Reproduced);
    let flaky = || failed(1).on(BOB).found(CrossCheckFinding::Flaky);
    let cases: [(&[_], _); 8] = [
        (&[(BOB, Timeout), (HERE, Timeout)], reproduced()),
        (&[(HERE, Timeout), (BOB, Timeout)], reproduced()),
        // A check that passes must not hide the hang.
        (&[(HERE, Pass), (BOB, Timeout), (BOB, Pass)], flaky()),
        (&[(BOB, Timeout), (HERE, Pass), (BOB, Pass)], flaky()),
        (&[(HERE, Pass), (BOB, Pass)], passed(1)),
        (&[(BOB, Pass), (HERE, Pass)], passed(1)),
        (&[(BOB, Pass), (HERE, Fail)], failed(1)),
        (&[(HERE, Fail), (BOB, Pass)], failed(1)),
    ];
    for (results, verdict) in cases {
        let mut run = checking();
        for &(executor, outcome) in results {
            assert_eq!(run.all.verdicts(), [], "{results:?}");
            end(&mut run, executor, outcome);
        }
        assert_eq!(run.all.verdicts(), [verdict], "{results:?}");
        assert!(run.all.ends_run(), "{results:?}");
        let local_leases = run.all.given().into_iter().filter(|given| given.0 == HERE);
        assert_eq!(local_leases.count(), 1, "{results:?}");
        assert!(!run.all.contains(&withdrawal(HERE, &[2])), "{results:?}");
    }
}

#[test]
fn an_early_check_starts_after_twice_the_recorded_duration() {
    let mut run = bob_runs(SchedulerOptions::default(), plain([1]));
    assert_eq!(run.wait(9 * DELAY).given(), []);
    let mut run = bob_runs(recorded(10), plain([1]));
    assert_eq!(run.wait(19).given(), []);
    assert_eq!(run.wait(1).given(), [(HERE, 1, 2)]);
}

#[test]
fn an_early_check_is_accepted_immediately_only_if_it_is_long_and_as_expected() {
    for (outcome, millis, counts) in [(Pass, 3000, true), (Pass, 2999, false), (Fail, 3000, false)]
    {
        let mut run = checking();
        let mut result = judged(outcome, millis);
        result.case.timeout = Duration::from_mins(1);
        let effects = run.end_oldest(HERE, result);
        assert_eq!(
            effects.verdicts(),
            Vec::from_iter(counts.then(|| passed(1)))
        );
        assert_eq!(effects.contains(&withdrawal(BOB, &[1])), counts);
        assert_eq!(effects.ends_run(), counts);
    }
}

#[test]
fn the_check_of_a_lost_peers_test_becomes_its_attempt() {
    for has_finished in [false, true] {
        let mut run = checking();
        if has_finished {
            end(&mut run, HERE, Fail);
        }
        assert_eq!(run.lose(BOB).given(), []);
        if !has_finished {
            end(&mut run, HERE, Fail);
        }
        assert_eq!(run.all.verdicts(), [failed(1)]);
        assert_eq!(run.all.placements().len(), 2);
        assert!(run.all.ends_run());
    }
}

#[test]
fn an_early_check_keeps_its_local_slot_reserved() {
    let mut run = bob_runs(recorded(1), plain([1, 2]));
    assert_eq!(run.wait(DELAY).given(), [(HERE, 1, 2)]);
    assert_eq!(run.core.local_slots_wanted(), Some(1));
    run.end(BOB, 2, Fail);
    run.tick();
    assert_eq!(run.live_leases(HERE)[0], 3);
}

#[test]
fn a_failed_check_counts_if_the_run_stops_before_the_peer_answers() {
    for fails_first in [false, true] {
        let mut run = checking();
        if fails_first {
            end(&mut run, HERE, Fail);
        }
        run.interrupt(false);
        if !fails_first {
            end(&mut run, HERE, Fail);
        }
        run.end(BOB, 1, Pass);
        assert_eq!(run.all.verdicts(), [failed(1)]);
        assert_eq!(run.all.last(), Some(&over(&[], true)));
    }
}

#[test]
fn an_interrupted_check_leaves_its_test_not_run() {
    let mut run = checking();
    assert!(run.interrupt(false).contains(&stop_order(HERE, false)));
    run.answer(BOB, 1, LeaseResult::Withdrawn);
    assert!(!run.all.ends_run());
    run.answer(HERE, 2, LeaseResult::Withdrawn);
    assert_eq!(run.all.last(), Some(&over(&[1], true)));
}

#[test]
fn no_check_starts_for_a_constrained_test_or_where_checks_are_off() {
    let on = CrossCheckPolicy::On;
    for (check_policy, tests) in [
        (on, serial([1])),
        (on, heavy([1])),
        (on, grouped([1])),
        (CrossCheckPolicy::EnvironmentOnly, plain([1])),
        (CrossCheckPolicy::Off, plain([1])),
    ] {
        let options = SchedulerOptions {
            check_policy,
            ..recorded(1)
        };
        assert_eq!(bob_runs(options, tests).wait(DELAY).given(), []);
    }
}

#[test]
fn no_check_starts_for_an_expected_timeout() {
    let mut run = Run::with(recorded(1));
    run.join(BOB, 3);
    run.find_last(plain([1]));
    let mut case = fake::case(CaseId(1), &["true"]);
    case.expectation.outcomes.push(Timeout);
    run.report(BOB, ExecutorEventKind::started(LeaseId(1), &case));
    run.join(HERE, 3);
    assert_eq!(run.wait(case.timeout.as_secs()).given(), []);
}
