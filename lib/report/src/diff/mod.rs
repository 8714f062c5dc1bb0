//! Compares the results of two runs, for `runner diff`, the HTML report and the job summary.

mod markdown;
mod results;
mod scored;

use std::collections::BTreeSet;

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use serde::Serialize;

use crate::text::format::{and_more, as_printed, sentence};
use crate::text::printable::on_one_line;

pub(crate) use markdown::comparison_markdown;
pub use results::{NamedTest, RecordedResult, RecordedResults};
pub use scored::run_title;
pub(crate) use scored::{ScoredResults, at_commit};

/// A test whose result differs between the two runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ChangedTest {
    /// The test.
    #[serde(flatten)]
    pub test: NamedTest,
    /// The result in the earlier run.
    #[serde(serialize_with = "as_printed")]
    pub before: RecordedResult,
    /// The result in the later run.
    #[serde(serialize_with = "as_printed")]
    pub now: RecordedResult,
}

/// The difference between two runs, based on actual outcomes rather than expectations. A test
/// appears in at most one list, apart from `flaky`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RunDiff {
    /// Tests that fail now but did not before. A known failure is only included if the test passed
    /// before.
    pub newly_failing: Vec<ChangedTest>,
    /// Tests that failed and pass now.
    pub newly_passing: Vec<ChangedTest>,
    /// Tests with an unchanged outcome that was unexpected and is now expected.
    pub expected_now: Vec<ChangedTest>,
    /// Tests with an unchanged outcome that was expected and is now unexpected.
    pub not_expected_any_more: Vec<ChangedTest>,
    /// Tests that failed and still fail, as expected or not.
    pub still_failing: Vec<ChangedTest>,
    /// Tests that failed and then passed, within the later run.
    pub flaky: Vec<NamedTest>,
    /// Tests that had a verdict and are skipped now, with the rule or option.
    pub skipped_now: Vec<ChangedTest>,
    /// Tests that had a verdict and have none now.
    pub not_run_any_more: Vec<NamedTest>,
    /// Tests without a verdict in the earlier run that have one now and are not in `newly_failing`.
    pub new_tests: Vec<NamedTest>,
    /// Whether some tests could not be compared, because a run is incomplete or the runs selected
    /// different tests.
    pub is_partial: bool,
    /// Notes on why the comparison is partial.
    pub notes: Vec<String>,
}

impl RunDiff {
    /// Compares an earlier and a later run.
    pub fn between(old: &RecordedResults, new: &RecordedResults) -> Self {
        let mut difference = Self {
            flaky: new.flaky.iter().cloned().collect(),
            ..Self::default()
        };
        let tests: BTreeSet<&NamedTest> = old.tests().chain(new.tests()).collect();
        for test in tests {
            let before = old.result_of(test);
            let had_failed = old.flaky.contains(test)
                || matches!(before, RecordedResult::Verdict(it) if it.is_failure());
            if new.flaky_failures.contains(test) && !had_failed {
                difference.newly_failing.push(ChangedTest {
                    test: test.clone(),
                    before,
                    now: RecordedResult::Flaky,
                });
            } else {
                difference.add(test, before, new.result_of(test));
            }
        }
        difference.notes = notes(old, new);
        difference.is_partial =
            old.incomplete_because.is_some() || new.incomplete_because.is_some();
        if !difference.is_partial {
            difference.note_selections(old, new);
        }
        difference
    }

    /// Like [`Self::between`], but if the comparison is partial, ignores tests that only one of the runs ran.
    pub(crate) fn of_changes(old: &RecordedResults, new: &RecordedResults) -> Self {
        let mut difference = Self::between(old, new);
        if difference.is_partial {
            difference
                .newly_failing
                .retain(|failing| failing.before != RecordedResult::NotRun);
            difference
                .new_tests
                .retain(|test| old.result_of(test) != RecordedResult::NotRun);
            difference.not_run_any_more.clear();
        }
        difference
    }

    /// Marks the comparison as partial if the runs used different selection options and ran
    /// different tests. Tests that were merely added to or removed from the tree are an ordinary
    /// difference.
    fn note_selections(&mut self, old: &RecordedResults, new: &RecordedResults) {
        let only_old = old.count_not_run_in(new);
        let only_new = new.count_not_run_in(old);
        if old.selection == new.selection || only_old + only_new == 0 {
            return;
        }
        self.is_partial = true;
        let [before, now] = [old, new].map(|run| untrusted_text(&run.selection, SHORT));
        self.notes.push(format!(
            "the runs selected different tests ('{before}', then '{now}'): {only_old} ran only in the older one, and \
             {only_new} only in the newer one"
        ));
    }

    fn add(&mut self, test: &NamedTest, before: RecordedResult, now: RecordedResult) {
        let had_verdict = matches!(before, RecordedResult::Verdict(_));
        let list = match (&before, &now) {
            (RecordedResult::Verdict(before), RecordedResult::Verdict(now)) => {
                match (before.is_failure(), now.is_failure()) {
                    (false, true) => &mut self.newly_failing,
                    (true, false) => &mut self.newly_passing,
                    _ if !before.as_expected && now.as_expected => &mut self.expected_now,
                    _ if before.as_expected && !now.as_expected => &mut self.not_expected_any_more,
                    (true, true) => &mut self.still_failing,
                    (false, false) => return,
                }
            }
            // The test did not run before.
            (_, RecordedResult::Verdict(now)) if now.is_failure() && !now.as_expected => {
                &mut self.newly_failing
            }
            (_, RecordedResult::Skipped(_)) if had_verdict => &mut self.skipped_now,
            (_, RecordedResult::Verdict(_)) => {
                self.new_tests.push(test.clone());
                return;
            }
            (_, RecordedResult::NotRun) if had_verdict => {
                self.not_run_any_more.push(test.clone());
                return;
            }
            _ => return,
        };
        list.push(ChangedTest {
            test: test.clone(),
            before,
            now,
        });
    }

    /// Returns the number of tests that failed in both runs and are known failures now.
    fn count_still_failing_as_expected(&self) -> usize {
        let is_expected = |test: &&ChangedTest| matches!(test.now, RecordedResult::Verdict(now) if now.as_expected);
        self.still_failing.iter().filter(is_expected).count()
    }
}

/// Notes on incomplete runs.
fn notes(old: &RecordedResults, new: &RecordedResults) -> Vec<String> {
    let mut notes = Vec::new();
    for (which, results) in [("older", old), ("newer", new)] {
        if let Some(gaps) = &results.incomplete_because {
            notes.push(format!("the {which} run is incomplete: {gaps}"));
        }
    }
    notes
}

/// The maximum number of tests shown in a list that needs no action.
const MAX_NAMED: usize = 20;

impl RunDiff {
    /// Formats the difference as text.
    pub fn text(&self) -> String {
        let now = |entry: &ChangedTest| format!("{}: {}", entry.test, entry.now);
        let before = |entry: &ChangedTest| format!("{}: was {}", entry.test, entry.before);
        let name = NamedTest::to_string;
        let mut lines = [
            section("newly failing", &self.newly_failing, changed, usize::MAX),
            section("newly passing", &self.newly_passing, before, usize::MAX),
            section(
                "no longer expected",
                &self.not_expected_any_more,
                changed,
                usize::MAX,
            ),
            section("now expected", &self.expected_now, changed, MAX_NAMED),
            section("flaky", &self.flaky, name, usize::MAX),
            self.still_failing_section(),
            section("now skipped", &self.skipped_now, now, MAX_NAMED),
            section("no longer run", &self.not_run_any_more, name, MAX_NAMED),
            section("new", &self.new_tests, name, MAX_NAMED),
        ]
        .concat();
        if lines.is_empty() {
            let among = if self.is_partial {
                " among the tests that ran in both"
            } else {
                ""
            };
            lines.push(format!("No differences{among}."));
        }
        for note in &self.notes {
            lines.push(sentence(&format!("Note: {}", on_one_line(note))));
        }
        lines.join("\n") + "\n"
    }

    /// Returns the number of tests that still fail, and lists those that now fail differently.
    fn still_failing_section(&self) -> Vec<String> {
        if self.still_failing.is_empty() {
            return Vec::new();
        }
        let expected = match self.count_still_failing_as_expected() {
            0 => String::new(),
            expected => format!(" ({expected} known)"),
        };
        let failing_differently: Vec<&ChangedTest> = self
            .still_failing
            .iter()
            .filter(|test| test.before != test.now)
            .collect();
        let tail = if failing_differently.is_empty() {
            "."
        } else {
            "; these fail differently:"
        };

        let count = self.still_failing.len();
        let mut lines = vec![format!("{count} still failing{expected}{tail}")];
        for one in failing_differently {
            lines.push(format!("  {}", changed(one)));
        }
        lines
    }

    /// Formats the difference as one JSON object.
    pub fn json(&self) -> String {
        // Cannot fail: the value contains only strings and lists.
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }
}

/// Returns `3 WHAT:` and one line for each test, at most `limit` of them; nothing if there are none.
fn section<T>(what: &str, tests: &[T], describe: fn(&T) -> String, limit: usize) -> Vec<String> {
    if tests.is_empty() {
        return Vec::new();
    }
    let mut lines = vec![format!("{} {what}:", tests.len())];
    for test in tests.iter().take(limit) {
        lines.push(format!("  {}", describe(test)));
    }
    lines.extend(and_more(tests.len(), limit, " (--json shows all)"));
    lines
}

/// Formats a test with both of its results: `a/b (default): FAIL (was PASS)`.
fn changed(entry: &ChangedTest) -> String {
    format!("{}: {} (was {})", entry.test, entry.now, entry.before)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::tests::verdict_named;

    /// Returns results in which each of these tests has a verdict: `a PASS`, `b XFAIL`.
    fn results(tests: &[&str]) -> RecordedResults {
        let mut results = RecordedResults::default();
        for test in tests {
            let (name, word) = test.split_once(' ').unwrap();
            let test = NamedTest {
                name: format!("s/{name}"),
                variant: "v".into(),
                subtest: String::new(),
            };
            results.verdicts.insert(test, verdict_named(word).unwrap());
        }
        results
    }

    /// Returns a list as `name: before, now`.
    fn shown(list: &[ChangedTest]) -> Vec<String> {
        list.iter()
            .map(|changed| format!("{}: {}, {}", changed.test.name, changed.before, changed.now))
            .collect()
    }

    fn names(list: &[NamedTest]) -> Vec<&str> {
        list.iter().map(|test| test.name.as_str()).collect()
    }

    /// Regression: a known failure was treated as a pass.
    #[test]
    fn tests_are_compared_by_what_they_did_and_not_by_what_was_expected() {
        let old = results(&[
            "a FAIL", "b XFAIL", "c PASS", "d XFAIL", "e XPASS", "f PASS",
        ]);
        let new = results(&[
            "a XFAIL", "b FAIL", "c XFAIL", "d PASS", "e PASS", "f XPASS",
        ]);
        let difference = RunDiff::between(&old, &new);
        assert_eq!(shown(&difference.newly_failing), ["s/c: PASS, XFAIL"]);
        assert_eq!(shown(&difference.newly_passing), ["s/d: XFAIL, PASS"]);
        assert_eq!(
            shown(&difference.expected_now),
            ["s/a: FAIL, XFAIL", "s/e: XPASS, PASS"]
        );
        assert_eq!(
            shown(&difference.not_expected_any_more),
            ["s/b: XFAIL, FAIL", "s/f: PASS, XPASS"]
        );
        assert!(difference.still_failing.is_empty() && difference.notes.is_empty());
    }

    #[test]
    fn new_tests_count_as_failing_only_if_that_is_unexpected() {
        let old = results(&["a PASS", "b FAIL", "c XFAIL"]);
        let new = results(&["b CRASH", "c XFAIL", "m FAIL", "n XFAIL", "o PASS"]);
        let difference = RunDiff::between(&old, &new);
        assert_eq!(shown(&difference.newly_failing), ["s/m: not run, FAIL"]);
        assert_eq!(
            names(&difference.new_tests),
            ["s/n", "s/o"],
            "a test is listed once"
        );
        assert_eq!(names(&difference.not_run_any_more), ["s/a"]);
        assert_eq!(
            shown(&difference.still_failing),
            ["s/b: FAIL, CRASH", "s/c: XFAIL, XFAIL"]
        );
        assert_eq!(difference.count_still_failing_as_expected(), 1);
    }

    proptest! {
        #[test]
        fn a_run_does_not_differ_from_itself_and_nothing_is_lost(
            old in prop::collection::btree_map("[a-f]", 0..8_usize, 0..6),
            new in prop::collection::btree_map("[a-f]", 0..8_usize, 0..6),
        ) {
            const WORDS: [&str; 8] =
                ["PASS", "FAIL", "CRASH", "TIMEOUT", "XPASS", "XFAIL", "XFAIL (CRASH)", "XFAIL (TIMEOUT)"];
            let made = |tests: &std::collections::BTreeMap<String, usize>| {
                let tests: Vec<String> = tests.iter().map(|(name, word)| format!("{name} {}", WORDS[*word])).collect();
                results(&tests.iter().map(String::as_str).collect::<Vec<_>>())
            };
            let old = made(&old);
            let new = made(&new);
            let same = RunDiff::between(&old, &old);
            prop_assert!(same.newly_failing.is_empty() && same.newly_passing.is_empty());
            prop_assert!(same.not_run_any_more.is_empty() && same.new_tests.is_empty());
            let there = RunDiff::between(&old, &new);
            let back = RunDiff::between(&new, &old);
            let failing_now = |one: &&ChangedTest| one.before == RecordedResult::NotRun;
            let failing = back.newly_failing.iter().filter(failing_now).map(|changed| changed.test.clone());
            let mut new: Vec<NamedTest> = back.new_tests.iter().cloned().chain(failing).collect();
            new.sort();
            prop_assert_eq!(&new, &there.not_run_any_more);
            let failing = |list: &[ChangedTest]| list.iter().filter(|changed| changed.before != RecordedResult::NotRun).count();
            prop_assert_eq!(failing(&there.newly_failing), back.newly_passing.len());
            prop_assert_eq!(there.expected_now.len(), back.not_expected_any_more.len());
        }
    }
}
