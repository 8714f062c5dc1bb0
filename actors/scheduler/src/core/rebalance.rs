//! Keeps idle executors busy near the end of a run, when the queue has nothing for them. They steal
//! tests that other executors have not started.
//!
//! A test that has started is never moved: a second copy would always beat one that
//! hangs, and so hide the hang. Nor is a test whose setup is running on this machine: the run could
//! end first, and leave half-written files in the checkout.
//!
//! A peer may take any time to start a test, because of other clients, a permit or a setup. So this
//! machine relies on no estimate, and takes back any test that a peer has not started in time.
//!
//! An idle local slot takes back a test that a peer has not started within 0.3 seconds. Any setup
//! for the test continues on the peer. HEAVY, grouped and long tests are taken back even while this
//! machine has other tests to run, since starting them last would prolong the run. A test may also
//! be moved if the peer has started it but not yet reported the start. The peer's result is then
//! ignored.

use std::collections::{BTreeMap, BinaryHeap};
use std::time::{Duration, Instant};

use flotilla_messages::ExecutionPlace;
use flotilla_pool::executor::{ExecutorId, LeaseId};

use super::SchedulerCore;
use super::assign::MAX_QUEUE_SECONDS;
use super::effect::Effect;
use super::executors::ExecutorState;
use super::leases::ActiveLease;
use super::table::TestIndex;

/// The time for a lease to reach a peer, and for the report of its start to come back. A lease that
/// has not started by then is overdue.
const ROUND_TRIP: Duration = Duration::from_millis(300);
/// A test that would start within this many seconds is not stolen: moving it costs a round trip,
/// and its start event may already be in flight.
const MIN_WAIT_TO_MOVE: f64 = 0.1;
/// A test is late once it has waited to start for this many times its expected length.
const LATE_FACTOR: f64 = 3.0;
/// The minimum time in seconds before a test is considered late.
const MIN_LATE_THRESHOLD: f64 = 1.0;
/// The maximum time in seconds before a test is considered late. It also applies if no test has
/// finished yet.
const MAX_LATE_THRESHOLD: f64 = 10.0;

/// Maximum number of tests that one sweep steals. This bounds the time spent on one input.
const MAX_PER_SWEEP: u64 = 2048;
/// A peer that has not handed back a withdrawn test within this time is quarantined, or the group
/// would wait forever.
const HAND_BACK_TIMEOUT: Duration = Duration::from_secs(15);

/// An idle executor's time in seconds for a typical test, and its id.
type IdleExecutor = (f64, ExecutorId);

impl SchedulerCore {
    /// Finds work for idle executors. Leases after `last_sent` have not been sent yet and are left
    /// alone. If `look_for_late` is set, tests that should have started long ago are moved too.
    pub(super) fn rebalance(&mut self, now: Instant, last_sent: LeaseId, look_for_late: bool) {
        // Queued tests need not be considered here: an executor that is still idle after `assign`
        // is not eligible for any of them.
        if self.executors.len() < 2 || self.leases.live() == 0 {
            return;
        }
        self.fill_local_slots(now);
        let typical = self.typical.seconds();
        let mut idle: Vec<IdleExecutor> = self
            .executors
            .iter()
            .filter(|&(id, executor)| executor.has_free_slot() && !self.is_throttled(id, executor))
            .map(|(id, executor)| (executor.slots() as f64 / executor.rate(now, typical), id))
            .collect();
        if idle.is_empty() {
            return;
        }
        idle.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        self.take_over(now, last_sent, &idle);
        if look_for_late {
            self.move_late(now, last_sent, &idle);
        }
    }

    /// Returns the leases that have been waiting on peers for more than a round trip, oldest first.
    fn overdue(&self, now: Instant) -> impl Iterator<Item = (LeaseId, &ActiveLease)> {
        self.leases
            .live_until(self.leases.last())
            .take_while(move |(_, leased)| now >= leased.since + ROUND_TRIP)
            .filter(|(_, leased)| {
                leased.is_unstarted() && !self.executors.is_local(leased.executor)
            })
            .take(MAX_PER_SWEEP as usize)
    }

    /// Moves overdue tests to this machine's idle slots.
    fn fill_local_slots(&mut self, now: Instant) {
        if let Some(here) = self.executors.local_id()
            && self.has_free_slot(here)
        {
            // Peers steal from the end of a queue, so the oldest lease often has the test that should
            // start last. Taking them back by age would end the run with the longest test.
            let mut overdue = Vec::new();
            for (lease, leased) in self.overdue(now) {
                overdue.push((self.table.start_order(leased.index), lease));
            }
            overdue.sort_unstable();
            for (_, lease) in overdue {
                if self.has_free_slot(here) {
                    self.move_to(now, here, lease);
                }
            }
        }
    }

    /// Moves one overdue [critical](Self::is_critical) test to this machine, in place of a test that
    /// has just finished here. It would be too late once this machine runs out of other tests.
    pub(super) fn take_back_critical_test(&mut self, now: Instant) {
        let (Some(here), Some(executor)) = (self.executors.local_id(), self.executors.local())
        else {
            return;
        };
        let limit = self.failures.max_local_leases().unwrap_or(usize::MAX);
        if !executor.has_room() || executor.leased >= limit || self.is_held_for_solo_rerun(here) {
            return;
        }
        let critical = self
            .overdue(now)
            .filter(|(_, leased)| self.is_critical(leased.index));
        for lease in Vec::from_iter(critical.map(|(lease, _)| lease)) {
            if self.move_to(now, here, lease) {
                return;
            }
        }
    }

    /// Whether starting this test late would prolong the run: it is long, or others cannot run beside
    /// it.
    fn is_critical(&self, index: TestIndex) -> bool {
        let seconds = self.table.expected_duration(index).known_seconds();
        self.table.constraint(index).excludes_others()
            || seconds.is_some_and(|seconds| seconds > MAX_QUEUE_SECONDS)
    }

    fn has_free_slot(&self, id: ExecutorId) -> bool {
        self.executors
            .get(id)
            .is_some_and(ExecutorState::has_free_slot)
    }

    /// Lets idle executors steal tests that others would start much later, newest first.
    fn take_over(&mut self, now: Instant, last_sent: LeaseId, idle: &[IdleExecutor]) {
        let typical = self.typical.seconds();
        // Positive floats sort in the same order as their bit patterns, which implement `Ord`.
        let by_wait = |(id, executor): (ExecutorId, &ExecutorState)| {
            let wait = executor.queue_seconds(executor.rate(now, typical));
            (wait >= MIN_WAIT_TO_MOVE).then_some((wait.to_bits(), id))
        };
        // The victim is always the executor with the longest queue in seconds. It is re-ranked
        // after each move.
        let mut victims: BinaryHeap<_> = self.executors.iter().filter_map(by_wait).collect();
        let mut movable = BTreeMap::new();
        let before = self.leases.last().0;
        // The fastest thieves choose first, and each takes tests until it is no longer idle.
        for &(thief_seconds, thief) in idle {
            while self.has_free_slot(thief) {
                let Some((wait, victim)) = victims.pop() else {
                    return;
                };
                let leases = movable
                    .entry(victim)
                    .or_insert_with(|| self.movable(victim, last_sent));
                let (Some(lease), Some(busy)) = (leases.pop(), self.executors.get(victim)) else {
                    continue;
                };
                let ends_there =
                    f64::from_bits(wait) + busy.slots() as f64 / busy.rate(now, typical);
                // A move only helps if the thief finishes the test before the victim would. If it
                // does not help this thief, it helps none: the remaining thieves are slower, and
                // the remaining victims less busy.
                if thief_seconds > ends_there || self.leases.last().0 - before >= MAX_PER_SWEEP {
                    return;
                }
                self.move_to(now, thief, lease);
                if let Some(busy) = self.executors.get(victim)
                    && let Some(ranked) = by_wait((victim, busy))
                {
                    victims.push(ranked);
                }
            }
        }
    }

    /// Returns the leases that can be stolen from an executor. The last is the one that it would
    /// start last.
    fn movable(&self, executor: ExecutorId, last_sent: LeaseId) -> Vec<LeaseId> {
        let mut movable = Vec::new();
        for (lease, leased) in self.leases.held_by(executor) {
            // Checks and reruns jump a peer's queue, so they are about to start.
            if lease <= last_sent
                && leased.is_unstarted()
                && !self.requeued.has_result(leased.index)
            {
                let is_urgent = self.table.constraint(leased.index).excludes_others();
                let position = if is_urgent { 0 } else { movable.len() };
                movable.insert(position, lease);
            }
        }
        movable
    }

    /// Moves the test of a lease to `thief`, which must have room, if that executor may run it.
    /// Returns whether it did.
    fn move_to(&mut self, now: Instant, thief: ExecutorId, lease: LeaseId) -> bool {
        let (Some(leased), Some(executor)) = (self.leases.get(lease), self.executors.get(thief))
        else {
            return false;
        };
        let index = leased.index;
        let constraint = self.table.constraint(index);
        if leased.executor == thief
            || !executor.fits(constraint)
            || self.executors.is_kept_from(executor, constraint)
        {
            return false;
        }
        if constraint.group.is_some() && self.is_eligible(thief, executor, index) {
            // The test may be starting right now, and only one test of a group may run at a time.
            // So the test is leased again only once its executor has handed it back.
            self.withdraw(lease);
            self.requeued.put_back(index);
        } else if self.may_take(thief, index) {
            self.withdraw(lease);
            self.lease(now, thief, index);
        } else {
            return false;
        }
        true
    }

    /// Moves tests that should have started long ago to idle executors. This happens when other
    /// runs occupy a peer's slots.
    fn move_late(&mut self, now: Instant, last_sent: LeaseId, idle: &[IdleExecutor]) {
        let mut late = Vec::new();
        for (lease, leased) in self.leases.live_until(last_sent) {
            if self.is_late(now, leased) {
                late.push(lease);
            }
        }
        for lease in late.into_iter().take(MAX_PER_SWEEP as usize) {
            for &(_, thief) in idle {
                if self.has_free_slot(thief) && self.move_to(now, thief, lease) {
                    break;
                }
            }
        }
    }

    fn is_late(&self, now: Instant, active_lease: &ActiveLease) -> bool {
        let Some(executor) = self.executors.get(active_lease.executor) else {
            return false;
        };
        if !active_lease.is_unstarted() {
            return false;
        }
        let typical = self.typical.seconds();
        let allowed = if self.typical.is_measured() {
            (LATE_FACTOR
                * self
                    .table
                    .expected_duration(active_lease.index)
                    .seconds(typical))
            .clamp(MIN_LATE_THRESHOLD, MAX_LATE_THRESHOLD)
        } else {
            MAX_LATE_THRESHOLD
        };
        // Time spent behind other tests in the executor's queue does not count as lateness.
        let ahead = executor.queue_seconds(executor.rate(now, typical));
        now.saturating_duration_since(active_lease.since)
            .as_secs_f64()
            > allowed + ahead
    }

    /// Quarantines peers that fail to hand back the withdrawn tests of groups.
    pub(super) fn quarantine_unresponsive_holders(
        &mut self,
        now: Instant,
        effects: &mut Vec<Effect>,
    ) {
        for executor in self.leases.tick_hand_back_waits(now, HAND_BACK_TIMEOUT) {
            // A peer that blocks several groups is listed once for each, so it may be gone already.
            if let Some(holder) = self.executors.get(executor)
                && let ExecutionPlace::Peer(peer) = holder.place.clone()
            {
                self.quarantine(&peer, "it did not stop a withdrawn test", effects);
            }
        }
    }
}
