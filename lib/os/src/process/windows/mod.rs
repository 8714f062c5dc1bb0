//! Processes on Windows. Each command runs in a [job](job::Job), so no reaper is needed.
//!
//! Windows cannot pause a run, fork, or keep an engine warm. The corresponding items are stubs, and
//! their callers continue without those features.

mod job;
mod slot;

use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::path::Path;
use std::process::Command;

use flotilla_messages::ProcessOutput;

pub use self::job::starting_detached;
pub use self::slot::ProcessSlot;
use super::{
    HungCommand, HungProcess, LaunchSpec, ProcessLauncher, ProcessLimits, ProcessResult,
    StdioWiring, StopSwitch,
};

/// Leaves a command as it is: its [job](job::Job) gives it a group.
pub(super) fn lead_group(_: &mut Command, _name: &OsStr, _: StdioWiring<'_>) {}

/// Does nothing: on Windows, a child's exit code cannot be lost.
///
/// # Errors
/// Never fails on this platform.
pub fn keep_child_status() -> io::Result<()> {
    Ok(())
}

/// The clock of a slot, which is never paused.
pub(super) struct PausableClock;

/// A stub: the process keeps running, since it cannot be paused.
pub struct PausedProcess<'a>(PhantomData<&'a ()>);

impl PausableClock {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self)
    }

    pub(super) fn pause(&self) -> PausedProcess<'_> {
        PausedProcess(PhantomData)
    }
}

/// Uninhabited, since Windows has no persistent processes.
///
/// The private field hides that from other crates, whose portable code would otherwise be reported
/// as unreachable.
pub struct PersistentProcess(!);

#[expect(missing_docs, reason = "see the docs for Linux")]
mod absent {
    use super::*;

    impl HungCommand {
        pub fn freeze(&self) -> Vec<HungProcess> {
            Vec::new()
        }
    }

    impl PersistentProcess {
        pub fn fits(&self, _: LaunchSpec<'_>, _: u32) -> bool {
            self.0
        }

        pub fn test_count(&self) -> u32 {
            self.0
        }

        pub fn is_outdated(&self) -> bool {
            self.0
        }

        pub fn start(_: &ProcessLauncher, _: LaunchSpec<'_>, _: &StopSwitch) -> io::Result<Self> {
            Err(ErrorKind::Unsupported.into())
        }
    }

    impl ProcessSlot {
        pub fn run_warm(
            &mut self,
            engine: &mut PersistentProcess,
            _: &Path,
            _: ProcessLimits,
            _: &StopSwitch,
        ) -> Result<ProcessOutput, flotilla_messages::warm::PersistentProcessError> {
            engine.0
        }

        pub fn run_unit_test(
            &mut self,
            server: &mut PersistentProcess,
            _: &str,
            _: ProcessLimits,
            _: &StopSwitch,
        ) -> Result<ProcessOutput, flotilla_messages::warm::PersistentProcessError> {
            server.0
        }

        pub fn retire(
            &mut self,
            engine: PersistentProcess,
            _: ProcessLimits,
            _: &StopSwitch,
        ) -> Option<ProcessOutput> {
            engine.0
        }

        pub fn start_paused(
            &mut self,
            _: &ProcessLauncher,
            _: LaunchSpec<'_>,
            _: &Path,
            _: ProcessLimits,
            _: &StopSwitch,
        ) -> Result<PersistentProcess, crate::process::ForkObstacle> {
            Err(crate::process::ForkObstacle::Unsupported)
        }

        pub fn run_forked(
            &mut self,
            server: &mut PersistentProcess,
            _: &[OsString],
            _: LaunchSpec<'_>,
            _: ProcessLimits,
            _: &StopSwitch,
        ) -> Option<ProcessResult> {
            server.0
        }
    }
}

pub(super) mod preparation {
    use super::*;
    use crate::process::preparation::{PrepareError, PrepareStep};

    pub fn take_step(_: PrepareStep) -> Result<(), PrepareError> {
        Err(PrepareError::System(ErrorKind::Unsupported.into()))
    }

    pub fn execute(_: &mut Command) -> io::Error {
        ErrorKind::Unsupported.into()
    }
}

/// A stub reaper that is never started, since Windows terminates the jobs of a killed process.
#[expect(missing_docs, reason = "see the docs for Linux")]
pub mod reaper {
    use std::process::ExitCode;
    use std::time::Duration;

    use super::*;
    use crate::process::RunId;
    use crate::terminal::KeyboardMode;

    #[derive(Debug, thiserror::Error)]
    pub enum ReaperError {}

    pub struct ReaperGuard;

    impl ReaperGuard {
        pub fn spawn(
            _: &[OsString],
            _: &RunId,
            _: Option<&Path>,
            _: KeyboardMode,
        ) -> Result<Self, ReaperError> {
            Ok(Self)
        }

        pub fn wait_ready(&mut self, _: Duration) -> Result<(), ReaperError> {
            Ok(())
        }

        pub fn set_modes_and_read_keys(&mut self) -> Vec<u8> {
            Vec::new()
        }

        pub fn restore_terminal(&mut self) {}

        pub fn dismiss(self) {}
    }

    pub fn main(_run: &str) -> ExitCode {
        ExitCode::FAILURE
    }
}
