//! `--write-expectations`: a plain list of the tests that did not pass, for `--expectations` of later runs.
//!
//! If the run had the same list as its expectations, the list is updated: lines stay as they are unless an outcome was
//! unexpected. Then a line changes only if all variants and modes that it covers ran and ended alike. Otherwise, a line for
//! each variant is added, which overrides the other.
//!
//! A new list replaces what the file has, but loses nothing about tests that did not run to their end. A test that could
//! not run is never written: the cause may be the machine's, and a line that skips the test would outlast it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_judge::is_doubtful_end;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{
    Cases, Event, EventKind, Outcome, Reporter, RunEnd, TestCase, TestName, TestReport,
};
use flotilla_suites::expectations::plain::{ListLines, name_in, with_new_outcomes, written};
use flotilla_suites::{DEFAULT_VARIANT, ListedEntry, ListedTest, TestPart, listed_key};

use super::subtest_lines::EndedSubtests;
use super::{NextRun, ReportFile};
use crate::results::context::Context;
use crate::text::format::{counted, cut};
use crate::text::terminal::columns;

/// The first line of a new list.
const HEADING: &str = "# Tests that did not pass, written by runner --write-expectations.";

/// The most lines that are printed of those that a list has gained, and of those that it has lost.
const MAX_CHANGES: usize = 10;

/// Finds tests in the tree by their full names, with the entries of the known list that match them.
pub type FindListed = dyn Fn(&BTreeSet<String>) -> BTreeMap<String, ListedTest>;

/// A reporter that collects outcomes and writes the list.
pub struct Expectations {
    file: ReportFile,
    old: OldList,
    find: Box<FindListed>,
    cases: Arc<dyn Cases>,
    /// The full names of the tests that skipped themselves, or could not run.
    skipped: BTreeSet<String>,
    tests: BTreeMap<String, BTreeMap<TestPart, Ended>>,
    /// The subtests of the tests that have any, by test and variant.
    subtests: BTreeMap<String, BTreeMap<String, EndedSubtests>>,
    /// The number of unexpected outcomes that are not written, since the list skips their tests.
    skipped_by_list: Cell<u64>,
    /// The full names of the tests that could not run.
    unrun: BTreeSet<String>,
    /// Whether later files of `--expectations` override the list, so that nothing can be promised of the next run.
    pub is_overridden: bool,
    /// Whether an updated list gets lines for the failures that only imported lists expect, so that it can replace
    /// those.
    pub takes_over: bool,
    /// The number of tests that have got such lines.
    taken_over: Cell<usize>,
    /// Whether a new list keeps an old line that is also about tests of this run.
    keeps_shared_line: Cell<bool>,
}

/// What the file of a list has before the run.
pub enum OldList {
    /// The run has it as its expectations, and updates it.
    Updated(Vec<u8>),
    /// The run does not read it.
    Replaced {
        /// The file's text; empty if there is no such file.
        text: String,
        /// Whether options chose some of the tests, so that it may be about others.
        is_narrowed: bool,
    },
}

impl OldList {
    /// Returns the list of a file with these bytes, which a run with this context replaces.
    pub fn replaced(bytes: &[u8], context: &Context) -> Self {
        let is_narrowed = context.selection_with_shard() != Context::ALL_TESTS;
        Self::Replaced {
            text: String::from_utf8_lossy(bytes).into_owned(),
            is_narrowed,
        }
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Self::Updated(bytes) => bytes,
            Self::Replaced { text, .. } => text.as_bytes(),
        }
    }

    /// Whether the file is known to be a list, and not a test that was named by mistake.
    pub fn is_list(&self) -> bool {
        match self {
            Self::Updated(_) => true,
            Self::Replaced { text, .. } => text.starts_with(HEADING),
        }
    }
}

/// How a test ended in one variant and mode.
#[derive(Clone, Default)]
struct Ended {
    outcomes: BTreeSet<Outcome>,
    is_unexpected: bool,
}

impl Expectations {
    /// Creates a reporter that writes to `file` at the run's end. `cases` names the tests that are skipped.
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
            skipped: BTreeSet::new(),
            tests: BTreeMap::new(),
            subtests: BTreeMap::new(),
            skipped_by_list: Cell::default(),
            unrun: BTreeSet::new(),
            is_overridden: false,
            takes_over: false,
            taken_over: Cell::default(),
            keeps_shared_line: Cell::default(),
        }
    }

    fn add(&mut self, report: &TestReport) {
        let key = key_of(&report.name);
        // To allow an outcome that only a warm engine has had would mute a test that is sound.
        let differs_warm = report.fails_as_flaky && report.attempts().any(TestReport::is_warm);
        let has_result = report.output.is_some() && !has_lost_subtests(report) && !differs_warm;
        if !has_result {
            self.unrun.insert(key.clone());
        }
        if report.outcome == Outcome::Skip || !has_result {
            self.skipped.insert(key);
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
        let ended = self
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
        ended
            .outcomes
            .extend(attempts.iter().copied().map(outcome_once_listed));
        if report.subtests().is_none() {
            ended.is_unexpected |= report.counts_as_failure();
            return;
        }
        // The line of a file with subtests says only how its process ends.
        let variants = self.subtests.entry(key).or_default();
        let subtests = variants.entry(report.name.variant.clone()).or_default();
        for attempt in attempts {
            subtests.add(attempt);
            let is_allowed =
                |case: &TestCase| case.expectation.allows(outcome_once_listed(attempt));
            ended.is_unexpected |= !attempt.case.as_ref().is_some_and(is_allowed);
        }
    }

    /// Returns the new content of the file; `None` if it stays as it is.
    fn text(&self, end: &RunEnd) -> Option<Vec<u8>> {
        let is_complete = end.conclusion().gaps.is_empty();
        match &self.old {
            OldList::Updated(known) => Some(self.updated(known)),
            // A test may have ended in some variants only, and of those that were never listed nothing is known.
            OldList::Replaced { text, .. }
                if !is_complete && text.lines().any(|line| name_in(line).is_some()) =>
            {
                None
            }
            OldList::Replaced { text, is_narrowed } => {
                let mut lines = self.new_list(is_complete);
                lines.extend(self.about_others(text, *is_narrowed));
                Some((lines.join("\n") + "\n").into_bytes())
            }
        }
    }

    /// Predicts the result of a run with the list that was written.
    fn next_run(&self, end: &RunEnd) -> NextRun {
        if self.is_overridden {
            NextRun::Unknown("later files of --expectations override this one".into())
        } else if self.keeps_shared_line.get() {
            NextRun::Unknown("lines about these tests and others were kept".into())
        } else {
            NextRun::after(end, self.skipped_by_list.get() + self.unrun.len() as u64)
        }
    }

    /// Describes what was written, and what that means for the next run.
    fn result(&self, next_run: &NextRun) -> String {
        let path = self.file.path().display();
        let tests_with = |has: fn(&Ended) -> bool, has_below: fn(&EndedSubtests) -> bool| {
            let tests = self.tests.iter().filter(|(name, parts)| {
                let mut below = self
                    .subtests
                    .get(*name)
                    .into_iter()
                    .flat_map(BTreeMap::values);
                parts.values().any(has) || below.any(has_below)
            });
            counted(tests.count(), "test")
        };
        match self.old {
            OldList::Updated(_) => {
                let tests = tests_with(|ended| ended.is_unexpected, EndedSubtests::has_unexpected);
                let taken_over = match self.taken_over.get() {
                    0 => String::new(),
                    count => format!(", and for {} of imported lists", counted(count, "test")),
                };
                format!(
                    "updated {path} for {tests} with an unexpected outcome{taken_over}; a new run {next_run}"
                )
            }
            OldList::Replaced { .. } => {
                format!(
                    "wrote {} to {path}; a new run with --expectations {path} {next_run}",
                    tests_with(Ended::is_notable, EndedSubtests::has_failures)
                )
            }
        }
    }

    /// Returns the lines of an old list that a complete run does not replace.
    fn about_others(&self, old: &str, is_narrowed: bool) -> Vec<String> {
        let Some(mut lines) = ListLines::read(old) else {
            return Vec::new();
        };
        for (test, parts) in &self.tests {
            for part in parts.keys() {
                lines.ran(test, &part.variant, part.strict);
            }
        }
        for test in self
            .cases
            .skipped_tests()
            .map(|test| key_of(&test.name))
            .chain(self.skipped.clone())
        {
            lines.skipped(&test);
        }
        let remaining = lines.remaining(is_narrowed);
        self.keeps_shared_line
            .set(lines.has_shared_line(&remaining));
        let numbered = old.lines().zip(1..);
        numbered
            .filter(|(_, number)| remaining.contains(number))
            .map(|(line, _)| line.to_owned())
            .chain(self.about_other_modes(&mut lines))
            .collect()
    }

    /// Returns lines with what an old list says about the modes that did not run, of tests that ran in one mode.
    fn about_other_modes(&self, old: &mut ListLines) -> Vec<String> {
        let mut halves = BTreeSet::new();
        for (name, parts) in &self.tests {
            if is_in_one_mode(parts) && !old.words_for_both_modes(name).is_empty() {
                halves.insert(name.clone());
            }
        }
        let mut lines = Vec::new();
        for (name, test) in (self.find)(&halves) {
            let parts = &self.tests[&name];
            if has_other_mode(&test, parts) {
                let ran_strict = parts.keys().any(|part| part.strict);
                let mode = if ran_strict { "default" } else { "strict" };
                let words = old.words_for_both_modes(&name);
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
            lines.push(
                "# The run ended early or left suites out, so this list may be incomplete."
                    .to_owned(),
            );
        }
        let is_listed = |parts: &BTreeMap<TestPart, Ended>| parts.values().any(Ended::is_notable);
        let listed = || self.tests.iter().filter(|(_, parts)| is_listed(parts));
        // A test that ran in only one mode may have another one that was not selected, about which its line must say
        // nothing. Only the tree knows, and asking it is slow, so it is asked about these tests alone.
        let halves = listed()
            .filter(|(_, parts)| is_in_one_mode(parts))
            .map(|(name, _)| name.clone());
        let halves = (self.find)(&halves.collect());
        for (name, parts) in listed() {
            let has_other = halves
                .get(name)
                .is_some_and(|test| has_other_mode(test, parts));
            lines.extend(lines_of(&listed_name(name, &halves), parts, has_other));
        }
        for (name, variants) in &self.subtests {
            let name = written(name);
            let lines_of = |subtests: &EndedSubtests| subtests.new_lines(&name);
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

    /// Returns the subtests of each test and variant, with the key of the test and the start of their lines. These name the
    /// variant unless the test ran only in the default one: otherwise a failure in one variant would be excused in all.
    fn subtests(&self) -> Vec<(&String, String, &EndedSubtests)> {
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

    /// Returns the known list with what was unexpected.
    fn updated(&self, known: &[u8]) -> Vec<u8> {
        let may_change =
            |ended: &Ended| ended.is_unexpected || self.takes_over && ended.is_notable();
        let changed = self
            .tests
            .iter()
            .filter(|(_, parts)| parts.values().any(may_change));
        let found = (self.find)(&changed.clone().map(|(name, _)| name.clone()).collect());
        let mut lines: Vec<Vec<u8>> = known
            .split(|byte| *byte == b'\n')
            .map(<[u8]>::to_vec)
            .collect();
        // After the last line's end comes nothing.
        lines.pop_if(|last| last.is_empty());
        let mut added = Vec::new();
        for (name, parts) in changed {
            let listed = found.get(name).cloned().unwrap_or_default();
            let mut parts = parts.clone();
            added.extend(self.take_over(&listed, &mut parts));
            let mut new = Vec::new();
            for (part, ended) in parts.iter().filter(|(_, ended)| ended.is_unexpected) {
                let covering: Vec<&ListedEntry> = listed
                    .entries
                    .iter()
                    .filter(|entry| entry.parts.contains(part))
                    .collect();
                // --run-skipped has run it. The list goes on to skip it.
                if covering.iter().any(|entry| entry.skips) {
                    self.skipped_by_list.update(|count| count + 1);
                    continue;
                }
                // An existing line is rewritten only if that says nothing wrong about other runs. That holds for a line that
                // names this very test and variant. It also holds for the only line that covers the test, if it names the test
                // (not a pattern) and all variants that it covers ended alike.
                let own = covering
                    .iter()
                    .find(|entry| entry.names_test && entry.names_variant);
                let only = match covering[..] {
                    [entry] if entry.names_test && all_ended(&parts, &entry.parts, ended) => {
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
                    // The list may have changed since the tree has read it.
                    && text.contains(&entry.text)
                    && let Some(text) = with_new_outcomes(text, &ended.words())
                {
                    *line = text.into_bytes();
                } else {
                    new.push((part, ended));
                }
            }
            let name = listed_name(name, &found);
            // A test that the list does not know yet gets one line if all its variants ended alike. Otherwise each variant
            // gets a line at the end of the list, where it overrides the earlier ones.
            match new[..] {
                [(_, first), ..]
                    if listed.entries.is_empty() && all_ended(&parts, &listed.parts, first) =>
                {
                    added.push(format!("{name} {}", first.words()));
                }
                _ => {
                    added.extend(
                        new.iter()
                            .map(|(part, ended)| format!("{name} ({part}) {}", ended.words())),
                    );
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

    /// Returns the lines for those parts of a test whose outcomes only an imported list decides, if the list takes those
    /// over. They are removed from `parts`.
    fn take_over(&self, listed: &ListedTest, parts: &mut BTreeMap<TestPart, Ended>) -> Vec<String> {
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

    /// Returns the lines of the known list, with the subtests that were not as expected.
    fn with_subtests_updated(&self, lines: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let mut lines: Vec<Option<Vec<u8>>> = lines.into_iter().map(Some).collect();
        let mut changed = self.subtests();
        changed.retain(|(.., subtests)| subtests.may_change_lines());
        let found = (self.find)(&changed.iter().map(|&(name, ..)| name.clone()).collect());
        // New lines follow the last one about their file, so that they override all earlier ones and stay together.
        let mut after: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        for (name, written, subtests) in changed {
            let numbers = found.get(name).map_or(&[][..], |test| &test.subtest_lines);
            let last = numbers.iter().copied().max().unwrap_or(usize::MAX);
            let added = subtests.update(&written, &mut lines, numbers);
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

/// Returns the first lines that a list has lost and gained, each after a line break.
fn changes(old: &[u8], new: &[u8]) -> String {
    let [old, new] = [old, new].map(String::from_utf8_lossy);
    let mut text = String::new();
    for (sign, what, own, other) in [('-', "removed", &old, &new), ('+', "added", &new, &old)] {
        let other = BTreeSet::from_iter(other.lines());
        let mut lines = own
            .lines()
            .filter(|line| !other.contains(line) && name_in(line).is_some());
        for line in lines.by_ref().take(MAX_CHANGES) {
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

/// Whether a file has failed because it has too many subtests. No line could excuse that.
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
            if attempt.outcome == Outcome::Fail && is_doubtful_end(&case.judge, output.exit) =>
        {
            Outcome::Crash
        }
        _ => attempt.outcome,
    }
}

/// Returns how a list names the test with this key.
fn listed_name(key: &str, found: &BTreeMap<String, ListedTest>) -> String {
    match (found.get(key), key.strip_suffix(".mjs")) {
        (Some(test), _) => test.name.clone(),
        // A replay has no tree. In quotes, the extension would be part of the name.
        (None, Some(stem)) if written(stem) == stem => key.to_owned(),
        (None, _) => written(key).into_owned(),
    }
}

fn key_of(name: &TestName) -> String {
    listed_key(&name.path(), name.detail.as_deref())
}

/// Returns whether a test ran in all of these variants and modes, and ended in each as in this one.
fn all_ended(ran: &BTreeMap<TestPart, Ended>, parts: &BTreeSet<TestPart>, like: &Ended) -> bool {
    let is_alike = |part| {
        ran.get(part)
            .is_some_and(|ended: &Ended| ended.words() == like.words())
    };
    !parts.is_empty() && parts.iter().all(is_alike)
}

fn is_in_one_mode(ran: &BTreeMap<TestPart, Ended>) -> bool {
    ran.keys().all(|part| part.strict) || ran.keys().all(|part| !part.strict)
}

/// Returns whether a test has a mode in which it has not run.
fn has_other_mode(test: &ListedTest, ran: &BTreeMap<TestPart, Ended>) -> bool {
    let ran_in = |strict: bool| ran.keys().any(|part| part.strict == strict);
    test.parts.iter().any(|part| !ran_in(part.strict))
}

/// Returns the lines of a test in a new list: one for each mode if the modes differ, or if only one of them ran. Likewise for
/// variants, unless all have ended like the default one: a common line would excuse a failure in a variant that passes.
fn lines_of(name: &str, parts: &BTreeMap<TestPart, Ended>, has_other_mode: bool) -> Vec<String> {
    let is_like_default = |(part, ended): (&TestPart, &Ended)| {
        let default = TestPart {
            variant: DEFAULT_VARIANT.into(),
            strict: part.strict,
        };
        let default = parts.get(&default);
        default.is_some_and(|default| default.outcomes == ended.outcomes)
    };
    if !parts.iter().all(is_like_default) {
        let listed = parts.iter().filter(|(_, ended)| ended.is_notable());
        return listed
            .map(|(part, ended)| format!("{name} ({part}) {}", ended.words()))
            .collect();
    }
    let of_mode = |strict: Option<bool>| {
        let mut all = Ended::default();
        for (_, ended) in parts
            .iter()
            .filter(|(part, _)| strict.is_none_or(|strict| strict == part.strict))
        {
            all.outcomes.extend(&ended.outcomes);
            all.is_unexpected |= ended.is_unexpected;
        }
        all
    };
    let modes = [
        (" default", of_mode(Some(false))),
        (" strict", of_mode(Some(true))),
    ];
    let [(_, sloppy), (_, strict)] = &modes;
    let ran = |ended: &Ended| !ended.outcomes.is_empty();
    let differ = ran(sloppy) && ran(strict) && sloppy.words() != strict.words();
    let listed = if differ || has_other_mode {
        Vec::from(modes)
    } else {
        vec![("", of_mode(None))]
    };
    let listed = listed.into_iter().filter(|(_, ended)| ended.is_notable());
    listed
        .map(|(mode, ended)| format!("{name}{mode} {}", ended.words()))
        .collect()
}

impl Ended {
    /// True unless it only passed, as expected.
    fn is_notable(&self) -> bool {
        self.is_unexpected
            || self
                .outcomes
                .iter()
                .any(|outcome| *outcome != Outcome::Pass)
    }

    /// Returns the outcomes as a list has them.
    fn words(&self) -> String {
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
                        notice!("runner: {}{changes}", self.result(&next_run));
                    }
                    Err(error) => notice!("runner: {error}"),
                },
                None => notice!(
                    "runner: the run is incomplete, so the list of --write-expectations stays as it is; to update it \
                     with what has run, name it with --expectations too"
                ),
            },
            _ => {}
        }
    }
}
