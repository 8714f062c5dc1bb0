//! Worker pools with machines that are faulty, differ from each other, or cannot confine tests.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command};

use support::{Fixture, Ran, assert_output};

use super::join::{LISTEN, ended, listening, worker};

/// Returns a tree of 90 tests: every 15th fails, and so do those of `known.txt`. On a worker with
/// the variable `CODE`, the tests exit with that code at once. Otherwise they are
/// slow enough that a worker which joins late gets some.
fn mixed_tree() -> Fixture {
    let tree = Fixture::new();
    let mut known = String::new();
    for number in 10..100 {
        let fails = number % 15 == 0 || number % 10 == 3;
        let wrong = r#"[ "$CODE" ] && exit $CODE"#;
        tree.test(
            &format!("t{number}"),
            &format!("{wrong}\nsleep 0.2; exit {}", u8::from(fails)),
        );
        if number % 10 == 3 {
            known += &format!("mjsunit/t{number}\n");
        }
    }
    tree.file("known.txt", known);
    tree
}

const RIGHT: &str = "90 tests: 75 passed, 6 failed, 9 known failures";

fn wrong_worker(home: &Fixture, address: &str, code: u8) -> Child {
    let setting = format!("--set=work.env.CODE={code}");
    worker(home, address, &["--join-wait=0", &setting])
        .spawn()
        .unwrap()
}

/// Runs the tree with some sound workers, and a wrong one on which every test exits with `code`.
fn run_with_wrong_worker(args: &[&str], sound: usize, code: u8) -> (Ran, Fixture) {
    let tree = mixed_tree();
    let home = Fixture::new();
    let known = format!("--expectations={}", tree.path("known.txt").display());
    let junit = format!("--junit={}", home.path("junit.xml").display());
    home.file("junit.xml", "of an earlier run");
    let args = [&[LISTEN, "--order=listed", &known, &junit], args].concat();
    let (mut run, address) = listening(&tree.root(), &home, &args);
    let start = |_| worker(&home, &address, &["--join-wait=0"]).spawn().unwrap();
    let mut workers: Vec<Child> = (0..sound).map(start).collect();
    run.wait_for_count(" joined (", sound);
    workers.push(wrong_worker(&home, &address, code));
    let ran = run.end();
    workers.into_iter().for_each(|worker| drop(ended(worker)));
    (ran, home)
}

#[test]
fn a_worker_that_fails_everything_is_overruled_by_another() {
    let (ran, _) = run_with_wrong_worker(&["--local-jobs=0"], 1, 1);
    assert_output(&ran, 1, &[RIGHT]);
}

#[test]
fn with_a_worker_that_passes_everything_reports_are_written_but_expectations_are_not() {
    let lists = Fixture::empty();
    let list = format!("--write-expectations={}", lists.path("new.txt").display());
    let (ran, home) = run_with_wrong_worker(&["--local-jobs=1", &list], 0, 0);
    assert_output(&ran, 5, &["passed every test", "not valid"]);
    assert!(
        fs::read_to_string(home.path("junit.xml"))
            .unwrap()
            .contains("not valid")
    );
    assert!(!lists.path("new.txt").exists());
}

/// Runs one test with an engine that is this script, on a worker that has the variable `THERE`.
fn run_script_engine(script: &str) -> (Ran, Ran) {
    let tree = Fixture::empty();
    let suite = "kind = 'files'\nfiles = '*.js'\ncommand = './engine {file} {seed}'";
    tree.file("test/s/suite.toml", suite);
    tree.file("test/s/a.js", "");
    let home = Fixture::new();
    tree.program(
        "engine",
        format!("#!/bin/sh\n[ \"$1\" = --version ] || exit 0\n{script}"),
    );
    let args = [LISTEN, "--local-jobs=0", "--infra-wait=1"];
    let (run, address) = listening(&tree.root(), &home, &args);
    let worker = worker(&home, &address, &["--set=work.env.THERE=1"])
        .spawn()
        .unwrap();
    (run.end(), ended(worker))
}

#[test]
fn a_worker_on_which_a_script_starts_another_engine_is_rejected() {
    let (run, worker) = run_script_engine("echo \"$0 version 2$THERE\"");
    assert_output(&run, 5, &["it has a different engine", "version 21"]);
    assert_output(&worker, 5, &["it has a different engine"]);
    let (run, _) = run_script_engine("echo \"$0 version 2\"; echo $THERE >&2");
    assert_output(&run, 0, &["1 passed"]);
    assert!(!run.all().contains("warning"), "{}", run.all());
}

#[test]
fn a_script_without_a_usable_version_gets_one_warning() {
    for (script, why) in [
        ("true", "it prints nothing"),
        ("head -c 1000000 /dev/zero", "it prints more than"),
        ("echo $$", "it prints something else each time"),
        ("exec sleep 100", "it times out after 5 s"),
    ] {
        let (run, _) = run_script_engine(script);
        assert_output(&run, 0, &[why]);
        assert_eq!(run.all().matches("may test another engine").count(), 1);
    }
}

#[test]
fn a_worker_checks_its_settings() {
    let home = Fixture::new();
    for (setting, why) in [
        ("--set=work.confine=most", "most"),
        ("--set=web.enabled=true", "web.enabled"),
    ] {
        assert_output(
            &Ran(worker(&home, "127.0.0.1:1", &[setting]).output().unwrap()),
            2,
            &[why],
        );
    }
}

#[test]
fn a_worker_that_is_restarted_is_the_same_machine_to_the_run() {
    let tree = super::sleepers();
    let home = Fixture::new();
    let (mut run, address) = listening(&tree.root(), &home, &[LISTEN, "--local-jobs=0"]);
    let mut first = worker(&home, &address, &[]).spawn().unwrap();
    run.wait_for(": pass");
    first.kill().unwrap();
    ended(first);
    let second = worker(&home, &address, &[]).spawn().unwrap();
    assert_output(
        &run.end(),
        0,
        &[super::ALL_PASSED, "joined again (nothing to send)"],
    );
    assert_output(&ended(second), 0, &[]);
}

/// Forbids `unshare`, as Docker's default profile does, and runs a command.
const CONTAINER: &str = "
import ctypes, os, platform, struct, sys
unshare = {'x86_64': 272, 'aarch64': 97}[platform.machine()]
rules = [(0x20, 0, 0, 0), (0x15, 0, 1, unshare), (6, 0, 0, 0x50001), (6, 0, 0, 0x7fff0000)]
code = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *rule) for rule in rules))
libc = ctypes.CDLL(None)
assert libc.prctl(38, 1, 0, 0, 0) == libc.prctl(22, 2, struct.pack('HP', 4, ctypes.addressof(code)), 0, 0) == 0
os.execvp(sys.argv[1], sys.argv[1:])
";

#[test]
#[ignore = "needs python3"]
fn a_worker_in_a_container_runs_tests_unconfined_but_keeps_its_secret() {
    let tree = Fixture::with(&[
        ("chmod", r#"f=$(mktemp) && chmod +x "$f""#),
        ("user", r#"[ "$(id -u)" != 0 ]"#),
        (
            "secret",
            "! grep -aqs CONTAINED=[s]ecret /proc/[0-9]*/environ",
        ),
    ]);
    let home = Fixture::new();
    fs::set_permissions(home.root(), Permissions::from_mode(0o755)).unwrap();
    let (run, address) = listening(&tree.root(), &home, &[LISTEN, "--local-jobs=0", "-v"]);
    let contained = |args: &[&str]| {
        let worker = worker(&home, &address, args);
        let mut python = Command::new("python3");
        python
            .args(["-c", CONTAINER])
            .arg(worker.get_program())
            .args(worker.get_args());
        python.envs(
            worker
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        Ran(python.env("CONTAINED", "secret").output().unwrap())
    };
    assert_output(
        &contained(&["--set=work.confine=full"]),
        5,
        &["work.confine is \"full\""],
    );
    assert_output(&contained(&[]), 0, &[]);
    assert_output(&run.end(), 0, &["3 passed", "confinement is off"]);
}

#[test]
#[ignore = "needs namespaces"]
fn a_worker_refuses_a_secret_that_its_tests_could_read() {
    let script = r#"mount -t tmpfs none /opt && umask 077 && "$0" worker --new-secret >/opt/secret &&
        exec "$0" worker --join 127.0.0.1:1 --join-wait 0 --store "$1" --join-secret-file /opt/secret"#;
    let home = Fixture::new();
    let mut worker = Command::new("unshare");
    worker
        .args(["-rm", "sh", "-c", script, support::runner_path()])
        .arg(home.path("store"));
    assert_output(
        &Ran(worker.output().unwrap()),
        2,
        &["tests could read the secret in /opt/secret"],
    );
}
