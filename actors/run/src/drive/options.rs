//! The options of a run, and its errors.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_history::PastResults;
use flotilla_messages::{
    ExecSettings, OutputViewer, PeerRoleChange, RunHeader, RunOmission, SuiteId,
};
use flotilla_os::ReadRoot;
use flotilla_os::terminal::KeyboardMode;
use flotilla_pool::executor::SmokeTestFailure;
use flotilla_pool::pool::DaemonPermits;
use flotilla_scheduler::aggregator::FlakyPolicy;
use flotilla_scheduler::changes::EngineWatchOptions;
use flotilla_scheduler::peers::PeerSource;
use flotilla_scheduler::{CrossCheckPolicy, RerunPolicy};

/// The options of a run on this machine.
#[derive(Debug, Default)]
pub struct RunOptions {
    /// The tree's root, an absolute path. Commands run in it.
    pub root: ReadRoot,
    /// Number of tests that run at a time on this machine. 0: all tests run on peers.
    pub jobs: usize,
    /// The [builds](flotilla_messages::TestEntry::build) that this machine cannot run. Their tests only
    /// run on peers.
    pub lacks: Vec<u32>,
    /// The suites whose tests never run on peers.
    pub local_suites: BTreeSet<SuiteId>,
    /// The command of the built-in shell. The test's arguments are appended to it; its program is
    /// an absolute path.
    pub builtin: Vec<OsString>,
    /// The complete environment of the tests. Nothing else is inherited.
    pub env: Vec<(OsString, OsString)>,
    /// How tests are executed, here and on peers.
    pub exec: ExecSettings,
    /// Coordinates HEAVY tests and groups with other runs on this machine, through the local
    /// daemon.
    pub permits: Option<Arc<DaemonPermits>>,
    /// Whether local serial tests run in separate network namespaces, and can therefore run
    /// concurrently. See [`check_isolation`](flotilla_os::process::preparation::check_isolation).
    pub isolates_serial: bool,
    /// Where the run creates its temporary directory. Defaults to the system's temporary directory.
    pub temp_dir: Option<PathBuf>,
    /// Stop after this many unexpected outcomes. Flaky tests count as well if they make the run
    /// fail.
    pub exit_after_failures: Option<NonZeroU64>,
    /// Which results from peers are confirmed before they are accepted.
    pub check_policy: CrossCheckPolicy,
    /// Which tests with unexpected outcomes are run again.
    pub reruns: RerunPolicy,
    /// Which flaky tests make the run fail.
    pub flaky: FlakyPolicy,
    /// Whether the run fails if `total_timeout` cuts tests off.
    pub total_timeout_fails: bool,
    /// The parts of the selection that the run omits.
    pub omissions: Vec<RunOmission>,
    /// The timeout for the whole run. Tests that are still running when it expires have no verdict.
    pub total_timeout: Option<Duration>,
    /// When the run began. Reported times include listing the tests. Defaults to the time at which
    /// the actors start.
    pub begun: Option<Instant>,
    /// Whether tests start in the order in which they are found, rather than longest first.
    pub unsorted: bool,
    /// The known durations of the tests.
    pub history: Option<PastResults>,
    /// The command that starts the [reaper](flotilla_os::process::reaper); the run's id is
    /// appended. Without one, the tests outlive this process if it gets SIGKILL.
    pub reaper: Option<Vec<OsString>>,
    /// How key presses during the run are handled.
    pub keys: KeyboardMode,
    /// Streams the output of local tests as it is printed.
    pub viewer: Option<Arc<dyn OutputViewer>>,
    /// Whether to print how this machine starts tests.
    pub is_verbose: bool,
    /// The engines that must not change during the run.
    pub engines: EngineWatchOptions,
    /// The peers that may run tests as well.
    pub peers: Option<Box<dyn PeerSource>>,
    /// Known peers that cannot be used, with the reasons. Only for the reports.
    pub unusable_peers: Vec<PeerRoleChange>,
    /// A notice, and how long the run must last before it is shown.
    pub delayed_notice: Option<(Duration, String)>,
    /// The header of the reports.
    pub header: RunHeader,
}

/// An error that ends a run without a summary.
#[derive(Debug, thiserror::Error)]
pub enum DriveError {
    /// Setting up the run failed.
    #[error("cannot {what}: {source}")]
    Prepare {
        /// The operation that failed, as a phrase that follows "cannot".
        what: &'static str,
        /// The underlying OS error.
        source: io::Error,
    },
    /// There are neither jobs on this machine nor peers.
    #[error("no tests may run on this machine, and there are no peers")]
    Nowhere,
    /// The named actor, which should live as long as the run, has died.
    #[error("internal error: the {0} stopped unexpectedly")]
    Died(&'static str),
    /// An engine cannot run any test. Contains the smoke test's
    /// [`failure`](flotilla_messages::SmokeTest::failure) message, followed by the engine's output.
    #[error("{0}")]
    SmokeTest(SmokeTestFailure),
    /// A part of the run cannot continue, for this reason.
    #[error("the run was aborted: {0}")]
    Broken(String),
}
