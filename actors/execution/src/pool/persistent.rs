//! Saves tests the start of a process: by the fork server of the built-in shell, or by a warm engine.
//!
//! Whatever goes wrong with either, the test runs in a new process instead.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Mutex, MutexGuard};

use flotilla_messages::{Program, Recipe, TestCase};
use flotilla_os::process::{HAS_FORK_SERVER, Launch, Launcher, PersistentProcess};

/// The number of tests after which a fork server is replaced: it cannot free what it has prepared, and each fork copies
/// the page tables of all that. Far fewer would spend the gain on preparing the same harnesses again.
pub(super) const FORKS_PER_SERVER: u32 = 256;
/// If this number of processes have failed before any has completed a test, no more of that kind are started.
const MAX_FAILURES: u32 = 5;

/// A process that waits for its next test.
pub(super) struct SlotProcess {
    pub(super) process: PersistentProcess,
    /// The tests that a warm engine has run.
    pub(super) tests: Vec<Recipe>,
}

/// The resident processes of one kind, at most one for each slot.
#[derive(Default)]
pub(super) struct PersistentProcesses {
    kept: Mutex<BTreeMap<usize, SlotProcess>>,
    /// The number of processes that failed while none had completed a test.
    failures: AtomicU32,
    /// Whether a process has completed a test. A failure is then the fault of its test.
    is_proven: AtomicBool,
}

impl PersistentProcesses {
    /// Calls `work` with the process that was [taken](Self::take) from a slot, or else with a new one for `launch`. Returns `None` if
    /// no process is available. The slot keeps the process, unless `work` fails.
    pub(super) fn with<T, E>(
        &self,
        slot: usize,
        kept: Option<SlotProcess>,
        launcher: &Launcher,
        launch: Launch<'_>,
        work: impl FnOnce(&mut SlotProcess) -> Result<T, E>,
    ) -> Option<Result<T, E>> {
        if !self.are_used() {
            return None;
        }
        let persistent = match kept {
            Some(kept) => Ok(kept),
            None => PersistentProcess::start(launcher, launch).map(|process| SlotProcess {
                process,
                tests: Vec::new(),
            }),
        };
        let result = match persistent {
            Ok(mut persistent) => {
                let result = work(&mut persistent);
                if result.is_ok() {
                    self.kept().insert(slot, persistent);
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
    pub(super) fn take(&self, slot: usize) -> Option<SlotProcess> {
        self.kept().remove(&slot)
    }

    /// Takes a process that runs no test.
    pub(super) fn take_idle(&self) -> Option<SlotProcess> {
        self.kept().pop_first().map(|(_, persistent)| persistent)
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

    fn kept(&self) -> MutexGuard<'_, BTreeMap<usize, SlotProcess>> {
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
