//! `--json-test-results`: the file of V8 13.8, an object with the runs that failed, the slowest and the largest ones.
//! Readers of older versions' files find the fields that they need. Fields of our own tell what V8's leave out.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use flotilla_messages::{
    Cases, Conclusion, Event, EventKind, Reporter, RunEnd, Skip, SkippedTest, Summary, Verdict,
};
use serde::Serialize;

use super::file::ReportFile;
use super::record::Record;
use super::test_names::TestNames;
use super::top::Top;
use crate::report::shared::context::Context;

/// Number of the largest runs that are kept (V8 13.8 indicators.py: TRACK_N_HEAVY_TESTS).
const LARGEST: usize = 20;

/// A reporter that collects and writes the results.
pub struct Json {
    file: ReportFile,
    context: Context,
    cases: Arc<dyn Cases>,
    results: Vec<Record>,
    refuted: Vec<Record>,
    resident: Top<Record>,
    addresses: Top<Record>,
    slowest: Top<Record>,
    verdicts: BTreeMap<Verdict, TestNames>,
    /// The tests that skipped themselves, by reason.
    skips: BTreeMap<Skip, TestNames>,
    leaks: Vec<Leak>,
    changed: BTreeMap<String, TestNames>,
    shortcuts: BTreeMap<&'static str, TestNames>,
    durations: f64,
    /// Number of runs, which `test_total` contains as in V8.
    tests: u64,
}

#[derive(Serialize)]
struct Document<'a> {
    results: &'a [Record],
    max_rss_tests: Vec<&'a Record>,
    max_vms_tests: Vec<&'a Record>,
    slowest_tests: Vec<&'a Record>,
    duration_mean: Option<f64>,
    test_total: u64,
    // V8 does not have the fields below; its readers ignore them.
    conclusion: Conclusion,
    /// What chose the tests, for `runner diff`.
    selection: String,
    counts: JsonCounts,
    /// Whether flaky tests count as failures.
    flaky_fails: bool,
    /// Why the run ended early; `None` if it did not.
    stopped: Option<String>,
    /// The tests by verdict.
    verdicts: BTreeMap<&'static str, &'a TestNames>,
    /// The tests that were skipped, or skipped themselves.
    skipped: Vec<SkippedBy>,
    /// The attempts on peers that failed or were skipped, although their tests did neither here.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    refuted: &'a [Record],
    /// The tests that left processes behind.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    left_behind: &'a [Leak],
    /// The tests that rest on changed files, by the note that says so.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    changed_inputs: &'a BTreeMap<String, TestNames>,
    /// The tests whose result is `cached`, and those whose result is `warm`.
    #[serde(flatten)]
    shortcuts: &'a BTreeMap<&'static str, TestNames>,
    /// Listed tests without a verdict, because the run ended early.
    not_run: TestNames,
    /// Those of them that no executor could finish.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    infrastructure_errors: Vec<UnfinishedTest<'a>>,
}

/// A test that no executor could finish.
#[derive(Serialize)]
struct UnfinishedTest<'a> {
    name: String,
    variant: String,
    reason: &'a str,
}

/// A test that left processes behind.
#[derive(Serialize)]
struct Leak {
    name: String,
    variant: String,
    /// The processes: `sleep (pid 4711)`.
    processes: String,
}

/// The counts of the summary. `failed` includes `crashed` and `timed_out`.
#[derive(Serialize)]
pub struct JsonCounts {
    passed: u64,
    failed: u64,
    crashed: u64,
    timed_out: u64,
    passed_unexpectedly: u64,
    flaky: u64,
    failed_as_expected: u64,
    skipped: u64,
    /// Tests that left processes behind, which are counted by their verdicts as well.
    leaked: u64,
    /// Those of `passed` whose result is from the action cache of `--remote`.
    cached: u64,
    /// Those of `passed` whose result is from a warm engine.
    warm: u64,
    not_run: u64,
    /// False if the run ended before all tests were listed.
    all_listed: bool,
}

impl From<&Summary> for JsonCounts {
    fn from(summary: &Summary) -> Self {
        let Summary {
            counts,
            skipped,
            not_run,
            listing_complete,
            ..
        } = summary;
        Self {
            passed: counts.passed(),
            failed: counts.failed(),
            crashed: counts.crashed,
            timed_out: counts.timed_out,
            passed_unexpectedly: counts.passed_unexpectedly,
            flaky: counts.flaky,
            failed_as_expected: counts.failed_as_expected,
            skipped: *skipped,
            leaked: counts.leaked,
            cached: counts.cached,
            warm: counts.warm,
            not_run: *not_run,
            all_listed: *listing_complete,
        }
    }
}

/// The tests that are skipped for the same reason.
#[derive(Serialize)]
struct SkippedBy {
    rule: String,
    condition: String,
    file: Option<String>,
    line: Option<usize>,
    /// The reason that the file's author gives.
    reason: Option<String>,
    tests: TestNames,
}

impl SkippedBy {
    fn new(
        Skip {
            rule,
            condition,
            place,
            reason,
            ..
        }: Skip,
        tests: TestNames,
    ) -> Self {
        let (file, line) = place.unzip();
        let file = file.map(|file| Path::display(&file).to_string());
        Self {
            rule,
            condition,
            file,
            line,
            reason,
            tests,
        }
    }
}

/// Groups skipped tests by their reason. `groups` has those that skipped themselves.
fn skipped(cases: &dyn Cases, mut groups: BTreeMap<Skip, TestNames>) -> Vec<SkippedBy> {
    for SkippedTest { name, skip, .. } in cases.skipped_tests() {
        groups
            .entry(Skip {
                variant: None,
                ..skip
            })
            .or_default()
            .add(&name);
    }
    groups
        .into_iter()
        .map(|(skip, tests)| SkippedBy::new(skip, tests))
        .collect()
}

impl Json {
    /// Creates a reporter that writes to `file` at the run's end, with the `cutoff` slowest tests in it. `cases` names
    /// the tests that did not run.
    pub fn new(file: ReportFile, context: Context, cases: Arc<dyn Cases>, cutoff: usize) -> Self {
        Self {
            file,
            context,
            cases,
            results: Vec::new(),
            refuted: Vec::new(),
            resident: Top::resident(LARGEST, Record::top),
            addresses: Top::addresses(LARGEST, Record::top),
            slowest: Top::slowest(cutoff, Record::top),
            verdicts: BTreeMap::new(),
            skips: BTreeMap::new(),
            leaks: Vec::new(),
            changed: BTreeMap::new(),
            shortcuts: BTreeMap::new(),
            durations: 0.0,
            tests: 0,
        }
    }

    fn write(&self, end: &RunEnd) {
        let mut not_run = TestNames::default();
        end.not_run
            .iter()
            .for_each(|id| not_run.add(&self.cases.name(*id)));
        let unfinished = end.infra_errors.iter().map(|error| {
            let name = self.cases.name(error.test);
            UnfinishedTest {
                name: name.path(),
                variant: name.variation(),
                reason: &error.reason,
            }
        });
        let cause = end
            .cause
            .as_ref()
            .map(|cause| format!(": {cause}"))
            .unwrap_or_default();
        let document = Document {
            results: &self.results,
            max_rss_tests: self.resident.records(),
            max_vms_tests: self.addresses.records(),
            slowest_tests: self.slowest.records(),
            duration_mean: (self.tests > 0).then(|| self.durations / self.tests as f64),
            test_total: self.tests,
            counts: JsonCounts::from(&end.summary),
            flaky_fails: end.summary.flaky_fails,
            stopped: end.summary.stopped.map(|reason| format!("{reason}{cause}")),
            conclusion: end.conclusion(),
            selection: self.context.selection_with_shard(),
            verdicts: self
                .verdicts
                .iter()
                .map(|(verdict, names)| (verdict.as_str(), names))
                .collect(),
            skipped: skipped(&*self.cases, self.skips.clone()),
            refuted: &self.refuted,
            left_behind: &self.leaks,
            changed_inputs: &self.changed,
            shortcuts: &self.shortcuts,
            not_run,
            infrastructure_errors: unfinished.collect(),
        };
        match serde_json::to_vec(&document) {
            Ok(bytes) => {
                if let Err(error) = self.file.write(&bytes) {
                    notice!("runner: {error}");
                }
            }
            Err(error) => notice!("runner: cannot create the JSON results: {error}"),
        }
    }
}

impl Reporter for Json {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => {
                match report.skip_reason() {
                    Some(reason) => {
                        let skip = Skip {
                            rule: reason.to_owned(),
                            ..Skip::default()
                        };
                        self.skips.entry(skip).or_default().add(&report.name);
                    }
                    None => self
                        .verdicts
                        .entry(report.verdict())
                        .or_default()
                        .add(&report.name),
                }
                if let Some(processes) = report.leftovers() {
                    let name = report.name.path();
                    let variant = report.name.variation();
                    self.leaks.push(Leak {
                        name,
                        variant,
                        processes,
                    });
                }
                if let Some(note) = report.changed_note() {
                    self.changed.entry(note).or_default().add(&report.name);
                }
                if let Some(shortcut) = report.shortcut() {
                    self.shortcuts
                        .entry(shortcut.as_str())
                        .or_default()
                        .add(&report.name);
                }
                self.refuted.extend(
                    report
                        .refuted
                        .iter()
                        .map(|it| Record::failure(it, &self.context, false)),
                );
                for top in [&mut self.resident, &mut self.addresses, &mut self.slowest] {
                    top.note(report, &self.context);
                }
                for attempt in report.attempts() {
                    self.durations += attempt.duration().as_secs_f64();
                    self.tests += 1;
                    // As in V8: the failed attempts, and the attempts after them.
                    if !report.as_expected || report.flaky() {
                        self.results
                            .push(Record::failure(attempt, &self.context, report.flaky()));
                    }
                }
            }
            EventKind::RunFinished(end) => self.write(end),
            _ => {}
        }
    }
}
