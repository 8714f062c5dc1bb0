//! Why inputs cannot be sent. Tests that need them run on this machine.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::inputs::{Digest, DirectoryError, NameError, PackError};

/// Why a selection cannot be made into a tree.
#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    /// A file or directory cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A path of the selection is absolute, contains `..`, or is empty where a name is needed.
    #[error("cannot send {}: not a path below the root", .0.display())]
    Outside(PathBuf),
    /// A link that another machine cannot follow.
    #[error("cannot send {}: it links to {}, which is outside {}", path.display(), target.display(), root.display())]
    Leaves {
        /// The link.
        path: PathBuf,
        /// The link's target.
        target: PathBuf,
        /// The directory that must contain the target.
        root: PathBuf,
    },
    /// A pipe, a socket or a device.
    #[error("cannot send {}: not a file, a directory or a link", .0.display())]
    Special(PathBuf),
    /// The file is being written, for example by a build that is still in progress.
    #[error("cannot send {}: it changed while it was being read", .0.display())]
    Changes(PathBuf),
    /// Two different entries have the same place.
    #[error("cannot send {}: another input has the same path", .0.display())]
    Conflict(PathBuf),
    /// A name that a tree cannot contain.
    #[error("cannot send {}: {source}", path.display())]
    Name {
        /// The path with the name.
        path: PathBuf,
        /// What is wrong with the name.
        source: NameError,
    },
    /// A directory that a tree cannot contain.
    #[error("cannot send {}: {source}", path.display())]
    Directory {
        /// The directory's place in the tree.
        path: PathBuf,
        /// What is wrong with the directory.
        source: DirectoryError,
    },
}

impl ScanError {
    /// Converts an error of the system; for `map_err`.
    pub(super) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }
}

/// Why a blob cannot be sent. The tree no longer matches the disk and must be scanned again.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file's content is not what was scanned.
    #[error("cannot send {}: it has changed since the run began", .0.display())]
    Changed(PathBuf),
    /// The peer requests a blob that it was not offered.
    #[error("cannot send blob {0}: it is not in the tree")]
    NotInTree(Digest),
    /// A pack cannot be made.
    #[error("cannot send: {0}")]
    Pack(#[from] PackError),
}

impl SendError {
    /// Converts an error of reading a file. If the file ends too early, it has changed.
    pub(super) fn reading(path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::UnexpectedEof => Self::Changed(path),
            _ => Self::Io { path, source },
        }
    }
}
