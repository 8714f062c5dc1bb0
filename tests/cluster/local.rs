//! The Local port, which serves requests from runners and commands on the same machine.

use std::assert_matches;

use flotilla_daemon::DaemonEvent;
use flotilla_messages::port::local::{
    DaemonRequest, DaemonResponse, LocalMessage, MAX_ANSWER_ITEMS, TrustSideEffect,
};
use flotilla_proxy::daemon_client::{DaemonClient, DaemonConnectError, DaemonRequestError};

use crate::cables::Cable;
use crate::harness::{Cluster, Polls, linked};
use crate::visitor::{Visitor, name, stranger};

#[actix_rt::test]
async fn another_identity_is_refused_and_nothing_is_written() {
    let cluster = Cluster::start(2).await;
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    // A friend's statement may still be on its way to the disk.
    let mut polls = Polls::new();
    let before = loop {
        let files = cluster.peers[0].files("trusted");
        let known = |name: &String| name.ends_with(".statement") || name.ends_with(".pem");
        let statements = files
            .keys()
            .filter(|name| name.ends_with(".statement"))
            .count();
        if statements == 2 && files.keys().all(known) {
            break files;
        }
        assert!(polls.next().await, "not both statements are kept");
    };
    let local = cluster.peers[0].home().local_endpoint();
    let refused = DaemonClient::connect(local.clone(), &cluster.peers[1].identity())
        .await
        .err()
        .unwrap();
    assert_matches!(refused, DaemonConnectError::OtherIdentity { .. });
    // A client that accepts any key and is trusted as a peer.
    let friend = cluster.peers[1].identity();
    let daemon = cluster.peers[0].fingerprint;
    let mut visitor = Visitor::<LocalMessage>::call(friend.signing_key(), daemon, local.clone());
    let end = visitor.end().await.to_string();
    assert!(end.contains("the peer does not trust our key"), "{end}");
    assert_eq!(cluster.peers[0].files("trusted"), before);
    let overview = cluster.client(0).await.overview().await.unwrap();
    assert!(overview.ports[0].name == "Local" && overview.ports[0].refused >= 1);
    cluster.end().await;
    let nobody = DaemonClient::connect(local, &friend).await.err().unwrap();
    assert_matches!(nobody, DaemonConnectError::Unreachable { .. });
}

#[actix_rt::test]
async fn the_own_key_sees_the_daemon_and_all_peers_over_several_pages() {
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client(0).await;
    let keys: Vec<_> = (1..=MAX_ANSWER_ITEMS as u8 + 6).map(stranger).collect();
    for key in &keys {
        let question = DaemonRequest::Approve {
            key: key.verifying_key().to_bytes(),
        };
        let DaemonResponse::Trust {
            changed,
            key: named,
            follows,
        } = client.ask(question).await.unwrap()
        else {
            panic!("another answer")
        };
        assert_eq!((changed, named, follows.len()), (true, name(key), 0));
    }
    let overview = client.overview().await.unwrap();
    let addresses = cluster.daemon(0).addresses();
    assert_eq!(
        (overview.fingerprint, overview.jobs),
        (cluster.peers[0].fingerprint, 2)
    );
    assert_eq!(
        (overview.trusted, overview.pid),
        (u32::try_from(keys.len()).unwrap(), std::process::id())
    );
    let ports: Vec<_> = overview
        .ports
        .iter()
        .map(|port| (&*port.name, port.address.clone()))
        .collect();
    let expected = [("Work", addresses.work), ("Status", addresses.status)];
    assert_eq!(
        ports[0],
        (
            "Local",
            cluster.peers[0].home().socket().display().to_string()
        )
    );
    assert_eq!(
        ports[1..],
        expected.map(|(name, address)| (name, address.to_string()))
    );
    assert_eq!(
        overview.discovery.unwrap().port,
        addresses.discovery.unwrap()
    );
    assert!(overview.statement.is_some(), "{overview:#?}");
    // How far the tests of others are confined depends on the kernel. If it confines them fully,
    // there is no warning.
    let caveats = overview.confinement.unwrap().caveat().iter().count();
    assert_eq!(overview.warnings.len(), caveats, "{overview:#?}");
    let DaemonResponse::Peers { page, more } = client
        .ask(DaemonRequest::Peers { after: None })
        .await
        .unwrap()
    else {
        panic!("another answer")
    };
    assert_eq!((page.len(), more), (MAX_ANSWER_ITEMS, true));
    let mut names: Vec<_> = keys.iter().map(name).collect();
    names.sort();
    let seen: Vec<_> = client
        .peers()
        .await
        .unwrap()
        .into_iter()
        .map(|peer| peer.fingerprint)
        .collect();
    assert_eq!(seen, names);
    cluster.end().await;
}

#[actix_rt::test]
async fn approvals_and_revocations_report_their_consequences_for_other_keys() {
    let cluster = Cluster::start(3).await;
    cluster.befriend(0, 1).await;
    cluster.befriend(1, 2).await;
    cluster.until_friends(0, 2).await;
    let [_, middle, far] = [0, 1, 2].map(|number| cluster.peers[number].fingerprint);
    let mut client = cluster.client(0).await;
    let DaemonResponse::Trust {
        changed, follows, ..
    } = client
        .ask(DaemonRequest::Revoke { key: middle })
        .await
        .unwrap()
    else {
        panic!("another answer")
    };
    let [
        TrustSideEffect {
            key,
            lost: Some(why),
            ..
        },
    ] = &follows[..]
    else {
        panic!("{follows:?}")
    };
    assert_eq!((changed, *key), (true, far));
    assert!(why.contains("not approved by any trusted key"), "{why}");
    cluster.until("closed", 0, 2, |view| !linked(view)).await;
    let known = DaemonRequest::ApproveKnown { key: middle };
    let DaemonResponse::Trust {
        changed, follows, ..
    } = client.ask(known.clone()).await.unwrap()
    else {
        panic!("another answer")
    };
    assert_eq!(
        (changed, follows),
        (
            true,
            vec![TrustSideEffect {
                key: far,
                lost: None,
                suspect: false
            }]
        )
    );
    cluster.until_friends(0, 2).await;
    let DaemonResponse::Trust { changed, .. } = client.ask(known).await.unwrap() else {
        panic!("another answer")
    };
    assert!(!changed, "already approved");
    let unknown = DaemonRequest::ApproveKnown {
        key: name(&stranger(1)),
    };
    let refused = client.ask(unknown).await.unwrap_err();
    assert_matches!(
        &refused,
        DaemonRequestError::Refused(why)
            if why.contains("no machine with that fingerprint was found")
    );
    // A refusal is an answer like any other.
    client.overview().await.unwrap();
    cluster.end().await;
}

#[actix_rt::test]
async fn claimed_slots_come_back_when_their_runner_goes() {
    let cluster = Cluster::start(2).await;
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    let mut first = cluster.client(0).await;
    let mut second = cluster.client(0).await;
    let claim = |slots| DaemonRequest::ClaimSlots { slots };
    assert_eq!(first.ask(claim(1)).await.unwrap(), DaemonResponse::Done);
    assert_eq!(second.ask(claim(5)).await.unwrap(), DaemonResponse::Done);
    assert_eq!(second.overview().await.unwrap().load.claimed, 2);
    let claimed = |slots| {
        move |load: Option<flotilla_messages::port::status::MachineLoad>| {
            load.is_some_and(|load| load.claimed == slots)
        }
    };
    cluster
        .until("told to others", 1, 0, |view| claimed(2)(view.load))
        .await;
    drop(second);
    cluster
        .until("given back", 1, 0, |view| claimed(1)(view.load))
        .await;
    assert_eq!(first.ask(claim(0)).await.unwrap(), DaemonResponse::Done);
    assert_eq!(first.overview().await.unwrap().load.claimed, 0);
    cluster.end().await;
}

#[actix_rt::test]
async fn reports_of_runners_about_a_peer_are_checked() {
    let cluster = Cluster::start(2).await;
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    let peer = cluster.peers[1].fingerprint;
    let mut client = cluster.client(0).await;
    // Otherwise a new link could be up before this test has seen the old one close.
    cluster.cable(0, 1, Cable::HoldsDials);
    let reason = "no results for a minute".to_owned();
    assert_eq!(
        client
            .ask(DaemonRequest::Unresponsive { peer, reason })
            .await
            .unwrap(),
        DaemonResponse::Done
    );
    cluster.until("doubted", 0, 1, |view| !linked(view)).await;
    cluster.cable(0, 1, Cable::Whole);
    cluster.until_friends(0, 1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_peer_is_not_usable_while_it_drains() {
    let cluster = Cluster::start(2).await;
    cluster.befriend(0, 1).await;
    let mut client = cluster.client(1).await;
    client.ask(DaemonRequest::Drain { on: true }).await.unwrap();
    cluster.until_obstacle(0, 1, "draining").await;
    client
        .ask(DaemonRequest::Drain { on: false })
        .await
        .unwrap();
    cluster.until_usable(0, 1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_shutdown_request_reaches_the_owner_of_the_daemon() {
    let mut cluster = Cluster::start(1).await;
    let mut client = cluster.client(0).await;
    assert_eq!(
        client.ask(DaemonRequest::Shutdown).await.unwrap(),
        DaemonResponse::Done
    );
    let daemon = cluster.peers[0].daemon.as_mut().unwrap();
    assert_eq!(daemon.next_event().await, DaemonEvent::ShutdownRequested);
    cluster.down(0).await;
    let mut polls = Polls::new();
    loop {
        match client.overview().await {
            Err(DaemonRequestError::Gone(why)) => {
                assert!(
                    why.contains("the test says so") || why.contains("its link was closed"),
                    "{why}"
                );
                break;
            }
            other => assert!(polls.next().await, "{other:?}"),
        }
    }
}
