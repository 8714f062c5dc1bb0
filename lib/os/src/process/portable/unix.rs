//! Generic Unix replacements for the Linux-specific APIs.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use flotilla_messages::LeaseId;
use rustix::process::Pid;

use crate::process::system::exit_watch::ExitWatch;
use crate::process::{HungCommand, HungProcess, HungThread, MemoryLimit, OrphanTracker, RunId};

/// Returns `None`: a thread has to wait for each process.
pub(crate) fn end_watch() -> Option<Box<dyn ExitWatch>> {
    None
}

/// Kills the process group of a slot if this process is killed.
///
/// The guard is a shell that reads each new group ID from a pipe, and an empty line once the group
/// has exited. The pipe closes when this process exits. macOS cannot atomically create a
/// close-on-exec pipe, so a pool's guards are started before its first test.
pub(crate) struct ProcessGroupGuard(Child);

impl ProcessGroupGuard {
    const SCRIPT: &str =
        r#"while read -r line; do group=$line; done; [ -z "$group" ] || kill -s KILL -- "-$group""#;

    pub(crate) fn start() -> io::Result<Self> {
        let shell = Command::new("/bin/sh")
            .args(["-c", Self::SCRIPT, "flotilla-guard"])
            .env_clear()
            .current_dir("/")
            // Signals sent to the runner's group must not kill its guards.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self(shell))
    }

    /// Tells the guard which group is currently running.
    pub(crate) fn watch(&self, group: Option<Pid>) {
        let line = group.map_or("\n".into(), |group| format!("{group}\n"));
        if let Some(mut pipe) = self.0.stdin.as_ref()
            && let Err(error) = pipe.write_all(line.as_bytes())
        {
            log::debug!("the guard of a slot is gone: {error}");
        }
    }
}

impl Drop for ProcessGroupGuard {
    fn drop(&mut self) {
        // Another process may hold a copy of the pipe, in which case the shell would not exit by
        // itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Leaves the name of this process as it is.
pub(crate) fn name_reaper() {}

/// Returns true: the [guards](ProcessGroupGuard) have already killed every process of the run that can be
/// found.
pub(crate) fn end_all(_: &RunId) -> bool {
    true
}

/// Returns false: here, only their open pipes show that a group still has running processes.
pub(crate) fn is_group_running(_leader: Pid) -> bool {
    false
}

/// Returns the processes in the group of a leader, as `ps` describes them.
pub(crate) fn hung_processes(leader: Pid) -> Vec<HungProcess> {
    let columns = [
        "-A", "-o", "pgid=", "-o", "pid=", "-o", "stat=", "-o", "comm=",
    ];
    let listed = Command::new("/bin/ps").args(columns).output();
    let Ok(listed) = listed.inspect_err(|error| log::debug!("cannot run ps: {error}")) else {
        return Vec::new();
    };
    let group = leader.to_string();
    let member = |line: &str| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| *word == group)?;
        let pid = words.next()?.parse().ok()?;
        let state = match words.next()?.chars().next()? {
            'R' => "running",
            'T' => "stopped",
            'Z' => "zombie",
            _ => "sleeping",
        };
        let name = words.collect::<Vec<_>>().join(" ");
        let thread = HungThread {
            id: pid,
            name: name.clone(),
            state: state.into(),
        };
        Some(HungProcess {
            pid,
            depth: 0,
            name,
            threads: vec![thread],
        })
    };
    let text = String::from_utf8_lossy(&listed.stdout);
    text.lines()
        .filter_map(member)
        .take(HungCommand::MAX_PROCESSES)
        .collect()
}

/// Gives this user full access to a directory and all its subdirectories.
pub(super) fn restore_permissions(dir: &Path) -> io::Result<()> {
    let mut pending = vec![dir.to_owned()];
    while let Some(dir) = pending.pop() {
        // Some mounts refuse chmod. If the mode is in the way, the removal reports that.
        let _ = fs::set_permissions(&dir, Permissions::from_mode(0o700));
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                pending.push(entry.path());
            }
        }
    }
    Ok(())
}

/// Does nothing, since only Linux has a memory limit.
#[derive(Default)]
pub(crate) struct MemoryWatch {}

impl MemoryWatch {
    pub(crate) fn check(
        &mut self,
        _: Pid,
        _: Option<(&OrphanTracker, LeaseId)>,
        _: Option<MemoryLimit>,
    ) -> Option<u64> {
        None
    }
}
