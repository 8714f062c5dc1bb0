//! The reasons for placements.

use std::time::Duration;

use flotilla_execution::executor::LeaseId;
use flotilla_messages::{Placement, Why};

use super::SchedulerCore;
use crate::scheduler::table::Index;

impl SchedulerCore {
    /// Records the placement of a new lease.
    pub(super) fn placed(&mut self, lease: LeaseId, why: Why) {
        let Some(leased) = self.leases.get(lease) else {
            return;
        };
        self.explanations.placed(Placement {
            test: self.table.id(leased.index),
            position: leased.index,
            place: self.executors.place(leased.executor),
            attempt: leased.attempt,
            why,
        });
    }

    /// Returns why a waiting test was chosen as the next one.
    pub(super) fn why_next(&self, index: Index) -> Why {
        if let Some(why) = self.explanations.waiting(index) {
            return why.clone();
        }
        let constraint = self.table.constraint(index);
        if constraint.group.is_some() {
            return Why::Group;
        }
        if constraint.serial {
            return Why::Serial;
        }
        if constraint.heavy {
            return Why::Heavy;
        }
        let expected = self
            .table
            .length(index)
            .known()
            .map(Duration::from_secs_f64);
        if self.explanations.is_near_the_end() {
            Why::Share { expected }
        } else {
            Why::Next { expected }
        }
    }
}

#[cfg(test)]
#[path = "explain_tests.rs"]
mod tests;
