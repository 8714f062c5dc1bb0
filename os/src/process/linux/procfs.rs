//! The parts of /proc that are needed to find processes.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

use crate::process::marker::{self, Mark};

/// Looks for the run with this needle in a process's environment. A process whose environment may not be read is
/// foreign; one that no longer has an environment is unknown.
pub(crate) fn mark(pid: Pid, needle: &[u8]) -> Mark {
    match read_environment(pid) {
        Ok(block) if block.is_empty() && has_empty_environment(pid) => Mark::Foreign,
        Ok(block) => marker::find(&block, needle),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Mark::Foreign,
        Err(_) => Mark::Unknown,
    }
}

/// Reads the whole environment of a process. Returns nothing if the process executes another program
/// or ends meanwhile.
fn read_environment(pid: Pid) -> io::Result<Vec<u8>> {
    let mut environ = File::open(format!("/proc/{pid}/environ"))?;
    let mut block = Vec::new();
    environ.read_to_end(&mut block)?;
    // The file belongs to the program that ran when it was opened, and is empty once that is gone.
    // Such an early end looks like the true one, so only a second look tells that a part is missing.
    if environ.read_at(&mut [0], 0)? == 0 {
        block.clear();
    }
    Ok(block)
}

/// The content of /proc/PID/stat; empty if the process has ended.
struct Stat(Vec<u8>);

impl Stat {
    fn read(pid: Pid) -> Self {
        Self(fs::read(format!("/proc/{pid}/stat")).unwrap_or_default())
    }

    /// Returns a field by its number in proc_pid_stat(5), from 3 on. Field 2, the name, may have blanks and brackets.
    fn field(&self, number: usize) -> Option<&[u8]> {
        let after_name = self.0.rsplit(|byte| *byte == b')').next()?;
        after_name.split(|byte| *byte == b' ').nth(number - 2)
    }
}

/// Whether a process runs a program that was started without any variable. In the middle of an exec, the environment
/// seems empty too, but the program has no code yet (proc_pid_stat(5): endcode, env_start and env_end).
fn has_empty_environment(pid: Pid) -> bool {
    let stat = Stat::read(pid);
    stat.field(27).is_some_and(|end| end != b"0") && stat.field(50) == stat.field(51)
}

/// Whether a process is in the group of `leader`. getpgid(2) will not do for any process: it answers 0 for the kernel's
/// threads, which rustix takes for impossible.
pub(crate) fn is_in_group(pid: Pid, leader: Pid) -> bool {
    // Field 5 is the group.
    Stat::read(pid).field(5) == Some(leader.to_string().as_bytes())
}

/// Returns all processes.
pub(crate) fn processes() -> io::Result<impl Iterator<Item = Pid>> {
    let entries = fs::read_dir("/proc")?;
    Ok(entries.filter_map(|entry| Pid::from_raw(entry.ok()?.file_name().to_str()?.parse().ok()?)))
}

/// Sends SIGKILL if `still` holds for the process after a pidfd was opened: before that, its number may have been
/// reused.
pub(crate) fn kill(pid: Pid, still: impl Fn(Pid) -> bool) {
    match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(held) if still(pid) => {
            let _ = pidfd_send_signal(&held, Signal::KILL);
        }
        Err(Errno::NOSYS | Errno::PERM | Errno::MFILE | Errno::NFILE) if still(pid) => {
            let _ = kill_process(pid, Signal::KILL);
        }
        _ => {}
    }
}
