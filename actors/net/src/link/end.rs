//! The ways in which a link can end.

use std::fmt;
use std::time::Duration;

use flotilla_messages::Fingerprint;
use flotilla_messages::wire::{Farewell, Versions};

/// A stage of a link's start that has a time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The wait for the connection and the TLS handshake.
    Handshake,
    /// The wait for the peer's Hello.
    Hello,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Handshake => "TLS handshake",
            Self::Hello => "Hello",
        })
    }
}

/// Why a TLS handshake has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsFailure {
    /// The other end did not admit this end's key.
    #[error("the peer does not trust our key")]
    OurKeyUnknown,
    /// This end did not admit the other end's key.
    #[error("the peer's key is not trusted")]
    TheirKeyUnknown,
    /// Anything else, such as another program at that port.
    #[error("{0}")]
    Other(String),
}

/// How a link ended. The text of this error reads well after "link to 10.0.0.7:9992 ended: ". Text from a peer is
/// escaped in it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum End {
    /// The connection could not be made.
    #[error("cannot connect: {0}")]
    Unreachable(String),
    /// The machine answered that nothing listens at the port.
    #[error("cannot connect: {}", rustix::io::Errno::CONNREFUSED)]
    PortClosed,
    /// An accepted connection was closed before it sent anything: somebody only checked that the port answers.
    #[error("closed before anything was sent")]
    Checked,
    /// The TLS handshake failed, for example because of an unknown key or another program at that port.
    #[error("TLS handshake failed: {0}")]
    Insecure(TlsFailure),
    /// The handshake showed a different key from the one that was dialled.
    #[error("key {found} answered, expected {expected}")]
    OtherKey {
        /// The key that answered.
        found: Fingerprint,
        /// The key that was dialled.
        expected: Fingerprint,
    },
    /// This stage did not complete in time.
    #[error("no {0} in time")]
    Late(Stage),
    /// This end refused the link.
    #[error("refused: {reason}")]
    RefusedByUs {
        /// The reason, as text for users.
        reason: String,
    },
    /// The peer refused the link.
    #[error("refused by the peer (protocol version {their_version}): {reason}")]
    RefusedByPeer {
        /// The reason that the peer gave.
        reason: String,
        /// The protocol versions that the peer speaks.
        their_version: Versions,
    },
    /// This end closed the link in order.
    #[error("closed: {0}")]
    Closed(Farewell),
    /// The peer closed the link in order.
    #[error("{}", .0.about_sender("closed by the peer"))]
    ByeByPeer(Farewell),
    /// The connection ended without Bye.
    #[error("connection lost: {0}")]
    Cut(String),
    /// Nothing was received from the peer for this long.
    #[error("no response for {} s", .0.as_secs())]
    Silent(Duration),
    /// The peer does not read: this many bytes wait for it.
    #[error("the peer is not reading: {0} bytes are queued")]
    Crowded(usize),
    /// The peer violated the protocol.
    #[error("the peer violated the protocol: {0}")]
    Violated(String),
}

impl End {
    /// Whether the handshake has failed because one end did not admit the other's key.
    pub fn is_unknown_key(&self) -> bool {
        matches!(
            self,
            Self::Insecure(TlsFailure::OurKeyUnknown | TlsFailure::TheirKeyUnknown)
        )
    }

    /// Whether nothing answered at the address that was dialled. If the peer's datagrams arrive, a firewall may be the
    /// reason.
    pub fn is_no_answer(&self) -> bool {
        matches!(
            self,
            Self::Unreachable(_) | Self::PortClosed | Self::Late(Stage::Handshake)
        )
    }

    /// Returns the reason that either end gave, if the link has ended in order.
    pub fn farewell(&self) -> Option<&Farewell> {
        match self {
            Self::Closed(reason) | Self::ByeByPeer(reason) => Some(reason),
            _ => None,
        }
    }

    /// Whether one of the two ends announced the end, so that nothing is wrong with the network or with either program.
    pub fn in_order(&self) -> bool {
        self.farewell().is_some()
    }
}
