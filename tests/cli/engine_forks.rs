//! End-to-end tests of forking test262's scripts from a started engine. See `engine_forks.c`.

#![cfg(not(feature = "portable"))]

use std::fs;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use support::{Fixture, Ran, assert_output, until};

use crate::fork_server::{ONE_BY_ONE, after, distinct};

/// The number of tests that a run starts in new processes before it forks any.
const COLD_TESTS: usize = 50;
const ENGINE: [&str; 4] = ["--shell", "./engine", "--host", "host.toml"];

fn build(tree: &Fixture, program: &str, flags: &[&str]) {
    tree.file("engine.c", include_str!("engine_forks.c"));
    let mut cc = Command::new("cc");
    cc.args(["-w", "-DRELEASE=1", "engine.c", "-pthread", "-o", program])
        .args(flags)
        .current_dir(tree.root());
    assert_output(&Ran(cc.output().unwrap()), 0, &[]);
}

/// Returns a checkout in which these tests run in this order, late enough to be forked.
fn project(tests: &[&str]) -> Fixture {
    let tree = support::test262::checkout();
    let all = [&[""; COLD_TESTS], tests].concat();
    for (number, code) in all.iter().enumerate() {
        let text = format!("/*---\nflags: [noStrict]\n---*/\n{code}\n");
        tree.file(&format!("test/own/t{number:03}.js"), text);
    }
    tree.file("harness/assert.js", "");
    tree.file("harness/sta.js", "");
    tree.file("host.toml", include_str!("engine_forks.toml"));
    build(&tree, "engine", &[]);
    tree
}

fn command(tree: &Fixture, words: &[&str]) -> Command {
    let mut command = tree.command(&[&ONE_BY_ONE[..], &ENGINE, words, &["own"]].concat());
    command.current_dir(tree.root());
    command
}

fn run(tree: &Fixture, words: &[&str]) -> Ran {
    Ran(command(tree, words).output().unwrap())
}

/// Returns the verdicts of the tests that are late enough to be forked, without any PIDs.
fn verdicts(ran: &Ran) -> Vec<String> {
    let verdicts = after(ran, " default: ").into_iter().skip(COLD_TESTS);
    verdicts
        .map(|verdict| verdict.replace(char::is_numeric, ""))
        .collect()
}

/// Returns the rest of each line that starts with `prefix`. Unlike [`after`], it ignores the
/// reasons that quote such a line.
fn shown(ran: &Ran, prefix: &str) -> Vec<String> {
    let stdout = ran.stdout();
    let values = stdout.lines().filter_map(|line| line.strip_prefix(prefix));
    values.map(str::to_owned).collect()
}

/// Starts a run, and waits until a test is at its gate.
fn start_until_gate(tree: &Fixture) -> Child {
    let _ = fs::remove_file(tree.path("waiting"));
    let mut command = command(tree, &["--timeout=1000"]);
    let runner = command.stdout(Stdio::piped()).spawn().unwrap();
    until("a test waits", || tree.path("waiting").exists());
    runner
}

#[test]
fn a_fork_gets_the_early_output_and_its_own_marker_but_nothing_from_other_tests() {
    let tree = project(&["@show"; 3]);
    tree.file("test/own/t000.js", "/*---\nflags: [noStrict]\n---*/\n@show");
    tree.file("harness/sta.js", "@greet");
    let ran = run(&tree, &["-v"]);
    assert_output(&ran, 0, &["tests are forked from a started "]);
    assert_eq!(after(&ran, "forked="), ["0", "1", "1", "1"]);
    assert_eq!(after(&ran, "seen="), ["0"; 4]);
    assert_eq!(after(&ran, "name=")[1..], ["unset"; 3]);
    assert_eq!(after(&ran, "preload="), ["unset"; 4]);
    assert_eq!(distinct(after(&ran, "marker=")), 4);
    let early = ["unbuffered", "buffered"].repeat(COLD_TESTS + 3);
    assert_eq!(after(&ran, "early="), early);
    assert!(tree.processes().is_empty());
}

#[test]
fn a_planted_bug_has_the_same_verdict_in_a_fork_as_in_a_new_process() {
    let bugs = ["throw", "@crash", "@hang", "@orphan", "@grow", "@flood", ""];
    let tests = bugs.map(|bug| format!("@show {bug}"));
    let tree = project(&tests.each_ref().map(String::as_str));
    let limits = ["--timeout=2", "--memory-limit=100M", "--max-output=2000"];
    let forked = run(&tree, &limits);
    let cold = run(&tree, &[&limits[..], &["--no-fork-server"]].concat());
    assert_eq!(shown(&forked, "forked="), ["1"; 7], "{}", forked.all());
    assert_eq!(verdicts(&forked), verdicts(&cold));
    assert_eq!(verdicts(&forked)[..3], ["FAIL", "CRASH", "TIMEOUT"]);
    for ran in [&forked, &cold] {
        assert_output(ran, 1, &["(--memory-limit)", "left behind: engine"]);
    }
    assert!(tree.processes().is_empty());
}

#[test]
#[ignore = "needs glibc"]
fn a_sanitizers_error_and_leak_stay_red_in_a_fork() {
    let tree = project(&["@show @overflow", "@show @lose", "@show"]);
    build(&tree, "engine", &["-fsanitize=address"]);
    let ran = run(&tree, &[]);
    assert_output(&ran, 1, &["heap-buffer-overflow", "LeakSanitizer"]);
    assert_eq!(shown(&ran, "forked="), ["1"; 3]);
    let passes = verdicts(&ran).into_iter().map(|verdict| verdict == "pass");
    assert_eq!(passes.collect::<Vec<_>>(), [false, false, true]);
}

#[test]
fn an_engine_whose_forks_might_differ_gets_new_processes() {
    let tree = project(&["@show"; 3]);
    let check = |command: &mut Command, reason: &str| {
        let ran = Ran(command.arg("-v").output().unwrap());
        assert_output(&ran, 0, &[reason]);
        assert_eq!(after(&ran, "forked="), ["0"; 3], "{reason}");
        assert_eq!(ran.all().matches("are not forked").count(), 1);
    };
    for (word, reason) in [
        ("@thread", "several threads"),
        ("@child", "a child process"),
        ("@alarm", "has a timer"),
        ("@timer", "has a timer"),
        ("@shared", "shared memory"),
        ("@descriptor", "another file open"),
        ("@delegate", "another process"),
        ("@bypass", "exits before"),
        ("@poll", "exceeds a limit"),
        ("@unforkable", "smoke test"),
    ] {
        check(
            command(&tree, &["--timeout=3"]).env("AT_START", word),
            reason,
        );
    }
    check(command(&tree, &[]).env("LLVM_PROFILE_FILE", "%p.raw"), "%p");
    check(&mut command(&tree, &["--no-fork-server"]), "no-fork-server");
    check(&mut command(&tree, &["--command-prefix=env"]), "prefix");
    fs::create_dir(tree.path("a:b")).unwrap();
    let temporary = tree.path("a:b");
    check(command(&tree, &[]).env("TMPDIR", temporary), "LD_PRELOAD");
    fs::rename(tree.path("engine"), tree.path("real")).unwrap();
    tree.program("engine", "#!/bin/sh\nexec ./real \"$@\"\n");
    check(&mut command(&tree, &[]), "is a script");
    assert!(tree.processes().is_empty());
}

#[test]
fn an_engine_that_resolves_the_tests_path_first_is_forked_too() {
    let tree = project(&["@show"]);
    let ran = Ran(command(&tree, &[])
        .env("AT_START", "@resolve")
        .output()
        .unwrap());
    assert_eq!(shown(&ran, "forked="), ["1"], "{}", ran.all());
}

#[test]
fn a_failing_harness_or_a_dead_server_costs_no_verdict() {
    let tree = project(&["", "", "", "@kill-server", "@show"]);
    tree.file("harness/broken.js", "throw");
    for number in COLD_TESTS..COLD_TESTS + 3 {
        let text = "/*---\nflags: [noStrict]\nincludes: [broken.js]\n---*/\n";
        tree.file(&format!("test/own/t{number:03}.js"), text);
    }
    let ran = run(&tree, &[]);
    assert_eq!(verdicts(&ran), ["FAIL", "FAIL", "FAIL", "pass", "pass"]);
    assert_eq!(after(&ran, "forked="), ["1"]);
}

#[test]
fn retries_and_repeats_get_new_processes() {
    let tree = project(&["@show throw"]);
    let retried = run(&tree, &["--retries=1"]);
    assert_eq!(shown(&retried, "forked="), ["1", "0"]);
    let tree = project(&["@show"]);
    let repeated = run(&tree, &["--repeat=2"]);
    assert_eq!(shown(&repeated, "forked="), ["0", "0"]);
}

#[test]
fn a_rebuilt_engine_is_not_served_by_the_old_server() {
    let tree = project(&["@show", "@rebuild", "@show"]);
    build(&tree, "next", &["-DRELEASE=2"]);
    let ran = run(&tree, &["FLOTILLA_RUNNER__CHANGING_INPUTS=allow"]);
    assert_eq!(after(&ran, "release="), ["1", "2"], "{}", ran.all());
    assert_eq!(after(&ran, "forked="), ["1", "1"]);
}

#[test]
fn the_users_preloaded_library_stays_in_effect() {
    let tree = project(&["@show"]);
    let source =
        "#include <stdio.h>\nint puts(const char *s) { return printf(\"via=%s\\n%s\\n\", s, s); }";
    tree.file("own.c", source);
    let built = tree.shell(&format!(
        "cd '{}' && cc -shared -fPIC own.c -o own.so",
        tree.root().display()
    ));
    assert_output(&Ran(built), 0, &[]);
    let library = tree.path("own.so");
    let ran = Ran(command(&tree, &[])
        .env("LD_PRELOAD", &library)
        .output()
        .unwrap());
    assert_eq!(after(&ran, "forked="), ["1"], "{}", ran.all());
    assert_eq!(after(&ran, "preload="), [library.to_str().unwrap()]);
    assert_eq!(after(&ran, "via=").len(), COLD_TESTS + 1);
}

#[test]
fn no_server_or_fork_outlives_an_interrupted_or_killed_runner() {
    let tree = project(&["@gate"]);
    for signal in [Signal::INT, Signal::KILL] {
        let runner = start_until_gate(&tree);
        kill_process(Pid::from_child(&runner), signal).unwrap();
        assert!(!runner.wait_with_output().unwrap().status.success());
        until("all processes have ended", || tree.processes().is_empty());
    }
}

#[test]
fn a_fork_runs_in_a_workers_sandbox() {
    let tree = project(&["@show"]);
    let worker = format!("{} worker -j1", support::quoted_runner());
    let ran = run(&tree, &["--local-jobs=0", "--launch", &worker]);
    assert_output(&ran, 0, &[]);
    assert_eq!(after(&ran, "forked="), ["1"], "{}", ran.all());
}
