//! Signal handling: the runner leaves nothing behind when it exits.

use std::fs;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use insta::assert_snapshot;
use rustix::process::{Pid, Signal, kill_process};
use support::{Fixture, Ran, json, until};

use crate::DETACH;

/// Creates a tree whose second test reports that it runs and then hangs, with one child in its
/// group and one in a separate session. Both hold its output open.
fn hanging() -> Fixture {
    let script =
        &format!("{DETACH} sleep 1000 &\nsleep 1000 &\ntouch \"$FIXTURE/runs\"\nsleep 1000");
    Fixture::with(&[
        ("a-first", "exit 0"),
        ("b-hang", script),
        ("c-last", "exit 0"),
    ])
}

fn send(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).unwrap();
}

fn started(tree: &Fixture) -> Child {
    let child = tree.start(&["-j1"]);
    until("the test hangs", || tree.path("runs").exists());
    child
}

#[test]
fn ctrl_c_ends_the_run_with_a_partial_summary_and_exit_code_3() {
    let tree = hanging();
    let child = started(&tree);
    send(&child, Signal::INT);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(3));
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("Interrupted"), "{text}");
    let unrun = "2 tests have no result (interrupted).\n";
    assert!(text.contains(unrun), "{text}");
    assert!(!text.contains("mjsunit/c-last"), "{text}");
    assert!(
        text.lines()
            .last()
            .unwrap()
            .starts_with("3 tests: 1 passed, 2 not run (interrupted) ("),
        "{text}"
    );
    until("nothing is left", || tree.processes().is_empty());
}

#[test]
fn sigterm_ends_the_run_with_exit_code_4() {
    let tree = hanging();
    let child = started(&tree);
    send(&child, Signal::TERM);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(4));
    until("nothing is left", || tree.processes().is_empty());
}

#[test]
fn a_second_ctrl_c_kills_at_once() {
    // This test ignores SIGTERM.
    let tree = Fixture::with(&[(
        "stubborn",
        "trap '' TERM\ntouch \"$FIXTURE/runs\"\nsleep 1000\nsleep 1000",
    )]);
    let mut child = tree.start(&["-j1"]);
    until("the test runs", || tree.path("runs").exists());
    let mut text = String::new();
    send(&child, Signal::INT);
    let start = Instant::now();
    send(&child, Signal::INT);
    child
        .stdout
        .take()
        .unwrap()
        .read_to_string(&mut text)
        .unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(3));
    assert!(start.elapsed() < Duration::from_secs(20));
    until("nothing is left", || tree.processes().is_empty());
}

#[test]
fn no_child_outlives_a_runner_that_is_killed() {
    let tree = hanging();
    let mut child = started(&tree);
    assert!(
        tree.processes().len() >= 4,
        "runner, engine and two sleeps at least"
    );
    send(&child, Signal::KILL);
    assert_eq!(child.wait().unwrap().signal(), Some(9));
    until("nothing is left", || tree.processes().is_empty());
}

#[test]
fn a_test_that_ended_in_time_while_the_runner_was_stopped_did_not_time_out() {
    let script = "touch \"$FIXTURE/runs\"\nuntil [ -e \"$FIXTURE/go\" ]; do :; done";
    let tree = Fixture::with(&[("patient", script)]);
    let begun = Instant::now();
    let child = tree.start(&["-j1", "-t2"]);
    until("the test runs", || tree.path("runs").exists());
    send(&child, Signal::STOP);
    tree.file("go", "");
    let engines = || {
        tree.processes()
            .iter()
            .filter(|pid| is_engine(**pid))
            .count()
    };
    until("the test has ended", || engines() == 0);
    until("its deadline has passed", || {
        begun.elapsed() > Duration::from_secs(3)
    });
    send(&child, Signal::CONT);
    let output = child.wait_with_output().unwrap();
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}",
        String::from_utf8_lossy(&output.stdout)
    );
}

/// Regression: the signal killed the runner, and the reports of an earlier run stayed. GitHub got
/// no summary.
#[test]
fn a_signal_while_tests_are_listed_ends_the_run_and_the_reports_say_so() {
    for (signal, code, reason) in [
        (Signal::INT, 3, "interrupted"),
        (Signal::TERM, 4, "terminated"),
        (Signal::HUP, 4, "terminated"),
    ] {
        let tree = Fixture::new();
        tree.file("list", "touch \"$FIXTURE/lists\"; sleep 1000; sleep 1000");
        tree.file("test/mine/suite.toml", LISTED);
        let results = tree.path("r.json");
        let junit = tree.path("r.xml");
        tree.file("r.json", "old");
        tree.file("r.xml", "old");
        let option = |name: &str, path: &Path| format!("--{name}={}", path.display());
        let reports = [
            option("json-test-results", &results),
            option("junitout", &junit),
        ];
        let mut command = tree.command(&["--no-network", "mine", &reports[0], &reports[1]]);
        command
            .env("GITHUB_ACTIONS", "true")
            .env("GITHUB_STEP_SUMMARY", tree.path("summary.md"));
        let child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        until("tests are listed", || tree.path("lists").exists());
        send(&child, signal);
        let output = child.wait_with_output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(
            text.contains(&format!(
                "No test finished: not all tests were listed ({reason})"
            )),
            "{text}"
        );
        let annotation =
            format!("::error title=The run is incomplete::not all tests were listed ({reason})\n");
        assert!(text.contains(&annotation), "{text}");
        let summary = fs::read_to_string(tree.path("summary.md")).unwrap();
        assert!(
            summary.contains(&format!("not all tests were listed ({reason})")),
            "{summary}"
        );
        let report = json(&results);
        assert_eq!(
            (&report["stopped"], &report["counts"]["all_listed"]),
            (&reason.into(), &false.into())
        );
        let report = fs::read_to_string(junit).unwrap();
        assert!(
            report.contains("every test has a result") && report.contains(reason),
            "{report}"
        );
        until("nothing is left", || tree.processes().is_empty());
    }
}

/// Regression: the signal killed the program, and the exit code was 130 or so.
#[test]
fn a_signal_ends_a_list_and_a_debugger_with_the_exit_code_of_a_run() {
    let wait = "touch \"$FIXTURE/waits\"; sleep 1000; sleep 1000";
    for (signal, code) in [(Signal::INT, 3), (Signal::TERM, 4), (Signal::HUP, 4)] {
        let tree = Fixture::new();
        tree.file("test/mine/suite.toml", LISTED);
        tree.file("list", wait);
        let child = tree.start(&["--list", "mine"]);
        until("tests are listed", || tree.path("waits").exists());
        send(&child, signal);
        assert_eq!(
            child.wait_with_output().unwrap().status.code(),
            Some(code),
            "{signal:?}"
        );
        until("nothing is left", || tree.processes().is_empty());
    }
    if cfg!(feature = "portable") {
        // A debugger is in the runner's own group, which that backend does not kill.
        return;
    }
    for (signal, code) in [(Signal::TERM, 4), (Signal::HUP, 4)] {
        let tree = Fixture::with(&[("a", "exit 0")]);
        tree.file("debugger", wait);
        let child = tree.start(&["--debugger", "/bin/sh debugger", "mjsunit/a"]);
        until("the debugger runs", || tree.path("waits").exists());
        // Ctrl-C is for the debugger.
        send(&child, Signal::INT);
        send(&child, signal);
        assert_eq!(
            child.wait_with_output().unwrap().status.code(),
            Some(code),
            "{signal:?}"
        );
        until("nothing is left", || tree.processes().is_empty());
    }
}

/// Regression: the reports of an earlier run stayed, and GitHub got no summary.
#[test]
fn reports_say_why_tests_could_not_be_listed() {
    let tree = Fixture::new();
    tree.file("list", "echo broken >&2; exit 1");
    tree.file("test/mine/suite.toml", LISTED);
    tree.file("r.json", "old");
    let results = tree.path("r.json");
    let mut command = tree.command(&[
        "--no-network",
        "mine",
        &format!("--json-test-results={}", results.display()),
    ]);
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", tree.path("summary.md"));
    let ran = Ran(command.output().unwrap());
    assert_snapshot!("failed_listing", tree.transcript(&ran));
    let summary = fs::read_to_string(tree.path("summary.md")).unwrap();
    assert_snapshot!("failed_listing_in_the_summary", tree.redact(&summary));
    let report = json(&results);
    let stopped = report["stopped"].as_str().unwrap();
    assert!(
        stopped.starts_with("the run could not start: ") && stopped.contains("broken"),
        "{stopped}"
    );
}

/// A suite whose tests the script `list` lists.
const LISTED: &str =
    "kind = \"list\"\nlist = [\"/bin/sh\", \"list\"]\ncommand = [\"true\", \"{name}\"]\n";

/// Returns true if this process is the shell that runs a test's file.
fn is_engine(pid: u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/cmdline"))
        .is_ok_and(|words| words.contains("patient.js"))
}
