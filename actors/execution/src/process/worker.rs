//! The loop that supervises one process.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::{Exit, Output, PrintedTo};
use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, waitpid};

use super::capture::{LongReader, OutputSource, Stream};
use super::clock::{self, ProcessClock, Suspension};
use super::end_watch::EndWatch;
use super::forks::ForkEnd;
use super::launch::{Launch, Launcher, ProcessError, Wiring};
use super::memory::Meter;
use super::portable::WaitThread;
use super::resident::Resident;
use super::spawn;
use super::stop_signal::{StopSignal, StopStage};
use super::streams::{Spawner, Starter};
use super::waiting::{READ_FILES, drain, patiently, read_ready, read_until, wait};
use crate::executor::LeaseId;
use crate::orphans::Orphans;

/// The time from SIGTERM to SIGKILL when a process is stopped.
const GRACE: Duration = Duration::from_secs(1);
/// The time after SIGKILL until a process is left alone: it sleeps in the kernel, or belongs to another user.
const PATIENCE: Duration = Duration::from_secs(5);
/// The default capacity of a pipe in bytes: one read empties it.
const BUFFER: usize = 64 << 10;
/// The number of SIGKILL.
const SIGKILL: i32 = 9;

/// The limits of a process.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum duration.
    pub timeout: Duration,
    /// The time that its group has from SIGTERM to SIGKILL after the timeout; `None` to send SIGKILL at once.
    pub grace: Option<Duration>,
    /// Whether the grace period begins with SIGABRT instead of SIGTERM.
    pub abort: bool,
    /// The number of bytes to keep of each stream: of a longer one, its first and its last half of that.
    pub cap: usize,
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// The process's output and exit.
    pub output: Output,
    /// Whether it was ended through its [`StopSignal`], so that its output is meaningless.
    pub stopped: bool,
    /// Why the process was killed before its deadline, if a signal had stopped it as a shell's job control does: "it was
    /// stopped by SIGTTOU: it tried to use the terminal". Nothing would have resumed it.
    pub suspended: Option<String>,
}

/// Creates the best watch that this system supports.
pub(super) fn best_watch() -> io::Result<Box<dyn EndWatch>> {
    #[cfg(target_os = "linux")]
    if let Some(pidfd) = super::linux::Pidfd::if_supported() {
        return Ok(Box::new(pidfd));
    }
    Ok(Box::new(WaitThread::start()?))
}

/// A runner of processes, one at a time, which reuses what it can between them.
pub struct Worker {
    /// Taken while a process runs; a new one is created if that run failed.
    watch: Option<Box<dyn EndWatch>>,
    /// Whether to measure the memory use of processes.
    measures: bool,
    null: File,
    pub(super) buffer: Box<[u8]>,
    /// Processes that were killed and did not end within `PATIENCE`.
    lingering: Vec<Pid>,
}

impl Worker {
    /// Creates a worker for this system.
    ///
    /// # Errors
    /// `/dev/null` cannot be opened, or no thread or descriptor is left.
    pub fn new() -> io::Result<Self> {
        Self::with(best_watch()?)
    }

    pub(super) fn with(watch: Box<dyn EndWatch>) -> io::Result<Self> {
        Ok(Self {
            watch: Some(watch),
            measures: false,
            null: File::open("/dev/null")?,
            buffer: vec![0; BUFFER].into_boxed_slice(),
            lingering: Vec::new(),
        })
    }

    /// Sets whether to measure the memory use of processes.
    #[must_use]
    pub fn measuring(mut self, wanted: bool) -> Self {
        self.measures = wanted;
        self
    }

    /// Runs one command to its end. `long` reads standard output and standard error if they are longer than the cap.
    ///
    /// # Errors
    /// [`ProcessError`] if it cannot be started or followed.
    pub fn run(
        &mut self,
        launcher: &Launcher,
        launch: Launch<'_>,
        limits: Limits,
        long: [LongReader<'_>; 2],
        stop_signal: &StopSignal,
    ) -> Result<Ended, ProcessError> {
        self.lingering
            .retain(|child| matches!(waitpid(Some(*child), WaitOptions::NOHANG), Ok(None)));
        let command = launcher.command(launch)?;
        let program = Path::new(command.get_program()).to_owned();
        let mut spawner = Spawner::new(command, launch.wiring, launcher.name_in_place(launch));
        let mut command = Starter::Spawn(&mut spawner);
        let unusable = |source| ProcessError::Follow {
            program: program.clone(),
            source,
        };
        let mut watch = match self.watch.take() {
            Some(watch) => watch,
            None => best_watch().map_err(unusable)?,
        };
        let result = self.supervise(
            &mut command,
            &mut *watch,
            limits,
            long,
            stop_signal,
            launch.orphans,
        );
        match result {
            Ok(Supervised::Ended(ended, None)) => {
                self.watch = Some(watch);
                Ok(ended)
            }
            Ok(Supervised::Stopped) => {
                self.watch = Some(watch);
                Ok(never_started())
            }
            Ok(Supervised::Ended(ended, Some(child))) => {
                log::warn!(
                    "process {child} of {} does not die: left to itself",
                    program.display()
                );
                self.lingering.push(child);
                Ok(ended)
            }
            Err(RunFault::Connect(source)) if !matches!(launch.wiring, Wiring::Pipes) => {
                Err(ProcessError::Prepare(format!(
                    "cannot open a file or terminal for its output: {source}"
                )))
            }
            Err(RunFault::Connect(source) | RunFault::Spawn(source)) => {
                self.watch = Some(watch);
                Err(launcher.explain(&program, source))
            }
            Err(RunFault::Follow(source)) => Err(unusable(source)),
        }
    }

    /// Runs the built-in shell with these arguments in a fork of `server`, as [`run`](Self::run) would in a new process.
    /// Returns `None` if the server has failed; it must not be used again then.
    pub fn run_forked(
        &mut self,
        server: &mut Resident,
        args: &[OsString],
        limits: Limits,
        long: [LongReader<'_>; 2],
        stop_signal: &StopSignal,
    ) -> Option<Ended> {
        server.tests += 1;
        let mut starter = Starter::Fork { server, args };
        match self.supervise(
            &mut starter,
            &mut ForkEnd(server),
            limits,
            long,
            stop_signal,
            None,
        ) {
            Ok(Supervised::Ended(ended, None)) => Some(ended),
            Ok(Supervised::Stopped) => Some(never_started()),
            Ok(Supervised::Ended(_, Some(_))) | Err(_) => None,
        }
    }

    fn supervise(
        &mut self,
        command: &mut Starter<'_, '_>,
        watch: &mut dyn EndWatch,
        limits: Limits,
        [long_out, long_err]: [LongReader<'_>; 2],
        stop_signal: &StopSignal,
        orphans: Option<(&Orphans, LeaseId)>,
    ) -> Result<Supervised, RunFault> {
        let Some(Spawned {
            child,
            out,
            err,
            begun,
            started,
        }) = self.start(command, stop_signal)?
        else {
            return Ok(Supervised::Stopped);
        };
        let clock = &stop_signal.clock;
        let mut leader = Leader {
            child: Some(child),
            clock,
            server: command.server(),
        };
        watch.arm(child).map_err(RunFault::Follow)?;

        let mut meter = Meter::new(child, begun, self.measures);
        let mut suspension = Suspension::new(begun);
        let mut streams = [
            Stream::new(out, limits.cap, long_out).live(&stop_signal.output, PrintedTo::Stdout),
            Stream::new(err, limits.cap, long_err).live(&stop_signal.output, PrintedTo::Stderr),
        ];
        let files = streams[0].is_file().then_some(READ_FILES);
        let mut phase = Phase::Running {
            deadline: begun.checked_add(limits.timeout),
        };
        let mut timed_out = false;
        let mut stopped = false;
        let mut ended = false;
        while !ended {
            // The clock is read before the process is looked at: this thread may be stopped for a while in between, and a
            // process that ended meanwhile did not time out.
            let now = clock.now();
            let end = watch.descriptor().map_err(RunFault::Follow)?;
            let look = matches!(phase, Phase::Running { .. }).then(|| suspension.rest(now));
            let rest = [phase.rest(now), meter.rest(now), look, files]
                .into_iter()
                .flatten()
                .min();
            let ready = wait(end, stop_signal, &streams, rest)
                .map_err(|errno| RunFault::Follow(errno.into()))?;
            ended = ready.ended;
            if !ended {
                if matches!(phase, Phase::Killed { until } if now >= until) {
                    break;
                }
                let printed = ready.streams.contains(&true);
                meter.read_if_due(clock.now(), printed, &mut self.buffer);
                if let Some((orphans, _)) = orphans.filter(|_| look == Some(Duration::ZERO)) {
                    orphans.reap_ended();
                }
                if matches!(phase, Phase::Running { .. }) && suspension.is_found(now, clock) {
                    leader.signal(Signal::KILL);
                    phase = Phase::Killed {
                        until: now + PATIENCE,
                    };
                }
                if let Some((signal, next)) = phase.overdue(now, limits) {
                    if matches!(phase, Phase::Running { .. }) {
                        timed_out = true;
                        meter.read(now, &mut self.buffer);
                    }
                    leader.signal(signal);
                    phase = next;
                }
            }
            if ready.stop_signal && !ended {
                let stage = stop_signal.stage();
                stopped |= stage > StopStage::Run;
                if let Some((signal, next)) = phase.stopped(clock.now(), stage) {
                    leader.signal(signal);
                    phase = next;
                }
            }
            read_ready(&mut streams, ready.streams, &mut self.buffer);
        }
        let duration = clock.now().saturating_duration_since(begun);
        if let (true, true, Phase::Terminating { until }, None) =
            (ended, timed_out, phase, leader.server)
        {
            // The grace period is for the whole group, not the leader alone: a wrapper may end before the engine below
            // it has printed everything. With our copies of the write ends closed, the pipes end with the last process
            // of the group.
            command.close_write_ends();
            // Files have no end: the rest of the group are orphans now.
            let goes_on = || {
                files
                    .and(orphans)
                    .is_some_and(|(all, lease)| !all.left_by(lease).is_empty())
            };
            stopped |= read_until(until, stop_signal, &mut streams, &mut self.buffer, &goes_on);
        }
        let of_test = orphans.filter(|_| ended && !timed_out && !stopped);
        let left_behind = of_test
            .map(|(orphans, lease)| orphans.left_by(lease))
            .unwrap_or_default();
        leader.kill_group();
        let exit = if ended {
            drain(
                watch.descriptor().map_err(RunFault::Follow)?,
                stop_signal,
                &mut streams,
                &mut self.buffer,
            );
            watch.disarm().map_err(RunFault::Follow)?;
            exit_of(leader.reap().map_err(RunFault::Follow)?)
        } else {
            Exit::Signal(SIGKILL)
        };
        let [stdout, stderr] = streams.map(Stream::finish);
        let memory = meter.seen();
        let started = Some(started);
        let output = Output {
            exit,
            timed_out,
            stdout,
            stderr,
            duration,
            memory,
            left_behind,
            started,
            ..Output::default()
        };
        Ok(Supervised::Ended(
            Ended {
                output,
                stopped,
                suspended: suspension.reason(),
            },
            leader.take(),
        ))
    }

    /// Starts the process with its streams connected; `None` if the run was stopped before that was possible.
    fn start(
        &self,
        command: &mut Starter<'_, '_>,
        stop_signal: &StopSignal,
    ) -> Result<Option<Spawned>, RunFault> {
        let pipes = patiently(stop_signal, || command.connect(&self.null));
        let Some([out, err]) = pipes.map_err(RunFault::Connect)? else {
            return Ok(None);
        };
        let spawned = patiently(stop_signal, || {
            let started = SystemTime::now();
            stop_signal
                .clock
                .start(|| command.spawn(&self.null))
                .map(|(child, begun)| (child, begun, started))
        });
        let spawned = spawned.map_err(RunFault::Spawn)?;
        Ok(spawned.map(|(child, begun, started)| Spawned {
            child,
            out,
            err,
            begun,
            started,
        }))
    }
}

/// A process that was just started.
struct Spawned {
    child: Pid,
    out: OutputSource,
    err: OutputSource,
    /// The time just before its start, by the worker's clock ...
    begun: Instant,
    /// ... and by the machine's.
    started: SystemTime,
}

/// The result of supervising a process.
#[expect(
    clippy::large_enum_variant,
    reason = "returned once for each process, and nearly always the large variant"
)]
enum Supervised {
    /// With the process, if it survived SIGKILL for longer than `PATIENCE`.
    Ended(Ended, Option<Pid>),
    /// The run was stopped before the process could be started.
    Stopped,
}

/// The step that failed.
enum RunFault {
    Connect(io::Error),
    Spawn(io::Error),
    Follow(io::Error),
}

/// The phase of a process, with the time when it ends.
#[derive(Clone, Copy)]
enum Phase {
    Running { deadline: Option<Instant> },
    Terminating { until: Instant },
    Killed { until: Instant },
}

impl Phase {
    /// Returns the signal to the group and the next phase, once this phase's time has passed.
    fn overdue(self, now: Instant, Limits { grace, abort, .. }: Limits) -> Option<(Signal, Self)> {
        let killed = (
            Signal::KILL,
            Self::Killed {
                until: now + PATIENCE,
            },
        );
        match self {
            Self::Running {
                deadline: Some(deadline),
            } if now >= deadline => {
                let until = grace.and_then(|grace| now.checked_add(grace));
                let signal = if abort { Signal::ABORT } else { Signal::TERM };
                Some(until.map_or(killed, |until| (signal, Self::Terminating { until })))
            }
            Self::Terminating { until } if now >= until => Some(killed),
            _ => None,
        }
    }

    /// Returns the signal and the next phase when the run is being stopped.
    fn stopped(self, now: Instant, stage: StopStage) -> Option<(Signal, Self)> {
        match (stage, self) {
            (StopStage::Terminate, Self::Running { .. }) => {
                Some((Signal::TERM, Self::Terminating { until: now + GRACE }))
            }
            (StopStage::Kill, Self::Running { .. } | Self::Terminating { .. }) => Some((
                Signal::KILL,
                Self::Killed {
                    until: now + PATIENCE,
                },
            )),
            _ => None,
        }
    }

    fn rest(self, now: Instant) -> Option<Duration> {
        let until = match self {
            Self::Running { deadline } => deadline?,
            Self::Terminating { until } | Self::Killed { until } => until,
        };
        Some(until.saturating_duration_since(now))
    }
}

/// A child that has not been reaped. Even after an error, its group is killed and it is reaped.
struct Leader<'a> {
    child: Option<Pid>,
    clock: &'a ProcessClock,
    /// Its parent, if that is a fork server.
    server: Option<&'a Resident>,
}

impl Leader<'_> {
    /// Signals the group, and the leader wherever it is.
    fn signal(&self, signal: Signal) {
        if let Some(pid) = self.child {
            clock::signal(pid, signal);
        }
    }

    /// Kills what is left of the group. An error means that nothing is left, or that this process may not kill it.
    fn kill_group(&self) {
        if let Some(pid) = self.child {
            let _ = kill_process_group(pid, Signal::KILL);
        }
    }

    /// Takes the child, if it has not been reaped: from now on nothing here signals it.
    fn take(&mut self) -> Option<Pid> {
        self.clock.forget();
        self.child.take()
    }

    fn reap(&mut self) -> io::Result<ExitStatus> {
        let child = self
            .take()
            .ok_or_else(|| io::Error::other("the process was reaped already"))?;
        self.server
            .map_or_else(|| spawn::reap(child), Resident::status_of_fork)
    }
}

impl Drop for Leader<'_> {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        if self.child.is_some() {
            let _ = self.reap();
        }
    }
}

/// Returns the result of a process that was stopped before it started.
fn never_started() -> Ended {
    let output = Output {
        exit: Exit::Signal(SIGKILL),
        ..Output::default()
    };
    Ended {
        output,
        stopped: true,
        suspended: None,
    }
}

fn exit_of(status: ExitStatus) -> Exit {
    match (status.code(), status.signal()) {
        (Some(code), _) => Exit::Code(code),
        (None, signal) => Exit::Signal(signal.unwrap_or(SIGKILL)),
    }
}
