//! The inputs and the effects of the Status port's core.

use std::net::{IpAddr, SocketAddr};

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::LinkView;
use flotilla_messages::port::status::{Load, StatusMessage, WatchMessage};
use flotilla_messages::wire::Hello;
use flotilla_net::link::{Allowance, End, LinkId};
use flotilla_net::trust::{TrustInput, TrustOrder};

/// An input of the core. Other actors send `Dial`, `Bound`, `OwnLoad` and `Doubt` to its handler.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub enum Input {
    /// Link to this key, which is trusted or our own. Answered by [`LinkReport::Linked`] or [`LinkReport::Failed`].
    Dial {
        /// The key of the peer.
        key: Fingerprint,
        /// The addresses to try, the most likely one first.
        addresses: Vec<SocketAddr>,
    },
    /// A link is up.
    Up {
        /// The link.
        link: LinkId,
        /// The key of the peer.
        key: Fingerprint,
        /// The address of the peer.
        address: SocketAddr,
        /// The peer's Hello.
        hello: Hello,
        /// Whether the key was trusted during the handshake.
        allowance: Allowance,
    },
    /// The peer sent a message.
    Message {
        /// The link that it came over.
        link: LinkId,
        /// The message.
        message: StatusMessage,
    },
    /// The peer has become silent, or has sent something again.
    Silence {
        /// The link.
        link: LinkId,
        /// True if the peer is silent.
        suspected: bool,
    },
    /// A link has ended, or a dial has failed.
    Ended {
        /// The link.
        link: LinkId,
        /// How the link ended.
        end: End,
    },
    /// An order of the trust store: trust has changed, or something should be sent.
    Order(TrustOrder),
    /// Whether the number of links is bounded from now on.
    Bound(bool),
    /// The load of this machine.
    OwnLoad(Load),
    /// This peer did not do what it should: check whether it still responds.
    Doubt(Fingerprint),
}

/// An action for the actor.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Dial a link; its id is [`LinkId::Dialled`] with this number.
    Connect {
        /// The number of the link.
        number: u64,
        /// The address to dial.
        address: SocketAddr,
        /// The key that must answer.
        expected: Fingerprint,
    },
    /// Send a message.
    Send {
        /// The link to send it over.
        link: LinkId,
        /// The message.
        message: StatusMessage,
    },
    /// Close a link.
    Close {
        /// The link.
        link: LinkId,
        /// The reason, shown to users at the other end.
        reason: String,
    },
    /// Pass this on to the trust store. Nothing that a peer sent has been verified.
    Trust(TrustInput),
    /// A peer requests statements.
    Wanted {
        /// The link to answer over.
        link: LinkId,
        /// The issuers of the requested statements.
        issuers: Vec<Fingerprint>,
    },
    /// Report a change in the links to the registry.
    Report(LinkReport),
    /// A trusted peer watches this machine over this link, or is watched.
    Watch(LinkId, WatchMessage),
}

/// A change in the links to one key.
#[derive(Clone, Debug, PartialEq, Message)]
#[rtype(result = "()")]
pub enum LinkReport {
    /// There is a link to this key, and the peer trusts this machine.
    Linked {
        /// The key of the peer.
        key: Fingerprint,
        /// The address of the peer.
        address: SocketAddr,
        /// The peer's Hello.
        hello: Hello,
    },
    /// A dial did not lead to a mutual link.
    Failed {
        /// The key of the peer.
        key: Fingerprint,
        /// True if another attempt soon would fail as well.
        hopeless: bool,
    },
    /// There is no longer a mutual link to this key.
    Lost(Fingerprint),
    /// The state of the links, as shown to users.
    Shown {
        /// The key of the peer.
        key: Fingerprint,
        /// The state of the links.
        view: LinkView,
    },
    /// A key is in use in two places.
    Twin(Twin),
    /// A peer reports its load.
    Load {
        /// The key of the peer.
        key: Fingerprint,
        /// The load of the peer.
        load: Load,
    },
}

/// A key that two daemons use at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Twin {
    /// Two daemons have proved that they hold a peer's key.
    OfPeer {
        /// The key.
        key: Fingerprint,
        /// The hosts of the daemons, in order.
        hosts: [IpAddr; 2],
    },
    /// Another daemon holds this machine's key.
    Own {
        /// The host of that daemon.
        host: IpAddr,
        /// The trusted peer that says so; `None` if the daemon has proved it here.
        witness: Option<Fingerprint>,
    },
    /// Somebody else has handed over this machine's key.
    Successor {
        /// The trusted peer that says so.
        witness: Fingerprint,
    },
}
