//! Ends grandchildren that outlive their test, while the runner lives.
//!
//! A test's process group dies with its leader; a grandchild that left the group (`setsid`) does not. The runner is a
//! *child subreaper*: the kernel makes it the parent of such orphans and lists them as children of its main thread. (A
//! test's leader is listed under the thread that spawned it.) After each test, one read of that list shows whether
//! there are any. Orphans whose [marker](crate::process::marker) names a lease that is over are killed and reaped.
//!
//! While orphans are being watched, the main thread must not spawn processes, except those that are
//! [spared](Orphans::spare).

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::sync::{Mutex, TryLockError};
use std::time::{Duration, Instant};

use flotilla_messages::output::MAX_LEFT_BEHIND;
use flotilla_messages::untrusted::NAME;
use flotilla_messages::{LeaseId, LeftBehind, untrusted_text};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::pread;
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, getpid, kill_process, pidfd_open, set_child_subreaper,
    waitpid,
};

use super::procfs;
use crate::linux::procfs::pids;
use crate::process::marker::{Mark, RunId};
use crate::process::reaper::ReaperGuard;

/// How long a process may outlive its test without being reported: a pipeline does not end all at once.
const ENDING: Duration = Duration::from_millis(100);
/// The time between two looks at a process in the middle of an exec.
const EXEC: Duration = Duration::from_millis(1);
/// How long an exec may take: on a busy machine, the program has to be read first.
const EXEC_TIMEOUT: Duration = Duration::from_secs(2);
/// How long one scan continues while orphans start more orphans.
const SCAN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the last scan continues.
const LAST_SCAN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for a killed process before scanning again.
const DYING: Duration = Duration::from_millis(50);

/// The orphans of one run, and the means to end them.
#[derive(Debug)]
pub struct Orphans {
    needle: Vec<u8>,
    /// The main thread's list of children.
    children: File,
    /// Children that do not belong to the run.
    spared: Vec<Pid>,
    /// Whether all orphans certainly belong to the run, marked or not. True if this process had no children before,
    /// whose descendants could be among the orphans, and is not the init process, which inherits every orphan.
    all_ours: bool,
    settled: Mutex<Settled>,
}

/// What the last scan left running.
#[derive(Debug, Default)]
struct Settled {
    /// The list of children, in the kernel's format.
    list: Vec<u8>,
    /// The running leases that some of these children belong to.
    of: BTreeSet<LeaseId>,
}

impl Orphans {
    /// Makes this process a child subreaper, permanently.
    ///
    /// # Errors
    /// The kernel does not support subreapers, or does not list children (`CONFIG_PROC_CHILDREN`).
    pub fn adopt(run: &RunId) -> io::Result<Self> {
        let own = getpid();
        let children = File::open(format!("/proc/self/task/{own}/children"))?;
        let spared: Vec<Pid> = pids(&list(&children)?).collect();
        set_child_subreaper(Some(own))?;
        let all_ours = spared.is_empty() && own != Pid::INIT;
        Ok(Self {
            needle: run.needle(),
            children,
            spared,
            all_ours,
            settled: Mutex::default(),
        })
    }

    /// Spares orphans without the run's marker: launchers may leave processes that must go on, such as ssh's ControlMaster.
    pub fn spare_unmarked(&mut self) {
        self.all_ours = false;
    }

    /// Spares the reaper, which is a child of this process but belongs to no test.
    pub fn spare(&mut self, reaper: &ReaperGuard) {
        self.spared
            .extend(Pid::from_raw(reaper.pid().cast_signed()));
    }

    /// Returns the processes of a lease that go on although its test has ended. Those that end within 100 ms do not
    /// count. Costs one system call when there are none. Call it before the test's group is killed.
    pub fn left_by(&self, lease: LeaseId) -> Vec<LeftBehind> {
        let is_spared = |pid: &Pid| self.spared.contains(pid);
        let mut small = [0; 256];
        let count = pread(&self.children, &mut small, 0).unwrap_or_default();
        if count < small.len() && pids(&small[..count]).all(|pid| is_spared(&pid)) {
            return Vec::new();
        }
        let all = list(&self.children).unwrap_or_default();
        let known = Instant::now() + EXEC_TIMEOUT;
        let of_lease =
            |pid: &Pid| !is_spared(pid) && self.mark_until(*pid, known) == Mark::Of(lease);
        let left: Vec<Pid> = pids(&all).filter(of_lease).take(MAX_LEFT_BEHIND).collect();
        let until = Instant::now() + ENDING;
        left.into_iter()
            .filter(|pid| !ends_until(*pid, until))
            .filter_map(left_behind)
            .collect()
    }

    /// Looks for the run in a process's environment. If the process is in the middle of an exec, looks again until this
    /// time.
    fn mark_until(&self, pid: Pid, until: Instant) -> Mark {
        loop {
            let mark = procfs::mark(pid, &self.needle);
            let now = Instant::now();
            if mark != Mark::Unknown || now >= until || ends_until(pid, now + EXEC.min(until - now))
            {
                return mark;
            }
        }
    }

    /// Reaps the orphans that have ended, as init would: a test that waits for the end of one takes a zombie for alive.
    pub fn reap_ended(&self) {
        // If another thread is scanning, it does the same.
        let Ok(mut settled) = self.settled.try_lock() else {
            return;
        };
        let all = list(&self.children).unwrap_or_default();
        if pids(&all)
            .filter(|pid| !self.spared.contains(pid) && reap(*pid))
            .count()
            > 0
        {
            settled.list.clear();
        }
    }

    /// Ends the orphans of leases that are over. Costs one system call when there are none.
    pub fn test_ended(&self, lease: LeaseId, is_over: &dyn Fn(LeaseId) -> bool) {
        let mut settled = match self.settled.try_lock() {
            Ok(settled) => settled,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            // Another thread is scanning right now. What its scan misses, the next one finds.
            Err(TryLockError::WouldBlock) => return,
        };
        let mut small = [0; 256];
        let as_before = pread(&self.children, &mut small, 0)
            .is_ok_and(|count| count < small.len() && small[..count] == settled.list);
        if as_before && !settled.of.contains(&lease) {
            return;
        }
        let until = Instant::now() + SCAN_TIMEOUT;
        while Instant::now() < until {
            match self.scan(Some(is_over)) {
                Ok(Scan {
                    left, killed, of, ..
                }) if killed.is_empty() => {
                    *settled = Settled { list: left, of };
                    return;
                }
                Ok(scan) => await_end(&scan.killed),
                Err(error) => {
                    log::warn!("cannot look for leftover processes: {error}");
                    return;
                }
            }
        }
    }

    /// Ends all orphans. Must be called after the run, when none of its leases is running. Returns whether nothing is
    /// left; takes up to three seconds if something is.
    pub fn end_all(&self) -> bool {
        let _settled = crate::lock(&self.settled);
        let until = Instant::now() + LAST_SCAN_TIMEOUT;
        while let Ok(scan) = self.scan(None) {
            if scan.killed.is_empty() && !scan.unsure {
                return true;
            }
            if Instant::now() >= until {
                break;
            }
            await_end(&scan.killed);
        }
        false
    }

    /// Goes through the list once. `is_over` is `None` when all leases are over.
    fn scan(&self, is_over: Option<&dyn Fn(LeaseId) -> bool>) -> io::Result<Scan> {
        let left = list(&self.children)?;
        let mut scan = Scan {
            left,
            ..Scan::default()
        };
        for pid in pids(&scan.left).filter(|pid| !self.spared.contains(pid)) {
            // Nothing else reaps the main thread's children, so the number still belongs to this process.
            if reap(pid) {
                scan.reaped = true;
                continue;
            }
            match procfs::mark(pid, &self.needle) {
                Mark::Of(lease) if is_over.is_none_or(|is_over| is_over(lease)) => {
                    scan.killed.push(pid)
                }
                Mark::Of(lease) => {
                    scan.of.insert(lease);
                }
                Mark::Foreign if is_over.is_none() && self.all_ours => scan.killed.push(pid),
                Mark::Foreign => {}
                // The process is in the middle of an exec or of exiting.
                Mark::Unknown => scan.unsure = true,
            }
        }
        for &pid in &scan.killed {
            let _ = kill_process(pid, Signal::KILL);
        }
        if scan.reaped || scan.unsure {
            // Such a list must not be remembered as settled.
            scan.left.clear();
        }
        Ok(scan)
    }
}

/// Describes a process that goes on. `None` if it has just ended.
fn left_behind(pid: Pid) -> Option<LeftBehind> {
    let name = fs::read(format!("/proc/{pid}/comm")).ok()?;
    let name = untrusted_text(name.trim_ascii_end(), NAME);
    Some(LeftBehind {
        name,
        pid: pid.as_raw_nonzero().get().cast_unsigned(),
    })
}

/// What one scan found and did.
#[derive(Default)]
struct Scan {
    left: Vec<u8>,
    killed: Vec<Pid>,
    of: BTreeSet<LeaseId>,
    reaped: bool,
    unsure: bool,
}

/// Waits a short time for killed processes to end, and reaps them.
fn await_end(killed: &[Pid]) {
    let until = Instant::now() + DYING;
    for &pid in killed {
        ends_until(pid, until);
        reap(pid);
    }
    if killed.is_empty() {
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Waits for the end of a process, at most until this time. Returns whether it has ended; true if that is not known.
fn ends_until(pid: Pid, until: Instant) -> bool {
    let Ok(held) = pidfd_open(pid, PidfdFlags::empty()) else {
        return true;
    };
    let rest = Timespec::try_from(until.saturating_duration_since(Instant::now())).ok();
    poll(&mut [PollFd::new(&held, PollFlags::IN)], rest.as_ref()).is_ok_and(|ready| ready > 0)
}

/// Reaps a zombie; returns whether it is gone.
fn reap(pid: Pid) -> bool {
    !matches!(waitpid(Some(pid), WaitOptions::NOHANG), Ok(None))
}

/// Reads the whole list, which a fork bomb can make long.
fn list(children: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        match pread(children, &mut chunk, bytes.len() as u64)? {
            0 => return Ok(bytes),
            count => bytes.extend_from_slice(&chunk[..count]),
        }
    }
}
