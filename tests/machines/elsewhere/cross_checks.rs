//! A worker changes the time of a run, and nothing else: flaky tests, stops and time zones.

use std::fs;
use std::process::{Child, Command};

use support::{Fixture, Ran, assert_output, until};

use super::join::{LISTEN, ended, listening, listening_with, worker};
use super::{Running, command, command_with_history};

const THERE: &str = "--set=work.env.THERE=1";

/// Returns a test script that blocks a local slot until a file named `open` exists in `home`.
fn gate(home: &Fixture) -> String {
    let open = home.path("open");
    format!(
        r#"until [ "$THERE" ] || [ -e {} ]; do sleep 0.02; done"#,
        open.display()
    )
}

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
        Self::launch(Fixture::with, script, args).after_script()
    }

    /// Waits until the worker has finished the test `script`.
    fn after_script(mut self) -> Self {
        self.run.wait_for("b-last");
        self
    }

    /// Like [`Self::start`], without waiting, in the tree that `create` makes of the tests' names and scripts.
    fn launch(create: impl Fn(&[(&str, &str)]) -> Fixture, script: &str, args: &[&str]) -> Self {
        let home = Fixture::new();
        let gate = gate(&home);
        // The worker takes the newest test first, and has one slot, so it runs `script` before
        // `last`.
        let tree = create(&[("a-gate", &gate), ("b-last", "true"), ("c-script", script)]);
        let junit = format!("--junit={}", home.path("junit.xml").display());
        let args = [&[LISTEN, "--local-jobs=1", "--order=listed", &junit], args].concat();
        let (run, address) = listening(&tree.root(), &home, &args);
        let worker = worker(&home, &address, &["-j1", "--join-wait=0", THERE])
            .spawn()
            .unwrap();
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
        assert_output(&ran, code, &[text, "CLUE42"]);
        assert!(junit.contains("CLUE42"), "{junit}");
    }
}

#[test]
fn a_difference_passes_and_every_failed_attempt_is_reported() {
    let (ran, junit) = Pair::start(FAILS_THERE, &[]).end();
    assert_output(&ran, 0, &["3 passed", "CLUE42"]);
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
    assert_output(&ran, 0, &["(only on "]);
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
    assert_output(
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
        assert_output(&Ran(output.unwrap()), code, &[text]);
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

#[test]
fn a_test_that_only_has_to_fail_is_judged_here() {
    // The compiler accepts the invalid program, but cannot start on the worker.
    let script = r#"[ -z "$THERE" ] || { cat message; exit 1; }"#;
    let expected_file = "judge.expected = '{dir}/{name}.out'";
    for (settings, message, code) in [
        ("", "", 1),
        (expected_file, "", 1),
        ("judge.stdout = '^$'", "", 1),
        (
            "judge.expected = '{root}/forbids'\njudge.compare = 'filecheck'",
            "no such file",
            1,
        ),
        (expected_file, "syntax error", 0),
        ("judge.stdout = 'error'", "syntax error", 0),
    ] {
        let create = |tests: &[(&str, &str)]| {
            let tree = Fixture::empty();
            let suite = "files = '*.sh'\ncommand = 'sh {file}'\n";
            for (name, script) in tests {
                let dir = format!("test/{}", &name[..1]);
                tree.file(&format!("{dir}/{name}.sh"), script);
                tree.file(&format!("{dir}/suite.toml"), suite);
            }
            tree.file(
                "test/c/suite.toml",
                format!("{suite}judge.exit-code = 'failure'\n{settings}"),
            );
            tree.file("test/c/c-script.out", message);
            tree.file("message", message);
            tree.file("forbids", "CHECK-NOT: internal error");
            tree
        };
        let (ran, _) = Pair::launch(create, script, &[]).after_script().end();
        assert_eq!(ran.code(), Some(code), "{settings}: {}", ran.all());
    }
}

#[test]
fn a_list_gains_no_failure_that_only_a_worker_saw() {
    let files = Fixture::empty();
    let log = files.path("log").display().to_string();
    let update = format!("--write-expectations={}", files.path("list.txt").display());
    let pair = Pair::start(FAILS_ONCE_THERE, &[&update, "--events", &log]);
    pair.home.file("open", "");
    let live = pair.run.end();
    ended(pair.worker);
    let replay = pair.tree.subcommand(&["runs", "replay", &log, &update]);
    let list = || fs::read_to_string(files.path("list.txt")).unwrap();
    for ran in [&live, &replay] {
        assert_output(
            ran,
            1,
            &["only other machines saw them fail:\n  mjsunit/c-script"],
        );
    }
    assert!(!list().contains("c-script"), "{}", list());

    let output = replay.all();
    let (_, advice) = output.split_once("To settle them, run: ").unwrap();
    let settled = Ran(pair.tree.shell(advice.lines().next().unwrap()));
    assert_output(&settled, 0, &["1 passed"]);
}

#[test]
fn a_hang_on_a_worker_is_checked_before_its_timeout_and_counted_once() {
    let home = Fixture::new();
    let script = r#"[ -e broken ] || exit 0; [ -z "$THERE" ] || exec sleep 1000; echo check >>checks; exit 1"#;
    let tree = Fixture::with(&[("a-gate", &gate(&home)), ("b-script", script)]);
    let runner = |args: &[&str]| command_with_history(&tree.root(), &home.root(), args);
    // Run the test once first, because only a test with a recorded duration is cross-checked early.
    assert_output(
        &Ran(runner(&["mjsunit/b-script"]).output().unwrap()),
        0,
        &[],
    );
    tree.file("broken", "");
    let log = home.path("log").display().to_string();
    let args = [
        LISTEN,
        "--local-jobs=1",
        "--order=listed",
        "--timeout=20",
        "--events",
        &log,
    ];
    let (run, address) = listening_with(runner(&args));
    let mut worker = worker(&home, &address, &["-j1", THERE]).spawn().unwrap();
    wait_for_events(&log, "test_started", 2);
    home.file("open", "");
    let checks = tree.path("checks");
    until("the check has run", || checks.exists());
    worker.kill().unwrap();
    worker.wait().unwrap();
    assert_output(
        &run.end(),
        1,
        &["its test will run elsewhere", "1 passed, 1 failed"],
    );
    assert_eq!(fs::read_to_string(checks).unwrap(), "check\n");
}

/// Waits until the event log at `log` has `count` events of this type.
fn wait_for_events(log: &str, kind: &str, count: usize) {
    until(kind, || {
        fs::read_to_string(log).unwrap().matches(kind).count() >= count
    });
}

#[test]
fn failures_without_a_cross_check_are_marked_and_not_written_to_expectations() {
    let home = Fixture::new();
    let tree = Fixture::with(&[("a-gate", &gate(&home)), ("b-passes", "true")]);
    for number in 10..40 {
        tree.file(
            &format!("test/mjsunit/c{number}.js"),
            "echo 'Error: not implemented'; exit 1",
        );
    }
    let [log, junit, list] =
        ["log", "junit.xml", "list.txt"].map(|name| home.path(name).display().to_string());
    let args = [
        LISTEN,
        "--local-jobs=1",
        "--order=listed",
        "--events",
        &log,
        "--junit",
        &junit,
    ];
    let (mut run, address) = listening(&tree.root(), &home, &args);
    let worker = worker(&home, &address, &["-j40", THERE]).spawn().unwrap();
    run.wait_for("b-passes");
    wait_for_events(&log, "test_held", 25);
    home.file("open", "");
    let ran = run.end();
    ended(worker);

    let not_checked = fs::read_to_string(junit)
        .unwrap()
        .matches("not_checked")
        .count();
    assert!(not_checked >= 15, "{}", ran.all());
    let note = format!("{not_checked} of the unexpected outcomes were not checked");
    assert_output(&ran, 1, &[&note, "2 passed, 30 failed"]);
    assert_eq!(ran.all().matches("not checked").count(), 1, "{}", ran.all());
    let replay = tree.subcommand(&["runs", "replay", &log, "--write-expectations", &list]);
    assert_output(&replay, 1, &[&note, "only other machines saw them fail"]);
    let listed = fs::read_to_string(list).unwrap().matches(" FAIL").count();
    assert_eq!(listed + not_checked, 30);
}
