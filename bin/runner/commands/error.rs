//! Why a command failed, apart from runs, which have records.

use std::io;
use std::path::PathBuf;

use flotilla_history::DatabaseError;
use flotilla_messages::ExitCode;
use flotilla_report::record::RecordError;
use flotilla_report::{Console, ReportError};
use flotilla_run::linux::ExecutorsError;
use flotilla_run::request::ProgramError;
use flotilla_run::slots::TooFewDescriptors;
use flotilla_run::{PlanError, tell_error};
use flotilla_suites::{OpenError, OwnRunnerError};

use crate::manual::PagesError;
use crate::runner::resolve::{Refusal, ResolveError};

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Resolve(Box<ResolveError>),
    #[error(transparent)]
    Plan(Box<PlanError>),
    /// The error of one command, with its exit code.
    #[error("{0}")]
    Own(#[source] Box<dyn std::error::Error + Send + Sync>, ExitCode),
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error(transparent)]
    Slots(#[from] TooFewDescriptors),
    #[error(transparent)]
    Executors(#[from] ExecutorsError),
    #[error(transparent)]
    OwnRunner(#[from] OwnRunnerError),
    #[error("cannot catch signals: {0}")]
    Signals(#[source] io::Error),
    #[error(transparent)]
    Pages(#[from] PagesError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error("{0} is already a file: only recorded runs can be exported")]
    NotRecorded(String),
    #[error(
        "a run of several configurations has no single score\nhelp: replay the run of one configuration, or merge only its shards"
    )]
    ScoreOfMatrix,
    #[error("no recorded runs: this directory is not in a test tree; name one with --root")]
    NoTree,
    #[error("cannot read the history: {0}")]
    Database(#[from] DatabaseError),
    #[error("no history: {0} has no runs of this tree")]
    NoHistory(String),
    #[error("no history of this configuration ({wanted}); available: {known}")]
    Configuration { wanted: String, known: String },
    #[error("--exclude and --filter do not work on the history: use TESTS")]
    Narrowed,
    /// What was asked about does not exist; the text says what does.
    #[error("{0}")]
    NoMatch(String),
    #[error("cannot write the list: {0}")]
    List(#[source] io::Error),
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
    #[error("{} exists, and is left as it is", .0.display())]
    Exists(PathBuf),
    #[error("cannot write {}: {}", .0.display(), .1)]
    Create(PathBuf, #[source] io::Error),
    #[error("this is a checkout of {0}, which needs no runner.toml; see 'runner help {0}'")]
    NoProject(&'static str),
    #[error(
        "found no engine, no test262 and no GoogleTest binary here\n    \
         build the project first, or name your engine with --shell PATH\n    \
         for other tests, see 'runner help suites'"
    )]
    NothingFound,
}

impl From<ResolveError> for CommandError {
    fn from(error: ResolveError) -> Self {
        Self::Resolve(Box::new(error))
    }
}

impl From<Refusal> for CommandError {
    fn from(refusal: Refusal) -> Self {
        refusal.error.into()
    }
}

impl From<PlanError> for CommandError {
    fn from(error: PlanError) -> Self {
        Self::Plan(Box::new(error))
    }
}

impl From<OpenError> for CommandError {
    fn from(error: OpenError) -> Self {
        PlanError::from(error).into()
    }
}

impl CommandError {
    /// Tells whether another command line may help.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Resolve(error) => error.exit_code(),
            Self::Plan(error) => error.exit_code(),
            Self::Own(_, code) => *code,
            Self::Report(error) => error.exit_code(),
            Self::Record(RecordError::Write(..))
            | Self::Program(_)
            | Self::Slots(_)
            | Self::OwnRunner(_)
            | Self::Signals(_)
            | Self::Pages(_)
            | Self::Database(_)
            | Self::List(_)
            | Self::Output(_)
            | Self::Create(..) => ExitCode::Broken,
            Self::Record(_)
            | Self::Executors(_)
            | Self::NotRecorded(_)
            | Self::NoTree
            | Self::NoHistory(_)
            | Self::Configuration { .. }
            | Self::Narrowed
            | Self::NoMatch(_)
            | Self::Exists(_)
            | Self::NoProject(_)
            | Self::ScoreOfMatrix
            | Self::NothingFound => ExitCode::Usage,
        }
    }
}

/// Returns the exit code of a command, after printing its error if it has one.
pub fn exit_code(result: Result<ExitCode, CommandError>) -> ExitCode {
    match result {
        Ok(code) => code,
        // The reader has closed the pipe, as `head` does.
        Err(CommandError::List(error) | CommandError::Output(error))
            if error.kind() == io::ErrorKind::BrokenPipe =>
        {
            ExitCode::Success
        }
        Err(CommandError::Plan(error)) if matches!(*error, PlanError::NothingToRerun) => {
            Console::monochrome().line(&error.to_string());
            error.exit_code()
        }
        Err(error) => {
            tell_error(&error);
            error.exit_code()
        }
    }
}
