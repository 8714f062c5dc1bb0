//! End-to-end tests of the built-in shell's fork server.

#![cfg(target_os = "linux")]

use std::collections::BTreeSet;
use std::fs;

use rustix::process::{Pid, Signal, kill_process};
use support::test262::checkout;
use support::{Fixture, Ran, until};

pub const ONE_BY_ONE: [&str; 5] = [
    "-j1",
    "-pverbose",
    "--no-history",
    "--no-sorting",
    "--show-output=all",
];

/// Returns a checkout with these tests in `own`, which run once each, in this order.
pub fn with(tests: &[&str]) -> Fixture {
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
pub fn after(ran: &Ran, prefix: &str) -> Vec<String> {
    ran.stdout()
        .lines()
        .filter_map(|line| Some(line.split_once(prefix)?.1.to_owned()))
        .collect()
}

pub fn distinct(values: Vec<String>) -> usize {
    BTreeSet::from_iter(values).len()
}

#[test]
#[cfg_attr(
    feature = "portable",
    ignore = "the portable backend has no fork server"
)]
fn forks_share_a_parent_but_neither_state_nor_random_numbers() {
    let code = "assert(!globalThis.mark); globalThis.mark = true; var stat = read('/proc/self/stat').split(' ');\
        assert.sameValue(stat[0], stat[4]); print('parent=' + stat[3]); print('random=' + Math.random());\
        print('server=' + read('/proc/self/cmdline').includes('--fork-server'));";
    let tree = with(&[code; 6]);
    let ran = run(&tree, &[]);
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
