//! Several builds of a GoogleTest binary in one project. Their tests have the same names, but must
//! not share results.

use support::{Fixture, Ran, assert_output};

/// Returns a project whose binaries have the tests `A.a` and `A.b`. In `asan`, `A.a` fails.
fn project(settings: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file("runner.toml", settings);
    for (path, failing) in [
        ("asan/units", "A.a"),
        ("build/units", "none"),
        ("build/other", "none"),
    ] {
        let script = format!(
            r#"#!/bin/sh
case $1 in
  --gtest_list_tests) printf 'A.\n  a\n  b\n' ;;
  --gtest_filter={failing}) exit 1 ;;
  *) echo "[       OK ] ${{1#*=}}" ;;
esac"#
        );
        tree.program(path, &script);
    }
    tree
}

fn run(tree: &Fixture, words: &str) -> Ran {
    tree.subcommand(&Vec::from_iter(words.split_whitespace()))
}

const ONE_FAILURE: &[&str] = &["Rerunning 1 test", "1 test: 1 failed"];
const NOTHING: &[&str] = &["No tests to rerun"];

#[test]
fn a_pass_in_one_build_does_not_hide_a_failure_in_another() {
    for settings in ["", "gtest = ['build/units']"] {
        let tree = project(settings);
        assert_output(&run(&tree, "./asan/units ./build/other"), 1, &["1 failed"]);
        assert_output(&run(&tree, "./build/units"), 0, &["2 passed"]);
        // Neither the spelling of the path nor the other binaries of the run matter.
        for asan in [
            "./asan/units",
            "build/../asan/units",
            "--gtest asan/units units",
        ] {
            assert_output(
                &run(&tree, &format!("{asan} --rerun-failed")),
                1,
                ONE_FAILURE,
            );
        }
        assert_output(
            &run(&tree, "./asan/units --filter failed(last)"),
            1,
            &["1 test: 1 failed"],
        );
        assert_output(&run(&tree, "./build/units --rerun-failed"), 0, NOTHING);
        assert_output(
            &run(&tree, "history --gtest asan/units"),
            0,
            &["asan/units:"],
        );
    }
}

#[test]
fn profiles_with_their_own_binaries_have_their_own_results() {
    let tree =
        project("[profile.asan]\ngtest = ['asan/units']\n[profile.plain]\ngtest = ['build/units']");
    assert_output(&run(&tree, "--profile asan"), 1, &["1 failed"]);
    assert_output(&run(&tree, "--profile plain"), 0, &["2 passed"]);
    assert_output(&run(&tree, "--profile asan --rerun-failed"), 1, ONE_FAILURE);
}

#[test]
fn tests_that_a_run_did_not_reach_stay_with_their_build() {
    let tree = project("");
    let ran = run(&tree, "./asan/units -j1 --fail-fast --order=listed");
    assert_output(&ran, 1, &["1 not run"]);
    assert_output(&run(&tree, "./build/units"), 0, &["2 passed"]);
    let ran = run(&tree, "./asan/units --rerun-failed");
    assert_output(&ran, 1, &["and 1 that did not run"]);
}

#[test]
fn a_build_or_suite_that_never_ran_has_no_green_rerun() {
    let tree = project("");
    for suite in ["ran", "new"] {
        tree.file(
            &format!("test/{suite}/suite.toml"),
            "files = '*.sh'\ncommand = 'sh {file}'",
        );
        tree.file(&format!("test/{suite}/t.sh"), "");
    }
    assert_output(&run(&tree, "ran ./build/units"), 0, &["3 passed"]);
    assert_output(&run(&tree, "ran --rerun-failed"), 0, NOTHING);
    assert_output(&run(&tree, "ran ./asan/units --rerun-failed"), 0, NOTHING);
    assert_output(
        &run(&tree, "./asan/units --rerun-failed"),
        2,
        &["no earlier run of units in this configuration (asan/units)"],
    );
    assert_output(
        &run(&tree, "new --rerun-failed"),
        2,
        &["no earlier run of new in"],
    );
}

#[test]
fn a_binary_does_not_inherit_the_results_of_the_suite_that_it_hides() {
    for (settings, suite) in [("gtest = ['build/units']", "other"), ("", "units")] {
        let tree = project(settings);
        tree.file(
            &format!("test/{suite}/suite.toml"),
            "kind = 'gtest'\nprogram = '{build}/units'",
        );
        assert_output(&run(&tree, "units"), 0, &["2 passed"]);
        assert_output(
            &run(&tree, "./asan/units --rerun-failed"),
            2,
            &["no earlier run"],
        );
        let ran = run(&tree, "./asan/units");
        assert_output(&ran, 1, &["1 failed"]);
        assert!(
            !ran.all().contains("passed in its last run"),
            "{}",
            ran.all()
        );
        assert_output(&run(&tree, "./asan/units --rerun-failed"), 1, ONE_FAILURE);
    }
}

#[test]
fn a_rerun_names_the_build_that_failed() {
    let tree = project("gtest = ['build/units']");
    assert_output(&run(&tree, ""), 0, &["2 passed"]);
    assert_eq!(run(&tree, "--rerun-failed").stderr(), "");
    assert_output(&run(&tree, "./asan/units"), 1, &["1 failed"]);
    assert_output(
        &run(&tree, "--rerun-failed"),
        1,
        &["--gtest asan/units --rerun-failed units"],
    );
    assert_output(
        &run(&tree, "--rerun-failed 2"),
        0,
        &["failed in another configuration: asan/units"],
    );
    let ran = run(&tree, "./asan/units --rerun-failed 2");
    assert_eq!((ran.code(), ran.stderr().as_str()), (Some(1), ""));
}

#[test]
fn an_unusable_option_is_an_error_although_nothing_is_to_rerun() {
    let tree = project("gtest = ['build/units']");
    let ran = run(&tree, "./build/other");
    assert_output(&ran, 0, &["2 passed"]);
    let ran = run(&tree, "./build/other --outdir asan --rerun-failed");
    assert_output(&ran, 2, &["can use --outdir"]);
}

#[test]
fn why_only_compares_runs_of_one_build() {
    let tree = project("gtest = ['build/units']");
    for words in ["./asan/units", "", "./asan/units ./build/other"] {
        run(&tree, words);
    }
    let ran = run(&tree, "why units/A.a");
    assert_output(&ran, 0, &["earlier  FAIL in run 1;"]);

    run(&tree, "");
    assert_output(&run(&tree, "why units/A.a"), 0, &["units/A.a: PASS"]);
    let ran = run(&tree, "why --gtest asan/units units/A.a");
    assert_output(
        &ran,
        0,
        &[
            "Run 3 ",
            "units/A.a: FAIL",
            "(4) is of another configuration",
        ],
    );
}

#[test]
fn shards_of_different_builds_are_not_merged() {
    let tree = project("");
    run(&tree, "./asan/units --shard 1/2 --events first.ndjson");
    run(&tree, "./build/units --shard 2/2 --events second.ndjson");
    let ran = run(&tree, "runs merge first.ndjson second.ndjson");
    assert_output(
        &ran,
        2,
        &["GoogleTest binaries", "asan/units", "build/units"],
    );
}
