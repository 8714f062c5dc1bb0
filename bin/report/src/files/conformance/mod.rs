//! How many tests an engine passes. Printed at the end of a run, and written by `--conformance`.
//!
//! [`scores`] counts, and [`formats`] presents the counts as Markdown, JSON, a page and a badge.

mod formats;
mod scores;

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use flotilla_messages::{Cases, Event, EventKind, Reporter, RunEnd};
use flotilla_suites::{TEST262, WPT};
use formats::ScoreCard;
pub use formats::{directories, editions, features};
pub use scores::{Score, Scorer, Scores};

use crate::files::ReportFile;
use crate::record::Versions;
use crate::results::context::Context;
use crate::text::stream::Console;

/// A whole suite with more files than this has its scores printed without a request.
const MIN_FILES_FOR_TABLES: u64 = 1000;

/// A reporter that counts conformance during the run.
pub struct Conformance {
    /// `None` if no tables may be printed.
    console: Option<Console>,
    files: Vec<ReportFile>,
    scorer: Scorer,
    cases: Arc<dyn Cases>,
    /// What chose the tests, if they may not be all.
    selection: Option<String>,
    /// The file name of the engine.
    engine: String,
    /// When the run started.
    started: SystemTime,
    versions: Versions,
    /// Whether any test has finished.
    has_results: bool,
    /// Whether the run has ended. Its end comes again if the conclusion changes, and only the files follow that.
    has_ended: bool,
}

impl Conformance {
    /// Creates a reporter that prints to `console` and writes `files`, each in the format that its name ends in: `.json`,
    /// `.html`, `.svg`, or else Markdown. `cases` names the tests that are skipped.
    pub fn new(
        console: Option<Console>,
        files: Vec<ReportFile>,
        scorer: Scorer,
        cases: Arc<dyn Cases>,
        context: &Context,
    ) -> Self {
        let selection = context.selection_with_shard();
        let others = selection.replace(Context::ALL_TESTS, "");
        let is_whole = others.split_whitespace().all(|word| {
            [TEST262, WPT].contains(&word.trim_end_matches('/')) || word == "--run-skipped"
        });
        Self {
            console,
            files,
            scorer,
            cases,
            selection: (!is_whole).then_some(selection),
            engine: String::new(),
            started: SystemTime::now(),
            versions: context.versions.clone(),
            has_results: false,
            has_ended: false,
        }
    }

    fn end(&mut self, end: &RunEnd) {
        let is_first_end = !std::mem::replace(&mut self.has_ended, true);
        // A run that broke before its first result says nothing about the engine, least of all 0 %.
        if is_first_end && self.has_results {
            self.scorer.note_skipped(&*self.cases);
        }
        let scores = self.scorer.scores();
        let conclusion = end.conclusion();
        let only = self
            .selection
            .as_ref()
            .map(|selection| format!("the run selected only {selection}"));
        let card = ScoreCard {
            scores,
            engine: &self.engine,
            started: self.started,
            versions: &self.versions,
            partial: conclusion.incomplete_because().or(only),
            conclusion,
        };
        let count = scores.total().tests;
        let is_wanted =
            !self.files.is_empty() || (card.partial.is_none() && count > MIN_FILES_FOR_TABLES);
        // The summary says all about a single file.
        if let Some(console) = &mut self.console
            && is_first_end
            && is_wanted
            && count > 1
        {
            let text = formats::overview(scores, console);
            console.write(text.as_bytes());
        }
        for file in &self.files {
            let text = if file.is_called("json") {
                card.json()
            } else if file.is_called("html") {
                card.page()
            } else if file.is_called("svg") {
                card.badge()
            } else {
                card.markdown()
            };
            match file.write(text.as_bytes()) {
                Ok(()) if is_first_end => file.announce(),
                Ok(()) => {}
                Err(error) => notice!("runner: {error}"),
            }
        }
    }
}

impl Reporter for Conformance {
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
