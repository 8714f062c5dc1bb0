//! Why a key is not trusted, as text for users.

use std::fmt;

use flotilla_messages::Fingerprint;

/// Who has revoked a key, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revoked {
    /// This machine's key, or a trusted one.
    pub by: Fingerprint,
    /// Seconds since 1970, by the clock of that machine.
    pub time: u64,
}

/// The reason why a key is not trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The key was revoked here.
    Barred,
    /// The key was revoked by this trusted key.
    RevokedBy(Fingerprint),
    /// The key has handed over to this one.
    Replaced(Fingerprint),
    /// The key has handed over to both of these.
    ReplacedTwice([Fingerprint; 2]),
    /// The key is one of two successors of this key.
    Disputed(Fingerprint),
    /// The key is a successor of this key, which was revoked here or by a trusted key.
    SucceedsBarred(Fingerprint),
    /// The key is reached only by a chain, and chains are off.
    ChainsOff,
    /// The key is reached only by a chain that is too long.
    TooDeep {
        /// The number of keys in the chain.
        keys: u32,
        /// Maximum number of keys in a chain.
        limit: u32,
    },
    /// The key is approved by this trusted key, whose statement is not valid now.
    Stale(Fingerprint),
    /// No trusted key approves the key.
    NotApproved,
}

impl Obstacle {
    /// Whether the key has handed over, so that no approval can bring it back.
    pub fn is_replacement(&self) -> bool {
        matches!(self, Self::Replaced(_) | Self::ReplacedTwice(_))
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Barred => f.write_str("revoked"),
            Self::RevokedBy(issuer) => write!(f, "revoked by {}", issuer.short()),
            Self::Replaced(new) => write!(f, "replaced by {}", new.short()),
            Self::ReplacedTwice([one, other]) => {
                write!(
                    f,
                    "replaced by both {} and {}, so it was copied",
                    one.short(),
                    other.short()
                )
            }
            Self::Disputed(old) => {
                write!(f, "one of two keys that claim to replace {}", old.short())
            }
            Self::SucceedsBarred(old) => write!(f, "replaces {}, which was revoked", old.short()),
            Self::ChainsOff => {
                f.write_str("approved only by a trusted key, and trust.transitive is off")
            }
            Self::TooDeep { keys, limit } => {
                write!(
                    f,
                    "its chain of approvals has {keys} keys, and the limit is {limit}"
                )
            }
            Self::Stale(issuer) => {
                write!(f, "approved by {issuer}, whose statement is not valid now")
            }
            Self::NotApproved => f.write_str("not approved by any trusted key"),
        }
    }
}
