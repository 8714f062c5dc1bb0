//! Transfers of blobs from a client to a peer.

use std::assert_matches;
use std::fs;

use flotilla_messages::inputs::{Digest, PackBuilder, PackPart};
use flotilla_messages::packet::WorkPacket;
use flotilla_messages::port::work::WorkMessage;
use flotilla_store::inputs::{MerkleTree, PackIterator};
use support::client::{Client, Files, lease};

use crate::harness::Cluster;

/// The numbers of the peer that runs tests and of the client.
const PEER: usize = 0;
const CLIENT: usize = 1;

/// Returns bytes that do not compress.
pub fn noise(count: usize) -> Vec<u8> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut bytes = Vec::with_capacity(count);
    while bytes.len() < count {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(count);
    bytes
}

/// Starts a peer that works for the client.
async fn pair() -> Cluster {
    let cluster = Cluster::start(2).await;
    cluster.approve(PEER, CLIENT).await;
    cluster
}

async fn connect(cluster: &Cluster) -> Client {
    let address = cluster.daemon(PEER).addresses().work;
    let identity = cluster.peers[CLIENT].identity();
    Client::connect(identity, cluster.peers[PEER].fingerprint, address)
        .await
        .unwrap()
}

/// Creates a file of the size of an engine, and a script that checks its size.
fn files() -> (Files, MerkleTree) {
    let files = Files::new(&[("look", "test $(wc -c < large) = 3000000")]);
    let large = noise(3_000_000);
    fs::write(files.root().join("large"), &large).unwrap();
    let tree = files.tree();
    (files, tree)
}

#[actix_rt::test]
async fn a_peer_with_an_empty_store_receives_the_whole_tree_with_one_request() {
    let cluster = pair().await;
    let (files, tree) = files();
    let mut client = connect(&cluster).await;
    client.turn().await;
    client.say_packet(&WorkPacket {
        offers_all: true,
        ..client.packet(&files, tree.root)
    });
    assert_eq!(client.message().await, WorkMessage::WantAll);
    for batch in tree.all_blobs() {
        for pack in PackIterator::new(&tree, batch).unwrap() {
            client.say(WorkMessage::Pack(pack.unwrap()));
        }
    }
    assert_matches!(client.message().await, WorkMessage::Ready { .. });
    client.say(WorkMessage::Assign(vec![lease(1, "look")]));
    let endings = client.endings(1).await;
    assert!(
        format!("{endings:?}").contains("outcome: Pass"),
        "{endings:?}"
    );
    client.done().await;
}

#[actix_rt::test]
async fn other_bytes_without_a_digest_are_not_taken_for_a_blob() {
    let cluster = pair().await;
    let (files, tree) = files();
    let mut client = connect(&cluster).await;
    client.turn().await;
    client.say_packet(&client.packet(&files, tree.root));
    assert_eq!(client.message().await, WorkMessage::Want(vec![tree.root]));
    let mut packer = PackBuilder::new().unwrap();
    packer
        .add(PackPart {
            digest: tree.root,
            total: 5,
            offset: 0,
            bytes: b"other",
        })
        .unwrap();
    client.say(WorkMessage::Pack(packer.finish().unwrap()));
    let WorkMessage::Refused { reason } = client.message().await else {
        panic!("not refused")
    };
    assert!(
        reason.to_string().contains(&format!(
            "{}, which was not requested",
            Digest::from_content(b"other")
        )),
        "{reason}"
    );
}
