//! The cores of a run, wired as their actors are: scheduler, aggregator, peers and proxies.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::time::{Duration, SystemTime};

use flotilla_daemon::status;
use flotilla_daemon::work::slot_scheduler;
use flotilla_messages::inputs::BlobPack;
use flotilla_messages::packet::{EngineSpec, WorkPacket};
use flotilla_messages::port::local::ConcurrencyLimits;
use flotilla_messages::port::work::{WORK_PORT, WorkMessage};
use flotilla_messages::wire::Hello;
use flotilla_messages::{
    CaseId, EventKind, ExecutionPlace, Fingerprint, PeerRoleChange, TestCase, Timestamp,
};
use flotilla_net::link::{KeyAdmissionRule, LinkId};
use flotilla_net::trust::TrustedKeys;
use flotilla_pool::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId, Lease};
use flotilla_pool::pool::LocalPool;
use flotilla_proxy::daemon_client::{KnownPeers, PeerChange};
use flotilla_proxy::launch::WorkerLaunchMethod;
use flotilla_proxy::peers;
use flotilla_proxy::proxy::{self, PeerLimits, PeerNames, PeerTarget, PeerTransport};
use flotilla_scheduler::aggregator::{self, AggregatorMsg, FlakyPolicy, VerdictPolicy};
use flotilla_scheduler::{self as scheduler, FailureLimit, RerunPolicy, SchedulerOptions};

use super::audit::Audit;
use super::daemon::{Daemon, stored_trust};
use super::network::{exporter, reset};
use super::plan::{KEYS, MILLI, Mode, SECOND, address, key, machine_at, pick};
use super::pool::Pool;
use super::room::{Pid, Room, effects};
use super::step::{Socket, SocketEvent, Step};

const LOCAL: ExecutorId = ExecutorId(0);
/// `--infra-wait`: longer than all faults of the liveness mode together.
const INFRA_WAIT: Duration = Duration::from_mins(1);
/// `peer-timeout` is shorter than by default, which keeps histories short.
const LIMITS: PeerLimits = PeerLimits {
    output_cap: flotilla_messages::ExecSettings::DEFAULT_OUTPUT_CAP,
    timeout: Duration::from_secs(30),
    debugger_time: Duration::ZERO,
    is_needed: true,
};
/// More blobs than a history can damage.
const BLOBS: usize = 10;

struct Proxy {
    /// Whether the run has no local slots.
    is_needed: bool,
    core: proxy::ProxyCore,
    peer: usize,
    target: PeerTarget,
    socket: Socket,
    /// The key that the peer has shown.
    key: Option<Fingerprint>,
}

pub struct Runner {
    pub pid: Pid,
    run: usize,
    scheduler: scheduler::SchedulerCore,
    aggregator: aggregator::AggregatorCore,
    peers: peers::PeersCore,
    proxies: BTreeMap<ExecutorId, Proxy>,
    pool: Pool,
    /// The daemon that ran when the run began.
    daemon: Option<Pid>,
    known: KnownPeers,
    /// The slots and permits that were last claimed from it.
    claimed_slots: i16,
    claimed_permits: Vec<(u64, ConcurrencyLimits)>,
    /// The keys that peers of `--peer` may have.
    trusted: TrustedKeys,
    ticks: u64,
    audit: Audit,
}

fn report(room: &mut Room, executor: ExecutorId, kind: ExecutorEventKind) {
    room.post(Step::Scheduler(scheduler::Input::Executor(ExecutorEvent {
        executor,
        kind,
    })));
}

/// Lists the tests of a run, in batches.
fn list(room: &mut Room, run: usize) {
    let entries: Vec<_> = room.plan.runs[run]
        .tests
        .clone()
        .map(|id| room.plan.test(CaseId(id)).entry())
        .collect();
    let pause = match room.plan.mode {
        Mode::Office => MILLI,
        _ => pick(&mut room.dice, &[MILLI, MILLI, 400 * MILLI]),
    };
    let found = entries
        .chunks(12)
        .map(|batch| scheduler::Input::Found(batch.to_vec()));
    for (number, input) in (0..).zip(found.chain([scheduler::Input::AllFound])) {
        room.after(number * pause, Step::Scheduler(input));
    }
}

/// Lets all other machines arrive as workers with one name, each of them twice.
fn start_workers(room: &mut Room) {
    let here = room.here;
    for machine in (0..room.machines.len()).filter(|machine| *machine != here) {
        let target = PeerTarget {
            name: "worker".into(),
            transport: PeerTransport::Worker(WorkerLaunchMethod::Joins(machine.to_string())),
            key: None,
        };
        for _ in 0..2 {
            let delay = 100 * MILLI + room.dice.u64(..5 * SECOND);
            room.after(delay, Step::Peers(peers::Input::Arrived(target.clone())));
        }
    }
}

impl Runner {
    pub fn start(room: &mut Room, run: usize, daemon: Option<&Daemon>) -> Self {
        room.spawn(room.plan.runs[run].machine, Some(run));
        let trusted = stored_trust(room).trusted().copied().collect();
        let views = daemon.map(|daemon| daemon.peers(room)).unwrap_or_default();
        let plan = &room.plan.runs[run];
        let listens = plan.listens;
        let targets = if listens {
            Vec::new()
        } else if plan.names_peers {
            let named = |machine| PeerTarget {
                name: format!("m{machine}"),
                transport: PeerTransport::Port(address(machine, WORK_PORT)),
                key: None,
            };
            (0..room.machines.len())
                .rev()
                .filter(|machine| *machine != room.here)
                .map(named)
                .collect()
        } else {
            let names = PeerNames::new(&views);
            views
                .iter()
                .filter_map(|view| PeerTarget::reported(view, &names))
                .collect()
        };
        let slots = plan.local_jobs;
        let local_jobs = NonZeroUsize::new(plan.local_jobs.into());
        let policy = VerdictPolicy {
            flaky: if plan.flaky_fails {
                FlakyPolicy::Fail
            } else {
                FlakyPolicy::Pass
            },
            ..VerdictPolicy::default()
        };
        let mut peers = peers::PeersCore::new(slots == 0, INFRA_WAIT);
        if listens {
            peers = peers.listening();
        }
        let mut runner = Self {
            pid: room.pid,
            run,
            scheduler: scheduler::SchedulerCore::new(SchedulerOptions {
                check_policy: plan.confirm,
                reruns: RerunPolicy {
                    count: Some(plan.reruns),
                    max_tests: 5,
                    ..RerunPolicy::default()
                },
                failure_limit: FailureLimit {
                    failures: plan.failure_limit,
                    flaky_counts: plan.flaky_fails,
                    local_slots: local_jobs,
                },
                ..SchedulerOptions::default()
            }),
            aggregator: aggregator::AggregatorCore::new(policy, room.now),
            peers,
            proxies: BTreeMap::new(),
            pool: Pool::new(None, slots),
            daemon: daemon.map(|daemon| daemon.pid),
            known: KnownPeers::new(&views),
            trusted,
            ticks: 0,
            claimed_slots: 0,
            claimed_permits: Vec::new(),
            audit: Audit::default(),
        };
        runner.audit.machines.push(room.here);
        runner.audit.trust_is(room, &runner.trusted);
        runner.claim_slots(room, slots.into());
        if room.plan.mode == Mode::Office && daemon.is_some() {
            runner.pool.permits = Some(Vec::new());
        }
        let credit = local_jobs.map_or(0, LocalPool::credit);
        room.post(Step::Scheduler(scheduler::Input::Joined {
            executor: LOCAL,
            lacks: Vec::new(),
            place: ExecutionPlace::Local,
            credit,
            slots: slots.into(),
            max_heavy: 1,
        }));
        room.post(Step::Peers(peers::Input::Begin(targets)));
        if listens {
            start_workers(room);
        }
        room.post(Step::Tick);
        room.within(2 * SECOND, Step::AskDaemon);
        list(room, run);
        runner
    }

    fn tell_daemon(&self, room: &mut Room, step: Step) {
        if let Some(pid) = self.daemon {
            room.at(room.time, pid, step);
        }
    }

    fn claim_slots(&mut self, room: &mut Room, slots: usize) {
        let change = slots as i16 - self.claimed_slots;
        if change != 0 {
            self.claimed_slots += change;
            self.tell_daemon(room, Step::Claim(change));
        }
    }

    fn claim_permits(&mut self, room: &mut Room, tests: Vec<(u64, ConcurrencyLimits)>) {
        if self.pool.permits.is_some() && self.claimed_permits != tests {
            self.claimed_permits.clone_from(&tests);
            self.tell_daemon(
                room,
                Step::Sharing(slot_scheduler::Input::Local(self.local_link(), tests)),
            );
            room.after(MILLI, Step::AskPermits);
        }
    }

    fn local_link(&self) -> LinkId {
        LinkId::Accepted(self.run as u64)
    }

    fn ask_permits(&mut self, room: &mut Room, daemon: &Daemon) {
        let granted = daemon.work.slot_scheduler.permits(self.local_link());
        if granted.len() < self.claimed_permits.len() {
            room.after(20 * MILLI, Step::AskPermits);
        }
        self.pool.permits = Some(granted);
        self.pool.fill(room);
    }

    /// Takes a step. `daemon` is the one that runs on this machine now.
    pub fn step(&mut self, room: &mut Room, step: Step, daemon: Option<&Daemon>) {
        match step {
            Step::Scheduler(input) => self.scheduler(room, input),
            Step::Aggregator(message) => self.aggregator(room, message),
            Step::Peers(input) => self.peers(room, input),
            Step::Proxy(executor, input) => self.proxy(room, executor, input),
            Step::Link(socket, news) => self.link(room, socket, news),
            Step::Distrust(executor, key, reason) => {
                let proxy = &self.proxies[&executor];
                if proxy.key.or(proxy.target.key) == Some(key) {
                    self.proxy(room, executor, proxy::Input::Distrusted(reason));
                }
            }
            Step::AssignHere(leases) => {
                for lease in leases {
                    self.pool
                        .run(room, lease.id, room.plan.test(lease.test).case());
                }
            }
            Step::WithdrawHere(leases) => {
                self.pool.withdraw(room, |lease| {
                    leases.as_ref().is_none_or(|leases| leases.contains(&lease))
                });
            }
            Step::TestEnds(_, lease) => self.pool.test_ends(room, lease),
            Step::Pool(_, kind) => {
                self.scheduler(
                    room,
                    scheduler::Input::Executor(ExecutorEvent {
                        executor: LOCAL,
                        kind,
                    }),
                );
            }
            Step::Tick => self.tick(room),
            Step::AskDaemon => {
                if let Some(daemon) = daemon.filter(|daemon| Some(daemon.pid) == self.daemon) {
                    self.ask(room, daemon);
                }
            }
            Step::AskPermits => {
                self.ask_permits(room, daemon.expect("an office's daemons keep running"));
            }
            other => unreachable!("{other:?} in a runner"),
        }
        if let Some(slots) = self.scheduler.local_slots_wanted() {
            self.claim_slots(room, slots);
        }
        self.claim_permits(room, self.pool.permit_claims());
    }

    /// Stands for all regular timers. The scheduler's is slower than the real one, which keeps
    /// histories short.
    fn tick(&mut self, room: &mut Room) {
        self.ticks += 1;
        if room.plan.mode == Mode::Office {
            self.audit
                .check_idleness(room, self.run, self.pool.running.len());
        }
        if self.scheduler.wants_ticks() {
            self.scheduler(room, scheduler::Input::Tick);
        }
        self.peers(room, peers::Input::Tick);
        if self.peers.has_reserve()
            && let Some(wanted) = self.scheduler.peers_wanted()
        {
            self.peers(room, peers::Input::Wanted(wanted));
        }
        if self.ticks.is_multiple_of(4) {
            self.all_proxies(room, || proxy::Input::Tick);
        }
        room.wake(Some(room.now + Duration::from_millis(250)), Step::Tick);
    }

    fn all_proxies(&mut self, room: &mut Room, input: impl Fn() -> proxy::Input) {
        for (executor, proxy) in self
            .proxies
            .iter_mut()
            .filter(|(_, proxy)| !proxy.core.is_over())
        {
            proxy.handle(room, *executor, input());
        }
    }

    fn ask(&mut self, room: &mut Room, daemon: &Daemon) {
        self.audit.trust_is(room, &daemon.trusted);
        let plan = &room.plan.runs[self.run];
        let others_join = plan.local_jobs > 0 && !plan.names_peers;
        for change in self.known.update(&daemon.peers(room)) {
            match change {
                PeerChange::Distrusted { key, reason } => {
                    self.trusted.remove(key);
                    room.post(Step::Peers(peers::Input::Distrusted { key, reason }));
                    // The worst moment for a link to break, which chance would hardly ever choose.
                    if let Some(proxy) = self.proxies.values().rfind(|proxy| proxy.key == Some(key))
                        && room.dice.bool()
                    {
                        room.after(0, Step::Frame(proxy.socket, reset()));
                    }
                }
                PeerChange::Usable(target) if others_join || self.peers.knows(target.key) => {
                    room.post(Step::Peers(peers::Input::Usable(target)));
                }
                PeerChange::Usable(_) => {}
            }
        }
        room.after(2 * SECOND, Step::AskDaemon);
    }

    fn scheduler(&mut self, room: &mut Room, input: scheduler::Input) {
        use scheduler::Effect::*;
        self.audit.input(room, &input);
        for effect in effects(|out| self.scheduler.handle(room.now, input, out)) {
            self.audit.effect(room, &effect);
            room.post(match effect {
                Assign {
                    executor: LOCAL,
                    leases,
                } => Step::AssignHere(leases),
                Withdraw {
                    executor: LOCAL,
                    leases,
                } => Step::WithdrawHere(Some(leases)),
                StopExecutor {
                    executor: LOCAL, ..
                } => Step::WithdrawHere(None),
                Assign { executor, leases } => Step::Proxy(executor, proxy::Input::Assign(leases)),
                Withdraw { executor, leases } => {
                    Step::Proxy(executor, proxy::Input::Withdraw(leases))
                }
                StopExecutor { executor, .. } => Step::Proxy(executor, proxy::Input::Stop),
                DropIfSilent(executor) => Step::Proxy(executor, proxy::Input::DropIfSilent),
                Tell(message) => Step::Aggregator(message),
                Stuck { .. } => continue,
            });
        }
    }

    fn aggregator(&mut self, room: &mut Room, message: AggregatorMsg) {
        let now = Timestamp {
            instant: room.now,
            at: SystemTime::UNIX_EPOCH + Duration::from_secs(room.date()),
        };
        for event in effects(|out| self.aggregator.handle(now, message, out)) {
            match event.kind {
                EventKind::Finished(verdict) => self.audit.verdict(room, &verdict),
                EventKind::RunFinished(end) => {
                    self.audit.end(room, self.run, &end);
                    self.peers(room, peers::Input::End);
                    self.all_proxies(room, || proxy::Input::Stop);
                    self.claim_slots(room, 0);
                    self.claim_permits(room, Vec::new());
                    self.daemon = None;
                    room.post(Step::Exit);
                }
                _ => {}
            }
        }
    }

    fn peers(&mut self, room: &mut Room, input: peers::Input) {
        use peers::Effect::*;
        for effect in effects(|out| self.peers.handle(room.now, input, out)) {
            match effect {
                Dial { peer, target } => self.dial(room, peer, target),
                Pause { peer, pause } => {
                    room.wake(
                        Some(room.now + pause),
                        Step::Peers(peers::Input::PauseOver(peer)),
                    );
                }
                Rescan(peer) => room.post(Step::Peers(peers::Input::PauseOver(peer))),
                Distrust { peer, key, reason } => {
                    if let Some((executor, _)) =
                        self.proxies.iter().rfind(|(_, proxy)| proxy.peer == peer)
                    {
                        room.post(Step::Distrust(*executor, key, reason));
                    }
                }
                Release { .. } => {}
                Unresponsive { key, .. } => {
                    self.tell_daemon(room, Step::Status(status::Input::Unresponsive(key)));
                }
                Role { peer, role } => room.post(Step::Aggregator(AggregatorMsg::Event(
                    EventKind::Peer(PeerRoleChange { peer, role }),
                ))),
                Notice(text) => room.post(Step::Aggregator(AggregatorMsg::notice(text))),
                Candidates(candidates) => {
                    room.post(Step::Scheduler(scheduler::Input::Candidates(candidates)));
                }
                NoneLeft { reason } => report(room, LOCAL, ExecutorEventKind::Lost { reason }),
            }
        }
    }

    fn dial(&mut self, room: &mut Room, peer: usize, target: PeerTarget) {
        let executor = ExecutorId(self.audit.machines.len() as u32);
        let address = match &target.transport {
            PeerTransport::Port(address) => *address,
            PeerTransport::Worker(WorkerLaunchMethod::Joins(id)) => {
                address(id.parse().expect("a machine"), WORK_PORT)
            }
            other => unreachable!("{other:?} in a history"),
        };
        self.audit.machines.push(machine_at(address));
        let keys = target
            .key
            .map_or_else(|| self.trusted.clone(), |key| TrustedKeys::from_iter([key]));
        let socket = room.dial(
            executor.0.into(),
            address,
            KeyAdmissionRule::TrustedKeys(keys),
            Hello::for_this_build(0),
        );
        let is_needed = room.plan.runs[self.run].local_jobs == 0;
        let core = proxy::ProxyCore::new(
            BLOBS,
            false,
            WORK_PORT,
            PeerLimits {
                is_needed,
                ..LIMITS
            },
        );
        self.proxies.insert(
            executor,
            Proxy {
                core,
                is_needed,
                peer,
                target,
                socket,
                key: None,
            },
        );
    }

    fn link(&mut self, room: &mut Room, socket: Socket, news: SocketEvent) {
        let LinkId::Dialed(number) = room.endpoint(socket).id else {
            unreachable!("a runner has no port")
        };
        let input = match news {
            SocketEvent::Up(..) => proxy::Input::Up,
            SocketEvent::Work(message) => proxy::Input::Received(message),
            SocketEvent::Suspected(suspected) => proxy::Input::Suspected(suspected),
            SocketEvent::Ended(end) => proxy::Input::Ended(end),
            SocketEvent::Status(_) => unreachable!("a status on the Work port"),
        };
        self.proxy(room, ExecutorId(number as u32), input);
    }

    fn proxy(&mut self, room: &mut Room, executor: ExecutorId, input: proxy::Input) {
        self.proxies
            .get_mut(&executor)
            .expect("a proxy that was dialed")
            .handle(room, executor, input);
    }
}

impl Proxy {
    fn handle(&mut self, room: &mut Room, executor: ExecutorId, input: proxy::Input) {
        use proxy::Effect;
        let peer = self.peer;
        let socket = self.socket;
        let machine = room.endpoint(self.socket).remote;
        let tell = |room: &mut Room, input| room.post(Step::Peers(input));
        if let proxy::Input::Up = input {
            self.key = Some(key(machine));
            if self.target.transport.is_listen_worker() {
                tell(room, peers::Input::Connected(peer));
            }
        }
        for effect in effects(|out| self.core.handle(input, out)) {
            match effect {
                Effect::SendPacket => {
                    room.send(
                        socket,
                        SocketEvent::Work(packet(room, socket, machine, self.is_needed)),
                    );
                }
                Effect::SendBlobs(_) | Effect::SendAll => {
                    room.send(
                        socket,
                        SocketEvent::Work(WorkMessage::Pack(BlobPack {
                            unpacked: 0,
                            data: Vec::new(),
                        })),
                    );
                }
                Effect::Bases(_) => unreachable!("no packet has bases"),
                Effect::Make(leases) => {
                    let make = |lease: &Lease| {
                        let case = TestCase {
                            uses_extra_slot: lease.uses_extra_slot,
                            earlier_attempts: lease.attempt - 1,
                            ..room.plan.test(lease.test).case()
                        };
                        (lease.id, Ok(Box::new(case)))
                    };
                    let made = leases.iter().map(make).collect();
                    room.post(Step::Proxy(executor, proxy::Input::Made(made)));
                }
                Effect::Send(message) => room.send(socket, SocketEvent::Work(message)),
                Effect::Join { credit } => {
                    let place = ExecutionPlace::Peer(self.target.name.clone());
                    let slots = room.plan.machines[machine].slots.into();
                    room.post(Step::Scheduler(scheduler::Input::Joined {
                        executor,
                        lacks: Vec::new(),
                        place,
                        credit,
                        slots: self.core.offered_slots(slots),
                        max_heavy: 1,
                    }));
                    tell(
                        room,
                        peers::Input::Joined {
                            peer,
                            slots,
                            sent: 0,
                            after: Duration::ZERO,
                        },
                    );
                }
                Effect::Waits { reason } => tell(room, peers::Input::Waits { peer, reason }),
                Effect::Differs(_) => unreachable!("simulated machines are alike"),
                Effect::Notice(text) | Effect::Caveat(text) => {
                    tell(room, peers::Input::Notice { peer, text });
                }
                Effect::Draining => tell(room, peers::Input::Draining(peer)),
                Effect::Worked => tell(room, peers::Input::Worked(peer)),
                Effect::ToScheduler(kind) => report(room, executor, kind),
                Effect::Over(end) => {
                    let bye = end.close_reason().to_string();
                    let is_fair = !bye.contains("violated") || room.machines[machine].lie.is_some();
                    assert!(is_fair, "protocol: the honest m{machine} is blamed: {bye}");
                    room.close(socket, end.close_reason());
                    tell(
                        room,
                        peers::Input::Over {
                            peer,
                            key: self.key,
                            end,
                        },
                    );
                }
            }
        }
    }
}

fn packet(room: &Room, socket: Socket, machine: usize, is_needed: bool) -> WorkMessage {
    let packet = WorkPacket {
        recipient: key(machine),
        exporter: exporter(socket),
        issued: room.date(),
        client_root: "/".into(),
        tests: room.plan.tests.len() as u64,
        is_optional: !is_needed,
        ..WorkPacket::new(EngineSpec::Builtin)
    };
    WorkMessage::Packet(
        packet
            .sign(&KEYS[room.here].0)
            .expect("a small packet")
            .into(),
    )
}
