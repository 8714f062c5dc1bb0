//! The Work port: runs tests for runners of trusted peers, which share its slots.
//!
//! ```text
//!  Link ───events───▶ WorkHandler ◀──▶ ClientQueue, SlotScheduler (cores)
//!   │                   │     ▲
//!   │      session::Input     SessionEvent
//!   │ in its turn       ▼     │
//!   └─────events─────▶ WorkSession* ◀─▶ SessionCore
//!                       │   │  ▲
//!   scan, put,          │   │  └──ExecutorEvent── JobProcess ◀──pipes──▶ ProcessRunner*
//!   lay_out             ▼   └─────────run─────────▲
//!                   InputStore
//! ```
//!
//! Each job has its own workspace, job process and temporary directory. The last two are removed
//! when the job ends, whether because the client sends Done, its link closes, its key loses trust,
//! or the daemon exits. Only then can another client take its place.
//!
//! The handler owns a client's link until the client's turn has come.
//! After that, the session owns it.
//!
//! [`WorkHandler`] drives two state machines: [`queue`] decides which client is served next, and
//! [`slot_scheduler`] decides whose test starts next. Each served client has a separate actor that drives
//! a [`session`], which validates the packet and every test case before anything is run.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, Recipient,
    ResponseActFuture,
};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::activity::{JobActivity, RunProgress, TestTally};
use flotilla_messages::port::local::{ConcurrencyLimits, PortView};
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::wire::CloseReason;
use flotilla_net::link::{
    ChangeLinkOwner, CloseLink, Link, LinkEvent, LinkEventEnvelope, LinkId, LinkListener,
    SendMessage,
};
use flotilla_net::trust::{TrustDecision, TrustedKeys};
use flotilla_runtime::{CoreActor, DeathWatch, reactor_now};
use flotilla_sandbox::confine::ConfinementPolicy;
use flotilla_store::engine::MachineCapabilities;
use tokio::sync::oneshot;

use self::activity::OwnActivityTracker;
use self::input_store::{InputStore, StoreThread};
use self::job::{GetJobActivity, SessionDependencies, WorkSession};
use self::queue::{ClientQueue, Effect, Input, out_of_turn};
use self::session::SessionCore;
use self::slot_scheduler::{JobUpdate, SlotScheduler};
use crate::lifecycle::{DaemonEvent, StopHandler};
use crate::port::{GetPortView, port_view};
use crate::status::OwnActivityChanged;

mod activity;
mod admission;
mod credit;
mod input_store;
mod job;
mod pack_queue;
pub mod queue;
pub mod session;
mod settings;
pub mod slot_scheduler;

pub use admission::AdmissionPolicy;
pub use input_store::StoreSettings;
pub(crate) use input_store::check_executable;
pub use job::{ConfinementError, detect_confinement};
pub use settings::{ClientTimeouts, MAX_QUEUED_BYTES, WorkSettings};

/// The interval at which load and activity are read for other daemons.
const READING_INTERVAL: Duration = Duration::from_secs(1);
/// How often old inputs are removed. Inputs age and disks fill up even while no client connects.
const SWEEP_INTERVAL: Duration = Duration::from_hours(1);
/// The maximum time that a shutdown waits for a job's cleanup.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings and resources with which a [`WorkHandler`] serves clients.
pub(crate) struct WorkHandlerDependencies {
    /// The fingerprint of this machine's key.
    pub own: Fingerprint,
    /// The keys that may connect.
    pub trusted: TrustedKeys,
    /// Number of tests that run concurrently.
    pub slots: u16,
    /// Where inputs are stored, and the limits of the store.
    pub store_settings: StoreSettings,
    /// The settings of the Work port.
    pub settings: WorkSettings,
    /// How jobs are confined, or why they are rejected.
    pub confinement: Result<ConfinementPolicy, ConfinementError>,
    /// The rest of the daemon; `None` in a worker.
    pub daemon: Option<DaemonOnlyDependencies>,
}

/// The dependencies that the Work port has only in a daemon, not in a worker.
pub(crate) struct DaemonOnlyDependencies {
    /// The listener; `None` once the actor is stopping.
    pub link_listener: Option<LinkListener>,
    /// Receives the load that clients put on this machine.
    pub load: Recipient<ClientLoad>,
    /// Receives this machine's activity.
    pub activity: Recipient<OwnActivityChanged>,
}

/// The actor that serves runners of trusted peers. Drives `ClientQueue` and `SlotScheduler`.
pub struct WorkHandler {
    own: Fingerprint,
    machine: Arc<MachineCapabilities>,
    deps: Rc<SessionDependencies>,
    slot_scheduler: SlotScheduler,
    queue: ClientQueue,
    waiting: BTreeMap<LinkId, LinkedClient>,
    serving: BTreeMap<LinkId, Addr<WorkSession>>,
    tracker: OwnActivityTracker,
    daemon: Option<DaemonOnlyDependencies>,
    /// Notifies the shutdown that the last session has ended.
    stopping: Option<oneshot::Sender<()>>,
    effects: Vec<Effect>,
    watch: DeathWatch<DaemonEvent>,
}

/// A client and its link.
#[derive(Clone)]
struct LinkedClient {
    id: LinkId,
    key: Fingerprint,
    exporter: [u8; 32],
    link: Addr<Link<WorkMessage>>,
}

/// A message from a session to its handler.
#[derive(Message)]
#[rtype(result = "()")]
enum SessionEvent {
    /// A scheduling update from the job on this link.
    Demand(LinkId, JobUpdate),
    /// The session on this link is over, and the job's processes are being killed.
    Ending(LinkId),
    /// The job's processes have exited. The workspace is still being cleaned.
    Vacated(LinkId),
    /// The session has ended. This is its last event.
    Ended {
        /// The link of the session's client.
        link: LinkId,
        /// Whether the job was cleaned up completely.
        is_clean: bool,
        /// The job's final test counts.
        tests: TestTally,
    },
}

/// The load that clients put on this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ClientLoad {
    /// Number of tests that run for clients.
    pub running: u16,
    /// Number of clients that are served or waiting.
    pub clients: u16,
    /// Whether the machine is draining, and so starts no more tests for clients.
    pub draining: bool,
}

/// Requests the current load from clients, and their jobs.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "(ClientLoad, Vec<JobActivity>)")]
pub struct GetClientLoad;

/// The progress of the local runner with this link; `None` if the link has ended.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct LocalRunProgress(pub LinkId, pub Option<RunProgress>);

/// The number of slots that local runners have claimed.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct ClaimedSlotCount(pub u16);

/// Declares all tests of the local runner on this link that hold a permit or are waiting for one,
/// replacing the previous list. The reply lists the tests that hold a permit.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Vec<u64>")]
pub struct ClaimPermits(pub LinkId, pub Vec<(u64, ConcurrencyLimits)>);

/// Removes inputs that exceed the age or size limits.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SweepInputs;

/// Starts or stops draining. Returns false if draining cannot be stopped because a shutdown is
/// waiting for it.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "bool")]
pub struct SetDraining(pub bool);

/// Drains, then shuts the daemon down. Returns the drain timeout, or `None` if there is no job to
/// wait for.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<Duration>")]
pub struct DrainAndShutDown;

impl WorkHandler {
    /// Creates the actor. Must be called in an actix `System`. Inspects some of this machine's
    /// libraries, which takes a few milliseconds.
    pub(crate) fn new(
        dependencies: WorkHandlerDependencies,
        watch: DeathWatch<DaemonEvent>,
    ) -> Self {
        let WorkHandlerDependencies {
            own,
            trusted,
            slots,
            store_settings,
            settings,
            confinement,
            daemon,
        } = dependencies;

        Self {
            own,
            slot_scheduler: SlotScheduler::new(
                slots,
                confinement
                    .as_ref()
                    .is_ok_and(ConfinementPolicy::has_own_network),
            ),
            queue: ClientQueue::new(settings.clients),
            machine: Arc::new(MachineCapabilities::detect()),
            deps: Rc::new(SessionDependencies {
                trusted,
                inputs: StoreThread::start(store_settings),
                settings,
                confinement,
                slots: NonZeroUsize::new(slots.into()).unwrap_or(NonZeroUsize::MIN),
            }),
            waiting: BTreeMap::new(),
            serving: BTreeMap::new(),
            tracker: OwnActivityTracker::default(),
            daemon,
            stopping: None,
            effects: Vec::new(),
            watch,
        }
    }

    /// Starts the session of the client that is served next.
    fn begin(&mut self, id: LinkId, context: &mut Context<Self>) {
        let Some(client) = self.waiting.remove(&id) else {
            return;
        };
        let policy = AdmissionPolicy {
            client: client.key,
            own: self.own,
            exporter: client.exporter,
            machine: Arc::clone(&self.machine),
        };
        let timeouts = self.deps.settings.timeouts;
        let core = SessionCore::new(
            reactor_now(),
            policy,
            timeouts,
            self.slot_scheduler.share().slots,
        );
        client
            .link
            .do_send(SendMessage(WorkMessage::Queue { ahead: 0 }));
        let session = WorkSession::new(
            core,
            client.clone(),
            Rc::clone(&self.deps),
            context.address().recipient(),
        )
        .start();
        client
            .link
            .do_send(ChangeLinkOwner(session.clone().recipient()));
        self.serving.insert(id, session);
    }

    fn send_to_session(&self, link: LinkId, input: session::Input) {
        if let Some(session) = self.serving.get(&link) {
            session.do_send(input);
        }
    }

    fn send_to_sessions(&self, input: impl Fn() -> session::Input) {
        for session in self.serving.values() {
            session.do_send(input());
        }
    }

    fn update_sharing(&mut self, input: slot_scheduler::Input) {
        let mut effects = Vec::new();
        self.slot_scheduler
            .handle(reactor_now(), input, &mut effects);
        for (link, allotment) in effects {
            self.send_to_session(link, session::Input::Allotted(allotment));
        }
    }

    /// Lets a pending shutdown proceed if no session is left.
    fn resume_shutdown_if_idle(&mut self) {
        if self.serving.is_empty()
            && let Some(stopping) = self.stopping.take()
        {
            // Ignore send errors: the shutdown may have timed out.
            let _ = stopping.send(());
        }
    }

    /// Queries all sessions for their activity.
    fn ask_sessions(&self) -> impl Future<Output = Vec<(LinkId, JobActivity)>> + use<> {
        let asked: Vec<_> = self
            .serving
            .iter()
            .map(|(link, session)| (*link, session.send(GetJobActivity)))
            .collect();
        async {
            let mut jobs = Vec::new();
            for (link, answer) in asked {
                jobs.extend(answer.await.map(|job| (link, job)));
            }
            jobs
        }
    }

    /// Updates the load and the activity that are reported to other daemons.
    fn take_reading(&mut self, context: &mut Context<Self>) {
        context.spawn(wrap_future::<_, Self>(self.ask_sessions()).map(
            |mut jobs, this, context| {
                // Drop the answers of sessions that have ended in the meantime.
                jobs.retain(|(link, _)| this.serving.contains_key(link));
                for (link, job) in jobs {
                    this.input(
                        Input::Running {
                            link,
                            running: running(&job),
                        },
                        context,
                    );
                    this.tracker.record_job(link, job);
                }
                if let Some(activity) = this.tracker.take_reading(reactor_now(), this.waiting.len())
                    && let Some(daemon) = &this.daemon
                {
                    daemon.activity.do_send(OwnActivityChanged(activity));
                }
            },
        ));
    }

    fn measure_store(&self, context: &mut Context<Self>) {
        let asked = wrap_future::<_, Self>(self.deps.inputs.ask(|store| Ok(store.size())));
        context.spawn(asked.map(|size, this, _| this.tracker.record_store_size(size.ok())));
    }
}

fn running(job: &JobActivity) -> u16 {
    job.tests.running.try_into().unwrap_or(u16::MAX)
}

/// Sends a peer the reason for its rejection, and closes its link.
fn refuse(link: &Addr<Link<WorkMessage>>, reason: &str) {
    log::debug!("rejecting a peer: {reason}");
    link.do_send(SendMessage(WorkMessage::Refused {
        reason: reason.into(),
    }));
    link.do_send(CloseLink {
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
            Effect::SendPosition { link, ahead } => {
                if let Some(client) = self.waiting.get(&link) {
                    client
                        .link
                        .do_send(SendMessage(WorkMessage::Queue { ahead }));
                }
            }
            Effect::SendDraining(link) => {
                if let Some(client) = self.waiting.get(&link) {
                    client.link.do_send(SendMessage(WorkMessage::Draining));
                }
            }
            Effect::Drain(on) => self.send_to_sessions(|| session::Input::Drain(on)),
            Effect::Begin(link) => self.begin(link, context),

            Effect::Close { link, reason } => {
                if let Some(client) = self.waiting.remove(&link) {
                    client.link.do_send(CloseLink { reason });
                }
            }
            Effect::OthersWaiting(others) => {
                self.send_to_sessions(|| session::Input::OthersWaiting(others));
            }
            Effect::RefuseSession(link) => {
                self.send_to_session(
                    link,
                    session::Input::Refuse(CloseReason::Distrusted(String::new())),
                );
            }
            Effect::StopSessions(reason) => {
                self.send_to_sessions(|| session::Input::Stop(reason.clone()));
            }
            Effect::Drained => self.watch.send(DaemonEvent::ShutdownRequested),
            Effect::Load(client_load) => {
                if let Some(daemon) = &self.daemon {
                    daemon.load.do_send(client_load);
                }
            }
        }
    }
}

impl Actor for WorkHandler {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_interval(READING_INTERVAL, Self::take_reading);
        context.run_interval(SWEEP_INTERVAL, |this, context| {
            this.deps.inputs.enqueue(InputStore::open_and_sweep);
            this.measure_store(context);
        });
        self.measure_store(context);
    }
}

impl Handler<LinkEventEnvelope<WorkMessage>> for WorkHandler {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(
        &mut self,
        update: LinkEventEnvelope<WorkMessage>,
        context: &mut Self::Context,
    ) -> Self::Result {
        let link = update.link;
        if let Some(session) = self.serving.get(&link) {
            // This was in flight when the link changed owner. A send error means that the session
            // has already stopped.
            return Box::pin(wrap_future(session.send(update)).map(|_, _, _| ()));
        }
        match update.what {
            LinkEvent::Up(up) => {
                let key = up.peer;
                self.waiting.insert(
                    link,
                    LinkedClient {
                        id: link,
                        key,
                        exporter: up.exporter,
                        link: up.link,
                    },
                );
                self.input(Input::Arrived { link, key }, context);
            }

            LinkEvent::Ended(_) => {
                self.waiting.remove(&link);
                self.input(Input::Left(link), context);
            }
            LinkEvent::Message(message) => {
                if let Some(client) = self.waiting.remove(&link) {
                    self.input(Input::Left(link), context);
                    refuse(&client.link, out_of_turn(&message));
                }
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
                if let JobUpdate::Ready(_) = demand {
                    self.input(Input::Ready(link), context);
                    self.measure_store(context);
                }
                self.update_sharing(slot_scheduler::Input::Job(link, demand));
            }
            SessionEvent::Ending(link) => self.input(Input::SessionEnding(link), context),
            SessionEvent::Vacated(link) => {
                self.update_sharing(slot_scheduler::Input::JobEnded(link));
            }
            SessionEvent::Ended {
                link,
                is_clean,
                tests,
            } => {
                self.tracker.job_ended(link, tests);
                self.measure_store(context);
                self.serving.remove(&link);
                if !is_clean {
                    log::error!("a session did not shut down cleanly");
                    self.watch.give_up();
                }
                self.resume_shutdown_if_idle();
                self.input(Input::SessionEnded(link), context);
            }
        }
    }
}

impl Handler<TrustDecision> for WorkHandler {
    type Result = ();

    fn handle(&mut self, decision: TrustDecision, context: &mut Self::Context) {
        if let TrustDecision::Distrusted(key) = decision {
            self.input(Input::Distrusted(key), context);
        }
    }
}

impl Handler<GetClientLoad> for WorkHandler {
    type Result = ResponseActFuture<Self, (ClientLoad, Vec<JobActivity>)>;

    fn handle(&mut self, _: GetClientLoad, _: &mut Self::Context) -> Self::Result {
        Box::pin(
            wrap_future::<_, Self>(self.ask_sessions()).map(|jobs, this, _| {
                let jobs = Vec::from_iter(jobs.into_iter().map(|(_, job)| job));
                let running = jobs.iter().map(running).fold(0, u16::saturating_add);
                (
                    ClientLoad {
                        running,
                        ..this.queue.load()
                    },
                    jobs,
                )
            }),
        )
    }
}

impl Handler<SweepInputs> for WorkHandler {
    type Result = ();

    fn handle(&mut self, _: SweepInputs, _: &mut Self::Context) {
        self.deps.inputs.enqueue(InputStore::open_and_sweep);
    }
}

impl Handler<LocalRunProgress> for WorkHandler {
    type Result = ();

    fn handle(
        &mut self,
        LocalRunProgress(link, progress): LocalRunProgress,
        _: &mut Self::Context,
    ) {
        self.tracker.record_run(link, progress);
    }
}

impl Handler<ClaimedSlotCount> for WorkHandler {
    type Result = ();

    fn handle(&mut self, ClaimedSlotCount(claimed): ClaimedSlotCount, _: &mut Self::Context) {
        self.update_sharing(slot_scheduler::Input::Claimed(claimed));
    }
}

impl Handler<ClaimPermits> for WorkHandler {
    type Result = Vec<u64>;

    fn handle(
        &mut self,
        ClaimPermits(link, tests): ClaimPermits,
        _: &mut Self::Context,
    ) -> Vec<u64> {
        self.update_sharing(slot_scheduler::Input::Local(link, tests));
        self.slot_scheduler.permits(link)
    }
}

impl Handler<SetDraining> for WorkHandler {
    type Result = bool;

    fn handle(&mut self, SetDraining(on): SetDraining, context: &mut Self::Context) -> bool {
        if self.queue.is_leaving() {
            return on;
        }
        log::info!(
            "{}",
            if on {
                "draining"
            } else {
                "accepting tests again"
            }
        );
        self.input(Input::Drain(on), context);
        true
    }
}

impl Handler<DrainAndShutDown> for WorkHandler {
    type Result = Option<Duration>;

    fn handle(&mut self, _: DrainAndShutDown, context: &mut Self::Context) -> Self::Result {
        self.input(Input::Leave, context);
        if self.serving.is_empty() {
            return None;
        }
        let limit = self.deps.settings.drain;
        log::info!("draining for at most {} s", limit.as_secs());
        context.run_later(limit, |this, _| {
            log::info!("draining timed out (work.drain)");
            this.watch.send(DaemonEvent::ShutdownRequested);
        });
        Some(limit)
    }
}

impl Handler<GetPortView> for WorkHandler {
    type Result = Option<PortView>;

    fn handle(&mut self, _: GetPortView, _: &mut Self::Context) -> Self::Result {
        Some(port_view(
            "Work",
            self.daemon.as_ref()?.link_listener.as_ref()?,
        ))
    }
}

impl Handler<StopHandler> for WorkHandler {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(
        &mut self,
        StopHandler { reason }: StopHandler,
        context: &mut Self::Context,
    ) -> Self::Result {
        if let Some(daemon) = &mut self.daemon {
            daemon.link_listener = None;
        }
        self.input(Input::Stop(reason), context);
        let (stopping, over) = oneshot::channel();
        self.stopping = Some(stopping);
        self.resume_shutdown_if_idle();
        let inputs = self.deps.inputs.clone();
        let stopped = async move {
            if tokio::time::timeout(CLEANUP_TIMEOUT, over).await.is_err() {
                log::warn!("a job was not cleaned up in time");
            }
            let closed = inputs.ask(|store| {
                store.close();
                Ok(())
            });
            if let Err(error) = closed.await {
                log::debug!("cannot close the store: {error}");
            }
        };
        Box::pin(wrap_future::<_, Self>(stopped).map(|(), _, context| context.stop()))
    }
}
