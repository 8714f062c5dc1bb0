//! How a worker learns that the leader has ended.

use std::io;
use std::os::fd::BorrowedFd;

use rustix::process::Pid;

/// A watch for the end of a leader: a descriptor that becomes readable.
pub(super) trait EndWatch: Send {
    /// Begins to watch a child that has not been waited for; one child at a time.
    fn arm(&mut self, child: Pid) -> io::Result<()>;

    /// Returns the descriptor. It is readable once the armed child has ended, and the child is still a zombie then.
    fn descriptor(&self) -> io::Result<BorrowedFd<'_>>;

    /// Resets the watch after the descriptor was readable. A watch that was armed and not disarmed must not be used
    /// again.
    fn disarm(&mut self) -> io::Result<()>;
}
