//! The actor that starts and ends the proxies of peers.

mod rescan;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::{
    Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, ResponseFuture,
    WrapFuture,
};
use flotilla_execution::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId};
use flotilla_messages::packet::WorkPacket;
use flotilla_messages::wire::Hello;
use flotilla_messages::{Cases, EventKind, ExecSettings, Fingerprint, PeerNews, PeerPart};
use flotilla_net::link;
use flotilla_os::starting_threads;
use flotilla_runtime::reactor_now;
use flotilla_runtime::shell::run_later;
use flotilla_scheduler::aggregator::{AggregatorMsg, ResultAggregator};
use flotilla_scheduler::changes::{InputWatch, SentChanges};
use flotilla_scheduler::scheduler::{HowMany, PeersWanted, Rated, Rates, Scheduler, TimeLeft};
use flotilla_store::inputs::{StatCache, Tree, scan};

use super::core::{Effect, Input, PeersCore};
use super::options::PeersOptions;
use super::worth::{ESTIMATE_EVERY, JoinTime, is_worthwhile};
use crate::daemon_client::PeerChange;
use crate::launch::Launchers;
use crate::proxy::{
    CaseMaker, Distrust, JobTerms, PeerLimits, PeerProxy, PortDialler, ProxyEvent, StopProxy,
    Target,
};

/// Maximum time to tell peers that the run is over.
const LAST_WORDS: Duration = Duration::from_secs(1);
/// The interval at which the scheduler is asked whether it wants more peers.
const DEMAND_EVERY: Duration = Duration::from_millis(200);
/// Why a peer is not used until it is dialled.
const UNNEEDED: &str = "there was too little work for it";

/// The peers of one run.
pub struct Peers {
    options: PeersOptions,
    /// The template of the work packets.
    packet: WorkPacket,
    limits: PeerLimits,
    cases: Arc<dyn Cases>,
    watch: Arc<InputWatch>,
    scheduler: Addr<Scheduler>,
    aggregator: Addr<ResultAggregator>,
    /// The executor of this machine if it runs no tests. It is reported as lost when no peer is left.
    idle_local_executor: Option<ExecutorId>,
    /// Whether the inputs are looked for already, or known.
    scanned: bool,
    /// When that began, until a peer has joined.
    joining_since: Option<Instant>,
    /// The terms of the job for all peers, once the inputs are known.
    job: Option<Rc<JobTerms>>,
    rescans: Rescans,
    core: PeersCore,
    /// The latest proxy of each peer, by the peer's number, while the peer has one.
    proxies: BTreeMap<usize, Addr<PeerProxy>>,
    /// The number of the peer that each executor is or was. A peer that returns is a new executor.
    executors: BTreeMap<ExecutorId, usize>,
    /// The number of the last executor; 0 is this machine.
    last_executor: u32,
    dialler: PortDialler,
    launchers: Rc<Launchers>,
    over: bool,
    /// Emptied after each input; kept for its allocation.
    effects: Vec<Effect>,
}

/// The pause of this peer is over: it may be dialled again.
#[derive(Message)]
#[rtype(result = "()")]
struct PauseOver(usize);

/// The scan for inputs has ended.
#[derive(Message)]
#[rtype(result = "()")]
struct Scanned(Result<ScannedInputs, String>);

/// The jobs that come from later scans. Each peer is offered the first scan first, since it may have its blobs.
#[derive(Default)]
struct Rescans {
    latest: Option<Rc<JobTerms>>,
    /// By the number of the peer.
    offered: BTreeMap<usize, Rc<JobTerms>>,
    /// The peers that wait for a scan to end.
    waiting: Vec<usize>,
}

struct ScannedInputs {
    tree: Tree,
    changed: SentChanges,
}

/// The run is over: say Bye to all peers. Answered when they have received it, or after a time limit.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StopPeers;

impl Peers {
    /// Creates the actor for a run in the tree at `root`.
    #[expect(
        clippy::too_many_arguments,
        reason = "it is called once, where a run is wired"
    )]
    pub fn new(
        peers: PeersOptions,
        root: &Path,
        exec: ExecSettings,
        cases: Arc<dyn Cases>,
        watch: Arc<InputWatch>,
        scheduler: Addr<Scheduler>,
        aggregator: Addr<ResultAggregator>,
        idle_local_executor: Option<ExecutorId>,
    ) -> Self {
        // Each link fills in the recipient, the exporter and the time. The root and the number of tests are set later.
        let packet = WorkPacket {
            offers_all: true,
            client_root: root.to_string_lossy().into_owned(),
            env: peers.env.clone(),
            exec,
            ..WorkPacket::new(peers.engine.clone())
        };
        Self {
            dialler: dialler(&peers),
            limits: PeerLimits {
                output_cap: packet.exec.output_cap,
                timeout: peers.timeout,
            },
            core: PeersCore::new(idle_local_executor.is_some(), peers.infra_wait),
            launchers: Rc::new(Launchers::new(peers.launch.clone(), peers.timeout)),
            options: peers,
            packet,
            cases,
            watch,
            scheduler,
            aggregator,
            idle_local_executor,
            scanned: false,
            joining_since: None,
            job: None,
            rescans: Rescans::default(),
            proxies: BTreeMap::new(),
            executors: BTreeMap::new(),
            last_executor: 0,
            over: false,
            effects: Vec::new(),
        }
    }

    /// Begins as soon as that is expected to pay off. `join` is the expected time to join, once it has been read.
    fn estimate(&self, started: Instant, join: Option<Duration>, context: &mut Context<Self>) {
        run_later(context, ESTIMATE_EVERY, move |this, context| {
            let join = join.unwrap_or_else(|| this.join_time().expected());
            context.spawn(this.scheduler.send(TimeLeft).into_actor(this).map(
                move |left, this, context| match left.ok().flatten().filter(|_| !this.over) {
                    Some(left) if is_worthwhile(reactor_now() - started, left, join) => {
                        this.begin(context)
                    }
                    Some(_) => this.estimate(started, Some(join), context),
                    None => {}
                },
            ));
        });
    }

    fn join_time(&self) -> JoinTime {
        JoinTime::new(
            self.options.cache.with_file_name("joins"),
            &self.options.inputs.root,
        )
    }

    /// Called when peers have become worthwhile.
    fn begin(&mut self, context: &mut Context<Self>) {
        if let Some(daemon) = self.options.daemon.as_ref().filter(|_| !self.over) {
            daemon.watch(context.address().recipient());
        }
        // Pilots wait in their queue while the inputs are read.
        let launchers = Rc::clone(&self.launchers);
        let aggregator = self.aggregator.clone();
        actix_rt::spawn(async move {
            launchers
                .run_pilots(&|text| aggregator.do_send(AggregatorMsg::notice(text)))
                .await;
        });
        if !self.options.peers.is_empty() {
            self.scan_once(context);
        }
    }

    fn scan_once(&mut self, context: &mut Context<Self>) {
        if !self.over && !std::mem::replace(&mut self.scanned, true) {
            self.joining_since = Some(reactor_now());
            self.all_idle("the inputs for peers were still being read");
            self.scan(context);
        }
    }

    /// Records why a peer runs no tests for now.
    fn idle(&self, peer: &str, reason: &str) {
        let news = PeerNews {
            peer: peer.to_owned(),
            part: PeerPart::Idle {
                reason: reason.to_owned(),
            },
        };
        self.aggregator
            .do_send(AggregatorMsg::Event(EventKind::Peer(news)));
    }

    /// The same for all peers, as long as none is dialled.
    fn all_idle(&self, reason: &str) {
        self.options
            .peers
            .iter()
            .for_each(|peer| self.idle(&peer.name, reason));
    }

    /// Finds the inputs, on a thread that the run's end does not wait for.
    fn scan(&self, context: &mut Context<Self>) {
        let mut selection = self.options.inputs.clone();
        let cache = self.options.cache.clone();
        let own = context.address();
        let watch = Arc::clone(&self.watch);
        let again = self.job.is_some();
        let life = move || {
            if again {
                selection
                    .chosen
                    .retain(|place| selection.root.join(place).symlink_metadata().is_ok());
            }
            let mut cache = StatCache::load(cache);
            let scanned = match starting_threads(|| scan(&selection, &mut cache)) {
                Ok(scanned) => scanned.map_err(|error| error.to_string()),
                Err(error) => Err(format!("cannot start a thread for the inputs: {error}")),
            };
            let scanned = scanned.map(|mut tree| {
                let changed = watch.scanned(std::mem::take(&mut tree.scanned));
                ScannedInputs { tree, changed }
            });
            own.do_send(Scanned(scanned));
            watch.index_inputs();
            if let Err(error) = cache.save() {
                log::warn!("the next run will read all inputs again: {error}");
            }
        };
        if let Err(error) = std::thread::Builder::new()
            .name("inputs".into())
            .spawn(life)
        {
            context.notify(Scanned(Err(format!(
                "cannot start a thread for the inputs: {error}"
            ))));
        }
    }

    /// Asks the scheduler for the number of tests, which each peer writes to its log, and then brings the peers in.
    fn count(&self, inputs: ScannedInputs, context: &mut Context<Self>) {
        let asked = self.scheduler.send(HowMany).into_actor(self);
        context.spawn(asked.map(|tests, this, context| {
            this.packet.tests = tests.unwrap_or_default();
            if !this.over {
                this.bring_in(inputs, context);
            }
        }));
    }

    fn bring_in(
        &mut self,
        ScannedInputs { tree, changed }: ScannedInputs,
        context: &mut Context<Self>,
    ) {
        let counts = tree.counts;
        log::info!(
            "inputs: {} files, {} bytes, {} files read",
            counts.files,
            counts.bytes,
            counts.read
        );
        if let Some(notice) = tree.unsent.notice() {
            self.aggregator.do_send(AggregatorMsg::notice(notice));
        }
        let maker = match CaseMaker::start(Arc::clone(&self.cases), Some(Arc::clone(&self.watch))) {
            Ok(maker) => maker,
            Err(error) => {
                let why = format!("cannot start a thread for test cases: {error}");
                return self.handle(Input::Unusable(why), context);
            }
        };
        let job = Rc::new(JobTerms {
            dialler: self.dialler.clone(),
            packet: WorkPacket {
                root: tree.root,
                ..self.packet.clone()
            },
            tree: Arc::new(tree),
            changed,
            limits: self.limits,
            launchers: Rc::clone(&self.launchers),
            gateway: self.options.gateway.clone(),
            cases: maker,
            joins: self.scheduler.clone().recipient(),
            news: self.scheduler.clone().recipient(),
            owner: context.address().recipient(),
            exchange: RefCell::default(),
            askers: RefCell::default(),
        });
        self.job = Some(job);
        self.all_idle(UNNEEDED);
        let peers = std::mem::take(&mut self.options.peers);
        self.handle(Input::Begin(peers), context);
        self.follow_demand(context);
    }

    /// Brings in as many peers as the scheduler wants, from now on.
    fn follow_demand(&mut self, context: &mut Context<Self>) {
        run_later(context, DEMAND_EVERY, |this, context| {
            if !this.over {
                this.follow_demand(context);
            }
        });
        if self.core.has_reserve() {
            context.spawn(self.scheduler.send(PeersWanted).into_actor(self).map(
                |wanted, this, context| {
                    if let Ok(Some(peers)) = wanted {
                        this.handle(Input::Wanted(peers), context);
                    }
                },
            ));
        }
    }

    fn handle(&mut self, input: Input, context: &mut Context<Self>) {
        match &input {
            Input::Unusable(why) => self.all_idle(why),
            Input::Usable(target) if !self.core.knows(target.key) => {
                self.idle(&target.name, UNNEEDED)
            }
            _ => {}
        }
        let mut effects = std::mem::take(&mut self.effects);
        self.core.handle(reactor_now(), input, &mut effects);
        for effect in effects.drain(..) {
            self.perform(effect, context);
        }
        self.effects = effects;
    }

    fn perform(&mut self, effect: Effect, context: &mut Context<Self>) {
        match effect {
            Effect::Dial { peer, target } => self.dial(peer, target),
            Effect::Pause { peer, pause } => {
                context.notify_later(PauseOver(peer), pause);
            }
            Effect::Rescan(peer) => self.rescan(peer, context),
            Effect::Distrust { peer, key, reason } => {
                if let Some(proxy) = self.proxies.get(&peer) {
                    proxy.do_send(Distrust { key, reason });
                }
            }
            Effect::Unresponsive { key, reason } => {
                if let Some(daemon) = &self.options.daemon {
                    daemon.unresponsive(key, &reason);
                }
            }
            Effect::Part { peer, part } => {
                self.aggregator
                    .do_send(AggregatorMsg::Event(EventKind::Peer(PeerNews {
                        peer,
                        part,
                    })));
            }
            Effect::Notice(text) => self.aggregator.do_send(AggregatorMsg::notice(text)),
            Effect::Candidates(candidates) => self.scheduler.do_send(candidates),
            Effect::NoneLeft { reason } => {
                if let Some(executor) = self.idle_local_executor {
                    self.scheduler.do_send(ExecutorEvent {
                        executor,
                        kind: ExecutorEventKind::Lost { reason },
                    });
                }
            }
        }
    }

    fn dial(&mut self, number: usize, target: Target) {
        let Some(job) = self.rescans.offered.get(&number).or(self.job.as_ref()) else {
            return;
        };
        self.last_executor += 1;
        let executor = ExecutorId(self.last_executor);
        self.proxies.insert(
            number,
            PeerProxy::new(executor, target, Rc::clone(job)).start(),
        );
        self.executors.insert(executor, number);
    }

    /// Sets the initial estimate of a peer's speed: the daemon's value from earlier runs.
    fn rate(&self, executor: ExecutorId, key: Option<Fingerprint>) {
        if let (Some(key), Some(daemon)) = (key, &self.options.daemon)
            && let Some(permille) = daemon.rate(key)
        {
            self.scheduler.do_send(Rated { executor, permille });
        }
    }
}

fn dialler(options: &PeersOptions) -> PortDialler {
    let settings = link::Settings {
        timing: options.timing,
        level: log::Level::Debug,
        ..link::Settings::new(Hello::of_this_build(0))
    };
    PortDialler {
        identity: Arc::clone(&options.identity),
        trusted: options.trusted.iter().copied().collect(),
        settings: Rc::new(settings),
    }
}

impl Actor for Peers {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        match self.options.after {
            Some(Duration::ZERO) => self.begin(context),
            Some(after) => {
                let seconds = after.as_secs();
                self.all_idle(&format!(
                    "the run was too short: peers are asked after {seconds} s (--network-min-seconds)"
                ));
                context.run_later(after, Self::begin);
            }
            None => {
                self.all_idle(
                    "the run was too short to gain from it (--network-min-seconds 0 asks peers at once)",
                );
                self.estimate(reactor_now(), None, context);
            }
        }
    }
}

impl Handler<Scanned> for Peers {
    type Result = ();

    fn handle(&mut self, Scanned(scanned): Scanned, context: &mut Self::Context) {
        match scanned {
            _ if self.over => {}
            _ if self.job.is_some() => self.rescanned(scanned, context),
            Ok(inputs) => self.count(inputs, context),
            Err(why) => self.handle(Input::Unusable(why), context),
        }
    }
}

impl Handler<ProxyEvent> for Peers {
    type Result = ();

    fn handle(&mut self, event: ProxyEvent, context: &mut Self::Context) {
        let (ProxyEvent::Joined { executor, .. }
        | ProxyEvent::Caveat { executor, .. }
        | ProxyEvent::Notice { executor, .. }
        | ProxyEvent::Worked { executor }
        | ProxyEvent::Unneeded { executor }
        | ProxyEvent::JobDied { executor }
        | ProxyEvent::Outdated { executor }
        | ProxyEvent::Waits { executor, .. }
        | ProxyEvent::Service { executor, .. }
        | ProxyEvent::Over { executor, .. }
        | ProxyEvent::Sending { executor, .. }) = event;
        let Some(&peer) = self.executors.get(&executor) else {
            return;
        };
        match event {
            _ if self.over => {}
            ProxyEvent::Service { key, refusal, .. } => {
                if let Some(daemon) = &self.options.daemon {
                    daemon.inform_service(key, refusal.as_deref());
                }
            }
            ProxyEvent::Sending { sent, total, .. } => {
                let Some(peer) = self.core.name(peer).map(str::to_owned) else {
                    return;
                };
                self.aggregator
                    .do_send(AggregatorMsg::Event(EventKind::Sending {
                        peer,
                        sent,
                        total,
                    }));
            }
            ProxyEvent::Caveat { caveat, .. } => {
                let Some(name) = self.core.name(peer) else {
                    return;
                };
                self.aggregator
                    .do_send(AggregatorMsg::notice(format!("{name}: {caveat}")));
            }
            ProxyEvent::Notice { text, .. } => {
                self.handle(Input::Answers(peer), context);
                let Some(name) = self.core.name(peer) else {
                    return;
                };
                if !self.core.is_here(peer) {
                    self.idle(name, &format!("it {text}"));
                }
                self.aggregator
                    .do_send(AggregatorMsg::notice(format!("{name} {text}")));
            }
            ProxyEvent::JobDied { .. } => self.handle(Input::JobDied(peer), context),
            ProxyEvent::Outdated { .. } => self.handle(Input::Outdated(peer), context),
            ProxyEvent::Unneeded { .. } => self.handle(Input::Unneeded(peer), context),
            ProxyEvent::Worked { .. } => self.handle(Input::Worked(peer), context),
            ProxyEvent::Waits { ahead, .. } => self.handle(Input::Waits { peer, ahead }, context),
            ProxyEvent::Joined {
                key, sent, after, ..
            } => {
                self.handle(Input::Joined { peer, sent, after }, context);
                self.rate(executor, key);
                // A worker's time says nothing about daemons: it may have waited in a queue.
                if let Some(since) = self.joining_since.take().filter(|_| key.is_some()) {
                    let history = self.join_time();
                    let took = reactor_now() - since;
                    actix_rt::task::spawn_blocking(move || history.record(took));
                }
            }
            ProxyEvent::Over {
                key,
                reason,
                joined,
                again,
                ..
            } => {
                self.proxies.remove(&peer);
                self.handle(
                    Input::Over {
                        peer,
                        key,
                        reason,
                        joined,
                        again,
                    },
                    context,
                );
            }
        }
    }
}

impl Handler<PauseOver> for Peers {
    type Result = ();

    fn handle(&mut self, PauseOver(peer): PauseOver, context: &mut Self::Context) {
        self.handle(Input::PauseOver(peer), context);
    }
}

impl Handler<PeerChange> for Peers {
    type Result = ();

    fn handle(&mut self, change: PeerChange, context: &mut Self::Context) {
        // A peer that is known by its address alone may show this key later.
        if let PeerChange::Distrusted { key, .. } = &change {
            self.dialler.trusted.remove(*key);
        }
        match change {
            PeerChange::Distrusted { key, reason } if self.job.is_some() => {
                self.handle(Input::Distrusted { key, reason }, context);
            }
            PeerChange::Usable(target) if self.job.is_some() => {
                if self.options.others_join || self.core.knows(target.key) {
                    self.handle(Input::Usable(target), context);
                }
            }
            // No peer is dialled before the inputs are known.
            PeerChange::Distrusted { key, .. } => {
                self.options.peers.retain(|known| known.key != Some(key))
            }
            PeerChange::Usable(target) => {
                let known = self
                    .options
                    .peers
                    .iter_mut()
                    .find(|known| known.key == target.key);
                match known {
                    // It keeps its first name.
                    Some(known) => known.reach = target.reach,
                    None if self.options.others_join => self.options.peers.push(target),
                    None => return,
                }
                self.scan_once(context);
            }
        }
    }
}

impl Handler<StopPeers> for Peers {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: StopPeers, context: &mut Self::Context) -> Self::Result {
        self.over = true;
        self.handle(Input::End, context);
        let keys: BTreeMap<ExecutorId, Option<Fingerprint>> = self
            .executors
            .iter()
            .map(|(&executor, &number)| (executor, self.core.key(number)))
            .collect();
        let proxies: Vec<_> = std::mem::take(&mut self.proxies).into_values().collect();
        let open = self.dialler.settings.open.clone();
        let daemon = self.options.daemon.take();
        let scheduler = self.scheduler.clone();
        let launchers = Rc::clone(&self.launchers);
        Box::pin(async move {
            if let (Some(daemon), Ok(rates)) = (daemon, scheduler.send(Rates).await) {
                for (executor, permille) in rates {
                    if let Some(key) = keys.get(&executor).copied().flatten() {
                        daemon.update_performance(key, permille);
                    }
                }
            }
            for proxy in &proxies {
                // This fails only if the proxy has died; then its link is closed already.
                let _ = proxy.send(StopProxy).await;
            }
            let _ = tokio::time::timeout(LAST_WORDS, open.drained()).await;
            launchers.close().await;
        })
    }
}
