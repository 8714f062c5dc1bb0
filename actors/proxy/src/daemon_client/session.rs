//! Communication between a run and the local daemon while tests are running.
//!
//! While the daemon is unreachable, the run keeps its current peers, and tests start without
//! permits. Once the daemon answers, the run claims its slots and permits, and applies any changes
//! in which peers the daemon trusts.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use actix::Recipient;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::activity::{RunProgress, TestTally};
use flotilla_messages::port::local::{DaemonRequest, DaemonResponse, MAX_TEXT_LENGTH, PeerView};
use flotilla_messages::untrusted::untrusted_text;
use flotilla_net::Endpoint;
use flotilla_net::trust::identity::Identity;
use flotilla_pool::pool::DaemonPermits;
use flotilla_scheduler::aggregator::AggregatorMsg;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinHandle;

use super::{DaemonClient, DaemonConnectError, DaemonRequestError, KnownPeers, PeerChange};

/// How often the daemon's peer list is polled.
const PEERS_INTERVAL: Duration = Duration::from_secs(2);
/// How long to wait between attempts to reach a daemon that was lost.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(250);
/// How long the daemon may be unreachable before the user is notified. This is longer than a
/// restart takes.
const SILENT_ABSENCE: Duration = Duration::from_secs(5);
/// Maximum number of queued requests. Requests are best-effort, so any beyond this are dropped.
const MAX_REQUESTS: usize = 256;

/// A run's session with the local daemon. Dropping the last clone closes the link and releases the
/// slots claimed through it.
#[derive(Clone, Debug)]
pub struct DaemonSession {
    requests: Sender<Request>,
    has_answered: Arc<AtomicBool>,
}

#[derive(Debug)]
enum Request {
    Inform(DaemonRequest),
    Watch(PeerWatcher),
    Permits(Arc<DaemonPermits>),
}

/// The recipients of peer changes, and of notices that the daemon is unreachable.
#[derive(Debug)]
struct PeerWatcher {
    changes: Recipient<PeerChange>,
    notices: Recipient<AggregatorMsg>,
}

impl DaemonSession {
    /// Starts a session over `client`, the link on which the run claims its `slots`.
    ///
    /// `peers` is the daemon's current peer list. Must be called in an actix `System`. The returned
    /// task finishes once the link is closed.
    pub fn start(
        client: DaemonClient,
        identity: Arc<Identity>,
        slots: u16,
        peers: &[PeerView],
    ) -> (Self, JoinHandle<()>) {
        Self::spawn(client.address.clone(), Some(client), identity, slots, peers)
    }

    /// Like [`Self::start`], for a daemon at `address` that has not answered yet. The session keeps
    /// trying to connect.
    pub fn start_waiting(
        address: Endpoint,
        identity: Arc<Identity>,
        slots: u16,
    ) -> (Self, JoinHandle<()>) {
        Self::spawn(address, None, identity, slots, &[])
    }

    fn spawn(
        address: Endpoint,
        client: Option<DaemonClient>,
        identity: Arc<Identity>,
        slots: u16,
        peers: &[PeerView],
    ) -> (Self, JoinHandle<()>) {
        let (requests, received) = channel(MAX_REQUESTS);
        let has_answered = Arc::new(AtomicBool::new(client.is_some()));
        let task = SessionTask {
            address,
            requests: received,
            identity,
            known: KnownPeers::new(peers),
            watcher: None,
            permits: Arc::default(),
            slots,
            tests_here: TestTally::default(),
            tests_before_link: TestTally::default(),
            has_answered: Arc::clone(&has_answered),
            has_reported_waiting: false,
        };
        (
            Self {
                requests,
                has_answered,
            },
            actix_rt::spawn(task.run(client)),
        )
    }

    /// Whether the session has been connected to the daemon at any time.
    pub fn has_answered(&self) -> bool {
        self.has_answered.load(Ordering::Relaxed)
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

    /// Sends all peer changes since the session started to `changes`, each within about two
    /// seconds. If the daemon stays unreachable, sends one notice per outage to `notices`.
    pub fn watch(&self, changes: Recipient<PeerChange>, notices: Recipient<AggregatorMsg>) {
        self.request(Request::Watch(PeerWatcher { changes, notices }));
    }

    /// Returns the permits for a run that allows `max_heavy` concurrent HEAVY tests. While the
    /// daemon is unreachable, all permits are granted.
    pub fn permits(&self, max_heavy: usize) -> Arc<DaemonPermits> {
        let permits = Arc::new(DaemonPermits::new(max_heavy));
        if !self.request(Request::Permits(Arc::clone(&permits))) {
            permits.waive();
        }
        permits
    }

    /// Sends a request and ignores the response.
    fn inform(&self, question: DaemonRequest) {
        self.request(Request::Inform(question));
    }

    /// Returns whether the request was queued.
    fn request(&self, request: Request) -> bool {
        let queued = self.requests.try_send(request);
        queued
            .inspect_err(|error| log::debug!("an update for the local peerd is dropped: {error}"))
            .is_ok()
    }
}

/// The background task of a [`DaemonSession`]. Its state persists across reconnections.
struct SessionTask {
    address: Endpoint,
    requests: Receiver<Request>,
    identity: Arc<Identity>,
    known: KnownPeers,
    watcher: Option<PeerWatcher>,
    permits: Arc<DaemonPermits>,
    /// The number of slots that was claimed last.
    slots: u16,
    /// The latest reported tally of the run's tests on this machine.
    tests_here: TestTally,
    /// The value of `tests_here` when the current link was opened.
    tests_before_link: TestTally,
    has_answered: Arc<AtomicBool>,
    has_reported_waiting: bool,
}

impl SessionTask {
    async fn run(mut self, mut connected: Option<DaemonClient>) {
        loop {
            let is_new = connected.is_none();
            if is_new {
                connected = self.reconnect().await;
            }
            let Some(mut client) = connected.take() else {
                return;
            };
            let served = async {
                if is_new {
                    survivable(self.claim_again(&mut client).await)?;
                }
                self.serve(&mut client).await
            };
            match served.await {
                Ok(()) => return client.close().await,
                Err(error) => log::info!("lost the local peerd: {error}"),
            }
        }
    }

    /// Serves the run until it ends, or the link is lost.
    async fn serve(&mut self, client: &mut DaemonClient) -> Result<(), DaemonRequestError> {
        let mut polls = actix_rt::time::interval(PEERS_INTERVAL);
        loop {
            survivable(tokio::select! {
                biased;
                request = self.requests.recv() => match request.map(|request| self.accept(request)) {
                    None => return Ok(()),
                    Some(None) => Ok(()),
                    Some(Some(question)) => client.ask(question).await.map(drop),
                },
                _ = polls.tick(), if self.watcher.is_some() => self.poll_peers(client).await,
                () = self.permits.next_poll() => self.claim_permits(client).await,
            })?;
        }
    }

    /// Applies a request from the run to the session's state. Returns the request to send to the
    /// daemon, if any.
    fn accept(&mut self, request: Request) -> Option<DaemonRequest> {
        match request {
            Request::Inform(mut question) => {
                if let DaemonRequest::InformProgress(progress) = &mut question {
                    self.tests_here = progress.here;
                    progress.before_link = self.tests_before_link;
                }
                return Some(question);
            }
            Request::Watch(watcher) => self.watcher = Some(watcher),
            Request::Permits(permits) => self.permits = permits,
        }
        None
    }

    async fn poll_peers(&mut self, client: &mut DaemonClient) -> Result<(), DaemonRequestError> {
        let peers = client.peers().await?;
        if let Some(watcher) = &self.watcher {
            for change in self.known.update(&peers) {
                watcher.changes.do_send(change);
            }
        }
        Ok(())
    }

    async fn claim_permits(&mut self, client: &mut DaemonClient) -> Result<(), DaemonRequestError> {
        if let Some(slots) = self.permits.reserved_slots()
            && self.slots != slots
        {
            self.slots = slots;
            client.ask(DaemonRequest::ClaimSlots { slots }).await?;
        }
        let tests = self.permits.claims();
        let requested = tests.len();
        let DaemonResponse::Permits(granted) =
            client.ask(DaemonRequest::ClaimPermits { tests }).await?
        else {
            return Err(DaemonRequestError::UnexpectedAnswer);
        };
        if granted.len() < requested && !std::mem::replace(&mut self.has_reported_waiting, true) {
            log::info!(
                "HEAVY tests and groups take turns with those of another run on this machine"
            );
        }
        self.permits.grant(granted);
        Ok(())
    }

    /// Claims the run's slots and permits again after reconnecting.
    async fn claim_again(&mut self, client: &mut DaemonClient) -> Result<(), DaemonRequestError> {
        let slots = self.slots;
        client.ask(DaemonRequest::ClaimSlots { slots }).await?;
        self.claim_permits(client).await
    }

    /// Waits for the daemon to answer. Returns `None` if the run ends first, or if the run uses
    /// peers and its daemon was replaced by one that it cannot talk to. Any other run keeps trying.
    async fn reconnect(&mut self) -> Option<DaemonClient> {
        let lost = Instant::now();
        let mut is_reported = false;
        let (address, identity) = (self.address.clone(), Arc::clone(&self.identity));
        loop {
            let attempt = async {
                actix_rt::time::sleep(RECONNECT_INTERVAL).await;
                DaemonClient::connect(address.clone(), &identity).await
            };
            let error = match self.without_daemon(attempt).await? {
                Ok(client) => {
                    self.has_answered.store(true, Ordering::Relaxed);
                    self.tests_before_link = self.tests_here;
                    return Some(client);
                }
                Err(error) => error,
            };
            let is_final = error.is_permanent();
            // If the daemon has never answered, the run has no peers from it, so there is no need
            // to warn that revocations no longer reach the run.
            if !self.has_answered.load(Ordering::Relaxed) {
                continue;
            }
            let Some(watcher) = &self.watcher else {
                continue;
            };
            if (is_final || lost.elapsed() > SILENT_ABSENCE)
                && !std::mem::replace(&mut is_reported, true)
            {
                watcher
                    .notices
                    .do_send(AggregatorMsg::notice(absence_notice(&error)));
            }
            if is_final {
                return None;
            }
        }
    }

    /// Waits for `future`, and meanwhile lets tests run without permits. Returns `None` if the run
    /// ends first.
    async fn without_daemon<T>(&mut self, future: impl Future<Output = T>) -> Option<T> {
        let mut future = pin!(future);
        loop {
            self.permits.waive();
            tokio::select! {
                output = &mut future => return Some(output),
                request = self.requests.recv() => {
                    // Update the session's state, but discard any request for the unreachable
                    // daemon.
                    self.accept(request?);
                }
            }
        }
    }
}

impl Drop for SessionTask {
    fn drop(&mut self) {
        self.requests.close();
        while let Ok(request) = self.requests.try_recv() {
            self.accept(request);
        }
        self.permits.waive();
    }
}

/// Treats a request that the daemon rejected as a success, because the link is still usable.
fn survivable(result: Result<(), DaemonRequestError>) -> Result<(), DaemonRequestError> {
    if let Err(DaemonRequestError::Refused(reason)) = &result {
        log::info!("the local peerd rejected a request: {reason}");
        return Ok(());
    }
    result
}

fn absence_notice(error: &DaemonConnectError) -> String {
    let reason = match error {
        DaemonConnectError::OtherIdentity { .. } => "now has another key",
        DaemonConnectError::OtherProtocol(_) => "now speaks another protocol version",
        _ => "has stopped; they will again when it is back",
    };
    format!("revocations no longer reach this run, because this machine's peerd {reason}")
}
