//! Tests that an executor cannot run.
//!
//! If a peer cannot run a test, another executor tries. A test that no peer can run is an infrastructure error, unless a
//! peer that is away may yet come back for it.
//!
//! A test that this machine cannot run is an infrastructure error too: a full disk says nothing about the engine.
//!
//! A build for another platform is known beforehand, and its tests wait for an executor that it fits.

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

/// A peer that answers this many consecutive leases with
/// [`ExecutorError`](flotilla_execution::executor::LeaseResult::ExecutorError) gets no more tests.
const MAX_EXECUTOR_ERRORS: u32 = 3;
/// With more waiting tests that cannot be sent, peers cost more than they help: each is offered all of them.
const MAX_UNSENT: usize = 1000;
/// How long results are held for a peer that is joining. It may have vanished.
const MAX_JOINING: Duration = Duration::from_secs(30);

impl SchedulerCore {
    /// Handles a test that an executor cannot run. If this machine cannot run it, it stays without a verdict, as it
    /// would without peers.
    pub(super) fn on_executor_error(
        &mut self,
        leased: &Leased,
        was_last: bool,
        reason: String,
        effects: &mut Vec<Effect>,
    ) {
        let Place::Peer(peer) = self.executors.place(leased.executor) else {
            if !was_last {
                // A copy runs on a peer.
                self.leases.count_attempt(leased.index, leased.attempt);
                return;
            }
            // The cause, such as a full disk, is usually that of many tests.
            if !std::mem::replace(&mut self.refusals.has_refused_here, true) {
                effects.push(Effect::notice(format!(
                    "this machine cannot run a test: {reason}"
                )));
            }
            let reason = format!("this machine cannot run it: {reason}");
            effects.push(self.given_up(leased.index, reason));
            return;
        };
        let Some(executor) = self.executors.get_mut(leased.executor) else {
            return;
        };
        executor.executor_errors += 1;
        let worn_out = executor.executor_errors >= MAX_EXECUTOR_ERRORS;
        self.leave_to_others(leased, was_last, &peer, &reason);
        if worn_out {
            self.quarantine(&peer, &reason, effects);
        }
    }

    /// Handles a test that cannot be sent to a peer.
    pub(super) fn was_unsent(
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
        if self.refusals.waiting() > MAX_UNSENT {
            self.quarantine(
                &peer,
                &format!("more than {MAX_UNSENT} tests need files that it lacks: {reason}"),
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
            self.refusals.wait(leased.index);
        }
    }

    /// Whether this executor was unable to run this test, or is a peer and the test was brought home because it was late.
    pub(super) fn has_failed_to_run(&self, executor: ExecutorId, index: Index) -> bool {
        let is_kept_local = self.strikes.is_kept_local(index) && self.executors.has_local();
        self.refusals.has(index, executor) || (is_kept_local && !self.executors.is_local(executor))
    }

    /// Whether this machine runs tests, and can run the build of this one.
    pub(super) fn runs_locally(&self, index: Index) -> bool {
        self.executors.runs_locally(self.table.constraint(index))
    }

    /// Whether only peers can run this test, and each that has joined was unable to, or lacks its build.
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

    /// Whether there are executors, and tests wait whose build fits none of them.
    pub(super) fn has_unfit_tests(&self) -> bool {
        let is_unfit = |constraint| self.executors.none_fits(constraint);
        self.executors.working().next().is_some() && self.table.has_constrained(is_unfit)
    }

    /// Ends the run once all that is left are tests of builds that fit no executor, and no peer is awaited.
    pub(super) fn notice_unfit(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.all_found || self.leases.live() > 0 || self.executors.working().next().is_none() {
            return;
        }
        // An executor that has credit and no test has been offered all that waits.
        let is_done = |executor: &Executor| executor.has_credit() && !executor.lacks.is_empty();
        if !self.executors.working().all(is_done) {
            return;
        }
        // As long as no peer is there, it is for the source of peers to say when it has given up the last one.
        let is_deserted = self.count_peers() == 0;
        if self.is_any_peer_awaited(now) || (is_deserted && self.absences.candidates.peers > 0) {
            return;
        }
        let is_unfit = |index| self.executors.none_fits(self.table.constraint(index));
        if self.has_unfit_tests() || self.refusals.first(is_unfit).is_some() {
            let reason = "the remaining tests are of a build for another platform than those of this run's machines";
            self.break_off(now, reason.into(), effects);
        } else if self.reruns.waiting() > 0 {
            effects.push(Effect::notice(
                "no more reruns: no machine fits their build".to_owned(),
            ));
            self.end_reruns(effects);
        }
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
        let is_awaited = self.is_any_peer_awaited(now);
        for index in std::mem::take(&mut self.refusals.waiting) {
            if self.give_up_suspect(index, effects) {
                continue;
            }
            if !is_awaited && self.is_refused_by_all(index) {
                let reasons = self.refusals.reasons(index);
                effects.push(
                    self.given_up(index, format!("no peer can run it: {}", reasons.join("; "))),
                );
            } else {
                self.refusals.wait(index);
            }
        }
    }
}

/// Which executors were unable to run which tests, and the tests that wait for another executor.
#[derive(Default)]
pub(super) struct Refusals {
    /// Whether this machine was unable to run a test.
    has_refused_here: bool,
    reasons: BTreeMap<Index, BTreeMap<ExecutorId, String>>,
    /// Tests that wait for an executor that may run them, first come first. Suspects wait here too.
    waiting: VecDeque<Index>,
}

impl Refusals {
    /// Records that the executor cannot run the test. `reason` names the peer.
    fn add(&mut self, index: Index, executor: ExecutorId, reason: String) {
        self.reasons
            .entry(index)
            .or_default()
            .insert(executor, reason);
    }

    /// Whether this executor was unable to run this test.
    fn has(&self, index: Index, executor: ExecutorId) -> bool {
        self.reasons
            .get(&index)
            .is_some_and(|reasons| reasons.contains_key(&executor))
    }

    /// Returns why executors were unable to run this test, in the order of their numbers.
    fn reasons(&self, index: Index) -> Vec<String> {
        let reasons = self.reasons.get(&index).into_iter();
        reasons.flat_map(BTreeMap::values).cloned().collect()
    }

    /// Queues the test for another executor.
    pub(super) fn wait(&mut self, index: Index) {
        self.waiting.push_back(index);
    }

    /// Returns the first waiting test that `may` run now.
    pub(super) fn first(&self, may: impl Fn(Index) -> bool) -> Option<Index> {
        self.waiting.iter().copied().find(|&index| may(index))
    }

    /// Removes a test from the queue, because it was leased.
    pub(super) fn leased(&mut self, index: Index) {
        if let Some(at) = self.waiting.iter().position(|&waits| waits == index) {
            self.waiting.remove(at);
        }
    }

    /// Returns the number of waiting tests.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }
}

/// The peers that a run has not given up, if some of its tests cannot run on this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct Candidates {
    /// The number of these peers, including those that have joined. So it is still right when the scheduler learns of a loss.
    pub peers: usize,
    /// Whether some of them are getting ready for their first test.
    pub joining: bool,
    /// Whether some of them have not been dialled yet.
    pub reserve: bool,
    /// How long one that is away is waited for (`--infra-wait`).
    pub wait: Duration,
}

impl Candidates {
    /// The state before the peers have been looked for: any may come.
    pub const UNKNOWN: Self = Self {
        peers: 0,
        joining: false,
        reserve: true,
        wait: Duration::ZERO,
    };
}

/// Whether it is worth waiting for a peer.
#[derive(Default)]
pub(super) struct Absences {
    candidates: Candidates,
    /// When the latest absence began.
    since: Option<Instant>,
}

impl Absences {
    /// Takes the current candidates. One that is new, or has left the reserve, is absent until it joins.
    pub(super) fn set(&mut self, now: Instant, candidates: Candidates) {
        if candidates.peers > self.candidates.peers || self.candidates.reserve {
            self.begin(now);
        }
        self.candidates = candidates;
    }

    /// Records that a peer is away from now on.
    pub(super) fn begin(&mut self, now: Instant) {
        self.since = Some(now);
    }

    /// Whether a peer is about to join, so that it is worth holding a result for it to confirm.
    pub(super) fn is_any_joining(&self, now: Instant) -> bool {
        let is_recent = |since| now.saturating_duration_since(since) < MAX_JOINING;
        self.candidates.joining && self.since.is_some_and(is_recent)
    }

    /// Whether a peer besides the `present` ones may still come.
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
