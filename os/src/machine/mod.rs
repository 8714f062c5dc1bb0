//! Information about this machine, and this process's resource limits.
//!
//! Only Linux has `/proc`. On other systems, the functions that read it return an empty value or an
//! error.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::path::{Path, PathBuf};
use std::{fs, io};

pub use self::system::*;

/// Returns the contents of `/proc/cpuinfo`, or an empty string if it cannot be read.
pub fn cpuinfo() -> String {
    fs::read_to_string("/proc/cpuinfo").unwrap_or_default()
}

/// The kernel's memory statistics.
const MEMINFO: &str = "/proc/meminfo";

/// Returns the memory in use in percent: all memory that is not available (psutil's
/// `virtual_memory().percent`).
///
/// # Errors
/// The information is unavailable.
pub fn memory_in_use_percent() -> io::Result<f64> {
    if !cfg!(target_os = "linux") {
        return Err(io::Error::other("memory use can only be measured on Linux"));
    }
    let text = fs::read_to_string(MEMINFO)
        .map_err(|error| io::Error::new(error.kind(), format!("cannot read {MEMINFO}: {error}")))?;
    percent_in_use(&text).ok_or_else(|| {
        io::Error::other(format!(
            "{MEMINFO} does not report how much memory is available"
        ))
    })
}

fn percent_in_use(text: &str) -> Option<f64> {
    let kib = |name: &str| -> Option<f64> {
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        line.trim().strip_suffix("kB")?.trim().parse().ok()
    };
    let total = kib("MemTotal")?;
    let available = kib("MemAvailable")?;
    (total > 0.0).then(|| (total - available) / total * 100.0)
}

/// Returns how many processes the OOM killer has killed, including at a cgroup's memory limit.
pub fn oom_kills() -> Option<u64> {
    let statistics = std::fs::read_to_string("/proc/vmstat").ok()?;
    statistics
        .lines()
        .find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

/// Returns a path to this process's executable that refers to the running version, even if the file
/// has been replaced or removed. Without `/proc`, that is not guaranteed.
pub fn own_program() -> PathBuf {
    let link = Path::new("/proc/self/exe");
    if link.symlink_metadata().is_ok() {
        return link.to_owned();
    }
    program_path().unwrap_or_else(|_| link.to_owned())
}

/// Returns the absolute path of this process's executable. Without `/proc`, as in a chroot, it is
/// looked up from `argv[0]`.
///
/// # Errors
/// Neither method finds it.
pub fn program_path() -> io::Result<PathBuf> {
    std::env::current_exe().or_else(|error| {
        let name = std::env::args_os().next().unwrap_or_default();
        let found = which::which(name).map_err(|_| error)?;
        std::path::absolute(found)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_available_is_in_use() {
        let text = "MemTotal:        8000000 kB\nMemFree:   1 kB\nMemAvailable:    5000000 kB\n";
        assert_eq!(percent_in_use(text), Some(37.5));
        assert_eq!(percent_in_use("MemTotal: 8000000 kB\n"), None);
        assert_eq!(percent_in_use("MemTotal: 0 kB\nMemAvailable: 0 kB\n"), None);
    }
}
