//! The errors that end `runner` without a conclusion of its tests.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use flotilla_actors::RunError;
use flotilla_history::DatabaseError;
use flotilla_messages::{ExitCode, System};
use flotilla_report::ReportError;
use flotilla_report::record::RecordError;
use flotilla_suites::{EngineError, OpenError, OwnRunnerError, ProductsError};

use crate::options::ConfigError;
use crate::runner::cli::SUBCOMMANDS;
use crate::runner::cli::builds::BuildsError;
use crate::runner::cli::modes::SpecialError;
use crate::runner::cli::node::NodeError;
use crate::runner::cli::selection::TestListError;
use crate::runner::linux::{ExecutorsError, NoPeers, SandboxError};
use crate::runner::session::baseline::BaselineError;
use crate::runner::session::debugger::DebuggerError;
use crate::runner::session::run::TooFewDescriptors;
use crate::runner::tree::change::ChangeError;
use crate::runner::tree::locate::{ForeignTree, is_loose_program};

/// An error that ends the command before any test runs, or that breaks its run off.
#[derive(Debug, thiserror::Error)]
pub enum AppError {
    #[error("cannot open the tree {}: {source}", path.display())]
    Root { path: PathBuf, source: io::Error },
    #[error(
        "no test tree in this directory or above it\n    \
         to set up your own project: runner init\n    \
         for a checkout of V8, Node.js or test262 elsewhere: runner --root DIR"
    )]
    NoRoot,
    #[error("{program} is no GoogleTest binary, as it lacks that library's option names\n    to test it as an engine: --shell {program}\n    to describe its tests: see 'runner help suites'", program = .0.display())]
    NoGoogleTest(PathBuf),
    #[error("TESTS lead into a second checkout of test262, {}; a run can have only one", .0.display())]
    SecondCheckout(PathBuf),
    #[error(transparent)]
    Foreign(#[from] ForeignTree),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{0}")]
    Open(#[from] OpenError),
    #[error("cannot use --filter: {0}")]
    Filter(#[from] flotilla_suites::FilterError),
    #[error("{0}")]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Builds(#[from] BuildsError),
    #[error("cannot test {product}: {source}")]
    Product {
        product: String,
        source: Box<OpenError>,
    },
    #[error("cannot run these together: {0}")]
    Products(#[from] ProductsError),
    #[error(transparent)]
    Special(#[from] SpecialError),
    #[error("--shuffle cannot be used with --order or --no-sorting")]
    TwoOrders,
    #[error("'{0}' is a subcommand and must come first: runner {0} ...")]
    LateSubcommand(String),
    #[error(
        "--write-expectations writes a plain list, but {} would be read in another format; use a name such as known.txt",
        .0.display()
    )]
    NoListName(PathBuf),
    #[error("will not write to '{}': {}", .0.display(), .1)]
    WrongOutput(PathBuf, &'static str),
    #[error("--conformance works only for test262 on any engine, or in a checkout of Node.js")]
    NoConformance,
    #[error("--flaky-from-history needs the history, which --no-history turns off")]
    NoFlakyHistory,
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("invalid shard {run} of {count} ({from})")]
    Shard {
        run: String,
        count: String,
        from: &'static str,
    },
    #[error("{0}")]
    Unmatched(String),
    #[error("{message}")]
    UnknownTests {
        message: String,
        /// The ones of TESTS that match no test.
        names: Vec<String>,
    },
    #[error(transparent)]
    TestList(#[from] TestListError),
    #[error("verify does not take {0}: the tree's own runner has no such thing")]
    NotVerifiable(&'static str),
    #[error(transparent)]
    OwnRunner(#[from] OwnRunnerError),
    #[error("{0}")]
    NoData(String),
    #[error("{0}")]
    Unreadable(String),
    #[error("invalid test name {0}: not UTF-8")]
    NotText(String),
    #[error("cannot find the path of this program: {0}")]
    Program(#[source] io::Error),
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error(transparent)]
    Slots(#[from] TooFewDescriptors),
    #[error("cannot run tests with --local-jobs=0: {0}")]
    NoExecutors(#[source] NoPeers),
    #[error(transparent)]
    Executors(#[from] ExecutorsError),
    #[error("--sandbox works only on Linux")]
    NoSandbox,
    #[error("cannot use --sandbox: {0}")]
    Sandbox(#[from] SandboxError),
    #[error(transparent)]
    Run(#[from] RunError),
    #[error(transparent)]
    Debugger(#[from] DebuggerError),
    #[error(transparent)]
    Baseline(#[from] BaselineError),
    #[error(transparent)]
    Change(#[from] ChangeError),
    #[error("cannot write the list: {0}")]
    List(#[source] io::Error),
    #[error(
        "there was no earlier run of this configuration ({configuration}){}",
        if .others.is_empty() {
            ": run the tests first".to_owned()
        } else {
            format!("\n    the history has runs of: {}", .others.join("; "))
        }
    )]
    NoRuns {
        configuration: String,
        /// The configurations that the history has.
        others: Vec<String>,
    },
    #[error("--rerun-failed and failed(last) need the history, and --no-history is set")]
    NoHistory,
    #[error("runs are not recorded: found neither a build nor a cache directory")]
    NoRecords,
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(
        "no test failed in {0}, but it ended early, and its log does not name the tests that did not run"
    )]
    UnknownRest(String),
    #[error("{0}: the name of a test is empty; is a variable unset?")]
    EmptyName(&'static str),
    #[error("cannot read the history: {0}")]
    History(#[from] DatabaseError),
    #[error("cannot catch signals: {0}")]
    Signals(#[source] io::Error),
}

impl AppError {
    /// Explains the error by what the tree does not know: the subcommands, and `--shell` and TESTS as they were typed.
    pub fn explained(self, shell: Option<&str>, tests: &[OsString]) -> Self {
        if (matches!(self, Self::NoRoot) || !self.unknown_names().is_empty())
            && let Some(program) = tests.iter().find(|word| is_loose_program(Path::new(word)))
        {
            return Self::NoGoogleTest(program.into());
        }
        let is_missing_name = |path: &Path| {
            shell.is_some_and(|name| {
                !name.contains(std::path::is_separator)
                    && std::path::absolute(name).is_ok_and(|own| System::HOST.program(&own) == path)
            }) && !path.exists()
        };
        match self {
            Self::Open(OpenError::UnknownSuite { name, .. })
                if SUBCOMMANDS.contains(&name.as_str()) =>
            {
                Self::LateSubcommand(name)
            }
            Self::Engine(EngineError::Unusable { path, suites, .. }) if is_missing_name(&path) => {
                let path = shell.unwrap_or_default().into();
                let reason = "was not found in PATH".into();
                Self::Engine(EngineError::Unusable {
                    path,
                    reason,
                    suites,
                })
            }
            other => other,
        }
    }

    /// Returns the suites or tests that the error is about, if it is that they do not exist.
    pub fn unknown_names(&self) -> &[String] {
        let open = match self {
            Self::UnknownTests { names, .. } => return names,
            Self::Open(error) => error,
            Self::Product { source, .. } => source,
            _ => return &[],
        };
        match open {
            OpenError::UnknownSuite { name, .. }
            | OpenError::UnsupportedSuite { name, .. }
            | OpenError::NoMatch { pattern: name, .. } => std::slice::from_ref(name),
            _ => &[],
        }
    }

    /// Tells errors that the user can mend on the command line from those of the tree or the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Open(error) => error.exit_code(),
            Self::Product { source, .. } => source.exit_code(),
            Self::Builds(BuildsError::Missing { .. }) => ExitCode::Broken,

            Self::Debugger(error) => error.exit_code(),
            Self::List(_)
            | Self::Program(_)
            | Self::Slots(_)
            | Self::Sandbox(_)
            | Self::Run(_)
            | Self::Foreign(_)
            | Self::Config(ConfigError::OtherOwner { .. })
            | Self::NoData(_)
            | Self::OwnRunner(_)
            | Self::Node(NodeError::TempDir { .. })
            | Self::Unreadable(_)
            | Self::Engine(_)
            | Self::History(_)
            | Self::Signals(_) => ExitCode::Broken,
            _ => ExitCode::Usage,
        }
    }
}
