//! Assigns queued tests to executors.
//!
//! A *sweep* offers tests to every executor and lets idle executors steal from busy ones. Its cost
//! grows with the number of executors, so a run with many of them (N) only sweeps on every tick and
//! after every N inputs. In between, tests are only assigned to the executor that an input
//! concerns. This keeps the cost per lease constant.

use std::collections::BTreeMap;
use std::time::Instant;

use flotilla_messages::{EventKind, TestPlacement};
use flotilla_pool::executor::{ExecutorId, Lease, LeaseId};

use super::executors::ExecutorState;
use super::requeue::{QueueSection, RequeueReason};
use super::table::{ConcurrencyConstraint, TestIndex};
use super::{Effect, SchedulerCore};

/// Maximum time in seconds that a test of known length should wait in an executor's queue. A longer
/// test is only leased to a free slot, so that it starts on whichever machine has one first. The
/// extra round trip is negligible for such a test.
pub(super) const MAX_QUEUE_SECONDS: f64 = 2.0;

/// Whether there are enough tests to fill every queue.
#[derive(Clone, Copy)]
enum TestSupply {
    Plenty,
    /// `left` tests have no result yet, and all executors together finish `total_rate` per second.
    Short {
        left: f64,
        total_rate: f64,
    },
}

/// The number of leases that an executor may hold. Offers are filled in order of decreasing rate.
struct LeaseAllowance {
    id: ExecutorId,
    rate: f64,
    limit: usize,
}

impl SchedulerCore {
    /// Leases queued tests to all executors. While tests are plentiful, each executor receives as
    /// many as its credit allows. Towards the end, it receives a share of the remaining tests
    /// proportional to its rate, so that all executors finish at the same time.
    pub(super) fn assign(&mut self, now: Instant) {
        let Some(supply) = self.assess_supply(now) else {
            return;
        };
        let offer = |(id, executor)| self.offer(now, supply, id, executor);
        let mut offers: Vec<LeaseAllowance> = self.executors.iter().filter_map(offer).collect();
        offers.sort_by(|a, b| b.rate.total_cmp(&a.rate));
        for LeaseAllowance { id, limit, .. } in offers {
            self.fill(now, id, limit);
        }
    }

    /// Like [`Self::assign`], for a single executor.
    pub(super) fn assign_to(&mut self, now: Instant, id: ExecutorId) {
        if let Some(supply) = self.assess_supply(now)
            && let Some(executor) = self.executors.get(id)
            && let Some(LeaseAllowance { limit, .. }) = self.offer(now, supply, id, executor)
        {
            self.fill(now, id, limit);
        }
    }

    /// Determines whether tests are plentiful or short. Returns `None` if no test is to be leased.
    fn assess_supply(&mut self, now: Instant) -> Option<TestSupply> {
        let waiting =
            self.table.ready(|group| self.leases.is_free(group)) + self.requeued.waiting();
        let has_alone = self.table.has_constrained(|constraint| constraint.alone);
        if (waiting == 0 && !has_alone) || self.stop_state.has_begun() {
            return None;
        }
        let all = || self.executors.iter().map(|(_, executor)| executor);
        let credit = *self
            .sweeps
            .credit
            .get_or_insert_with(|| all().map(|executor| executor.credit).sum());
        // Supply is short once the executors could take half of the queued tests. While listing is
        // still in progress, it is enough to be able to fill every queue once.
        let plenty = waiting >= 2 * credit || (!self.all_found && waiting >= credit);
        if plenty {
            return Some(TestSupply::Plenty);
        }
        let rates = all()
            .filter(|executor| executor.is_usable())
            .map(|executor| executor.rate(now, self.typical.seconds()));
        let total_rate = *self.sweeps.rate.get_or_insert_with(|| rates.sum());
        let left = (waiting + self.leases.live()) as f64;
        Some(TestSupply::Short { left, total_rate })
    }

    /// Returns how many leases an executor may hold, or `None` if it should receive no more for
    /// now.
    fn offer(
        &self,
        now: Instant,
        supply: TestSupply,
        id: ExecutorId,
        executor: &ExecutorState,
    ) -> Option<LeaseAllowance> {
        if !executor.has_room() {
            return None;
        }
        let (rate, mut limit) = match supply {
            TestSupply::Plenty if self.wants_batch(executor) => (0.0, executor.credit),
            // Checks and repeats are leased regardless of the limit, so they never wait for a
            // batch.
            TestSupply::Plenty => (0.0, 0),
            TestSupply::Short { left, total_rate } => {
                let rate = executor.rate(now, self.typical.seconds());
                // The cached total may predate this executor becoming usable, so raise it to at
                // least this executor's rate.
                let share = (left * rate / total_rate.max(rate)).ceil() as usize;
                // Lease at least one test per slot, however small the executor's share. Add the
                // withdrawn leases, which still use credit but take no time to run.
                let wanted = share.max(executor.slots()) + executor.withdrawn;
                (rate, wanted.min(executor.credit))
            }
        };
        if executor.is_local()
            && let Some(local_limit) = self.failures.max_local_leases()
        {
            limit = limit.min(local_limit);
        }
        Some(LeaseAllowance { id, rate, limit })
    }

    /// Whether an executor with spare credit should receive leases now. Batching leases reduces the
    /// number of messages.
    fn wants_batch(&self, executor: &ExecutorState) -> bool {
        let free = executor.credit.saturating_sub(executor.leased);
        let is_low = executor.leased <= executor.slots();
        // Other tests are blocked by a constrained test, so don't delay it for batching.
        let may = |constraint: ConcurrencyConstraint| executor.may_have(constraint, &self.leases);
        is_low || free >= executor.credit / 4 || self.table.has_constrained(may)
    }

    /// Leases tests to an executor until it has `limit` leases, or no test is left that it may run.
    fn fill(&mut self, now: Instant, id: ExecutorId, limit: usize) {
        while let Some(executor) = self.executors.get(id)
            && executor.has_room()
        {
            let is_full = executor.leased >= limit || executor.is_full();
            let has_only_extra_slot = executor.is_full();
            let is_throttled = self.is_throttled(id, executor);
            if executor.has_room_for_cross_check()
                && (self.lease_requeued(now, id, QueueSection::CrossChecks)
                    || (has_only_extra_slot && self.lease_requeued(now, id, QueueSection::Reruns)))
            {
                continue;
            }
            if is_full || is_throttled || self.is_held_for_solo_rerun(id) {
                return;
            }
            // Reruns that decide whether the run continues go before new tests. Other reruns go
            // after all of them.
            if self.reruns_are_urgent() && self.lease_requeued(now, id, QueueSection::Reruns) {
                continue;
            }
            if self.lease_requeued(now, id, QueueSection::Reassigned) {
                continue;
            }
            if let Some(index) = self.next_waiting(id) {
                self.lease(now, id, index);
            } else if self.table.has_plain() || !self.lease_requeued(now, id, QueueSection::Reruns)
            {
                return;
            }
        }
    }

    /// Dequeues the next test for this executor.
    fn next_waiting(&mut self, id: ExecutorId) -> Option<TestIndex> {
        let executors = &self.executors;
        let leases = &self.leases;
        let executor = executors.get(id)?;
        // The longest tests go first, so each test already queued on the executor is at least as
        // long as the next one, and the wait is at least that length times the rounds ahead. With a
        // free slot, the limit is infinite.
        let max_seconds = MAX_QUEUE_SECONDS / executor.rounds_ahead() as f64;
        // A group runs one test at a time, so its next turn must be kept for a waiting check.
        let mut reserved = Vec::new();
        if self
            .table
            .has_constrained(|constraint| constraint.group.is_some())
        {
            for index in self.requeued.queued_checks(None) {
                reserved.extend(self.table.constraint(index).group);
            }
        }
        // ALONE tests go last, when the executor's other slots would be idle anyway.
        let is_end = self.all_found
            && self
                .table
                .has_only_alone(|constraint| executor.fits(constraint));
        let may = |constraint: ConcurrencyConstraint| {
            (is_end || !constraint.alone)
                && executors.admits(id, constraint, leases)
                && constraint
                    .group
                    .is_none_or(|group| !reserved.contains(&group))
        };
        // With one slot, a test is only blocked by the one before it. If others overtook it, the order
        // would depend on the selection, and on how far the listing has got.
        let is_sequential =
            self.table.keeps_order() && executor.is_local() && executor.slots() == 1;
        if is_sequential
            && executor.leased > 0
            && self
                .table
                .has_constrained(|constraint| !constraint.alone && !may(constraint))
        {
            return None;
        }
        self.table.pop_next(may, max_seconds)
    }

    /// Leases a test to an executor. The order and its event are sent once the current
    /// input has been handled.
    pub(super) fn lease(&mut self, now: Instant, id: ExecutorId, index: TestIndex) {
        let test = self.table.id(index);
        let constraint = self.table.constraint(index);
        let uses_extra_slot = self.uses_extra_slot(index);
        // A retry in the extra slot takes turns with the repeats, so it is counted like one.
        let is_cross_check =
            uses_extra_slot || self.requeued.section_of(index) == Some(QueueSection::CrossChecks);
        let (lease, attempt) = self
            .leases
            .add(now, id, index, constraint.group, is_cross_check);
        self.requeued.set_lease(index, lease);
        log::debug!("{lease:?} gives {test:?} to {id:?} as attempt {attempt}");
        let is_solo_rerun = self
            .requeued
            .get(index)
            .is_some_and(|test| test.reason == RequeueReason::Solo);
        let isolated = self.needs_isolation(id, index);
        if let Some(executor) = self.executors.get_mut(id) {
            executor.isolated = isolated;
            executor.cross_checks += usize::from(is_cross_check);
            executor.count_lease(now, constraint);
        }
        // Only urgent tests jump the executor's queue, so prioritized tests such as likely failures
        // must be marked urgent too.
        let is_early = is_cross_check || self.table.has_priority(index);
        let urgent = is_early || (constraint.excludes_others() && !self.table.keeps_order());
        let order = Lease {
            id: lease,
            test,
            attempt,
            urgent,
            is_solo_rerun,
            uses_extra_slot,
            retires_engines: false,
            may_stay_local: self.check_policy.checks_failures()
                && self.runs_locally(index)
                && !self.requeued.has_result(index),
        };
        self.outbox.assign(id, order);
        let place = self.executors.place(id);
        self.outbox.placements.push(TestPlacement {
            test,
            place,
            attempt,
        });
    }
}

/// The orders produced by one input. They are buffered while the input is handled, and then sent as
/// one message of each kind per executor.
#[derive(Default)]
pub(super) struct OrderOutbox {
    withdrawals: BTreeMap<ExecutorId, Vec<LeaseId>>,
    placements: Vec<TestPlacement>,
    assignments: BTreeMap<ExecutorId, Vec<Lease>>,
}

impl OrderOutbox {
    pub(super) fn assign(&mut self, executor: ExecutorId, lease: Lease) {
        self.assignments.entry(executor).or_default().push(lease);
    }

    pub(super) fn withdraw(&mut self, executor: ExecutorId, lease: LeaseId) {
        self.withdrawals.entry(executor).or_default().push(lease);
    }

    /// Drops all orders for an executor that is lost.
    pub(super) fn forget(&mut self, executor: ExecutorId) {
        self.assignments.remove(&executor);
        self.withdrawals.remove(&executor);
    }

    /// Converts the buffered orders to effects. Withdrawals come first, since they make room for
    /// the assignments.
    pub(super) fn flush(&mut self, effects: &mut Vec<Effect>) {
        for (executor, leases) in std::mem::take(&mut self.withdrawals) {
            effects.push(Effect::Withdraw { executor, leases });
        }
        for placement in self.placements.drain(..) {
            effects.push(Effect::event(EventKind::Placed(Box::new(placement))));
        }
        for (executor, leases) in std::mem::take(&mut self.assignments) {
            effects.push(Effect::Assign { executor, leases });
        }
    }
}

/// Up to this many executors, each input is followed by a sweep.
pub(super) const MAX_ALWAYS_SWEPT: usize = 16;

/// Tracks when the next sweep is due, and caches sums over all executors until then.
#[derive(Default)]
pub(super) struct AssignmentSweeps {
    /// The weight of the inputs since the last sweep.
    since_last: usize,
    /// The sum of all credits, computed on first use.
    credit: Option<usize>,
    /// The sum of the rates of all usable executors, computed on first use.
    rate: Option<f64>,
}

impl AssignmentSweeps {
    /// Counts an input with the given `weight`. Returns whether a sweep is due.
    pub(super) fn count_input(&mut self, weight: usize, executor_count: usize) -> bool {
        self.since_last = self.since_last.saturating_add(weight);
        let due = executor_count <= MAX_ALWAYS_SWEPT || self.since_last >= executor_count;
        if due {
            *self = Self::default();
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_executors_visited_per_input_are_bounded() {
        for (executors, visits) in [
            (1, 1),
            (MAX_ALWAYS_SWEPT, MAX_ALWAYS_SWEPT),
            (100, 1),
            (3000, 1),
        ] {
            let mut sweeps = AssignmentSweeps::default();
            let count = (0..6000)
                .filter(|_| sweeps.count_input(1, executors))
                .count();
            assert_eq!(count * executors, 6000 * visits);
        }
    }
}
