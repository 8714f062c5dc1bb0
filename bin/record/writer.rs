//! Writes the log of a run while it goes on.
//!
//! The main thread only passes events on. The thread `log` encodes them, once, and compresses them into the record. The
//! thread `events` writes the file of `--events`, so that its reader holds up neither the run nor the record.

use std::cell::Cell;
use std::io::{self, Write};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender, SyncSender, TrySendError};
use std::thread::{self, JoinHandle, Thread};
use std::time::{Duration, SystemTime};

use flotilla_messages::{Event, EventKind, Reporter, RunEnd, RunStats};
use tokio::sync::oneshot;

use super::encoder::Encoder;
use super::error::RecordError;
use super::file::RecordFile;

/// The pause after lines were written. To wake a thread and write for each event would cost more than all the rest.
const PAUSE: Duration = Duration::from_millis(20);
/// The number of events that may wait for the encoder.
const WAITING: usize = 256;
/// The size in bytes from which lines are passed on although more events are waiting.
const BATCH: usize = 12 << 10;
/// The size in bytes of the lines that may wait for the reader of `--events`.
const BACKLOG: usize = 64 << 20;

/// The threads that write a log.
pub struct LogWriter {
    queue: EventQueue,
    end: oneshot::Receiver<LogEnd>,
}

/// What went wrong with a log.
#[derive(Debug, Default)]
pub struct LogEnd {
    /// Why the record is incomplete.
    pub record: Option<RecordError>,
    /// Why the file of `--events` is incomplete.
    pub events: Option<io::Error>,
}

impl LogWriter {
    /// Starts to write a log to a record, to the file of `--events`, or to both.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(
        encoder: Encoder,
        record: Option<RecordFile>,
        events: Option<Box<dyn Write + Send>>,
    ) -> io::Result<Self> {
        let sinks = Sinks {
            record,
            events: events.map(Spool::start).transpose()?,
            end: LogEnd::default(),
        };
        let (sender, receiver) = mpsc::sync_channel(WAITING);
        let (ended, end) = oneshot::channel();
        let write = move || drop(ended.send(sinks.run(&encoder, &receiver)));
        let thread = thread::Builder::new()
            .name("log".into())
            .spawn(write)?
            .thread()
            .clone();
        Ok(Self {
            queue: EventQueue {
                sender,
                thread,
                latest: Rc::default(),
            },
            end,
        })
    }

    /// Returns the reporter that feeds the log.
    pub fn reporter(&self) -> Box<dyn Reporter> {
        Box::new(self.queue.clone())
    }

    /// Ends the log of a run that broke off for this reason, unless it has its end.
    pub fn break_off(&self, cause: String) {
        let at = SystemTime::now();
        let (elapsed, stats) = self.queue.latest.get().unwrap_or_default();
        if self.queue.latest.get().is_none() {
            self.queue.send(Event {
                at,
                elapsed,
                stats,
                kind: EventKind::RunStarted(Box::default()),
            });
        }
        let kind = EventKind::RunFinished(Box::new(RunEnd::broken(stats, elapsed, cause)));
        self.queue.send(Event {
            at,
            elapsed,
            stats,
            kind,
        });
    }

    /// Waits until the log is written, which must have its end; `None` if the thread has died.
    pub async fn finish(self) -> Option<LogEnd> {
        self.end.await.ok()
    }
}

/// The way to the thread `log`.
#[derive(Clone)]
struct EventQueue {
    /// Events are boxed, since the channel takes memory for all its slots at once.
    sender: SyncSender<Box<Event>>,
    thread: Thread,
    /// The time and the counts of the latest event.
    latest: Rc<Cell<Option<(Duration, RunStats)>>>,
}

impl EventQueue {
    fn send(&self, event: Event) {
        let ends = is_last(&event);
        self.latest.set(Some((event.elapsed, event.stats)));
        if let Err(TrySendError::Full(event)) = self.sender.try_send(Box::new(event)) {
            self.thread.unpark();
            // If the thread has died, `finish` says so.
            let _ = self.sender.send(event);
        }
        if ends {
            self.thread.unpark();
        }
    }
}

fn is_last(event: &Event) -> bool {
    matches!(event.kind, EventKind::RunFinished(_))
}

impl Reporter for EventQueue {
    fn event(&mut self, event: &Event) {
        self.send(event.clone());
    }

    /// Without ticks, no test is found to be slow.
    fn wants_ticks(&self) -> bool {
        true
    }
}

/// Where lines go. One that fails is given up.
struct Sinks {
    record: Option<RecordFile>,
    events: Option<Spool>,
    end: LogEnd,
}

impl Sinks {
    fn run(mut self, encoder: &Encoder, events: &Receiver<Box<Event>>) -> LogEnd {
        let mut lines = Vec::new();
        let mut next = events.recv();
        while let Ok(event) = next {
            let ends = is_last(&event);
            encoder.encode(*event, &mut lines, &mut |lines| {
                if lines.len() >= BATCH {
                    self.write(lines);
                }
            });
            if ends {
                break;
            }
            next = events.try_recv().or_else(|_| {
                self.write(&mut lines);
                self.on_record(RecordFile::flush);
                thread::park_timeout(PAUSE);
                events.recv()
            });
        }
        let last = lines
            .split_inclusive(|byte| *byte == b'\n')
            .next_back()
            .unwrap_or_default()
            .to_vec();
        self.write(&mut lines);
        LogEnd {
            record: self
                .end
                .record
                .or_else(|| self.record?.finish(&last, 0).err()),
            events: self.end.events.or_else(|| self.events?.finish().err()),
        }
    }

    /// Takes the lines away. Readers of the record see them after a flush, or when they fill a block.
    fn write(&mut self, lines: &mut Vec<u8>) {
        if let Some(Err(error)) = self.events.as_ref().map(|events| events.send(lines)) {
            self.events = None;
            self.end.events = Some(error);
        }
        self.on_record(|file| file.write(lines));
        lines.clear();
    }

    fn on_record(&mut self, operation: impl FnOnce(&mut RecordFile) -> Result<(), RecordError>) {
        if let Some(Err(error)) = self.record.as_mut().map(operation) {
            self.record = None;
            self.end.record = Some(error);
        }
    }
}

/// The way to the thread `events`.
struct Spool {
    sender: Sender<Vec<u8>>,
    /// The size of what is not written yet.
    backlog: Arc<AtomicUsize>,
    thread: JoinHandle<io::Result<()>>,
}

impl Spool {
    fn start(mut file: Box<dyn Write + Send>) -> io::Result<Self> {
        let (sender, receiver) = mpsc::channel::<Vec<u8>>();
        let backlog = Arc::new(AtomicUsize::new(0));
        let left = Arc::clone(&backlog);
        let thread = thread::Builder::new()
            .name("events".into())
            .spawn(move || {
                for lines in receiver {
                    file.write_all(&lines)?;
                    left.fetch_sub(lines.len(), Ordering::Relaxed);
                }
                Ok(())
            })?;
        Ok(Self {
            sender,
            backlog,
            thread,
        })
    }

    /// Fails if the reader is too far behind. An error of the thread comes with [`Self::finish`].
    fn send(&self, lines: &[u8]) -> io::Result<()> {
        let backlog = self.backlog.fetch_add(lines.len(), Ordering::Relaxed);
        if self.sender.send(lines.to_vec()).is_ok() && backlog > BACKLOG {
            return Err(io::Error::other(format!(
                "its reader was more than {} MiB behind",
                BACKLOG >> 20
            )));
        }
        Ok(())
    }

    fn finish(self) -> io::Result<()> {
        drop(self.sender);
        self.thread
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("its thread has died")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_that_takes_nothing_is_given_up_and_never_waited_for() {
        let (_reader, pipe) = io::pipe().unwrap();
        let spool = Spool::start(Box::new(pipe)).unwrap();
        let lines = vec![0; BACKLOG / 8];
        assert_eq!(
            (0..12).take_while(|_| spool.send(&lines).is_ok()).count(),
            9
        );
    }
}
