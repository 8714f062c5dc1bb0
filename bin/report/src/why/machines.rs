//! What each machine did in a run, or why it was not used.

use std::collections::BTreeMap;
use std::ops::Range;

use flotilla_messages::{Event, EventKind, PeerNews, PeerPart, Place, TestReport, Why};
use serde::Serialize;

use super::sheet::{Sheet, grouped, some_of, time};
use crate::format::bytes;

/// The machines of a run.
#[derive(Debug, Default, Serialize)]
pub struct MachineParts {
    /// Why no peer could be asked at all.
    local_only: Option<String>,
    local: WorkDone,
    peers: BTreeMap<String, PeerStory>,
}

#[derive(Debug, Default, Serialize)]
struct WorkDone {
    /// The number of verdicts.
    tests: u64,
    /// The sum of the run times of the attempts that count.
    busy: f64,
}

#[derive(Debug, Default, Serialize)]
struct PeerStory {
    #[serde(flatten)]
    work: WorkDone,
    /// When it first joined.
    joined: Option<f64>,
    /// Why it has not joined, or has left without a result; `None` if any result came from it.
    not_used: Option<String>,
    bytes_sent: u64,
    /// Each time that it left before the end.
    lost: Vec<Departure>,
    /// The tests that failed or were skipped there, but not here.
    differing: Vec<String>,
    /// The number of its results that this machine was to confirm.
    rechecked: u64,
    #[serde(skip)]
    is_here: bool,
    /// Since when it is being prepared.
    #[serde(skip)]
    preparing: Option<f64>,
    /// When it was last prepared: dialled, sent the inputs, and laying them out.
    #[serde(skip)]
    prepared: Range<f64>,
}

#[derive(Debug, Serialize)]
struct Departure {
    at: f64,
    reason: String,
}

impl PeerStory {
    fn waits(&mut self, reason: &str) {
        if self.joined.is_none() || self.not_used.is_some() {
            self.not_used = Some(reason.to_owned());
        }
    }

    fn change(&mut self, at: f64, part: &PeerPart) {
        let since = self.preparing.take();
        match part {
            PeerPart::Asked => {
                self.preparing = Some(at);
                self.waits("it was asked, but was not ready yet");
            }
            PeerPart::Idle { reason } => self.waits(reason),
            PeerPart::Joined { sent } => {
                self.waits("it joined, but returned no results");
                self.joined.get_or_insert(at);
                self.bytes_sent = self.bytes_sent.saturating_add(*sent);
                self.is_here = true;
                self.prepared = since.unwrap_or(at)..at;
            }
            PeerPart::Out { reason } => {
                self.waits(reason);
                if std::mem::take(&mut self.is_here) {
                    self.lost.push(Departure {
                        at,
                        reason: reason.clone(),
                    });
                }
            }
        }
    }
}

impl MachineParts {
    /// Takes the next event of the run.
    pub fn event(&mut self, event: &Event) {
        let at = event.elapsed.as_secs_f64();
        match &event.kind {
            EventKind::RunStarted(header) => self.local_only.clone_from(&header.local_only),
            EventKind::Peer(PeerNews { peer, part }) => self.peer(peer).change(at, part),
            EventKind::Sending { peer, sent, total } => {
                let peer = self.peer(peer);
                if !peer.is_here {
                    peer.preparing.get_or_insert(at);
                    peer.waits(&format!(
                        "it was not ready yet: {} of {} of inputs were sent",
                        bytes(*sent),
                        bytes(*total)
                    ));
                }
            }
            EventKind::Placed(placement) => {
                if let Why::Confirmation { peer } = &placement.why {
                    self.used(peer).rechecked += 1;
                }
            }
            EventKind::Finished(report) => self.verdict(report),
            _ => {}
        }
    }

    fn verdict(&mut self, report: &TestReport) {
        self.work(&report.place).tests += 1;
        for attempt in report.attempts() {
            self.work(&attempt.place).busy += attempt.duration().as_secs_f64();
        }
        if let Some(peer) = report.differs_on() {
            self.used(peer).differing.push(report.name.to_string());
        }
    }

    fn peer(&mut self, name: &str) -> &mut PeerStory {
        self.peers.entry(name.to_owned()).or_default()
    }

    fn used(&mut self, name: &str) -> &mut PeerStory {
        let peer = self.peer(name);
        peer.not_used = None;
        peer
    }

    fn work(&mut self, place: &Place) -> &mut WorkDone {
        match place.peer() {
            Some(name) => &mut self.used(name).work,
            None => &mut self.local,
        }
    }

    /// Returns how many peers run tests now; `None` if none can be asked.
    pub fn present(&self) -> Option<usize> {
        self.local_only
            .is_none()
            .then(|| self.peers.values().filter(|peer| peer.is_here).count())
    }

    /// Returns how much of a span of time went into preparing a machine.
    pub fn preparing(&self, place: &Place, span: Range<f64>) -> f64 {
        let peer = place.peer().and_then(|name| self.peers.get(name));
        peer.map_or(0.0, |peer| {
            (span.end.min(peer.prepared.end) - span.start.max(peer.prepared.start)).max(0.0)
        })
    }

    /// Adds what matters for a single test: which peers it could not have run on.
    pub fn write_briefly(&self, sheet: &mut Sheet) {
        sheet.rows(
            "peers",
            self.local_only
                .iter()
                .map(|_| "none (see runner why --peers)".into()),
        );
        self.write_unused(sheet);
    }

    fn write_unused(&self, sheet: &mut Sheet) {
        let unused = self
            .peers
            .iter()
            .filter_map(|(name, peer)| Some((peer.not_used.clone()?, name.clone())));
        for (reason, names) in grouped(unused.collect()) {
            sheet.row("not used", &format!("{}: {reason}", some_of(&names)));
        }
    }

    /// Adds a table of the machines that took part, and what went wrong with any.
    pub fn write(&self, sheet: &mut Sheet) {
        let local = Place::Local.to_string();
        let joined = || self.peers.iter().filter(|(_, peer)| peer.joined.is_some());
        let width = joined()
            .map(|(name, _)| name.chars().count())
            .fold(local.len(), usize::max)
            .min(60);
        let mut line = |name: &str, cells: &[String]| {
            let cells: String = cells.iter().map(|cell| format!(" {cell:>11}")).collect();
            sheet.line(&format!("  {name:width$}{cells}"));
        };
        let work = |work: &WorkDone| {
            let each = if work.tests > 0 {
                time(work.busy / work.tests as f64)
            } else {
                "-".into()
            };
            [work.tests.to_string(), time(work.busy), each]
        };
        let titles = ["tests", "busy", "per test", "joined at", "sent"].map(String::from);
        line("", &titles[..if joined().next().is_some() { 5 } else { 3 }]);
        line(&local, &work(&self.local));
        for (name, peer) in joined() {
            let more = [
                time(peer.joined.unwrap_or_default()),
                bytes(peer.bytes_sent),
            ];
            line(name, &[&work(&peer.work)[..], &more].concat());
        }
        for (name, peer) in &self.peers {
            let losses = peer
                .lost
                .iter()
                .map(|lost| (lost.reason.clone(), time(lost.at)));
            for (reason, times) in grouped(losses.collect()) {
                sheet.row("lost", &format!("{name} at {}: {reason}", some_of(&times)));
            }
        }
        for (name, peer) in self
            .peers
            .iter()
            .filter(|(_, peer)| !peer.differing.is_empty())
        {
            sheet.row(
                "differs",
                &format!(
                    "{name}: as expected here, but not there: {}",
                    some_of(&peer.differing)
                ),
            );
        }
        for (name, peer) in self.peers.iter().filter(|(_, peer)| peer.rechecked > 0) {
            sheet.row(
                "rerun",
                &format!(
                    "{name}: {} of its results had to be confirmed on this machine",
                    peer.rechecked
                ),
            );
        }
        sheet.rows(
            "peers",
            self.local_only.iter().map(|why| format!("none: {why}")),
        );
        self.write_unused(sheet);
    }
}
