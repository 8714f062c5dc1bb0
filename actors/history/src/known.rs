//! What earlier runs say about the tests of a run, in memory: how long each takes, and how it last ended.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use flotilla_messages::port::local::TestDuration;

/// What a tree's history says about one test.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LastResult {
    /// The mean duration in milliseconds, if a process ever ran.
    pub(crate) millis: Option<f32>,
    /// Whether the test failed or was flaky when it last ran.
    pub has_failed: bool,
    /// When that was recorded, in seconds since 1970.
    pub time: u64,
}

/// The known results of a run's tests, which arrive while it runs. Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct KnownResults(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The tree's own results, by history key.
    own: OnceLock<HashMap<u64, LastResult>>,
    /// Durations in milliseconds, by history key.
    from_daemon: OnceLock<HashMap<u64, u32>>,
    /// True once the tree's own durations were read, or reading them failed.
    read: Mutex<bool>,
    was_read: Condvar,
    /// True once nobody needs the durations any more.
    stopped: AtomicBool,
}

impl KnownResults {
    /// Sets the durations from this tree's own runs; an empty table if they cannot be read.
    pub(super) fn set_own(&self, results: HashMap<u64, LastResult>) {
        // Called once per run.
        let _ = self.0.own.set(results);
        *self.0.read.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.0.was_read.notify_all();
    }

    /// Sets the durations from runs of other trees, as recorded by this machine's daemon. They are used for tests that
    /// this tree has no durations of.
    pub fn set_from_daemon(&self, from_daemon: Vec<TestDuration>) {
        let means = from_daemon
            .into_iter()
            .map(|duration| (duration.test, duration.millis))
            .collect();
        let _ = self.0.from_daemon.set(means);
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

    /// Returns true if the tree's own results are read, and there are none.
    pub fn lacks_all(&self) -> bool {
        self.0.own.get().is_some_and(HashMap::is_empty)
    }

    /// Returns true if neither results nor durations are known so far.
    pub fn is_empty(&self) -> bool {
        self.0.own.get().is_none_or(HashMap::is_empty)
            && self.0.from_daemon.get().is_none_or(HashMap::is_empty)
    }

    /// Returns the expected duration of the test with this [`history_key`](flotilla_messages::Entry::history_key), if it is known yet.
    pub fn expected(&self, history_key: u64) -> Option<Duration> {
        if let Some(millis) = self.last(history_key).and_then(|last| last.millis) {
            return Duration::try_from_secs_f64(f64::from(millis) / 1000.0).ok();
        }
        let millis = self.0.from_daemon.get()?.get(&history_key)?;
        Some(Duration::from_millis((*millis).into()))
    }

    /// Returns the last result in this tree of the test with this key, if it is known yet.
    pub fn last(&self, history_key: u64) -> Option<LastResult> {
        self.0.own.get()?.get(&history_key).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_durations_take_precedence_over_reported_ones() {
        let known = KnownResults::default();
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
        let took = |millis| LastResult {
            millis: Some(millis),
            has_failed: false,
            time: 0,
        };
        known.set_own([(2, took(20.0)), (1, took(1500.0))].into());
        assert_eq!(known.expected(1), Some(Duration::from_millis(1500)));
        assert_eq!(known.expected(3), Some(Duration::from_millis(30)));
        assert_eq!(known.expected(4), None);
        assert!(known.wait(Duration::ZERO) && !known.lacks_all());
    }

    #[test]
    fn listing_does_not_wait_for_ever() {
        assert!(!KnownResults::default().wait(Duration::from_millis(1)));
    }
}
