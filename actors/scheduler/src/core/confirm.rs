//! Cross-checks peers by holding some of their results until another machine has run the same test.
//!
//! `trust` selects these results. If this machine can run the test, its result decides; otherwise
//! the peers vote (see `ballot`). A peer that is overruled too often is discredited (see `audit`).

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
use crate::options::ConfirmResults;

/// Once the queue is empty, expected results that took longer than this are not sampled, because
/// confirming them would delay the end of the run by as much.
pub(super) const MAX_PROLONGATION: Duration = Duration::from_secs(2);
/// How many times each peer runs a disputed test, in addition to the test's `--retries`. The second
/// round can reveal that the test is flaky.
const MAX_ROUNDS: usize = 2;
/// How many queued confirmations are scanned per executor, so that a long queue meant for another
/// executor stays cheap.
const MAX_SCANNED: usize = 128;
/// With this many confirmations queued, this machine cannot keep up, so peers help to confirm the
/// sampled unexpected results.
pub(super) const MAX_BACKLOG: usize = 16;

/// Why a test runs on another machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// To confirm a result that is held.
    Confirm(Confirmer),
    /// To check the baseline, which only this machine has, against a test that has passed.
    TryBaseline,
    /// To reproduce a verdict from a peer that has since been discredited, or that was the only
    /// machine.
    Audit,
}

/// A peer's result that is being cross-checked.
pub(super) struct Confirmation {
    pub(super) purpose: Purpose,
    /// The peer, and the class of its result.
    pub(super) peer: String,
    pub(super) class: Class,
    /// The results so far. For an audit, this excludes the result being audited.
    pub(super) ballot: Ballot,
    /// The lease that will produce the next result.
    pub(super) lease: Option<LeaseId>,
    /// How many results each peer may contribute.
    rounds: usize,
    /// The upper bound for `rounds`.
    max_rounds: usize,
    /// Executors that were leased this confirmation but produced no result.
    excluded: Vec<ExecutorId>,
    /// Whether this is included in the peer's [open](TrackRecord::open_count_mut) count.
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

    /// Whether a reliable peer can confirm this in place of this machine, because nothing has gone
    /// wrong so far.
    fn is_routine(&self) -> bool {
        let result_count = self.ballot.results.len();
        self.excluded.is_empty()
            && match self.purpose {
                Purpose::Confirm(confirmer) => {
                    confirmer == Confirmer::AnyReliable && result_count == 1
                }
                Purpose::TryBaseline => false,
                Purpose::Audit => self.class == Class::Expected && result_count == 0,
            }
    }

    /// Whether the results so far can be accepted even if no machine confirms them.
    fn is_undisputed(&self) -> bool {
        self.purpose != Purpose::Audit && self.ballot.common_class().is_some()
    }
}

/// All open confirmations. Each one is either leased or in one of the three queues.
#[derive(Default)]
pub(super) struct Confirmations {
    pub(super) open: BTreeMap<Index, Confirmation>,
    /// Confirmations that some executor can take.
    to_lease: VecDeque<Index>,
    /// Undisputed confirmations that no executor can take. They are only held while another peer is
    /// joining.
    awaiting: Vec<Index>,
    /// Disputed confirmations that no executor can take. They are held until all other work is
    /// done.
    undecided: Vec<Index>,
    /// Whether the queues must be rebuilt, for example because executors have joined or left.
    is_stale: bool,
    /// For each confirmed result, a machine that confirmed it.
    pub(super) witnesses: BTreeMap<Index, Place>,
    /// Whether a verdict has turned out to be wrong. Its audit stays open, and is in no queue.
    pub(super) has_failed_audit: bool,
    /// Whether any result was accepted unconfirmed for lack of a second machine
    /// (`any_unconfirmed`), and whether any was cross-checked (`any_compared`).
    any_unconfirmed: bool,
    any_compared: bool,
}

impl Confirmations {
    pub(super) fn has(&self, index: Index) -> bool {
        self.open.contains_key(&index)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the number of confirmations waiting for a lease.
    pub(super) fn waiting(&self) -> usize {
        self.to_lease.len()
    }

    /// Records that an executor has joined or left.
    pub(super) fn executors_changed(&mut self) {
        self.is_stale = true;
    }

    /// Removes closed confirmations from the queues, and marks the rest for requeueing.
    pub(super) fn drop_closed(&mut self) {
        let is_open = |index: &Index| self.open.contains_key(index);
        self.to_lease.retain(is_open);
        self.awaiting.retain(is_open);
        self.undecided.retain(is_open);
        self.is_stale = true;
    }

    /// Whether results needed confirming, but none could be confirmed.
    pub(super) fn nothing_was_cross_checked(&self) -> bool {
        self.any_unconfirmed && !self.any_compared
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
                self.decide_or_requeue(index, effects);
            }
        } else if let Place::Peer(peer) = &attempt.place
            && let Some(purpose) = self.select_for_confirmation(index, peer, &attempt)
        {
            let max_rounds = MAX_ROUNDS + self.reruns.max_reruns_for(&attempt) as usize;
            let confirmation =
                Confirmation::new(purpose, peer.clone(), Class::of(&attempt), max_rounds);
            self.hold(index, confirmation, attempt);
        } else {
            self.accept_attempt(index, attempt, None, effects);
        }
    }

    /// Decides whether to hold a peer's result, and why.
    fn select_for_confirmation(
        &mut self,
        index: Index,
        peer: &str,
        attempt: &Attempt,
    ) -> Option<Purpose> {
        if self.trust.policy == ConfirmResults::Off
            || self.ending.has_begun()
            || self.reruns.has(index)
        {
            return None;
        }
        let runs_locally = self.runs_locally(index);
        let is_queue_empty = self.all_found && self.table.waiting() == 0;
        let confirmer = match Class::of(attempt) {
            // Confirm locally: the peer's confinement may be the cause, and if the peer is at
            // fault, a rerun would wrongly mark the test as flaky.
            Class::Unexpected
                if attempt.denial().is_some() || self.reruns.max_reruns_for(attempt) > 0 =>
            {
                Some(Confirmer::ThisMachine)
            }
            Class::Unexpected => {
                let is_behind = self.confirmations.waiting() >= MAX_BACKLOG;
                self.trust.sample_unexpected(peer, is_behind)
            }
            // Always confirm a skip: the peer may just lack what the test needs, which would go
            // unnoticed because skips don't fail the run.
            Class::Skipped if runs_locally => Some(Confirmer::ThisMachine),
            Class::Expected if runs_locally && self.baseline_ok.try_reserve_check(attempt) => {
                return Some(Purpose::TryBaseline);
            }
            _ if attempt.is_cached() => None,
            Class::Expected | Class::Skipped => {
                let is_costly = is_queue_empty && attempt.duration() > MAX_PROLONGATION;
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
        // A copy that is already leased to this machine serves as the confirmation. All other
        // copies are withdrawn.
        for lease in self.leases.other_copies(index) {
            let executor = self.leases.get(lease).map(|copy| copy.executor);
            let is_local = executor.is_some_and(|id| self.executors.is_local(id));
            if is_local && confirmation.lease.is_none() {
                confirmation.lease = Some(lease);
            } else {
                self.withdraw(lease);
            }
        }
        *self
            .trust
            .record_mut(&confirmation.peer)
            .open_count_mut(confirmation.class) += 1;
        confirmation.is_counted = true;
        self.update_throttling(&confirmation.peer);
        self.confirmations.open.insert(index, confirmation);
        self.queue_confirmation(index);
    }

    /// Puts an unleased confirmation in the appropriate queue.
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
            // If one peer has reproduced the verdict of a discredited one, it takes a second peer to
            // settle the audit, not another round.
            let needs_second_peer = self.trust.is_discredited(&confirmation.peer)
                && confirmation.ballot.common_class() == Some(confirmation.class);
            if needs_second_peer || confirmation.rounds >= confirmation.max_rounds {
                self.confirmations.undecided.push(index);
                // Stop counting it against the peer, which would otherwise stay throttled and
                // receive no tests, so that the run would never become idle.
                self.stop_counting(index);
                return;
            }
            if let Some(confirmation) = self.confirmations.open.get_mut(&index) {
                confirmation.rounds += 1;
            }
        }
    }

    /// Whether this executor is eligible to produce a confirmation's next result, regardless of its
    /// current load.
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
        let result_count = confirmation.ballot.count_from(&executor.place);
        if confirmation.purpose == Purpose::Audit && !self.trust.may_audit(peer, &confirmation.peer)
        {
            false
        } else if self.runs_locally(index) {
            let is_reliable = self.trust.get(peer).is_some_and(TrackRecord::is_reliable);
            is_reliable && confirmation.is_routine() && result_count == 0
        } else {
            result_count < confirmation.rounds
        }
    }

    pub(super) fn can_run(&self, id: ExecutorId, executor: &Executor, index: Index) -> bool {
        executor.credit > 0
            && executor.fits(self.table.constraint(index))
            && !self.is_barred_from(id, index)
            && !self.needs_isolation(id, index)
    }

    /// Leases the next suitable confirmation to this executor, and returns whether there was one. A
    /// peer that `is_full` accepts none. This machine still accepts those that it cannot delegate
    /// to a peer, because a throttled peer may be waiting for the result.
    pub(super) fn lease_next_confirmation(
        &mut self,
        now: Instant,
        id: ExecutorId,
        is_full: bool,
    ) -> bool {
        if is_full && !self.executors.is_local(id) {
            return false;
        }
        let may_take = |&index: &Index| {
            let confirmation = self.confirmations.open.get(&index);
            !(is_full && confirmation.is_some_and(Confirmation::is_routine))
                && self.may_confirm(id, index)
                && self.meets_constraints(id, index)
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

    /// Requeues a confirmation whose lease ended without a result.
    pub(super) fn confirm_elsewhere(&mut self, index: Index, not_on: ExecutorId) {
        if let Some(confirmation) = self.confirmations.open.get_mut(&index) {
            confirmation.lease = None;
            confirmation.excluded.push(not_on);
            self.queue_confirmation(index);
        }
    }

    /// Reclaims an overdue confirmation from a peer, if another machine can take it.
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
        // Back off exponentially, so that a test that is simply slow is not moved again and again.
        let took = confirmation.ballot.results.first().map(Attempt::duration);
        let timeout = took.unwrap_or_default().max(MAX_PROLONGATION)
            * (3 << confirmation.excluded.len().min(16));
        let is_other = |(id, other): (ExecutorId, &Executor)| {
            id != executor && other.has_free_slot() && self.may_confirm(id, index)
        };
        if !self.executors.is_local(executor)
            && now.saturating_duration_since(leased.since) > timeout
            && self.executors.iter().any(is_other)
        {
            self.withdraw(lease);
            self.confirm_elsewhere(index, executor);
        }
    }

    /// Compares a test's results after a new one has arrived, and accepts one if they are
    /// conclusive.
    fn decide_or_requeue(&mut self, index: Index, effects: &mut Vec<Effect>) {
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
            // The attempts may have used different files, so a difference is not the peer's fault.
            // Prefer the peer's result if only the peer had the original files.
            let is_first_better = last.ran_with_changes() && !first.ran_with_changes();
            let accepted = if is_first_better { 0 } else { last_position };
            self.accept_result(index, accepted, None, effects);
        } else if last.place == Place::Local {
            let accepted = match (Class::of(first), class) {
                // This machine lacks what the test needs, which is not the peer's fault.
                (Class::Expected, Class::Skipped) => {
                    return self.accept_result(index, 0, None, effects);
                }
                (Class::Expected, Class::Expected)
                    if confirmation.purpose != Purpose::TryBaseline =>
                {
                    0
                }
                _ => last_position,
            };
            self.decide(index, accepted, effects);
        } else if let Some(accepted) = self.agreed_by_peers(index, ballot) {
            self.decide(index, accepted, effects);
        } else {
            self.queue_confirmation(index);
        }
    }

    /// Returns the position of the result on which enough peers agree.
    fn agreed_by_peers(&self, index: Index, ballot: &Ballot) -> Option<usize> {
        if self.runs_locally(index) {
            // A reliable peer has confirmed in place of this machine. If the two disagree, this
            // machine decides.
            let class = Class::of(ballot.results.first()?);
            return (ballot.places(class).len() == 2).then_some(0);
        }
        let executors = self.executors.iter();
        let peers = executors.filter(|&(id, executor)| self.can_run(id, executor, index));
        ballot.position_of(ballot.quorum_class(peers.count())?)
    }

    /// Accepts the result at position `accepted`, and updates each peer's track record according to
    /// whether it agreed.
    fn decide(&mut self, index: Index, accepted: usize, effects: &mut Vec<Effect>) {
        let Some(confirmation) = self.confirmations.open.get(&index) else {
            return;
        };
        let ballot = &confirmation.ballot;
        let winner = &ballot.results[accepted];
        let class = Class::of(winner);
        self.trust.confirmed_unexpected += u32::from(class == Class::Unexpected);
        // Peers that break together confirm each other's failures. If one of them is discredited
        // later, this machine must therefore audit the failure, if it can.
        let needs_local_witness = class != Class::Expected && self.runs_locally(index);
        let is_witness = |place: &&Place| {
            **place != winner.place && (**place == Place::Local || !needs_local_witness)
        };
        if let Some(witness) = ballot.places(class).into_iter().find(is_witness) {
            self.confirmations.witnesses.insert(index, witness.clone());
        }
        let mut refuted = None;
        let mut overruled: Vec<(String, Option<&'static str>)> = Vec::new();
        for result in &ballot.results {
            let Place::Peer(peer) = &result.place else {
                continue;
            };
            if Class::of(result) == class {
                let record = self.trust.record_mut(peer);
                // Audits may be waiting for a peer that is known to pass tests, so requeue them
                // after a peer's first confirmed pass.
                self.confirmations.is_stale |= !record.has_confirmed_pass() && result.is_pass();
                record.count_confirmed(result);
                continue;
            }
            if Class::of(result) == Class::Expected {
                effects.extend(overruled_notice(result, winner));
            } else if winner.as_expected() && refuted.is_none() {
                refuted = Some(Box::new(result.clone()));
            }
            // A peer that produced both results is not overruled: the test is flaky.
            let is_listed = overruled.iter().any(|(known, _)| known == peer);
            if !ballot.has(&result.place, class) && !is_listed {
                overruled.push((peer.clone(), result.denial()));
            }
        }
        self.accept_result(index, accepted, refuted, effects);
        for (peer, denial) in overruled {
            match denial {
                Some(error) => self.report_confinement(&peer, error, effects),
                None => self.overrule(&peer, effects),
            }
        }
    }

    /// Closes a confirmation, and accepts its result at this position.
    fn accept_result(
        &mut self,
        index: Index,
        position: usize,
        refuted: Option<Box<Attempt>>,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(mut confirmation) = self.close_confirmation(index) {
            let attempt = confirmation.ballot.results.swap_remove(position);
            self.accept_attempt(index, attempt, refuted, effects);
        }
    }

    /// Removes a confirmation, and withdraws its lease. The caller must remove it from its queue.
    pub(super) fn close_confirmation(&mut self, index: Index) -> Option<Confirmation> {
        self.stop_counting(index);
        let confirmation = self.confirmations.open.remove(&index)?;
        if let Some(lease) = confirmation.lease {
            self.withdraw(lease);
        }
        Some(confirmation)
    }

    /// Removes a confirmation from its peer's open count, which may lift the peer's throttling.
    fn stop_counting(&mut self, index: Index) {
        if let Some(confirmation) = self.confirmations.open.get_mut(&index)
            && std::mem::take(&mut confirmation.is_counted)
        {
            let peer = confirmation.peer.clone();
            *self
                .trust
                .record_mut(&peer)
                .open_count_mut(confirmation.class) -= 1;
            self.update_throttling(&peer);
        }
    }

    /// Accepts an undisputed result without confirmation.
    fn accept_unconfirmed(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(Confirmation { ballot, peer, .. }) = self.confirmations.open.get(&index) else {
            return;
        };
        if ballot.results.len() == 1 && !self.runs_locally(index) {
            self.trust.record_mut(peer).was_alone = true;
        }
        if let Some(position) = ballot
            .common_class()
            .and_then(|class| ballot.position_of(class))
        {
            log::debug!("accepting {:?} without confirmation", self.table.id(index));
            self.accept_result(index, position, None, effects);
        }
    }

    /// Resolves the confirmations that no executor can take. Must be called after every input.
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
            self.audit_unchecked_peers();
        }
        // A run ends with its last executor, so it cannot wait for peers any longer.
        let can_wait = !self.executors.is_empty();
        if self.confirmations.is_empty() || (can_wait && self.absences.is_any_joining(now)) {
            return;
        }
        for index in std::mem::take(&mut self.confirmations.awaiting) {
            self.confirmations.any_unconfirmed = true;
            self.accept_unconfirmed(index, effects);
        }
        if !can_wait {
            // Accepting a failure may have queued a rerun, which nothing is left to run.
            self.end_reruns(effects);
        }
        let is_busy = !self.all_found
            || self.table.waiting() > 0
            || self.leases.live() > 0
            || self.confirmations.waiting() > 0;
        // If no executor can run tests, the run waits for a peer to come back.
        if is_busy || (can_wait && self.executors.working().next().is_none()) {
            return;
        }
        for index in std::mem::take(&mut self.confirmations.undecided) {
            match self.confirmations.open.get(&index) {
                Some(confirmation) if confirmation.purpose == Purpose::Audit => {
                    self.fail_audit(index, effects);
                }
                Some(confirmation) => {
                    effects
                        .push(self.give_up_effect(index, confirmation.ballot.describe_conflict()));
                    self.close_confirmation(index);
                }
                None => {}
            }
        }
        if self.confirmations.has_failed_audit {
            self.stop(now, None, false, effects);
        }
    }

    /// Closes all confirmations because the run is stopping, except for audits of discredited
    /// peers. An unconfirmed failure is only accepted if its peer has shown that it can pass tests.
    pub(super) fn close_confirmations_on_stop(&mut self, effects: &mut Vec<Effect>) {
        self.confirmations.to_lease.clear();
        for index in Vec::from_iter(self.confirmations.open.keys().copied()) {
            let Some(confirmation) = self.confirmations.open.get(&index) else {
                continue;
            };
            let record = self.trust.record_mut(&confirmation.peer);
            let is_credible = match confirmation.class {
                Class::Expected => record.times_overruled == 0,
                Class::Skipped | Class::Unexpected => record.has_clean_record(),
            };
            if confirmation.is_undisputed() && is_credible {
                self.accept_unconfirmed(index, effects);
            } else if confirmation.purpose != Purpose::Audit || !record.is_discredited() {
                self.close_confirmation(index);
            }
        }
    }

    /// Handles a test that failed only on a peer, with an error typical of confinement. The peer is
    /// not penalised.
    fn report_confinement(&mut self, peer: &str, error: &str, effects: &mut Vec<Effect>) {
        if !std::mem::replace(&mut self.trust.record_mut(peer).confines, true) {
            effects.push(Effect::notice(format!(
                "a test got {error} on {peer} only: {PEERS_CONFINE}"
            )));
        }
    }

    pub(super) fn update_throttling(&mut self, peer: &str) {
        let is_throttled = self.trust.record_mut(peer).is_throttled();
        self.executors.set_throttled(peer, is_throttled);
    }
}

/// Returns the notice for a test that had the expected result on a peer, but not on the deciding
/// machine.
fn overruled_notice(overruled: &Attempt, winner: &Attempt) -> Option<Effect> {
    Some(Effect::notice(format!(
        "{} had the expected result on {}, but not on {}",
        overruled.ending.case()?.name,
        overruled.place,
        winner.place
    )))
}
