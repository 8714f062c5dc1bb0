//! From a lease to its result: the counterpart of a pool's thread.

use std::path::Path;
use std::time::Duration;

use flotilla_execution::executor::LeaseResult;
use flotilla_execution::pool::{RunEvidence, SetupError, expected_output, trial_failure};
use flotilla_judge::Judging;
use flotilla_messages::port::work::{JudgedRun, RemoteEnding};
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{Exit, Judgement, LeftBehind, Outcome, Output, TestCase};
use flotilla_sandbox::job_process::probe_failure;
use flotilla_wrapper::{Ending, STREAM_LIMIT, Step};
use tokio::sync::OnceCell;

use crate::action::{ActionEnd, ActionSpec, Actions};
use crate::error::RemoteError;
use crate::operation::Watch;
use crate::planning::{Planner, compiled};

/// The time limit of a probe.
const PROBE_TIME: Duration = Duration::from_secs(60);

/// Runs the tests of one job.
pub struct Attempts {
    pub actions: Actions,
    planner: Planner,
    /// Set once each trial of the packet has passed.
    trials: Vec<OnceCell<()>>,
}

impl Attempts {
    pub fn new(actions: Actions, planner: Planner) -> Self {
        Self {
            actions,
            trials: planner
                .packet
                .exec
                .trials
                .iter()
                .map(|_| OnceCell::new())
                .collect(),
            planner,
        }
    }

    /// Checks that the engines start on the server's workers. Otherwise every test would fail there.
    pub async fn probe(&self, watch: &Watch<'_>) -> Result<(), RemoteError> {
        for (argv, is_builtin) in self.planner.probes() {
            let name = Path::new(&argv[0])
                .file_name()
                .unwrap_or_default()
                .display()
                .to_string();
            let spec = self.planner.command(
                Step {
                    argv,
                    timeout: PROBE_TIME,
                    ..Step::default()
                },
                is_builtin,
            );
            let failure = match self.output(&spec, false, watch).await {
                Ok((_, output)) => {
                    probe_failure(&name, &output).map(|why| untrusted_text(why, LONG))
                }
                Err(RemoteError::Unstarted(reason)) => Some(reason),
                Err(RemoteError::Failed(reason)) => {
                    return Err(RemoteError::Refused(format!(
                        "the server cannot run an action: {reason}"
                    )));
                }
                Err(error) => return Err(error),
            };
            if let Some(failure) = failure {
                return Err(RemoteError::Refused(format!(
                    "the engine does not work there (remote.platform): {failure}"
                )));
            }
        }
        Ok(())
    }

    /// Runs and judges a test.
    ///
    /// # Errors
    /// No test can run there, for now or for good.
    pub async fn attempt(
        &self,
        case: TestCase,
        keep_output: bool,
        watch: &Watch<'_>,
    ) -> Result<RemoteEnding, RemoteError> {
        let expected =
            expected_output(&case, &self.planner.root, false).map_err(|error| error.to_string());
        let spec = match self.planner.test(&case) {
            Ok(spec) => spec,
            Err(reason) => {
                return Ok(RemoteEnding::Failed {
                    outcome: Outcome::Fail,
                    reason,
                });
            }
        };
        let run = async {
            self.trial(&case, watch).await?;
            self.judged(
                &case,
                &spec,
                expected.as_ref().ok().and_then(Option::as_deref),
                watch,
            )
            .await
        };
        match run.await {
            Ok(run) => {
                Ok(LeaseResult::from_run(case, run, expected.err()).into_ending(keep_output))
            }
            Err(
                RemoteError::Failed(reason)
                | RemoteError::Missing(reason)
                | RemoteError::Unstarted(reason),
            ) => Ok(RemoteEnding::Unable { reason }),
            Err(error) => Err(error),
        }
    }

    /// Makes sure that the engine of a test can run any test at all.
    async fn trial(&self, case: &TestCase, watch: &Watch<'_>) -> Result<(), RemoteError> {
        let mut trials = self.planner.packet.exec.trials.iter().zip(&self.trials);
        let Some((trial, passed)) = trials.find(|(trial, _)| trial.program == case.program) else {
            return Ok(());
        };
        let run = || async {
            let spec = self
                .planner
                .test(&trial.beside(case))
                .map_err(RemoteError::Failed)?;
            let output = self
                .last_step(
                    case,
                    &spec,
                    false,
                    &Watch {
                        executing: &|| (),
                        ..*watch
                    },
                )
                .await?;
            trial_failure(trial, &output).map_or(Ok(()), |why| {
                Err(RemoteError::Refused(format!("{}: {why}", trial.failure)))
            })
        };
        passed.get_or_try_init(run).await.copied()
    }

    async fn judged(
        &self,
        case: &TestCase,
        spec: &ActionSpec,
        expected: Option<&[u8]>,
        watch: &Watch<'_>,
    ) -> Result<JudgedRun, RemoteError> {
        let mut judging = Judging::new(&case.judge, expected);
        let mut may_be_cached = true;
        let (output, judgement) = loop {
            let output = self
                .last_step(case, spec, std::mem::take(&mut may_be_cached), watch)
                .await?;
            match judging.judge(&output) {
                // The cache has whatever the wrapper reported, but only a pass saves a run.
                judgement
                    if output.cached && !judgement.as_ref().is_some_and(|it| is_pass(case, it)) =>
                {
                    judging = Judging::new(&case.judge, expected);
                }
                Some(judgement) => break (output, judgement),
                // Tests of predictable builds run several times.
                None => {}
            }
        };
        if judgement.outcome == Outcome::Fail && output.stdout.cut() + output.stderr.cut() > 0 {
            let most = STREAM_LIMIT >> 20;
            return Err(RemoteError::Failed(format!(
                "the test printed more than {most} MiB, which cannot be judged there"
            )));
        }
        let compiled = compiled("$TMPDIR");
        let cap = self.planner.packet.exec.output_cap;
        let evidence = RunEvidence {
            case,
            expected,
            root: &self.planner.root,
            compiled: Some(&compiled),
            client: None,
            cap,
        };
        Ok(evidence.complete(output, judgement))
    }

    /// Returns the output of a test's own command. A setup command that fails is the fault of the place, as on a peer.
    async fn last_step(
        &self,
        case: &TestCase,
        spec: &ActionSpec,
        may_be_cached: bool,
        watch: &Watch<'_>,
    ) -> Result<Output, RemoteError> {
        match (self.output(spec, may_be_cached, watch).await?, &case.setup) {
            ((0, output), Some(_)) if output.cached => {
                Box::pin(self.last_step(case, spec, false, watch)).await
            }
            ((0, output), Some(setup)) => Err(RemoteError::Failed(
                SetupError::from_output(setup, &output).to_string(),
            )),
            ((_, output), _) => Ok(output),
        }
    }

    /// Returns the number of the last step that ran, and its output with the paths of this machine.
    async fn output(
        &self,
        spec: &ActionSpec,
        may_be_cached: bool,
        watch: &Watch<'_>,
    ) -> Result<(usize, Output), RemoteError> {
        let ActionEnd {
            report,
            streams: [stdout, stderr],
            cached,
        } = self.actions.run(spec, may_be_cached, watch).await?;
        let paths = self.planner.paths(&report);
        let exit = match report.ending {
            Ending::Code(code) => Exit::Code(code),
            Ending::Signal(signal) => Exit::Signal(signal),
            Ending::Unstarted(_) if cached => {
                return Box::pin(self.output(spec, false, watch)).await;
            }
            Ending::Unstarted(reason) => {
                return Err(RemoteError::Unstarted(untrusted_text(
                    paths.rewrite_text(reason),
                    LONG,
                )));
            }
        };
        let mut output = Output {
            exit,
            timed_out: report.timed_out,
            stdout,
            stderr,
            duration: report.duration,
            left_behind: report
                .left_behind
                .into_iter()
                .map(|(pid, name)| LeftBehind { name, pid })
                .collect(),
            cached,
            ..Output::default()
        };
        paths.rewrite(&mut output);
        Ok((report.step, output))
    }
}

fn is_pass(case: &TestCase, judgement: &Judgement) -> bool {
    judgement.outcome == Outcome::Pass && case.expectation.allows(Outcome::Pass)
}
