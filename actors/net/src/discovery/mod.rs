//! Discovery of peers over UDP: the sockets, their thread, and the actor that connects them to
//! [`membership`](crate::membership).
//!
//! ```text
//!  sockets ──▶ UDP thread (reads, drops echoes, checks signatures) ───────bounded──▶ Discovery ──Notice──▶ registry
//!     ▲                                                                                │  core, timer, key
//!     └──────────────────────────── bounded queue of datagrams ◀───────────────────────┘
//! ```
//!
//! Each address of each interface has its own sockets, so that the interface and the delivery mode
//! (multicast, broadcast, unicast) of every datagram are known. An interface that cannot multicast
//! or broadcast causes a warning, never an error. A flood of datagrams only fills bounded queues,
//! and the dropped datagrams are counted, so it cannot overwhelm the arbiter that serves links.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, MessageResult, Recipient};
use ed25519_dalek::SigningKey;
use flotilla_messages::{DatagramKind, Fingerprint, Label, MachineName, Presence};
use flotilla_runtime::{Timed, Timer, reactor_now};

use self::udp_thread::{Received, SharedCounters, UdpThread};
use crate::membership::{
    Counters, Destination, Effect, GoneReason, Input, LinkFeedback, MembershipCore, Peer, Settings,
};

mod sockets;
#[cfg(test)]
mod tests;
mod udp_thread;

pub use sockets::Interfaces;
pub use sockets::Network;
pub use udp_thread::DatagramCounters;

/// Maximum number of valid datagrams queued for the actor. Any more are dropped and counted.
const MAILBOX: usize = 512;
/// The delay before sending [`Notice::Missed`] after the recipient's mailbox was full.
const MISSED_NOTICE_DELAY: Duration = Duration::from_secs(1);

/// Announced properties of this machine that may change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct OwnState {
    /// The number of tests that this machine runs at a time.
    pub slots: u16,
    /// The serial of this machine's newest trust statement.
    pub serial: u64,
    /// Whether `peerd pair` runs on this machine.
    pub pairing: bool,
}

impl OwnState {
    /// Returns the initial state of a machine with this many slots.
    pub fn new(slots: u16) -> Self {
        Self {
            slots,
            ..Self::default()
        }
    }
}

/// Announced properties of this machine that stay the same while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announced {
    /// The boot number, which increases with every start. See [`Presence::boot`].
    pub boot: u64,
    /// The oldest and the newest supported protocol version, see [`Presence::protocol`].
    pub protocol: (u16, u16),
    /// The TCP port for work, served by the WorkHandler.
    pub work_port: u16,
    /// The TCP port for status, served by the StatusHandler.
    pub status_port: u16,
    /// This machine's name.
    pub name: MachineName,
}

/// Inputs for starting [`Discovery`].
pub struct DiscoverySetup {
    /// This machine's identity; it signs every datagram.
    pub key: SigningKey,
    /// The announced properties that stay the same.
    pub announced: Announced,
    /// The initial values of the properties that may change.
    pub state: OwnState,
    /// The port, groups and interfaces that the peers share.
    pub network: Network,
    /// Addresses of peers to which announcements are also sent by unicast.
    pub static_peers: Vec<SocketAddr>,
    /// Maximum number of remembered peers.
    pub capacity: usize,
    /// The seed for random delays.
    pub seed: u64,
    /// The owner of the links. Notices are sent without waiting: if its mailbox is full, a dial
    /// counts as failed, and all other notices are replaced by [`Notice::Missed`].
    pub notices: Recipient<Notice>,
}

/// A notice to the owner of the links.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum Notice {
    /// Try to open a link to this peer, and answer with [`LinkFeedback`].
    Dial(Peer),
    /// A peer appeared or changed.
    Updated(Peer),
    /// A peer is no longer present.
    Gone {
        /// The key of the peer.
        fingerprint: Fingerprint,
        /// Why the peer is no longer listed.
        why: GoneReason,
    },
    /// A datagram arrived with this machine's key but a different boot number. It may be a replay
    /// of an old one.
    OwnKey {
        /// The datagram's boot number.
        boot: u64,
        /// Where that daemon's Status port would be.
        address: SocketAddr,
    },
    /// Some notices were dropped because the mailbox was full. [`GetPeerList`] returns the current
    /// state.
    Missed,
    /// Discovery has stopped working, because its thread has exited.
    Failed,
}

/// Requests the list of peers.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "PeerList")]
pub struct GetPeerList;

/// The peers that are present, and counters of received datagrams.
#[derive(Clone, Debug)]
pub struct PeerList {
    /// The peers, in order of fingerprint.
    pub peers: Vec<Peer>,
    /// Maximum number of remembered peers.
    pub capacity: usize,
    /// Counters of valid datagrams that announced nothing new.
    pub counters: Counters,
    /// Counters of all datagrams.
    pub heard: DatagramCounters,
    /// This machine's own UDP port.
    pub unicast_port: u16,
    /// The UDP port that all peers share.
    pub shared_port: u16,
}

/// Sends Goodbye to all peers and closes the sockets. Answered once Goodbye is sent.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StopDiscovery;

/// Why discovery could not start.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// A socket, pipe or thread could not be created.
    #[error("cannot open UDP sockets: {0}")]
    Sockets(#[source] io::Error),
}

/// The actor that finds peers and announces this machine to them.
pub struct Discovery {
    core: MembershipCore,
    capacity: usize,
    /// The thread that owns the sockets; `None` once discovery has stopped or failed.
    udp_thread: Option<UdpThread>,
    unicast_port: u16,
    shared_port: u16,
    heard: SharedCounters,
    key: SigningKey,
    announced: Announced,
    state: OwnState,
    sequence: u64,
    notices: Recipient<Notice>,
    timer: Timer,
    is_missed_notice_pending: bool,
}

impl Discovery {
    /// Starts discovery on the current arbiter, and the thread that reads the sockets.
    ///
    /// # Errors
    /// [`DiscoveryError`] when this machine's own sockets cannot be opened. An interface that
    /// cannot be used is only a warning in the log, and is retried later.
    pub fn start(setup: DiscoverySetup) -> Result<Addr<Self>, DiscoveryError> {
        let DiscoverySetup {
            key,
            announced,
            state,
            network,
            static_peers,
            capacity,
            seed,
            notices,
        } = setup;
        let context = Context::new();
        let actor = context.address().recipient::<Received>();
        let own_key = key.verifying_key();
        let shared_port = network.port;
        let heard = SharedCounters::default();
        let udp_thread = UdpThread::start(network, own_key, announced.boot, heard.clone(), actor)
            .map_err(DiscoveryError::Sockets)?;
        let settings = Settings {
            own: Fingerprint::from_key(&own_key),
            static_peers,
            capacity,
        };
        let core = MembershipCore::new(settings, reactor_now(), fastrand::Rng::with_seed(seed));
        Ok(context.run(Self {
            core,
            capacity,
            unicast_port: udp_thread.unicast_port,
            shared_port,
            udp_thread: Some(udp_thread),
            heard,
            key,
            announced,
            state,
            sequence: 0,
            notices,
            timer: Timer::default(),
            is_missed_notice_pending: false,
        }))
    }

    fn input(&mut self, input: Input, context: &mut Context<Self>) {
        let now = reactor_now();
        let mut inputs = vec![input];
        let mut effects = Vec::new();
        while let Some(input) = inputs.pop() {
            self.core.handle(now, input, &mut effects);
            for effect in effects.drain(..) {
                match effect {
                    Effect::Send { to, kind, interval } => self.send(to, kind, interval, context),
                    Effect::Dial(peer) => {
                        let fingerprint = peer.fingerprint;
                        // The core expects an answer to every dial, even if the notice was dropped.
                        if !self.notify(Notice::Dial(peer), context) {
                            inputs.push(Input::Link(LinkFeedback::DialFailed {
                                fingerprint,
                                hopeless: false,
                            }));
                        }
                    }
                    Effect::Updated(peer) => {
                        self.notify(Notice::Updated(peer), context);
                    }
                    Effect::Gone { fingerprint, why } => {
                        self.notify(Notice::Gone { fingerprint, why }, context);
                    }
                }
            }
        }
        self.set_timer(context);
    }

    /// Sends a notice without waiting, because peers can cause any number of them. Returns whether
    /// there was room.
    fn notify(&mut self, notice: Notice, context: &mut Context<Self>) -> bool {
        let is_sent = self.notices.try_send(notice).is_ok();
        if !is_sent && !self.is_missed_notice_pending {
            self.is_missed_notice_pending = true;
            context.run_later(MISSED_NOTICE_DELAY, |this, context| {
                this.is_missed_notice_pending = false;
                this.notify(Notice::Missed, context);
            });
        }
        is_sent
    }

    fn send(
        &mut self,
        to: Destination,
        kind: DatagramKind,
        interval: u16,
        context: &mut Context<Self>,
    ) {
        let Some(udp_thread) = &self.udp_thread else {
            return;
        };
        self.sequence += 1;
        let presence = Presence {
            boot: self.announced.boot,
            sequence: self.sequence,
            interval,
            protocol: self.announced.protocol,
            work_port: self.announced.work_port,
            status_port: self.announced.status_port,
            unicast_port: udp_thread.unicast_port,
            jobs: self.state.slots,
            serial: self.state.serial,
            label: Label {
                name: self.announced.name,
                pairing: self.state.pairing,
            },
        };
        if udp_thread.send(to, presence.sign(kind, &self.key)).is_err() {
            log::error!("the discovery thread has stopped; new peers will not be found");
            self.udp_thread = None;
            self.notify(Notice::Failed, context);
        }
    }
}

impl Timed for Discovery {
    fn timer(&mut self) -> &mut Timer {
        &mut self.timer
    }

    fn due(&self) -> Option<Instant> {
        self.core.deadline()
    }

    fn on_time(&mut self, context: &mut Context<Self>) {
        self.input(Input::Tick, context);
    }
}

impl Actor for Discovery {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.set_mailbox_capacity(MAILBOX);
        self.set_timer(context);
    }
}

impl Message for Received {
    type Result = ();
}

impl Handler<Received> for Discovery {
    type Result = ();

    fn handle(
        &mut self,
        Received {
            datagram,
            from,
            mode,
        }: Received,
        context: &mut Self::Context,
    ) {
        if datagram.issuer == self.key.verifying_key().to_bytes() {
            let mut address = from;
            address.set_port(datagram.presence.status_port);
            self.notify(
                Notice::OwnKey {
                    boot: datagram.presence.boot,
                    address,
                },
                context,
            );
        }
        self.input(
            Input::Heard {
                datagram,
                from,
                mode,
            },
            context,
        );
    }
}

impl Handler<LinkFeedback> for Discovery {
    type Result = ();

    fn handle(&mut self, feedback: LinkFeedback, context: &mut Self::Context) {
        self.input(Input::Link(feedback), context);
    }
}

impl Handler<OwnState> for Discovery {
    type Result = ();

    fn handle(&mut self, state: OwnState, context: &mut Self::Context) {
        if self.state != state {
            self.state = state;
            self.input(Input::OwnChanged, context);
        }
    }
}

impl Handler<GetPeerList> for Discovery {
    type Result = MessageResult<GetPeerList>;

    fn handle(&mut self, _: GetPeerList, _: &mut Self::Context) -> Self::Result {
        MessageResult(PeerList {
            peers: self.core.peers().collect(),
            capacity: self.capacity,
            counters: self.core.counters(),
            heard: *self.heard.lock(),
            unicast_port: self.unicast_port,
            shared_port: self.shared_port,
        })
    }
}

impl Handler<StopDiscovery> for Discovery {
    type Result = ();

    /// Blocks until the thread has sent its queue and exited, which takes a few microseconds.
    fn handle(&mut self, _: StopDiscovery, context: &mut Self::Context) {
        self.input(Input::Stop, context);
        self.udp_thread = None;
    }
}
