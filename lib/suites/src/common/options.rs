//! Options that select and configure tests. Plain data, filled in from the command line or by unit
//! tests.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use flotilla_messages::{
    FailureConditions, ListCommand, ListCommandRunner, ListOutput, OperatingSystem,
};
use flotilla_options::{Origins, SourcedValue};
use flotilla_os::ReadRoot;

use super::error::{ListError, OpenError};
use super::option_groups::{NodeOptions, SelectOptions, SuiteOptions, Test262Options, V8Options};
use crate::syntax::filter::TestFilter;
use crate::syntax::shlex;

/// The tree's settings file, which also marks its root.
pub const SETTINGS_FILE: &str = "runner.toml";

/// The options that select and configure the tests of a run.
#[derive(Clone, Debug)]
pub struct TreeOptions {
    /// The tree's root, an absolute path. Tests run there. All files of the tree are read through
    /// it.
    pub root: ReadRoot,
    /// The suites and the expectation files.
    pub suites: SuiteOptions,
    /// The variants, and the kinds of tests that run.
    pub select: SelectOptions,
    /// Options for a V8 checkout. Other layouts use the defaults.
    pub v8: V8Options,
    /// Options for a Node.js checkout. Other layouts use the defaults.
    pub node: NodeOptions,
    /// Additional context that Node's suites need about the run.
    pub node_context: NodeContext,
    /// Options for test262.
    pub test262: Test262Options,
    /// The caller's environment variables that suites read: the locale, TZ, ASAN, and the sanitizer options.
    pub variables: Arc<BTreeMap<String, String>>,
    /// The names of the variables in `--env`.
    pub sent_variables: Vec<String>,
    /// The build directory (`--outdir`), relative to the root, if one is specified. Either it or
    /// its `build` subdirectory contains `v8_build_config.json`.
    pub outdir: Option<SourcedValue<PathBuf>>,
    /// Where each setting came from.
    pub origins: Origins,
    /// The architecture (`--arch`). It must agree with the build's configuration, and is used if
    /// there is no configuration.
    pub arch: Option<String>,
    /// `debug` or `release` (`--mode`), with the same conditions as `arch`.
    pub mode: Option<String>,
    /// The current directory, an absolute path without symbolic links. Paths of tests may also be
    /// relative to it, unless it is `None`.
    pub here: Option<PathBuf>,
    /// The directory that paths in `tests` may be relative to: the current one, or the root if they
    /// come from a setting.
    pub tests_base: Option<PathBuf>,
    /// Suites, tests, patterns, groups and paths, as typed. If empty, the tree's group `default`,
    /// or every suite if the tree has no such group.
    pub tests: Vec<String>,
    /// Whether the entries of [`Self::tests`] may match as substrings of test names, if they have
    /// no other meaning.
    pub allow_substring: bool,
    /// Suites, tests, patterns, groups and paths to exclude (`--exclude`), as typed.
    pub exclude: Vec<String>,
    /// Expressions that each test must match (`--filter`).
    pub filters: Vec<TestFilter>,
    /// The facts that the filters need and the tree cannot provide.
    pub facts: Arc<FilterContext>,
    /// The full names of tests from a previous run. Those that no longer exist are ignored. If this
    /// is not empty, [`Self::tests`] selects only among the suites of these tests.
    pub previous_tests: Vec<String>,
    /// The random seeds and time zones that a rerun restores, by the tests' stable IDs. They
    /// override the run's.
    pub restored: Arc<HashMap<String, FailureConditions>>,
    /// The shard to run, or `None` for all tests.
    pub shard: Option<Shard>,
    /// The values of `--extra-flags`, each as typed. Each is split as a shell would split it.
    pub extra_flags: Vec<String>,
    /// The value of `--command-prefix`, which is split as a shell would split it.
    pub command_prefix: String,
    /// The value of `--random-seed=` for every test. The caller chooses it; it is not zero.
    pub random_seed: i64,
    /// The base timeout in seconds for a test in a release build (`--timeout`), or `None` for the
    /// layout's default.
    pub timeout: Option<f64>,
    /// The memory limit of a test in bytes (`--memory-limit`), or `None` for the suite's default. 0
    /// means no limit.
    pub memory_limit: Option<u64>,
    /// Whether every test is expected to pass on its first attempt, regardless of its marks.
    pub expects_passes: bool,
    /// Whether to keep the order of the suites and their files, also for SLOW tests
    /// (`--no-sorting`).
    pub no_sorting: bool,
    /// How commands that list tests are run.
    pub listings: ListingContext,
    /// The engine that runs the tests.
    pub shell: ShellChoice,
    /// The directories of the caller's `PATH`.
    pub search_path: Vec<PathBuf>,
    /// For test262 without V8: how tests run in warm engines (`--warm`), if they do.
    pub warm: Option<WarmSettings>,
    /// Whether V8's unit tests don't use its fork server (`--no-fork-server`).
    pub no_fork_server: bool,
    /// The directory for caches that speed up later runs and listings, if there is one.
    pub cache: Option<PathBuf>,
    /// Whether tests are only listed, not run. The build's programs must then exist only if they
    /// list their own tests.
    pub list_only: bool,
    /// The resolved path of the list that the run updates. It may be missing, or have conflicts.
    pub updated_list: Option<PathBuf>,
}

impl TreeOptions {
    /// Returns an option that adds flags to all tests, if one is set.
    pub(crate) fn flag_option(&self) -> Option<&'static str> {
        let options = [
            ("--extra-flags", !self.extra_flags.is_empty()),
            ("--gc-stress", self.v8.gc_stress),
            ("--random-gc-stress", self.v8.random_gc_stress),
            ("--novfp3", self.v8.novfp3),
        ];
        options
            .into_iter()
            .find_map(|(name, is_set)| is_set.then_some(name))
    }

    /// Returns the directory that contains the suites.
    pub fn test_root(&self) -> PathBuf {
        self.root.join(
            self.suites
                .test_root
                .as_deref()
                .unwrap_or(Path::new("test")),
        )
    }

    /// Returns `--outdir` or its default, relative to the root.
    pub fn outdir(&self) -> &Path {
        self.outdir
            .as_ref()
            .map_or(Path::new("out"), |named| &named.value)
    }

    /// Returns all `--extra-flags` values, split into arguments.
    pub(crate) fn split_extra_flags(&self) -> Result<Vec<String>, OpenError> {
        let mut flags = Vec::new();
        for value in &self.extra_flags {
            flags.extend(split_option("--extra-flags", value)?);
        }
        Ok(flags)
    }

    /// Whether the tests run on the tree's build, because no option selects another engine.
    pub fn uses_tree_engine(&self) -> bool {
        self.shell == ShellChoice::FromTree && self.suites.shell_dir.is_none()
    }
}

impl Default for TreeOptions {
    fn default() -> Self {
        Self {
            root: ReadRoot::default(),
            suites: SuiteOptions::default(),
            select: SelectOptions::default(),
            v8: V8Options::default(),
            node: NodeOptions::default(),
            node_context: NodeContext::default(),
            test262: Test262Options::default(),
            variables: Arc::default(),
            sent_variables: Vec::new(),
            allow_substring: false,
            outdir: None,
            origins: Origins::default(),
            arch: None,
            mode: None,
            here: None,
            tests_base: None,
            tests: Vec::new(),
            exclude: Vec::new(),
            filters: Vec::new(),
            facts: Arc::default(),
            previous_tests: Vec::new(),
            restored: Arc::default(),
            shard: None,
            extra_flags: Vec::new(),
            command_prefix: String::new(),
            random_seed: 1,
            timeout: None,
            memory_limit: None,
            expects_passes: false,
            no_sorting: false,
            listings: ListingContext::default(),
            shell: ShellChoice::default(),
            search_path: Vec::new(),
            warm: None,
            no_fork_server: false,
            cache: None,
            list_only: false,
            updated_list: None,
        }
    }
}

/// How commands that list tests are run.
#[derive(Clone, Debug)]
pub struct ListingContext {
    /// Runs the commands. With `None`, suites that need a command to list their tests cannot be
    /// opened.
    pub runner: Option<Arc<dyn ListCommandRunner>>,
    /// The timeout for one command, across all attempts (`list-timeout`), if the user set one.
    pub timeout: Option<Duration>,
    /// The deadline for the whole run (`--total-timeout-sec`), if there is one.
    pub end: Option<Instant>,
    /// Tells the user what a slow command is doing.
    pub show_progress: fn(&str),
    /// Whether to show the command of each query (`--verbose`).
    pub is_verbose: bool,
    /// The run's `-j`, which limits the parts of a query. At least 1.
    pub jobs: usize,
}

impl ListingContext {
    /// The timeout for most commands if `list-timeout` is not set.
    pub const DEFAULT_TIMEOUT: Duration = Duration::from_mins(1);

    /// Runs a command.
    pub(crate) fn run(&self, command: &ListCommand) -> Result<ListOutput, ListError> {
        let runner = self
            .runner
            .as_ref()
            .ok_or_else(|| ListError::Start("no command may run".into()))?;
        runner.run(command).map_err(ListError::Start)
    }

    /// Returns the timeout for a command that starts at `now`, and a description of it that
    /// mentions the option that sets it.
    pub fn limit(&self, now: Instant) -> (Duration, String) {
        let timeout = self.timeout.unwrap_or(Self::DEFAULT_TIMEOUT);
        let left = self.end.map(|end| end.saturating_duration_since(now));
        match left.filter(|left| *left < timeout) {
            Some(left) => (
                left,
                "before the run timed out (--total-timeout-sec)".into(),
            ),
            None => (
                timeout,
                format!(
                    "within {} s (list-timeout in runner.toml)",
                    timeout.as_secs()
                ),
            ),
        }
    }
}

impl Default for ListingContext {
    fn default() -> Self {
        Self {
            runner: None,
            timeout: None,
            end: None,
            show_progress: |_| (),
            is_verbose: false,
            jobs: 1,
        }
    }
}

/// The engine that runs the tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ShellChoice {
    /// The tree's build, or the built-in shell if the tree has no build.
    #[default]
    FromTree,
    /// The built-in shell.
    Builtin,
    /// This program, relative to the root, in place of the tree's engine (`d8` or `node`).
    Path(PathBuf),
}

/// Splits an option's value as a shell would.
///
/// # Errors
/// Fails on an unterminated quote.
pub fn split_option(option: &'static str, value: &str) -> Result<Vec<String>, OpenError> {
    shlex::split_for(OperatingSystem::HOST, value)
        .map_err(|e| OpenError::option(option, value, e.to_string()))
}

/// The context that Node's suites need about a run, in addition to their options.
#[derive(Clone, Debug, Default)]
pub struct NodeContext {
    /// Where tests create their temporary directories, or `None` for the system default.
    pub temp_dir: Option<PathBuf>,
    /// Whether tests are labeled with their modules (`--conformance`).
    pub by_module: bool,
}

/// One of several disjoint subsets of the tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The 1-based number of this shard.
    pub run: u32,
    /// The number of shards.
    pub count: u32,
}

impl Shard {
    /// Creates the shard `run` of `count`, or returns `None` if there is no such shard.
    pub fn new(run: u32, count: u32) -> Option<Self> {
        (1..=count).contains(&run).then_some(Self { run, count })
    }

    /// Returns the 0-based number of this shard and the number of shards, as in V8's reports.
    pub fn id_and_count(self) -> (u32, u32) {
        (self.run - 1, self.count)
    }

    /// Returns whether the shard contains the test at `position` (from 0), if tests are divided
    /// round-robin.
    pub fn has_position(self, position: u64) -> bool {
        position % u64::from(self.count) == u64::from(self.run - 1)
    }
}

/// How the upstream runner divides tests among shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardingMethod {
    /// By a hash of each test instance's id (V8 8 and later).
    Hash,
    /// Round-robin by test; a test's variants stay together (V8 6 and 7).
    Tests,
    /// Round-robin by test instance, suite by suite (V8 until 6.5).
    Instances,
    /// Round-robin by the path of the file (Node).
    Files,
}

/// The settings for running tests in warm engines. Calling [`end`](Self::end) affects all clones.
#[derive(Clone, Debug)]
pub struct WarmSettings {
    /// The number of tests per process.
    pub tests_per_process: NonZeroU32,
    /// The option, if any, that publishes the verdicts in a file that others rely on. Tests may
    /// then share a process only if each has a new runtime.
    pub published_by: Option<&'static str>,
    checked_fraction: f64,
    ended: Arc<AtomicBool>,
}

impl WarmSettings {
    /// `checked_fraction` is the fraction of warm results, from 0 to 1, that are verified by a
    /// rerun in a fresh process.
    pub fn new(tests_per_process: NonZeroU32, checked_fraction: f64) -> Self {
        Self {
            tests_per_process,
            published_by: None,
            checked_fraction,
            ended: Arc::default(),
        }
    }

    /// Makes all remaining tests run cold.
    pub fn end(&self) {
        self.ended.store(true, Ordering::Relaxed);
    }

    /// Whether [`end`](Self::end) was called, on this or on a clone.
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    /// Whether the test with this id is in the verification sample for this seed.
    pub(crate) fn is_in_check_sample(&self, id: &str, seed: i64) -> bool {
        let mut hasher = DefaultHasher::new();
        (id, seed).hash(&mut hasher);
        f64::from(hasher.finish() as u32) < self.checked_fraction * 2_f64.powi(32)
    }
}

/// Facts about tests from outside the tree.
#[derive(Clone, Debug, Default)]
pub struct FilterContext {
    /// The [history keys](flotilla_messages::history_key) of the tests that failed or were flaky
    /// when they last ran, for `failed(last)`.
    pub failed: HashSet<u64>,
    /// The files that differ from those of each revision, for `changed(REVISION)`.
    pub changed: HashMap<String, ChangedFiles>,
}

/// A set of changed files. A test's files are its source and the files next to it with the same
/// stem, such as `a.out` and `a-expected.txt` next to `a.js`.
#[derive(Clone, Debug, Default)]
pub struct ChangedFiles(HashSet<PathBuf>);

/// The suffix, before the extension, of files with expected output, as in WebKit.
const EXPECTED: &str = "-expected";

impl ChangedFiles {
    /// Collects absolute paths.
    pub fn new(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut stems = HashSet::new();
        for path in paths {
            let stem = path.with_extension("");
            if let Some(name) = stem
                .file_name()
                .and_then(|name| name.to_str()?.strip_suffix(EXPECTED))
            {
                stems.insert(stem.with_file_name(name));
            }
            stems.insert(stem);
        }
        Self(stems)
    }

    /// Whether any file of the test with this source was changed.
    pub fn has_test(&self, source: &Path) -> bool {
        self.0.contains(&source.with_extension(""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_has_its_share_and_depends_on_the_seed() {
        let sample = |share, seed| {
            let warming = WarmSettings::new(NonZeroU32::MIN, share);
            (0..10_000)
                .filter(|number| warming.is_in_check_sample(&format!("t{number}"), seed))
                .collect::<Vec<_>>()
        };
        assert!((60..140).contains(&sample(0.01, 1).len()));
        assert_ne!(sample(0.01, 1), sample(0.01, 2));
        assert_eq!([sample(0.0, 1).len(), sample(1.0, 1).len()], [0, 10_000]);
    }

    #[test]
    fn a_tests_files_are_its_source_and_its_expected_output() {
        let changed = |path: &str| ChangedFiles::new([PathBuf::from(path)]);
        for path in ["/t/a.js", "/t/a.out", "/t/a-expected.txt"] {
            assert!(changed(path).has_test(Path::new("/t/a.js")), "{path}");
        }
        for path in ["/t/b.js", "/a.js", "/t/a/b.js", "/t/a.test.js"] {
            assert!(!changed(path).has_test(Path::new("/t/a.js")), "{path}");
        }
    }
}
