//! What the core does with handovers: which of them it keeps, and what it tells the user about them.
//!
//! A stranger's handover is kept only if an approval leads to its old key. A trusted peer's is kept in any case, since
//! the statement that approves the old key may come later. When there is no room, those of the nearest keys stay: a
//! thief cannot crowd out the handover of the stolen key with those of keys that it makes up.

use std::collections::BTreeMap;

use flotilla_messages::Fingerprint;
use flotilla_messages::handover::{Handover, MAX_HANDOVERS};

use super::core::TrustCore;
use super::effect::{Effect, TrustRecord};
use super::obstacle::Obstacle;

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
        if let Some(handover) = self.successors.of(&self.own_fingerprint).first() {
            return Some(format!(
                "this machine's key was replaced by {} on another machine; if it was stolen, run `peerd rotate` here",
                handover.successor().short()
            ));
        }
        let disputed = self
            .lineage
            .iter()
            .rfind(|own| self.successors.of(&own.old()).len() > 1)?;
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
            self.successors.of(&old).to_vec(),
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
    pub(super) fn withdrawal(&self, key: &Fingerprint) -> Option<Obstacle> {
        match self.successors.of(key) {
            [] => None,
            [only] => Some(Obstacle::Replaced(only.successor())),
            [one, other, ..] => Some(Obstacle::ReplacedTwice(
                [one, other].map(Handover::successor),
            )),
        }
    }

    /// Computes the keys that a thief may hold: those that follow a revoked or a disputed key, by any number of handovers.
    pub(super) fn find_suspects(&self) -> BTreeMap<Fingerprint, Obstacle> {
        let disputed = self
            .replaced
            .keys()
            .filter(|old| self.successors.of(old).len() > 1);
        let mut open: Vec<_> = disputed
            .map(|old| (*old, Obstacle::Disputed(*old)))
            .collect();
        // These are taken first, so a revocation outweighs a dispute.
        let revoked = self.barred.iter().chain(self.revoked.keys());
        open.extend(revoked.map(|old| (*old, Obstacle::SucceedsBarred(*old))));
        let mut suspects = BTreeMap::new();
        while let Some((old, why)) = open.pop() {
            for new in self.successors.of(&old).iter().map(Handover::successor) {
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
