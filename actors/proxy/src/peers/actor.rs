//! The actor that starts and stops peer proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, ResponseFuture,
    SpawnHandle, WrapFuture,
};
use flotilla_messages::packet::{EngineSpec, WorkPacket};
use flotilla_messages::wire::Hello;
use flotilla_messages::{
    EventKind, ExecSettings, PeerRole, PeerRoleChange, StackTraces, TestCaseProvider,
};
use flotilla_net::link;
use flotilla_os::starting_threads;
use flotilla_pool::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId};
use flotilla_runtime::{reactor_now, run_later};
use flotilla_scheduler::aggregator::{AggregatorMsg, ResultAggregator};
use flotilla_scheduler::changes::InputWatcher;
use flotilla_scheduler::peers::{LocalCapability, RunHandles, StopPeers};
use flotilla_scheduler::{
    CandidatePeers, CountTests, GetPeersWanted, RunIsLong, Scheduler, WatchForLongRun,
};
use flotilla_store::inputs::{DeltaBaseCache, InputSelection, ScanError, StatCache, scan};

use super::PeersOptions;
use super::core::{Effect, Input, PeersCore};
use crate::daemon_client::PeerChange;
use crate::launch::{JoinEvent, WorkerLaunchMethod, WorkerLaunchers};
use crate::proxy::{
    CaseBuilder, InputScan, JobInputs, JobSettings, KeyDistrusted, OmissionHint, PeerLimits,
    PeerProxy, PeerTarget, PeerTransport, PlatformBuilds, ProxyEvent, ProxyEventKind, StopProxy,
    WaitingPeerQueue, WorkPortDialer,
};

/// Maximum number of hosts whose rejected workers are reported. Anyone can connect, so this must be
/// bounded.
const MAX_REFUSED_HOSTS: usize = 8;

/// The timeout for notifying peers that the run is over. A vanished peer delays the run by this
/// timeout plus the three seconds until it is suspected, and docs/design/cross-checks.md limits the
/// total to four seconds.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(700);
/// How often the scheduler is polled for whether it needs more peers.
const DEMAND_EVERY: Duration = Duration::from_millis(200);
/// The reason shown for a peer that has not been dialed.
const UNNEEDED: &str = "there was too little work for it";

/// The peers of one run.
pub struct Peers {
    options: PeersOptions,
    /// The template of the work packets.
    packet: WorkPacket,
    limits: PeerLimits,
    cases: Arc<dyn TestCaseProvider>,
    watch: Arc<InputWatcher>,
    scheduler: Addr<Scheduler>,
    aggregator: Addr<ResultAggregator>,
    local_capability: LocalCapability,
    /// The timer for [`PeersOptions::after`], until it has fired.
    delay: Option<SpawnHandle>,
    stage: InputStage,
    rescans: Rescans,
    core: PeersCore,
    /// The current proxy of each peer that has one, by peer index.
    proxies: BTreeMap<usize, Addr<PeerProxy>>,
    /// The peer index of every current or past executor. A peer that reconnects becomes a new
    /// executor.
    executors: BTreeMap<ExecutorId, usize>,
    /// The most recently allocated executor id. 0 is this machine.
    last_executor: u32,
    dialer: WorkPortDialer,
    launchers: Rc<WorkerLaunchers>,
    /// Workers that connected before the scan finished.
    early_workers: Vec<PeerTarget>,
    /// Hosts for which a rejected worker has already been reported.
    refused_hosts: Vec<String>,
    /// Caveats that have already been reported.
    caveats: BTreeSet<String>,
    /// The notices to print when files are first sent to a peer.
    transfer_notices: Vec<String>,
    over: bool,
}

/// How far the run has got in preparing its inputs for peers.
enum InputStage {
    /// The run is still too short for peers, or has none.
    Unscanned,
    /// The first scan is in progress, or has failed.
    Scanning,
    /// Peers can be dialed.
    Ready {
        job: Rc<JobSettings>,
        first_scan: Rc<InputScan>,
    },
}

impl InputStage {
    fn is_ready(&self) -> bool {
        matches!(self, Self::Ready { .. })
    }
}

/// The input scan has finished.
#[derive(Message)]
#[rtype(result = "()")]
struct ScanFinished(Result<Vec<JobInputs>, InputsError>);

/// An error scanning the inputs for peers.
#[derive(Debug, thiserror::Error)]
enum InputsError {
    #[error(transparent)]
    Selection(Arc<dyn std::error::Error + Send + Sync>),
    #[error(transparent)]
    Scan(#[from] ScanError),
    #[error("the run has no build")]
    NoBuild,
    #[error("cannot start a thread for the inputs: {0}")]
    Thread(#[from] std::io::Error),
}

/// The later scans of a run. Every peer is offered the first scan, since it may already have those
/// blobs.
///
/// If a peer needs a file that has changed since then, it is offered a later scan. It then sees the
/// current inputs, like this machine, and its verdicts list the changed files. Omitting the file
/// instead would fail the tests that load it.
#[derive(Default)]
struct Rescans {
    /// The most recent rescan.
    latest: Option<Rc<InputScan>>,
    /// The rescan offered to each peer in place of the first scan, by peer index.
    offered: BTreeMap<usize, Rc<InputScan>>,
    /// The peers that are waiting for a rescan to finish.
    waiting: Vec<usize>,
}

impl Peers {
    /// Creates the actor for a run in the tree at `root`.
    pub fn new(
        options: PeersOptions,
        root: &Path,
        exec: ExecSettings,
        run: RunHandles,
        local_capability: LocalCapability,
    ) -> Self {
        // Each proxy fills in the peer-specific fields. The number of tests is set later.
        let packet = WorkPacket {
            offers_all: true,
            is_optional: local_capability == LocalCapability::All,
            client_root: root.to_string_lossy().into_owned(),
            logical_root: options.logical_root.clone(),
            env: options.env.clone(),
            conditions: options.conditions.clone(),
            exec,
            ..WorkPacket::new(EngineSpec::Builtin)
        };
        let mut core = PeersCore::new(local_capability != LocalCapability::All, options.infra_wait);
        if options.launch.join_listener.is_some() {
            core = core.listening();
        }
        Self {
            dialer: dialler(&options),
            limits: PeerLimits {
                is_needed: local_capability != LocalCapability::All,
                output_cap: packet.exec.output_cap,
                timeout: options.timeout,
                debugger_time: if packet.exec.stacks > 0 {
                    StackTraces::MAX_TIME
                } else {
                    Duration::ZERO
                },
            },
            core,
            launchers: Rc::new(WorkerLaunchers::new(
                options.launch.clone(),
                options.timeout,
            )),
            options,
            packet,
            cases: run.cases,
            watch: run.watch,
            scheduler: run.scheduler,
            aggregator: run.aggregator,
            local_capability,
            delay: None,
            stage: InputStage::Unscanned,
            rescans: Rescans::default(),
            proxies: BTreeMap::new(),
            executors: BTreeMap::new(),
            last_executor: 0,
            early_workers: Vec::new(),
            refused_hosts: Vec::new(),
            caveats: BTreeSet::new(),
            transfer_notices: Vec::new(),
            over: false,
        }
    }

    /// Starts bringing peers into the run.
    fn begin(&mut self, context: &mut Context<Self>) {
        self.delay = None;
        if !self.over
            && let Some(daemon) = &self.options.daemon
        {
            daemon.watch(
                context.address().recipient(),
                self.aggregator.clone().recipient(),
            );
        }
        // Submit the pilots now, so that their queue time overlaps with the input scan.
        let launchers = Rc::clone(&self.launchers);
        let aggregator = self.aggregator.clone();
        actix_rt::spawn(async move {
            launchers
                .run_pilots(&|text| aggregator.do_send(AggregatorMsg::notice(text)))
                .await;
        });
        if let Some(join_listener) = self.options.launch.join_listener.clone() {
            self.notice(format!(
                "listening for workers at {}",
                join_listener.address()
            ));
            let address = context.address();
            actix_rt::spawn(join_listener.serve(Rc::new(move |event| address.do_send(event))));
        }
        if !self.options.peers.is_empty() || self.options.launch.join_listener.is_some() {
            self.scan_once(context);
        }
    }

    fn scan_once(&mut self, context: &mut Context<Self>) {
        if !self.over && matches!(self.stage, InputStage::Unscanned) {
            self.stage = InputStage::Scanning;
            self.report_all_idle("the inputs for peers were still being read");
            self.scan(context);
        }
    }

    fn report(&self, event: EventKind) {
        self.aggregator.do_send(AggregatorMsg::Event(event));
    }

    fn notice(&self, text: String) {
        self.aggregator.do_send(AggregatorMsg::notice(text));
    }

    /// Records why a peer that has not been added to the core is idle.
    fn report_idle(&self, peer: &PeerTarget, reason: &str) {
        self.report(EventKind::Peer(PeerRoleChange {
            peer: peer.name.clone(),
            role: PeerRole::Idle {
                reason: reason.to_owned(),
            },
        }));
    }

    /// Records the same idle reason for all peers. Does nothing once the peers have been passed to
    /// the core.
    fn report_all_idle(&self, reason: &str) {
        for peer in &self.options.peers {
            self.report_idle(peer, reason);
        }
    }

    /// Scans the inputs on a detached thread, so that the run can finish without waiting for it.
    fn scan(&self, context: &mut Context<Self>) {
        let selected = Arc::clone(&self.options.inputs);
        let bases_dir = self.options.bases_dir.clone();
        let cache_file = self.options.stat_cache_file.clone();
        let address = context.address();
        let watch = Arc::clone(&self.watch);
        let is_rescan = self.stage.is_ready();
        let scan_all = move || {
            let mut cache = StatCache::load(cache_file);
            let mut inputs = |(platform, selection): (PlatformBuilds, InputSelection)| {
                let mut tree = starting_threads(|| scan(&selection, &mut cache))??;
                let changed = watch.record_scan(std::mem::take(&mut tree.scanned));
                let bases = bases_dir
                    .as_ref()
                    .map(|dir| DeltaBaseCache::open(dir, &tree));
                Ok(JobInputs::new(
                    platform,
                    tree,
                    bases.unwrap_or_default(),
                    changed,
                ))
            };
            address.do_send(ScanFinished(match &**selected {
                Ok(selected) if is_rescan => selected
                    .current_platforms()
                    .into_iter()
                    .map(&mut inputs)
                    .collect(),
                Ok(selected) => selected
                    .platforms
                    .iter()
                    .cloned()
                    .map(&mut inputs)
                    .collect(),
                Err(error) => Err(InputsError::Selection(Arc::clone(error))),
            }));
            watch.index_inputs();
            if let Err(error) = cache.save() {
                log::info!("the next run will read all inputs again: {error}");
            }
        };
        if let Err(error) = std::thread::Builder::new()
            .name("inputs".into())
            .spawn(scan_all)
        {
            context.notify(ScanFinished(Err(error.into())));
        }
    }

    /// Fetches the number of tests from the scheduler (peers log it), and then brings the peers in.
    fn count_tests_and_bring_in(&self, inputs: InputScan, context: &mut Context<Self>) {
        let asked = self.scheduler.send(CountTests).into_actor(self);
        context.spawn(asked.map(|tests, this, context| {
            this.packet.tests = tests.unwrap_or_default();
            if !this.over {
                this.bring_in(inputs, context);
            }
        }));
    }

    fn bring_in(&mut self, inputs: InputScan, context: &mut Context<Self>) {
        let counts = inputs.first.tree.counts;
        log::info!(
            "inputs: {} files, {} bytes, {} files read",
            counts.files,
            counts.bytes,
            counts.read
        );
        let mut omission_hint = OmissionHint {
            selector: None,
            unsendable: inputs.first.tree.unsent.notice(),
        };
        if let Ok(selected) = &**self.options.inputs {
            self.options.warnings.extend_from_slice(&selected.warnings);
            self.transfer_notices.clone_from(&selected.transfer_notices);
            omission_hint.selector.clone_from(&selected.selector);
        }
        self.options
            .omission_hint
            .get_or_init(|| omission_hint.clone());
        let root = inputs.first.tree.on_disk.clone();
        let maker = match CaseBuilder::start(Arc::clone(&self.cases), Arc::clone(&self.watch), root)
        {
            Ok(maker) => maker,
            Err(error) => {
                let why = format!("cannot start a thread for test cases: {error}");
                self.handle(Input::Unusable(why), context);
                return;
            }
        };
        let job = Rc::new(JobSettings {
            dialer: self.dialer.clone(),
            packet: self.packet.clone(),
            limits: self.limits,
            difference_policy: self.options.difference_policy.clone(),
            suite_locales: self.options.suite_locales.clone(),
            omission_hint,
            launchers: Rc::clone(&self.launchers),
            gateway: self.options.gateway.clone(),
            case_maker: maker,
            waiting_peers: WaitingPeerQueue::default(),
            scheduler: self.scheduler.clone(),
            owner: context.address().recipient(),
        });
        self.stage = InputStage::Ready {
            job,
            first_scan: Rc::new(inputs),
        };
        self.report_all_idle(UNNEEDED);
        let peers = std::mem::take(&mut self.options.peers);
        self.handle(Input::Begin(peers), context);
        for target in std::mem::take(&mut self.early_workers) {
            self.handle(Input::Arrived(target), context);
        }
        self.follow_demand(context);
    }

    /// Offers this peer a newer scan than the one it was last offered.
    fn rescan(&mut self, peer: usize, context: &mut Context<Self>) {
        let latest = self.rescans.latest.as_ref().map(Rc::as_ptr);
        if latest != self.rescans.offered.get(&peer).map(Rc::as_ptr) {
            self.offer_latest(peer, context);
            return;
        }
        self.rescans.waiting.push(peer);
        if self.rescans.waiting.len() == 1 {
            self.scan(context);
        }
    }

    /// Dials the peers that were waiting for this scan. If the scan failed, they will soon request
    /// another rescan.
    fn rescanned(&mut self, scanned: Result<InputScan, InputsError>, context: &mut Context<Self>) {
        match scanned {
            Ok(inputs) => self.rescans.latest = Some(Rc::new(inputs)),
            Err(error) => log::info!("cannot scan the inputs again: {error}"),
        }
        for peer in std::mem::take(&mut self.rescans.waiting) {
            self.offer_latest(peer, context);
        }
    }

    fn offer_latest(&mut self, peer: usize, context: &mut Context<Self>) {
        if let Some(latest) = &self.rescans.latest {
            self.rescans.offered.insert(peer, Rc::clone(latest));
        }
        self.handle(Input::PauseOver(peer), context);
    }

    /// Keeps polling the scheduler, and dials as many peers as it needs.
    fn follow_demand(&mut self, context: &mut Context<Self>) {
        run_later(context, DEMAND_EVERY, |this, context| {
            if !this.over {
                this.follow_demand(context);
            }
        });
        self.handle(Input::Tick, context);
        if self.core.has_reserve() {
            context.spawn(self.scheduler.send(GetPeersWanted).into_actor(self).map(
                |wanted, this, context| {
                    if let Ok(Some(count)) = wanted {
                        this.handle(Input::Wanted(count), context);
                    }
                },
            ));
        }
    }

    fn handle(&mut self, input: Input, context: &mut Context<Self>) {
        match &input {
            Input::Unusable(why) => self.report_all_idle(why),
            Input::Usable(target) if !self.core.knows(target.key) => {
                self.report_idle(target, UNNEEDED);
            }
            _ => {}
        }
        let mut effects = Vec::new();
        self.core.handle(reactor_now(), input, &mut effects);
        for effect in effects {
            self.perform(effect, context);
        }
    }

    fn perform(&mut self, effect: Effect, context: &mut Context<Self>) {
        match effect {
            Effect::Dial { peer, target } => self.dial(peer, target),
            Effect::Pause { peer, pause } => {
                context.notify_later(Input::PauseOver(peer), pause);
            }
            Effect::Rescan(peer) => self.rescan(peer, context),
            Effect::Distrust { peer, key, reason } => {
                if let Some(proxy) = self.proxies.get(&peer) {
                    proxy.do_send(KeyDistrusted { key, reason });
                }
            }
            Effect::Release { start, reason } => self.launchers.release(&start, reason),
            Effect::Unresponsive { key, reason } => {
                if let Some(daemon) = &self.options.daemon {
                    daemon.inform_unresponsive(key, &reason);
                }
            }
            Effect::Role { peer, role } => {
                self.report(EventKind::Peer(PeerRoleChange { peer, role }));
            }
            Effect::Notice(text) => self.notice(text),
            Effect::Candidates(candidates) => self.scheduler.do_send(candidates),
            Effect::NoneLeft { reason } => self.give_up(reason),
        }
    }

    /// Notifies the scheduler that no peer is left for the tests that this machine cannot run.
    fn give_up(&self, reason: String) {
        if let LocalCapability::Nothing(executor) = self.local_capability {
            let kind = ExecutorEventKind::Lost { reason };
            self.scheduler.do_send(ExecutorEvent { executor, kind });
        } else {
            self.notice(reason);
            self.scheduler.do_send(CandidatePeers::default());
        }
    }

    fn dial(&mut self, number: usize, target: PeerTarget) {
        let InputStage::Ready { job, first_scan } = &self.stage else {
            return;
        };
        let inputs = self.rescans.offered.get(&number).unwrap_or(first_scan);
        self.last_executor += 1;
        let executor = ExecutorId(self.last_executor);
        let proxy = PeerProxy::new(executor, target, Rc::clone(job), Rc::clone(inputs));
        self.proxies.insert(number, proxy.start());
        self.executors.insert(executor, number);
    }
}

fn dialler(options: &PeersOptions) -> WorkPortDialer {
    let settings = link::LinkSettings {
        timeouts: options.timeouts,
        level: log::Level::Debug,
        ..link::LinkSettings::new(Hello::for_this_build(0))
    };
    WorkPortDialer {
        identity: Arc::clone(&options.identity),
        trusted: options.trusted.iter().copied().collect(),
        settings: Rc::new(settings),
    }
}

impl Actor for Peers {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let after = self.options.after;
        if after.is_zero() {
            self.begin(context);
            return;
        }
        self.report_all_idle(&format!(
            "the run was too short: peers are used after {} s (--network-min-seconds)",
            after.as_secs()
        ));
        self.delay = Some(context.run_later(after, Self::begin));
        if self.options.skips_delay_if_long {
            self.scheduler
                .do_send(WatchForLongRun(context.address().recipient()));
        }
    }
}

impl Handler<RunIsLong> for Peers {
    type Result = ();

    fn handle(&mut self, _: RunIsLong, context: &mut Self::Context) {
        if let Some(delay) = self.delay {
            context.cancel_future(delay);
            self.begin(context);
        }
    }
}

impl Handler<ScanFinished> for Peers {
    type Result = ();

    fn handle(&mut self, ScanFinished(scanned): ScanFinished, context: &mut Self::Context) {
        let scanned = scanned.and_then(|all| InputScan::new(all).ok_or(InputsError::NoBuild));
        match scanned {
            _ if self.over => {}
            _ if self.stage.is_ready() => self.rescanned(scanned, context),
            Ok(inputs) => self.count_tests_and_bring_in(inputs, context),
            Err(error) => self.handle(Input::Unusable(error.to_string()), context),
        }
    }
}

impl Handler<ProxyEvent> for Peers {
    type Result = ();

    fn handle(&mut self, ProxyEvent { executor, kind }: ProxyEvent, context: &mut Self::Context) {
        let Some(&peer) = self.executors.get(&executor) else {
            return;
        };
        // These may also explain why the first peer refuses the run.
        for warning in std::mem::take(&mut self.options.warnings) {
            self.report(EventKind::Warning(warning));
        }
        let name = self.core.name(peer).unwrap_or_default();
        match kind {
            _ if self.over => {}
            ProxyEventKind::Service { key, refusal } => {
                if let Some(daemon) = &self.options.daemon {
                    daemon.inform_service(key, refusal.as_deref());
                }
            }
            ProxyEventKind::Sending { sent, total } => {
                let peer = name.to_owned();
                self.report(EventKind::Sending { peer, sent, total });
            }
            ProxyEventKind::PackSent => {
                for notice in std::mem::take(&mut self.transfer_notices) {
                    self.notice(notice);
                }
            }
            ProxyEventKind::WeakConfinement(_) if !self.options.is_verbose => {}
            ProxyEventKind::Caveat(caveat) | ProxyEventKind::WeakConfinement(caveat) => {
                let text = format!("{name}: {caveat}");
                // Machines in a pool tend to be identical, so report each caveat only once.
                if self.caveats.insert(caveat) {
                    self.report(EventKind::Warning(text));
                }
            }
            ProxyEventKind::Draining => self.handle(Input::Draining(peer), context),
            ProxyEventKind::Notice(text) => self.handle(Input::Notice { peer, text }, context),
            ProxyEventKind::Connected => self.handle(Input::Connected(peer), context),
            ProxyEventKind::Worked => self.handle(Input::Worked(peer), context),
            ProxyEventKind::Waits { reason } => self.handle(Input::Waits { peer, reason }, context),
            ProxyEventKind::Joined { slots, sent, after } => {
                let joined = Input::Joined {
                    peer,
                    slots,
                    sent,
                    after,
                };
                self.handle(joined, context);
            }
            ProxyEventKind::Over { key, end } => {
                self.proxies.remove(&peer);
                self.handle(Input::Over { peer, key, end }, context);
            }
        }
    }
}

impl Handler<JoinEvent> for Peers {
    type Result = ();

    fn handle(&mut self, event: JoinEvent, context: &mut Self::Context) {
        match event {
            JoinEvent::Arrived { id, name } => {
                let target = PeerTarget {
                    name,
                    transport: PeerTransport::Worker(WorkerLaunchMethod::Joins(id)),
                    key: None,
                };
                if self.stage.is_ready() {
                    self.handle(Input::Arrived(target), context);
                } else {
                    self.early_workers.push(target);
                }
            }
            JoinEvent::Refused(host) => {
                if self.refused_hosts.len() < MAX_REFUSED_HOSTS
                    && !self.refused_hosts.contains(&host)
                {
                    self.notice(format!(
                        "rejected a worker at {host}: it has a different secret or --join-id"
                    ));
                    self.refused_hosts.push(host);
                }
            }
        }
    }
}

impl Handler<Input> for Peers {
    type Result = ();

    fn handle(&mut self, input: Input, context: &mut Self::Context) {
        self.handle(input, context);
    }
}

impl Handler<PeerChange> for Peers {
    type Result = ();

    fn handle(&mut self, change: PeerChange, context: &mut Self::Context) {
        // Stop accepting the key, since a peer that is only known by its address might present it
        // later.
        if let PeerChange::Distrusted { key, .. } = &change {
            self.dialer.trusted.remove(*key);
        }
        match change {
            PeerChange::Distrusted { key, reason } if self.stage.is_ready() => {
                self.handle(Input::Distrusted { key, reason }, context);
            }
            PeerChange::Usable(target) if self.stage.is_ready() => {
                if self.options.others_join || self.core.knows(target.key) {
                    self.handle(Input::Usable(target), context);
                }
            }
            // No peer is dialed before the scan finishes, so it is enough to update the list.
            PeerChange::Distrusted { key, .. } => {
                self.options.peers.retain(|known| known.key != Some(key));
            }
            PeerChange::Usable(target) => {
                let known = self
                    .options
                    .peers
                    .iter_mut()
                    .find(|known| known.key == target.key);
                match known {
                    // The peer keeps its original name.
                    Some(known) => known.transport = target.transport,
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
        let proxies: Vec<_> = std::mem::take(&mut self.proxies).into_values().collect();
        let open = self.dialer.settings.open.clone();
        // The session with the daemon closes once its last handle is dropped.
        self.options.daemon = None;
        let launchers = Rc::clone(&self.launchers);
        Box::pin(async move {
            for proxy in &proxies {
                // This only fails if the proxy has died, in which case its link is already closed.
                let _ = proxy.send(StopProxy).await;
            }
            if tokio::time::timeout(GOODBYE_TIMEOUT, open.drained())
                .await
                .is_err()
            {
                log::debug!("not all peers have received the end of the run");
            }
            launchers.close().await;
        })
    }
}
