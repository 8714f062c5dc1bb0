//! Runs a test in a [warm engine](flotilla_messages::warm), and decides whether to accept the
//! result.
//!
//! Earlier tests may have left state behind in the engine, so a warm result is only accepted if it
//! is a pass or a plain known failure. Every other test is rerun cold (in a new process), as is a
//! sample of the accepted ones. If the two runs disagree, the warm run is kept as evidence.

use std::io;
use std::path::Path;
use std::time::Duration;

use flotilla_judge::{OutputJudge, shows_cause};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::warm::{PersistentProcessError, describe_end, exit_problem};
use flotilla_messages::{
    CapturedStream, FailureReason, FileRecipe, Judgement, Outcome, ProcessOutput, TestCase,
    WarmRunSpec,
};
use flotilla_os::process::{
    LaunchSpec, MemoryLimit, PersistentProcess, ProcessLimits, ProcessResult,
};

use super::RunningAttempt;
use super::process::until_judged;
use crate::executor::{JudgedResult, LeaseResult};
use crate::pool::persistent::SlotProcess;

/// A test that exceeds this timeout in a warm engine is rerun cold. Using the test's full timeout
/// here would make a hang cost that time twice.
const LIMITS: ProcessLimits = ProcessLimits::new(Duration::from_secs(10), 64 << 10);
/// A warm timeout is treated as a hang if the cold run is at least this many times faster.
/// Otherwise the test may just be slow.
const HANG_FACTOR: u32 = 4;
/// The maximum number of tests listed in a report about an engine.
const MAX_LISTED: usize = 20;

/// Summarizes the tests that an engine has run, listing the most recent ones one per line.
fn describe_tests(tests: &[FileRecipe]) -> String {
    let mut files: Vec<&str> = tests.iter().filter_map(FileRecipe::test_file).collect();
    files.dedup();
    let last = &files[files.len().saturating_sub(MAX_LISTED)..];
    match files.len() {
        0 => "It had not finished any test.".into(),
        count => format!(
            "Files it had run: {count}, ending with\n  {}",
            last.join("\n  ")
        ),
    }
}

/// Returns why a run failed, without the paths and addresses that vary between processes.
fn cause(run: &JudgedRun) -> Option<String> {
    run.judgement.why.as_ref().map(FailureReason::cause)
}

/// The result of running a test in a warm engine.
enum WarmResult {
    /// The engine responded or timed out.
    Judged(JudgedRun),
    /// The test failed without an error message, which is not enough to confirm even a known
    /// failure.
    Unexplained(JudgedRun),
    /// The engine crashed or exited. An earlier test may be the cause, so this is not yet a result
    /// for this test.
    EngineFailed { run: JudgedRun, history: String },
}

impl RunningAttempt<'_> {
    /// Runs the test in a warm engine if it is eligible, and falls back to a cold run if that is
    /// inconclusive.
    pub(super) fn run_warm_or_cold(&mut self, case: TestCase) -> LeaseResult {
        let Some(warm) = self.warm_config(&case) else {
            return self.run_cold(case);
        };
        match self.try_warm(&case, warm) {
            None if self.switch.is_raised() => LeaseResult::Withdrawn,
            None => self.run_cold(case),
            Some(WarmResult::Judged(run)) if run.meets(&case) && !warm.checked => {
                LeaseResult::Judged(Box::new(JudgedResult::new(case, run)))
            }
            Some(WarmResult::Judged(run) | WarmResult::Unexplained(run)) => {
                self.compare_with_cold(case, run)
            }
            Some(WarmResult::EngineFailed { run, history }) => {
                self.diagnose_engine_failure(case, run, &history)
            }
        }
    }

    /// Reruns a test cold, and attaches its warm result as evidence if the two disagree.
    fn compare_with_cold(&mut self, case: TestCase, warm: JudgedRun) -> LeaseResult {
        let mut result = self.run_cold(case);
        let LeaseResult::Judged(cold) = &mut result else {
            return result;
        };
        let expectation = &cold.case.expectation;
        let warm_is_expected = expectation.allows(warm.judgement.outcome);
        let cold_is_expected = expectation.allows(cold.run.judgement.outcome);
        let is_only_slow =
            warm.output.timed_out && cold.run.output.duration * HANG_FACTOR > warm.output.duration;
        let is_same = warm.judgement.outcome == cold.run.judgement.outcome;
        if is_same || is_only_slow || (warm_is_expected && cold_is_expected) {
            return result;
        }
        let name = &cold.case.name;
        if warm_is_expected {
            self.distrust_engines(format!(
                "{name} gave the expected result only in a warm engine"
            ));
        } else if warm.judgement.outcome == Outcome::Pass {
            // The warm engine hid a known failure, so it may also hide new ones.
            self.distrust_engines(format!("{name} passed only in a warm engine"));
        }
        cold.run.persistent_attempt = Some(Box::new(warm));
        result
    }

    /// Reruns a test in a new process after a warm engine failed while running it. The engine is
    /// blamed unless the test fails in the same way again.
    fn diagnose_engine_failure(
        &mut self,
        case: TestCase,
        warm: JudgedRun,
        history: &str,
    ) -> LeaseResult {
        let mut result = self.run_cold(case.clone());
        if let LeaseResult::Judged(cold) = &mut result
            && cold.run.judgement.outcome == warm.judgement.outcome
            && cold.run.output.exit == warm.output.exit
            && cause(&cold.run) == cause(&warm)
        {
            if warm.judgement.outcome == Outcome::Crash {
                cold.run.persistent_attempt = Some(Box::new(warm));
            }
            return result;
        }
        let how = match (warm.judgement.outcome, &warm.judgement.why) {
            (Outcome::Crash, Some(why)) => format!("crashed ({why})"),
            _ => warm.output.exit.verb_phrase(),
        };
        self.distrust_engines(format!(
            "a warm engine {how} at {}, and that test alone does not explain it\n{history}\n{}",
            case.name,
            describe_end(&warm.output)
        ));
        match result {
            // The warning about the engine can only be delivered with a result, so fall back to the
            // warm run's result.
            LeaseResult::Withdrawn => LeaseResult::Judged(Box::new(JudgedResult::new(case, warm))),
            result => result,
        }
    }

    /// Shuts down the idle engines at the end of a run. The result only carries the warning about
    /// one that exits badly.
    pub(super) fn retire_engines(&mut self, case: TestCase) -> LeaseResult {
        while let Some(engine) = self.shared_state.warm_engines.take_idle() {
            self.retire(engine, &case);
        }
        let judgement = Judgement {
            outcome: Outcome::Pass,
            why: None,
        };
        let mut judged = JudgedResult::from_output(case, ProcessOutput::default(), judgement);
        self.attach_warm_warning(&mut judged);
        LeaseResult::Judged(Box::new(judged))
    }

    /// Attaches any pending warning about unreliable warm results to `judged`.
    pub(super) fn attach_warm_warning(&mut self, judged: &mut JudgedResult) {
        if let Some(warning) = self.warm_warning.take() {
            judged.run.output.diagnosis_mut().warm_doubt = Some(warning);
        }
    }

    /// Returns the test's warm configuration, if it may run warm on this machine.
    fn warm_config<'c>(&self, case: &'c TestCase) -> Option<&'c WarmRunSpec> {
        let expectation = &case.expectation;
        let may_kill_engine =
            expectation.allows(Outcome::Crash) || expectation.allows(Outcome::Timeout);
        let is_viewed = self.settings().viewer.is_some();
        if may_kill_engine || is_viewed || !self.shared_state.warm_engines.is_enabled() {
            return None;
        }
        case.warm.as_deref()
    }

    /// Runs a test in a warm engine. Returns `None` if the run reveals nothing about the test or
    /// the engine.
    fn try_warm(&mut self, case: &TestCase, warm: &WarmRunSpec) -> Option<WarmResult> {
        self.announce(case);
        let (output, judgement, exited_engine_history) = self.run_and_judge_warm(case, warm)?;
        let outcome = judgement.outcome;
        let lacks_cause =
            outcome == Outcome::Fail && !shows_cause(&case.judge, &output, self.regexes);
        let run = self.evidence(case).complete(output, judgement);
        if let Some(history) = exited_engine_history {
            return Some(WarmResult::EngineFailed { run, history });
        }
        if outcome == Outcome::Crash {
            let mut history = String::new();
            if let Some(engine) = self.shared_state.warm_engines.take(self.scratch_dir.slot()) {
                history = describe_tests(&engine.tests);
                self.retire(engine, case);
            }
            return Some(WarmResult::EngineFailed { run, history });
        }
        if !lacks_cause {
            return Some(WarmResult::Judged(run));
        }
        // After a failure with exit code 0, the rest of the test may still run in the engine and be
        // mistaken for the end of the next test, so retire the engine.
        if run.output.exit.success()
            && let Some(engine) = self.shared_state.warm_engines.take(self.scratch_dir.slot())
        {
            self.retire(engine, case);
        }
        Some(WarmResult::Unexplained(run))
    }

    /// Runs a test in the slot's engine, starting one if necessary, and judges it. If the engine
    /// exited, also returns a description of the tests that it had run.
    fn run_and_judge_warm(
        &mut self,
        case: &TestCase,
        warm: &WarmRunSpec,
    ) -> Option<(ProcessOutput, Judgement, Option<String>)> {
        let settings = self.settings();
        let root = settings.launcher.root();
        let file = self.scratch_dir.compiled_path();
        let argv = case.argv_with(&warm.args, root, &settings.builtin, Some(&file));
        let marker = settings.run.value(self.lease);
        let dir = case
            .process
            .as_ref()
            .and_then(|process| process.dir.as_ref());
        let dir = dir.map(|dir| dir.resolve(root));
        let launch = LaunchSpec {
            dir: dir.as_deref().map(Path::new),
            ..LaunchSpec::plain(&argv, &case.env, &case.unset_env, &marker)
        };
        let limits = ProcessLimits {
            timeout: case.timeout.min(LIMITS.timeout),
            memory: case.memory_limit.map(MemoryLimit::All),
            cap: settings.exec.capture_cap,
            ..LIMITS
        };
        let slot = self.scratch_dir.slot();
        let engines = &self.shared_state.warm_engines;
        let mut existing = engines.take(slot);
        if let Some(spent) =
            existing.take_if(|engine| !engine.process.fits(launch, warm.tests.get()))
        {
            self.retire(spent, case);
        }
        // Only a newly started engine needs the harness, which is the program that serves the
        // tests.
        let mut recipe = FileRecipe {
            parts: warm.recipe.parts.clone(),
            beside: warm.recipe.beside.clone(),
            harness: None,
        };
        if existing.is_none() {
            recipe.harness.clone_from(&warm.recipe.harness);
        }
        // If the file cannot be written, the cold run reports the error.
        if self.scratch_dir.put(&recipe, root).is_err() {
            self.retire(existing?, case);
            return None;
        }
        let mut earlier = Vec::new();
        let run = |engine: &mut SlotProcess| {
            let mut once = |limits| {
                let output =
                    self.process_slot
                        .run_warm(&mut engine.process, &file, limits, self.switch)?;
                if engine.report.is_empty()
                    && flotilla_judge::has_sanitizer_report(&output.stderr.text())
                {
                    engine.report.clone_from(&output.stderr.bytes);
                }
                Ok(ProcessResult {
                    output,
                    stopped: false,
                    suspended: None,
                })
            };
            let judged: Result<_, PersistentProcessError> =
                until_judged(settings, self.regexes, case, None, limits, &mut once);
            match judged {
                Ok(_) => engine.tests.push(recipe),
                Err(_) => earlier = std::mem::take(&mut engine.tests),
            }
            judged
        };
        let error =
            match engines.with(slot, existing, &settings.launcher, launch, self.switch, run)? {
                Ok(judged) => return judged.map(|(output, judgement)| (output, judgement, None)),
                Err(error) => error,
            };
        let event = format!("at {}, a warm engine {error}", case.name);
        if error.breaks_protocol() {
            self.distrust_engines(event);
            return None;
        }
        log::info!("{event}");
        let history = describe_tests(&earlier);
        self.verify_earlier_tests(earlier, launch, case);
        let (mut output, history) = match error {
            PersistentProcessError::Ended(output) => (*output, Some(history)),
            PersistentProcessError::TimedOut(output) => (*output, None),
            _ => return None,
        };
        if let Some(client) = &settings.client {
            client.rewrite(&mut output);
        }
        let judgement = OutputJudge::new(&case.judge, None).judge(&output, self.regexes)?;
        Some((output, judgement, history))
    }

    /// Replays the tests of an engine that was lost while running `case`. That engine never [exited
    /// cleanly](Self::retire), so their results are still unverified.
    fn verify_earlier_tests(
        &mut self,
        tests: Vec<FileRecipe>,
        launch: LaunchSpec<'_>,
        case: &TestCase,
    ) {
        if self.switch.is_raised() {
            return;
        }
        match self.replay_tests(&tests, launch) {
            Ok(Some(process)) => self.retire(
                SlotProcess {
                    tests,
                    ..SlotProcess::new(process)
                },
                case,
            ),
            Ok(None) | Err(PersistentProcessError::Stopped) => {}
            Err(error) => self.distrust_engines(format!(
                "while replaying the tests before {}, a warm engine {error}\n{}",
                case.name,
                describe_tests(&tests)
            )),
        }
    }

    /// Replays `tests` in a new engine and returns it, or `None` if there are no tests.
    fn replay_tests(
        &mut self,
        tests: &[FileRecipe],
        launch: LaunchSpec<'_>,
    ) -> Result<Option<PersistentProcess>, PersistentProcessError> {
        let launcher = &self.settings().launcher;
        let mut engine = None;
        for recipe in tests {
            let file = self.scratch_dir.put(recipe, launcher.root());
            let file = file.map_err(io::Error::other)?;
            // Start the engine only after writing the first recipe, which contains the engine's
            // startup program.
            let engine = match &mut engine {
                Some(engine) => engine,
                None => engine.insert(PersistentProcess::start(launcher, launch, self.switch)?),
            };
            self.process_slot
                .run_warm(engine, &file, LIMITS, self.switch)?;
        }
        Ok(engine)
    }

    /// Lets a warm engine exit cleanly and checks the result. Leaks and some kinds of corruption
    /// only show up at exit, where they would have crashed a cold run of the responsible test.
    /// `case` is any test of the suite.
    fn retire(&mut self, engine: SlotProcess, case: &TestCase) {
        let Some(mut output) = self
            .process_slot
            .retire(engine.process, LIMITS, self.switch)
        else {
            if !self.switch.is_raised() {
                self.distrust_engines(
                    "a warm engine did not exit when its input was closed".into(),
                );
            }
            return;
        };
        output.stderr = CapturedStream::whole([engine.report, output.stderr.bytes].concat());
        let judgement = flotilla_judge::judge(&case.judge, &output, None);
        let printed = describe_end(&output);
        let problem = if judgement.outcome == Outcome::Crash {
            let run = self.evidence(case).complete(output, judgement);
            format!("crashed on exit: {}", run.judgement.why.unwrap_or_default())
        } else if let Some(problem) = exit_problem(&output) {
            problem
        } else {
            return;
        };
        let history = describe_tests(&engine.tests);
        self.distrust_engines(format!("a warm engine {problem}\n{history}\n{printed}"));
    }

    /// Records why earlier warm results are unreliable. All remaining tests run cold, so that each
    /// failure is attributable to its test.
    fn distrust_engines(&mut self, why: String) {
        *self.warm_warning = Some(self.for_client(why));
        self.shared_state.warm_engines.kill_all();
    }
}
