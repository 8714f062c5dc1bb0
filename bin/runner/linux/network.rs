//! Finds the peers that can run tests of this run, or the reason why none can.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::daemon_client::{Client, ConnectError, DaemonSession, ProgressReporter};
use flotilla_cluster::peers::PeersOptions;
use flotilla_cluster::proxy::{PeerNames, Reach, Target};
use flotilla_execution::pool::Permits;
use flotilla_messages::packet::{Elsewhere, Engine, Native};
use flotilla_messages::port::local::{LinkView, PeerView, Question, TestDuration};
use flotilla_messages::port::work::WORK_PORT;
use flotilla_messages::{Fingerprint, PeerNews, PeerPart, Reporter};
use flotilla_net::Endpoint;
use flotilla_net::link::Timing;
use flotilla_net::trust::identity::{Home, Identity};
use flotilla_net::trust::{Ledger, Policy};
use flotilla_os::{ReadRoot, unix_seconds};
use flotilla_scheduler::history::DurationEstimates;
use flotilla_scheduler::scheduler::INFRA_RETRIES;
use flotilla_store::engine::survey;
use flotilla_store::inputs::{Placed, Selection};
use flotilla_suites::{Inputs, Outside, Products, RESERVED};
use tokio::task::JoinHandle;

use crate::host;
use crate::runner::config::cache_directory;
use crate::runner::config::executors::{Executors, credentials};
use crate::runner::config::settings::Settings;
use crate::runner::session::run::affordable_peers;
use crate::runner::tree::environment::{self, library_path};
use crate::runner::tree::root::TreeRoot;

/// How long the daemon may take to answer; tests then start without it.
const DAEMON_TIMEOUT: Duration = Duration::from_millis(500);
/// The same if the user has asked for its peers: a busy machine needs them most.
const NEEDED_DAEMON_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the first test waits for durations from the daemon.
const DURATIONS_TIMEOUT: Duration = Duration::from_millis(50);
/// The default of `--peer-timeout`, in seconds.
const DEFAULT_PEER_TIMEOUT: u32 = 120;
/// The default of `--infra-wait`, in seconds.
const DEFAULT_INFRA_WAIT: u32 = 60;
/// The most strangers that a run records. Anybody on the network can make up thousands.
const MAX_STRANGERS: usize = 32;

/// The other machines that a run can use.
#[derive(Default)]
pub struct Network {
    /// The peers, if any may be used.
    pub peers: Option<PeersOptions>,
    /// Why none may be used.
    pub why_not: Option<NoPeers>,
    /// Why only workers and the gateway are used, and no peers with daemons.
    pub why_no_daemons: Option<NoPeers>,
    /// Machines that the daemon knows but the run cannot use, with the reasons.
    pub unusable: Vec<PeerNews>,
    /// The session with the local daemon, which holds this run's claim on job slots and reports changes of peers.
    daemon: Option<(DaemonSession, JoinHandle<()>)>,
}

/// Why a run uses no peers.
pub struct NoPeers {
    /// The reason; reads well after "all tests run on this machine: ".
    pub reason: String,
    /// True if the user does not count on peers. Then only `runner why` shows the reason.
    pub is_expected: bool,
}

impl NoPeers {
    fn new(reason: impl Into<String>, is_expected: bool) -> Self {
        Self {
            reason: reason.into(),
            is_expected,
        }
    }
}

impl From<String> for NoPeers {
    fn from(reason: String) -> Self {
        Self::new(reason, false)
    }
}

/// The parts of a run that the search for peers needs.
pub struct Request<'a> {
    /// The home directory, if `--home` names one.
    pub home: Option<PathBuf>,
    /// The run's settings.
    pub settings: &'a Settings,
    /// The builds under test, with their tests.
    pub tree: &'a Products,
    /// The tree's root.
    pub root: &'a TreeRoot,
    /// The number of tests that run at a time on this machine.
    pub jobs: usize,
    /// Whether the run writes expected files: then only what tests print on this machine counts.
    pub writes_expected: bool,
    /// The executors that the run starts or calls itself.
    pub executors: Executors,
}

impl Network {
    /// Looks for peers, and claims job slots from the local daemon.
    pub async fn find(request: Request<'_>) -> Self {
        let mut network = Self::default();
        match network.find_peers(&request).await {
            Ok(_) if request.writes_expected => {
                network.why_not = Some(NoPeers::new(
                    "expected files are updated from the output on this machine",
                    false,
                ));
            }
            Ok(peers) => network.peers = Some(peers),
            Err(why) => network.why_not = Some(why),
        }
        network
    }

    /// Whether the local daemon answers.
    pub fn has_daemon(&self) -> bool {
        self.daemon.is_some()
    }

    /// Returns the permits for HEAVY tests and groups, if the local daemon answers.
    pub fn permits(&self, max_heavy: usize) -> Option<Arc<Permits>> {
        self.daemon
            .as_ref()
            .map(|(daemon, _)| daemon.permits(max_heavy))
    }

    /// Returns the reporter that tells the local daemon how far the run is, if it answers.
    pub fn progress(&self, root: &Path) -> Option<Box<dyn Reporter>> {
        let (daemon, _) = self.daemon.as_ref()?;
        Some(Box::new(ProgressReporter::new(daemon.clone(), root)))
    }

    /// Asks the daemon how long tests take, if this tree's history has no durations. Waits for at most 50 ms.
    pub async fn learn(&self, known: &DurationEstimates, configuration: &str) {
        let Some((daemon, _)) = &self.daemon else {
            return;
        };
        if !known.wait(Duration::ZERO) || !known.lacks_all() {
            return;
        }
        match tokio::time::timeout(DURATIONS_TIMEOUT, daemon.durations(configuration)).await {
            Ok(Ok(durations)) => known.set_from_daemon(durations),
            Ok(Err(error)) => log::info!("no durations from peerd: {error}"),
            Err(_) => log::info!("no durations from peerd: timed out"),
        }
    }

    /// Reports durations to the daemon, with their configuration, and releases the claimed slots.
    pub async fn close(self, took: Option<(String, Vec<TestDuration>)>) {
        // The run's own copies of the session are already dropped.
        drop(self.peers);
        let Some((daemon, closed)) = self.daemon else {
            return;
        };
        if let Some((configuration, tests)) = took {
            daemon.inform_durations(&configuration, &tests);
        }
        drop(daemon);
        let _ = tokio::time::timeout(DAEMON_TIMEOUT, closed).await;
    }

    async fn find_peers(&mut self, request: &Request<'_>) -> Result<PeersOptions, NoPeers> {
        let settings = request.settings;
        if settings.no_network {
            return Err(NoPeers::new("--no-network is set", true));
        }
        let has_others = !request.executors.targets.is_empty();
        let (found, is_expected) = match self.find_daemons(request, has_others).await {
            Ok(found) => found,
            Err(why) if has_others => {
                self.why_no_daemons = Some(why);
                let cache = cache_directory()
                    .unwrap_or_else(|| request.root.join(".flotilla"))
                    .join("inputs");
                // If this fails, so does saving the cache, which says why.
                let _ = cache.parent().map(flotilla_os::create_dirs);
                let identity = Arc::new(Identity::anonymous());
                (
                    Found {
                        targets: Vec::new(),
                        trusted: Vec::new(),
                        others_join: false,
                        identity,
                        cache,
                    },
                    false,
                )
            }
            Err(why) => return Err(why),
        };
        self.options(request, found)
            .map_err(|why| NoPeers::new(why, is_expected && !has_others))
    }

    /// Finds the peers that have daemons. Also returns whether the user does not count on them.
    async fn find_daemons(
        &mut self,
        request: &Request<'_>,
        has_others: bool,
    ) -> Result<(Found, bool), NoPeers> {
        let settings = request.settings;
        let asked_for =
            settings.network || !settings.peer.is_empty() || request.jobs == 0 && !has_others;
        let named = request.home.is_some();
        let Some(home) = Home::find(request.home.clone()) else {
            return Err(NoPeers::new("no home directory found", !asked_for));
        };
        if !home.key_file().exists() {
            // Without an identity there are no peers. An error only if the user asked for peers or named a home.
            let hint = format!(
                "no identity in {}: create one with `peerd setup`",
                home.path().display()
            );
            return Err(NoPeers::new(hint, !asked_for && !named));
        }
        let identity = Arc::new(home.identity().map_err(|error| error.to_string())?);
        let found = self
            .usable_peers(request, &home, identity, asked_for)
            .await?;
        if !asked_for && !cfg!(target_os = "linux") {
            return Err(NoPeers::new(
                "on this system, peers are used only with --network",
                true,
            ));
        }
        let is_expected = found.targets.is_empty() && !asked_for;
        Ok((found, is_expected))
    }

    /// Finds out which peers can be used.
    async fn usable_peers(
        &mut self,
        request: &Request<'_>,
        home: &Home,
        identity: Arc<Identity>,
        asked_for: bool,
    ) -> Result<Found, NoPeers> {
        let named = &request.settings.peer;
        let is_needed =
            named.is_empty() && (asked_for || request.settings.network_min_seconds == Some(0));
        let patience = if is_needed {
            NEEDED_DAEMON_TIMEOUT
        } else {
            DAEMON_TIMEOUT
        };
        let asked = self
            .ask_daemon(home, &identity, request.jobs, patience)
            .await;
        let cache = home.path().join("data/inputs");
        if !named.is_empty() {
            // Named peers need no daemon. But other machines may run tests through it, so slots are claimed.
            if let Err(DaemonUnavailable { reason, .. }) = asked {
                log::info!("no job slots claimed: {reason}");
            }
            let mut targets = Vec::new();
            for peer in named {
                targets.push(named_peer(peer).await?);
            }
            return Ok(Found {
                targets,
                trusted: trusted(home)?,
                others_join: false,
                identity,
                cache,
            });
        }
        let peers = match asked {
            Ok(peers) => peers,
            Err(DaemonUnavailable {
                not_running,
                reason,
            }) => {
                return Err(NoPeers::new(reason, not_running && !asked_for));
            }
        };
        let names = PeerNames::of(&peers);
        self.unusable = obstacles(&peers, &names);
        let targets: Vec<Target> = in_dialling_order(&peers)
            .filter_map(|peer| Target::reported(peer, &names))
            .collect();
        let reasons: Vec<String> = peers
            .iter()
            .filter_map(|peer| Some(format!("{}: {}", names.name(peer), unusable(peer)?)))
            .collect();
        let reasons = if reasons.is_empty() {
            String::new()
        } else {
            format!(": {}", reasons.join("; "))
        };
        // A trusted peer that is away now may be back soon.
        let others_join = request.jobs > 0 && peers.iter().any(|peer| !peer.chain.is_empty());
        if targets.is_empty() && !others_join {
            return Err(NoPeers::new(
                format!("no usable peers{reasons}"),
                !asked_for,
            ));
        }
        // Nobody expects help from peers that are switched off.
        if targets.is_empty() && (asked_for || !reasons.is_empty()) {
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

    /// The options for a run on these peers.
    fn options(&mut self, request: &Request<'_>, mut found: Found) -> Result<PeersOptions, String> {
        let settings = request.settings;
        let inputs = request.tree.inputs().map_err(|bound| bound.to_string())?;
        let (engine, libraries) = engine(request.root, &inputs)?;
        let selection = selection(request.root, inputs, libraries, settings)?;
        let Executors {
            targets,
            launch,
            gateway,
        } = &request.executors;
        found.targets.splice(..0, targets.iter().cloned());
        // A worker has three pipes instead of a socket.
        let affordable = affordable_peers(request.jobs, found.targets.len() + targets.len())
            .min(found.targets.len());
        self.unusable
            .extend(found.targets.drain(affordable..).map(|target| PeerNews {
                peer: target.name,
                part: PeerPart::Idle {
                    reason: "the limit of open files allows no more peers".into(),
                },
            }));
        let at_once = !settings.peer.is_empty() || !targets.is_empty() || request.jobs == 0;
        let after = settings.network_min_seconds.or(at_once.then_some(0));
        Ok(PeersOptions {
            identity: found.identity,
            peers: found.targets,
            launch: launch.clone(),
            gateway: gateway.clone(),
            others_join: found.others_join,
            trusted: found.trusted,
            after: after.map(|seconds| Duration::from_secs(seconds.into())),
            engine,
            inputs: selection,
            cache: found.cache,
            env: environment::of_peers(&settings.env, request.tree.keeps_lang()),
            timeout: Duration::from_secs(
                settings.peer_timeout.unwrap_or(DEFAULT_PEER_TIMEOUT).into(),
            ),
            infra_retries: settings.infra_retries.unwrap_or(INFRA_RETRIES),
            infra_wait: Duration::from_secs(
                settings.infra_wait.unwrap_or(DEFAULT_INFRA_WAIT).into(),
            ),
            timing: Timing::default(),
            daemon: self.daemon.as_ref().map(|(daemon, _)| daemon.clone()),
        })
    }

    /// Asks the local daemon for peers, and claims slots.
    async fn ask_daemon(
        &mut self,
        home: &Home,
        identity: &Identity,
        jobs: usize,
        patience: Duration,
    ) -> Result<Vec<PeerView>, DaemonUnavailable> {
        let other = |reason: String| DaemonUnavailable {
            not_running: false,
            reason,
        };
        let address = match home.ports() {
            Ok(ports) => home.local_port(ports),
            Err(error) => return Err(other(error.to_string())),
        };
        let asking = async {
            let mut client = Client::connect(address.clone(), identity).await?;
            let slots = u16::try_from(jobs).unwrap_or(u16::MAX);
            if let Err(error) = client.ask(Question::ClaimSlots { slots }).await {
                log::info!("no job slots claimed: {error}");
            }
            let peers = client.peers().await;
            Ok((client, peers))
        };
        match tokio::time::timeout(patience, asking).await {
            Ok(Ok((client, peers))) => {
                let known = peers.as_deref().unwrap_or_default();
                self.daemon = Some(DaemonSession::start(client, known));
                peers.map_err(|error| other(error.to_string()))
            }
            Ok(Err(error @ ConnectError::Nobody { .. })) => Err(DaemonUnavailable {
                not_running: true,
                reason: error.to_string(),
            }),
            Ok(Err(error @ ConnectError::OtherIdentity { .. })) => {
                Err(other(other_identity(home, &error)))
            }
            Ok(Err(error)) => Err(other(error.to_string())),
            Err(_) => Err(other(no_answer(&address, patience))),
        }
    }
}

/// The peers of a run.
struct Found {
    targets: Vec<Target>,
    /// The keys that named peers may have.
    trusted: Vec<Fingerprint>,
    /// Whether further peers may join later.
    others_join: bool,
    identity: Arc<Identity>,
    /// The file that keeps the digests of inputs.
    cache: PathBuf,
}

/// Why the daemon did not return its peers.
struct DaemonUnavailable {
    /// No daemon runs.
    not_running: bool,
    reason: String,
}

/// Peers in the order in which they are dialled: the least busy first; of equally busy ones, the fastest. A spare
/// peer may be busy or gone, so it comes after those that are known to be idle.
fn in_dialling_order(peers: &[PeerView]) -> impl Iterator<Item = &PeerView> {
    let mut peers: Vec<&PeerView> = peers.iter().collect();
    peers.sort_by_key(|peer| {
        let load = peer.load.unwrap_or_default();
        // The peer is shared with the clients that are there, so they count most.
        let busy = u32::from(load.running) + 1000 * u32::from(load.waiting);
        (
            busy,
            peer.link == LinkView::Spare,
            Reverse(peer.performance.unwrap_or(0)),
            Reverse(peer.jobs),
        )
    });
    peers.into_iter()
}

/// The reason why a peer that is present and trusted cannot be used. Absent peers are not worth a line in each run.
fn unusable(peer: &PeerView) -> Option<String> {
    peer.obstacle
        .clone()
        .filter(|_| peer.present && !peer.chain.is_empty())
}

/// Why machines cannot be used, for the run's events.
fn obstacles(peers: &[PeerView], names: &PeerNames<'_>) -> Vec<PeerNews> {
    let trusted = peers
        .iter()
        .filter(|peer| !peer.chain.is_empty())
        .map(|peer| (peer, names.name(peer)));
    let strangers = peers
        .iter()
        .filter(|peer| peer.chain.is_empty() && peer.present && !peer.replaced);
    // A stranger may take the name of a trusted peer.
    let strangers = strangers.map(|peer| {
        (
            peer,
            format!("{} ({})", names.name(peer), peer.fingerprint.short()),
        )
    });
    let news = |(peer, name): (&PeerView, String)| {
        let part = match (unusable(peer), peer.obstacle.as_ref()?, &peer.remedy) {
            (Some(reason), ..) => PeerPart::Out { reason },
            (None, obstacle, Some(remedy)) => PeerPart::Idle {
                reason: format!("{obstacle}: {remedy}"),
            },
            (None, obstacle, None) => PeerPart::Idle {
                reason: obstacle.clone(),
            },
        };
        Some(PeerNews { peer: name, part })
    };
    trusted
        .chain(strangers.take(MAX_STRANGERS))
        .filter_map(news)
        .collect()
}

/// A peer that was named on the command line.
async fn named_peer(name: &str) -> Result<Target, String> {
    let address = host::look_up(name, WORK_PORT).await;
    let address = address.map_err(|why| format!("cannot look up {name} (--peer): {why}"))?;
    Ok(Target {
        name: name.to_owned(),
        reach: Reach::Port(address),
        key: None,
    })
}

/// The keys that this machine trusts, read from disk.
fn trusted(home: &Home) -> Result<Vec<Fingerprint>, String> {
    let (ledger, warnings) =
        Ledger::open(home, Policy::default(), unix_seconds()).map_err(|error| error.to_string())?;
    for warning in warnings {
        log::warn!("{warning}");
    }
    Ok(ledger.core().trusted().copied().collect())
}

/// What the engines need from a peer, and the libraries that are sent with them.
fn engine(root: &Path, inputs: &Inputs) -> Result<(Engine, Vec<Placed>), String> {
    if !inputs.native {
        return Ok((Engine::Builtin, Vec::new()));
    }
    let environment = library_path(root);
    let survey =
        survey(&inputs.programs, &environment).map_err(|error| format!("cannot {error}"))?;
    if let (Some(script), false) = (&survey.not_elf, environment.is_empty()) {
        let script = script.display();
        return Err(format!(
            "LD_LIBRARY_PATH is set, and the libraries that {script} loads are unknown: it is a script"
        ));
    }
    let place = Path::new(RESERVED).join("lib");
    let libraries: Vec<_> = survey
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
        arch: survey.foreign_arch.unwrap_or(std::env::consts::ARCH).into(),
        versions: survey.versions,
        level: survey.level,
        probes: inputs.probes.clone(),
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

/// What peers are sent. Prints what of it is outside the tree.
fn selection(
    root: &TreeRoot,
    mut inputs: Inputs,
    libraries: Vec<Placed>,
    settings: &Settings,
) -> Result<Selection, String> {
    // What is outside has no place in the tree: naming it only allows the tree to use it.
    let is_inside = |path: &&PathBuf| path.is_relative() && !path.starts_with("..");
    inputs
        .chosen
        .extend(settings.inputs.iter().filter(is_inside).cloned());
    let sources: Vec<PathBuf> = libraries
        .iter()
        .map(|library| library.source.clone())
        .collect();
    let granted = root
        .grants(&inputs, &sources)
        .map_err(|error| error.to_string())?;
    root.announce(&granted);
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
        root: ReadRoot::confined(root, granted)
            .map_err(|error| format!("cannot open the tree: {error}"))?,
        chosen: inputs.chosen,
        withheld: credentials(settings.remote.as_ref(), root)
            .into_iter()
            .chain(root.home().map(Into::into))
            .collect(),
        placed: engines.chain(libraries).collect(),
    })
}

fn other_identity(home: &Home, error: &ConnectError) -> String {
    format!("{error} (this home is {})", home.path().display())
}

fn no_answer(address: &Endpoint, patience: Duration) -> String {
    format!(
        "the peerd at {address} did not answer within {} ms",
        patience.as_millis()
    )
}

#[cfg(test)]
mod tests {
    use flotilla_messages::port::status::Load;

    use super::*;

    #[test]
    fn free_peers_come_before_busy_ones_and_fast_ones_before_slow_ones() {
        let peer = |number: u8, running, waiting, performance| PeerView {
            fingerprint: Fingerprint([number; 32]),
            address: None,
            jobs: Some(4),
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
            performance,
            name: None,
            remedy: None,
            replaced: false,
            inherits: None,
            revocation: None,
            refusal: None,
        };
        let mut peers = vec![
            peer(1, 4, 2, Some(9000)),
            peer(2, 4, 0, None),
            peer(3, 0, 0, None),
            peer(4, 0, 0, Some(800)),
            peer(5, 0, 0, Some(4000)),
        ];
        peers[2].load = None;
        let order: Vec<u8> = in_dialling_order(&peers)
            .map(|peer| peer.fingerprint.0[0])
            .collect();
        assert_eq!(order, [5, 4, 3, 2, 1]);
    }
}
