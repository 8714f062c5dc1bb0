//! The summary line and stop messages that the console and the reports share.

use flotilla_messages::wording::counted;
use flotilla_messages::{
    HostFileSkips, RunSummary, StopReason, SubtestResults, SubtestStatus, TestReport,
};

use crate::text::format::seconds;

/// Formats `172 tests: 160 passed (40 cached), 3 known failures, 9 skipped (0.47 s)`. The numbers
/// outside brackets add up to the first one.
pub fn summary_line(summary: &RunSummary) -> String {
    detailed_summary(summary, 0, None)
}

/// Like [`summary_line`], with more detail. `updated` is the number of failed tests whose output
/// `--update` has accepted, and `of_host` is the host file that skipped tests, if any.
pub(crate) fn detailed_summary(
    summary: &RunSummary,
    updated: u64,
    of_host: Option<HostFileSkips>,
) -> String {
    let counts = &summary.counts;
    let of_these = |kinds: &[(u64, &str)]| match nonzero(kinds).join(", ") {
        text if text.is_empty() => text,
        text => format!(" ({text})"),
    };
    let passed_detail = of_these(&[(counts.cached, "cached")]);
    let failed_detail = of_these(&[(counts.crashed, "crashed"), (counts.timed_out, "timed out")]);
    let skipped_detail = match of_host {
        Some(HostFileSkips { file, count }) if count == summary.skipped => {
            format!(" by {}", file.display())
        }
        Some(HostFileSkips { file, count }) => format!(" ({count} by {})", file.display()),
        None => String::new(),
    };
    let known = counts.known_failures;
    let mut parts = nonzero(&[
        (counts.passed(), &format!("passed{passed_detail}")),
        (updated, "updated"),
        (
            counts.failed().saturating_sub(updated),
            &format!("failed{failed_detail}"),
        ),
        (counts.passed_unexpectedly, "passed unexpectedly"),
        (counts.flaky, "flaky"),
        (known, known_failures_label(known)),
        (summary.skipped, &format!("skipped{skipped_detail}")),
    ]);
    parts.extend(summary.not_run_text());

    // Tests that skipped themselves are counted as both finished and skipped, so subtract them
    // once.
    let all = counts.finished().saturating_sub(counts.skipped) + summary.skipped + summary.not_run;
    let mut line = match counts.finished() {
        0 if summary.is_partial() => "No test finished".to_owned(),
        0 => "No tests ran".to_owned(),
        _ => counted(all, "test"),
    };
    if !parts.is_empty() {
        line.push_str(&format!(": {}", parts.join(", ")));
    }
    if counts.warm > 0 {
        line.push_str(&format!("; {} warm", counts.warm));
    }
    if counts.leaked > 0 {
        line.push_str(&format!("; {} leaked", counts.leaked));
    }
    format!("{line} ({})", seconds(summary.elapsed))
}

/// Formats each non-zero count with its label.
fn nonzero(counts: &[(u64, &str)]) -> Vec<String> {
    let some = counts.iter().filter(|(count, _)| *count > 0);
    some.map(|(count, what)| format!("{count} {what}"))
        .collect()
}

/// A run's subtest counts. A file passes if its subtests are as expected, so known subtest failures
/// only show up here.
#[derive(Default)]
pub(crate) struct SubtestCounts {
    passed: u64,
    failed: u64,
    passed_unexpectedly: u64,
    known_failures: u64,
    skipped: u64,
}

impl SubtestCounts {
    /// Counts the subtests of a test.
    pub(crate) fn note(&mut self, report: &TestReport) {
        for result in report
            .subtests()
            .into_iter()
            .flat_map(SubtestResults::without_harness)
        {
            let count = match (result.status == SubtestStatus::Pass, result.as_expected) {
                _ if result.status == SubtestStatus::Skip => &mut self.skipped,
                (true, true) => &mut self.passed,
                (false, false) => &mut self.failed,
                (true, false) => &mut self.passed_unexpectedly,
                (false, true) => &mut self.known_failures,
            };
            *count += 1;
        }
    }

    /// Formats `879 subtests: 819 passed, 60 known failures`; `None` if there are none.
    pub(crate) fn line(&self) -> Option<String> {
        let counts = [
            (self.passed, "passed"),
            (self.failed, "failed"),
            (self.passed_unexpectedly, "passed unexpectedly"),
            (
                self.known_failures,
                known_failures_label(self.known_failures),
            ),
            (self.skipped, "skipped"),
        ];
        let all: u64 = counts.iter().map(|(count, _)| count).sum();
        (all > 0).then(|| {
            format!(
                "{}: {}",
                counted(all, "subtest"),
                nonzero(&counts).join(", ")
            )
        })
    }
}

fn known_failures_label(count: u64) -> &'static str {
    if count == 1 {
        "known failure"
    } else {
        "known failures"
    }
}

/// Returns the message to print when the run starts to stop.
pub fn stop_announcement(reason: StopReason) -> &'static str {
    match reason {
        StopReason::Interrupted => "Interrupted: stopping tests (press again to kill them).",
        StopReason::Terminated => "Terminated: stopping tests.",
        StopReason::TotalTimeout | StopReason::NoTimeLeft => {
            "Total timeout reached (--total-timeout-sec): stopping tests."
        }
        // Don't mention --max-fail, since --until-fail also stops here.
        StopReason::TooManyFailures(1) => "Stopping after the first failure.",
        StopReason::TooManyFailures(_) => "Too many failures, exiting (--max-fail).",
        StopReason::EngineChanged => {
            "The engine has changed: stopping tests (to continue, set changing-inputs = \"allow\" in runner.toml)."
        }
        StopReason::WrongResults => "The results are not valid, so expectations are not updated.",
        StopReason::NothingToRerun => "No tests to rerun.",
        StopReason::Broken | StopReason::Infrastructure | StopReason::CouldNotStart { .. } => {
            "The run cannot continue: stopping tests."
        }
    }
}
