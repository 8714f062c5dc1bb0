//! The background thread that reads and writes a run's history, and the reporter that feeds it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use flotilla_messages::{Event, EventKind, Outcome, Reporter, RunEnd, RunStatus, TestName};
use flotilla_os::unix_seconds;

use crate::configuration::ConfigurationNames;
use crate::database::{self, DatabaseError};
use crate::history_db::HistoryDb;
use crate::past_results::{LastResults, PastResults};
use crate::record::{NewVerdict, UnrunTest};

/// The number of verdicts at which a batch is sent to the history thread.
const BATCH_SIZE: usize = 1024;
/// How long a verdict may wait before its batch is sent anyway. Also the minimum delay before
/// retrying a locked file.
const FLUSH_INTERVAL: Duration = Duration::from_secs(3);
/// How long to wait for the history thread's notices if no test ran.
#[cfg(not(test))]
const EMPTY_RUN_TIMEOUT: Duration = Duration::from_millis(10);
#[cfg(test)]
const EMPTY_RUN_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of verdicts buffered while the file is locked. Additional ones are dropped.
const MAX_WAITING: usize = 100_000;

/// Lists the tests that a run stopped before reaching. Called on the history thread, since it may
/// have to discover them first.
type ListUnrun = Box<dyn FnOnce() -> Vec<UnrunTest> + Send>;

/// Returns a [`ListUnrun`] callback if the run left any tests unrun.
type FindUnrun = dyn Fn(&RunEnd) -> Option<ListUnrun>;

enum WriterRequest {
    Record(Vec<NewVerdict>),
    /// The run stopped before reaching these tests.
    RecordUnrun(ListUnrun),
    /// The verdicts of the tests with these IDs may be wrong.
    Forget(Vec<String>),
    /// The run's unexpected results were accepted as the new expectations.
    Accept,
    End,
}

/// The handle of a run's history thread.
#[derive(Debug)]
pub struct HistoryWriter {
    known: PastResults,
    requests: Sender<WriterRequest>,
    /// Receives the thread's notices once it has written all verdicts.
    notices: Receiver<Vec<String>>,
    /// Whether any verdict or unrun test was recorded, in which case the file must be written.
    has_recorded: Arc<AtomicBool>,
}

impl HistoryWriter {
    /// Starts a thread that loads the history of `configurations` from the file `path`.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(path: PathBuf, configurations: ConfigurationNames) -> io::Result<Self> {
        let known = PastResults::default();
        let (requests, incoming) = channel();
        let (sender, notices) = channel();
        let for_thread = known.clone();
        let thread = HistoryThread {
            path,
            configurations,
            ..HistoryThread::default()
        };
        let thread_body = move || thread.run(&for_thread, &incoming, &sender);
        std::thread::Builder::new()
            .name("history".into())
            .spawn(thread_body)?;
        Ok(Self {
            known,
            requests,
            notices,
            has_recorded: Arc::default(),
        })
    }

    /// Returns the tests' earlier results, which become available once the history has loaded.
    pub fn known(&self) -> PastResults {
        self.known.clone()
    }

    /// Returns the reporter that records the verdicts of tests. `shared_name` returns the name that
    /// all runs of a test share.
    pub fn recorder(
        &self,
        shared_name: impl Fn(&TestName) -> TestName + 'static,
    ) -> VerdictRecorder {
        VerdictRecorder {
            shared_name: Box::new(shared_name),
            requests: self.requests.clone(),
            known: self.known.clone(),
            has_recorded: Arc::clone(&self.has_recorded),
            batch: Vec::new(),
            from_peers: Vec::new(),
            find_unrun: Box::new(|_| None),
            since: None,
            verdict_count: 0,
        }
    }

    /// Records that the unexpected results of the run were [accepted](RunEnd::is_accepted), so that
    /// they are not rerun as failures.
    pub fn accept(&self) {
        // This fails only if the thread has died; `end` reports that.
        let _ = self.requests.send(WriterRequest::Accept);
    }

    /// Waits up to `timeout` for all recorded verdicts to be written. After a timeout, the thread
    /// keeps writing until the process exits. Returns notices about problems with the history.
    pub fn flush_and_stop(self, timeout: Duration) -> Vec<String> {
        // Durations are not needed after the run.
        self.known.stop_reading();
        // This fails only if the thread has died; then there is nothing to wait for.
        let _ = self.requests.send(WriterRequest::End);
        if !self.has_recorded.load(Ordering::Relaxed) {
            return self
                .notices
                .recv_timeout(EMPTY_RUN_TIMEOUT)
                .unwrap_or_default();
        }
        match self.notices.recv_timeout(timeout) {
            Ok(notices) => notices,
            Err(error) => {
                let why = match error {
                    RecvTimeoutError::Timeout => "writing the file timed out",
                    RecvTimeoutError::Disconnected => "internal error: its thread has died",
                };
                vec![format!("results are not saved in the history: {why}")]
            }
        }
    }
}

/// A reporter that records the verdicts of tests and hands them to the history thread in batches.
/// Recording never blocks.
pub struct VerdictRecorder {
    shared_name: Box<dyn Fn(&TestName) -> TestName>,
    requests: Sender<WriterRequest>,
    known: PastResults,
    has_recorded: Arc<AtomicBool>,
    batch: Vec<NewVerdict>,
    /// The IDs of the tests whose verdicts came from other machines.
    from_peers: Vec<String>,
    find_unrun: Box<FindUnrun>,
    /// When the batch's first verdict was recorded, relative to the start of the run.
    since: Option<Duration>,
    verdict_count: u64,
}

impl VerdictRecorder {
    /// Also records the tests that the run stops before reaching. If there are any, `unrun` returns
    /// a callback that lists them on the history thread.
    #[must_use]
    pub fn with_unrun(mut self, unrun: impl Fn(&RunEnd) -> Option<ListUnrun> + 'static) -> Self {
        self.find_unrun = Box::new(unrun);
        self
    }

    fn flush(&mut self) {
        self.since = None;
        if !self.batch.is_empty() {
            // This fails only if the thread has died; `HistoryWriter::flush_and_stop` reports that.
            let _ = self
                .requests
                .send(WriterRequest::Record(std::mem::take(&mut self.batch)));
        }
    }
}

impl Reporter for VerdictRecorder {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            // A test that skipped itself has tested nothing, so its earlier outcome still holds.
            EventKind::Finished(report) if report.outcome == Outcome::Skip => {}
            // Warm results are not recorded: a cold run may have a different outcome, and takes
            // longer.
            EventKind::Finished(report) if report.is_warm() => {}
            EventKind::Finished(report) => {
                self.verdict_count += 1;
                self.has_recorded.store(true, Ordering::Relaxed);
                let verdict =
                    NewVerdict::from_report(report, (self.shared_name)(&report.name).variation());
                if report.place.peer().is_some() {
                    self.from_peers.push(verdict.id.clone());
                }
                self.batch.push(verdict);
                let since = *self.since.get_or_insert(event.elapsed);
                if self.batch.len() >= BATCH_SIZE
                    || (self.verdict_count.is_multiple_of(64)
                        && event.elapsed.saturating_sub(since) >= FLUSH_INTERVAL)
                {
                    self.flush();
                }
            }
            EventKind::RunFinished(end) => {
                self.known.stop_reading();
                self.flush();
                if end.is_invalid() {
                    let ids = std::mem::take(&mut self.from_peers);
                    let _ = self.requests.send(WriterRequest::Forget(ids));
                }
                if let Some(list) = (self.find_unrun)(end) {
                    self.has_recorded.store(true, Ordering::Relaxed);
                    let _ = self.requests.send(WriterRequest::RecordUnrun(list));
                }
            }
            _ => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        if self
            .since
            .is_some_and(|since| status.elapsed.saturating_sub(since) >= FLUSH_INTERVAL)
        {
            self.flush();
        }
    }
}

/// The state of the history thread.
#[derive(Default)]
struct HistoryThread {
    path: PathBuf,
    configurations: ConfigurationNames,
    db: Option<HistoryDb>,
    waiting: Vec<NewVerdict>,
    /// The tests that the run stopped before reaching.
    unrun: Vec<UnrunTest>,
    /// The IDs of the tests whose verdicts may be wrong.
    invalid: Vec<String>,
    /// The IDs of the tests with unexpected results, and of those that were accepted afterwards.
    unexpected: Vec<String>,
    accepted: Vec<String>,
    /// Number of verdicts that did not fit in `waiting`.
    lost_count: u64,
    /// When the file was last found locked.
    locked_at: Option<Instant>,
    /// Whether writing has been abandoned.
    given_up: bool,
    notices: Vec<String>,
}

impl HistoryThread {
    fn run(
        mut self,
        known: &PastResults,
        requests: &Receiver<WriterRequest>,
        done: &Sender<Vec<String>>,
    ) {
        known.set(self.read(known));
        loop {
            match requests.recv() {
                Ok(WriterRequest::Record(batch)) => self.record(batch),
                Ok(WriterRequest::RecordUnrun(list)) => self.record_unrun(list()),
                Ok(WriterRequest::Forget(ids)) => self.invalid = ids,
                Ok(WriterRequest::Accept) => self.accepted.append(&mut self.unexpected),
                Ok(WriterRequest::End) | Err(_) => break,
            }
        }
        if let Err(error) = self.write().and_then(|()| self.write_corrections()) {
            self.notices
                .push(format!("results are not saved in the history: {error}"));
        }
        self.prune();
        if self.lost_count > 0 {
            let lost = self.lost_count;
            self.notices.push(format!(
                "{lost} results were not saved in the history: its file was locked for too long"
            ));
        }
        // Ignore send errors: the run may have stopped waiting.
        let _ = done.send(self.notices);
    }

    /// Reads the results of earlier runs. If that fails, the run continues as if there were none,
    /// and a damaged file is moved aside.
    fn read(&mut self, known: &PastResults) -> LastResults {
        match self.try_read(known) {
            Err(error) if error.needs_replacing() => {
                self.move_aside(&error);
                LastResults::default()
            }
            Err(error) => {
                // A locked file may become writable later, unlike a newer file or another
                // program's.
                self.given_up = !error.is_locked();
                self.locked_at = Some(Instant::now());
                self.notices
                    .push(format!("the history is not used: {error}"));
                LastResults::default()
            }
            Ok(results) => results,
        }
    }

    fn try_read(&mut self, known: &PastResults) -> Result<LastResults, DatabaseError> {
        self.db = HistoryDb::open(&self.path, &self.configurations)?;
        self.db.as_ref().map_or(Ok(LastResults::default()), |db| {
            db.last_results(&|| !known.reading_stopped())
        })
    }

    /// Renames a damaged file; the next write creates a new one.
    fn move_aside(&mut self, error: &DatabaseError) {
        self.db = None;
        match database::move_aside(&self.path) {
            Ok(Some(aside)) => {
                let name = aside.file_name().unwrap_or_default().display();
                self.notices.push(format!(
                    "starting a new history: {error}; the old file is now {name}"
                ));
            }
            // Another runner has renamed it already.
            Ok(None) => {}
            Err(rename_error) => {
                self.given_up = true;
                self.notices.push(format!(
                    "the history is not used: {error}; cannot rename the file: {rename_error}"
                ));
            }
        }
    }

    fn record(&mut self, batch: Vec<NewVerdict>) {
        if self.given_up {
            return;
        }
        let unexpected = batch.iter().filter(|verdict| !verdict.result.as_expected);
        self.unexpected
            .extend(unexpected.map(|verdict| verdict.id.clone()));
        let room = MAX_WAITING.saturating_sub(self.waiting.len());
        self.lost_count += batch.len().saturating_sub(room) as u64;
        self.waiting.extend(batch.into_iter().take(room));
        // Back off instead of retrying on every batch, because detecting that the file is locked is
        // slow.
        if self
            .locked_at
            .is_some_and(|since| since.elapsed() < FLUSH_INTERVAL)
        {
            return;
        }
        match self.write() {
            Ok(()) => self.locked_at = None,
            Err(error) if error.is_locked() => self.locked_at = Some(Instant::now()),
            Err(error) => {
                self.given_up = true;
                self.notices
                    .push(format!("results are not saved in the history: {error}"));
            }
        }
    }

    /// Writes the tests that did not run right away, while the run is still finishing its reports.
    fn record_unrun(&mut self, tests: Vec<UnrunTest>) {
        self.unrun.extend(tests);
        // After an error, the last write tries again and reports it.
        if self.waiting.is_empty() && self.write_corrections().is_ok() {
            self.unrun.clear();
        }
    }

    /// Writes the pending verdicts. If the file is damaged, moves it aside and retries once with a
    /// new file.
    fn write(&mut self) -> Result<(), DatabaseError> {
        if self.waiting.is_empty() || self.given_up {
            return Ok(());
        }
        match self.try_write() {
            Err(error) if error.needs_replacing() => {
                self.move_aside(&error);
                if self.given_up {
                    Ok(())
                } else {
                    self.try_write()
                }
            }
            written => written,
        }
    }

    /// Records the tests that did not run, have no valid verdict, or were accepted. Called after
    /// all verdicts are written.
    fn write_corrections(&mut self) -> Result<(), DatabaseError> {
        if (self.unrun.is_empty() && self.invalid.is_empty() && self.accepted.is_empty())
            || self.given_up
        {
            return Ok(());
        }
        let db = get_or_open_db(&mut self.db, &self.path, &self.configurations)?;
        db.accept(&self.accepted)?;
        db.forget(&self.invalid, unix_seconds())?;
        db.write_unrun(&self.unrun, unix_seconds())
    }

    fn try_write(&mut self) -> Result<(), DatabaseError> {
        let db = get_or_open_db(&mut self.db, &self.path, &self.configurations)?;
        db.write(&self.waiting, unix_seconds())?;
        self.waiting.clear();
        Ok(())
    }

    /// Prunes old tests. Errors are only logged: pruning can wait for another run, and a persistent
    /// problem is reported on the next write.
    fn prune(&mut self) {
        if self.given_up || self.locked_at.is_some() {
            return;
        }
        if let Some(db) = &mut self.db
            && let Err(error) = db.prune(unix_seconds())
        {
            log::info!("old results were not removed from the history: {error}");
        }
    }
}

/// Returns the history, opening or creating it if it is not open yet.
fn get_or_open_db<'a>(
    db: &'a mut Option<HistoryDb>,
    path: &Path,
    configurations: &ConfigurationNames,
) -> Result<&'a mut HistoryDb, DatabaseError> {
    match db {
        Some(db) => Ok(db),
        None => Ok(db.insert(HistoryDb::open_or_create(path, configurations)?)),
    }
}
