//! The protocol between the scheduler and its executors. The local pool and peers use the same
//! messages.
//!
//! An executor registers through the scheduler's `AddExecutor` message, receives [`ExecutorOrder`]s and replies
//! with [`ExecutorEvent`]s. It answers every assigned lease with exactly one
//! [`ExecutorEventKind::Finished`], unless the executor is lost.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use actix::Message;
pub use flotilla_messages::LeaseId;
use flotilla_messages::port::work::{JudgedRun, RemoteLeaseResult};
use flotilla_messages::untrusted::{LONG, untrusted_lines};
use flotilla_messages::{
    BaselineComparison, CapturedStream, CaseId, ChangedInputs, FailureReason, Judgement, Outcome,
    ProcessExit, ProcessOutput, TestCase, TestCaseProvider, TestName, UnrunnableTest, history_key,
};

/// Identifies an executor within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExecutorId(pub u32);

/// Permission to run one test once; answered by exactly one `Finished`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Identifies the lease within the run.
    pub id: LeaseId,
    /// The test to run.
    pub test: CaseId,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    /// Whether the test starts ahead of the leases already queued at the executor.
    pub urgent: bool,
    /// Whether this is a serial test being retried with nothing else running. If so, it runs
    /// without a private network namespace.
    pub is_solo_rerun: bool,
    /// See [`TestCase::uses_extra_slot`].
    pub uses_extra_slot: bool,
    /// See [`TestCase::retires_engines`].
    pub retires_engines: bool,
    /// Whether a peer's proxy may decline to send the test, and answer with
    /// [`LeaseResult::LocalOnly`].
    pub may_stay_local: bool,
}

impl Lease {
    /// Creates an ordinary lease, with all flags off.
    pub fn new(id: LeaseId, test: CaseId, attempt: u32) -> Self {
        Self {
            id,
            test,
            attempt,
            urgent: false,
            is_solo_rerun: false,
            uses_extra_slot: false,
            retires_engines: false,
            may_stay_local: false,
        }
    }

    /// Builds the lease's test case. Reads files.
    ///
    /// # Errors
    /// Fails if the test is unrunnable or if building its case panics.
    pub fn make_case(
        &self,
        cases: &dyn TestCaseProvider,
    ) -> Result<Box<TestCase>, Box<UnjudgedFailure>> {
        match catch_unwind(AssertUnwindSafe(|| cases.case(self.test))) {
            Ok(Ok(case)) => Ok(Box::new(TestCase {
                earlier_attempts: self.attempt.saturating_sub(1),
                uses_extra_slot: self.uses_extra_slot,
                retires_engines: self.retires_engines,
                ..case
            })),
            Ok(Err(unrunnable)) => Err(Box::new(UnjudgedFailure::unrunnable(*unrunnable))),
            Err(panic) => {
                let reason = format!("internal error: {}", panic_text(&*panic));
                Err(Box::new(UnjudgedFailure::nameless(self.test, reason)))
            }
        }
    }
}

/// An order from the scheduler to an executor.
#[derive(Message)]
#[rtype(result = "()")]
pub enum ExecutorOrder {
    /// Run these leases in order. Outstanding leases never exceed the executor's credit. The
    /// executor already has the [`TestCaseProvider`] from which to build the tests.
    Assign(Vec<Lease>),
    /// Cancel these leases, stopping any that are running. Each is answered with
    /// [`LeaseResult::Withdrawn`], or with its result if it finished first.
    Withdraw(Vec<LeaseId>),
    /// The run could go on without this [suspected](ExecutorEventKind::Suspected) executor. If it is
    /// still silent and can rejoin later, it reports itself as lost. May be repeated.
    DropIfSilent,
    /// Withdraw all leases, including any still in flight. Also sent to a peer that is abandoned
    /// mid-run; its later messages are ignored.
    Stop {
        /// Send SIGKILL immediately instead of SIGTERM followed by a grace period.
        kill: bool,
    },
}

/// A message from an executor to the scheduler.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub struct ExecutorEvent {
    /// The sender.
    pub executor: ExecutorId,
    /// What happened.
    pub kind: ExecutorEventKind,
}

/// What happened at an executor.
#[derive(Debug)]
pub enum ExecutorEventKind {
    /// Sets how many leases may be outstanding at a time. Excess leases are withdrawn unless they
    /// have already started.
    Ready {
        /// The number of slots plus the length of the queue that feeds them.
        credit: usize,
    },
    /// Sets how many slots a peer's owner leaves to clients. With none, the peer only runs repeats.
    Slots(usize),
    /// The executor gives each serial test a private network namespace, so it can run serial tests
    /// concurrently.
    IsolatesSerial,
    /// A test holds a slot, and waits for its setup command or service. From now on it is not
    /// moved, although its timeout and duration only count from [`ExecutorEventKind::Started`].
    /// Peers do not pass this on, so their tests can still move.
    Preparing(LeaseId),
    /// A test's process is about to be started.
    Started {
        /// The lease that the test runs under.
        lease: LeaseId,
        /// The test's name.
        name: TestName,
        /// The test's timeout.
        timeout: Duration,
        /// Whether a timeout is among its expected outcomes.
        expects_timeout: bool,
        /// See [`TestEntry::history_key`](flotilla_messages::TestEntry::history_key).
        history_key: u64,
    },
    /// How long a lease was queued at a peer, from its arrival until its process started, as
    /// reported by the peer. If sent, it precedes [`ExecutorEventKind::Finished`]. For other
    /// executors, the scheduler measures this itself.
    Queued {
        /// The lease that was queued.
        lease: LeaseId,
        /// The time spent in the queue.
        queued: Duration,
    },
    /// A test that passed on this machine was also run on the baseline. Precedes that test's
    /// [`ExecutorEventKind::Finished`].
    BaselineTried(BaselineCheck),
    /// A lease has ended.
    Finished {
        /// The lease that finished.
        lease: LeaseId,
        /// How the lease ended.
        ending: LeaseResult,
    },
    /// The executor has been unresponsive for several seconds but may recover. Until it does, it
    /// receives no new leases, and other executors take over those that it has not started.
    Suspected,
    /// The executor is responsive again.
    Recovered,
    /// Like `Lost`, but for a peer that left cleanly after its last test.
    Drained,
    /// The executor is lost, along with all its unanswered leases.
    Lost {
        /// The reason, for display.
        reason: String,
    },
    /// Like `Lost`, for a job process in which the engine fails its probe or its smoke test.
    EngineFailed {
        /// The reason, for display.
        reason: String,
    },
    /// Like `Lost`, for a job process that died while it had tests. One of them may be the cause,
    /// so a new job process may do better.
    Died {
        /// The reason, for display.
        reason: String,
    },
}

impl ExecutorEventKind {
    /// Returns the event for the start of a test.
    pub fn started(lease: LeaseId, case: &TestCase) -> Self {
        Self::Started {
            lease,
            name: case.name.clone(),
            timeout: case.timeout,
            expects_timeout: case.expectation.allows(Outcome::Timeout),
            history_key: history_key(&case.id),
        }
    }
}

/// The baseline's result for a test that passes on the engine under test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BaselineCheck {
    /// The test also passes on the baseline.
    Passed,
    /// The test does not pass on the baseline. Holds the test's name and the reason, for display.
    Failed(String),
}

/// How a lease ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseResult {
    /// The process ran to completion and was judged.
    Judged(Box<JudgedResult>),
    /// There is no output to judge; this failure is the test's verdict.
    Failed(Box<UnjudgedFailure>),
    /// No verdict: the lease was withdrawn, or the run is being stopped.
    Withdrawn,
    /// No verdict: a problem with this machine (a full disk, no memory, an incompatible executable)
    /// prevents the test from running. Another executor should try it. An executor that reports
    /// this repeatedly receives no more leases.
    ExecutorError {
        /// The reason, for display.
        reason: String,
    },
    /// No verdict: the test needs a file or a program that peers don't get. This is not held against the
    /// executor.
    Unsent {
        /// The reason, for display.
        reason: String,
    },
    /// No verdict: the test was not sent to the peer, because the client would have to run it again
    /// locally whatever the peer's result.
    LocalOnly,
}

impl LeaseResult {
    /// Returns the result of a test that ran. `unreadable` is the error from reading its expected
    /// file, if any. That error fails the test regardless of its expectation, unless the run shows
    /// something more serious, such as a crash.
    pub fn from_run(case: TestCase, mut run: JudgedRun, unreadable: Option<String>) -> Self {
        if let Some(reason) = unreadable
            && matches!(run.judgement.outcome, Outcome::Pass | Outcome::Fail)
        {
            // An abort is judged as a plain failure, and so is a crash in a shell's child. Only
            // exit codes below 128 become `Failed`, so that both keep their output, which contains
            // the stack trace.
            if let ProcessExit::Code(code @ 0..128) = run.output.exit {
                let ended = if code == 0 {
                    String::new()
                } else {
                    format!("; the test exited with code {code}")
                };
                // A sanitizer exits with code 1 by default and reports on standard error, so quote
                // that stream.
                let stderr = untrusted_lines(run.output.stderr.text().trim(), LONG);
                let stderr = if code == 0 || stderr.is_empty() {
                    String::new()
                } else {
                    format!(":\n{stderr}")
                };
                return Self::Failed(Box::new(UnjudgedFailure::new(
                    case,
                    reason + &ended + &stderr,
                )));
            }
            run.judgement.outcome = Outcome::Fail;
            run.judgement.why = Some(run.output.exit.reason_with(&format!("; {reason}")));
            run.difference = None;
        }
        Self::Judged(Box::new(JudgedResult::new(case, run)))
    }

    /// Combines a result received from another process with its case.
    pub fn from_remote(case: TestCase, ending: RemoteLeaseResult) -> Self {
        match ending {
            RemoteLeaseResult::Judged(run) => Self::Judged(Box::new(JudgedResult::new(case, run))),
            RemoteLeaseResult::Failed { outcome, reason } => {
                Self::Failed(Box::new(UnjudgedFailure {
                    outcome,
                    ..UnjudgedFailure::new(case, reason)
                }))
            }
            RemoteLeaseResult::Withdrawn => Self::Withdrawn,
            RemoteLeaseResult::ExecutorError { reason } => Self::ExecutorError { reason },
            RemoteLeaseResult::Unsent { reason } => Self::Unsent { reason },
        }
    }

    /// Converts the result for sending to a process that already has the case. The output of a test
    /// with an expected result is dropped, unless `keep_output` is set or the result is expected
    /// only because the test is marked FLAKY.
    pub fn into_ending(self, keep_output: bool) -> RemoteLeaseResult {
        let is_tolerated = matches!(&self, Self::Judged(judged) if judged.case.tolerates_outcome(judged.run.judgement.outcome));
        let is_dropped = !keep_output && self.as_expected() == Some(true) && !is_tolerated;
        match self {
            Self::Judged(judged) => {
                let mut run = judged.run;
                if is_dropped {
                    run.output.stdout = CapturedStream::default();
                    run.output.stderr = CapturedStream::default();
                }
                RemoteLeaseResult::Judged(run)
            }
            Self::Failed(failed) => RemoteLeaseResult::Failed {
                outcome: failed.outcome,
                reason: failed.reason,
            },
            Self::Withdrawn | Self::LocalOnly => RemoteLeaseResult::Withdrawn,
            Self::Unsent { reason } => RemoteLeaseResult::Unsent { reason },
            Self::ExecutorError { reason } => RemoteLeaseResult::ExecutorError { reason },
        }
    }

    /// Returns the outcome and its [first reason](flotilla_judge::first_reason), if the result has a verdict.
    pub fn outcome_and_reason(&self) -> Option<(Outcome, Option<FailureReason>)> {
        match self {
            Self::Judged(judged) => {
                let Judgement { outcome, why } = &judged.run.judgement;
                let subtests = judged.run.output.subtests.as_deref();
                Some((
                    *outcome,
                    flotilla_judge::first_reason(*outcome, why.as_ref(), subtests),
                ))
            }
            Self::Failed(failed) => Some((failed.outcome, Some(failed.reason.as_str().into()))),
            Self::Withdrawn
            | Self::ExecutorError { .. }
            | Self::Unsent { .. }
            | Self::LocalOnly => None,
        }
    }

    /// Returns the test case, if the result has a verdict and the case could be built.
    pub fn case(&self) -> Option<&TestCase> {
        match self {
            Self::Judged(judged) => Some(&judged.case),
            Self::Failed(failed) => failed.case.as_ref(),
            Self::Withdrawn
            | Self::ExecutorError { .. }
            | Self::Unsent { .. }
            | Self::LocalOnly => None,
        }
    }

    /// Returns the verdict's input files that changed during the run, if any.
    pub fn changed(&self) -> Option<&ChangedInputs> {
        let changed = match self {
            Self::Judged(judged) => &judged.changed,
            Self::Failed(failed) => &failed.changed,
            Self::Withdrawn
            | Self::ExecutorError { .. }
            | Self::Unsent { .. }
            | Self::LocalOnly => return None,
        };
        (!changed.is_empty()).then_some(changed)
    }

    /// Records which of the verdict's input files changed. Does nothing if there is no verdict.
    pub fn set_changed(&mut self, changed: ChangedInputs) {
        match self {
            Self::Judged(judged) => judged.changed = changed,
            Self::Failed(failed) => failed.changed = changed,
            Self::Withdrawn
            | Self::ExecutorError { .. }
            | Self::Unsent { .. }
            | Self::LocalOnly => {}
        }
    }

    /// Whether the verdict matches the status files' expectation, or `None` if there is no verdict.
    pub fn as_expected(&self) -> Option<bool> {
        match self {
            Self::Judged(judged) => Some(judged.run.meets(&judged.case)),
            Self::Failed(_) => Some(false),
            Self::Withdrawn
            | Self::ExecutorError { .. }
            | Self::Unsent { .. }
            | Self::LocalOnly => None,
        }
    }
}

/// An engine cannot run any test.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct SmokeTestFailure {
    /// The reason, for display.
    pub reason: String,
    /// The first test's result, if it crashed. It is shown, but is not a verdict.
    pub crash: Option<LeaseResult>,
}

/// A test that ran.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JudgedResult {
    /// The case that ran.
    pub case: TestCase,
    /// The process's output and its verdict. This is all that a peer sends about the test.
    pub run: JudgedRun,
    /// The test's input files that changed during the run.
    pub changed: ChangedInputs,
}

/// A test with no output to judge: it is unrunnable, its expected file is missing, its program
/// failed to start, or Flotilla hit an internal error. Always unexpected, regardless of the status
/// files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnjudgedFailure {
    /// The test's name, for display.
    pub name: TestName,
    /// The stable ID; see [`TestCase::id`].
    pub id: String,
    /// The case, if it could be built.
    pub case: Option<TestCase>,
    /// FAIL or CRASH.
    pub outcome: Outcome,
    /// Why there is no output to judge.
    pub reason: String,
    /// The test's input files that changed during the run.
    pub changed: ChangedInputs,
}

impl JudgedResult {
    /// Combines a case with its run.
    pub fn new(case: TestCase, run: JudgedRun) -> Self {
        Self {
            case,
            run,
            changed: ChangedInputs::default(),
        }
    }

    /// Marks the outcome as expected, because the test fails in the same way on the baseline.
    pub fn tolerate(&mut self) {
        let expectation = &mut self.case.expectation;
        expectation.outcomes.push(self.run.judgement.outcome);
        expectation.reason = Some("the baseline fails too (--baseline-ok)".into());
        self.run.output.diagnosis_mut().baseline = Some(BaselineComparison::Tolerated);
    }

    /// Creates the result of a test whose output was not compared with an expected file.
    pub fn from_output(case: TestCase, output: ProcessOutput, judgement: Judgement) -> Self {
        Self::new(
            case,
            JudgedRun {
                output,
                judgement,
                difference: None,
                persistent_attempt: None,
            },
        )
    }
}

impl UnjudgedFailure {
    /// Creates the failure of a test whose case is known.
    pub fn new(case: TestCase, reason: String) -> Self {
        Self {
            name: case.name.clone(),
            id: case.id.clone(),
            case: Some(case),
            outcome: Outcome::Fail,
            reason,
            changed: ChangedInputs::default(),
        }
    }

    /// Creates the failure of a test whose case cannot be created.
    pub fn unrunnable(unrunnable: UnrunnableTest) -> Self {
        let reason = format!("cannot run the test: {unrunnable}");
        let UnrunnableTest { name, id, .. } = unrunnable;
        Self {
            name,
            id,
            case: None,
            outcome: Outcome::Fail,
            reason,
            changed: ChangedInputs::default(),
        }
    }

    /// Creates the failure of a test for which only the ID is known.
    pub fn nameless(test: CaseId, reason: String) -> Self {
        let name = TestName {
            suite: "unknown".into(),
            name: format!("test-{}", test.0),
            variant: "unknown".into(),
            detail: None,
            is_only_variant: false,
        };
        Self {
            id: name.path(),
            name,
            case: None,
            outcome: Outcome::Fail,
            reason,
            changed: ChangedInputs::default(),
        }
    }
}

/// Returns the message of a panic.
pub fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no explanation")
}
