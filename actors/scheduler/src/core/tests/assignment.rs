//! Which executor gets which test, and how many more peers the tests are worth.

use super::*;

#[test]
fn running_starts_before_listing_ends_and_ends_after_it() {
    let mut run = Run::new();
    run.join(HERE, 2);
    assert!(run.core.wants_more());
    assert_eq!(run.find(plain([7, 8, 9])).leases(), [(1, 7, 1), (2, 8, 1)]);
    assert!(!run.core.wants_more());
    assert_eq!(run.answer(HERE, 1, not_started()).leases(), [(3, 9, 1)]);
    run.answer(HERE, 2, not_started());
    assert!(run.core.wants_more());
    run.answer(HERE, 3, not_started());
    assert_eq!(run.handle(Input::AllFound).last(), Some(&over(&[], true)));
    assert_eq!(run.handle(Input::AllFound), []);
}

#[test]
#[cfg_attr(debug_assertions, should_panic(expected = "has two verdicts"))]
fn a_second_verdict_is_a_bug_that_release_builds_ignore() {
    let mut run = Run::new();
    run.join(HERE, 1);
    run.find(plain([1]));
    let mut verdict = || {
        let attempt = AttemptResult {
            ending: not_started(),
            place: ExecutionPlace::Local,
            number: 1,
            times: OverheadTimes::default(),
        };
        let mut effects = Vec::new();
        run.core
            .give_verdict(0, attempt, AttemptHistory::default(), &mut effects);
        effects.len()
    };
    assert_eq!((verdict(), verdict()), (1, 0));
}

#[test]
fn alone_tests_run_locally_one_by_one_after_the_others() {
    let mut run = Run::new();
    run.join(HERE, 4);
    run.find([alone([100, 101]), plain([1])].concat());
    run.join(ADA, 4);
    run.handle(Input::AllFound);
    assert_eq!(run.open_tests(), [1]);
    assert_eq!(run.core.peers_wanted(), Some(0));
    assert_eq!(run.pass(HERE).given(), [(HERE, 100, 1)]);
    assert_eq!(run.wait(60).given(), []);
    assert_eq!(run.pass(HERE).given(), [(HERE, 101, 1)]);
    assert!(run.pass(HERE).ends_run());
}

#[test]
fn without_local_slots_each_alone_test_gets_a_peer_to_itself() {
    let mut run = Run::new();
    run.join(HERE, 0);
    run.find_last(alone([100, 101, 102]));
    assert_eq!(run.core.peers_wanted(), Some(3));
    assert_eq!(run.join(ADA, 4).given(), [(ADA, 100, 1)]);
    assert_eq!(run.join(BOB, 4).given(), [(BOB, 101, 1)]);
    assert_eq!(run.pass(BOB).given(), [(BOB, 102, 1)]);
}

#[test]
fn heavy_tests_run_one_at_a_time() {
    let mut run = Run::new();
    run.join(HERE, 3);
    let effects = run.find([heavy([100, 101]), plain([1])].concat());
    assert_eq!(effects.leases(), [(1, 100, 1), (2, 1, 1)]);
    assert_eq!(run.answer(HERE, 2, not_started()).leases(), []);
    assert_eq!(run.answer(HERE, 1, not_started()).leases(), [(3, 101, 1)]);
}

#[test]
fn others_run_while_a_test_waits_for_its_group() {
    let mut run = Run::new();
    run.find(grouped([1, 2, 3]));
    run.find(plain([4, 5, 6]));
    assert_eq!(
        run.join(HERE, 3).leases(),
        [(1, 1, 1), (2, 4, 1), (3, 5, 1)]
    );
    assert_eq!(run.answer(HERE, 2, not_started()).leases(), [(4, 6, 1)]);
    let effects = run.answer(HERE, 1, not_started());
    let Some(Effect::Assign { leases, .. }) = effects.last() else {
        panic!("{effects:?}")
    };
    assert!(leases[0].test == CaseId(2) && leases[0].urgent);
}

#[test]
fn few_tests_are_shared_and_many_come_in_batches() {
    let batches = |effects: Effects| -> Vec<(ExecutorId, usize)> {
        let size = |effect: &Effect| match effect {
            Effect::Assign { executor, leases } => Some((*executor, leases.len())),
            _ => None,
        };
        effects.iter().filter_map(size).collect()
    };
    let mut run = Run::new();
    run.join(ADA, 9);
    run.join(BOB, 9);
    assert_eq!(batches(run.find(plain(1..=8))), [(ADA, 4), (BOB, 4)]);
    assert_eq!(batches(run.find(plain(10..90))), [(ADA, 5), (BOB, 5)]);
    assert_eq!(batches(run.end(ADA, 1, Outcome::Pass)), []);
    assert_eq!(batches(run.end(ADA, 2, Outcome::Pass)), [(ADA, 2)]);
}

#[test]
fn leases_beyond_a_lowered_credit_go_back() {
    let mut run = Run::new();
    run.join(BOB, 4);
    run.find(plain(1..=4));
    run.start(BOB, 1);
    run.start(BOB, 2);
    assert_eq!(run.set_credit(BOB, 1), [withdrawal(BOB, &[3, 4])]);
    assert_eq!(run.core.requeued.waiting(), 2);
}

#[test]
fn peers_are_wanted_while_tests_are_queued() {
    let mut run = Run::new();
    run.find_last(plain(0..160));
    assert_eq!(run.core.peers_wanted(), Some(10), "of 16 slots");
    run.core.typical.add(0.01);
    assert_eq!(run.core.peers_wanted(), Some(4), "for short tests");
    run.join(BOB, 3 * 158);
    assert_eq!(run.core.peers_wanted(), Some(2));
    run.join(HERE, 3 * 2);
    run.wait(5);
    assert_eq!(run.core.peers_wanted(), Some(0));
}

#[test]
fn a_peer_gets_only_the_builds_that_fit_it_and_a_build_that_fits_none_breaks_the_run_off() {
    let mut run = Run::with(SchedulerOptions {
        by_build: true,
        ..SchedulerOptions::default()
    });
    for (executor, lacks) in [(ADA, vec![1, 2]), (BOB, vec![0, 2])] {
        run.handle(Input::Joined {
            executor,
            place: place(executor),
            credit: 8,
            slots: 2,
            max_heavy: 1,
            lacks,
        });
    }
    let of_build = |entry: TestEntry| TestEntry {
        build: entry.id.0 as u32 % 3,
        ..entry
    };
    run.find_last(plain(0..6).into_iter().map(of_build).collect());
    let mut ran = Vec::new();
    while let Some((executor, lease)) = run.open.pop() {
        assert!(!run.all.is_stuck());
        ran.push((executor, lease.test.0));
        let ending = LeaseResult::Judged(judged(Outcome::Pass, 10));
        run.report(
            executor,
            ExecutorEventKind::Finished {
                lease: lease.id,
                ending,
            },
        );
    }
    ran.sort();
    assert_eq!(ran, [(ADA, 0), (ADA, 3), (BOB, 1), (BOB, 4)]);
    assert!(run.all.is_stuck());
}

/// Returns tests with these numbers. The odd ones are in suite 1.
fn in_two_suites(numbers: std::ops::Range<u64>) -> Vec<TestEntry> {
    let in_suite = |entry: TestEntry| TestEntry {
        suite: entry.id.0 as u16 % 2,
        ..entry
    };
    plain(numbers).into_iter().map(in_suite).collect()
}

#[test]
fn a_local_suite_is_neither_leased_to_a_peer_nor_taken_over() {
    let mut run = Run::with(SchedulerOptions {
        local_suites: [(0, 1)].into(),
        ..SchedulerOptions::default()
    });
    run.join(BOB, 8);
    assert_eq!(run.find_last(in_two_suites(1..2)).given(), []);
    assert_eq!(run.join(HERE, 8).given(), [(HERE, 1, 1)]);
    assert_eq!(run.wait(1000), []);
}

#[test]
fn an_unrunnable_suite_fails_the_run_after_the_other_tests() {
    let mut run = Run::with(SchedulerOptions {
        unrunnable_suites: [(0, 1)].into(),
        ..SchedulerOptions::default()
    });
    run.join(BOB, 8);
    assert_eq!(run.find_last(in_two_suites(1..3)).given(), [(BOB, 2, 1)]);
    assert!(!run.all.is_stuck());
    run.answer(BOB, 1, LeaseResult::Judged(judged(Outcome::Pass, 10)));
    assert!(run.all.is_stuck());
}

#[test]
fn one_slot_keeps_the_listed_order_however_late_tests_are_found() {
    for is_listing_slow in [false, true] {
        let mut run = Run::with(SchedulerOptions {
            unsorted: true,
            ..SchedulerOptions::default()
        });
        run.join(HERE, 2);
        run.report(HERE, ExecutorEventKind::Slots(1));
        run.find(heavy([1, 2]));
        if is_listing_slow {
            run.pass(HERE);
        }
        run.find_last(plain([3]));
        while !run.live_leases(HERE).is_empty() {
            run.pass(HERE);
        }
        assert_eq!(run.all.verdicts(), [1, 2, 3].map(passed));
    }
}

#[test]
fn a_run_is_known_to_be_long_if_its_recorded_tests_would_queue_for_seconds() {
    for (count, recorded_millis, is_long) in [
        (12, Some(500), true),
        (11, Some(500), false),
        (2, Some(60_000), false),
        (1000, None, false),
    ] {
        let mut run = Run::with(SchedulerOptions {
            expected_duration: Box::new(move |_| recorded_millis.map(Duration::from_millis)),
            ..SchedulerOptions::default()
        });
        run.join(HERE, 6);
        run.find(plain(0..count));
        assert_eq!(run.core.is_known_to_be_long(), is_long, "{count} tests");
    }
}
