//! How many times and in which order tests run, when a run stops, and what makes it fail.

use std::path::PathBuf;
use std::time::Duration;

use flotilla_scheduler::CheckPolicy;
use flotilla_suites::Repeats;

/// The default number of unexpected outcomes that stops a run, as in V8.
pub const DEFAULT_MAX_FAILURES: u64 = 100;

/// How many times and in which order tests run, when a run stops, and what makes it fail.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Policy {
    /// How many times each test runs, regardless of its outcome.
    pub repeats: Repeats,
    /// How many times a test with an unexpected outcome is retried.
    pub retries: Option<u32>,
    /// The number of failed tests above which no test is retried.
    pub rerun_failures_max: Option<u64>,
    /// Whether the run looks for rare failures. Disables what would hide them: warm mode, and
    /// retrying a failed test with nothing else running.
    pub hunts_flaky_tests: bool,
    /// Whether every test is expected to pass on its first attempt, regardless of its marks.
    pub expects_passes: bool,
    /// Whether flaky tests count as failures.
    pub flaky_fails: Option<bool>,
    /// The number of unexpected outcomes that stops the run. 0 means no limit.
    pub max_fail: Option<u64>,
    /// The order in which tests start.
    pub order: Order,
    /// A git revision or diff file. Tests related to its changes start first. Defaults to the
    /// latest change.
    pub changes: Option<PathBuf>,
    /// The timeout for the whole run, measured from its start.
    pub total_timeout: Option<Duration>,
    /// How to treat tests that the total timeout cuts off.
    pub cut_off: CutOff,
    /// The timeout for each command that lists tests.
    pub list_timeout: Option<Duration>,
    /// The earlier build on which failed tests are also run.
    pub baseline: Option<BaselinePolicy>,
    /// Which results from peers are confirmed by a rerun.
    pub check_policy: CheckPolicy,
    /// Whether the run continues if its engine changes.
    pub allows_engine_changes: bool,
    /// The number of crashes and hangs for which each machine captures a stack trace.
    pub stacks: Option<u32>,
    /// Whether to ignore all state from earlier runs, both the history and the caches.
    pub no_history: bool,
}

/// The order in which tests start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Likely failures, and then the longest tests.
    #[default]
    Likely,
    /// The longest tests first.
    Longest,
    /// The order in which tests are found.
    Listed,
    /// A random order with this seed, or with a new seed if `None`.
    Shuffled(Option<u32>),
}

/// How to treat tests that the total timeout cuts off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CutOff {
    /// Follow the upstream runner. V8's runner ignores these tests.
    #[default]
    AsInTree,
    /// The run fails.
    Fails,
    /// Ignore the tests that are cut off, because this run only repeats an earlier run in which
    /// every test passed. The history does not record them as unrun, and they do not make the run
    /// incomplete.
    Repetition,
}

/// An earlier build with which failures are compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaselinePolicy {
    /// An engine, or a directory with programs.
    pub path: PathBuf,
    /// Whether a failure is tolerated if the baseline fails in the same way.
    pub tolerates_failures: bool,
}
