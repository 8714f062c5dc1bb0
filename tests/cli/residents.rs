//! The fork server of the built-in shell, and warm engines, through the real binary.

#![cfg(target_os = "linux")]

use std::collections::BTreeSet;
use std::fs;

use rustix::process::{Pid, Signal, kill_process};
use support::test262::checkout;
use support::{Fixture, Ran, json, until};

const ONE_BY_ONE: [&str; 5] = [
    "-j1",
    "-pverbose",
    "--no-history",
    "--no-sorting",
    "--show-output=all",
];

/// Returns a checkout with these tests in `own`, which run once each, in this order.
fn with(tests: &[&str]) -> Fixture {
    let tree = checkout();
    for (number, code) in tests.iter().enumerate() {
        tree.file(
            &format!("test/own/t{number}.js"),
            format!("/*---\nflags: [noStrict]\n---*/\n{code}\n"),
        );
    }
    tree
}

fn run(tree: &Fixture, args: &[&str]) -> Ran {
    tree.run(&[&ONE_BY_ONE, args, &["own"]].concat())
}

/// Returns what follows `prefix` in the lines that have it.
fn after(ran: &Ran, prefix: &str) -> Vec<String> {
    ran.stdout()
        .lines()
        .filter_map(|line| Some(line.split_once(prefix)?.1.to_owned()))
        .collect()
}

fn distinct(values: Vec<String>) -> usize {
    BTreeSet::from_iter(values).len()
}

#[test]
#[cfg_attr(
    feature = "portable",
    ignore = "the portable backend has no fork server"
)]
fn forks_share_a_parent_but_neither_state_nor_random_numbers() {
    check_forks(&[]);
}

#[test]
#[cfg(not(feature = "portable"))]
#[ignore = "needs confinement"]
fn forks_in_the_sandbox_share_a_parent_but_neither_state_nor_random_numbers() {
    check_forks(&["--sandbox"]);
}

fn check_forks(args: &[&str]) {
    let code = "assert(!globalThis.mark); globalThis.mark = true; var stat = read('/proc/self/stat').split(' ');\
        assert.sameValue(stat[0], stat[4]); print('parent=' + stat[3]); print('random=' + Math.random());\
        print('server=' + read('/proc/self/cmdline').includes('--fork-server'));";
    let tree = with(&[code; 6]);
    let ran = run(&tree, args);
    assert_eq!(after(&ran, "server="), ["true"; 6], "{}", ran.all());
    assert_eq!(
        [
            distinct(after(&ran, "parent=")),
            distinct(after(&ran, "random="))
        ],
        [1, 6]
    );
    assert!(tree.processes().is_empty());
}

#[test]
fn what_a_harness_does_happens_for_each_test() {
    for (harness, kinds) in [
        ("print('seen=1')", 1),
        ("printErr('seen=1')", 1),
        ("print('seen=' + Math.random())", 5),
        (
            "print('seen=' + $262.createRealm().global.Math.random())",
            5,
        ),
        ("print('seen=' + read('/proc/self/stat'))", 5),
        ("print('seen=1'); print('Test262:End'); quit(0)", 1),
        (
            "print('seen=1'); for (let t = Date.now(); Date.now() < t + 250;);",
            1,
        ),
    ] {
        let tree = with(&[""; 5]);
        tree.file("harness/sta.js", harness);
        let ran = run(&tree, &[]);
        let seen = after(&ran, "seen=");
        assert_eq!(
            (ran.code(), seen.len(), distinct(seen)),
            (Some(0), 5, kinds),
            "{}",
            ran.all()
        );
    }
}

/// Returns the processes of a tree's run that are fork servers or forks, each with its parent.
fn forks(tree: &Fixture) -> Vec<(i32, i32)> {
    let fork = |pid: u32| {
        fs::read_to_string(format!("/proc/{pid}/cmdline"))
            .ok()
            .filter(|it| it.contains("--fork-server"))?;
        Some((
            pid.cast_signed(),
            fs::read_to_string(format!("/proc/{pid}/stat"))
                .ok()?
                .split(' ')
                .nth(3)?
                .parse()
                .ok()?,
        ))
    };
    tree.processes().into_iter().filter_map(fork).collect()
}

/// Waits until a test runs. Returns its fork, and the server.
fn running(tree: &Fixture) -> [Pid; 2] {
    let mut all = Vec::new();
    until("a fork runs", || {
        all = forks(tree);
        all.len() == 2
    });
    let (fork, server) = *all
        .iter()
        .find(|(_, parent)| all.iter().any(|(pid, _)| pid == parent))
        .unwrap();
    [fork, server].map(|pid| Pid::from_raw(pid).unwrap())
}

#[test]
#[cfg_attr(
    feature = "portable",
    ignore = "the portable backend has no fork server"
)]
fn a_fork_has_its_own_timeout_crash_and_output() {
    let tree = with(&[
        "print('first'); for (;;);",
        "print('second'); quit(3)",
        "print('third')",
    ]);
    let ran = run(&tree, &["--timeout=1"]);
    assert_eq!(
        after(&ran, " default: "),
        ["TIMEOUT", "FAIL", "pass"],
        "{}",
        ran.all()
    );
    assert_eq!(
        ["first", "second", "third"].map(|word| ran
            .stdout()
            .lines()
            .filter(|it| *it == word)
            .count()),
        [1; 3]
    );

    let runner = tree.start(&[&ONE_BY_ONE[..], &["--timeout=1000", "own"]].concat());
    kill_process(running(&tree)[0], Signal::KILL).unwrap();
    assert_eq!(
        after(&Ran(runner.wait_with_output().unwrap()), " default: "),
        ["CRASH", "FAIL", "pass"]
    );
}

#[test]
#[cfg_attr(
    feature = "portable",
    ignore = "the portable backend has no fork server"
)]
fn a_killed_server_is_no_verdict_and_a_killed_runner_leaves_no_fork() {
    let tree = with(&["for (;;) try { read('gate'); break; } catch {}", ""]);
    let start = || tree.start(&[&ONE_BY_ONE[..], &["--timeout=1000", "own"]].concat());
    let mut runner = start();
    running(&tree);
    runner.kill().unwrap();
    runner.wait().unwrap();
    until("all processes have ended", || tree.processes().is_empty());

    let runner = start();
    kill_process(running(&tree)[1], Signal::KILL).unwrap();
    until("the fork has ended too", || forks(&tree).is_empty());
    tree.file("gate", "");
    assert_eq!(
        after(&Ran(runner.wait_with_output().unwrap()), " default: "),
        ["pass", "pass"]
    );
}

/// An engine whose tests are shell scripts. `$WARM` is set in a warm one. Its files have the path of the test, and then
/// the mark, which it needs only to answer the trials.
fn shell_host(tree: &Fixture) -> [&'static str; 4] {
    tree.program(
        "engine",
        r#"#!/bin/sh
[ "$1" = --warm ] && exec /bin/sh "$2"
grep -q throw "$1" && exit 1
test=$(head -n 1 "$1")
exec 2>&-
/bin/sh -c "$(tail -n 1 "$test")" && echo Test262:End
"#,
    );
    tree.file(
        "host.toml",
        r#"can-block = true
error = '(?P<type>Oops)'
script = { args = ["%{compiled}"], file = "%{quoted-path}\n%{mark}" }
[warm]
args = ["--warm", "%{compiled-harness}"]
harness = '''while read -r number file; do
  WARM=$$ sh -c "$(tail -n 1 "$(head -n 1 "$file")")" && echo Test262:End
  echo Flotilla:Done:$number:$?
done'''
file = "%{quoted-path}\n%{mark}"
"#,
    );
    ["--shell", "./engine", "--host", "host.toml"]
}

fn run_warm(tree: &Fixture, args: &[&str]) -> Ran {
    let mut command = tree.command(&[&ONE_BY_ONE[..], &shell_host(tree), args, &["own"]].concat());
    Ran(command.current_dir(tree.root()).output().unwrap())
}

#[test]
fn only_a_pass_counts_from_a_warm_engine() {
    let tree = with(&[
        "echo engine=$WARM",
        "[ -z $WARM ]",
        "exit 1",
        "[ -z $WARM ] || kill -KILL $WARM",
        "[ -z $WARM ] || sleep 1000",
        "[ -z $WARM ] || yes",
        "true # $262.agent",
        "echo engine=$WARM",
        "echo engine=$WARM",
    ]);
    let ran = run_warm(
        &tree,
        &[
            "--warm=100",
            "--warm-check=0",
            "--timeout=2",
            "--json-test-results=results",
        ],
    );
    let warm = "pass; warm";
    let cold = "pass";
    assert_eq!(
        after(&ran, " default: "),
        [warm, cold, "FAIL", cold, cold, cold, cold, warm, warm],
        "{}",
        ran.all()
    );
    assert_eq!(distinct(after(&ran, "engine=")), 2);
    assert!(
        ran.stdout()
            .contains("9 tests: 8 passed (3 warm), 1 failed"),
        "{}",
        ran.all()
    );
    assert_eq!(
        json(&tree.path("results"))["warm"]["default"]["test262/own"]
            .as_array()
            .unwrap()
            .len(),
        3
    );
    until("all processes have ended", || tree.processes().is_empty());
}

#[test]
fn the_output_of_a_warm_engine_that_does_not_start_is_not_lost() {
    let tree = with(&["true"]);
    let words = [&ONE_BY_ONE[..], &shell_host(&tree), &["--warm=10", "own"]].concat();
    let host = fs::read_to_string(tree.path("host.toml")).unwrap();
    tree.file(
        "host.toml",
        host.replace("while read", "echo no realms here >&2; exit 1; while read"),
    );
    let ran = Ran(tree
        .command(&words)
        .current_dir(tree.root())
        .env("FLOTILLA_LOG", "info")
        .output()
        .unwrap());
    assert_eq!(after(&ran, " default: "), ["pass"], "{}", ran.all());
    for text in ["no realms here", "--warm has saved nothing"] {
        assert!(ran.stderr().contains(text), "{}", ran.all());
    }
}

#[test]
fn tests_in_a_row_that_kill_their_engines_do_not_end_warm_running() {
    let mut tests = ["[ -z $WARM ] || kill -KILL $WARM"; 9];
    tests[0] = "true";
    tests[8] = "true";
    let ran = run_warm(&with(&tests), &["--warm=100", "--warm-check=0"]);
    assert!(
        ran.stdout().contains("9 tests: 9 passed (2 warm)"),
        "{}",
        ran.all()
    );
}

#[test]
fn a_warm_pass_does_not_erase_a_known_failure() {
    let tree = with(&["[ -n \"$WARM\" ]"]);
    let run = |args: &[&str]| {
        let mut command = tree.command(&[&shell_host(&tree)[..], args, &["own"]].concat());
        Ran(command.current_dir(tree.root()).output().unwrap())
    };
    assert_eq!(run(&[]).code(), Some(1));
    assert_eq!(run(&["--warm=10", "--warm-check=0"]).code(), Some(0));
    for option in [
        "--rerun-failed",
        "--conformance=table.md",
        "--write-expectations=list.txt",
    ] {
        let ran = run(&[option, "--warm=10", "--warm-check=0"]);
        assert!(ran.stdout().contains("1 failed"), "{}", ran.all());
        assert!(
            ran.stderr().contains("--warm has no effect with"),
            "{}",
            ran.all()
        );
    }
}

#[test]
fn an_engine_is_replaced_after_its_number_of_tests() {
    let ran = run_warm(
        &with(&["echo engine=$WARM"; 5]),
        &["--warm=2", "--warm-check=0"],
    );
    assert_eq!(distinct(after(&ran, "engine=")), 3, "{}", ran.all());
}

#[test]
fn one_difference_ends_warm_running() {
    let tree = with(&["true", "[ -n \"$WARM\" ]", "[ -z $WARM ] || touch ran-warm"]);
    let ran = run_warm(&tree, &["--warm=100", "--warm-check=100"]);
    assert_eq!(
        after(&ran, " default: "),
        ["pass", "FAIL", "pass"],
        "{}",
        ran.all()
    );
    assert!(
        ran.stdout()
            .contains("Warm running was ended: test262/own/t1 (default) passed warm"),
        "{}",
        ran.all()
    );
    assert!(!tree.path("ran-warm").exists());
}

#[test]
fn the_built_in_shell_needs_no_warming() {
    let tree = checkout();
    support::says(
        &tree.run(&["--warm", "language/import"]),
        0,
        &["--warm has no effect"],
    );
}

#[test]
#[ignore = "needs node"]
fn real_engines_have_the_same_verdicts_warm() {
    let tree = checkout();
    let node = which::which("node").unwrap();
    let verdicts = |args: &[&str]| {
        let ran =
            tree.run(&[&ONE_BY_ONE[..4], &["--shell", node.to_str().unwrap()], args].concat());
        after(&ran, " default")
            .into_iter()
            .map(|it| (it.replace("; warm", ""), it.ends_with("; warm")))
            .unzip::<_, _, Vec<_>, Vec<_>>()
    };
    let cold = verdicts(&[]);
    let warm = verdicts(&["--warm=10", "--warm-check=0"]);
    assert_eq!(cold.0, warm.0);
    assert!(warm.1.contains(&true) && !cold.1.contains(&true));
}
