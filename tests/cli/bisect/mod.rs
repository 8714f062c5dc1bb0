//! `runner bisect`: finds the commit that broke a test, and restores the working tree.

mod checkout;
mod generated;
mod project;
mod question;

use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use support::{Fixture, Ran, assert_output, until};

/// The build copies the number of the commit to where tests read it.
const BUILD: &str = "cp number out/number";
/// A test that fails from commit 5 on.
const FAILS: &str = "[ $(cat out/number) -lt 5 ]";

/// Returns a repository with the commits 0 to 8. Only the last one has the test, with this script.
fn history(script: &str) -> Fixture {
    let tree = Fixture::with(&[("other", "true")]);
    tree.file("number", "0");
    tree.init_repository();
    for number in 1..=8 {
        tree.file("number", number.to_string());
        if number == 8 {
            tree.test("young", script);
        }
        tree.commit(&format!("Commit {number}"));
    }
    tree
}

fn start(tree: &Fixture, build: &str, words: &[&str]) -> Child {
    let mut command = tree.in_environment(support::runner_path());
    command
        .args(["bisect", "mjsunit/young", "--no-variants", "--build", build])
        .args(words);
    command
        .current_dir(tree.root())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command.spawn().unwrap()
}

/// Bisects to the end, and checks that the working tree is as it was.
fn bisect(tree: &Fixture, build: &str, words: &[&str]) -> Ran {
    let before = state(tree);
    let ran = Ran(start(tree, build, words).wait_with_output().unwrap());
    assert_eq!(state(tree), before, "{}", ran.all());
    ran
}

/// Returns the branch, the changes, and whether a bisection is in progress.
fn state(tree: &Fixture) -> (String, bool) {
    (
        tree.git(&["status", "--short", "--branch"]),
        tree.path(".git/BISECT_START").exists(),
    )
}

#[test]
fn an_edit_of_the_pinned_test_during_a_step_is_saved() {
    let edit = "echo \\# mine >>test/mjsunit/young.js";
    let tree = history(&format!("[ $(cat out/number) != 4 ] || {edit}; {FAILS}"));
    let ran = bisect(&tree, BUILD, &["--good=main~8"]);
    let printed = ran.stderr();
    let mut commands = printed.split('\'');
    let stash = commands.find_map(|part| part.strip_prefix("git stash apply --index "));
    let saved = format!("{}:test/mjsunit/young.js", stash.expect(&printed));
    assert!(tree.git(&["show", &saved]).contains("\n# mine"));
}

#[test]
fn the_commit_is_found_with_a_younger_test_and_past_builds_that_fail_or_never_end() {
    let tree = history(FAILS);
    assert_output(
        &bisect(&tree, BUILD, &["--good=main~8"]),
        0,
        &[
            "10 of 10 runs failed",
            "The first bad commit:",
            "    Commit 5\n",
        ],
    );
    let build = format!(
        "case $(cat number) in 4) echo no compiler; exit 1;; 5) sleep 1000;; esac; {BUILD}"
    );
    let lines = [
        "skipped: the build failed with exit code 1\n    no compiler",
        "did not finish in 3 s",
        "could be any of",
    ];
    assert_output(
        &bisect(&tree, &build, &["--good=main~8", "--build-timeout=3"]),
        1,
        &lines,
    );
}

#[test]
fn a_test_that_fails_in_one_run_of_five_is_repeated_often_enough() {
    let tree = history(&format!(
        "echo >>out/runs; [ $(($(wc -l <out/runs) % 5)) != 0 ] || {FAILS}"
    ));
    let lines = [
        "12 of 60 runs failed",
        "good if the tests pass in 64 runs",
        "    Commit 5\n",
    ];
    assert_output(&bisect(&tree, BUILD, &["--good=main~8", "-j1"]), 0, &lines);
}

#[test]
fn the_good_commit_comes_from_a_recorded_run() {
    let tree = history(FAILS);
    assert_output(&bisect(&tree, BUILD, &[]), 2, &["specify one with --good"]);
    tree.git(&["checkout", "--quiet", "main~6"]);
    tree.git(&["checkout", "main", "--", "test"]);
    tree.file("out/number", "2");
    assert_output(&tree.subcommand(&["--no-variants"]), 0, &[]);
    tree.git(&["checkout", "--quiet", "main"]);
    let ran = bisect(&tree, BUILD, &[]);
    assert_output(&ran, 0, &[" Commit 2\n  good", "    Commit 5\n"]);
    assert_eq!(
        support::runs::listed(&tree).len(),
        1,
        "the runs of a bisection are not recorded"
    );
}

#[test]
fn what_cannot_be_bisected_is_refused() {
    let tree = history(FAILS);
    assert_output(
        &bisect(&tree, BUILD, &["--good=main~2"]),
        2,
        &["the tests do not pass at --good main~2"],
    );
    assert_output(
        &bisect(&tree, BUILD, &["--good=nope"]),
        2,
        &["there is no revision 'nope'"],
    );
    assert_output(
        &bisect(&tree, BUILD, &["--good=main"]),
        2,
        &["is not an ancestor of"],
    );
    assert_output(
        &bisect(&tree, "false", &["--good=main~8"]),
        2,
        &["cannot test the commit that is checked out"],
    );
    assert_output(
        &bisect(&tree, "echo 0 >out/number", &["--good=main~8"]),
        2,
        &["passed 100 times"],
    );
    for option in ["--html=page.html", "--stress=2", "--watch"] {
        assert_output(&bisect(&tree, BUILD, &[option]), 2, &["bisect cannot use "]);
    }
    tree.file("number", "my work");
    assert_output(
        &bisect(&tree, BUILD, &["--good=main~8"]),
        2,
        &["clean working tree", "\n  number"],
    );
    assert_output(
        &Ran(start(&Fixture::new(), BUILD, &[])
            .wait_with_output()
            .unwrap()),
        2,
        &["in a git repository"],
    );
}

#[test]
fn a_commit_whose_engine_does_not_start_is_skipped() {
    let tree = history(&format!("[ $(cat out/number) != 2 ] || exit 127; {FAILS}"));
    let ran = bisect(&tree, BUILD, &["--good=main~6"]);
    assert_output(
        &ran,
        2,
        &["skipped: the program for mjsunit/young (default) did not start"],
    );
}

#[test]
fn a_report_that_the_settings_name_is_not_overwritten() {
    let tree = history(FAILS);
    tree.file("runner.toml", "junit = 'out/junit.xml'\n");
    tree.commit("Add settings");
    tree.file("out/junit.xml", "mine");
    assert_output(
        &bisect(&tree, BUILD, &["--good=main~9"]),
        0,
        &["    Commit 5\n"],
    );
    assert_eq!(support::runs::text(&tree, "out/junit.xml"), "mine");
}

#[test]
fn testcfg_follows_each_commit_and_so_do_status_files_whose_variables_an_old_build_lacks() {
    let tree = Fixture::with_version((13, 8), &[]);
    let config = support::runs::text(&tree, "out/v8_build_config.json");
    tree.file("config.json", &config);
    tree.file("number", "0");
    tree.init_repository();
    for number in 1..=8 {
        tree.file("number", number.to_string());
        tree.file("test/mjsunit/testcfg.py", format!("# {number}\n"));
        if number == 7 {
            tree.file(
                "config.json",
                config.replacen('{', "{\"novelty\": true, ", 1),
            );
            tree.status("[\n['novelty', {'young': [SKIP]}],\n]\n");
            tree.test("young", "[ $(tr -d '# ' <test/mjsunit/testcfg.py) -lt 5 ]");
        }
        tree.commit(&format!("Commit {number}"));
    }
    let build = "cp config.json out/v8_build_config.json";
    assert_output(
        &bisect(&tree, build, &["--good=main~7"]),
        0,
        &["    Commit 5\n"],
    );
}

/// Starts a bisection, and returns it once the build or the test hangs at the commit with this
/// number.
fn hanging(in_build: bool, number: u32) -> (Fixture, Child) {
    let hang = format!("if [ $(cat number) = {number} ]; then : >out/hangs; sleep 1000; fi");
    let (tree, build) = match in_build {
        true => (history(FAILS), format!("{hang}; {BUILD}")),
        false => (history(&format!("{hang}; {FAILS}")), BUILD.to_owned()),
    };
    let child = start(&tree, &build, &["--good=main~8"]);
    until("the step hangs", || tree.path("out/hangs").exists());
    (tree, child)
}

#[test]
fn ctrl_c_at_each_step_restores_the_working_tree() {
    // The rate is measured at commit 8, 0 is the good one, and the search begins at 4.
    for (in_build, number) in support::sample([
        (true, 8),
        (false, 8),
        (true, 0),
        (false, 0),
        (true, 4),
        (false, 4),
    ]) {
        let (tree, child) = hanging(in_build, number);
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        assert_output(&Ran(child.wait_with_output().unwrap()), 3, &["interrupted"]);
        assert_eq!(state(&tree), ("## main".into(), false));
        until("all processes have ended", || tree.processes().is_empty());
    }
}

#[test]
fn after_sigkill_git_alone_restores_the_working_tree() {
    let (tree, mut child) = hanging(false, 4);
    child.kill().unwrap();
    child.wait().unwrap();
    until("all processes have ended", || tree.processes().is_empty());
    assert_output(
        &bisect(&tree, BUILD, &[]),
        2,
        &["'runner bisect --reset' to end it"],
    );
    tree.git(&["bisect", "reset"]);
    assert_eq!(state(&tree), ("## main".into(), false));
}
