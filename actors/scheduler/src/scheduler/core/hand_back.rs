//! Tests of groups that should run elsewhere. Of other tests, a second copy is started. A test of a group has to wait
//! until the executor that has it has given it back.

use std::time::{Duration, Instant};

use flotilla_execution::executor::LeaseId;
use flotilla_messages::{Place, Why};

use super::SchedulerCore;
use crate::scheduler::effect::Effect;
use crate::scheduler::table::Index;

/// A peer that has not given back a test for this long is given up: the group would wait for ever.
const HAND_BACK: Duration = Duration::from_secs(15);

impl SchedulerCore {
    /// Withdraws the lease of a test, which the caller has to queue. Returns `None` if the lease was not live.
    pub(super) fn hand_back(
        &mut self,
        lease: LeaseId,
        why: impl FnOnce(Place) -> Why,
    ) -> Option<Index> {
        let leased = self.leases.get(lease)?;
        let index = leased.index;
        let executor = leased.executor;
        let begun = leased.started.map(|_| leased.attempt);
        if !self.withdraw(lease) {
            return None;
        }
        self.explanations
            .set_reason(index, why(self.executors.place(executor)));
        if let Some(attempt) = begun {
            self.leases.count_attempt(index, attempt);
        }
        Some(index)
    }

    /// Gives up peers that do not give back tests of groups.
    pub(super) fn give_up_holders(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        for executor in self.leases.not_given_back(now, HAND_BACK) {
            if let Place::Peer(peer) = self.executors.place(executor) {
                self.quarantine(peer, "it does not end a test that was withdrawn", effects);
            }
        }
    }
}
