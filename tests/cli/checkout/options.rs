//! The options of recent versions of V8's runner: `--quiet`, `--no-quiet`, `-p none` and
//! `--test-list`.

use support::{Fixture, Ran, assert_output};

use super::newest::{run_with, tree};
use super::{checkout, ran_tests};

const HEADER: &str = "Running tests";

#[test]
fn a_quiet_run_prints_only_failures_and_the_summary() {
    let tree = Fixture::with(&[("a", ""), ("b", "")]);
    let quiet = tree.run(&["--quiet"]).stdout();
    assert!(
        quiet.starts_with("2 tests: 2 passed") && quiet.lines().count() == 1,
        "{quiet}"
    );
    assert_output(&tree.run(&["--quiet", "--no-quiet"]), 0, &[HEADER]);
    assert_output(&tree.run(&["-p", "none"]), 0, &[HEADER, "2 passed"]);
    assert_output(
        &tree.run(&["--quiet", "-p", "stream"]),
        0,
        &["PASS: mjsunit/a"],
    );
    tree.test("b", "echo because; exit 1");
    assert_output(
        &tree.run(&["--no-quiet", "--quiet"]),
        1,
        &["FAIL  mjsunit/b", "because", "1 failed"],
    );
}

#[test]
fn the_variables_that_a_tree_names_make_a_run_quiet() {
    let tree = tree();
    let is_quiet = |tree, value, more: &[&str]| {
        let ran = run_with(
            tree,
            "OTHER_AGENT",
            value,
            &[&["mjsunit/*a*"], more].concat(),
        );
        assert_output(&ran, 0, &["1 passed"]);
        assert_eq!(ran.stderr(), "");
        !ran.all().contains(HEADER)
    };
    assert!(is_quiet(&tree, "1", &[]));
    let verbose = run_with(&tree, "OTHER_AGENT", "1", &["mjsunit/*a*", "-v"]);
    assert_output(&verbose, 0, &["OTHER_AGENT is set, so --quiet is on"]);
    assert!(!is_quiet(&tree, "1", &["--no-quiet"]));
    for off in ["", "0", "False"] {
        assert!(!is_quiet(&tree, off, &[]), "{off}");
    }
    assert!(!is_quiet(&checkout(), "1", &[]), "V8 13.8 has no such rule");
}

fn run(tree: &Fixture, list: &str, more: &[&str]) -> Ran {
    tree.file("list.txt", list);
    Ran(tree
        .command(&[&["--test-list=list.txt"], more].concat())
        .current_dir(tree.root())
        .output()
        .unwrap())
}

#[test]
fn the_lines_of_a_list_are_added_to_the_tests() {
    let tree = checkout();
    assert_output(
        &run(
            &tree,
            "# chosen\r\n\r\n  mjsunit/sub/*  # all of them\r\n",
            &[],
        ),
        0,
        &[],
    );
    assert_eq!(ran_tests(&tree), ["b"]);
    assert_output(&run(&tree, "test/mjsunit/sub/b.js", &["mjsunit/a"]), 0, &[]);
    assert_eq!(ran_tests(&tree), ["a", "b"]);
}

#[test]
fn a_list_that_is_missing_empty_or_wrong_runs_nothing() {
    let tree = checkout();
    assert_output(
        &tree.run(&["--test-list=/no/list.txt"]),
        2,
        &["--test-list: cannot read /no/list.txt"],
    );
    assert_output(
        &run(&tree, "# nothing\n\n", &[]),
        2,
        &["--test-list: list.txt lists no tests"],
    );
    let typo = run(&tree, "mjsunit/a\n\nmjsunit/aa\n", &[]);
    assert_output(
        &typo,
        2,
        &["no test matches 'mjsunit/aa'", "list.txt:3: mjsunit/aa"],
    );
    assert!(!typo.all().contains("list.txt:1"), "{}", typo.all());
    assert_output(
        &run(&tree, "mjsunit/a\nmjunit/a\n", &[]),
        2,
        &["unknown suite 'mjunit'", "list.txt:2: mjunit/a"],
    );
    assert!(ran_tests(&tree).is_empty());
    assert_output(
        &run(&tree, "", &["mjsunit/a"]),
        0,
        &["warning: --test-list: list.txt lists no tests"],
    );
}
