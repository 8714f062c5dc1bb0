//! The link actor, which drives a [`LinkCore`] over one connection.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use actix::fut::{ready, wrap_future};
use actix::{
    Actor, ActorContext, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, Recipient,
    ResponseActFuture, ResponseFuture, WrapFuture,
};
use ed25519_dalek::VerifyingKey;
use flotilla_messages::Fingerprint;
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::wire::{
    CloseReason, EncodeError, FrameCodec, FrameLimits, HandshakeMessage, Hello, LinkMessage,
    LinkRefusal,
};
use flotilla_runtime::{CoreActor, HasDeadline, Timer, has_runtime, reactor_now};
use serde::Serialize;
use tokio::sync::oneshot;

use super::connect::{PendingHandshake, SecuredStream, dial_tls};
use super::core::{Effect, Input, LinkCore, LinkTimeouts, MessageAllowance};
use super::end::LinkEnd;
use super::gate::{LinkRecords, QuotaPermit};
use super::pump::{
    CloseTiming, InboundFrame, NextRead, OpenConnections, SendQueue, WireMessage, pump,
};
use super::tls::{KeyAdmissionRule, TlsConfig};
use crate::Endpoint;

/// Identifies a link to its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LinkId {
    /// Dialed by this end, or started over an existing stream; the owner chooses the number.
    Dialed(u64),
    /// Accepted by this end; listeners that share [`LinkRecords`] number them together, from 1.
    Accepted(u64),
}

/// The settings that all links of one owner share.
#[derive(Clone, Debug)]
pub struct LinkSettings {
    /// The Hello that this end sends.
    pub hello: Hello,
    /// The timeouts.
    pub timeouts: LinkTimeouts,
    /// The size limits of a frame after Hello.
    pub limits: FrameLimits,
    /// Maximum number of bytes queued for sending to one peer. A link that exceeds it is closed.
    pub max_queued_bytes: usize,
    /// Counts the open connections of these links.
    pub open: OpenConnections,
    /// Records of earlier links.
    pub records: LinkRecords,
    /// The log level for a link opening or closing.
    pub level: log::Level,
}

impl LinkSettings {
    /// Returns the default settings: a 16 MiB send queue, and logging at info level.
    pub fn new(hello: Hello) -> Self {
        Self {
            hello,
            timeouts: LinkTimeouts::default(),
            limits: FrameLimits::ESTABLISHED,
            max_queued_bytes: 16 << 20,
            open: OpenConnections::default(),
            records: LinkRecords::default(),
            level: log::Level::Info,
        }
    }
}

/// A [`LinkEvent`] with the id of its link, sent to the link's owner. After a message, the link
/// resumes reading only once the owner has handled it.
#[derive(Message)]
#[rtype(result = "()")]
pub struct LinkEventEnvelope<M: WireMessage> {
    /// The link that emitted the event.
    pub link: LinkId,
    /// The event itself.
    pub what: LinkEvent<M>,
}

/// An event of a link. The sequence is one `Up`, then any events, then one `Ended`. A dialed link
/// may skip `Up`. An accepted link that never sent Hello emits no event at all.
pub enum LinkEvent<M: WireMessage> {
    /// Both ends have sent Hello.
    Up(Box<EstablishedLink<M>>),
    /// The peer sent a message.
    Message(M),
    /// The peer has been silent for [`LinkTimeouts::suspected`].
    Suspected,
    /// The suspected peer sent something again.
    Recovered,
    /// The link has ended.
    Ended(LinkEnd),
}

/// A link that is up.
pub struct EstablishedLink<M: WireMessage> {
    /// The link's actor, which accepts [`SendMessage`], [`WaitForSendQueue`], [`ChangeLinkOwner`] and
    /// [`CloseLink`].
    pub link: Addr<Link<M>>,
    /// The other end's address, see [`Endpoint::address`].
    pub address: SocketAddr,
    /// The peer's public key, authenticated by the handshake.
    pub key: VerifyingKey,
    /// The fingerprint of that key.
    pub peer: Fingerprint,
    /// The peer's Hello.
    pub hello: Hello,
    /// What the peer may send on the link.
    pub allowance: MessageAllowance,
    /// A value that is unique to this connection and the same at both ends.
    pub exporter: [u8; 32],
}

/// Sends a message to the peer. Messages arrive in order, or the link ends.
#[derive(Message)]
#[rtype(result = "Result<(), SendMessageError>")]
pub struct SendMessage<M: WireMessage>(pub M);

/// Waits until at most this many bytes are queued for sending, or the link is over. Send this
/// before each large message for backpressure. Returns the number of bytes still queued.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "usize")]
pub struct WaitForSendQueue(pub usize);

/// Changes the link's owner, so that later events are sent to the new one. An event that is already
/// in flight reaches the previous owner, which must forward it.
#[derive(Message)]
#[rtype(result = "()")]
pub struct ChangeLinkOwner<M: WireMessage>(pub Recipient<LinkEventEnvelope<M>>);

/// Allows a peer whose key is not trusted to send more than one message, all as small as the first.
/// Does not change what a trusted peer may send.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct AllowUntrustedMessages {
    /// The number of messages allowed from now on.
    pub messages: u8,
    /// The remaining lifetime of the link.
    pub time: Duration,
}

/// Closes the link gracefully: sends the queued messages, then Bye.
#[derive(Message)]
#[rtype(result = "()")]
pub struct CloseLink {
    /// The reason, shown to users at the other end.
    pub reason: CloseReason,
}

/// Why a message cannot be sent.
#[derive(Debug, thiserror::Error)]
pub enum SendMessageError {
    /// The link is not up yet, or is over.
    #[error("the link is not up")]
    NotUp,
    /// The message does not fit in a frame.
    #[error(transparent)]
    Frame(#[from] EncodeError),
    /// More than [`LinkSettings::max_queued_bytes`] bytes are queued for the peer, so the link is
    /// closed.
    #[error("the peer is not reading")]
    SendQueueFull,
}

/// The actor of one connection to one peer.
pub struct Link<M: WireMessage> {
    id: LinkId,
    address: Endpoint,
    settings: Rc<LinkSettings>,
    admission: KeyAdmissionRule,
    core: LinkCore,
    codec: FrameCodec,
    outgoing: Rc<SendQueue>,
    handshake: Option<PendingHandshake>,
    peer_identity: Option<(VerifyingKey, Fingerprint, [u8; 32])>,
    /// The allowance of the peer's key at the end of the handshake.
    allowance: MessageAllowance,
    permit: Option<Rc<QuotaPermit>>,
    owner: Recipient<LinkEventEnvelope<M>>,
    is_known_to_owner: bool,
    /// Notified when the link ends, in addition to the owner.
    pub(super) end_sender: Option<oneshot::Sender<LinkEnd>>,
    /// The message on its way from the reader through the core to the owner.
    arriving: Option<M>,
    timer: Timer,
    effects: Vec<Effect>,
}

impl<M: WireMessage> Link<M> {
    /// Starts a link to this address. With `expected`, only a peer with this key is accepted. The
    /// owner is always notified of the link's end.
    pub fn dial(
        id: u64,
        address: impl Into<Endpoint>,
        expected: Option<Fingerprint>,
        tls: &TlsConfig,
        settings: Rc<LinkSettings>,
        owner: Recipient<LinkEventEnvelope<M>>,
    ) -> Addr<Self> {
        let address = address.into();
        let securing = dial_tls(address.clone(), expected, tls);
        let id = LinkId::Dialed(id);
        Self::new(
            id,
            address,
            securing,
            tls.admission.clone(),
            settings,
            None,
            owner,
        )
        .start()
    }

    /// Creates a link whose handshake is in progress. It must be started in the arbiter whose
    /// reactor the stream belongs to.
    pub(super) fn new(
        id: LinkId,
        address: Endpoint,
        handshake: PendingHandshake,
        admission: KeyAdmissionRule,
        settings: Rc<LinkSettings>,
        permit: Option<Rc<QuotaPermit>>,
        owner: Recipient<LinkEventEnvelope<M>>,
    ) -> Self {
        Self {
            id,
            address,
            admission,
            core: LinkCore::new(reactor_now(), settings.hello.protocol, settings.timeouts),
            codec: FrameCodec::new(FrameLimits::GREETING),
            settings,
            outgoing: Rc::default(),
            handshake: Some(handshake),
            peer_identity: None,
            allowance: MessageAllowance::OneMessage,
            permit,
            owner,
            is_known_to_owner: matches!(id, LinkId::Dialed(_)),
            end_sender: None,
            arriving: None,
            timer: Timer::default(),
            effects: Vec::new(),
        }
    }

    fn on_handshake_result(
        &mut self,
        result: Result<SecuredStream, LinkEnd>,
        context: &mut Context<Self>,
    ) {
        if !has_runtime() {
            return;
        }
        let SecuredStream {
            stream,
            key,
            exporter,
        } = match result {
            Ok(secured) => secured,
            Err(end) => {
                self.input(Input::SecuringFailed(end), context);
                return;
            }
        };
        let peer = Fingerprint::from_key(&key);
        self.peer_identity = Some((key, peer, exporter));
        let held = self.settings.open.enter();
        let pump = pump(
            stream,
            Rc::clone(&self.outgoing),
            context.address().recipient(),
            held,
        );
        let link = context.address();
        match self.permit.clone() {
            // The task holds the permit, so a connection that is refused below still counts against
            // the quota, and can be evicted, while it closes.
            Some(permit) => actix_rt::spawn(async move {
                if let Err(end) = permit.until_evicted(pump).await {
                    link.do_send(InboundFrame::Broke(end));
                }
            }),
            None => actix_rt::spawn(pump),
        };
        let Some(allowance) = self.admission.allowance(peer) else {
            // The key lost trust just after the handshake checked it.
            self.refuse("key not trusted".into(), context);
            return;
        };
        self.allowance = allowance;
        if let Some(permit) = &self.permit
            && let Err(error) = permit.admit_key(peer, allowance)
        {
            self.refuse(error.to_string(), context);
        } else {
            self.input(Input::Secured(allowance), context);
        }
    }

    /// Rejects a link before this end has sent Hello.
    fn refuse(&mut self, reason: String, context: &mut Context<Self>) {
        let refused = LinkRefusal {
            reason: reason.clone(),
            protocol: self.settings.hello.protocol,
        };
        self.send(&HandshakeMessage::Refused(refused));
        self.input(
            Input::SecuringFailed(LinkEnd::RefusedByUs { reason }),
            context,
        );
    }

    fn up(&mut self, hello: Hello, allowance: MessageAllowance, context: &mut Context<Self>) {
        let Some((key, peer, exporter)) = self.peer_identity else {
            return;
        };
        self.codec.set_limits(self.settings.limits);
        let address = self.address.address();
        if allowance == MessageAllowance::Full {
            self.settings.records.linked(peer, address.ip());
        }
        log::log!(
            self.level(),
            "{} is up: {} {}, software {}",
            self.shown(),
            untrusted_text(&hello.os, NAME),
            untrusted_text(&hello.arch, NAME),
            untrusted_text(&hello.software, NAME)
        );
        self.is_known_to_owner = true;
        let link = context.address();
        let up = EstablishedLink {
            link,
            address,
            key,
            peer,
            hello,
            allowance,
            exporter,
        };
        self.emit(LinkEvent::Up(Box::new(up)));
    }

    fn ended(&mut self, end: LinkEnd, context: &mut Context<Self>) {
        let flush_first = matches!(
            end,
            LinkEnd::Closed(_)
                | LinkEnd::ByeByPeer(_)
                | LinkEnd::OtherProtocol(_)
                | LinkEnd::RefusedByUs { .. }
                | LinkEnd::RefusedByPeer { .. }
                | LinkEnd::TimedOut(_)
        );
        self.outgoing.close(if flush_first {
            CloseTiming::AfterFlush
        } else {
            CloseTiming::Immediately
        });

        // Untrusted peers can open any number of connections, so every way in which these can end
        // is either logged at debug level or rate-limited. Only accepted links have a `permit`.
        let stranger = self.allowance == MessageAllowance::OneMessage;
        match &self.permit {
            Some(_) if end == LinkEnd::PortProbe => log::debug!("{} ended: {end}", self.shown()),
            // The other side gave up the handshake, as peers do while this daemon is suspended.
            Some(_) if self.peer_identity.is_none() && matches!(end, LinkEnd::Cut(_)) => {
                log::debug!("{} ended: {end}", self.shown());
            }
            Some(permit) if !self.is_known_to_owner || (stranger && !end.is_graceful()) => {
                let peer = self.peer_identity.map(|(_, peer, _)| peer);
                permit.gate().record_refusal(
                    reactor_now(),
                    self.address.clone(),
                    peer,
                    end.clone(),
                );
            }
            // Rate-limit these, because anyone can make dials fail, for example by replaying a
            // trusted peer's datagrams from another address.
            None if stranger && self.level() <= log::Level::Info => {
                if let Some(suppressed) = self
                    .settings
                    .records
                    .rate_limit_dial_failure(reactor_now(), self.address.address().ip())
                {
                    log::log!(self.level(), "{} ended: {end}{suppressed}", self.shown());
                }
            }
            _ => log::log!(self.level(), "{} ended: {end}", self.shown()),
        }
        if let Some(end_sender) = self.end_sender.take() {
            // The receiver may have stopped waiting.
            let _ = end_sender.send(end.clone());
        }
        if self.is_known_to_owner {
            self.emit(LinkEvent::Ended(end));
        }
        context.stop();
    }

    /// Accepted links of untrusted keys are logged at debug level only, so that they cannot fill
    /// the log. Links that this end dialed are logged at the usual level.
    fn level(&self) -> log::Level {
        let stranger = self.allowance == MessageAllowance::OneMessage && self.permit.is_some();
        if stranger {
            log::Level::Debug
        } else {
            self.settings.level
        }
    }

    fn shown(&self) -> String {
        match self.peer_identity {
            Some((_, peer, _)) => format!("link to {} (key {peer})", self.address),
            None => format!("link to {}", self.address),
        }
    }

    /// Sends an event to the owner with the unbounded `do_send`. That is safe because each link
    /// emits only a few events this way, and links cannot pile up: the owner either dialed them or
    /// runs on the thread that accepts them. Peer messages are instead delivered by a handler that
    /// waits for the owner.
    fn emit(&self, what: LinkEvent<M>) {
        self.owner.do_send(LinkEventEnvelope {
            link: self.id,
            what,
        });
    }

    /// Sends a small control frame. Failing to encode it is a local bug, and no reason to close the
    /// link.
    fn send<T: Serialize>(&mut self, message: &T) {
        if let Err(error) = self.queue_frame(message) {
            log::error!("{}: cannot encode: {error}", self.shown());
        }
    }

    fn queue_frame<T: Serialize>(&mut self, message: &T) -> Result<(), EncodeError> {
        self.outgoing
            .append(|buffer| self.codec.encode(message, buffer))
    }

    fn next(&self) -> NextRead {
        if self.core.is_over() {
            NextRead::Stop
        } else if !self.core.is_up() {
            NextRead::Greeting
        } else {
            match self.allowance {
                MessageAllowance::Full => NextRead::Packets(self.settings.limits),
                MessageAllowance::OneMessage => NextRead::Packets(FrameLimits::GREETING),
            }
        }
    }

    fn handle_frame(&mut self, frame: InboundFrame<M>, context: &mut Context<Self>) {
        let input = match frame {
            InboundFrame::Greeting(HandshakeMessage::Hello(hello)) => Input::Hello(hello),
            InboundFrame::Greeting(HandshakeMessage::Refused(refused)) => Input::Refused(refused),
            InboundFrame::Progress => Input::Progress,
            InboundFrame::Broke(end) => Input::Broke(end),
            InboundFrame::Packet(LinkMessage::Bye { reason }) => Input::Bye(reason),
            InboundFrame::Packet(_) if !self.may_still_send() => {
                Input::Close(CloseReason::Distrusted(String::new()))
            }
            InboundFrame::Packet(LinkMessage::Heartbeat) => Input::Heartbeat,
            InboundFrame::Packet(LinkMessage::Message(message)) => {
                self.arriving = Some(message);
                Input::Message
            }
        };
        self.input(input, context);
    }

    /// Whether the peer may still send. Trust is checked in the handshake, and may have been
    /// withdrawn since.
    fn may_still_send(&self) -> bool {
        self.peer_identity
            .is_some_and(|(_, peer, _)| self.admission.still_allows(peer, self.allowance))
    }
}

impl<M: WireMessage> HasDeadline for Link<M> {
    fn timer(&mut self) -> &mut Timer {
        &mut self.timer
    }

    fn due(&self) -> Option<Instant> {
        self.core.deadline()
    }

    fn on_time(&mut self, context: &mut Context<Self>) {
        self.input(Input::Time, context);
    }
}

impl<M: WireMessage> CoreActor for Link<M> {
    type Input = Input;
    type Effect = Effect;

    fn effects(&mut self) -> &mut Vec<Effect> {
        &mut self.effects
    }

    fn step(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        self.core.handle(now, input, effects);
    }

    fn after_input(&mut self, context: &mut Context<Self>) {
        self.set_timer(context);
    }

    fn perform(&mut self, effect: Effect, context: &mut Context<Self>) {
        match effect {
            Effect::SendHello => {
                let hello = HandshakeMessage::Hello(self.settings.hello.clone());
                self.send(&hello);
            }
            Effect::SendHeartbeat => self.send(&LinkMessage::<M>::Heartbeat),
            Effect::SendBye(reason) => self.send(&LinkMessage::<M>::Bye { reason }),
            Effect::Up { hello, allowance } => self.up(hello, allowance, context),
            // The handler of `InboundFrame`, which holds the message, delivers it and waits.
            Effect::Deliver => {}
            Effect::Suspected => {
                log::log!(self.level(), "{}: not responding", self.shown());
                self.emit(LinkEvent::Suspected);
            }
            Effect::Recovered => self.emit(LinkEvent::Recovered),
            Effect::Ended(end) => self.ended(end, context),
        }
    }
}

impl<M: WireMessage> Actor for Link<M> {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        if let Some(securing) = self.handshake.take() {
            let secured = securing
                .into_actor(self)
                .map(|result, this, context| this.on_handshake_result(result, context));
            context.spawn(secured);
        }
        self.set_timer(context);
    }
}

impl<M: WireMessage> Drop for Link<M> {
    /// Closes the connection if the link is still open, which nothing else would do after a panic.
    fn drop(&mut self) {
        if !self.core.is_over() {
            self.outgoing.close(CloseTiming::Immediately);
        }
    }
}

impl<M: WireMessage> Handler<InboundFrame<M>> for Link<M> {
    type Result = ResponseActFuture<Self, NextRead>;

    fn handle(&mut self, frame: InboundFrame<M>, context: &mut Self::Context) -> Self::Result {
        self.handle_frame(frame, context);
        if self.core.is_over() {
            self.arriving = None;
        }
        let Some(message) = self.arriving.take() else {
            return Box::pin(ready(self.next()));
        };
        let update = LinkEventEnvelope {
            link: self.id,
            what: LinkEvent::Message(message),
        };
        let delivery = wrap_future::<_, Self>(self.owner.send(update));
        Box::pin(delivery.map(|delivered, this, context| {
            let input = match delivered {
                Ok(()) => Input::Delivered,
                Err(_) => Input::Close("no longer served here".into()),
            };
            this.input(input, context);
            this.next()
        }))
    }
}

impl<M: WireMessage> Handler<SendMessage<M>> for Link<M> {
    type Result = Result<(), SendMessageError>;

    fn handle(
        &mut self,
        SendMessage(message): SendMessage<M>,
        context: &mut Self::Context,
    ) -> Self::Result {
        if !self.core.is_up() {
            return Err(SendMessageError::NotUp);
        }
        self.queue_frame(&LinkMessage::Message(message))?;
        let waiting = self.outgoing.unsent_bytes();
        if waiting > self.settings.max_queued_bytes {
            self.input(Input::Broke(LinkEnd::SendQueueFull(waiting)), context);
            return Err(SendMessageError::SendQueueFull);
        }
        self.input(Input::Sent, context);
        Ok(())
    }
}

impl<M: WireMessage> Handler<WaitForSendQueue> for Link<M> {
    type Result = ResponseFuture<usize>;

    fn handle(
        &mut self,
        WaitForSendQueue(max_unsent_bytes): WaitForSendQueue,
        _: &mut Self::Context,
    ) -> Self::Result {
        let outgoing = Rc::clone(&self.outgoing);
        Box::pin(async move {
            outgoing.wait_for_capacity(max_unsent_bytes).await;
            outgoing.unsent_bytes()
        })
    }
}

impl<M: WireMessage> Handler<CloseLink> for Link<M> {
    type Result = ();

    fn handle(&mut self, close: CloseLink, context: &mut Self::Context) {
        self.input(Input::Close(close.reason), context);
    }
}

impl<M: WireMessage> Handler<AllowUntrustedMessages> for Link<M> {
    type Result = ();

    fn handle(&mut self, allowed: AllowUntrustedMessages, context: &mut Self::Context) {
        let AllowUntrustedMessages { messages, time } = allowed;
        self.input(Input::Allow { messages, time }, context);
    }
}

impl<M: WireMessage> Handler<ChangeLinkOwner<M>> for Link<M> {
    type Result = ();

    fn handle(&mut self, ChangeLinkOwner(owner): ChangeLinkOwner<M>, _: &mut Self::Context) {
        self.owner = owner;
    }
}
