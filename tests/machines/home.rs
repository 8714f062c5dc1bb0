//! `runner --home`: the identity of that home's `peerd`, and a daemon that is not ours.

use std::fs;

use support::machine::Machine;
use support::{Fixture, Ran};

fn run(fixture: &Fixture, machine: &Machine) -> Ran {
    Ran(fixture
        .command(&["--home", machine.path("").to_str().unwrap()])
        .output()
        .unwrap())
}

#[test]
fn a_daemon_with_another_identity_is_reported_and_the_tests_still_run() {
    let fixture = Fixture::with(&[("a", "exit 0")]);
    let ours = Machine::new();
    let theirs = Machine::running();
    std::os::unix::fs::symlink(theirs.home().socket(), ours.home().socket()).unwrap();
    let ran = run(&fixture, &ours);
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    let said = ran.stderr();
    let local = ours.home().socket().display().to_string();
    for part in [
        &*local,
        "a different identity",
        &ours.name(),
        &theirs.name(),
        "all tests run on this machine",
    ] {
        assert!(said.contains(part), "{part:?} is not in {said}");
    }
}

#[test]
fn a_daemon_with_our_identity_and_a_stopped_daemon_need_no_message() {
    let fixture = Fixture::with(&[("a", "exit 0")]);
    let machine = Machine::running();
    let ports = fs::read(machine.path("data/peerd.ports")).unwrap();
    assert_eq!(run(&fixture, &machine).stderr(), "");
    machine.done(&["stop"]);
    assert_eq!(run(&fixture, &machine).stderr(), "");
    fs::write(machine.path("data/peerd.ports"), ports).unwrap();
    drop(std::os::unix::net::UnixListener::bind(machine.home().socket()).unwrap());
    assert_eq!(
        run(&fixture, &machine).stderr(),
        "",
        "files of a daemon that was killed"
    );
}

#[test]
fn a_home_without_identity_is_reported_if_it_was_given() {
    let fixture = Fixture::with(&[("a", "exit 0")]);
    let ran = run(&fixture, &Machine::bare());
    assert_eq!(ran.code(), Some(0));
    assert!(ran.stderr().contains("peerd setup"), "{}", ran.all());
    assert_eq!(fixture.run(&[]).stderr(), "", "and to nobody else");
}
