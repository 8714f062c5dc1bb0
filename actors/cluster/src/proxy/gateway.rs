//! Gateways: peers within this process, which have tests run by a service with a protocol of its own.

use std::fmt::Debug;
use std::sync::Arc;

use flotilla_messages::packet::WorkPacket;
use flotilla_messages::port::work::WorkMessage;
use flotilla_store::inputs::Tree;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

/// Why a gateway's service cannot run tests. Each gateway has errors of its own.
pub type GatewayError = Box<dyn std::error::Error + Send + Sync>;

/// Plays the peer's part of the Work protocol, over channels. It reads the inputs itself, so it never sends `Want`.
pub trait Gateway: Debug + Send + Sync {
    /// Serves a job in the background, until its orders end. It drops the events when it has cleaned up.
    fn serve(self: Arc<Self>, job: GatewayJob);

    /// Asks the service whether it can run tests, and returns what it says of itself. Blocks.
    ///
    /// # Errors
    /// Why it cannot.
    fn check(&self) -> Result<String, GatewayError>;
}

/// One job of a gateway.
pub struct GatewayJob {
    /// The inputs.
    pub tree: Arc<Tree>,
    /// What a peer would be asked for.
    pub packet: WorkPacket,
    /// The client's messages.
    pub orders: UnboundedReceiver<WorkMessage>,
    /// The way back.
    pub events: UnboundedSender<GatewayEvent>,
}

/// What a gateway reports.
#[derive(Debug)]
pub enum GatewayEvent {
    /// The service answers. Comes before all messages.
    Up {
        /// The number of tests that it is given at a time.
        slots: usize,
    },
    /// A message of the peer.
    Said(WorkMessage),
    /// The service lacks this many bytes of inputs.
    Lacks(u64),
    /// Some of the lacking inputs were sent.
    Sent {
        /// The size on the wire, in bytes.
        packed: u64,
        /// The size before compression, in bytes.
        unpacked: u64,
    },
    /// An input has changed since the scan; the reason. Nothing follows.
    Outdated(String),
    /// News for the user, which read well after the peer's name.
    Notice(String),
    /// The service cannot be used. Nothing follows.
    Failed {
        /// Reads well after its name and a colon.
        reason: String,
        /// Whether it may come back.
        again: bool,
    },
}
