//! Reads a log back as events, and provides its tests to reporters in place of the tree.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::{
    CaseId, Event, EventKind, ProgressTracker, RunEnd, RunHeader, RunStatus, SkippedTest, TestCase,
    TestCaseProvider, TestEntry, TestLabels, TestName, Timestamp, UnrunnableTest,
};
use flotilla_os::files::is_being_written;
use flotilla_suites::RepeatSettings;
use memchr::memmem::Finder;

use super::RecordError;
use super::lines::{LogLines, NextLine};
use super::schema::run::{EndForm, MINOR_VERSION, RunEndSummary, RunInfo, StartForm};
use super::schema::{
    CountsForm, EventLine, LineBody, bounded, each, nanos, os_string, place_of, time_of,
    unix_micros,
};
use crate::printable::printable_json;

/// The state of a recorded run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// The run is in progress, and its log is still growing.
    Running,
    /// The log has no final line: the run was killed, or the file is truncated.
    Cut,
    /// The run has ended.
    Finished,
}

/// The prefixes of the lines that only report a test's progress. These lines are two thirds of a
/// log.
const PROGRESS_LINES: [&[u8]; 2] = [br#"{"type":"test_placed""#, br#"{"type":"test_started""#];

/// An iterator over the events of a log.
pub struct EventLogReader {
    lines: LogLines,
    start: StartForm,
    started: SystemTime,
    /// The first line, until it is taken.
    first: Option<EventLine>,
    /// The final line, if it has not been written to the log yet.
    pending_end: Option<Vec<u8>>,
    number: Option<u64>,
    state: RunState,
    /// Only lines that contain one of these strings are parsed.
    line_filters: Vec<Finder<'static>>,
    /// Lines that start with one of these strings are not parsed.
    skipped_lines: &'static [&'static [u8]],
    cases: Arc<RecordedCases>,
    /// Recomputes what the last line omits, such as the flaky tests, in the same way as during the
    /// run.
    progress: ProgressTracker,
    /// The run's start by the clock of `progress`.
    begun: Instant,
    latest: Timestamp,
    not_run: Vec<CaseId>,
    /// The last line, once it is read.
    end: EndForm,
}

impl EventLogReader {
    /// Opens a record or an event log.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is not a log of a supported version.
    pub fn open(path: &Path) -> Result<Self, RecordError> {
        match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Err(RecordError::NoSuchFile(path.to_owned()))
            }
            file => Self::from_file(path, file.map_err(RecordError::reading(path))?, None),
        }
    }

    /// Reads an uncompressed log. `path` is only used in errors.
    ///
    /// # Errors
    /// As for [`Self::open`].
    pub fn new(path: &Path, input: Box<dyn Read + Send>) -> Result<Self, RecordError> {
        let mut lines = LogLines::new(path, input);
        lines.advance()?;
        Self::at_first(lines)
    }

    /// Reads an open file. `number` is the run's number if the file is in a store.
    pub(crate) fn from_file(
        path: &Path,
        file: File,
        number: Option<u64>,
    ) -> Result<Self, RecordError> {
        let is_running = is_being_written(&file);
        let mut lines = LogLines::from_file(path, file, number.is_some())
            .map_err(RecordError::reading(path))?;
        if lines.advance()? != NextLine::Read && is_running {
            return Err(RecordError::Running(name(number, path)));
        }
        Ok(Self {
            number,
            ..Self::at_first(lines)?
        })
    }

    fn at_first(mut lines: LogLines) -> Result<Self, RecordError> {
        EventLine::check_version(&lines.line).map_err(|error| lines.invalid(&error))?;
        let first = lines.parse()?;
        let Some(EventLine {
            body: LineBody::RunStarted(start),
            time_us,
            ..
        }) = first.clone()
        else {
            return Err(lines.invalid(&"it is not run_started"));
        };
        let begun = Instant::now();
        let started = time_of(time_us);
        Ok(Self {
            lines,
            start: *start,
            started,
            first,
            pending_end: None,
            number: None,
            state: RunState::Running,
            line_filters: vec![Finder::new("")],
            skipped_lines: &[],
            cases: Arc::default(),
            progress: ProgressTracker::new(begun),
            begun,
            latest: Timestamp {
                instant: begun,
                at: started,
            },
            not_run: Vec::new(),
            end: EndForm::default(),
        })
    }

    /// Parses only the first line, the last line, and those that contain this JSON text, which is
    /// much faster. A log from elsewhere may be formatted differently, so it is not filtered.
    #[must_use]
    pub fn only_lines_with(self, json: &str) -> Self {
        if self.number.is_none() {
            return self;
        }
        // Versions differ in which characters they escape, so search for both forms. For most
        // names, they are equal.
        let escaped = printable_json(json);
        let texts = BTreeSet::from([json, &escaped, "\"run_finished\""]);
        let finder = |text| Finder::new(text).into_owned();
        Self {
            line_filters: texts.into_iter().map(finder).collect(),
            ..self
        }
    }

    /// Stops parsing the lines that say where and when a test started, which halves the time to
    /// read the results. In a log that is formatted differently, those lines still become events.
    pub fn skip_progress(&mut self) {
        self.skipped_lines = &PROGRESS_LINES;
    }

    /// Supplies the [last line](super::UnfinishedLog::last_line) of a log that is otherwise complete.
    #[must_use]
    pub fn ending_with(self, line: Vec<u8>) -> Self {
        Self {
            pending_end: Some(line),
            ..self
        }
    }

    /// How and where the run was started.
    pub fn info(&self) -> &RunInfo {
        &self.start.run
    }

    /// The header from the run's first event.
    pub fn header(&self) -> RunHeader {
        self.start.clone().into()
    }

    /// How often the run repeated each test.
    pub fn repeats(&self) -> RepeatSettings {
        RepeatSettings::from_rounds(self.header().rounds)
    }

    /// When the run started.
    pub fn started(&self) -> SystemTime {
        self.started
    }

    /// The run's number, if it is from a store.
    pub fn number(&self) -> Option<u64> {
        self.number
    }

    /// The run's name in messages: `run 12`, or the file.
    pub fn name(&self) -> String {
        name(self.number, &self.lines.path)
    }

    /// Whether the log may contain data that this version does not recognize.
    pub fn is_newer(&self) -> bool {
        self.start.format.minor > MINOR_VERSION
    }

    /// The run's state, according to the lines read so far.
    pub fn state(&self) -> RunState {
        self.state
    }

    /// The tests seen in the log so far.
    pub fn cases(&self) -> Arc<RecordedCases> {
        Arc::clone(&self.cases)
    }

    /// The number of constructs in the tree that the run did not recognize. Available once the run
    /// has finished.
    pub fn not_understood(&self) -> usize {
        self.end.not_understood
    }

    /// For each label of a matrix whose score is partial, the reason. Available once the run has
    /// finished.
    pub fn partial_scores(&self) -> &BTreeMap<String, String> {
        &self.end.partial_scores
    }

    /// The error that aborted the run or prevented it from starting. Available once the run has
    /// finished.
    pub fn cause(&self) -> Option<&str> {
        self.end.reason.as_deref()
    }

    /// How the run ended, after its last event.
    pub fn brief(&self) -> RunEndSummary {
        self.end.brief(self.progress.stats().counts)
    }

    /// Checks that the run has ended. Call this after the last event.
    ///
    /// # Errors
    /// Fails if the run is still in progress.
    pub fn check_ended(&self) -> Result<(), RecordError> {
        if self.state == RunState::Running {
            Err(RecordError::Running(self.name()))
        } else {
            Ok(())
        }
    }

    /// Checks that the verdicts can be trusted. Call this after the last event.
    ///
    /// # Errors
    /// Fails if a machine returned wrong results.
    pub fn check_valid(&self) -> Result<(), RecordError> {
        if self.brief().summary.stopped == Some(flotilla_messages::StopReason::WrongResults) {
            return Err(RecordError::WrongResults(self.name()));
        }
        Ok(())
    }

    /// Passes all available events to `consumer`. The last one is always the end of the run, which
    /// is [synthesised](Self::synthesise_missing_end) if the log has none.
    ///
    /// # Errors
    /// Fails if the log is corrupt.
    pub fn play(&mut self, consumer: &mut dyn FnMut(&Event)) -> Result<(), RecordError> {
        for event in self.by_ref() {
            consumer(&event?);
        }
        if let Some(end) = self.synthesise_missing_end() {
            consumer(&end);
        }
        Ok(())
    }

    /// Returns a final event for an incomplete log, so that no report shows it as a complete run.
    pub fn synthesise_missing_end(&mut self) -> Option<Event> {
        let reason = match self.state {
            RunState::Finished => return None,
            RunState::Running => "it was still running when its log was read",
            RunState::Cut => "it was killed, or its log is truncated",
        };
        let RunStatus {
            at, elapsed, stats, ..
        } = self.progress.status(self.latest);
        let end = RunEnd::broken(stats, elapsed, reason.into());
        let body = LineBody::RunFinished(EndForm::new(end));
        self.replay_line(EventLine {
            body,
            counts: stats.into(),
            time_us: unix_micros(at),
            elapsed_ns: nanos(elapsed),
        })
    }

    /// Returns the uncompressed log, as `--events` writes it.
    ///
    /// # Errors
    /// Fails if the log is corrupt.
    pub fn into_log(mut self) -> Result<Vec<u8>, RecordError> {
        let mut log = Vec::new();
        while let Some(line) = self.next_line()? {
            line.write(&mut log);
        }
        Ok(log)
    }

    /// Returns the next line of a known type.
    pub(crate) fn next_line(&mut self) -> Result<Option<EventLine>, RecordError> {
        if self.first.is_some() || self.state != RunState::Running {
            return Ok(self.first.take());
        }
        // Assume that the log is truncated until a whole line has been read, so that EOF or an
        // error leaves it in that state.
        self.state = RunState::Cut;
        let line = loop {
            let next = self.lines.advance()?;
            if next != NextLine::Read
                && let Some(line) = self.pending_end.take()
            {
                self.lines.line = line;
                self.state = RunState::Finished;
                return self.lines.parse();
            }
            match next {
                NextLine::Read => {}
                NextLine::NotYet => break None,
                NextLine::End => return Ok(None),
            }
            if self.is_wanted(&self.lines.line)
                && let Some(line) = self.lines.parse()?
            {
                break Some(line);
            }
        };
        self.state = match line.as_ref().map(|line| &line.body) {
            // Reading past the last line makes the decoder verify the checksum, and detects a
            // second run in the same file.
            Some(LineBody::RunFinished(_)) if self.lines.advance()? != NextLine::Read => {
                RunState::Finished
            }
            Some(LineBody::RunStarted(_) | LineBody::RunFinished(_)) => {
                return Err(self.lines.invalid(&"the file has more than one run"));
            }
            _ => RunState::Running,
        };
        Ok(line)
    }

    fn is_wanted(&self, line: &[u8]) -> bool {
        self.line_filters
            .iter()
            .any(|filter| filter.find(line).is_some())
            && !self
                .skipped_lines
                .iter()
                .any(|start| line.starts_with(start))
    }

    /// Converts a line into an event, if reporters need it.
    fn replay_line(
        &mut self,
        EventLine {
            body,
            counts,
            time_us,
            elapsed_ns,
        }: EventLine,
    ) -> Option<Event> {
        self.cases.note(&body);
        let stats = CountsForm::sum(&[counts]);
        let kind = match body {
            LineBody::RunStarted(form) => EventKind::RunStarted(Box::new((*form).into())),
            LineBody::TestsListed(_) => EventKind::Listed {
                tests: stats.listed,
                complete: stats.listing_complete,
            },
            LineBody::TestPlaced(form) => EventKind::Placed(Box::new(form.into_placement())),
            LineBody::TestStarted(form) => EventKind::Started {
                test: form.key.into(),
                name: form.test.into(),
                place: place_of(form.peer),
                timeout: Duration::from_nanos(form.timeout_ns),
            },
            LineBody::TestSlow(form) => EventKind::Slow(Box::new(form.into())),
            LineBody::TestHeld(form) => EventKind::Held(Box::new((*form).into())),
            LineBody::TestRerun(form) => EventKind::Rerun(Box::new((*form).into())),
            LineBody::TestFinished(form) => EventKind::Finished(Box::new((*form).into())),
            LineBody::PeerChanged(form) => EventKind::Peer(form.into_update()?),
            LineBody::InputsSent(form) => EventKind::Sending {
                peer: form.peer,
                sent: bounded(form.sent_bytes),
                total: bounded(form.total_bytes),
            },
            LineBody::Notice(form) => EventKind::Notice(form.text),
            LineBody::Warning(form) => EventKind::Warning(form.text),
            LineBody::RunPaused(_) => EventKind::Pausing,
            LineBody::RunStopping(form) => EventKind::Stopping(form.into()),
            LineBody::TestSkipped(_) => return None,
            LineBody::TestNotRun(form) => {
                self.not_run.push(form.key.into());
                return None;
            }
            LineBody::RunFinished(form) => {
                let end = self.progress.end(
                    form.summary(stats.counts),
                    std::mem::take(&mut self.not_run),
                );
                self.end = form.clone();
                EventKind::RunFinished(Box::new(RunEnd {
                    infra_errors: each(form.infrastructure_errors),
                    omissions: each(form.omissions),
                    cause: form.reason,
                    is_accepted: form.accepted,
                    ..end
                }))
            }
        };
        let instant = self
            .latest
            .instant
            .max(self.begun + Duration::from_nanos(elapsed_ns));
        self.latest = Timestamp {
            instant,
            at: time_of(time_us),
        };
        Some(Event {
            stats,
            ..self.progress.event(self.latest, kind)
        })
    }
}

fn name(number: Option<u64>, path: &Path) -> String {
    number.map_or_else(
        || path.display().to_string(),
        |number| format!("run {number}"),
    )
}

impl Iterator for EventLogReader {
    type Item = Result<Event, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let line = match self.next_line().transpose()? {
                Ok(line) => line,
                Err(error) => return Some(Err(error)),
            };
            if let Some(event) = self.replay_line(line) {
                return Some(Ok(event));
            }
        }
    }
}

/// Information about tests, collected from the lines read so far.
#[derive(Debug, Default)]
pub struct RecordedCases(Mutex<KnownTests>);

#[derive(Debug, Default)]
struct KnownTests {
    names: HashMap<CaseId, TestName>,
    cases: HashMap<CaseId, TestCase>,
    labels: HashMap<CaseId, TestLabels>,
    stable_ids: HashMap<CaseId, String>,
    compiled_files: HashMap<String, PathBuf>,
    origins: HashMap<TestName, usize>,
    skipped: Vec<SkippedTest>,
}

impl RecordedCases {
    fn known(&self) -> MutexGuard<'_, KnownTests> {
        flotilla_os::lock(&self.0)
    }

    pub(crate) fn note(&self, body: &LineBody) {
        let mut known = self.known();
        let (key, test) = match body {
            LineBody::TestPlaced(form) => (form.key, &form.test),
            LineBody::TestStarted(form) => (form.key, &form.test),
            LineBody::TestHeld(form) | LineBody::TestRerun(form) | LineBody::TestFinished(form) => {
                if let Some(labels) = form.labels.clone() {
                    known.labels.insert(form.key.into(), labels.into());
                }
                if let Some(origin) = form.origin {
                    known.origins.insert(form.test.clone().into(), origin);
                }
                if let Some(case) = &form.case
                    && let Some(file) = &case.compiled_file
                {
                    known
                        .compiled_files
                        .insert(form.id.clone(), os_string(file).into());
                }
                (form.key, &form.test)
            }
            LineBody::TestNotRun(form) => {
                known.stable_ids.insert(form.key.into(), form.id.clone());
                (form.key, &form.test)
            }
            LineBody::TestSkipped(form) => {
                known.skipped.push(form.clone().into());
                return;
            }
            _ => return,
        };
        known
            .names
            .entry(key.into())
            .or_insert_with(|| test.clone().into());
    }

    /// Registers a case for [`TestCaseProvider::case`]. Reading a log does not retain cases, so a caller that
    /// needs one later must copy it here from its result.
    pub fn add_case(&self, test: CaseId, case: TestCase) {
        self.known().cases.insert(test, case);
    }

    /// Returns the labels of a test that has a result.
    pub fn labels(&self, test: CaseId) -> Option<TestLabels> {
        self.known().labels.get(&test).cloned()
    }

    /// Returns the stable ID of a test that did not run.
    pub fn stable_id(&self, test: CaseId) -> Option<String> {
        self.known().stable_ids.get(&test).cloned()
    }

    /// Returns the index in [`RunInfo::origins`] of the run that a merged test came from, if the
    /// log records it.
    pub fn origin(&self, test: &TestName) -> Option<usize> {
        self.known().origins.get(test).copied()
    }

    /// Returns where the run saved the generated file for the test with this stable ID.
    pub fn compiled_file(&self, id: &str) -> Option<PathBuf> {
        self.known().compiled_files.get(id).cloned()
    }
}

impl TestCaseProvider for RecordedCases {
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_> {
        Box::new(std::iter::empty())
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        let known = self.known();
        known.cases.get(&id).cloned().ok_or_else(|| {
            let unknown = UnrunnableTest::no_such_test(id);
            Box::new(UnrunnableTest {
                name: known.names.get(&id).cloned().unwrap_or(unknown.name),
                ..unknown
            })
        })
    }

    fn skipped_count(&self) -> u64 {
        self.known().skipped.len() as u64
    }

    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        Box::new((0..).map_while(|index: usize| self.known().skipped.get(index).cloned()))
    }
}
