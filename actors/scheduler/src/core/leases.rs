//! Tracks which executor holds which test, and how many attempts each test has had.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use flotilla_messages::MutexGroup;
use flotilla_pool::executor::{ExecutorId, LeaseId};

use super::table::TestIndex;

/// A longer gap between ticks means that this process was suspended, which must not count against
/// any peer.
const MAX_TICK: Duration = Duration::from_secs(2);

/// An outstanding lease.
pub(super) struct ActiveLease {
    pub(super) index: TestIndex,
    pub(super) executor: ExecutorId,
    /// The number of the attempt, from 1.
    pub(super) attempt: u32,
    pub(super) since: Instant,
    /// Whether this machine has begun the test's setup command or service.
    pub(super) setup_began: bool,
    pub(super) started: Option<Instant>,
    pub(super) overlap: TestOverlap,
    /// How long the test waited at its executor, as measured and reported by the executor.
    pub(super) queued: Option<Duration>,
    /// Whether the lease has not been withdrawn. A withdrawn lease's result is ignored, but it
    /// occupies credit until the executor responds.
    pub(super) live: bool,
    /// Whether this is a check or a repeat.
    pub(super) is_cross_check: bool,
    /// Whether this is an [early check](super::early_check) that has not become one of the test's attempts.
    pub(super) is_early_check: bool,
    /// When an early check of this lease's test may start.
    pub(super) check_due: Option<Instant>,
    /// The test's group, which is locked until this lease is answered.
    group: Option<MutexGroup>,
    /// For a withdrawn lease that blocks its group: when it was last checked, and the total wait up
    /// to then.
    hand_back_wait: Option<(Instant, Duration)>,
}

impl ActiveLease {
    /// Whether the lease is a live attempt, and neither its test nor a local setup has started.
    pub(super) fn is_unstarted(&self) -> bool {
        self.live && !self.is_early_check && !self.setup_began && self.started.is_none()
    }
}

/// Whether other tests were running on its executor when a test started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TestOverlap {
    /// Other tests were running, or this is unknown.
    Others,
    /// No other test was running. Contains the executor's count of started tests at that point.
    NoneAt(u64),
}

/// All outstanding leases. A test has at most one that is live, besides an early check.
#[derive(Default)]
pub(super) struct LeaseTable {
    out: BTreeMap<LeaseId, ActiveLease>,
    /// The keys of `out`, oldest first, indexed by executor id.
    by_executor: Vec<VecDeque<LeaseId>>,
    /// How many of `out` are live.
    live: usize,
    /// The lease that currently holds each group.
    groups: BTreeMap<MutexGroup, LeaseId>,
    last: u64,
    /// The attempt counts of tests that needed more than one.
    attempts: BTreeMap<TestIndex, u32>,
}

impl LeaseTable {
    /// Leases a test to an executor, as the test's next attempt. Its group, if it has one, must be
    /// free.
    pub(super) fn add(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        index: TestIndex,
        group: Option<MutexGroup>,
        is_cross_check: bool,
    ) -> (LeaseId, u32) {
        self.last += 1;
        self.live += 1;
        let lease = LeaseId(self.last);
        let attempt = self.attempts.get(&index).map_or(1, |made| made + 1);
        let active_lease = ActiveLease {
            index,
            executor,
            attempt,
            since: now,
            setup_began: false,
            started: None,
            overlap: TestOverlap::Others,
            queued: None,
            live: true,
            is_cross_check,
            is_early_check: false,
            check_due: None,
            group,
            hand_back_wait: None,
        };
        if let Some(group) = group {
            self.groups.insert(group, lease);
        }
        self.out.insert(lease, active_lease);
        let at = executor.0 as usize;
        self.by_executor
            .resize_with(self.by_executor.len().max(at + 1), VecDeque::new);
        self.by_executor[at].push_back(lease);
        (lease, attempt)
    }

    /// Whether no test of this group is leased.
    pub(super) fn is_free(&self, group: MutexGroup) -> bool {
        !self.groups.contains_key(&group)
    }

    /// Returns the executors whose withdrawn leases have blocked a group for at least `timeout`.
    pub(super) fn tick_hand_back_waits(
        &mut self,
        now: Instant,
        timeout: Duration,
    ) -> Vec<ExecutorId> {
        let mut late = Vec::new();
        for lease in self.groups.values() {
            let Some(leased) = self.out.get_mut(lease).filter(|leased| !leased.live) else {
                continue;
            };
            let (seen, waited) = leased.hand_back_wait.get_or_insert((now, Duration::ZERO));
            *waited += now.saturating_duration_since(*seen).min(MAX_TICK);
            *seen = now;
            if *waited >= timeout {
                late.push(leased.executor);
            }
        }
        late
    }

    pub(super) fn get(&self, lease: LeaseId) -> Option<&ActiveLease> {
        self.out.get(&lease)
    }

    pub(super) fn get_mut(&mut self, lease: LeaseId) -> Option<&mut ActiveLease> {
        self.out.get_mut(&lease)
    }

    /// Returns the lease if this executor has it and has not answered it.
    pub(super) fn held_by_mut(
        &mut self,
        executor: ExecutorId,
        lease: LeaseId,
    ) -> Option<&mut ActiveLease> {
        self.out
            .get_mut(&lease)
            .filter(|leased| leased.executor == executor)
    }

    /// Removes a lease that its executor has answered.
    pub(super) fn remove_answered(
        &mut self,
        executor: ExecutorId,
        lease: LeaseId,
    ) -> Option<ActiveLease> {
        let held = self.by_executor.get_mut(executor.0 as usize)?;
        held.remove(held.binary_search(&lease).ok()?);
        let leased = self.out.remove(&lease)?;
        if let Some(group) = leased.group {
            self.groups.remove(&group);
        }
        self.live -= usize::from(leased.live);
        Some(leased)
    }

    /// Removes all leases of an executor. Returns the live attempts, oldest first.
    pub(super) fn remove_all_of(&mut self, executor: ExecutorId) -> Vec<ActiveLease> {
        let had: Vec<LeaseId> = self.held_by(executor).map(|(lease, _)| lease).collect();
        let lost = had
            .into_iter()
            .filter_map(|lease| self.remove_answered(executor, lease));
        lost.filter(|leased| leased.live && !leased.is_early_check)
            .collect()
    }

    /// Withdraws a lease, so that its result is ignored. Returns its executor if it was live.
    pub(super) fn withdraw(&mut self, lease: LeaseId) -> Option<ExecutorId> {
        let leased = self.out.get_mut(&lease)?;
        if !leased.live {
            return None;
        }
        leased.live = false;
        self.live -= 1;
        Some(leased.executor)
    }

    /// Returns the number of live leases.
    pub(super) fn live(&self) -> usize {
        self.live
    }

    /// Returns the most recent lease.
    pub(super) fn last(&self) -> LeaseId {
        LeaseId(self.last)
    }

    /// Returns the live leases up to this one, oldest first.
    pub(super) fn live_until(
        &self,
        last: LeaseId,
    ) -> impl Iterator<Item = (LeaseId, &ActiveLease)> {
        self.out
            .range(..=last)
            .map(|(&lease, leased)| (lease, leased))
            .filter(|(_, leased)| leased.live)
    }

    /// Returns the leases of an executor, oldest first.
    pub(super) fn held_by(
        &self,
        executor: ExecutorId,
    ) -> impl Iterator<Item = (LeaseId, &ActiveLease)> {
        let held = self
            .by_executor
            .get(executor.0 as usize)
            .into_iter()
            .flatten();
        held.filter_map(|&lease| Some((lease, self.out.get(&lease)?)))
    }

    /// Records an attempt, so that the test's next lease has a higher attempt number.
    pub(super) fn count_attempt(&mut self, index: TestIndex, attempt: u32) {
        let made = self.attempts.entry(index).or_default();
        *made = (*made).max(attempt);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: ExecutorId = ExecutorId(0);
    const BOB: ExecutorId = ExecutorId(1);

    #[test]
    fn a_group_is_free_once_the_lease_is_answered_and_not_when_it_is_withdrawn() {
        let mut leases = LeaseTable::default();
        let now = Instant::now();
        let group = MutexGroup::named("db");
        let (lease, _) = leases.add(now, ALICE, 7, Some(group), false);
        let timeout = MAX_TICK;
        assert!(
            leases.tick_hand_back_waits(now, Duration::ZERO).is_empty(),
            "it is live"
        );
        leases.withdraw(lease);
        assert!(!leases.is_free(group) && leases.tick_hand_back_waits(now, timeout).is_empty());
        assert_eq!(leases.tick_hand_back_waits(now + timeout, timeout), [ALICE]);
        leases.remove_answered(ALICE, lease);
        assert!(leases.is_free(group) && leases.is_free(MutexGroup::named("other")));
    }

    #[test]
    fn only_the_executor_that_has_a_lease_can_answer_it() {
        let mut leases = LeaseTable::default();
        let now = Instant::now();
        let (lease, _) = leases.add(now, ALICE, 0, None, false);
        assert!(leases.remove_answered(BOB, lease).is_none());
        assert_eq!(leases.remove_all_of(ALICE).len(), 1);
        assert!(leases.remove_answered(ALICE, lease).is_none());
    }

    #[test]
    fn attempts_are_counted_by_the_highest() {
        let mut leases = LeaseTable::default();
        let now = Instant::now();
        assert_eq!(leases.add(now, ALICE, 3, None, false).1, 1);
        leases.count_attempt(3, 2);
        leases.count_attempt(3, 1);
        assert_eq!(leases.add(now, ALICE, 3, None, false).1, 3);
    }
}
