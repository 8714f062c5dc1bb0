//! Conformance scores: how many tests an engine passes. Printed at the end of a run, and written by
//! `--conformance`.
//!
//! [`scores`] computes the scores, and [`formats`] renders them as Markdown, JSON, a page and a
//! badge. [`view`] prepares the tables of that page, which the HTML report shows too.

mod configurations;
mod formats;
mod scores;
mod view;

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

pub use configurations::ConfigurationScores;
use flotilla_messages::{Event, EventKind, Reporter, RunEnd, TestCaseProvider};
use formats::ScoreCard;
pub use scores::ScoreAccumulator;

use crate::files::ReportFile;
use crate::record::Versions;
use crate::results::context::{ReporterContext, ShownFailures};
use crate::text::stream::Console;

/// Scores are printed by default for a complete suite with more files than this.
const MIN_FILES_FOR_TABLES: u64 = 1000;

/// A reporter that computes conformance scores during the run.
pub struct ConformanceReporter {
    /// The console for the score tables, or `None` if they must not be printed.
    console: Option<Console>,
    shown_failures: ShownFailures,
    files: Vec<ReportFile>,
    scorer: ScoreAccumulator,
    cases: Arc<dyn TestCaseProvider>,
    /// See [`RunInfo::partial_because`](crate::record::RunInfo::partial_because).
    partial_because: Option<String>,
    /// The file name of the engine.
    engine: String,
    /// When the run started.
    started: SystemTime,
    versions: Versions,
    /// Whether any test has finished.
    has_results: bool,
    /// Whether the run has finished. `RunFinished` is sent again if the conclusion changes, and
    /// then only the files are updated.
    has_ended: bool,
}

impl ConformanceReporter {
    /// Creates a reporter that prints to `console` and writes `files`. The extension selects the
    /// format: `.json`, `.html` or `.htm`, `.svg`, or otherwise Markdown. `cases` provides the skipped tests.
    pub fn new(
        console: Option<Console>,
        files: Vec<ReportFile>,
        mut scorer: ScoreAccumulator,
        cases: Arc<dyn TestCaseProvider>,
        context: &ReporterContext,
    ) -> Self {
        scorer.root.clone_from(&context.run.root);
        Self {
            console,
            shown_failures: context.shown_failures.clone(),
            files,
            scorer,
            cases,
            partial_because: context.run.partial_because(),
            engine: String::new(),
            started: SystemTime::now(),
            versions: context.run.versions.clone(),
            has_results: false,
            has_ended: false,
        }
    }

    fn end(&mut self, end: &RunEnd) {
        let is_first_end = !std::mem::replace(&mut self.has_ended, true);
        // A run that failed before its first result says nothing about the engine, so don't report
        // 0 %.
        if is_first_end && self.has_results {
            self.scorer.note_skipped(&*self.cases);
        }
        let scores = self.scorer.scores();
        let conclusion = end.conclusion();
        let incomplete_because = end.why_score_is_partial();
        let card = ScoreCard {
            scores,
            engine: &self.engine,
            started: self.started,
            versions: &self.versions,
            lacks_results: incomplete_because.is_some(),
            partial_because: incomplete_because.or(self.partial_because.clone()),
            conclusion,
        };
        let count = scores.total().tests;
        let is_wanted = !self.files.is_empty()
            || (card.partial_because.is_none() && count > MIN_FILES_FOR_TABLES);
        // For a single file, the summary line is enough.
        if let Some(console) = &mut self.console
            && is_first_end
            && is_wanted
            && count > 1
        {
            let text = formats::overview(scores, console);
            console.write(text.as_bytes());
            self.shown_failures.scroll_away();
        }
        for file in &self.files {
            let text = if file.has_extension("json") {
                card.json()
            } else if file.has_extension("html") || file.has_extension("htm") {
                card.page()
            } else if file.has_extension("svg") {
                card.badge()
            } else {
                card.markdown()
            };
            match file.write(text.as_bytes()) {
                Ok(()) if is_first_end => file.announce(),
                Ok(()) => {}
                Err(error) => crate::print_error("runner", &error),
            }
        }
    }
}

impl Reporter for ConformanceReporter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::RunStarted(header) => {
                self.started = event.at;
                let engine = header
                    .builds
                    .first()
                    .and_then(|build| Path::new(&build.engine).file_name());
                self.engine = engine.unwrap_or_default().display().to_string();
            }
            EventKind::Finished(report) => {
                self.has_results = true;
                self.scorer.note(report);
            }
            EventKind::RunFinished(end) => self.end(end),
            _ => {}
        }
    }
}
