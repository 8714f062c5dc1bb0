//! Checks the memory of a running command.

use std::path::Path;
use std::time::Instant;

use flotilla_messages::LeaseId;
use rustix::process::Pid;

use super::OrphanTracker;
use crate::linux::memory::{
    MAX_OOM_SCORE, ProcessMemory, oom_score, raise_oom_score, total_memory,
};
use crate::process::MemoryLimit;

/// Whether this machine enforces a [`MemoryLimit`].
pub fn can_limit_memory() -> bool {
    Path::new("/proc/thread-self/children").exists()
}

/// Watches the memory of one command.
#[derive(Default)]
pub(crate) struct MemoryWatch {
    has_raised_oom_scores: bool,
    /// The bytes in use at the last measurement.
    last_total: u64,
    /// Whether that had not changed. Such a command is probably asleep, so one check is skipped.
    is_steady: bool,
}

impl MemoryWatch {
    /// Measures the command's processes, including its orphans. Returns the limit in bytes if they
    /// exceed it. The first call also asks the kernel to kill them first if memory runs out.
    pub(crate) fn check(
        &mut self,
        leader: Pid,
        orphans: Option<(&OrphanTracker, LeaseId)>,
        limit: Option<MemoryLimit>,
    ) -> Option<u64> {
        if std::mem::take(&mut self.is_steady) || (self.has_raised_oom_scores && limit.is_none()) {
            return None;
        }
        let mut roots = vec![leader];
        if let Some((orphans, lease)) = orphans {
            roots.extend(orphans.of_lease(lease, Instant::now()));
        }
        let mut processes = ProcessMemory::of_trees(roots);
        if !self.has_raised_oom_scores {
            // This is above the user's other programs, and below the tests of guests.
            let score = oom_score("self").midpoint(MAX_OOM_SCORE);
            for process in &processes {
                raise_oom_score(process.pid, score);
            }
            self.has_raised_oom_scores = true;
        }
        let bytes = match limit? {
            MemoryLimit::All(bytes) => bytes,
            MemoryLimit::Descendants(bytes) => {
                // Until a child of the debugger has started the test's program, it is a copy of the
                // debugger and reports the debugger's memory. On a busy machine, that can last a
                // while.
                let program = |it: &ProcessMemory| it.thread_dir.join("exe").read_link().ok();
                let debugger = processes.iter().find(|process| process.pid == leader);
                let debugger = debugger.and_then(program);
                processes.retain(|process| {
                    process.pid != leader && (debugger.is_none() || program(process) != debugger)
                });
                bytes
            }
        };
        let total = total_memory(&processes, bytes);
        self.is_steady = total == self.last_total;
        self.last_total = total;
        (total > bytes).then_some(bytes)
    }
}
