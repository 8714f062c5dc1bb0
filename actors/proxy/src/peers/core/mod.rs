//! Decides when each peer is dialed.
//!
//! ```text
//!  Reserve ───Wanted──────────┐
//!                             ▼
//!  Pausing ──PauseOver──▶ Dialed ──Joined──▶ Active ──Over──▶ Pausing, GivenUp or Dismissed
//!     ▲                      │
//!     └────────Over──────────┴──▶ GivenUp ──Usable──▶ Dialed
//! ```
//!
//! A peer in `GivenUp` is only dialed again if the local daemon reports that it has become usable
//! or changed its address. A peer that the scheduler dismissed is never dialed again. Peers stay
//! in reserve until there is enough work for them, because each one costs a transfer, a workspace
//! and a job process.
//!
//! A worker that connects to the runner is added when it arrives. "Dialing" such a worker means
//! waiting for it, so one that never reconnects stays `Dialed`. A run with no other executors
//! times out on all of them together; see [`Input::Tick`].

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use actix::Message;
use flotilla_messages::amount::bytes;
use flotilla_messages::{Fingerprint, PeerRole};
use flotilla_scheduler::CandidatePeers;

use crate::launch::WorkerLaunchMethod;
use crate::proxy::{PeerTarget, PeerTransport, ProxyEnd, ProxyFailure, RetryDecision, unused_name};

/// The number of peers used regardless of the amount of work. Some may be down, busy or slow.
const MIN_PEERS: usize = 4;
/// The initial backoff before a peer is redialed. It doubles with each retry.
const MIN_PAUSE: Duration = Duration::from_millis(500);
/// The maximum backoff. It is short, so that a peer rejoins soon after it has restarted.
const MAX_PAUSE: Duration = Duration::from_secs(4);
/// How many times a peer is redialed (over about seven seconds) when the run depends on peers and
/// none has ever joined.
const MAX_REDIALS_ALONE: u32 = 4;
/// A peer is abandoned if inputs change during more than this many consecutive transfers.
const MAX_RESCANS: u32 = 3;

/// Maximum number of reserve peers dialed in one batch (not counting pilots and gateways), so that
/// the first peers can run tests while later ones are still in their handshake.
const MAX_DIALS_PER_BATCH: usize = 24;

/// The inputs of the core.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub enum Input {
    /// The inputs are scanned. Use these peers, in order of preference.
    Begin(Vec<PeerTarget>),
    /// The remaining tests justify this many additional peers. Must be sent regularly while
    /// [`PeersCore::has_reserve`] is true.
    Wanted(usize),
    /// The daemon reports that this peer has become usable or changed its address.
    Usable(PeerTarget),
    /// A worker has connected or reconnected. Its name need not be unique.
    Arrived(PeerTarget),
    /// A timer tick. Must be sent regularly in a run that [listens](PeersCore::listening).
    Tick,
    /// No peer can be used, for this reason.
    Unusable(String),
    /// A proxy reports that its peer has joined the run.
    Joined {
        /// The peer's number.
        peer: usize,
        /// The peer's number of job slots.
        slots: usize,
        /// Bytes of packs that were sent to the peer.
        sent: u64,
        /// The time since dialing started.
        after: Duration,
    },
    /// The link to a `--listen` worker is up. Transferring its inputs may still take minutes.
    Connected(usize),
    /// This peer has sent its first result since it joined.
    Worked(usize),
    /// A connected peer has a status update, for example that it is shared with other clients.
    Notice {
        /// The peer's number.
        peer: usize,
        /// The message, which is displayed after the peer's name.
        text: String,
    },
    /// This peer has stopped starting tests for now.
    Draining(usize),
    /// The peer is busy with other clients, or with its owner's run.
    Waits {
        /// The peer's number.
        peer: usize,
        /// What it is doing, as a phrase that follows "is".
        reason: String,
    },
    /// A proxy has ended.
    Over {
        /// The peer's number.
        peer: usize,
        /// The key that the peer presented, if a link was established.
        key: Option<Fingerprint>,
        /// How the proxy ended.
        end: ProxyEnd,
    },
    /// This peer's backoff has elapsed.
    PauseOver(usize),
    /// A key is no longer trusted.
    Distrusted {
        /// The key that lost trust.
        key: Fingerprint,
        /// The reason, as text for users.
        reason: String,
    },
    /// The run is over.
    End,
}

/// The effects that the actor performs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Start a proxy for this peer.
    Dial {
        /// The peer's number.
        peer: usize,
        /// The peer's address and, if known, its expected key.
        target: PeerTarget,
    },
    /// Send [`Input::PauseOver`] after a pause.
    Pause {
        /// The peer's number.
        peer: usize,
        /// The length of the pause.
        pause: Duration,
    },
    /// Scan the inputs again for this peer, and then send [`Input::PauseOver`].
    Rescan(usize),
    /// Stop the peer's proxy if the peer has this key.
    Distrust {
        /// The peer's number.
        peer: usize,
        /// The key that lost trust.
        key: Fingerprint,
        /// The reason, as text for users.
        reason: String,
    },
    /// Tell a worker that connects to the runner that it is no longer needed.
    Release {
        /// The worker.
        start: WorkerLaunchMethod,
        /// The reason, which the worker displays.
        reason: String,
    },
    /// Report to the daemon that the peer with this key is not responding.
    Unresponsive {
        /// The peer's key.
        key: Fingerprint,
        /// What happened.
        reason: String,
    },
    /// Record a change in a peer's participation, for the summary.
    Role {
        /// The peer's name.
        peer: String,
        /// The change.
        role: PeerRole,
    },
    /// Show a notice to the user.
    Notice(String),
    /// Tell the scheduler how many peers might still run tests. Only emitted if the run depends on
    /// peers.
    Candidates(CandidatePeers),
    /// No peer is left, and the run depends on them. Sent once.
    NoneLeft {
        /// Why no peer can be used.
        reason: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerState {
    /// The run has not needed the peer yet.
    Reserve,
    /// The proxy is connecting, or is queued on the peer.
    Dialed,
    /// The peer joined at this time and is still connected.
    Active(Instant),
    /// The peer will be dialed again after a pause.
    Pausing,
    /// The peer will not be dialed again unless the daemon reports a change.
    GivenUp,
    /// The scheduler has stopped using the peer.
    Dismissed,
}

impl PeerState {
    fn is_active(self) -> bool {
        matches!(self, Self::Active(_))
    }

    fn has_proxy(self) -> bool {
        matches!(self, Self::Dialed | Self::Active(_))
    }
}

#[derive(Debug)]
struct RunPeer {
    target: PeerTarget,
    state: PeerState,
    /// Whether the peer's address has changed since the last dial.
    moved: bool,
    /// Whether the peer has ever joined.
    has_joined: bool,
    /// Why the peer left after it had joined.
    left: Option<String>,
    /// Why the peer was last abandoned. Cleared when it joins.
    given_up_for: Option<String>,
    /// Number of dials since the peer's last result.
    dials: u32,
    /// How many transfers were interrupted by a changed input since the peer last joined.
    rescans: u32,
}

/// How far a proxy got before it failed.
#[derive(Clone, Copy, Debug)]
struct FailedDial {
    /// Whether a link was established.
    answered: bool,
    /// Whether the peer had joined the run.
    joined: bool,
    retry: RetryDecision,
}

/// What to do with a peer whose proxy has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RedialDecision {
    /// Dial it again after this pause.
    After(Duration),
    /// Scan the inputs again, and then dial it.
    Rescan,
    /// Do not dial it again unless the daemon reports a change.
    GiveUp,
}

/// How much a run depends on its peers coming back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerDependence {
    /// This machine can run all tests itself.
    None,
    /// The run depends on peers, and at least one is connected.
    Served,
    /// The run depends on peers, and none has ever joined.
    AwaitsFirst,
    /// The run depends on peers, and all have left. Contains the time until the run gives up.
    AwaitsReturn(Duration),
}

impl PeerDependence {
    /// Whether the run is stalled: it depends on peers, and none is connected.
    fn is_urgent(self) -> bool {
        matches!(self, Self::AwaitsFirst | Self::AwaitsReturn(_))
    }
}

impl RunPeer {
    /// Returns the effect that records this change for the summary.
    fn role(&self, role: PeerRole) -> Effect {
        Effect::Role {
            peer: self.target.name.clone(),
            role,
        }
    }

    /// Returns the effect that records why the peer is idle.
    fn idle(&self, reason: String) -> Effect {
        self.role(PeerRole::Idle { reason })
    }

    /// Whether there is evidence that the peer is up. `answered` means that the last dial
    /// established a link.
    fn seems_alive(&self, answered: bool) -> bool {
        // If the peer has moved, the last dial used a stale address. A peer with a known key is
        // only redialed if it seemed alive, so keep assuming that it is.
        self.has_joined || answered || self.moved || (self.target.key.is_some() && self.dials > 1)
    }

    /// Whether the user specified the peer by address. The daemon does not report when such a peer
    /// comes up, so the run has to keep dialing it.
    fn is_specified_by_address(&self) -> bool {
        self.target.key.is_none() && matches!(self.target.transport, PeerTransport::Port(_))
    }

    /// Returns the effect that turns the peer away, if it is a worker that would otherwise
    /// reconnect.
    fn release(&self, reason: &str) -> Option<Effect> {
        match &self.target.transport {
            PeerTransport::Worker(start) if start.connects() => Some(Effect::Release {
                start: start.clone(),
                reason: format!("the runner no longer needs this worker: {reason}"),
            }),
            _ => None,
        }
    }

    /// Whether the peer was abandoned, or is only being retried because the user specified it.
    fn seems_down(&self) -> bool {
        self.state == PeerState::GivenUp
            || (self.state == PeerState::Pausing && self.is_specified_by_address())
    }
}

/// The peers of one run.
#[derive(Debug, Default)]
pub struct PeersCore {
    peers: Vec<RunPeer>,
    /// Whether the run depends on peers.
    needs_peers: bool,
    /// How long a run that depends on peers waits for one to reconnect.
    wait: Duration,
    /// When the last peer left, unless one has sent a result since.
    last_peer_left_at: Option<Instant>,
    /// Whether a worker may still join.
    awaits_workers: bool,
    /// When a listening run that depends on peers was left without any peer.
    awaiting_workers_since: Option<Instant>,
    /// Peers with a live link, even if they are transferring, busy or draining. The run waits for
    /// them, so it keeps dialing the others too.
    known_connected: BTreeSet<usize>,
    /// Keys that are no longer trusted and have not become usable again.
    distrusted: BTreeSet<Fingerprint>,
    /// The reasons why peers are not used, for the final error message.
    reasons: Vec<String>,
    /// Failure reasons of awaited workers that have already been reported.
    shown: BTreeSet<String>,
    /// As last reported by [`Effect::Candidates`].
    candidates: CandidatePeers,
    none_left: bool,
    over: bool,
}

impl PeersCore {
    /// Creates the core. `needs_peers` is true if some or all tests cannot run on this machine, in
    /// which case the run ends `wait` after its last peer has left.
    pub fn new(needs_peers: bool, wait: Duration) -> Self {
        Self {
            needs_peers,
            wait,
            ..Self::default()
        }
    }

    /// Configures the core for a run that listens for workers.
    #[must_use]
    pub fn listening(self) -> Self {
        Self {
            awaits_workers: true,
            ..self
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, which must be performed in
    /// that order.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        if self.over {
            return;
        }
        match input {
            Input::Begin(peers) => {
                for target in peers {
                    self.add(target);
                }
                self.dial_reserve(0, effects);
                self.report_remaining_peers(effects);
            }
            Input::Wanted(count) => self.wanted(count, effects),
            // Too late: the run is already ending for lack of peers.
            Input::Usable(_) | Input::Arrived(_) if self.none_left => {}
            Input::Arrived(target) => self.arrived(target, effects),
            Input::Tick => self.tick(now, effects),
            Input::Usable(target) => {
                self.usable(target, effects);
                self.report_remaining_peers(effects);
            }
            Input::Unusable(why) => {
                self.awaits_workers = false;
                if !self.needs_peers {
                    effects.push(Effect::Notice(format!(
                        "all tests run on this machine: {why}"
                    )));
                }
                self.reasons.push(why);
                self.report_remaining_peers(effects);
            }
            Input::Joined {
                peer,
                slots,
                sent,
                after,
            } => self.joined(now, peer, slots, sent, after, effects),
            Input::Connected(peer) => {
                self.known_connected.insert(peer);
            }
            Input::Worked(peer) => {
                if let Some(peer) = self.peers.get_mut(peer) {
                    peer.dials = 0;
                }
                self.last_peer_left_at = None;
            }
            Input::Notice { peer, text } => self.notice(peer, &text, effects),
            Input::Draining(peer) => self.draining(peer, effects),
            // Explain to the user why most tests are running locally.
            Input::Waits { peer, reason } => {
                self.known_connected.insert(peer);
                if let Some(peer) = self.peers.get(peer) {
                    effects.push(Effect::Notice(format!("{} is {reason}", peer.target.name)));
                    effects.push(peer.idle(format!("it was {reason}")));
                }
            }
            Input::Over { peer, key, end } => self.proxy_ended(now, peer, key, end, effects),
            Input::PauseOver(peer) => {
                if self
                    .peers
                    .get(peer)
                    .is_some_and(|peer| peer.state == PeerState::Pausing)
                {
                    self.dial(peer, effects);
                }
            }
            Input::Distrusted { key, reason } => self.distrusted(key, &reason, effects),
            Input::End => self.over = true,
        }
    }

    /// Returns the peer's name.
    pub fn name(&self, peer: usize) -> Option<&str> {
        self.peers.get(peer).map(|peer| peer.target.name.as_str())
    }

    /// Whether a peer with this key belongs to the run.
    pub fn knows(&self, key: Option<Fingerprint>) -> bool {
        self.peers.iter().any(|peer| peer.target.key == key)
    }

    /// Whether any peer has not been dialed yet.
    pub fn has_reserve(&self) -> bool {
        !self.over && self.in_state(PeerState::Reserve).next().is_some()
    }

    /// Returns the numbers of the peers in this state.
    fn in_state(&self, state: PeerState) -> impl Iterator<Item = usize> {
        (0..self.peers.len()).filter(move |&number| self.peers[number].state == state)
    }

    /// Returns the number of peers that are currently in the run.
    fn count_active(&self) -> usize {
        self.peers
            .iter()
            .filter(|peer| peer.state.is_active())
            .count()
    }

    fn need(&self, now: Instant) -> PeerDependence {
        if !self.needs_peers {
            PeerDependence::None
        } else if self.count_active() > 0 || !self.known_connected.is_empty() {
            PeerDependence::Served
        } else if let Some(then) = self.last_peer_left_at {
            PeerDependence::AwaitsReturn(
                self.wait
                    .saturating_sub(now.saturating_duration_since(then)),
            )
        } else {
            PeerDependence::AwaitsFirst
        }
    }

    fn add(&mut self, target: PeerTarget) {
        self.peers.push(RunPeer {
            target,
            state: PeerState::Reserve,
            moved: false,
            has_joined: false,
            left: None,
            given_up_for: None,
            dials: 0,
            rescans: 0,
        });
    }

    fn usable(&mut self, target: PeerTarget, effects: &mut Vec<Effect>) {
        self.distrusted.retain(|key| Some(*key) != target.key);
        let known = self
            .peers
            .iter()
            .position(|peer| peer.target.key == target.key);
        let Some(number) = known else {
            self.add(target);
            self.dial_reserve(0, effects);
            return;
        };
        let peer = &mut self.peers[number];
        // Reports and summaries keep using the peer's original name.
        peer.moved = peer.target.transport != target.transport;
        peer.target.transport = target.transport;
        if matches!(peer.state, PeerState::Pausing | PeerState::GivenUp) {
            peer.dials = 0;
            self.dial(number, effects);
        }
    }

    fn arrived(&mut self, mut target: PeerTarget, effects: &mut Vec<Effect>) {
        if self
            .peers
            .iter()
            .any(|peer| peer.target.transport == target.transport)
        {
            return;
        }
        // The scheduler identifies peers by name, so names must be unique.
        target.name = unused_name(&target.name, self.peers.iter().map(|peer| &peer.target));
        self.add(target);
        self.awaits_workers = true;
        self.awaiting_workers_since = None;
        self.dial_reserve(0, effects);
        self.report_remaining_peers(effects);
    }

    /// Stops waiting for workers if the run has had no executor for too long.
    fn tick(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.awaits_workers || !self.need(now).is_urgent() {
            self.awaiting_workers_since = None;
            return;
        }
        if now.saturating_duration_since(*self.awaiting_workers_since.get_or_insert(now))
            >= self.wait
        {
            self.awaits_workers = false;
            let seconds = self.wait.as_secs();
            self.reasons.push(format!(
                "no worker has connected for {seconds} s (--infra-wait)"
            ));
            self.report_remaining_peers(effects);
        }
    }

    fn wanted(&mut self, count: usize, effects: &mut Vec<Effect>) {
        self.dial_reserve(count, effects);
        self.report_remaining_peers(effects);
    }

    /// Dials reserve peers until `wanted` peers are about to join.
    fn dial_reserve(&mut self, wanted: usize, effects: &mut Vec<Effect>) {
        // Gateways and pilots (workers that a batch system starts) are always dialed, but are not
        // counted, since they may take hours to arrive. Busy or draining peers are not counted as
        // about to join either.
        let is_awaited = |peer: &usize| self.peers[*peer].target.transport.is_awaited();
        let is_coming = |peer: &usize| !self.known_connected.contains(peer) && !is_awaited(peer);
        let coming = self.in_state(PeerState::Dialed).filter(is_coming).count();
        let fewest = match self.count_active() {
            // Dialing a machine that is down takes seconds to fail, so replace each failed dial
            // with two new ones.
            0 => MIN_PEERS + self.peers.iter().filter(|peer| peer.seems_down()).count(),
            active_peers => MIN_PEERS.saturating_sub(active_peers),
        };
        let more = wanted
            .max(fewest)
            .saturating_sub(coming)
            .min(MAX_DIALS_PER_BATCH);
        let (awaited, others): (Vec<_>, Vec<_>) =
            self.in_state(PeerState::Reserve).partition(is_awaited);
        for peer in awaited.into_iter().chain(others.into_iter().take(more)) {
            self.dial(peer, effects);
        }
    }

    fn dial(&mut self, number: usize, effects: &mut Vec<Effect>) {
        let peer = &mut self.peers[number];
        let first = peer.dials == 0 && !peer.has_joined;
        peer.dials += 1;
        peer.state = PeerState::Dialed;
        peer.moved = false;
        log::debug!("dialing {} (dial {})", peer.target.name, peer.dials);
        effects.push(Effect::Dial {
            peer: number,
            target: peer.target.clone(),
        });
        if first {
            effects.push(peer.role(PeerRole::Asked));
        }
    }

    fn joined(
        &mut self,
        now: Instant,
        number: usize,
        slots: usize,
        sent: u64,
        after: Duration,
        effects: &mut Vec<Effect>,
    ) {
        let dialed = |peer: &&mut RunPeer| peer.state == PeerState::Dialed;
        let Some(peer) = self.peers.get_mut(number).filter(dialed) else {
            return;
        };
        let again = if peer.has_joined { " again" } else { "" };
        peer.state = PeerState::Active(now);
        peer.has_joined = true;
        peer.given_up_for = None;
        peer.rescans = 0;
        self.awaits_workers |= peer.target.transport.is_listen_worker();
        let name = &peer.target.name;
        let text = match sent {
            0 => format!("{name} joined{again} (nothing to send)"),
            _ => format!(
                "{name} joined{again} ({} sent in {:.1} s)",
                bytes(sent),
                after.as_secs_f64()
            ),
        };
        effects.push(peer.role(PeerRole::Joined {
            sent,
            slots: Some(slots),
        }));
        effects.push(Effect::Notice(text));
    }

    fn notice(&mut self, number: usize, text: &str, effects: &mut Vec<Effect>) {
        let Some(peer) = self.peers.get(number) else {
            return;
        };
        self.known_connected.insert(number);
        if !peer.state.is_active() {
            effects.push(peer.idle(format!("it {text}")));
        }
        effects.push(Effect::Notice(format!("{} {text}", peer.target.name)));
    }

    fn draining(&mut self, number: usize, effects: &mut Vec<Effect>) {
        let text = "is draining: it is not starting new tests";
        match self.peers.get(number) {
            // The user was already notified when the peer left.
            Some(peer) if peer.has_joined && !peer.state.is_active() => {
                self.known_connected.insert(number);
                effects.push(peer.idle(format!("it {text}")));
            }
            _ => self.notice(number, text, effects),
        }
    }

    fn proxy_ended(
        &mut self,
        now: Instant,
        number: usize,
        key: Option<Fingerprint>,
        end: ProxyEnd,
        effects: &mut Vec<Effect>,
    ) {
        let active_peers = self.count_active();
        let Some(peer) = self.peers.get_mut(number) else {
            return;
        };
        self.known_connected.remove(&number);
        // Pin the key: a different key at the same address would be a different peer.
        peer.target.key = key.or(peer.target.key);
        if !peer.state.has_proxy() {
            return;
        }
        if let PeerState::Active(since) = peer.state
            && active_peers == 1
        {
            // Peers that keep joining and leaving without a result must not prolong the wait. One
            // that stayed for the whole wait was probably running a long test.
            let has_stayed = now.saturating_duration_since(since) >= self.wait;
            if has_stayed || self.last_peer_left_at.is_none() {
                self.last_peer_left_at = Some(now);
            }
        }
        let Some(ProxyFailure { reason, retry }) = end.failure else {
            // The scheduler has already reported the reason. A stopping run dismisses all of its
            // peers and does not wait for any.
            log::debug!("{} is dismissed", peer.target.name);
            peer.state = PeerState::Dismissed;
            effects.extend(peer.release("it is excluded from the run"));
            self.reasons
                .push(format!("{} is excluded from the run", peer.target.name));
            self.report_remaining_peers(effects);
            return;
        };
        let dial = FailedDial {
            answered: key.is_some(),
            joined: end.joined,
            retry,
        };
        peer.state = PeerState::Pausing;
        self.redial_or_give_up(now, number, dial, reason, effects);
        self.dial_reserve(0, effects);
        self.report_remaining_peers(effects);
        if active_peers > 0 && self.need(now).is_urgent() && !self.none_left {
            let seconds = self.wait.as_secs();
            effects.push(Effect::Notice(format!(
                "no peer is left: waiting up to {seconds} s for one to answer (--infra-wait)"
            )));
        }
    }

    /// Applies the decision of [`decide_redial`], and notifies the user.
    fn redial_or_give_up(
        &mut self,
        now: Instant,
        number: usize,
        dial: FailedDial,
        reason: String,
        effects: &mut Vec<Effect>,
    ) {
        let need = self.need(now);
        let peer = &mut self.peers[number];
        let name = &peer.target.name;
        // The proxy may have ended before it learnt that its peer is no longer trusted.
        let is_trusted = !peer
            .target
            .key
            .is_some_and(|key| self.distrusted.contains(&key));
        let decision = if is_trusted {
            decide_redial(peer, dial, need)
        } else {
            RedialDecision::GiveUp
        };
        log::debug!(
            "{name}: {decision:?} after {dial:?} (dials: {}, trusted: {is_trusted}, need: {need:?})",
            peer.dials
        );
        if dial.retry == RetryDecision::Later
            && is_trusted
            && let Some(key) = peer.target.key
        {
            effects.push(Effect::Unresponsive {
                key,
                reason: reason.clone(),
            });
        }
        match decision {
            RedialDecision::Rescan => {
                peer.rescans += 1;
                effects.push(Effect::Notice(format!(
                    "{name} will use the updated inputs: {reason}"
                )));
                effects.push(Effect::Rescan(number));
            }
            RedialDecision::After(pause) => {
                log::info!(
                    "reconnecting to {name} in {:.1} s: {reason}",
                    pause.as_secs_f32()
                );
                if dial.joined {
                    peer.left = Some(reason.clone());
                    effects.push(peer.role(PeerRole::Out { reason }));
                } else if !peer.seems_alive(dial.answered) && peer.dials == 1 {
                    effects.push(Effect::Notice(format!(
                        "{name} is not used for now: {reason}"
                    )));
                    effects.push(peer.role(PeerRole::Out { reason }));
                } else if !peer.has_joined && peer.seems_alive(dial.answered) {
                    effects.push(peer.idle(reason));
                }
                effects.push(Effect::Pause {
                    peer: number,
                    pause,
                });
            }
            RedialDecision::GiveUp => self.give_up(number, reason, dial.joined, effects),
        }
    }

    /// Abandons a peer and reports the reason, unless that was already done. `joined` means that
    /// the peer has just left the run.
    fn give_up(
        &mut self,
        number: usize,
        mut reason: String,
        joined: bool,
        effects: &mut Vec<Effect>,
    ) {
        let peer = &mut self.peers[number];
        peer.state = PeerState::GivenUp;
        effects.extend(peer.release(&reason));
        if peer.given_up_for.as_ref() == Some(&reason) {
            return;
        }
        peer.given_up_for = Some(reason.clone());
        if let Some(why_left) = peer.left.take()
            && !joined
        {
            reason = format!("{why_left}; then {reason}");
        }
        let used = if peer.has_joined {
            "is no longer used"
        } else {
            "is not used"
        };
        let line = format!("{} {used}: {reason}", peer.target.name);
        // The pilots of a job tend to fail in the same way, so report each reason only once.
        let is_reported = peer.target.transport.is_awaited() && !self.shown.insert(reason.clone());
        effects.push(peer.role(PeerRole::Out {
            reason: summary(&reason),
        }));
        if is_reported {
            return;
        }
        // The scheduler already reports the loss of a joined peer, and a run that ends now lists
        // all reasons anyway.
        let ends_run = self.needs_peers && self.remaining() == 0;
        if !joined && !ends_run {
            self.reasons.push(summary(&line));
            effects.push(Effect::Notice(line));
        } else {
            self.reasons.push(line);
        }
    }

    fn distrusted(&mut self, key: Fingerprint, reason: &str, effects: &mut Vec<Effect>) {
        log::debug!("{key} is no longer trusted: {reason}");
        self.distrusted.insert(key);
        for (number, peer) in self.peers.iter_mut().enumerate() {
            match peer.state {
                // Only the proxy knows which key its peer presented, so let it compare.
                PeerState::Dialed | PeerState::Active(_) => {
                    effects.push(Effect::Distrust {
                        peer: number,
                        key,
                        reason: reason.to_owned(),
                    });
                }
                PeerState::Reserve | PeerState::Pausing if peer.target.key == Some(key) => {
                    peer.state = PeerState::GivenUp;
                    effects.push(peer.idle(reason.to_owned()));
                }
                _ => {}
            }
        }
        self.report_remaining_peers(effects);
    }

    /// Returns the number of peers that are running tests or might still do so.
    fn remaining(&self) -> usize {
        let is_out = |peer: &RunPeer| match peer.state {
            PeerState::GivenUp | PeerState::Dismissed => true,
            PeerState::Active(_) => false,
            _ => peer.target.transport.is_listen_worker() && !self.awaits_workers,
        };
        let known = self.peers.iter().filter(|peer| !is_out(peer)).count();
        known + usize::from(self.awaits_workers)
    }

    /// If the run depends on peers, tells the scheduler how many might still run tests, or that
    /// none is left.
    fn report_remaining_peers(&mut self, effects: &mut Vec<Effect>) {
        if !self.needs_peers {
            return;
        }
        let peers = self.remaining();
        let candidates = CandidatePeers {
            peers,
            reserve: self.has_reserve(),
            wait: self.wait,
        };
        if peers > 0 && self.candidates != candidates {
            self.candidates = candidates;
            effects.push(Effect::Candidates(candidates));
        }
        if peers == 0 && !self.none_left {
            self.none_left = true;
            let reasons = match self.reasons.as_slice() {
                [] => "there are no peers".to_owned(),
                reasons => reasons.join("\n  "),
            };
            effects.push(Effect::NoneLeft {
                reason: format!("no usable peers\n  {reasons}"),
            });
        }
    }
}

/// Returns the first line of a reason. The details below it are only printed once.
fn summary(reason: &str) -> String {
    reason.lines().next().unwrap_or_default().to_owned()
}

/// Decides what to do with a trusted peer whose proxy has ended.
fn decide_redial(peer: &RunPeer, dial: FailedDial, need: PeerDependence) -> RedialDecision {
    if dial.retry == RetryDecision::AfterRescan && !dial.joined && peer.rescans < MAX_RESCANS {
        return RedialDecision::Rescan;
    }
    // A peer that never responded is probably down. But a run with no other executor relies on the
    // daemon, which reported every peer with a known key as usable. Otherwise a single failed dial
    // to each peer would end the run.
    let is_vouched_for = need.is_urgent() && peer.target.key.is_some();
    let may_come = is_vouched_for
        || peer.is_specified_by_address()
        || peer.target.transport.is_listen_worker();
    let is_temporary = matches!(dial.retry, RetryDecision::Later | RetryDecision::AfterDrain);
    if !is_temporary || !(peer.seems_alive(dial.answered) || may_come) {
        return RedialDecision::GiveUp;
    }
    // A run that does not depend on peers finishes regardless, so it can keep retrying. A stalled
    // run only ends when its last peer is abandoned, so its retries must be bounded.
    let has_waited_enough = match need {
        PeerDependence::None | PeerDependence::Served => false,
        PeerDependence::AwaitsFirst => peer.dials > MAX_REDIALS_ALONE,
        PeerDependence::AwaitsReturn(time_left) => time_left.is_zero(),
    };
    if has_waited_enough {
        return RedialDecision::GiveUp;
    }
    let pause = backoff(peer.dials);
    match need {
        // Make the last attempt at the deadline rather than long after it.
        PeerDependence::AwaitsReturn(time_left) => {
            RedialDecision::After(pause.min(time_left).max(MIN_PAUSE))
        }
        _ => RedialDecision::After(pause),
    }
}

/// Returns the backoff after this many dials.
fn backoff(dials: u32) -> Duration {
    MIN_PAUSE
        .saturating_mul(1 << dials.saturating_sub(1).min(16))
        .min(MAX_PAUSE)
}

#[cfg(test)]
mod tests;
