//! The actor of the Local port.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::SystemTime;

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, Recipient,
    ResponseActFuture,
};
use flotilla_history::{DurationStore, Restored, Stored};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{
    Answer, LONGEST_TEXT, LocalMessage, MAX_DURATIONS, Overview, PEERS_A_PAGE, PeerView, PortView,
    Question, RefusalView, TestDuration,
};
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_net::link::{
    Close, Link, LinkEvent, LinkId, LinkNews, Listening, RefusedConnection, SendMessage,
};
use flotilla_net::trust::{Command, CommandError, CommandOutcome, TrustStore};
use flotilla_runtime::DeathWatch;

use super::durations::{Changes, Durations};
use super::host_load::{self, HostLoad};
use crate::DaemonEvent;
use crate::pairing::{BeginPairing, CodesCompared, EndPairing, GetPairingEvents, Pairing};
use crate::registry::{
    GetHeardKey, GetPeers, PeerRegistry, PeerSnapshot, Performance, ServiceReport, Unresponsive,
};
use crate::status::{GetActivities, GetListenerState, ListenerState, OwnLoad, StatusHandler};
use crate::work::{
    ClaimPermits, Claimed, ClientLoad, Drain, DrainAndEnd, GetClientLoad, OwnRun, WorkHandler,
};

/// Facts about a daemon that do not come from its actors.
#[derive(Clone, Debug)]
pub struct DaemonInfo {
    /// The fingerprint of the daemon's key.
    pub fingerprint: Fingerprint,
    /// When the daemon started.
    pub since: SystemTime,
    /// Number of tests that the daemon runs at a time.
    pub jobs: u16,
    /// Warnings for the user, each a sentence.
    pub warnings: Vec<String>,
    /// How well tests of clients are confined; `None` if they are refused.
    pub confinement: Option<flotilla_messages::Extent>,
    /// The name under which other machines see this one.
    pub name: Option<String>,
    /// The file in which durations of tests are stored.
    pub durations: PathBuf,
}

/// The sources of a [`LocalHandler`]'s answers.
pub struct LocalDependencies {
    /// The actor that keeps trust.
    pub trust: Addr<TrustStore>,
    /// The actor that knows all peers.
    pub registry: Addr<PeerRegistry>,
    /// The actor of the Status port, with the links to other daemons.
    pub status: Addr<StatusHandler>,
    /// The actor of the Work port, with the clients from other hosts.
    pub work: Addr<WorkHandler>,
    /// The actor that pairs this machine with others.
    pub pairing: Addr<Pairing>,
    /// Returns the system's load average in hundredths; called whenever it is shown.
    pub average: fn() -> Option<u32>,
}

/// Asks for the daemon's view of itself and of all peers.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "(Overview, Vec<PeerView>)")]
pub struct GetStatus;

/// Closes all links with Bye, accepts no new ones, and ends the actor.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct StopLocal {
    /// The reason, shown to connected clients.
    pub reason: String,
}

/// The actor that answers clients with this host's own identity. Its listeners admit no other key.
pub struct LocalHandler {
    info: DaemonInfo,
    dependencies: LocalDependencies,
    load: Recipient<OwnLoad>,
    host: HostLoad,
    durations: Durations,
    /// Stores the durations, so that they survive restarts.
    store: Option<DurationStore>,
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

/// Data from other actors from which an answer is made.
enum Gathered {
    Peers(PeerSnapshot),
    Trust(Result<CommandOutcome, CommandError>),
    Answer(Answer),
}

/// The interval at which this machine's load is sent to other daemons, if it has changed.
const LOAD_INTERVAL: std::time::Duration = std::time::Duration::from_secs(10);

impl LocalHandler {
    /// Creates the actor of these listeners.
    pub fn new(
        listening: Vec<Listening>,
        info: DaemonInfo,
        dependencies: LocalDependencies,
        load: Recipient<OwnLoad>,
        watch: DeathWatch<DaemonEvent>,
    ) -> Self {
        let host = HostLoad::new(info.jobs);
        Self {
            info,
            dependencies,
            load,
            host,
            durations: Durations::default(),
            store: None,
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

    fn host(&mut self, input: host_load::Input) {
        let mut effects = Vec::new();
        self.host
            .handle((self.dependencies.average)(), input, &mut effects);
        for effect in effects {
            match effect {
                host_load::Effect::Grant { link, granted, of } => {
                    self.send(link, Answer::Slots { granted, of });
                }
                host_load::Effect::TellWork(claimed) => {
                    self.dependencies.work.do_send(Claimed(claimed))
                }
                host_load::Effect::TellPeers(load) => self.load.do_send(OwnLoad(load)),
            }
        }
    }

    /// Answers a question at once, or returns the future whose result `answer` turns into one.
    fn question(
        &mut self,
        link: LinkId,
        question: Question,
    ) -> Option<ResponseActFuture<Self, Gathered>> {
        let answer = match question {
            Question::Overview => return Some(self.ask_overview()),
            Question::Activities => return Some(self.ask_activities()),
            Question::InformProgress(progress) => {
                self.dependencies.work.do_send(OwnRun(link, Some(progress)));
                Answer::Done
            }
            Question::Peers { after: None } => {
                let shown = self.dependencies.registry.send(GetPeers);
                return Some(Box::pin(wrap_future(shown).map(
                    |shown, _: &mut Self, _| {
                        Gathered::Peers(shown.unwrap_or_else(|_| empty_snapshot()))
                    },
                )));
            }
            Question::Peers { after: Some(after) } => self.page(link, after),
            Question::Approve { key } => return Some(self.ask_trust(Command::Approve(key))),
            Question::ApproveKnown { key } => return Some(self.approve_known(key)),
            Question::Revoke { key } => return Some(self.ask_trust(Command::Revoke(key))),
            Question::InformDurations {
                configuration,
                tests,
            } => {
                if configuration.len() > LONGEST_TEXT || tests.len() > MAX_DURATIONS {
                    refused("too many entries in one message")
                } else {
                    self.inform(configuration, &tests)
                }
            }
            Question::Durations {
                configuration,
                after,
            } => {
                let (page, more) = self.durations.page(&configuration, after);
                Answer::Durations { page, more }
            }
            Question::Unresponsive { peer, reason } => {
                let reason = untrusted_text(reason, SHORT);
                log::info!(target: "local", "a runner reports that {peer} is not responding: {reason}");
                self.dependencies.registry.do_send(Unresponsive(peer));
                Answer::Done
            }
            Question::InformService { peer, refusal } => {
                let refusal = refusal.map(|reason| untrusted_text(reason, LONGEST_TEXT));
                self.dependencies
                    .registry
                    .do_send(ServiceReport { key: peer, refusal });
                Answer::Done
            }
            Question::UpdatePerformance { peer, permille } => {
                self.dependencies.registry.do_send(Performance {
                    key: peer,
                    permille,
                });
                Answer::Done
            }
            Question::ClaimSlots { slots } => {
                self.host(host_load::Input::Claim { link, slots });
                return None;
            }
            Question::ClaimPermits { tests } => {
                return Some(self.ask_work(ClaimPermits(link, tests), Answer::Permits));
            }
            Question::Pair { with } => {
                let begun = self
                    .dependencies
                    .pairing
                    .send(BeginPairing { client: link, with });
                return Some(Box::pin(wrap_future(async {
                    Gathered::Answer(match begun.await {
                        Ok(Ok(())) => Answer::Done,
                        Ok(Err(reason)) => Answer::Refused { reason },
                        Err(_) => refused("peerd is shutting down"),
                    })
                })));
            }
            Question::PairingNews { after } => {
                let after = usize::try_from(after).unwrap_or(usize::MAX);
                let events = self.dependencies.pairing.send(GetPairingEvents { after });
                return Some(Box::pin(wrap_future(async {
                    Gathered::Answer(Answer::Pairing(events.await.unwrap_or_default()))
                })));
            }
            Question::CodesCompared { attempt, same } => {
                self.dependencies
                    .pairing
                    .do_send(CodesCompared { attempt, same });
                Answer::Done
            }
            Question::Drain { on } => {
                let answer = |done| {
                    if done {
                        Answer::Done
                    } else {
                        refused("peerd is shutting down")
                    }
                };
                return Some(self.ask_work(Drain(on), answer));
            }
            Question::DrainAndShutdown => {
                log::info!(target: "local", "shutdown requested");
                return Some(self.ask_work(DrainAndEnd, |limit| match limit {
                    Some(limit) => Answer::Draining {
                        seconds: limit.as_secs().try_into().unwrap_or(u32::MAX),
                    },
                    None => Answer::Done,
                }));
            }
            Question::Shutdown => {
                log::info!(target: "local", "shutdown requested");
                self.send(link, Answer::Done);
                self.watch.send(DaemonEvent::Asked);
                return None;
            }
        };
        self.send(link, answer);
        None
    }

    fn inform(&mut self, configuration: String, tests: &[TestDuration]) -> Answer {
        let Changes {
            means,
            forgotten,
            full,
        } = self.durations.inform(&configuration, tests);
        self.forget(forgotten);
        if let Some(store) = &self.store {
            store.keep(Stored {
                configuration,
                means,
            });
        }
        if full {
            refused("no room for more durations")
        } else {
            Answer::Done
        }
    }

    fn forget(&self, configurations: Vec<String>) {
        for configuration in configurations {
            log::info!(target: "local", "dropping the durations of {} to make room", untrusted_text(&configuration, SHORT));
            if let Some(store) = &self.store {
                store.forget(configuration);
            }
        }
    }

    fn ask_work<M>(
        &self,
        message: M,
        answer: fn(M::Result) -> Answer,
    ) -> ResponseActFuture<Self, Gathered>
    where
        M: Message<Result: Send> + Send + 'static,
        WorkHandler: Handler<M>,
    {
        let asked = self.dependencies.work.send(message);
        Box::pin(wrap_future(async move {
            Gathered::Answer(
                asked
                    .await
                    .map_or_else(|_| refused("peerd is shutting down"), answer),
            )
        }))
    }

    fn ask_trust(&self, command: Command) -> ResponseActFuture<Self, Gathered> {
        let answer = self.dependencies.trust.send(command);
        let asked = async move {
            Gathered::Trust(answer.await.unwrap_or_else(|_| {
                Err(CommandError::Unsaved("peerd is shutting down".to_owned()))
            }))
        };
        Box::pin(wrap_future(asked))
    }

    /// Approves a key that is known, or that its machine has announced: the fingerprint that a person has given decides
    /// which key it is.
    fn approve_known(&self, name: Fingerprint) -> ResponseActFuture<Self, Gathered> {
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
        let shown = registry.send(GetPeers);
        let status = status.send(GetListenerState);
        let gates = work.send(GetListenerState);
        let clients = work.send(GetClientLoad);
        let asked = async move {
            let shown = shown.await.unwrap_or_else(|_| empty_snapshot());
            let gates = [
                gates.await.unwrap_or_default(),
                status.await.unwrap_or_default(),
            ];
            (shown, gates, clients.await.unwrap_or_default())
        };
        Box::pin(
            wrap_future::<_, Self>(asked).map(|(mut shown, gates, clients), this, _| {
                let peers = std::mem::take(&mut shown.peers);
                (this.overview(shown, gates, clients), peers)
            }),
        )
    }

    fn ask_overview(&self) -> ResponseActFuture<Self, Gathered> {
        Box::pin(
            self.ask_status()
                .map(|(own, _), _, _| Gathered::Answer(Answer::Overview(Box::new(own)))),
        )
    }

    fn ask_activities(&self) -> ResponseActFuture<Self, Gathered> {
        let asked = self.dependencies.status.send(GetActivities);
        Box::pin(wrap_future(async {
            Gathered::Answer(
                asked
                    .await
                    .map(Box::new)
                    .map_or_else(|_| refused("peerd is shutting down"), Answer::Activities),
            )
        }))
    }

    fn answer(&mut self, link: LinkId, asked: Gathered) {
        let answer = match asked {
            Gathered::Peers(shown) => {
                if let Some(client) = self.links.get_mut(&link) {
                    client.peers = shown.peers;
                }
                self.first_page(link)
            }
            Gathered::Trust(Ok(CommandOutcome {
                changed,
                key,
                mut follows,
            })) => {
                follows.truncate(PEERS_A_PAGE);
                Answer::Trust {
                    changed,
                    key,
                    follows,
                }
            }
            Gathered::Trust(Err(error)) => Answer::Refused {
                reason: error.to_string(),
            },
            Gathered::Answer(answer) => answer,
        };
        self.send(link, answer);
    }

    fn first_page(&self, link: LinkId) -> Answer {
        let peers = self
            .links
            .get(&link)
            .map(|client| client.peers.as_slice())
            .unwrap_or_default();
        a_page(peers)
    }

    fn page(&self, link: LinkId, after: Fingerprint) -> Answer {
        let peers = self
            .links
            .get(&link)
            .map(|client| client.peers.as_slice())
            .unwrap_or_default();
        let from = peers.partition_point(|peer| peer.fingerprint <= after);
        a_page(peers.get(from..).unwrap_or_default())
    }

    fn overview(
        &self,
        shown: PeerSnapshot,
        [work, status]: [Option<ListenerState>; 2],
        clients: ClientLoad,
    ) -> Overview {
        let mut local = self.listening.iter().map(ListenerState::from);
        let ports = [
            ("Local", local.next()),
            ("Work", work),
            ("Status", status),
            ("Local TCP", local.next()),
        ];
        let ports = ports
            .into_iter()
            .filter_map(|(name, gate)| Some(port(name, &gate?)))
            .collect();
        let mut warnings = self.info.warnings.clone();
        warnings.extend(shown.standings.unsaved_reason);
        warnings.extend(shown.standings.warnings);
        warnings.extend(shown.warnings);
        Overview {
            fingerprint: self.info.fingerprint,
            pid: std::process::id(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            platform: format!("{} {}", std::env::consts::OS, std::env::consts::ARCH),
            since: seconds(self.info.since),
            jobs: self.info.jobs,
            load: self.host.load(clients, (self.dependencies.average)()),
            ports,
            discovery: shown.heard,
            statement: shown.standings.statement,
            trusted: u32::try_from(shown.standings.trusted).unwrap_or(u32::MAX),
            warnings,
            confinement: self.info.confinement,
            name: self.info.name.clone(),
        }
    }
}

fn empty_snapshot() -> PeerSnapshot {
    PeerSnapshot {
        peers: Vec::new(),
        heard: None,
        standings: Default::default(),
        warnings: Vec::new(),
    }
}

fn refused(reason: &str) -> Answer {
    Answer::Refused {
        reason: reason.to_owned(),
    }
}

fn a_page(peers: &[PeerView]) -> Answer {
    let page = peers.iter().take(PEERS_A_PAGE).cloned().collect();
    Answer::Peers {
        page,
        more: peers.len() > PEERS_A_PAGE,
    }
}

fn port(
    name: &str,
    ListenerState {
        address,
        occupancy,
        refusals,
    }: &ListenerState,
) -> PortView {
    let refusal = |refusal: &RefusedConnection| RefusalView {
        time: seconds(refusal.time),
        address: refusal.address.to_string(),
        key: refusal.peer,
        reason: refusal.end.to_string(),
    };
    PortView {
        name: name.to_owned(),
        address: address.to_string(),
        links: u32::try_from(occupancy.keyed).unwrap_or(u32::MAX),
        refused: occupancy.refused,
        refusals: refusals.iter().map(refusal).collect(),
    }
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

impl Actor for LocalHandler {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let path = self.info.durations.clone();
        self.store = Some(DurationStore::start(path, context.address().recipient()));
        self.host(host_load::Input::Look);
        context.run_interval(LOAD_INTERVAL, |this, _| this.host(host_load::Input::Look));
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
                if let Some(asked) = self.question(link, question) {
                    return Box::pin(asked.then(move |asked, this: &mut Self, _| {
                        this.answer(link, asked);
                        ready(())
                    }));
                }
            }
            LinkEvent::Message(LocalMessage::Answer(_)) => {
                if let Some(client) = self.links.get(&link) {
                    client.link.do_send(Close {
                        reason: "unexpected answer".to_owned(),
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
                self.host(host_load::Input::LinkEnded(link));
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

impl Handler<Restored> for LocalHandler {
    type Result = ();

    fn handle(&mut self, Restored(stored): Restored, _: &mut Self::Context) {
        let changes = self.durations.restore(stored);
        self.forget(changes.forgotten);
    }
}

impl Handler<ClientLoad> for LocalHandler {
    type Result = ();

    fn handle(&mut self, client_load: ClientLoad, _: &mut Self::Context) {
        self.host(host_load::Input::ClientLoad(client_load));
    }
}

impl Handler<StopLocal> for LocalHandler {
    type Result = ();

    fn handle(&mut self, StopLocal { reason }: StopLocal, context: &mut Self::Context) {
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
