//! Updates a plain list with the results of a run (`--write-expectations`).
//!
//! As in a lock file, the generated lines depend only on the results, and not on earlier updates.
//! What people wrote is kept, and so is the expectation of anything that did not run, except that
//! unselected variants follow `default`. Nothing here reads a file or a tree, so live runs and
//! replays give the same list.
//!
//! # The rules
//!
//! - Each test that ran gets the fewest lines that describe its results. A test keeps its
//!   expectation if it did not run, or if a later list overrides the updated one.
//! - A line is *flaky* if it has `PASS` and another outcome other than `MISSING`, or if it is
//!   `ERROR MISSING` for a harness. Outcomes are added to a flaky line, but never removed. A flaky
//!   test only gets such a line if it would otherwise fail the run.
//! - On a line that is not flaky, a pass removes all failures, except that a pass close to the
//!   timeout keeps `TIMEOUT`. A new failure replaces the line's failure if there is only one
//!   (`TIMEOUT` is kept), and is otherwise added.
//! - If a flaky pattern matches a test, the test's new line includes the pattern's outcomes, except
//!   that it only includes `PASS` if the test passed.
//! - An unexpected OOM kill isn't recorded, and without `--stress`, neither is a crash that passed
//!   on a retry. `runner` records the rest, prints the line to add by hand, and exits with code 1.
//! - If a test passes, but is listed as failing in a file that `runner` can't write, such as
//!   `test262_errors.txt`, the test gets a `PASS` line and `runner` reports that file.
//! - Comments, patterns, markers and `SKIP` are kept. If any line changes, lines are sorted, but
//!   not past a comment, a pattern or a blank line.
//! - A variant that was not selected gets the new expectation of `default`, if both had the same
//!   expectation and no status file or table distinguishes them.
//! - If a suite or directory is selected entirely, a complete run (not a replay) removes the
//!   generated lines of its deleted files and WPT variants. Other lines that match no test are only
//!   reported, such as those for tests outside a sparse checkout or in an empty submodule.
//! - A merge conflict is resolved if the run has results for all generated lines in it, and each
//!   flaky or `SKIP` line in it appears on both sides.
//! - A run of several builds, or with a stale submodule, is rejected. An interrupted or empty run,
//!   or a truncated log, changes nothing.

mod cover;
mod document;
mod keywords;
mod results;
mod test_lines;

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use flotilla_os::ReadRoot;

pub use self::document::HEADING;
use self::document::ListDocument;
use self::keywords::{ResultTopic, is_handwritten, is_lenient, keywords_of};
use self::results::TestId;
pub use self::results::{RunResults, UnreliableReason};
use self::test_lines::TestLineUpdater;
use super::conflicts::{ConflictRegion, contradictions, regions};
use super::entries::{
    ExpectationEntry, ExpectationLayer, ExpectationsFile, TEST262, TestNamingStyle,
};
use super::plain;
use crate::syntax::python::Diagnostic;

/// Why a list cannot be updated.
#[derive(Debug, thiserror::Error)]
pub enum ListUpdateError {
    /// A list is invalid.
    #[error(transparent)]
    Syntax(#[from] Diagnostic),
    /// The line with this number and text is in a conflict, and the run has no result for it.
    #[error(
        "line {0} is in a conflict, and this run has no result for it\n    {1}\nhelp: run that test in all variants (--variants exhaustive) and without later lists, or resolve this conflict by hand"
    )]
    Unsettled(usize, String),
    /// These lines, each with its number, would hide a regression if one branch has deleted them.
    #[error(
        "only one side of a conflict has these lines, and a run cannot tell if they are still needed\n    {}\nhelp: delete each line, or move it outside the conflict markers",
        .0.join("\n    ")
    )]
    OneSided(Vec<String>),
    /// The new list could not be read.
    #[error("it would exceed {} lines or {} MiB\nhelp: cover some tests with a pattern or a skip list", plain::MAX_LINES, ReadRoot::DEFAULT_MAX_BYTES >> 20)]
    TooLarge,
    /// A name in a replayed log would break this line.
    #[error("a name has a control character: {0:?}")]
    ControlCharacter(String),
}

/// The lines of a list that match no test, by their numbers.
#[derive(Debug, Default)]
pub struct UnmatchedLines {
    /// All of them.
    pub all: BTreeSet<usize>,
    /// Those whose test is gone.
    pub deleted: BTreeSet<usize>,
    /// The other lines of the selected tests. If such a line's test has no result, it was skipped.
    pub matched: BTreeSet<usize>,
}

/// A run's other plain lists, and its project's variants.
#[derive(Debug, Default)]
pub struct ListUpdater {
    /// The lists that the updated one overrides, in order.
    pub earlier: Vec<ExpectationsFile>,
    /// The lists that override it.
    pub later: Vec<ExpectationsFile>,
    /// The project's variants, whether selected or not.
    pub variants: Vec<String>,
    /// The variants that the run selected. Only the others follow `default`.
    pub selected_variants: Vec<String>,
}

/// An updated list.
#[derive(Debug)]
pub struct UpdatedList {
    /// The new text.
    pub text: String,
    /// The lines that match no test, but were kept.
    pub unmatched: Vec<String>,
    /// The lines that were removed because their test is gone.
    pub pruned: Vec<String>,
    /// The full names of the tests whose unexpected results were not recorded.
    pub unrecorded: Vec<String>,
    /// The full names of the tests that passed, but too slowly to lose their TIMEOUT.
    pub slow: Vec<String>,
    /// The full names of the tests that ran, and that this list marks SLOW.
    pub marked_slow: BTreeSet<String>,
}

impl ListUpdater {
    /// Parses a plain list, which may have a [conflict](ExpectationsFile::conflict).
    ///
    /// # Errors
    /// The text is not a plain list.
    pub fn read_list(&self, path: &Path, text: &str) -> Result<ExpectationsFile, ListUpdateError> {
        let variants = Vec::from_iter(self.variants.iter().map(String::as_str));
        Ok(plain::read(path, text, TestNamingStyle::Across, &variants)?)
    }

    /// Checks that both sides of a list's conflicts have the same flaky lines and lines with SKIP.
    ///
    /// # Errors
    /// [`ListUpdateError::OneSided`]
    pub fn check_repairable(&self, text: &str) -> Result<(), ListUpdateError> {
        let mut lenient = Vec::new();
        for ((number, line), side) in (1..).zip(text.lines()).zip(regions(text)) {
            if matches!(side, ConflictRegion::Ours | ConflictRegion::Theirs)
                && let Ok(Some(entry)) = plain::entry(line, 0, &[])
                && is_lenient(&keywords_of(&entry))
            {
                let meaning = ExpectationEntry {
                    has_comment: false,
                    ..entry
                };
                lenient.push((side, meaning, format!("line {number}: {line}")));
            }
        }
        let mut one_sided = Vec::new();
        for (side, meaning, line) in &lenient {
            if !lenient
                .iter()
                .any(|(other_side, other, _)| other_side != side && other == meaning)
            {
                one_sided.push(line.clone());
            }
        }
        if one_sided.is_empty() {
            Ok(())
        } else {
            Err(ListUpdateError::OneSided(one_sided))
        }
    }

    /// Updates the list at `path`, which has this text.
    ///
    /// # Errors
    /// The list is invalid, or has a conflict that the results don't settle.
    pub fn update(
        &self,
        path: &Path,
        text: &str,
        results: &RunResults,
        find_unmatched: impl FnOnce(&Arc<ExpectationsFile>) -> UnmatchedLines,
    ) -> Result<UpdatedList, ListUpdateError> {
        self.check_repairable(text)?;
        let mut lists = self.earlier.clone();
        lists.push(self.read_list(path, text)?);
        lists.extend_from_slice(&self.later);
        let lists = resolve_paths(lists, results);
        let target = self.earlier.len();
        let entries = &lists[target].entries;

        let mut document = ListDocument::new(text);
        // A run cannot confirm or refute what people wrote, so that is kept from both sides.
        let generated = entries.iter().filter(|entry| {
            entry.is_test_name() && ResultTopic::of(entry).is_some() && !is_handwritten(entry)
        });
        let generated = BTreeSet::from_iter(generated.map(|entry| entry.line));
        document.disputed.retain(|line| generated.contains(line));
        let mut contradicting = BTreeSet::new();
        for (first, second) in contradictions(entries) {
            contradicting.extend([first.line, second.line]);
        }
        document.disputed.extend(&contradicting);

        let mut unrecorded = BTreeSet::from_iter(&results.unrecordable);
        let mut marked_slow = BTreeSet::new();
        let mut layers_by_suite: HashMap<&str, Vec<ExpectationLayer>> = HashMap::new();
        for (id, results) in &results.tests {
            let layers = layers_by_suite.entry(&id.suite).or_insert_with(|| {
                lists
                    .iter()
                    .map(|list| ExpectationLayer::new(list, &id.suite))
                    .collect()
            });
            let test = TestLineUpdater {
                id,
                results,
                layers,
                target,
                variants: &self.variants,
                selected_variants: &self.selected_variants,
            };
            if !test.update(&mut document) {
                unrecorded.insert(id);
            }
            if test.is_marked_slow() {
                marked_slow.insert(id.full_name());
            }
        }

        let unmatched = find_unmatched(&lists[target]);
        let mut pruned = Vec::new();
        for line in unmatched.deleted.intersection(&generated) {
            pruned.extend(document.lines.remove(line));
            document.disputed.remove(line);
        }
        // The lines of skipped tests are kept, unless the list would remain invalid.
        for line in unmatched.matched.difference(&contradicting) {
            if !document.tested.contains(line) {
                document.disputed.remove(line);
            }
        }
        if let Some(line) = document
            .added
            .iter()
            .find(|line| line.contains(char::is_control))
        {
            return Err(ListUpdateError::ControlCharacter(line.clone()));
        }
        if let Some(&number) = document.disputed.first() {
            let line = text.lines().nth(number - 1).unwrap_or_default();
            return Err(ListUpdateError::Unsettled(number, line.to_owned()));
        }
        let unmatched = unmatched
            .all
            .iter()
            .filter_map(|line| document.lines.get(line));
        let unmatched = unmatched.cloned().collect();
        let text = document.into_text();
        if text.len() as u64 > ReadRoot::DEFAULT_MAX_BYTES || plain::check_list(&text).is_err() {
            return Err(ListUpdateError::TooLarge);
        }
        Ok(UpdatedList {
            pruned,
            marked_slow,
            unmatched,
            unrecorded: unrecorded.into_iter().map(TestId::full_name).collect(),
            slow: results.slow_passes.iter().map(TestId::full_name).collect(),
            text,
        })
    }
}

/// Makes the lines that give the path of a file match the tests that ran.
fn resolve_paths(
    mut lists: Vec<ExpectationsFile>,
    results: &RunResults,
) -> Vec<Arc<ExpectationsFile>> {
    let of_test262 = results.tests.keys().filter(|id| id.suite == TEST262);
    let dirs = BTreeSet::from_iter(of_test262.filter_map(|id| id.name.split('/').next()));
    for list in &mut lists {
        list.test262_dirs = dirs.iter().copied().map(String::from).collect();
        list.resolve_files(|path| {
            let names = results.names_by_file.get(path.trim_start_matches("./"));
            names.into_iter().flatten().cloned().collect()
        });
    }
    lists.into_iter().map(Arc::new).collect()
}

#[cfg(test)]
mod history_tests;
#[cfg(test)]
mod tests;
