//! Manages the links between daemons, as a pure state machine (no clock, sockets or actors).
//!
//! Each side dials the keys that it trusts, so two daemons that trust each other may have two
//! links. Both then keep the one that the lower fingerprint dialed. A link is *mutual* once its
//! peer has sent any message: a peer that does not trust this machine closes the link without
//! sending one.
//!
//! Two links with the same key but different boot numbers mean that the daemon has restarted, or
//! that two daemons share the key. Both links are kept: a dead link times out by itself,
//! whereas two daemons that replaced each other's links would never stop dialing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView};
use flotilla_messages::port::status::{
    ActivityMessage, HintMessage, IssuerSerial, MAX_BYTES_TO_STRANGERS, MachineLoad, StatusMessage,
};
use flotilla_messages::wire::{CloseReason, Hello};
use flotilla_net::link::{LinkEnd, LinkId, MessageAllowance};
use flotilla_net::trust::{TrustInput, TrustOrder};
use serde_bytes::ByteBuf;

/// An input to [`StatusCore`]. Other actors send `Dial`, `OwnLoad`, `Tell` and
/// `Unresponsive` to its handler.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub enum Input {
    /// Link to this key, which is trusted or our own. Answered by [`LinkChange::Linked`] or
    /// [`LinkChange::Failed`].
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
        allowance: MessageAllowance,
    },
    /// The peer sent a message.
    Message {
        /// The link that it arrived on.
        link: LinkId,
        /// The message.
        message: StatusMessage,
    },
    /// The peer has gone silent, or has recovered.
    Silence {
        /// The link.
        link: LinkId,
        /// Whether the peer is silent.
        suspected: bool,
    },
    /// A link has ended, or a dial has failed.
    Ended {
        /// The link.
        link: LinkId,
        /// How the link ended.
        end: LinkEnd,
    },
    /// An instruction from the trust store: trust has changed, or something must be sent.
    Order(TrustOrder),
    /// The load of this machine.
    OwnLoad(MachineLoad),
    /// Send a hint message to a neighbor.
    Tell(Fingerprint, HintMessage),
    /// This peer was reported as unresponsive. Close its links, so that redialing shows whether it
    /// is still there.
    Unresponsive(Fingerprint),
}

/// An action for the actor.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Dial a link; its id is [`LinkId::Dialed`] with this number.
    Connect {
        /// The number of the link.
        number: u64,
        /// The address to dial.
        address: SocketAddr,
        /// The key that the peer must present.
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
        /// The reason, shown to users on the remote machine.
        reason: CloseReason,
    },
    /// Forward this to the trust store. Data from peers has not been verified yet.
    Trust(TrustInput),
    /// A peer requests statements.
    Wanted {
        /// The link to answer over.
        link: LinkId,
        /// The issuers of the requested statements.
        issuers: Vec<Fingerprint>,
    },
    /// Report a change in the links to the registry.
    Report(LinkChange),
    /// Handle an activity monitoring message from the trusted peer on this link.
    Watch(LinkId, ActivityMessage),
}

/// A change in the links to one key.
#[derive(Clone, Debug, PartialEq, Message)]
#[rtype(result = "()")]
pub enum LinkChange {
    /// There is a link to this key, and the peer trusts this machine.
    Linked {
        /// The key of the peer.
        key: Fingerprint,
        /// The address of the peer.
        address: SocketAddr,
        /// The peer's Hello.
        hello: Hello,
    },
    /// A dial to this key did not lead to a mutual link.
    Failed(Fingerprint),
    /// There is no longer a mutual link to this key.
    Lost(Fingerprint),
    /// The state of the links, as shown to users.
    Shown {
        /// The key of the peer.
        key: Fingerprint,
        /// The state of the links.
        view: LinkView,
    },
    /// A peer sent a hint message, which has not been verified yet.
    Hint {
        /// The key of the peer.
        key: Fingerprint,
        /// The message.
        message: HintMessage,
    },
    /// A daemon on this host has proved that it holds this machine's key.
    DuplicateKey(IpAddr),
    /// A peer reports its load.
    Load {
        /// The key of the peer.
        key: Fingerprint,
        /// The load of the peer.
        load: MachineLoad,
    },
}

#[derive(Debug)]
struct LiveLink {
    key: Fingerprint,
    address: SocketAddr,
    hello: Hello,
    /// Whether the peer's key was untrusted when the link came up.
    stranger: bool,
    mutual: bool,
    suspected: bool,
    /// Whether this end has closed the link. Nothing more is sent over it.
    closing: bool,
    /// The last load received on this link. Peers do not send the default load initially.
    load: MachineLoad,
}

/// The attempt to link to one key.
#[derive(Debug, Default)]
struct Dial {
    number: u64,
    /// The port that is dialed.
    port: u16,
    /// Why the first address failed. It is the most likely address, so its error is the one to
    /// show.
    first_failure: Option<(String, LinkFailure)>,
    rest: VecDeque<SocketAddr>,
    /// Whether the current address has answered, so that a link is up but not mutual yet.
    up: bool,
    /// Whether this end closed the link before it was up.
    closed: bool,
}

/// The links of one daemon.
#[derive(Debug)]
pub struct StatusCore {
    own: Fingerprint,
    boot: Option<u64>,
    statement: Option<ByteBuf>,
    links: BTreeMap<LinkId, LiveLink>,
    dials: BTreeMap<Fingerprint, Dial>,
    last_number: u64,
    /// Keys for which [`TrustInput::LinkUp`] was emitted after the last [`TrustInput::LinkDown`].
    up: BTreeSet<Fingerprint>,
    /// Keys for which [`LinkChange::Linked`] was emitted after the last [`LinkChange::Lost`].
    linked: BTreeSet<Fingerprint>,
    /// Lists of serials to send as soon as a link to the key is mutual.
    pending_serials: BTreeMap<Fingerprint, Vec<IssuerSerial>>,
    load: MachineLoad,
}

impl LiveLink {
    /// Returns the report that announces this link to the registry.
    fn linked_report(&self) -> Effect {
        Effect::Report(LinkChange::Linked {
            key: self.key,
            address: self.address,
            hello: self.hello.clone(),
        })
    }
}

impl StatusCore {
    /// Creates a core with no links, for the daemon with this fingerprint and boot number.
    pub fn new(own: Fingerprint, boot: Option<u64>) -> Self {
        Self {
            own,
            boot,
            statement: None,
            links: BTreeMap::new(),
            dials: BTreeMap::new(),
            last_number: 0,
            up: BTreeSet::new(),
            linked: BTreeSet::new(),
            pending_serials: BTreeMap::new(),
            load: MachineLoad::default(),
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which they
    /// must be performed.
    pub fn handle(&mut self, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Dial { key, addresses } => self.dial(key, addresses, effects),
            Input::Up {
                link,
                key,
                address,
                hello,
                allowance,
            } => {
                let stranger = allowance == MessageAllowance::OneMessage;
                let live = LiveLink {
                    key,
                    address,
                    hello,
                    stranger,
                    mutual: false,
                    suspected: false,
                    load: MachineLoad::default(),
                    closing: false,
                };
                self.up(link, live, effects);
            }
            Input::Message { link, message } => self.message(link, message, effects),
            Input::Silence { link, suspected } => {
                let Some(live) = self.links.get_mut(&link) else {
                    return;
                };
                live.suspected = suspected;
                let key = live.key;
                self.report_view(key, None, effects);
            }
            Input::Ended { link, end } => self.ended(link, &end, effects),
            Input::Order(order) => self.order(order, effects),
            Input::OwnLoad(load) => {
                if load != self.load {
                    self.load = load;
                    self.broadcast(&StatusMessage::Load(load), effects);
                }
            }
            Input::Tell(key, message) => {
                self.send_to_key(key, &StatusMessage::Hint(message), effects);
            }
            // Leave any dial in flight alone: it may find the peer at its new address.
            Input::Unresponsive(key) => {
                self.end_links_to(key, &"it did not respond to work".into(), effects);
            }
        }
    }

    /// Returns the number of links to trusted keys.
    #[cfg(test)]
    pub fn count(&self) -> usize {
        self.links.values().filter(|live| !live.stranger).count()
    }

    /// Returns one mutual link for each responsive neighbor.
    pub fn responding(&self) -> BTreeMap<Fingerprint, LinkId> {
        let links = self
            .open_links()
            .filter(|(_, live)| live.mutual && !live.suspected);
        links.map(|(link, live)| (live.key, *link)).collect()
    }

    /// Returns the links to this key that are open and trusted.
    fn links_to(&self, key: Fingerprint) -> impl Iterator<Item = (&LinkId, &LiveLink)> {
        self.open_links().filter(move |(_, live)| live.key == key)
    }

    fn dial(&mut self, key: Fingerprint, addresses: Vec<SocketAddr>, effects: &mut Vec<Effect>) {
        if let Some((_, live)) = self.mutual_links_to(key).next() {
            effects.push(live.linked_report());
        } else if let Some(dial) = self.dials.get_mut(&key) {
            // The dial in flight may be using stale addresses, so replace its remaining ones.
            if !dial.closed {
                dial.rest = addresses.into();
            }
        } else if addresses.is_empty() {
            effects.push(Effect::Report(LinkChange::Failed(key)));
        } else {
            self.dials.insert(
                key,
                Dial {
                    rest: addresses.into(),
                    ..Dial::default()
                },
            );
            self.try_next(key, effects);
            self.report_view(key, None, effects);
        }
    }

    /// Dials the next address of a key. Returns false if no address is left.
    fn try_next(&mut self, key: Fingerprint, effects: &mut Vec<Effect>) -> bool {
        let number = self.last_number + 1;
        let Some(dial) = self.dials.get_mut(&key) else {
            return false;
        };
        let Some(address) = dial.rest.pop_front() else {
            return false;
        };
        self.last_number = number;
        dial.number = number;
        dial.port = address.port();
        dial.up = false;
        log::debug!("dialing {key} at {address}");
        effects.push(Effect::Connect {
            number,
            address,
            expected: key,
        });
        true
    }

    fn up(&mut self, link: LinkId, mut live: LiveLink, effects: &mut Vec<Effect>) {
        let key = live.key;
        let stranger = live.stranger;
        // If the boot number is the same too, this daemon has merely dialed itself.
        if key == self.own && live.hello.boot != self.boot {
            let host = live.address.ip().to_canonical();
            effects.push(Effect::Report(LinkChange::DuplicateKey(host)));
        }
        if let Some(dial) = self.dials.get_mut(&key)
            && link == LinkId::Dialed(dial.number)
        {
            dial.up = true;
            live.closing = dial.closed;
        }
        let closed = live.closing;
        self.links.insert(link, live);
        if closed {
            return;
        }
        if stranger {
            // If this side dialed the link, the key has lost trust since then. If the untrusted
            // peer dialed it, the peer may send one message.
            if matches!(link, LinkId::Dialed(_)) {
                self.end_link(link, "key not trusted", effects);
            }
            return;
        }
        self.send_own_statement(link, effects);
        self.report_changes(key, effects);
    }

    /// Reports any change in the links to a key: the first is up, the last is gone, or no mutual
    /// link is left. Links that are closing are ignored.
    fn report_changes(&mut self, key: Fingerprint, effects: &mut Vec<Effect>) {
        let any = self.links_to(key).next().is_some();
        let mutual = self.is_mutual(key);
        if any && self.up.insert(key) {
            effects.push(Effect::Trust(TrustInput::LinkUp(key)));
        }
        if !any && self.up.remove(&key) {
            self.pending_serials.remove(&key);
            effects.push(Effect::Trust(TrustInput::LinkDown(key)));
        }
        if !mutual && self.linked.remove(&key) {
            effects.push(Effect::Report(LinkChange::Lost(key)));
        }
    }

    fn mutual_links_to(&self, key: Fingerprint) -> impl Iterator<Item = (&LinkId, &LiveLink)> {
        self.links_to(key).filter(|(_, live)| live.mutual)
    }

    fn is_mutual(&self, key: Fingerprint) -> bool {
        self.links_to(key).any(|(_, live)| live.mutual)
    }

    /// Sends this machine's own statement over a link, or the load instead if the statement is too
    /// large for a peer that may not trust this machine.
    fn send_own_statement(&self, link: LinkId, effects: &mut Vec<Effect>) {
        let (Some(statement), Some(live)) = (&self.statement, self.links.get(&link)) else {
            return;
        };
        // Until the link is mutual, the peer may not trust this machine and then accepts only a
        // small message. Send the load instead, which still makes the link mutual.
        let message = if live.mutual || fits_for_strangers(statement) {
            StatusMessage::TrustYouNow(statement.clone())
        } else {
            StatusMessage::Load(self.load)
        };
        effects.push(Effect::Send { link, message });
    }

    /// Whether this machine's statement is too large to be the first message of a link.
    fn has_large_statement(&self) -> bool {
        self.statement
            .as_ref()
            .is_some_and(|own| !fits_for_strangers(own))
    }

    fn message(&mut self, link: LinkId, message: StatusMessage, effects: &mut Vec<Effect>) {
        let Some(live) = self.links.get_mut(&link).filter(|live| !live.closing) else {
            return;
        };
        let key = live.key;
        if !message.is_within_limits() {
            self.end_link(link, "a message exceeded the limits", effects);
            return;
        }
        if live.stranger {
            if let StatusMessage::TrustYouNow(bytes) = message {
                effects.push(Effect::Trust(TrustInput::Statement { from: key, bytes }));
            }
            self.end_link(link, "key not trusted", effects);
            return;
        }
        if let StatusMessage::Load(load) = message {
            live.load = load;
        }
        if !live.mutual {
            live.mutual = true;
            self.became_mutual(link, key, effects);
        }
        match message {
            StatusMessage::TrustYouNow(bytes) | StatusMessage::Statement(bytes) => {
                effects.push(Effect::Trust(TrustInput::Statement { from: key, bytes }));
            }
            StatusMessage::Serials(serials) => {
                effects.push(Effect::Trust(TrustInput::Listed { from: key, serials }));
            }
            StatusMessage::Want(issuers) => effects.push(Effect::Wanted { link, issuers }),
            StatusMessage::Load(load) => {
                effects.push(Effect::Report(LinkChange::Load { key, load }));
            }
            StatusMessage::Watch(message) => effects.push(Effect::Watch(link, message)),
            StatusMessage::Hint(message) => {
                effects.push(Effect::Report(LinkChange::Hint { key, message }));
            }
            StatusMessage::Pairing(_) => {
                self.end_link(link, "this link does not support pairing", effects);
            }
        }
    }

    fn became_mutual(&mut self, link: LinkId, key: Fingerprint, effects: &mut Vec<Effect>) {
        if self.has_large_statement() {
            self.send_own_statement(link, effects);
        }
        if self.load != MachineLoad::default() {
            effects.push(Effect::Send {
                link,
                message: StatusMessage::Load(self.load),
            });
        }
        if let Some(serials) = self.pending_serials.remove(&key) {
            effects.push(Effect::Send {
                link,
                message: StatusMessage::Serials(serials),
            });
        }
        // Once a link is mutual, the remaining addresses need not be tried.
        if self.dials.get(&key).is_some_and(|dial| dial.up) {
            self.dials.remove(&key);
        }
        if let Some(live) = self.links.get(&link) {
            self.linked.insert(key);
            effects.push(live.linked_report());
        }
        let boot = self.links.get(&link).and_then(|live| live.hello.boot);
        self.close_redundant_links(key, boot, effects);
        if self
            .mutual_links_to(key)
            .any(|(_, live)| live.hello.boot != boot)
        {
            // The newly linked daemon needs the list of statements too.
            resend_serials(key, effects);
        }
        self.report_view(key, None, effects);
    }

    /// Sends a message to every daemon with this key, so that one holder of a duplicate key cannot
    /// withhold it from the other.
    fn send_to_key(&self, key: Fingerprint, message: &StatusMessage, effects: &mut Vec<Effect>) {
        let mutual = self.mutual_links_to(key);
        effects.extend(mutual.map(|(link, _)| Effect::Send {
            link: *link,
            message: message.clone(),
        }));
    }

    /// Closes all mutual links to one daemon except one. Both ends choose the same one.
    fn close_redundant_links(
        &mut self,
        key: Fingerprint,
        boot: Option<u64>,
        effects: &mut Vec<Effect>,
    ) {
        let prefers_dialed = self.own < key;
        let preferred = |link: &LinkId| matches!(link, LinkId::Dialed(_)) == prefers_dialed;
        let mutual: Vec<LinkId> = self
            .mutual_links_to(key)
            .filter(|(_, live)| live.hello.boot == boot)
            .map(|(link, _)| *link)
            .collect();
        // If the same side dialed two links, it has abandoned the older one.
        let best = mutual
            .iter()
            .copied()
            .max_by_key(|link| (preferred(link), *link));
        for link in mutual.into_iter().filter(|link| Some(*link) != best) {
            self.end_link(link, "replaced by another link to this key", effects);
        }
    }

    /// Handles a closed link or a failed dial.
    fn ended(&mut self, link: LinkId, end: &LinkEnd, effects: &mut Vec<Effect>) {
        // A link is tracked by its `LiveLink` once it is up, and by its `Dial` until it is mutual.
        let live = self.links.remove(&link);
        let dial = self
            .dials
            .iter()
            .find(|(_, dial)| link == LinkId::Dialed(dial.number));
        let dialed_port = dial.map(|(_, dial)| dial.port);
        let Some(key) = live
            .as_ref()
            .map(|live| live.key)
            .or(dial.map(|(key, _)| *key))
        else {
            return;
        };
        // Incoming links from untrusted keys are never reported, so there is nothing to retract.
        let stranger = live.as_ref().is_some_and(|live| live.stranger);
        if stranger && dialed_port.is_none() {
            return;
        }

        self.report_changes(key, effects);
        if let Some(ended) = &live
            && ended.mutual
        {
            self.fall_back_to_other_links(ended, effects);
        }

        // The peer's Bye indicates whether it has withdrawn its trust.
        let revoked = matches!(end, LinkEnd::ByeByPeer(CloseReason::Distrusted(_)));
        let mut reason = end.to_string();
        let mut cause = if revoked {
            LinkFailure::Distrust
        } else {
            LinkFailure::Other
        };

        if let Some(port) = dialed_port {
            // A peer that proved its key and then left without a message does not trust this
            // machine. It would reject the link at its other addresses too, so those are not tried.
            let bye = matches!(end, LinkEnd::ByeByPeer(_) | LinkEnd::RefusedByPeer { .. });
            let refused = live.is_some_and(|live| !live.mutual) && bye;
            if refused {
                reason = format!("it does not trust this machine ({end})");
                cause = LinkFailure::Distrust;
            } else if *end == LinkEnd::PortClosed {
                // The host refused the connection, so it is up, and its daemon has probably
                // stopped.
                reason = format!("no peerd is listening on TCP port {port}");
            } else if end.is_no_answer() {
                reason = format!("TCP port {port} does not answer ({end})");
                cause = LinkFailure::Blocked;
            }

            // The dial has not failed if the peer linked from its side in the meantime.
            let is_linked = self.is_mutual(key);
            if !refused && let Some(dial) = self.dials.get_mut(&key) {
                (reason, cause) = dial.first_failure.get_or_insert((reason, cause)).clone();
            }
            if !is_linked && !refused && !stranger && self.try_next(key, effects) {
                return;
            }
            self.dials.remove(&key);
            if !is_linked {
                log::debug!("cannot link to {key}: {reason}");
                effects.push(Effect::Report(LinkChange::Failed(key)));
            }
        }
        let view = LinkView::Down { reason, cause };
        self.report_view(key, Some(view), effects);
    }

    /// Falls back to the remaining links to a key, if any, after a mutual link has closed.
    fn fall_back_to_other_links(&self, ended: &LiveLink, effects: &mut Vec<Effect>) {
        let key = ended.key;
        // The peer may have closed the link before it read the last messages, so resend the list of
        // statements.
        if self.up.contains(&key) {
            resend_serials(key, effects);
        }
        let others = || self.mutual_links_to(key).map(|(_, live)| live);
        // If two daemons shared the key, work must not be sent to the one that left.
        if let Some(other) = others().find(|other| other.hello.boot != ended.hello.boot) {
            effects.push(other.linked_report());
        }
        // The last reported load may be from a daemon that drained and then restarted, so report
        // the remaining link's load instead.
        if let Some(other) = others().find(|other| other.load != ended.load) {
            effects.push(Effect::Report(LinkChange::Load {
                key,
                load: other.load,
            }));
        }
    }

    fn order(&mut self, order: TrustOrder, effects: &mut Vec<Effect>) {
        match order {
            TrustOrder::Own(statement) => {
                self.statement = Some(statement);
                for (link, _) in self.open_links() {
                    self.send_own_statement(*link, effects);
                }
            }
            TrustOrder::Tell { to, statement } => {
                let message = StatusMessage::Statement(statement);
                for key in to {
                    self.send_to_key(key, &message, effects);
                }
            }
            TrustOrder::Introduce { to, serials } => {
                if self.is_mutual(to) {
                    self.send_to_key(to, &StatusMessage::Serials(serials), effects);
                } else if self.links_to(to).next().is_some() {
                    self.pending_serials.insert(to, serials);
                }
            }
            TrustOrder::Ask { issuer, from } => {
                let message = StatusMessage::Want(vec![issuer]);
                match from {
                    Some(from) => self.send_to_key(from, &message, effects),
                    None => self.broadcast(&message, effects),
                }
            }
            TrustOrder::Close { key, reason } => {
                let reason = CloseReason::Distrusted(reason.to_string());
                self.cancel_dial(key, &reason, effects);
                self.end_links_to(key, &reason, effects);
            }
        }
    }

    /// Returns the links to trusted keys that are not closing, whether or not the trust is mutual.
    fn open_links(&self) -> impl Iterator<Item = (&LinkId, &LiveLink)> {
        self.links
            .iter()
            .filter(|(_, live)| !live.stranger && !live.closing)
    }

    fn broadcast(&self, message: &StatusMessage, effects: &mut Vec<Effect>) {
        let mutual = self.open_links().filter(|(_, live)| live.mutual);
        effects.extend(mutual.map(|(link, _)| Effect::Send {
            link: *link,
            message: message.clone(),
        }));
    }

    fn cancel_dial(&mut self, key: Fingerprint, reason: &CloseReason, effects: &mut Vec<Effect>) {
        if let Some(dial) = self.dials.get_mut(&key) {
            dial.rest.clear();
            if !dial.up && !dial.closed {
                dial.closed = true;
                let number = dial.number;
                effects.push(Effect::Close {
                    link: LinkId::Dialed(number),
                    reason: reason.clone(),
                });
            }
        }
    }

    fn end_links_to(&mut self, key: Fingerprint, reason: &CloseReason, effects: &mut Vec<Effect>) {
        let links: Vec<LinkId> = self.links_to(key).map(|(link, _)| *link).collect();
        for link in links {
            self.end_link(link, reason.clone(), effects);
        }
    }

    fn end_link(
        &mut self,
        link: LinkId,
        reason: impl Into<CloseReason>,
        effects: &mut Vec<Effect>,
    ) {
        let reason = reason.into();
        let Some(live) = self.links.get_mut(&link).filter(|live| !live.closing) else {
            return;
        };
        live.closing = true;
        let key = live.key;
        log::debug!("closing a link to {key}: {reason}");
        effects.push(Effect::Close { link, reason });
        self.report_changes(key, effects);
    }

    fn report_view(&self, key: Fingerprint, ended: Option<LinkView>, effects: &mut Vec<Effect>) {
        let view = if self.is_mutual(key) {
            LinkView::Up {
                suspected: self.mutual_links_to(key).all(|(_, live)| live.suspected),
            }
        } else if self.dials.contains_key(&key) {
            LinkView::Dialing
        } else if let Some(ended) = ended {
            ended
        } else {
            return;
        };
        effects.push(Effect::Report(LinkChange::Shown { key, view }));
    }
}

/// Whether a statement may be sent to a peer that does not trust this machine.
fn fits_for_strangers(statement: &ByteBuf) -> bool {
    statement.len() <= MAX_BYTES_TO_STRANGERS
}

/// Makes the trust store treat the links to this key as new, so that it resends its list of
/// statements.
fn resend_serials(key: Fingerprint, effects: &mut Vec<Effect>) {
    effects.push(Effect::Trust(TrustInput::LinkDown(key)));
    effects.push(Effect::Trust(TrustInput::LinkUp(key)));
}

#[cfg(test)]
mod tests;
