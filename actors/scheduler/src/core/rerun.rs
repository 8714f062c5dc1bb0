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
//!
//! # Serial tests
//!
//! Node's runner starts serial tests last, one at a time. Running them beside others, or in a network namespace of their
//! own, saves time, but must not change a verdict. So a serial test that failed in that way runs once more, on an executor
//! that has nothing else, and that result is its verdict. The failure stays in the reports, since it may as well be the
//! test's own, and it counts if the run stops before.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use flotilla_execution::executor::{ExecutorId, LeaseId, LeaseResult};
use flotilla_messages::Why;

use super::SchedulerCore;
use super::effect::Effect;
use super::executors::Executor;
use super::leases::Leased;
use super::table::Index;
use super::trust::TrackRecord;
use crate::aggregator::{AggregatorMsg, Attempt};
use crate::options::Reruns;

impl SchedulerCore {
    /// Handles an attempt that counts: the test either runs again or gets this as its verdict.
    pub(super) fn count_attempt(
        &mut self,
        index: Index,
        attempt: Attempt,
        refuted: Option<Box<Attempt>>,
        effects: &mut Vec<Effect>,
    ) {
        let is_final = attempt.as_expected() || self.baseline_ok.covers(&attempt);
        if self.reruns.is_inconclusive(index, &attempt, is_final) {
            self.end_reruns_of(index, effects);
            return;
        }
        if self.reruns.solitary.remove(&index)
            && let Some(notice) = solitude_notice(&attempt)
        {
            effects.push(notice);
        }
        // The attempt alone comes on top of the ordinary reruns, so it is granted before their limits are looked at.
        let needs_solitude = !is_final && self.needs_solitude(index, &attempt);
        if needs_solitude {
            self.reruns.solitary.insert(index);
        } else if is_final || !self.is_run_again(index, attempt.retries(), effects) {
            let earlier = self.reruns.take(index).unwrap_or_default().attempts;
            self.verdict(index, attempt, earlier, refuted, effects);
            return;
        }
        let test = self.table.id(index);
        log::debug!(
            "{test:?} runs again after attempt {} (alone: {needs_solitude})",
            attempt.number
        );
        self.withdraw_copies(index);
        self.leases.count_attempt(index, attempt.number);
        effects.push(Effect::Tell(AggregatorMsg::Rerun {
            test,
            attempt: attempt.clone(),
        }));
        self.confirmations.witnesses.remove(&index);
        self.reruns.push(index, attempt);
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
                log::debug!("no test runs again: {unexpected} have failed");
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
            log::debug!("{:?} gets no further attempt", self.table.id(index));
            self.verdict(index, last, earlier, None, effects);
        }
    }

    /// Ends the reruns of all tests.
    pub(super) fn end_reruns(&mut self, effects: &mut Vec<Effect>) {
        while let Some(&index) = self.reruns.tests.keys().next() {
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
        let why = if self.reruns.wants_solitude(index) {
            Why::Alone
        } else {
            Why::Rerun
        };
        let lease = self.lease(now, id, index, why);
        self.reruns.leased(index, lease);
        true
    }

    /// Whether this executor may run the next attempt at this test.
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
        if self.runs_locally(index) {
            return executor.is_local();
        }
        if self.strikes.is_suspect(index) && self.strikes.exhausted(index).is_none() {
            return self.may_risk(now, id, index);
        }
        let constraint = self.table.constraint(index);
        // A peer that passes everything would make the test look flaky, so peers that are known to fail tests come first.
        // Among those, a second opinion is worth more than another from the peer on which the test failed.
        let last = self.reruns.last_attempt(index).map(|last| &last.place);
        let rank = |executor: &Executor| {
            let record = executor.place.peer().and_then(|peer| self.trust.get(peer));
            (
                record.is_some_and(TrackRecord::can_fail),
                Some(&executor.place) != last,
            )
        };
        let is_better = |other: &Executor| {
            other.is_usable() && other.fits(constraint) && rank(other) > rank(executor)
        };
        !self.executors.working().any(is_better)
    }

    /// Notes whether the attempt of this lease, which has just been answered, was disturbed.
    pub(super) fn note_company(&mut self, leased: &Leased) {
        if self.table.constraint(leased.index).serial {
            let executor = self.executors.get(leased.executor);
            let disturbed =
                executor.is_some_and(|it| it.isolates_serial || it.had_company(leased.company));
            if disturbed && !self.reruns.policy.never_alone {
                self.reruns.disturbed.insert(leased.index);
            } else {
                self.reruns.disturbed.remove(&leased.index);
            }
        }
    }

    /// Whether this attempt, which has failed, must be repeated alone.
    fn needs_solitude(&self, index: Index, attempt: &Attempt) -> bool {
        self.reruns.disturbed.contains(&index)
            && matches!(attempt.ending, LeaseResult::Judged(_))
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
fn solitude_notice(attempt: &Attempt) -> Option<Effect> {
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

/// All tests that run again.
#[derive(Default)]
pub(super) struct RerunQueue {
    policy: Reruns,
    tests: BTreeMap<Index, Failing>,
    /// The tests in `tests` that wait for a lease.
    to_run: Vec<Index>,
    /// The tests in `tests` that must run alone.
    solitary: BTreeSet<Index>,
    /// The serial tests whose last attempt had other tests beside it.
    disturbed: BTreeSet<Index>,
    /// Number of tests that were unexpected in their first attempt that counts.
    at_first: u64,
}

/// A test that runs again.
#[derive(Default)]
struct Failing {
    /// The test's attempts so far, all unexpected.
    attempts: Vec<Attempt>,
    /// The lease of the next attempt, once there is one.
    lease: Option<LeaseId>,
}

/// Whether a test gets another attempt.
#[derive(Debug, PartialEq, Eq)]
enum NextAttempt {
    Yes,
    No,
    /// No, and no other test does from now on, because this many were unexpected in their first attempt.
    TooMany(u64),
}

impl RerunQueue {
    pub(super) fn new(policy: Reruns) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    /// Whether this test runs again and has no verdict yet.
    pub(super) fn has(&self, index: Index) -> bool {
        self.tests.contains_key(&index)
    }

    fn len(&self) -> usize {
        self.tests.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tests.is_empty()
    }

    /// Returns the number of tests that wait for a lease.
    pub(super) fn waiting(&self) -> usize {
        self.to_run.len()
    }

    /// Returns the most reruns that would follow this attempt if it were unexpected and the first.
    pub(super) fn count_for(&self, attempt: &Attempt) -> u32 {
        if self.at_first >= self.policy.max_tests {
            return 0;
        }
        self.policy.count.or(attempt.retries()).unwrap_or_default()
    }

    /// Decides whether a test gets another attempt. `own`: the test's own number of reruns. Call this once for each
    /// unexpected attempt, since it counts them.
    fn admit(&mut self, index: Index, own: Option<u32>) -> NextAttempt {
        let Reruns {
            count, max_tests, ..
        } = self.policy;
        let count = count.or(own).unwrap_or_default();
        if count == 0 {
            return NextAttempt::No;
        }
        if let Some(failing) = self.tests.get(&index) {
            return if failing.attempts.len() < count as usize {
                NextAttempt::Yes
            } else {
                NextAttempt::No
            };
        }
        self.at_first += 1;
        if self.at_first > max_tests {
            NextAttempt::TooMany(self.at_first)
        } else {
            NextAttempt::Yes
        }
    }

    /// Queues a test for another attempt after this unexpected one.
    fn push(&mut self, index: Index, attempt: Attempt) {
        let failing = self.tests.entry(index).or_default();
        failing.attempts.push(attempt);
        failing.lease = None;
        self.to_run.push(index);
    }

    /// Whether the next attempt at this test must have its executor to itself.
    pub(super) fn wants_solitude(&self, index: Index) -> bool {
        self.solitary.contains(&index)
    }

    /// Whether any test that must run alone waits for a lease.
    fn waits_for_solitude(&self) -> bool {
        self.solitary.iter().any(|index| {
            self.tests
                .get(index)
                .is_some_and(|test| test.lease.is_none())
        })
    }

    /// Returns the waiting test whose last attempt took longest, among those that `may` run now; of equally long ones,
    /// the first.
    fn longest(&self, may: impl Fn(Index) -> bool) -> Option<Index> {
        let waiting = self
            .to_run
            .iter()
            .enumerate()
            .filter(|&(_, &index)| may(index));
        waiting
            .max_by_key(|&(at, &index)| (self.took(index), Reverse(at)))
            .map(|(_, &index)| index)
    }

    /// Records that this lease is the next attempt at a waiting test.
    fn leased(&mut self, index: Index, lease: LeaseId) {
        if let Some(failing) = self.tests.get_mut(&index) {
            failing.lease = Some(lease);
        }
        self.stop_waiting(index);
    }

    /// Queues a test again whose attempt ended without a result.
    pub(super) fn put_back(&mut self, index: Index) {
        if self
            .tests
            .get_mut(&index)
            .and_then(|failing| failing.lease.take())
            .is_some()
        {
            self.to_run.push(index);
        }
    }

    fn stop_waiting(&mut self, index: Index) {
        if let Some(at) = self.to_run.iter().position(|&waits| waits == index) {
            self.to_run.remove(at);
        }
    }

    /// Whether a rerun leaves the failures before it standing, so that the last of them becomes the verdict. `is_accepted`:
    /// the rerun's outcome would not make the run fail.
    fn is_inconclusive(&self, index: Index, rerun: &Attempt, is_accepted: bool) -> bool {
        let Some(Failing { attempts, .. }) = self.tests.get(&index) else {
            return false;
        };
        let tests_other_files =
            rerun.ran_with_changes() && !attempts.last().is_some_and(Attempt::ran_with_changes);
        // A test that has crashed and then fails as it is known to would otherwise count as flaky.
        let hides_crash =
            is_accepted && !rerun.is_pass() && attempts.iter().any(Attempt::is_strict_crash);
        rerun.is_skipped() || tests_other_files || hides_crash
    }

    /// Returns the last attempt at a test that runs again.
    fn last_attempt(&self, index: Index) -> Option<&Attempt> {
        self.tests.get(&index)?.attempts.last()
    }

    /// Takes out a test that gets no further attempt.
    fn take(&mut self, index: Index) -> Option<Failing> {
        let failing = self.tests.remove(&index)?;
        self.solitary.remove(&index);
        if failing.lease.is_none() {
            self.stop_waiting(index);
        }
        Some(failing)
    }

    fn took(&self, index: Index) -> Duration {
        let last = self.last_attempt(index);
        last.map(Attempt::duration).unwrap_or_default()
    }
}
