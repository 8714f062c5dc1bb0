//! The Local port: runners and `peerd` commands with this machine's own identity talk to its daemon.
//!
//! [`LocalHandler`] answers each question, mostly by asking another actor. It keeps one thing itself:
//! the slots that this machine's runners have claimed.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, MailboxError,
    Message, ResponseActFuture,
};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{
    Answer, LocalMessage, MAX_TEXT_LENGTH, Overview, PEERS_A_PAGE, PeerView, PortView, Question,
};
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::wire::Farewell;
use flotilla_net::link::{Close, Link, LinkEvent, LinkId, LinkNews, Listening, SendMessage};
use flotilla_net::trust::{Command, CommandOutcome, TrustStore};
use flotilla_os::unix_seconds;
use flotilla_runtime::DeathWatch;

use self::load::Claims;
use crate::lifecycle::{DaemonEvent, Stop};
use crate::pairing::{BeginPairing, CodesCompared, EndPairing, GetPairingEvents, Pairing};
use crate::port::{GetPortView, port_view};
use crate::registry::{self, GetHeardKey, GetPeers, PeerRegistry, PeerSnapshot, Unresponsive};
use crate::status::{self, GetActivities, StatusHandler};
use crate::work::{
    ClaimPermits, Claimed, ClientLoad, Drain, DrainAndEnd, GetClientLoad, OwnRun, WorkHandler,
};

mod load;

/// Facts about a daemon that do not come from its actors.
#[derive(Clone, Debug)]
pub struct DaemonInfo {
    /// The fingerprint of the daemon's key.
    pub fingerprint: Fingerprint,
    /// When the daemon started, in seconds since 1970.
    pub since: u64,
    /// Number of tests that the daemon runs at a time.
    pub slots: u16,
    /// Warnings for the user, each a sentence.
    pub warnings: Vec<String>,
    /// How well tests of clients are confined; `None` if they are refused.
    pub confinement: Option<flotilla_messages::Extent>,
    /// The name under which other machines see this one.
    pub name: Option<String>,
}

/// The sources of a [`LocalHandler`]'s answers.
pub struct LocalDependencies {
    /// The actor that keeps trust.
    pub trust: Addr<TrustStore>,
    /// The actor that knows all peers.
    pub registry: Addr<PeerRegistry>,
    /// The actor of the Status port, with the links to other daemons.
    pub status: Addr<StatusHandler>,
    /// The actor of the Work port, with the clients from other machines.
    pub work: Addr<WorkHandler>,
    /// The actor that pairs this machine with others.
    pub pairing: Addr<Pairing>,
}

/// Asks for the daemon's view of itself and of all peers.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "(Overview, Vec<PeerView>)")]
pub struct GetStatus;

/// The actor that answers clients with this machine's own identity. Its listeners admit no other key.
pub struct LocalHandler {
    info: DaemonInfo,
    dependencies: LocalDependencies,
    claims: Claims,
    /// As last reported by the Work port.
    client_load: ClientLoad,
    links: BTreeMap<LinkId, LocalClient>,
    /// The unix socket, then TCP if that was requested. Empty once the actor is stopping.
    listening: Vec<Listening>,
    watch: DeathWatch<DaemonEvent>,
}

struct LocalClient {
    link: Addr<Link<LocalMessage>>,
    /// A snapshot of the peers, taken when the client requested the first page. Pages from different moments would not
    /// fit together.
    peers: Vec<PeerView>,
}

/// An answer that may have to wait for other actors.
type Answering = ResponseActFuture<LocalHandler, Answer>;

/// The interval at which this machine's load is sent to other daemons, if it has changed.
const LOAD_INTERVAL: Duration = Duration::from_secs(10);

impl LocalHandler {
    /// Creates the actor of these listeners.
    pub fn new(
        listening: Vec<Listening>,
        info: DaemonInfo,
        dependencies: LocalDependencies,
        watch: DeathWatch<DaemonEvent>,
    ) -> Self {
        Self {
            claims: Claims::new(info.slots),
            client_load: ClientLoad::default(),
            info,
            dependencies,
            links: BTreeMap::new(),
            listening,
            watch,
        }
    }

    fn send(&self, link: LinkId, answer: Answer) {
        if let Some(client) = self.links.get(&link) {
            client
                .link
                .do_send(SendMessage(LocalMessage::Answer(Box::new(answer))));
        }
    }

    /// Tells the Work port which slots are claimed, and other daemons how busy this machine is. Both
    /// ignore what has not changed.
    fn publish_load(&self) {
        self.dependencies
            .work
            .do_send(Claimed(self.claims.claimed()));
        let load = self.claims.load(self.client_load, load::average());
        self.dependencies
            .status
            .do_send(status::Input::OwnLoad(load));
    }

    fn answer(&mut self, link: LinkId, question: Question) -> Answering {
        let LocalDependencies {
            registry,
            status,
            work,
            pairing,
            ..
        } = &self.dependencies;
        match question {
            Question::Overview => Box::pin(
                self.ask_status()
                    .map(|(own, _), _, _| Answer::Overview(Box::new(own))),
            ),
            Question::Activities => when_answered(status.send(GetActivities), |activities| {
                Answer::Activities(Box::new(activities))
            }),
            Question::Peers { after: None } => self.first_page(link),
            Question::Peers { after } => at_once(self.page(link, after)),

            Question::Approve { key } => self.ask_trust(Command::Approve(key)),
            Question::ApproveKnown { key } => self.approve_known(key),
            Question::Revoke { key } => self.ask_trust(Command::Revoke(key)),
            Question::Pair { with } => {
                when_answered(pairing.send(BeginPairing { client: link, with }), |begun| {
                    begun.map_or_else(refused, |()| Answer::Done)
                })
            }
            Question::PairingNews { after } => {
                let after = usize::try_from(after).unwrap_or(usize::MAX);
                when_answered(pairing.send(GetPairingEvents { after }), Answer::Pairing)
            }
            Question::CodesCompared { attempt, same } => {
                pairing.do_send(CodesCompared { attempt, same });
                at_once(Answer::Done)
            }

            Question::InformProgress(progress) => {
                work.do_send(OwnRun(link, Some(progress)));
                at_once(Answer::Done)
            }
            Question::Unresponsive { peer, reason } => {
                let reason = untrusted_text(reason, SHORT);
                log::info!(target: "local", "a runner reports that {peer} is not responding: {reason}");
                registry.do_send(Unresponsive(peer));
                at_once(Answer::Done)
            }
            Question::InformService { peer, refusal } => {
                let refusal = refusal.map(|reason| untrusted_text(reason, MAX_TEXT_LENGTH));
                registry.do_send(registry::Input::Service {
                    key: peer,
                    time: unix_seconds(),
                    refusal,
                });
                at_once(Answer::Done)
            }
            Question::UpdatePerformance { peer, permille } => {
                registry.do_send(registry::Input::Performance {
                    key: peer,
                    permille,
                });
                at_once(Answer::Done)
            }

            Question::ClaimSlots { slots } => {
                let granted = self.claims.claim(link, slots);
                self.publish_load();
                at_once(Answer::Slots {
                    granted,
                    of: self.info.slots,
                })
            }
            Question::ClaimPermits { tests } => {
                when_answered(work.send(ClaimPermits(link, tests)), Answer::Permits)
            }

            Question::Drain { on } => when_answered(work.send(Drain(on)), |done| {
                if done {
                    Answer::Done
                } else {
                    refused(Farewell::ShuttingDown)
                }
            }),
            Question::DrainAndShutdown => {
                log::info!(target: "local", "shutdown requested");
                when_answered(work.send(DrainAndEnd), |limit| match limit {
                    Some(limit) => Answer::Draining {
                        seconds: limit.as_secs().try_into().unwrap_or(u32::MAX),
                    },
                    None => Answer::Done,
                })
            }
            Question::ServePage => {
                self.watch.send(DaemonEvent::PageWanted);
                at_once(Answer::Done)
            }
            Question::Shutdown => {
                log::info!(target: "local", "shutdown requested");
                // The answer still goes out: the daemon stops this actor last.
                self.watch.send(DaemonEvent::Asked);
                at_once(Answer::Done)
            }
        }
    }

    fn ask_trust(&self, command: Command) -> Answering {
        when_answered(
            self.dependencies.trust.send(command),
            |outcome| match outcome {
                Ok(CommandOutcome {
                    changed,
                    key,
                    mut follows,
                }) => {
                    follows.truncate(PEERS_A_PAGE);
                    Answer::Trust {
                        changed,
                        key,
                        follows,
                    }
                }
                Err(error) => refused(error),
            },
        )
    }

    /// Approves a key that is known, or that its machine has announced: the fingerprint that a person has given decides
    /// which key it is.
    fn approve_known(&self, name: Fingerprint) -> Answering {
        let heard = self.dependencies.registry.send(GetHeardKey(name));
        Box::pin(wrap_future(heard).then(move |heard, this: &mut Self, _| {
            let heard = heard.ok().flatten();
            this.ask_trust(heard.map_or(Command::ApproveKnown(name), Command::Approve))
        }))
    }

    fn ask_status(&self) -> ResponseActFuture<Self, (Overview, Vec<PeerView>)> {
        let LocalDependencies {
            registry,
            status,
            work,
            ..
        } = &self.dependencies;
        let snapshot = registry.send(GetPeers);
        let work_port = work.send(GetPortView);
        let status_port = status.send(GetPortView);
        let clients = work.send(GetClientLoad);
        // Actors that have ended during a shutdown leave their parts empty.
        let asked = async move {
            let ports = [
                work_port.await.unwrap_or_default(),
                status_port.await.unwrap_or_default(),
            ];
            (
                snapshot.await.unwrap_or_default(),
                ports,
                clients.await.unwrap_or_default(),
            )
        };
        Box::pin(
            wrap_future::<_, Self>(asked).map(|(mut snapshot, ports, clients), this, _| {
                let peers = std::mem::take(&mut snapshot.peers);
                (this.overview(snapshot, ports, clients), peers)
            }),
        )
    }

    /// Takes a snapshot of the peers for this client, and returns its first page.
    fn first_page(&self, link: LinkId) -> Answering {
        let snapshot = wrap_future::<_, Self>(self.dependencies.registry.send(GetPeers));
        Box::pin(snapshot.map(move |snapshot, this, _| {
            if let Some(client) = this.links.get_mut(&link) {
                client.peers = snapshot.unwrap_or_default().peers;
            }
            this.page(link, None)
        }))
    }

    fn page(&self, link: LinkId, after: Option<Fingerprint>) -> Answer {
        let peers = self
            .links
            .get(&link)
            .map_or(&[][..], |client| &client.peers);
        let rest = &peers[peers.partition_point(|peer| Some(peer.fingerprint) <= after)..];
        Answer::Peers {
            page: rest.iter().take(PEERS_A_PAGE).cloned().collect(),
            more: rest.len() > PEERS_A_PAGE,
        }
    }

    fn overview(
        &self,
        shown: PeerSnapshot,
        [work, status]: [Option<PortView>; 2],
        clients: ClientLoad,
    ) -> Overview {
        // The Local port listens on its unix socket first, and then on TCP if that is configured.
        let mut listening = self.listening.iter();
        let socket = listening.next().map(|it| port_view("Local", it));
        let tcp = listening.next().map(|it| port_view("Local TCP", it));
        let ports = [socket, work, status, tcp];
        let mut warnings = self.info.warnings.clone();
        warnings.extend(shown.standings.unsaved_reason);
        warnings.extend(shown.warnings);
        Overview {
            fingerprint: self.info.fingerprint,
            pid: std::process::id(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            platform: format!("{} {}", std::env::consts::OS, std::env::consts::ARCH),
            since: self.info.since,
            jobs: self.info.slots,
            load: self.claims.load(clients, load::average()),
            ports: ports.into_iter().flatten().collect(),
            discovery: shown.heard,
            statement: shown.standings.statement,
            trusted: u32::try_from(shown.standings.trusted).unwrap_or(u32::MAX),
            warnings,
            confinement: self.info.confinement,
            name: self.info.name.clone(),
        }
    }
}

fn refused(reason: impl ToString) -> Answer {
    Answer::Refused {
        reason: reason.to_string(),
    }
}

fn at_once(answer: Answer) -> Answering {
    Box::pin(ready(answer))
}

/// Turns the reply of another actor into an answer. An actor fails to reply only during a shutdown.
fn when_answered<T: 'static>(
    request: impl Future<Output = Result<T, MailboxError>> + 'static,
    answer: fn(T) -> Answer,
) -> Answering {
    Box::pin(wrap_future(async move {
        request
            .await
            .map_or_else(|_| refused(Farewell::ShuttingDown), answer)
    }))
}

impl Actor for LocalHandler {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.publish_load();
        context.run_interval(LOAD_INTERVAL, |this, _| this.publish_load());
    }
}

impl Handler<LinkNews<LocalMessage>> for LocalHandler {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, news: LinkNews<LocalMessage>, _: &mut Self::Context) -> Self::Result {
        let link = news.link;
        match news.what {
            LinkEvent::Up(up) => {
                self.links.insert(
                    link,
                    LocalClient {
                        link: up.link,
                        peers: Vec::new(),
                    },
                );
            }
            LinkEvent::Message(LocalMessage::Ask(question)) => {
                let answering = self.answer(link, question);
                return Box::pin(answering.map(move |answer, this, _| this.send(link, answer)));
            }
            LinkEvent::Message(LocalMessage::Answer(_)) => {
                if let Some(client) = self.links.get(&link) {
                    client.link.do_send(Close {
                        reason: "unexpected answer".into(),
                    });
                }
            }
            LinkEvent::Suspected | LinkEvent::Recovered => {}
            LinkEvent::Ended(_) => {
                self.links.remove(&link);
                self.dependencies
                    .work
                    .do_send(ClaimPermits(link, Vec::new()));
                self.dependencies.work.do_send(OwnRun(link, None));
                if self.claims.release(link) {
                    self.publish_load();
                }
                self.dependencies.pairing.do_send(EndPairing(link));
            }
        }
        Box::pin(ready(()))
    }
}

impl Handler<GetStatus> for LocalHandler {
    type Result = ResponseActFuture<Self, (Overview, Vec<PeerView>)>;

    fn handle(&mut self, _: GetStatus, _: &mut Self::Context) -> Self::Result {
        self.ask_status()
    }
}

impl Handler<ClientLoad> for LocalHandler {
    type Result = ();

    fn handle(&mut self, client_load: ClientLoad, _: &mut Self::Context) {
        self.client_load = client_load;
        self.publish_load();
    }
}

impl Handler<Stop> for LocalHandler {
    type Result = ();

    fn handle(&mut self, Stop { reason }: Stop, context: &mut Self::Context) {
        self.listening.clear();
        for (link, client) in &self.links {
            self.dependencies.pairing.do_send(EndPairing(*link));
            client.link.do_send(Close {
                reason: reason.clone(),
            });
        }
        context.stop();
    }
}
