//! Peer-to-peer transfer of large blobs, both the fetching and the serving side.
//!
//! Both sides are trusted to run tests, but not to follow the protocol. The fetching side accepts
//! only the blobs that it requested, verifies their digests, and enforces timeouts. The serving
//! side reads a piece from disk only once the previous piece is being sent, and serves only a few
//! peers concurrently.
//!
//! The client cannot choose the address: the holder is dialled on the host where it proved its key
//! to this daemon.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, Recipient,
    ResponseActFuture,
};
use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{Digest, Pack};
use flotilla_messages::port::work::{MAX_FETCHED, WorkMessage};
use flotilla_messages::ticket::Ticket;
use flotilla_messages::untrusted::SHORT;
use flotilla_net::link::{
    Close, Link, LinkEvent, LinkId, LinkUpdate, SendMessage, WaitForCapacity,
};
use flotilla_runtime::rate_limit::PerSourceRateLimit;
use tokio::time::{Instant, timeout};

use super::input_store::{BlobPiece, Fetched, StoreError, StoreThread};
use super::refuse;
use super::session::Input;
use crate::port::Port;
use crate::registry::GetWorkAddress;

/// How long to wait for send capacity for the next piece.
const PIECE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum duration of a whole fetch, even if it keeps making progress.
const FETCH_TIMEOUT: Duration = Duration::from_secs(120);
/// How often a fetch checks its timeouts.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A piece is passed to the link only when at most this many bytes are queued for sending.
const MAX_UNSENT_BYTES: usize = 2 << 20;
/// The maximum number of peers served concurrently.
pub const MAX_BLOB_TRANSFERS: usize = 4;

/// Everything needed to connect to other peers' Work ports.
#[derive(Clone)]
pub struct PeerDialler {
    port: Port,
    /// The address that this daemon's Work port listens on.
    own_address: SocketAddr,
    /// Looks up the addresses of peers.
    registry: Recipient<GetWorkAddress>,
    /// Rate-limits log lines about failed fetches, per client and across jobs.
    failure_log_limit: Rc<RefCell<PerSourceRateLimit<Fingerprint>>>,
}

impl PeerDialler {
    /// Creates a handle that dials the peers in `registry` from the port at `own_address`.
    pub fn new(port: Port, own_address: SocketAddr, registry: Recipient<GetWorkAddress>) -> Self {
        Self {
            port,
            own_address,
            registry,
            failure_log_limit: Rc::default(),
        }
    }
}

/// Whether a client may make a daemon that listens on `own_address` dial `address`. Services on
/// loopback rely on being unreachable from other machines. But if the daemon itself listens only on
/// loopback, its clients are local anyway.
fn may_dial(own_address: SocketAddr, address: SocketAddr) -> bool {
    let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
    is_loopback(own_address) || !is_loopback(address)
}

/// The actor that fetches blobs from one peer.
pub struct Fetcher {
    /// The request. Blobs are removed from it as they arrive.
    request: FetchRequest,
    /// The number of blobs that the job still lacks, from any source.
    left: usize,
    inputs: StoreThread,
    ended: Recipient<Input>,
    link: Option<Addr<Link<WorkMessage>>>,
    failure_log_limit: Rc<RefCell<PerSourceRateLimit<Fingerprint>>>,
    started_at: Instant,
    /// When the wait for the next piece started; `None` while one is being stored.
    waiting_since: Option<Instant>,
    is_over: bool,
}

/// A request to fetch blobs from a peer.
pub struct FetchRequest {
    /// The link of the client.
    pub job: LinkId,
    /// The client whose job needs the blobs.
    pub client: Fingerprint,
    /// The digests of the blobs.
    pub blobs: BTreeSet<Digest>,
    /// The peer that has the blobs.
    pub holder: Fingerprint,
    /// The ticket with which the client authorises the fetch.
    pub ticket: Ticket,
    /// How long to wait for each piece.
    pub piece_timeout: Duration,
}

/// Stops a fetch when its blobs are no longer needed.
#[derive(Message)]
#[rtype(result = "()")]
pub struct StopFetch;

impl Fetcher {
    /// Dials the holder and requests the blobs. `ended` is notified whenever the fetch ends, except
    /// after [`StopFetch`].
    pub fn start(
        request: FetchRequest,
        dialler: &PeerDialler,
        inputs: StoreThread,
        ended: Recipient<Input>,
    ) -> Addr<Self> {
        let holder = request.holder;
        let PeerDialler {
            port,
            registry,
            own_address,
            failure_log_limit,
        } = dialler.clone();
        Self::create(move |context| {
            let found = wrap_future::<_, Self>(registry.send(GetWorkAddress(holder)));
            context.spawn(
                found.map(move |found, this, context| match found.ok().flatten() {
                    _ if this.is_over => {}
                    Some(address) if may_dial(own_address, address) => {
                        let owner = context.address().recipient();
                        this.link = Some(port.dial(0, address, Some(holder), owner));
                    }
                    Some(_) => this.end(&format!("{holder} has a loopback address"), context),
                    None => this.end(&format!("there is no link to {holder}"), context),
                }),
            );
            let now = Instant::now();
            Self {
                request,
                left: usize::MAX,
                inputs,
                ended,
                link: None,
                failure_log_limit,
                started_at: now,
                waiting_since: Some(now),
                is_over: false,
            }
        })
    }

    /// Ends the fetch. The client must send the missing blobs itself.
    fn end(&mut self, why: &str, context: &mut Context<Self>) {
        if std::mem::replace(&mut self.is_over, true) {
            return;
        }
        if let Some(link) = self.link.take() {
            link.do_send(Close { reason: why.into() });
        }
        if self.request.blobs.is_empty() {
            self.ended.do_send(Input::Fetched {
                left: self.left,
                missing: Vec::new(),
            });
            context.stop();
            return;
        }
        if let Some(suppressed) = self
            .failure_log_limit
            .borrow_mut()
            .pass(Instant::now().into_std(), self.request.client)
        {
            let count = self.request.blobs.len();
            log::info!(target: "work", "cannot fetch {count} blobs from another peer: {why}{suppressed}");
        }
        let job = self.request.job;
        let blobs = self.request.blobs.clone();
        let given_up = self
            .inputs
            .ask(move |store| store.discard_partial(job, &blobs));
        context.spawn(wrap_future::<_, Self>(given_up).map(|left, this, context| {
            let missing: Vec<_> = this.request.blobs.iter().copied().collect();
            // If the store has failed, the session stops by itself.
            let left = left.unwrap_or(missing.len());
            this.ended.do_send(Input::Fetched { left, missing });
            context.stop();
        }));
    }

    fn put(&mut self, pack: Pack) -> ResponseActFuture<Self, ()> {
        self.waiting_since = None;
        let job = self.request.job;
        let only = self.request.blobs.clone();
        let put = self
            .inputs
            .ask(move |store| store.put_fetched(job, &pack, &only));
        Box::pin(
            wrap_future::<_, Self>(put).map(|put, this, context| match put {
                _ if this.is_over => {}
                Ok(Fetched { left, whole }) => {
                    this.left = left;
                    this.waiting_since = Some(Instant::now());
                    this.request.blobs.retain(|digest| !whole.contains(digest));
                    if this.request.blobs.is_empty() {
                        this.end("done", context);
                    }
                }
                Err(error) => this.end(&error.to_string(), context),
            }),
        )
    }
}

impl Actor for Fetcher {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_interval(CHECK_INTERVAL, |this, context| {
            let is_late = this
                .waiting_since
                .is_some_and(|since| since.elapsed() > this.request.piece_timeout);
            if is_late || this.started_at.elapsed() > FETCH_TIMEOUT {
                this.end("timed out", context);
            }
        });
    }
}

impl Handler<LinkUpdate<WorkMessage>> for Fetcher {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(
        &mut self,
        update: LinkUpdate<WorkMessage>,
        context: &mut Self::Context,
    ) -> Self::Result {
        match update.what {
            _ if self.is_over => {}
            LinkEvent::Up(up) => {
                let blobs = self.request.blobs.iter().copied().collect();
                up.link.do_send(SendMessage(WorkMessage::Fetch {
                    blobs,
                    ticket: self.request.ticket.clone(),
                }));
            }
            // The link resumes reading once the pack is stored.
            LinkEvent::Message(WorkMessage::Pack(pack)) => return self.put(pack),
            LinkEvent::Message(WorkMessage::Queue { .. } | WorkMessage::Draining) => {}
            LinkEvent::Message(WorkMessage::Refused { reason }) => {
                self.end(
                    &format!("rejected by the peer: {}", reason.sanitized(SHORT)),
                    context,
                );
            }
            LinkEvent::Message(_) => self.end("it violated the protocol", context),
            LinkEvent::Ended(end) => self.end(&end.to_string(), context),
            LinkEvent::Suspected | LinkEvent::Recovered => {}
        }
        Box::pin(ready(()))
    }
}

impl Handler<StopFetch> for Fetcher {
    type Result = ();

    fn handle(&mut self, _: StopFetch, context: &mut Self::Context) {
        self.is_over = true;
        if let Some(link) = self.link.take() {
            link.do_send(Close {
                reason: "no longer needed".into(),
            });
        }
        context.stop();
    }
}

/// Why blobs could not be served. The message is sent to the fetching peer.
#[derive(Debug, thiserror::Error)]
enum ServeError {
    #[error("blob {0} is not among the job's large files")]
    Unknown(Digest),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("it is not reading")]
    NotReading,
    #[error("the link was closed")]
    Closed,
}

/// Returns the blobs and the ticket if a link's first message is an acceptable fetch request. The
/// ticket has not been checked.
pub fn as_request(message: &WorkMessage, is_trusted: bool) -> Option<(&[Digest], &Ticket)> {
    match message {
        WorkMessage::Fetch { blobs, ticket } if is_trusted && blobs.len() <= MAX_FETCHED => {
            Some((blobs, ticket))
        }
        _ => None,
    }
}

/// Sends blobs of the job on link `job` to another peer. Holding `_held` makes this transfer count
/// towards [`MAX_BLOB_TRANSFERS`] until it finishes.
pub async fn serve(
    link: Addr<Link<WorkMessage>>,
    inputs: StoreThread,
    job: LinkId,
    blobs: Vec<Digest>,
    _held: Rc<()>,
) {
    match send_blobs(&link, &inputs, job, blobs).await {
        Ok(()) => link.do_send(Close {
            reason: "done".into(),
        }),
        Err(error) => refuse(&link, &error.to_string()),
    }
}

async fn send_blobs(
    link: &Addr<Link<WorkMessage>>,
    inputs: &StoreThread,
    job: LinkId,
    blobs: Vec<Digest>,
) -> Result<(), ServeError> {
    for digest in blobs {
        let mut next = Some(0);
        while let Some(offset) = next {
            let cut = inputs
                .ask(move |store| store.read_piece(job, digest, offset))
                .await?;
            let BlobPiece { pack, next: after } = cut.ok_or(ServeError::Unknown(digest))?;
            // If the link has ended instead, sending fails below.
            if timeout(PIECE_TIMEOUT, link.send(WaitForCapacity(MAX_UNSENT_BYTES)))
                .await
                .is_err()
            {
                return Err(ServeError::NotReading);
            }
            match link.send(SendMessage(WorkMessage::Pack(pack))).await {
                Ok(Ok(())) => next = after,
                _ => return Err(ServeError::Closed),
            }
        }
    }
    Ok(())
}

/// The maximum number of concurrent fetches.
const MAX_CONCURRENT_FETCHES: u32 = 2;
/// The maximum number of fetches per job.
const MAX_FETCHES: u32 = 32;
/// After this many failed fetches, the client sends everything itself.
const MAX_FAILURES: u32 = 3;

/// How to respond to an `Elsewhere` message.
#[derive(Debug, PartialEq, Eq)]
pub enum Referral {
    /// Fetch the blobs.
    Followed,
    /// Request the blobs from the client again.
    Declined,
    /// The client violated the protocol, as described.
    Violation(&'static str),
}

/// Tracks the blobs that a client has told its job to fetch from other peers.
#[derive(Debug, Default)]
pub struct Referrals {
    /// The blobs that were requested in this round.
    wanted: BTreeSet<Digest>,
    /// The blobs for which the client has specified a holder, in any round.
    named: BTreeSet<Digest>,
    begun: u32,
    running: u32,
    failed: u32,
}

impl Referrals {
    /// Starts a round in which these blobs are requested.
    pub fn begin_round(&mut self, blobs: &[Digest]) {
        self.wanted = blobs.iter().copied().collect();
    }

    /// Decides how to respond when the client specifies a holder for these blobs.
    pub fn refer(&mut self, blobs: &[Digest]) -> Referral {
        if blobs.is_empty() || !blobs.iter().all(|blob| self.wanted.contains(blob)) {
            return Referral::Violation("a source of blobs that were not requested");
        }
        if !blobs.iter().all(|blob| self.named.insert(*blob)) {
            return Referral::Violation("a second source of one blob");
        }
        if self.running >= MAX_CONCURRENT_FETCHES
            || self.begun >= MAX_FETCHES
            || self.failed >= MAX_FAILURES
        {
            return Referral::Declined;
        }
        self.begun += 1;
        self.running += 1;
        Referral::Followed
    }

    /// Records the end of a fetch. `complete` is true if all of its blobs arrived.
    pub fn ended(&mut self, complete: bool) {
        self.running = self.running.saturating_sub(1);
        self.failed += u32::from(!complete);
    }

    /// Whether any fetch is in flight.
    pub fn is_fetching(&self) -> bool {
        self.running > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trusted_peer_may_fetch_and_only_so_many_blobs() {
        let fetch = |count| WorkMessage::Fetch {
            blobs: vec![Digest([1; 32]); count],
            ticket: Ticket::default(),
        };
        assert_eq!(
            as_request(&fetch(1), true),
            Some((&[Digest([1; 32])][..], &Ticket::default()))
        );
        assert_eq!(as_request(&fetch(1), false), None);
        assert_eq!(as_request(&fetch(MAX_FETCHED + 1), true), None);
        assert_eq!(as_request(&WorkMessage::Done, true), None);
    }

    #[test]
    fn a_daemon_that_other_machines_reach_never_dials_loopback() {
        let may = |own_address: &str, address: &str| {
            may_dial(own_address.parse().unwrap(), address.parse().unwrap())
        };
        for loopback in [
            "127.0.0.1:1",
            "127.9.9.9:1",
            "[::1]:1",
            "[::ffff:127.0.0.1]:1",
        ] {
            assert!(
                !may("[::]:9992", loopback) && !may("10.0.0.1:9992", loopback),
                "{loopback}"
            );
            assert!(may("127.0.0.1:9992", loopback), "{loopback}");
        }
        assert!(may("[::]:9992", "10.0.0.2:9992"));
    }

    #[test]
    fn only_a_wanted_blob_has_a_source_and_only_one_in_all_rounds() {
        let mut referrals = Referrals::default();
        let blob = [Digest([1; 32])];
        assert!(matches!(referrals.refer(&blob), Referral::Violation(_)));
        referrals.begin_round(&blob);
        assert!(matches!(referrals.refer(&[]), Referral::Violation(_)));
        assert_eq!(referrals.refer(&blob), Referral::Followed);
        referrals.begin_round(&blob);
        assert!(matches!(referrals.refer(&blob), Referral::Violation(_)));
    }

    #[test]
    fn many_blobs_do_not_make_many_dials() {
        let blobs: Vec<_> = (0..200).map(|number| Digest([number; 32])).collect();
        for (complete, most) in [(true, MAX_FETCHES), (false, MAX_FAILURES)] {
            let mut referrals = Referrals::default();
            let mut dials = 0;
            referrals.begin_round(&blobs);
            for blob in blobs.chunks(1) {
                if referrals.refer(blob) == Referral::Followed {
                    dials += 1;
                    referrals.ended(complete);
                }
            }
            assert_eq!(dials, most);
        }
    }
}
