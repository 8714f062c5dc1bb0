//! Spawns one process for a test and judges its output.

use std::cell::Cell;
use std::time::Duration;

use flotilla_judge::{OutputJudge, RegexCache};
use flotilla_messages::{Judgement, Outcome, ProcessOutput, TestCase};
use flotilla_os::process::preparation::PrepareStep;
use flotilla_os::process::{LaunchSpec, ProcessError, ProcessLimits, ProcessResult};

use super::RunningAttempt;
use super::fork::ForkedTest;
use crate::pool::launch::{LaunchContext, TestLaunch};
use crate::pool::scratch_dir::ScratchError;
use crate::pool::settings::PoolSettings;
use crate::pool::stacks::StackCollector;

/// An output with its judgement; `None` if the test was stopped.
pub(super) type JudgedOutput = Option<(ProcessOutput, Judgement)>;

impl<'a> RunningAttempt<'a> {
    /// Prepares a process for a test.
    pub(super) fn prepare(&mut self, case: &TestCase) -> Result<TestLaunch<'a>, ScratchError> {
        let settings = self.settings();
        let launch_context = LaunchContext {
            launcher: &settings.launcher,
            builtin: &settings.builtin,
            lease: self.lease,
            marker: settings.run.value(self.lease),
            orphans: settings.orphans.as_ref(),
            steps: Vec::from_iter(self.isolated.then_some(PrepareStep::OwnNetwork)),
        };
        TestLaunch::of_case(launch_context, case, self.scratch_dir)
    }

    pub(super) fn limits(&self, process: &TestLaunch<'_>, case: &TestCase) -> ProcessLimits {
        let cap = self.settings().exec.capture_cap;
        process.limits(case.timeout, case.term_grace, case.memory_limit, cap)
    }

    /// Returns the stack collector for a process.
    pub(super) fn collector<'l>(&self, process: &'l TestLaunch<'a>) -> StackCollector<'l> {
        StackCollector {
            budget: &self.shared_state.stack_budget,
            launcher: &self.settings().launcher,
            is_for_client: self.settings().client.is_some(),
            launch: process.as_launch(),
            switch: self.switch,
            hang_stacks: Cell::default(),
        }
    }

    /// Runs a command until the judge reaches a verdict. Uses the built-in shell's fork server if
    /// possible, and a new process otherwise. `process` is what `launch` comes from, except for a smoke test.
    pub(super) fn run_process(
        &mut self,
        case: &TestCase,
        expected: Option<&[u8]>,
        process: Option<&TestLaunch<'_>>,
        launch: LaunchSpec<'_>,
        limits: ProcessLimits,
    ) -> Result<JudgedOutput, ProcessError> {
        let settings = self.settings();
        let regexes = self.regexes;
        let test = ForkedTest {
            case,
            expected,
            launch,
            limits,
        };
        if let Some(ran) = self.fork_builtin(test) {
            return Ok(ran);
        }
        if self.switch.is_raised() {
            return Ok(None);
        }
        until_judged(settings, regexes, case, expected, limits, &mut |limits| {
            let mut spawn = |launch: LaunchSpec<'_>| {
                self.process_slot
                    .run(&settings.launcher, launch, limits, self.switch)
            };
            match process {
                Some(process) => process.run(launch, spawn),
                None => spawn(launch),
            }
        })
    }
}

/// Turns a process's result into an error if it reflects a launch problem rather than the test.
pub(super) fn checked(
    process: &TestLaunch<'_>,
    ran: Result<JudgedOutput, ProcessError>,
) -> Result<JudgedOutput, ProcessError> {
    if let Ok(Some((output, _))) = &ran {
        process.check(output)?;
    }
    ran
}

/// Calls `once` until the judge reaches a verdict (tests on predictable builds run several times).
/// All runs share one timeout. Returns the last output, with the total duration of
/// all runs.
pub(super) fn until_judged<E>(
    pool_settings: &PoolSettings,
    regexes: &RegexCache,
    case: &TestCase,
    expected: Option<&[u8]>,
    limits: ProcessLimits,
    once: &mut impl FnMut(ProcessLimits) -> Result<ProcessResult, E>,
) -> Result<JudgedOutput, E> {
    let mut judging = OutputJudge::of_case(case, expected);
    let mut spent = Duration::ZERO;
    let mut started = None;
    loop {
        let limits = ProcessLimits {
            timeout: limits.timeout.saturating_sub(spent),
            ..limits
        };
        let ProcessResult {
            mut output,
            stopped,
            suspended,
        } = once(limits)?;
        if stopped {
            return Ok(None);
        }
        if let Some(client) = &pool_settings.client {
            client.rewrite(&mut output);
        }
        spent += output.duration;
        output.duration = spent;
        started = started.or(output.started);
        output.started = started;
        let suspended = suspended.map(|why| Judgement {
            outcome: Outcome::Fail,
            why: Some(why.into()),
        });
        if let Some(judgement) = suspended.or_else(|| judging.judge(&output, regexes)) {
            output.subtests = judging.subtests;
            return Ok(Some((output, judgement)));
        }
    }
}
