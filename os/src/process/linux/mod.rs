//! What makes the control of processes exact and cheap on Linux: pidfds, `/proc`, a subreaper and abstract sockets.

mod hang;
mod orphans;
mod procfs;

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};
use std::{io, thread};

use rustix::process::{Pid, PidfdFlags, getpid, pidfd_open};

pub(super) use self::hang::hung_processes;
pub use self::orphans::Orphans;
use super::marker::{Mark, RunId};
use super::system::end_watch::EndWatch;
pub(super) use crate::linux::trash::remove_tree;

/// Whether the built-in shell can be a [fork server](super::ForkServer).
pub const HAS_FORK_SERVER: bool = true;
/// Whether the memory use of a process can be read while it runs.
pub(super) const HAS_METER: bool = true;

/// The reaper's name for `ps` and `killall`. It differs from the runner's name: otherwise `killall` would kill both.
const NAME: &std::ffi::CStr = c"flotilla-reaper";

/// How long the reaper keeps trying if processes do not die.
const BOUND: Duration = Duration::from_secs(10);

/// The pauses before the passes in a row that must find nothing. One pass is not enough: a process in the middle of an
/// exec has no environment for a moment.
const CLEAN: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(5),
    Duration::from_millis(20),
];

/// Returns a watch by pidfds; `None` if the kernel, or a sandbox around this process, does not support them.
pub(super) fn end_watch() -> Option<Box<dyn EndWatch>> {
    pidfd_open(getpid(), PidfdFlags::empty()).ok()?;
    Some(Box::new(Pidfd(None)))
}

/// A watch of one child at a time, by its pidfd.
struct Pidfd(Option<OwnedFd>);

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

/// Guards nothing: the reaper finds the processes of a run by itself.
pub(super) struct GroupGuard;

impl GroupGuard {
    pub(super) fn start() -> io::Result<Self> {
        Ok(Self)
    }

    pub(super) fn watch(&self, _group: Option<Pid>) {}
}

/// Gives this process the name of a reaper.
pub(super) fn name_reaper() {
    let _ = rustix::thread::set_name(NAME);
}

/// Kills every process of the run until no more are found. Returns whether that succeeded.
pub(super) fn end_all(run: &RunId) -> bool {
    let needle = run.needle();
    let own = getpid();
    let begun = Instant::now();
    let marked = |pid| matches!(procfs::mark(pid, &needle), Mark::Of(_));
    let mut clean = 0;
    while let Some(pause) = CLEAN.get(clean) {
        if begun.elapsed() > BOUND {
            return false;
        }
        thread::sleep(*pause);
        let Ok(processes) = procfs::processes() else {
            return false;
        };
        let found = processes.filter(|&pid| pid != own && marked(pid));
        let killed = found.map(|pid| procfs::kill(pid, marked)).count();
        clean = if killed == 0 { clean + 1 } else { 0 };
        if killed > 0 {
            // Killed processes need a moment to die.
            thread::sleep(Duration::from_millis(1));
        }
    }
    true
}

/// The name of an abstract socket. Like a port, it belongs to the network namespace, is shared by all users, and is free
/// again when its process dies.
pub(super) type NamedLock = UnixDatagram;

/// Takes the lock with this name; `None` if somebody has it.
pub(super) fn try_lock(name: &str) -> io::Result<Option<NamedLock>> {
    match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("flotilla/{name}"))?) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        bound => bound.map(Some),
    }
}

/// Returns how the user can find out who has the lock with this name.
pub(super) fn lock_hint(name: &str) -> String {
    format!("`ss -xap` shows @flotilla/{name}")
}
