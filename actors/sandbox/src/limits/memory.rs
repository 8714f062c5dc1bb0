//! Measures the memory of this process's descendants through /proc.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use flotilla_os::linux::procfs;
use rustix::fs::{MemfdFlags, fstat, memfd_create};

/// Returns the bytes that the descendants use together. A result of at most `limit` may be too high.
pub(super) fn used(limit: u64) -> u64 {
    let processes = descendants();
    let files = memory_files(&processes);
    // PSS divides a shared page among its users. Reading it walks the page tables, so the upper bound comes first.
    let proportional = |(thread, resident): &(PathBuf, u64)| {
        sum(&thread.join("smaps_rollup"), &["Pss:", "SwapPss:"])
            .or_else(|| thread.exists().then_some(*resident))
            .unwrap_or(0)
    };
    let most = files + processes.iter().map(|(_, resident)| resident).sum::<u64>();
    if most <= limit {
        most
    } else {
        files + processes.iter().map(proportional).sum::<u64>()
    }
}

/// Returns, for each descendant, the directory of one of its threads and its resident and swapped bytes.
fn descendants() -> Vec<(PathBuf, u64)> {
    let mut found = Vec::new();
    let mut open = procfs::own_children();
    while let Some(pid) = open.pop() {
        let threads = fs::read_dir(format!("/proc/{pid}/task"))
            .into_iter()
            .flatten()
            .flatten();
        let threads: Vec<_> = threads.map(|entry| entry.path()).collect();
        open.extend(threads.iter().flat_map(|thread| procfs::children(thread)));
        // The main thread shows nothing if it has ended before the others.
        found.extend(threads.into_iter().find_map(|thread| {
            sum(&thread.join("status"), &["VmRSS:", "VmSwap:"]).map(|resident| (thread, resident))
        }));
    }
    found
}

/// Returns the bytes in open files of memfd_create(2), which take memory without being mapped.
fn memory_files(processes: &[(PathBuf, u64)]) -> u64 {
    let Ok(sample) = memfd_create(c"sample", MemfdFlags::CLOEXEC).and_then(fstat) else {
        return 0;
    };
    let open = processes
        .iter()
        .flat_map(|(thread, _)| fs::read_dir(thread.join("fd")))
        .flatten()
        .flatten();
    let files = open
        .flat_map(|entry| fs::metadata(entry.path()))
        .filter(|file| file.dev() == sample.st_dev);
    files
        .map(|file| (file.ino(), file.blocks() * 512))
        .collect::<BTreeMap<_, _>>()
        .values()
        .sum()
}

/// Adds up lines such as `Pss:  12 kB`, in bytes. `None` if the file has no such line.
fn sum(file: &Path, keys: &[&str]) -> Option<u64> {
    // The name of a process need not be UTF-8.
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
