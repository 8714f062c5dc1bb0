//! Tests of the HTML report, using runs with fixed times.

use std::time::{Duration, SystemTime};

use flotilla_messages::{
    CaseId, Event, EventKind, ExecutionPlace, Outcome, PeerRole, Reporter, RunStats, StopReason,
    TestPlacement,
};
use insta::assert_snapshot;

use super::{HtmlReporter, RunMetadata};
use crate::html::timeline::{MachineTrack, TimelineCollector};
use crate::results::context::ReporterContext;
use crate::tests::reporters::Known;
use crate::tests::{self, finished, peer, placement, report};

fn timeline() -> TimelineCollector {
    TimelineCollector::new("here".into(), None)
}

#[test]
fn the_data_of_a_page() {
    let mut report = HtmlReporter::new(ReporterContext::for_tests(), timeline());
    tests::play(&mut report, StopReason::Interrupted);
    let title = "run 1".into();
    let about = RunMetadata {
        matrix: None,
        partial_scores: std::collections::BTreeMap::new(),
        title,
        project: String::new(),
        failing_since: [].into(),
        facts: Vec::new(),
        is_cut: false,
        changes: None,
    };
    let (end, _) = report.end.clone().unwrap();
    let page = report.into_page(&Known, &Default::default(), about);
    let file = page.unwrap().html(&end);
    let data = file
        .lines()
        .find(|line| line.contains(r#"id="data""#))
        .unwrap();
    assert_snapshot!(data.replace("},", "},\n").replace("],\"", "],\n\""));
}

/// Returns the tracks that result from these events, whose times are in milliseconds.
fn tracks(mut timeline: TimelineCollector, events: Vec<(u64, EventKind)>) -> Vec<MachineTrack> {
    for (millis, kind) in events {
        let elapsed = Duration::from_millis(millis);
        timeline.event(&Event {
            at: SystemTime::UNIX_EPOCH,
            elapsed,
            stats: RunStats::default(),
            kind,
        });
    }
    timeline.tracks()
}

/// Returns the attempts that result from these events, with all times in milliseconds.
fn attempts(events: Vec<(u64, EventKind)>) -> Vec<String> {
    let mut attempts = Vec::new();
    for track in tracks(timeline(), events) {
        for span in track.slots.iter().flatten() {
            let verdict = span.verdict.map_or("-", |verdict| verdict.as_str());
            attempts.push(format!(
                "{} {}..{} {verdict}",
                track.name,
                span.start.as_millis(),
                span.end().as_millis()
            ));
        }
    }
    attempts
}

fn started_on_bob(test: u64) -> EventKind {
    let name = tests::case("a").name;
    let place = ExecutionPlace::Peer("bob".into());
    EventKind::Started {
        test: CaseId(test),
        name,
        place,
        timeout: Duration::MAX,
    }
}

fn placed_here() -> EventKind {
    EventKind::Placed(Box::new(TestPlacement {
        test: CaseId(1),
        place: ExecutionPlace::Local,
        ..placement()
    }))
}

#[test]
fn an_attempt_that_does_not_count_lasts_as_long_as_it_was_believed_to_run() {
    let after = |event| {
        attempts(vec![
            (10, started_on_bob(1)),
            (50, event),
            (90, finished(report(1, "a", Outcome::Pass, 20))),
        ])
    };
    let lost = peer(
        "bob",
        PeerRole::Out {
            reason: "it is silent".into(),
        },
    );
    assert_eq!(after(lost), ["here 70..90 PASS", "bob 10..50 -"]);
    assert_eq!(after(placed_here()), ["here 70..90 PASS", "bob 10..50 -"]);
}

#[test]
fn a_peer_gets_no_more_slots_than_it_joined_with() {
    let finished_on_bob = |test| {
        let mut report = report(test, "a", Outcome::Pass, 10);
        report.place = ExecutionPlace::Peer("bob".into());
        finished(report)
    };
    let slots_of_bob = |local_slots| {
        let joined = PeerRole::Joined {
            sent: 0,
            slots: Some(1),
        };
        // One batch reports both tests, with their results out of order.
        let events = vec![
            (0, peer("bob", joined)),
            (100, started_on_bob(1)),
            (101, started_on_bob(2)),
            (102, finished_on_bob(2)),
            (300, finished_on_bob(1)),
        ];
        let timeline = TimelineCollector::new("here".into(), local_slots);
        tracks(timeline, events)[0].slots.len()
    };
    assert_eq!(slots_of_bob(Some(4)), 1);
    // In merged shards, the two attempts may really have different clocks.
    assert_eq!(slots_of_bob(None), 2);
}

#[test]
fn an_attempt_whose_rerun_is_called_off_is_shown_once() {
    let failed = report(1, "a", Outcome::Fail, 20);
    let events = vec![
        (30, EventKind::Rerun(Box::new(failed.clone()))),
        (90, finished(failed)),
    ];
    assert_eq!(attempts(events), ["here 10..30 FAIL"]);
}

#[test]
fn each_attempt_of_a_cross_check_is_shown_once() {
    let mut failed = report(1, "a", Outcome::Fail, 20);
    failed.place = ExecutionPlace::Peer("bob".into());
    let mut check = report(1, "a", Outcome::Pass, 20);
    check.attempt = 2;
    let events = vec![
        (10, started_on_bob(1)),
        (30, EventKind::Held(Box::new(failed.clone()))),
        (60, EventKind::Held(Box::new(check))),
        (90, finished(failed)),
    ];
    assert_eq!(attempts(events), ["here 40..60 PASS", "bob 10..30 FAIL"]);
}
