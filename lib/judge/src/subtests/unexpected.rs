//! The unexpected results of a file with subtests, as reports list them.

use std::fmt;

use flotilla_messages::subtests::{HARNESS_WORD, MISSING_WORD};
use flotilla_messages::untrusted::plain_message;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{
    FailureReason, Outcome, SourceLine, SubtestResults, SubtestStatus, TestCase,
};

/// An unexpected result, or a listed subtest that is missing. Formats as one line:
/// `"a name" is FAIL: a message`.
#[derive(Debug)]
pub struct UnexpectedSubtest<'a> {
    /// The name as written in expectation lists, or the keyword for the harness.
    pub label: String,
    /// The subtest's status, or `None` if it is missing.
    pub status: Option<SubtestStatus>,
    /// The test's failure message, which may be empty, or a fixed phrase for a subtest that passes
    /// unexpectedly or is missing.
    pub message: &'a str,
    /// The line of the test's file, if it is known.
    pub line: Option<usize>,
}

impl UnexpectedSubtest<'_> {
    /// Returns the status as shown in reports, such as `FAIL`.
    pub fn verdict(&self) -> &'static str {
        match self.status {
            Some(SubtestStatus::Pass) => "XPASS",
            Some(status) => status.as_str(),
            None => MISSING_WORD,
        }
    }

    /// Returns the location of the failure in the test file, if known.
    pub fn place(&self, case: &TestCase) -> Option<SourceLine> {
        Some(SourceLine {
            file: case.source_file()?.to_owned(),
            line: self.line?,
        })
    }

    /// Returns what went wrong, without the name of the subtest.
    pub fn summary(&self) -> String {
        match self.status {
            None | Some(SubtestStatus::Pass) => format!("a subtest {}", self.message),
            Some(status) if self.message.is_empty() => format!("a subtest is {status}"),
            Some(_) => self.message.into(),
        }
    }
}

impl fmt::Display for UnexpectedSubtest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = untrusted_text(&self.label, SHORT);
        let message = untrusted_text(plain_message(self.message).replace('\n', " "), SHORT);
        match self.status {
            None | Some(SubtestStatus::Pass) => write!(f, "{label} {message}"),
            Some(status) if message.is_empty() => write!(f, "{label} is {status}"),
            Some(status) => write!(f, "{label} is {status}: {message}"),
        }
    }
}

/// Returns why a test had this outcome: the message of its first unexpected subtest, or else the judge's reason `why`.
/// The subtest's name is left out, so that subtests with the same cause have the same message.
pub fn first_reason(
    outcome: Outcome,
    why: Option<&FailureReason>,
    subtests: Option<&SubtestResults>,
) -> Option<FailureReason> {
    match subtests.map(unexpected_subtests).as_deref() {
        Some([first, ..]) if outcome == Outcome::Fail => {
            Some(FailureReason::from_printed(&first.summary()))
        }
        _ => why.cloned(),
    }
}

/// Returns a file's unexpected results. Failures come first, starting with the harness's, which may
/// explain the others.
pub fn unexpected_subtests(subtests: &SubtestResults) -> Vec<UnexpectedSubtest<'_>> {
    let mut results = Vec::from_iter(subtests.unexpected());
    results.sort_by_key(|result| (!result.status.is_failure(), !result.is_harness_result()));
    let mut all = Vec::new();
    for result in results {
        all.push(UnexpectedSubtest {
            label: match result.status {
                SubtestStatus::Error => HARNESS_WORD.into(),
                _ => result.label(),
            },
            status: Some(result.status),
            message: match result.status {
                SubtestStatus::Pass => "passes, but is listed as a failure",
                _ => unwrap_rejection_message(&result.message),
            },
            line: result.line,
        });
    }
    for label in &subtests.missing {
        all.push(UnexpectedSubtest {
            label: label.clone(),
            status: None,
            message: "is listed, but missing",
            line: None,
        });
    }
    all
}

/// Extracts the underlying error from testharness.js's message for a rejected promise.
fn unwrap_rejection_message(message: &str) -> &str {
    let error = message.strip_prefix("promise_test: Unhandled rejection with value: object \"");
    error
        .and_then(|error| error.strip_suffix('"'))
        .unwrap_or(message)
}
