//! The environment of tests.

use std::ffi::OsString;

/// The variables whose values are added to those that the tree sets for sanitizers.
pub const SANITIZER_OPTIONS: [&str; 4] = ["ASAN_OPTIONS", "MSAN_OPTIONS", "TSAN_OPTIONS", "UBSAN_OPTIONS"];

/// The variables by which GoogleTest would list or run fewer tests, or hide what they did. Those of Bazel are among
/// them: `runner` may itself be a test of Bazel.
const OF_GOOGLE_TEST: [&str; 12] = [
    "GTEST_BRIEF",
    "GTEST_COLOR",
    "GTEST_FAIL_FAST",
    "GTEST_FILTER",
    "GTEST_FLAGFILE",
    "GTEST_REPEAT",
    "GTEST_SHARD_INDEX",
    "GTEST_SHARD_STATUS_FILE",
    "GTEST_TOTAL_SHARDS",
    "TESTBRIDGE_TEST_ONLY",
    "TESTBRIDGE_TEST_RUNNER_FAIL_FAST",
    "TEST_PREMATURE_EXIT_FILE",
];

/// The environment of every test, and of commands that list tests: this process's, without [`OF_GOOGLE_TEST`], as the
/// runner itself chooses the tests. Unless it is kept, LANG is English (V8 9.2 `base_runner.py`).
pub fn of_tests(keeps_lang: bool) -> Vec<(OsString, OsString)> {
    let is_removed = |name: &OsString| {
        OF_GOOGLE_TEST.iter().any(|removed| name == removed) || !keeps_lang && name == "LANG"
    };
    let mut env: Vec<_> = std::env::vars_os().filter(|(name, _)| !is_removed(name)).collect();
    if !keeps_lang {
        env.push(("LANG".into(), "en_US.UTF-8".into()));
    }
    env
}
