//! The environment of tests.

use std::ffi::OsString;

/// The variables whose values are added to those that the tree sets for sanitizers.
pub const SANITIZER_OPTIONS: [&str; 4] = ["ASAN_OPTIONS", "MSAN_OPTIONS", "TSAN_OPTIONS", "UBSAN_OPTIONS"];

/// The environment of every test: this process's, without the variables by which GoogleTest runs only a shard (V8 9.2
/// `command.py`), as the runner itself divides the tests. Unless it is kept, LANG is English (V8 9.2 `base_runner.py`).
pub fn of_tests(keeps_lang: bool) -> Vec<(OsString, OsString)> {
    const REMOVED: [&str; 2] = ["GTEST_TOTAL_SHARDS", "GTEST_SHARD_INDEX"];
    let is_removed =
        |name: &OsString| REMOVED.iter().any(|removed| name == removed) || !keeps_lang && name == "LANG";
    let mut env: Vec<_> = std::env::vars_os().filter(|(name, _)| !is_removed(name)).collect();
    if !keeps_lang {
        env.push(("LANG".into(), "en_US.UTF-8".into()));
    }
    env
}
