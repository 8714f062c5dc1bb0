//! Sets up the event log of a run: its record, and the file of `--events`.

#![allow(
    clippy::disallowed_methods,
    reason = "the user names these files, which may be pipes or devices"
)]

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use flotilla_messages::{CaseId, Cases, Labels};
use flotilla_os::stdio::{names_stream, take_stdout};
use flotilla_report::record::{
    Encoder, LogEnd, LogWriter, RecordStore, RunFacts, RunInfo, RunReader, Secrets, text_of,
};
use flotilla_report::{FailedFiles, ReportError, ReportFiles};
use flotilla_suites::{Products, has_suite};

use crate::runner::cli::modes::Control;
use crate::runner::config::settings::Settings;
use crate::runner::session::page::{self, Page};
use crate::runner::session::reporters::interrupted;
use crate::runner::tree::environment::SANITIZER_OPTIONS;
use crate::runner::tree::git::checked_out;

/// Where the logs of a command go; with `--until-fail`, there is one for each round. Clones share their content.
#[derive(Clone, Debug)]
pub struct EventLogs(Arc<Mutex<LogPlaces>>);

#[derive(Debug)]
struct LogPlaces {
    /// The value of `--events`.
    events: Option<PathBuf>,
    /// That file, once it is open. It stays so, or the reader of a pipe would leave after the first round.
    opened: Option<File>,
    /// The record of the round before.
    previous: Option<(RecordStore, u64)>,
    /// The file of the HTML report, if one is wanted.
    page: Option<PathBuf>,
    /// Whether a browser is still to be opened for it. Later rounds only write it again.
    opens_page: bool,
}

impl EventLogs {
    /// Prepares for `--events` and `--html`. With `--events -`, whatever else is printed goes to standard error from now on.
    ///
    /// # Errors
    /// No descriptor is left.
    pub fn new(control: &Control) -> Result<Self, ReportError> {
        let events = control.events.as_deref();
        let dash = events.filter(|path| path.as_os_str() == "-");
        let opened = dash
            .map(|dash| take_stdout().map_err(|error| ReportError::new(dash, error)))
            .transpose()?;
        Ok(Self(Arc::new(Mutex::new(LogPlaces {
            events: events.map(Into::into),
            opened,
            previous: None,
            page: page::path(control),
            opens_page: control.open,
        }))))
    }

    fn places(&self) -> MutexGuard<'_, LogPlaces> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the record of the last run, which the next one would otherwise replace.
    pub fn keep_record(&self) {
        self.places().previous = None;
    }

    /// Starts the log of a run, with a record in `store` if that is possible.
    ///
    /// # Errors
    /// The file of `--events` or `--html` cannot be written.
    pub fn start(
        &self,
        mut store: Option<RecordStore>,
        files: &mut ReportFiles,
        encoder: &dyn Fn() -> Encoder,
    ) -> Result<Recording, ReportError> {
        let LogPlaces {
            events: path,
            opened,
            previous,
            page,
            opens_page,
        } = &mut *self.places();
        let opens = std::mem::take(opens_page);
        let page = page
            .as_ref()
            .map(|path| Page::new(path, opens, files, &mut store))
            .transpose()?;
        let events = path
            .as_ref()
            .map(|path| files.lasting_log(path, opened))
            .transpose()?;
        let (file, mut why_unrecorded) =
            match store.as_ref().map(|store| store.create(true)).transpose() {
                Ok(file) => (file, None),
                Err(error) => (None, Some(format!("this run is not recorded: {error}"))),
            };
        let record = store.zip(file.as_ref().map(|file| file.number));
        // Rounds that passed would soon push all other runs out.
        if let Some((store, passed)) = record.clone().and_then(|record| previous.replace(record)) {
            store.remove(passed);
        }
        let events = events.map(|log| Box::new(log) as Box<dyn Write + Send>);
        let writer =
            (file.is_some() || events.is_some()).then(|| LogWriter::start(encoder(), file, events));
        let writer = match (writer.transpose(), &path) {
            (Ok(writer), _) => writer,
            (Err(error), Some(path)) => return Err(ReportError::new(path, error)),
            (Err(error), None) => {
                why_unrecorded = Some(format!(
                    "this run is not recorded: cannot start a thread: {error}"
                ));
                None
            }
        };
        Ok(Recording {
            writer,
            record,
            why_unrecorded,
            has_events: path.is_some(),
            page,
        })
    }
}

/// Checks the value of `--events`, given the directory of the suites: if FILE is forgotten, one of TESTS takes its place.
///
/// # Errors
/// Why the log must not go there.
pub fn check_events(path: &Path, suites: &Path) -> Result<(), &'static str> {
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
    if path
        .to_str()
        .is_some_and(|name| !name.contains(std::path::is_separator) && has_suite(suites, name))
    {
        Err("it is a suite, and --events needs a file name")
    } else {
        Ok(())
    }
}

/// The log of a run in progress.
#[derive(Default)]
pub struct Recording {
    /// The log's writer, unless it would go nowhere.
    pub writer: Option<LogWriter>,
    /// Why the run has no whole record. That never fails it.
    pub why_unrecorded: Option<String>,
    record: Option<(RecordStore, u64)>,
    has_events: bool,
    page: Option<Page>,
}

impl Recording {
    /// Waits until the log is written, or for a signal, and then writes the page, which is one of `files`. Returns false if
    /// that or the file of `--events` is incomplete.
    pub async fn finish(&mut self, files: &ReportFiles) -> bool {
        let is_logged = self.finish_log().await;
        let Some(page) = self.page.take() else {
            return is_logged;
        };
        page.write(self.record.as_ref()) && files.finish(interrupted()).await && is_logged
    }

    async fn finish_log(&mut self) -> bool {
        let Some(writer) = self.writer.take() else {
            return true;
        };
        // While the last lines are written.
        let room = self
            .record
            .as_ref()
            .map_or(0, |(store, number)| store.prune(*number));
        let end = tokio::select! {
            biased;
            end = writer.finish() => end,
            () = interrupted() => None,
        };
        if let Some((store, number)) = self
            .record
            .as_ref()
            .filter(|(store, number)| store.size(*number) > room)
        {
            store.prune(*number);
        }
        let Some(LogEnd { record, events }) = end else {
            notice!("runner: the event log is incomplete");
            return !self.has_events;
        };
        if let Some(error) = record {
            self.why_unrecorded = Some(format!("the record of this run is incomplete: {error}"));
        }
        events
            .inspect(|error| notice!("runner: cannot write the event log: {error}"))
            .is_none()
    }
}

/// Returns what this process knows of its run before it opens the tree at `root`.
pub fn invocation(root: &Path) -> RunInfo {
    let mut env_names: Vec<String> = std::env::vars_os().map(|(name, _)| text_of(name)).collect();
    env_names.sort();
    RunInfo {
        version: env!("CARGO_PKG_VERSION").into(),
        machine: flotilla_os::host_name(),
        argv: std::env::args_os().map(text_of).collect(),
        root: text_of(root),
        cwd: text_of(std::env::current_dir().unwrap_or_default()),
        env_names,
        commit: checked_out(root),
        ..RunInfo::default()
    }
}

/// Returns the values that a log must not have: those of `--env`, those that become part of commands, and the headers
/// for `--remote`.
pub fn secrets(settings: &Settings) -> Secrets {
    let mut secrets = Secrets::default();
    for word in settings
        .env
        .iter()
        .map(String::as_str)
        .chain(SANITIZER_OPTIONS)
    {
        // `--env NAME=value` passes nothing on, but other programs have taught people to type it.
        let typed = word
            .split_once('=')
            .map(|(name, value)| (name, OsString::from(value)));
        if let Some((name, value)) = typed.or_else(|| Some((word, std::env::var_os(word)?))) {
            secrets.add(name, &text_of(value));
        }
    }
    for (name, value) in settings.remote.iter().flat_map(|remote| &remote.headers) {
        secrets.add(name, value);
        // The token of `Bearer TOKEN` may also be printed alone.
        if let Some((_scheme, token)) = value.split_once(' ') {
            secrets.add(name, token);
        }
    }
    secrets
}

/// What the tree of a run adds to its log.
pub struct TreeFacts {
    /// The trees.
    pub tree: Arc<Products>,
    /// The files of failed tests.
    pub failed_files: FailedFiles,
}

impl RunFacts for TreeFacts {
    fn cases(&self) -> &dyn Cases {
        &*self.tree
    }

    fn stable_id(&self, test: CaseId) -> Option<String> {
        self.tree.stable_id(test)
    }

    fn labels(&self, test: CaseId) -> Option<Labels> {
        self.tree.labels(test)
    }

    fn compiled_file(&self, id: &str) -> Option<PathBuf> {
        self.failed_files.written(id)
    }

    fn not_understood(&self) -> usize {
        self.tree.gaps().not_understood
    }
}
