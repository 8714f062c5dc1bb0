//! The one place that turns a command and its [`ProcessSetup`] into a process on this machine.
//!
//! Attempts, diagnostic reruns, `--debugger` and the Remote Execution wrapper all start tests
//! through [`TestLaunch`], so a new [`ProcessSetup`] field only needs to be implemented here.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{MAIN_SEPARATOR, PathBuf};
use std::time::Duration;

use flotilla_messages::{ExecutorValue, ProcessOutput, ProcessSetup, StreamSetup, TestCase};
use flotilla_os::files::is_disk_full;
use flotilla_os::process::preparation::{self, PrepareStep};
use flotilla_os::process::{
    LaunchSpec, MemoryLimit, OrphanTracker, ProcessError, ProcessLauncher, ProcessLimits,
    ProcessResult, StdioWiring,
};

use super::google_test_report::GoogleTestReport;
use super::scratch_dir::{ScratchDir, ScratchError, read_tree_file};
use crate::executor::LeaseId;

/// The context in which a process is started, independent of the test that it runs.
pub struct LaunchContext<'a> {
    /// Provides the run's root directory and environment.
    pub launcher: &'a ProcessLauncher,
    /// The command of the built-in shell. Its program also carries out the [steps](PrepareStep).
    pub builtin: &'a [OsString],
    /// The lease that the process belongs to.
    pub lease: LeaseId,
    /// The marker that identifies the lease's processes.
    pub marker: String,
    /// Tracks leftover processes, where supported.
    pub orphans: Option<&'a OrphanTracker>,
    /// Steps that run before the test's, such as entering a network namespace.
    pub steps: Vec<PrepareStep>,
}

/// Everything needed to start one process of a test.
pub struct TestLaunch<'a> {
    launch_context: LaunchContext<'a>,
    /// The whole command, with the program that carries out the steps.
    argv: Vec<OsString>,
    /// The test's environment variables, including those supplied by the executor.
    env: BTreeMap<String, String>,
    unset_env: Vec<String>,
    /// The file generated from the test's recipe.
    pub(super) compiled: Option<PathBuf>,
    streams: StreamSetup,
    /// Where to create the output files, if output is redirected to files.
    output_file: PathBuf,
    /// The input to type, if the test runs in a terminal.
    typed: Vec<u8>,
    /// The test's standard input, if it does not run in a terminal.
    input: Option<PathBuf>,
    /// The test's working directory, if that is not the root.
    dir: Option<PathBuf>,
    abort_on_timeout: bool,
    report: Option<GoogleTestReport>,
}

impl<'a> TestLaunch<'a> {
    /// Prepares a test's process, and generates its file if it has a recipe.
    ///
    /// # Errors
    /// Fails like [`Self::new`], or if the file cannot be generated.
    pub(super) fn of_case(
        launch_context: LaunchContext<'a>,
        case: &TestCase,
        scratch_dir: &mut ScratchDir,
    ) -> Result<Self, ScratchError> {
        let root = launch_context.launcher.root();
        let compiled = scratch_dir.compile(case, root)?;
        let argv = case.argv(root, launch_context.builtin, compiled.as_deref());
        let mut env = case.env_at(root);
        env.extend(case.identifying_env(scratch_dir.slot()));
        let plain = ProcessSetup::default();
        let process = case.process.as_deref().unwrap_or(&plain);
        Ok(Self {
            unset_env: case.unset_env.clone(),
            compiled,
            ..Self::new(launch_context, argv, env, process, scratch_dir)?
        })
    }

    /// Prepares the process of a command. `env` is added to the launcher's environment.
    ///
    /// # Errors
    /// The test's directory cannot be created, or its input cannot be read.
    pub fn new(
        mut launch_context: LaunchContext<'a>,
        mut argv: Vec<OsString>,
        mut env: BTreeMap<String, String>,
        process: &ProcessSetup,
        scratch_dir: &mut ScratchDir,
    ) -> Result<Self, ScratchError> {
        let root = launch_context.launcher.root();
        launch_context
            .steps
            .extend(preparation_steps(process, launch_context.launcher.umask()));
        if !launch_context.steps.is_empty()
            && let Some(program) = launch_context.builtin.first()
        {
            argv = preparation::command(program, &launch_context.steps, argv);
        }
        for (name, supplied) in &process.supplied {
            let value = match supplied {
                ExecutorValue::LeaseNumber => launch_context.lease.0.to_string(),
                ExecutorValue::SlotNumber => scratch_dir.slot().to_string(),
                ExecutorValue::Directory => {
                    scratch_dir.dir_for_test()?.to_string_lossy().into_owned()
                }
                // GoogleTest 1.11 appends file names to this variable without a separator.
                ExecutorValue::TempDir if name == "TEST_TMPDIR" => {
                    format!("{}{MAIN_SEPARATOR}", scratch_dir.temp_dir()?.display())
                }
                ExecutorValue::TempDir => scratch_dir.temp_dir()?.to_string_lossy().into_owned(),
            };
            env.insert(name.clone(), value);
        }
        let mut new = Self {
            launch_context,
            argv,
            env,
            unset_env: Vec::new(),
            compiled: None,
            streams: process.streams,
            output_file: PathBuf::new(),
            typed: Vec::new(),
            input: process.input.as_ref().map(|file| file.resolve(root).into()),
            dir: process.dir.as_ref().map(|dir| dir.resolve(root).into()),
            abort_on_timeout: process.abort_on_timeout,
            report: None,
        };
        let mut empty_dir = None;
        if process.fresh_dir {
            empty_dir = Some(scratch_dir.recreate_test_dir()?);
            new.dir.clone_from(&empty_dir);
        }
        if let Some(test) = &process.google_test {
            new.report = Some(GoogleTestReport::new(test, empty_dir, scratch_dir)?);
        }
        if process.streams == StreamSetup::Files {
            new.output_file = scratch_dir.slot_file("output")?;
        }
        if process.streams == StreamSetup::Terminal
            && let Some(path) = new.input.take()
        {
            new.typed = read_tree_file(root, &path)
                .map_err(|source| ScratchError::Read { path, source })?;
        }
        Ok(new)
    }

    /// Returns the [`LaunchSpec`] to pass to a launcher.
    pub fn as_launch(&self) -> LaunchSpec<'_> {
        let site = &self.launch_context;
        LaunchSpec {
            orphans: site.orphans.map(|orphans| (orphans, site.lease)),
            wiring: match self.streams {
                StreamSetup::Pipes => StdioWiring::Pipes,
                StreamSetup::OnePipe => StdioWiring::OnePipe,
                StreamSetup::Files => StdioWiring::Files(&self.output_file),
                StreamSetup::Terminal => StdioWiring::Terminal(&self.typed),
            },
            input: self.input.as_deref(),
            dir: self.dir.as_deref(),
            ..LaunchSpec::plain(&self.argv, &self.env, &self.unset_env, &site.marker)
        }
    }

    /// Returns the process's [`ProcessLimits`] with the given timeout, grace period, memory limit and output
    /// cap.
    pub fn limits(
        &self,
        timeout: Duration,
        grace: Option<Duration>,
        memory: Option<u64>,
        cap: usize,
    ) -> ProcessLimits {
        ProcessLimits {
            timeout,
            grace,
            abort: self.abort_on_timeout,
            memory: memory.map(MemoryLimit::All),
            cap,
        }
    }

    /// Runs the process through `spawn`, and adds what it has reported in a file to its output.
    /// `launch` is [`Self::as_launch`], with any additions.
    ///
    /// # Errors
    /// Those of `spawn`.
    pub fn run(
        &self,
        launch: LaunchSpec<'_>,
        mut spawn: impl FnMut(LaunchSpec<'_>) -> Result<ProcessResult, ProcessError>,
    ) -> Result<ProcessResult, ProcessError> {
        match &self.report {
            Some(report) => report.run(launch, spawn),
            None => spawn(launch),
        }
    }

    /// Checks that an output reflects the test rather than a launch problem.
    ///
    /// # Errors
    /// Fails if preparing the process failed, or if some of its output may have been lost.
    pub fn check(&self, output: &ProcessOutput) -> Result<(), ProcessError> {
        // A full disk may be why a report is missing.
        let file = match &self.report {
            Some(report) if output.google_test.is_none() => report.file(),
            _ => &self.output_file,
        };
        if let Some(dir) = file.parent()
            && is_disk_full(dir)
        {
            return Err(ProcessError::Setup(format!(
                "no space is left for its output in {}",
                dir.display()
            )));
        }
        if !self.launch_context.steps.is_empty()
            && let Some(reason) = preparation::failure(output)
        {
            return Err(ProcessError::Setup(reason));
        }
        Ok(())
    }
}

/// Returns the steps that a process needs. `umask` is the one that it would inherit, if that is
/// known.
fn preparation_steps(
    process: &ProcessSetup,
    umask: Option<u32>,
) -> impl Iterator<Item = PrepareStep> {
    let steps = [
        (process.streams == StreamSetup::Terminal).then_some(PrepareStep::Terminal),
        process.no_core.then_some(PrepareStep::NoCore),
        process
            .umask
            .filter(|wanted| Some(*wanted) != umask)
            .map(PrepareStep::Umask),
        // Must be last, because the other steps may need more address space than the limit allows.
        process.address_space.map(PrepareStep::AddressSpace),
    ];
    steps.into_iter().flatten()
}
