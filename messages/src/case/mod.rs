//! Test cases: everything a machine needs to run one test, whichever suite it came from.
//!
//! A [`TestCase`] contains no absolute paths, so it is portable between machines: each [`CommandArg`] is
//! resolved on the machine that runs the test.

pub mod fork_server;
mod list_context;
pub mod service;
pub mod warm;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::list_context::ExpectationListContext;
use self::service::TestService;
use self::warm::WarmRunSpec;
use crate::judge::Judge;
use crate::name::TestName;
use crate::outcome::Outcome;
use crate::output::ProcessOutput;
use crate::recipe::{FileRecipe, RecipePart, harness_path};
use crate::system::OperatingSystem;
use crate::untrusted::with_bytes_shown;

/// A test's number within one run: stable while the run lasts, meaningless outside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CaseId(pub u64);

/// A lease's number, which is unique within one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(pub u64);

/// Which program runs the test.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TestProgram {
    /// An engine's shell: a path below the root, or an absolute path on this machine.
    Shell(CommandArg),
    /// The built-in shell: the executing machine's own `runner shell`.
    #[default]
    Builtin,
}

impl TestProgram {
    /// Returns the program's path; the built-in shell has none.
    pub fn into_path(self) -> Option<CommandArg> {
        match self {
            Self::Shell(path) => Some(path),
            Self::Builtin => None,
        }
    }

    /// Returns the argv prefix that starts this program, given the machine's root and built-in
    /// shell command.
    fn argv_prefix(&self, root: &Path, builtin: &[OsString]) -> Vec<OsString> {
        match self {
            Self::Shell(path) => vec![path.resolve(root)],
            Self::Builtin => builtin.to_vec(),
        }
    }

    /// Returns the argv prefix with paths relative to the root, as shown in listings.
    fn relative_argv_prefix(&self) -> Vec<String> {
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
pub struct TestExpectation {
    /// The expected outcomes. Never empty.
    pub outcomes: Vec<Outcome>,
    /// The rule that makes this expectation differ from a plain PASS, if known.
    pub reason: Option<String>,
    /// A rule that might also apply, and why that is uncertain. Set for checkouts that match no
    /// known version. An unexpected outcome is then reported as doubtful.
    pub doubt: Option<String>,
    /// Text that the output of a FAIL must contain, if an imported list records the failure's
    /// message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Whether a plain list expects TIMEOUT, which may have been recorded on a slower machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_listed_timeout: bool,
    /// What `--write-expectations` needs to know. Other machines don't.
    #[serde(skip)]
    pub list_context: Box<ExpectationListContext>,
}

impl Default for TestExpectation {
    fn default() -> Self {
        Self::pass()
    }
}

impl TestExpectation {
    /// Expects only PASS.
    pub fn pass() -> Self {
        Self {
            outcomes: vec![Outcome::Pass],
            reason: None,
            doubt: None,
            message: None,
            has_listed_timeout: false,
            list_context: Box::default(),
        }
    }

    /// Returns the names of the expected outcomes as shown in reports, such as `PASS`.
    pub fn outcome_names(&self) -> Vec<&'static str> {
        self.outcomes.iter().copied().map(Outcome::as_str).collect()
    }

    /// Whether `outcome` is among the expected ones. A test may always skip itself.
    pub fn allows(&self, outcome: Outcome) -> bool {
        outcome == Outcome::Skip || self.outcomes.contains(&outcome)
    }
}

/// The effect of a FLAKY annotation on a test in this run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlakyAnnotation {
    /// The outcomes that are tolerated only because of the annotation (`--flaky-tests=dontcare`).
    pub tolerated: Vec<Outcome>,
}

/// Everything a machine needs to run one test and judge it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestCase {
    /// The test's suite, name and variant.
    pub name: TestName,
    /// The [identity](TestName::id) that all runs and rounds of the test share.
    pub id: String,
    /// Arguments placed before the program (`--command-prefix`).
    pub prefix: Vec<String>,
    /// The program.
    pub program: TestProgram,
    /// The program's arguments.
    pub args: Vec<CommandArg>,
    /// Whether [`CommandArg::Path`] arguments are passed relative to the root, which is the working
    /// directory (V8 15.6).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relative_paths: bool,
    /// Whether the paths in the arguments are [spelled with `/`](OperatingSystem::slashed_path). Only set on Windows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub slashed_paths: bool,
    /// How to generate the file to run, if it does not exist in the tree. [`CommandArg::Compiled`] refers
    /// to that file, and [`CommandArg::Harness`] to the one loaded before it.
    pub recipe: Option<Box<FileRecipe>>,
    /// Variables set for this test on top of the run's environment.
    pub env: BTreeMap<String, String>,
    /// Variables of the run's environment that this test must not see.
    pub unset_env: Vec<String>,
    /// The timeout for the process.
    pub timeout: Duration,
    /// The bytes of memory that the test's processes may use together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit: Option<u64>,
    /// The grace period between SIGTERM and SIGKILL after [`timeout`](Self::timeout) expires.
    /// `None` sends SIGKILL immediately. Output that the process group prints in between is
    /// captured.
    pub term_grace: Option<Duration>,
    /// How the output is judged.
    pub judge: Judge,
    /// Patterns from the suite or host that extract a failure reason from the output. They take
    /// precedence over those in conf/reasons.toml.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reason_patterns: Vec<String>,
    /// The file the judge compares with, read by the executor.
    pub expected_file: Option<CommandArg>,
    /// What the status files expect.
    pub expectation: TestExpectation,
    /// Marked SLOW by a status file.
    pub slow: bool,
    /// Marked HEAVY by a status file.
    pub heavy: bool,
    /// The test's exclusion group. Tests in the same group never run concurrently, on any machine
    /// in the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// A per-test override for the number of retries after an unexpected outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
    /// Whether the test uses fixed ports. Only one such test runs at a time per network namespace,
    /// across all runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub serial: bool,
    /// Set if it is marked FLAKY.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marked_flaky: Option<FlakyAnnotation>,
    /// How to run the test in a warm engine, if that is allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warm: Option<Box<WarmRunSpec>>,
    /// Whether the program has a [fork server](fork_server) that may run the test.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_fork_server: bool,
    /// Whether the test may be forked from an engine that was paused when it first touched the
    /// generated file. The command and the harness file must then be the same for many tests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_forkable: bool,
    /// Non-default settings for the test's process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<Box<ProcessSetup>>,
    /// A command that must succeed on a machine before the test runs there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<Box<SetupCommand>>,
    /// A server that must be running on the same machine as the test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Box<TestService>>,
    /// The suite's own command for `--update`, which only runs on this machine.
    #[serde(skip)]
    pub update: Option<Box<SetupCommand>>,
    /// The test's source file, if the command need not mention it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<CommandArg>,
    /// The variant's flags, for reports.
    pub variant_flags: Vec<String>,
    /// The seed passed as `--random-seed`, if the suite passes one.
    pub random_seed: Option<i64>,
    /// The number of earlier attempts at this test.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub earlier_attempts: u32,
    /// Whether a peer runs this attempt even if it has no free slot, because no other machine may:
    /// a repeat for a cross-check, or some retries.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub uses_extra_slot: bool,
    /// Whether the executor shuts down its warm engines instead of running the test. Their exits
    /// are judged by this case's rules.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub retires_engines: bool,
    /// Whether even a known failure must be seen on this machine to stay in its list. Set for
    /// suites whose inputs are a guess, so that all peers may lack the same file.
    #[serde(skip)]
    pub records_local_failures: bool,
    /// Whether the test passes if its program merely fails, for whatever reason. Only set in a case for
    /// a peer.
    #[serde(skip)]
    pub passes_on_any_error: bool,
}

impl TestCase {
    /// Creates a test that runs a program without arguments, and passes with exit code 0.
    pub fn new(name: TestName, program: TestProgram, timeout: Duration) -> Self {
        Self {
            id: name.path(),
            name,
            program,
            timeout,
            ..Self::default()
        }
    }

    /// Returns the full command line on a machine with this root. `builtin` is that machine's
    /// built-in shell command, and `compiled` is the path of the file generated from
    /// [`recipe`](Self::recipe), if any.
    pub fn argv(
        &self,
        root: &Path,
        builtin: &[OsString],
        compiled: Option<&Path>,
    ) -> Vec<OsString> {
        self.argv_with(&self.args, root, builtin, compiled)
    }

    /// Like [`argv`](Self::argv), with `args` in place of the test's arguments.
    pub fn argv_with(
        &self,
        args: &[CommandArg],
        root: &Path,
        builtin: &[OsString],
        compiled: Option<&Path>,
    ) -> Vec<OsString> {
        let mut argv: Vec<OsString> = self.prefix.iter().map(OsString::from).collect();
        argv.extend(self.program.argv_prefix(root, builtin));
        let spell = |path: PathBuf| {
            if self.slashed_paths {
                OperatingSystem::slashed_path(&path)
            } else {
                path
            }
        };
        argv.extend(args.iter().map(|arg| match (arg, compiled) {
            (CommandArg::Compiled, Some(path)) => spell(path.into()).into(),
            (CommandArg::Harness, Some(path)) => spell(harness_path(path)).into(),
            (CommandArg::Path(path), _) if self.relative_paths => {
                (*OperatingSystem::of_path(root).with_separators(path)).into()
            }
            _ => arg.resolve_with(root, spell),
        }));
        argv
    }

    /// Whether an attempt that took this long could time out on a slower or busier machine, which
    /// is assumed from a twentieth of the timeout on. At a peer's priority, a test takes 4 to 13
    /// times as long beside one to four other processes per core.
    pub fn is_near_timeout(&self, duration: Duration) -> bool {
        duration >= self.timeout / 20
    }

    /// Whether a test with a listed timeout has finished, but so slowly that it is not fixed.
    pub fn is_still_slow(&self, output: &ProcessOutput) -> bool {
        self.expectation.has_listed_timeout
            && !output.timed_out
            && self.is_near_timeout(output.duration)
    }

    /// The test's environment variables on a machine with this root.
    pub fn env_at(&self, root: &Path) -> BTreeMap<String, String> {
        env_with_root(&self.env, root)
    }

    /// The arguments of the test, and those of its warm engine.
    pub fn all_args(&self) -> impl Iterator<Item = &CommandArg> {
        self.args
            .iter()
            .chain(self.warm.iter().flat_map(|warm| &warm.args))
    }

    /// The recipe of the test, and the one for its warm engine.
    pub fn all_recipes(&self) -> impl Iterator<Item = &FileRecipe> {
        self.recipe
            .as_deref()
            .into_iter()
            .chain(self.warm.iter().map(|warm| &warm.recipe))
    }

    /// Returns the test's source file, relative to the root. It is distinguished from other files
    /// in the command, such as a harness, by matching the test's name.
    pub fn source_file(&self) -> Option<&str> {
        if let Some(file) = self.source.as_ref().and_then(path_of) {
            return Some(file);
        }
        if let Some(file) = self.recipe.as_ref().and_then(|recipe| recipe.test_file()) {
            return Some(file);
        }
        let stem = |path: &str| Path::new(path).with_extension("");
        let mut paths = self.args.iter().rev().filter_map(path_of);
        let source = paths.find(|path| stem(path).ends_with(stem(&self.name.name)))?;
        Some(source)
    }

    /// Returns the commands that run before the test: its setup command and its service's command.
    pub fn preparing_commands(&self) -> impl Iterator<Item = &SetupCommand> {
        let of_service = self.service.as_ref().map(|service| &service.command);
        self.setup.as_deref().into_iter().chain(of_service)
    }

    /// A mutable version of [`Self::preparing_commands`].
    pub fn preparing_commands_mut(&mut self) -> impl Iterator<Item = &mut SetupCommand> {
        let of_service = self.service.as_mut().map(|service| &mut service.command);
        self.setup.as_deref_mut().into_iter().chain(of_service)
    }

    /// The file used as the test's standard input, if any.
    pub fn input(&self) -> Option<&CommandArg> {
        self.process.as_ref()?.input.as_ref()
    }

    /// The environment variables that identify this attempt to the test's process and any wrappers.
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

    /// Whether a peer starts the test ahead of its queue. Other tests may have to wait for one that
    /// is heavy, serial or in a group, and for a further attempt such as a check.
    pub fn is_urgent(&self) -> bool {
        self.earlier_attempts > 0 || self.heavy || self.serial || self.group.is_some()
    }

    /// Whether this outcome is expected only because the test is marked FLAKY. Reports keep the
    /// output of such an attempt.
    pub fn tolerates_outcome(&self, outcome: Outcome) -> bool {
        self.marked_flaky
            .as_ref()
            .is_some_and(|flaky| flaky.tolerated.contains(&outcome))
    }

    /// Returns the command line with paths relative to the root, as shown in listings.
    pub fn relative_argv(&self) -> Vec<String> {
        self.relative_argv_iter().map(Cow::into_owned).collect()
    }

    /// Like [`relative_argv`](Self::relative_argv), without copying the arguments.
    pub fn relative_argv_iter(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let program = self
            .program
            .relative_argv_prefix()
            .into_iter()
            .map(Cow::from);
        self.prefix
            .iter()
            .map(Cow::from)
            .chain(program)
            .chain(self.args.iter().map(CommandArg::relative_text))
    }
}

/// A command that prepares a machine for some tests. It runs in the root, once per machine and run,
/// before the first of those tests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SetupCommand {
    /// The program.
    pub program: TestProgram,
    /// The program's arguments.
    pub args: Vec<CommandArg>,
    /// Variables set for it on top of the run's environment.
    pub env: BTreeMap<String, String>,
    /// Variables of the run's environment that it must not see.
    pub unset_env: Vec<String>,
    /// The timeout for the command. Any processes that it spawns are terminated with it.
    pub timeout: Duration,
}

impl SetupCommand {
    /// The command's environment variables on a machine with this root.
    pub fn env_at(&self, root: &Path) -> BTreeMap<String, String> {
        env_with_root(&self.env, root)
    }

    /// Returns the command line on a given machine, like [`TestCase::argv`].
    pub fn argv(&self, root: &Path, builtin: &[OsString]) -> Vec<OsString> {
        let mut argv = self.program.argv_prefix(root, builtin);
        argv.extend(self.args.iter().map(|arg| arg.resolve(root)));
        argv
    }

    /// Returns the command line with paths relative to the root.
    pub fn relative_argv(&self) -> Vec<String> {
        let mut argv = self.program.relative_argv_prefix();
        argv.extend(self.args.iter().map(CommandArg::relative));
        argv
    }
}

/// A minimal test that a program must pass before its verdicts are trusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SmokeTest {
    /// The program.
    pub program: TestProgram,
    /// The program's arguments.
    pub args: Vec<CommandArg>,
    /// How to generate the files that the arguments refer to.
    pub recipe: FileRecipe,
    /// The expected behavior.
    pub kind: SmokeTestKind,
    /// The error message to show if the smoke test fails, followed by the program's output.
    pub failure: String,
}

/// The expected behavior of a [`SmokeTest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SmokeTestKind {
    /// Prints [`END_MARK`](crate::judge::END_MARK) and exits with code 0.
    Passes,
    /// Exits with an error.
    Fails,
    /// Reports a passing subtest through the WPT driver and exits with code 0.
    Subtests,
}

impl SmokeTest {
    /// A smoke test that times out aborts the run, so it does not inherit a short test timeout.
    const MIN_TIMEOUT: Duration = Duration::from_secs(10);

    /// Returns the smoke test as a case that runs under the same conditions as `test`.
    pub fn case_like(&self, test: &TestCase) -> TestCase {
        TestCase {
            args: self.args.clone(),
            recipe: Some(Box::new(self.recipe.clone())),
            timeout: test.timeout.max(Self::MIN_TIMEOUT),
            // A limit that is too low must fail the tests, rather than make the engine look broken.
            memory_limit: None,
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
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CommandArg {
    /// Passed unchanged, except that [`ROOT`] is replaced.
    Text(String),
    /// A path relative to the root, with `/` separators.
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
    /// The file that [`TestCase::recipe`](crate::TestCase::recipe) describes, wherever the executor
    /// puts it.
    Compiled,
    /// The harness file of [`TestCase::recipe`](crate::TestCase::recipe), which the shell reads
    /// before that.
    Harness,
}

/// Placeholder for the root in arguments and environment variable values, which may contain any
/// number of paths.
pub const ROOT: &str = "%{root}";
/// Stands for a percent sign where that would begin [`ROOT`].
const PERCENT: &str = "%{%}";
/// Placeholder for the path of a test's generated file, until that path is known.
pub const COMPILED: &str = "%{compiled}";
/// Placeholder for the path of the harness file that is loaded before the generated file.
pub const HARNESS: &str = "%{compiled-harness}";

impl CommandArg {
    /// Converts `path` to an argument, relative to `root` if it is inside it. Arguments are
    /// strings, so invalid UTF-8 is [escaped](crate::with_bytes_shown), which makes it visible in
    /// the resulting missing-file error.
    pub fn below(root: &Path, path: &Path) -> Self {
        let text = |path: &Path| with_bytes_shown(path.as_os_str().as_encoded_bytes()).into_owned();
        match path.strip_prefix(root) {
            Ok(relative) => Self::Path(
                OperatingSystem::HOST
                    .with_slashes(&text(relative))
                    .into_owned(),
            ),
            Err(_) => Self::Text(text(path)),
        }
    }

    /// The argument as it is passed to the process on a machine whose root is `root`.
    pub fn resolve(&self, root: &Path) -> OsString {
        self.resolve_with(root, |path| path)
    }

    /// Like [`Self::resolve`], but applies `spell` to each absolute path.
    fn resolve_with(&self, root: &Path, spell: impl Fn(PathBuf) -> PathBuf) -> OsString {
        match self {
            Self::Text(text) if text.contains("%{") => with_root(text, &spell(root.into())).into(),
            Self::Text(text) => text.into(),
            Self::Path(path) => spell(OperatingSystem::join(root, path)).into_os_string(),
            Self::Embedded {
                before,
                path,
                after,
            } => {
                let mut text = OsString::from(before);
                let path = spell(OperatingSystem::join(root, path));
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

    /// Returns the argument with its path relative to the root, as shown in listings.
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

/// Whether a client's environment variable may be forwarded to its tests. Variables that affect
/// which code runs, or that are specific to a machine, are not forwarded.
pub fn is_passed_on(name: &str) -> bool {
    const MACHINE_SPECIFIC: [&str; 9] = [
        "PATH",
        "HOME",
        "TMPDIR",
        "USER",
        "LOGNAME",
        "SHELL",
        "PWD",
        "XDG_RUNTIME_DIR",
        "DBUS_SESSION_BUS_ADDRESS",
    ];
    const BLOCKED_PREFIXES: [&str; 3] = ["LD_", "DYLD_", "FLOTILLA_"];
    // This variable only decides when symbols are bound. V8's builds with
    // `sandbox_hardware_support` need it.
    if name == "LD_BIND_NOW" {
        return true;
    }
    let is_valid = !name.is_empty() && !name.contains(['=', '\0']);
    is_valid
        && !MACHINE_SPECIFIC.contains(&name)
        && !BLOCKED_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

/// Replaces each [`ROOT`] in the values of variables.
pub fn env_with_root(env: &BTreeMap<String, String>, root: &Path) -> BTreeMap<String, String> {
    let resolved = |(name, value): (&String, &String)| (name.clone(), with_root(value, root));
    env.iter().map(resolved).collect()
}

/// Replaces each [`ROOT`] in a string.
pub fn with_root(text: &str, root: &Path) -> String {
    let root = root.to_string_lossy();
    Vec::from_iter(text.split(PERCENT).map(|part| part.replace(ROOT, &root))).join("%")
}

/// Returns the string that [`with_root`] turns into `text`.
pub fn escape_root(text: &str) -> String {
    text.replace(PERCENT, "%{%}{%}").replace(ROOT, "%{%}{root}")
}

/// Escapes a path for embedding after `before`. After a double quote, the path is inside a
/// JavaScript string, so backslashes are doubled (V8 13.8 `test/mjsunit/testcfg.py`).
fn embedded_path<'a>(before: &str, path: &'a str) -> Cow<'a, str> {
    if before.ends_with('"') {
        return path.replace('\\', "\\\\").into();
    }
    path.into()
}

/// Settings for a test's process. The default is an ordinary process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSetup {
    /// What its standard output and standard error are connected to.
    pub streams: StreamSetup,
    /// The file to use as standard input, or to send to the terminal.
    pub input: Option<CommandArg>,
    /// Whether the test runs in a new, empty directory instead of the root.
    pub fresh_dir: bool,
    /// The working directory, if it is neither the root nor a fresh directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dir: Option<CommandArg>,
    /// The address space limit in bytes (RLIMIT_AS).
    pub address_space: Option<u64>,
    /// Whether to disable core dumps (RLIMIT_CORE).
    pub no_core: bool,
    /// The umask of the process. `None` inherits the executor's.
    pub umask: Option<u32>,
    /// Whether to send SIGABRT instead of SIGTERM on timeout.
    pub abort_on_timeout: bool,
    /// Whether the test connects to other machines, and so cannot run in a private network
    /// namespace.
    pub needs_network: bool,
    /// The variables whose values the executor supplies, by name.
    pub supplied: Vec<(String, ExecutorValue)>,
    /// The name of a GoogleTest test. If set, the executor asks for a JSON report through
    /// [`GTEST_OUTPUT`](crate::judge::GTEST_OUTPUT), and returns that test's result with the output.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub google_test: Option<String>,
}

impl ProcessSetup {
    /// The file system's root directory. It exists on every machine, so it is the only [working
    /// directory](Self::dir) outside the project that a peer accepts.
    pub const TOP_DIR: &str = "/";

    /// Whether the test's command, pasted into a shell, would lack something that the test needs.
    pub fn needs_runner(&self) -> bool {
        self.fresh_dir || self.input.is_some() && self.streams != StreamSetup::Terminal
    }
}

/// What standard output and standard error of a test are connected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamSetup {
    /// Two pipes.
    #[default]
    Pipes,
    /// One pipe, as with `2>&1`. All output is treated as stdout.
    OnePipe,
    /// Two regular files. Node writes to these synchronously, and its tests rely on that.
    Files,
    /// One pseudo-terminal, which is also the controlling terminal and standard input. All output
    /// is treated as stdout.
    Terminal,
}

/// A value that only the executor of a test knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExecutorValue {
    /// A number that is unique to this attempt within the run.
    LeaseNumber,
    /// The number of the slot, from 0.
    SlotNumber,
    /// An empty directory outside the tree, which no other running test uses.
    Directory,
    /// Like [`Self::Directory`], but a separate directory for temporary files. Peers reject a test
    /// that sets `TMPDIR` to anything else.
    TempDir,
}

/// Returns all files under the root that a case references, including its program and the files of
/// its setup and service commands.
pub fn named_files(case: &TestCase) -> impl Iterator<Item = &String> {
    let programs = case.preparing_commands().map(|command| &command.program);
    let programs = programs.chain([&case.program]);
    let shells = programs.filter_map(|program| match program {
        TestProgram::Shell(shell) => Some(shell),
        TestProgram::Builtin => None,
    });
    input_files(case).chain(
        shells
            .chain(case.preparing_commands().flat_map(|command| &command.args))
            .filter_map(path_of),
    )
}

fn input_files(case: &TestCase) -> impl Iterator<Item = &String> {
    let in_recipe = case.recipe.iter().flat_map(|recipe| {
        let parts = recipe.all_parts().filter_map(|part| match part {
            RecipePart::File(path) | RecipePart::QuotedFile(path) => Some(path),
            RecipePart::Text(_) | RecipePart::QuotedPath(_) => None,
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

fn path_of(arg: &CommandArg) -> Option<&String> {
    match arg {
        CommandArg::Path(path) | CommandArg::Embedded { path, .. } => Some(path),
        CommandArg::Text(_) | CommandArg::Compiled | CommandArg::Harness => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_relative_below_the_root_only() {
        let root = Path::new("/v8");
        assert_eq!(
            CommandArg::below(root, Path::new("/v8/test/a.js")),
            CommandArg::Path("test/a.js".into())
        );
        assert_eq!(
            CommandArg::below(root, Path::new("/opt/d8")),
            CommandArg::Text("/opt/d8".into())
        );
    }

    #[test]
    fn embedded_paths_get_the_root_of_the_machine_that_runs() {
        let arg = CommandArg::Embedded {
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

    #[test]
    fn the_test_is_known_among_other_files() {
        let path = |path: &str| CommandArg::Path(path.into());
        let args = vec![
            path("test/s/harness.js"),
            path("test/s/d/a.js"),
            CommandArg::Text("x".into()),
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

    #[test]
    fn only_file_arguments_get_slashes_and_not_on_a_share() {
        let case = TestCase {
            program: TestProgram::Shell(CommandArg::Path("out/js.exe".into())),
            args: vec![
                CommandArg::Text(r"a\b".into()),
                CommandArg::Path("t/a.js".into()),
            ],
            slashed_paths: true,
            ..TestCase::for_tests("a")
        };
        assert_eq!(
            case.argv(r"C:\p".as_ref(), &[], None),
            [r"C:\p\out\js.exe", r"a\b", "C:/p/t/a.js"]
        );
        assert_eq!(
            case.argv(r"\\host\p".as_ref(), &[], None)[2],
            r"\\host\p\t\a.js"
        );
    }
}
