//! The messages of the input store, and their errors.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{Digest, Pack, SurveyError, Unpacked};
use flotilla_net::link::LinkId;
use flotilla_store::blobs::BlobError;
use flotilla_store::workspace::WorkspaceError;

/// The reason why a job's inputs cannot be provided. Its text reads well after "cannot work for you: ".
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A system call failed.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        /// The operation that was tried.
        doing: &'static str,
        /// The directory that it was tried on.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The blob store failed, or rejected a blob.
    #[error(transparent)]
    Blob(#[from] BlobError),
    /// The workspace cannot be made to match the tree.
    #[error(transparent)]
    Workspace(#[from] WorkspaceError),
    /// The tree is malformed, or exceeds its limits.
    #[error(transparent)]
    Tree(#[from] SurveyError),
    /// The received bytes are not a valid pack.
    #[error(transparent)]
    Pack(#[from] flotilla_messages::inputs::PackError),
    /// A blob arrived that was not requested.
    #[error("received blob {0}, which was not requested")]
    Unasked(Digest),
    /// The size of a blob does not fit its use in the tree.
    #[error("received blob {digest} with {total} bytes, expected {expected}")]
    Total {
        /// The digest of the blob.
        digest: Digest,
        /// The size that the sender states, in bytes.
        total: u64,
        /// The size or the kind that the tree requires.
        expected: String,
    },
    /// The disk is too small for a workspace that needs this many more bytes.
    #[error("not enough disk space for {} MiB of inputs (work.min-free-disk)", .0.div_ceil(1 << 20))]
    TooLarge(u64),
    /// The store is full while other jobs use it. The client may try again.
    #[error("the inputs of other runs fill its store (work.store-limit)")]
    Crowded,
    /// There is no such job.
    #[error("internal error: no job")]
    NoJob,
    /// The store's thread has died.
    #[error("internal error: the input store has stopped")]
    Stopped,
}

/// Returns which blobs of this client's tree are missing. Begins the client's job if it has not begun.
#[derive(Message)]
#[rtype(result = "Result<Lack, StoreError>")]
pub struct SurveyInputs {
    /// The job, by the link of its client.
    pub job: LinkId,
    /// The key of the client.
    pub client: Fingerprint,
    /// The digest of the tree's root directory.
    pub root: Digest,
    /// Whether the answer may be [`Lack::All`].
    pub offers_all: bool,
}

/// What a job lacks.
#[derive(Debug)]
pub enum Lack {
    /// These blobs, as far as its tree is known.
    Blobs(Vec<Digest>),
    /// Everything: the store is empty.
    All,
}

/// Stores a pack whose blobs are all wanted by the job.
#[derive(Message)]
#[rtype(result = "Result<StoredPack, StoreError>")]
pub struct Put {
    /// The job, by the link of its client.
    pub job: LinkId,
    /// The pack that arrived.
    pub pack: Pack,
    /// Its content. Shared, so that the sender can reuse its memory.
    pub unpacked: Arc<Unpacked>,
}

/// The result of [`Put`].
#[derive(Debug)]
pub struct StoredPack {
    /// The number of blobs still to come, including `large`.
    pub left: usize,
    /// After the last directory of a client that sends all: the large files, which must be requested.
    pub large: Vec<Digest>,
}

/// Stores a pack from another peer, provided that it contains only these blobs.
#[derive(Message)]
#[rtype(result = "Result<Fetched, StoreError>")]
pub struct PutFetched {
    /// The job, by the link of its client.
    pub job: LinkId,
    /// The pack that arrived.
    pub pack: Pack,
    /// The blobs that were requested from that peer.
    pub only: BTreeSet<Digest>,
}

/// The result of [`PutFetched`].
#[derive(Debug)]
pub struct Fetched {
    /// The number of blobs still to come, of all that the job wants.
    pub left: usize,
    /// The blobs of the pack that are now complete.
    pub whole: Vec<Digest>,
}

/// Discards the parts of these blobs that have arrived. Returns the number of blobs still to come.
#[derive(Message)]
#[rtype(result = "usize")]
pub struct GiveUp {
    /// The job, by the link of its client.
    pub job: LinkId,
    /// The digests of the blobs.
    pub blobs: BTreeSet<Digest>,
}

/// Reads a piece of a large blob, to be sent to another peer. Returns `None` unless the blob is in the store and is a
/// file of this job.
#[derive(Message)]
#[rtype(result = "Result<Option<Cut>, StoreError>")]
pub struct CutOut {
    /// The job, by the link of its client.
    pub job: LinkId,
    /// The digest of the blob.
    pub digest: Digest,
    /// Where the piece begins, in bytes.
    pub offset: u64,
}

/// A piece of a blob.
#[derive(Debug)]
pub struct Cut {
    /// A pack with this piece only.
    pub pack: Pack,
    /// Where the next piece begins, in bytes; `None` after the last one.
    pub next: Option<u64>,
}

/// Makes the client's workspace match the tree.
#[derive(Message)]
#[rtype(result = "Result<Laid, StoreError>")]
pub struct LayOut {
    /// The job, by the link of its client.
    pub job: LinkId,
    /// The name of the job's directory for temporary files.
    pub tmp: String,
}

/// The result of [`LayOut`].
#[derive(Debug)]
pub enum Laid {
    /// The workspace is complete.
    Out {
        /// The directory where the tests run.
        root: PathBuf,
        /// The job's empty directory for temporary files.
        tmp: PathBuf,
    },
    /// Blobs have disappeared from the store, or are damaged.
    Lacking,
}

/// Saves the state of the workspace of the job on this link, which its first test need not wait for.
#[derive(Message)]
#[rtype(result = "()")]
pub struct SaveWorkspace(pub LinkId);

/// Ends the job on this link. None of its processes may still be running.
#[derive(Message)]
#[rtype(result = "()")]
pub struct CleanUp(pub LinkId);

/// Ends all jobs and closes the store, which saves when blobs were last used.
#[derive(Message)]
#[rtype(result = "()")]
pub struct StopInputStore;
