//! A comparison as Markdown, for the summary of a pull request: both scores, and the files that
//! changed.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::wording::counted;

use super::ChangeKind::*;
use super::{RunDiff, ScoredResults};
use crate::text::format::{clause, sentence};
use crate::text::markdown::escape_markdown;

/// The maximum number of files in a list.
const MAX_FILES: usize = 50;
/// The maximum size of a list in bytes.
const MAX_LIST_BYTES: usize = 10_000;
/// The size in bytes from which lists only have their titles, since a comment on GitHub is limited
/// to 65,536 characters.
const MAX_BYTES: usize = 50_000;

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

    let files = |kinds| {
        let changes = difference.of(kinds).into_iter();
        // All modes, variants and subtests of a file have the same name.
        BTreeSet::from_iter(changes.map(|change| change.test.name.as_str()))
    };
    let fixed = files(&[Fixed]);
    // A file only adds to the score once all of its modes and subtests pass.
    let mut failing = BTreeSet::new();
    for (test, result) in &later.results.judged {
        if result.verdict.is_failure() {
            failing.insert(test.name.as_str());
        }
    }
    let lists = [
        ("Broken", files(&[Broken])),
        (
            "Failing, and not run before",
            files(&[NewFailure, NewKnownFailure]),
        ),
        ("Now crashing or timing out", files(&[Worse])),
        ("No longer expected", files(&[NoLongerExpected])),
        ("Passed before, now skipped", files(&[SkippedPass])),
        ("Fixed", &fixed - &failing),
        ("Fixed in part", &fixed & &failing),
        ("No longer skipped", files(&[Unskipped])),
        ("Failing without the crash or timeout", files(&[Milder])),
        ("Flaky", files(&[Flaky])),
        ("Now expected", files(&[NowExpected])),
        ("Failed before, now skipped", files(&[SkippedFailure])),
        ("No longer run", files(&[NoLongerRun])),
        ("New", files(&[NewPass])),
    ];
    if lists.iter().all(|(_, files)| files.is_empty()) {
        text.push_str("No file was broken or fixed.\n\n");
    }
    for (label, files) in &lists {
        let room = MAX_LIST_BYTES.min(MAX_BYTES.saturating_sub(text.len()));
        text.push_str(&file_list(label, files, room));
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

/// Returns a run's formatted scores, keyed by title. A run without a scored suite gets its pass
/// count instead.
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
            .judged
            .iter()
            .filter(|(test, _)| test.subtest.is_empty());
        let passed = tests
            .clone()
            .filter(|(_, result)| !result.verdict.is_failure())
            .count();
        rows.insert(
            "Tests that pass".into(),
            format!("{passed} of {}{partial}", tests.count()),
        );
    }
    rows
}

/// Returns a titled list of the first few files in about `room` bytes, or nothing if there are
/// none.
fn file_list(label: &str, files: &BTreeSet<&str>, room: usize) -> String {
    if files.is_empty() {
        return String::new();
    }
    let mut text = format!("**{label}: {}**\n\n", counted(files.len(), "file"));
    let mut left = files.len();
    for name in files.iter().take(MAX_FILES) {
        let line = format!("- {}\n", escape_markdown(name, true));
        if text.len() + line.len() > room {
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
