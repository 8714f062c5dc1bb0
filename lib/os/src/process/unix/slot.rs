//! The loop that supervises one process.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::{LeaseId, ProcessExit, ProcessOutput};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, waitpid};
use signal_hook::low_level::signal_name;

use super::exit_watch::{ExitWatch, best_watch};
use super::fork_server::ForkExitWatch;
use super::pause::{self, PausableClock, SuspensionWatch};
use super::persistent::PersistentProcess;
use super::spawn::{PreparedCommand, SpawnMethod, reap};
use crate::process::backend::{MemoryWatch, is_group_running};
use crate::process::output::{NonBlockingStream, OutputSource, PipeRead};
use crate::process::slot::{BUFFER_SIZE, FILE_POLL_INTERVAL, KILL_TIMEOUT};
use crate::process::{
    HangInspector, HungCommand, LaunchSpec, OrphanTracker, ProcessError, ProcessLauncher,
    ProcessLimits, ProcessResult, STOP_GRACE, StdioWiring, StopSwitch, StopUrgency,
};

/// The number of SIGKILL.
const SIGKILL: i32 = 9;

/// Runs processes one at a time, reusing resources between them.
pub struct ProcessSlot {
    /// The watch for process exits. Taken while a process runs, and recreated if supervising that
    /// process failed.
    watch: Option<Box<dyn ExitWatch>>,
    /// Whether process output is published live.
    pub(crate) is_viewed: bool,
    /// Whether a process is killed as soon as its output exceeds the cap.
    pub stops_at_cap: bool,
    null: File,
    pub(super) buffer: Box<[u8]>,
    /// Processes that were killed but did not exit within `KILL_TIMEOUT`.
    lingering: Vec<Pid>,
}

impl ProcessSlot {
    /// Creates a slot for this system.
    ///
    /// # Errors
    /// `/dev/null` cannot be opened, or threads or file descriptors are exhausted.
    pub fn new() -> io::Result<Self> {
        Self::with(best_watch()?)
    }

    pub(super) fn with(watch: Box<dyn ExitWatch>) -> io::Result<Self> {
        Ok(Self {
            watch: Some(watch),
            is_viewed: true,
            stops_at_cap: false,
            null: File::open("/dev/null")?,
            buffer: vec![0; BUFFER_SIZE].into_boxed_slice(),
            lingering: Vec::new(),
        })
    }

    /// Runs one command to completion.
    ///
    /// # Errors
    /// [`ProcessError`] if the command cannot be started or monitored.
    pub fn run(
        &mut self,
        launcher: &ProcessLauncher,
        launch: LaunchSpec<'_>,
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Result<ProcessResult, ProcessError> {
        self.lingering
            .retain(|child| matches!(waitpid(Some(*child), WaitOptions::NOHANG), Ok(None)));
        let command = launcher.command(launch)?;
        let program = Path::new(command.get_program()).to_owned();
        let input = launcher.open_input(launch)?;
        let mut spawner = PreparedCommand::new(
            command,
            launch.wiring,
            input,
            launcher.in_place_arg0(launch),
        );
        let mut starter = SpawnMethod::Spawn(&mut spawner);
        let follow_error = |source| ProcessError::Follow {
            program: program.clone(),
            source,
        };
        let mut watch = match self.watch.take() {
            Some(watch) => watch,
            None => best_watch().map_err(follow_error)?,
        };
        let result = self.supervise(
            &mut starter,
            &mut *watch,
            limits,
            switch,
            Observers {
                orphans: launch.orphans,
                inspector: launch.inspector,
            },
        );
        match result {
            Ok(SupervisionResult::Ended(ended)) => {
                self.watch = Some(watch);
                Ok(ended)
            }
            Ok(SupervisionResult::Unkillable { ended, child }) => {
                log::warn!(
                    "process {child} of {} survived SIGKILL; abandoning it",
                    program.display()
                );
                self.lingering.push(child);
                Ok(ended)
            }
            Err(SuperviseError::Connect(source))
                if !matches!(launch.wiring, StdioWiring::Pipes | StdioWiring::OnePipe) =>
            {
                Err(ProcessError::Setup(format!(
                    "cannot open a file or terminal for its output: {source}"
                )))
            }
            Err(SuperviseError::Connect(source) | SuperviseError::Spawn(source)) => {
                self.watch = Some(watch);
                Err(launcher.explain(launch, &program, source))
            }
            Err(SuperviseError::Follow(source)) => Err(follow_error(source)),
        }
    }

    /// Runs a fork of `server` with these arguments, as [`run`](Self::run) would run `launch` in a
    /// new process. Returns `None` if the server failed, in which case it must not be used again.
    pub fn run_forked(
        &mut self,
        server: &mut PersistentProcess,
        args: &[OsString],
        launch: LaunchSpec<'_>,
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Option<ProcessResult> {
        server.test_count += 1;
        let mut starter = SpawnMethod::Fork { server, args };
        match self.supervise(
            &mut starter,
            &mut ForkExitWatch(server),
            limits,
            switch,
            Observers {
                orphans: launch.orphans,
                inspector: launch.inspector,
            },
        ) {
            Ok(SupervisionResult::Ended(ended)) => Some(ended),
            Ok(SupervisionResult::Unkillable { .. }) | Err(_) => None,
        }
    }

    /// Starts a process and monitors it until it exits, moving through the [phases](Phase) of its
    /// timeout.
    fn supervise(
        &mut self,
        spawn_method: &mut SpawnMethod<'_, '_>,
        watch: &mut dyn ExitWatch,
        limits: ProcessLimits,
        switch: &StopSwitch,
        Observers { orphans, inspector }: Observers<'_>,
    ) -> Result<SupervisionResult, SuperviseError> {
        let Some(SpawnedProcess {
            child,
            sources,
            begun,
            started,
        }) = self.start(spawn_method, switch)?
        else {
            return Ok(SupervisionResult::Ended(never_started()));
        };
        let clock = &switch.clock;
        let mut leader = GroupLeader {
            child: Some(child),
            clock,
            server: spawn_method.server(),
        };
        watch.arm(child).map_err(SuperviseError::Follow)?;

        let mut memory = MemoryWatch::default();
        let mut suspension = SuspensionWatch::new(begun);
        let live = self.is_viewed.then_some(&switch.output);
        let mut streams = NonBlockingStream::pair(sources, limits.cap, live);
        if let Some(server) = leader.server {
            for (stream, output) in streams.iter_mut().zip(&server.pause_state.output) {
                if !output.is_empty() {
                    stream.add(output);
                }
            }
        }
        let has_files = streams.iter().any(NonBlockingStream::is_file);
        let file_poll_interval = has_files.then_some(FILE_POLL_INTERVAL);
        let mut phase = Phase::Running {
            deadline: begun.checked_add(limits.timeout),
        };
        let mut timed_out = false;
        let mut exceeded_memory_limit = None;
        let mut inspection_time = Duration::ZERO;
        let mut stopped = false;
        let mut ended = false;
        while !ended {
            // Read the clock before checking the process. This thread may be suspended in between,
            // and a process that exited in the meantime must not be reported as timed out.
            let mut now = clock.now();

            // The wait returns when the process exits or prints, when the switch is raised, or when
            // one of three timers is due: the phase, the check of memory and suspension, or the
            // next read of the output files.
            let end = watch.descriptor().map_err(SuperviseError::Follow)?;
            let is_running = matches!(phase, Phase::Running { .. });
            let next_check = is_running.then(|| suspension.time_to_next_check(now));
            let timers = [phase.time_to_deadline(now), next_check, file_poll_interval];
            let ready = wait(
                Some(end),
                switch,
                &streams,
                timers.into_iter().flatten().min(),
            )
            .map_err(|errno| SuperviseError::Follow(errno.into()))?;
            ended = ready.ended;

            if !ended {
                if matches!(phase, Phase::Killed { until } if now >= until) {
                    // The process has survived even SIGKILL. The caller reaps it later.
                    break;
                }
                if next_check == Some(Duration::ZERO) {
                    if let Some((orphans, _)) = orphans {
                        orphans.reap_ended();
                    }
                    exceeded_memory_limit = memory.check(child, orphans, limits.memory);
                    timed_out = exceeded_memory_limit.is_some();
                }
                if is_running && (timed_out || suspension.poll_is_suspended(now, clock)) {
                    // A runaway process would keep growing during a grace period, and nothing will
                    // resume a suspended one.
                    leader.signal(Signal::KILL);
                    phase = Phase::Killed {
                        until: now + KILL_TIMEOUT,
                    };
                }
                let times_out = matches!(phase, Phase::Running { .. })
                    && phase.time_to_deadline(now) == Some(Duration::ZERO);
                if times_out {
                    timed_out = true;
                    if let Some(inspector) = inspector {
                        inspector.inspect(&HungCommand(child.as_raw_pid().cast_unsigned()));
                        inspection_time = clock.now().saturating_duration_since(now);
                        now += inspection_time;
                    }
                }
                if let Some((signal, next)) = phase.overdue(now, limits) {
                    leader.signal(signal);
                    phase = next;
                }
                if times_out && inspector.is_some() {
                    // Resume the process that the inspector froze, so that it can use its grace
                    // period.
                    leader.signal(Signal::CONT);
                }
                if ready.switch {
                    let stage = switch.drain_and_get_stage();
                    stopped |= stage > StopUrgency::Run;
                    if let Some((signal, next)) = phase.on_stop(clock.now(), stage) {
                        leader.signal(signal);
                        phase = next;
                    }
                }
            }
            read_ready(&mut streams, ready.streams, &mut self.buffer);
            if self.stops_at_cap && !stopped && streams.iter().any(NonBlockingStream::is_cut) {
                switch.stop(StopUrgency::Kill);
            }
        }

        let duration = clock
            .now()
            .saturating_duration_since(begun + inspection_time);
        if ended
            && let Phase::Terminating { until } = phase
            // A server keeps the pipes of its forks open, so don't wait for those without a reason.
            && (leader.server.is_none() || is_group_running(child))
        {
            // The grace period applies to the whole group, because a wrapper may exit before the
            // program below it has printed everything or cleaned up. Once our copies of the write
            // ends are closed, the pipes reach EOF when the last process that has them exits.
            spawn_method.close_write_ends();
            // A process whose output goes to a file gives no such signal.
            let is_group_alive = || is_group_running(child);
            stopped |= read_until(
                until,
                switch,
                &mut streams,
                &mut self.buffer,
                &is_group_alive,
            );
        }
        // Only a test that exited by itself is blamed for the processes that outlive it.
        let left_behind = match orphans {
            Some((orphans, lease)) if ended && !timed_out && !stopped => orphans.left_by(lease),
            _ => Vec::new(),
        };
        // Kill the group before reaping the leader, while its PID cannot be reused.
        leader.kill_group();
        let exit = if ended {
            drain(
                watch.descriptor().map_err(SuperviseError::Follow)?,
                switch,
                &mut streams,
                &mut self.buffer,
            );
            watch.disarm().map_err(SuperviseError::Follow)?;
            exit_from_status(leader.reap().map_err(SuperviseError::Follow)?)
        } else {
            ProcessExit::Signal(SIGKILL)
        };
        let [stdout, stderr] = streams.map(NonBlockingStream::finish);
        let started = Some(started);
        let output = ProcessOutput {
            exit,
            timed_out,
            exceeded_memory_limit,
            stdout,
            stderr,
            duration,
            left_behind,
            started,
            ..ProcessOutput::default()
        };
        let ended = ProcessResult {
            output,
            stopped,
            suspended: suspension.reason(),
        };
        Ok(match leader.take() {
            Some(child) => SupervisionResult::Unkillable { ended, child },
            None => SupervisionResult::Ended(ended),
        })
    }

    /// Starts the process with its streams connected; `None` if the run was stopped before that was
    /// possible.
    fn start(
        &self,
        spawn_method: &mut SpawnMethod<'_, '_>,
        switch: &StopSwitch,
    ) -> Result<Option<SpawnedProcess>, SuperviseError> {
        let sources = retry_on_shortage(switch, || spawn_method.connect(&self.null));
        let Some(sources) = sources.map_err(SuperviseError::Connect)? else {
            return Ok(None);
        };
        let spawned = retry_on_shortage(switch, || {
            let started = SystemTime::now();
            switch
                .clock
                .start_process(|| spawn_method.spawn(&self.null))
                .map(|(child, begun)| (child, begun, started))
        });
        let spawned = spawned.map_err(SuperviseError::Spawn)?;
        Ok(spawned.map(|(child, begun, started)| SpawnedProcess {
            child,
            sources,
            begun,
            started,
        }))
    }
}

/// What else observes a command's processes, besides its slot. See [`LaunchSpec`].
#[derive(Clone, Copy)]
struct Observers<'a> {
    orphans: Option<(&'a OrphanTracker, LeaseId)>,
    inspector: Option<&'a dyn HangInspector>,
}

/// A process that was just started.
struct SpawnedProcess {
    child: Pid,
    /// Its stdout and stderr.
    sources: [OutputSource; 2],
    /// The time just before it started, on the slot's clock.
    begun: Instant,
    /// The same time on the system clock.
    started: SystemTime,
}

/// The result of supervising a process.
enum SupervisionResult {
    /// The process exited, or the run was stopped before it could be started.
    Ended(ProcessResult),
    /// The process survived SIGKILL for longer than `KILL_TIMEOUT`.
    Unkillable { ended: ProcessResult, child: Pid },
}

/// The step that failed.
enum SuperviseError {
    Connect(io::Error),
    Spawn(io::Error),
    Follow(io::Error),
}

/// The phase of a process's lifetime, with that phase's deadline.
#[derive(Clone, Copy)]
enum Phase {
    Running { deadline: Option<Instant> },
    Terminating { until: Instant },
    Killed { until: Instant },
}

impl Phase {
    /// Returns the signal that kills the process, and the phase that follows.
    fn kill(now: Instant) -> (Signal, Self) {
        (
            Signal::KILL,
            Self::Killed {
                until: now + KILL_TIMEOUT,
            },
        )
    }

    /// Returns the signal to send to the group and the next phase, if this phase's deadline has
    /// passed.
    fn overdue(
        self,
        now: Instant,
        ProcessLimits { grace, abort, .. }: ProcessLimits,
    ) -> Option<(Signal, Self)> {
        match self {
            Self::Running {
                deadline: Some(deadline),
            } if now >= deadline => {
                let until = grace.and_then(|grace| now.checked_add(grace));
                let signal = if abort { Signal::ABORT } else { Signal::TERM };
                Some(until.map_or(Self::kill(now), |until| {
                    (signal, Self::Terminating { until })
                }))
            }
            Self::Terminating { until } if now >= until => Some(Self::kill(now)),
            _ => None,
        }
    }

    /// Returns the signal and the next phase when the run is being stopped.
    fn on_stop(self, now: Instant, stage: StopUrgency) -> Option<(Signal, Self)> {
        match (stage, self) {
            (StopUrgency::Terminate, Self::Running { .. }) => Some((
                Signal::TERM,
                Self::Terminating {
                    until: now + STOP_GRACE,
                },
            )),
            (StopUrgency::Kill, Self::Running { .. } | Self::Terminating { .. }) => {
                Some(Self::kill(now))
            }
            _ => None,
        }
    }

    fn time_to_deadline(self, now: Instant) -> Option<Duration> {
        let until = match self {
            Self::Running { deadline } => deadline?,
            Self::Terminating { until } | Self::Killed { until } => until,
        };
        Some(until.saturating_duration_since(now))
    }
}

/// A child that has not been reaped. Dropping this kills its group and reaps it, even after an
/// error.
struct GroupLeader<'a> {
    child: Option<Pid>,
    clock: &'a PausableClock,
    /// The child's parent, if that is a fork server.
    server: Option<&'a PersistentProcess>,
}

impl GroupLeader<'_> {
    /// Signals the group, and the leader even if it has left the group.
    fn signal(&self, signal: Signal) {
        if let Some(pid) = self.child {
            pause::signal(pid, signal);
        }
    }

    /// Kills what is left of the group. An error means that nothing is left, or that this process
    /// may not kill it.
    fn kill_group(&self) {
        if let Some(pid) = self.child {
            let _ = kill_process_group(pid, Signal::KILL);
        }
    }

    /// Takes the child, if it has not been reaped. It is not signalled after this.
    fn take(&mut self) -> Option<Pid> {
        self.clock.forget();
        self.child.take()
    }

    fn reap(&mut self) -> io::Result<ExitStatus> {
        let child = self
            .take()
            .ok_or_else(|| io::Error::other("the process was reaped already"))?;
        self.server
            .map_or_else(|| reap(child), PersistentProcess::read_fork_status)
    }
}

impl Drop for GroupLeader<'_> {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        if self.child.is_some() {
            let _ = self.reap();
        }
    }
}

/// Returns the result of a process that was stopped before it started.
fn never_started() -> ProcessResult {
    let output = ProcessOutput {
        exit: ProcessExit::Signal(SIGKILL),
        ..ProcessOutput::default()
    };
    ProcessResult {
        output,
        stopped: true,
        suspended: None,
    }
}

pub(super) fn exit_from_status(status: ExitStatus) -> ProcessExit {
    match (status.code(), status.signal()) {
        (Some(code), _) => ProcessExit::Code(code),
        (None, signal) => {
            let signal = signal.unwrap_or(SIGKILL);
            // macOS numbers some signals differently, and results must mean the same everywhere.
            let named = signal_name(signal).and_then(ProcessExit::from_signal_name);
            named.unwrap_or(ProcessExit::Signal(signal))
        }
    }
}

/// How long the pipes are drained after the leader exits. Only a grandchild that keeps writing
/// makes it take this long.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a spawn is retried while the system is short of processes, memory or descriptors.
const SHORTAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Retries `attempt` while the system is out of a resource that exiting processes release (a test
/// may have exhausted it), or while a process still has the program open for writing. Returns
/// `None` if the switch is raised in the meantime.
pub(super) fn retry_on_shortage<T>(
    switch: &StopSwitch,
    mut attempt: impl FnMut() -> io::Result<T>,
) -> io::Result<Option<T>> {
    let begun = Instant::now();
    let mut pause = Duration::from_millis(1);
    loop {
        let error = match attempt() {
            Ok(done) => return Ok(Some(done)),
            Err(error) => error,
        };
        let is_transient = matches!(
            Errno::from_io_error(&error),
            Some(
                Errno::AGAIN
                    | Errno::NOMEM
                    | Errno::MFILE
                    | Errno::NFILE
                    | Errno::TXTBSY
                    | Errno::INTR
            )
        );
        if !is_transient || begun.elapsed() >= SHORTAGE_TIMEOUT {
            return Err(error);
        }
        let mut switch = [PollFd::from_borrowed_fd(switch.descriptor(), PollFlags::IN)];
        if poll(&mut switch, Some(&timespec(pause))).is_ok_and(|ready| ready > 0) {
            return Ok(None);
        }
        pause = (pause * 2).min(Duration::from_millis(200));
    }
}

/// The descriptors that poll reported as ready.
pub(super) struct ReadyDescriptors {
    pub ended: bool,
    pub switch: bool,
    pub streams: [bool; 2],
}

/// Waits up to `timeout` for an event. If interrupted by a signal, polls once more without waiting.
pub(super) fn wait(
    end: Option<BorrowedFd<'_>>,
    switch: &StopSwitch,
    [stdout, stderr]: &[NonBlockingStream<'_>; 2],
    timeout: Option<Duration>,
) -> Result<ReadyDescriptors, Errno> {
    // List each descriptor at most once, because macOS only fills in the last of duplicate entries.
    let wanted = [end, Some(switch.descriptor()), stdout.pipe(), stderr.pipe()];
    let awaited = |descriptor| PollFd::from_borrowed_fd(descriptor, PollFlags::IN);
    let mut list: Vec<PollFd<'_>> = wanted.into_iter().flatten().map(awaited).collect();
    let mut timeout = timeout.map(timespec);
    while let Err(errno) = poll(&mut list, timeout.as_ref()) {
        if errno != Errno::INTR {
            return Err(errno);
        }
        timeout = Some(Timespec::default());
    }
    let mut answers = list.iter().map(|item| !item.revents().is_empty());
    let [ended, switch, out, err] =
        wanted.map(|descriptor| descriptor.is_some() && answers.next() == Some(true));
    Ok(ReadyDescriptors {
        ended,
        switch,
        streams: [out, err],
    })
}

/// Reads until both pipes reach EOF and `is_group_alive` returns false, or until the deadline.
/// Returns whether the run was stopped in the meantime. Returns immediately if the process must be
/// killed.
pub(super) fn read_until(
    until: Instant,
    switch: &StopSwitch,
    streams: &mut [NonBlockingStream<'_>; 2],
    buffer: &mut [u8],
    is_group_alive: &dyn Fn() -> bool,
) -> bool {
    let mut stopped = false;
    while streams.iter().any(|stream| stream.pipe().is_some()) || is_group_alive() {
        let rest = until
            .saturating_duration_since(switch.clock.now())
            .min(FILE_POLL_INTERVAL);
        let Ok(ready) = wait(None, switch, streams, Some(rest)) else {
            break;
        };
        if ready.switch {
            let stage = switch.drain_and_get_stage();
            stopped |= stage > StopUrgency::Run;
            if stage == StopUrgency::Kill {
                break;
            }
        }
        read_ready(streams, ready.streams, buffer);
        if rest.is_zero() {
            break;
        }
    }
    stopped
}

/// Reads once from each ready pipe, and reads any new data from files.
pub(super) fn read_ready(
    streams: &mut [NonBlockingStream<'_>; 2],
    ready: [bool; 2],
    buffer: &mut [u8],
) {
    for (stream, ready) in streams.iter_mut().zip(ready) {
        if ready {
            stream.read(buffer);
        }
        stream.read_file(buffer);
    }
}

/// Reads what is in the pipes, without waiting for more.
pub(super) fn drain(
    end: BorrowedFd<'_>,
    switch: &StopSwitch,
    streams: &mut [NonBlockingStream<'_>; 2],
    buffer: &mut [u8],
) {
    let until = Instant::now() + DRAIN_TIMEOUT;
    let Ok(ready) = wait(Some(end), switch, streams, Some(Duration::ZERO)) else {
        return;
    };
    for (stream, readable) in streams.iter_mut().zip(ready.streams) {
        stream.read_file(buffer);
        let mut more = readable;
        while more {
            more = stream.read(buffer) == PipeRead::Some && Instant::now() < until;
        }
    }
}

fn timespec(duration: Duration) -> Timespec {
    // On macOS, poll takes a 32-bit millisecond timeout. Every caller waits again if it wakes too
    // early.
    const MAX_WAIT: Duration = Duration::from_hours(24);
    Timespec::try_from(duration.min(MAX_WAIT)).unwrap_or_default()
}
