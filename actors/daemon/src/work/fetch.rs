//! Transfers large blobs from peer to peer: fetches them, and serves them.
//!
//! Both ends are trusted to run tests, but not to keep to the protocol. The fetching end accepts only the blobs that it
//! requested, verifies them by their digests, and limits how long it waits. The serving end reads a piece from the disk
//! only when the piece before it is being sent, and serves only a few peers at a time.
//!
//! The client chooses no address: the holder is dialled on the host where it has proved its key to this daemon.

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
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::ticket::Ticket;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_net::link::{Close, Link, LinkEvent, LinkId, LinkNews, SendMessage, WaitForCapacity};
use flotilla_runtime::rate_limit::StrangerLog;
use tokio::time::{Instant, timeout};

use super::input_store::InputStore;
use super::messages::FetchEnded;
use super::store_requests::{Cut, CutOut, Fetched, GiveUp, PutFetched};
use crate::ports::Port;
use crate::registry::GetWorkAddress;

/// The maximum time until there is room to send the next piece.
const PIECE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum duration of a whole fetch, even if it keeps making progress.
const FETCH_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval at which the limits of a fetch are checked.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A piece is passed to the link only when at most this number of bytes wait to be sent.
const MAX_UNSENT: usize = 2 << 20;
/// The maximum number of peers served at a time.
pub const MAX_SERVED: usize = 4;

/// The way to the Work ports of other peers.
#[derive(Clone)]
pub struct Peers {
    port: Port,
    /// The address that this daemon's Work port listens on.
    own: SocketAddr,
    /// Knows where peers are.
    registry: Recipient<GetWorkAddress>,
    /// Limits the log lines about failed fetches, by client and across jobs.
    failures: Rc<RefCell<StrangerLog<Fingerprint>>>,
}

impl Peers {
    /// Creates the way to the peers that `registry` knows, from the port that listens on `own`.
    pub fn new(port: Port, own: SocketAddr, registry: Recipient<GetWorkAddress>) -> Self {
        Self {
            port,
            own,
            registry,
            failures: Rc::default(),
        }
    }
}

/// Whether a client may have this address dialled by a daemon that listens on `own`. Services on loopback count on being
/// out of reach of other machines; but if the daemon listens only there, its clients are on this machine anyway.
fn may_dial(own: SocketAddr, address: SocketAddr) -> bool {
    let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
    is_loopback(own) || !is_loopback(address)
}

/// The actor that fetches blobs from one peer.
pub struct Fetcher {
    job: LinkId,
    client: Fingerprint,
    wanted: BTreeSet<Digest>,
    ticket: Ticket,
    left: usize,
    inputs: Addr<InputStore>,
    ended: Recipient<FetchEnded>,
    link: Option<Addr<Link<WorkMessage>>>,
    failures: Rc<RefCell<StrangerLog<Fingerprint>>>,
    begun: Instant,
    /// Since when the next piece is awaited; `None` while one is being stored.
    awaited: Option<Instant>,
    patience: Duration,
    is_over: bool,
}

/// A request to fetch blobs from a peer.
pub struct FetchRequest {
    /// The link of the client.
    pub job: LinkId,
    /// The client whose job needs the blobs.
    pub client: Fingerprint,
    /// The digests of the blobs.
    pub blobs: Vec<Digest>,
    /// The peer that has the blobs.
    pub holder: Fingerprint,
    /// The client's permission.
    pub ticket: Ticket,
    /// How long to wait for each piece.
    pub patience: Duration,
}

/// Stops a fetch when its blobs are no longer needed.
#[derive(Message)]
#[rtype(result = "()")]
pub struct StopFetch;

impl Fetcher {
    /// Dials the holder and requests the blobs. `ended` is notified whenever the fetch ends, except after
    /// [`StopFetch`].
    pub fn start(
        request: FetchRequest,
        peers: &Peers,
        inputs: Addr<InputStore>,
        ended: Recipient<FetchEnded>,
    ) -> Addr<Self> {
        let FetchRequest {
            job,
            client,
            blobs,
            holder,
            ticket,
            patience,
        } = request;
        let Peers {
            port,
            registry,
            own,
            failures,
        } = peers.clone();
        Self::create(move |context| {
            let found = wrap_future::<_, Self>(registry.send(GetWorkAddress(holder)));
            context.spawn(
                found.map(move |found, this, context| match found.ok().flatten() {
                    _ if this.is_over => {}
                    Some(address) if may_dial(own, address) => {
                        let owner = context.address().recipient();
                        this.link = Some(port.dial(0, address, Some(holder), owner));
                    }
                    Some(_) => this.end(&format!("{holder} has a loopback address"), context),
                    None => this.end(&format!("there is no link to {holder}"), context),
                }),
            );
            let now = Instant::now();
            Self {
                job,
                client,
                wanted: blobs.into_iter().collect(),
                ticket,
                left: usize::MAX,
                inputs,
                ended,
                link: None,
                failures,
                begun: now,
                awaited: Some(now),
                patience,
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
        if self.wanted.is_empty() {
            self.ended.do_send(FetchEnded {
                left: self.left,
                missing: Vec::new(),
            });
            return context.stop();
        }
        if let Some(left_out) = self
            .failures
            .borrow_mut()
            .pass(Instant::now().into_std(), self.client)
        {
            let count = self.wanted.len();
            log::info!(target: "work", "cannot fetch {count} blobs from another peer: {why}{left_out}");
        }
        let missing: Vec<_> = self.wanted.iter().copied().collect();
        let given_up = self.inputs.send(GiveUp {
            job: self.job,
            blobs: self.wanted.clone(),
        });
        context.spawn(wrap_future::<_, Self>(given_up).map(|left, this, context| {
            // If the store's actor has died, the session ends by itself.
            let left = left.unwrap_or(missing.len());
            this.ended.do_send(FetchEnded { left, missing });
            context.stop();
        }));
    }

    fn put(&mut self, pack: Pack) -> ResponseActFuture<Self, ()> {
        self.awaited = None;
        let put = self.inputs.send(PutFetched {
            job: self.job,
            pack,
            only: self.wanted.clone(),
        });
        Box::pin(
            wrap_future::<_, Self>(put).map(|put, this, context| match put {
                _ if this.is_over => {}
                Ok(Ok(Fetched { left, whole })) => {
                    this.left = left;
                    this.awaited = Some(Instant::now());
                    this.wanted.retain(|digest| !whole.contains(digest));
                    if this.wanted.is_empty() {
                        this.end("done", context);
                    }
                }
                Ok(Err(error)) => this.end(&error.to_string(), context),
                Err(_) => this.end("internal error", context),
            }),
        )
    }
}

impl Actor for Fetcher {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_interval(CHECK_EVERY, |this, context| {
            let is_late = this
                .awaited
                .is_some_and(|since| since.elapsed() > this.patience);
            if is_late || this.begun.elapsed() > FETCH_TIMEOUT {
                this.end("timed out", context);
            }
        });
    }
}

impl Handler<LinkNews<WorkMessage>> for Fetcher {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, news: LinkNews<WorkMessage>, context: &mut Self::Context) -> Self::Result {
        match news.what {
            _ if self.is_over => {}
            LinkEvent::Up(up) => {
                let blobs = self.wanted.iter().copied().collect();
                up.link.do_send(SendMessage(WorkMessage::Fetch {
                    blobs,
                    ticket: self.ticket.clone(),
                }));
            }
            // The link reads on when the pack is stored.
            LinkEvent::Message(WorkMessage::Pack(pack)) => return self.put(pack),
            LinkEvent::Message(WorkMessage::Queue { .. } | WorkMessage::Draining) => {}
            LinkEvent::Message(WorkMessage::Refused { reason }) => {
                self.end(
                    &format!("it says: {}", untrusted_text(reason, SHORT)),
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

/// Sends another peer the requested blobs of the job on this link. `held` counts this transfer until it is over.
pub async fn serve(
    link: Addr<Link<WorkMessage>>,
    inputs: Addr<InputStore>,
    job: LinkId,
    blobs: Vec<Digest>,
    held: Rc<()>,
) {
    let reason = match give(&link, &inputs, job, blobs).await {
        Ok(()) => "done".to_owned(),
        Err(reason) => {
            link.do_send(SendMessage(WorkMessage::Refused {
                reason: reason.clone(),
            }));
            reason
        }
    };
    link.do_send(Close { reason });
    drop(held);
}

async fn give(
    link: &Addr<Link<WorkMessage>>,
    inputs: &Addr<InputStore>,
    job: LinkId,
    blobs: Vec<Digest>,
) -> Result<(), String> {
    let gone = "the link was closed".to_owned();
    for digest in blobs {
        let mut next = Some(0);
        while let Some(offset) = next {
            let Cut { pack, next: after } = match inputs
                .send(CutOut {
                    job,
                    digest,
                    offset,
                })
                .await
            {
                Ok(Ok(Some(cut))) => cut,
                Ok(Ok(None)) => {
                    return Err(format!("blob {digest} is not among the job's large files"));
                }
                Ok(Err(error)) => return Err(error.to_string()),
                Err(_) => return Err("internal error".into()),
            };
            match timeout(PIECE_TIMEOUT, link.send(WaitForCapacity(MAX_UNSENT))).await {
                Ok(Ok(_)) => {}
                Ok(Err(_)) => return Err(gone),
                Err(_) => return Err("it is not reading".into()),
            }
            match link.send(SendMessage(WorkMessage::Pack(pack))).await {
                Ok(Ok(())) => next = after,
                _ => return Err(gone),
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_that_other_machines_reach_never_dials_loopback() {
        let may =
            |own: &str, address: &str| may_dial(own.parse().unwrap(), address.parse().unwrap());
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
}
