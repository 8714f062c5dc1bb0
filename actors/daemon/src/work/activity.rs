//! Aggregates the activity of clients' jobs and of local runs. Pure: no clock or actors.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use flotilla_messages::port::activity::{
    JobActivity, MachineActivity, RunProgress, StoreSize, TestTally,
};
use flotilla_net::link::LinkId;

/// The number of readings over which the test rate is averaged.
const RATE_READINGS: usize = 5;

/// Tracks this machine's [`MachineActivity`].
#[derive(Debug, Default)]
pub struct OwnActivityTracker {
    jobs: BTreeMap<LinkId, JobActivity>,
    runs: BTreeMap<LinkId, RunProgress>,
    /// The test counts of finished jobs and runs.
    past: TestTally,
    store: Option<StoreSize>,
    /// The number of tests that had run at each of the last readings.
    readings: VecDeque<(Instant, u64)>,
    last: MachineActivity,
}

impl OwnActivityTracker {
    /// Records the state of a job.
    pub fn record_job(&mut self, link: LinkId, job: JobActivity) {
        self.jobs.insert(link, job);
    }

    /// Records the end of a job, with its final test counts.
    pub fn job_ended(&mut self, link: LinkId, tests: TestTally) {
        self.jobs.remove(&link);
        self.add_past(tests);
    }

    /// Records the progress of a local run; `None` when it has finished.
    pub fn record_run(&mut self, link: LinkId, progress: Option<RunProgress>) {
        if let Some(progress) = progress {
            self.runs.insert(link, progress);
        } else if let Some(last) = self.runs.remove(&link) {
            self.add_past(last.since_link());
        }
    }

    /// Records the size of the store.
    pub fn record_store_size(&mut self, size: Option<StoreSize>) {
        self.store = size;
    }

    fn add_past(&mut self, tests: TestTally) {
        self.past = self.past.plus(TestTally {
            queued: 0,
            running: 0,
            ..tests
        });
    }

    /// Takes a reading, given the number of `waiting` clients. Returns the activity if it has
    /// changed since the last reading.
    pub fn take_reading(&mut self, now: Instant, waiting: usize) -> Option<MachineActivity> {
        let current = self
            .jobs
            .values()
            .map(|job| job.tests)
            .chain(self.runs.values().map(RunProgress::since_link));
        let tests = current.fold(self.past, TestTally::plus);
        let per_second = self.readings.back().map_or(0.0, |(then, ran)| {
            tests.ran.saturating_sub(*ran) as f64 / now.duration_since(*then).as_secs_f64().max(1.0)
        });
        self.readings.push_front((now, tests.ran));
        self.readings.truncate(RATE_READINGS);
        let count = |count: usize| u16::try_from(count).unwrap_or(u16::MAX);
        let activity = MachineActivity {
            tests,
            per_minute: (per_second * 60.0).round() as u32,
            served: count(self.jobs.len()),
            waiting: count(waiting),
            own_runs: count(self.runs.len()),
            jobs: self.jobs.values().cloned().collect(),
            runs: self.runs.values().cloned().collect(),
            store: self.store,
        };
        let before = std::mem::replace(&mut self.last, activity.sanitized());
        (before != self.last).then(|| self.last.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_tests_that_a_run_finished_before_a_restart_are_not_counted_again() {
        let mut tracker = OwnActivityTracker::default();
        let (start, link) = (Instant::now(), LinkId::Accepted(1));
        let tally = |ran| TestTally {
            ran,
            ..TestTally::default()
        };
        tracker.take_reading(start, 0);
        let progress = RunProgress {
            here: tally(123),
            before_link: tally(120),
            ..RunProgress::default()
        };
        tracker.record_run(link, Some(progress));
        let busy = tracker
            .take_reading(start + Duration::from_secs(1), 0)
            .unwrap();
        assert_eq!(
            (busy.tests.ran, busy.rate(), busy.runs[0].here.ran),
            (3, 3.0, 123)
        );
        tracker.record_run(link, None);
        let idle = tracker
            .take_reading(start + Duration::from_secs(2), 0)
            .unwrap();
        assert_eq!(idle.tests.ran, 3);
    }

    #[test]
    fn totals_outlast_their_runs_and_an_idle_machine_has_no_news() {
        let mut tracker = OwnActivityTracker::default();
        let start = Instant::now();
        let link = LinkId::Accepted(1);
        let at = |second| start + Duration::from_secs(second);
        assert_eq!(tracker.take_reading(at(0), 0), None);
        let here = TestTally {
            queued: 0,
            running: 2,
            ran: 10,
            unexpected: 1,
        };
        tracker.record_run(
            link,
            Some(RunProgress {
                here,
                ..RunProgress::default()
            }),
        );
        let busy = tracker.take_reading(at(1), 0).unwrap();
        assert_eq!((busy.tests, busy.per_minute, busy.own_runs), (here, 600, 1));
        tracker.job_ended(link, here);
        tracker.record_run(link, None);
        let tests = TestTally {
            ran: 20,
            unexpected: 2,
            ..TestTally::default()
        };
        let news: Vec<_> = (2..9)
            .filter_map(|second| tracker.take_reading(at(second), 0))
            .collect();
        assert_eq!(
            news.last(),
            Some(&MachineActivity {
                tests,
                ..MachineActivity::default()
            })
        );
        assert_eq!(tracker.take_reading(at(9), 0), None);
    }
}
