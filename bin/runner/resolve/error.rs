//! Why a command line has no request.

use std::io;
use std::path::PathBuf;

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{ExitCode, shell_words};
use flotilla_run::tree::engines::NoGoogleTest;

use crate::options::ConfigError;

/// Why a command line has no request.
#[derive(Debug, thiserror::Error)]
pub enum ResolveError {
    #[error("cannot open the tree {}: {}", .0.display(), .1)]
    Root(PathBuf, #[source] io::Error),
    #[error("no test tree in this directory{}", if *.is_sandboxed {
        ", and --sandbox does not look above it\nhelp: run this in the root of the checkout, or name that with --root"
    } else {
        " or above it\n    to set up your own project: runner init\n    \
         for a checkout of V8, Node.js or test262 elsewhere: runner --root DIR"
    })]
    NoRoot { is_sandboxed: bool },
    #[error(transparent)]
    NoGoogleTest(#[from] NoGoogleTest),
    #[error("TESTS lead into a second checkout of test262, {}; a run can have only one", .0.display())]
    SecondCheckout(PathBuf),
    #[error("the root of the tree now seems to be {}; start runner again if that is right", .0.display())]
    MovedRoot(PathBuf),
    #[error(transparent)]
    Foreign(#[from] ForeignTree),
    #[error(
        "{} leads outside the sandbox\nhelp: to let the tests read it, pass --inputs {}",
        untrusted_text(.path.as_os_str().as_encoded_bytes(), LONG),
        untrusted_text(shell_words::word(.target), LONG)
    )]
    Hidden { path: PathBuf, target: PathBuf },
    #[error(transparent)]
    Config(Box<ConfigError>),
    #[error("{0}: the name of a test is empty; is a variable unset?")]
    EmptyName(&'static str),
    #[error("invalid test name {0}: not UTF-8")]
    NotText(String),
    #[error("invalid shard {run} of {count} ({from})")]
    Shard {
        run: String,
        count: String,
        from: &'static str,
    },
    /// The options cannot be followed together, for this reason.
    #[error("{0}")]
    Refused(String),
    #[error("verify does not take {0}: the tree's own runner has no such thing")]
    NotVerifiable(&'static str),
}

impl From<ConfigError> for ResolveError {
    fn from(error: ConfigError) -> Self {
        Self::Config(Box::new(error))
    }
}

impl ResolveError {
    /// Tells errors that the user can mend on the command line from those of the tree or the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Config(error) if matches!(**error, ConfigError::OtherOwner { .. }) => {
                ExitCode::Broken
            }
            Self::Foreign(_) => ExitCode::Broken,
            Self::Root(..)
            | Self::NoRoot { .. }
            | Self::NoGoogleTest(_)
            | Self::SecondCheckout(_)
            | Self::MovedRoot(_)
            | Self::Config(_)
            | Self::EmptyName(_)
            | Self::NotText(_)
            | Self::Shard { .. }
            | Self::Hidden { .. }
            | Self::Refused(_)
            | Self::NotVerifiable(_) => ExitCode::Usage,
        }
    }
}

/// A part of a tree that belongs to neither the user nor root.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot use the tree that was found: {} belongs to another user (uid {uid}); if you trust it, pass --root {}",
    path.display(),
    String::from_utf8_lossy(&shell_words::word(root))
)]
pub struct ForeignTree {
    /// The root that was found.
    pub root: PathBuf,
    /// The file or directory.
    pub path: PathBuf,
    /// The file's owner.
    pub uid: u32,
}
