//! The inputs to a selection that come from outside the tree: the results of earlier runs, and the
//! `--test-list` file.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::name::{PrintedName, without_comment};
use flotilla_messages::{FailureConditions, history_key};
use flotilla_os::ReadRoot;
use flotilla_suites::Diagnostic;
use flotilla_suites::expectations::check_test_list;
use flotilla_suites::{FilterContext, TestFilter};

use super::warnings::WarningLog;

/// A snapshot of the data that a selection reads from the history, git and `--test-list`.
#[derive(Debug, Default)]
pub struct SelectionSnapshot {
    /// The `--test-list` file.
    pub list: Option<TestList>,
    /// The `--filter` expressions.
    pub filters: Vec<TestFilter>,
    /// The facts that the filters need and the tree cannot provide.
    pub facts: Arc<FilterContext>,
    /// The tests for `--rerun-failed`.
    pub rerun: Option<RerunSelection>,
    /// The random seeds and time zones that a rerun restores from earlier failures, by the tests'
    /// stable ids.
    pub restored: Arc<HashMap<String, FailureConditions>>,
}

/// The tests that `--rerun-failed` runs, by their stable ids.
#[derive(Clone, Debug, Default)]
pub struct RerunSelection {
    /// The tests that failed or were flaky when they last ran.
    pub failed: BTreeMap<String, FailureConditions>,
    /// The other tests that did not run because a run stopped early, and have not run since.
    pub unrun: BTreeSet<String>,
    /// The history files that this was read from. Empty for a run record.
    pub files: Vec<PathBuf>,
    /// Whether the recorded run ended before it had listed all its tests, so that `unrun` lacks some.
    pub is_incomplete: bool,
    /// The configurations in which the recorded run's tests failed, other than the request's.
    pub other_configurations: Vec<String>,
    /// The run whose failures must each be rerun or reported: the specified recorded run, or else
    /// the last run without `--rerun-failed`.
    pub last_run: RedRun,
}

/// The tests that failed in an earlier run, and have not passed since.
#[derive(Clone, Debug, Default)]
pub struct RedRun {
    /// The ids of the tests that failed in one of the request's configurations.
    pub here: BTreeSet<String>,
    /// The ids of the tests that failed in other configurations.
    pub elsewhere: BTreeSet<String>,
    /// The command that reruns these failures, for display only.
    pub command: String,
    /// Whether the earlier run had the same engine and command as the request, apart from options
    /// for speed and machines, so that suggesting `command` would not help. The request then reruns
    /// all these failures with the current settings, and replaces the earlier run as the last run
    /// in the history.
    pub is_taken_over: bool,
}

impl RerunSelection {
    /// Whether there is nothing to rerun, because all tests ran and none failed.
    pub fn is_empty(&self) -> bool {
        self.failed.is_empty() && self.unrun.is_empty()
    }

    /// The full names (`suite/name`) of all tests, without duplicates.
    pub fn names(&self) -> Vec<String> {
        let names: BTreeSet<&str> = self.ids().map(|id| TestIdParts::new(id).path).collect();
        names.into_iter().map(String::from).collect()
    }

    /// The history keys of the tests.
    pub fn keys(&self) -> HashSet<u64> {
        self.ids().map(|id| history_key(id)).collect()
    }

    fn ids(&self) -> impl Iterator<Item = &String> {
        self.failed.keys().chain(&self.unrun)
    }
}

/// The parts of a [test's id](flotilla_messages::TestName::id).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TestIdParts<'a> {
    /// `mjsunit/a`
    pub path: &'a str,
    /// The variant, as it is passed to `--variants`.
    pub variant: &'a str,
    /// The mode that follows the variant in the id, such as `strict`.
    pub mode: Option<&'a str>,
}

impl<'a> TestIdParts<'a> {
    /// Splits an id into its parts.
    pub fn new(id: &'a str) -> Self {
        let (path, rest) = id.rsplit_once(" (").unwrap_or((id, ""));
        let rest = rest.trim_suffix(')');
        let (variant, mode) = rest
            .split_once(", ")
            .map_or((rest, None), |(variant, mode)| (variant, Some(mode)));
        Self {
            path,
            variant,
            mode,
        }
    }
}

/// Why a `--test-list` file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TestListError {
    /// The file is missing, unreadable or not UTF-8.
    #[error("--test-list: cannot read {}: {source}", .path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file is not a list.
    #[error("--test-list: {0}")]
    Content(#[from] Diagnostic),
    /// The file contains only comments and blank lines.
    #[error("--test-list: {} lists no tests", .0.display())]
    Empty(PathBuf),
}

/// Returns a function that tells whether a TESTS argument, or its suite, is among `names`.
pub(crate) fn names_any(names: &[String]) -> impl Fn(&str) -> bool {
    let names = BTreeSet::from_iter(names.iter().map(String::as_str));
    move |test| {
        let test = test.trim_prefix("./");
        let written = PrintedName::parse(test).map_or(test, |printed| printed.written);
        // The suite follows the test root in a path such as `tests/unit/a.js`.
        let mut suites = test.split('/').take(2);
        names.contains(test) || names.contains(written) || suites.any(|suite| names.contains(suite))
    }
}

/// The tests listed in a file.
#[derive(Debug)]
pub struct TestList {
    path: PathBuf,
    /// Each test with its 1-based line number.
    pub tests: Vec<(usize, String)>,
}

impl TestList {
    /// Reads a file with one TESTS argument per line. Blank lines and `#` comments are ignored.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or if it is empty and there are no other TESTS
    /// (`is_alone`). V8's runner would run all tests in that case.
    pub fn read(path: &Path, is_alone: bool, warnings: &WarningLog) -> Result<Self, TestListError> {
        let text = ReadRoot::default()
            .read_named_text(path)
            .map_err(|source| TestListError::Read {
                path: path.into(),
                source,
            })?;
        check_test_list(path, &text)?;
        let lines = text.lines().map(|line| without_comment(line).to_owned());
        let tests: Vec<(usize, String)> = (1..)
            .zip(lines)
            .filter(|(_, test)| !test.is_empty())
            .collect();
        if tests.is_empty() {
            let error = TestListError::Empty(path.into());
            if is_alone {
                return Err(error);
            }
            warnings.warn(format!("warning: {error}"));
        }
        Ok(Self {
            path: path.into(),
            tests,
        })
    }

    /// Returns `--test-list: FILE:LINE: TEST` for each line whose test or suite is in `unknown`.
    pub fn lines_naming(&self, unknown: &[String]) -> Vec<String> {
        let is_unknown = names_any(unknown);
        let lines = self.tests.iter().filter(|(_, test)| is_unknown(test));
        lines
            .map(|(line, test)| format!("--test-list: {}:{line}: {test}", self.path.display()))
            .collect()
    }
}
