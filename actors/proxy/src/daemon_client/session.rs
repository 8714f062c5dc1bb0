//! Communication between a run and the local daemon while tests are running.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use flotilla_messages::port::activity::{RunDescription, RunProgress};
use flotilla_messages::port::local::{
    ConcurrencyLimits, DaemonRequest, DaemonResponse, MAX_TEXT_LENGTH, PeerView,
};
use flotilla_messages::untrusted::untrusted_text;
use flotilla_messages::{
    Event, EventKind, ExecutionPlace, Fingerprint, Reporter, RunStats, RunStatus,
};
use flotilla_pool::pool::DaemonPermits;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinHandle;

use super::{DaemonClient, DaemonRequestError};
use crate::proxy::{PeerNames, PeerTarget};

/// How often the daemon's peer list is polled.
const PEERS_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of queued requests. Requests are best-effort, so any beyond this are dropped.
const MAX_REQUESTS: usize = 256;

/// A change to a peer during a run.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum PeerChange {
    /// A peer is no longer trusted, because it was revoked locally or by a key in its trust chain.
    Distrusted {
        /// The peer's key.
        key: Fingerprint,
        /// The reason, plus how to keep the peer if only its trust chain is broken. Displayed after
        /// the peer's name and a colon.
        reason: String,
    },
    /// The peer has become usable, or its address has changed.
    Usable(PeerTarget),
}

/// A run's session with the local daemon. Dropping the last clone closes the link and releases the
/// slots claimed through it.
#[derive(Clone, Debug)]
pub struct DaemonSession {
    requests: Sender<Request>,
}

#[derive(Debug)]
enum Request {
    Inform(DaemonRequest),
    Watch(Recipient<PeerChange>),
    Permits(PermitSource),
}

/// Fetches a run's permits from the daemon. Once this is dropped, tests no longer need permits.
#[derive(Debug, Default)]
struct PermitSource {
    permits: Arc<DaemonPermits>,
    /// Whether the user has been warned that tests are waiting for permits.
    reported: bool,
    /// The number of slots that was last claimed through this source.
    slots: Option<u16>,
}

impl PermitSource {
    async fn ask(
        &mut self,
        client: &mut DaemonClient,
        tests: Vec<(u64, ConcurrencyLimits)>,
    ) -> Result<(), DaemonRequestError> {
        if let Some(slots) = self.permits.reserved_slots()
            && self.slots != Some(slots)
        {
            self.slots = Some(slots);
            client.ask(DaemonRequest::ClaimSlots { slots }).await?;
        }
        let requested = tests.len();
        let DaemonResponse::Permits(granted) =
            client.ask(DaemonRequest::ClaimPermits { tests }).await?
        else {
            return Err(DaemonRequestError::UnexpectedAnswer);
        };
        if granted.len() < requested && !self.reported {
            self.reported = true;
            log::info!(
                "HEAVY tests and groups take turns with those of another run on this machine"
            );
        }
        self.permits.grant(granted);
        Ok(())
    }
}

impl Drop for PermitSource {
    fn drop(&mut self) {
        self.permits.waive();
    }
}

impl DaemonSession {
    /// Starts a session over `client`; `peers` is the daemon's current list of peers. Must be
    /// called in an actix `System`. The task ends when the link has been closed.
    pub fn start(client: DaemonClient, peers: &[PeerView]) -> (Self, JoinHandle<()>) {
        let (requests, received) = channel(MAX_REQUESTS);
        let known = KnownPeers::new(peers);
        (
            Self { requests },
            actix_rt::spawn(serve(client, received, known)),
        )
    }

    /// Reports that this peer rejected the run (`refusal` is the reason), or that it ran a test
    /// (`None`).
    pub fn inform_service(&self, peer: Fingerprint, refusal: Option<&str>) {
        let refusal = refusal.map(|reason| untrusted_text(reason, MAX_TEXT_LENGTH));
        self.inform(DaemonRequest::InformService { peer, refusal });
    }

    /// Reports the run's progress.
    pub fn inform_progress(&self, progress: RunProgress) {
        self.inform(DaemonRequest::InformProgress(progress));
    }

    /// Reports that this peer did not respond.
    pub fn inform_unresponsive(&self, peer: Fingerprint, reason: &str) {
        // Truncate the reason, or the daemon would reject the request.
        let reason = reason.chars().take(200).collect();
        self.inform(DaemonRequest::Unresponsive { peer, reason });
    }

    /// Subscribes `to` to all peer changes since the session started. Each is delivered within
    /// about two seconds.
    pub fn watch(&self, to: Recipient<PeerChange>) {
        self.request(Request::Watch(to));
    }

    /// Returns the permits for a run that allows `max_heavy` concurrent HEAVY tests. If the
    /// connection to the daemon is lost, all permits are granted.
    pub fn permits(&self, max_heavy: usize) -> Arc<DaemonPermits> {
        let permits = Arc::new(DaemonPermits::new(max_heavy));
        self.request(Request::Permits(PermitSource {
            permits: Arc::clone(&permits),
            reported: false,
            slots: None,
        }));
        permits
    }

    /// Sends a request and ignores the response.
    fn inform(&self, question: DaemonRequest) {
        self.request(Request::Inform(question));
    }

    fn request(&self, request: Request) {
        if self.requests.try_send(request).is_err() {
            log::info!("the local peerd cannot keep up, so some updates from this run are dropped");
        }
    }
}

/// The most recent peer list received from the daemon.
#[derive(Debug)]
pub struct KnownPeers {
    /// Each trusted peer's name, and the keys through which it is trusted.
    trusted: BTreeMap<Fingerprint, (String, Vec<Fingerprint>)>,
    usable: BTreeMap<Fingerprint, PeerTarget>,
}

impl KnownPeers {
    /// Creates the list from the daemon's initial report.
    pub fn new(peers: &[PeerView]) -> Self {
        let is_trusted = |peer: &&PeerView| peer.is_trusted() && !peer.barred;
        let names = PeerNames::new(peers);
        let usable =
            |peer: &PeerView| Some((peer.fingerprint, PeerTarget::reported(peer, &names)?));
        let trusted = |peer: &PeerView| {
            let through = peer
                .chain
                .split_last()
                .map_or(&[][..], |(_, through)| through);
            (peer.fingerprint, (names.name(peer), through.to_vec()))
        };
        Self {
            trusted: peers.iter().filter(is_trusted).map(trusted).collect(),
            usable: peers.iter().filter_map(usable).collect(),
        }
    }

    /// Replaces the list with `peers`, and returns what has changed.
    pub fn update(&mut self, peers: &[PeerView]) -> Vec<PeerChange> {
        let before = std::mem::replace(self, Self::new(peers));
        let distrusted = before
            .trusted
            .iter()
            .filter(|(key, _)| !self.trusted.contains_key(key))
            .map(|(key, (_, through))| {
                let current = peers.iter().find(|peer| peer.fingerprint == *key);
                PeerChange::Distrusted {
                    key: *key,
                    reason: before.reason(key, through, current),
                }
            });
        // A peer keeps its original name for the whole run, so only the address is compared.
        let is_new = |(key, target): &(&Fingerprint, &PeerTarget)| {
            before
                .usable
                .get(key)
                .is_none_or(|known| known.transport != target.transport)
        };
        let new = self.usable.iter().filter(is_new);
        distrusted
            .chain(new.map(|(_, target)| PeerChange::Usable(target.clone())))
            .collect()
    }

    /// Explains why a key in this list is no longer trusted. It was trusted `through` these keys, and
    /// `current` is the daemon's current entry for it.
    fn reason(
        &self,
        key: &Fingerprint,
        through: &[Fingerprint],
        current: Option<&PeerView>,
    ) -> String {
        if let Some(revocation) = current.and_then(|peer| peer.revocation.as_ref()) {
            return format!("its key is no longer trusted here: it was {revocation}");
        }
        if through.is_empty() {
            return "its key is no longer trusted here".to_owned();
        }
        let name = |key: &Fingerprint| {
            self.trusted
                .get(key)
                .map_or_else(|| key.short(), |(name, _)| name.clone())
        };
        let through = through.iter().map(name).collect::<Vec<_>>().join(", ");
        format!(
            "its key is no longer trusted here, as it was trusted only through {through} (to keep it, run `peerd approve \
             {}`)",
            key.short()
        )
    }
}

async fn serve(mut client: DaemonClient, mut received: Receiver<Request>, mut known: KnownPeers) {
    let mut watcher = None;
    let mut source = PermitSource::default();
    let mut polls = actix_rt::time::interval(PEERS_INTERVAL);
    loop {
        let asked = tokio::select! {
            biased;
            request = received.recv() => match request {
                None => break,
                Some(Request::Watch(to)) => {
                    watcher = Some(to);
                    Ok(())
                }
                Some(Request::Permits(new)) => {
                    source = new;
                    Ok(())
                }
                Some(Request::Inform(question)) => client.ask(question).await.map(drop),
            },
            _ = polls.tick(), if watcher.is_some() => client.peers().await.map(|peers| {
                for change in known.update(&peers) {
                    if let Some(watcher) = &watcher {
                        watcher.do_send(change);
                    }
                }
            }),
            tests = source.permits.next_poll() => source.ask(&mut client, tests).await,
        };
        match asked {
            Ok(()) => {}
            Err(DaemonRequestError::Refused(reason)) => {
                log::info!("the local peerd rejected a request: {reason}");
            }
            // Keep using the peer list from the last poll, which is now fixed, as in a run without
            // a daemon.
            Err(error) => {
                log::info!("lost the local peerd: {error}");
                return;
            }
        }
    }
    client.close().await;
}

/// Reports a run's progress to the daemon for its status page, once a second and when the run
/// finishes.
pub struct ProgressReporter {
    /// Cleared when the run finishes, because any remaining clone would keep the session alive.
    daemon: Option<DaemonSession>,
    progress: RunProgress,
}

impl ProgressReporter {
    /// Creates the reporter of a run in the tree at `root`.
    pub fn new(daemon: DaemonSession, root: &Path) -> Self {
        let subject = RunDescription::new(&root.to_string_lossy(), "");
        Self {
            daemon: Some(daemon),
            progress: RunProgress {
                subject,
                ..RunProgress::default()
            },
        }
    }

    fn send(&mut self, stats: &RunStats, running: usize) {
        self.progress.total = stats.listing_complete.then_some(stats.listed);
        self.progress.finished = stats.counts.finished();
        self.progress.unexpected = stats.counts.unexpected;
        self.progress.here.running = running.try_into().unwrap_or(u32::MAX);
        if let Some(daemon) = &self.daemon {
            daemon.inform_progress(self.progress.clone());
        }
    }
}

impl Reporter for ProgressReporter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Started { name, .. } => self.progress.subject.suite.clone_from(&name.suite),
            EventKind::Finished(test) | EventKind::Rerun(test) | EventKind::Held(test)
                if test.place == ExecutionPlace::Local && test.output.is_some() =>
            {
                self.progress.here.ran += 1;
                self.progress.here.unexpected += u64::from(!test.as_expected);
            }
            EventKind::RunFinished(_) => {
                self.send(&event.stats, 0);
                self.daemon = None;
            }
            _ => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        if status.elapsed.as_secs() > self.progress.seconds {
            self.progress.seconds = status.elapsed.as_secs();
            self.send(
                &status.stats,
                status
                    .running
                    .iter()
                    .filter(|test| test.place == ExecutionPlace::Local)
                    .count(),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::port::local::LinkView;

    use super::*;

    fn view(number: u8, trusted: bool, barred: bool) -> PeerView {
        let fingerprint = Fingerprint([number; 32]);
        PeerView {
            fingerprint,
            address: None,
            jobs: None,
            platform: None,
            software: None,
            load: None,
            chain: if trusted {
                vec![fingerprint]
            } else {
                Vec::new()
            },
            trusts_me: Vec::new(),
            barred,
            heard: None,
            present: true,
            link: LinkView::None,
            obstacle: None,
            name: None,
            remedy: None,
            revocation: None,
            first_name: None,
            refusal: None,
        }
    }

    #[test]
    fn losing_trust_is_reported_once() {
        let all = [
            view(1, true, false),
            view(2, true, false),
            view(3, true, false),
            view(4, false, false),
        ];
        let mut known = KnownPeers::new(&all);
        assert_eq!(known.update(&all), []);
        // Peer 1 is barred, peer 2 has no chain, peer 3 is forgotten.
        let fewer = [
            view(1, true, true),
            view(2, false, false),
            view(4, false, false),
        ];
        let reason = "its key is no longer trusted here";
        let lost = [1, 2, 3].map(|number| PeerChange::Distrusted {
            key: Fingerprint([number; 32]),
            reason: reason.into(),
        });
        assert_eq!(known.update(&fewer), lost);
        assert_eq!(known.update(&fewer), []);
        assert_eq!(known.update(&all), []);
    }

    /// Regression: revoking beta also lost gamma, and nothing said why, or how to keep it.
    #[test]
    fn a_peer_that_was_trusted_only_through_another_comes_with_the_command_that_keeps_it() {
        let named = |number, name: &str| PeerView {
            name: Some(name.into()),
            ..view(number, true, false)
        };
        let beta = named(1, "beta");
        let mut gamma = named(2, "gamma");
        gamma.chain = vec![beta.fingerprint, gamma.fingerprint];
        let mut known = KnownPeers::new(&[beta, gamma]);
        let changes = known.update(&[view(1, false, true), view(2, false, false)]);
        let [
            PeerChange::Distrusted { .. },
            PeerChange::Distrusted { reason, .. },
        ] = &changes[..]
        else {
            panic!("{changes:?}")
        };
        assert_eq!(
            reason,
            "its key is no longer trusted here, as it was trusted only through beta (to keep it, run `peerd approve \
             0202020202020202`)"
        );
    }

    #[test]
    fn a_peer_that_another_has_revoked_comes_without_that_command() {
        let mut gamma = view(2, true, false);
        gamma.chain.insert(0, Fingerprint([1; 32]));
        let revoked = PeerView {
            revocation: Some("revoked by beta".into()),
            ..view(2, false, false)
        };
        let reason = "its key is no longer trusted here: it was revoked by beta".into();
        let lost = PeerChange::Distrusted {
            key: gamma.fingerprint,
            reason,
        };
        assert_eq!(KnownPeers::new(&[gamma]).update(&[revoked]), [lost]);
    }

    #[test]
    fn a_peer_that_returns_or_moves_is_reported_once() {
        let at = |address: &str, obstacle: Option<&str>| {
            let address = Some(address.to_owned());
            let obstacle = obstacle.map(str::to_owned);
            [PeerView {
                address,
                obstacle,
                ..view(1, true, false)
            }]
        };
        let usable = |name: &str, address: &str| {
            let name = name.to_owned();
            let address = address.parse().unwrap();
            [PeerChange::Usable(PeerTarget {
                name,
                transport: crate::proxy::PeerTransport::Port(address),
                key: Some(Fingerprint([1; 32])),
            })]
        };
        let mut known = KnownPeers::new(&at("10.0.0.1:9992", Some("left the network")));
        let here = at("10.0.0.1:9992", None);
        assert_eq!(known.update(&here), usable("10.0.0.1", "10.0.0.1:9992"));
        assert_eq!(known.update(&here), []);
        let local = at("[fe80::1%3]:9992", None);
        assert_eq!(
            known.update(&local),
            usable("fe80::1%3", "[fe80::1%3]:9992")
        );
        assert_eq!(known.update(&at("[fe80::1%3]:9992", Some("silent"))), []);
        assert_eq!(known.update(&local).len(), 1);
    }
}
