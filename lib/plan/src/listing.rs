//! Runs the commands that list tests, before a run and its actors exist.

use std::ffi::OsString;
use std::panic::resume_unwind;
use std::time::Duration;
use std::{fmt, thread};

use flotilla_messages::listing::WarmFiles;
use flotilla_messages::warm::PersistentProcessError;
use flotilla_messages::{
    LeaseId, ListCommand, ListCommandError, ListCommandRunner, ListOutput, ProcessOutput,
};
use flotilla_os::process::reaper::ReaperGuard;
use flotilla_os::process::{
    LaunchSpec, OrphanTracker, PersistentProcess, ProcessLauncher, ProcessLimits, ProcessResult,
    ProcessSlot, RunId, StopSwitch,
};
use flotilla_os::terminal::KeyboardMode;

/// How long before its timeout a command receives SIGTERM. SIGKILL follows after three quarters of
/// this period, so that the result is available within the timeout.
const TERM_BEFORE: Duration = Duration::from_secs(2);
/// Maximum time for the reaper to start.
const REAPER_START_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs test-listing commands with the same safeguards as tests: each has a timeout, and none of
/// its processes outlives it, even if this process is killed.
pub struct GuardedListRunner {
    launcher: ProcessLauncher,
    reaper: Vec<OsString>,
}

impl GuardedListRunner {
    /// Creates the runner. The command line `reaper`, with a run ID appended, must start a process
    /// that calls [`reaper::main`](flotilla_os::process::reaper::main()).
    pub fn new(launcher: ProcessLauncher, reaper: Vec<OsString>) -> Self {
        Self { launcher, reaper }
    }

    fn run_once(&self, command: &ListCommand, run: &RunId) -> Result<ListOutput, ListCommandError> {
        let term_before = TERM_BEFORE.min(command.timeout / 4);
        let limits = ProcessLimits {
            grace: Some(term_before * 3 / 4),
            ..ProcessLimits::new(command.timeout - term_before, command.max_output)
        };
        let marker = run.value(LeaseId(0));
        let launch = launch_of(command, &marker);
        let (mut slot, switch) = new_slot()?;
        // A truncated list is useless, so kill the command once it exceeds the output cap.
        slot.stops_at_cap = true;
        let ended = slot.run(&self.launcher, launch, limits, &switch);
        let ProcessResult {
            output, suspended, ..
        } = ended?;
        if let Some(reason) = suspended {
            return Err(reason.into());
        }
        Ok(output.into())
    }

    fn run_in_warm_engine(
        &self,
        command: &ListCommand,
        files: WarmFiles<'_>,
        run: &RunId,
    ) -> Result<Vec<ProcessOutput>, ListCommandError> {
        let limits = ProcessLimits::new(command.timeout, command.max_output);
        let marker = run.value(LeaseId(0));
        let launch = launch_of(command, &marker);
        let (mut slot, switch) = new_slot()?;
        let mut engine = PersistentProcess::start(&self.launcher, launch, &switch)
            .map_err(PersistentProcessError::from)?;
        let mut outputs = Vec::new();
        for file in files {
            outputs.push(slot.run_warm(&mut engine, &file?, limits, &switch)?);
        }
        let end = slot.retire(engine, limits, &switch);
        outputs.push(end.ok_or("did not exit when its input was closed")?);
        Ok(outputs)
    }

    /// Calls `work` with a new run ID, then kills any leftover processes. `work` must give its
    /// processes that run's marker.
    fn guarded<T: Send>(
        &self,
        work: impl FnOnce(&RunId) -> Result<T, ListCommandError> + Send,
    ) -> Result<T, ListCommandError> {
        // `OrphanTracker` treats every child of the main thread as an orphan. If a command were spawned
        // there, another command that finishes at the same time would reap or kill it.
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("list".into());
            let listing = thread.spawn_scoped(scope, || self.with_reaper(work))?;
            listing.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    fn with_reaper<T>(
        &self,
        work: impl FnOnce(&RunId) -> Result<T, ListCommandError>,
    ) -> Result<T, ListCommandError> {
        flotilla_os::process::keep_child_status()
            .map_err(|error| format!("cannot monitor child processes: {error}"))?;
        let run = RunId::random();
        // Adopt orphans before spawning the reaper, so that any children that already exist are not
        // attributed to the command.
        let mut orphans = OrphanTracker::adopt(&run)
            .inspect_err(|error| log::debug!("cannot adopt orphans: {error}"))
            .ok();
        let mut reaper = ReaperGuard::spawn(&self.reaper, &run, None, KeyboardMode::Untouched)
            .and_then(|mut guard| guard.wait_ready(REAPER_START_TIMEOUT).map(|()| guard))
            .inspect_err(|error| {
                log::warn!(
                    "a command that lists tests may keep running if this process is killed: {error}"
                );
            })
            .ok();
        if let (Some(orphans), Some(guard)) = (&mut orphans, &reaper) {
            orphans.spare(guard);
        }
        let output = work(&run);
        // Dropping the guard without dismissing it makes the reaper scan for leftover processes.
        if orphans.is_some_and(|orphans| orphans.end_all())
            && let Some(guard) = reaper.take()
        {
            guard.dismiss();
        }
        output
    }
}

fn launch_of<'a>(command: &'a ListCommand, marker: &'a str) -> LaunchSpec<'a> {
    LaunchSpec {
        dir: command.dir.as_deref(),
        ..LaunchSpec::plain(&command.argv, &command.env, &command.unset_env, marker)
    }
}

fn new_slot() -> Result<(ProcessSlot, StopSwitch), ListCommandError> {
    let prepared = ProcessSlot::new().and_then(|slot| Ok((slot, StopSwitch::new()?)));
    Ok(prepared.map_err(|error| format!("cannot prepare for running processes: {error}"))?)
}

impl ListCommandRunner for GuardedListRunner {
    fn run(&self, command: &ListCommand) -> Result<ListOutput, ListCommandError> {
        self.guarded(|run| self.run_once(command, run))
    }

    fn run_warm(
        &self,
        command: &ListCommand,
        files: WarmFiles<'_>,
    ) -> Result<Vec<ProcessOutput>, ListCommandError> {
        self.guarded(|run| self.run_in_warm_engine(command, files, run))
    }
}

impl fmt::Debug for GuardedListRunner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListProcesses")
            .field("reaper", &self.reaper)
            .finish_non_exhaustive()
    }
}
