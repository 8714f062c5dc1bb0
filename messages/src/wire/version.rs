//! The version of the protocol. Two programs only talk to each other if theirs are equal.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The version of this build. Raise it whenever a message changes, even if a field is only added: a
/// peer that ignores a field may pass a test that should fail.
pub const PROTOCOL_VERSION: ProtocolVersion = ProtocolVersion(8);

/// A version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "VersionRange", into = "VersionRange")]
pub struct ProtocolVersion(pub u16);

impl ProtocolVersion {
    /// Checks that this end can talk to one that has the version `theirs`.
    ///
    /// # Errors
    /// The versions differ.
    pub fn check(self, theirs: Self) -> Result<(), ProtocolMismatch> {
        if self == theirs {
            Ok(())
        } else {
            Err(ProtocolMismatch { ours: self, theirs })
        }
    }
}

impl fmt::Display for ProtocolVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The form of a version in a [`HandshakeMessage`](super::HandshakeMessage), whose encoding is frozen. Both numbers
/// are equal.
#[derive(Serialize, Deserialize)]
struct VersionRange {
    oldest: u16,
    newest: u16,
}

impl From<VersionRange> for ProtocolVersion {
    fn from(range: VersionRange) -> Self {
        Self(range.newest)
    }
}

impl From<ProtocolVersion> for VersionRange {
    fn from(ProtocolVersion(number): ProtocolVersion) -> Self {
        Self {
            oldest: number,
            newest: number,
        }
    }
}

/// The two ends of a link have different versions. The message follows the other end's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("speaks protocol version {theirs}, this machine {ours}")]
pub struct ProtocolMismatch {
    /// The version of this end.
    pub ours: ProtocolVersion,
    /// The version of the other end.
    pub theirs: ProtocolVersion,
}

impl ProtocolMismatch {
    /// Whether this end has the older version.
    pub fn is_ours_older(self) -> bool {
        self.ours < self.theirs
    }

    /// Says which machine to upgrade.
    pub fn remedy(self) -> &'static str {
        if self.is_ours_older() {
            "upgrade Flotilla on this machine"
        } else {
            "upgrade Flotilla on that machine"
        }
    }
}
