//! The Work port: runners on trusted peers either queue or share the machine, and all others are
//! rejected.

use std::assert_matches;

use flotilla_messages::port::local::{ConcurrencyLimits, DaemonRequest, DaemonResponse};
use flotilla_messages::port::work::{LeaseUpdate, RemoteLeaseResult, SlotShare, WorkMessage};
use serde_bytes::ByteBuf;
use support::Fixture;
use support::client::{Files, lease};

use crate::harness::{Cluster, serial};
use crate::run::{Ran, cluster, open, options, peers};
use crate::visitor::{Visitor, stranger};
use crate::work_jobs::{connect, peer_of, workspace};

/// Starts a daemon that trusts a runner's key.
async fn one_with_a_friend() -> Cluster {
    let mut cluster = Cluster::new(2);
    serial(0, &mut cluster.peers[0].settings);
    cluster.up(0).await;
    cluster.approve(0, 1).await;
    cluster
}

fn runner(cluster: &Cluster) -> Visitor<WorkMessage> {
    let daemon = cluster.peers[0].fingerprint;
    let identity = cluster.peers[1].identity();
    Visitor::call(
        identity.signing_key(),
        daemon,
        cluster.daemon(0).addresses().work,
    )
}

async fn place(runner: &mut Visitor<WorkMessage>) -> u16 {
    match runner.message().await {
        WorkMessage::Queue { ahead } => ahead,
        other => panic!("{other:?}"),
    }
}

#[actix_rt::test]
async fn clients_learn_their_position_and_invalid_packets_are_refused() {
    let cluster = one_with_a_friend().await;
    let mut first = runner(&cluster);
    first.up().await;
    assert_eq!(place(&mut first).await, 0);
    let mut second = runner(&cluster);
    second.up().await;
    assert_eq!(place(&mut second).await, 1);
    let mut client = cluster.client(0).await;
    assert_eq!(client.overview().await.unwrap().load.waiting, 2);
    first
        .say(WorkMessage::Packet(ByteBuf::from(vec![0; 1000])))
        .await;
    let WorkMessage::Refused { reason } = first.message().await else {
        panic!("no refusal")
    };
    assert!(reason.to_string().contains("a work packet of"), "{reason}");
    first.end().await;
    assert_eq!(place(&mut second).await, 0, "the next one moves up");
    second.say(WorkMessage::Queue { ahead: 0 }).await;
    let end = second.end().await.to_string();
    assert!(end.contains("a message that clients may not send"), "{end}");
    cluster.end().await;
}

#[actix_rt::test]
async fn an_untrusted_key_gets_no_link_and_changes_nothing() {
    let cluster = one_with_a_friend().await;
    let before = cluster.peers[0].files("trusted");
    let at = cluster.daemon(0).addresses().work;
    let mut nobody = Visitor::<WorkMessage>::call(&stranger(9), cluster.peers[0].fingerprint, at);
    let end = nobody.end().await.to_string();
    assert!(end.contains("the peer does not trust our key"), "{end}");
    assert_eq!(cluster.peers[0].files("trusted"), before);
    cluster.end().await;
}

/// Regression: such a link stayed in the queue for as long as its runner sent heartbeats.
#[actix_rt::test]
async fn a_revocation_closes_the_links_of_runners_that_say_nothing() {
    let cluster = one_with_a_friend().await;
    let mut waiting = runner(&cluster);
    waiting.up().await;
    assert_eq!(place(&mut waiting).await, 0);
    cluster.revoke(0, 1).await;
    let end = waiting.end().await.to_string();
    assert!(end.contains("no longer trusts"), "{end}");
    let end = runner(&cluster).end().await.to_string();
    assert!(end.contains("the peer does not trust our key"), "{end}");
    cluster.end().await;
}

/// Regression: the second client waited for the whole run of the first.
#[actix_rt::test]
async fn a_second_run_of_the_same_key_and_tree_gets_the_next_free_slot_and_its_own_workspace() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[("long", "exec sleep 1000"), ("list", "ls")]);
    let mut first = connect(&cluster, 1).await;
    first.ready(&files).await;
    std::fs::write(workspace(&cluster, 1).join("written"), "").unwrap();
    for number in [1, 2] {
        first.say(WorkMessage::Assign(vec![lease(number, "long")]));
        first.started(number).await;
    }
    // These wait in the job process.
    first.say(WorkMessage::Assign(vec![
        lease(3, "long"),
        lease(4, "long"),
    ]));
    let mut second = connect(&cluster, 1).await;
    second.ready(&files).await;
    second.say(WorkMessage::Assign(vec![
        lease(1, "list"),
        lease(2, "list"),
    ]));
    second.say(WorkMessage::Withdraw(vec![1]));
    let news = second.news(1).await;
    assert_matches!(
        news[..],
        [LeaseUpdate::Finished { lease: 1, .. }],
        "no slot is free: {news:?}"
    );
    first.say(WorkMessage::Withdraw(vec![1]));
    let RemoteLeaseResult::Judged(run) = &second.endings(1).await[&2] else {
        panic!("no verdict")
    };
    assert_eq!(run.output.stdout.text(), "bin\ntest\n");
    assert_eq!(
        (second.wanted, second.share),
        (
            0,
            Some(SlotShare {
                clients: 2,
                slots: 2,
                local_run: false
            })
        )
    );
    first.started(3).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_run_ends_beside_another_one_and_names_its_share() {
    let cluster = cluster(2).await;
    let address = cluster.daemon(1).addresses().work;
    let peer = cluster.peers[1].fingerprint;
    let mut other = support::client::Client::connect(cluster.peers[0].identity(), peer, address)
        .await
        .unwrap();
    other.ready(&Files::new(&[])).await;
    let fixture = Fixture::with(&[("a", "exit 0")]);
    let tree = open(&fixture, 60);
    let ran = Ran::of(
        options(&fixture.root(), 0, Some(peers(&cluster, &tree, &[1]))),
        &tree,
    )
    .await;
    assert_eq!(ran.exit_code(), 0);
    assert!(
        ran.notices()
            .contains(&"peer1 is shared: this run has 1/2 of 2 job slots"),
        "{:?}",
        ran.notices()
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn a_heavy_test_of_a_client_waits_for_that_of_a_local_run_and_others_pass_it() {
    let cluster = peer_of(1).await;
    let mut own = cluster.client(0).await;
    let tests = vec![(
        1,
        ConcurrencyLimits {
            max_heavy: Some(1),
            ..ConcurrencyLimits::default()
        },
    )];
    assert_eq!(
        own.ask(DaemonRequest::ClaimPermits { tests })
            .await
            .unwrap(),
        DaemonResponse::Permits(vec![1])
    );
    let mut client = connect(&cluster, 1).await;
    client.ready(&Files::new(&[("good", "exit 0")])).await;
    let mut heavy = lease(1, "good");
    heavy.case.heavy = true;
    client.say(WorkMessage::Assign(vec![heavy, lease(2, "good")]));
    let news = client.news(1).await;
    assert_matches!(news[..], [LeaseUpdate::Started { lease: 2, .. }, _]);
    drop(own);
    assert_matches!(client.endings(1).await[&1], RemoteLeaseResult::Judged(_));
    cluster.end().await;
}
