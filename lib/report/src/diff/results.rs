//! Collects the results of a run from its log.

use std::collections::BTreeMap;
use std::fmt;

use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::{
    Event, EventKind, Outcome, TestCaseProvider, TestName, TestReport, Verdict,
};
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
    /// The test ran.
    Judged(JudgedResult),
    /// The test was skipped, by this rule or option.
    Skipped(String),
    /// The test did not run.
    NotRun,
}

/// The result of a test that ran, with its expectation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JudgedResult {
    /// The verdict of the last attempt.
    pub verdict: Verdict,
    /// For each outcome, whether the run's lists accept it. A log doesn't say that for subtests.
    pub(super) accepted: [bool; Outcome::ALL.len()],
    /// Whether an earlier attempt in the same run had an unexpected outcome.
    pub is_flaky: bool,
    /// Whether that fails the run.
    pub(super) fails_as_flaky: bool,
}

impl JudgedResult {
    /// Creates the result of a single attempt whose expectation is unknown.
    pub(super) fn new(verdict: Verdict) -> Self {
        Self {
            verdict,
            accepted: Default::default(),
            is_flaky: false,
            fails_as_flaky: false,
        }
    }

    fn of_report(report: &TestReport) -> Self {
        let mut result = Self {
            is_flaky: report.flaky(),
            fails_as_flaky: report.fails_as_flaky,
            ..Self::new(report.verdict())
        };
        for outcome in report
            .case
            .iter()
            .flat_map(|case| &case.expectation.outcomes)
        {
            result.accepted[*outcome as usize] = true;
        }
        result
    }
}

/// Describes the result in a form that can follow "was ".
impl fmt::Display for RecordedResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Judged(result) if result.is_flaky => f.write_str("flaky"),
            Self::Judged(result) => result.verdict.fmt(f),
            Self::Skipped(rule) => write!(f, "skipped: {rule}"),
            Self::NotRun => f.write_str("not run"),
        }
    }
}

/// The results of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordedResults {
    /// The tests that ran.
    pub(super) judged: BTreeMap<NamedTest, JudgedResult>,
    /// Skipped tests, with the rule or option responsible. For a test that is skipped in every
    /// variant, the variant is empty, or only has the label of a configuration.
    pub(super) skipped: BTreeMap<NamedTest, String>,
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
                for result in report.subtests().iter().flat_map(|all| &all.results) {
                    let (subtest, verdict) = (test.subtest(result.label()), result.verdict());
                    if verdict.outcome == Outcome::Skip {
                        self.skipped.insert(subtest, "by the test itself".into());
                    } else {
                        self.judged.insert(subtest, JudgedResult::new(verdict));
                    }
                }
                if let Some(reason) = report.skip_reason() {
                    self.skipped.insert(test, reason.to_owned());
                } else {
                    self.judged.insert(test, JudgedResult::of_report(report));
                }
            }
            EventKind::RunFinished(end) => {
                self.incomplete_because = end.conclusion().incomplete_because();
            }
            _ => {}
        }
    }

    /// Adds the selection and the skipped tests, which events don't contain. Call this after the
    /// last event.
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
        let ran = self.judged.keys();
        ran.filter(|test| !other.judged.contains_key(*test)).count()
    }

    /// Returns the tests that ran or were skipped.
    pub fn tests(&self) -> impl Iterator<Item = &NamedTest> {
        self.judged.keys().chain(self.skipped.keys())
    }

    /// Returns what the run records about a test.
    pub fn result_of(&self, test: &NamedTest) -> RecordedResult {
        if let Some(result) = self.judged.get(test) {
            return RecordedResult::Judged(*result);
        }
        // A skip of `a (linux)` covers `a (strict, linux)`, and one of `a` covers both.
        let variant = &*test.variant;
        let tails = variant
            .match_indices(", ")
            .map(|(at, _)| &variant[at + 2..]);
        let mut variants = [variant].into_iter().chain(tails).chain([""]);
        let rule = variants.find_map(|variant| {
            self.skipped.get(&NamedTest {
                variant: variant.into(),
                ..test.clone()
            })
        });
        rule.cloned()
            .map_or(RecordedResult::NotRun, RecordedResult::Skipped)
    }
}
