//! The rule for results from peers, step by step. `fleet` tests it on whole runs.

use std::assert_matches;

use Outcome::{Fail, Pass, Skip};
use flotilla_messages::{
    CapturedStream, ProcessExit, SubtestResult, SubtestResults, SubtestStatus,
};

use super::*;

/// Returns a run in which bob has test 1, and this machine has the given credit.
fn bob_has_a_test(options: SchedulerOptions, local_credit: usize) -> Run {
    let mut run = Run::with(options);
    run.starts_at_once = true;
    run.join(BOB, 3);
    run.find(plain([1]));
    run.join(HERE, local_credit);
    run
}

fn checked_here() -> Run {
    bob_has_a_test(SchedulerOptions::default(), 3)
}

fn with_policy(check_policy: CrossCheckPolicy) -> SchedulerOptions {
    SchedulerOptions {
        check_policy,
        ..SchedulerOptions::default()
    }
}

fn with_one_retry() -> SchedulerOptions {
    let reruns = RerunPolicy {
        count: Some(1),
        max_tests: 9,
        ..RerunPolicy::default()
    };
    SchedulerOptions {
        reruns,
        ..SchedulerOptions::default()
    }
}

/// Ends the oldest lease of each executor in turn, and returns the verdicts.
fn play(run: &mut Run, results: &[(ExecutorId, Outcome)]) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for &(executor, outcome) in results {
        verdicts.extend(run.end_oldest(executor, judged(outcome, 10)).verdicts());
    }
    verdicts
}

/// Lets ada join, as a peer that has already passed a test.
fn add_working_peer(run: &mut Run) {
    run.core.health.count_result(&AttemptResult {
        ending: LeaseResult::Judged(judged(Pass, 10)),
        place: place(ADA),
        number: 1,
        times: OverheadTimes::default(),
    });
    run.join(ADA, 3);
}

fn denied() -> Box<JudgedResult> {
    let mut result = judged(Fail, 10);
    result.run.output.stderr = CapturedStream::whole("open: Permission denied");
    result
}

#[test]
fn a_failure_is_checked_and_then_repeated_up_to_twice() {
    let flaky = || failed(1).on(BOB).found(CrossCheckFinding::Flaky);
    let cases: [(&[_], _); 7] = [
        (&[(BOB, Pass)], passed(1).on(BOB)),
        (
            &[(BOB, Fail), (HERE, Fail)],
            failed(1).found(CrossCheckFinding::Reproduced),
        ),
        (&[(BOB, Fail), (HERE, Pass), (BOB, Pass)], flaky()),
        (
            &[(BOB, Fail), (HERE, Pass), (BOB, Fail), (BOB, Pass)],
            flaky(),
        ),
        (
            &[(BOB, Fail), (HERE, Pass), (BOB, Fail), (BOB, Fail)],
            passed(1).found(CrossCheckFinding::Overruled),
        ),
        (
            &[(BOB, Skip), (HERE, Pass)],
            passed(1).found(CrossCheckFinding::Overruled),
        ),
        (&[(BOB, Skip), (HERE, Fail)], failed(1)),
    ];
    for (results, verdict) in cases {
        assert_eq!(play(&mut checked_here(), results), [verdict], "{results:?}");
    }
}

#[test]
fn a_pass_that_any_error_would_give_is_judged_here() {
    let passed_with = |code| {
        let mut result = judged(Pass, 10);
        result.case.passes_on_any_error = true;
        result.run.output.exit = ProcessExit::Code(code);
        result
    };
    for (outcome, verdict) in [(Pass, passed(1)), (Fail, failed(1))] {
        let mut run = checked_here();
        assert_eq!(run.end_oldest(BOB, passed_with(1)).verdicts(), []);
        assert_eq!(play(&mut run, &[(HERE, outcome)]), [verdict]);
    }
    for (policy, local_credit, code) in [
        (CrossCheckPolicy::On, 3, 0),
        (CrossCheckPolicy::On, 0, 1),
        (CrossCheckPolicy::EnvironmentOnly, 3, 1),
        (CrossCheckPolicy::Off, 3, 1),
    ] {
        let mut run = bob_has_a_test(with_policy(policy), local_credit);
        let verdicts = run.end_oldest(BOB, passed_with(code)).verdicts();
        assert_eq!(verdicts, [passed(1).on(BOB)]);
    }
}

#[test]
fn checks_and_repeats_use_up_no_retries() {
    let mut run = bob_has_a_test(with_one_retry(), 3);
    assert_eq!(
        play(&mut run, &[(BOB, Fail), (HERE, Pass), (BOB, Pass)]),
        []
    );
    let verdicts = run.end_test(1, Pass).verdicts();
    assert_eq!((verdicts[0].as_expected, verdicts[0].retries), (true, 1));
}

#[test]
fn a_hunt_for_rare_failures_only_checks_skips_and_confinement_errors() {
    for (result, is_checked) in [
        (judged(Fail, 10), false),
        (judged(Skip, 10), true),
        (denied(), true),
    ] {
        let mut run = bob_has_a_test(with_policy(CrossCheckPolicy::EnvironmentOnly), 3);
        assert_eq!(
            run.end_oldest(BOB, result).verdicts().is_empty(),
            is_checked
        );
    }
}

/// Returns a result in a suite whose list is being written, and expects the `listed` outcome.
fn recorded(outcome: Outcome, listed: Outcome) -> Box<JudgedResult> {
    let mut case = fake::case(CaseId(0), &["true"]);
    case.records_local_failures = true;
    case.expectation.outcomes = vec![listed];
    Box::new(JudgedResult::from_output(
        case,
        ProcessOutput::default(),
        Judgement { outcome, why: None },
    ))
}

#[test]
fn a_test_that_was_not_sent_to_its_peer_runs_locally_as_its_first_attempt() {
    let mut run = Run::new();
    run.join(HERE, 1);
    run.find(plain([1]));
    run.join(BOB, 3);
    let assigned = run.find_last(plain([2])).assigned();
    assert_matches!(&assigned[..], [(BOB, lease)] if lease.may_stay_local);
    assert_eq!(run.answer(BOB, 2, LeaseResult::LocalOnly).given(), []);
    assert_eq!(run.pass(HERE).given(), [(HERE, 2, 1)]);
    assert_eq!(run.pass(HERE).verdicts(), [passed(2)]);
}

#[test]
fn a_test_awaiting_local_confirmation_is_reported_as_not_run_if_the_run_stops() {
    for result in [recorded(Fail, Fail), judged(Skip, 10)] {
        let mut run = checked_here();
        run.end_oldest(BOB, result);
        run.interrupt(false);
        run.answer(HERE, 2, LeaseResult::Withdrawn);
        assert_eq!(run.all.last(), Some(&over(&[1], false)));
    }
}

#[test]
fn a_known_failure_runs_here_before_it_is_recorded() {
    let mut in_subtest = recorded(Pass, Pass);
    in_subtest.run.output.subtests = Some(Box::new(SubtestResults {
        results: vec![SubtestResult::new(
            Some("a".into()),
            SubtestStatus::Fail,
            String::new(),
        )],
        missing: Vec::new(),
        process: Pass,
    }));
    let mut in_test262 = recorded(Fail, Fail);
    in_test262.case.records_local_failures = false;
    for (result, policy, local_credit, runs_here) in [
        (recorded(Fail, Fail), CrossCheckPolicy::On, 3, true),
        (in_subtest, CrossCheckPolicy::On, 3, true),
        (recorded(Pass, Pass), CrossCheckPolicy::On, 3, false),
        (in_test262, CrossCheckPolicy::On, 3, false),
        (recorded(Fail, Fail), CrossCheckPolicy::On, 0, false),
        (recorded(Fail, Fail), CrossCheckPolicy::Off, 3, false),
        (
            recorded(Fail, Fail),
            CrossCheckPolicy::EnvironmentOnly,
            3,
            false,
        ),
    ] {
        let mut run = bob_has_a_test(with_policy(policy), local_credit);
        assert_eq!(run.end_oldest(BOB, result).verdicts().is_empty(), runs_here);
        if runs_here {
            let verdicts = run.end_oldest(HERE, recorded(Pass, Fail)).verdicts();
            assert!(!verdicts[0].as_expected);
        }
    }
}

/// Gives bob another test, although this machine is idle too.
fn give_to_bob(run: &mut Run, test: u64) {
    run.set_credit(HERE, 0);
    run.find(plain([test]));
    run.set_credit(HERE, 3);
}

#[test]
fn confinement_errors_are_not_differences() {
    let mut run = checked_here();
    for test in 1..10 {
        run.end_oldest(BOB, denied());
        assert_eq!(
            run.pass(HERE).verdicts(),
            [passed(test).found(CrossCheckFinding::Overruled)]
        );
        give_to_bob(&mut run, test + 1);
    }
    assert_matches!(run.all.notices()[..], [notice] if notice.contains("EACCES on bob only"));
}

#[test]
fn a_machine_is_dropped_after_five_differences_unless_it_has_passed_a_test() {
    for has_passed in [false, true] {
        let mut run = checked_here();
        play(
            &mut run,
            if has_passed {
                &[(BOB, Pass)]
            } else {
                &[(BOB, Fail), (HERE, Fail)]
            },
        );
        for test in 2..7 {
            give_to_bob(&mut run, test);
            play(
                &mut run,
                &[(BOB, Fail), (HERE, Pass), (BOB, Fail), (BOB, Fail)],
            );
        }
        assert_eq!(run.all.contains(&stop_order(BOB, true)), !has_passed);
    }
}

#[test]
fn a_failure_is_unconfirmed_if_the_run_stops_first() {
    let unconfirmed = || [failed(1).on(BOB).found(CrossCheckFinding::Unconfirmed)];
    let results = [(BOB, Fail), (HERE, Pass), (BOB, Fail)];
    for count in 1..=3 {
        let mut run = checked_here();
        play(&mut run, &results[..count]);
        assert_eq!(run.interrupt(false).verdicts(), unconfirmed());
    }
    let mut run = checked_here();
    run.interrupt(false);
    assert_eq!(run.fail(BOB).verdicts(), unconfirmed());
}

#[test]
fn the_local_check_counts_if_the_peer_leaves_or_drains_before_its_repeats() {
    for drains in [false, true] {
        for (check, verdict) in [
            (Pass, passed(1).found(CrossCheckFinding::Overruled)),
            (Fail, failed(1).found(CrossCheckFinding::Reproduced)),
        ] {
            let mut run = checked_here();
            run.fail(BOB);
            if drains {
                run.set_credit(BOB, 0);
            } else {
                run.lose(BOB);
            }
            play(&mut run, &[(HERE, check)]);
            assert_eq!(run.all.verdicts(), [verdict]);
        }
    }
}

#[test]
fn a_failure_that_a_repeat_has_shown_to_be_flaky_stands_if_its_peer_leaves() {
    let mut run = checked_here();
    play(&mut run, &[(BOB, Fail), (HERE, Pass), (BOB, Pass)]);
    run.lose(BOB);
    assert_eq!(
        run.all.verdicts(),
        [failed(1).on(BOB).found(CrossCheckFinding::Flaky)]
    );
}

#[test]
fn a_failure_stands_if_its_peer_stays_but_cannot_run_the_repeat() {
    let mut run = checked_here();
    play(&mut run, &[(BOB, Fail), (HERE, Pass)]);
    while let Some(&lease) = run.live_leases(BOB).first() {
        run.answer(BOB, lease, executor_errors());
    }
    run.tick();
    assert_eq!(
        run.all.verdicts(),
        [failed(1).on(BOB).found(CrossCheckFinding::Unconfirmed)]
    );
}

#[test]
fn an_unconfirmed_failure_does_not_stop_the_run() {
    let options = SchedulerOptions {
        failure_limit: failure_limit(1),
        ..SchedulerOptions::default()
    };
    let mut run = bob_has_a_test(options, 0);
    add_working_peer(&mut run);
    run.fail(BOB);
    run.lose(BOB);
    assert_eq!(
        run.pass(ADA).verdicts(),
        [failed(1).on(BOB).found(CrossCheckFinding::Unconfirmed)]
    );
    run.tick();
    assert_eq!(run.all.stops_after_failures(), None);
}

#[test]
fn a_failed_retry_confirms_an_unconfirmed_failure() {
    let mut run = bob_has_a_test(with_one_retry(), 0);
    add_working_peer(&mut run);
    run.fail(BOB);
    run.lose(BOB);
    let verdicts = play(&mut run, &[(ADA, Pass), (ADA, Fail)]);
    assert_eq!(
        verdicts,
        [failed(1)
            .on(ADA)
            .after_retries(1)
            .found(CrossCheckFinding::Reproduced)]
    );
}

#[test]
fn without_local_slots_a_failure_does_not_wait_for_a_peer_that_has_not_joined() {
    let mut run = bob_has_a_test(SchedulerOptions::default(), 0);
    run.handle(Input::Candidates(CandidatePeers::UNKNOWN));
    assert_eq!(run.fail(BOB).verdicts(), [failed(1).on(BOB)]);
}

#[test]
fn without_local_slots_failures_stand_if_no_peer_passes_a_test() {
    let mut run = bob_has_a_test(SchedulerOptions::default(), 0);
    run.join(ADA, 3);
    run.find_last(plain([2]));
    assert_eq!(run.fail(BOB).verdicts(), []);
    assert_eq!(
        run.fail(ADA).verdicts(),
        [failed(1).on(BOB), failed(2).on(ADA)]
    );
}

#[test]
fn a_peer_only_overrules_a_machine_that_has_never_passed_a_test() {
    let results = [(BOB, Fail), (ADA, Pass), (BOB, Fail), (BOB, Fail)];
    let mut run = bob_has_a_test(SchedulerOptions::default(), 0);
    add_working_peer(&mut run);
    assert_eq!(
        play(&mut run, &results),
        [passed(1).on(ADA).found(CrossCheckFinding::Overruled)]
    );

    let mut run = bob_has_a_test(SchedulerOptions::default(), 0);
    run.pass(BOB);
    run.find(plain([2]));
    add_working_peer(&mut run);
    assert_eq!(
        play(&mut run, &results),
        [failed(2).on(BOB).found(CrossCheckFinding::Disputed)]
    );
}

#[test]
fn a_peer_gets_no_new_tests_while_a_result_for_each_slot_waits_for_a_check() {
    let mut run = Run::new();
    run.join(HERE, 1);
    run.join(BOB, 1);
    run.find_last(plain(1..9));
    assert_eq!(run.fail(BOB).given(), []);
    assert_eq!(run.pass(HERE).given()[0], (HERE, 2, 2));
    assert_eq!(run.tests_at(BOB), [3]);
}

#[test]
fn a_permission_error_that_a_test_always_prints_does_not_excuse_its_failure() {
    let mut run = checked_here();
    run.end_oldest(BOB, denied());
    let mut pass = denied();
    pass.run.judgement.outcome = Pass;
    run.end_oldest(HERE, pass);
    assert_eq!(
        run.pass(BOB).verdicts(),
        [failed(1).on(BOB).found(CrossCheckFinding::Flaky)]
    );
}

/// Regression: the faster peer took the group's next test each time, so checks never ran.
#[test]
fn a_check_goes_before_the_next_test_of_its_group() {
    let mut run = Run::new();
    run.join(BOB, 30);
    run.find_last(grouped(1..9));
    run.join(HERE, 3);
    assert_eq!(run.fail(BOB).given(), [(HERE, 1, 2)]);
}

#[test]
fn a_peer_that_starts_with_a_failure_gets_no_tests_to_queue() {
    for (outcome, is_refilled) in [(Pass, true), (Fail, false)] {
        let mut run = Run::new();
        run.join(HERE, 1);
        run.join(BOB, 6);
        run.find_last(plain(1..99));
        play(&mut run, &[(BOB, outcome)]);
        assert_eq!(run.tests_at(BOB).len() == 6, is_refilled);
    }
}

/// Returns a pass that took this many milliseconds of a ten-second timeout.
fn pass_after(millis: u64) -> Box<JudgedResult> {
    let mut result = judged(Pass, millis);
    result.case.timeout = Duration::from_secs(10);
    result
}

#[test]
fn only_a_long_test_that_times_out_on_a_peer_is_overruled_without_repeats() {
    for (on_peer, millis_here, verdicts) in [
        (
            Outcome::Timeout,
            500,
            vec![passed(1).found(CrossCheckFinding::Overruled)],
        ),
        (Outcome::Timeout, 499, vec![]),
        (Fail, 500, vec![]),
    ] {
        let mut run = checked_here();
        play(&mut run, &[(BOB, on_peer)]);
        assert_eq!(
            run.end_oldest(HERE, pass_after(millis_here)).verdicts(),
            verdicts
        );
    }
}

#[test]
fn another_peer_cannot_attribute_a_timeout_to_slowness() {
    let mut run = bob_has_a_test(SchedulerOptions::default(), 0);
    add_working_peer(&mut run);
    play(&mut run, &[(BOB, Outcome::Timeout)]);
    assert_eq!(run.end_oldest(ADA, pass_after(5000)).verdicts(), []);
    assert_eq!(run.tests_at(BOB), [1]);
}

#[test]
fn after_an_edit_the_peers_result_counts_if_only_it_had_the_original_files() {
    for (is_edited_on_bob, is_edited_here, verdict) in [
        (false, true, failed(1).on(BOB)),
        (true, false, passed(1)),
        (true, true, passed(1)),
    ] {
        let mut run = checked_here();
        for (executor, outcome, is_edited) in
            [(BOB, Fail, is_edited_on_bob), (HERE, Pass, is_edited_here)]
        {
            let mut result = judged(outcome, 10);
            result
                .changed
                .files
                .extend(is_edited.then(|| "a.js".into()));
            run.end_oldest(executor, result);
        }
        assert_eq!(
            run.all.verdicts(),
            [verdict.found(CrossCheckFinding::InputsChanged)]
        );
    }
}

#[test]
fn between_two_peers_a_failure_is_unconfirmed_if_the_next_machine_leaves() {
    for (results, leaver) in [
        (&[(BOB, Fail)][..], ADA),
        (&[(BOB, Fail), (ADA, Pass)], BOB),
    ] {
        let mut run = bob_has_a_test(SchedulerOptions::default(), 0);
        add_working_peer(&mut run);
        play(&mut run, results);
        run.lose(leaver);
        run.tick();
        assert_eq!(
            run.all.verdicts(),
            [failed(1).on(BOB).found(CrossCheckFinding::Unconfirmed)]
        );
    }
}

#[test]
fn only_a_working_peers_failure_stands_while_the_other_peer_is_full() {
    for (first, verdicts) in [(Pass, vec![failed(2).on(BOB)]), (Fail, vec![])] {
        let mut run = bob_has_a_test(SchedulerOptions::default(), 0);
        play(&mut run, &[(BOB, first)]);
        add_working_peer(&mut run);
        run.report(ADA, ExecutorEventKind::Slots(0));
        run.find(plain([2]));
        let effects = run.fail(BOB);
        assert_eq!(effects.verdicts(), verdicts);
        assert_eq!(effects.notices().len(), verdicts.len());
    }
}

#[test]
fn a_retry_uses_the_extra_slot_of_the_full_peer_on_which_it_failed() {
    let mut run = bob_has_a_test(with_one_retry(), 0);
    run.report(BOB, ExecutorEventKind::Slots(0));
    let assigned = run.fail(BOB).assigned();
    assert_matches!(&assigned[..], [(BOB, lease)] if lease.uses_extra_slot);
    assert_eq!(
        run.fail(BOB).verdicts(),
        [failed(1).on(BOB).after_retries(1)]
    );
}
