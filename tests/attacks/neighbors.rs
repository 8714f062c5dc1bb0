//! Tests of concurrent runs that share one machine.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use crate::guest::Guest;
use support::Fixture;
use support::machine::until;

/// Returns a peer with two job slots.
fn roomy(extent: &str, settings: &str) -> Guest {
    let guest = Guest::confined_to(extent, settings);
    assert!(
        guest
            .peer
            .serving("restart", &["--set", "work.jobs=2"])
            .output()
            .unwrap()
            .status
            .success()
    );
    guest
}

/// Starts a run on the peer whose test `held` does this, and then waits for [`release`].
fn hold(guest: &Guest, tree: &Fixture, script: &str) -> Child {
    tree.test(
        "held",
        &format!("{script}\n: > held; until [ -e go ]; do sleep 0.05; done"),
    );
    let run = guest.runner_in(tree).stdout(Stdio::null()).spawn().unwrap();
    until("the test runs", || guest.workspace().join("held").exists());
    run
}

/// Lets that test end, and asserts that it passes.
fn release(guest: &Guest, mut run: Child) {
    fs::write(guest.workspace().join("go"), "").unwrap();
    assert!(run.wait().unwrap().success());
}

#[test]
#[ignore = "needs confinement"]
fn a_job_cannot_reach_the_files_of_another_one() {
    for extent in ["full", "partial"] {
        let guest = roomy(extent, "");
        let tree = Fixture::new();
        let victim = hold(&guest, &tree, "echo $TMPDIR > tmp; : > $TMPDIR/held");
        let tmp = fs::read_to_string(guest.workspace().join("tmp")).unwrap();
        let root = guest.workspace();
        let board = guest.peer.path("work/memory");
        let dirs = format!("{} {} {}", root.display(), tmp.trim(), board.display());
        let ran = guest.run(&format!(
            "for dir in {dirs}; do cat $dir/held && exit 1; mkdir $dir/new && exit 1; done\n\
             for file in /proc/*/cwd/held; do cat $file && exit 1; done; exit 0"
        ));
        assert_eq!(ran.code(), Some(0), "{}", ran.all());
        release(&guest, victim);
    }
}

#[test]
#[ignore = "needs confinement"]
fn jobs_share_the_limit_of_memory_and_the_largest_one_ends() {
    let guest = roomy("full", "max-memory = 160");
    let tree = Fixture::new();
    let smaller = hold(&guest, &tree, "head -c 60M /dev/zero > /tmp/file");
    let ran = guest.run("head -c 110M /dev/zero > /tmp/file; sleep 30");
    assert!(
        ran.all()
            .contains("all jobs together used more than 160 MiB"),
        "{}",
        ran.all()
    );
    release(&guest, smaller);
}

#[test]
fn a_local_test_waits_for_a_clients_test_of_its_group_but_not_for_a_daemon_that_is_gone() {
    // A confined guest has its own ports and files, so its groups don't concern other runs.
    let guest = Guest::start_unchecked(support::machine::Machine::new(), "off", "confine = 'off'");
    let tree = Fixture::new();
    let own = Fixture::with(&[("held", "test -e released")]);
    for tree in [&tree, &own] {
        tree.file(
            "test/mjsunit/suite.toml",
            "files = 'held.js'\ncommand = 'sh {file}'\n[[expect]]\ntests = '*'\ngroup = 'port'",
        );
    }
    for stops in [false, true] {
        until("the last job is gone", || {
            !guest.workspace().join("held").exists()
        });
        let mut client = hold(&guest, &tree, "");
        let mut local = own.command(&["--variants=default", "--network", "-j1"]);
        local
            .env("FLOTILLA_HOME", guest.peer.path(""))
            .env("FLOTILLA_LOG", "info")
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut local = local.spawn().unwrap();
        let mut lines = BufReader::new(local.stderr.take().unwrap()).lines();
        assert!(
            lines.any(|line| line.unwrap().contains("take turns")),
            "stops: {stops}"
        );
        own.file("released", "");
        if stops {
            guest.peer.done(&["stop", "--now"]);
            client.kill().unwrap();
            client.wait().unwrap();
        } else {
            release(&guest, client);
        }
        assert!(local.wait().unwrap().success(), "stops: {stops}");
        fs::remove_file(own.path("released")).unwrap();
    }
}
