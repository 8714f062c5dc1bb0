//! Selects the tests for a request and checks that they can run, without running any.

mod baseline;
mod change;
mod commands;
mod earlier_failures;
mod error;
mod fetch;
mod files;
mod git;
mod header;
mod last_run;
mod latest_build;
mod matching;
mod names;
mod order;
mod pins;
mod prefix;
mod rerun;
mod score;
mod setup;
mod snapshot;
mod sparse;

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use flotilla_history::check_writable;
use flotilla_messages::{Baseline, CaseId, RunOmission, TestCaseProvider, TestEntry};
use flotilla_os::{PathExt, ReadRoot, repository_of};
use flotilla_report::name_parts;
use flotilla_suites::{
    BuildMatrix, MissingProgramPolicy, TEST262, TestTree, TreeOptions, missing_data,
};

pub use self::baseline::BaselineError;
use self::change::SourceChange;
pub use self::change::SourceChangeError;
pub use self::error::PlanError;
pub use self::fetch::{FetchError, fetch_test262, pinnable_commit};
pub use self::files::RunDependencies;
pub use self::git::GitClient;
pub use self::git::GitError;
pub use self::header::{HeaderParts, header};
pub use self::latest_build::latest_builds;
pub use self::names::VariantSelectors;
use self::order::{OrderInputs, OrderedCases};
pub use self::pins::{StaleCheckout, stale_checkouts};
use self::pins::{TestedCommits, tested_commits};
use self::rerun::SelectedCases;
pub use self::setup::{PlanIntent, TreeSetup};
use self::snapshot::select;
pub use self::snapshot::take_snapshot;
pub use self::sparse::SparseCheckoutOmissions;
use crate::history::RunHistory;
use crate::request::{
    OutputOptions, RerunSelection, RunRequest, SelectionSnapshot, TestOrder, TestSelection,
};
use crate::slots::wanted_slots;
use crate::tree::{omitted, preparation};

/// The number of possible seeds for a random order, kept small so that a seed is easy to type.
const SHUFFLE_SEEDS: u32 = 1_000_000;

/// The tests selected by a request, and the tree that contains them.
pub struct TestPlan {
    /// The root of the tree.
    pub root: ReadRoot,
    /// The options with which the tree was opened.
    pub options: TreeOptions,
    /// The opened trees, one for each build.
    pub build_matrix: Arc<BuildMatrix>,
    /// The tests to run. When only listing or inspecting, these are all the tests of `build_matrix`.
    pub cases: Arc<dyn TestCaseProvider>,
    /// TESTS plus the entries of `--test-list`.
    pub selectors: Vec<String>,
    /// The variants to which the selectors restrict some tests.
    pub names: VariantSelectors,
    /// The data read from the history, git and `--test-list`.
    pub snapshot: Arc<SelectionSnapshot>,
    /// The tests for `--rerun-failed`, with their ids in this tree.
    pub rerun: Option<RerunSelection>,
    /// The parts that only a run needs. Empty for any other intent.
    pub for_run: ExecutionDetails,
}

/// The parts of a plan that only a run needs.
#[derive(Default)]
pub struct ExecutionDetails {
    /// The history, if one is kept.
    pub history: Option<RunHistory>,
    /// The build with which failures are compared.
    pub baseline: Option<Baseline>,
    /// The canonical path of the directory for temporary files.
    pub temp_dir: Option<PathBuf>,
    /// The commits of the selected suites' submodules, and of a pinned checkout of test262.
    pub submodules: TestedCommits,
    /// The tests that `--rerun-failed` asks for, but cannot run.
    pub omissions: Vec<RunOmission>,
    /// The change used to order tests. `None` unless likely failures run first.
    change: Option<SourceChange>,
}

/// Opens the tree and selects the tests. Each plan picks a new seed and sees the current state of
/// the tree.
///
/// Unless the request is silent, warnings about the tree and the selection are printed to stderr.
///
/// # Errors
/// [`PlanError`]
pub fn plan(request: &RunRequest, intent: PlanIntent) -> Result<TestPlan, PlanError> {
    let deadline = request
        .policy
        .total_timeout()
        .and_then(|limit| Instant::now().checked_add(limit));
    if intent == PlanIntent::Run {
        check_output_paths(request)?;
    }
    let mut setup = TreeSetup::for_tests(request, intent)?;
    setup.options.listings.end = deadline;
    let snapshot = snapshot::take_snapshot_in(&setup, request)
        .map_err(|error| matching::explained(error, request))?;
    let planned = TestPlan::new(setup, Arc::clone(&snapshot), request, intent).map_err(|error| {
        let error = matching::explained(error, request);
        matching::with_source_lines(error, &request.selection, &snapshot)
    });
    match &snapshot.rerun {
        Some(last) => conclude_rerun(planned, last, &snapshot, request, intent),
        None => planned,
    }
}

/// Adds to a rerun's plan the omissions for tests that it cannot rerun. Fails with
/// [`PlanError::NothingToRerun`] if no test is left to run.
fn conclude_rerun(
    planned: Result<TestPlan, PlanError>,
    last: &RerunSelection,
    snapshot: &SelectionSnapshot,
    request: &RunRequest,
    intent: PlanIntent,
) -> Result<TestPlan, PlanError> {
    let (plan, mut omissions) = match planned {
        Ok(plan) => (Some(plan), Vec::new()),
        Err(PlanError::NothingToRerun(omissions)) => (None, omissions),
        Err(error) if error.is_empty_selection() || error.has_no_suites() => (None, Vec::new()),
        Err(error) => return Err(error),
    };
    if request.outputs.prints_header() {
        rerun::print_other_configurations(last);
    }
    omissions.extend(rerun::unlisted_rest(last));
    // Only `runner bisect` sets `keeps_reports`, and the last run's other failures are irrelevant
    // to it.
    if intent == PlanIntent::Run && !request.outputs.keeps_reports {
        let rerunning = plan
            .as_ref()
            .map_or_default(|plan| last_run::RerunningTests::new(&*plan.cases));
        omissions.extend(last_run::review(
            &last.last_run,
            &rerunning,
            snapshot,
            request,
        )?);
    }
    let Some(mut plan) = plan else {
        if intent == PlanIntent::Run {
            last.files
                .iter()
                .try_for_each(|file| check_writable(file))
                .map_err(PlanError::StaleHistory)?;
        }
        return Err(PlanError::NothingToRerun(omissions));
    };
    plan.for_run.omissions.extend(omissions);
    Ok(plan)
}

/// Refuses a TESTS argument that became the path of an output, because the option's value was
/// forgotten.
fn check_output_paths(request: &RunRequest) -> Result<(), PlanError> {
    let outputs = &request.outputs;
    if let Some(list) = &outputs.reports.write_expectations
        && selects_tests(list, !list.exists(), request)
    {
        return Err(PlanError::ListNamesTests(list.clone()));
    }
    let mut misread = Vec::new();
    for path in outputs.files() {
        // The report files refuse to overwrite an existing file of a suite.
        let is_file_or_stream = path == Path::new("-") || (path.exists() && !path.is_dir());
        // Scripts write `--junit results`, which must not break when a test gets that word in its
        // name. A page needs its extension anyway.
        let allows_substring = outputs.live.html.as_ref() == Some(path) && !path.exists();
        if !is_file_or_stream && selects_tests(path, allows_substring, request) {
            misread.push(path.clone());
        }
    }
    if misread.is_empty() {
        Ok(())
    } else {
        Err(PlanError::ReportsNameTests(misread))
    }
}

/// Whether the path of an output would select tests if it were a TESTS argument.
fn selects_tests(path: &Path, allows_substring: bool, request: &RunRequest) -> bool {
    /// Finding out takes a second listing, which the usual names of outputs are spared.
    const EXTENSIONS: [&str; 11] = [
        "htm", "html", "json", "jsonl", "list", "log", "md", "svg", "tap", "txt", "xml",
    ];
    if path
        .extension()
        .is_some_and(|end| EXTENSIONS.iter().any(|usual| end == *usual))
    {
        return false;
    }
    let as_tests = RunRequest {
        selection: TestSelection {
            tests: vec![path.to_string_lossy().into_owned()],
            allows_substring,
            ..TestSelection::default()
        },
        outputs: OutputOptions::default(),
        ..request.clone()
    };
    plan(&as_tests, PlanIntent::List).is_ok()
}

/// Points out each typed name that selects one test, but is also a directory of tests.
fn print_hidden_directories(build_matrix: &BuildMatrix, request: &RunRequest) {
    let typed = HashSet::<&String>::from_iter(&request.selection.tests);
    let files = BTreeMap::from_iter(
        build_matrix
            .trees()
            .flat_map(TestTree::files_of_named_tests),
    );
    for (name, file) in files {
        if typed.contains(&name)
            && file.with_extension("").is_dir()
            && selects_tests(format!("{name}/").as_ref(), false, request)
        {
            notice!("runner: {name} selects one test; add '/' for the directory of that name");
        }
    }
}

impl TestPlan {
    fn new(
        mut setup: TreeSetup,
        snapshot: Arc<SelectionSnapshot>,
        request: &RunRequest,
        intent: PlanIntent,
    ) -> Result<Self, PlanError> {
        if snapshot
            .rerun
            .as_ref()
            .is_some_and(RerunSelection::is_empty)
        {
            if matches!(intent, PlanIntent::Run | PlanIntent::Check) {
                // Reject an ineffective option such as `--outdir`, or the empty rerun would make
                // that build look green. Check the suites of an ordinary run, since a profile's
                // build may lack the programs of the others.
                let mut ordinary = request.clone();
                ordinary.selection.rerun_failed = None;
                select(&mut setup.options, &ordinary, &snapshot);
                let build_matrix = setup.open(request.policy.command.repeats)?;
                build_matrix
                    .trees()
                    .try_for_each(TestTree::check_chosen_options)?;
            }
            return Err(PlanError::NothingToRerun(Vec::new()));
        }
        let mut for_run = ExecutionDetails::default();
        if intent == PlanIntent::Run {
            for_run.temp_dir = preparation::prepare_temp_dir(
                &request.invocation,
                request.test_target.layout,
                &setup.root,
            )?;
            setup
                .options
                .node_context
                .temp_dir
                .clone_from(&for_run.temp_dir);
        }
        let selectors = select(&mut setup.options, request, &snapshot);
        let build_matrix = open(&setup, request, &selectors, intent)?;
        // A run of a whole suite needs the whole history, so load it in the background while the
        // suite is listed. Other runs list their tests first, so that they can load only the
        // results of those tests.
        let keeps_history = intent == PlanIntent::Run && !request.policy.no_history;
        let opens_history_first = build_matrix.has_whole_suite();
        if keeps_history && opens_history_first {
            for_run.history = RunHistory::open(&build_matrix, request, snapshot.rerun.as_ref());
        }
        build_matrix
            .find_tests()
            .map_err(|error| PlanError::Unreadable(error.to_string()))?;

        let mut plan = Self {
            root: setup.root,
            options: setup.options,
            cases: Arc::<BuildMatrix>::clone(&build_matrix),
            names: VariantSelectors::new(&selectors),
            rerun: snapshot.rerun.clone(),
            build_matrix,
            selectors,
            snapshot,
            for_run,
        };
        if intent == PlanIntent::Run {
            plan.for_run.submodules = tested_commits(&plan.build_matrix, request);
            plan.check_pins(request)?;
        }
        match plan.resolve_selection(request, intent) {
            Err(error) if error.is_empty_selection() && plan.rerun.is_some() => {
                return Err(plan.nothing_to_rerun(request));
            }
            resolved => resolved?,
        }
        if keeps_history && !opens_history_first {
            plan.for_run.history =
                RunHistory::open(&plan.build_matrix, request, plan.rerun.as_ref());
        }
        if matches!(intent, PlanIntent::Run | PlanIntent::Check) {
            plan.cases = plan.runnable_cases(request)?;
        }
        if intent == PlanIntent::Run {
            if let Some(policy) = &request.policy.command.baseline {
                plan.for_run.baseline = Some(baseline::find(policy, &plan.build_matrix)?);
            }
            plan.for_run.change = plan.change(request)?;
        }
        Ok(plan)
    }

    /// Returns the files that the run depends on. Reads the source of every test.
    pub fn files(&self, request: &RunRequest) -> RunDependencies {
        RunDependencies::from_tests(&self.root, &self.build_matrix, &*self.cases, request)
    }

    /// Returns the tests in the order in which a run would start them, or `None` if that is the
    /// listing order.
    ///
    /// # Errors
    /// Fails if the change specified by the request cannot be read.
    pub fn start_order(&self, request: &RunRequest) -> Result<Option<Vec<CaseId>>, PlanError> {
        if keeps_order(request) || self.build_matrix.repeats().is_several() {
            return Ok(None);
        }
        let mut history = None;
        if !request.policy.no_history {
            history = RunHistory::open(&self.build_matrix, request, self.rerun.as_ref());
        }
        let inputs = OrderInputs {
            known: history.as_ref().map(RunHistory::known),
            change: self.change(request)?,
            slots: wanted_slots(request.machines.jobs).get(),
            is_time_critical: false,
        };
        let ordered = OrderedCases::new(
            Arc::clone(&self.build_matrix),
            Arc::clone(&self.cases),
            inputs,
        );
        Ok(Some(ordered.entries().map(|entry| entry.id).collect()))
    }

    /// Returns the tests in start order, for a run with this many slots across all machines.
    pub fn ordered_cases(&self, request: &RunRequest, slots: usize) -> Arc<dyn TestCaseProvider> {
        let cases = Arc::clone(&self.cases);
        if keeps_order(request) {
            return cases;
        }
        let inputs = OrderInputs {
            known: self.for_run.history.as_ref().map(RunHistory::known),
            change: self.for_run.change.clone(),
            slots,
            is_time_critical: true,
        };
        Arc::new(OrderedCases::new(
            Arc::clone(&self.build_matrix),
            cases,
            inputs,
        ))
    }

    /// Warns about suite checkouts that are not at their pinned commit, or fails if the run would
    /// write expectations.
    ///
    /// A checkout that may lack some of the pinned tests is also recorded as an omission. That is
    /// unnecessary if the user named each test individually, because a missing test is then an
    /// error anyway.
    fn check_pins(&mut self, request: &RunRequest) -> Result<(), PlanError> {
        for stale in stale_checkouts(&self.for_run.submodules, request) {
            if request.outputs.reports.write_expectations.is_some() {
                return Err(stale.into());
            }
            if request.selection.options.missing != Some(MissingProgramPolicy::Skip)
                && !self.build_matrix.trees().all(TestTree::names_each_test)
            {
                self.for_run.omissions.extend(stale.omission());
            }
            if request.outputs.prints_header() {
                request.warn(stale);
            }
        }
        Ok(())
    }

    /// Resolves the TESTS arguments, checks that they match tests, and reports what is skipped.
    fn resolve_selection(
        &mut self,
        request: &RunRequest,
        intent: PlanIntent,
    ) -> Result<(), PlanError> {
        let build_matrix = &*self.build_matrix;
        let test_root = omitted::test_root(&request.test_target);
        let without_data = missing_data(&self.root, &test_root, |suite| {
            build_matrix.may_lack_data(suite)
        });
        matching::resolve_and_check(build_matrix, &mut self.names, &without_data, request)?;
        let is_across_suites = omitted::selects_across_suites(build_matrix, &self.selectors);
        // Missing data is an error only for test262, because other suites still have some tests
        // without theirs.
        if intent != PlanIntent::List
            && !is_across_suites
            && let Some(data) = without_data.iter().find(|data| data.suite == TEST262)
        {
            return Err(PlanError::NoData(data.line.clone()));
        }
        if request.outputs.prints_header() {
            omitted::warn_of_missing_data(&without_data, is_across_suites, request);
            // A run prints this in its header instead.
            if intent == PlanIntent::List
                && let words @ [_, ..] = build_matrix.name_parts()
            {
                notice!("runner: {}", name_parts(words));
            }
            omitted::print_skipped_by_name(build_matrix);
            print_hidden_directories(build_matrix, request);
        }
        Ok(())
    }

    /// Returns the error for a rerun that has no tests. It lists the omissions, because the earlier
    /// failures may be in suites that cannot run.
    fn nothing_to_rerun(&self, request: &RunRequest) -> PlanError {
        let omissions = omitted::omissions(&self.build_matrix, &request.selection, &self.selectors);
        PlanError::NothingToRerun([omissions, self.for_run.omissions.clone()].concat())
    }

    /// Returns the tests to run: those in the specified variants and, for a rerun, only those that
    /// failed.
    fn runnable_cases(&self, request: &RunRequest) -> Result<Arc<dyn TestCaseProvider>, PlanError> {
        let mut cases = Arc::clone(&self.cases);
        if self.names.restricts_variants() {
            let names = self.names.clone();
            let build_matrix = Arc::clone(&self.build_matrix);
            let runs = Box::new(move |entry: &TestEntry| names.allow_id(&build_matrix, entry.id));
            cases = Arc::new(SelectedCases {
                cases,
                is_selected: runs,
            });
        }
        if let Some(last) = &self.rerun {
            let prints_notices = request.outputs.console.is_some();
            cases = rerun::select_for_rerun(cases, last, &self.snapshot.restored, prints_notices)
                .ok_or_else(|| self.nothing_to_rerun(request))?;
        }
        let writes_list = request.outputs.reports.write_expectations.is_some();
        if writes_list && self.build_matrix.trees().count() > 1 {
            return Err(PlanError::ListOfSeveralBuilds);
        }
        let wants_scores = !request.outputs.reports.conformance.is_empty();
        if wants_scores && self.build_matrix.scoring().is_none() {
            return Err(PlanError::NoConformance);
        }
        if wants_scores && self.build_matrix.has_several_scorings() {
            return Err(PlanError::SeveralScores);
        }
        self.build_matrix.check_engines()?;
        self.check_prefix(request)?;
        Ok(cases)
    }

    /// Returns the change used to order tests, or `None` unless likely failures run first.
    fn change(&self, request: &RunRequest) -> Result<Option<SourceChange>, PlanError> {
        let RunRequest {
            test_target,
            policy,
            ..
        } = request;
        if policy.start_order() != Some(TestOrder::Likely) || policy.command.repeats.is_several() {
            if policy.command.changes.is_some() && request.outputs.prints_header() {
                request
                    .warn("--changes has no effect: likely failures do not come first in this run");
            }
            return Ok(None);
        }
        // Prefer the engine's repository, which may differ from that of the tests.
        let root = &self.root;
        let descriptions = self.build_matrix.descriptions();
        let engine = descriptions
            .first()
            .and_then(|first| root.join(first.main_engine.as_ref()?).real_path().ok());
        let repository = engine
            .as_deref()
            .and_then(repository_of)
            .or_else(|| repository_of(root));
        let git = GitClient::new(request);
        let tests = change::NewTestScope {
            root: omitted::test_root(test_target),
            files: self.build_matrix.selected_files(),
        };
        let change = match (&policy.command.changes, repository) {
            (Some(name), _) => SourceChange::named(name, &git, repository.unwrap_or(root), &tests)?,
            (None, Some(repository)) => SourceChange::query_latest(git, repository, &tests),
            (None, None) => SourceChange::default(),
        };
        Ok(Some(change))
    }
}

/// Whether tests start in the order in which the opened tree lists them.
pub fn keeps_order(request: &RunRequest) -> bool {
    matches!(request.policy.start_order(), None | Some(TestOrder::Listed))
}

fn open(
    setup: &TreeSetup,
    request: &RunRequest,
    selectors: &[String],
    intent: PlanIntent,
) -> Result<Arc<BuildMatrix>, PlanError> {
    let mut build_matrix = setup.open(request.policy.command.repeats)?;
    if let Some(seed) = request.policy.command.shuffle {
        build_matrix = build_matrix
            .shuffled(seed.unwrap_or_else(|| setup::random_seed().unsigned_abs() % SHUFFLE_SEEDS));
    }
    if matches!(intent, PlanIntent::Run | PlanIntent::Check) {
        build_matrix
            .trees()
            .try_for_each(TestTree::check_chosen_options)?;
    }
    if request.outputs.prints_header() {
        omitted::print_unused_options(&build_matrix, request);
        omitted::print_tree_notices(&build_matrix, selectors, request);
    }
    Ok(Arc::new(build_matrix))
}
