//! The memory that trees of processes use, from `/proc`.
//!
//! - When a crashed test is rerun under a debugger for its stack trace, the debugger's own memory
//!   is excluded from the limit. The memory of a `--command-prefix` is included.
//! - A warm engine is measured as a whole. If it exceeds the limit, it's replaced, and the test
//!   runs again in a new process. Only the result of that second attempt is used.
//!
//! The memory limit doesn't apply:
//!
//! - On macOS and Windows, or on a Linux machine without `/proc`. `runner` warns if a limit is set.
//! - For `--debugger`, or a printed engine command that the user runs.
//! - For setup commands, services and smoke tests.
//! - While a warm engine exits, or replays the finished tests of the engine that it replaces.

use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Pid;

use super::procfs::{children, thread_dirs};

/// The `oom_score_adj` of the processes that the kernel kills first (proc_pid_oom_score_adj(5)).
pub const MAX_OOM_SCORE: u32 = 1000;

/// The memory of one process.
#[derive(Debug)]
pub struct ProcessMemory {
    /// The process.
    pub pid: Pid,
    /// The `/proc` directory of one of its running threads.
    pub thread_dir: PathBuf,
    /// Its resident and swapped bytes, including those that it shares.
    bytes: u64,
}

impl ProcessMemory {
    /// Measures these processes and their descendants.
    pub fn of_trees(mut pending: Vec<Pid>) -> Vec<Self> {
        let mut found = Vec::new();
        while let Some(pid) = pending.pop() {
            let threads = thread_dirs(pid);
            pending.extend(threads.iter().flat_map(|thread| children(thread)));
            // The main thread reports no memory if it exited before the others, so try every thread.
            for thread_dir in threads {
                if let Some(bytes) = sum(&thread_dir.join("status"), &["VmRSS:", "VmSwap:"]) {
                    found.push(Self {
                        pid,
                        thread_dir,
                        bytes,
                    });
                    break;
                }
            }
        }
        found
    }

    /// Returns the bytes with each shared page divided among its users (PSS).
    fn proportional_bytes(&self) -> u64 {
        match sum(&self.thread_dir.join("smaps_rollup"), &["Pss:", "SwapPss:"]) {
            Some(bytes) => bytes,
            None if self.thread_dir.exists() => self.bytes,
            None => 0,
        }
    }
}

/// Returns the bytes that these processes use together. A result at or below `exact_above` may be
/// an overestimate.
pub fn total_memory(processes: &[ProcessMemory], exact_above: u64) -> u64 {
    // The exact figure needs a walk of the page tables, so try the cheap upper bound first.
    let upper_bound = processes.iter().map(|process| process.bytes).sum();
    if upper_bound <= exact_above {
        return upper_bound;
    }
    processes
        .iter()
        .map(ProcessMemory::proportional_bytes)
        .sum()
}

/// Raises a process's `oom_score_adj` to `score`. Its later children inherit that. Does nothing if
/// `/proc` is read-only.
pub fn raise_oom_score(process: impl Display, score: u32) {
    if oom_score(&process) < score {
        let _ = fs::write(format!("/proc/{process}/oom_score_adj"), score.to_string());
    }
}

/// Returns a process's `oom_score_adj`, or 0 if it is negative or unknown. `process` is a PID or
/// `self`.
pub(crate) fn oom_score(process: impl Display) -> u32 {
    let text = fs::read_to_string(format!("/proc/{process}/oom_score_adj")).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

/// Adds up lines such as `Pss:  12 kB`, in bytes. `None` if the file has no such line.
fn sum(file: &Path, keys: &[&str]) -> Option<u64> {
    // Read bytes, because the file may contain a process name that is not UTF-8.
    let bytes = fs::read(file).ok()?;
    let value = |line: &str| {
        let rest = keys.iter().find_map(|key| line.strip_prefix(key))?;
        rest.split_whitespace().next()?.parse::<u64>().ok()
    };
    String::from_utf8_lossy(&bytes)
        .lines()
        .filter_map(value)
        .reduce(|a, b| a + b)
        .map(|kib| kib << 10)
}
