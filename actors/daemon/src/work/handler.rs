//! The actor of the Work port, which decides which clients are served and whose tests start.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message,
    ResponseActFuture, SyncArbiter,
};
use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::Digest;
use flotilla_messages::port::activity::{JobActivity, RunProgress};
use flotilla_messages::port::local::{Exclusion, PortView};
use flotilla_messages::port::work::{MAX_FETCHED, WorkMessage};
use flotilla_messages::ticket::Ticket;
use flotilla_net::link::{
    ChangeOwner, Close, KEY_NOT_TRUSTED, Link, LinkEvent, LinkId, LinkNews, Listening, SendMessage,
};
use flotilla_net::trust::{Decision, TrustedKeys};
use flotilla_runtime::{CoreActor, DeathWatch, reactor_now};
use flotilla_sandbox::confine::Confinement;
use flotilla_store::engine::Machine;
use tokio::sync::oneshot;

use super::actor::{
    DismissSession, GetJobActivity, ServedClient, SessionDeps, SessionInput, WorkSession,
};
use super::admission::AdmissionPolicy;
use super::fetch::{self, MAX_SERVED, Peers};
use super::input_store::{InputStore, StorePaths};
use super::logbook::Logbook;
use super::messages::{ClientLoad, NO_TICKET, SessionEvent};
use super::queue::{ClientQueue, Effect, Input};
use super::session::{self, Session};
use super::settings::WorkSettings;
use super::sharing::{self, Demand, Sharing};
use super::store_requests::StopInputStore;
use super::upkeep::{MeasureStore, SweepInputs};
use crate::local::LocalHandler;
use crate::ports::{GetPortView, port_view};
use crate::status::{OwnActivity, StatusHandler};
use crate::{DaemonEvent, Stop};

/// The interval at which load and activity are read for other daemons.
const READING_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum time that a shutdown waits for a job's cleanup.
const CLEANED: Duration = Duration::from_secs(10);

/// The settings and resources with which a [`WorkHandler`] serves clients.
pub(crate) struct WorkDependencies {
    /// The fingerprint of this machine's key.
    pub own: Fingerprint,
    /// The keys that may have links.
    pub trusted: TrustedKeys,
    /// Number of tests that run at a time.
    pub slots: u16,
    /// Where inputs are stored, and the limits of the store.
    pub store_paths: StorePaths,
    /// The settings of the Work port.
    pub settings: WorkSettings,
    /// How jobs are confined, or why they are refused.
    pub confinement: Result<Confinement, String>,
    /// The rest of the daemon; `None` in a worker.
    pub daemon: Option<DaemonParts>,
}

/// What the Work port of a daemon has, and that of a worker lacks.
pub(crate) struct DaemonParts {
    /// The listener; `None` once the actor is stopping.
    pub listening: Option<Listening>,
    /// Where large blobs can be fetched.
    pub peers: Peers,
    /// Receives the load that clients put on this machine.
    pub local: Addr<LocalHandler>,
    /// Receives what this machine is doing.
    pub status: Addr<StatusHandler>,
}

/// The actor that serves runners of trusted peers: the shell of `ClientQueue` and of `Sharing`.
pub struct WorkHandler {
    own: Fingerprint,
    host: Arc<Machine>,
    deps: SessionDeps,
    /// Its reference count, minus one, is the number of peers that fetch blobs from here.
    served: Rc<()>,
    sharing: Sharing,
    queue: ClientQueue,
    waiting: BTreeMap<LinkId, LinkedClient>,
    serving: BTreeMap<LinkId, Served>,
    logbook: Logbook,
    daemon: Option<DaemonParts>,
    /// Notifies the shutdown that the last session has ended.
    stopping: Option<oneshot::Sender<()>>,
    effects: Vec<Effect>,
    watch: DeathWatch<DaemonEvent>,
}

/// A client that has a session.
struct Served {
    client: LinkedClient,
    session: Addr<WorkSession>,
    /// True until its first message, which shows whether it only fetches blobs. If not, the session gets the link.
    is_silent: bool,
}

/// A client and its link.
#[derive(Clone)]
struct LinkedClient {
    key: Fingerprint,
    exporter: [u8; 32],
    link: Addr<Link<WorkMessage>>,
}

/// Asks for the load that clients put on this machine at this moment.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "ClientLoad")]
pub struct GetClientLoad;

/// The progress of the local runner with this link; `None` if the link has ended.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct OwnRun(pub LinkId, pub Option<RunProgress>);

/// This machine's own user has claimed this many job slots.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct Claimed(pub u16);

/// All tests of the local runner with this link that have a permit or wait for one. Returns those that have one.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Vec<u64>")]
pub struct ClaimPermits(pub LinkId, pub Vec<(u64, Exclusion)>);

/// Begins or ends draining. Returns false if draining cannot end, because a shutdown waits for it.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "bool")]
pub struct Drain(pub bool);

/// Drains, then asks the daemon to end. Returns the longest wait; `None` if there is no job to wait for.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<Duration>")]
pub struct DrainAndEnd;

impl WorkHandler {
    /// Creates the actor.  Must be called in an actix `System`. Reads some of this
    /// machine's libraries, which takes a few milliseconds.
    pub(crate) fn new(dependencies: WorkDependencies, watch: DeathWatch<DaemonEvent>) -> Self {
        let WorkDependencies {
            own,
            trusted,
            slots,
            store_paths,
            settings,
            confinement,
            daemon,
        } = dependencies;
        let inputs = SyncArbiter::start(1, move || InputStore::new(store_paths.clone()));
        let threads = NonZeroUsize::new(slots.into()).unwrap_or(NonZeroUsize::MIN);
        Self {
            own,
            sharing: Sharing::new(
                slots,
                confinement.as_ref().is_ok_and(Confinement::has_own_network),
            ),
            queue: ClientQueue::new(settings.clients),
            host: Arc::new(Machine::detect()),
            deps: SessionDeps {
                trusted,
                inputs,
                settings: Rc::new(settings),
                confinement,
                jobs: threads,
                peers: daemon.as_ref().map(|daemon| daemon.peers.clone()),
            },
            served: Rc::new(()),
            waiting: BTreeMap::new(),
            serving: BTreeMap::new(),
            logbook: Logbook::default(),
            daemon,
            stopping: None,
            effects: Vec::new(),
            watch,
        }
    }

    /// Starts the session of the client that is served next.
    fn begin(&mut self, id: LinkId, context: &mut Context<Self>) {
        let Some(LinkedClient {
            key,
            exporter,
            link,
        }) = self.waiting.remove(&id)
        else {
            return;
        };
        let policy = AdmissionPolicy {
            client: key,
            own: self.own,
            exporter,
            host: Arc::clone(&self.host),
        };
        let patience = self.deps.settings.patience;
        let core = Session::new(reactor_now(), policy, patience, self.sharing.share().slots);
        link.do_send(SendMessage(WorkMessage::Queue { ahead: 0 }));
        let client = ServedClient {
            id,
            key,
            link: link.clone(),
        };
        let deps = self.deps.clone();
        let session = WorkSession::new(core, client, deps, context.address().recipient()).start();
        let client = LinkedClient {
            key,
            exporter,
            link,
        };
        self.serving.insert(
            id,
            Served {
                client,
                session,
                is_silent: true,
            },
        );
    }

    fn tell_session(&self, link: LinkId, input: session::Input) {
        if let Some(served) = self.serving.get(&link) {
            served.session.do_send(SessionInput(input));
        }
    }

    fn tell_sessions(&self, input: impl Fn() -> session::Input) {
        self.serving
            .keys()
            .for_each(|link| self.tell_session(*link, input()));
    }

    fn share(&mut self, input: sharing::Input) {
        let mut effects = Vec::new();
        self.sharing.handle(reactor_now(), input, &mut effects);
        for (link, allotment) in effects {
            self.tell_session(link, session::Input::Allotted(allotment));
        }
    }

    /// Asks all sessions what they are doing.
    fn ask_sessions(&self) -> impl Future<Output = Vec<(LinkId, JobActivity)>> + use<> {
        let asked: Vec<_> = self
            .serving
            .iter()
            .map(|(link, served)| (*link, served.session.send(GetJobActivity)))
            .collect();
        async {
            let mut jobs = Vec::new();
            for (link, answer) in asked {
                jobs.extend(answer.await.map(|job| (link, job)));
            }
            jobs
        }
    }

    /// Updates the load and the activity that other daemons get.
    fn take_reading(&mut self, context: &mut Context<Self>) {
        context.spawn(wrap_future::<_, Self>(self.ask_sessions()).map(
            |mut jobs, this, context| {
                // A session may have ended since it answered.
                jobs.retain(|(link, _)| this.serving.contains_key(link));
                for (link, job) in jobs {
                    this.input(
                        Input::Running {
                            link,
                            running: running(&job),
                        },
                        context,
                    );
                    this.logbook.job(link, job);
                }
                if let Some(activity) = this.logbook.read(reactor_now(), this.waiting.len())
                    && let Some(daemon) = &this.daemon
                {
                    daemon.status.do_send(OwnActivity(activity));
                }
            },
        ));
    }

    fn measure_store(&self, context: &mut Context<Self>) {
        let asked = wrap_future::<_, Self>(self.deps.inputs.send(MeasureStore));
        context.spawn(asked.map(|size, this, _| this.logbook.store(size.ok())));
    }

    /// Serves blobs to a peer in the background. Refuses without a good ticket, or if too many peers are served already.
    fn serve(
        &self,
        LinkedClient { key, link, .. }: LinkedClient,
        blobs: Vec<Digest>,
        ticket: &Ticket,
    ) {
        let is_named = |client: &LinkedClient| ticket.admits(client.key, &client.exporter, key);
        let Some((&job, _)) = self
            .serving
            .iter()
            .find(|(_, served)| is_named(&served.client))
        else {
            return refuse(&link, NO_TICKET);
        };
        if Rc::strong_count(&self.served) > MAX_SERVED {
            return refuse(&link, "too many peers are fetching from here");
        }
        actix_rt::spawn(fetch::serve(
            link,
            self.deps.inputs.clone(),
            job,
            blobs,
            Rc::clone(&self.served),
        ));
    }
}

fn running(job: &JobActivity) -> u16 {
    job.tests.running.try_into().unwrap_or(u16::MAX)
}

fn refuse(link: &Addr<Link<WorkMessage>>, reason: &str) {
    link.do_send(SendMessage(WorkMessage::Refused {
        reason: reason.into(),
    }));
    link.do_send(Close {
        reason: reason.into(),
    });
}

impl CoreActor for WorkHandler {
    type Input = Input;
    type Effect = Effect;

    fn effects(&mut self) -> &mut Vec<Effect> {
        &mut self.effects
    }

    fn step(&mut self, _: Instant, input: Input, effects: &mut Vec<Effect>) {
        self.queue.handle(input, effects);
    }

    fn perform(&mut self, effect: Effect, context: &mut Context<Self>) {
        match effect {
            Effect::TellAhead { link, ahead } => {
                if let Some(client) = self.waiting.get(&link) {
                    client
                        .link
                        .do_send(SendMessage(WorkMessage::Queue { ahead }));
                }
            }
            Effect::TellDraining(link) => {
                if let Some(client) = self.waiting.get(&link) {
                    client.link.do_send(SendMessage(WorkMessage::Draining));
                }
            }
            Effect::Drain(on) => self.tell_sessions(|| session::Input::Drain(on)),
            Effect::Begin(link) => self.begin(link, context),
            Effect::Give {
                link,
                blobs,
                ticket,
            } => {
                if let Some(client) = self.waiting.remove(&link) {
                    self.serve(client, blobs, &ticket);
                }
            }
            Effect::Refuse { link, reason } => {
                if let Some(client) = self.waiting.remove(&link) {
                    refuse(&client.link, reason);
                }
            }
            Effect::Close { link, reason } => {
                if let Some(client) = self.waiting.remove(&link) {
                    client.link.do_send(Close { reason });
                }
            }
            Effect::Others(others) => self.tell_sessions(|| session::Input::Others(others)),
            Effect::RefuseSession(link) => {
                self.tell_session(link, session::Input::Refuse(KEY_NOT_TRUSTED.into()));
            }
            Effect::StopSession(reason) => {
                self.tell_sessions(|| session::Input::Stop(reason.clone()))
            }
            Effect::Drained => self.watch.send(DaemonEvent::Asked),
            Effect::Load(client_load) => {
                if let Some(daemon) = &self.daemon {
                    daemon.local.do_send(client_load);
                }
            }
        }
    }
}

impl Actor for WorkHandler {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_interval(READING_INTERVAL, Self::take_reading);
        context.run_interval(SweepInputs::EVERY, |this, context| {
            this.deps.inputs.do_send(SweepInputs);
            this.measure_store(context);
        });
        self.measure_store(context);
    }
}

impl Handler<LinkNews<WorkMessage>> for WorkHandler {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, news: LinkNews<WorkMessage>, context: &mut Self::Context) -> Self::Result {
        let link = news.link;
        if let Some(Served {
            client,
            session,
            is_silent,
        }) = self.serving.get_mut(&link)
        {
            if let LinkEvent::Message(message) = &news.what
                && std::mem::take(is_silent)
            {
                if let WorkMessage::Fetch { blobs, ticket } = message
                    && blobs.len() <= MAX_FETCHED
                    && self.deps.trusted.contains(client.key)
                {
                    session.do_send(DismissSession);
                    let fetcher = client.clone();
                    self.serve(fetcher, blobs.clone(), ticket);
                    return Box::pin(ready(()));
                }
                client
                    .link
                    .do_send(ChangeOwner(session.clone().recipient()));
            }
            return Box::pin(wrap_future::<_, Self>(session.send(news)).map(|_, _, _| ()));
        }
        match news.what {
            LinkEvent::Up(up) => {
                let key = up.peer;
                self.waiting.insert(
                    link,
                    LinkedClient {
                        key,
                        exporter: up.exporter,
                        link: up.link,
                    },
                );
                self.input(Input::Arrived { link, key }, context);
            }
            LinkEvent::Message(message) => {
                let client = self.waiting.get(&link);
                let trusted = client.is_some_and(|client| self.deps.trusted.contains(client.key));
                self.input(
                    Input::Message {
                        link,
                        message,
                        trusted,
                    },
                    context,
                );
            }
            LinkEvent::Ended(_) => {
                self.waiting.remove(&link);
                self.input(Input::LinkEnded(link), context);
            }
            LinkEvent::Suspected | LinkEvent::Recovered => {}
        }
        Box::pin(ready(()))
    }
}

impl Handler<SessionEvent> for WorkHandler {
    type Result = ();

    fn handle(&mut self, event: SessionEvent, context: &mut Self::Context) {
        match event {
            SessionEvent::Demand(link, demand) => {
                if let Demand::Ready(_) = demand {
                    self.input(Input::Ready(link), context);
                    self.measure_store(context);
                }
                self.share(sharing::Input::Job(link, demand));
            }
            SessionEvent::Ending(link) => self.input(Input::SessionEnding(link), context),
            SessionEvent::Vacated(link) => self.share(sharing::Input::JobEnded(link)),
            SessionEvent::Ended {
                link,
                in_order,
                tests,
            } => {
                self.logbook.job_ended(link, tests);
                self.measure_store(context);
                self.serving.remove(&link);
                if !in_order {
                    log::error!(target: "work", "a session did not shut down cleanly");
                    self.watch.give_up();
                }
                if let Some(stopping) = self.stopping.take_if(|_| self.serving.is_empty()) {
                    // The shutdown may no longer be waiting.
                    let _ = stopping.send(());
                }
                self.input(Input::SessionEnded(link), context);
            }
        }
    }
}

impl Handler<Decision> for WorkHandler {
    type Result = ();

    fn handle(&mut self, decision: Decision, context: &mut Self::Context) {
        if let Decision::Distrusted(key) = decision {
            self.input(Input::Distrusted(key), context);
        }
    }
}

impl Handler<GetClientLoad> for WorkHandler {
    type Result = ResponseActFuture<Self, ClientLoad>;

    fn handle(&mut self, _: GetClientLoad, _: &mut Self::Context) -> Self::Result {
        Box::pin(
            wrap_future::<_, Self>(self.ask_sessions()).map(|jobs, this, _| {
                let running = jobs
                    .iter()
                    .map(|(_, job)| running(job))
                    .fold(0, u16::saturating_add);
                ClientLoad {
                    running,
                    ..this.queue.load()
                }
            }),
        )
    }
}

impl Handler<SweepInputs> for WorkHandler {
    type Result = ();

    fn handle(&mut self, sweep: SweepInputs, _: &mut Self::Context) {
        self.deps.inputs.do_send(sweep);
    }
}

impl Handler<OwnRun> for WorkHandler {
    type Result = ();

    fn handle(&mut self, OwnRun(link, progress): OwnRun, _: &mut Self::Context) {
        self.logbook.run(link, progress);
    }
}

impl Handler<Claimed> for WorkHandler {
    type Result = ();

    fn handle(&mut self, Claimed(claimed): Claimed, _: &mut Self::Context) {
        self.share(sharing::Input::Claimed(claimed));
    }
}

impl Handler<ClaimPermits> for WorkHandler {
    type Result = Vec<u64>;

    fn handle(
        &mut self,
        ClaimPermits(link, tests): ClaimPermits,
        _: &mut Self::Context,
    ) -> Vec<u64> {
        self.share(sharing::Input::Local(link, tests));
        self.sharing.permits(link)
    }
}

impl Handler<Drain> for WorkHandler {
    type Result = bool;

    fn handle(&mut self, Drain(on): Drain, context: &mut Self::Context) -> bool {
        if self.queue.is_leaving() {
            return on;
        }
        log::info!(target: "work", "{}", if on { "draining" } else { "taking tests again" });
        self.input(Input::Drain(on), context);
        true
    }
}

impl Handler<DrainAndEnd> for WorkHandler {
    type Result = Option<Duration>;

    fn handle(&mut self, _: DrainAndEnd, context: &mut Self::Context) -> Self::Result {
        self.input(Input::Leave, context);
        if self.serving.is_empty() {
            return None;
        }
        let limit = self.deps.settings.drain;
        log::info!(target: "work", "draining for at most {} s", limit.as_secs());
        context.run_later(limit, |this, _| {
            log::info!(target: "work", "the time for draining is over (work.drain)");
            this.watch.send(DaemonEvent::Asked);
        });
        Some(limit)
    }
}

impl Handler<GetPortView> for WorkHandler {
    type Result = Option<PortView>;

    fn handle(&mut self, _: GetPortView, _: &mut Self::Context) -> Self::Result {
        Some(port_view("Work", self.daemon.as_ref()?.listening.as_ref()?))
    }
}

impl Handler<Stop> for WorkHandler {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, Stop { reason }: Stop, context: &mut Self::Context) -> Self::Result {
        if let Some(daemon) = &mut self.daemon {
            daemon.listening = None;
        }
        self.input(Input::Stop(reason), context);
        let over = (!self.serving.is_empty()).then(|| {
            let (stopping, over) = oneshot::channel();
            self.stopping = Some(stopping);
            over
        });
        let inputs = self.deps.inputs.clone();
        let stopped = async move {
            if let Some(over) = over
                && tokio::time::timeout(CLEANED, over).await.is_err()
            {
                log::warn!(target: "work", "a job was not cleaned up in time");
            }
            // The actor may already be gone after a panic.
            let _ = inputs.send(StopInputStore).await;
        };
        Box::pin(wrap_future::<_, Self>(stopped).map(|(), _, context| context.stop()))
    }
}
