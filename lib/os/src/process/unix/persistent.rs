//! A long-lived process that runs many tests, one at a time: the fork server of [the built-in
//! shell](super::ForkServer), of [a paused engine](super::paused_engine) or of [V8's unit
//! tests](flotilla_messages::fork_server), or a [warm engine](flotilla_messages::WarmRunSpec).

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::io::{ErrorKind, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::fork_server::{ForkResponse, MAX_HEADER};
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::warm::{PersistentProcessError, parse_answer};
use flotilla_messages::{CapturedStream, ProcessExit, ProcessOutput};
use rustix::process::{Pid, Signal, kill_process_group};

use super::pause::CHECK_INTERVAL;
use super::paused_engine::PauseState;
use super::slot::{ProcessSlot, drain, exit_from_status, read_ready, wait};
use crate::process::backend::MemoryWatch;
use crate::process::output::{NonBlockingStream, OutputSource};
use crate::process::{LaunchSpec, ProcessLauncher, ProcessLimits, StopSwitch, StopUrgency};

/// The timeout for reads and writes on the process's socket.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval at which an engine is polled for its exit.
const END_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A persistent process, killed when this is dropped. It carries the run's marker, so the reaper
/// can find it.
pub struct PersistentProcess {
    child: Child,
    /// The process's standard input.
    pub(super) socket: UnixStream,
    /// The process's standard output and standard error.
    pub(super) pipes: [Arc<OwnedFd>; 2],
    /// Empty unless the process is a paused engine.
    pub(super) pause_state: PauseState,
    command: CommandKey,
    /// The number of tests submitted to the process.
    pub(super) test_count: u32,
    /// A random offset added to test numbers, so that a test cannot guess its number.
    pub(super) offset: u32,
    /// When a warm engine's memory is checked next. The interval spans tests, because many short
    /// ones may each leak a little.
    next_check: Instant,
    memory: MemoryWatch,
}

/// The parts of a command that must be the same for its process to be reused.
struct CommandKey {
    argv: Vec<OsString>,
    env: BTreeMap<String, String>,
    unset: Vec<String>,
}

impl PersistentProcess {
    /// Whether the process can be reused: it runs this command, and has received fewer than
    /// `max_tests` tests.
    pub fn fits(&self, launch: LaunchSpec<'_>, max_tests: u32) -> bool {
        let CommandKey { argv, env, unset } = &self.command;
        self.test_count < max_tests
            && argv == launch.argv
            && env == launch.env
            && unset == launch.unset
    }

    /// Returns the number of tests that the process has received.
    pub fn test_count(&self) -> u32 {
        self.test_count
    }

    /// Starts a process. Blocks while `switch` is paused.
    ///
    /// # Errors
    /// The command cannot be started.
    pub fn start(
        launcher: &ProcessLauncher,
        launch: LaunchSpec<'_>,
        switch: &StopSwitch,
    ) -> io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(SOCKET_TIMEOUT))?;
        socket.set_write_timeout(Some(SOCKET_TIMEOUT))?;
        let (out, out_end) = io::pipe()?;
        let (err, err_end) = io::pipe()?;
        let mut command = launcher.command(launch).map_err(io::Error::other)?;
        command
            .stdin(OwnedFd::from(theirs))
            .stdout(out_end)
            .stderr(err_end);
        let child = switch.clock.start_untracked(|| command.spawn())?;
        let command = CommandKey {
            argv: launch.argv.to_vec(),
            env: launch.env.clone(),
            unset: launch.unset.to_vec(),
        };
        Ok(Self {
            child,
            socket,
            pipes: [out, err].map(|pipe| Arc::new(pipe.into())),
            pause_state: PauseState::default(),
            command,
            test_count: 0,
            memory: MemoryWatch::default(),
            next_check: switch.clock.now() + CHECK_INTERVAL,
            offset: RandomState::new().hash_one(0) as u32,
        })
    }

    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Sends a request line. Returns the process's PID.
    fn send_request(&self, request: &str) -> io::Result<Pid> {
        if request.contains('\n') {
            return Err(ErrorKind::InvalidInput.into());
        }
        match (&self.socket).write_all(format!("{request}\n").as_bytes()) {
            // The process has already exited, which is detected while waiting for its response.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(self.pid()),
            written => written.map(|()| self.pid()),
        }
    }

    pub(super) fn sources(&self) -> [OutputSource; 2] {
        self.pipes.clone().map(OutputSource::Pipe)
    }
}

impl Drop for PersistentProcess {
    fn drop(&mut self) {
        let _ = kill_process_group(self.pid(), Signal::KILL);
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl ProcessSlot {
    /// Runs a file in a warm engine.
    ///
    /// # Errors
    /// [`PersistentProcessError`]
    pub fn run_warm(
        &mut self,
        engine: &mut PersistentProcess,
        file: &Path,
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Result<ProcessOutput, PersistentProcessError> {
        let path = file
            .to_str()
            .ok_or(io::Error::from(ErrorKind::InvalidFilename))?;
        let number = engine
            .offset
            .wrapping_add(engine.test_count)
            .wrapping_add(1);
        let request = format!("{number} {path}");
        let answer = |stdout: &NonBlockingStream<'_>| {
            let latest = stdout.latest();
            let answer = parse_answer(&latest, number)?;
            Ok(answer.map(|(before, code)| (latest.len() - before.len(), code)))
        };
        match self.exchange(engine, &request, limits, switch, answer) {
            Ok((mut output, (answer_len, code))) => {
                output.stdout.remove_end(answer_len);
                output.exit = ProcessExit::Code(code);
                output.warm = true;
                Ok(output)
            }
            Err(mut error) => {
                if let PersistentProcessError::Ended(output)
                | PersistentProcessError::TimedOut(output) = &mut error
                {
                    output.warm = true;
                }
                Err(error)
            }
        }
    }

    /// Runs the GoogleTest tests that match `filter` in a fork of V8's `server`.
    ///
    /// # Errors
    /// [`PersistentProcessError`]
    pub fn run_unit_test(
        &mut self,
        server: &mut PersistentProcess,
        filter: &str,
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Result<ProcessOutput, PersistentProcessError> {
        let answer =
            |stdout: &NonBlockingStream<'_>| ForkResponse::parse(stdout.kept(), limits.cap);
        // Capture more than any valid response needs, so that the parser rejects an oversized one
        // before the stream is truncated.
        let cap = limits.cap.saturating_add(2 * MAX_HEADER);
        let (printed, response) = self.exchange(
            server,
            filter,
            ProcessLimits { cap, ..limits },
            switch,
            answer,
        )?;
        let wait_status = if response.code < 0 {
            -response.code
        } else {
            response.code << 8
        };
        Ok(ProcessOutput {
            exit: exit_from_status(ExitStatus::from_raw(wait_status)),
            stdout: CapturedStream::whole(&printed.stdout.bytes[response.stdout]),
            stderr: CapturedStream::whole(&printed.stdout.bytes[response.stderr]),
            ..printed
        })
    }

    /// Closes an engine's input and waits for it to exit. Returns its final output, or `None` if it
    /// times out or is stopped.
    pub fn retire(
        &mut self,
        mut engine: PersistentProcess,
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Option<ProcessOutput> {
        let streams = NonBlockingStream::pair(engine.sources(), limits.cap, None);
        let output = self.close_input_and_wait(&mut engine, streams, limits, switch)?;
        Some(ProcessOutput {
            warm: true,
            ..output
        })
    }

    fn close_input_and_wait(
        &mut self,
        engine: &mut PersistentProcess,
        mut streams: [NonBlockingStream<'_>; 2],
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Option<ProcessOutput> {
        engine.socket.shutdown(Shutdown::Write).ok()?;
        let until = Instant::now() + limits.timeout;
        let status = loop {
            if let Some(status) = engine.child.try_wait().ok()? {
                break status;
            }
            let ready = wait(None, switch, &streams, Some(END_POLL_INTERVAL)).ok()?;
            if switch.drain_and_get_stage() > StopUrgency::Run || Instant::now() > until {
                return None;
            }
            read_ready(&mut streams, ready.streams, &mut self.buffer);
        };
        drain(
            engine.socket.as_fd(),
            switch,
            &mut streams,
            &mut self.buffer,
        );
        let [stdout, stderr] = streams.map(NonBlockingStream::finish);
        Some(ProcessOutput {
            exit: exit_from_status(status),
            stdout,
            stderr,
            ..ProcessOutput::default()
        })
    }

    /// Sends a request, and waits until `answer` finds the response in standard output. Returns
    /// everything that the process has printed meanwhile, and the response that `answer` parsed.
    fn exchange<T>(
        &mut self,
        engine: &mut PersistentProcess,
        request: &str,
        limits: ProcessLimits,
        switch: &StopSwitch,
        answer: impl Fn(&NonBlockingStream<'_>) -> Result<Option<T>, PersistentProcessError>,
    ) -> Result<(ProcessOutput, T), PersistentProcessError> {
        engine.test_count += 1;
        let result = self.request_and_wait(engine, request, limits, switch, answer);
        switch.clock.forget();
        result
    }

    fn request_and_wait<T>(
        &mut self,
        engine: &mut PersistentProcess,
        request: &str,
        limits: ProcessLimits,
        switch: &StopSwitch,
        answer: impl Fn(&NonBlockingStream<'_>) -> Result<Option<T>, PersistentProcessError>,
    ) -> Result<(ProcessOutput, T), PersistentProcessError> {
        let mut streams = NonBlockingStream::pair(engine.sources(), limits.cap, None);
        let end = engine.socket.as_fd();
        // Reject output printed between two tests, which could be mistaken for the next test's
        // proof of success.
        if engine.test_count > 1 {
            drain(end, switch, &mut streams, &mut self.buffer);
            let late = streams[0].latest();
            if !late.is_empty() {
                let printed = untrusted_text(late.trim_ascii(), SHORT);
                return Err(PersistentProcessError::LateOutput(printed));
            }
        }

        let clock = &switch.clock;
        let started = SystemTime::now();
        let (_, begun) = clock.start_process(|| engine.send_request(request))?;
        let age = || clock.now().saturating_duration_since(begun);
        while answer(&streams[0])?.is_none() {
            let Some(rest) = limits.timeout.checked_sub(age()) else {
                let [stdout, stderr] = streams.map(NonBlockingStream::finish);
                return Err(PersistentProcessError::TimedOut(Box::new(ProcessOutput {
                    exit: ProcessExit::Signal(Signal::KILL.as_raw()),
                    timed_out: true,
                    stdout,
                    stderr,
                    duration: age(),
                    ..ProcessOutput::default()
                })));
            };
            let now = clock.now();
            if now >= engine.next_check {
                engine.next_check = now + CHECK_INTERVAL;
                if engine
                    .memory
                    .check(engine.pid(), None, limits.memory)
                    .is_some()
                {
                    return Err(PersistentProcessError::MemoryLimit);
                }
            }
            let rest = rest.min(engine.next_check - now);
            let ready = wait(Some(end), switch, &streams, Some(rest)).map_err(io::Error::from)?;
            if ready.switch && switch.drain_and_get_stage() > StopUrgency::Run {
                return Err(PersistentProcessError::Stopped);
            }
            if ready.ended {
                drain(end, switch, &mut streams, &mut self.buffer);
                if answer(&streams[0])?.is_some() {
                    break;
                }
                let output = self.close_input_and_wait(engine, streams, limits, switch);
                return Err(match output {
                    Some(output) => PersistentProcessError::Ended(Box::new(output)),
                    None if switch.drain_and_get_stage() > StopUrgency::Run => {
                        PersistentProcessError::Stopped
                    }
                    None => io::Error::from(ErrorKind::BrokenPipe).into(),
                });
            }
            read_ready(&mut streams, ready.streams, &mut self.buffer);
        }
        let duration = age();
        // Standard error is a separate pipe, so its last bytes may not have been read yet.
        drain(end, switch, &mut streams, &mut self.buffer);
        let Some(response) = answer(&streams[0])? else {
            // So much output followed the response that it is no longer in the buffer.
            let printed = untrusted_text(&*streams[0].latest(), SHORT);
            return Err(PersistentProcessError::LateOutput(printed));
        };
        let [stdout, stderr] = streams.map(NonBlockingStream::finish);
        let output = ProcessOutput {
            stdout,
            stderr,
            duration,
            started: Some(started),
            ..ProcessOutput::default()
        };
        Ok((output, response))
    }
}
