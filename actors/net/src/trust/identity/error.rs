//! Errors of the identity and the files on disk.

use std::io;
use std::path::PathBuf;

use flotilla_messages::Fingerprint;
use flotilla_messages::fingerprint::KeyError;
use flotilla_messages::statement::{MAX_APPROVALS, StatementError};

/// Why the home directory, or a key file that a user named, cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    /// The operating system reports an error.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        /// The operation that failed, as a verb.
        doing: &'static str,
        /// The file or directory that it was tried on.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// There is no identity yet.
    #[error("cannot read {}: there is no identity yet; create one with `peerd setup`", .0.display())]
    NoIdentity(PathBuf),
    /// The private key is accessible to other users.
    #[error("cannot use {}: its mode {mode:04o} lets others read it; if nobody has, run `chmod 600` on it", path.display())]
    Exposed {
        /// The key file.
        path: PathBuf,
        /// The permission bits of the file.
        mode: u32,
    },
    /// Other users can write to the directory, so they could add approvals or replace the key.
    #[error("cannot use {}: its mode {mode:04o} lets others write to it; run `chmod go-w` on it", path.display())]
    Writable {
        /// The directory.
        path: PathBuf,
        /// The permission bits of the directory.
        mode: u32,
    },
    /// The private key belongs to another user.
    #[error("cannot use {}: it belongs to another user", .0.display())]
    OtherOwner(PathBuf),
    /// A symbolic link, a directory or a pipe.
    #[error("cannot use {}: not a regular file", .0.display())]
    NotAFile(PathBuf),
    /// The file is larger than any valid one.
    #[error("cannot use {}: it has more than {limit} bytes", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// Maximum size of such a file, in bytes.
        limit: usize,
    },
    /// The identity file does not contain an unencrypted Ed25519 private key.
    #[error("cannot use {}: not an unencrypted Ed25519 private key in PKCS#8 PEM form", .0.display())]
    NoPrivateKey(PathBuf),
    /// The file does not contain a valid public key.
    #[error("cannot use {}: {why} in PEM form", path.display())]
    NoPublicKey {
        /// The file.
        path: PathBuf,
        /// What is wrong with the content.
        why: KeyError,
    },
    /// The file contains a private key instead of a public one.
    #[error("cannot use {}: this is a private key, which must stay with its owner; use the other machine's trusted/FINGERPRINT.pem", .0.display())]
    PrivateKeyGiven(PathBuf),
    /// The fingerprint in the file name is not the fingerprint of the key in the file.
    #[error("cannot use {}: it holds the key {key}", path.display())]
    OtherKey {
        /// The file.
        path: PathBuf,
        /// The fingerprint of the key in the file.
        key: Fingerprint,
    },
    /// The file for a daemon's ports has some other content.
    #[error("cannot use {}: not written by a daemon: {why}", path.display())]
    NoPorts {
        /// The file.
        path: PathBuf,
        /// What is wrong with the content.
        why: String,
    },
    /// There are more approvals than a statement can hold.
    #[error("cannot use {}: it approves more than {MAX_APPROVALS} keys", .0.display())]
    TooMany(PathBuf),
    /// The statement cannot be signed.
    #[error("cannot sign: {0}")]
    Statement(#[from] StatementError),
    /// The system provides no randomness for a key.
    #[error("cannot create a key: {0}")]
    Random(getrandom::Error),
}

/// Why a text is not a public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPublicKey {
    /// The text contains a private key, which its owner must keep secret.
    #[error("a private key")]
    Private,
    /// The text is something else.
    #[error(transparent)]
    Other(#[from] KeyError),
}

impl HomeError {
    /// Returns a closure for `map_err` that adds the operation and the path to a system error.
    pub(super) fn io(
        doing: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io {
            doing,
            path,
            source,
        }
    }
}
