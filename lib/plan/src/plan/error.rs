//! Errors that prevent a request from being planned.

use std::path::PathBuf;

use flotilla_history::DatabaseError;
use flotilla_messages::{ExitCode, RunOmission};
use flotilla_report::format::clause;
use flotilla_report::record::RecordError;
use flotilla_suites::{BuildMatrixError, EngineError, FilterError, OpenError};

use super::baseline::BaselineError;
use super::change::SourceChangeError;
use super::pins::StaleCheckout;
use crate::request::TestListError;
use crate::tree::builds::BuildsError;
use crate::tree::engines::NotGoogleTestError;
use crate::tree::preparation::PreparationError;

/// An error that prevents a request from being planned.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The builds cannot be selected.
    #[error(transparent)]
    Builds(#[from] BuildsError),
    /// An option requires something that this machine lacks.
    #[error(transparent)]
    Preparation(#[from] PreparationError),
    /// The tree cannot be opened.
    #[error("{0}")]
    Open(#[from] OpenError),
    /// The tree cannot be opened for this build, which is one of several.
    #[error("cannot test {0}: {1}")]
    Product(String, #[source] Box<OpenError>),
    /// The builds have too many tests in total.
    #[error("cannot run these together: {0}")]
    BuildMatrix(#[from] BuildMatrixError),
    /// A suite cannot be read, for this reason.
    #[error("{0}")]
    Unreadable(String),
    /// A suite's tests are missing. The message explains how to fetch them.
    #[error("{0}")]
    NoData(String),
    /// A list would be updated for other tests than the repository's.
    #[error("cannot update the list: {0}")]
    StaleCheckout(#[from] StaleCheckout),
    /// An engine cannot be started.
    #[error("{0}")]
    Engine(#[from] EngineError),
    /// A filter expression is invalid.
    #[error("cannot use --filter: {0}")]
    Filter(#[from] FilterError),
    /// The `--test-list` file cannot be used.
    #[error(transparent)]
    TestList(#[from] TestListError),
    /// Some TESTS or `--exclude` arguments match no test.
    #[error("{message}")]
    UnknownTests {
        /// One line for each unmatched argument.
        message: String,
        /// The unmatched TESTS arguments.
        names: Vec<String>,
    },
    /// The unknown names come from a `--test-list` file, or from the key `tests`.
    #[error("{source}\n    {}", .places.join("\n    "))]
    InList {
        /// The underlying error.
        source: Box<PlanError>,
        /// Each unknown name, with its file and line.
        places: Vec<String>,
    },
    /// A name is unknown, and the user probably meant something else.
    #[error("{source}\nhelp: {help}")]
    WithHelp {
        /// The underlying error.
        source: Box<PlanError>,
        /// What to do instead.
        help: String,
    },
    /// A test was specified with a variant that it does not run in.
    #[error(
        "no test matches '{0}': it does not run in this variant, or --variants does not select it"
    )]
    NoSuchVariant(String),
    /// A TESTS argument is a program that contains no tests.
    #[error(transparent)]
    NotGoogleTest(#[from] NotGoogleTestError),
    /// A TESTS argument was meant as a subcommand.
    #[error("'{0}' is a subcommand and must come first: runner {0} ...")]
    LateSubcommand(String),
    /// The argument after `--write-expectations` was meant as a TESTS argument.
    #[error(
        "will not write to '{list}', which selects tests\nhelp: to update the project's list for them, reverse the order: {list} --write-expectations",
        list = .0.display()
    )]
    ListNamesTests(PathBuf),
    /// A test that fails in only one of the builds would be recorded as flaky.
    #[error(
        "cannot update one list from several builds\nhelp: run one build, chosen with --outdir, or with --arch and --mode"
    )]
    ListOfSeveralBuilds,
    /// Valgrind's report is redirected, and its exit code looks like an ordinary failure.
    #[error(
        "Valgrind's report is redirected, so its errors would look like ordinary failures\nhelp: use --error-exitcode=134, which counts as a crash"
    )]
    HiddenValgrindErrors,
    /// Valgrind would only check the interpreter of this script.
    #[error(
        "Valgrind would not check the programs that {0} starts\nhelp: add --trace-children=yes to its options, or --trace-children=no if that is intended"
    )]
    ValgrindOnScript(String),
    /// The first word of the command prefix is not a program.
    #[error("--command-prefix: cannot start `{0}`: no such program in PATH")]
    MissingPrefix(String),
    /// These paths of reports, of which there is at least one, were meant as TESTS arguments.
    #[error("will not write to '{}', which selects tests\nhelp: the option takes the name of a report file", .0[0].display())]
    ReportsNameTests(Vec<PathBuf>),
    /// The selected tests have no conformance score.
    #[error(
        "--conformance works only for test262 and WPT on any engine, or in a checkout of Node.js"
    )]
    NoConformance,
    /// The selected tests have several kinds of conformance score.
    #[error("--conformance can only score one suite at a time\nhelp: select either test262 or wpt")]
    SeveralScores,
    /// The baseline is not a build for these tests.
    #[error(transparent)]
    Baseline(#[from] BaselineError),
    /// The change given with `--changes` cannot be read.
    #[error(transparent)]
    Change(#[from] SourceChangeError),
    /// Failed tests were requested from the history, but it is disabled.
    #[error("--rerun-failed and failed(last) need the history, and --no-history is set")]
    NoHistory,
    /// The history cannot be read.
    #[error("cannot read the history: {0}")]
    History(#[from] DatabaseError),
    /// The history shows nothing to rerun, but it is not writable, so it may lack recent failures.
    #[error("cannot tell whether tests have failed, since their results are not saved: {0}")]
    StaleHistory(#[source] DatabaseError),
    /// No selected suite has run in this configuration.
    #[error("there was no earlier run of {}this configuration ({configuration}){}", clause("", .suites.as_deref(), " in "), alternatives(.others, .last_command.as_deref()))]
    NoRuns {
        /// The suites that the TESTS arguments specify, if any.
        suites: Option<String>,
        /// The configuration of the request.
        configuration: String,
        /// The other configurations in the history.
        others: Vec<String>,
        /// The command that reruns the last run's failures, if they occurred in another
        /// configuration.
        last_command: Option<String>,
    },
    /// There is nowhere to store run records.
    #[error("runs are not recorded: found neither a build nor a cache directory")]
    NoRecords,
    /// The record of an earlier run cannot be read.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The record of this run does not list the tests that remain to be run.
    #[error(
        "no test failed in {0}, but it ended early, and its log does not list the tests that did not run"
    )]
    UnknownRest(String),
    /// No selected test needs a rerun. This only counts as a failure if there are omissions: tests
    /// that may need a rerun, but that this run cannot include.
    #[error("No tests to rerun{}", what_is_left(.0))]
    NothingToRerun(Vec<RunOmission>),
}

fn what_is_left(omissions: &[RunOmission]) -> String {
    let lines = omissions
        .iter()
        .map(|omission| format!("\nExcluded: {}", omission.reason));
    format!(".{}", String::from_iter(lines))
}

fn alternatives(others: &[String], last_command: Option<&str>) -> String {
    if let Some(command) = last_command {
        return format!("\nhelp: to rerun the last run's failures: {command}");
    }
    if others.is_empty() {
        return "\nhelp: run the tests first".into();
    }
    format!(
        "\n    the history has runs of:\n      {}",
        others.join("\n      ")
    )
}

impl PlanError {
    /// Returns the unknown suites or tests, if that is what the error is about.
    pub(super) fn unknown_names(&self) -> &[String] {
        if let Self::UnknownTests { names, .. } = self {
            return names;
        }
        match self.open_error() {
            Some(
                OpenError::UnknownSuite { name, .. }
                | OpenError::UnsupportedSuite { name, .. }
                | OpenError::NoMatch { pattern: name, .. },
            ) => std::slice::from_ref(name),
            _ => &[],
        }
    }

    /// Whether the request is valid but currently selects no tests.
    pub fn is_empty_selection(&self) -> bool {
        matches!(self.open_error(), Some(OpenError::NothingLeft { .. }))
            || matches!(self, Self::NothingToRerun(_))
    }

    /// Whether the error is that there are no suites to run, and not because any were skipped.
    pub(super) fn has_no_suites(&self) -> bool {
        matches!(self.open_error(), Some(OpenError::NoSuites { why, .. }) if why.is_empty())
    }

    pub(super) fn open_error(&self) -> Option<&OpenError> {
        match self {
            Self::Open(error) => Some(error),
            Self::Product(_, error) => Some(error),
            _ => None,
        }
    }

    /// Returns the exit code, which distinguishes errors that the user can fix on the command line
    /// from problems with the tree or the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::NothingToRerun(omissions) => omissions
                .iter()
                .map(|omission| omission.exit_code)
                .fold(ExitCode::Success, ExitCode::max),
            Self::Builds(error) => error.exit_code(),
            Self::Preparation(error) => error.exit_code(),
            Self::Open(error) => error.exit_code(),
            Self::Product(_, error) => error.exit_code(),
            Self::InList { source, .. } | Self::WithHelp { source, .. } => source.exit_code(),
            Self::Unreadable(_)
            | Self::StaleCheckout(_)
            | Self::NoData(_)
            | Self::Engine(_)
            | Self::StaleHistory(_)
            | Self::History(_) => ExitCode::Broken,
            Self::ListNamesTests(_)
            | Self::ListOfSeveralBuilds
            | Self::HiddenValgrindErrors
            | Self::ValgrindOnScript(_)
            | Self::MissingPrefix(_)
            | Self::ReportsNameTests(_)
            | Self::SeveralScores
            | Self::BuildMatrix(_)
            | Self::Filter(_)
            | Self::TestList(_)
            | Self::UnknownTests { .. }
            | Self::NoSuchVariant(_)
            | Self::NotGoogleTest(_)
            | Self::LateSubcommand(_)
            | Self::NoConformance
            | Self::Baseline(_)
            | Self::Change(_)
            | Self::NoHistory
            | Self::NoRuns { .. }
            | Self::NoRecords
            | Self::Record(_)
            | Self::UnknownRest(_) => ExitCode::Usage,
        }
    }
}
