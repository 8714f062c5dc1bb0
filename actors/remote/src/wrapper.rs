//! What `runner` does on a server's worker, as the command of each action.
//!
//! Servers lose the signal that ended a process, count a timeout as an error of their own, and may cut output. So the
//! wrapper starts the test as a pool would, enforces its time limit, and writes the result to the action's output files.
//! The wrapper exits with 0 whatever the test did.
//!
//! The plan is in the wrapper's arguments, so that most actions need no input of their own. Plan and report are JSON.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use flotilla_execution::executor::LeaseId;
use flotilla_execution::pool::{ScratchDir, Site, TestLaunch};
use flotilla_messages::{Exit, LeftBehind, Output, ProcessSetup};
use flotilla_os::process::preparation::PrepareStep;
use flotilla_os::process::reaper::{self, ReaperGuard};
use flotilla_os::process::{
    Launcher, Orphans, RunId, StopSwitch, Worker, keep_child_status, scratch,
};
use flotilla_os::terminal::TypedKeys;
use flotilla_os::{PathExt, ReadRoot};
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};

/// The first argument that makes a program call [`main`].
pub const OPTION: &str = "--wrap-action";
/// The second argument of the wrapper's reaper.
const REAPER: &str = "reaper";
/// The maximum time for the reaper to start before the test does.
const REAPER_START: Duration = Duration::from_secs(2);
/// The lease in the marker of the test's processes.
const LEASE: LeaseId = LeaseId(0);

/// Stands for the absolute path of the action's input root: in arguments, variables and made files.
pub(crate) const ROOT: &str = "/@flotilla-root@";
/// Stands for an empty directory for temporary files, with a short path.
pub(crate) const TMP: &str = "/@flotilla-tmp@";
/// The directory of the files that were made for the test: in the input root, and with their real paths in [`TMP`].
pub(crate) const MADE: &str = "made";
/// The output files of an action, sorted: the [`Report`], standard error and standard output. Empty streams are left out.
pub(crate) const OUTPUTS: [&str; 3] = ["report", "stderr", "stdout"];
/// The maximum size of a stream's file in bytes. Of a longer stream, the file has the first and the last half of that.
pub(crate) const STREAM_LIMIT: usize = 16 << 20;

/// All that an action does.
#[derive(Serialize, Deserialize)]
pub(crate) struct Plan {
    /// The directory that commands run in.
    pub directory: PathBuf,
    /// Files to link into [`MADE`] under their own names.
    pub links: Vec<PathBuf>,
    /// The commands. Each runs only if the one before has succeeded, and the last one that ran is reported.
    pub steps: Vec<Step>,
}

impl Plan {
    /// Returns the arguments that make the wrapper carry this plan out: [`OPTION`], and the plan as
    /// JSON. That comes in pieces, because Linux limits one argument to 128 KiB.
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
pub(crate) struct Step {
    pub argv: Vec<String>,
    /// The whole environment.
    pub env: BTreeMap<String, String>,
    pub timeout: Duration,
    /// The time from SIGTERM to SIGKILL after the timeout; `None`: SIGKILL at once.
    pub grace: Option<Duration>,
    pub process: ProcessSetup,
}

/// How the last command of an action ended.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    /// The number of the step, from 0.
    pub step: usize,
    /// How the process ended, or why it could not be started.
    pub exit: Result<Exit, String>,
    pub timed_out: bool,
    pub duration: Duration,
    /// The numbers of bytes that the command wrote to standard output and to standard error.
    pub written: [u64; 2],
    /// What [`ROOT`] stood for.
    pub root: PathBuf,
    /// What [`TMP`] stood for.
    pub tmp: PathBuf,
    /// The processes that outlived the command. They were killed.
    pub left_behind: Vec<LeftBehind>,
}

impl Report {
    /// Reads the report that a server has sent; `None` if it is not one.
    pub fn parse(json: &[u8]) -> Option<Self> {
        let report: Self = serde_json::from_slice(json)
            .inspect_err(|error| log::debug!("invalid report of an action: {error}"))
            .ok()?;
        // Both paths are replaced in the test's output, where a relative one could match any word.
        (report.root.is_absolute() && report.tmp.is_absolute()).then_some(report)
    }
}

/// Runs the wrapper in the input root of an action; `words` follow [`OPTION`]. The program must also answer to
/// [`preparation::OPTION`](flotilla_os::process::preparation::OPTION). Fails only if no report can be written, and standard error then says why.
pub fn main(words: &[OsString]) -> ExitCode {
    let result = match words {
        [first, run] if first == REAPER => return reaper::main(&run.to_string_lossy()),
        [] => Err(io::Error::other("only `runner --remote` uses this option")),
        plan => run_action(&plan.join(OsStr::new("")).to_string_lossy()),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // There is nowhere else to say it.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// The surroundings in which the steps of one action run.
struct Wrapper {
    /// This program.
    program: OsString,
    run: RunId,
    /// The input root.
    root: PathBuf,
    tmp: PathBuf,
    orphans: Option<Orphans>,
}

fn run_action(plan: &str) -> io::Result<()> {
    let program = flotilla_os::machine::program_path()?.into_os_string();
    let root = std::env::current_dir()?;
    let run = RunId::random();
    // The worker's sandbox may lack a writable /tmp as well.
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
    // Without this, only the process group of a test can be ended.
    let mut orphans = Orphans::adopt(&run).ok();
    // A server that cancels the action kills only the wrapper's process group, which the test is not in.
    let command = [program.clone(), OPTION.into(), REAPER.into()];
    let mut reaper = ReaperGuard::spawn(&command, &run, tmp.parent(), TypedKeys::Left)
        .map_err(io::Error::other)?;
    if let Some(orphans) = &mut orphans {
        orphans.spare(&reaper);
    }
    if let Err(error) = reaper.wait_ready(REAPER_START) {
        log::debug!("{error}");
    }

    let wrapper = Wrapper {
        program,
        run,
        root,
        tmp,
        orphans,
    };
    // All children of the main thread count as orphans, so another thread starts the commands.
    let result = std::thread::scope(|scope| scope.spawn(|| wrapper.run_plan(plan)).join());
    scratch::remove(&wrapper.tmp);
    reaper.dismiss();
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl Wrapper {
    fn run_plan(&self, json: &str) -> io::Result<()> {
        let root = self.root.to_string_lossy();
        // In a sandbox the input root may be `/`, and a path that begins with `//` would show in the output of tests.
        let root = root.trim_end_matches('/');
        let plan = parse_plan(json, root, &self.tmp.to_string_lossy())?;
        self.lay_out(&plan, root)?;
        for (number, step) in plan.steps.iter().enumerate() {
            let result = self.run_step(step, &plan.directory);
            if let Some(orphans) = &self.orphans {
                orphans.end_all();
            }
            let succeeded = result
                .as_ref()
                .is_ok_and(|output| output.exit.success() && !output.timed_out);
            if !succeeded || number + 1 == plan.steps.len() {
                return self.write_outputs(number, result);
            }
        }
        Err(io::Error::other("there is no command"))
    }

    /// Fills the temporary directory. The made files are copied there, because they contain [`ROOT`].
    fn lay_out(&self, plan: &Plan, root: &str) -> io::Result<()> {
        let made = self.tmp.join(MADE);
        fs::create_dir(&made)?;
        if fs::exists(MADE)? {
            for file in fs::read_dir(MADE)? {
                let file = file?;
                let content = replace(&fs::read(file.path())?, ROOT, root);
                fs::write(made.join(file.file_name()), content)?;
            }
        }
        for target in &plan.links {
            let link = made.join(target.file_name().unwrap_or_default());
            if link.symlink_metadata().is_ok() {
                fs::remove_file(&link)?;
            }
            symlink(target, link)?;
        }
        Ok(())
    }

    fn run_step(&self, step: &Step, directory: &Path) -> io::Result<Output> {
        let env = step
            .env
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        // Workers often ignore signals. A launcher that has entered its root keeps tests from inheriting that.
        let launcher = Launcher::new(ReadRoot::new(directory), env).enter_root()?;
        let site = Site {
            launcher: &launcher,
            builtin: std::slice::from_ref(&self.program),
            lease: LEASE,
            marker: self.run.value(LEASE),
            orphans: self.orphans.as_ref(),
            // The reaper needs /proc, which a worker may lack, so the test also dies with this thread.
            steps: vec![PrepareStep::Supervised],
        };
        let argv = step.argv.iter().map(OsString::from).collect();
        let mut scratch_dir = ScratchDir::new(&self.tmp, 0);
        let process = TestLaunch::new(site, argv, BTreeMap::new(), &step.process, &mut scratch_dir)
            .map_err(io::Error::other)?;
        let limits = process.limits(step.timeout, step.grace, STREAM_LIMIT);
        let never = StopSwitch::new()?;
        let ended = Worker::new()?
            .run_plain(&launcher, process.launch(), limits, &never)
            .map_err(io::Error::other)?;
        let mut output = ended.output;
        process.check(&output).map_err(io::Error::other)?;
        // A test that has stopped itself was killed early, but would have used up its time.
        output.timed_out |= ended.suspended.is_some();
        Ok(output)
    }

    fn write_outputs(&self, step: usize, result: io::Result<Output>) -> io::Result<()> {
        let (exit, output) = match result {
            Ok(output) => (Ok(output.exit), output),
            Err(error) => (Err(error.to_string()), Output::default()),
        };
        let [report_file, stderr_file, stdout_file] = OUTPUTS.map(|name| self.root.join(name));
        for (file, stream) in [(stdout_file, &output.stdout), (stderr_file, &output.stderr)] {
            if stream.total > 0 {
                fs::write(file, &stream.bytes)?;
            }
        }
        let report = Report {
            step,
            exit,
            timed_out: output.timed_out,
            duration: output.duration,
            written: [output.stdout.total, output.stderr.total],
            root: self.root.clone(),
            tmp: self.tmp.clone(),
            left_behind: output.left_behind,
        };
        fs::write(report_file, serde_json::to_vec(&report)?)
    }
}

/// Reads a plan, with these paths for [`ROOT`] and [`TMP`].
fn parse_plan(json: &str, root: &str, tmp: &str) -> serde_json::Result<Plan> {
    let mut json = json.to_owned();
    for (placeholder, path) in [(ROOT, root), (TMP, tmp)] {
        let quoted = serde_json::to_string(path)?;
        json = json.replace(placeholder, &quoted[1..quoted.len() - 1]);
    }
    serde_json::from_str(&json)
}

/// Replaces a text in bytes that need not be UTF-8.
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
        let plan = parse_plan(&json, "/a\"b\\", "/t\n").unwrap();
        assert_eq!(plan.directory, Path::new("/a\"b\\/tree"));
        assert_eq!(plan.links, [Path::new("/t\n")]);
    }

    #[test]
    fn a_report_that_is_cut_off_or_has_a_relative_path_is_refused() {
        let json = |tmp: &str| {
            let report = Report {
                step: 1,
                exit: Ok(Exit::Signal(11)),
                timed_out: false,
                duration: Duration::ZERO,
                written: [0, 0],
                root: "/".into(),
                tmp: tmp.into(),
                left_behind: Vec::new(),
            };
            serde_json::to_vec(&report).unwrap()
        };
        let whole = json("/t");
        assert_eq!(Report::parse(&whole).unwrap().exit, Ok(Exit::Signal(11)));
        assert!(Report::parse(&whole[..whole.len() - 1]).is_none());
        assert!(Report::parse(&json("t")).is_none());
    }
}
