//! Pairs this machine with others: a state machine without clock, socket or actor.
//!
//! ```text
//!  dial or accept ──Up──▶ Commit ⇄ Reveal ──▶ Compare: people look at both screens ──▶ Answer ⇄ ──▶ Approve
//! ```
//!
//! The messages are described at [`flotilla_messages::pairing`]. There is one attempt at a time. Both machines may dial;
//! a machine that is busy with another attempt closes the link. It is dialled again after a random pause.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_messages::pairing::{Commitment, Nonce, PairingCode, PairingMessage};
use flotilla_messages::port::local::{PairWith, PairedMachine, PairingEvent};
use flotilla_messages::wire::Farewell;
use flotilla_net::host_text;
use flotilla_net::link::{End, LinkId};

/// How long people may take to compare the codes, and then to confirm them.
pub const COMPARISON: Duration = Duration::from_secs(120);

/// Maximum time from the link's start to the code.
const EXCHANGE: Duration = Duration::from_secs(5);
/// The longest pause between two dials.
const MAX_PAUSE: Duration = Duration::from_millis(1500);

/// An input of the core.
#[derive(Clone, Debug)]
pub enum Input {
    /// A person wants to pair this machine.
    Begin {
        /// Random bytes, from which all nonces are derived.
        seed: [u8; 32],
        /// The machine to pair with; `None`: all that want to.
        with: Option<PairWith>,
    },
    /// That person has left.
    End,
    /// The machines that want to be paired and are not trusted here. Comes several times a second.
    Candidates(Vec<Candidate>),
    /// A link for pairing is up.
    Up {
        /// The link.
        link: LinkId,
        /// The other machine.
        caller: Caller,
    },
    /// A message was received.
    Message {
        /// The link that it came over.
        link: LinkId,
        /// The message.
        message: PairingMessage,
    },
    /// A link has ended, or a dial has failed.
    Ended {
        /// The link.
        link: LinkId,
        /// How it ended.
        end: End,
    },
    /// A person has compared the codes of this attempt.
    Compared {
        /// The number of the attempt.
        attempt: u32,
        /// Whether they are equal.
        same: bool,
    },
    /// The trust store has answered [`Effect::Approve`].
    Approved {
        /// Why the key is not approved, as text for users; `None` if it is.
        refusal: Option<String>,
    },
}

/// The machine at the other end of a link.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The public key, which the link has proved.
    pub key: [u8; 32],
    /// The fingerprint of that key.
    pub fingerprint: Fingerprint,
    /// The other end of the link.
    pub address: SocketAddr,
    /// What it calls itself.
    pub name: Option<String>,
}

/// The pairing of one machine.
#[derive(Debug)]
pub struct PairingCore {
    own: Fingerprint,
    random: fastrand::Rng,
    /// The number of the last dial.
    dials: u64,
    /// The machine that is being dialled, until the link is up.
    dialling: Option<Aim>,
    next_dial: Instant,
    session: Option<PairingSession>,
}

impl PairingCore {
    /// Creates the core of the machine with this key. `random` only spreads dials in time.
    pub fn new(own: Fingerprint, now: Instant, random: fastrand::Rng) -> Self {
        Self {
            own,
            random,
            dials: 0,
            dialling: None,
            next_dial: now,
            session: None,
        }
    }

    /// Whether a person is pairing this machine now.
    pub fn is_active(&self) -> bool {
        self.session
            .as_ref()
            .is_some_and(|session| !session.is_over)
    }

    /// Returns the events since [`Input::Begin`], without the first `after`.
    pub fn events(&self, after: usize) -> &[PairingEvent] {
        self.session
            .as_ref()
            .and_then(|session| session.events.get(after..))
            .unwrap_or_default()
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to perform them.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match (input, &mut self.session) {
            (Input::Up { link, caller }, _) => self.up(now, link, caller, effects),
            (Input::Begin { seed, with }, _) => {
                self.session = Some(PairingSession::new(now, seed, with));
                // The result of a dial from an earlier session must not count.
                self.dials += 1;
                self.dialling = None;
                self.next_dial = now + self.pause();
            }
            (_, None) => {}
            (Input::End, Some(session)) => {
                session.give_up("", false, effects);
                self.session = None;
            }
            (Input::Candidates(candidates), Some(session)) => session.list(candidates),
            (Input::Message { link, message }, Some(session)) => {
                session.message(now, self.own, link, message, effects);
            }
            (Input::Ended { link, end }, Some(session)) => {
                if link == LinkId::Dialled(self.dials)
                    && let Some(aim) = self.dialling.take()
                {
                    session.dial_failed(&aim, &end);
                } else {
                    session.link_ended(link, &end);
                }
            }
            (Input::Compared { attempt, same }, Some(session)) => {
                session.compared(now, attempt, same, effects);
            }
            (Input::Approved { refusal }, Some(session)) => session.approved(now, refusal),
        }
        self.do_what_is_due(now, effects);
    }

    fn up(&mut self, now: Instant, link: LinkId, caller: Caller, effects: &mut Vec<Effect>) {
        let dialled = link == LinkId::Dialled(self.dials);
        if dialled {
            self.dialling = None;
        }
        let Caller {
            key,
            fingerprint,
            address,
            name,
        } = caller;
        let machine = PairedMachine {
            key: Some(fingerprint),
            name,
            address: host_text(&address),
        };
        let reason = match self.session.as_mut().filter(|session| !session.is_over) {
            None => "`peerd pair` is not running there".into(),
            Some(session) if session.is_busy() => Farewell::BusyPairing,
            Some(session) if fingerprint == self.own => {
                session.report(&machine, "that is this machine");
                "this is the same machine".into()
            }
            Some(session) if !session.wants(&fingerprint, &address, dialled) => {
                "`peerd pair` is waiting for another machine there".into()
            }
            Some(session) => {
                session.attempts += 1;
                log::debug!("attempt {} is with {fingerprint}", session.attempts);
                let nonce = Nonce::derive(&session.seed, session.attempts.into());
                let message =
                    PairingMessage::Commit(Commitment::new(&self.own, &fingerprint, &nonce));
                effects.extend([Effect::Allow(link), Effect::Send { link, message }]);
                session.attempt = Some(PairingAttempt {
                    number: session.attempts,
                    link,
                    key,
                    fingerprint,
                    machine,
                    nonce,
                    commitment: None,
                    code: None,
                    confirmed_here: false,
                    confirmed_there: false,
                    until: now + EXCHANGE,
                });
                return;
            }
        };
        log::debug!("not pairing with {fingerprint}: {reason}");
        effects.push(Effect::Close { link, reason });
    }

    fn do_what_is_due(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let pause = self.pause();
        let Some(session) = self.session.as_mut().filter(|session| !session.is_over) else {
            return;
        };
        if session
            .attempt
            .as_ref()
            .is_some_and(|attempt| now >= attempt.until)
        {
            session.give_up("timed out", false, effects);
        }
        if session.is_busy() {
            self.next_dial = now + pause;
        } else if let Some(reason) = session.end(now) {
            session.is_over = true;
            session.events.push(PairingEvent::Over { reason });
        } else if session.trust_spreads(now) {
            self.next_dial = now + pause;
        } else if now >= self.next_dial
            && self.dialling.is_none()
            && let Some(aim) = session.aim(self.dials)
        {
            self.dials += 1;
            let number = self.dials;
            let address = aim.address;
            let expected = aim.machine.key;
            effects.push(Effect::Connect {
                number,
                address,
                expected,
            });
            self.dialling = Some(aim);
            self.next_dial = now + pause;
        }
    }

    /// Returns a random pause, so that two machines do not keep dialling each other at the same time.
    fn pause(&mut self) -> Duration {
        MAX_PAUSE.mul_f64(self.random.f64())
    }
}

/// An action for the actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Dial a link for pairing; its id is [`LinkId::Dialled`] with this number.
    Connect {
        /// The number of the link.
        number: u64,
        /// The address to dial.
        address: SocketAddr,
        /// The key that must answer, if it is known.
        expected: Option<Fingerprint>,
    },
    /// Let the machine at the other end send the messages of one attempt, although it is not trusted.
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
        /// The reason, shown to people at the other end.
        reason: Farewell,
    },
    /// Trust this public key; answered by [`Input::Approved`].
    Approve([u8; 32]),
    /// The Status port of this key is at this address, which discovery may never learn.
    Located(Fingerprint, SocketAddr),
}

/// Maximum number of attempts that fail after the nonces were revealed; then pairing ends. Each is one guess at the code
/// for a machine in the middle.
pub const MAX_FAILURES: u32 = 5;

/// Pairing ends if no machine is paired for this long.
const PATIENCE: Duration = Duration::from_secs(300);
/// The pause after two machines were paired: each of them may soon trust further ones through the other.
const SPREAD: Duration = Duration::from_secs(3);
/// Maximum number of machines that are listed.
const MAX_LISTED: usize = 16;

/// A machine that runs `peerd pair`, found by discovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The key that the machine announces.
    pub key: Fingerprint,
    /// What the machine calls itself.
    pub name: Option<String>,
    /// The addresses of its Status port, the most likely one first.
    pub addresses: Vec<SocketAddr>,
}

/// An address to dial, and the machine expected there.
#[derive(Debug)]
struct Aim {
    address: SocketAddr,
    machine: PairedMachine,
}

/// One exchange of nonces with one machine.
#[derive(Debug)]
struct PairingAttempt {
    number: u32,
    link: LinkId,
    key: [u8; 32],
    fingerprint: Fingerprint,
    machine: PairedMachine,
    nonce: Nonce,
    commitment: Option<Commitment>,
    code: Option<PairingCode>,
    /// A person has confirmed the code here.
    confirmed_here: bool,
    /// A person has confirmed the code at the other machine.
    confirmed_there: bool,
    until: Instant,
}

/// The state from the start of `peerd pair` to its end.
#[derive(Debug)]
struct PairingSession {
    seed: [u8; 32],
    /// The machine to pair with; `None`: all that want to.
    with: Option<PairWith>,
    candidates: Vec<Candidate>,
    attempt: Option<PairingAttempt>,
    /// Number of attempts so far.
    attempts: u32,
    /// Number of attempts in which the nonce was revealed and nothing was approved.
    failures: u32,
    /// The machine whose key is being approved.
    approving: Option<PairedMachine>,
    /// Machines that a person does not want to pair, here or there.
    declined: BTreeSet<Fingerprint>,
    /// When the last machine was paired.
    paired: Option<Instant>,
    /// When pairing ends if no machine is paired before.
    until: Instant,
    /// The reasons that were reported, each with the address of the machine.
    reported: BTreeSet<(String, String)>,
    events: Vec<PairingEvent>,
    is_over: bool,
}

impl PairingSession {
    fn new(now: Instant, seed: [u8; 32], with: Option<PairWith>) -> Self {
        Self {
            seed,
            with,
            candidates: Vec::new(),
            attempt: None,
            attempts: 0,
            failures: 0,
            approving: None,
            declined: BTreeSet::new(),
            paired: None,
            until: now + PATIENCE,
            reported: BTreeSet::new(),
            events: Vec::new(),
            is_over: false,
        }
    }

    /// Whether an attempt is under way, so that every other machine has to wait.
    fn is_busy(&self) -> bool {
        self.attempt.is_some() || self.approving.is_some()
    }

    /// Whether this machine may be paired. `dialled` is true if this end chose the address.
    fn wants(&self, key: &Fingerprint, address: &SocketAddr, dialled: bool) -> bool {
        let chosen = match self.with {
            None => true,
            Some(PairWith::Key(wanted)) => wanted == *key,
            Some(PairWith::Address(wanted)) => dialled || wanted.ip() == address.ip(),
        };
        chosen && !self.declined.contains(key)
    }

    /// Takes the list of machines that want to be paired. Several of them are reported, since a person may have to choose.
    fn list(&mut self, candidates: Vec<Candidate>) {
        let keys = |list: &[Candidate]| {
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
                .map(Candidate::machine)
                .collect();
            self.events.push(PairingEvent::Waiting(listed));
        }
        self.candidates = candidates;
    }

    fn eligible(&self) -> Vec<&Candidate> {
        self.candidates
            .iter()
            .filter(|candidate| !self.declined.contains(&candidate.key))
            .collect()
    }

    /// Returns whom to dial next. `turn` is the number of the dial: machines, and then their addresses, take turns.
    fn aim(&self, turn: u64) -> Option<Aim> {
        if let Some(PairWith::Address(address)) = self.with {
            let machine = PairedMachine {
                key: None,
                name: None,
                address: host_text(&address),
            };
            return Some(Aim { address, machine });
        }
        let eligible = self.eligible();
        let turn = usize::try_from(turn).unwrap_or_default();
        let candidate = eligible.get(turn.checked_rem(eligible.len())?)?;
        let round = turn / eligible.len();
        let address = candidate
            .addresses
            .get(round.checked_rem(candidate.addresses.len())?)?;
        Some(Aim {
            address: *address,
            machine: candidate.machine(),
        })
    }

    /// Returns `Some` if pairing is over, with the reason for people; `Some(None)` if everybody is paired.
    fn end(&self, now: Instant) -> Option<Option<String>> {
        if self.failures >= MAX_FAILURES {
            let reason =
                format!("{MAX_FAILURES} attempts failed; run `peerd pair` again to continue");
            return Some(Some(reason));
        }
        let nobody_else = self.with.is_some() || self.eligible().is_empty();
        match self.paired {
            Some(_) if self.with.is_some() => Some(None),
            Some(paired) if now >= paired + SPREAD && nobody_else => Some(None),
            None if nobody_else && !self.declined.is_empty() => {
                Some(Some("no machine was paired".to_owned()))
            }
            _ if now >= self.until => Some(Some(format!(
                "no machine was paired for {} minutes",
                PATIENCE.as_secs() / 60
            ))),
            _ => None,
        }
    }

    /// Whether machines that were just paired may still learn whom else they trust.
    fn trust_spreads(&self, now: Instant) -> bool {
        self.paired.is_some_and(|paired| now < paired + SPREAD)
    }

    /// Handles a message of the machine that is being paired. `own` is this machine's key.
    ///
    /// The two machines compute the code from both nonces. A machine in the middle could choose its
    /// nonce so that the codes on both screens agree if it knew the other nonce first. So each machine
    /// commits to its nonce, and reveals it only after the other has committed.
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
        // The commitment and the code say how far the attempt is. A message at any other time ends it.
        match (message, attempt.commitment, attempt.code) {
            (PairingMessage::Commit(commitment), None, None) => {
                attempt.commitment = Some(commitment);
                effects.push(Effect::Send {
                    link,
                    message: PairingMessage::Reveal(attempt.nonce),
                });
                // The other machine now learns the code, and may break off to get another one. So the attempt
                // counts as a failed guess from here on, until both people have confirmed it.
                self.failures += 1;
            }
            (PairingMessage::Reveal(nonce), Some(commitment), None)
                if commitment == Commitment::new(&attempt.fingerprint, &own, &nonce) =>
            {
                let code = PairingCode::new((&own, &attempt.nonce), (&attempt.fingerprint, &nonce));
                attempt.code = Some(code);
                attempt.until = now + COMPARISON;
                self.events.push(PairingEvent::Compare {
                    attempt: attempt.number,
                    machine: attempt.machine.clone(),
                    code,
                });
            }
            (PairingMessage::Answer(true), _, Some(_)) => {
                attempt.confirmed_there = true;
                self.approve_if_confirmed(effects);
            }
            (PairingMessage::Answer(false), _, Some(_)) => {
                self.give_up("the code was rejected there", true, effects);
            }
            _ => self.give_up("it violated the protocol", false, effects),
        }
    }

    /// Handles a person's answer, which counts only for the code that is shown.
    fn compared(&mut self, now: Instant, number: u32, same: bool, effects: &mut Vec<Effect>) {
        let Some(attempt) = &mut self.attempt else {
            return;
        };
        if attempt.number != number || attempt.code.is_none() || attempt.confirmed_here {
            return;
        }
        attempt.confirmed_here = same;
        attempt.until = now + COMPARISON;
        effects.push(Effect::Send {
            link: attempt.link,
            message: PairingMessage::Answer(same),
        });
        if same {
            self.approve_if_confirmed(effects);
        } else {
            self.give_up("the code was rejected here", true, effects);
        }
    }

    fn dial_failed(&mut self, aim: &Aim, end: &End) {
        let mut reason = end.to_string();
        if end.is_no_answer() {
            reason += &format!(
                "; a firewall may be blocking TCP port {} there",
                aim.address.port()
            );
        }
        self.report(&aim.machine, &reason);
    }

    fn link_ended(&mut self, link: LinkId, end: &End) {
        let Some(attempt) = self.attempt.as_ref().filter(|attempt| attempt.link == link) else {
            return;
        };
        match end {
            // The machine is dialled again soon.
            End::ByeByPeer(Farewell::BusyPairing) if attempt.code.is_none() => {
                self.attempt = None;
            }
            End::ByeByPeer(reason) => self.failed(&reason.to_string()),
            end => self.failed(&end.to_string()),
        }
    }

    /// Reports why a machine is not paired yet, once.
    fn report(&mut self, machine: &PairedMachine, reason: &str) {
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
            code,
            ..
        }) = self.attempt.take()
        else {
            return;
        };
        log::debug!("attempt {number} has failed: {reason}");
        if code.is_some() {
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

    /// Ends the current attempt. The other machine is not tried again if a person has `declined`.
    fn give_up(&mut self, reason: &str, declined: bool, effects: &mut Vec<Effect>) {
        let Some(attempt) = &self.attempt else { return };
        if declined {
            self.declined.insert(attempt.fingerprint);
        }
        effects.push(Effect::Close {
            link: attempt.link,
            reason: "cancelled there".into(),
        });
        self.failed(reason);
    }

    /// Approves the other machine once a person at each of the two has confirmed the code.
    fn approve_if_confirmed(&mut self, effects: &mut Vec<Effect>) {
        let confirmed =
            |attempt: &mut PairingAttempt| attempt.confirmed_here && attempt.confirmed_there;
        let Some(attempt) = self.attempt.take_if(confirmed) else {
            return;
        };
        self.failures -= 1;
        effects.push(Effect::Approve(attempt.key));
        effects.push(Effect::Close {
            link: attempt.link,
            reason: "paired".into(),
        });
        if let Some(PairWith::Address(address)) = self.with {
            effects.push(Effect::Located(attempt.fingerprint, address));
        }
        self.approving = Some(attempt.machine);
    }

    /// Notes that the key of the other machine is approved, or why it is not.
    fn approved(&mut self, now: Instant, refusal: Option<String>) {
        let Some(machine) = self.approving.take() else {
            return;
        };
        match refusal {
            None => {
                self.paired = Some(now);
                self.until = now + PATIENCE;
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

impl Candidate {
    fn machine(&self) -> PairedMachine {
        let address = self.addresses.first().map(host_text).unwrap_or_default();
        PairedMachine {
            key: Some(self.key),
            name: self.name.clone(),
            address,
        }
    }
}
