//! The lines about subtests that `--write-expectations` writes, changes and removes.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::{Judge, SubtestRule, SubtestStatus, TestReport};
use flotilla_suites::expectations::plain::name_in;
use flotilla_suites::expectations::subtests::{self, SEPARATOR};

/// How the subtests of one file have ended, in all its attempts.
#[derive(Default)]
pub struct EndedSubtests {
    /// The statuses of each subtest, by its label. The order of these is that of the lines.
    statuses: BTreeMap<String, BTreeSet<SubtestStatus>>,
    /// The labels of those that were not as expected, or missing.
    surprises: BTreeSet<String>,
    /// Those of them that more than one rule is about, so that they need a line even if they pass.
    shadowed: BTreeSet<String>,
}

impl EndedSubtests {
    /// Adds the results of an attempt.
    pub fn add(&mut self, attempt: &TestReport) {
        let Some(subtests) = attempt.subtests() else {
            return;
        };
        let rules: &[SubtestRule] = match attempt.case.as_ref().map(|case| &case.judge) {
            Some(Judge::Subtests { rules, .. }) => rules,
            _ => &[],
        };
        for result in &subtests.results {
            let statuses = self.statuses.entry(result.label()).or_default();
            statuses.insert(result.status);
        }
        for result in subtests.unexpected() {
            let matching = rules
                .iter()
                .filter(|rule| rule.matches(result.name.as_deref()));
            self.add_surprise(result.label(), matching.count());
        }
        for label in &subtests.missing {
            let same = rules.iter().filter(|rule| rule.label() == *label);
            self.add_surprise(label.clone(), same.count());
        }
    }

    fn add_surprise(&mut self, label: String, rules: usize) {
        if rules > 1 {
            self.shadowed.insert(label.clone());
        }
        self.surprises.insert(label);
    }

    /// Whether any subtest was not as expected.
    pub fn has_surprises(&self) -> bool {
        !self.surprises.is_empty()
    }

    /// Whether any subtest did not pass.
    pub fn has_failures(&self) -> bool {
        self.statuses.keys().any(|label| self.has_failed(label))
    }

    fn has_failed(&self, label: &str) -> bool {
        let mut statuses = self.statuses.get(label).into_iter().flatten();
        statuses.any(|status| *status != SubtestStatus::Pass)
    }

    /// Returns the line of a subtest. One that is missing may pass, so that no rule misses it.
    fn line(&self, test: &str, label: &str) -> String {
        let words = match self.statuses.get(label) {
            Some(statuses) => {
                Vec::from_iter(statuses.iter().map(|status| status.as_str())).join(" ")
            }
            None => SubtestStatus::Pass.to_string(),
        };
        format!("{test} {SEPARATOR} {label} {words}")
    }

    /// Returns the lines of a new list, where the file is called `test`.
    pub fn new_lines(&self, test: &str) -> Vec<String> {
        let failed = self.statuses.keys().filter(|label| self.has_failed(label));
        failed.map(|label| self.line(test, label)).collect()
    }

    /// Changes the lines of a list that have these numbers, from 1, if they are about surprises. A line that is no longer
    /// needed becomes `None`. Returns the lines to add.
    pub fn update(
        &self,
        test: &str,
        lines: &mut [Option<Vec<u8>>],
        numbers: &[usize],
    ) -> Vec<String> {
        let mut unlisted = self.surprises.clone();
        for number in numbers {
            let Some(line) = number.checked_sub(1).and_then(|index| lines.get_mut(index)) else {
                continue;
            };
            let text = String::from_utf8_lossy(line.as_deref().unwrap_or_default()).into_owned();
            // The list may have changed since the tree has read it, so the line is read again.
            let Some((name, label, comment)) = parts_of(&text) else {
                continue;
            };
            if !self.surprises.contains(&label) || name.trim_end_matches(".js") != test {
                continue;
            }
            let is_needed = self.has_failed(&label) || self.shadowed.contains(&label);
            *line = is_needed.then(|| (self.line(name, &label) + comment).into_bytes());
            unlisted.remove(&label);
        }
        unlisted
            .iter()
            .map(|label| self.line(test, label))
            .collect()
    }
}

/// Returns the test, the label of the subtests and the comment of a line about subtests.
fn parts_of(line: &str) -> Option<(&str, String, &str)> {
    let line = line.trim_start();
    let name = name_in(line)?;
    let read = subtests::read(line, name.len()).ok()??;
    Some((name, read.rule.label(), read.comment))
}
