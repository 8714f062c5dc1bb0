//! What earlier runs say about the tests of a run, in memory: how long each takes, and how it last ended.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use flotilla_messages::Outcome;

/// What a tree's history says about one test.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LastResult {
    /// The mean duration in milliseconds, if a process ever ran.
    pub(crate) millis: Option<f32>,
    /// Whether the test failed or was flaky when it last ran.
    pub has_failed: bool,
    /// When that was recorded, in seconds since 1970.
    pub time: u64,
    /// The outcome of the last run.
    pub outcome: Option<Outcome>,
    /// When the outcome last changed, in seconds since 1970; 0 if it never has.
    pub last_change: u64,
}

/// What a tree's history says about all tests of a configuration.
#[derive(Debug, Default)]
pub(crate) struct LastResults {
    /// The results, by history key.
    pub by_key: HashMap<u64, LastResult>,
    /// The stable identities of the tests that [have failed](LastResult::has_failed).
    pub failed_ids: Vec<String>,
}

/// The known results of a run's tests, which arrive while it runs. Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct KnownResults(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    results: OnceLock<LastResults>,
    /// True once the results were read, or reading them failed.
    read: Mutex<bool>,
    was_read: Condvar,
    /// True once nobody needs the durations any more.
    stopped: AtomicBool,
}

impl KnownResults {
    /// Sets the results of earlier runs; an empty table if they cannot be read.
    pub(super) fn set(&self, results: LastResults) {
        // Called once per run.
        let _ = self.0.results.set(results);
        *flotilla_os::lock(&self.0.read) = true;
        self.0.was_read.notify_all();
    }

    /// Waits at most `patience` until the results are read. Returns whether they are.
    pub fn wait(&self, patience: Duration) -> bool {
        let read = flotilla_os::lock(&self.0.read);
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

    /// Returns true if no results are known so far.
    pub fn is_empty(&self) -> bool {
        self.0.results.get().is_none_or(|all| all.by_key.is_empty())
    }

    /// Returns the expected duration of the test with this [`history_key`](flotilla_messages::Entry::history_key), if it is known yet.
    pub fn expected(&self, history_key: u64) -> Option<Duration> {
        let millis = self.last(history_key)?.millis?;
        Duration::try_from_secs_f64(f64::from(millis) / 1000.0).ok()
    }

    /// Returns the last result in this tree of the test with this key, if it is known yet.
    pub fn last(&self, history_key: u64) -> Option<LastResult> {
        self.0.results.get()?.by_key.get(&history_key).copied()
    }

    /// Returns the stable identities of the tests that failed or were flaky when they last ran, if they are known yet.
    pub fn failed_ids(&self) -> &[String] {
        self.0.results.get().map_or(&[], |all| &all.failed_ids)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_known_once_they_are_read() {
        let known = KnownResults::default();
        assert_eq!(known.expected(1), None);
        assert!(known.is_empty());
        let took = |millis| LastResult {
            millis: Some(millis),
            has_failed: false,
            time: 0,
            outcome: None,
            last_change: 0,
        };
        known.set(LastResults {
            by_key: [(2, took(20.0)), (1, took(1500.0))].into(),
            failed_ids: Vec::new(),
        });
        assert_eq!(known.expected(1), Some(Duration::from_millis(1500)));
        assert_eq!(known.expected(4), None);
        assert!(known.wait(Duration::ZERO) && !known.is_empty());
    }

    #[test]
    fn listing_does_not_wait_for_ever() {
        assert!(!KnownResults::default().wait(Duration::from_millis(1)));
    }
}
