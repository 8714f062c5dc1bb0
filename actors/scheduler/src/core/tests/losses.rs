//! Executors that are lost, that die, or that cannot run tests.

use super::*;

#[test]
fn what_a_lost_executor_had_is_leased_again_in_order() {
    let mut run = Run::new();
    run.join(ADA, 2);
    run.find(plain([1, 2, 3]));
    run.join(HERE, 1);
    run.start(ADA, 1);
    assert_eq!(run.lose(ADA).leases(), []);
    assert_eq!(run.answer(HERE, 3, not_started()).leases(), [(4, 1, 2)]);
    assert_eq!(
        run.answer(ADA, 1, LeaseResult::Withdrawn),
        [],
        "it comes too late"
    );
    assert_eq!(run.answer(HERE, 4, not_started()).leases(), [(5, 2, 2)]);
}

/// Regression: after "lost bob: gone", tests that it had run were still reported as slow on it.
#[test]
fn the_running_tests_of_a_lost_peer_leave_it_before_its_loss_is_reported() {
    let mut run = Run::new();
    run.join(BOB, 2);
    run.find(plain([1, 2]));
    run.start(BOB, 1);
    let left = Effect::Tell(AggregatorMsg::Left(CaseId(1)));
    let notice = Effect::notice("lost bob: gone; its 2 tests will run elsewhere".into());
    assert_eq!(run.lose(BOB)[..2], [left, notice]);
}

#[test]
fn tests_that_only_waited_on_lost_peers_are_not_suspects() {
    let mut run = Run::new();
    run.join(HERE, 0);
    run.find_last(plain([1, 2, 3]));
    for _ in 0..2 {
        let bob = run.join_again(BOB, 3);
        run.lose(bob);
    }
    let is_suspect = |index| {
        run.core
            .requeued
            .get(index)
            .unwrap()
            .attempt_history
            .is_suspect()
    };
    assert_eq!([0, 1, 2].map(is_suspect), [true, false, false]);
}

#[test]
fn a_peer_with_executor_errors_is_quarantined_and_its_tests_run_elsewhere() {
    let mut run = Run::new();
    run.join(BOB, 3);
    run.find_last(plain(1..=4));
    assert_eq!(
        run.answer(BOB, 1, executor_errors()).leases(),
        [(4, 4, 1)],
        "not the same test again"
    );
    run.join(HERE, 2);
    assert!(run.answer(BOB, 2, executor_errors()).notices().is_empty());
    let effects = run.answer(BOB, 3, executor_errors());
    assert_eq!(
        effects.notices(),
        ["bob is excluded from the run: no memory"]
    );
    assert!(effects.contains(&stop_order(BOB, true)));
    while !run.tests_at(HERE).is_empty() {
        run.pass(HERE);
    }
    assert_eq!(run.all.verdicts().len(), 4);
}

/// Returns a run of these tests whose peers start every test at once. This machine has no credit.
fn on_peers(tests: &[u64]) -> Run {
    on_peers_with(SchedulerOptions::default(), tests)
}

fn on_peers_with(options: SchedulerOptions, tests: &[u64]) -> Run {
    let mut run = Run::with(options);
    run.starts_at_once = true;
    run.join(HERE, 0);
    run.find_last(plain(tests.iter().copied()));
    run
}

/// Passes the tests that an executor has at present.
fn pass_all(run: &mut Run, executor: ExecutorId) {
    for lease in run.live_leases(executor) {
        run.end(executor, lease, Outcome::Pass);
    }
}

/// Loses two executors with the waiting tests.
fn make_suspects(run: &mut Run) {
    for _ in 0..2 {
        let bob = run.join_again(BOB, 8);
        run.lose(bob);
    }
}

fn candidates(peers: usize, reserve: bool) -> Input {
    Input::Candidates(CandidatePeers {
        peers,
        reserve,
        wait: Duration::from_mins(1),
    })
}

#[test]
fn a_test_that_kills_its_executor_is_an_infrastructure_error_and_the_others_pass() {
    let mut run = on_peers(&[1, 2, 3]);
    let mut deaths = 0;
    let mut bob = run.join_again(BOB, 3);
    for _ in 0..50 {
        if run.tests_at(bob).contains(&2) {
            deaths += 1;
            run.lose(bob);
            bob = run.join_again(BOB, 3);
        } else {
            pass_all(&mut run, bob);
            run.wait(1);
        }
    }
    assert_eq!(deaths, 3);
    let reason = "its machine was lost 3 times, last while it ran alone on bob: gone";
    assert_eq!(run.all.infra_errors(), [(2, reason)]);
    assert_eq!(run.all.verdicts().len(), 2);
    assert_eq!(run.all.last(), Some(&over(&[2], true)));
}

/// Adds four idle peers, and then loses each of them once it holds the only test.
fn lose_four_peers_in_turn(run: &mut Run) {
    let mut peers: Vec<_> = (0..4).map(|_| run.join_again(BOB, 3)).collect();
    run.wait(1);
    while let Some(holder) = peers.iter().position(|&peer| run.tests_at(peer) == [1]) {
        run.lose(peers.remove(holder));
    }
    run.wait(1);
}

/// Regression: when all peers went down together, a test moved from one to the next as their losses
/// were noticed, and was blamed for each.
#[test]
fn peers_that_go_down_together_count_as_one_loss() {
    let mut run = on_peers(&[1]);
    run.starts_at_once = false;
    run.handle(candidates(4, false));
    for outages in 1..=2 {
        lose_four_peers_in_turn(&mut run);
        assert_eq!(run.all.infra_errors(), []);
        assert_eq!(
            run.core
                .requeued
                .get(0)
                .unwrap()
                .attempt_history
                .losses
                .len(),
            outages
        );
    }
    // The run must also end if the test kills each peer before its start is reported.
    lose_four_peers_in_turn(&mut run);
    assert_eq!(run.all.infra_errors().len(), 1);
}

#[test]
fn each_peer_that_is_lost_after_starting_a_test_counts() {
    let mut run = on_peers(&[1]);
    run.handle(candidates(4, false));
    lose_four_peers_in_turn(&mut run);
    assert_eq!(run.all.infra_errors().len(), 1);
}

#[test]
fn suspects_run_on_this_machine_if_it_has_slots() {
    let mut run = on_peers(&[1, 2, 3, 4, 5, 6]);
    make_suspects(&mut run);
    run.set_credit(HERE, 2);
    let all = [HERE, run.join_again(ADA, 8), run.join_again(BOB, 8)];
    assert_eq!(all.map(|executor| run.tests_at(executor).len()), [2, 0, 0]);
}

/// Regression: with `--local-jobs 0`, the run waited for this machine to try the test.
#[test]
fn a_test_that_no_peer_can_run_is_an_infrastructure_error() {
    let mut run = on_peers(&[1]);
    run.join(ADA, 1);
    run.join(BOB, 1);
    run.answer(ADA, 1, executor_errors());
    run.answer(BOB, 2, executor_errors());
    assert_eq!(
        run.all.infra_errors(),
        [(1, "no peer can run it: ada: no memory; bob: no memory")]
    );
    assert!(run.all.ends_run());
}

/// Regression: the test was given up at once, although the peer that can run it was only
/// restarting.
#[test]
fn a_test_that_the_present_peers_cannot_run_waits_for_one_that_is_away() {
    let waiting = || {
        let mut run = on_peers(&[1]);
        run.handle(candidates(2, false));
        run.join(ADA, 1);
        run.wait(100);
        run.lose(ADA);
        run.join(BOB, 1);
        run.answer(BOB, 2, executor_errors());
        run.wait(59);
        assert!(!run.all.ends_run() && run.core.peers_wanted() > Some(0));
        run
    };
    let mut back = waiting();
    let ada = back.join_again(ADA, 1);
    back.pass(ada);
    let mut late = waiting();
    late.wait(1);
    let mut given_up = waiting();
    given_up.handle(candidates(1, false));
    let ends = [back, late, given_up].map(|run| (run.all.ends_run(), run.all.infra_errors().len()));
    assert_eq!(ends, [(true, 0), (true, 1), (true, 1)]);
}

/// Regression: in a run older than `--infra-wait`, the test was given up before the reserve was
/// dialed.
#[test]
fn a_test_that_the_present_peers_cannot_run_waits_for_the_reserve() {
    let mut run = on_peers(&[1]);
    run.handle(candidates(2, true));
    run.wait(100);
    run.join(BOB, 1);
    run.answer(BOB, 1, executor_errors());
    run.handle(candidates(2, false));
    run.wait(59);
    assert!(!run.all.ends_run());
    run.wait(1);
    assert_eq!(run.all.infra_errors().len(), 1);
}

/// Regression: a flaky test failed, because another test had killed the job of its rerun twice.
#[test]
fn the_rerun_of_a_suspect_runs_alone() {
    let reruns = RerunPolicy {
        count: Some(1),
        max_tests: 9,
        ..RerunPolicy::default()
    };
    let mut run = on_peers_with(
        SchedulerOptions {
            reruns,
            ..SchedulerOptions::default()
        },
        &[1, 2],
    );
    run.join(BOB, 8);
    run.end(BOB, 1, Outcome::Fail);
    run.lose(BOB);
    let bob = run.join_again(BOB, 8);
    run.lose(bob);
    let bob = run.join_again(BOB, 8);
    for _ in 0..2 {
        assert_eq!(run.tests_at(bob).len(), 1);
        pass_all(&mut run, bob);
    }
    assert!(run.all.ends_run());
    assert!(run.all.verdicts().iter().all(|verdict| verdict.as_expected));
}

#[test]
fn a_peer_stays_however_many_tests_cannot_be_sent_to_it() {
    let mut run = Run::new();
    run.join(BOB, 1);
    run.find(plain(0..1200));
    for lease in 1..1200 {
        run.answer(
            BOB,
            lease,
            LeaseResult::Unsent {
                reason: "it needs a service".into(),
            },
        );
    }
    assert_eq!(run.tests_at(BOB), [1199]);
    run.join(HERE, 1);
    assert_eq!(run.tests_at(HERE), [0]);
}

#[test]
fn a_silent_peer_is_only_dropped_for_an_idle_slot_that_could_run_its_test() {
    for (local_credit, local_tests, is_dropped) in [
        (4, vec![], true),
        (0, vec![], false),
        (1, plain([2]), false),
        (4, heavy([2]), false),
    ] {
        let mut run = Run::new();
        run.starts_at_once = true;
        run.join(BOB, 1);
        run.find(heavy([1]));
        run.join(HERE, local_credit);
        run.find_last(local_tests);
        assert!(!run.tick().contains(&Effect::DropIfSilent(BOB)));
        run.report(BOB, ExecutorEventKind::Suspected);
        assert_eq!(run.tick().contains(&Effect::DropIfSilent(BOB)), is_dropped);
    }
}

#[test]
fn the_failing_test_of_a_dropped_peer_still_fails_the_run() {
    let mut run = Run::new();
    run.starts_at_once = true;
    run.join(BOB, 1);
    run.find_last(plain([1]));
    run.join(HERE, 1);
    run.report(BOB, ExecutorEventKind::Suspected);
    assert!(run.tick().contains(&Effect::DropIfSilent(BOB)));
    run.lose(BOB);
    // The peer's late answer must not replace the local attempt.
    run.end(BOB, 1, Outcome::Pass);
    assert!(!run.all.ends_run());
    run.end(HERE, 2, Outcome::Fail);
    assert!(run.all.ends_run());
    let verdicts = run.all.verdicts();
    assert_eq!(verdicts.len(), 1);
    assert!(!verdicts[0].as_expected);
}
