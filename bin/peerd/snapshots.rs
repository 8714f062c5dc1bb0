//! Snapshot tests for the full output of `peerd status` and `peerd peers --all`.

use flotilla_messages::Fingerprint;
use flotilla_messages::port::activity::{
    ActivityTotals, ClusterActivity, JobActivity, JobStage, MachineActivity, RunDescription,
    RunProgress, StoreSize, TestTally,
};
use flotilla_messages::port::local::{
    DaemonOverview, DiscoveryStats, LinkFailure, LinkView, PeerView, PortView,
    RefusedConnectionView, RunRefusal,
};
use flotilla_messages::port::status::MachineLoad;
use insta::assert_snapshot;

use super::cluster::ClusterSnapshot;
use crate::peerd::{peers, status};

/// 2023-11-14 22:13:20 UTC.
pub const NOW: u64 = 1_700_000_000;

pub fn key(number: u8) -> Fingerprint {
    Fingerprint([number; 32])
}

pub fn overview() -> DaemonOverview {
    let refusal = RefusedConnectionView {
        time: NOW - 90,
        address: "10.0.0.66:40000".into(),
        key: Some(key(66)),
        reason: "the key is not trusted".into(),
    };
    let port = |name: &str, address: &str, links| PortView {
        name: name.into(),
        address: address.into(),
        links,
        refused: 0,
        refusals: Vec::new(),
    };
    DaemonOverview {
        fingerprint: key(1),
        pid: 4711,
        software: "0.1.0".into(),
        commit: None,
        platform: "linux x86_64".into(),
        since: NOW - 90_000,
        jobs: 8,
        load: MachineLoad {
            running: 3,
            claimed: 2,
            waiting: 1,
            average: Some(250),
            draining: false,
        },
        ports: vec![
            port("Local", "127.0.0.1:4000", 1),
            PortView {
                refused: 1,
                refusals: vec![refusal],
                ..port("Work", "0.0.0.0:4001", 2)
            },
            port("Status", "0.0.0.0:4002", 0),
        ],
        discovery: Some(DiscoveryStats {
            port: 4003,
            good: 120,
            forged: 1,
            malformed: 2,
            dropped: 0,
            replayed: 3,
            shared_port: 9993,
        }),
        statement: Some((12, NOW + 86_400)),
        trusted: 3,
        warnings: vec!["the clock was set back by 3 s".into()],
        expiring_trust: Vec::new(),
        guests: vec![JobActivity {
            client: key(2),
            subject: RunDescription::new("/src/v8", "mjsunit"),
            stage: JobStage::Working,
            tests: TestTally {
                running: 3,
                ..TestTally::default()
            },
        }],
        confinement: Some(flotilla_messages::ConfinementLevel::Full),
        name: Some("alpha".into()),
    }
}

/// A peer that can be used.
fn usable() -> PeerView {
    PeerView {
        fingerprint: key(2),
        address: Some("10.0.0.2:4001".into()),
        jobs: Some(4),
        platform: Some("linux aarch64".into()),
        software: Some("0.1.0".into()),
        load: Some(MachineLoad {
            running: 0,
            claimed: 0,
            waiting: 0,
            average: None,
            draining: false,
        }),
        chain: vec![key(2)],
        trusts_me: vec![key(3), key(1)],
        barred: false,
        heard: Some(2500),
        present: true,
        link: LinkView::Up { suspected: false },
        obstacle: None,
        name: Some("beta".into()),
        remedy: None,
        revocation: None,
        first_name: None,
        refusal: None,
    }
}

/// Peers of all kinds.
pub fn known() -> Vec<PeerView> {
    let unknown = PeerView {
        fingerprint: key(4),
        address: None,
        jobs: None,
        platform: None,
        software: None,
        load: None,
        chain: Vec::new(),
        trusts_me: Vec::new(),
        heard: None,
        present: false,
        link: LinkView::None,
        obstacle: Some("not trusted".into()),
        remedy: Some("run `peerd approve 0404040404040404`".into()),
        name: None,
        ..usable()
    };
    vec![
        usable(),
        PeerView {
            fingerprint: key(3),
            chain: vec![key(2), key(3)],
            link: LinkView::Up { suspected: true },
            obstacle: Some("not responding".into()),
            ..usable()
        },
        unknown.clone(),
        PeerView {
            fingerprint: key(5),
            barred: true,
            heard: Some(61_000),
            link: LinkView::Down {
                reason: "connection refused".into(),
                cause: LinkFailure::Other,
            },
            revocation: Some("revoked here".into()),
            obstacle: Some("revoked here".into()),
            remedy: None,
            ..unknown
        },
    ]
}

#[test]
fn status_for_people() {
    assert_snapshot!(status::text(&overview(), None, &known(), NOW, false));
}

#[test]
fn the_status_of_an_outdated_daemon_suggests_a_restart() {
    let outdated = DaemonOverview {
        software: "0.0.9".into(),
        ..overview()
    };
    assert!(status::text(&outdated, None, &[], NOW, false).contains("run `peerd restart`"));
    let other_commit = DaemonOverview {
        commit: Some("123456789".into()),
        ..overview()
    };
    let text = status::text(&other_commit, None, &[], NOW, false);
    assert!(
        text.starts_with("peerd 0.1.0 (123456789)") && text.contains("run `peerd restart`"),
        "{text}"
    );
}

#[test]
fn status_with_all_details() {
    assert_snapshot!(status::text(
        &overview(),
        "127.0.0.1:9995".parse().ok(),
        &known(),
        NOW,
        true
    ));
}

#[test]
fn strangers_do_not_hide_trusted_peers() {
    let stranger = |number| PeerView {
        fingerprint: key(number),
        ..known()[2].clone()
    };
    let crowd: Vec<PeerView> = (10..60).map(stranger).chain([usable()]).collect();
    let table = peers::table(&crowd);
    let lines: Vec<&str> = table.lines().collect();
    assert!(lines[0].starts_with("beta"), "{table}");
    assert_eq!(
        (lines.len(), lines[21]),
        (
            22,
            "and 30 more that are not trusted (see `peerd peers --all`)"
        )
    );
}

#[test]
fn status_of_a_daemon_without_peers() {
    let quiet = DaemonOverview {
        guests: Vec::new(),
        discovery: None,
        statement: None,
        warnings: Vec::new(),
        ports: Vec::new(),
        ..overview()
    };
    assert_snapshot!(status::text(&quiet, None, &[], NOW, false));
}

#[test]
fn status_for_programs() {
    assert_snapshot!(status::json(&overview(), None, &known()).replace(",\"", ",\n\""));
}

#[test]
fn peers_for_people() {
    assert_snapshot!(peers::text(&known(), false));
}

#[test]
fn peers_for_programs() {
    assert_snapshot!(peers::json(&known()).replace(",\"", ",\n\""));
}

#[test]
fn a_peer_that_rejects_every_run_is_not_shown_as_ready() {
    let refusal = Some(RunRefusal {
        time: 0,
        reason: "no space".into(),
        in_a_row: 3,
    });
    let known = [PeerView {
        refusal,
        ..usable()
    }];
    let end = "  rejects every run (3 in a row)\n  last rejected a run on 1970-01-01 00:00 UTC: no space\n";
    assert!(peers::text(&known, false).ends_with(end));
    assert!(peers::table(&known).ends_with("  rejects every run: no space\n"));
}

/// This machine has a run in this tree, and a peer helps. Another peer of the same name is silent.
pub fn cluster(tree: &str) -> ClusterSnapshot {
    let subject = RunDescription::new(tree, "mjsunit");
    let tests = TestTally {
        queued: 0,
        running: 3,
        ran: 700,
        unexpected: 1,
    };
    let store = Some(StoreSize {
        used: 52_000_000,
        limit: 10 << 30,
    });
    let busy = MachineActivity {
        tests,
        per_minute: 1500,
        store,
        ..MachineActivity::default()
    };
    let job = JobActivity {
        client: key(1),
        subject: subject.clone(),
        stage: JobStage::Working,
        tests,
    };
    let run = RunProgress {
        subject,
        seconds: 28,
        total: Some(5000),
        finished: 1400,
        unexpected: 2,
        here: tests,
        before_link: TestTally::default(),
    };
    let sample = |rate| {
        Some(ActivityTotals {
            machines: 2.0,
            rate,
            running: 6.0,
            queued: 0.0,
        })
    };
    let activities = ClusterActivity {
        own: MachineActivity {
            own_runs: 1,
            runs: vec![run],
            ..busy.clone()
        },
        neighbors: vec![(
            key(2),
            MachineActivity {
                served: 1,
                waiting: 2,
                jobs: vec![job],
                ..busy
            },
        )],
        hour: [
            vec![None; 90],
            vec![sample(20.0); 15],
            vec![sample(50.0); 15],
        ]
        .concat(),
    };
    ClusterSnapshot::new(NOW, overview(), known(), activities)
}
