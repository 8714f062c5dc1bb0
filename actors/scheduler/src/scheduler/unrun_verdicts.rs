//! Verdicts without an executor's result, which wait for their test cases.

use std::collections::BTreeMap;

use flotilla_messages::CaseId;

/// A verdict that waits for its test case.
pub(super) struct Unrun {
    pub(super) reason: String,
    /// The number of the test's last attempt, from 1.
    pub(super) attempt: u32,
}

/// All verdicts that wait.
#[derive(Default)]
pub(super) struct UnrunVerdicts {
    waiting: BTreeMap<CaseId, Unrun>,
}

impl UnrunVerdicts {
    pub(super) fn add(&mut self, test: CaseId, unrun: Unrun) {
        self.waiting.insert(test, unrun);
    }

    pub(super) fn take(&mut self, test: CaseId) -> Option<Unrun> {
        self.waiting.remove(&test)
    }

    /// Any test with a pending verdict.
    pub(super) fn first(&self) -> Option<CaseId> {
        self.waiting.first_key_value().map(|(&test, _)| test)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}
