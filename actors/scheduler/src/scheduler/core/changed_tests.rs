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
fn a_failure_with_changed_inputs_counts_although_a_peer_has_the_scanned_content() {
    let mut core = running_here(SchedulerCore::default());
    let effects = handled(&mut core, ended_with_changes(HERE, 1, Outcome::Fail));
    assert_eq!(verdicts(&effects), [(5, false, Place::Local, None)]);
    assert!(core.over);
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
