//! Tests of `runner why`. Each asks a typical user's question after real runs.

mod bad_input;
#[cfg(target_os = "linux")]
mod machines;
mod rules;
mod times;

use serde_json::Value;
use support::Fixture;
use support::runs::{command, ended};

/// Asserts that the answer has all `parts`, and returns it. Blanks that align count as one.
#[track_caller]
fn assert_output(tree: &Fixture, args: &[&str], parts: &[&str]) -> String {
    let ran = tree.subcommand(&[&["why"], args].concat());
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    let text = ran
        .stdout()
        .split(' ')
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ");
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in\n{}", ran.all());
    }
    text
}

/// Returns the answer for programs.
fn json(tree: &Fixture, args: &[&str]) -> Value {
    serde_json::from_str(&assert_output(tree, &[args, &["--json"]].concat(), &[])).unwrap()
}

/// Runs the default variant, and asserts the exit code.
#[track_caller]
fn run(tree: &Fixture, args: &[&str], code: i32) {
    ended(
        command(tree, "--variants=default")
            .args(args)
            .spawn()
            .unwrap(),
        code,
    );
}

#[test]
fn a_deleted_test_is_found_in_an_older_run_although_its_name_looks_misspelled() {
    let tree = Fixture::with(&[("array-sort", "true"), ("array-sorts", "false")]);
    run(&tree, &[], 1);
    std::fs::remove_file(tree.path("test/mjsunit/array-sorts.js")).unwrap();
    run(&tree, &[], 0);
    assert_output(
        &tree,
        &["mjsunit/array-sorts"],
        &["FAIL", "does not have this test"],
    );
    let misspelled = tree.subcommand(&["why", "mjsunit/array-sorz"]);
    support::assert_output(&misspelled, 2, &["mjsunit/array-sort"]);
}
