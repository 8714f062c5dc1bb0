//! One process, from its start to the end of its descendants.

use std::fs;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use rustix::fs::Mode;
use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitOptions, getpid, ioctl_tiocsctty, kill_process,
    kill_process_group, set_child_subreaper, set_parent_process_death_signal, setrlimit, setsid,
    umask, wait,
};

use crate::plan::{Plan, Step, StepStreams};
use crate::report::Ending;
use crate::streams::{Captures, Kept};

/// The first argument that makes the wrapper prepare itself and become the command.
pub const INSIDE: &str = "inside";
/// The time between two looks at a process that runs.
const LOOK: Duration = Duration::from_millis(100);
/// The time between two looks at processes that are ending.
const SHORT_LOOK: Duration = Duration::from_millis(5);
/// How long a process may outlive the command without being reported, as on other executors.
const ENDING: Duration = Duration::from_millis(100);
/// How long killed processes may take to end.
const PATIENCE: Duration = Duration::from_secs(5);

/// The result of a step.
pub struct StepEnd {
    pub ending: Ending,
    pub timed_out: bool,
    pub duration: Duration,
    /// Standard output and standard error.
    pub streams: [Kept; 2],
    pub left_behind: Vec<(u32, String)>,
}

/// Runs a step in `directory`. Nothing that it has started is left.
pub fn run(step: &Step, directory: &Path, tmp: &Path) -> io::Result<StepEnd> {
    // Without it, only the command's group can be ended.
    let _ = set_child_subreaper(Some(getpid()));
    let unstarted = tmp.join("unstarted");
    let plan = Plan {
        directory: directory.to_string_lossy().into(),
        links: Vec::new(),
        steps: vec![step.clone()],
    };
    let own = std::env::args_os().next().unwrap_or_default();
    let mut command = Command::new(std::path::absolute(own)?);
    command.arg(INSIDE).arg(&unstarted).args(plan.words());
    let captures = Captures::connect(&step.streams, &mut command, tmp)?;
    let begun = Instant::now();
    let mut child = command.spawn()?;
    drop(command);
    let group = Pid::from_child(&child);
    let (exit, exited) = mpsc::channel();
    thread::Builder::new().spawn(move || exit.send((child.wait(), Instant::now())))?;
    let signal =
        |signal| _ = kill_process_group(group, signal).or_else(|_| kill_process(group, signal));

    let mut end = wait_for(&exited, step.timeout, &captures)?;
    let timed_out = end.is_none();
    let mut linger = Instant::now() + ENDING;
    if let Some(grace) = step.grace.filter(|_| timed_out) {
        signal(if step.abort {
            Signal::ABORT
        } else {
            Signal::TERM
        });
        linger = Instant::now() + grace.min(Duration::from_secs(3600));
        end = wait_for(&exited, grace, &captures)?;
    }
    if end.is_none() {
        signal(Signal::KILL);
        end = wait_for(&exited, PATIENCE, &captures)?;
        linger = Instant::now();
    }
    let (status, ended) = end.ok_or_else(|| io::Error::other("the test does not die"))?;
    let left_behind = end_descendants(group, linger);
    let ending = match (fs::read_to_string(&unstarted), status.code()) {
        (Ok(reason), _) => Ending::Unstarted(reason),
        (_, Some(code)) => Ending::Code(code),
        (_, None) => Ending::Signal(status.signal().unwrap_or_default()),
    };
    let left_behind = if timed_out { Vec::new() } else { left_behind };
    Ok(StepEnd {
        ending,
        timed_out,
        duration: ended - begun,
        streams: captures.finish()?,
        left_behind,
    })
}

fn wait_for(
    exited: &Receiver<(io::Result<ExitStatus>, Instant)>,
    limit: Duration,
    captures: &Captures,
) -> io::Result<Option<(ExitStatus, Instant)>> {
    let begun = Instant::now();
    loop {
        match exited.recv_timeout(limit.saturating_sub(begun.elapsed()).min(LOOK)) {
            Ok((status, time)) => return Ok(Some((status?, time))),
            Err(RecvTimeoutError::Timeout) if begun.elapsed() >= limit => return Ok(None),
            Err(RecvTimeoutError::Timeout) => captures.free_space(),
            Err(error) => return Err(io::Error::other(error)),
        }
    }
}

/// Kills all descendants that still run at the time `linger`. Returns the topmost of them.
fn end_descendants(group: Pid, linger: Instant) -> Vec<(u32, String)> {
    while !orphans().is_empty() && Instant::now() < linger {
        sleep(SHORT_LOOK);
    }
    let name = |pid: &Pid| {
        fs::read_to_string(format!("/proc/{pid}/comm"))
            .unwrap_or_default()
            .trim_end()
            .into()
    };
    let left = orphans()
        .iter()
        .map(|pid| (pid.as_raw_pid().unsigned_abs(), name(pid)))
        .collect();
    let _ = kill_process_group(group, Signal::KILL);
    let until = Instant::now() + PATIENCE;
    while let all @ [_, ..] = &orphans()[..]
        && Instant::now() < until
    {
        all.iter()
            .for_each(|pid| _ = kill_process(*pid, Signal::KILL));
        sleep(SHORT_LOOK);
    }
    left
}

/// Returns the children that are alive.
fn orphans() -> Vec<Pid> {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
    let list =
        fs::read_to_string(format!("/proc/self/task/{}/children", getpid())).unwrap_or_default();
    list.split(' ')
        .filter_map(|pid| Pid::from_raw(pid.parse().ok()?))
        .collect()
}

/// Becomes the command. `words` are a file and a plan with one step. Returns only on failure, whose reason is then in
/// that file.
pub fn become_command(words: &[String]) -> io::Error {
    let Some((file, Some(plan))) = words
        .split_first()
        .map(|(file, rest)| (file, Plan::read(rest.to_vec())))
    else {
        return io::ErrorKind::InvalidInput.into();
    };
    let Some((step, [program, args @ ..])) = plan.steps.first().map(|step| (step, &step.argv[..]))
    else {
        return io::ErrorKind::InvalidInput.into();
    };
    let mut command = Command::new(program);
    command
        .args(args)
        .env_clear()
        .envs(step.env.iter().cloned())
        .current_dir(&plan.directory);
    let error = prepare(step).map_or_else(io::Error::from, |()| command.exec());
    let lacks_loader = error.kind() == io::ErrorKind::NotFound && Path::new(program).exists();
    let hint = if lacks_loader {
        " (the file exists, but its interpreter or loader does not)"
    } else {
        ""
    };
    let _ = fs::write(file, format!("cannot start {program}: {error}{hint}"));
    error
}

fn prepare(step: &Step) -> rustix::io::Result<()> {
    setsid()?;
    // Workers often ignore signals, which a test would inherit. A handler becomes the default action at the exec.
    for signal in [
        Signal::HUP,
        Signal::INT,
        Signal::QUIT,
        Signal::TERM,
        Signal::USR1,
        Signal::USR2,
        Signal::XFSZ,
    ] {
        let _ = signal_hook::flag::register(signal.as_raw(), Arc::new(AtomicBool::new(false)));
    }
    // A server that cancels the action knows only the wrapper's group.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    if matches!(step.streams, StepStreams::Terminal(_)) {
        ioctl_tiocsctty(io::stdin())?;
    }
    if let Some(mask) = step.umask {
        umask(Mode::from_raw_mode(mask & 0o777));
    }
    setrlimit(
        Resource::Core,
        Rlimit {
            current: Some(0),
            maximum: Some(0),
        },
    )?;
    step.address_space.map_or(Ok(()), |bytes| {
        setrlimit(
            Resource::As,
            Rlimit {
                current: Some(bytes),
                maximum: Some(bytes.saturating_add(1)),
            },
        )
    })
}
