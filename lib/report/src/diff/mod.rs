//! Compares the results of two runs, for `runner diff`, the HTML report and the job summary.

mod kind;
mod markdown;
mod results;
mod scored;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use serde::Serialize;

use crate::text::format::as_printed;

pub use kind::ChangeKind;
pub(crate) use markdown::comparison_markdown;
pub use results::{JudgedResult, NamedTest, RecordedResult, RecordedResults};
pub use scored::run_title;
pub(crate) use scored::{ScoredResults, at_commit};

/// The titles under which `runner diff` and the HTML report list changes, the most urgent first.
pub(crate) const GROUPS: [(&str, &[ChangeKind]); 10] = {
    use ChangeKind::*;
    [
        ("newly failing", &[Broken, NewFailure]),
        ("newly passing", &[Fixed]),
        ("failing differently", &[Worse, Milder]),
        ("no longer expected", &[NoLongerExpected]),
        ("now expected", &[NowExpected]),
        ("flaky", &[Flaky]),
        ("now skipped", &[SkippedPass, SkippedFailure]),
        ("no longer skipped", &[Unskipped]),
        ("no longer run", &[NoLongerRun]),
        ("new", &[NewPass, NewKnownFailure]),
    ]
};

/// A test whose result differs between the two runs, or that still fails.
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
    /// The kind of the change.
    #[serde(skip)]
    pub kind: ChangeKind,
}

/// The difference between two runs, based on actual outcomes rather than expectations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunDiff {
    /// The changes, sorted by test.
    changes: Vec<ChangedTest>,
    /// Whether some tests could not be compared, because a run is incomplete or the runs selected
    /// different tests.
    pub is_partial: bool,
    /// Notes on why the comparison is partial.
    pub notes: Vec<String>,
}

impl RunDiff {
    /// Compares an earlier and a later run.
    pub fn between(old: &RecordedResults, new: &RecordedResults) -> Self {
        let tests: BTreeSet<&NamedTest> = old.tests().chain(new.tests()).collect();
        let changes = tests.into_iter().filter_map(|test| {
            let (before, now) = (old.result_of(test), new.result_of(test));
            Some(ChangedTest {
                kind: ChangeKind::between(&before, &now)?,
                test: test.clone(),
                before,
                now,
            })
        });
        let mut difference = Self {
            changes: changes.collect(),
            is_partial: old.incomplete_because.is_some() || new.incomplete_because.is_some(),
            notes: notes(old, new),
        };
        if !difference.is_partial {
            difference.note_selections(old, new);
        }
        difference
    }

    /// Like [`Self::between`], for a report. A partial comparison may have a whole suite that only
    /// one run has reached, so those tests are only counted, unless they fail unexpectedly.
    pub(crate) fn for_report(old: &RecordedResults, new: &RecordedResults) -> Self {
        let mut difference = Self::between(old, new);
        if !difference.is_partial {
            return difference;
        }
        let is_uncompared = |change: &mut ChangedTest| {
            change.kind != ChangeKind::NewFailure
                && [&change.before, &change.now].contains(&&RecordedResult::NotRun)
        };
        let count = difference.changes.extract_if(.., is_uncompared).count();
        if count > 0 {
            let note = format!("tests that only one run reached are not listed: {count}");
            difference.notes.push(note);
        }
        difference
    }

    /// Returns the changes of these kinds. A test that was flaky within the later run also counts
    /// as [flaky](ChangeKind::Flaky), whatever its kind.
    pub fn of(&self, kinds: &[ChangeKind]) -> Vec<&ChangedTest> {
        let wants_flaky = kinds.contains(&ChangeKind::Flaky);
        let is_wanted = |change: &&ChangedTest| {
            kinds.contains(&change.kind)
                || wants_flaky && matches!(change.now, RecordedResult::Judged(now) if now.is_flaky)
        };
        self.changes.iter().filter(is_wanted).collect()
    }

    /// Whether a test that passed before, or a new test that should pass, now fails.
    pub fn has_new_failures(&self) -> bool {
        !self
            .of(&[ChangeKind::Broken, ChangeKind::NewFailure])
            .is_empty()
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
