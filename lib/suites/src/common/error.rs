//! Errors that can occur before any test runs.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::listing::ListCommandError;
use flotilla_messages::suggestion::hint;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{ExitCode, ListOutput, ProcessExit, with_bytes_shown};
use flotilla_options::OptionKey;

use crate::syntax::filter::FilterError;
use crate::syntax::python::Diagnostic;

/// The supported file formats for `--expectations` and `--skip-list`.
const KNOWN_FORMATS: &str = "known formats: a plain list of tests, [[expect]] tables in TOML, V8's status files, QuickJS's \
    test262.conf and test262_errors.txt, JavaScriptCore's config.yaml and expectations.yaml, Boa's test262_config.toml, \
    Hermes' skiplist.json, Deno's config.jsonc\n    \
    help: for any other list, such as one for WPT, omit it and create a new one with --write-expectations";

/// Why a tree cannot be opened as requested. The messages are worded to follow "cannot read the
/// tests: ".
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Two suites have the same name.
    #[error(
        "{option} defines a suite called {name}, and so does {other}\nhelp: rename one of them, or remove the option or its key in runner.toml"
    )]
    SameName {
        /// The name.
        name: String,
        /// The option that defines one of the suites.
        option: &'static str,
        /// The file or directory that defines the other suite.
        other: String,
    },
    /// Two GoogleTest binaries would be suites with the same name.
    #[error(
        "the GoogleTest binaries {} and {} have the same name\nhelp: use one run for each, with its path as an argument",
        .0[0].display(), .0[1].display()
    )]
    SameBinaryName([PathBuf; 2]),
    /// The test root does not exist.
    #[error("there is no directory of test suites at {}", .0.display())]
    NoTestRoot(PathBuf),
    /// The project has a directory `tests` instead of `test`, but nothing describes it.
    #[error(
        "there is no suite to run\nhelp: describe your tests in tests/suite.toml; see 'runner help suites'"
    )]
    UndescribedTests,
    /// No suite has this name.
    #[error("unknown suite '{name}'{}\n    suites here: {}", suite_hint(.name, .nearest.as_deref()), .known.join(" "))]
    UnknownSuite {
        /// The name as typed.
        name: String,
        /// The most similar suite or group name.
        nearest: Option<String>,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// The tree is a version of V8 whose rules are not implemented.
    #[error("V8 before 5.0 is not supported")]
    V8TooOld,
    /// The preparser suite's tests cannot be generated.
    #[error("python3 cannot generate its tests: {0}")]
    Templates(#[source] ListError),
    /// The directory exists, but it is not a known suite.
    #[error("unsupported suite '{name}': add a suite.toml to its directory to describe how to run its tests\n    suites here: {}", .known.join(" "))]
    UnsupportedSuite {
        /// The name as typed.
        name: String,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// No suite was selected, or the tree has no suites.
    #[error("no suite selected{}{}", lines(.why), suites_or_advice(.known))]
    NoSuites {
        /// The suites that were skipped, each with the reason.
        why: Vec<String>,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// A TESTS pattern matches no test in any suite.
    #[error("no test matches '{pattern}'\n    suites here: {}", .known.join(" "))]
    NoMatch {
        /// The pattern as typed.
        pattern: String,
        /// The suites of the tree.
        known: Vec<String>,
    },
    /// A `--filter` expression is invalid.
    #[error("cannot use --filter: {0}")]
    Filter(#[from] FilterError),
    /// `--exclude` and `--filter` remove all selected tests.
    #[error("no tests left: {why}{}", lines(.hints))]
    NothingLeft {
        /// What removed the last remaining tests.
        why: String,
        /// Suggestions for the user.
        hints: Vec<String>,
    },
    /// No suite of the project can use an option on the command line.
    #[error(
        "no suite of this project can use --{key}: {reason}\nhelp: leave it out, or change suite.toml"
    )]
    UnusableOption {
        /// The option's key.
        key: String,
        /// What the suites lack.
        reason: &'static str,
    },
    /// A setting selects a build directory, but a lower-precedence setting specifies a program
    /// outside it.
    #[error(
        "{build} would not be tested, because {program} is outside it\nhelp: name that build's program with --{key}, or with `{key}` in a profile"
    )]
    OverriddenBuild {
        /// The setting that selects the build, with its origin.
        build: String,
        /// The setting that specifies the program, with its origin.
        program: String,
        /// The key of the program's setting.
        key: OptionKey,
    },
    /// A configured program was redirected into the selected build directory, but does not exist
    /// there.
    #[error(
        "{} does not exist; it takes the place of {program}, because of {build}\nhelp: build it, or name another with --{key}",
        .path.display()
    )]
    NoMovedProgram {
        /// The path that was tried.
        path: PathBuf,
        /// The setting that selects the build, with its origin.
        build: String,
        /// The setting that specifies the program, with its origin.
        program: String,
        /// The key of the program's setting.
        key: OptionKey,
    },
    /// Two configured programs were redirected to the same file in the selected build directory.
    #[error(
        "{} would take the place of both {} and {}, because of {build}\nhelp: name that build's programs in a profile",
        .path.display(), .programs[0], .programs[1]
    )]
    SameMovedProgram {
        /// The file.
        path: PathBuf,
        /// The setting that selects the build, with its origin.
        build: String,
        /// The settings that specify the programs, with their origins.
        programs: [String; 2],
    },
    /// No variant or alias has this name.
    #[error(
        "unknown variant '{name}'{}\n    variants: {}\n    aliases: {}{}",
        hint(.nearest.as_deref()), .variants.join(" "), .aliases.join(" "), lines(.warnings)
    )]
    UnknownVariant {
        /// The name as typed.
        name: String,
        /// The most similar variant or alias name.
        nearest: Option<String>,
        /// The variants of the tree.
        variants: Vec<String>,
        /// The aliases of the tree.
        aliases: Vec<String>,
        /// Reasons why the list of variants may be incomplete.
        warnings: Box<[String]>,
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
    /// A file passed to an option cannot be read.
    #[error("{option}: cannot read {}: {source}", .path.display())]
    OptionFile {
        /// The option, such as `--expectations`.
        option: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The build does not match an option.
    #[error("{setting} does not match the build: {reason}")]
    BuildMismatch {
        /// The value of `arch` or `mode`, with its origin.
        setting: String,
        /// The build's actual value, and the file that specifies it.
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
    /// The tables of a tree newer than V8 13.8 do not specify which variants or suites to run.
    #[error("cannot tell which tests to run from the checkout's tables{}", lines(.0))]
    TablesNotUnderstood(Vec<String>),
    /// The build's configuration is invalid.
    #[error("the build configuration {}: {source}", .file.display())]
    BuildConfig {
        /// The configuration file.
        file: PathBuf,
        /// The problem, with the key.
        source: BuildConfigError,
    },
    /// A build exists, but contains none of the programs that the tests need.
    #[error(
        "none of the programs that the tests need has been built, such as {program}\nhelp: run `{command}`"
    )]
    NothingBuilt {
        /// The path of the first missing program.
        program: String,
        /// The command that builds the missing programs.
        command: String,
    },
    /// The GoogleTest binary at this path is not built.
    #[error("the GoogleTest binary {} does not exist\nhelp: build it first", .0.display())]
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
    /// No build has the requested architecture and mode, or several builds exist and none was
    /// chosen.
    #[error("{reason} in {}{}", .outdir.display(), builds(.found))]
    NoUniqueBuild {
        /// The problem.
        reason: String,
        /// The directory that contains the builds.
        outdir: PathBuf,
        /// The builds that exist, such as `x64.release`.
        found: Vec<String>,
    },
    /// A Node.js checkout has no `node` binary.
    #[error("there is no node binary: looked for {}\n    build it with make, or specify one with --shell", .tried.join(", "))]
    NoNode {
        /// The paths that were tried, relative to the root.
        tried: Vec<String>,
    },
    /// All selected suites were rejected.
    #[error("{}", .0.join("\n    "))]
    Refused(Vec<String>),
    /// A test262 checkout is missing its harness.
    #[error("{} looks like test262, but has no harness/assert.js: tests cannot run without the harness", .0.display())]
    NoHarness(PathBuf),
    /// The directory is not a checkout of the Web Platform Tests. The command fetches them.
    #[error("there is no checkout of WPT in {dir}, which lacks resources/testharness.js\nhelp: fetch it with:\n  {}", .1, dir = .0.display())]
    NoWpt(PathBuf, String),
    /// The directory is not a test262 checkout.
    #[error(
        "there is no checkout of test262 in {}{}\nhelp: {}",
        .dir.display(),
        if *.is_submodule { ", which is a submodule" } else { "" },
        .command.as_ref().map_or("pass --fetch".into(), |command| format!("fetch it with:\n  {command}"))
    )]
    NoTest262 {
        /// The directory, relative to the root.
        dir: PathBuf,
        /// Whether the directory is listed in `.gitmodules`.
        is_submodule: bool,
        /// The shell command that fetches the checkout, to be run in the root, unless `--fetch`
        /// can.
        command: Option<String>,
    },
    /// A plain list has conflict markers, or lines that contradict each other.
    #[error("{0}")]
    ListConflict(#[source] Diagnostic),
    /// An expectations file or skip list may be in an unsupported format.
    #[error("{0}\n    {KNOWN_FORMATS}")]
    Format(#[source] Diagnostic),
    /// The host that describes the engine's shell cannot be determined or used.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A file or directory cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Returns a suggestion for an unknown suite name: a similar suite, or a pattern for tests with
/// that name.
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

fn suites_or_advice(known: &[String]) -> String {
    if known.is_empty() {
        "\nhelp: describe your tests in test/suite.toml; see 'runner help suites'".into()
    } else {
        format!("\n    suites here: {}", known.join(" "))
    }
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

    /// Returns the exit code for this error: 2 if the request is at fault, or 5 if the tree needs
    /// to be fixed or lacks what was requested (as in V8's runner).
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::UnknownSuite { .. }
            | Self::UnsupportedSuite { .. }
            | Self::NoSuites { .. }
            | Self::NoMatch { .. }
            | Self::Filter(_)
            | Self::NothingLeft { .. }
            | Self::UnusableOption { .. }
            | Self::OverriddenBuild { .. }
            | Self::Host(
                HostError::NoWarmSupport(_)
                | HostError::Unknown { .. }
                | HostError::Read { .. }
                | HostError::Content { .. },
            )
            | Self::SeveralBuilds { .. }
            | Self::SameName { .. }
            | Self::SameBinaryName(_)
            | Self::SameMovedProgram { .. }
            | Self::OptionFile { .. }
            | Self::Option { .. } => ExitCode::Usage,
            Self::NoTestRoot(_)
            | Self::UndescribedTests
            | Self::NoMovedProgram { .. }
            | Self::UnknownVariant { .. }
            | Self::BuildMismatch { .. }
            | Self::List { .. }
            | Self::ListCommand { .. }
            | Self::Suite { .. }
            | Self::V8TooOld
            | Self::Templates(_)
            | Self::Syntax(_)
            | Self::Table { .. }
            | Self::TablesNotUnderstood(_)
            | Self::BuildConfig { .. }
            | Self::NothingBuilt { .. }
            | Self::NoBinary(_)
            | Self::NoBuild { .. }
            | Self::NoNode { .. }
            | Self::Refused(_)
            | Self::NoHarness(_)
            | Self::NoWpt(..)
            | Self::NoTest262 { .. }
            | Self::Format(_)
            | Self::ListConflict(_)
            | Self::Host(HostError::Probe { .. })
            | Self::NoUniqueBuild { .. }
            | Self::Read(_) => ExitCode::Broken,
        }
    }
}

/// A shell that the selected suites need cannot run. The messages are worded to follow "cannot run
/// the tests: ".
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The tree has an upstream runner, but no build.
    #[error(
        "there is no build in {}: d8 is missing, or its v8_build_config.json (also searched its \
         directory build, out/*/ and out.gn/*/)\n    build d8, choose a build with --outdir, or run \
         the tests on another engine\n    with --shell (--shell builtin: the built-in one)",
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
    /// Returns a function that attaches `path` to an I/O error.
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self {
            path: path.into(),
            source,
        }
    }
}

/// Why a program's tests could not be listed. The messages are worded to follow "cannot list the
/// tests of PATH: ".
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    /// The selected tests cannot be passed to the command.
    #[error("cannot write the selection to a temporary file: {0}")]
    SelectionFile(#[source] io::Error),
    /// The command printed more than this number of lines.
    #[error("it printed more than {0} lines")]
    TooManyLines(usize),
    /// No name can contain a NUL byte.
    #[error("it printed NUL bytes, as in UTF-16; print UTF-8")]
    NulByte,
    /// The temporary file for a listing cannot be created or read.
    #[error("cannot use a temporary file for its listing: {0}")]
    JsonFile(#[source] io::Error),
    /// The program could not be spawned.
    #[error("{0}")]
    Start(#[source] ListCommandError),
    /// The program failed.
    #[error("it {}{printed}", .exit.verb_phrase())]
    Failed {
        /// The program's exit status.
        exit: ProcessExit,
        /// The program's output, on separate lines.
        printed: String,
    },
    /// The program timed out.
    #[error("it did not finish {limit}{printed}")]
    TimedOut {
        /// A description of the timeout and its option: `within 60 s (list-timeout in
        /// runner.toml)`.
        limit: String,
        /// The program's output, on separate lines.
        printed: String,
    },
    /// The program printed more than any plausible list of tests.
    #[error("it printed more than {mebibytes} MiB{printed}")]
    TooLong {
        /// The limit.
        mebibytes: usize,
        /// The beginning of the program's output, on separate lines.
        printed: String,
    },
    /// The program exited successfully without finishing its listing.
    #[error("its listing is incomplete")]
    Incomplete,
    /// A name contains bytes that are not UTF-8.
    #[error("the name {0} is not UTF-8")]
    NotText(String),
    /// A test record is invalid.
    #[error("line {line} of its output: {}", untrusted_text(message, LONG))]
    Record {
        /// The 1-based line number.
        line: usize,
        /// What is wrong with it.
        message: String,
    },
    /// The program listed no tests.
    #[error("it lists no tests{0}")]
    Nothing(String),
    /// A script exited without printing its result.
    #[error("it exited without printing a result")]
    Silent,
    /// A script's result cannot be parsed.
    #[error("its output cannot be parsed: {0}")]
    Json(#[source] serde_json::Error),
    /// The number of tests that the program listed differs from the total that it reported.
    #[error("it lists {named} tests, but reports a total of {stated}")]
    Miscounted {
        /// The number of tests listed.
        named: usize,
        /// The reported total, or "none" if there was none.
        stated: String,
    },
}

impl ListError {
    /// Returns the error for a command that printed too much, timed out or failed, or `None` if it
    /// succeeded.
    ///
    /// `max_output` is the output limit in bytes. `printed` formats the part of the output that the
    /// error shows.
    pub(crate) fn from_output(
        output: &ListOutput,
        max_output: usize,
        timeout_description: &str,
        printed: fn(&ListOutput) -> String,
    ) -> Option<Self> {
        if output.too_long {
            Some(Self::TooLong {
                mebibytes: max_output >> 20,
                printed: printed(output),
            })
        } else if output.timed_out {
            Some(Self::TimedOut {
                limit: timeout_description.to_owned(),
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

/// Why no host is available. The messages are worded to follow "cannot run test262: ".
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The host with this name cannot run tests warm.
    #[error(
        "cannot use --warm: the host {0} has no [warm] section\nhelp: choose another with --host; bun, d8, deno, jsc, node, quickjs-warm, rhino and sm have one, and the built-in shell needs none"
    )]
    NoWarmSupport(String),
    /// Probing the shell did not produce a host.
    #[error("cannot run test262 on {shell}: {source}")]
    Probe {
        /// The shell, relative to the root.
        shell: String,
        /// Why the probe failed.
        source: ProbeError,
    },
    /// The name is neither a known host kind nor a file.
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

/// Why probing found no way to run tests on a shell. The messages are worded to follow "cannot run
/// test262 on SHELL: ".
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The shell hangs on one of the checks.
    #[error("it hangs on this script: {script}")]
    HangsOn {
        /// The source of the check.
        script: &'static str,
    },
    /// The shell crashes on a script.
    #[error(
        "it crashes on this script: {script}{}\n    Debug: {debug_command}",
        quoted_lines(printed)
    )]
    CrashesOn {
        /// The source of the script.
        script: &'static str,
        /// The first lines of its output.
        printed: Vec<String>,
        /// The shell command that runs the script in a debugger.
        debug_command: String,
    },
    /// The shell crashes on the simplest script, probably at start-up.
    #[error("it {} on a script that only prints some lines{}\n    Debug: {debug_command}", exit.verb_phrase(), quoted_lines(printed))]
    Crashes {
        /// How it ended.
        exit: ProcessExit,
        /// The first lines of its output.
        printed: Vec<String>,
        /// The shell command that runs such a script in a debugger.
        debug_command: String,
    },
    /// The built-in shell is not probed.
    #[error("it is not an external program; specify one, as in --shell ./myjs")]
    Builtin,
    /// The scripts cannot be written.
    #[error("cannot write the scripts that probe it: {0}")]
    Files(#[from] io::Error),
    /// The shell could not be spawned.
    #[error(transparent)]
    Start(#[from] ListError),
    /// The shell did not exit within this many seconds.
    #[error("it hangs: a script that only prints some lines did not finish within {0} s")]
    Hangs(u64),
    /// The shell failed on a valid script, and printed these lines.
    #[error(
        "it {} on a script that detects features, and prints them with print() or else console.log(){}\n    \
         if it needs other arguments before the file, pass them with --extra-flags;\n    \
         otherwise write a host.toml (see 'runner host show'), which 'runner init' then uses", .0.verb_phrase(), quoted_lines(.1)
    )]
    Fails(ProcessExit, Vec<String>),
    /// The shell exited successfully without running the script, and printed these lines.
    #[error(
        "it exited with code 0, but the lines of the script are not on its standard output{}\n    \
         it must run the file that it gets as its argument,\n    \
         and not read its program from standard input", quoted_lines(.0)
    )]
    Silent(Vec<String>),
    /// The shell ran the script, but decorated its lines or sent them to standard error.
    #[error(
        "it ran the script, but print() did not write plain lines to standard output{}\n    \
         change that, or pass --shell a wrapper script that corrects the output;\n    \
         the book has an example, in docs/reference/hosts.md", quoted_lines(.0)
    )]
    Unreadable(Vec<String>),
    /// The shell aborts after an uncaught exception.
    #[error(
        "it aborts after an uncaught exception; if that is intended, 'runner host init' writes a host file that allows it"
    )]
    Aborts,
    /// The shell fails a basic check with the user's host.
    #[error(
        "with {host}, it fails the check '{check}': {problem}\n    \
         fix that file, remove it to have the engine probed, or pass another --shell"
    )]
    WrongHost {
        /// The host's file.
        host: String,
        /// The check's title.
        check: &'static str,
        /// What happened.
        problem: String,
    },
    /// The shell always exits successfully.
    #[error("it exits with 0 after {0}, so every test would pass; it must exit with another code")]
    AlwaysSucceeds(&'static str),
}

/// Formats a program's output below the line of a message.
fn quoted_lines(lines: &[String]) -> String {
    lines.iter().map(|line| format!("\n    | {line}")).collect()
}

impl OpenError {
    /// Whether a probe found that the program does not run JavaScript at all.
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

/// Why the upstream runner cannot be queried for the tests that it would run.
#[derive(Debug, thiserror::Error)]
pub enum UpstreamRunnerError {
    /// The tree is neither a V8 nor a Node checkout, or its runner is missing.
    #[error(
        "there is nothing to compare with: the checkout has neither V8's tools/run-tests.py nor Node's tools/test.py"
    )]
    Missing,
    /// The tree is too old.
    #[error("cannot query tools/run-tests.py: before V8 9.8 it needs Python 2")]
    Python2,
    /// The runner needs a build.
    #[error("cannot query {0}: it needs a build\nhelp: choose one with --outdir")]
    NoBuild(&'static str),
    /// The runner failed.
    #[error("cannot query {runner} with python3: {source}")]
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
    /// A key's value has the wrong type. Contains the key and the expected type.
    #[error("the key '{0}' should be {1}")]
    Type(String, &'static str),
    /// A key has the same name as a status file constant.
    #[error("the key '{0}' is a constant of status files as well")]
    Constant(String),
}
