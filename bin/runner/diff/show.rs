//! A difference as text and as JSON.

use std::fmt::Display;

use super::compare::{ChangedTest, Difference};
use crate::format::sentence;
use crate::printable::on_one_line;

/// How many tests a list names that needs no action.
const MAX_NAMED: usize = 20;

impl Difference {
    /// The difference as text.
    pub fn text(&self) -> String {
        let mut text = String::new();
        let changed =
            |one: &ChangedTest| format!("{}: {} (it was {})", one.test, one.now, one.before);
        let now = |one: &ChangedTest| format!("{}: {}", one.test, one.now);
        let before = |one: &ChangedTest| format!("{}: it was {}", one.test, one.before);
        section(
            &mut text,
            "newly failing",
            self.newly_failing.iter().map(changed),
            usize::MAX,
        );
        section(
            &mut text,
            "newly passing",
            self.newly_passing.iter().map(before),
            usize::MAX,
        );
        section(
            &mut text,
            "no longer expected",
            self.not_expected_any_more.iter().map(changed),
            usize::MAX,
        );
        section(
            &mut text,
            "now expected",
            self.expected_now.iter().map(changed),
            MAX_NAMED,
        );
        let either = self.not_unexpected_any_more.iter().map(changed);
        section(&mut text, "no longer unexpected", either, MAX_NAMED);
        section(
            &mut text,
            "flaky",
            self.flaky.iter().map(ToString::to_string),
            usize::MAX,
        );
        self.add_still_failing(&mut text);
        section(
            &mut text,
            "now skipped",
            self.skipped_now.iter().map(now),
            MAX_NAMED,
        );
        section(
            &mut text,
            "no longer run",
            self.not_run_any_more.iter(),
            MAX_NAMED,
        );
        section(&mut text, "new", self.new_tests.iter(), MAX_NAMED);
        if text.is_empty() {
            let among = if self.is_partial {
                " among the tests that ran in both"
            } else {
                ""
            };
            line(&mut text, &format!("No differences{among}."));
        }
        for note in &self.notes {
            line(
                &mut text,
                &sentence(&format!("Note: {}", on_one_line(note))),
            );
        }
        text
    }

    /// Adds the number of tests that still fail, and names those that fail in another way.
    fn add_still_failing(&self, text: &mut String) {
        let expected = match self.still_failing_as_expected() {
            0 => String::new(),
            expected => format!(" ({expected} as expected)"),
        };
        let otherwise: Vec<&ChangedTest> = self
            .still_failing
            .iter()
            .filter(|one| one.before != one.now)
            .collect();
        let tail = if otherwise.is_empty() {
            "."
        } else {
            "; these fail differently:"
        };
        if !self.still_failing.is_empty() {
            line(
                text,
                &format!("{} still failing{expected}{tail}", self.still_failing.len()),
            );
        }
        for one in otherwise {
            line(
                text,
                &format!("  {}: {} (it was {})", one.test, one.now, one.before),
            );
        }
    }

    /// The difference as one JSON object.
    pub fn json(&self) -> String {
        // Cannot fail: strings in lists only.
        let mut text = serde_json::to_string(self).unwrap_or_default();
        text.push('\n');
        text
    }
}

/// Adds `3 WHAT:` and one line for each test, at most `limit` of them; nothing if there are none.
fn section<T: Display>(
    text: &mut String,
    what: &str,
    tests: impl ExactSizeIterator<Item = T>,
    limit: usize,
) {
    let count = tests.len();
    if count == 0 {
        return;
    }
    line(text, &format!("{count} {what}:"));
    for test in tests.take(limit) {
        line(text, &format!("  {test}"));
    }
    if count > limit {
        line(
            text,
            &format!("  ... and {} more (--json has all)", count - limit),
        );
    }
}

fn line(text: &mut String, line: &str) {
    text.push_str(line);
    text.push('\n');
}
