//! Errors that can occur before any test runs.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::listing::StartError;
use flotilla_messages::nearest::hint;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{Exit, ExitCode, ListOutput, with_bytes_shown};

use crate::syntax::filter::FilterError;
use crate::syntax::python::Diagnostic;

/// The formats of files for `--expectations` and `--skip-list`.
const KNOWN_FORMATS: &str = "known formats: a plain list of tests, [[expect]] tables in TOML, V8's status files, QuickJS's \
    test262.conf and test262_errors.txt, JavaScriptCore's config.yaml and expectations.yaml, Boa's test262_config.toml, \
    Hermes' skiplist.json, Deno's config.jsonc\n    \
    help: for any other list, such as one for WPT, leave it out and create a new one with --write-expectations";

/// The reason why a tree cannot be opened as requested. The messages read well after "cannot read the tests: ".
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Two suites have the same name.
    #[error(
        "{option} names a suite called {name}, and so does {other}\nhelp: rename one of them, or remove the option"
    )]
    SameName {
        /// The name.
        name: String,
        /// The option that names one of them.
        option: &'static str,
        /// The file or directory of the other one.
        other: String,
    },
    /// The directory of suites does not exist.
    #[error("there is no directory of test suites at {}", .0.display())]
    NoTestRoot(PathBuf),
    /// No suite has this name.
    #[error("unknown suite '{name}'{}\n    suites here: {}", suite_hint(.name, .nearest.as_deref()), .known.join(" "))]
    UnknownSuite {
        /// The name as typed.
        name: String,
        /// The suite or group that may have been meant.
        nearest: Option<String>,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// The directory exists, but it is not a known suite.
    #[error("unsupported suite '{name}': add a suite.toml to its directory that says how to run its tests\n    suites here: {}", .known.join(" "))]
    UnsupportedSuite {
        /// The name as typed.
        name: String,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// No suite was selected, or the tree has no suites.
    #[error("no suite selected{}\n    suites here: {}", lines(.why), .known.join(" "))]
    NoSuites {
        /// The suites that were left out, each with the reason.
        why: Vec<String>,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// A pattern of TESTS matches no test of any suite.
    #[error("no test matches '{pattern}'\n    suites here: {}", .known.join(" "))]
    NoMatch {
        /// The pattern as typed.
        pattern: String,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// The expression of a `--filter` cannot be used.
    #[error("cannot use --filter: {0}")]
    Filter(#[from] FilterError),
    /// `--exclude` and `--filter` leave none of the selected tests.
    #[error("no tests left: {why}{}", lines(.hints))]
    NothingLeft {
        /// What left out the last tests.
        why: String,
        /// What may help.
        hints: Vec<String>,
    },
    /// None of the requested tests failed or was flaky the last time.
    #[error("none of the selected tests failed or was flaky in the last run")]
    NothingFailed,
    /// No variant or alias has this name.
    #[error(
        "unknown variant '{name}'{}\n    variants: {}\n    aliases: {}{}",
        hint(.nearest.as_deref()), .variants.join(" "), .aliases.join(" "), lines(.doubts)
    )]
    UnknownVariant {
        /// The name as typed.
        name: String,
        /// The variant or alias that may have been meant.
        nearest: Option<String>,
        /// The variants of the tree.
        variants: Vec<String>,
        /// The aliases of the tree.
        aliases: Vec<String>,
        /// Why the tree may have further ones.
        doubts: Box<[String]>,
    },
    /// An option's value is invalid, or invalid in this tree.
    #[error("invalid value '{value}' for {option}: {reason}")]
    Option {
        /// The option, such as `--arch`.
        option: &'static str,
        /// The option's value.
        value: String,
        /// Why the value is invalid.
        reason: String,
    },
    /// A file that an option names cannot be read.
    #[error("{option}: cannot read {}: {source}", .path.display())]
    OptionFile {
        /// The option, such as `--expectations`.
        option: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The build differs from what an option states.
    #[error("{option}={value} does not match the build: {reason}")]
    BuildMismatch {
        /// The option: `--arch` or `--mode`.
        option: &'static str,
        /// The option's value.
        value: String,
        /// What the build is, with the file that states it.
        reason: String,
    },
    /// Listing a program's tests failed.
    #[error("cannot list the tests of {}: {source}{hint}", .binary.display())]
    List {
        /// The program.
        binary: PathBuf,
        /// How to build the program if it is not built. Empty, or begins with a space.
        hint: String,
        /// The reason.
        source: ListError,
    },
    /// Listing a suite's tests with a command failed.
    #[error("cannot list the tests of the suite '{suite}': {source}\n    command: {command}")]
    ListCommand {
        /// The suite.
        suite: String,
        /// The command, quoted for a shell.
        command: String,
        /// The reason.
        source: ListError,
    },
    /// A suite's `suite.toml` refers to something that does not exist.
    #[error("{}: {reason}", .file.display())]
    Suite {
        /// The file.
        file: PathBuf,
        /// The problem.
        reason: String,
    },
    /// A status file or a table of the tree is invalid.
    #[error(transparent)]
    Syntax(#[from] Diagnostic),
    /// A table of the tree has an unexpected shape.
    #[error("{}: {name} should be {expected}", .file.display())]
    Table {
        /// The file.
        file: PathBuf,
        /// The name that the table is assigned to.
        name: &'static str,
        /// The expected shape.
        expected: &'static str,
    },
    /// The tables of a tree after V8 13.8 do not say which variants or suites are to run.
    #[error("cannot tell which tests to run from the tree's tables{}", lines(.0))]
    NoTables(Vec<String>),
    /// The build's configuration is invalid.
    #[error("the build configuration {}: {source}", .file.display())]
    BuildConfig {
        /// The configuration file.
        file: PathBuf,
        /// The problem, with the key.
        source: BuildConfigError,
    },
    /// A build exists, but it has none of the programs that the tests need.
    #[error("none of the programs that the tests need has been built{}", lines(.missing))]
    NothingBuilt {
        /// The missing programs, one line each.
        missing: Vec<String>,
    },
    /// The GoogleTest binary at this path is not built.
    #[error("the GoogleTest binary {} does not exist; build it first", .0.display())]
    NoBinary(PathBuf),
    /// The directory given for the build contains no build.
    #[error("there is no v8_build_config.json in {} or its subdirectory build{}", .dir.display(), builds(.found))]
    NoBuild {
        /// The directory.
        dir: PathBuf,
        /// Builds elsewhere in the tree, relative to the root.
        found: Vec<String>,
    },
    /// There are several builds, and none was chosen.
    #[error("there are several builds: {}\n    choose one with --outdir, as in --outdir={}", .found.join(" "), .found.first().map(String::as_str).unwrap_or_default())]
    SeveralBuilds {
        /// The directories of the builds, relative to the root.
        found: Vec<String>,
    },
    /// No build has the requested architecture and mode, or several builds exist and none was chosen.
    #[error("{reason} in {}{}", .outdir.display(), builds(.found))]
    NoBuildOf {
        /// The problem.
        reason: String,
        /// The directory that contains the builds.
        outdir: PathBuf,
        /// The builds that exist, such as `x64.release`.
        found: Vec<String>,
    },
    /// A checkout of Node.js has no binary.
    #[error("there is no node binary: looked for {}\n    build it with make, or name one with --shell", .tried.join(", "))]
    NoNode {
        /// The paths that were tried, relative to the root.
        tried: Vec<String>,
    },
    /// All selected suites are refused.
    #[error("{}", .0.join("\n    "))]
    Refused(Vec<String>),
    /// A checkout of test262 lacks its harness.
    #[error("{} looks like test262, but has no harness/assert.js: tests cannot run without the harness", .0.display())]
    NoHarness(PathBuf),
    /// The directory that should be a checkout of the Web Platform Tests is not.
    #[error("there is no checkout of WPT in {dir}, which lacks resources/testharness.js; to fetch one: git clone --depth 1 https://github.com/web-platform-tests/wpt {dir}", dir = .0.display())]
    NoWpt(PathBuf),
    /// The directory that should be a checkout of test262 is not.
    #[error("there is no checkout of test262 in {}{}; to fetch it: {command}", .dir.display(), if *.is_submodule { ", which is a submodule" } else { "" })]
    NoCheckout {
        /// The directory, relative to the root.
        dir: PathBuf,
        /// Whether `.gitmodules` has it.
        is_submodule: bool,
        /// The command that fetches it, for a shell in the root.
        command: String,
    },
    /// A file of expectations or skips may be of a format that is not known.
    #[error("{0}\n    {KNOWN_FORMATS}")]
    Format(#[source] Diagnostic),
    /// The host that describes the engine's shell cannot be determined or used.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A file or directory cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// What may have been meant by the name of an unknown suite: another suite, or tests with that name.
fn suite_hint(name: &str, nearest: Option<&str>) -> String {
    match nearest {
        None if !name.contains(['/', '*', '.']) => {
            format!("; to select the tests of any suite by that name: '*{name}*'")
        }
        _ => hint(nearest),
    }
}

/// Formats each string as an indented line below a message.
fn lines(of: &[String]) -> String {
    of.iter().map(|line| format!("\n    {line}")).collect()
}

fn builds(found: &[String]) -> String {
    if found.is_empty() {
        String::new()
    } else {
        format!("\n    builds here: {}", found.join(" "))
    }
}

impl OpenError {
    /// Returns the error for an invalid value of an option.
    pub(crate) fn option(
        option: &'static str,
        value: impl Into<String>,
        reason: impl Into<String>,
    ) -> Self {
        Self::Option {
            option,
            value: value.into(),
            reason: reason.into(),
        }
    }

    /// Returns the exit code of a run that ends with this error. It is 2 if the request should be different. It is 5 if
    /// the tree needs to be fixed or lacks what was requested of it (as in V8's runner).
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::UnknownSuite { .. }
            | Self::UnsupportedSuite { .. }
            | Self::NoSuites { .. }
            | Self::NoMatch { .. }
            | Self::Filter(_)
            | Self::NothingLeft { .. }
            | Self::NothingFailed
            | Self::Host(
                HostError::Cold(_)
                | HostError::Unknown { .. }
                | HostError::Read { .. }
                | HostError::Content { .. },
            )
            | Self::SeveralBuilds { .. }
            | Self::SameName { .. }
            | Self::OptionFile { .. }
            | Self::Option { .. } => ExitCode::Usage,
            Self::NoTestRoot(_)
            | Self::UnknownVariant { .. }
            | Self::BuildMismatch { .. }
            | Self::List { .. }
            | Self::ListCommand { .. }
            | Self::Suite { .. }
            | Self::Syntax(_)
            | Self::Table { .. }
            | Self::NoTables(_)
            | Self::BuildConfig { .. }
            | Self::NothingBuilt { .. }
            | Self::NoBinary(_)
            | Self::NoBuild { .. }
            | Self::NoNode { .. }
            | Self::Refused(_)
            | Self::NoHarness(_)
            | Self::NoWpt(_)
            | Self::NoCheckout { .. }
            | Self::Format(_)
            | Self::Host(HostError::Probe { .. })
            | Self::NoBuildOf { .. }
            | Self::Read(_) => ExitCode::Broken,
        }
    }
}

/// A shell that the selected suites need cannot run. The messages read well after "cannot run the tests: ".
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The tree has its own runner, but no build.
    #[error(
        "there is no build in {}: looked for v8_build_config.json there, in its directory build, and in out/*/ and \
         out.gn/*/\n    choose a build with --outdir, or run the tests on another engine\n    with --shell (--shell builtin: the \
         built-in one)",
        .outdir.display()
    )]
    NoBuild {
        /// The directory in which a build was expected.
        outdir: PathBuf,
    },
    /// A shell does not exist or is not an executable program.
    #[error("the shell {} {reason}; needed by {}", .path.display(), .suites.join(", "))]
    Unusable {
        /// The shell.
        path: PathBuf,
        /// Why it cannot be used.
        reason: String,
        /// The suites that need it.
        suites: Vec<String>,
    },
}

/// A file or directory cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {}: {source}", with_bytes_shown(.path.as_os_str().as_encoded_bytes()))]
pub struct ReadError {
    /// The file or directory.
    pub path: PathBuf,
    /// The I/O error.
    pub source: io::Error,
}

impl ReadError {
    /// Returns a function that adds `path` to an error of the system.
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self {
            path: path.into(),
            source,
        }
    }
}

/// The reason why a program's tests could not be listed. The messages read well after "cannot list the tests of PATH:
/// ".
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    /// The program does not start.
    #[error("{0}")]
    Start(#[source] StartError),
    /// The program failed.
    #[error("it ended with {exit}{printed}")]
    Failed {
        /// How it ended.
        exit: Exit,
        /// The program's output, on lines of its own.
        printed: String,
    },
    /// The program did not end in time.
    #[error("it did not finish {limit}{printed}")]
    Late {
        /// The time limit, with its option: `within 60 s (list-timeout in runner.toml)`.
        limit: String,
        /// The program's output, on lines of its own.
        printed: String,
    },
    /// The program printed more than any list of tests takes.
    #[error("it printed more than {mebibytes} MiB{printed}")]
    TooLong {
        /// The limit.
        mebibytes: usize,
        /// The beginning of the program's output, on lines of its own.
        printed: String,
    },
    /// A name contains bytes that are not UTF-8.
    #[error("the name {0} is not UTF-8")]
    NotText(String),
    /// A record of a test is invalid.
    #[error("line {line} of its output: {}", untrusted_text(message, LONG))]
    Record {
        /// The line, from 1.
        line: usize,
        /// What is wrong with it.
        message: String,
    },
    /// The program named no test.
    #[error("it lists no tests{0}")]
    Nothing(String),
    /// A script ended without its answer.
    #[error("it ended without an answer")]
    Silent,
    /// A script's answer is not as expected.
    #[error("its answer cannot be read: {0}")]
    Json(#[source] serde_json::Error),
    /// The number of tests that the program named differs from the number that it reports.
    #[error("it lists {named} tests, but reports a total of {stated}")]
    Miscounted {
        /// The number of tests that it named.
        named: usize,
        /// The number of tests that it reports; "none" if it reports no number.
        stated: String,
    },
}

impl ListError {
    /// Returns the error of a command that printed too much, was late or failed; `None` if it succeeded.
    ///
    /// `max_output` is its limit in bytes, and `limit` its time limit in words. `printed` formats the part of the output
    /// that the error shows.
    pub(crate) fn from_output(
        output: &ListOutput,
        max_output: usize,
        limit: &str,
        printed: fn(&ListOutput) -> String,
    ) -> Option<Self> {
        if output.too_long {
            Some(Self::TooLong {
                mebibytes: max_output >> 20,
                printed: printed(output),
            })
        } else if output.timed_out {
            Some(Self::Late {
                limit: limit.to_owned(),
                printed: printed(output),
            })
        } else if !output.exit.success() {
            Some(Self::Failed {
                exit: output.exit,
                printed: printed(output),
            })
        } else {
            None
        }
    }
}

/// The reason why no host is available. The messages read well after "cannot run test262: ".
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The host of this name cannot run tests warm.
    #[error(
        "cannot use --warm: the host {0} has no section [warm]; bun, d8, deno, node, quickjs-warm, rhino and sm have one, and the built-in shell needs none; --host chooses another"
    )]
    Cold(String),
    /// No host can be made for the shell.
    #[error("cannot run test262 on {shell}: {source}")]
    Probe {
        /// The shell, relative to the root.
        shell: String,
        /// What the probe has found.
        source: ProbeError,
    },
    /// Neither a kind of host nor a file has this name.
    #[error("unknown host '{name}'\n    hosts: {kinds}, or a host file")]
    Unknown {
        /// The known kinds of hosts, separated by spaces.
        kinds: String,
        /// The name as typed.
        name: String,
    },
    /// A host file cannot be read.
    #[error("cannot read {}: {source}", .path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A host file is invalid TOML or has invalid content.
    #[error("cannot use the host {file}: {detail}")]
    Content {
        /// The file.
        file: String,
        /// The problem, with line and column where they are known.
        detail: String,
    },
}

/// Why the scripts of a probe show no way to run tests on a shell. The messages read well after "cannot run test262 on
/// SHELL: ".
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The shell crashes or hangs, as the first text says, on the script of a check.
    #[error("it {0} on this script: {1}")]
    Breaks(&'static str, &'static str),
    /// The built-in shell is not probed.
    #[error("it is no program; name one, as in --shell ./myjs")]
    Builtin,
    /// The scripts cannot be written.
    #[error("cannot write the scripts that probe it: {0}")]
    Files(#[from] io::Error),
    /// The shell does not start.
    #[error(transparent)]
    Start(#[from] ListError),
    /// The shell has not ended after this many seconds.
    #[error("it hangs: a script that only prints some lines did not end within {0} s")]
    Hangs(u64),
    /// The shell has failed on a script without errors. The text is its output, on lines of its own.
    #[error(
        "it ended with {0} on a script that only prints some lines, with print() or else console.log(){1}\n    \
         if it needs other arguments before the file, pass them with --extra-flags"
    )]
    Fails(Exit, String),
    /// The shell has ended well without running the script.
    #[error(
        "it ended with exit code 0, but the lines of the script are not on its standard output{0}\n    \
         it must run the file that it gets as its argument,\n    \
         and not read its program from standard input"
    )]
    Silent(String),
    /// The shell aborts after an uncaught exception.
    #[error(
        "it aborts after an uncaught exception; if it is meant to, 'runner host init' writes a host file that says so"
    )]
    Aborts,
    /// The shell ends well whatever happens.
    #[error(
        "it exits with 0 after {0}, so that every test would pass; it must exit with another code"
    )]
    AlwaysSucceeds(&'static str),
}

impl OpenError {
    /// Whether a probe has found that a program does not run JavaScript at all.
    pub fn is_no_engine(&self) -> bool {
        use ProbeError::{Fails, Hangs, Silent, Start};
        matches!(
            self,
            Self::Host(HostError::Probe {
                source: Start(_) | Hangs(_) | Fails(..) | Silent(_),
                ..
            })
        )
    }
}

/// The reason why the tree's own runner cannot say what it would run.
#[derive(Debug, thiserror::Error)]
pub enum OwnRunnerError {
    /// The tree is neither V8's nor Node's, or lacks its runner.
    #[error(
        "there is nothing to compare with: the tree has neither V8's tools/run-tests.py nor Node's tools/test.py"
    )]
    Missing,
    /// The tree is too old.
    #[error("cannot ask tools/run-tests.py: before V8 9.8 it needs Python 2")]
    Python2,
    /// The runner needs a build.
    #[error("cannot ask {0}: it needs a build; choose one with --outdir")]
    NoBuild(&'static str),
    /// The runner has failed.
    #[error("cannot ask {runner} with python3: {source}")]
    Failed {
        /// The runner, relative to the root.
        runner: &'static str,
        /// The reason.
        source: ListError,
    },
}

/// What is wrong with a `v8_build_config.json`.
#[derive(Debug, thiserror::Error)]
pub enum BuildConfigError {
    /// The file is not a JSON object.
    #[error("is not a JSON object: {0}")]
    Json(#[from] serde_json::Error),
    /// A key is missing.
    #[error("lacks the key '{0}'")]
    Lacks(String),
    /// A key has a value of another type than the one that is named second.
    #[error("the key '{0}' should be {1}")]
    Type(String, &'static str),
    /// A key has the name of a constant.
    #[error("the key '{0}' is a constant of status files as well")]
    Constant(String),
}
