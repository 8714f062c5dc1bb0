//! The Work port: a runner has its tests run by a peer that trusts it.
//!
//! ```text
//!  client                                   peer
//!    |  <------------- Queue { ahead } -------|   until ahead is 0: its turn
//!    |-------------- Packet (signed) -------->|   what it is for; checked before anything else
//!    |  <------------- Want, Want ... --------|   blobs it lacks; directories first, as it walks the tree
//!    |-------------- Pack, Pack ... --------->|
//!    |  <------------- Ready { credit } ------|   the workspace is laid out, the probe has run; again when credit changes
//!    |-------------- Assign, Withdraw ------->|
//!    |  <------------- News [ ... ] ----------|
//!    |-------------- Done ------------------->|   the job ends
//! ```
//!
//! A peer with an empty store sends `WantAll` instead, and gets the tree without a round trip for each level.
//!
//! **Differences.** A peer that has some of the packet's bases says so by `Bases`. The client may then answer `Want` for a
//! large blob with `Difference`. If that does not give the blob, the peer sends `Want` again, and gets it whole.
//!
//! **Large blobs from peer to peer.** If another peer of the run already has a blob, a client may answer `Want` with
//! `Elsewhere`, once for each blob. It names a key, never an address. If the peer has a link to that holder, it connects
//! to the holder's Work port and sends `Fetch` with the client's [`Ticket`] instead of waiting for its turn:
//!
//! ```text
//!  peer                                     holder
//!    |--------------- Fetch [ ... ] --------->|   first, whatever Queue it is told
//!    |  <------------- Pack, Pack ... --------|   pieces of the job's blobs; then Bye, or Refused
//! ```
//!
//! Blobs received this way are verified by their digests as always. On any failure the peer sends `Want` to its
//! client again.
//!
//! A peer serves several clients at once, and sends `Share` when their number changes.
//!
//! **A peer that drains** sends `Draining` and a credit of 0, answers the leases that have not started as withdrawn, and
//! says Bye after the last result. Clients in its queue get `Draining` too, and keep waiting.
//!
//! Either side may end the link with Bye. A link that ends without it counts as lost, and its leases are given out
//! again.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::inputs::{DifferencePiece, Digest, MAX_BASES, MAX_PACK_SIZE, Pack};
use crate::ticket::Ticket;
use crate::{Fingerprint, Judgement, Outcome, Output, TestCase, TestName};

/// The port's number, unless it is configured.
pub const WORK_PORT: u16 = 9992;

/// The maximum number of digests in one [`Want`](WorkMessage::Want).
pub const MAX_WANTED: usize = 4096;
/// The size in bytes from which a blob may come from another peer.
pub const LARGE_BLOB: u64 = 1 << 20;
/// The maximum number of leases in one [`Assign`](WorkMessage::Assign) or [`Withdraw`](WorkMessage::Withdraw).
pub const MAX_LEASES: usize = 256;
/// The maximum number of entries in one [`News`](WorkMessage::News); it is sent earlier after [`NEWS_WAIT`] or
/// [`NEWS_BYTES`].
pub const MAX_NEWS: usize = 64;
/// The maximum number of digests in one [`Elsewhere`](WorkMessage::Elsewhere) or [`Fetch`](WorkMessage::Fetch).
pub const MAX_FETCHED: usize = 64;
/// How long an entry may wait for more before the message is sent.
pub const NEWS_WAIT: Duration = Duration::from_millis(50);
/// The maximum number of bytes of output held back before the message is sent.
pub const NEWS_BYTES: usize = 256 << 10;

/// A message on the Work port.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum WorkMessage {
    /// Peer to client, first and whenever it changes: the client's place in the queue.
    Queue {
        /// Number of clients ahead of this one; 0: it is this client's turn.
        ahead: u16,
    },
    /// Client to peer, when it is the client's turn: its request, the bytes of a signed
    /// [`WorkPacket`](crate::packet::WorkPacket).
    Packet(ByteBuf),
    /// Peer to client: send these blobs.
    Want(Vec<Digest>),
    /// Peer to client, at most once and before any `Want`, if the packet [offers](crate::packet::WorkPacket::offers_all)
    /// it: the store is empty. The client sends the directories level by level, and then all files below [`LARGE_BLOB`],
    /// each blob once. Each level, and the files, begin a new pack. `Want` for the large
    /// files may follow at any time.
    WantAll,
    /// Client to peer: some of the wanted blobs.
    Pack(Pack),
    /// Peer to client, at most once and before any `Want`: it has these of the packet's bases.
    Bases(Vec<Digest>),
    /// Client to peer: a piece of a wanted blob's difference from one of those bases.
    Difference(DifferencePiece),
    /// Peer to client: from now on, accept this many leases at a time.
    Ready {
        /// The peer's slots, plus what a round trip needs.
        credit: u32,
    },
    /// Client to peer: run these tests, in this order.
    Assign(Vec<RemoteLease>),
    /// Client to peer: the results of these leases are no longer needed.
    Withdraw(Vec<u64>),
    /// Peer to client: what happened to leases, in order.
    News(Vec<RemoteNews>),
    /// Client to peer: fetch these blobs from `holder` instead of from me.
    Elsewhere {
        /// Digests of large blobs.
        blobs: Vec<Digest>,
        /// The key of the peer that has them.
        holder: Fingerprint,
        /// The permission to show there.
        ticket: Ticket,
    },
    /// From another peer, instead of a client: send these blobs of the job that the ticket names.
    Fetch {
        /// Digests of large blobs.
        blobs: Vec<Digest>,
        /// The permission of the job's client.
        ticket: Ticket,
    },
    /// Client to peer: nothing more will be assigned, and results of open leases are no longer needed.
    Done,
    /// Peer to client: the job process died, and with it the tests that were reported as started and not as finished. Only
    /// Bye follows. The client may come back for a new job.
    JobDied {
        /// The reason, as text for users.
        reason: String,
    },
    /// Peer to client: the request is rejected, or can no longer be served. Only Bye follows.
    Refused {
        /// Why the peer refuses.
        reason: crate::wire::Farewell,
    },
    /// Peer to client: the peer starts no more tests for now. Those that run will end as usual.
    Draining,
    /// Peer to client, after `Ready` and whenever it changes: who uses the peer. Until then, the client has it alone.
    Share(Share),
}

/// Who uses the slots of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// Number of clients that are ready for tests, including this one. Each has an equal part of `slots`.
    pub clients: u16,
    /// Number of slots for all of them.
    pub slots: u16,
    /// Whether the peer's own user runs tests too.
    pub local_run: bool,
}

/// Permission to run one test once; answered by exactly one [`Finished`](RemoteNews::Finished).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteLease {
    /// The client's number for the lease, not used before on this link.
    pub lease: u64,
    /// The test, with paths below the root.
    pub case: TestCase,
    /// Send the test's output even if its outcome is as expected.
    pub keep_output: bool,
}

/// What happened to a lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteNews {
    /// The test's process is about to start.
    Started {
        /// The client's number for the lease.
        lease: u64,
        /// The test's suite, name and variant.
        name: TestName,
    },
    /// The lease has ended. Sent once per lease, unless the link ends first.
    Finished {
        /// The client's number for the lease.
        lease: u64,
        /// How the lease ended.
        ending: RemoteEnding,
        /// The time from the arrival of the lease to the start of the process.
        queued: Duration,
    },
}

/// A process that ran to its end, and the verdict on it. Executors use it too, together with the test case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JudgedRun {
    /// What the process did. Sent without text if it ended as expected and [`RemoteLease::keep_output`] is false.
    pub output: Output,
    /// What that means.
    pub judgement: Judgement,
    /// How the output differs from the expected file, if it was compared with one and the test has failed; of at
    /// most [`MAX_DIFFERENCE`](crate::judge::MAX_DIFFERENCE) bytes and a few lines.
    pub difference: Option<String>,
    /// The run in a warm engine that came before this one, if it has crashed or has ended differently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warm_attempt: Option<Box<JudgedRun>>,
}

impl JudgedRun {
    /// Returns the number of bytes in its texts.
    pub fn size(&self) -> usize {
        let output = &self.output;
        let streams = output.stdout.bytes.len() + output.stderr.bytes.len();
        let diagnosis = output.diagnosis.as_ref().map_or(0, |found| found.size());
        let subtests = output.subtests.as_ref().map_or(0, |all| all.size());
        let difference = self.difference.as_ref().map_or(0, String::len);
        let warm = self.warm_attempt.as_ref().map_or(0, |warm| warm.size());
        streams + diagnosis + subtests + difference + warm
    }
}

/// How a lease ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly every ending is the large variant"
)]
pub enum RemoteEnding {
    /// The process ran to its end and was judged.
    Judged(JudgedRun),
    /// The test has no output to judge, and this is its verdict.
    Failed {
        /// FAIL or CRASH.
        outcome: Outcome,
        /// The reason, as text for users.
        reason: String,
    },
    /// The client withdrew the lease, or the peer returns it after sending a credit of 0.
    Withdrawn,
    /// The peer could not run the test because of a local problem (full disk, no memory, exec format error): no
    /// verdict.
    ExecutorError {
        /// The reason, as text for users.
        reason: String,
    },
}

impl WorkMessage {
    /// Whether its lists are within the limits.
    pub fn is_within_limits(&self) -> bool {
        match self {
            Self::Want(digests) => digests.len() <= MAX_WANTED,
            Self::Bases(digests) => digests.len() <= MAX_BASES,
            Self::Difference(piece) => piece.bytes.len() <= MAX_PACK_SIZE,
            Self::Elsewhere { blobs, .. } | Self::Fetch { blobs, .. } => blobs.len() <= MAX_FETCHED,
            Self::Assign(leases) => leases.len() <= MAX_LEASES,
            Self::Withdraw(leases) => leases.len() <= MAX_LEASES,
            Self::News(news) => news.len() <= MAX_NEWS,
            // The readers of packets and packs check their sizes first.
            Self::Queue { .. }
            | Self::Packet(_)
            | Self::WantAll
            | Self::Pack(_)
            | Self::Ready { .. }
            | Self::Done
            | Self::JobDied { .. }
            | Self::Draining
            | Self::Share(_)
            | Self::Refused { .. } => true,
        }
    }
}

#[cfg(test)]
#[path = "work_tests.rs"]
mod tests;
