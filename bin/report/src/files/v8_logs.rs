//! The auxiliary logs of V8's upstream runner, in the same formats.
//!
//! - `--ci-test-completion`: one line per verdict, written immediately, so that a killed run shows
//!   how far it got.
//! - `--log-test-schedule`: when each attempt began and ended (V8 13.8 indicators.py:
//!   `TestScheduleIndicator`).
//! - `--flakiness-results`: the outcome of each attempt, in version 3 of Chromium's JSON format for
//!   test results (`FlakinessTestProgressIndicator`): flat, with names of the form
//!   `suite/name variant`.
//! - `--log-system-memory`: the memory in use, sampled five times a second, with one line every two
//!   seconds (V8 13.8 process_utils.py: `PSUtilProcessLogger.log_system_memory`).

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime};

use chrono::{DateTime, Utc};
use flotilla_messages::{Event, EventKind, Outcome, Reporter, TestReport};
use flotilla_os::machine;
use serde::Serialize;

use super::{LineLog, ReportFile, ReportLog};
use crate::text::format::clause;
use crate::text::printable::on_one_line;

/// The reporter for `--ci-test-completion`.
pub struct Completion {
    log: LineLog,
}

impl Completion {
    /// Creates a reporter that appends to `file`.
    pub fn new(file: ReportLog) -> Self {
        Self {
            log: LineLog::new(file, "--ci-test-completion"),
        }
    }
}

impl Reporter for Completion {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(report) = &event.kind {
            self.log.write(&format!("{}\n", completion_line(report)));
        }
    }
}

/// Formats `mjsunit/a default: pass`, as V8 does. For a test that ran several times, lists all
/// attempts, as in V8 since 9.3: `mjsunit/a default: FAIL PASS`.
fn completion_line(report: &TestReport) -> String {
    let word = |attempt: &TestReport, pass| match attempt.outcome {
        Outcome::Skip => "SKIP",
        _ if attempt.as_expected => pass,
        Outcome::Crash => "CRASH",
        Outcome::Timeout => "TIMEOUT",
        Outcome::Fail | Outcome::Pass => "FAIL",
    };
    let verdict = if report.earlier.is_empty() {
        word(report, "pass").to_owned()
    } else {
        report
            .attempts()
            .map(|attempt| word(attempt, "PASS"))
            .collect::<Vec<_>>()
            .join(" ")
    };
    let place = clause(" (on ", report.place.peer(), ")");
    format!(
        "{} {}: {verdict}{place}",
        on_one_line(&report.name.path()),
        report.name.variant_and_detail()
    )
}

/// The reporter for `--log-test-schedule`.
pub struct Schedule {
    log: LineLog,
}

impl Schedule {
    /// Creates a reporter that writes to `file`.
    pub fn new(file: ReportLog) -> Self {
        Self {
            log: LineLog::new(file, "--log-test-schedule"),
        }
    }
}

impl Reporter for Schedule {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(report) | EventKind::Rerun(report) = &event.kind
            && let Some(line) = schedule_line(report, event.at)
        {
            self.log.write(&line);
        }
    }
}

/// Formats `mjsunit/a default: FAIL (1700000000.250000:1700000001.500000)`: V8's name for the
/// outcome, and Unix timestamps. Returns `None` if no process ran. Peers' clocks are not used: a
/// remote test is considered finished when its result arrives.
fn schedule_line(report: &TestReport, now: SystemTime) -> Option<String> {
    let output = report.output.as_ref()?;
    let start = output
        .started
        .map_or_else(|| unix_time(now).saturating_sub(output.duration), unix_time);
    let word = match report.outcome {
        Outcome::Skip => "SKIP",
        _ if report.as_expected => "PASS",
        Outcome::Crash => "CRASH",
        Outcome::Fail | Outcome::Timeout | Outcome::Pass => "FAIL",
    };
    let path = report.name.path();
    let variant = report.name.variant_and_detail();
    let path = on_one_line(&path);
    let end = seconds(start + output.duration);
    let start = seconds(start);
    Some(format!("{path} {variant}: {word} ({start}:{end})\n"))
}

fn seconds(since: Duration) -> String {
    format!("{}.{:06}", since.as_secs(), since.subsec_micros())
}

/// Returns the Unix time in whole microseconds, matching the precision of the event log.
fn unix_time(time: SystemTime) -> Duration {
    let since = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    Duration::new(since.as_secs(), since.subsec_micros() * 1000)
}

/// The reporter for `--flakiness-results`.
pub struct Flakiness {
    file: ReportFile,
    document: FlakinessJson,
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

#[derive(Default, Serialize)]
struct FlakinessJson {
    interrupted: bool,
    /// The number of tests by final outcome.
    num_failures_by_type: BTreeMap<&'static str, u64>,
    path_delimiter: char,
    /// When the run started.
    seconds_since_epoch: f64,
    tests: BTreeMap<String, Test>,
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
        let document = FlakinessJson {
            num_failures_by_type: outcomes.map(|outcome| (outcome.as_str(), 0)).into(),
            path_delimiter: '/',
            version: 3,
            ..FlakinessJson::default()
        };
        Self { file, document }
    }

    fn note(&mut self, report: &TestReport) {
        let outcomes: Vec<&str> = report
            .attempts()
            .map(|attempt| attempt.outcome.as_str())
            .collect();
        *self
            .document
            .num_failures_by_type
            .entry(report.outcome.as_str())
            .or_default() += 1;
        let test = Test {
            actual: outcomes.join(" "),
            expected: match &report.case {
                Some(case) => case.expectation.outcome_names().join(" "),
                None => Outcome::Pass.as_str().to_owned(),
            },
            times: report
                .attempts()
                .map(|attempt| attempt.duration().as_secs_f64())
                .collect(),
            is_unexpected: report.counts_as_failure(),
            is_flaky: report.flaky(),
        };
        self.document.tests.insert(
            format!(
                "{} {}",
                report.name.path(),
                report.name.variant_and_detail()
            ),
            test,
        );
    }
}

impl Reporter for Flakiness {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::RunStarted(_) => {
                self.document.seconds_since_epoch = unix_time(event.at).as_micros() as f64 / 1e6;
            }
            EventKind::Finished(report) => self.note(report),
            EventKind::RunFinished(end) => {
                // The format uses `interrupted` for incomplete results, whatever the reason.
                self.document.interrupted = !end.conclusion().gaps.is_empty();
                self.file.write_json(&self.document);
            }
            _ => {}
        }
    }
}

/// The time between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// Number of samples per line.
const SAMPLES_PER_LINE: usize = 10;

/// The reporter for `--log-system-memory`. Writes the log on a separate thread until the run
/// finishes.
pub struct SystemMemory {
    /// Dropping this stops the thread.
    keep_alive: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl SystemMemory {
    /// Whether this system reports its memory usage.
    pub fn is_supported() -> bool {
        machine::memory_in_use_percent().is_ok()
    }

    /// Starts to write to `file`.
    ///
    /// # Errors
    /// Fails if the system does not report its memory usage, or the thread cannot be spawned.
    pub fn start(file: ReportLog) -> io::Result<Self> {
        machine::memory_in_use_percent()?;
        let (keep_alive, stopped) = mpsc::channel();
        let log = move || {
            let wait =
                || stopped.recv_timeout(SAMPLE_INTERVAL) != Err(RecvTimeoutError::Disconnected);
            if let Err(error) = log_memory(file, wait) {
                notice!(
                    "runner: cannot write the --log-system-memory file: {error}; the run continues"
                );
            }
        };
        let thread = thread::Builder::new().name("memory".into()).spawn(log)?;
        Ok(Self {
            keep_alive: Some(keep_alive),
            thread: Some(thread),
        })
    }

    fn end(&mut self) {
        self.keep_alive = None;
        if let Some(thread) = self.thread.take() {
            // The thread has reported its errors itself.
            let _ = thread.join();
        }
    }
}

impl Reporter for SystemMemory {
    fn event(&mut self, event: &Event) {
        if matches!(event.kind, EventKind::RunFinished(_)) {
            self.end();
        }
    }
}

impl Drop for SystemMemory {
    fn drop(&mut self) {
        self.end();
    }
}

/// Samples and writes until `wait` returns false.
fn log_memory(mut file: impl Write, mut wait: impl FnMut() -> bool) -> io::Result<()> {
    let mut samples = Vec::with_capacity(SAMPLES_PER_LINE);
    let mut going = true;
    while going {
        samples.push(machine::memory_in_use_percent()?);
        going = wait();
        if samples.len() >= SAMPLES_PER_LINE || !going {
            file.write_all(memory_line(Utc::now(), &samples).as_bytes())?;
            samples.clear();
        }
    }
    Ok(())
}

/// Formats `2026-11-30 18:07:00.123456 - 35.1%, 35.0%`.
fn memory_line(now: DateTime<Utc>, samples: &[f64]) -> String {
    let samples: Vec<String> = samples.iter().map(|used| format!("{used:.1}%")).collect();
    format!(
        "{} - {}\n",
        now.format("%Y-%m-%d %H:%M:%S%.6f"),
        samples.join(", ")
    )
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
            is_only_variant: false,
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
            schedule_line(&report(outcome, as_expected, started), at(9_000_000))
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
        assert_eq!(schedule_line(&nothing, at(0)), None);
    }

    #[test]
    fn a_line_has_the_time_and_each_look() {
        let now = DateTime::from_timestamp(1_700_000_000, 5_000).unwrap();
        assert_eq!(
            memory_line(now, &[37.5, 9.0]),
            "2023-11-14 22:13:20.000005 - 37.5%, 9.0%\n"
        );
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn ten_samples_make_a_line_and_the_rest_one_at_the_end() {
        let mut written = Vec::new();
        let mut left = 25;
        log_memory(&mut written, || {
            left -= 1;
            left > 0
        })
        .unwrap();
        let text = String::from_utf8(written).unwrap();
        let samples: Vec<usize> = text.lines().map(|line| line.matches('%').count()).collect();
        assert_eq!(samples, [10, 10, 5]);
    }
}
