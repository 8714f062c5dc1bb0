//! Saves tests the start of a process: by the fork server of the built-in shell, or by a warm engine.
//!
//! Whatever goes wrong with either, the test runs in a new process instead.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Mutex, MutexGuard};

use flotilla_messages::{Program, TestCase};
use flotilla_os::process::{HAS_FORK_SERVER, Launch, Launcher, Resident};

/// The number of tests after which a fork server is replaced: it cannot free what it has prepared, and each fork copies
/// the page tables of all that. Far fewer would spend the gain on preparing the same harnesses again.
pub(super) const FORKS_PER_SERVER: u32 = 256;
/// If this number of processes have failed before any has completed a test, no more of that kind are started.
const MAX_FAILURES: u32 = 5;

/// The resident processes of one kind, at most one for each slot.
#[derive(Default)]
pub(super) struct Residents {
    kept: Mutex<BTreeMap<usize, Resident>>,
    /// The number of processes that failed while none had completed a test.
    failures: AtomicU32,
    /// Whether a process has completed a test. A failure is then the fault of its test.
    is_proven: AtomicBool,
}

impl Residents {
    /// Calls `work` with a process for `launch`, which is replaced after `max_tests` tests. Returns `None` if no process is
    /// available. If `work` fails, the process is ended.
    pub(super) fn with<T, E>(
        &self,
        slot: usize,
        launcher: &Launcher,
        launch: Launch<'_>,
        max_tests: u32,
        work: impl FnOnce(&mut Resident) -> Result<T, E>,
    ) -> Option<Result<T, E>> {
        if !self.are_used() {
            return None;
        }
        let resident = match self.take(slot) {
            Some(kept) if kept.fits(launch, max_tests) => Ok(kept),
            _ => Resident::start(launcher, launch),
        };
        let result = match resident {
            Ok(mut resident) => {
                let result = work(&mut resident);
                if result.is_ok() {
                    self.kept().insert(slot, resident);
                }
                Some(result)
            }
            Err(error) => {
                log::debug!("cannot start a resident process: {error}");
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

    /// Takes the process of a slot.
    pub(super) fn take(&self, slot: usize) -> Option<Resident> {
        self.kept().remove(&slot)
    }

    /// Takes the process of a slot if [`Self::with`] would replace it.
    pub(super) fn take_spent(
        &self,
        slot: usize,
        launch: Launch<'_>,
        max_tests: u32,
    ) -> Option<Resident> {
        let mut kept = self.kept();
        if kept.get(&slot)?.fits(launch, max_tests) {
            return None;
        }
        kept.remove(&slot)
    }

    /// Takes a process that runs no test.
    pub(super) fn take_idle(&self) -> Option<Resident> {
        self.kept().pop_first().map(|(_, resident)| resident)
    }

    /// Whether a slot has a process that waits for its next test.
    pub(super) fn has_one(&self, slot: usize) -> bool {
        self.kept().contains_key(&slot)
    }

    /// Whether any process runs no test.
    pub(super) fn has_idle(&self) -> bool {
        !self.kept().is_empty()
    }

    pub(super) fn are_used(&self) -> bool {
        self.failures.load(Relaxed) < MAX_FAILURES
    }

    /// Ends those that are idle, and starts no more.
    pub(super) fn end(&self) {
        self.failures.store(MAX_FAILURES, Relaxed);
        self.kept().clear();
    }

    fn kept(&self) -> MutexGuard<'_, BTreeMap<usize, Resident>> {
        flotilla_os::lock(&self.kept)
    }
}

/// Whether a fork is the same to a test as a new process with these words.
pub(super) fn can_fork(case: &TestCase, argv: &[OsString], builtin: &[OsString]) -> bool {
    HAS_FORK_SERVER
        && case.program == Program::Builtin
        && case.process.is_none()
        && !builtin.is_empty()
        && argv.starts_with(builtin)
        && !argv.iter().any(|word| word.as_encoded_bytes().contains(&0))
}
