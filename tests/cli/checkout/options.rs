//! `--quiet`, `--no-quiet` and `-p none`.

use super::newest::{run_with, tree};
use super::{checkout, ends};
use support::Fixture;

const HEADER: &str = "Running tests";

#[test]
fn a_quiet_run_prints_only_failures_and_the_summary() {
    let tree = Fixture::with(&[("a", ""), ("b", "")]);
    let quiet = tree.run(&["--quiet"]).stdout();
    assert!(
        quiet.starts_with("2 tests: 2 passed") && quiet.lines().count() == 1,
        "{quiet}"
    );
    ends(&tree.run(&["--quiet", "--no-quiet"]), 0, &[HEADER]);
    ends(&tree.run(&["-p", "none"]), 0, &[HEADER, "2 passed"]);
    ends(
        &tree.run(&["--quiet", "-p", "stream"]),
        0,
        &["PASS: mjsunit/a"],
    );
    tree.test("b", "echo because; exit 1");
    ends(
        &tree.run(&["--no-quiet", "--quiet"]),
        1,
        &["=== mjsunit/b", "because", "1 failed"],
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
        ends(&ran, 0, &["1 passed"]);
        assert_eq!(
            ran.stderr()
                .contains("OTHER_AGENT is set, so --quiet is on"),
            !ran.all().contains(HEADER)
        );
        !ran.all().contains(HEADER)
    };
    assert!(is_quiet(&tree, "1", &[]));
    assert!(!is_quiet(&tree, "1", &["--no-quiet"]));
    for off in ["", "0", "False"] {
        assert!(!is_quiet(&tree, off, &[]), "{off}");
    }
    assert!(!is_quiet(&checkout(), "1", &[]), "V8 13.8 has no such rule");
}
