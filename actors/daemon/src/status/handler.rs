//! The actor of the Status port.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

use actix::fut::wrap_future;
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message,
    MessageResult, Recipient, ResponseActFuture, ResponseFuture,
};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::activity::{Activities, Activity};
use flotilla_messages::port::local::LinkView;
use flotilla_messages::port::status::{Load, StatusMessage, WatchMessage};
use flotilla_messages::wire::Hello;
use flotilla_net::Endpoint;
use flotilla_net::link::{
    ChangeOwner, Close, Link, LinkEvent, LinkId, LinkNews, Listening, Occupancy, RefusedConnection,
    SendMessage, Settings, Tls,
};
use flotilla_net::trust::{GetStatements, TrustInput, TrustOrder, TrustStore};
use flotilla_os::unix_seconds;
use flotilla_runtime::DeathWatch;

use super::core::StatusCore;
use super::effect::{Effect, Input, Twin};
use super::watching::Watching;
use crate::{DaemonEvent, Route};

/// The actor that keeps the links between daemons.
pub struct StatusHandler {
    core: StatusCore,
    watching: Watching,
    dialler: StatusDialler,
    trust: Addr<TrustStore>,
    reports: Recipient<LinkReport>,
    /// The owner of accepted links that are for pairing.
    pairing: Recipient<LinkNews<StatusMessage>>,
    links: BTreeMap<LinkId, Addr<Link<StatusMessage>>>,
    /// `None` once the actor is stopping.
    listening: Option<Listening>,
    _watch: DeathWatch<DaemonEvent>,
}

/// The TLS configuration and the link settings for dialling other daemons.
pub struct StatusDialler {
    /// Admits any key; keys that are not trusted may send one message.
    pub tls: Tls,
    /// The settings that all links share.
    pub settings: Rc<Settings>,
    /// Redirects connections.
    pub route: Route,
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

/// Link to this key, which is trusted; or check whether another daemon holds this machine's own.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct DialPeer {
    /// The key of the peer.
    pub key: Fingerprint,
    /// The addresses to try, the most likely one first.
    pub addresses: Vec<SocketAddr>,
}

/// Whether the number of links is bounded from now on.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct BoundLinks(pub bool);

/// Check whether this peer still responds.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct Doubt(pub Fingerprint);

/// The load of this machine.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct OwnLoad(pub Load);

/// The activity of this machine has changed.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct OwnActivity(pub Activity);

/// Asks what this machine and its neighbours are doing.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Activities")]
pub struct GetActivities;

/// Closes all links with Bye, accepts no new ones, and ends the actor.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct StopStatus {
    /// The reason, shown to users at the other ends.
    pub reason: String,
}

/// Asks for the state of a port's listener; answered by `None` once the port is closed.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<ListenerState>")]
pub struct GetListenerState;

/// The state of a port's listener.
#[derive(Clone, Debug)]
pub struct ListenerState {
    /// The address that it listens on.
    pub address: Endpoint,
    /// The numbers of current connections, and of those refused so far.
    pub occupancy: Occupancy,
    /// The latest refusals, oldest first.
    pub refusals: Vec<RefusedConnection>,
}

impl From<&Listening> for ListenerState {
    fn from(listening: &Listening) -> Self {
        let address = listening.endpoint().clone();
        let occupancy = listening.occupancy();
        Self {
            address,
            occupancy,
            refusals: listening.refusals(),
        }
    }
}

impl StatusHandler {
    /// Creates the actor of this listener.
    pub fn new(
        own: Fingerprint,
        listening: Listening,
        dialler: StatusDialler,
        trust: Addr<TrustStore>,
        reports: Recipient<LinkReport>,
        pairing: Recipient<LinkNews<StatusMessage>>,
        watch: DeathWatch<DaemonEvent>,
    ) -> Self {
        let core = StatusCore::new(own, dialler.settings.hello.boot);
        let listening = Some(listening);
        Self {
            core,
            watching: Watching::default(),
            dialler,
            trust,
            reports,
            pairing,
            links: BTreeMap::new(),
            listening,
            _watch: watch,
        }
    }

    /// Handles an input. The next message of the same link must not be read before the returned future is ready, so
    /// that a peer cannot ask faster than it is answered.
    fn input(&mut self, input: Input, context: &mut Context<Self>) -> Option<Pending> {
        let mut effects = Vec::new();
        self.core.handle(input, &mut effects);
        let mut pending = None;
        for effect in effects {
            match self.perform(effect, context) {
                None => {}
                // One message leads to at most one request.
                some => pending = some,
            }
        }
        pending
    }

    fn perform(&mut self, effect: Effect, context: &mut Context<Self>) -> Option<Pending> {
        match effect {
            Effect::Connect {
                number,
                address,
                expected,
            } => {
                let owner = context.address().recipient();
                let StatusDialler {
                    tls,
                    settings,
                    route,
                } = &self.dialler;
                let link = Link::dial(
                    number,
                    route.lead(address),
                    Some(expected),
                    tls,
                    Rc::clone(settings),
                    owner,
                );
                self.links.insert(LinkId::Dialled(number), link);
            }
            Effect::Send { link, message } => self.send(link, message),
            Effect::Close { link, reason } => {
                if let Some(link) = self.links.get(&link) {
                    link.do_send(Close { reason });
                }
            }
            Effect::Statement { from, bytes } => {
                return Some(self.pass_on(TrustInput::Statement { from, bytes }));
            }
            Effect::Handovers {
                from,
                handovers,
                statement,
            } => {
                return Some(self.pass_on(TrustInput::Handovers {
                    from,
                    handovers,
                    statement,
                }));
            }
            Effect::Listed { from, serials } => {
                return Some(self.pass_on(TrustInput::Listed { from, serials }));
            }
            Effect::Wanted { link, issuers } => {
                let wanted = self.trust.send(GetStatements(issuers));
                let messages = Box::pin(async move {
                    let statements = wanted.await.unwrap_or_default();
                    statements
                        .into_iter()
                        .map(StatusMessage::Statement)
                        .collect()
                });
                return Some(Pending::Answer(link, messages));
            }
            Effect::LinkUp(key) => self.trust.do_send(TrustInput::LinkUp(key)),
            Effect::LinkDown(key) => self.trust.do_send(TrustInput::LinkDown(key)),
            Effect::Linked {
                key,
                address,
                hello,
            } => {
                self.reports.do_send(LinkReport::Linked {
                    key,
                    address,
                    hello,
                });
            }
            Effect::Failed { key, hopeless } => {
                self.reports.do_send(LinkReport::Failed { key, hopeless })
            }
            Effect::Twin(twin) => self.reports.do_send(LinkReport::Twin(twin)),
            Effect::Watch(link, message) => {
                let outbox = self.watching.message(unix_seconds(), link, message);
                self.send_watch(outbox);
            }
            Effect::Lost(key) => self.reports.do_send(LinkReport::Lost(key)),
            Effect::Shown { key, view } => self.reports.do_send(LinkReport::Shown { key, view }),
            Effect::Load { key, load } => self.reports.do_send(LinkReport::Load { key, load }),
        }
        None
    }

    fn pass_on(&self, input: TrustInput) -> Pending {
        let heard = self.trust.send(input);
        Pending::Heard(Box::pin(async move {
            // If the actor is gone, the daemon ends anyway.
            let _ = heard.await;
        }))
    }

    fn send_watch(&self, outbox: Vec<(LinkId, WatchMessage)>) {
        for (link, message) in outbox {
            self.send(link, StatusMessage::Watch(message));
        }
    }

    /// Sends a message. The link limits what waits to be sent, and closes if its peer does not read.
    fn send(&self, link: LinkId, message: StatusMessage) {
        if let Some(link) = self.links.get(&link) {
            link.do_send(SendMessage(message));
        }
    }
}

/// A request that must be finished before the next message of a link is read.
enum Pending {
    Heard(ResponseFuture<()>),
    Answer(LinkId, ResponseFuture<Vec<StatusMessage>>),
}

impl Actor for StatusHandler {
    type Context = Context<Self>;
}

impl Handler<LinkNews<StatusMessage>> for StatusHandler {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(
        &mut self,
        news: LinkNews<StatusMessage>,
        context: &mut Self::Context,
    ) -> Self::Result {
        let link = news.link;
        let is_for_pairing = match &news.what {
            LinkEvent::Up(up) if up.hello.pairing && matches!(link, LinkId::Accepted(_)) => {
                up.link.do_send(ChangeOwner(self.pairing.clone()));
                true
            }
            LinkEvent::Up(_) => false,
            // The event was on its way when the link got its new owner.
            _ => !self.links.contains_key(&link),
        };
        if is_for_pairing {
            let passed_on = self.pairing.send(news);
            return Box::pin(wrap_future(async {
                // If the actor is gone, the daemon ends anyway.
                let _ = passed_on.await;
            }));
        }
        let input = match news.what {
            LinkEvent::Up(up) => {
                self.links.insert(link, up.link);
                Input::Up {
                    link,
                    key: up.peer,
                    address: up.address,
                    hello: up.hello,
                    allowance: up.allowance,
                }
            }
            LinkEvent::Message(message) => Input::Message { link, message },
            LinkEvent::Suspected => Input::Silence {
                link,
                suspected: true,
            },
            LinkEvent::Recovered => Input::Silence {
                link,
                suspected: false,
            },
            LinkEvent::Ended(end) => {
                self.links.remove(&link);
                self.watching.forget(link);
                Input::Ended { link, end }
            }
        };
        match self.input(input, context) {
            None => Box::pin(actix::fut::ready(())),
            Some(Pending::Heard(heard)) => Box::pin(wrap_future(heard)),
            Some(Pending::Answer(link, messages)) => Box::pin(wrap_future(messages).map(
                move |messages: Vec<StatusMessage>, this: &mut Self, _| {
                    for message in messages {
                        this.send(link, message);
                    }
                },
            )),
        }
    }
}

impl Handler<TrustOrder> for StatusHandler {
    type Result = ();

    fn handle(&mut self, order: TrustOrder, context: &mut Self::Context) {
        self.input(Input::Order(order), context);
    }
}

impl Handler<DialPeer> for StatusHandler {
    type Result = ();

    fn handle(&mut self, DialPeer { key, addresses }: DialPeer, context: &mut Self::Context) {
        self.input(Input::Dial { key, addresses }, context);
    }
}

impl Handler<BoundLinks> for StatusHandler {
    type Result = ();

    fn handle(&mut self, BoundLinks(bounded): BoundLinks, context: &mut Self::Context) {
        self.input(Input::Bound(bounded), context);
    }
}

impl Handler<Doubt> for StatusHandler {
    type Result = ();

    fn handle(&mut self, Doubt(key): Doubt, context: &mut Self::Context) {
        self.input(Input::Doubt(key), context);
    }
}

impl Handler<OwnLoad> for StatusHandler {
    type Result = ();

    fn handle(&mut self, OwnLoad(load): OwnLoad, context: &mut Self::Context) {
        self.input(Input::OwnLoad(load), context);
    }
}

impl Handler<OwnActivity> for StatusHandler {
    type Result = ();

    fn handle(&mut self, OwnActivity(own): OwnActivity, _: &mut Self::Context) {
        let outbox = self.watching.set_own(own);
        self.send_watch(outbox);
    }
}

impl Handler<GetActivities> for StatusHandler {
    type Result = MessageResult<GetActivities>;

    fn handle(&mut self, _: GetActivities, _: &mut Self::Context) -> Self::Result {
        let (activities, outbox) = self.watching.look(unix_seconds(), self.core.responding());
        self.send_watch(outbox);
        MessageResult(activities)
    }
}

impl Handler<GetListenerState> for StatusHandler {
    type Result = MessageResult<GetListenerState>;

    fn handle(&mut self, _: GetListenerState, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.listening.as_ref().map(ListenerState::from))
    }
}

impl Handler<StopStatus> for StatusHandler {
    type Result = ();

    fn handle(&mut self, StopStatus { reason }: StopStatus, context: &mut Self::Context) {
        self.listening = None;
        for link in self.links.values() {
            link.do_send(Close {
                reason: reason.clone(),
            });
        }
        context.stop();
    }
}
