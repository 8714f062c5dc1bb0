//! The counts and the summary of a run.

use std::fmt;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::name::TestName;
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
    /// Only tests are left that no executor can finish: [`RunEnd::infra_errors`](crate::RunEnd::infra_errors).
    Infrastructure,
    /// A file of an engine has other content than when the run began.
    EngineChanged,
    /// An error came before the first test: [`RunEnd::cause`](crate::RunEnd::cause).
    CouldNotStart {
        /// The exit code for that error.
        exit_code: u8,
    },
}

/// Formats a few words for the summary and for reports: `stopped after 100 failures: --exit-after-n-failures`.
impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Interrupted => "interrupted",
            Self::Terminated => "terminated",
            Self::TotalTimeout => "total timeout: --total-timeout-sec",
            // The option is not named: --until-fail stops there as well.
            Self::TooManyFailures(1) => "stopped after the first failure",
            Self::TooManyFailures(count) => {
                return write!(f, "stopped after {count} failures: --exit-after-n-failures");
            }
            Self::EngineChanged => "the engine has changed",
            Self::Broken => "the run was aborted",
            Self::Infrastructure => "infrastructure error",
            Self::CouldNotStart { .. } => "the run could not start",
        })
    }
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
    /// Those of `expected` that skipped themselves ([`Outcome::Skip`](crate::Outcome::Skip)).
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
        self.expected
            .saturating_sub(self.flaky + self.failed_as_expected + self.skipped)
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
        (finished * 100)
            .checked_div(self.listed.max(finished))
            .unwrap_or(0)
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

    /// Formats the number of tests without a verdict, with the reason: `5 not run (interrupted)`; `None` if the run did
    /// not end early.
    pub fn not_run_text(&self) -> Option<String> {
        let reason = self.stopped?;
        let errors = self.counts.infra_errors;
        let others = match (self.not_run.saturating_sub(errors), self.listing_complete) {
            (0, true) => reason.to_string(),
            (0, false) => format!("not all tests were listed ({reason})"),
            (count, true) => format!("{count} not run ({reason})"),
            (count, false) => format!("{count} or more not run ({reason})"),
        };
        let counted = format!(
            "{errors} infrastructure error{}",
            if errors == 1 { "" } else { "s" }
        );
        Some(match reason {
            StopReason::CouldNotStart { .. } => reason.to_string(),
            StopReason::Infrastructure => counted,
            _ if errors > 0 => format!("{counted}, {others}"),
            _ => others,
        })
    }
}
