//! Keeps the serial tests of all runs on a machine apart, with or without a daemon.
//!
//! On Linux, the lock holds for all runs in one network namespace. Elsewhere it is a file, and holds for the runs that
//! share a temporary directory.

use std::time::{Duration, Instant};

use super::StopSwitch;
use super::backend::{NamedLock, lock_hint, try_lock};

/// The lock that is held while a serial test runs.
const RUNNING: &str = "serial-test";
/// The lock that is held by whichever run is next. Without it, a run would take the lock again before another one looks.
const NEXT: &str = "serial-test-next";
/// The time between two attempts.
const RETRY: Duration = Duration::from_millis(10);
/// How long a test waits before the user is told.
const SILENT: Duration = Duration::from_secs(15);

/// The right to run a serial test. Dropping it lets the next one run.
pub struct SerialLock {
    /// `None` where such locks cannot be used. A daemon still keeps the runs of its machine apart.
    _lock: Option<NamedLock>,
}

impl SerialLock {
    /// Waits for the lock. `None` if the test was stopped meanwhile.
    pub fn take(switch: &StopSwitch) -> Option<Self> {
        let begun = Instant::now();
        let mut told = false;
        let mut wait = |name| loop {
            match try_lock(name) {
                Ok(None) => {}
                Ok(lock) => return Some(lock),
                Err(error) => {
                    log::debug!("cannot take the lock {name}: {error}");
                    return Some(None);
                }
            }
            if begun.elapsed() > SILENT && !std::mem::replace(&mut told, true) {
                log::warn!(
                    "waiting for a serial test of another run, which may be suspended; {}",
                    lock_hint(RUNNING)
                );
            }
            std::thread::sleep(RETRY);
            if switch.is_raised() {
                return None;
            }
        };
        let _next = wait(NEXT)?;
        Some(Self {
            _lock: wait(RUNNING)?,
        })
    }
}
