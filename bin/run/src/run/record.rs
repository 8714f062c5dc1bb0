//! What came of a run.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::{Conclusion, ExitCode, RunEnd, StopReason, TestReport};
use flotilla_report::ReportError;

use crate::linux::{ExecutorsError, NoExecutors};
use crate::outputs::Finished;
use crate::plan::PlanError;
use crate::request::{ProgramError, SelectionSnapshot};
use crate::slots::TooFewDescriptors;

/// What came of a run, however it ended. Its reports say the same.
#[derive(Debug)]
pub struct RunRecord {
    /// The counts, the tests without a verdict, and what the run lacks.
    pub end: RunEnd,
    /// What kept the run from starting, or broke it off. The conclusion has its text.
    pub error: Option<RunError>,
    /// The verdict of each test, if [the request asks for that](crate::request::Outputs::keeps_reports).
    pub reports: Vec<TestReport>,
    /// What the selection has learnt from earlier runs, if the run got as far as its tests.
    pub snapshot: Option<Arc<SelectionSnapshot>>,
    /// The number under which the run is recorded.
    pub number: Option<u64>,
    /// The reports and the expected files that the run has written.
    pub written: Vec<PathBuf>,
}

impl RunRecord {
    pub(super) fn new(finished: Finished) -> Self {
        Self {
            end: finished.end,
            error: None,
            reports: Vec::new(),
            snapshot: None,
            number: finished.number,
            written: finished.written,
        }
    }

    /// Returns what the run amounts to, with the exit code of the process.
    pub fn conclusion(&self) -> Conclusion {
        self.end.conclusion()
    }
}

/// Why a run could not start, or broke off.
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
    Program(#[from] ProgramError),
    /// The process has no descriptor or thread left.
    #[error("cannot catch signals: {0}")]
    Signals(#[source] Arc<io::Error>),
    /// The process has no thread left.
    #[error("cannot start a thread for listing: {0}")]
    Thread(#[source] io::Error),
    /// The process has too few descriptors for a test.
    #[error(transparent)]
    Slots(#[from] TooFewDescriptors),
    /// The settings of other machines cannot be followed.
    #[error(transparent)]
    Executors(#[from] ExecutorsError),
    /// Only other machines can run some tests, and there are none.
    #[error(transparent)]
    NoExecutors(#[from] NoExecutors),
    /// The actors have broken the run off.
    #[error(transparent)]
    Actors(#[from] flotilla_actors::RunError),
}

impl RunError {
    /// Tells errors that the user can mend on the command line from those of the tree or the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Plan(error) => error.exit_code(),
            Self::Report(error) => error.exit_code(),
            Self::Executors(_) | Self::NoExecutors(_) => ExitCode::Usage,
            Self::Program(_)
            | Self::Signals(_)
            | Self::Thread(_)
            | Self::Slots(_)
            | Self::Actors(_) => ExitCode::Broken,
        }
    }
}

/// What ends a run before its first test.
#[derive(Debug)]
pub enum Stop {
    /// A signal with this meaning.
    Signal(StopReason),
    /// An error.
    Error(RunError),
}

impl<E: Into<RunError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// Prints an error that ends a command.
pub fn tell_error(error: &dyn std::fmt::Display) {
    let text = error.to_string();
    let hint = if flotilla_os::is_about_thread_limit(&text) {
        flotilla_os::THREAD_LIMIT
    } else {
        ""
    };
    notice!("runner: {text}{hint}");
}
