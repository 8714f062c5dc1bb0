//! Tests of the search for peers, with hints that are genuine, forged, stale or hostile.

use std::time::Duration;

use crate::discovery::AnnouncedState;
use ed25519_dalek::SigningKey;
use flotilla_messages::hint::AddressHint;
use flotilla_messages::port::local::LinkView;
use flotilla_messages::wire::{Hello, PROTOCOL_VERSION};
use flotilla_net::trust::TrustDecision;

use super::*;
use crate::registry::core::tests::announcement;
use crate::registry::search::HOST_COOLDOWN;
use crate::registry::{Input, OwnAddressHint, TICK};
use crate::status::LinkChange;

/// The neighbor that brings hints.
const BOB: u8 = 2;
const CARL: u8 = 3;

fn secret(machine: u8) -> SigningKey {
    SigningKey::from_bytes(&[machine; 32])
}

fn key(machine: u8) -> Fingerprint {
    Fingerprint::from_key(&secret(machine).verifying_key())
}

fn at(host: u8) -> SocketAddr {
    ([10, 0, 0, host], 9994).into()
}

fn hint(serial: u64, host: u8) -> AddressHint {
    AddressHint {
        serial,
        work_port: 9992,
        status_port: 9994,
        hosts: vec![at(host).ip()],
        ..AddressHint::default()
    }
}

/// The registry of the machine with the number 1.
struct Registry {
    core: RegistryCore,
    now: Instant,
}

impl Registry {
    fn new(trusted: impl IntoIterator<Item = u8>, book: AddressBook) -> Self {
        let own = OwnAddressHint::new(secret(1), hint(1, 1));
        let core = RegistryCore::new(PROTOCOL_VERSION, AnnouncedState::new(1), own);
        let mut registry = Self {
            core,
            now: Instant::now(),
        };
        let trusted = trusted.into_iter().map(key).collect();
        registry.handle(Input::Restore { trusted, book });
        registry
    }

    fn handle(&mut self, input: Input) -> Vec<Effect> {
        let mut effects = Vec::new();
        self.core.handle(self.now, input, &mut effects);
        effects
    }

    fn told(&mut self, message: HintMessage) -> Vec<Effect> {
        self.handle(Input::Link(LinkChange::Hint {
            key: key(BOB),
            message,
        }))
    }

    fn hinted(&mut self, hint: SignedAddressHint) {
        self.told(HintMessage::Hints(vec![hint]));
    }

    fn link_to_bob(&mut self, address: SocketAddr) {
        self.link_to_boot_of_bob(address, 1);
    }

    fn link_to_boot_of_bob(&mut self, address: SocketAddr, boot: u64) {
        let key = key(BOB);
        let hello = Hello {
            boot: Some(boot),
            ..Hello::for_this_build(4)
        };
        self.handle(Input::Link(LinkChange::Linked {
            key,
            address,
            hello,
        }));
        let view = LinkView::Up { suspected: false };
        self.handle(Input::Link(LinkChange::Shown { key, view }));
    }

    fn unlink_bob(&mut self) {
        let (key, view) = (key(BOB), LinkView::None);
        self.handle(Input::Link(LinkChange::Shown { key, view }));
    }

    fn work_port_of_bob(&self) -> Option<u16> {
        let bob = self.core.table().get(&key(BOB))?;
        Some(bob.work_address()?.port())
    }

    /// Lets a tick pass, in which all dials fail. Returns the addresses that were dialed.
    fn tick(&mut self) -> Vec<SocketAddr> {
        self.now += TICK;
        let mut dialed = Vec::new();
        for effect in self.handle(Input::Tick) {
            if let Effect::Dial { key, addresses } = effect {
                dialed.extend(addresses);
                self.handle(Input::Link(LinkChange::Failed(key)));
            }
        }
        dialed
    }

    fn ticks(&mut self, time: Duration) -> Vec<SocketAddr> {
        (0..time.as_secs()).flat_map(|_| self.tick()).collect()
    }
}

#[test]
fn a_link_is_enough_to_use_a_peer_and_to_find_it_after_a_restart() {
    let mut registry = Registry::new([BOB], AddressBook::new());
    registry.link_to_bob("10.0.0.7:40000".parse().unwrap());
    registry.hinted(hint(5, 2).sign(&secret(BOB)));
    let seen = registry.core.table().get(&key(BOB)).unwrap();
    assert_eq!(seen.work_address(), "10.0.0.7:9992".parse().ok());
    assert_eq!(registry.tick(), []);

    let book = registry.core.take_changed_book().unwrap();
    assert_eq!(registry.core.take_changed_book(), None);
    assert_eq!(Registry::new([BOB], book.clone()).tick(), [at(7), at(2)]);
    assert_eq!(
        Registry::new([], book).tick(),
        [],
        "it is no longer trusted"
    );
}

/// Regression: the link could come up before the new datagram and hint had arrived, and the peer
/// then counted as usable at its old port.
#[test]
fn a_restarted_peer_has_no_work_port_until_it_names_one() {
    let mut registry = Registry::new([BOB], AddressBook::new());
    registry.handle(Input::Heard(announcement(key(BOB), 100, 1)));
    registry.link_to_boot_of_bob(at(2), 100);
    registry.hinted(hint(100, 2).sign(&secret(BOB)));
    registry.unlink_bob();
    registry.link_to_boot_of_bob(at(2), 200);
    assert_eq!(registry.work_port_of_bob(), None);

    let mut moved = hint(200, 2);
    moved.work_port = 7000;
    registry.hinted(moved.sign(&secret(BOB)));
    assert_eq!(registry.work_port_of_bob(), Some(7000));
    registry.unlink_bob();
    registry.link_to_boot_of_bob(at(2), 200);
    assert_eq!(registry.work_port_of_bob(), Some(7000), "no restart");
}

/// When one of two daemons with the same key leaves, the other's link is reported again, but no
/// hint follows.
#[test]
fn falling_back_to_another_link_keeps_the_work_port() {
    let mut registry = Registry::new([BOB], AddressBook::new());
    registry.link_to_boot_of_bob(at(2), 100);
    registry.hinted(hint(100, 2).sign(&secret(BOB)));
    registry.link_to_boot_of_bob(at(3), 200);
    assert_eq!(registry.work_port_of_bob(), Some(9992));
}

#[test]
fn only_the_latest_genuine_hint_of_a_trusted_key_is_dialed_and_passed_on() {
    let mut registry = Registry::new([BOB, CARL], AddressBook::new());
    let genuine = hint(5, 3).sign(&secret(CARL));
    let mut forged = hint(6, 3).sign(&secret(CARL));
    forged.hint.hosts = vec![at(66).ip()];
    for hint in [
        genuine.clone(),
        forged,
        hint(4, 67).sign(&secret(CARL)),
        hint(9, 68).sign(&secret(9)),
    ] {
        registry.hinted(hint);
    }
    assert_eq!(registry.tick(), [at(3)]);

    let want = |serial| {
        HintMessage::Want(
            [CARL, 9]
                .map(|it| IssuerSerial {
                    issuer: key(it),
                    serial,
                })
                .into(),
        )
    };
    let answer = Effect::Tell(key(BOB), HintMessage::Hints(vec![genuine]));
    assert_eq!(registry.told(want(4)), [answer]);
    assert_eq!(registry.told(want(5)), []);
    registry.handle(Input::Decision(TrustDecision::Distrusted(key(CARL))));
    assert_eq!(registry.told(want(4)), []);
    assert_eq!(registry.ticks(Duration::from_secs(100)), []);
}

#[test]
fn made_up_keys_whose_hints_all_name_one_victim_cannot_flood_it() {
    let made_up = 10..60;
    let mut registry = Registry::new(made_up.clone(), AddressBook::new());
    let mut dials = 0;
    for serial in 1..=4 * HOST_COOLDOWN.as_secs() {
        for machine in made_up.clone() {
            let status_port = 1000 + u16::from(machine);
            registry.hinted(
                AddressHint {
                    status_port,
                    ..hint(serial, 99)
                }
                .sign(&secret(machine)),
            );
        }
        dials += registry.tick().len();
    }
    assert_eq!(dials, 4);
}

#[test]
fn a_machine_that_is_off_is_dialed_once_a_minute_and_a_new_address_at_once() {
    let mut registry = Registry::new([CARL], AddressBook::new());
    registry.handle(Input::Located(key(CARL), at(3)));
    registry.ticks(Duration::from_secs(100));
    assert_eq!(registry.ticks(Duration::from_mins(10)).len(), 10);
    registry.hinted(hint(5, 4).sign(&secret(CARL)));
    assert_eq!(registry.tick(), [at(3), at(4)]);
}

#[test]
fn the_own_hint_has_the_address_at_which_a_neighbor_sees_this_machine() {
    let mut registry = Registry::new([BOB], AddressBook::new());
    registry.link_to_bob(at(2));
    registry.told(HintMessage::SeenAt(at(200).ip()));
    let renewed = AddressHint {
        hosts: vec![at(200).ip(), at(1).ip()],
        ..hint(2, 1)
    };
    let told = Effect::Tell(key(BOB), HintMessage::Hints(vec![renewed.sign(&secret(1))]));
    assert_eq!(registry.handle(Input::Tick), [told]);
    assert_eq!(registry.handle(Input::Tick), []);
}

/// Regression, of the simulator: a tick between the two reports of a lost link ended the search.
#[test]
fn a_lost_peer_is_dialed_and_its_closed_work_port_is_remembered() {
    let mut registry = Registry::new([BOB], AddressBook::new());
    registry.link_to_bob(at(BOB));
    registry.hinted(hint(1, BOB).sign(&secret(BOB)));
    let address = SocketAddr::new(at(BOB).ip(), 9992);
    let key = key(BOB);
    let failure = Some("no answer".to_owned());
    registry.handle(Input::Checked {
        key,
        address,
        failure: failure.clone(),
    });
    registry.handle(Input::Link(LinkChange::Lost(key)));
    registry.tick();
    let view = LinkView::None;
    registry.handle(Input::Link(LinkChange::Shown { key, view }));
    assert_eq!(registry.tick(), [at(BOB)]);

    registry.link_to_bob(at(BOB));
    let checked = &registry.core.table.get(&key).unwrap().checked;
    assert_eq!(*checked, Some((address, failure)));
}

#[test]
fn a_missing_peer_is_dialed_at_once_when_this_machines_addresses_change() {
    let mut registry = Registry::new([CARL], AddressBook::default());
    registry.handle(Input::Located(key(CARL), at(3)));
    registry.handle(Input::Interfaces(vec![at(1).ip()]));
    for _ in 0..7 {
        while registry.tick().is_empty() {}
    }
    registry.handle(Input::Interfaces(vec![at(1).ip()]));
    assert_eq!(registry.tick(), []);
    registry.handle(Input::Interfaces(vec![at(9).ip()]));
    assert_eq!(registry.tick(), [at(3)]);
}
