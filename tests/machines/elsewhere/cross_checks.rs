//! A worker changes the time of a run, and nothing else: flaky tests, stops and time zones.

use std::fs;
use std::process::{Child, Command};

use support::{Fixture, Ran, says};

use super::join::{LISTEN, ended, listening, worker};
use super::{Running, command};

/// A run with one local slot, and a worker that has `THERE` in its environment.
struct Pair {
    run: Running,
    worker: Child,
    tree: Fixture,
    home: Fixture,
}

impl Pair {
    /// Starts a run whose local slot is blocked, so that the worker takes over the test `script`.
    fn start(script: &str, args: &[&str]) -> Self {
        let home = Fixture::new();
        let gate = format!(
            r#"until [ "$THERE" ] || [ -e {} ]; do sleep 0.02; done"#,
            home.path("open").display()
        );
        // The worker takes the newest test first, and has one slot, so it runs `script` before
        // `last`.
        let tree = Fixture::with(&[("a-gate", &gate), ("b-last", "true"), ("c-script", script)]);
        let junit = format!("--junit={}", home.path("junit.xml").display());
        let args = [&[LISTEN, "--local-jobs=1", "--order=listed", &junit], args].concat();
        let (mut run, address) = listening(&tree.root(), &home, &args);
        let worker = worker(
            &home,
            &address,
            &["-j1", "--join-wait=0", "--set=work.env.THERE=1"],
        )
        .spawn()
        .unwrap();
        run.wait_for("b-last");
        Self {
            run,
            worker,
            tree,
            home,
        }
    }

    /// Unblocks the local slot, and returns the run's output and its JUnit report.
    fn end(self) -> (Ran, String) {
        self.home.file("open", "");
        let ran = self.run.end();
        ended(self.worker);
        drop(self.tree);
        (
            ran,
            fs::read_to_string(self.home.path("junit.xml")).unwrap(),
        )
    }
}

const FAILS_ONCE_THERE: &str =
    r#"[ -z "$THERE" ] || [ -e seen ] || { : >seen; echo CLUE$((6 * 7)); exit 1; }"#;
const FAILS_THERE: &str = r#"[ -z "$THERE" ] || { echo CLUE$((6 * 7)); exit 1; }"#;

#[test]
fn a_flaky_failure_on_a_worker_counts_like_a_local_one() {
    for (args, code, text) in [
        (
            ["--retries=0", "--flaky=pass"],
            1,
            "The test is flaky: FAIL on",
        ),
        (["--retries=1", "--flaky=pass"], 0, "1 flaky"),
        (["--retries=1", "--flaky=fail"], 1, "1 flaky"),
    ] {
        let (ran, junit) = Pair::start(FAILS_ONCE_THERE, &args).end();
        says(&ran, code, &[text, "CLUE42"]);
        assert!(junit.contains("CLUE42"), "{junit}");
    }
}

#[test]
fn a_difference_passes_and_every_failed_attempt_is_reported() {
    let (ran, junit) = Pair::start(FAILS_THERE, &[]).end();
    says(&ran, 0, &["3 passed", "CLUE42"]);
    assert_eq!(junit.matches("<flakyFailure").count(), 3, "{junit}");
}

#[test]
fn a_failure_of_a_worker_that_leaves_is_reported_but_not_written_to_expectations() {
    let lists = Fixture::empty();
    let list = format!("--write-expectations={}", lists.path("new.txt").display());
    let mut pair = Pair::start(FAILS_THERE, &[&list]);
    pair.worker.kill().unwrap();
    pair.run.wait_for("lost ");
    let (ran, junit) = pair.end();
    says(&ran, 0, &["(only on "]);
    assert!(
        junit.contains("<flakyFailure") && junit.contains("CLUE42"),
        "{junit}"
    );
    assert!(
        !fs::read_to_string(lists.path("new.txt"))
            .unwrap()
            .contains("script")
    );
}

#[test]
fn tests_on_a_worker_get_the_systems_time_zone() {
    let zone = flotilla_os::linux::time_zone::system_zone().unwrap_or_default();
    let tree = Fixture::with(&[("zone", &format!(r#"[ "$TZ" = "{zone}" ]"#))]);
    let home = Fixture::new();
    says(
        &Ran(on_a_worker(&tree, &home, "")
            .env_remove("TZ")
            .output()
            .unwrap()),
        0,
        &["1 passed"],
    );
}

#[test]
#[ignore = "needs root"]
fn a_worker_without_the_clients_time_zone_is_not_used() {
    let tree = Fixture::with(&[("a", "true")]);
    let home = Fixture::new();
    let without_zones =
        r#"unshare -m sh -c 'mount -t tmpfs none /usr/share/zoneinfo && exec "$@"' -"#;
    for (zone, code, text) in [
        ("Asia/Kathmandu", 5, "lacks the time zone Asia/Kathmandu"),
        ("UTC", 0, "1 passed"),
        ("JST-9", 0, "1 passed"),
    ] {
        let output = on_a_worker(&tree, &home, without_zones)
            .env("TZ", zone)
            .output();
        says(&Ran(output.unwrap()), code, &[text]);
    }
}

/// Returns the command that runs a tree on one worker, which is started behind `prefix`.
fn on_a_worker(tree: &Fixture, home: &Fixture, prefix: &str) -> Command {
    let launch = format!(
        "--launch={prefix} {} worker --store {}",
        support::quoted_runner(),
        home.path("store").display()
    );
    command(&tree.root(), &home.root(), &["--local-jobs=0", &launch])
}
