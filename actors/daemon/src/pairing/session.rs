//! The state of a pairing session.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_messages::pairing::{Commitment, Nonce, PairingCode};
use flotilla_messages::port::local::{PairWith, PairedMachine, PairingEvent};
use flotilla_net::host_text;
use flotilla_net::link::LinkId;

use super::effect::Effect;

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
    /// Its key.
    pub key: Fingerprint,
    /// Its name.
    pub name: Option<String>,
    /// The addresses of its Status port, the most likely one first.
    pub addresses: Vec<SocketAddr>,
}

/// An address to dial, and the machine expected there.
#[derive(Debug)]
pub struct Aim {
    pub address: SocketAddr,
    pub machine: PairedMachine,
}

/// One exchange of nonces with one machine.
#[derive(Debug)]
pub struct PairingAttempt {
    pub number: u32,
    pub link: LinkId,
    pub key: [u8; 32],
    pub fingerprint: Fingerprint,
    pub address: SocketAddr,
    pub machine: PairedMachine,
    pub nonce: Nonce,
    pub commitment: Option<Commitment>,
    pub code: Option<PairingCode>,
    /// A person has confirmed the code here.
    pub confirmed_here: bool,
    /// A person has confirmed the code at the other machine.
    pub confirmed_there: bool,
    pub until: Instant,
}

/// The state from the start of `peerd pair` to its end.
#[derive(Debug)]
pub struct PairingSession {
    pub seed: [u8; 32],
    /// The machine to pair with; `None`: all that want to.
    with: Option<PairWith>,
    candidates: Vec<Candidate>,
    pub attempt: Option<PairingAttempt>,
    /// Number of attempts so far.
    pub attempts: u32,
    /// Number of attempts in which the nonce was revealed and nothing was approved.
    pub failures: u32,
    /// The machine whose key is being approved.
    approving: Option<PairedMachine>,
    /// Machines that a person does not want to pair, here or there.
    declined: BTreeSet<Fingerprint>,
    /// When the last machine was paired.
    paired: Option<Instant>,
    /// When pairing ends if no machine is paired before.
    until: Instant,
    /// The obstacles that were reported, each with the address of the machine.
    obstacles: BTreeSet<(String, String)>,
    pub events: Vec<PairingEvent>,
    pub is_over: bool,
}

impl PairingSession {
    pub fn new(now: Instant, seed: [u8; 32], with: Option<PairWith>) -> Self {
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
            obstacles: BTreeSet::new(),
            events: Vec::new(),
            is_over: false,
        }
    }

    /// Whether an attempt is under way, so that every other machine has to wait.
    pub fn is_busy(&self) -> bool {
        self.attempt.is_some() || self.approving.is_some()
    }

    /// Whether this machine may be paired. `dialled` is true if this end chose the address.
    pub fn wants(&self, key: &Fingerprint, address: &SocketAddr, dialled: bool) -> bool {
        let chosen = match self.with {
            None => true,
            Some(PairWith::Key(wanted)) => wanted == *key,
            Some(PairWith::Address(wanted)) => dialled || wanted.ip() == address.ip(),
        };
        chosen && !self.declined.contains(key)
    }

    /// Takes the list of machines that want to be paired. Several of them are reported, since a person may have to choose.
    pub fn list(&mut self, candidates: Vec<Candidate>) {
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
    pub fn aim(&self, turn: u64) -> Option<Aim> {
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
    pub fn end(&self, now: Instant) -> Option<Option<String>> {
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
    pub fn trust_spreads(&self, now: Instant) -> bool {
        self.paired.is_some_and(|paired| now < paired + SPREAD)
    }

    /// Reports why a machine is not paired yet, once.
    pub fn report(&mut self, machine: &PairedMachine, reason: &str) {
        if self
            .obstacles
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
    pub fn failed(&mut self, reason: &str) {
        let Some(PairingAttempt {
            number,
            machine,
            code,
            ..
        }) = self.attempt.take()
        else {
            return;
        };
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
    pub fn give_up(&mut self, reason: &str, declined: bool, effects: &mut Vec<Effect>) {
        let Some(attempt) = &self.attempt else { return };
        if declined {
            self.declined.insert(attempt.fingerprint);
        }
        effects.push(Effect::Close {
            link: attempt.link,
            reason: "cancelled there",
        });
        self.failed(reason);
    }

    /// Approves the other machine once a person at each of the two has confirmed the code.
    pub fn approve_if_confirmed(&mut self, effects: &mut Vec<Effect>) {
        let confirmed =
            |attempt: &mut PairingAttempt| attempt.confirmed_here && attempt.confirmed_there;
        let Some(attempt) = self.attempt.take_if(confirmed) else {
            return;
        };
        self.failures -= 1;
        effects.push(Effect::Approve(attempt.key));
        effects.push(Effect::Close {
            link: attempt.link,
            reason: "paired",
        });
        if matches!(self.with, Some(PairWith::Address(_))) {
            effects.push(Effect::Introduce(attempt.address));
        }
        self.approving = Some(attempt.machine);
    }

    /// Notes that the key of the other machine is approved, or why it is not.
    pub fn approved(&mut self, now: Instant, approved: Result<(), String>) {
        let Some(machine) = self.approving.take() else {
            return;
        };
        match approved {
            Ok(()) => {
                self.paired = Some(now);
                self.until = now + PATIENCE;
                self.events.push(PairingEvent::Paired { machine });
            }
            Err(reason) => self.events.push(PairingEvent::Failed {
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
