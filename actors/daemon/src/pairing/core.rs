//! The pairing protocol, as a pure state machine (no clock, sockets or actors).
//!
//! ```text
//!  dial or accept ──Up──▶ Commit ⇄ Reveal ──▶ Compare: people look at both screens ──▶ Answer ⇄ ──▶ Approve
//! ```
//!
//! See [`flotilla_messages::pairing`] for the messages. Only one attempt runs at a time. Either
//! machine may dial. A machine that is busy with another attempt closes the link, and is dialed
//! again after a random delay.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_messages::pairing::{Nonce, NonceCommitment, PairingCode, PairingMessage};
use flotilla_messages::port::local::{PairingEvent, PairingPeer, PairingTarget};
use flotilla_messages::wire::CloseReason;
use flotilla_net::host_text;
use flotilla_net::link::{LinkEnd, LinkId};

/// How long users have to compare the codes, and again to confirm them.
pub const COMPARISON_TIMEOUT: Duration = Duration::from_mins(2);

/// The timeout from establishing the link to displaying the code.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum delay between two dials.
const MAX_DIAL_DELAY: Duration = Duration::from_millis(1500);

/// An input to [`PairingCore`].
#[derive(Clone, Debug)]
pub enum Input {
    /// The user started pairing.
    Begin {
        /// Random bytes, from which all nonces are derived.
        seed: [u8; 32],
        /// The machine to pair with; `None` for any machine that is pairing.
        with: Option<PairingTarget>,
    },
    /// The user stopped pairing.
    End,
    /// The untrusted machines that are waiting to pair. Sent several times a second.
    Candidates(Vec<PairingCandidate>),
    /// A pairing link was established.
    Up {
        /// The link.
        link: LinkId,
        /// The other machine.
        remote: RemoteMachine,
    },
    /// A message was received.
    Message {
        /// The link that it arrived on.
        link: LinkId,
        /// The message.
        message: PairingMessage,
    },
    /// A link has ended, or a dial has failed.
    Ended {
        /// The link.
        link: LinkId,
        /// How it ended.
        end: LinkEnd,
    },
    /// The user compared the codes of an attempt.
    Compared {
        /// The number of the attempt.
        attempt: u32,
        /// Whether the codes match.
        same: bool,
    },
    /// The trust store has answered [`Effect::Approve`].
    ApprovalFinished {
        /// A user-facing error message; `None` if the key was approved.
        refusal: Option<String>,
    },
}

/// The machine at the other end of a link.
#[derive(Clone, Debug)]
pub struct RemoteMachine {
    /// The public key, authenticated by the link's handshake.
    pub key: [u8; 32],
    /// The fingerprint of that key.
    pub fingerprint: Fingerprint,
    /// The remote address of the link.
    pub address: SocketAddr,
    /// The machine's self-reported name.
    pub name: Option<String>,
}

/// The pairing state of this machine.
#[derive(Debug)]
pub struct PairingCore {
    own: Fingerprint,
    random: fastrand::Rng,
    /// The number of the last dial.
    last_dial_number: u64,
    /// The machine that is being dialed, until the link is up.
    dialing: Option<DialTarget>,
    next_dial: Instant,
    session: Option<PairingSession>,
}

impl PairingCore {
    /// Creates the core for the machine with key `own`. `random` is used only to add jitter to
    /// dials.
    pub fn new(own: Fingerprint, now: Instant, random: fastrand::Rng) -> Self {
        Self {
            own,
            random,
            last_dial_number: 0,
            dialing: None,
            next_dial: now,
            session: None,
        }
    }

    /// Whether pairing is in progress.
    pub fn is_active(&self) -> bool {
        self.session
            .as_ref()
            .is_some_and(|session| !session.is_over)
    }

    /// Returns the events since [`Input::Begin`], skipping the first `after`.
    pub fn events(&self, after: usize) -> &[PairingEvent] {
        self.session
            .as_ref()
            .and_then(|session| session.events.get(after..))
            .unwrap_or_default()
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to
    /// perform them.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match (input, &mut self.session) {
            (Input::Up { link, remote }, _) => self.up(now, link, remote, effects),
            (Input::Begin { seed, with }, _) => {
                self.session = Some(PairingSession::new(now, seed, with));
                // Ignore the result of any dial that is left over from an earlier session.
                self.last_dial_number += 1;
                self.dialing = None;
                self.next_dial = now + self.random_delay();
            }
            (_, None) => {}
            (Input::End, Some(session)) => {
                session.give_up("", effects);
                self.session = None;
            }
            (Input::Candidates(candidates), Some(session)) => session.set_candidates(candidates),
            (Input::Message { link, message }, Some(session)) => {
                session.message(now, self.own, link, message, effects);
            }
            (Input::Ended { link, end }, Some(session)) => {
                if link == LinkId::Dialed(self.last_dial_number)
                    && let Some(target) = self.dialing.take()
                {
                    session.dial_failed(&target, &end);
                } else {
                    session.link_ended(link, &end);
                }
            }
            (Input::Compared { attempt, same }, Some(session)) => {
                session.compared(now, attempt, same, effects);
            }
            (Input::ApprovalFinished { refusal }, Some(session)) => {
                session.approval_finished(now, refusal);
            }
        }
        self.handle_deadlines(now, effects);
    }

    fn up(&mut self, now: Instant, link: LinkId, remote: RemoteMachine, effects: &mut Vec<Effect>) {
        let dialed = link == LinkId::Dialed(self.last_dial_number);
        if dialed {
            self.dialing = None;
        }
        let RemoteMachine {
            key,
            fingerprint,
            address,
            name,
        } = remote;
        let machine = PairingPeer {
            key: Some(fingerprint),
            name,
            address: host_text(&address),
        };
        let reason = match self.session.as_mut().filter(|session| !session.is_over) {
            None => "`peerd pair` is not running there".into(),
            Some(session) if session.is_busy() => CloseReason::BusyPairing,
            Some(session) if fingerprint == self.own => {
                session.report(&machine, "that is this machine");
                "this is the same machine".into()
            }
            Some(session) if !session.wants(&fingerprint, &address, dialed) => {
                "`peerd pair` is waiting for another machine there".into()
            }
            Some(session) => {
                session.attempts += 1;
                log::debug!("attempt {} is with {fingerprint}", session.attempts);
                let nonce = Nonce::derive(&session.seed, session.attempts.into());
                let message =
                    PairingMessage::Commit(NonceCommitment::new(&self.own, &fingerprint, &nonce));
                effects.extend([Effect::Allow(link), Effect::Send { link, message }]);
                session.attempt = Some(PairingAttempt {
                    number: session.attempts,
                    link,
                    key,
                    fingerprint,
                    machine,
                    nonce,
                    stage: Stage::AwaitingCommitment,
                    until: now + EXCHANGE_TIMEOUT,
                });
                return;
            }
        };
        log::debug!("not pairing with {fingerprint}: {reason}");
        effects.push(Effect::Close { link, reason });
    }

    /// Times out the attempt, ends the session if it is over, and starts a dial if one is due.
    fn handle_deadlines(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let pause = self.random_delay();
        let Some(session) = self.session.as_mut().filter(|session| !session.is_over) else {
            return;
        };
        if session
            .attempt
            .as_ref()
            .is_some_and(|attempt| now >= attempt.until)
        {
            session.give_up("timed out", effects);
        }
        if session.is_busy() {
            self.next_dial = now + pause;
        } else if let Some(outcome) = session.outcome(now) {
            let reason = outcome.err();
            session.is_over = true;
            session.events.push(PairingEvent::Over { reason });
        } else if session.is_propagating(now) {
            self.next_dial = now + pause;
        } else if now >= self.next_dial
            && self.dialing.is_none()
            && let Some(target) = session.target(self.last_dial_number)
        {
            self.last_dial_number += 1;
            let number = self.last_dial_number;
            let address = target.address;
            let expected = target.machine.key;
            effects.push(Effect::Connect {
                number,
                address,
                expected,
            });
            self.dialing = Some(target);
            self.next_dial = now + pause;
        }
    }

    /// Returns a random delay, so that two machines do not keep dialing each other simultaneously.
    fn random_delay(&mut self) -> Duration {
        MAX_DIAL_DELAY.mul_f64(self.random.f64())
    }
}

/// An action for the actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Dial a pairing link. Its id is [`LinkId::Dialed`] with this number.
    Connect {
        /// The number of the link.
        number: u64,
        /// The address to dial.
        address: SocketAddr,
        /// The key that the remote machine must present, if known.
        expected: Option<Fingerprint>,
    },
    /// Allow the remote machine to send the messages for one attempt, even though it is not
    /// trusted.
    Allow(LinkId),
    /// Send a message.
    Send {
        /// The link to send it over.
        link: LinkId,
        /// The message.
        message: PairingMessage,
    },
    /// Close a link.
    Close {
        /// The link.
        link: LinkId,
        /// The reason, shown to the user on the remote machine.
        reason: CloseReason,
    },
    /// Trust this public key; answered by [`Input::ApprovalFinished`].
    Approve([u8; 32]),
    /// Record the address of this key's Status port, since discovery may never find it.
    Located(Fingerprint, SocketAddr),
}

/// Pairing stops after this many attempts have failed with the nonces already revealed. Each such
/// attempt gives a man-in-the-middle one guess at the code.
pub const MAX_FAILURES: u32 = 5;

/// Pairing stops if no machine is paired for this long.
const IDLE_TIMEOUT: Duration = Duration::from_mins(5);
/// How long to wait after a successful pairing, since each machine may come to trust others through
/// its new peer.
const PROPAGATION_DELAY: Duration = Duration::from_secs(3);
/// Maximum number of candidates shown to the user.
const MAX_LISTED: usize = 16;

/// A machine that runs `peerd pair`, found by discovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PairingCandidate {
    /// The key that the machine announces.
    pub key: Fingerprint,
    /// The machine's self-reported name.
    pub name: Option<String>,
    /// The addresses of its Status port, the most likely one first.
    pub addresses: Vec<SocketAddr>,
}

/// An address to dial, and the machine expected there.
#[derive(Debug)]
struct DialTarget {
    address: SocketAddr,
    machine: PairingPeer,
}

/// One exchange of nonces with one machine.
#[derive(Debug)]
struct PairingAttempt {
    number: u32,
    link: LinkId,
    key: [u8; 32],
    fingerprint: Fingerprint,
    machine: PairingPeer,
    nonce: Nonce,
    stage: Stage,
    until: Instant,
}

/// What an attempt is waiting for.
#[derive(Clone, Copy, Debug)]
enum Stage {
    AwaitingCommitment,
    /// This machine has revealed its nonce. The other one must match this commitment.
    AwaitingNonce(NonceCommitment),
    /// The code is displayed.
    Comparing(Confirmations),
}

/// Which users have confirmed the code.
#[derive(Clone, Copy, Debug, Default)]
struct Confirmations {
    here: bool,
    there: bool,
}

impl Stage {
    fn shows_code(self) -> bool {
        matches!(self, Self::Comparing(_))
    }

    fn is_confirmed(self) -> bool {
        matches!(self, Self::Comparing(confirmed) if confirmed.here && confirmed.there)
    }
}

/// The state of one `peerd pair` invocation.
#[derive(Debug)]
struct PairingSession {
    seed: [u8; 32],
    /// The machine to pair with; `None` for any machine that is pairing.
    with: Option<PairingTarget>,
    candidates: Vec<PairingCandidate>,
    attempt: Option<PairingAttempt>,
    /// Number of attempts so far.
    attempts: u32,
    /// Number of attempts in which the nonce was revealed and nothing was approved.
    failures: u32,
    /// The machine whose key is being approved.
    approving: Option<PairingPeer>,
    /// Machines for which either user rejected the code.
    declined: BTreeSet<Fingerprint>,
    /// When the last machine was paired.
    last_paired_at: Option<Instant>,
    /// The deadline for the next successful pairing.
    until: Instant,
    /// The failures already reported, as (address, reason) pairs.
    reported: BTreeSet<(String, String)>,
    events: Vec<PairingEvent>,
    is_over: bool,
}

impl PairingSession {
    fn new(now: Instant, seed: [u8; 32], with: Option<PairingTarget>) -> Self {
        Self {
            seed,
            with,
            candidates: Vec::new(),
            attempt: None,
            attempts: 0,
            failures: 0,
            approving: None,
            declined: BTreeSet::new(),
            last_paired_at: None,
            until: now + IDLE_TIMEOUT,
            reported: BTreeSet::new(),
            events: Vec::new(),
            is_over: false,
        }
    }

    /// Whether an attempt is in progress, so that other machines have to wait.
    fn is_busy(&self) -> bool {
        self.attempt.is_some() || self.approving.is_some()
    }

    /// Whether to pair with the given machine. `dialed` is true if this side opened the link.
    fn wants(&self, key: &Fingerprint, address: &SocketAddr, dialed: bool) -> bool {
        let chosen = match self.with {
            None => true,
            Some(PairingTarget::Key(wanted)) => wanted == *key,
            Some(PairingTarget::Address(wanted)) => dialed || wanted.ip() == address.ip(),
        };
        chosen && !self.declined.contains(key)
    }

    /// Updates the candidates. If there are several, reports them, since the user may have to
    /// choose.
    fn set_candidates(&mut self, candidates: Vec<PairingCandidate>) {
        let keys = |list: &[PairingCandidate]| {
            list.iter()
                .map(|candidate| candidate.key)
                .collect::<Vec<_>>()
        };
        if candidates.len() > 1
            && keys(&candidates) != keys(&self.candidates)
            && self.with.is_none()
        {
            let listed = candidates
                .iter()
                .take(MAX_LISTED)
                .map(PairingCandidate::machine)
                .collect();
            self.events.push(PairingEvent::Waiting(listed));
        }
        self.candidates = candidates;
    }

    fn eligible(&self) -> Vec<&PairingCandidate> {
        self.candidates
            .iter()
            .filter(|candidate| !self.declined.contains(&candidate.key))
            .collect()
    }

    /// Returns the next target to dial. `turn` is the dial's number, which is used to rotate
    /// through the machines and then through their addresses.
    fn target(&self, turn: u64) -> Option<DialTarget> {
        if let Some(PairingTarget::Address(address)) = self.with {
            let machine = PairingPeer {
                key: None,
                name: None,
                address: host_text(&address),
            };
            return Some(DialTarget { address, machine });
        }
        let eligible = self.eligible();
        let turn = usize::try_from(turn).unwrap_or_default();
        let candidate = eligible.get(turn.checked_rem(eligible.len())?)?;
        let round = turn / eligible.len();
        let address = candidate
            .addresses
            .get(round.checked_rem(candidate.addresses.len())?)?;
        Some(DialTarget {
            address: *address,
            machine: candidate.machine(),
        })
    }

    /// Returns how pairing has ended, or `None` if it goes on. An error is a message for users.
    fn outcome(&self, now: Instant) -> Option<Result<(), String>> {
        if self.failures >= MAX_FAILURES {
            let reason =
                format!("{MAX_FAILURES} attempts failed; run `peerd pair` again to continue");
            return Some(Err(reason));
        }
        let nobody_else = self.with.is_some() || self.eligible().is_empty();
        match self.last_paired_at {
            Some(_) if self.with.is_some() => Some(Ok(())),
            Some(paired) if now >= paired + PROPAGATION_DELAY && nobody_else => Some(Ok(())),
            None if nobody_else && !self.declined.is_empty() => {
                Some(Err("no machine was paired".to_owned()))
            }
            _ if now >= self.until => Some(Err(format!(
                "no machine was paired for {} minutes",
                IDLE_TIMEOUT.as_secs() / 60
            ))),
            _ => None,
        }
    }

    /// Whether transitive trust may still be propagating after the last pairing.
    fn is_propagating(&self, now: Instant) -> bool {
        self.last_paired_at
            .is_some_and(|paired| now < paired + PROPAGATION_DELAY)
    }

    /// Handles a message from the machine that is being paired. `own` is this machine's key.
    ///
    /// Both machines derive the code from the two nonces. A man-in-the-middle that knew the other
    /// nonce in advance could choose its own so that the codes on both screens match. Each machine
    /// therefore commits to its nonce, and reveals it only after the other has committed.
    fn message(
        &mut self,
        now: Instant,
        own: Fingerprint,
        link: LinkId,
        message: PairingMessage,
        effects: &mut Vec<Effect>,
    ) {
        let Some(attempt) = self.attempt.as_mut().filter(|attempt| attempt.link == link) else {
            return;
        };
        // A message that does not fit the stage aborts the attempt.
        match (message, &mut attempt.stage) {
            (PairingMessage::Commit(commitment), Stage::AwaitingCommitment) => {
                attempt.stage = Stage::AwaitingNonce(commitment);
                effects.push(Effect::Send {
                    link,
                    message: PairingMessage::Reveal(attempt.nonce),
                });
                // The other machine now learns the code, and could abort in order to get a
                // different one. So the attempt is counted as a failed guess until both users have
                // confirmed it.
                self.failures += 1;
            }
            (PairingMessage::Reveal(nonce), Stage::AwaitingNonce(commitment))
                if *commitment == NonceCommitment::new(&attempt.fingerprint, &own, &nonce) =>
            {
                let code = PairingCode::new((&own, &attempt.nonce), (&attempt.fingerprint, &nonce));
                attempt.stage = Stage::Comparing(Confirmations::default());
                attempt.until = now + COMPARISON_TIMEOUT;
                self.events.push(PairingEvent::Compare {
                    attempt: attempt.number,
                    machine: attempt.machine.clone(),
                    code,
                });
            }
            (PairingMessage::Answer(true), Stage::Comparing(confirmed)) => {
                confirmed.there = true;
                self.approve_if_confirmed(effects);
            }
            (PairingMessage::Answer(false), Stage::Comparing(_)) => {
                self.decline("the code was rejected there", effects);
            }
            _ => self.give_up("it violated the protocol", effects),
        }
    }

    /// Handles the user's answer, which applies only to the code currently displayed.
    fn compared(&mut self, now: Instant, number: u32, same: bool, effects: &mut Vec<Effect>) {
        let Some(attempt) = &mut self.attempt else {
            return;
        };
        let Stage::Comparing(confirmed) = &mut attempt.stage else {
            return;
        };
        if attempt.number != number || confirmed.here {
            return;
        }
        confirmed.here = same;
        attempt.until = now + COMPARISON_TIMEOUT;
        effects.push(Effect::Send {
            link: attempt.link,
            message: PairingMessage::Answer(same),
        });
        if same {
            self.approve_if_confirmed(effects);
        } else {
            self.decline("the code was rejected here", effects);
        }
    }

    fn dial_failed(&mut self, target: &DialTarget, end: &LinkEnd) {
        let mut reason = end.to_string();
        if *end == LinkEnd::PortClosed {
            reason += "; is peerd running there?";
        } else if end.is_no_answer() {
            reason += &format!(
                "; a firewall may be blocking TCP port {} there",
                target.address.port()
            );
        }
        self.report(&target.machine, &reason);
    }

    fn link_ended(&mut self, link: LinkId, end: &LinkEnd) {
        let Some(attempt) = self.attempt.as_ref().filter(|attempt| attempt.link == link) else {
            return;
        };
        match end {
            // A busy machine is dialed again soon, so this is not reported as a failure.
            LinkEnd::ByeByPeer(CloseReason::BusyPairing) if !attempt.stage.shows_code() => {
                self.attempt = None;
            }
            LinkEnd::ByeByPeer(reason) => self.failed(&reason.to_string()),
            end => self.failed(&end.to_string()),
        }
    }

    /// Reports why a machine could not be paired, unless the same reason was already reported.
    fn report(&mut self, machine: &PairingPeer, reason: &str) {
        if self
            .reported
            .insert((machine.address.clone(), reason.to_owned()))
        {
            let machine = machine.clone();
            let reason = reason.to_owned();
            self.events.push(PairingEvent::Failed {
                attempt: None,
                machine,
                reason,
            });
        }
    }

    /// Ends the current attempt as failed.
    fn failed(&mut self, reason: &str) {
        let Some(PairingAttempt {
            number,
            machine,
            stage,
            ..
        }) = self.attempt.take()
        else {
            return;
        };
        log::debug!("attempt {number} has failed: {reason}");
        if stage.shows_code() {
            let reason = reason.to_owned();
            self.events.push(PairingEvent::Failed {
                attempt: Some(number),
                machine,
                reason,
            });
        } else {
            self.report(&machine, reason);
        }
    }

    /// Aborts the current attempt because a user rejected the code. The machine is not retried.
    fn decline(&mut self, reason: &str, effects: &mut Vec<Effect>) {
        if let Some(attempt) = &self.attempt {
            self.declined.insert(attempt.fingerprint);
        }
        self.give_up(reason, effects);
    }

    /// Aborts the current attempt.
    fn give_up(&mut self, reason: &str, effects: &mut Vec<Effect>) {
        let Some(attempt) = &self.attempt else { return };
        effects.push(Effect::Close {
            link: attempt.link,
            reason: "cancelled there".into(),
        });
        self.failed(reason);
    }

    /// Approves the other machine once both users have confirmed the code.
    fn approve_if_confirmed(&mut self, effects: &mut Vec<Effect>) {
        let Some(attempt) = self.attempt.take_if(|attempt| attempt.stage.is_confirmed()) else {
            return;
        };
        self.failures -= 1;
        effects.push(Effect::Approve(attempt.key));
        effects.push(Effect::Close {
            link: attempt.link,
            reason: "paired".into(),
        });
        if let Some(PairingTarget::Address(address)) = self.with {
            effects.push(Effect::Located(attempt.fingerprint, address));
        }
        self.approving = Some(attempt.machine);
    }

    /// Records the result of approving the other machine's key.
    fn approval_finished(&mut self, now: Instant, refusal: Option<String>) {
        let Some(machine) = self.approving.take() else {
            return;
        };
        match refusal {
            None => {
                self.last_paired_at = Some(now);
                self.until = now + IDLE_TIMEOUT;
                self.events.push(PairingEvent::Paired { machine });
            }
            Some(reason) => self.events.push(PairingEvent::Failed {
                attempt: None,
                machine,
                reason,
            }),
        }
    }
}

impl PairingCandidate {
    fn machine(&self) -> PairingPeer {
        let address = self.addresses.first().map(host_text).unwrap_or_default();
        PairingPeer {
            key: Some(self.key),
            name: self.name.clone(),
            address,
        }
    }
}
