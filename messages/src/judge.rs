//! Describes how a test is judged, as data that is sent with the test. The `flotilla-judge` crate
//! implements the judges.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::outcome::Outcome;
use crate::reason::{FailureReason, FailureReasonKind};
use crate::subtests::SubtestExpectation;
use crate::untrusted::with_styles_shown;

/// How a test's output is judged (V8 9.2 to 13.8 `outproc/*.py`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Judge {
    /// Exit code 0 passes (V8 `outproc.base`).
    #[default]
    ExitCode,
    /// Exit code 0 and these codes pass (V8 13.5 `outproc/fuzzer.py`: -1, which is 255).
    ZeroOrExitCodes(Vec<i32>),
    /// The message suite: stdout is compared line by line with a `.out` template, and the exit code
    /// must be non-zero iff `fails`.
    Template {
        /// Whether the test's directory or name marks it as one that must fail.
        fails: bool,
        /// The value of `%(basename)s`.
        basename: String,
        /// Whether the exit code is checked (V8 6 and later).
        exit_code_counts: bool,
        /// What templates can contain, and which output lines are ignored.
        rules: OutputTemplateRules,
    },
    /// webkit and inspector: stdout must equal the expected lines. If it contains `==` lines, only
    /// the blocks between them are compared.
    Lines(LineComparisonRules),
    /// stdout must satisfy the CHECK lines of the expected file, as read by LLVM's FileCheck (V8
    /// 13.7 `outproc/filecheck.py`).
    FileCheck {
        /// Whether the exit code must be non-zero (V8 15.6). `None` if the exit code is ignored.
        fails: Option<bool>,
        /// Whether stderr is checked too, after stdout (V8 15.6).
        with_stderr: bool,
    },
    /// test262: a non-zero exit code or `FAILED!` on stdout fails.
    Exception {
        /// The type of error that the test must throw, from the frontmatter's `negative.type`.
        expected: Option<String>,
        /// Inverts the result: for the `-fail-phase-reverse` half of a FAIL_PHASE_ONLY test, and
        /// for mozilla tests that must fail.
        inverted: bool,
        /// Whether stdout must report that an asynchronous test is complete (V8 11.8).
        must_complete: bool,
    },
    /// The exit code must be 0, and stdout must contain some strings and not others
    /// (promises-aplus).
    Phrases {
        /// Strings that stdout must contain.
        required: Vec<String>,
        /// Strings that stdout must not contain.
        forbidden: Vec<String>,
        /// Inverts the result: the test must fail.
        inverted: bool,
    },
    /// mkgrokdump: stdout must equal the lines of the expected file; builds that are not shipping
    /// builds may print anything.
    GrokDump,
    /// mkgrokdump: stdout must be long enough and contain certain names (V8 11.7). The exit code is
    /// ignored.
    PlausibleGrokDump,
    /// Custom suites: all of these checks must succeed.
    Checks(OutputChecks),
    /// test262 on any engine, by the rules of its INTERPRETING.md.
    Test262 {
        /// The error that a negative test must throw.
        negative: Option<ExpectedError>,
        /// Whether the test must report its completion (`flags: [async]`).
        asynchronous: bool,
        /// How the engine's shell reports an uncaught error.
        uncaught: UncaughtErrorFormat,
        /// Whether the harness reports that it has been evaluated.
        harness: HarnessLoadMarker,
        /// Whether the test passes only if it prints [`END_MARK`].
        marks_end: bool,
    },
    /// The Web Platform Tests: each subtest, and the harness, must have the status that these rules
    /// specify, or pass if no rule applies.
    Subtests(SubtestExpectation),
    /// Node's tests.
    Node(NodeJudge),
    /// Predictable builds: three runs must print the same allocation hash. The executor repeats the
    /// test until `flotilla_judge::OutputJudge` returns a judgement.
    Allocations {
        /// Whether each run must print a hash.
        required: bool,
    },
}

impl Judge {
    /// Returns the rule for classifying crashes. Node's judge ignores this and uses its own.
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

    /// Whether the expected output covers stdout followed by stderr.
    pub fn compares_both_streams(&self) -> bool {
        matches!(self, Self::Node(node) if node.template.is_some())
    }
}

/// An outcome with its explanation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Judgement {
    /// The outcome.
    pub outcome: Outcome,
    /// Why the judge rejected the output; `None` for a plain pass.
    pub why: Option<FailureReason>,
}

impl Judgement {
    /// Whether the test failed because its output was [too long](FailureReasonKind::TooLong).
    pub fn is_too_long(&self) -> bool {
        self.why
            .as_ref()
            .is_some_and(|why| why.kind == FailureReasonKind::TooLong)
    }

    /// The [reason](Self::why) as text, with its location.
    pub fn explanation(&self) -> Option<String> {
        self.why.as_ref().map(FailureReason::to_string)
    }
}

/// How a stream differs from the expected output. Formats as a unified diff.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputDiff {
    /// The stream that differs.
    pub stream: OutputStream,
    /// The file with the expected output, relative to the root.
    pub file: String,
    /// Whether the expected output is in comments or a record. `file` is then the test.
    pub is_inline: bool,
    /// The hunks with their `@@` lines, followed by notes on what was omitted.
    pub hunks: String,
}

impl OutputDiff {
    /// Returns the name of the expected side, for messages.
    pub fn expected_name(&self) -> String {
        if self.is_inline {
            format!("the expected text of {}", self.file)
        } else {
            self.file.clone()
        }
    }

    /// Returns the lines that start with `sign`, without it.
    pub fn lines_with(&self, sign: char) -> impl Iterator<Item = &str> {
        self.hunks
            .lines()
            .filter_map(move |line| line.strip_prefix(sign))
    }

    /// Returns the diff below the title that V8's runner gives it.
    pub fn with_title(&self) -> String {
        format!("Output does not match expectation:\n{self}")
    }
}

impl fmt::Display for OutputDiff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let actual = match self.stream {
            OutputStream::Stdout => "<actual>",
            OutputStream::Stderr => "<actual stderr>",
        };
        write!(
            f,
            "--- {}\n+++ {actual}\n{}",
            with_styles_shown(&self.expected_name()),
            self.hunks
        )
    }
}

/// The maximum size of a diff, in bytes. A longer one is truncated at a line boundary, with a note.
pub const MAX_DIFFERENCE: usize = 16 << 10;

/// The rules of [`Judge::Lines`], which differ between suites and V8 versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineComparisonRules {
    /// Whether expected lines starting with `#` are comments (webkit).
    pub comments: bool,
    /// Whether a non-zero exit code fails the test (not before V8 9).
    pub exit_code_counts: bool,
    /// Whether output lines starting with `WARNING: linker:` are ignored (not before V8 9).
    pub skip_linker_warnings: bool,
    /// Whether output lines starting with `###` are ignored (not before V8 6).
    pub skip_triple_hash_lines: bool,
    /// Whether blank output passes if the exit code is 0 (webkit, V8 10.4).
    pub blank_passes: bool,
    /// Whether the warnings about all unknown flags are ignored, not only about
    /// `--enable-slow-asserts` (V8 15.6).
    pub skip_unknown_flags: bool,
    /// Whether output lines starting with `V8 is running with` are ignored (V8 15.8).
    pub skip_banners: bool,
    /// Whether every block between two `==` lines is compared, not only the first (V8 15.6).
    pub every_block: bool,
}

/// What templates can contain and which output lines are ignored: this differs between V8 versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputTemplateRules {
    /// Whether output lines starting with `WARNING: linker:` are ignored (V8 9).
    pub skip_linker_warnings: bool,
    /// Additional output lines to ignore, matched exactly.
    pub ignored_lines: Vec<String>,
    /// Prefixes of additional output lines to ignore (V8 15.6).
    pub ignored_prefixes: Vec<String>,
    /// Whether `{ADDRESS}` matches an address (V8 11.6).
    pub addresses: bool,
    /// Whether `{NUMBER}` may be negative (V8 13.5).
    pub negative_numbers: bool,
}

/// The checks on an output; a test passes if all of them succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputChecks {
    /// The required exit status.
    pub exit: ExitRule,
    /// Which exit statuses are crashes.
    pub crashes: CrashRule,
    /// The comparison with the expected file, if there is one.
    pub compare: Option<OutputComparison>,
    /// The expected output given in the test's comments.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub inline: InlineExpectedOutput,
    /// Replacements applied to a stream, in order, before it is compared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<OutputReplacement>,
    /// Patterns for standard output.
    pub stdout: OutputPatterns,
    /// Patterns for standard error.
    pub stderr: OutputPatterns,
    /// The type of the uncaught error that must occur as a word on either stream (test262's
    /// `negative.type`).
    pub error: Option<String>,
    /// How a test reports that it was skipped.
    #[serde(default, skip_serializing_if = "SelfSkipRule::is_empty")]
    pub skip: SelfSkipRule,
    /// Whether a test fails if it leaks processes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaks_fail: bool,
    /// The name of the test that GoogleTest must report as passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub google_test: Option<String>,
    /// Set if standard output is TAP, whose test points are subtests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tap: Option<Box<TapRules>>,
    /// Alternative sets of checks. If these checks fail, the test still passes if it satisfies one
    /// of the alternatives.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alternatives: Vec<Self>,
}

/// How a test that prints TAP is judged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TapRules {
    /// What is expected of the subtests.
    pub expected: SubtestExpectation,
    /// The checkout's path, with a trailing separator. It is removed from subtest names, so that
    /// they are the same in every checkout.
    pub root: String,
}

/// The exit status that a test requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitRule {
    /// Exactly this exit code.
    Code(i32),
    /// Any non-zero code, or an abort where that is not considered a crash.
    Failure,
    /// An abort, such as from a failed C assertion.
    Abort,
    /// Any signal or Windows exception.
    Crash,
    /// Any exit status.
    Any,
}

impl Default for ExitRule {
    fn default() -> Self {
        Self::Code(0)
    }
}

/// Which exit statuses are classified as crashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CrashRule {
    /// As in V8's runner: any signal except SIGABRT, or a Windows exception. The output is ignored.
    #[default]
    V8,
    /// Any signal. Also any non-zero exit code, if the output contains a sanitizer report, a failed
    /// C assertion or a Rust panic.
    Strict,
    /// Like [`Self::Strict`], but an abort without such a report is an ordinary failure.
    AbortFails,
}

/// The environment variable for the format and the file of GoogleTest's report.
pub const GTEST_OUTPUT: &str = "GTEST_OUTPUT";
/// The environment variable for UndefinedBehaviorSanitizer's options.
pub const UBSAN_OPTIONS: &str = "UBSAN_OPTIONS";
/// The environment variable for Valgrind's default options.
pub const VALGRIND_OPTS: &str = "VALGRIND_OPTS";

/// Returns the value that the variable `name` needs so that no sanitizer report is missed, or
/// `None` if its `current` value is sufficient. Used for tests whose rule is not
/// [`CrashRule::V8`]. The existing options come last, so they take precedence.
pub fn strict_sanitizer_options(name: &str, current: &str) -> Option<String> {
    // By default, Valgrind exits with the program's code. 134 is how a shell reports an abort.
    if name == VALGRIND_OPTS {
        return Some(format!("--error-exitcode=134 {current}"));
    }
    let mut options = Vec::new();
    // By default, UBSan lets the process continue and exit successfully, so its report would be
    // ignored.
    if name == UBSAN_OPTIONS {
        options.push("halt_on_error=1");
    }
    // A report written to a file is not visible to the judge, so the exit status must reveal it.
    if name.ends_with("SAN_OPTIONS") && current.contains("log_path") {
        options.push("abort_on_error=1");
    }
    if options.is_empty() {
        return None;
    }
    if !current.is_empty() {
        options.push(current);
    }
    Some(options.join(":"))
}

/// One of a process's streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutputStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

impl OutputStream {
    /// The stream's name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stdout => "stdout",
            Self::Stderr => "stderr",
        }
    }
}

/// A comparison with the expected file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputComparison {
    /// The stream to compare.
    pub stream: OutputStream,
    /// How it is compared.
    pub by: ComparisonMethod,
}

/// How a stream is compared with the expected output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ComparisonMethod {
    /// Whitespace at the ends of lines, the kind of line ending, and empty lines at the end are
    /// ignored.
    #[default]
    Lines,
    /// The bytes must match exactly.
    Bytes,
    /// The text has `CHECK` lines, as for LLVM's FileCheck.
    FileCheck,
}

/// Expected output that is given in the test's comments or its record instead of a separate file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InlineExpectedOutput {
    /// The expected stdout, or `None` if it is not checked.
    pub stdout: Option<String>,
    /// The expected stderr, or `None` if it is not checked.
    pub stderr: Option<String>,
    /// How they are compared.
    pub by: ComparisonMethod,
    /// Where the comments are.
    pub origins: Box<CommentLineMap>,
}

/// Maps each expected line of a stream to the line number of its comment in the test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommentLineMap {
    /// The line numbers for stdout.
    pub stdout: Vec<usize>,
    /// The line numbers for stderr.
    pub stderr: Vec<usize>,
}

impl InlineExpectedOutput {
    /// Returns the expected output for this stream.
    pub fn of(&self, stream: OutputStream) -> Option<&str> {
        match stream {
            OutputStream::Stdout => self.stdout.as_deref(),
            OutputStream::Stderr => self.stderr.as_deref(),
        }
    }
}

/// A substitution for output that varies between runs, such as addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputReplacement {
    /// A regular expression, in which `^` and `$` match at line ends.
    pub pattern: String,
    /// The replacement string, in which `$1` or `${name}` refers to a capture group.
    pub with: String,
}

/// Regular expressions that a stream must or must not match, in the syntax of the crate `regex`.
/// They match anywhere in the text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputPatterns {
    /// Every one of these must match.
    pub required: Vec<String>,
    /// Patterns that must not match.
    pub forbidden: Vec<String>,
}

/// How a test reports that it was skipped. Any one of these is sufficient.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfSkipRule {
    /// An exit code that signals a skip, regardless of the output.
    pub exit_code: Option<i32>,
    /// Regular expressions, as in [`OutputPatterns`]. One must match stdout, and the exit status must be
    /// that of a pass. The skip reason is the first capture group, or else the matching line.
    pub stdout: Vec<String>,
    /// Regular expressions for standard error, with the same meaning.
    pub stderr: Vec<String>,
}

impl SelfSkipRule {
    /// Whether there is no way for a test to report a skip.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// `negative` of a test's frontmatter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedError {
    /// The phase in which the error must occur.
    pub phase: ErrorPhase,
    /// The name of the error's constructor.
    pub kind: String,
}

/// The phase in which an error occurs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorPhase {
    /// Parsing the source and checking for early errors.
    Parse,
    /// Resolving modules.
    Resolution,
    /// Running the test.
    #[default]
    Runtime,
}

impl ErrorPhase {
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

impl fmt::Display for ErrorPhase {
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
pub struct UncaughtErrorFormat {
    /// A regular expression that matches an uncaught error. The first match on stderr is used, or
    /// else the first on stdout.
    ///
    /// The `type` group captures the error's type as the shell prints it, and the optional `phase`
    /// group captures the phase. Some shells print certain errors without a type. For those, a
    /// group named after the error can match instead: `SyntaxError` (which implies the parse phase)
    /// or `Test262Error`. If the `rejection` group matches instead, the shell exited because of an
    /// unhandled promise rejection, which the language does not consider an error.
    pub pattern: String,
    /// How to recognize the phase of a SyntaxError if `pattern` does not capture it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phases: Option<PhasePatterns>,
    /// Whether the shell aborts after an uncaught error, in which case an abort is not a crash.
    pub aborts: bool,
    /// The shell's exit code after an unhandled rejection, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejection_exit_code: Option<i32>,
    /// Whether the harness adds [`ERROR_TAG`] to the name of the expected error. An untagged report
    /// then comes from a value that only looks like that error, such as a string.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tagged: bool,
}

/// The prefix that a negative test's harness adds to the `name` of the expected error; see
/// [`UncaughtErrorFormat::tagged`]. A pattern for error names, such as `\w*Error`, still matches the tagged
/// name.
pub const ERROR_TAG: &str = "Tagged_";

/// Regular expressions that identify the phase of a SyntaxError. They are applied to the output
/// starting at the match of [`UncaughtErrorFormat::pattern`], and the first that matches wins. If none does,
/// the phase is unknown, which only fails tests that expect the error at run time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PhasePatterns {
    /// Matches if code was running, for example a stack frame.
    pub runtime: Option<String>,
    /// Matches if modules were being linked.
    pub resolution: Option<String>,
    /// Matches if the error came from the parser, for example a source location.
    pub parse: Option<String>,
}

/// The line that a negative test's harness prints once it has loaded. Without it, the error may
/// have come from the harness.
pub const HARNESS_LOADED: &str = "Test262:HarnessLoaded";

/// The marker printed at the end of a line when a positive test reaches its end. An engine may exit
/// with code 0 before that.
pub const END_MARK: &str = "Test262:End";

/// Whether a test's harness prints [`HARNESS_LOADED`], and how it is loaded. If it prints the line,
/// a negative test requires it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HarnessLoadMarker {
    /// The harness prints nothing.
    Silent,
    /// The harness is a separate script.
    Apart,
    /// The harness and test are concatenated, so the line is also missing if the test fails to
    /// parse.
    Joined,
}

/// How one of Node's tests is judged. Every signal is a crash, SIGABRT too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeJudge {
    /// Whether the test must fail. A crash or a timeout is not inverted.
    pub negative: bool,
    /// How the output is compared with the expected file. If set, the exit code is ignored.
    pub template: Option<NodeOutputTemplate>,
    /// Whether the test fails if V8 reports that it cannot optimize a function (`--check-deopts`).
    pub forbids_deopts: bool,
}

/// The comparison of standard output, followed by standard error, with a `.out` file.
///
/// In its lines `*` matches any text, `%(basename)s` is the name of the test's file and `%%` a `%`.
/// Unlike in V8's templates, a line that starts with `#` is not a comment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeOutputTemplate {
    /// The value of `%(basename)s`.
    pub basename: String,
    /// Whether the test ran in a terminal. If so, control characters, trailing whitespace and
    /// signals are ignored.
    pub terminal: bool,
}
