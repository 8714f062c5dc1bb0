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

/// Returns this process's umask, if /proc exposes it. Querying with umask(2) would change it for all
/// threads.
pub fn umask() -> Option<u32> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status
        .lines()
        .find_map(|line| line.strip_prefix("Umask:"))?;
    u32::from_str_radix(mask.trim(), 8).ok()
}
