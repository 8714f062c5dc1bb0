//! The conformance scores of a report: one for each configuration.

use std::collections::BTreeMap;

use flotilla_messages::{TestCaseProvider, TestName, TestReport};
use serde_json::Value;

use super::scores::{ConformanceScores, ScoreAccumulator};
use super::view::view_data;
use crate::record::{EventLogReader, split_label};
use crate::results::page::shown;

/// Scores each configuration of a run separately. A shared score would count a file only if every
/// engine passes it.
#[derive(Default)]
pub struct ConfigurationScores {
    /// The labels of a matrix; empty for a run of one configuration.
    labels: Vec<String>,
    /// One for each configuration, or none if the run's suite has no score.
    scorers: Vec<ScoreAccumulator>,
}

impl ConfigurationScores {
    /// Creates the scores of a recorded run, which are empty until its verdicts are noted.
    pub fn from_record(reader: &EventLogReader) -> Self {
        let labels = reader.info().matrix.clone();
        let scorer = |_| {
            let cases = reader.cases();
            ScoreAccumulator::from_record(reader.info(), Box::new(move |test| cases.labels(test)))
        };
        let scorers = (0..labels.len().max(1)).filter_map(scorer).collect();
        Self { labels, scorers }
    }

    /// Records a verdict.
    pub fn note(&mut self, report: &TestReport) {
        if let Some((scorer, name)) = self.scorer_of(&report.name) {
            scorer.note_as(&name, report);
        }
    }

    /// Records the tests that the run skipped. Call this after the run has finished.
    pub fn note_skipped(&mut self, cases: &dyn TestCaseProvider) {
        for test in cases.skipped_tests() {
            if let Some((scorer, name)) = self.scorer_of(&test.name) {
                scorer.note_skipped_test(&name, test.labels);
            }
        }
    }

    /// Returns the scores of each configuration, with its label if the run has several.
    pub fn iter(&self) -> impl Iterator<Item = (Option<&String>, &ConformanceScores)> {
        let scorers = self.scorers.iter().enumerate();
        scorers.map(|(index, scorer)| (self.labels.get(index), scorer.scores()))
    }

    /// Returns the data of each score view.
    ///
    /// `partial` maps a configuration's label to the reason why its score is partial. If the map is
    /// empty, the reason `whole_run` applies to every score.
    pub fn view_data(&self, partial: &BTreeMap<String, String>, whole_run: Option<&str>) -> Value {
        let data = |(label, scores): (Option<&String>, _)| {
            let mut data = view_data(scores);
            let reason = match label {
                Some(label) if !partial.is_empty() => partial.get(label).map(String::as_str),
                _ => whole_run,
            };
            data["label"] = label.map(|label| shown(label)).into();
            data["partial"] = reason.map(shown).into();
            data
        };
        self.iter().map(data).collect()
    }

    /// Returns the scorer of a test's configuration, and the test's name there.
    fn scorer_of(&mut self, name: &TestName) -> Option<(&mut ScoreAccumulator, TestName)> {
        if self.labels.is_empty() {
            return Some((self.scorers.first_mut()?, name.clone()));
        }
        let (index, name) = split_label(&self.labels, name)?;
        Some((self.scorers.get_mut(index)?, name))
    }
}
