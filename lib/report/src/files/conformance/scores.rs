//! Counts the files that pass, by directory, edition and feature.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use flotilla_messages::is_regex_literal;
use flotilla_messages::subtests::split_variant;
use flotilla_messages::untrusted::plain_message;
use flotilla_messages::{
    CaseId, FailureReason, Outcome, SubtestResults, SubtestStatus, TestCase, TestCaseProvider,
    TestLabels, TestName, TestReport,
};
use flotilla_suites::{EcmaEdition, EditionHints, ScoringMethod, TEST262, WPT};
use regex::{Captures, Regex};
use serde::{Serialize, Serializer};

use crate::record::RunInfo;
use crate::text::constant_regex;

/// A function that returns the labels of a test.
pub type LabelLookup = Box<dyn Fn(CaseId) -> Option<TestLabels> + Send>;

/// A user-facing explanation of [`ConformanceScores::features`].
pub const FEATURE_RULE: &str =
    "A feature's score excludes files that also need another, entirely missing feature.";

/// The points of a file that passes entirely.
const FULL_POINTS: u64 = 1_000_000_000;

/// Pass and skip counts for a set of test files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ConformanceScore {
    /// The number of files whose runs all passed.
    pub passed: u64,
    /// The number of files that were skipped in some mode and failed in none.
    pub skipped: u64,
    /// The number of files, including skipped ones, so that skipping a test cannot improve the
    /// score.
    pub tests: u64,
    /// The sum of the files' points. Only a file with subtests can earn a fraction of
    /// [`FULL_POINTS`].
    #[serde(serialize_with = "in_files")]
    points: u64,
    /// The number of WPT subtests that passed.
    #[serde(skip)]
    pub passed_subtests: u64,
    /// The number of WPT subtests that were reported.
    #[serde(skip)]
    pub subtests: u64,
}

/// Serializes points as a number of files, which may be fractional.
fn in_files<S: Serializer>(points: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(*points as f64 / FULL_POINTS as f64)
}

impl ConformanceScore {
    /// Counts a file.
    pub(super) fn add(&mut self, file: &ScoredFile) {
        let mut points = 0;
        for (_, run) in &file.runs {
            points += run.points;
            self.passed_subtests += run.passed_subtests;
            self.subtests += run.subtests;
        }
        points /= file.runs.len() as u64;
        self.points += points;
        self.passed += u64::from(points == FULL_POINTS);
        self.skipped += u64::from(file.result == FileResult::Skipped && points == 0);
        self.tests += 1;
    }

    /// Returns the mean of the files' scores, from 0 to 1.
    pub fn rate(self) -> f64 {
        self.points as f64 / (self.tests.max(1) * FULL_POINTS) as f64
    }

    /// Returns the number of files that ran and did not pass.
    pub fn failed(self) -> u64 {
        self.tests - self.passed - self.skipped
    }

    /// Returns the percentage, rounded down to a tenth so that 100 means that every test passes.
    pub fn percent(self) -> String {
        if self.tests == 0 {
            return "no score".into();
        }
        let tenths = self.points / (FULL_POINTS / 1000) / self.tests;
        format!("{}.{} %", tenths / 10, tenths % 10)
    }
}

/// What one run of a file contributes to the score. Worse runs sort first.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ScoredRun {
    points: u64,
    /// Why it failed. Reversed, so that a failure sorts before a skip.
    cause: Reverse<Option<FailureCause>>,
    passed_subtests: u64,
    subtests: u64,
}

/// Why a run failed, whether or not that was expected.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureCause {
    /// See [`FailureReason::cause`].
    pub text: String,
    /// The first line of the message, with its values but without absolute paths.
    pub message: String,
    /// The failing line of the test's own file, from 1.
    pub line: Option<usize>,
}

impl FailureCause {
    fn of(report: &TestReport, root: &str) -> Option<Self> {
        if let Some(subtests) = report.subtests()
            && subtests.process == Outcome::Pass
        {
            let failing = subtests.with_failures_as_unexpected()?;
            let first = flotilla_judge::unexpected_subtests(&failing)
                .into_iter()
                .next()?;
            return Some(Self::new(
                FailureReason::from_printed(&first.summary()),
                first.line,
                root,
            ));
        }
        let reason = match &report.why {
            _ if report.outcome == Outcome::Skip => return None,
            // Such a reason may contain commands and the names of machines.
            _ if report.output.is_none() => "the test could not be run".into(),
            why => why.clone()?,
        };
        let source = report.case.as_ref().and_then(TestCase::source_file);
        let place = report
            .failing_line()
            .filter(|place| source == Some(&place.file));
        Some(Self::new(reason, place.map(|place| place.line), root))
    }

    fn new(mut reason: FailureReason, line: Option<usize>, root: &str) -> Self {
        // `without_paths` ends a path at a space. Replace the spaces in the project's root first,
        // or the rest of the root would be published.
        let message = plain_message(&reason.message).replace(root, &root.replace(' ', "_"));
        reason.message = without_paths(&message);
        Self {
            text: reason.cause(),
            message: reason.message.lines().next().unwrap_or_default().into(),
            line,
        }
    }
}

/// Replaces absolute paths with `FILE` in text that will be published. A space is assumed to end a
/// path, so that the failure's reason after it is preserved.
pub fn without_paths(text: &str) -> String {
    static PATH: LazyLock<Regex> = LazyLock::new(|| {
        constant_regex(
            r#"(?<url>(?:http|ws)s?://[\w.:/%~@-]*)|(?-u:(?:\B|\\[nt]|-[IL])/(?:\w/)?[\w.-]{2,}/|\b[A-Z]:\\)[\w.@][^\s'"»)]*"#,
        )
    });
    let replacement = |found: &Captures<'_>| {
        if found.name("url").is_some() || is_regex_literal(&found[0]) {
            found[0].to_owned()
        } else {
            "FILE".to_owned()
        }
    };
    PATH.replace_all(text, replacement).into_owned()
}

impl ScoredRun {
    /// Awards points for the share of the subtests that pass.
    fn count(&mut self, subtests: &SubtestResults) {
        for subtest in subtests.without_harness() {
            self.passed_subtests += u64::from(subtest.status == SubtestStatus::Pass);
            self.subtests += 1;
        }
        let mut all = self.subtests;
        // A harness error may have prevented further subtests from being created, so don't award
        // full points.
        if self.passed_subtests == all && !subtests.is_complete() || all == 0 {
            all += 1;
        }
        if subtests.process != Outcome::Crash {
            self.points = FULL_POINTS * self.passed_subtests / all;
        }
    }
}

/// A file's result: the worst of its runs, such as the strict and the sloppy one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FileResult {
    Passed,
    Skipped,
    Failed,
}

/// A test file and its results.
#[derive(Debug)]
pub(super) struct ScoredFile {
    /// The file's directory, or its Node.js module.
    pub directory: String,
    pub edition: EcmaEdition,
    features: Vec<String>,
    is_negative: bool,
    result: FileResult,
    /// The worst run of each WPT variant, such as `?1-10`. Never empty. Most files have one,
    /// for which a map would allocate a kilobyte.
    runs: Vec<(String, ScoredRun)>,
}

impl ScoredFile {
    /// Returns why it failed. Of several causes, the choice doesn't depend on the order of the runs.
    pub fn cause(&self) -> Option<&FailureCause> {
        self.runs.iter().flat_map(|(_, run)| &run.cause.0).min()
    }

    /// Returns the features that it [counts towards](ConformanceScores::features), given the `missing` ones.
    pub fn counted_features(&self, missing: &BTreeSet<&str>) -> Vec<&str> {
        let mut features = Vec::from_iter(self.features.iter().map(String::as_str));
        features.retain(|feature| {
            self.features
                .iter()
                .all(|other| other == feature || !missing.contains(other.as_str()))
        });
        features
    }
}

/// The scores of a run.
#[derive(Debug, Default)]
pub struct ConformanceScores {
    /// The files that count towards the score, by name.
    pub(super) files: BTreeMap<String, ScoredFile>,
    /// WPT's `.window.js` and `.worker.js` files. They are optional for hosts, so they are scored
    /// separately.
    pub(super) other_scope_files: BTreeMap<String, ScoredFile>,
    /// The scoring method. Only test262 has editions and features, and Node.js uses modules instead
    /// of directories.
    pub scoring: ScoringMethod,
}

impl ConformanceScores {
    /// Returns the name of the suite, for titles.
    pub fn suite(&self) -> &'static str {
        match self.scoring {
            ScoringMethod::ByFeature => TEST262,
            ScoringMethod::ByModule => "Node.js tests",
            ScoringMethod::BySubtest => "WPT",
        }
    }

    /// Returns a user-facing explanation of how the score is computed.
    pub fn rule(&self) -> &'static str {
        match self.scoring {
            ScoringMethod::BySubtest => {
                "The score is the mean subtest pass rate of the .any.js files. A file that crashes or is \
                 skipped scores 0."
            }
            _ => "A skipped file counts as not passed.",
        }
    }

    /// Returns the scores of WPT's `.window.js` and `.worker.js` files.
    pub fn other_scopes(&self) -> Vec<(String, ConformanceScore)> {
        let mut scores: BTreeMap<String, ConformanceScore> = BTreeMap::new();
        for (name, file) in &self.other_scope_files {
            let scope = name.rsplit('.').next().unwrap_or_default();
            scores.entry(format!(".{scope}.js")).or_default().add(file);
        }
        scores.into_iter().collect()
    }

    /// Returns the score of all files.
    pub fn total(&self) -> ConformanceScore {
        let mut total = ConformanceScore::default();
        for file in self.files.values() {
            total.add(file);
        }
        total
    }

    /// Returns the path and the recursive score of each directory down to `depth`.
    pub fn directories(&self, depth: usize) -> Vec<(String, ConformanceScore)> {
        // The keys are path components, so each directory sorts directly before its subdirectories.
        let mut scores: BTreeMap<Vec<&str>, ConformanceScore> = BTreeMap::new();
        for file in self.files.values() {
            let mut path = Vec::new();
            for name in file.directory.split('/').take(depth) {
                path.push(name);
                scores.entry(path.clone()).or_default().add(file);
            }
        }
        scores
            .into_iter()
            .map(|(path, score)| (path.join("/"), score))
            .collect()
    }

    /// Returns the name and the score of each edition, in order.
    pub fn editions(&self) -> Vec<(String, ConformanceScore)> {
        if self.scoring != ScoringMethod::ByFeature {
            return Vec::new();
        }
        let mut scores: BTreeMap<EcmaEdition, ConformanceScore> = BTreeMap::new();
        for file in self.files.values() {
            scores.entry(file.edition).or_default().add(file);
        }
        let named =
            |(edition, score): (EcmaEdition, ConformanceScore)| (edition.to_string(), score);
        scores.into_iter().map(named).collect()
    }

    /// Returns the score of each feature. A file is excluded from a feature if it also needs
    /// another feature that is entirely missing: a Temporal test that uses a BigInt says nothing
    /// about BigInt on an engine without Temporal.
    pub fn features(&self) -> BTreeMap<&str, ConformanceScore> {
        let missing = self.missing_features();
        let mut scores: BTreeMap<&str, ConformanceScore> = BTreeMap::new();
        for file in self.files.values() {
            for feature in file.counted_features(&missing) {
                scores.entry(feature).or_default().add(file);
            }
        }
        scores
    }

    /// Returns the [features](Self::features) in alphabetical order. An engine that lacks a feature
    /// still passes its negative tests, so such scores have a note.
    pub fn features_with_notes(&self) -> Vec<(&str, ConformanceScore, Option<&'static str>)> {
        let mut working = BTreeSet::new();
        for file in self.files.values() {
            if file.result == FileResult::Passed && !file.is_negative {
                working.extend(file.features.iter().map(String::as_str));
            }
        }
        let mut rows = Vec::new();
        for (name, score) in self.features() {
            let is_misleading = score.passed > 0 && !working.contains(name);
            rows.push((
                name,
                score,
                is_misleading.then_some("only negative tests pass"),
            ));
        }
        rows.sort_by_cached_key(|(name, ..)| name.to_lowercase());
        rows
    }

    /// Returns the features for which no file passes. Excludes a feature if all of its files also
    /// need a larger missing feature, which explains their failure.
    pub(super) fn missing_features(&self) -> BTreeSet<&str> {
        let mut files_of: BTreeMap<&str, Vec<&ScoredFile>> = BTreeMap::new();
        for file in self.files.values() {
            for feature in &file.features {
                files_of.entry(feature).or_default().push(file);
            }
        }
        let mut candidates = Vec::from_iter(files_of);
        candidates.retain(|(_, files)| files.iter().all(|file| file.result != FileResult::Passed));
        candidates.sort_by_key(|(_, files)| Reverse(files.len()));

        let mut missing = BTreeSet::new();
        for (feature, files) in candidates {
            let is_explained = |file: &&ScoredFile| {
                file.features
                    .iter()
                    .any(|other| missing.contains(other.as_str()))
            };
            if !files.iter().all(is_explained) {
                missing.insert(feature);
            }
        }
        missing
    }
}

/// Accumulates a run's verdicts into scores, grouped by the tests' labels.
pub struct ScoreAccumulator {
    lookup: LabelLookup,
    /// The features that are not yet part of the standard, in sorted order.
    proposed: Vec<String>,
    /// The project's absolute path, which no cause may show. Empty if the scores aren't published.
    pub(super) root: String,
    scores: ConformanceScores,
}

impl ScoreAccumulator {
    /// Creates a scorer for test262. The `proposed` features are not part of the standard.
    pub fn new(lookup: LabelLookup, mut proposed: Vec<String>) -> Self {
        proposed.sort_unstable();
        Self {
            lookup,
            proposed,
            root: String::new(),
            scores: ConformanceScores::default(),
        }
    }

    /// Creates a scorer for Node's tests, or for the Web Platform Tests.
    pub fn without_features(lookup: LabelLookup, scoring: ScoringMethod) -> Self {
        let mut scorer = Self::new(lookup, Vec::new());
        scorer.scores.scoring = scoring;
        scorer
    }

    /// Creates the scorer for a recorded run; `None` if its tests have no labels.
    pub fn from_record(info: &RunInfo, lookup: LabelLookup) -> Option<Self> {
        match &info.proposed_features {
            Some(proposed) => Some(Self::new(lookup, proposed.clone())),
            None if info.by_module => Some(Self::without_features(lookup, ScoringMethod::ByModule)),
            None if info.by_subtest => {
                Some(Self::without_features(lookup, ScoringMethod::BySubtest))
            }
            None => None,
        }
    }

    /// Records a verdict. Only the actual outcome matters, not the expectation.
    pub fn note(&mut self, report: &TestReport) {
        self.note_as(&report.name, report);
    }

    /// Like [`Self::note`], for a test of a matrix. `name` is its name without the label.
    pub fn note_as(&mut self, name: &TestName, report: &TestReport) {
        let result = match report.outcome {
            Outcome::Pass => FileResult::Passed,
            Outcome::Skip => FileResult::Skipped,
            Outcome::Fail | Outcome::Crash | Outcome::Timeout => FileResult::Failed,
        };
        let mut run = ScoredRun {
            cause: Reverse(FailureCause::of(report, &self.root)),
            ..ScoredRun::default()
        };
        match report.subtests() {
            Some(subtests) if self.scores.scoring == ScoringMethod::BySubtest => {
                run.count(subtests);
            }
            _ if result == FileResult::Passed => run.points = FULL_POINTS,
            _ => {}
        }
        self.add(name, (self.lookup)(report.test), result, run);
    }

    /// Records the tests that the run skipped. Call this after the run has finished.
    pub fn note_skipped(&mut self, cases: &dyn TestCaseProvider) {
        for test in cases.skipped_tests() {
            self.note_skipped_test(&test.name, test.labels);
        }
    }

    /// Records one test that the run skipped.
    pub fn note_skipped_test(&mut self, name: &TestName, labels: Option<TestLabels>) {
        self.add(name, labels, FileResult::Skipped, ScoredRun::default());
    }

    /// Records one run of a test. A test that cannot be read has no labels.
    fn add(
        &mut self,
        name: &TestName,
        labels: Option<TestLabels>,
        result: FileResult,
        run: ScoredRun,
    ) {
        let is_of_suite = match self.scores.scoring {
            // Ignore WPT's HTML pages, which are skipped and have no labels. They target browsers,
            // so they say nothing about a runtime.
            ScoringMethod::BySubtest => {
                name.suite == WPT && (labels.is_some() || result != FileResult::Skipped)
            }
            _ => name.suite == TEST262,
        };
        let labels = labels.unwrap_or_default();
        // Split off WPT's variant first, since its query string may contain slashes. In other
        // suites, `#` and `?` are part of a file's name.
        let (path, variant) = match name.suite.as_str() {
            WPT => split_variant(&name.name),
            _ => (name.name.as_str(), ""),
        };
        let (key, directory) = if self.scores.scoring == ScoringMethod::ByModule {
            // In Node, the same test name can occur in several suites, and as both script and
            // module, so key the file by its full name.
            let module = if labels.area.is_empty() {
                &name.suite
            } else {
                &labels.area
            };
            (name.to_string(), module.as_str())
        } else if is_of_suite {
            let directory = path
                .rsplit_once('/')
                .map_or(".", |(directory, _)| directory);
            (path.to_owned(), directory)
        } else {
            return;
        };
        let hints = EditionHints {
            features: &labels.features,
            since_2015: labels.es5id.is_none() && (labels.esid.is_some() || labels.es6id.is_some())
                || name.detail.as_deref() == Some("module"),
            intl: directory.starts_with("intl402"),
        };
        let files = match self.scores.scoring {
            ScoringMethod::BySubtest if !path.ends_with(".any") => {
                &mut self.scores.other_scope_files
            }
            _ => &mut self.scores.files,
        };
        let file = files.entry(key).or_insert_with(|| ScoredFile {
            directory: directory.to_owned(),
            edition: EcmaEdition::needed_by(hints, &self.proposed),
            features: labels.features.clone(),
            is_negative: labels.is_negative,
            result,
            runs: Vec::with_capacity(1),
        });
        file.result = file.result.max(result);
        match file.runs.iter_mut().find(|(known, _)| known == variant) {
            Some((_, worst)) if run < *worst => *worst = run,
            Some(_) => {}
            None => file.runs.push((variant.to_owned(), run)),
        }
    }

    /// The scores so far.
    pub fn scores(&self) -> &ConformanceScores {
        &self.scores
    }
}

#[cfg(test)]
pub mod tests {
    use super::FileResult::{Failed, Passed, Skipped};
    use super::*;

    fn scores(runs: &[(&str, &[&str], FileResult)]) -> ConformanceScores {
        let mut scorer = ScoreAccumulator::new(Box::new(|_| None), Vec::new());
        for (name, features, result) in runs {
            let name = TestName {
                suite: TEST262.into(),
                name: (*name).into(),
                variant: "default".into(),
                detail: None,
                is_only_variant: false,
            };
            let features = features
                .iter()
                .map(|feature| (*feature).to_owned())
                .collect();
            scorer.add(
                &name,
                Some(TestLabels {
                    features,
                    ..TestLabels::default()
                }),
                *result,
                ScoredRun {
                    points: if *result == Passed { FULL_POINTS } else { 0 },
                    ..ScoredRun::default()
                },
            );
        }
        scorer.scores
    }

    /// An engine with BigInt and Symbol, and without Temporal and ShadowRealm.
    pub fn sample() -> ConformanceScores {
        scores(&[
            ("built-ins/Array/of/a", &[], Passed),
            ("built-ins/Array/of/a", &[], Failed),
            ("built-ins/BigInt/a", &["BigInt"], Passed),
            ("built-ins/BigInt/b", &["BigInt"], Failed),
            ("built-ins/ShadowRealm/a", &["ShadowRealm"], Skipped),
            ("built-ins/Temporal/a", &["Temporal", "BigInt"], Failed),
            ("built-ins/Temporal/b", &["Temporal", "Symbol"], Failed),
            ("built-ins/Temporal/c", &["Temporal", "ShadowRealm"], Failed),
            ("language/<types>/a", &[], Passed),
            ("language/<types>/b", &[], Passed),
            ("language/<types>/b", &[], Skipped),
        ])
    }

    #[test]
    fn a_file_passes_only_if_all_its_runs_do() {
        assert_eq!(
            sample().total(),
            ConformanceScore {
                passed: 2,
                skipped: 2,
                tests: 9,
                points: 2 * FULL_POINTS,
                ..ConformanceScore::default()
            }
        );
    }

    #[test]
    fn a_file_does_not_count_against_a_feature_if_another_one_is_missing() {
        let sample = sample();
        let counts = sample
            .features()
            .into_iter()
            .map(|(name, score)| (name, score.passed, score.tests));
        assert_eq!(
            Vec::from_iter(counts),
            [("BigInt", 1, 2), ("ShadowRealm", 0, 1), ("Temporal", 0, 2)]
        );
    }

    #[test]
    fn what_is_not_all_is_not_a_hundred_percent() {
        let percent = |passed, tests| {
            ConformanceScore {
                passed,
                skipped: 0,
                tests,
                points: passed * FULL_POINTS,
                ..ConformanceScore::default()
            }
            .percent()
        };
        assert_eq!(percent(49_999, 50_000), "99.9 %");
        assert_eq!(percent(2, 2), "100.0 %");
    }

    #[test]
    fn a_cause_shows_no_part_of_a_root_with_spaces() {
        let reason = FailureReason::from_printed("Error: no /home/ada/my secret plan/a.js in b/c");
        let cause = FailureCause::new(reason, None, "/home/ada/my secret plan");
        assert!(cause.message.ends_with("no FILE in b/c"), "{cause:?}");
    }

    #[test]
    fn only_absolute_paths_are_replaced() {
        for (text, expected) in [
            ("no '/home/ada/project/a.js' here", "no 'FILE' here"),
            (r"--exclude=C:\Users\ada\a", "--exclude=FILE"),
            ("file:///src/a", "file://FILE"),
            (
                "see https://a.example/b/c and/or /home/ada/a.js",
                "see https://a.example/b/c and/or FILE",
            ),
            (
                "http://localhost:80/?f=/home/ada/a.js",
                "http://localhost:80/?f=FILE",
            ),
            (r"got 'a \n/ada/@scope'", "got 'a FILE'"),
            ("/foo/g and /bar/i differ", "/foo/g and /bar/i differ"),
            (
                "SameValue(«/foo/g», «/bar/»)",
                "SameValue(«/foo/g», «/bar/»)",
            ),
            ("in /home/guy", "in FILE"),
            (
                "Expected /tmp/foo/ to equal a and then b/c but got d",
                "Expected FILE to equal a and then b/c but got d",
            ),
            ("/foo/g is not in /home/ada/a.js", "/foo/g is not in FILE"),
            ("aa/bb/c 1 / 2 /a/g /abc/", "aa/bb/c 1 / 2 /a/g /abc/"),
        ] {
            assert_eq!(without_paths(text), expected);
        }
    }
}
