//! The results of a run together with its scores, which is what reports compare.

use std::collections::BTreeMap;

use flotilla_messages::{Event, EventKind};

use super::RecordedResults;
use crate::files::conformance::ConfigurationScores;
use crate::record::{EventLogReader, RecordError};
use crate::text::format::{clause, time};

/// The results and the scores of a recorded run.
pub struct ScoredResults {
    /// See [`run_title`].
    pub title: String,
    /// See [`at_commit`].
    pub at_commit: String,
    /// See [`RunInfo::submodules`](crate::record::RunInfo::submodules).
    pub suite_commits: BTreeMap<String, String>,
    pub results: RecordedResults,
    pub scores: ConfigurationScores,
    /// Whether the scores lack some of the suite's tests.
    pub is_partial: bool,
}

impl ScoredResults {
    /// Creates empty results, to which the caller adds the reader's events.
    pub fn new(reader: &EventLogReader) -> Self {
        Self {
            title: run_title(reader),
            at_commit: at_commit(reader),
            suite_commits: reader.info().submodules.clone(),
            results: RecordedResults::default(),
            scores: ConfigurationScores::from_record(reader),
            is_partial: reader.info().partial_because().is_some(),
        }
    }

    /// Reads the log of a run.
    pub fn from_run(mut reader: EventLogReader) -> Result<Self, RecordError> {
        let mut scored = Self::new(&reader);
        reader.skip_progress();
        reader.play(&mut |event| scored.note(event))?;
        scored.finish(&reader)?;
        Ok(scored)
    }

    /// Records the next event.
    pub fn note(&mut self, event: &Event) {
        self.results.note(event);
        match &event.kind {
            EventKind::Finished(report) => self.scores.note(report),
            EventKind::RunFinished(end) => self.is_partial |= end.why_score_is_partial().is_some(),
            _ => {}
        }
    }

    /// Adds the skipped tests, after the reader's last event. Fails if the run's results are not
    /// valid.
    pub fn finish(&mut self, reader: &EventLogReader) -> Result<(), RecordError> {
        self.scores.note_skipped(&*reader.cases());
        self.results.finish(reader)
    }
}

/// Returns the name of a run with its start: `run 12 of 2026-12-25 10:36:02 UTC`.
pub fn run_title(run: &EventLogReader) -> String {
    format!("{} of {} UTC", run.name(), time(run.started()))
}

/// Formats ` at 1a2b3c4d5e`, or nothing if the run's commit is unknown.
pub fn at_commit(reader: &EventLogReader) -> String {
    let commit = reader.info().commit.as_ref();
    clause(" at ", commit.map(|commit| format!("{commit:.10}")), "")
}
