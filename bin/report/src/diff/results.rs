//! Reads results from JSON results files and recorded runs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::{Cases, Conclusion, Event, EventKind, Outcome, TestName, Verdict};
use flotilla_suites::expectations::subtests::SEPARATOR;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use crate::record::{RecordError, RunReader};
use crate::{Context, TestNames};

/// An error reading a results file.
#[derive(Debug, thiserror::Error)]
pub enum ResultsError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file is not JSON, or does not hold results.
    #[error("cannot compare {}: it contains no test results: {source}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The parse error, with its line and column.
        source: serde_json::Error,
    },
}

/// A test, as identified in a results file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct NamedTest {
    /// `suite/name`.
    pub name: String,
    /// The variant, and the mode if there is one: `default, strict`; empty if the file has none.
    pub variant: String,
    /// The build, such as `x64.release`, if the file contains several. Otherwise empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub build: String,
    /// The subtest's label as it appears in expectation lists. Empty if this is not a subtest.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subtest: String,
}

impl fmt::Display for NamedTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&quote_if_ambiguous(&self.name))?;
        match (self.variant.as_str(), self.build.as_str()) {
            _ if !self.subtest.is_empty() => write!(f, " {SEPARATOR} {}", self.subtest),
            ("", "") => Ok(()),
            (variant, "") => write!(f, " ({variant})"),
            ("", build) => write!(f, " ({build})"),
            (variant, build) => write!(f, " ({variant}, {build})"),
        }
    }
}

/// What a file records about a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordedResult {
    /// The test has this verdict.
    Verdict(Verdict),

    /// The test had its expected result or did not run.
    Unlisted,
    /// The test was skipped, by this rule or option.
    Skipped(String),
    /// The test did not run.
    NotRun,
}

/// The results from a results file or a recorded run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Results {
    /// Whether the file omits the tests that had their expected result, as the files written by
    /// V8's upstream runners do.
    pub omits_expected: bool,
    /// The tests listed in the file, excluding skipped ones.
    verdicts: BTreeMap<NamedTest, Verdict>,
    /// Tests that failed and then passed.
    pub flaky: BTreeSet<NamedTest>,
    /// The flaky tests that count as failures.
    pub flaky_failures: BTreeSet<NamedTest>,
    /// Skipped tests, with the rule or option responsible. The variant is empty for tests skipped
    /// in every variant.
    skipped: BTreeMap<NamedTest, String>,
    /// Why the run is incomplete, if it is.
    pub incomplete_because: Option<String>,
    /// The test selection, if the file records it.
    pub selection: Option<String>,
}

/// One run's results. V8's runners before 9 write a list of them, one for each architecture and
/// mode.
#[derive(Deserialize)]
#[serde(expecting = "an object with results")]
struct ResultsFile {
    arch: Option<String>,
    mode: Option<String>,
    results: Vec<AttemptRecord>,

    verdicts: Option<BTreeMap<VerdictWord, TestNames>>,
    #[serde(default)]
    skipped: Vec<SkippedRecord>,
    #[serde(default)]
    subtests: Vec<SubtestsRecord>,
    conclusion: Option<Conclusion>,
    selection: Option<String>,
}

/// One attempt at one test.
#[derive(Deserialize)]
#[serde(expecting = "an object with name and result")]
struct AttemptRecord {
    name: String,
    #[serde(default)]
    variant: Option<String>,
    #[serde(default)]
    subtest: Option<String>,
    #[serde(deserialize_with = "outcome")]
    result: Outcome,
    #[serde(default)]
    expected: Vec<String>,
    #[serde(default)]
    run: u32,
    #[serde(default)]
    flaky: bool,
    #[serde(default)]
    fails_as_flaky: bool,
}

/// The labels of the subtests of one test, by their verdicts.
#[derive(Deserialize)]
struct SubtestsRecord {
    name: String,
    variant: String,
    verdicts: BTreeMap<VerdictWord, Vec<String>>,
}

/// Tests that were skipped for the same reason.
#[derive(Deserialize)]
struct SkippedRecord {
    rule: String,
    tests: TestNames,
}

/// A verdict as spelled in Flotilla's reports.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct VerdictWord(Verdict);

impl<'de> Deserialize<'de> for VerdictWord {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let word = String::deserialize(deserializer)?;
        Verdict::named(&word)
            .map(Self)
            .ok_or_else(|| D::Error::custom(format!("unknown verdict '{word}'")))
    }
}

fn outcome<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Outcome, D::Error> {
    let word = String::deserialize(deserializer)?;
    Outcome::named(&word).ok_or_else(|| D::Error::custom(format!("unknown outcome '{word}'")))
}

impl NamedTest {
    /// Returns a subtest of this test, by its label.
    fn subtest(&self, subtest: String) -> Self {
        Self {
            subtest,
            ..self.clone()
        }
    }
}

impl Results {
    /// Reads a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or does not contain results.
    pub fn read(path: &Path) -> Result<Self, ResultsError> {
        let bytes = std::fs::read(path).map_err(|source| ResultsError::Read {
            path: path.into(),
            source,
        })?;
        Self::parse(&bytes).map_err(|source| ResultsError::Content {
            path: path.into(),
            source,
        })
    }

    /// Reads the log of a run.
    ///
    /// # Errors
    /// Fails if the log is corrupt.
    pub fn from_run(reader: &mut RunReader) -> Result<Self, RecordError> {
        Self::from_watched_run(reader, &mut |_| ())
    }

    /// Reads the log of a run, and passes each event on to `watcher`.
    ///
    /// # Errors
    /// Fails if the log is corrupt.
    pub fn from_watched_run(
        reader: &mut RunReader,
        watcher: &mut dyn FnMut(&Event),
    ) -> Result<Self, RecordError> {
        let test = |name: &TestName| NamedTest {
            name: name.path(),
            variant: name.variation(),
            build: String::new(),
            subtest: String::new(),
        };
        let selection = Some(Context::from_record(reader).selection_with_shard());
        let mut results = Self {
            selection,
            ..Self::default()
        };
        reader.play(&mut |event| {
            match &event.kind {
                EventKind::Finished(report) => {
                    if report.flaky() {
                        results.flaky.insert(test(&report.name));
                    }
                    if report.fails_as_flaky {
                        results.flaky_failures.insert(test(&report.name));
                    }
                    if let Some(reason) = report.skip_reason() {
                        results
                            .skipped
                            .insert(test(&report.name), reason.to_owned());
                    } else {
                        results
                            .verdicts
                            .insert(test(&report.name), report.verdict());
                    }
                    for result in report.subtests().iter().flat_map(|all| &all.results) {
                        let subtest = test(&report.name).subtest(result.label());
                        results.verdicts.insert(subtest, result.verdict());
                    }
                }
                EventKind::RunFinished(end) => {
                    results.incomplete_because = end.conclusion().incomplete_because();
                }
                _ => {}
            }
            watcher(event);
        })?;
        reader.check_valid()?;
        results.skipped.extend(
            reader
                .cases()
                .skipped_tests()
                .map(|skipped| (test(&skipped.name), skipped.skip.rule)),
        );
        Ok(results)
    }

    /// Parses the contents of a results file.
    ///
    /// # Errors
    /// Fails if the bytes are not JSON or do not contain results.
    pub fn parse(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        let documents: Vec<ResultsFile> = if bytes.trim_ascii_start().starts_with(b"[") {
            serde_json::from_slice(bytes)?
        } else {
            vec![serde_json::from_slice(bytes)?]
        };
        if documents.is_empty() {
            return Err(serde_json::Error::custom("the list of runs is empty"));
        }

        let several = documents.len() > 1;
        let mut results = Self {
            omits_expected: documents.iter().any(|file| file.verdicts.is_none()),
            ..Self::default()
        };
        for document in documents {
            let part = |text: &Option<String>| text.clone().unwrap_or_default();
            let build = if several {
                format!("{}.{}", part(&document.arch), part(&document.mode))
            } else {
                String::new()
            };
            results.add(document, &build);
        }
        Ok(results)
    }

    fn add(&mut self, document: ResultsFile, build: &str) {
        let is_ours = document.verdicts.is_some();
        let test = |variant: &str, name: String| NamedTest {
            name,
            variant: variant.into(),
            build: build.into(),
            subtest: String::new(),
        };

        // The file lists unexpected results and reruns. The last entry for a test wins.
        for record in document.results {
            let parts = [record.variant, record.subtest];
            let variant = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
            let test = test(&variant, record.name);
            let as_expected = record
                .expected
                .iter()
                .any(|word| word == record.result.as_str());
            let is_flaky = if is_ours {
                record.flaky
            } else {
                record.run > 1 && as_expected
            };
            if record.fails_as_flaky {
                self.flaky_failures.insert(test.clone());
            }
            if is_flaky {
                self.flaky.insert(test.clone());
            } else {
                self.flaky.remove(&test);
            }
            self.verdicts.insert(
                test,
                Verdict {
                    outcome: record.result,
                    as_expected: is_flaky,
                },
            );
        }
        for (VerdictWord(verdict), names) in document.verdicts.into_iter().flatten() {
            for (variant, name) in names.tests() {
                self.verdicts.insert(test(variant, name), verdict);
            }
        }
        for record in document.subtests {
            let file = test(&record.variant, record.name);
            for (VerdictWord(verdict), labels) in record.verdicts {
                for label in labels {
                    self.verdicts.insert(file.subtest(label), verdict);
                }
            }
        }
        for SkippedRecord { rule, tests } in document.skipped {
            for (variant, name) in tests.tests() {
                self.skipped.insert(test(variant, name), rule.clone());
            }
        }
        // A file with several runs is incomplete if any of them is.
        if let Some(conclusion) = document.conclusion
            && self.incomplete_because.is_none()
        {
            self.incomplete_because = conclusion.incomplete_because();
        }
        self.selection = document.selection;
    }

    /// Returns the tests that the file lists as having run.
    pub fn ran(&self) -> impl Iterator<Item = &NamedTest> {
        self.verdicts.keys()
    }

    /// Whether a test is among [those that ran](Self::ran).
    pub fn has_run(&self, test: &NamedTest) -> bool {
        self.verdicts.contains_key(test)
    }

    /// Returns all tests listed in the file.
    pub fn tests(&self) -> impl Iterator<Item = &NamedTest> {
        self.verdicts.keys().chain(self.skipped.keys())
    }

    /// Returns what the file records about a test.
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
            None if self.omits_expected => RecordedResult::Unlisted,
            None => RecordedResult::NotRun,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parsed(text: &str) -> Results {
        Results::parse(text.as_bytes()).unwrap()
    }

    /// Returns the tests with their verdicts from the file, formatted for display.
    fn told(results: &Results) -> Vec<String> {
        let told = |(test, verdict)| format!("{test}: {verdict}");
        results.verdicts.iter().map(told).collect()
    }

    #[test]
    fn our_own_files_have_the_verdict_of_each_test() {
        let results = parsed(
            r#"{"results": [
                {"name": "s/f", "variant": "default", "run": 1, "result": "FAIL", "expected": ["PASS"], "flaky": true},
                {"name": "s/f", "variant": "default", "run": 2, "result": "PASS", "expected": ["PASS"], "flaky": true},
                {"name": "s/b", "variant": "default", "subtest": "strict", "result": "PASS", "expected": ["FAIL"]}
            ],
            "verdicts": {"PASS": {"default": {"s": ["a", "f"]}}, "XPASS": {"default, strict": {"s": ["b"]}},
                         "XFAIL (CRASH)": {"default": {"s": ["c"]}}},
            "skipped": [{"rule": "d*", "tests": {"": {"s": ["d"]}}}],
            "conclusion": {"status": "incomplete", "exit_code": 3, "failures": [], "gaps": ["7 not run"]}}"#,
        );
        let wanted = [
            "s/a (default): PASS",
            "s/b (default, strict): XPASS",
            "s/c (default): XFAIL (CRASH)",
        ];
        assert_eq!(told(&results)[..3], wanted);
        assert_eq!(
            results
                .flaky
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>(),
            ["s/f (default)"]
        );
        assert_eq!(
            (
                results.omits_expected,
                results.incomplete_because.as_deref()
            ),
            (false, Some("7 not run"))
        );
        let named = |name: &str| NamedTest {
            name: name.into(),
            variant: "stress".into(),
            build: String::new(),
            subtest: String::new(),
        };
        assert_eq!(
            results.result_of(&named("s/d")),
            RecordedResult::Skipped("d*".into()),
            "in every variant"
        );
        assert_eq!(results.result_of(&named("s/e")), RecordedResult::NotRun);
    }

    #[test]
    fn v8s_own_files_of_all_versions_are_read() {
        let record = |name: &str, run: u32, result: &str| {
            format!(
                r#"{{"name": "{name}", "variant": "stress", "run": {run}, "result": "{result}", "expected": ["PASS"], "flags": []}}"#
            )
        };
        let of_92 = format!(
            r#"{{"results": [{}, {}, {}, {}], "slowest_tests": [], "duration_mean": 0.1, "test_total": 9}}"#,
            record("s/a", 1, "CRASH"),
            record("s/a", 2, "PASS"),
            record("s/b", 1, "FAIL"),
            record("s/b", 2, "TIMEOUT"),
        );
        let results = parsed(&of_92);
        assert_eq!(
            told(&results),
            ["s/a (stress): PASS", "s/b (stress): TIMEOUT"]
        );
        assert_eq!((results.flaky.len(), results.omits_expected), (1, true));
        let part = |arch: &str| {
            format!(
                r#"{{"arch": "{arch}", "mode": "release", "results": [{}], "duration_mean": null}}"#,
                record("s/a", 1, "FAIL")
            )
        };
        let results = parsed(&format!("[{}, {}]", part("x64"), part("ia32")));
        assert_eq!(
            told(&results),
            [
                "s/a (stress, ia32.release): FAIL",
                "s/a (stress, x64.release): FAIL"
            ]
        );
        assert_eq!(
            told(&parsed(&format!("[{}]", part("x64")))),
            ["s/a (stress): FAIL"]
        );
    }

    #[test]
    fn a_file_without_results_is_refused_with_the_place() {
        for (text, said) in [
            ("", "EOF while parsing a value at line 1 column 0"),
            ("no json", "expected ident at line 1 column 2"),
            (
                "{\"tests\": []}",
                "missing field `results` at line 1 column 13",
            ),
            (
                "{\"results\": 7}",
                "invalid type: integer `7`, expected a sequence at line 1 column 13",
            ),
            (
                "{\"results\": [{\"name\": \"a\"}]}",
                "missing field `result` at line 1 column 26",
            ),
            (
                "{\"results\": [{\"result\": \"GOOD\"}]}",
                "unknown outcome 'GOOD' at line 1 column 31",
            ),
            (
                "{\"results\": [], \"verdicts\": {\"OK\": {}}}",
                "unknown verdict 'OK' at line 1 column 33",
            ),
            ("[]", "the list of runs is empty"),
            (
                "[7]",
                "invalid type: integer `7`, expected an object with results at line 1 column 2",
            ),
            (
                "{\"results\": []} {}",
                "trailing characters at line 1 column 17",
            ),
        ] {
            assert_eq!(
                Results::parse(text.as_bytes()).unwrap_err().to_string(),
                said,
                "{text}"
            );
        }
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = Results::parse(&bytes);
        }

        #[test]
        fn a_file_with_some_bytes_changed_is_read_or_refused(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6)
        ) {
            let text = r#"[{"arch": "x64", "results": [{"name": "s/a", "variant": "v", "run": 2, "result": "FAIL",
                           "expected": ["PASS"], "flaky": true}], "verdicts": {"PASS": {"v": {"s": ["a", "b"]}}}}]"#;
            let mut bytes = text.as_bytes().to_owned();
            for (at, byte) in changes {
                let at = at.index(bytes.len());
                bytes[at] = byte;
            }
            if let Ok(results) = Results::parse(&bytes) {
                prop_assert!(results.flaky.iter().all(|test| results.verdicts.contains_key(test)));
            }
        }
    }
}
