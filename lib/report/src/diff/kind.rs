//! Classifies the change of one test. Every comparison only groups and prints these kinds.

use flotilla_messages::Outcome;

use super::results::{JudgedResult, RecordedResult};

/// How a test's result differs from that in an earlier run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The test passed, and now fails, even if the list has been updated.
    Broken,
    /// The test had no result, and now fails unexpectedly.
    NewFailure,
    /// The test failed, and now crashes or times out instead.
    Worse,
    /// The test crashed or timed out, and now fails in the ordinary way.
    Milder,
    /// The outcome is the same, but is now unexpected.
    NoLongerExpected,
    /// The outcome is the same, but is now expected.
    NowExpected,
    /// The test fails exactly as before.
    StillFailing,
    /// The test failed, and now passes.
    Fixed,
    /// The outcome varies, as the earlier list allowed, or within the later run.
    Flaky,
    /// The test passed, and is now skipped.
    SkippedPass,
    /// The test failed, and is now skipped.
    SkippedFailure,
    /// The test was skipped, and now passes.
    Unskipped,
    /// The test did not run, and now passes.
    NewPass,
    /// The test had no result, and is now a known failure.
    NewKnownFailure,
    /// The test had a result, and now did not run.
    NoLongerRun,
}

impl ChangeKind {
    /// Returns the kind of change between two results of a test, or `None` if there is nothing to
    /// report.
    pub fn between(before: &RecordedResult, now: &RecordedResult) -> Option<Self> {
        use RecordedResult::{Judged, NotRun, Skipped};
        Some(match (before, now) {
            (Judged(before), Judged(now)) => return Self::between_judged(before, now),
            (_, Judged(now)) if now.fails_as_flaky => Self::NewFailure,
            (_, Judged(now)) if now.verdict.is_failure() && now.verdict.as_expected => {
                Self::NewKnownFailure
            }
            (_, Judged(now)) if now.verdict.is_failure() => Self::NewFailure,
            (Skipped(_), Judged(_)) => Self::Unskipped,
            (NotRun, Judged(_)) => Self::NewPass,
            (Judged(before), Skipped(_)) if before.verdict.is_failure() => Self::SkippedFailure,
            (Judged(_), Skipped(_)) => Self::SkippedPass,
            (Judged(_), NotRun) => Self::NoLongerRun,
            (Skipped(_) | NotRun, Skipped(_) | NotRun) => return None,
        })
    }

    fn between_judged(before: &JudgedResult, now: &JudgedResult) -> Option<Self> {
        let (old, new) = (before.verdict, now.verdict);
        if now.fails_as_flaky {
            let had_failed = before.is_flaky || old.is_failure();
            return Some(if had_failed {
                Self::Flaky
            } else {
                Self::Broken
            });
        }
        if old.outcome == new.outcome {
            return match (old.as_expected, new.as_expected) {
                (true, false) => Some(Self::NoLongerExpected),
                (false, true) => Some(Self::NowExpected),
                _ if new.is_failure() => Some(Self::StillFailing),
                _ => now.is_flaky.then_some(Self::Flaky),
            };
        }
        // Only the earlier list counts here. The later one may have been updated to accept a
        // regression. A line with `TIMEOUT` also accepts a slow pass, without naming that outcome.
        let is_slow_pass = (old.outcome, new.outcome) == (Outcome::Timeout, Outcome::Pass)
            && now.accepted[Outcome::Timeout as usize];
        let was_accepted = before.accepted[new.outcome as usize] || is_slow_pass;
        if old.as_expected && was_accepted && new.as_expected {
            return Some(Self::Flaky);
        }
        Some(match new.outcome {
            _ if !old.is_failure() => Self::Broken,
            Outcome::Crash | Outcome::Timeout => Self::Worse,
            Outcome::Fail => Self::Milder,
            Outcome::Pass | Outcome::Skip => Self::Fixed,
        })
    }
}
