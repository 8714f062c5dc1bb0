//! The Linux backend, which makes process control precise and cheap with pidfds, `/proc`, a
//! subreaper and abstract sockets.

mod hang;
mod memory;
mod orphans;
mod procfs;

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};
use std::{io, thread};

use rustix::process::{Pid, PidfdFlags, getpid, pidfd_open};

pub(super) use self::hang::hung_processes;
pub(super) use self::memory::MemoryWatch;
pub use self::memory::can_limit_memory;
pub use self::orphans::OrphanTracker;
pub(super) use self::procfs::is_group_running;
use super::marker::{MarkerMatch, RunId};
use super::system::exit_watch::ExitWatch;
pub(super) use crate::linux::trash::remove_tree;

/// Whether the built-in shell can be a [fork server](super::ForkServer).
pub const HAS_FORK_SERVER: bool = true;

/// The reaper's name for `ps` and `killall`. It differs from the runner's name: otherwise `killall`
/// would kill both.
const REAPER_NAME: &std::ffi::CStr = c"flotilla-reaper";

/// How long the reaper keeps trying if processes do not die.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before each of the consecutive scans that must find nothing. One scan is not enough,
/// because a process in the middle of an exec briefly has no environment, and would be missed.
const CLEAN_SCAN_DELAYS: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(5),
    Duration::from_millis(20),
];

/// Returns a pidfd-based watch, or `None` if the kernel or an enclosing sandbox does not support
/// pidfds.
pub(super) fn end_watch() -> Option<Box<dyn ExitWatch>> {
    pidfd_open(getpid(), PidfdFlags::empty()).ok()?;
    Some(Box::new(Pidfd(None)))
}

/// Watches one child at a time through its pidfd.
struct Pidfd(Option<OwnedFd>);

impl ExitWatch for Pidfd {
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

/// A no-op on Linux, where the reaper finds a run's processes by itself.
pub(super) struct ProcessGroupGuard;

impl ProcessGroupGuard {
    pub(super) fn start() -> io::Result<Self> {
        Ok(Self)
    }

    pub(super) fn watch(&self, _group: Option<Pid>) {}
}

/// Sets this process's name to the reaper's.
pub(super) fn name_reaper() {
    let _ = rustix::thread::set_name(REAPER_NAME);
}

/// Kills every process of the run until no more are found. Returns whether that succeeded.
pub(super) fn end_all(run: &RunId) -> bool {
    let needle = run.needle();
    let this_process = getpid();
    let begun = Instant::now();
    let marked = |pid| matches!(procfs::read_mark(pid, &needle), MarkerMatch::Of(_));
    let mut clean_scans = 0;
    while let Some(pause) = CLEAN_SCAN_DELAYS.get(clean_scans) {
        if begun.elapsed() > KILL_TIMEOUT {
            return false;
        }
        thread::sleep(*pause);
        let Ok(processes) = procfs::processes() else {
            return false;
        };
        let found = processes.filter(|&pid| pid != this_process && marked(pid));
        let kill_count = found.map(|pid| procfs::kill(pid, marked)).count();
        clean_scans = if kill_count == 0 { clean_scans + 1 } else { 0 };
        if kill_count > 0 {
            // Killed processes need a moment to die.
            thread::sleep(Duration::from_millis(1));
        }
    }
    true
}

/// A lock held by binding an abstract socket. Like a port, its name belongs to the network
/// namespace, is shared by all users, and is released when its process dies.
pub(super) type NamedLock = UnixDatagram;

/// Takes the lock with this name. Returns `None` if it is already held.
pub(super) fn try_lock(name: &str) -> io::Result<Option<NamedLock>> {
    match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("flotilla/{name}"))?) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        bound => bound.map(Some),
    }
}

/// Returns a hint that tells the user how to find out who holds the lock with this name.
pub(super) fn lock_hint(name: &str) -> String {
    format!("`ss -xap` shows @flotilla/{name}")
}
