//! The wrapper: the mode in which `runner` runs on a server's worker, as the command of every
//! action.
//!
//! Servers drop the signal that killed a process, treat a timeout as their own error, and may
//! truncate output. So the wrapper starts the test as a pool would, enforces its timeout, and
//! writes the result to the action's output files. The wrapper exits with code 0 regardless of the
//! test's result.
//!
//! The plan is passed in the wrapper's arguments, so that most actions need no inputs of their own.
//! The plan and the report are JSON.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use flotilla_messages::packet::NativeEngine;
use flotilla_messages::{
    CapturedStream, GoogleTestResult, LeakedProcess, ProcessExit, ProcessOutput, ProcessSetup,
};
use flotilla_os::process::preparation::PrepareStep;
use flotilla_os::process::reaper::{self, ReaperGuard};
use flotilla_os::process::{
    OrphanTracker, ProcessLauncher, ProcessSlot, RunId, StopSwitch, keep_child_status, scratch,
};
use flotilla_os::terminal::KeyboardMode;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_pool::executor::LeaseId;
use flotilla_pool::pool::{LaunchContext, ScratchDir, TestLaunch, UnsentProgramDetector};
use flotilla_sandbox::stubs::ProgramStubs;
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};

/// The first argument that makes a program call [`main`].
pub const OPTION: &str = "--wrap-action";
/// The second argument of the wrapper's reaper.
const REAPER: &str = "reaper";
/// How long to wait for the reaper to start before starting the test anyway.
const REAPER_START_TIMEOUT: Duration = Duration::from_secs(2);
/// The lease id in the environment marker that identifies the test's processes.
const LEASE: LeaseId = LeaseId(0);

/// The name of the tree in the input root. Its path is rewritten in test output, and the input root
/// may be `/`, so the name must be something that no test prints by chance.
pub(crate) const TREE: &str = "tree-of-flotilla";
/// A placeholder for the real path of [`TREE`], in arguments, variables and generated files.
/// Buildfarm makes that directory a symlink into its cache.
pub(crate) const TREE_PATH: &str = "/@flotilla-tree@";
/// A placeholder for the absolute path of the action's input root, in arguments.
pub(crate) const ROOT: &str = "/@flotilla-root@";
/// A placeholder for an empty temporary directory with a short path.
pub(crate) const TMP: &str = "/@flotilla-tmp@";
/// The directory of the test's generated files. It exists in the input root, and in [`TMP`] with
/// placeholders resolved.
pub(crate) const GENERATED: &str = "made";
/// The directory of the [`ProgramStubs`] in [`TMP`].
pub(crate) const STUBS: &str = "path";
/// An action's output files, in sorted order: the [`WrapperReport`], standard error and standard output.
/// Empty streams are omitted.
pub(crate) const OUTPUTS: [&str; 3] = ["report", "stderr", "stdout"];
/// The maximum size of a stream's file in bytes. For a longer stream, half of this is kept from the
/// start and half from the end.
pub(crate) const STREAM_LIMIT: usize = 16 << 20;

/// Everything that an action does.
#[derive(Serialize, Deserialize)]
pub(crate) struct ActionPlan {
    /// The directory that commands run in.
    pub directory: PathBuf,
    /// Files to symlink into [`GENERATED`] under their original names.
    pub links: Vec<PathBuf>,
    /// The client's programs, if any of them are in `PATH`.
    pub native: Option<NativeEngine>,
    /// The commands. Each runs only if the previous one succeeded, and the last to run is reported.
    pub steps: Vec<ActionStep>,
}

impl ActionPlan {
    /// Returns the arguments that make the wrapper execute this plan: [`OPTION`], then the plan as
    /// JSON. The JSON is split into chunks because Linux limits each argument to 128 KiB.
    pub fn arguments(&self) -> serde_json::Result<Vec<String>> {
        const MAX_PIECE_BYTES: usize = 64 << 10;
        let mut arguments = vec![OPTION.to_owned()];
        let mut piece = String::new();
        for char in serde_json::to_string(self)?.chars() {
            if piece.len() >= MAX_PIECE_BYTES {
                arguments.push(std::mem::take(&mut piece));
            }
            piece.push(char);
        }
        arguments.push(piece);
        Ok(arguments)
    }
}

/// One command of a plan.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ActionStep {
    pub argv: Vec<String>,
    /// The whole environment.
    pub env: BTreeMap<String, String>,
    pub timeout: Duration,
    /// The memory limit in bytes.
    pub memory_limit: Option<u64>,
    /// The grace period between SIGTERM and SIGKILL after a timeout. `None` sends SIGKILL
    /// immediately.
    pub grace: Option<Duration>,
    pub process: ProcessSetup,
}

/// How the last command of an action ended.
#[derive(Serialize, Deserialize)]
pub struct WrapperReport {
    /// The zero-based index of the step.
    pub step: usize,
    /// How the process ended, or why it could not be started.
    pub exit: Result<ProcessExit, String>,
    /// Whether the process reached its timeout.
    pub timed_out: bool,
    /// The memory limit in bytes, if the process exceeded it.
    pub exceeded_memory_limit: Option<u64>,
    /// How long the process ran.
    pub duration: Duration,
    /// The numbers of bytes that the command wrote to standard output and to standard error.
    pub written: [u64; 2],
    /// The real path of the tree, which replaced `TREE_PATH`.
    pub tree: PathBuf,
    /// The temporary directory, which replaced `TMP`.
    pub tmp: PathBuf,
    /// The processes that outlived the command. They were killed.
    pub left_behind: Vec<LeakedProcess>,
    /// See [`ProcessOutput::google_test`].
    pub google_test: Option<GoogleTestResult>,
    /// The reason, if a step started a program of the client's that the worker lacks.
    pub unsent: Option<String>,
}

impl WrapperReport {
    /// Parses a report from the server. Returns `None` if it is invalid.
    fn parse(json: &[u8]) -> Option<Self> {
        let report: Self = serde_json::from_slice(json)
            .inspect_err(|error| log::debug!("invalid report of an action: {error}"))
            .ok()?;
        // Both paths are rewritten in the test's output, where a relative path could match
        // arbitrary text.
        (report.tree.is_absolute() && report.tmp.is_absolute()).then_some(report)
    }
}

/// Parses the contents of an action's output files: the report, standard error and standard output.
/// Returns the report with standard output and standard error, in that order, or `None` if the files
/// are invalid or contradict each other.
pub fn parse_outputs(
    [report, stderr, stdout]: [Vec<u8>; 3],
) -> Option<(WrapperReport, [CapturedStream; 2])> {
    let report = WrapperReport::parse(&report)?;
    let streams = [
        captured(stdout, report.written[0])?,
        captured(stderr, report.written[1])?,
    ];
    Some((report, streams))
}

/// Rebuilds a stream from its file and the number of bytes that the test wrote. Returns `None` if
/// the two are inconsistent.
fn captured(bytes: Vec<u8>, total: u64) -> Option<CapturedStream> {
    let limit = STREAM_LIMIT as u64;
    let tail = if total > limit { STREAM_LIMIT / 2 } else { 0 };
    (bytes.len() as u64 == total.min(limit)).then_some(CapturedStream { bytes, total, tail })
}

/// Runs the wrapper in an action's input root. `args` are the arguments after [`OPTION`]. The
/// program must also handle [`preparation::OPTION`](flotilla_os::process::preparation::OPTION).
/// Fails only if no report can be written, in which case the reason is printed to standard error.
pub fn main(args: &[OsString]) -> ExitCode {
    let result = match args {
        [first, run] if first == REAPER => return reaper::main(&run.to_string_lossy()),
        [] => Err(io::Error::other("only `runner --remote` uses this option")),
        plan => run_action(&plan.join(OsStr::new("")).to_string_lossy()),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If this write fails, there is nowhere else to report the error.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// The environment in which the steps of one action run.
struct Wrapper {
    /// This program.
    program: OsString,
    run: RunId,
    /// The input root.
    root: PathBuf,
    /// The real path of the tree.
    tree: PathBuf,
    tmp: PathBuf,
    orphans: Option<OrphanTracker>,
}

fn run_action(plan: &str) -> io::Result<()> {
    let program = flotilla_os::machine::program_path()?.into_os_string();
    let root = std::env::current_dir()?;
    let tree = root.join(TREE).real_path()?;
    let run = RunId::random();
    // The worker's sandbox may lack a writable /tmp, so fall back to the input root.
    let make_tmp = |parent| {
        let dir = scratch::path(&run, parent);
        scratch::make(&dir)?;
        dir.real_path()
    };
    let tmp = make_tmp(None).or_else(|_| make_tmp(Some(&root)))?;

    let no_core_files = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    setrlimit(Resource::Core, no_core_files)?;
    keep_child_status()?;
    // Best-effort: if orphans cannot be adopted, only a test's process group can be killed.
    let mut orphans = OrphanTracker::adopt(&run).ok();
    // A server that cancels the action kills only the wrapper's process group, which the test is
    // not in, so a reaper has to kill the test.
    let command = [program.clone(), OPTION.into(), REAPER.into()];
    let mut reaper = ReaperGuard::spawn(&command, &run, tmp.parent(), KeyboardMode::Untouched)
        .map_err(io::Error::other)?;
    if let Some(orphans) = &mut orphans {
        orphans.spare(&reaper);
    }
    if let Err(error) = reaper.wait_ready(REAPER_START_TIMEOUT) {
        log::debug!("{error}");
    }

    let wrapper = Wrapper {
        program,
        run,
        root,
        tree,
        tmp,
        orphans,
    };
    // Every child of the main thread is treated as an orphan, so spawn the commands from another
    // thread.
    let result = std::thread::scope(|scope| scope.spawn(|| wrapper.run_plan(plan)).join());
    scratch::remove(&wrapper.tmp);
    reaper.dismiss();
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl Wrapper {
    fn run_plan(&self, json: &str) -> io::Result<()> {
        let root = self.root.to_string_lossy();
        // In a sandbox the input root may be `/`. Strip the slash, or paths in test output would
        // start with `//`.
        let root = root.trim_end_matches('/');
        let tree = self.tree.to_string_lossy();
        let plan = parse_plan(json, root, &tree, &self.tmp.to_string_lossy())?;
        self.lay_out(&plan, &tree)?;
        let search_path = plan.steps.last().and_then(|step| step.env.get("PATH"));
        let stubs = match plan.native.as_ref().zip(search_path) {
            Some((native, path)) => Some(ProgramStubs::install(
                native,
                &self.tree,
                path.as_ref(),
                &self.tmp.join(STUBS),
            )?),
            None => None,
        };
        for (number, step) in plan.steps.iter().enumerate() {
            let result = self.run_step(step, &plan.directory);
            if let Some(orphans) = &self.orphans {
                orphans.end_all();
            }
            let succeeded = result
                .as_ref()
                .is_ok_and(|output| output.exit.success() && !output.timed_out);
            if !succeeded || number + 1 == plan.steps.len() {
                let unsent = stubs.and_then(|stubs| {
                    stubs
                        .reason(&self.run.value(LEASE))
                        .or_else(|| stubs.setup_reason())
                });
                return self.write_outputs(number, result, unsent);
            }
        }
        Err(io::Error::other("there is no command"))
    }

    /// Populates the temporary directory. Generated files are copied there so that [`TREE_PATH`] can
    /// be substituted in them.
    fn lay_out(&self, plan: &ActionPlan, tree: &str) -> io::Result<()> {
        let generated_dir = self.tmp.join(GENERATED);
        fs::create_dir(&generated_dir)?;
        if fs::exists(GENERATED)? {
            for file in fs::read_dir(GENERATED)? {
                let file = file?;
                let content = replace(&fs::read(file.path())?, TREE_PATH, tree);
                flotilla_os::replace(&generated_dir.join(file.file_name()), &content)?;
            }
        }
        for target in &plan.links {
            let link = generated_dir.join(target.file_name().unwrap_or_default());
            if link.symlink_metadata().is_ok() {
                fs::remove_file(&link)?;
            }
            symlink(target, link)?;
        }
        Ok(())
    }

    fn run_step(&self, step: &ActionStep, directory: &Path) -> io::Result<ProcessOutput> {
        let env = step
            .env
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        // Workers often run actions with some signals ignored. A launcher that has entered its root
        // keeps tests from inheriting those dispositions.
        let launcher = ProcessLauncher::new(ReadRoot::new(directory), env).enter_root()?;
        let launch_context = LaunchContext {
            launcher: &launcher,
            builtin: std::slice::from_ref(&self.program),
            lease: LEASE,
            marker: self.run.value(LEASE),
            orphans: self.orphans.as_ref(),
            // The reaper needs /proc, which a worker may lack, so also have the test killed when
            // this thread exits.
            steps: vec![PrepareStep::Supervised],
        };
        let argv = step.argv.iter().map(OsString::from).collect();
        let mut scratch_dir = ScratchDir::new(&self.tmp, 0);
        let process = TestLaunch::new(
            launch_context,
            argv,
            BTreeMap::new(),
            &step.process,
            &mut scratch_dir,
        )
        .map_err(io::Error::other)?;
        let limits = process.limits(step.timeout, step.grace, step.memory_limit, STREAM_LIMIT);
        let never = StopSwitch::new()?;
        let mut slot = ProcessSlot::new()?;
        let ended = process
            .run(process.as_launch(), |launch| {
                slot.run(&launcher, launch, limits, &never)
            })
            .map_err(io::Error::other)?;
        let mut output = ended.output;
        process.check(&output).map_err(io::Error::other)?;
        // A test that suspended itself was killed early, but would otherwise have timed out.
        output.timed_out |= ended.suspended.is_some();
        Ok(output)
    }

    fn write_outputs(
        &self,
        step: usize,
        result: io::Result<ProcessOutput>,
        unsent: Option<String>,
    ) -> io::Result<()> {
        let (exit, output) = match result {
            Ok(output) => (Ok(output.exit), output),
            Err(error) => (Err(error.to_string()), ProcessOutput::default()),
        };
        let [report_file, stderr_file, stdout_file] = OUTPUTS.map(|name| self.root.join(name));
        for (file, stream) in [(stdout_file, &output.stdout), (stderr_file, &output.stderr)] {
            if stream.total > 0 {
                flotilla_os::replace(&file, &stream.bytes)?;
            }
        }
        let report = WrapperReport {
            step,
            exit,
            timed_out: output.timed_out,
            exceeded_memory_limit: output.exceeded_memory_limit,
            duration: output.duration,
            written: [output.stdout.total, output.stderr.total],
            tree: self.tree.clone(),
            tmp: self.tmp.clone(),
            left_behind: output.left_behind,
            google_test: output.google_test,
            unsent,
        };
        flotilla_os::replace(&report_file, &serde_json::to_vec(&report)?)
    }
}

/// Parses a plan, substituting these paths for [`ROOT`], [`TREE_PATH`] and [`TMP`].
fn parse_plan(json: &str, root: &str, tree: &str, tmp: &str) -> serde_json::Result<ActionPlan> {
    let mut json = json.to_owned();
    for (placeholder, path) in [(ROOT, root), (TREE_PATH, tree), (TMP, tmp)] {
        let quoted = serde_json::to_string(path)?;
        json = json.replace(placeholder, &quoted[1..quoted.len() - 1]);
    }
    serde_json::from_str(&json)
}

/// Replaces a substring in bytes that need not be valid UTF-8.
fn replace(bytes: &[u8], from: &str, to: &str) -> Vec<u8> {
    let mut replaced = Vec::new();
    for chunk in bytes.utf8_chunks() {
        replaced.extend(chunk.valid().replace(from, to).as_bytes());
        replaced.extend(chunk.invalid());
    }
    replaced
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_with_any_characters_replace_the_placeholders_of_a_plan() {
        let json = format!(r#"{{"directory":"{ROOT}/tree","links":["{TMP}"],"steps":[]}}"#);
        let plan = parse_plan(&json, "/a\"b\\", "", "/t\n").unwrap();
        assert_eq!(plan.directory, Path::new("/a\"b\\/tree"));
        assert_eq!(plan.links, [Path::new("/t\n")]);
    }

    #[test]
    fn a_report_that_is_cut_off_or_has_a_relative_path_is_refused() {
        let json = |tmp: &str| {
            let report = WrapperReport {
                unsent: None,
                step: 1,
                exit: Ok(ProcessExit::Signal(11)),
                timed_out: false,
                exceeded_memory_limit: None,
                duration: Duration::ZERO,
                written: [0, 0],
                tree: "/".into(),
                tmp: tmp.into(),
                left_behind: Vec::new(),
                google_test: None,
            };
            serde_json::to_vec(&report).unwrap()
        };
        let whole = json("/t");
        assert_eq!(
            WrapperReport::parse(&whole).unwrap().exit,
            Ok(ProcessExit::Signal(11))
        );
        assert!(WrapperReport::parse(&whole[..whole.len() - 1]).is_none());
        assert!(WrapperReport::parse(&json("t")).is_none());
    }
}
