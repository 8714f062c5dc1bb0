//! Which peers a daemon dials if it cannot link to all. `docs/design/mesh.md` has the reasons.
//!
//! There is one kind of link: whatever a peer is dialled for, it becomes a neighbour, and the Status port closes the
//! oldest link. A daemon with few peers uses this only for those that have no room for it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_net::membership::retry_delay;
use flotilla_net::trust::IndirectState;

use super::table::{PeerRecord, RegistryTable};
use crate::status::{KEPT_DIALLED, MAX_DIALLED};

/// The time between two looks at which peers to dial.
pub const TICK: Duration = Duration::from_secs(1);
/// The mean time after which one neighbour is replaced, so that parts of a mesh find each other.
const ROUND: Duration = Duration::from_secs(60);
/// The mean time for which a peer is left alone after a link to it gave way.
const REST: Duration = Duration::from_secs(120);
/// The time between two looks for unconfirmed peers. The neighbours get this time, multiplied by the square of the length
/// of its chain, to confirm one: the machine that approves a newcomer dials it long before all others would.
const PATIENCE: Duration = Duration::from_secs(2);
/// After this time a dial counts as failed: a peer that never speaks must not hold its place.
const DIAL_TIMEOUT: Duration = Duration::from_secs(15);

/// The choice of neighbours.
#[derive(Debug, Default)]
pub struct Neighbours {
    random: fastrand::Rng,
    /// The trusted peers without a link, each with the time from which it may be dialled.
    candidates: BTreeMap<Fingerprint, Instant>,
    /// The candidates that are not usable until a dial succeeds, with the number of failed ones.
    failing: BTreeMap<Fingerprint, u32>,
    /// The unconfirmed candidates by the length of their chains, each with the time from which it is overdue.
    unconfirmed: BTreeMap<(u32, Fingerprint), Instant>,
    /// The overdue candidate to dial before all others.
    urgent: Option<Fingerprint>,
    /// The candidates to dial as soon as there is room.
    needed: BTreeSet<Fingerprint>,
    /// The dials in progress, each with the time at which it has failed.
    dials: BTreeMap<Fingerprint, Instant>,
    /// The linked peers that were dialled from here.
    chosen: BTreeSet<Fingerprint>,
    next_round: Option<Instant>,
    /// When trust is asked next which candidates are unconfirmed.
    next_look: Option<Instant>,
}

impl Neighbours {
    /// Creates the choice without any candidates.
    pub fn new(seed: u64) -> Self {
        Self {
            random: fastrand::Rng::with_seed(seed),
            ..Self::default()
        }
    }

    /// Adds a candidate. One that is offered again has restarted, moved or issued a statement, which ends its wait.
    pub fn offer(&mut self, now: Instant, key: Fingerprint, seen: &PeerRecord) {
        let has_failed = seen.has_refused || (seen.link.is_some() && !seen.is_spare());
        let gave_way = seen.is_spare() && !self.candidates.contains_key(&key);
        let wait = if gave_way {
            self.about(REST)
        } else {
            Duration::ZERO
        };
        self.candidates.insert(key, now + wait);
        if has_failed {
            self.failing.insert(key, 0);
        }
        if !gave_way {
            self.next_look.get_or_insert(now + PATIENCE);
        }
    }

    /// Removes a candidate.
    pub fn remove(&mut self, key: Fingerprint) {
        self.candidates.remove(&key);
        self.failing.remove(&key);
        self.needed.remove(&key);
    }

    /// Has a candidate dialled soon, unless that has just failed.
    pub fn need(&mut self, key: Fingerprint) {
        if self.candidates.contains_key(&key) && !self.failing.contains_key(&key) {
            self.needed.insert(key);
        }
    }

    /// Notes a mutual link, whichever end has dialled it.
    pub fn linked(&mut self, key: Fingerprint) {
        self.remove(key);
        if self.dials.remove(&key).is_some() {
            self.chosen.insert(key);
        }
    }

    /// Notes that the last mutual link to a peer has ended. Discovery offers the peer again.
    pub fn lost(&mut self, key: Fingerprint) {
        self.chosen.remove(&key);
    }

    /// Notes a failed dial. Even a refusal is tried again soon: a peer that gains trust may not dial back.
    pub fn failed(&mut self, now: Instant, key: Fingerprint) {
        self.dials.remove(&key);
        self.needed.remove(&key);
        if let Some(ready) = self.candidates.get_mut(&key) {
            let failures = self.failing.entry(key).or_default();
            *ready = now + retry_delay(*failures);
            *failures = failures.saturating_add(1);
        }
    }

    /// Returns what is known of the candidates, if it is time to compare that with the statements.
    pub fn indirect_state(
        &mut self,
        now: Instant,
        table: &RegistryTable,
    ) -> Option<Vec<IndirectState>> {
        self.next_look.take_if(|due| *due <= now)?;
        let indirect_state = |key| {
            let seen = table.get(&key)?;
            Some(IndirectState {
                key,
                serial: seen.peer.as_ref()?.presence.serial,
                has_accepted: seen.has_accepted(),
            })
        };
        Some(self.ready(now).filter_map(indirect_state).collect())
    }

    /// Takes the result of that comparison. Each leads to one dial at most: one link may bring all that is missing, and
    /// a daemon that is behind because it is overloaded must not add to its load.
    pub fn set_unconfirmed(&mut self, now: Instant, keys: Vec<(u32, Fingerprint)>) {
        let due = |entry: (u32, _)| {
            (
                entry,
                self.unconfirmed
                    .get(&entry)
                    .copied()
                    .unwrap_or(now + PATIENCE * entry.0.saturating_pow(2)),
            )
        };
        self.unconfirmed = keys.into_iter().map(due).collect();
        // The nearest keys come first: whoever revokes a key is nearer than all that this key has made up.
        let overdue = self.unconfirmed.iter().filter(|(_, due)| **due <= now);
        self.urgent = overdue
            .map(|((_, key), _)| *key)
            .find(|key| !self.dials.contains_key(key));
        if !self.unconfirmed.is_empty() {
            self.next_look.get_or_insert(now + PATIENCE);
        }
    }

    /// Returns the peers to dial now, with their addresses. Walks all candidates only once in a round, and while neighbours are missing.
    pub fn choose(
        &mut self,
        now: Instant,
        table: &RegistryTable,
    ) -> Vec<(Fingerprint, Vec<SocketAddr>)> {
        // A dial that has not been answered in time gives up its place.
        let late = self.dials.iter().filter(|(_, end)| **end <= now);
        for key in late.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.failed(now, key);
        }
        if !self.candidates.is_empty() && self.next_round.is_none_or(|due| due <= now) {
            self.round(now, table);
        }

        // Random candidates fill the places that neither links, dials nor other wishes will take.
        let missing =
            KEPT_DIALLED.saturating_sub(self.chosen.len() + self.dials.len() + self.needed.len());
        self.need_any(now, missing);

        // There are few places for dials, so the order matters: first the peer whose statement is
        // overdue, then those that are needed, and last the failed ones, the longest waiting first.
        let is_ready =
            |key: &&Fingerprint| self.candidates.get(key).is_some_and(|ready| *ready <= now);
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
            match table.get(&key).filter(|seen| seen.is_present()) {
                Some(_) if self.dials.contains_key(&key) => {}
                Some(seen) => {
                    log::debug!("choosing {key} as a neighbour");
                    self.dials.insert(key, now + DIAL_TIMEOUT);
                    peers.push((key, seen.status_addresses()));
                }
                None => self.remove(key),
            }
        }
        peers
    }

    /// Replaces one neighbour, and another one by a distant peer, which may be the only way to its network.
    fn round(&mut self, now: Instant, table: &RegistryTable) {
        let next = now + self.about(ROUND);
        if self.next_round.replace(next).is_none() {
            return;
        }
        self.next_look.get_or_insert(now);
        self.need_any(now, 1);
        let distant = table.iter().filter(|(_, seen)| {
            seen.is_spare() && seen.announced().is_none_or(|peer| peer.distant)
        });
        if let Some((key, _)) = self.random.choice(distant.collect::<Vec<_>>()) {
            self.need(*key);
        }
    }

    /// Has this many candidates dialled, chosen at random.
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
            .filter(move |(_, ready)| **ready <= now)
            .map(|(key, _)| *key)
    }

    /// Returns between half of this time and one and a half, so that daemons do not act in step.
    fn about(&mut self, time: Duration) -> Duration {
        time.mul_f64(0.5 + self.random.f64())
    }
}
