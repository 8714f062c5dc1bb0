//! Which keys this machine trusts, through which chains, and what changes when an approval or a statement changes.
//!
//! Each key publishes one signed statement with its direct approvals ([`flotilla_messages::statement`]). A key is
//! trusted if it can be reached in the graph of these statements from an approval of this machine, up to a depth. Trust
//! is computed from the statements that are valid now and never accumulated, so a withdrawal takes back all trust that
//! depended on it. A key that was revoked here is barred, no matter how it is reached.
//!
//! [`TrustCore`] decides, without clock, file or socket. A [`Ledger`] is the core together with its
//! state on disk, in an [`identity::Home`]; commands use it directly while no daemon runs. In a
//! daemon, the actor [`TrustStore`] owns the ledger, keeps the [`TrustedKeys`] that links check up to
//! date, and tells the Status port what to send ([`TrustOrder`]).
//!
//! Threads: a daemon's [`TrustStore`] has an arbiter of its own, since it waits for the disk.
//!
//! Invariants: a decision is written to disk before anybody learns of it (if writing fails, the decision holds for the
//! life of the process, and writing is retried). A statement counts only with a valid signature.

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, PoisonError, RwLock};

use flotilla_messages::Fingerprint;

mod closure;
mod core;
mod effect;
pub mod identity;
mod ledger;
#[cfg(test)]
mod simulation;
mod standing;
mod store;

pub use core::IndirectState;
pub use core::Policy;
pub use core::{Input, MAX_STRANGERS, MAX_TRUSTED, RENEWAL, State, TrustCore};
pub use effect::Refusal;
pub use effect::TrustOrder;
pub use effect::{Effect, TrustRecord};
pub use ledger::{Handled, Ledger};
pub use standing::Standing;
pub use standing::{DistrustReason, Revoked};
pub use store::{
    Command, CommandError, CommandOutcome, Decision, GetStandings, GetStatements, GetUnconfirmed,
    Standings, StopTrustStore, TrustInput, TrustStore, consequences,
};

/// A set of keys that may change while links are up. Clones share the same set.
///
/// Links check it in the handshake and again at each packet. Removing a key does not close its links at once, but at
/// their next packet: a heartbeat at the latest.
#[derive(Clone, Debug, Default)]
pub struct TrustedKeys(Arc<RwLock<BTreeSet<Fingerprint>>>);

impl TrustedKeys {
    /// Whether the key is in the set now.
    pub fn contains(&self, key: Fingerprint) -> bool {
        self.read().contains(&key)
    }

    /// Returns the number of keys.
    pub fn count(&self) -> usize {
        self.read().len()
    }

    /// Adds a key.
    pub fn insert(&self, key: Fingerprint) {
        self.write().insert(key);
    }

    /// Removes a key.
    pub fn remove(&self, key: Fingerprint) {
        self.write().remove(&key);
    }

    // The set is consistent after each operation, even if a thread has panicked in the meantime.
    fn read(&self) -> impl Deref<Target = BTreeSet<Fingerprint>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> impl DerefMut<Target = BTreeSet<Fingerprint>> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FromIterator<Fingerprint> for TrustedKeys {
    fn from_iter<I: IntoIterator<Item = Fingerprint>>(keys: I) -> Self {
        Self(Arc::new(RwLock::new(keys.into_iter().collect())))
    }
}
