//! The error type for reports that are written to files.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::{ExitCode, RunOmission};
use flotilla_suites::expectations::update::ListUpdateError;

/// An error writing a report.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// An I/O error.
    #[error("cannot write {}: {source}", path.display())]
    System {
        /// The path as the user specified it.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The run to compare with cannot be opened.
    #[error("--against: {0}")]
    EarlierRun(#[from] crate::record::RecordError),
    /// Two reports have the same destination.
    #[error("cannot write two reports to one file: {} and {}", first.display(), second.display())]
    Shared {
        /// The path specified for the first report.
        first: PathBuf,
        /// The path specified for the second report.
        second: PathBuf,
    },
    /// The file must not be overwritten by a report. The string describes what it is.
    #[error("will not write to '{}': it is {}", .0.display(), .1)]
    ProtectedFile(PathBuf, String),
    /// The name was probably intended for something else. The string explains why.
    #[error("will not write to '{}': {}", .0.display(), .1)]
    SuspiciousName(PathBuf, &'static str),
    /// The file name given to `--write-expectations` implies a format other than a plain list.
    #[error(
        "--write-expectations writes a plain list, but {} would be read in another format\nhelp: use a name such as known.txt",
        .0.display()
    )]
    NotPlainListName(PathBuf),
    /// The `--write-expectations` list cannot be updated.
    #[error("cannot update {}: {}", .0.display(), .1)]
    List(PathBuf, #[source] Box<ListUpdateError>),
    /// Another of the run's lists cannot be read.
    #[error("cannot read {}: {}\nhelp: the run used that list too, so the update depends on it", .0.display(), .1)]
    OtherList(PathBuf, #[source] io::Error),
    /// A replayed run had a list that a log must not refer to.
    #[error(
        "cannot update a list from this log: the run also used {0}, which is outside the project"
    )]
    OutsideList(String),
    /// A file that only a log names is not a valid list.
    #[error(
        "cannot update a list from this log: the run also used {0}, which is invalid or has a conflict"
    )]
    InvalidLoggedList(String),
}

impl ReportError {
    /// Wraps an I/O error for the given file or directory.
    pub fn new(path: &Path, source: io::Error) -> Self {
        Self::System {
            path: path.to_owned(),
            source,
        }
    }

    /// Returns the exit code, which distinguishes usage errors from I/O errors.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::System { .. } | Self::List(..) | Self::InvalidLoggedList(_) => ExitCode::Broken,
            Self::Shared { .. }
            | Self::ProtectedFile(..)
            | Self::SuspiciousName(..)
            | Self::NotPlainListName(_)
            | Self::OutsideList(_)
            | Self::EarlierRun(_)
            | Self::OtherList(..) => ExitCode::Usage,
        }
    }

    /// Converts this error into an omission for the run's conclusion.
    pub(super) fn omission(&self) -> RunOmission {
        let reason = match self {
            Self::System { path, source } => {
                format!("{} could not be written: {source}", path.display())
            }
            Self::List(path, _) => format!("{} could not be updated", path.display()),
            other => other.to_string(),
        };
        RunOmission::new(reason, self.exit_code()).with_whole_score()
    }
}
