//! What becomes of the reports of a run: whether all were written, and those that wait for the reader of a pipe.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::OFlags;
use rustix::io::Errno;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;

/// How long a report waits for a process that opens its pipe for reading, once the run is over.
const READER: Duration = Duration::from_secs(3);
/// How long the reader of a pipe may leave it full.
pub(super) const STALL: Duration = Duration::from_secs(10);
/// The time between two looks whether there is one.
const LOOK: Duration = Duration::from_millis(20);

/// The delivery of a run's reports.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    lost: AtomicBool,
    waiting: Mutex<Vec<PipeReport>>,
}

impl Delivery {
    /// Records that a report was not written, or not as a whole.
    pub(super) fn lose(&self) {
        self.lost.store(true, Ordering::Relaxed);
    }

    /// Keeps a report until [`Delivery::finish`].
    pub(super) fn add(&self, report: PipeReport) {
        self.waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(report);
    }

    /// Writes the reports that were kept, all at a time, until `interrupted` ends. Returns whether all reports of the
    /// run were written.
    pub(super) async fn finish(&self, interrupted: impl Future<Output = ()>) -> bool {
        let waiting =
            std::mem::take(&mut *self.waiting.lock().unwrap_or_else(PoisonError::into_inner));
        let reports: Vec<_> = waiting
            .into_iter()
            .map(|report| actix_rt::spawn(report.write()))
            .collect();
        let all = async {
            for report in reports {
                if !report.await.unwrap_or(false) {
                    self.lose();
                }
            }
        };
        tokio::select! {
            () = all => {}
            () = interrupted => {
                notice!("runner: interrupted before all reports were read");
                self.lose();
            }
        }
        !self.lost.load(Ordering::Relaxed)
    }
}

/// A report for the reader of a pipe.
#[derive(Debug)]
pub(super) struct PipeReport {
    pub(super) path: PathBuf,
    /// The pipe, if it had a reader when it was checked.
    pub(super) held: Option<File>,
    pub(super) bytes: Vec<u8>,
}

impl PipeReport {
    /// Opens a pipe for writing without waiting; `None` if it has no reader yet.
    pub(super) fn open(path: &Path) -> io::Result<Option<File>> {
        let flags = OFlags::NONBLOCK.bits().cast_signed();
        match OpenOptions::new()
            .write(true)
            .custom_flags(flags)
            .open(path)
        {
            Ok(pipe) => Ok(Some(pipe)),
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NXIO) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Writes the report; returns false after printing why that failed.
    async fn write(self) -> bool {
        let path = self.path.clone();
        self.try_write()
            .await
            .inspect_err(|error| notice!("runner: cannot write {}: {error}", path.display()))
            .is_ok()
    }

    async fn try_write(self) -> io::Result<()> {
        let until = Instant::now() + READER;
        let mut opened = self.held;
        let pipe = loop {
            match opened {
                Some(pipe) => break pipe,
                None if Instant::now() >= until => return Err(no_reader()),
                None => actix_rt::time::sleep(LOOK).await,
            }
            opened = Self::open(&self.path)?;
        };
        let mut pipe = pipe::Sender::from_file(pipe)?;
        let mut rest = &self.bytes[..];
        while !rest.is_empty() {
            actix_rt::time::timeout(STALL, pipe.write_buf(&mut rest))
                .await
                .map_err(|_| no_reader())??;
        }
        Ok(())
    }
}

/// Opens a pipe for writing without blocking. Waits a few seconds for its reader.
pub(super) fn open_pipe(path: &Path) -> io::Result<File> {
    let until = Instant::now() + READER;
    while Instant::now() < until {
        match PipeReport::open(path)? {
            Some(pipe) => return Ok(pipe),
            None => std::thread::sleep(LOOK),
        }
    }
    Err(no_reader())
}

/// The error of a pipe whose reader is missing or has stalled.
pub(super) fn no_reader() -> io::Error {
    io::Error::other("no process is reading this pipe")
}
