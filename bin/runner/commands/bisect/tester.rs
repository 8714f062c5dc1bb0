//! Runs the tests at the current commit, always using the request that was resolved at the start.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_judge::{MessageMasks, identify};
use flotilla_messages::{EventKind, Outcome, ProcessOutput, StopReason, TestReport};
use flotilla_os::ReadRoot;
use flotilla_plan::request::{
    CommandLinePolicy, OutputOptions, RunPolicy, SelectionSnapshot, TestOrder, TestSelection,
};
use flotilla_plan::tree::engines::fixed_engines;
use flotilla_plan::tree::omitted;
use flotilla_plan::{PlanIntent, RunRequest, history};
use flotilla_report::record::{RecordStore, RunRef};
use flotilla_run::{EarlyStop, RunContext};
use flotilla_suites::{FlakyTestPolicy, RepeatSettings, SelectOptions, TestClassPolicy};

use super::error::BisectError;
use super::pinned::FailingTestFiles;
use super::target_failures::{TestSample, TestSamples};

/// The result of running tests at one commit.
pub enum CommitTestResult {
    /// Some tests ran.
    Ran(TestSamples),
    /// No test could run, for this reason.
    Untestable(String),
}

/// Runs tests without recording anything, so that results from old commits do not pollute the
/// history.
pub struct CommitTester<'a> {
    request: RunRequest,
    context: &'a RunContext,
    /// Masks for the output that varies between occurrences of the same failure. Set once the tests
    /// have been planned.
    masks: Option<MessageMasks>,
    /// The recorded runs of the starting commit's build.
    store: Option<RecordStore>,
}

impl<'a> CommitTester<'a> {
    /// Creates a tester from the user's request.
    pub fn new(request: RunRequest, context: &'a RunContext) -> Self {
        let mut selection = request.selection;
        selection.options.run_skipped = true;
        let mut invocation = request.invocation;
        invocation.node.flaky_tests = Some(FlakyTestPolicy::Run);
        let policy = RunPolicy {
            command: CommandLinePolicy {
                expects_passes: true,
                hunts_flaky_tests: true,
                ..CommandLinePolicy::default()
            },
            retries: Some(0),
            order: Some(TestOrder::Listed),
            list_timeout: request.policy.list_timeout,
            confirm_failures: request.policy.confirm_failures,
            changing_inputs: request.policy.changing_inputs,
            stacks: request.policy.stacks,
            no_history: request.policy.no_history,
            ..RunPolicy::default()
        };
        let outputs = OutputOptions {
            // With `-v`, each run shows its commands and failures.
            console: request.outputs.console.filter(|console| console.verbose),
            keeps_reports: true,
            ..OutputOptions::default()
        };
        Self {
            request: RunRequest {
                selection,
                invocation,
                policy,
                outputs,
                ..request
            },
            context,
            masks: None,
            store: None,
        }
    }

    /// Returns the stop reason if a signal has been received.
    pub fn signal(&self) -> Option<StopReason> {
        self.context.signal()
    }

    /// Fails if a signal has been received.
    pub fn check_signal(&self) -> Result<(), BisectError> {
        match self.signal() {
            Some(reason) => Err(BisectError::Interrupted(reason)),
            None => Ok(()),
        }
    }

    /// Returns the directory that contains the suites.
    pub fn test_root(&self) -> PathBuf {
        omitted::test_root(&self.request.test_target)
    }

    /// Plans the tests that the user has selected, and returns their files. Also sets the masks
    /// and the record store.
    pub fn plan_test_files(&mut self) -> Result<FailingTestFiles, BisectError> {
        let request = &self.request;
        let test_target = &request.test_target;
        let plan = match self.context.plan(request, PlanIntent::Check) {
            Ok(plan) => plan,
            Err(EarlyStop::Signal(reason)) => return Err(BisectError::Interrupted(reason)),
            Err(EarlyStop::Error(error)) => return Err(BisectError::Plan(Box::new(error))),
        };
        if !request.outputs.prints_header() {
            omitted::print_unused_options(&plan.build_matrix, request);
            omitted::print_tree_notices(&plan.build_matrix, &request.selection.words(), request);
        }

        let engines = fixed_engines(&plan.build_matrix, request);
        let temp_dir = request.invocation.temp_dir.clone();
        let temp_dir = temp_dir.unwrap_or_else(std::env::temp_dir);
        self.masks = Some(MessageMasks::new(&test_target.root, &engines, &temp_dir));
        let history_file = history::file_path(&plan.build_matrix.descriptions(), request);
        self.store = history_file.as_deref().map(RecordStore::beside);

        let entries = plan.cases.entries();
        Ok(FailingTestFiles {
            root: ReadRoot::clone(&plan.root),
            cases: entries
                .filter_map(|entry| plan.cases.case(entry.id).ok())
                .collect(),
            sources: plan.build_matrix.test_sources(),
            settings: test_target.settings_files(),
            // Use the plan's engine rather than the configured path, because `--outdir` can select
            // the engine of another build.
            shell: test_target
                .engine()
                .and(plan.build_matrix.main_engine().into_path())
                .map(|path| path.resolve(&plan.root).into()),
        })
    }

    /// Runs each of `tests` `runs` times, optionally stopping at the first failure. If `tests` is
    /// empty, runs the user's whole selection.
    ///
    /// # Errors
    /// Fails if a signal has been received.
    pub fn run(
        &self,
        tests: &[String],
        runs: u32,
        ends_at_failure: bool,
    ) -> Result<CommitTestResult, BisectError> {
        let has_seed = self.request.invocation.random_seed.is_some();
        let repeats = match NonZeroU32::new(runs).filter(|runs| runs.get() > 1) {
            Some(runs) if has_seed => RepeatSettings::Same(runs),
            Some(runs) => RepeatSettings::Seeds(runs),
            None => RepeatSettings::Once,
        };
        let request = RunRequest {
            selection: self.selection(tests),
            policy: RunPolicy {
                command: CommandLinePolicy {
                    repeats,
                    ..self.request.policy.command.clone()
                },
                no_history: true,
                max_fail: Some(ends_at_failure.into()),
                ..self.request.policy.clone()
            },
            ..self.request.clone()
        };
        let record = flotilla_run::run(&request, self.context);
        self.check_signal()?;
        if record.reports.is_empty() || record.error.is_some() || record.end.is_invalid() {
            return Ok(CommitTestResult::Untestable(
                record.conclusion().gaps.join("; "),
            ));
        }
        let mut samples = TestSamples::new();
        for report in &record.reports {
            let name = repeats.shared_name(&report.name).to_string();
            let sample = self.sample(report, &name);
            samples.entry(name).or_default().push(sample);
        }
        Ok(CommitTestResult::Ran(samples))
    }

    /// Returns a selection of the named tests, or the user's selection if there are none.
    fn selection(&self, tests: &[String]) -> TestSelection {
        let selection = self.request.selection.clone();
        if tests.is_empty() {
            return selection;
        }
        // Clear the filters: they have already been applied, and could exclude one of these tests
        // at another commit.
        TestSelection {
            tests: tests.to_vec(),
            allows_substring: false,
            test_list: None,
            exclude: Vec::new(),
            filters: Vec::new(),
            shard: None,
            rerun_failed: None,
            options: SelectOptions {
                slow_tests: Some(TestClassPolicy::DontCare),
                pass_fail_tests: Some(TestClassPolicy::DontCare),
                ..selection.options
            },
            snapshot: Some(Arc::new(SelectionSnapshot {
                restored: selection
                    .snapshot
                    .map(|snapshot| Arc::clone(&snapshot.restored))
                    .unwrap_or_default(),
                ..SelectionSnapshot::default()
            })),
            ..selection
        }
    }

    fn sample(&self, report: &TestReport, name: &str) -> TestSample {
        let why = report.explanation().unwrap_or("unknown reason".into());
        if report.is_unconfirmed() {
            return TestSample::Inconclusive(format!("the result of {name} is unconfirmed"));
        }
        if report.outcome == Outcome::Skip {
            return TestSample::Inconclusive(format!("{name} skipped itself"));
        }
        if report.output.is_none() {
            return TestSample::Inconclusive(format!("{name} cannot run: {why}"));
        }
        if report.outcome == Outcome::Pass {
            return TestSample::Passed;
        }
        if report
            .output
            .as_ref()
            .is_some_and(ProcessOutput::failed_to_start)
        {
            return TestSample::Inconclusive(format!("the program for {name} did not start"));
        }
        match self
            .masks
            .as_ref()
            .and_then(|masks| identify(report, masks))
        {
            Some(failure) => TestSample::Failed(Box::new(failure)),
            None => TestSample::Inconclusive(format!("{name} has no result: {why}")),
        }
    }

    /// Returns the commits at which these tests passed in recorded runs, most recent first.
    pub fn recorded_passing_commits(&self, tests: &[String]) -> Vec<String> {
        let Some(store) = &self.store else {
            return Vec::new();
        };
        let mut commits = Vec::new();
        for number in store.numbers().unwrap_or_default().into_iter().rev() {
            if let Some(commit) = commit_if_passed(store, number, tests)
                && !commits.contains(&commit)
            {
                commits.push(commit);
            }
        }
        commits
    }
}

/// Returns a recorded run's commit if some of these tests passed in it and none failed
/// unexpectedly. Known failures are tolerated, since `tests` can include them if the user selected
/// a whole suite.
fn commit_if_passed(store: &RecordStore, run: u64, tests: &[String]) -> Option<String> {
    let reader = store.open(&RunRef::Number(run)).ok()?;
    let commit = reader.info().commit.clone()?;
    let mut has_pass = false;
    for event in reader {
        let EventKind::Finished(report) = event.ok()?.kind else {
            continue;
        };
        if !tests.contains(&report.name.to_string()) {
            continue;
        }
        if report.outcome == Outcome::Pass {
            has_pass = true;
        } else if !report.as_expected {
            return None;
        }
    }
    has_pass.then_some(commit)
}
