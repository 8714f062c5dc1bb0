//! The runner's side of the reaper.

use std::ffi::OsString;
use std::io::Read;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::Pid;

use super::terminal::TerminalModes;
use crate::marker::{self, RunId};

/// Why there is no reaper.
#[derive(Debug, thiserror::Error)]
pub enum ReaperError {
    /// This system has no way to find a run's processes.
    #[error("cleaning up after a killed process is not supported on this system")]
    Unsupported,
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
    /// [`super::main()`]. `temp_dir` is where the run has its temporary directory, if not in that of the system.
    /// `terminal` is the one whose modes the run will change, if it will.
    ///
    /// # Errors
    /// [`ReaperError`] if the reaper cannot be started.
    pub fn spawn(
        command: &[OsString],
        run: &RunId,
        temp_dir: Option<&Path>,
        terminal: Option<TerminalModes>,
    ) -> Result<Self, ReaperError> {
        if !cfg!(target_os = "linux") {
            return Err(ReaperError::Unsupported);
        }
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
    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.reaper)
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
        let mut reported = 0;
        loop {
            let rest = until.saturating_duration_since(Instant::now());
            let timeout = Timespec::try_from(rest).ok();
            let mut list = [PollFd::new(&report, PollFlags::IN)];
            match poll(&mut list, timeout.as_ref()) {
                Ok(0) => break,
                Ok(_) => {
                    reported = report.read(&mut [0]).unwrap_or(0);
                    break;
                }
                Err(_) if rest.is_zero() => break,
                Err(_) => {}
            }
        }
        if reported == 1 {
            Ok(())
        } else {
            Err(ReaperError::Silent(patience))
        }
    }

    /// Changes the terminal's modes for this run, if it is in the foreground, and returns the keys that were typed since
    /// the last call. Errors are ignored: the run works in any mode.
    pub fn read_keys(&mut self) -> Vec<u8> {
        let (Some(terminal), Some(pipe)) = (&mut self.terminal, &mut self.reaper.stdin) else {
            return Vec::new();
        };
        let _ = terminal.change(pipe);
        terminal.read_keys()
    }

    /// Restores the terminal's modes if the terminal still exists.
    pub fn restore_terminal(&mut self) {
        if let (Some(terminal), Some(pipe)) = (&mut self.terminal, &mut self.reaper.stdin) {
            let _ = terminal.restore(pipe);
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
