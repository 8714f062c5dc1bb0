//! Tracks the progress of a run: counts, running tests, and the data for the final summary. Updated
//! with each event.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use crate::{
    CaseId, Event, EventKind, ExecutionPlace, FlakyTest, Outcome, PeerContribution, PeerRole,
    PeerRoleChange, RunEnd, RunStats, RunStatus, RunSummary, RunningTest, TestReport,
};

/// A point in time, on both the monotonic and the wall clock.
#[derive(Clone, Copy, Debug)]
pub struct Timestamp {
    /// The monotonic clock, for measuring durations.
    pub instant: Instant,
    /// The wall clock, for dates.
    pub at: SystemTime,
}

/// A running test.
struct ActiveTest {
    test: RunningTest,
    /// Whether it was already reported as slow.
    reported_slow: bool,
}

impl ActiveTest {
    /// Whether the test has used a third of its timeout.
    fn is_slow(&self, elapsed: Duration) -> bool {
        elapsed.saturating_sub(self.test.since) >= self.test.timeout / 3
    }
}

/// Creates a run's events, and keeps its statistics up to date.
pub struct ProgressTracker {
    begun: Instant,
    stats: RunStats,
    running: BTreeMap<CaseId, ActiveTest>,
    flaky: Vec<FlakyTest>,
    peers: BTreeMap<String, PeerContribution>,
}

impl ProgressTracker {
    /// Creates the progress of a run that began at `begun`.
    pub fn new(begun: Instant) -> Self {
        Self {
            begun,
            stats: RunStats::default(),
            running: BTreeMap::new(),
            flaky: Vec::new(),
            peers: BTreeMap::new(),
        }
    }

    /// Returns the time from the run's start to `now`.
    pub fn elapsed(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.begun)
    }

    /// Returns the counts so far.
    pub fn stats(&self) -> RunStats {
        self.stats
    }

    /// Creates an event of this kind, and updates the counts.
    pub fn event(&mut self, now: Timestamp, kind: EventKind) -> Event {
        let elapsed = self.elapsed(now.instant);
        match &kind {
            EventKind::Listed { tests, complete } => {
                self.stats.listed = *tests;
                self.stats.listing_complete = *complete;
            }
            EventKind::Started {
                test,
                name,
                place,
                timeout,
            } => {
                let name = name.clone();
                let place = place.clone();
                let running = RunningTest {
                    name,
                    place,
                    since: elapsed,
                    timeout: *timeout,
                };
                self.running.insert(
                    *test,
                    ActiveTest {
                        test: running,
                        reported_slow: false,
                    },
                );
            }
            EventKind::Rerun(report) | EventKind::Held(report) => {
                self.running.remove(&report.test);
            }
            EventKind::Finished(report) => {
                self.running.remove(&report.test);
                self.record_verdict(report);
            }
            EventKind::Peer(update) => self.update_peer(update),
            EventKind::RunStarted(_)
            | EventKind::Stopping(_)
            | EventKind::Slow(_)
            | EventKind::Sending { .. }
            | EventKind::Asked(_)
            | EventKind::Pausing
            | EventKind::Notice(_)
            | EventKind::Warning(_)
            | EventKind::Placed(_)
            | EventKind::RunFinished(_) => {}
        }
        self.stats.running = self.running.len() as u64;
        Event {
            at: now.at,
            elapsed,
            stats: self.stats,
            kind,
        }
    }

    /// Returns the state of the run at `now`.
    pub fn status(&self, now: Timestamp) -> RunStatus {
        let running = self
            .by_start()
            .into_iter()
            .map(|(_, test)| test.clone())
            .collect();
        let peers = self
            .peers
            .values()
            .filter(|peer| peer.sent.is_some() && peer.why_unused.is_none())
            .count();
        RunStatus {
            at: now.at,
            elapsed: self.elapsed(now.instant),
            stats: self.stats,
            running,
            peers,
        }
    }

    /// Returns the tests that have become slow (used a third of their timeout) since the last call,
    /// in start order.
    pub fn take_newly_slow(&mut self, now: Instant) -> Vec<RunningTest> {
        let elapsed = self.elapsed(now);
        let slow = self
            .running
            .values_mut()
            .filter(|running| !running.reported_slow && running.is_slow(elapsed));
        let mut slow: Vec<RunningTest> = slow
            .map(|running| {
                running.reported_slow = true;
                running.test.clone()
            })
            .collect();
        slow.sort_by_key(|test| test.since);
        slow
    }

    /// Returns the running tests with their output so far. `outputs` contains the output of the
    /// local tests.
    pub fn running_with_outputs(
        &self,
        outputs: Vec<(CaseId, Vec<u8>)>,
    ) -> Vec<(RunningTest, Option<Vec<u8>>)> {
        let mut outputs: BTreeMap<CaseId, Vec<u8>> = outputs.into_iter().collect();
        let mut output = |id, test: &RunningTest| match test.place {
            ExecutionPlace::Local => Some(outputs.remove(id).unwrap_or_default()),
            ExecutionPlace::Peer(_) => None,
        };
        self.by_start()
            .into_iter()
            .map(|(id, test)| (test.clone(), output(id, test)))
            .collect()
    }

    /// Adjusts the start times of local tests after they were paused for this long.
    pub fn resumed(&mut self, paused: Duration) {
        let here = self
            .running
            .values_mut()
            .filter(|running| running.test.place == ExecutionPlace::Local);
        for running in here {
            running.test.since += paused;
        }
    }

    /// Records that a test left its executor without a verdict, because the executor was lost or
    /// could not finish it.
    pub fn record_left_executor(&mut self, test: CaseId) {
        self.running.remove(&test);
    }

    fn by_start(&self) -> Vec<(&CaseId, &RunningTest)> {
        let mut running: Vec<_> = self
            .running
            .iter()
            .map(|(id, running)| (id, &running.test))
            .collect();
        running.sort_by_key(|(_, test)| test.since);
        running
    }

    /// Returns the end of the run: the summary, the tests without a verdict, and the flaky tests
    /// and peers recorded so far, which are moved out of `self`.
    pub fn end(&mut self, summary: RunSummary, not_run: Vec<CaseId>) -> RunEnd {
        let flaky = std::mem::take(&mut self.flaky);
        let peers = std::mem::take(&mut self.peers);
        RunEnd {
            not_run,
            flaky,
            peers,
            ..RunEnd::new(summary)
        }
    }

    fn record_verdict(&mut self, report: &TestReport) {
        if let Some(name) = report.place.peer() {
            self.peers.entry(name.into()).or_default().tests += 1;
        }
        let counts = &mut self.stats.counts;
        counts.leaked += u64::from(report.leftovers().is_some());
        counts.cached += u64::from(report.is_cached());
        counts.warm += u64::from(report.is_warm());
        if report.as_expected {
            counts.expected += 1;
            if report.flaky() {
                counts.flaky += 1;
                counts.flaky_failures += u64::from(report.fails_as_flaky);
                let attempts = report
                    .attempts()
                    .map(|attempt| (attempt.outcome, attempt.place.clone()))
                    .collect();
                self.flaky.push(FlakyTest {
                    name: report.name.clone(),
                    attempts,
                });
            } else if report.outcome == Outcome::Skip {
                counts.skipped += 1;
            } else if report.is_known_failure() {
                counts.known_failures += 1;
            }
            return;
        }
        counts.unexpected += 1;
        counts.unconfirmed += u64::from(report.is_unconfirmed());
        counts.not_checked += u64::from(report.is_not_checked());
        counts.doubtful += u64::from(report.doubt().is_some());
        match report.verdict().outcome {
            Outcome::Crash => counts.crashed += 1,
            Outcome::Timeout => counts.timed_out += 1,
            Outcome::Pass => counts.passed_unexpectedly += 1,
            Outcome::Fail | Outcome::Skip => {}
        }
    }

    fn update_peer(&mut self, PeerRoleChange { peer, role }: &PeerRoleChange) {
        let share = self.peers.entry(peer.clone());
        match role {
            PeerRole::Idle { reason } => {
                // Do not create an entry for a peer that was never invited.
                share.and_modify(|share| {
                    if share.sent.is_none() {
                        share.why_unused = Some(reason.clone());
                    }
                });
            }
            PeerRole::Asked => share.or_default().asked = true,
            PeerRole::Joined { sent, .. } => {
                let share = share.or_default();
                // The peer may be rejoining after it dropped out.
                share.sent = Some(share.sent.unwrap_or_default() + *sent);
                share.why_unused = None;
            }
            PeerRole::Out { reason } => share.or_default().why_unused = Some(reason.clone()),
        }
    }
}
