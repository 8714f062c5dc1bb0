//! Finds the peers that can run tests for this run, or the reason why none can.

use std::cmp::Reverse;
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::packet::{Elsewhere, Engine, Native};
use flotilla_messages::port::local::{PeerView, Question};
use flotilla_messages::port::work::WORK_PORT;
use flotilla_messages::{Fingerprint, PeerRole, PeerUpdate, Reporter};
use flotilla_net::Endpoint;
use flotilla_net::host::{self, HostError};
use flotilla_net::link::Timing;
use flotilla_net::trust::identity::{Home, HomeError, Identity};
use flotilla_net::trust::{PersistentTrust, Policy};
use flotilla_options::Seconds;
use flotilla_os::linux::time_zone::system_zone;
use flotilla_os::machine::raise_open_file_limit;
use flotilla_os::{ReadRoot, unix_seconds};
use flotilla_pool::pool::Permits;
use flotilla_proxy::daemon_client::{
    AskError, Client, ConnectError, DaemonSession, ProgressReporter,
};
use flotilla_proxy::peers::PeersOptions;
use flotilla_proxy::proxy::{PeerNames, Platform, Reach, Target};
use flotilla_report::ReportFiles;
use flotilla_scheduler::ASSUMED_SLOTS;
use flotilla_scheduler::peers::PeerSource;
use flotilla_store::engine::{RequirementsError, arch_of, requirements, runs_here, runs_on};
use flotilla_store::inputs::{Placed, Selection};
use flotilla_suites::{Inputs, LocalOnly, Outside, RESERVED};
use tokio::task::JoinHandle;

use super::executors::{Executors, ExecutorsError, credential_files};
use super::fingerprint::fingerprints;
use super::foreign::{ForeignBuild, foreign_builds};
use super::outside_files::{OutsideFileError, home_with_key, outside_files};
use crate::machines::NetworkNeeds;
use crate::request::{CacheMode, Machines, Request};
use crate::slots::descriptors_for;
use crate::tree::environment;

/// How long to wait for the daemon before starting the tests without it.
const DAEMON_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for the daemon if the user asked for peers. A busy machine is slow to respond,
/// but needs peers the most.
const NEEDED_DAEMON_TIMEOUT: Duration = Duration::from_secs(5);
/// The default for `--network-min-seconds`. A shorter run would end before its inputs were sent.
const DEFAULT_NETWORK_MIN_SECONDS: Seconds = Seconds::new(1);
/// The default for `peer-timeout`, in seconds.
const DEFAULT_PEER_TIMEOUT: Seconds = Seconds::new(120);
/// The default for `--infra-wait`, in seconds.
const DEFAULT_INFRA_WAIT: Seconds = Seconds::new(60);
/// The default for `--infra-wait` with `--listen`, in seconds. CI jobs can start minutes apart.
const DEFAULT_WAIT_FOR_WORKERS: Seconds = Seconds::new(300);
/// The number of file descriptors to request when any number of workers may join.
const DESCRIPTORS_FOR_WORKERS: u64 = 4096;
/// The maximum number of untrusted peers that a run records. Without a limit, anyone on the network
/// could flood the record with fake peers.
const MAX_UNTRUSTED: usize = 32;

/// The other machines that a run can use.
#[derive(Default)]
pub struct Network {
    /// The peers, if any may be used.
    pub(super) peers: Option<PeersOptions>,
    /// Why no peers can be used.
    pub why_no_peers: Option<NoPeers>,
    /// Why peers with daemons are not used, when the run still has workers or a gateway.
    pub(super) why_no_daemons: Option<NoPeers>,
    /// Machines that were discovered or specified but that the run cannot use, with the reasons.
    pub unusable: Vec<PeerUpdate>,
    /// The builds that this machine cannot run.
    pub(super) foreign: Vec<ForeignBuild>,
    /// The executors that the run launches or calls directly.
    executors: Executors,
    /// The session with the local daemon, which holds this run's claim on slots and reports changes
    /// of peers.
    daemon: Option<(DaemonSession, JoinHandle<()>)>,
}

/// Why a run uses no peers. The message is worded to follow "all tests run on this machine: ".
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct NoPeers {
    #[source]
    reason: Box<PeersError>,
    /// Whether having no peers is normal, because the user is not relying on them. If so, only
    /// `runner peers` shows the reason.
    pub is_expected: bool,
}

/// How much the user relies on peers with daemons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reliance {
    /// Peers are used if available.
    Optional,
    /// Like `Optional`, but the user specified a home directory, which must contain an identity.
    OnHome,
    /// `--network` is set, or some tests can run nowhere else.
    Required,
    /// The peers are listed with `--peer`.
    Named,
}

impl Reliance {
    fn is_requested(self) -> bool {
        matches!(self, Self::Required | Self::Named)
    }

    /// Converts an error to the reason why no peers are used. The reason is marked as expected if
    /// peers are simply not set up.
    fn no_peers(self, reason: PeersError) -> NoPeers {
        let is_expected = match reason {
            PeersError::Off => true,
            PeersError::NoIdentity(_) => self == Self::Optional,
            PeersError::NoHome
            | PeersError::NoneUsable(_)
            | PeersError::Connect(ConnectError::Unreachable { .. }) => !self.is_requested(),
            _ => false,
        };
        NoPeers {
            reason: Box::new(reason),
            is_expected,
        }
    }
}

/// Tests cannot run on this machine, and there are no peers for them.
#[derive(Debug, thiserror::Error)]
pub enum NoExecutors {
    /// This machine has no slots.
    #[error("cannot run tests with --local-jobs=0: {0}")]
    NoSlots(#[source] NoPeers),
    /// A build targets another CPU architecture.
    #[error(
        "{0}, which this machine cannot run, and no peer is used: {1}\n    \
        to run it in an emulator: --command-prefix"
    )]
    Foreign(ForeignBuild, #[source] NoPeers),
    /// Failures must be compared with a baseline, which can only run on this machine.
    #[error("--baseline cannot be used, since {0}: the baseline runs on this machine")]
    Baseline(ForeignBuild),
}

/// An error that prevents a run from using peers.
#[derive(Debug, thiserror::Error)]
enum PeersError {
    #[error("--no-network is set, or implied by another option")]
    Off,
    #[error("expected files are updated from the output on this machine")]
    WritesExpected,
    #[error("no home directory found")]
    NoHome,
    #[error("no identity in {}: create one with `peerd start`", .0.display())]
    NoIdentity(PathBuf),
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("{source} (this home is {})", home.display())]
    OtherIdentity {
        home: PathBuf,
        source: Box<ConnectError>,
    },
    #[error("the peerd at {0} did not answer within {millis} ms", millis = .1.as_millis())]
    DaemonTimeout(Endpoint, Duration),
    #[error(transparent)]
    Ask(#[from] AskError),
    /// The daemon has no usable peer. The string is either empty, or a colon followed by the
    /// problem with each peer.
    #[error("no usable peers{0}")]
    NoneUsable(String),
    #[error("cannot look up {name} (--peer): {source}")]
    Lookup { name: String, source: HostError },
    #[error(transparent)]
    LocalOnly(#[from] LocalOnly),
    #[error("cannot {0}")]
    Requirements(#[from] RequirementsError),
    #[error("LD_LIBRARY_PATH is set, and the libraries that {} loads are unknown: it is a script", .0.display())]
    Script(PathBuf),
    #[error(transparent)]
    OutsideFile(#[from] OutsideFileError),
    #[error("cannot open the checkout: {0}")]
    Tree(#[source] std::io::Error),
}

impl Network {
    /// Prepares the configured executors, without starting or contacting any of them.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn new(needs: &NetworkNeeds<'_>) -> Result<Self, ExecutorsError> {
        let executors = Executors::new(needs.request, needs.program)?;
        // With no local slots, none of the tree's programs may run here, not even to check that
        // they start.
        let foreign = match needs.slots {
            0 => Vec::new(),
            _ => foreign_builds(needs.tree, needs.request),
        };
        Ok(Self {
            foreign,
            executors,
            ..Self::default()
        })
    }

    /// Opens the port on which workers join, if the run has one. Must be called inside an actix
    /// `System`.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn listen(&mut self) -> Result<(), ExecutorsError> {
        self.executors.open_join_listener()
    }

    /// Whether results may come from an action cache.
    pub fn uses_cache(&self, machines: &Machines) -> bool {
        let cache = machines.remote.cache;
        self.executors.gateway.is_some() && cache.is_some_and(|cache| cache != CacheMode::Off)
    }

    /// Finds the run's peers. If there are none and the user is relying on them, prints why.
    ///
    /// # Errors
    /// Fails if some tests cannot run anywhere.
    pub async fn find_and_check(&mut self, needs: &NetworkNeeds<'_>) -> Result<(), NoExecutors> {
        if let Some(build) = self.foreign.first()
            && needs.request.policy.baseline.is_some()
        {
            return Err(NoExecutors::Baseline(build.clone()));
        }
        self.find(needs).await;
        if let Some(why) = &self.why_no_daemons
            && !why.is_expected
        {
            notice!("runner: peers are not used: {why}");
        }
        if let Some(why) = self
            .why_no_peers
            .take_if(|why| !why.is_expected && needs.slots == 0)
        {
            return Err(NoExecutors::NoSlots(why));
        }
        if let Some(build) = self.foreign.first()
            && self.can_run_no_build(needs)
            && let Some(why) = self.why_no_peers.take()
        {
            return Err(NoExecutors::Foreign(build.clone(), why));
        }
        match &self.why_no_peers {
            Some(why) if !self.foreign.is_empty() => {
                for build in &self.foreign {
                    notice!("runner: warning: {build}, so its tests need peers, but: {why}");
                }
            }
            Some(why) if why.is_expected => log::debug!("no peers are used: {why}"),
            Some(why) => notice!("runner: all tests run on this machine: {why}"),
            None => {}
        }
        Ok(())
    }

    /// Returns the numbers of the builds that this machine cannot run.
    pub fn foreign_build_numbers(&self) -> Vec<u32> {
        self.foreign.iter().map(|build| build.number).collect()
    }

    /// Whether this machine can run none of the builds.
    pub(super) fn can_run_no_build(&self, needs: &NetworkNeeds<'_>) -> bool {
        self.foreign.len() == needs.tree.trees().count()
    }

    /// Whether some tests can run only on other machines.
    fn is_needed(&self, needs: &NetworkNeeds<'_>) -> bool {
        needs.slots == 0 || !self.foreign.is_empty()
    }

    /// Looks for peers, and claims slots from the local daemon.
    pub(super) async fn find(&mut self, needs: &NetworkNeeds<'_>) {
        let reliance = self.reliance(needs);
        match self.find_peers(needs, reliance).await {
            Ok(_) if needs.request.outputs.updates_expected => {
                self.why_no_peers = Some(reliance.no_peers(PeersError::WritesExpected));
            }
            Ok(peers) => self.peers = Some(peers),
            Err(why) => self.why_no_peers = Some(why),
        }
    }

    /// Excludes the run's output files, which may be inside the tree, from the inputs sent to
    /// peers. These files differ in every run, so the action cache would never hit.
    pub fn withhold_outputs(&mut self, files: &ReportFiles, request: &Request) {
        let root = &request.subject.root;
        let cache = request.environment.cache_directory.clone();
        let Some(peers) = &mut self.peers else { return };
        let streams = ["/dev/stdout", "/dev/stderr"].map(PathBuf::from);
        for (_, inputs) in &mut peers.platforms {
            let outputs = files.paths().chain(streams.clone()).chain(cache.clone());
            inputs.withheld.extend(outputs);
            // Reports from an earlier run already existed when the inputs were selected, so they
            // may have to be removed from the selection.
            inputs
                .chosen
                .retain(|place| files.paths().all(|report| report != root.join(place)));
        }
    }

    /// Returns the scheduler's source of peers, if any may be used.
    pub fn peer_source(&self) -> Option<Box<dyn PeerSource>> {
        Some(Box::new(self.peers.clone()?))
    }

    /// Returns the permits for HEAVY tests and groups, if the local daemon is reachable.
    pub fn permits(&self, max_heavy: usize) -> Option<Arc<Permits>> {
        self.daemon
            .as_ref()
            .map(|(daemon, _)| daemon.permits(max_heavy))
    }

    /// Returns the reporter that sends the run's progress to the local daemon, if it is reachable.
    pub fn progress(&self, root: &Path) -> Option<Box<dyn Reporter>> {
        let (daemon, _) = self.daemon.as_ref()?;
        Some(Box::new(ProgressReporter::new(daemon.clone(), root)))
    }

    /// Estimates the number of slots that peers will add to the run.
    pub fn expected_slots(&self) -> usize {
        self.peers
            .as_ref()
            .map_or(0, |peers| peers.peers.len() * ASSUMED_SLOTS)
    }

    /// Releases the claimed slots.
    pub async fn close(self) {
        // Drop the last handles to the session so that it closes. The rest of the run has already
        // dropped its handles.
        drop(self.peers);
        let Some((daemon, closed)) = self.daemon else {
            return;
        };
        drop(daemon);
        let _ = tokio::time::timeout(DAEMON_TIMEOUT, closed).await;
    }

    fn reliance(&self, needs: &NetworkNeeds<'_>) -> Reliance {
        let machines = &needs.request.machines;
        if !machines.peer.is_empty() {
            Reliance::Named
        } else if machines.network || (self.is_needed(needs) && self.executors.is_empty()) {
            Reliance::Required
        } else if machines.home.is_some() {
            Reliance::OnHome
        } else {
            Reliance::Optional
        }
    }

    async fn find_peers(
        &mut self,
        needs: &NetworkNeeds<'_>,
        reliance: Reliance,
    ) -> Result<PeersOptions, NoPeers> {
        if needs.request.machines.no_network {
            return Err(reliance.no_peers(PeersError::Off));
        }
        let found = match self.find_daemons(needs, reliance).await {
            Ok(found) => found,
            Err(error) if self.executors.is_empty() => return Err(reliance.no_peers(error)),
            Err(error) => {
                self.why_no_daemons = Some(reliance.no_peers(error));
                Found::none(needs.request)
            }
        };
        let is_wanted =
            reliance.is_requested() || !found.targets.is_empty() || !self.executors.is_empty();
        self.options(needs, found).map_err(|reason| NoPeers {
            reason: Box::new(reason),
            is_expected: !is_wanted,
        })
    }

    /// Finds the usable peers that run a daemon.
    async fn find_daemons(
        &mut self,
        needs: &NetworkNeeds<'_>,
        reliance: Reliance,
    ) -> Result<Found, PeersError> {
        let machines = &needs.request.machines;
        let home = &Home::find(machines.home.clone()).ok_or(PeersError::NoHome)?;
        if !home.key_file().exists() {
            return Err(PeersError::NoIdentity(home.path().into()));
        }
        let identity = Arc::new(home.identity()?);
        let timeout = match reliance {
            Reliance::Named | Reliance::Required => NEEDED_DAEMON_TIMEOUT,
            _ if machines.network_min_seconds == Some(Seconds::new(0)) => NEEDED_DAEMON_TIMEOUT,
            Reliance::Optional | Reliance::OnHome => DAEMON_TIMEOUT,
        };
        let response = self
            .claim_slots_and_get_peers(home, &identity, needs.slots, timeout)
            .await;
        let cache = home.path().join("data/inputs");
        if reliance == Reliance::Named {
            // The daemon applies the user's trust settings. Explicit peers also work without one,
            // but then only if they were approved on this machine.
            let trusted = match response {
                Ok(peers) => trusted_keys(&peers),
                Err(reason) => {
                    log::info!("only approved peers are trusted: {reason}");
                    approved_keys(home)?
                }
            };
            return Ok(Found {
                targets: self.named_peers(&machines.peer).await?,
                trusted,
                others_join: false,
                identity,
                cache,
            });
        }
        let peers = response?;
        let names = PeerNames::new(&peers);
        self.unusable = obstacles(&peers, &names);
        let targets: Vec<Target> = in_dialling_order(&peers)
            .filter_map(|peer| Target::reported(peer, &names))
            .collect();
        let reasons: Vec<String> = peers
            .iter()
            .filter_map(|peer| {
                Some(format!(
                    "{}: {}",
                    names.name(peer),
                    reportable_obstacle(peer)?
                ))
            })
            .collect();
        let reasons = if reasons.is_empty() {
            String::new()
        } else {
            format!(": {}", reasons.join("; "))
        };
        // A trusted peer that is offline now may come back soon, so let peers join later.
        let others_join = !self.is_needed(needs) && peers.iter().any(|peer| !peer.chain.is_empty());
        if targets.is_empty() && !others_join {
            return Err(PeersError::NoneUsable(reasons));
        }
        // Peers that are simply switched off are not worth a message, unless the user asked for
        // peers.
        if targets.is_empty() && (reliance.is_requested() || !reasons.is_empty()) {
            notice!(
                "runner: no usable peers yet{reasons}; peers join the run as soon as they are usable"
            );
        }
        Ok(Found {
            targets,
            trusted: Vec::new(),
            others_join,
            identity,
            cache,
        })
    }

    /// Resolves the `--peer` arguments, and warns about those that cannot be resolved.
    ///
    /// # Errors
    /// Fails if none of them can be resolved.
    async fn named_peers(&mut self, names: &[String]) -> Result<Vec<Target>, PeersError> {
        let mut targets = Vec::new();
        let mut unknown = Vec::new();
        for name in names {
            match named_peer(name).await {
                Ok(target) => targets.push(target),
                Err(error) => unknown.push((name, error)),
            }
        }
        for (name, error) in unknown {
            if targets.is_empty() {
                return Err(error);
            }
            notice!("runner: warning: {error}");
            let reason = error.to_string();
            self.unusable.push(PeerUpdate {
                peer: name.clone(),
                role: PeerRole::Out { reason },
            });
        }
        Ok(targets)
    }

    /// Builds the options for a run on these peers. Raises the open file limit for them, and marks
    /// those that still do not fit as unusable.
    fn options(
        &mut self,
        needs: &NetworkNeeds<'_>,
        mut found: Found,
    ) -> Result<PeersOptions, PeersError> {
        let machines = &needs.request.machines;
        let platforms = platforms(needs)?;
        let Executors {
            targets,
            launch,
            listen,
            gateway,
        } = &self.executors;
        found.targets.splice(..0, targets.iter().cloned());
        let mut infra_wait = DEFAULT_INFRA_WAIT;
        if listen.is_some() {
            raise_open_file_limit(descriptors_for(needs.slots) + DESCRIPTORS_FOR_WORKERS);
            infra_wait = DEFAULT_WAIT_FOR_WORKERS;
        }
        // A worker needs three pipes instead of one socket, so count each worker twice.
        let affordable =
            raise_file_limit_for_peers(needs.slots, found.targets.len() + targets.len())
                .min(found.targets.len());
        self.unusable
            .extend(found.targets.drain(affordable..).map(|target| PeerUpdate {
                peer: target.name,
                role: PeerRole::Idle {
                    reason: "the limit of open files allows no more peers".into(),
                },
            }));
        let immediately =
            !machines.peer.is_empty() || !self.executors.is_empty() || self.is_needed(needs);
        let default_delay = if immediately {
            Seconds::new(0)
        } else {
            DEFAULT_NETWORK_MIN_SECONDS
        };
        let after = machines.network_min_seconds.unwrap_or(default_delay);
        Ok(PeersOptions {
            identity: found.identity,
            peers: found.targets,
            launch: launch.clone(),
            gateway: gateway.clone(),
            others_join: found.others_join,
            trusted: found.trusted,
            after: after.0,
            platforms,
            stat_cache_file: found.cache,
            bases_dir: needs
                .request
                .environment
                .cache_directory
                .as_ref()
                .map(|dir| dir.join("bases")),
            env: with_time_zone(environment::for_peers(
                needs.request,
                needs.tree.environment_rules(),
            )),
            timeout: machines.peer_timeout.unwrap_or(DEFAULT_PEER_TIMEOUT).0,
            infra_wait: machines.infra_wait.unwrap_or(infra_wait).0,
            timing: Timing::default(),
            daemon: self.daemon.as_ref().map(|(daemon, _)| daemon.clone()),
        })
    }

    /// Asks the local daemon for peers, and claims slots.
    async fn claim_slots_and_get_peers(
        &mut self,
        home: &Home,
        identity: &Identity,
        jobs: usize,
        timeout: Duration,
    ) -> Result<Vec<PeerView>, PeersError> {
        let address = home.local_endpoint();
        let query = async {
            let mut client = Client::connect(address.clone(), identity).await?;
            let slots = u16::try_from(jobs).unwrap_or(u16::MAX);
            if let Err(error) = client.ask(Question::ClaimSlots { slots }).await {
                log::info!("no slots claimed: {error}");
            }
            let peers = client.peers().await;
            Ok((client, peers))
        };
        match tokio::time::timeout(timeout, query).await {
            Ok(Ok((client, peers))) => {
                let known = peers.as_deref().unwrap_or_default();
                self.daemon = Some(DaemonSession::start(client, known));
                Ok(peers?)
            }
            Ok(Err(source @ ConnectError::OtherIdentity { .. })) => {
                Err(PeersError::OtherIdentity {
                    home: home.path().into(),
                    source: Box::new(source),
                })
            }
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Err(PeersError::DaemonTimeout(address, timeout)),
        }
    }
}

/// The peers of a run.
struct Found {
    targets: Vec<Target>,
    /// The keys that are accepted from peers given with `--peer`.
    trusted: Vec<Fingerprint>,
    /// Whether additional peers may join later.
    others_join: bool,
    identity: Arc<Identity>,
    /// The file that caches the digests of inputs.
    cache: PathBuf,
}

impl Found {
    /// Returns an empty set of peers, for a run that uses only workers or a gateway.
    fn none(request: &Request) -> Self {
        let cache = request.environment.cache_directory.clone();
        let cache = cache.unwrap_or_else(|| request.subject.root.join(".flotilla"));
        Self {
            targets: Vec::new(),
            trusted: Vec::new(),
            others_join: false,
            identity: Arc::new(Identity::anonymous()),
            cache: cache.join("inputs"),
        }
    }
}

/// Sorts peers into dialling order: least busy first, then largest.
fn in_dialling_order(peers: &[PeerView]) -> impl Iterator<Item = &PeerView> {
    let mut peers: Vec<&PeerView> = peers.iter().collect();
    peers.sort_by_key(|peer| {
        let load = peer.load.unwrap_or_default();
        // We would have to share the peer with its waiting clients, so they weigh the most.
        let busy = u32::from(load.running) + 1000 * u32::from(load.waiting);
        (busy, Reverse(peer.jobs))
    });
    peers.into_iter()
}

/// Returns why a trusted peer that is online cannot be used. Offline peers are not worth a message
/// in every run.
fn reportable_obstacle(peer: &PeerView) -> Option<String> {
    if peer.present && !peer.chain.is_empty() {
        peer.obstacle.clone()
    } else {
        None
    }
}

/// Returns why each unusable machine cannot be used, for the run's events.
fn obstacles(peers: &[PeerView], names: &PeerNames<'_>) -> Vec<PeerUpdate> {
    let trusted = peers
        .iter()
        .filter(|peer| !peer.chain.is_empty())
        .map(|peer| (peer, names.name(peer)));
    let untrusted = peers
        .iter()
        .filter(|peer| peer.chain.is_empty() && peer.present);
    // An untrusted peer can use the name of a trusted one, so add its fingerprint.
    let untrusted = untrusted.map(|peer| {
        (
            peer,
            format!("{} ({})", names.name(peer), peer.fingerprint.short()),
        )
    });
    let status = |(peer, name): (&PeerView, String)| {
        let role = match (
            reportable_obstacle(peer),
            peer.obstacle.as_ref()?,
            &peer.remedy,
        ) {
            (Some(reason), ..) => PeerRole::Out { reason },
            (None, obstacle, Some(remedy)) => PeerRole::Idle {
                reason: format!("{obstacle}: {remedy}"),
            },
            (None, obstacle, None) => PeerRole::Idle {
                reason: obstacle.clone(),
            },
        };
        Some(PeerUpdate { peer: name, role })
    };
    trusted
        .chain(untrusted.take(MAX_UNTRUSTED))
        .filter_map(status)
        .collect()
}

/// Resolves a peer given on the command line.
async fn named_peer(name: &str) -> Result<Target, PeersError> {
    let address = host::look_up(name, WORK_PORT).await;
    let address = address.map_err(|source| PeersError::Lookup {
        name: name.into(),
        source,
    })?;
    Ok(Target {
        name: name.to_owned(),
        reach: Reach::Port(address),
        key: None,
    })
}

/// Returns the keys that the daemon trusts.
fn trusted_keys(peers: &[PeerView]) -> Vec<Fingerprint> {
    let trusted = peers.iter().filter(|peer| !peer.chain.is_empty());
    trusted.map(|peer| peer.fingerprint).collect()
}

/// Reads the keys that were approved on this machine, which every trust policy accepts.
fn approved_keys(home: &Home) -> Result<Vec<Fingerprint>, PeersError> {
    let policy = Policy {
        transitive: false,
        ..Policy::default()
    };
    let (trust, warnings) = PersistentTrust::open(home, policy, unix_seconds())?;
    for warning in warnings {
        log::warn!("{warning}");
    }
    Ok(trust.core().trusted().copied().collect())
}

/// Sets `TZ` to this machine's zone, unless it already specifies one. Otherwise each peer would use
/// its own.
fn with_time_zone(mut env: Vec<(String, String)>) -> Vec<(String, String)> {
    // This common value stands for the zone of whichever machine reads it.
    env.retain(|(name, value)| name != "TZ" || !value.ends_with("/etc/localtime"));
    if env.iter().all(|(name, _)| name != "TZ") {
        match system_zone() {
            Some(zone) => env.push(("TZ".into(), zone)),
            None => notice!(
                "runner: warning: cannot determine this machine's time zone, so other machines use their own\nhelp: set TZ"
            ),
        }
    }
    env
}

/// Returns the inputs to send to peers: for each architecture among the builds, the builds that run
/// on it.
fn platforms(needs: &NetworkNeeds<'_>) -> Result<Vec<(Platform, Selection)>, PeersError> {
    let builds = needs.tree.inputs_of_builds()?;
    // A build without an architecture has only the built-in shell, which runs everywhere.
    let mut archs = Vec::new();
    for inputs in &builds {
        let mut of_programs = inputs.programs.iter().filter_map(|path| arch_of(path));
        let foreign = of_programs.find(|arch| !runs_here(arch));
        archs.push(inputs.native.then_some(foreign.unwrap_or(ARCH)));
    }
    let mut peer_archs: Vec<&str> = archs.iter().flatten().copied().collect();
    peer_archs.sort_by_key(|arch| (*arch != ARCH, *arch));
    peer_archs.dedup();
    if peer_archs.is_empty() {
        peer_archs.push(ARCH);
    }
    let mut platforms = Vec::new();
    for peer_arch in peer_archs {
        let mut inputs = Inputs::default();
        let mut lacks = Vec::new();
        for (build, (own, arch)) in (0..).zip(builds.iter().zip(&archs)) {
            if arch.is_none_or(|arch| runs_on(arch, peer_arch)) {
                inputs.merge(own.clone());
            } else {
                lacks.push(build);
            }
        }
        let (engine, libraries) = engine(needs, &inputs, peer_arch)?;
        let selection = selection(needs.request, inputs, libraries)?;
        platforms.push((Platform { engine, lacks }, selection));
    }
    Ok(platforms)
}

/// Returns what the engines require of a peer with this architecture, and the libraries to send
/// with them.
fn engine(
    needs: &NetworkNeeds<'_>,
    inputs: &Inputs,
    arch: &str,
) -> Result<(Engine, Vec<Placed>), PeersError> {
    if !inputs.native {
        return Ok((Engine::Builtin, Vec::new()));
    }
    let library_path = &environment::library_path(needs.request);
    let required = requirements(&inputs.programs, library_path)?;
    if let Some(script) = &required.not_elf
        && !library_path.is_empty()
    {
        return Err(PeersError::Script(script.clone()));
    }
    let place = Path::new(RESERVED).join("lib");
    let libraries: Vec<_> = required
        .libraries
        .into_iter()
        .map(|(name, source)| Placed {
            source,
            place: place.join(name),
        })
        .collect();
    let text = |path: &Path| path.to_string_lossy().into_owned();
    let mut elsewhere: Vec<Elsewhere> = Vec::new();
    for Outside { source, place } in &inputs.outside {
        let (Some(dir), Some(place)) = (source.parent(), place.parent()) else {
            continue;
        };
        let found = Elsewhere {
            place: text(place),
            path: text(dir),
        };
        if !elsewhere.contains(&found) {
            elsewhere.push(found);
        }
    }
    let native = Native {
        arch: arch.into(),
        versions: required.versions,
        level: required.level,
        probes: inputs.probes.clone(),
        fingerprints: match needs.tree.command_runner() {
            Some(runner) => fingerprints(needs.request, inputs, runner),
            None => Vec::new(),
        },
        libraries: if libraries.is_empty() {
            Vec::new()
        } else {
            vec![text(&place)]
        },
        elsewhere,
        ..Native::here()
    };
    Ok((Engine::Native(native), libraries))
}

/// Selects the files to send to peers, and prints those that are outside the tree.
fn selection(
    request: &Request,
    mut inputs: Inputs,
    libraries: Vec<Placed>,
) -> Result<Selection, PeersError> {
    let root = &request.subject.root;
    let machines = &request.machines;
    // An input outside the tree is not sent directly. Listing it only allows the tree to refer to
    // it.
    let is_inside = |path: &&PathBuf| path.is_relative() && !path.starts_with("..");
    inputs
        .chosen
        .extend(machines.inputs.iter().filter(is_inside).cloned());
    let sources: Vec<PathBuf> = libraries
        .iter()
        .map(|library| library.source.clone())
        .collect();
    let allowed = outside_files(request, &inputs, &sources)?;
    let engine = |place: PathBuf| Placed {
        source: root.join(&place),
        place,
    };
    let outside = |Outside { source, place }| Placed { source, place };
    let engines = inputs
        .engines
        .into_iter()
        .map(engine)
        .chain(inputs.outside.into_iter().map(outside));
    Ok(Selection {
        root: ReadRoot::restricted(root, allowed).map_err(PeersError::Tree)?,
        chosen: inputs.chosen,
        withheld: credential_files(machines, root)
            .into_iter()
            .chain(home_with_key(machines.home.clone(), root))
            .collect(),
        placed: engines.chain(libraries).collect(),
    })
}

/// Returns how many of `peers` can be used while leaving enough file descriptors for `slots`. Warns
/// if that is not all of them.
fn raise_file_limit_for_peers(slots: usize, peers: usize) -> usize {
    let (affordable, limit) = peers_within_limit(slots, peers, raise_open_file_limit);
    if affordable < peers {
        notice!(
            "runner: warning: the limit of {limit} open files (ulimit -n) is too low for {peers} peers: \
             using {affordable}"
        );
    }
    affordable
}

/// Returns how many of `peers` fit within the open file limit, and that limit. `raise_limit` tries
/// to raise the limit to its argument and returns the resulting limit.
fn peers_within_limit(
    slots: usize,
    peers: usize,
    raise_limit: impl Fn(u64) -> u64,
) -> (usize, u64) {
    // Each peer needs one descriptor for its connection and one for the file being sent.
    const PER_PEER: u64 = 2;
    // The descriptors reserved for the rest of the process already cover this many peers.
    const FREE_PEERS: u64 = 8;
    let reserved = descriptors_for(slots) - FREE_PEERS * PER_PEER;
    let limit = raise_limit(reserved.saturating_add(PER_PEER * peers as u64));
    let fitting = (limit.saturating_sub(reserved) / PER_PEER).max(1);
    (fitting.min(peers as u64) as usize, limit)
}

#[cfg(test)]
mod tests {
    use flotilla_messages::port::local::LinkView;

    use flotilla_messages::port::status::Load;

    use super::*;

    #[test]
    fn peers_get_only_the_descriptors_that_the_slots_leave() {
        let fitting = |limit: u64| peers_within_limit(4, 100, |wanted| wanted.min(limit)).0;
        assert_eq!(fitting(u64::MAX), 100);
        assert_eq!(fitting(descriptors_for(4)), 8);
        assert_eq!(fitting(descriptors_for(4) + 21), 18);
        assert_eq!(fitting(0), 1, "one peer is always tried");
    }

    #[test]
    fn free_peers_come_before_busy_ones_and_large_ones_before_small_ones() {
        let peer = |number: u8, running, waiting, jobs| PeerView {
            fingerprint: Fingerprint([number; 32]),
            address: None,
            jobs,
            platform: None,
            software: None,
            load: Some(Load {
                running,
                waiting,
                ..Load::default()
            }),
            chain: Vec::new(),
            trusts_me: Vec::new(),
            barred: false,
            heard: None,
            present: true,
            link: LinkView::None,
            obstacle: None,
            name: None,
            remedy: None,
            revocation: None,
            first_name: None,
            refusal: None,
        };
        let mut peers = vec![
            peer(1, 4, 2, Some(64)),
            peer(2, 4, 0, None),
            peer(3, 0, 0, None),
            peer(4, 0, 0, Some(8)),
            peer(5, 0, 0, Some(32)),
        ];
        peers[2].load = None;
        let order: Vec<u8> = in_dialling_order(&peers)
            .map(|peer| peer.fingerprint.0[0])
            .collect();
        assert_eq!(order, [5, 4, 3, 2, 1]);
    }
}
