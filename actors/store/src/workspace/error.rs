//! The errors of a workspace.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::inputs::{Digest, SurveyError};

use crate::blobs::{BlobError, Fault};

/// Why a workspace cannot be laid out or updated. The next update repairs whatever was left incomplete.
#[derive(Debug, thiserror::Error)]
pub enum WorkspaceError {
    /// The system refuses an operation.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb for the message.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The disk has no room, or the user's quota is used up.
    #[error("cannot {doing} {}: {source}; free some space on that disk", path.display())]
    DiskFull {
        /// The operation, as a verb for the message.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another process, or another job of this process, uses the workspace.
    #[error("cannot use {}: it is in use", .0.display())]
    Locked(PathBuf),
    /// The tree exceeds its limits or breaks its rules.
    #[error("cannot create a workspace: {0}")]
    Tree(#[from] SurveyError),
    /// The tree states a wrong size for a blob, and could get past the limits that way.
    #[error(
        "cannot create a workspace: the tree lists blob {digest} with {claimed} bytes, but it has {actual}"
    )]
    Size {
        /// The blob's digest.
        digest: Digest,
        /// The size that the tree states, in bytes.
        claimed: u64,
        /// The size that the blob has, in bytes.
        actual: u64,
    },
    /// The blob store reports an error.
    #[error("cannot create a workspace: {0}")]
    Blob(#[from] BlobError),
    /// Blobs are not in the store, or are damaged there. They must be fetched before the update is tried again.
    #[error("cannot create a workspace: {} blobs are missing", .0.len())]
    Missing(Vec<Digest>),
}

impl WorkspaceError {
    /// Returns whose fault the error is. Missing blobs count as this machine's fault.
    pub fn fault(&self) -> Fault {
        match self {
            Self::Tree(_) | Self::Size { .. } => Fault::Sender,
            Self::Blob(error) => error.fault(),
            Self::Io { .. } | Self::DiskFull { .. } | Self::Locked(_) | Self::Missing(_) => {
                Fault::Infrastructure
            }
        }
    }

    /// Converts an error of the system; for `map_err`.
    pub(super) fn io<E: Into<io::Error>>(
        doing: &'static str,
        path: &Path,
    ) -> impl FnOnce(E) -> Self {
        move |source| {
            let source = source.into();
            let path = path.to_owned();
            match source.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::DiskFull {
                    doing,
                    path,
                    source,
                },
                _ => Self::Io {
                    doing,
                    path,
                    source,
                },
            }
        }
    }
}
