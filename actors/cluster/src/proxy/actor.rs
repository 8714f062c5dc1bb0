//! The actor of a proxy, around its core.

mod large_blobs;
mod opening;
mod sending;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::{
    Actor, ActorContext, Addr, AsyncContext, Context, Handler, Message, Recipient, SpawnHandle,
};
use flotilla_execution::executor::{
    Death, ExecutorEvent, ExecutorEventKind, ExecutorId, LeaseId, Order,
};
use flotilla_messages::inputs::Digest;
use flotilla_messages::packet::{Engine, WorkPacket};
use flotilla_messages::port::work::{LARGE_BLOB, WorkMessage};
use flotilla_messages::{ChangedInputs, Fingerprint, Place};
use flotilla_net::link::{Close, Link, LinkEvent, LinkNews, SendMessage};
use flotilla_net::trust::identity::Identity;
use flotilla_runtime::reactor_now;
use flotilla_runtime::shell::{CoreActor, run_later};
use flotilla_scheduler::changes::SentChanges;
use flotilla_scheduler::scheduler::Join;
use flotilla_store::inputs::Tree;
use tokio::sync::mpsc;

use super::cases::{CaseMaker, MadeCases, Make};
use super::core::{Effect, Input, PeerLimits, ProxyCore};
use super::dialling::PortDialler;
use super::event::ProxyEvent;
use super::exchange::{Exchange, Grant, Holder};
use super::gateway::Gateway;
use super::packing::Packing;
use super::stall::TICK;
use super::target::{Reach, Target};
use super::transfer::{self, Transfer};
use super::wire_case::{relocate, relocate_programs};
use crate::launch::Launchers;

/// Time for the link to send its last messages after the proxy has ended.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The terms of the job, for all peers of a run.
pub struct JobTerms {
    /// The identity of this client, and the settings of its links.
    pub dialler: PortDialler,
    /// The tree of inputs.
    pub tree: Arc<Tree>,
    /// The files in which it differs from what the run began with.
    pub changed: SentChanges,
    /// The work packet. Recipient, exporter and time are filled in for each peer.
    pub packet: WorkPacket,
    /// What the run accepts from each peer.
    pub limits: PeerLimits,
    /// Starts the peers that are workers.
    pub launchers: Rc<Launchers>,
    /// The run's gateway, if it has one.
    pub gateway: Option<Arc<dyn Gateway>>,
    /// The actor that makes cases.
    pub cases: Addr<CaseMaker>,
    /// The recipient of the proxies' [`Join`] messages.
    pub joins: Recipient<Join>,
    /// The recipient of the proxies' executor events.
    pub news: Recipient<ExecutorEvent>,
    /// The recipient of the proxies' own events.
    pub owner: Recipient<ProxyEvent>,
    /// Where each peer gets large blobs from.
    pub exchange: RefCell<Exchange>,
    /// All proxies that have requested large blobs.
    pub askers: RefCell<BTreeMap<ExecutorId, Recipient<Granted>>>,
}

/// The source of blobs for a peer.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Granted(Grant);

/// A key is no longer trusted: end the proxy if its peer has this key.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct Distrust {
    /// The key.
    pub key: Fingerprint,
    /// Why it is not trusted; reads well after the peer's name and a colon.
    pub reason: String,
}

/// The run is over: say Bye to the peer.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StopProxy;

/// The actor that speaks with one peer for the scheduler.
pub struct PeerProxy {
    executor: ExecutorId,
    target: Target,
    job: Rc<JobTerms>,
    core: ProxyCore,
    link: Option<Addr<Link<WorkMessage>>>,
    /// In place of a link, for a gateway.
    orders: Option<mpsc::UnboundedSender<WorkMessage>>,
    /// The task that starts a worker.
    launch: Option<SpawnHandle>,
    /// The key of the peer's daemon, and the exporter value of the connection.
    peer: Option<(Fingerprint, [u8; 32])>,
    /// The number of job slots in its Hello.
    slots: usize,
    transfer: Transfer,
    packing: Packing,
    /// The changed files that the results of leases will rest on.
    changed: BTreeMap<LeaseId, ChangedInputs>,
    begun: tokio::time::Instant,
    effects: Vec<Effect>,
}

impl PeerProxy {
    /// Creates a proxy for this peer. It dials or starts the peer when it is started.
    pub fn new(executor: ExecutorId, target: Target, job: Rc<JobTerms>) -> Self {
        let blobs = job.tree.files.len() + job.tree.directories.len();
        let port = target.reach.address().map_or(0, |address| address.port());
        let core = ProxyCore::new(blobs, job.packet.exec.keep_passing_output, port, job.limits);
        Self {
            executor,
            target,
            job,
            core,
            link: None,
            orders: None,
            launch: None,
            peer: None,
            slots: 0,
            transfer: Transfer::default(),
            packing: Packing::default(),
            changed: BTreeMap::new(),
            begun: tokio::time::Instant::now(),
            effects: Vec::new(),
        }
    }

    /// Lets the core count time until the proxy is over.
    fn tick_later(context: &mut Context<Self>) {
        run_later(context, TICK, |this, context| {
            this.input(Input::Tick, context);
            if !this.core.is_over() {
                Self::tick_later(context);
            }
        });
    }

    /// Returns the key that the peer showed, if a link was up.
    fn key(&self) -> Option<Fingerprint> {
        self.peer.map(|(key, _)| key)
    }

    fn report_service(&self, refusal: Option<String>) {
        if let Some(key) = self.key() {
            self.job.owner.do_send(ProxyEvent::Service {
                executor: self.executor,
                key,
                refusal,
            });
        }
    }

    fn packet(&self, (recipient, exporter): (Fingerprint, [u8; 32])) -> WorkPacket {
        let issued = flotilla_os::unix_seconds();
        let mut packet = WorkPacket {
            recipient,
            exporter,
            issued,
            ..self.job.packet.clone()
        };
        if let Engine::Native(native) = &packet.engine {
            relocate_programs(
                packet
                    .exec
                    .trials
                    .iter_mut()
                    .map(|trial| &mut trial.program),
                &native.elsewhere,
            );
        }
        packet
    }

    fn send_packet(&mut self, context: &mut Context<Self>) {
        let anybody = Identity::anonymous();
        let (identity, peer) = match self.peer {
            Some(peer) => (&*self.job.dialler.identity, peer),
            None => (&anybody, (anybody.fingerprint(), [0; 32])),
        };
        match self.packet(peer).sign(identity.signing_key()) {
            Ok(bytes) => self.send(WorkMessage::Packet(bytes.into())),
            // Handled after the current effects.
            Err(error) => context.notify(Troubled(error.to_string())),
        }
    }

    /// Sends a message to the peer. A link that has ended, or whose queue is too long, reports that itself.
    fn send(&self, message: WorkMessage) {
        if let Some(link) = &self.link {
            link.do_send(SendMessage(message));
        } else if let Some(orders) = &self.orders {
            let _ = orders.send(message);
        }
    }

    fn transfer(&mut self, input: transfer::Input, context: &mut Context<Self>) {
        let mut effects = Vec::new();
        self.transfer.handle(reactor_now(), input, &mut effects);
        for effect in effects {
            match effect {
                transfer::Effect::Send(digests) => self.send_blobs(digests, context),
                transfer::Effect::Exchange(digests) => self.exchange_large(&digests, context),
                transfer::Effect::Report { sent, total } => {
                    self.job.owner.do_send(ProxyEvent::Sending {
                        executor: self.executor,
                        sent,
                        total,
                    });
                }
            }
        }
    }

    fn send_own(&mut self, digests: Vec<Digest>, context: &mut Context<Self>) {
        if digests.is_empty() {
            return;
        }
        let bytes = digests
            .iter()
            .map(|digest| self.job.tree.size(digest))
            .sum();
        self.transfer(transfer::Input::Queue { digests, bytes }, context);
    }
}

/// An error on this machine.
#[derive(Message)]
#[rtype(result = "()")]
struct Troubled(String);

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
                // Workers cannot reach one another.
                let large = |digest: &Digest| {
                    self.peer.is_some() && self.job.tree.size(digest) >= LARGE_BLOB
                };
                let (large, small) = digests.into_iter().partition::<Vec<_>, _>(large);
                self.send_own(small, context);
                self.transfer(transfer::Input::Large(large), context);
            }
            Effect::SendAll => {
                self.transfer(transfer::Input::Asked, context);
                for batch in self.job.tree.all_small() {
                    self.send_own(batch, context);
                }
            }
            Effect::Make(leases) => {
                let sent = self.job.changed.clone();
                self.job.cases.do_send(Make {
                    leases,
                    sent,
                    to: context.address().recipient(),
                });
            }
            Effect::Send(mut message) => {
                // The case that is kept and reported has the paths of this machine; only the sent copy is relocated.
                if let (WorkMessage::Assign(leases), Engine::Native(native)) =
                    (&mut message, &self.job.packet.engine)
                {
                    leases
                        .iter_mut()
                        .for_each(|lease| relocate(&mut lease.case, &native.elsewhere));
                }
                self.send(message);
            }
            Effect::Join { credit } => {
                if let Some((key, job)) = self.peer {
                    let holder = Holder { key, job };
                    let grants = self.job.exchange.borrow_mut().ready(self.executor, holder);
                    self.grant(grants);
                }
                self.transfer(transfer::Input::Complete, context);
                self.job.joins.do_send(Join {
                    executor: self.executor,
                    place: Place::Peer(self.target.name.clone()),
                    credit,
                    max_heavy: self.job.packet.exec.max_heavy.into(),
                    orders: context.address().recipient(),
                });
                self.perform(Effect::News(ExecutorEventKind::Slots(self.slots)), context);
                let executor = self.executor;
                let sent = self.transfer.packed();
                let after = self.begun.elapsed();
                self.job.owner.do_send(ProxyEvent::Joined {
                    executor,
                    key: self.key(),
                    sent,
                    after,
                });
            }
            Effect::Waits { ahead } => {
                self.job.owner.do_send(ProxyEvent::Waits {
                    executor: self.executor,
                    ahead,
                });
            }
            Effect::Worked => {
                self.report_service(None);
                self.job.owner.do_send(ProxyEvent::Worked {
                    executor: self.executor,
                });
            }
            Effect::Unneeded => self.job.owner.do_send(ProxyEvent::Unneeded {
                executor: self.executor,
            }),
            Effect::Notice(text) => {
                self.job.owner.do_send(ProxyEvent::Notice {
                    executor: self.executor,
                    text,
                });
            }
            Effect::News(mut what) => {
                if let ExecutorEventKind::Finished { lease, ending } = &mut what
                    && let Some(changed) = self.changed.remove(lease)
                {
                    ending.set_changed(changed);
                }
                if matches!(
                    what,
                    ExecutorEventKind::Died {
                        death: Death::JobProcess,
                        ..
                    }
                ) {
                    self.job.owner.do_send(ProxyEvent::JobDied {
                        executor: self.executor,
                    });
                }
                self.job.news.do_send(ExecutorEvent {
                    executor: self.executor,
                    kind: what,
                });
            }
            Effect::Over {
                reason,
                joined,
                again,
            } => {
                let bye = reason.clone().unwrap_or_else(|| "the run is over".into());
                if let Some(link) = &self.link {
                    link.do_send(Close { reason: bye });
                }
                self.orders = None;
                if let Some(launch) = self.launch.take() {
                    context.cancel_future(launch);
                }
                self.transfer(transfer::Input::Stop, context);
                self.job.askers.borrow_mut().remove(&self.executor);
                // A peer whose tests are over still has the blobs.
                let grants = self.job.exchange.borrow_mut().left(self.executor);
                self.grant(grants);
                let executor = self.executor;
                let key = self.key();
                self.job.owner.do_send(ProxyEvent::Over {
                    executor,
                    key,
                    reason,
                    joined,
                    again,
                });
            }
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

impl Handler<LinkNews<WorkMessage>> for PeerProxy {
    type Result = ();

    fn handle(&mut self, news: LinkNews<WorkMessage>, context: &mut Self::Context) {
        let input = match news.what {
            LinkEvent::Up(up) => {
                self.peer =
                    matches!(self.target.reach, Reach::Port(_)).then_some((up.peer, up.exporter));
                self.name_node(&up.hello.name);
                self.slots = up.hello.jobs as usize;
                if let Some(caveat) = up
                    .hello
                    .confinement
                    .and_then(flotilla_messages::Extent::caveat)
                {
                    self.job.owner.do_send(ProxyEvent::Caveat {
                        executor: self.executor,
                        caveat,
                    });
                }
                Input::Up
            }
            LinkEvent::Message(WorkMessage::Refused { reason }) if !self.core.is_over() => {
                self.report_service(Some(reason.clone()));
                Input::Said(WorkMessage::Refused { reason })
            }
            LinkEvent::Message(message) => Input::Said(message),
            LinkEvent::Suspected | LinkEvent::Recovered => {
                let suspected = matches!(news.what, LinkEvent::Suspected);
                self.set_silent(suspected);
                Input::Suspected(suspected)
            }
            LinkEvent::Ended(end) => {
                self.input(Input::Ended(end), context);
                self.link = None;
                return;
            }
        };
        self.input(input, context);
    }
}

impl Handler<Order> for PeerProxy {
    type Result = ();

    fn handle(&mut self, order: Order, context: &mut Self::Context) {
        let input = match order {
            Order::Assign(leases) => Input::Assign(leases),
            Order::Withdraw(leases) => Input::Withdraw(leases),
            Order::Stop { .. } => Input::Stop,
        };
        self.input(input, context);
    }
}

impl Handler<MadeCases> for PeerProxy {
    type Result = ();

    fn handle(&mut self, MadeCases(made, changed): MadeCases, context: &mut Self::Context) {
        self.changed.extend(changed);
        for (lease, case) in &made {
            if let Some(reason) = case
                .as_ref()
                .ok()
                .and_then(|case| self.job.tree.unsent.bars(case))
            {
                self.input(Input::Unsent(*lease, reason.to_owned()), context);
            }
        }
        self.input(Input::Made(made), context);
    }
}

impl Handler<Troubled> for PeerProxy {
    type Result = ();

    fn handle(&mut self, Troubled(reason): Troubled, context: &mut Self::Context) {
        self.input(Input::Trouble(reason), context);
    }
}

impl Handler<Distrust> for PeerProxy {
    type Result = ();

    fn handle(&mut self, Distrust { key, reason }: Distrust, context: &mut Self::Context) {
        if self.key().or(self.target.key) == Some(key) {
            self.input(Input::Distrusted(reason), context);
        }
    }
}

impl Handler<StopProxy> for PeerProxy {
    type Result = ();

    fn handle(&mut self, _: StopProxy, context: &mut Self::Context) {
        self.input(Input::Stop, context);
        // The actor lives until the link has sent its last messages.
        context.run_later(CLOSE_TIMEOUT, |_, context| context.stop());
    }
}
