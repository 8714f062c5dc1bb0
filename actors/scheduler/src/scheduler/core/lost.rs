//! Executors that are lost or suspected, and their tests.

use std::time::Instant;

use flotilla_execution::executor::{Death, ExecutorId};
use flotilla_messages::port::work::DRAINED;
use flotilla_messages::{InfraError, Place, Why};

use super::SchedulerCore;
use crate::aggregator::AggregatorMsg;
use crate::scheduler::effect::Effect;
use crate::scheduler::executor::Executor;
use crate::scheduler::explanations::taken_back;
use crate::scheduler::leases::Leased;
use crate::scheduler::strikes::Incident;
use crate::scheduler::table::Index;

impl SchedulerCore {
    /// Removes an executor. Returns it, and its live leases, oldest first; a flag is true if the lease's test now has
    /// no live lease.
    pub(super) fn remove(
        &mut self,
        executor: ExecutorId,
    ) -> (Option<Executor>, Vec<(Leased, bool)>) {
        self.orders.forget(executor);
        (self.executors.remove(executor), self.leases.lost(executor))
    }

    pub(super) fn suspected(&mut self, executor: ExecutorId) {
        let Some(entry) = self.executors.get_mut(executor) else {
            return;
        };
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
        for lease in self
            .movable(executor, self.leases.last())
            .into_iter()
            .rev()
            .take(most)
        {
            let Some(&Leased { index, .. }) = self.leases.get(lease) else {
                continue;
            };
            if self.withdraw(lease) && !self.ending.has_begun() {
                self.explanations
                    .set_reason(index, taken_back(self.executors.place(executor), why));
                self.table.put_back(index);
            }
        }
    }

    /// Gives the tests of an executor to others. Without a `death`, the loss says nothing about them.
    pub(super) fn lost(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        death: Option<Death>,
        reason: &str,
        effects: &mut Vec<Effect>,
    ) {
        let (Some(gone), had) = self.remove(executor) else {
            return;
        };
        self.absences.begin(now);
        if let Some(death) = death {
            let place = &gone.place;
            let running = running(&gone, &had);
            self.strikes.add(
                now,
                Incident {
                    death,
                    place,
                    reason,
                    running,
                    isolated: gone.isolated,
                },
            );
        }
        let mut moved = 0;
        // Last first, since each is put at the front of the queue.
        for (leased, alone) in had.into_iter().rev() {
            let index = leased.index;
            if leased.started.is_some() {
                let runs_on = self
                    .leases
                    .runs_elsewhere(index, executor)
                    .map(|other| self.executors.place(other));
                effects.push(Effect::Tell(AggregatorMsg::Left {
                    test: self.table.id(index),
                    runs_on,
                }));
            }
            if self.table.is_done(index) {
                // A result released in this loop was one failure too many, and so ended all reruns, including this
                // test's.
            } else if self.confirmations.has(index) {
                self.release(index, effects);
            } else if self.reruns.has(index)
                && death.is_some()
                && self.strikes.exhausted(index).is_some()
            {
                self.end_reruns_of(index, effects);
            } else if self.reruns.has(index) {
                moved += 1;
                self.leases.count_attempt(index, leased.attempt);
                self.reruns.put_back(index);
            } else if alone && !self.ending.has_begun() && !self.give_up_suspect(index, effects) {
                moved += 1;
                let why = Why::Lost {
                    at: gone.place.clone(),
                    reason: reason.to_owned(),
                };
                self.explanations.set_reason(index, why);
                self.put_back(&leased);
            }
        }
        self.release_unconfirmable(effects);
        if self.executors.is_empty() && !self.reruns.is_empty() {
            effects.push(Effect::notice(format!("no more reruns: {reason}")));
            self.end_reruns(effects);
        }
        if let Place::Peer(peer) = &gone.place
            && !self.ending.has_begun()
        {
            let moved = match moved {
                0 => String::new(),
                1 => "; its test will run elsewhere".to_owned(),
                _ => format!("; its {moved} tests will run elsewhere"),
            };
            let what = if reason == DRAINED {
                format!("{peer} has left")
            } else {
                format!("lost {peer}")
            };
            effects.push(Effect::notice(format!("{what}: {reason}{moved}")));
        }
        self.last_lost = Some(reason.to_owned());
    }

    /// Whether this executor may run this test now, as far as the test's strikes are concerned.
    ///
    /// This machine runs suspects like any test, as it would without peers. A peer runs them last, one at a time.
    pub(super) fn may_risk(&self, now: Instant, id: ExecutorId, index: Index) -> bool {
        if !self.needs_isolation(id, index) {
            return true;
        }
        let is_untried = |(id, executor): (ExecutorId, &Executor)| {
            executor.is_usable()
                && !self.strikes.died_on(index, &executor.place)
                && !self.was_unable_to(id, index)
        };
        let Some(executor) = self
            .executors
            .get(id)
            .filter(|executor| executor.leased == 0)
        else {
            return false;
        };
        self.table.waiting() == 0
            && self.strikes.is_due(now, index)
            && (is_untried((id, executor)) || !self.executors.iter().any(is_untried))
    }

    /// Whether this executor may run nothing beside this test.
    pub(super) fn needs_isolation(&self, id: ExecutorId, index: Index) -> bool {
        self.strikes.is_suspect(index) && !self.executors.is_local(id)
    }

    /// Gives up a test that is neither queued nor leased, if it is a suspect that nobody is left to try. Returns whether
    /// it did.
    pub(super) fn give_up_suspect(&self, index: Index, effects: &mut Vec<Effect>) -> bool {
        let reason = self
            .strikes
            .exhausted(index)
            .filter(|_| !self.executors.has_local());
        let Some(reason) = reason else { return false };
        effects.push(self.given_up(index, reason));
        true
    }

    /// Returns the report of a test that stays without a verdict.
    pub(super) fn given_up(&self, index: Index, reason: String) -> Effect {
        Effect::Tell(AggregatorMsg::GivenUp(InfraError {
            test: self.table.id(index),
            reason,
        }))
    }
}

/// Returns the tests that an executor was running. Starts are reported with a delay, so the first leases fill the job
/// slots that seem to be free.
fn running(executor: &Executor, had: &[(Leased, bool)]) -> Vec<Index> {
    let (started, waiting): (Vec<&Leased>, _) = had
        .iter()
        .map(|(leased, _)| leased)
        .partition(|leased| leased.started.is_some());
    let count = started.len().max(executor.slots());
    started
        .into_iter()
        .chain(waiting)
        .take(count)
        .map(|leased| leased.index)
        .collect()
}
