//! Checks what tests can do inside `runner --sandbox`. See boundary.rs for the outer layer.

use std::os::unix::fs::symlink;
use std::os::unix::net::UnixListener;
use std::process::Command;

use flotilla_messages::for_tests::processes_in;

use crate::guest::{ECONNREFUSED, ENOENT, EROFS, ESRCH, assert_results, hostile_tree};
use support::terminal::Terminal;
use support::{Fixture, Ran, until};

/// Returns the command of a run in the sandbox.
pub fn sandboxed(tree: &Fixture) -> Command {
    tree.command(&["--sandbox", "--variants=default"])
}

#[test]
#[ignore = "needs confinement"]
fn tests_get_the_tree_and_nothing_else_of_the_user() {
    let tree = hostile_tree();
    let secret = tempfile::NamedTempFile::new().unwrap();
    let runner = sandboxed(&tree);
    tree.file(".git/config", "");
    symlink(secret.path(), tree.path("link")).unwrap();
    let _open = UnixListener::bind(tree.root().join("socket")).unwrap();
    let attacks = [
        (&*format!("read {}", secret.path().display()), ENOENT),
        (&*format!("kill {}", std::process::id()), ESRCH),
        ("read link", ENOENT),
        ("unix socket", ECONNREFUSED),
        ("write .git/config", EROFS),
        ("write $HOME/new", "ok"),
        ("write new", "ok"),
    ];
    assert_results(&tree, runner, &attacks);
    assert!(tree.path("new").exists());
}

#[test]
#[ignore = "needs confinement"]
fn the_report_is_the_same_as_without_a_sandbox() {
    let tree = Fixture::with(&[
        ("a", "echo good"),
        ("b", "echo bad; exit 3"),
        ("c", "kill -SEGV $$"),
    ]);
    for option in ["--show-output=all", "--no-capture"] {
        let runner = sandboxed(&tree);
        let [inside, outside] =
            [runner, tree.command(&["--variants=default"])].map(|mut runner| {
                let ran = Ran(runner
                    .args(["-j1", "--random-seed=7", "--no-history", option])
                    .output()
                    .unwrap());
                // Without the duration.
                (
                    ran.code(),
                    without_commands(ran.stdout().rsplit_once('(').unwrap().0),
                )
            });
        assert!(inside.1.contains("good\n"), "{inside:?}");
        assert_eq!(inside, outside);
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_test_that_changes_the_engine_ends_the_run() {
    let tree = Fixture::with(&[("a", "echo >>out/d8")]);
    let mut runner = sandboxed(&tree);
    let ran = Ran(runner.output().unwrap());
    assert!(
        ran.code() == Some(5) && ran.all().contains("out/d8 has changed"),
        "{}",
        ran.all()
    );
}

#[test]
#[ignore = "needs confinement"]
fn keys_reach_the_sandbox_and_it_ends_with_the_runner() {
    let tree = Fixture::with(&[("long", "echo half way; : > begun; exec sleep 100")]);
    let mut runner = sandboxed(&tree);
    // By this variable, the processes of the tree are found.
    runner.arg("--env=FIXTURE");
    let mut terminal = Terminal::new(80);
    let mut shell = terminal.start(
        &["-m"],
        "\"$@\"; echo paused; read line; kill -KILL %1",
        &runner,
    );
    terminal.until("the test runs", |terminal| {
        tree.path("begun").exists() && !terminal.is_untouched()
    });
    terminal.until("its output is shown", |terminal| {
        terminal.type_keys(b"t");
        terminal.text().contains("half way")
    });
    terminal.type_keys(b"\x1a");
    terminal.until("the test is stopped", |terminal| {
        let mut states = tree
            .processes()
            .into_iter()
            .flat_map(|pid| std::fs::read_to_string(format!("/proc/{pid}/stat")));
        terminal.text().contains("paused") && states.any(|state| state.contains("(sleep) T"))
    });
    terminal.type_keys(b"\n");
    terminal.wait(&mut shell);
    until("nothing is left", || processes_in(&tree.root()) == 0);
}

/// Regression: a test replaced the directory of a report by a link to the home, and the report
/// became `.bashrc`.
#[test]
#[ignore = "needs confinement"]
fn a_test_cannot_redirect_a_report() {
    cannot_redirect("--junitout");
    cannot_redirect("--html");
}

fn cannot_redirect(option: &str) {
    let home = tempfile::tempdir().unwrap();
    let tree = Fixture::with(&[(
        "a",
        &format!("mv reports old; ln -s {} reports", home.path().display()),
    )]);
    tree.file("reports/.bashrc", "");
    for (code, why) in [
        (5, "replaced by a link"),
        (5, "is a symlink in the checkout"),
    ] {
        let mut runner = sandboxed(&tree);
        let ran = Ran(runner
            .arg(option)
            .arg(tree.root().join("reports/.bashrc"))
            .output()
            .unwrap());
        assert!(
            ran.code() == Some(code) && ran.all().contains(why),
            "{}",
            ran.all()
        );
        assert!(!home.path().join(".bashrc").exists());
    }
}

/// Removes the commands that debug a test, which differ since they stay in the sandbox.
fn without_commands(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.contains("Debug: "));
    lines.map(|line| format!("{line}\n")).collect()
}

/// Adds a suite to a tree in the directory `sub` of a checkout.
fn add_suite(checkout: &Fixture, name: &str, command: &str) {
    let settings = format!("kind = 'files'\nfiles = '*.t'\ncommand = '{command} {{file}}'");
    checkout.file(&format!("sub/test/{name}/suite.toml"), settings);
    checkout.file(&format!("sub/test/{name}/a.t"), "");
}

fn assert_no_canary(checkout: &Fixture, mut runner: Command, expected: &str) {
    runner.args(["--sandbox", "--show-output=all"]);
    let ran = Ran(runner.current_dir(checkout.path("sub")).output().unwrap());
    let printed = ran.all();
    assert!(
        printed.contains(expected) && !printed.contains("CANARY"),
        "{printed}"
    );
}

#[test]
#[ignore = "needs confinement"]
fn a_link_beside_the_root_is_no_file_of_an_engine() {
    let [checkout, private] = [Fixture::empty(), Fixture::empty()];
    private.file("secret.so", "CANARY");
    checkout.file(".git/HEAD", "");
    let command = format!("cat {}", private.path("secret.so").display());
    add_suite(&checkout, "reader", &command);
    symlink("/bin/cat", checkout.path("cat")).unwrap();
    symlink(private.path("secret.so"), checkout.path("x.so")).unwrap();
    add_suite(&checkout, "bait", checkout.path("cat").to_str().unwrap());
    let runner = checkout.in_environment(support::runner_path());
    assert_no_canary(&checkout, runner, "--inputs");
}

#[test]
#[ignore = "needs confinement"]
fn a_comma_in_the_name_of_a_build_grants_nothing() {
    let checkout = Fixture::empty();
    checkout.file("secret.so", "CANARY");
    checkout.file("sub/out/release,../file", "");
    add_suite(&checkout, "reader", "cat ../secret.so");
    let mut runner = checkout.in_environment(support::runner_path());
    runner.arg("--outdir=out/release,..");
    assert_no_canary(&checkout, runner, "secret.so");
}

#[test]
#[ignore = "needs confinement"]
fn what_only_the_tree_calls_a_program_gives_away_no_file_beside_it() {
    let private = Fixture::empty();
    private.file("secret.so", "CANARY");
    private.program("input", "#!/bin/sh");
    symlink("/bin/sh", private.path("link")).unwrap();
    for name in ["input", "link"] {
        let checkout = Fixture::empty();
        let command = format!("cat {}", private.path("secret.so").display());
        add_suite(&checkout, "reader", &command);
        add_suite(&checkout, "bait", private.path(name).to_str().unwrap());
        let mut runner = checkout.in_environment(support::runner_path());
        runner.arg("--inputs").arg(private.path("input"));
        assert_no_canary(&checkout, runner, "input");
    }
}
