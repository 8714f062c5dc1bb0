//! Builds the reports that need a whole run and an earlier one: the HTML page and the comparison in
//! Markdown.
//!
//! A full record of test262 takes seconds to parse. To avoid parsing the current run twice, the
//! caller forwards the events that it already reads, while another thread reads the earlier run.

use std::panic::resume_unwind;
use std::thread::{self, JoinHandle};

use flotilla_messages::{Event, TestReport};

use crate::diff::{RunDiff, ScoredResults, comparison_markdown};
use crate::html::ReportPage;
use crate::html::from_record::PageCollector;
use crate::record::{EventLogReader, RecordError, RecordStore, RunRef, RunState};

/// A run is compared only with a record that is at most this many times as large as its own, so
/// that the report of one test never waits for a whole suite to be parsed.
const MAX_SIZE_RATIO: u64 = 4;
/// The size of a record that is always quick to parse: about 1,500 tests.
const SMALL_RECORD_BYTES: u64 = 250_000;

/// The run to compare with.
pub enum EarlierRun<'a> {
    /// The user has chosen this run, so it is an error if it cannot be read.
    Chosen(Box<EventLogReader>),
    /// The best match in this store, if there is a store and a match.
    Previous(Option<&'a RecordStore>),
}

/// The analysis of a run whose events are being read.
pub struct RunAnalysis {
    own: ScoredResults,
    page: Option<PageCollector>,
    earlier: Option<JoinHandle<Result<ScoredResults, RecordError>>>,
    is_earlier_chosen: bool,
}

/// What a [`RunAnalysis`] produces.
pub struct AnalysisReports {
    /// The HTML report, if it was requested.
    pub page: Option<ReportPage>,
    /// The comparison with a [chosen](EarlierRun::Chosen) run, in Markdown.
    pub comparison: Option<String>,
}

impl RunAnalysis {
    /// Starts to read the earlier run. `reader` must be at the start of its log.
    ///
    /// # Errors
    /// Fails if no thread can be started.
    pub fn start(
        reader: &EventLogReader,
        earlier: EarlierRun<'_>,
        wants_page: bool,
    ) -> Result<Self, RecordError> {
        let is_earlier_chosen = matches!(earlier, EarlierRun::Chosen(_));
        let earlier = match earlier {
            EarlierRun::Chosen(chosen) => Some(*chosen),
            EarlierRun::Previous(store) => store.and_then(|store| predecessor(store, reader)),
        };
        let read = |earlier: EventLogReader| {
            let name = earlier.name();
            thread::Builder::new()
                .spawn(|| ScoredResults::from_run(earlier))
                .map_err(|error| RecordError::Read(name.into(), error))
        };
        Ok(Self {
            own: ScoredResults::new(reader),
            page: wants_page.then(|| PageCollector::new(reader)),
            earlier: earlier.map(read).transpose()?,
            is_earlier_chosen,
        })
    }

    /// Records the next event. `history_note` describes whether a failure is new, if that is known.
    pub fn note(&mut self, event: &Event, history_note: &dyn Fn(&TestReport) -> Option<String>) {
        self.own.note(event);
        if let Some(page) = &mut self.page {
            page.note(event, history_note);
        }
    }

    /// Returns the reports, after the reader's last event.
    ///
    /// # Errors
    /// Fails if the run's results are not valid, or if the chosen run cannot be read.
    pub fn finish(mut self, reader: &EventLogReader) -> Result<AnalysisReports, RecordError> {
        self.own.finish(reader)?;
        let read = self
            .earlier
            .map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)));
        let earlier = match read {
            read if self.is_earlier_chosen => read.transpose()?,
            Some(read) if reader.state() == RunState::Finished => read
                .inspect_err(|error| notice!("runner: warning: {error}"))
                .ok(),
            _ => None,
        };
        let changes = earlier.as_ref().map(|earlier| {
            (
                earlier,
                RunDiff::for_report(&earlier.results, &self.own.results),
            )
        });
        let comparison = match &changes {
            Some((earlier, difference)) if self.is_earlier_chosen => {
                Some(comparison_markdown(earlier, &self.own, difference))
            }
            _ => None,
        };
        let page = self
            .page
            .and_then(|page| page.into_page(reader, &self.own, changes));
        Ok(AnalysisReports { page, comparison })
    }
}

/// Finds a finished earlier run of the same configuration to compare with. Prefers the same command
/// line, since runs in between often cover only a few tests.
fn predecessor(store: &RecordStore, reader: &EventLogReader) -> Option<EventLogReader> {
    let own = reader.number()?;
    let max_size = SMALL_RECORD_BYTES.max(MAX_SIZE_RATIO * store.size(own));
    let numbers = store
        .numbers()
        .inspect_err(|error| log::debug!("no earlier runs are known: {error}"));
    let mut numbers = numbers.unwrap_or_default();
    numbers.retain(|&number| {
        number < own && store.size(number) <= max_size && store.brief(number).is_some()
    });
    let info = reader.info();
    numbers
        .into_iter()
        .flat_map(|number| store.open(&RunRef::Number(number)))
        .filter(|other| {
            let other = other.info();
            let has_other_binary = other.suite_configurations.iter().any(|(suite, name)| {
                info.suite_configurations
                    .get(suite)
                    .is_some_and(|own| own != name)
            });
            other.configuration == info.configuration
                && other.merged == info.merged
                && !has_other_binary
        })
        .max_by_key(|other| (other.info().argv == info.argv, other.number()))
}
