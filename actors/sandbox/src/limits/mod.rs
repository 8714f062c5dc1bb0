//! How much of this machine a client's job may use: memory, processes, disk and time.
//!
//! Address space is never limited, because engines reserve far more than they use.
//!
//! The kernel enforces what it can for each process, and memory and processes by `cgroup` where the daemon has one to
//! itself. The supervisor's `watch` measures the rest five times a second.

mod cgroup;
mod watch;

use std::ffi::OsString;
use std::fs;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};
use serde::{Deserialize, Serialize};

pub use self::cgroup::{Cgroup, delegated_cgroup};
pub(crate) use self::watch::{Excess, LimitWatch};
use crate::confine::{ConfineError, Doing};

/// The niceness of tests from other machines, so that this machine's own work goes first.
const NICE: i32 = 5;
/// How much sooner than the daemon the kernel kills tests when memory runs out, on its scale up to 1000.
const OOM_SCORE: i32 = 500;
/// The maximum number of open files of a process, unless the job process needs more for its slots.
const DESCRIPTORS: u64 = 4096;
const DESCRIPTORS_PER_SLOT: u64 = 16;
/// The number of processes and threads left to this machine's user, but no more than `1 / RESERVED_PART` of all.
const RESERVED: u64 = 512;
const RESERVED_PART: u64 = 8;

/// The limits of all processes of a job together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobLimits {
    /// Memory in bytes, including the files in the job's own `/tmp`. All jobs of a daemon share it.
    pub memory: u64,
    /// The number of processes and threads.
    pub processes: u64,
    /// The size in bytes of all files that tests write, and of each one.
    pub disk: u64,
    /// The bytes that must stay free on the disk of the workspace; at most a twentieth of that disk.
    pub free_disk: u64,
    /// The time from the start of the job process to the end of the job.
    pub time: Duration,
    /// The cgroup below which each job gets its own. Without it, memory is measured five times a second.
    pub cgroups: Option<Cgroup>,
    /// The directory through which jobs without a cgroup learn how much memory the others use.
    pub board: Option<OsString>,
}

impl JobLimits {
    /// Returns the defaults for a machine with this many slots: three quarters of its memory, 1024 processes and 128
    /// more per slot, 8 GiB of files, 1 GiB of free disk, six hours.
    pub fn for_slots(slots: u16) -> Self {
        let system = rustix::system::sysinfo();
        Self {
            memory: system.totalram * u64::from(system.mem_unit) / 4 * 3,
            processes: 1024 + 128 * u64::from(slots),
            disk: 8 << 30,
            free_disk: 1 << 30,
            time: Duration::from_secs(6 * 60 * 60),
            cgroups: None,
            board: None,
        }
    }

    /// Puts this process and its descendants behind the machine's own work, for processor time and for memory. Must
    /// precede the confinement, which makes /proc read-only. If the system refuses, tests run anyway.
    pub(crate) fn lower_priority() {
        const FILE: &str = "/proc/self/oom_score_adj";
        let _ = nice(NICE);
        let inherited: i32 = fs::read_to_string(FILE)
            .ok()
            .and_then(|text| text.trim().parse().ok())
            .unwrap_or(0);
        let _ = fs::write(FILE, (inherited.max(0) + OOM_SCORE).min(1000).to_string());
    }

    /// Sets the limits of setrlimit(2) for this process and its descendants. `own_users`: the job has its own user
    /// namespace, in which the kernel counts its processes apart from the user's others.
    ///
    /// # Errors
    /// The system refuses to lower a limit.
    pub(crate) fn impose(&self, slots: usize, own_users: bool) -> Result<(), ConfineError> {
        let others = if own_users {
            0
        } else {
            rustix::system::sysinfo().procs.into()
        };
        let of_user = getrlimit(Resource::Nproc).current.unwrap_or(u64::MAX);
        let spare = of_user - RESERVED.min(of_user / RESERVED_PART);
        let limits = [
            (Resource::Core, 0),
            (Resource::Fsize, self.disk),
            (
                Resource::Nofile,
                DESCRIPTORS.max(DESCRIPTORS_PER_SLOT * slots as u64),
            ),
            (
                Resource::Nproc,
                self.processes.saturating_add(others).min(spare),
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
            setrlimit(resource, limit).doing("set resource limits")?;
        }
        Ok(())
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
