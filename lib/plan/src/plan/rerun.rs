//! `--rerun-failed`: running only the tests that failed before.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::untrusted::{LONG, NAME, untrusted_text};
use flotilla_messages::wording::{counted, short_list};
use flotilla_messages::{
    CaseId, ExitCode, FailureConditions, HostFileSkips, RunOmission, SkippedTest, TestCase,
    TestCaseProvider, TestEntry, TestName, UnrunnableTest, history_key,
};
use flotilla_report::Console;

use crate::request::{RerunSelection, TestIdParts};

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
/// none. With `prints_notices`, prints how many there are, and which random seeds and time zones
/// are restored.
pub fn select_for_rerun(
    cases: Arc<dyn TestCaseProvider>,
    last: &RerunSelection,
    restored: &HashMap<String, FailureConditions>,
    prints_notices: bool,
) -> Option<Arc<dyn TestCaseProvider>> {
    let present: HashSet<u64> = cases.entries().map(|entry| entry.history_key).collect();
    let is_present = |id: &&String| present.contains(&history_key(id));
    let failed = Vec::from_iter(last.failed.keys().filter(is_present));
    let mut keys = last.keys();
    let mut failed_count = failed.len();
    if last.last_run.is_taken_over {
        // If a test failed in a variant that is no longer configured, rerun it in the configured
        // variants.
        let absent = last.last_run.here.iter().filter(|id| !is_present(id));
        let paths = HashSet::<&str>::from_iter(absent.map(|id| TestIdParts::new(id).path));
        if !paths.is_empty() {
            let others = cases
                .entries()
                .filter(|entry| paths.contains(&*cases.name(entry.id).path()));
            failed_count += others
                .filter(|entry| keys.insert(entry.history_key))
                .count();
        }
    }
    let when = if last.files.is_empty() {
        "in that run"
    } else {
        "last time"
    };
    let line = rerun_message(
        failed_count,
        last.unrun.iter().filter(is_present).count(),
        when,
    )?;
    if prints_notices {
        let mut console = Console::monochrome();
        console.line(&line);
        if let Some(line) = restored_message(failed.iter().filter_map(|id| restored.get(*id))) {
            console.line(&line);
        }
    }
    let is_selected = move |entry: &TestEntry| keys.contains(&entry.history_key);
    Some(Arc::new(SelectedCases {
        cases,
        is_selected: Box::new(is_selected),
    }))
}

/// Prints a notice if the recorded run's tests failed with other builds or options, because a
/// passing rerun does not show that those failures are fixed.
pub fn print_other_configurations(last: &RerunSelection) {
    if !last.other_configurations.is_empty() {
        notice!(
            "runner: that run's tests failed in another configuration: {}\n\
             help: to rerun them there, pass the same engine, binary and options",
            untrusted_text(last.other_configurations.join(", "), LONG)
        );
    }
}

/// Returns the omission of the tests that a record does not list, although they did not run.
pub fn unlisted_rest(last: &RerunSelection) -> Option<RunOmission> {
    last.is_incomplete.then(|| RunOmission::new("the tests that the earlier run never reached, which its log does not list (to run them, leave out --rerun-failed)", ExitCode::Failed))
}

/// Returns the message that lists the random seeds and time zones that a rerun restores, if there
/// are any.
fn restored_message<'a>(restored: impl Iterator<Item = &'a FailureConditions>) -> Option<String> {
    let mut values = BTreeSet::new();
    for FailureConditions { seed, zone } in restored {
        values.extend(seed.map(|seed| format!("--random-seed={seed}")));
        values.extend(
            zone.as_ref()
                .map(|zone| format!("TZ={}", untrusted_text(zone, NAME))),
        );
    }
    (!values.is_empty()).then(|| format!("Restored from the failures: {}", short_list(values, 4)))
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
