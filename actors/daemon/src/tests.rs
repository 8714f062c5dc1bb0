//! The lifecycle of one daemon. How daemons interact is tested in clusters.

use std::assert_matches;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant};

use crate::discovery::{DiscoveryNetwork, InterfaceSelection};
use actix::Actor;
use ed25519_dalek::SigningKey;
use flotilla_messages::Fingerprint;
use flotilla_messages::statement::{SignedStatement, TrustStatement};
use flotilla_net::trust::identity::HomeDir;
use flotilla_net::trust::{
    GetStatements, GetTrustSnapshot, StopTrustStore, TrustCommand, TrustInput,
};
use flotilla_os::unix_seconds;
use flotilla_runtime::DeathWatch;
use serde_bytes::ByteBuf;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};

use super::{Daemon, DaemonEvent, Settings, StartError};
use crate::registry::GetPeers;

/// Longer than anything takes here.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

fn home() -> (TempDir, HomeDir) {
    let dir = tempfile::tempdir().unwrap();
    let home = HomeDir::at(dir.path());
    home.setup().unwrap();
    (dir, home)
}

fn alone() -> Settings {
    let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    Settings {
        work: anywhere,
        status: anywhere,
        discovery: None,
        ..Settings::default()
    }
}

#[actix_rt::test]
async fn a_port_that_is_taken_is_named_and_nothing_is_left_running() {
    let (_dir, home) = home();
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = taken.local_addr().unwrap();
    let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let status = free.local_addr().unwrap();
    drop(free);
    let settings = Settings {
        status,
        work: address,
        ..alone()
    };
    let error = Daemon::start(&home, settings.clone()).await.err().unwrap();
    let StartError::Port {
        port: "Work",
        address: named,
        ..
    } = &error
    else {
        panic!("{error}")
    };
    assert_eq!(*named, address);
    assert!(
        error
            .to_string()
            .starts_with(&format!("cannot listen on {address} (Work port): "))
    );
    // The failed start had already opened the Status port. The port is free as soon as the task of
    // its listener has ended.
    drop(taken);
    let again = async {
        loop {
            match Daemon::start(&home, settings.clone()).await {
                Ok(daemon) => return daemon,
                Err(StartError::Port { port: "Status", .. }) => tokio::task::yield_now().await,
                Err(error) => panic!("{error}"),
            }
        }
    };
    let daemon = tokio::time::timeout(TEST_TIMEOUT, again).await.unwrap();
    assert_eq!(
        (daemon.addresses().status, daemon.addresses().work),
        (status, address)
    );
    daemon.stop("done").await;
}

#[actix_rt::test]
async fn without_an_identity_nothing_starts() {
    let dir = tempfile::tempdir().unwrap();
    let error = Daemon::start(&HomeDir::at(dir.path()), alone())
        .await
        .err()
        .unwrap();
    assert_matches!(error, StartError::Home(_));
}

#[actix_rt::test]
async fn a_stopped_daemon_has_closed_its_ports_and_can_be_started_on_them_again() {
    let (_dir, home) = home();
    let mut settings = alone();
    for _ in 0..3 {
        let daemon = Daemon::start(&home, settings.clone()).await.unwrap();
        let addresses = daemon.addresses();
        let ports = [addresses.work, addresses.status];
        settings.work = ports[0];
        settings.status = ports[1];
        for port in ports {
            TcpStream::connect(port).await.unwrap();
        }
        daemon.stop("done").await;
        for port in ports {
            assert!(
                TcpStream::connect(port).await.is_err(),
                "{port} is still open"
            );
        }
    }
}

#[actix_rt::test]
async fn all_addresses_of_both_families_are_listened_at() {
    let (_dir, home) = home();
    let any = SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0));
    let daemon = Daemon::start(
        &home,
        Settings {
            work: any,
            status: any,
            ..alone()
        },
    )
    .await
    .unwrap();
    let port = daemon.addresses().status.port();
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))
        .await
        .unwrap();
    daemon.stop("done").await;
}

#[actix_rt::test]
async fn the_death_of_an_actor_is_the_end_of_the_daemon() {
    let (_dir, home) = home();
    let mut daemon = Daemon::start(&home, alone()).await.unwrap();
    daemon.trust().send(StopTrustStore).await.unwrap();
    assert_eq!(daemon.next_event().await, DaemonEvent::Died("TrustStore"));
    // Until the daemon has ended, no key is trusted, and requests are answered.
    assert!(
        daemon
            .registry()
            .send(GetPeers)
            .await
            .unwrap()
            .trust_snapshot
            .keys
            .is_empty()
    );
    assert!(daemon.trust().send(GetTrustSnapshot).await.is_err());
    daemon.stop("done").await;
}

#[actix_rt::test]
async fn each_start_has_a_higher_number_and_discovery_has_a_port_of_its_own() {
    let (_dir, home) = home();
    let network = DiscoveryNetwork {
        port: 0,
        interfaces: InterfaceSelection::Only(Vec::new()),
        ..DiscoveryNetwork::default()
    };
    let udp = super::UdpSettings {
        network,
        ..super::UdpSettings::default()
    };
    let mut last = 0;
    for _ in 0..2 {
        let settings = Settings {
            discovery: Some(udp.clone()),
            ..alone()
        };
        let daemon = Daemon::start(&home, settings).await.unwrap();
        assert!(daemon.addresses().discovery.is_some_and(|port| port > 0));
        let text = std::fs::read_to_string(home.path().join("data/boot")).unwrap();
        let boot: u64 = text.trim().parse().unwrap();
        assert!(boot > last, "{boot} after {last}");
        last = boot;
        daemon.stop("done").await;
    }
}

/// Dies at once, because the test drops its address.
struct Mortal(#[allow(dead_code, reason = "held until it dies")] DeathWatch<DaemonEvent>);

impl Actor for Mortal {
    type Context = actix::Context<Self>;
}

#[actix_rt::test]
async fn the_actor_that_died_is_named() {
    let (sender, mut ended) = tokio::sync::mpsc::unbounded_channel();
    let watch = DeathWatch::new("Mortal", sender);
    watch.send(DaemonEvent::ShutdownRequested);
    drop(Mortal(watch).start());
    assert_eq!(ended.recv().await, Some(DaemonEvent::ShutdownRequested));
    assert_eq!(ended.recv().await, Some(DaemonEvent::Died("Mortal")));
}

#[actix_rt::test]
async fn a_trusted_key_that_makes_statement_upon_statement_does_not_keep_the_disk_busy() {
    let (_dir, home) = home();
    let daemon = Daemon::start(&home, alone()).await.unwrap();
    let key = SigningKey::from_bytes(&[7; 32]);
    let issuer = Fingerprint::from_key(&key.verifying_key());
    daemon
        .trust()
        .send(TrustCommand::Approve(key.verifying_key().to_bytes()))
        .await
        .unwrap()
        .unwrap();
    let started = Instant::now();
    let mut accepted = 0;
    for serial in 1..=300 {
        let statement = TrustStatement::new(key.verifying_key(), serial, unix_seconds(), [])
            .sign(&key)
            .unwrap();
        let bytes = ByteBuf::from(statement.bytes());
        daemon
            .trust()
            .send(TrustInput::Statement {
                from: issuer,
                bytes,
            })
            .await
            .unwrap();
        let kept = daemon
            .trust()
            .send(GetStatements(vec![issuer]))
            .await
            .unwrap();
        if SignedStatement::open(&kept[0]).unwrap().content().serial == serial {
            accepted += 1;
        }
    }
    // 64 are accepted at once, and then one per second.
    let allowed = 64 + started.elapsed().as_secs();
    assert!(
        (64..=allowed).contains(&accepted),
        "{accepted} of {allowed}"
    );
    daemon.stop("done").await;
}
