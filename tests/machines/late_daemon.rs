//! Checks that a run still gets peers if the local daemon is stopped or hung when the run starts,
//! and responds later.

use std::process::{Command, Stdio};

use rustix::process::Signal;
use support::machine::{Lan, Machine, befriend, until};
use support::{Fixture, Ran, assert_output};

use crate::runs::runner;

/// Returns a project whose first test creates the file `started`, and then blocks until `condition`
/// is true.
fn project(consent: &str, condition: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file("runner.toml", "");
    tree.file(
        "test/s/suite.toml",
        format!("files = '*.sh'\ncommand = 'sh {{file}}'\n{consent}"),
    );
    tree.file(
        "test/s/a.sh",
        format!(": >started; until {condition}; do sleep 0.05; done"),
    );
    tree.file("test/s/b.sh", "");
    tree.file("test/s/c.sh", "false");
    tree
}

/// Returns the user's machine, which has no daemon yet, and a peer that is running.
fn paired(lan: &Lan) -> (Machine, Machine) {
    let (own, peer) = (Machine::new(), Machine::with_page("spare"));
    befriend(&own, &peer);
    lan.start(&peer);
    (own, peer)
}

fn command(own: &Machine, tree: &Fixture) -> Command {
    let mut command = runner(
        own,
        &tree.root(),
        &["-j1", "--events=events", "--order=listed"],
    );
    command.current_dir(tree.root());
    command
}

/// Runs the tests, and calls `meanwhile` once the first has started.
fn run_while(command: &mut Command, tree: &Fixture, meanwhile: impl FnOnce()) -> Ran {
    let child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    until("a test has started", || tree.path("started").exists());
    meanwhile();
    Ran(child.wait_with_output().unwrap())
}

const PEER_HAS_WORKED: &str = "grep test_finished events | grep -q spare";

#[test]
fn a_daemon_that_starts_during_the_run_brings_its_peers_without_a_message() {
    let lan = Lan::new();
    let (own, _peer) = paired(&lan);
    let tree = project("distribute = true", PEER_HAS_WORKED);
    let ran = run_while(&mut command(&own, &tree), &tree, || lan.start(&own));
    assert_output(&ran, 1, &["spare joined", "2 passed, 1 failed"]);
    assert_eq!(ran.stderr(), "");
    assert!(!ran.stdout().contains("revocations"), "{}", ran.all());
}

#[test]
fn a_daemon_that_answers_late_brings_its_peers_without_a_message() {
    let lan = Lan::new();
    let (own, _peer) = paired(&lan);
    lan.start(&own);
    own.send(Signal::STOP);
    let tree = project("distribute = true", PEER_HAS_WORKED);
    let ran = run_while(&mut command(&own, &tree), &tree, || own.send(Signal::CONT));
    assert_output(&ran, 1, &["spare joined", "2 passed, 1 failed"]);
    assert_eq!(ran.stderr(), "");
}

#[test]
fn a_daemon_that_never_answers_is_reported_after_a_run_that_peers_could_have_joined() {
    let own = Machine::running();
    own.send(Signal::STOP);
    let tree = project("distribute = true", "true");
    let ran = command(&own, &tree)
        .arg("--network-min-seconds=0.001")
        .output();
    own.send(Signal::CONT);
    assert_output(
        &Ran(ran.unwrap()),
        1,
        &[
            "paired machines were not used: ",
            "did not answer within 500 ms",
        ],
    );
}

#[test]
fn late_peers_need_the_same_consent_and_variables() {
    for (consent, variables) in [
        ("", None),
        ("distribute = true", Some(("LLVM_PROFILE_FILE", "profile"))),
    ] {
        let lan = Lan::new();
        let (own, peer) = paired(&lan);
        let tree = project(consent, "[ -e go ]");
        let ran = run_while(command(&own, &tree).envs(variables), &tree, || {
            lan.start(&own);
            until("the peer is usable", || {
                own.peer(&peer.name())["usable"] == true
            });
            until("the run has claimed its slot", || {
                own.done(&["status"]).contains("1 reserved")
            });
            tree.file("go", "");
        });
        assert_output(&ran, 1, &["2 passed, 1 failed"]);
        assert_eq!(ran.stderr(), "");
        // The `local_only` field shows that the run has ruled out peers, rather than finishing
        // before they joined.
        let events = std::fs::read_to_string(tree.path("events")).unwrap();
        assert!(
            events.contains("local_only") && !events.contains("spare"),
            "{events}"
        );
    }
}
