//! Reports the last run's failures that `--rerun-failed` does not rerun, so that none is dropped
//! silently.

use std::collections::{BTreeSet, HashSet};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::wording::{counted, short_list};
use flotilla_messages::{ExitCode, RunOmission, TestCaseProvider, history_key};
use flotilla_options::{Origin, key, variable_name};
use flotilla_suites::{NameSelection, RepeatSettings, SelectOptions, TestTree};

use super::error::PlanError;
use super::names::VariantSelectors;
use super::setup::{PlanIntent, TreeSetup};
use super::snapshot::select;
use crate::request::{RedRun, RunRequest, SelectionSnapshot, TestIdParts};

/// The tests that the rerun includes, by history key and by path.
#[derive(Default)]
pub struct RerunningTests {
    keys: HashSet<u64>,
    paths: HashSet<String>,
}

impl RerunningTests {
    pub fn new(cases: &dyn TestCaseProvider) -> Self {
        let tests = cases
            .entries()
            .map(|entry| (entry.history_key, cases.name(entry.id).path()));
        let (keys, paths) = tests.unzip();
        Self { keys, paths }
    }
}

/// Reports the failures of `run` that match the TESTS arguments, but that the rerun does not
/// include.
///
/// Tests that have since been deleted or skipped are printed. Failures in other configurations or
/// variants are returned as an omission, which fails the run. If the user explicitly selected a
/// build or variants, those failures only cause a notice.
///
/// # Errors
/// The tree cannot be read.
pub fn review(
    run: &RedRun,
    rerunning: &RerunningTests,
    snapshot: &SelectionSnapshot,
    request: &RunRequest,
) -> Result<Option<RunOmission>, PlanError> {
    let mut here = Vec::from_iter(
        run.here
            .iter()
            .filter(|id| !rerunning.keys.contains(&history_key(id))),
    );
    let mut elsewhere = Vec::from_iter(&run.elsewhere);
    if here.is_empty() && elsewhere.is_empty() {
        return Ok(None);
    }
    let mut setup = TreeSetup::for_tests(request, PlanIntent::List)?;
    let selectors = select(&mut setup.options, request, snapshot);
    let named = NameSelection::read(&setup.first_build())?;
    for ids in [&mut here, &mut elsewhere] {
        ids.retain(|id| named.matches(TestIdParts::new(id).path, |_| ()));
    }
    let gone = if run.is_taken_over {
        // These tests are rerun in the currently configured variants, so compare paths and ignore
        // the variant.
        let paths = here.drain(..).map(|id| TestIdParts::new(id).path);
        paths
            .filter(|path| !rerunning.paths.contains(*path))
            .collect()
    } else {
        extract_gone(setup, &mut here, &mut elsewhere)
    };

    // With `--exclude`, a filter or a shard, a test may just be deselected, so do not report it as
    // deleted.
    let selection = &request.selection;
    let is_narrowed =
        !selection.exclude.is_empty() || !selection.filters.is_empty() || selection.shard.is_some();
    if !gone.is_empty() && !is_narrowed && request.outputs.prints_header() {
        let names = untrusted_text(short_list(gone, 10), LONG);
        notice!("runner: failed before, but now deleted or skipped: {names}");
    }
    let count = here.len() + elsewhere.len();
    if count == 0 {
        return Ok(None);
    }
    let reason = format!(
        "{} that failed in another configuration or variant; to rerun: {}",
        counted(count, "test"),
        run.command
    );
    if !chooses_build_or_variants(request)
        && !VariantSelectors::new(&selectors).restricts_variants()
    {
        return Ok(Some(RunOmission::new(reason, ExitCode::Failed)));
    }
    if request.outputs.prints_header() {
        notice!("runner: not rerun: {reason}");
    }
    Ok(None)
}

/// Removes the ids of deleted or skipped tests from `here` and `elsewhere`, and returns the tests'
/// names. A test is kept if it is unclear whether it still exists.
fn extract_gone<'a>(
    mut setup: TreeSetup,
    here: &mut Vec<&'a String>,
    elsewhere: &mut Vec<&'a String>,
) -> BTreeSet<&'a str> {
    let path = |id: &'a String| TestIdParts::new(id).path;
    let names = BTreeSet::from_iter(here.iter().chain(&*elsewhere).map(|id| path(id)));
    if names.is_empty() {
        return names;
    }
    setup.options.previous_tests = names.into_iter().map(String::from).collect();
    let variants = BTreeSet::from_iter(here.iter().map(|id| TestIdParts::new(id).variant));
    if !variants.is_empty() {
        setup.options.select.variants = Some(Vec::from_iter(variants).join(","));
    }
    match setup.open(RepeatSettings::Once) {
        Ok(tests) => {
            let runnable: HashSet<u64> = tests.entries().map(|entry| entry.history_key).collect();
            // A test that is skipped in this configuration may run in another, so only remove a
            // failure from `elsewhere` if its test was deleted.
            let existing: HashSet<String> =
                tests.trees().flat_map(TestTree::selected_names).collect();
            let is_deleted = |name: &str| {
                !existing.contains(name)
                    && tests.knows_tests_of(name.split('/').next().unwrap_or_default())
            };
            here.extract_if(.., |id| !runnable.contains(&history_key(id)))
                .chain(elsewhere.extract_if(.., |id| is_deleted(path(id))))
                .map(path)
                .collect()
        }
        Err(error) if error.is_empty_selection() => here
            .drain(..)
            .chain(elsewhere.drain(..))
            .map(path)
            .collect(),
        // The suites may still exist in another configuration, so keep the failures in `elsewhere`.
        Err(error) if error.has_no_suites() => here.drain(..).map(path).collect(),
        Err(_) => BTreeSet::new(),
    }
}

/// Whether the command line selects a build or variants, either directly or through `--profile`.
fn chooses_build_or_variants(request: &RunRequest) -> bool {
    let is_profile_typed = request.test_target.profile.as_deref()
        != request.environment.text(&variable_name("profile"));
    let chooses = |origin| {
        request.origins.chooses_build(origin)
            || request.origins.of(key!(SelectOptions.variants)) == origin
    };
    chooses(Origin::CommandLine) || is_profile_typed && chooses(Origin::Profile)
}
