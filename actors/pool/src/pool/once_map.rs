//! Lazily initialized values shared by a pool's threads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use flotilla_os::lock;

/// A map in which initializing a value only blocks the threads that need the same key.
#[derive(Debug)]
pub(super) struct OnceMap<K, V> {
    cells: Mutex<BTreeMap<K, Arc<Mutex<Option<V>>>>>,
}

impl<K, V> Default for OnceMap<K, V> {
    fn default() -> Self {
        Self {
            cells: Mutex::default(),
        }
    }
}

impl<K: Clone + Ord, V> OnceMap<K, V> {
    /// Returns the cell for a key. It holds `None` until a thread locks and initializes it.
    pub(super) fn cell(&self, key: &K) -> Arc<Mutex<Option<V>>> {
        let mut cells = lock(&self.cells);
        Arc::clone(cells.entry(key.clone()).or_default())
    }

    /// Removes and returns all cells. A value is dropped once no thread is using it.
    pub(super) fn take_all(&self) -> Vec<Arc<Mutex<Option<V>>>> {
        std::mem::take(&mut *lock(&self.cells))
            .into_values()
            .collect()
    }
}
