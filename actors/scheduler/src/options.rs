//! The scheduling options of a run.

use std::collections::BTreeSet;
use std::num::{NonZeroU64, NonZeroUsize};
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::SuiteId;
use flotilla_pool::pool::DaemonPermits;

/// How a run schedules its tests. By default, there are no reruns, no failure limit and no known
/// durations.
pub struct SchedulerOptions {
    /// Which results of peers are cross-checked.
    pub check_policy: CrossCheckPolicy,
    /// Which tests are rerun.
    pub reruns: RerunPolicy,
    /// Whether failures that also occur on the baseline are tolerated (`--baseline-ok`).
    pub baseline_ok: bool,
    /// How many failures stop the run.
    pub failure_limit: FailureLimit,
    /// Whether tests start in the order in which they are found (`--no-sorting`, `--shuffle`).
    pub unsorted: bool,
    /// Whether some executors can only run some builds, so that each build needs separate queues.
    pub by_build: bool,
    /// The suites whose tests are never leased to peers.
    pub local_suites: BTreeSet<SuiteId>,
    /// The local suites that this machine cannot run either. Their tests are reported as not run,
    /// which fails the run once the others have finished.
    pub unrunnable_suites: BTreeSet<SuiteId>,
    /// Tells this machine's daemon how many slots the run is using.
    pub permits: Option<Arc<DaemonPermits>>,
    /// Returns how long the test with this [`history_key`](flotilla_messages::TestEntry::history_key)
    /// took in previous runs. The scheduler calls this for every listed test, and when a peer
    /// starts one, so it must not block on disk I/O.
    pub expected_duration: Box<dyn Fn(u64) -> Option<Duration>>,
    /// Returns whether the test with a history key failed when it last ran.
    pub failed_last: Box<dyn Fn(u64) -> bool>,
}

impl Default for SchedulerOptions {
    fn default() -> Self {
        Self {
            check_policy: CrossCheckPolicy::default(),
            reruns: RerunPolicy::default(),
            baseline_ok: false,
            failure_limit: FailureLimit::default(),
            unsorted: false,
            by_build: false,
            local_suites: BTreeSet::new(),
            unrunnable_suites: BTreeSet::new(),
            permits: None,
            expected_duration: Box::new(|_| None),
            failed_last: Box::new(|_| false),
        }
    }
}

/// Which results from peers are cross-checked before they count (`--confirm-failures`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CrossCheckPolicy {
    /// Unexpected results, self-skips, and passes that any error would have given.
    #[default]
    On,
    /// Like `On`, but no check is skipped, and retries run on this machine. Used when there is a
    /// baseline, which only this machine has, or when the results are written to an expectations
    /// file.
    Local,
    /// Only confinement errors and self-skips. A run that looks for rare failures must count every
    /// other one.
    EnvironmentOnly,
    /// None.
    Off,
}

impl CrossCheckPolicy {
    /// Whether every unexpected result of a peer needs a check.
    pub fn checks_failures(self) -> bool {
        matches!(self, Self::On | Self::Local)
    }
}

/// How many times tests with unexpected outcomes are rerun, and for how many tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RerunPolicy {
    /// Maximum number of reruns after the first accepted attempt (`--retries`). Reruns stop at the
    /// first expected outcome, and 0 disables them. `None` uses [the test's own retry
    /// count](flotilla_messages::TestCase::retries), if it has one.
    pub count: Option<u32>,
    /// Maximum number of tests with an unexpected first attempt (`--rerun-failures-max`). Beyond
    /// that, the engine is assumed to be broken: reruns stop, and the tests that were waiting for
    /// one fail.
    pub max_tests: u64,
    /// Disables the solo rerun of a serial test that fails alongside other tests. Set when the run
    /// is looking for rare failures.
    pub never_alone: bool,
}

/// The number of failures that stops a run early (`--max-fail`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailureLimit {
    /// The run stops after this many failures: unexpected verdicts, plus flaky ones if
    /// `flaky_counts` is set. Reruns go first when they could decide whether the limit is reached.
    /// `None` means no limit.
    pub failures: Option<NonZeroU64>,
    /// Whether a flaky test counts as a failure.
    pub flaky_counts: bool,
    /// If set, near the failure limit this machine gets no more leases than this (its slot count),
    /// so that no queued test starts after the limit is reached. `None` allows queueing.
    pub local_slots: Option<NonZeroUsize>,
}
