//! Chooses which peers to dial when a daemon cannot link to all of them. See `docs/design/mesh.md`
//! for the rationale.
//!
//! There is only one kind of link: whatever the reason for dialling a peer, it becomes a neighbour,
//! and the Status port closes the oldest link to make room. In a small mesh, this module handles
//! only peers that have reached their own link limit and evicted this daemon.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_net::membership::retry_delay;
use flotilla_net::trust::UnlinkedPeer;

use super::table::{PeerRecord, RegistryTable};
use crate::status::{KEPT_DIALLED, MAX_DIALLED};

/// How often to decide which peers to dial.
pub const TICK: Duration = Duration::from_secs(1);
/// The mean interval at which one neighbour is replaced, so that partitions of a mesh reconnect.
const ROTATION_INTERVAL: Duration = Duration::from_secs(60);
/// The mean cooldown before redialling a peer whose link was evicted.
const EVICTION_COOLDOWN: Duration = Duration::from_secs(120);
/// How often to check for unconfirmed peers. The neighbours have this long, multiplied by the
/// square of the peer's trust chain length, to confirm a peer. That way, the machine that approved
/// a new peer dials it long before the others would.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(2);
/// After this long a dial is treated as failed, so that a silent peer cannot hold a dial slot.
const DIAL_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of neighbour selection.
#[derive(Debug, Default)]
pub struct Neighbours {
    random: fastrand::Rng,
    /// The trusted peers without a link, each with the earliest time at which it may be dialled.
    candidates: BTreeMap<Fingerprint, Instant>,
    /// The candidates that are unusable until a dial succeeds, with their number of failed dials.
    failing: BTreeMap<Fingerprint, u32>,
    /// The unconfirmed candidates, ordered by trust chain length, each with the time at which it
    /// becomes overdue.
    unconfirmed: BTreeMap<(u32, Fingerprint), Instant>,
    /// The overdue candidate to dial before all others.
    urgent: Option<Fingerprint>,
    /// The candidates to dial as soon as there is room.
    needed: BTreeSet<Fingerprint>,
    /// The dials in flight, each with its deadline.
    dials: BTreeMap<Fingerprint, Instant>,
    /// The linked peers that were dialled from here.
    chosen: BTreeSet<Fingerprint>,
    next_round: Option<Instant>,
    /// When to next ask the trust store which candidates are unconfirmed.
    next_check: Option<Instant>,
}

impl Neighbours {
    /// Creates the state with no candidates.
    pub fn new(seed: u64) -> Self {
        Self {
            random: fastrand::Rng::with_seed(seed),
            ..Self::default()
        }
    }

    /// Adds a candidate. An existing candidate is offered again only if it has restarted, moved or
    /// issued a statement, so its backoff is reset.
    pub fn offer(&mut self, now: Instant, key: Fingerprint, record: &PeerRecord) {
        let has_failed = record.has_refused || (record.link.is_some() && !record.is_spare());
        let was_evicted = record.is_spare() && !self.candidates.contains_key(&key);
        let wait = if was_evicted {
            self.jittered(EVICTION_COOLDOWN)
        } else {
            Duration::ZERO
        };
        self.candidates.insert(key, now + wait);
        if has_failed {
            self.failing.insert(key, 0);
        }
        if !was_evicted {
            self.next_check.get_or_insert(now + CONFIRM_INTERVAL);
        }
    }

    /// Removes a candidate.
    pub fn remove(&mut self, key: Fingerprint) {
        self.candidates.remove(&key);
        self.failing.remove(&key);
        self.needed.remove(&key);
    }

    /// Schedules a dial to a candidate, unless its last dial failed.
    pub fn need(&mut self, key: Fingerprint) {
        if self.candidates.contains_key(&key) && !self.failing.contains_key(&key) {
            self.needed.insert(key);
        }
    }

    /// Records a mutual link, regardless of which side dialled it.
    pub fn linked(&mut self, key: Fingerprint) {
        self.remove(key);
        if self.dials.remove(&key).is_some() {
            self.chosen.insert(key);
        }
    }

    /// Records that the last mutual link to a peer has closed. Discovery will offer the peer again.
    pub fn lost(&mut self, key: Fingerprint) {
        self.chosen.remove(&key);
    }

    /// Records a failed dial. Even a rejected dial is retried soon, because the peer may not dial
    /// back once it trusts this machine.
    pub fn failed(&mut self, now: Instant, key: Fingerprint) {
        self.dials.remove(&key);
        self.needed.remove(&key);
        if let Some(ready_at) = self.candidates.get_mut(&key) {
            let failures = self.failing.entry(key).or_default();
            *ready_at = now + retry_delay(*failures);
            *failures = failures.saturating_add(1);
        }
    }

    /// Returns what is known about each candidate that may be dialled, if it is time to compare
    /// that with the stored statements.
    pub fn take_due_check(
        &mut self,
        now: Instant,
        table: &RegistryTable,
    ) -> Option<Vec<UnlinkedPeer>> {
        self.next_check.take_if(|due| *due <= now)?;
        let unlinked_peer = |key| {
            let record = table.get(&key)?;
            Some(UnlinkedPeer {
                key,
                serial: record.peer.as_ref()?.presence.serial,
                has_accepted: record.has_accepted(),
            })
        };
        Some(self.ready(now).filter_map(unlinked_peer).collect())
    }

    /// Records which candidates the trust store found unconfirmed. Each call causes at most one
    /// dial: a single link may deliver everything that is missing, and a daemon that lags because
    /// it is overloaded must not add to its load.
    pub fn set_unconfirmed(&mut self, now: Instant, keys: Vec<(u32, Fingerprint)>) {
        let due = |entry: (u32, _)| {
            (
                entry,
                self.unconfirmed
                    .get(&entry)
                    .copied()
                    .unwrap_or(now + CONFIRM_INTERVAL * entry.0.saturating_pow(2)),
            )
        };
        self.unconfirmed = keys.into_iter().map(due).collect();
        // Shorter chains come first, so that fabricated keys cannot delay a revocation: the machine
        // that revokes a key is closer than any key that the revoked key has fabricated.
        let overdue = self.unconfirmed.iter().filter(|(_, due)| **due <= now);
        self.urgent = overdue
            .map(|((_, key), _)| *key)
            .find(|key| !self.dials.contains_key(key));
        if !self.unconfirmed.is_empty() {
            self.next_check.get_or_insert(now + CONFIRM_INTERVAL);
        }
    }

    /// Returns the peers to dial now, with their addresses. Scans all candidates only once per
    /// round, or while neighbours are missing.
    pub fn choose(
        &mut self,
        now: Instant,
        table: &RegistryTable,
    ) -> Vec<(Fingerprint, Vec<SocketAddr>)> {
        // A dial that has timed out frees its slot.
        let late = self.dials.iter().filter(|(_, end)| **end <= now);
        for key in late.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.failed(now, key);
        }
        if !self.candidates.is_empty() && self.next_round.is_none_or(|due| due <= now) {
            self.round(now, table);
        }

        // Fill the slots that are not taken by links, dials or needed peers with random candidates.
        let missing =
            KEPT_DIALLED.saturating_sub(self.chosen.len() + self.dials.len() + self.needed.len());
        self.need_any(now, missing);

        // Dial slots are scarce, so the order matters: first the peer whose statement is overdue,
        // then the needed peers, and finally retries, longest waiting first.
        let is_ready = |key: &&Fingerprint| {
            self.candidates
                .get(key)
                .is_some_and(|ready_at| *ready_at <= now)
        };
        let mut retries: Vec<_> = self.failing.keys().filter(is_ready).collect();
        retries.sort_by_cached_key(|key| self.candidates.get(key));
        let keys: Vec<_> = self
            .urgent
            .iter()
            .filter(is_ready)
            .chain(&self.needed)
            .chain(retries)
            .copied()
            .collect();
        let mut peers = Vec::new();
        for key in keys {
            if self.chosen.len().min(KEPT_DIALLED) + self.dials.len() >= MAX_DIALLED {
                break;
            }
            if self.urgent == Some(key) {
                self.urgent = None;
            }
            self.needed.remove(&key);
            match table.get(&key).filter(|record| record.is_present()) {
                Some(_) if self.dials.contains_key(&key) => {}
                Some(record) => {
                    log::debug!("choosing {key} as a neighbour");
                    self.dials.insert(key, now + DIAL_TIMEOUT);
                    peers.push((key, record.status_addresses()));
                }
                None => self.remove(key),
            }
        }
        peers
    }

    /// Replaces one neighbour with a random peer, and another with a distant peer, which may be the
    /// only route to its network.
    fn round(&mut self, now: Instant, table: &RegistryTable) {
        let next = now + self.jittered(ROTATION_INTERVAL);
        if self.next_round.replace(next).is_none() {
            return;
        }
        self.next_check.get_or_insert(now);
        self.need_any(now, 1);
        let distant = table.iter().filter(|(_, record)| {
            record.is_spare() && record.announced().is_none_or(|peer| peer.uses_unicast)
        });
        if let Some((key, _)) = self.random.choice(distant.collect::<Vec<_>>()) {
            self.need(*key);
        }
    }

    /// Schedules dials to `count` random candidates.
    fn need_any(&mut self, now: Instant, count: usize) {
        if count > 0 {
            let mut random = self.random.fork();
            let free = self
                .ready(now)
                .filter(|key| !self.failing.contains_key(key) && !self.dials.contains_key(key));
            let keys = random.choose_multiple(free, count);
            self.needed.extend(keys);
        }
    }

    fn ready(&self, now: Instant) -> impl Iterator<Item = Fingerprint> {
        self.candidates
            .iter()
            .filter(move |(_, ready_at)| **ready_at <= now)
            .map(|(key, _)| *key)
    }

    /// Returns `time` with ±50% jitter, so that daemons do not act in lockstep.
    fn jittered(&mut self, time: Duration) -> Duration {
        time.mul_f64(0.5 + self.random.f64())
    }
}
