//! Subtests: the individual results within a Web Platform Tests file, or a test that prints TAP.
//!
//! The file remains the unit of scheduling. It passes if every subtest has a status that its
//! [`SubtestRule`] allows. A subtest without a rule must pass or be skipped. The harness is treated
//! as one more, unnamed subtest. If it reports errors, each becomes a result named after its cause,
//! so that a known error does not hide a different one.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::name::quote;
use crate::outcome::Outcome;
use crate::untrusted::{SHORT, untrusted_text};
use crate::{FailureReason, Verdict};

/// The status of a subtest or the harness. All but the last three come from testharness.js.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SubtestStatus {
    /// The subtest passed, or the harness completed without an error.
    Pass,
    /// An assertion failed, or the subtest threw an exception.
    Fail,
    /// The subtest started and never finished, or the test called `timeout()` before the harness
    /// completed.
    Timeout,
    /// The subtest was created and never started.
    NotRun,
    /// An optional feature is missing.
    PreconditionFailed,
    /// The harness reported an error outside any subtest.
    Error,
    /// The process exited before the harness completed.
    Incomplete,
    /// The process exited without reporting any subtest.
    Empty,
    /// TAP: the subtest was skipped, or failed and is marked TODO. This is never unexpected.
    Skip,
}

impl SubtestStatus {
    /// Each status with its keyword in expectation lists and reports.
    pub const WORDS: [(Self, &str); 9] = [
        (Self::Pass, "PASS"),
        (Self::Fail, "FAIL"),
        (Self::Timeout, "TIMEOUT"),
        (Self::NotRun, "NOTRUN"),
        (Self::PreconditionFailed, "PRECONDITION_FAILED"),
        (Self::Error, "ERROR"),
        (Self::Incomplete, "INCOMPLETE"),
        (Self::Empty, "EMPTY"),
        (Self::Skip, "SKIP"),
    ];

    /// Parses a status keyword, ignoring case.
    pub fn named(word: &str) -> Option<Self> {
        let mut words = Self::WORDS.iter();
        let (status, _) = words.find(|(_, keyword)| keyword.eq_ignore_ascii_case(word))?;
        Some(*status)
    }

    /// Whether a subtest with this status needs a line in a list of known failures.
    pub fn is_failure(self) -> bool {
        !matches!(self, Self::Pass | Self::Skip)
    }

    /// Whether a subtest with this status never finished.
    pub fn is_unfinished(self) -> bool {
        matches!(self, Self::Timeout | Self::NotRun)
    }

    /// Returns the keyword, such as `NOTRUN`.
    pub fn as_str(self) -> &'static str {
        Self::WORDS[self as usize].1
    }
}

impl fmt::Display for SubtestStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The name of the suite of the Web Platform Tests.
pub const WPT: &str = "wpt";

/// The maximum number of subtests per file.
pub const MAX_SUBTESTS: usize = 250_000;

/// Splits the name or the URL of a test before its query or fragment, which chooses a variant of
/// its file.
pub fn split_variant(name: &str) -> (&str, &str) {
    name.split_at(name.find(['?', '#']).unwrap_or(name.len()))
}

/// Returns the name of a WPT test without its variant, if it has one. Globs match that name too.
pub fn name_without_variant<'a>(suite: &str, name: &'a str) -> Option<&'a str> {
    if suite != WPT {
        return None;
    }
    let (file, variant) = split_variant(name);
    (!variant.is_empty()).then_some(file)
}

/// The keyword that refers to the harness in place of a subtest name.
pub const HARNESS_WORD: &str = "harness";
/// The start of the name of a harness error.
pub const ERROR_PREFIX: &str = "harness: ";
/// The keyword that allows a listed subtest to have no result.
pub const MISSING_WORD: &str = "MISSING";

/// The result of a subtest, or of the harness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubtestResult {
    /// The name, which is unique in its file; `None` for the harness, unless this is one of its
    /// errors.
    pub name: Option<String>,
    /// The status.
    pub status: SubtestStatus,
    /// The failure message. Empty if unknown.
    pub message: String,
    /// The line of the test's file in which it failed, from 1, if that is known.
    pub line: Option<usize>,
    /// Whether the rules allow this status.
    pub as_expected: bool,
}

impl SubtestResult {
    /// Creates a result that is marked as expected until it is compared with the rules.
    pub fn new(name: Option<String>, status: SubtestStatus, message: String) -> Self {
        Self {
            name,
            status,
            message,
            line: None,
            as_expected: true,
        }
    }

    /// Creates the result for an error outside any subtest.
    pub fn harness_error(FailureReason { kind, message, .. }: FailureReason) -> Self {
        let reason = FailureReason {
            kind,
            ..FailureReason::from_printed(&message)
        };
        let cause = untrusted_text(reason.listed_cause(), SHORT);
        let name = format!("{ERROR_PREFIX}{cause}");
        Self::new(Some(name), SubtestStatus::Error, message)
    }

    /// Whether this is a result of the harness rather than of a subtest.
    pub fn is_harness_result(&self) -> bool {
        self.name.is_none() || self.status == SubtestStatus::Error
    }

    /// Whether the subtest never finished.
    pub fn is_unfinished(&self) -> bool {
        self.status.is_unfinished()
    }

    /// Returns the name as written in expectation lists: quoted, or [`HARNESS_WORD`].
    pub fn label(&self) -> String {
        self.name.as_deref().map_or(HARNESS_WORD.into(), quote)
    }

    /// Returns the verdict that the subtest would have as a standalone test.
    pub fn verdict(&self) -> Verdict {
        let outcome = match self.status {
            SubtestStatus::Pass => Outcome::Pass,
            SubtestStatus::Skip => Outcome::Skip,
            _ => Outcome::Fail,
        };
        Verdict {
            outcome,
            as_expected: self.as_expected,
        }
    }
}

/// All results of one run of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubtestResults {
    /// The subtests in the order of their creation, followed by the results of the
    /// [harness](Self::harness).
    pub results: Vec<SubtestResult>,
    /// The [labels](SubtestRule::label) of the rules that must match, and do not.
    pub missing: Vec<String>,
    /// What the outcome of the file would be if all subtests were as expected: PASS, CRASH or
    /// TIMEOUT.
    pub process: Outcome,
}

impl SubtestResults {
    /// Whether a subtest failed, even if that was expected.
    pub fn has_failure(&self) -> bool {
        self.results
            .iter()
            .any(|subtest| subtest.status.is_failure())
    }

    /// Returns the results without those of the harness.
    pub fn without_harness(&self) -> impl Iterator<Item = &SubtestResult> {
        self.results
            .iter()
            .filter(|result| !result.is_harness_result())
    }

    /// Returns the harness's last result. There is none if the process crashed or timed out without
    /// an uncaught error.
    pub fn harness(&self) -> Option<&SubtestResult> {
        self.results
            .last()
            .filter(|result| result.is_harness_result())
    }

    /// Whether the harness completed without an error, so that no subtests can be missing.
    pub fn is_complete(&self) -> bool {
        self.harness()
            .is_some_and(|harness| harness.status == SubtestStatus::Pass)
    }

    /// Returns the results that are not as expected.
    pub fn unexpected(&self) -> impl Iterator<Item = &SubtestResult> {
        self.results.iter().filter(|result| !result.as_expected)
    }

    /// Whether all unexpected results are passes, or known errors of the harness that are gone.
    pub fn has_only_fixes(&self) -> bool {
        let is_error = |label: &String| label.trim_start_matches('"').starts_with(ERROR_PREFIX);
        self.unexpected()
            .all(|result| result.status == SubtestStatus::Pass)
            && self.missing.iter().all(is_error)
    }

    /// Returns a copy in which exactly the failures are marked as unexpected, or `None` if nothing
    /// failed.
    pub fn with_failures_as_unexpected(&self) -> Option<Self> {
        self.results
            .iter()
            .find(|result| result.status.is_failure())?;
        let mut copy = self.clone();
        for result in &mut copy.results {
            result.as_expected = !result.status.is_failure();
        }
        Some(copy)
    }

    /// Returns the approximate encoded size of the results, in bytes.
    pub fn size(&self) -> usize {
        /// The overhead per result, excluding its strings.
        const OVERHEAD_PER_RESULT: usize = 64;
        let size = |subtest: &SubtestResult| {
            subtest.name.as_ref().map_or(0, String::len) + subtest.message.len()
        };
        let sizes = self.results.iter().map(size);
        let sizes = sizes.chain(self.missing.iter().map(String::len));
        sizes.map(|size| size + OVERHEAD_PER_RESULT).sum()
    }
}

/// Whether an unexpected outcome only means that the test, or some of its subtests, passed.
pub fn is_fix(outcome: Outcome, subtests: Option<&SubtestResults>) -> bool {
    match outcome {
        Outcome::Pass => true,
        Outcome::Fail => subtests.is_some_and(SubtestResults::has_only_fixes),
        _ => false,
    }
}

/// What is expected of a test with subtests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubtestExpectation {
    /// The rules. The last matching exact name takes precedence, or else the last matching pattern.
    pub rules: Vec<SubtestRule>,
    /// The outcomes that are expected of the process. If it crashes or times out as expected, an
    /// unexpected result of a subtest makes the outcome FAIL.
    pub process: Vec<Outcome>,
}

impl SubtestExpectation {
    /// Also allows those subtests to pass that are only expected not to finish.
    pub fn allow_unfinished_to_pass(&mut self) {
        for rule in &mut self.rules {
            if rule.statuses.iter().all(|status| status.is_unfinished()) {
                rule.statuses.push(SubtestStatus::Pass);
            }
        }
    }
}

/// A rule from an expectation list, for some of a file's subtests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubtestRule {
    /// The literal pieces between the pattern's `*` wildcards. An exact name has one piece, and the
    /// harness has none.
    pub pieces: Vec<String>,
    /// The expected statuses. Never empty.
    pub statuses: Vec<SubtestStatus>,
    /// Whether it is an unexpected result if no subtest matches.
    pub must_match: bool,
}

impl SubtestRule {
    /// Whether the rule can match several subtests.
    pub fn is_pattern(&self) -> bool {
        self.pieces.len() > 1
    }

    /// Whether the rule matches the subtest with this name. `None` refers to the harness.
    pub fn matches(&self, name: Option<&str>) -> bool {
        match (&self.pieces[..], name) {
            ([], None) => true,
            ([], Some(_)) | (_, None) => false,
            ([exact], Some(name)) => exact == name,
            ([first, inner @ .., last], Some(name)) => {
                let rest = name.strip_prefix(first.as_str());
                let rest = rest.and_then(|rest| rest.strip_suffix(last.as_str()));
                rest.is_some_and(|rest| has_in_order(rest, inner))
            }
        }
    }

    /// Returns the pattern as written in expectation lists: `"a name"`, `"a beginning"*`, or
    /// [`HARNESS_WORD`].
    pub fn label(&self) -> String {
        let written = |piece: &String| match piece.as_str() {
            "" if self.is_pattern() => String::new(),
            piece => quote(piece),
        };
        if self.pieces.is_empty() {
            return HARNESS_WORD.into();
        }
        Vec::from_iter(self.pieces.iter().map(written)).join("*")
    }
}

fn has_in_order(mut text: &str, pieces: &[String]) -> bool {
    for piece in pieces {
        let Some((_, rest)) = text.split_once(piece.as_str()) else {
            return false;
        };
        text = rest;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_has_its_word() {
        for (status, word) in SubtestStatus::WORDS {
            assert_eq!(status.as_str(), word);
            assert_eq!(SubtestStatus::named(&word.to_lowercase()), Some(status));
        }
    }

    #[test]
    fn a_star_stands_for_any_text_but_never_for_the_harness() {
        let matches = |pieces: &[&str], name| {
            let rule = SubtestRule {
                pieces: pieces.iter().copied().map(String::from).collect(),
                statuses: vec![SubtestStatus::Fail],
                must_match: false,
            };
            rule.matches(name)
        };
        assert!(matches(&[], None) && !matches(&[], Some("harness")));
        assert!(matches(&["", ""], Some("")) && !matches(&["", ""], None));
        assert!(matches(&["a", "b", "a"], Some("a-b-a")));
        assert!(!matches(&["a", "a"], Some("a")) && !matches(&["", "b", "a", ""], Some("ab")));
    }
}
