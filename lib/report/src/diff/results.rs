//! Collects the results of a run from its log.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::{Event, EventKind, TestCaseProvider, TestName, Verdict};
use flotilla_suites::expectations::subtests::SEPARATOR;
use serde::Serialize;

use crate::record::{EventLogReader, RecordError};

/// A test or subtest, identified by its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct NamedTest {
    /// `suite/name`.
    pub name: String,
    /// The variant, and the mode if there is one: `default, strict`.
    pub variant: String,
    /// The subtest's label as it appears in expectation lists. Empty if this is not a subtest.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subtest: String,
}

impl fmt::Display for NamedTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&quote_if_ambiguous(&self.name))?;
        if !self.subtest.is_empty() {
            write!(f, " {SEPARATOR} {}", self.subtest)
        } else if !self.variant.is_empty() {
            write!(f, " ({})", self.variant)
        } else {
            Ok(())
        }
    }
}

/// What a run records about a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordedResult {
    /// The test has this verdict.
    Verdict(Verdict),
    /// The test failed and then passed, and that fails the run.
    Flaky,
    /// The test was skipped, by this rule or option.
    Skipped(String),
    /// The test did not run.
    NotRun,
}

/// Describes the result in a form that can follow "was ".
impl fmt::Display for RecordedResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Verdict(verdict) => verdict.fmt(f),
            Self::Flaky => f.write_str("flaky"),
            Self::Skipped(rule) => write!(f, "skipped: {rule}"),
            Self::NotRun => f.write_str("not run"),
        }
    }
}

/// The results of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordedResults {
    /// The tests that ran.
    pub(super) verdicts: BTreeMap<NamedTest, Verdict>,
    /// Tests that failed and then passed.
    pub flaky: BTreeSet<NamedTest>,
    /// The flaky tests that count as failures.
    pub flaky_failures: BTreeSet<NamedTest>,
    /// Skipped tests, with the rule or option responsible. The variant is empty for tests skipped
    /// in every variant.
    skipped: BTreeMap<NamedTest, String>,
    /// Why the run is incomplete, if it is.
    pub incomplete_because: Option<String>,
    /// The test selection.
    pub selection: String,
}

impl NamedTest {
    /// Identifies a whole test, rather than one of its subtests.
    pub(crate) fn new(name: &TestName) -> Self {
        Self {
            name: name.path(),
            variant: name.variation(),
            subtest: String::new(),
        }
    }

    /// Returns a subtest of this test, by its label.
    fn subtest(&self, subtest: String) -> Self {
        Self {
            subtest,
            ..self.clone()
        }
    }
}

impl RecordedResults {
    /// Reads the log of a run.
    ///
    /// # Errors
    /// Fails if the log is corrupt.
    pub fn from_run(reader: &mut EventLogReader) -> Result<Self, RecordError> {
        let mut results = Self::default();
        reader.skip_progress();
        reader.play(&mut |event| results.note(event))?;
        results.finish(reader)?;
        Ok(results)
    }

    /// Records what an event says about the results.
    pub(super) fn note(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => {
                let test = NamedTest::new(&report.name);
                if report.flaky() {
                    self.flaky.insert(test.clone());
                }
                if report.fails_as_flaky {
                    self.flaky_failures.insert(test.clone());
                }
                for result in report.subtests().iter().flat_map(|all| &all.results) {
                    let subtest = test.subtest(result.label());
                    self.verdicts.insert(subtest, result.verdict());
                }
                if let Some(reason) = report.skip_reason() {
                    self.skipped.insert(test, reason.to_owned());
                } else {
                    self.verdicts.insert(test, report.verdict());
                }
            }
            EventKind::RunFinished(end) => {
                self.incomplete_because = end.conclusion().incomplete_because();
            }
            _ => {}
        }
    }

    /// Adds the selection and the skipped tests, which events don't contain. Call this after the last event.
    pub(super) fn finish(&mut self, reader: &EventLogReader) -> Result<(), RecordError> {
        reader.check_valid()?;
        self.selection = reader.info().selection_with_shard();
        self.skipped.extend(
            reader
                .cases()
                .skipped_tests()
                .map(|skipped| (NamedTest::new(&skipped.name), skipped.skip.rule)),
        );
        Ok(())
    }

    /// Counts the tests that ran in this run, but not in `other`.
    pub fn count_not_run_in(&self, other: &Self) -> usize {
        let ran = self.verdicts.keys();
        ran.filter(|test| !other.verdicts.contains_key(*test))
            .count()
    }

    /// Returns the tests that ran or were skipped.
    pub fn tests(&self) -> impl Iterator<Item = &NamedTest> {
        self.verdicts.keys().chain(self.skipped.keys())
    }

    /// Returns what the run records about a test.
    pub fn result_of(&self, test: &NamedTest) -> RecordedResult {
        let in_all_variants = || NamedTest {
            variant: String::new(),
            ..test.clone()
        };
        if let Some(verdict) = self.verdicts.get(test) {
            return RecordedResult::Verdict(*verdict);
        }
        let rule = self
            .skipped
            .get(test)
            .or_else(|| self.skipped.get(&in_all_variants()));
        match rule {
            Some(rule) => RecordedResult::Skipped(rule.clone()),
            None => RecordedResult::NotRun,
        }
    }
}
