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

/// A test script that writes a file with a fixed name in `TMPDIR`, waits until the other test has
/// done the same, and checks that its file was not overwritten.
const USES_A_FIXED_NAME: &str = r#"set -e
[ "$TMPDIR/" = "$TEST_TMPDIR" ]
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
fn tmpdir_is_inherited_without_fresh_dir_or_if_the_suite_configures_test_tmpdir() {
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
    // The first test replaces the parent of its temporary directory with a file.
    let tree = binary("", r#"dir=${TMPDIR%/*}; rm -r "$dir"; touch "$dir""#);
    let ran = tree.run(&["-j1"]);
    assert_output(
        &ran,
        5,
        &["cannot write", "1 passed, 1 infrastructure error"],
    );
}

#[test]
fn tests_and_their_listing_run_in_the_suites_cwd() {
    let listed = Fixture::empty();
    let suite = "kind = 'list'\nlist = 'ls'\ncommand = 'test -f {name}'\ncwd = 'data'";
    listed.file("test/s/suite.toml", suite);
    listed.file("data/a", "");
    listed.file("data/b", "");
    for tree in [
        listed,
        binary("cwd = '{build}'", "[ -f units ] || exit 1"),
        scripts("cwd = '{suite}'", "[ -f suite.toml ]"),
    ] {
        assert_output(&tree.run(&[]), 0, &["2 passed"]);
    }
}

#[test]
fn a_record_inherits_the_suites_cwd_unless_it_has_its_own() {
    let tree = Fixture::empty();
    let suite = "kind = 'list'\nrecords = true\nlist = 'cat records'\ncwd = '{suite}'";
    tree.file("test/s/suite.toml", suite);
    tree.file(
        "test/s/records",
        r#"{"name": "a", "command": ["test", "-f", "records"]}
           {"name": "b", "command": ["test", "-d", "s"], "cwd": "test"}"#,
    );
    assert_output(&tree.run(&[]), 0, &["2 passed"]);
}

#[test]
fn an_unusable_cwd_is_an_error_with_its_location() {
    for (settings, message) in [
        ("cwd = 'none'", "suite.toml:3:7: no such directory: none"),
        ("cwd = '{file}'", "suite.toml:3:8: {file} is not allowed"),
        (
            "cwd = '.'\nfresh-dir = true",
            "suite.toml:3:7: use only one",
        ),
    ] {
        assert_output(&scripts(settings, "").run(&[]), 5, &[message]);
    }
    let tree = Fixture::empty();
    let suite = "files = '*.txt'\ncommand = 'sh run.sh {file}'\ncwd = 'test'";
    tree.file("test/s/suite.toml", suite);
    tree.file("test/s/a.txt", "");
    tree.file("run.sh", "");
    assert_output(&tree.run(&[]), 5, &["suite.toml:2:15", "{root}/run.sh"]);
}

#[test]
fn a_long_tmpdir_leaves_room_for_a_socket() {
    let tree = scripts("fresh-dir = true", "[ ${#TMPDIR} -lt 80 ]");
    let long = tree.path(&"x".repeat(90));
    std::fs::create_dir(&long).unwrap();
    let output = tree.command(&[]).env("TMPDIR", long).output();
    assert_output(&Ran(output.unwrap()), 0, &["2 passed"]);
}

#[test]
fn pwd_names_the_directory_that_a_test_starts_in() {
    let tree = Fixture::empty();
    let suite = "kind = 'list'\nlist = 'echo PWD'\ncommand = 'printenv {name}'\ncwd = '{suite}'\njudge.stdout = 'test/s'";
    tree.file("test/s/suite.toml", suite);
    let output = tree.command(&[]).env("PWD", tree.root()).output();
    assert_output(&Ran(output.unwrap()), 0, &["1 passed"]);
}
