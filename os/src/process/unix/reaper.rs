//! Makes sure that no process of a run outlives the runner, even if the runner is killed with SIGKILL.
//!
//! At its start, the runner spawns a small process, the reaper, whose standard input is a pipe that only the runner
//! holds. When that pipe ends, the runner is gone, and the reaper kills every process whose environment contains the
//! run's [marker]. This costs the tests nothing, and finds grandchildren that left their
//! group and session. A runner may die in the middle of a spawn. The half-made child then holds a copy of the pipe
//! until it has become the test's program, so the end of the pipe also shows that no more processes will follow.
//!
//! Only Linux can search processes in this way. Elsewhere, each worker has a guard that kills its process group.
//!
//! The reaper also restores the terminal's modes, if the runner had changed them and was killed.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitCode, Stdio};

use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::setsid;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};

use crate::interrupts::survive;

use crate::process::marker::{self, RunId};
use crate::process::{backend, scratch};
use crate::terminal::{ModeChange, TerminalModes, TypedKeys};

/// Why there is no reaper.
#[derive(Debug, thiserror::Error)]
pub enum ReaperError {
    /// No command was given.
    #[error("there is no command to start the reaper")]
    NoCommand,
    /// The reaper cannot be started.
    #[error("cannot start the reaper {}: {source}", program.display())]
    Spawn {
        /// The reaper's program.
        program: std::path::PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The reaper was started but did not report in time.
    #[error("the reaper did not start within {0:?}")]
    Silent(Duration),
}

/// A reaper at work. When this value is dropped or its process dies, the reaper kills the run's processes and restores
/// the terminal.
pub struct ReaperGuard {
    terminal: Option<TerminalModes>,
    // Holds the reaper's standard input: the pipe's only write end, closed on exec like all of std's descriptors.
    reaper: Child,
    report: Option<ChildStdout>,
}

impl ReaperGuard {
    /// Starts the reaper of a run. The words of `command`, followed by the run's id, must start a process that calls
    /// [`main`]. `temp_dir` is where the run has its temporary directory, if not in that of the system.
    /// `keys` says how the run will change the modes of the terminal.
    ///
    /// # Errors
    /// [`ReaperError`] if the reaper cannot be started.
    pub fn spawn(
        command: &[OsString],
        run: &RunId,
        temp_dir: Option<&Path>,
        keys: TypedKeys,
    ) -> Result<Self, ReaperError> {
        let terminal = TerminalModes::new(keys);

        let (program, args) = command.split_first().ok_or(ReaperError::NoCommand)?;
        let kept = terminal
            .as_ref()
            .and_then(|terminal| terminal.descriptor().ok());
        let mut reaper = Command::new(program)
            .args(args)
            .arg(run.to_string())
            // A runner that is itself a test has a marker. Its reaper must not be killed together with it.
            .env_remove(marker::VARIABLE)
            .envs(temp_dir.map(|dir| ("TMPDIR", dir)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // The reaper prints nothing: this is how it keeps the terminal.
            .stderr(kept.map_or_else(Stdio::null, Stdio::from))
            .spawn()
            .map_err(|source| ReaperError::Spawn {
                program: program.into(),
                source,
            })?;
        let report = reaper.stdout.take();
        Ok(Self {
            terminal,
            reaper,
            report,
        })
    }

    /// Returns the process id of the reaper, a child of the thread that called [`ReaperGuard::spawn`].
    pub fn pid(&self) -> u32 {
        self.reaper.id()
    }

    /// Waits until the reaper is in a session of its own, where signals meant for the runner's group do not reach it.
    ///
    /// # Errors
    /// [`ReaperError::Silent`] if it does not report within `patience`.
    pub fn wait_ready(&mut self, patience: Duration) -> Result<(), ReaperError> {
        let Some(mut report) = self.report.take() else {
            return Ok(());
        };
        let until = Instant::now() + patience;
        loop {
            let rest = until.saturating_duration_since(Instant::now());
            let timeout = Timespec::try_from(rest).ok();
            let mut list = [PollFd::new(&report, PollFlags::IN)];
            match poll(&mut list, timeout.as_ref()) {
                Ok(1..) if report.read(&mut [0]).is_ok_and(|count| count == 1) => return Ok(()),
                Ok(_) => break,
                Err(_) if rest.is_zero() => break,
                Err(_) => {}
            }
        }
        Err(ReaperError::Silent(patience))
    }

    /// Changes the terminal's modes for this run, if it is in the foreground, and returns the keys that were typed since
    /// the last call. Errors are ignored: the run works in any mode.
    pub fn read_keys(&mut self) -> Vec<u8> {
        let (Some(terminal), Some(pipe)) = (&mut self.terminal, &mut self.reaper.stdin) else {
            return Vec::new();
        };
        if let Err(error) = terminal.change(pipe) {
            log::debug!("cannot change the modes of the terminal: {error}");
        }
        terminal.read_keys()
    }

    /// Restores the terminal's modes if the terminal still exists.
    pub fn restore_terminal(&mut self) {
        if let (Some(terminal), Some(pipe)) = (&mut self.terminal, &mut self.reaper.stdin)
            && let Err(error) = terminal.restore(pipe)
        {
            log::debug!("cannot restore the terminal: {error}");
        }
    }

    /// Ends the reaper: nothing is left for it to do.
    pub fn dismiss(mut self) {
        self.restore_terminal();
        // The reaper is killed before its pipe ends: otherwise it would look through all processes for nothing.
        let _ = self.reaper.kill();
        let _ = self.reaper.wait();
    }
}

impl Drop for ReaperGuard {
    fn drop(&mut self) {
        self.restore_terminal();
    }
}

/// Runs the reaper process, for the binary's hidden subcommand: waits for the end of standard input, then restores the
/// terminal, ends all processes of `run` and removes its temporary files. Exit code 0 if nothing is left, 1 if something
/// did not die, 2 for an invalid id.
pub fn main(run: &str) -> ExitCode {
    let Some(run) = RunId::parse(run) else {
        return ExitCode::from(2);
    };
    backend::name_reaper();
    // This fails only for a group's leader. Job control signals of a shell do not reach that one either, as its group
    // is its own.
    let _ = setsid();
    // Signals meant for the runner must not end its reaper.
    survive(&[SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2]);
    // Do not keep a file system busy.
    let _ = std::env::set_current_dir("/");
    let mut report = io::stdout();
    let _ = report.write_all(b"r").and_then(|()| report.flush());
    if let Some(change) = wait_for_end() {
        change.undo(io::stderr());
    }
    let ended = backend::end_all(&run);
    scratch::remove(&scratch::path(&run, None));
    if ended {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Waits until the runner has exited. Returns its last change of the terminal.
fn wait_for_end() -> Option<ModeChange> {
    let lines = io::stdin().lines().map_while(Result::ok);
    lines.last().and_then(|line| ModeChange::parse(&line))
}
