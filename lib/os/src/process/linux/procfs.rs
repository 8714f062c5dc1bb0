//! The parts of /proc that are needed to find processes.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

use crate::linux::procfs::ProcStat;
use crate::process::marker::{self, MarkerMatch};

/// Searches a process's environment for `needle`, the run's marker prefix. Returns `Foreign` if
/// reading the environment is not permitted, and `Unknown` if the process no longer has one.
pub(crate) fn read_mark(pid: Pid, needle: &[u8]) -> MarkerMatch {
    match read_environment(pid) {
        Ok(block) if block.is_empty() && has_empty_environment(pid) => MarkerMatch::Foreign,
        Ok(block) => marker::find(&block, needle),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => MarkerMatch::Foreign,
        Err(_) => MarkerMatch::Unknown,
    }
}

/// Reads a process's whole environment. The result is empty if the process execs or exits during
/// the read.
fn read_environment(pid: Pid) -> io::Result<Vec<u8>> {
    let mut environ = File::open(format!("/proc/{pid}/environ"))?;
    let mut block = Vec::new();
    environ.read_to_end(&mut block)?;
    // The file is tied to the program that was running when it was opened, and reads as empty once
    // that is gone. Such a premature EOF looks like a real one, so read again to detect it.
    if environ.read_at(&mut [0], 0)? == 0 {
        block.clear();
    }
    Ok(block)
}

/// Whether a process was started with an empty environment. The environment also appears empty in
/// the middle of an exec, but then the program has no code yet (proc_pid_stat(5): endcode,
/// env_start and env_end).
fn has_empty_environment(pid: Pid) -> bool {
    let stat = ProcStat::read(pid);
    stat.field(27).is_some_and(|end| end != b"0") && stat.field(50) == stat.field(51)
}

/// Whether a process is in the group of `leader`. getpgid(2) cannot be used on arbitrary processes:
/// it returns 0 for kernel threads, which rustix assumes to be impossible.
pub(crate) fn is_in_group(pid: Pid, leader: Pid) -> bool {
    // Field 5 is the group.
    ProcStat::read(pid).field(5) == Some(leader.to_string().as_bytes())
}

/// Whether any process in the group of `leader` has yet to exit. Signal 0 cannot tell, because it
/// also reaches zombies, such as a leader that has not been reaped.
pub(crate) fn is_group_running(leader: Pid) -> bool {
    // Field 3 is the state.
    let is_running = |pid| {
        ProcStat::read(pid)
            .field(3)
            .is_some_and(|state| state != b"Z")
    };
    processes().is_ok_and(|mut all| all.any(|pid| is_in_group(pid, leader) && is_running(pid)))
}

/// Returns all processes.
pub(crate) fn processes() -> io::Result<impl Iterator<Item = Pid>> {
    let entries = fs::read_dir("/proc")?;
    Ok(entries.filter_map(|entry| Pid::from_raw(entry.ok()?.file_name().to_str()?.parse().ok()?)))
}

/// Sends SIGKILL if `is_target` holds for the process once a pidfd is open. The recheck is
/// needed because the PID may have been reused before then.
pub(crate) fn kill(pid: Pid, is_target: impl Fn(Pid) -> bool) {
    match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(held) if is_target(pid) => {
            let _ = pidfd_send_signal(&held, Signal::KILL);
        }
        Err(Errno::NOSYS | Errno::PERM | Errno::MFILE | Errno::NFILE) if is_target(pid) => {
            let _ = kill_process(pid, Signal::KILL);
        }
        _ => {}
    }
}
