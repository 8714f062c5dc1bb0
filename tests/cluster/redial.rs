//! Peers that disconnect during a run are used again if they return, unless they are no longer
//! trusted. The run reports how each peer performed to the local daemon.

use std::cell::RefCell;
use std::rc::Rc;

use flotilla_daemon::Daemon;
use flotilla_messages::{EventKind, TestReport};
use flotilla_proxy::daemon_client::DaemonSession;

use crate::cables::Cable;
use crate::harness::Cluster;
use crate::run::{Ran, cluster, gated_tree, open, options, peers, slow_tree};

const NAME: &str = "peer1";

fn is_of_peer(report: &TestReport) -> bool {
    report.place.peer() == Some(NAME)
}

/// Returns how many tests the peer ran after a notice that contains `says`.
fn ran_after(ran: &Ran, says: &str) -> usize {
    let said = |event: &EventKind| matches!(event, EventKind::Notice(text) if text.contains(says));
    let after = ran.events().skip_while(|event| !said(event));
    after
        .filter(|event| matches!(event, EventKind::Finished(report) if is_of_peer(report)))
        .count()
}

/// Regression: a link that was cut during a run was not made again, and the peer stayed idle from
/// then on.
#[actix_rt::test]
async fn a_peer_whose_link_was_cut_is_used_again() {
    let (fixture, gate) = gated_tree(200);
    let tree = open(&fixture, 60);
    let cluster = cluster(2).await;
    let mut peers = peers(&cluster, &tree, &[1]);
    let work = cluster.daemon(1).addresses().work;
    cluster.cables.status_port(1, work.port());
    peers.peers[0].transport =
        flotilla_proxy::proxy::PeerTransport::Port(cluster.cables.lead(0, work));
    let options = options(&fixture.root(), 1, Some(peers));
    let cables = Rc::clone(&cluster.cables);
    let mut cut = false;
    let ran = Ran::watched(options, &tree, move |event, _| {
        gate.open_at(event, "peer1 joined again");
        if let EventKind::Finished(report) = event
            && is_of_peer(report)
            && !cut
        {
            cut = true;
            cables.set(0, 1, Cable::RefusesOne);
        }
    })
    .await;
    assert_eq!(
        (ran.exit_code(), ran.verdicts().len()),
        (0, 200),
        "{:?}",
        ran.notices()
    );
    assert!(
        ran_after(&ran, "peer1 joined again") > 10,
        "{:?}",
        ran.notices()
    );
    let lost = ran
        .notices()
        .into_iter()
        .filter(|text| text.starts_with("lost peer1: "))
        .count();
    assert_eq!(lost, 1, "dials in vain are not told: {:?}", ran.notices());
    cluster.end().await;
    assert!(fixture.processes().is_empty());
}

#[actix_rt::test]
async fn a_peer_that_is_restarted_is_used_again_even_if_it_is_the_only_one() {
    let fixture = slow_tree(60);
    let tree = open(&fixture, 60);
    let mut cluster = cluster(2).await;
    let options = options(&fixture.root(), 0, Some(peers(&cluster, &tree, &[1])));
    let mut leaving = cluster.peers[1].daemon.take();
    let home = cluster.peers[1].home();
    let mut settings = cluster.peers[1].settings.clone();
    let restarted: Rc<RefCell<Option<Daemon>>> = Rc::default();
    let kept = Rc::clone(&restarted);
    let ran = Ran::watched(options, &tree, move |event, _| {
        if let EventKind::Finished(_) = event
            && let Some(daemon) = leaving.take()
        {
            settings.work = daemon.addresses().work;
            let home = home.clone();
            let settings = settings.clone();
            let kept = Rc::clone(&kept);
            actix_rt::spawn(async move {
                daemon.stop("a restart").await;
                kept.replace(Some(Daemon::start(&home, settings).await.unwrap()));
            });
        }
    })
    .await;
    assert_eq!(
        (ran.exit_code(), ran.verdicts().len()),
        (0, 60),
        "{:?}",
        ran.notices()
    );
    assert!(
        ran_after(&ran, "peer1 joined again (nothing to send") > 0,
        "{:?}",
        ran.notices()
    );
    cluster.peers[1].daemon = restarted.take();
    cluster.end().await;
}

/// Starts a run's session with its daemon.
async fn liaison(cluster: &Cluster) -> DaemonSession {
    let mut client = cluster.client(0).await;
    let peers = client.peers().await.unwrap();
    DaemonSession::start(client, cluster.peers[0].identity().into(), 0, &peers).0
}

/// Starts a peer during a run, on other ports than before.
fn start_elsewhere(cluster: &Cluster, started: &Rc<RefCell<Option<Daemon>>>) {
    let home = cluster.peers[1].home();
    let settings = cluster.peers[1].settings.clone();
    let started = Rc::clone(started);
    actix_rt::spawn(async move {
        started.replace(Some(Daemon::start(&home, settings).await.unwrap()));
    });
}

/// Regression: the whole run stayed on one machine because the only peer was restarting when it
/// began.
#[actix_rt::test]
async fn a_peer_that_is_away_when_the_run_begins_joins_when_it_is_back() {
    let (fixture, gate) = gated_tree(200);
    let tree = open(&fixture, 60);
    let mut cluster = cluster(2).await;
    cluster.until_friends(0, 1).await;
    cluster.down(1).await;
    cluster.until_obstacle(0, 1, "left the network").await;
    let mut peers = peers(&cluster, &tree, &[]);
    peers.others_join = true;
    peers.daemon = Some(liaison(&cluster).await);
    let options = options(&fixture.root(), 1, Some(peers));
    let started: Rc<RefCell<Option<Daemon>>> = Rc::default();
    let cluster = Rc::new(cluster);
    let kept = Rc::clone(&started);
    let mut starting = Some(Rc::clone(&cluster));
    let ran = Ran::watched(options, &tree, move |event, _| {
        gate.open_at(event, " joined");
        if let Some(cluster) = starting.take() {
            start_elsewhere(&cluster, &kept);
        }
    })
    .await;
    assert_eq!(
        (ran.exit_code(), ran.verdicts().len()),
        (0, 200),
        "{:?}",
        ran.notices()
    );
    let there = |event: &&EventKind| matches!(event, EventKind::Finished(report) if report.place.peer().is_some());
    assert!(
        ran.events().filter(there).count() > 10,
        "{:?}",
        ran.notices()
    );
    started.take().unwrap().stop("the run is over").await;
}

#[actix_rt::test]
async fn a_peer_that_has_another_address_after_a_restart_is_found_again() {
    let (fixture, gate) = gated_tree(250);
    let tree = open(&fixture, 60);
    let mut cluster = cluster(2).await;
    let mut peers = peers(&cluster, &tree, &[1]);
    peers.daemon = Some(liaison(&cluster).await);
    let options = options(&fixture.root(), 1, Some(peers));
    let mut leaving = cluster.peers[1].daemon.take();
    let started: Rc<RefCell<Option<Daemon>>> = Rc::default();
    let cluster = Rc::new(cluster);
    let kept = Rc::clone(&started);
    let moving = Rc::clone(&cluster);
    let ran = Ran::watched(options, &tree, move |event, _| {
        gate.open_at(event, "peer1 joined again");
        if let EventKind::Finished(report) = event
            && is_of_peer(report)
            && let Some(daemon) = leaving.take()
        {
            let moving = Rc::clone(&moving);
            let kept = Rc::clone(&kept);
            actix_rt::spawn(async move {
                daemon.stop("a restart").await;
                start_elsewhere(&moving, &kept);
            });
        }
    })
    .await;
    assert_eq!(
        (ran.exit_code(), ran.verdicts().len()),
        (0, 250),
        "{:?}",
        ran.notices()
    );
    assert!(
        ran_after(&ran, "peer1 joined again") > 10,
        "{:?}",
        ran.notices()
    );
    started.take().unwrap().stop("the run is over").await;
}

#[actix_rt::test]
async fn a_peer_whose_key_is_revoked_here_gets_no_more_and_is_not_dialed_again() {
    let (fixture, gate) = gated_tree(150);
    let tree = open(&fixture, 60);
    let cluster = Rc::new(cluster(2).await);
    let mut peers = peers(&cluster, &tree, &[1]);
    peers.daemon = Some(liaison(&cluster).await);
    let options = options(&fixture.root(), 1, Some(peers));
    let mut revoking = Some(Rc::clone(&cluster));
    let ran = Ran::watched(options, &tree, move |event, _| {
        gate.open_at(event, "lost peer1: ");
        if let EventKind::Finished(report) = event
            && is_of_peer(report)
            && let Some(cluster) = revoking.take()
        {
            actix_rt::spawn(async move {
                cluster.revoke(0, 1).await;
            });
        }
    })
    .await;
    assert_eq!(
        (ran.exit_code(), ran.verdicts().len()),
        (0, 150),
        "{:?}",
        ran.notices()
    );
    let gone = "lost peer1: its key is no longer trusted here";
    assert!(
        ran.notices().iter().any(|text| text.starts_with(gone)),
        "{:?}",
        ran.notices()
    );
    assert_eq!(ran_after(&ran, gone), 0);
    let Ok(cluster) = Rc::try_unwrap(cluster) else {
        panic!("somebody still uses the cluster")
    };
    cluster.end().await;
}
