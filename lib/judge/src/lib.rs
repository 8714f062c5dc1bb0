//! Decides whether a test passed, given its process's exit status and output.
//!
//! Each test case carries a [`Judge`](flotilla_messages::Judge): plain data that specifies how to
//! evaluate its output. This crate implements the judges. It performs no I/O and never reads the
//! clock; the caller supplies the output and the contents of the expected file.
//!
//! ```
//! use flotilla_messages::{CapturedStream, Judge, Outcome, ProcessOutput};
//!
//! let by = Judge::FileCheck { fails: None, with_stderr: false };
//! let output = ProcessOutput { stdout: CapturedStream::whole("answer: 42\n"), ..ProcessOutput::default() };
//! let judgement = flotilla_judge::judge(&by, &output, Some(b"// CHECK: answer: {{[0-9]+}}"));
//! assert_eq!(judgement.outcome, Outcome::Pass);
//! ```
//!
//! Use [`judge`] for a single output. Executors use [`OutputJudge`], which also returns subtests and can
//! ask for another run, and then call [`difference`] to
//! diff the output against the expected file. Most judges closely follow the upstream runner of V8,
//! Node or test262, and their modules cite the source.

mod allocations;
mod checks;
mod comparison;
mod crash;
mod difference;
mod error_report;
mod exception;
mod filecheck;
mod golden;
mod google_test;
mod grokdump;
mod identity;
mod judging;
mod lines;
mod masks;
pub mod node;
mod outcome;
mod python_regex;
mod reason;
mod regexes;
mod subtests;
mod template;
mod test262;
mod text;
mod truncation;
pub mod valgrind;

pub use checks::{matches_anything, passes_on_any_error, pattern_problem};
pub use crash::{has_sanitizer_report, is_abort, is_unintended_signal, prefix_error};
pub use difference::difference;
pub use golden::{ReplaceError, replace};
pub use google_test::{
    GoogleTestJson, failed_only_to_report, show_reported_failures, with_google_test,
};
pub use identity::{identify, identify_run};
pub use judging::{OutputJudge, judge, strip_judge_markers};
pub use masks::MessageMasks;
pub use python_regex::{PythonPattern, PythonPatternError};
pub use reason::{
    FailedAttempt, NativeFrame, has_native_stack, test_file_line, test262_message,
    without_scratch_paths,
};
pub use regexes::RegexCache;
pub use subtests::{
    UnexpectedSubtest, WptDriverError, check_driver, first_reason, unexpected_subtests,
};
pub use template::TemplateError;
pub use test262::{HostPatternError, check_error_patterns, shows_cause};
