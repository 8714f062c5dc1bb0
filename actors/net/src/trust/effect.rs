//! The decisions of the trust core.

use ed25519_dalek::VerifyingKey;
use flotilla_messages::Fingerprint;
use flotilla_messages::handover::Handover;
use flotilla_messages::statement::{SignedStatement, Statement};

use super::obstacle::Obstacle;
use super::refusal::Refusal;

/// One change of the state on disk. Replaying all of them restores the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustRecord {
    /// This key is approved here.
    Approval(VerifyingKey),
    /// This key is no longer approved here.
    NoApproval(Fingerprint),
    /// This key is barred here.
    Bar(Fingerprint),
    /// This key is no longer barred here.
    NoBar(Fingerprint),
    /// This is the latest statement of its issuer.
    Statement(SignedStatement),
    /// This issuer's statement no longer needs to be kept.
    NoStatement(Fingerprint),
    /// These are the handovers of this old key; none if they no longer need to be kept.
    Handovers(Fingerprint, Vec<Handover>),
}

/// A decision of the core. Effects must be performed in the order in which they are given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Sign this statement, store it, then send it over all live links. If it cannot be stored, it must not be sent.
    Publish(Statement),
    /// Change the state on disk.
    Store(TrustRecord),
    /// This key is trusted from now on.
    Trust {
        /// The key that is now trusted.
        key: Fingerprint,
        /// The chain that leads to the key: a key approved here first, the key itself last.
        chain: Vec<Fingerprint>,
    },
    /// This key is no longer trusted.
    Distrust {
        /// The key that lost trust.
        key: Fingerprint,
        /// Why the key is not trusted.
        reason: Obstacle,
    },
    /// Close the links to this key.
    Close {
        /// The key whose links must close.
        key: Fingerprint,
        /// Why the key is not trusted.
        reason: Obstacle,
    },
    /// Send this statement to these peers, which have live links.
    Push {
        /// The keys of the receivers.
        to: Vec<Fingerprint>,
        /// The signed statement.
        statement: SignedStatement,
    },
    /// Send this handover to all peers, now and whenever one links.
    Spread(Handover),
    /// Send this machine's statement and the serials of all others to this peer.
    Introduce(Fingerprint),
    /// Request this key's statement.
    Fetch {
        /// The key that issues the statement.
        issuer: Fingerprint,
        /// The peer to send the request to; `None` for any peer.
        from: Option<Fingerprint>,
    },
    /// A key that is not trusted here trusts this machine.
    TrustedBy(Fingerprint),
    /// An input was not accepted; to be logged, or reported to the sender of the command.
    Refused(Refusal),
}
