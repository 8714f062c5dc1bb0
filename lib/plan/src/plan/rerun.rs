//! `--rerun-failed`: running only the tests that failed before.

use std::collections::{BTreeSet, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::wording::counted;
use flotilla_messages::{
    CaseId, EventKind, ExitCode, HostFileSkips, RunOmission, SkippedTest, TestCase,
    TestCaseProvider, TestEntry, TestName, UnrunnableTest, history_key,
};
use flotilla_report::Console;
use flotilla_report::record::EventLogReader;
use flotilla_suites::BuildMatrix;

use super::error::PlanError;
use crate::request::{RerunSelection, RunRequest, TestIdParts};

/// A subset of a run's tests.
pub struct SelectedCases {
    /// All tests.
    pub cases: Arc<dyn TestCaseProvider>,
    /// The predicate that selects the tests to run.
    pub is_selected: Box<dyn Fn(&TestEntry) -> bool + Send + Sync>,
}

impl TestCaseProvider for SelectedCases {
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_> {
        Box::new(
            self.cases
                .entries()
                .filter(|entry| (self.is_selected)(entry)),
        )
    }

    fn entries_named(&self, names: &HashSet<&str>) -> Vec<TestEntry> {
        let mut found = self.cases.entries_named(names);
        found.retain(&self.is_selected);
        found
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        self.cases.case(id)
    }

    fn name(&self, id: CaseId) -> TestName {
        self.cases.name(id)
    }

    fn source_file(&self, id: CaseId) -> Option<PathBuf> {
        self.cases.source_file(id)
    }

    fn skipped_count(&self) -> u64 {
        self.cases.skipped_count()
    }

    fn host_file_skips(&self) -> Option<HostFileSkips> {
        self.cases.host_file_skips()
    }

    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        self.cases.skipped_tests()
    }
}

/// Returns the `cases` that failed, were flaky or did not run last time, or `None` if there are
/// none. With `prints_notices`, prints how many there are.
pub fn select_for_rerun(
    cases: Arc<dyn TestCaseProvider>,
    last: &RerunSelection,
    prints_notices: bool,
) -> Option<Arc<dyn TestCaseProvider>> {
    let present: HashSet<u64> = cases.entries().map(|entry| entry.history_key).collect();
    let is_present = |id: &&String| present.contains(&history_key(id));
    let count = |ids: &[String]| ids.iter().filter(is_present).count();
    let when = if last.is_from_record {
        "in that run"
    } else {
        "last time"
    };
    let line = rerun_message(count(&last.failed), count(&last.unrun), when)?;
    if prints_notices {
        Console::monochrome().line(&line);
    }
    let keys = last.keys();
    let is_selected = move |entry: &TestEntry| keys.contains(&entry.history_key);
    Some(Arc::new(SelectedCases {
        cases,
        is_selected: Box::new(is_selected),
    }))
}

/// Points out failures of other builds or options, about which a green rerun says nothing.
pub fn print_other_configurations(last: &RerunSelection) {
    if last.other_configurations.is_empty() {
        return;
    }
    let names = untrusted_text(last.other_configurations.join(", "), LONG);
    let which = if last.is_from_record {
        "that run's tests failed"
    } else {
        "tests have failed"
    };
    notice!(
        "runner: {which} in another configuration: {names}\n\
         help: to rerun them there, pass the same engine, binary and options"
    );
}

/// Returns the omission of the tests that a record does not list, although they did not run.
pub fn unlisted_rest(last: &RerunSelection) -> Option<RunOmission> {
    last.is_incomplete.then(|| RunOmission::new("the tests that the earlier run never reached, which its log does not list (to run them, leave out --rerun-failed)", ExitCode::Failed))
}

/// Warns about the failed tests that are skipped or no longer exist, and returns the omission of those whose variant
/// is not selected, unless the user typed the variants. Only meaningful if the user has not
/// narrowed the selection.
pub fn check_missing(
    last: &RerunSelection,
    build_matrix: &BuildMatrix,
    request: &RunRequest,
) -> Option<RunOmission> {
    let warn = |text: String| {
        if request.outputs.console.is_some() {
            request.warn(text);
        }
    };
    let present: HashSet<u64> = build_matrix
        .entries()
        .map(|entry| entry.history_key)
        .collect();
    let missing: Vec<TestIdParts<'_>> = last
        .failed
        .iter()
        .filter(|id| !present.contains(&history_key(id)))
        .map(|id| TestIdParts::new(id))
        .collect();
    if missing.is_empty() {
        return None;
    }
    let paths: HashSet<String> = build_matrix
        .trees()
        .flat_map(flotilla_suites::TestTree::selected_names)
        .collect();
    let selected = build_matrix
        .descriptions()
        .into_iter()
        .next()
        .map(|build| build.variants)
        .unwrap_or_default();
    let (unselected, gone): (Vec<_>, Vec<_>) = missing.into_iter().partition(|name| {
        paths.contains(name.path)
            && !name.variant.is_empty()
            && !selected.iter().any(|variant| variant == name.variant)
    });
    let skipped: HashSet<String> = build_matrix
        .skipped_tests()
        .map(|test| test.name.path())
        .collect();
    for path in gone.iter().map(|name| name.path).collect::<BTreeSet<_>>() {
        let now = if skipped.contains(path) {
            "now skipped"
        } else {
            "no longer among the tests"
        };
        warn(format!("{path} failed last time, but is {now}"));
    }
    if unselected.is_empty() {
        return None;
    }
    for TestIdParts { path, variant } in &unselected {
        warn(format!(
            "{path} ({variant}) failed last time, but its variant is not selected"
        ));
    }
    let needed: BTreeSet<String> = unselected
        .iter()
        .map(|name| name.variant.to_owned())
        .collect();
    let all = selected
        .into_iter()
        .chain(needed)
        .collect::<Vec<_>>()
        .join(",");
    if request.outputs.console.is_some() {
        notice!("help: add --variants {all}");
    }
    (!request.origins.is_typed("variants")).then(|| {
        RunOmission::new(
            format!("tests that failed in other variants (to run them: --variants {all})"),
            ExitCode::Failed,
        )
    })
}

/// Returns the tests that failed, were flaky or did not run in a recorded run.
///
/// # Errors
/// Fails if the log cannot be read, if the run is still in progress, or if the log would wrongly
/// suggest that there is nothing to rerun.
pub fn tests_to_rerun(mut reader: EventLogReader) -> Result<RerunSelection, PlanError> {
    let cases = reader.cases();
    // Sets, because all rounds of a repeated test share one id.
    let mut failed = BTreeSet::new();
    let mut unrun = BTreeSet::new();
    let mut lists_all_unrun = false;
    let mut in_flight = BTreeSet::new();
    for event in reader.by_ref() {
        match event?.kind {
            EventKind::Placed(placement) => {
                in_flight.insert(placement.test);
            }
            EventKind::Started { test, .. } => {
                in_flight.insert(test);
            }
            EventKind::Finished(report) | EventKind::Rerun(report) => {
                in_flight.remove(&report.test);
                if !report.as_expected || report.flaky() {
                    failed.insert(report.id);
                }
            }
            EventKind::RunFinished(end) => {
                // The last lines of a log have the ids of the tests that did not run.
                in_flight.retain(|test| cases.stable_id(*test).is_none());
                unrun.extend(end.not_run.iter().filter_map(|test| cases.stable_id(*test)));
                lists_all_unrun =
                    end.summary.listing_complete && end.summary.not_run == end.not_run.len() as u64;
            }
            _ => {}
        }
    }
    reader.check_ended()?;
    reader.check_valid()?;
    // The run was killed while these tests were running.
    let repeats = reader.repeats();
    for test in in_flight {
        unrun.insert(repeats.shared_name(&cases.name(test)).id());
    }
    let last = RerunSelection {
        unrun: Vec::from_iter(&unrun - &failed),
        failed: Vec::from_iter(failed),
        is_from_record: true,
        is_incomplete: !lists_all_unrun,
        other_configurations: Vec::new(),
    };
    if last.is_incomplete && last.is_empty() {
        return Err(PlanError::UnknownRest(reader.name()));
    }
    Ok(last)
}

/// Describes what `--rerun-failed` will run, or returns `None` if that is nothing. `when` refers to
/// the earlier run, such as "last time".
fn rerun_message(failed: usize, unrun: usize, when: &str) -> Option<String> {
    let again = match (failed, unrun) {
        (0, 0) => return None,
        (0, _) => {
            return Some(format!(
                "Running {} that did not run {when}.",
                counted(unrun, "test")
            ));
        }
        (1, _) => format!("Rerunning 1 test that failed or was flaky {when}"),
        _ => format!("Rerunning {failed} tests that failed or were flaky {when}"),
    };
    Some(match unrun {
        0 => format!("{again}."),
        _ => format!("{again}, and {unrun} that did not run."),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_a_rerun_has_the_counts() {
        for (failed, unrun, expected) in [
            (1, 0, "Rerunning 1 test that failed or was flaky last time."),
            (
                3,
                0,
                "Rerunning 3 tests that failed or were flaky last time.",
            ),
            (
                1,
                1,
                "Rerunning 1 test that failed or was flaky last time, and 1 that did not run.",
            ),
            (
                2,
                9,
                "Rerunning 2 tests that failed or were flaky last time, and 9 that did not run.",
            ),
            (0, 1, "Running 1 test that did not run last time."),
            (0, 9, "Running 9 tests that did not run last time."),
        ] {
            assert_eq!(
                rerun_message(failed, unrun, "last time").as_deref(),
                Some(expected)
            );
        }
        assert_eq!(rerun_message(0, 0, "last time"), None);
    }
}
