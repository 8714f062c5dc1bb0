//! The actor that drives one client's [`SessionCore`]. It lays out the workspace, spawns the confined
//! job process, and cleans up after both.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message,
    MessageResult, Recipient, ResponseActFuture, SpawnHandle,
};
use flotilla_messages::inputs::{BlobPack, DeltaPiece};
use flotilla_messages::packet::{EngineSpec, NativeEngine, WorkPacket};
use flotilla_messages::port::activity::{JobActivity, MAX_LISTED, RunDescription};
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::untrusted::{LONG, SHORT, untrusted_text};
use flotilla_messages::wire::CloseReason;
use flotilla_messages::{ConfinementLevel, Fingerprint, Outcome, ProcessExit, TestName};
use flotilla_net::link::{CloseLink, LinkEvent, LinkEventEnvelope, SendMessage};
use flotilla_net::trust::TrustedKeys;
use flotilla_os::process::RunId;
use flotilla_os::unix_seconds;
use flotilla_pool::environment::guest_environment;
use flotilla_pool::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId, LeaseId, LeaseResult};
use flotilla_pool::pool::ClientPathMap;
use flotilla_runtime::{CoreActor, HasDeadline, Timer, has_runtime, reactor_now};
use flotilla_sandbox::conditions;
use flotilla_sandbox::confine::{ConfinementPolicy, PathAlias};
use flotilla_sandbox::job_process::{
    BestConfinement, JobEventHandlers, JobProcess, JobSetup, detect,
};
use flotilla_store::engine::{differing_libraries, missing_loader};
use flotilla_store::workspace::Workspace;

use super::input_store::{JobDirs, MissingInputs, PackStoreResult, StoreError, StoreThread};
use super::pack_queue::PackSender;
use super::session::{Effect, Input, SessionCore};
use super::settings::WorkSettings;
use super::{LinkedClient, SessionEvent};

/// Requests the job's current activity.
#[derive(Message)]
#[rtype(result = "JobActivity")]
pub struct GetJobActivity;

/// The actors and settings that a session uses.
pub struct SessionDependencies {
    /// The keys whose clients may be served.
    pub trusted: TrustedKeys,
    /// The thread that stores the inputs on disk.
    pub inputs: StoreThread,
    /// The settings of the Work port.
    pub settings: WorkSettings,
    /// How jobs are confined, or why they are rejected.
    pub confinement: Result<ConfinementPolicy, ConfinementError>,
    /// Number of tests that run concurrently.
    pub slots: NonZeroUsize,
}

/// The actor that serves one client, from the time it leaves the queue until its job is cleaned up.
pub struct WorkSession {
    core: SessionCore,
    client: LinkedClient,
    deps: Rc<SessionDependencies>,
    handler: Recipient<SessionEvent>,
    packet: Option<Box<WorkPacket>>,
    /// Received data that has not been passed to the store yet.
    arriving: Option<IncomingBlobs>,
    /// The queue of packs for the store, and the task that drains it. Created when the first pack
    /// arrives.
    intake: Option<(PackSender, SpawnHandle)>,
    job: Option<JobProcess>,
    failures: Failures,
    /// The first [`MAX_LISTED`] suites whose tests have started.
    suites: BTreeSet<String>,
    cleanup: Cleanup,
    since: Instant,
    timer: Timer,
    effects: Vec<Effect>,
}

/// How far the job's processes and files have been removed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cleanup {
    NotStarted,
    Started,
    Complete,
}

/// A message with the content of blobs.
enum IncomingBlobs {
    Pack(BlobPack),
    Difference(DeltaPiece),
}

impl WorkSession {
    /// Creates the session of the client that is served next.
    pub(super) fn new(
        core: SessionCore,
        client: LinkedClient,
        deps: Rc<SessionDependencies>,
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
            failures: Failures::default(),
            suites: BTreeSet::new(),
            cleanup: Cleanup::NotStarted,
            since: reactor_now(),
            timer: Timer::default(),
            effects: Vec::new(),
        }
    }

    /// Writes an audit log line with the client's key and request, before any work is done.
    fn audit(&self, packet: &WorkPacket) {
        let clock = unix_seconds();
        let age = i128::from(clock) - i128::from(packet.issued);
        log::info!(
            "starting a job of {}: tree {} ({:?}), {} tests so far, for {}, requested {age} s ago by its clock",
            self.client.key,
            packet.root,
            untrusted_text(&packet.client_root, SHORT),
            packet.tests,
            packet.engine
        );
    }

    /// Tells the client how this machine differs from its own.
    fn send_caveats(&self, packet: &WorkPacket) {
        let mut caveats = conditions::unmet(&packet.conditions);
        if let EngineSpec::Native(native) = &packet.engine {
            caveats.extend(differing_libraries(native));
        }
        for caveat in caveats {
            self.client
                .link
                .do_send(SendMessage(WorkMessage::Caveat(caveat)));
        }
    }

    fn scan_inputs(&mut self, context: &mut Context<Self>) {
        let Some(packet) = &mut self.packet else {
            return;
        };
        if let Err(reason) = &self.deps.confinement {
            // Fail now, before the client wastes time sending its inputs.
            context.notify(Input::Broken(format!("{reason}; see `peerd status` there")));
            return;
        }
        if let EngineSpec::Native(native) = &packet.engine
            && let Some(reason) = missing_loader(&native.loaders)
        {
            context.notify(Input::Broken(reason));
            return;
        }
        let LinkedClient { id, key, .. } = self.client;
        let WorkPacket {
            root, offers_all, ..
        } = **packet;
        // The bases are looked up only in the first round.
        let bases = std::mem::take(&mut packet.bases);
        let asked = self.deps.inputs.ask(move |store| {
            let lack = store.scan(id, key, root, offers_all)?;
            Ok((lack, store.accept_bases(id, &bases)?))
        });
        context.spawn(wrap_future::<_, Self>(asked).map(|answer, this, context| {
            let input = match answer {
                Ok((MissingInputs::Blobs(missing), bases)) => {
                    if !bases.is_empty() {
                        this.perform(Effect::Send(WorkMessage::Bases(bases)), context);
                    }
                    Input::Scanned(missing)
                }
                Ok((MissingInputs::All, _)) => Input::AllMissing,
                Err(error) => input_for_error(&error),
            };
            this.input(input, context);
        }));
    }

    /// Passes any received data on to the store. The returned future completes once the pack is
    /// enqueued, or the piece of a difference is stored.
    fn store(&mut self, context: &mut Context<Self>) -> ResponseActFuture<Self, ()> {
        let id = self.client.id;
        match self.arriving.take() {
            None => Box::pin(ready(())),
            Some(IncomingBlobs::Pack(pack)) => {
                let (intake, _) = self.intake.get_or_insert_with(|| {
                    let (intake, waiting) = PackSender::new();
                    let session = context.address();
                    let on_stored = move |stored| report_stored(&session, stored);
                    let storing = waiting.store(id, self.deps.inputs.clone(), on_stored);
                    (intake, context.spawn(wrap_future(storing)))
                });
                Box::pin(wrap_future(intake.clone().add(pack)))
            }
            Some(IncomingBlobs::Difference(piece)) => {
                let session = context.address();
                let put = self
                    .deps
                    .inputs
                    .ask(move |store| store.put_difference(id, &piece));
                Box::pin(wrap_future(
                    async move { report_stored(&session, put.await) },
                ))
            }
        }
    }

    fn lay_out(&mut self, context: &mut Context<Self>) {
        let run = RunId::random();
        // Keep the name short: Node's tests create sockets in this directory, and socket paths are
        // limited to 107 bytes.
        let tmp = format!("{:.12}", run.to_string());
        let id = self.client.id;
        let asked = self.deps.inputs.ask(move |store| store.lay_out(id, &tmp));
        self.deps
            .inputs
            .enqueue(move |store| store.save_workspace(id));
        context.spawn(
            wrap_future::<_, Self>(asked).map(|answer, this, context| match answer {
                Ok(Some(job_dirs)) => this.start_job_process(run, &job_dirs, context),
                Ok(None) => this.input(Input::Lacking, context),
                Err(error) => this.input(input_for_error(&error), context),
            }),
        );
    }

    fn start_job_process(&mut self, run: RunId, job_dirs: &JobDirs, context: &mut Context<Self>) {
        if self.core.is_over() || !has_runtime() {
            return;
        }
        let SessionDependencies {
            settings,
            slots,
            confinement,
            ..
        } = &*self.deps;
        let (Some(packet), Ok(confinement)) = (&self.packet, confinement) else {
            return;
        };
        let setup = job_setup(run, packet, job_dirs, settings, *slots, confinement.clone());
        self.failures.root = Some(job_dirs.root.clone());
        let session = context.address();
        let owner = JobEventHandlers::new(move |kind| {
            session.do_send(ExecutorEvent {
                executor: ExecutorId(0),
                kind,
            });
        });
        let session = context.address();
        let reclaimed = move |lease, case| {
            session.do_send(Input::Reclaimed {
                lease,
                case: Box::new(case),
            });
        };
        let owner = JobEventHandlers {
            reclaimed: Box::new(reclaimed),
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

    /// Stops the job and cleans up after it. Another client can then be served in its place.
    fn end(&mut self, context: &mut Context<Self>) {
        if self.cleanup != Cleanup::NotStarted {
            return;
        }
        self.cleanup = Cleanup::Started;
        if let Some((_, storing)) = self.intake.take() {
            context.cancel_future(storing);
        }
        if let Some(root) = self.failures.suspect_workspace() {
            // Mark the workspace, so that it is verified before it is reused.
            self.deps.inputs.enqueue(move |_| {
                if let Err(error) = Workspace::mark_suspect(&root) {
                    log::warn!("{error}");
                }
            });
        }
        let job = self.job.take();
        let inputs = self.deps.inputs.clone();
        let link = self.client.id;
        let handler = self.handler.clone();
        handler.do_send(SessionEvent::Ending(link));
        // The slots are released as soon as the processes have exited. The client's place is
        // released only once the workspace is clean and this actor is dropped.
        let cleaned = async move {
            if let Some(job) = job {
                job.kill_and_wait().await;
            }
            handler.do_send(SessionEvent::Vacated(link));
            let cleaned = inputs.ask(move |store| {
                store.clean_up(link);
                Ok(())
            });
            cleaned.await.is_ok()
        };
        context.spawn(
            wrap_future::<_, Self>(cleaned).map(|cleaned, this, context| {
                if cleaned {
                    this.cleanup = Cleanup::Complete;
                }
                context.stop();
            }),
        );
    }
}

/// Whether a test was killed by SIGKILL or SIGTERM, or exited with the code that a shell reports
/// for these signals.
fn was_killed(result: &LeaseResult) -> bool {
    let LeaseResult::Judged(judged) = result else {
        return false;
    };
    let output = &judged.run.output;
    !output.timed_out
        && matches!(
            output.exit,
            ProcessExit::Signal(9 | 15) | ProcessExit::Code(137 | 143)
        )
}

fn report_stored(session: &Addr<WorkSession>, stored: Result<PackStoreResult, StoreError>) {
    match stored {
        Ok(PackStoreResult { left, unpatched }) => {
            if let Some(blob) = unpatched {
                session.do_send(Input::PatchFailed(blob));
            }
            session.do_send(Input::Stored { left });
        }
        Err(error) => session.do_send(input_for_error(&error)),
    }
}

fn input_for_error(error: &StoreError) -> Input {
    match error {
        StoreError::Crowded => Input::Stop(error.to_string().into()),
        _ if error.is_about_size() => Input::Refuse(CloseReason::InputsTooLarge(error.to_string())),
        _ if error.is_about_disk() => Input::Refuse(CloseReason::StoreUnusable(error.to_string())),
        _ => Input::Broken(error.to_string()),
    }
}

impl HasDeadline for WorkSession {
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
            // The credit bounds the send queue. A link that exceeds its own limit is closed.
            Effect::Send(message) => self.client.link.do_send(SendMessage(message)),
            Effect::Admitted(packet) => {
                self.audit(&packet);
                self.send_caveats(&packet);
                self.packet = Some(packet);
            }
            Effect::Scan => self.scan_inputs(context),
            Effect::Store(pack) => self.arriving = Some(IncomingBlobs::Pack(pack)),
            Effect::Patch(piece) => self.arriving = Some(IncomingBlobs::Difference(piece)),
            Effect::Prepare => self.lay_out(context),
            Effect::Demand(demand) => self
                .handler
                .do_send(SessionEvent::Demand(self.client.id, demand)),
            Effect::Run(lease) => {
                if let Some(job) = &self.job {
                    // The session's credit limits the number of leases.
                    let urgent = lease.case.is_urgent();
                    job.run(*lease, urgent);
                }
            }
            Effect::Withdraw(leases) => {
                if let Some(job) = &self.job {
                    job.withdraw(leases);
                }
            }
            Effect::Reclaim => {
                if let Some(job) = &self.job {
                    job.reclaim();
                }
            }
            Effect::Close(reason) => self.client.link.do_send(CloseLink { reason }),
            Effect::Over(reason) => {
                let done = self.core.lease_counts();
                log::info!(
                    "finished the job of {}: {:?}; {} tests ran, {} of them with unexpected results, and {} were not run; it took {:.1} s",
                    self.client.key,
                    untrusted_text(reason, LONG),
                    done.ran,
                    done.unexpected,
                    done.others,
                    self.since.elapsed().as_secs_f32()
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
            is_clean: self.cleanup == Cleanup::Complete,
            tests: self.core.tally(),
        });
    }
}

impl Handler<LinkEventEnvelope<WorkMessage>> for WorkSession {
    type Result = ResponseActFuture<Self, ()>;

    /// The returned future completes once the message is handled or, for a pack, enqueued. The link
    /// reads nothing more from the client until then.
    fn handle(
        &mut self,
        update: LinkEventEnvelope<WorkMessage>,
        context: &mut Self::Context,
    ) -> Self::Result {
        match update.what {
            // The link checked the key when it passed the message on, but trust may have been
            // withdrawn since.
            LinkEvent::Message(_) if !self.deps.trusted.contains(self.client.key) => {
                self.input(
                    Input::Refuse(CloseReason::Distrusted(String::new())),
                    context,
                );
            }
            LinkEvent::Message(message) => {
                self.input(Input::ClientMessage(message), context);
                return self.store(context);
            }
            LinkEvent::Ended(end) => self.input(Input::LinkEnded(end.to_string()), context),
            // The handler has already received `Up`.
            LinkEvent::Up(_) | LinkEvent::Suspected | LinkEvent::Recovered => {}
        }
        Box::pin(ready(()))
    }
}

impl Handler<Input> for WorkSession {
    type Result = ();

    fn handle(&mut self, input: Input, context: &mut Self::Context) {
        self.input(input, context);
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
            subject: RunDescription::of_suites(root, self.suites.iter().map(String::as_str)),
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
        self.failures.note(self.client.key, &what);
        let input = match what {
            ExecutorEventKind::Started { lease, name, .. } => {
                if self.suites.len() < MAX_LISTED && !self.suites.contains(&name.suite) {
                    self.suites.insert(name.suite.clone());
                }
                Input::Started {
                    lease: lease.0,
                    name,
                }
            }
            // Only runs and their proxies emit these events.
            ExecutorEventKind::Queued { .. }
            | ExecutorEventKind::Preparing(_)
            | ExecutorEventKind::Slots(_)
            | ExecutorEventKind::IsolatesSerial
            | ExecutorEventKind::Drained
            | ExecutorEventKind::BaselineTried(_) => return,
            ExecutorEventKind::Finished { lease, ending } => {
                let hold = self.deps.settings.hold_killed;
                let is_held = !hold.is_zero() && was_killed(&ending);
                let finished = Input::Finished {
                    lease: lease.0,
                    ending,
                };
                if is_held {
                    context.notify_later(finished, hold);
                    return;
                }
                finished
            }
            ExecutorEventKind::Lost { reason } => Input::Broken(reason),
            ExecutorEventKind::EngineFailed { reason } => {
                Input::Refuse(CloseReason::EngineFails(reason))
            }
            ExecutorEventKind::Died { reason } => Input::JobDied(reason),
            ExecutorEventKind::Ready { .. } => Input::Prepared,
            ExecutorEventKind::Suspected | ExecutorEventKind::Recovered => return,
        };
        self.input(input, context);
    }
}

/// The maximum number of failed tests to log per job, since they usually all fail for the same
/// reason.
const MAX_LOGGED: usize = 10;

/// The failures in a job, collected from the events of its job process.
#[derive(Debug, Default)]
struct Failures {
    /// The root of the job's workspace, once it is laid out.
    root: Option<PathBuf>,
    /// Whether damage in the workspace could explain some result.
    may_be_damaged: bool,
    /// The tests whose process is starting or running.
    started: BTreeMap<LeaseId, TestName>,
    logged: usize,
}

impl Failures {
    /// Records an event from this client's job, and logs any test that could not be run.
    fn note(&mut self, client: Fingerprint, event: &ExecutorEventKind) {
        match event {
            ExecutorEventKind::Started { lease, name, .. } => {
                self.started.insert(*lease, name.clone());
            }
            ExecutorEventKind::Finished { lease, ending } => {
                self.may_be_damaged |= may_be_workspace_damage(ending);
                let name = self.started.remove(lease);
                match ending {
                    LeaseResult::Failed(failed) => {
                        self.log(client, Some(&failed.name), &failed.reason);
                    }
                    LeaseResult::ExecutorError { reason } => {
                        self.log(client, name.as_ref(), reason);
                    }
                    _ => {}
                }
            }
            // A damaged engine fails as early as its probe, before any test has a result.
            ExecutorEventKind::Lost { .. }
            | ExecutorEventKind::EngineFailed { .. }
            | ExecutorEventKind::Died { .. } => {
                self.may_be_damaged = true;
            }
            _ => {}
        }
    }

    /// Logs a test that could not be run. `name` is `None` if the failure happened before the
    /// test's process started, for example in a setup command.
    fn log(&mut self, client: Fingerprint, name: Option<&TestName>, reason: &str) {
        if self.logged == MAX_LOGGED {
            return;
        }
        self.logged += 1;
        let name = name.map_or_else(
            || "a test".to_owned(),
            |name| untrusted_text(name.to_string(), SHORT),
        );
        let suffix = if self.logged == MAX_LOGGED {
            "; additional failures in this job are counted but not logged"
        } else {
            ""
        };
        log::warn!(
            "cannot run {name} for {client}: {}{suffix}",
            untrusted_text(reason, LONG)
        );
    }

    /// Returns the root of the workspace, if damage to it could explain the failures.
    fn suspect_workspace(&self) -> Option<PathBuf> {
        if self.may_be_damaged {
            self.root.clone()
        } else {
            None
        }
    }
}

/// Whether a damaged workspace could have caused this result. This is decided without the client,
/// since a client that runs no tests itself cannot tell.
fn may_be_workspace_damage(ending: &LeaseResult) -> bool {
    match ending {
        LeaseResult::Withdrawn => false,
        LeaseResult::Judged(judged) if judged.case.retires_engines => false,
        LeaseResult::Judged(judged) if judged.run.judgement.outcome == Outcome::Skip => true,
        _ => ending.as_expected() != Some(true),
    }
}

/// Why this machine cannot run tests for other machines.
#[derive(Debug, thiserror::Error)]
pub enum ConfinementError {
    /// The path of the home directory cannot be made absolute.
    #[error("cannot find the home directory: {0}")]
    Home(#[source] io::Error),
    /// The smoke test of the job process failed.
    #[error("{source} (work.confine is {})", least.map_or("unset".into(), |least| format!("\"{least}\"")))]
    SmokeTestFailed {
        /// The underlying error.
        source: Box<dyn Error + Send + Sync>,
        /// The minimum confinement that the settings require, unless that is the default.
        least: Option<ConfinementLevel>,
    },
}

/// Detects the best confinement for the jobs of a daemon with this home directory, whose tests run
/// as `user`.
///
/// # Errors
/// Returns a [`ConfinementError`] if the confinement that the settings require is not available.
pub async fn detect_confinement(
    home: &Path,
    settings: &WorkSettings,
    user: Option<u32>,
) -> Result<BestConfinement, ConfinementError> {
    let home = std::path::absolute(home).map_err(ConfinementError::Home)?;
    // The built-in shell is this program itself, so tests must be able to read its executable.
    let read: Vec<_> = settings.builtin.iter().take(1).cloned().collect();
    let least = ConfinementPolicy {
        level: settings.confine,
        must_block_signals: settings.must_block_signals,
        network: settings.network,
        // The smoke test runs no real test. The home directory stands in for the workspaces, which
        // tests must be able to reach.
        read: read.iter().cloned().chain([home.clone().into()]).collect(),
        hide: std::env::home_dir()
            .into_iter()
            .chain([home])
            .map(Into::into)
            .collect(),
        user,
        ..ConfinementPolicy::full()
    };
    match detect(&settings.job_process, least).await {
        Ok(best) => Ok(BestConfinement {
            confinement: ConfinementPolicy {
                read,
                ..best.confinement
            },
            ..best
        }),
        Err(why) => Err(ConfinementError::SmokeTestFailed {
            source: why.into(),
            least: (!settings.must_block_signals).then_some(settings.confine),
        }),
    }
}

/// Returns the setup of the job process for this packet.
pub fn job_setup(
    run: RunId,
    packet: &WorkPacket,
    job_dirs: &JobDirs,
    settings: &WorkSettings,
    slots: NonZeroUsize,
    confinement: ConfinementPolicy,
) -> JobSetup {
    let native = match &packet.engine {
        EngineSpec::Native(native) => Some(native),
        EngineSpec::Builtin => None,
    };
    let (env, left_out) = guest_environment(
        &job_dirs.root,
        &job_dirs.tmp,
        &packet.engine,
        &packet.env,
        &settings.env,
    );
    if !left_out.is_empty() {
        log::info!(
            "environment variables not passed on: {}",
            untrusted_text(left_out.join(" "), SHORT)
        );
    }
    let elsewhere = native.map_or(&[][..], |native| &native.elsewhere);
    let write = vec![job_dirs.root.clone().into(), job_dirs.tmp.clone().into()];
    // Build systems compile the project's absolute path into tests, so make the client's paths lead
    // to the job's workspace.
    let client_paths = [&packet.client_root]
        .into_iter()
        .chain(&packet.logical_root);
    let workspace_aliases = Vec::from_iter(client_paths.map(|path| PathAlias {
        link: path.into(),
        target: job_dirs.root.clone().into(),
    }));
    JobSetup {
        run,
        limits: Some(settings.limits.clone()),
        jobs: slots,
        root: job_dirs.root.clone().into(),
        // Removed together with the job's other temporary files.
        scratch: job_dirs.tmp.join("flo").into(),
        env,
        conditions: packet.conditions.clone(),
        builtin: settings.builtin.clone(),
        exec: packet.exec.bounded_for_guest(),
        client: Some(ClientPathMap::new(
            &job_dirs.root,
            &job_dirs.tmp,
            &packet.client_root,
            elsewhere,
        )),
        native: native.cloned().unwrap_or_else(NativeEngine::here),
        ..JobSetup::bare(ConfinementPolicy {
            write,
            workspace_aliases,
            ..confinement
        })
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::packet::ExternalDir;

    use super::*;

    #[test]
    fn an_engine_outside_the_tree_has_the_clients_path() {
        let job_dirs = JobDirs {
            root: "/w/root".into(),
            tmp: "/w/tmp".into(),
        };
        let elsewhere = [ExternalDir {
            place: ".flotilla/engine/0".into(),
            path: "/opt".into(),
        }];
        let client = ClientPathMap::new(&job_dirs.root, &job_dirs.tmp, "/home/ada/v8", &elsewhere);
        let told =
            client.rewrite_text("/w/root/.flotilla/engine/0/qjs /w/root/a.js /w/tmp/x".into());
        assert_eq!(told, "/opt/qjs /home/ada/v8/a.js $TMPDIR/x");
    }
}
