//! How many leases a client may have at a time: enough that no job slot waits for it, and not many more.
//!
//! Tests of a tenth of a second need a short queue. Tests of a millisecond need a queue that lasts while news are
//! collected and new leases are on their way; otherwise the slots are idle most of the time. The length of that way is
//! not known, so a session whose queue ran empty before the next leases came doubles its queue.

use std::num::NonZeroUsize;
use std::time::Duration;

use flotilla_execution::pool::LocalPool;

/// The minimum length of the queue in seconds: several batches of news, each of which is a message and its answer.
const MIN_QUEUE_SECONDS: f64 = 0.05;
/// The maximum length of the queue in seconds: waiting leases must be withdrawn before another executor can run them.
const MAX_AHEAD: f64 = 1.0;
/// The maximum number of leases, however short the tests are: their cases take a few megabytes.
const MAX_CREDIT: usize = 4096;
/// The weight of a new test in the mean duration.
const WEIGHT: f64 = 1.0 / 16.0;
/// The number of tests after which the mean duration is used.
const ENOUGH: u32 = 4;

/// A session's measurements of its tests and its client.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    /// Mean duration of a test in seconds.
    length: f64,
    samples: u32,
    /// How often the queue has run empty.
    starved: u32,
}

impl Pace {
    /// Adds the duration of a test.
    pub(super) fn took(&mut self, duration: Duration) {
        self.samples = self.samples.saturating_add(1);
        let weight = (1.0 / f64::from(self.samples)).max(WEIGHT);
        self.length += (duration.as_secs_f64() - self.length) * weight;
    }

    /// Leases have arrived after job slots were idle for lack of them.
    pub(super) fn starved(&mut self) {
        // Limits the shift in `credit`, which reaches `MAX_AHEAD` at five.
        self.starved = (self.starved + 1).min(10);
    }

    /// Returns how many leases the client may have with this many job slots. `before` is the credit that the client
    /// knows; it is kept if the change is too small to be worth a message.
    pub(super) fn credit(&self, slots: u16, before: u32) -> u32 {
        let least = least(slots);
        if self.samples < ENOUGH {
            return least;
        }
        let rate = f64::from(slots) / self.length.max(1e-4);
        let ahead = (MIN_QUEUE_SECONDS * f64::from(1 << self.starved)).min(MAX_AHEAD);
        let wanted = f64::from(slots) + rate * ahead;
        // At most `MAX_CREDIT`, so the cast does not saturate.
        let wanted = (wanted.min(MAX_CREDIT as f64) as u32).max(least);
        let near = before >= least && wanted <= before + before / 2 && wanted >= before / 4;
        if near { before } else { wanted }
    }
}

/// Returns how many leases a client may have with this many job slots before anything is known of its tests.
pub(super) fn least(slots: u16) -> u32 {
    let slots = NonZeroUsize::new(slots.into()).unwrap_or(NonZeroUsize::MIN);
    // There are at most 65,535 slots, so the result fits.
    LocalPool::credit(slots) as u32
}

#[cfg(test)]
#[path = "pace_tests.rs"]
mod tests;
