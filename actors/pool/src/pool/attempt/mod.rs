//! Runs one lease, from its case to its result.

mod diagnosis;
mod fork;
mod process;
mod unit_test_server;
mod warm;

use std::time::Duration;

use flotilla_judge::{RegexCache, prefix_error};
use flotilla_messages::subtests::is_fix;
use flotilla_messages::{Outcome, SetupCommand, TestCase, TestService};
use flotilla_os::process::{
    LaunchSpec, ProcessLimits, ProcessResult, ProcessSlot, SerialLock, StopSwitch,
};

use self::fork::ForkedTest;
use super::evidence::{EvidenceCollector, expected_output};
use super::permits::DaemonPermits;
use super::prerequisites::{PrerequisiteFailure, SetupError, SetupErrorCause};
use super::scratch_dir::ScratchDir;
use super::services;
use super::settings::PoolSettings;
use super::shared_state::SharedPoolState;
use crate::executor::{ExecutorEventKind, LeaseId, LeaseResult, UnjudgedFailure};

/// The grace period between SIGTERM and SIGKILL for a setup command that times out.
const SETUP_GRACE: Duration = Duration::from_secs(2);
/// The maximum bytes captured per stream from a setup command or smoke test.
const SETUP_OUTPUT_CAP: usize = 64 << 10;
/// The maximum size in bytes of the subtest results sent to a client. Results of this size fit in
/// one frame together with both output streams.
const MAX_SENT_SUBTEST_BYTES: usize = 3 << 19;

/// One attempt at a test, running on its slot's thread.
pub(super) struct RunningAttempt<'a> {
    pub(super) shared_state: &'a SharedPoolState,
    pub(super) lease: LeaseId,
    /// Whether the test's processes run in a private network namespace.
    pub(super) isolated: bool,
    pub(super) switch: &'a StopSwitch,
    pub(super) process_slot: &'a mut ProcessSlot,
    pub(super) scratch_dir: &'a mut ScratchDir,
    pub(super) regexes: &'a RegexCache,
    /// Receives the lock of a serial test, which must outlive the attempt and the test's orphans.
    pub(super) serial_lock: &'a mut Option<SerialLock>,
    /// Called once, just before the test's first process starts.
    pub(super) on_start: Option<&'a mut dyn FnMut(&TestCase)>,
    /// Receives the attempt's events other than its start and its result.
    pub(super) report: &'a dyn Fn(ExecutorEventKind),
    /// Why earlier warm results are unreliable, if they are. Attached to the slot's next result.
    pub(super) warm_warning: &'a mut Option<String>,
}

impl<'a> RunningAttempt<'a> {
    /// Runs the test and judges it.
    pub(super) fn run(mut self, case: TestCase) -> LeaseResult {
        if case.retires_engines {
            return self.retire_engines(case);
        }
        let settings = self.settings();

        // Tests from other runs on this machine may conflict with this one. The daemon coordinates
        // HEAVY tests and groups, and the lock keeps serial tests apart even without a daemon.
        let permits = settings.permits.as_ref();
        let claim = permits.and_then(|permits| permits.claim(&case, self.isolated));
        while let Some(claim) = &claim
            && !claim.wait(DaemonPermits::POLL_INTERVAL)
        {
            if self.switch.is_raised() {
                return LeaseResult::Withdrawn;
            }
        }
        if case.serial && !self.isolated {
            let Some(lock) = SerialLock::acquire(self.switch) else {
                return LeaseResult::Withdrawn;
            };
            *self.serial_lock = Some(lock);
        }

        if case.preparing_commands().next().is_some() {
            (self.report)(ExecutorEventKind::Preparing(self.lease));
        }
        if let Some(command) = &case.setup {
            let commands = &self.shared_state.setup_commands;
            // A withdrawal must not kill the command, whose next run could mistake half-written
            // files for finished ones.
            let result = self.shared_state.defer_withdrawal(self.lease, || {
                commands.get_or_run(command, || self.run_setup_command(command))
            });
            match result {
                Some(Ok(())) => {}
                None => return LeaseResult::Withdrawn,
                Some(Err(error)) if error.cause == SetupErrorCause::Unsent => {
                    return LeaseResult::Unsent { reason: error.why };
                }
                Some(Err(error)) if error.cause == SetupErrorCause::Shortage => {
                    return self.executor_error(error.to_string());
                }
                // Another machine may have what the command needs.
                Some(Err(error)) => return self.cannot_run(case, error.to_string(), true),
            }
        }
        let service_lease = case.service.is_some().then_some(services::LEASE);
        let result = match case.service.clone() {
            Some(service) => self.run_with_service(case, &service),
            None => self.run_prepared(case),
        };
        if let Some(reason) = settings
            .unsent_reason(self.lease)
            .or_else(|| settings.unsent_reason(service_lease?))
        {
            return LeaseResult::Unsent { reason };
        }
        if settings.client.is_some() && subtests_exceed_frame(&result) {
            return self
                .executor_error("the results of its subtests are too large to be sent".into());
        }
        result
    }

    /// Runs a test that needs a service. The result is only accepted if the service is still alive
    /// afterwards.
    fn run_with_service(&mut self, case: TestCase, service: &TestService) -> LeaseResult {
        let services = &self.shared_state.services;
        // Later tests need the service, even if this one moves to another machine meanwhile.
        let started = self.shared_state.defer_withdrawal(self.lease, || {
            services.ensure_started(service, self.settings(), self.switch)
        });
        let access = match started {
            Some(Ok(access)) => access,
            Some(Err(error)) => return self.executor_error(error.to_string()),
            None => return LeaseResult::Withdrawn,
        };
        let mut result = self.run_prepared(access.fill_case(&case));
        if let LeaseResult::Judged(judged) = &mut result {
            if let Err(error) = services.check_or_stop(service) {
                return self.executor_error(error.to_string());
            }
            // Restore the original case, or the port numbers would make it look like a different
            // test in each run.
            judged.case = case;
        }
        result
    }

    /// Runs a test whose prerequisites are met, followed by a baseline check if one is due.
    fn run_prepared(&mut self, case: TestCase) -> LeaseResult {
        let mut result = if case.has_fork_server {
            self.run_in_server_or_cold(case)
        } else {
            self.run_warm_or_cold(case)
        };
        if let LeaseResult::Judged(judged) = &mut result {
            self.attach_warm_warning(judged);
            if judged.run.judgement.outcome == Outcome::Pass {
                self.try_baseline(&judged.case);
            }
        }
        result
    }

    /// Runs the test in a process of its own, which may be a fork.
    fn run_cold(&mut self, case: TestCase) -> LeaseResult {
        let shared_state = self.shared_state;
        let settings = self.settings();
        let root = settings.launcher.root();

        // A test whose expected file is missing still runs, so that the report can show its output.
        let (expected, unreadable) =
            match expected_output(&case, root, settings.exec.writes_expected) {
                Ok(expected) => (expected, None),
                Err(error) if error.is_shortage() => return self.executor_error(error.to_string()),
                Err(error) => (None, Some(self.for_client(error.to_string()))),
            };
        let server_key = self.choose_engine_server(&case);
        let process = match self.prepare(&case) {
            Ok(process) => process,
            Err(error) => {
                let reason = format!("cannot assemble the test: {error}");
                if error.is_machines_fault() {
                    return self.executor_error(reason);
                }
                return self.cannot_run(case, reason, false);
            }
        };

        let limits = self.limits(&process, &case);
        self.announce(&case);
        let collector = self.collector(&process);
        let mut launch = process.as_launch();
        if settings.exec.stacks > 0 && !case.expectation.allows(Outcome::Timeout) {
            launch.inspector = Some(&collector);
        }
        let test = ForkedTest {
            case: &case,
            expected: expected.as_deref(),
            launch,
            limits,
        };
        let forked = server_key.and_then(|key| self.fork_engine(key, test).transpose());
        let ran = forked.unwrap_or_else(|| {
            self.run_process(&case, test.expected, Some(&process), launch, limits)
        });
        let (mut output, mut judgement) = match process::checked(&process, ran) {
            Ok(Some(ran)) => ran,
            Ok(None) => return LeaseResult::Withdrawn,
            Err(error) if error.is_shortage() => return self.executor_error(error.to_string()),
            Err(error) => {
                return self.cannot_run(case, error.to_string(), error.is_machines_fault(root));
            }
        };
        // The smoke test would fail for the same reason, and take this machine out of the run.
        if let Some(reason) = settings.unsent_reason(self.lease) {
            return LeaseResult::Unsent { reason };
        }
        shared_state.oom_kills.explain(&output, &mut judgement);

        let evidence = EvidenceCollector {
            expected: expected.as_deref(),
            compiled: process.compiled.as_deref(),
            ..self.evidence(&case)
        };
        if let Err(unconfirmed) = self.confirm_engine(&case, process.as_launch(), limits) {
            if let PrerequisiteFailure::Failed(reason, _guard) = unconfirmed {
                self.reject_engine(reason, &evidence, output, judgement);
            }
            return LeaseResult::Withdrawn;
        }
        if let Some(reason) = prefix_error(&case, &output) {
            return self.executor_error(reason);
        }
        if !is_fix(judgement.outcome, output.subtests.as_deref())
            && !case.expectation.allows(judgement.outcome)
        {
            self.explain_failure(
                &evidence,
                &mut output,
                &judgement,
                collector.hang_stacks.take(),
            );
        }
        let run = evidence.complete(output, judgement);
        LeaseResult::from_run(case, run, unreadable)
    }

    /// Kills this lease's orphaned processes.
    fn end_orphans(&self) {
        if let Some(orphans) = &self.settings().orphans {
            orphans.kill_after_test(self.lease, &|other| other == self.lease);
        }
    }

    /// Runs a setup command. Returns `None` if it was stopped.
    fn run_setup_command(&mut self, command: &SetupCommand) -> Option<Result<(), SetupError>> {
        let settings = self.settings();
        let argv = command.argv(settings.launcher.root(), &settings.builtin);
        let marker = settings.run.value(self.lease);
        let env = command.env_at(settings.launcher.root());
        let launch = LaunchSpec::plain(&argv, &env, &command.unset_env, &marker);
        let limits = ProcessLimits {
            grace: Some(SETUP_GRACE),
            ..ProcessLimits::new(command.timeout, SETUP_OUTPUT_CAP)
        };
        let ended = self
            .process_slot
            .run(&settings.launcher, launch, limits, self.switch);
        // The test shares this lease, so it would be blamed for the command's leftover processes.
        self.end_orphans();
        if let Some(unsent) = &settings.unsent
            && let Some(reason) = unsent.reason(&marker).or_else(|| unsent.setup_reason())
        {
            let mut error = SetupError::new(command, reason);
            error.cause = SetupErrorCause::Unsent;
            return Some(Err(error));
        }
        let error = match ended {
            Ok(ProcessResult { stopped: true, .. }) => return None,
            Ok(ProcessResult { output, .. }) if output.exit.success() && !output.timed_out => {
                return Some(Ok(()));
            }
            Ok(ProcessResult {
                suspended: Some(why),
                ..
            }) => SetupError::new(command, why),
            Ok(ProcessResult { output, .. }) => SetupError::from_output(command, &output),
            Err(error) => SetupError::from_process(command, &error),
        };
        Some(Err(error))
    }

    /// Returns the result of a test that cannot run. If the test came from a client and
    /// `may_run_elsewhere` is set (for example, because this machine lacks a program), this is an
    /// executor error, so that the client tries another machine.
    fn cannot_run(&self, case: TestCase, reason: String, may_run_elsewhere: bool) -> LeaseResult {
        if may_run_elsewhere && self.settings().client.is_some() {
            return self.executor_error(reason);
        }
        LeaseResult::Failed(Box::new(UnjudgedFailure::new(
            case,
            self.for_client(reason),
        )))
    }

    /// Returns an executor error: a problem with this machine prevents the test from running, so
    /// there is no verdict.
    fn executor_error(&self, reason: String) -> LeaseResult {
        LeaseResult::ExecutorError {
            reason: self.for_client(reason),
        }
    }

    /// Rewrites this machine's paths in `text`, since a client must not see them.
    fn for_client(&self, text: String) -> String {
        match &self.settings().client {
            Some(client) => client.rewrite_text(text),
            None => text,
        }
    }

    /// Returns the evidence for a test with no expected file and no generated file.
    fn evidence<'c>(&self, case: &'c TestCase) -> EvidenceCollector<'c>
    where
        'a: 'c,
    {
        let settings = self.settings();
        EvidenceCollector {
            case,
            expected: None,
            root: settings.launcher.root(),
            compiled: None,
            client: settings.client.as_ref(),
            cap: settings.exec.output_cap,
            updates_expected: settings.exec.writes_expected,
        }
    }

    fn announce(&mut self, case: &TestCase) {
        if let Some(on_start) = self.on_start.take() {
            on_start(case);
        }
    }

    fn settings(&self) -> &'a PoolSettings {
        &self.shared_state.pool_settings
    }
}

/// Whether a result's subtests are too large to fit in a frame to the client.
fn subtests_exceed_frame(result: &LeaseResult) -> bool {
    let LeaseResult::Judged(judged) = result else {
        return false;
    };
    let subtests = judged.run.output.subtests.as_ref();
    subtests.is_some_and(|subtests| subtests.size() > MAX_SENT_SUBTEST_BYTES)
}
