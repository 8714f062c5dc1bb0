//! The bounded table of peers, with its indexes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::{Fingerprint, Presence};

use crate::{canonical, is_link_local};

/// A peer is considered gone after this many missed announcement intervals.
const MAX_MISSED_INTERVALS: u32 = 3;
/// How long a peer that is gone is remembered, so that its old datagrams are recognized as replays.
const GONE_RETENTION: Duration = Duration::from_secs(600);
/// Maximum number of addresses kept for a peer. A machine with more addresses can be reached at one
/// of these.
const MAX_ADDRESSES: usize = 4;

/// A peer, with the fields that only the core needs.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) key: [u8; 32],
    pub(super) presence: Presence,
    /// The addresses, each with the time of the last datagram from it, the latest first.
    addresses: Vec<(SocketAddr, Instant)>,
    pub(super) last_heard: Instant,
    /// When the last datagram arrived through the multicast group.
    pub(super) last_multicast: Option<Instant>,
    pub(super) contact: Contact,
    pub(super) uses_unicast: bool,
    /// Whether the peer has ever been linked, which
    /// shows that it is not a made-up identity.
    pub(super) proven: bool,
    /// When the peer left or fell silent.
    pub(super) gone_at: Option<Instant>,
    /// When the last reply to the peer was or will be sent.
    pub(super) last_reply: Option<Instant>,
    /// The number of dials that failed in a row.
    pub(super) failed_dials: u32,
    /// The peer's position in the dial queue.
    pub(super) ticket: u64,
}

impl Entry {
    pub(super) fn new(key: [u8; 32], presence: Presence, now: Instant) -> Self {
        Self {
            key,
            presence,
            addresses: Vec::new(),
            last_heard: now,
            last_multicast: None,
            contact: Contact::None,
            uses_unicast: false,
            proven: false,
            gone_at: None,
            last_reply: None,
            failed_dials: 0,
            ticket: 0,
        }
    }

    /// Returns the boot and sequence numbers of the newest datagram. The pair increases with every
    /// datagram from a peer.
    pub(super) fn stamp(&self) -> (u64, u64) {
        (self.presence.boot, self.presence.sequence)
    }

    /// Returns how long the peer may be silent before it is considered gone.
    pub(super) fn max_silence(&self) -> Duration {
        Duration::from_secs(self.presence.interval.into()) * MAX_MISSED_INTERVALS
    }

    /// Records that the newest datagram came from this address, and drops addresses that have been
    /// silent for too long. Returns whether the address is new.
    pub(super) fn heard_from(&mut self, address: SocketAddr, now: Instant) -> bool {
        let known = self.addresses.iter().any(|(known, _)| *known == address);
        let max_silence = self.max_silence();
        self.addresses
            .retain(|(known, heard)| *known != address && *heard + max_silence > now);
        self.addresses.insert(0, (address, now));
        self.addresses.truncate(MAX_ADDRESSES);
        !known
    }

    /// Records that a copy of the newest datagram came from this address, either because the host
    /// has several addresses or because another machine replayed it. Such an address is added last
    /// and never displaces another one. Returns whether it was added.
    pub(super) fn heard_also_from(&mut self, address: SocketAddr, now: Instant) -> bool {
        if let Some((_, heard)) = self
            .addresses
            .iter_mut()
            .find(|(known, _)| *known == address)
        {
            *heard = now;
            return false;
        }
        let has_room = self.addresses.len() < MAX_ADDRESSES;
        if has_room {
            self.addresses.push((address, now));
        }
        has_room
    }

    /// Forgets all addresses, because the peer has restarted or returned, perhaps elsewhere.
    pub(super) fn forget_addresses(&mut self) {
        self.addresses.clear();
    }

    /// Whether all recent addresses of the peer are IPv6.
    pub(super) fn ipv6_only(&self) -> bool {
        !self.addresses.is_empty() && self.addresses.iter().all(|(address, _)| address.is_ipv6())
    }

    /// Whether no recent datagram of the peer came through the multicast group.
    pub(super) fn missed_by_group(&self, now: Instant) -> bool {
        self.last_multicast
            .is_none_or(|heard| heard + self.max_silence() <= now)
    }

    /// Returns when the core must handle this entry, if ever.
    fn due(&self) -> Option<Instant> {
        match (self.contact, self.gone_at) {
            // No expiry is needed: a live link is better evidence than a datagram, and a dial
            // always reports its result.
            (Contact::Linked, _) | (Contact::Dialling, Some(_)) => None,
            (_, Some(gone_at)) => Some(gone_at + GONE_RETENTION),
            (Contact::Failed { retry_at, .. }, None) => Some(retry_at.min(self.expiry())),
            (_, None) => Some(self.expiry()),
        }
    }

    /// Returns when the peer will be considered gone if it stays silent.
    pub(super) fn expiry(&self) -> Instant {
        self.last_heard + self.max_silence()
    }

    /// Queues the peer for a dial, behind those with lower tickets.
    pub(super) fn queue_for_dial(&mut self, ticket: u64) {
        self.contact = Contact::Waiting;
        self.ticket = ticket;
    }

    /// Whether this entry may be evicted to make room for a new peer.
    fn expendable(&self) -> bool {
        !self.proven && !matches!(self.contact, Contact::Linked | Contact::Dialling)
    }

    pub(super) fn peer(&self, fingerprint: Fingerprint) -> Peer {
        let mut addresses: Vec<SocketAddr> =
            self.addresses.iter().map(|(address, _)| *address).collect();
        addresses.sort_by_key(is_link_local);
        Peer {
            fingerprint,
            key: self.key,
            presence: self.presence,
            addresses,
            last_heard: self.last_heard,
            contact: self.contact,
            uses_unicast: self.uses_unicast,
        }
    }
}

/// All peers, with indexes for the orders in which the core needs them.
#[derive(Debug, Default)]
pub(super) struct PeerTable {
    entries: BTreeMap<Fingerprint, Entry>,
    due: BTreeSet<(Instant, Fingerprint)>,
    /// Unproven peers, by the time of their last datagram.
    expendable: BTreeSet<(Instant, Fingerprint)>,
    /// The dial queue: proven peers first, then in ticket order.
    waiting: BTreeSet<(bool, u64, Fingerprint)>,
    dialling_count: usize,
    proven_count: usize,
}

impl PeerTable {
    pub(super) fn get(&self, fingerprint: Fingerprint) -> Option<&Entry> {
        self.entries.get(&fingerprint)
    }

    /// Returns all peers that are present.
    pub(super) fn present(&self) -> impl Iterator<Item = (Fingerprint, &Entry)> {
        self.entries
            .iter()
            .filter(|(_, entry)| entry.gone_at.is_none())
            .map(|(key, entry)| (*key, entry))
    }

    /// Returns the number of present, proven peers. Only these may lengthen the announcement
    /// interval: anyone can generate keys, and rarer announcements would delay the propagation of a
    /// revocation.
    pub(super) fn count_proven(&self) -> usize {
        self.proven_count
    }

    pub(super) fn count_dialling(&self) -> usize {
        self.dialling_count
    }

    /// Returns the number of remembered peers, including gone ones.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn insert(&mut self, fingerprint: Fingerprint, entry: Entry) {
        self.remove(fingerprint);
        self.index(fingerprint, &entry);
        self.entries.insert(fingerprint, entry);
    }

    pub(super) fn remove(&mut self, fingerprint: Fingerprint) -> Option<Entry> {
        let entry = self.entries.remove(&fingerprint)?;
        self.unindex(fingerprint, &entry);
        Some(entry)
    }

    /// Changes an entry, if it exists, and updates the indexes.
    pub(super) fn change<R>(
        &mut self,
        fingerprint: Fingerprint,
        change: impl FnOnce(&mut Entry) -> R,
    ) -> Option<R> {
        let mut entry = self.remove(fingerprint)?;
        let result = change(&mut entry);
        self.insert(fingerprint, entry);
        Some(result)
    }

    /// Returns the entry that is due first, with its time.
    pub(super) fn first_due(&self) -> Option<(Instant, Fingerprint)> {
        self.due.first().copied()
    }

    /// Returns the next peer to dial.
    pub(super) fn first_waiting(&self) -> Option<Fingerprint> {
        self.waiting.first().map(|(_, _, fingerprint)| *fingerprint)
    }

    /// Returns the unproven peer that was silent longest.
    pub(super) fn most_expendable(&self) -> Option<Fingerprint> {
        self.expendable.first().map(|(_, fingerprint)| *fingerprint)
    }

    fn index(&mut self, fingerprint: Fingerprint, entry: &Entry) {
        if let Some(due) = entry.due() {
            self.due.insert((due, fingerprint));
        }
        if entry.expendable() {
            self.expendable.insert((entry.last_heard, fingerprint));
        }
        if entry.contact == Contact::Waiting {
            self.waiting
                .insert((!entry.proven, entry.ticket, fingerprint));
        }
        self.dialling_count += usize::from(entry.contact == Contact::Dialling);
        self.proven_count += usize::from(entry.gone_at.is_none() && entry.proven);
    }

    fn unindex(&mut self, fingerprint: Fingerprint, entry: &Entry) {
        if let Some(due) = entry.due() {
            self.due.remove(&(due, fingerprint));
        }
        if entry.expendable() {
            self.expendable.remove(&(entry.last_heard, fingerprint));
        }
        if entry.contact == Contact::Waiting {
            self.waiting
                .remove(&(!entry.proven, entry.ticket, fingerprint));
        }
        self.dialling_count -= usize::from(entry.contact == Contact::Dialling);
        self.proven_count -= usize::from(entry.gone_at.is_none() && entry.proven);
    }
}

/// The state of the link between this machine and a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    /// No dial has been requested since the peer appeared.
    None,
    /// The peer is queued for a dial.
    Waiting,
    /// A dial is in progress.
    Dialling,
    /// A link is up, so the peer has proved that it holds the key.
    Linked,
    /// The last dial failed, or the link was lost.
    Failed {
        /// The number of dials that failed in a row; 0 after a lost link.
        attempts: u32,
        /// When the next dial is due. It happens earlier if the peer's address, port or boot number
        /// changes.
        retry_at: Instant,
    },
}

/// A peer, as described by its latest datagram and by dials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The fingerprint of the peer's key. Until [`Contact::Linked`], it is backed only by a
    /// datagram's signature.
    pub fingerprint: Fingerprint,
    /// The key itself, which has signed its datagrams.
    pub key: [u8; 32],
    /// The content of its latest datagram.
    pub presence: Presence,
    /// The addresses that its datagrams came from, with port 0; at most four. The latest comes
    /// first, and link-local ones come last, since they are valid on one link only.
    pub addresses: Vec<SocketAddr>,
    /// When its latest datagram arrived.
    pub last_heard: Instant,
    /// The state of its link.
    pub contact: Contact,
    /// Whether the peer announces itself to this machine by unicast, in which case other peers may
    /// not see it.
    pub uses_unicast: bool,
}

impl Peer {
    /// Returns the addresses at which its StatusHandler may answer, the likeliest first.
    pub fn status_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.addresses
            .iter()
            .map(|address| with_port(*address, self.presence.status_port))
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
