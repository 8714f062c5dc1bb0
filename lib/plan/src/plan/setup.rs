//! Turns a request into the options with which `flotilla-suites` opens the tree.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_options::key;
use flotilla_os::ReadRoot;
use flotilla_report::notice;
use flotilla_suites::{
    BuildMatrix, LOCALE_VARIABLES, ListingContext, NodeContext, RepeatSettings, ShellChoice,
    TestTree, TreeDescription, TreeLayout, TreeOptions, WarmSettings,
};

use super::commands::command_runner;
use super::error::PlanError;
use crate::history;
use crate::request::{
    BUILTIN, BuildOptions, CallerEnvironment, RunRequest, SANITIZER_OPTIONS, TestOrder,
};
use crate::slots::wanted_slots;
use crate::tree::builds::{self, BuildChoice};
use crate::tree::{environment, preparation};

/// The default percentage of warm results that are verified by a rerun in a fresh process.
const DEFAULT_CHECKED_PERCENT: f64 = 1.0;

/// What the caller will do with the selected tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlanIntent {
    /// Run the tests.
    Run,
    /// Select and check the tests as for a run, without preparing to run them.
    Check,
    /// Check whether the machines could run the tests, without running any.
    Inspect,
    /// Only list the tests, which requires no engine.
    List,
}

/// A tree that is ready to be opened. Its options do not select any tests yet.
pub struct TreeSetup {
    /// The root of the tree.
    pub root: ReadRoot,
    /// The options that all builds share.
    pub options: TreeOptions,
    /// The builds. Never empty.
    choices: Vec<BuildChoice>,
}

impl TreeSetup {
    /// Creates a setup for inspecting builds and test names. It cannot run commands that list
    /// tests.
    ///
    /// # Errors
    /// Fails if the builds cannot be selected.
    pub fn new(request: &RunRequest) -> Result<Self, PlanError> {
        let root = request.root();
        let options = options(request, &root);
        let mut choices = Vec::new();
        for choice in builds::choose(
            &request.test_target.builds,
            request.origins.of(key!(BuildOptions.outdir)),
            &root,
        )? {
            let choice = match request.test_target.layout {
                TreeLayout::V8 => choice.with_typed_product(&options),
                TreeLayout::Node | TreeLayout::Plain => choice,
            };
            choices.extend(choice.expand(&options));
        }
        Ok(Self {
            root,
            options,
            choices,
        })
    }

    /// Creates a setup that can also build test commands.
    ///
    /// # Errors
    /// Fails like [`Self::new`], or if an option requires something that this machine lacks.
    pub fn for_tests(request: &RunRequest, intent: PlanIntent) -> Result<Self, PlanError> {
        let RunRequest {
            test_target,
            invocation,
            ..
        } = request;
        let mut setup = Self::new(request)?;
        let options = &mut setup.options;
        options.command_prefix = preparation::command_prefix(invocation, &test_target.root)?;
        if let Some(dir) = &invocation.v8.sancov_dir {
            options.v8.sancov_dir = Some(preparation::coverage_dir(dir)?);
        }
        options.list_only = intent == PlanIntent::List;
        let env = environment::for_tests(request, environment::LISTING_RULES);
        options.listings = ListingContext {
            runner: Some(command_runner(request, env).into()),
            timeout: request.policy.list_timeout.map(|timeout| timeout.0),
            end: None,
            show_progress: |message| notice!("runner: {message}"),
            is_verbose: request.outputs.is_verbose(),
            jobs: wanted_slots(request.machines.jobs).get(),
        };
        Ok(setup)
    }

    /// Returns the options of the first build, which are enough to resolve the names of tests.
    pub fn first_build(&self) -> TreeOptions {
        self.choices[0].apply(&self.options)
    }

    /// Describes each build, without reading any suite.
    ///
    /// # Errors
    /// A build cannot be read.
    pub fn describe(&self) -> Result<Vec<TreeDescription>, PlanError> {
        let mut descriptions = Vec::new();
        for choice in &self.choices {
            descriptions.push(TreeDescription::read(choice.apply(&self.options))?);
        }
        Ok(descriptions)
    }

    /// Returns the path of the history file, if there is somewhere to store one.
    ///
    /// # Errors
    /// A build cannot be read.
    pub fn history_file(&self, request: &RunRequest) -> Result<Option<PathBuf>, PlanError> {
        Ok(history::file_path(&self.describe()?, request))
    }

    /// Opens the tree for each build. Their suites are listed in the background.
    ///
    /// # Errors
    /// Fails if the tree cannot be opened for one of the builds.
    pub fn open(&self, repeats: RepeatSettings) -> Result<BuildMatrix, PlanError> {
        let mut trees = Vec::new();
        for choice in &self.choices {
            let options = choice.apply(&self.options);
            let tree = TestTree::open(options.clone());
            if self.choices.len() == 1 {
                trees.push(tree?);
                continue;
            }
            let tree =
                tree.map_err(|source| PlanError::Product(choice.label(), Box::new(source)))?;
            builds::check(choice, &tree, &options)?;
            trees.push(tree);
        }
        Ok(BuildMatrix::new(trees, repeats)?)
    }
}

/// Returns the options that follow from the request alone.
fn options(request: &RunRequest, root: &ReadRoot) -> TreeOptions {
    let RunRequest {
        test_target,
        selection,
        invocation,
        environment,
        ..
    } = request;
    let builds = &test_target.builds;
    TreeOptions {
        root: root.clone(),
        suites: test_target.suites.clone(),
        select: selection.options.clone(),
        v8: invocation.v8.clone(),
        node: invocation.node.clone(),
        node_context: NodeContext {
            by_module: !request.outputs.reports.conformance.is_empty(),
            temp_dir: invocation.temp_dir.clone(),
        },
        test262: invocation.test262.clone(),
        warm: warming(request),
        no_fork_server: invocation.no_fork_server,
        outdir: builds
            .outdir
            .clone()
            .map(|dir| request.origins.sourced(key!(BuildOptions.outdir), dir)),
        origins: request.origins.clone(),
        arch: builds.arch.clone(),
        mode: builds.mode.clone(),
        shell: match builds.shell.as_deref() {
            None => ShellChoice::FromTree,
            Some(BUILTIN) => ShellChoice::Builtin,
            Some(path) => ShellChoice::Path(path.into()),
        },
        search_path: environment
            .variable("PATH")
            .map_or_default(|dirs| std::env::split_paths(&dirs).collect()),
        allow_substring: selection.allows_substring,
        extra_flags: invocation.extra_flags.clone(),
        random_seed: invocation.random_seed.unwrap_or_else(random_seed).into(),
        timeout: invocation.timeout.map(|timeout| timeout.0.as_secs_f64()),
        memory_limit: invocation
            .memory_limit
            .map(flotilla_options::Mebibytes::bytes),
        updated_list: request
            .outputs
            .reports
            .write_expectations
            .as_ref()
            .map(|list| root.destination(list).path().to_owned()),
        expects_passes: request.policy.command.expects_passes,
        no_sorting: request.policy.start_order() == Some(TestOrder::Listed),
        cache: request.cache_directory().map(PathBuf::from),
        here: environment.here.clone(),
        tests_base: environment.here.clone(),
        variables: Arc::new(suite_variables(environment)),
        sent_variables: request.machines.env.clone(),
        ..TreeOptions::default()
    }
}

fn warming(request: &RunRequest) -> Option<WarmSettings> {
    // Disable warm mode, because its cold reruns would hide the rare failure that this run is
    // looking for.
    if request.policy.command.hunts_flaky_tests {
        return None;
    }
    let options = &request.invocation.test262;
    let checked_fraction = options.warm_check.unwrap_or(DEFAULT_CHECKED_PERCENT) / 100.0;
    let mut warming = WarmSettings::new(options.warm_tests()?, checked_fraction);
    let reports = &request.outputs.reports;
    if reports.write_expectations.is_some() {
        warming.published_by = Some("--write-expectations");
    } else if !reports.conformance.is_empty() {
        warming.published_by = Some("--conformance");
    }
    Some(warming)
}

/// Returns the environment variables that suites read: the sanitizer options, the locale, and ASAN for
/// older versions of Node.js.
fn suite_variables(environment: &CallerEnvironment) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for name in [
        &SANITIZER_OPTIONS[..],
        &LOCALE_VARIABLES,
        &["LC_ALL", "TZ", "ASAN"],
    ]
    .concat()
    {
        if let Some(value) = environment.variable(name).and_then(|value| value.to_str()) {
            variables.insert(name.to_owned(), value.to_owned());
        }
    }
    variables
}

/// Returns a seed for a whole run, never 0. The standard library's hasher is seeded by the system.
pub(super) fn random_seed() -> i32 {
    use std::hash::BuildHasher;
    let random = std::hash::RandomState::new().hash_one(());
    match (random >> 32) as i32 {
        0 => 1,
        seed => seed,
    }
}
