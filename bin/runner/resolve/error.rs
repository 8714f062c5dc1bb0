//! Why a command line has no request.

use std::io;
use std::path::PathBuf;

use flotilla_messages::ExitCode;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_run::tree::engines::NoGoogleTest;
use flotilla_suites::OwnRunnerError;

use crate::options::ConfigError;

/// Why a command line has no request.
#[derive(Debug, thiserror::Error)]
pub enum ResolveError {
    #[error("cannot open the tree {}: {}", .0.display(), .1)]
    Root(PathBuf, #[source] io::Error),
    #[error(
        "no test tree in this directory or above it\n    \
         to set up your own project: runner init\n    \
         for a checkout of V8, Node.js or test262 elsewhere: runner --root DIR"
    )]
    NoRoot,
    #[error(transparent)]
    NoGoogleTest(#[from] NoGoogleTest),
    #[error("TESTS lead into a second checkout of test262, {}; a run can have only one", .0.display())]
    SecondCheckout(PathBuf),
    #[error("the root of the tree now seems to be {}; start runner again if that is right", .0.display())]
    MovedRoot(PathBuf),
    #[error(transparent)]
    Foreign(#[from] ForeignTree),
    #[error(transparent)]
    Distrust(#[from] DistrustError),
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
    #[error("{}", OwnRunnerError::Untrusted)]
    UntrustedRunner,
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
            Self::Foreign(_) | Self::UntrustedRunner => ExitCode::Broken,
            Self::Root(..)
            | Self::NoRoot
            | Self::NoGoogleTest(_)
            | Self::SecondCheckout(_)
            | Self::MovedRoot(_)
            | Self::Config(_)
            | Self::EmptyName(_)
            | Self::NotText(_)
            | Self::Shard { .. }
            | Self::Distrust(_)
            | Self::Refused(_)
            | Self::NotVerifiable(_) => ExitCode::Usage,
        }
    }
}

/// Why a command is refused with `--sandbox` or `--untrusted-tree`.
#[derive(Debug, thiserror::Error)]
pub enum DistrustError {
    #[error(
        "PATH has '{}', so the tree could replace git or ssh; with --sandbox or --untrusted-tree, remove that from PATH",
        .0.display()
    )]
    Path(PathBuf),
    #[error(
        "{} leads through a link of the tree, to {}; with --sandbox or --untrusted-tree, name the target if you mean it",
        .named.display(),
        untrusted_text(.target.as_os_str().as_encoded_bytes(), LONG)
    )]
    Link { named: PathBuf, target: PathBuf },
    #[error(
        "the tree seems to begin at {}, which is not in this checkout, and tests could change all of it; with --sandbox or \
         --untrusted-tree, name the tree with --root",
        untrusted_text(.0.as_os_str().as_encoded_bytes(), LONG)
    )]
    RootAbove(PathBuf),
    #[error(
        "{} is relative to a directory that tests can move; with --sandbox, write it without '..', or run this in the root",
        .0.display()
    )]
    Climbs(PathBuf),
    #[error("cannot open the tree: {0}")]
    Open(#[from] io::Error),
}

/// A part of a tree that belongs to neither the user nor root.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot use the tree that was found: {} belongs to another user (uid {uid}); if you trust it, pass --root {}",
    path.display(),
    String::from_utf8_lossy(&flotilla_messages::shell_words::word(root))
)]
pub struct ForeignTree {
    /// The root that was found.
    pub root: PathBuf,
    /// The file or directory.
    pub path: PathBuf,
    /// The file's owner.
    pub uid: u32,
}
