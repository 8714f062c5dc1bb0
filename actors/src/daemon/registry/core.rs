//! What the daemon does when discovery, a link or trust reports something about a peer.
//!
//! No clock, thread or actor: each input comes with the time. Trust is asked by the actor, which passes the answer on.

use std::net::SocketAddr;
use std::time::Instant;

use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView};
use flotilla_messages::wire::Versions;

use super::table::{PeerRecord, RegistryTable};
use super::twins::Twins;
use crate::daemon::status::LinkReport;
use crate::net::discovery::{LinkFeedback, OwnState};
use crate::net::membership::{Peer, Why};
use crate::trust::{Decision, Standing};

/// What the registry receives.
#[derive(Debug)]
pub enum Input {
    /// Discovery wants a link to this peer.
    Dial {
        /// The peer, as it announced itself.
        peer: Peer,
        /// Whether its key is trusted.
        trusted: bool,
    },
    /// Discovery received an announcement that changes something.
    Updated {
        /// The peer, as it announced itself.
        peer: Peer,
        /// Whether its key is trusted.
        trusted: bool,
    },
    /// A peer left the network.
    Gone {
        /// The peer's key.
        key: Fingerprint,
        /// How it was noticed.
        why: Why,
    },
    /// All peers that are on the network: discovery had to drop notices.
    Census(Vec<Peer>),
    /// Discovery received a datagram with this machine's key from another start of a daemon.
    OwnKey {
        /// This machine's key.
        key: Fingerprint,
        /// The number of that start.
        boot: u64,
        /// Where that daemon's Status port would be.
        address: SocketAddr,
    },
    /// A decision about trust.
    Decision(Decision),
    /// What happened to a link.
    Link(LinkReport),
    /// A peer has refused a run, or has run a test of it.
    Service {
        /// The peer's key.
        key: Fingerprint,
        /// The time in seconds since 1970.
        time: u64,
        /// The reason, if it has refused.
        refusal: Option<String>,
    },
    /// A runner has measured how fast a peer is.
    Performance {
        /// The peer's key.
        key: Fingerprint,
        /// Number of tests that the peer finishes while one job slot of this machine finishes 1000.
        permille: u32,
    },
    /// A peer's Work port was checked.
    Checked {
        /// The peer's key.
        key: Fingerprint,
        /// The address of the port.
        address: SocketAddr,
        /// Why the port did not answer; `None` if it did.
        failure: Option<String>,
    },
    /// Some time has passed: Work ports that did not answer are checked again.
    CheckAgain,
    /// Whether `peerd pair` runs on this machine.
    Pairing(bool),
}

/// What the registry does.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Open a link to this peer.
    Dial {
        /// The peer's key.
        key: Fingerprint,
        /// The addresses to try, the most recently heard one first.
        addresses: Vec<SocketAddr>,
    },
    /// Tell trust that this key has issued a statement with this serial, by an unauthenticated datagram.
    Announced {
        /// The key.
        issuer: Fingerprint,
        /// The serial.
        serial: u64,
    },
    /// Tell discovery about the result of a link, or that one is wanted.
    Feedback(LinkFeedback),
    /// Log this warning.
    Warn(String),
    /// Tell discovery what this machine announces from now on.
    Announce(OwnState),
    /// Check whether a linked peer's Work port answers: a firewall may let only some ports pass.
    Check {
        /// The peer's key.
        key: Fingerprint,
        /// The address of the port.
        address: SocketAddr,
    },
}

/// The registry without its actor.
#[derive(Debug)]
pub struct Core {
    table: RegistryTable,
    twins: Twins,
    versions: Versions,
    state: OwnState,
}

impl Core {
    /// A registry without peers, for a daemon that speaks these versions and announces this state.
    pub fn new(versions: Versions, state: OwnState) -> Self {
        Self { table: RegistryTable::default(), twins: Twins::default(), versions, state }
    }

    /// The records of all peers.
    pub fn table(&self) -> &RegistryTable {
        &self.table
    }

    /// The warnings about keys that were used in two places.
    pub fn warnings(&self, standings: &[Standing]) -> Vec<String> {
        self.twins.warnings(standings)
    }

    /// The protocol versions spoken here.
    pub fn versions(&self) -> Versions {
        self.versions
    }

    /// What this machine announces.
    pub fn state(&self) -> OwnState {
        self.state
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to perform them.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Dial { peer, trusted } => self.dial(now, peer, trusted, effects),
            Input::Updated { peer, trusted } => self.seen(now, peer, trusted, effects),
            Input::Gone { key, why } => self.table.change(now, key, |seen| seen.gone = Some(why)),
            Input::Census(peers) => self.table.replace_present(now, peers),
            Input::Decision(Decision::Trusted(key)) => {
                effects.push(Effect::Feedback(LinkFeedback::Wanted(key)));
            }
            // The handlers of the ports close its links.
            Input::Decision(Decision::Distrusted(key)) => self.twins.distrusted(key),
            Input::Decision(Decision::Issued(serial)) => {
                self.state.serial = serial;
                effects.push(Effect::Announce(self.state));
            }
            Input::OwnKey { key, boot, address } => {
                if self.twins.should_check(now, boot) {
                    effects.push(Effect::Dial { key, addresses: vec![address] });
                }
            }
            Input::Link(report) => self.link(now, report, effects),
            Input::Checked { key, address, failure } => self.table.change(now, key, |seen| {
                if seen.checked.as_ref().is_some_and(|(checked, _)| *checked == address) {
                    seen.checked = Some((address, failure));
                }
            }),
            Input::CheckAgain => {
                let silent = self.table.iter().filter_map(|(key, seen)| match &seen.checked {
                    Some((address, Some(_))) if seen.is_linked() => Some((*key, *address)),
                    _ => None,
                });
                effects.extend(silent.map(|(key, address)| Effect::Check { key, address }));
            }
            Input::Pairing(pairing) => {
                self.state.pairing = pairing;
                effects.push(Effect::Announce(self.state));
            }
            Input::Service { key, time, refusal } => {
                self.table.change(now, key, |seen| seen.served(time, refusal));
            }
            Input::Performance { key, permille } => {
                self.table.change(now, key, |seen| seen.performance = Some(permille));
            }
        }
    }

    fn dial(&mut self, now: Instant, peer: Peer, trusted: bool, effects: &mut Vec<Effect>) {
        let key = peer.fingerprint;
        let (oldest, newest) = peer.presence.protocol;
        let speaks = self.versions.meet(Versions { oldest, newest }).is_some();
        let addresses: Vec<_> = peer.status_addresses().collect();
        self.seen(now, peer, trusted, effects);
        effects.push(if trusted && speaks {
            Effect::Dial { key, addresses }
        } else {
            Effect::Feedback(LinkFeedback::DialFailed { fingerprint: key, hopeless: true })
        });
    }

    fn seen(&mut self, now: Instant, peer: Peer, trusted: bool, effects: &mut Vec<Effect>) {
        let (issuer, serial) = (peer.fingerprint, peer.presence.serial);
        // A hint, from a datagram: the statement itself is fetched over a link.
        if serial > 0 && trusted {
            effects.push(Effect::Announced { issuer, serial });
        }
        // It approves other keys now, perhaps this machine's.
        let new_serial =
            |seen: &PeerRecord| seen.peer.as_ref().is_some_and(|before| before.presence.serial != serial);
        let again =
            trusted && self.table.get(&issuer).is_some_and(|seen| !seen.is_linked() && new_serial(seen));
        if again {
            effects.push(Effect::Feedback(LinkFeedback::Wanted(issuer)));
        }
        self.table.change(now, issuer, |seen| {
            seen.gone = None;
            // What it reported over a link before it was restarted no longer holds.
            let restarted = |before: &Peer| before.presence.boot != peer.presence.boot;
            if seen.peer.as_ref().is_some_and(restarted) && !seen.is_linked() {
                seen.hello = None;
                seen.load = None;
            }
            seen.peer = Some(peer);
        });
        self.check(now, issuer, effects);
    }

    /// Has the Work port of a linked peer checked, unless that was done at this address.
    fn check(&mut self, now: Instant, key: Fingerprint, effects: &mut Vec<Effect>) {
        let Some(seen) = self.table.get(&key).filter(|seen| seen.is_linked()) else { return };
        let Some(address) = seen.work_address() else { return };
        if seen.checked.as_ref().is_none_or(|(checked, _)| *checked != address) {
            self.table.change(now, key, |seen| seen.checked = Some((address, None)));
            effects.push(Effect::Check { key, address });
        }
    }

    fn link(&mut self, now: Instant, report: LinkReport, effects: &mut Vec<Effect>) {
        match report {
            LinkReport::Linked { key, address, hello } => {
                self.table.change(now, key, |seen| seen.hello = Some((address, hello)));
                effects.push(Effect::Feedback(LinkFeedback::Linked(key)));
            }
            LinkReport::Failed { key, hopeless } => {
                effects.push(Effect::Feedback(LinkFeedback::DialFailed { fingerprint: key, hopeless }));
            }
            LinkReport::Lost(key) => {
                self.table.change(now, key, |seen| (seen.load, seen.checked) = (None, None));
                effects.push(Effect::Feedback(LinkFeedback::LinkLost(key)));
            }
            LinkReport::Shown { key, view } => {
                self.table.change(now, key, |seen| {
                    seen.has_refused = match view {
                        LinkView::Up { .. } => false,
                        LinkView::Down { cause: LinkFailure::Distrust, .. } => true,
                        _ => seen.has_refused,
                    };
                    seen.link = (view != LinkView::None).then_some(view);
                });
                self.check(now, key, effects);
            }
            LinkReport::Twin(twin) => effects.extend(self.twins.note(now, twin).map(Effect::Warn)),
            LinkReport::Load { key, load } => self.table.change(now, key, |seen| seen.load = Some(load)),
        }
    }
}

#[cfg(test)]
#[path = "core_tests.rs"]
mod tests;
