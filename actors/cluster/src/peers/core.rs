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
//! A peer that was given up is dialled again only if this host's daemon reports that it can be used since then, or has
//! moved. One that the scheduler dismissed is never dialled again.

mod reserve;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flotilla_messages::amount::bytes;
use flotilla_messages::{Fingerprint, PeerPart};
use flotilla_scheduler::scheduler::Candidates;

use crate::proxy::{Reach, Target};

/// This many peers are used however little work there is: some may be off, busy or slow, and a late test needs another
/// machine for its copy.
pub(super) const MIN_PEERS: usize = 4;
/// The first pause before a peer is dialled again; each further one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// The longest pause.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// A peer that stayed this long starts again with the first pause.
pub(super) const STEADY: Duration = Duration::from_secs(10);
/// For this long after a peer has left, it is most likely restarting, and the pauses do not grow.
const RESTARTING: Duration = Duration::from_secs(60);
/// If nothing else runs tests and no peer has ever joined, a peer is dialled this many more times: for about seven seconds.
pub(super) const MAX_DIALS_ALONE: u32 = 4;
/// If nothing else runs tests, a peer is given up once it has joined and left this often in a row without a result.
/// That is more than it takes to find a test that kills it.
pub(super) const MAX_FRUITLESS_JOINS: u32 = 16;
/// A job that dies may have shown which test kills it. So this many in a row count as results, and make no pause longer.
pub(super) const MAX_DEAD_JOBS: u32 = 200;
/// A peer is given up if inputs change under more of its transfers in a row than this.
pub(super) const MAX_RESCANS: u32 = 3;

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
    /// No peer can be used, for this reason.
    Unusable(String),
    /// A proxy reports that its peer has joined the run.
    Joined {
        /// The peer's number.
        peer: usize,
        /// Bytes of packs it was sent.
        sent: u64,
        /// Time since the beginning of the dial.
        after: Duration,
    },
    /// This peer has sent its first result since it joined.
    Worked(usize),
    /// The run has had no test for this peer since it joined, so that join was not fruitless.
    Unneeded(usize),
    /// The job on this peer has died.
    JobDied(usize),
    /// This peer lacks a file that has changed since the scan. [`Input::Over`] follows.
    Outdated(usize),
    /// This peer has sent news of itself, such as that it drains.
    Answers(usize),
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
        /// The key it showed, if a link was up.
        key: Option<Fingerprint>,
        /// Why the proxy ended; `None` if the scheduler dismissed the peer.
        reason: Option<String>,
        /// Whether the peer had joined.
        joined: bool,
        /// Whether the peer may come back.
        again: bool,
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
    /// Tell the scheduler how many peers are not given up. Only if nothing else runs tests.
    Candidates(Candidates),
    /// No peer is left, and nothing else runs tests. Sent once.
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

#[derive(Debug)]
struct RunPeer {
    target: Target,
    state: PeerState,
    /// True if the peer has another address than the one that was dialled last.
    moved: bool,
    /// True if the peer has ever joined.
    known: bool,
    /// When and why the peer left after it had joined.
    left: Option<(Instant, String)>,
    /// Why it was last given up, unless it has joined since.
    given_up_for: Option<String>,
    /// Number of dials since the peer last stayed for [`STEADY`].
    dials: u32,
    /// How often the peer has joined since its last result.
    fruitless_joins: u32,
    /// How many of its jobs have died since then.
    dead_jobs: u32,
    /// Whether its proxy is ending for a file that has changed.
    outdated: bool,
    /// How often that has happened since it last joined.
    rescans: u32,
}

/// How a proxy ended.
struct ProxyEnd {
    reason: String,
    joined: bool,
    again: bool,
    /// True if the peer's key was seen, that is, a link was up.
    answered: bool,
}

/// The peers of one run.
#[derive(Debug)]
pub struct PeersCore {
    peers: Vec<RunPeer>,
    /// True if only peers run tests.
    alone: bool,
    /// How long such a run waits for a peer to come back.
    wait: Duration,
    /// Number of peers that are `Here`.
    here: usize,
    /// Since when none is, if any ever was.
    deserted: Option<Instant>,
    /// Connected peers that are busy or drain. The run waits for them, and so keeps dialling the others.
    answering: BTreeSet<usize>,
    /// Keys that have lost their trust, and have not been usable since.
    distrusted: BTreeSet<Fingerprint>,
    /// Why peers are not used, one reason per peer.
    reasons: Vec<String>,
    /// Whether the user was told that some peers are not needed.
    reserve_told: bool,
    /// As last reported by [`Effect::Candidates`].
    candidates: Candidates,
    none_left: bool,
    over: bool,
}

impl PeersCore {
    /// Creates the core. `alone` is true if no tests run on this machine; the run then ends `wait` after its last peer
    /// has left.
    pub fn new(alone: bool, wait: Duration) -> Self {
        Self {
            peers: Vec::new(),
            alone,
            wait,
            here: 0,
            deserted: None,
            answering: BTreeSet::new(),
            distrusted: BTreeSet::new(),
            reasons: Vec::new(),
            reserve_told: false,
            candidates: Candidates::default(),
            none_left: false,
            over: false,
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, which must be performed in that order.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        if self.over {
            return;
        }
        match input {
            Input::Begin(peers) => {
                peers.into_iter().for_each(|target| self.add(target));
                self.dial_reserve(0, effects);
                self.look_whether_any_is_left(effects);
            }
            Input::Wanted(peers) => self.wanted(peers, effects),
            // Without any peer left, the run ends.
            Input::Usable(_) if self.none_left => {}
            Input::Usable(target) => {
                self.usable(target, effects);
                self.look_whether_any_is_left(effects);
            }
            Input::Unusable(why) => {
                if !self.alone {
                    effects.push(Effect::Notice(format!(
                        "all tests run on this machine: {why}"
                    )));
                }
                self.reasons.push(why);
                self.look_whether_any_is_left(effects);
            }
            Input::Joined { peer, sent, after } => self.joined(now, peer, sent, after, effects),
            Input::Worked(peer) => {
                if let Some(peer) = self.peers.get_mut(peer) {
                    peer.fruitless_joins = 0;
                    peer.dead_jobs = 0;
                }
            }
            Input::Unneeded(peer) => {
                if let Some(peer) = self.peers.get_mut(peer) {
                    peer.fruitless_joins = peer.fruitless_joins.saturating_sub(1);
                }
            }
            Input::JobDied(peer) => {
                if let Some(peer) = self
                    .peers
                    .get_mut(peer)
                    .filter(|peer| peer.dead_jobs < MAX_DEAD_JOBS)
                {
                    peer.fruitless_joins = 0;
                    peer.dials = 0;
                    peer.dead_jobs = peer.dead_jobs + 1;
                }
            }
            Input::Outdated(peer) => {
                if let Some(peer) = self.peers.get_mut(peer) {
                    peer.outdated = true;
                }
            }
            Input::Answers(peer) => drop(self.answering.insert(peer)),
            // Tells the user why most tests run on this machine.
            Input::Waits { peer, ahead } => {
                self.answering.insert(peer);
                if let Some(peer) = self.peers.get(peer) {
                    let busy = format!("busy with other clients: {ahead} ahead of this run");
                    effects.push(Effect::Notice(format!("{} is {busy}", peer.target.name)));
                    effects.push(idle(&peer.target.name, format!("it was {busy}")));
                }
            }
            Input::Over {
                peer,
                key,
                reason,
                joined,
                again,
            } => {
                // A run that stops dismisses all its peers, and waits for none.
                let is_loss = self.here > 0 && reason.is_some();
                if self.left(now, peer, key) {
                    match reason {
                        Some(reason) => {
                            let end = ProxyEnd {
                                reason,
                                joined,
                                again,
                                answered: key.is_some(),
                            };
                            self.proxy_ended(now, peer, end, effects);
                            self.dial_reserve(0, effects);
                        }
                        None => self.dismissed(peer),
                    }
                    self.look_whether_any_is_left(effects);
                    if is_loss && self.has_nobody() && !self.none_left {
                        let seconds = self.wait.as_secs();
                        effects.push(Effect::Notice(format!(
                            "no peer is left: waiting up to {seconds} s for one to answer (--infra-wait)"
                        )));
                    }
                }
            }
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

    /// Whether the peer has joined, and not left since.
    pub fn is_here(&self, peer: usize) -> bool {
        self.peers
            .get(peer)
            .is_some_and(|peer| matches!(peer.state, PeerState::Here(_)))
    }

    /// Whether a peer with this key belongs to the run.
    pub fn knows(&self, key: Option<Fingerprint>) -> bool {
        self.peers.iter().any(|peer| peer.target.key == key)
    }

    /// Returns the peer's key, once it is known.
    pub fn key(&self, peer: usize) -> Option<Fingerprint> {
        self.peers.get(peer)?.target.key
    }

    /// Whether no machine runs tests, and none is connected that will.
    fn has_nobody(&self) -> bool {
        self.alone && self.here == 0 && self.answering.is_empty()
    }

    fn add(&mut self, target: Target) {
        self.peers.push(RunPeer {
            target,
            state: PeerState::Reserve,
            moved: false,
            known: false,
            left: None,
            given_up_for: None,
            dials: 0,
            fruitless_joins: 0,
            dead_jobs: 0,
            outdated: false,
            rescans: 0,
        });
    }

    fn usable(&mut self, target: Target, effects: &mut Vec<Effect>) {
        self.distrusted.retain(|key| Some(*key) != target.key);
        let known = self
            .peers
            .iter()
            .position(|peer| peer.target.key == target.key);
        let Some((number, peer)) = known.and_then(|at| Some((at, self.peers.get_mut(at)?))) else {
            self.add(target);
            return self.dial_reserve(0, effects);
        };
        // Reports and summaries keep the peer's first name.
        peer.moved = peer.target.reach != target.reach;
        peer.target.reach = target.reach;
        if matches!(peer.state, PeerState::Pausing | PeerState::GivenUp) {
            peer.dials = 0;
            self.dial(number, effects);
        }
    }

    fn dial(&mut self, number: usize, effects: &mut Vec<Effect>) {
        let Some(peer) = self.peers.get_mut(number) else {
            return;
        };
        let first = peer.dials == 0 && !peer.known;
        peer.dials += 1;
        peer.state = PeerState::Dialled;
        peer.moved = false;
        effects.push(Effect::Dial {
            peer: number,
            target: peer.target.clone(),
        });
        if first {
            effects.push(Effect::Part {
                peer: peer.target.name.clone(),
                part: PeerPart::Asked,
            });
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
        let again = if peer.known { " again" } else { "" };
        peer.state = PeerState::Here(now);
        peer.known = true;
        peer.given_up_for = None;
        peer.fruitless_joins += 1;
        peer.rescans = 0;
        // Dials that failed while it was away do not make the next pause longer.
        peer.dials = peer.dials.min(peer.fruitless_joins);
        self.here = self.here + 1;
        self.deserted = None;
        let name = peer.target.name.clone();
        let text = match sent {
            0 => format!("{name} joined{again} (nothing to send)"),
            _ => format!(
                "{name} joined{again} ({} sent in {:.1} s)",
                bytes(sent),
                after.as_secs_f64()
            ),
        };
        effects.push(Effect::Part {
            peer: name,
            part: PeerPart::Joined { sent },
        });
        effects.push(Effect::Notice(text));
    }

    /// Handles the end of a proxy. Returns true if the peer was in a state that has a proxy.
    fn left(&mut self, now: Instant, number: usize, key: Option<Fingerprint>) -> bool {
        let Some(peer) = self.peers.get_mut(number) else {
            return false;
        };
        self.answering.remove(&number);
        // Another key at that address is another peer.
        peer.target.key = key.or(peer.target.key);
        if let PeerState::Here(_) = peer.state {
            self.here -= 1;
            self.deserted = (self.here == 0).then_some(now);
        }
        matches!(peer.state, PeerState::Dialled | PeerState::Here(_))
    }

    /// Gives a peer up because the scheduler dismissed it. The scheduler has reported the reason.
    fn dismissed(&mut self, number: usize) {
        let Some(peer) = self.peers.get_mut(number) else {
            return;
        };
        peer.state = PeerState::Dismissed;
        self.reasons
            .push(format!("{} gets no more tests", peer.target.name));
    }

    fn proxy_ended(
        &mut self,
        now: Instant,
        number: usize,
        end: ProxyEnd,
        effects: &mut Vec<Effect>,
    ) {
        let ProxyEnd {
            reason,
            joined,
            again,
            answered,
        } = end;
        let since = |then| now.saturating_duration_since(then);
        let has_nobody = self.has_nobody();
        let time_left = self
            .deserted
            .filter(|_| has_nobody)
            .map(|then| self.wait.saturating_sub(since(then)));
        let Some(peer) = self.peers.get_mut(number) else {
            return;
        };
        let name = peer.target.name.clone();
        let key = peer.target.key;
        let reason = match &peer.target.reach {
            Reach::Worker(start) => start.with_way_out(reason),
            _ => reason,
        };
        // The proxy may have ended before it learnt of that.
        let trusted = !key.is_some_and(|key| self.distrusted.contains(&key));
        if std::mem::take(&mut peer.outdated) && trusted && !joined && peer.rescans < MAX_RESCANS {
            peer.state = PeerState::Pausing;
            peer.rescans = peer.rescans + 1;
            effects.push(Effect::Notice(format!(
                "{name} gets the inputs as they are now: {reason}"
            )));
            return effects.push(Effect::Rescan(number));
        }
        let again = again && trusted;
        if let (true, Some(key)) = (again, key) {
            effects.push(Effect::Unresponsive {
                key,
                reason: reason.clone(),
            });
        }
        if let PeerState::Here(then) = peer.state
            && since(then) >= STEADY
        {
            peer.dials = 0;
        }
        // A peer that never answered is most likely switched off. One that answered may return, and one that has moved
        // was dialled at the wrong address.
        let seen = peer.known || answered || peer.moved || (key.is_some() && peer.dials > 1);
        // The daemon vouches for a peer with a key, but notices an outage only after seconds. Without this, one failed
        // dial to each peer would end the run.
        let is_vouched_for = !seen && has_nobody && key.is_some();
        let is_absent =
            has_nobody && time_left.map_or(peer.dials > MAX_DIALS_ALONE, |left| left.is_zero());
        let enough = self.alone && (is_absent || peer.fruitless_joins >= MAX_FRUITLESS_JOINS);
        if again && (seen || is_vouched_for) && !enough {
            peer.state = PeerState::Pausing;
            let restarting = !joined
                && peer
                    .left
                    .as_ref()
                    .is_some_and(|(then, _)| since(*then) < RESTARTING);
            let pause = if restarting {
                FIRST_PAUSE
            } else {
                pause(peer.dials)
            };
            let pause = time_left.map_or(pause, |left| pause.min(left).max(FIRST_PAUSE));
            log::info!(
                "reconnecting to {name} in {:.1} s: {reason}",
                pause.as_secs_f32()
            );
            if joined {
                peer.left = Some((now, reason.clone()));
                effects.push(Effect::Part {
                    peer: name,
                    part: PeerPart::Out { reason },
                });
            } else if is_vouched_for {
                effects.push(Effect::Notice(format!(
                    "{name} is not used for now: {reason}"
                )));
                effects.push(Effect::Part {
                    peer: name,
                    part: PeerPart::Out { reason },
                });
            } else if !peer.known {
                effects.push(idle(&name, reason));
            }
            effects.push(Effect::Pause {
                peer: number,
                pause,
            });
            return;
        }
        peer.state = PeerState::GivenUp;
        if peer.given_up_for.replace(reason.clone()).as_ref() == Some(&reason) {
            return;
        }
        let reason = match peer.left.take() {
            Some((_, left)) if !joined => format!("{left}; then {reason}"),
            _ => reason,
        };
        let used = if peer.known {
            "is no longer used"
        } else {
            "is not used"
        };
        let line = format!("{name} {used}: {reason}");
        // The pilots of one job fail alike.
        let is_told = peer.target.reach.is_awaited()
            && self.reasons.iter().any(|told| told.ends_with(&reason));
        effects.push(Effect::Part {
            peer: name,
            part: PeerPart::Out { reason },
        });
        // The scheduler has reported the loss of a peer that had joined. A notice is also due if no tests run on this
        // machine: the other peers may run them all. If there are none, the run ends with this reason.
        let ends_run = self.alone && self.remaining() == 0;
        if !joined && !is_told && !ends_run {
            effects.push(Effect::Notice(line.clone()));
        }
        self.reasons.extend((!is_told).then_some(line));
    }

    fn distrusted(&mut self, key: Fingerprint, reason: &str, effects: &mut Vec<Effect>) {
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
                    effects.push(idle(&peer.target.name, reason.to_owned()));
                }
                PeerState::Reserve
                | PeerState::Pausing
                | PeerState::GivenUp
                | PeerState::Dismissed => {}
            }
        }
        self.look_whether_any_is_left(effects);
    }

    /// Returns the number of peers that run tests, or may yet.
    fn remaining(&self) -> usize {
        let is_out =
            |peer: &RunPeer| matches!(peer.state, PeerState::GivenUp | PeerState::Dismissed);
        self.peers.iter().filter(|peer| !is_out(peer)).count()
    }

    fn look_whether_any_is_left(&mut self, effects: &mut Vec<Effect>) {
        if !self.alone {
            return;
        }
        let peers = self.remaining();
        let candidates = Candidates {
            peers,
            reserve: self.has_reserve(),
            wait: self.wait,
        };
        if peers > 0 && std::mem::replace(&mut self.candidates, candidates) != candidates {
            effects.push(Effect::Candidates(candidates));
        }
        if peers == 0 && !std::mem::replace(&mut self.none_left, true) {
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

fn idle(peer: &str, reason: String) -> Effect {
    Effect::Part {
        peer: peer.to_owned(),
        part: PeerPart::Idle { reason },
    }
}

/// Returns the pause after this many dials.
fn pause(dials: u32) -> Duration {
    FIRST_PAUSE
        .saturating_mul(1 << dials.saturating_sub(1).min(16))
        .min(LONGEST_PAUSE)
}
