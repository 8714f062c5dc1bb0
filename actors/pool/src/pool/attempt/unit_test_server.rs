//! Runs one of V8's unit tests in its program's [fork server](flotilla_messages::fork_server), and
//! decides whether to accept the result.
//!
//! Only an expected pass is accepted. After any other result, the test runs again in a new process,
//! where our output limits and stack traces apply, and whose command is the one that the report
//! prints.

use flotilla_messages::fork_server::ForkRequest;
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::warm::PersistentProcessError;
use flotilla_messages::{CapturedStream, Judgement, Outcome, TestCase};
use flotilla_os::process::{LaunchSpec, MemoryLimit, ProcessLimits, ProcessResult};

use super::RunningAttempt;
use super::process::until_judged;
use crate::executor::{JudgedResult, LeaseResult};
use crate::pool::persistent::SlotProcess;

/// The number of idle servers that a pool keeps, in addition to two per slot. Each variant needs
/// its own servers, V8 runs its unit tests in eight variants, and consecutive tests use different
/// variants.
const SPARE_SERVERS: usize = 16;

/// The result of running a test in a fork server.
enum ServerResult {
    Passed(JudgedRun),
    /// The server reported a failure, or timed out although it had answered before.
    Failed(JudgedRun),
    /// A new server did not answer its first request. The cause may be the server or the test.
    NeverAnswered,
    /// The attempt says nothing about the test or the server.
    Inconclusive,
}

impl RunningAttempt<'_> {
    /// Runs the test in a fork server if it is eligible, and in a new process unless it passes
    /// there.
    pub(super) fn run_in_server_or_cold(&mut self, case: TestCase) -> LeaseResult {
        let served = match ForkRequest::of(&case) {
            Some(request) if self.may_use_server(&case) => self.try_server(&case, &request),
            _ => return self.run_cold(case),
        };
        if let ServerResult::Passed(run) = served {
            return LeaseResult::Judged(Box::new(JudgedResult::new(case, run)));
        }
        if self.switch.is_raised() {
            return LeaseResult::Withdrawn;
        }
        let mut result = self.run_cold(case);
        if let LeaseResult::Judged(cold) = &mut result
            && cold.run.meets(&cold.case)
        {
            match served {
                ServerResult::Failed(run) => cold.run.persistent_attempt = Some(Box::new(run)),
                // The test works in a new process, so the server is at fault. Disable fork servers,
                // or later tests would probably wait for one in vain too.
                ServerResult::NeverAnswered => self.shared_state.unit_test_servers.kill_all(),
                ServerResult::Passed(_) | ServerResult::Inconclusive => {}
            }
        }
        result
    }

    /// Whether the test is likely to pass, and nothing needs it to have a process of its own.
    fn may_use_server(&self, case: &TestCase) -> bool {
        case.expectation.outcomes == [Outcome::Pass]
            && case.earlier_attempts == 0
            && case.process.is_none()
            && case.expected_file.is_none()
            && !self.isolated
            && self.settings().viewer.is_none()
            && self.shared_state.unit_test_servers.is_enabled()
    }

    fn try_server(&mut self, case: &TestCase, request: &ForkRequest<'_>) -> ServerResult {
        self.announce(case);
        let settings = self.settings();
        let root = settings.launcher.root();
        let argv = case.argv_with(&request.server_args, root, &settings.builtin, None);
        let env = case.env_at(root);
        let marker = settings.run.value(self.lease);
        let launch = LaunchSpec::plain(&argv, &env, &case.unset_env, &marker);
        let limits = ProcessLimits {
            memory: case.memory_limit.map(MemoryLimit::All),
            ..ProcessLimits::new(case.timeout, settings.exec.capture_cap)
        };

        let servers = &self.shared_state.unit_test_servers;
        let fits = |_, server: &SlotProcess| server.process.fits(launch, u32::MAX);
        let existing =
            servers.take_matching(fits, SPARE_SERVERS + 2 * self.shared_state.slot_count());
        let has_answered = existing.is_some();
        let slot = self.scratch_dir.slot();
        let run = |server: &mut SlotProcess| {
            let mut once = |limits| {
                let server = &mut server.process;
                let output =
                    self.process_slot
                        .run_unit_test(server, request.filter, limits, self.switch)?;
                Ok(ProcessResult {
                    output,
                    stopped: false,
                    suspended: None,
                })
            };
            until_judged(settings, self.regexes, case, None, limits, &mut once)
        };
        let (output, judgement) =
            match servers.with(slot, existing, &settings.launcher, launch, self.switch, run) {
                Some(Ok(Some(judged))) => judged,
                Some(Err(PersistentProcessError::TimedOut(mut output))) if has_answered => {
                    // The captured streams belong to the server, not the test, so discard them. The
                    // test's output is lost when the server is killed.
                    output.stdout = CapturedStream::default();
                    output.stderr = CapturedStream::default();
                    (
                        *output,
                        Judgement {
                            outcome: Outcome::Timeout,
                            why: Some("timed out".into()),
                        },
                    )
                }
                Some(Err(error)) => {
                    log::info!("at {}, the fork server {error}", case.name);
                    return if has_answered {
                        ServerResult::Inconclusive
                    } else {
                        ServerResult::NeverAnswered
                    };
                }
                None | Some(Ok(None)) => return ServerResult::Inconclusive,
            };
        if judgement.outcome == Outcome::Pass {
            return ServerResult::Passed(self.evidence(case).complete(output, judgement));
        }
        if output.exit.success() {
            return ServerResult::Inconclusive;
        }
        let mut run = self.evidence(case).complete(output, judgement);
        // The report shows this attempt with the command for a new process, so note that it ran in
        // the fork server.
        match &mut run.judgement.why {
            Some(why) => why.message += " (in the fork server)",
            None => run.judgement.why = Some("failed in the fork server".into()),
        }
        ServerResult::Failed(run)
    }
}
