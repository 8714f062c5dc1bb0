//! The counts of a run, as its last line has them.

use flotilla_messages::Summary;

use crate::format::seconds;

/// Formats `163 tests: 160 passed, 3 failed as expected, 9 skipped (0.47 s)`. The numbers before `skipped` add up to the
/// first one.
pub fn line(summary: &Summary) -> String {
    let counts = &summary.counts;
    let kinds: Vec<String> = [(counts.crashed, "crashed"), (counts.timed_out, "timed out")]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, kind)| format!("{count} {kind}"))
        .collect();
    let failed = if kinds.is_empty() {
        "failed".into()
    } else {
        format!("failed ({})", kinds.join(", "))
    };
    let mut parts: Vec<String> = [
        (counts.passed(), "passed"),
        (counts.failed(), &failed),
        (counts.passed_unexpectedly, "passed unexpectedly"),
        (counts.flaky, "flaky"),
        (counts.failed_as_expected, "failed as expected"),
        (summary.skipped, "skipped"),
        (counts.cached, "cached"),
        (counts.warm, "warm"),
        (counts.leaked, "leaked"),
    ]
    .into_iter()
    .filter(|(count, _)| *count > 0)
    .map(|(count, what)| format!("{count} {what}"))
    .collect();
    parts.extend(summary.not_run_text());
    // Tests that skipped themselves count only if there are no others.
    let ran = match counts.finished().saturating_sub(counts.skipped) {
        0 => counts.finished(),
        tested => tested,
    };
    let ran = match ran {
        0 if summary.is_partial() => "No test finished".to_owned(),
        0 => "No tests ran".to_owned(),
        1 => "1 test".to_owned(),
        count => format!("{count} tests"),
    };
    let parts = if parts.is_empty() {
        String::new()
    } else {
        format!(": {}", parts.join(", "))
    };
    format!("{ran}{parts} ({})", seconds(summary.elapsed))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_messages::{Counts, StopReason};

    use super::*;

    /// A run of 163 tests, of which 3 failed as expected.
    fn green() -> Summary {
        Summary {
            counts: Counts {
                expected: 163,
                failed_as_expected: 3,
                ..Counts::default()
            },
            skipped: 9,
            not_run: 0,
            listing_complete: true,
            stopped: None,
            elapsed: Duration::from_millis(470),
            flaky_fails: false,
            timeout_fails: true,
        }
    }

    /// Regression: the total timeout hid it, and in a V8 tree the run was green.
    #[test]
    fn an_infrastructure_error_counts_whatever_ends_the_run() {
        let mut summary = Summary {
            not_run: 3,
            stopped: Some(StopReason::TotalTimeout),
            ..green()
        };
        summary.counts.infra_errors = 1;
        assert!(line(&summary).contains("1 infrastructure error, 2 not run (total timeout"));
        assert_eq!(
            flotilla_messages::RunEnd::of(summary)
                .conclusion()
                .exit_code,
            5
        );
    }

    #[test]
    fn the_summary_has_every_count_that_is_not_zero() {
        let mut summary = green();
        assert_eq!(
            line(&summary),
            "163 tests: 160 passed, 3 failed as expected, 9 skipped (0.47 s)"
        );
        let unexpected = Counts {
            unexpected: 5,
            crashed: 1,
            timed_out: 1,
            passed_unexpectedly: 2,
            ..summary.counts
        };
        summary.counts = Counts {
            flaky: 4,
            ..unexpected
        };
        assert_eq!(
            line(&summary),
            "168 tests: 156 passed, 3 failed (1 crashed, 1 timed out), 2 passed unexpectedly, 4 flaky, \
             3 failed as expected, 9 skipped (0.47 s)"
        );
    }

    #[test]
    fn the_summary_says_that_no_tests_ran_only_if_there_were_none() {
        let none = Summary {
            counts: Counts::default(),
            ..green()
        };
        assert_eq!(
            line(&Summary { skipped: 0, ..none }),
            "No tests ran (0.47 s)"
        );
        assert_eq!(line(&none), "No tests ran: 9 skipped (0.47 s)");
        let stopped = Summary {
            not_run: 5,
            stopped: Some(StopReason::Interrupted),
            skipped: 0,
            ..none
        };
        assert_eq!(
            line(&stopped),
            "No test finished: 5 not run (interrupted) (0.47 s)"
        );
    }

    #[test]
    fn the_summary_of_a_partial_run_has_the_reason() {
        let of = |stopped, not_run, listing_complete| {
            let counts = Counts {
                expected: 33,
                unexpected: 100,
                ..Counts::default()
            };
            let stopped = Some(stopped);
            line(&Summary {
                counts,
                skipped: 0,
                stopped,
                not_run,
                listing_complete,
                ..green()
            })
        };
        assert_eq!(
            of(StopReason::TooManyFailures(100), 3867, true),
            "133 tests: 33 passed, 100 failed, 3867 not run (stopped after 100 failures: --exit-after-n-failures) \
             (0.47 s)"
        );
        assert!(of(StopReason::Terminated, 7, false).contains("7 or more not run (terminated)"));
        assert!(
            of(StopReason::Broken, 0, false)
                .contains("not all tests were listed (the run was aborted)")
        );
        assert!(of(StopReason::Interrupted, 0, true).ends_with("100 failed, interrupted (0.47 s)"));
    }
}
