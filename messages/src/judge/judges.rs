//! The kinds of judges.

use serde::{Deserialize, Serialize};

use super::checks::Checks;
use super::node::NodeJudge;
use super::template::TemplateRules;
use super::test262::{HarnessReport, Negative, Uncaught};
use crate::outcome::Output;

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
    },
    /// Node's tests.
    Node(NodeJudge),
    /// Predictable builds: three runs must print the same hash of their allocations. The executor repeats the test as
    /// [`Judging`](super::Judging) demands.
    Allocations {
        /// Whether each run must print a hash.
        required: bool,
    },
}

impl Judge {
    /// Whether a process counts as crashed.
    pub fn crashed(&self, output: &Output) -> bool {
        match self {
            Self::Node(node) => node.crashed(output),
            _ => output.crashed(),
        }
    }

    /// Whether the output can be judged only if all of it is kept: standard error follows standard output.
    pub fn needs_whole_output(&self) -> bool {
        matches!(
            self,
            Self::Node(NodeJudge {
                template: Some(_),
                ..
            })
        )
    }
}
