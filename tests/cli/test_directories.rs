//! The directories that tests work in: their temporary directory, and a suite's `cwd`.

use support::runs::text;
use support::{Fixture, Ran, assert_output};

/// A stand-in for a GoogleTest binary. Each of its two tests runs the script `body.sh` beside it.
const GOOGLE_TEST: &str = r#"#!/bin/sh
case $1 in --gtest_list_tests) printf 'A.\n  a\n  b\n'; exit; esac
name=${1#--gtest_filter=}
echo "[ RUN      ] $name"
. "${0%/*}/body.sh"
echo "[       OK ] $name"
"#;

/// Writes a file with a fixed name, and checks it once both tests have done so.
const USES_A_FIXED_NAME: &str = r#"set -e
[ "$TMPDIR" = "$TEST_TMPDIR" ]
echo $$ >"$TMPDIR/file"
echo "$TMPDIR" >>"$FIXTURE/dirs"
until [ "$(wc -l <"$FIXTURE/dirs")" = 2 ]; do sleep 0.01; done
[ "$(cat "$TMPDIR/file")" = $$ ]
"#;

/// Returns a project whose suite `s` has two scripts with this body.
fn scripts(settings: &str, body: &str) -> Fixture {
    let tree = Fixture::empty();
    let suite = format!("files = '*.sh'\ncommand = 'sh {{file}}'\n{settings}");
    tree.file("test/s/suite.toml", suite);
    tree.file("test/s/a.sh", body);
    tree.file("test/s/b.sh", body);
    tree
}

/// Like [`scripts`], with a GoogleTest binary in `build`.
fn binary(settings: &str, body: &str) -> Fixture {
    let tree = Fixture::empty();
    let suite = format!("kind = 'gtest'\nprogram = '{{build}}/units'\n{settings}");
    tree.file("test/s/suite.toml", suite);
    tree.program("build/units", GOOGLE_TEST);
    tree.file("build/body.sh", body);
    tree
}

/// Runs the tests with `tmp` as the user's temporary directory.
fn run_with_tmp(tree: &Fixture, jobs: &str) -> Ran {
    let mut runner = tree.command(&[jobs]);
    for name in ["TMPDIR", "TEST_TMPDIR"] {
        runner.env(name, tree.path("tmp"));
    }
    Ran(runner.output().unwrap())
}

#[test]
fn parallel_tests_have_their_own_temporary_directories() {
    for tree in [
        binary("", USES_A_FIXED_NAME),
        scripts("fresh-dir = true", USES_A_FIXED_NAME),
    ] {
        std::fs::create_dir(tree.path("tmp")).unwrap();
        assert_output(&run_with_tmp(&tree, "-j2"), 0, &["2 passed"]);
        let longest = text(&tree, "dirs").lines().map(str::len).max().unwrap();
        assert!(longest <= tree.path("tmp").as_os_str().len() + 16);
        assert_eq!(tree.path("tmp").read_dir().unwrap().count(), 0);
    }
}

#[test]
fn a_test_finds_nothing_of_the_previous_one_in_its_temporary_directory() {
    let body = r#"[ -z "$(ls -A "$TMPDIR")$(ls -A)" ] && mkdir -m 0 "$TMPDIR/left""#;
    let tree = scripts("fresh-dir = true", body);
    assert_output(&tree.run(&["-j1"]), 0, &["2 passed"]);
}

#[test]
fn other_suites_and_those_that_name_a_variable_keep_the_users_directory() {
    for settings in [
        "",
        "fresh-dir = true\nunset-env = ['TEST_TMPDIR']",
        "fresh-dir = true\nenv.TEST_TMPDIR = '{root}/own'",
    ] {
        let tree = scripts(settings, r#"[ "$TMPDIR" = "$FIXTURE/tmp" ]"#);
        std::fs::create_dir(tree.path("tmp")).unwrap();
        assert_output(&run_with_tmp(&tree, "-j1"), 0, &["2 passed"]);
    }
}

#[test]
fn a_temporary_directory_that_cannot_be_created_is_an_infrastructure_error() {
    // The first test leaves a file in its place.
    let tree = binary("", r#"dir=${TMPDIR%/*}; rm -r "$dir"; touch "$dir""#);
    let ran = tree.run(&["-j1"]);
    assert_output(&ran, 5, &["cannot write", "1 passed, 1 not run"]);
}
