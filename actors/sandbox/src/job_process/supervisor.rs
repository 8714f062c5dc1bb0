//! A job's entry point. The supervisor spawns the job process, enforces the job's limits, and
//! finally kills all of its processes.

use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::{Duration, Instant};

use flotilla_messages::ConfinementLevel;
use flotilla_messages::packet::STUB_DIRECTORY;
use flotilla_os::linux::procfs;
use flotilla_os::machine::own_program;
use flotilla_os::process::{STOP_GRACE, keep_child_status};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, kill_process, pidfd_open,
    set_child_subreaper, set_parent_process_death_signal, setsid, waitid, waitpid,
};

use super::probes::{self, ProbeError};
use super::{EXIT_UNFIT, JobSetup, read_frame, relay};
use crate::conditions;
use crate::confine::{ConfineError, ErrorContext};
use crate::limits::{Autogroup, JobLimits, LimitExceeded, LimitWatch};
use crate::stubs::ProgramStubs;

/// The last argument of the job process's command line.
const JOB_PROCESS_ARG: &str = "inside";
/// The supervisor's name for `ps`. It differs from the owner's, so that `killall peerd` leaves the
/// supervisor alive to clean up.
const SUPERVISOR_NAME: &std::ffi::CStr = c"flotilla-super";
/// The name of the job process for `ps`.
const JOB_NAME: &std::ffi::CStr = c"flotilla-job";

/// How long the job process has to stop its services and exit, once the owner has closed the job.
const EXIT_TIMEOUT: Duration = STOP_GRACE.saturating_add(Duration::from_millis(500));

/// Why a job terminated before its owner closed it.
#[derive(Debug, thiserror::Error)]
enum JobError {
    #[error(transparent)]
    Setup(#[from] ConfineError),
    #[error(transparent)]
    Probe(#[from] ProbeError),
    #[error(transparent)]
    Limit(#[from] LimitExceeded),
    #[error("the job process was killed ({0})")]
    Killed(ExitStatus),
    #[error("the job process was stopped by a signal")]
    Stopped,
    /// The job process exited with [`EXIT_UNFIT`], and has already reported its reason.
    #[error("")]
    Unfit,
}

impl JobError {
    /// Returns [`EXIT_UNFIT`] unless a single test could have caused this.
    fn exit_code(&self) -> ExitCode {
        match self {
            Self::Setup(_) | Self::Probe(_) | Self::Unfit | Self::Limit(LimitExceeded::Time(_)) => {
                EXIT_UNFIT.into()
            }
            Self::Limit(_) | Self::Killed(_) | Self::Stopped => ExitCode::FAILURE,
        }
    }
}

/// Runs the supervisor or the job process, for the binary's hidden subcommand. `args` are the
/// arguments after that subcommand. The process must be single-threaded.
pub fn main(args: &[OsString]) -> ExitCode {
    match run(args == [JOB_PROCESS_ARG]) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // This can only fail if the owner is gone, and then nobody would read it.
            let _ = writeln!(io::stderr(), "{error}");
            error.exit_code()
        }
    }
}

fn run(inside: bool) -> Result<(), JobError> {
    // Bypass `Stdin`, whose buffer would swallow the frames meant for the job process.
    let orders = io::stdin()
        .as_fd()
        .try_clone_to_owned()
        .context("read the job's setup")?;
    let orders = File::from(orders);
    let mut setup: JobSetup = read_frame(&orders).context("read the job's setup")?;
    if !inside {
        return supervise(&setup, &orders);
    }
    let _ = rustix::thread::set_name(JOB_NAME);
    confine(&setup)?;
    let stubs = install_stubs(&mut setup).context("put the project's programs in PATH")?;
    conditions::apply(&setup.conditions).context("set the client's stack limit")?;
    match probes::run(&setup, stubs.as_ref()) {
        Err(ProbeError::Fails(reason)) => {
            return Ok(relay::report_engine_failure(reason).context("report a failed probe")?);
        }
        probed => probed?,
    }
    let served = relay::serve(setup, stubs, orders).context("run tests");
    // The supervisor does this too, unless it was killed.
    kill_descendants();
    Ok(served?)
}

/// Writes the job's [`ProgramStubs`], and puts them first in its `PATH`.
fn install_stubs(setup: &mut JobSetup) -> io::Result<Option<ProgramStubs>> {
    if !ProgramStubs::are_needed(&setup.native) {
        return Ok(None);
    }
    // Helpers such as the debugger are never taken from below the root, so a stub cannot replace one.
    let dir = Path::new(&setup.root).join(STUB_DIRECTORY);
    let Some((_, path)) = setup.env.iter_mut().find(|(name, _)| name == "PATH") else {
        return Ok(None);
    };
    let stubs = ProgramStubs::install(&setup.native, setup.root.as_ref(), path, &dir)?;
    *path = OsString::from_iter([dir.as_os_str(), ":".as_ref(), path]);
    Ok(Some(stubs))
}

/// Applies the job's limits and confinement to the job process.
fn confine(setup: &JobSetup) -> Result<(), ConfineError> {
    let limits = setup.limits.as_ref();
    if let Some(cgroup) = setup.cgroup() {
        cgroup.join().context("join the job's cgroup")?;
    }
    if limits.is_some() {
        JobLimits::lower_priority();
    }
    let tmpfs_bytes = limits.map(|limits| limits.memory);
    let has_user_namespace = setup.confinement.enter(tmpfs_bytes)?;
    if setup.confinement.level == ConfinementLevel::Full {
        // If the supervisor dies, kill this process, and with it the whole PID namespace. Set this
        // late, because changing user would clear it.
        set_parent_process_death_signal(Some(Signal::KILL)).context("follow the supervisor")?;
    }
    if let Some(limits) = limits {
        limits.impose(setup.jobs.get(), has_user_namespace)?;
    }
    Ok(())
}

/// Runs the job process until it exits, the job exceeds a limit, or [`EXIT_TIMEOUT`] has passed
/// since the owner closed `orders`.
fn supervise(setup: &JobSetup, orders: &File) -> Result<(), JobError> {
    let _ = rustix::thread::set_name(SUPERVISOR_NAME);
    // Detach the job from the owner's terminal and signals.
    setsid().context("start a session")?;
    keep_child_status().context("watch processes")?;
    set_child_subreaper(Some(getpid())).context("adopt the processes of tests")?;
    let mut result = start_and_watch(setup, orders);
    kill_descendants();
    if let Some((cgroup, limits)) = setup.cgroup().zip(setup.limits.as_ref()) {
        if cgroup.ran_out_of_memory() {
            result = Err(LimitExceeded::Memory(limits.memory).into());
        } else if cgroup.killed_by_shared_limit() {
            result = Err(LimitExceeded::CombinedMemory(limits.memory).into());
        }
        cgroup.remove();
    }
    result
}

/// Starts the job process, and waits for the first reason to end the job.
fn start_and_watch(setup: &JobSetup, orders: &File) -> Result<(), JobError> {
    let mut watch = setup
        .limits
        .as_ref()
        .map(|limits| LimitWatch::new(limits, &setup.confinement.write));
    let mut check = |root| watch.as_mut().map_or(Ok(()), |watch| watch.check(root));
    // Don't start a job on a disk that is already full.
    check(None)?;
    if let Some((cgroup, limits)) = setup.cgroup().zip(setup.limits.as_ref()) {
        cgroup
            .create(limits.memory, limits.processes)
            .context("create the job's cgroup")?;
    }
    let mut autogroup = setup.limits.as_ref().and_then(|_| Autogroup::open());
    setup.confinement.prepare_child()?;
    // The job process is this same program, with the same arguments plus one.
    let mut args = std::env::args_os();
    let mut command = Command::new(own_program());
    command
        .arg0(args.next().unwrap_or_default())
        .args(args)
        .arg(JOB_PROCESS_ARG);
    let mut child = command.spawn().context("start the job process")?;
    let pid = Pid::from_child(&child);
    let has_own_root = setup.confinement.level == ConfinementLevel::Full;
    // Without a pidfd, the exit is noticed at the next check.
    let pidfd = pidfd_open(pid, PidfdFlags::empty()).ok();
    let interval = Timespec::try_from(LimitWatch::INTERVAL).ok();
    let mut closed_at: Option<Instant> = None;
    while closed_at.is_none_or(|time| time.elapsed() < EXIT_TIMEOUT) {
        if autogroup
            .as_mut()
            .is_some_and(Autogroup::try_lower_priority)
        {
            autogroup = None;
        }
        // The orders are for the job process to read. `poll` reports a closed pipe even if no
        // events are requested.
        let open_orders = closed_at.is_none().then_some(orders);
        let mut waited =
            Vec::from_iter(open_orders.map(|orders| PollFd::new(orders, PollFlags::empty())));
        waited.extend(pidfd.iter().map(|pidfd| PollFd::new(pidfd, PollFlags::IN)));
        if poll(&mut waited, interval.as_ref()).is_ok()
            && open_orders.is_some()
            && !waited[0].revents().is_empty()
        {
            closed_at = Some(Instant::now());
        }
        match child.try_wait().context("watch the job process")? {
            Some(status) if status.code() == Some(EXIT_UNFIT.into()) => {
                return Err(JobError::Unfit);
            }
            // The job process has already reported its reason.
            Some(status) if status.code().is_some() => return Ok(()),
            Some(status) => return Err(JobError::Killed(status)),
            None => {}
        }
        // Without a PID namespace, a test can suspend the job process, which would hold the slots
        // past every deadline.
        let stopped = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        if matches!(waitid(WaitId::Pid(pid), stopped), Ok(Some(_))) {
            return Err(JobError::Stopped);
        }
        check(has_own_root.then(|| format!("/proc/{pid}/root").into()))?;
    }
    Ok(())
}

/// Kills all descendants of this subreaper, one generation at a time, and waits for them to exit.
/// If the only child is init of a PID namespace, the kernel kills the rest.
fn kill_descendants() {
    // A killed process's children are reparented to this one, and killed in the next round. Dead
    // processes are left as zombies until all are dead, so they count against the process limit and
    // starve a fork bomb.
    let mut dead = HashSet::new();
    loop {
        let mut living = procfs::own_children();
        living.retain(|child| !dead.contains(child));
        if living.is_empty() {
            break;
        }
        // Kill the youngest first, since it may be about to fork again.
        for child in living.iter().rev() {
            let _ = kill_process(*child, Signal::KILL);
        }
        // A blocking wait could hang: if the child has a tracer, which may still be alive, the
        // tracer is notified of its exit first.
        let peek_options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
        let before = dead.len();
        dead.extend(
            living
                .into_iter()
                .filter(|child| !matches!(waitid(WaitId::Pid(*child), peek_options), Ok(None))),
        );
        if dead.len() == before {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    for child in dead {
        let _ = waitpid(Some(child), WaitOptions::NOHANG);
    }
}
