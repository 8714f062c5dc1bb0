//! Handles tests that an executor cannot run.
//!
//! If a peer cannot run a test, another executor tries it. A test that no peer can run is an
//! infrastructure error, unless a disconnected peer might still return to run it.
//!
//! A test that this machine cannot run is also an infrastructure error rather than a failure: a
//! full disk is not the engine's fault.
//!
//! Builds for other platforms are known in advance, so their tests simply wait for a compatible
//! executor.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use actix::Message;
use flotilla_execution::executor::ExecutorId;
use flotilla_messages::{Place, Why};

use super::SchedulerCore;
use super::effect::Effect;
use super::executors::Executor;
use super::leases::Leased;
use super::table::Index;

/// A peer is quarantined after this many consecutive leases end in
/// [`ExecutorError`](flotilla_execution::executor::LeaseResult::ExecutorError).
const MAX_EXECUTOR_ERRORS: u32 = 3;
/// A peer is quarantined if a test cannot be sent to it while more than this many wait in
/// [`Refusals`]. It then costs more than it saves, since each peer is offered every one of them.
const MAX_REFUSED_TESTS: usize = 1000;
/// How long results are held for a joining peer, which may never arrive.
const MAX_WAIT_FOR_JOINING: Duration = Duration::from_secs(30);

impl SchedulerCore {
    /// Handles a test that an executor cannot run. If the executor is this machine, the test ends
    /// without a verdict, as it would in a run without peers.
    pub(super) fn on_executor_error(
        &mut self,
        leased: &Leased,
        was_last: bool,
        reason: String,
        effects: &mut Vec<Effect>,
    ) {
        let Place::Peer(peer) = self.executors.place(leased.executor) else {
            if !was_last {
                // A copy of the test is leased to a peer, and may still produce a result.
                self.leases.count_attempt(leased.index, leased.attempt);
                return;
            }
            // Report this only once: the cause, such as a full disk, usually affects many tests.
            if !std::mem::replace(&mut self.refusals.has_refused_here, true) {
                effects.push(Effect::notice(format!(
                    "this machine cannot run a test: {reason}"
                )));
            }
            let reason = format!("this machine cannot run it: {reason}");
            effects.push(self.give_up_effect(leased.index, reason));
            return;
        };
        let Some(executor) = self.executors.get_mut(leased.executor) else {
            return;
        };
        executor.executor_errors += 1;
        let reached_limit = executor.executor_errors >= MAX_EXECUTOR_ERRORS;
        self.leave_to_others(leased, was_last, &peer, &reason);
        if reached_limit {
            self.quarantine(&peer, &reason, effects);
        }
    }

    /// Handles a test that cannot be sent to a peer.
    pub(super) fn on_unsent(
        &mut self,
        leased: &Leased,
        was_last: bool,
        reason: &str,
        effects: &mut Vec<Effect>,
    ) {
        let Place::Peer(peer) = self.executors.place(leased.executor) else {
            self.on_executor_error(leased, was_last, reason.to_owned(), effects);
            return;
        };
        self.leave_to_others(leased, was_last, &peer, reason);
        if self.refusals.waiting() > MAX_REFUSED_TESTS {
            self.quarantine(
                &peer,
                &format!("more than {MAX_REFUSED_TESTS} tests need files that it lacks: {reason}"),
                effects,
            );
        }
    }

    fn leave_to_others(&mut self, leased: &Leased, was_last: bool, peer: &str, reason: &str) {
        log::debug!(
            "{peer} cannot run {:?}: {reason}",
            self.table.id(leased.index)
        );
        self.leases.count_attempt(leased.index, leased.attempt);
        self.refusals
            .add(leased.index, leased.executor, format!("{peer}: {reason}"));
        if was_last {
            let reasons = self.refusals.reasons(leased.index);
            self.reasons
                .insert(leased.index, Why::ExecutorError { reasons });
            self.refusals.enqueue(leased.index);
        }
    }

    /// Whether this executor must not be given this test: it already failed to run it, or it is a
    /// peer and the test was pinned to this machine for being late.
    pub(super) fn is_barred_from(&self, executor: ExecutorId, index: Index) -> bool {
        let is_kept_local = self.strikes.is_kept_local(index) && self.executors.has_local();
        self.refusals.has(index, executor) || (is_kept_local && !self.executors.is_local(executor))
    }

    /// Whether this machine has slots, and can run this test's build.
    pub(super) fn runs_locally(&self, index: Index) -> bool {
        self.executors.runs_locally(self.table.constraint(index))
    }

    /// Whether only peers can run this test, and every joined peer has failed to run it or lacks
    /// its build.
    pub(super) fn is_refused_by_all(&self, index: Index) -> bool {
        let constraint = self.table.constraint(index);
        let mut peers = self
            .executors
            .iter()
            .filter(|(_, executor)| !executor.is_local())
            .peekable();
        !self.runs_locally(index)
            && peers.peek().is_some()
            && peers.all(|(id, peer)| self.refusals.has(index, id) || !peer.fits(constraint))
    }

    fn count_peers(&self) -> usize {
        self.executors.len() - self.executors.local().count()
    }

    fn is_any_peer_awaited(&self, now: Instant) -> bool {
        self.absences.is_any_awaited(now, self.count_peers())
    }

    /// Whether there are executors, but some queued tests have a build that none of them can run.
    pub(super) fn has_tests_without_executor(&self) -> bool {
        let is_unfit = |constraint| self.executors.none_fits(constraint);
        self.executors.working().next().is_some() && self.table.has_constrained(is_unfit)
    }

    /// Aborts the run once no executor can run the builds of the remaining tests and no more peers
    /// are expected. If only reruns remain, cancels them instead.
    pub(super) fn abort_if_unfit(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.all_found || self.leases.live() > 0 || self.executors.working().next().is_none() {
            return;
        }
        // An executor with credit and no leases has already been offered every queued test.
        let has_no_runnable_test =
            |executor: &Executor| executor.accepts_any_lease() && !executor.lacks.is_empty();
        if !self.executors.working().all(has_no_runnable_test) {
            return;
        }
        // While no peer is connected, it is up to the peer source to report that the last candidate
        // is gone.
        let has_no_peers = self.count_peers() == 0;
        if self.is_any_peer_awaited(now) || (has_no_peers && self.absences.candidates.peers > 0) {
            return;
        }
        let is_unfit = |index| self.executors.none_fits(self.table.constraint(index));
        if self.has_tests_without_executor() || self.refusals.first(is_unfit).is_some() {
            let reason = "the remaining tests need a build for a platform that no machine in this run supports";
            self.abort(now, reason.into(), effects);
        } else if self.reruns.waiting() > 0 {
            effects.push(Effect::notice(
                "no more reruns: no machine can run their build".to_owned(),
            ));
            self.end_reruns(effects);
        }
    }

    /// Abandons the tests that no peer could run, once all other work is done and no more peers are
    /// expected. Suspects that have used up their attempts do not wait for more peers.
    pub(super) fn give_up_refused(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let busy = !self.all_found
            || self.table.waiting() > 0
            || self.leases.live() > 0
            || self.has_confirmations_or_reruns();
        if busy || self.executors.is_empty() {
            return;
        }
        let is_peer_awaited = self.is_any_peer_awaited(now);
        for index in std::mem::take(&mut self.refusals.waiting) {
            if self.give_up_suspect(index, effects) {
                continue;
            }
            if !is_peer_awaited && self.is_refused_by_all(index) {
                let reasons = self.refusals.reasons(index);
                effects.push(
                    self.give_up_effect(
                        index,
                        format!("no peer can run it: {}", reasons.join("; ")),
                    ),
                );
            } else {
                self.refusals.enqueue(index);
            }
        }
    }
}

/// Tracks which executors failed to run which tests, and queues those tests for other executors.
#[derive(Default)]
pub(super) struct Refusals {
    /// Whether this machine has failed to run a test.
    has_refused_here: bool,
    reasons: BTreeMap<Index, BTreeMap<ExecutorId, String>>,
    /// Tests waiting for an eligible executor, in FIFO order. Suspects, and tests pinned to this
    /// machine, are queued here too.
    waiting: VecDeque<Index>,
}

impl Refusals {
    /// Records that the executor cannot run the test. `reason` includes the peer's name.
    fn add(&mut self, index: Index, executor: ExecutorId, reason: String) {
        self.reasons
            .entry(index)
            .or_default()
            .insert(executor, reason);
    }

    /// Whether this executor has failed to run this test.
    fn has(&self, index: Index, executor: ExecutorId) -> bool {
        self.reasons
            .get(&index)
            .is_some_and(|reasons| reasons.contains_key(&executor))
    }

    /// Returns the executor errors for this test, ordered by executor id.
    fn reasons(&self, index: Index) -> Vec<String> {
        let reasons = self.reasons.get(&index).into_iter();
        reasons.flat_map(BTreeMap::values).cloned().collect()
    }

    /// Queues the test for another executor.
    pub(super) fn enqueue(&mut self, index: Index) {
        self.waiting.push_back(index);
    }

    /// Returns the first waiting test that satisfies `predicate`.
    pub(super) fn first(&self, predicate: impl Fn(Index) -> bool) -> Option<Index> {
        self.waiting.iter().copied().find(|&index| predicate(index))
    }

    /// Removes a test from the queue, because it was leased.
    pub(super) fn dequeue(&mut self, index: Index) {
        if let Some(at) = self.waiting.iter().position(|&waits| waits == index) {
            self.waiting.remove(at);
        }
    }

    /// Returns the number of waiting tests.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }
}

/// The peers that might still run tests, in a run that cannot run all of its tests locally.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct Candidates {
    /// The number of candidates. This includes joined peers, so that it stays correct when the
    /// scheduler learns of a loss.
    pub peers: usize,
    /// Whether any candidate is preparing for its first test.
    pub joining: bool,
    /// Whether any candidate has not been dialled yet.
    pub reserve: bool,
    /// How long to wait for a disconnected candidate (`--infra-wait`).
    pub wait: Duration,
}

impl Candidates {
    /// The state before peers have been discovered, when any number may still join.
    pub const UNKNOWN: Self = Self {
        peers: 0,
        joining: false,
        reserve: true,
        wait: Duration::ZERO,
    };
}

/// Tracks whether it is worth waiting for an absent peer.
#[derive(Default)]
pub(super) struct Absences {
    candidates: Candidates,
    /// When the latest absence began.
    since: Option<Instant>,
}

impl Absences {
    /// Updates the candidates. A candidate that is new or was just taken from the reserve counts as
    /// absent until it joins.
    pub(super) fn set(&mut self, now: Instant, candidates: Candidates) {
        if candidates.peers > self.candidates.peers || self.candidates.reserve {
            self.begin(now);
        }
        self.candidates = candidates;
    }

    /// Records that a peer has just become absent.
    pub(super) fn begin(&mut self, now: Instant) {
        self.since = Some(now);
    }

    /// Whether a peer is about to join, so that it is worth holding a result for it to confirm.
    pub(super) fn is_any_joining(&self, now: Instant) -> bool {
        let is_recent = |since| now.saturating_duration_since(since) < MAX_WAIT_FOR_JOINING;
        self.candidates.joining && self.since.is_some_and(is_recent)
    }

    /// Whether a peer other than the `present` ones may still join.
    fn is_any_awaited(&self, now: Instant, present: usize) -> bool {
        let Candidates {
            peers,
            reserve,
            wait,
            ..
        } = self.candidates;
        reserve
            || (present < peers
                && self
                    .since
                    .is_some_and(|since| now.saturating_duration_since(since) < wait))
    }
}
