//! The executors of a run, and the peers that get no more tests.

use std::collections::BTreeSet;
use std::time::Instant;

use flotilla_execution::executor::ExecutorId;
use flotilla_messages::Place;

use super::executor::Executor;

/// All executors that have joined and are not lost.
#[derive(Default)]
pub(super) struct Executors {
    /// Each executor at its number. Numbers are given out in order, one for each dial.
    by_number: Vec<Option<Box<Executor>>>,
    joined: BTreeSet<ExecutorId>,
    /// The executors that this machine has or had.
    local: Vec<ExecutorId>,
    quarantined: BTreeSet<String>,
}

impl Executors {
    /// Adds an executor, unless it has already joined.
    pub(super) fn join(&mut self, id: ExecutorId, executor: Executor) {
        if self.joined.insert(id) {
            self.local.extend(executor.is_local().then_some(id));
            let at = id.0 as usize;
            self.by_number
                .resize_with(self.by_number.len().max(at + 1), || None);
            self.by_number[at] = Some(Box::new(executor));
        }
    }

    pub(super) fn remove(&mut self, id: ExecutorId) -> Option<Executor> {
        self.joined.remove(&id);
        Some(*self.by_number.get_mut(id.0 as usize)?.take()?)
    }

    pub(super) fn get(&self, id: ExecutorId) -> Option<&Executor> {
        self.by_number.get(id.0 as usize)?.as_deref()
    }

    pub(super) fn get_mut(&mut self, id: ExecutorId) -> Option<&mut Executor> {
        self.by_number.get_mut(id.0 as usize)?.as_deref_mut()
    }

    /// Returns all executors in the order of their numbers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ExecutorId, &Executor)> {
        self.joined
            .iter()
            .filter_map(|&id| Some((id, self.get(id)?)))
    }

    /// Returns the executors of this machine.
    pub(super) fn local(&self) -> impl Iterator<Item = &Executor> {
        self.local.iter().filter_map(|&id| self.get(id))
    }

    /// Whether this is an executor of this machine.
    pub(super) fn is_local(&self, id: ExecutorId) -> bool {
        self.local.contains(&id)
    }

    pub(super) fn len(&self) -> usize {
        self.joined.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.joined.is_empty()
    }

    /// Returns where an executor runs its tests; this machine if the executor is lost.
    pub(super) fn place(&self, id: ExecutorId) -> Place {
        self.get(id)
            .map_or(Place::Local, |executor| executor.place.clone())
    }

    /// Whether this machine runs tests: it has an executor with credit.
    pub(super) fn has_local(&self) -> bool {
        self.local().any(|executor| executor.credit > 0)
    }

    /// Returns the executors of a peer: more than one if it left and joined again before its loss was noticed.
    pub(super) fn of_peer(&self, peer: &str) -> Vec<ExecutorId> {
        self.iter()
            .filter(|(_, executor)| executor.is_peer(peer))
            .map(|(id, _)| id)
            .collect()
    }

    /// Sets for all executors of a peer whether its results are in doubt.
    pub(super) fn set_in_doubt(&mut self, peer: &str, in_doubt: bool) {
        for executor in self
            .by_number
            .iter_mut()
            .flatten()
            .filter(|executor| executor.is_peer(peer))
        {
            executor.in_doubt = in_doubt;
        }
    }

    /// Excludes a peer from further tests in this run. Returns whether it was not excluded before.
    pub(super) fn quarantine(&mut self, peer: &str) -> bool {
        self.quarantined.insert(peer.to_owned())
    }

    /// Whether this place is a peer that gets no more tests.
    pub(super) fn is_quarantined(&self, place: &Place) -> bool {
        matches!(place, Place::Peer(peer) if self.quarantined.contains(peer))
    }

    /// Returns how fast peers are: the number of tests that each finishes while one job slot of this machine finishes
    /// 1000. Leaves out peers that have run too little; empty if this machine has run too little to compare with.
    pub(super) fn rates(&self, now: Instant) -> Vec<(ExecutorId, u32)> {
        let here = self.local().next();
        let Some(slot) = here.and_then(|here| Some(here.measured(now)? / here.slots() as f64))
        else {
            return Vec::new();
        };
        let rate = |(id, executor): (ExecutorId, &Executor)| {
            let rate = executor.measured(now).filter(|_| !executor.is_local())?;
            Some((id, (1000.0 * rate / slot).clamp(1.0, 1e9) as u32))
        };
        self.iter().filter_map(rate).collect()
    }
}
