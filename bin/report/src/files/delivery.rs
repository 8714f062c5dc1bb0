//! What became of the reports of a run, and the reports that can be sent only once.
//!
//! A file can be written again if the conclusion changes because another report is lost. A device, a pipe or a standard
//! stream cannot take back what it got. So their reports are held here until the files are written.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use flotilla_messages::Omission;
use flotilla_os::stdio::{open_pipe_if_read, write_to_pipe};

use super::error::ReportError;

/// How long a report waits for a process that opens its pipe for reading, once the run is over.
const READER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the reader of a pipe may leave it full.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The time between two attempts to open a pipe that has no reader.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The delivery of a run's reports.
#[derive(Debug, Default)]
pub struct Delivery(Mutex<DeliveryState>);

#[derive(Debug, Default)]
struct DeliveryState {
    /// The reports that were lost, each once.
    lost: Vec<Omission>,
    held: Vec<HeldReport>,
    /// The files that were replaced.
    written: Vec<PathBuf>,
    /// Whether the results are invalid, so that no report may present them.
    is_withheld: bool,
    /// Whether a list or expected files have taken up every unexpected result.
    is_accepted: bool,
}

/// What takes a report only once.
#[derive(Debug)]
pub(super) enum Sink {
    /// Standard output or standard error.
    Stream(File),
    /// A device.
    Device(File),
    /// A pipe. If it had a reader when it was checked, it stays open: otherwise the reader would take the check for the
    /// whole report.
    Pipe(Option<File>),
}

/// A [`Sink`] with its name.
#[derive(Debug)]
pub(super) struct Outlet {
    path: PathBuf,
    sink: Sink,
    is_sent: AtomicBool,
}

impl Outlet {
    pub(super) fn new(path: &Path, sink: Sink) -> Arc<Self> {
        Arc::new(Self {
            path: path.to_owned(),
            sink,
            is_sent: AtomicBool::new(false),
        })
    }
}

/// The latest version of a report that is not sent yet.
#[derive(Debug)]
struct HeldReport {
    outlet: Arc<Outlet>,
    bytes: Vec<u8>,
}

impl Delivery {
    fn state(&self) -> MutexGuard<'_, DeliveryState> {
        flotilla_os::lock(&self.0)
    }

    /// Records that a report was not written, or not as a whole.
    pub fn lose(&self, error: &ReportError) {
        let omission = error.omission();
        let lost = &mut self.state().lost;
        if !lost.contains(&omission) {
            lost.push(omission);
        }
    }

    /// Keeps all reports that are written at the run's end from being written. Their files are removed instead, so that those
    /// of an earlier run are not taken for them.
    pub fn withhold(&self) {
        self.state().is_withheld = true;
    }

    /// Records that every unexpected result of a complete run was written to a list or to an expected file.
    pub(super) fn accept(&self) {
        self.state().is_accepted = true;
    }

    /// Whether the results were [accepted](flotilla_messages::RunEnd::is_accepted).
    pub fn is_accepted(&self) -> bool {
        self.state().is_accepted
    }

    pub(super) fn is_withheld(&self) -> bool {
        self.state().is_withheld
    }

    /// Returns an omission for each report that is lost so far, in the order of the losses.
    pub fn lost(&self) -> Vec<Omission> {
        self.state().lost.clone()
    }

    /// Records that a file was replaced.
    pub(super) fn note_written(&self, path: &Path) {
        self.state().written.push(path.to_owned());
    }

    /// Returns the paths, without links, of the files that were replaced: reports, lists and expected files.
    pub fn written(&self) -> Vec<PathBuf> {
        self.state().written.clone()
    }

    /// Keeps a report in the place of its earlier version, unless that is sent already.
    pub(super) fn hold(&self, outlet: &Arc<Outlet>, bytes: &[u8]) {
        if outlet.is_sent.load(Ordering::Relaxed) {
            return;
        }
        let held = &mut self.state().held;
        held.retain(|report| !Arc::ptr_eq(&report.outlet, outlet));
        held.push(HeldReport {
            outlet: Arc::clone(outlet),
            bytes: bytes.to_vec(),
        });
    }

    /// Takes the first held report whose sink is of the wanted kind.
    fn take(&self, is_wanted: fn(&Sink) -> bool) -> Option<HeldReport> {
        let held = &mut self.state().held;
        let index = held
            .iter()
            .position(|report| is_wanted(&report.outlet.sink))?;
        let report = held.remove(index);
        report.outlet.is_sent.store(true, Ordering::Relaxed);
        Some(report)
    }

    /// Sends one report to a device. Returns false if none was held.
    pub fn send_to_device(&self) -> bool {
        self.send_at_once(|sink| matches!(sink, Sink::Device(_)))
    }

    /// Sends one report to a standard stream. Returns false if none was held.
    pub fn send_to_stream(&self) -> bool {
        self.send_at_once(|sink| matches!(sink, Sink::Stream(_)))
    }

    fn send_at_once(&self, is_wanted: fn(&Sink) -> bool) -> bool {
        let Some(HeldReport { outlet, bytes }) = self.take(is_wanted) else {
            return false;
        };
        if let Sink::Stream(file) | Sink::Device(file) = &outlet.sink
            && let Err(error) = (&*file).write_all(&bytes)
        {
            self.fail(&outlet.path, error);
        }
        true
    }

    /// Sends the reports for pipes until `interrupted` ends. They are sent all at a time, because one reader may read
    /// them in any order. Must be called in a tokio runtime.
    pub async fn send_to_pipes(&self, interrupted: impl Future<Output = ()>) {
        let mut sending = Vec::new();
        while let Some(report) = self.take(|sink| matches!(sink, Sink::Pipe(_))) {
            let path = report.outlet.path.clone();
            sending.push((path, tokio::spawn(send_to_pipe(report))));
        }
        let mut interrupted = std::pin::pin!(interrupted);
        let mut is_interrupted = false;
        for (path, mut task) in sending {
            if !is_interrupted {
                tokio::select! {
                    biased;
                    sent = &mut task => {
                        self.settle(&path, sent);
                        continue;
                    }
                    () = &mut interrupted => is_interrupted = true,
                }
            }
            if task.is_finished() {
                self.settle(&path, task.await);
            } else {
                task.abort();
                let error = io::Error::other("interrupted before all reports were read");
                self.fail(&path, error);
            }
        }
    }

    fn settle(&self, path: &Path, sent: Result<io::Result<()>, tokio::task::JoinError>) {
        if let Err(error) = sent.unwrap_or_else(|panic| Err(panic.into())) {
            self.fail(path, error);
        }
    }

    /// Tells the user that a report is lost, and records that.
    pub(super) fn fail(&self, path: &Path, source: io::Error) {
        let error = ReportError::new(path, source);
        notice!("runner: {error}");
        self.lose(&error);
    }
}

async fn send_to_pipe(HeldReport { outlet, bytes }: HeldReport) -> io::Result<()> {
    let until = Instant::now() + READER_TIMEOUT;
    let mut opened = match &outlet.sink {
        Sink::Pipe(Some(pipe)) => Some(pipe.try_clone()?),
        _ => None,
    };
    let pipe = loop {
        match opened {
            Some(pipe) => break pipe,
            None if Instant::now() >= until => return Err(no_reader()),
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
        opened = open_pipe_if_read(&outlet.path)?;
    };
    if !write_to_pipe(pipe, &bytes, STALL_TIMEOUT).await? {
        return Err(no_reader());
    }
    Ok(())
}

/// Opens a pipe for writing without blocking. Waits a few seconds for its reader.
pub(super) fn open_pipe(path: &Path) -> io::Result<File> {
    let until = Instant::now() + READER_TIMEOUT;
    while Instant::now() < until {
        match open_pipe_if_read(path)? {
            Some(pipe) => return Ok(pipe),
            None => std::thread::sleep(POLL_INTERVAL),
        }
    }
    Err(no_reader())
}

/// The error of a pipe whose reader is missing or has stalled.
pub(super) fn no_reader() -> io::Error {
    io::Error::other("no process is reading this pipe")
}
