//! The parent of a job process: starts it, checks the job's limits, and ends all of its processes.

use std::collections::HashSet;
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus};

use flotilla_messages::Extent;
use flotilla_os::linux::procfs;
use flotilla_os::process::keep_child_status;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, kill_process, pidfd_open,
    set_child_subreaper, setsid, waitid, waitpid,
};

use super::protocol::JobSetup;
use crate::confine::{ConfineError, Doing};
use crate::limits::{Excess, LimitWatch};

/// The last word of the job process's command line.
pub(super) const INSIDE: &str = "inside";
/// The supervisor's name for `ps`. `killall peerd` must not kill it too.
const NAME: &std::ffi::CStr = c"flotilla-super";

/// Why a job ended before its owner ended it.
#[derive(Debug, thiserror::Error)]
pub(super) enum JobError {
    #[error(transparent)]
    Setup(#[from] ConfineError),
    #[error(transparent)]
    Limit(#[from] Excess),
    #[error("the job process was killed ({0})")]
    Killed(ExitStatus),
    #[error("the job process was stopped by a signal")]
    Stopped,
}

impl JobError {
    /// Whether a single test can cause this.
    pub(super) fn may_be_of_a_test(&self) -> bool {
        !matches!(self, Self::Setup(_) | Self::Limit(Excess::Time(_)))
    }
}

/// Runs the job process until it ends, the job exceeds a limit, or the owner closes `orders`.
pub(super) fn supervise(setup: &JobSetup, orders: &File) -> Result<(), JobError> {
    let _ = rustix::thread::set_name(NAME);
    // The job gets neither the owner's terminal nor its signals.
    setsid().doing("start a session")?;
    keep_child_status().doing("watch processes")?;
    set_child_subreaper(Some(getpid())).doing("adopt the processes of tests")?;
    let mut result = watch(setup, orders);
    kill_descendants();
    if let Some((cgroup, limits)) = setup.cgroup().zip(setup.limits.as_ref()) {
        if cgroup.ran_out_of_memory() {
            result = Err(Excess::Memory(limits.memory).into());
        } else if cgroup.gave_way() {
            result = Err(Excess::SharedMemory(limits.memory).into());
        }
        cgroup.remove();
    }
    result
}

fn watch(setup: &JobSetup, orders: &File) -> Result<(), JobError> {
    let mut limits = setup
        .limits
        .as_ref()
        .map(|limits| LimitWatch::new(limits, &setup.confinement.write));
    let mut check = |root| limits.as_mut().map_or(Ok(()), |limits| limits.check(root));
    check(None)?;
    if let Some((cgroup, limits)) = setup.cgroup().zip(setup.limits.as_ref()) {
        cgroup
            .create(limits.memory, limits.processes)
            .doing("create the job's cgroup")?;
    }
    setup.confinement.prepare_child()?;
    let mut words = std::env::args_os();
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0(words.next().unwrap_or_default())
        .args(words)
        .arg(INSIDE);
    let mut host = command.spawn().doing("start the job process")?;
    // Without it, the end is noticed at the next check.
    let end = pidfd_open(Pid::from_child(&host), PidfdFlags::empty()).ok();
    let pause = Timespec::try_from(LimitWatch::EVERY).ok();
    loop {
        // A closed pipe is reported even if nothing is asked for.
        let mut waited = vec![PollFd::new(orders, PollFlags::empty())];
        waited.extend(end.iter().map(|end| PollFd::new(end, PollFlags::IN)));
        if poll(&mut waited, pause.as_ref()).is_ok() && !waited[0].revents().is_empty() {
            return Ok(());
        }
        match host.try_wait().doing("watch the job process")? {
            // It has given its reason itself.
            Some(status) if status.code().is_some() => return Ok(()),
            Some(status) => return Err(JobError::Killed(status)),
            None => {}
        }
        // Without a PID namespace a test can do that, and would keep the job slots beyond every deadline.
        let stopped = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        if matches!(
            waitid(WaitId::Pid(Pid::from_child(&host)), stopped),
            Ok(Some(_))
        ) {
            return Err(JobError::Stopped);
        }
        check(
            (setup.confinement.extent == Extent::Full)
                .then(|| format!("/proc/{}/root", host.id()).into()),
        )?;
    }
}

/// Kills all descendants of this subreaper, a generation at a time, and waits for their end. If the only child is init of
/// a PID namespace, the kernel does that.
pub(super) fn kill_descendants() {
    // They stay zombies until all are dead. So they count against the limit of processes, and a fork bomb starves.
    let mut dead = HashSet::new();
    loop {
        let mut living = procfs::own_children();
        living.retain(|child| !dead.contains(child));
        if living.is_empty() {
            break;
        }
        // The youngest first: it may be about to fork again.
        for child in living.iter().rev() {
            let _ = kill_process(*child, Signal::KILL);
        }
        // Waiting for one child could take forever: its tracer, a later generation, learns of its end first.
        let look = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
        let before = dead.len();
        dead.extend(
            living
                .into_iter()
                .filter(|child| !matches!(waitid(WaitId::Pid(*child), look), Ok(None))),
        );
        if dead.len() == before {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
    }
    for child in dead {
        let _ = waitpid(Some(child), WaitOptions::NOHANG);
    }
}
