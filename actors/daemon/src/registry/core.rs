//! The registry's state machine: reacts to reports about peers from discovery, links and the trust
//! store.
//!
//! The core is pure, so each input comes with the current time. The actor queries the trust store
//! and passes the result in.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView};
use flotilla_messages::port::status::HintMessage;
use flotilla_messages::wire::Versions;
use flotilla_net::discovery::OwnState;
use flotilla_net::membership::{GoneReason, LinkFeedback, Peer};
use flotilla_net::trust::Decision;
use flotilla_net::trust::identity::AddressBook;

use super::duplicate_key::DuplicateKey;
use super::own_hint::OwnHint;
use super::search::Search;
use super::table::{PeerRecord, RegistryTable};
use crate::status::LinkReport;

mod finding;

/// An input to [`RegistryCore`]. Other actors send `Restore`, `Located`, `Service`
/// and `Pairing` to its actor.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub enum Input {
    /// The state loaded at startup.
    Restore {
        /// The keys that are trusted.
        trusted: Vec<Fingerprint>,
        /// The saved names and addresses.
        book: AddressBook,
    },
    /// The address of a peer's Status port, as specified by the user or resolved from a host name
    /// that the user specified.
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
    /// Discovery received an announcement with new information.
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
        /// How the departure was detected.
        why: GoneReason,
    },
    /// The full list of peers on the network, sent after discovery had to drop notices.
    PeerList(Vec<Peer>),
    /// Discovery received a datagram with this machine's key but a different boot number.
    OwnKey {
        /// This machine's key.
        key: Fingerprint,
        /// The datagram's boot number.
        boot: u64,
        /// Where that daemon's Status port would be.
        address: SocketAddr,
    },
    /// A decision of the trust store.
    Decision(Decision),
    /// A change in the links to a peer.
    Link(LinkReport),
    /// A peer rejected a run, or ran one of its tests.
    Service {
        /// The peer's key.
        key: Fingerprint,
        /// The time in seconds since 1970.
        time: u64,
        /// The reason, if the peer rejected the run.
        refusal: Option<String>,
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
    /// Time to recheck the Work ports that did not answer.
    CheckAgain,
    /// Whether `peerd pair` is running on this machine.
    Pairing(bool),
    /// A [`TICK`](super::TICK) has passed.
    Tick,
}

/// An action for the registry's actor.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Open a link to this peer.
    Dial {
        /// The peer's key.
        key: Fingerprint,
        /// The addresses to try, the most recently heard one first.
        addresses: Vec<SocketAddr>,
    },
    /// Notify the trust store that an unauthenticated datagram announced a statement with this
    /// issuer and serial.
    Announced {
        /// The key that issued the statement.
        issuer: Fingerprint,
        /// The announced serial of the statement.
        serial: u64,
    },
    /// Report the result of a dial to discovery, or request a dial.
    Feedback(LinkFeedback),
    /// Send a hint message to a neighbour.
    Tell(Fingerprint, HintMessage),
    /// Resolve this key's host name again, if the user specified one. Answered by
    /// [`Input::Located`] on success.
    LookUp(Fingerprint),
    /// Log this warning.
    Warn(String),
    /// Update the state that discovery announces for this machine.
    Announce(OwnState),
    /// Check that a linked peer's Work port is reachable, since a firewall may allow only some
    /// ports.
    Check {
        /// The peer's key.
        key: Fingerprint,
        /// The address of the port.
        address: SocketAddr,
    },
}

/// The registry's state machine.
#[derive(Debug)]
pub struct RegistryCore {
    table: RegistryTable,
    duplicate_key: DuplicateKey,
    search: Search,
    own_hint: OwnHint,
    /// Whether any entry has changed since the address book was last taken for saving.
    book_has_changed: bool,
    versions: Versions,
    state: OwnState,
}

impl RegistryCore {
    /// Creates an empty registry for a daemon that supports `versions` and announces `state` and
    /// `own_hint`.
    pub fn new(versions: Versions, state: OwnState, own_hint: OwnHint) -> Self {
        Self {
            table: RegistryTable::default(),
            duplicate_key: DuplicateKey::default(),
            search: Search::default(),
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

    /// The warning about a copy of this machine's key, if one was found.
    pub fn warning(&self) -> Option<String> {
        self.duplicate_key.warning()
    }

    /// The protocol versions that this daemon supports.
    pub fn versions(&self) -> Versions {
        self.versions
    }

    /// The state that this machine announces.
    pub fn state(&self) -> OwnState {
        self.state
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to
    /// perform them.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Restore { trusted, book } => self.restore(now, trusted, book),
            Input::Located(key, address) => self.record_address(now, key, address),
            Input::Interfaces(hosts) => self.own_hint.set_interfaces(hosts),
            Input::Dial { peer, trusted } => self.dial(now, peer, trusted, effects),
            Input::Updated { peer, trusted } => self.peer_seen(now, peer, trusted, effects),
            Input::Gone { key, why } => {
                self.table
                    .change(now, key, |record| record.gone = Some(why));
                self.search.begin(now, key);
            }
            Input::PeerList(peers) => {
                for key in self.table.replace_announced(now, peers) {
                    self.search.begin(now, key);
                }
            }
            Input::Decision(decision) => self.decided(now, decision, effects),
            Input::OwnKey { key, boot, address } => {
                if self.duplicate_key.try_claim_dial(now, boot) {
                    effects.push(Effect::Dial {
                        key,
                        addresses: vec![address],
                    });
                }
            }
            Input::Link(report) => self.handle_link_report(now, report, effects),
            Input::Checked {
                key,
                address,
                failure,
            } => self.table.change(now, key, |record| {
                if record
                    .checked
                    .as_ref()
                    .is_some_and(|(checked, _)| *checked == address)
                {
                    record.checked = Some((address, failure));
                }
            }),
            Input::CheckAgain => {
                let silent = self
                    .table
                    .iter()
                    .filter_map(|(key, record)| match &record.checked {
                        Some((address, Some(_))) if record.is_linked() => Some((*key, *address)),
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
                    .change(now, key, |record| record.record_service(time, refusal));
            }
            Input::Tick => self.find(now, effects),
        }
    }

    fn decided(&mut self, now: Instant, decision: Decision, effects: &mut Vec<Effect>) {
        match decision {
            Decision::Trusted(key) => {
                self.search.trust(now, key);
                effects.push(Effect::Feedback(LinkFeedback::Wanted(key)));
            }
            // The port handlers close the key's links themselves.
            Decision::Distrusted(key) => {
                self.stop_finding(now, key);
            }
            Decision::Issued(serial) => {
                self.state.serial = serial;
                effects.push(Effect::Announce(self.state));
            }
        }
    }

    fn dial(&mut self, now: Instant, peer: Peer, trusted: bool, effects: &mut Vec<Effect>) {
        let key = peer.fingerprint;
        let (oldest, newest) = peer.presence.protocol;
        let speaks = self
            .versions
            .negotiate(Versions { oldest, newest })
            .is_some();
        self.peer_seen(now, peer, trusted, effects);
        if trusted
            && speaks
            && let Some(record) = self.table.get(&key)
        {
            let addresses = record.status_addresses();
            effects.push(Effect::Dial { key, addresses });
        } else {
            log::debug!("not dialling {key}: trusted: {trusted}, common protocol: {speaks}");
            effects.push(Effect::Feedback(LinkFeedback::DialFailed {
                fingerprint: key,
                hopeless: true,
            }));
        }
    }

    fn peer_seen(&mut self, now: Instant, peer: Peer, trusted: bool, effects: &mut Vec<Effect>) {
        let issuer = peer.fingerprint;
        let serial = peer.presence.serial;
        // The datagram only advertises the serial; the statement itself is fetched over a link.
        if serial > 0 && trusted {
            effects.push(Effect::Announced { issuer, serial });
        }
        // A new statement changes which keys the peer approves. It may now approve this machine, so
        // an unlinked peer is worth dialling again.
        let new_serial = |record: &PeerRecord| {
            record
                .peer
                .as_ref()
                .is_some_and(|before| before.presence.serial != serial)
        };
        let again = trusted
            && self
                .table
                .get(&issuer)
                .is_some_and(|record| !record.is_linked() && new_serial(record));
        if again {
            effects.push(Effect::Feedback(LinkFeedback::Wanted(issuer)));
        }
        if trusted && let Some(name) = peer.presence.label.name.shown() {
            self.change_entry(now, issuer, |entry| entry.rename(Some(name)));
        }
        self.table.change(now, issuer, |record| {
            record.gone = None;
            // Anything that the peer reported over a link before it restarted is stale.
            let restarted = |before: &Peer| before.presence.boot != peer.presence.boot;
            if record.peer.as_ref().is_some_and(restarted) && !record.is_linked() {
                record.hello = None;
                record.load = None;
            }
            record.peer = Some(peer);
        });
        self.check_work_port(now, issuer, effects);
    }

    /// Requests a check of a linked peer's Work port, unless that address was already checked.
    fn check_work_port(&mut self, now: Instant, key: Fingerprint, effects: &mut Vec<Effect>) {
        let Some(record) = self.table.get(&key).filter(|record| record.is_linked()) else {
            return;
        };
        let Some(address) = record.work_address() else {
            return;
        };
        if record
            .checked
            .as_ref()
            .is_none_or(|(checked, _)| *checked != address)
        {
            self.table
                .change(now, key, |record| record.checked = Some((address, None)));
            effects.push(Effect::Check { key, address });
        }
    }

    fn handle_link_report(&mut self, now: Instant, report: LinkReport, effects: &mut Vec<Effect>) {
        match report {
            LinkReport::Linked {
                key,
                address,
                hello,
            } => {
                self.table
                    .change(now, key, |record| record.hello = Some((address, hello)));
                effects.push(Effect::Feedback(LinkFeedback::Linked(key)));
                self.greet(key, address, effects);
                // Keep the previous result until the new check finishes. Otherwise a peer behind
                // NAT would look usable after each new link, and a run would dial it forever.
                if let Some((address, _)) = self
                    .table
                    .get(&key)
                    .and_then(|record| record.checked.clone())
                {
                    effects.push(Effect::Check { key, address });
                }
            }
            LinkReport::Failed { key, hopeless } => {
                self.search.failed(now, key);
                if self.search.trusts(key) {
                    effects.push(Effect::LookUp(key));
                }
                effects.push(Effect::Feedback(LinkFeedback::DialFailed {
                    fingerprint: key,
                    hopeless,
                }));
            }
            LinkReport::Lost(key) => {
                self.table.change(now, key, |record| record.load = None);
                effects.push(Effect::Feedback(LinkFeedback::LinkLost(key)));
            }
            // Keep the current state during a dial, so that the last
            // failure stays visible. A peer behind a firewall is being dialled most of the time.
            LinkReport::Shown {
                key,
                view: LinkView::Dialling,
            } if self
                .table
                .get(&key)
                .is_some_and(PeerRecord::keeps_state_while_dialling) => {}
            LinkReport::Shown { key, view } => {
                // Restart the search here rather than on `Lost`, when the table still shows the
                // link and the search would therefore stop immediately.
                let was_linked = self.table.get(&key).is_some_and(PeerRecord::is_linked);
                if was_linked && !matches!(view, LinkView::Up { .. }) {
                    self.search.begin(now, key);
                }
                self.table.change(now, key, |record| {
                    record.has_refused = match view {
                        LinkView::Up { .. } => false,
                        LinkView::Down {
                            cause: LinkFailure::Distrust,
                            ..
                        } => true,
                        _ => record.has_refused,
                    };
                    record.link = (view != LinkView::None).then_some(view);
                });
                self.check_work_port(now, key, effects);
            }
            LinkReport::Hint { key, message } => self.hint_message(now, key, message, effects),
            LinkReport::DuplicateKey(host) => {
                effects.extend(self.duplicate_key.note(host).map(Effect::Warn));
            }
            LinkReport::Load { key, load } => {
                self.table
                    .change(now, key, |record| record.load = Some(load));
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

    const BOB: Fingerprint = Fingerprint([2; 32]);

    fn core() -> RegistryCore {
        RegistryCore::new(
            SUPPORTED_VERSIONS,
            OwnState {
                slots: 1,
                ..OwnState::default()
            },
            OwnHint::new(SigningKey::from_bytes(&[9; 32]), Hint::default()),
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
            uses_unicast: false,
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
        let record = core.table().get(&BOB).unwrap();
        assert!(record.hello.is_none() && record.load.is_none());
    }

    /// Regression: during the next dial its old statement counted again, and `peerd pair` said
    /// "Already paired".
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

    #[derive(Clone, Debug)]
    enum Step {
        Announce {
            boot: u64,
            serial: u64,
            trusted: bool,
            dial: bool,
        },
        Gone,
        PeerList {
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
            any::<bool>().prop_map(|listed| Step::PeerList { listed }),
            any::<bool>().prop_map(|up| Step::Link { up }),
            Just(Step::Lost),
        ];
        prop::collection::vec(step, 0..40)
    }

    proptest! {
        /// An untrusted peer is never dialled or asked for, and a peer is present if and only if it
        /// is linked or was announced since it last left.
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
                        (Input::Gone { key: BOB, why: GoneReason::Silent }, false)
                    }
                    Step::PeerList { listed } => {
                        known = known || listed;
                        announced = listed;
                        (Input::PeerList(if listed { vec![bob(0, 0)] } else { Vec::new() }), false)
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
