//! Estimates how many more peers the remaining tests can keep busy.

use std::time::{Duration, Instant};

use super::SchedulerCore;
use super::executors::Executor;
use super::table::Constraint;
use super::table::Length;

/// A slot is worth adding if there are this many seconds of work for it, which is roughly how long
/// a peer takes to get ready.
const MIN_SECONDS_PER_SLOT: f64 = 1.0;
/// The number of slots assumed per peer until one has joined.
pub const ASSUMED_SLOTS: usize = 16;

impl SchedulerCore {
    /// Returns how many additional peers the unfinished tests would keep busy, or `None` if the run
    /// is ending. This scans all leases, so it is too expensive to call for every input.
    pub fn peers_wanted(&self, now: Instant) -> Option<usize> {
        if self.is_ending() {
            return None;
        }
        let is_refused = |index| self.is_refused_by_all(index);
        let is_any_refused = self.table.waiting() == 0 && self.refusals.first(is_refused).is_some();
        if is_any_refused || self.has_tests_without_executor() {
            // Another peer may be able to run that test, so double the number of executors each
            // time.
            return Some(self.executors.len());
        }
        // Use the running times so far as a lower bound, to notice slow tests before they finish.
        let typical = self.typical.seconds();
        let at_least = self.median_running_time(now);
        let mut slots = 0.0;
        let mut heavy_or_serial_slots = 0.0;
        let mut add = |constraint: Constraint, length: Length, tests: usize| {
            // A short test only justifies a fraction of a slot.
            let each = (length.seconds(typical).max(at_least) / MIN_SECONDS_PER_SLOT).min(1.0);
            if constraint.runs_singly() {
                heavy_or_serial_slots += each * tests as f64;
            } else {
                slots += each * tests as f64;
            }
        };
        for (constraint, length, tests) in self.table.queues() {
            add(constraint, length, tests);
        }
        for (_, leased) in self.leases.live_until(self.leases.last()) {
            add(
                self.table.constraint(leased.index),
                self.table.length(leased.index),
                1,
            );
        }
        add(
            Constraint::default(),
            Length::new(None, false),
            self.reruns.waiting(),
        );

        // A large peer runs no more heavy tests than a small one, so heavy tests alone may call for
        // more peers than the total does.
        let for_all = self.peers_for(
            slots + heavy_or_serial_slots,
            Executor::slots,
            ASSUMED_SLOTS as f64,
        );
        Some(for_all.max(self.peers_for(heavy_or_serial_slots, |executor| executor.max_heavy, 1.0)))
    }

    /// Estimates how long the executors need for the tests that have not started. `None` if the run
    /// is ending.
    pub fn time_left(&self, now: Instant) -> Option<Duration> {
        if self.is_ending() {
            return None;
        }
        // Only apply the running times to tests of unknown length. They would overestimate tests of
        // known length, because the longest tests start first.
        let typical = self.typical.seconds().max(self.median_running_time(now));
        let waiting = self.table.queues().map(|(constraint, length, tests)| {
            (constraint, length.seconds(typical) * tests as f64)
        });
        let leased = self
            .leases
            .live_until(self.leases.last())
            .filter(|(_, leased)| leased.started.is_none());
        let leased = leased.map(|(_, lease)| {
            (
                self.table.constraint(lease.index),
                self.table.length(lease.index).seconds(typical),
            )
        });
        let slots: usize = self.usable_executors().map(Executor::slots).sum();
        let concurrency = |constraint: Constraint| {
            if constraint.runs_singly() {
                1
            } else {
                slots.max(1)
            }
        };
        let seconds = waiting
            .chain(leased)
            .map(|(constraint, seconds)| seconds / concurrency(constraint) as f64)
            .sum();
        Some(Duration::try_from_secs_f64(seconds).unwrap_or_default())
    }

    /// Returns how many more peers of average size are needed to reach `wanted` slots.
    fn peers_for(&self, wanted: f64, slots: fn(&Executor) -> usize, assumed: f64) -> usize {
        let peers = || {
            self.usable_executors()
                .filter(|executor| !executor.is_local())
        };
        let each = match peers().count() {
            0 => assumed,
            count => peers().map(slots).sum::<usize>() as f64 / count as f64,
        };
        let missing = wanted - self.usable_executors().map(slots).sum::<usize>() as f64;
        (missing.max(0.0) / each).ceil() as usize
    }

    fn usable_executors(&self) -> impl Iterator<Item = &Executor> {
        self.executors
            .iter()
            .map(|(_, executor)| executor)
            .filter(|executor| executor.is_usable())
    }

    /// Returns the median elapsed time of the running tests, in seconds.
    fn median_running_time(&self, now: Instant) -> f64 {
        let mut starts: Vec<Instant> = self
            .leases
            .live_until(self.leases.last())
            .filter_map(|(_, leased)| leased.started)
            .collect();
        if starts.is_empty() {
            return 0.0;
        }
        let middle = starts.len() / 2;
        now.saturating_duration_since(*starts.select_nth_unstable(middle).1)
            .as_secs_f64()
    }
}
