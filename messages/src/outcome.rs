//! The outcomes of tests, and verdicts.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The result of running a test: one of V8's four outcomes (`statusfile`), or SKIP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// The judge accepted the output.
    Pass,
    /// The judge rejected the output.
    Fail,
    /// The process crashed before its deadline, by the [rule](crate::CrashRule) of its suite.
    Crash,
    /// The test timed out.
    Timeout,
    /// The test skipped itself at run time. This is neither a pass nor a failure, and is never
    /// unexpected.
    Skip,
}

impl Outcome {
    /// All outcomes.
    pub const ALL: [Self; 5] = [
        Self::Pass,
        Self::Fail,
        Self::Crash,
        Self::Timeout,
        Self::Skip,
    ];

    /// The word V8's status files and reports use.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Crash => "CRASH",
            Self::Timeout => "TIMEOUT",
            Self::Skip => "SKIP",
        }
    }

    /// The inverse of [`Self::as_str`].
    pub fn named(word: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|outcome| outcome.as_str() == word)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The outcome of a test in a run, together with whether it was expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Verdict {
    /// The outcome.
    pub outcome: Outcome,
    /// Whether the outcome was expected.
    pub as_expected: bool,
}

impl Verdict {
    /// Returns the label used in Flotilla's reports: the outcome's name, except XPASS for an
    /// unexpected pass and XFAIL for a known failure.
    pub fn as_str(self) -> &'static str {
        match (self.outcome, self.as_expected) {
            (Outcome::Pass, false) => "XPASS",
            (Outcome::Fail, true) => "XFAIL",
            (Outcome::Crash, true) => "XFAIL (CRASH)",
            (Outcome::Timeout, true) => "XFAIL (TIMEOUT)",
            (outcome, _) => outcome.as_str(),
        }
    }

    /// Whether the test failed, crashed or timed out, expected or not.
    pub fn is_failure(self) -> bool {
        !matches!(self.outcome, Outcome::Pass | Outcome::Skip)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_verdict_has_a_word_of_its_own() {
        let mut words = std::collections::BTreeSet::new();
        for outcome in Outcome::ALL {
            assert_eq!(Outcome::named(outcome.as_str()), Some(outcome));
            // A skipped test is never unexpected.
            for as_expected in
                [true, false]
                    .into_iter()
                    .take(if outcome == Outcome::Skip { 1 } else { 2 })
            {
                let verdict = Verdict {
                    outcome,
                    as_expected,
                };
                assert!(words.insert(verdict.as_str()));
            }
        }
        assert_eq!(Outcome::named("XFAIL"), None);
    }
}
