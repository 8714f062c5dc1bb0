//! Which executor gets the waiting tests.

use std::time::Instant;

use flotilla_execution::executor::{ExecutorId, Lease, LeaseId};
use flotilla_messages::Why;

use super::SchedulerCore;
use crate::scheduler::constraint::Constraint;
use crate::scheduler::executor::Executor;
use crate::scheduler::table::Index;

/// Whether there are enough tests to fill every queue.
#[derive(Clone, Copy)]
enum Supply {
    Plenty,
    /// This many tests have no result, and all executors together finish this many a second.
    Short {
        left: f64,
        total_rate: f64,
    },
}

/// The number of leases that an executor may have. The one with the highest rate is served first.
struct Offer {
    id: ExecutorId,
    rate: f64,
    limit: usize,
}

impl SchedulerCore {
    /// Leases waiting tests to all executors. While there are plenty, each executor gets as many as its credit allows.
    /// Towards the end it gets its share, by its rate, of all tests that are left, so that all executors finish at the
    /// same time.
    pub(super) fn assign(&mut self, now: Instant) {
        let Some(supply) = self.supply(now) else {
            return;
        };
        let offer = |(id, executor)| self.offer(now, supply, id, executor);
        let mut offers: Vec<Offer> = self.executors.iter().filter_map(offer).collect();
        offers.sort_by(|a, b| b.rate.total_cmp(&a.rate));
        for Offer { id, limit, .. } in offers {
            self.fill(now, id, limit);
        }
    }

    /// Leases waiting tests to one executor, by the same rules.
    pub(super) fn assign_to(&mut self, now: Instant, id: ExecutorId) {
        if let Some(supply) = self.supply(now)
            && let Some(executor) = self.executors.get(id)
            && let Some(Offer { limit, .. }) = self.offer(now, supply, id, executor)
        {
            self.fill(now, id, limit);
        }
    }

    /// Returns `None` if no test waits.
    fn supply(&mut self, now: Instant) -> Option<Supply> {
        let waiting =
            self.table.ready(|group| self.leases.is_free(group)) + self.refusals.waiting();
        if waiting == 0 && !self.confirmations.any_to_lease() && self.reruns.waiting() == 0 {
            return None;
        }
        let all = || self.executors.iter().map(|(_, executor)| executor);
        let credit = *self
            .sweeps
            .credit
            .get_or_insert_with(|| all().map(|executor| executor.credit).sum());
        let plenty = waiting >= 2 * credit || (!self.all_found && waiting >= credit);
        self.explanations.set_near_the_end(!plenty);
        if plenty {
            return Some(Supply::Plenty);
        }
        let rates = all()
            .filter(|one| one.is_usable())
            .map(|one| one.rate(now, self.typical.seconds()));
        let total_rate = *self.sweeps.rate.get_or_insert_with(|| rates.sum());
        let left = (waiting + self.reruns.waiting() + self.leases.live()) as f64;
        Some(Supply::Short { left, total_rate })
    }

    /// Returns how many leases an executor may have; `None` if it gets no more for now.
    fn offer(
        &self,
        now: Instant,
        supply: Supply,
        id: ExecutorId,
        executor: &Executor,
    ) -> Option<Offer> {
        let (rate, limit) = match supply {
            _ if !executor.has_credit() => return None,
            Supply::Plenty => self
                .wants_batch(executor)
                .then_some((0.0, executor.credit))?,
            Supply::Short { left, total_rate } => {
                let rate = executor.rate(now, self.typical.seconds());
                // The total may be from before this executor was usable.
                let share = (left * rate / total_rate.max(rate)).ceil() as usize;
                // Withdrawn leases take up credit, but no time.
                (
                    rate,
                    (share.max(executor.slots()) + executor.withdrawn).min(executor.credit),
                )
            }
        };
        let before_last_failure = self.failures.local_leases().filter(|_| executor.is_local());
        Some(Offer {
            id,
            rate,
            limit: limit.min(before_last_failure.unwrap_or(limit)),
        })
    }

    /// Whether an executor with credit is ready for a batch: several leases at once are fewer messages.
    fn wants_batch(&self, executor: &Executor) -> bool {
        let free = executor.credit.saturating_sub(executor.leased);
        let is_low = executor.leased <= executor.slots();
        let confirms = executor.is_local() && self.confirmations.any_to_lease();
        // Others wait for such a test, so that it waits for no batch.
        let may = |constraint: Constraint| executor.may_have(constraint, &self.leases);
        is_low || confirms || free >= executor.credit / 4 || self.table.has_constrained(may)
    }

    fn fill(&mut self, now: Instant, id: ExecutorId, limit: usize) {
        while let Some(executor) = self.executors.get(id)
            && executor.has_credit()
        {
            let within = executor.leased < limit;
            let is_local = executor.is_local();
            if is_local && self.confirm_next(now, id) {
                continue;
            }
            if !within || self.is_being_emptied(id) {
                return;
            }
            if self.reruns_are_urgent() && self.run_again(now, id) {
                continue;
            }
            let Some(index) = self.next_refused(now, id).or_else(|| self.next_waiting(id)) else {
                // Reruns start only when no other test waits.
                if self.run_again(now, id) {
                    continue;
                }
                return;
            };
            if !self.may_risk(now, id, index) {
                self.refusals.wait(index);
                continue;
            }
            let lease = self.lease(now, id, index);
            self.placed(lease, self.why_next(index));
        }
    }

    /// Takes out the next test for this executor.
    fn next_waiting(&mut self, id: ExecutorId) -> Option<Index> {
        let executors = &self.executors;
        let leases = &self.leases;
        let executor = executors.get(id)?;
        let others_idle = || {
            executors
                .iter()
                .any(|(other, executor)| other != id && executor.is_idle())
        };
        self.table.next(|constraint| {
            // No other executor could take over a test of a group that waits here.
            let starts_soon = || constraint.group.is_none() || executor.is_idle() || !others_idle();
            executor.may_have(constraint, leases) && starts_soon()
        })
    }

    /// Whether this executor may run this test beside the tests that are leased.
    pub(super) fn is_allowed(&self, id: ExecutorId, index: Index) -> bool {
        let constraint = self.table.constraint(index);
        self.executors
            .get(id)
            .is_some_and(|executor| executor.may_have(constraint, &self.leases))
    }

    /// Leases the next test whose result waits for confirmation to this local executor. Returns whether there was one.
    fn confirm_next(&mut self, now: Instant, id: ExecutorId) -> bool {
        let table = &self.table;
        let executors = &self.executors;
        let leases = &self.leases;
        let may = |&index: &Index| {
            executors
                .get(id)
                .is_some_and(|executor| executor.may_have(table.constraint(index), leases))
        };
        let Some(index) = self.confirmations.next(may) else {
            return false;
        };
        let lease = self.lease(now, id, index);
        let peer = self.confirmations.leased(index, lease);
        self.placed(lease, Why::Confirmation { peer });
        true
    }

    /// Takes out the next test that not every executor may run, if this one may run it.
    fn next_refused(&mut self, now: Instant, executor: ExecutorId) -> Option<Index> {
        let may = |index: Index| {
            self.is_allowed(executor, index)
                && !self.was_unable_to(executor, index)
                && self.may_risk(now, executor, index)
        };
        let index = self.refusals.first(may)?;
        self.refusals.leased(index);
        Some(index)
    }

    /// Leases a test to an executor; the order is sent at the end of the input.
    pub(super) fn lease(&mut self, now: Instant, id: ExecutorId, index: Index) -> LeaseId {
        let constraint = self.table.constraint(index);
        let (lease, attempt) = self.leases.add(now, id, index, constraint.group);
        let alone = self.reruns.wants_solitude(index);
        let isolated = alone || self.needs_isolation(id, index);
        if let Some(executor) = self.executors.get_mut(id) {
            executor.isolated = isolated && executor.leased == 0;
            executor.leases(now, constraint);
        }
        let urgent = !constraint.is_none() && !self.table.keeps_order();
        self.orders.assign(
            id,
            Lease {
                id: lease,
                test: self.table.id(index),
                attempt,
                urgent,
                alone,
            },
        );
        lease
    }

    /// Whether this test must not go to this executor: it was late on a peer, and this machine can run it.
    pub(super) fn is_kept_from(&self, executor: ExecutorId, index: Index) -> bool {
        self.strikes.is_kept_local(index)
            && !self.executors.is_local(executor)
            && self.executors.has_local()
    }
}
