//! Enforces limits with cgroup v2 (Linux, Documentation/admin-guide/cgroup-v2.rst).
//!
//! ```text
//! peerd.service/daemon       the daemon and its supervisors: a cgroup that limits its children may have no processes
//! peerd.service/jobs         limits the memory of all jobs together
//! peerd.service/jobs/job-ID  a job process and its tests
//! ```

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The controllers that jobs need.
const CONTROLLERS: [&str; 2] = ["memory", "pids"];

/// The directory of a cgroup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cgroup(PathBuf);

/// Prepares this process's cgroup for jobs, and moves the process to a child of it.
///
/// # Errors
/// The cgroup lacks a controller, contains other processes, or is not writable. systemd's
/// `Delegate=yes` provides a suitable one.
pub fn set_up_jobs_cgroup() -> io::Result<Cgroup> {
    let membership = fs::read_to_string("/proc/self/cgroup")?;
    Cgroup::take_over(Path::new("/sys/fs/cgroup"), &membership, std::process::id())
}

impl Cgroup {
    fn take_over(mount: &Path, membership: &str, pid: u32) -> io::Result<Self> {
        let path = membership
            .lines()
            .find_map(|line| line.strip_prefix("0::/"));
        let own = Self(mount.join(path.ok_or_else(|| io::Error::other("there is no cgroup v2"))?));
        let controllers = own.read("cgroup.controllers").unwrap_or_default();
        if !CONTROLLERS
            .iter()
            .all(|needed| controllers.split_whitespace().any(|has| has == *needed))
        {
            return Err(io::Error::other(
                "the controllers for memory and processes are not delegated",
            ));
        }
        if own.read("cgroup.procs")?.trim() != pid.to_string() {
            return Err(io::Error::other("the cgroup has other processes"));
        }
        let daemon = Self(own.0.join("daemon"));
        fs::create_dir_all(&daemon.0)?;
        daemon.join()?;
        let jobs = Self(own.0.join("jobs"));
        fs::create_dir_all(&jobs.0)?;
        for parent in [&own, &jobs] {
            parent.write(
                "cgroup.subtree_control",
                &CONTROLLERS.map(|name| format!("+{name}")).join(" "),
            )?;
        }
        Ok(jobs)
    }

    /// Returns the cgroup of a job, without creating it.
    pub(crate) fn for_job(&self, id: impl std::fmt::Display) -> Self {
        Self(self.0.join(format!("job-{id}")))
    }

    /// Creates the cgroup with these limits, and sets the limit that all jobs share slightly above
    /// `memory` bytes. If either memory limit is exceeded, the kernel kills every process of one
    /// job.
    pub(crate) fn create(&self, memory: u64, processes: u64) -> io::Result<()> {
        fs::create_dir(&self.0)?;
        // The error is ignored because the file is missing if the kernel has no swap support.
        let _ = self.write("memory.swap.max", "0");
        self.write("memory.max", &memory.to_string())?;
        // The shared limit is slightly higher, so that a job that is too large by itself hits its
        // own limit first.
        self.write("../memory.max", &(memory + memory / 32).to_string())?;
        self.write("memory.oom.group", "1")?;
        self.write("pids.max", &processes.to_string())
    }

    /// Moves this process into the cgroup.
    pub(crate) fn join(&self) -> io::Result<()> {
        self.write("cgroup.procs", "0")
    }

    /// Whether the cgroup hit its own memory limit.
    pub(crate) fn ran_out_of_memory(&self) -> bool {
        self.has_event("memory.events", "oom ")
    }

    /// Whether its processes were killed because all jobs together ran out of memory.
    pub(crate) fn killed_by_shared_limit(&self) -> bool {
        self.has_event("memory.events", "oom_kill ")
            && self.has_event("../memory.events.local", "oom ")
    }

    fn has_event(&self, file: &str, event: &str) -> bool {
        let events = self.read(file).unwrap_or_default();
        events
            .lines()
            .any(|line| line.strip_prefix(event).is_some_and(|count| count != "0"))
    }

    /// Removes the cgroup, if it exists and has no processes.
    pub(crate) fn remove(&self) {
        let _ = fs::remove_dir(&self.0);
    }

    fn read(&self, file: &str) -> io::Result<String> {
        fs::read_to_string(self.0.join(file))
    }

    fn write(&self, file: &str, value: &str) -> io::Result<()> {
        fs::write(self.0.join(file), value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tries to take over a made-up cgroup as process 7.
    fn taken(mount: &Path, controllers: &str, processes: &str) -> io::Result<Cgroup> {
        let own = Cgroup(mount.join("system.slice/peerd.service"));
        fs::create_dir_all(&own.0).unwrap();
        own.write("cgroup.controllers", controllers).unwrap();
        own.write("cgroup.procs", processes).unwrap();
        Cgroup::take_over(mount, "1:cpu:/\n0::/system.slice/peerd.service\n", 7)
    }

    #[test]
    fn each_job_gets_a_cgroup_beside_the_daemons() {
        let mount = tempfile::tempdir().unwrap();
        let own = taken(mount.path(), "cpu memory pids\n", "7\n").unwrap();
        let job = own.for_job("a");
        job.create(1 << 20, 50).unwrap();
        job.join().unwrap();
        for (file, value) in [
            ("../daemon/cgroup.procs", "0"),
            ("../cgroup.subtree_control", "+memory +pids"),
            ("memory.max", "1081344"),
            ("cgroup.subtree_control", "+memory +pids"),
            ("job-a/memory.max", "1048576"),
            ("job-a/memory.oom.group", "1"),
            ("job-a/pids.max", "50"),
            ("job-a/cgroup.procs", "0"),
        ] {
            assert_eq!(own.read(file).unwrap(), value, "{file}");
        }
        job.write("memory.events", "max 9\noom 0\noom_kill 2\n")
            .unwrap();
        assert!(!job.ran_out_of_memory(), "it was the machine that ran out");
        job.write("memory.events", "max 9\noom 1\noom_kill 2\n")
            .unwrap();
        assert!(job.ran_out_of_memory());
        job.write("memory.events", "oom 0\noom_kill 2\n").unwrap();
        assert!(!job.killed_by_shared_limit());
        own.write("memory.events.local", "oom 1\n").unwrap();
        assert!(job.killed_by_shared_limit() && !job.ran_out_of_memory());
    }

    #[test]
    fn a_cgroup_that_is_shared_or_lacks_a_controller_is_left_alone() {
        for (controllers, processes, why) in [
            ("cpu pids\n", "7\n", "not delegated"),
            ("memory pids\n", "7\n8\n", "other processes"),
        ] {
            let mount = tempfile::tempdir().unwrap();
            let error = taken(mount.path(), controllers, processes).unwrap_err();
            assert!(error.to_string().contains(why), "{error}");
            assert!(
                !mount
                    .path()
                    .join("system.slice/peerd.service/daemon")
                    .exists()
            );
        }
    }
}
