//! Why a request has no plan.

use std::path::PathBuf;

use flotilla_history::DatabaseError;
use flotilla_messages::ExitCode;
use flotilla_report::record::RecordError;
use flotilla_suites::{EngineError, FilterError, OpenError, ProductsError};

use super::baseline::BaselineError;
use super::change::ChangeError;
use crate::request::TestListError;
use crate::tree::builds::BuildsError;
use crate::tree::engines::NoGoogleTest;
use crate::tree::preparation::PreparationError;

/// Why a request has no plan.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The builds cannot be chosen.
    #[error(transparent)]
    Builds(#[from] BuildsError),
    /// The machine lacks what an option needs.
    #[error(transparent)]
    Preparation(#[from] PreparationError),
    /// The tree cannot be opened.
    #[error("{0}")]
    Open(#[from] OpenError),
    /// The tree cannot be opened for this one of several builds.
    #[error("cannot test {0}: {1}")]
    Product(String, #[source] Box<OpenError>),
    /// The builds have too many tests together.
    #[error("cannot run these together: {0}")]
    Products(#[from] ProductsError),
    /// A suite cannot be read, for this reason.
    #[error("{0}")]
    Unreadable(String),
    /// A suite lacks its tests; the text says how to fetch them.
    #[error("{0}")]
    NoData(String),
    /// An engine cannot be started.
    #[error("{0}")]
    Engine(#[from] EngineError),
    /// An expression is invalid.
    #[error("cannot use --filter: {0}")]
    Filter(#[from] FilterError),
    /// The list of tests cannot be used.
    #[error(transparent)]
    TestList(#[from] TestListError),
    /// Some of TESTS or of `--exclude` name no test.
    #[error("{message}")]
    UnknownTests {
        /// A line for each.
        message: String,
        /// Those of TESTS.
        names: Vec<String>,
    },
    /// The names that do not exist are those of a list of tests.
    #[error("{source}\n    --test-list: {}", .places.join("\n    --test-list: "))]
    InList {
        /// What is wrong with them.
        source: Box<PlanError>,
        /// `FILE:LINE: TEST` for each.
        places: Vec<String>,
    },
    /// A name does not exist, and the user has probably meant something else.
    #[error("{source}\nhelp: {help}")]
    WithHelp {
        /// What is wrong with the name.
        source: Box<PlanError>,
        /// What to do instead.
        help: String,
    },
    /// The test is named with a variant that it does not have.
    #[error(
        "no test matches '{0}': it does not run in this variant, or --variants does not select that"
    )]
    NoSuchVariant(String),
    /// One of TESTS is a program, but none with tests.
    #[error(transparent)]
    NoGoogleTest(#[from] NoGoogleTest),
    /// One of TESTS was meant as a subcommand.
    #[error("'{0}' is a subcommand and must come first: runner {0} ...")]
    LateSubcommand(String),
    /// The word after `--write-expectations` was meant as one of TESTS.
    #[error(
        "will not write to '{list}', which names tests; to update the project's list for them, reverse the order: {list} --write-expectations",
        list = .0.display()
    )]
    ListNamesTests(PathBuf),
    /// The tests have no scores.
    #[error(
        "--conformance works only for test262 and WPT on any engine, or in a checkout of Node.js"
    )]
    NoConformance,
    /// The tests have scores of several kinds.
    #[error("--conformance gives the score of one suite: name test262 or wpt")]
    SeveralScores,
    /// The baseline is no build of these tests.
    #[error(transparent)]
    Baseline(#[from] BaselineError),
    /// The named change cannot be read.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// The history is turned off, but asked for flaky tests.
    #[error("--flaky-from-history needs the history, which --no-history turns off")]
    NoFlakyHistory,
    /// The history is turned off, but asked for failed tests.
    #[error("--rerun-failed and failed(last) need the history, and --no-history is set")]
    NoHistory,
    /// The history cannot be read.
    #[error("cannot read the history: {0}")]
    History(#[from] DatabaseError),
    /// The history does not know which tests failed.
    #[error("there was no earlier run of this configuration ({configuration}){}", alternatives(.others))]
    NoRuns {
        /// The configuration of the request.
        configuration: String,
        /// The configurations that the history has.
        others: Vec<String>,
    },
    /// There is no place for records.
    #[error("runs are not recorded: found neither a build nor a cache directory")]
    NoRecords,
    /// The record of an earlier run cannot be read.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The record of this run does not tell what is left to do.
    #[error(
        "no test failed in {0}, but it ended early, and its log does not name the tests that did not run"
    )]
    UnknownRest(String),
    /// The earlier run has left nothing to do. That is no fault.
    #[error("No tests to rerun: none failed when they last ran.")]
    NothingToRerun,
}

fn alternatives(others: &[String]) -> String {
    if others.is_empty() {
        return ": run the tests first".into();
    }
    format!("\n    the history has runs of: {}", others.join("; "))
}

impl PlanError {
    /// Returns the suites or tests that the error is about, if it is that they do not exist.
    pub(super) fn unknown_names(&self) -> &[String] {
        if let Self::UnknownTests { names, .. } = self {
            return names;
        }
        match self.of_opening() {
            Some(
                OpenError::UnknownSuite { name, .. }
                | OpenError::UnsupportedSuite { name, .. }
                | OpenError::NoMatch { pattern: name, .. },
            ) => std::slice::from_ref(name),
            _ => &[],
        }
    }

    /// Whether the request is sound, and only selects no test at present.
    pub fn is_empty_selection(&self) -> bool {
        let is_filtered_out = matches!(
            self.of_opening(),
            Some(OpenError::NothingLeft { .. } | OpenError::NothingFailed)
        );
        is_filtered_out || matches!(self, Self::NothingToRerun)
    }

    fn of_opening(&self) -> Option<&OpenError> {
        match self {
            Self::Open(error) => Some(error),
            Self::Product(_, error) => Some(error),
            _ => None,
        }
    }

    /// Tells errors that the user can mend on the command line from those of the tree or the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::NothingToRerun => ExitCode::Success,
            Self::Builds(error) => error.exit_code(),
            Self::Preparation(error) => error.exit_code(),
            Self::Open(error) => error.exit_code(),
            Self::Product(_, error) => error.exit_code(),
            Self::InList { source, .. } | Self::WithHelp { source, .. } => source.exit_code(),
            Self::Unreadable(_) | Self::NoData(_) | Self::Engine(_) | Self::History(_) => {
                ExitCode::Broken
            }
            Self::ListNamesTests(_)
            | Self::SeveralScores
            | Self::Products(_)
            | Self::Filter(_)
            | Self::TestList(_)
            | Self::UnknownTests { .. }
            | Self::NoSuchVariant(_)
            | Self::NoGoogleTest(_)
            | Self::LateSubcommand(_)
            | Self::NoConformance
            | Self::Baseline(_)
            | Self::Change(_)
            | Self::NoFlakyHistory
            | Self::NoHistory
            | Self::NoRuns { .. }
            | Self::NoRecords
            | Self::Record(_)
            | Self::UnknownRest(_) => ExitCode::Usage,
        }
    }
}
