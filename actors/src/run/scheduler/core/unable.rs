//! Tests that an executor cannot run. Another executor tries, and a test that no peer can run is an infrastructure
//! error.

use flotilla_messages::{Place, Why};

use super::Core;
use crate::execution::executor::ExecutorId;
use crate::run::scheduler::effect::Effect;
use crate::run::scheduler::leases::Leased;
use crate::run::scheduler::table::Index;
use crate::run::scheduler::unrun_verdicts::Unrun;

/// A peer that answers this many consecutive leases with
/// [`LeaseResult::Unable`](crate::execution::executor::LeaseResult::Unable) gets no more tests.
const MOST_UNABLE: u32 = 3;

impl Core {
    /// Handles a test that an executor cannot run. If this machine cannot run it, the test fails, as it would without
    /// peers.
    pub(super) fn was_unable(
        &mut self,
        leased: &Leased,
        alone: bool,
        reason: String,
        effects: &mut Vec<Effect>,
    ) {
        let Place::Peer(peer) = self.executors.place(leased.executor) else {
            if !alone {
                // A copy runs on a peer.
                self.leases.count_attempt(leased.index, leased.attempt);
                return;
            }
            let unrun = Unrun { reason: format!("cannot run the test: {reason}"), attempt: leased.attempt };
            self.fails_unrun(leased.index, unrun, effects);
            return;
        };
        let Some(executor) = self.executors.get_mut(leased.executor) else { return };
        executor.unable += 1;
        let worn_out = executor.unable >= MOST_UNABLE;
        self.leases.count_attempt(leased.index, leased.attempt);
        self.refusals.add(leased.index, leased.executor, format!("{peer}: {reason}"));
        if alone {
            let refusals = &self.refusals;
            let reasons = || refusals.reasons(leased.index).map(|(_, reason)| reason.to_owned()).collect();
            self.explanations.set_reason(leased.index, || Why::Unable { reasons: reasons() });
            self.refusals.wait(leased.index);
        }
        if worn_out {
            self.quarantine(peer, &reason, effects);
        }
    }

    /// Whether this executor was unable to run this test, or must not get it for another reason.
    pub(super) fn was_unable_to(&self, executor: ExecutorId, index: Index) -> bool {
        self.refusals.has(index, executor) || self.is_kept_from(executor, index)
    }

    /// Gives up the tests that all peers were unable to run, once nothing else is left. Until then, another executor
    /// may join.
    pub(super) fn give_up_refused(&mut self, effects: &mut Vec<Effect>) {
        let busy =
            !self.all_found || self.table.waiting() > 0 || self.leases.live() > 0 || self.any_is_checked();
        if busy || self.executors.is_empty() {
            return;
        }
        for index in self.refusals.take_waiting() {
            if self.give_up_suspect(index, effects) {
                continue;
            }
            let mut peers = self.executors.iter().filter(|(_, executor)| !executor.is_local()).peekable();
            let all_tried = peers.peek().is_some() && peers.all(|(peer, _)| self.refusals.has(index, peer));
            if all_tried && !self.executors.has_local() {
                let reasons: Vec<&str> = self.refusals.reasons(index).map(|(_, reason)| reason).collect();
                effects.push(self.given_up(index, format!("no peer can run it: {}", reasons.join("; "))));
            } else {
                self.refusals.wait(index);
            }
        }
    }
}
