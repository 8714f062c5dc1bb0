//! Finds the peers that run a daemon, through the local daemon or from `--peer`.

use std::cmp::Reverse;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flotilla_distribution::PeerRequirement;
use flotilla_messages::port::local::{DaemonRequest, PeerView};
use flotilla_messages::port::work::WORK_PORT;
use flotilla_messages::{Fingerprint, PeerRole, PeerRoleChange};
use flotilla_net::host::{self};
use flotilla_net::trust::identity::{HomeDir, Identity};
use flotilla_net::trust::{PersistentTrust, TrustPolicy};
use flotilla_options::Seconds;
use flotilla_os::unix_seconds;
use flotilla_plan::request::RunRequest;
use flotilla_proxy::daemon_client::{DaemonClient, DaemonConnectError, DaemonSession};
use flotilla_proxy::proxy::{PeerNames, PeerTarget, PeerTransport};
use flotilla_report::format::clause;
use tokio::task::JoinHandle;

use super::no_peers::{PeersError, UnusablePeer, list_obstacles};
use crate::machines::PeerSearchContext;

/// How long to wait for the daemon before starting the tests without it.
const DAEMON_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for the daemon if the user asked for peers. A busy machine is slow to respond,
/// but needs peers the most.
const NEEDED_DAEMON_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of untrusted peers that a run records. Without a limit, anyone on the network
/// could flood the record with fake peers.
const MAX_UNTRUSTED: usize = 32;

/// The peers of a run.
pub struct FoundPeers {
    pub targets: Vec<PeerTarget>,
    /// The keys that are accepted from peers given with `--peer`.
    pub trusted: Vec<Fingerprint>,
    /// Whether additional peers may join later.
    pub others_join: bool,
    pub identity: Arc<Identity>,
    /// The file that caches the digests of inputs.
    pub cache: PathBuf,
}

impl FoundPeers {
    /// Returns an empty set of peers, for a run that uses only workers or a gateway.
    pub fn none(request: &RunRequest) -> Self {
        let cache = request.environment.cache_directory.clone();
        let cache = cache.unwrap_or_else(|| request.test_target.root.join(".flotilla"));
        Self {
            targets: Vec::new(),
            trusted: Vec::new(),
            others_join: false,
            identity: Arc::new(Identity::anonymous()),
            cache: cache.join("inputs"),
        }
    }
}

/// The session with the local daemon, which holds this run's claim on slots and reports changes of peers.
pub struct LocalDaemonSession {
    pub session: DaemonSession,
    closed: JoinHandle<()>,
}

impl LocalDaemonSession {
    /// Releases the claimed slots. All other handles to the session must have been dropped.
    pub async fn close(self) {
        drop(self.session);
        let _ = tokio::time::timeout(DAEMON_TIMEOUT, self.closed).await;
    }
}

/// A search for peers, with what it yields even if none of them is usable.
#[derive(Default)]
pub struct DaemonSearch {
    /// The local daemon, if it is reachable or the run keeps trying to reach it.
    pub daemon: Option<LocalDaemonSession>,
    /// The error from querying the local daemon, if the run starts without peers and keeps trying
    /// to connect.
    pub absence: Option<PeersError>,
    /// Machines that were discovered or specified but that the run cannot use, with the reasons.
    pub unusable: Vec<PeerRoleChange>,
    /// A notice that no peer is usable yet, but that peers may join later. Only set if the user
    /// relies on peers, or if a peer has a problem worth reporting.
    pub waiting_notice: Option<String>,
}

impl DaemonSearch {
    /// Finds the usable peers that run a daemon.
    ///
    /// `can_start_alone` is whether this machine can run all tests until a peer joins. If
    /// `keeps_trying` is also set and the local daemon doesn't answer, the run keeps trying to
    /// connect, so that peers can join later.
    pub async fn find(
        &mut self,
        search_context: &PeerSearchContext<'_>,
        requirement: PeerRequirement,
        can_start_alone: bool,
        keeps_trying: bool,
    ) -> Result<FoundPeers, PeersError> {
        let machines = &search_context.request.machines;
        let home = &HomeDir::find(machines.home.clone()).ok_or(PeersError::NoHome)?;
        if !home.key_file().exists() {
            return Err(PeersError::NoIdentity(home.path().into()));
        }
        let identity = Arc::new(home.identity()?);
        let is_needed =
            requirement.is_requested() || machines.network_min_seconds == Some(Seconds::new(0));
        let timeout = if is_needed {
            NEEDED_DAEMON_TIMEOUT
        } else {
            DAEMON_TIMEOUT
        };
        let slots = u16::try_from(search_context.slots).unwrap_or(u16::MAX);
        let response = self
            .claim_slots_and_get_peers(home, &identity, slots, timeout)
            .await;
        let cache = home.path().join("data/inputs");
        if requirement == PeerRequirement::Named {
            // The daemon applies the user's trust settings. Explicit peers also work without one,
            // but then only if they were approved on this machine.
            let trusted = match &response {
                Ok(peers) => trusted_keys(peers),
                Err(reason) => {
                    log::info!("only approved peers are trusted: {reason}");
                    approved_keys(home)?
                }
            };
            return Ok(FoundPeers {
                targets: self
                    .named_peers(search_context.request, &response.unwrap_or_default())
                    .await?,
                trusted,
                others_join: false,
                identity,
                cache,
            });
        }
        let peers = match response {
            Err(error) if can_start_alone && keeps_trying && error.is_temporary() => {
                self.daemon.get_or_insert_with(|| {
                    let (session, closed) = DaemonSession::start_waiting(
                        home.local_endpoint(),
                        Arc::clone(&identity),
                        slots,
                    );
                    LocalDaemonSession { session, closed }
                });
                self.absence = Some(error);
                Vec::new()
            }
            response => response?,
        };
        let names = PeerNames::new(&peers);
        self.unusable = obstacles(&peers, &names);
        let targets: Vec<PeerTarget> = in_dialing_order(&peers)
            .filter_map(|peer| PeerTarget::reported(peer, &names))
            .collect();
        let mut unusable = Vec::new();
        for peer in &peers {
            if let Some(obstacle) = reportable_obstacle(peer) {
                unusable.push(UnusablePeer {
                    name: names.name(peer),
                    obstacle,
                });
            }
        }
        // A trusted peer that is offline now may come back soon, so let peers join later.
        let others_join =
            self.absence.is_some() || can_start_alone && peers.iter().any(PeerView::is_trusted);
        if targets.is_empty() && !others_join {
            return Err(if unusable.is_empty() {
                PeersError::NoneOnline
            } else {
                PeersError::NoneUsable(unusable)
            });
        }
        // Peers that are simply switched off are not worth a message, unless the user asked for
        // peers.
        if targets.is_empty()
            && self.absence.is_none()
            && (requirement.is_relied_on() || !unusable.is_empty())
        {
            let reasons = list_obstacles(&unusable);
            self.waiting_notice = Some(format!(
                "no usable peers yet{reasons}; peers join the run as soon as they are usable"
            ));
        }
        Ok(FoundPeers {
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
    async fn named_peers(
        &mut self,
        request: &RunRequest,
        known: &[PeerView],
    ) -> Result<Vec<PeerTarget>, PeersError> {
        let mut targets = Vec::new();
        let mut unknown = Vec::new();
        for name in &request.machines.peer {
            match named_peer(name, known).await {
                Ok(target) => targets.push(target),
                Err(error) => unknown.push((name, error)),
            }
        }
        for (name, error) in unknown {
            if targets.is_empty() {
                return Err(error);
            }
            request.warn(&error);
            let reason = error.to_string();
            self.unusable.push(PeerRoleChange {
                peer: name.clone(),
                role: PeerRole::Out { reason },
            });
        }
        Ok(targets)
    }

    /// Asks the local daemon for peers, and claims slots.
    async fn claim_slots_and_get_peers(
        &mut self,
        home: &HomeDir,
        identity: &Arc<Identity>,
        slots: u16,
        timeout: Duration,
    ) -> Result<Vec<PeerView>, PeersError> {
        let address = home.local_endpoint();
        let query = async {
            let mut client = DaemonClient::connect(address.clone(), identity).await?;
            if let Err(error) = client.ask(DaemonRequest::ClaimSlots { slots }).await {
                log::info!("no slots claimed: {error}");
            }
            let peers = client.peers().await;
            Ok((client, peers))
        };
        match tokio::time::timeout(timeout, query).await {
            Ok(Ok((client, peers))) => {
                let known = peers.as_deref().unwrap_or_default();
                let (session, closed) =
                    DaemonSession::start(client, Arc::clone(identity), slots, known);
                self.daemon = Some(LocalDaemonSession { session, closed });
                Ok(peers?)
            }
            Ok(Err(source @ DaemonConnectError::OtherIdentity { .. })) => {
                Err(PeersError::OtherIdentity {
                    home: home.path().into(),
                    source: Box::new(source),
                })
            }
            Ok(Err(error @ DaemonConnectError::Unreachable { .. })) => {
                Err(PeersError::NotRunning(error))
            }
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Err(PeersError::DaemonTimeout(address, timeout)),
        }
    }
}

/// Sorts peers into dialing order: least busy first, then largest.
fn in_dialing_order(peers: &[PeerView]) -> impl Iterator<Item = &PeerView> {
    let mut peers: Vec<&PeerView> = peers.iter().collect();
    peers.sort_by_key(|peer| {
        let load = peer.load.unwrap_or_default();
        // We would have to share the peer with its waiting clients, so they weigh the most.
        let busy =
            u32::from(load.running) + u32::from(load.claimed) + 1000 * u32::from(load.waiting);
        (busy, Reverse(peer.jobs))
    });
    peers.into_iter()
}

/// Returns why a trusted peer that is online cannot be used. Offline peers are not worth a message
/// in every run.
fn reportable_obstacle(peer: &PeerView) -> Option<String> {
    if peer.present && peer.is_trusted() {
        obstacle_with_remedy(peer)
    } else {
        None
    }
}

fn obstacle_with_remedy(peer: &PeerView) -> Option<String> {
    Some(peer.obstacle.clone()? + &clause(": ", peer.remedy.as_ref(), ""))
}

/// Returns why each unusable machine cannot be used, for the run's events.
fn obstacles(peers: &[PeerView], names: &PeerNames<'_>) -> Vec<PeerRoleChange> {
    let trusted = peers.iter().filter(|peer| peer.is_trusted());
    let untrusted = peers
        .iter()
        .filter(|peer| !peer.is_trusted() && peer.present);
    let mut updates = Vec::new();
    for peer in trusted.chain(untrusted.take(MAX_UNTRUSTED)) {
        let Some(reason) = obstacle_with_remedy(peer) else {
            continue;
        };
        let mut name = names.name(peer);
        if !peer.is_trusted() {
            // An untrusted peer can use the name of a trusted one.
            name += &format!(" ({})", peer.fingerprint.short());
        }
        let role = if reportable_obstacle(peer).is_some() {
            PeerRole::Out { reason }
        } else {
            PeerRole::Idle { reason }
        };
        updates.push(PeerRoleChange { peer: name, role });
    }
    updates
}

/// Resolves a peer given on the command line. The names of the daemon's usable peers take
/// precedence over DNS.
async fn named_peer(name: &str, known: &[PeerView]) -> Result<PeerTarget, PeersError> {
    let names = PeerNames::new(known);
    // An untrusted machine can claim any name.
    let mut matching = Vec::from_iter(known.iter().filter(|peer| peer.is_trusted()));
    matching.retain(|peer| peer.name.as_deref() == Some(name) || names.name(peer) == name);
    if matching.len() > 1 {
        let full_names = matching.iter().map(|peer| names.name(peer)).collect();
        return Err(PeersError::AmbiguousName(name.into(), full_names));
    }
    if let Some(target) = matching
        .first()
        .and_then(|peer| PeerTarget::reported(peer, &names))
    {
        return Ok(target);
    }
    let address = host::look_up(name, WORK_PORT).await;
    if address.is_err()
        && let Some(obstacle) = matching.first().and_then(|peer| obstacle_with_remedy(peer))
    {
        return Err(PeersError::Unusable(name.into(), obstacle));
    }
    let address = address.map_err(|source| PeersError::Lookup {
        name: name.into(),
        source,
    })?;
    Ok(PeerTarget {
        name: name.to_owned(),
        transport: PeerTransport::Port(address),
        key: None,
    })
}

/// Returns the keys that the daemon trusts.
fn trusted_keys(peers: &[PeerView]) -> Vec<Fingerprint> {
    let trusted = peers.iter().filter(|peer| peer.is_trusted());
    trusted.map(|peer| peer.fingerprint).collect()
}

/// Returns the local daemon's warnings about trust that expires soon, if it answers.
pub async fn expiring_trust(home: Option<PathBuf>) -> Option<Vec<String>> {
    let home = HomeDir::find(home)?;
    let mut client = DaemonClient::connect(home.local_endpoint(), &home.identity().ok()?)
        .await
        .ok()?;
    let overview = client.overview().await;
    client.close().await;
    Some(overview.ok()?.expiring_trust)
}

/// Whether this machine has approved another one.
pub fn is_paired(home: Option<PathBuf>) -> bool {
    HomeDir::find(home).is_some_and(|home| approved_keys(&home).is_ok_and(|keys| !keys.is_empty()))
}

/// Reads the keys that were approved on this machine, which every trust policy accepts.
fn approved_keys(home: &HomeDir) -> Result<Vec<Fingerprint>, PeersError> {
    let policy = TrustPolicy {
        transitive: false,
        ..TrustPolicy::default()
    };
    let (trust, warnings) = PersistentTrust::open(home, policy, unix_seconds())?;
    for warning in warnings {
        log::warn!("{warning}");
    }
    Ok(trust.core().trusted().copied().collect())
}

#[cfg(test)]
mod tests {
    use flotilla_messages::port::local::LinkView;

    use flotilla_messages::port::status::MachineLoad;

    use super::*;

    #[test]
    fn free_peers_come_before_busy_ones_and_large_ones_before_small_ones() {
        let peer = |number: u8, running, waiting, jobs| PeerView {
            fingerprint: Fingerprint([number; 32]),
            address: None,
            jobs,
            platform: None,
            software: None,
            load: Some(MachineLoad {
                running,
                waiting,
                ..MachineLoad::default()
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
        let order: Vec<u8> = in_dialing_order(&peers)
            .map(|peer| peer.fingerprint.0[0])
            .collect();
        assert_eq!(order, [5, 4, 3, 2, 1]);
    }
}
