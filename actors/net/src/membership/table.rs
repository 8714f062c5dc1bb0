//! The bounded table of peers, with its indexes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::{Fingerprint, Presence};

use crate::{canonical, is_link_local};

/// A peer is gone after a silence of this many of its intervals.
const MISSED: u32 = 3;
/// How long a peer that is gone is remembered, so that its old datagrams are recognized as replays.
const REMEMBERED: Duration = Duration::from_secs(600);
/// Maximum number of addresses kept for a peer. A machine with more addresses can be reached at one of these.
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
    pub(super) by_group: Option<Instant>,
    pub(super) contact: Contact,
    pub(super) distant: bool,
    /// Whether the peer has been linked or spare since it appeared, so that it is no stranger.
    pub(super) proven: bool,
    /// When the peer left or fell silent.
    pub(super) gone: Option<Instant>,
    /// When the last reply to the peer was or will be sent.
    pub(super) replied: Option<Instant>,
    /// The number of dials that failed in a row.
    pub(super) dials: u32,
    /// The place in the queue for a dial.
    pub(super) ticket: u64,
}

impl Entry {
    pub(super) fn new(key: [u8; 32], presence: Presence, now: Instant) -> Self {
        Self {
            key,
            presence,
            addresses: Vec::new(),
            last_heard: now,
            by_group: None,
            contact: Contact::None,
            distant: false,
            proven: false,
            gone: None,
            replied: None,
            dials: 0,
            ticket: 0,
        }
    }

    /// Returns the boot number and the sequence of the newest datagram; every datagram of a peer has a larger pair.
    pub(super) fn stamp(&self) -> (u64, u64) {
        (self.presence.boot, self.presence.sequence)
    }

    /// Returns how long the peer may be silent before it counts as gone.
    pub(super) fn max_silence(&self) -> Duration {
        Duration::from_secs(self.presence.interval.into()) * MISSED
    }

    /// Notes that the newest datagram came from this address, and drops addresses without datagrams for too long.
    /// Returns whether the address is new.
    pub(super) fn heard_from(&mut self, address: SocketAddr, now: Instant) -> bool {
        let known = self.addresses.iter().any(|(known, _)| *known == address);
        let max_silence = self.max_silence();
        self.addresses
            .retain(|(known, heard)| *known != address && *heard + max_silence > now);
        self.addresses.insert(0, (address, now));
        self.addresses.truncate(MAX_ADDRESSES);
        !known
    }

    /// Notes that a copy of the newest datagram came from this address: the host has several addresses, or another machine
    /// repeats what it received. Such an address comes last and never displaces another one. Returns whether it was
    /// added.
    pub(super) fn heard_also_from(&mut self, address: SocketAddr, now: Instant) -> bool {
        if let Some((_, heard)) = self
            .addresses
            .iter_mut()
            .find(|(known, _)| *known == address)
        {
            *heard = now;
            return false;
        }
        let room = self.addresses.len() < MAX_ADDRESSES;
        if room {
            self.addresses.push((address, now));
        }
        room
    }

    /// Forgets all addresses, because the peer has restarted, perhaps elsewhere.
    pub(super) fn forget_addresses(&mut self) {
        self.addresses.clear();
    }

    /// Whether all recent addresses of the peer are IPv6.
    pub(super) fn ipv6_only(&self) -> bool {
        !self.addresses.is_empty() && self.addresses.iter().all(|(address, _)| address.is_ipv6())
    }

    /// Whether no recent datagram of the peer came through the multicast group.
    pub(super) fn missed_by_group(&self, now: Instant) -> bool {
        self.by_group
            .is_none_or(|heard| heard + self.max_silence() <= now)
    }

    /// Returns when the core must handle this entry, if ever.
    fn due(&self) -> Option<Instant> {
        match (self.contact, self.gone) {
            // A live link is better evidence than a datagram, and a dial always ends.
            (Contact::Linked, _) | (Contact::Dialling, Some(_)) => None,
            (_, Some(gone)) => Some(gone + REMEMBERED),
            (Contact::Failed { retry, .. }, None) => Some(retry.min(self.expiry())),
            (_, None) => Some(self.expiry()),
        }
    }

    /// Returns when the peer counts as gone if it stays silent.
    pub(super) fn expiry(&self) -> Instant {
        self.last_heard + self.max_silence()
    }

    /// Lets the peer wait for a dial, behind those with lower tickets.
    pub(super) fn queue_for_dial(&mut self, ticket: u64) {
        self.contact = Contact::Waiting;
        self.ticket = ticket;
    }

    /// Ends a dial that was not needed.
    pub(super) fn set_spare(&mut self) {
        self.proven = true;
        if self.contact == Contact::Dialling {
            self.contact = Contact::Spare;
        }
    }

    /// Whether a newcomer may take the place of this entry.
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
            distant: self.distant,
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
    /// Peers that wait for a dial: proven ones first, then in the order of their tickets.
    waiting: BTreeSet<(bool, u64, Fingerprint)>,
    dialling: usize,
    proven: usize,
}

impl PeerTable {
    pub(super) fn get(&self, fingerprint: Fingerprint) -> Option<&Entry> {
        self.entries.get(&fingerprint)
    }

    /// Returns all peers that are present.
    pub(super) fn live(&self) -> impl Iterator<Item = (Fingerprint, &Entry)> {
        self.entries
            .iter()
            .filter(|(_, entry)| entry.gone.is_none())
            .map(|(key, entry)| (*key, entry))
    }

    /// Returns the number of present peers that are no strangers. Only they may make this machine quieter: anybody can make
    /// up keys, and rarer announcements would delay the news of a revocation.
    pub(super) fn count_proven(&self) -> usize {
        self.proven
    }

    pub(super) fn count_dialling(&self) -> usize {
        self.dialling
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
        self.dialling += usize::from(entry.contact == Contact::Dialling);
        self.proven += usize::from(entry.gone.is_none() && entry.proven);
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
        self.dialling -= usize::from(entry.contact == Contact::Dialling);
        self.proven -= usize::from(entry.gone.is_none() && entry.proven);
    }
}

/// The state of the link between this machine and a peer.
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
    /// Whether it announces itself to this machine by unicast, so that other peers may not hear it.
    pub distant: bool,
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
