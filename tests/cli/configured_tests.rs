//! The key `tests`, which makes each of a project's CI jobs one profile.

use support::runs::{command, runner, text};
use support::{Fixture, Ran, assert_output};

const SETTINGS: &str = "tests = 'a'
[profile.ci]
tests = [
  'tests/b/one.sh',
  'c',
]
[profile.all]
tests = []
";

/// Returns a project with the suites `a`, `b` and `c`, each with two tests that pass.
fn project() -> Fixture {
    let tree = Fixture::empty();
    tree.file("runner.toml", SETTINGS);
    for suite in ["a", "b", "c"] {
        let settings = "files = '*.sh'\ncommand = 'sh {file}'";
        tree.file(&format!("tests/{suite}/suite.toml"), settings);
        tree.file(&format!("tests/{suite}/one.sh"), "");
        tree.file(&format!("tests/{suite}/two.sh"), "");
    }
    tree
}

fn names(listing: &Ran) -> Vec<String> {
    let stdout = listing.stdout();
    let names = stdout.lines().filter_map(|line| line.split(' ').next());
    names.map(String::from).collect()
}

#[test]
fn the_strongest_source_or_typed_tests_replace_the_default_suites() {
    let tree = project();
    tree.file("list.txt", "b/two");
    for (words, wanted) in [
        ("", &["a/one", "a/two"][..]),
        ("--profile ci", &["b/one", "c/one", "c/two"]),
        ("--profile ci FLOTILLA_RUNNER__TESTS=b/two", &["b/two"]),
        ("--profile ci b/two", &["b/two"]),
        ("--test-list list.txt", &["b/two"]),
        ("two", &["a/two", "b/two", "c/two"]),
        ("--profile all --exclude *one", &["a/two", "b/two", "c/two"]),
    ] {
        let listing = tree.subcommand(&Vec::from_iter(words.split_whitespace().chain(["--list"])));
        assert_eq!(names(&listing), wanted, "{words}");
    }
    let header = "Selected by the setting `tests`: tests/b/one.sh, c";
    assert_output(&runner(&tree, "--profile ci", 0), 0, &[header]);
    assert!(!runner(&tree, "b", 0).all().contains("Selected"));
}

#[test]
fn its_paths_start_at_the_root_but_typed_exclusions_start_here() {
    let tree = project();
    tree.file("runner.toml", "tests = ['.']");
    let mut listing = command(&tree, "--list --exclude one.sh");
    let listing = Ran(listing.current_dir(tree.path("tests/a")).output().unwrap());
    assert_eq!(
        names(&listing),
        ["a/two", "b/one", "b/two", "c/one", "c/two"]
    );
}

#[test]
fn a_typed_checkout_adds_its_suite() {
    let tree = project();
    support::copy(&support::test262::checkout().root(), &tree.path("suite"));
    let names = names(&runner(&tree, "--list --test262 suite", 0));
    let suites = ["a/", "b/", "test262/"];
    let has_suite = suites.map(|suite| names.iter().any(|name| name.starts_with(suite)));
    assert_eq!(has_suite, [true, false, true]);
}

#[test]
fn a_word_that_matches_nothing_is_an_error_with_its_line() {
    let tree = project();
    // `on` is a part of names, which must not stand in for a suite that is gone.
    for word in ["on", "c/three", "tests/d/one.sh", "x*"] {
        tree.file("runner.toml", SETTINGS.replace("'c'", &format!("'{word}'")));
        let ran = runner(&tree, "--profile ci", 2);
        assert_output(&ran, 2, &[&format!("runner.toml:5: `tests` has '{word}'")]);
    }
}

#[test]
fn a_failure_outside_the_selection_is_rerun_and_keeps_its_line() {
    let tree = project();
    tree.file("tests/b/one.sh", "exit 1");
    runner(&tree, "b", 1);
    assert!(!runner(&tree, "", 0).all().contains("b/one"));
    assert_output(&runner(&tree, "diff", 3), 3, &["selected different tests"]);
    assert_output(&runner(&tree, "--rerun-failed", 1), 1, &["b/one"]);

    tree.file("known-failures.txt", "b/one FAIL\n");
    runner(&tree, "--write-expectations", 0);
    assert!(text(&tree, "known-failures.txt").contains("b/one FAIL"));
}

#[test]
fn a_style_of_progress_that_is_also_a_profile_is_pointed_out() {
    let tree = project();
    let hint = "did you mean --profile ci?";
    assert_output(&runner(&tree, "-p ci", 0), 0, &[hint]);
    for words in ["--progress ci", "-p ci --profile ci", "-p dots"] {
        assert!(
            !runner(&tree, words, 0).all().contains("did you mean"),
            "{words}"
        );
    }
}

#[test]
fn a_profile_whose_build_has_no_engine_reruns_without_one() {
    let tree = Fixture::empty();
    let profile = "[profile.unit]\noutdir = 'build/unit'\ntests = 'unit'";
    tree.file("runner.toml", format!("shell = 'build/js/myjs'\n{profile}"));
    tree.program("build/js/myjs", "#!/bin/sh\n");
    tree.file("tests/js/suite.toml", "files = '*.js'");
    tree.file("tests/js/a.js", "");
    let suite = "dir = '{build}/tests'\nfiles = 'unit-*'\ncommand = '{file}'";
    tree.file("tests/unit/suite.toml", suite);
    runner(&tree, "js", 0);

    tree.program("build/unit/tests/unit-a", "#!/bin/sh\nexit 1");
    runner(&tree, "--profile unit", 1);
    let elsewhere = runner(&tree, "--rerun-failed", 1).all();
    assert!(
        elsewhere.contains("--profile unit") && !elsewhere.contains("myjs"),
        "{elsewhere}"
    );
    runner(&tree, "--profile unit --rerun-failed", 1);

    tree.program("build/unit/tests/unit-a", "#!/bin/sh\n");
    runner(&tree, "--profile unit --rerun-failed", 0);
    // Now there is nothing to rerun.
    runner(&tree, "--profile unit --rerun-failed", 0);
}
