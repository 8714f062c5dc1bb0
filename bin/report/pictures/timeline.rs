//! When and where each attempt of a run ran, and what happened to the machines.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_messages::{
    CaseId, Event, EventKind, PeerNews, PeerPart, Place, Placement, Reporter, TestReport, Times,
    Why,
};
use serde::Serialize;

use super::slots::{SeenSpan, Span, lay_out};
use crate::format::bytes;
use crate::report::shared::early_end;

/// A machine's part of the timeline.
#[derive(Debug)]
pub struct Track {
    /// The machine's name.
    pub name: String,
    /// The job slots that were used, each with its attempts in the order of time.
    pub slots: Vec<Vec<Span>>,
    /// What else happened, in the order of time.
    pub marks: Vec<TrackMark>,
}

/// Something that happened to a machine.
#[derive(Debug)]
pub struct TrackMark {
    /// What it was.
    pub kind: MarkKind,
    /// When it began, since the run's start.
    pub start: Duration,
    /// When it ended; only a transfer takes time.
    pub end: Duration,
    /// Its description. Except for a notice, it reads well after the machine's name.
    pub text: String,
}

/// The kinds of [`TrackMark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MarkKind {
    /// A peer gets ready: it is asked, receives inputs and lays them out.
    Transfer,
    /// A peer that had joined runs no further tests.
    Loss,
    /// A peer does not join.
    Unused,
    /// The runner told its user something.
    Notice,
}

/// What has been seen of a machine so far.
#[derive(Debug, Default)]
struct SeenMachine {
    /// The tests that started there since it last left.
    started: Vec<CaseId>,
    spans: Vec<SeenSpan>,
    marks: Vec<TrackMark>,
    /// Since when it has been getting ready, and the bytes sent to it since.
    transfer: Option<(Duration, u64)>,
    has_joined: bool,
}

impl SeenMachine {
    fn mark(&mut self, kind: MarkKind, now: Duration, text: String) {
        self.marks.push(TrackMark {
            kind,
            start: now,
            end: now,
            text,
        });
    }

    fn join(&mut self, now: Duration, sent: u64) {
        let start = self.transfer.take().map_or(now, |(since, _)| since);
        let text = format!("joined ({} sent)", bytes(sent));
        self.marks.push(TrackMark {
            kind: MarkKind::Transfer,
            start,
            end: now,
            text,
        });
        self.has_joined = true;
    }

    fn break_off_transfer(&mut self, now: Duration) {
        if let Some((start, sent @ 1..)) = self.transfer.take() {
            let text = format!("did not join (at least {} sent)", bytes(sent));
            self.marks.push(TrackMark {
                kind: MarkKind::Transfer,
                start,
                end: now,
                text,
            });
        }
    }

    fn leave(&mut self, now: Duration, reason: &str) {
        self.break_off_transfer(now);
        match std::mem::take(&mut self.has_joined) {
            true => self.mark(MarkKind::Loss, now, format!("left the run: {reason}")),
            false => self.mark(MarkKind::Unused, now, format!("is not used: {reason}")),
        }
    }
}

/// An attempt that has started and has no result yet.
#[derive(Debug)]
struct OpenSpan {
    span: Span,
    place: Place,
    /// Until when it is believed to have run, if it runs no more.
    until: Option<Duration>,
}

/// A reporter that collects the timeline of a run.
#[derive(Debug)]
pub struct Timeline {
    /// The name of the runner's machine, and its number of job slots if that is known.
    local: (String, Option<usize>),
    /// By the peer's name; the runner's machine is the first.
    machines: BTreeMap<Option<String>, SeenMachine>,
    open: BTreeMap<CaseId, OpenSpan>,
    /// The number of the last attempt of each test that is to be rerun.
    reruns: BTreeMap<CaseId, u32>,
    /// The peer that the latest event was about, if any.
    announced: Option<String>,
    now: Duration,
}

impl Timeline {
    /// Creates the timeline of a runner on this machine, with its number of job slots, if known.
    pub fn new(machine: String, jobs: Option<usize>) -> Self {
        Self {
            local: (machine, jobs),
            machines: BTreeMap::new(),
            open: BTreeMap::new(),
            reruns: BTreeMap::new(),
            announced: None,
            now: Duration::ZERO,
        }
    }

    /// Returns the machines to which anything happened. What is still going on ends with the last event.
    pub fn tracks(mut self) -> Vec<Track> {
        while let Some(&test) = self.open.keys().next() {
            self.abandon(test);
        }
        let track = |(peer, mut machine): (Option<String>, SeenMachine)| {
            machine.break_off_transfer(self.now);
            let (name, jobs) = peer.map_or_else(|| self.local.clone(), |peer| (peer, None));
            Track {
                name,
                slots: lay_out(machine.spans, jobs),
                marks: machine.marks,
            }
        };
        let tracks = self.machines.into_iter().map(track);
        tracks
            .filter(|track| !track.slots.is_empty() || !track.marks.is_empty())
            .collect()
    }

    fn machine(&mut self, peer: Option<&str>) -> &mut SeenMachine {
        self.machines.entry(peer.map(str::to_owned)).or_default()
    }

    fn result(&mut self, report: &TestReport) {
        let test = report.test;
        let duration = report.duration();
        let ended = self.now;
        if self
            .open
            .get(&test)
            .is_some_and(|open| open.place != report.place)
        {
            self.abandon(test);
        }
        let started = self.open.remove(&test).map(|open| open.span.start);
        if report.output.is_none() {
            return;
        }
        // The starts of confirmations and of second copies are not reported.
        let start = started.unwrap_or(ended.saturating_sub(duration));
        let name = report.name.clone();
        let verdict = Some(report.verdict());
        let span = Span {
            test,
            name,
            start,
            duration,
            verdict,
            times: report.times,
        };
        self.machine(report.place.peer())
            .spans
            .push(SeenSpan { span, ended });
    }

    /// Ends the open attempt of a test, if there is one, without a result.
    fn abandon(&mut self, test: CaseId) {
        let Some(OpenSpan {
            mut span,
            place,
            until,
        }) = self.open.remove(&test)
        else {
            return;
        };
        let ended = until.unwrap_or(self.now);
        span.duration = ended.saturating_sub(span.start);
        self.machine(place.peer())
            .spans
            .push(SeenSpan { span, ended });
    }

    fn placed(&mut self, placement: &Placement) {
        match (&placement.why, self.open.get_mut(&placement.test)) {
            // It has ended, and no event says when.
            (Why::Confirmation { .. }, Some(open)) => open.until = Some(open.span.start),
            (Why::Late { .. }, _) => {}
            _ => self.abandon(placement.test),
        }
    }

    fn peer(&mut self, PeerNews { peer, part }: &PeerNews) {
        let now = self.now;
        self.announced = Some(peer.clone());
        let machine = self.machine(Some(peer));
        match part {
            PeerPart::Asked => {
                machine.break_off_transfer(now);
                machine.transfer = Some((now, 0));
            }
            PeerPart::Joined { sent } => machine.join(now, *sent),
            // To wait for a busy peer is no transfer.
            PeerPart::Idle { .. } => machine.break_off_transfer(now),
            PeerPart::Out { reason } => {
                machine.leave(now, reason);
                // They stay open: some may have ended long ago, with results that wait for their confirmation.
                for test in std::mem::take(&mut machine.started) {
                    if let Some(open) = self
                        .open
                        .get_mut(&test)
                        .filter(|open| open.place.peer() == Some(peer))
                    {
                        open.until.get_or_insert(now);
                    }
                }
            }
        }
    }
}

impl Reporter for Timeline {
    fn event(&mut self, event: &Event) {
        let now = self.now.max(event.elapsed);
        self.now = now;
        let announced = self.announced.take();
        match &event.kind {
            EventKind::Started {
                test, name, place, ..
            } => {
                self.abandon(*test);
                let duration = Duration::ZERO;
                let times = Times::default();
                let span = Span {
                    test: *test,
                    name: name.clone(),
                    start: now,
                    duration,
                    verdict: None,
                    times,
                };
                self.machine(place.peer()).started.push(*test);
                self.open.insert(
                    *test,
                    OpenSpan {
                        span,
                        place: place.clone(),
                        until: None,
                    },
                );
            }
            EventKind::Rerun(report) => {
                self.result(report);
                self.reruns.insert(report.test, report.attempt);
            }
            EventKind::Finished(report) => match self.reruns.remove(&report.test) {
                // The rerun came to nothing, and the attempt before it is the verdict.
                Some(attempt) if attempt == report.attempt => self.abandon(report.test),
                _ => self.result(report),
            },
            EventKind::Placed(placement) => self.placed(placement),
            EventKind::Peer(news) => self.peer(news),
            EventKind::Sending { peer, sent, .. } => {
                self.machine(Some(peer)).transfer.get_or_insert((now, 0)).1 = *sent;
            }
            // It repeats the event before it.
            EventKind::Notice(text) if announced.is_some_and(|peer| text.starts_with(&peer)) => {}
            EventKind::Notice(text) => self.machine(None).mark(MarkKind::Notice, now, text.clone()),
            EventKind::Stopping(reason) => {
                self.machine(None).mark(
                    MarkKind::Notice,
                    now,
                    early_end::announcement(*reason).into(),
                );
            }
            _ => {}
        }
    }
}
