//! The settings that a pool applies to every test of a run.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::{CaseId, ExecSettings, OutputViewer, TestCase};
use flotilla_os::process::{OrphanTracker, ProcessLauncher, RunId};

use super::client_paths::ClientPathMap;
use super::permits::DaemonPermits;
use crate::executor::{LeaseId, LeaseResult, SmokeTestFailure};

/// A callback that can amend the result of a test that just finished. It may block.
pub type ResultReviewHook = Arc<dyn Fn(CaseId, &mut LeaseResult) + Send + Sync>;

/// Finds out whether a client's test has started a program that this machine lacks.
pub trait UnsentProgramDetector: Send + Sync {
    /// Returns the reason if a process with this [marker](RunId::value) has started one.
    fn reason(&self, marker: &str) -> Option<String>;

    /// Returns the reason if a setup command has created a program that one of this machine's hides.
    fn setup_reason(&self) -> Option<String>;
}

/// The settings that all tests of a run share on this machine.
pub struct PoolSettings {
    /// The run's ID, used in the marker of its processes.
    pub run: RunId,
    /// The directory and environment that commands run in.
    pub launcher: ProcessLauncher,
    /// The built-in shell's command.
    pub builtin: Vec<OsString>,
    /// How the run executes its tests.
    pub exec: ExecSettings,
    /// Kills orphaned grandchildren, on systems that support it.
    pub orphans: Option<OrphanTracker>,
    /// The directory for files generated for tests. Created on first use.
    pub scratch: PathBuf,
    /// The client's paths, if the tests come from another machine. A program missing on this
    /// machine is then an [`ExecutorError`](LeaseResult::ExecutorError) rather than a failure.
    pub client: Option<ClientPathMap>,
    /// Tells which tests have started a program of the client's that this machine lacks.
    pub unsent: Option<Box<dyn UnsentProgramDetector>>,
    /// Called with the reason if an engine cannot run any test. The run should then stop.
    pub smoke_test_failed: Arc<dyn Fn(SmokeTestFailure) + Send + Sync>,
    /// Displays test output live.
    pub viewer: Option<Arc<dyn OutputViewer>>,
    /// Prints a detail that the user has asked for with `--verbose`.
    pub verbose_notice: Option<fn(&str)>,
    /// The permits from this machine's daemon, if tests need them.
    pub permits: Option<Arc<DaemonPermits>>,
    /// Whether serial tests run in private network namespaces.
    pub isolates_serial: bool,
    /// Called on each result before it is sent.
    pub review: Option<ResultReviewHook>,
}

impl PoolSettings {
    /// Creates the setup for a new run, with default settings and no observers.
    pub fn new(launcher: ProcessLauncher, scratch: PathBuf) -> Self {
        Self {
            run: RunId::random(),
            launcher,
            builtin: Vec::new(),
            exec: ExecSettings::default(),
            orphans: None,
            scratch,
            client: None,
            unsent: None,
            smoke_test_failed: Arc::new(|_| ()),
            viewer: None,
            verbose_notice: None,
            permits: None,
            isolates_serial: false,
            review: None,
        }
    }

    /// Returns the reason if a process of this lease has started a program that this machine lacks.
    pub(super) fn unsent_reason(&self, lease: LeaseId) -> Option<String> {
        self.unsent.as_ref()?.reason(&self.run.value(lease))
    }

    /// Whether a test runs in a private network namespace. `is_solo_rerun` is
    /// [`Lease::is_solo_rerun`](crate::executor::Lease::is_solo_rerun).
    pub(super) fn isolates(&self, case: &TestCase, is_solo_rerun: bool) -> bool {
        let needs_network = case
            .process
            .as_ref()
            .is_some_and(|process| process.needs_network);
        // A service would be unreachable from a private network namespace.
        let shares_network = is_solo_rerun || needs_network || case.service.is_some();
        case.serial && self.isolates_serial && !shares_network
    }
}
