//! `--log-test-schedule`: when each run of a test began and ended. One line per run, written when it ends (V8 13.8
//! indicators.py: `TestScheduleIndicator`).

use std::io::Write;
use std::time::{Duration, SystemTime};

use flotilla_messages::{Event, EventKind, Outcome, Reporter, TestReport};

use super::report_files::ReportLog;
use crate::printable::on_one_line;

/// A reporter that writes to a file. It stops writing after the first error.
pub struct Schedule {
    file: Option<ReportLog>,
}

impl Schedule {
    /// Creates a reporter that writes to `file`.
    pub fn new(file: ReportLog) -> Self {
        Self { file: Some(file) }
    }
}

impl Reporter for Schedule {
    fn event(&mut self, event: &Event) {
        let (EventKind::Finished(report) | EventKind::Rerun(report)) = &event.kind else {
            return;
        };
        let Some(line) = line(report, event.at) else {
            return;
        };
        if let Some(Err(error)) = self
            .file
            .as_mut()
            .map(|file| file.write_all(line.as_bytes()))
        {
            self.file = None;
            notice!(
                "runner: cannot write the file of --log-test-schedule: {error}; the run continues"
            );
        }
    }
}

/// Formats `mjsunit/a default: FAIL (1700000000.250000:1700000001.500000)`: V8's name of the outcome, and seconds since
/// 1970. `None` if no process ran. A peer's clock is not used: a test on a peer ended when its result arrived.
fn line(report: &TestReport, now: SystemTime) -> Option<String> {
    let output = report.output.as_ref()?;
    // No finer than in the event log.
    let since_1970 = |time: SystemTime| {
        let since = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        Duration::new(since.as_secs(), since.subsec_micros() * 1000)
    };
    let start = output.started.map_or_else(
        || since_1970(now).saturating_sub(output.duration),
        since_1970,
    );
    let word = match report.outcome {
        Outcome::Skip => "SKIP",
        _ if report.as_expected => "PASS",
        Outcome::Crash => "CRASH",
        Outcome::Fail | Outcome::Timeout | Outcome::Pass => "FAIL",
    };
    let path = report.name.path();
    let variant = report.name.variant_and_detail();
    let path = on_one_line(&path);
    let (start, end) = (seconds(start), seconds(start + output.duration));
    Some(format!("{path} {variant}: {word} ({start}:{end})\n"))
}

fn seconds(since: Duration) -> String {
    format!("{}.{:06}", since.as_secs(), since.subsec_micros())
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Output, TestName};

    use super::*;

    fn report(outcome: Outcome, as_expected: bool, started: Option<SystemTime>) -> TestReport {
        let name = TestName {
            suite: "s".into(),
            name: "d/n".into(),
            variant: "default".into(),
            detail: Some("strict".into()),
        };
        let output = Output {
            duration: Duration::from_millis(1250),
            started,
            ..Output::default()
        };
        TestReport {
            name,
            id: String::new(),
            outcome,
            as_expected,
            output: Some(output),
            ..TestReport::for_tests("t")
        }
    }

    #[test]
    fn a_line_says_name_outcome_start_and_end() {
        let at = |millis| SystemTime::UNIX_EPOCH + Duration::from_millis(millis);
        let line = |outcome, as_expected, started| {
            line(&report(outcome, as_expected, started), at(9_000_000))
        };
        let own = line(Outcome::Timeout, false, Some(at(1_700_000_000_250))).unwrap();
        assert_eq!(
            own,
            "s/d/n default strict: FAIL (1700000000.250000:1700000001.500000)\n"
        );
        let peers = line(Outcome::Fail, true, None).unwrap();
        assert_eq!(
            peers,
            "s/d/n default strict: PASS (8998.750000:9000.000000)\n"
        );
        assert!(
            line(Outcome::Crash, false, None)
                .unwrap()
                .contains(": CRASH (")
        );
        let nothing = TestReport {
            output: None,
            ..report(Outcome::Fail, false, None)
        };
        assert_eq!(super::line(&nothing, at(0)), None);
    }
}
