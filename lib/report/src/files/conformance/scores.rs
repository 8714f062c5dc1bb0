//! Counts the files that pass, by directory, edition and feature.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::subtests::split_variant;
use flotilla_messages::{
    CaseId, Cases, Labels, Outcome, Subtest, SubtestStatus, Subtests, TestName, TestReport,
};
use flotilla_suites::{Edition, Hints, Scoring, TEST262, WPT};
use serde::{Serialize, Serializer};

use crate::record::RunInfo;

/// A function that returns the labels of a test.
pub type Lookup = Box<dyn Fn(CaseId) -> Option<Labels>>;

/// The points of a file that passes entirely.
const FULL_POINTS: u64 = 1_000_000_000;

/// Pass and skip counts for a set of test files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Score {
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
}

/// Serializes points as a number of files, which may be fractional.
fn in_files<S: Serializer>(points: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(*points as f64 / FULL_POINTS as f64)
}

impl Score {
    fn add(&mut self, file: &ScoredFile) {
        let points = file.points.values().sum::<u64>() / file.points.len() as u64;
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

/// Returns the points for the share of a file's subtests that pass.
fn points_of(subtests: &Subtests) -> u64 {
    let passes = |subtest: &&Subtest| subtest.status == SubtestStatus::Pass;
    let passed = subtests.without_harness().filter(passes).count() as u64;
    let mut all = subtests.without_harness().count() as u64;
    // A harness error may have prevented further subtests from being created, so don't award full
    // points.
    if passed == all && !subtests.is_complete() || all == 0 {
        all += 1;
    }
    match subtests.process {
        Outcome::Crash => 0,
        _ => FULL_POINTS * passed / all,
    }
}

/// A file's result: the worst of its runs, such as the strict and the sloppy one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FileResult {
    Passed,
    Skipped,
    Failed,
}

#[derive(Debug)]
struct ScoredFile {
    /// The file's directory, or its Node.js module.
    directory: String,
    edition: Edition,
    features: Vec<String>,
    is_negative: bool,
    result: FileResult,
    /// The points of the worst run of each WPT variant, such as `?1-10`. Never empty.
    points: BTreeMap<String, u64>,
}

/// The scores of a run.
#[derive(Debug, Default)]
pub struct Scores {
    files: BTreeMap<String, ScoredFile>,
    /// WPT's `.window.js` and `.worker.js` files. They are optional for hosts, so they are scored
    /// separately.
    other_scope_files: BTreeMap<String, ScoredFile>,
    /// The scoring method. Only test262 has editions and features, and Node.js uses modules instead
    /// of directories.
    pub scoring: Scoring,
}

impl Scores {
    /// Returns the name of the suite, for titles.
    pub fn suite(&self) -> &'static str {
        match self.scoring {
            Scoring::ByFeature => TEST262,
            Scoring::ByModule => "Node.js tests",
            Scoring::BySubtest => "WPT",
        }
    }

    /// Returns a user-facing explanation of how the score is computed.
    pub fn rule(&self) -> &'static str {
        match self.scoring {
            Scoring::BySubtest => {
                "The score is the mean subtest pass rate of the .any.js files. A file that crashes or is \
                 skipped scores 0."
            }
            _ => "A skipped file counts as not passed.",
        }
    }

    /// Returns the scores of WPT's `.window.js` and `.worker.js` files.
    pub fn other_scopes(&self) -> Vec<(String, Score)> {
        let mut scores: BTreeMap<String, Score> = BTreeMap::new();
        for (name, file) in &self.other_scope_files {
            let scope = name.rsplit('.').next().unwrap_or_default();
            scores.entry(format!(".{scope}.js")).or_default().add(file);
        }
        scores.into_iter().collect()
    }

    /// Returns the score of all files.
    pub fn total(&self) -> Score {
        let mut total = Score::default();
        for file in self.files.values() {
            total.add(file);
        }
        total
    }

    /// Returns the recursive score of each directory down to `depth`. The keys are path components,
    /// so each directory sorts directly before its subdirectories.
    pub fn directories(&self, depth: usize) -> BTreeMap<Vec<&str>, Score> {
        let mut scores: BTreeMap<Vec<&str>, Score> = BTreeMap::new();
        for file in self.files.values() {
            let mut path = Vec::new();
            for name in file.directory.split('/').take(depth) {
                path.push(name);
                scores.entry(path.clone()).or_default().add(file);
            }
        }
        scores
    }

    /// Returns the name and the score of each edition, in order.
    pub fn editions(&self) -> Vec<(String, Score)> {
        if self.scoring != Scoring::ByFeature {
            return Vec::new();
        }
        let mut scores: BTreeMap<Edition, Score> = BTreeMap::new();
        for file in self.files.values() {
            scores.entry(file.edition).or_default().add(file);
        }
        let named = |(edition, score): (Edition, Score)| (edition.to_string(), score);
        scores.into_iter().map(named).collect()
    }

    /// Returns the score of each feature. A file is excluded from a feature if it also needs
    /// another feature that is entirely missing: a Temporal test that uses a BigInt says nothing
    /// about BigInt on an engine without Temporal.
    pub fn features(&self) -> BTreeMap<&str, Score> {
        let missing = self.missing_features();
        let mut scores: BTreeMap<&str, Score> = BTreeMap::new();
        for file in self.files.values() {
            for feature in &file.features {
                let is_other_missing =
                    |other: &String| other != feature && missing.contains(other.as_str());
                if !file.features.iter().any(is_other_missing) {
                    scores.entry(feature).or_default().add(file);
                }
            }
        }
        scores
    }

    /// Returns the features with a passing test that is not negative (does not expect an error).
    pub fn working_features(&self) -> BTreeSet<&str> {
        let mut features = BTreeSet::new();
        for file in self.files.values() {
            if file.result == FileResult::Passed && !file.is_negative {
                features.extend(file.features.iter().map(String::as_str));
            }
        }
        features
    }

    /// Returns the features for which no file passes. Excludes a feature if all of its files also
    /// need a larger missing feature, which explains their failure.
    fn missing_features(&self) -> BTreeSet<&str> {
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
pub struct Scorer {
    lookup: Lookup,
    /// The features that are not yet part of the standard, in sorted order.
    proposed: Vec<String>,
    scores: Scores,
}

impl Scorer {
    /// Creates a scorer for test262. The `proposed` features are not part of the standard.
    pub fn new(lookup: Lookup, mut proposed: Vec<String>) -> Self {
        proposed.sort_unstable();
        Self {
            lookup,
            proposed,
            scores: Scores::default(),
        }
    }

    /// Creates a scorer for Node's tests, or for the Web Platform Tests.
    pub fn without_features(lookup: Lookup, scoring: Scoring) -> Self {
        let mut scorer = Self::new(lookup, Vec::new());
        scorer.scores.scoring = scoring;
        scorer
    }

    /// Creates the scorer for a recorded run; `None` if its tests have no labels.
    pub fn from_record(info: &RunInfo, lookup: Lookup) -> Option<Self> {
        match &info.proposed_features {
            Some(proposed) => Some(Self::new(lookup, proposed.clone())),
            None if info.by_module => Some(Self::without_features(lookup, Scoring::ByModule)),
            None if info.by_subtest => Some(Self::without_features(lookup, Scoring::BySubtest)),
            None => None,
        }
    }

    /// Records a verdict. Only the actual outcome matters, not the expectation.
    pub fn note(&mut self, report: &TestReport) {
        let result = match report.outcome {
            Outcome::Pass => FileResult::Passed,
            Outcome::Skip => FileResult::Skipped,
            Outcome::Fail | Outcome::Crash | Outcome::Timeout => FileResult::Failed,
        };
        let points = match report.subtests() {
            Some(subtests) if self.scores.scoring == Scoring::BySubtest => points_of(subtests),
            _ if result == FileResult::Passed => FULL_POINTS,
            _ => 0,
        };
        self.add(&report.name, (self.lookup)(report.test), result, points);
    }

    /// Records the tests that the run skipped. Call this after the run has finished.
    pub fn note_skipped(&mut self, cases: &dyn Cases) {
        for test in cases.skipped_tests() {
            self.add(&test.name, test.labels, FileResult::Skipped, 0);
        }
    }

    /// Records one run of a test. A test that cannot be read has no labels.
    fn add(&mut self, name: &TestName, labels: Option<Labels>, result: FileResult, points: u64) {
        let is_of_suite = match self.scores.scoring {
            // Ignore WPT's HTML pages, which are skipped and have no labels. They target browsers,
            // so they say nothing about a runtime.
            Scoring::BySubtest => {
                name.suite == WPT && (labels.is_some() || result != FileResult::Skipped)
            }
            _ => name.suite == TEST262,
        };
        let labels = labels.unwrap_or_default();
        // Split off the variant first, since its query string may contain slashes.
        let (path, variant) = split_variant(&name.name);
        let (key, directory) = if self.scores.scoring == Scoring::ByModule {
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
        let hints = Hints {
            features: &labels.features,
            since_2015: labels.esid.is_some()
                || labels.es6id.is_some()
                || name.detail.as_deref() == Some("module"),
            intl: directory.starts_with("intl402"),
        };
        let files = match self.scores.scoring {
            Scoring::BySubtest if !path.ends_with(".any") => &mut self.scores.other_scope_files,
            _ => &mut self.scores.files,
        };
        let file = files.entry(key).or_insert_with(|| ScoredFile {
            directory: directory.to_owned(),
            edition: Edition::needed_by(hints, &self.proposed),
            features: labels.features.clone(),
            is_negative: labels.is_negative,
            result,
            points: BTreeMap::new(),
        });
        file.result = file.result.max(result);
        let worst = file.points.entry(variant.to_owned()).or_insert(points);
        *worst = points.min(*worst);
    }

    /// The scores so far.
    pub fn scores(&self) -> &Scores {
        &self.scores
    }
}

#[cfg(test)]
pub mod tests {
    use super::FileResult::{Failed, Passed, Skipped};
    use super::*;

    fn scores(runs: &[(&str, &[&str], FileResult)]) -> Scores {
        let mut scorer = Scorer::new(Box::new(|_| None), Vec::new());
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
                Some(Labels {
                    features,
                    ..Labels::default()
                }),
                *result,
                if *result == Passed { FULL_POINTS } else { 0 },
            );
        }
        scorer.scores
    }

    /// An engine with BigInt and Symbol, and without Temporal and ShadowRealm.
    pub fn sample() -> Scores {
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
            Score {
                passed: 2,
                skipped: 2,
                tests: 9,
                points: 2 * FULL_POINTS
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
            Score {
                passed,
                skipped: 0,
                tests,
                points: passed * FULL_POINTS,
            }
            .percent()
        };
        assert_eq!(percent(49_999, 50_000), "99.9 %");
        assert_eq!(percent(2, 2), "100.0 %");
    }
}
