//! The messages between a scheduler and an executor. The local pool and a peer use the same ones.
//!
//! An executor is registered with the scheduler's `Join`, receives [`Order`]s and answers with
//! [`ExecutorEvent`]s. Every lease that it was assigned is answered by exactly one [`ExecutorEventKind::Finished`],
//! unless the executor is lost.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use actix::Message;
pub use flotilla_messages::LeaseId;
use flotilla_messages::port::work::{JudgedRun, RemoteEnding};
use flotilla_messages::untrusted::{LONG, untrusted_lines};
use flotilla_messages::{
    Captured, CaseId, Cases, ChangedInputs, Comparison, Exit, Judgement, Outcome, Output, TestCase,
    TestName, Unrunnable,
};

/// An executor's number within one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExecutorId(pub u32);

/// Permission to run one test once; answered by exactly one `Finished`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The lease's number in the run.
    pub id: LeaseId,
    /// The test to run.
    pub test: CaseId,
    /// The number of this attempt at the test, from 1.
    pub attempt: u32,
    /// True if other tests wait for the end of this one: it starts before those that wait at the executor.
    pub urgent: bool,
    /// True if a serial test runs again with nothing beside it: it then gets no network namespace of its own.
    pub alone: bool,
}

impl Lease {
    /// Makes the case of the lease, for a process other than this one. Reads files.
    ///
    /// # Errors
    /// The test cannot run, or making its case has panicked.
    pub fn make_case(&self, cases: &dyn Cases) -> Result<Box<TestCase>, Box<Failed>> {
        match catch_unwind(AssertUnwindSafe(|| cases.case(self.test))) {
            Ok(Ok(case)) => Ok(Box::new(TestCase {
                earlier_attempts: self.attempt.saturating_sub(1),
                ..case
            })),
            Ok(Err(unrunnable)) => Err(Box::new(Failed::unrunnable(*unrunnable))),
            Err(panic) => {
                let reason = format!("internal error: {}", panic_text(&*panic));
                Err(Box::new(Failed::nameless(self.test, reason)))
            }
        }
    }
}

/// An order from the scheduler to an executor.
#[derive(Message)]
#[rtype(result = "()")]
pub enum Order {
    /// Run these leases, in this order. The total never exceeds the executor's credit. The executor of a run knows the
    /// source of the run's cases.
    Assign(Vec<Lease>),
    /// Do not start these leases, and end those that are running. They are answered with [`LeaseResult::Withdrawn`], or
    /// with their result if that came first.
    Withdraw(Vec<LeaseId>),
    /// Withdraws all leases, including any that still arrive. Also sent to a peer that is given up during a run, whose
    /// later messages are ignored.
    Stop {
        /// Send SIGKILL at once, instead of SIGTERM and a grace period first.
        kill: bool,
    },
}

/// A message from an executor to the scheduler.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub struct ExecutorEvent {
    /// The executor that sends it.
    pub executor: ExecutorId,
    /// What happened.
    pub kind: ExecutorEventKind,
}

/// What happened at an executor.
#[derive(Debug)]
pub enum ExecutorEventKind {
    /// From now on this many leases may be assigned at a time. Leases beyond that are withdrawn unless already begun.
    Ready {
        /// The number of slots plus the queue ahead of them.
        credit: usize,
    },
    /// The executor gives each serial test a network namespace of its own, so that it can run many at a time.
    IsolatesSerial,
    /// A test's process is about to be started.
    Started {
        /// The lease that it runs under.
        lease: LeaseId,
        /// The test's names.
        name: TestName,
        /// The test's deadline.
        timeout: Duration,
    },
    /// How long a lease waited at a peer, from its arrival there to the start of its process, as reported by the peer.
    /// Comes before [`ExecutorEventKind::Finished`], if at all; for other executors the scheduler measures it itself.
    Queued {
        /// The lease's number in the run.
        lease: LeaseId,
        /// The time that the lease waited.
        queued: Duration,
    },
    /// A test that passed on this machine has run on the baseline too. Comes before that test's
    /// [`ExecutorEventKind::Finished`].
    BaselineTried(BaselineCheck),
    /// A lease has ended.
    Finished {
        /// The lease's number in the run.
        lease: LeaseId,
        /// How the lease ended.
        ending: LeaseResult,
    },
    /// The executor has been silent for some seconds and may recover. Until then it gets no leases, and other executors
    /// may run those that it has.
    Suspected,
    /// The executor is no longer silent.
    Recovered,
    /// As `Lost`, for a peer that has left in order after its last test.
    Drained,
    /// The executor is lost, with all leases that it has not answered. Its tests are not the cause.
    Lost {
        /// The reason, for display.
        reason: String,
    },
    /// As `Lost`, but a test that was running may be the cause.
    Died {
        /// What died.
        death: Death,
        /// The reason, for display.
        reason: String,
    },
}

impl ExecutorEventKind {
    /// Returns the last event of an executor.
    pub fn end(death: Option<Death>, reason: String) -> Self {
        match death {
            Some(death) => Self::Died { death, reason },
            None => Self::Lost { reason },
        }
    }
}

/// How the baseline did on a test that passes with the run's engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BaselineCheck {
    /// The test passes there too.
    Passed,
    /// The test does not pass there. The text names the test and the reason, for display.
    Failed(String),
}

/// What died while tests ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// The job process: it was killed, or its tests exceeded a limit.
    JobProcess,
    /// The peer's daemon, as far as is known: its connection was closed without Bye.
    Daemon,
}

/// How a lease ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseResult {
    /// The process ran to its end and was judged.
    Judged(Box<Judged>),
    /// There is no output to judge; this failure is the test's verdict.
    Failed(Box<Failed>),
    /// No verdict: the lease was withdrawn, or the run is being stopped.
    Withdrawn,
    /// No verdict: this machine cannot run the test for reasons of its own (full disk, no memory, a program in another
    /// format). Another executor should try; one that answers so repeatedly gets no more leases.
    ExecutorError {
        /// The reason, for display.
        reason: String,
    },
    /// No verdict: the test needs a file that peers cannot have. That says nothing about the executor.
    Unsent {
        /// The reason, for display.
        reason: String,
    },
}

impl LeaseResult {
    /// Returns the result of a test that ran. `unreadable` is why its expected file could not be read, if so. That is a
    /// failure whatever is expected of the test, unless the run shows something that matters more, such as a crash.
    pub fn from_run(case: TestCase, mut run: JudgedRun, unreadable: Option<String>) -> Self {
        if let Some(reason) = unreadable
            && matches!(run.judgement.outcome, Outcome::Pass | Outcome::Fail)
        {
            // An abort counts as a plain failure, and so does the crash of a shell's child. Their output has the stack.
            if let Exit::Code(code @ 0..128) = run.output.exit {
                let ended = if code == 0 {
                    String::new()
                } else {
                    format!("; the test ended with exit code {code}")
                };
                // A sanitizer exits with 1 by default, and its report is on standard error.
                let said = untrusted_lines(run.output.stderr.text().trim(), LONG);
                let said = if code == 0 || said.is_empty() {
                    String::new()
                } else {
                    format!(":\n{said}")
                };
                return Self::Failed(Box::new(Failed::new(case, reason + &ended + &said)));
            }
            run.judgement.outcome = Outcome::Fail;
            run.judgement.why = Some(format!("ended with {}; {reason}", run.output.exit));
            run.difference = None;
        }
        Self::Judged(Box::new(Judged::new(case, run)))
    }

    /// Joins a result from another process with its case.
    pub fn from_ending(case: TestCase, ending: RemoteEnding) -> Self {
        match ending {
            RemoteEnding::Judged(run) => Self::Judged(Box::new(Judged::new(case, run))),
            RemoteEnding::Failed { outcome, reason } => Self::Failed(Box::new(Failed {
                outcome,
                ..Failed::new(case, reason)
            })),
            RemoteEnding::Withdrawn => Self::Withdrawn,
            RemoteEnding::ExecutorError { reason } => Self::ExecutorError { reason },
        }
    }

    /// Returns the result for a process that has the case already. The output of a test that ended as expected is left
    /// out, unless `keep_output` is set.
    pub fn into_ending(self, keep_output: bool) -> RemoteEnding {
        let is_tolerated = matches!(&self, Self::Judged(it) if it.case.tolerates_outcome(it.run.judgement.outcome));
        let is_dropped = !keep_output && self.as_expected() == Some(true) && !is_tolerated;
        match self {
            Self::Judged(judged) => {
                let mut run = judged.run;
                if is_dropped {
                    run.output.stdout = Captured::default();
                    run.output.stderr = Captured::default();
                }
                RemoteEnding::Judged(run)
            }
            Self::Failed(failed) => RemoteEnding::Failed {
                outcome: failed.outcome,
                reason: failed.reason,
            },
            Self::Withdrawn => RemoteEnding::Withdrawn,
            Self::ExecutorError { reason } | Self::Unsent { reason } => {
                RemoteEnding::ExecutorError { reason }
            }
        }
    }

    /// Returns the case of a result with a verdict, if one could be made.
    pub fn case(&self) -> Option<&TestCase> {
        match self {
            Self::Judged(judged) => Some(&judged.case),
            Self::Failed(failed) => failed.case.as_ref(),
            Self::Withdrawn | Self::ExecutorError { .. } | Self::Unsent { .. } => None,
        }
    }

    /// Returns the changed files that the verdict rests on, if there are any.
    pub fn changed(&self) -> Option<&ChangedInputs> {
        let changed = match self {
            Self::Judged(judged) => &judged.changed,
            Self::Failed(failed) => &failed.changed,
            Self::Withdrawn | Self::ExecutorError { .. } | Self::Unsent { .. } => return None,
        };
        (!changed.is_empty()).then_some(changed)
    }

    /// Sets the changed files that the verdict rests on. Does nothing if there is no verdict.
    pub fn set_changed(&mut self, changed: ChangedInputs) {
        match self {
            Self::Judged(judged) => judged.changed = changed,
            Self::Failed(failed) => failed.changed = changed,
            Self::Withdrawn | Self::ExecutorError { .. } | Self::Unsent { .. } => {}
        }
    }

    /// Whether the verdict is as the status files expect; `None` if there is no verdict.
    pub fn as_expected(&self) -> Option<bool> {
        match self {
            Self::Judged(judged) => {
                Some(judged.case.expectation.allows(judged.run.judgement.outcome))
            }
            Self::Failed(_) => Some(false),
            Self::Withdrawn | Self::ExecutorError { .. } | Self::Unsent { .. } => None,
        }
    }
}

/// A test that ran.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judged {
    /// The case that ran.
    pub case: TestCase,
    /// What the process did and the verdict on it: all that a peer sends about the test.
    pub run: JudgedRun,
    /// The test's files that changed under the run.
    pub changed: ChangedInputs,
}

/// A test without output to judge: it cannot be run, its expected file is missing, its program does not start, or
/// something in Flotilla broke. Never expected, regardless of the status files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// The test's names, for display.
    pub name: TestName,
    /// The stable identity, as [`TestCase::id`].
    pub id: String,
    /// The case, if one could be made.
    pub case: Option<TestCase>,
    /// FAIL or CRASH.
    pub outcome: Outcome,
    /// Why there is no output to judge.
    pub reason: String,
    /// The test's files that changed under the run.
    pub changed: ChangedInputs,
}

impl Judged {
    /// Joins a case with its run.
    pub fn new(case: TestCase, run: JudgedRun) -> Self {
        Self {
            case,
            run,
            changed: ChangedInputs::default(),
        }
    }

    /// Makes the outcome an expected one, because the test fails in the same way on the baseline.
    pub fn tolerate(&mut self) {
        let expectation = &mut self.case.expectation;
        expectation.outcomes.push(self.run.judgement.outcome);
        expectation.reason = Some("the baseline fails too (--baseline-ok)".into());
        self.run.output.diagnosis_mut().baseline = Some(Comparison::Tolerated);
    }

    /// Creates the result of a test whose output was not compared with an expected file.
    pub fn from_output(case: TestCase, output: Output, judgement: Judgement) -> Self {
        Self::new(
            case,
            JudgedRun {
                output,
                judgement,
                difference: None,
                warm_attempt: None,
            },
        )
    }
}

impl Failed {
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
    pub fn unrunnable(unrunnable: Unrunnable) -> Self {
        let reason = format!("cannot run the test: {unrunnable}");
        let Unrunnable { name, id, .. } = unrunnable;
        Self {
            name,
            id,
            case: None,
            outcome: Outcome::Fail,
            reason,
            changed: ChangedInputs::default(),
        }
    }

    /// Creates the failure of a test if only its number is known.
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
