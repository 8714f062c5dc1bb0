//! How much of this machine a client's job may use: memory, processes, disk and time.
//!
//! Address space is never limited, because engines reserve far more than they use.
//!
//! The kernel enforces the per-process limits, and also total memory and processes if the daemon
//! has a delegated `cgroup`. The supervisor's `watch` polls the rest five times a second.

mod cgroup;
mod watch;

use std::ffi::OsString;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::time::Duration;

use flotilla_os::linux::memory::{MAX_OOM_SCORE, raise_oom_score};
use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};
use serde::{Deserialize, Serialize};

pub use self::cgroup::{Cgroup, set_up_jobs_cgroup};
pub(crate) use self::watch::{LimitExceeded, LimitWatch};
use crate::confine::{ConfineError, ErrorContext};

/// The niceness of tests from other machines, so that local work takes priority.
const NICE: i32 = 5;
/// The maximum number of open files of a process, unless the job process needs more for its slots.
const DESCRIPTORS: u64 = 4096;
const DESCRIPTORS_PER_SLOT: u64 = 16;
/// The number of processes and threads reserved for this machine's user, capped at the total
/// divided by `RESERVED_DIVISOR`.
const RESERVED_PROCESSES: u64 = 512;
const RESERVED_DIVISOR: u64 = 8;

/// The combined resource limits for all of a job's processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobLimits {
    /// Memory in bytes, including the files in the job's private `/tmp`. Shared by all of a
    /// daemon's jobs.
    pub memory: u64,
    /// The number of processes and threads.
    pub processes: u64,
    /// The maximum size in bytes of the files that tests write, both in total and per file.
    pub disk: u64,
    /// The bytes that must stay free on the workspace's disk, capped at a twentieth of that disk.
    pub free_disk: u64,
    /// The maximum duration of the job, measured from the start of the job process.
    pub time: Duration,
    /// The parent of the per-job cgroups. Without it, memory is polled five times a second.
    pub cgroups: Option<Cgroup>,
    /// The directory in which jobs without a cgroup publish their memory use to each other.
    pub board: Option<OsString>,
}

impl JobLimits {
    /// Returns the defaults for a machine with this many slots: three quarters of its memory, 1024
    /// processes and 128 more per slot, 8 GiB of files, 1 GiB of free disk, six hours.
    pub fn for_slots(slots: u16) -> Self {
        let system = rustix::system::sysinfo();
        Self {
            memory: system.totalram * u64::from(system.mem_unit) / 4 * 3,
            processes: 1024 + 128 * u64::from(slots),
            disk: 8 << 30,
            free_disk: 1 << 30,
            time: Duration::from_hours(6),
            cgroups: None,
            board: None,
        }
    }

    /// Lowers the CPU and OOM priority of this process and its descendants below that of local
    /// work. Must precede confinement, which makes /proc read-only. Best-effort: tests run even if
    /// this fails.
    pub(crate) fn lower_priority() {
        let _ = nice(NICE);
        raise_oom_score("self", MAX_OOM_SCORE);
    }

    /// Applies the setrlimit(2) limits to this process and its descendants. `has_user_namespace`
    /// means that the job has a private user namespace, in which the kernel counts its processes
    /// separately from the user's others.
    ///
    /// # Errors
    /// A limit cannot be lowered.
    pub(crate) fn impose(
        &self,
        slots: usize,
        has_user_namespace: bool,
    ) -> Result<(), ConfineError> {
        let other_processes = if has_user_namespace {
            0
        } else {
            rustix::system::sysinfo().procs.into()
        };
        let user_limit = getrlimit(Resource::Nproc).current.unwrap_or(u64::MAX);
        let available = user_limit - RESERVED_PROCESSES.min(user_limit / RESERVED_DIVISOR);
        let limits = [
            (Resource::Core, 0),
            (Resource::Fsize, self.disk),
            (
                Resource::Nofile,
                DESCRIPTORS.max(DESCRIPTORS_PER_SLOT * slots as u64),
            ),
            (
                Resource::Nproc,
                self.processes
                    .saturating_add(other_processes)
                    .min(available),
            ),
            (Resource::Nice, 0),
            (Resource::Rtprio, 0),
        ];
        for (resource, wanted) in limits {
            let inherited = getrlimit(resource).maximum.unwrap_or(u64::MAX);
            let current = Some(wanted.min(inherited));
            let limit = Rlimit {
                current,
                maximum: current,
            };
            // gVisor rejects some limits even if they do not change.
            if getrlimit(resource) != limit {
                setrlimit(resource, limit).context("set resource limits")?;
            }
        }
        Ok(())
    }
}

/// The scheduling group of this process's session. A kernel with autogroups shares the processors
/// between sessions, and the niceness of a process only ranks it within its own. See sched(7).
pub(crate) struct Autogroup(File);

impl Autogroup {
    /// Returns `None` if the kernel has no autogroups.
    pub(crate) fn open() -> Option<Self> {
        let file = File::options().write(true).open("/proc/self/autogroup");
        file.ok().map(Self)
    }

    /// Lowers the session's priority below that of local work. Returns false if this must be tried
    /// again later: ordinary users together may only make ten such changes a second.
    pub(crate) fn try_lower_priority(&mut self) -> bool {
        let written = self.0.write_all(NICE.to_string().as_bytes());
        !written.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

impl std::fmt::Display for JobLimits {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let memory = self.memory >> 20;
        let disk = self.disk >> 20;
        let seconds = self.time.as_secs();
        write!(
            f,
            "{memory} MiB of memory, {} processes, {disk} MiB of files, {seconds} s",
            self.processes
        )
    }
}
