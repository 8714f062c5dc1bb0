//! A run's event log and its destinations: the run record, the `--events` file, and the HTML page
//! and the comparison that are rendered from the record.

use std::cell::RefCell;
use std::env::consts::{ARCH, OS};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use flotilla_history::PastResults;
use flotilla_messages::{Event, EventKind, Reporter, StopReason};
use flotilla_os::files::private_temp_dir;
use flotilla_os::stdio::{names_stream, take_stdout};
use flotilla_plan::plan::GitClient;
use flotilla_plan::request::{OutputOptions, RunRequest};
use flotilla_plan::tree::omitted::test_root;
use flotilla_report::record::{
    EventEncoder, EventLogReader, EventLogWriter, RecordError, RecordFile, RecordStore, RunInfo,
    RunRef, UnfinishedLog, text_of,
};
use flotilla_report::{
    AnalysisReports, EarlierRun, ReportError, ReportFiles, ReportPage, RunAnalysis,
};
use flotilla_suites::has_suite;
use tempfile::TempDir;

use super::comparison::ComparisonOutputs;
use super::console::novelty;
use super::page::PendingHtmlReport;

/// The `--events` file, once it has been opened. It stays open across all runs of a command;
/// otherwise the reader of a pipe would see EOF after the first run.
#[derive(Debug, Default)]
pub struct EventsFile(RefCell<Option<File>>);

impl EventsFile {
    /// With `--events -`, takes over stdout and redirects all other output to stderr.
    ///
    /// # Errors
    /// Fails if the process is out of file descriptors.
    pub fn new(outputs: &OutputOptions) -> io::Result<Self> {
        if outputs.live.events.as_deref() != Some(Path::new("-")) {
            return Ok(Self::default());
        }
        Ok(Self(RefCell::new(Some(take_stdout()?))))
    }

    fn open(
        &self,
        path: &Path,
        request: &RunRequest,
        files: &mut ReportFiles,
    ) -> Result<Box<dyn Write + Send>, ReportError> {
        let opened = &mut *self.0.borrow_mut();
        if opened.is_none() {
            check_events(path, &test_root(&request.test_target))
                .map_err(|reason| ReportError::SuspiciousName(path.to_owned(), reason))?;
        }
        Ok(Box::new(files.persistent_log(path, opened)?))
    }
}

/// Validates the `--events` path, given the directory that contains the suites. In
/// `runner --events mjsunit`, the suite is taken as the file name, so a test could be overwritten.
fn check_events(path: &Path, suites: &Path) -> Result<(), &'static str> {
    // `/dev/stderr` may resolve to a file that is being appended to.
    let is_stream = path.starts_with("-") || names_stream(path);
    let has_content = !is_stream
        && path
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() > 0);
    if has_content
        && !File::open(path).is_ok_and(|file| EventLogReader::new(path, Box::new(file)).is_ok())
    {
        return Err("--events only overwrites event logs; choose another file, or remove it first");
    }
    let bare_name = path
        .to_str()
        .filter(|name| !name.contains(std::path::is_separator));
    if bare_name.is_some_and(|name| has_suite(suites, name)) {
        return Err("it is a suite, and --events needs a file name");
    }
    Ok(())
}

/// A run's event log. The default value discards all events.
#[derive(Default)]
pub struct EventRecording {
    /// The `--events` path, and its open file until the log writer takes it.
    events: Option<(PathBuf, Option<Box<dyn Write + Send>>)>,
    page: Option<PendingHtmlReport>,
    /// The run that `--against` names, and where the comparison goes, until that is written.
    comparison: Option<(EventLogReader, ComparisonOutputs)>,
    /// What the page shows, once the record has been read.
    page_data: Option<ReportPage>,
    /// The results before this run, from which the page tells whether a failure is new.
    pub known: PastResults,
    /// Holds the record that the page is rendered from, if the run is not otherwise recorded.
    temp_store_dir: Option<TempDir>,
    /// Where to store the record.
    store: Option<RecordStore>,
    /// The number of the record, once the log has started.
    number: Option<u64>,
    /// The number of the record that this one replaces.
    replaced: Option<u64>,
    /// The log while the run is in progress.
    writer: Option<EventLogWriter>,
    /// The log after the tests have finished.
    tail: Option<UnfinishedLog>,
    /// The maximum size of this record before more old records must be pruned.
    room_after_prune: u64,
    /// Why the record is missing or incomplete.
    record_problem: Option<String>,
}

impl EventRecording {
    /// Registers the `--html` and `--events` files, and prepares to write the record to `store`. A
    /// file that cannot be written is skipped, and the reason is added to `errors`.
    pub fn new(
        request: &RunRequest,
        store: Option<RecordStore>,
        events_file: &EventsFile,
        files: &mut ReportFiles,
        errors: &mut Vec<ReportError>,
    ) -> Self {
        let paths = &request.outputs.live;
        let mut recording = Self {
            store,
            ..Self::default()
        };
        match PendingHtmlReport::reserve(&request.outputs, &request.environment, files) {
            Ok(page) => recording.page = page,
            Err(error) => errors.push(error),
        }
        if let Some(path) = &paths.events {
            match events_file.open(path, request, files) {
                Ok(file) => recording.events = Some((path.clone(), Some(file))),
                Err(error) => errors.push(error),
            }
        }
        recording
    }

    /// Opens the run that `--against` names, if any, before this run becomes the last one in
    /// `store`.
    ///
    /// # Errors
    /// There is no such run, or the comparison cannot be written.
    pub fn open_earlier_run(
        &mut self,
        outputs: &OutputOptions,
        store: Option<RecordStore>,
        files: &mut ReportFiles,
    ) -> Result<(), ReportError> {
        let Some(name) = &outputs.live.against else {
            return Ok(());
        };
        let earlier = match (RunRef::from(name.as_os_str().to_owned()), store) {
            (RunRef::File(path), _) => EventLogReader::open(&path)?,
            (run, Some(store)) => store.open(&run)?,
            (run, None) => return Err(RecordError::NoSuchRun(run.to_string()).into()),
        };
        self.comparison = Some((earlier, ComparisonOutputs::reserve(outputs, files)?));
        Ok(())
    }

    /// Starts the log and returns the reporter that feeds it, or `None` if it has no destination.
    /// The new record replaces record number `replaced`.
    pub(super) fn start(
        &mut self,
        encoder: impl FnOnce() -> EventEncoder,
        replaced: Option<u64>,
        files: &ReportFiles,
    ) -> Option<Box<dyn Reporter>> {
        let mut record = None;
        if let Some(store) = &self.store {
            match store.create() {
                Ok(file) => record = Some(file),
                Err(error) => {
                    self.record_problem = Some(format!("this run is not recorded: {error}"));
                }
            }
            self.replaced = replaced;
        }
        if record.is_none() && (self.page.is_some() || self.comparison.is_some()) {
            match self.create_temporary_record() {
                Ok(file) => record = Some(file),
                Err(error) => self.record_problem = Some(error.to_string()),
            }
        }
        self.number = record.as_ref().map(|file| file.number);
        let events = self.events.as_mut().and_then(|(_, file)| file.take());
        if record.is_none() && events.is_none() {
            return None;
        }
        match EventLogWriter::start(encoder(), record, events) {
            Ok(writer) => Some(self.writer.insert(writer).reporter()),
            Err(error) => {
                self.record_problem = Some(format!(
                    "this run is not recorded: cannot start a thread: {error}"
                ));
                self.lose_events(error, files);
                None
            }
        }
    }

    /// Creates a record that only serves to render the page or the comparison.
    fn create_temporary_record(&mut self) -> Result<RecordFile, RecordError> {
        let dir = private_temp_dir(".flotilla-record-")
            .map_err(|error| RecordError::Write(std::env::temp_dir(), error))?;
        let store = RecordStore::beside(&dir.path().join("history"));
        self.temp_store_dir = Some(dir);
        self.store.insert(store).create()
    }

    /// Prunes old records, and waits until the record is complete except for its last line, or
    /// until `interrupted` resolves.
    pub(super) async fn prune_and_wait_for_log(
        &mut self,
        files: &ReportFiles,
        interrupted: impl Future<Output = ()>,
    ) {
        let Some(writer) = self.writer.take() else {
            return;
        };
        // Prune old records while the last lines are being written.
        if let (Some(store), Some(number)) = (&self.store, self.number) {
            self.room_after_prune = store.prune(number);
        }
        self.tail = tokio::select! {
            biased;
            tail = writer.into_tail() => tail,
            () = interrupted => None,
        };
        if self.tail.is_none() {
            self.record_problem = Some("the record of this run is incomplete".into());
            self.lose_events(io::Error::other("the log was cut short"), files);
        }
    }

    /// Waits until all lines so far have been written to the `--events` file, including the final
    /// line for `end` if given.
    pub(super) async fn flush_events(
        &mut self,
        end: Option<&Event>,
        files: &ReportFiles,
        interrupted: impl Future<Output = ()>,
    ) {
        let (Some(tail), Some(_)) = (&mut self.tail, &self.events) else {
            return;
        };
        let flush = async {
            match end {
                Some(end) => tail.end_events(end).await,
                None => tail.flush_events().await,
            }
        };
        let flushed = tokio::select! {
            biased;
            flushed = flush => flushed,
            () = interrupted => Err(io::Error::other("interrupted before all events were read")),
        };
        if let Err(error) = flushed {
            self.lose_events(error, files);
        }
    }

    fn lose_events(&mut self, source: io::Error, files: &ReportFiles) {
        if let Some((path, _)) = self.events.take() {
            notice!("runner: cannot write the event log: {source}");
            files.delivery.lose(&ReportError::new(&path, source));
        }
    }

    /// Writes the HTML page and the comparison, if they were requested, with `last` as the final
    /// event. Only the first call reads the record.
    pub(super) fn write_analysis(&mut self, last: &Event) {
        let (earlier, mut comparison) = self.comparison.take().unzip();
        let is_page_due = |file: &PendingHtmlReport| self.page_data.is_none() && !file.is_lost();
        if earlier.is_some() || self.page.as_ref().is_some_and(is_page_due) {
            let give_up = |reason: &dyn Display| {
                self.page.as_ref().inspect(|file| file.give_up(reason));
                comparison
                    .as_ref()
                    .inspect(|outputs| outputs.give_up(reason));
            };
            match self.analyze(last, earlier) {
                Ok(Some(reports)) if reports.page.is_some() || self.page.is_none() => {
                    self.page_data = reports.page;
                    if let Some((outputs, text)) = comparison.as_mut().zip(reports.comparison) {
                        outputs.write(&text);
                    }
                }
                Ok(_) => give_up(&"the run could not be recorded"),
                Err(error) => give_up(&error),
            }
        }
        if let (Some(file), Some(page), EventKind::RunFinished(end)) =
            (&self.page, &mut self.page_data, &last.kind)
        {
            file.write(&page.html(end));
        }
    }

    /// Reads the record, and compares it with the `chosen` run or the previous one. Returns `None`
    /// if the record is missing or incomplete.
    fn analyze(
        &self,
        last: &Event,
        chosen: Option<EventLogReader>,
    ) -> Result<Option<AnalysisReports>, RecordError> {
        let (Some(store), Some(number), Some(tail)) = (&self.store, self.number, &self.tail) else {
            return Ok(None);
        };
        if tail.record_error().is_some() {
            return Ok(None);
        }
        let mut reader = store
            .open(&RunRef::Number(number))?
            .ending_with(tail.last_line(last));
        let earlier = match chosen {
            Some(chosen) => EarlierRun::Chosen(chosen.into()),
            None => EarlierRun::Previous(Some(store)),
        };
        let mut analysis = RunAnalysis::start(&reader, earlier, self.page.is_some())?;
        reader.play(&mut |event| analysis.note(event, &|report| novelty(&self.known, report)))?;
        analysis.finish(&reader).map(Some)
    }

    /// Writes the last line of the record. Returns the record's number and, if it is missing or
    /// incomplete, the reason.
    pub(super) fn close(mut self, end: &Event) -> (Option<u64>, Option<String>) {
        if let Some(Err(error)) = self.tail.take().map(|tail| tail.end_record(end)) {
            self.record_problem = Some(format!("the record of this run is incomplete: {error}"));
        }
        if let (Some(store), Some(number)) = (&self.store, self.number)
            && store.size(number) > self.room_after_prune
        {
            store.prune(number);
        }
        // Keep the earlier record if this one says less: because the time limit cut the repetition
        // short, or because the record is incomplete.
        let is_cut_short = matches!(&end.kind, EventKind::RunFinished(run) if run.summary.stopped == Some(StopReason::NoTimeLeft));
        if let (Some(store), Some(_), Some(replaced)) = (&self.store, self.number, self.replaced)
            && !is_cut_short
            && self.record_problem.is_none()
        {
            store.remove(replaced);
        }
        if let Some(page) = &self.page {
            page.show();
        }
        let is_kept = self.temp_store_dir.is_none();
        let number = if is_kept { self.number } else { None };
        (number, self.record_problem)
    }
}

/// Returns the run metadata that is known before the tree is opened. `tests` is TESTS plus the
/// entries of `--test-list`.
pub fn run_info(request: &RunRequest, tests: &[String]) -> RunInfo {
    let environment = &request.environment;
    let mut env_names: Vec<String> = environment
        .variables
        .iter()
        .map(|(name, _)| text_of(name))
        .collect();
    env_names.sort();
    RunInfo {
        version: env!("CARGO_PKG_VERSION").into(),
        machine: flotilla_os::host_name(),
        platform: format!("{OS}-{ARCH}"),
        label: request.outputs.live.label.clone(),
        argv: environment.argv.iter().map(text_of).collect(),
        request: request.form(tests),
        root: text_of(&request.test_target.root),
        cwd: environment.here.as_ref().map(text_of).unwrap_or_default(),
        env_names,
        commit: GitClient::new(request).head_commit(&request.test_target.root),
        ..RunInfo::default()
    }
}
