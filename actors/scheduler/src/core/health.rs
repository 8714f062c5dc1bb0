//! Recognizes machines that give the same outcome for every test.
//!
//! Differences alone never count against a machine, because flaky and machine-dependent tests cause
//! them on healthy ones too.

use std::collections::BTreeMap;

use flotilla_messages::ExecutionPlace;
use flotilla_messages::confinement::PEERS_CONFINE;

use super::effect::Effect;
use crate::aggregator::AttemptResult;

/// How many differences show that a machine with only one kind of outcome is broken.
const BROKEN_AFTER: u32 = 5;

/// A summary of one machine's results. It survives reconnections.
#[derive(Default)]
struct MachineRecord {
    has_pass: bool,
    has_other_outcome: bool,
    /// The number of its results that were overruled.
    differences: u32,
    /// See [`MachineHealth::is_failing`].
    is_failing: bool,
    has_confinement_notice: bool,
    has_unchecked_notice: bool,
}

impl MachineRecord {
    fn fails_everything(&self) -> bool {
        self.differences >= BROKEN_AFTER && !self.has_pass
    }

    fn passes_everything(&self) -> bool {
        self.differences >= BROKEN_AFTER && !self.has_other_outcome
    }
}

/// The records of all machines.
#[derive(Default)]
pub(super) struct MachineHealth {
    records: BTreeMap<ExecutionPlace, MachineRecord>,
}

impl MachineHealth {
    fn record_mut(&mut self, place: &ExecutionPlace) -> &mut MachineRecord {
        self.records.entry(place.clone()).or_default()
    }

    /// Counts any result, whether or not it becomes a verdict.
    pub(super) fn count_result(&mut self, result: &AttemptResult) {
        let record = self.record_mut(&result.place);
        if result.is_pass() {
            record.has_pass = true;
            record.is_failing = false;
        } else {
            record.has_other_outcome = true;
        }
    }

    /// Counts a result that is held for a check.
    pub(super) fn count_held(&mut self, held: &AttemptResult) {
        let record = self.record_mut(&held.place);
        record.is_failing |= !record.has_pass;
    }

    /// Counts a result that was overruled after its repeats.
    pub(super) fn count_difference(&mut self, overruled: &AttemptResult) {
        let record = self.record_mut(&overruled.place);
        record.differences += 1;
        record.is_failing = true;
    }

    /// Whether the machine has had a PASS outcome.
    pub(super) fn has_passed(&self, place: &ExecutionPlace) -> bool {
        self.records
            .get(place)
            .is_some_and(|record| record.has_pass)
    }

    /// Whether the machine has had a difference since it last passed a test, or has needed a check
    /// before its first pass.
    pub(super) fn is_failing(&self, place: &ExecutionPlace) -> bool {
        self.records
            .get(place)
            .is_some_and(|record| record.is_failing)
    }

    /// Whether any machine seems to fail every test.
    pub(super) fn has_broken_machine(&self) -> bool {
        self.records.values().any(MachineRecord::fails_everything)
    }

    /// Returns why the machine must be dropped, if it seems to fail every test.
    pub(super) fn why_broken(&self, place: &ExecutionPlace) -> Option<String> {
        if !self.records.get(place)?.fails_everything() {
            return None;
        }
        Some(format!(
            "it has passed no test, and {BROKEN_AFTER} tests failed only there"
        ))
    }

    /// Returns why the run's verdicts cannot be trusted, if a machine seems to pass every test.
    pub(super) fn why_invalid(&self) -> Option<String> {
        let (place, record) = self
            .records
            .iter()
            .find(|(_, record)| record.passes_everything())?;
        Some(format!(
            "{place} passed every test, including {} that fail on this machine; check its engine, or run again without it",
            record.differences
        ))
    }

    /// Returns a notice, once per peer, that its failures are accepted unchecked because the other
    /// peers have no free slots.
    pub(super) fn unchecked_notice(&mut self, place: &ExecutionPlace) -> Option<Effect> {
        if std::mem::replace(&mut self.record_mut(place).has_unchecked_notice, true) {
            return None;
        }
        Some(Effect::notice(format!(
            "some failures on {place} count without a check, because the other peers are busy with their owners' runs"
        )))
    }

    /// Returns the notice for the first test that failed on a peer only because of its confinement.
    pub(super) fn confinement_notice(&mut self, overruled: &AttemptResult) -> Option<Effect> {
        let error = overruled.denial()?;
        let place = &overruled.place;
        if std::mem::replace(&mut self.record_mut(place).has_confinement_notice, true) {
            return None;
        }
        Some(Effect::notice(format!(
            "a test got {error} on {place} only: {PEERS_CONFINE}"
        )))
    }
}
