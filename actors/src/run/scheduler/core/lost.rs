//! Executors that are lost or suspected, and their tests.

use std::time::Instant;

use flotilla_messages::{Outcome, Place, Why};

use super::Core;
use crate::execution::executor::ExecutorId;
use crate::run::aggregator::AggregatorMsg;
use crate::run::scheduler::effect::Effect;
use crate::run::scheduler::executor::Executor;
use crate::run::scheduler::explanations::taken_back;
use crate::run::scheduler::leases::Leased;
use crate::run::scheduler::unrun_verdicts::Unrun;

impl Core {
    /// Removes an executor. Returns it, and its live leases, oldest first; a flag is true if the lease's test now has
    /// no live lease.
    pub(super) fn remove(&mut self, executor: ExecutorId) -> (Option<Executor>, Vec<(Leased, bool)>) {
        self.orders.forget(executor);
        (self.executors.remove(executor), self.leases.lost(executor))
    }

    pub(super) fn suspected(&mut self, executor: ExecutorId) {
        let Some(entry) = self.executors.get_mut(executor) else { return };
        entry.suspected = true;
        // Tests that it has not started go to others at once. Tests that it runs are copied once another executor is
        // idle.
        self.take_back(executor, usize::MAX, "it is not responding");
    }

    /// Takes back up to this many tests that the executor has not started, the last ones first.
    pub(super) fn take_back(&mut self, executor: ExecutorId, most: usize, why: &str) {
        if most == 0 {
            return;
        }
        // Last first, since each is put at the front of the queue.
        for lease in self.movable(executor, self.leases.last()).into_iter().rev().take(most) {
            let Some(&Leased { index, .. }) = self.leases.get(lease) else { continue };
            if self.withdraw(lease) && !self.ending.has_begun() {
                let executors = &self.executors;
                self.explanations.set_reason(index, || taken_back(executors.place(executor), why));
                self.table.put_back(index);
            }
        }
    }

    pub(super) fn lost(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        reason: &str,
        effects: &mut Vec<Effect>,
    ) {
        let (Some(gone), had) = self.remove(executor) else { return };
        // Only a running test can have taken the executor down. If none is known to have run, any of them may have done
        // so.
        let none_started = !had.iter().any(|(leased, _)| leased.started.is_some());
        let mut moved = 0;
        // Last first, since each is put at the front of the queue.
        for (leased, alone) in had.into_iter().rev() {
            let index = leased.index;
            if leased.started.is_some() {
                let runs_on =
                    self.leases.runs_elsewhere(index, executor).map(|other| self.executors.place(other));
                effects.push(Effect::Tell(AggregatorMsg::Left { test: self.table.id(index), runs_on }));
            }
            if self.table.is_done(index) {
                // A result released in this loop was one failure too many, and so ended all reruns, including this
                // test's.
            } else if self.confirmations.has(index) {
                self.release(index, effects);
            } else if self.reruns.has(index) {
                self.end_reruns_of(index, effects);
            } else if self.ending.has_begun() {
                // The test stays without a verdict.
            } else if (leased.started.is_some() || none_started)
                && self.strikes.add(now, &leased, reason)
                && alone
            {
                moved += u32::from(self.struck_out(&leased, &gone.place, effects));
            } else if alone {
                moved += 1;
                let why = || Why::Lost { at: gone.place.clone(), reason: reason.to_owned() };
                self.explanations.set_reason(index, why);
                self.put_back(&leased);
            }
        }
        self.release_unconfirmable(effects);
        if let Place::Peer(peer) = &gone.place
            && !self.ending.has_begun()
        {
            let moved = match moved {
                0 => String::new(),
                1 => "; its test will run elsewhere".to_owned(),
                _ => format!("; its {moved} tests will run elsewhere"),
            };
            effects.push(Effect::notice(format!("lost {peer}: {reason}{moved}")));
        }
        self.last_lost = Some(reason.to_owned());
    }

    /// Handles a test that has enough strikes. If this machine runs tests and the lost executor was a peer, the test
    /// runs once more, on this machine, and this returns true: an unstable network looks the same, and without peers
    /// the test would have run here at once. Otherwise it is a CRASH.
    fn struck_out(&mut self, leased: &Leased, place: &Place, effects: &mut Vec<Effect>) -> bool {
        if *place != Place::Local && self.executors.has_local() {
            self.leases.count_attempt(leased.index, leased.attempt);
            self.strikes.keep_local(leased.index);
            self.refusals.wait(leased.index);
            return true;
        }
        let reasons = self.strikes.take_reasons(leased.index);
        let reason = format!("took down {} executors: {}", reasons.len(), reasons.join("; "));
        let unrun = Unrun { outcome: Outcome::Crash, reason, place: place.clone(), attempt: leased.attempt };
        self.fails_unrun(leased.index, unrun, effects);
        false
    }
}
