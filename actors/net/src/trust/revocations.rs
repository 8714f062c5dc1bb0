//! Who has revoked which keys, as the statements of trusted keys tell.
//!
//! Another machine's revocation bars nothing here: otherwise one stolen key could shut all others out. It is shown, so
//! that nobody approves a stolen key again without knowing.

use std::collections::BTreeMap;

use flotilla_messages::Fingerprint;
use flotilla_messages::statement::{MAX_REVOCATIONS, Revocation, SignedStatement};

use super::core::{MAX_TRUSTED, TrustCore};
use super::obstacle::Revoked;

impl TrustCore {
    /// Returns the revocations that this machine has published last, under its key or a former one, and that still hold.
    pub(super) fn published_revocations(&self) -> Vec<Revocation> {
        let former = self
            .lineage
            .iter()
            .rev()
            .find_map(|handover| self.held(&handover.old()));
        let Some(last) = self.issued().or(former.map(SignedStatement::content)) else {
            return Vec::new();
        };
        last.revocations
            .iter()
            .copied()
            .filter(|revocation| self.barred.contains(&revocation.key))
            .collect()
    }

    /// Adds a key to the revocations that this machine publishes. The oldest one makes room for it.
    pub(super) fn note_revocation(&mut self, key: Fingerprint, time: u64) {
        if self.revocations.iter().any(|known| known.key == key) {
            return;
        }
        if self.revocations.len() == MAX_REVOCATIONS {
            self.revocations.remove(0);
        }
        self.revocations.push(Revocation { key, time });
        self.settled = None;
    }

    /// Computes the revoked keys. This machine's own revocations come first.
    pub(super) fn find_revoked(&self) -> BTreeMap<Fingerprint, Revoked> {
        let others = self
            .trusted()
            .filter_map(|key| Some((*key, &self.held(key)?.content().revocations)));
        let mut revoked = BTreeMap::new();
        for (by, revocations) in [(self.own_fingerprint, &self.revocations)]
            .into_iter()
            .chain(others)
        {
            for &Revocation { key, time } in revocations {
                revoked.entry(key).or_insert(Revoked { by, time });
            }
            // Each of these keys is listed as a peer, and a trusted key can make them up.
            if revoked.len() >= MAX_TRUSTED {
                break;
            }
        }
        revoked
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::handover::Handover;
    use flotilla_messages::statement::Statement;

    use super::*;
    use crate::trust::simulation::{Host, NOW, name, says, secret};
    use crate::trust::{Effect, Input, Obstacle};

    /// Returns a statement in which `issuer` approves these keys and has revoked another one.
    fn revoking(issuer: u8, approvals: &[u8], revoked: u8) -> SignedStatement {
        let revocations = vec![Revocation {
            key: name(revoked),
            time: NOW,
        }];
        let plain = says(issuer, 2, NOW, approvals).content().clone();
        Statement {
            revocations,
            ..plain
        }
        .sign(&secret(issuer))
        .unwrap()
    }

    #[test]
    fn the_revocation_of_a_trusted_key_is_shown_but_bars_nothing() {
        let mut host = Host::with_chain();
        host.statement(NOW, revoking(1, &[2], 3));
        assert_eq!(
            host.core.revoked[&name(3)],
            Revoked {
                by: name(1),
                time: NOW
            }
        );
        assert_eq!(host.trusted(), [1, 2, 3]);
    }

    #[test]
    fn the_revocation_of_a_stranger_is_ignored() {
        let mut host = Host::with_chain();
        host.statement(NOW, revoking(5, &[0], 1));
        host.hear(NOW, Input::Approve(secret(6).verifying_key()));
        assert!(host.core.revoked.is_empty());
    }

    #[test]
    fn neither_a_revoked_key_nor_its_successor_is_recommended() {
        let mut host = Host::with_chain();
        let handover = Handover::sign(&secret(2), &secret(4));
        host.hear(
            NOW,
            Input::Handover {
                from: name(1),
                handover,
            },
        );
        let effects = host.statement(NOW, revoking(1, &[], 2));
        assert!(effects.contains(&Effect::Distrust {
            key: name(4),
            reason: Obstacle::SucceedsBarred(name(2))
        }));

        let mut host = Host::with_chain();
        host.statement(NOW, revoking(1, &[2], 5));
        assert_eq!(host.statement(NOW, says(5, 1, NOW, &[0])), []);
    }

    #[test]
    fn the_latest_revocations_are_published() {
        let mut host = Host::with_chain();
        for n in 10..50 {
            host.hear(NOW, Input::Revoke(name(n)));
        }
        let published = host
            .core
            .issued()
            .unwrap()
            .revocations
            .iter()
            .map(|revocation| revocation.key);
        assert!(published.eq((18..50).map(name)));
    }
}
