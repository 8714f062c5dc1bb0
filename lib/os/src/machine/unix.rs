//! The host name and resource limits on Linux and macOS.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Returns the name of this machine.
pub fn host_name() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned()
}

/// Returns the size of the main thread's stack in bytes (`ulimit -s`); `None` if it has no limit.
pub fn max_stack_size() -> Option<u64> {
    getrlimit(Resource::Stack).current
}

/// Returns the maximum file size in bytes (`ulimit -f`). A process that writes more is killed.
pub fn max_file_size() -> u64 {
    getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX)
}

/// Tries to raise the soft limit on open files to `needed`. Returns the resulting limit, capped at
/// `needed`.
pub fn raise_open_file_limit(needed: u64) -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let Some(current) = limit.current.filter(|current| *current < needed) else {
        return needed;
    };
    let raised = limit.maximum.map_or(needed, |maximum| maximum.min(needed));
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(raised),
            ..limit
        },
    )
    .map_or(current, |()| raised)
}
