//! Confirmation of results: this machine checks unexpected and skipped results of peers before they count, and a peer
//! whose results differ too often gets no more tests.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use flotilla_execution::executor::{ExecutorId, LeaseId, LeaseResult};
use flotilla_messages::confinement::PEERS_CONFINE;
use flotilla_messages::{Place, Times, Why};

use super::SchedulerCore;
use super::effect::Effect;
use super::leases::Leased;
use super::table::Index;
use crate::aggregator::Attempt;
use crate::options::ConfirmFailures;

/// A peer gets no more tests once this many of its unexpected results were as expected here.
const MAX_DIFFERENCES: u32 = 3;
/// A peer with this many unconfirmed failures gets no leases until as many are confirmed, so that a broken peer cannot
/// drain the queue.
const MAX_PENDING: usize = 3;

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
        let place = self.executors.place(leased.executor);
        let attempt = Attempt {
            ending,
            place,
            number: leased.attempt,
            times,
        };
        if let Some(held) = self.confirmations.held.remove(&index) {
            self.compare(index, held, attempt, effects);
            return;
        }
        // The peer may lack what the test needs, and this machine may have it. So a skip is in question as well.
        if let Place::Peer(peer) = &attempt.place
            && (!attempt.as_expected() || attempt.is_skipped() || self.excuses.recall(&attempt))
            && !self.reruns.has(index)
        {
            let denial = attempt.denial();
            if self.may_confirm(index, peer, attempt.may_be_due_to_machine()) {
                let peer = peer.clone();
                self.hold(
                    leased,
                    Held {
                        attempt,
                        peer,
                        denial,
                        here: None,
                    },
                );
                return;
            }
        }
        self.count_attempt(index, attempt, None, effects);
    }

    /// Ends a confirmation: compares the result that was held with the one from this machine, and lets one count.
    fn compare(&mut self, index: Index, held: Held, here: Attempt, effects: &mut Vec<Effect>) {
        let Held {
            attempt: there,
            peer,
            denial,
            ..
        } = held;
        let test = self.table.id(index);
        self.confirmations.peer(&peer).pending -= 1;
        if here.ending.changed().is_some() || there.ending.changed().is_some() {
            // The two attempts ran different files, which says nothing about the peer. If only the peer had the files
            // that the run began with, its result counts.
            log::debug!("{test:?} cannot be confirmed: its files have changed");
            self.update_doubt(&peer);
            let counts = if here.ran_with_changes() && !there.ran_with_changes() {
                there
            } else {
                here
            };
            self.count_attempt(index, counts, None, effects);
            return;
        }
        if there.as_expected() && !there.is_skipped() {
            // The test ran here only for a trial of the baseline, which says nothing about the peer.
            self.update_doubt(&peer);
            let counts = if here.is_skipped() { there } else { here };
            self.count_attempt(index, counts, None, effects);
            return;
        }
        let is_same = here.is_skipped() && there.is_skipped();
        let differs = here.as_expected() && !is_same;
        log::debug!("{test:?} was checked against {peer} (differs: {differs}, denial: {denial:?})");
        self.count_attempt(index, here, differs.then(|| Box::new(there)), effects);
        match denial {
            // A skip on both machines shows nothing about the peer's failures, so it uses up no confirmation.
            _ if is_same => self.agreed(&peer),
            _ if !differs => self.confirmed(&peer, effects),
            Some(error) => self.excuse(&peer, error, effects),
            None => self.refuted(&peer, effects),
        }
    }

    /// Leases the next test whose result waits for confirmation to this local executor. Returns whether there was one.
    pub(super) fn confirm_next(&mut self, now: Instant, id: ExecutorId) -> bool {
        let next = self
            .confirmations
            .to_lease
            .iter()
            .position(|&index| self.is_allowed(id, index));
        let Some(index) = next.and_then(|at| self.confirmations.to_lease.remove(at)) else {
            return false;
        };
        if let Some(mut held) = self.confirmations.held.remove(&index) {
            let peer = held.peer.clone();
            held.here = Some(self.lease(now, id, index, Why::Confirmation { peer }));
            self.confirmations.held.insert(index, held);
        }
        true
    }

    fn may_confirm(&self, index: Index, peer: &str, is_suspect: bool) -> bool {
        self.confirmations.wants(peer, is_suspect)
            && !self.ending.has_begun()
            && self.runs_locally(index)
    }

    /// Holds a peer's unexpected result until this machine has run the test, too.
    fn hold(&mut self, leased: &Leased, mut held: Held) {
        let index = leased.index;
        log::debug!(
            "the result of {:?} on {} is held for confirmation",
            self.table.id(index),
            held.peer
        );
        // A copy that this machine has already serves as the confirmation. All other copies are of no more use.
        for lease in self.leases.other_copies(index) {
            let is_local = self
                .leases
                .get(lease)
                .is_some_and(|other| self.executors.is_local(other.executor));
            if is_local && held.here.is_none() {
                held.here = Some(lease);
            } else {
                self.withdraw(lease);
            }
        }
        if held.here.is_none() {
            self.confirmations.to_lease.push_back(index);
        }
        self.leases.count_attempt(index, leased.attempt);
        self.confirmations.peer(&held.peer).pending += 1;
        self.update_doubt(&held.peer);
        self.confirmations.held.insert(index, held);
    }

    /// Lets a result that cannot be confirmed count as it is. Does nothing if no result of this test is held.
    pub(super) fn release(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(Held {
            attempt,
            peer,
            here,
            ..
        }) = self.confirmations.held.remove(&index)
        else {
            return;
        };
        log::debug!(
            "the result of {:?} on {peer} counts without confirmation",
            self.table.id(index)
        );
        self.confirmations.peer(&peer).pending -= 1;
        self.update_doubt(&peer);
        if let Some(lease) = here {
            self.withdraw(lease);
        }
        self.count_attempt(index, attempt, None, effects);
    }

    /// Lets all results that wait for a lease count as they are, if no executor of this machine is left to confirm
    /// them.
    pub(super) fn release_unconfirmable(&mut self, effects: &mut Vec<Effect>) {
        if self.executors.has_local() {
            return;
        }
        for index in std::mem::take(&mut self.confirmations.to_lease) {
            self.release(index, effects);
        }
    }

    /// Lets all results that are being confirmed count as they are, because the run stops.
    pub(super) fn release_all(&mut self, effects: &mut Vec<Effect>) {
        self.confirmations.to_lease.clear();
        while let Some(&index) = self.confirmations.held.keys().next() {
            self.release(index, effects);
        }
    }

    /// Handles a result of a peer that was the same here.
    fn agreed(&mut self, peer: &str) {
        self.confirmations.peer(peer).same += 1;
        self.update_doubt(peer);
    }

    /// Handles a result of a peer that was unexpected here too.
    fn confirmed(&mut self, peer: &str, effects: &mut Vec<Effect>) {
        self.agreed(peer);
        self.confirmations.confirmed += 1;
        // This may have been the last confirmation that the policy requires. If so, the results that wait count as they
        // are.
        for index in std::mem::take(&mut self.confirmations.to_lease) {
            let held = self.confirmations.held.get(&index);
            if held.is_some_and(|held| {
                self.may_confirm(index, &held.peer, held.attempt.may_be_due_to_machine())
            }) {
                self.confirmations.to_lease.push_back(index);
            } else {
                self.release(index, effects);
            }
        }
    }

    /// Handles an unexpected result of a peer that was as expected here.
    fn refuted(&mut self, peer: &str, effects: &mut Vec<Effect>) {
        let reliability = self.confirmations.peer(peer);
        reliability.differences += 1;
        let differences = reliability.differences;
        self.update_doubt(peer);
        if differences >= MAX_DIFFERENCES {
            let why = format!(
                "{differences} tests failed or were skipped there, but not on this machine"
            );
            self.quarantine(peer, &why, effects);
        }
    }

    /// Handles a test that failed only on a peer, with an error that confinement causes. The peer stays in the run.
    fn excuse(&mut self, peer: &str, error: &str, effects: &mut Vec<Effect>) {
        let reliability = self.confirmations.peer(peer);
        if !reliability.confines {
            reliability.confines = true;
            effects.push(Effect::notice(format!(
                "a test got {error} on {peer} only: {PEERS_CONFINE}"
            )));
        }
        self.update_doubt(peer);
    }

    /// A peer with too many unconfirmed results gets no leases, unless as many of its results were right before.
    fn update_doubt(&mut self, peer: &str) {
        let PeerReliability { pending, same, .. } = *self.confirmations.peer(peer);
        self.executors
            .set_in_doubt(peer, pending >= MAX_PENDING && same < MAX_PENDING);
    }
}

/// An unexpected result of a peer that is being confirmed.
pub(super) struct Held {
    attempt: Attempt,
    peer: String,
    /// The error in its output that the peer's confinement may have caused.
    denial: Option<&'static str>,
    /// The lease that confirms it, once there is one.
    here: Option<LeaseId>,
}

/// The results of confirmations for one peer.
#[derive(Default)]
struct PeerReliability {
    /// Number of the peer's unexpected results that are being confirmed.
    pending: usize,
    /// Number of the peer's results that were unexpected here, too.
    same: usize,
    /// Number of the peer's unexpected results that were as expected here.
    differences: u32,
    /// Whether a test has failed there only, after it was denied something.
    confines: bool,
}

/// All results that are being confirmed.
#[derive(Default)]
pub(super) struct Confirmations {
    policy: ConfirmFailures,
    pub(super) held: BTreeMap<Index, Held>,
    /// The tests in `held` without a lease, in the order in which they failed.
    to_lease: VecDeque<Index>,
    /// Number of results, of all peers, that were unexpected here, too.
    confirmed: u32,
    peers: BTreeMap<String, PeerReliability>,
}

impl Confirmations {
    pub(super) fn new(policy: ConfirmFailures) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    /// Whether the policy requires the next unexpected result of this peer to be confirmed. A peer that was found to
    /// differ is checked even after enough results of others were right, and so is a result that `is_suspect`: a skip, which
    /// would leave the run green, or the failure of a test that was denied something.
    fn wants(&self, peer: &str, is_suspect: bool) -> bool {
        let differs = self
            .peers
            .get(peer)
            .is_some_and(|peer| peer.differences > 0);
        self.policy.one_more(self.confirmed)
            || ((differs || is_suspect) && self.policy != ConfirmFailures::Off)
    }

    pub(super) fn has(&self, index: Index) -> bool {
        self.held.contains_key(&index)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Whether any result waits for a lease on this machine.
    pub(super) fn any_to_lease(&self) -> bool {
        !self.to_lease.is_empty()
    }

    fn peer(&mut self, peer: &str) -> &mut PeerReliability {
        self.peers.entry(peer.to_owned()).or_default()
    }
}
