//! Tracks whether a run's reports were written, and buffers those that can only be sent once.
//!
//! A file can be rewritten if the run's conclusion changes because another report was lost. Output
//! to a device, a pipe or a standard stream cannot be taken back, so those reports are held here
//! until all files are written.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use flotilla_messages::{CaseId, RunOmission};
use flotilla_os::stdio::{open_pipe_if_has_reader, write_to_pipe};

use super::error::ReportError;

/// How long to wait after the run for a process to open a report's pipe for reading.
const READER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a pipe may stay full before its reader is considered stalled.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between attempts to open a pipe that has no reader.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The delivery state of a run's reports.
#[derive(Debug, Default)]
pub struct DeliveryTracker(Mutex<DeliveryState>);

#[derive(Debug, Default)]
struct DeliveryState {
    /// The reports that could not be written, without duplicates.
    lost: Vec<RunOmission>,
    held: Vec<HeldReport>,
    /// The files that were replaced.
    written: Vec<PathBuf>,
    /// Whether every unexpected result was recorded in an expectation list or an expected-output
    /// file.
    is_accepted: bool,
    /// The tests whose new output `--update` has written.
    updated: Vec<CaseId>,
    /// What `--write-expectations` did.
    closing_note: Option<String>,
}

/// A destination that can only be written once.
#[derive(Debug)]
pub(super) enum OneShotSink {
    /// Standard output or standard error.
    Stream(File),
    /// A device.
    Device(File),
    /// A pipe. If it had a reader when it was checked, it is kept open, since closing it would give
    /// the reader an EOF.
    Pipe(Option<File>),
}

/// An [`OneShotSink`] with its path, and whether its report has been sent.
#[derive(Debug)]
pub(super) struct OneShotTarget {
    path: PathBuf,
    sink: OneShotSink,
    is_sent: AtomicBool,
}

impl OneShotTarget {
    pub(super) fn new(path: &Path, sink: OneShotSink) -> Arc<Self> {
        Arc::new(Self {
            path: path.to_owned(),
            sink,
            is_sent: AtomicBool::new(false),
        })
    }
}

/// The latest version of a report that has not been sent yet.
#[derive(Debug)]
struct HeldReport {
    target: Arc<OneShotTarget>,
    bytes: Vec<u8>,
}

impl DeliveryTracker {
    fn state(&self) -> MutexGuard<'_, DeliveryState> {
        flotilla_os::lock(&self.0)
    }

    /// Records that a report was not written, or only partly.
    pub fn lose(&self, error: &ReportError) {
        let omission = error.omission();
        let lost = &mut self.state().lost;
        if !lost.contains(&omission) {
            lost.push(omission);
        }
    }

    /// Records that every unexpected result of a complete run was written to an expectation list or
    /// an expected-output file.
    pub(super) fn accept(&self) {
        self.state().is_accepted = true;
    }

    /// Whether the results were [accepted](flotilla_messages::RunEnd::is_accepted).
    pub fn is_accepted(&self) -> bool {
        self.state().is_accepted
    }

    /// Records that the expected output of these tests was updated.
    pub(super) fn note_updated(&self, tests: &[CaseId]) {
        self.state().updated.extend(tests);
    }

    /// Returns the tests whose expected output was updated.
    pub fn updated(&self) -> Vec<CaseId> {
        self.state().updated.clone()
    }

    /// Sets the text to print below the run's summary.
    pub(super) fn set_closing_note(&self, note: String) {
        self.state().closing_note = Some(note);
    }

    /// Returns the text to print below the run's summary.
    pub fn closing_note(&self) -> Option<String> {
        self.state().closing_note.clone()
    }

    /// Returns an omission for each report lost so far, in order.
    pub fn lost(&self) -> Vec<RunOmission> {
        self.state().lost.clone()
    }

    /// Records that a file was replaced.
    pub(super) fn note_written(&self, path: &Path) {
        self.state().written.push(path.to_owned());
    }

    /// Returns the paths of the replaced files: reports, expectation lists and expected-output
    /// files. The paths of expected-output files may contain symlinks.
    pub fn written(&self) -> Vec<PathBuf> {
        self.state().written.clone()
    }

    /// Buffers a report, replacing any earlier version. Does nothing if the report was already
    /// sent.
    pub(super) fn hold(&self, target: &Arc<OneShotTarget>, bytes: &[u8]) {
        if target.is_sent.load(Ordering::Relaxed) {
            return;
        }
        let held = &mut self.state().held;
        held.retain(|report| !Arc::ptr_eq(&report.target, target));
        held.push(HeldReport {
            target: Arc::clone(target),
            bytes: bytes.to_vec(),
        });
    }

    /// Takes the first held report whose sink is of the wanted kind.
    fn take(&self, is_wanted: fn(&OneShotSink) -> bool) -> Option<HeldReport> {
        let held = &mut self.state().held;
        let index = held
            .iter()
            .position(|report| is_wanted(&report.target.sink))?;
        let report = held.remove(index);
        report.target.is_sent.store(true, Ordering::Relaxed);
        Some(report)
    }

    /// Sends one held report to a device. Returns whether there was a report to send.
    pub fn send_to_device(&self) -> bool {
        self.send_blocking(|sink| matches!(sink, OneShotSink::Device(_)))
    }

    /// Sends one held report to a standard stream. Returns whether there was a report to send.
    pub fn send_to_stream(&self) -> bool {
        self.send_blocking(|sink| matches!(sink, OneShotSink::Stream(_)))
    }

    fn send_blocking(&self, is_wanted: fn(&OneShotSink) -> bool) -> bool {
        let Some(HeldReport { target, bytes }) = self.take(is_wanted) else {
            return false;
        };
        if let OneShotSink::Stream(file) | OneShotSink::Device(file) = &target.sink
            && let Err(error) = flotilla_os::files::write_checked(file, &bytes)
        {
            self.report_loss(&target.path, error);
        }
        true
    }

    /// Sends the reports for pipes, until `interrupted` resolves. They are sent concurrently,
    /// because a single reader may read them in any order. Must be called within a tokio runtime.
    pub async fn send_to_pipes(&self, interrupted: impl Future<Output = ()>) {
        let mut sending = Vec::new();
        while let Some(report) = self.take(|sink| matches!(sink, OneShotSink::Pipe(_))) {
            let path = report.target.path.clone();
            sending.push((path, tokio::spawn(send_to_pipe(report))));
        }
        let mut interrupted = std::pin::pin!(interrupted);
        let mut is_interrupted = false;
        for (path, mut task) in sending {
            if !is_interrupted {
                tokio::select! {
                    biased;
                    sent = &mut task => {
                        self.record_result(&path, sent);
                        continue;
                    }
                    () = &mut interrupted => is_interrupted = true,
                }
            }
            if task.is_finished() {
                self.record_result(&path, task.await);
            } else {
                task.abort();
                let error = io::Error::other("interrupted before all reports were read");
                self.report_loss(&path, error);
            }
        }
    }

    fn record_result(&self, path: &Path, sent: Result<io::Result<()>, tokio::task::JoinError>) {
        if let Err(error) = sent.unwrap_or_else(|panic| Err(panic.into())) {
            self.report_loss(path, error);
        }
    }

    /// Prints why a report could not be written, and records it as lost.
    pub(super) fn report_loss(&self, path: &Path, source: io::Error) {
        let error = ReportError::new(path, source);
        crate::print_error("runner", &error);
        self.lose(&error);
    }
}

async fn send_to_pipe(HeldReport { target, bytes }: HeldReport) -> io::Result<()> {
    let until = Instant::now() + READER_TIMEOUT;
    let mut opened = match &target.sink {
        OneShotSink::Pipe(Some(pipe)) => Some(pipe.try_clone()?),
        _ => None,
    };
    let pipe = loop {
        match opened {
            Some(pipe) => break pipe,
            None if Instant::now() >= until => return Err(no_reader()),
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
        opened = open_pipe_if_has_reader(&target.path)?;
    };
    if !write_to_pipe(pipe, &bytes, STALL_TIMEOUT).await? {
        return Err(no_reader());
    }
    Ok(())
}

/// Opens a pipe for non-blocking writes, waiting a few seconds for a reader.
pub(super) fn open_pipe(path: &Path) -> io::Result<File> {
    let until = Instant::now() + READER_TIMEOUT;
    while Instant::now() < until {
        match open_pipe_if_has_reader(path)? {
            Some(pipe) => return Ok(pipe),
            None => std::thread::sleep(POLL_INTERVAL),
        }
    }
    Err(no_reader())
}

/// Returns the error for a pipe whose reader is missing or has stalled.
pub(super) fn no_reader() -> io::Error {
    io::Error::other("no process is reading this pipe")
}
