//! Rerunning failed tests: flaky tests in every report, limits, rounds, and the failures of the
//! previous run.

use std::fs;

use insta::assert_snapshot;
use serde_json::Value;
use support::{Fixture, Ran, json};

/// Returns a test that fails this many times before it passes, and prints the number of the
/// attempt. It counts in a file beside it.
fn fails(times: u32) -> String {
    format!(
        "n=$(cat \"$0.count\" 2>/dev/null || echo 0); n=$((n + 1)); echo $n >\"$0.count\"; echo \"time \
         $n\"; [ $n -gt {times} ]"
    )
}

fn tree(tests: &[(&str, u32)]) -> Fixture {
    let tree = Fixture::new();
    for (name, times) in tests {
        tree.test(name, &fails(*times));
    }
    tree
}

/// Returns how often a test ran.
fn count(tree: &Fixture, name: &str) -> u32 {
    let count = fs::read_to_string(tree.path(&format!("test/mjsunit/{name}.js.count")));
    count.map_or(0, |count| count.trim().parse().unwrap())
}

fn run(tree: &Fixture, args: &[&str]) -> Ran {
    tree.run(&[&["-j1", "--variants=default", "--no-network"], args].concat())
}

const TWICE: &str = "--rerun-failures-count=2";

#[test]
fn a_flaky_test_is_reported_but_only_a_constant_failure_fails_the_run() {
    let tree = tree(&[("a", 0), ("b", 1), ("c", 9)]);
    let ran = run(&tree, &[TWICE]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    assert_eq!(
        (count(&tree, "a"), count(&tree, "b"), count(&tree, "c")),
        (1, 2, 3)
    );
    // Every failed attempt is shown with its output.
    assert_snapshot!("flaky_and_failing", tree.transcript(&ran));
}

#[test]
fn without_the_option_nothing_runs_twice() {
    let tree = tree(&[("a", 1)]);
    let ran = run(&tree, &[]);
    assert_eq!(
        (ran.code(), count(&tree, "a")),
        (Some(1), 1),
        "{}",
        ran.all()
    );
    assert!(
        !ran.stdout().contains("flaky") && !ran.stdout().contains("again"),
        "{}",
        ran.all()
    );
}

#[test]
fn the_exit_code_for_flaky_tests_is_chosen() {
    for (option, code) in [("--flaky=pass", 0), ("--flaky=fail", 1)] {
        let ran = run(&tree(&[("a", 1)]), &[TWICE, option]);
        assert_eq!(ran.code(), Some(code), "{}", ran.all());
        assert!(ran.stdout().contains("1 test: 1 flaky ("), "{}", ran.all());
        assert_eq!(
            ran.stdout().contains("Flaky tests count as failures"),
            code == 1,
            "{}",
            ran.all()
        );
    }
    let ran = run(&tree(&[("a", 1)]), &["--flaky=maybe"]);
    assert_eq!(ran.code(), Some(2), "{}", ran.all());
}

#[test]
fn a_failure_runs_again_when_all_others_have_run() {
    let tree = tree(&[("a", 1), ("b", 0), ("c", 0)]);
    let ran = run(&tree, &[TWICE, "-pverbose", "--no-history"]);
    let out = ran.stdout();
    let lines: Vec<&str> = out
        .lines()
        .filter(|line| line.starts_with("mjsunit/"))
        .collect();
    let again = "mjsunit/a default: FAIL; rerunning";
    let others = ["mjsunit/b default: pass", "mjsunit/c default: pass"];
    assert_eq!(
        lines,
        [again, others[0], others[1], "mjsunit/a default: FAIL PASS"],
        "{}",
        ran.all()
    );
}

#[test]
fn every_progress_names_flaky_tests_and_shows_what_failed() {
    for progress in [
        "bar", "plain", "mono", "color", "dots", "verbose", "ci", "stream",
    ] {
        let ran = run(&tree(&[("a", 1)]), &[TWICE, "-p", progress]);
        let out = ran.stdout();
        assert_eq!(ran.code(), Some(0), "{progress}: {}", ran.all());
        assert!(
            out.contains("mjsunit/a (default): flaky: FAIL, then PASS\n"),
            "{progress}: {out}"
        );
        assert_eq!(
            out.contains("time 1"),
            progress != "stream",
            "{progress}: {out}"
        );
        assert!(!out.contains("time 2"), "{progress}: {out}");
        let at_the_end = ["dots", "verbose", "ci"].contains(&progress);
        assert_eq!(
            out.contains("=== mjsunit/a (default) (flaky) ===\n"),
            at_the_end,
            "{progress}: {out}"
        );
    }
}

#[test]
fn json_has_every_run_as_v8s_does_and_the_verdict_of_every_test() {
    let tree = tree(&[("a", 0), ("b", 1), ("d/c", 9)]);
    let file = tree.path("r.json");
    run(
        &tree,
        &[TWICE, "--json-test-results", file.to_str().unwrap()],
    );
    let results = json(&file);
    let runs: Vec<(&str, u64, &str, &str, bool)> = results["results"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| {
            let text = |key: &str| one[key].as_str().unwrap();
            let run = one["run"].as_u64().unwrap();
            let flaky = one["flaky"] == Value::Bool(true);
            (
                text("name"),
                run,
                text("result"),
                text("stdout").trim_end(),
                flaky,
            )
        })
        .collect();
    let of_b = [
        ("mjsunit/b", 1, "FAIL", "time 1", true),
        ("mjsunit/b", 2, "PASS", "time 2", true),
    ];
    let of_c = [1, 2, 3].map(|run| {
        (
            "mjsunit/d/c",
            run,
            "FAIL",
            ["time 1", "time 2", "time 3"][run as usize - 1],
            false,
        )
    });
    assert!(
        of_b.iter().chain(&of_c).all(|run| runs.contains(run)) && runs.len() == 5,
        "{runs:#?}"
    );
    assert_eq!(results["test_total"], 6, "as in V8, runs are counted");
    assert_eq!(results["slowest_tests"].as_array().unwrap().len(), 6);
    let verdicts =
        r#"{"FAIL":{"default":{"mjsunit/d":["c"]}},"PASS":{"default":{"mjsunit":["a","b"]}}}"#;
    assert_eq!(results["verdicts"].to_string(), verdicts);
}

#[test]
fn junit_is_as_surefires() {
    let tree = tree(&[("a", 0), ("b", 1), ("c", 9)]);
    let file = tree.path("r.xml");
    run(&tree, &[TWICE, "--junitout", file.to_str().unwrap()]);
    let xml = fs::read_to_string(&file).unwrap();
    assert_snapshot!("reruns_in_junit", tree.redact(&xml));
}

#[test]
fn more_failures_than_the_limit_are_not_run_again() {
    let tree = tree(&[("a", 1), ("b", 1), ("c", 1), ("d", 0)]);
    // Reruns are leased once the queue is empty. These tests keep it filled until the scheduler
    // has seen the third failure.
    for number in 100..200 {
        tree.test(&format!("q{number}"), "exit 0");
    }
    let ran = run(&tree, &[TWICE, "--rerun-failures-max=2"]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    assert_eq!(
        ["a", "b", "c", "d"].map(|name| count(&tree, name)),
        [1, 1, 1, 1]
    );
    assert!(ran.stdout().contains(" 3 failed "), "{}", ran.all());
    assert!(
        ran.stdout()
            .contains("no more reruns: 3 tests failed (--rerun-failures-max)")
    );
}

#[test]
fn a_run_ends_at_failures_that_stayed_failures() {
    let tree = tree(&[("a", 1), ("p", 9)]);
    // Some of these are leased when the test fails.
    for number in 100..200 {
        tree.test(&format!("b{number}"), "exit 0");
        tree.test(&format!("q{number}"), "exit 0");
    }
    let ran = run(
        &tree,
        &[
            "--rerun-failures-count=1",
            "--exit-after-n-failures=1",
            "-pverbose",
            "--no-history",
        ],
    );
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    assert_eq!(
        ["a", "p"].map(|name| count(&tree, name)),
        [2, 2],
        "{}",
        ran.all()
    );
    assert!(
        ran.stdout()
            .contains(" not run (stopped after the first failure) ("),
        "{}",
        ran.all()
    );
    assert!(
        ran.stdout()
            .contains("mjsunit/a (default): flaky: FAIL, then PASS"),
        "{}",
        ran.all()
    );
}

#[test]
fn rounds_go_on_until_a_test_fails() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let script = "n=$(cat \"$0.count\" 2>/dev/null || echo 0); n=$((n + 1)); echo $n >\"$0.count\"; [ $n -lt 3 ]";
    tree.test("b", script);
    let ran = run(&tree, &["--until-fail", "--no-sorting"]);
    assert_eq!(
        (ran.code(), count(&tree, "b")),
        (Some(1), 3),
        "{}",
        ran.all()
    );
    assert_snapshot!("three_rounds", tree.transcript(&ran));
    let none = run(&tree, &["--until-fail", "--slow-tests=run"]);
    assert_eq!(none.code(), Some(2), "{}", none.all());
}

#[test]
fn rounds_end_with_the_time_for_all_of_them_and_with_an_interrupt() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let ran = run(&tree, &["--until-fail", "--total-timeout-sec=2"]);
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    assert!(ran.stdout().contains("Round 2:"), "{}", ran.all());
    assert!(
        ran.stdout()
            .contains(" rounds: no unexpected result before --total-timeout-sec expired.")
    );
    let running = tree.start(&[
        "-j1",
        "--variants=default",
        "--no-network",
        "--until-fail",
        "--no-history",
    ]);
    let pid = rustix::process::Pid::from_child(&running);
    // The signal may arrive in a round or between two.
    support::until("a test runs", || tree.processes().len() > 1);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    let ran = Ran(running.wait_with_output().unwrap());
    assert_eq!(ran.code(), Some(3), "{}", ran.all());
    // While the next round lists its tests, a signal ends the program at once, with the summary of
    // that round.
    let says_so =
        |last: &str| last.ends_with(": interrupted.") || last.contains("were listed (interrupted)");
    assert!(
        ran.stdout().lines().last().is_some_and(says_so),
        "{}",
        ran.all()
    );
}

#[test]
fn rerun_failed_runs_only_tests_that_failed() {
    let tree = tree(&[("a", 0), ("b", 1), ("c", 2), ("d", 9)]);
    let unknown = run(&tree, &["--rerun-failed"]);
    assert_eq!(unknown.code(), Some(2), "{}", unknown.all());
    assert!(
        unknown
            .stderr()
            .contains("there was no earlier run of this configuration (x64.release with d8 ")
    );
    // b is flaky; c and d fail.
    run(&tree, &["--rerun-failures-count=1"]);
    assert_eq!(
        ["a", "b", "c", "d"].map(|name| count(&tree, name)),
        [1, 2, 2, 2]
    );
    let listed = run(&tree, &["--rerun-failed", "--list"]);
    let names: Vec<String> = listed.stdout().lines().map(str::to_owned).collect();
    assert_eq!(
        names,
        [
            "mjsunit/b (default)",
            "mjsunit/c (default)",
            "mjsunit/d (default)"
        ],
        "{}",
        listed.all()
    );
    let again = run(&tree, &["--rerun-failed"]);
    assert_eq!(again.code(), Some(1), "{}", again.all());
    assert_eq!(
        ["a", "b", "c", "d"].map(|name| count(&tree, name)),
        [1, 3, 3, 3]
    );
    assert!(
        again
            .stdout()
            .contains("Rerunning 3 tests that failed or were flaky last time.\n")
    );
    let again = run(&tree, &["--rerun-failed"]);
    assert_eq!(
        (again.code(), count(&tree, "c"), count(&tree, "d")),
        (Some(1), 3, 4),
        "{}",
        again.all()
    );
    // Another configuration has no record of these tests.
    let other = run(&tree, &["--rerun-failed", "--extra-flags=--jitless"]);
    assert_eq!(other.code(), Some(2), "{}", other.all());
    assert!(
        other.stderr().contains("to rerun the last run's failures:"),
        "{}",
        other.all()
    );
    tree.test("d", "exit 0");
    assert_eq!(run(&tree, &["--rerun-failed"]).code(), Some(0));
    let nothing = run(&tree, &["--rerun-failed"]);
    assert_eq!(nothing.code(), Some(0), "{}", nothing.all());
    assert_eq!(nothing.stdout(), "No tests to rerun.\n");
    assert_eq!(
        run(&tree, &["--rerun-failed", "--no-history"]).code(),
        Some(2)
    );
}

/// Regression: the message was that none of the selected tests failed.
#[test]
fn a_misspelled_suite_is_unknown_also_among_failed_tests() {
    let tree = tree(&[("a", 9)]);
    for _ in 0..2 {
        run(&tree, &[]);
        let ran = run(&tree, &["--rerun-failed", "mjsunti"]);
        assert_eq!(ran.code(), Some(2), "{}", ran.all());
        assert!(
            ran.stderr()
                .contains("unknown suite 'mjsunti'; did you mean 'mjsunit'?"),
            "{}",
            ran.all()
        );
        // Nothing failed in the second round.
        tree.test("a", "exit 0");
    }
}

/// Regression: `failed(last)` read the history although told not to.
#[test]
fn what_needs_the_history_is_refused_without_it() {
    let tree = tree(&[("a", 9)]);
    run(&tree, &[]);
    let ran = run(&tree, &["--no-history", "-E", "failed(last)"]);
    assert_eq!(ran.code(), Some(2), "{}", ran.all());
    assert!(
        ran.stderr()
            .contains("need the history, and --no-history is set"),
        "{}",
        ran.all()
    );
}

/// Regression: the end named --exit-after-n-failures, which was not given, and only the failed
/// tests, although the command also runs the others.
#[test]
fn the_end_of_an_early_end_names_what_is_true() {
    let tree = tree(&[("a", 9), ("b", 0)]);
    let ran = run(&tree, &["--until-fail", "--no-sorting"]);
    assert!(
        ran.stdout()
            .contains("1 not run (stopped after the first failure)"),
        "{}",
        ran.all()
    );
    assert!(
        !ran.stdout().contains("--exit-after-n-failures)"),
        "{}",
        ran.all()
    );
    assert!(
        ran.stdout()
            .contains("\nRerun all tests that failed or did not run: "),
        "{}",
        ran.all()
    );
}

/// After an interrupted run there were "no tests to rerun", and the exit code was 0.
#[test]
fn rerun_failed_also_runs_tests_that_did_not_run() {
    let tree = tree(&[("a", 0), ("b", 9), ("c", 0), ("d", 0)]);
    let counts = || ["a", "b", "c", "d"].map(|name| count(&tree, name));
    let ran = run(
        &tree,
        &["--no-sorting", "--exit-after-n-failures=1", "mjsunit/*"],
    );
    assert_eq!(
        (ran.code(), counts()),
        (Some(1), [1, 1, 0, 0]),
        "{}",
        ran.all()
    );
    let listed = run(&tree, &["--rerun-failed", "--list"]).stdout();
    assert!(
        !listed.contains("mjsunit/a")
            && listed.contains("mjsunit/b")
            && listed.contains("mjsunit/d")
    );
    let again = run(&tree, &["--rerun-failed"]);
    assert_eq!(
        (again.code(), counts()),
        (Some(1), [1, 2, 1, 1]),
        "{}",
        again.all()
    );
    let notice = "Rerunning 1 test that failed or was flaky last time, and 2 that did not run.\n";
    assert!(again.stdout().contains(notice), "{}", again.all());
    let last = run(&tree, &["--rerun-failed"]);
    assert_eq!(counts(), [1, 3, 1, 1]);
    assert!(
        last.stdout()
            .contains("Rerunning 1 test that failed or was flaky last time.\n"),
        "{}",
        last.all()
    );
}

/// From the second round on, nothing had failed the last time, and the rounds went on for ever
/// without a test.
#[test]
fn what_failed_is_repeated_until_it_fails_again() {
    let tree = tree(&[("a", 0), ("b", 1)]);
    assert_eq!(run(&tree, &[]).code(), Some(1));
    let script = "n=$(($(cat \"$0.count\") + 1)); echo $n >\"$0.count\"; [ $n -lt 4 ]";
    tree.test("b", script);
    let again = run(&tree, &["--rerun-failed", "--until-fail"]);
    assert_eq!(
        (again.code(), count(&tree, "a"), count(&tree, "b")),
        (Some(1), 1, 4),
        "{}",
        again.all()
    );
    assert!(
        again.stdout().contains("3 rounds: the last one failed."),
        "{}",
        again.all()
    );
}

#[test]
fn a_run_ends_when_its_time_is_over_and_says_what_did_not_run() {
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "exec sleep 60"), ("c", "exit 0")]);
    let ran = run(&tree, &["--total-timeout-sec=3", "--no-history"]);
    // As in V8: every test that ran was as expected.
    assert_snapshot!("total_timeout", tree.transcript(&ran));
    support::until("nothing is left behind", || tree.processes().is_empty());
}

#[test]
fn slow_tests_cutoff_limits_the_slowest_tests() {
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "exit 0"), ("c", "exit 0")]);
    let file = tree.path("r.json");
    for (cutoff, kept) in [("2", 2), ("0", 0), ("100", 3)] {
        let ran = run(
            &tree,
            &[
                "--time",
                "--slow-tests-cutoff",
                cutoff,
                "--json-test-results",
                file.to_str().unwrap(),
            ],
        );
        assert_eq!(ran.code(), Some(0), "{}", ran.all());
        assert_eq!(json(&file)["slowest_tests"].as_array().unwrap().len(), kept);
        assert_eq!(
            ran.stdout().matches("\n           (cd ").count(),
            kept,
            "{}",
            ran.all()
        );
    }
}

#[test]
fn tests_start_in_the_order_of_the_tree_without_sorting() {
    let tree = Fixture::with(&[
        ("a", "exit 0"),
        ("b", "exit 0"),
        ("c", "sleep 0.3"),
        ("d", "exit 0"),
    ]);
    tree.status("[[ALWAYS, {'d': [PASS, SLOW]}]]\n");
    let order = |args: &[&str]| {
        let ran = run(&tree, &[args, &["-pverbose"]].concat());
        let name = |line: &str| Some(line.strip_prefix("mjsunit/")?.split(' ').next()?.to_owned());
        ran.stdout().lines().filter_map(name).collect::<Vec<_>>()
    };
    assert_eq!(order(&["--no-history"])[0], "d", "the slow one");
    order(&[]);
    assert_eq!(order(&[])[0], "c", "the longest of the last time");
    for option in ["--no-sorting", "--nosorting"] {
        assert_eq!(order(&[option]), ["a", "b", "c", "d"]);
    }
}
