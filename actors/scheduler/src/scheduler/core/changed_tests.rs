//! Runs in which inputs change on this machine.

use flotilla_messages::ChangedInputs;

use super::*;

fn ended_with_changes(executor: ExecutorId, lease: u64, outcome: Outcome) -> Input {
    let mut input = ended(executor, lease, outcome);
    if let Input::Executor(ExecutorEvent {
        kind: ExecutorEventKind::Finished { ending, .. },
        ..
    }) = &mut input
    {
        ending.set_changed(ChangedInputs {
            files: vec!["t/a.js".into()],
            ..ChangedInputs::default()
        });
    }
    input
}

/// Returns a run whose only test has lease 1 on this machine, and which has a peer.
fn running_here(mut core: SchedulerCore) -> SchedulerCore {
    join(&mut core, HERE, 1);
    handled(&mut core, found(&[5]));
    handled(&mut core, Input::AllFound);
    handled(&mut core, started(HERE, 1));
    peer(&mut core, BOB, 1);
    core
}

#[test]
fn a_failure_with_changed_inputs_counts_only_if_no_peer_gives_a_result() {
    let bob = || Place::Peer("peer7".into());
    for (next, good, place) in [
        (ended(BOB, 2, Outcome::Pass), true, bob()),
        (ended(BOB, 2, Outcome::Fail), false, bob()),
        (ended(BOB, 2, Outcome::Skip), false, Place::Local),
        (unable(BOB, 2), false, Place::Local),
        (
            Input::from_executor(BOB, ExecutorEventKind::end(None, "gone".into())),
            false,
            Place::Local,
        ),
        (
            Input::Stop {
                reason: None,
                kill: false,
            },
            false,
            Place::Local,
        ),
    ] {
        let mut core = running_here(SchedulerCore::default());
        assert_eq!(
            leases(&handled(
                &mut core,
                ended_with_changes(HERE, 1, Outcome::Fail)
            )),
            [(2, 5, 2)]
        );
        assert_eq!(
            verdicts(&handled(&mut core, next)),
            [(5, good, place, None)]
        );
        assert!(core.over);
    }
}

#[test]
fn a_test_that_is_mended_before_its_rerun_is_not_flaky() {
    let mut core = running_here(SchedulerCore::default().with_reruns(Reruns {
        count: Some(2),
        most_tests: 100,
        ..Reruns::default()
    }));
    handled(&mut core, ended(HERE, 1, Outcome::Fail));
    let effects = handled(&mut core, ended_with_changes(HERE, 2, Outcome::Pass));
    assert_eq!(verdicts(&effects), [(5, false, Place::Local, None)]);
}

/// Regression: a peer with the changed files was taken for one with the scanned content, so its failures counted.
#[test]
fn a_failure_on_a_peer_with_changed_inputs_is_repeated_on_one_without() {
    let mut core = SchedulerCore::default();
    let late = ExecutorId(1);
    handled(
        &mut core,
        Input::from_executor(late, ExecutorEventKind::HasChanges),
    );
    peer(&mut core, late, 1);
    handled(&mut core, found(&[5]));
    handled(&mut core, Input::AllFound);
    handled(&mut core, started(late, 1));
    peer(&mut core, BOB, 1);
    assert_eq!(
        leases(&handled(
            &mut core,
            ended_with_changes(late, 1, Outcome::Fail)
        )),
        [(2, 5, 2)]
    );
    let effects = handled(&mut core, ended(BOB, 2, Outcome::Pass));
    assert_eq!(
        verdicts(&effects),
        [(5, true, Place::Peer("peer7".into()), None)]
    );
}
