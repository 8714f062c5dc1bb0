//! Follow-up runs once a test's outcome is known: smoke-testing its engine, comparing with the
//! baseline, and collecting stacks in a debugger. They have the same conditions as the first run.

use std::error::Error;

use flotilla_judge::has_native_stack;
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::{
    BaselineComparison, CrashRule, Judgement, Outcome, ProcessExit, ProcessOutput, StackTraces,
    StreamSetup, TestCase,
};
use flotilla_os::process::{LaunchSpec, ProcessLimits, ProcessSlot};

use super::process::{checked, until_judged};
use super::{RunningAttempt, SETUP_OUTPUT_CAP};
use crate::executor::{ExecutorEventKind, LeaseResult, SmokeTestFailure};
use crate::pool::baseline::{self, AttemptRerunner};
use crate::pool::evidence::{EvidenceCollector, expected_output};
use crate::pool::launch::TestLaunch;
use crate::pool::prerequisites::PrerequisiteFailure;
use crate::pool::scratch_dir::ScratchError;

/// The signals that indicate a crash. Other signals come from outside the process, so a stack trace
/// would not help.
const CRASH_SIGNALS: [&str; 7] = [
    "SIGSEGV", "SIGBUS", "SIGILL", "SIGFPE", "SIGTRAP", "SIGABRT", "SIGSYS",
];

impl<'a> RunningAttempt<'a> {
    /// Runs any pending smoke tests of the test's engine, using the test's `launch` and `limits`.
    /// Fails if one does: the test's outcome is then meaningless, and the run stops.
    pub(super) fn confirm_engine(
        &mut self,
        case: &TestCase,
        launch: LaunchSpec<'_>,
        limits: ProcessLimits,
    ) -> Result<(), PrerequisiteFailure<'a>> {
        let smoke_tests = &self.shared_state.smoke_tests;
        smoke_tests.ensure_passed(case, |smoke_test: &TestCase| {
            let ran = self.run_smoke_test(smoke_test, launch, limits);
            ran.map_err(|error| self.for_client(error.to_string()).into())
        })
    }

    /// Stops the run after a failed smoke test. The other arguments describe the test that preceded it.
    pub(super) fn reject_engine(
        &mut self,
        reason: String,
        evidence: &EvidenceCollector<'_>,
        mut output: ProcessOutput,
        judgement: Judgement,
    ) {
        let case = evidence.case;
        let mut crash = None;
        if judgement.outcome == Outcome::Crash || can_debug(case, &output) {
            output.diagnosis_mut().stacks = self.debug(case, &output);
            crash = Some(LeaseResult::from_run(
                case.clone(),
                evidence.complete(output, judgement),
                None,
            ));
        }
        (self.settings().smoke_test_failed)(SmokeTestFailure { reason, crash });
    }

    fn run_smoke_test(
        &mut self,
        smoke_test: &TestCase,
        launch: LaunchSpec<'_>,
        limits: ProcessLimits,
    ) -> Result<Option<ProcessOutput>, Box<dyn Error>> {
        let settings = self.settings();
        let root = settings.launcher.root();
        let compiled = self.scratch_dir.compile(smoke_test, root)?;
        let argv = smoke_test.argv(root, &settings.builtin, compiled.as_deref());
        let launch = LaunchSpec {
            argv: &argv,
            ..launch
        };
        let limits = ProcessLimits {
            timeout: smoke_test.timeout,
            memory: None,
            cap: SETUP_OUTPUT_CAP,
            ..limits
        };
        // With --no-capture, a smoke test's error would appear to come from the test.
        self.process_slot.set_viewed(false);
        let ran = self.run_process(smoke_test, None, None, launch, limits);
        self.process_slot.set_viewed(true);
        Ok(ran?.map(|(output, _)| output))
    }

    /// With `--baseline-ok`, runs a passing test on the baseline too, until the baseline has passed
    /// a test or the budget for these checks is used up.
    pub(super) fn try_baseline(&mut self, case: &TestCase) {
        let settings = self.settings();
        let budget = &self.shared_state.baseline_budget;
        if let Some(baseline) = &settings.exec.baseline
            && let Some(baseline_check) =
                baseline::try_on(baseline, budget, settings.launcher.root(), case, self)
        {
            (self.report)(ExecutorEventKind::BaselineTried(baseline_check));
        }
    }

    /// Adds the baseline comparison and stack traces to the output of an unexpected failure.
    /// `stacks` holds the traces already captured if the test hung.
    pub(super) fn explain_failure(
        &mut self,
        evidence: &EvidenceCollector<'_>,
        output: &mut ProcessOutput,
        judgement: &Judgement,
        mut stacks: Option<StackTraces>,
    ) {
        let case = evidence.case;
        let mut can_be_tolerated = false;
        if let Some(baseline) = &self.settings().exec.baseline {
            let mut run = evidence.complete(output.clone(), judgement.clone());
            let comparison = baseline::compare(baseline, evidence.root, case, &mut run, self);
            output.diagnosis_mut().baseline = comparison;
            stacks = stacks.or_else(|| run.output.stacks().cloned());
            can_be_tolerated = baseline.tolerates_failures
                && comparison == Some(BaselineComparison::AlreadyFailing);
        }
        // Don't spend the stack budget on a failure that will be tolerated; new failures need it.
        if stacks.is_none()
            && !can_be_tolerated
            && flotilla_judge::is_unintended_signal(&case.judge, judgement.outcome)
            && can_debug(case, output)
            && self.shared_state.stack_budget.claim()
        {
            stacks = self.debug_crash(case, output);
        }
        output.diagnosis_mut().stacks = stacks.map(|stacks| StackTraces {
            text: self.for_client(stacks.text),
            ..stacks
        });
    }

    /// Reruns a crashed test in a debugger.
    fn debug_crash(&mut self, case: &TestCase, crash: &ProcessOutput) -> Option<StackTraces> {
        self.rerun_in_debugger(case, crash.exit)
            .inspect_err(|error| log::warn!("no stacks: {error}"))
            .ok()
    }

    fn rerun_in_debugger(
        &mut self,
        case: &TestCase,
        exit: ProcessExit,
    ) -> Result<StackTraces, ScratchError> {
        let process = self.prepare_again(case)?;
        let script = self.scratch_dir.slot_file("debugger")?;
        Ok(self
            .collector(&process)
            .rerun_crash(exit, case.memory_limit, &script))
    }

    /// Prepares another process for the test, first cleaning up what the previous one left behind,
    /// such as files and bound ports.
    fn prepare_again(&mut self, case: &TestCase) -> Result<TestLaunch<'a>, ScratchError> {
        self.scratch_dir.clear_test_dirs();
        self.scratch_dir.dir_for_test()?;
        self.end_orphans();
        self.prepare(case)
    }
}

impl AttemptRerunner for RunningAttempt<'_> {
    fn run(&mut self, case: &TestCase) -> Result<Option<JudgedRun>, Box<dyn Error>> {
        if self.switch.is_raised() {
            return Ok(None);
        }
        let settings = self.settings();
        let expected = expected_output(
            case,
            settings.launcher.root(),
            settings.exec.writes_expected,
        )?;
        let expected = expected.as_deref();
        let process = self.prepare_again(case)?;
        let mut process_slot = ProcessSlot::new()?.unviewed();
        let ran = until_judged(
            settings,
            self.regexes,
            case,
            expected,
            self.limits(&process, case),
            &mut |limits| {
                process.run(process.as_launch(), |launch| {
                    process_slot.run(&settings.launcher, launch, limits, self.switch)
                })
            },
        );
        let evidence = EvidenceCollector {
            expected,
            compiled: process.compiled.as_deref(),
            ..self.evidence(case)
        };
        let ran = checked(&process, ran)?;
        Ok(ran.map(|(output, judgement)| evidence.complete(output, judgement)))
    }

    fn debug(&mut self, case: &TestCase, crash: &ProcessOutput) -> Option<StackTraces> {
        // These stacks affect the verdict, so they bypass the budget: the verdict must not depend
        // on how many other tests crashed earlier.
        if self.settings().exec.stacks == 0 || !can_debug(case, crash) {
            return None;
        }
        self.debug_crash(case, crash)
    }
}

/// Whether the output shows a crash for which a debugger could add information.
fn can_debug(case: &TestCase, output: &ProcessOutput) -> bool {
    let signal = output.exit.signal_name().unwrap_or_default();
    // The debugger cannot provide a terminal to a test that needs one.
    let process = case.process.as_ref();
    let needs_terminal = process.is_some_and(|process| process.streams == StreamSetup::Terminal);
    let has_child_crashed =
        case.judge.crash_rule() != CrashRule::V8 && output.exit.crash_signal_of_child().is_some();
    (CRASH_SIGNALS.contains(&signal) || has_child_crashed)
        && !output.timed_out
        && !needs_terminal
        && !has_native_stack(output)
}
