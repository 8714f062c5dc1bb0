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

/// The numbers of some test files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Score {
    /// The files of which all runs passed.
    pub passed: u64,
    /// The files that were skipped in some mode, and failed in none.
    pub skipped: u64,
    /// All files, the skipped ones too: to skip a test must not improve the score.
    pub tests: u64,
    /// The sum of the files' points. Only a file with subtests can get a part of [`FULL_POINTS`].
    #[serde(serialize_with = "in_files")]
    points: u64,
}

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

    /// Returns the percentage, rounded down to a tenth: only if all tests pass it is 100.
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
    let passed = subtests.named().filter(passes).count() as u64;
    let mut all = subtests.named().count() as u64;
    // After an error of the harness, further subtests may never have been created.
    if passed == all && !subtests.is_complete() || all == 0 {
        all += 1;
    }
    match subtests.process {
        Outcome::Crash => 0,
        _ => FULL_POINTS * passed / all,
    }
}

/// How a file did. Of its runs, such as the strict and the sloppy one, the worst counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FileResult {
    Passed,
    Skipped,
    Failed,
}

#[derive(Debug)]
struct ScoredFile {
    /// The file's directory, or its module of Node.js.
    directory: String,
    edition: Edition,
    features: Vec<String>,
    is_negative: bool,
    result: FileResult,
    /// The points of the worst run of each of its variants in WPT's sense, such as `?1-10`; never empty.
    points: BTreeMap<String, u64>,
}

/// The scores of a run.
#[derive(Debug, Default)]
pub struct Scores {
    files: BTreeMap<String, ScoredFile>,
    /// The `.window.js` and `.worker.js` files of WPT. Hosts choose whether to run them, so they are not among the others.
    of_other_scopes: BTreeMap<String, ScoredFile>,
    /// What is counted. Only test262 has editions and features, and Node.js has modules in place of directories.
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

    /// Returns how the score is computed, for readers.
    pub fn rule(&self) -> &'static str {
        match self.scoring {
            Scoring::BySubtest => {
                "The score is the mean over the .any.js files of the share of their subtests that pass. A file that crashes or is \
                 skipped scores 0."
            }
            _ => "A skipped file counts as not passed.",
        }
    }

    /// Returns the scores of WPT's `.window.js` and `.worker.js` files.
    pub fn other_scopes(&self) -> Vec<(String, Score)> {
        let mut scores: BTreeMap<String, Score> = BTreeMap::new();
        for (name, file) in &self.of_other_scopes {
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

    /// Returns the score of each directory down to this depth, with all that is below it. The keys are the parts of paths,
    /// so that each directory comes right before its own.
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

    /// Returns the scores of the editions.
    pub fn editions(&self) -> BTreeMap<Edition, Score> {
        let mut scores: BTreeMap<Edition, Score> = BTreeMap::new();
        if self.scoring != Scoring::ByFeature {
            return scores;
        }
        for file in self.files.values() {
            scores.entry(file.edition).or_default().add(file);
        }
        scores
    }

    /// Returns the scores of the features. A file counts for a feature unless it needs another one that is wholly missing:
    /// a test of Temporal that uses a BigInt says nothing about BigInt on an engine without Temporal.
    pub fn features(&self) -> BTreeMap<&str, Score> {
        let missing = self.missing_features();
        let mut scores: BTreeMap<&str, Score> = BTreeMap::new();
        for file in self.files.values() {
            for feature in &file.features {
                let is_to_blame =
                    |other: &String| other != feature && missing.contains(other.as_str());
                if !file.features.iter().any(is_to_blame) {
                    scores.entry(feature).or_default().add(file);
                }
            }
        }
        scores
    }

    /// Returns the features of which a file passes that expects no error.
    pub fn working_features(&self) -> BTreeSet<&str> {
        let mut features = BTreeSet::new();
        for file in self.files.values() {
            if file.result == FileResult::Passed && !file.is_negative {
                features.extend(file.features.iter().map(String::as_str));
            }
        }
        features
    }

    /// Returns the features of which no file passes. One whose files all need a larger missing feature is not among them,
    /// since that explains the failures.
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

/// Counts the verdicts of a run by the labels of their tests.
pub struct Scorer {
    lookup: Lookup,
    /// Sorted.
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

    /// Counts a verdict. Only the engine's outcome counts, whatever the expectation is.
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

    /// Counts the tests that a run has skipped, once it has ended.
    pub fn note_skipped(&mut self, cases: &dyn Cases) {
        for test in cases.skipped_tests() {
            self.add(&test.name, test.labels, FileResult::Skipped, 0);
        }
    }

    /// Counts one run of a test. One that cannot be read has no labels.
    fn add(&mut self, name: &TestName, labels: Option<Labels>, result: FileResult, points: u64) {
        let is_of_suite = match self.scores.scoring {
            // Pages have no labels. They are for browsers, so they say nothing about a runtime.
            Scoring::BySubtest => {
                name.suite == WPT && (labels.is_some() || result != FileResult::Skipped)
            }
            _ => name.suite == TEST262,
        };
        let labels = labels.unwrap_or_default();
        // The query of a variant may have slashes.
        let (path, variant) = split_variant(&name.name);
        let (key, directory) = if self.scores.scoring == Scoring::ByModule {
            // Node has tests of one name in several suites, and as both script and module.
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
            Scoring::BySubtest if !path.ends_with(".any") => &mut self.scores.of_other_scopes,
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
