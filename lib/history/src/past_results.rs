//! An in-memory view of earlier runs: each test's expected duration and last result.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use flotilla_messages::Outcome;

/// A summary of one test's history.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LastResult {
    /// The mean duration in milliseconds, if a process ever ran.
    pub(crate) millis: Option<f32>,
    /// Whether the test had an unexpected outcome or was flaky when it last ran.
    pub has_failed: bool,
    /// When the last result was recorded, in seconds since the Unix epoch.
    pub time: u64,
    /// The outcome of the last run.
    pub outcome: Option<Outcome>,
    /// When the outcome last changed, in seconds since 1970; 0 if it never has.
    pub last_change: u64,
}

/// The last results of all tests in a configuration.
#[derive(Debug, Default)]
pub(crate) struct LastResults {
    /// The results, by history key.
    pub by_key: HashMap<u64, LastResult>,
    /// The stable IDs of the tests that [have failed](LastResult::has_failed).
    pub failed_ids: Vec<String>,
}

impl LastResults {
    /// Adds the results of another build.
    pub fn and(mut self, other: Self) -> Self {
        self.by_key.extend(other.by_key);
        self.failed_ids.extend(other.failed_ids);
        self
    }
}

/// The earlier results of a run's tests, loaded in the background during the run. Clones share the
/// same data.
#[derive(Clone, Debug, Default)]
pub struct PastResults(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    results: OnceLock<LastResults>,
    /// Whether loading has finished or failed.
    is_loaded: Mutex<bool>,
    loaded: Condvar,
    /// Whether loading was cancelled because the results are no longer needed.
    stopped: AtomicBool,
}

impl PastResults {
    /// Sets the results of earlier runs; an empty table if they cannot be read.
    pub(super) fn set(&self, results: LastResults) {
        // This is called once per run, so the cell is still empty.
        let _ = self.0.results.set(results);
        *flotilla_os::lock(&self.0.is_loaded) = true;
        self.0.loaded.notify_all();
    }

    /// Waits up to `timeout` for the results to load. Returns whether they have.
    pub fn wait(&self, timeout: Duration) -> bool {
        let is_loaded = flotilla_os::lock(&self.0.is_loaded);
        let waited = self
            .0
            .loaded
            .wait_timeout_while(is_loaded, timeout, |is_loaded| !*is_loaded);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Cancels loading, because the remaining results are no longer needed.
    pub(super) fn stop_reading(&self) {
        self.0.stopped.store(true, Ordering::Relaxed);
    }

    pub(super) fn reading_stopped(&self) -> bool {
        self.0.stopped.load(Ordering::Relaxed)
    }

    /// Whether no results are known so far.
    pub fn is_empty(&self) -> bool {
        self.0.results.get().is_none_or(|all| all.by_key.is_empty())
    }

    /// Returns the expected duration of the test with this
    /// [`history_key`](flotilla_messages::TestEntry::history_key), if it is known yet.
    pub fn expected_duration(&self, history_key: u64) -> Option<Duration> {
        let millis = self.last(history_key)?.millis?;
        Duration::try_from_secs_f64(f64::from(millis) / 1000.0).ok()
    }

    /// Returns the last result of the test with this key, if it has been loaded.
    pub fn last(&self, history_key: u64) -> Option<LastResult> {
        self.0.results.get()?.by_key.get(&history_key).copied()
    }

    /// Returns the stable IDs of the tests that failed or were flaky when they last ran. Empty
    /// until the results have loaded.
    pub fn failed_ids(&self) -> &[String] {
        self.0.results.get().map_or(&[], |all| &all.failed_ids)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_known_once_they_are_read() {
        let known = PastResults::default();
        assert_eq!(known.expected_duration(1), None);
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
        assert_eq!(
            known.expected_duration(1),
            Some(Duration::from_millis(1500))
        );
        assert_eq!(known.expected_duration(4), None);
        assert!(known.wait(Duration::ZERO) && !known.is_empty());
    }

    #[test]
    fn listing_does_not_wait_for_ever() {
        assert!(!PastResults::default().wait(Duration::from_millis(1)));
    }
}
