//! Runs the tests of a plan by connecting it to the actors, the other machines, the reporters and
//! the history.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use crate::drive::{RunOptions, StopSource, drive};
use flotilla_messages::{ExecSettings, ForkPolicy, OutputViewer, RunEnd, RunHeader, StopReason};
use flotilla_os::process::preparation::check_isolation;
use flotilla_os::terminal::KeyboardMode;
use flotilla_plan::helper_commands::{reaper_command, shell_command};
use flotilla_plan::history::RunHistory;
use flotilla_plan::plan::{HeaderParts, TestPlan, header, keeps_order};
use flotilla_plan::request::{
    CrossCheckSetting, CutOffPolicy, DEFAULT_MAX_FAILURES, EngineChangePolicy, FlakyResultPolicy,
    OutputOptions, RunPolicy, RunRequest,
};
use flotilla_plan::slots::local_slots;
use flotilla_plan::tree::engines::fixed_engines;
use flotilla_plan::tree::{environment, omitted};
use flotilla_report::{Console, OutputForwarder, ReporterContext, random_order};
use flotilla_scheduler::aggregator::FlakyPolicy;
use flotilla_scheduler::changes::EngineWatchOptions;
use flotilla_scheduler::{CrossCheckPolicy, RerunPolicy};
use flotilla_suites::Conventions;

use super::context::RunContext;
use super::info::planned_run_info;
use super::record::{EarlyStop, FinishedRun, RunError, print_error};
use super::reporting::{ReporterInputs, VerdictCollector, outputs_for_tree, report_context};
use crate::distributed::{AvailablePeers, PeerSearchSetup};
use crate::machines::PeerSearchContext;
use crate::outputs::{FinalEventStage, keys, print_crash};

/// The default number of failed tests above which none is rerun, as in V8.
const DEFAULT_RERUN_FAILURES_MAX: u64 = 100;
/// The default number of crashes and hangs whose stacks are shown.
const DEFAULT_STACKS: u32 = 5;

/// A run that is about to start.
pub(super) struct PreparedRun<'a> {
    pub request: &'a RunRequest,
    pub context: &'a RunContext,
    pub plan: TestPlan,
    /// When planning started.
    pub begun: Instant,
}

/// Where a run's tests can execute.
struct Executors {
    /// The number of tests that run concurrently on this machine.
    slots: usize,
    network: AvailablePeers,
}

impl PreparedRun<'_> {
    /// Runs the tests, on this machine and on others, and writes all reports.
    ///
    /// # Errors
    /// Returns the signal or error that stopped the run before its reporters were created.
    pub(super) async fn run(mut self) -> Result<FinishedRun, EarlyStop> {
        let Self {
            request, context, ..
        } = self;
        let program = request.environment.program.path()?;
        let signals = context.signals()?;
        let outputs = outputs_for_tree(request, &self.plan.build_matrix);
        let header = self.begin();
        let mut executors = tokio::select! {
            biased;
            reason = context.wait_for_signal() => return Err(EarlyStop::Signal(reason)),
            executors = self.connect_executors(program) => executors?,
        };
        let cases = self.plan.ordered_cases(
            request,
            executors.slots + executors.network.expected_slots(),
        );

        let console = outputs.console.clone().unwrap_or_default();
        let run = planned_run_info(request, &self.plan, program, executors.slots);
        let reporter_context = report_context(request, &console, &self.plan, run);
        let reporting = ReporterInputs {
            request,
            outputs: &outputs,
            plan: &self.plan,
            context: &reporter_context,
        };
        let reporters = reporting.start(Arc::clone(&cases), context)?;
        let verdicts = VerdictCollector::default();
        if outputs.prints_header() {
            executors.network.report_omitted_paths(&reporters);
        }
        if outputs.keeps_reports {
            reporters.add(FinalEventStage::Live, verdicts.clone());
        }

        // A run whose only output is the console is pointless once nobody is reading it.
        let writes_files = !reporters.files.has_only_streams()
            || reporter_context.run.compiled_dir.is_some()
            || outputs.updates_expected;
        let stop = StopSource::Signals {
            stops_when_reader_leaves: outputs.console.is_some() && !writes_files,
            received: Arc::new(move || signals.reason()),
        };
        // The history comes after the other reporters, so that it does not delay the console.
        if let Some(history) = &self.plan.for_run.history
            && request.outputs.history
        {
            let keeps_unrun = request.policy.command.cut_off != CutOffPolicy::Repetition;
            let recorder = history.recorder(
                &self.plan.build_matrix,
                &cases,
                &self.plan.snapshot,
                keeps_unrun,
            );
            reporters.add(FinalEventStage::History, recorder);
        }
        executors.network.report_progress(&reporters, &self.plan);
        let options = self.options(&outputs, header, &reporter_context, program, &mut executors);
        let (mut end, error) = match drive(options, cases, reporters.relay(), stop).await {
            Ok(end) => (self.with_cut_off(end), None),
            Err(error) => {
                let end = reporters.abort(error.to_string());
                if let Some(console) = &outputs.console {
                    if let crate::drive::DriveError::SmokeTest(failure) = &error {
                        print_crash(failure, console, &reporter_context);
                    }
                    print_error(&error);
                }
                // Let pending actors start now. Otherwise they would start while the system shuts
                // down, and panic.
                actix_rt::task::yield_now().await;
                (end, Some(error.into()))
            }
        };

        // Tests are skipped while they are listed, so this is only known now.
        end.omissions
            .extend(omitted::skipped_by_probe(&self.plan.build_matrix, request));
        let writes_unread_list = reporters.writes_unread_list;
        let finished = reporters.finish(end).await;
        let are_results_accepted = finished.end.is_accepted && !writes_unread_list;
        let history = self.plan.for_run.history.take();
        let is_history_ok = history.is_none_or(|history| history.close(are_results_accepted));
        if outputs.prints_header() {
            executors
                .network
                .explain_unused_peers(&request.machines, finished.end.summary.elapsed);
        }
        executors.network.close().await;
        // The history and the record share a directory and a disk, so one error message is enough.
        if is_history_ok && let Some(why) = &finished.why_unrecorded {
            notice!("runner: {why}");
        }
        Ok(FinishedRun {
            error,
            reports: verdicts.0.take(),
            snapshot: Some(self.plan.snapshot),
            ..FinishedRun::new(finished)
        })
    }

    /// Prints the notices that precede the tests, and returns the header.
    fn begin(&self) -> RunHeader {
        let build_matrix = &self.plan.build_matrix;
        let Some(console) = &self.request.outputs.console else {
            return header(build_matrix, HeaderParts::default());
        };
        if console.is_continued {
            // The header is not printed again, so print the new shuffle seed separately.
            if let Some(seed) = build_matrix.shuffle_seed() {
                Console::monochrome().line(&random_order(seed));
            }
        } else if build_matrix.repeats().varies_seed()
            && build_matrix.why_unused("random-seed").is_some()
        {
            self.request
                .warn("these tests take no seed, so all runs are the same");
        }
        let parts = HeaderParts {
            rules: console.verbose || console.report,
            forecast: console.report && !console.is_continued,
            unused: console.warn_unused && !console.is_continued,
        };
        header(build_matrix, parts)
    }

    /// Determines the local slots, and connects to the other machines.
    async fn connect_executors(&self, program: &Path) -> Result<Executors, RunError> {
        let Self { request, plan, .. } = self;
        let slots = local_slots(request)?;
        let search_context = PeerSearchContext {
            request,
            build_matrix: &plan.build_matrix,
            slots,
            program,
        };
        let mut setup = PeerSearchSetup::new(&search_context)?;
        if setup.uses_cache(&request.machines)
            && plan.build_matrix.follows(Conventions::NEW_SEED_EACH_RUN)
            && request.invocation.random_seed.is_none()
        {
            request
                .warn("--remote-cache never hits without --random-seed: each run has a new seed");
        }
        setup.listen()?;
        let network = setup.connect(&search_context).await?;
        Ok(Executors { slots, network })
    }

    /// Adjusts the end of the run: a repetition that runs out of time is not incomplete, because
    /// all its tests have already passed.
    fn with_cut_off(&self, mut end: RunEnd) -> RunEnd {
        let summary = &mut end.summary;
        if self.request.policy.command.cut_off == CutOffPolicy::Repetition
            && summary.stopped == Some(StopReason::TotalTimeout)
        {
            summary.stopped = Some(StopReason::NoTimeLeft);
        }
        end
    }

    /// Returns the settings with which every executor runs tests.
    fn exec_settings(&self, reporter_context: &ReporterContext) -> ExecSettings {
        let RunRequest {
            invocation,
            policy,
            machines,
            outputs,
            ..
        } = self.request;
        let max_heavy = machines.max_heavy_tests.map_or(1, NonZeroUsize::get);
        let output_cap = match invocation.max_output {
            Some(0) => usize::MAX,
            cap => cap.unwrap_or(ExecSettings::DEFAULT_OUTPUT_CAP),
        };
        ExecSettings {
            capture_cap: output_cap.max(ExecSettings::DEFAULT_CAPTURE_CAP),
            output_cap,
            // Keep the output when updating, because even a test with the expected outcome may have
            // a stale expected file.
            keep_passing_output: reporter_context.shows.passed
                || reporter_context.shows.known
                || outputs.updates_expected,
            writes_expected: outputs.updates_expected,
            max_heavy: max_heavy.try_into().unwrap_or(u16::MAX),
            smoke_tests: self.plan.build_matrix.smoke_tests(),
            stacks: policy.stacks.unwrap_or(DEFAULT_STACKS),
            baseline: self.plan.for_run.baseline.clone(),
            forks: if invocation.no_fork_server {
                ForkPolicy::Never
            } else if policy.command.hunts_flaky_tests || policy.command.repeats.is_several() {
                ForkPolicy::BuiltinOnly
            } else {
                ForkPolicy::All
            },
        }
    }

    /// Returns the options for the actors that run the tests.
    fn options(
        &self,
        outputs: &OutputOptions,
        header: RunHeader,
        reporter_context: &ReporterContext,
        program: &Path,
        executors: &mut Executors,
    ) -> RunOptions {
        let Self { request, plan, .. } = self;
        let TestPlan {
            build_matrix,
            for_run,
            ..
        } = plan;
        let policy = &request.policy;
        let network = &mut executors.network;
        let exec = self.exec_settings(reporter_context);
        let default_max_fail = if build_matrix.limits_failures() {
            DEFAULT_MAX_FAILURES
        } else {
            0
        };
        let mut viewer: Option<Arc<dyn OutputViewer>> = None;
        if outputs
            .console
            .as_ref()
            .is_some_and(|console| console.no_capture)
        {
            viewer = Some(Arc::new(OutputForwarder::new()));
        }
        RunOptions {
            root: plan.root.clone(),
            jobs: executors.slots,
            lacks: network.foreign_build_numbers(),
            local_suites: network.local_suite_ids(),
            builtin: shell_command(program),
            reaper: Some(reaper_command(program)),
            env: environment::for_tests(request, build_matrix.environment_rules()),
            permits: network.permits(exec.max_heavy.into()),
            exec,
            isolates_serial: executors.slots > 0 && isolates_serial(request, program),
            temp_dir: for_run.temp_dir.clone(),
            engines: EngineWatchOptions {
                engines: fixed_engines(build_matrix, request),
                library_path: environment::library_path(request),
                cache: request.cache_directory().map(|dir| dir.join("engines")),
                allow_engine_changes: policy.changing_inputs == Some(EngineChangePolicy::Allow),
            },

            exit_after_failures: NonZeroU64::new(policy.max_fail.unwrap_or(default_max_fail)),
            check_policy: check_policy(
                policy,
                request.outputs.reports.write_expectations.is_some(),
            ),
            reruns: RerunPolicy {
                count: policy.retries,
                max_tests: policy
                    .rerun_failures_max
                    .unwrap_or(DEFAULT_RERUN_FAILURES_MAX),
                never_alone: policy.command.hunts_flaky_tests,
            },
            flaky: match policy.flaky.unwrap_or(FlakyResultPolicy::Auto) {
                FlakyResultPolicy::Auto if !build_matrix.follows(Conventions::FLAKY_FAILS) => {
                    FlakyPolicy::FailCrashes
                }
                FlakyResultPolicy::Auto | FlakyResultPolicy::Fail => FlakyPolicy::Fail,
                FlakyResultPolicy::Pass => FlakyPolicy::Pass,
            },
            total_timeout_fails: match policy.command.cut_off {
                CutOffPolicy::AsInTree => !build_matrix.follows(Conventions::TOTAL_TIMEOUT_PASSES),
                CutOffPolicy::Fails => true,
                CutOffPolicy::Repetition => false,
            },
            total_timeout: policy
                .total_timeout()
                .map(|limit| limit.saturating_sub(self.begun.elapsed())),
            begun: Some(self.begun),
            omissions: [
                omitted::omissions(build_matrix, &request.selection, &plan.selectors),
                plan.for_run.omissions.clone(),
            ]
            .concat(),
            unsorted: keeps_order(request),
            history: for_run.history.as_ref().map(RunHistory::known),

            keys: outputs
                .console
                .as_ref()
                .map_or(KeyboardMode::Untouched, keys),
            viewer,
            is_verbose: self.request.outputs.is_verbose(),
            peers: network.peer_source(),
            unusable_peers: network.take_unusable(),
            delayed_notice: network.delayed_notice(&request.machines),
            header: RunHeader {
                local_only: network.why_no_peers().map(ToString::to_string),
                ..header
            },
        }
    }
}

/// Whether serial tests run in separate network namespaces. Warns if that was requested but is
/// unavailable.
fn isolates_serial(request: &RunRequest, program: &Path) -> bool {
    if !request.invocation.node.isolate_network {
        return false;
    }
    let Err(reason) = check_isolation(program.as_os_str()) else {
        return true;
    };
    request.warn(format!(
        "serial tests run one at a time (--isolate-network): {reason}"
    ));
    false
}

/// Returns which results from other machines are checked.
fn check_policy(policy: &RunPolicy, writes_expectations: bool) -> CrossCheckPolicy {
    // Only a run that its caller repeats has a cut-off of its own.
    let is_repeated = policy.command.cut_off != CutOffPolicy::AsInTree;
    if policy.command.baseline.is_some() {
        // Only this machine has the baseline, so every failure on a peer must be rerun here.
        CrossCheckPolicy::Local
    } else if policy.confirm_failures == Some(CrossCheckSetting::Off) {
        CrossCheckPolicy::Off
    } else if policy.command.repeats.is_several() || is_repeated {
        // Tests are repeated to find rare failures, so every failure counts.
        CrossCheckPolicy::EnvironmentOnly
    } else if writes_expectations || policy.command.expects_passes {
        // Check every failure locally. Otherwise a failure caused by a faulty peer could be written
        // to an expectations file, or mislead a bisection.
        CrossCheckPolicy::Local
    } else {
        CrossCheckPolicy::On
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_writes_a_list_does_all_of_its_checks_unless_they_are_off() {
        let mut policy = RunPolicy::default();
        assert_eq!(check_policy(&policy, false), CrossCheckPolicy::On);
        assert_eq!(check_policy(&policy, true), CrossCheckPolicy::Local);
        policy.confirm_failures = Some(CrossCheckSetting::Off);
        assert_eq!(check_policy(&policy, true), CrossCheckPolicy::Off);
    }
}
