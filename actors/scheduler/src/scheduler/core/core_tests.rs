//! Tests of the scheduler's core with fixed sequences of inputs.

use flotilla_execution::executor::{Failed, Judged, Lease};
use flotilla_messages::{Captured, CaseId, Entry, Judgement, Outcome, Output, Place};

use super::*;
use crate::fake;
use crate::scheduler::CaseRead;

#[path = "changed_tests.rs"]
mod changes;
#[path = "demand_tests.rs"]
mod demand;
#[path = "group_tests.rs"]
mod groups;
#[path = "loss_tests.rs"]
mod losses;
#[path = "timing_tests.rs"]
mod timing;

const HERE: ExecutorId = ExecutorId(0);

fn handled(core: &mut SchedulerCore, input: Input) -> Vec<Effect> {
    let mut effects = Vec::new();
    core.handle(Instant::now(), input, &mut effects);
    effects
}

fn found(ids: &[u64]) -> Input {
    let entry = |&id| Entry {
        id: CaseId(id),
        slow: false,
        heavy: id >= 100,
        serial: false,
        group: None,
        history_key: 0,
    };
    Input::Found(ids.iter().map(entry).collect())
}

fn join(core: &mut SchedulerCore, executor: ExecutorId, credit: usize) -> Vec<Effect> {
    handled(
        core,
        Input::Joined {
            executor,
            place: Place::Local,
            credit,
            max_heavy: 1,
        },
    )
}

fn leases(effects: &[Effect]) -> Vec<(u64, u64, u32)> {
    let of = |effect: &Effect| match effect {
        Effect::Assign { leases, .. } => leases.clone(),
        _ => Vec::new(),
    };
    effects
        .iter()
        .flat_map(of)
        .map(|lease| (lease.id.0, lease.test.0, lease.attempt))
        .collect()
}

fn finish(lease: u64) -> Input {
    let ending = LeaseResult::Failed(Box::new(Failed::nameless(CaseId(0), "x".into())));
    Input::from_executor(
        HERE,
        ExecutorEventKind::Finished {
            lease: LeaseId(lease),
            ending,
        },
    )
}

fn started(executor: ExecutorId, lease: u64) -> Input {
    let name = Failed::nameless(CaseId(0), String::new()).name;
    Input::from_executor(executor, fake::started(LeaseId(lease), name))
}

/// Reports that the case cannot be read for which a verdict waits. Returns the verdict's test, outcome, reason, place
/// and attempt.
fn unrun(core: &mut SchedulerCore, mut effects: Vec<Effect>) -> (u64, Outcome, String, Place, u32) {
    effects.retain(|effect| !matches!(effect, Effect::Tell(AggregatorMsg::Left { .. })));
    let [Effect::ReadCase(test)] = effects[..] else {
        panic!("more than one case to read: {effects:?}")
    };
    match handled(
        core,
        Input::CaseRead(CaseRead {
            test,
            case: Err(None),
        }),
    )
    .into_iter()
    .next()
    {
        Some(Effect::Tell(AggregatorMsg::Verdict { test, attempt, .. })) => match attempt.ending {
            LeaseResult::Failed(failed) => (
                test.0,
                failed.outcome,
                failed.reason,
                attempt.place,
                attempt.number,
            ),
            other => panic!("a result: {other:?}"),
        },
        other => panic!("no verdict: {other:?}"),
    }
}

#[test]
fn running_starts_before_listing_ends_and_ends_after_it() {
    let mut core = SchedulerCore::default();
    join(&mut core, HERE, 2);
    assert!(core.wants_more());
    let effects = handled(&mut core, found(&[7, 8, 9]));
    assert_eq!(leases(&effects), [(1, 7, 1), (2, 8, 1)]);
    assert!(!core.wants_more());
    assert_eq!(leases(&handled(&mut core, finish(1))), [(3, 9, 1)]);
    handled(&mut core, finish(2));
    assert!(core.wants_more());
    handled(&mut core, finish(3));
    let effects = handled(&mut core, Input::AllFound);
    assert_eq!(
        effects.last(),
        Some(&Effect::Tell(AggregatorMsg::Over {
            not_run: Vec::new(),
            all_found: true
        }))
    );
    assert_eq!(handled(&mut core, Input::AllFound), []);
}

#[test]
fn the_second_result_of_a_test_is_ignored() {
    let mut core = SchedulerCore::default();
    join(&mut core, HERE, 1);
    handled(&mut core, found(&[1]));
    let mut verdict = || {
        let ending = LeaseResult::Failed(Box::new(Failed::nameless(CaseId(1), "x".into())));
        let attempt = Attempt {
            ending,
            place: Place::Local,
            number: 1,
            times: Times::default(),
        };
        let mut effects = Vec::new();
        core.verdict(0, attempt, Vec::new(), None, &mut effects);
        effects.len()
    };
    assert_eq!((verdict(), verdict()), (1, 0));
}

#[test]
fn heavy_tests_run_one_at_a_time() {
    let mut core = SchedulerCore::default();
    join(&mut core, HERE, 3);
    let effects = handled(&mut core, found(&[100, 101, 1]));
    assert_eq!(leases(&effects), [(1, 100, 1), (2, 1, 1)]);
    assert_eq!(leases(&handled(&mut core, finish(2))), []);
    assert_eq!(leases(&handled(&mut core, finish(1))), [(3, 101, 1)]);
}

#[test]
fn a_stop_waits_for_what_runs_and_counts_what_did_not() {
    let mut core = SchedulerCore::default();
    join(&mut core, HERE, 1);
    handled(&mut core, found(&[1, 2]));
    let stop = |kill| Input::Stop {
        reason: Some(StopReason::Interrupted),
        kill,
    };
    let stopping = Effect::event(EventKind::Stopping(StopReason::Interrupted));
    let stop_here = |kill| Effect::StopExecutor {
        executor: HERE,
        kill,
    };
    assert_eq!(
        handled(&mut core, stop(false)),
        [stopping, stop_here(false)]
    );
    assert_eq!(handled(&mut core, stop(false)), []);
    assert_eq!(handled(&mut core, stop(true)), [stop_here(true)]);
    let ended = Input::from_executor(
        HERE,
        ExecutorEventKind::Finished {
            lease: LeaseId(1),
            ending: LeaseResult::Withdrawn,
        },
    );
    assert_eq!(
        handled(&mut core, ended),
        [Effect::Tell(AggregatorMsg::Over {
            not_run: vec![CaseId(1), CaseId(2)],
            all_found: false
        })]
    );
}

#[test]
fn what_a_lost_executor_had_is_leased_again_in_order() {
    let mut core = SchedulerCore::default();
    join(&mut core, ExecutorId(1), 2);
    handled(&mut core, found(&[1, 2, 3]));
    join(&mut core, HERE, 1);
    handled(&mut core, started(ExecutorId(1), 1));
    let lost = Input::from_executor(
        ExecutorId(1),
        ExecutorEventKind::Lost {
            reason: "gone".into(),
        },
    );
    assert_eq!(leases(&handled(&mut core, lost)), []);
    assert_eq!(leases(&handled(&mut core, finish(3))), [(4, 1, 2)]);
    let late = Input::from_executor(
        ExecutorId(1),
        ExecutorEventKind::Finished {
            lease: LeaseId(1),
            ending: LeaseResult::Withdrawn,
        },
    );
    assert_eq!(handled(&mut core, late), []);
    assert_eq!(leases(&handled(&mut core, finish(4))), [(5, 2, 2)]);
}

/// Regression: after "lost peer7: gone", tests that it had run were still reported as slow on it.
#[test]
fn the_running_tests_of_a_lost_peer_leave_it_before_its_loss_is_reported() {
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 2);
    handled(&mut core, found(&[1, 2]));
    handled(&mut core, started(BOB, 1));
    let lost = Input::from_executor(
        BOB,
        ExecutorEventKind::Lost {
            reason: "gone".into(),
        },
    );
    let notice = "lost peer7: gone; its 2 tests will run elsewhere".to_owned();
    let left = Effect::Tell(AggregatorMsg::Left {
        test: CaseId(1),
        runs_on: None,
    });
    assert_eq!(
        handled(&mut core, lost)[..2],
        [left, Effect::notice(notice)]
    );
}

#[test]
fn losing_the_last_executor_ends_the_run_with_a_reason() {
    let mut core = SchedulerCore::default();
    join(&mut core, HERE, 1);
    handled(&mut core, found(&[1]));
    let effects = handled(
        &mut core,
        Input::from_executor(
            HERE,
            ExecutorEventKind::Lost {
                reason: "gone".into(),
            },
        ),
    );
    let over = Effect::Tell(AggregatorMsg::Over {
        not_run: vec![CaseId(1)],
        all_found: false,
    });
    let stopping = Effect::event(EventKind::Stopping(StopReason::Broken));
    assert_eq!(
        effects,
        [
            stopping,
            Effect::Stuck {
                reason: "gone".into()
            },
            over
        ]
    );
}

const BOB: ExecutorId = ExecutorId(7);

fn peer(core: &mut SchedulerCore, executor: ExecutorId, credit: usize) -> Vec<Effect> {
    let place = Place::Peer(format!("peer{}", executor.0));
    handled(
        core,
        Input::Joined {
            executor,
            place,
            credit,
            max_heavy: 1,
        },
    )
}

fn ended(executor: ExecutorId, lease: u64, outcome: Outcome) -> Input {
    let output = Output {
        duration: Duration::from_millis(100),
        ..Output::default()
    };
    let judgement = Judgement { outcome, why: None };
    let case = fake::case(CaseId(0), &["true"]);
    let ending = LeaseResult::Judged(Box::new(Judged::from_output(case, output, judgement)));
    Input::from_executor(
        executor,
        ExecutorEventKind::Finished {
            lease: LeaseId(lease),
            ending,
        },
    )
}

fn unable(executor: ExecutorId, lease: u64) -> Input {
    let ending = LeaseResult::Unable {
        reason: "no memory".into(),
    };
    Input::from_executor(
        executor,
        ExecutorEventKind::Finished {
            lease: LeaseId(lease),
            ending,
        },
    )
}

/// Returns the test of each verdict, whether it is as expected, its place, and the peer whose result differed.
fn verdicts(effects: &[Effect]) -> Vec<(u64, bool, Place, Option<&str>)> {
    let mut verdicts = Vec::new();
    for effect in effects {
        if let Effect::Tell(AggregatorMsg::Verdict {
            test,
            attempt,
            refuted,
            ..
        }) = effect
        {
            let good = attempt.ending.as_expected() == Some(true);
            verdicts.push((
                test.0,
                good,
                attempt.place.clone(),
                refuted.as_ref().and_then(|attempt| attempt.place.peer()),
            ));
        }
    }
    verdicts
}

fn notices(effects: &[Effect]) -> Vec<&str> {
    let mut notices = Vec::new();
    for effect in effects {
        if let Effect::Tell(AggregatorMsg::Event(EventKind::Notice(text))) = effect {
            notices.push(text.as_str());
        }
    }
    notices
}

#[test]
fn a_test_that_skips_itself_on_a_peer_runs_here_as_well() {
    for (here, good, differs) in [
        (Outcome::Pass, true, Some("peer7")),
        (Outcome::Skip, true, None),
        (Outcome::Fail, false, None),
    ] {
        let mut core = SchedulerCore::default();
        peer(&mut core, BOB, 1);
        handled(&mut core, found(&[5]));
        handled(&mut core, Input::AllFound);
        join(&mut core, HERE, 1);
        assert_eq!(
            leases(&handled(&mut core, ended(BOB, 1, Outcome::Skip))),
            [(2, 5, 2)]
        );
        let effects = handled(&mut core, ended(HERE, 2, here));
        assert_eq!(verdicts(&effects), [(5, good, Place::Local, differs)]);
    }
}

#[test]
fn a_failure_on_a_peer_is_confirmed_here_before_it_counts() {
    for (here, good) in [(Outcome::Pass, true), (Outcome::Crash, false)] {
        let mut core = SchedulerCore::default();
        peer(&mut core, BOB, 1);
        handled(&mut core, found(&[5]));
        handled(&mut core, Input::AllFound);
        join(&mut core, HERE, 1);
        let effects = handled(&mut core, ended(BOB, 1, Outcome::Fail));
        assert_eq!(verdicts(&effects), []);
        assert_eq!(leases(&effects), [(2, 5, 2)]);
        let effects = handled(&mut core, ended(HERE, 2, here));
        let differs = good.then_some("peer7");
        assert_eq!(verdicts(&effects), [(5, good, Place::Local, differs)]);
        assert_eq!(
            effects.last(),
            Some(&Effect::Tell(AggregatorMsg::Over {
                not_run: Vec::new(),
                all_found: true
            }))
        );
    }
}

#[test]
fn a_test_that_was_denied_something_is_always_confirmed_and_not_held_against_the_peer() {
    let enough = u64::from(crate::scheduler::AUTO_CONFIRMED);
    let mut core = SchedulerCore::default();
    let credit = |credit| Input::from_executor(HERE, ExecutorEventKind::Ready { credit });
    peer(&mut core, BOB, 1);
    join(&mut core, HERE, 1);
    let mut said = Vec::new();
    for test in 0..enough + 5 {
        // So that the peer gets the test.
        handled(&mut core, credit(0));
        let lease = leases(&handled(&mut core, found(&[test])))[0].0;
        handled(&mut core, credit(1));
        let mut failure = ended(BOB, lease, Outcome::Fail);
        if let Input::Executor(event) = &mut failure
            && let ExecutorEventKind::Finished {
                ending: LeaseResult::Judged(judged),
                ..
            } = &mut event.kind
        {
            judged.run.output.stderr = Captured::whole("Permission denied");
        }
        assert_eq!(verdicts(&handled(&mut core, failure)), [], "{test}");
        let here = if test < enough {
            Outcome::Fail
        } else {
            Outcome::Pass
        };
        said.extend(
            notices(&handled(&mut core, ended(HERE, lease + 1, here)))
                .into_iter()
                .map(String::from),
        );
    }
    let [only] = &said[..] else {
        panic!("{said:?}")
    };
    assert!(
        only.starts_with("a test got EACCES on peer7 only: peers confine tests"),
        "{only}"
    );
}

#[test]
fn what_cannot_be_confirmed_counts_as_it_is() {
    let there = Place::Peer("peer7".into());
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 1);
    handled(&mut core, found(&[5]));
    // There is no local executor.
    let effects = handled(&mut core, ended(BOB, 1, Outcome::Fail));
    assert_eq!(verdicts(&effects), [(5, false, there.clone(), None)]);
    // The local executor is lost during the confirmation.
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 1);
    handled(&mut core, found(&[5]));
    join(&mut core, HERE, 1);
    handled(&mut core, ended(BOB, 1, Outcome::Fail));
    let effects = handled(
        &mut core,
        Input::from_executor(
            HERE,
            ExecutorEventKind::Lost {
                reason: "gone".into(),
            },
        ),
    );
    assert_eq!(verdicts(&effects), [(5, false, there.clone(), None)]);
    // The run stops during the confirmation. A later local result is ignored.
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 1);
    handled(&mut core, found(&[5]));
    join(&mut core, HERE, 1);
    handled(&mut core, ended(BOB, 1, Outcome::Fail));
    let effects = handled(
        &mut core,
        Input::Stop {
            reason: None,
            kill: false,
        },
    );
    assert_eq!(verdicts(&effects), [(5, false, there, None)]);
    let effects = handled(&mut core, ended(HERE, 2, Outcome::Pass));
    assert_eq!(
        effects,
        [Effect::Tell(AggregatorMsg::Over {
            not_run: Vec::new(),
            all_found: false
        })]
    );
}

#[test]
fn only_the_first_failures_are_confirmed_unless_all_are_to_be() {
    for (confirm, confirmed) in [
        (ConfirmFailures::Auto, 20),
        (ConfirmFailures::All, 30),
        (ConfirmFailures::Off, 0),
    ] {
        let mut core = SchedulerCore::new(confirm, Box::new(NoHistory));
        peer(&mut core, BOB, 30);
        handled(&mut core, found(&(0..30).collect::<Vec<_>>()));
        for lease in 1..=30 {
            handled(&mut core, started(BOB, lease));
        }
        join(&mut core, HERE, 1);
        let mut verdict = 0;
        for lease in 1..=30 {
            verdict += verdicts(&handled(&mut core, ended(BOB, lease, Outcome::Fail))).len();
        }
        let mut here = 0;
        while let Some(LeaseId(lease)) = core.leases.first() {
            here += 1;
            verdict += verdicts(&handled(&mut core, ended(HERE, lease, Outcome::Fail))).len();
        }
        assert_eq!((here, verdict), (confirmed, 30));
    }
}

#[test]
fn a_peer_gets_no_more_while_its_first_failures_are_confirmed() {
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 3);
    join(&mut core, HERE, 3);
    handled(&mut core, found(&(0..60).collect::<Vec<_>>()));
    let bobs = |core: &SchedulerCore| -> Vec<u64> {
        core.leases.of(BOB).map(|(lease, _)| lease.0).collect()
    };
    for _ in 0..2 {
        let lease = bobs(&core)[0];
        handled(&mut core, ended(BOB, lease, Outcome::Fail));
        assert_eq!(bobs(&core).len(), 3);
    }
    while let Some(&lease) = bobs(&core).first() {
        handled(&mut core, ended(BOB, lease, Outcome::Fail));
    }
    assert_eq!(core.confirmations.len(), 5);
    while bobs(&core).is_empty() {
        let here = core.leases.first().unwrap().0;
        handled(&mut core, ended(HERE, here, Outcome::Fail));
    }
    assert_eq!(core.confirmations.len(), 2);
}

#[test]
fn a_peer_that_differs_three_times_gets_no_more() {
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 4);
    handled(&mut core, found(&[1, 2, 3, 4]));
    for lease in 1..=4 {
        handled(&mut core, started(BOB, lease));
    }
    handled(&mut core, Input::AllFound);
    join(&mut core, HERE, 4);
    let mut last = Vec::new();
    for lease in 1..=3 {
        let given = leases(&handled(&mut core, ended(BOB, lease, Outcome::Fail)));
        assert_eq!((given.len(), given[0].1), (1, lease));
        last = handled(&mut core, ended(HERE, given[0].0, Outcome::Pass));
    }
    assert_eq!(
        notices(&last),
        ["peer7 gets no more tests: 3 tests that failed or were skipped there did neither here"]
    );
    assert!(last.contains(&Effect::StopExecutor {
        executor: BOB,
        kill: true
    }));
    // Its test runs here, and its later result does not count.
    assert_eq!(
        leases(&last)
            .iter()
            .map(|lease| lease.1)
            .collect::<Vec<_>>(),
        [4]
    );
    assert_eq!(handled(&mut core, ended(BOB, 4, Outcome::Pass)), []);
    let back = peer(&mut core, BOB, 4);
    assert_eq!(
        back,
        [Effect::StopExecutor {
            executor: BOB,
            kill: false
        }]
    );
}

#[test]
fn an_unable_peer_is_given_up_and_its_tests_run_elsewhere() {
    let mut core = SchedulerCore::default();
    peer(&mut core, BOB, 3);
    handled(&mut core, found(&[1, 2, 3, 4]));
    handled(&mut core, Input::AllFound);
    assert_eq!(
        leases(&handled(&mut core, unable(BOB, 1))),
        [(4, 4, 1)],
        "not the same test again"
    );
    join(&mut core, HERE, 2);
    assert_eq!(
        notices(&handled(&mut core, unable(BOB, 2))),
        [] as [&str; 0]
    );
    let effects = handled(&mut core, unable(BOB, 3));
    assert_eq!(notices(&effects), ["peer7 gets no more tests: no memory"]);
    assert!(effects.contains(&Effect::StopExecutor {
        executor: BOB,
        kill: true
    }));
    let mut verdict = 0;
    while let Some(lease) = core.leases.first() {
        verdict += verdicts(&handled(&mut core, ended(HERE, lease.0, Outcome::Pass))).len();
    }
    assert_eq!(verdict, 4);
}

#[test]
fn a_test_that_this_machine_cannot_run_fails_with_the_reason() {
    let mut core = SchedulerCore::default();
    join(&mut core, HERE, 1);
    handled(&mut core, found(&[2]));
    let effects = handled(&mut core, unable(HERE, 1));
    let reason = "cannot run the test: no memory".to_owned();
    assert_eq!(
        unrun(&mut core, effects),
        (2, Outcome::Fail, reason, Place::Local, 1)
    );
}
