//! Runs one test in a debugger (`--debugger`): with the terminal, without a time limit and without a verdict.

use std::ffi::OsString;
use std::io;
use std::process::ExitStatus;

use flotilla_messages::{Streams, TestCase};
use flotilla_os::interrupts::share_terminal;
use flotilla_os::process::reaper::ReaperGuard;
use flotilla_os::process::{Launch, Launcher, ProcessError, RunId, scratch};
use flotilla_os::terminal::TypedKeys;

use super::launch::{Site, TestLaunch};
use super::scratch_dir::{ScratchDir, ScratchError};
use crate::executor::LeaseId;

/// Why a test cannot run in a debugger.
#[derive(Debug, thiserror::Error)]
pub enum DebuggingError {
    /// The file that the test runs cannot be put together.
    #[error("cannot put the test together: {0}")]
    Compiled(#[from] ScratchError),
    /// The test has an input, which the debugger would take for its own commands.
    #[error("the test reads {0} as its input, and the debugger needs that for its commands")]
    Input(String),
    /// The test needs a service, which only a run starts.
    #[error(
        "the test needs a service, which only a run starts; put the debugger into --command-prefix"
    )]
    Service,
    /// The setup command of the test fails.
    #[error("the setup command failed: {0}")]
    Setup(ExitStatus),
    /// The setup command or the debugger does not start.
    #[error(transparent)]
    Start(#[from] ProcessError),
    /// The debugger cannot be waited for.
    #[error("cannot wait for the debugger: {0}")]
    Wait(io::Error),
}

/// Runs the setup command of a test, if it has one, and then the words `debugger`, followed by the command of the test, to
/// the end. `builtin` is the command of the built-in shell, `reaper` that of the [reaper](flotilla_os::process::reaper), which
/// ends what the debugger leaves behind.
///
/// The debugger shares this process's standard streams and process group. So it is in the foreground if this process is,
/// and Ctrl-Z stops both. Ctrl-C is for the debugger: it does not end this process, from now on.
///
/// # Errors
/// [`DebuggingError`]
pub fn debug(
    debugger: &[String],
    mut case: TestCase,
    launcher: &Launcher,
    builtin: &[OsString],
    reaper: &[OsString],
) -> Result<ExitStatus, DebuggingError> {
    if let Some(process) = &case.process
        && let Some(input) = &process.input
        && process.streams != Streams::Terminal
    {
        return Err(DebuggingError::Input(input.relative()));
    }
    if case.service.is_some() {
        return Err(DebuggingError::Service);
    }
    let run = RunId::random();
    // Without a reaper, only a debugger that leaves processes behind is a nuisance.
    let _guard = ReaperGuard::spawn(reaper, &run, None, TypedKeys::Left);
    let scratch = scratch::path(&run, None);
    let mut scratch_dir = ScratchDir::new(&scratch, 0);
    case.prefix.splice(..0, debugger.iter().cloned());
    // The debugger keeps the terminal, and the limits of this process.
    if let Some(process) = &mut case.process {
        process.streams = Streams::Pipes;
        process.input = None;
        process.address_space = None;
        process.no_core = false;
        process.umask = None;
    }
    let marker = run.value(LeaseId(0));
    if let Some(setup) = &case.setup {
        let argv = setup.argv(launcher.root(), builtin);
        let launch = Launch::plain(&argv, &setup.env, &setup.unset_env, &marker);
        let mut command = launcher.command(launch)?;
        share_terminal(&mut command);
        let status = command.status();
        let status =
            status.map_err(|source| launcher.explain(command.get_program().as_ref(), source))?;
        if !status.success() {
            return Err(DebuggingError::Setup(status));
        }
    }
    let site = Site {
        launcher,
        builtin,
        lease: LeaseId(0),
        marker,
        orphans: None,
        steps: Vec::new(),
    };
    let process = TestLaunch::of_case(site, &case, &mut scratch_dir)?;
    let mut command = launcher.command(process.launch())?;
    share_terminal(&mut command);
    let mut child = command
        .spawn()
        .map_err(|source| launcher.explain(command.get_program().as_ref(), source))?;
    let status = child.wait().map_err(DebuggingError::Wait);
    scratch::remove(&scratch);
    status
}
