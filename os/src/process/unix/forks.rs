//! The fork server of the built-in shell: a test is a fork of a process whose engine is ready.
//!
//! ```text
//!  worker                              server
//!    | ---- length, arguments ------->   reaps the last fork, prepares, forks
//!    | <--- process id                   the fork leads a process group
//!    | <--- wait status                  the fork stays a zombie, so its number is safe to signal
//! ```
//!
//! Numbers have four bytes, and each argument ends with NUL. Forks write to the server's pipes: the shell cannot start
//! processes, so nothing else has these open.

use std::ffi::OsString;
use std::fs;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, getpid, getppid, setpgid, waitid};

use super::end_watch::EndWatch;
use super::persistent::PersistentProcess;
use super::preparation::follow_parent;
use super::spawn::reap;

/// The server's end. The process must have only one thread.
pub struct ForkServer {
    socket: UnixStream,
    last: Option<Pid>,
}

impl ForkServer {
    /// Takes the socket from standard input, which then is `/dev/null`.
    ///
    /// # Errors
    /// No descriptor is left.
    pub fn new() -> io::Result<Self> {
        let socket = io::stdin().as_fd().try_clone_to_owned()?.into();
        rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
        Ok(Self { socket, last: None })
    }

    /// Waits for the arguments of the next test.
    ///
    /// # Errors
    /// The worker has left.
    pub fn request(&mut self) -> io::Result<Vec<OsString>> {
        let mut bytes = vec![0; usize::try_from(number(&self.socket)?).map_err(io::Error::other)?];
        self.socket.read_exact(&mut bytes)?;
        self.last.take().map(reap).transpose()?;
        let words = bytes.split_inclusive(|byte| *byte == 0);
        Ok(words
            .map(|word| OsString::from_vec(word[..word.len() - 1].to_vec()))
            .collect())
    }

    /// Ends a fork, whose output must be flushed. Handlers for the exit would only touch pages.
    pub fn end_fork(code: u8) -> ! {
        signal_hook::low_level::exit(code.into())
    }

    /// Forks. Returns `None` in the fork, and itself in the server once the fork has ended.
    ///
    /// # Errors
    /// This process has threads, the system cannot fork, or the worker has left. In the fork: the server has ended.
    pub fn fork(mut self) -> io::Result<Option<Self>> {
        let server = getpid();
        let Some(child) = fork()? else {
            // If the server is killed before it has sent this process's id, the worker cannot end this process.
            let _ = follow_parent(Signal::KILL);
            if getppid() != Some(server) {
                return Err(io::Error::other("the server has ended"));
            }
            // Both do it: either may go on first.
            let _ = setpgid(None, None);
            return Ok(None);
        };
        // This fails if the fork has ended already.
        let _ = setpgid(Some(child), Some(child));
        self.socket.write_all(&child.as_raw_pid().to_ne_bytes())?;
        let ended = retry_on_intr(|| {
            waitid(
                WaitId::Pid(child),
                WaitIdOptions::EXITED | WaitIdOptions::NOWAIT,
            )
        })?;
        let status = ended.and_then(|it| {
            it.exit_status()
                .map(|code| code << 8)
                .or(it.terminating_signal())
        });
        self.socket
            .write_all(&status.ok_or(io::ErrorKind::InvalidData)?.to_ne_bytes())?;
        self.last = Some(child);
        Ok(Some(self))
    }
}

fn number(mut socket: &UnixStream) -> io::Result<i32> {
    let mut bytes = [0; 4];
    socket
        .read_exact(&mut bytes)
        .map(|()| i32::from_ne_bytes(bytes))
}

impl PersistentProcess {
    /// Has the server fork. No argument may contain NUL. An error has no code of the system: it must not be retried.
    pub(super) fn fork(&self, args: &[OsString]) -> io::Result<Pid> {
        let words: Vec<u8> = args
            .iter()
            .flat_map(|arg| arg.as_encoded_bytes().iter().chain(&[0]))
            .copied()
            .collect();
        let length = i32::try_from(words.len())
            .map_err(io::Error::other)?
            .to_ne_bytes();
        let asked = (&self.socket).write_all(&[&length[..], &words].concat());
        let raw = asked
            .and_then(|()| number(&self.socket))
            .map_err(io::Error::other)?;
        // To signal the group 1 would be to signal all processes.
        Some(raw)
            .filter(|raw| *raw > 1)
            .and_then(Pid::from_raw)
            .ok_or(io::ErrorKind::InvalidData.into())
    }

    pub(super) fn status_of_fork(&self) -> io::Result<ExitStatus> {
        number(&self.socket).map(ExitStatus::from_raw)
    }
}

/// Learns of the end of a fork from its server.
pub(super) struct ForkEnd<'a>(pub &'a PersistentProcess);

impl EndWatch for ForkEnd<'_> {
    fn arm(&mut self, _: Pid) -> io::Result<()> {
        Ok(())
    }

    fn descriptor(&self) -> io::Result<BorrowedFd<'_>> {
        Ok(self.0.socket.as_fd())
    }

    fn disarm(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Makes a copy of this process, which may go on to run any code. Returns the child's id in the parent, and `None`
/// in the child.
///
/// # Errors
/// The system cannot fork, or this process may have other threads. The child would lack them, and would find their
/// locks held and their data half changed. Only Linux with `/proc` tells the number of threads.
fn fork() -> io::Result<Option<Pid>> {
    // The directory has two links of its own, and one for each thread. Unlike a listing, that is read in one step.
    if fs::metadata("/proc/self/task")?.nlink() != 3 {
        return Err(io::Error::other(
            "a process with several threads cannot fork",
        ));
    }
    // SAFETY: This is the only thread, and no other can have begun since the check, because only this one could have
    // started it. So the child is a whole copy of the process.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        child => Ok(Pid::from_raw(child)),
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_threads_does_not_fork() {
        let forked = std::thread::spawn(fork).join().unwrap();
        assert_eq!(
            forked.unwrap_err().to_string(),
            "a process with several threads cannot fork"
        );
    }
}
