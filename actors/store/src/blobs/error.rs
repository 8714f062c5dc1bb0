//! The errors of a blob store.

use std::io;
use std::path::PathBuf;

use flotilla_messages::inputs::Digest;

/// Who caused an error, which decides how to react.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The sender's fault: its connection is no longer usable.
    Sender,
    /// The fault of this machine, an infrastructure failure. The tests run elsewhere.
    Infrastructure,
}

/// Why a blob cannot be stored or read. The store stays as it was, and never holds a blob that does not match its
/// digest.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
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
    /// The store's limit is too low for everything that is in use at once.
    #[error(
        "cannot keep a blob of {size} bytes: the store is limited to {limit} bytes, of which {pinned} are in use"
    )]
    NoRoom {
        /// The size of the file in bytes.
        size: u64,
        /// The store's limit in bytes.
        limit: u64,
        /// The number of bytes that cannot be evicted.
        pinned: u64,
    },
    /// Another process has the store open.
    #[error("cannot use {}: in use by another process", .0.display())]
    Locked(PathBuf),
    /// The bytes do not match the digest.
    #[error("blob {claimed} arrived with the content of blob {actual}")]
    NotItsDigest {
        /// The digest that the sender states.
        claimed: Digest,
        /// The digest of the bytes.
        actual: Digest,
    },
    /// A piece does not continue where the previous one ended.
    #[error("received blob {digest} from offset {offset}, expected {expected}")]
    Order {
        /// The blob's digest.
        digest: Digest,
        /// The offset of the piece in bytes.
        offset: u64,
        /// The offset that was expected, in bytes.
        expected: u64,
    },
    /// A piece states another size of the whole blob than the first piece did.
    #[error("blob {digest} was announced with {expected} bytes, then with {total}")]
    Total {
        /// The blob's digest.
        digest: Digest,
        /// The size that this piece states, in bytes.
        total: u64,
        /// The size that the first piece stated, in bytes.
        expected: u64,
    },
    /// More blobs are incomplete than a sender can have that sends them one after the other.
    #[error("more than {0} unfinished blobs")]
    TooManyBegun(usize),
}

impl BlobError {
    /// Returns whose fault the error is.
    pub fn fault(&self) -> Fault {
        match self {
            Self::Io { .. } | Self::DiskFull { .. } | Self::NoRoom { .. } | Self::Locked(_) => {
                Fault::Infrastructure
            }
            Self::NotItsDigest { .. }
            | Self::Order { .. }
            | Self::Total { .. }
            | Self::TooManyBegun(_) => Fault::Sender,
        }
    }

    /// Converts an error of the system; for `map_err`.
    pub(super) fn io(
        doing: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| match source.kind() {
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
