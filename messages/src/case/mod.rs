//! Test cases: everything a machine needs to run one test, whichever suite it came from.
//!
//! A [`TestCase`] names no absolute path, so that it means the same on every machine: an [`Arg`] becomes a word of the
//! command only where the test runs. [`TestContent`] is the part of a case that decides its outcome.

pub mod service;
pub mod warm;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::service::Service;
use self::warm::WarmRun;
use crate::inputs::Digest;
use crate::judge::Judge;
use crate::name::TestName;
use crate::outcome::Outcome;
use crate::recipe::{Part, Recipe, harness_path};
use crate::system::System;
use crate::untrusted::with_bytes_shown;

/// A test's number within one run: stable while the run lasts, meaningless outside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CaseId(pub u64);

/// A lease's number within one run; never used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(pub u64);

/// Which program runs the test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Program {
    /// An engine's shell: a path below the root, or an absolute path on this machine.
    Shell(Arg),
    /// The built-in shell: the executing machine's own `runner shell`.
    Builtin,
}

impl Program {
    /// Returns the program's path; the built-in shell has none.
    pub fn into_path(self) -> Option<Arg> {
        match self {
            Self::Shell(path) => Some(path),
            Self::Builtin => None,
        }
    }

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

    /// Returns the expected outcomes as the words of reports, such as `PASS`.
    pub fn words(&self) -> Vec<&'static str> {
        self.outcomes.iter().copied().map(Outcome::as_str).collect()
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
    pub tolerated: Vec<Outcome>,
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
    /// The program's arguments.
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
    pub term_grace: Option<Duration>,
    /// How the output is judged.
    pub judge: Judge,
    /// Regular expressions of the suite or the host that find the reason of a failure in the output, as those of
    /// conf/reasons.toml do. They are tried before those.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reason_patterns: Vec<String>,
    /// The file the judge compares with, read by the executor.
    pub expected_file: Option<Arg>,
    /// What the status files expect.
    pub expectation: Expectation,
    /// Marked SLOW by a status file.
    pub slow: bool,
    /// Marked HEAVY by a status file.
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
    /// The server that must run on the machine while the test does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Box<Service>>,
    /// The variant's flags, for reports.
    pub variant_flags: Vec<String>,
    /// The seed passed as `--random-seed`, if the suite passes one.
    pub random_seed: Option<i64>,
    /// The number of attempts before the one for which this case was made.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub earlier_attempts: u32,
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
            service: None,
            relative_paths: false,
            variant_flags: Vec::new(),
            random_seed: None,
            reason_patterns: Vec::new(),
            earlier_attempts: 0,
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

    /// The command words as for [`argv`](Self::argv), with `args` in place of the test's own arguments.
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
            (Arg::Path(path), _) if self.relative_paths => {
                (*System::of_path(root).with_separators(path)).into()
            }
            _ => arg.resolve(root),
        }));
        argv
    }

    /// The test's environment variables on a machine with this root.
    pub fn env_at(&self, root: &Path) -> BTreeMap<String, String> {
        let resolved = |(name, value): (&String, &String)| (name.clone(), with_root(value, root));
        self.env.iter().map(resolved).collect()
    }

    /// The arguments of the test, and those of its warm engine.
    pub fn all_args(&self) -> impl Iterator<Item = &Arg> {
        self.args
            .iter()
            .chain(self.warm.iter().flat_map(|warm| &warm.args))
    }

    /// The recipe of the test, and the one for its warm engine.
    pub fn all_recipes(&self) -> impl Iterator<Item = &Recipe> {
        self.recipe
            .as_deref()
            .into_iter()
            .chain(self.warm.iter().map(|warm| &warm.recipe))
    }

    /// The test's own file, relative to the root. Other files in its command, such as a harness, have other names.
    pub fn source_file(&self) -> Option<&str> {
        if let Some(file) = self.recipe.as_ref().and_then(|recipe| recipe.test_file()) {
            return Some(file);
        }
        let stem = |path: &str| Path::new(path).with_extension("");
        let mut paths = self.args.iter().rev().filter_map(path_of);
        let own = paths.find(|path| stem(path).ends_with(stem(&self.name.name)))?;
        Some(own)
    }

    /// The commands that run before the test: its setup command, and that of its service.
    pub fn preparing_commands(&self) -> impl Iterator<Item = &SetupCommand> {
        let of_service = self.service.as_ref().map(|service| &service.command);
        self.setup.as_deref().into_iter().chain(of_service)
    }

    /// As [`Self::preparing_commands`], for changing them.
    pub fn preparing_commands_mut(&mut self) -> impl Iterator<Item = &mut SetupCommand> {
        let of_service = self.service.as_mut().map(|service| &mut service.command);
        self.setup.as_deref_mut().into_iter().chain(of_service)
    }

    /// The file that the test reads as its input, if there is one.
    pub fn input(&self) -> Option<&Arg> {
        self.process.as_ref()?.input.as_ref()
    }

    /// The variables that tell a test's process, and wrappers around it, which attempt it is.
    pub fn identifying_env(&self, slot: usize) -> [(String, String); 3] {
        [
            ("FLOTILLA_TEST".into(), self.name.to_string()),
            (
                "FLOTILLA_ATTEMPT".into(),
                self.earlier_attempts.saturating_add(1).to_string(),
            ),
            ("FLOTILLA_SLOT".into(), slot.to_string()),
        ]
    }

    /// Whether other tests may wait for the end of this one.
    pub fn is_awaited(&self) -> bool {
        self.heavy || self.serial || self.group.is_some()
    }

    /// Whether this outcome is expected only because the test is marked FLAKY. Reports keep its output.
    pub fn tolerates_outcome(&self, outcome: Outcome) -> bool {
        self.marked_flaky
            .as_ref()
            .is_some_and(|flaky| flaky.tolerated.contains(&outcome))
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
    /// The program's arguments.
    pub args: Vec<Arg>,
    /// Variables set for it on top of the run's environment.
    pub env: BTreeMap<String, String>,
    /// Variables of the run's environment that it must not see.
    pub unset_env: Vec<String>,
    /// The time limit of the command. Whatever the command starts ends with it.
    pub timeout: Duration,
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

/// A tiny test that a program must get right before its verdicts count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SmokeTest {
    /// The program.
    pub program: Program,
    /// The program's arguments.
    pub args: Vec<Arg>,
    /// The files that they name.
    pub recipe: Recipe,
    /// How the program must end.
    pub kind: SmokeTestKind,
    /// What is wrong if it fails; the program's own message follows.
    pub failure: String,
}

/// How the program of a [`SmokeTest`] must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SmokeTestKind {
    /// It prints [`END_MARK`](crate::judge::END_MARK), and exits with 0.
    Passes,
    /// It exits with an error.
    Fails,
    /// It reports a passing subtest through the driver of WPT, and exits with 0.
    Subtests,
}

impl SmokeTest {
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

/// Resolves `.` and `..` in a path lexically, as Python's `os.path.normpath` does.
pub fn normalize(path: &Path) -> PathBuf {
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

/// One argument. Paths stay relative until the machine that runs the test prepends its root.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Arg {
    /// Passed unchanged, except that [`ROOT`] is replaced.
    Text(String),
    /// A path below the root, `/` between components.
    Path(String),
    /// A path below the root inside other text (`TEST_FILE_NAME="<path>"`).
    Embedded {
        /// The text before the path.
        before: String,
        /// The path, relative to the root.
        path: String,
        /// The text after it.
        after: String,
    },
    /// The file that [`TestCase::recipe`](crate::TestCase::recipe) describes, wherever the executor puts it.
    Compiled,
    /// The harness file of [`TestCase::recipe`](crate::TestCase::recipe), which the shell reads before that.
    Harness,
}

/// Placeholder for the root in arguments and in the values of environment variables, which may contain any number of paths.
pub const ROOT: &str = "%{root}";
/// Placeholder for the path of the file generated for a test, as long as that is not known.
pub const COMPILED: &str = "%{compiled}";
/// Placeholder for the path of the harness file that is read before it.
pub const HARNESS: &str = "%{compiled-harness}";

impl Arg {
    /// `path` as an argument: relative if it is below `root`, otherwise unchanged. An argument is text: bytes that are
    /// not UTF-8 are [escaped](crate::with_bytes_shown), so that the error about a missing file shows them.
    pub fn below(root: &Path, path: &Path) -> Self {
        let text = |path: &Path| with_bytes_shown(path.as_os_str().as_encoded_bytes()).into_owned();
        match path.strip_prefix(root) {
            Ok(relative) => Self::Path(System::HOST.with_slashes(&text(relative)).into_owned()),
            Err(_) => Self::Text(text(path)),
        }
    }

    /// The argument as it is passed to the process on a machine whose root is `root`.
    pub fn resolve(&self, root: &Path) -> OsString {
        match self {
            Self::Text(text) if text.contains(ROOT) => with_root(text, root).into(),
            Self::Text(text) => text.into(),
            Self::Path(path) => System::join(root, path).into_os_string(),
            Self::Embedded {
                before,
                path,
                after,
            } => {
                let mut text = OsString::from(before);
                let path = System::join(root, path);
                match path.to_str() {
                    Some(path) => text.push(&*embedded_path(before, path)),
                    None => text.push(path),
                }
                text.push(after);
                text
            }
            Self::Compiled => COMPILED.into(),
            Self::Harness => HARNESS.into(),
        }
    }

    /// The argument with its path relative to the root: what listings show.
    pub fn relative(&self) -> String {
        self.relative_text().into_owned()
    }

    pub(crate) fn relative_text(&self) -> Cow<'_, str> {
        match self {
            Self::Text(text) | Self::Path(text) => text.into(),
            Self::Embedded {
                before,
                path,
                after,
            } => format!("{before}{}{after}", embedded_path(before, path)).into(),
            Self::Compiled => COMPILED.into(),
            Self::Harness => HARNESS.into(),
        }
    }
}

fn with_root(text: &str, root: &Path) -> String {
    text.replace(ROOT, &root.to_string_lossy())
}

/// Returns a path as it is written after `before`. After a double quote it is in a string of JavaScript, so its backslashes
/// are doubled (V8 13.8 `test/mjsunit/testcfg.py`).
fn embedded_path<'a>(before: &str, path: &'a str) -> Cow<'a, str> {
    if before.ends_with('"') {
        return path.replace('\\', "\\\\").into();
    }
    path.into()
}

/// How the process of a test differs from a plain one. The default differs in nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSetup {
    /// What its standard output and standard error are connected to.
    pub streams: Streams,
    /// The file that is its standard input, or is typed into its terminal.
    pub input: Option<Arg>,
    /// Whether it runs in an empty directory of its own, instead of the root.
    pub fresh_dir: bool,
    /// The directory in which it runs, if that is neither the root nor a fresh one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dir: Option<Arg>,
    /// The limit of its address space in bytes (RLIMIT_AS).
    pub address_space: Option<u64>,
    /// Whether it must leave no core file (RLIMIT_CORE).
    pub no_core: bool,
    /// The umask of the process; `None`: that of the executor.
    pub umask: Option<u32>,
    /// Whether it gets SIGABRT instead of SIGTERM when it exceeds its time limit.
    pub abort_on_timeout: bool,
    /// Whether it talks to other machines, and so cannot have a network namespace of its own.
    pub needs_network: bool,
    /// The variables whose values the executor supplies, by name.
    pub supplied: Vec<(String, Supplied)>,
}

impl ProcessSetup {
    /// Whether the test's command, pasted into a shell, would lack something that the test needs.
    pub fn needs_runner(&self) -> bool {
        self.fresh_dir
            || self.dir.is_some()
            || self.input.is_some() && self.streams != Streams::Terminal
    }
}

/// What standard output and standard error of a test are connected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Streams {
    /// Two pipes.
    #[default]
    Pipes,
    /// One pipe, as with `2>&1`. All output counts as standard output.
    OnePipe,
    /// Two regular files. Node writes to these synchronously, and its tests rely on that.
    Files,
    /// One pseudo-terminal, which is the controlling one and has the input too. All output counts as standard output.
    Terminal,
}

/// A value that only the executor of a test knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Supplied {
    /// A number that no other attempt of the run has.
    LeaseNumber,
    /// The number of the slot, from 0.
    SlotNumber,
    /// An empty directory outside the tree, which no other running test uses.
    Directory,
}

/// The content of a test: its command, its expectation, and the files that it names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestContent {
    /// The digest of everything but the files, without the run's seed: a test that depends on the seed is flaky.
    pub digest: Digest,
    /// The files, relative to the root, in a fixed order. Other files that the test reads are not known.
    pub files: Vec<String>,
}

/// The parts of a case that can change its outcome.
#[derive(Serialize)]
struct DecidingParts<'a> {
    prefix: &'a [String],
    args: Vec<Arg>,
    recipe: Option<&'a Recipe>,
    env: Vec<(&'a String, &'a String)>,
    unset_env: &'a [String],
    timeout: Duration,
    process: Option<&'a ProcessSetup>,
    judge: &'a Judge,
    expected: &'a [Outcome],
}

impl TestContent {
    /// Digests a case, and lists the files that it names.
    pub fn new(case: &TestCase) -> Self {
        let seed = case.random_seed.map(|seed| seed.to_string());
        // Each run has another seed, which must not make the same test look like a new one. The seed is either an
        // argument of its own or the value after an `=`.
        let seedless = |arg: &Arg| match (arg, &seed) {
            (Arg::Text(text), Some(seed)) => match text.strip_suffix(seed.as_str()) {
                Some(option) if option.is_empty() || option.ends_with('=') => {
                    Arg::Text(option.to_owned())
                }
                _ => arg.clone(),
            },
            _ => arg.clone(),
        };
        let deciding = DecidingParts {
            prefix: &case.prefix,
            args: case.args.iter().map(seedless).collect(),
            recipe: case.recipe.as_deref(),
            env: case.env.iter().collect(),
            unset_env: &case.unset_env,
            timeout: case.timeout,
            process: case.process.as_deref(),
            judge: &case.judge,
            expected: &case.expectation.outcomes,
        };
        // Cases are sent to peers, so that they always have a CBOR form.
        let bytes = serde_cbor::to_vec(&deciding).unwrap_or_default();
        Self {
            digest: Digest::from_content(&bytes),
            files: own_files(case).cloned().collect(),
        }
    }
}

/// All files below the root that a case names: those of its content, its program, and those of the commands before it.
pub fn named_files(case: &TestCase) -> impl Iterator<Item = &String> {
    let programs = case.preparing_commands().map(|command| &command.program);
    let programs = programs.chain([&case.program]);
    let shells = programs.filter_map(|program| match program {
        Program::Shell(shell) => Some(shell),
        Program::Builtin => None,
    });
    own_files(case).chain(
        shells
            .chain(case.preparing_commands().flat_map(|command| &command.args))
            .filter_map(path_of),
    )
}

fn own_files(case: &TestCase) -> impl Iterator<Item = &String> {
    let in_recipe = case.recipe.iter().flat_map(|recipe| {
        let parts = recipe.all_parts().filter_map(|part| match part {
            Part::File(path) | Part::QuotedFile(path) => Some(path),
            Part::Text(_) | Part::QuotedPath(_) => None,
        });
        parts.chain(&recipe.beside)
    });
    case.args
        .iter()
        .chain(&case.expected_file)
        .chain(case.input())
        .filter_map(path_of)
        .chain(in_recipe)
}

fn path_of(arg: &Arg) -> Option<&String> {
    match arg {
        Arg::Path(path) | Arg::Embedded { path, .. } => Some(path),
        Arg::Text(_) | Arg::Compiled | Arg::Harness => None,
    }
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

    fn case(seed: i64) -> TestCase {
        TestCase {
            args: vec![
                Arg::Text(format!("--random-seed={seed}")),
                Arg::Text(seed.to_string()),
                Arg::Path("test/a.js".into()),
            ],
            expected_file: Some(Arg::Path("test/a.out".into())),
            random_seed: Some(seed),
            ..TestCase::for_tests("a")
        }
    }

    #[test]
    fn the_seed_is_no_part_of_the_content_but_flags_and_expectations_are() {
        let content = TestContent::new(&case(7));
        assert_eq!(content, TestContent::new(&case(1234)));
        assert_eq!(content.files, ["test/a.js", "test/a.out"]);
        let mut other = case(7);
        other.args.push(Arg::Text("--jitless".into()));
        assert_ne!(content.digest, TestContent::new(&other).digest);
        let mut other = case(7);
        other.expectation.outcomes = vec![Outcome::Fail];
        assert_ne!(content.digest, TestContent::new(&other).digest);
        other.expectation = case(7).expectation;
        other.expectation.reason = Some("a comment".into());
        assert_eq!(content, TestContent::new(&other));
    }

    #[test]
    fn the_test_is_known_among_other_files() {
        let path = |path: &str| Arg::Path(path.into());
        let args = vec![
            path("test/s/harness.js"),
            path("test/s/d/a.js"),
            Arg::Text("x".into()),
        ];
        let mut case = TestCase {
            args,
            ..TestCase::for_tests("d/a")
        };
        assert_eq!(case.source_file(), Some("test/s/d/a.js"));
        case.args.remove(1);
        assert_eq!(case.source_file(), None);
    }

    #[test]
    fn backslashes_are_doubled_only_in_a_string() {
        assert_eq!(embedded_path("NAME=\"", r"C:\v8\a.js"), r"C:\\v8\\a.js");
        assert_eq!(embedded_path("--file=", r"C:\v8\a.js"), r"C:\v8\a.js");
    }
}
