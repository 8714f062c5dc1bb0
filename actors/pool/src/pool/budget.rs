//! Limits how often a pool's threads do something expensive.

use std::sync::atomic::{AtomicU32, Ordering};

/// The number of times that something may still be done.
pub(super) struct UsageBudget(AtomicU32);

impl UsageBudget {
    pub(super) fn new(times: u32) -> Self {
        Self(times.into())
    }

    /// Claims one use. Returns false if none is left.
    pub(super) fn claim(&self) -> bool {
        let one_less = |left: u32| left.checked_sub(1);
        self.0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, one_less)
            .is_ok()
    }

    /// Gives back a use that was claimed.
    pub(super) fn refund(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Discards the remaining uses.
    pub(super) fn exhaust(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }
}
