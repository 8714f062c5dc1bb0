//! The conclusion of a run: the one value from which the exit code and every report follow.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::summary::{StopReason, Summary};

/// How a run ended, in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunOutcome {
    /// Every selected test has a verdict, and none counts as a failure.
    Passed,
    /// Tests count as failures. If they ended the run early, it has [gaps](Conclusion::gaps) as well.
    Failed,
    /// The run says too little to pass: it was cut short, left suites out, or had no test.
    Incomplete,
    /// An error came before the first test.
    CouldNotStart,
}

impl RunOutcome {
    /// The word that reports for programs have.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Incomplete => "incomplete",
            Self::CouldNotStart => "could_not_start",
        }
    }
}

/// Tests that were selected but never listed, such as those of a suite that is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Omission {
    /// What is left out, and why.
    pub reason: String,
    /// The lowest exit code of a run that leaves it out.
    pub exit_code: u8,
}

/// What a run amounts to. No report decides for itself whether a run is green: each shows this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conclusion {
    /// How the run ended.
    pub status: RunOutcome,
    /// The exit code of the process, as in V8. 0: passed; 1: failed, or tests were left out; 2: no test ran, or an
    /// option is wrong; 3: interrupted; 4: terminated; 5: aborted, or the tree or a machine is at fault.
    ///
    /// An incomplete run has 0 in one case: the total timeout ended it, and [`Summary::timeout_fails`] is not set.
    pub exit_code: u8,
    /// What counts against the engine: `2 tests failed`.
    pub failures: Vec<String>,
    /// Why the run says less than it was asked to: `5 not run (interrupted)`. Empty if the run is complete.
    pub gaps: Vec<String>,
}

impl Conclusion {
    /// Concludes from the result of a run, the error that broke it off if there was one, and what it left out.
    pub fn new(summary: &Summary, cause: Option<&str>, omissions: &[Omission]) -> Self {
        let failures = failures(summary);
        let mut gaps = Vec::from_iter(early_end(summary, cause));
        gaps.extend(omissions.iter().map(|omission| omission.reason.clone()));
        if gaps.is_empty() && summary.counts.finished() == 0 {
            gaps.push("no test ran".into());
        }

        let of_tests = exit_code(summary, !failures.is_empty());
        let exit_code = omissions
            .iter()
            .map(|omission| omission.exit_code)
            .fold(of_tests, u8::max);
        let status = if matches!(summary.stopped, Some(StopReason::CouldNotStart { .. })) {
            RunOutcome::CouldNotStart
        } else if exit_code == 1 && !failures.is_empty() {
            RunOutcome::Failed
        } else if gaps.is_empty() {
            RunOutcome::Passed
        } else {
            RunOutcome::Incomplete
        };
        Self {
            status,
            exit_code,
            failures,
            gaps,
        }
    }

    /// Whether a report may be green.
    pub fn is_passed(&self) -> bool {
        self.status == RunOutcome::Passed
    }

    /// Returns all gaps as one text; `None` if the run is complete.
    pub fn incomplete_because(&self) -> Option<String> {
        (!self.gaps.is_empty()).then(|| self.gaps.join("; "))
    }

    /// Returns all failures and gaps as one text.
    pub fn reasons(&self) -> String {
        [&self.failures[..], &self.gaps].concat().join("; ")
    }

    /// The status as a sentence without its full stop: `The run is incomplete`.
    pub fn headline(&self) -> &'static str {
        match self.status {
            RunOutcome::Passed => "The run passed",
            RunOutcome::Failed => "The run failed",
            RunOutcome::Incomplete => "The run is incomplete",
            RunOutcome::CouldNotStart => "The run could not start",
        }
    }
}

/// Formats the headline with all reasons: `The run is incomplete: 1 test failed; 5 not run (interrupted)`.
impl fmt::Display for Conclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.headline())?;
        if self.is_passed() {
            return Ok(());
        }
        write!(f, ": {}", self.reasons())
    }
}

fn failures(summary: &Summary) -> Vec<String> {
    let counts = &summary.counts;
    let flaky = if summary.flaky_fails { counts.flaky } else { 0 };
    let kinds = [
        (counts.failed(), "failed"),
        (counts.passed_unexpectedly, "passed unexpectedly"),
        (flaky, "needed a rerun, which counts as a failure"),
    ];
    let phrase = |(count, what)| match count {
        0 => None,
        1 => Some(format!("1 test {what}")),
        _ => Some(format!("{count} tests {what}")),
    };
    kinds.into_iter().filter_map(phrase).collect()
}

/// Describes an early end, unless it cost nothing: a limit may be reached with the very last test.
fn early_end(summary: &Summary, cause: Option<&str>) -> Option<String> {
    match summary.stopped? {
        StopReason::TooManyFailures(_) | StopReason::TotalTimeout if !summary.is_partial() => None,
        StopReason::CouldNotStart { .. } if cause.is_some() => cause.map(String::from),
        _ => {
            let not_run = summary.not_run_text()?;
            Some(cause.map_or_else(|| not_run.clone(), |cause| format!("{not_run}: {cause}")))
        }
    }
}

/// Returns the exit code of a run without omissions.
fn exit_code(summary: &Summary, has_failures: bool) -> u8 {
    match summary.stopped {
        Some(StopReason::CouldNotStart { exit_code }) => exit_code,
        Some(StopReason::Interrupted) => 3,
        Some(StopReason::Terminated) => 4,
        Some(StopReason::Broken | StopReason::Infrastructure | StopReason::EngineChanged) => 5,
        _ if summary.counts.infra_errors > 0 => 5,
        _ if has_failures => 1,
        Some(StopReason::TotalTimeout) if summary.timeout_fails && summary.is_partial() => 1,
        _ if summary.counts.finished() == 0 => 2,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::summary::Counts;

    fn summary(expected: u64, unexpected: u64, stopped: Option<StopReason>) -> Summary {
        Summary {
            counts: Counts {
                expected,
                unexpected,
                ..Counts::default()
            },
            skipped: 0,
            not_run: 0,
            listing_complete: true,
            stopped,
            elapsed: Duration::ZERO,
            flaky_fails: false,
            timeout_fails: true,
        }
    }

    fn ended(summary: Summary) -> (RunOutcome, u8) {
        let conclusion = Conclusion::new(&summary, None, &[]);
        (conclusion.status, conclusion.exit_code)
    }

    #[test]
    fn exit_codes_are_v8s() {
        assert_eq!(ended(summary(3, 0, None)), (RunOutcome::Passed, 0));
        assert_eq!(ended(summary(3, 1, None)), (RunOutcome::Failed, 1));
        assert_eq!(ended(summary(0, 0, None)), (RunOutcome::Incomplete, 2));
        assert_eq!(
            ended(summary(3, 1, Some(StopReason::Interrupted))),
            (RunOutcome::Incomplete, 3)
        );
        assert_eq!(
            ended(summary(0, 0, Some(StopReason::Terminated))),
            (RunOutcome::Incomplete, 4)
        );
        assert_eq!(
            ended(summary(3, 100, Some(StopReason::TooManyFailures(100)))),
            (RunOutcome::Failed, 1)
        );
    }

    #[test]
    fn the_total_timeout_makes_a_run_incomplete_only_if_it_cuts_tests_off() {
        let in_time = summary(3, 0, Some(StopReason::TotalTimeout));
        assert_eq!(ended(in_time), (RunOutcome::Passed, 0));
        let cut_off = Summary {
            not_run: 5,
            ..in_time
        };
        assert_eq!(ended(cut_off), (RunOutcome::Incomplete, 1));
        assert_eq!(
            ended(Summary {
                timeout_fails: false,
                ..cut_off
            }),
            (RunOutcome::Incomplete, 0),
            "as in V8"
        );
    }

    #[test]
    fn flaky_tests_count_if_that_is_asked_for() {
        let mut flaky = summary(3, 0, None);
        flaky.counts.flaky = 1;
        assert_eq!(ended(flaky), (RunOutcome::Passed, 0));
        assert_eq!(
            ended(Summary {
                flaky_fails: true,
                ..flaky
            }),
            (RunOutcome::Failed, 1)
        );
    }

    #[test]
    fn all_reasons_are_named() {
        let summary = Summary {
            not_run: 5,
            ..summary(3, 1, Some(StopReason::Broken))
        };
        let refused = Omission {
            reason: "odd is refused".into(),
            exit_code: 5,
        };
        assert_eq!(
            Conclusion::new(&summary, Some("no disk"), &[refused]).to_string(),
            "The run is incomplete: 1 test failed; 5 not run (the run was aborted): no disk; odd is refused"
        );
    }

    fn any_stop() -> impl Strategy<Value = Option<StopReason>> {
        proptest::option::of(proptest::sample::select(vec![
            StopReason::Interrupted,
            StopReason::Terminated,
            StopReason::TotalTimeout,
            StopReason::Broken,
            StopReason::Infrastructure,
            StopReason::EngineChanged,
            StopReason::CouldNotStart { exit_code: 2 },
        ]))
    }

    proptest! {
        #[test]
        fn only_a_run_without_any_reason_against_it_passes(
            (expected, unexpected, flaky, not_run) in (0..3_u64, 0..3_u64, 0..2_u64, 0..2_u64),
            (flaky_fails, timeout_fails) in any::<(bool, bool)>(),
            stopped in any_stop(),
            omitted in proptest::collection::vec(1..6_u8, 0..2),
        ) {
            let mut summary = Summary { flaky_fails, timeout_fails, ..summary(expected, unexpected, stopped) };
            summary.counts.flaky = flaky.min(expected);
            summary.not_run = if stopped.is_some() { not_run } else { 0 };
            let omission = |exit_code| Omission { reason: "a suite".into(), exit_code };
            let conclusion = Conclusion::new(&summary, None, &Vec::from_iter(omitted.into_iter().map(omission)));

            let has_reasons = !conclusion.failures.is_empty() || !conclusion.gaps.is_empty();
            prop_assert_eq!(conclusion.is_passed(), !has_reasons);
            if stopped != Some(StopReason::TotalTimeout) || timeout_fails {
                prop_assert_eq!(conclusion.is_passed(), conclusion.exit_code == 0);
            }
        }
    }
}
