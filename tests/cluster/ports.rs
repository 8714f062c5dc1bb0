//! What each of a daemon's TCP ports does with connections that do not speak its protocol.

use std::net::SocketAddr;
use std::process::{Command, Stdio};

use flotilla_messages::for_tests::skipped;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::harness::{Cluster, PATIENCE, Polls};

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

/// Tries ordinary TLS with `openssl`. Returns false if that program is missing.
async fn openssl(port: SocketAddr) -> bool {
    let mut command = Command::new("openssl");
    command
        .args(["s_client", "-tls1_3", "-connect", &port.to_string()])
        .stdin(Stdio::null());
    let Ok(output) = tokio::task::spawn_blocking(move || command.output())
        .await
        .unwrap()
    else {
        return false;
    };
    assert!(!output.status.success(), "openssl got a connection");
    true
}

#[actix_rt::test]
async fn every_port_refuses_and_records_other_protocols_and_keeps_serving() {
    let cluster = Cluster::start(2).await;
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    let files = || ["data", "trusted", "barred"].map(|directory| cluster.peers[0].files(directory));
    let mut polls = Polls::new();
    // The friend's statement takes effect a moment before it is on disk under its name.
    while !files()[1].contains_key(&format!("{}.statement", cluster.peers[1].fingerprint)) {
        assert!(polls.next().await, "its friend's statement is not on disk");
    }
    let before = files();
    let at = cluster.daemon(0).addresses();
    let ports = [at.local.unwrap(), at.work, at.status];
    let mut with_openssl = true;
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
        with_openssl &= openssl(port).await;
    }
    if !with_openssl {
        skipped("openssl, to try ordinary TLS");
    }
    let mut silent = Vec::new();
    for port in ports {
        for _ in 0..HALF_OPEN {
            let mut stream = TcpStream::connect(port).await.unwrap();
            // The beginning of a TLS record. Somebody who sends nothing at all only checks whether the port answers. The
            // connection may have been refused already.
            let _ = stream.write_all(b"\x16").await;
            silent.push(stream);
        }
    }
    // Links that are up are not affected.
    assert!(cluster.view(0, 1).await.unwrap().obstacle.is_none());
    drop(silent);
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
    assert!(files() == before, "something was written");
    cluster.end().await;
}
