//! One suite for a folder whose tests differ in how they are judged, or that is in the build.

use support::runs::{runner, text};
use support::{Fixture, assert_output};

const SUITE: &str = "files = '**/*.js'\ncommand = 'sh {file}'\n";

#[test]
fn an_override_replaces_keys_of_the_judge_for_its_files_only() {
    let tree = Fixture::empty();
    let judges = "judge.stdout-not = 'bad'\n[[override]]\nfiles = 'fail/*'\njudge.exit-code = 1";
    tree.file("tests/suite.toml", format!("{SUITE}{judges}"));
    tree.file("tests/fail/a.js", "exit 1");
    tree.file("tests/b.js", "");
    runner(&tree, "", 0);
    for (file, bug, healthy) in [
        ("tests/fail/a.js", "exit 0", "exit 1"),
        ("tests/fail/a.js", "echo bad; exit 1", "exit 1"),
        ("tests/b.js", "exit 1", ""),
    ] {
        tree.file(file, bug);
        runner(&tree, "", 1);
        tree.file(file, healthy);
    }

    let misspelled = judges.replace("exit-code", "exitcode");
    tree.file("tests/suite.toml", format!("{SUITE}{misspelled}"));
    assert_output(&runner(&tree, "", 5), 5, &["suite.toml:6", "exitcode"]);
}

#[test]
fn the_directory_of_the_tests_follows_the_build() {
    let tree = Fixture::empty();
    let suite = "dir = '{build}/tests'\nfiles = 'unit-*'\ncommand = '{file}'";
    tree.file("tests/unit/suite.toml", suite);
    assert_output(&runner(&tree, "unit", 5), 5, &["{build}"]);
    tree.program("build/tests/unit-a", "#!/bin/sh\n");
    tree.program("asan/tests/unit-a", "#!/bin/sh\nexit 1");
    assert_output(&runner(&tree, "", 0), 0, &["1 passed"]);
    assert_output(&runner(&tree, "--outdir asan", 1), 1, &["unit/unit-a"]);
    runner(&tree, "--outdir asan asan/tests/unit-a", 1);

    // A build without these tests can still run the other suites, but that isn't all tests.
    tree.file("other/myjs", "");
    tree.file("tests/s/suite.toml", SUITE);
    tree.file("tests/s/sort.js", "");
    let all = runner(&tree, "--outdir other", 1);
    assert_output(&all, 1, &["unit has no tests in this build", "1 passed"]);
    runner(&tree, "--outdir other --missing=skip", 0);
    runner(&tree, "--outdir other sort", 0);
    runner(&tree, "--outdir other unit", 5);
}

#[test]
fn a_list_names_a_js_file_in_each_suite_that_runs_it() {
    let tree = Fixture::empty();
    tree.file("tests/s/suite.toml", SUITE);
    tree.file("tests/again/suite.toml", format!("dir = '../s'\n{SUITE}"));
    tree.file("tests/s/a.js", "exit 1");
    tree.file("tests/s/b.js", "");
    tree.file("list.txt", "tests/s/a.js\n");
    assert_output(&runner(&tree, "--skip-list list.txt", 0), 0, &["2 skipped"]);
    runner(&tree, "--expectations list.txt --write-expectations", 0);
    assert_eq!(text(&tree, "list.txt"), "tests/s/a.js\n");

    tree.file("tests/s/b.js", "exit 1");
    runner(&tree, "--expectations list.txt", 1);
    // A name only belongs to its own suite.
    tree.file("list.txt", "s/a.js\ns/b.js\n");
    runner(&tree, "--expectations list.txt s", 0);
    runner(&tree, "--expectations list.txt again", 1);
}
