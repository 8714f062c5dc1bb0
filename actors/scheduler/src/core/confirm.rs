//! Confirmation of results: some results of each peer are held until another machine has run the test too.
//!
//! `trust` chooses these results. If this machine can run the test, its result decides; otherwise the peers vote, see
//! `ballot`. A peer that is overruled too often is discredited, see `audit`.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use flotilla_execution::executor::{ExecutorId, LeaseId, LeaseResult};
use flotilla_messages::confinement::PEERS_CONFINE;
use flotilla_messages::{Place, Times, Why};

use super::SchedulerCore;
use super::ballot::{Ballot, Class};
use super::effect::Effect;
use super::executors::Executor;
use super::leases::Leased;
use super::table::Index;
use super::trust::{Confirmer, TrackRecord};
use crate::aggregator::Attempt;
use crate::options::ConfirmFailures;

/// An expected result that took longer than this is no sample once no test waits: the run would be longer by as much.
pub(super) const MAX_PROLONGATION: Duration = Duration::from_secs(2);
/// How often each peer runs a test on which they disagree, besides its `--retries`. The second time can show that the test is
/// flaky.
const MAX_ROUNDS: usize = 2;
/// An executor looks at this many waiting confirmations, so that a long queue for another one costs little.
const MAX_SCANNED: usize = 128;
/// With this many waiting confirmations, this machine cannot keep up, and peers help with the samples of unexpected results.
const MAX_BACKLOG: usize = 16;

/// Why a test runs on another machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// To confirm a result that is held.
    Confirm(Confirmer),
    /// To try the baseline, which only this machine has, on a test that has passed.
    TryBaseline,
    /// To reproduce a verdict from a peer that has been discredited since, or that was alone.
    Audit,
}

/// A result of a peer that is in question.
pub(super) struct Confirmation {
    pub(super) purpose: Purpose,
    /// The peer, and the class of its result.
    pub(super) peer: String,
    pub(super) class: Class,
    /// The results so far. Those of an audit do not include the one in question.
    pub(super) ballot: Ballot,
    /// The lease that is to give the next result.
    pub(super) lease: Option<LeaseId>,
    /// The number of results that a peer may contribute.
    rounds: usize,
    /// The most that this number may grow to.
    max_rounds: usize,
    /// The executors that had a lease for it, and gave no result.
    excluded: Vec<ExecutorId>,
    /// Whether it counts as [open](TrackRecord::open) for the peer.
    is_counted: bool,
}

impl Confirmation {
    pub(super) fn new(purpose: Purpose, peer: String, class: Class, max_rounds: usize) -> Self {
        Self {
            purpose,
            peer,
            class,
            ballot: Ballot::default(),
            lease: None,
            rounds: 1,
            max_rounds,
            excluded: Vec::new(),
            is_counted: false,
        }
    }

    /// Whether a reliable peer can stand in for this machine: nothing has gone wrong so far.
    fn is_routine(&self) -> bool {
        let results = self.ballot.results.len();
        self.excluded.is_empty()
            && match self.purpose {
                Purpose::Confirm(confirmer) => confirmer == Confirmer::AnyReliable && results == 1,
                Purpose::TryBaseline => false,
                Purpose::Audit => self.class == Class::Expected && results == 0,
            }
    }

    /// Whether the results so far can count if nobody confirms them.
    fn is_undisputed(&self) -> bool {
        self.purpose != Purpose::Audit && self.ballot.common_class().is_some()
    }
}

/// All results that are in question. Each has a lease, or is in one of the three queues.
#[derive(Default)]
pub(super) struct Confirmations {
    pub(super) open: BTreeMap<Index, Confirmation>,
    /// Those that an executor of the run may take.
    to_lease: VecDeque<Index>,
    /// Undisputed ones that no executor may take. They wait only while another peer is joining.
    awaiting: Vec<Index>,
    /// The others that no executor may take. They wait until nothing else is left to do.
    undecided: Vec<Index>,
    /// Whether executors have come or gone since the queues were filled.
    is_stale: bool,
    /// For each test whose result from a peer was confirmed, a machine that has confirmed it.
    pub(super) witnesses: BTreeMap<Index, Place>,
    /// Whether a verdict has turned out to be wrong. Its audit stays open, and is in no queue.
    pub(super) has_failed_audit: bool,
    /// Whether a result has counted because no other machine was there, and whether any was compared.
    any_released: bool,
    any_compared: bool,
}

impl Confirmations {
    pub(super) fn has(&self, index: Index) -> bool {
        self.open.contains_key(&index)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the number of those that wait for a lease.
    pub(super) fn waiting(&self) -> usize {
        self.to_lease.len()
    }

    /// Records that an executor has come or gone.
    pub(super) fn executors_changed(&mut self) {
        self.is_stale = true;
    }

    /// Takes confirmations that were closed out of the queues, and has the others queued anew.
    pub(super) fn drop_closed(&mut self) {
        let is_open = |index: &Index| self.open.contains_key(index);
        self.to_lease.retain(is_open);
        self.awaiting.retain(is_open);
        self.undecided.retain(is_open);
        self.is_stale = true;
    }

    /// Whether results were to be confirmed, and none could be.
    pub(super) fn none_was_possible(&self) -> bool {
        self.any_released && !self.any_compared
    }
}

impl SchedulerCore {
    /// Handles the result of a test that an executor has run.
    pub(super) fn handle_result(
        &mut self,
        leased: &Leased,
        ending: LeaseResult,
        times: Times,
        effects: &mut Vec<Effect>,
    ) {
        let index = leased.index;
        let attempt = Attempt {
            ending,
            place: self.executors.place(leased.executor),
            number: leased.attempt,
            times,
        };
        if let Some(confirmation) = self.confirmations.open.get_mut(&index) {
            confirmation.lease = None;
            confirmation.ballot.results.push(attempt);
            self.leases.count_attempt(index, leased.attempt);
            self.confirmations.any_compared = true;
            if confirmation.purpose == Purpose::Audit {
                self.continue_audit(index, effects);
            } else {
                self.compare(index, effects);
            }
        } else if let Place::Peer(peer) = &attempt.place
            && let Some(purpose) = self.purpose_of_confirmation(index, peer, &attempt)
        {
            let rounds = MAX_ROUNDS + self.reruns.count_for(&attempt) as usize;
            let confirmation =
                Confirmation::new(purpose, peer.clone(), Class::of(&attempt), rounds);
            self.hold(index, confirmation, attempt);
        } else {
            self.count_attempt(index, attempt, None, effects);
        }
    }

    /// Decides whether a result of a peer is held.
    fn purpose_of_confirmation(
        &mut self,
        index: Index,
        peer: &str,
        attempt: &Attempt,
    ) -> Option<Purpose> {
        if self.trust.policy == ConfirmFailures::Off
            || self.ending.has_begun()
            || self.reruns.has(index)
        {
            return None;
        }
        let runs_locally = self.runs_locally(index);
        let is_last = self.all_found && self.table.waiting() == 0;
        let confirmer = match Class::of(attempt) {
            // A rerun would call the test flaky if the failure is the peer's fault.
            Class::Unexpected
                if attempt.denial().is_some() || self.reruns.count_for(attempt) > 0 =>
            {
                Some(Confirmer::ThisMachine)
            }
            Class::Unexpected => {
                let is_behind = self.confirmations.waiting() >= MAX_BACKLOG;
                self.trust.sample_unexpected(peer, is_behind)
            }
            // The peer may lack what the test needs, and a skip would leave the run green.
            Class::Skipped if runs_locally => Some(Confirmer::ThisMachine),
            Class::Expected if runs_locally && self.baseline_ok.reclaim(attempt) => {
                return Some(Purpose::TryBaseline);
            }
            _ if attempt.is_cached() => None,
            Class::Expected | Class::Skipped => {
                let is_costly = is_last && attempt.duration() > MAX_PROLONGATION;
                self.trust.sample_expected(peer, attempt, is_costly)
            }
        };
        confirmer.map(Purpose::Confirm)
    }

    /// Holds a peer's result until another machine has run the test, too.
    fn hold(&mut self, index: Index, mut confirmation: Confirmation, attempt: Attempt) {
        log::debug!(
            "the result of {:?} on {} is held for confirmation",
            self.table.id(index),
            confirmation.peer
        );
        self.leases.count_attempt(index, attempt.number);
        confirmation.ballot.results.push(attempt);
        // A copy that this machine has already serves as the confirmation. All others are of no more use.
        for lease in self.leases.other_copies(index) {
            let executor = self.leases.get(lease).map(|copy| copy.executor);
            let is_local = executor.is_some_and(|id| self.executors.is_local(id));
            if is_local && confirmation.lease.is_none() {
                confirmation.lease = Some(lease);
            } else {
                self.withdraw(lease);
            }
        }
        *self.trust.of(&confirmation.peer).open(confirmation.class) += 1;
        confirmation.is_counted = true;
        self.update_doubt(&confirmation.peer);
        self.confirmations.open.insert(index, confirmation);
        self.queue_confirmation(index);
    }

    /// Puts a confirmation that has no lease into the queue that it belongs in.
    pub(super) fn queue_confirmation(&mut self, index: Index) {
        while let Some(confirmation) = self.confirmations.open.get(&index)
            && confirmation.lease.is_none()
        {
            let may_take = |(id, _)| self.may_confirm(id, index);
            if self.executors.iter().any(may_take) {
                self.confirmations.to_lease.push_back(index);
                return;
            }
            if confirmation.is_undisputed() {
                self.confirmations.awaiting.push(index);
                return;
            }
            if confirmation.rounds >= confirmation.max_rounds {
                self.confirmations.undecided.push(index);
                // Otherwise the peer would get no tests, and the run would never be left with nothing to do.
                self.stop_counting(index);
                return;
            }
            if let Some(confirmation) = self.confirmations.open.get_mut(&index) {
                confirmation.rounds += 1;
            }
        }
    }

    /// Whether this executor is one that may give the next result of a confirmation, now or when it has room.
    fn may_confirm(&self, id: ExecutorId, index: Index) -> bool {
        let (Some(confirmation), Some(executor)) =
            (self.confirmations.open.get(&index), self.executors.get(id))
        else {
            return false;
        };
        if !self.can_run(id, executor, index) || confirmation.excluded.contains(&id) {
            return false;
        }
        let Place::Peer(peer) = &executor.place else {
            return true;
        };
        let results = confirmation.ballot.count_from(&executor.place);
        if confirmation.purpose == Purpose::Audit && !self.trust.may_audit(peer, &confirmation.peer)
        {
            false
        } else if self.runs_locally(index) {
            let is_reliable = self.trust.get(peer).is_some_and(TrackRecord::is_reliable);
            is_reliable && confirmation.is_routine() && results == 0
        } else {
            results < confirmation.rounds
        }
    }

    pub(super) fn can_run(&self, id: ExecutorId, executor: &Executor, index: Index) -> bool {
        executor.credit > 0
            && executor.fits(self.table.constraint(index))
            && !self.has_failed_to_run(id, index)
            && !self.needs_isolation(id, index)
    }

    /// Leases the next confirmation to this executor. Returns whether there was one for it. If it `is_full`, only this machine
    /// gets one, and only one that no peer could take: a peer in doubt may be waiting for it.
    pub(super) fn confirm_next(&mut self, now: Instant, id: ExecutorId, is_full: bool) -> bool {
        if is_full && !self.executors.is_local(id) {
            return false;
        }
        let may_take = |&index: &Index| {
            let confirmation = self.confirmations.open.get(&index);
            !(is_full && confirmation.is_some_and(Confirmation::is_routine))
                && self.may_confirm(id, index)
                && self.is_allowed(id, index)
        };
        let queue = &self.confirmations.to_lease;
        let next = queue.iter().take(MAX_SCANNED).position(may_take);
        let Some(index) = next.and_then(|at| self.confirmations.to_lease.remove(at)) else {
            return false;
        };
        if let Some(mut confirmation) = self.confirmations.open.remove(&index) {
            let peer = confirmation.peer.clone();
            confirmation.lease = Some(self.lease(now, id, index, Why::Confirmation { peer }));
            self.confirmations.open.insert(index, confirmation);
        }
        true
    }

    /// Handles the lease of a confirmation that has ended without a result.
    pub(super) fn confirm_elsewhere(&mut self, index: Index, not_on: ExecutorId) {
        if let Some(confirmation) = self.confirmations.open.get_mut(&index) {
            confirmation.lease = None;
            confirmation.excluded.push(not_on);
            self.queue_confirmation(index);
        }
    }

    /// Takes a confirmation back from a peer on which it is late, if another machine may take it.
    pub(super) fn move_late_confirmation(&mut self, now: Instant, lease: LeaseId) {
        let Some(leased) = self.leases.get(lease) else {
            return;
        };
        let &Leased {
            index, executor, ..
        } = leased;
        let Some(confirmation) = self.confirmations.open.get(&index) else {
            return;
        };
        // A test that is simply slow must not be moved again and again.
        let took = confirmation.ballot.results.first().map(Attempt::duration);
        let patience = took.unwrap_or_default().max(MAX_PROLONGATION)
            * (3 << confirmation.excluded.len().min(16));
        let is_other = |(id, other): (ExecutorId, &Executor)| {
            id != executor && other.is_idle() && self.may_confirm(id, index)
        };
        if !self.executors.is_local(executor)
            && now.saturating_duration_since(leased.since) > patience
            && self.executors.iter().any(is_other)
        {
            self.withdraw(lease);
            self.confirm_elsewhere(index, executor);
        }
    }

    /// Looks at the results of a test after a new one has come, and lets one count if they are enough.
    fn compare(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(confirmation) = self.confirmations.open.get(&index) else {
            return;
        };
        let ballot = &confirmation.ballot;
        let [first, .., last] = &ballot.results[..] else {
            return;
        };
        let last_position = ballot.results.len() - 1;
        let class = Class::of(last);
        if first.ending.changed().is_some() || last.ending.changed().is_some() {
            // The attempts ran different files, which says nothing about the peer. If only the peer had the files that the
            // run began with, its result counts.
            let is_first_better = last.ran_with_changes() && !first.ran_with_changes();
            let counts = if is_first_better { 0 } else { last_position };
            self.count_result(index, counts, None, effects);
        } else if last.place == Place::Local {
            let counts = match (Class::of(first), class) {
                // This machine lacks what the test needs, which says nothing about the peer.
                (Class::Expected, Class::Skipped) => {
                    return self.count_result(index, 0, None, effects);
                }
                (Class::Expected, Class::Expected)
                    if confirmation.purpose != Purpose::TryBaseline =>
                {
                    0
                }
                _ => last_position,
            };
            self.decide(index, counts, effects);
        } else if let Some(counts) = self.agreed_by_peers(index, ballot) {
            self.decide(index, counts, effects);
        } else {
            self.queue_confirmation(index);
        }
    }

    /// Returns the position of the result on which enough peers agree.
    fn agreed_by_peers(&self, index: Index, ballot: &Ballot) -> Option<usize> {
        if self.runs_locally(index) {
            // A reliable peer has stood in for this machine, which decides if they differ.
            let class = Class::of(ballot.results.first()?);
            return (ballot.places(class).len() == 2).then_some(0);
        }
        let executors = self.executors.iter();
        let peers = executors.filter(|&(id, executor)| self.can_run(id, executor, index));
        ballot.first(ballot.majority(peers.count())?)
    }

    /// Lets the result at this position count, and enters in the track record of each peer whether it was right.
    fn decide(&mut self, index: Index, counts: usize, effects: &mut Vec<Effect>) {
        let Some(confirmation) = self.confirmations.open.get(&index) else {
            return;
        };
        let ballot = &confirmation.ballot;
        let winner = &ballot.results[counts];
        let class = Class::of(winner);
        self.trust.confirmed_unexpected += u32::from(class == Class::Unexpected);
        if let Some(&witness) = ballot
            .places(class)
            .iter()
            .find(|place| ***place != winner.place)
        {
            self.confirmations.witnesses.insert(index, witness.clone());
        }
        let mut refuted = None;
        let mut overruled: Vec<(String, Option<&'static str>)> = Vec::new();
        for result in &ballot.results {
            let Place::Peer(peer) = &result.place else {
                continue;
            };
            if Class::of(result) == class {
                let record = self.trust.of(peer);
                // Audits may be waiting for a peer that can pass tests.
                self.confirmations.is_stale |= !record.has_passed() && result.is_pass();
                record.count_confirmed(result);
                continue;
            }
            if Class::of(result) == Class::Expected {
                effects.extend(overruled_notice(result, winner));
            } else if winner.as_expected() && refuted.is_none() {
                refuted = Some(Box::new(result.clone()));
            }
            // If a peer has both results, the test is flaky.
            let is_known = overruled.iter().any(|(known, _)| known == peer);
            if !ballot.has(&result.place, class) && !is_known {
                overruled.push((peer.clone(), result.denial()));
            }
        }
        self.count_result(index, counts, refuted, effects);
        for (peer, denial) in overruled {
            match denial {
                Some(error) => self.tolerate(&peer, error, effects),
                None => self.overrule(&peer, effects),
            }
        }
    }

    /// Ends a confirmation, and lets its result at this position count.
    fn count_result(
        &mut self,
        index: Index,
        position: usize,
        refuted: Option<Box<Attempt>>,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(mut confirmation) = self.close_confirmation(index) {
            let attempt = confirmation.ballot.results.swap_remove(position);
            self.count_attempt(index, attempt, refuted, effects);
        }
    }

    /// Takes out a confirmation, and withdraws its lease. The caller takes it out of its queue.
    pub(super) fn close_confirmation(&mut self, index: Index) -> Option<Confirmation> {
        self.stop_counting(index);
        let confirmation = self.confirmations.open.remove(&index)?;
        if let Some(lease) = confirmation.lease {
            self.withdraw(lease);
        }
        Some(confirmation)
    }

    fn stop_counting(&mut self, index: Index) {
        if let Some(confirmation) = self.confirmations.open.get_mut(&index)
            && std::mem::take(&mut confirmation.is_counted)
        {
            let peer = confirmation.peer.clone();
            *self.trust.of(&peer).open(confirmation.class) -= 1;
            self.update_doubt(&peer);
        }
    }

    /// Lets an undisputed result count as it is.
    fn release(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(Confirmation { ballot, peer, .. }) = self.confirmations.open.get(&index) else {
            return;
        };
        if ballot.results.len() == 1 && !self.runs_locally(index) {
            self.trust.of(peer).was_alone = true;
        }
        if let Some(position) = ballot.common_class().and_then(|class| ballot.first(class)) {
            log::debug!("{:?} counts without confirmation", self.table.id(index));
            self.count_result(index, position, None, effects);
        }
    }

    /// Deals with the confirmations that no executor may take. Call it after each input.
    pub(super) fn settle_confirmations(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.confirmations.has_failed_audit {
            self.stop(now, None, false, effects);
        }
        if self.ending.has_begun() {
            return;
        }
        if std::mem::take(&mut self.confirmations.is_stale) {
            let queues = &mut self.confirmations;
            let mut queued: Vec<Index> = queues.to_lease.drain(..).collect();
            queued.append(&mut queues.awaiting);
            queued.append(&mut queues.undecided);
            for index in queued {
                self.queue_confirmation(index);
            }
            self.audit_those_once_alone();
        }
        if self.confirmations.is_empty() || self.absences.is_any_joining(now) {
            return;
        }
        for index in std::mem::take(&mut self.confirmations.awaiting) {
            self.confirmations.any_released = true;
            self.release(index, effects);
        }
        let is_busy = !self.all_found
            || self.table.waiting() > 0
            || self.leases.live() > 0
            || self.confirmations.waiting() > 0;
        // Without any executor, the run waits for a peer to come back.
        if is_busy || self.executors.working().next().is_none() {
            return;
        }
        for index in std::mem::take(&mut self.confirmations.undecided) {
            match self.confirmations.open.get(&index) {
                Some(confirmation) if confirmation.purpose == Purpose::Audit => {
                    self.fail_audit(index, effects);
                }
                Some(confirmation) => {
                    effects.push(self.given_up(index, confirmation.ballot.describe_conflict()));
                    self.close_confirmation(index);
                }
                None => {}
            }
        }
        if self.confirmations.has_failed_audit {
            self.stop(now, None, false, effects);
        }
    }

    /// Ends all confirmations because the run stops, but not the audits of discredited peers. A failure counts as it is only if
    /// its peer has shown that it can pass tests.
    pub(super) fn release_all(&mut self, effects: &mut Vec<Effect>) {
        self.confirmations.to_lease.clear();
        for index in Vec::from_iter(self.confirmations.open.keys().copied()) {
            let Some(confirmation) = self.confirmations.open.get(&index) else {
                continue;
            };
            let record = self.trust.of(&confirmation.peer);
            let is_credible = match confirmation.class {
                Class::Expected => record.differences == 0,
                Class::Skipped | Class::Unexpected => record.can_pass(),
            };
            if confirmation.is_undisputed() && is_credible {
                self.release(index, effects);
            } else if confirmation.purpose != Purpose::Audit || !record.is_discredited() {
                self.close_confirmation(index);
            }
        }
    }

    /// Handles a test that failed only on a peer, with an error that confinement causes. The peer stays in the run.
    fn tolerate(&mut self, peer: &str, error: &str, effects: &mut Vec<Effect>) {
        if !std::mem::replace(&mut self.trust.of(peer).confines, true) {
            effects.push(Effect::notice(format!(
                "a test got {error} on {peer} only: {PEERS_CONFINE}"
            )));
        }
    }

    pub(super) fn update_doubt(&mut self, peer: &str) {
        let is_in_doubt = self.trust.of(peer).is_in_doubt();
        self.executors.set_in_doubt(peer, is_in_doubt);
    }
}

/// Tells the user that a test ended as expected on a peer, and not where it counts.
fn overruled_notice(overruled: &Attempt, winner: &Attempt) -> Option<Effect> {
    Some(Effect::notice(format!(
        "{} ended as expected on {}, but not on {}",
        overruled.ending.case()?.name,
        overruled.place,
        winner.place
    )))
}
