//! The background thread that reads and writes a run's history, and the reporter that feeds it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use flotilla_messages::{
    Event, EventKind, ExecutionPlace, Outcome, Reporter, RunEnd, RunStatus, TestName, TestReport,
    history_key,
};

use crate::configuration::BuildHistory;
use crate::history_file::HistoryFile;
use crate::machine_speeds::MachineSpeeds;
use crate::past_results::{LastResults, PastResults};
use crate::record::{Failure, NewVerdict, OrdinaryRun, UnrunTest};

/// The number of verdicts at which a batch is sent to the history thread.
const BATCH_SIZE: usize = 1024;
/// How long a verdict may wait before its batch is sent anyway.
const FLUSH_INTERVAL: Duration = Duration::from_secs(3);
/// How long a batch without failures may be delayed to collect enough results to estimate the
/// peers' speeds.
const MAX_WAIT_FOR_SPEEDS: Duration = Duration::from_secs(30);
/// How long to wait for the history thread's notices if no test ran.
#[cfg(not(test))]
const EMPTY_RUN_TIMEOUT: Duration = Duration::from_millis(10);
#[cfg(test)]
const EMPTY_RUN_TIMEOUT: Duration = Duration::from_secs(30);

/// Lists the tests that a run stopped before reaching. Called on the history thread, since it may
/// have to discover them first.
type ListUnrun = Box<dyn FnOnce() -> Vec<UnrunTest> + Send>;

/// Returns a [`ListUnrun`] callback if the run left any tests unrun.
type FindUnrun = dyn Fn(&RunEnd) -> Option<ListUnrun>;

/// Returns the `TZ` of the test with this ID.
type FindZone = dyn Fn(&str) -> Option<String>;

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
    /// Starts a thread that loads the histories of these builds. `run` is `None` for a rerun.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(builds: Vec<BuildHistory>, run: Option<&OrdinaryRun>) -> io::Result<Self> {
        let known = PastResults::default();
        let (requests, incoming) = channel();
        let (sender, notices) = channel();
        let for_thread = known.clone();
        let files = builds
            .into_iter()
            .map(|build| HistoryFile::new(build, run.cloned()))
            .collect();
        let thread_body = move || serve(files, &for_thread, &incoming, &sender);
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
    /// all runs of a test share, and `zone` returns a test's `TZ`, given its ID.
    pub fn recorder(
        &self,
        shared_name: impl Fn(&TestName) -> TestName + 'static,
        zone: impl Fn(&str) -> Option<String> + 'static,
    ) -> VerdictRecorder {
        VerdictRecorder {
            shared_name: Box::new(shared_name),
            zone: Box::new(zone),
            failures: HashMap::new(),
            requests: self.requests.clone(),
            known: self.known.clone(),
            has_recorded: Arc::clone(&self.has_recorded),
            batch: Vec::new(),
            speeds: MachineSpeeds::default(),
            timed_on_peers: Vec::new(),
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
    zone: Box<FindZone>,
    /// The first failure of each test in this run, by ID. A pass in a later round does not replace it.
    failures: HashMap<String, Failure>,
    requests: Sender<WriterRequest>,
    known: PastResults,
    has_recorded: Arc<AtomicBool>,
    batch: Vec<NewVerdict>,
    speeds: MachineSpeeds,
    /// For each verdict whose duration was measured on a peer, its index in `batch` and that peer.
    timed_on_peers: Vec<(usize, ExecutionPlace)>,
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

    /// Adds the report's duration to the speed estimates. Call this before pushing its verdict onto
    /// `batch`.
    fn add_duration(&mut self, report: &TestReport) {
        // A timeout takes equally long on every machine, so it says nothing about speed.
        if report.output.is_none() || report.outcome == Outcome::Timeout {
            return;
        }
        let recorded = self.known.expected_duration(history_key(&report.id));
        let suite = history_key(&report.name.suite);
        self.speeds
            .add(&report.place, suite, report.duration(), recorded);
        if report.place.peer().is_some() {
            self.timed_on_peers
                .push((self.batch.len(), report.place.clone()));
        }
    }

    /// Whether the batch should be sent. `now` is relative to the start of the run.
    fn is_batch_due(&self, now: Duration) -> bool {
        let waited = self.since.map_or_default(|since| now.saturating_sub(since));
        // Don't delay failures for the speed estimates: a rerun needs them even if this run is
        // killed.
        waited >= FLUSH_INTERVAL
            && (waited >= MAX_WAIT_FOR_SPEEDS
                || self.timed_on_peers.is_empty()
                || !self.speeds.needs_samples()
                || self.batch.iter().any(|verdict| verdict.failure.is_some()))
    }

    fn flush(&mut self) {
        self.since = None;
        let slowdowns = self.speeds.slowdowns();
        for (position, peer) in self.timed_on_peers.drain(..) {
            if let (Some(millis), Some(slowdown)) =
                (&mut self.batch[position].millis, slowdowns.get(&peer))
            {
                *millis = (f64::from(*millis) / slowdown).round() as u32;
            }
        }
        let batch = std::mem::take(&mut self.batch);
        // This fails only if the thread has died; `HistoryWriter::flush_and_stop` reports that.
        let _ = self.requests.send(WriterRequest::Record(batch));
    }
}

impl Reporter for VerdictRecorder {
    fn event(&mut self, event: &Event) {
        // Any finished test makes this run the history's last run, even if its verdict isn't
        // stored.
        if let EventKind::Finished(_) = event.kind {
            self.has_recorded.store(true, Ordering::Relaxed);
        }
        match &event.kind {
            // A test that skipped itself has tested nothing, so its earlier outcome still holds.
            EventKind::Finished(report) if report.outcome == Outcome::Skip => {}
            // Warm results are not recorded: a cold run may have a different outcome, and takes
            // longer.
            EventKind::Finished(report) if report.is_warm() => {}
            EventKind::Finished(report) => {
                self.verdict_count += 1;
                let variation = (self.shared_name)(&report.name).variation();
                let zone = (self.zone)(&report.id);
                let mut verdict = NewVerdict::from_report(report, variation, zone.as_deref());
                if let Some(failure) = verdict.failure.take() {
                    let first = self
                        .failures
                        .entry(verdict.id.clone())
                        .or_insert_with(|| failure.clone());
                    first.is_red |= failure.is_red;
                }
                verdict.failure = self.failures.get(&verdict.id).cloned();
                if report.place.peer().is_some() {
                    self.from_peers.push(verdict.id.clone());
                }
                self.add_duration(report);
                self.batch.push(verdict);
                self.since.get_or_insert(event.elapsed);
                if self.batch.len() >= BATCH_SIZE
                    || (self.verdict_count.is_multiple_of(64) && self.is_batch_due(event.elapsed))
                {
                    self.flush();
                }
            }
            EventKind::RunFinished(end) => {
                self.known.stop_reading();
                if self.has_recorded.load(Ordering::Relaxed) {
                    self.flush();
                }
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
        if self.is_batch_due(status.elapsed) {
            self.flush();
        }
    }
}

/// The body of the history thread.
fn serve(
    mut files: Vec<HistoryFile>,
    known: &PastResults,
    requests: &Receiver<WriterRequest>,
    done: &Sender<Vec<String>>,
) {
    let results = files.iter_mut().map(|file| file.read(known));
    known.set(results.reduce(LastResults::and).unwrap_or_default());
    loop {
        let each = files.iter_mut();
        match requests.recv() {
            Ok(WriterRequest::Record(batch)) => each.for_each(|file| file.record(&batch)),
            Ok(WriterRequest::RecordUnrun(list)) => {
                let tests = list();
                each.for_each(|file| file.record_unrun(&tests));
            }
            Ok(WriterRequest::Forget(ids)) => each.for_each(|file| file.forget(&ids)),
            Ok(WriterRequest::Accept) => each.for_each(HistoryFile::accept),
            Ok(WriterRequest::End) | Err(_) => break,
        }
    }
    // Ignore send errors: the run may have stopped waiting.
    let _ = done.send(files.into_iter().flat_map(HistoryFile::close).collect());
}
