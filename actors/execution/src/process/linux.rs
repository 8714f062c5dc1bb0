//! Detects the end of the leader by a pidfd (Linux 5.3): no thread, no signal handler, no race with pid reuse.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use flotilla_os::is_ignored;
use rustix::process::{Pid, PidfdFlags, getpid, pidfd_open};
use signal_hook::consts::SIGCHLD;

use super::end_watch::EndWatch;

/// A watch of one child at a time, by its pidfd.
pub(super) struct Pidfd(Option<OwnedFd>);

impl Pidfd {
    /// Returns `None` if the kernel, or a sandbox around this process, does not support pidfds.
    pub(super) fn if_supported() -> Option<Self> {
        pidfd_open(getpid(), PidfdFlags::empty())
            .ok()
            .map(|_| Self(None))
    }
}

impl EndWatch for Pidfd {
    fn arm(&mut self, child: Pid) -> io::Result<()> {
        self.0 = Some(pidfd_open(child, PidfdFlags::empty())?);
        Ok(())
    }

    fn descriptor(&self) -> io::Result<BorrowedFd<'_>> {
        self.0
            .as_ref()
            .map(AsFd::as_fd)
            .ok_or_else(|| io::Error::other("no child is being watched"))
    }

    fn disarm(&mut self) -> io::Result<()> {
        self.0 = None;
        Ok(())
    }
}

/// Makes sure that this process learns how its children end.
///
/// It may have inherited an ignored SIGCHLD from its parent: the kernel then reaps children by itself. Any handler
/// prevents that. A handler is installed only in this case, since it interrupts system calls whenever a child ends.
///
/// # Errors
/// The handler cannot be installed.
pub fn keep_child_status() -> io::Result<()> {
    if is_ignored(SIGCHLD) {
        signal_hook::flag::register(SIGCHLD, Arc::new(AtomicBool::new(false)))?;
    }
    Ok(())
}
