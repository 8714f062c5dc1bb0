//! Runs tests for which V8's upstream runner would use a fork server. `fork_server.py` stands in
//! for the test binary.

use std::fs;

use support::{Fixture, assert_output, until};

use super::newest::*;

/// Returns a tree with these tests, whose runner would use the fork server for all of them.
fn with_server(tests: &[(&str, &str)]) -> Fixture {
    let tree = tree();
    for name in ["plain", "refused"] {
        fs::remove_file(tree.path(&format!("test/mjsunit/{name}.js"))).unwrap();
    }
    for (name, script) in tests {
        tree.test(name, script);
    }
    tree.file("test/mjsunit/testcfg.py", "# Of no known version.\n");
    replace(
        &tree,
        TESTCASE,
        "env={}, ",
        "env={}, use_fork_server='V8_NO_FORK_SERVER' not in os.environ, ",
    );
    append(
        &tree,
        TESTCASE,
        "TestCase._get_files_params = lambda self: ['--gtest_filter=' + self.name]
TestCase.expected_outcomes = property(lambda self: ['FAIL' if 'known' in self.name else 'PASS'])",
    );
    tree.program(
        "out/d8",
        concat!("#!/usr/bin/env python3\n", include_str!("fork_server.py")),
    );
    tree
}

/// Returns the sorted lines of the program's log, and clears it.
fn take_log(tree: &Fixture) -> Vec<String> {
    let log = fs::read_to_string(tree.path("log")).unwrap();
    tree.file("log", "");
    let mut lines: Vec<String> = log.lines().map(String::from).collect();
    lines.sort();
    lines
}

#[test]
#[ignore = "needs python3"]
fn passing_tests_share_one_server_per_variant_and_enter_the_history() {
    let tree = with_server(&[("a", "test -e fixed"), ("b", ""), ("known", "exit 1")]);
    assert_output(&tree.run(&["mjsunit/a"]), 1, &["1 failed"]);
    take_log(&tree);
    tree.file("fixed", "");
    let ran = tree.run(&["mjsunit", "-j1", "--variants=default,stress"]);
    assert_output(&ran, 0, &["4 passed, 2 known failures"]);
    let twice = ["alone known", "server a", "server b", "start"].map(|line| [line; 2]);
    assert_eq!(take_log(&tree), twice.concat());
    assert_eq!(tree.processes(), [0; 0]);

    let ran = tree.subcommand(&["history", "mjsunit/b"]);
    assert_output(&ran, 0, &["mjsunit/b"]);
}

#[test]
#[ignore = "needs python3"]
fn some_runs_start_a_process_for_each_test() {
    let tree = with_server(&[("a", "")]);
    for option in [
        "--no-fork-server",
        "--command-prefix=/usr/bin/env",
        "--extra-flags=--gtest_filter=a",
        "--random-seed-stress-count=2",
    ] {
        assert_output(&tree.run(&["mjsunit", option]), 0, &[]);
        assert!(
            take_log(&tree).iter().all(|line| line == "alone a"),
            "{option}"
        );
    }
    assert_output(
        &run_with(&tree, "V8_NO_FORK_SERVER", "1", &["mjsunit"]),
        0,
        &[],
    );
    assert_eq!(take_log(&tree), ["alone a"]);
}

#[test]
#[ignore = "needs python3"]
fn failures_stay_red_and_are_reported_from_a_process_of_their_own() {
    let tree = with_server(&[
        ("asserts", "echo ran $HOW; exit 1"),
        ("crashes", "kill -SEGV $$"),
        ("passes", ""),
    ]);
    let ran = tree.run(&["mjsunit", "-j1"]);
    let parts = [
        "FAIL  mjsunit/asserts",
        "ran alone",
        "mjsunit/crashes",
        "SIGSEGV",
        "1 passed",
    ];
    assert_output(&ran, 1, &parts);
    assert!(!ran.all().contains("ran server"), "{}", ran.all());
    assert_eq!(
        take_log(&tree)
            .iter()
            .filter(|line| *line == "start")
            .count(),
        1
    );

    tree.test("hangs", "exec sleep 1000");
    assert_output(
        &tree.run(&["mjsunit/hangs", "--timeout=1"]),
        1,
        &["1 timed out"],
    );
    assert_eq!(tree.processes(), [0; 0]);
}

#[test]
#[ignore = "needs python3"]
fn a_failure_that_only_the_server_reports_is_flaky() {
    let tree = with_server(&[("a", "echo ran $HOW; test $HOW = alone")]);
    assert_output(
        &tree.run(&["mjsunit", "--flaky=fail"]),
        1,
        &["1 flaky", "ran server", "in the fork server"],
    );
    // A rerun restores the failure's seed, but must still use the fork server, or it would hide the
    // failure.
    let ran = tree.run(&["mjsunit", "--flaky=fail", "--rerun-failed"]);
    assert_output(&ran, 1, &["1 flaky"]);
}

#[test]
#[ignore = "needs python3"]
fn a_hang_in_the_server_is_flaky_only_after_an_earlier_answer() {
    let hangs_in_server = "test $HOW = alone || exec sleep 1000";
    let tree = with_server(&[("a", ""), ("b", hangs_in_server), ("c", "")]);
    let run = |tests: &[&str]| {
        tree.run(
            &[
                tests,
                &["-j1", "--no-history", "--flaky=fail", "--timeout=5"],
            ]
            .concat(),
        )
    };
    assert_output(&run(&["mjsunit/a", "mjsunit/b"]), 1, &["1 flaky"]);
    take_log(&tree);
    assert_output(&run(&["mjsunit/b", "mjsunit/c"]), 0, &["2 passed"]);
    assert_eq!(take_log(&tree), ["alone b", "alone c", "server b", "start"]);
}

#[test]
#[ignore = "needs python3"]
fn a_broken_server_changes_no_verdict_and_is_not_started_again() {
    let tree = with_server(&[("a", ""), ("b", ""), ("c", "exit 1")]);
    for code in [
        "sys.exit(1)",
        "print('unknown flag --fork-server')",
        "print('RES 1 9000000000 0')",
        "while True: sys.stdout.write('RES ' * 1000)",
        "os.write(1, b'RES 0 0 0\\nRES 0 0 0\\n')",
    ] {
        tree.file("broken", code);
        let ran = tree.run(&["mjsunit", "-j1", "--no-history", "--flaky=fail"]);
        assert_output(&ran, 1, &["2 passed, 1 failed"]);
        assert_eq!(
            take_log(&tree),
            ["alone a", "alone b", "alone c", "start"],
            "{code}"
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn no_server_outlives_a_run_that_is_interrupted_or_killed() {
    let hangs_in_stress = "test -e first && touch second && exec sleep 1000; touch first";
    for signal in ["-INT", "-KILL"] {
        let tree = with_server(&[("a", hangs_in_stress)]);
        let mut runner = tree.start(&["mjsunit", "-j1", "--variants=default,stress"]);
        until("one server is idle and one is busy", || {
            tree.path("second").exists()
        });
        assert!(
            tree.shell(&format!("kill {signal} {}", runner.id()))
                .status
                .success()
        );
        runner.wait().unwrap();
        until("the servers are gone", || tree.processes().is_empty());
        assert_eq!(take_log(&tree), ["server a", "server a", "start", "start"]);
    }
}
