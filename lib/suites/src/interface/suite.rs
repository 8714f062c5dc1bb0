//! The traits for an open suite and its tests, and the data that they exchange with `listing`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_messages::{
    CommandArg, Judge, Outcome, SmokeTest, SubtestExpectation, SubtestRule, SuiteEnv, TestCase,
    TestExpectation, TestLabels, TestName, TestProgram,
};

use super::{DEFAULT, ProjectConfig, UpstreamTest};
use crate::common::error::ReadError;
use crate::common::setting_source::SettingSource;
use crate::expectations::Outcomes;
use crate::files::select::NameFilter;

/// A suite of some kind, opened for one run.
///
/// Its methods are called from several threads.
pub trait OpenSuite: fmt::Debug + Send + Sync {
    /// Returns the properties shared by all tests. Called once.
    fn info(&self) -> SuiteInfo;

    /// Calls `visit` with the name and the key of each test, in the order in which tests start. A
    /// directory (`a/b/`) for which `enter` returns false contains no requested test and need not
    /// be walked. Messages for the user are added to `warnings`.
    ///
    /// # Errors
    /// A directory cannot be read, so that tests may be missing.
    fn tests(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, OpaqueTestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError>;

    /// Returns whether a test runs `program`, one of [`SuiteInfo::programs`].
    fn runs(&self, _test: OpaqueTestKey, _program: &TestProgram) -> bool {
        true
    }

    /// Returns the modes of a test, in a suite that lists each mode under a key of its own.
    fn modes(&self, _test: OpaqueTestKey) -> TestModes<'_> {
        TestModes::default()
    }

    /// Returns a test's file, in a suite where files that differ only in their extension share a
    /// test name.
    fn file(&self, _test: OpaqueTestKey) -> Option<TestFile<'_>> {
        None
    }

    /// Prefetches the sources of these tests, which are all about to be listed.
    fn read_ahead(&self, _names: &[&str]) {}

    /// Returns why the file with this name is not listed as a test, if such a file exists.
    fn unlisted(&self, _name: &str) -> Option<SettingSource> {
        None
    }

    /// Returns a test's source.
    fn source(&self, name: &str, key: OpaqueTestKey) -> SourceText;

    /// Reads a test's source, for all of the test's instances.
    ///
    /// # Errors
    /// The reason why the test cannot run.
    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError>;

    /// Whether this kind can run and judge a test from the upstream runner's description of it.
    fn supports_upstream(&self, _upstream: &UpstreamTest) -> bool {
        false
    }

    /// Returns the path of the upstream runner's code for this [judge](UpstreamTest::judge), if
    /// that code matches no known version.
    fn unknown_judging(&self, _judge: &str) -> Option<String> {
        None
    }

    /// Builds a test case from the upstream runner's description. `context` only contains the
    /// status flags that the upstream runner does not know about.
    ///
    /// # Errors
    /// The reason why the test cannot run.
    fn case_from_upstream(
        &self,
        _upstream: &UpstreamTest,
        _context: CaseContext<'_>,
    ) -> Result<TestCase, TestError> {
        Err(TestFileError::NoSuchTest.into())
    }

    /// Returns what another machine needs to run the tests that `filter` matches.
    ///
    /// # Errors
    /// The reason why the tests can run only on this machine.
    fn needs(&self, suite: &str, filter: &NameFilter)
    -> Result<SuiteRequirements, LocalOnlyReason>;

    /// Returns the user-written arguments and values of variables, which may mention files that the
    /// tests need.
    fn mentions(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The properties shared by all tests in a suite.
#[derive(Clone, Debug, Default)]
pub struct SuiteInfo {
    /// The variants that the tests run in.
    pub variants: VariantChoice,
    /// The programs that the tests run. The one that most tests run comes first.
    pub programs: Vec<TestProgram>,
    /// The absolute paths of the directories that contain only tests and their harness, and no part
    /// of the engine.
    pub directories: Vec<PathBuf>,
    /// The absolute paths of the links below which selected tests may be, if the suite knows them.
    pub links: Vec<PathBuf>,
    /// Additional files and directories that the suite declares as inputs, relative to the root.
    pub inputs: Vec<PathBuf>,
    /// The keys of the suite-specific options that this suite uses.
    pub options: Vec<String>,
    /// The tests whose `[[override]]` has no place for flags.
    pub overridden_without_flags: Vec<(String, OpaqueTestKey)>,
    /// The tests that the engine must pass on each machine before its verdicts are accepted.
    pub smoke_tests: Vec<SmokeTest>,
    /// How the tests' [`TestLabels`] are aggregated, if they have any.
    pub scoring: Option<ScoringMethod>,
    /// Why none of the tests run on this build, if so. They are then listed as skipped.
    pub skipped: Option<&'static str>,
    /// Whether tests that the user has not selected may be missing from [`OpenSuite::tests`].
    pub is_partial: bool,
    /// Whether a program decides on the names, files and [`TestModes`] of the tests.
    pub has_records: bool,
    /// Whether the tests are listed by running a program, in which case another build may have
    /// different tests.
    pub is_listed_by_program: bool,
    /// Whether the suite sets a timeout, which takes precedence over the run's.
    pub has_own_timeout: bool,
    /// Whether any test has a setup command.
    pub has_setup: bool,
    /// Whether the tests are [serial](TestCase::serial).
    pub is_serial: bool,
    /// Whether the tests inherit the caller's LANG. V8's runner sets it to `en_US.UTF-8` (V8 9.2
    /// `base_runner.py`).
    pub keeps_lang: bool,
    /// Whether programs without a directory are searched for in PATH.
    pub looks_in_path: bool,
    /// Whether the tests are printed without their variant.
    pub omits_variant: bool,
    /// Whether names include the mode `sloppy`. V8's runner only names the other modes.
    pub names_sloppy_mode: bool,
    /// Whether the suite's tests are excluded on a predictable build, because their allocations
    /// cannot be compared between runs.
    pub is_unpredictable: bool,
    /// Whether the tests' sources share so many words that matching them against a diff is useless
    /// for predicting failures.
    pub has_similar_sources: bool,
    /// Whether a test's source must be read to determine its instances and whether it is skipped.
    pub instances_depend_on_source: bool,
    /// Whether a run continues after many unexpected outcomes by default, because no engine passes
    /// all tests.
    pub allows_many_failures: bool,
    /// Whether the suite is one of V8's own, whose tests run V8's programs.
    pub is_of_v8: bool,
    /// Whether results should be the same on every machine. Such tests ignore the system's time
    /// zone, and an update of a list warns of those that a slower machine may not finish.
    pub has_portable_results: bool,
    /// Whether the suite may need data that V8's `DEPS` fetches and a checkout alone lacks.
    pub may_lack_data: bool,
    /// Whether the upstream runner may list an instance twice.
    pub may_be_listed_twice: bool,
}

/// A test's file, for suites in which the test name alone does not identify the file.
#[derive(Clone, Copy, Debug, Default)]
pub struct TestFile<'a> {
    /// The path, relative to the suite's directory.
    pub path: &'a str,
    /// The suffix that distinguishes the test from an earlier one with the same name, if there is
    /// one.
    pub detail: Option<&'static str>,
    /// Whether another test has the same name.
    pub shares_name: bool,
}

/// The modes that a suite defines for one test. They are independent of the project's variants.
#[derive(Debug, Default)]
pub struct TestModes<'a> {
    /// The mode of this key, if it has a name.
    pub own: Option<&'a str>,
    /// The modes of the other keys with the same test name.
    pub others: Vec<Option<&'a str>>,
}

/// A test whose source was read.
pub trait PreparedTest: fmt::Debug + Send + Sync {
    /// Returns the modes in which the test runs.
    fn strictness(&self) -> Strictness {
        Strictness::Sloppy
    }

    /// Whether the test has no instances and is not listed.
    fn is_excluded(&self) -> bool {
        false
    }

    /// Returns the reason why the test does not run, regardless of its expectation.
    fn skipped(&self) -> Option<&SourceSkipReason> {
        None
    }

    /// Returns the cause of [`Self::is_excluded`] or [`Self::skipped`].
    fn skip_cause(&self) -> Option<SettingSource> {
        None
    }

    /// Returns the flags that the kind itself passes to the test.
    fn kind_flags(&self) -> SuiteFlags {
        SuiteFlags::default()
    }

    /// Returns the test262 features that the test requires.
    fn features(&self) -> &[String] {
        &[]
    }

    /// Returns the test's labels.
    fn labels(&self, _name: &str) -> Option<TestLabels> {
        None
    }

    /// Whether a predictable build can compare the allocations of an instance.
    fn runs_in_predictable_build(&self, _context: &CaseContext<'_>) -> bool {
        true
    }

    /// Builds the test case of one instance.
    ///
    /// # Errors
    /// The reason why the instance cannot run.
    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError>;
}

/// Why a test cannot run: a [`TestFileError`], or an error specific to the kind. A run only displays
/// it.
pub type TestError = Box<dyn Error + Send + Sync>;

/// Why a test of any kind cannot run.
#[derive(Debug, thiserror::Error)]
pub enum TestFileError {
    /// The suite has no test with this key.
    #[error("there is no such test")]
    NoSuchTest,
    /// The test's file name is not UTF-8, so it cannot be passed as an argument.
    #[error("its file name is not UTF-8")]
    NameNotUtf8,
    /// The test's source, in this file, is invalid.
    #[error("{0} ({path})", path = .1.display())]
    Invalid(#[source] TestError, PathBuf),
}

/// The key that identifies a test within its kind. The number is opaque outside the kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpaqueTestKey(pub u32);

impl OpaqueTestKey {
    /// The key of a test that only the upstream runner found.
    pub const UPSTREAM_ONLY: Self = Self(u32::MAX);
}

/// One of a suite's tests.
#[derive(Clone, Copy, Debug)]
pub struct TestRef<'a> {
    /// The test's name within the suite.
    pub name: &'a str,
    /// The key that [`OpenSuite::tests`] passed with the name.
    pub key: OpaqueTestKey,
    /// The outcomes that apply in all variants.
    pub outcomes: Outcomes,
}

/// A test's source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceText {
    /// The source text itself.
    Text(String),
    /// The path of the source file.
    File(PathBuf),
}

/// The modes in which a test runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strictness {
    /// As written.
    #[default]
    Sloppy,
    /// In strict mode.
    Strict,
    /// Once as written, and once in strict mode.
    Both,
    /// As a module.
    Module,
}

impl Strictness {
    /// Returns for each of the test's modes whether it is the strict one.
    pub fn modes(self) -> &'static [bool] {
        match self {
            Self::Sloppy | Self::Module => &[false],
            Self::Strict => &[true],
            Self::Both => &[false, true],
        }
    }
}

/// The reason why a test is skipped regardless of its expectation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceSkipReason {
    /// A human-readable reason, or the option that skips the test.
    pub reason: String,
    /// The kind of cause for the skip.
    pub origin: SkipOrigin,
    /// The 1-based line in the host's file that causes the skip.
    pub line: Option<usize>,
}

/// The kind of cause for skipping a test, which determines how a run reports the skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipOrigin {
    /// An option such as `--skip-tests` skips the test.
    Option,
    /// A limitation of Flotilla or of a built-in host configuration, which the user cannot fix.
    FixedLimit,
    /// The user's host file skips the test.
    HostFile,
    /// Probing the engine in this run did not find a feature that the test needs. Without a host
    /// file, it is unknown whether the engine never had the feature or has just broken it.
    Probe,
    /// The checkout, the build or this machine lacks something that the user can add.
    MissingPrerequisite,
}

/// The flags that a suite kind passes to a test, in addition to those from rules, variants and
/// options.
#[derive(Clone, Debug, Default)]
pub struct SuiteFlags {
    /// The flags from the build and its mode.
    pub build: Vec<String>,
    /// The flags from the test's source and its suite.
    pub from_source: Vec<String>,
    /// The file that describes the suite.
    pub suite_file: PathBuf,
}

/// The subset of a run's variants in which a suite's tests run, unless a status file overrides it
/// for a test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VariantChoice {
    /// The only variants that the tests run in, if selected. Empty means all selected variants.
    pub only: Vec<String>,
    /// Whether the tests run in the fast variants with special flags, like tests marked
    /// FAST_VARIANTS.
    pub fast: bool,
    /// A variant in which the tests run even if it is not selected, as an index into the run's
    /// variants.
    pub forced_variant: Option<usize>,
}

impl VariantChoice {
    /// Whether the suite may run in this variant.
    pub fn allows(&self, variant: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == variant)
    }

    /// Returns the choice for a suite whose tests accept no variant flags.
    pub fn only_default() -> Self {
        Self {
            only: vec![DEFAULT.into()],
            ..Self::default()
        }
    }
}

/// How the [`TestLabels`] of a suite's tests are aggregated into a conformance score.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScoringMethod {
    /// By the features and editions of the language, as for test262.
    #[default]
    ByFeature,
    /// By the modules of a runtime, as for Node's tests.
    ByModule,
    /// By the subtests in each directory, as for the Web Platform Tests.
    BySubtest,
}

/// A path that is an empty script on every machine that runs engines. Most engines are probed by
/// passing it as their argument.
pub const EMPTY_SCRIPT: &str = "/dev/null";

/// Inputs and programs that another machine needs to run the tests of a suite.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SuiteRequirements {
    /// Directories and files, relative to the root. A directory includes everything below it.
    pub paths: Vec<PathBuf>,
    /// The subset of `paths` that comes from the suite's `inputs` setting.
    pub declared: Vec<PathBuf>,
    /// Further paths that the commands of single tests refer to. Unlike `paths`, they are not the
    /// suite's own.
    pub referenced: BTreeSet<PathBuf>,
    /// What tests may read besides those.
    pub scope: InputScope,
    /// The programs that tests run. Interpreters are not included: an interpreter is useless
    /// without its library, and a machine that has the library has the interpreter.
    pub engines: Vec<EngineProgram>,
    /// The names of programs that tests look for beside an engine's real file. Those that exist are sent,
    /// but a machine need not be able to run them.
    pub companions: &'static [&'static str],
    /// The environment that all of the suite's tests share.
    pub env: SuiteEnv,
    /// Whether any test may itself be a native executable.
    pub native: bool,
    /// Whether a setup or a service runs before the tests, and may create files for them.
    pub has_setup: bool,
    /// The non-default locales that the suite's tests use, which must be installed on a machine
    /// that runs them.
    pub locales: BTreeSet<String>,
    /// The arguments of the suite's commands that precede the test's file. They may include a
    /// wrapper script.
    pub leading_args: BTreeSet<String>,
    /// Whether the suite sets `distribute = true`.
    pub allows_distribution: bool,
}

/// How much of the project a suite's tests may read, besides the paths that the suite names. Each
/// scope includes the previous one. Which files that comes to depends on the kind of project.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputScope {
    /// Nothing else, as in test262.
    #[default]
    Named,
    /// The engine's sources and test data, as in Node's suites and in a unit test binary.
    Sources,
    /// Any file, since the project defines the tests' commands.
    Project,
}

/// A program that tests run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineProgram {
    /// The program.
    pub program: TestProgram,
    /// The argument with which to check that the program runs. If that fails on a machine, no suite
    /// uses it, so this is `None` unless the program is known to accept the argument.
    pub probe: Option<&'static str>,
    /// What the program is used for.
    pub role: ProgramRole,
}

/// What a suite uses a program for, in increasing order of importance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProgramRole {
    /// The program is a setup command, a service or another helper.
    #[default]
    Setup,
    /// The program runs individual tests.
    Test,
    /// The program runs most of the suite's tests.
    Main,
}

/// The reason why the tests can run only on this machine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocalOnlyReason {
    /// The suite forbids other machines.
    #[error("suite.toml has `distribute = false`")]
    Forbidden,
    /// Coverage is collected in a local directory.
    #[error("--sancov-dir refers to a directory on this machine")]
    Coverage,
    /// The command prefix refers to local programs.
    #[error("--command-prefix refers to a program on this machine")]
    Prefix,
    /// The command wrapper refers to local programs.
    #[error("--special-command refers to a program on this machine")]
    SpecialCommand,
    /// A suite talks to other machines, which peers do not allow by default.
    #[error("the suite {0} needs the network")]
    Network(String),
    /// A suite is not part of the tree.
    #[error("the suite {0} is outside the checkout")]
    Suite(String),
    /// An engine has no path: it would be searched for in PATH.
    #[error("the path of the engine {0} is unknown")]
    Engine(String),
    /// A command refers to a local file outside the tree.
    #[error("a command refers to {0}, which is outside the checkout")]
    Argument(String),
    /// A suite sets a variable that peers set themselves, or that changes which code runs.
    #[error(
        "the suite {suite} sets {name}, which other machines reserve\n\
         help: set it in a wrapper script instead, with paths relative to the script"
    )]
    ReservedVariable {
        /// The suite's name.
        suite: String,
        /// The variable's name.
        name: String,
    },
}

/// Time between SIGTERM and SIGKILL when a test times out (V8 10.6 command.py), if SIGTERM is sent
/// at all.
pub const TERM_GRACE: Duration = Duration::from_millis(100);

/// Inputs for building the test case of one instance.
pub struct CaseContext<'a> {
    /// The facts that all tests of the run share.
    pub run: &'a ProjectConfig,
    /// The test's suite, name and variant.
    pub name: TestName,
    /// The stable id of the instance.
    pub id: String,
    /// The value of `--random-seed` for this case.
    pub seed: i64,
    /// The flags of the instance's variant.
    pub variant_flags: Vec<String>,
    /// The flags that status files add to the test.
    pub status_flags: Vec<String>,
    /// The expectations for the test's subtests, from expectation lists.
    pub subtest_rules: Vec<SubtestRule>,
    /// The keywords that status files set for the instance.
    pub outcomes: Outcomes,
    /// Whether `outcomes` makes it a slow test.
    pub slow: bool,
    /// Whether this is the instance in strict mode.
    pub strict: bool,
    /// test262: whether this is the extra run of a FAIL_PHASE_ONLY test, in which the phase check
    /// is reversed.
    pub reverse: bool,
    /// Whether the test will run, as opposed to being only listed.
    pub runs: bool,
    /// Computes the instance's expectation from its flags; see [`Self::expectation`].
    pub expects: &'a dyn Fn(Option<TestFlags<'_>>) -> TestExpectation,
}

impl CaseContext<'_> {
    /// Returns the expectation for the instance with these flags. With `None`, flags are not
    /// checked for contradictions.
    pub fn expectation(&self, flags: Option<TestFlags<'_>>) -> TestExpectation {
        (self.expects)(flags)
    }

    /// Returns the expectation for the subtests. Removes FAIL from `expectation`, where it would
    /// mask every new subtest failure.
    pub fn expect_subtests(&self, expectation: &mut TestExpectation) -> SubtestExpectation {
        if expectation.allows(Outcome::Fail) {
            let outcomes = &mut expectation.outcomes;
            outcomes.retain(|outcome| !matches!(outcome, Outcome::Pass | Outcome::Fail));
            outcomes.insert(0, Outcome::Pass);
            let reason = expectation.reason.get_or_insert_default();
            reason.push_str(" For a file with subtests, list those instead.");
        }
        SubtestExpectation {
            rules: self.subtest_rules.clone(),
            process: expectation.outcomes.clone(),
        }
    }

    /// Returns the timeout multiplier for slow tests, or 1 if the test is not slow.
    pub fn slow_factor(&self) -> f64 {
        if self.slow {
            self.run.rules.slow_factor
        } else {
            1.0
        }
    }

    /// Returns the case for an ordinary test; a kind can then override its other fields.
    /// `timeout_factor` is the test's timeout multiplier.
    pub fn into_case(
        self,
        program: TestProgram,
        args: Vec<CommandArg>,
        timeout_factor: f64,
        judge: Judge,
        expectation: TestExpectation,
    ) -> TestCase {
        TestCase {
            has_fork_server: false,
            is_forkable: false,
            reason_patterns: Vec::new(),
            earlier_attempts: 0,
            uses_extra_slot: false,
            retires_engines: false,
            records_local_failures: false,
            passes_on_any_error: false,
            name: self.name,
            id: self.id,
            prefix: self.run.prefix.clone(),
            program,
            args,
            relative_paths: false,
            slashed_paths: false,
            env: BTreeMap::new(),
            unset_env: Vec::new(),
            timeout: Duration::try_from_secs_f64(self.run.timeout() * timeout_factor)
                .unwrap_or(Duration::MAX),
            memory_limit: self.run.options.memory_limit.filter(|limit| *limit > 0),
            term_grace: Some(TERM_GRACE),
            recipe: None,
            judge,
            expected_file: None,
            expectation,
            slow: self.slow,
            heavy: self.outcomes.has(Outcomes::HEAVY),
            group: None,
            retries: None,
            serial: false,
            marked_flaky: None,
            warm: None,
            process: None,
            setup: None,
            service: None,
            update: None,
            source: None,
            variant_flags: self.variant_flags,
            random_seed: Some(self.seed),
        }
    }
}

/// A test's flags, grouped by where they come from. Each group is as written, in command-line
/// order.
#[derive(Clone, Copy, Debug, Default)]
pub struct TestFlags<'a> {
    /// All flags.
    pub all: &'a [String],
    /// All flags except the extra flags.
    pub without_extra: &'a [String],
    /// The extra flags.
    pub extra: &'a [String],
    /// The flags from the source, the suite and the status files.
    pub file: &'a [String],
}
