//! The actor of a session: the shell of its core.

use std::num::NonZeroUsize;
use std::rc::Rc;
use std::time::Instant;

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message,
    MessageResult, Recipient, ResponseActFuture, SpawnHandle,
};
use flotilla_execution::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId, LeaseResult};
use flotilla_messages::inputs::Pack;
use flotilla_messages::packet::WorkPacket;
use flotilla_messages::port::activity::{JobActivity, Subject};
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::untrusted::{LONG, SHORT, untrusted_text};
use flotilla_messages::{Exit, Fingerprint};
use flotilla_net::link::{Close, KEY_NOT_TRUSTED, Link, LinkEvent, LinkId, LinkNews, SendMessage};
use flotilla_net::trust::TrustedKeys;
use flotilla_os::process::RunId;
use flotilla_os::unix_seconds;
use flotilla_runtime::{CoreActor, Timed, Timer, has_runtime, reactor_now};
use flotilla_sandbox::confine::Confinement;
use flotilla_sandbox::job_process::{JobOwner, JobProcess};

use super::fetch::{FetchRequest, Fetcher, Peers, StopFetch};
use super::input_store::InputStore;
use super::intake::Intake;
use super::job::{Place, host_setup};
use super::messages::{FetchEnded, SessionEvent};
use super::mishaps::Mishaps;
use super::session::{Effect, Input, Session};
use super::settings::WorkSettings;
use super::store_requests::{
    CleanUp, Lack, Laid, LayOut, SaveWorkspace, StoreError, StoredPack, SurveyInputs,
};
use super::upkeep::SuspectWorkspace;

/// Passes an input from the handler to a session's core.
#[derive(Message)]
#[rtype(result = "()")]
pub struct SessionInput(pub Input);

/// Ends a session that has not received anything, and leaves its link alone.
#[derive(Message)]
#[rtype(result = "()")]
pub struct DismissSession;

/// Asks what the job is doing.
#[derive(Message)]
#[rtype(result = "JobActivity")]
pub struct GetJobActivity;

/// The actors and settings that a session uses.
#[derive(Clone)]
pub struct SessionDeps {
    /// The keys whose clients may be served.
    pub trusted: TrustedKeys,
    /// The actor that keeps the inputs on disk.
    pub inputs: Addr<InputStore>,
    /// The settings of the Work port.
    pub settings: Rc<WorkSettings>,
    /// How jobs are confined, or why they are refused.
    pub confinement: Result<Confinement, String>,
    /// Number of tests that run at a time.
    pub jobs: NonZeroUsize,
    /// Where large blobs can be fetched. `None` in a worker.
    pub peers: Option<Peers>,
}

/// The client that a session serves.
pub struct ServedClient {
    /// The id of the client's link.
    pub id: LinkId,
    /// The client's key.
    pub key: Fingerprint,
    /// The client's link.
    pub link: Addr<Link<WorkMessage>>,
}

/// The actor that serves one client, from its turn to its end.
pub struct WorkSession {
    core: Session,
    client: ServedClient,
    deps: SessionDeps,
    handler: Recipient<SessionEvent>,
    packet: Option<Box<WorkPacket>>,
    /// A pack that has arrived and is not yet on its way to the disk.
    arriving: Option<Pack>,
    /// The queue of packs for the store, and the task that empties it; from the first pack on.
    intake: Option<(Intake, SpawnHandle)>,
    job: Option<JobProcess>,
    mishaps: Mishaps,
    /// The suite of the test that started last.
    suite: String,
    /// The actors that fetch blobs from other peers.
    fetchers: Vec<Addr<Fetcher>>,
    /// True once the cleanup has begun.
    ending: bool,
    /// True once the cleanup is complete.
    ended: bool,
    since: Instant,
    timer: Timer,
    effects: Vec<Effect>,
}

impl WorkSession {
    /// Creates the session of the client that is served next.
    pub fn new(
        core: Session,
        client: ServedClient,
        deps: SessionDeps,
        handler: Recipient<SessionEvent>,
    ) -> Self {
        Self {
            core,
            client,
            deps,
            handler,
            packet: None,
            arriving: None,
            intake: None,
            job: None,
            mishaps: Mishaps::default(),
            suite: String::new(),
            fetchers: Vec::new(),
            ending: false,
            ended: false,
            since: reactor_now(),
            timer: Timer::default(),
            effects: Vec::new(),
        }
    }

    /// Logs which key requests what, before any of it is done.
    fn audit(&self, packet: &WorkPacket) {
        let clock = unix_seconds();
        let made = i128::from(clock) - i128::from(packet.issued);
        log::info!(
            target: "work",
            "starting a job of {}: tree {} ({:?}), {} tests so far, for {}, requested {made} s ago by its clock",
            self.client.key, packet.root, untrusted_text(&packet.client_root, SHORT), packet.tests, packet.engine
        );
    }

    fn survey(&mut self, context: &mut Context<Self>) {
        let Some(packet) = &self.packet else { return };
        if let Err(reason) = &self.deps.confinement {
            // Before the client sends its inputs in vain.
            return context.notify(SessionInput(Input::Broken(reason.clone())));
        }
        let survey = SurveyInputs {
            job: self.client.id,
            client: self.client.key,
            root: packet.root,
            offers_all: packet.offers_all,
        };
        let asked = wrap_future::<_, Self>(self.deps.inputs.send(survey));
        context.spawn(asked.map(|answer, this, context| {
            let input = match answer {
                Ok(Ok(Lack::Blobs(missing))) => Input::Surveyed(missing),
                Ok(Ok(Lack::All)) => Input::LacksAll,
                Ok(Err(error)) => broken(&error),
                Err(_) => broken(&StoreError::Stopped),
            };
            this.input(input, context);
        }));
    }

    /// Passes the pack that has just arrived, if any, to the intake. The returned future completes when it has room there.
    fn store(&mut self, context: &mut Context<Self>) -> ResponseActFuture<Self, ()> {
        let Some(pack) = self.arriving.take() else {
            return Box::pin(ready(()));
        };
        let (intake, _) = self.intake.get_or_insert_with(|| {
            let (intake, waiting) = Intake::new();
            let session = context.address();
            let tell = move |stored| match stored {
                Ok(StoredPack { left, large }) => {
                    if !large.is_empty() {
                        session.do_send(SessionInput(Input::AlsoLacks(large)));
                    }
                    session.do_send(SessionInput(Input::Stored { left }));
                }
                Err(error) => session.do_send(SessionInput(broken(&error))),
            };
            let storing = waiting.store(self.client.id, self.deps.inputs.clone(), tell);
            (intake, context.spawn(wrap_future(storing)))
        });
        Box::pin(wrap_future(intake.clone().add(pack)))
    }

    fn lay_out(&mut self, context: &mut Context<Self>) {
        let run = RunId::random();
        // Short, since Node's tests make sockets below it, whose paths have at most 107 bytes.
        let tmp = format!("{:.12}", run.to_string());
        let asked = wrap_future::<_, Self>(self.deps.inputs.send(LayOut {
            job: self.client.id,
            tmp,
        }));
        self.deps.inputs.do_send(SaveWorkspace(self.client.id));
        context.spawn(asked.map(|answer, this, context| match answer {
            Ok(Ok(Laid::Out { root, tmp })) => this.start(run, &Place { root, tmp }, context),
            Ok(Ok(Laid::Lacking)) => this.input(Input::Lacking, context),
            Ok(Err(error)) => this.input(broken(&error), context),
            Err(_) => this.input(broken(&StoreError::Stopped), context),
        }));
    }

    fn start(&mut self, run: RunId, place: &Place, context: &mut Context<Self>) {
        if self.core.is_over() || !has_runtime() {
            return;
        }
        let SessionDeps {
            settings,
            jobs,
            confinement,
            ..
        } = &self.deps;
        let (Some(packet), Ok(confinement)) = (&self.packet, confinement) else {
            return;
        };
        let setup = host_setup(run, packet, place, settings, *jobs, confinement.clone());
        self.mishaps = Mishaps::of(&place.root);
        let session = context.address();
        let owner = JobOwner::new(move |kind| {
            session.do_send(ExecutorEvent {
                executor: ExecutorId(0),
                kind,
            })
        });
        let session = context.address();
        let recalled = move |lease, case| {
            session.do_send(SessionInput(Input::Recalled {
                lease,
                case: Box::new(case),
            }))
        };
        let owner = JobOwner {
            recalled: Box::new(recalled),
            ..owner
        };
        match JobProcess::start(&settings.job_process, &setup, owner) {
            Ok(job) => self.job = Some(job),
            Err(error) => self.input(
                Input::Broken(format!("cannot start a job process: {error}")),
                context,
            ),
        }
    }

    /// Ends what is running. When nothing is left, another client can have its place.
    fn end(&mut self, context: &mut Context<Self>) {
        self.fetchers
            .drain(..)
            .for_each(|fetcher| fetcher.do_send(StopFetch));
        if self.ending {
            return;
        }
        self.ending = true;
        if let Some((_, storing)) = self.intake.take() {
            context.cancel_future(storing);
        }
        if let Some(root) = self.mishaps.suspect() {
            self.deps.inputs.do_send(SuspectWorkspace(root));
        }
        let job = self.job.take();
        let inputs = self.deps.inputs.clone();
        let link = self.client.id;
        let handler = self.handler.clone();
        handler.do_send(SessionEvent::Ending(link));
        let cleaned = async move {
            if let Some(job) = job {
                job.end().await;
            }
            handler.do_send(SessionEvent::Vacated(link));
            inputs.send(CleanUp(link)).await.is_ok()
        };
        context.spawn(
            wrap_future::<_, Self>(cleaned).map(|cleaned, this, context| {
                this.ended = cleaned;
                context.stop();
            }),
        );
    }
}

/// Whether a test ended by a signal with which jobs are ended, or as a shell does whose command got one.
fn was_killed(result: &LeaseResult) -> bool {
    let LeaseResult::Judged(judged) = result else {
        return false;
    };
    let output = &judged.run.output;
    !output.timed_out && matches!(output.exit, Exit::Signal(9 | 15) | Exit::Code(137 | 143))
}

fn broken(error: &StoreError) -> Input {
    match error {
        StoreError::Crowded => Input::Stop(error.to_string()),
        _ => Input::Broken(error.to_string()),
    }
}

impl Timed for WorkSession {
    fn timer(&mut self) -> &mut Timer {
        &mut self.timer
    }

    fn due(&self) -> Option<Instant> {
        self.core.deadline()
    }

    fn on_time(&mut self, context: &mut Context<Self>) {
        self.input(Input::Time, context);
    }
}

impl CoreActor for WorkSession {
    type Input = Input;
    type Effect = Effect;

    fn effects(&mut self) -> &mut Vec<Effect> {
        &mut self.effects
    }

    fn step(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        self.core.handle(now, input, effects);
    }

    fn after_input(&mut self, context: &mut Context<Self>) {
        self.set_timer(context);
    }

    fn perform(&mut self, effect: Effect, context: &mut Context<Self>) {
        match effect {
            // The credit limits how much may wait to be sent; a link that exceeds its own limit ends.
            Effect::Send(message) => self.client.link.do_send(SendMessage(message)),
            Effect::Admitted(packet) => {
                self.audit(&packet);
                self.packet = Some(packet);
            }
            Effect::Survey => self.survey(context),
            Effect::Store(pack) => self.arriving = Some(pack),
            Effect::Fetch {
                blobs,
                holder,
                ticket,
            } => {
                let SessionDeps {
                    inputs,
                    peers: Some(peers),
                    settings,
                    ..
                } = &self.deps
                else {
                    return context.notify(SessionInput(Input::Refuse(
                        "a worker knows no other peers".into(),
                    )));
                };
                let job = self.client.id;
                let client = self.client.key;
                let patience = settings.patience.piece;
                let request = FetchRequest {
                    job,
                    client,
                    blobs,
                    holder,
                    ticket,
                    patience,
                };
                let ended = context.address().recipient();
                self.fetchers
                    .push(Fetcher::start(request, peers, inputs.clone(), ended));
            }
            Effect::Prepare => self.lay_out(context),
            Effect::Demand(demand) => self
                .handler
                .do_send(SessionEvent::Demand(self.client.id, demand)),
            Effect::Run(lease) => {
                if let Some(job) = &self.job {
                    // The session's credit limits the number of leases.
                    let urgent = lease.case.is_awaited();
                    job.run(*lease, urgent);
                }
            }
            Effect::Withdraw(leases) => {
                if let Some(job) = &self.job {
                    job.withdraw(leases);
                }
            }
            Effect::Recall => self.job.iter().for_each(JobProcess::recall),
            Effect::Close(reason) => self.client.link.do_send(Close { reason }),
            Effect::Over(reason) => {
                let done = self.core.done();
                log::info!(
                    target: "work",
                    "finished the job of {}: {:?}; {} tests ran, {} of them with unexpected results, {} did not, in {:.1} s",
                    self.client.key, untrusted_text(reason, LONG), done.ran, done.unexpected, done.others, self.since.elapsed().as_secs_f32()
                );
                self.end(context);
            }
        }
    }
}

impl Actor for WorkSession {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.set_timer(context);
    }
}

impl Drop for WorkSession {
    /// Notifies the handler, however the session ends.
    fn drop(&mut self) {
        self.handler.do_send(SessionEvent::Ended {
            link: self.client.id,
            in_order: self.ended,
            tests: self.core.tally(),
        });
    }
}

impl Handler<LinkNews<WorkMessage>> for WorkSession {
    type Result = ResponseActFuture<Self, ()>;

    /// The returned future completes when the message is handled; for a pack, when it waits to be stored. The
    /// link reads nothing more from the client before that.
    fn handle(&mut self, news: LinkNews<WorkMessage>, context: &mut Self::Context) -> Self::Result {
        match news.what {
            // The link checked the key when it passed the message on, but trust may have been withdrawn since.
            LinkEvent::Message(_) if !self.deps.trusted.contains(self.client.key) => {
                self.input(Input::Refuse(KEY_NOT_TRUSTED.into()), context);
            }
            LinkEvent::Message(message) => {
                self.input(Input::Said(message), context);
                return self.store(context);
            }
            LinkEvent::Ended(end) => self.input(Input::LinkEnded(end.to_string()), context),
            // The handler has already received `Up`.
            LinkEvent::Up(_) | LinkEvent::Suspected | LinkEvent::Recovered => {}
        }
        Box::pin(ready(()))
    }
}

impl Handler<FetchEnded> for WorkSession {
    type Result = ();

    fn handle(&mut self, FetchEnded { left, missing }: FetchEnded, context: &mut Self::Context) {
        self.input(Input::Fetched { left, missing }, context);
    }
}

impl Handler<SessionInput> for WorkSession {
    type Result = ();

    fn handle(&mut self, SessionInput(input): SessionInput, context: &mut Self::Context) {
        self.input(input, context);
    }
}

impl Handler<DismissSession> for WorkSession {
    type Result = ();

    fn handle(&mut self, _: DismissSession, context: &mut Self::Context) {
        self.ended = true;
        context.stop();
    }
}

impl Handler<GetJobActivity> for WorkSession {
    type Result = MessageResult<GetJobActivity>;

    fn handle(&mut self, _: GetJobActivity, _: &mut Self::Context) -> Self::Result {
        let root = self
            .packet
            .as_ref()
            .map_or("", |packet| &packet.client_root);
        MessageResult(JobActivity {
            client: self.client.key,
            subject: Subject::new(root, &self.suite),
            stage: self.core.stage(),
            tests: self.core.tally(),
        })
    }
}

impl Handler<ExecutorEvent> for WorkSession {
    type Result = ();

    fn handle(
        &mut self,
        ExecutorEvent { kind: what, .. }: ExecutorEvent,
        context: &mut Self::Context,
    ) {
        self.mishaps.note(self.client.key, &what);
        let input = match what {
            ExecutorEventKind::Started { lease, name, .. } => {
                self.suite.clone_from(&name.suite);
                Input::Started {
                    lease: lease.0,
                    name,
                }
            }
            // Only runs and their proxies emit these events.
            ExecutorEventKind::Queued { .. }
            | ExecutorEventKind::Slots(_)
            | ExecutorEventKind::IsolatesSerial => return,
            ExecutorEventKind::Finished { lease, ending }
                if !self.deps.settings.hold_killed.is_zero() && was_killed(&ending) =>
            {
                let finished = SessionInput(Input::Finished {
                    lease: lease.0,
                    ending,
                });
                context.notify_later(finished, self.deps.settings.hold_killed);
                return;
            }
            ExecutorEventKind::Finished { lease, ending } => Input::Finished {
                lease: lease.0,
                ending,
            },
            ExecutorEventKind::Lost { reason } => Input::Broken(reason),
            ExecutorEventKind::Died { reason, .. } => Input::JobDied(reason),
            ExecutorEventKind::Ready { .. } => Input::Prepared,
            ExecutorEventKind::Suspected | ExecutorEventKind::Recovered => return,
        };
        self.input(input, context);
    }
}
