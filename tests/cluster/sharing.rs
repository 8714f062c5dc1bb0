//! Several runs use one machine at the same time.

use flotilla_messages::port::local::{Answer, Exclusion, Question};
use flotilla_messages::port::work::{RemoteEnding, RemoteNews, Share, WorkMessage};

use crate::run::{Ran, cluster, open, options, peers};
use crate::work_jobs::{connect, peer_of, workspace};
use support::Fixture;
use support::client::{Files, lease};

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
    // These wait in the job host.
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
    assert!(
        matches!(news[..], [RemoteNews::Finished { lease: 1, .. }]),
        "no slot is free: {news:?}"
    );
    first.say(WorkMessage::Withdraw(vec![1]));
    let RemoteEnding::Judged(run) = &second.endings(1).await[&2] else {
        panic!("no verdict")
    };
    assert_eq!(run.output.stdout.text(), "bin\ntest\n");
    assert_eq!(
        (second.wanted, second.share),
        (
            0,
            Some(Share {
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
        Exclusion {
            max_heavy: Some(1),
            ..Exclusion::default()
        },
    )];
    assert_eq!(
        own.ask(Question::ClaimPermits { tests }).await.unwrap(),
        Answer::Permits(vec![1])
    );
    let mut client = connect(&cluster, 1).await;
    client.ready(&Files::new(&[("good", "exit 0")])).await;
    let mut heavy = lease(1, "good");
    heavy.case.heavy = true;
    client.say(WorkMessage::Assign(vec![heavy, lease(2, "good")]));
    let news = client.news(1).await;
    assert!(
        matches!(news[..], [RemoteNews::Started { lease: 2, .. }, _]),
        "{news:?}"
    );
    drop(own);
    assert!(matches!(
        client.endings(1).await[&1],
        RemoteEnding::Judged(_)
    ));
    cluster.end().await;
}
