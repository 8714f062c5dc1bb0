//! The counts and the summary of a run.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::case::CaseId;
use crate::name::TestName;
use crate::outcome::Outcome;
use crate::placement::Place;

/// The reason why a run ends before its last test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopReason {
    /// SIGINT, Ctrl-C.
    Interrupted,
    /// SIGTERM.
    Terminated,
    /// `--exit-after-n-failures` was reached, with this number of failures.
    TooManyFailures(u64),
    /// `--total-timeout-sec` has passed.
    TotalTimeout,
    /// The run cannot go on: listing failed, or no executor is left.
    Broken,
    /// Only tests are left that no executor can finish: [`RunEnd::infra_errors`].
    Infrastructure,
    /// A file of an engine has other content than when the run began.
    EngineChanged,
}

/// The numbers of tests by verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Tests with an expected outcome, at once or in a rerun.
    pub expected: u64,
    /// Those of `expected` that needed a rerun.
    pub flaky: u64,
    /// Those of `expected` that failed, crashed or timed out, without the flaky ones.
    pub failed_as_expected: u64,
    /// Those of `expected` that skipped themselves ([`Outcome::Skip`]).
    #[serde(default)]
    pub skipped: u64,
    /// Tests, with any outcome, that left processes behind.
    #[serde(default)]
    pub leaked: u64,
    /// Those of `expected` that did not run, because they passed in an earlier run with the same inputs.
    #[serde(default)]
    pub cached: u64,
    /// Those of `expected` that passed in a warm engine, and did not run in a process of their own.
    #[serde(default)]
    pub warm: u64,
    /// Tests with an unexpected outcome of any kind.
    pub unexpected: u64,
    /// Those of `unexpected` that crashed.
    pub crashed: u64,
    /// Those of `unexpected` that timed out.
    pub timed_out: u64,
    /// Those of `unexpected` that passed.
    pub passed_unexpectedly: u64,
    /// Those of `unexpected` to which a rule may apply that the runner does not understand.
    pub doubtful: u64,
    /// Tests without a verdict that no executor could finish. Counted at the end of the run.
    pub infra_errors: u64,
}

impl Counts {
    /// The number of tests that have a verdict.
    pub fn finished(&self) -> u64 {
        self.expected + self.unexpected
    }

    /// The number of tests that passed at once, as expected.
    pub fn passed(&self) -> u64 {
        self.expected.saturating_sub(self.flaky + self.failed_as_expected + self.skipped)
    }

    /// The number of tests that failed, crashed or timed out although that was not expected.
    pub fn failed(&self) -> u64 {
        self.unexpected.saturating_sub(self.passed_unexpectedly)
    }
}

/// The progress of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunStats {
    /// The number of tests listed so far.
    pub listed: u64,
    /// Whether all tests are listed, so that `listed` is final.
    pub listing_complete: bool,
    /// The number of tests that are running.
    pub running: u64,
    /// The tests that have a verdict.
    pub counts: Counts,
}

impl RunStats {
    /// The percentage of listed tests that have a verdict, rounded down; 0 if no tests are listed yet.
    pub fn percent(&self) -> u64 {
        let finished = self.counts.finished();
        (finished * 100).checked_div(self.listed.max(finished)).unwrap_or(0)
    }
}

/// The state of a run at one moment, for displays that are redrawn regularly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunStatus {
    /// The wall-clock time.
    pub at: SystemTime,
    /// The time since the run's start.
    pub elapsed: Duration,
    /// The progress of the run.
    pub stats: RunStats,
    /// The tests that are running, in the order of their starts.
    pub running: Vec<RunningTest>,
    /// The number of peers that run tests.
    pub peers: usize,
}

/// A test that is running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningTest {
    /// Its names.
    pub name: TestName,
    /// Where it runs.
    pub place: Place,
    /// The time between the run's start and its own.
    pub since: Duration,
    /// Its deadline, counted from its start.
    pub timeout: Duration,
}

/// What the user asked to see, by a key, while the run goes on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Asked {
    /// The counts so far.
    Counts,
    /// The running tests, in the order of their starts. Each has the last part of what it printed so far, with both
    /// streams in the order in which they were read; `None` if it runs on a peer, which sends output only at the end.
    Running(Vec<(RunningTest, Option<Vec<u8>>)>),
    /// The keys that do something.
    Keys,
}

/// The result of a whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The tests that have a verdict.
    pub counts: Counts,
    /// The number of tests that were skipped: [those that did not run](crate::Cases::skipped), and those that
    /// [skipped themselves](Counts::skipped).
    pub skipped: u64,
    /// The number of listed tests without a verdict, because the run ended early.
    pub not_run: u64,
    /// Whether all tests were listed; if not, `not_run` lacks the tests that were never listed.
    pub listing_complete: bool,
    /// The reason why the run ended early, if it did.
    pub stopped: Option<StopReason>,
    /// The time from the run's start to its last verdict, or to its end if it ended early or without a verdict.
    pub elapsed: Duration,
    /// Whether a flaky test makes the run fail (`--flaky fail`).
    pub flaky_fails: bool,
    /// Whether the run fails if `--total-timeout-sec` cuts tests off. V8's own runner ignores them.
    pub timeout_fails: bool,
}

impl Summary {
    /// Whether tests have no verdict because the run ended early.
    pub fn is_partial(&self) -> bool {
        self.not_run > 0 || !self.listing_complete
    }

    /// The exit code of the process, as in V8. It depends only on outcomes and on what ended the run.
    ///
    /// 0: all outcomes were expected; 1: some were not, or some tests were flaky and [`Self::flaky_fails`] is set, or
    /// the total timeout cut tests off and [`Self::timeout_fails`] is set; 2: no test ran; 3: interrupted; 4:
    /// terminated; 5: the run was aborted, its engine changed, or it had infrastructure errors.
    pub fn exit_code(&self) -> u8 {
        match self.stopped {
            Some(StopReason::Interrupted) => 3,
            Some(StopReason::Terminated) => 4,
            Some(StopReason::Broken | StopReason::Infrastructure | StopReason::EngineChanged) => 5,
            _ if self.counts.infra_errors > 0 => 5,
            _ if self.counts.unexpected > 0 => 1,
            _ if self.flaky_fails && self.counts.flaky > 0 => 1,
            Some(StopReason::TotalTimeout) if self.timeout_fails && self.is_partial() => 1,
            _ if self.counts.finished() == 0 => 2,
            _ => 0,
        }
    }
}

/// The end of a run, with the data for its last lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunEnd {
    /// The result.
    pub summary: Summary,
    /// The listed tests without a verdict, in the order of the listing: [`Summary::not_run`] of them.
    pub not_run: Vec<CaseId>,
    /// Those of `not_run` that no executor could finish.
    pub infra_errors: Vec<InfraError>,
    /// The tests that were flaky, in the order of their verdicts.
    pub flaky: Vec<FlakyTest>,
    /// Each peer's share, by the peer's name.
    pub peers: BTreeMap<String, PeerShare>,
    /// What broke the run off, if that is known.
    pub cause: Option<String>,
}

impl RunEnd {
    /// The end of a run that broke off at this progress, before it could end in order.
    pub fn broken(stats: RunStats, elapsed: Duration, cause: String) -> Self {
        let summary = Summary {
            counts: stats.counts,
            skipped: stats.counts.skipped,
            not_run: stats.listed.saturating_sub(stats.counts.finished()),
            listing_complete: stats.listing_complete,
            stopped: Some(StopReason::Broken),
            elapsed,
            flaky_fails: false,
            timeout_fails: false,
        };
        Self { cause: Some(cause), ..Self::of(summary) }
    }

    /// The end of a run in which every test has a verdict, without flaky tests and peers.
    pub fn of(summary: Summary) -> Self {
        let (not_run, infra_errors, flaky, peers) = Default::default();
        Self { summary, not_run, infra_errors, flaky, peers, cause: None }
    }
}

/// An infrastructure error: a test that no executor could finish. It has neither passed nor failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InfraError {
    /// The test's number.
    pub test: CaseId,
    /// What happened; reads well after the test's name and a colon.
    pub reason: String,
}

/// A test whose outcome was first unexpected, then expected in a rerun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlakyTest {
    /// Its names.
    pub name: TestName,
    /// The outcome and the place of each attempt that counts, in order.
    pub attempts: Vec<(Outcome, Place)>,
}

/// A peer's share in a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerShare {
    /// The number of tests whose verdict comes from this peer.
    pub tests: u64,
    /// Whether it was asked to join. Short runs end before they ask peers.
    pub asked: bool,
    /// Size of the packs that it was sent before it joined, in bytes; `None` if it never joined.
    pub sent: Option<u64>,
    /// The reason why it ran no tests, or no further tests; reads well after "NAME was not used: ".
    pub out: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(expected: u64, unexpected: u64, stopped: Option<StopReason>) -> Summary {
        Summary {
            counts: Counts { expected, unexpected, ..Counts::default() },
            skipped: 0,
            not_run: 0,
            listing_complete: true,
            stopped,
            elapsed: Duration::ZERO,
            flaky_fails: false,
            timeout_fails: true,
        }
    }

    #[test]
    fn exit_codes_are_v8s() {
        assert_eq!(summary(3, 0, None).exit_code(), 0);
        assert_eq!(summary(3, 1, None).exit_code(), 1);
        assert_eq!(summary(0, 0, None).exit_code(), 2);
        assert_eq!(summary(3, 1, Some(StopReason::Interrupted)).exit_code(), 3);
        assert_eq!(summary(0, 0, Some(StopReason::Terminated)).exit_code(), 4);
        assert_eq!(summary(3, 100, Some(StopReason::TooManyFailures(100))).exit_code(), 1);
        for (unexpected, code) in [(0, 0), (1, 1)] {
            assert_eq!(summary(3, unexpected, Some(StopReason::TotalTimeout)).exit_code(), code);
        }
        let mut cut_off = Summary { not_run: 5, ..summary(3, 0, Some(StopReason::TotalTimeout)) };
        assert_eq!(cut_off.exit_code(), 1, "5 tests have no verdict");
        cut_off.timeout_fails = false;
        assert_eq!(cut_off.exit_code(), 0, "as in V8");
        let mut flaky = summary(3, 0, None);
        flaky.counts.flaky = 1;
        assert_eq!(flaky.exit_code(), 0);
        flaky.flaky_fails = true;
        assert_eq!(flaky.exit_code(), 1);
    }
}
