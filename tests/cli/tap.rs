//! Subtests of suites that print TAP.

use support::runs::text;
use support::{Fixture, assert_output};

/// Creates a project with a list of known failures, whose test `s/a` is a script that gets the
/// flags of its variant.
fn project(script: &str) -> Fixture {
    let tree = Fixture::empty();
    let suite = "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file} {flags}'\nvariants = true";
    tree.file(
        "test/s/suite.toml",
        format!("{suite}\njudge.subtests = 'tap'"),
    );
    tree.file("test/s/a.sh", script);
    tree.file("runner.toml", "expectations = ['known.txt']");
    tree.file("known.txt", "");
    tree
}

fn printing(tap: &str) -> String {
    format!("printf '{tap}'; exit 1")
}

#[test]
fn a_new_failure_in_a_file_with_known_ones_is_named_in_all_reports() {
    let tree = project(&printing("1..3\nnot ok old\nok new\nok other # SKIP\n"));
    assert_output(&tree.subcommand(&["--write-expectations"]), 0, &[]);
    assert_eq!(
        text(&tree, "known.txt").split_once('\n').unwrap().1,
        "s/a :: \"old\" FAIL\n"
    );
    let counts = "3 subtests: 1 passed, 1 known failure, 1 skipped";
    assert_output(&tree.subcommand(&["--events=before"]), 0, &[counts]);

    tree.file(
        "test/s/a.sh",
        printing("1..3\nnot ok old\nnot ok new\nok other\n"),
    );
    let ran = tree.subcommand(&["--junit=junit.xml", "--events=after"]);
    assert_output(&ran, 1, &["FAIL \"new\""]);
    assert!(text(&tree, "junit.xml").contains("&quot;new&quot; is FAIL"));
    assert_output(
        &tree.subcommand(&["diff", "before", "after"]),
        1,
        &["s/a :: \"new\""],
    );

    // A line for the whole file would hide every failure in it.
    tree.file("known.txt", "s/a FAIL");
    assert_output(&tree.subcommand(&[]), 1, &["FAIL \"new\""]);
}

#[test]
fn a_subtest_that_fails_in_one_variant_is_not_tolerated_in_another() {
    let tree = project("echo 1..1; [ $1 ] || [ -e broken ] && printf 'not '; echo ok jit");
    let settings = "expectations = ['known.txt']\nvariants = 'default,ion'";
    tree.file(
        "runner.toml",
        format!("{settings}\nvariant-flags.ion = ['--ion']"),
    );
    assert_output(&tree.subcommand(&["--write-expectations"]), 0, &[]);
    assert_eq!(
        text(&tree, "known.txt").split_once('\n').unwrap().1,
        "s/a (ion) :: \"jit\" FAIL\n"
    );
    assert_output(
        &tree.subcommand(&[]),
        0,
        &["2 tests: 1 passed, 1 known failure"],
    );
    tree.file("broken", "");
    assert_output(
        &tree.subcommand(&[]),
        1,
        &["FAIL  s/a (default)", "1 known failure"],
    );

    tree.file("test/s/a.sh", "echo 1..1; echo ok jit");
    assert_output(&tree.subcommand(&["--write-expectations"]), 0, &[]);
    assert!(!text(&tree, "known.txt").contains("s/a"));
}

#[test]
fn the_other_keys_of_the_judge_are_about_the_harness() {
    let tree = project("echo 1..1; echo ok; echo warning >&2");
    let suite = text(&tree, "test/s/suite.toml");
    tree.file(
        "test/s/suite.toml",
        suite + "\njudge.stderr-not = 'warning'",
    );
    assert_output(
        &tree.subcommand(&[]),
        1,
        &["ERROR harness: stderr contains"],
    );
}

#[test]
#[ignore = "needs node"]
fn the_test_runner_of_node_needs_no_script() {
    let tree = project("");
    let command = "command = 'node --test --test-reporter=tap {file}'";
    let suite = format!("kind = 'files'\nfiles = '*.mjs'\n{command}\njudge.subtests = 'tap'");
    tree.file("test/s/suite.toml", suite);
    let source = "import { describe, it } from 'node:test';
        describe('sum', () => {
          it('passes #1', () => {});
          it('fails', () => { throw new Error('1 is not 2'); });
          it.skip('skipped', () => {});
          it.todo('later', () => { throw 1; });
        });";
    tree.file("test/s/a.mjs", source);
    let ran = tree.subcommand(&[]);
    assert_output(
        &ran,
        1,
        &[
            "FAIL \"sum > fails\"",
            "1 is not 2",
            "1 passed",
            "2 skipped",
        ],
    );
    tree.subcommand(&["--write-expectations"]);
    assert_output(&tree.subcommand(&[]), 0, &["1 test: 1 known failure"]);
    tree.file(
        "test/s/a.mjs",
        source.replace("#1', () => {", "#1', () => { throw 1;"),
    );
    assert_output(&tree.subcommand(&[]), 1, &["FAIL \"sum > passes #1\""]);
}

#[test]
fn a_skipped_subtest_keeps_its_line() {
    let tree = project("echo 1..2; echo ok a; echo 'ok b # SKIP'");
    let list = "s/a :: \"b\" FAIL\n";
    tree.file("known.txt", list);
    assert_output(&tree.subcommand(&["--write-expectations"]), 0, &[]);
    assert_eq!(text(&tree, "known.txt"), list);
}

#[test]
fn a_count_of_failures_is_not_taken_for_a_signal() {
    let script = |plan, code| {
        format!("echo 1..{plan}; for n in $(seq 139); do echo not ok $n; done; exit {code}")
    };
    for (plan, code, result) in [
        (139, 139, "1 failed"),
        (140, 139, "1 crashed"),
        (139, 134, "1 crashed"),
    ] {
        assert_output(
            &project(&script(plan, code)).subcommand(&["--stacks=0"]),
            1,
            &[result],
        );
    }
}

#[test]
fn only_the_first_hash_of_a_test_point_begins_a_directive() {
    for (point, code) in [("not ok a # TODO b # c", 0), ("not ok a # b # TODO c", 1)] {
        assert_output(
            &project(&format!("echo 1..1; echo '{point}'")).subcommand(&[]),
            code,
            &[],
        );
    }
}

#[test]
fn a_known_failure_does_not_hide_nodes_report_of_a_late_error() {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        "files = '*.sh'\ncommand = 'sh {file}'\njudge.subtests = 'tap'",
    );
    tree.file("known-failures.txt", r#"s/a :: "old" FAIL"#);
    let late =
        "generated asynchronous activity after the test ended. This activity created the error";
    for (comment, code) in [
        ("Error: a healthy test logs this".into(), 0),
        (format!(r#"Error: Test "b" at a.js:3:1 {late}"#), 1),
        (format!("Warning: A resource {late}"), 1),
    ] {
        tree.file(
            "test/s/a.sh",
            format!("printf 'not ok 1 - old\\nok 2 - b\\n1..2\\n# {comment}\\n'; exit 1"),
        );
        assert_output(&tree.subcommand(&[]), code, &[]);
    }
}
