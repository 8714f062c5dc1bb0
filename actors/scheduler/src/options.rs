//! The scheduling options of a run.

use std::num::{NonZeroU64, NonZeroUsize};
use std::time::Duration;

/// How a run schedules its tests. By default, nothing runs again, no number of failures ends the run, and no durations are
/// known.
pub struct SchedulerOptions {
    /// Which results of peers are confirmed.
    pub confirm_failures: ConfirmFailures,
    /// Which tests run again.
    pub reruns: Reruns,
    /// Whether failures that the baseline has too count as expected (`--baseline-ok`).
    pub baseline_ok: bool,
    /// How many failures end the run.
    pub failure_limit: FailureLimit,
    /// The number of isolated attempts for a test that is suspected of killing executors.
    pub infra_retries: u32,
    /// Whether tests start in the order in which they are found (`--no-sorting`, `--shuffle`).
    pub unsorted: bool,
    /// Whether some executors can run only some builds, so that the tests of each build need a queue of their own.
    pub by_build: bool,
    /// Returns how long the test with this [`history_key`](flotilla_messages::Entry::history_key) took in earlier runs.
    /// The scheduler calls it once for each test that is found, so it must not wait for a disk.
    pub expected_duration: Box<dyn Fn(u64) -> Option<Duration>>,
}

impl Default for SchedulerOptions {
    fn default() -> Self {
        Self {
            confirm_failures: ConfirmFailures::default(),
            reruns: Reruns::default(),
            baseline_ok: false,
            failure_limit: FailureLimit::default(),
            infra_retries: INFRA_RETRIES,
            unsorted: false,
            by_build: false,
            expected_duration: Box::new(|_| None),
        }
    }
}

/// Which results of peers are confirmed on another machine before they count (`--confirm-failures`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConfirmFailures {
    /// The first results of each peer, and a sample of the others.
    #[default]
    Auto,
    /// As `Auto`, and every unexpected result.
    All,
    /// None: every result of a peer counts as it is.
    Off,
}

/// With [`ConfirmFailures::Auto`], all unexpected results are confirmed until this many were right. Most runs have fewer, and
/// a broken engine should not fail every test twice.
pub(crate) const AUTO_CONFIRMED: u32 = 20;

/// The default number of attempts on its own for a test that is suspected of killing executors (`infra-retries`).
pub const INFRA_RETRIES: u32 = 3;

/// How often tests with unexpected outcomes run again, and for how many tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reruns {
    /// Maximum number of attempts after the first one that counts; the first expected outcome ends them
    /// (`--retries`). 0: no reruns. `None`: [the test's own number](flotilla_messages::TestCase::retries),
    /// or none.
    pub count: Option<u32>,
    /// Maximum number of tests that are unexpected in their first attempt (`--rerun-failures-max`). If there are more,
    /// the engine is broken and not its tests: there are no more reruns, and the tests that waited for one have
    /// failed.
    pub max_tests: u64,
    /// Whether a serial test that fails beside others gets no attempt alone, because the run looks for rare failures.
    pub never_alone: bool,
}

/// The number of failures that ends a run early (`--max-fail`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailureLimit {
    /// The run stops at this many failures: unexpected verdicts, and flaky ones if these count. When reruns could
    /// decide whether the limit is reached, they go first. `None`: no limit.
    pub failures: Option<NonZeroU64>,
    /// Whether a flaky test counts as a failure.
    pub flaky_counts: bool,
    /// The number of slots of this machine, if it must start no test after the last failure: near the limit, it gets no
    /// tests ahead then, since it starts them before the scheduler knows how the last one ended.
    pub local_slots: Option<NonZeroUsize>,
}
