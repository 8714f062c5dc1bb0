//! The events of a run. Every reporter is given the same ones.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::case::{CaseId, TestCase};
use crate::changed::ChangedInputs;
use crate::header::RunHeader;
use crate::name::TestName;
use crate::outcome::{Outcome, Output, Verdict};
use crate::placement::{Place, Placement};
use crate::run_end::RunEnd;
use crate::summary::{Asked, RunStats, RunningTest, StopReason};
use crate::warm::Warmth;

/// An event of a run, with its time and the counts so far. The aggregator alone computes times, counts and the
/// conclusion; reporters only show them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        /// Its names.
        name: TestName,
        /// Where it runs.
        place: Place,
        /// Its deadline, counted from its start.
        timeout: Duration,
    },
    /// A running test has taken a third of its deadline. At most one event for each attempt.
    Slow(Box<RunningTest>),
    /// A test has its verdict. Each test that was started or found to be unrunnable gets exactly one, except tests that
    /// were killed because the run stops: these count as not run.
    Finished(Box<TestReport>),
    /// An attempt had an unexpected outcome, and the test will be rerun. This is not a verdict yet; the report is about
    /// the attempt.
    Rerun(Box<TestReport>),
    /// The run ends early for this reason. No further tests are started.
    Stopping(StopReason),
    /// Inputs are being sent to a peer that is not ready yet. At most one event per second and peer; in the last one of
    /// a peer, `sent` equals `total`.
    Sending {
        /// The peer's name, as in [`Place::Peer`].
        peer: String,
        /// Size of the files sent so far, in bytes.
        sent: u64,
        /// Size of the files that the peer has requested so far, in bytes.
        total: u64,
    },
    /// The user asked to see something. Only for displays.
    Asked(Asked),
    /// The run is about to be paused by Ctrl-Z. Displays that are drawn repeatedly disappear until the next tick.
    Pausing,
    /// A message for the user that is not about a verdict.
    Notice(String),
    /// A test was given to an executor. One event for each lease.
    Placed(Box<Placement>),
    /// A peer's part in the run changed. If the user should know at once, there is a [`Notice`](Self::Notice) as well.
    Peer(PeerNews),
    /// The run has ended. Always the last event.
    RunFinished(Box<RunEnd>),
}

/// A change of a peer's part in the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerNews {
    /// The peer's name, as in [`Place::Peer`].
    pub peer: String,
    /// Its part from now on.
    pub part: PeerPart,
}

/// A peer's part in the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerPart {
    /// It was asked to join.
    Asked,
    /// It runs tests from now on.
    Joined {
        /// Size of the packs that it was sent before it joined, in bytes.
        sent: u64,
    },
    /// It runs no tests for now, and the summary does not mention that: it is a stranger, off, busy or not needed.
    Idle {
        /// The reason; reads well after "NAME was not used: ".
        reason: String,
    },
    /// It runs no tests, or no further tests.
    Out {
        /// The reason; reads well after "NAME was not used: ".
        reason: String,
    },
}

/// The parts of the time between a test's lease and its verdict, besides the run time of its process
/// ([`TestReport::duration`]). If a peer ran the test, the three add up to the whole time. On this machine, the time
/// for judging and reporting is in none of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// The time at the executor before the process started. On a peer it begins when the lease arrives there; the peer
    /// measures it, and it is cut to what is possible. Zero if no process was started.
    pub queued: Duration,
    /// The remaining time if a peer ran the test: transfer in both directions, waiting for a batch to fill, judging.
    /// Zero for tests that ran on this machine.
    pub transfer: Duration,
}

impl Times {
    /// The times of a test whose result came from a peer `total` after the lease. The peer reports that the test was
    /// queued for `queued` and that its process took `run`; if these exceed `total`, `queued` is cut.
    pub fn remote(total: Duration, queued: Duration, run: Duration) -> Self {
        let queued = queued.min(total.saturating_sub(run));
        Self {
            queued,
            transfer: total.saturating_sub(run).saturating_sub(queued),
        }
    }
}

/// The verdict on a test, or the result of one attempt, with the evidence for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestReport {
    /// The test.
    pub test: CaseId,
    /// Its names.
    pub name: TestName,
    /// Its stable identity, which is the same in every run.
    pub id: String,
    /// The outcome.
    pub outcome: Outcome,
    /// Whether the outcome was expected.
    pub as_expected: bool,
    /// The judge's explanation, or the reason why the test could not run.
    pub why: Option<String>,
    /// The unified diff between the expected file and the output, if the test has such a file and the outcome is
    /// unexpected.
    pub difference: Option<String>,
    /// The test case; `None` if it could not be made.
    pub case: Option<TestCase>,
    /// The output of the process; `None` if none was started. Without its text if the outcome was expected, unless the
    /// run keeps such texts or the test is flaky.
    pub output: Option<Output>,
    /// Where it ran.
    pub place: Place,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The time that it took in addition to the run time of its process.
    pub times: Times,
    /// A peer's attempt that failed or was skipped, if the confirmation on this machine did neither. It does not count,
    /// but may show a real fault of the engine.
    pub refuted: Option<Box<TestReport>>,
    /// The files of this attempt that changed under the run.
    pub changed: ChangedInputs,
    /// The earlier attempts that count, in order. All had unexpected outcomes, and their own `earlier` is empty.
    /// Results of peers that this machine had to confirm are not included.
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
            outcome: self.outcome,
            as_expected: self.as_expected,
        }
    }

    /// Whether the outcome was unexpected at first and expected in a rerun of the same run.
    pub fn flaky(&self) -> bool {
        self.as_expected && !self.earlier.is_empty()
    }

    /// The peer whose attempt was [refuted](Self::refuted).
    pub fn differs_on(&self) -> Option<&str> {
        self.refuted.as_ref()?.place.peer()
    }

    /// The attempts with unexpected outcomes, in order, with a refuted one.
    pub fn failed_attempts(&self) -> impl Iterator<Item = &Self> {
        self.refuted
            .as_deref()
            .into_iter()
            .chain(self.attempts())
            .filter(|attempt| !attempt.as_expected)
    }

    /// Whether the test makes its run fail, given [`RunHeader::flaky_fails`].
    pub fn counts_as_failure(&self, flaky_fails: bool) -> bool {
        !self.as_expected || (flaky_fails && self.flaky())
    }

    /// Whether the test did not run, because it passed in an earlier run with the same inputs.
    pub fn is_cached(&self) -> bool {
        self.output.as_ref().is_some_and(|output| output.cached)
    }

    /// Where the result comes from, if not from a process of its own in this run.
    pub fn shortcut(&self) -> Option<Shortcut> {
        let warm = self.has_warmth(Warmth::Warm).then_some(Shortcut::Warm);
        self.is_cached().then_some(Shortcut::Cached).or(warm)
    }

    /// Whether its output has this to do with a warm engine.
    pub fn has_warmth(&self, warmth: Warmth) -> bool {
        self.output
            .as_ref()
            .is_some_and(|output| output.warmth == Some(warmth))
    }

    /// The reason why the test skipped itself, if it did.
    pub fn skip_reason(&self) -> Option<&str> {
        (self.outcome == Outcome::Skip).then(|| self.why.as_deref().unwrap_or_default())
    }

    /// The processes that any attempt left behind: `sleep (pid 4711)`. `None` if there were none.
    pub fn leftovers(&self) -> Option<String> {
        let outputs = self
            .attempts()
            .filter_map(|attempt| attempt.output.as_ref());
        let left: Vec<String> = outputs.filter_map(Output::leftovers).collect();
        (!left.is_empty()).then(|| left.join(", "))
    }

    /// The [note](ChangedInputs::note) of the last attempt that rests on a changed file.
    pub fn changed_note(&self) -> Option<String> {
        self.attempts()
            .filter_map(|attempt| attempt.changed.note())
            .last()
    }

    /// All attempts that count, in order; this one is the last.
    pub fn attempts(&self) -> impl Iterator<Item = &Self> {
        self.earlier.iter().chain(std::iter::once(self))
    }

    /// The reason why an unexpected outcome is doubtful, if it is: a rule that was not understood may apply.
    pub fn doubt(&self) -> Option<&str> {
        let case = self.case.as_ref().filter(|_| !self.as_expected)?;
        case.expectation.doubt.as_deref()
    }
}

/// The source of a result for which the run started no process of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Shortcut {
    /// The action cache of a Remote Execution server.
    Cached,
    /// A [warm engine](crate::warm).
    Warm,
}

impl Shortcut {
    /// The word that reports show.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cached => "cached",
            Self::Warm => "warm",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peers_queue_times_never_exceed_the_measured_time() {
        let ms = Duration::from_millis;
        assert_eq!(
            Times::remote(ms(100), ms(20), ms(50)),
            Times {
                queued: ms(20),
                transfer: ms(30)
            }
        );
        assert_eq!(
            Times::remote(ms(100), ms(9000), ms(50)),
            Times {
                queued: ms(50),
                transfer: ms(0)
            }
        );
        assert_eq!(Times::remote(ms(100), ms(20), ms(9000)), Times::default());
    }
}
