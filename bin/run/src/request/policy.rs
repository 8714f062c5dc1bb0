//! How often and in which order tests run, when a run ends, and what fails it.

use std::path::PathBuf;
use std::time::Duration;

use flotilla_scheduler::ConfirmFailures;
use flotilla_suites::Repeats;

/// The default number of unexpected outcomes that ends a run, as in V8.
pub const MAX_FAILURES: u64 = 100;

/// How often and in which order tests run, when a run ends, and what fails it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Policy {
    /// How often each test runs, whatever its outcome.
    pub repeats: Repeats,
    /// How often a test with an unexpected outcome runs again.
    pub retries: Option<u32>,
    /// The number of failed tests above which none runs again.
    pub rerun_failures_max: Option<u64>,
    /// Whether rare failures are what the run looks for. A serial test that fails beside others then gets no second chance
    /// alone.
    pub hunts_flaky_tests: bool,
    /// Whether every test is expected to pass at its first attempt, whatever its marks say.
    pub expects_passes: bool,
    /// Whether flaky tests count as failures.
    pub flaky_fails: Option<bool>,
    /// The number of unexpected outcomes that ends the run; 0 means that none does.
    pub max_fail: Option<u64>,
    /// The order in which tests start.
    pub order: Order,
    /// The revision, or the file with a diff, whose related tests are likely to fail.
    pub changes: Option<PathBuf>,
    /// The time after which the run ends, from its start.
    pub total_timeout: Option<Duration>,
    /// What it means if that time cuts tests off.
    pub cut_off: CutOff,
    /// The time that each command has which lists tests.
    pub list_timeout: Option<Duration>,
    /// The earlier build on which failures run too.
    pub baseline: Option<BaselinePolicy>,
    /// Which results of peers are confirmed.
    pub confirm_failures: ConfirmFailures,
    /// Whether the run goes on if its engine changes.
    pub allows_changing_inputs: bool,
    /// The number of crashes and hangs whose stacks are taken on each machine.
    pub stacks: Option<u32>,
    /// Whether nothing is used that earlier runs have left: neither the history nor a cache.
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
    /// A random order with this seed, or else with a new one.
    Shuffled(Option<u32>),
}

/// What it means if the total timeout cuts tests off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CutOff {
    /// What it means to the tree's own runner: V8's ignores these tests.
    #[default]
    AsInTree,
    /// The run fails.
    Fails,
    /// Nothing, because the run only repeats one in which every test has passed. The history does not note these tests as
    /// left to do, and the conclusion has no gap for them.
    Repetition,
}

/// An earlier build with which failures are compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaselinePolicy {
    /// An engine, or a directory with programs.
    pub path: PathBuf,
    /// Whether a failure counts as expected if the baseline has the same one.
    pub tolerates_failures: bool,
}
