//! Which failures are reported in full. If a test runs many times, one report is enough; and on a terminal, thousands of
//! reports would hide everything else.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use flotilla_messages::TestReport;

/// How much is shown of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// All of it.
    Full,
    /// Nothing: it is the first one above the limit.
    FirstLeftOut,
    /// The failure is not shown.
    Nothing,
}

/// The failures that were already reported. Clones share their content.
#[derive(Clone, Debug)]
pub struct Reported {
    /// Whether each test runs several times.
    repeated: bool,
    /// The maximum number of failures that are reported in full.
    limit: usize,
    state: Arc<Mutex<ReportedState>>,
}

#[derive(Debug, Default)]
struct ReportedState {
    /// The test's id and outcome of each failure, if tests run several times.
    seen: BTreeSet<String>,
    count: usize,
}

impl Default for Reported {
    /// Creates the set for a run that reports every failure in full, and in which each test runs once.
    fn default() -> Self {
        Self::new(false, usize::MAX)
    }
}

impl Reported {
    /// Creates the set for a run that reports at most `limit` failures in full. `repeated` tells whether each test runs
    /// several times.
    pub fn new(repeated: bool, limit: usize) -> Self {
        Self {
            repeated,
            limit,
            state: Arc::default(),
        }
    }

    /// Returns whether each test runs several times, so that runs of one test have names of their own.
    pub fn is_repeated(&self) -> bool {
        self.repeated
    }

    /// Adds a failure, and returns how much of it should be shown: nothing if the test failed in the same way before.
    pub fn add(&self, report: &TestReport) -> Extent {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if self.repeated
            && !state
                .seen
                .insert(format!("{} {}", report.id, report.outcome))
        {
            return Extent::Nothing;
        }
        state.count = state.count.saturating_add(1);
        match state.count.checked_sub(self.limit) {
            None | Some(0) => Extent::Full,
            Some(1) => Extent::FirstLeftOut,
            Some(_) => Extent::Nothing,
        }
    }
}
