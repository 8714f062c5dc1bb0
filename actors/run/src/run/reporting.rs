//! Sets up the reporters for a run that has been planned.

use std::cell::RefCell;
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

use flotilla_messages::{Event, EventKind, ListCommand, Reporter, TestCaseProvider, TestReport};
use flotilla_options::key;
use flotilla_plan::history::RunHistory;
use flotilla_plan::plan::{GitClient, SparseCheckoutOmissions, TestPlan};
use flotilla_plan::request::{ConsoleOutput, OutputOptions, RunRequest, WarningLog};
use flotilla_plan::tree::omitted::OmittedTestsReporter;
use flotilla_report::record::{EventEncoder, RunInfo};
use flotilla_report::{
    ProgressStyle, ReportError, ReporterContext, SavedCompiledFiles, ScoreAccumulator,
    UnmatchedLineFinder, UpdateCommands,
};
use flotilla_suites::{BuildMatrix, ScoringMethod, Test262Options, TestTree, WarmSettings};

use super::context::{RunContext, interruptible};
use crate::outputs::{EventRecording, FinalEventStage, ReporterSet, is_brief, report_files, shown};

/// Returns the outputs with `--quiet` applied, if it was given or one of the tree's quiet variables
/// is set.
pub(super) fn outputs_for_tree(request: &RunRequest, build_matrix: &BuildMatrix) -> OutputOptions {
    let mut outputs = request.outputs.clone();
    let Some(console) = &mut outputs.console else {
        return outputs;
    };
    let mut variables = build_matrix.trees().flat_map(TestTree::quiet_variables);
    if !console.no_quiet
        && let Some(name) = variables.find(|name| is_on(name, request))
    {
        console.quiet = true;
        if console.verbose && !console.is_continued {
            notice!(
                "runner: {name} is set, so --quiet is on, as in V8's runner; --no-quiet turns it off"
            );
        }
    }
    if console.quiet {
        console.progress.get_or_insert(ProgressStyle::None);
    }
    outputs
}

fn is_on(variable: &str, request: &RunRequest) -> bool {
    let value = request.environment.variable(variable).unwrap_or_default();
    !["", "0", "false"]
        .iter()
        .any(|off| value.eq_ignore_ascii_case(off))
}

/// Returns the context for reporters: the description of the run, and the display settings.
pub(super) fn report_context(
    request: &RunRequest,
    console: &ConsoleOutput,
    plan: &TestPlan,
    run: RunInfo,
) -> ReporterContext {
    let environment = &request.environment;
    let writes_list = request.outputs.reports.write_expectations.is_some();
    let (mut shows, shown_failures) = shown(console, plan.build_matrix.repeats(), writes_list);
    shows.known |= is_brief(console) && !writes_list && names_one_file(plan);
    let cache = environment.cache_directory.as_ref();
    ReporterContext {
        root: plan.root.clone(),
        here: environment.here.clone(),
        shows,
        shown_failures,
        failed_files: SavedCompiledFiles::below(cache.map(|dir| dir.join("failed"))),
        updates_expected: request.outputs.updates_expected,
        run_command: request.run_command(&[]),
        has_several_variants: plan.build_matrix.has_several_variants(),
        // With `--test-list`, write no lists: they would soon evict the one that the user is
        // working on.
        cause_lists_dir: match request.selection.test_list {
            None => environment.cause_lists_dir(),
            Some(_) => None,
        },
        ..ReporterContext::new(run)
    }
}

/// Returns the function that finds the lines of a list whose tests are gone.
fn unmatched_finder(request: &RunRequest, plan: &TestPlan) -> UnmatchedLineFinder {
    let request = request.clone();
    let build_matrix = Arc::clone(&plan.build_matrix);
    Box::new(move |list| {
        let mut sparse = SparseCheckoutOmissions::new(GitClient::new(&request));
        build_matrix.unmatched_lines(list, &mut |path| sparse.may_omit(path))
    })
}

/// Whether the user selected a single test file, and therefore wants to see even a known failure.
fn names_one_file(plan: &TestPlan) -> bool {
    if plan.selectors.len() != 1 {
        return false;
    }
    let names = plan.build_matrix.trees().flat_map(TestTree::selected_names);
    HashSet::<String>::from_iter(names).len() == 1
}

/// The inputs for creating a run's reporters.
pub(super) struct ReporterInputs<'a> {
    pub request: &'a RunRequest,
    /// The request's outputs, adjusted for the tree.
    pub outputs: &'a OutputOptions,
    pub plan: &'a TestPlan,
    pub context: &'a ReporterContext,
}

impl<'a> ReporterInputs<'a> {
    /// Creates the reporters for these tests, and starts the log.
    ///
    /// # Errors
    /// Fails if a report cannot be written, so that the user finds out before the run rather than
    /// after it.
    pub(super) fn start(
        &self,
        cases: Arc<dyn TestCaseProvider>,
        shared: &RunContext,
    ) -> Result<ReporterSet<'a>, ReportError> {
        let Self {
            request,
            outputs,
            plan,
            context,
            ..
        } = *self;
        let build_matrix = &plan.build_matrix;
        let mut reporters = ReporterSet::new(
            outputs,
            context,
            cases,
            report_files(request),
            request.environment.warnings.clone(),
        );
        let known = plan
            .for_run
            .history
            .as_ref()
            .map(RunHistory::known)
            .unwrap_or_default();
        let configured = request.selection.configured_in_effect().iter();
        let configured = configured.map(|tests| tests.word.clone()).collect();
        reporters.add_progress(build_matrix.repeats(), known.clone(), configured);
        reporters.add_test_files(&request.test_target, self.update_commands(shared));
        if let Some(scorer) = self.scorer() {
            reporters.add_conformance(scorer);
        }
        if outputs.console.is_some() {
            let coverage_dir = plan.options.v8.sancov_dir.clone();
            reporters.add(
                FinalEventStage::Live,
                OmittedTestsReporter {
                    build_matrix: Arc::clone(build_matrix),
                    coverage_dir,
                    is_verbose: outputs.is_verbose(),
                    warnings: request.environment.warnings.clone(),
                },
            );
        }
        if let Some(warming) = &plan.options.warm
            && build_matrix.why_unused("warm").is_none()
        {
            reporters.add(
                FinalEventStage::Live,
                WarmGuard {
                    warming: warming.clone(),
                    is_typed: request.origins.is_typed(key!(Test262Options.warm)),
                    warnings: request.environment.warnings.clone(),
                },
            );
        }
        reporters.add_summary(context.run.rerun.clone());
        // Register the list first, so that no log can claim its file and truncate it.
        reporters.add_expectations(Some(unmatched_finder(request, plan)));
        reporters.add_reports();

        let history = if outputs.record {
            plan.for_run.history.as_ref()
        } else {
            None
        };
        let store = history.map(RunHistory::store);
        let mut recording = EventRecording::new(
            request,
            store,
            &shared.events,
            &mut reporters.files,
            &mut reporters.errors,
        );
        recording.known = known;
        if let Some(error) = reporters.errors.drain(..).next() {
            return Err(error);
        }
        let store = plan.for_run.history.as_ref().map(RunHistory::store);
        recording.open_earlier_run(outputs, store, &mut reporters.files)?;
        reporters.add_recording(recording, || self.encoder());
        Ok(reporters)
    }

    /// Returns the collector of the suites' update commands, which run like their list commands.
    fn update_commands(&self, shared: &RunContext) -> UpdateCommands {
        /// The number of bytes that such a command may print on each stream.
        const MAX_OUTPUT: usize = 16 << 20;
        let runner = self.plan.options.listings.runner.clone();
        let signals = shared.signals().ok();
        let (root, builtin) = (self.context.root.clone(), self.context.builtin());
        UpdateCommands::new(Box::new(move |command| {
            let runner = runner.clone()?;
            let command = ListCommand {
                argv: command.argv(&root, &builtin),
                dir: None,
                env: command.env_at(&root),
                unset_env: command.unset_env.clone(),
                timeout: command.timeout,
                max_output: MAX_OUTPUT,
            };
            interruptible(signals.as_ref()?, "update", move || runner.run(&command)).ok()
        }))
    }

    /// Returns the scorer that counts passed tests by label, if the tests have labels.
    fn scorer(&self) -> Option<ScoreAccumulator> {
        let build_matrix = Arc::clone(&self.plan.build_matrix);
        let scoring = build_matrix.scoring()?;
        let lookup = Box::new(move |id| build_matrix.labels(id));
        Some(match scoring {
            ScoringMethod::ByModule | ScoringMethod::BySubtest => {
                ScoreAccumulator::without_features(lookup, scoring)
            }
            ScoringMethod::ByFeature => ScoreAccumulator::new(
                lookup,
                self.context
                    .run
                    .proposed_features
                    .clone()
                    .unwrap_or_default(),
            ),
        })
    }

    /// Returns the encoder of the event log.
    fn encoder(&self) -> EventEncoder {
        let Self {
            request,
            plan,
            context,
            ..
        } = *self;
        let build_matrix = &plan.build_matrix;
        let variants: Vec<String> = build_matrix
            .descriptions()
            .into_iter()
            .flat_map(|build| build.variants)
            .collect();
        let failed_files = context.failed_files.clone();
        EventEncoder {
            info: RunInfo::clone(&context.run),
            cases: Arc::<BuildMatrix>::clone(build_matrix),
            build_matrix: Some(Arc::clone(build_matrix)),
            find_failed_file: Box::new(move |id| failed_files.written(id)),
            secrets: request.secrets().without_variants(&variants),
        }
    }
}

/// A reporter that collects the verdict of each test. Clones share the collection.
#[derive(Clone, Default)]
pub(super) struct VerdictCollector(pub Rc<RefCell<Vec<TestReport>>>);

impl Reporter for VerdictCollector {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(report) = &event.kind {
            self.0.borrow_mut().push(TestReport::clone(report));
        }
    }
}

/// A reporter that disables warm mode on all machines at the first mismatch with a cold run, and
/// warns if warm mode had no effect.
struct WarmGuard {
    warming: WarmSettings,
    /// Whether `--warm` is on the command line.
    is_typed: bool,
    warnings: WarningLog,
}

impl Reporter for WarmGuard {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(report) = &event.kind
            && report
                .earlier
                .iter()
                .any(|attempt| attempt.is_warm() && attempt.as_expected)
        {
            self.warming.end();
        }
        if let EventKind::RunFinished(end) = &event.kind
            && end.summary.counts.warm == 0
            // The summary already explains these cases.
            && end.summary.stopped.is_none()
            && !self.warming.has_ended()
            && self.is_typed
        {
            let text = "warning: --warm had no effect: no result came from a warm engine";
            self.warnings.warn(text.into());
        }
    }
}
