//! The children of processes, from `/proc`.

use std::fs;
use std::path::Path;

use rustix::process::Pid;

/// Returns the children of the thread whose `/proc` directory is `thread_dir`, oldest first.
pub fn children(thread_dir: &Path) -> Vec<Pid> {
    pids(&fs::read(thread_dir.join("children")).unwrap_or_default()).collect()
}

/// Returns this thread's children. For a subreaper's main thread, they include adopted orphans.
pub fn own_children() -> Vec<Pid> {
    children("/proc/thread-self".as_ref())
}

/// Parses a list of children.
pub(crate) fn pids(list: &[u8]) -> impl Iterator<Item = Pid> {
    let words = list.split(|byte| !byte.is_ascii_digit());
    words.filter_map(|word| Pid::from_raw(std::str::from_utf8(word).ok()?.parse().ok()?))
}
