//! The keywords of status files: outcomes such as FAIL, and modifiers such as SLOW.

use std::fmt;

use flotilla_messages::Outcome;

bitflags::bitflags! {
    /// A set of status file keywords (outcomes and modifiers). Each flag is named after its
    /// keyword.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub struct Outcomes: u32 {
        /// The test is expected to pass.
        const PASS = 1;
        /// The test is expected to fail.
        const FAIL = 1 << 1;
        /// The test is expected to crash.
        const CRASH = 1 << 2;
        /// The test does not run.
        const SKIP = 1 << 3;
        /// The test is slow: it starts first, and most trees give it a longer timeout.
        const SLOW = 1 << 4;
        /// The test needs a lot of memory or many threads, so only a few such tests run
        /// concurrently.
        const HEAVY = 1 << 5;
        /// The test is expected to fail, and nobody intends to fix the failure.
        const FAIL_OK = 1 << 6;
        /// The test runs only in the variant `default`.
        const NO_VARIANTS = 1 << 7;
        /// test262: the test is expected to fail in sloppy mode.
        const FAIL_SLOPPY = 1 << 8;
        /// test262: the test is expected to throw the right error in the wrong phase.
        const FAIL_PHASE_ONLY = 1 << 9;
        /// The test is expected to time out.
        const TIMEOUT = 1 << 10;
        /// The expected outcome is acceptable. Combined with FAIL, this means that nobody intends
        /// to fix the failure.
        const OKAY = 1 << 11;
        /// The test runs only in the variants `default` and `turbofan`, with special flags.
        const FAST_VARIANTS = 1 << 12;
        /// The test is unreliable (V8 until 5.1, Node.js and Deno). See `--flaky-tests`.
        const FLAKY = 1 << 13;
        /// The number fuzzer should rarely choose the test (V8 13.8). Informational only.
        const FUZZ_RARE = 1 << 14;
        /// The test does not run in the variant `ignition` (V8 5.2 to 5.4).
        const NO_IGNITION = 1 << 15;
        /// The test runs at the end, while no other test of the run is running on its machine. This
        /// is not one of V8's keywords.
        const ALONE = 1 << 16;
    }
}

/// The keywords that exist in only one vocabulary, each with the V8 versions to mention in
/// messages, if any.
const VERSION_SPECIFIC: [(&str, KeywordVocabulary, Option<&str>); 9] = [
    ("FAIL_PHASE_ONLY", KeywordVocabulary::Modern, None),
    (
        "FAST_VARIANTS",
        KeywordVocabulary::Classic,
        Some("V8 until 6.5"),
    ),
    ("FLAKY", KeywordVocabulary::Classic, Some("V8 until 5.1")),
    (
        "FUZZ_RARE",
        KeywordVocabulary::Modern,
        Some("V8 13.8 and later"),
    ),
    ("HEAVY", KeywordVocabulary::Modern, Some("V8 9.3 and later")),
    (
        "NO_IGNITION",
        KeywordVocabulary::Classic,
        Some("V8 5.2 to 5.4"),
    ),
    ("OKAY", KeywordVocabulary::Classic, Some("V8 until 6.5")),
    (
        "PASS_OR_FAIL",
        KeywordVocabulary::Classic,
        Some("V8 until 6.5"),
    ),
    ("TIMEOUT", KeywordVocabulary::Classic, Some("V8 until 6.5")),
];

/// The vocabulary of a tree's status files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeywordVocabulary {
    /// The keywords of V8 6.6 and later.
    Modern,
    /// The keywords of V8 until 6.5. TIMEOUT is a valid expected outcome, and FAIL_OK and
    /// PASS_OR_FAIL each expand to two keywords.
    Classic,
}

impl KeywordVocabulary {
    /// Parses a keyword. Returns `None` if it is not in this vocabulary.
    pub fn word(self, word: &str) -> Option<Outcomes> {
        match (self, word) {
            (Self::Classic, "FAIL_OK") => Some(Outcomes::FAIL | Outcomes::OKAY),
            (Self::Classic, "PASS_OR_FAIL") => Some(Outcomes::PASS | Outcomes::FAIL),
            _ if VERSION_SPECIFIC
                .iter()
                .any(|(name, only, _)| *name == word && *only != self) =>
            {
                None
            }
            _ => Outcomes::from_name(word),
        }
    }

    /// Returns every keyword in this vocabulary.
    pub fn words(self) -> impl Iterator<Item = &'static str> {
        let all = Outcomes::words().chain(["PASS_OR_FAIL"]);
        all.filter(move |word| self.word(word).is_some())
    }
}

impl Outcomes {
    /// Returns the V8 versions that accept `word`, or `None` if it is not limited to specific
    /// versions.
    pub fn supporting_versions(word: &str) -> Option<&'static str> {
        let (.., versions) = VERSION_SPECIFIC.iter().find(|(name, ..)| *name == word)?;
        *versions
    }

    /// Returns the keywords of all versions.
    pub fn words() -> impl Iterator<Item = &'static str> {
        Self::all().iter_names().map(|(name, _)| name)
    }

    /// The keywords that set a test's outcome or skip it. A layer that sets any of them replaces
    /// all of them from lower layers.
    pub const DECIDING: Self = Self::PASS
        .union(Self::FAIL)
        .union(Self::CRASH)
        .union(Self::TIMEOUT)
        .union(Self::SKIP)
        .union(Self::FAIL_OK)
        .union(Self::FAIL_SLOPPY)
        .union(Self::FAIL_PHASE_ONLY)
        .union(Self::OKAY);

    /// Returns whether this set contains any keyword of `other`.
    pub fn has(self, other: Self) -> bool {
        self.intersects(other)
    }

    /// Returns whether V8 calls the test "flaky": PASS and FAIL, without CRASH or OKAY. FAIL_OK
    /// does not count as FAIL.
    pub fn is_pass_or_fail(self) -> bool {
        self.has(Self::PASS) && self.has(Self::FAIL) && !self.has(Self::CRASH | Self::OKAY)
    }

    /// Returns the expected outcomes, in V8's order. The result is never empty. FAIL_SLOPPY means
    /// FAIL unless the test runs in strict mode.
    pub fn expected(self, strict: bool) -> Vec<Outcome> {
        if self.has(Self::FAIL_SLOPPY) && !strict {
            return vec![Outcome::Fail];
        }
        let mut expected = Vec::with_capacity(1);
        if self.has(Self::FAIL | Self::FAIL_OK) {
            expected.push(Outcome::Fail);
        }
        if self.has(Self::CRASH) {
            expected.push(Outcome::Crash);
        }
        if self.has(Self::TIMEOUT) {
            expected.push(Outcome::Timeout);
        }
        // Modifiers alone, or PASS with modifiers (PASS, SLOW), mean the same as no rule: the test
        // passes.
        if expected.is_empty() || self.has(Self::PASS) {
            expected.push(Outcome::Pass);
        }
        expected
    }

    /// Applies this set on top of `below`. Any [deciding](Self::DECIDING) keyword here replaces all
    /// deciding keywords in `below`.
    pub(super) fn over(self, mut below: Self) -> Self {
        if self.has(Self::DECIDING) {
            below.remove(Self::DECIDING);
        }
        below | self
    }

    /// Returns whether the set contains PASS, but neither FAIL nor FAIL_OK.
    fn is_lone_pass(self) -> bool {
        self.has(Self::PASS) && !self.has(Self::FAIL | Self::FAIL_OK)
    }

    /// Merges the keywords that two sections set for the same rule. The result is the union, except
    /// that FAIL overrides a lone PASS (V8 9.2 `_ParseOutcomeList`: the PASS in `PASS, SLOW` only
    /// restates the default, and must not turn a FAIL elsewhere into a flaky expectation).
    #[must_use]
    pub fn join(self, other: Self) -> Self {
        let fails = |set: Self| set.has(Self::FAIL | Self::FAIL_OK);
        let mine = if self.is_lone_pass() && fails(other) {
            self.difference(Self::PASS)
        } else {
            self
        };
        let others = if other.is_lone_pass() && fails(mine) {
            other.difference(Self::PASS)
        } else {
            other
        };
        mine | others
    }
}

/// Formats the keywords, separated by commas.
impl fmt::Display for Outcomes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<&str> = self.iter_names().map(|(word, _)| word).collect();
        f.write_str(&words.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(words: &str) -> Outcomes {
        words
            .split_whitespace()
            .fold(Outcomes::default(), |set, word| {
                set | Outcomes::from_name(word).unwrap()
            })
    }

    #[test]
    fn a_lone_pass_gives_way_to_a_fail_from_either_side() {
        for (one, other, joined) in [
            ("PASS SLOW", "FAIL", "SLOW FAIL"),
            ("FAIL", "PASS SLOW", "SLOW FAIL"),
            ("PASS SLOW", "FAIL_OK", "SLOW FAIL_OK"),
            ("PASS FAIL", "FAIL", "PASS FAIL"),
            ("PASS SLOW", "PASS FAIL", "PASS FAIL SLOW"),
            ("PASS", "CRASH", "PASS CRASH"),
            ("PASS", "SKIP", "PASS SKIP"),
        ] {
            assert_eq!(set(one).join(set(other)), set(joined), "{one} + {other}");
        }
        // Only a PASS in the same set as a FAIL is kept. A lone PASS is also dropped when it is
        // joined last.
        assert_eq!(set("PASS").join(set("FAIL")).join(set("PASS")), set("FAIL"));
    }

    #[test]
    fn expected_outcomes_have_v8s_order() {
        use Outcome::Crash;
        use Outcome::Fail;
        use Outcome::Pass;
        for (words, strict, expected) in [
            ("", false, vec![Pass]),
            ("PASS SLOW", false, vec![Pass]),
            ("SKIP", false, vec![Pass]),
            ("FAIL_OK", false, vec![Fail]),
            ("PASS CRASH FAIL", false, vec![Fail, Crash, Pass]),
            ("FAIL_SLOPPY", false, vec![Fail]),
            ("FAIL_SLOPPY", true, vec![Pass]),
            ("FAIL_SLOPPY PASS", false, vec![Fail]),
        ] {
            assert_eq!(set(words).expected(strict), expected, "{words}");
        }
    }

    #[test]
    fn flaky_is_pass_and_fail_without_crash() {
        assert!(set("PASS FAIL").is_pass_or_fail());
        assert!(!set("PASS FAIL CRASH").is_pass_or_fail());
        assert!(!set("PASS FAIL_OK").is_pass_or_fail());
    }

    #[test]
    fn words_are_shown_with_commas() {
        assert_eq!(set("SLOW PASS").to_string(), "PASS, SLOW");
    }
}
