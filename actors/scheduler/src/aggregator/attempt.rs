//! The result of one attempt at a test, as the scheduler passes it to the aggregator.

use std::time::Duration;

use flotilla_messages::confinement::denial;
use flotilla_messages::subtests::is_fix;
use flotilla_messages::{
    BaselineComparison, CrashRule, ExecutionPlace, Outcome, OverheadTimes, ProcessExit,
    SubtestResults,
};
use flotilla_pool::executor::LeaseResult;

/// The signal with which the kernel ends a process for lack of memory.
const SIGKILL: i32 = 9;

/// One attempt at a test that ended with an outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptResult {
    /// The outcome, and the details behind it.
    pub ending: LeaseResult,
    /// Where the test ran.
    pub place: ExecutionPlace,
    /// The attempt's number for this test, from 1.
    pub number: u32,
    /// The overhead on top of the process's run time.
    pub times: OverheadTimes,
}

impl AttemptResult {
    /// Whether the outcome is the expected one.
    pub fn as_expected(&self) -> bool {
        self.ending.as_expected() == Some(true)
    }

    /// Whether the only unexpected result is that the test, or some of its subtests, passed.
    pub fn is_fixed(&self) -> bool {
        let LeaseResult::Judged(judged) = &self.ending else {
            return false;
        };
        let subtests = judged.run.output.subtests.as_deref();
        !self.as_expected() && is_fix(judged.run.judgement.outcome, subtests)
    }

    /// Whether the test ran, and had this outcome.
    pub fn has_outcome(&self, outcome: Outcome) -> bool {
        matches!(&self.ending, LeaseResult::Judged(judged) if judged.run.judgement.outcome == outcome)
    }

    /// Whether the test was killed at its memory limit.
    pub fn exceeded_memory_limit(&self) -> bool {
        matches!(&self.ending, LeaseResult::Judged(judged) if judged.run.output.exceeded_memory_limit.is_some())
    }

    /// Whether the test crashed, other than by SIGKILL or at its memory limit.
    pub fn crashed_by_itself(&self) -> bool {
        let is_killed = matches!(&self.ending, LeaseResult::Judged(judged) if judged.run.output.exit == ProcessExit::Signal(SIGKILL));
        self.has_outcome(Outcome::Crash) && !is_killed && !self.exceeded_memory_limit()
    }

    /// Whether the test passed, even if that was unexpected.
    pub fn is_pass(&self) -> bool {
        self.has_outcome(Outcome::Pass)
    }

    /// Whether this result is expected, but could also be caused by a file that is missing on a
    /// peer.
    ///
    /// That applies to a skip, a pass of a test that accepts any error, and a known failure that
    /// [is being recorded](flotilla_messages::TestCase::records_local_failures).
    pub fn only_counts_locally(&self) -> bool {
        let LeaseResult::Judged(judged) = &self.ending else {
            return false;
        };
        let output = &judged.run.output;
        let has_failure = !self.is_pass()
            || output
                .subtests
                .as_deref()
                .is_some_and(SubtestResults::has_failure);
        self.as_expected()
            && (self.is_skipped()
                || (self.is_pass() && judged.case.passes_on_any_error && !output.exit.success())
                || (has_failure && judged.case.records_local_failures))
    }

    /// Whether the test skipped itself.
    pub fn is_skipped(&self) -> bool {
        self.has_outcome(Outcome::Skip)
    }

    /// Whether the test crashed and is not subject to the crash rule of V8 and Node. Such a crash
    /// is never tolerated as a known failure.
    pub fn is_strict_crash(&self) -> bool {
        let rule = self.ending.case().map(|case| case.judge.crash_rule());
        self.has_outcome(Outcome::Crash) && rule != Some(CrashRule::V8)
    }

    /// Returns the run time of the process; zero if none was started.
    pub fn duration(&self) -> Duration {
        match &self.ending {
            LeaseResult::Judged(judged) => judged.run.output.duration,
            _ => Duration::ZERO,
        }
    }

    /// Whether the test took so long that it [could time out](flotilla_messages::TestCase::is_near_timeout) on a
    /// busy peer.
    pub fn is_long(&self) -> bool {
        (self.ending.case()).is_some_and(|case| case.is_near_timeout(self.duration()))
    }

    /// Whether the baseline comparison is [`BaselineComparison::AlreadyFailing`]. False once it has been
    /// changed to [`BaselineComparison::Tolerated`].
    pub fn is_untolerated_baseline_failure(&self) -> bool {
        matches!(&self.ending, LeaseResult::Judged(judged) if judged.run.output.comparison() == Some(BaselineComparison::AlreadyFailing))
    }

    /// Returns the error in the test's output that confinement may have caused, if there is one.
    pub fn denial(&self) -> Option<&'static str> {
        let LeaseResult::Judged(judged) = &self.ending else {
            return None;
        };
        denial(&judged.run.output)
    }

    /// Returns the test's own retry count, if it specifies one.
    pub fn retries(&self) -> Option<u32> {
        self.ending.case()?.retries
    }

    /// Whether the test used files that changed during the run.
    pub fn ran_with_changes(&self) -> bool {
        self.ending
            .changed()
            .is_some_and(|changed| !changed.files.is_empty())
    }
}
