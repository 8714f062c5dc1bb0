//! What a line of a plain list is about, and what it allows. Tests and subtests share these types.

use std::collections::BTreeSet;

use flotilla_messages::subtests::MISSING_WORD;
use flotilla_messages::{Outcome, SubtestStatus};

use crate::expectations::{Entry, Outcomes};

/// The part of a test's result that a line describes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The test's outcome. For a file with subtests, that is only how its process ends.
    Test,
    /// The subtest with this name, or the harness.
    Subtest(Option<String>),
}

impl Topic {
    /// Returns the topic of a line, or `None` if it has a pattern of subtests.
    pub fn of(entry: &Entry) -> Option<Self> {
        match &entry.subtests {
            None => Some(Self::Test),
            Some(rule) if rule.is_pattern() => None,
            Some(rule) => Some(Self::Subtest(rule.pieces.first().cloned())),
        }
    }
}

/// A result that a line allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keyword {
    Test(Outcome),
    Subtest(SubtestStatus),
    /// The subtest may be absent.
    Missing,
}

/// The status of a harness error.
pub const ERROR: Keyword = Keyword::Subtest(SubtestStatus::Error);

impl Keyword {
    /// Whether the test or subtest passed.
    pub fn is_pass(&self) -> bool {
        matches!(
            self,
            Self::Test(Outcome::Pass) | Self::Subtest(SubtestStatus::Pass)
        )
    }

    /// Whether the test or subtest ran out of time.
    pub fn is_timeout(&self) -> bool {
        match self {
            Self::Test(outcome) => *outcome == Outcome::Timeout,
            Self::Subtest(status) => status.is_unfinished(),
            Self::Missing => false,
        }
    }

    /// Whether this is a failure that a slow machine does not explain.
    pub fn is_failure(&self) -> bool {
        !self.is_pass() && !self.is_timeout() && *self != Self::Missing
    }
}

/// All results that a line allows, in the order in which they are written.
pub type Keywords = BTreeSet<Keyword>;

/// Returns the results that a line allows.
pub fn keywords_of(entry: &Entry) -> Keywords {
    if let Some(rule) = &entry.subtests {
        let mut keywords: Keywords = rule
            .statuses
            .iter()
            .copied()
            .map(Keyword::Subtest)
            .collect();
        if !rule.must_match {
            keywords.insert(Keyword::Missing);
        }
        return keywords;
    }
    if entry.outcomes.has(Outcomes::SKIP) {
        return [Keyword::Test(Outcome::Skip)].into();
    }
    entry
        .outcomes
        .expected(false)
        .into_iter()
        .map(Keyword::Test)
        .collect()
}

/// Returns the keywords other than MISSING.
pub fn outcomes(keywords: &Keywords) -> impl Iterator<Item = &Keyword> {
    keywords.range(..Keyword::Missing)
}

/// Whether both a pass and a failure are allowed. A harness error passes by being absent.
pub fn is_flaky(keywords: &Keywords) -> bool {
    (keywords.iter().any(Keyword::is_pass) && outcomes(keywords).count() > 1)
        || *keywords == [ERROR, Keyword::Missing].into()
}

/// Whether the test is skipped or flaky, so that no run can refute the line.
pub fn is_lenient(keywords: &Keywords) -> bool {
    is_flaky(keywords) || keywords.contains(&Keyword::Test(Outcome::Skip))
}

/// Whether a line has something that the results of one run cannot restore.
pub fn is_handwritten(entry: &Entry) -> bool {
    let generated = Outcomes::PASS | Outcomes::FAIL | Outcomes::CRASH | Outcomes::TIMEOUT;
    entry.has_comment || !generated.contains(entry.outcomes) || is_flaky(&keywords_of(entry))
}

/// Formats keywords for a line: `PASS FAIL`.
pub fn spelled(keywords: &Keywords) -> String {
    let words = keywords.iter().map(|keyword| match keyword {
        Keyword::Test(outcome) => outcome.as_str(),
        Keyword::Subtest(status) => status.as_str(),
        Keyword::Missing => MISSING_WORD,
    });
    Vec::from_iter(words).join(" ")
}
