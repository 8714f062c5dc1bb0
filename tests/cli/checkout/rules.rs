//! Rules that changed after V8 13.8. Unless the query supplies its outcome, each applies if and
//! only if the tree's upstream runner contains the corresponding code.
//!
//! These runs have no working Python, so the code snippets are never executed and need not be
//! complete.

use std::fs;

use serde_json::json;

use super::newest::*;
use support::{Fixture, Ran, assert_output};

/// Runs the runner with a Python that fails, so that it reads the tree's code as text.
fn as_text(tree: &Fixture, args: &[&str]) -> Ran {
    run_with(tree, "PATH", &path_tree(tree, "exit 1"), args)
}

/// Returns the first test that is listed without Python.
fn listed_as_text(tree: &Fixture, args: &[&str]) -> serde_json::Value {
    first(&as_text(tree, &[&["--list-format=json"], args].concat()))
}

/// Adds a piece of code to a file of the runner, where no table is affected by it.
fn add_code(tree: &Fixture, file: &str, code: &str) {
    append(tree, file, &format!("def later():\n  {code}"));
}

fn build_with(tree: &Fixture, keys: &[&str]) {
    let mut config = support::json(&tree.path("out/v8_build_config.json"));
    for key in keys {
        config[*key] = json!(true);
    }
    tree.file("out/v8_build_config.json", config.to_string());
}

/// Checks that a test has one exit code without a piece of code in the runner, and the other one
/// with it.
#[track_caller]
fn decides(tree: &Fixture, test: &str, (file, code): (&str, &str), [without, with]: [i32; 2]) {
    assert_output(&as_text(tree, &[test]), without, &[]);
    add_code(tree, file, code);
    assert_output(&as_text(tree, &[test]), with, &[]);
}

#[test]
fn builds_get_the_variables_that_the_runner_sets() {
    let tree = tree();
    build_with(
        &tree,
        &["asan", "memory_corruption_api", "sandbox_hardware_support"],
    );
    let env = || {
        let mut env = listed_as_text(&tree, &["mjsunit/plain"])["env"].clone();
        assert!(env.as_object_mut().unwrap().remove("LANG").is_some());
        env
    };
    let asan = |leaks| {
        format!("allow_user_segv_handler=1:allocator_may_return_null=1:detect_leaks={leaks}")
    };
    add_code(
        &tree,
        BASE_RUNNER,
        "# self.build_config.sandbox_hardware_support is only mentioned",
    );
    assert_eq!(env(), json!({"ASAN_OPTIONS": asan(1)}));
    add_code(
        &tree,
        BASE_RUNNER,
        "self.build_config.memory_corruption_api",
    );
    assert_eq!(env(), json!({"ASAN_OPTIONS": asan(0)}));
    add_code(
        &tree,
        BASE_RUNNER,
        "(self.build_config\n    .sandbox_hardware_support)",
    );
    let all = json!({"ASAN_OPTIONS": asan(0), "LD_BIND_NOW": "1", "GLIBC_TUNABLES": "glibc.pthread.rseq=0"});
    assert_eq!(env(), all);
}

#[test]
fn status_files_get_the_variables_that_the_runner_has() {
    let tree = tree();
    tree.status("[['all_arm64_features or no_simd_hardware', {'plain': [SKIP]}]]");
    let is_skipped =
        |more: &str| listed_as_text(&tree, &[more, "mjsunit/plain"])["skipped"] != json!(false);
    let all_features = "--extra-flags=--sim-arm64-optional-features=all";
    assert!(!is_skipped(all_features));
    add_code(
        &tree,
        BASE_RUNNER,
        "{\"all_arm64_features\": 1}; utils.IsLoongArchLSXSupported()",
    );
    assert!(is_skipped(all_features) && !is_skipped("--isolates"));
    build_with(&tree, &["simulator_run"]);
    replace(&tree, "out/v8_build_config.json", "x64", "loong64");
    assert!(is_skipped("--isolates"));
}

#[test]
fn without_the_query_flags_contradict_each_other_as_in_v8_16() {
    let tree = tree();
    for (flags, expected) in [
        ("--a --no-a", "FAIL"),
        ("--a=1 --no-a=1", "PASS"),
        ("--a --no-a --fuzzing", "PASS"),
        (
            "--flag-processing-mode=ignore-contradictions --a --no-a",
            "PASS",
        ),
        ("--no-abort-on-contradictory-flags --a --no-a", "FAIL"),
        ("--a --allow-overwriting-for-next-flag --no-a", "FAIL"),
    ] {
        tree.test("plain", &format!("# // Flags: {flags}"));
        let test = listed_as_text(&tree, &["mjsunit/plain"]);
        assert_eq!(test["expected"][0], expected, "{flags}");
        assert!(test["doubt"].is_string(), "{flags}");
    }
}

#[test]
#[ignore = "needs python3"]
fn a_rule_whose_code_is_not_found_is_assumed_to_be_the_new_one_and_doubted() {
    let tree = tree();
    let doubt = || {
        let test = listed(&tree, &["mjsunit/plain"]);
        test["doubt"].as_str().unwrap_or_default().to_owned()
    };
    // The tree has no code for contradictory flags, which only the query needs.
    assert_eq!(doubt(), "");
    replace(&tree, TESTCASE, "self._get_files_params()", "self.files()");
    assert_eq!(
        doubt(),
        format!(
            "{TESTCASE}: cannot find the code `relative_to(cwd)`; assuming its rule, as in V8 16.0."
        )
    );
    add_code(&tree, TESTCASE, "Path(f).relative_to(cwd)");
    assert_eq!(doubt(), "");
    fs::remove_dir_all(tree.path("tools")).unwrap();
    assert!(
        doubt()
            .starts_with("there is no tools/testrunner; using the variants and flags of V8 13.8")
    );
}

#[test]
fn files_are_passed_by_relative_paths() {
    let tree = tree();
    tree.test("plain", r#"[ "$3" = test/mjsunit/plain.js ]"#);
    decides(
        &tree,
        "mjsunit/plain",
        (TESTCASE, "Path(f).relative_to(cwd)"),
        [1, 0],
    );
    tree.test("plain", "exit 1");
    let command = "--test test/mjsunit/mjsunit.js test/mjsunit/plain.js";
    assert_output(&as_text(&tree, &["mjsunit/plain"]), 1, &[command]);
    assert_output(&tree.subcommand(&["runs", "replay"]), 1, &[command]);
}

/// Adds a suite with one test, which prints `output`.
fn suite(tree: &Fixture, test: &str, output: &str) {
    let (suite, _) = test.split_once('/').unwrap();
    tree.file(&format!("test/{suite}/{suite}.status"), "[]");
    tree.file(&format!("test/{test}.js"), output);
}

#[test]
fn expected_output_is_compared_as_the_runner_does() {
    let tree = tree();
    suite(
        &tree,
        "message/m",
        "echo 'V8 is running with scissors'; echo hello",
    );
    tree.file("test/message/m.out", "hello\n");
    let message = (
        "tools/testrunner/outproc/message.py",
        "string.startswith(\"V8 is running with\")",
    );
    decides(&tree, "message/m", message, [1, 0]);

    let lines = "tools/testrunner/outproc/base.py";
    fs::copy(tree.path("out/d8"), tree.path("out/inspector-test")).unwrap();
    suite(
        &tree,
        "inspector/i",
        "echo 'Warning: unknown flag --new.'; echo hello",
    );
    tree.file("test/inspector/i-expected.txt", "hello\n");
    decides(
        &tree,
        "inspector/i",
        (lines, "line.startswith('Warning: unknown flag')"),
        [1, 0],
    );
    suite(
        &tree,
        "inspector/i",
        "printf '==\\nhello\\n==\\nwrong\\n==\\n'",
    );
    assert_output(&as_text(&tree, &["inspector/i"]), 0, &[]);
    replace(&tree, lines, "      return False", "\n    return False");
    assert_output(&as_text(&tree, &["inspector/i"]), 1, &["wrong"]);
}

#[test]
fn filecheck_has_stderr_and_the_exit_code() {
    let tree = tree();
    let judge = "tools/testrunner/outproc/filecheck.py";
    suite(
        &tree,
        "filecheck/crash-a",
        "# // CHECK: one\n# // CHECK-NEXT: two\necho one; echo two >&2; exit 1",
    );
    decides(
        &tree,
        "filecheck",
        (judge, "output.stderr.encode('utf-8')"),
        [1, 0],
    );
    decides(
        &tree,
        "filecheck",
        (judge, "bool(output.exit_code)"),
        [0, 1],
    );
    let config = "test/filecheck/testcfg.py";
    decides(
        &tree,
        "filecheck",
        (
            config,
            "f(expect_d8_fails=str(self.path_js).startswith('crash'))",
        ),
        [1, 0],
    );
    tree.file(config, "def later():\n  f(expect_d8_fails=self.is_odd)\n");
    let unknown = "test/filecheck/testcfg.py: cannot read which tests must crash";
    assert_output(
        &as_text(&tree, &["--list-format=json", "filecheck"]),
        0,
        &[&format!("\"doubt\":\"{unknown}")],
    );
}

#[test]
fn without_the_query_suites_pass_what_they_do_in_v8_16() {
    let tree = tree();
    tree.file("test/test262/test262.status", "[]");
    tree.file(
        "test/test262/data/test/a.js",
        "/*---\nflags: [CanBlockIsFalse]\n---*/",
    );
    let argv = listed_as_text(&tree, &["test262"])["argv"].to_string();
    assert!(argv.contains("--no-can-block"), "{argv}");

    fs::copy(tree.path("out/d8"), tree.path("out/v8_unittests")).unwrap();
    tree.file("out/v8_unittests", "#!/bin/sh\nprintf 'A.\\n  B\\n'");
    tree.file("test/unittests/unittests.status", "[]");
    let args = ["--list-format=json", "--random-seed=42", "unittests"];
    let without_python = run_with(&tree, "PATH", &path_tree(&tree, "exit 127"), &args);
    assert_eq!(first(&without_python)["env"]["FUZZTEST_PRNG_SEED"], "NDI=");
}
