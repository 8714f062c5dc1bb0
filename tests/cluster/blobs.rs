//! Transfers of large blobs between peers, and recovery when a transfer fails.

use std::fs;
use std::path::PathBuf;

use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{Digest, PackPart, Packer};
use flotilla_messages::packet::WorkPacket;
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::ticket::Ticket;
use flotilla_store::inputs::{Packs, Tree};
use support::client::{Client, Files, lease};

use crate::harness::{Cluster, Polls};

/// The numbers of the peer that runs tests, the client, and the holder of the blob.
const PEER: usize = 0;
const CLIENT: usize = 1;
const HOLDER: usize = 2;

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

/// Starts the peer and the holder, which both work for the client. If `friends` is true, they trust
/// each other.
async fn three(friends: bool) -> Cluster {
    let cluster = Cluster::start(3).await;
    cluster.approve(PEER, CLIENT).await;
    cluster.approve(HOLDER, CLIENT).await;
    if friends {
        cluster.befriend(PEER, HOLDER).await;
        cluster.until_friends(PEER, HOLDER).await;
    }
    cluster
}

async fn connect(cluster: &Cluster, to: usize) -> Client {
    let address = cluster.daemon(to).addresses().work;
    let identity = cluster.peers[CLIENT].identity();
    Client::connect(identity, cluster.peers[to].fingerprint, address)
        .await
        .unwrap()
}

/// Creates a file of the size of an engine, and a script that checks its size.
fn files() -> (Files, Tree, Digest) {
    let files = Files::new(&[("look", "test $(wc -c < large) = 3000000")]);
    let large = noise(3_000_000);
    fs::write(files.root().join("large"), &large).unwrap();
    let tree = files.tree();
    (files, tree, Digest::from_content(&large))
}

/// Where a blob came from after the peer was told to fetch it elsewhere.
#[derive(Debug, PartialEq)]
enum Came {
    /// The peer fetched it from the holder.
    FromThere,
    /// The peer requested it from the client in the end.
    FromClient,
}

/// Sends everything to the peer except the large blob, which the peer is told to fetch from `key`,
/// with a ticket for `job`. Then a test runs with it.
async fn told_of(
    cluster: &Cluster,
    (files, tree, large): &(Files, Tree, Digest),
    key: Fingerprint,
    job: [u8; 32],
) -> Came {
    let mut client = connect(cluster, PEER).await;
    client.turn().await;
    client.say_packet(&client.packet(files, tree.root));
    let mut told = false;
    let mut came = Came::FromThere;
    loop {
        let mut wanted = match client.message().await {
            WorkMessage::Want(wanted) => wanted,
            WorkMessage::Ready { .. } => break,
            other => panic!("{other:?}"),
        };
        if wanted.contains(large) {
            if told {
                came = Came::FromClient;
            } else {
                told = true;
                wanted.retain(|digest| digest != large);
                let ticket = Ticket::issue(client.identity.signing_key(), &job, client.peer);
                client.say(WorkMessage::Elsewhere {
                    blobs: vec![*large],
                    holder: key,
                    ticket,
                });
            }
        }
        for pack in Packs::new(tree, wanted).unwrap() {
            client.say(WorkMessage::Pack(pack.unwrap()));
        }
    }
    assert!(told);
    client.say(WorkMessage::Assign(vec![lease(1, "look")]));
    let endings = client.endings(1).await;
    assert!(
        format!("{endings:?}").contains("outcome: Pass"),
        "{endings:?}"
    );
    client.done().await;
    came
}

/// Returns the path of the blob in the holder's store.
fn blob(cluster: &Cluster, digest: &Digest) -> PathBuf {
    let text = digest.to_string();
    cluster.peers[HOLDER]
        .home()
        .path()
        .join("blobs")
        .join(&text[..2])
        .join(&text[2..])
}

/// Makes the peer forget the blob: deletes it from the peer's store, and deletes the client's
/// workspace.
async fn forget(cluster: &Cluster, digest: &Digest) {
    // The last job writes to its workspace until it is cleaned up.
    let mut daemon = cluster.client(PEER).await;
    let mut polls = Polls::new();
    while daemon.overview().await.unwrap().load.waiting > 0 {
        assert!(polls.next().await, "the job is not cleaned up");
    }
    let text = digest.to_string();
    let path = cluster.peers[PEER]
        .home()
        .path()
        .join("blobs")
        .join(&text[..2])
        .join(&text[2..]);
    fs::remove_file(path).unwrap();
    let client = cluster.peers[CLIENT].fingerprint.to_string();
    fs::remove_dir_all(
        cluster.peers[PEER]
            .home()
            .path()
            .join("work")
            .join(client)
            .join("root"),
    )
    .unwrap();
}

#[actix_rt::test]
async fn a_blob_comes_from_a_peer_as_long_as_the_job_there_lasts() {
    let cluster = three(true).await;
    let shipped = files();
    let mut working = connect(&cluster, HOLDER).await;
    let key = working.peer;
    let job = working.exporter;
    working.ready(&shipped.0).await;
    // It is the client's turn at the holder, and the peer has to fetch beside that.
    assert_eq!(told_of(&cluster, &shipped, key, job).await, Came::FromThere);
    working.done().await;
    // The peer does not count as a client that others would have to wait for.
    let mut next = connect(&cluster, HOLDER).await;
    next.ready(&shipped.0).await;
    assert_eq!(next.wanted, 0);
    // The ticket is for a job that is over.
    forget(&cluster, &shipped.2).await;
    assert_eq!(
        told_of(&cluster, &shipped, key, job).await,
        Came::FromClient
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn what_cannot_be_fetched_comes_from_the_client() {
    let cluster = three(true).await;
    let shipped = files();
    let mut working = connect(&cluster, HOLDER).await;
    working.ready(&Files::new(&[])).await;
    // The holder does not have the blob; there is no link to the other key.
    for holder in [HOLDER, CLIENT] {
        let key = cluster.peers[holder].fingerprint;
        assert_eq!(
            told_of(&cluster, &shipped, key, working.exporter).await,
            Came::FromClient
        );
        forget(&cluster, &shipped.2).await;
    }
    cluster.end().await;
}

#[actix_rt::test]
async fn a_holder_that_sends_something_else_is_found_out() {
    let cluster = three(true).await;
    let shipped = files();
    let mut working = connect(&cluster, HOLDER).await;
    let key = working.peer;
    let job = working.exporter;
    working.ready(&shipped.0).await;
    // What a malicious holder would send: the same size, other bytes.
    let path = blob(&cluster, &shipped.2);
    fs::remove_file(&path).unwrap();
    fs::write(&path, vec![7; 3_000_000]).unwrap();
    assert_eq!(
        told_of(&cluster, &shipped, key, job).await,
        Came::FromClient
    );
    // The holder's file ends in the middle of the blob.
    forget(&cluster, &shipped.2).await;
    fs::write(&path, &noise(3_000_000)[..1_500_000]).unwrap();
    assert_eq!(
        told_of(&cluster, &shipped, key, job).await,
        Came::FromClient
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn strangers_get_no_blob() {
    let cluster = three(false).await;
    let shipped = files();
    let mut working = connect(&cluster, HOLDER).await;
    let key = working.peer;
    let job = working.exporter;
    working.ready(&shipped.0).await;
    // Neither trusts the other.
    assert_eq!(
        told_of(&cluster, &shipped, key, job).await,
        Came::FromClient
    );
    forget(&cluster, &shipped.2).await;
    // The peer trusts the holder, which does not trust it.
    cluster.approve(PEER, HOLDER).await;
    let mut polls = Polls::new();
    while cluster.view(PEER, HOLDER).await.is_none() {
        assert!(polls.next().await, "they do not meet");
    }
    assert_eq!(
        told_of(&cluster, &shipped, key, job).await,
        Came::FromClient
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn a_client_is_not_asked_for_blobs() {
    let cluster = three(true).await;
    let shipped = files();
    let mut working = connect(&cluster, HOLDER).await;
    working.ready(&shipped.0).await;
    working.say(WorkMessage::Fetch {
        blobs: vec![shipped.2],
        ticket: Ticket::default(),
    });
    assert!(working.refusal().await.contains("only with a ticket"));
    let mut early = connect(&cluster, PEER).await;
    early.turn().await;
    let holder = working.peer;
    let ticket = Ticket::default();
    early.say(WorkMessage::Elsewhere {
        blobs: vec![shipped.2],
        holder,
        ticket,
    });
    assert!(early.refusal().await.contains("not requested"));
    cluster.end().await;
}

#[actix_rt::test]
async fn a_peer_with_an_empty_store_requests_large_files_before_the_small_ones_have_come() {
    let cluster = three(false).await;
    let (files, tree, large) = files();
    let mut client = connect(&cluster, PEER).await;
    client.turn().await;
    client.say_packet(&WorkPacket {
        offers_all: true,
        ..client.packet(&files, tree.root)
    });
    assert_eq!(client.message().await, WorkMessage::WantAll);
    let send = |client: &Client, blobs| {
        let packs = Packs::new(&tree, blobs).unwrap();
        packs.for_each(|pack| client.say(WorkMessage::Pack(pack.unwrap())));
    };
    let mut directories = tree.all_small();
    let small = directories.pop().unwrap();
    directories
        .into_iter()
        .for_each(|level| send(&client, level));
    assert_eq!(client.message().await, WorkMessage::Want(vec![large]));
    send(&client, vec![large]);
    send(&client, small);
    assert!(matches!(client.message().await, WorkMessage::Ready { .. }));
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
    let cluster = three(false).await;
    let (files, tree, _) = files();
    let mut client = connect(&cluster, PEER).await;
    client.turn().await;
    client.say_packet(&client.packet(&files, tree.root));
    assert_eq!(client.message().await, WorkMessage::Want(vec![tree.root]));
    let mut packer = Packer::new().unwrap();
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
