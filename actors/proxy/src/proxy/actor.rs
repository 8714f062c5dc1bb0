//! The actor that wraps a proxy's core and performs its I/O.
//!
//! A [`PeerProxy`] serves a single connection, so a peer that reconnects gets a new one:
//!
//! 1. It dials a daemon, launches a worker or starts a gateway.
//! 2. It sends the signed work packet, and then the inputs that the peer lacks.
//! 3. Once the peer is ready, it sends [`AddExecutor`] to the scheduler. From then on it forwards each
//!    [`ExecutorOrder`] to the peer, and each result to the scheduler.
//! 4. When the peer fails or leaves, or the run ends, it closes the connection and reports
//!    [`ProxyEventKind::Over`] to its owner, which decides whether to try again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, SpawnHandle,
    WrapFuture,
};
use flotilla_messages::case::is_passed_on;
use flotilla_messages::inputs::Digest;
use flotilla_messages::packet::{EngineSpec, WorkPacket};
use flotilla_messages::port::work::{SystemDifference, WorkMessage};
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::wire::{CloseReason, Hello};
use flotilla_messages::{ChangedInputs, ConfinementLevel, ExecutionPlace, Fingerprint, TestCase};
use flotilla_net::link::{
    CloseLink, Link, LinkEvent, LinkEventEnvelope, SendMessage, WaitForSendQueue,
};
use flotilla_net::trust::identity::Identity;
use flotilla_pool::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, ExecutorOrder, LeaseId, LeaseResult,
};
use flotilla_runtime::{CoreActor, reactor_now, run_later};
use flotilla_scheduler::AddExecutor;
use flotilla_store::inputs::SendError;
use tokio::sync::mpsc;

use super::cases::{BuildCases, BuiltCase, BuiltCases, relocate, relocate_programs};
use super::core::{Effect, Input, ProxyCore, ProxyEnd};
use super::gateway::{GatewayEvent, GatewayJob};
use super::job::{InputScan, JobInputs, JobSettings};
use super::messages::{KeyDistrusted, ProxyEvent, ProxyEventKind, StopProxy};
use super::packing::{BlobMessage, PeerPacker};
use super::size_advice::size_advice;
use super::stall::TICK;
use super::system_differences::{DifferenceConsequence, DifferencePolicy, PeerRequirements};
use super::target::{PeerTarget, PeerTransport};
use super::transfer::{self, InputTransfer};
use super::waiting_peers::{self, MAX_TURN, PeerQueueTicket};
use crate::launch::WorkerLaunchMethod;

/// Time for the link to send its last messages after the proxy has ended.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Packing pauses while this many bytes are queued for sending.
const MAX_QUEUED_BYTES: usize = 1 << 20;

/// The actor that talks to one peer on behalf of the scheduler.
pub struct PeerProxy {
    executor: ExecutorId,
    target: PeerTarget,
    job: Rc<JobSettings>,
    scan: Rc<InputScan>,
    /// The inputs for the peer's platform, once that is known.
    inputs: Rc<JobInputs>,
    core: ProxyCore,
    connection: Connection,
    /// Set once a link to a daemon is up. Workers and gateways have no key.
    daemon_link: Option<LinkIdentity>,
    /// The number of job slots that the peer announced in its `Hello`.
    slots: usize,
    transfer: InputTransfer,
    peer_packer: PeerPacker,
    ticket: PeerQueueTicket,
    /// The changed files that each lease's result will depend on.
    changed: BTreeMap<LeaseId, ChangedInputs>,
    /// The suites that the peer does not get, because it lacks their locale.
    kept_suites: BTreeSet<String>,
    /// Whether a difference keeps the builds that this machine can run off the peer.
    has_difference: bool,
    begun: tokio::time::Instant,
    effects: Vec<Effect>,
}

/// How a proxy exchanges messages with its peer.
enum Connection {
    /// There is no connection yet, or it has ended.
    Closed,
    /// This task is starting a worker.
    Launching(SpawnHandle),
    /// The link to a daemon or a worker.
    Link(Addr<Link<WorkMessage>>),
    /// The channel to a gateway. Dropping it ends the gateway's job.
    Gateway(mpsc::UnboundedSender<WorkMessage>),
}

/// What a work packet is bound to, so that it cannot be replayed on another link.
#[derive(Clone, Copy)]
struct LinkIdentity {
    /// The peer's key.
    key: Fingerprint,
    /// The TLS exporter value of the connection.
    exporter: [u8; 32],
}

impl LinkIdentity {
    /// The identity of a worker or a gateway.
    fn anonymous() -> Self {
        Self {
            key: Identity::anonymous().fingerprint(),
            exporter: [0; 32],
        }
    }
}

impl PeerProxy {
    /// Creates a proxy for this peer. It dials or starts the peer when it is started.
    pub(crate) fn new(
        executor: ExecutorId,
        target: PeerTarget,
        job: Rc<JobSettings>,
        scan: Rc<InputScan>,
    ) -> Self {
        let trees = scan
            .others
            .iter()
            .chain([&scan.first])
            .map(|inputs| &inputs.tree);
        let blob_count = trees
            .map(|tree| tree.files.len() + tree.directories.len())
            .sum();
        let port = target
            .transport
            .address()
            .map_or(0, |address| address.port());
        let core = ProxyCore::new(
            blob_count,
            job.packet.exec.keep_passing_output,
            port,
            job.limits,
        );
        Self {
            executor,
            target,
            job,
            inputs: Rc::clone(&scan.first),
            scan,
            core,
            connection: Connection::Closed,
            daemon_link: None,
            slots: 0,
            transfer: InputTransfer::default(),
            peer_packer: PeerPacker::default(),
            ticket: PeerQueueTicket::NotTaken,
            changed: BTreeMap::new(),
            kept_suites: BTreeSet::new(),
            has_difference: false,
            begun: tokio::time::Instant::now(),
            effects: Vec::new(),
        }
    }

    /// Sends ticks to the core until the proxy ends.
    fn tick_later(context: &mut Context<Self>) {
        run_later(context, TICK, |this, context| {
            // Time spent waiting for a transfer turn must not count towards the peer's timeout.
            if !matches!(this.ticket, PeerQueueTicket::Waiting) {
                this.input(Input::Tick, context);
            }
            if !this.core.is_over() {
                Self::tick_later(context);
            }
        });
    }

    /// Returns the key that the peer presented, if a link was established.
    fn key(&self) -> Option<Fingerprint> {
        self.daemon_link.map(|link| link.key)
    }

    fn report(&self, kind: ProxyEventKind) {
        self.job.owner.do_send(ProxyEvent {
            executor: self.executor,
            kind,
        });
    }

    fn tell_scheduler(&self, kind: ExecutorEventKind) {
        self.job.scheduler.do_send(ExecutorEvent {
            executor: self.executor,
            kind,
        });
    }

    fn report_service(&self, refusal: Option<String>) {
        if let Some(key) = self.key() {
            self.report(ProxyEventKind::Service { key, refusal });
        }
    }

    /// Returns why this peer cannot run this particular test, if so.
    fn why_unsent(&self, case: &TestCase) -> Option<String> {
        if case.service.is_some() && matches!(self.target.transport, PeerTransport::Gateway) {
            return Some("it needs a service, which remote actions do not support".into());
        }
        if self.kept_suites.contains(&case.name.suite) {
            return Some("the peer lacks its locale".into());
        }
        if let Some(name) = case.env.keys().find(|name| !is_passed_on(name)) {
            return Some(format!("it sets {name}, which other machines reserve"));
        }
        self.inputs
            .tree
            .unsent
            .reason_for_case(case)
            .map(String::from)
    }

    /// Returns the policy for this peer. The user has chosen every machine that is not a daemon.
    fn difference_policy(&self) -> &DifferencePolicy {
        match self.target.transport {
            PeerTransport::Port(_) => &self.job.difference_policy,
            _ => &DifferencePolicy::Warn,
        }
    }

    /// Acts on a difference at once, so that a peer that is kept out is sent nothing.
    fn on_difference(&mut self, difference: &SystemDifference, context: &mut Context<Self>) {
        let requirements = PeerRequirements {
            policy: self.difference_policy(),
            engine: &self.inputs.platform.engine,
            locales: &self.job.suite_locales,
        };
        let input = match requirements.consequence(difference) {
            DifferenceConsequence::Warning(text) => Input::Caveat(text),
            DifferenceConsequence::KeepsSuitesOff(suites, text) => {
                self.kept_suites.extend(suites);
                Input::Caveat(text)
            }
            DifferenceConsequence::KeepsBuildsOff(text) => {
                self.has_difference = true;
                Input::Caveat(text)
            }
            DifferenceConsequence::KeepsPeerOut(reason) => Input::LocalError(reason),
        };
        self.input(input, context);
    }

    /// Adds what only this machine knows about how to avoid a refusal.
    fn add_remedy(&self, reason: &mut CloseReason) {
        if let CloseReason::EngineFails(text) = reason
            && let Some(hint) = self.job.omission_hint.text(text)
        {
            *text += &format!("\n{hint}");
        }
        if let CloseReason::InputsTooLarge(text) = reason {
            *text += &size_advice(&self.inputs.tree);
        }
        if let CloseReason::StoreUnusable(text) | CloseReason::InputsTooLarge(text) = reason
            && let PeerTransport::Worker(start) = &self.target.transport
        {
            *text += &format!("\nhelp: {}", start.store_advice());
        }
    }

    fn packet(&self) -> WorkPacket {
        let link = self.daemon_link.unwrap_or_else(LinkIdentity::anonymous);
        let issued = flotilla_os::unix_seconds();
        let mut packet = WorkPacket {
            recipient: link.key,
            exporter: link.exporter,
            issued,
            root: self.inputs.tree.root,
            engine: self.inputs.platform.engine.clone(),
            bases: self.inputs.bases.all(),
            ..self.job.packet.clone()
        };
        packet.exec.smoke_tests = self.inputs.platform.smoke_tests.clone();
        if let EngineSpec::Native(native) = &packet.engine {
            relocate_programs(
                packet
                    .exec
                    .smoke_tests
                    .iter_mut()
                    .map(|smoke_test| &mut smoke_test.program),
                &native.elsewhere,
            );
        }
        packet
    }

    fn send_packet(&mut self, context: &mut Context<Self>) {
        let anybody = Identity::anonymous();
        let identity = match self.daemon_link {
            Some(_) => &*self.job.dialer.identity,
            None => &anybody,
        };
        match self.packet().sign(identity.signing_key()) {
            Ok(bytes) => self.send(WorkMessage::Packet(bytes.into())),
            // Report the error by message, so that it is handled after the current effects.
            Err(error) => context.notify(Input::LocalError(error.to_string())),
        }
    }

    /// Sends a message to the peer. Errors are ignored here, because a closed or overloaded link
    /// reports that separately.
    fn send(&self, message: WorkMessage) {
        match &self.connection {
            Connection::Link(link) => link.do_send(SendMessage(message)),
            Connection::Gateway(orders) => {
                let _ = orders.send(message);
            }
            Connection::Closed | Connection::Launching(_) => {}
        }
    }

    fn transfer(&mut self, input: transfer::Input, context: &mut Context<Self>) {
        if matches!(input, transfer::Input::PackSent { .. }) {
            self.report(ProxyEventKind::PackSent);
        }
        let mut effects = Vec::new();
        self.transfer.handle(reactor_now(), input, &mut effects);
        for effect in effects {
            match effect {
                transfer::Effect::Send(digests) => self.send_in_turn(digests, context),
                transfer::Effect::Report { sent, total } => {
                    self.report(ProxyEventKind::Sending { sent, total });
                }
            }
        }
        if !self.transfer.is_sending() || self.core.is_over() {
            self.ticket = PeerQueueTicket::NotTaken;
        }
    }

    /// Offers the peer to the scheduler.
    fn join(&mut self, credit: usize, context: &mut Context<Self>) {
        self.transfer(transfer::Input::Complete, context);
        let kept_builds = self.difference_policy().kept_builds(self.has_difference);
        self.job.scheduler.do_send(AddExecutor {
            executor: self.executor,
            place: ExecutionPlace::Peer(self.target.name.clone()),
            credit,
            slots: self.core.offered_slots(self.slots),
            lacks: [&self.inputs.platform.lacks, kept_builds].concat(),
            max_heavy: self.job.packet.exec.max_heavy.into(),
            orders: context.address().recipient(),
        });
        self.report(ProxyEventKind::Joined {
            slots: self.slots,
            sent: self.transfer.packed(),
            after: self.begun.elapsed(),
        });
    }

    /// Closes the link, and cancels everything in flight for the peer.
    fn close(&mut self, end: ProxyEnd, context: &mut Context<Self>) {
        match &self.connection {
            // The link is kept until it reports that it has ended.
            Connection::Link(link) => link.do_send(CloseLink {
                reason: end.close_reason(),
            }),
            Connection::Launching(launch) => {
                context.cancel_future(*launch);
                self.connection = Connection::Closed;
            }
            Connection::Gateway(_) | Connection::Closed => self.connection = Connection::Closed,
        }
        self.transfer(transfer::Input::Stop, context);
        self.report(ProxyEventKind::Over {
            key: self.key(),
            end,
        });
    }

    /// Queues blobs to be sent.
    fn queue_blobs(&mut self, digests: Vec<Digest>, context: &mut Context<Self>) {
        if digests.is_empty() {
            return;
        }
        let bytes = self.inputs.size(&digests);
        self.transfer(transfer::Input::Queue { digests, bytes }, context);
    }
}

impl CoreActor for PeerProxy {
    type Input = Input;
    type Effect = Effect;

    fn effects(&mut self) -> &mut Vec<Effect> {
        &mut self.effects
    }

    fn step(&mut self, _: Instant, input: Input, effects: &mut Vec<Effect>) {
        self.core.handle(input, effects);
    }

    fn perform(&mut self, effect: Effect, context: &mut Context<Self>) {
        match effect {
            Effect::SendPacket => self.send_packet(context),
            Effect::SendBlobs(digests) => {
                self.transfer(transfer::Input::Asked, context);
                self.queue_blobs(digests, context);
            }
            Effect::SendAll => {
                self.transfer(transfer::Input::Asked, context);
                for batch in self.inputs.tree.all_blobs() {
                    self.queue_blobs(batch, context);
                }
            }
            Effect::Bases(bases) => self.peer_packer.peer_bases = bases,
            Effect::Make(leases) => {
                let sent = self.inputs.changed.clone();
                self.job.case_maker.do_send(BuildCases {
                    leases,
                    sent,
                    to: context.address().recipient(),
                });
            }
            Effect::Send(mut message) => {
                // The case that is kept for reporting uses local paths; only the copy that is sent
                // is relocated.
                if let (WorkMessage::Assign(leases), EngineSpec::Native(native)) =
                    (&mut message, &self.inputs.platform.engine)
                {
                    for lease in leases {
                        relocate(
                            &mut lease.case,
                            &self.job.packet.client_root,
                            &native.elsewhere,
                        );
                    }
                }
                self.send(message);
            }
            Effect::Join { credit } => self.join(credit, context),
            Effect::Waits { reason } => self.report(ProxyEventKind::Waits { reason }),
            Effect::Worked => {
                self.report_service(None);
                self.report(ProxyEventKind::Worked);
            }
            Effect::Notice(text) => self.report(ProxyEventKind::Notice(text)),
            Effect::Caveat(text) => self.report(ProxyEventKind::Caveat(text)),
            Effect::Differs(difference) => self.on_difference(&difference, context),
            Effect::Draining => self.report(ProxyEventKind::Draining),
            Effect::ToScheduler(mut kind) => {
                if let ExecutorEventKind::Finished { lease, ending } = &mut kind
                    && let Some(changed) = self.changed.remove(lease)
                {
                    ending.set_changed(changed);
                }
                self.tell_scheduler(kind);
            }
            Effect::Over(end) => self.close(end, context),
        }
    }
}

impl Actor for PeerProxy {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        Self::tick_later(context);
        self.open(context);
    }
}

impl Handler<LinkEventEnvelope<WorkMessage>> for PeerProxy {
    type Result = ();

    fn handle(&mut self, update: LinkEventEnvelope<WorkMessage>, context: &mut Self::Context) {
        let input = match update.what {
            LinkEvent::Up(up) => {
                if matches!(self.target.transport, PeerTransport::Port(_)) {
                    self.daemon_link = Some(LinkIdentity {
                        key: up.peer,
                        exporter: up.exporter,
                    });
                }
                self.report_pilot_node(&up.hello.name);
                if self.target.transport.is_listen_worker() {
                    self.report(ProxyEventKind::Connected);
                }
                self.slots = up.hello.jobs as usize;
                self.inputs = Rc::clone(self.scan.for_arch(&up.hello.arch));
                self.report_caveats(&up.hello);
                Input::Up
            }
            LinkEvent::Message(WorkMessage::Refused { mut reason }) if !self.core.is_over() => {
                self.report_service(Some(reason.to_string()));
                self.add_remedy(&mut reason);
                Input::Received(WorkMessage::Refused { reason })
            }
            LinkEvent::Message(message) => Input::Received(message),
            LinkEvent::Suspected => Input::Suspected(true),
            LinkEvent::Recovered => Input::Suspected(false),
            LinkEvent::Ended(end) => {
                self.input(Input::Ended(end), context);
                self.connection = Connection::Closed;
                return;
            }
        };
        self.input(input, context);
    }
}

impl Handler<ExecutorOrder> for PeerProxy {
    type Result = ();

    fn handle(&mut self, order: ExecutorOrder, context: &mut Self::Context) {
        let input = match order {
            ExecutorOrder::Assign(leases) => Input::Assign(leases),
            ExecutorOrder::Withdraw(leases) => Input::Withdraw(leases),
            // Only a daemon is cheap to dial again.
            ExecutorOrder::DropIfSilent if self.target.transport.address().is_none() => return,
            ExecutorOrder::DropIfSilent => Input::DropIfSilent,
            ExecutorOrder::Stop { .. } => Input::Stop,
        };
        self.input(input, context);
    }
}

impl Handler<BuiltCases> for PeerProxy {
    type Result = ();

    fn handle(&mut self, BuiltCases(cases): BuiltCases, context: &mut Self::Context) {
        let mut made = Vec::new();
        for BuiltCase {
            lease,
            case,
            changed,
            stays_local,
        } in cases
        {
            if !changed.is_empty() {
                self.changed.insert(lease, changed);
            }
            if stays_local {
                self.input(Input::Unsent(lease, LeaseResult::LocalOnly), context);
            } else if let Ok(case) = &case
                && let Some(reason) = self.why_unsent(case)
            {
                self.input(
                    Input::Unsent(lease, LeaseResult::Unsent { reason }),
                    context,
                );
            }
            made.push((lease, case));
        }
        self.input(Input::Made(made), context);
    }
}

impl Handler<Input> for PeerProxy {
    type Result = ();

    fn handle(&mut self, input: Input, context: &mut Self::Context) {
        self.input(input, context);
    }
}

impl Handler<KeyDistrusted> for PeerProxy {
    type Result = ();

    fn handle(
        &mut self,
        KeyDistrusted { key, reason }: KeyDistrusted,
        context: &mut Self::Context,
    ) {
        if self.key().or(self.target.key) == Some(key) {
            self.input(Input::Distrusted(reason), context);
        }
    }
}

impl Handler<StopProxy> for PeerProxy {
    type Result = ();

    fn handle(&mut self, _: StopProxy, context: &mut Self::Context) {
        self.input(Input::Stop, context);
        // Keep the actor alive until the link has sent its last messages.
        context.run_later(CLOSE_TIMEOUT, |_, context| context.stop());
    }
}

// The three ways to reach a peer.
impl PeerProxy {
    fn open(&mut self, context: &mut Context<Self>) {
        match self.target.transport.clone() {
            PeerTransport::Port(address) => self.dial(address, context),
            PeerTransport::Worker(start) => self.start_worker(start, context),
            PeerTransport::Gateway => self.start_gateway(context),
        }
    }

    /// Reports how the peer differs from this machine, as far as its greeting shows.
    fn report_caveats(&self, hello: &Hello) {
        if let Some(caveat) = hello.confinement.and_then(ConfinementLevel::caveat) {
            self.report(ProxyEventKind::WeakConfinement(caveat.into()));
        }
        let own = Hello::for_this_build(0).software;
        if hello.software != own {
            self.report(ProxyEventKind::Caveat(format!(
                "it has version {} of Flotilla, and this machine has {own}: tests may be judged differently",
                untrusted_text(&hello.software, NAME)
            )));
        }
    }

    /// Reports which node Slurm has placed a pilot on.
    fn report_pilot_node(&self, name: &str) {
        if matches!(
            self.target.transport,
            PeerTransport::Worker(WorkerLaunchMethod::Pilot(_))
        ) {
            let text = format!("runs on {}", untrusted_text(name, NAME));
            self.report(ProxyEventKind::Notice(text));
        }
    }

    fn dial(&mut self, address: SocketAddr, context: &mut Context<Self>) {
        let owner = context.address().recipient();
        match self
            .job
            .dialer
            .dial(self.executor.0.into(), address, self.target.key, owner)
        {
            Ok(link) => self.connection = Connection::Link(link),
            Err(error) => context.notify(Input::LocalError(error.to_string())),
        }
    }

    fn start_worker(&mut self, start: WorkerLaunchMethod, context: &mut Context<Self>) {
        // A pilot's job is never resubmitted, so there is no point in retrying a pilot.
        let is_retryable = !matches!(start, WorkerLaunchMethod::Pilot(_));
        let job = Rc::clone(&self.job);
        let executor = self.executor;
        let opened = async move {
            job.launchers
                .open(&start, &|text| {
                    let kind = ProxyEventKind::Notice(text);
                    job.owner.do_send(ProxyEvent { executor, kind });
                })
                .await
        };
        self.connection = Connection::Launching(context.spawn(opened.into_actor(self).map(
            move |opened, this, context| {
                this.connection = Connection::Closed;
                match opened {
                    Ok(stream) => {
                        // Don't count queue time as transfer time.
                        this.begun = tokio::time::Instant::now();
                        let settings = Rc::clone(&this.job.dialer.settings);
                        let owner = context.address().recipient();
                        let link =
                            Link::start_link(this.executor.0.into(), stream, settings, owner);
                        this.connection = Connection::Link(link);
                    }
                    Err(error) => {
                        let reason = error.to_string();
                        this.input(
                            Input::Unreachable {
                                reason,
                                is_retryable,
                            },
                            context,
                        );
                    }
                }
            },
        )));
    }

    fn start_gateway(&mut self, context: &mut Context<Self>) {
        let Some(gateway) = &self.job.gateway else {
            context.notify(Input::LocalError("there is no gateway".into()));
            return;
        };
        let (to_gateway, orders) = mpsc::unbounded_channel();
        let (events, mut incoming) = mpsc::unbounded_channel();
        let tree = Arc::clone(&self.inputs.tree);
        let packet = self.packet();
        Arc::clone(gateway).serve(GatewayJob {
            tree,
            packet,
            orders,
            events,
        });
        self.connection = Connection::Gateway(to_gateway);
        // Make the run's shutdown wait for the gateway, as it does for a link.
        let proxy = context.address();
        let open = self.job.dialer.settings.open.enter();
        actix_rt::spawn(async move {
            while let Some(event) = incoming.recv().await {
                proxy.do_send(event);
            }
            proxy.do_send(Input::LocalError(
                "internal error: the gateway has stopped".into(),
            ));
            drop(open);
        });
    }
}

impl Handler<GatewayEvent> for PeerProxy {
    type Result = ();

    fn handle(&mut self, event: GatewayEvent, context: &mut Self::Context) {
        match event {
            _ if self.core.is_over() => {}
            GatewayEvent::Up { slots } => {
                self.slots = slots;
                self.input(Input::Up, context);
            }
            GatewayEvent::Received(message) => self.input(Input::Received(message), context),
            GatewayEvent::Lacks(bytes) => {
                self.transfer(transfer::Input::Asked, context);
                self.transfer(
                    transfer::Input::Queue {
                        digests: Vec::new(),
                        bytes,
                    },
                    context,
                );
            }
            GatewayEvent::Sent { packed, unpacked } => {
                self.transfer(transfer::Input::PackSent { packed, unpacked }, context);
                self.input(Input::Transferred(unpacked), context);
            }
            GatewayEvent::Queued(is_queued) => self.input(Input::Queued(is_queued), context),
            GatewayEvent::Notice(text) => self.report(ProxyEventKind::Notice(text)),
            GatewayEvent::Outdated(reason) => self.input(Input::Outdated(reason), context),
            GatewayEvent::Failed {
                reason,
                is_retryable,
            } => {
                self.input(
                    Input::Unreachable {
                        reason,
                        is_retryable,
                    },
                    context,
                );
            }
        }
    }
}

/// An error sending blobs.
#[derive(Debug, thiserror::Error)]
enum TransferError {
    #[error(transparent)]
    Packing(#[from] SendError),
    #[error("its link was closed")]
    Closed(#[from] actix::MailboxError),
}

// The transfer of blobs.
impl PeerProxy {
    /// Sends the requested blobs. A peer that needs a large transfer first waits for its turn.
    fn send_in_turn(&mut self, asked: Vec<Digest>, context: &mut Context<Self>) {
        let is_large = self.transfer.outstanding() >= waiting_peers::MIN_BYTES;
        if !is_large || matches!(self.ticket, PeerQueueTicket::Taken(_)) {
            self.send_blobs(asked, context);
            return;
        }
        self.ticket = PeerQueueTicket::Waiting;
        let turn = self
            .job
            .waiting_peers
            .clone()
            .wait_for_turn()
            .into_actor(self);
        context.spawn(turn.map(|turn, this, context| {
            if this.core.is_over() {
                return;
            }
            this.ticket = turn;
            this.send_blobs(asked, context);
            context.run_later(MAX_TURN, |this, _| {
                if let PeerQueueTicket::Taken(permit) = &mut this.ticket {
                    *permit = None;
                }
            });
        }));
    }

    /// Sends the requested blobs pack by pack, as fast as the peer accepts them.
    fn send_blobs(&self, asked: Vec<Digest>, context: &mut Context<Self>) {
        let Connection::Link(link) = &self.connection else {
            return;
        };
        let link = link.clone();
        // Reading and compressing are blocking, so they run on a separate thread. The channel holds
        // a single pack, which keeps that thread close behind the link and lets it adapt the
        // compression level to the link's backlog.
        let (sender, mut packs) = mpsc::channel(1);
        let tree = Arc::clone(&self.inputs.tree);
        let bases = Arc::clone(&self.inputs.bases);
        let cache = Arc::clone(&self.inputs.pack_cache);
        let packing = self.peer_packer.clone();
        // Dropping the receiver stops the thread.
        tokio::task::spawn_blocking(move || {
            if let Err(error) = packing.pack(&tree, &bases, &cache, asked, |pack| {
                sender.blocking_send(Ok(pack)).is_ok()
            }) {
                let _ = sender.blocking_send(Err(error));
            }
        });
        let proxy = context.address();
        let packing = self.peer_packer.clone();
        let sending = async move {
            while let Some(parcel) = packs.recv().await {
                let parcel = parcel?;
                let queued = link.send(WaitForSendQueue(MAX_QUEUED_BYTES)).await?;
                if let BlobMessage::Pack(pack) = &parcel {
                    packing.adapt_to_backlog(pack, queued);
                }
                // Wait until the pack has been passed to the link, so that packs do not pile up in
                // the mailbox.
                proxy.send(parcel).await?;
            }
            Ok(())
        };
        context.spawn(
            sending
                .into_actor(self)
                .map(|sent, this, context| match sent {
                    Ok(()) => this.transfer(transfer::Input::BatchSent, context),
                    Err(TransferError::Packing(
                        error @ (SendError::Changed(_) | SendError::Io { .. }),
                    )) => {
                        this.input(Input::Outdated(error.to_string()), context);
                    }
                    Err(error) => this.input(Input::LocalError(error.to_string()), context),
                }),
        );
    }
}

impl Handler<BlobMessage> for PeerProxy {
    type Result = ();

    fn handle(&mut self, parcel: BlobMessage, context: &mut Self::Context) {
        if self.core.is_over() {
            return;
        }
        let (packed, unpacked, message) = match parcel {
            BlobMessage::Pack(pack) => (
                pack.data.len(),
                pack.unpacked.into(),
                WorkMessage::Pack(pack),
            ),
            BlobMessage::Difference(piece, size) => {
                (piece.bytes.len(), size, WorkMessage::Difference(piece))
            }
        };
        let packed = packed as u64;
        self.transfer(transfer::Input::PackSent { packed, unpacked }, context);
        self.send(message);
        self.input(Input::Transferred(unpacked), context);
    }
}
