//! Lets HEAVY tests and tests of groups wait for those of other runs on this machine. Its daemon decides.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flotilla_messages::TestCase;
use flotilla_messages::port::local::Exclusion;
use tokio::sync::Notify;

/// The permits of a run, between the threads that need them and the task that talks to the daemon.
#[derive(Debug, Default)]
pub struct Permits {
    max_heavy: u16,
    state: Mutex<PermitsState>,
    granted: Condvar,
    changed: Notify,
}

#[derive(Debug, Default)]
struct PermitsState {
    last: u64,
    claimed: BTreeMap<u64, Exclusion>,
    granted: Vec<u64>,
    /// True once there is no daemon to ask.
    waived: bool,
}

impl PermitsState {
    fn allows(&self, number: u64) -> bool {
        self.waived || self.granted.contains(&number)
    }
}

/// The claim of one test to its permit. Dropping it lets the next test have it.
#[derive(Debug)]
pub struct Permit {
    of: Arc<Permits>,
    number: u64,
}

impl Permits {
    /// The time between two looks at a permit that is not granted yet.
    pub const LOOK: Duration = Duration::from_millis(20);

    /// Creates the permits of a run that allows this many HEAVY tests at a time.
    pub fn new(max_heavy: usize) -> Self {
        Self {
            max_heavy: max_heavy.try_into().unwrap_or(u16::MAX),
            ..Self::default()
        }
    }

    /// Claims the permit of a test; `None` if it needs none. `isolated`: it gets a network namespace.
    pub fn claim(self: &Arc<Self>, case: &TestCase, isolated: bool) -> Option<Permit> {
        let exclusion = Exclusion::from_case(case, self.max_heavy, isolated)?;
        let mut state = self.state();
        state.last += 1;
        let number = state.last;
        state.claimed.insert(number, exclusion);
        self.changed.notify_one();
        Some(Permit {
            of: Arc::clone(self),
            number,
        })
    }

    /// Whether a test waits for its permit.
    pub fn is_awaited(&self) -> bool {
        let state = self.state();
        state.claimed.keys().any(|number| !state.allows(*number))
    }

    /// Waits until the daemon should be asked, and returns all claims.
    pub async fn due(&self) -> Vec<(u64, Exclusion)> {
        tokio::select! {
            () = self.changed.notified() => {}
            () = tokio::time::sleep(Self::LOOK), if self.is_awaited() => {}
        }
        self.state().claimed.clone().into_iter().collect()
    }

    /// Takes the daemon's answer.
    pub fn grant(&self, granted: Vec<u64>) {
        self.state().granted = granted;
        self.granted.notify_all();
    }

    /// Lets all tests run from now on.
    pub fn waive(&self) {
        self.state().waived = true;
        self.granted.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, PermitsState> {
        flotilla_os::lock(&self.state)
    }
}

impl Permit {
    /// Blocks until the test may run, for at most `patience`; returns whether it may.
    pub fn wait(&self, patience: Duration) -> bool {
        let waited = self
            .of
            .granted
            .wait_timeout_while(self.of.state(), patience, |state| {
                !state.allows(self.number)
            });
        waited
            .unwrap_or_else(PoisonError::into_inner)
            .0
            .allows(self.number)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.of.state().claimed.remove(&self.number);
        self.of.changed.notify_one();
    }
}
