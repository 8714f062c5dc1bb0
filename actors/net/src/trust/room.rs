//! Bounds the size of all kept statements together: the most keys, each with the most approvals, would take 330 MB.

use super::closure::MEAN_APPROVALS;
use super::core::{MAX_TRUSTED, TrustCore};
use super::effect::{Effect, TrustRecord};

impl TrustCore {
    /// Returns how many approvals must go for the kept statements to fit.
    pub(super) fn excess_approvals(&self) -> usize {
        let kept: usize = self
            .statements
            .values()
            .map(|kept| kept.content().approvals.len())
            .sum();
        (kept + 1).saturating_sub(MAX_TRUSTED * MEAN_APPROVALS)
    }

    /// Drops statements that do not count, the largest first, until this many approvals are gone. The search for
    /// trusted keys bounds those that count.
    pub(super) fn shed(&mut self, now: u64, mut approvals: usize, effects: &mut Vec<Effect>) {
        let unused = self
            .statements
            .iter()
            .filter(|(key, kept)| !self.trusts(key) || kept.check_time(now).is_err());
        let mut unused: Vec<_> = unused
            .map(|(key, kept)| (kept.content().approvals.len(), *key))
            .collect();
        unused.sort_unstable();
        while approvals > 0
            && let Some((size, key)) = unused.pop()
        {
            approvals = approvals.saturating_sub(size);
            self.statements.remove(&key);
            effects.push(Effect::Store(TrustRecord::NoStatement(key)));
        }
    }
}
