//! Starts a process without std, where that is cheaper.
//!
//! Before its exec, the child of glibc's `posix_spawn` reads and then sets the action of each signal: 120 system calls,
//! a seventh of the cost of a short test. If it is told to reset all signals, it does not read them. std cannot ask for that;
//! nix can, but cannot set the child's directory. So only a job process uses this: it works in the tree's root already.

use std::ffi::{CString, OsStr};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};

use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::SigSet;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitOptions, waitpid};

/// Starts the program of `command` with its arguments and no variables but its own, in the current directory and in a
/// new process group. `streams` become its descriptors 0, 1 and 2, and must be none of these here.
pub(super) fn in_place(
    command: &Command,
    arg0: &OsStr,
    streams: [BorrowedFd<'_>; 3],
) -> io::Result<Pid> {
    let args = std::iter::once(arg0)
        .chain(command.get_args())
        .map(|arg| CString::new(arg.as_encoded_bytes()));
    let env = command.get_envs().filter_map(|(name, value)| {
        Some(CString::new(
            [name.as_encoded_bytes(), b"=", value?.as_encoded_bytes()].concat(),
        ))
    });
    let args = args.collect::<Result<Vec<_>, _>>()?;
    let env = env.collect::<Result<Vec<_>, _>>()?;
    let mut actions = PosixSpawnFileActions::init()?;
    for (number, stream) in (0..).zip(streams) {
        actions.add_dup2(stream.as_raw_fd(), number)?;
    }
    let mut attributes = PosixSpawnAttr::init()?;
    attributes.set_sigdefault(&SigSet::all())?;
    attributes.set_flags(
        PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF | PosixSpawnFlags::POSIX_SPAWN_SETPGROUP,
    )?;
    let child = posix_spawn(command.get_program(), &actions, &attributes, &args, &env)?;
    Pid::from_raw(child.as_raw()).ok_or_else(|| io::Error::other("the process has no number"))
}

/// Waits for the end of a child, however it was started.
pub(super) fn reap(child: Pid) -> io::Result<ExitStatus> {
    let ended = retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()))?;
    let (_, status) = ended.ok_or_else(|| io::Error::other("the process has not ended"))?;
    Ok(ExitStatus::from_raw(status.as_raw()))
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn a_process_gets_its_name_its_variables_and_a_group_of_its_own() {
        let mut command = Command::new("/bin/sh");
        let script = "read -r _ _ _ _ group _ </proc/$$/stat; echo $0 $A$HOME $((group - $$)); echo no >&2; exit 3";
        command.args(["-c", script]).env("A", "1");
        let null = File::open("/dev/null").unwrap();
        let (out, end) = io::pipe().unwrap();
        let streams = [null.as_fd(), end.as_fd(), null.as_fd()];
        let child = in_place(&command, "sh".as_ref(), streams).unwrap();
        let missing = in_place(&Command::new("/nowhere"), "sh".as_ref(), streams).unwrap_err();
        drop(end);
        assert_eq!(io::read_to_string(out).unwrap(), "sh 1 0\n");
        assert_eq!(
            (reap(child).unwrap().code(), missing.kind()),
            (Some(3), io::ErrorKind::NotFound)
        );
    }
}
