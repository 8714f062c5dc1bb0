//! How a test's process is set up and judged, and which tests may share a network.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use support::{Fixture, Ran, assert_output, runner_path};

use crate::DETACH;

#[test]
fn each_test_gets_a_number_an_empty_directory_outside_the_tree_and_files_for_its_output() {
    let script = r#"set -e
        test -f /dev/stdout && test -f /dev/stderr && test -z "$(ls -A "$NODE_TEST_DIR")$NODE_PATH$NODE_OPTIONS"
        mkdir "$NODE_TEST_DIR/left"
        echo "$TEST_SERIAL_ID $TEST_THREAD_ID $TEST_PARALLEL $NODE_TEST_DIR" >> seen"#;
    let tree = Fixture::node(&[("parallel/test-a.js", script)]);
    let temp = tempfile::tempdir().unwrap();
    let mut command = tree.command(&["--repeat=6", "-j2"]);
    command
        .env("NODE_TEST_DIR", temp.path().join("new"))
        .env("NODE_PATH", "x")
        .env("NODE_OPTIONS", "x");
    assert_output(&Ran(command.output().unwrap()), 0, &["6 passed"]);
    let seen = fs::read_to_string(tree.path("seen")).unwrap();
    let lines: Vec<Vec<&str>> = seen.lines().map(|line| line.split(' ').collect()).collect();
    assert_eq!(
        lines
            .iter()
            .map(|line| line[0])
            .collect::<BTreeSet<_>>()
            .len(),
        6,
        "{seen}"
    );
    for line in lines {
        assert!(["0", "1"].contains(&line[1]) && line[2] == "1", "{seen}");
        assert!(
            line[3].contains("/new/") && line[3].ends_with(&format!("/{}", line[1])),
            "{seen}"
        );
    }
    assert_eq!(fs::read_dir(temp.path().join("new")).unwrap().count(), 0);
}

#[test]
fn node_test_dir_is_unset_for_tests_that_depend_on_its_location() {
    let is_unset = r#"test -z "$NODE_TEST_DIR" && test -n "$TEST_SERIAL_ID""#;
    let sources = [
        "# import '../common/assertSnapshot.js'",
        "# // Flags: --permission --allow-fs-read=*",
        "# spawnSync(process.execPath, ['--permission', file])",
    ]
    .map(|line| format!("{line}\n{is_unset}"));
    let tree = Fixture::node(&[
        ("parallel/test-a.js", &sources[0]),
        ("parallel/test-b.js", &sources[1]),
        ("parallel/test-c.js", &sources[2]),
        ("parallel/test-d.js", r#"test -d "$NODE_TEST_DIR""#),
    ]);
    assert_output(&tree.run(&[]), 0, &["4 passed"]);
}

#[test]
fn limits_and_the_umask_are_those_of_nodes_runner() {
    let tree = Fixture::node(&[
        ("abort/test-core.js", "test $(ulimit -Hc) = 0"),
        (
            "parallel/test-space.js",
            "# // RLIMIT_AS: 1073741824\ntest $(ulimit -v) = 1048576",
        ),
        ("parallel/test-umask.js", "test $(umask) = 0022"),
    ]);
    let mut command = Command::new("sh");
    command.args([
        "-c",
        "umask 077; exec \"$@\"",
        "sh",
        runner_path(),
        "--no-config",
        "--no-history",
        "--no-network",
    ]);
    assert_output(
        &Ran(command.current_dir(tree.root()).output().unwrap()),
        0,
        &["3 passed"],
    );
}

#[test]
fn a_test_that_cannot_be_started_does_not_pass_as_a_known_issue() {
    let tree = Fixture::node(&[("known_issues/test-a.js", "# // RLIMIT_AS: 1073741824")]);
    assert_output(
        &tree.run(&["--special-command=/nowhere@"]),
        1,
        &["cannot start /nowhere"],
    );
}

#[test]
fn signals_are_crashes_known_issues_must_fail_and_skips_have_their_reason() {
    let tree = Fixture::node(&[
        ("parallel/test-abort.js", "ulimit -c 0; kill -ABRT $$"),
        ("parallel/test-skip.js", "echo '1..0 # Skipped: no IPv6'"),
        ("parallel/test-runner.js", "echo '# skipped 0'"),
        ("parallel/test-bytes.js", r"printf '\377\n'; exit 1"),
        ("known_issues/test-open.js", "exit 1"),
        ("known_issues/test-fixed.js", ""),
    ]);
    let expected = [
        "CRASH: parallel/test-abort",
        "SKIP: parallel/test-skip",
        "PASS: parallel/test-runner",
        "FAIL: parallel/test-bytes",
        "PASS: known_issues/test-open",
        "FAIL: known_issues/test-fixed",
        "no IPv6",
    ];
    assert_output(&tree.run(&["-p", "stream"]), 1, &expected);
}

/// nodejs/node#6989, #30824 and #31955.
#[test]
fn a_test_that_ignores_sigterm_ends_at_its_limit_and_nothing_is_left() {
    let script = &format!("trap '' TERM; {DETACH} sleep 600 & echo begun; sleep 600");
    let tree = Fixture::node(&[
        ("parallel/test-a.js", script),
        ("pseudo-tty/a.js", script),
        ("pseudo-tty/a.out", ""),
    ]);
    assert_output(&tree.run(&["-t1"]), 1, &["2 timed out", "begun"]);
    assert_eq!(tree.processes(), [0; 0]);
}

/// parallel/test-cluster-primary-error timed out, because the runner adopted its workers and did
/// not reap them.
#[test]
fn an_orphan_that_has_ended_is_gone_while_its_test_still_runs() {
    let script = "pid=$(sh -c 'sleep 0.05 >/dev/null & echo $!'); while [ -e /proc/$pid ]; do sleep 0.01; done";
    assert_output(
        &Fixture::node(&[("parallel/test-a.js", script)]).run(&["-t30"]),
        0,
        &["1 passed"],
    );
}

/// parallel/test-net-connect-options-fd failed, because the path of its socket was too long.
#[test]
fn the_directory_of_a_test_has_a_short_path() {
    let tree = Fixture::node(&[("parallel/test-a.js", "test ${#NODE_TEST_DIR} -le 20")]);
    assert_output(&tree.run(&["--temp-dir=/tmp"]), 0, &["1 passed"]);
}

#[test]
fn abort_on_timeout_sends_sigabrt() {
    let tree = Fixture::node(&[("parallel/test-a.js", "ulimit -c 0; exec sleep 600")]);
    assert_output(
        &tree.run(&["-t1", "--abort-on-timeout", "-p", "tap"]),
        1,
        &["exitcode: -6\n  stack: |\n    timeout"],
    );
}

#[test]
fn a_flood_of_output_is_cut_and_its_end_is_kept() {
    let tree = Fixture::node(&[(
        "parallel/test-a.js",
        "yes | head -c 30000000; echo the end; exit 1",
    )]);
    assert_output(
        &tree.run(&["--max-output=100"]),
        1,
        &["cut by --max-output from 30000008 bytes", "the end"],
    );
}

#[test]
fn expected_output_covers_both_streams_whatever_is_kept_and_can_be_updated() {
    let script = "echo out; echo \"$0:3 100%\" >&2; echo new >&2; exit 1";
    let tree = Fixture::node(&[
        ("message/a.js", script),
        ("message/a.out", "out\n*%(basename)s:* 100%%\nold"),
    ]);
    assert_output(
        &tree.run(&[]),
        1,
        &["test/message/a.out:3: error: ", "-old\n    +new"],
    );
    tree.run(&["--update"]);
    assert_eq!(
        fs::read_to_string(tree.path("test/message/a.out")).unwrap(),
        "out\n*%(basename)s:* 100%%\nnew\n"
    );
    assert_output(&tree.run(&["--max-output=4"]), 0, &["1 passed"]);
}

#[test]
fn a_terminal_is_the_controlling_one_gets_the_input_and_hides_the_exit() {
    let script = r#"test -t 0 && test -t 2 && read word < /dev/tty && printf "got $word \033[0m \n"; kill -KILL $$"#;
    let files = [
        ("pseudo-tty/a.js", script),
        ("pseudo-tty/a.in", "hello"),
        ("pseudo-tty/a.out", "hello\ngot hello [0m"),
    ];
    assert_output(&Fixture::node(&files).run(&[]), 0, &["1 passed"]);
}

/// Takes "the port" for a moment, and notes if it is taken.
const USES_PORT: &str = "mkdir port || touch clash; sleep 0.1; rmdir port; test $TEST_PARALLEL = 0";

#[test]
fn serial_tests_overlap_neither_within_a_run_nor_between_two() {
    let tree = Fixture::node(&[
        ("sequential/test-a.js", USES_PORT),
        ("abort/test-b.js", USES_PORT),
    ]);
    let start = || tree.start(&["-j4", "--repeat=3"]);
    for run in [start(), start()] {
        assert_output(&Ran(run.wait_with_output().unwrap()), 0, &["6 passed"]);
    }
    assert!(!tree.path("clash").exists());
}

#[test]
#[ignore = "needs namespaces"]
fn isolated_tests_run_side_by_side_each_in_a_namespace_but_not_those_that_need_the_network() {
    // Each waits for the other.
    let meets =
        "readlink /proc/self/ns/net >> seen; until [ $(wc -l < seen) -ge 2 ]; do sleep 0.01; done";
    let own = fs::read_link("/proc/self/ns/net")
        .unwrap()
        .display()
        .to_string();
    let outside = format!("test $(readlink /proc/self/ns/net) = '{own}'");
    let tree = Fixture::node(&[
        ("sequential/test-a.js", meets),
        ("sequential/test-b.js", meets),
        ("internet/test-c.js", &outside),
    ]);
    let ran = tree.run(&["-j2", "--isolate-network", "sequential", "internet"]);
    assert_output(&ran, 0, &["3 passed"]);
    assert!(!ran.all().contains("alone"), "{}", ran.all());
    let seen = fs::read_to_string(tree.path("seen")).unwrap();
    let seen: Vec<&str> = seen.lines().collect();
    assert!(
        seen.len() == 2 && seen[0] != seen[1] && !seen.contains(&&*own),
        "{seen:?}"
    );

    tree.file("test/sequential/test-a.js", outside);
    let ran = tree.run(&["--isolate-network", "sequential/test-a"]);
    assert_output(
        &ran,
        0,
        &[
            "failed beside other tests, but not alone; using that result",
            "1 flaky",
        ],
    );
}

#[test]
fn a_serial_test_that_fails_beside_another_gets_the_verdict_of_a_run_alone() {
    let neighbor = "touch busy; until [ -e met ]; do sleep 0.01; done; rm -f busy";
    let disturbed =
        "[ -e met ] && exit 0; until [ -e busy ]; do sleep 0.01; done; touch met; exit 1";
    let tree = Fixture::node(&[
        ("parallel/test-a.js", neighbor),
        ("sequential/test-b.js", disturbed),
    ]);
    let ran = tree.run(&["-j2"]);
    assert_output(
        &ran,
        0,
        &[
            "sequential/test-b (default) failed beside other tests, but not alone",
            "1 flaky",
        ],
    );

    // Regression: the attempt alone hid the failures that these options look for.
    for option in ["--flaky=fail", "--stress=2", "--until-fail"] {
        fs::remove_file(tree.path("met")).unwrap();
        assert_output(&tree.run(&["-j3", option]), 1, &[]);
    }

    // Only a lack of memory can be the neighbor's fault.
    for (signal, code) in [("SEGV", 1), ("KILL", 0)] {
        fs::remove_file(tree.path("met")).unwrap();
        tree.file(
            "test/sequential/test-b.js",
            disturbed.replace("exit 1", &format!("kill -{signal} $$")),
        );
        assert_output(&tree.run(&["-j2", "--stacks=0", "--flaky=pass"]), code, &[]);
    }
}
