//! The events of a run, and the [`Reporter`] trait for displaying or recording them. Every reporter
//! receives the same events.

use std::fmt::Debug;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::case::{CaseId, TestCase};
use crate::cross_check::{CrossCheck, CrossCheckFinding};
use crate::diagnosis::BaselineComparison;
use crate::judge::OutputDiff;
use crate::name::TestName;
use crate::outcome::{Outcome, Verdict};
use crate::output::ProcessOutput;
use crate::place::ExecutionPlace;
use crate::reason::{FailureReason, FailureReasonKind, SourceLine};
use crate::run::{
    KeyPressResponse, RunEnd, RunHeader, RunStats, RunStatus, RunningTest, StopReason,
};
use crate::subtests::{SubtestResults, is_fix};
use crate::wording::short_list;

/// An event of a run, with its time and the counts so far. The aggregator alone computes times,
/// counts and the conclusion; reporters only show them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The wall-clock time. It can jump, because the clock may be set during the run.
    pub at: SystemTime,
    /// The time since the run's start, by a monotonic clock.
    pub elapsed: Duration,
    /// The counts so far, including this event.
    pub stats: RunStats,
    /// What happened.
    pub kind: EventKind,
}

/// What happened in a run. Events are in chronological order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// The run starts. Always the first event.
    RunStarted(Box<RunHeader>),
    /// More tests were listed.
    Listed {
        /// The number of tests listed so far.
        tests: u64,
        /// Whether listing has ended, so that `tests` is final.
        complete: bool,
    },
    /// A test's process is about to be started.
    Started {
        /// The test.
        test: CaseId,
        /// The test's name.
        name: TestName,
        /// Where it runs.
        place: ExecutionPlace,
        /// The test's timeout, measured from its start.
        timeout: Duration,
    },
    /// A running test has used a third of its timeout. Emitted at most once per attempt.
    Slow(Box<RunningTest>),
    /// A test has its verdict. Emitted exactly once for each test that was started or found to be
    /// unrunnable, except tests killed because the run is stopping, which are counted as not run.
    Finished(Box<TestReport>),
    /// An attempt had an unexpected outcome, and the test will be rerun. This is not a verdict yet;
    /// the report is about the attempt.
    Rerun(Box<TestReport>),
    /// An attempt has finished during a [`CrossCheck`], and does not count for now.
    Held(Box<TestReport>),
    /// The run is stopping early. No more tests are started.
    Stopping(StopReason),
    /// Inputs are being sent to a peer that is not ready yet. Emitted at most once per second per
    /// peer. In the last event for a peer, `sent` equals `total`.
    Sending {
        /// The peer's name, as in [`ExecutionPlace::Peer`].
        peer: String,
        /// Size of the files sent so far, in bytes.
        sent: u64,
        /// Size of the files that the peer has requested so far, in bytes.
        total: u64,
    },
    /// The user requested information. Only relevant to displays.
    Asked(KeyPressResponse),
    /// The run is about to be suspended by Ctrl-Z. Live displays should hide themselves until the
    /// next tick.
    Pausing,
    /// A message for the user that is not about a verdict.
    Notice(String),
    /// A message about something that may make the results misleading. Summaries repeat it.
    Warning(String),
    /// A test was assigned to an executor. Emitted once per lease.
    Placed(Box<TestPlacement>),
    /// A peer's role in the run changed. If the user needs to know immediately, a
    /// [`Notice`](Self::Notice) is also emitted.
    Peer(PeerRoleChange),
    /// The run has ended. Always the last event.
    RunFinished(Box<RunEnd>),
}

/// A change in a peer's role in the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerRoleChange {
    /// The peer's name, as in [`ExecutionPlace::Peer`].
    pub peer: String,
    /// The peer's new role.
    pub role: PeerRole,
}

/// A peer's role in the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerRole {
    /// The peer was invited to join.
    Asked,
    /// The peer runs tests from now on.
    Joined {
        /// Size of the packs that it was sent before it joined, in bytes.
        sent: u64,
        /// The most tests that it runs at once. `None` if an event log doesn't record it.
        slots: Option<usize>,
    },
    /// The peer is not running tests for now, because it is untrusted, offline, busy or not needed.
    /// This is not mentioned in the summary.
    Idle {
        /// The reason, worded to follow "NAME was not used: ".
        reason: String,
    },
    /// The peer will not run any more tests.
    Out {
        /// The reason, worded to follow "NAME was not used: ".
        reason: String,
    },
}

/// The overhead between a test's lease and its verdict, excluding the run time of its process
/// ([`TestReport::duration`]). If a peer ran the test, the three add up to the total. For local
/// tests, the time for judging and reporting is not included in any of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OverheadTimes {
    /// The time spent at the executor before the process started, or zero if it never did. A peer
    /// measures this from the arrival of the lease, and the value is clamped to what is possible.
    pub queued: Duration,
    /// The remaining time if a peer ran the test: transfer in both directions, waiting for a batch
    /// to fill, judging. Zero for tests that ran on this machine.
    pub transfer: Duration,
}

impl OverheadTimes {
    /// Computes the times for a result that arrived from a peer `total` after the lease. `queued`
    /// and `run` are the durations that the peer reported. If their sum exceeds `total`, `queued`
    /// is reduced.
    pub fn remote(total: Duration, queued: Duration, run: Duration) -> Self {
        let queued = queued.min(total.saturating_sub(run));
        Self {
            queued,
            transfer: total.saturating_sub(run).saturating_sub(queued),
        }
    }
}

/// The verdict on a test, or the result of one attempt, with the evidence for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestReport {
    /// The test.
    pub test: CaseId,
    /// The test's name.
    pub name: TestName,
    /// The test's stable identity, which is the same in every run.
    pub id: String,
    /// The outcome.
    pub outcome: Outcome,
    /// Whether the outcome was expected.
    pub as_expected: bool,
    /// Whether the test was [flaky](Self::flaky), and that makes its run fail. The aggregator
    /// decides this, so that no reporter has to know the policy.
    pub fails_as_flaky: bool,
    /// Whether an attempt that counts ran on a peer, although the run checks such results and its own
    /// machine can run the test. Only set in a verdict.
    pub is_checkable: bool,
    /// The judge's explanation, or the reason why the test could not run.
    pub why: Option<FailureReason>,
    /// The unified diff between the expected file and the output, if the test has such a file and
    /// the outcome is unexpected.
    pub difference: Option<OutputDiff>,
    /// The test case, or `None` if it could not be built.
    pub case: Option<TestCase>,
    /// The output of the process, or `None` if none was started. The streams are dropped if the
    /// outcome was expected, unless the run keeps passing output or the test is flaky.
    pub output: Option<ProcessOutput>,
    /// Where it ran.
    pub place: ExecutionPlace,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The time that it took in addition to the run time of its process.
    pub times: OverheadTimes,
    /// The cross-check of the test's first result, if there was one. Only set in a verdict.
    pub cross_check: Option<CrossCheck<TestReport>>,
    /// The input files of this attempt that changed during the run.
    pub changed: ChangedInputs,
    /// The earlier attempts that count towards the verdict, in order. All had unexpected outcomes,
    /// and their `earlier` is empty.
    pub earlier: Vec<TestReport>,
}

impl TestReport {
    /// The run time of the process; zero if none was started.
    pub fn duration(&self) -> Duration {
        self.output
            .as_ref()
            .map_or(Duration::ZERO, |output| output.duration)
    }

    /// The verdict.
    pub fn verdict(&self) -> Verdict {
        Verdict {
            outcome: if self.is_fixed() {
                Outcome::Pass
            } else {
                self.outcome
            },
            as_expected: self.as_expected,
        }
    }

    /// Whether the only unexpected result is that the test, or some of its subtests, passed.
    pub fn is_fixed(&self) -> bool {
        !self.as_expected && is_fix(self.outcome, self.subtests())
    }

    /// The [reason](Self::why) as text, with its location.
    pub fn explanation(&self) -> Option<String> {
        self.why.as_ref().map(FailureReason::to_string)
    }

    /// The kind of the [reason](Self::why).
    pub fn reason_kind(&self) -> Option<FailureReasonKind> {
        Some(self.why.as_ref()?.kind)
    }

    /// Whether the output was too long to be judged.
    pub fn is_too_long(&self) -> bool {
        self.reason_kind() == Some(FailureReasonKind::TooLong)
    }

    /// Whether the outcome is TIMEOUT for lack of time, as opposed to memory.
    pub fn ran_out_of_time(&self) -> bool {
        let output = self.output.as_ref();
        self.outcome == Outcome::Timeout
            && output.is_none_or(|output| output.exceeded_memory_limit.is_none())
    }

    /// The line at which the test failed, if it is known.
    pub fn failing_line(&self) -> Option<&SourceLine> {
        self.why.as_ref()?.place.as_ref()
    }

    /// The subtest results, if the suite supports subtests.
    pub fn subtests(&self) -> Option<&SubtestResults> {
        self.output.as_ref()?.subtests.as_deref()
    }

    /// The test's result on the baseline, if it ran there.
    pub fn comparison(&self) -> Option<BaselineComparison> {
        self.output.as_ref()?.comparison()
    }

    /// Whether the outcome was unexpected at first and expected in a rerun of the same run.
    pub fn flaky(&self) -> bool {
        self.as_expected && !self.earlier.is_empty()
    }

    /// Whether the test ran as expected at once, and it or one of its subtests failed. The outcome
    /// of a file whose failing subtests are all listed is still PASS.
    pub fn is_known_failure(&self) -> bool {
        let has_failed =
            self.verdict().is_failure() || self.subtests().is_some_and(SubtestResults::has_failure);
        self.as_expected && !self.flaky() && has_failed
    }

    /// Whether the test is flaky and has crashed, outside V8's and Node's suites. Data races and
    /// memory errors rarely recur, so a successful retry says little.
    pub fn is_flaky_crash(&self) -> bool {
        let mut attempts = self.attempts_before_passing();
        attempts.any(|attempt| attempt.outcome == Outcome::Crash)
    }

    /// Like [`Self::is_flaky_crash`], but also if a sanitizer's report may have been cut from an
    /// attempt's output.
    pub fn may_be_flaky_crash(&self) -> bool {
        self.is_flaky_crash() || self.attempts_before_passing().any(Self::is_too_long)
    }

    /// The failed attempts of a flaky test outside V8's and Node's suites.
    fn attempts_before_passing(&self) -> std::slice::Iter<'_, Self> {
        let rule = self.case.as_ref().map(|case| case.judge.crash_rule());
        if self.flaky() && rule != Some(crate::CrashRule::V8) {
            self.earlier.iter()
        } else {
            [].iter()
        }
    }

    /// What the cross-check showed, if there was one.
    pub fn finding(&self) -> Option<CrossCheckFinding> {
        Some(self.cross_check.as_ref()?.finding)
    }

    /// Whether the cross-check was [cut short](CrossCheckFinding::Unconfirmed).
    pub fn is_unconfirmed(&self) -> bool {
        self.finding() == Some(CrossCheckFinding::Unconfirmed)
    }

    /// Whether a peer's failure was [not checked](CrossCheckFinding::NotChecked).
    pub fn is_not_checked(&self) -> bool {
        self.finding() == Some(CrossCheckFinding::NotChecked)
    }

    /// The attempts of the cross-check that do not count towards the verdict, in order.
    pub fn uncounted(&self) -> &[Self] {
        self.cross_check
            .as_ref()
            .map_or(&[], |check| &check.uncounted)
    }

    /// The peer's attempt that another machine [overruled](CrossCheckFinding::Overruled), if any. It may
    /// reveal a real bug in the engine.
    pub fn overruled(&self) -> Option<&Self> {
        if self.finding()? != CrossCheckFinding::Overruled {
            return None;
        }
        self.uncounted().first()
    }

    /// The peer whose attempt was [overruled](Self::overruled), if any.
    pub fn differs_on(&self) -> Option<&str> {
        self.overruled()?.place.peer()
    }

    /// All attempts, whether or not they count, in the order in which they ran.
    pub fn all_attempts(&self) -> Vec<&Self> {
        let mut attempts = Vec::from_iter(self.uncounted().iter().chain(self.attempts()));
        attempts.sort_by_key(|attempt| attempt.attempt);
        attempts
    }

    /// The attempts with unexpected outcomes: first those that count, then those of the
    /// cross-check.
    pub fn unexpected_attempts(&self) -> impl Iterator<Item = &Self> {
        // A failure with other files says nothing about this verdict, and one that the baseline
        // shares is tolerated on every machine.
        let is_irrelevant = self.finding() == Some(CrossCheckFinding::InputsChanged)
            || self.comparison() == Some(BaselineComparison::Tolerated);
        let uncounted = if is_irrelevant { &[] } else { self.uncounted() };
        self.attempts()
            .chain(uncounted)
            .filter(|attempt| !attempt.as_expected)
    }

    /// Whether the test makes its run fail.
    pub fn counts_as_failure(&self) -> bool {
        !self.as_expected || self.fails_as_flaky
    }

    /// Whether the test did not run, because it passed in an earlier run with the same inputs.
    pub fn is_cached(&self) -> bool {
        self.output.as_ref().is_some_and(|output| output.cached)
    }

    /// The source of the result, if the test did not run in a dedicated process in this run.
    pub fn shortcut(&self) -> Option<ResultSource> {
        if self.is_cached() {
            Some(ResultSource::Cached)
        } else if self.is_warm() {
            Some(ResultSource::Warm)
        } else {
            None
        }
    }

    /// Whether the output is from a warm engine.
    pub fn is_warm(&self) -> bool {
        self.output.as_ref().is_some_and(|output| output.warm)
    }

    /// The reason why the test skipped itself, if it did.
    pub fn skip_reason(&self) -> Option<&str> {
        (self.outcome == Outcome::Skip).then(|| self.why.as_ref().map_or("", |why| &why.message))
    }

    /// The processes that any attempt left behind: `sleep (pid 4711)`. `None` if there were none.
    pub fn leftovers(&self) -> Option<String> {
        let outputs = self
            .attempts()
            .filter_map(|attempt| attempt.output.as_ref());
        let left: Vec<String> = outputs.filter_map(ProcessOutput::leftovers).collect();
        (!left.is_empty()).then(|| left.join(", "))
    }

    /// The [note](ChangedInputs::note) for the last attempt that depended on a changed file.
    pub fn changed_note(&self) -> Option<String> {
        self.attempts()
            .filter_map(|attempt| attempt.changed.note())
            .last()
    }

    /// All attempts that count towards the verdict, in order, ending with this one.
    pub fn attempts(&self) -> impl Iterator<Item = &Self> {
        self.earlier.iter().chain(std::iter::once(self))
    }

    /// For an unexpected outcome, returns why it might in fact be expected: a rule that the runner
    /// does not understand may apply.
    pub fn doubt(&self) -> Option<&str> {
        if self.as_expected {
            return None;
        }
        self.case.as_ref()?.expectation.doubt.as_deref()
    }
}

/// The source of a result that did not come from a dedicated process in this run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ResultSource {
    /// The action cache of a Remote Execution server.
    Cached,
    /// A [warm engine](crate::WarmRunSpec).
    Warm,
}

impl ResultSource {
    /// The label shown in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cached => "cached",
            Self::Warm => "warm",
        }
    }
}

/// The assignment of a test to an executor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestPlacement {
    /// The test.
    pub test: CaseId,
    /// The executor.
    pub place: ExecutionPlace,
    /// The number of the attempt, from 1.
    pub attempt: u32,
}

/// The changed files that an attempt depended on. Paths are for display, and are relative to the
/// root if they are inside it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedInputs {
    /// The files that were modified or deleted.
    pub files: Vec<String>,
    /// The test's source file, if it changed after the scan and a peer ran the scanned version. The
    /// case itself is built on the client, from the current source.
    pub source: Option<String>,
}

impl ChangedInputs {
    /// The maximum number of files in a [note](Self::note).
    const MAX_NAMED_FILES: usize = 3;

    /// Whether the attempt is unaffected by changed files.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.source.is_none()
    }

    /// Formats `ran with a changed t/a.js`; `None` if nothing had changed.
    pub fn note(&self) -> Option<String> {
        if !self.files.is_empty() {
            return Some(format!(
                "ran with a changed {}",
                short_list(&self.files, Self::MAX_NAMED_FILES)
            ));
        }
        let source = self.source.as_ref()?;
        Some(format!(
            "ran with the scanned {source}, and any flags of the changed one"
        ))
    }
}

/// A consumer of a run's events that shows or records them, such as the progress bar, JSON or
/// JUnit. Called on the main thread: a slow reporter delays the run.
pub trait Reporter {
    /// Handles one event. `RunStarted` is first and `RunFinished` is last, with no events or ticks
    /// after it.
    fn event(&mut self, event: &Event);

    /// Whether [`Reporter::tick`] should be called. Queried at the start and before each tick.
    fn wants_ticks(&self) -> bool {
        false
    }

    /// Handles a tick, about ten times a second; `_status` is the state of the run at that moment.
    fn tick(&mut self, _status: &RunStatus) {}
}

/// A standard stream that tests print to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StandardStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// Displays test output live (`--no-capture`). The output is still captured and judged. Called on
/// the threads that run the tests.
pub trait OutputViewer: Debug + Send + Sync {
    /// Called just before the test's process is spawned.
    fn starts(&self, test: &TestName);

    /// Called when the process prints these bytes.
    fn prints(&self, to: StandardStream, bytes: &[u8]);

    /// Called after the process exits, just before its verdict is reported.
    fn ends(&self);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peers_queue_times_never_exceed_the_measured_time() {
        let ms = Duration::from_millis;
        assert_eq!(
            OverheadTimes::remote(ms(100), ms(20), ms(50)),
            OverheadTimes {
                queued: ms(20),
                transfer: ms(30)
            }
        );
        assert_eq!(
            OverheadTimes::remote(ms(100), ms(9000), ms(50)),
            OverheadTimes {
                queued: ms(50),
                transfer: ms(0)
            }
        );
        assert_eq!(
            OverheadTimes::remote(ms(100), ms(20), ms(9000)),
            OverheadTimes::default()
        );
    }
}
