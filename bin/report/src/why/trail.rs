//! Where a test was scheduled and why, and where its time went. `--explain` prints this live for
//! every test.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use flotilla_messages::{
    CaseId, Cases, Event, EventKind, PeerRole, PeerUpdate, Place, Placement, Reporter, TestReport,
    Why,
};
use serde::Serialize;

use super::{Sheet, grouped, machine, some_of, time};
use crate::text::format::bytes;
use crate::text::stream::Console;

/// Tracks the tests of a run, retaining only those in flight.
#[derive(Debug, Default)]
pub struct Trails {
    /// What each machine has contributed so far.
    pub machines: MachineUsage,
    /// The number of tests listed so far, with the time of each update.
    listings: Vec<(u64, f64)>,
    in_flight: BTreeMap<CaseId, Vec<TrailStep>>,
}

/// One placement of a test.
#[derive(Clone, Debug, Serialize)]
pub struct TrailStep {
    at: f64,
    peer: Option<String>,
    attempt: u32,
    /// The machine-readable reason.
    cause: &'static str,
    /// The human-readable reason.
    pub reason: String,
    /// When the test was listed.
    #[serde(skip)]
    listed: f64,
    /// Whether the test was simply next in line, on the only machine.
    #[serde(skip)]
    pub is_obvious: bool,
}

/// A breakdown of the time from the start of the run to a test's verdict.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct TimeSpent {
    /// Until the test was listed.
    listed: f64,
    /// Until the test was first assigned to a machine, excluding `inputs`.
    waiting: f64,
    /// The part of the wait spent connecting to the test's peer, sending its inputs and setting
    /// them up.
    inputs: f64,
    /// From the first placement to the one that produced the verdict.
    earlier_placements: f64,
    /// Queued on the machine, until the process started.
    queued: f64,
    /// In transit to and from the peer, and being judged there.
    sent: f64,
    /// The duration of the process.
    run: f64,
    /// The remainder, until the verdict.
    judged: f64,
}

impl Trails {
    /// Handles the next event of the run.
    pub fn event(&mut self, event: &Event) {
        self.machines.event(event);
        let at = event.elapsed.as_secs_f64();
        match &event.kind {
            EventKind::Listed { tests, .. } => self.listings.push((*tests, at)),
            EventKind::Placed(placement) => {
                let step = self.step(at, placement);
                self.in_flight.entry(placement.test).or_default().push(step);
            }
            _ => {}
        }
    }

    fn step(
        &self,
        at: f64,
        Placement {
            position,
            place,
            attempt,
            why,
            ..
        }: &Placement,
    ) -> TrailStep {
        let listing = self
            .listings
            .partition_point(|(tests, _)| *tests <= u64::from(*position));
        let is_in_turn = matches!(
            why,
            Why::Next { .. }
                | Why::Share { .. }
                | Why::Early(_)
                | Why::Heavy
                | Why::Group
                | Why::Serial
        );
        let joined_peer_count = if is_in_turn && place.peer().is_none() {
            self.machines.joined_peer_count()
        } else {
            None
        };
        let peers_note = match joined_peer_count {
            None => "",
            Some(0) => "; no peer was ready then",
            Some(_) => "; peers were taking tests too",
        };
        TrailStep {
            at,
            peer: place.peer().map(String::from),
            attempt: *attempt,
            cause: why.word(),
            is_obvious: self.machines.joined_peer_count().is_none()
                && matches!(why, Why::Next { .. } | Why::Share { .. }),
            reason: format!("{why}{peers_note}"),
            listed: self.listings.get(listing).map_or(at, |(_, at)| *at),
        }
    }

    /// Returns the tests that were placed and have no verdict.
    pub fn in_flight(&self) -> impl Iterator<Item = CaseId> {
        self.in_flight.keys().copied()
    }

    /// Returns the placements of a test that is in flight.
    pub fn steps(&self, test: CaseId) -> &[TrailStep] {
        self.in_flight.get(&test).map_or(&[], Vec::as_slice)
    }

    /// Stops tracking a finished test. Returns its placements, and its time breakdown if it was
    /// placed.
    pub fn finish(
        &mut self,
        event: &Event,
        report: &TestReport,
    ) -> (Vec<TrailStep>, Option<TimeSpent>) {
        let steps = self.in_flight.remove(&report.test).unwrap_or_default();
        let produced_verdict = |step: &&TrailStep| {
            (step.peer.as_deref(), step.attempt) == (report.place.peer(), report.attempt)
        };
        let spent = steps
            .first()
            .zip(steps.iter().rfind(produced_verdict))
            .map(|(first, last)| {
                let inputs = self
                    .machines
                    .preparation_time(&report.place, first.listed..first.at);
                let [queued, sent, run] = [
                    report.times.queued,
                    report.times.transfer,
                    report.duration(),
                ]
                .map(|time| time.as_secs_f64());
                TimeSpent {
                    listed: first.listed,
                    waiting: (first.at - first.listed - inputs).max(0.0),
                    inputs,
                    earlier_placements: last.at - first.at,
                    queued,
                    sent,
                    run,
                    judged: (event.elapsed.as_secs_f64() - last.at - queued - sent - run).max(0.0),
                }
            });
        (steps, spent)
    }
}

impl fmt::Display for TrailStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", machine(self.peer.as_ref()), self.reason)
    }
}

/// Formats as `listed 2 ms, waiting 1.20 s (96%), queued 1 ms, run 40 ms`, with a percentage for
/// the largest part. Omits parts below a millisecond.
impl fmt::Display for TimeSpent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            ("listed", self.listed),
            ("inputs sent", self.inputs),
            ("waiting", self.waiting),
            ("earlier tries", self.earlier_placements),
            ("queued", self.queued),
            ("sent", self.sent),
            ("run", self.run),
            ("judged", self.judged),
        ];
        let times = parts.map(|(_, secs)| secs);
        let all = times.iter().sum::<f64>();
        let most = times.into_iter().fold(f64::MIN_POSITIVE, f64::max);
        let shown = parts
            .into_iter()
            .filter(|(name, secs)| *name == "run" || *secs >= 0.001)
            .map(|(name, secs)| {
                let share = if secs >= most {
                    format!(" ({:.0}%)", 100.0 * secs / all)
                } else {
                    String::new()
                };
                format!("{name} {}{share}", time(secs))
            });
        f.write_str(&shown.collect::<Vec<_>>().join(", "))
    }
}

/// A reporter that prints each placement, each test's time breakdown, and finally a table of the
/// machines.
pub struct Explain {
    console: Console,
    cases: Arc<dyn Cases>,
    trails: Trails,
}

impl Explain {
    /// Creates a reporter that writes to `console` and looks up test names in `cases`.
    pub fn new(console: Console, cases: Arc<dyn Cases>) -> Self {
        Self {
            console,
            cases,
            trails: Trails::default(),
        }
    }

    fn scheduled(
        &self,
        Placement {
            test,
            place,
            attempt,
            ..
        }: &Placement,
    ) -> String {
        let attempt = if *attempt > 1 {
            format!(" (attempt {attempt})")
        } else {
            String::new()
        };
        let place = place
            .peer()
            .map_or_else(|| "locally".to_owned(), |peer| format!("on {peer}"));
        let why = self
            .trails
            .steps(*test)
            .last()
            .map_or("", |step| &step.reason);
        format!(
            "scheduled {} {place}{attempt}: {why}",
            self.cases.name(*test)
        )
    }
}

impl Reporter for Explain {
    fn event(&mut self, event: &Event) {
        self.trails.event(event);
        let mut sheet = Sheet::default();
        match &event.kind {
            EventKind::Placed(placement) => sheet.line(&self.scheduled(placement)),
            EventKind::Finished(report) => {
                if let (_, Some(time)) = self.trails.finish(event, report) {
                    sheet.line(&format!("time of {}: {time}", report.name));
                }
            }
            EventKind::RunFinished(_) => self.trails.machines.write(&mut sheet),
            _ => {}
        }
        self.console.write(sheet.text.as_bytes());
    }
}

/// What each machine contributed to a run.
#[derive(Debug, Default, Serialize)]
pub struct MachineUsage {
    /// The reason why no peer could be used at all.
    local_only: Option<String>,
    local: WorkDone,
    peers: BTreeMap<String, PeerActivity>,
}

#[derive(Debug, Default, Serialize)]
struct WorkDone {
    /// The number of verdicts.
    tests: u64,
    /// The total duration of the valid attempts.
    busy: f64,
}

#[derive(Debug, Default, Serialize)]
struct PeerActivity {
    #[serde(flatten)]
    work: WorkDone,
    /// When the peer first joined.
    joined: Option<f64>,
    /// Why the peer did not join, or left without a result. `None` if it returned any result.
    not_used: Option<String>,
    bytes_sent: u64,
    /// Each time the peer left before the end of the run.
    lost: Vec<Departure>,
    /// The tests that failed or were skipped on the peer, but not locally.
    differing: Vec<String>,
    /// The number of the peer's results that were scheduled for a check.
    rechecked: u64,
    #[serde(skip)]
    is_joined: bool,
    /// When the current preparation started.
    #[serde(skip)]
    preparing_since: Option<f64>,
    /// The time span of the last preparation: connecting, sending the inputs, and setting them up.
    #[serde(skip)]
    prepared: Range<f64>,
}

#[derive(Debug, Serialize)]
struct Departure {
    at: f64,
    reason: String,
}

impl PeerActivity {
    fn note_unused(&mut self, reason: &str) {
        if self.joined.is_none() || self.not_used.is_some() {
            self.not_used = Some(reason.to_owned());
        }
    }

    fn record_role(&mut self, at: f64, role: &PeerRole) {
        let since = self.preparing_since.take();
        match role {
            PeerRole::Asked => {
                self.preparing_since = Some(at);
                self.note_unused("it was contacted, but was not ready yet");
            }
            PeerRole::Idle { reason } => self.note_unused(reason),
            PeerRole::Joined { sent, .. } => {
                self.note_unused("it joined, but returned no results");
                self.joined.get_or_insert(at);
                self.bytes_sent = self.bytes_sent.saturating_add(*sent);
                self.is_joined = true;
                self.prepared = since.unwrap_or(at)..at;
            }
            PeerRole::Out { reason } => {
                self.note_unused(reason);
                if std::mem::take(&mut self.is_joined) {
                    self.lost.push(Departure {
                        at,
                        reason: reason.clone(),
                    });
                }
            }
        }
    }
}

impl MachineUsage {
    /// Handles the next event of the run.
    pub fn event(&mut self, event: &Event) {
        let at = event.elapsed.as_secs_f64();
        match &event.kind {
            EventKind::RunStarted(header) => self.local_only.clone_from(&header.local_only),
            EventKind::Peer(PeerUpdate { peer, role }) => self.peer(peer).record_role(at, role),
            EventKind::Sending { peer, sent, total } => {
                let peer = self.peer(peer);
                if !peer.is_joined {
                    peer.preparing_since.get_or_insert(at);
                    peer.note_unused(&format!(
                        "it was not ready yet: {} of {} of inputs were sent",
                        bytes(*sent),
                        bytes(*total)
                    ));
                }
            }
            EventKind::Placed(placement) => {
                if let Why::Check { peer } = &placement.why {
                    self.mark_used(peer).rechecked += 1;
                }
            }
            EventKind::Finished(report) => self.record_verdict(report),
            _ => {}
        }
    }

    fn record_verdict(&mut self, report: &TestReport) {
        self.mark_place_used(&report.place).tests += 1;
        for attempt in report.all_attempts() {
            self.mark_place_used(&attempt.place).busy += attempt.duration().as_secs_f64();
        }
        if let Some(peer) = report.differs_on() {
            self.mark_used(peer).differing.push(report.name.to_string());
        }
    }

    fn peer(&mut self, name: &str) -> &mut PeerActivity {
        self.peers.entry(name.to_owned()).or_default()
    }

    fn mark_used(&mut self, name: &str) -> &mut PeerActivity {
        let peer = self.peer(name);
        peer.not_used = None;
        peer
    }

    fn mark_place_used(&mut self, place: &Place) -> &mut WorkDone {
        match place.peer() {
            Some(name) => &mut self.mark_used(name).work,
            None => &mut self.local,
        }
    }

    /// Returns the number of peers currently running tests, or `None` if the run is local-only.
    pub fn joined_peer_count(&self) -> Option<usize> {
        self.local_only
            .is_none()
            .then(|| self.peers.values().filter(|peer| peer.is_joined).count())
    }

    /// Returns how much of a time span was spent preparing a machine.
    pub fn preparation_time(&self, place: &Place, span: Range<f64>) -> f64 {
        let peer = place.peer().and_then(|name| self.peers.get(name));
        peer.map_or(0.0, |peer| {
            (span.end.min(peer.prepared.end) - span.start.max(peer.prepared.start)).max(0.0)
        })
    }

    /// Adds the peers that ran no test, and why.
    pub fn write_unused(&self, sheet: &mut Sheet) {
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
                    "{name}: {} of its results were checked by running the test elsewhere",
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

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use flotilla_messages::{PeerRole, PeerUpdate, Place, RunStats};

    use super::*;

    #[test]
    fn a_placement_knows_when_its_test_was_listed_and_whether_peers_were_there() {
        let listed = |tests| EventKind::Listed {
            tests,
            complete: false,
        };
        let placed = |position| {
            EventKind::Placed(Box::new(Placement {
                test: CaseId(0),
                position,
                place: Place::Local,
                attempt: 1,
                why: Why::Heavy,
            }))
        };
        let joined = EventKind::Peer(PeerUpdate {
            peer: "bob".into(),
            role: PeerRole::Joined {
                sent: 0,
                slots: None,
            },
        });
        let mut trails = Trails::default();
        for (second, kind) in (1..).zip([listed(2), listed(5), placed(1), joined, placed(2)]) {
            trails.event(&Event {
                at: UNIX_EPOCH,
                elapsed: Duration::from_secs(second),
                stats: RunStats::default(),
                kind,
            });
        }
        let steps: Vec<_> = trails
            .steps(CaseId(0))
            .iter()
            .map(|step| (step.listed, &*step.reason))
            .collect();
        let room = "next heavy test; peers were taking tests too";
        assert_eq!(
            steps,
            [
                (1.0, "next heavy test; no peer was ready then"),
                (2.0, room)
            ]
        );
    }
}
