//! How many tests an engine passes, by area and edition, or by module. Printed at the end, and written by
//! `--conformance`.

use std::collections::BTreeMap;

use flotilla_messages::{CaseId, Conclusion, Event, EventKind, Outcome, Reporter, TestReport};
use flotilla_suites::{Edition, Hints, Labels, area};
use serde::Serialize;

use crate::console::Console;
use crate::files::ReportFile;
use crate::format::sentence;
use crate::printable::on_one_line;
use crate::record::RunInfo;

/// A reporter that counts conformance during the run.
pub struct Conformance {
    console: Console,
    file: Option<ReportFile>,
    scorer: Scorer,
}

impl Conformance {
    /// Creates a reporter that prints to `console` and writes `file`: as JSON if the file is called `.json`, otherwise
    /// as Markdown.
    pub fn new(console: Console, file: Option<ReportFile>, scorer: Scorer) -> Self {
        Self {
            console,
            file,
            scorer,
        }
    }

    fn write(&mut self, conclusion: &Conclusion) {
        let Some(file) = &self.file else { return };
        let scores = self.scorer.scores();
        // The tables count only files that ran, and show neither flaky tests nor unexpected passes.
        let shows_failures = scores.total().passed < scores.total().tests;
        let tables_suffice =
            conclusion.is_passed() || (conclusion.gaps.is_empty() && shows_failures);
        let bytes = if file.is_called("json") {
            scores.json(conclusion).unwrap_or_default()
        } else if tables_suffice {
            scores.tables(2).into_bytes()
        } else {
            format!(
                "{}\n\n{}",
                sentence(&on_one_line(&conclusion.to_string())),
                scores.tables(2)
            )
            .into_bytes()
        };
        if let Err(error) = file.write(&bytes) {
            self.console.line(&error.to_string());
        }
    }
}

impl Reporter for Conformance {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => self.scorer.note(report),
            EventKind::RunFinished(end) => {
                if self.scorer.scores().total().tests > 0 {
                    self.console
                        .line("Results per file (a file passes if all its runs pass):");
                    self.console
                        .write(self.scorer.scores().tables(1).as_bytes());
                }
                self.write(&end.conclusion());
            }
            _ => {}
        }
    }
}

/// A function that returns the labels of a test.
pub type Lookup = Box<dyn Fn(CaseId) -> Option<Labels>>;

/// Number of tests passed, of the tests that ran.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Score {
    /// The files of which all runs passed.
    pub passed: u64,
    /// The files that ran.
    pub tests: u64,
}

impl Score {
    fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.tests += other.tests;
    }

    /// Returns the percentage, rounded down to a tenth: only if all tests pass it is 100.
    pub fn percent(self) -> String {
        let tenths = (self.passed * 1000)
            .checked_div(self.tests)
            .unwrap_or_default();
        format!("{}.{} %", tenths / 10, tenths % 10)
    }
}

/// The scores of a run.
#[derive(Debug, Default)]
pub struct Scores {
    /// One entry per test file. A test that runs strict and sloppy passes only if it passes both.
    files: BTreeMap<String, File>,
    /// The areas, in the order in which they were first seen.
    areas: Vec<String>,
    /// Counted at once, so that no file has to keep its features.
    features: BTreeMap<String, Score>,
    /// Whether the areas are modules of Node.js. Its tests have no editions.
    by_module: bool,
}

#[derive(Debug)]
struct File {
    area: usize,
    edition: Edition,
    passed: bool,
}

impl Scores {
    /// Counts one run of a test. Only the engine's outcome counts, whatever the expectation is.
    fn note(
        &mut self,
        file: &str,
        (area, edition): (&str, Edition),
        features: &[String],
        outcome: Outcome,
    ) {
        let passed = outcome == Outcome::Pass;
        let before = self.files.get(file).map(|file| file.passed);
        for feature in features {
            let score = self.features.entry(feature.clone()).or_default();
            match before {
                None => score.add(Score {
                    passed: u64::from(passed),
                    tests: 1,
                }),
                Some(true) if !passed => score.passed = score.passed.saturating_sub(1),
                Some(_) => {}
            }
        }
        if let Some(file) = self.files.get_mut(file) {
            file.passed &= passed;
            return;
        }
        let area = self
            .areas
            .iter()
            .position(|known| known == area)
            .unwrap_or_else(|| {
                self.areas.push(area.to_owned());
                self.areas.len() - 1
            });
        self.files.insert(
            file.to_owned(),
            File {
                area,
                edition,
                passed,
            },
        );
    }

    /// Groups all tests by `key`; tests without a key are left out.
    fn by<K: Ord>(&self, key: impl Fn(&File) -> Option<K>) -> BTreeMap<K, Score> {
        let mut scores: BTreeMap<K, Score> = BTreeMap::new();
        for file in self.files.values() {
            let score = Score {
                passed: u64::from(file.passed),
                tests: 1,
            };
            if let Some(key) = key(file) {
                scores.entry(key).or_default().add(score);
            }
        }
        scores
    }

    /// Returns the scores of the areas, with their names cut to this many levels.
    pub fn areas(&self, levels: usize) -> BTreeMap<String, Score> {
        self.by(|file| {
            let area = self.areas.get(file.area)?;
            Some(area.split('/').take(levels).collect::<Vec<_>>().join("/"))
        })
    }

    /// Returns the scores of the editions.
    pub fn editions(&self) -> BTreeMap<Edition, Score> {
        self.by(|file| (!self.by_module).then_some(file.edition))
    }

    /// Returns the scores of the features. A file counts for each one that it names.
    pub fn features(&self) -> &BTreeMap<String, Score> {
        &self.features
    }

    /// Returns the score of all files.
    pub fn total(&self) -> Score {
        self.by(|_| Some(())).remove(&()).unwrap_or_default()
    }

    /// Formats the scores as two Markdown tables that are also readable as plain text.
    pub fn tables(&self, levels: usize) -> String {
        let mut areas: Vec<(String, Score)> = self.areas(levels).into_iter().collect();
        areas.push(("all".into(), self.total()));
        if self.by_module {
            return table("module", &areas);
        }
        let editions: Vec<(String, Score)> = self
            .editions()
            .into_iter()
            .map(|(edition, score)| (edition.to_string(), score))
            .collect();
        format!("{}\n{}", table("area", &areas), table("edition", &editions))
    }

    /// Formats the scores of a run as JSON.
    pub fn json(&self, conclusion: &Conclusion) -> serde_json::Result<Vec<u8>> {
        #[derive(Serialize)]
        struct ConformanceJson<'a> {
            conclusion: &'a Conclusion,
            total: Score,
            areas: BTreeMap<String, Score>,
            #[serde(skip_serializing_if = "BTreeMap::is_empty")]
            editions: BTreeMap<String, Score>,
        }
        let mut areas = self.areas(1);
        areas.extend(self.areas(2));
        let editions = self
            .editions()
            .into_iter()
            .map(|(edition, score)| (edition.to_string(), score));
        let document = ConformanceJson {
            conclusion,
            total: self.total(),
            areas,
            editions: editions.collect(),
        };
        serde_json::to_vec_pretty(&document)
    }
}

/// Formats one table with aligned columns.
fn table(title: &str, rows: &[(String, Score)]) -> String {
    let width = rows
        .iter()
        .map(|(name, _)| name.chars().count())
        .chain([title.len()])
        .max()
        .unwrap_or_default();
    // One long name in a record must not widen all rows.
    let width = width.min(100);
    let mut text = format!("| {title:<width$} | passed |  files |         |\n");
    text.push_str(&format!(
        "|{:-<1$}|-------:|-------:|--------:|\n",
        "",
        width + 2
    ));
    for (name, score) in rows {
        let percent = score.percent();
        text.push_str(&format!(
            "| {name:<width$} | {:>6} | {:>6} | {percent:>7} |\n",
            score.passed, score.tests
        ));
    }
    text
}

/// Counts the verdicts of a run by the labels of their tests.
pub struct Scorer {
    lookup: Lookup,
    /// Sorted.
    proposed: Vec<String>,
    scores: Scores,
}

impl Scorer {
    /// Creates a scorer. The `proposed` features are not part of the standard.
    pub fn new(lookup: Lookup, mut proposed: Vec<String>) -> Self {
        proposed.sort_unstable();
        Self {
            lookup,
            proposed,
            scores: Scores::default(),
        }
    }

    /// Creates a scorer for Node's tests.
    pub fn by_module(lookup: Lookup) -> Self {
        Self {
            lookup,
            proposed: Vec::new(),
            scores: Scores {
                by_module: true,
                ..Scores::default()
            },
        }
    }

    /// Creates the scorer for a recorded run; `None` if its tests have no labels.
    pub fn from_record(info: &RunInfo, lookup: Lookup) -> Option<Self> {
        match &info.proposed_features {
            Some(proposed) => Some(Self::new(lookup, proposed.clone())),
            None => info.by_module.then(|| Self::by_module(lookup)),
        }
    }

    /// Counts a verdict. A test that skips itself has tested nothing, and does not count.
    pub fn note(&mut self, report: &TestReport) {
        if report.outcome == Outcome::Skip {
            return;
        }
        // A test that cannot be read does not pass.
        let unread = || Labels {
            area: area(&report.name.name).into(),
            ..Labels::default()
        };
        let labels = (self.lookup)(report.test).unwrap_or_else(unread);
        let hints = Hints {
            features: &labels.features,
            since_2015: labels.esid.is_some()
                || labels.es6id.is_some()
                || report.name.detail.as_deref() == Some("module"),
            intl: labels.area.starts_with("intl402"),
        };
        let edition = Edition::needed_by(hints, &self.proposed);
        // Node has tests of one name in several suites, and as both script and module.
        let file = if self.scores.by_module {
            &report.name.to_string()
        } else {
            &report.name.name
        };
        self.scores.note(
            file,
            (&labels.area, edition),
            &labels.features,
            report.outcome,
        );
    }

    /// The scores so far.
    pub fn scores(&self) -> &Scores {
        &self.scores
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scores(runs: &[(u8, &str, Edition, Outcome)]) -> Scores {
        let mut scores = Scores::default();
        for (file, area, edition, outcome) in runs {
            scores.note(
                &file.to_string(),
                (area, *edition),
                &["Symbol".into()],
                *outcome,
            );
        }
        scores
    }

    #[test]
    fn a_test_passes_if_all_its_runs_do() {
        let scores = scores(&[
            (1, "built-ins/Array", Edition::Es5, Outcome::Pass),
            (1, "built-ins/Array", Edition::Es5, Outcome::Fail),
            (2, "built-ins/Map", Edition::Year(2015), Outcome::Pass),
            (2, "built-ins/Map", Edition::Year(2015), Outcome::Pass),
            (3, "language/types", Edition::Newer, Outcome::Timeout),
        ]);
        assert_eq!(
            scores.total(),
            Score {
                passed: 1,
                tests: 3
            }
        );
        assert_eq!(scores.features()["Symbol"], scores.total());
        assert_eq!(
            scores.tables(1),
            "| area      | passed |  files |         |\n\
             |-----------|-------:|-------:|--------:|\n\
             | built-ins |      1 |      2 |  50.0 % |\n\
             | language  |      0 |      1 |   0.0 % |\n\
             | all       |      1 |      3 |  33.3 % |\n\
             \n\
             | edition | passed |  files |         |\n\
             |---------|-------:|-------:|--------:|\n\
             | ES5     |      0 |      1 |   0.0 % |\n\
             | ES2015  |      1 |      1 | 100.0 % |\n\
             | newer   |      0 |      1 |   0.0 % |\n"
        );
        let end = flotilla_messages::RunEnd::broken(
            Default::default(),
            Default::default(),
            "no disk".into(),
        );
        let json: serde_json::Value =
            serde_json::from_slice(&scores.json(&end.conclusion()).unwrap()).unwrap();
        assert_eq!(json["areas"]["built-ins/Map"]["passed"], 1);
        assert_eq!(json["areas"]["built-ins"]["tests"], 2);
    }

    #[test]
    fn what_is_not_all_is_not_a_hundred_percent() {
        assert_eq!(
            Score {
                passed: 49_999,
                tests: 50_000
            }
            .percent(),
            "99.9 %"
        );
        assert_eq!(
            Score {
                passed: 2,
                tests: 2
            }
            .percent(),
            "100.0 %"
        );
    }
}
