//! fork(2), for a process with one thread.

use std::os::unix::fs::MetadataExt;
use std::{fs, io};

/// The process in which [`fork`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forked {
    /// The one that called it. The number is the process id of the child.
    Parent(i32),
    /// The new one.
    Child,
}

/// Makes a copy of this process, which may go on to run any code.
///
/// # Errors
/// The system cannot fork, or this process may have other threads. The child would lack them, and would find their
/// locks held and their data half changed. Only Linux with `/proc` tells the number of threads.
pub fn fork() -> io::Result<Forked> {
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
        0 => Ok(Forked::Child),
        child => Ok(Forked::Parent(child)),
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
