//! The HTML report of a recorded run: a single file that works offline.
//!
//! [`HtmlReporter`] collects the page's data from the events and embeds it as one block of JSON,
//! which `assets/model.js` reads. Each test and attempt is a row of numbers, strings are indices into
//! a shared table, and times are in microseconds. Size budgets keep the file small even if every
//! test fails.

pub mod from_record;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use flotilla_messages::untrusted::{
    LONG, plain_message, untrusted_cause, untrusted_lines, with_styles_shown,
};
use flotilla_messages::wording::{counted, short_list};
use flotilla_messages::{
    CapturedStream, CaseId, Event, EventKind, ExitCode, Outcome, ProcessOutput, Reporter, RunEnd,
    RunHeader, RunSummary, TestCaseProvider, TestName, TestReport, Verdict,
};
use maud::html;
use serde::Serialize;
use serde_json::{Value, json};

use crate::console::matrix::{MatrixCell, VerdictMatrix};
use crate::diff::{NamedTest, RecordedResult};
use crate::files::conformance::ConfigurationScores;
use crate::html::timeline::{AttemptSpan, MachineTrack, TimelineCollector, TrackMark};
use crate::record::split_label;
use crate::results::context::ReporterContext;
use crate::results::failed_tests::FailedTests;
use crate::results::failure;
use crate::results::label::ResultLabel;
use crate::results::page::{self, StringTable, embedded, shown};
use crate::results::summary::summary_line;
use crate::text::format::{clause, sentence};
use crate::text::printable::{printable, printable_text};

/// The byte budget for failure details. Together with [`MESSAGE_BUDGET_BYTES`], it keeps 80,000
/// tests below 15 MB even if all fail.
const EVIDENCE_BUDGET_BYTES: usize = 3_000_000;
/// The byte budget for messages in lists. Duplicates are only counted once.
const MESSAGE_BUDGET_BYTES: usize = 1_000_000;
/// The maximum length of a message in a list, in characters.
const MAX_MESSAGE_CHARS: usize = 300;

/// The maximum number of causes in a ranking. The remaining ones form one group.
const MAX_CAUSES: usize = 1000;

/// Information about a run that does not come from its events.
#[derive(Debug)]
pub struct RunMetadata {
    /// The run's title, such as `run 12 of 2026-11-30 18:07 UTC`.
    pub title: String,
    /// What was tested, such as `v8 at 1a2b3c4d5e`.
    pub project: String,
    /// When each failed test started failing, keyed by path and variation.
    pub failing_since: HashMap<NamedTest, String>,
    /// Names and values for the page's footer.
    pub facts: Vec<(&'static str, String)>,
    /// Whether the log lacks its final line.
    pub is_cut: bool,
    /// The differences from an earlier run.
    pub changes: Option<PageChanges>,
    /// The verdicts by configuration, if the run has several.
    pub matrix: Option<VerdictMatrix>,
    /// For each configuration whose score is partial, the reason.
    pub partial_scores: BTreeMap<String, String>,
}

/// The maximum number of configurations that the warning about an incomplete run lists.
const MAX_NAMED_LABELS: usize = 5;

/// The data of an HTML report, apart from the run's conclusion.
///
/// The conclusion can still change after the page is first written, as when an expectations file is
/// updated.
#[derive(Debug)]
pub struct ReportPage {
    data: Value,
    /// Whether the log lacks its final line.
    is_cut: bool,
    /// In a matrix, the labels of the configurations in which some tests have no result.
    unfinished_labels: BTreeSet<String>,
}

impl ReportPage {
    /// Renders the HTML file, with the conclusion from `end`.
    pub fn html(&mut self, end: &RunEnd) -> String {
        let (tone, text) = headline(end, self.is_cut);
        self.data["headline"] = json!({"tone": tone, "text": text});
        self.data["warning"] = warning(end, self.is_cut, &self.unfinished_labels).into();
        document(&self.data, (!self.is_cut).then_some(end))
    }
}

/// A reporter that collects what the page shows.
pub struct HtmlReporter {
    context: ReporterContext,
    timeline: TimelineCollector,
    header: RunHeader,
    tests: Vec<PageTest>,
    evidence: Vec<(CaseId, Vec<AttemptEvidence>)>,
    evidence_budget: PageBudget,
    /// The budget for known failures and unexpected passes, which must not crowd out new failures.
    minor_evidence_budget: PageBudget,
    failed: FailedTests,
    known_failures: FailedTests,
    messages: HashSet<String>,
    warnings: BTreeSet<String>,
    message_budget: PageBudget,
    end: Option<(RunEnd, Duration)>,
}

impl HtmlReporter {
    /// Creates a report with an empty timeline.
    pub fn new(context: ReporterContext, timeline: TimelineCollector) -> Self {
        Self {
            context,
            timeline,
            header: RunHeader::default(),
            tests: Vec::new(),
            evidence: Vec::new(),
            evidence_budget: PageBudget(EVIDENCE_BUDGET_BYTES),
            minor_evidence_budget: PageBudget(EVIDENCE_BUDGET_BYTES / 3),
            failed: FailedTests::default(),
            known_failures: FailedTests::default(),
            messages: HashSet::new(),
            warnings: BTreeSet::new(),
            message_budget: PageBudget(MESSAGE_BUDGET_BYTES),
            end: None,
        }
    }

    /// Returns the page, or `None` before the run's last event. `cases` provides the tests
    /// without a verdict.
    pub fn into_page(
        mut self,
        cases: &dyn TestCaseProvider,
        scores: &ConfigurationScores,
        about: RunMetadata,
    ) -> Option<ReportPage> {
        let (end, elapsed) = self.end?;
        let tracks = self.timeline.tracks();
        add_tests_without_verdict(&mut self.tests, &end, &tracks, cases);
        let mut failing_since = Vec::new();
        for test in self
            .tests
            .iter()
            .filter(|test| test.category == TestCategory::Failed)
        {
            let note = about.failing_since.get(&NamedTest::new(&test.name));
            failing_since.extend(test.id.zip(note));
        }
        let labels = &self.context.run.matrix;
        let unfinished_labels = self
            .tests
            .iter()
            .filter(|test| {
                matches!(
                    test.category,
                    TestCategory::NotRun | TestCategory::InfraError
                )
            })
            .filter_map(|test| Some(shown(&labels[split_label(labels, &test.name)?.0])))
            .collect();
        let mut rows = PageRows::new(self.tests);
        let mut since = BTreeMap::new();
        for (test, text) in failing_since {
            since.insert(rows.by_id[&test], rows.texts.intern(text));
        }
        let evidence = self
            .evidence
            .iter()
            .filter_map(|(test, attempts)| Some((rows.by_id.get(test)?, attempts)));
        let partial = end
            .why_score_is_partial()
            .or_else(|| self.context.run.partial_because());
        let facts = builds(&self.header)
            .chain(about.facts)
            .filter(|(_, value)| !value.is_empty());
        let mut data = json!({
            "run": shown(&about.title),
            "project": shown(&about.project),
            "since": since,
            "causes": {"failures": rows.causes(&self.failed), "known": rows.causes(&self.known_failures)},
            "elapsed": micros(elapsed),
            // These two depend on the conclusion, so `ReportPage::html` sets them.
            "headline": null,
            "warning": null,
            "warnings": self.warnings,
            "counts": counts(&end.summary),
            "facts": facts.map(|(name, value)| (name, shown(&value))).collect::<Vec<_>>(),
            "evidence": evidence.collect::<BTreeMap<_, _>>(),
            "scores": scores.view_data(&about.partial_scores, partial.as_deref()),
            "changes": about.changes.map(|changes| rows.changes(&changes)),
        });
        if let Some(matrix) = &about.matrix {
            data["matrix"] = rows.matrix(matrix);
        }
        data["machines"] = tracks.iter().map(|track| rows.machine(track)).collect();
        data["tests"] = json!(rows.tests);
        data["texts"] = rows.texts.strings.into();
        Some(ReportPage {
            data,
            is_cut: about.is_cut,
            unfinished_labels,
        })
    }

    /// Charges a list message to the budget and returns it. Returns an empty string if it is new
    /// and the budget is exhausted.
    fn budgeted_message(&mut self, message: &str) -> String {
        let mut message = untrusted_cause(shown(message), MAX_MESSAGE_CHARS);
        if !self.messages.contains(&message) {
            message = self.message_budget.spend(|| message).unwrap_or_default();
            self.messages.insert(message.clone());
        }
        message
    }

    fn add_verdict(&mut self, report: &TestReport) {
        self.failed.note(report);
        let known_failure = failure::known_failure(report);
        if let Some(failure) = &known_failure {
            self.known_failures.add(failure);
        }
        let report = known_failure.as_ref().unwrap_or(report);
        if known_failure.is_some() || report.unexpected_attempts().next().is_some() {
            let budget = if known_failure.is_some() || report.is_fixed() {
                &mut self.minor_evidence_budget
            } else {
                &mut self.evidence_budget
            };
            let is_known = known_failure.is_some();
            let attempts = report.all_attempts().into_iter();
            let attempts: Option<Vec<_>> = attempts
                .map(|attempt| {
                    budget.spend(|| AttemptEvidence::new(attempt, is_known, &self.context))
                })
                .collect();
            self.evidence
                .extend(attempts.map(|attempts| (report.test, attempts)));
        }
        let message = self.budgeted_message(&message(report));
        self.tests.push(PageTest {
            id: Some(report.test),
            name: report.name.clone(),
            category: category(report),
            verdict: ResultLabel::of(report).into(),
            message,
        });
    }
}

impl Reporter for HtmlReporter {
    fn event(&mut self, event: &Event) {
        self.timeline.event(event);
        match &event.kind {
            EventKind::RunStarted(header) => self.header = (**header).clone(),
            EventKind::Finished(report) => self.add_verdict(report),
            EventKind::Warning(text) => {
                self.warnings.insert(printable_text(text).into());
            }
            EventKind::RunFinished(end) => self.end = Some(((**end).clone(), event.elapsed)),
            _ => {}
        }
    }
}

/// The list of the page that a test belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TestCategory {
    Flaky,
    Skipped,
    Passed,
    UnexpectedPass,
    ExpectedFailure,
    Failed,
    InfraError,
    NotRun,
}

impl TestCategory {
    /// Returns the key in `CATEGORIES` of `assets/model.js`.
    fn key(self) -> &'static str {
        match self {
            Self::Flaky => "flaky",
            Self::Skipped => "skipped",
            Self::Passed => "passed",
            Self::UnexpectedPass => "unexpected_pass",
            Self::ExpectedFailure => "expected_failure",
            Self::Failed => "failed",
            Self::InfraError => "infra_error",
            Self::NotRun => "not_run",
        }
    }
}

fn category(report: &TestReport) -> TestCategory {
    match (report.verdict().outcome, report.as_expected) {
        _ if report.flaky() => TestCategory::Flaky,
        (Outcome::Skip, _) => TestCategory::Skipped,
        (Outcome::Pass, true) => TestCategory::Passed,
        (Outcome::Pass, false) => TestCategory::UnexpectedPass,
        (_, true) => TestCategory::ExpectedFailure,
        (_, false) => TestCategory::Failed,
    }
}

/// Returns the number of tests in each category.
fn counts(summary: &RunSummary) -> Value {
    let counts = &summary.counts;
    json!({
        TestCategory::Flaky.key(): counts.flaky,
        TestCategory::Skipped.key(): summary.skipped,
        TestCategory::Passed.key(): counts.passed(),
        TestCategory::UnexpectedPass.key(): counts.passed_unexpectedly,
        TestCategory::ExpectedFailure.key(): counts.known_failures,
        TestCategory::Failed.key(): counts.failed(),
        TestCategory::InfraError.key(): counts.infra_errors,
        TestCategory::NotRun.key(): summary.not_run.saturating_sub(counts.infra_errors),
    })
}

/// Returns any remarks about a test. Empty for most tests.
fn message(report: &TestReport) -> String {
    let first = match report.earlier.first() {
        Some(first) if report.flaky() => first,
        _ => report,
    };
    let remarks = [
        first
            .why
            .as_ref()
            .map(|why| why.message.clone())
            .or_else(|| (!first.as_expected).then(|| failure::summary(first))),
        first.comparison().map(|comparison| comparison.to_string()),
        report.differs_on().map(|peer| format!("differs on {peer}")),
        failure::cross_check_note(report),
        report
            .leftovers()
            .map(|processes| format!("left behind {processes}")),
        report.changed_note(),
        report
            .shortcut()
            .map(|shortcut| shortcut.as_str().to_owned()),
    ];
    remarks.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// Adds the tests without a verdict: those that only started, were not run, or were skipped.
fn add_tests_without_verdict(
    tests: &mut Vec<PageTest>,
    end: &RunEnd,
    tracks: &[MachineTrack],
    cases: &dyn TestCaseProvider,
) {
    let mut known: HashSet<CaseId> = tests.iter().filter_map(|test| test.id).collect();
    let started = tracks
        .iter()
        .flat_map(|track| &track.slots)
        .flatten()
        .map(|span| span.test);
    for id in started
        .chain(end.not_run.iter().copied())
        .filter(|id| known.insert(*id))
    {
        let (category, verdict, message) = match end.infra_error(id) {
            Some(reason) => (TestCategory::InfraError, "ERROR", reason),
            None => (TestCategory::NotRun, "", "has no result"),
        };
        tests.push(PageTest {
            id: Some(id),
            name: cases.name(id),
            category,
            verdict,
            message: message.into(),
        });
    }
    for test in cases.skipped_tests() {
        tests.push(PageTest {
            id: None,
            name: test.name,
            category: TestCategory::Skipped,
            verdict: "SKIP",
            message: test.skip.to_string(),
        });
    }
}

/// Returns the run's headline: a tone class from `base.css`, and a short message. A failing run
/// always has the tone `bad`.
fn headline(end: &RunEnd, is_cut: bool) -> (&'static str, String) {
    if is_cut {
        return ("bad", "The run was killed, or its log is truncated".into());
    }
    let conclusion = end.conclusion();
    let counts = &end.summary.counts;
    let tests = |count: u64, what: &str| format!("{} {what}", counted(count, "test"));
    if !conclusion.is_passed() {
        let tone = if conclusion.exit_code == ExitCode::Success {
            "warn"
        } else {
            "bad"
        };
        let text = conclusion
            .failures
            .first()
            .map_or(conclusion.headline(), String::as_str);
        (tone, text.to_owned())
    } else if end.is_accepted && counts.unexpected > 0 {
        (
            "warn",
            format!("{} recorded", counted(counts.unexpected, "new result")),
        )
    } else if counts.flaky > 0 {
        ("warn", tests(counts.flaky, "needed a rerun"))
    } else if counts.passed() == counts.finished() {
        ("good", tests(counts.passed(), "passed"))
    } else {
        ("good", tests(counts.finished(), "ran as expected"))
    }
}

/// Returns a warning if the report is missing tests.
fn warning(end: &RunEnd, is_cut: bool, unfinished_labels: &BTreeSet<String>) -> Option<String> {
    if is_cut {
        return Some("This report shows only the recorded part of the run.".into());
    }
    let mut conclusion = end.conclusion();
    let summary = &end.summary;
    // If the run stopped early, the first gap is the console's terse `5 not run (interrupted)`.
    // Spell it out.
    if let (Some(stopped), Some(gap)) = (summary.stopped, conclusion.gaps.first_mut())
        && summary.not_run > 0
    {
        let at_least = if summary.listing_complete {
            ""
        } else {
            "at least "
        };
        let tests = counted(summary.not_run, "test");
        let labels = (!unfinished_labels.is_empty())
            .then(|| short_list(unfinished_labels, MAX_NAMED_LABELS));
        let (labels, cause) = (
            clause(" on ", labels, ""),
            clause(": ", end.cause.as_ref(), ""),
        );
        *gap = format!("it lacks the results of {at_least}{tests}{labels} ({stopped}){cause}");
    }
    let reason = conclusion.incomplete_because()?;
    let text = format!("This report is incomplete: {}", printable_text(&reason));
    // The advice after an error may end with a command, which a full stop would break.
    if text.contains('\n') {
        return Some(text);
    }
    Some(sentence(&text))
}

fn builds(header: &RunHeader) -> impl Iterator<Item = (&'static str, String)> {
    header.builds.iter().flat_map(|build| {
        let product = build.product.clone().unwrap_or_default();
        [
            ("Engine", build.engine.clone()),
            ("Build", product),
            ("Variants", build.variants.join(", ")),
        ]
    })
}

/// The maximum bytes per stream, and characters per other string, so that one test cannot exhaust
/// the budget.
const MAX_EVIDENCE_TEXT: usize = 64_000;
/// The maximum number of subtests shown per attempt. Its message still counts all of them.
const MAX_SUBTEST_ROWS: usize = 200;

/// The failure details of one attempt. All strings are sanitized, but the streams keep their
/// colors.
#[derive(Debug, Serialize)]
struct AttemptEvidence {
    title: String,
    verdict: &'static str,
    error: Option<String>,
    expectation: String,
    source: Option<Value>,
    stacks: Option<String>,
    difference: Option<String>,
    /// The verdict, the name and the message of each unexpected subtest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    subtests: Vec<[String; 3]>,
    stdout: Option<String>,
    stderr: Option<String>,
    command: Option<String>,
    /// The `runner` command that judges the test again, if `command` only starts the engine, which
    /// may exit with 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    rerun: Option<String>,
    /// The environment variables that the user must set in their shell for these commands to
    /// reproduce the result.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    variables: Vec<String>,
}

impl AttemptEvidence {
    /// Extracts the details from the report of an attempt. `is_known` is whether the test is a known
    /// failure.
    pub fn new(attempt: &TestReport, is_known: bool, context: &ReporterContext) -> Self {
        let text = |text: &[u8]| untrusted_lines(&*printable(text, false), MAX_EVIDENCE_TEXT);
        let stream = |which: fn(&ProcessOutput) -> &CapturedStream| {
            let mut captured = which(attempt.output.as_ref()?).clone();
            captured.cut_to(MAX_EVIDENCE_TEXT);
            (!captured.bytes.is_empty()).then(|| failure::shown_stream(&captured, true))
        };
        let place = attempt
            .place
            .peer()
            .map(|peer| format!(" on {}", text(peer.as_bytes())))
            .unwrap_or_default();
        let excerpt = attempt
            .output
            .as_ref()
            .and_then(|output| output.diagnosis.as_ref()?.source.as_ref());
        let failing_line = attempt.failing_line();
        let source = excerpt.zip(failing_line).map(|(excerpt, at)| {
            let lines = text(excerpt.text.as_bytes());
            let file = shown(&with_styles_shown(&at.file));
            json!({"file": file, "line": at.line, "first": excerpt.first_line, "text": lines})
        });
        let mut subtests = Vec::new();
        for subtest in failure::unexpected_subtests(attempt)
            .iter()
            .take(MAX_SUBTEST_ROWS)
        {
            let message = plain_message(subtest.message);
            let row = [subtest.verdict(), &subtest.label, &message];
            subtests.push(row.map(|cell| untrusted_lines(cell, LONG)));
        }
        // The excerpt's title has the location.
        let location = match source {
            Some(_) => String::new(),
            None => clause(" at ", failing_line, ""),
        };
        let case = attempt.case.as_ref();
        let command = case.and_then(|case| context.command(case));
        let rerun = case
            .filter(|_| !is_known && !attempt.as_expected)
            .and_then(|case| context.runner_command(case, &[]))
            .filter(|rerun| Some(rerun) != command.as_ref());
        Self {
            source,
            stacks: failure::stacks(attempt, context).map(|stacks| text(stacks.as_bytes())),
            title: format!("Attempt {}{place}: {}", attempt.attempt, attempt.verdict()),
            verdict: attempt.verdict().as_str(),
            error: attempt.why.as_ref().map(|why| text(why.message.as_bytes())),
            expectation: text(failure::expectation_with(attempt, &location).as_bytes()),
            difference: attempt
                .difference
                .as_ref()
                .map(|diff| text(diff.to_string().as_bytes())),
            subtests,
            stdout: stream(|output| &output.stdout),
            stderr: stream(|output| &output.stderr),
            command: command.as_deref().map(text),
            rerun: rerun.as_deref().map(text),
            variables: case
                .map_or_default(|case| context.inherited_variables(case).map(shown).collect()),
        }
    }
}

/// The number of bytes remaining for one kind of content.
#[derive(Debug)]
struct PageBudget(pub usize);

impl PageBudget {
    /// Creates a value and deducts its size, unless the budget is exhausted. The last value may
    /// exceed the budget.
    fn spend<T: Serialize>(&mut self, make: impl FnOnce() -> T) -> Option<T> {
        let value = (self.0 > 0).then(make)?;
        self.0 = self.0.saturating_sub(embedded(&value).len());
        Some(value)
    }
}

/// Returns whole microseconds, capped at the largest integer that JavaScript represents exactly.
fn micros(time: Duration) -> u64 {
    time.as_micros().min(1 << 53) as u64
}

/// The differences from an earlier run.
#[derive(Debug)]
pub struct PageChanges {
    /// The name of the earlier run, in a form that can follow "compared with".
    pub against: String,
    /// The tests by their kind of change, such as "newly failing".
    pub lists: Vec<(&'static str, Vec<PageChange>)>,
    /// Notes on the limitations of the comparison.
    pub notes: Vec<String>,
}

/// A test that has changed, with its earlier result if the page shows that.
pub type PageChange = (NamedTest, Option<RecordedResult>);

/// A test in the page's lists.
#[derive(Debug)]
pub(crate) struct PageTest {
    /// The test's ID, if it was listed.
    pub id: Option<CaseId>,
    pub name: TestName,
    pub category: TestCategory,
    /// The label on the test's badge.
    pub verdict: &'static str,
    /// A one-line remark, which may be empty.
    pub message: String,
}

/// The test rows and the string table that they refer to.
#[derive(Debug, Default)]
pub(crate) struct PageRows {
    /// The string table. Index 0 is the empty string.
    pub texts: StringTable,
    /// Directory, file, variation, category, verdict, message.
    pub tests: Vec<[usize; 6]>,
    /// The index in `tests` of each test that was listed.
    pub by_id: HashMap<CaseId, usize>,
}

impl PageRows {
    /// Creates the rows for these tests, sorted by name.
    pub fn new(mut tests: Vec<PageTest>) -> Self {
        let mut rows = Self::default();
        rows.texts.intern("");
        tests.sort_by(|one, other| one.name.cmp(&other.name));
        for test in tests {
            let name = rows.intern_name(&test.name.path(), &test.name.printed_variation());
            let index = rows.add(name, [test.category.key(), test.verdict, &test.message]);
            rows.by_id.extend(test.id.map(|id| (id, index)));
        }
        rows
    }

    /// Returns the title and the tests of each cause, in the same order as on the console.
    fn causes(&self, failed: &FailedTests) -> Vec<(String, Vec<usize>)> {
        let mut causes = Vec::new();
        let mut others = Vec::new();
        for group in failed.groups() {
            let tests = group.tests.iter().map(|test| self.by_id[test]);
            if causes.len() < MAX_CAUSES {
                causes.push((
                    untrusted_cause(shown(group.title()), MAX_MESSAGE_CHARS),
                    tests.collect(),
                ));
            } else {
                others.extend(tests);
            }
        }
        if !others.is_empty() {
            causes.push(("with other causes".into(), others));
        }
        causes
    }

    /// Returns the data of a machine.
    pub fn machine(&mut self, track: &MachineTrack) -> Value {
        let mark = |mark: &TrackMark| json!({"kind": mark.kind, "start": micros(mark.start), "end": micros(mark.end), "text": shown(&mark.text)});
        let slots: Vec<_> = track.slots.iter().map(|spans| self.slot(spans)).collect();
        json!({"name": shown(&track.name), "slots": slots, "marks": Value::from_iter(track.marks.iter().map(mark))})
    }

    /// Returns one row per attempt: test, preceding idle time, duration, verdict, time queued,
    /// transfer time.
    fn slot(&mut self, spans: &[AttemptSpan]) -> Vec<[u64; 6]> {
        let mut free_at = 0;
        let row = |span: &AttemptSpan| {
            let test = *self.by_id.get(&span.test)? as u64;
            let verdict = self.texts.intern(span.verdict.map_or("", Verdict::as_str)) as u64;
            let [start, end, queued, transfer] = [
                span.start,
                span.end(),
                span.times.queued,
                span.times.transfer,
            ]
            .map(micros);
            let pause = start - std::mem::replace(&mut free_at, end);
            Some([test, pause, end - start, verdict, queued, transfer])
        };
        spans.iter().filter_map(row).collect()
    }

    /// Returns the matrix data. Each row holds the variation without its label, followed by the
    /// test in each configuration.
    pub fn matrix(&mut self, matrix: &VerdictMatrix) -> Value {
        let mut groups = Vec::new();
        for group in matrix.groups() {
            let mut rows = Vec::new();
            for (name, cells) in group.rows {
                let variation = self.texts.intern(&name.printed_variation());
                let index = |cell: &Option<MatrixCell>| self.by_id.get(&cell.as_ref()?.test);
                rows.push(json!([variation, Vec::from_iter(cells.iter().map(index))]));
            }
            groups.push(json!({"title": group.title, "rows": rows}));
        }
        json!({"columns": matrix.columns(), "groups": groups})
    }

    /// Returns the comparison data. Tests that only exist in the earlier run are added as rows
    /// without a category.
    pub fn changes(&mut self, changes: &PageChanges) -> Value {
        let names = self
            .tests
            .iter()
            .map(|[directory, file, variation, ..]| [*directory, *file, *variation]);
        let known: HashMap<[usize; 3], usize> = names.zip(0..).collect();
        let mut row = |(test, before): &PageChange| {
            let name @ [directory, file, _] = self.intern_name(&test.name, &test.variant);
            // A test that is skipped in all variants has one row for them.
            let found = known
                .get(&name)
                .or(known.get(&[directory, file, 0]))
                .copied();
            let test = found.unwrap_or_else(|| self.add(name, ["", "", "not part of this run"]));
            [test, self.texts.intern(&clause("", before.as_ref(), ""))]
        };
        let lists = changes.lists.iter().filter(|(_, tests)| !tests.is_empty());
        let lists: Vec<(_, Vec<_>)> = lists
            .map(|(label, tests)| (label, tests.iter().map(&mut row).collect()))
            .collect();
        let notes: Vec<String> = changes.notes.iter().map(|note| shown(note)).collect();
        json!({"against": shown(&changes.against), "lists": lists, "notes": notes})
    }

    fn add(&mut self, [directory, file, variation]: [usize; 3], texts: [&str; 3]) -> usize {
        let [category, verdict, message] = texts.map(|text| self.texts.intern(text));
        self.tests
            .push([directory, file, variation, category, verdict, message]);
        self.tests.len() - 1
    }

    fn intern_name(&mut self, path: &str, variation: &str) -> [usize; 3] {
        let path = with_styles_shown(path);
        let (directory, file) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        [directory, file, variation].map(|text| self.texts.intern(text))
    }
}

/// The page's script, concatenated into one module. Each file depends only on earlier ones.
const SCRIPT: &str = concat!(
    include_str!("../../assets/model.js"),
    include_str!("../../assets/details.js"),
    include_str!("../../assets/lists.js"),
    include_str!("../../assets/tables.js"),
    include_str!("../../assets/painting.js"),
    include_str!("../../assets/timeline.js"),
    include_str!("../../assets/main.js"),
);

/// Returns the HTML document for a run's data. Without JavaScript, it shows only the summary, if
/// there is one.
pub fn document(data: &impl Serialize, end: Option<&RunEnd>) -> String {
    // Omit the reasons, which may contain untrusted text.
    let summary = end.map(|end| {
        format!(
            "{}. {}",
            end.conclusion().headline(),
            summary_line(&end.summary)
        )
    });
    let summary = summary
        .as_deref()
        .unwrap_or("The record of this run is incomplete");
    let header = html! { h2.wrap.empty.fallback { (summary) } };
    page::document("Flotilla", header, SCRIPT, data)
}
