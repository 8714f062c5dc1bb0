//! How a worker learns that its process has ended.
//!
//! A pidfd (Linux 5.3) needs no thread and no signal handler, and has no race with the reuse of
//! process numbers. Where there are no pidfds, each worker has a thread that waits.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use signal_hook::consts::SIGCHLD;

use crate::interrupts::is_ignored;
use crate::process::backend;

/// A watch for the end of a leader: a descriptor that becomes readable.
pub(crate) trait EndWatch: Send {
    /// Begins to watch a child that has not been waited for; one child at a time.
    fn arm(&mut self, child: Pid) -> io::Result<()>;

    /// Returns the descriptor. It is readable once the armed child has ended, and the child is still a zombie then.
    fn descriptor(&self) -> io::Result<BorrowedFd<'_>>;

    /// Resets the watch after the descriptor was readable. A watch that was armed and not disarmed must not be used
    /// again.
    fn disarm(&mut self) -> io::Result<()>;
}

/// Creates the best watch that this system supports.
pub(super) fn best_watch() -> io::Result<Box<dyn EndWatch>> {
    if let Some(watch) = backend::end_watch() {
        return Ok(watch);
    }
    Ok(Box::new(WaitThread::start()?))
}

/// Makes sure that this process learns how its children end.
///
/// This process may have inherited an ignored SIGCHLD from its parent: the kernel then reaps children by itself. Any handler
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

/// A watch of one child at a time: the thread waits for it without reaping it, then writes a byte into a pipe.
pub(super) struct WaitThread {
    children: Sender<Pid>,
    ended: PipeReader,
}

impl WaitThread {
    /// Starts the thread; it ends when the watch is dropped and its last child has ended.
    pub(super) fn start() -> io::Result<Self> {
        let (ended, notify) = io::pipe()?;
        let (children, awaited) = mpsc::channel();
        thread::Builder::new()
            .name("wait".into())
            .spawn(move || wait_for(&awaited, notify))?;
        Ok(Self { children, ended })
    }
}

/// Runs the thread. A child that cannot be waited for counts as ended: reaping it then reports the error.
fn wait_for(awaited: &Receiver<Pid>, mut notify: PipeWriter) {
    while let Ok(child) = awaited.recv() {
        let until_ended = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        loop {
            match waitid(WaitId::Pid(child), until_ended) {
                Err(Errno::INTR) => {}
                // macOS also reports a child that is stopped, again and again (Go's issue 19314).
                Ok(Some(status)) if status.stopped() => thread::sleep(Duration::from_millis(10)),
                _ => break,
            }
        }
        if notify.write_all(&[0]).is_err() {
            return;
        }
    }
}

impl EndWatch for WaitThread {
    fn arm(&mut self, child: Pid) -> io::Result<()> {
        self.children
            .send(child)
            .map_err(|_| io::Error::other("the thread that waits for processes is gone"))
    }

    fn descriptor(&self) -> io::Result<BorrowedFd<'_>> {
        Ok(self.ended.as_fd())
    }

    fn disarm(&mut self) -> io::Result<()> {
        self.ended.read_exact(&mut [0])
    }
}
