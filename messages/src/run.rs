//! Types that describe a whole run: its plan ([`RunHeader`]), its progress ([`RunStats`]) and its
//! result ([`RunEnd`]).
//!
//! The exit code and the color of every report follow from one value, the [`RunConclusion`].

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::case::CaseId;
use crate::name::TestName;
use crate::outcome::Outcome;
use crate::place::ExecutionPlace;

/// The header of a run: what it is about to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunHeader {
    /// The builds under test, in the order of the command line.
    pub builds: Vec<BuildHeader>,
    /// How many times each test runs; `None`: once.
    pub rounds: Option<RepeatCount>,
    /// The seed of the tests' random order, with `--shuffle`.
    pub shuffle: Option<u32>,
    /// The TESTS arguments, if they are substrings that select tests by name.
    pub name_parts: Vec<String>,
    /// The numbers of tests by expected outcome, with `--report`.
    pub forecast: Option<ExpectedCounts>,
    /// Warnings about unused expectations, with `--warn-unused`.
    pub unused_rules: Vec<String>,
    /// Why all tests run locally, if peers cannot be used.
    pub local_only: Option<String>,
}

/// One build under test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildHeader {
    /// The build's directory, if there is a build.
    pub build_dir: Option<PathBuf>,
    /// The build's options, as V8's runner prints them.
    pub detected: Vec<String>,
    /// The architecture and mode, such as `x64.release`. `None` where they do not apply, such as
    /// outside V8.
    pub product: Option<String>,
    /// The programs that run the tests, separated by commas: paths relative to the root, or
    /// `built-in shell`.
    pub engine: String,
    /// How the console names those programs: briefly, or each of them with `--verbose`. A log
    /// doesn't keep this.
    pub shown_programs: Option<String>,
    /// The selected variants, in the order they run.
    pub variants: Vec<String>,
    /// The version whose rules apply, such as `V8 9.2`, with `--report` or `--verbose`.
    pub rules_version: Option<String>,
}

/// How many times each test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepeatCount {
    /// The number of times each test runs. `None` repeats until the run is stopped.
    pub count: Option<u32>,
    /// Whether each round uses a different seed.
    pub seeds: bool,
}

/// The numbers of tests by expected outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedCounts {
    /// All tests.
    pub total: u64,
    /// Tests that status files skip.
    pub skipped: u64,
    /// Tests that cannot run because their case cannot be built.
    pub unrunnable: u64,
    /// Tests expected only to pass.
    pub pass: u64,
    /// Tests expected only to fail.
    pub fail: u64,
    /// Tests that may crash.
    pub may_crash: u64,
    /// Tests with any other expectation, such as pass or fail, or a timeout.
    pub either: u64,
}

impl ExpectedCounts {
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

/// Why a run stopped early.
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
    /// The run cannot continue, because listing failed or no executor is left.
    Broken,
    /// The only remaining tests are those that no executor can finish:
    /// [`RunEnd::infra_errors`](crate::RunEnd::infra_errors).
    Infrastructure,
    /// One of the engine's files changed during the run.
    EngineChanged,
    /// A peer seems to report every test as passed, so the run's passes cannot be trusted.
    WrongResults,
    /// `--rerun-failed` found no failed tests. This is not an error.
    NothingToRerun,
    /// The total timeout expired while repeating a run in which every test had passed. This is not
    /// an error.
    NoTimeLeft,
    /// An error occurred before the first test: [`RunEnd::cause`](crate::RunEnd::cause).
    CouldNotStart {
        /// The exit code for that error.
        exit_code: ExitCode,
    },
}

impl StopReason {
    /// Returns the exit code for a command that is stopped by this signal and has no test results.
    pub fn signal_exit_code(self) -> ExitCode {
        if self == Self::Interrupted {
            ExitCode::Interrupted
        } else {
            ExitCode::Terminated
        }
    }
}

/// Formats a short phrase for the summary and reports: `stopped after 100 failures: --max-fail`.
impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Interrupted => "interrupted",
            Self::Terminated => "terminated",
            Self::TotalTimeout => "total timeout: --total-timeout-sec",
            // Do not mention the option, because --until-fail also stops here.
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
pub struct VerdictCounts {
    /// Tests with an expected outcome, on the first attempt or a rerun.
    pub expected: u64,
    /// The subset of `expected` that needed a rerun.
    pub flaky: u64,
    /// The subset of `flaky` that [fail the run](crate::TestReport::fails_as_flaky).
    pub flaky_failures: u64,
    /// The subset of `expected` that are [known failures](crate::TestReport::is_known_failure).
    pub known_failures: u64,
    /// The subset of `expected` that skipped themselves ([`Outcome::Skip`]).
    pub skipped: u64,
    /// Tests, with any outcome, that left processes behind.
    pub leaked: u64,
    /// The subset of `expected` that did not run, because they passed in an earlier run with the
    /// same inputs.
    pub cached: u64,
    /// The subset of `expected` that ran only in a warm engine.
    pub warm: u64,
    /// Tests with an unexpected outcome of any kind.
    pub unexpected: u64,
    /// The subset of `unexpected` that crashed.
    pub crashed: u64,
    /// The subset of `unexpected` that timed out.
    pub timed_out: u64,
    /// The subset of `unexpected` that passed.
    pub passed_unexpectedly: u64,
    /// The subset of `unexpected` that may be covered by a rule that the runner does not
    /// understand.
    pub doubtful: u64,
    /// The subset of `unexpected` that is [unconfirmed](crate::CrossCheckFinding::Unconfirmed).
    pub unconfirmed: u64,
    /// The subset of `unexpected` that was [not checked](crate::CrossCheckFinding::NotChecked).
    pub not_checked: u64,
    /// Tests without a verdict that no executor could finish. Counted at the end of the run.
    pub infra_errors: u64,
}

impl VerdictCounts {
    /// The number of tests that have a verdict.
    pub fn finished(&self) -> u64 {
        self.expected + self.unexpected
    }

    /// The number of tests that passed as expected on the first attempt.
    pub fn passed(&self) -> u64 {
        self.expected
            .saturating_sub(self.flaky + self.known_failures + self.skipped)
    }

    /// The number of tests that failed, crashed or timed out unexpectedly.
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
    pub counts: VerdictCounts,
}

impl RunStats {
    /// The percentage of listed tests that have a verdict, rounded down; 0 if no tests are listed
    /// yet.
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
    /// The test's name.
    pub name: TestName,
    /// Where it runs.
    pub place: ExecutionPlace,
    /// When the test started, relative to the start of the run.
    pub since: Duration,
    /// The test's timeout, measured from its start.
    pub timeout: Duration,
}

/// Information that the user requested with a key press during the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyPressResponse {
    /// The counts so far.
    Counts,
    /// The running tests in start order, each with the tail of its output so far (both streams,
    /// interleaved as they were read). The output is `None` for a test on a peer, which only sends
    /// it at the end.
    Running(Vec<(RunningTest, Option<Vec<u8>>)>),
    /// The list of key bindings.
    Keys,
}

/// The result of a whole run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSummary {
    /// The tests that have a verdict.
    pub counts: VerdictCounts,
    /// The number of skipped tests: [those that did not run](crate::TestCaseProvider::skipped_count),
    /// and those that [skipped themselves](VerdictCounts::skipped).
    pub skipped: u64,
    /// The number of listed tests without a verdict, because the run ended early.
    pub not_run: u64,
    /// Whether all tests were listed. If not, `not_run` excludes the tests that were never listed.
    pub listing_complete: bool,
    /// The reason why the run ended early, if it did.
    pub stopped: Option<StopReason>,
    /// The time from the run's start to its last verdict, or to its end if it ended early or
    /// without a verdict.
    pub elapsed: Duration,
    /// Whether the run fails if `--total-timeout-sec` prevents tests from finishing. V8's upstream
    /// runner ignores those tests.
    pub total_timeout_fails: bool,
}

impl RunSummary {
    /// Returns the summary from which the conclusion is computed. If the run [is
    /// accepted](RunEnd::is_accepted), all its results are counted as expected.
    #[must_use]
    pub fn accepting(mut self, is_accepted: bool) -> Self {
        if is_accepted {
            self.counts = VerdictCounts {
                expected: self.counts.finished(),
                ..VerdictCounts::default()
            };
        }
        self
    }

    /// Whether tests have no verdict because the run ended early.
    pub fn is_partial(&self) -> bool {
        self.not_run > 0 || !self.listing_complete
    }

    /// Formats the number of tests without a verdict, with the reason: `5 not run (interrupted)`;
    /// `None` if the run did not end early.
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

/// The end of a run, with the data for the final summary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunEnd {
    /// The result.
    pub summary: RunSummary,
    /// The listed tests without a verdict, sorted by id: [`RunSummary::not_run`] of them.
    pub not_run: Vec<CaseId>,
    /// The subset of `not_run` that no executor could finish.
    pub infra_errors: Vec<InfraError>,
    /// The tests that were flaky, in the order of their verdicts.
    pub flaky: Vec<FlakyTest>,
    /// Each peer's share, by the peer's name.
    pub peers: BTreeMap<String, PeerContribution>,
    /// The error that aborted the run, if known.
    pub cause: Option<String>,
    /// Selected tests and requested reports that are missing from the run.
    pub omissions: Vec<RunOmission>,
    /// Whether `--write-expectations` or `--update` recorded every unexpected result, so that none
    /// of them fails the run.
    pub is_accepted: bool,
    /// The tests whose new output `--update` has accepted.
    pub updated: Vec<CaseId>,
}

impl RunEnd {
    /// Returns the overall result of the run.
    pub fn conclusion(&self) -> RunConclusion {
        let summary = self.summary.accepting(self.is_accepted);
        RunConclusion::new(&summary, self.cause.as_deref(), &self.omissions)
    }

    /// Returns why the conformance score doesn't cover all selected tests, or `None` if it does.
    pub fn why_score_is_partial(&self) -> Option<String> {
        RunConclusion::why_score_is_partial(
            &self.summary,
            self.cause.as_deref(),
            self.omissions.clone(),
        )
    }

    /// Whether some of the run's verdicts may be wrong, so that they must not become expectations.
    pub fn is_invalid(&self) -> bool {
        self.summary.stopped == Some(StopReason::WrongResults)
    }

    /// Returns why no executor could finish this test, if it is an infrastructure error.
    pub fn infra_error(&self, test: CaseId) -> Option<&str> {
        self.infra_errors
            .iter()
            .find(|error| error.test == test)
            .map(|error| error.reason.as_str())
    }

    /// The end of a run that was aborted with these statistics, before it could shut down cleanly.
    pub fn broken(stats: RunStats, elapsed: Duration, cause: String) -> Self {
        let summary = RunSummary {
            counts: stats.counts,
            skipped: stats.counts.skipped,
            not_run: stats.listed.saturating_sub(stats.counts.finished()),
            listing_complete: stats.listing_complete,
            stopped: Some(StopReason::Broken),
            elapsed,
            total_timeout_fails: false,
        };
        Self {
            cause: Some(cause),
            ..Self::new(summary)
        }
    }

    /// The end of a run that stopped for this reason before its tests were listed. `cause` is the
    /// error, if there was one.
    pub fn unstarted(stopped: StopReason, elapsed: Duration, cause: Option<String>) -> Self {
        let summary = RunSummary {
            listing_complete: stopped == StopReason::NothingToRerun,
            stopped: Some(stopped),
            elapsed,
            ..RunSummary::default()
        };
        Self {
            cause,
            ..Self::new(summary)
        }
    }

    /// The end of a run in which every test has a verdict, without flaky tests and peers.
    pub fn new(summary: RunSummary) -> Self {
        Self {
            summary,
            ..Self::default()
        }
    }
}

/// An infrastructure error: a test that no executor could finish. It has neither passed nor failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InfraError {
    /// The test's number.
    pub test: CaseId,
    /// What happened. Worded to follow the test's name and a colon.
    pub reason: String,
}

/// A test whose outcome was first unexpected, then expected in a rerun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlakyTest {
    /// The test's name.
    pub name: TestName,
    /// The outcome and the place of each attempt, in order.
    pub attempts: Vec<(Outcome, ExecutionPlace)>,
}

/// A peer's share in a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerContribution {
    /// The number of tests whose verdict comes from this peer.
    pub tests: u64,
    /// Whether the peer was invited to join. Short runs finish before inviting peers.
    pub asked: bool,
    /// Size of the packs that it was sent before it joined, in bytes; `None` if it never joined.
    pub sent: Option<u64>,
    /// Why the peer ran no tests, or stopped running them. Worded to follow "NAME was not used: ".
    pub why_unused: Option<String>,
}

/// The exit code of `runner` or `peerd`. The numbers match V8's runner. When two codes apply, the
/// greater one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "u8", into = "u8")]
pub enum ExitCode {
    /// 0: the command succeeded.
    Success,
    /// 1: tests failed or were omitted, or a command was rejected.
    Failed,
    /// 2: an option is invalid, or no test ran.
    Usage,
    /// 3: the user interrupted the command.
    Interrupted,
    /// 4: the command was terminated.
    Terminated,
    /// 5: there is a problem with the checkout or a machine, or a report could not be written.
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

/// Lets tests compare against the numeric codes, which are what users rely on.
impl PartialEq<u8> for ExitCode {
    fn eq(&self, number: &u8) -> bool {
        u8::from(*self) == *number
    }
}

/// The overall status of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunOutcome {
    /// Every selected test has a verdict, and none counts as a failure.
    Passed,
    /// Some tests failed. If that stopped the run early, it also has [gaps](RunConclusion::gaps).
    Failed,
    /// The run cannot be considered a pass: it was cut short, omitted suites, or had no tests.
    Incomplete,
    /// An error occurred before the first test.
    CouldNotStart,
}

impl RunOutcome {
    /// The identifier used in machine-readable reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Incomplete => "incomplete",
            Self::CouldNotStart => "could_not_start",
        }
    }
}

/// Something that was requested but is missing from a run: tests that were never listed, such as
/// those of a rejected suite, or a report that could not be written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunOmission {
    /// What is missing, and why.
    pub reason: String,
    /// The minimum exit code of a run with this omission.
    pub exit_code: ExitCode,
    /// Whether the conformance score is complete despite this omission. It is if the score counts
    /// the omitted tests as failed, or if the omission doesn't concern the scored suite.
    pub keeps_score_whole: bool,
}

impl RunOmission {
    /// Returns an omission that makes a conformance score partial.
    pub fn new(reason: impl Into<String>, exit_code: ExitCode) -> Self {
        Self {
            reason: reason.into(),
            exit_code,
            keeps_score_whole: false,
        }
    }

    /// Marks this as an omission that [leaves the conformance score
    /// complete](Self::keeps_score_whole).
    #[must_use]
    pub fn with_whole_score(self) -> Self {
        Self {
            keeps_score_whole: true,
            ..self
        }
    }
}

/// The overall result of a run. Every report shows this, rather than deciding for itself whether
/// the run passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunConclusion {
    /// How the run ended.
    pub status: RunOutcome,
    /// The exit code of the process.
    ///
    /// An incomplete run only exits with code 0 if the total timeout stopped it and
    /// [`RunSummary::total_timeout_fails`] is not set.
    pub exit_code: ExitCode,
    /// Descriptions of the test failures: `2 tests failed`.
    pub failures: Vec<String>,
    /// The reasons why the run is incomplete: `5 not run (interrupted)`. Empty if the run is
    /// complete.
    pub gaps: Vec<String>,
}

impl RunConclusion {
    /// Returns why the conformance score doesn't cover all selected tests, given how the run ended,
    /// or `None` if it does.
    pub fn why_score_is_partial(
        summary: &RunSummary,
        cause: Option<&str>,
        mut omissions: Vec<RunOmission>,
    ) -> Option<String> {
        omissions.retain(|omission| !omission.keeps_score_whole);
        Self::new(summary, cause, &omissions).incomplete_because()
    }

    /// Computes the conclusion from a run's summary, the error that aborted it (if any), and its
    /// omissions.
    pub fn new(summary: &RunSummary, cause: Option<&str>, omissions: &[RunOmission]) -> Self {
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

        // An omission can only raise the exit code. Derive the status from the code, so that no
        // report shows a pass alongside a non-zero code. The status is `Failed` only if nothing
        // more severe, such as an interrupt, stopped the run.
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

    /// Whether the run passed.
    pub fn is_passed(&self) -> bool {
        self.status == RunOutcome::Passed
    }

    /// Returns the reasons why the run is incomplete as one string, or `None` if it is complete.
    pub fn incomplete_because(&self) -> Option<String> {
        (!self.gaps.is_empty()).then(|| self.gaps.join("; "))
    }

    /// Returns the failures and the reasons why the run is incomplete, as one string.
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

/// Formats the headline with all reasons: `The run is incomplete: 1 test failed; 5 not run
/// (interrupted)`.
impl fmt::Display for RunConclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.headline())?;
        if self.is_passed() {
            return Ok(());
        }
        write!(f, ": {}", self.reasons())
    }
}

fn failures(summary: &RunSummary) -> Vec<String> {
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

/// Describes an early stop, unless no tests were affected: a limit may be reached on the very last
/// test.
fn early_end(summary: &RunSummary, cause: Option<&str>) -> Option<String> {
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
fn exit_code(summary: &RunSummary, has_failures: bool) -> ExitCode {
    // The order of the arms matters. A run that could not finish its work reports that even if
    // tests also failed, because its list of failures is incomplete.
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
        Some(StopReason::TotalTimeout) if summary.total_timeout_fails && summary.is_partial() => {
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
    use crate::run::VerdictCounts;

    fn summary(expected: u64, unexpected: u64, stopped: Option<StopReason>) -> RunSummary {
        RunSummary {
            counts: VerdictCounts {
                expected,
                unexpected,
                ..VerdictCounts::default()
            },
            skipped: 0,
            not_run: 0,
            listing_complete: true,
            stopped,
            elapsed: Duration::ZERO,
            total_timeout_fails: true,
        }
    }

    fn ended(summary: RunSummary) -> (RunOutcome, u8) {
        let conclusion = RunConclusion::new(&summary, None, &[]);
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
        let cut_off = RunSummary {
            not_run: 5,
            ..in_time
        };
        assert_eq!(ended(cut_off), (RunOutcome::Incomplete, 1));
        assert_eq!(
            ended(RunSummary {
                total_timeout_fails: false,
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
        let summary = RunSummary {
            not_run: 5,
            ..summary(3, 1, Some(StopReason::Broken))
        };
        let refused = RunOmission::new("odd is refused", ExitCode::Broken);
        assert_eq!(
            RunConclusion::new(&summary, Some("no disk"), &[refused]).to_string(),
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
            (flaky_fails, total_timeout_fails) in any::<(bool, bool)>(),
            stopped in any_stop(),
            omitted in proptest::collection::vec(1..6_u8, 0..2),
        ) {
            let mut summary = RunSummary { total_timeout_fails, ..summary(expected, unexpected, stopped) };
            summary.counts.flaky = flaky.min(expected);
            summary.counts.flaky_failures = if flaky_fails { summary.counts.flaky } else { 0 };
            summary.not_run = if stopped.is_some() { not_run } else { 0 };
            let omission = |code: u8| RunOmission::new("a suite", code.into());
            let conclusion = RunConclusion::new(&summary, None, &Vec::from_iter(omitted.into_iter().map(omission)));

            let has_reasons = !conclusion.failures.is_empty() || !conclusion.gaps.is_empty();
            prop_assert_eq!(conclusion.is_passed(), !has_reasons);
            if stopped != Some(StopReason::TotalTimeout) || total_timeout_fails {
                prop_assert_eq!(conclusion.is_passed(), conclusion.exit_code == 0);
            }
        }
    }
}
