//! `--wptreport`: the results of the Web Platform Tests in the format of wpt.fyi (`wptrunner`'s
//! `formatters/wptreport.py`).

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_messages::subtests::split_variant;
use flotilla_messages::{
    Event, EventKind, Outcome, Reporter, SubtestResults, SubtestStatus, TestReport,
};
use flotilla_suites::WPT;
use serde_json::{Value, json};

use super::ReportFile;
use crate::record::Versions;
use crate::results::context::ReporterContext;

/// A reporter that collects the results, and writes them at the run's end.
pub struct WptReporter {
    file: ReportFile,
    begun: SystemTime,
    /// The name of the runtime's program.
    product: String,
    versions: Versions,
    /// The operating system of the run.
    os: &'static str,
    /// The result of each file, by its URL.
    results: BTreeMap<String, Value>,
}

impl WptReporter {
    /// Creates a reporter that writes to `file`.
    pub fn new(file: ReportFile, context: &ReporterContext) -> Self {
        Self {
            versions: context.run.versions.clone(),
            os: context.system().v8_name(),
            file,
            begun: UNIX_EPOCH,
            product: String::new(),
            results: BTreeMap::new(),
        }
    }

    fn note(&mut self, report: &TestReport) {
        let results = report
            .subtests()
            .into_iter()
            .flat_map(SubtestResults::without_harness);
        let subtests = results.map(|subtest| {
            let message = Some(&subtest.message).filter(|message| !message.is_empty());
            json!({"name": subtest.name, "status": subtest.status.as_str(), "message": message})
        });
        let url = url_of(&report.name.name);
        let (status, message) = status_of(report);
        let result = json!({
            "test": url,
            "status": status,
            "message": message.filter(|message| !message.is_empty()),
            "duration": report.duration().as_millis(),
            "subtests": Vec::from_iter(subtests),
        });
        self.results.insert(url, result);
    }
}

/// Returns a test's WPT URL, such as `/url/a.any.html?1-10`.
fn url_of(name: &str) -> String {
    let (stem, variant) = split_variant(name);
    format!("/{stem}.html{variant}")
}

/// Returns the status of a whole file, with its message.
fn status_of(report: &TestReport) -> (&'static str, Option<&String>) {
    let Some(subtests) = report.subtests() else {
        let is_skipped = report.outcome == Outcome::Skip;
        return (
            if is_skipped { "SKIP" } else { "ERROR" },
            report.why.as_ref().map(|why| &why.message),
        );
    };
    let (Outcome::Pass, Some(harness)) = (subtests.process, subtests.harness()) else {
        return (subtests.process.as_str(), None);
    };
    let status = match harness.status {
        SubtestStatus::Pass => "OK",
        SubtestStatus::Timeout | SubtestStatus::PreconditionFailed => harness.status.as_str(),
        _ => "ERROR",
    };
    (status, Some(&harness.message))
}

/// Returns the number in a line such as `v24.1.0` or `deno 2.9.6 (stable)`.
fn version_number(line: &str) -> &str {
    let mut words = line.split(' ').map(|word| word.trim_start_matches('v'));
    words
        .find(|word| word.starts_with(|char: char| char.is_ascii_digit()))
        .unwrap_or(line)
}

fn unix_millis(time: SystemTime) -> u128 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis()
}

impl Reporter for WptReporter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::RunStarted(header) => {
                self.begun = event.at;
                let engine = header.builds.first().map(|build| Path::new(&build.engine));
                let name = engine.and_then(Path::file_stem).unwrap_or_default();
                self.product = name.display().to_string();
            }
            EventKind::Finished(report) if report.name.suite == WPT => self.note(report),
            EventKind::RunFinished(end) => {
                let document = json!({
                    "time_start": unix_millis(self.begun),
                    "time_end": unix_millis(event.at),
                    "run_info": {
                        "product": self.product,
                        "browser_version": self.versions.engine.as_deref().map(version_number),
                        "revision": self.versions.suite,
                        "os": self.os,
                        "incomplete": end.conclusion().incomplete_because(),
                    },
                    "results": Vec::from_iter(self.results.values()),
                });
                self.file.write_or_warn(format!("{document}\n").as_bytes());
            }
            _ => {}
        }
    }
}
