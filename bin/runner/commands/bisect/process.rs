//! Runs the commands of a bisection: git and the build.
//!
//! Each command has a process group of its own, so Ctrl-C reaches none of them. The build is ended through a switch, and
//! git always finishes what it has begun.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use flotilla_messages::{LeaseId, Output};
use flotilla_os::ReadRoot;
use flotilla_os::process::{Launch, Launcher, Limits, RunId, StopSwitch, Worker};

use super::error::BisectError;

/// The number of bytes that are kept of what a command prints: enough for git to list the files of any repository.
const MAX_OUTPUT: usize = 1 << 30;
/// The time between SIGTERM and SIGKILL for a command that takes too long.
const GRACE: Duration = Duration::from_secs(2);

/// A command, with the environment of this process.
pub struct Process<'a> {
    /// The program and its arguments.
    pub argv: &'a [OsString],
    /// The current directory.
    pub dir: &'a Path,
    /// Variables that the command must not see.
    pub unset_env: &'a [String],
    /// The run whose reaper ends the command if this process is killed.
    pub run: &'a RunId,
    /// The time limit.
    pub timeout: Duration,
}

impl Process<'_> {
    /// Runs the command until it ends or the switch is raised.
    ///
    /// # Errors
    /// The command does not start.
    pub fn output(&self, switch: &StopSwitch) -> Result<Output, BisectError> {
        let launcher = Launcher::new(ReadRoot::new(self.dir), std::env::vars_os().collect());
        let marker = self.run.value(LeaseId(0));
        let env = BTreeMap::new();
        let launch = Launch::plain(self.argv, &env, self.unset_env, &marker);
        let limits = Limits {
            timeout: self.timeout,
            grace: Some(GRACE),
            abort: false,
            cap: MAX_OUTPUT,
        };
        let ended = Worker::new()?.run_plain(&launcher, launch, limits, switch)?;
        Ok(ended.output)
    }
}
