//! `--watch`: runs again after each change.

use std::fs::{self, File};
use std::process::Child;

use rustix::process::{Pid, Signal, kill_process};
use support::runs::text;
use support::{Fixture, until};

const WAITING: &str = "Waiting for the engine or a test to change";

/// A runner that watches a tree, and prints into its file `printed`.
struct Watching<'a> {
    tree: &'a Fixture,
    child: Child,
}

impl<'a> Watching<'a> {
    fn start(tree: &'a Fixture) -> Self {
        let printed = File::create(tree.path("printed")).unwrap();
        let mut command = tree.command(&["--watch", "--no-variants", "-j1"]);
        command.arg("--junitout").arg(tree.path("junit.xml"));
        command.stdout(printed.try_clone().unwrap()).stderr(printed);
        Self {
            tree,
            child: command.spawn().unwrap(),
        }
    }

    /// Waits until this many runs have ended, and returns what the last one has printed.
    fn await_runs(&self, count: usize) -> String {
        until("the runner waits", || {
            text(self.tree, "printed").matches(WAITING).count() >= count
        });
        text(self.tree, "printed")
            .split(WAITING)
            .nth(count - 1)
            .unwrap()
            .to_owned()
    }

    fn interrupt(&mut self) {
        kill_process(Pid::from_child(&self.child), Signal::INT).unwrap();
        assert_eq!(self.child.wait().unwrap().code(), Some(3));
        assert!(self.tree.processes().is_empty());
    }
}

impl Drop for Watching<'_> {
    fn drop(&mut self) {
        let _ = self.child.kill();
    }
}

/// Replaces the engine as a linker does, by one that ends with `script`.
fn rebuild(tree: &Fixture, script: &str) {
    tree.program("out/new", format!("#!/bin/sh\n{script}\n"));
    fs::rename(tree.path("out/new"), tree.path("out/d8")).unwrap();
}

#[test]
fn an_edit_and_a_rebuild_each_start_a_run_and_all_runs_are_recorded() {
    let tree = Fixture::with(&[("a", "exit 1")]);
    let mut watching = Watching::start(&tree);
    assert!(watching.await_runs(1).contains("1 failed"));
    tree.test("a", "true");
    let second = watching.await_runs(2);
    assert!(
        second.contains("test/mjsunit/a.js has changed.") && second.contains("1 passed"),
        "{second}"
    );
    rebuild(&tree, "exit 7");
    let third = watching.await_runs(3);
    assert!(
        third.contains("out/d8 has changed.") && third.contains("exit code 7"),
        "{third}"
    );
    watching.interrupt();
    assert_eq!(support::runs::listed(&tree).len(), 3);
}

#[test]
fn a_rebuild_restarts_a_run_and_ctrl_c_ends_one() {
    let tree = Fixture::with(&[("a", ": >first; sleep 1000")]);
    let mut watching = Watching::start(&tree);
    until("the first run", || tree.path("first").exists());
    rebuild(&tree, ": >second; sleep 1000");
    until("the second run", || tree.path("second").exists());
    watching.interrupt();
}

#[test]
fn an_error_ends_only_the_first_run() {
    let tree = Fixture::with(&[("a", "true")]);
    support::says(&tree.run(&["--watch", "mjsunit/nope"]), 2, &["nope"]);
    let mut watching = Watching::start(&tree);
    watching.await_runs(1);
    tree.status("[ broken");
    tree.test("a", "true;");
    assert!(watching.await_runs(2).contains("mjsunit.status"));
    assert!(text(&tree, "junit.xml").contains("mjsunit.status"));
    watching.interrupt();
}
