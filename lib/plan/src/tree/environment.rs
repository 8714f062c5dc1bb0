//! The environment variables that tests run with.

use std::ffi::OsString;
use std::path::PathBuf;

use flotilla_messages::JOIN_SECRET_VARIABLE;
use flotilla_messages::judge::{
    GTEST_OUTPUT, UBSAN_OPTIONS, VALGRIND_OPTS, strict_sanitizer_options,
};
use flotilla_suites::{EnvironmentRules, V8_LANG};

use crate::request::RunRequest;

/// The variables that would make GoogleTest list or run fewer tests, hide their output, or overwrite a report with each test. Bazel's
/// are included, because `runner` may itself run as a Bazel test.
const GOOGLE_TEST_VARIABLES: [&str; 14] = [
    "GTEST_BRIEF",
    "GTEST_COLOR",
    "GTEST_FAIL_FAST",
    "GTEST_FILTER",
    "GTEST_FLAGFILE",
    GTEST_OUTPUT,
    "GTEST_REPEAT",
    "GTEST_SHARD_INDEX",
    "GTEST_SHARD_STATUS_FILE",
    "GTEST_TOTAL_SHARDS",
    "TESTBRIDGE_TEST_ONLY",
    "TESTBRIDGE_TEST_RUNNER_FAIL_FAST",
    "TEST_PREMATURE_EXIT_FILE",
    "XML_OUTPUT_FILE",
];

/// The prefix of the variables that hold runner settings, which may include tokens.
const SETTINGS_PREFIX: &str = "FLOTILLA_RUNNER__";

/// The environment rules for commands that list tests.
pub const LISTING_RULES: EnvironmentRules = EnvironmentRules {
    keeps_lang: true,
    has_strict_sanitizers: false,
};

/// Returns the environment for every test. This is the process's environment without the GoogleTest
/// variables (the runner selects the tests itself), `FLOTILLA_RUNNER__*` and the `--listen` secret.
/// Unless `rules` preserve it, LANG is set to English.
pub fn for_tests(request: &RunRequest, rules: EnvironmentRules) -> Vec<(OsString, OsString)> {
    let is_removed = |name: &OsString| {
        GOOGLE_TEST_VARIABLES.iter().any(|removed| name == removed)
            || name
                .as_encoded_bytes()
                .starts_with(SETTINGS_PREFIX.as_bytes())
            || name == JOIN_SECRET_VARIABLE
            || !rules.keeps_lang && name == "LANG"
    };
    let mut env: Vec<_> = request.environment.variables.to_vec();
    env.retain(|(name, _)| !is_removed(name));
    if !rules.keeps_lang {
        env.push(("LANG".into(), V8_LANG.into()));
    }
    if rules.has_strict_sanitizers {
        for name in [UBSAN_OPTIONS, VALGRIND_OPTS] {
            if request.environment.variable(name).is_none() {
                env.push((name.into(), OsString::new()));
            }
        }
        for (name, value) in &mut env {
            let strict =
                strict_sanitizer_options(&name.to_string_lossy(), &value.to_string_lossy());
            if let Some(strict) = strict {
                *value = strict.into();
            }
        }
    }
    env
}

/// Returns the directories in LD_LIBRARY_PATH. Relative paths are resolved against the root, where
/// tests run.
pub fn library_path(request: &RunRequest) -> Vec<PathBuf> {
    let root = &request.test_target.root;
    let value = request
        .environment
        .variable("LD_LIBRARY_PATH")
        .unwrap_or_default();
    if value.is_empty() {
        return Vec::new();
    }
    std::env::split_paths(value)
        .map(|dir| root.join(dir))
        .collect()
}
