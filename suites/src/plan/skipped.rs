//! The tests that a run skips.

use std::sync::{Mutex, PoisonError};

use flotilla_messages::CaseId;

use crate::plan::instance::TestInstance;

/// The skipped tests that the walk over the entries has met: eight bytes each.
#[derive(Debug, Default)]
pub struct SkippedIds(Mutex<Vec<CaseId>>);

impl SkippedIds {
    /// Adds the skipped instances of the test with the number `index`. Another walk, which meets the same tests, adds
    /// nothing.
    pub fn add(&self, index: u32, instances: impl Iterator<Item = TestInstance>) {
        let mut ids = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let last = ids.last().and_then(|id| TestInstance::from_id(*id));
        if last.is_none_or(|(last, _)| last < index) {
            ids.extend(instances.map(|instance| instance.id(index)));
        }
    }

    /// Returns the number of tests.
    pub fn count(&self) -> u64 {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len() as u64
    }

    /// Returns the tests, in the order in which they would start.
    pub fn ids(&self) -> Vec<CaseId> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_walk_adds_nothing() {
        let skipped = SkippedIds::default();
        let instances = || {
            [
                TestInstance::of(1, false, false),
                TestInstance::of(0, true, false),
            ]
            .into_iter()
        };
        for _ in 0..2 {
            skipped.add(3, instances());
            skipped.add(4, [TestInstance::BASE].into_iter());
        }
        assert_eq!((skipped.count(), skipped.ids().len()), (3, 3));
    }
}
