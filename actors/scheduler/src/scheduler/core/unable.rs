//! Tests that an executor cannot run. Another executor tries, and a test that no peer can run is an infrastructure
//! error.

use std::time::Instant;

use flotilla_execution::executor::ExecutorId;
use flotilla_messages::{Place, Why};

use super::SchedulerCore;
use crate::scheduler::effect::Effect;
use crate::scheduler::leases::Leased;
use crate::scheduler::table::Index;
use crate::scheduler::unrun_verdicts::Unrun;

/// A peer that answers this many consecutive leases with
/// [`LeaseResult::Unable`](flotilla_execution::executor::LeaseResult::Unable) gets no more tests.
const MAX_UNABLE: u32 = 3;
/// With more waiting tests that cannot be sent, peers cost more than they help: each is offered all of them.
const MAX_UNSENT: usize = 1000;

impl SchedulerCore {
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
            let unrun = Unrun {
                reason: format!("cannot run the test: {reason}"),
                attempt: leased.attempt,
            };
            self.fails_unrun(leased.index, unrun, effects);
            return;
        };
        let Some(executor) = self.executors.get_mut(leased.executor) else {
            return;
        };
        executor.unable += 1;
        let worn_out = executor.unable >= MAX_UNABLE;
        self.leave_to_others(leased, alone, &peer, &reason);
        if worn_out {
            self.quarantine(peer, &reason, effects);
        }
    }

    /// Handles a test that cannot be sent to a peer.
    pub(super) fn was_unsent(
        &mut self,
        leased: &Leased,
        alone: bool,
        reason: &str,
        effects: &mut Vec<Effect>,
    ) {
        let Place::Peer(peer) = self.executors.place(leased.executor) else {
            return self.was_unable(leased, alone, reason.to_owned(), effects);
        };
        self.leave_to_others(leased, alone, &peer, reason);
        if self.refusals.waiting() > MAX_UNSENT {
            self.quarantine(
                peer,
                &format!("more than {MAX_UNSENT} tests need files that it lacks: {reason}"),
                effects,
            );
        }
    }

    fn leave_to_others(&mut self, leased: &Leased, alone: bool, peer: &str, reason: &str) {
        self.leases.count_attempt(leased.index, leased.attempt);
        self.refusals
            .add(leased.index, leased.executor, format!("{peer}: {reason}"));
        if alone {
            let reasons = self
                .refusals
                .reasons(leased.index)
                .map(|(_, reason)| reason.to_owned())
                .collect();
            self.explanations
                .set_reason(leased.index, Why::Unable { reasons });
            self.refusals.wait(leased.index);
        }
    }

    /// Whether this executor was unable to run this test, or must not get it for another reason.
    pub(super) fn was_unable_to(&self, executor: ExecutorId, index: Index) -> bool {
        self.refusals.has(index, executor) || self.is_kept_from(executor, index)
    }

    /// Whether only peers run tests, and all that have joined were unable to run this one.
    pub(super) fn is_refused_by_all(&self, index: Index) -> bool {
        let mut peers = self
            .executors
            .iter()
            .filter(|(_, executor)| !executor.is_local())
            .peekable();
        !self.executors.has_local()
            && peers.peek().is_some()
            && peers.all(|(peer, _)| self.refusals.has(index, peer))
    }

    /// Gives up the tests that all peers were unable to run, once nothing else is left and no other peer is awaited.
    pub(super) fn give_up_refused(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let busy = !self.all_found
            || self.table.waiting() > 0
            || self.leases.live() > 0
            || self.any_is_checked();
        if busy || self.executors.is_empty() {
            return;
        }
        let is_awaited = self
            .absences
            .is_any_awaited(now, self.executors.len() - self.executors.local().count());
        for index in self.refusals.take_waiting() {
            if self.give_up_suspect(index, effects) {
                continue;
            }
            if !is_awaited && self.is_refused_by_all(index) {
                let reasons: Vec<&str> = self
                    .refusals
                    .reasons(index)
                    .map(|(_, reason)| reason)
                    .collect();
                effects.push(
                    self.given_up(index, format!("no peer can run it: {}", reasons.join("; "))),
                );
            } else {
                self.refusals.wait(index);
            }
        }
    }
}
