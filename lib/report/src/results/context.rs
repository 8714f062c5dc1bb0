//! The information about a run that reporters need besides its events.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flotilla_messages::{
    OperatingSystem, ProcessSetup, TestCase, TestName, TestReport, shell_words, with_bytes_shown,
};
use flotilla_os::{PathExt, ReadRoot};

use crate::record::{EventLogReader, RecordedCases, RunInfo, os_string, split_label};
use crate::results::compiled::{SavedCompiledFiles, kept_path};
use crate::text::format::command_line;

/// How many failures are shown as [blocks](crate::FailureBlockPrinter).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureBlockLimit {
    /// Only tests that could not run, because the others are written to an expectation list.
    None,
    /// A few, with only the relevant part of their output.
    Few,
    /// All, with their whole output.
    All,
    /// All, but with one line in place of each block.
    Lines,
}

/// Which tests' output is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputDisplayPolicy {
    /// Whether to show the output of tests with an unexpected outcome.
    pub failed: bool,
    /// Whether to show the output of the other tests.
    pub passed: bool,
    /// Whether known failures are shown at the end.
    pub known: bool,
    /// How many failures Flotilla's native styles show.
    pub blocks: FailureBlockLimit,
    /// Whether blocks include the engine's command on a terminal. In a pipe, it is always included.
    pub command: bool,
}

impl Default for OutputDisplayPolicy {
    fn default() -> Self {
        Self {
            failed: true,
            passed: false,
            known: false,
            blocks: FailureBlockLimit::Few,
            command: false,
        }
    }
}

/// What reporters know about a run, and how they show it.
#[derive(Clone, Debug, Default)]
pub struct ReporterContext {
    /// How and where the run was started. In a replay, its paths are untrusted and must only be
    /// displayed.
    pub run: Arc<RunInfo>,
    /// The root of the tree, through which its files are read.
    pub root: ReadRoot,
    /// The directory that locations are relative to, unless it is the root.
    pub here: Option<PathBuf>,
    /// Which tests' output is shown.
    pub shows: OutputDisplayPolicy,
    /// Which failures were already reported in full.
    pub shown_failures: ShownFailures,
    /// The assembled files of tests that failed.
    pub failed_files: SavedCompiledFiles,
    /// [`RunInfo::test_command`] with the run's machines and exclusions, for runs that may use peers.
    pub run_command: String,
    /// Whether a test's name alone would select it in several variants.
    pub has_several_variants: bool,
    /// The directory for the per-cause test lists, if they are written.
    pub cause_lists_dir: Option<PathBuf>,
    /// Whether the run updates the files of expected output.
    pub updates_expected: bool,
    /// For each of [`RunInfo::origins`], the context that builds its tests' commands.
    pub origins: Vec<Self>,
    /// In a replay, the tests that were read so far.
    pub recorded: Arc<RecordedCases>,
}

impl ReporterContext {
    /// Returns the context of a run, with the default display.
    pub fn new(run: RunInfo) -> Self {
        Self {
            root: ReadRoot::new(os_string(&run.root)),
            run: Arc::new(run),
            ..Self::default()
        }
    }

    /// Returns the context of a recorded run.
    pub fn from_record(reader: &EventLogReader) -> Self {
        let info = reader.info();
        let context_of = |run: RunInfo| Self {
            shown_failures: ShownFailures::new(reader.repeats().is_several(), usize::MAX),
            ..Self::new(run)
        };
        let origins = info.origins.iter().cloned().map(RunInfo::from);
        Self {
            origins: origins.map(context_of).collect(),
            recorded: reader.cases(),
            failed_files: SavedCompiledFiles::recorded(reader.cases()),
            // A record doesn't have the run's exclusions.
            run_command: format!("{} --no-network", info.test_command),
            has_several_variants: reader
                .header()
                .builds
                .iter()
                .any(|build| build.variants.len() > 1),
            ..context_of(info.clone())
        }
    }

    /// Returns the arguments that start the built-in shell.
    pub fn builtin(&self) -> Vec<OsString> {
        words(&self.run.builtin_argv)
    }

    /// Returns the directory for the tests' generated files, if all of them are saved.
    pub fn compiled_dir(&self) -> Option<PathBuf> {
        self.run
            .compiled_dir
            .as_deref()
            .map(os_string)
            .map(PathBuf::from)
    }

    /// Returns the system that the run executed on, whose shell syntax commands use.
    pub fn system(&self) -> OperatingSystem {
        OperatingSystem::of_path(&self.root)
    }

    /// Turns a path that is relative to the root into one for the current directory. It is absolute if
    /// that directory is unrelated to the project.
    pub fn path_from_here(&self, file: &str) -> String {
        let Some(here) = &self.here else {
            return file.into();
        };
        let mut path = self.root.join(file);
        if path.starts_with(here) || (here.starts_with(&self.root) && path.starts_with(&self.root))
        {
            path = pathdiff::diff_paths(&path, here).unwrap_or(path);
        }
        path.to_slashed()
            .unwrap_or_else(|| path.to_string_lossy())
            .into()
    }

    /// Returns the context of the run that a test came from, and the test without its matrix label.
    ///
    /// In a merged log, that is one of the original runs. Returns `None` if the log doesn't
    /// describe that run, because a command with another run's settings might not reproduce the
    /// failure.
    fn origin<'a>(&self, case: &'a TestCase) -> Option<(&Self, Cow<'a, TestCase>)> {
        let named = self.recorded.origin(&case.name);
        if self.run.matrix.is_empty() {
            let origin = named.map_or(Some(self), |index| self.origins.get(index))?;
            return Some((origin, Cow::Borrowed(case)));
        }
        let (label, name) = split_label(&self.run.matrix, &case.name)?;
        let case = TestCase {
            name,
            ..case.clone()
        };
        Some((self.origins.get(named.unwrap_or(label))?, Cow::Owned(case)))
    }

    /// Returns the arguments of a test's process. Generated files that are not saved use the names
    /// that `--keep-compiled` would give them.
    pub fn argv(&self, case: &TestCase) -> Vec<OsString> {
        let (origin, case) = self.origin(case).unwrap_or((self, Cow::Borrowed(case)));
        let dir = origin.compiled_dir().unwrap_or_default();
        origin.argv_with(&case, &kept_path(&dir, &case))
    }

    fn argv_with(&self, case: &TestCase, compiled: &Path) -> Vec<OsString> {
        case.argv(&self.root, &self.builtin(), Some(compiled))
    }

    /// Returns a test's command, ready to paste into a shell. If the test's generated file was not
    /// saved, or the test needs an input, a service or a fresh directory, returns a `runner`
    /// command that reruns only this test. Returns `None` if a log lacks what the command needs.
    pub fn command(&self, case: &TestCase) -> Option<Vec<u8>> {
        let (origin, own) = self.origin(case)?;
        let needs_runner = case.service.is_some()
            || case
                .process
                .as_deref()
                .is_some_and(ProcessSetup::needs_runner);
        if !needs_runner && (case.recipe.is_none() || origin.run.compiled_dir.is_some()) {
            return Some(origin.direct(&own, &origin.argv(&own)));
        }
        self.runner_command(case, &[])
    }

    /// Returns the `runner` command that runs only this test, with the same engine and seed, and
    /// with these `options`.
    pub fn runner_command(&self, case: &TestCase, options: &[&str]) -> Option<Vec<u8>> {
        let (origin, case) = self.origin(case)?;
        if origin.run.again_argv.is_empty() {
            return None;
        }
        let mut argv = words(&origin.run.again_argv);
        let seed = seed_option(&command_line(argv.clone()), case.random_seed);
        argv.extend(options.iter().map(OsString::from));
        argv.extend(seed.map(OsString::from));
        argv.push(origin.typed_name(&case.name).into());
        let mut env = origin.run.again_env.clone();
        env.extend(origin.restored_zone(&case));
        Some(shell_words::command(origin.system(), &env, &[], &argv))
    }

    /// Returns the names of the variables that a test's run inherited through `--env NAME`.
    ///
    /// A record doesn't store their values, so the test's commands only reproduce its result in a
    /// shell that sets them.
    pub fn inherited_variables<'a>(&'a self, case: &TestCase) -> impl Iterator<Item = &'a str> {
        let argv = self
            .origin(case)
            .map_or(&[][..], |(origin, _)| &origin.run.again_argv);
        argv.array_windows()
            .filter(|[option, value]| option == "--env" && !value.contains('='))
            .map(|[_, name]| name.as_str())
    }

    /// Returns a short `runner` command with these `args` and the test's seed and time zone, to use
    /// in the run's directory.
    pub fn short_command(&self, case: &TestCase, mut args: Vec<String>) -> String {
        let start = &self.run.test_command;
        args.extend(seed_option(start, case.random_seed));
        let env = self.restored_zone(case).into_iter().collect();
        let variables = shell_words::command(self.system(), &env, &[], &[""; 0]);
        let command = format!(
            "{} {start} {}",
            with_bytes_shown(&variables).trim_end(),
            command_line(args)
        );
        command.trim_start().into()
    }

    /// Returns the test's `TZ` variable if the run's commands don't already set it.
    ///
    /// This happens when a rerun restores the time zone of an earlier failure. UTC is omitted,
    /// since test262 uses it anyway.
    fn restored_zone(&self, case: &TestCase) -> Option<(String, String)> {
        let (name, zone) = case.env.get_key_value("TZ")?;
        (zone != "UTC" && !self.run.again_env.contains_key(name))
            .then(|| (name.clone(), zone.clone()))
    }

    /// Returns the command-line argument that selects this test.
    pub fn typed_name(&self, name: &TestName) -> String {
        // The names of a repeated test's individual runs cannot be used on the command line.
        if self.shown_failures.is_repeated() {
            name.path()
        } else {
            name.to_string()
        }
    }

    /// Saves a failed test's generated file, and returns the engine's command that uses it. Falls
    /// back to [`Self::command`] if there is no file to save, or it cannot be saved.
    pub fn save_file_for_command(&self, case: &TestCase) -> Option<Vec<u8>> {
        // Files are recorded by test ID, which the configurations of a matrix share.
        if self.run.compiled_dir.is_none()
            && self.run.matrix.is_empty()
            && self.origins.is_empty()
            && let Some(recipe) = &case.recipe
            && let Some(path) = self.failed_files.save(&self.root, case, recipe)
        {
            return Some(self.direct(case, &self.argv_with(case, &path)));
        }
        self.command(case)
    }

    fn direct(&self, case: &TestCase, argv: &[OsString]) -> Vec<u8> {
        let mut env = case.env_at(&self.root);
        if let Some((name, zone)) = self.run.again_env.get_key_value("TZ")
            && !case.unset_env.contains(name)
        {
            env.entry(name.clone()).or_insert_with(|| zone.clone());
        }
        let dir = case
            .process
            .as_ref()
            .and_then(|process| process.dir.as_ref());
        let dir = dir.map_or(self.root.to_path_buf(), |dir| {
            dir.resolve(&self.root).into()
        });
        shell_words::command_in(&dir, &env, &case.unset_env, argv)
    }
}

fn words(recorded: &[String]) -> Vec<OsString> {
    recorded.iter().map(|word| os_string(word)).collect()
}

/// Returns the option that passes a failed test's seed to `command`, unless the command already
/// specifies a seed. With a different seed, the test might pass.
pub fn seed_option(command: &str, seed: Option<i64>) -> Option<String> {
    const OPTION: &str = "--random-seed";
    if command.contains(OPTION) {
        return None;
    }
    seed.map(|seed| format!("{OPTION}={seed}"))
}

/// How much of a failure is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureDetailLevel {
    /// All of it.
    Full,
    /// Only a note that this and later failures are omitted.
    FirstOmitted,
    /// The failure is not shown.
    Nothing,
}

/// What the console has already shown of the failures. Clones share their state.
#[derive(Clone, Debug)]
pub struct ShownFailures {
    /// Whether each test runs several times.
    repeated: bool,
    /// The maximum number of failures reported in full.
    limit: usize,
    state: Arc<Mutex<ShownFailuresState>>,
}

#[derive(Debug, Default)]
struct ShownFailuresState {
    /// The test ID and outcome of each failure so far. Only tracked if tests run several times.
    seen: BTreeSet<String>,
    count: usize,
    are_scrolled_away: bool,
}

impl Default for ShownFailures {
    /// Creates the set for a run that reports every failure in full, and in which each test runs
    /// once.
    fn default() -> Self {
        Self::new(false, usize::MAX)
    }
}

impl ShownFailures {
    /// Creates the set for a run that reports at most `limit` failures in full. `repeated` is
    /// whether each test runs several times.
    pub fn new(repeated: bool, limit: usize) -> Self {
        Self {
            repeated,
            limit,
            state: Arc::default(),
        }
    }

    /// Returns whether each test runs several times, in which case each run has a distinct name.
    pub fn is_repeated(&self) -> bool {
        self.repeated
    }

    /// Records that a long text, such as the score tables, has followed the failures.
    pub fn scroll_away(&self) {
        flotilla_os::lock(&self.state).are_scrolled_away = true;
    }

    /// Returns whether [`Self::scroll_away`] was called.
    pub fn are_scrolled_away(&self) -> bool {
        flotilla_os::lock(&self.state).are_scrolled_away
    }

    /// Adds a failure, and returns how much of it should be shown: nothing if the test failed in
    /// the same way before.
    pub fn add(&self, report: &TestReport) -> FailureDetailLevel {
        let mut state = flotilla_os::lock(&self.state);
        if self.repeated
            && !state
                .seen
                .insert(format!("{} {}", report.id, report.outcome))
        {
            return FailureDetailLevel::Nothing;
        }
        state.count = state.count.saturating_add(1);
        match state.count.checked_sub(self.limit) {
            None | Some(0) => FailureDetailLevel::Full,
            Some(1) => FailureDetailLevel::FirstOmitted,
            Some(_) => FailureDetailLevel::Nothing,
        }
    }
}
