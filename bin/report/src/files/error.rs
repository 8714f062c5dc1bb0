//! The error type for reports that are written to files.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::{ExitCode, Omission};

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
    /// The `--write-expectations` file is also passed to `--expectations`, which reads it in a
    /// different format.
    #[error(
        "cannot write a plain list to {}: --expectations would read it in another format\nhelp: choose another \
         name, such as known.txt",
        .0.display()
    )]
    ConflictingFormat(PathBuf),
    /// `--write-expectations` was given no file, and the default file is not among
    /// `--expectations`.
    #[error(
        "will not replace {}, which this run does not read\nhelp: add it to `expectations` in runner.toml, or specify a file",
        .0.display()
    )]
    UnreadList(PathBuf),
    /// Replacing the `--write-expectations` file would lose the line with this 1-based number.
    #[error(
        "will not replace {}: line {} has a comment, rule or flaky outcome that would be lost\nhelp: write to a new \
         file, or update this one by running the tests with it as --expectations",
        .0.display(), .1
    )]
    EditedList(PathBuf, usize),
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
            Self::System { .. } => ExitCode::Broken,
            Self::Shared { .. }
            | Self::ProtectedFile(..)
            | Self::SuspiciousName(..)
            | Self::NotPlainListName(_)
            | Self::ConflictingFormat(_)
            | Self::EditedList(..)
            | Self::UnreadList(_) => ExitCode::Usage,
        }
    }

    /// Converts this error into an omission for the run's conclusion.
    pub(super) fn omission(&self) -> Omission {
        let reason = match self {
            Self::System { path, source } => {
                format!("{} could not be written: {source}", path.display())
            }
            other => other.to_string(),
        };
        Omission {
            reason,
            exit_code: self.exit_code(),
        }
    }
}
