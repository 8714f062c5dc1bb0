//! `--json-report`: V8 13.8's results format, an object with the failed and the slowest runs
//! (testproc/util.py: `base_test_record`; testproc/indicators.py: `JsonTestProgressIndicator`).
//!
//! The output remains compatible with tools written for older V8 versions. Additional fields record
//! what V8 omits.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_messages::case::with_root;
use flotilla_messages::{
    CapturedStream, CrossCheckFinding, Event, EventKind, OutputDiff, ProcessOutput, Reporter,
    RunConclusion, RunEnd, RunSummary, SkipCause, SkippedTest, TestCase, TestCaseProvider,
    TestName, TestReport, shell_words,
};
use serde::Serialize;

use super::ReportFile;
use crate::results::context::ReporterContext;
use crate::results::slowest::SlowestRuns;
use crate::text::format::clause;

/// A reporter that collects and writes the results.
pub struct JsonReporter {
    file: ReportFile,
    context: ReporterContext,
    cases: Arc<dyn TestCaseProvider>,
    /// All attempts of the tests that were flaky or had an unexpected result.
    results: Vec<JsonTestRun>,
    uncounted: Vec<JsonTestRun>,
    slowest: SlowestRuns<JsonTestRun>,
    verdicts: BTreeMap<&'static str, TestNames>,
    /// The tests that skipped themselves, by reason.
    skips: BTreeMap<SkipCause, TestNames>,
    leaks: Vec<Leak>,
    subtests: Vec<SubtestVerdicts>,
    changed: BTreeMap<String, TestNames>,
    shortcuts: BTreeMap<&'static str, TestNames>,
    total_seconds: f64,
    /// The number of attempts, which is reported as `test_total`, as in V8.
    attempt_count: u64,
}

/// The labels of the subtests of one test, by their verdicts.
#[derive(Serialize)]
struct SubtestVerdicts {
    name: String,
    variant: String,
    verdicts: BTreeMap<&'static str, Vec<String>>,
}

impl SubtestVerdicts {
    /// Returns `None` for a test without subtests.
    fn new(report: &TestReport) -> Option<Self> {
        let mut verdicts: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for result in &report.subtests()?.results {
            verdicts
                .entry(result.verdict().as_str())
                .or_default()
                .push(result.label());
        }
        Some(Self {
            name: report.name.path(),
            variant: report.name.variation(),
            verdicts,
        })
    }
}

#[derive(Serialize)]
struct Document<'a> {
    results: &'a [JsonTestRun],
    slowest_tests: Vec<&'a JsonTestRun>,
    duration_mean: Option<f64>,
    test_total: u64,
    // V8 does not have the fields below; its readers ignore them.
    conclusion: RunConclusion,
    /// The test selection.
    selection: String,
    counts: JsonCounts,
    /// Why the run ended early; `None` if it did not.
    stopped: Option<String>,
    /// The tests by verdict.
    verdicts: &'a BTreeMap<&'static str, TestNames>,
    /// The tests that were skipped, or skipped themselves.
    skipped: Vec<SkippedBy>,
    /// Attempts that failed or were skipped on a peer, but not locally.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    uncounted: &'a [JsonTestRun],
    /// The subtests of the tests that have any.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    subtests: &'a [SubtestVerdicts],
    /// The tests that left processes behind.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    left_behind: &'a [Leak],
    /// The tests whose input files changed, keyed by the note that describes the change.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    changed_inputs: &'a BTreeMap<String, TestNames>,
    /// The tests whose result is `cached`, and those whose result is `warm`.
    #[serde(flatten)]
    shortcuts: &'a BTreeMap<&'static str, TestNames>,
    /// Listed tests without a verdict, because the run ended early.
    not_run: TestNames,
    /// The tests of `not_run` that no executor could finish.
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
    known_failures: u64,
    skipped: u64,
    /// Tests that leaked processes. These are also counted under their verdicts.
    leaked: u64,
    /// The passed tests whose result came from the action cache of `--remote`.
    cached: u64,
    /// The passes and known failures whose result is from a warm engine.
    warm: u64,
    not_run: u64,
    /// False if the run ended before all tests were listed.
    all_listed: bool,
}

impl From<&RunSummary> for JsonCounts {
    fn from(summary: &RunSummary) -> Self {
        let RunSummary {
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
            known_failures: counts.known_failures,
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
    fn new(skip: SkipCause, tests: TestNames) -> Self {
        let (file, line) = skip.place.unzip();
        Self {
            rule: skip.rule,
            condition: skip.condition,
            file: file.map(|file| file.display().to_string()),
            line,
            reason: skip.reason,
            tests,
        }
    }
}

/// Groups skipped tests by reason. `groups` contains the tests that skipped themselves.
fn skipped(
    cases: &dyn TestCaseProvider,
    mut groups: BTreeMap<SkipCause, TestNames>,
) -> Vec<SkippedBy> {
    for SkippedTest { name, skip, .. } in cases.skipped_tests() {
        groups
            .entry(SkipCause {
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

impl JsonReporter {
    /// Creates a reporter that writes to `file` at the end of the run, including the `cutoff`
    /// slowest tests. `cases` provides the tests that did not run.
    pub fn new(
        file: ReportFile,
        context: ReporterContext,
        cases: Arc<dyn TestCaseProvider>,
        cutoff: usize,
    ) -> Self {
        Self {
            file,
            context,
            cases,
            results: Vec::new(),
            uncounted: Vec::new(),
            subtests: Vec::new(),
            slowest: SlowestRuns::new(cutoff, JsonTestRun::top),
            verdicts: BTreeMap::new(),
            skips: BTreeMap::new(),
            leaks: Vec::new(),
            changed: BTreeMap::new(),
            shortcuts: BTreeMap::new(),
            total_seconds: 0.0,
            attempt_count: 0,
        }
    }

    fn write(&self, end: &RunEnd) {
        let mut not_run = TestNames::default();
        for id in &end.not_run {
            not_run.add(&self.cases.name(*id));
        }
        let unfinished = end.infra_errors.iter().map(|error| {
            let name = self.cases.name(error.test);
            UnfinishedTest {
                name: name.path(),
                variant: name.variation(),
                reason: &error.reason,
            }
        });
        let cause = clause(": ", end.cause.as_ref(), "");
        let document = Document {
            results: &self.results,
            slowest_tests: self.slowest.records(),
            duration_mean: (self.attempt_count > 0)
                .then(|| self.total_seconds / self.attempt_count as f64),
            test_total: self.attempt_count,
            counts: JsonCounts::from(&end.summary),
            stopped: end.summary.stopped.map(|reason| format!("{reason}{cause}")),
            conclusion: end.conclusion(),
            selection: self.context.run.selection_with_shard(),
            verdicts: &self.verdicts,
            skipped: skipped(&*self.cases, self.skips.clone()),
            uncounted: &self.uncounted,
            subtests: &self.subtests,
            left_behind: &self.leaks,
            changed_inputs: &self.changed,
            shortcuts: &self.shortcuts,
            not_run,
            infrastructure_errors: unfinished.collect(),
        };
        self.file.write_json(&document);
    }
}

impl Reporter for JsonReporter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => {
                match report.skip_reason() {
                    Some(reason) => {
                        let skip = SkipCause {
                            rule: reason.to_owned(),
                            ..SkipCause::default()
                        };
                        self.skips.entry(skip).or_default().add(&report.name);
                    }
                    None => self
                        .verdicts
                        .entry(report.verdict().as_str())
                        .or_default()
                        .add(&report.name),
                }
                self.subtests.extend(SubtestVerdicts::new(report));
                if let Some(processes) = report.leftovers() {
                    self.leaks.push(Leak {
                        name: report.name.path(),
                        variant: report.name.variation(),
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
                self.uncounted.extend(
                    report
                        .uncounted()
                        .iter()
                        .map(|attempt| JsonTestRun::failure(attempt, &self.context, attempt)),
                );
                self.slowest.note(report, &self.context);
                for attempt in report.attempts() {
                    self.total_seconds += attempt.duration().as_secs_f64();
                    self.attempt_count += 1;
                    // As in V8, list the failed attempts and any reruns that follow them.
                    if !report.as_expected || report.flaky() {
                        self.results
                            .push(JsonTestRun::failure(attempt, &self.context, report));
                    }
                }
            }
            EventKind::RunFinished(end) => self.write(end),
            _ => {}
        }
    }
}

/// One run of a test.
#[derive(Clone, Debug, Serialize)]
pub struct JsonTestRun {
    pub expected: Vec<&'static str>,
    pub flags: Vec<String>,
    pub framework_name: &'static str,
    pub name: String,
    pub random_seed: Option<i64>,
    /// The number of the attempt, from 1.
    pub run: u32,
    /// The shard that the run executes, from 0.
    pub shard_id: u32,
    /// Number of shards.
    pub shard_count: u32,
    pub target_name: String,
    pub variant: String,
    /// Whatever else distinguishes runs of one test: the test262 mode, the build, the seed or the
    /// repetition number. V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subtest: Option<String>,
    pub variant_flags: Vec<String>,
    pub exit_code: Option<i64>,
    /// How long the process ran, in seconds.
    pub duration: f64,
    /// The command, to be pasted into a shell in the root of the tree.
    pub command: String,
    /// The outcome, with XPASS for an unexpected pass and XFAIL for a known failure. V8 does not
    /// have this field.
    pub verdict: &'static str,
    /// The peer that the test ran on. V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// Seconds from the lease to the process's start, on the machine where it ran. V8 does not have
    /// this field.
    pub queued: f64,
    /// The rest of the time from the lease to the verdict, in seconds, if a peer ran the test;
    /// otherwise 0. V8 does not have this field.
    pub transfer: f64,
    /// The peer on which the test had an unexpected result, if the local result was as expected. V8
    /// does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs_on: Option<String>,
    /// What the cross-check of a peer's result showed. V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cross_check: Option<&'static str>,
    /// A note on files that changed during the run. V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_inputs: Option<String>,
    #[serde(flatten)]
    pub detail: JsonRunDetails,
}

/// The fields of a failed run, or of one of the slowest runs.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum JsonRunDetails {
    /// A run with an unexpected outcome, or a rerun of it.
    Failure {
        /// The outcome.
        result: &'static str,
        /// Standard output as UTF-8, with replacement characters for invalid bytes.
        stdout: String,
        /// Standard error, converted in the same way.
        stderr: String,
        /// How the output differs from the expected file, if it was compared with one.
        error_details: Option<String>,
        /// The explanation of the judge or the runner. V8 does not have this field.
        #[serde(skip_serializing_if = "Option::is_none")]
        why: Option<String>,
        /// Why the outcome is doubtful, in a tree that matches no known version. V8 does not have
        /// this field.
        #[serde(skip_serializing_if = "Option::is_none")]
        doubt: Option<String>,
        /// Whether this run belongs to a flaky test. V8 does not have this field.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        flaky: bool,
        /// Whether that flaky test counts as a failure. V8 does not have this field.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        fails_as_flaky: bool,
    },
    /// One of the slowest or largest runs.
    Top {
        /// The outcome; empty if it is as expected.
        result: String,
        /// Whether a status file marks the test SLOW.
        marked_slow: bool,
        /// Whether a status file marks the test HEAVY.
        marked_heavy: bool,
    },
}

impl JsonTestRun {
    /// Creates the record of a failed run or a rerun. `last` is the attempt that determined the
    /// verdict.
    pub fn failure(report: &TestReport, context: &ReporterContext, last: &TestReport) -> Self {
        let text = |pick: fn(&ProcessOutput) -> &CapturedStream| {
            report
                .output
                .as_ref()
                .map(|output| pick(output).text().into_owned())
                .unwrap_or_default()
        };
        let detail = JsonRunDetails::Failure {
            result: report.outcome.as_str(),
            stdout: text(|output| &output.stdout),
            stderr: text(|output| &output.stderr),
            error_details: report.difference.as_ref().map(OutputDiff::with_title),
            why: report.explanation(),
            doubt: report.doubt().map(String::from),
            flaky: last.flaky(),
            fails_as_flaky: last.fails_as_flaky,
        };
        Self::new(report, context, detail)
    }

    /// Creates the record of one of the slowest or largest runs.
    pub fn top(report: &TestReport, context: &ReporterContext) -> Self {
        let case = report.case.as_ref();
        let detail = JsonRunDetails::Top {
            result: if report.as_expected {
                String::new()
            } else {
                report.outcome.as_str().into()
            },
            marked_slow: case.is_some_and(|case| case.slow),
            marked_heavy: case.is_some_and(|case| case.heavy),
        };
        Self::new(report, context, detail)
    }

    fn new(report: &TestReport, context: &ReporterContext, detail: JsonRunDetails) -> Self {
        let case = report.case.as_ref();
        let argv = case.map(|case| context.argv(case)).unwrap_or_default();
        let words: Vec<String> = argv
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        let first_flag_index = case.map_or(0, |case| argv.len() - case.args.len());
        let shard = context.run.shard.as_ref();
        let (shard_id, shard_count) = shard.map_or((0, 1), |shard| {
            (shard.number.saturating_sub(1), shard.count)
        });
        Self {
            expected: case
                .map(|case| case.expectation.outcome_names())
                .unwrap_or_default(),
            flags: words[first_flag_index..].to_vec(),
            framework_name: "standard_runner",
            name: report.name.path(),
            random_seed: case.and_then(|case| case.random_seed),
            run: report.attempt,
            shard_id,
            shard_count,
            target_name: first_flag_index
                .checked_sub(1)
                .and_then(|last| words.get(last))
                .and_then(|shell| shell.rsplit('/').next())
                .unwrap_or_default()
                .to_owned(),
            variant: report.name.variant.clone(),
            subtest: report.name.detail.clone(),
            variant_flags: case
                .map(|case| case.variant_flags.clone())
                .unwrap_or_default(),
            exit_code: report
                .output
                .as_ref()
                .map(|output| output.exit.returncode()),
            duration: report.duration().as_secs_f64(),
            command: case.map(|case| command(case, context)).unwrap_or_default(),
            verdict: report.verdict().as_str(),
            peer: report.place.peer().map(str::to_owned),
            queued: report.times.queued.as_secs_f64(),
            transfer: report.times.transfer.as_secs_f64(),
            differs_on: report.differs_on().map(String::from),
            cross_check: report.finding().map(CrossCheckFinding::word),
            changed_inputs: report.changed.note(),
            detail,
        }
    }
}

/// Returns the command with paths relative to the root, like V8. V8 only quotes arguments that
/// contain a space and drops the environment, whereas this command is fully quoted and includes the
/// environment.
fn command(case: &TestCase, context: &ReporterContext) -> String {
    let line = match case.recipe {
        // The test's generated file may not have been saved, so let the context choose a command
        // that works.
        Some(_) => context.command(case).unwrap_or_default(),
        None => shell_words::command(
            context.system(),
            &case.env_at(&context.root),
            &case.unset_env,
            &Vec::from_iter(
                case.relative_argv_iter()
                    .map(|arg| with_root(&arg, &context.root)),
            ),
        ),
    };
    String::from_utf8_lossy_owned(line)
}

/// Test names, grouped by variation ([`TestName::variation`]) and then by directory, so that shared
/// prefixes are written only once. 100,000 tests (80,000 from test262, 20,000 from mjsunit) take
/// 3.1 MB, compared to 8.2 MB with full names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct TestNames(BTreeMap<String, BTreeMap<String, Vec<String>>>);

impl TestNames {
    /// Adds a test.
    fn add(&mut self, name: &TestName) {
        let path = name.path();
        let (directory, last) = path.rsplit_once('/').unwrap_or(("", &path));
        let variation = self.0.entry(name.variation()).or_default();
        variation
            .entry(directory.to_owned())
            .or_default()
            .push(last.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str, variant: &str, detail: Option<&str>) -> TestName {
        let name = name.into();
        let variant = variant.into();
        let detail = detail.map(str::to_owned);
        TestName {
            suite: "s".into(),
            name,
            variant,
            detail,
            is_only_variant: false,
        }
    }

    #[test]
    fn what_was_added_is_written_compactly() {
        let mut names = TestNames::default();
        for one in [
            name("a", "default", None),
            name("d/e/b", "default", None),
            name("a", "stress", None),
        ] {
            names.add(&one);
        }
        names.add(&name("a", "default", Some("strict")));
        let text = serde_json::to_string(&names).unwrap();
        let expected = r#"{"default":{"s":["a"],"s/d/e":["b"]},"default, strict":{"s":["a"]},"stress":{"s":["a"]}}"#;
        assert_eq!(text, expected);
    }
}
