//! Detects the end of the leader by a thread that waits, for systems without pidfds. One thread per worker, not per
//! process.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;

use rustix::io::Errno;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use super::end_watch::EndWatch;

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
        while matches!(waitid(WaitId::Pid(child), until_ended), Err(Errno::INTR)) {}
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
