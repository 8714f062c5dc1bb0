//! How a test is to be judged, as data that travels with the test. The crate `flotilla-judge` applies it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::outcome::Outcome;
use crate::subtests::SubtestExpectation;

/// How a test's output is judged (V8 9.2 to 13.8 `outproc/*.py`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Judge {
    /// Exit code 0 passes (V8 `outproc.base`).
    ExitCode,
    /// Exit code 0 and these codes pass (V8 13.5 `outproc/fuzzer.py`: -1, which is 255).
    ExitCodes(Vec<i32>),
    /// The message suite: stdout is compared line by line with a `.out` template, and the exit code must be non-zero
    /// iff `fails`.
    Template {
        /// Whether the test's directory or name marks it as one that must fail.
        fails: bool,
        /// The value of `%(basename)s`.
        basename: String,
        /// Whether the exit code counts (not before V8 6).
        exit_code_counts: bool,
        /// What templates can contain, and which output lines are ignored.
        rules: TemplateRules,
    },
    /// webkit and inspector: stdout must equal the expected lines. If it has `==` lines, only blocks between them count.
    Lines {
        /// Whether expected lines starting with `#` are comments (webkit).
        comments: bool,
        /// Whether a non-zero exit code fails the test (not before V8 9).
        exit_code_counts: bool,
        /// Whether output lines starting with `WARNING: linker:` are ignored (not before V8 9).
        skip_linker_warnings: bool,
        /// Whether output lines starting with `###` are ignored (not before V8 6).
        skip_hashes: bool,
        /// Whether blank output passes if the exit code is 0 (webkit, V8 10.4).
        blank_passes: bool,
        /// Whether the warnings about all unknown flags are ignored, not only about `--enable-slow-asserts` (V8 15.6).
        skip_unknown_flags: bool,
        /// Whether every block between two `==` lines is compared, not only the first (V8 15.6).
        every_block: bool,
    },
    /// stdout must satisfy the CHECK lines of the expected file, as read by LLVM's FileCheck (V8 13.7
    /// `outproc/filecheck.py`).
    FileCheck {
        /// Whether the exit code must be other than 0 (V8 15.6); `None` if the exit code does not count.
        fails: Option<bool>,
        /// Whether stderr is checked too, after stdout (V8 15.6).
        with_stderr: bool,
    },
    /// test262: a non-zero exit code or `FAILED!` on stdout fails.
    Exception {
        /// The type of the error the test must end with, from the frontmatter's `negative.type`.
        expected: Option<String>,
        /// Inverts the result: for the `-fail-phase-reverse` half of a FAIL_PHASE_ONLY test, and for mozilla tests
        /// that must fail.
        negative: bool,
        /// Whether stdout must report that an asynchronous test is complete (V8 11.8).
        must_complete: bool,
    },
    /// The exit code must be 0, and stdout must contain some texts and not others (promises-aplus).
    Phrases {
        /// Texts that stdout must contain.
        required: Vec<String>,
        /// Texts that stdout must not contain.
        forbidden: Vec<String>,
        /// Inverts the result: the test must fail.
        negative: bool,
    },
    /// mkgrokdump: stdout must equal the lines of the expected file; builds that are not shipping builds may print
    /// anything.
    GrokDump,
    /// mkgrokdump: stdout must be long enough and contain some names (V8 11.7); the exit code does not count.
    PlausibleGrokDump,
    /// Custom suites: all of these checks must succeed.
    Checks(Checks),
    /// test262 on any engine, by the rules of its INTERPRETING.md.
    Test262 {
        /// The error that must end the test, if it is a negative one.
        negative: Option<Negative>,
        /// Whether the test must report its completion (`flags: [async]`).
        asynchronous: bool,
        /// How the engine's shell reports an uncaught error.
        uncaught: Uncaught,
        /// Whether the harness reports that it has been evaluated.
        harness: HarnessReport,
        /// Whether the test passes only if it prints [`END_MARK`].
        marks_end: bool,
    },
    /// The Web Platform Tests: each subtest, and the harness, must end as these rules say, or else pass.
    Subtests(SubtestExpectation),
    /// Node's tests.
    Node(NodeJudge),
    /// Predictable builds: three runs must print the same hash of their allocations. The executor repeats the test as
    /// `flotilla_judge::Judging` demands.
    Allocations {
        /// Whether each run must print a hash.
        required: bool,
    },
}

impl Judge {
    /// Returns which ends are crashes. Node's judge has a rule of its own instead.
    pub fn crash_rule(&self) -> CrashRule {
        match self {
            Self::Checks(checks) => checks.crashes,
            Self::Test262 { uncaught, .. } if uncaught.aborts => CrashRule::AbortFails,
            Self::Test262 { .. } | Self::Subtests(_) => CrashRule::Strict,
            _ => CrashRule::V8,
        }
    }

    /// Returns what is expected of the subtests, if the test has any.
    pub fn subtests(&self) -> Option<&SubtestExpectation> {
        match self {
            Self::Subtests(expected) => Some(expected),
            Self::Checks(checks) => checks.tap.as_ref().map(|tap| &tap.expected),
            _ => None,
        }
    }

    /// Whether the output can be judged only if all of it is kept.
    pub fn needs_whole_output(&self) -> bool {
        match self {
            // Standard error follows standard output.
            Self::Node(node) => node.template.is_some(),
            Self::Checks(checks) => checks.compares_whole_text() || !checks.alternatives.is_empty(),
            _ => false,
        }
    }
}

/// An outcome with its explanation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Judgement {
    /// The outcome.
    pub outcome: Outcome,
    /// Why the judge rejected the output, as text for users; `None` for a plain pass.
    pub why: Option<String>,
}

/// What a difference has in place of an expected file, before the test's own file, if comments give the expected text.
pub const COMMENTS_OF: &str = "the comments of ";

/// The maximum size in bytes of the difference between an output and its expected file. A longer one is cut at the end
/// of a line, and says so.
pub const MAX_DIFFERENCE: usize = 16 << 10;

/// What templates can contain and which output lines are ignored: this differs between V8 versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemplateRules {
    /// Whether output lines starting with `WARNING: linker:` are ignored (V8 9).
    pub skip_linker_warnings: bool,
    /// Further output lines that are ignored, compared as a whole.
    pub ignored_lines: Vec<String>,
    /// Further output lines that are ignored, by their beginning (V8 15.6).
    pub ignored_prefixes: Vec<String>,
    /// Whether `{ADDRESS}` matches an address (V8 11.6).
    pub addresses: bool,
    /// Whether `{NUMBER}` may be negative (V8 13.5).
    pub negative_numbers: bool,
}

/// The checks on an output; a test passes if all of them succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checks {
    /// How the process must end.
    pub exit: ExitRule,
    /// Which ends are crashes.
    pub crashes: CrashRule,
    /// Whether an outcome other than PASS is expected. An exit code that may be a wrapper's word for a signal is then
    /// taken for a crash, since the known failure would hide one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_known_failure: bool,
    /// The comparison with the expected file, if there is one.
    pub compare: Option<Compare>,
    /// What the comments of the test say that it prints.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub inline: InlineOutput,
    /// What is replaced in a stream before it is compared, in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<Replacement>,
    /// Patterns for standard output.
    pub stdout: Patterns,
    /// Patterns for standard error.
    pub stderr: Patterns,
    /// The type of the uncaught error that must occur as a word on either stream (test262's `negative.type`).
    pub error: Option<String>,
    /// How a test reports that it was skipped.
    #[serde(default, skip_serializing_if = "SkipRule::is_empty")]
    pub skip: SkipRule,
    /// Whether a test fails that leaves processes behind.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaks_fail: bool,
    /// The name of the test that GoogleTest must report as passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub google_test: Option<String>,
    /// Set if standard output is TAP, whose test points are subtests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tap: Option<Box<Tap>>,
    /// Further sets of checks. If these checks fail, the test still passes if it meets one of those.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alternatives: Vec<Self>,
}

/// How a test that prints TAP is judged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tap {
    /// What is expected of the subtests.
    pub expected: SubtestExpectation,
    /// The root with a separator at its end. It is removed from names, so that they are the same in every checkout.
    pub root: String,
}

impl Checks {
    /// Whether a stream is compared as a whole, and cannot be compared line by line while it goes by.
    pub fn compares_whole_text(&self) -> bool {
        !self.replacements.is_empty()
            || self.compare.is_some_and(|it| it.by == CompareBy::FileCheck)
    }
}

/// How a process must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitRule {
    /// With this exit code.
    Code(i32),
    /// With any code except 0, or by an abort where that is no crash.
    Failure,
    /// By an abort, as a failed assertion of C causes.
    Abort,
    /// By any signal or exception.
    Crash,
    /// In any way.
    Any,
}

impl Default for ExitRule {
    fn default() -> Self {
        Self::Code(0)
    }
}

/// Which ends of a process are crashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CrashRule {
    /// As in V8's runner: any signal but SIGABRT. The output does not count.
    #[default]
    V8,
    /// Any signal. Also any exit code but 0, if the output has the report of a sanitizer, of a failed assertion of C, or
    /// of a panic of Rust.
    Strict,
    /// As [`Self::Strict`], but an abort without such a report is how the engine fails.
    AbortFails,
}

/// The variable with the options of UndefinedBehaviorSanitizer.
pub const UBSAN_OPTIONS: &str = "UBSAN_OPTIONS";

/// Returns the value that a variable needs so that no report of a sanitizer is missed, if that is not its `own` value.
/// This is for tests whose rule is not [`CrashRule::V8`]. The own options come last, and so win.
pub fn strict_sanitizer_options(name: &str, own: &str) -> Option<String> {
    let mut options = Vec::new();
    // By default, this sanitizer lets a process go on and end well, and then its report would not count.
    if name == UBSAN_OPTIONS {
        options.push("halt_on_error=1");
    }
    // A report that goes to a file is not seen, so the way in which the process ends must show it.
    if name.ends_with("SAN_OPTIONS") && own.contains("log_path") {
        options.push("abort_on_error=1");
    }
    if options.is_empty() {
        return None;
    }
    if !own.is_empty() {
        options.push(own);
    }
    Some(options.join(":"))
}

/// One of a process's streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

impl Stream {
    /// The name by which messages call the stream.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stdout => "stdout",
            Self::Stderr => "stderr",
        }
    }
}

/// A comparison with the expected file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// The stream to compare.
    pub stream: Stream,
    /// How it is compared.
    pub by: CompareBy,
}

/// How a stream is compared with an expected text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareBy {
    /// Whitespace at the ends of lines, the kind of line ending, and empty lines at the end are ignored.
    #[default]
    Lines,
    /// Each byte counts.
    Bytes,
    /// The text has `CHECK` lines, as for LLVM's FileCheck.
    FileCheck,
}

/// The expected texts of a test that has no file for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InlineOutput {
    /// The text of standard output; `None` if any will do.
    pub stdout: Option<String>,
    /// The text of standard error; `None` if any will do.
    pub stderr: Option<String>,
    /// How they are compared.
    pub by: CompareBy,
    /// Where the comments are.
    pub origins: Box<CommentLines>,
}

/// For each expected line of a stream, the line of the test that has its comment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommentLines {
    /// Those of standard output.
    pub stdout: Vec<usize>,
    /// Those of standard error.
    pub stderr: Vec<usize>,
}

impl InlineOutput {
    /// Returns the text of this stream.
    pub fn of(&self, stream: Stream) -> Option<&str> {
        match stream {
            Stream::Stdout => self.stdout.as_deref(),
            Stream::Stderr => self.stderr.as_deref(),
        }
    }
}

/// Replaces what differs from run to run in an output, such as addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// A regular expression, in which `^` and `$` match at line ends.
    pub pattern: String,
    /// The text for each match, in which `$1` or `${name}` stands for a group.
    pub with: String,
}

/// Regular expressions that a stream must or must not match, in the syntax of the crate `regex`. They match anywhere
/// in the text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Patterns {
    /// Every one of these must match.
    pub required: Vec<String>,
    /// Patterns that must not match.
    pub forbidden: Vec<String>,
}

/// How a test reports that it was skipped. Each sign is enough.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkipRule {
    /// The exit code that means it, whatever else the test does.
    pub exit_code: Option<i32>,
    /// Regular expressions, as in [`Patterns`]. One of them must match standard output, and the
    /// process must end as for a pass. The first group of the expression is the reason, or else the line of the match.
    pub stdout: Vec<String>,
    /// Regular expressions for standard error, with the same meaning.
    pub stderr: Vec<String>,
}

impl SkipRule {
    /// Whether a test has no way to report it.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// `negative` of a test's frontmatter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Negative {
    /// The phase in which the error must occur.
    pub phase: Phase,
    /// The name of the error's constructor.
    pub kind: String,
}

/// The phase in which an error occurs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Parsing the source and checking for early errors.
    Parse,
    /// Resolving modules.
    Resolution,
    /// Running the test.
    Runtime,
}

impl Phase {
    /// The phase with this name; `early` was the name of parse until 2018.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "parse" | "early" => Some(Self::Parse),
            "resolution" => Some(Self::Resolution),
            "runtime" => Some(Self::Runtime),
            _ => None,
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Parse => "parse",
            Self::Resolution => "resolution",
            Self::Runtime => "runtime",
        })
    }
}

/// How an engine's shell reports an uncaught error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncaught {
    /// A regular expression whose group `type` is the error's type as the shell prints it; its group `phase`, if it has
    /// one, is the phase's name. Some shells do not name some errors: if a group named after an error matches instead
    /// (`SyntaxError`, then of the phase parse, or `Test262Error`), it is that error. If the group `rejection`
    /// matches instead, the shell ended because of an unhandled promise rejection, which is not an error of the
    /// language. The first match on stderr counts, otherwise the first on stdout.
    pub pattern: String,
    /// How the phase of a SyntaxError is recognized if the pattern does not tell it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phases: Option<PhaseSigns>,
    /// Whether the shell aborts after such an error, so that an abort is no crash.
    pub aborts: bool,
    /// Whether the harness has added [`ERROR_TAG`] to the name of the expected error. A report without it is then of a value
    /// that only reads like that error, such as a string.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tagged: bool,
}

/// What the harness of a negative test puts before the `name` of the error that it expects; see [`Uncaught::tagged`].
/// A pattern for names of errors, such as `\w*Error`, matches the longer name too.
pub const ERROR_TAG: &str = "Sealed_";

/// Regular expressions for the report of a SyntaxError, from the match of [`Uncaught::pattern`] on. The first that matches
/// counts. If none does, the phase is unknown. That fails a test which expects the error at run time, and no other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PhaseSigns {
    /// Matches if code was running, for example a stack frame.
    pub runtime: Option<String>,
    /// Matches if modules were being linked.
    pub resolution: Option<String>,
    /// Matches if the error came from the parser, for example a place in the source.
    pub parse: Option<String>,
}

/// What a harness prints when all of it has been evaluated, before a negative test: without that line, the error may be
/// the harness's own.
pub const HARNESS_LOADED: &str = "Test262:HarnessLoaded";

/// What is printed, at the end of a line, when a positive test has reached its end. An engine may exit with 0 before.
pub const END_MARK: &str = "Test262:End";

/// Whether a test's harness prints [`HARNESS_LOADED`], and where it is. If it does, a negative test needs that line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HarnessReport {
    /// The harness prints nothing.
    Silent,
    /// The harness is a script of its own.
    Apart,
    /// The harness is one script with the test, so the line is also missing if the test does not parse.
    Joined,
}

/// How one of Node's tests is judged. Every signal is a crash, SIGABRT too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeJudge {
    /// Whether the test must fail. A crash or a timeout is not inverted.
    pub negative: bool,
    /// How the output is compared with the expected file, if it is. The exit code then does not count.
    pub template: Option<NodeTemplate>,
    /// Whether the test fails if V8 reports that it cannot optimize a function (`--check-deopts`).
    pub forbids_deopts: bool,
}

/// The comparison of standard output, followed by standard error, with a `.out` file.
///
/// In its lines `*` matches any text, `%(basename)s` is the name of the test's file and `%%` a `%`. It has no comments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTemplate {
    /// The value of `%(basename)s`.
    pub basename: String,
    /// Whether the test ran in a terminal. Control characters and trailing blanks then do not count, nor do signals.
    pub terminal: bool,
}
