//! The protocol of fork servers, which run each test in a fork of a process whose engine is already
//! initialized, and the built-in shell's server. [Other engines](super::paused_engine) get a server
//! from a preloaded library.
//!
//! ```text
//!  slot                              server
//!    | ---- length, arguments ------->   reaps the last fork, prepares, forks
//!    | <--- process id                   the fork leads a process group
//!    | <--- wait status                  the fork stays a zombie, so its PID is safe to signal
//! ```
//!
//! Numbers are four bytes, and each argument is NUL-terminated. The built-in shell gets its command
//! line, and a paused engine its marker. Forks write to the server's pipes, so a server must not be
//! used again if a process of its last fork may have outlived it.

use std::ffi::OsString;
use std::fs;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;

use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, getpid, getppid, setpgid, waitid};

use super::exit_watch::ExitWatch;
use super::persistent::PersistentProcess;
use super::preparation::set_parent_death_signal;
use super::spawn::reap;

/// The server side of the protocol. The process must be single-threaded.
pub struct ForkServer {
    socket: UnixStream,
    last: Option<Pid>,
}

impl ForkServer {
    /// Takes the socket from standard input, which is then redirected to `/dev/null`.
    ///
    /// # Errors
    /// Fails if the process is out of file descriptors.
    pub fn new() -> io::Result<Self> {
        let socket = io::stdin().as_fd().try_clone_to_owned()?.into();
        rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
        Ok(Self { socket, last: None })
    }

    /// Waits for the arguments of the next test, then reaps the previous fork.
    ///
    /// # Errors
    /// The slot has disconnected.
    pub fn wait_for_request(&mut self) -> io::Result<Vec<OsString>> {
        let mut bytes =
            vec![0; usize::try_from(read_i32(&self.socket)?).map_err(io::Error::other)?];
        self.socket.read_exact(&mut bytes)?;
        self.last.take().map(reap).transpose()?;
        let words = bytes.split_inclusive(|byte| *byte == 0);
        Ok(words
            .map(|word| OsString::from_vec(word[..word.len() - 1].to_vec()))
            .collect())
    }

    /// Exits a fork, whose output must already be flushed. Skips exit handlers, which would only
    /// touch pages needlessly.
    pub fn end_fork(code: u8) -> ! {
        signal_hook::low_level::exit(code.into())
    }

    /// Forks. Returns `None` in the fork. In the server, waits for the fork to exit and returns
    /// `self`.
    ///
    /// # Errors
    /// This process is multi-threaded, the fork fails, or the slot has disconnected. In the fork:
    /// the server has exited.
    pub fn fork(mut self) -> io::Result<Option<Self>> {
        let server = getpid();
        let Some(child) = fork()? else {
            // Die with the server: if it is killed before sending this PID, the slot cannot kill
            // this process.
            let _ = set_parent_death_signal(Signal::KILL);
            if getppid() != Some(server) {
                return Err(io::Error::other("the server has ended"));
            }
            // Parent and child both set the group, because either may run first.
            let _ = setpgid(None, None);
            return Ok(None);
        };
        // Ignore an error, which means that the fork has already exited.
        let _ = setpgid(Some(child), Some(child));
        self.socket.write_all(&child.as_raw_pid().to_ne_bytes())?;
        let ended = retry_on_intr(|| {
            waitid(
                WaitId::Pid(child),
                WaitIdOptions::EXITED | WaitIdOptions::NOWAIT,
            )
        })?;
        let status = ended.and_then(|info| {
            info.exit_status()
                .map(|code| code << 8)
                .or(info.terminating_signal())
        });
        self.socket
            .write_all(&status.ok_or(io::ErrorKind::InvalidData)?.to_ne_bytes())?;
        self.last = Some(child);
        Ok(Some(self))
    }
}

pub(super) fn read_i32(mut socket: &UnixStream) -> io::Result<i32> {
    let mut bytes = [0; 4];
    socket
        .read_exact(&mut bytes)
        .map(|()| i32::from_ne_bytes(bytes))
}

impl PersistentProcess {
    /// Asks the server to fork. No argument may contain NUL. Errors carry no OS error code, so that
    /// they are not retried.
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
            .and_then(|()| read_i32(&self.socket))
            .map_err(io::Error::other)?;
        // Reject PID 1, because signalling process group 1 would signal every process.
        Some(raw)
            .filter(|raw| *raw > 1)
            .and_then(Pid::from_raw)
            .ok_or(io::ErrorKind::InvalidData.into())
    }

    pub(super) fn read_fork_status(&self) -> io::Result<ExitStatus> {
        read_i32(&self.socket).map(ExitStatus::from_raw)
    }
}

/// Watches for a fork's exit through its server's socket.
pub(super) struct ForkExitWatch<'a>(pub &'a PersistentProcess);

impl ExitWatch for ForkExitWatch<'_> {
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

/// Whether the process with this directory in `/proc` has only one thread.
pub(super) fn is_single_threaded(dir: &Path) -> io::Result<bool> {
    // The link count is two plus the number of threads. Unlike a listing, it is read atomically.
    Ok(fs::metadata(dir.join("task"))?.nlink() == 3)
}

/// Forks this process; the child may run arbitrary code. Returns the child's PID in the parent, and
/// `None` in the child.
///
/// # Errors
/// The fork fails, or this process may have other threads. The child would lack those threads, and
/// would find their locks held and their data half-updated. The thread count is only available on
/// Linux with `/proc`.
fn fork() -> io::Result<Option<Pid>> {
    if !is_single_threaded("/proc/self".as_ref())? {
        return Err(io::Error::other(
            "a process with several threads cannot fork",
        ));
    }
    // SAFETY: This is the only thread, and no other can have started since the check, because only
    // this one could have started it. So the child is a complete copy of the process.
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
