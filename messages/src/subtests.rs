//! Results below a test: one file of the Web Platform Tests has many subtests, and so has a test that prints TAP.
//!
//! The file stays the unit that is scheduled, and it passes if each subtest ends as a [`SubtestRule`] says, or else
//! passes. The harness counts as one more subtest. It has no name, unless it reports errors: each of those is a result
//! that is named after its cause, so that a known error does not hide a different one.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::name::quote;
use crate::outcome::Outcome;
use crate::untrusted::{SHORT, untrusted_text};
use crate::{Reason, Verdict};

/// How a subtest or the harness has ended. The words are those of testharness.js, apart from the last three.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SubtestStatus {
    /// The subtest has passed, or the harness has completed without an error.
    Pass,
    /// An assertion has failed, or the subtest has thrown.
    Fail,
    /// The subtest started and never finished, or the test called `timeout()` before the harness completed.
    Timeout,
    /// The subtest was created and never started.
    NotRun,
    /// An optional feature is missing.
    PreconditionFailed,
    /// The harness has seen an error outside of all subtests.
    Error,
    /// The process has ended before the harness completed.
    Incomplete,
    /// The process has ended without the result of any subtest.
    Empty,
    /// TAP: the subtest was skipped, or has failed and is marked TODO. This is always as expected.
    Skip,
}

impl SubtestStatus {
    /// Each status with its word in lists and reports.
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

    /// Returns the status of a word, in any case.
    pub fn named(word: &str) -> Option<Self> {
        let mut words = Self::WORDS.iter();
        let (status, _) = words.find(|(_, own)| own.eq_ignore_ascii_case(word))?;
        Some(*status)
    }

    /// Whether a subtest with this status needs a line in a list of known failures.
    pub fn is_failure(self) -> bool {
        !matches!(self, Self::Pass | Self::Skip)
    }

    /// Returns its word, such as `NOTRUN`.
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

/// Splits the name or the URL of a test before its query or fragment, which chooses a variant of its file.
pub fn split_variant(name: &str) -> (&str, &str) {
    name.split_at(name.find(['?', '#']).unwrap_or(name.len()))
}

/// The word for the harness in the place of a subtest's name.
pub const HARNESS_WORD: &str = "harness";
/// The start of the name of a harness error.
pub const ERROR_PREFIX: &str = "harness: ";
/// The word by which a list allows a subtest to have no result.
pub const MISSING_WORD: &str = "MISSING";

/// The result of a subtest, or of the harness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subtest {
    /// The name, which is unique in its file; `None` for the harness, unless this is one of its errors.
    pub name: Option<String>,
    /// How it has ended.
    pub status: SubtestStatus,
    /// Why it has not passed; empty if that is not known.
    pub message: String,
    /// The line of the test's file in which it failed, from 1, if that is known.
    pub line: Option<usize>,
    /// Whether the rules allow this status.
    pub as_expected: bool,
}

impl Subtest {
    /// Creates a result that counts as expected until it is compared with the rules.
    pub fn new(name: Option<String>, status: SubtestStatus, message: String) -> Self {
        Self {
            name,
            status,
            message,
            line: None,
            as_expected: true,
        }
    }

    /// Creates the result for an error outside of all subtests.
    pub fn harness_error(message: String) -> Self {
        let cause = untrusted_text(Reason::parse(&message).cause(), SHORT);
        let name = format!("{ERROR_PREFIX}{cause}");
        Self::new(Some(name), SubtestStatus::Error, message)
    }

    /// Whether this is a result of the harness, and not that of a subtest.
    pub fn is_of_harness(&self) -> bool {
        self.name.is_none() || self.status == SubtestStatus::Error
    }

    /// Whether the subtest never finished.
    pub fn is_unfinished(&self) -> bool {
        matches!(self.status, SubtestStatus::Timeout | SubtestStatus::NotRun)
    }

    /// Returns the name as lists have it: in quotes, or [`HARNESS_WORD`].
    pub fn label(&self) -> String {
        self.name.as_deref().map_or(HARNESS_WORD.into(), quote)
    }

    /// Returns the verdict that the subtest would have as a test of its own.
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
pub struct Subtests {
    /// The subtests in the order of their creation, followed by the results of the [harness](Self::harness).
    pub results: Vec<Subtest>,
    /// The [labels](SubtestRule::label) of the rules that must match, and do not.
    pub missing: Vec<String>,
    /// What the outcome of the file would be if all subtests were as expected: PASS, CRASH or TIMEOUT.
    pub process: Outcome,
}

impl Subtests {
    /// Returns the results without those of the harness.
    pub fn named(&self) -> impl Iterator<Item = &Subtest> {
        self.results.iter().filter(|result| !result.is_of_harness())
    }

    /// Returns the last result of the harness, unless the process has crashed or timed out without an uncaught error.
    pub fn harness(&self) -> Option<&Subtest> {
        self.results.last().filter(|result| result.is_of_harness())
    }

    /// Whether the harness has ended without an error, so that no subtest can be lacking.
    pub fn is_complete(&self) -> bool {
        self.harness()
            .is_some_and(|harness| harness.status == SubtestStatus::Pass)
    }

    /// Returns the results that are not as expected.
    pub fn unexpected(&self) -> impl Iterator<Item = &Subtest> {
        self.results.iter().filter(|result| !result.as_expected)
    }

    /// Returns a copy in which exactly the failures count as unexpected, or `None` if nothing has failed.
    pub fn with_known_failures(&self) -> Option<Self> {
        self.results
            .iter()
            .find(|result| result.status.is_failure())?;
        let mut copy = self.clone();
        for result in &mut copy.results {
            result.as_expected = !result.status.is_failure();
        }
        Some(copy)
    }

    /// Returns about the number of bytes that the results take on the wire.
    pub fn size(&self) -> usize {
        /// The bytes of a result apart from its texts.
        const AROUND: usize = 64;
        let size = |one: &Subtest| one.name.as_ref().map_or(0, String::len) + one.message.len();
        let sizes = self.results.iter().map(size);
        let sizes = sizes.chain(self.missing.iter().map(String::len));
        sizes.map(|size| size + AROUND).sum()
    }
}

/// What is expected of a test with subtests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubtestExpectation {
    /// The rules. Of those that match, the last name counts, or else the last pattern.
    pub rules: Vec<SubtestRule>,
    /// The outcomes that are expected of the process. If it crashes or times out as expected, an unexpected result of
    /// a subtest makes the outcome FAIL.
    pub process: Vec<Outcome>,
}

/// What a list expects of some subtests of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubtestRule {
    /// The texts between the stars of the pattern. A name has one, and the harness has none.
    pub pieces: Vec<String>,
    /// The statuses that are as expected; never empty.
    pub statuses: Vec<SubtestStatus>,
    /// Whether it is a surprise if no subtest matches.
    pub must_match: bool,
}

impl SubtestRule {
    /// Whether the rule may be about several subtests.
    pub fn is_pattern(&self) -> bool {
        self.pieces.len() > 1
    }

    /// Whether the rule is about the subtest with this name, or with `None`, about the harness.
    pub fn matches(&self, name: Option<&str>) -> bool {
        match (&self.pieces[..], name) {
            ([], None) => true,
            ([], Some(_)) | (_, None) => false,
            ([own], Some(name)) => own == name,
            ([first, inner @ .., last], Some(name)) => {
                let rest = name.strip_prefix(first.as_str());
                let rest = rest.and_then(|rest| rest.strip_suffix(last.as_str()));
                rest.is_some_and(|rest| has_in_order(rest, inner))
            }
        }
    }

    /// Returns the subtests as a list has them: `"a name"`, `"a beginning"*`, or [`HARNESS_WORD`].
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
