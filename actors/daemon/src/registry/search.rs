//! The search for trusted peers that have no link.
//!
//! Such a peer is dialed where it was heard, or else at the addresses in its
//! [entry](flotilla_net::trust::identity::AddressEntry), with exponential backoff. Meanwhile the
//! neighbors are asked, round-robin, for a newer hint.
//!
//! Invariant: unless a link to it is established, hints cause at most one dial to a host per
//! [`HOST_COOLDOWN`]. An attacker with a stolen key could otherwise create any number of keys whose
//! hints all point at one victim.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_messages::port::status::IssuerSerial;
use flotilla_net::trust::identity::AddressEntry;

use super::table::RegistryTable;

/// The backoff after the first failed dial, doubled on each additional failure. It is short
/// because, after pairing, the first dial often arrives just before the other side's approval.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// The maximum backoff. This bounds how long it takes to find a returning peer that cannot dial
/// this machine.
const MAX_BACKOFF: Duration = Duration::from_mins(1);
/// The cooldown for a host after it was dialed because of a hint.
pub const HOST_COOLDOWN: Duration = Duration::from_secs(5);
/// The time between two requests for hints.
const HINT_REQUEST_INTERVAL: Duration = Duration::from_secs(5);

/// The state of the search.
#[derive(Debug, Default)]
pub struct PeerSearch {
    trusted: BTreeSet<Fingerprint>,
    /// The trusted peers that are being searched for.
    missing: BTreeMap<Fingerprint, Attempts>,
    /// The hosts in cooldown, each with the time at which the cooldown expires.
    cooldowns: BTreeMap<IpAddr, Instant>,
    /// When to next request hints; `None` means immediately.
    next_request: Option<Instant>,
    /// The neighbor that was asked last.
    asked: Option<Fingerprint>,
}

#[derive(Clone, Copy, Debug)]
struct Attempts {
    /// When the peer is dialed next; `None` while a dial is in progress.
    due: Option<Instant>,
    failures: u32,
}

impl PeerSearch {
    /// Whether this key is trusted.
    pub fn trusts(&self, key: Fingerprint) -> bool {
        self.trusted.contains(&key)
    }

    /// Starts searching for a newly trusted key.
    pub fn trust(&mut self, now: Instant, key: Fingerprint) {
        self.trusted.insert(key);
        self.next_request = None;
        self.begin(now, key);
    }

    /// Forgets a key that has lost trust.
    pub fn distrust(&mut self, key: Fingerprint) {
        self.trusted.remove(&key);
        self.missing.remove(&key);
    }

    /// Schedules an immediate dial to a trusted peer, unless one is in flight.
    pub fn begin(&mut self, now: Instant, key: Fingerprint) {
        if !self.trusts(key) {
            return;
        }
        let is_dialing = self
            .missing
            .get(&key)
            .is_some_and(|attempts| attempts.due.is_none());
        let due = (!is_dialing).then_some(now);
        self.missing.insert(key, Attempts { due, failures: 0 });
    }

    /// Ends the backoff of all missing peers, because this machine may now be on their network.
    pub fn restart(&mut self, now: Instant) {
        for key in Vec::from_iter(self.missing.keys().copied()) {
            self.begin(now, key);
        }
    }

    /// Stops searching for a peer, because it is linked.
    pub fn end(&mut self, key: Fingerprint) {
        self.missing.remove(&key);
    }

    /// Records a link to `host`, which lifts the host's cooldown. Also requests hints right away,
    /// since the new neighbor may have some for missing peers.
    pub fn linked(&mut self, key: Fingerprint, host: IpAddr) {
        self.end(key);
        self.cooldowns.remove(&host);
        self.next_request = None;
    }

    /// Records a failed dial to a trusted peer.
    pub fn failed(&mut self, now: Instant, key: Fingerprint) {
        if !self.trusts(key) {
            return;
        }
        let failures = self
            .missing
            .get(&key)
            .map_or(0, |attempts| attempts.failures);
        let pause = INITIAL_BACKOFF.saturating_mul(1 << failures.min(16));
        let attempts = Attempts {
            due: Some(now + pause.min(MAX_BACKOFF)),
            failures: failures.saturating_add(1),
        };
        self.missing.insert(key, attempts);
    }

    /// Returns the number of trusted keys.
    pub fn count_trusted(&self) -> usize {
        self.trusted.len()
    }

    /// Returns the peers whose backoff has expired, longest waiting first.
    pub fn due(&mut self, now: Instant) -> Vec<Fingerprint> {
        self.cooldowns.retain(|_, until| *until > now);
        let mut due = Vec::new();
        for (key, attempts) in &self.missing {
            if let Some(time) = attempts.due.filter(|time| *time <= now) {
                due.push((time, *key));
            }
        }
        due.sort_unstable();
        due.into_iter().map(|(_, key)| key).collect()
    }

    /// Returns the addresses of an entry that may be dialed now, and starts the cooldown for the
    /// hinted ones.
    pub fn take_addresses(&mut self, now: Instant, entry: &AddressEntry) -> Vec<SocketAddr> {
        let mut addresses = entry.reached.clone();
        for address in &entry.hinted {
            let is_cooling_down = self
                .cooldowns
                .get(&address.ip())
                .is_some_and(|until| *until > now);
            if !is_cooling_down && !addresses.contains(address) {
                self.cooldowns.insert(address.ip(), now + HOST_COOLDOWN);
                addresses.push(*address);
            }
        }
        addresses
    }

    /// Records that a missing peer is being dialed.
    pub fn dialed(&mut self, key: Fingerprint) {
        if let Some(attempts) = self.missing.get_mut(&key) {
            attempts.due = None;
        }
    }

    /// If a request for hints is due, returns the neighbor to ask, and the hint serials known here
    /// for the missing peers.
    pub fn take_due_request(
        &mut self,
        now: Instant,
        table: &RegistryTable,
    ) -> Option<(Fingerprint, Vec<IssuerSerial>)> {
        if self.missing.is_empty() || self.next_request.is_some_and(|due| due > now) {
            return None;
        }
        self.next_request = Some(now + HINT_REQUEST_INTERVAL);
        let neighbors = table.linked();
        let next = neighbors.iter().find(|key| Some(**key) > self.asked);
        let neighbor = *next.or(neighbors.first())?;
        self.asked = Some(neighbor);
        let known = |issuer: &Fingerprint| IssuerSerial {
            issuer: *issuer,
            serial: table.get(issuer).map_or(0, |record| record.entry.serial),
        };
        Some((neighbor, self.missing.keys().map(known).collect()))
    }
}
