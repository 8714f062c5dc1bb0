//! `--flakiness-results`: the outcome of each attempt at each test, in Chromium's JSON test results format, version 3,
//! as written by V8's own runner (its FlakinessTestProgressIndicator): flat, with names of the form `suite/name
//! variant`.

use std::collections::BTreeMap;
use std::time::SystemTime;

use flotilla_messages::{Event, EventKind, Outcome, Reporter, TestReport};
use serde::Serialize;

use super::file::ReportFile;
use crate::report::shared::failure;

/// A reporter that collects and writes the results.
pub struct Flakiness {
    file: ReportFile,
    /// When the run started.
    begun: SystemTime,
    tests: BTreeMap<String, Test>,
    /// Number of tests by the outcome that counts.
    summary: BTreeMap<&'static str, u64>,
    interrupted: bool,
}

#[derive(Serialize)]
struct Test {
    /// The outcomes of all attempts, in order, separated by spaces.
    actual: String,
    /// The expected outcomes, separated by spaces.
    expected: String,
    /// The duration of each attempt, in seconds.
    times: Vec<f64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_unexpected: bool,
    /// A field that V8 does not have.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_flaky: bool,
}

#[derive(Serialize)]
struct FlakinessJson<'a> {
    interrupted: bool,
    num_failures_by_type: &'a BTreeMap<&'static str, u64>,
    path_delimiter: char,
    seconds_since_epoch: f64,
    tests: &'a BTreeMap<String, Test>,
    version: u32,
}

impl Flakiness {
    /// Creates a reporter that writes to `file` at the run's end.
    pub fn new(file: ReportFile) -> Self {
        let outcomes = [
            Outcome::Pass,
            Outcome::Fail,
            Outcome::Crash,
            Outcome::Timeout,
        ];
        let summary = outcomes.map(|outcome| (outcome.as_str(), 0)).into();
        Self {
            file,
            begun: SystemTime::UNIX_EPOCH,
            tests: BTreeMap::new(),
            summary,
            interrupted: false,
        }
    }

    fn note(&mut self, report: &TestReport) {
        let outcomes: Vec<&str> = report
            .attempts()
            .map(|attempt| attempt.outcome.as_str())
            .collect();
        *self.summary.entry(report.outcome.as_str()).or_default() += 1;
        let test = Test {
            actual: outcomes.join(" "),
            expected: match &report.case {
                Some(case) => failure::names(&case.expectation.outcomes).replace(" or ", " "),
                None => Outcome::Pass.as_str().to_owned(),
            },
            times: report
                .attempts()
                .map(|attempt| attempt.duration().as_secs_f64())
                .collect(),
            is_unexpected: !report.as_expected,
            is_flaky: report.flaky(),
        };
        self.tests.insert(
            format!(
                "{} {}",
                report.name.path(),
                report.name.variant_and_detail()
            ),
            test,
        );
    }

    fn write(&self) {
        let begun = self
            .begun
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        let document = FlakinessJson {
            interrupted: self.interrupted,
            num_failures_by_type: &self.summary,
            path_delimiter: '/',
            // No finer than in the event log.
            seconds_since_epoch: begun.as_micros() as f64 / 1e6,
            tests: &self.tests,
            version: 3,
        };
        match serde_json::to_vec(&document) {
            Ok(bytes) => {
                if let Err(error) = self.file.write(&bytes) {
                    notice!("runner: {error}");
                }
            }
            Err(error) => notice!("runner: cannot create the flakiness results: {error}"),
        }
    }
}

impl Reporter for Flakiness {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::RunStarted(_) => self.begun = event.at,
            EventKind::Finished(report) => self.note(report),
            EventKind::RunFinished(end) => {
                // The format's word for results that are incomplete, whatever the reason.
                self.interrupted = !end.conclusion().gaps.is_empty();
                for test in self.tests.values_mut() {
                    test.is_unexpected |= test.is_flaky && end.summary.flaky_fails;
                }
                self.write();
            }
            _ => {}
        }
    }
}
