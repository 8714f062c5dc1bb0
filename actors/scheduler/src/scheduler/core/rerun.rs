//! Reruns of tests with unexpected outcomes: a test that is as expected in a rerun is flaky, one that never is has
//! failed.
//!
//! Tests run again when no other test waits. Then a slot is free that nothing else needs, and what disturbed the test
//! may be over. An engine that fails everything has also shown it before time is spent on reruns. Reruns go first only
//! if the number of failures is about to end the run.
//!
//! If this machine runs tests, all reruns happen here, as [confirmations](super::confirm) do: a peer that passes
//! everything must not turn its failures into flaky tests. Otherwise, another peer runs them if there is one.
//!
//! A peer's unexpected result that is being confirmed is not yet an attempt that counts. If the confirmation is as
//! expected, the peer is in doubt and not the test. If the confirmation is unexpected, it is the first attempt.

use std::time::Instant;

use flotilla_execution::executor::ExecutorId;
use flotilla_messages::{Place, Why};

use super::{SchedulerCore, alone};
use crate::aggregator::{AggregatorMsg, Attempt};
use crate::scheduler::effect::Effect;
use crate::scheduler::reruns::{Failing, NextAttempt};
use crate::scheduler::table::Index;

impl SchedulerCore {
    /// Handles an attempt that counts: the test either runs again or gets this as its verdict.
    pub(super) fn count_attempt(
        &mut self,
        index: Index,
        attempt: Attempt,
        refuted: Option<Box<Attempt>>,
        effects: &mut Vec<Effect>,
    ) {
        if (attempt.is_skipped() && self.reruns.has(index))
            || self.ran_something_else(index, &attempt)
        {
            // It tested nothing this time, or other content, and so does not disprove the failure.
            return self.end_reruns_of(index, effects);
        }
        if self.reruns.end_solitude(index) {
            effects.extend(alone::notice(&attempt));
        }
        let needs_solitude = self.needs_solitude(index, &attempt);
        if needs_solitude
            || (!attempt.as_expected() && self.is_run_again(index, attempt.retries(), effects))
        {
            self.withdraw_copies(index);
            self.leases.count_attempt(index, attempt.number);
            let test = self.table.id(index);
            effects.push(Effect::Tell(AggregatorMsg::Rerun {
                test,
                attempt: attempt.clone(),
            }));
            self.reruns.push(index, attempt);
            if needs_solitude {
                self.reruns.want_solitude(index);
            }
            return;
        }
        let earlier = self
            .reruns
            .take(index)
            .map(|failing| failing.attempts)
            .unwrap_or_default();
        self.verdict(index, attempt, earlier, refuted, effects);
    }

    /// Whether this rerun says nothing about the failure before it, because files have changed since.
    fn ran_something_else(&self, index: Index, attempt: &Attempt) -> bool {
        let last = self.reruns.last_attempt(index);
        attempt.ran_with_changes() && last.is_some_and(|last| !last.ran_with_changes())
    }

    /// Decides whether this test, which was unexpected, gets another attempt. `own`: its own number of reruns. Ends all
    /// reruns if too many tests were unexpected.
    fn is_run_again(&mut self, index: Index, own: Option<u32>, effects: &mut Vec<Effect>) -> bool {
        if self.ending.has_begun() || self.table.is_done(index) {
            return false;
        }
        match self.reruns.admit(index, own) {
            NextAttempt::Yes => true,
            NextAttempt::No => false,
            NextAttempt::TooMany(unexpected) => {
                if !self.reruns.is_empty() {
                    let text =
                        format!("no more reruns: {unexpected} tests failed (--rerun-failures-max)");
                    effects.push(Effect::notice(text));
                }
                self.end_reruns(effects);
                false
            }
        }
    }

    /// Ends the reruns of a test: its last attempt becomes its verdict. Does nothing if the test does not run again.
    pub(super) fn end_reruns_of(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(Failing {
            attempts: mut earlier,
            lease,
        }) = self.reruns.take(index)
        else {
            return;
        };
        if let Some(lease) = lease {
            self.withdraw(lease);
        }
        if let Some(last) = earlier.pop() {
            self.verdict(index, last, earlier, None, effects);
        }
    }

    /// Ends the reruns of all tests.
    pub(super) fn end_reruns(&mut self, effects: &mut Vec<Effect>) {
        while let Some(index) = self.reruns.first() {
            self.end_reruns_of(index, effects);
        }
    }

    /// Whether the failures and the pending reruns together reach the failure limit. If so, reruns go first.
    pub(super) fn reruns_are_urgent(&self) -> bool {
        self.reruns.waiting() > 0 && self.failures.would_be_too_many(self.reruns.len())
    }

    /// Leases the longest test that runs again to this executor. Returns whether there was one for it.
    pub(super) fn run_again(&mut self, now: Instant, id: ExecutorId) -> bool {
        let next = self
            .reruns
            .longest(|index| self.may_run_again(now, id, index));
        let Some(index) = next else { return false };
        let lease = self.lease(now, id, index);
        self.reruns.leased(index, lease);
        self.placed(
            lease,
            if self.reruns.wants_solitude(index) {
                Why::Alone
            } else {
                Why::Rerun
            },
        );
        true
    }

    fn may_run_again(&self, now: Instant, id: ExecutorId, index: Index) -> bool {
        if !self.is_allowed(id, index) {
            return false;
        }
        let Some(executor) = self.executors.get(id) else {
            return false;
        };
        if self.reruns.wants_solitude(index) && executor.leased > 0 {
            return false;
        }
        if self.executors.has_local() {
            return executor.is_local();
        }
        if self.strikes.is_suspect(index) && self.strikes.exhausted(index).is_none() {
            return self.may_risk(now, id, index);
        }
        let last = self.reruns.last_attempt(index);
        let same = |place: &Place| last.is_some_and(|last| last.place == *place);
        !same(&executor.place)
            || !self
                .executors
                .iter()
                .any(|(_, other)| other.is_usable() && !same(&other.place))
    }
}

#[cfg(test)]
#[path = "rerun_tests.rs"]
mod tests;
