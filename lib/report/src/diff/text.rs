//! The output of `runner diff`, as text and as JSON.

use serde::Serialize;

use super::ChangeKind::*;
use super::{ChangedTest, GROUPS, NamedTest, RecordedResult, RunDiff};
use crate::text::format::{and_more, sentence};
use crate::text::printable::on_one_line;

/// The maximum number of tests shown in a list that needs no action.
const MAX_NAMED: usize = 20;

/// The fields of `--json`. A test appears in at most one list, apart from `flaky`.
#[derive(Serialize)]
struct DiffForm<'a> {
    newly_failing: Vec<&'a ChangedTest>,
    newly_passing: Vec<&'a ChangedTest>,
    expected_now: Vec<&'a ChangedTest>,
    not_expected_any_more: Vec<&'a ChangedTest>,
    still_failing: Vec<&'a ChangedTest>,
    flaky: Vec<&'a NamedTest>,
    skipped_now: Vec<&'a ChangedTest>,
    not_run_any_more: Vec<&'a NamedTest>,
    new_tests: Vec<&'a NamedTest>,
    is_partial: bool,
    notes: &'a [String],
}

impl RunDiff {
    /// Formats the difference as text.
    pub fn text(&self) -> String {
        let mut lines = Vec::new();
        for (title, kinds) in GROUPS {
            let changes = self.of(kinds);
            if changes.is_empty() {
                continue;
            }
            let limit = match kinds[0] {
                Broken | Fixed | Worse | NoLongerExpected | Flaky => usize::MAX,
                _ => MAX_NAMED,
            };
            lines.push(format!("{} {title}:", changes.len()));
            lines.extend(changes.iter().take(limit).map(|change| line(change)));
            lines.extend(and_more(changes.len(), limit, " (--json shows all)"));
        }
        lines.extend(self.still_failing_line());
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

    /// Counts the tests that fail exactly as before, if there are any.
    fn still_failing_line(&self) -> Option<String> {
        let failing = self.of(&[StillFailing]);
        let is_known = |change: &&&ChangedTest| matches!(change.now, RecordedResult::Judged(now) if now.verdict.as_expected);
        match (failing.len(), failing.iter().filter(is_known).count()) {
            (0, _) => None,
            (count, 0) => Some(format!("{count} still failing.")),
            (count, known) => Some(format!("{count} still failing ({known} known).")),
        }
    }

    /// Formats the difference as one JSON object.
    pub fn json(&self) -> String {
        let names = |kinds| {
            self.of(kinds)
                .into_iter()
                .map(|change| &change.test)
                .collect()
        };
        let form = DiffForm {
            newly_failing: self.of(&[Broken, NewFailure]),
            newly_passing: self.of(&[Fixed]),
            expected_now: self.of(&[NowExpected]),
            not_expected_any_more: self.of(&[NoLongerExpected]),
            still_failing: self.of(&[StillFailing, Worse, Milder]),
            flaky: names(&[Flaky]),
            skipped_now: self.of(&[SkippedPass, SkippedFailure]),
            not_run_any_more: names(&[NoLongerRun]),
            new_tests: names(&[Unskipped, NewPass, NewKnownFailure]),
            is_partial: self.is_partial,
            notes: &self.notes,
        };
        // Cannot fail: the value contains only strings and lists.
        serde_json::to_string(&form).unwrap_or_default() + "\n"
    }
}

/// Formats a test with those of its results that its kind doesn't imply.
fn line(
    ChangedTest {
        test,
        before,
        now,
        kind,
    }: &ChangedTest,
) -> String {
    match kind {
        NewPass | NoLongerRun => format!("  {test}"),
        Fixed | Unskipped => format!("  {test}: was {before}"),
        NewKnownFailure | SkippedPass | SkippedFailure => format!("  {test}: {now}"),
        _ => format!("  {test}: {now} (was {before})"),
    }
}
