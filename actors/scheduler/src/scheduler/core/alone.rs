//! Serial tests that failed beside other tests, or in a network namespace of their own.
//!
//! Node's runner starts serial tests last, one at a time. Running them beside others saves time, but must not change a
//! verdict. So such a test runs once more, on an executor that has nothing else, and that result is its verdict. It is a
//! [rerun](super::rerun): the failure stays in the reports, since it may as well be the test's own, and it counts if the
//! run stops before.

use flotilla_execution::executor::{ExecutorId, LeaseResult};

use super::SchedulerCore;
use crate::aggregator::Attempt;
use crate::scheduler::effect::Effect;
use crate::scheduler::leases::Leased;
use crate::scheduler::table::Index;

impl SchedulerCore {
    /// Notes whether the attempt of this lease, which has just been answered, was disturbed.
    pub(super) fn note_company(&mut self, leased: &Leased) {
        if self.table.constraint(leased.index).serial {
            let executor = self.executors.get(leased.executor);
            let disturbed =
                executor.is_some_and(|it| it.isolates_serial || it.had_company(leased.company));
            self.reruns.set_disturbed(leased.index, disturbed);
        }
    }

    /// Whether this attempt is a failure that must be repeated alone.
    pub(super) fn needs_solitude(&self, index: Index, attempt: &Attempt) -> bool {
        self.reruns.was_disturbed(index)
            && matches!(attempt.ending, LeaseResult::Judged(_))
            && !attempt.as_expected()
            && !(self.ending.has_begun() || self.table.is_done(index) || self.reruns.has(index))
    }

    /// Whether an executor must get no further tests, so that a test can run alone there.
    pub(super) fn is_being_emptied(&self, id: ExecutorId) -> bool {
        self.reruns_are_urgent()
            && self.reruns.waits_for_solitude()
            && self
                .executors
                .get(id)
                .is_some_and(|executor| executor.leased > 0)
    }
}

/// Tells the user how an attempt alone ended.
pub(super) fn notice(attempt: &Attempt) -> Option<Effect> {
    let how = if attempt.as_expected() {
        "but not alone; that verdict counts"
    } else {
        "and again alone"
    };
    Some(Effect::notice(format!(
        "{} failed beside other tests, {how}",
        attempt.ending.case()?.name
    )))
}

#[cfg(test)]
#[path = "alone_tests.rs"]
mod tests;
