//! `--ci-test-completion`: one line per test that has its verdict, written at once. So anybody who ends the run from
//! outside sees how far it was.

use std::io::Write;

use flotilla_messages::{Event, EventKind, Outcome, Reporter, TestReport};

use super::report_files::ReportLog;
use crate::printable::on_one_line;

/// A reporter that appends to a file. It stops writing after the first error.
pub struct Completion {
    file: Option<ReportLog>,
}

impl Completion {
    /// Creates a reporter that appends to `file`.
    pub fn new(file: ReportLog) -> Self {
        Self { file: Some(file) }
    }
}

impl Reporter for Completion {
    fn event(&mut self, event: &Event) {
        let EventKind::Finished(report) = &event.kind else {
            return;
        };
        let line = format!("{}\n", line(report));
        if let Some(Err(error)) = self
            .file
            .as_mut()
            .map(|file| file.write_all(line.as_bytes()))
        {
            self.file = None;
            notice!(
                "runner: cannot write the file of --ci-test-completion: {error}; the run continues"
            );
        }
    }
}

/// Formats `mjsunit/a default: pass`, as V8 does. A test that ran several times has all attempts, as in V8 since 9.3:
/// `mjsunit/a default: FAIL PASS`.
fn line(report: &TestReport) -> String {
    let word = |attempt: &TestReport, pass| match attempt.outcome {
        Outcome::Skip => "SKIP",
        _ if attempt.as_expected => pass,
        Outcome::Crash => "CRASH",
        Outcome::Timeout => "TIMEOUT",
        Outcome::Fail | Outcome::Pass => "FAIL",
    };
    let verdict = match report.earlier.is_empty() {
        true => word(report, "pass").to_owned(),
        false => report
            .attempts()
            .map(|attempt| word(attempt, "PASS"))
            .collect::<Vec<_>>()
            .join(" "),
    };
    let place = report
        .place
        .peer()
        .map(|peer| format!(" (on {peer})"))
        .unwrap_or_default();
    format!(
        "{} {}: {verdict}{place}",
        on_one_line(&report.name.path()),
        report.name.variant_and_detail()
    )
}
