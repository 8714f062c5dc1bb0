//! What is known about one peer.

use std::net::SocketAddr;
use std::time::Instant;

use flotilla_messages::{Fingerprint, Presence};

use crate::canonical;

/// The state of the link between this host and a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    /// No dial has been requested since the peer appeared.
    None,
    /// The peer waits for its turn to be dialled.
    Waiting,
    /// A dial is in progress.
    Dialling,
    /// A link is up, so the peer has proved that it holds the key.
    Linked,
    /// The peer is trusted, and the owner of the links decides when to dial it. It is reminded if the peer restarts or moves.
    Spare,
    /// The last dial failed, or the link was lost.
    Failed {
        /// The number of dials that failed in a row; 0 after a lost link.
        attempts: u32,
        /// When the next dial is due. A new address, port or boot number of the peer causes one earlier.
        retry: Instant,
    },
}

/// A peer, as described by its latest datagram and by dials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The fingerprint of its key. Before [`Contact::Linked`], only the signature of a datagram supports it.
    pub fingerprint: Fingerprint,
    /// The key itself, which has signed its datagrams.
    pub key: [u8; 32],
    /// The content of its latest datagram.
    pub presence: Presence,
    /// The addresses that its datagrams came from, with port 0; at most four. The latest comes first, and link-local
    /// ones come last, since they are valid on one link only.
    pub addresses: Vec<SocketAddr>,
    /// When its latest datagram arrived.
    pub last_heard: Instant,
    /// The state of its link.
    pub contact: Contact,
    /// Whether it announces itself to this host by unicast, so that other peers may not hear it.
    pub distant: bool,
}

impl Peer {
    /// Returns the addresses at which its StatusHandler may answer, the likeliest first.
    pub fn status_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.addresses
            .iter()
            .map(|address| with_port(*address, self.presence.status_port))
    }

    /// Returns the addresses at which its WorkHandler may answer, the likeliest first.
    pub fn work_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.addresses
            .iter()
            .map(|address| with_port(*address, self.presence.work_port))
    }
}

/// Returns the same host (and scope, in IPv6) with another port.
pub(super) fn with_port(mut address: SocketAddr, port: u16) -> SocketAddr {
    address.set_port(port);
    address
}

/// Returns the host alone, without anything that differs between its sockets.
pub(super) fn host(address: SocketAddr) -> SocketAddr {
    let mut address = canonical(with_port(address, 0));
    if let SocketAddr::V6(v6) = &mut address {
        v6.set_flowinfo(0);
    }
    address
}
