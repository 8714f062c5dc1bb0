//! The information about a run that reporters need besides its events.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flotilla_messages::{
    OperatingSystem, ProcessSetup, TestCase, TestName, TestReport, shell_words,
};
use flotilla_os::{PathExt, ReadRoot};

use crate::record::{
    EventLogReader, RunInfo, ShardForm, Versions, os_string, split_label, text_of,
};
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

/// The data that reporters need to show failures.
#[derive(Clone, Debug, Default)]
pub struct ReporterContext {
    /// The root of the tree on this machine.
    pub root: ReadRoot,
    /// The directory that locations are relative to, unless it is the root.
    pub here: Option<PathBuf>,
    /// The arguments that start the built-in shell.
    pub builtin: Vec<OsString>,
    /// Which tests' output is shown.
    pub shows: OutputDisplayPolicy,
    /// Which failures were already reported in full.
    pub shown_failures: ShownFailures,
    /// The directory for the tests' generated files, if all of them are saved.
    pub kept: Option<PathBuf>,
    /// The assembled files of tests that failed.
    pub failed_files: SavedCompiledFiles,
    /// The arguments that, when followed by test names, rerun tests of this tree with the same
    /// engine.
    pub again: Vec<OsString>,
    /// The environment variables with settings that those arguments need.
    pub again_env: BTreeMap<String, String>,
    /// The shortest command that, when followed by a test name, reruns that test from the run's
    /// working directory. Empty if unknown.
    pub test_command: String,
    /// The same command with the run's machines and exclusions, for runs that may use peers.
    pub run_command: String,
    /// For each of `lists`, the command that updates it for the same tests. May be empty.
    pub update_commands: Vec<String>,
    /// The run's plain lists: [`RunInfo::lists`].
    pub lists: Vec<String>,
    /// The project's variants, whether selected or not.
    pub all_variants: Vec<String>,
    /// Whether a test's name alone would select it in several variants.
    pub has_several_variants: bool,
    /// The directory for the per-cause test lists, if they are written.
    pub cause_lists_dir: Option<PathBuf>,
    /// Whether the run updates the files of expected output.
    pub updates_expected: bool,
    /// The test selection, excluding the shard: [`RunInfo::selection`].
    pub selection: String,
    /// The shard that the run executes, from 0, and the number of shards.
    pub shard: (u32, u32),
    /// The name of the project, if it defines its own suites.
    pub project: Option<String>,
    /// The versions of the engine and the suite, for the scores.
    pub versions: Versions,
    /// Whether the selection, apart from the shard, may omit tests that count towards the score.
    pub selects_part: bool,
    /// Whether the whole scored suite was selected, but a sparse checkout omits some of its tests.
    pub is_sparse: bool,
    /// The labels of a matrix: [`RunInfo::matrix`].
    pub matrix: Vec<String>,
    /// For each label, the context that builds its tests' commands. Empty if the log doesn't say.
    pub origins: Vec<Self>,
}

impl ReporterContext {
    /// The [selection](Self::selection) of a run without TESTS and filters.
    pub const ALL_TESTS: &str = "all tests";

    /// Returns a minimal context for this tree, for a run without tests.
    pub fn new(root: ReadRoot) -> Self {
        Self {
            root,
            shard: (0, 1),
            ..Self::default()
        }
    }

    /// Returns `info` with the fields that [`Self::from_record`] needs filled in.
    pub fn fill_run_info(&self, info: RunInfo) -> RunInfo {
        let (index, count) = self.shard;
        RunInfo {
            root: text_of(self.root.as_os_str()),
            builtin_argv: self.builtin.iter().map(text_of).collect(),
            compiled_dir: self.kept.as_ref().map(text_of),
            again_argv: self.again.iter().map(text_of).collect(),
            again_env: self.again_env.clone(),
            test_command: self.test_command.clone(),
            update_commands: self.update_commands.clone(),
            lists: self.lists.clone(),
            all_variants: self.all_variants.clone(),
            shard: (count > 1).then_some(ShardForm {
                number: index + 1,
                count,
                divided: None,
            }),
            selection: self.selection.clone(),
            project: self.project.clone(),
            versions: self.versions.clone(),
            selects_part: self.selects_part,
            is_sparse: self.is_sparse,
            ..info
        }
    }

    /// Returns the context of a recorded run. Its paths are untrusted and must only be displayed.
    pub fn from_record(reader: &EventLogReader) -> Self {
        let info = reader.info();
        let words = |words: &[String]| words.iter().map(|word| os_string(word)).collect();
        let origins = info.origins.iter().map(|origin| Self {
            builtin: words(&origin.builtin_argv),
            shown_failures: ShownFailures::new(reader.repeats().is_several(), usize::MAX),
            kept: origin
                .compiled_dir
                .as_ref()
                .map(|dir| os_string(dir).into()),
            again: words(&origin.again_argv),
            again_env: origin.again_env.clone(),
            ..Self::new(ReadRoot::new(os_string(&origin.root)))
        });
        Self {
            matrix: info.matrix.clone(),
            origins: origins.collect(),
            root: ReadRoot::new(os_string(&info.root)),
            here: None,
            builtin: words(&info.builtin_argv),
            shows: OutputDisplayPolicy::default(),
            shown_failures: ShownFailures::new(reader.repeats().is_several(), usize::MAX),
            kept: info.compiled_dir.as_ref().map(|dir| os_string(dir).into()),
            failed_files: SavedCompiledFiles::recorded(reader.cases()),
            selection: info.selection.clone(),
            project: info.project.clone(),
            versions: info.versions.clone(),
            selects_part: info.selects_part,
            is_sparse: info.is_sparse,
            again: words(&info.again_argv),
            again_env: info.again_env.clone(),
            test_command: info.test_command.clone(),
            // A record doesn't have the run's exclusions.
            run_command: format!("{} --no-network", info.test_command),
            update_commands: info.update_commands.clone(),
            lists: info.lists.clone(),
            all_variants: info.all_variants.clone(),
            has_several_variants: reader
                .header()
                .builds
                .iter()
                .any(|build| build.variants.len() > 1),
            cause_lists_dir: None,
            updates_expected: false,
            shard: info.shard.as_ref().map_or((0, 1), |shard| {
                (shard.number.saturating_sub(1), shard.count)
            }),
        }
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

    /// Returns why the score is partial even if all selected tests have run.
    pub fn partial_because(&self) -> Option<String> {
        if self.selects_part || self.shard.1 > 1 {
            return Some(format!(
                "the selection was: {}",
                self.selection_with_shard()
            ));
        }
        self.is_sparse
            .then(|| "a sparse checkout omits some tests".into())
    }

    /// Returns the test selection including the shard. Runs with equal selections only differ in
    /// their tests if the tree changed.
    pub fn selection_with_shard(&self) -> String {
        match self.shard {
            (_, 0 | 1) => self.selection.clone(),
            (index, count) if self.selection == Self::ALL_TESTS => {
                format!("shard {} of {count}", index + 1)
            }
            (index, count) => format!("{} (shard {} of {count})", self.selection, index + 1),
        }
    }

    /// Returns the context in which a test ran, and the test as it was known there. In a matrix,
    /// that is its configuration. Returns `None` if the log doesn't describe the configuration,
    /// since the command of another one could pass.
    fn origin<'a>(&self, case: &'a TestCase) -> Option<(&Self, Cow<'a, TestCase>)> {
        if self.matrix.is_empty() {
            return Some((self, Cow::Borrowed(case)));
        }
        let (index, name) = split_label(&self.matrix, &case.name)?;
        let case = TestCase {
            name,
            ..case.clone()
        };
        Some((self.origins.get(index)?, Cow::Owned(case)))
    }

    /// Returns the arguments of a test's process. Generated files that are not saved use the names
    /// that `--keep-compiled` would give them.
    pub fn argv(&self, case: &TestCase) -> Vec<OsString> {
        let (origin, case) = self.origin(case).unwrap_or((self, Cow::Borrowed(case)));
        let dir = origin.kept.as_deref().unwrap_or(Path::new(""));
        origin.argv_with(&case, &kept_path(dir, &case))
    }

    fn argv_with(&self, case: &TestCase, compiled: &Path) -> Vec<OsString> {
        case.argv(&self.root, &self.builtin, Some(compiled))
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
        if !needs_runner && (case.recipe.is_none() || origin.kept.is_some()) {
            return Some(origin.direct(&own, &origin.argv(&own)));
        }
        self.runner_command(case, &[])
    }

    /// Returns the `runner` command that runs only this test, with the same engine and seed, and
    /// with these `options`.
    pub fn runner_command(&self, case: &TestCase, options: &[&str]) -> Option<Vec<u8>> {
        let (origin, case) = self.origin(case)?;
        if origin.again.is_empty() {
            return None;
        }
        let mut argv = origin.again.clone();
        let seed = seed_option(&command_line(argv.clone()), case.random_seed);
        argv.extend(options.iter().map(OsString::from));
        argv.extend(seed.map(OsString::from));
        argv.push(origin.typed_name(&case.name).into());
        let mut env = origin.again_env.clone();
        // A rerun gives a test the zone of its failure. test262 has UTC anyway.
        if let Some(zone) = case.env.get("TZ").filter(|zone| *zone != "UTC") {
            env.entry("TZ".into()).or_insert_with(|| zone.clone());
        }
        Some(shell_words::command(origin.system(), &env, &[], &argv))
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
        if self.kept.is_none()
            && self.matrix.is_empty()
            && let Some(recipe) = &case.recipe
            && let Some(path) = self.failed_files.save(&self.root, case, recipe)
        {
            return Some(self.direct(case, &self.argv_with(case, &path)));
        }
        self.command(case)
    }

    fn direct(&self, case: &TestCase, argv: &[OsString]) -> Vec<u8> {
        let mut env = case.env_at(&self.root);
        if let Some((name, zone)) = self.again_env.get_key_value("TZ")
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
