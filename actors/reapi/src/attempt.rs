//! Runs one lease remotely and judges it. The counterpart of a local pool's thread.

use std::path::Path;

use flotilla_judge::{OutputJudge, RegexCache};
use flotilla_messages::packet::EngineVersionOutput;
use flotilla_messages::port::work::{JudgedRun, RemoteLeaseResult};
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{Judgement, Outcome, ProcessOutput, SmokeTest, TestCase};
use flotilla_pool::executor::LeaseResult;
use flotilla_pool::pool::{EvidenceCollector, SetupError, expected_output, smoke_test_failure};
use flotilla_sandbox::job_process::probe_failure;
use tokio::sync::OnceCell;

use crate::action::{ActionExecutor, ActionOutcome, ActionSpec};
use crate::error::RemoteError;
use crate::planning::{ActionPlanner, compiled};
use crate::server::ExecutionObserver;
use crate::wrapper::STREAM_LIMIT;

/// Runs the tests of one job.
pub struct RemoteTestRunner {
    pub actions: ActionExecutor,
    planner: ActionPlanner,
    /// One cell per smoke test in the packet, set once it has passed.
    smoke_tests_passed: Vec<OnceCell<()>>,
}

impl RemoteTestRunner {
    pub fn new(actions: ActionExecutor, planner: ActionPlanner) -> Self {
        Self {
            actions,
            smoke_tests_passed: planner
                .packet
                .exec
                .smoke_tests
                .iter()
                .map(|_| OnceCell::new())
                .collect(),
            planner,
        }
    }

    /// Checks that the engines start on the server's workers. Otherwise every test would fail
    /// there.
    pub async fn probe(&self, observer: &ExecutionObserver<'_>) -> Result<(), RemoteError> {
        for probe in self.planner.probes() {
            let name = Path::new(&probe.argv[0])
                .file_name()
                .unwrap_or_default()
                .display()
                .to_string();
            let spec = self.planner.probe_spec(&probe);
            let failure = match self.run_action(&spec, false, observer).await {
                Ok((_, output)) => {
                    probe_failure(&name, &output).map(|why| untrusted_text(why, LONG))
                }
                Err(RemoteError::Unstarted(reason) | RemoteError::Unsent(reason)) => Some(reason),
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
        for fingerprint in self.planner.fingerprints() {
            let spec = self.planner.probe_spec(&fingerprint.command);
            let (_, output) = self.run_action(&spec, false, observer).await?;
            let answer =
                EngineVersionOutput::new(output.exit, &output.stdout.bytes, &output.stderr.bytes);
            if let Some(difference) = fingerprint.difference(&answer) {
                return Err(RemoteError::Refused(difference));
            }
        }
        Ok(())
    }

    /// Runs and judges a test.
    ///
    /// # Errors
    /// No test can run on the server, either temporarily or permanently.
    pub async fn attempt(
        &self,
        case: TestCase,
        keep_output: bool,
        observer: &ExecutionObserver<'_>,
    ) -> Result<RemoteLeaseResult, RemoteError> {
        let expected =
            expected_output(&case, &self.planner.root, false).map_err(|error| error.to_string());
        let spec = match self.planner.test_spec(&case) {
            Ok(spec) => spec,
            Err(error) => {
                return Ok(RemoteLeaseResult::Failed {
                    outcome: Outcome::Fail,
                    reason: error.to_string(),
                });
            }
        };
        let expected_bytes = expected.as_ref().ok().and_then(Option::as_deref);
        let run = async {
            self.run_smoke_tests_once(&case, observer).await?;
            self.run_and_judge(&case, &spec, expected_bytes, observer)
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
            ) => Ok(RemoteLeaseResult::ExecutorError { reason }),
            Err(RemoteError::Unsent(reason)) => Ok(RemoteLeaseResult::Unsent { reason }),
            Err(error) => Err(error),
        }
    }

    /// Ensures that the test's engine has passed its smoke tests.
    async fn run_smoke_tests_once(
        &self,
        case: &TestCase,
        observer: &ExecutionObserver<'_>,
    ) -> Result<(), RemoteError> {
        for (smoke_test, passed) in self
            .planner
            .packet
            .exec
            .smoke_tests
            .iter()
            .zip(&self.smoke_tests_passed)
        {
            if smoke_test.program == case.program {
                passed
                    .get_or_try_init(|| self.smoke_test(smoke_test, case, observer))
                    .await?;
            }
        }
        Ok(())
    }

    async fn smoke_test(
        &self,
        smoke_test: &SmokeTest,
        case: &TestCase,
        observer: &ExecutionObserver<'_>,
    ) -> Result<(), RemoteError> {
        let spec = self
            .planner
            .test_spec(&smoke_test.case_like(case))
            .map_err(|error| RemoteError::Failed(error.to_string()))?;
        // The run must not mistake the start of the smoke test for the start of the test.
        let silent = ExecutionObserver {
            on_executing: &|| (),
            ..*observer
        };
        let output = self.run_main_step(case, &spec, false, &silent).await?;
        match smoke_test_failure(smoke_test, &output) {
            Some(why) => Err(RemoteError::Refused(format!(
                "{}: {why}",
                smoke_test.failure
            ))),
            None => Ok(()),
        }
    }

    /// Runs a test's action until the judge reaches a verdict.
    async fn run_and_judge(
        &self,
        case: &TestCase,
        spec: &ActionSpec,
        expected: Option<&[u8]>,
        observer: &ExecutionObserver<'_>,
    ) -> Result<JudgedRun, RemoteError> {
        let mut judging = OutputJudge::of_case(case, expected);
        // A further attempt must really run, or a cached pass would hide a failure.
        let mut may_be_cached = case.earlier_attempts == 0;
        let (mut output, judgement) = loop {
            let output = self
                .run_main_step(case, spec, may_be_cached, observer)
                .await?;
            may_be_cached = false;
            let judgement = judging.judge(&output, &RegexCache::default());
            // The wrapper always exits with code 0, so the cache also holds failures. A cached
            // result is accepted only if it is an expected pass; otherwise the test is executed.
            if output.cached
                && !judgement
                    .as_ref()
                    .is_some_and(|judgement| is_expected_pass(case, judgement))
            {
                judging = OutputJudge::of_case(case, expected);
                continue;
            }
            // Without a judgement, run the test again, as tests on predictable builds require.
            if let Some(judgement) = judgement {
                break (output, judgement);
            }
        };
        output.subtests = judging.subtests;
        // No option raises the wrapper's limit, but another machine may be able to judge the test.
        if judgement.is_too_long() {
            let limit = STREAM_LIMIT >> 20;
            return Err(RemoteError::Failed(format!(
                "the test printed more than {limit} MiB, which cannot be judged there"
            )));
        }
        let compiled = compiled("$TMPDIR");
        let cap = self.planner.packet.exec.output_cap;
        let evidence = EvidenceCollector {
            case,
            expected,
            root: &self.planner.root,
            compiled: Some(&compiled),
            client: None,
            cap,
            updates_expected: false,
        };
        Ok(evidence.complete(output, judgement))
    }

    /// Returns the output of the test's main command. As on a peer, a failed setup command is an
    /// executor error.
    async fn run_main_step(
        &self,
        case: &TestCase,
        spec: &ActionSpec,
        may_be_cached: bool,
        observer: &ExecutionObserver<'_>,
    ) -> Result<ProcessOutput, RemoteError> {
        let (step, output) = self.run_action(spec, may_be_cached, observer).await?;
        match &case.setup {
            Some(_) if step == 0 && output.cached => {
                Box::pin(self.run_main_step(case, spec, false, observer)).await
            }
            Some(setup) if step == 0 => Err(RemoteError::Failed(
                SetupError::from_output(setup, &output).to_string(),
            )),
            _ => Ok(output),
        }
    }

    /// Returns the index of the last step that ran, and its output with paths rewritten to this
    /// machine's.
    async fn run_action(
        &self,
        spec: &ActionSpec,
        may_be_cached: bool,
        observer: &ExecutionObserver<'_>,
    ) -> Result<(usize, ProcessOutput), RemoteError> {
        let ActionOutcome {
            report,
            streams: [stdout, stderr],
            cached,
        } = self.actions.run(spec, may_be_cached, observer).await?;
        if let Some(reason) = report.unsent {
            return Err(RemoteError::Unsent(untrusted_text(reason, LONG)));
        }
        let paths = self.planner.paths(&report);
        let exit = match report.exit {
            Ok(exit) => exit,
            Err(_) if cached => return Box::pin(self.run_action(spec, false, observer)).await,
            Err(reason) => {
                return Err(RemoteError::Unstarted(untrusted_text(
                    paths.rewrite_text(reason),
                    LONG,
                )));
            }
        };
        let mut output = ProcessOutput {
            exit,
            timed_out: report.timed_out,
            exceeded_memory_limit: report.exceeded_memory_limit,
            stdout,
            stderr,
            duration: report.duration,
            left_behind: report.left_behind,
            google_test: report.google_test,
            cached,
            ..ProcessOutput::default()
        };
        paths.rewrite(&mut output);
        Ok((report.step, output))
    }
}

fn is_expected_pass(case: &TestCase, judgement: &Judgement) -> bool {
    judgement.outcome == Outcome::Pass && case.expectation.allows(Outcome::Pass)
}
