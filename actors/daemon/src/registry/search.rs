//! The search for trusted peers that have no link, and whose datagrams do not arrive.
//!
//! Such a peer is dialled at the addresses of its [entry](flotilla_net::trust::identity::AddressEntry), with growing
//! pauses. Meanwhile the neighbours are asked in turn for a newer hint of it.
//!
//! Invariant: whatever hints say, a host at which no link comes up is dialled on their word at most once in
//! [`HOST_PAUSE`]. The thief of a key can make up any number of keys, whose hints all name one victim.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_messages::port::status::{MAX_HINTS, Serial};
use flotilla_net::trust::identity::AddressEntry;

use super::table::RegistryTable;

/// The pause after the first failed dial; each further failure doubles it. After pairing, the first dial often comes a
/// moment before the other side's approval.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause. A peer that cannot dial this machine is found this long after its return at the latest.
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// The time for which a host is left alone after a dial on the word of a hint.
pub const HOST_PAUSE: Duration = Duration::from_secs(5);
/// The time between two requests for hints.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// The state of the search.
#[derive(Debug, Default)]
pub struct Search {
    random: fastrand::Rng,
    trusted: BTreeSet<Fingerprint>,
    /// The trusted peers that are looked for.
    missing: BTreeMap<Fingerprint, Attempts>,
    /// The hosts that are left alone, each with the end of its pause.
    resting: BTreeMap<IpAddr, Instant>,
    /// When hints are requested next; `None`: at once.
    next_request: Option<Instant>,
    /// The neighbour that was asked last.
    asked: Option<Fingerprint>,
}

#[derive(Clone, Copy, Debug)]
struct Attempts {
    /// When the peer is dialled next; `None` while a dial is in progress.
    due: Option<Instant>,
    failures: u32,
}

impl Search {
    /// Creates a search that knows no keys.
    pub fn new(seed: u64) -> Self {
        Self {
            random: fastrand::Rng::with_seed(seed),
            ..Self::default()
        }
    }

    /// Whether this key is trusted.
    pub fn trusts(&self, key: Fingerprint) -> bool {
        self.trusted.contains(&key)
    }

    /// Begins to look for a key that has gained trust.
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

    /// Has a trusted peer dialled without a pause, unless a dial is in progress.
    pub fn begin(&mut self, now: Instant, key: Fingerprint) {
        if !self.trusts(key) {
            return;
        }
        let is_dialled = self.missing.get(&key).is_some_and(|it| it.due.is_none());
        let due = (!is_dialled).then_some(now);
        self.missing.insert(key, Attempts { due, failures: 0 });
    }

    /// Ends the search for a peer: it has a link, or others take care of that.
    pub fn end(&mut self, key: Fingerprint) {
        self.missing.remove(&key);
    }

    /// Notes a link to this host, which therefore wants to be dialled. The new neighbour may know of missing peers.
    pub fn linked(&mut self, key: Fingerprint, host: IpAddr) {
        self.end(key);
        self.resting.remove(&host);
        self.next_request = None;
    }

    /// Notes that a dial of a trusted peer has failed, whoever began it.
    pub fn failed(&mut self, now: Instant, key: Fingerprint) {
        if !self.trusts(key) {
            return;
        }
        let failures = self.missing.get(&key).map_or(0, |it| it.failures);
        let pause = FIRST_PAUSE.saturating_mul(1 << failures.min(16));
        let attempts = Attempts {
            due: Some(now + pause.min(MAX_PAUSE)),
            failures: failures.saturating_add(1),
        };
        self.missing.insert(key, attempts);
    }

    /// Returns the number of dials in progress.
    pub fn count_dials(&self) -> usize {
        self.missing.values().filter(|it| it.due.is_none()).count()
    }

    /// Returns the peers whose pauses are over, the longest waiting first.
    pub fn due(&mut self, now: Instant) -> Vec<Fingerprint> {
        self.resting.retain(|_, until| *until > now);
        let mut due = Vec::new();
        for (key, attempts) in &self.missing {
            if let Some(time) = attempts.due.filter(|time| *time <= now) {
                due.push((time, *key));
            }
        }
        due.sort_unstable();
        due.into_iter().map(|(_, key)| key).collect()
    }

    /// Returns the addresses of an entry that may be dialled now, and counts them as dialled.
    pub fn take_addresses(&mut self, now: Instant, entry: &AddressEntry) -> Vec<SocketAddr> {
        let mut addresses = entry.reached.clone();
        for address in &entry.hinted {
            let is_resting = self
                .resting
                .get(&address.ip())
                .is_some_and(|until| *until > now);
            if !is_resting && !addresses.contains(address) {
                self.resting.insert(address.ip(), now + HOST_PAUSE);
                addresses.push(*address);
            }
        }
        addresses
    }

    /// Notes that a missing peer is being dialled.
    pub fn dialled(&mut self, key: Fingerprint) {
        if let Some(attempts) = self.missing.get_mut(&key) {
            attempts.due = None;
        }
    }

    /// Returns the neighbour to ask for hints now, with the serials that are known here.
    pub fn request(
        &mut self,
        now: Instant,
        table: &RegistryTable,
    ) -> Option<(Fingerprint, Vec<Serial>)> {
        if self.missing.is_empty() || self.next_request.is_some_and(|due| due > now) {
            return None;
        }
        self.next_request = Some(now + ASK_EVERY);
        let neighbours = table.linked();
        let next = neighbours.iter().find(|key| Some(**key) > self.asked);
        let neighbour = *next.or(neighbours.first())?;
        self.asked = Some(neighbour);
        let issuers = self.random.choose_multiple(self.missing.keys(), MAX_HINTS);
        let known = |issuer: &Fingerprint| Serial {
            issuer: *issuer,
            serial: table.get(issuer).map_or(0, |seen| seen.entry.serial),
        };
        Some((neighbour, issuers.into_iter().map(known).collect()))
    }
}
