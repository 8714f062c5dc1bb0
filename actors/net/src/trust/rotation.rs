//! Keys that replace others: which handovers are kept, and which key an approval stands for now.
//!
//! A stranger's handover is kept only if an approval leads to its old key. A trusted peer's is kept in any case, since
//! the statement that approves the old key may come later. When there is no room, those of the nearest keys stay: a
//! thief cannot crowd out the handover of the stolen key with those of keys that it makes up.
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

use super::core::TrustCore;
use super::effect::{Effect, TrustRecord};
use super::standing::DistrustReason;

/// The distance of a key that no approval leads to.
const UNRELATED: u32 = u32::MAX;

impl TrustCore {
    /// Whether a handover between these keys would be kept if `from` sent it: if not, it need not be verified.
    pub fn wants_handover(&self, from: Fingerprint, [old, new]: [Fingerprint; 2]) -> bool {
        self.successors.is_news(old, new)
            && (self.trusts(&from) || self.distance(&old) != UNRELATED)
            && (self.successors.has_room_for(&old) || self.farther_than(&old).is_some())
    }

    /// Returns the known handovers, for trusted peers.
    pub fn handovers(&self) -> impl Iterator<Item = &Handover> {
        self.successors.all().take(MAX_HANDOVERS)
    }

    /// Returns the handovers that lead to this machine's key, the oldest first.
    pub fn lineage(&self) -> &[Handover] {
        &self.lineage
    }

    /// Returns a warning if somebody else has handed over this machine's key, or an earlier one.
    pub fn takeover_warning(&self) -> Option<String> {
        if let Some(handover) = self.successors.signed_by(&self.own_fingerprint).first() {
            return Some(format!(
                "this machine's key was replaced by {} on another machine; if it was stolen, run `peerd rotate` here",
                handover.successor().short()
            ));
        }
        let disputed = self
            .lineage
            .iter()
            .rfind(|own| self.successors.signed_by(&own.old()).len() > 1)?;
        Some(format!(
            "this machine's former key {} was also replaced elsewhere; machines that approved it need `peerd approve {}`",
            disputed.old().short(),
            self.own_fingerprint.short()
        ))
    }

    /// Keeps a handover, if it is wanted.
    pub(super) fn handover(
        &mut self,
        from: Fingerprint,
        handover: Handover,
        effects: &mut Vec<Effect>,
    ) {
        let old = handover.old();
        if !self.wants_handover(from, [old, handover.successor()]) {
            return;
        }
        if !self.successors.has_room_for(&old)
            && let Some(farthest) = self.farther_than(&old)
        {
            self.successors.remove(&farthest);
            effects.push(Effect::Store(TrustRecord::Handovers(farthest, Vec::new())));
        }
        self.successors.insert(handover.clone());
        self.strangers.remove(&old);
        self.settled = None;
        effects.push(Effect::Store(TrustRecord::Handovers(
            old,
            self.successors.signed_by(&old).to_vec(),
        )));
        effects.push(Effect::Spread(handover));
    }

    /// Returns the key that is trusted for an approval of `key`. This machine's own key has no successor here: it would
    /// be a thief's.
    pub(super) fn stands_for(&self, key: &Fingerprint) -> Option<Fingerprint> {
        self.successors.current(*key, |key| {
            *key == self.own_fingerprint || self.barred.contains(key)
        })
    }

    /// Returns why this key can never be trusted again, if it has withdrawn.
    pub(super) fn withdrawal(&self, key: &Fingerprint) -> Option<DistrustReason> {
        match self.successors.signed_by(key) {
            [] => None,
            [only] => Some(DistrustReason::Replaced(only.successor())),
            [one, other, ..] => Some(DistrustReason::ReplacedTwice(
                [one, other].map(Handover::successor),
            )),
        }
    }

    /// Computes the keys that a thief may hold: those that follow a revoked or a disputed key, by any number of handovers.
    pub(super) fn find_suspects(&self) -> BTreeMap<Fingerprint, DistrustReason> {
        let disputed = self
            .replaced
            .keys()
            .filter(|old| self.successors.signed_by(old).len() > 1);
        let mut open: Vec<_> = disputed
            .map(|old| (*old, DistrustReason::Disputed(*old)))
            .collect();
        // These are taken first, so a revocation outweighs a dispute.
        let revoked = self.barred.iter().chain(self.revoked.keys());
        open.extend(revoked.map(|old| (*old, DistrustReason::SucceedsBarred(*old))));
        let mut suspects = BTreeMap::new();
        while let Some((old, why)) = open.pop() {
            for new in self
                .successors
                .signed_by(&old)
                .iter()
                .map(Handover::successor)
            {
                if !self.approvals.contains_key(&new) && !suspects.contains_key(&new) {
                    suspects.insert(new, why.clone());
                    open.push((new, why.clone()));
                }
            }
        }
        suspects
    }

    /// Returns the key approved here whose place this key has taken, unless it has an approval of its own.
    pub(super) fn inherits(&self, key: &Fingerprint) -> Option<Fingerprint> {
        if self.trusted.depth(key) != Some(1) || self.approvals.contains_key(key) {
            return None;
        }
        self.approvals
            .keys()
            .copied()
            .find(|old| self.stands_for(old) == Some(*key))
    }

    /// Returns a warning if handovers may have been dropped for lack of room.
    pub(super) fn crowding_warning(&self) -> Option<String> {
        let warning =
            "too many keys were replaced to remember them all; `peerd revoke` stolen keys here";
        self.successors.is_full().then(|| warning.to_owned())
    }

    /// Computes the replaced keys that approvals lead to, each with the length of the shortest chain.
    pub(super) fn replaced_in_reach(&self, now: u64) -> BTreeMap<Fingerprint, u32> {
        let of_trusted = self.trusted.keys().filter_map(|issuer| {
            let depth = self
                .trusted
                .depth(issuer)
                .filter(|depth| *depth < self.policy.limit())?;
            Some(
                self.approved_by(now, issuer)?
                    .iter()
                    .map(move |key| (key, depth + 1)),
            )
        });
        let mut reached: BTreeMap<_, _> = self
            .lineage
            .iter()
            .map(|handover| (handover.old(), 0))
            .collect();
        let passes =
            |key: &Fingerprint| self.successors.is_replaced(key) && !self.barred.contains(key);
        for (approved, depth) in self
            .approvals
            .keys()
            .map(|key| (key, 1))
            .chain(of_trusted.flatten())
        {
            for key in self.successors.line(*approved).take_while(passes) {
                reached
                    .entry(key)
                    .and_modify(|known| *known = depth.min(*known))
                    .or_insert(depth);
            }
        }
        reached
    }

    fn distance(&self, key: &Fingerprint) -> u32 {
        if *key == self.own_fingerprint {
            return 0;
        }
        self.trusted
            .depth(key)
            .or_else(|| self.replaced.get(key).copied())
            .unwrap_or(UNRELATED)
    }

    /// Returns the most distant replaced key, if it is more distant than this one.
    fn farther_than(&self, key: &Fingerprint) -> Option<Fingerprint> {
        let farthest = self
            .successors
            .all()
            .map(Handover::old)
            .max_by_key(|old| self.distance(old))?;
        (self.distance(&farthest) > self.distance(key)).then_some(farthest)
    }
}

/// The maximum number of replaced keys that are remembered; their handovers fit into one message.
pub const MAX_REPLACED: usize = MAX_HANDOVERS / 2;
/// The maximum number of keys through which one approval is followed. It also ends circles.
const MAX_LINE: usize = 64;

/// The known handovers: of each old key one, or two that contradict each other.
#[derive(Debug, Default)]
pub struct Successors(BTreeMap<Fingerprint, Vec<Handover>>);

impl Successors {
    /// Returns the handovers that this key has signed as the old one.
    pub fn signed_by(&self, key: &Fingerprint) -> &[Handover] {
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
        match self.signed_by(&old) {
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
        let next = |key: &Fingerprint| match self.signed_by(key) {
            [only] => Some(only.successor()),
            _ => None,
        };
        successors(Some(key), next).take(MAX_LINE)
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

#[cfg(test)]
mod tests;
