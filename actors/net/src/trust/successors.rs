//! Which keys were replaced, and which key an approval of each stands for now.
//!
//! Whoever holds a key can sign a handover, so a handover must never be worth more than the key:
//!
//! - Approvals are not rewritten. They go on naming the old key, and every machine follows the handovers for itself. So
//!   revoking a key also ends the trust in its successors, whether it is revoked before the handover or after.
//! - A key with two successors has none: nothing tells its owner from a thief, least of all who came first.
//! - A handover never expires, and no statement takes it back.

use std::collections::BTreeMap;
use std::iter::successors;

use flotilla_messages::Fingerprint;
use flotilla_messages::handover::{Handover, MAX_HANDOVERS};

/// The maximum number of replaced keys that are remembered; their handovers fit into one message.
pub const MAX_REPLACED: usize = MAX_HANDOVERS / 2;
/// The maximum number of keys through which one approval is followed. It also ends circles.
const LONGEST_LINE: usize = 64;

/// The known handovers: of each old key one, or two that contradict each other.
#[derive(Debug, Default)]
pub struct Successors(BTreeMap<Fingerprint, Vec<Handover>>);

impl Successors {
    /// Returns the handovers that this key has signed as the old one.
    pub fn of(&self, key: &Fingerprint) -> &[Handover] {
        self.0.get(key).map(Vec::as_slice).unwrap_or_default()
    }

    /// Whether this key has withdrawn.
    pub fn is_replaced(&self, key: &Fingerprint) -> bool {
        self.0.contains_key(key)
    }

    /// Returns all handovers.
    pub fn all(&self) -> impl Iterator<Item = &Handover> {
        self.0.values().flatten()
    }

    /// Whether such a handover would change anything.
    pub fn is_news(&self, old: Fingerprint, new: Fingerprint) -> bool {
        match self.of(&old) {
            [] => true,
            [known] => known.successor() != new,
            _ => false,
        }
    }

    /// Whether all places are taken.
    pub fn is_full(&self) -> bool {
        self.0.len() >= MAX_REPLACED
    }

    /// Whether a handover of this key fits without dropping another.
    pub fn has_room_for(&self, old: &Fingerprint) -> bool {
        !self.is_full() || self.is_replaced(old)
    }

    /// Adds a handover if it is news.
    pub fn insert(&mut self, handover: Handover) {
        if self.is_news(handover.old(), handover.successor()) {
            self.0.entry(handover.old()).or_default().push(handover);
        }
    }

    /// Forgets the handovers of this key.
    pub fn remove(&mut self, old: &Fingerprint) {
        self.0.remove(old);
    }

    /// Returns this key, its only successor, that key's only successor, and so on.
    pub fn line(&self, key: Fingerprint) -> impl Iterator<Item = Fingerprint> {
        let next = |key: &Fingerprint| match self.of(key) {
            [only] => Some(only.successor()),
            _ => None,
        };
        successors(Some(key), next).take(LONGEST_LINE)
    }

    /// Returns the key that an approval of `key` stands for; `None` if the way there is disputed or has a shut key.
    pub fn current(
        &self,
        key: Fingerprint,
        is_shut: impl Fn(&Fingerprint) -> bool,
    ) -> Option<Fingerprint> {
        self.line(key)
            .take_while(|key| !is_shut(key))
            .find(|key| !self.is_replaced(key))
    }
}
