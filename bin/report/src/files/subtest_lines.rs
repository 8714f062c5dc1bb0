//! The lines about subtests that `--write-expectations` writes, changes and removes.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::subtests::{ERROR_PREFIX, HARNESS_WORD, MISSING_WORD};
use flotilla_messages::{Outcome, SubtestRule, SubtestStatus, Subtests, TestCase, TestReport};
use flotilla_suites::DEFAULT_VARIANT;
use flotilla_suites::expectations::plain::name_and_variant_in;
use flotilla_suites::expectations::subtests::{self, SEPARATOR};

/// How one subtest has ended, in all attempts of its file.
#[derive(Default)]
struct EndedSubtest {
    statuses: BTreeSet<SubtestStatus>,
    /// The number of attempts in which it has ended.
    attempts: usize,
    /// Whether it was not as expected, or missing.
    is_unexpected: bool,
    /// Whether it needs a line even if it has not failed.
    keeps_line: bool,
}

impl EndedSubtest {
    fn has_failed(&self) -> bool {
        self.statuses.iter().any(|status| status.is_failure())
    }

    fn needs_line(&self) -> bool {
        self.keeps_line || self.has_failed()
    }
}

/// How the subtests of one file have ended, in all its attempts.
#[derive(Default)]
pub struct EndedSubtests {
    /// The subtests by their labels. The order of these is that of the lines.
    by_label: BTreeMap<String, EndedSubtest>,
    attempts: usize,
    /// Whether the file may get further than when its lines were given [`MISSING_WORD`].
    may_get_further: bool,
}

impl EndedSubtests {
    /// Adds the results of an attempt.
    pub fn add(&mut self, attempt: &TestReport) {
        let Some(subtests) = attempt.subtests() else {
            return;
        };
        self.attempts += 1;
        self.may_get_further |= !is_known_to_be_cut(attempt, subtests);
        for result in &subtests.results {
            let ended = self.by_label.entry(result.label()).or_default();
            ended.statuses.insert(result.status);
            ended.attempts += 1;
            ended.is_unexpected |= !result.as_expected;
        }
        for label in &subtests.missing {
            let ended = self.by_label.entry(label.clone()).or_default();
            ended.is_unexpected = true;
            // One slow machine must not erase what people have noted about the subtests that it has not reached.
            // But a line for the harness would excuse the next error.
            let is_of_harness =
                label == HARNESS_WORD || label.starts_with(&format!("\"{ERROR_PREFIX}"));
            ended.keeps_line |= !subtests.is_complete() && !is_of_harness;
        }
        // The last subtest shows how far the file gets. Without it, a known error would excuse an earlier one.
        if let Some(last) = subtests.named().last()
            && !subtests.is_complete()
        {
            let ended = self.by_label.entry(last.label()).or_default();
            ended.keeps_line = true;
            ended.is_unexpected |= !attempt.as_expected;
        }
        if let Some(expected) = attempt.case.as_ref().and_then(|case| case.judge.subtests()) {
            self.keep_overriding_lines(subtests, &expected.rules);
        }
    }

    /// Keeps the lines of the surprises that several rules are about: without its line, the next rule would count.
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
        for (label, ended) in &mut self.by_label {
            ended.keeps_line |=
                ended.is_unexpected && counts.get(label).is_some_and(|count| *count > 1);
        }
    }

    /// Whether any subtest was not as expected.
    pub fn has_unexpected(&self) -> bool {
        self.by_label.values().any(|ended| ended.is_unexpected)
    }

    /// Whether an update may change any line.
    pub fn may_change_lines(&self) -> bool {
        self.may_get_further || self.has_unexpected()
    }

    /// Whether any subtest did not pass.
    pub fn has_failures(&self) -> bool {
        self.by_label.values().any(EndedSubtest::has_failed)
    }

    /// Returns the line of a subtest. One that has never ended keeps the statuses `before`.
    fn line(&self, test: &str, label: &str, before: &[SubtestStatus]) -> String {
        let ended = &self.by_label[label];
        let mut statuses = Vec::from_iter(ended.statuses.iter().copied());
        if statuses.is_empty() {
            statuses = before.to_vec();
        }
        written_line(test, label, &statuses, ended.attempts < self.attempts)
    }

    /// Returns the lines of a new list, where the file is called `test`.
    pub fn new_lines(&self, test: &str) -> Vec<String> {
        let listed = self.by_label.iter();
        let listed = listed.filter(|(_, ended)| ended.needs_line() && ended.attempts > 0);
        listed
            .map(|(label, _)| self.line(test, label, &[]))
            .collect()
    }

    /// Changes the lines of a list that have these numbers, from 1, if they are about surprises. A line that is no longer
    /// needed becomes `None`. Returns the lines to add.
    pub fn update(
        &self,
        test: &str,
        lines: &mut [Option<Vec<u8>>],
        numbers: &[usize],
    ) -> Vec<String> {
        let surprises = self
            .by_label
            .iter()
            .filter(|(_, ended)| ended.is_unexpected);
        let mut unlisted: BTreeSet<&String> = surprises.map(|(label, _)| label).collect();
        for number in numbers {
            let Some(line) = number.checked_sub(1).and_then(|index| lines.get_mut(index)) else {
                continue;
            };
            let text = String::from_utf8_lossy(line.as_deref().unwrap_or_default()).into_owned();
            // The list may have changed since the tree has read it, so the line is read again.
            let Some((name, rule, comment)) = parts_of(&text) else {
                continue;
            };
            let label = rule.label();
            // A line that names the file, or no variant, is also about other variants, so it is overridden instead.
            if name != test && name != format!("{test} ({DEFAULT_VARIANT})") {
                continue;
            }
            let Some(ended) = self.by_label.get(&label) else {
                continue;
            };
            if ended.is_unexpected {
                let changed = self.line(name, &label, &rule.statuses) + comment;
                *line = ended.needs_line().then(|| changed.into_bytes());
                unlisted.remove(&label);
            } else if self.may_get_further && !rule.must_match && ended.attempts == self.attempts {
                // The subtest is reached again, so it must not vanish unnoticed from now on.
                let changed = written_line(name, &label, &rule.statuses, false) + comment;
                *line = Some(changed.into_bytes());
            }
        }
        let added = unlisted.iter().map(|label| self.line(test, label, &[]));
        added.collect()
    }
}

/// Whether a file has crashed or timed out as its list says. How far it gets before that depends on the machine.
fn is_known_to_be_cut(attempt: &TestReport, subtests: &Subtests) -> bool {
    let is_allowed = |case: &TestCase| case.expectation.allows(subtests.process);
    subtests.process != Outcome::Pass && attempt.case.as_ref().is_some_and(is_allowed)
}

fn written_line(test: &str, label: &str, statuses: &[SubtestStatus], may_lack: bool) -> String {
    let mut words = Vec::from_iter(statuses.iter().copied().map(SubtestStatus::as_str));
    if may_lack {
        words.push(MISSING_WORD);
    }
    format!("{test} {SEPARATOR} {label} {}", words.join(" "))
}

/// Returns the test with its variant, the rule and the comment of a line about subtests.
fn parts_of(line: &str) -> Option<(&str, SubtestRule, &str)> {
    let line = line.trim_start();
    let name = name_and_variant_in(line)?;
    let read = subtests::read(line, name.len()).ok()??;
    Some((name, read.rule, read.comment))
}
