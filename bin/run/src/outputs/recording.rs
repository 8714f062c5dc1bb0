//! The event log of a run: its record, the file of `--events`, and the page that is made from the record.

use std::cell::RefCell;
use std::env::consts::{ARCH, OS};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use flotilla_messages::{Event, EventKind, Reporter, StopReason};
use flotilla_os::stdio::{names_stream, take_stdout};
use flotilla_report::record::{
    Encoder, LogTail, LogWriter, RecordStore, RunInfo, RunReader, text_of,
};
use flotilla_report::{ReportError, ReportFiles};
use flotilla_suites::has_suite;

use super::page::Page;
use crate::request::{Outputs, Request};
use crate::tree::left_out::test_root;
use crate::tree::repository::checked_out;

/// The file of `--events`, once it is open. It stays so for all runs of a command, or the reader of a pipe would leave
/// after the first.
#[derive(Debug, Default)]
pub struct EventsFile(RefCell<Option<File>>);

impl EventsFile {
    /// With `--events -`, takes standard output: whatever else is printed goes to standard error from now on.
    ///
    /// # Errors
    /// No descriptor is left.
    pub fn new(outputs: &Outputs) -> io::Result<Self> {
        if outputs.live.events.as_deref() != Some(Path::new("-")) {
            return Ok(Self::default());
        }
        Ok(Self(RefCell::new(Some(take_stdout()?))))
    }

    fn open(
        &self,
        path: &Path,
        request: &Request,
        files: &mut ReportFiles,
    ) -> Result<Box<dyn Write + Send>, ReportError> {
        let opened = &mut *self.0.borrow_mut();
        if opened.is_none() {
            check_events(path, &test_root(&request.subject))
                .map_err(|reason| ReportError::WrongName(path.to_owned(), reason))?;
        }
        Ok(Box::new(files.lasting_log(path, opened)?))
    }
}

/// Checks the value of `--events`, given the directory of the suites: if FILE is forgotten, one of TESTS takes its place.
fn check_events(path: &Path, suites: &Path) -> Result<(), &'static str> {
    // `/dev/stderr` may lead to a file that is being appended to.
    let is_stream = path.starts_with("-") || names_stream(path);
    let has_content = !is_stream
        && path
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() > 0);
    if has_content
        && !File::open(path).is_ok_and(|file| RunReader::new(path, Box::new(file)).is_ok())
    {
        return Err("--events only overwrites event logs; name another file, or remove it first");
    }
    let bare_name = path
        .to_str()
        .filter(|name| !name.contains(std::path::is_separator));
    if bare_name.is_some_and(|name| has_suite(suites, name)) {
        return Err("it is a suite, and --events needs a file name");
    }
    Ok(())
}

/// The log of a run. The default goes nowhere.
#[derive(Default)]
pub struct Recording {
    /// The path of `--events`, and its file until the log starts.
    events: Option<(PathBuf, Option<Box<dyn Write + Send>>)>,
    page: Option<Page>,
    /// Where the record is to go.
    store: Option<RecordStore>,
    /// The number of the record, once the log has started.
    number: Option<u64>,
    /// The number of the record that this one takes the place of.
    replaced: Option<u64>,
    /// The log while the run goes on.
    writer: Option<LogWriter>,
    /// The log after that.
    tail: Option<LogTail>,
    /// The size up to which the record fits beside the others.
    room: u64,
    why_unrecorded: Option<String>,
}

impl Recording {
    /// Takes the files of `--html` and `--events`. The record is to go to `store`. Those that cannot be written are left
    /// out, and `errors` gets the reasons.
    pub fn new(
        request: &Request,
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
        if let Some(path) = &paths.html {
            match Page::new(path, request, files, recording.store.is_some()) {
                Ok(page) => recording.page = Some(page),
                Err(error) => errors.push(error),
            }
        }
        if let Some(dir) = recording.spare_dir() {
            recording.store = Some(RecordStore::beside(&dir.join("history")));
        }
        if let Some(path) = &paths.events {
            match events_file.open(path, request, files) {
                Ok(file) => recording.events = Some((path.clone(), Some(file))),
                Err(error) => errors.push(error),
            }
        }
        recording
    }

    fn spare_dir(&self) -> Option<&Path> {
        Some(self.page.as_ref()?.spare_dir.as_ref()?.path())
    }

    /// Starts the log, and returns the reporter that feeds it; `None` if it would go nowhere. The record takes the place
    /// of that with the number `replaced`.
    pub(super) fn start(
        &mut self,
        encoder: impl FnOnce() -> Encoder,
        replaced: Option<u64>,
        files: &ReportFiles,
    ) -> Option<Box<dyn Reporter>> {
        let mut record = None;
        if let Some(store) = &self.store {
            match store.create(true) {
                Ok(file) => record = Some(file),
                Err(error) => {
                    self.why_unrecorded = Some(format!("this run is not recorded: {error}"));
                }
            }
            self.replaced = replaced;
        }
        self.number = record.as_ref().map(|file| file.number);
        let events = self.events.as_mut().and_then(|(_, file)| file.take());
        if record.is_none() && events.is_none() {
            return None;
        }
        match LogWriter::start(encoder(), record, events) {
            Ok(writer) => Some(self.writer.insert(writer).reporter()),
            Err(error) => {
                self.why_unrecorded = Some(format!(
                    "this run is not recorded: cannot start a thread: {error}"
                ));
                self.lose_events(error, files);
                None
            }
        }
    }

    /// Waits until the record has all but its last line, or until `interrupted` ends.
    pub(super) async fn wait_for_log(
        &mut self,
        files: &ReportFiles,
        interrupted: impl Future<Output = ()>,
    ) {
        let Some(writer) = self.writer.take() else {
            return;
        };
        // Older records make room while the last lines are written.
        if let (Some(store), Some(number)) = (&self.store, self.number) {
            self.room = store.prune(number);
        }
        self.tail = tokio::select! {
            biased;
            tail = writer.into_tail() => tail,
            () = interrupted => None,
        };
        if self.tail.is_none() {
            self.why_unrecorded = Some("the record of this run is incomplete".into());
            self.lose_events(io::Error::other("the log was cut short"), files);
        }
    }

    /// Waits until the file of `--events` has all lines so far, and the last line of `end` if that is given.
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

    /// Writes the page of a run with this last event, if there is to be one.
    pub(super) fn write_page(&self, end: &Event) {
        let Some(page) = &self.page else {
            return;
        };
        match (&self.store, self.number, &self.tail) {
            (Some(store), Some(number), Some(tail)) if tail.record_error().is_none() => {
                page.write(store, number, tail.last_line(end));
            }
            _ => page.give_up(),
        }
    }

    /// Writes the last line of the record. Returns its number, and why it is missing or incomplete.
    pub(super) fn close(mut self, end: &Event) -> (Option<u64>, Option<String>) {
        if let Some(Err(error)) = self.tail.take().map(|tail| tail.end_record(end)) {
            self.why_unrecorded = Some(format!("the record of this run is incomplete: {error}"));
        }
        if let (Some(store), Some(number)) = (&self.store, self.number)
            && store.size(number) > self.room
        {
            store.prune(number);
        }
        // A run that the time has cut short says less than the one before it.
        let is_cut_short = matches!(&end.kind, EventKind::RunFinished(run) if run.summary.stopped == Some(StopReason::NoTimeLeft));
        if let (Some(store), Some(_), Some(replaced)) = (&self.store, self.number, self.replaced)
            && !is_cut_short
        {
            store.remove(replaced);
        }
        if let Some(page) = &self.page {
            page.show();
        }
        let is_kept = self.spare_dir().is_none();
        let number = if is_kept { self.number } else { None };
        (number, self.why_unrecorded)
    }
}

/// Returns what the record of a run says before its tree is opened. `tests` are TESTS with those of the list.
pub fn run_info(request: &Request, tests: &[String]) -> RunInfo {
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
        root: text_of(&request.subject.root),
        cwd: environment.here.as_ref().map(text_of).unwrap_or_default(),
        env_names,
        commit: checked_out(&request.subject.root),
        ..RunInfo::default()
    }
}
