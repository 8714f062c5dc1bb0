//! Communication between a run and the local daemon while tests are running.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::activity::RunProgress;
use flotilla_messages::port::local::{
    ConcurrencyLimits, DaemonRequest, DaemonResponse, MAX_TEXT_LENGTH, PeerView,
};
use flotilla_messages::untrusted::untrusted_text;
use flotilla_pool::pool::DaemonPermits;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinHandle;

use super::{DaemonClient, DaemonRequestError, KnownPeers, PeerChange};

/// How often the daemon's peer list is polled.
const PEERS_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of queued requests. Requests are best-effort, so any beyond this are dropped.
const MAX_REQUESTS: usize = 256;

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
