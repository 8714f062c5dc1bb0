//! The options of Node's `tools/test.py` that have no counterpart in other trees.

use std::path::PathBuf;

/// The options for a Node.js checkout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeOptions {
    /// Words before each test's file (`--node-args`). Tests with expected output do not get them.
    pub args: Vec<String>,
    /// `PREFIX@SUFFIX`: words around each command, URL-encoded (`--special-command`).
    pub special_command: Option<String>,
    /// Whether all tests must fail (`--expect-fail`).
    pub expect_fail: bool,
    /// Whether tests run in a worker thread (`--worker`).
    pub worker: bool,
    /// Whether a test fails if V8 cannot optimize a function (`--check-deopts`).
    pub check_deopts: bool,
    /// Tests are skipped if the absolute path of their file contains one of these (`--skip-tests`).
    pub skip_tests: Vec<String>,
    /// Whether a test gets SIGABRT at its time limit (`--abort-on-timeout`).
    pub abort_on_timeout: bool,
    /// The value of `$type` in status files (`--type`); `None`: the runtime is asked.
    pub build_type: Option<String>,
    /// What the mark FLAKY does.
    pub flaky_tests: FlakyTests,
    /// The full names of tests that count as marked FLAKY (`--flaky-from-history`).
    pub known_flaky: Vec<String>,
    /// Whether the caller has the variable ASAN, from which older versions take `$asan`.
    pub has_asan_variable: bool,
    /// Where tests get their temporary directories; `None`: in that of the system.
    pub temp_dir: Option<PathBuf>,
    /// Whether tests are labelled with their modules (`--conformance`).
    pub by_module: bool,
}

/// What a run does with tests that are marked FLAKY (`--flaky-tests`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FlakyTests {
    /// Runs them like any others.
    #[default]
    Run,
    /// Skips them, and those marked SLOW.
    Skip,
    /// Runs them, and expects any outcome.
    DontCare,
    /// Reruns them until they are as expected, at most 99 times.
    KeepRetrying,
}
