//! Which statements are news, and which are missing. With thousands of keys, most statements change nothing.

use flotilla_messages::Fingerprint;
use flotilla_messages::statement::SignedStatement;

use super::core::TrustCore;

/// What is known of a peer without a link, apart from statements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hearsay {
    /// The key of the peer.
    pub key: Fingerprint,
    /// The serial of its statement, as it has announced it.
    pub serial: u64,
    /// Whether an earlier link has shown that it trusts this machine.
    pub has_accepted: bool,
}

impl TrustCore {
    /// Whether exactly this statement is kept, so that it need not be verified again.
    pub fn holds(&self, bytes: &[u8]) -> bool {
        let held = SignedStatement::claimed_issuer(bytes).and_then(|issuer| self.held(&issuer));
        held.is_some_and(|held| held.bytes() == bytes)
    }

    /// Returns those trusted peers whose announced statement is missing, or of which nothing says that they trust this
    /// machine. Each comes with the length of its chain.
    pub fn unconfirmed(&self, now: u64, peers: &[Hearsay]) -> Vec<(u32, Fingerprint)> {
        let trusting = self.backwards(now);
        let unconfirmed = peers.iter().filter(|peer| {
            let is_missing = self
                .held(&peer.key)
                .is_none_or(|held| held.content().serial < peer.serial);
            is_missing || !(peer.has_accepted || trusting.contains(&peer.key))
        });
        unconfirmed
            .filter_map(|peer| Some((self.trusted.depth(&peer.key)?, peer.key)))
            .collect()
    }

    /// Whether it is certain that keeping this valid statement leaves all chains and revocations as they are: it is a renewal, or the
    /// first one of its issuer and approves only keys that are at least as near.
    pub(super) fn changes_no_chain(&self, now: u64, statement: &SignedStatement) -> bool {
        let issuer = statement.issuer();
        let approvals = &statement.content().approvals;
        let Some(depth) = self.trusted.depth(&issuer) else {
            return false;
        };
        let revoked_before = self
            .held(&issuer)
            .map_or(&[][..], |held| &held.content().revocations);
        if revoked_before != statement.content().revocations {
            return false;
        }
        let is_as_near = |key| self.trusted.depth(key).is_some_and(|other| other <= depth);
        let is_own =
            |key: &Fingerprint| *key == self.own_fingerprint && !self.successors.is_replaced(key);
        match self.approved_by(now, &issuer) {
            Some(before) => before == approvals,
            None => approvals.iter().all(|key| is_as_near(key) || is_own(key)),
        }
    }
}
