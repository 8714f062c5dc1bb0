//! The scheduler's view of a run's executors: the load and speed of each, and which peers are
//! quarantined.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flotilla_messages::ExecutionPlace;
use flotilla_pool::executor::ExecutorId;

use super::leases::{LeaseTable, TestOverlap};
use super::table::ConcurrencyConstraint;

/// All executors that have joined and are not lost.
#[derive(Default)]
pub(super) struct ExecutorTable {
    /// The executors, indexed by id. Ids are allocated sequentially, one per dial.
    by_number: Vec<Option<Box<ExecutorState>>>,
    joined: BTreeSet<ExecutorId>,
    /// This machine's executor, even after it is lost.
    local: Option<ExecutorId>,
    quarantined: BTreeSet<String>,
}

impl ExecutorTable {
    /// Adds an executor, unless it has already joined.
    pub(super) fn join(&mut self, id: ExecutorId, executor: ExecutorState) {
        if self.joined.insert(id) {
            if executor.is_local() {
                debug_assert!(self.local.is_none(), "this machine has joined twice");
                self.local = Some(id);
            }
            let at = id.0 as usize;
            self.by_number
                .resize_with(self.by_number.len().max(at + 1), || None);
            self.by_number[at] = Some(Box::new(executor));
        }
    }

    pub(super) fn remove(&mut self, id: ExecutorId) -> Option<ExecutorState> {
        self.joined.remove(&id);
        Some(*self.by_number.get_mut(id.0 as usize)?.take()?)
    }

    pub(super) fn get(&self, id: ExecutorId) -> Option<&ExecutorState> {
        self.by_number.get(id.0 as usize)?.as_deref()
    }

    pub(super) fn get_mut(&mut self, id: ExecutorId) -> Option<&mut ExecutorState> {
        self.by_number.get_mut(id.0 as usize)?.as_deref_mut()
    }

    /// Returns all executors, ordered by id.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ExecutorId, &ExecutorState)> {
        self.joined
            .iter()
            .filter_map(|&id| Some((id, self.get(id)?)))
    }

    /// Returns this machine's executor, if it is in the run.
    pub(super) fn local(&self) -> Option<&ExecutorState> {
        self.get(self.local?)
    }

    /// Returns the id of this machine's executor.
    pub(super) fn local_id(&self) -> Option<ExecutorId> {
        self.local
    }

    /// Whether this is this machine's executor.
    pub(super) fn is_local(&self, id: ExecutorId) -> bool {
        self.local == Some(id)
    }

    pub(super) fn len(&self) -> usize {
        self.joined.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.joined.is_empty()
    }

    /// Returns where an executor runs its tests. The executor must be in the run.
    pub(super) fn place(&self, id: ExecutorId) -> ExecutionPlace {
        debug_assert!(self.joined.contains(&id), "{id:?} is not in the run");
        self.get(id)
            .map_or(ExecutionPlace::Local, |executor| executor.place.clone())
    }

    /// Whether this machine has slots, and can run the build of tests with this constraint.
    pub(super) fn runs_locally(&self, constraint: ConcurrencyConstraint) -> bool {
        self.local()
            .is_some_and(|executor| executor.credit > 0 && executor.fits(constraint))
    }

    /// Returns the executors that run tests: the peers, and this machine unless it has no slots.
    pub(super) fn working(&self) -> impl Iterator<Item = &ExecutorState> {
        self.iter()
            .map(|(_, executor)| executor)
            .filter(|executor| !executor.is_local() || executor.credit > 0)
    }

    /// Whether no executor can run the build of tests with this constraint.
    pub(super) fn none_fits(&self, constraint: ConcurrencyConstraint) -> bool {
        !self.working().any(|executor| executor.fits(constraint))
    }

    /// Whether a test must not go to this executor because it is marked ALONE. A peer's other
    /// clients would disturb such a test, so it only goes to a peer if this machine cannot run it.
    pub(super) fn is_kept_from(
        &self,
        executor: &ExecutorState,
        constraint: ConcurrencyConstraint,
    ) -> bool {
        constraint.alone && !executor.is_local() && self.runs_locally(constraint)
    }

    /// Whether an executor should be given a test with this constraint now.
    pub(super) fn admits(
        &self,
        id: ExecutorId,
        constraint: ConcurrencyConstraint,
        leases: &LeaseTable,
    ) -> bool {
        let Some(executor) = self.get(id) else {
            return false;
        };
        if !executor.may_have(constraint, leases) || self.is_kept_from(executor, constraint) {
            return false;
        }
        if constraint.group.is_none() {
            return true;
        }
        // The whole group waits for this test, and only this machine's slots are certain. So a peer
        // only gets it if it can be expected to start it sooner.
        if !executor.is_local() && self.runs_locally(constraint) {
            return executor.has_free_slot()
                && !self.local().is_some_and(ExecutorState::has_free_slot);
        }
        // A group's test cannot simply be stolen once it is queued on this executor, so leave it to
        // an idle executor if there is one.
        executor.has_free_slot() || !self.iter().any(|(_, other)| other.has_free_slot())
    }

    /// Returns the executors of a peer: more than one if it left and joined again before its loss
    /// was noticed.
    pub(super) fn belonging_to(&self, peer: &str) -> Vec<ExecutorId> {
        self.iter()
            .filter(|(_, executor)| executor.belongs_to(peer))
            .map(|(id, _)| id)
            .collect()
    }

    /// Excludes a peer from the rest of the run. Returns false if it was already quarantined.
    pub(super) fn quarantine(&mut self, peer: &str) -> bool {
        self.quarantined.insert(peer.to_owned())
    }

    /// Whether this place is a quarantined peer.
    pub(super) fn is_quarantined(&self, place: &ExecutionPlace) -> bool {
        matches!(place, ExecutionPlace::Peer(peer) if self.quarantined.contains(peer))
    }
}

/// The half-life of speed measurements, in busy seconds.
const HALF_LIFE: f64 = 8.0;

/// An executor that has joined the run.
pub(super) struct ExecutorState {
    pub(super) place: ExecutionPlace,
    pub(super) joined_at: Instant,
    pub(super) credit: usize,
    pub(super) max_heavy: usize,
    /// The builds that it cannot run.
    pub(super) lacks: Vec<u32>,
    /// Whether the executor has been silent for several seconds.
    pub(super) suspected: bool,
    /// Whether the executor is reserved for a suspect, or for another lease that must run alone.
    pub(super) isolated: bool,
    /// Number of outstanding leases.
    pub(super) leased: usize,
    /// Number of outstanding leases for checks and repeats.
    pub(super) cross_checks: usize,
    /// Number of outstanding leases for heavy tests.
    pub(super) heavy: usize,
    /// Number of outstanding leases for serial tests.
    serial: usize,
    /// Whether the executor runs each serial test in a separate network namespace.
    pub(super) isolates_serial: bool,
    /// Number of tests that it has started.
    total_starts: u64,
    /// Number of outstanding leases that are withdrawn.
    pub(super) withdrawn: usize,
    /// Number of outstanding leases whose tests have started.
    running: usize,
    /// Number of consecutive leases that ended in an executor error.
    pub(super) executor_errors: u32,
    /// The work that it has done, in typical tests, and the seconds that it was busy.
    work: f64,
    busy_seconds: f64,
    busy_since: Option<Instant>,
    /// The number of slots that its owner leaves to clients, which may have to share them.
    pub(super) offered_slots: usize,
}

impl ExecutorState {
    pub(super) fn new(
        now: Instant,
        place: ExecutionPlace,
        credit: usize,
        slots: usize,
        max_heavy: usize,
    ) -> Self {
        Self {
            place,
            joined_at: now,
            credit,
            max_heavy: max_heavy.max(1),
            lacks: Vec::new(),
            suspected: false,
            isolated: false,
            leased: 0,
            cross_checks: 0,
            heavy: 0,
            serial: 0,
            isolates_serial: false,
            total_starts: 0,
            withdrawn: 0,
            running: 0,
            executor_errors: 0,
            work: 0.0,
            busy_seconds: 0.0,
            busy_since: None,
            offered_slots: slots,
        }
    }

    pub(super) fn is_local(&self) -> bool {
        self.place == ExecutionPlace::Local
    }

    /// Whether this executor runs on the named peer.
    fn belongs_to(&self, name: &str) -> bool {
        self.place.peer() == Some(name)
    }

    /// Whether the executor can run tests at the moment.
    pub(super) fn is_usable(&self) -> bool {
        !self.suspected && self.credit > 0 && !self.is_full()
    }

    /// Whether the machine's owner is using all of its slots. It then only gets attempts for its
    /// extra slot, but others may wait for it.
    pub(super) fn is_full(&self) -> bool {
        self.offered_slots == 0
    }

    /// Whether the executor can accept a lease now.
    pub(super) fn has_room(&self) -> bool {
        !self.suspected && !self.isolated && self.leased < self.credit
    }

    /// Whether the executor can accept a check or a repeat now. The rest stay queued for whichever
    /// machine has room first.
    pub(super) fn has_room_for_cross_check(&self) -> bool {
        // While this machine also has ordinary tests leased, allow two checks per slot. A slot that
        // finishes a check then finds the next one already queued, instead of starting an ordinary
        // test.
        let rounds = 1 + usize::from(self.is_local() && self.live() > self.cross_checks);
        self.has_room() && self.cross_checks < rounds * self.slots()
    }

    /// Whether the executor can accept a test with this constraint, given the outstanding leases.
    /// Even withdrawn leases count until they are answered, since their tests may still be running.
    pub(super) fn may_have(&self, constraint: ConcurrencyConstraint, leases: &LeaseTable) -> bool {
        (!constraint.heavy || self.heavy < self.max_heavy)
            && (!constraint.serial || self.serial == 0 || self.isolates_serial)
            && (!constraint.alone || self.leased == 0)
            && constraint.group.is_none_or(|group| leases.is_free(group))
            && self.fits(constraint)
    }

    /// Whether the executor can run the suite and the build of a test with this constraint.
    pub(super) fn fits(&self, constraint: ConcurrencyConstraint) -> bool {
        if constraint.local && !self.is_local() {
            return false;
        }
        constraint
            .build
            .is_none_or(|build| !self.lacks.contains(&build))
    }

    /// Whether the executor could start a test immediately, unless another client is using the slot.
    pub(super) fn has_free_slot(&self) -> bool {
        self.has_room() && self.live() < self.offered_slots
    }

    /// Returns how many tests must finish per slot before a new lease would start; 0 if a slot is
    /// free.
    pub(super) fn rounds_ahead(&self) -> usize {
        self.live() / self.slots()
    }

    /// Returns the number of outstanding leases that have not been withdrawn.
    pub(super) fn live(&self) -> usize {
        self.leased.saturating_sub(self.withdrawn)
    }

    /// Returns the maximum number of tests that the executor runs concurrently. Even a full machine
    /// has one slot for repeats.
    pub(super) fn slots(&self) -> usize {
        self.offered_slots.min(self.credit).max(1)
    }

    /// Counts a new lease.
    pub(super) fn count_lease(&mut self, now: Instant, constraint: ConcurrencyConstraint) {
        self.leased += 1;
        self.heavy += usize::from(constraint.heavy);
        self.serial += usize::from(constraint.serial);
        self.busy_since.get_or_insert(now);
    }

    /// Counts a test start. Returns the value to pass to [`Self::overlapped`] when the test
    /// finishes.
    pub(super) fn count_start(&mut self) -> TestOverlap {
        self.running += 1;
        self.total_starts += 1;
        if self.running > 1 {
            TestOverlap::Others
        } else {
            TestOverlap::NoneAt(self.total_starts)
        }
    }

    /// Whether any other test overlapped with a test that has just finished.
    pub(super) fn overlapped(&self, at_start: TestOverlap) -> bool {
        at_start != TestOverlap::NoneAt(self.total_starts)
    }

    /// Counts an answered lease.
    pub(super) fn count_answer(&mut self, now: Instant, answered: AnsweredLease) {
        let AnsweredLease {
            constraint,
            started,
            withdrawn,
            work,
        } = answered;
        self.leased -= 1;
        self.heavy -= usize::from(constraint.heavy);
        self.serial -= usize::from(constraint.serial);
        self.running -= usize::from(started);
        self.withdrawn -= usize::from(withdrawn);
        self.isolated &= self.leased > 0;
        // The speed is the work done per busy second. Halving both keeps their ratio, and gives new
        // answers more weight.
        self.work += work.unwrap_or_default();
        self.busy_seconds = self.busy_seconds_until(now);
        self.busy_since = (self.leased > 0).then_some(now);
        if self.busy_seconds > HALF_LIFE {
            self.busy_seconds /= 2.0;
            self.work /= 2.0;
        }
    }

    fn busy_seconds_until(&self, now: Instant) -> f64 {
        let ongoing = self
            .busy_since
            .map_or(Duration::ZERO, |since| now.saturating_duration_since(since));
        self.busy_seconds + ongoing.as_secs_f64()
    }

    /// Estimates the executor's rate in typical tests per second, where a typical test takes
    /// `typical` seconds. The estimate starts from its number of slots, and converges on the
    /// measured rate, which reflects the network and other load on its machine.
    pub(super) fn rate(&self, now: Instant, typical: f64) -> f64 {
        let slots = self.slots() as f64;
        (self.work + slots) / (self.busy_seconds_until(now) + typical.max(1e-3))
    }

    /// Returns the time in seconds until the executor could start another test at this rate.
    pub(super) fn queue_seconds(&self, rate: f64) -> f64 {
        let ahead = self.live().saturating_sub(self.slots());
        ahead as f64 / rate
    }
}

/// The properties of an answered lease. If the test ran to completion, `work` is its expected
/// duration as a multiple of a typical test's.
pub(super) struct AnsweredLease {
    pub(super) constraint: ConcurrencyConstraint,
    pub(super) started: bool,
    pub(super) withdrawn: bool,
    pub(super) work: Option<f64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREE: ConcurrencyConstraint = ConcurrencyConstraint {
        build: None,
        local: false,
        heavy: false,
        serial: false,
        alone: false,
        group: None,
    };
    const RAN: AnsweredLease = AnsweredLease {
        constraint: FREE,
        started: true,
        withdrawn: false,
        work: Some(1.0),
    };

    #[test]
    fn the_rate_approaches_what_is_done() {
        let begun = Instant::now();
        let mut executor = ExecutorState::new(begun, ExecutionPlace::Local, 9, 3, 1);
        assert!((executor.rate(begun, 0.1) - 30.0).abs() < 1e-9);
        for i in 1..=1000_u64 {
            executor.count_lease(begun + Duration::from_millis(50 * (i - 1)), FREE);
            executor.count_start();
            executor.count_answer(begun + Duration::from_millis(50 * i), RAN);
        }
        let now = begun + Duration::from_secs(50);
        assert!(
            (executor.rate(now, 0.1) - 20.0).abs() < 0.5,
            "{}",
            executor.rate(now, 0.1)
        );
    }
}
