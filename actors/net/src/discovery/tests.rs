//! Tests with several peers on this machine, over real sockets on the loopback interface.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use actix::{Actor, Addr, Context, Handler};
use ed25519_dalek::SigningKey;
use flotilla_messages::datagram::DATAGRAM_SIZE;
use flotilla_messages::for_tests::reserved_udp_port;
use flotilla_messages::{Datagram, DatagramKind, Fingerprint, Label, MachineName, Presence};

use super::*;
use crate::membership::GoneReason;

const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A replacement for the owner of the links, which records the notices that it receives.
#[derive(Default)]
struct Registry(Vec<Notice>);

impl Actor for Registry {
    type Context = Context<Self>;
}

impl Handler<Notice> for Registry {
    type Result = ();

    fn handle(&mut self, notice: Notice, _: &mut Self::Context) {
        self.0.push(notice);
    }
}

struct Told;

impl Message for Told {
    type Result = Vec<Notice>;
}

impl Handler<Told> for Registry {
    type Result = Vec<Notice>;

    fn handle(&mut self, _: Told, _: &mut Self::Context) -> Self::Result {
        self.0.clone()
    }
}

struct Host {
    name: Fingerprint,
    discovery: Addr<Discovery>,
    registry: Addr<Registry>,
}

fn on_loopback(port: u16) -> Network {
    Network {
        port,
        interfaces: Interfaces::Only(vec!["lo".into()]),
        ..Network::default()
    }
}

fn key(seed: u8) -> SigningKey {
    SigningKey::from_bytes(&[seed; 32])
}

fn host(seed: u8, network: Network, static_peers: Vec<SocketAddr>) -> Host {
    let registry = Registry::default().start();
    let port = 9000 + u16::from(seed);
    let setup = DiscoverySetup {
        key: key(seed),
        announced: Announced {
            boot: 1,
            protocol: (1, 1),
            work_port: port,
            status_port: port + 100,
            name: MachineName::new("alpha"),
        },
        state: OwnState {
            slots: 4,
            ..OwnState::default()
        },
        network,
        static_peers,
        capacity: 64,
        seed: seed.into(),
        notices: registry.clone().recipient(),
    };
    let name = Fingerprint::from_key(&key(seed).verifying_key());
    Host {
        name,
        discovery: Discovery::start(setup).unwrap(),
        registry,
    }
}

impl Host {
    async fn peer_list(&self) -> PeerList {
        self.discovery.send(GetPeerList).await.unwrap()
    }

    /// Polls the peer list until the condition holds.
    async fn until(&self, what: &str, holds: impl Fn(&PeerList) -> bool) -> PeerList {
        let end = Instant::now() + TEST_TIMEOUT;
        loop {
            let peer_list = self.peer_list().await;
            if holds(&peer_list) {
                return peer_list;
            }
            assert!(Instant::now() < end, "not in time: {what}; {peer_list:?}");
            tokio::task::yield_now().await;
        }
    }
}

fn sees(peer_list: &PeerList, host: &Host) -> bool {
    peer_list
        .peers
        .iter()
        .any(|peer| peer.fingerprint == host.name)
}

fn announcement(seed: u8, sequence: u64) -> Vec<u8> {
    announcement_from(seed, sequence, 3)
}

fn announcement_from(seed: u8, sequence: u64, unicast_port: u16) -> Vec<u8> {
    let presence = Presence {
        boot: 1,
        sequence,
        interval: 5,
        protocol: (1, 1),
        work_port: 1,
        status_port: 2,
        unicast_port,
        jobs: 4,
        serial: 5,
        label: Label::default(),
    };
    presence.sign(DatagramKind::Announce, &key(seed))
}

#[actix_rt::test]
async fn several_peers_on_one_host_see_each_other_change_and_leave() {
    let port = reserved_udp_port();
    let hosts: Vec<Host> = (1..=3)
        .map(|seed| host(seed, on_loopback(port), Vec::new()))
        .collect();
    for one in &hosts {
        let others = || hosts.iter().filter(|other| other.name != one.name);
        let peer_list = one
            .until("all see all", |peer_list| {
                others().all(|other| sees(peer_list, other))
            })
            .await;
        assert!(!sees(&peer_list, one));
        let told = one.registry.send(Told).await.unwrap();
        let dials = |other: &Host| {
            told.iter()
                .filter(|n| matches!(n, Notice::Dial(peer) if peer.fingerprint == other.name))
                .count()
        };
        assert!(others().all(|other| dials(other) == 1), "{told:?}");
    }
    let [first, second, third] = &hosts[..] else {
        unreachable!()
    };
    first
        .discovery
        .send(OwnState {
            slots: 9,
            serial: 7,
            pairing: true,
        })
        .await
        .unwrap();
    let changed = |peer_list: &PeerList| {
        peer_list.peers.iter().any(|peer| {
            let label = Label {
                name: MachineName::new("alpha"),
                pairing: true,
            };
            let presence = &peer.presence;
            let seen = (presence.jobs, presence.serial, presence.label);
            peer.fingerprint == first.name && seen == (9, 7, label)
        })
    };
    second.until("the change is heard", changed).await;
    third.until("the change is heard", changed).await;
    first.discovery.send(StopDiscovery).await.unwrap();
    second
        .until("the first is gone", |peer_list| !sees(peer_list, first))
        .await;
    let told = second.registry.send(Told).await.unwrap();
    assert!(told.contains(&Notice::Gone {
        fingerprint: first.name,
        why: GoneReason::Goodbye
    }));
    assert!(sees(&second.peer_list().await, third));
}

#[actix_rt::test]
async fn forged_replayed_and_foreign_datagrams_are_ignored_and_counted() {
    let port = reserved_udp_port();
    let one = host(11, on_loopback(port), Vec::new());
    let stranger = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let own = SocketAddr::from((Ipv4Addr::LOCALHOST, one.peer_list().await.unicast_port));
    let mut forged = announcement(12, 1);
    forged[DATAGRAM_SIZE - 1] ^= 1;
    let mut altered = announcement(12, 1);
    altered[60] ^= 1;
    for bytes in [
        &forged[..],
        &altered,
        b"hello",
        &announcement(12, 1)[..100],
        &[0; 1500],
    ] {
        stranger.send_to(bytes, own).unwrap();
    }
    // Forged in this machine's name: it counts as an echo, because only the key it names is
    // compared.
    stranger.send_to(&announcement(11, 99), own).unwrap();
    let peer_list = one
        .until("all are read", |c| c.heard.forged + c.heard.malformed >= 5)
        .await;
    assert_eq!(
        (
            peer_list.heard.forged,
            peer_list.heard.malformed,
            peer_list.heard.good
        ),
        (2, 3, 0)
    );
    assert!(peer_list.peers.is_empty());
    // The daemon still works and accepts datagrams that are signed correctly. A replay has no
    // effect.
    for _ in 0..3 {
        stranger.send_to(&announcement(12, 7), own).unwrap();
        stranger.send_to(&announcement(12, 6), own).unwrap();
    }
    let peer_list = one
        .until("all are handled", |c| {
            c.counters.replayed + c.counters.duplicate == 5
        })
        .await;
    assert_eq!(peer_list.peers.len(), 1);
    assert_eq!(peer_list.peers[0].presence.sequence, 7);
}

/// Regression (amplification): with a forged source address, nobody can make a machine send more to
/// a victim than was sent to the host.
#[actix_rt::test]
async fn a_reply_is_never_larger_than_what_asked_for_it_and_noise_has_none() {
    let one = host(15, on_loopback(reserved_udp_port()), Vec::new());
    let own = SocketAddr::from((Ipv4Addr::LOCALHOST, one.peer_list().await.unicast_port));
    let bind = async || {
        tokio::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))
            .await
            .unwrap()
    };
    let noisy = bind().await;
    let stranger = bind().await;
    let port = |socket: &tokio::net::UdpSocket| socket.local_addr().unwrap().port();
    let mut forged = announcement_from(16, 1, port(&noisy));
    forged[DATAGRAM_SIZE - 1] ^= 1;
    let whole = announcement_from(16, 1, port(&noisy));
    let long = [&whole[..], &[0]].concat();
    for bytes in [
        &b""[..],
        b"FLTD",
        &whole[..DATAGRAM_SIZE - 1],
        &long,
        &forged,
        &[0; 1200],
    ] {
        noisy.send_to(bytes, own).await.unwrap();
    }
    one.until("the noise is read", |c| {
        c.heard.forged + c.heard.malformed == 6
    })
    .await;
    // The membership core decides how many replies are sent; its tests cover that.
    stranger
        .send_to(&announcement_from(17, 1, port(&stranger)), own)
        .await
        .unwrap();
    let mut buffer = [0; 2000];
    let reply = tokio::time::timeout(TEST_TIMEOUT, stranger.recv(&mut buffer)).await;
    let length = reply.expect("a reply in time").unwrap();
    assert!(
        length <= DATAGRAM_SIZE,
        "{length} bytes for {DATAGRAM_SIZE}"
    );
    let reply = Datagram::open(&buffer[..length]).unwrap();
    assert_eq!(
        (reply.kind, reply.fingerprint),
        (DatagramKind::Reply, one.name)
    );
    assert!(noisy.try_recv(&mut buffer).is_err(), "an answer to noise");
}

#[actix_rt::test]
async fn peers_without_a_common_group_find_each_other_by_a_static_address() {
    // Different ports simulate a network without multicast and broadcast.
    let here = reserved_udp_port();
    let there = reserved_udp_port();
    let other = host(21, on_loopback(there), Vec::new());
    let one = host(
        22,
        on_loopback(here),
        vec![SocketAddr::from((Ipv4Addr::LOCALHOST, there))],
    );
    other
        .until("it is told", |peer_list| sees(peer_list, &one))
        .await;
    one.until("it is answered", |peer_list| sees(peer_list, &other))
        .await;
    one.discovery.send(StopDiscovery).await.unwrap();
    other
        .until("it is told of the end", |peer_list| !sees(peer_list, &one))
        .await;
}

#[actix_rt::test]
async fn a_missing_interface_is_not_an_error() {
    let network = Network {
        interfaces: Interfaces::Only(vec!["none0".into()]),
        ..on_loopback(reserved_udp_port())
    };
    let one = host(31, network, Vec::new());
    let stranger = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let own = SocketAddr::from((Ipv4Addr::LOCALHOST, one.peer_list().await.unicast_port));
    stranger.send_to(&announcement(32, 1), own).unwrap();
    one.until("it hears all the same", |peer_list| {
        peer_list.peers.len() == 1
    })
    .await;
}

#[actix_rt::test]
async fn a_flood_half_of_it_forged_delays_nothing_on_the_arbiter() {
    let one = host(41, on_loopback(reserved_udp_port()), Vec::new());
    let own = SocketAddr::from((Ipv4Addr::LOCALHOST, one.peer_list().await.unicast_port));
    let flood = std::thread::spawn(move || {
        let stranger = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let good: Vec<_> = (50..82).map(|seed| announcement(seed, 1)).collect();
        let start = Instant::now();
        // Ten thousand datagrams a second, for one second.
        for round in 0..10_000_u16 {
            while start.elapsed() < Duration::from_micros(100) * round.into() {
                std::thread::yield_now();
            }
            let round = usize::from(round);
            let mut bytes = good[round % good.len()].clone();
            if round % 2 == 0 {
                bytes[DATAGRAM_SIZE - 1] ^= 1;
            }
            stranger.send_to(&bytes, own).unwrap();
        }
    });
    let mut longest = Duration::ZERO;
    let mut peer_list = one.peer_list().await;
    while !flood.is_finished() || peer_list.heard.good == 0 {
        let before = Instant::now();
        actix_rt::time::sleep(Duration::from_millis(1)).await;
        peer_list = one.peer_list().await;
        longest = longest.max(before.elapsed());
    }
    flood.join().unwrap();
    println!("longest pause {longest:?}; {:?}", peer_list.heard);
    assert!(longest < Duration::from_secs(1), "{longest:?}");
}
