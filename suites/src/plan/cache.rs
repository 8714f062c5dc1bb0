//! A cache of recently read sources.

use std::sync::{Arc, Mutex};

use super::skipped::lock;
use crate::kind::PreparedTest;
use crate::kind::TestError;

/// A test whose source was read, or the reason why it cannot run.
pub type PrepareResult = Result<Box<dyn PreparedTest>, TestError>;

/// Recently read sources. Instances of one test usually follow one another.
#[derive(Debug)]
pub struct Cache(Mutex<Vec<Option<Slot>>>);

/// A test's number, and the result of reading its source.
type Slot = (u32, Arc<PrepareResult>);

impl Default for Cache {
    fn default() -> Self {
        Self(Mutex::new(vec![None; Self::SLOTS]))
    }
}

impl Cache {
    /// Enough slots for many threads and some look-ahead.
    const SLOTS: usize = 64;

    /// Returns the entry for `index`, or the result of `read` if it has no entry. Two threads may read the same test at
    /// once; neither waits for the other.
    pub fn get(&self, index: u32, read: impl FnOnce() -> PrepareResult) -> Arc<PrepareResult> {
        let slot = index as usize % Self::SLOTS;

        if let Some((have, found)) = &lock(&self.0)[slot]
            && *have == index
        {
            return Arc::clone(found);
        }
        let found = Arc::new(read());
        lock(&self.0)[slot] = Some((index, Arc::clone(&found)));
        found
    }
}
