//! Pairs this machine with others: a state machine without clock, socket or actor.
//!
//! ```text
//!  dial or accept ──Up──▶ Commit ⇄ Reveal ──▶ Compare: people look at both screens ──▶ Answer ⇄ ──▶ Approve
//! ```
//!
//! The messages are described at [`flotilla_messages::pairing`]. There is one attempt at a time. Both machines may dial;
//! a machine that is busy with another attempt closes the link. It is dialled again after a random pause.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_messages::pairing::{Commitment, Nonce, PairingCode, PairingMessage};
use flotilla_messages::port::local::{PairWith, PairedMachine, PairingEvent};
use flotilla_net::host_text;
use flotilla_net::link::{End, LinkId};

use super::effect::Effect;
use super::session::{Aim, Candidate, PairingAttempt, PairingSession};

/// How long people may take to compare the codes, and then to confirm them.
pub const COMPARISON: Duration = Duration::from_secs(120);

/// Maximum time from the link's start to the code.
const EXCHANGE: Duration = Duration::from_secs(5);
/// The longest pause between two dials.
const LONGEST_PAUSE: Duration = Duration::from_millis(1500);

/// The reason in Bye from a machine that is busy with another attempt. The other end compares it.
const BUSY: &str = "another machine is being paired there";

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
    /// The key of [`Effect::Approve`] is approved, or the reason why not.
    Approved(Result<(), String>),
}

/// The machine at the other end of a link.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Its public key, which the link has proved.
    pub key: [u8; 32],
    /// The fingerprint of that key.
    pub fingerprint: Fingerprint,
    /// Its address.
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
        if let Input::Up { link, caller } = input {
            self.up(now, link, caller, effects);
        } else if let Input::Begin { seed, with } = input {
            self.session = Some(PairingSession::new(now, seed, with));
            // Ignores the result of a dial from an earlier session.
            self.dials = self.dials + 1;
            self.dialling = None;
            self.next_dial = now + self.pause();
        } else if let Some(session) = &mut self.session {
            match input {
                Input::End => {
                    session.give_up("", false, effects);
                    self.session = None;
                }
                Input::Candidates(candidates) => session.list(candidates),
                Input::Message { link, message } => self.message(now, link, message, effects),
                Input::Ended { link, end } => self.ended(link, &end),
                Input::Compared { attempt, same } => compared(session, now, attempt, same, effects),
                Input::Approved(approved) => session.approved(now, approved),
                Input::Up { .. } | Input::Begin { .. } => {}
            }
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
            None => "`peerd pair` is not running there",
            Some(session) if session.is_busy() => BUSY,
            Some(session) if fingerprint == self.own => {
                session.report(&machine, "that is this machine");
                "this is the same machine"
            }
            Some(session) if !session.wants(&fingerprint, &address, dialled) => {
                "`peerd pair` is waiting for another machine there"
            }
            Some(session) => {
                session.attempts += 1;
                let nonce = Nonce::derive(&session.seed, session.attempts.into());
                let message =
                    PairingMessage::Commit(Commitment::new(&self.own, &fingerprint, &nonce));
                effects.extend([Effect::Allow(link), Effect::Send { link, message }]);
                session.attempt = Some(PairingAttempt {
                    number: session.attempts,
                    link,
                    key,
                    fingerprint,
                    address,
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
        effects.push(Effect::Close { link, reason });
    }

    fn message(
        &mut self,
        now: Instant,
        link: LinkId,
        message: PairingMessage,
        effects: &mut Vec<Effect>,
    ) {
        let Some(session) = &mut self.session else {
            return;
        };
        let Some(attempt) = session
            .attempt
            .as_mut()
            .filter(|attempt| attempt.link == link)
        else {
            return;
        };
        match (message, attempt.commitment, attempt.code) {
            (PairingMessage::Commit(commitment), None, None) => {
                attempt.commitment = Some(commitment);
                effects.push(Effect::Send {
                    link,
                    message: PairingMessage::Reveal(attempt.nonce),
                });
                // The other machine now learns the code, and may break off to get another one.
                session.failures += 1;
            }
            (PairingMessage::Reveal(nonce), Some(commitment), None)
                if commitment == Commitment::new(&attempt.fingerprint, &self.own, &nonce) =>
            {
                let code =
                    PairingCode::new((&self.own, &attempt.nonce), (&attempt.fingerprint, &nonce));
                attempt.code = Some(code);
                attempt.until = now + COMPARISON;
                let (attempt, machine) = (attempt.number, attempt.machine.clone());
                session.events.push(PairingEvent::Compare {
                    attempt,
                    machine,
                    code,
                });
            }
            (PairingMessage::Answer(true), _, Some(_)) => {
                attempt.confirmed_there = true;
                session.approve_if_confirmed(effects);
            }
            (PairingMessage::Answer(false), _, Some(_)) => {
                session.give_up("the code was rejected there", true, effects);
            }
            _ => session.give_up("it violated the protocol", false, effects),
        }
    }

    fn ended(&mut self, link: LinkId, end: &End) {
        let Some(session) = &mut self.session else {
            return;
        };
        if link == LinkId::Dialled(self.dials)
            && let Some(Aim { address, machine }) = self.dialling.take()
        {
            let firewall = || {
                format!(
                    "; a firewall may be blocking TCP port {} there",
                    address.port()
                )
            };
            let hint = if end.is_no_answer() {
                firewall()
            } else {
                String::new()
            };
            session.report(&machine, &format!("{end}{hint}"));
        } else if let Some(attempt) = session
            .attempt
            .as_ref()
            .filter(|attempt| attempt.link == link)
        {
            match end {
                // It is dialled again soon.
                End::ByeByPeer(reason) if reason == BUSY && attempt.code.is_none() => {
                    session.attempt = None
                }
                End::ByeByPeer(reason) => session.failed(reason),
                end => session.failed(&end.to_string()),
            }
        }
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
        LONGEST_PAUSE.mul_f64(self.random.f64())
    }
}

/// Handles a person's answer, which counts only for the code that is shown.
fn compared(
    session: &mut PairingSession,
    now: Instant,
    number: u32,
    same: bool,
    effects: &mut Vec<Effect>,
) {
    let asked = |attempt: &&mut PairingAttempt| {
        attempt.number == number && attempt.code.is_some() && !attempt.confirmed_here
    };
    let Some(attempt) = session.attempt.as_mut().filter(asked) else {
        return;
    };
    attempt.confirmed_here = same;
    attempt.until = now + COMPARISON;
    effects.push(Effect::Send {
        link: attempt.link,
        message: PairingMessage::Answer(same),
    });
    if same {
        session.approve_if_confirmed(effects);
    } else {
        session.give_up("the code was rejected here", true, effects);
    }
}
