//! The result of a run.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::{ExitCode, RunConclusion, RunEnd, StopReason, TestReport};
use flotilla_plan::plan::PlanError;
use flotilla_plan::request::{CurrentExeError, SelectionSnapshot};
use flotilla_plan::slots::TooFewDescriptors;
use flotilla_report::ReportError;

use crate::distributed::{ExecutorsError, NoExecutorsError};
use crate::outputs::FinishedOutputs;

/// The result of a run, however it ended. It is consistent with the run's reports.
#[derive(Debug)]
pub struct FinishedRun {
    /// The counts, the tests without a verdict, and the reasons why the run is incomplete.
    pub end: RunEnd,
    /// The error that prevented the run from starting or aborted it. The conclusion includes its
    /// message.
    pub error: Option<RunError>,
    /// The verdict of each test, if [requested](flotilla_plan::request::OutputOptions::keeps_reports).
    pub reports: Vec<TestReport>,
    /// The snapshot that the selection was based on, if the run reached the point of running tests.
    pub snapshot: Option<Arc<SelectionSnapshot>>,
    /// The number under which the run is recorded.
    pub number: Option<u64>,
    /// The reports and the expected files that the run has written.
    pub written: Vec<PathBuf>,
}

impl FinishedRun {
    pub(super) fn new(finished: FinishedOutputs) -> Self {
        Self {
            end: finished.end,
            error: None,
            reports: Vec::new(),
            snapshot: None,
            number: finished.number,
            written: finished.written,
        }
    }

    /// Returns the overall result of the run, including the process's exit code.
    pub fn conclusion(&self) -> RunConclusion {
        self.end.conclusion()
    }
}

/// Why the context of a command's runs could not be set up.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ContextError {
    #[error("cannot catch signals: {0}")]
    Signals(#[source] Arc<io::Error>),
    #[error("cannot reserve standard output for --events: {0}")]
    Events(#[source] Arc<io::Error>),
}

/// Why a run could not start or was aborted.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The tests cannot be selected.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// A report cannot be written.
    #[error(transparent)]
    Report(#[from] ReportError),
    /// This program cannot start its helper processes.
    #[error(transparent)]
    Program(#[from] CurrentExeError),
    /// The process is out of file descriptors or threads.
    #[error(transparent)]
    Context(ContextError),
    /// The process cannot spawn another thread.
    #[error("cannot start a thread for listing: {0}")]
    Thread(#[source] io::Error),
    /// The process has too few file descriptors to run a test.
    #[error(transparent)]
    Slots(#[from] TooFewDescriptors),
    /// The settings for other machines are invalid.
    #[error(transparent)]
    Executors(#[from] ExecutorsError),
    /// Only other machines can run some tests, and there are none.
    #[error(transparent)]
    NoExecutors(#[from] NoExecutorsError),
    /// The actors aborted the run.
    #[error(transparent)]
    Actors(#[from] crate::drive::DriveError),
}

impl RunError {
    /// Returns the exit code, which distinguishes errors that the user can fix on the command line
    /// from problems with the tree or the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Plan(error) => error.exit_code(),
            Self::Report(error) => error.exit_code(),
            Self::Executors(_) | Self::NoExecutors(_) => ExitCode::Usage,
            Self::Program(_)
            | Self::Context(_)
            | Self::Thread(_)
            | Self::Slots(_)
            | Self::Actors(_) => ExitCode::Broken,
        }
    }
}

/// What stops a run before its first test.
#[derive(Debug)]
pub enum EarlyStop {
    /// A signal, with the corresponding stop reason.
    Signal(StopReason),
    /// An error.
    Error(RunError),
}

impl<E: Into<RunError>> From<E> for EarlyStop {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// Prints a fatal error.
pub fn print_error(error: &dyn std::fmt::Display) {
    let text = error.to_string();
    let hint = if flotilla_os::is_about_thread_limit(&text) {
        flotilla_os::THREAD_LIMIT_HINT
    } else {
        ""
    };
    flotilla_report::print_error("runner", &format_args!("{text}{hint}"));
}
