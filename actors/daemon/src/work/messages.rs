//! The messages from actors of the Work port to their parents.

use actix::Message;
use flotilla_messages::inputs::Digest;
use flotilla_messages::port::activity::TestTally;
use flotilla_net::link::LinkId;

use super::sharing::Demand;

/// The refusal of a fetch. It is the same whether or not the blobs are here.
pub const NO_TICKET: &str = "blobs are served only with a ticket for a current job";

/// A message from a session to its handler.
#[derive(Message)]
#[rtype(result = "()")]
pub enum SessionEvent {
    /// What the job of the client with this link needs.
    Demand(LinkId, Demand),
    /// The conversation on this link is over, and the job's processes are being killed.
    Ending(LinkId),
    /// They are gone. The workspace is still being cleaned.
    Vacated(LinkId),
    /// The session has ended. Nothing follows.
    Ended {
        /// The link of the session's client.
        link: LinkId,
        /// True if nothing is left of the job.
        in_order: bool,
        /// The final numbers of its tests.
        tests: TestTally,
    },
}

/// A message from a fetcher to its session: the fetch has ended.
#[derive(Message)]
#[rtype(result = "()")]
pub struct FetchEnded {
    /// The number of blobs that the job still lacks, from any source.
    pub left: usize,
    /// Blobs that this fetcher requested and did not receive.
    pub missing: Vec<Digest>,
}

/// The load that clients put on this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ClientLoad {
    /// Number of tests that run for clients.
    pub running: u16,
    /// Number of clients that are served or waiting.
    pub clients: u16,
    /// Whether no more tests of clients start.
    pub draining: bool,
}
