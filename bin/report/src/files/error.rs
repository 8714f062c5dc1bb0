//! The error of all reports that go to files.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::{ExitCode, Omission};

/// Why a report cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// The system does not allow it.
    #[error("cannot write {}: {source}", path.display())]
    System {
        /// The file, as it was named.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another report goes to the same file.
    #[error("cannot write two reports to one file: {} and {}", first.display(), second.display())]
    Shared {
        /// The file, as it was named for the first report ...
        first: PathBuf,
        /// ... and for the second one.
        second: PathBuf,
    },
    /// The file is what the text says, and no report.
    #[error("will not write to '{}': it is {}", .0.display(), .1)]
    OwnFile(PathBuf, String),
    /// The name was probably meant for something else, for this reason.
    #[error("will not write to '{}': {}", .0.display(), .1)]
    WrongName(PathBuf, &'static str),
    /// The name of the file of `--write-expectations` stands for another format than that of a plain list.
    #[error(
        "--write-expectations writes a plain list, but {} would be read in another format; use a name such as known.txt",
        .0.display()
    )]
    NoListName(PathBuf),
    /// The file of `--write-expectations` is one of `--expectations`, in another form than the list that is written.
    #[error(
        "cannot write a plain list to {}: --expectations would read it in another format; choose another \
         name, such as known.txt",
        .0.display()
    )]
    OtherForm(PathBuf),
    /// `--write-expectations` has no file, and the usual one is not among `--expectations`.
    #[error(
        "will not replace {}, which this run does not read; add it to `expectations` in runner.toml, or name a file",
        .0.display()
    )]
    UnreadList(PathBuf),
}

impl ReportError {
    /// Creates an error from the system's error for this file or directory.
    pub fn new(path: &Path, source: io::Error) -> Self {
        Self::System {
            path: path.to_owned(),
            source,
        }
    }

    /// Tells a mistake on the command line from a fault of the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::System { .. } => ExitCode::Broken,
            Self::Shared { .. }
            | Self::OwnFile(..)
            | Self::WrongName(..)
            | Self::NoListName(_)
            | Self::OtherForm(_)
            | Self::UnreadList(_) => ExitCode::Usage,
        }
    }

    /// Returns what a run lacks because of this error.
    pub(super) fn omission(&self) -> Omission {
        let reason = match self {
            Self::System { path, source } => {
                format!("{} could not be written: {source}", path.display())
            }
            refusal => refusal.to_string(),
        };
        Omission {
            reason,
            exit_code: self.exit_code(),
        }
    }
}
