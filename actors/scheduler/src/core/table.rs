//! The table of a run's tests, with their expected lengths and the queues in which they wait. A run
//! can have a million tests, so an ordinary test only takes thirteen bytes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use flotilla_messages::{CaseId, MutexGroup, SuiteId, TestEntry};

/// A test's position in the table, from 0.
pub(super) type TestIndex = u32;

const HEAVY: u8 = 1;
const DONE: u8 = 2;
/// The bits from this one up contain the [`ExpectedDuration`].
const LENGTH_SHIFT: u32 = 2;

/// All tests found so far, and the queues of waiting tests.
pub(super) struct TestStateTable {
    ids: Vec<u64>,
    flags: Vec<u8>,
    /// The groups of the tests that have one.
    groups: BTreeMap<TestIndex, MutexGroup>,
    /// The build of each test, if executors differ in the builds that they can run.
    builds: Option<Vec<u32>>,
    /// The tests that are serial.
    serial: BTreeSet<TestIndex>,
    /// The tests that are marked ALONE.
    alone: BTreeSet<TestIndex>,
    /// See [`SchedulerOptions::local_suites`](crate::SchedulerOptions::local_suites).
    pub(super) local_suites: BTreeSet<SuiteId>,
    /// The suites whose tests are counted, but never queued.
    pub(super) unrunnable_suites: BTreeSet<SuiteId>,
    /// Whether a test of those suites was found.
    pub(super) has_unrunnable: bool,
    /// The tests that only this machine runs.
    local: BTreeSet<TestIndex>,
    /// Tests that have a [`ConcurrencyConstraint`], by constraint. They start as early as possible.
    constrained: BTreeMap<ConcurrencyConstraint, VecDeque<TestIndex>>,
    /// The tests that have a priority.
    prioritized: BTreeSet<TestIndex>,
    /// Tests with a priority and without a constraint, in the order in which they were found.
    early: VecDeque<TestIndex>,
    /// All other tests, by their length.
    plain: [VecDeque<TestIndex>; ExpectedDuration::COUNT],
    /// One bit for each queue in `plain`: set if the queue is not empty.
    non_empty_plain: u64,
    /// The number of tests in all queues.
    waiting: usize,
    /// The number of tests that have their verdict.
    done: usize,
    /// Whether tests start in the order in which they were found.
    in_order: bool,
}

impl TestStateTable {
    /// Creates an empty table. With `in_order`, tests start in the order in which they are found,
    /// whatever their length.
    pub(super) fn new(in_order: bool) -> Self {
        Self {
            ids: Vec::new(),
            flags: Vec::new(),
            groups: BTreeMap::new(),
            builds: None,
            serial: BTreeSet::new(),
            alone: BTreeSet::new(),
            local_suites: BTreeSet::new(),
            unrunnable_suites: BTreeSet::new(),
            has_unrunnable: false,
            local: BTreeSet::new(),
            constrained: BTreeMap::new(),
            prioritized: BTreeSet::new(),
            early: VecDeque::new(),
            plain: [const { VecDeque::new() }; ExpectedDuration::COUNT],
            non_empty_plain: 0,
            waiting: 0,
            done: 0,
            in_order,
        }
    }

    /// Uses separate queues for each build. The table must be empty.
    pub(super) fn separate_builds(&mut self) {
        self.builds = Some(Vec::new());
    }

    /// Adds a test that was found, with its expected duration, and queues it.
    pub(super) fn add(&mut self, entry: TestEntry, expected: Option<Duration>) {
        // A run cannot have 2^32 tests: they would not fit in memory.
        let Ok(index) = TestIndex::try_from(self.ids.len()) else {
            return;
        };
        let length = if self.in_order {
            ExpectedDuration::new(None, false)
        } else {
            ExpectedDuration::new(expected, entry.slow)
        };
        self.ids.push(entry.id.0);
        self.flags
            .push(if entry.heavy { HEAVY } else { 0 } | length.0 << LENGTH_SHIFT);
        if let Some(group) = entry.group {
            self.groups.insert(index, group);
        }
        if let Some(builds) = &mut self.builds {
            builds.push(entry.build);
        }
        if entry.serial {
            self.serial.insert(index);
        }
        if entry.alone {
            self.alone.insert(index);
        }
        if entry.priority.is_some() {
            self.prioritized.insert(index);
        }
        let suite = (entry.build, entry.suite);
        if self.unrunnable_suites.contains(&suite) {
            self.has_unrunnable = true;
            return;
        }
        if self.local_suites.contains(&suite) {
            self.local.insert(index);
        }
        self.enqueue(index);
    }

    /// Puts a dequeued test back in the queue, and restricts it to this machine.
    pub(super) fn keep_local(&mut self, index: TestIndex) {
        self.local.insert(index);
        self.enqueue(index);
    }

    fn enqueue(&mut self, index: TestIndex) {
        self.waiting += 1;
        let length = self.expected_duration(index);
        let constraint = self.constraint(index);
        let needs_sorting =
            constraint.serial || (!constraint.is_unconstrained() && !constraint.excludes_others());
        if needs_sorting && !self.has_priority(index) {
            // Many of these tests can run concurrently, so keep them sorted longest first, after
            // those with a priority.
            let flags = &self.flags;
            let prioritized = &self.prioritized;
            let queue = self.constrained.entry(constraint).or_default();
            let is_before = |other: &TestIndex| {
                prioritized.contains(other)
                    || flags
                        .get(*other as usize)
                        .is_some_and(|bits| bits >> LENGTH_SHIFT >= length.0)
            };
            queue.insert(queue.partition_point(is_before), index);
        } else if !constraint.is_unconstrained() {
            self.constrained
                .entry(constraint)
                .or_default()
                .push_back(index);
        } else if self.has_priority(index) {
            self.early.push_back(index);
        } else if let Some(queue) = self.plain.get_mut(usize::from(length.0)) {
            queue.push_back(index);
            self.non_empty_plain |= 1 << length.0;
        }
    }

    /// Dequeues the next test to start. The order of preference is: a constrained test that `may`
    /// run now, a prioritized test, and the longest test.
    ///
    /// A constrained test does not overtake an earlier test if that one has a priority or if the
    /// listing order is preserved. The longest test is left queued if it is known to take more than
    /// `max_seconds`.
    pub(super) fn pop_next(
        &mut self,
        may: impl Fn(ConcurrencyConstraint) -> bool,
        max_seconds: f64,
    ) -> Option<TestIndex> {
        let constraint = self.next_constraint(may);
        let constrained =
            constraint.and_then(|constraint| self.constrained.get_mut(&constraint)?.pop_front());
        let next = constrained
            .or_else(|| self.early.pop_front())
            .or_else(|| self.pop_longest(max_seconds))?;
        self.waiting -= 1;
        Some(next)
    }

    /// Returns the constraint of the next test to start, if it has one. The longest queue whose
    /// tests `may` run now is preferred.
    fn next_constraint(
        &self,
        may: impl Fn(ConcurrencyConstraint) -> bool,
    ) -> Option<ConcurrencyConstraint> {
        let queues = self
            .constrained
            .iter()
            .filter(|(constraint, queue)| !queue.is_empty() && may(**constraint));
        if !self.in_order {
            let has_priority = |queue: &VecDeque<TestIndex>| {
                queue
                    .front()
                    .is_some_and(|first| self.prioritized.contains(first))
            };
            let (constraint, queue) =
                queues.max_by_key(|(_, queue)| (has_priority(queue), queue.len()))?;
            let must_wait = self
                .early
                .front()
                .is_some_and(|early| Some(early) < queue.front());
            return (!must_wait).then_some(*constraint);
        }
        let (first, constraint) = queues
            .filter_map(|(constraint, queue)| Some((queue.front()?, constraint)))
            .min()?;
        let mut plain = self.plain.iter().filter_map(VecDeque::front);
        plain.all(|plain| first < plain).then_some(*constraint)
    }

    /// Returns a key that orders tests that have left their queues: first those that must start early,
    /// then the longest, and then those that were found first.
    pub(super) fn start_order(&self, index: TestIndex) -> impl Ord + use<> {
        let is_early = self.has_priority(index) || self.constraint(index).excludes_others();
        (
            Reverse(is_early),
            Reverse(self.expected_duration(index)),
            index,
        )
    }

    /// Whether tests start in the order in which they were found.
    pub(super) fn keeps_order(&self) -> bool {
        self.in_order
    }

    /// Whether the test has a priority.
    pub(super) fn has_priority(&self, index: TestIndex) -> bool {
        self.prioritized.contains(&index)
    }

    /// Whether a test is queued whose constraint satisfies `predicate`.
    pub(super) fn has_constrained(
        &self,
        predicate: impl Fn(ConcurrencyConstraint) -> bool,
    ) -> bool {
        self.constrained
            .iter()
            .any(|(constraint, queue)| !queue.is_empty() && predicate(*constraint))
    }

    /// Returns the number of queued tests, excluding ALONE tests and those that are blocked by
    /// their group.
    pub(super) fn ready(&self, is_free: impl Fn(MutexGroup) -> bool) -> usize {
        let later =
            |(constraint, queue): (&ConcurrencyConstraint, &VecDeque<TestIndex>)| match constraint
                .group
            {
                _ if constraint.alone => queue.len(),
                Some(group) => queue.len() - usize::from(is_free(group) && !queue.is_empty()),
                None => 0,
            };
        self.waiting - self.constrained.iter().map(later).sum::<usize>()
    }

    /// Returns the number of queued ALONE tests whose constraint satisfies `predicate`.
    pub(super) fn waiting_alone(&self, predicate: impl Fn(ConcurrencyConstraint) -> bool) -> usize {
        let queues = self.constrained.iter();
        queues
            .filter(|(constraint, _)| constraint.alone && predicate(**constraint))
            .map(|(_, queue)| queue.len())
            .sum()
    }

    /// Whether every queued test whose constraint satisfies `predicate` is marked ALONE.
    pub(super) fn has_only_alone(&self, predicate: impl Fn(ConcurrencyConstraint) -> bool) -> bool {
        !self.has_plain()
            && self.early.is_empty()
            && !self.has_constrained(|constraint| !constraint.alone && predicate(constraint))
    }

    /// Whether a test with neither a constraint nor a priority is queued.
    pub(super) fn has_plain(&self) -> bool {
        self.non_empty_plain != 0
    }

    fn pop_longest(&mut self, max_seconds: f64) -> Option<TestIndex> {
        let length = self.non_empty_plain.checked_ilog2()?;
        let known = ExpectedDuration(length as u8).known_seconds();
        if known.is_some_and(|seconds| seconds > max_seconds) {
            return None;
        }
        let queue = self.plain.get_mut(length as usize)?;
        let index = queue.pop_front();
        if queue.is_empty() {
            self.non_empty_plain &= !(1 << length);
        }
        index
    }

    /// Returns the test's scheduling constraint.
    pub(super) fn constraint(&self, index: TestIndex) -> ConcurrencyConstraint {
        ConcurrencyConstraint {
            heavy: self.flag(index, HEAVY),
            serial: self.serial.contains(&index),
            alone: self.alone.contains(&index),
            local: self.local.contains(&index),
            group: self.groups.get(&index).copied(),
            build: self
                .builds
                .as_ref()
                .and_then(|builds| builds.get(index as usize).copied()),
        }
    }

    pub(super) fn id(&self, index: TestIndex) -> CaseId {
        CaseId(self.ids[index as usize])
    }

    pub(super) fn is_done(&self, index: TestIndex) -> bool {
        self.flag(index, DONE)
    }

    /// Returns the expected length of the test.
    pub(super) fn expected_duration(&self, index: TestIndex) -> ExpectedDuration {
        ExpectedDuration(
            self.flags.get(index as usize).copied().unwrap_or_default() >> LENGTH_SHIFT,
        )
    }

    /// Records that the test has its verdict.
    pub(super) fn set_done(&mut self, index: TestIndex) {
        if let Some(flags) = self.flags.get_mut(index as usize) {
            self.done += usize::from(*flags & DONE == 0);
            *flags |= DONE;
        }
    }

    /// Returns the number of tests found so far.
    pub(super) fn len(&self) -> u64 {
        self.ids.len() as u64
    }

    /// Returns the tests that have no verdict, sorted by id. Reports name them much faster in this
    /// order than in start order, because the instances of a test are next to each other.
    pub(super) fn without_verdict(&self) -> Vec<CaseId> {
        if self.done == self.ids.len() {
            return Vec::new();
        }
        let undone = self
            .ids
            .iter()
            .zip(&self.flags)
            .filter(|(_, flags)| **flags & DONE == 0);
        let mut tests = Vec::from_iter(undone.map(|(id, _)| CaseId(*id)));
        tests.sort_unstable();
        tests
    }

    /// Returns the number of waiting tests.
    pub(super) fn waiting(&self) -> usize {
        self.waiting
    }

    fn flag(&self, index: TestIndex, flag: u8) -> bool {
        self.flags
            .get(index as usize)
            .is_some_and(|flags| flags & flag != 0)
    }
}

/// Restrictions on what may run concurrently with a test. Only a few HEAVY tests run at a time per
/// machine, only one serial test per network namespace, and only one test of a group in the whole
/// run. An ALONE test has its executor to itself. A test's suite and build may also restrict which
/// executors can run it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConcurrencyConstraint {
    pub(super) heavy: bool,
    pub(super) serial: bool,
    pub(super) alone: bool,
    pub(super) group: Option<MutexGroup>,
    /// Whether only this machine may run the test.
    pub(super) local: bool,
    /// The test's build, if not every executor can run all builds.
    pub(super) build: Option<u32>,
}

impl ConcurrencyConstraint {
    /// Whether some other tests cannot run while this one does.
    pub(super) fn excludes_others(self) -> bool {
        self.heavy || self.serial || self.alone || self.group.is_some()
    }

    /// Whether the test may run beside any others, on any executor.
    pub(super) fn is_unconstrained(self) -> bool {
        self == Self::default()
    }
}

/// A test's expected length, either unknown or quantised to a power of the cube root of two
/// milliseconds. Longer tests start first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ExpectedDuration(u8);

/// Number of steps for one doubling.
const STEPS: f64 = 3.0;
/// The step of all lengths from 2^(61/3) ms (22 minutes) up.
const MAX_STEP: u8 = 61;
/// The rank of an unknown length, just below the step that contains 100 ms: 3 log2(100), rounded
/// down. Such tests start before those of less than 2^(19/3) = 81 ms.
const UNKNOWN: u8 = 19;
/// The rank of a test that is marked SLOW and whose length is unknown.
const SLOW: u8 = 63;
/// How many times longer than other tests a SLOW test of unknown length is assumed to take.
const SLOW_FACTOR: f64 = 10.0;

impl ExpectedDuration {
    /// The number of different lengths.
    const COUNT: usize = 64;

    /// Returns the length of a test with this expected duration, if that is known.
    pub(super) fn new(expected: Option<Duration>, slow: bool) -> Self {
        let Some(expected) = expected else {
            return Self(if slow { SLOW } else { UNKNOWN });
        };
        let millis = (expected.as_secs_f64() * 1000.0).max(1.0);
        let step = (STEPS * millis.log2()).min(f64::from(MAX_STEP)) as u8;
        Self(if step < UNKNOWN { step } else { step + 1 })
    }

    /// Returns the length in seconds, if it is known.
    pub(super) fn known_seconds(self) -> Option<f64> {
        (!matches!(self.0, UNKNOWN | SLOW)).then(|| self.seconds(0.0))
    }

    /// Returns the length in seconds, where a test of unknown length takes `typical` seconds.
    pub(super) fn seconds(self, typical: f64) -> f64 {
        match self.0 {
            UNKNOWN => typical,
            SLOW => typical * SLOW_FACTOR,
            rank => {
                let step = if rank < UNKNOWN { rank } else { rank - 1 };
                ((f64::from(step) + 0.5) / STEPS).exp2() / 1000.0
            }
        }
    }
}

/// The assumed duration of a test of unknown length: a moving average of recently finished tests.
#[derive(Default)]
pub(super) struct TypicalDuration {
    mean: f64,
    samples: u32,
}

/// The mean covers about this many tests.
const TYPICAL_SAMPLES: u32 = 256;

impl TypicalDuration {
    /// Returns the typical length in seconds, or 1 until a test has finished.
    pub(super) fn seconds(&self) -> f64 {
        if self.is_measured() { self.mean } else { 1.0 }
    }

    /// Whether any test has finished.
    pub(super) fn is_measured(&self) -> bool {
        self.samples > 0
    }

    /// Adds a test that took this many seconds.
    pub(super) fn add(&mut self, took: f64) {
        self.samples = (self.samples + 1).min(TYPICAL_SAMPLES);
        self.mean += (took - self.mean) / f64::from(self.samples);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(id: u64, slow: bool, heavy: bool) -> TestEntry {
        TestEntry {
            slow,
            heavy,
            ..crate::fake::entry(id)
        }
    }

    fn drained(table: &mut TestStateTable, heavy_allowed: bool) -> Vec<u64> {
        let may = |constraint: ConcurrencyConstraint| heavy_allowed || !constraint.heavy;
        std::iter::from_fn(|| {
            table
                .pop_next(may, f64::INFINITY)
                .map(|index| table.id(index).0)
        })
        .collect()
    }

    #[test]
    fn tests_of_groups_come_first_and_the_longest_queue_before_others() {
        let [db, port] = ["db", "port"].map(|name| Some(MutexGroup::named(name)));
        let mut table = TestStateTable::new(false);
        for (id, group) in (0..).zip([None, port, db, db, None]) {
            table.add(
                TestEntry {
                    group,
                    ..entry(id, false, false)
                },
                None,
            );
        }
        assert_eq!((table.ready(|_| true), table.ready(|_| false)), (4, 2));
        let next = |table: &mut TestStateTable, busy: Option<MutexGroup>| {
            let may = |constraint: ConcurrencyConstraint| {
                constraint.group.is_none() || constraint.group != busy
            };
            table
                .pop_next(may, f64::INFINITY)
                .map(|index| table.id(index).0)
        };
        assert_eq!(next(&mut table, None), Some(2));
        assert_eq!(next(&mut table, db), Some(1));
        assert!(!table.has_constrained(|constraint| constraint.group != db));
        assert_eq!(next(&mut table, db), Some(0));
        assert_eq!(next(&mut table, port), Some(3));
    }

    #[test]
    fn heavy_and_slow_tests_come_first_and_the_rest_in_order() {
        let mut table = TestStateTable::new(false);
        for found in [
            entry(10, false, false),
            entry(11, false, false),
            entry(12, true, false),
            entry(13, true, true),
        ] {
            table.add(found, None);
        }
        assert_eq!(drained(&mut table, false), [12, 10, 11]);
        assert_eq!(table.waiting(), 1);
        assert_eq!(drained(&mut table, true), [13]);
        assert_eq!(table.waiting(), 0);
    }

    #[test]
    fn the_longest_come_first_and_unknown_ones_before_the_short() {
        let mut table = TestStateTable::new(false);
        let lengths = [
            Some(5),
            None,
            Some(60_000),
            Some(700),
            Some(20),
            None,
            Some(5_000),
        ];
        for (id, millis) in (0..).zip(lengths) {
            table.add(entry(id, false, false), millis.map(Duration::from_millis));
        }
        table.add(entry(7, true, false), None);
        assert_eq!(drained(&mut table, true), [7, 2, 6, 3, 1, 5, 4, 0]);
    }

    #[test]
    fn a_test_is_done_once() {
        let mut table = TestStateTable::new(false);
        table.add(entry(5, false, false), None);
        table.set_done(0);
        table.set_done(0);
        table.add(entry(6, false, false), None);
        assert_eq!((table.len(), table.without_verdict()), (2, vec![CaseId(6)]));
    }

    #[test]
    fn a_length_is_known_again_within_an_eighth() {
        let mut last = ExpectedDuration(0);
        for millis in 1..1_000_000_u64 {
            if millis > 1000 && millis % 997 != 0 {
                continue;
            }
            let length = ExpectedDuration::new(Some(Duration::from_millis(millis)), false);
            assert!(length >= last);
            last = length;
            let ratio = length.seconds(9e9) * 1000.0 / millis as f64;
            assert!(
                (0.87..1.13).contains(&ratio),
                "{millis} ms is taken for {ratio} of that"
            );
        }
    }

    #[test]
    fn the_typical_length_is_a_second_until_a_test_has_ended() {
        let mut typical = TypicalDuration::default();
        assert_eq!((typical.seconds(), typical.is_measured()), (1.0, false));
        typical.add(4.0);
        typical.add(2.0);
        assert_eq!((typical.seconds(), typical.is_measured()), (3.0, true));
    }

    #[test]
    fn what_is_unknown_is_typical() {
        assert_eq!(ExpectedDuration::new(None, false).seconds(0.25), 0.25);
        assert_eq!(ExpectedDuration::new(None, true).seconds(0.25), 2.5);
        assert!(
            ExpectedDuration::new(None, true)
                > ExpectedDuration::new(Some(Duration::from_secs(100_000)), true)
        );
    }
}
