//! Decides when each peer is dialled.
//!
//! ```text
//!  Reserve ───Wanted──────────┐
//!                             ▼
//!  Pausing ──PauseOver──▶ Dialled ──Joined──▶ Here ──Over──▶ Pausing, GivenUp or Dismissed
//!     ▲                      │
//!     └────────Over──────────┴──▶ GivenUp ──Usable──▶ Dialled
//! ```
//!
//! A peer that was given up is dialled again only if this machine's daemon reports that it can be used since then, or has
//! moved. One that the scheduler dismissed is never dialled again. Peers stay in reserve until the work is worth them:
//! each costs a transfer, a workspace and a job process.
//!
//! A worker that joins is added when it arrives. To dial it is to wait for it, so one that never comes back stays
//! `Dialled`. A run that has nobody else gives up on all of these together, see [`Input::Tick`].

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flotilla_messages::amount::bytes;
use flotilla_messages::{Fingerprint, PeerPart};
use flotilla_scheduler::Candidates;

use crate::launch::WorkerStart;
use crate::proxy::{Blameless, ProxyEnd, Reach, Target, unused_name};

/// This many peers are used however little work there is: some may be off, busy or slow, and a late test needs another
/// machine for its copy.
const MIN_PEERS: usize = 4;
/// The first pause before a peer is dialled again; each further one is twice as long.
const MIN_PAUSE: Duration = Duration::from_millis(500);
/// The longest pause.
const MAX_PAUSE: Duration = Duration::from_secs(15);
/// A peer that stayed this long starts again with the first pause.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(10);
/// For this long after a peer has left, it is most likely restarting, and the pauses do not grow.
const RESTART_TIME: Duration = Duration::from_secs(60);
/// If nothing else runs tests and no peer has ever joined, a peer is dialled this many more times: for about seven seconds.
const MAX_DIALS_ALONE: u32 = 4;
/// If nothing else runs tests, a peer is given up once it has joined and left this often in a row without a result.
/// That is more than it takes to find a test that kills it.
const MAX_FRUITLESS_JOINS: u32 = 16;
/// A job that dies may have shown which test kills it. So this many in a row count as results, and make no pause longer.
const MAX_JOB_CRASHES: u32 = 200;
/// A peer is given up if inputs change under more of its transfers in a row than this.
const MAX_RESCANS: u32 = 3;

/// The most new dials for one input, so that the first peers run tests before the last have shaken hands.
const MAX_DIALS_AT_ONCE: usize = 24;

/// The inputs of the core.
#[derive(Clone, Debug)]
pub enum Input {
    /// The inputs are known: use these peers, the first ones first.
    Begin(Vec<Target>),
    /// The remaining tests are worth this many peers besides those that have joined. Due regularly while
    /// [`PeersCore::has_reserve`].
    Wanted(usize),
    /// The daemon reports that this peer can be used since now, or that it has another address since now.
    Usable(Target),
    /// A worker has connected to the run, for the first time or again. Its name need not be unique.
    Arrived(Target),
    /// Time has passed. Due regularly in a run that [listens](PeersCore::listening).
    Tick,
    /// No peer can be used, for this reason.
    Unusable(String),
    /// A proxy reports that its peer has joined the run.
    Joined {
        /// The peer's number.
        peer: usize,
        /// Bytes of packs that were sent to the peer.
        sent: u64,
        /// Time since the beginning of the dial.
        after: Duration,
    },
    /// The link to a worker that joins is up. It may need minutes for its inputs.
    Connected(usize),
    /// This peer has sent its first result since it joined.
    Worked(usize),
    /// A connected peer has news of itself, such as that it is shared.
    Notice {
        /// The peer's number.
        peer: usize,
        /// The news, which read well after the peer's name.
        text: String,
    },
    /// This peer starts no more tests for now.
    Draining(usize),
    /// The peer works for other clients first.
    Waits {
        /// The peer's number.
        peer: usize,
        /// Number of clients ahead of this run.
        ahead: u16,
    },
    /// A proxy has ended.
    Over {
        /// The peer's number.
        peer: usize,
        /// The key that the peer showed, if a link was up.
        key: Option<Fingerprint>,
        /// How the proxy ended.
        end: ProxyEnd,
    },
    /// The pause of this peer is over.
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
        /// Where the peer is, and the key that must answer, if it is known.
        target: Target,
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
    /// End the peer's proxy if its peer has this key.
    Distrust {
        /// The peer's number.
        peer: usize,
        /// The key that lost trust.
        key: Fingerprint,
        /// The reason, as text for users.
        reason: String,
    },
    /// Tell a worker that connects by itself that it will not be dialled again.
    Release {
        /// The worker.
        start: WorkerStart,
        /// The reason, as text for the worker's user.
        reason: String,
    },
    /// Report to the daemon that the peer with this key does not answer.
    Unresponsive {
        /// The peer's key.
        key: Fingerprint,
        /// What happened.
        reason: String,
    },
    /// Record for the summary what became of a peer.
    Part {
        /// The peer's name.
        peer: String,
        /// The change.
        part: PeerPart,
    },
    /// Show a notice to the user.
    Notice(String),
    /// Tell the scheduler how many peers are not given up. Only if the run depends on them.
    Candidates(Candidates),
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
    /// The proxy is dialling, or waits for its turn.
    Dialled,
    /// The peer joined at this time, and is still there.
    Here(Instant),
    /// The peer will be dialled again after a pause.
    Pausing,
    /// The peer will not be dialled again unless the daemon has news of it.
    GivenUp,
    /// The scheduler wants nothing more from the peer.
    Dismissed,
}

impl PeerState {
    fn is_here(self) -> bool {
        matches!(self, Self::Here(_))
    }

    fn has_proxy(self) -> bool {
        matches!(self, Self::Dialled | Self::Here(_))
    }
}

#[derive(Debug)]
struct RunPeer {
    target: Target,
    state: PeerState,
    /// True if the peer has another address than the one that was dialled last.
    moved: bool,
    /// True if the peer has ever joined.
    has_joined: bool,
    /// When and why the peer left after it had joined.
    left: Option<(Instant, String)>,
    /// Why it was last given up, unless it has joined since.
    given_up_for: Option<String>,
    /// Number of dials since the peer last stayed for [`BACKOFF_RESET_AFTER`].
    dials: u32,
    /// How often the peer has joined since its last result.
    fruitless_joins: u32,
    /// How many of its jobs have died since then.
    job_crashes: u32,
    /// How often an input has changed under its transfer since it last joined.
    rescans: u32,
}

/// What becomes of a peer whose proxy has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Redial {
    /// Dial it again after this pause.
    After(Duration),
    /// Scan the inputs again, and then dial it.
    Rescan,
    /// Do not dial it again unless the daemon has news of it.
    GiveUp,
}

/// How much a run depends on its peers coming back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    /// This machine runs tests itself.
    None,
    /// Only peers run tests, and one is connected.
    Served,
    /// Only peers run tests, and none has ever joined.
    AwaitsFirst,
    /// Only peers run tests, and all have left. The run waits this much longer.
    AwaitsReturn(Duration),
}

impl Need {
    /// Whether no machine runs tests, and none is connected that will.
    fn is_urgent(self) -> bool {
        matches!(self, Self::AwaitsFirst | Self::AwaitsReturn(_))
    }
}

impl RunPeer {
    /// Returns the effect that records this change for the summary.
    fn part(&self, part: PeerPart) -> Effect {
        Effect::Part {
            peer: self.target.name.clone(),
            part,
        }
    }

    /// Returns the effect that records why the peer runs no tests for now.
    fn idle(&self, reason: String) -> Effect {
        self.part(PeerPart::Idle { reason })
    }

    /// Whether there is a sign that the peer is switched on. `answered`: a link to it was up just now.
    fn seems_alive(&self, answered: bool) -> bool {
        // A peer that has moved was dialled at the wrong address. One with a key that was dialled more than once has
        // earned a second dial before.
        self.has_joined || answered || self.moved || (self.target.key.is_some() && self.dials > 1)
    }

    /// Whether the user has named the peer by its address. No daemon reports when such a peer comes up.
    fn is_named(&self) -> bool {
        self.target.key.is_none() && matches!(self.target.reach, Reach::Port(_))
    }

    /// Returns the effect that sends the peer away, if it is a worker that would come back by itself.
    fn release(&self, reason: &str) -> Option<Effect> {
        match &self.target.reach {
            Reach::Worker(start) if start.connects() => Some(Effect::Release {
                start: start.clone(),
                reason: format!("the runner has no more use for this worker: {reason}"),
            }),
            _ => None,
        }
    }

    /// Whether the peer was given up, or is only dialled again because the user has named it.
    fn seems_off(&self) -> bool {
        self.state == PeerState::GivenUp || (self.state == PeerState::Pausing && self.is_named())
    }

    /// Takes back the blame for a visit that ended through no fault of the peer.
    fn blameless(&mut self, blameless: Option<Blameless>) {
        match blameless {
            Some(Blameless::Unneeded) => {
                self.fruitless_joins = self.fruitless_joins.saturating_sub(1)
            }
            Some(Blameless::JobDied) if self.job_crashes < MAX_JOB_CRASHES => {
                self.fruitless_joins = 0;
                self.dials = 0;
                self.job_crashes += 1;
            }
            _ => {}
        }
    }
}

/// The peers of one run.
#[derive(Debug)]
pub struct PeersCore {
    peers: Vec<RunPeer>,
    /// True if only peers run tests.
    alone: bool,
    /// How long such a run waits for a peer to come back.
    wait: Duration,
    /// When the last peer left, unless one has joined since.
    last_peer_left_at: Option<Instant>,
    /// Whether a worker may still join.
    awaits_workers: bool,
    /// Since when a run that listens, and has no slots of its own, has had no peer at all.
    awaiting_workers_since: Option<Instant>,
    /// Connected peers that are busy or drain. The run waits for them, and so keeps dialling the others.
    answering: BTreeSet<usize>,
    /// Keys that have lost their trust, and have not been usable since.
    distrusted: BTreeSet<Fingerprint>,
    /// Why peers are not used, one reason per peer.
    reasons: Vec<String>,
    /// The reasons of awaited workers that the user has seen.
    shown: BTreeSet<String>,
    /// Whether the user was told that some peers are not needed.
    reserve_told: bool,
    /// As last reported by [`Effect::Candidates`].
    candidates: Candidates,
    none_left: bool,
    over: bool,
}

impl PeersCore {
    /// Creates the core. `alone` is true if some or all tests cannot run on this machine; the run then ends `wait` after
    /// its last peer has left.
    pub fn new(alone: bool, wait: Duration) -> Self {
        Self {
            peers: Vec::new(),
            alone,
            wait,
            last_peer_left_at: None,
            awaits_workers: false,
            awaiting_workers_since: None,
            answering: BTreeSet::new(),
            distrusted: BTreeSet::new(),
            reasons: Vec::new(),
            shown: BTreeSet::new(),
            reserve_told: false,
            candidates: Candidates::default(),
            none_left: false,
            over: false,
        }
    }

    /// Makes this the core of a run that listens for workers.
    #[must_use]
    pub fn listening(self) -> Self {
        Self {
            awaits_workers: true,
            ..self
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, which must be performed in that order.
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
                self.check_peers_remaining(effects);
            }
            Input::Wanted(peers) => self.wanted(peers, effects),
            // Without any peer left, the run ends.
            Input::Usable(_) | Input::Arrived(_) if self.none_left => {}
            Input::Arrived(target) => self.arrived(target, effects),
            Input::Tick => self.tick(now, effects),
            Input::Usable(target) => {
                self.usable(target, effects);
                self.check_peers_remaining(effects);
            }
            Input::Unusable(why) => {
                self.awaits_workers = false;
                if !self.alone {
                    effects.push(Effect::Notice(format!(
                        "all tests run on this machine: {why}"
                    )));
                }
                self.reasons.push(why);
                self.check_peers_remaining(effects);
            }
            Input::Joined { peer, sent, after } => self.joined(now, peer, sent, after, effects),
            Input::Connected(peer) => {
                self.answering.insert(peer);
            }
            Input::Worked(peer) => {
                if let Some(peer) = self.peers.get_mut(peer) {
                    peer.fruitless_joins = 0;
                    peer.job_crashes = 0;
                }
            }
            Input::Notice { peer, text } => self.notice(peer, &text, effects),
            Input::Draining(peer) => self.draining(peer, effects),
            // Tells the user why most tests run on this machine.
            Input::Waits { peer, ahead } => {
                self.answering.insert(peer);
                if let Some(peer) = self.peers.get(peer) {
                    let busy = format!("busy with other clients: {ahead} ahead of this run");
                    effects.push(Effect::Notice(format!("{} is {busy}", peer.target.name)));
                    effects.push(peer.idle(format!("it was {busy}")));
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
        // The scheduler holds results for a peer that is joining, so it must learn at once when none is.
        if self.candidates.joining && !self.over && !self.none_left {
            self.check_peers_remaining(effects);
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

    /// Returns the peer's key, once it is known.
    pub fn key(&self, peer: usize) -> Option<Fingerprint> {
        self.peers.get(peer)?.target.key
    }

    /// Whether any peer has not been dialled yet.
    pub fn has_reserve(&self) -> bool {
        !self.over && self.in_state(PeerState::Reserve).next().is_some()
    }

    /// Returns the numbers of the peers in this state.
    fn in_state(&self, state: PeerState) -> impl Iterator<Item = usize> {
        (0..self.peers.len()).filter(move |&number| self.peers[number].state == state)
    }

    /// Returns the number of peers that have joined, and not left since.
    fn count_here(&self) -> usize {
        self.peers
            .iter()
            .filter(|peer| peer.state.is_here())
            .count()
    }

    fn need(&self, now: Instant) -> Need {
        if !self.alone {
            Need::None
        } else if self.count_here() > 0 || !self.answering.is_empty() {
            Need::Served
        } else if let Some(then) = self.last_peer_left_at {
            Need::AwaitsReturn(
                self.wait
                    .saturating_sub(now.saturating_duration_since(then)),
            )
        } else {
            Need::AwaitsFirst
        }
    }

    fn add(&mut self, target: Target) {
        self.peers.push(RunPeer {
            target,
            state: PeerState::Reserve,
            moved: false,
            has_joined: false,
            left: None,
            given_up_for: None,
            dials: 0,
            fruitless_joins: 0,
            job_crashes: 0,
            rescans: 0,
        });
    }

    fn usable(&mut self, target: Target, effects: &mut Vec<Effect>) {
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
        // Reports and summaries keep the peer's first name.
        peer.moved = peer.target.reach != target.reach;
        peer.target.reach = target.reach;
        if matches!(peer.state, PeerState::Pausing | PeerState::GivenUp) {
            peer.dials = 0;
            self.dial(number, effects);
        }
    }

    fn arrived(&mut self, mut target: Target, effects: &mut Vec<Effect>) {
        if self
            .peers
            .iter()
            .any(|peer| peer.target.reach == target.reach)
        {
            return;
        }
        // The scheduler tells peers apart by their names.
        target.name = unused_name(&target.name, self.peers.iter().map(|peer| &peer.target));
        self.add(target);
        self.awaits_workers = true;
        self.awaiting_workers_since = None;
        self.dial_reserve(0, effects);
        self.check_peers_remaining(effects);
    }

    /// Stops waiting for workers if the run has had nobody for too long.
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
                "there has been no worker for {seconds} s (--infra-wait)"
            ));
            self.check_peers_remaining(effects);
        }
    }

    fn wanted(&mut self, peers: usize, effects: &mut Vec<Effect>) {
        self.dial_reserve(peers, effects);
        self.check_peers_remaining(effects);
        if peers == 0 && self.has_reserve() && !self.reserve_told {
            self.reserve_told = true;
            let left = self.in_state(PeerState::Reserve).count();
            let all = self.peers.len();
            effects.push(Effect::Notice(format!(
                "leaving out {left} of {all} peers for now: there is too little work for them"
            )));
        }
    }

    /// Dials peers of the reserve until `wanted` are about to join.
    fn dial_reserve(&mut self, wanted: usize, effects: &mut Vec<Effect>) {
        // Pilots and gateways are dialled however little work there is, and count for nothing, since they may take
        // hours to come. Nor is a peer about to join while it is busy or drains.
        let is_awaited = |peer: &usize| self.peers[*peer].target.reach.is_awaited();
        let is_coming = |peer: &usize| !self.answering.contains(peer) && !is_awaited(peer);
        let coming = self.in_state(PeerState::Dialled).filter(is_coming).count();
        let fewest = match self.count_here() {
            // A dial to a machine that is off takes seconds to fail, so two others follow each failure.
            0 => MIN_PEERS + self.peers.iter().filter(|peer| peer.seems_off()).count(),
            here => MIN_PEERS.saturating_sub(here),
        };
        let more = wanted
            .max(fewest)
            .saturating_sub(coming)
            .min(MAX_DIALS_AT_ONCE);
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
        peer.state = PeerState::Dialled;
        peer.moved = false;
        log::debug!("dialling {} (dial {})", peer.target.name, peer.dials);
        effects.push(Effect::Dial {
            peer: number,
            target: peer.target.clone(),
        });
        if first {
            effects.push(peer.part(PeerPart::Asked));
        }
    }

    fn joined(
        &mut self,
        now: Instant,
        number: usize,
        sent: u64,
        after: Duration,
        effects: &mut Vec<Effect>,
    ) {
        let dialled = |peer: &&mut RunPeer| peer.state == PeerState::Dialled;
        let Some(peer) = self.peers.get_mut(number).filter(dialled) else {
            return;
        };
        let again = if peer.has_joined { " again" } else { "" };
        peer.state = PeerState::Here(now);
        peer.has_joined = true;
        peer.given_up_for = None;
        peer.fruitless_joins += 1;
        peer.rescans = 0;
        // Dials that failed while it was away do not make the next pause longer.
        peer.dials = peer.dials.min(peer.fruitless_joins);
        self.last_peer_left_at = None;
        self.awaits_workers |= peer.target.reach.joins();
        let name = &peer.target.name;
        let text = match sent {
            0 => format!("{name} joined{again} (nothing to send)"),
            _ => format!(
                "{name} joined{again} ({} sent in {:.1} s)",
                bytes(sent),
                after.as_secs_f64()
            ),
        };
        effects.push(peer.part(PeerPart::Joined { sent }));
        effects.push(Effect::Notice(text));
    }

    fn notice(&mut self, number: usize, text: &str, effects: &mut Vec<Effect>) {
        let Some(peer) = self.peers.get(number) else {
            return;
        };
        self.answering.insert(number);
        if !peer.state.is_here() {
            effects.push(peer.idle(format!("it {text}")));
        }
        effects.push(Effect::Notice(format!("{} {text}", peer.target.name)));
    }

    fn draining(&mut self, number: usize, effects: &mut Vec<Effect>) {
        let text = "is draining: it starts no more tests for now";
        match self.peers.get(number) {
            // The user was told when the peer left.
            Some(peer) if peer.has_joined && !peer.state.is_here() => {
                self.answering.insert(number);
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
        let here = self.count_here();
        let Some(peer) = self.peers.get_mut(number) else {
            return;
        };
        self.answering.remove(&number);
        // Another key at that address is another peer.
        peer.target.key = key.or(peer.target.key);
        if !peer.state.has_proxy() {
            return;
        }
        peer.blameless(end.blameless);
        if let PeerState::Here(since) = peer.state {
            if now.saturating_duration_since(since) >= BACKOFF_RESET_AFTER {
                peer.dials = 0;
            }
            if here == 1 {
                self.last_peer_left_at = Some(now);
            }
        }
        let Some(reason) = &end.reason else {
            // The scheduler has told the user why. A run that stops dismisses all its peers, and waits for none.
            log::debug!("{} is dismissed", peer.target.name);
            peer.state = PeerState::Dismissed;
            effects.extend(peer.release("it gets no more tests"));
            self.reasons
                .push(format!("{} gets no more tests", peer.target.name));
            self.check_peers_remaining(effects);
            return;
        };
        let reason = reason.clone();
        peer.state = PeerState::Pausing;
        self.redial_or_give_up(now, number, &end, key.is_some(), reason, effects);
        self.dial_reserve(0, effects);
        self.check_peers_remaining(effects);
        if here > 0 && self.need(now).is_urgent() && !self.none_left {
            let seconds = self.wait.as_secs();
            effects.push(Effect::Notice(format!(
                "no peer is left: waiting up to {seconds} s for one to answer (--infra-wait)"
            )));
        }
    }

    /// Carries out what [`redial`] decides, and tells the user.
    fn redial_or_give_up(
        &mut self,
        now: Instant,
        number: usize,
        end: &ProxyEnd,
        answered: bool,
        reason: String,
        effects: &mut Vec<Effect>,
    ) {
        let need = self.need(now);
        let peer = &mut self.peers[number];
        let name = &peer.target.name;
        // The proxy may have ended before it learnt that its peer has lost our trust.
        let is_trusted = !peer
            .target
            .key
            .is_some_and(|key| self.distrusted.contains(&key));
        let decision = if is_trusted {
            redial(peer, end, answered, need, now)
        } else {
            Redial::GiveUp
        };
        log::debug!(
            "{name}: {decision:?} after {end:?} (dials: {}, trusted: {is_trusted}, need: {need:?})",
            peer.dials
        );
        if end.again
            && is_trusted
            && let Some(key) = peer.target.key
        {
            effects.push(Effect::Unresponsive {
                key,
                reason: reason.clone(),
            });
        }
        match decision {
            Redial::Rescan => {
                peer.rescans += 1;
                effects.push(Effect::Notice(format!(
                    "{name} gets the inputs as they are now: {reason}"
                )));
                effects.push(Effect::Rescan(number));
            }
            Redial::After(pause) => {
                log::info!(
                    "reconnecting to {name} in {:.1} s: {reason}",
                    pause.as_secs_f32()
                );
                if end.joined {
                    peer.left = Some((now, reason.clone()));
                    effects.push(peer.part(PeerPart::Out { reason }));
                } else if !peer.seems_alive(answered) && peer.dials == 1 {
                    effects.push(Effect::Notice(format!(
                        "{name} is not used for now: {reason}"
                    )));
                    effects.push(peer.part(PeerPart::Out { reason }));
                } else if !peer.has_joined && peer.seems_alive(answered) {
                    effects.push(peer.idle(reason));
                }
                effects.push(Effect::Pause {
                    peer: number,
                    pause,
                });
            }
            Redial::GiveUp => self.give_up(number, reason, end.joined, effects),
        }
    }

    /// Gives a peer up, and tells the user whatever is new about that. `joined`: it has just left the run.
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
        if let Some((_, left)) = peer.left.take()
            && !joined
        {
            reason = format!("{left}; then {reason}");
        }
        let used = if peer.has_joined {
            "is no longer used"
        } else {
            "is not used"
        };
        let line = format!("{} {used}: {reason}", peer.target.name);
        // The pilots of one job fail alike.
        let is_told = peer.target.reach.is_awaited() && !self.shown.insert(reason.clone());
        effects.push(peer.part(PeerPart::Out { reason }));
        if is_told {
            return;
        }
        // The scheduler has reported the loss of a peer that had joined, and a run that ends now reports all reasons.
        let ends_run = self.alone && self.remaining() == 0;
        if !joined && !ends_run {
            effects.push(Effect::Notice(line.clone()));
        }
        self.reasons.push(line);
    }

    fn distrusted(&mut self, key: Fingerprint, reason: &str, effects: &mut Vec<Effect>) {
        log::debug!("{key} has lost our trust: {reason}");
        self.distrusted.insert(key);
        for (number, peer) in self.peers.iter_mut().enumerate() {
            match peer.state {
                // The proxy knows which key it has seen, and compares it.
                PeerState::Dialled | PeerState::Here(_) => {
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
        self.check_peers_remaining(effects);
    }

    /// Whether a peer that is being dialled is likely to join soon, and for the first time.
    fn is_joining(&self, number: usize) -> bool {
        let peer = &self.peers[number];
        let is_delayed = peer.target.reach.is_awaited() || self.answering.contains(&number);
        !peer.has_joined && peer.dials <= 1 && (peer.target.reach.joins() || !is_delayed)
    }

    /// Returns the number of peers that run tests, or may yet.
    fn remaining(&self) -> usize {
        let is_out = |peer: &RunPeer| match peer.state {
            PeerState::GivenUp | PeerState::Dismissed => true,
            PeerState::Here(_) => false,
            _ => peer.target.reach.joins() && !self.awaits_workers,
        };
        let known = self.peers.iter().filter(|peer| !is_out(peer)).count();
        known + usize::from(self.awaits_workers)
    }

    /// Tells the scheduler of a run that depends on peers how many peers may yet run tests, or that none will.
    fn check_peers_remaining(&mut self, effects: &mut Vec<Effect>) {
        if !self.alone {
            return;
        }
        let peers = self.remaining();
        let candidates = Candidates {
            peers,
            joining: self
                .in_state(PeerState::Dialled)
                .any(|peer| self.is_joining(peer)),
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
                reasons => reasons.join("; "),
            };
            effects.push(Effect::NoneLeft {
                reason: format!("no usable peers: {reasons}"),
            });
        }
    }
}

/// Decides what becomes of a trusted peer whose proxy has ended. `answered`: a link to it was up.
fn redial(peer: &RunPeer, end: &ProxyEnd, answered: bool, need: Need, now: Instant) -> Redial {
    if end.blameless == Some(Blameless::Outdated) && !end.joined && peer.rescans < MAX_RESCANS {
        return Redial::Rescan;
    }
    // A peer that never answered is most likely switched off. But if the run has nobody else, it relies on the daemon,
    // which has reported each peer with a key as usable. Otherwise one failed dial to each peer would end the run.
    let is_vouched_for = need.is_urgent() && peer.target.key.is_some();
    let may_come = is_vouched_for || peer.is_named() || peer.target.reach.joins();
    if !end.again || !(peer.seems_alive(answered) || may_come) {
        return Redial::GiveUp;
    }
    // A run with local slots ends by itself, so it can dial for as long as it lasts. One without them ends only when
    // its last peer is given up, so its patience needs limits.
    let has_waited_enough = match need {
        Need::None | Need::Served => false,
        Need::AwaitsFirst => peer.dials > MAX_DIALS_ALONE,
        Need::AwaitsReturn(time_left) => time_left.is_zero(),
    };
    let is_fruitless = need != Need::None && peer.fruitless_joins >= MAX_FRUITLESS_JOINS;
    if has_waited_enough || is_fruitless {
        return Redial::GiveUp;
    }
    // Failed dials to a peer that left a moment ago do not make the pause longer: it should be back in the run as soon
    // as it has restarted.
    let has_just_left = peer
        .left
        .as_ref()
        .is_some_and(|(then, _)| now.saturating_duration_since(*then) < RESTART_TIME);
    let pause = if has_just_left && !end.joined {
        MIN_PAUSE
    } else {
        backoff(peer.dials)
    };
    match need {
        // The last dial comes when the run's patience ends, not long after that.
        Need::AwaitsReturn(time_left) => Redial::After(pause.min(time_left).max(MIN_PAUSE)),
        _ => Redial::After(pause),
    }
}

/// Returns the pause after this many dials.
fn backoff(dials: u32) -> Duration {
    MIN_PAUSE
        .saturating_mul(1 << dials.saturating_sub(1).min(16))
        .min(MAX_PAUSE)
}

#[cfg(test)]
mod tests;
