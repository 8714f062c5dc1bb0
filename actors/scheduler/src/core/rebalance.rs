//! Keeps idle executors busy near the end of a run, when the queue has nothing for them. They steal
//! tests that other executors have not started, and run speculative copies of tests that are late
//! elsewhere. The first result wins.
//!
//! A test in a group is never copied, since only one test of the group may run at a time. It can
//! only move once its current executor has handed it back.

use std::collections::{BTreeMap, BinaryHeap};
use std::time::{Duration, Instant};

use flotilla_execution::executor::{ExecutorId, LeaseId};
use flotilla_messages::{Place, Why};

use super::SchedulerCore;
use super::assign::taken_back;
use super::effect::Effect;
use super::executors::Executor;
use super::leases::Leased;
use super::table::Index;

/// A test that would start within this many seconds is not stolen: moving it costs a round trip,
/// and its start event may already be in flight.
const MIN_WAIT_TO_MOVE: f64 = 0.1;
/// A test is late once it has been running, or waiting to run, for this many times its expected
/// length.
const LATE_FACTOR: f64 = 3.0;
/// The minimum time in seconds before a test is considered late.
const MIN_LATE_THRESHOLD: f64 = 1.0;
/// The time in seconds before a test is considered late, if no test has finished yet.
const LATE_UNMEASURED: f64 = 10.0;
/// The factor by which these thresholds grow with each additional copy of the test.
const THRESHOLD_GROWTH: f64 = 4.0;
/// Maximum number of live leases per test. This machine may run one more, so that the run finishes
/// whatever the peers do.
const MAX_COPIES: usize = 3;

/// Maximum number of tests that one sweep steals, and also that it copies. This bounds the time
/// spent on one input.
const MAX_PER_SWEEP: u64 = 2048;
/// A peer that has not handed back a withdrawn test within this time is quarantined, or the group
/// would wait forever.
const HAND_BACK_TIMEOUT: Duration = Duration::from_secs(15);

/// An idle executor's time in seconds for a typical test, and its id.
type Idle = (f64, ExecutorId);

impl SchedulerCore {
    /// Finds work for idle executors. Leases after `last_sent` have not been sent yet and are left
    /// alone. If `look_for_late` is set (after a tick, or when an executor is suspected), late
    /// tests are copied too.
    pub(super) fn rebalance(&mut self, now: Instant, last_sent: LeaseId, look_for_late: bool) {
        // Queued tests need not be considered here: an executor that is still idle after `assign`
        // is not eligible for any of them.
        if self.executors.len() < 2 || self.leases.live() == 0 {
            return;
        }
        let typical = self.typical.seconds();
        let mut idle: Vec<Idle> = self
            .executors
            .iter()
            .filter(|(_, executor)| executor.has_free_slot())
            .map(|(id, executor)| (executor.slots() as f64 / executor.rate(now, typical), id))
            .collect();
        if idle.is_empty() {
            return;
        }
        idle.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        self.take_over(now, last_sent, &idle);
        if look_for_late {
            self.copy_late(now, last_sent, &idle);
            let live = self.leases.live_until(last_sent);
            let confirming = live.filter(|(_, leased)| self.confirmations.has(leased.index));
            for lease in Vec::from_iter(confirming.map(|(lease, _)| lease)) {
                self.move_late_confirmation(now, lease);
            }
        }
    }

    /// Lets idle executors steal tests that others would start much later, newest first.
    fn take_over(&mut self, now: Instant, last_sent: LeaseId, idle: &[Idle]) {
        let typical = self.typical.seconds();
        // Positive floats sort in the same order as their bit patterns, which implement `Ord`.
        let by_wait = |(id, executor): (ExecutorId, &Executor)| {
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
            while self
                .executors
                .get(thief)
                .is_some_and(Executor::has_free_slot)
            {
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

    /// Returns the leases that can be stolen from an executor, oldest first.
    pub(super) fn movable(&self, executor: ExecutorId, last_sent: LeaseId) -> Vec<LeaseId> {
        let waits = |leased: &Leased| {
            leased.live
                && leased.started.is_none()
                && !self.is_confirming_or_rerunning(leased.index)
        };
        let movable = self
            .leases
            .held_by(executor)
            .filter(|&(lease, leased)| lease <= last_sent && waits(leased));
        movable.map(|(lease, _)| lease).collect()
    }

    /// Moves the test of a lease to `thief`, if that executor may run it. A group's test is
    /// requeued instead, since it must be handed back first.
    fn move_to(&mut self, now: Instant, thief: ExecutorId, lease: LeaseId) {
        let Some(leased) = self.leases.get(lease) else {
            return;
        };
        let index = leased.index;
        let victim = leased.executor;
        if self.table.constraint(index).group.is_some() {
            if let Some(index) = self.request_hand_back(lease, |from| Why::TakenOver { from }) {
                self.table.put_back(index);
            }
        } else if self.may_run(thief, index) && self.withdraw(lease) {
            let from = self.executors.place(victim);
            self.lease(now, thief, index, Why::TakenOver { from });
        }
    }

    /// Lets idle executors run copies of tests that are late elsewhere, most overdue first. If the
    /// original has not even started, it is withdrawn.
    fn copy_late(&mut self, now: Instant, last_sent: LeaseId, idle: &[Idle]) {
        let mut late: Vec<(f64, LeaseId)> = self
            .leases
            .live_until(last_sent)
            .filter(|(_, leased)| !self.is_confirming_or_rerunning(leased.index))
            .filter_map(|(lease, leased)| Some((self.lateness(now, leased)?, lease)))
            .collect();
        late.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut still_idle = idle;
        let before = self.leases.last().0;
        for (_, lease) in late {
            // Executors that earlier copies have filled are dropped from the front, so that they
            // are not searched again.
            while let [(_, first), rest @ ..] = still_idle
                && !self
                    .executors
                    .get(*first)
                    .is_some_and(Executor::has_free_slot)
            {
                still_idle = rest;
            }
            if self.leases.last().0 - before >= MAX_PER_SWEEP {
                return;
            }
            let Some(leased) = self.leases.get(lease) else {
                continue;
            };
            let Leased {
                index,
                attempt,
                executor: at,
                started,
                ..
            } = *leased;
            let begun = started.is_some();
            let since = started.unwrap_or(leased.since);
            if self.table.constraint(index).group.is_some() {
                self.move_to_local(lease, idle);
                continue;
            }
            let Some(id) = self.executor_for_copy(now, lease, index, still_idle) else {
                continue;
            };
            // A test that has started keeps running on its original executor, since it may still
            // finish first.
            if !begun {
                self.withdraw(lease);
            }
            self.leases.count_attempt(index, attempt);
            let at = self.executors.place(at);
            let why = if begun {
                Why::Late {
                    at,
                    since: now.saturating_duration_since(since),
                }
            } else {
                taken_back(at, "it did not start the test in time")
            };
            let copy = self.lease(now, id, index, why);
            self.leases.add_copy(index, begun.then_some(lease), copy);
        }
    }

    /// Reclaims a group's test from a peer where it is late, if this machine is idle. The test is
    /// then pinned to this machine, so that it is not moved again and again.
    fn move_to_local(&mut self, lease: LeaseId, idle: &[Idle]) {
        let is_local = |id| self.executors.is_local(id);
        let may_move = self
            .leases
            .get(lease)
            .is_some_and(|leased| !is_local(leased.executor) && self.runs_locally(leased.index));
        if may_move
            && idle.iter().any(|&(_, id)| is_local(id))
            && let Some(index) =
                self.request_hand_back(lease, |from| taken_back(from, "it is late there"))
        {
            self.strikes.keep_local(index);
            self.refusals.enqueue(index);
        }
    }

    /// Returns the idle executor that should run another copy of a test, if all its copies are late
    /// and `lease` is the newest.
    fn executor_for_copy(
        &self,
        now: Instant,
        lease: LeaseId,
        index: Index,
        idle: &[Idle],
    ) -> Option<ExecutorId> {
        let copies = self.leases.copies_of(index, lease);
        let is_late = |copy| {
            self.leases
                .get(copy)
                .is_some_and(|leased| self.lateness(now, leased).is_some())
        };
        if copies
            .iter()
            .any(|&copy| copy != lease && (copy > lease || !is_late(copy)))
        {
            return None;
        }
        let leases = copies.iter().filter_map(|&copy| self.leases.get(copy));
        let holders: Vec<_> = leases.map(|leased| leased.executor).collect();
        let may = |&id: &ExecutorId| {
            let Some(executor) = self.executors.get(id) else {
                return false;
            };
            let few = copies.len() < MAX_COPIES || executor.is_local();
            few && !holders.contains(&id) && executor.has_free_slot() && self.may_run(id, index)
        };
        idle.iter().map(|&(_, id)| id).find(may)
    }

    /// Returns by how many seconds this lease is late; `None` if it is not late.
    fn lateness(&self, now: Instant, leased: &Leased) -> Option<f64> {
        let executor = self.executors.get(leased.executor)?;
        let elapsed = now
            .saturating_duration_since(leased.started.unwrap_or(leased.since))
            .as_secs_f64();
        if elapsed <= MIN_LATE_THRESHOLD && !executor.suspected {
            return None;
        }
        let typical = self.typical.seconds();
        let allowed = if self.typical.is_measured() {
            (LATE_FACTOR * self.table.length(leased.index).seconds(typical)).max(MIN_LATE_THRESHOLD)
        } else {
            LATE_UNMEASURED
        };
        // Time spent behind other tests in the executor's queue does not count as lateness.
        let ahead = if leased.started.is_some() {
            0.0
        } else {
            executor.queue_seconds(executor.rate(now, typical))
        };
        // Each copy raises the threshold for the next, so that a test that is simply slow does not
        // fill all idle executors. A group's test is moved rather than copied, which discards its
        // progress, so that counts as one copy.
        let is_grouped = self.table.constraint(leased.index).group.is_some();
        let others = self.leases.live_of(leased.index) - 1 + usize::from(is_grouped);
        let threshold = (allowed + ahead) * THRESHOLD_GROWTH.powi(others as i32);
        let late = elapsed - if executor.suspected { 0.0 } else { threshold };
        (late > 0.0).then_some(late)
    }

    fn may_run(&self, id: ExecutorId, index: Index) -> bool {
        self.meets_constraints(id, index)
            && !self.is_barred_from(id, index)
            && !self.needs_isolation(id, index)
    }

    /// Withdraws a test's lease. The caller must requeue the test. Returns `None` if the lease was
    /// not live.
    fn request_hand_back(
        &mut self,
        lease: LeaseId,
        why: impl FnOnce(Place) -> Why,
    ) -> Option<Index> {
        let leased = self.leases.get(lease)?;
        let index = leased.index;
        let executor = leased.executor;
        let started_attempt = leased.started.map(|_| leased.attempt);
        if !self.withdraw(lease) {
            return None;
        }
        let why = why(self.executors.place(executor));
        log::debug!("{:?} is to be handed back: {why:?}", self.table.id(index));
        self.reasons.insert(index, why);
        if let Some(attempt) = started_attempt {
            self.leases.count_attempt(index, attempt);
        }
        Some(index)
    }

    /// Quarantines peers that fail to hand back the withdrawn tests of groups.
    pub(super) fn quarantine_unresponsive_holders(
        &mut self,
        now: Instant,
        effects: &mut Vec<Effect>,
    ) {
        for executor in self.leases.tick_hand_back_waits(now, HAND_BACK_TIMEOUT) {
            if let Place::Peer(peer) = self.executors.place(executor) {
                self.quarantine(&peer, "it did not stop a withdrawn test", effects);
            }
        }
    }
}
