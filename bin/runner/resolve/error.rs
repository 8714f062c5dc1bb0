//! Errors from resolving a command line into a request.

use std::io;
use std::path::PathBuf;

use flotilla_messages::{ExitCode, shell_words};
use flotilla_plan::plan::FetchError;
use flotilla_plan::tree::engines::NotGoogleTestError;

use crate::options::ConfigError;

/// Why a command line cannot be resolved into a request.
#[derive(Debug, thiserror::Error)]
pub enum ResolveError {
    /// `--fetch` has failed.
    #[error("cannot fetch test262: {0}")]
    Fetch(#[from] FetchError),
    #[error("cannot open the checkout {}: {}", .0.display(), .1)]
    Root(PathBuf, #[source] io::Error),
    #[error(
        "no checkout with tests in this directory or above it\n\
         help: to set up your own project, run `runner init`\n\
         help: for a checkout of V8, Node.js or test262 elsewhere, pass --root DIR"
    )]
    NoRoot,
    #[error(transparent)]
    NotGoogleTest(#[from] NotGoogleTestError),
    #[error("TESTS refer to a second checkout of test262, {}; a run can have only one", .0.display())]
    SecondCheckout(PathBuf),
    #[error("the root of the checkout now seems to be {}\nhelp: if that is correct, restart runner", .0.display())]
    MovedRoot(PathBuf),
    /// A file or directory in the checkout belongs to neither the user nor root.
    #[error(
        "cannot use the checkout that was found: {} belongs to another user (uid {uid})\nhelp: if you trust it, pass --root {}",
        path.display(),
        String::from_utf8_lossy(&shell_words::word(root))
    )]
    Foreign {
        root: PathBuf,
        path: PathBuf,
        uid: u32,
    },
    #[error("cannot use {}: another user has put it in a shared directory\nhelp: if you trust it, pass that directory to --root; otherwise run from one of your own", .0.display())]
    Planted(PathBuf),
    #[error(transparent)]
    Config(Box<ConfigError>),
    #[error("{0}: the name of a test is empty\nhelp: check for an unset variable")]
    EmptyName(&'static str),
    #[error("invalid test name {0}: not UTF-8")]
    NotText(String),
    #[error("invalid shard {run} of {count} ({from})")]
    Shard {
        run: String,
        count: String,
        from: &'static str,
    },
    /// The options conflict, for this reason.
    #[error("{0}")]
    Refused(String),
    #[error("verify does not support {0}: the upstream runner has no equivalent")]
    NotVerifiable(&'static str),
}

impl From<ConfigError> for ResolveError {
    fn from(error: ConfigError) -> Self {
        Self::Config(Box::new(error))
    }
}

impl ResolveError {
    /// The exit code, which distinguishes usage errors from problems with the checkout or the
    /// machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Config(error) if matches!(**error, ConfigError::OtherOwner { .. }) => {
                ExitCode::Broken
            }
            Self::Fetch(error) => error.exit_code(),
            Self::Foreign { .. } | Self::Planted(_) => ExitCode::Broken,
            Self::Root(..)
            | Self::NoRoot
            | Self::NotGoogleTest(_)
            | Self::SecondCheckout(_)
            | Self::MovedRoot(_)
            | Self::Config(_)
            | Self::EmptyName(_)
            | Self::NotText(_)
            | Self::Shard { .. }
            | Self::Refused(_)
            | Self::NotVerifiable(_) => ExitCode::Usage,
        }
    }
}
