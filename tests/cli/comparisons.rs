//! Tests `runs replay --against`, which reports a pull request's changes in the job summary and in
//! a Markdown file.

use insta::assert_snapshot;
use support::runs::{command, runner, text};
use support::{Fixture, Ran, assert_output};

const PASSES: &str = "/*---\ndescription: a test\n---*/\n";

/// Returns the comparison of `pr` with `main` without its last line, which has a date.
fn comparison(tree: &Fixture) -> String {
    let mut replay = command(
        tree,
        "runs replay ./pr --against ./main --markdown comment.md",
    );
    replay
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", tree.path("summary.md"));
    assert_output(&Ran(replay.output().unwrap()), 0, &[]);
    let comment = text(tree, "comment.md");
    let summary = text(tree, "summary.md");
    assert!(
        summary.starts_with(&format!("{comment}### Tests")),
        "{summary}"
    );
    comment.split("Compared with").next().unwrap().to_owned()
}

#[test]
fn the_summary_starts_with_both_scores_and_the_changed_files() {
    let tree = Fixture::empty();
    support::copy(
        &support::test262::checkout().path("harness"),
        &tree.path("harness"),
    );
    let write =
        |name: &str, code: &str| tree.file(&format!("test/a/{name}.js"), format!("{PASSES}{code}"));
    let fails_if_strict = "if (function () { return !this; }()) throw 1;";
    for (name, code) in [
        ("steady", ""),
        ("<b>*broken*", ""),
        ("fixed", "throw 1"),
        ("half-fixed", "throw 1"),
        ("hidden", ""),
        ("unskipped", ""),
    ] {
        write(name, code);
    }
    tree.file("known-failures.txt", "test262/a/unskipped SKIP\n");
    runner(&tree, "--events main", 1);

    write("<b>*broken*", "throw 1");
    write("fixed", "");
    write("new", "throw 1");
    write("half-fixed", fails_if_strict);
    tree.file("known-failures.txt", "test262/a/hidden SKIP\n");
    runner(&tree, "--write-expectations", 0);
    runner(&tree, "--events pr", 0);
    assert_snapshot!(comparison(&tree));
}

#[test]
fn a_long_list_is_truncated_and_an_unscored_suite_shows_pass_counts() {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        "files = '*.sh'\ncommand = 'sh {file}'\n",
    );
    let write_all =
        |code| (0..52).for_each(|number| tree.file(&format!("test/s/{number}.sh"), code));
    write_all("false");
    runner(&tree, "--events main --max-fail 0", 1);
    write_all("true");
    runner(&tree, "--events pr", 0);
    let comment = comparison(&tree);
    for part in [
        "| 0 of 52 | 52 of 52 |",
        "**Fixed: 52 files**",
        "- and 2 more",
    ] {
        assert!(comment.contains(part), "{comment}");
    }
    assert_output(
        &runner(&tree, "runs replay ./pr --against ./main", 0),
        0,
        &["**Fixed: 52 files**"],
    );
}

#[test]
fn a_run_compares_itself_like_its_replay() {
    let tree = Fixture::with(&[("a", "")]);
    runner(&tree, "--events main", 0);
    tree.test("a", "exit 1");
    runner(
        &tree,
        "--against ./main --markdown run.md --events pr --no-history",
        1,
    );
    runner(
        &tree,
        "runs replay ./pr --against ./main --markdown replay.md",
        1,
    );
    assert_eq!(text(&tree, "run.md"), text(&tree, "replay.md"));
    assert_output(&runner(&tree, "--against last", 1), 1, &["Broken: 1 file"]);

    let earlier = text(&tree, "main");
    runner(&tree, "--against ./main --events ./main", 2);
    assert_eq!(text(&tree, "main"), earlier);
    let missing = runner(&tree, "--against ./gone", 2);
    assert!(!missing.all().contains("1 failed"), "{}", missing.all());
}

/// Returns the exit code and the text of `runner diff`, and the Markdown, for the last two runs.
fn last_two(tree: &Fixture) -> (Option<i32>, String, String) {
    let diff = tree.subcommand(&["diff"]);
    let replay = tree.subcommand(&["runs", "replay", "--against=last~1"]);
    (diff.code(), diff.stdout(), replay.stdout())
}

#[test]
fn a_new_crash_is_shown_and_a_listed_flaky_test_is_not_broken() {
    let tree = Fixture::with(&[("a", "exit 1"), ("b", ""), ("c", "")]);
    let list = "mjsunit/b PASS FAIL\nmjsunit/c PASS TIMEOUT\n";
    tree.file("known-failures.txt", format!("mjsunit/a FAIL\n{list}"));
    runner(&tree, "", 0);
    tree.test("a", "kill -SEGV $$");
    tree.test("b", "exit 1");
    tree.test("c", "exec sleep 1000");
    tree.file("known-failures.txt", format!("mjsunit/a CRASH\n{list}"));
    runner(&tree, "--timeout=2", 0);
    let (code, diff, markdown) = last_two(&tree);
    assert_eq!(code, Some(0), "{diff}");
    assert!(
        diff.contains("1 failing differently:") && diff.contains("2 flaky:"),
        "{diff}"
    );
    assert!(
        markdown.contains("timing out: 1 file**\n\n- `mjsunit/a`"),
        "{markdown}"
    );
    assert!(
        markdown.contains("Flaky: 2 files") && !markdown.contains("Broken"),
        "{markdown}"
    );
    assert!(!markdown.contains("&#"), "{markdown}");
}

#[test]
fn a_new_failure_in_an_incomplete_run_is_shown() {
    let tree = Fixture::with(&[("m", ""), ("n", "")]);
    runner(&tree, "", 0);
    tree.test("a", "exit 1");
    runner(&tree, "--fail-fast -j1 --no-sorting", 1);
    let (code, diff, markdown) = last_two(&tree);
    assert!(code == Some(1) && diff.contains("(was not run)"), "{diff}");
    assert!(markdown.contains("not run before: 1 file"), "{markdown}");
}

#[test]
fn a_newly_skipped_file_is_shown_in_a_merged_matrix() {
    let tree = support::test262::checkout();
    for merged in ["./before", "./after"] {
        for label in ["x", "y"] {
            let tests = "built-ins/Array/pass built-ins/Array/raw";
            runner(
                &tree,
                &format!("{tests} --label {label} --events ./{label}"),
                0,
            );
        }
        runner(&tree, "runs merge ./x ./y", 0);
        runner(&tree, &format!("runs replay --events {merged}"), 0);
        tree.file("known-failures.txt", "test262/built-ins/Array/pass SKIP\n");
    }
    assert_output(
        &runner(&tree, "diff ./before ./after", 0),
        0,
        &["4 now skipped:"],
    );
    let replay = runner(&tree, "runs replay ./after --against ./before", 0);
    assert_output(&replay, 0, &["Passed before, now skipped: 1 file"]);
}
