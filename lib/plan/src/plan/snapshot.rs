//! Takes a snapshot of the external state that a selection depends on: the history, git and
//! `--test-list`.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::{FailureConditions, history_key};
use flotilla_options::{Origin, key};
use flotilla_suites::{
    ChangedFiles, FilterContext, NameSelection, TestFilter, TestProperty, TreeLayout, TreeOptions,
};

use super::earlier_failures;
use super::error::PlanError;
use super::git::GitClient;
use super::names::VariantSelectors;
use super::setup::{PlanIntent, TreeSetup};
use crate::request::{
    InvocationOptions, RerunSelection, RunRequest, SelectionSnapshot, TestList, TestSelection,
    TestTarget,
};
use crate::tree::omitted;

/// Reads the history, git and `--test-list`, unless the request already contains a snapshot.
///
/// Running tests changes this state, so a caller that repeats the same tests stores the result in
/// [`TestSelection::snapshot`].
///
/// # Errors
/// Fails if one of the sources cannot be read or lacks the requested data.
pub fn take_snapshot(request: &RunRequest) -> Result<Arc<SelectionSnapshot>, PlanError> {
    take_snapshot_in(&TreeSetup::for_tests(request, PlanIntent::List)?, request)
}

pub(super) fn take_snapshot_in(
    setup: &TreeSetup,
    request: &RunRequest,
) -> Result<Arc<SelectionSnapshot>, PlanError> {
    let selection = &request.selection;
    if let Some(snapshot) = &selection.snapshot {
        return Ok(Arc::clone(snapshot));
    }
    let mut snapshot = SelectionSnapshot::default();
    if let Some(path) = &selection.test_list {
        snapshot.list = Some(TestList::read(
            path,
            selection.tests.is_empty(),
            &request.environment.warnings,
        )?);
    }
    for text in &selection.filters {
        snapshot.filters.push(text.parse()?);
    }
    snapshot.facts = Arc::new(facts(&snapshot.filters, setup, request)?);
    if let Some(run) = &selection.rerun_failed {
        // A suite that is misspelled or has never run has no failures, which must not be mistaken
        // for success.
        let options = TreeOptions {
            tests: selectors(selection, &snapshot),
            ..setup.first_build()
        };
        NameSelection::check_suites(&options)?;
        let descriptions = setup.describe()?;
        let last = match run {
            Some(run) => earlier_failures::in_record(run, &descriptions, request)?,
            None => earlier_failures::in_history(
                &descriptions,
                &NameSelection::read(&options)?.suites(),
                request,
            )?,
        };
        snapshot.restored = Arc::new(restored(&last, request));
        snapshot.rerun = Some(last);
    }
    Ok(Arc::new(snapshot))
}

/// Returns the random seed and time zone with which each test failed, so that the rerun can restore
/// them. A seed or time zone that the request specifies takes precedence, and is not restored.
fn restored(last: &RerunSelection, request: &RunRequest) -> HashMap<String, FailureConditions> {
    let has_seed = request.origins.of(key!(InvocationOptions.random_seed)) >= Origin::Environment;
    // Expectation lists and expected files must describe normal runs, so do not restore a failure's
    // time zone when updating them.
    let outputs = &request.outputs;
    let has_zone = request.environment.text("TZ").is_some()
        || outputs.reports.write_expectations.is_some()
        || outputs.updates_expected;
    let mut restored = HashMap::from_iter(last.failed.clone());
    restored.retain(|_, conditions| {
        if has_seed {
            conditions.seed = None;
        }
        if has_zone {
            conditions.zone = None;
        }
        *conditions != FailureConditions::default()
    });
    restored
}

/// Adds the request's selection to the options. Returns TESTS plus the entries of `--test-list`.
pub(super) fn select(
    options: &mut TreeOptions,
    request: &RunRequest,
    snapshot: &SelectionSnapshot,
) -> Vec<String> {
    let selection = &request.selection;
    let selectors = selectors(selection, snapshot);
    options.tests = VariantSelectors::selectors(&selectors);
    if !selection.configured_in_effect().is_empty() {
        options.tests_base = Some(options.root.to_path_buf());
        // If a suite were renamed, a word that matched parts of names could silently select a few
        // other tests instead.
        options.allow_substring = false;
    }
    options.exclude = selection
        .exclude
        .iter()
        .map(|text| TestSelection::selector(text))
        .collect();
    options.shard = selection.shard;
    options.filters.clone_from(&snapshot.filters);
    options.facts = Arc::clone(&snapshot.facts);
    options.restored = Arc::clone(&snapshot.restored);
    // Pass the names of the previous run's tests, so that no other suite has to be read.
    options.previous_tests = snapshot
        .rerun
        .as_ref()
        .map(RerunSelection::names)
        .unwrap_or_default();
    selectors
}

/// Returns the selectors to pass to the tree: TESTS plus the entries of `--test-list`.
fn selectors(selection: &TestSelection, snapshot: &SelectionSnapshot) -> Vec<String> {
    let listed = snapshot.list.iter().flat_map(|list| &list.tests);
    let words = selection.words();
    let all = words.iter().chain(listed.map(|(_line, test)| test));
    all.map(|test| TestSelection::selector(test)).collect()
}

/// Collects the facts that the filters need and the tree cannot provide.
fn facts(
    filters: &[TestFilter],
    setup: &TreeSetup,
    request: &RunRequest,
) -> Result<FilterContext, PlanError> {
    let git = GitClient::new(request);
    let mut changed = HashMap::new();
    let mut needs_history = false;
    for filter in filters {
        for (predicate, _) in filter.expr.predicates() {
            match &predicate.property {
                TestProperty::Changed(revision) if !changed.contains_key(revision) => {
                    let files = git.changed_files(&suite_dirs(&request.test_target), revision);
                    let files = files.map_err(|error| {
                        filter.error(predicate.at, error.to_string(), Vec::new())
                    })?;
                    changed.insert(revision.clone(), ChangedFiles::new(files));
                }
                TestProperty::FailedLast => needs_history = true,
                _ => {}
            }
        }
    }
    let mut facts = FilterContext {
        changed,
        ..FilterContext::default()
    };
    if needs_history {
        let last = earlier_failures::in_history(&setup.describe()?, &[], request)?;
        facts.failed = last.failed.keys().map(|id| history_key(id)).collect();
    }
    Ok(facts)
}

/// Returns the directories that may contain tests.
fn suite_dirs(test_target: &TestTarget) -> Vec<PathBuf> {
    let mut dirs = Vec::from_iter(test_target.suites.checkouts().cloned());
    dirs.push(match test_target.layout {
        TreeLayout::Plain => test_target.root.clone(),
        TreeLayout::V8 | TreeLayout::Node => omitted::test_root(test_target),
    });
    dirs
}
