//! The orders that follow from one input. They are collected while the input is handled and sent at its end, as one
//! message of each kind for each executor.

use std::collections::BTreeMap;

use flotilla_execution::executor::{ExecutorId, Lease, LeaseId};

use super::effect::Effect;

/// Leases to assign and to withdraw, by executor.
#[derive(Default)]
pub(super) struct Orders {
    withdrawals: BTreeMap<ExecutorId, Vec<LeaseId>>,
    assignments: BTreeMap<ExecutorId, Vec<Lease>>,
}

impl Orders {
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

    /// Takes out the withdrawals. Send them before the assignments, for which they make room.
    pub(super) fn take_withdrawals(&mut self) -> impl Iterator<Item = Effect> + use<> {
        let orders = std::mem::take(&mut self.withdrawals).into_iter();
        orders.map(|(executor, leases)| Effect::Withdraw { executor, leases })
    }

    pub(super) fn take_assignments(&mut self) -> impl Iterator<Item = Effect> + use<> {
        let orders = std::mem::take(&mut self.assignments).into_iter();
        orders.map(|(executor, leases)| Effect::Assign { executor, leases })
    }
}
