//! What a run claims from this machine's daemon: the slots that it uses, and permits that make HEAVY
//! tests and grouped tests wait for those of other runs.
//!
//! Limits on memory-intensive (HEAVY) tests and on test groups apply across all runs on a machine:
//!
//! - If runs specify different values for `--max-heavy-tests`, the lowest applies.
//! - Groups in different runs are matched by name.
//! - Groups don't apply across network namespaces. With full confinement, each run has its own
//!   namespace by default.
//! - Runs with `--no-network` are exempt.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flotilla_messages::TestCase;
use flotilla_messages::port::local::ConcurrencyLimits;
use tokio::sync::Notify;

/// A run's permits, shared between the threads that need them and the task that talks to the
/// daemon.
#[derive(Debug, Default)]
pub struct DaemonPermits {
    max_heavy: u16,
    state: Mutex<PermitsState>,
    granted: Condvar,
    changed: Notify,
}

#[derive(Debug, Default)]
struct PermitsState {
    last_number: u64,
    /// The number of slots to reserve, once the scheduler knows it.
    slots: Option<u16>,
    claimed: BTreeMap<u64, ConcurrencyLimits>,
    granted: Vec<u64>,
    /// Whether permits are waived because no daemon is available, in which case every test may run.
    waived: bool,
}

impl PermitsState {
    fn allows(&self, number: u64) -> bool {
        self.waived || self.granted.contains(&number)
    }
}

/// One test's request for a permit. Dropping it releases the permit to the next test.
#[derive(Debug)]
pub struct PermitClaim {
    permits: Arc<DaemonPermits>,
    number: u64,
}

impl DaemonPermits {
    /// The polling interval for a permit that has not been granted yet.
    pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

    /// Creates the permits of a run that allows this many HEAVY tests at a time.
    pub fn new(max_heavy: usize) -> Self {
        Self {
            max_heavy: max_heavy.try_into().unwrap_or(u16::MAX),
            ..Self::default()
        }
    }

    /// Requests a permit for a test, or returns `None` if it needs none. `isolated` means that the
    /// test runs in a private network namespace.
    pub fn claim(self: &Arc<Self>, case: &TestCase, isolated: bool) -> Option<PermitClaim> {
        let exclusion = ConcurrencyLimits::from_case(case, self.max_heavy, isolated)?;
        let mut state = self.state();
        state.last_number += 1;
        let number = state.last_number;
        state.claimed.insert(number, exclusion);
        self.changed.notify_one();
        Some(PermitClaim {
            permits: Arc::clone(self),
            number,
        })
    }

    /// Sets how many slots the daemon keeps free of guests for this run.
    pub fn reserve_slots(&self, slots: usize) {
        let slots = slots.try_into().unwrap_or(u16::MAX);
        if self.state().slots.replace(slots) != Some(slots) {
            self.changed.notify_one();
        }
    }

    /// Returns the number that was last passed to [`Self::reserve_slots`].
    pub fn reserved_slots(&self) -> Option<u16> {
        self.state().slots
    }

    /// Whether any test is waiting for a permit.
    pub fn is_awaited(&self) -> bool {
        let state = self.state();
        state.claimed.keys().any(|number| !state.allows(*number))
    }

    /// Waits until the daemon should be polled.
    pub async fn next_poll(&self) {
        tokio::select! {
            () = self.changed.notified() => {}
            () = tokio::time::sleep(Self::POLL_INTERVAL), if self.is_awaited() => {}
        }
    }

    /// Returns the permit requests of all running and waiting tests.
    pub fn claims(&self) -> Vec<(u64, ConcurrencyLimits)> {
        self.state().claimed.clone().into_iter().collect()
    }

    /// Records the permits that the daemon granted.
    pub fn grant(&self, granted: Vec<u64>) {
        let mut state = self.state();
        state.granted = granted;
        state.waived = false;
        self.granted.notify_all();
    }

    /// Lets all tests run without permits, until the next [grant](Self::grant).
    pub fn waive(&self) {
        self.state().waived = true;
        self.granted.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, PermitsState> {
        flotilla_os::lock(&self.state)
    }
}

impl PermitClaim {
    /// Blocks for up to `timeout` until the test may run. Returns whether it may.
    pub fn wait(&self, timeout: Duration) -> bool {
        let waited =
            self.permits
                .granted
                .wait_timeout_while(self.permits.state(), timeout, |state| {
                    !state.allows(self.number)
                });
        waited
            .unwrap_or_else(PoisonError::into_inner)
            .0
            .allows(self.number)
    }
}

impl Drop for PermitClaim {
    fn drop(&mut self) {
        self.permits.state().claimed.remove(&self.number);
        self.permits.changed.notify_one();
    }
}
