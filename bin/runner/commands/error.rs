//! Errors of commands other than test runs, which report errors through their records.

use std::io;
use std::path::PathBuf;

use flotilla_history::DatabaseError;
use flotilla_messages::ExitCode;
use flotilla_plan::PlanError;
use flotilla_plan::request::CurrentExeError;
use flotilla_plan::slots::TooFewDescriptors;
use flotilla_report::record::RecordError;
use flotilla_report::{Console, ReportError};
use flotilla_run::distributed::ExecutorsError;
use flotilla_run::print_error;
use flotilla_suites::{OpenError, UpstreamRunnerError};

use crate::manual::ManPagesError;
use crate::runner::resolve::{RejectedCommandLine, ResolveError};

/// The exit code when a comparison or a merged run is missing tests: the same as for an interrupted
/// run.
pub const INCOMPLETE: ExitCode = ExitCode::Interrupted;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Resolve(Box<ResolveError>),
    #[error(transparent)]
    Plan(Box<PlanError>),
    /// A command-specific error, with its exit code.
    #[error("{0}")]
    Specific(#[source] Box<dyn std::error::Error + Send + Sync>, ExitCode),
    #[error(transparent)]
    Program(#[from] CurrentExeError),
    #[error(transparent)]
    Slots(#[from] TooFewDescriptors),
    #[error(transparent)]
    Executors(#[from] ExecutorsError),
    #[error(transparent)]
    UpstreamRunner(#[from] UpstreamRunnerError),
    #[error("cannot catch signals: {0}")]
    Signals(#[source] io::Error),
    #[error(transparent)]
    Pages(#[from] ManPagesError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error(
        "a run of several configurations has no single score\nhelp: replay the run of one configuration, or merge only its shards"
    )]
    ScoreOfMatrix,
    #[error(
        "no recorded runs: this directory is not in a checkout\nhelp: specify one with --root; for a merged run, go to the directory of the merge"
    )]
    NoTree,
    #[error("{0}\nhelp: set XDG_CACHE_HOME to a writable directory")]
    NoCache(#[source] RecordError),
    #[error("cannot read the history: {0}")]
    Database(#[from] DatabaseError),
    #[error("no history: {0} has no runs of this checkout")]
    NoHistory(String),
    #[error("no history of this configuration ({wanted}); available: {known}")]
    Configuration { wanted: String, known: String },
    #[error("--exclude and --filter do not work on the history\nhelp: select tests with TESTS")]
    FilteredHistory,
    /// The requested item does not exist; the message lists the alternatives.
    #[error("{0}")]
    NoMatch(String),
    #[error("cannot write the list: {0}")]
    List(#[source] io::Error),
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
    #[error("{} already exists and was not changed; edit or delete it", .0.display())]
    Exists(PathBuf),
    #[error("the engine '{}' does not exist\nhelp: build it first; if it needs arguments, pass them with --extra-flags", .0.display())]
    NoShell(PathBuf),
    #[error("cannot write {}: {}", .0.display(), .1)]
    Create(PathBuf, #[source] io::Error),
    #[error("this is a checkout of {0}, which needs no runner.toml\nhelp: see 'runner help {0}'")]
    NeedsNoInit(&'static str),
    #[error(
        "found no engine, no test262 and no GoogleTest binary here\n\
         help: build the project first, or specify your engine with --shell PATH\n\
         help: for other tests, see 'runner help suites'"
    )]
    NothingFound,
    /// `init` found programs that may be the engine, but cannot choose one. Contains a suggested
    /// command for each candidate.
    #[error(
        "cannot tell which program is the engine, so nothing was written\nhelp: choose it with --shell:\n    {}\n\
         help: if it doesn't run JavaScript, see 'runner help suites'",
        .0.join("\n    ")
    )]
    UnchosenEngine(Vec<String>),
    /// The engine does not run test262, and the project has no other tests.
    #[error(
        "found no test262, WPT or suite.toml here, and the engine does not run JavaScript files\nhelp: to describe your own tests, see 'runner help suites'\nhelp: if the engine needs arguments, pass them with --extra-flags"
    )]
    NoSuites(#[source] Box<PlanError>),
    /// `runs replay --write-expectations` cannot choose a list.
    #[error("specify the list to update: --write-expectations FILE")]
    ListNotNamed,
    /// `runs replay --write-expectations` was used on a matrix.
    #[error(
        "this run merges several configurations, but a list describes one\nhelp: replay the log of one configuration"
    )]
    ListOfMatrix,
    /// `runner diff` was given the run with this name, which has no results.
    #[error(
        "{0} could not start, so it has no results to compare\nhelp: choose two runs from 'runner runs list'"
    )]
    NotStarted(String),
}

impl From<ResolveError> for CommandError {
    fn from(error: ResolveError) -> Self {
        Self::Resolve(Box::new(error))
    }
}

impl From<RejectedCommandLine> for CommandError {
    fn from(refusal: RejectedCommandLine) -> Self {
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
    /// The exit code, which distinguishes usage errors from other failures.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Resolve(error) => error.exit_code(),
            Self::Plan(error) => error.exit_code(),
            Self::Specific(_, code) => *code,
            Self::Report(error) => error.exit_code(),
            Self::Record(RecordError::Write(..))
            | Self::Program(_)
            | Self::Slots(_)
            | Self::UpstreamRunner(_)
            | Self::Signals(_)
            | Self::Pages(_)
            | Self::Database(_)
            | Self::List(_)
            | Self::Output(_)
            | Self::NoCache(_)
            | Self::Create(..) => ExitCode::Broken,
            Self::Record(_)
            | Self::Executors(_)
            | Self::NoTree
            | Self::NoHistory(_)
            | Self::Configuration { .. }
            | Self::FilteredHistory
            | Self::NoMatch(_)
            | Self::Exists(_)
            | Self::NoShell(_)
            | Self::NeedsNoInit(_)
            | Self::ScoreOfMatrix
            | Self::ListOfMatrix
            | Self::ListNotNamed
            | Self::NoSuites(_)
            | Self::UnchosenEngine(_)
            | Self::NothingFound => ExitCode::Usage,
            Self::NotStarted(_) => INCOMPLETE,
        }
    }
}

/// Prints a command's error, if any, and returns its exit code.
pub fn report_and_exit_code(result: Result<ExitCode, CommandError>) -> ExitCode {
    match result {
        Ok(code) => code,
        // The reader has closed the pipe, as `head` does.
        Err(CommandError::List(error) | CommandError::Output(error))
            if error.kind() == io::ErrorKind::BrokenPipe =>
        {
            ExitCode::Success
        }
        Err(CommandError::Plan(error)) if matches!(*error, PlanError::NothingToRerun(_)) => {
            Console::monochrome().line(&error.to_string());
            error.exit_code()
        }
        Err(error) => {
            print_error(&error);
            error.exit_code()
        }
    }
}
