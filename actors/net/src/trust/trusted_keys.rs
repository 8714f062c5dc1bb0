//! The set of keys that may have links, shared between the trust store that changes it and the links that check it.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError, RwLock};

use flotilla_messages::Fingerprint;

/// A set of keys that may change while links are up. Clones share the same set.
///
/// Links check it in the handshake and again at each packet. Removing a key does not close its links at once, but at
/// their next packet: a heartbeat at the latest.
#[derive(Clone, Debug, Default)]
pub struct TrustedKeys(Arc<RwLock<BTreeSet<Fingerprint>>>);

impl TrustedKeys {
    /// Whether the key is in the set now.
    pub fn contains(&self, key: Fingerprint) -> bool {
        // The set is consistent after each operation, even if a thread has panicked in the meantime.
        self.0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .contains(&key)
    }

    /// Returns the number of keys.
    pub fn count(&self) -> usize {
        self.0.read().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Replaces the content of the set with these keys.
    pub fn replace(&self, keys: impl IntoIterator<Item = Fingerprint>) {
        let keys = keys.into_iter().collect();
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = keys;
    }

    /// Adds a key.
    pub fn insert(&self, key: Fingerprint) {
        self.0
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(key);
    }

    /// Removes a key.
    pub fn remove(&self, key: Fingerprint) {
        self.0
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&key);
    }
}

impl FromIterator<Fingerprint> for TrustedKeys {
    fn from_iter<I: IntoIterator<Item = Fingerprint>>(keys: I) -> Self {
        Self(Arc::new(RwLock::new(keys.into_iter().collect())))
    }
}
