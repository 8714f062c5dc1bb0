//! Unexpected results of peers that this machine confirms before they count, and how reliable they show each peer to
//! be.

use std::collections::{BTreeMap, VecDeque};

use flotilla_execution::executor::LeaseId;

use super::policy::ConfirmFailures;
use super::table::Index;
use crate::aggregator::Attempt;

/// A peer gets no more tests once this many of its unexpected results were as expected here.
const MAX_DIFFERENCES: u32 = 3;
/// A peer with this many unconfirmed failures gets no leases until as many are confirmed, so that a broken peer cannot
/// drain the queue.
const MAX_PENDING: usize = 3;

/// An unexpected result of a peer that is being confirmed.
pub(super) struct Held {
    pub(super) attempt: Attempt,
    pub(super) peer: String,
    /// The error in its output that the peer's confinement may have caused.
    pub(super) denial: Option<&'static str>,
    /// The lease that confirms it, once there is one.
    pub(super) here: Option<LeaseId>,
}

/// The results of confirmations for one peer.
#[derive(Default)]
struct PeerReliability {
    /// Number of its unexpected results that are being confirmed.
    pending: usize,
    /// Number of its results that were unexpected here, too.
    same: usize,
    /// Number of its unexpected results that were as expected here.
    differences: u32,
    /// Whether a test has failed there only, after it was denied something.
    confines: bool,
}

/// All results that are being confirmed.
#[derive(Default)]
pub(super) struct Confirmations {
    policy: ConfirmFailures,
    held: BTreeMap<Index, Held>,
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
    /// differ is checked even after enough results of others were right, and so is a test that was `denied` something.
    pub(super) fn wants(&self, peer: &str, denied: bool) -> bool {
        let differs = self
            .peers
            .get(peer)
            .is_some_and(|peer| peer.differences > 0);
        self.policy.one_more(self.confirmed)
            || ((differs || denied) && self.policy != ConfirmFailures::Off)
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

    /// Holds a result until it is confirmed.
    pub(super) fn hold(&mut self, index: Index, held: Held) {
        if held.here.is_none() {
            self.to_lease.push_back(index);
        }
        self.peers.entry(held.peer.clone()).or_default().pending += 1;
        self.held.insert(index, held);
    }

    /// Takes out the first test without a lease that `may` run now.
    pub(super) fn next(&mut self, may: impl FnMut(&Index) -> bool) -> Option<Index> {
        let at = self.to_lease.iter().position(may)?;
        self.to_lease.remove(at)
    }

    /// Records that this lease confirms the test's result. Returns the peer that reported the result.
    pub(super) fn leased(&mut self, index: Index, lease: LeaseId) -> String {
        let Some(held) = self.held.get_mut(&index) else {
            return String::new();
        };
        held.here = Some(lease);
        held.peer.clone()
    }

    /// Takes out a result that is no longer confirmed; [`Self::record`] or [`Self::give_up`] must follow.
    pub(super) fn take(&mut self, index: Index) -> Option<Held> {
        self.held.remove(&index)
    }

    /// Returns the test of any result that is held.
    pub(super) fn first(&self) -> Option<Index> {
        self.held.first_key_value().map(|(&index, _)| index)
    }

    /// Takes out all tests without a lease. They count as leased from now on.
    pub(super) fn take_unleased(&mut self) -> VecDeque<Index> {
        std::mem::take(&mut self.to_lease)
    }

    /// Puts a test back that [`Self::take_unleased`] took.
    pub(super) fn wait(&mut self, index: Index) {
        self.to_lease.push_back(index);
    }

    /// Returns the result that is held for this test.
    pub(super) fn get(&self, index: Index) -> Option<&Held> {
        self.held.get(&index)
    }

    /// Records that a result of this peer could not be confirmed.
    pub(super) fn give_up(&mut self, peer: &str) {
        let peer = self.peers.entry(peer.to_owned()).or_default();
        peer.pending = peer.pending.saturating_sub(1);
    }

    /// Records that the peer's confinement explains a difference, which says nothing about its reliability. Returns
    /// true the first time.
    pub(super) fn excuse(&mut self, peer: &str) -> bool {
        self.give_up(peer);
        !std::mem::replace(
            &mut self.peers.entry(peer.to_owned()).or_default().confines,
            true,
        )
    }

    /// Records the outcome of a confirmation. `differs`: the peer's unexpected result was as expected here.
    pub(super) fn record(&mut self, peer: &str, differs: bool) {
        self.give_up(peer);
        let peer = self.peers.entry(peer.to_owned()).or_default();
        if differs {
            peer.differences += 1;
        } else {
            peer.same += 1;
            self.confirmed += 1;
        }
    }

    /// Returns how many unexpected results of this peer were as expected here, if these are enough to give it no more
    /// tests.
    pub(super) fn too_many_differences(&self, peer: &str) -> Option<u32> {
        self.peers
            .get(peer)
            .map(|peer| peer.differences)
            .filter(|&differences| differences >= MAX_DIFFERENCES)
    }

    /// Whether too many results of a peer are unconfirmed, so that it gets no leases for now.
    pub(super) fn is_in_doubt(&self, peer: &str) -> bool {
        self.peers
            .get(peer)
            .is_some_and(|peer| peer.pending >= MAX_PENDING && peer.same < MAX_PENDING)
    }
}

#[cfg(test)]
impl Confirmations {
    pub(super) fn len(&self) -> usize {
        self.held.len()
    }
}
