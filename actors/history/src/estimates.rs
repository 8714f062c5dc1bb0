//! The expected durations of a run's tests, in memory: twelve bytes per test.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use flotilla_messages::port::local::TestDuration;
use flotilla_messages::{CaseId, Cases, Entry, TestCase, Unrunnable};

/// Number of tests that are sorted before the first one is handed out. Finding them takes less than a millisecond.
const FIRST: usize = 1024;
/// Tests of unknown duration are placed before those shorter than this, as in the scheduler's table.
const UNKNOWN: Duration = Duration::from_millis(100);

/// Mean durations by history key.
#[derive(Debug, Default)]
pub(super) struct Means {
    /// History keys, sorted.
    keys: Vec<u64>,
    millis: Vec<f32>,
}

impl Means {
    /// Builds the table from tests in any order. If a test occurs twice, either duration is used.
    pub fn new(mut means: Vec<(u64, f32)>) -> Self {
        means.sort_unstable_by_key(|(key, _)| *key);
        means.dedup_by_key(|(key, _)| *key);
        let (keys, millis) = means.into_iter().unzip();
        Self { keys, millis }
    }

    pub fn get(&self, key: u64) -> Option<f32> {
        self.keys
            .binary_search(&key)
            .ok()
            .and_then(|at| self.millis.get(at))
            .copied()
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

/// The known durations of a run's tests, which arrive while it runs. Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct DurationEstimates(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    own: OnceLock<Means>,
    from_daemon: OnceLock<Means>,
    /// True once the tree's own durations were read, or reading them failed.
    read: Mutex<bool>,
    was_read: Condvar,
    /// True once nobody needs the durations any more.
    stopped: AtomicBool,
}

impl DurationEstimates {
    /// Sets the durations from this tree's own runs; an empty table if they cannot be read.
    pub(super) fn set_own(&self, means: Means) {
        // Called once per run.
        let _ = self.0.own.set(means);
        *self.0.read.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.0.was_read.notify_all();
    }

    /// Sets the durations from runs of other trees, as recorded by this machine's daemon. They are used for tests that
    /// this tree has no durations of.
    pub fn set_from_daemon(&self, from_daemon: Vec<TestDuration>) {
        let means = from_daemon
            .into_iter()
            .map(|duration| (duration.test, duration.millis as f32))
            .collect();
        let _ = self.0.from_daemon.set(Means::new(means));
    }

    /// Waits at most `patience` until the tree's own durations are read. Returns whether they are.
    pub fn wait(&self, patience: Duration) -> bool {
        let read = self.0.read.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self
            .0
            .was_read
            .wait_timeout_while(read, patience, |read| !*read);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Stops the reading of durations: nobody needs what is not read yet.
    pub(super) fn stop_reading(&self) {
        self.0.stopped.store(true, Ordering::Relaxed);
    }

    pub(super) fn reading_stopped(&self) -> bool {
        self.0.stopped.load(Ordering::Relaxed)
    }

    /// Returns true if the tree's own durations are read, and there are none.
    pub fn lacks_all(&self) -> bool {
        self.0.own.get().is_some_and(Means::is_empty)
    }

    /// Returns true if no durations are known so far.
    fn knows_nothing(&self) -> bool {
        self.0.own.get().is_none_or(Means::is_empty)
            && self.0.from_daemon.get().is_none_or(Means::is_empty)
    }

    /// Returns the same tests, with the first 1024 sorted by expected duration, the longest first. Listing starts once
    /// the tree's own durations are read, or after `patience`; in that case some tests are listed without an expected
    /// duration.
    pub fn longest_first(&self, cases: Arc<dyn Cases>, patience: Duration) -> Arc<dyn Cases> {
        Arc::new(LongestFirst {
            known: self.clone(),
            cases,
            patience,
        })
    }

    /// Returns the expected duration of the test with this [`history_key`](Entry::history_key), if it is known yet.
    pub fn expected(&self, history_key: u64) -> Option<Duration> {
        let find = |means: &OnceLock<Means>| means.get().and_then(|means| means.get(history_key));
        let millis = find(&self.0.own).or_else(|| find(&self.0.from_daemon))?;
        Duration::try_from_secs_f64(f64::from(millis) / 1000.0).ok()
    }
}

/// Cases whose listing waits for the durations.
struct LongestFirst {
    known: DurationEstimates,
    cases: Arc<dyn Cases>,
    patience: Duration,
}

impl Cases for LongestFirst {
    fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        if !self.known.wait(self.patience) {
            log::info!("the history was not read in time; some tests count as new");
        }
        let mut entries = self.cases.entries();
        if self.known.knows_nothing() {
            return entries;
        }
        // The scheduler leases the first tests as they are found, so the longest should be among them.
        let mut first: Vec<Entry> = entries.by_ref().take(FIRST).collect();
        first.sort_by_cached_key(|entry| {
            let expected = self.known.expected(entry.history_key);
            std::cmp::Reverse(expected.unwrap_or(if entry.slow { Duration::MAX } else { UNKNOWN }))
        });
        Box::new(first.into_iter().chain(entries))
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        self.cases.case(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This many tests, whose history keys are their numbers.
    struct Numbered(u64);

    impl Cases for Numbered {
        fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
            Box::new((0..self.0).map(|number| Entry {
                id: CaseId(number),
                slow: false,
                heavy: false,
                serial: false,
                group: None,
                history_key: number,
            }))
        }

        fn case(&self, _: CaseId) -> Result<TestCase, Box<Unrunnable>> {
            Ok(TestCase::for_tests("a"))
        }
    }

    #[test]
    fn own_durations_take_precedence_over_reported_ones() {
        let known = DurationEstimates::default();
        assert_eq!(known.expected(1), None);
        assert!(!known.lacks_all(), "they are not read yet");
        known.set_from_daemon(vec![
            TestDuration {
                test: 3,
                millis: 30,
            },
            TestDuration {
                test: 1,
                millis: 10,
            },
        ]);
        assert_eq!(known.expected(1), Some(Duration::from_millis(10)));
        known.set_own(Means::new(vec![(2, 20.0), (1, 1500.0)]));
        assert_eq!(known.expected(1), Some(Duration::from_millis(1500)));
        assert_eq!(known.expected(3), Some(Duration::from_millis(30)));
        assert_eq!(known.expected(4), None);
        assert!(known.wait(Duration::ZERO) && !known.lacks_all());
    }

    #[test]
    fn the_first_tests_are_listed_by_their_length_and_none_is_lost() {
        let known = DurationEstimates::default();
        let fake: Arc<dyn Cases> = Arc::new(Numbered(3000));
        let listed = |known: &DurationEstimates| {
            let cases = known.longest_first(Arc::clone(&fake), Duration::ZERO);
            cases
                .entries()
                .map(|entry| entry.history_key)
                .collect::<Vec<_>>()
        };
        let as_found: Vec<u64> = (0..3000).collect();
        assert_eq!(listed(&known), as_found);
        known.set_own(Means::new(vec![
            (7, 5.0),
            (9, 500.0),
            (2500, 9000.0),
            (3, 200.0),
        ]));
        let mut listed = listed(&known);
        assert_eq!(listed[..4], [9, 3, 0, 1]);
        assert_eq!(listed[1021..1026], [1022, 1023, 7, 1024, 1025]);
        listed.sort_unstable();
        assert_eq!(listed, as_found);
    }

    #[test]
    fn listing_does_not_wait_for_ever() {
        assert!(!DurationEstimates::default().wait(Duration::from_millis(1)));
    }
}
