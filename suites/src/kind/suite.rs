//! An open suite of any kind, one of its tests, and what the planner tells them and asks of them.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_messages::{
    Arg, Expectation, Judge, Labels, Outcome, Program, SmokeTest, SubtestExpectation, SubtestRule,
    TestCase, TestName,
};

use super::{DEFAULT, OwnTest, RunFacts};
use crate::expectations::Outcomes;
use crate::files::select::NameFilter;
use crate::kit::cause::Cause;
use crate::kit::error::ReadError;

/// A suite of some kind, opened for one run.
///
/// Several threads call its methods.
pub trait SuiteKind: fmt::Debug + Send + Sync {
    /// Returns what holds for all tests. It is called once.
    fn info(&self) -> SuiteInfo;

    /// Calls `visit` with the name and the key of each test, in the order in which tests start. A directory (`a/b/`)
    /// for which `enter` returns false contains no requested test and need not be walked. Messages for the user are
    /// added to `warnings`.
    ///
    /// # Errors
    /// A directory cannot be read, so that tests may be missing.
    fn tests(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, TestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError>;

    /// Returns whether a test runs `program`, one of [`SuiteInfo::programs`].
    fn runs(&self, _test: TestKey, _program: &Program) -> bool {
        true
    }

    /// Returns the variants of a test that names its own. It runs in these, and in no others.
    fn variants_of(&self, _test: TestKey) -> Option<Vec<&str>> {
        None
    }

    /// Returns the file of a test, in a suite where files that differ only in their extension are tests of one name.
    fn file(&self, _test: TestKey) -> Option<TestFile<'_>> {
        None
    }

    /// Reads the sources of these tests in advance, since all of them are about to be listed.
    fn read_ahead(&self, _names: &[&str]) {}

    /// Returns why the file of this name is not among the tests, if there is such a file.
    fn unlisted(&self, _name: &str) -> Option<Cause> {
        None
    }

    /// Returns a test's source.
    fn source(&self, test: TestRef<'_>) -> Source;

    /// Reads a test's source, for all of the test's instances.
    ///
    /// # Errors
    /// The reason why the test cannot run.
    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError>;

    /// Whether this kind can start and judge a test as the tree's own runner has described it.
    fn can_follow(&self, _own: &OwnTest) -> bool {
        false
    }

    /// Builds the test case of such a test. The status flags of `context` are only those that the runner cannot know.
    ///
    /// # Errors
    /// The reason why the test cannot run.
    fn follow(&self, _own: &OwnTest, _context: CaseContext<'_>) -> Result<TestCase, TestError> {
        Err(FileError::NoSuchTest.into())
    }

    /// Returns what another machine needs to run the tests that `filter` matches.
    ///
    /// # Errors
    /// The reason why the tests can run only on this machine.
    fn needs(&self, suite: &str, filter: &NameFilter) -> Result<Needs, Bound>;
}

/// What holds for all tests of a suite.
#[derive(Clone, Debug, Default)]
pub struct SuiteInfo {
    /// The variants that the tests run in.
    pub variants: VariantChoice,
    /// The programs that the tests run. The one that most tests run comes first.
    pub programs: Vec<Program>,
    /// The absolute paths of the directories that have only tests and their harness, and nothing of the engine.
    pub directories: Vec<PathBuf>,
    /// The further files and directories that the suite says its tests need, relative to the root.
    pub inputs: Vec<PathBuf>,
    /// The keys of the options that the suite uses, of those that only some suites have.
    pub options: Vec<String>,
    /// The tests that the engine must get right on each machine before its verdicts count.
    pub smoke_tests: Vec<SmokeTest>,
    /// How the tests' [`Labels`] are summed up, if they have any.
    pub scoring: Option<Scoring>,
    /// Why none of the tests run on this build, if so. They are then listed as skipped.
    pub skipped: Option<&'static str>,
    /// Whether tests that the user has not selected may be missing from [`SuiteKind::tests`].
    pub is_partial: bool,
    /// Whether any test has a setup command.
    pub has_setup: bool,
    /// Whether the tests are [serial](TestCase::serial).
    pub is_serial: bool,
    /// Whether the tests get the caller's LANG. V8's runner sets it to `en_US.UTF-8` (V8 9.2 `base_runner.py`).
    pub keeps_lang: bool,
    /// Whether programs without a directory are searched for in PATH.
    pub looks_in_path: bool,
    /// Whether the tests are printed without their variant.
    pub omits_variant: bool,
    /// Whether a predictable build can compare the allocations of none of the tests. It does not list them then.
    pub is_unpredictable: bool,
    /// Whether the words in a test's source fail to tell it from other tests, so that they are not matched with a change.
    pub has_similar_sources: bool,
    /// Whether the tests' sources determine which instances the tests have, and whether they are skipped.
    pub sources_choose: bool,
    /// Whether a run goes on after many unexpected outcomes by default, because no engine passes all tests.
    pub allows_many_failures: bool,
    /// Whether the suite may need data that V8's `DEPS` fetches and a checkout alone lacks.
    pub may_lack_data: bool,
    /// Whether the tree's own runner may list an instance twice.
    pub is_listed_twice: bool,
}

/// The file of a test whose name does not tell it.
#[derive(Clone, Copy, Debug, Default)]
pub struct TestFile<'a> {
    /// The path, relative to the suite's directory.
    pub path: &'a str,
    /// What tells the test from an earlier one of the same name, if there is one.
    pub detail: Option<&'static str>,
    /// Whether another test has the same name.
    pub has_module_sibling: bool,
}

/// A test whose source was read.
pub trait PreparedTest: fmt::Debug + Send + Sync {
    /// Returns the modes in which the test runs.
    fn strictness(&self) -> Strictness {
        Strictness::Sloppy
    }

    /// True if the test has no instances and is not listed.
    fn is_left_out(&self) -> bool {
        false
    }

    /// Returns the reason why the test does not run, regardless of its expectation.
    fn skipped(&self) -> Option<&SkippedByHost> {
        None
    }

    /// Returns what is behind [`Self::is_left_out`] or [`Self::skipped`].
    fn withheld(&self) -> Option<Cause> {
        None
    }

    /// Returns the flags that the kind itself gives the test.
    fn own_flags(&self) -> OwnFlags {
        OwnFlags::default()
    }

    /// Returns the features of test262 that the test needs.
    fn features(&self) -> &[String] {
        &[]
    }

    /// Returns the test's labels.
    fn labels(&self, _name: &str) -> Option<Labels> {
        None
    }

    /// True if a predictable build can compare the allocations of an instance.
    fn is_predictable(&self, _context: &CaseContext<'_>) -> bool {
        true
    }

    /// Builds the test case of one instance.
    ///
    /// # Errors
    /// The reason why the instance cannot run.
    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError>;
}

/// Why a test cannot run. The kinds have errors of their own besides [`FileError`], which a run only shows.
pub type TestError = Box<dyn Error + Send + Sync>;

/// Why a test of any kind cannot run.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The suite has no test with this key.
    #[error("there is no such test")]
    NoSuchTest,
    /// The name of the test's file cannot be an argument.
    #[error("its file name is not UTF-8")]
    NameNotUtf8,
    /// The source of the test, in this file, has a mistake.
    #[error("{0} ({path})", path = .1.display())]
    Invalid(#[source] TestError, PathBuf),
}

/// The key that identifies a test within its kind. Only the kind knows what the number means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TestKey(pub u32);

impl TestKey {
    /// The key of a test that only the tree's own runner has found.
    pub const FOREIGN: Self = Self(u32::MAX);
}

/// One of a suite's tests.
#[derive(Clone, Copy, Debug)]
pub struct TestRef<'a> {
    /// The test's name within the suite.
    pub name: &'a str,
    /// The key that [`SuiteKind::tests`] passed with the name.
    pub key: TestKey,
    /// The outcomes that hold in all variants.
    pub outcomes: Outcomes,
}

/// A test's source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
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
pub struct SkippedByHost {
    /// The reason in words, or the option that skips the test.
    pub reason: String,
    /// True if the host cannot run the test; false if an option excludes it.
    pub by_host: bool,
    /// The line of the host's file that says so, from 1.
    pub line: Option<usize>,
}

/// The flags that a kind of suite gives a test, besides those of rules, variants and options.
#[derive(Clone, Debug, Default)]
pub struct OwnFlags {
    /// Those of the build and its mode.
    pub build: Vec<String>,
    /// Those of the test's source and of its suite.
    pub written: Vec<String>,
    /// The file that describes the suite.
    pub suite_file: PathBuf,
}

/// The subset of a run's variants in which a suite's tests run, unless a status file says otherwise for a test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VariantChoice {
    /// The only variants that the tests run in, if they are selected; empty: all selected variants.
    pub only: Vec<String>,
    /// True if the tests run in the fast variants with special flags, like tests marked FAST_VARIANTS.
    pub fast: bool,
    /// A variant in which the tests run even if it is not selected, as an index into the run's variants.
    pub also: Option<usize>,
}

impl VariantChoice {
    /// Returns the choice of a suite whose tests take no flags of variants.
    pub fn only_default() -> Self {
        Self {
            only: vec![DEFAULT.into()],
            ..Self::default()
        }
    }
}

/// How the [`Labels`] of a suite's tests are summed up into a score of conformance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scoring {
    /// By the features and editions of the language, as for test262.
    #[default]
    ByFeature,
    /// By the modules of a runtime, as for Node's tests.
    ByModule,
    /// By the subtests in each directory, as for the Web Platform Tests.
    BySubtest,
}

/// An empty script on every machine where an engine runs. Most engines are probed with it as their argument.
pub const EMPTY: &str = "/dev/null";

/// Inputs and programs that another machine needs to run the tests of a suite.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Directories and files, relative to the root. A directory includes everything below it.
    pub paths: Vec<PathBuf>,
    /// The programs that tests run. Interpreters are not included: an interpreter is useless without its library, and a
    /// machine that has the library has the interpreter.
    pub engines: Vec<Engine>,
    /// True if any test is a program itself.
    pub native: bool,
    /// True if tests may load files from elsewhere in the tree.
    pub rest: bool,
}

/// A program that tests run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Engine {
    /// The program.
    pub program: Program,
    /// The argument for a command that shows whether the program runs, or `None` if no such argument is known.
    pub probe: Option<&'static str>,
    /// Whether it runs the suite's tests in general. Setup commands and the programs of single tests do not.
    pub is_main: bool,
}

/// The reason why the tests can run only on this machine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Bound {
    /// Coverage is collected in a directory of this machine.
    #[error("--sancov-dir names a directory on this machine")]
    Coverage,
    /// The words before the command name programs of this machine.
    #[error("--command-prefix names a program on this machine")]
    Prefix,
    /// The words around the command name programs of this machine.
    #[error("--special-command names a program on this machine")]
    SpecialCommand,
    /// A suite talks to other machines, which peers do not allow by default.
    #[error("the suite {0} needs the network")]
    Network(String),
    /// A suite is not part of the tree.
    #[error("the suite {0} lies outside the tree")]
    Suite(String),
    /// An engine has no path: it would be searched for in PATH.
    #[error("it is not known where the engine {0} is")]
    Engine(String),
    /// A command names a file of this machine.
    #[error("a command names {0}, which lies outside of the tree")]
    Argument(String),
}

/// Time between SIGTERM and SIGKILL when a test times out (V8 10.6 command.py), if SIGTERM is sent at all.
pub const TERM_GRACE: Duration = Duration::from_millis(100);

/// Inputs for building the test case of one instance.
pub struct CaseContext<'a> {
    /// The facts that all tests of the run share.
    pub run: &'a RunFacts,
    /// The test's suite, name and variant.
    pub name: TestName,
    /// The stable id of the instance.
    pub id: String,
    /// The flags of the instance's variant.
    pub variant_flags: Vec<String>,
    /// The flags that status files give the test.
    pub status_flags: Vec<String>,
    /// What lists expect of its subtests.
    pub subtest_rules: Vec<SubtestRule>,
    /// The words that status files set for the instance.
    pub outcomes: Outcomes,
    /// True if `outcomes` makes it a slow test.
    pub slow: bool,
    /// True if this is the instance in strict mode.
    pub strict: bool,
    /// test262: true if this is the reverse half of a FAIL_PHASE_ONLY test.
    pub reverse: bool,
    /// True if the test will run; false if it is only listed.
    pub runs: bool,
    /// Called by [`Self::expectation`].
    pub expects: &'a dyn Fn(Option<TestFlags<'_>>) -> Expectation,
}

impl CaseContext<'_> {
    /// Returns the expectation for the instance with these flags. With `None`, flags are not checked for
    /// contradictions.
    pub fn expectation(&self, flags: Option<TestFlags<'_>>) -> Expectation {
        (self.expects)(flags)
    }

    /// Returns what is expected of the subtests. Removes FAIL from `expectation`, where it would excuse every new failure
    /// among them.
    pub fn expect_subtests(&self, expectation: &mut Expectation) -> SubtestExpectation {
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

    /// Returns the factor for the time limit that follows from the test's being slow or not.
    pub fn slow_factor(&self) -> f64 {
        if self.slow {
            self.run.rules.slow_factor
        } else {
            1.0
        }
    }

    /// Returns the case of an ordinary test, whose other fields a kind can replace. `patience` is the test's own factor for
    /// the time limit.
    pub fn into_case(
        self,
        program: Program,
        args: Vec<Arg>,
        patience: f64,
        judge: Judge,
        expectation: Expectation,
    ) -> TestCase {
        TestCase {
            reason_patterns: Vec::new(),
            earlier_attempts: 0,
            name: self.name,
            id: self.id,
            prefix: self.run.prefix.clone(),
            program,
            args,
            relative_paths: false,
            env: BTreeMap::new(),
            unset_env: Vec::new(),
            timeout: Duration::try_from_secs_f64(self.run.timeout() * patience)
                .unwrap_or(Duration::MAX),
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
            variant_flags: self.variant_flags,
            random_seed: Some(self.run.options.random_seed),
        }
    }
}

/// The flags of one test by their source, as written and in the order of its command line.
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
