//! The tests that a run skips.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use flotilla_messages::CaseId;

use super::instance::InstanceKey;

/// The skipped tests that the walk over the entries has met so far.
#[derive(Debug, Default)]
pub struct Skipped {
    ids: Mutex<Vec<CaseId>>,
    /// The number of tests that the host or the build cannot run, by reason.
    unable: Mutex<BTreeMap<String, u64>>,
}

impl Skipped {
    /// Adds the skipped instances of the test with the number `index`. Another walk, which meets the same tests, adds nothing.
    pub fn add(&self, index: u32, instances: impl Iterator<Item = InstanceKey>) {
        let mut ids = lock(&self.ids);
        let last = ids.last().and_then(|id| InstanceKey::from_id(*id));
        if last.is_none_or(|(last, _)| last < index) {
            ids.extend(instances.map(|instance| instance.id(index)));
        }
    }

    /// Counts a test that the host or the build cannot run.
    pub fn count_unable(&self, reason: String) {
        *lock(&self.unable).entry(reason).or_default() += 1;
    }

    /// Returns the number of skipped instances.
    pub fn count(&self) -> u64 {
        lock(&self.ids).len() as u64
    }

    /// Returns the skipped instances, in the order in which they would start.
    pub fn ids(&self) -> Vec<CaseId> {
        lock(&self.ids).clone()
    }

    /// Returns the number of tests that the host or the build cannot run, by reason.
    pub fn unable(&self) -> BTreeMap<String, u64> {
        lock(&self.unable).clone()
    }
}

/// Locks a value that no panic can leave half written.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_walk_adds_nothing() {
        let skipped = Skipped::default();
        let instances = || {
            [
                InstanceKey::new(1, false, false),
                InstanceKey::new(0, true, false),
            ]
            .into_iter()
        };
        for _ in 0..2 {
            skipped.add(3, instances());
            skipped.add(4, [InstanceKey::BASE].into_iter());
        }
        assert_eq!((skipped.count(), skipped.ids().len()), (3, 3));
    }
}
