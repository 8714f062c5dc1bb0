//! Test cases: everything a machine needs to run one test, independent of the suite it came from.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use crate::arg::{Arg, COMPILED, HARNESS};
use crate::judge::Judge;
use crate::name::TestName;
use crate::outcome::Outcome;
use crate::process_setup::ProcessSetup;
use crate::recipe::{Recipe, harness_path};
use crate::skip::SkippedTest;
use crate::warm::WarmRun;

/// A test's number within one run: stable while the run lasts, meaningless outside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CaseId(pub u64);

/// Which program runs the test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Program {
    /// An engine's shell: a path below the root, or an absolute path on this machine.
    Shell(Arg),
    /// The built-in shell: the executing machine's own `runner shell`.
    Builtin,
}

impl Program {
    /// The words that start it on a machine with this root, whose built-in shell has this command.
    fn words(&self, root: &Path, builtin: &[OsString]) -> Vec<OsString> {
        match self {
            Self::Shell(path) => vec![path.resolve(root)],
            Self::Builtin => builtin.to_vec(),
        }
    }

    /// The words with paths relative to the root, as listings show them.
    fn relative_words(&self) -> Vec<String> {
        match self {
            Self::Shell(path) => vec![path.relative()],
            Self::Builtin => BUILTIN.map(String::from).to_vec(),
        }
    }
}

/// The built-in shell as shown in listings and commands.
pub const BUILTIN: [&str; 2] = ["runner", "shell"];

/// What the status files and flag rules expect of a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expectation {
    /// The outcomes that are as expected; never empty.
    pub outcomes: Vec<Outcome>,
    /// Why the expectation is not a plain PASS, if a rule can be named.
    pub reason: Option<String>,
    /// A rule that may also apply, and why that is uncertain: set in trees newer than the versions this program
    /// knows. An unexpected outcome is then reported as doubtful.
    pub doubt: Option<String>,
}

impl Expectation {
    /// PASS alone.
    pub fn pass() -> Self {
        Self {
            outcomes: vec![Outcome::Pass],
            reason: None,
            doubt: None,
        }
    }

    /// Whether `outcome` is among the expected ones. A test may always skip itself.
    pub fn allows(&self, outcome: Outcome) -> bool {
        outcome == Outcome::Skip || self.outcomes.contains(&outcome)
    }
}

/// What the mark FLAKY means for a test in this run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkedFlaky {
    /// The outcomes that are expected only because of the mark (`--flaky-tests=dontcare`).
    pub excused: Vec<Outcome>,
}

/// Everything a machine needs to run one test and judge it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestCase {
    /// The test's suite, name and variant.
    pub name: TestName,
    /// A stable identity across runs and machines (V8's `procid`).
    pub id: String,
    /// Command words placed before the program (`--command-prefix`).
    pub prefix: Vec<String>,
    /// The program.
    pub program: Program,
    /// Its arguments.
    pub args: Vec<Arg>,
    /// Whether an [`Arg::Path`] among them is passed relative to the root, in which tests run (V8 15.6).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relative_paths: bool,
    /// How to generate the file that the test runs, if it is not a file of the tree; [`Arg::Compiled`] stands for
    /// that file and [`Arg::Harness`] for the one read before it.
    pub recipe: Option<Box<Recipe>>,
    /// Variables set for this test on top of the run's environment.
    pub env: BTreeMap<String, String>,
    /// Variables of the run's environment that this test must not see.
    pub unset_env: Vec<String>,
    /// The time limit of the process.
    pub timeout: Duration,
    /// The time between SIGTERM and SIGKILL for a process that exceeds [`timeout`](Self::timeout); `None`: SIGKILL at
    /// once. Output that its process group prints in between is kept.
    #[serde(default)]
    pub term_grace: Option<Duration>,
    /// How the output is judged.
    pub judge: Judge,
    /// The file the judge compares with, read by the executor.
    pub expected_file: Option<Arg>,
    /// What the status files expect.
    pub expectation: Expectation,
    /// Marked SLOW by a status file.
    pub slow: bool,
    /// Marked HEAVY by a status file.
    #[serde(default)]
    pub heavy: bool,
    /// The group of tests that never run at the same time, on all machines of a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// How often the test runs again after an unexpected outcome, if it has a number of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
    /// Whether it uses fixed ports. One such test runs at a time in a network namespace, whatever run it belongs to.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub serial: bool,
    /// Set if it is marked FLAKY.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marked_flaky: Option<MarkedFlaky>,
    /// How it runs in a warm engine, if it may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warm: Option<Box<WarmRun>>,
    /// How its process differs from a plain one, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<Box<ProcessSetup>>,
    /// The command that must have succeeded on the machine before the test runs there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<Box<SetupCommand>>,
    /// The variant's flags, for reports.
    pub variant_flags: Vec<String>,
    /// The seed passed as `--random-seed`, if the suite passes one.
    pub random_seed: Option<i64>,
}

impl SetupCommand {
    /// The command words on a machine, as for [`TestCase::argv`].
    pub fn argv(&self, root: &Path, builtin: &[OsString]) -> Vec<OsString> {
        let mut argv = self.program.words(root, builtin);
        argv.extend(self.args.iter().map(|arg| arg.resolve(root)));
        argv
    }

    /// The command words with paths relative to the root.
    pub fn relative_argv(&self) -> Vec<String> {
        let mut argv = self.program.relative_words();
        argv.extend(self.args.iter().map(Arg::relative));
        argv
    }
}

impl TestCase {
    /// Creates a test that runs a program without arguments, and passes with exit code 0.
    pub fn new(name: TestName, program: Program, timeout: Duration) -> Self {
        Self {
            id: name.path(),
            name,
            prefix: Vec::new(),
            program,
            args: Vec::new(),
            env: BTreeMap::new(),
            unset_env: Vec::new(),
            timeout,
            term_grace: None,
            judge: Judge::ExitCode,
            recipe: None,
            expected_file: None,
            expectation: Expectation::pass(),
            slow: false,
            heavy: false,
            group: None,
            retries: None,
            serial: false,
            marked_flaky: None,
            warm: None,
            process: None,
            setup: None,
            relative_paths: false,
            variant_flags: Vec::new(),
            random_seed: None,
        }
    }

    /// The command words on a machine with this root. `builtin` is that machine's built-in shell command, and
    /// `compiled` the path of the file made by [`recipe`](Self::recipe), if there is one.
    pub fn argv(
        &self,
        root: &Path,
        builtin: &[OsString],
        compiled: Option<&Path>,
    ) -> Vec<OsString> {
        self.argv_with(&self.args, root, builtin, compiled)
    }

    /// The same with other arguments.
    pub fn argv_with(
        &self,
        args: &[Arg],
        root: &Path,
        builtin: &[OsString],
        compiled: Option<&Path>,
    ) -> Vec<OsString> {
        let mut argv: Vec<OsString> = self.prefix.iter().map(OsString::from).collect();
        argv.extend(self.program.words(root, builtin));
        argv.extend(args.iter().map(|arg| match (arg, compiled) {
            (Arg::Compiled, Some(path)) => path.into(),
            (Arg::Harness, Some(path)) => harness_path(path).into(),
            (Arg::Path(path), _) if self.relative_paths => path.into(),
            _ => arg.resolve(root),
        }));
        argv
    }

    /// Its arguments, and those of its warm engine.
    pub fn all_args(&self) -> impl Iterator<Item = &Arg> {
        self.args
            .iter()
            .chain(self.warm.iter().flat_map(|warm| &warm.args))
    }

    /// Its recipe, and that for its warm engine.
    pub fn all_recipes(&self) -> impl Iterator<Item = &Recipe> {
        self.recipe
            .as_deref()
            .into_iter()
            .chain(self.warm.iter().map(|warm| &warm.recipe))
    }

    /// Whether other tests may wait for the end of this one.
    pub fn is_awaited(&self) -> bool {
        self.heavy || self.serial || self.group.is_some()
    }

    /// Whether this outcome is expected only because the test is marked FLAKY. Reports keep its output.
    pub fn excuses(&self, outcome: Outcome) -> bool {
        self.marked_flaky
            .as_ref()
            .is_some_and(|flaky| flaky.excused.contains(&outcome))
    }

    /// The command words with paths relative to the root, as listings show them.
    pub fn relative_argv(&self) -> Vec<String> {
        self.relative_words().map(Cow::into_owned).collect()
    }

    /// As [`relative_argv`](Self::relative_argv), without copying the arguments.
    pub fn relative_words(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let program = self.program.relative_words().into_iter().map(Cow::from);
        self.prefix
            .iter()
            .map(Cow::from)
            .chain(program)
            .chain(self.args.iter().map(Arg::relative_text))
    }
}

/// A command that prepares a machine for some tests. It runs there once per run, before the first of them, in the
/// root.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SetupCommand {
    /// The program.
    pub program: Program,
    /// Its arguments.
    pub args: Vec<Arg>,
    /// Variables set for it on top of the run's environment.
    pub env: BTreeMap<String, String>,
    /// Variables of the run's environment that it must not see.
    pub unset_env: Vec<String>,
    /// Its time limit. Whatever it starts ends with it.
    pub timeout: Duration,
}

/// An empty test that shows whether a program can run the tests of a suite at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The program.
    pub program: Program,
    /// Its arguments.
    pub args: Vec<Arg>,
    /// The files that they name.
    pub recipe: Recipe,
    /// A line that it must print on stdout.
    pub marker: Option<String>,
    /// What is wrong if it fails; the program's own message follows.
    pub failure: String,
}

impl Trial {
    /// A trial that times out ends the run, so a short limit for tests does not apply to it.
    const MIN_TIMEOUT: Duration = Duration::from_secs(10);

    /// The trial as a case that runs under the same conditions as `test`.
    pub fn beside(&self, test: &TestCase) -> TestCase {
        TestCase {
            args: self.args.clone(),
            recipe: Some(Box::new(self.recipe.clone())),
            timeout: test.timeout.max(Self::MIN_TIMEOUT),
            ..test.clone()
        }
    }
}

/// A group of tests that never run at the same time, by the hash of its name. Two names with the same hash only keep
/// more tests apart than necessary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TestGroup(NonZeroU32);

impl TestGroup {
    /// The group of this name.
    pub fn named(name: &str) -> Self {
        let hash = crate::hash::history_key(name);
        Self(NonZeroU32::new((hash ^ hash >> 32) as u32).unwrap_or(NonZeroU32::MIN))
    }
}

/// One entry in the stream of tests to run. Compact, since a run can have half a million.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The test's number in this run.
    pub id: CaseId,
    /// Marked SLOW: such tests start first.
    pub slow: bool,
    /// Marked HEAVY: only a few may run at once on one machine.
    pub heavy: bool,
    /// Whether it is [serial](TestCase::serial).
    pub serial: bool,
    /// Its [group](TestCase::group): only one of its tests may run at a time.
    pub group: Option<TestGroup>,
    /// Identifies the test across runs, to look up its earlier durations and outcomes:
    /// [`history_key`](crate::history_key) of [`TestCase::id`].
    pub history_key: u64,
}

/// A test that cannot be run. This is the verdict of that test; it never ends the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
pub struct Unrunnable {
    /// The test's suite, name and variant.
    pub name: TestName,
    /// A stable identity, like [`TestCase::id`].
    pub id: String,
    /// The obstacle, with the file it concerns; reads well after "cannot run the test: ".
    pub reason: String,
}

impl Unrunnable {
    /// The error for an id that names no test of this run.
    pub fn no_such_test(id: CaseId) -> Self {
        let name = TestName {
            suite: String::new(),
            name: String::new(),
            variant: String::new(),
            detail: None,
        };
        Self {
            name,
            id: id.0.to_string(),
            reason: "there is no such test".into(),
        }
    }
}

/// The tests of a run. `suites` implements it; the scheduler takes the entries, and an executor asks for the case of
/// one. Both are lazy: tests start running before listing is complete.
pub trait Cases: Send + Sync {
    /// The tests to run, in starting order, found while the iterator advances.
    fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_>;

    /// Everything needed to run one test.
    ///
    /// # Errors
    /// [`Unrunnable`] when the test's files cannot be read or are invalid.
    fn case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>>;

    /// The names of a test. Override it if they are known without making the case.
    fn name(&self, id: CaseId) -> TestName {
        match self.case(id) {
            Ok(case) => case.name,
            Err(unrunnable) => unrunnable.name,
        }
    }

    /// The file from which the case of a test is made, if there is one: an absolute path.
    fn source_file(&self, _id: CaseId) -> Option<PathBuf> {
        None
    }

    /// The number of tests that [`Self::entries`] has skipped so far, each counted once.
    fn skipped(&self) -> u64 {
        0
    }

    /// These tests, made one by one while the iterator advances.
    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        Box::new(std::iter::empty())
    }
}

/// Resolves `.` and `..` in a path lexically, as Python's `os.path.normpath` does.
pub fn normalize(path: &Path) -> PathBuf {
    use std::path::Component;
    let mut out = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir
                if matches!(out.components().next_back(), Some(Component::Normal(_))) =>
            {
                out.pop();
            }
            Component::ParentDir
                if matches!(out.components().next_back(), Some(Component::RootDir)) => {}
            other => out.push(other),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_relative_below_the_root_only() {
        let root = Path::new("/v8");
        assert_eq!(
            Arg::below(root, Path::new("/v8/test/a.js")),
            Arg::Path("test/a.js".into())
        );
        assert_eq!(
            Arg::below(root, Path::new("/opt/d8")),
            Arg::Text("/opt/d8".into())
        );
    }

    #[test]
    fn embedded_paths_get_the_root_of_the_machine_that_runs() {
        let arg = Arg::Embedded {
            before: "NAME=\"".into(),
            path: "test/a.js".into(),
            after: "\"".into(),
        };
        assert_eq!(arg.resolve(Path::new("/w/1")), "NAME=\"/w/1/test/a.js\"");
        assert_eq!(arg.relative(), "NAME=\"test/a.js\"");
    }

    #[test]
    fn normalize_is_by_text() {
        assert_eq!(normalize(Path::new("/a/b/../../c/./d")), Path::new("/c/d"));
        assert_eq!(normalize(Path::new("/../a")), Path::new("/a"));
        assert_eq!(normalize(Path::new("../a")), Path::new("../a"));
    }
}
