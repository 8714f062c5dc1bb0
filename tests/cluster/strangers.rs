//! Messages from untrusted machines, messages that impersonate a peer, and connections that do not
//! speak a port's protocol.

use std::net::{SocketAddr, UdpSocket};
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use ed25519_dalek::SigningKey;
use flotilla_messages::port::status::StatusMessage;
use flotilla_messages::statement::{LIFETIME, TrustStatement};
use flotilla_messages::wire::PROTOCOL_VERSION;
use flotilla_messages::{DatagramKind, Fingerprint, SenderPresence};
use serde_bytes::ByteBuf;
use std::collections::BTreeMap;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::harness::{Cluster, PATIENCE, Polls};
use crate::visitor::{Visitor, name, stranger};

fn now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs()
}

fn approving(key: &SigningKey, serial: u64, issued: u64, whom: Fingerprint) -> Vec<u8> {
    let statement = TrustStatement::new(key.verifying_key(), serial, issued, [whom])
        .sign(key)
        .unwrap();
    statement.bytes().to_vec()
}

fn call(cluster: &Cluster, key: &SigningKey) -> Visitor<StatusMessage> {
    Visitor::call(
        key,
        cluster.peers[0].fingerprint,
        cluster.daemon(0).addresses().status,
    )
}

/// Returns the files of the first peer, without its address book and the temporary file of that.
/// The daemon writes the book in the background, whenever it learns more of a friend.
fn stored(cluster: &Cluster) -> [BTreeMap<String, Vec<u8>>; 3] {
    ["data", "trusted", "barred"].map(|directory| {
        let mut files = cluster.peers[0].files(directory);
        files.retain(|name, _| !name.contains("addresses.json") && !name.starts_with('.'));
        files
    })
}

/// Checks that the address book of the first peer has nothing but the true port of the second.
fn assert_only_the_friend_has_addresses(cluster: &Cluster) {
    for (key, entry) in cluster.peers[0].home().address_book() {
        assert_eq!(key, cluster.peers[1].fingerprint);
        for address in entry.reached.iter().chain(&entry.hinted) {
            assert_eq!(address.port(), cluster.daemon(1).addresses().status.port());
        }
    }
}

#[actix_rt::test]
async fn a_stranger_that_trusts_this_machine_is_shown_and_nothing_is_written() {
    let cluster = Cluster::start(1).await;
    let before = cluster.peers[0].files("trusted");
    let key = stranger(5);
    let own = cluster.peers[0].fingerprint;
    let mut visitor = call(&cluster, &key);
    visitor.up().await;
    visitor
        .say(StatusMessage::TrustYouNow(ByteBuf::from(approving(
            &key,
            1,
            now(),
            own,
        ))))
        .await;
    let end = visitor.end().await.to_string();
    assert!(end.contains("key not trusted"), "{end}");
    let mut polls = Polls::new();
    let shown = loop {
        let shown = cluster.shown(0).await.peers;
        if let Some(shown) = shown
            .into_iter()
            .find(|peer| peer.fingerprint == name(&key))
        {
            break shown;
        }
        assert!(polls.next().await, "it is not shown");
    };
    assert_eq!((shown.trusts_me, shown.chain), (vec![own], Vec::new()));
    assert!(shown.obstacle.unwrap().contains("not trusted"));
    assert_eq!(cluster.peers[0].files("trusted"), before);
    // The stranger's key is known now, so it can be approved by its fingerprint.
    let mut client = cluster.client(0).await;
    let question = flotilla_messages::port::local::DaemonRequest::ApproveKnown { key: name(&key) };
    client.ask(question).await.unwrap();
    assert_eq!(
        cluster.peers[0].files("trusted").len(),
        before.len() + 2,
        "its key and its statement"
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn unknown_keys_that_crowd_the_status_port_keep_no_trusted_one_out() {
    let cluster = Cluster::start_with(2, |_, settings| settings.quotas.strangers = 2).await;
    let mut crowd = Vec::new();
    for seed in 10..20 {
        let mut visitor = call(&cluster, &stranger(seed));
        visitor.up().await;
        crowd.push(visitor);
    }
    for visitor in &mut crowd[..8] {
        assert!(
            !visitor.end().await.is_graceful(),
            "it is evicted before its time is over"
        );
    }
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn unsigned_statements_and_those_of_strangers_change_nothing() {
    let mut cluster = Cluster::new(2);
    cluster.up(0).await;
    cluster.approve(0, 1).await;
    let own = cluster.peers[0].fingerprint;
    let friend = cluster.peers[1].identity();
    let outsider = stranger(6);
    let before = cluster.peers[0].files("trusted");
    // A statement in the friend's name that somebody else has signed.
    let real = approving(friend.signing_key(), 9, now(), own);
    let mut forged = real.clone();
    let other = approving(&outsider, 9, now(), own);
    let signature = real.len() - 64;
    forged[signature..].copy_from_slice(&other[signature..]);
    let mut cut = real.clone();
    cut.truncate(real.len() - 1);
    let expired = approving(friend.signing_key(), 9, now() - 2 * LIFETIME, own);
    // A stranger's statement that does not trust this machine.
    let useless = approving(&outsider, 1, now(), name(&stranger(7)));
    let messages = [
        StatusMessage::Statement(ByteBuf::from(forged)),
        StatusMessage::Statement(ByteBuf::from(cut)),
        StatusMessage::TrustYouNow(ByteBuf::from(expired)),
        StatusMessage::Statement(ByteBuf::from(useless)),
        StatusMessage::TrustYouNow(ByteBuf::from(Vec::new())),
    ];
    // The friend itself sends all of them over one link.
    let mut visitor = call(&cluster, friend.signing_key());
    visitor.up().await;
    for message in &messages {
        visitor.say(message.clone()).await;
    }
    // The answer comes once everything before was handled.
    visitor.say(StatusMessage::Want(vec![own])).await;
    loop {
        if let StatusMessage::Statement(_) = visitor.message().await {
            break;
        }
    }
    assert_eq!(cluster.peers[0].files("trusted"), before);
    // Strangers send one of them each, over separate links.
    for (seed, message) in (30..).zip(messages) {
        let mut visitor = call(&cluster, &stranger(seed));
        visitor.up().await;
        visitor.say(message).await;
        let end = visitor.end().await.to_string();
        assert!(end.contains("key not trusted"), "{end}");
    }
    let known = cluster.shown(0).await.peers.len();
    assert_eq!((cluster.peers[0].files("trusted"), known), (before, 1));
    // A valid statement of the friend counts.
    visitor
        .say(StatusMessage::TrustYouNow(ByteBuf::from(real.clone())))
        .await;
    cluster
        .until("said", 0, 1, |view| view.trusts_me == [own])
        .await;
    let statement = format!("{}.statement", cluster.peers[1].fingerprint);
    assert_eq!(cluster.peers[0].files("trusted")[&statement], real);
    // A statement with a lower serial does not replace it.
    let lower = approving(friend.signing_key(), 8, now(), name(&stranger(7)));
    visitor
        .say(StatusMessage::TrustYouNow(ByteBuf::from(lower)))
        .await;
    visitor.say(StatusMessage::Want(vec![own])).await;
    loop {
        if let StatusMessage::Statement(_) = visitor.message().await {
            break;
        }
    }
    assert_eq!(cluster.peers[0].files("trusted")[&statement], real);
    cluster.end().await;
}

#[actix_rt::test]
async fn replayed_and_forged_datagrams_change_nothing() {
    let cluster = Cluster::start(2).await;
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    let seen = cluster
        .until("heard", 0, 1, |view| view.heard.is_some())
        .await;
    let before = stored(&cluster);
    let heard = cluster.shown(0).await.discovery.unwrap();
    let presence = SenderPresence {
        boot: 1,
        sequence: 1,
        interval: 5,
        protocol: PROTOCOL_VERSION,
        work_port: 1,
        status_port: 1,
        unicast_port: 1,
        jobs: 99,
        serial: 1,
        label: Default::default(),
    };
    let key = cluster.peers[1].identity();
    let socket = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    let to = (
        "127.0.0.1",
        cluster.daemon(0).addresses().discovery.unwrap(),
    );
    // Datagrams of an earlier boot, as somebody may have recorded them.
    for kind in [
        DatagramKind::Announce,
        DatagramKind::Reply,
        DatagramKind::Goodbye,
    ] {
        socket
            .send_to(&presence.sign(kind, key.signing_key()), to)
            .unwrap();
    }
    // A datagram of a later boot, but altered.
    let later = SenderPresence {
        boot: u64::MAX,
        ..presence
    };
    let mut forged = later.sign(DatagramKind::Goodbye, key.signing_key());
    *forged.last_mut().unwrap() ^= 1;
    socket.send_to(&forged, to).unwrap();
    socket.send_to(b"something else", to).unwrap();
    let mut polls = Polls::new();
    loop {
        let now = cluster.shown(0).await.discovery.unwrap();
        let counted = now.replayed >= heard.replayed + 3;
        if counted && now.forged > heard.forged && now.malformed > heard.malformed {
            break;
        }
        assert!(polls.next().await, "{now:?} after {heard:?}");
    }
    let after = cluster.view(0, 1).await.unwrap();
    assert_eq!(
        (after.address, after.jobs, after.obstacle),
        (seen.address, seen.jobs, None)
    );
    assert_eq!(stored(&cluster), before);
    assert_only_the_friend_has_addresses(&cluster);
    cluster.end().await;
}

/// Number of connections that do not complete their handshake.
const HALF_OPEN: usize = 100;

/// Sends these bytes and waits until the other side has closed.
async fn throw(port: SocketAddr, bytes: &[u8]) {
    let mut stream = TcpStream::connect(port).await.unwrap();
    // The other side may close before it has read everything.
    let _ = stream.write_all(bytes).await;
    let mut scrap = Vec::new();
    let _ = timeout(PATIENCE, stream.read_to_end(&mut scrap))
        .await
        .expect("closed in time");
}

/// Tries ordinary TLS with `openssl`.
async fn openssl(port: SocketAddr) {
    let mut command = Command::new("openssl");
    command
        .args(["s_client", "-tls1_3", "-connect", &port.to_string()])
        .stdin(Stdio::null());
    let running = tokio::task::spawn_blocking(move || command.output());
    let output = running.await.unwrap().unwrap();
    assert!(!output.status.success(), "openssl got a connection");
}

#[actix_rt::test]
#[ignore = "needs openssl"]
async fn every_port_refuses_and_records_other_protocols_and_keeps_serving() {
    let cluster = Cluster::start(2).await;
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    let mut polls = Polls::new();
    // The friend's statement takes effect a moment before it is on disk under its name.
    while !cluster.peers[0]
        .files("trusted")
        .contains_key(&format!("{}.statement", cluster.peers[1].fingerprint))
    {
        assert!(polls.next().await, "its friend's statement is not on disk");
    }
    let before = stored(&cluster);
    let at = cluster.daemon(0).addresses();
    let ports = [at.work, at.status];
    for port in ports {
        throw(port, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await;
        // A frame that claims 4 GiB, without TLS around it.
        throw(port, b"\xff\xff\xff\xff\xff\xff").await;
        // A TLS record of the maximum size that contains noise.
        throw(
            port,
            &[&b"\x16\x03\x01\x40\x00"[..], &[0xa5; 16 << 10]].concat(),
        )
        .await;
        openssl(port).await;
    }
    let mut silent = Vec::new();
    for port in ports {
        for _ in 0..HALF_OPEN {
            let mut stream = TcpStream::connect(port).await.unwrap();
            // The beginning of a TLS record. Somebody who sends nothing at all only checks whether
            // the port answers. The connection may have been refused already.
            let _ = stream.write_all(b"\x16").await;
            silent.push(stream);
        }
    }
    // Links that are up are not affected.
    assert!(cluster.view(0, 1).await.unwrap().obstacle.is_none());
    // Merely closing a connection during the handshake would not be recorded.
    for stream in &mut silent {
        let _ = stream.write_all(&[0xff; 8]).await;
    }
    let mut polls = Polls::new();
    let mut client = cluster.client(0).await;
    let tcp = loop {
        let tcp = client.overview().await.unwrap().ports.split_off(1);
        if tcp.iter().all(|port| port.refused >= 3 + HALF_OPEN as u64) {
            break tcp;
        }
        assert!(polls.next().await, "{tcp:#?}");
    };
    for port in &tcp {
        assert!(port.refusals.len() <= 32, "{port:#?}");
        assert!(
            port.refusals
                .iter()
                .any(|refusal| refusal.reason.contains("TLS")),
            "{port:#?}"
        );
    }
    assert!(stored(&cluster) == before, "something was written");
    assert_only_the_friend_has_addresses(&cluster);
    cluster.end().await;
}
