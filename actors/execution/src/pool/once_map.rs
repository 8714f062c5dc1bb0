//! Values that the threads of a pool make once each.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use flotilla_os::lock;

/// A map in which a thread that makes one value blocks only those that want the same value.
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
    /// Returns the cell of a key. It holds `None` until a thread has locked it and made the value.
    pub(super) fn cell(&self, key: &K) -> Arc<Mutex<Option<V>>> {
        let mut cells = lock(&self.cells);
        match cells.get(key) {
            Some(cell) => Arc::clone(cell),
            None => Arc::clone(cells.entry(key.clone()).or_default()),
        }
    }

    /// Drops all values, each as soon as no thread uses it.
    pub(super) fn clear(&self) {
        lock(&self.cells).clear();
    }
}
