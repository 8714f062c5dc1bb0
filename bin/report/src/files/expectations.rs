//! `--write-expectations`: writes a plain list of the tests that did not pass, for later runs to
//! use with `--expectations`.
//!
//! If the run used the same list as its expectations, the list is updated in place. Only unexpected
//! outcomes cause changes. An existing line is rewritten only if all the variants and modes it
//! covers ran and had the same outcome. Otherwise, an overriding line is appended for each variant.
//!
//! A new list replaces the file's contents, but keeps the entries for tests that did not run to
//! completion. A file with comments or rules is never replaced. A test that could not run is never
//! listed: the machine may be at fault, and a line that skips the test would outlive the problem.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_judge::is_ambiguous_exit;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{
    Cases, Event, EventKind, Outcome, Reporter, RunEnd, TestCase, TestName, TestReport,
};
use flotilla_suites::expectations::plain::{
    ListLines, is_plain_result, name_in, with_new_outcomes, written,
};
use flotilla_suites::{DEFAULT_VARIANT, ListedEntry, ListedTest, TestPart, listed_key};

use super::subtest_lines::SubtestResults;
use super::{NextRun, ReportFile};
use crate::results::context::Context;
use crate::text::format::{counted, cut};
use crate::text::terminal::columns;

/// The first line of a new list.
const HEADING: &str = "# Tests that did not pass, written by runner --write-expectations.";

/// The second line of a new list, if the run was incomplete.
const INCOMPLETE: &str =
    "# The run stopped early or excluded suites, so this list may be incomplete.";

/// The maximum number of added lines, and of removed lines, that are printed.
const MAX_PRINTED_CHANGES: usize = 10;

/// Looks up tests in the tree by full name, along with their matching entries in the existing list.
pub type FindListed = dyn Fn(&BTreeSet<String>) -> BTreeMap<String, ListedTest>;

/// A reporter that collects outcomes and writes the list.
pub struct Expectations {
    file: ReportFile,
    old: OldList,
    find: Box<FindListed>,
    cases: Arc<dyn Cases>,
    /// The full names of the tests that skipped themselves, or are in `unrecordable`.
    skipped_or_unrecordable: BTreeSet<String>,
    tests: BTreeMap<String, BTreeMap<TestPart, PartResult>>,
    /// The subtests of the tests that have any, by test and variant.
    subtests: BTreeMap<String, BTreeMap<String, SubtestResults>>,
    /// The number of unexpected outcomes that are not written because the list skips their tests.
    skipped_by_list: Cell<u64>,
    /// The full names of the tests whose result cannot be listed: they could not run, had too many
    /// subtests, or differed only in a warm engine.
    unrecordable: BTreeSet<String>,
    /// Whether later `--expectations` files override this list, which makes the next run
    /// unpredictable.
    pub is_overridden: bool,
    /// Whether to copy failures that only imported lists expect into the updated list, so that it
    /// can replace them.
    pub takes_over: bool,
    /// The number of tests copied from imported lists.
    taken_over: Cell<usize>,
    /// Whether a new list keeps an old line that also covers tests of this run.
    keeps_shared_line: Cell<bool>,
}

/// The contents of the list file before the run.
pub enum OldList {
    /// The run uses the list as its expectations, and updates it.
    ToUpdate(Vec<u8>),
    /// The run does not read the list, and replaces it.
    ToReplace {
        /// The file's contents, or an empty string if it does not exist.
        text: String,
        /// Whether only some tests were selected, so the list may cover tests outside this run.
        is_narrowed: bool,
    },
}

impl OldList {
    /// Creates [`Self::ToReplace`] from the file's contents and the run's context.
    pub fn replaced(bytes: &[u8], context: &Context) -> Self {
        let is_narrowed = context.selection_with_shard() != Context::ALL_TESTS;
        Self::ToReplace {
            text: String::from_utf8_lossy(bytes).into_owned(),
            is_narrowed,
        }
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Self::ToUpdate(bytes) => bytes,
            Self::ToReplace { text, .. } => text.as_bytes(),
        }
    }

    /// Returns the 1-based number of the first line that would be lost if the file were replaced.
    pub fn first_lost_line(&self) -> Option<usize> {
        let Self::ToReplace { text, .. } = self else {
            return None;
        };
        let is_generated = |line| [HEADING, INCOMPLETE].contains(&line) || is_plain_result(line);
        let index = text.lines().position(|line| !is_generated(line))?;
        Some(index + 1)
    }

    /// Whether the file is known to be a list, rather than a test that was specified by mistake.
    pub fn is_list(&self) -> bool {
        match self {
            Self::ToUpdate(_) => true,
            Self::ToReplace { text, .. } => text.starts_with(HEADING),
        }
    }
}

/// A test's outcomes in one variant and mode.
#[derive(Clone, Default)]
struct PartResult {
    outcomes: BTreeSet<Outcome>,
    is_unexpected: bool,
}

impl Expectations {
    /// Creates a reporter that writes to `file` at the end of the run. `cases` provides the skipped
    /// tests.
    pub fn new(
        file: ReportFile,
        old: OldList,
        find: Box<FindListed>,
        cases: Arc<dyn Cases>,
    ) -> Self {
        Self {
            file,
            old,
            find,
            cases,
            skipped_or_unrecordable: BTreeSet::new(),
            tests: BTreeMap::new(),
            subtests: BTreeMap::new(),
            skipped_by_list: Cell::default(),
            unrecordable: BTreeSet::new(),
            is_overridden: false,
            takes_over: false,
            taken_over: Cell::default(),
            keeps_shared_line: Cell::default(),
        }
    }

    fn add(&mut self, report: &TestReport) {
        let key = key_of(&report.name);
        // Don't list an outcome that only occurs in a warm engine: allowing it would mask real
        // failures of a healthy test.
        let differs_warm = report.fails_as_flaky && report.attempts().any(TestReport::is_warm);
        let is_unconfirmed = report.is_unconfirmed() && report.counts_as_failure();
        let is_recordable = report.output.is_some()
            && !has_lost_subtests(report)
            && !differs_warm
            && !is_unconfirmed;
        if !is_recordable {
            self.unrecordable.insert(key.clone());
        }
        if report.outcome == Outcome::Skip || !is_recordable {
            self.skipped_or_unrecordable.insert(key);
            return;
        }
        let strict = report
            .name
            .detail
            .as_deref()
            .is_some_and(|detail| detail.starts_with("strict"));
        let part = TestPart {
            variant: report.name.variant.clone(),
            strict,
        };
        let result = self
            .tests
            .entry(key.clone())
            .or_default()
            .entry(part)
            .or_default();
        let mut attempts: Vec<&TestReport> = report.attempts().collect();
        if report.flaky() && !report.fails_as_flaky {
            attempts = vec![report];
        }
        attempts.retain(|attempt| attempt.output.is_some());
        result
            .outcomes
            .extend(attempts.iter().copied().map(outcome_once_listed));
        if report.subtests().is_none() {
            result.is_unexpected |= report.counts_as_failure();
            return;
        }
        // For a file with subtests, the file's own line only describes how its process exits.
        let variants = self.subtests.entry(key).or_default();
        let subtests = variants.entry(report.name.variant.clone()).or_default();
        for attempt in attempts {
            subtests.add(attempt);
            let is_allowed =
                |case: &TestCase| case.expectation.allows(outcome_once_listed(attempt));
            result.is_unexpected |= !attempt.case.as_ref().is_some_and(is_allowed);
        }
    }

    /// Returns the file's new contents, or `None` to leave it unchanged.
    fn text(&self, end: &RunEnd) -> Option<Vec<u8>> {
        let is_complete = end.conclusion().gaps.is_empty();
        match &self.old {
            OldList::ToUpdate(old_text) => Some(self.updated(old_text)),
            // Don't replace an existing list after an incomplete run: a test may have finished in
            // only some variants, and nothing is known about tests that were never listed.
            OldList::ToReplace { text, .. }
                if !is_complete && text.lines().any(|line| name_in(line).is_some()) =>
            {
                None
            }
            OldList::ToReplace { text, is_narrowed } => {
                let mut lines = self.new_list(is_complete);
                lines.extend(self.lines_for_other_tests(text, *is_narrowed));
                Some((lines.join("\n") + "\n").into_bytes())
            }
        }
    }

    /// Predicts the result of a run with the list that was written.
    fn next_run(&self, end: &RunEnd) -> NextRun {
        if self.is_overridden {
            NextRun::Unknown("later --expectations files override this one".into())
        } else if self.keeps_shared_line.get() {
            NextRun::Unknown("lines that also cover other tests were kept".into())
        } else {
            NextRun::after(
                end,
                self.skipped_by_list.get() + self.unrecordable.len() as u64,
            )
        }
    }

    /// Describes what was written, and what that means for the next run.
    fn describe_update(&self, next_run: &NextRun) -> String {
        let path = self.file.path().display();
        let count_tests_with =
            |has: fn(&PartResult) -> bool, subtests_match: fn(&SubtestResults) -> bool| {
                let tests = self.tests.iter().filter(|(name, parts)| {
                    let mut subtests = self
                        .subtests
                        .get(*name)
                        .into_iter()
                        .flat_map(BTreeMap::values);
                    parts.values().any(has) || subtests.any(subtests_match)
                });
                counted(tests.count(), "test")
            };
        match self.old {
            OldList::ToUpdate(_) => {
                let tests = count_tests_with(
                    |result| result.is_unexpected,
                    SubtestResults::has_unexpected,
                );
                let taken_over = match self.taken_over.get() {
                    0 => String::new(),
                    count => format!(", and for {} from imported lists", counted(count, "test")),
                };
                format!(
                    "updated {path} for {tests} with an unexpected outcome{taken_over}; a new run {next_run}"
                )
            }
            OldList::ToReplace { .. } => {
                format!(
                    "wrote {} to {path}; a new run with --expectations {path} {next_run}",
                    count_tests_with(PartResult::is_notable, SubtestResults::has_failures)
                )
            }
        }
    }

    /// Returns the old lines that a complete run does not replace, plus new lines that preserve the
    /// expectations of modes that did not run.
    fn lines_for_other_tests(&self, old: &str, is_narrowed: bool) -> Vec<String> {
        let Some(mut lines) = ListLines::read(old) else {
            return Vec::new();
        };
        for (test, parts) in &self.tests {
            for part in parts.keys() {
                lines.record_run(test, &part.variant, part.strict);
            }
        }
        for test in self
            .cases
            .skipped_tests()
            .map(|test| key_of(&test.name))
            .chain(self.skipped_or_unrecordable.clone())
        {
            lines.record_skip(&test);
        }
        let remaining = lines.remaining(is_narrowed);
        self.keeps_shared_line
            .set(lines.has_shared_line(&remaining));
        let numbered = old.lines().zip(1..);
        numbered
            .filter(|(_, number)| remaining.contains(number))
            .map(|(line, _)| line.to_owned())
            .chain(self.lines_for_other_modes(&mut lines))
            .collect()
    }

    /// For tests that ran in only one mode, returns lines that preserve the old list's expectations
    /// for the other mode.
    fn lines_for_other_modes(&self, old: &mut ListLines) -> Vec<String> {
        let mut single_mode_tests = BTreeSet::new();
        for (name, parts) in &self.tests {
            if is_in_one_mode(parts) && !old.outcomes_for_both_modes(name).is_empty() {
                single_mode_tests.insert(name.clone());
            }
        }
        let mut lines = Vec::new();
        for (name, test) in (self.find)(&single_mode_tests) {
            let parts = &self.tests[&name];
            if has_other_mode(&test, parts) {
                let ran_strict = parts.keys().any(|part| part.strict);
                let mode = if ran_strict { "default" } else { "strict" };
                let words = old.outcomes_for_both_modes(&name);
                lines.extend(
                    words
                        .iter()
                        .map(|words| format!("{} {mode} {words}", test.name)),
                );
            }
        }
        lines
    }

    fn new_list(&self, is_complete: bool) -> Vec<String> {
        let mut lines = vec![HEADING.to_owned()];
        if !is_complete {
            lines.push(INCOMPLETE.to_owned());
        }
        let needs_line =
            |parts: &BTreeMap<TestPart, PartResult>| parts.values().any(PartResult::is_notable);
        let listed = || self.tests.iter().filter(|(_, parts)| needs_line(parts));
        // A test that ran in only one mode may have another, unselected mode, which its line must
        // not cover. Finding out requires a slow lookup in the tree, so only these tests are looked
        // up.
        let single_mode_tests = listed()
            .filter(|(_, parts)| is_in_one_mode(parts))
            .map(|(name, _)| name.clone());
        let single_mode_tests = (self.find)(&single_mode_tests.collect());
        for (name, parts) in listed() {
            let has_other = single_mode_tests
                .get(name)
                .is_some_and(|test| has_other_mode(test, parts));
            lines.extend(lines_of(
                &listed_name(name, &single_mode_tests),
                parts,
                has_other,
            ));
        }
        for (name, variants) in &self.subtests {
            let name = written(name);
            let lines_of = |subtests: &SubtestResults| subtests.new_lines(&name);
            let common = variants.get(DEFAULT_VARIANT).map(lines_of);
            match common.filter(|common| variants.values().all(|own| lines_of(own) == *common)) {
                Some(common) => lines.extend(common),
                None => {
                    for (variant, subtests) in variants {
                        lines.extend(subtests.new_lines(&format!("{name} ({variant})")));
                    }
                }
            }
        }
        lines
    }

    /// Returns the subtests of each test and variant, with the test's key and the prefix of their
    /// lines. The prefix includes the variant unless only the default one ran. A line without a
    /// variant would allow the failure in all variants.
    fn subtests(&self) -> Vec<(&String, String, &SubtestResults)> {
        let mut all = Vec::new();
        for (name, variants) in &self.subtests {
            for (variant, subtests) in variants {
                let mut start = written(name).into_owned();
                if variants.len() > 1 || variant != DEFAULT_VARIANT {
                    start += &format!(" ({variant})");
                }
                all.push((name, start, subtests));
            }
        }
        all
    }

    /// Returns the existing list, updated with the unexpected results.
    fn updated(&self, old_text: &[u8]) -> Vec<u8> {
        let may_change =
            |result: &PartResult| result.is_unexpected || self.takes_over && result.is_notable();
        let changed = self
            .tests
            .iter()
            .filter(|(_, parts)| parts.values().any(may_change));
        let found = (self.find)(&changed.clone().map(|(name, _)| name.clone()).collect());
        let mut lines: Vec<Vec<u8>> = old_text
            .split(|byte| *byte == b'\n')
            .map(<[u8]>::to_vec)
            .collect();
        // Drop the empty piece after the final newline.
        lines.pop_if(|last| last.is_empty());
        let mut added = Vec::new();
        for (name, parts) in changed {
            let listed = found.get(name).cloned().unwrap_or_default();
            let mut parts = parts.clone();
            added.extend(self.take_over(&listed, &mut parts));
            let mut new = Vec::new();
            for (part, result) in parts.iter().filter(|(_, result)| result.is_unexpected) {
                let covering: Vec<&ListedEntry> = listed
                    .entries
                    .iter()
                    .filter(|entry| entry.parts.contains(part))
                    .collect();
                // The test only ran because of --run-skipped. The list continues to skip it.
                if covering.iter().any(|entry| entry.skips) {
                    self.skipped_by_list.update(|count| count + 1);
                    continue;
                }
                // Only rewrite an existing line if that cannot misstate other runs. This is safe
                // for a line that specifies exactly this test and variant. It is also safe for the
                // only line that covers the test, if it specifies the test (not a pattern) and all
                // the variants it covers had the same outcome.
                let own = covering
                    .iter()
                    .find(|entry| entry.names_test && entry.names_variant);
                let only = match covering[..] {
                    [entry] if entry.names_test && all_match(&parts, &entry.parts, result) => {
                        Some(entry)
                    }
                    _ => None,
                };
                if let Some(entry) = own.copied().or(only)
                    && let Some(line) = entry
                        .line
                        .checked_sub(1)
                        .and_then(|index| lines.get_mut(index))
                    && let Ok(text) = std::str::from_utf8(line)
                    // Check the line's text, since the list may have changed since it was loaded.
                    && text.contains(&entry.text)
                    && let Some(text) = with_new_outcomes(text, &result.outcomes_text())
                {
                    *line = text.into_bytes();
                } else {
                    new.push((part, result));
                }
            }
            let name = listed_name(name, &found);
            // A test that is not listed yet needs only one line if all its variants had the same
            // outcome. Otherwise, append a line for each variant, which overrides the earlier ones.
            match new[..] {
                [(_, first), ..]
                    if listed.entries.is_empty() && all_match(&parts, &listed.parts, first) =>
                {
                    added.push(format!("{name} {}", first.outcomes_text()));
                }
                _ => {
                    added.extend(new.iter().map(|(part, result)| {
                        format!("{name} ({part}) {}", result.outcomes_text())
                    }));
                }
            }
        }
        lines.extend(added.into_iter().map(String::into_bytes));
        let mut text = Vec::new();
        for line in self.with_subtests_updated(lines) {
            text.extend(line);
            text.push(b'\n');
        }
        text
    }

    /// If `takes_over` is set, returns lines for the parts of a test that only an imported list
    /// covers, and removes those from `parts`.
    fn take_over(
        &self,
        listed: &ListedTest,
        parts: &mut BTreeMap<TestPart, PartResult>,
    ) -> Vec<String> {
        if !self.takes_over || !listed.is_imported {
            return Vec::new();
        }
        let is_decided = |part: &TestPart| {
            let mut entries = listed.entries.iter();
            entries.any(|entry| entry.decides && entry.parts.contains(part))
        };
        let imported;
        (*parts, imported) = std::mem::take(parts)
            .into_iter()
            .partition(|(part, _)| is_decided(part));
        let lines = lines_of(&listed.name, &imported, has_other_mode(listed, &imported));
        self.taken_over
            .update(|count| count + usize::from(!lines.is_empty()));
        lines
    }

    /// Returns the lines of the existing list, updated with the unexpected subtest results.
    fn with_subtests_updated(&self, lines: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let mut lines: Vec<Option<Vec<u8>>> = lines.into_iter().map(Some).collect();
        let mut changed = self.subtests();
        changed.retain(|(.., subtests)| subtests.may_change_lines());
        let found = (self.find)(&changed.iter().map(|&(name, ..)| name.clone()).collect());
        // Insert new lines after the last line for the same file, so that they override earlier
        // ones and stay together.
        let mut after: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        for (name, prefix, subtests) in changed {
            let numbers = found.get(name).map_or(&[][..], |test| &test.subtest_lines);
            let last = numbers.iter().copied().max().unwrap_or(usize::MAX);
            let added = subtests.update(&prefix, &mut lines, numbers);
            after.entry(last).or_default().extend(added);
        }
        let mut updated = Vec::new();
        for (number, line) in (1..).zip(lines) {
            updated.extend(line);
            let added = after.remove(&number).unwrap_or_default();
            updated.extend(added.into_iter().map(String::into_bytes));
        }
        updated.extend(after.into_values().flatten().map(String::into_bytes));
        updated
    }
}

/// Formats the first lines removed from and added to a list, each preceded by a newline.
fn changes(old: &[u8], new: &[u8]) -> String {
    let [old, new] = [old, new].map(String::from_utf8_lossy);
    let mut text = String::new();
    for (sign, what, own, other) in [('-', "removed", &old, &new), ('+', "added", &new, &old)] {
        let other = BTreeSet::from_iter(other.lines());
        let mut lines = own
            .lines()
            .filter(|line| !other.contains(line) && name_in(line).is_some());
        for line in lines.by_ref().take(MAX_PRINTED_CHANGES) {
            let line = format!("  {sign} {}", untrusted_text(line, SHORT));
            text.push_str(&format!(
                "\n{}",
                cut(&line, columns().unwrap_or(usize::MAX))
            ));
        }
        if let more @ 1.. = lines.count() {
            text.push_str(&format!("\n  ... and {more} more {what}"));
        }
    }
    text
}

/// Whether a file failed because it has too many subtests, which no list entry can allow.
fn has_lost_subtests(report: &TestReport) -> bool {
    report
        .case
        .as_ref()
        .is_some_and(|case| case.judge.subtests().is_some())
        && report.outcome == Outcome::Fail
        && report.subtests().is_none()
}

/// Returns the outcome that an attempt would have if its test were in the list.
fn outcome_once_listed(attempt: &TestReport) -> Outcome {
    if let Some(subtests) = attempt.subtests() {
        return subtests.process;
    }
    match (&attempt.case, &attempt.output) {
        (Some(case), Some(output))
            if attempt.outcome == Outcome::Fail && is_ambiguous_exit(&case.judge, output.exit) =>
        {
            Outcome::Crash
        }
        _ => attempt.outcome,
    }
}

/// Returns the name under which the test with this key is listed.
fn listed_name(key: &str, found: &BTreeMap<String, ListedTest>) -> String {
    match (found.get(key), key.strip_suffix(".mjs")) {
        (Some(test), _) => test.name.clone(),
        // A replay has no tree in which to look up the test. Write the key unquoted, because
        // quoting would make the extension part of the name.
        (None, Some(stem)) if written(stem) == stem => key.to_owned(),
        (None, _) => written(key).into_owned(),
    }
}

fn key_of(name: &TestName) -> String {
    listed_key(&name.path(), name.detail.as_deref())
}

/// Returns whether a test ran in all of `parts`, with the same outcomes as `like`.
fn all_match(
    ran: &BTreeMap<TestPart, PartResult>,
    parts: &BTreeSet<TestPart>,
    like: &PartResult,
) -> bool {
    let is_alike = |part| {
        ran.get(part)
            .is_some_and(|result: &PartResult| result.outcomes_text() == like.outcomes_text())
    };
    !parts.is_empty() && parts.iter().all(is_alike)
}

fn is_in_one_mode(ran: &BTreeMap<TestPart, PartResult>) -> bool {
    ran.keys().all(|part| part.strict) || ran.keys().all(|part| !part.strict)
}

/// Returns whether a test has a mode in which it has not run.
fn has_other_mode(test: &ListedTest, ran: &BTreeMap<TestPart, PartResult>) -> bool {
    let ran_in = |strict: bool| ran.keys().any(|part| part.strict == strict);
    test.parts.iter().any(|part| !ran_in(part.strict))
}

/// Returns a test's lines in a new list. Each mode has its own line if the modes differ or only one
/// ran. Variants share a line only if they all match the default one, since a shared line would
/// allow a failure in a variant that passes.
fn lines_of(
    name: &str,
    parts: &BTreeMap<TestPart, PartResult>,
    has_other_mode: bool,
) -> Vec<String> {
    let is_like_default = |(part, result): (&TestPart, &PartResult)| {
        let default = TestPart {
            variant: DEFAULT_VARIANT.into(),
            strict: part.strict,
        };
        let default = parts.get(&default);
        default.is_some_and(|default| default.outcomes == result.outcomes)
    };
    if !parts.iter().all(is_like_default) {
        let listed = parts.iter().filter(|(_, result)| result.is_notable());
        return listed
            .map(|(part, result)| format!("{name} ({part}) {}", result.outcomes_text()))
            .collect();
    }
    let of_mode = |strict: Option<bool>| {
        let mut all = PartResult::default();
        for (_, result) in parts
            .iter()
            .filter(|(part, _)| strict.is_none_or(|strict| strict == part.strict))
        {
            all.outcomes.extend(&result.outcomes);
            all.is_unexpected |= result.is_unexpected;
        }
        all
    };
    let modes = [
        (" default", of_mode(Some(false))),
        (" strict", of_mode(Some(true))),
    ];
    let [(_, sloppy), (_, strict)] = &modes;
    let ran = |result: &PartResult| !result.outcomes.is_empty();
    let differ = ran(sloppy) && ran(strict) && sloppy.outcomes_text() != strict.outcomes_text();
    let listed = if differ || has_other_mode {
        Vec::from(modes)
    } else {
        vec![("", of_mode(None))]
    };
    let listed = listed.into_iter().filter(|(_, result)| result.is_notable());
    listed
        .map(|(mode, result)| format!("{name}{mode} {}", result.outcomes_text()))
        .collect()
}

impl PartResult {
    /// Whether any outcome was unexpected or was not a pass.
    fn is_notable(&self) -> bool {
        self.is_unexpected
            || self
                .outcomes
                .iter()
                .any(|outcome| *outcome != Outcome::Pass)
    }

    /// Formats the outcomes as they appear in a list.
    fn outcomes_text(&self) -> String {
        self.outcomes
            .iter()
            .map(|outcome| outcome.as_str())
            .collect::<Vec<_>>()
            .join(" ")
    }
}

impl Reporter for Expectations {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => self.add(report),
            EventKind::RunFinished(end) => match self.text(end) {
                Some(text) => match self.file.update(self.old.bytes(), &text) {
                    Ok(()) => {
                        let next_run = self.next_run(end);
                        if next_run == NextRun::Passes {
                            self.file.delivery.accept();
                        }
                        let changes = changes(self.old.bytes(), &text);
                        notice!("runner: {}{changes}", self.describe_update(&next_run));
                    }
                    Err(error) => notice!("runner: {error}"),
                },
                None => notice!(
                    "runner: the run is incomplete, so the --write-expectations list was not changed\nhelp: to update it \
                     with the tests that ran, also pass it to --expectations"
                ),
            },
            _ => {}
        }
    }
}
