//! What a peer's UDP datagrams say about it.
//!
//! A datagram only suggests whom to dial, and where. Anyone can replay one from any address, so
//! only a link's handshake proves where a peer is.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::discovery::SignedDatagram;
use flotilla_messages::SenderPresence;
use flotilla_net::{canonical, is_link_local};

/// A peer is considered gone after this many missed announcement intervals.
const MAX_MISSED_INTERVALS: u32 = 3;
/// How long older datagrams are treated as replays. After that, a machine whose boot number went
/// backwards is heard again.
const REPLAY_MEMORY: Duration = Duration::from_mins(10);
/// Maximum number of addresses kept for a peer.
const MAX_ADDRESSES: usize = 4;

/// Why a peer is no longer present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GoneReason {
    /// The peer sent Goodbye.
    Goodbye,
    /// Three of the peer's announcements did not arrive.
    Silent,
}

/// A peer, as described by its latest datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerSighting {
    /// The key that signed the datagram.
    pub key: [u8; 32],
    /// The content of the datagram.
    pub presence: SenderPresence,
    /// When the datagram arrived.
    pub last_heard: Instant,
    /// The Status port on each host that datagrams came from, with the time of the last one.
    addresses: Vec<(SocketAddr, Instant)>,
}

impl PeerSighting {
    /// Creates a sighting from a peer's first datagram.
    pub fn new(now: Instant, signed_datagram: &SignedDatagram) -> Self {
        Self {
            key: signed_datagram.datagram.issuer,
            presence: signed_datagram.datagram.presence,
            last_heard: now,
            addresses: vec![(status_address(signed_datagram), now)],
        }
    }

    /// Whether this is older than the latest datagram or, if the peer `is_gone`, a repetition of it.
    pub(super) fn is_replay(&self, now: Instant, presence: &SenderPresence, is_gone: bool) -> bool {
        let latest = stamp(&self.presence);
        let is_old = stamp(presence) < latest || (is_gone && stamp(presence) == latest);
        is_old && now < self.last_heard + REPLAY_MEMORY
    }

    /// Records a datagram of the same boot. Returns whether it came from a new address.
    pub(super) fn update(&mut self, now: Instant, signed_datagram: &SignedDatagram) -> bool {
        let address = status_address(signed_datagram);
        let position = self.addresses.iter().position(|(at, _)| *at == address);
        if stamp(&signed_datagram.datagram.presence) != stamp(&self.presence) {
            self.presence = signed_datagram.datagram.presence;
            self.last_heard = now;
            let max_silence = self.max_silence();
            self.addresses
                .retain(|(at, time)| *at != address && *time + max_silence > now);
            self.addresses.insert(0, (address, now));
            self.addresses.truncate(MAX_ADDRESSES);
        } else if let Some(position) = position {
            self.addresses[position].1 = now;
        } else if self.addresses.len() < MAX_ADDRESSES {
            // The host has several addresses, or another machine has replayed the datagram. So a
            // copy's address comes last, and never displaces another one.
            self.addresses.push((address, now));
        } else {
            return false;
        }
        position.is_none()
    }

    /// Whether the peer has missed too many of its announcements.
    pub(super) fn is_silent(&self, now: Instant) -> bool {
        now >= self.last_heard + self.max_silence()
    }

    fn max_silence(&self) -> Duration {
        Duration::from_secs(self.presence.interval.into()) * MAX_MISSED_INTERVALS
    }

    /// Whether all recent addresses of the peer are IPv6.
    pub(super) fn is_ipv6_only(&self) -> bool {
        self.addresses.iter().all(|(at, _)| at.is_ipv6())
    }

    /// Returns the addresses at which its Status port may answer. The latest comes first, and
    /// link-local ones come last, since they are valid on one link only.
    pub fn status_addresses(&self) -> Vec<SocketAddr> {
        let mut addresses: Vec<_> = self.addresses.iter().map(|(at, _)| *at).collect();
        addresses.sort_by_key(is_link_local);
        addresses
    }
}

/// Returns where the Status port of a datagram's sender would be.
pub(super) fn status_address(signed_datagram: &SignedDatagram) -> SocketAddr {
    let mut address = canonical(signed_datagram.from);
    address.set_port(signed_datagram.datagram.presence.status_port);
    address
}

/// Returns a pair that increases with every announcement of a peer.
fn stamp(presence: &SenderPresence) -> (u64, u64) {
    (presence.boot, presence.sequence)
}
