//! Takes a snapshot of the external state that a selection depends on: the history, git and
//! `--test-list`.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::history_key;
use flotilla_report::record::{RecordStore, RunRef};
use flotilla_suites::{
    ChangedFiles, FilterContext, NameSelection, TestFilter, TestProperty, TreeLayout, TreeOptions,
};

use super::error::PlanError;
use super::git::GitClient;
use super::rerun;
use super::setup::{PlanIntent, TreeSetup};
use crate::history;
use crate::request::{
    RerunSelection, RunRequest, SelectionSnapshot, TestList, TestSelection, TestTarget,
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
        snapshot.rerun = Some(match run {
            Some(run) => recorded_run(run, setup, request)?,
            None => last_run(
                setup,
                request,
                Some(&NameSelection::read(&options)?.suites()),
            )?,
        });
    }
    Ok(Arc::new(snapshot))
}

/// Returns the selectors to pass to the tree: TESTS plus the entries of `--test-list`.
pub(super) fn selectors(selection: &TestSelection, snapshot: &SelectionSnapshot) -> Vec<String> {
    let listed = snapshot.list.iter().flat_map(|list| &list.tests);
    let all = selection
        .tests
        .iter()
        .chain(listed.map(|(_line, test)| test));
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
        let last = last_run(setup, request, None)?;
        facts.failed = last.failed.iter().map(|id| history_key(id)).collect();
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

/// Returns the tests that failed, were flaky or did not run last time in the request's
/// configurations. A rerun passes the suites that TESTS name, if any. One of them must have run
/// before, and so must each chosen binary, unless there are failures to rerun.
fn last_run(
    setup: &TreeSetup,
    request: &RunRequest,
    rerun_suites: Option<&[&str]>,
) -> Result<RerunSelection, PlanError> {
    let descriptions = setup.describe()?;
    if request.policy.no_history {
        return Err(PlanError::NoHistory);
    }
    let names = history::configuration_names(&descriptions, request);
    let suites = rerun_suites.unwrap_or_default();
    let (last, others) = match history::file_path(&descriptions, request) {
        Some(path) => (
            history::last_run(&path, &names, suites)?,
            history::configurations(&path)?,
        ),
        None => (None, Vec::new()),
    };
    let new_binary = names.by_suite.iter().find(|(suite, name)| {
        (suites.is_empty() || suites.contains(&suite.as_str())) && !others.contains(name)
    });
    let configuration = match (last, new_binary) {
        (Some(last), None) => return Ok(last),
        (Some(last), Some(_)) if !last.is_empty() || rerun_suites.is_none() => return Ok(last),
        (_, Some((_, name))) => name.clone(),
        (None, None) if !suites.is_empty() && others.contains(&names.shared) => {
            return Err(PlanError::NoRunsOfSuites(suites.join(", ")));
        }
        (None, None) => names.shared,
    };
    Err(PlanError::NoRuns {
        configuration,
        others,
    })
}

fn recorded_run(
    run: &RunRef,
    setup: &TreeSetup,
    request: &RunRequest,
) -> Result<RerunSelection, PlanError> {
    let descriptions = setup.describe()?;
    let history_file = history::file_path(&descriptions, request).ok_or(PlanError::NoRecords)?;
    let reader = RecordStore::beside(&history_file).open(run)?;
    let then = history::recorded_names(reader.info());
    let now = history::configuration_names(&descriptions, request);
    let mut last = rerun::tests_to_rerun(reader)?;
    let differing = last.failed.iter().filter(|id| then.of(id) != now.of(id));
    let others = BTreeSet::from_iter(
        differing
            .map(|id| then.of(id))
            .filter(|name| !name.is_empty()),
    );
    last.other_configurations = others.into_iter().map(String::from).collect();
    Ok(last)
}
