//! The effects that the core requests from its actor.

use std::net::SocketAddr;

use flotilla_messages::Fingerprint;
use flotilla_messages::pairing::PairingMessage;
use flotilla_net::link::LinkId;

/// An action for the actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Dial a link for pairing; its id is [`LinkId::Dialled`] with this number.
    Connect {
        /// The number of the link.
        number: u64,
        /// The address to dial.
        address: SocketAddr,
        /// The key that must answer, if it is known.
        expected: Option<Fingerprint>,
    },
    /// Let the machine at the other end send the messages of one attempt, although it is not trusted.
    Allow(LinkId),
    /// Send a message.
    Send {
        /// The link to send it over.
        link: LinkId,
        /// The message.
        message: PairingMessage,
    },
    /// Close a link.
    Close {
        /// The link.
        link: LinkId,
        /// The reason, shown to people at the other end.
        reason: &'static str,
    },
    /// Trust this public key; answered by [`Input::Approved`].
    Approve([u8; 32]),
    /// Discovery must announce this machine to that host, which may hear nothing else from here.
    Introduce(SocketAddr),
}
