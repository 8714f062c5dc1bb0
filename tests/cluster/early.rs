//! Files that are sent while the scan is still reading others.

use std::cell::Cell;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::rc::Rc;

use flotilla_cluster::proxy::Reach;
use flotilla_messages::inputs::{Digest, PackPart, Packer};
use flotilla_messages::packet::WorkPacket;
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::{EventKind, PeerNews, PeerPart};
use flotilla_store::inputs::{Packs, Tree};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::blobs::noise;
use crate::harness::Cluster;
use crate::run::{Ran, cluster, open, options, peers};
use support::Fixture;
use support::client::{Client, Files};

/// The size of all small files in bytes: more than a peer takes early.
const DATA: usize = 6_500_000;
/// The number of bytes that must reach the peer before the scan can end.
const EARLY: usize = 3_900_000;

/// What a relay has passed on to the peer.
#[derive(Clone, Copy, Default)]
struct Relayed {
    connections: usize,
    bytes: usize,
}

/// Passes connections on to `peer`. After [`EARLY`] bytes, it empties `endless` and, with `cuts`, drops the connection.
async fn relay(peer: SocketAddr, endless: File, cuts: bool) -> (SocketAddr, Rc<Cell<Relayed>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let relayed = Rc::new(Cell::new(Relayed::default()));
    let result = (address, Rc::clone(&relayed));
    actix_rt::spawn(async move {
        loop {
            let mut near = listener.accept().await.unwrap().0;
            let mut far = TcpStream::connect(peer).await.unwrap();
            let (mut from_client, mut to_client) = near.split();
            let (mut from_peer, mut to_peer) = far.split();
            relayed.update(|it| Relayed {
                connections: it.connections + 1,
                ..it
            });
            let forward = async {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(count @ 1..) = from_client.read(&mut buffer).await {
                    to_peer.write_all(&buffer[..count]).await.unwrap();
                    relayed.update(|it| Relayed {
                        bytes: it.bytes + count,
                        ..it
                    });
                    if (EARLY..EARLY + count).contains(&relayed.get().bytes) {
                        if cuts {
                            break;
                        }
                        endless.set_len(0).unwrap();
                    }
                }
            };
            tokio::select! { () = forward => {}, _ = tokio::io::copy(&mut from_peer, &mut to_client) => {} }
            // The scan ends once the client has closed its end too.
            let _ = to_client.shutdown().await;
            let _ = tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await;
            endless.set_len(0).unwrap();
        }
    });
    result
}

/// Runs a test that needs all small files on a new peer. Returns what was relayed, and the bytes that the run reports.
async fn run_with_a_scan_that_waits_for_the_peer(cuts: bool) -> (Relayed, u64) {
    let fixture = Fixture::with(&[(
        "look",
        &format!("test $(cat small/* | wc -c) = {DATA} && ! test -e secret/endless"),
    )]);
    let root = fixture.root();
    for directory in ["secret", "small"] {
        fs::create_dir(root.join(directory)).unwrap();
    }
    for (number, bytes) in noise(DATA).chunks(50_000).enumerate() {
        fs::write(root.join(format!("small/{number}")), bytes).unwrap();
    }
    fs::write(
        root.join("small/.token"),
        "withheld, and so refused by the peer if it were sent early",
    )
    .unwrap();
    // Withheld files are read, but not sent.
    let endless = File::create(root.join("secret/endless")).unwrap();
    endless.set_len(1 << 36).unwrap();

    let cluster = cluster(2).await;
    let tree = open(&fixture, 60);
    let (address, relayed) = relay(cluster.daemon(1).addresses().work, endless, cuts).await;
    let mut peers = peers(&cluster, &tree, &[1]);
    peers.peers[0].reach = Reach::Port(address);
    peers
        .inputs
        .chosen
        .extend(["secret".into(), "small".into()]);
    peers.inputs.withheld = vec![root.join("secret/endless"), root.join("small/.token")];
    let ran = Ran::of(options(&root, 0, Some(peers)), &tree).await;
    assert_eq!(
        (ran.summary().counts.expected, ran.notices().len()),
        (1, 1),
        "{:?}",
        ran.notices()
    );
    let sent = ran.events().find_map(|event| match event {
        EventKind::Peer(PeerNews {
            part: PeerPart::Joined { sent },
            ..
        }) => Some(*sent),
        _ => None,
    });
    cluster.end().await;
    (relayed.get(), sent.unwrap())
}

fn is_about(bytes: usize, expected: usize) -> bool {
    (expected..expected + 300_000).contains(&bytes)
}

#[actix_rt::test]
async fn files_are_sent_during_the_scan_and_not_again_after_it() {
    let (Relayed { connections, bytes }, sent) =
        run_with_a_scan_that_waits_for_the_peer(false).await;
    assert_eq!(connections, 1);
    assert!(
        is_about(bytes, DATA) && is_about(sent as usize, DATA),
        "{bytes}, {sent}"
    );
}

#[actix_rt::test]
async fn a_link_that_breaks_during_the_scan_is_dialled_again_without_a_notice() {
    let (Relayed { connections, bytes }, _) = run_with_a_scan_that_waits_for_the_peer(true).await;
    assert_eq!(connections, 2);
    assert!(is_about(bytes, EARLY + DATA), "{bytes}");
}

async fn connect(cluster: &Cluster) -> Client {
    let peer = cluster.peers[1].fingerprint;
    let address = cluster.daemon(1).addresses().work;
    let mut client = Client::connect(cluster.peers[0].identity(), peer, address)
        .await
        .unwrap();
    client.turn().await;
    client
}

/// Connects, and sends an early pack with this blob.
async fn send_early(cluster: &Cluster, bytes: &[u8]) -> Client {
    let mut client = connect(cluster).await;
    client.say(WorkMessage::OfferEarly);
    assert_eq!(client.message().await, WorkMessage::WantEarly);
    let mut packer = Packer::new().unwrap();
    packer
        .add(PackPart {
            digest: Digest::of(bytes),
            total: bytes.len() as u64,
            offset: 0,
            bytes,
        })
        .unwrap();
    client.say(WorkMessage::Pack(packer.finish().unwrap()));
    assert_eq!(client.message().await, WorkMessage::WantEarly);
    client
}

fn offer_all(client: &Client, files: &Files) -> Tree {
    let tree = files.tree();
    client.say_packet(&WorkPacket {
        offers_all: true,
        ..client.packet(files, tree.root)
    });
    tree
}

#[actix_rt::test]
async fn an_early_blob_that_the_signed_tree_does_not_name_is_refused() {
    let cluster = cluster(2).await;
    let files = Files::new(&[("pass", "exit 0")]);
    let mut client = send_early(&cluster, b"other").await;
    let tree = offer_all(&client, &files);
    assert_eq!(client.message().await, WorkMessage::WantAll);
    for batch in tree.all_small() {
        Packs::new(&tree, batch)
            .unwrap()
            .for_each(|pack| client.say(WorkMessage::Pack(pack.unwrap())));
    }
    let reason = client.refusal().await;
    assert!(
        reason.contains(&format!(
            "{}, which was not requested",
            Digest::of(b"other")
        )),
        "{reason}"
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn early_packs_are_dropped_if_another_client_fills_the_store_first() {
    let cluster = cluster(2).await;
    let files = Files::new(&[("pass", "exit 0")]);
    let mut late = send_early(&cluster, b"other").await;
    let mut first = connect(&cluster).await;
    let others = Files::new(&[("fail", "exit 1")]);
    first.say_packet(&first.packet(&others, others.tree().root));
    first.ship(&others.tree()).await;

    let tree = offer_all(&late, &files);
    late.ship(&tree).await;
    late.done().await;
    first.done().await;
    cluster.end().await;
}
