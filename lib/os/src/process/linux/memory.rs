//! Checks the memory of a running command.

use std::path::Path;
use std::time::Instant;

use flotilla_messages::LeaseId;
use rustix::process::Pid;

use super::Orphans;
use crate::linux::memory::{ProcessMemory, total_memory};
use crate::process::MemoryLimit;

/// Whether this machine enforces a [`MemoryLimit`].
pub fn can_limit_memory() -> bool {
    Path::new("/proc/thread-self/children").exists()
}

/// Measures a command's processes, including its orphans. Returns the limit in bytes if they exceed
/// it.
pub(crate) fn check_memory(
    leader: Pid,
    orphans: Option<(&Orphans, LeaseId)>,
    limit: Option<MemoryLimit>,
) -> Option<u64> {
    let limit = limit?;
    let mut roots = vec![leader];
    if let Some((orphans, lease)) = orphans {
        roots.extend(orphans.of_lease(lease, Instant::now()));
    }
    let mut processes = ProcessMemory::of_trees(roots);
    let bytes = match limit {
        MemoryLimit::All(bytes) => bytes,
        MemoryLimit::Descendants(bytes) => {
            processes.retain(|process| process.pid != leader);
            bytes
        }
    };
    (total_memory(&processes, bytes) > bytes).then_some(bytes)
}
