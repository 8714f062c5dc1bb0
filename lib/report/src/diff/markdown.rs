//! A comparison as Markdown, for the summary of a pull request: both scores, and the files that changed.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::wording::counted;

use super::{ChangedTest, RecordedResult, RunDiff, ScoredResults};
use crate::text::format::{clause, sentence};
use crate::text::markdown::escape_markdown;

/// The maximum number of files in a list.
const MAX_FILES: usize = 50;
/// The maximum size of a list in bytes, since a comment on GitHub is limited to 65,536 characters.
const MAX_LIST_BYTES: usize = 10_000;

/// Returns the comparison of two runs. `difference` is that of their results.
pub fn comparison_markdown(
    earlier: &ScoredResults,
    later: &ScoredResults,
    difference: &RunDiff,
) -> String {
    let mut text = String::from("### Changes\n\n| | Before | Now |\n|---|---:|---:|\n");
    let [before, now] = [earlier, later].map(scores);
    for title in BTreeSet::from_iter(before.keys().chain(now.keys())) {
        let [before, now] =
            [&before, &now].map(|scores| scores.get(title).map_or("", String::as_str));
        text.push_str(&format!("| {} | {before} | {now} |\n", plain(title)));
    }
    text.push('\n');

    // When an engine gains a feature, its tests usually go from skipped to passing, so list those as fixed.
    let unskipped = difference.new_tests.iter().filter(|test| {
        matches!(earlier.results.result_of(test), RecordedResult::Skipped(_))
            && is_pass(&later.results.result_of(test))
    });
    let mut fixed = files(&difference.newly_passing);
    fixed.extend(unskipped.map(|test| test.name.as_str()));
    // List tests that went from passing to skipped, or skipping a test would hide that it broke.
    let skipped = difference
        .skipped_now
        .iter()
        .filter(|test| is_pass(&test.before));
    // A file only adds to the score once all of its modes and subtests pass.
    let verdicts = later.results.verdicts.iter();
    let failing = BTreeSet::from_iter(
        verdicts
            .filter(|(_, verdict)| verdict.is_failure())
            .map(|(test, _)| test.name.as_str()),
    );
    let (broken, new): (Vec<_>, Vec<_>) = difference
        .newly_failing
        .iter()
        .partition(|test| is_pass(&test.before));
    let mut new_failures = files(new);
    let known = difference
        .new_tests
        .iter()
        .filter(|test| !is_pass(&later.results.result_of(test)));
    new_failures.extend(known.map(|test| test.name.as_str()));
    let lists = [
        ("Broken", files(broken)),
        ("Failing, and not run before", new_failures),
        ("Fixed", &fixed - &failing),
        ("Fixed in part", &fixed & &failing),
        ("Passed before, now skipped", files(skipped)),
    ];
    if lists.iter().all(|(_, files)| files.is_empty()) {
        text.push_str("No file was broken or fixed.\n\n");
    }
    for (label, files) in &lists {
        text.push_str(&file_list(label, files));
    }
    for (name, now) in &later.suite_commits {
        if let Some(before) = earlier.suite_commits.get(name)
            && before != now
        {
            let note = format!("{name} has moved from commit {before:.10} to {now:.10}.");
            text.push_str(&format!("> {}\n\n", plain(&note)));
        }
    }
    for note in &difference.notes {
        text.push_str(&format!("> {}\n\n", plain(&sentence(note))));
    }
    text + &format!(
        "Compared with {}.\n\n",
        plain(&(earlier.title.clone() + &earlier.at_commit))
    )
}

/// Returns a run's formatted scores, keyed by title. A run without a scored suite gets its pass count instead.
fn scores(run: &ScoredResults) -> BTreeMap<String, String> {
    let partial = if run.is_partial { ", partial" } else { "" };
    let mut rows = BTreeMap::new();
    for (label, scores) in run.scores.iter() {
        let total = scores.total();
        rows.insert(
            format!("{}{}", scores.suite(), clause(" (", label, ")")),
            format!(
                "{} ({} of {} files{partial})",
                total.percent(),
                total.passed,
                total.tests
            ),
        );
    }
    if rows.is_empty() {
        let tests = run
            .results
            .verdicts
            .iter()
            .filter(|(test, _)| test.subtest.is_empty());
        let passed = tests
            .clone()
            .filter(|(_, verdict)| !verdict.is_failure())
            .count();
        rows.insert(
            "Tests that pass".into(),
            format!("{passed} of {}{partial}", tests.count()),
        );
    }
    rows
}

fn is_pass(result: &RecordedResult) -> bool {
    matches!(result, RecordedResult::Verdict(verdict) if !verdict.is_failure())
}

/// Returns the distinct file names of these tests. All modes, variants and subtests of a file have the same name.
fn files<'a>(tests: impl IntoIterator<Item = &'a ChangedTest>) -> BTreeSet<&'a str> {
    tests
        .into_iter()
        .map(|changed| changed.test.name.as_str())
        .collect()
}

/// Returns a titled list of the first few files, or nothing if there are none.
fn file_list(label: &str, files: &BTreeSet<&str>) -> String {
    if files.is_empty() {
        return String::new();
    }
    let mut text = format!("**{label}: {}**\n\n", counted(files.len(), "file"));
    let mut left = files.len();
    for name in files.iter().take(MAX_FILES) {
        let line = format!("- {}\n", escape_markdown(name, true));
        if text.len() + line.len() > MAX_LIST_BYTES {
            break;
        }
        text.push_str(&line);
        left -= 1;
    }
    if left > 0 {
        text.push_str(&format!("- and {left} more\n"));
    }
    text + "\n"
}

fn plain(text: &str) -> String {
    escape_markdown(&untrusted_text(text, LONG), false)
}
