//! A run as a whole: what it is about to do ([`RunHeader`]), how far it is ([`RunStats`]), and how it ended ([`RunEnd`]).
//!
//! The exit code and the colour of every report follow from one value, the [`Conclusion`].

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::case::CaseId;
use crate::name::TestName;
use crate::outcome::Outcome;
use crate::place::Place;

/// The header of a run: what it is about to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunHeader {
    /// The builds under test, in the order of the command line.
    pub builds: Vec<BuildHeader>,
    /// How often each test runs; `None`: once.
    pub rounds: Option<Rounds>,
    /// The seed of the tests' random order, with `--shuffle`.
    pub shuffle: Option<u32>,
    /// The word that TESTS consists of, if it selects the tests whose names contain it.
    pub name_part: Option<String>,
    /// The numbers of tests by expected outcome, with `--report`.
    pub forecast: Option<Forecast>,
    /// Messages about expectations without effect, with `--warn-unused`.
    pub unused_rules: Vec<String>,
    /// Why all tests run on this machine, if no peer can be asked.
    pub local_only: Option<String>,
}

/// One build under test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildHeader {
    /// The build's directory, if there is a build.
    pub build_dir: Option<PathBuf>,
    /// The build's options, as V8's runner prints them.
    pub detected: Vec<String>,
    /// The architecture and mode, such as `x64.release`; `None` where they mean nothing, as in trees that are not V8's.
    pub product: Option<String>,
    /// The programs that run the tests, separated by commas: paths relative to the root, or `built-in shell`.
    pub engine: String,
    /// The selected variants, in the order they run.
    pub variants: Vec<String>,
    /// The version whose rules apply, such as `V8 9.2`, with `--report` or `--verbose`.
    pub rules: Option<String>,
}

/// How often each test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rounds {
    /// The number of runs of each test; `None`: until the run is ended.
    pub count: Option<u32>,
    /// Whether each round has another seed.
    pub seeds: bool,
}

/// The numbers of tests by expected outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    /// All tests.
    pub total: u64,
    /// Tests that status files skip.
    pub skipped: u64,
    /// Tests that cannot run, because their case cannot be made.
    pub unrunnable: u64,
    /// Tests expected only to pass.
    pub pass: u64,
    /// Tests expected only to fail.
    pub fail: u64,
    /// Tests that may crash.
    pub may_crash: u64,
    /// Tests that may pass or fail.
    pub either: u64,
}

impl Forecast {
    /// Counts a test that runs and has these expected outcomes.
    pub fn add_expected(&mut self, outcomes: &[Outcome]) {
        let count = match outcomes {
            [Outcome::Pass] => &mut self.pass,
            [Outcome::Fail] => &mut self.fail,
            outcomes if outcomes.contains(&Outcome::Crash) => &mut self.may_crash,
            _ => &mut self.either,
        };
        *count += 1;
        self.total += 1;
    }
}

/// The reason why a run ends before its last test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopReason {
    /// SIGINT, Ctrl-C.
    Interrupted,
    /// SIGTERM.
    Terminated,
    /// `--max-fail` was reached, with this number of failures.
    TooManyFailures(u64),
    /// `--total-timeout-sec` has passed.
    TotalTimeout,
    /// The run cannot go on: listing failed, or no executor is left.
    Broken,
    /// Only tests are left that no executor can finish: [`RunEnd::infra_errors`](crate::RunEnd::infra_errors).
    Infrastructure,
    /// A file of an engine has other content than when the run began.
    EngineChanged,
    /// A peer has turned out to give wrong results, and some of them had counted. No verdict of the run can be relied on.
    WrongResults,
    /// `--rerun-failed` has found that no test failed. That is no fault.
    NothingToRerun,
    /// The time ran out in a run that only repeats one in which every test has passed. That is no fault.
    NoTimeLeft,
    /// An error came before the first test: [`RunEnd::cause`](crate::RunEnd::cause).
    CouldNotStart {
        /// The exit code for that error.
        exit_code: ExitCode,
    },
}

impl StopReason {
    /// Returns the exit code of a command that ends because of this signal, without a conclusion of tests.
    pub fn signal_exit_code(self) -> ExitCode {
        if self == Self::Interrupted {
            ExitCode::Interrupted
        } else {
            ExitCode::Terminated
        }
    }
}

/// Formats a few words for the summary and for reports: `stopped after 100 failures: --max-fail`.
impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Interrupted => "interrupted",
            Self::Terminated => "terminated",
            Self::TotalTimeout => "total timeout: --total-timeout-sec",
            // The option is not named: --until-fail stops there as well.
            Self::TooManyFailures(1) => "stopped after the first failure",
            Self::TooManyFailures(count) => {
                return write!(f, "stopped after {count} failures: --max-fail");
            }
            Self::EngineChanged => "the engine has changed",
            Self::WrongResults => "the results are not valid",
            Self::Broken => "the run was aborted",
            Self::Infrastructure => "infrastructure error",
            Self::NothingToRerun => "none failed when they last ran",
            Self::NoTimeLeft => "no time was left: --total-timeout-sec",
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
    /// Those of `flaky` that [make the run fail](crate::TestReport::fails_as_flaky).
    pub flaky_failures: u64,
    /// Those of `expected` that failed, crashed or timed out, without the flaky ones.
    pub failed_as_expected: u64,
    /// Those of `expected` that skipped themselves ([`Outcome::Skip`]).
    pub skipped: u64,
    /// Tests, with any outcome, that left processes behind.
    pub leaked: u64,
    /// Those of `expected` that did not run, because they passed in an earlier run with the same inputs.
    pub cached: u64,
    /// Those of `expected` that ran in a warm engine, and did not run in a process of their own.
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
    /// The test's names.
    pub name: TestName,
    /// Where it runs.
    pub place: Place,
    /// The time between the run's start and its own.
    pub since: Duration,
    /// The test's time limit, counted from its start.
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
    /// Whether the run fails if `--total-timeout-sec` cuts tests off. V8's own runner ignores them.
    pub timeout_fails: bool,
}

impl Summary {
    /// Returns the summary that decides the conclusion. If the run [is accepted](RunEnd::is_accepted), all its results are expected.
    #[must_use]
    pub fn accepting(mut self, is_accepted: bool) -> Self {
        if is_accepted {
            self.counts = Counts {
                expected: self.counts.finished(),
                ..Counts::default()
            };
        }
        self
    }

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
    /// What the run left out of the selected tests and of its reports.
    pub omissions: Vec<Omission>,
    /// Whether `--write-expectations` or `--update` has recorded every unexpected result, so that none counts against the run.
    pub is_accepted: bool,
}

impl RunEnd {
    /// Returns what the run amounts to.
    pub fn conclusion(&self) -> Conclusion {
        let summary = self.summary.accepting(self.is_accepted);
        Conclusion::new(&summary, self.cause.as_deref(), &self.omissions)
    }

    /// Whether some verdicts of the run are wrong, so that none may be kept.
    pub fn is_invalid(&self) -> bool {
        self.summary.stopped == Some(StopReason::WrongResults)
    }

    /// Returns why no executor could finish this test, if that is so.
    pub fn infra_error(&self, test: CaseId) -> Option<&str> {
        self.infra_errors
            .iter()
            .find(|error| error.test == test)
            .map(|error| error.reason.as_str())
    }

    /// The end of a run that broke off at this progress, before it could end in order.
    pub fn broken(stats: RunStats, elapsed: Duration, cause: String) -> Self {
        let summary = Summary {
            counts: stats.counts,
            skipped: stats.counts.skipped,
            not_run: stats.listed.saturating_sub(stats.counts.finished()),
            listing_complete: stats.listing_complete,
            stopped: Some(StopReason::Broken),
            elapsed,
            timeout_fails: false,
        };
        Self {
            cause: Some(cause),
            ..Self::new(summary)
        }
    }

    /// The end of a run that stopped for this reason before its tests were listed. `cause` is the error, if there was one.
    pub fn unstarted(stopped: StopReason, elapsed: Duration, cause: Option<String>) -> Self {
        let summary = Summary {
            counts: Counts::default(),
            skipped: 0,
            not_run: 0,
            listing_complete: stopped == StopReason::NothingToRerun,
            stopped: Some(stopped),
            elapsed,
            timeout_fails: false,
        };
        Self {
            cause,
            ..Self::new(summary)
        }
    }

    /// The end of a run in which every test has a verdict, without flaky tests and peers.
    pub fn new(summary: Summary) -> Self {
        Self {
            summary,
            not_run: Vec::new(),
            infra_errors: Vec::new(),
            flaky: Vec::new(),
            peers: BTreeMap::new(),
            cause: None,
            omissions: Vec::new(),
            is_accepted: false,
        }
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
    /// The test's names.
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

/// The exit code of `runner` or `peerd`. The numbers are those of V8's runner; of two codes, the greater one prevails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "u8", into = "u8")]
pub enum ExitCode {
    /// 0: the command has succeeded.
    Success,
    /// 1: tests failed or were left out, or a command was refused.
    Failed,
    /// 2: an option is wrong, or no test ran.
    Usage,
    /// 3: the user has interrupted the command.
    Interrupted,
    /// 4: the command was terminated.
    Terminated,
    /// 5: the tree or a machine is at fault, or a report could not be written.
    Broken,
    /// A greater number, from the log of a newer runner.
    Unknown(u8),
}

impl From<ExitCode> for u8 {
    fn from(code: ExitCode) -> Self {
        match code {
            ExitCode::Success => 0,
            ExitCode::Failed => 1,
            ExitCode::Usage => 2,
            ExitCode::Interrupted => 3,
            ExitCode::Terminated => 4,
            ExitCode::Broken => 5,
            ExitCode::Unknown(number) => number,
        }
    }
}

impl From<u8> for ExitCode {
    fn from(number: u8) -> Self {
        match number {
            0 => Self::Success,
            1 => Self::Failed,
            2 => Self::Usage,
            3 => Self::Interrupted,
            4 => Self::Terminated,
            5 => Self::Broken,
            _ => Self::Unknown(number),
        }
    }
}

/// Tests compare with the numbers, which are what users rely on.
impl PartialEq<u8> for ExitCode {
    fn eq(&self, number: &u8) -> bool {
        u8::from(*self) == *number
    }
}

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

/// What a run was asked for and lacks: tests that were never listed, such as those of a suite that is refused, or a report
/// that could not be written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Omission {
    /// What is left out, and why.
    pub reason: String,
    /// The lowest exit code of a run that leaves it out.
    pub exit_code: ExitCode,
}

/// What a run amounts to. No report decides for itself whether a run is green: each shows this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conclusion {
    /// How the run ended.
    pub status: RunOutcome,
    /// The exit code of the process.
    ///
    /// An incomplete run has 0 only if the total timeout ended it, and [`Summary::timeout_fails`] is not set.
    pub exit_code: ExitCode,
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
        let had_work = !matches!(
            summary.stopped,
            Some(StopReason::NothingToRerun | StopReason::NoTimeLeft)
        );
        if gaps.is_empty() && had_work && summary.counts.finished() == 0 {
            gaps.push("no test ran".into());
        }

        // An omission can only raise the exit code. The status then follows from the code, so that no report is green
        // beside a code that is not 0: failures name the run only if nothing graver, such as an interrupt, ended it.
        let tests_code = exit_code(summary, !failures.is_empty());
        let exit_code = omissions
            .iter()
            .map(|omission| omission.exit_code)
            .fold(tests_code, ExitCode::max);
        let status = if matches!(summary.stopped, Some(StopReason::CouldNotStart { .. })) {
            RunOutcome::CouldNotStart
        } else if exit_code == ExitCode::Failed && !failures.is_empty() {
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
    let kinds = [
        (counts.failed(), "failed"),
        (counts.passed_unexpectedly, "passed unexpectedly"),
        (
            counts.flaky_failures,
            "needed a rerun, which counts as a failure",
        ),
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
        StopReason::NothingToRerun | StopReason::NoTimeLeft => None,
        StopReason::CouldNotStart { .. } if cause.is_some() => cause.map(String::from),
        _ => {
            let not_run = summary.not_run_text()?;
            Some(cause.map_or_else(|| not_run.clone(), |cause| format!("{not_run}: {cause}")))
        }
    }
}

/// Returns the exit code of a run without omissions.
fn exit_code(summary: &Summary, has_failures: bool) -> ExitCode {
    // The first arm that applies counts. A run that could not do its work says so even if tests have failed too, because
    // its list of failures is not complete.
    match summary.stopped {
        Some(StopReason::CouldNotStart { exit_code }) => exit_code,
        Some(StopReason::Interrupted) => ExitCode::Interrupted,
        Some(StopReason::Terminated) => ExitCode::Terminated,
        Some(
            StopReason::Broken
            | StopReason::Infrastructure
            | StopReason::EngineChanged
            | StopReason::WrongResults,
        ) => ExitCode::Broken,
        _ if summary.counts.infra_errors > 0 => ExitCode::Broken,
        _ if has_failures => ExitCode::Failed,
        Some(StopReason::TotalTimeout) if summary.timeout_fails && summary.is_partial() => {
            ExitCode::Failed
        }
        Some(StopReason::NothingToRerun | StopReason::NoTimeLeft) => ExitCode::Success,
        _ if summary.counts.finished() == 0 => ExitCode::Usage,
        _ => ExitCode::Success,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::run::Counts;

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
            timeout_fails: true,
        }
    }

    fn ended(summary: Summary) -> (RunOutcome, u8) {
        let conclusion = Conclusion::new(&summary, None, &[]);
        (conclusion.status, conclusion.exit_code.into())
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
        flaky.counts.flaky_failures = 1;
        assert_eq!(ended(flaky), (RunOutcome::Failed, 1));
    }

    #[test]
    fn all_reasons_are_named() {
        let summary = Summary {
            not_run: 5,
            ..summary(3, 1, Some(StopReason::Broken))
        };
        let refused = Omission {
            reason: "odd is refused".into(),
            exit_code: ExitCode::Broken,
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
            StopReason::WrongResults,
            StopReason::CouldNotStart {
                exit_code: ExitCode::Usage,
            },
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
            let mut summary = Summary { timeout_fails, ..summary(expected, unexpected, stopped) };
            summary.counts.flaky = flaky.min(expected);
            summary.counts.flaky_failures = if flaky_fails { summary.counts.flaky } else { 0 };
            summary.not_run = if stopped.is_some() { not_run } else { 0 };
            let omission = |code: u8| Omission { reason: "a suite".into(), exit_code: code.into() };
            let conclusion = Conclusion::new(&summary, None, &Vec::from_iter(omitted.into_iter().map(omission)));

            let has_reasons = !conclusion.failures.is_empty() || !conclusion.gaps.is_empty();
            prop_assert_eq!(conclusion.is_passed(), !has_reasons);
            if stopped != Some(StopReason::TotalTimeout) || timeout_fails {
                prop_assert_eq!(conclusion.is_passed(), conclusion.exit_code == 0);
            }
        }
    }
}
