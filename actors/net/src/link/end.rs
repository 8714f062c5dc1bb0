//! The ways in which a link can end.

use std::fmt;
use std::time::Duration;

use flotilla_messages::Fingerprint;
use flotilla_messages::port::work::DRAINED;
use flotilla_messages::wire::Versions;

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

/// The reason in Bye if the other end's key has lost its trust. Another reason may follow after a colon. Both ends show
/// it, so it names neither of them.
pub const KEY_NOT_TRUSTED: &str = "key no longer trusted";
/// The reason in Bye if a daemon shuts down.
pub const SHUTTING_DOWN: &str = "peerd is shutting down";

/// Why a handshake has failed if the other end did not admit this end's key.
pub(super) const OUR_KEY_UNKNOWN: &str = "the peer does not trust our key";
/// Why a handshake has failed if this end did not admit the other end's key.
pub(super) const THEIR_KEY_UNKNOWN: &str = "the peer's key is not trusted";

/// How a link ended. The text of this error reads well after "link to 10.0.0.7:9992 ended: ". Text from a peer is
/// escaped in it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum End {
    /// The connection could not be made.
    #[error("cannot connect: {0}")]
    Unreachable(String),
    /// An accepted connection was closed before it sent anything: somebody only checked that the port answers.
    #[error("closed before anything was sent")]
    Checked,
    /// The TLS handshake failed, for example because of an unknown key or another program at that port.
    #[error("TLS handshake failed: {0}")]
    Insecure(String),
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
    Closed(String),
    /// The peer closed the link in order.
    #[error("{}", words_of_peer("closed by the peer", .0))]
    ByeByPeer(String),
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

/// Turns the reason that a peer gave for leaving or refusing into text about that peer. `otherwise` comes before a reason
/// that is not one of the constants above.
pub fn words_of_peer(otherwise: &str, reason: &str) -> String {
    match reason.strip_prefix(KEY_NOT_TRUSTED) {
        Some(why) => format!("it no longer trusts this machine{why}"),
        None if reason == SHUTTING_DOWN => "it is shutting down".to_owned(),
        None if reason == DRAINED => reason.to_owned(),
        None => format!("{otherwise}: {reason}"),
    }
}

impl End {
    /// Whether the handshake has failed because one end did not admit the other's key.
    pub fn is_unknown_key(&self) -> bool {
        matches!(self, Self::Insecure(why) if why == OUR_KEY_UNKNOWN || why == THEIR_KEY_UNKNOWN)
    }

    /// Whether nothing answered at the address that was dialled. If the peer's datagrams arrive, a firewall may be the
    /// reason.
    pub fn is_no_answer(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Late(Stage::Handshake))
    }

    /// Whether the machine answered that nothing listens at the port.
    pub fn is_port_closed(&self) -> bool {
        matches!(self, Self::Unreachable(error) if *error == rustix::io::Errno::CONNREFUSED.to_string())
    }

    /// Whether one of the two ends announced the end, so that nothing is wrong with the network or with either program.
    pub fn in_order(&self) -> bool {
        matches!(self, Self::Closed(_) | Self::ByeByPeer(_))
    }
}
