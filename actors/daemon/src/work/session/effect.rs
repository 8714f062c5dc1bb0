//! The inputs and effects of a session.

use flotilla_execution::executor::LeaseResult;
use flotilla_messages::inputs::{Digest, Pack};
use flotilla_messages::packet::WorkPacket;
use flotilla_messages::port::work::{RemoteLease, WorkMessage};
use flotilla_messages::ticket::Ticket;
use flotilla_messages::{Fingerprint, TestCase, TestName};

use crate::work::sharing::{Allotment, Demand};

/// An input of a session.
#[derive(Debug)]
pub enum Input {
    /// The client sent a message, and is still trusted.
    Said(WorkMessage),
    /// The blobs that the survey found missing; empty: all are present.
    Surveyed(Vec<Digest>),
    /// The survey has found an empty store.
    LacksAll,
    /// After [`Self::LacksAll`], the tree has turned out to have these large files.
    AlsoLacks(Vec<Digest>),
    /// A pack is stored.
    Stored {
        /// Number of wanted blobs still to come.
        left: usize,
    },
    /// A fetch from another peer has ended.
    Fetched {
        /// Number of wanted blobs still to come, including `missing`.
        left: usize,
        /// Blobs that the other peer was to send and did not.
        missing: Vec<Digest>,
    },
    /// The workspace is laid out, the pool is running, and the probe has succeeded.
    Prepared,
    /// The workspace cannot be laid out, because blobs have disappeared from the store or are damaged.
    Lacking,
    /// Something necessary does not work. Reads well after "cannot work for you: ".
    Broken(String),
    /// The job process died while it had tests, for this reason.
    JobDied(String),
    /// A test's process is about to start.
    Started {
        /// The client's number of the lease.
        lease: u64,
        /// The test's suite, name and variant.
        name: TestName,
    },
    /// The pool has finished a lease.
    Finished {
        /// The client's number of the lease.
        lease: u64,
        /// How the lease ended.
        ending: LeaseResult,
    },
    /// The pool has given back a lease that it had not begun.
    Recalled {
        /// The client's number of the lease.
        lease: u64,
        /// Its test.
        case: Box<TestCase>,
    },
    /// Whether this machine drains.
    Drain(bool),
    /// A decision about this job's part of the machine.
    Allotted(Allotment),
    /// Whether other clients wait.
    Others(bool),
    /// Time has passed, see [`Session::deadline`](super::Session::deadline).
    Time,
    /// The client may no longer be served, for this reason.
    Refuse(String),
    /// This daemon ends, or has no room at present, for this reason. The client may come back.
    Stop(String),
    /// The link has ended, for this reason.
    LinkEnded(String),
}

/// An action for the actor.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send a message to the client.
    Send(WorkMessage),
    /// The packet is accepted: it describes the job. A survey of the inputs follows.
    Admitted(Box<WorkPacket>),
    /// Find out which inputs are missing.
    Survey,
    /// Store this pack, provided that all its blobs were requested.
    Store(Pack),
    /// Fetch blobs from another peer.
    Fetch {
        /// The digests of the blobs.
        blobs: Vec<Digest>,
        /// The key of the peer that has the blobs.
        holder: Fingerprint,
        /// The client's permission, to be shown there.
        ticket: Ticket,
    },
    /// Prepare everything for the first lease.
    Prepare,
    /// Report to those who share the job slots.
    Demand(Demand),
    /// Run this lease.
    Run(Box<RemoteLease>),
    /// End these leases, unless they have already ended.
    Withdraw(Vec<u64>),
    /// Take back from the pool the leases that it has not begun.
    Recall,
    /// Close the link in order.
    Close(String),
    /// The session has ended. The reason reads well after "ended: ". Nothing follows.
    Over(String),
}
