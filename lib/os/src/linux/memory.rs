//! The memory that trees of processes use, from `/proc`.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Pid;

use super::procfs::{children, thread_dirs};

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
