//! What the daemon does when discovery, a link or trust reports something about a peer.
//!
//! No clock, thread or actor: each input comes with the time. Trust is asked by the actor, which passes the answer on.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView};
use flotilla_messages::port::status::HintMessage;
use flotilla_messages::wire::Versions;
use flotilla_net::discovery::OwnState;
use flotilla_net::membership::{LinkFeedback, Peer, Why};
use flotilla_net::trust::identity::AddressBook;
use flotilla_net::trust::{Decision, IndirectState};

use super::duplicate_keys::DuplicateKeys;
use super::neighbours::Neighbours;
use super::own_hint::OwnHint;
use super::search::Search;
use super::table::{PeerRecord, RegistryTable};
use crate::status::{FULL_MESH, LinkReport};

mod finding;

/// What the registry receives. Other actors send `Restore`, `Located`, `Service`, `Performance` and `Pairing` to its actor.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub enum Input {
    /// What the daemon starts with.
    Restore {
        /// The keys that are trusted.
        trusted: Vec<Fingerprint>,
        /// The names and addresses that were kept.
        book: AddressBook,
    },
    /// A person has said that a peer's Status port is at this address, or has named a host that is there now.
    Located(Fingerprint, SocketAddr),
    /// The addresses of this machine's interfaces.
    Interfaces(Vec<IpAddr>),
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
        /// Number of tests that the peer finishes while one slot of this machine finishes 1000.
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
    /// This many keys are trusted. Comes before the other inputs that follow from a change.
    TrustedCount(usize),
    /// A [`TICK`](super::TICK) has passed.
    Tick,
    /// If this peer is spare, a link should show now whether and where it answers.
    Needed(Fingerprint),
    /// The answer to [`Effect::Confirm`].
    Unconfirmed(Vec<(u32, Fingerprint)>),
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
    /// Tell the Status port whether the number of links is bounded from now on.
    Bound(bool),
    /// Ask trust which of these peers are [unconfirmed](flotilla_net::trust::TrustCore::unconfirmed).
    Confirm(Vec<IndirectState>),
    /// Send this to a neighbour.
    Tell(Fingerprint, HintMessage),
    /// If a person has named the host of this key, look it up again. Answered by [`Input::Located`], or not at all.
    LookUp(Fingerprint),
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
pub struct RegistryCore {
    table: RegistryTable,
    duplicate_keys: DuplicateKeys,
    /// Whether too many keys are trusted to link to all.
    bounded: bool,
    neighbours: Neighbours,
    search: Search,
    own_hint: OwnHint,
    /// Whether an entry differs from the address book that was handed out last.
    book_has_changed: bool,
    versions: Versions,
    state: OwnState,
}

impl RegistryCore {
    /// A registry without peers, for a daemon that speaks these versions and announces this state and this hint. Each
    /// daemon needs its own `seed` for the choice of neighbours.
    pub fn new(versions: Versions, state: OwnState, own_hint: OwnHint, seed: u64) -> Self {
        Self {
            table: RegistryTable::default(),
            duplicate_keys: DuplicateKeys::default(),
            bounded: false,
            neighbours: Neighbours::new(seed),
            search: Search::new(seed),
            own_hint,
            book_has_changed: false,
            versions,
            state,
        }
    }

    /// The records of all peers.
    pub fn table(&self) -> &RegistryTable {
        &self.table
    }

    /// The warnings about keys that were used in two places.
    pub fn warnings(&self) -> Vec<String> {
        self.duplicate_keys.warnings()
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
            Input::Restore { trusted, book } => self.restore(now, trusted, book),
            Input::Located(key, address) => self.locate(now, key, address),
            Input::Interfaces(hosts) => self.own_hint.set_interfaces(hosts),
            Input::Dial { peer, trusted } => self.dial(now, peer, trusted, effects),
            Input::Updated { peer, trusted } => self.seen(now, peer, trusted, effects),
            Input::Gone { key, why } => {
                self.release(now, key);
                self.table.change(now, key, |seen| seen.gone = Some(why));
                self.search.begin(now, key);
            }
            Input::Census(peers) => {
                for key in self.table.replace_present(now, peers) {
                    self.search.begin(now, key);
                }
            }
            Input::Decision(decision) => self.decided(now, decision, effects),
            Input::OwnKey { key, boot, address } => {
                if self.duplicate_keys.should_check(now, boot) {
                    effects.push(Effect::Dial {
                        key,
                        addresses: vec![address],
                    });
                }
            }
            Input::Link(report) => self.link(now, report, effects),
            Input::Checked {
                key,
                address,
                failure,
            } => self.table.change(now, key, |seen| {
                if seen
                    .checked
                    .as_ref()
                    .is_some_and(|(checked, _)| *checked == address)
                {
                    seen.checked = Some((address, failure));
                }
            }),
            Input::CheckAgain => {
                let silent = self
                    .table
                    .iter()
                    .filter_map(|(key, seen)| match &seen.checked {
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
                self.table
                    .change(now, key, |seen| seen.served(time, refusal));
            }
            Input::Performance { key, permille } => {
                self.table
                    .change(now, key, |seen| seen.performance = Some(permille));
            }
            Input::TrustedCount(count) => self.bound(now, count > FULL_MESH, effects),
            Input::Tick => {
                effects.extend(
                    self.neighbours
                        .indirect_state(now, &self.table)
                        .map(Effect::Confirm),
                );
                self.find(now, effects);
                self.dial_neighbours(now, effects);
            }
            Input::Needed(key) => {
                self.neighbours.need(key);
                self.dial_neighbours(now, effects);
            }
            Input::Unconfirmed(keys) => self.neighbours.set_unconfirmed(now, keys),
        }
    }

    fn decided(&mut self, now: Instant, decision: Decision, effects: &mut Vec<Effect>) {
        match decision {
            Decision::Trusted(key) => {
                self.search.trust(now, key);
                effects.push(Effect::Feedback(LinkFeedback::Wanted(key)));
            }
            // The handlers of the ports close its links.
            Decision::Distrusted(key) => {
                self.release(now, key);
                self.duplicate_keys.distrusted(key);
                self.stop_finding(now, key);
            }
            Decision::Issued(serial) => {
                self.state.serial = serial;
                effects.push(Effect::Announce(self.state));
            }
        }
    }

    fn bound(&mut self, now: Instant, bounded: bool, effects: &mut Vec<Effect>) {
        if std::mem::replace(&mut self.bounded, bounded) == bounded {
            return;
        }
        log::debug!("links to only some of the trusted peers: {bounded}");
        effects.push(Effect::Bound(bounded));
        // Discovery offers these peers again, and the other rules apply to them.
        let unlinked = self
            .table
            .iter()
            .filter(|(_, seen)| seen.link.is_some() && !seen.is_linked());
        for key in unlinked.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.release(now, key);
            self.search.begin(now, key);
            effects.push(Effect::Feedback(LinkFeedback::Wanted(key)));
        }
    }

    /// Stops counting on a peer as a future neighbour.
    fn release(&mut self, now: Instant, key: Fingerprint) {
        self.neighbours.remove(key);
        if self.table.get(&key).is_some_and(PeerRecord::is_spare) {
            self.table.change(now, key, PeerRecord::unspare);
        }
    }

    fn dial_neighbours(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        for (key, addresses) in self.neighbours.choose(now, &self.table) {
            effects.push(Effect::Dial { key, addresses });
        }
    }

    fn dial(&mut self, now: Instant, peer: Peer, trusted: bool, effects: &mut Vec<Effect>) {
        let key = peer.fingerprint;
        let (oldest, newest) = peer.presence.protocol;
        let speaks = self.versions.meet(Versions { oldest, newest }).is_some();
        self.seen(now, peer, trusted, effects);
        let can_wait = |seen: &&PeerRecord| seen.is_spare() || (self.bounded && !seen.is_linked());
        if trusted
            && speaks
            && let Some(seen) = self.table.get(&key).filter(can_wait)
        {
            self.neighbours.offer(now, key, seen);
            log::debug!("{key} is spare: it is dialled when a neighbour is needed");
            self.table.change(now, key, |seen| {
                seen.link.get_or_insert(LinkView::Spare);
            });
            effects.push(Effect::Feedback(LinkFeedback::Spare(key)));
            return;
        }
        self.release(now, key);
        if trusted
            && speaks
            && let Some(seen) = self.table.get(&key)
        {
            let addresses = seen.status_addresses();
            effects.push(Effect::Dial { key, addresses });
        } else {
            log::debug!("not dialling {key}: trusted: {trusted}, common protocol: {speaks}");
            effects.push(Effect::Feedback(LinkFeedback::DialFailed {
                fingerprint: key,
                hopeless: true,
            }));
        }
    }

    fn seen(&mut self, now: Instant, peer: Peer, trusted: bool, effects: &mut Vec<Effect>) {
        let issuer = peer.fingerprint;
        let serial = peer.presence.serial;
        // A hint, from a datagram: the statement itself is fetched over a link. In a large group, everybody would ask
        // all neighbours for what is on its way anyway.
        if serial > 0 && trusted && !self.bounded {
            effects.push(Effect::Announced { issuer, serial });
        }
        // A peer with a new statement approves other keys now, perhaps this machine's.
        let new_serial = |seen: &PeerRecord| {
            seen.peer
                .as_ref()
                .is_some_and(|before| before.presence.serial != serial)
        };
        let again = trusted
            && self
                .table
                .get(&issuer)
                .is_some_and(|seen| !seen.is_linked() && new_serial(seen));
        if again {
            effects.push(Effect::Feedback(LinkFeedback::Wanted(issuer)));
        }
        if trusted && let Some(name) = peer.presence.label.name.shown() {
            self.change_entry(now, issuer, |entry| entry.rename(Some(name)));
        }
        self.table.change(now, issuer, |seen| {
            seen.gone = None;
            // What the peer reported over a link before it was restarted no longer holds.
            let restarted = |before: &Peer| before.presence.boot != peer.presence.boot;
            if seen.peer.as_ref().is_some_and(restarted) && !seen.is_linked() {
                seen.hello = None;
                seen.load = None;
            }
            // The last link says nothing about whom the peer trusts now.
            if again && seen.is_spare() {
                seen.hello = None;
            }
            seen.peer = Some(peer);
        });
        self.check(now, issuer, effects);
    }

    /// Has the Work port of a linked peer checked, unless that was done at this address.
    fn check(&mut self, now: Instant, key: Fingerprint, effects: &mut Vec<Effect>) {
        let Some(seen) = self.table.get(&key).filter(|seen| seen.is_linked()) else {
            return;
        };
        let Some(address) = seen.work_address() else {
            return;
        };
        if seen
            .checked
            .as_ref()
            .is_none_or(|(checked, _)| *checked != address)
        {
            self.table
                .change(now, key, |seen| seen.checked = Some((address, None)));
            effects.push(Effect::Check { key, address });
        }
    }

    fn link(&mut self, now: Instant, report: LinkReport, effects: &mut Vec<Effect>) {
        match report {
            LinkReport::Linked {
                key,
                address,
                hello,
            } => {
                self.neighbours.linked(key);
                self.table
                    .change(now, key, |seen| seen.hello = Some((address, hello)));
                effects.push(Effect::Feedback(LinkFeedback::Linked(key)));
                self.greet(key, address, effects);
                // The last result holds until the next one. A peer behind NAT would otherwise seem usable with each new
                // link, and a run would dial it for ever.
                if let Some((address, _)) =
                    self.table.get(&key).and_then(|seen| seen.checked.clone())
                {
                    effects.push(Effect::Check { key, address });
                }
            }
            LinkReport::Failed { key, hopeless } => {
                self.neighbours.failed(now, key);
                self.search.failed(now, key);
                if self.search.trusts(key) {
                    effects.push(Effect::LookUp(key));
                }
                // If the dial began below the threshold, discovery must offer the peer again soon.
                let hopeless = hopeless && !self.bounded;
                effects.push(Effect::Feedback(LinkFeedback::DialFailed {
                    fingerprint: key,
                    hopeless,
                }));
            }
            LinkReport::Lost(key) => {
                self.neighbours.lost(key);
                self.table.change(now, key, |seen| seen.load = None);
                effects.push(Effect::Feedback(LinkFeedback::LinkLost(key)));
            }
            // A spare peer stays usable while it is dialled, and the reason for a failure stays in sight: behind a
            // firewall, the next dial is in progress most of the time.
            LinkReport::Shown {
                key,
                view: LinkView::Dialling,
            } if self.table.get(&key).is_some_and(PeerRecord::outlasts_dials) => {}
            LinkReport::Shown { key, view } => {
                // The search would end again if it began while the table still showed the link.
                let was_linked = self.table.get(&key).is_some_and(PeerRecord::is_linked);
                if was_linked && !matches!(view, LinkView::Up { .. }) {
                    self.search.begin(now, key);
                }
                self.table.change(now, key, |seen| {
                    seen.has_refused = match view {
                        LinkView::Up { .. } => false,
                        LinkView::Down {
                            cause: LinkFailure::Distrust,
                            ..
                        } => true,
                        _ => seen.has_refused,
                    };
                    seen.link = (view != LinkView::None).then_some(view);
                });
                self.check(now, key, effects);
            }
            LinkReport::Hint { key, message } => self.hint_message(now, key, message, effects),
            LinkReport::DuplicateKey(duplicate) => {
                effects.extend(self.duplicate_keys.note(now, duplicate).map(Effect::Warn))
            }
            LinkReport::Load { key, load } => {
                self.table.change(now, key, |seen| seen.load = Some(load));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;
    use flotilla_messages::Presence;
    use flotilla_messages::hint::Hint;
    use flotilla_messages::port::status::Load;
    use flotilla_messages::wire::{Hello, SUPPORTED_VERSIONS};
    use flotilla_net::membership::Contact;
    use proptest::prelude::*;

    use super::*;
    use crate::registry::TICK;
    use crate::status::{KEPT_DIALLED, MAX_DIALLED};

    const BOB: Fingerprint = Fingerprint([2; 32]);

    fn core() -> RegistryCore {
        RegistryCore::new(
            SUPPORTED_VERSIONS,
            OwnState {
                slots: 1,
                ..OwnState::default()
            },
            OwnHint::new(SigningKey::from_bytes(&[9; 32]), Hint::default()),
            0,
        )
    }

    fn handled(core: &mut RegistryCore, input: Input) -> Vec<Effect> {
        let mut effects = Vec::new();
        core.handle(Instant::now(), input, &mut effects);
        effects
    }

    fn bob(boot: u64, serial: u64) -> Peer {
        let presence = Presence {
            boot,
            sequence: 1,
            interval: 5,
            protocol: (SUPPORTED_VERSIONS.oldest, SUPPORTED_VERSIONS.newest),
            work_port: 9992,
            status_port: 9994,
            unicast_port: 7,
            jobs: 4,
            serial,
            label: Default::default(),
        };
        let addresses = vec!["10.0.0.2:0".parse().unwrap()];
        let now = Instant::now();
        Peer {
            fingerprint: BOB,
            key: [0; 32],
            presence,
            addresses,
            last_heard: now,
            contact: Contact::None,
            distant: false,
        }
    }

    fn updated(boot: u64, serial: u64) -> Input {
        Input::Updated {
            peer: bob(boot, serial),
            trusted: true,
        }
    }

    fn up(core: &mut RegistryCore) {
        let address = "10.0.0.2:4711".parse().unwrap();
        handled(
            core,
            Input::Link(LinkReport::Linked {
                key: BOB,
                address,
                hello: Hello::for_this_build(4),
            }),
        );
        let view = LinkView::Up { suspected: false };
        handled(core, Input::Link(LinkReport::Shown { key: BOB, view }));
    }

    fn wanted() -> Effect {
        Effect::Feedback(LinkFeedback::Wanted(BOB))
    }

    #[test]
    fn a_peer_is_dialled_only_if_it_is_trusted_and_speaks_a_common_version() {
        let addresses = vec!["10.0.0.2:9994".parse().unwrap()];
        let dial = Effect::Dial {
            key: BOB,
            addresses,
        };
        assert_eq!(
            handled(
                &mut core(),
                Input::Dial {
                    peer: bob(1, 0),
                    trusted: true
                }
            ),
            [dial]
        );
        let hopeless = || {
            Effect::Feedback(LinkFeedback::DialFailed {
                fingerprint: BOB,
                hopeless: true,
            })
        };
        assert_eq!(
            handled(
                &mut core(),
                Input::Dial {
                    peer: bob(1, 0),
                    trusted: false
                }
            ),
            [hopeless()]
        );
        let mut newer = bob(1, 0);
        newer.presence.protocol = (SUPPORTED_VERSIONS.newest + 1, SUPPORTED_VERSIONS.newest + 2);
        assert_eq!(
            handled(
                &mut core(),
                Input::Dial {
                    peer: newer,
                    trusted: true
                }
            ),
            [hopeless()]
        );
    }

    #[test]
    fn a_new_statement_of_a_peer_without_a_link_is_a_reason_to_dial_it_again() {
        let announced = |serial| Effect::Announced {
            issuer: BOB,
            serial,
        };
        let mut core = core();
        assert_eq!(handled(&mut core, updated(1, 1)), [announced(1)]);
        assert_eq!(handled(&mut core, updated(1, 1)), [announced(1)]);
        assert_eq!(handled(&mut core, updated(1, 2)), [announced(2), wanted()]);
        up(&mut core);
        assert_eq!(
            handled(&mut core, updated(1, 3)),
            [announced(3)],
            "the statement comes over the link"
        );
        let untrusted = Input::Updated {
            peer: bob(1, 4),
            trusted: false,
        };
        assert_eq!(handled(&mut core, untrusted), []);
    }

    #[test]
    fn a_restarted_peer_keeps_nothing_it_reported_unless_its_link_is_up() {
        let mut core = core();
        handled(&mut core, updated(1, 0));
        up(&mut core);
        let load = Load {
            running: 2,
            ..Load::default()
        };
        handled(&mut core, Input::Link(LinkReport::Load { key: BOB, load }));
        handled(&mut core, updated(2, 0));
        assert!(
            core.table().get(&BOB).unwrap().hello.is_some(),
            "the link is that of the new process"
        );
        handled(
            &mut core,
            Input::Link(LinkReport::Shown {
                key: BOB,
                view: LinkView::None,
            }),
        );
        handled(&mut core, updated(3, 0));
        let seen = core.table().get(&BOB).unwrap();
        assert!(seen.hello.is_none() && seen.load.is_none());
    }

    /// Regression: during the next dial its old statement counted again, and `peerd pair` said "Already paired".
    #[test]
    fn a_refusal_holds_until_a_link_is_up() {
        let mut core = core();
        let down = |cause| LinkView::Down {
            reason: String::new(),
            cause,
        };
        for view in [
            down(LinkFailure::Distrust),
            LinkView::Dialling,
            down(LinkFailure::Other),
        ] {
            handled(&mut core, Input::Link(LinkReport::Shown { key: BOB, view }));
            assert!(core.table().get(&BOB).unwrap().has_refused);
        }
        up(&mut core);
        assert!(!core.table().get(&BOB).unwrap().has_refused);
    }

    #[test]
    fn decisions_of_trust_reach_discovery() {
        let mut core = core();
        assert_eq!(
            handled(&mut core, Input::Decision(Decision::Trusted(BOB))),
            [wanted()]
        );
        assert_eq!(
            handled(&mut core, Input::Decision(Decision::Distrusted(BOB))),
            []
        );
        let announce = Effect::Announce(OwnState {
            slots: 1,
            serial: 9,
            pairing: false,
        });
        assert_eq!(
            handled(&mut core, Input::Decision(Decision::Issued(9))),
            [announce]
        );
        assert_eq!(core.state().serial, 9);
    }

    #[test]
    fn a_daemon_with_enough_neighbours_dials_another_about_once_a_minute() {
        let mut core = core();
        let start = Instant::now();
        handled(&mut core, Input::TrustedCount(100));
        for number in 0..100 {
            let peer = Peer {
                fingerprint: Fingerprint([number; 32]),
                ..bob(1, 1)
            };
            core.handle(
                start,
                Input::Dial {
                    peer,
                    trusted: true,
                },
                &mut Vec::new(),
            );
        }
        let mut dials = 0;
        for ticks in 0..600 {
            let mut effects = Vec::new();
            core.handle(start + TICK * ticks, Input::Tick, &mut effects);
            for effect in effects {
                let Effect::Dial { key, addresses } = effect else {
                    continue;
                };
                let linked = LinkReport::Linked {
                    key,
                    address: addresses[0],
                    hello: Hello::for_this_build(4),
                };
                handled(&mut core, Input::Link(linked));
                dials += 1;
            }
        }
        assert!((6..=20).contains(&(dials - KEPT_DIALLED)), "{dials}");
    }

    /// Regression: among 100 new daemons, some could not use each other for five minutes.
    #[test]
    fn a_refusal_is_not_hopeless_once_the_threshold_is_crossed() {
        let mut core = core();
        handled(
            &mut core,
            Input::Dial {
                peer: bob(1, 0),
                trusted: true,
            },
        );
        handled(&mut core, Input::TrustedCount(FULL_MESH + 1));
        let soon = Effect::Feedback(LinkFeedback::DialFailed {
            fingerprint: BOB,
            hopeless: false,
        });
        assert_eq!(
            handled(
                &mut core,
                Input::Link(LinkReport::Failed {
                    key: BOB,
                    hopeless: true
                })
            ),
            [soon]
        );
    }

    #[test]
    fn made_up_keys_that_never_speak_do_not_keep_a_nearer_issuer_from_being_dialled() {
        let mut core = core();
        let start = Instant::now();
        let mut dialled = |ticks: u32, input| {
            let mut effects = Vec::new();
            core.handle(start + TICK * ticks, input, &mut effects);
            let key = |effect| {
                if let Effect::Dial { key, .. } = effect {
                    Some(key)
                } else {
                    None
                }
            };
            effects.into_iter().filter_map(key).collect::<Vec<_>>()
        };
        let offer = |fingerprint| Input::Dial {
            peer: Peer {
                fingerprint,
                ..bob(1, 1)
            },
            trusted: true,
        };
        dialled(0, Input::TrustedCount(100));
        let mut keys: Vec<_> = (0..99)
            .map(|number| (3, Fingerprint([number; 32])))
            .collect();
        assert!(
            keys.iter()
                .all(|(_, key)| dialled(0, offer(*key)).is_empty())
        );
        dialled(0, Input::Unconfirmed(keys.clone()));
        let needed = keys
            .iter()
            .flat_map(|(_, key)| dialled(10, Input::Needed(*key)));
        assert_eq!(needed.count(), MAX_DIALLED);
        let issuer = Fingerprint([255; 32]);
        dialled(10, offer(issuer));
        keys.push((1, issuer));
        dialled(10, Input::Unconfirmed(keys.clone()));
        dialled(20, Input::Unconfirmed(keys));
        assert_eq!(dialled(25, Input::Tick).first(), Some(&issuer));
    }

    #[derive(Clone, Debug)]
    enum Step {
        Announce {
            boot: u64,
            serial: u64,
            trusted: bool,
            dial: bool,
        },
        Gone,
        Census {
            listed: bool,
        },
        Link {
            up: bool,
        },
        Lost,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            (0..3_u64, 0..3_u64, any::<bool>(), any::<bool>()).prop_map(
                |(boot, serial, trusted, dial)| Step::Announce {
                    boot,
                    serial,
                    trusted,
                    dial
                }
            ),
            Just(Step::Gone),
            any::<bool>().prop_map(|listed| Step::Census { listed }),
            any::<bool>().prop_map(|up| Step::Link { up }),
            Just(Step::Lost),
        ];
        prop::collection::vec(step, 0..40)
    }

    proptest! {
        /// An untrusted peer is never dialled or asked for, and a peer is present if and only if it is linked or was
        /// announced since it last left.
        #[test]
        fn a_peer_is_present_as_long_as_discovery_or_a_link_shows_it(steps in steps()) {
            let mut core = core();
            let mut known = false;
            let mut announced = false;
            let mut linked = false;
            for step in steps {
                let (input, may_dial) = match step {
                    Step::Announce { boot, serial, trusted, dial } => {
                        known = true;
                        announced = true;
                        let peer = bob(boot, serial);
                        (if dial { Input::Dial { peer, trusted } } else { Input::Updated { peer, trusted } }, trusted)
                    }
                    Step::Gone => {
                        announced = false;
                        (Input::Gone { key: BOB, why: Why::Silent }, false)
                    }
                    Step::Census { listed } => {
                        known = known || listed;
                        announced = listed;
                        (Input::Census(if listed { vec![bob(0, 0)] } else { Vec::new() }), false)
                    }
                    Step::Link { up } => {
                        linked = up;
                        let view = if up { LinkView::Up { suspected: false } } else { LinkView::None };
                        (Input::Link(LinkReport::Shown { key: BOB, view }), false)
                    }
                    Step::Lost => (Input::Link(LinkReport::Lost(BOB)), false),
                };
                let effects = handled(&mut core, input);
                let dials = |effect: &Effect| {
                    matches!(effect, Effect::Dial { .. } | Effect::Announced { .. }) || *effect == wanted()
                };
                prop_assert!(may_dial || !effects.iter().any(dials), "{effects:?}");
                let present = core.table().get(&BOB).is_some_and(PeerRecord::is_present);
                prop_assert_eq!(present, linked || (known && announced));
            }
        }
    }
}
