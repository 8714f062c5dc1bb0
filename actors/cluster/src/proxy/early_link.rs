//! A link that is dialled while the inputs are still being scanned, and that a proxy takes over afterwards.
//!
//! It reports no failure. The proxy then dials as usual, and meets the same one or none.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, Recipient,
    ResponseFuture, SpawnHandle, WrapFuture,
};
use flotilla_messages::inputs::{Digest, Pack};
use flotilla_messages::port::work::{EarlyRoom, WorkMessage};
use flotilla_messages::wire::EARLY_PACKS_VERSION;
use flotilla_net::link::{Close, Link, LinkEvent, LinkNews, SendMessage};
use flotilla_store::inputs::FileBatch;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::dialling::PortDialler;
use super::packing::Packing;
use super::target::{Reach, Target};

/// How long a scan may keep a place on a peer, for which other clients may be waiting.
const LONGEST_SCAN: Duration = Duration::from_secs(10);

/// The maximum number of events that are kept for the proxy.
const MAX_KEPT: usize = 64;

/// The maximum size in bytes of the packs that the peer has not confirmed. The work packet will wait behind them.
const WINDOW: usize = 1 << 20;

/// The actor that owns the link. Once a proxy has taken over, it only passes the link's events on.
pub struct EarlyLink {
    link: Addr<Link<WorkMessage>>,
    state: EarlyState,
    /// The files to send, and the other end of that queue until the peer wants them.
    batches: (
        UnboundedSender<FileBatch>,
        Option<UnboundedReceiver<FileBatch>>,
    ),
    /// Whether the peer understands an offer, and has not got one.
    may_offer: bool,
    room: EarlyRoom,
    /// The parts of the [`WINDOW`] that packs have taken, the oldest first.
    unconfirmed: VecDeque<OwnedSemaphorePermit>,
    sending: Option<SpawnHandle>,
}

enum EarlyState {
    Scanning(Box<EarlyProgress>),
    TakenOver(Recipient<LinkNews<WorkMessage>>),
    Closed,
}

/// What has happened on a link before its proxy was there.
pub(super) struct EarlyProgress {
    pub link: Addr<Link<WorkMessage>>,
    /// When it was dialled.
    pub begun: Instant,
    /// Its events, without those about early packs.
    pub news: Vec<LinkNews<WorkMessage>>,
    pub packing: Packing,
    /// The blobs that were sent.
    pub blobs: HashSet<Digest>,
    /// The size of their packs in bytes.
    pub bytes: u64,
}

/// The scan has read these files.
#[derive(Clone, Message)]
#[rtype(result = "()")]
pub struct FilesRead(pub FileBatch);

/// No proxy will take the link over: close it.
#[derive(Message)]
#[rtype(result = "()")]
pub struct CloseEarlyLink;

/// Stops sending, and has later events passed to this recipient. Returns `None` if the link has ended.
#[derive(Message)]
#[rtype(result = "Option<Box<EarlyProgress>>")]
pub(super) struct TakeOver(pub Recipient<LinkNews<WorkMessage>>);

/// The pack of a batch is ready to be sent.
#[derive(Message)]
#[rtype(result = "()")]
struct PackedEarly(FileBatch, Pack, OwnedSemaphorePermit);

impl EarlyLink {
    /// Dials a peer, if it is a daemon.
    pub fn dial(dialler: &PortDialler, target: &Target) -> Option<Addr<Self>> {
        let Reach::Port(address) = target.reach else {
            return None;
        };
        let context = Context::new();
        let link = dialler
            .dial(0, address, target.key, context.address().recipient())
            .ok()?;
        let progress = EarlyProgress {
            link: link.clone(),
            begun: Instant::now(),
            news: Vec::new(),
            packing: Packing::default(),
            blobs: HashSet::new(),
            bytes: 0,
        };
        let (queue, batches) = unbounded_channel();
        Some(context.run(Self {
            link,
            state: EarlyState::Scanning(Box::new(progress)),
            batches: (queue, Some(batches)),
            may_offer: false,
            room: EarlyRoom::default(),
            unconfirmed: VecDeque::new(),
            sending: None,
        }))
    }

    /// Handles an event that comes before the proxy is there.
    fn keep(&mut self, news: LinkNews<WorkMessage>, context: &mut Context<Self>) {
        let EarlyState::Scanning(progress) = &mut self.state else {
            return;
        };
        match &news.what {
            _ if progress.news.len() >= MAX_KEPT => return self.close(context),
            LinkEvent::Up(up) => {
                progress.packing = Packing::of_version(up.version);
                self.may_offer = up.version >= EARLY_PACKS_VERSION;
            }
            LinkEvent::Message(WorkMessage::Queue { ahead: 0 }) => {
                // What it said about the wait is out of date.
                progress
                    .news
                    .retain(|earlier| !matches!(earlier.what, LinkEvent::Message(_)));
                if std::mem::take(&mut self.may_offer) {
                    self.link.do_send(SendMessage(WorkMessage::OfferEarly));
                }
            }
            LinkEvent::Message(WorkMessage::WantEarly) => {
                self.unconfirmed.pop_front();
                let packing = progress.packing.clone();
                return self.send_batches(packing, context);
            }
            LinkEvent::Message(WorkMessage::Queue { .. } | WorkMessage::Draining)
            | LinkEvent::Suspected
            | LinkEvent::Recovered => {}
            LinkEvent::Message(_) | LinkEvent::Ended(_) => return self.close(context),
        }
        progress.news.push(news);
    }

    /// Sends one batch after the other, as fast as the peer takes them. Does nothing the second time.
    fn send_batches(&mut self, packing: Packing, context: &mut Context<Self>) {
        let Some(batches) = self.batches.1.take() else {
            return;
        };
        let sending = pack_batches(batches, packing, context.address().recipient());
        self.sending = Some(context.spawn(sending.into_actor(self).map(|_, _, _| ())));
    }

    fn stop_sending(&mut self, context: &mut Context<Self>) {
        self.batches.1 = None;
        if let Some(sending) = self.sending.take() {
            context.cancel_future(sending);
        }
    }

    /// Closes the link, unless a proxy has it.
    fn close(&mut self, context: &mut Context<Self>) {
        if let EarlyState::Scanning(_) = self.state {
            self.state = EarlyState::Closed;
            self.link.do_send(Close {
                reason: "its inputs were not ready".into(),
            });
            context.stop();
        }
    }
}

/// Packs batches, and passes each on once it fits in the [`WINDOW`]. Ends at the first failure.
async fn pack_batches(
    mut batches: UnboundedReceiver<FileBatch>,
    packing: Packing,
    to: Recipient<PackedEarly>,
) -> Option<()> {
    let window = Arc::new(Semaphore::new(WINDOW));
    let mut packer = packing.packer().ok()?;
    loop {
        let batch = batches.recv().await?;
        packer.set_effort(packing.effort());
        let make = move || batch.pack(&mut packer).map(|pack| (batch, pack, packer));
        let (batch, pack, used) = tokio::task::spawn_blocking(make).await.ok()?.ok()?;
        packer = used;
        let part = Arc::clone(&window)
            .acquire_many_owned(pack.data.len().min(WINDOW) as u32)
            .await
            .ok()?;
        to.send(PackedEarly(batch, pack, part)).await.ok()?;
    }
}

impl Actor for EarlyLink {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_later(LONGEST_SCAN, Self::close);
    }
}

impl Handler<LinkNews<WorkMessage>> for EarlyLink {
    type Result = ResponseFuture<()>;

    /// The future completes when the proxy has handled the event, so that the link is read no faster than that.
    fn handle(&mut self, news: LinkNews<WorkMessage>, context: &mut Self::Context) -> Self::Result {
        match (&self.state, &news.what) {
            // It has crossed the packet.
            (EarlyState::TakenOver(_), LinkEvent::Message(WorkMessage::WantEarly)) => {}
            (EarlyState::TakenOver(proxy), LinkEvent::Message(_)) => {
                let handled = proxy.send(news);
                return Box::pin(async { handled.await.unwrap_or_default() });
            }
            (EarlyState::TakenOver(proxy), what) => {
                if matches!(what, LinkEvent::Ended(_)) {
                    context.stop();
                }
                proxy.do_send(news);
            }
            _ => self.keep(news, context),
        }
        Box::pin(async {})
    }
}

impl Handler<FilesRead> for EarlyLink {
    type Result = ();

    fn handle(&mut self, FilesRead(batch): FilesRead, _: &mut Self::Context) {
        // This fails once sending has stopped.
        let _ = self.batches.0.send(batch);
    }
}

impl Handler<PackedEarly> for EarlyLink {
    type Result = ();

    fn handle(&mut self, PackedEarly(batch, pack, part): PackedEarly, context: &mut Self::Context) {
        match &mut self.state {
            EarlyState::Scanning(progress) if self.room.take(&pack) => {
                // The link's own queue stays empty until the network's buffers are full, which takes most of a scan.
                let behind = self
                    .unconfirmed
                    .iter()
                    .rev()
                    .skip(1)
                    .map(OwnedSemaphorePermit::num_permits)
                    .sum();
                progress.packing.found_queue(&pack, behind);
                self.unconfirmed.push_back(part);
                progress.blobs.extend(batch.digests());
                progress.bytes += pack.data.len() as u64;
                self.link.do_send(SendMessage(WorkMessage::Pack(pack)));
            }
            _ => self.stop_sending(context),
        }
    }
}

impl Handler<TakeOver> for EarlyLink {
    type Result = Option<Box<EarlyProgress>>;

    fn handle(&mut self, TakeOver(proxy): TakeOver, context: &mut Self::Context) -> Self::Result {
        let EarlyState::Scanning(_) = self.state else {
            return None;
        };
        self.stop_sending(context);
        match std::mem::replace(&mut self.state, EarlyState::TakenOver(proxy)) {
            EarlyState::Scanning(progress) => Some(progress),
            _ => None,
        }
    }
}

impl Handler<CloseEarlyLink> for EarlyLink {
    type Result = ();

    fn handle(&mut self, _: CloseEarlyLink, context: &mut Self::Context) {
        self.close(context);
    }
}
