//! The Work port, over which a runner sends tests to a peer that trusts it.
//!
//! ```text
//!  client                                   peer
//!    |  <------------- Queue { ahead } -------|   until ahead is 0: its turn
//!    |-------------- Packet (signed) -------->|   what it is for; checked before anything else
//!    |  <------------- Want, Want ... --------|   blobs it lacks; directories first, as it walks the tree
//!    |-------------- Pack, Pack ... --------->|
//!    |  <------------- Ready { credit } ------|   the workspace is laid out, the probe has run; again when credit changes
//!    |-------------- Assign, Withdraw ------->|
//!    |  <------------- Updates [ ... ] -------|
//!    |-------------- Done ------------------->|   the job ends
//! ```
//!
//! A peer with an empty store sends `WantAll` instead, and receives the tree without a round trip
//! per level.
//!
//! **Differences.** A peer that has some of the packet's bases lists them in `Bases`. The client
//! may then answer `Want` for a large blob with `Difference`. If that does not reproduce the blob,
//! the peer sends `Want` again and receives it in full.
//!
//! A peer serves several clients concurrently, and sends `Share` when their number or their slots
//! change. A peer without slots keeps its credit, but only starts repeats.
//!
//! **A draining peer** sends `Draining` and a credit of 0, reports unstarted leases as withdrawn,
//! and sends Bye after the last result. Queued clients also receive `Draining`, and keep waiting.
//!
//! Either side may close the link with Bye. A link that closes without it is considered lost, and
//! its leases are reassigned.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::inputs::{BlobPack, DeltaPiece, Digest, MAX_BASES, MAX_PACK_SIZE};
use crate::judge::OutputDiff;
use crate::{Judgement, Outcome, ProcessOutput, TestCase, TestName};

/// The default port number.
pub const WORK_PORT: u16 = 9992;

/// The maximum number of digests in one [`Want`](WorkMessage::Want).
pub const MAX_WANTED: usize = 4096;
/// The minimum size in bytes of a blob that is packed on its own, and may be sent as a difference.
pub const LARGE_BLOB: u64 = 1 << 20;
/// The maximum number of leases in one [`Assign`](WorkMessage::Assign) or
/// [`Withdraw`](WorkMessage::Withdraw).
pub const MAX_LEASES: usize = 256;
/// The maximum number of entries in one [`Updates`](WorkMessage::Updates) batch. A batch is flushed
/// earlier if it reaches [`MAX_UPDATE_DELAY`] or [`MAX_UPDATE_BYTES`].
pub const MAX_UPDATES_PER_BATCH: usize = 64;
/// The maximum time to hold an entry before its batch is flushed.
pub const MAX_UPDATE_DELAY: Duration = Duration::from_millis(50);
/// The maximum number of output bytes to hold before a batch is flushed.
pub const MAX_UPDATE_BYTES: usize = 256 << 10;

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
    /// Peer to client: the store is empty, so send everything. Sent at most once, before any
    /// `Want`, and only if the packet [offers](crate::packet::WorkPacket::offers_all) it. The
    /// client sends the directories level by level, and then all files,
    /// each blob once. Each level starts a new pack, as do the files.
    WantAll,
    /// Client to peer: some of the wanted blobs.
    Pack(BlobPack),
    /// Peer to client, at most once and before any `Want`: it has these of the packet's bases.
    Bases(Vec<Digest>),
    /// Client to peer: a piece of a wanted blob's difference from one of those bases.
    Difference(DeltaPiece),
    /// Peer to client: the peer now accepts this many outstanding leases.
    Ready {
        /// The peer's slots, plus enough to cover a round trip.
        credit: u32,
    },
    /// Client to peer: run these tests, in this order.
    Assign(Vec<RemoteLease>),
    /// Client to peer: the results of these leases are no longer needed.
    Withdraw(Vec<u64>),
    /// Peer to client: what happened to leases, in order.
    Updates(Vec<LeaseUpdate>),
    /// Client to peer: nothing more will be assigned, and results of open leases are no longer
    /// needed.
    Done,
    /// Peer to client: the job process died, along with any tests reported as started but not
    /// finished. Only Bye follows. The client may reconnect for a new job.
    JobDied {
        /// The reason, as text for users.
        reason: String,
    },
    /// Peer to client: the request is rejected, or can no longer be served. Only Bye follows.
    Refused {
        /// The reason for the rejection.
        reason: crate::wire::CloseReason,
    },
    /// Peer to client: the peer is not starting any more tests for now. Running tests finish
    /// normally.
    Draining,
    /// Peer to client, before `Ready` and on every change: who is using the peer. Until then, the
    /// client is the only user.
    Share(SlotShare),
    /// Peer to client, before `Ready`: one way in which the peer differs that may change results.
    Caveat(SystemDifference),
}

/// A way in which a peer's system differs from the client's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SystemDifference {
    /// Its hard stack limit is below the client's soft one.
    StackLimit {
        /// The peer's limit, in bytes.
        hard_limit: u64,
    },
    /// The peer lacks one of the packet's [locales](crate::packet::SystemConditions::locales).
    MissingLocale(String),
    /// The peer has another version of one of the [system libraries](crate::packet::NativeEngine::system_libraries).
    Library {
        /// The name that programs link, such as `libz.so.1`.
        name: String,
        /// The name of the peer's file, such as `libz.so.1.3`.
        file: String,
    },
}

/// How a peer's slots are shared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotShare {
    /// Number of clients that are ready for tests, including this one. Each has an equal share of
    /// `slots`.
    pub clients: u16,
    /// Number of slots for all of them; 0 while the peer's own user needs every one.
    pub slots: u16,
    /// Whether the peer's own user runs tests too.
    pub local_run: bool,
}

/// Permission to run one test once; answered by exactly one [`Finished`](LeaseUpdate::Finished).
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
#[allow(clippy::large_enum_variant, reason = "half of all updates are results")]
pub enum LeaseUpdate {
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
        ending: RemoteLeaseResult,
        /// The time from the arrival of the lease to the start of the process.
        queued: Duration,
    },
}

/// The output and judgement of a completed process. Executors also use this, together with the test
/// case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JudgedRun {
    /// The process's output. The streams are omitted if the outcome was expected and
    /// [`RemoteLease::keep_output`] is false.
    pub output: ProcessOutput,
    /// The judgement of that output.
    pub judgement: Judgement,
    /// The diff from the expected file, if the test has one and failed. At most
    /// [`MAX_DIFFERENCE`](crate::judge::MAX_DIFFERENCE) bytes, plus a few lines.
    pub difference: Option<OutputDiff>,
    /// The preceding attempt in a persistent process, if it crashed or had a different result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub persistent_attempt: Option<Box<JudgedRun>>,
}

impl JudgedRun {
    /// Whether the result is the expected one.
    pub fn meets(&self, case: &TestCase) -> bool {
        let diagnosis = self.output.diagnosis.as_ref();
        let is_other_failure = diagnosis.is_some_and(|found| found.lacks_known_message)
            || self.judgement.is_too_long();
        let outcome = self.judgement.outcome;
        // With `FAIL TIMEOUT`, any pass is a fix: the line would accept the next regression.
        let is_slow_pass = outcome == Outcome::Pass
            && case.expectation.outcomes == [Outcome::Timeout]
            && case.is_still_slow(&self.output);
        (case.expectation.allows(outcome) && !is_other_failure) || is_slow_pass
    }
}

impl JudgedRun {
    /// Returns the total size of the strings, in bytes.
    pub fn size(&self) -> usize {
        let output = &self.output;
        let streams = output.stdout.bytes.len() + output.stderr.bytes.len();
        let diagnosis = output.diagnosis.as_ref().map_or(0, |found| found.size());
        let subtests = output.subtests.as_ref().map_or(0, |all| all.size());
        let difference = self.difference.as_ref().map_or(0, |diff| diff.hunks.len());
        let warm = self
            .persistent_attempt
            .as_ref()
            .map_or(0, |warm| warm.size());
        streams + diagnosis + subtests + difference + warm
    }
}

/// How a lease ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly every ending is the large variant"
)]
pub enum RemoteLeaseResult {
    /// The process completed and was judged.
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
    /// The peer could not run the test because of a local problem (full disk, no memory, exec
    /// format error): no verdict.
    ExecutorError {
        /// The reason, as text for users.
        reason: String,
    },
    /// The test started one of the client's programs that is missing or cannot work on the peer: no
    /// verdict.
    Unsent {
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
            Self::Assign(leases) => leases.len() <= MAX_LEASES,
            Self::Withdraw(leases) => leases.len() <= MAX_LEASES,
            Self::Updates(updates) => updates.len() <= MAX_UPDATES_PER_BATCH,
            // Packets and packs are not checked here, because their sizes are checked when they are
            // parsed.
            Self::Queue { .. }
            | Self::Packet(_)
            | Self::WantAll
            | Self::Pack(_)
            | Self::Ready { .. }
            | Self::Done
            | Self::JobDied { .. }
            | Self::Draining
            | Self::Share(_)
            | Self::Caveat(_)
            | Self::Refused { .. } => true,
        }
    }
}
