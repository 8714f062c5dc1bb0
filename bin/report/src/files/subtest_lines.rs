//! The subtest lines that `--write-expectations` adds, changes and removes.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::subtests::{ERROR_PREFIX, HARNESS_WORD, MISSING_WORD};
use flotilla_messages::{Outcome, SubtestRule, SubtestStatus, Subtests, TestCase, TestReport};
use flotilla_suites::DEFAULT_VARIANT;
use flotilla_suites::expectations::plain::name_and_variant_in;
use flotilla_suites::expectations::subtests::{self, SEPARATOR};

/// The results of one subtest across all attempts of its file.
#[derive(Default)]
struct SubtestResult {
    statuses: BTreeSet<SubtestStatus>,
    /// The number of attempts in which the subtest finished.
    attempt_count: usize,
    /// Whether the subtest had an unexpected result or was missing.
    is_unexpected: bool,
    /// Whether the subtest needs a line even if it did not fail.
    keeps_line: bool,
}

impl SubtestResult {
    fn has_failed(&self) -> bool {
        self.statuses.iter().any(|status| status.is_failure())
    }

    fn needs_line(&self) -> bool {
        self.keeps_line || self.has_failed()
    }
}

/// The results of one file's subtests across all attempts.
#[derive(Default)]
pub struct SubtestResults {
    /// The subtests by label, which is also the order of their lines.
    by_label: BTreeMap<String, SubtestResult>,
    attempt_count: usize,
    /// Whether the file may now reach subtests whose lines are marked with [`MISSING_WORD`].
    may_reach_more: bool,
}

impl SubtestResults {
    /// Adds the results of an attempt.
    pub fn add(&mut self, attempt: &TestReport) {
        let Some(subtests) = attempt.subtests() else {
            return;
        };
        self.attempt_count += 1;
        self.may_reach_more |= !is_known_crash_or_timeout(attempt, subtests);
        for subtest in &subtests.results {
            let result = self.by_label.entry(subtest.label()).or_default();
            result.statuses.insert(subtest.status);
            result.attempt_count += 1;
            result.is_unexpected |= !subtest.as_expected;
        }
        for label in &subtests.missing {
            let result = self.by_label.entry(label.clone()).or_default();
            result.is_unexpected = true;
            // One slow machine must not erase the entries for subtests that it did not reach. A
            // line for the harness is removed, though, since it would mask the next error.
            let is_harness_result =
                label == HARNESS_WORD || label.starts_with(&format!("\"{ERROR_PREFIX}"));
            result.keeps_line |= !subtests.is_complete() && !is_harness_result;
        }
        // Keep a line for the last subtest, to record how far the file ran. Without it, a known
        // error would mask a new error that occurs earlier.
        if let Some(last) = subtests.without_harness().last()
            && !subtests.is_complete()
        {
            let result = self.by_label.entry(last.label()).or_default();
            result.keeps_line = true;
            result.is_unexpected |= !attempt.as_expected;
        }
        if let Some(expected) = attempt.case.as_ref().and_then(|case| case.judge.subtests()) {
            self.keep_overriding_lines(subtests, &expected.rules);
        }
    }

    /// Keeps the line of an unexpected result that matches several rules. If it were removed, the
    /// next rule would apply.
    fn keep_overriding_lines(&mut self, subtests: &Subtests, rules: &[SubtestRule]) {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for rule in rules {
            *counts.entry(rule.label()).or_default() += 1;
        }
        let patterns = Vec::from_iter(rules.iter().filter(|rule| rule.is_pattern()));
        for result in subtests.unexpected() {
            let matching = patterns
                .iter()
                .filter(|rule| rule.matches(result.name.as_deref()));
            *counts.entry(result.label()).or_default() += matching.count();
        }
        for (label, result) in &mut self.by_label {
            result.keeps_line |=
                result.is_unexpected && counts.get(label).is_some_and(|count| *count > 1);
        }
    }

    /// Whether any subtest was not as expected.
    pub fn has_unexpected(&self) -> bool {
        self.by_label.values().any(|result| result.is_unexpected)
    }

    /// Whether an update may change any line.
    pub fn may_change_lines(&self) -> bool {
        self.may_reach_more || self.has_unexpected()
    }

    /// Whether any subtest did not pass.
    pub fn has_failures(&self) -> bool {
        self.by_label.values().any(SubtestResult::has_failed)
    }

    /// Returns the line for a subtest. A subtest that never finished keeps the statuses in
    /// `before`.
    fn line(&self, test: &str, label: &str, before: &[SubtestStatus]) -> String {
        let result = &self.by_label[label];
        let mut statuses = Vec::from_iter(result.statuses.iter().copied());
        if statuses.is_empty() {
            statuses = before.to_vec();
        }
        written_line(
            test,
            label,
            &statuses,
            result.attempt_count < self.attempt_count,
        )
    }

    /// Returns the lines of a new list, where the file is called `test`.
    pub fn new_lines(&self, test: &str) -> Vec<String> {
        let listed = self.by_label.iter();
        let listed = listed.filter(|(_, result)| result.needs_line() && result.attempt_count > 0);
        listed
            .map(|(label, _)| self.line(test, label, &[]))
            .collect()
    }

    /// Updates the lines with the given 1-based `numbers` if they refer to unexpected results. A
    /// line that is no longer needed, and has no comment, becomes `None`. Returns the lines to add.
    pub fn update(
        &self,
        test: &str,
        lines: &mut [Option<Vec<u8>>],
        numbers: &[usize],
    ) -> Vec<String> {
        let unexpected = self
            .by_label
            .iter()
            .filter(|(_, result)| result.is_unexpected);
        let mut unlisted: BTreeSet<&String> = unexpected.map(|(label, _)| label).collect();
        for number in numbers {
            let Some(line) = number.checked_sub(1).and_then(|index| lines.get_mut(index)) else {
                continue;
            };
            let text = String::from_utf8_lossy(line.as_deref().unwrap_or_default()).into_owned();
            // The list may have changed since it was loaded, so parse the line again.
            let Some((name, rule, comment)) = parts_of(&text) else {
                continue;
            };
            let label = rule.label();
            // A line that spells the test differently or omits the variant may also cover other
            // variants, so leave it alone and add an overriding line instead.
            if name != test && name != format!("{test} ({DEFAULT_VARIANT})") {
                continue;
            }
            let Some(result) = self.by_label.get(&label) else {
                continue;
            };
            if result.is_unexpected {
                let changed = self.line(name, &label, &rule.statuses) + comment;
                let is_kept = result.needs_line() || !comment.is_empty();
                *line = is_kept.then(|| changed.into_bytes());
                unlisted.remove(&label);
            } else if self.may_reach_more
                && !rule.must_match
                && result.attempt_count == self.attempt_count
            {
                // The subtest is reached again, so it must not vanish unnoticed from now on.
                let changed = written_line(name, &label, &rule.statuses, false) + comment;
                *line = Some(changed.into_bytes());
            }
        }
        let added = unlisted.iter().map(|label| self.line(test, label, &[]));
        added.collect()
    }
}

/// Whether a file crashed or timed out as its list expects. In that case, the number of subtests
/// that it reaches depends on the machine.
fn is_known_crash_or_timeout(attempt: &TestReport, subtests: &Subtests) -> bool {
    let is_allowed = |case: &TestCase| case.expectation.allows(subtests.process);
    subtests.process != Outcome::Pass && attempt.case.as_ref().is_some_and(is_allowed)
}

fn written_line(
    test: &str,
    label: &str,
    statuses: &[SubtestStatus],
    may_be_missing: bool,
) -> String {
    let mut words = Vec::from_iter(statuses.iter().copied().map(SubtestStatus::as_str));
    if may_be_missing {
        words.push(MISSING_WORD);
    }
    format!("{test} {SEPARATOR} {label} {}", words.join(" "))
}

/// Splits a subtest line into the test (with its variant), the rule and the comment.
fn parts_of(line: &str) -> Option<(&str, SubtestRule, &str)> {
    let line = line.trim_start();
    let name = name_and_variant_in(line)?;
    let read = subtests::read(line, name.len()).ok()??;
    Some((name, read.rule, read.comment))
}
