//! What links must do for trust.

use std::collections::BTreeSet;

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::status::{MAX_ISSUERS, Serial};
use serde_bytes::ByteBuf;

use super::core::TrustCore;
use super::effect::Effect;
use super::obstacle::Obstacle;

/// An instruction for links, sent to their owner.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum TrustOrder {
    /// This is this machine's statement from now on: send it to all peers, and first on every new link.
    Own(ByteBuf),
    /// These handovers lead to this machine's key: present them first on every new link.
    Lineage(ByteBuf),
    /// The known handovers have changed.
    Handovers {
        /// All of them, for peers that link from now on.
        all: ByteBuf,
        /// Those that the linked peers have not been sent.
        new: ByteBuf,
        /// The old keys of all of them.
        replaced: BTreeSet<Fingerprint>,
    },
    /// Send this statement to these peers.
    Tell {
        /// The keys of the receivers.
        to: Vec<Fingerprint>,
        /// The exact bytes of the statement.
        statement: ByteBuf,
    },
    /// Send the list of known statements to this peer.
    Introduce {
        /// The key of the receiver.
        to: Fingerprint,
        /// The issuers with their serials, divided into messages of at most [`MAX_ISSUERS`].
        serials: Vec<Vec<Serial>>,
    },
    /// Request this issuer's statement.
    Ask {
        /// The key that issues the statement.
        issuer: Fingerprint,
        /// The peer to send the request to; `None` for any peer.
        from: Option<Fingerprint>,
    },
    /// Close the links to this key.
    Close {
        /// The key whose links must close.
        key: Fingerprint,
        /// Why the key is not trusted.
        reason: Obstacle,
    },
}

impl TrustOrder {
    /// Returns the order for an effect of this core, if links alone carry it out.
    pub fn of(effect: &Effect, core: &TrustCore) -> Option<Self> {
        Some(match effect {
            Effect::Close { key, reason } => Self::Close {
                key: *key,
                reason: reason.clone(),
            },
            Effect::Push { to, statement } => Self::Tell {
                to: to.clone(),
                statement: ByteBuf::from(statement.bytes()),
            },
            Effect::Introduce(to) => {
                let all: Vec<Serial> = core
                    .serials()
                    .map(|(issuer, serial)| Serial { issuer, serial })
                    .collect();
                Self::Introduce {
                    to: *to,
                    serials: all.chunks(MAX_ISSUERS).map(<[Serial]>::to_vec).collect(),
                }
            }
            Effect::Fetch { issuer, from } => Self::Ask {
                issuer: *issuer,
                from: *from,
            },
            _ => return None,
        })
    }
}
