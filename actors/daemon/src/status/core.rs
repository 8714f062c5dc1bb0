//! Manages the links between daemons: a state machine without clock, socket or actor.
//!
//! Each side dials the keys that it trusts, so two daemons that trust each other may have two links. Both then keep the
//! one that the lower fingerprint dialled. A link is *mutual* once its peer has sent any message: a peer that does not
//! trust this machine closes the link without sending one.
//!
//! Links with one key and different boots lead to a daemon that has restarted, or to twins. Both are kept and pinged: a
//! dead link ends by itself, and twins that replaced each other's links would never stop dialling.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView};
use flotilla_messages::port::status::{
    HintMessage, Load, MAX_BYTES_TO_STRANGERS, Serial, StatusMessage, WatchMessage,
};
use flotilla_messages::wire::{Farewell, Hello};
use flotilla_net::link::{Allowance, End, LinkId};
use flotilla_net::trust::{TrustInput, TrustOrder};
use serde_bytes::ByteBuf;

use super::bounds::{made_room, surplus};

/// An input of the core. Other actors send `Dial`, `Bound`, `OwnLoad`, `Tell` and `Doubt` to its handler.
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
    /// Send this to a neighbour.
    Tell(Fingerprint, HintMessage),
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
        reason: Farewell,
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
    /// A peer has sent a message about hints. Nothing of it has been verified.
    Hint {
        /// The key of the peer.
        key: Fingerprint,
        /// The message.
        message: HintMessage,
    },
    /// A key is in use in two places.
    DuplicateKey(DuplicateKey),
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
pub enum DuplicateKey {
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
}

#[derive(Debug)]
struct LiveLink {
    key: Fingerprint,
    address: SocketAddr,
    hello: Hello,
    /// The peer's key was not trusted when the link came up.
    stranger: bool,
    mutual: bool,
    suspected: bool,
    /// This end has closed the link; nothing more is sent over it.
    closing: bool,
    ping: PingState,
    /// The last load that came over this link. The default is not sent.
    load: Load,
}

/// Whether a link has answered since a daemon with another boot showed the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PingState {
    Unasked,
    Asked,
    Answered,
}

/// The attempt to link to one key.
#[derive(Debug)]
struct Dial {
    number: u64,
    /// The port that is dialled.
    port: u16,
    /// Why the first address has failed. That one is the likeliest, so its reason is the one to show.
    first_failure: Option<(String, LinkFailure)>,
    rest: VecDeque<SocketAddr>,
    /// The current address answered: a link is up, but not mutual yet.
    up: bool,
    /// This end closed the link before it was up.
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
    /// Keys for which [`LinkReport::Linked`] was emitted after the last [`LinkReport::Lost`].
    linked: BTreeSet<Fingerprint>,
    /// Lists of serials to send as soon as a link to the key is mutual.
    serials: BTreeMap<Fingerprint, Vec<Vec<Serial>>>,
    load: Load,
    bounded: bool,
}

impl LiveLink {
    /// Returns the report that this is the link to its key.
    fn linked(&self) -> Effect {
        Effect::Report(LinkReport::Linked {
            key: self.key,
            address: self.address,
            hello: self.hello.clone(),
        })
    }
}

impl StatusCore {
    /// Creates a core without links, for the daemon with this fingerprint and this boot in its Hello.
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
            serials: BTreeMap::new(),
            load: Load::default(),
            bounded: false,
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which they must be performed.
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
                let stranger = allowance == Allowance::OneMessage;
                let live = LiveLink {
                    key,
                    address,
                    hello,
                    stranger,
                    mutual: false,
                    suspected: false,
                    load: Load::default(),
                    closing: false,
                    ping: PingState::Unasked,
                };
                self.up(link, live, effects);
                self.make_room(Some(link), effects);
            }
            Input::Message { link, message } => self.message(link, message, effects),
            Input::Silence { link, suspected } => {
                let Some(live) = self.links.get_mut(&link) else {
                    return;
                };
                live.suspected = suspected;
                let key = live.key;
                self.show(key, None, effects);
            }
            Input::Ended { link, end } => self.ended(link, &end, effects),
            Input::Order(order) => self.order(order, effects),
            Input::OwnLoad(load) => {
                if load != self.load {
                    self.load = load;
                    self.broadcast(&StatusMessage::Load(load), effects);
                }
            }
            Input::Bound(bounded) => {
                self.bounded = bounded;
                self.make_room(None, effects);
            }
            Input::Tell(key, message) => self.tell(key, &StatusMessage::Hint(message), effects),
            // A dial goes on: it may be the one that finds the peer at its new address.
            Input::Doubt(key) => {
                self.end_links_to(key, &"it did not respond to work".into(), effects);
            }
        }
    }

    /// Returns the number of links to trusted keys.
    #[cfg(test)]
    pub fn count(&self) -> usize {
        self.links.values().filter(|live| !live.stranger).count()
    }

    /// Returns one mutual link for each neighbour that responds.
    pub fn responding(&self) -> BTreeMap<Fingerprint, LinkId> {
        let links = self
            .links
            .iter()
            .filter(|(_, live)| live.mutual && !live.closing && !live.suspected);
        links.map(|(link, live)| (live.key, *link)).collect()
    }

    /// Returns the links to this key that are open and trusted.
    fn links_to(&self, key: Fingerprint) -> impl Iterator<Item = (&LinkId, &LiveLink)> {
        self.links
            .iter()
            .filter(move |(_, live)| live.key == key && !live.stranger && !live.closing)
    }

    fn dial(&mut self, key: Fingerprint, addresses: Vec<SocketAddr>, effects: &mut Vec<Effect>) {
        if let Some((_, live)) = self.mutual_links_to(key).next() {
            effects.push(live.linked());
        } else if let Some(dial) = self.dials.get_mut(&key) {
            // The dial in progress may be at the addresses of last week.
            if !dial.closed {
                dial.rest = addresses.into();
            }
        } else {
            self.dials.insert(
                key,
                Dial {
                    number: 0,
                    port: 0,
                    first_failure: None,
                    rest: addresses.into(),
                    up: false,
                    closed: false,
                },
            );
            if !self.try_next(key, effects) {
                self.dials.remove(&key);
                effects.push(Effect::Report(LinkReport::Failed {
                    key,
                    hopeless: true,
                }));
                return;
            }
            self.show(key, None, effects);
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
        log::debug!("dialling {key} at {address}");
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
        // With the same boot, this daemon was led to dial itself.
        if key == self.own && live.hello.boot != self.boot {
            effects.push(Effect::Report(LinkReport::DuplicateKey(
                DuplicateKey::Own {
                    host: live.address.ip().to_canonical(),
                    witness: None,
                },
            )));
        }
        let dial = self
            .dials
            .get_mut(&key)
            .filter(|dial| link == LinkId::Dialled(dial.number));
        let closed = dial.as_ref().is_some_and(|dial| dial.closed);
        if let Some(dial) = dial {
            dial.up = true;
        }
        live.closing = closed;
        self.links.insert(link, live);
        if closed {
            return;
        }
        if stranger {
            // If this end dialled the link, the key was trusted then and no longer is. If the stranger dialled it,
            // it may send one message.
            if matches!(link, LinkId::Dialled(_)) {
                self.end_link(link, "key not trusted", effects);
            }
            return;
        }
        if let Some(statement) = &self.statement {
            self.present(link, statement.clone(), effects);
        }
        self.report_changes(key, effects);
    }

    /// Reports that the first link to a key is up, that the last one is gone, or that no mutual one is left, if that
    /// has changed. Links that are closing do not count.
    fn report_changes(&mut self, key: Fingerprint, effects: &mut Vec<Effect>) {
        let any = self.links_to(key).next().is_some();
        let mutual = self.is_mutual(key);
        if any && self.up.insert(key) {
            effects.push(Effect::Trust(TrustInput::LinkUp(key)));
        }
        if !any && self.up.remove(&key) {
            self.serials.remove(&key);
            effects.push(Effect::Trust(TrustInput::LinkDown(key)));
        }
        if !mutual && self.linked.remove(&key) {
            effects.push(Effect::Report(LinkReport::Lost(key)));
        }
    }

    fn mutual_links_to(&self, key: Fingerprint) -> impl Iterator<Item = (&LinkId, &LiveLink)> {
        self.links_to(key).filter(|(_, live)| live.mutual)
    }

    fn is_mutual(&self, key: Fingerprint) -> bool {
        self.links_to(key).any(|(_, live)| live.mutual)
    }

    /// Sends this machine's own statement over a link, unless it is too large for a peer that may not trust this
    /// machine.
    fn present(&self, link: LinkId, statement: ByteBuf, effects: &mut Vec<Effect>) {
        let Some(live) = self.links.get(&link) else {
            return;
        };
        // Until the link is mutual, this machine may be a stranger to the peer.
        let message = if live.mutual || fits_for_strangers(&statement) {
            StatusMessage::TrustYouNow(statement)
        } else {
            StatusMessage::Load(self.load)
        };
        effects.push(Effect::Send { link, message });
    }

    /// Returns this machine's statement if it is too large to be the first message of a link.
    fn large_statement(&self) -> Option<ByteBuf> {
        self.statement
            .clone()
            .filter(|own| !fits_for_strangers(own))
    }

    fn message(&mut self, link: LinkId, message: StatusMessage, effects: &mut Vec<Effect>) {
        let Some(live) = self.links.get_mut(&link).filter(|live| !live.closing) else {
            return;
        };
        let key = live.key;
        if !message.is_within_limits() {
            self.end_link(link, "a message that exceeds the limits", effects);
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
                effects.push(Effect::Report(LinkReport::Load { key, load }));
            }
            StatusMessage::Watch(message) => effects.push(Effect::Watch(link, message)),
            StatusMessage::Hint(message) => {
                effects.push(Effect::Report(LinkReport::Hint { key, message }));
            }
            StatusMessage::Ping => self.send(link, StatusMessage::Pong, effects),
            StatusMessage::Pong => self.answered(link, key, effects),
            StatusMessage::DuplicateKey(host) => {
                effects.push(Effect::Report(LinkReport::DuplicateKey(
                    DuplicateKey::Own {
                        host,
                        witness: Some(key),
                    },
                )));
            }
            StatusMessage::Pairing(_) => {
                self.end_link(link, "this link does not support pairing", effects);
            }
        }
    }

    fn became_mutual(&mut self, link: LinkId, key: Fingerprint, effects: &mut Vec<Effect>) {
        if let Some(statement) = self.large_statement() {
            self.present(link, statement, effects);
        }
        if self.load != Load::default() {
            effects.push(Effect::Send {
                link,
                message: StatusMessage::Load(self.load),
            });
        }
        for serials in self.serials.remove(&key).unwrap_or_default() {
            effects.push(Effect::Send {
                link,
                message: StatusMessage::Serials(serials),
            });
        }
        // A mutual link makes further addresses unnecessary.
        if self.dials.get(&key).is_some_and(|dial| dial.up) {
            self.dials.remove(&key);
        }
        if let Some(live) = self.links.get(&link) {
            self.linked.insert(key);
            effects.push(live.linked());
        }
        let boot = self.links.get(&link).and_then(|live| live.hello.boot);
        self.keep_one(key, boot, effects);
        if self
            .links_to(key)
            .any(|(_, live)| live.mutual && live.hello.boot != boot)
        {
            self.ping(key, effects);
        }
        self.show(key, None, effects);
        self.make_room(Some(link), effects);
    }

    /// Closes the links that exceed the bounds, but not the `newest`.
    fn make_room(&mut self, newest: Option<LinkId>, effects: &mut Vec<Effect>) {
        if !self.bounded {
            return;
        }
        let mutual: BTreeSet<LinkId> = self.mutual_links().collect();
        for link in surplus(self.open_links().collect(), &mutual, newest) {
            // Whoever dials trusts this machine, and may need its statement to find other neighbours.
            if matches!(link, LinkId::Accepted(_))
                && !mutual.contains(&link)
                && let Some(statement) = self.large_statement()
            {
                self.send(link, StatusMessage::TrustYouNow(statement), effects);
            }
            self.end_link(link, Farewell::NoRoom, effects);
        }
    }

    /// Asks all daemons with this key whether they still run.
    fn ping(&mut self, key: Fingerprint, effects: &mut Vec<Effect>) {
        for (link, live) in &mut self.links {
            if live.key == key && live.mutual && !live.closing {
                live.ping = PingState::Asked;
                effects.push(Effect::Send {
                    link: *link,
                    message: StatusMessage::Ping,
                });
            }
        }
        // The newcomer needs an introduction of its own.
        introduce_again(key, effects);
    }

    /// Handles a Pong. Two daemons that both answer after both have linked run at the same time.
    fn answered(&mut self, link: LinkId, key: Fingerprint, effects: &mut Vec<Effect>) {
        let Some(live) = self
            .links
            .get_mut(&link)
            .filter(|live| live.ping == PingState::Asked)
        else {
            return;
        };
        live.ping = PingState::Answered;
        let boot = live.hello.boot;
        let host = live.address.ip().to_canonical();
        let duplicate = self
            .links_to(key)
            .find(|(_, live)| live.ping == PingState::Answered && live.hello.boot != boot);
        let Some((other_link, other)) = duplicate else {
            return;
        };
        let other = other.address.ip().to_canonical();
        effects.push(Effect::Report(LinkReport::DuplicateKey(
            DuplicateKey::OfPeer {
                key,
                hosts: [host.min(other), host.max(other)],
            },
        )));
        // The two machines with one key may not hear each other.
        self.send(link, StatusMessage::DuplicateKey(other), effects);
        self.send(*other_link, StatusMessage::DuplicateKey(host), effects);
    }

    /// Sends a message, unless the link is closing.
    fn send(&self, link: LinkId, message: StatusMessage, effects: &mut Vec<Effect>) {
        if self.links.get(&link).is_some_and(|live| !live.closing) {
            effects.push(Effect::Send { link, message });
        }
    }

    /// Sends a message to every daemon with this key, so that a twin cannot keep it from the other.
    fn tell(&self, key: Fingerprint, message: &StatusMessage, effects: &mut Vec<Effect>) {
        let mutual = self.mutual_links_to(key);
        effects.extend(mutual.map(|(link, _)| Effect::Send {
            link: *link,
            message: message.clone(),
        }));
    }

    /// Closes all mutual links to one daemon except one. Both ends choose the same one.
    fn keep_one(&mut self, key: Fingerprint, boot: Option<u64>, effects: &mut Vec<Effect>) {
        let ours = self.own < key;
        let preferred = |link: &LinkId| matches!(link, LinkId::Dialled(_)) == ours;
        let mutual: Vec<LinkId> = self
            .links_to(key)
            .filter(|(_, live)| live.mutual && live.hello.boot == boot)
            .map(|(link, _)| *link)
            .collect();
        if mutual.len() < 2 {
            return;
        }
        // Of two links that the same side dialled, the older one is dead: that side has given it up.
        let best = mutual
            .iter()
            .copied()
            .filter(preferred)
            .max()
            .or(mutual.iter().copied().max());
        for link in mutual.into_iter().filter(|link| Some(*link) != best) {
            self.end_link(link, "replaced by another link to this key", effects);
        }
    }

    /// Handles the end of a link, or the failure of a dial that never became one.
    fn ended(&mut self, link: LinkId, end: &End, effects: &mut Vec<Effect>) {
        // A link is known by its `LiveLink` once it is up, and by its `Dial` until it is mutual.
        let live = self.links.remove(&link);
        let dial = self
            .dials
            .iter()
            .find(|(_, dial)| link == LinkId::Dialled(dial.number));
        let dialled_port = dial.map(|(_, dial)| dial.port);
        let Some(key) = live
            .as_ref()
            .map(|live| live.key)
            .or(dial.map(|(key, _)| *key))
        else {
            return;
        };
        // Nothing was reported of a stranger that called, so nothing has to be taken back.
        let stranger = live.as_ref().is_some_and(|live| live.stranger);
        if stranger && dialled_port.is_none() {
            return;
        }

        self.report_changes(key, effects);
        if let Some(ended) = &live
            && ended.mutual
        {
            self.fall_back(ended, effects);
        }

        // The peer's Bye says whether it has withdrawn its trust.
        let revoked = matches!(end, End::ByeByPeer(Farewell::Distrusted(_)));
        let mut reason = end.to_string();
        let mut cause = if revoked {
            LinkFailure::Distrust
        } else {
            LinkFailure::Other
        };

        if let Some(port) = dialled_port {
            // A peer that proved its key and then left without a message does not trust this machine.
            // Such a peer would refuse at its other addresses too, so these are not tried.
            let bye = matches!(end, End::ByeByPeer(_) | End::RefusedByPeer { .. });
            let refused = live.is_some_and(|live| !live.mutual) && bye && !made_room(end);
            if refused {
                reason = format!("it does not trust this machine ({end})");
                cause = LinkFailure::Distrust;
            } else if end.is_no_answer() {
                reason = format!("TCP port {port} does not answer ({end})");
                cause = LinkFailure::Blocked;
            }

            // The dial is no failure if the peer has linked from its side in the meantime.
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
                let hopeless = refused || hopeless(end);
                effects.push(Effect::Report(LinkReport::Failed { key, hopeless }));
            }
        }
        let view = if made_room(end) {
            LinkView::Spare
        } else {
            LinkView::Down { reason, cause }
        };
        self.show(key, Some(view), effects);
    }

    /// Lets the other links to a key, if there are any, take the place of a mutual one that has ended.
    fn fall_back(&self, ended: &LiveLink, effects: &mut Vec<Effect>) {
        let key = ended.key;
        // The peer may have closed the link before it read the last messages.
        if self.up.contains(&key) {
            introduce_again(key, effects);
        }
        let others = || self.mutual_links_to(key).map(|(_, live)| live);
        // Work must not go to the address of a twin that has left.
        if let Some(other) = others().find(|other| other.hello.boot != ended.hello.boot) {
            effects.push(other.linked());
        }
        // The last word may have been that of a daemon that drained before it restarted.
        if let Some(other) = others().find(|other| other.load != ended.load) {
            effects.push(Effect::Report(LinkReport::Load {
                key,
                load: other.load,
            }));
        }
    }

    fn order(&mut self, order: TrustOrder, effects: &mut Vec<Effect>) {
        match order {
            TrustOrder::Own(statement) => {
                self.statement = Some(statement.clone());
                let links: Vec<LinkId> = self.open_links().collect();
                for link in links {
                    self.present(link, statement.clone(), effects);
                }
            }
            TrustOrder::Tell { to, statement } => {
                let message = StatusMessage::Statement(statement);
                for key in to {
                    self.tell(key, &message, effects);
                }
            }
            TrustOrder::Introduce { to, serials } => {
                if self.is_mutual(to) {
                    for page in serials {
                        self.tell(to, &StatusMessage::Serials(page), effects);
                    }
                } else if self.links_to(to).next().is_some() {
                    self.serials.insert(to, serials);
                }
            }
            TrustOrder::Ask { issuer, from } => {
                let message = StatusMessage::Want(vec![issuer]);
                match from {
                    Some(from) => self.tell(from, &message, effects),
                    None => self.broadcast(&message, effects),
                }
            }
            TrustOrder::Close { key, reason } => {
                let reason = Farewell::Distrusted(reason.to_string());
                self.cancel_dial(key, &reason, effects);
                self.end_links_to(key, &reason, effects);
            }
        }
    }

    /// Returns the links over which any message may be sent.
    fn open_links(&self) -> impl Iterator<Item = LinkId> {
        self.links
            .iter()
            .filter(|(_, live)| !live.stranger && !live.closing)
            .map(|(link, _)| *link)
    }

    fn mutual_links(&self) -> impl Iterator<Item = LinkId> {
        self.open_links()
            .filter(|link| self.links.get(link).is_some_and(|live| live.mutual))
    }

    fn broadcast(&self, message: &StatusMessage, effects: &mut Vec<Effect>) {
        effects.extend(self.mutual_links().map(|link| Effect::Send {
            link,
            message: message.clone(),
        }));
    }

    fn cancel_dial(&mut self, key: Fingerprint, reason: &Farewell, effects: &mut Vec<Effect>) {
        if let Some(dial) = self.dials.get_mut(&key) {
            dial.rest.clear();
            if !dial.up && !dial.closed {
                dial.closed = true;
                let number = dial.number;
                effects.push(Effect::Close {
                    link: LinkId::Dialled(number),
                    reason: reason.clone(),
                });
            }
        }
    }

    fn end_links_to(&mut self, key: Fingerprint, reason: &Farewell, effects: &mut Vec<Effect>) {
        let links: Vec<LinkId> = self.links_to(key).map(|(link, _)| *link).collect();
        for link in links {
            self.end_link(link, reason.clone(), effects);
        }
    }

    fn end_link(&mut self, link: LinkId, reason: impl Into<Farewell>, effects: &mut Vec<Effect>) {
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

    fn show(&self, key: Fingerprint, ended: Option<LinkView>, effects: &mut Vec<Effect>) {
        let view = if self.is_mutual(key) {
            LinkView::Up {
                suspected: self.mutual_links_to(key).all(|(_, live)| live.suspected),
            }
        } else if self.dials.contains_key(&key) {
            LinkView::Dialling
        } else if let Some(ended) = ended {
            ended
        } else {
            return;
        };
        effects.push(Effect::Report(LinkReport::Shown { key, view }));
    }
}

/// Whether a statement may be sent to a peer that does not trust this machine.
fn fits_for_strangers(statement: &ByteBuf) -> bool {
    statement.len() <= MAX_BYTES_TO_STRANGERS
}

/// Has the trust store treat the links to this key as new, so that it sends its list of statements.
fn introduce_again(key: Fingerprint, effects: &mut Vec<Effect>) {
    effects.push(Effect::Trust(TrustInput::LinkDown(key)));
    effects.push(Effect::Trust(TrustInput::LinkUp(key)));
}

/// True if another dial soon would end in the same way.
fn hopeless(end: &End) -> bool {
    match end {
        End::Insecure(_) | End::OtherKey { .. } | End::RefusedByUs { .. } | End::Violated(_) => {
            true
        }
        // The port admits any key, and peers of other versions are not dialled: a refusal means that it is busy.
        End::RefusedByPeer { .. }
        | End::Unreachable(_)
        | End::PortClosed
        | End::Checked
        | End::Late(_)
        | End::Closed(_)
        | End::ByeByPeer(_)
        | End::Cut(_)
        | End::Silent(_)
        | End::Crowded(_) => false,
    }
}

#[cfg(test)]
mod tests;
