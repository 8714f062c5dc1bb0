//! Tests that skipped themselves, by their reasons.

use std::collections::BTreeMap;

use flotilla_messages::{TestName, TestReport};

/// Maximum number of reasons that are listed.
const REASONS: usize = 10;

/// The tests that skipped themselves.
#[derive(Clone, Debug, Default)]
pub struct Skips {
    /// The number of tests for each reason, and the first of them.
    by_reason: BTreeMap<String, (u64, TestName)>,
}

impl Skips {
    /// Adds a test if it skipped itself.
    pub fn note(&mut self, report: &TestReport) {
        let Some(reason) = report.skip_reason() else {
            return;
        };
        match self.by_reason.get_mut(reason) {
            Some((count, _)) => *count += 1,
            None => drop(
                self.by_reason
                    .insert(reason.to_owned(), (1, report.name.clone())),
            ),
        }
    }

    /// Returns one line for each reason, the most frequent first: `  own/a (default): skipped: needs root`.
    pub fn lines(&self) -> Vec<String> {
        let mut all: Vec<_> = self.by_reason.iter().collect();
        all.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
        let line = |(reason, (count, first)): &(&String, &(u64, TestName))| match count {
            1 => format!("  {first}: skipped: {reason}"),
            many => format!("  {first} and {} more: skipped: {reason}", many - 1),
        };
        let mut lines: Vec<String> = all.iter().take(REASONS).map(line).collect();
        if let more @ 1.. = all.len().saturating_sub(REASONS) {
            lines.push(format!("  ... and tests with {more} more reasons"));
        }
        lines
    }
}
