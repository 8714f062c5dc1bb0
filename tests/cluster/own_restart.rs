//! Checks that a run survives a restart of the local daemon, and reconnects to the new daemon.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_messages::EventKind;
use flotilla_messages::wire::{PROTOCOL_VERSION, ProtocolVersion};
use flotilla_proxy::daemon_client::{DaemonClient, DaemonSession};
use support::Fixture;
use tokio::sync::{Notify, watch};

use crate::harness::{Cluster, Polls};
use crate::run::{Gate, Ran, cluster, gated_tree, open, options, peers};

const TESTS: usize = 400;
/// The number of failing tests, in addition to `TESTS`.
const FAILURES: usize = 4;
const SLOTS: u16 = 3;
const ABSENCE: &str = "revocations no longer reach this run";

/// Creates a [`gated_tree`] with failing tests spread among the others.
fn tree_with_failures() -> (Fixture, Gate) {
    let (fixture, gate) = gated_tree(TESTS);
    for number in (0..TESTS).step_by(TESTS / FAILURES) {
        fixture.test(&format!("pass{number}-not"), "exit 1");
    }
    (fixture, gate)
}

/// Asserts that every test has a verdict, and that only the failing ones made the run red.
#[track_caller]
fn assert_verdicts(ran: &Ran) {
    let notices = ran.notices();
    let totals = (ran.exit_code(), ran.verdicts().len());
    assert_eq!(totals, (1, TESTS + FAILURES), "{notices:?}");
    for report in ran.reports() {
        let name = report.name.to_string();
        assert_eq!(report.as_expected, !name.contains("-not"), "{name}");
    }
}

/// Runs tests with two peers, and calls `meanwhile` once the first test has finished. The run is
/// blocked from finishing until it emits a notice that contains `until`.
async fn run_while(until: &'static str, meanwhile: impl AsyncFnOnce(&mut Cluster)) -> Ran {
    let (fixture, gate) = tree_with_failures();
    let tree = open(&fixture, 60);
    let mut cluster = cluster(3).await;
    let mut client = cluster.client(0).await;
    let known = client.peers().await.unwrap();
    let identity = Arc::new(cluster.peers[0].identity());
    let mut peers = peers(&cluster, &tree, &[1, 2]);
    peers.daemon = Some(DaemonSession::start(client, identity, SLOTS, &known).0);
    let options = options(&fixture.root(), 1, Some(peers));
    let has_begun = Rc::new(Notify::new());
    let begin = Rc::clone(&has_begun);
    let run = Ran::watched(options, &tree, move |event, _| {
        gate.open_at(event, until);
        if let EventKind::Finished(_) = event {
            begin.notify_one();
        }
    });
    let (ran, ()) = tokio::join!(run, async {
        has_begun.notified().await;
        meanwhile(&mut cluster).await;
    });
    assert_verdicts(&ran);
    cluster.end().await;
    ran
}

fn notices_with<'a>(ran: &'a Ran, part: &str) -> Vec<&'a str> {
    let mut notices = ran.notices();
    notices.retain(|notice| notice.contains(part));
    notices
}

#[actix_rt::test]
async fn after_a_restart_the_run_claims_its_slots_and_learns_of_revocations() {
    let ran = run_while("lost peer1", async |cluster| {
        cluster.down(0).await;
        cluster.up(0).await;
        let mut client = cluster.client(0).await;
        let mut polls = Polls::new();
        while client.overview().await.unwrap().load.claimed == 0 {
            assert!(polls.next().await, "the run claims no slots");
        }
        cluster.revoke(0, 1).await;
    })
    .await;
    assert_eq!(
        notices_with(&ran, "lost peer1: its key is no longer trusted").len(),
        1
    );
    assert_eq!(notices_with(&ran, "lost peer2"), [""; 0]);
}

#[actix_rt::test]
async fn a_daemon_that_stays_away_is_reported_once() {
    let ran = run_while(ABSENCE, async |cluster| cluster.down(0).await).await;
    assert_eq!(notices_with(&ran, ABSENCE).len(), 1);
    assert_eq!(notices_with(&ran, "lost peer"), [""; 0]);
}

#[actix_rt::test]
async fn a_daemon_that_returns_with_another_key_is_not_believed() {
    let ran = run_while(ABSENCE, async |cluster| {
        cluster.down(0).await;
        let home = cluster.peers[0].home();
        std::fs::remove_file(home.key_file()).unwrap();
        home.setup().unwrap();
        cluster.up(0).await;
    })
    .await;
    assert_eq!(notices_with(&ran, ABSENCE).len(), 1);
    assert_eq!(notices_with(&ran, "lost peer"), [""; 0]);
}

#[actix_rt::test]
async fn a_daemon_that_returns_with_another_protocol_is_reported_once() {
    let ran = run_while(ABSENCE, async |cluster| {
        cluster.down(0).await;
        cluster.peers[0].settings.protocol = ProtocolVersion(PROTOCOL_VERSION.0 + 1);
        cluster.up(0).await;
    })
    .await;
    assert_eq!(notices_with(&ran, ABSENCE).len(), 1);
    assert_eq!(notices_with(&ran, "lost peer"), [""; 0]);
}

/// Stops or kills the daemon after a random number of tests, starts it after some more, and revokes
/// a peer.
async fn restart_at_random(seed: u64) {
    eprintln!("seed {seed}");
    let mut dice = fastrand::Rng::with_seed(seed);
    let (fixture, gate) = tree_with_failures();
    let tree = open(&fixture, 60);
    let mut cluster = cluster(3).await;
    cluster.down(0).await;
    let killable = if dice.bool() {
        Some(cluster.up_elsewhere(0).await)
    } else {
        cluster.up(0).await;
        None
    };
    let identity = Arc::new(cluster.peers[0].identity());
    let address = cluster.peers[0].home().local_endpoint();
    let mut client = DaemonClient::connect(address, &identity).await.unwrap();
    let known = client.peers().await.unwrap();
    let mut peers = peers(&cluster, &tree, &[1, 2]);
    peers.daemon = Some(DaemonSession::start(client, identity, SLOTS, &known).0);
    let options = options(&fixture.root(), 1, Some(peers));
    let (finished, mut progress) = watch::channel(0);
    let last_on_revoked = Rc::new(Cell::new(Instant::now()));
    let last = Rc::clone(&last_on_revoked);
    let run = Ran::watched(options, &tree, move |event, _| {
        gate.open_at(event, "lost peer1");
        match event {
            EventKind::Finished(_) => finished.send_modify(|count| *count += 1),
            EventKind::Started { place, .. } if place.peer() == Some("peer1") => {
                last.set(Instant::now());
            }
            _ => {}
        }
    });
    let (ran, revoked) = tokio::join!(run, async {
        let stop = dice.usize(1..50);
        progress.wait_for(|count| *count >= stop).await.unwrap();
        match killable {
            Some(daemon) => daemon.kill(),
            None => cluster.down(0).await,
        }
        let start = stop + dice.usize(..50);
        progress.wait_for(|count| *count >= start).await.unwrap();
        cluster.up(0).await;
        cluster.revoke(0, 1).await;
        Instant::now()
    });
    assert_verdicts(&ran);
    assert_eq!(notices_with(&ran, "lost peer2"), [""; 0], "{seed}");
    let late = last_on_revoked.get().saturating_duration_since(revoked);
    assert!(late < Duration::from_secs(3), "{seed}: {late:?}");
    cluster.end().await;
}

#[actix_rt::test]
#[ignore = "slow: .ci/full long"]
async fn fifty_random_restarts_change_no_verdict_and_miss_no_revocation() {
    for seed in (0..50).step_by(2) {
        tokio::join!(restart_at_random(seed), restart_at_random(seed + 1));
    }
}
