//! Persistent processes, which avoid the cost of starting a process per test: the fork servers of
//! the built-in shell, of other engines and of V8's unit tests, and warm engines.
//!
//! If anything goes wrong with one, the test falls back to a new process.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Mutex, MutexGuard};

use flotilla_messages::FileRecipe;
use flotilla_os::process::{LaunchSpec, PersistentProcess, ProcessLauncher, StopSwitch};

/// If this many processes fail before any completes a test, no more of that kind are started.
const MAX_FAILURES: u32 = 5;

/// Identifies the command, the variables and the harness of a test. Tests with the same key can be
/// forked from the same paused engine.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct ServerKey(pub(super) u64);

/// A slot's persistent process, waiting for its next test.
pub(super) struct SlotProcess {
    pub(super) process: PersistentProcess,
    /// The tests that a warm engine has run.
    pub(super) tests: Vec<FileRecipe>,
    /// The stderr of the first test with a sanitizer's report. ThreadSanitizer lets the engine
    /// continue, and only changes its exit code.
    pub(super) report: Vec<u8>,
    /// Which tests a paused engine can run.
    pub(super) key: Option<ServerKey>,
}

impl SlotProcess {
    pub(super) fn new(process: PersistentProcess) -> Self {
        Self {
            process,
            tests: Vec::new(),
            report: Vec::new(),
            key: None,
        }
    }
}

/// The persistent processes of one kind.
#[derive(Default)]
pub(super) struct PersistentProcesses {
    /// The idle processes, least recently used first, each with the slot that last used it.
    idle: Mutex<Vec<(usize, SlotProcess)>>,
    /// The number of processes that failed before any completed a test.
    failures: AtomicU32,
    /// Whether any process has completed a test. Later failures are then blamed on their tests.
    is_proven: AtomicBool,
}

impl PersistentProcesses {
    /// Calls `work` with `existing`, the process [taken](Self::take) from the slot, or else with a
    /// new one started from `launch`. Returns `None` if no process is available. The process is
    /// returned to the slot unless `work` fails.
    pub(super) fn with<T, E>(
        &self,
        slot: usize,
        existing: Option<SlotProcess>,
        launcher: &ProcessLauncher,
        launch: LaunchSpec<'_>,
        switch: &StopSwitch,
        work: impl FnOnce(&mut SlotProcess) -> Result<T, E>,
    ) -> Option<Result<T, E>> {
        if !self.is_enabled() {
            return None;
        }
        let acquired = match existing {
            Some(process) => Ok(process),
            None => PersistentProcess::start(launcher, launch, switch).map(SlotProcess::new),
        };
        let result = match acquired {
            Ok(mut process) => {
                let result = work(&mut process);
                if result.is_ok() {
                    self.put(slot, process);
                }
                Some(result)
            }
            Err(error) => {
                log::debug!("cannot start a persistent process: {error}");
                None
            }
        };
        if matches!(result, Some(Ok(_))) {
            self.is_proven.store(true, Relaxed);
        } else if !self.is_proven.load(Relaxed) {
            self.failures.fetch_add(1, Relaxed);
        }
        result
    }

    /// Keeps a process for a later test.
    pub(super) fn put(&self, slot: usize, process: SlotProcess) {
        self.idle().push((slot, process));
    }

    /// Takes the process of a slot.
    pub(super) fn take(&self, slot: usize) -> Option<SlotProcess> {
        let mut idle = self.idle();
        let index = idle.iter().position(|(user, _)| *user == slot)?;
        Some(idle.remove(index).1)
    }

    /// Takes an idle process that `fits` accepts, given the slot that last used it.
    ///
    /// If there is no match and at least `max_idle` processes are idle, kills the least recently
    /// used one to make room for a new process.
    pub(super) fn take_matching(
        &self,
        fits: impl Fn(usize, &SlotProcess) -> bool,
        max_idle: usize,
    ) -> Option<SlotProcess> {
        let mut idle = self.idle();
        if let Some(index) = idle
            .iter()
            .rposition(|(slot, process)| fits(*slot, process))
        {
            return Some(idle.remove(index).1);
        }
        let evicted = (idle.len() >= max_idle).then(|| idle.remove(0));
        // Dropping a process kills it and waits for its exit, so release the lock first to unblock
        // other slots.
        drop(idle);
        drop(evicted);
        None
    }

    /// Takes any idle process.
    pub(super) fn take_idle(&self) -> Option<SlotProcess> {
        self.idle().pop().map(|(_, process)| process)
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.failures.load(Relaxed) < MAX_FAILURES
    }

    /// Kills the idle processes and prevents new ones from starting.
    pub(super) fn kill_all(&self) {
        self.failures.store(MAX_FAILURES, Relaxed);
        self.idle().clear();
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(usize, SlotProcess)>> {
        flotilla_os::lock(&self.idle)
    }
}
