//! Requests from outside to end or to pause this process: Ctrl-C, Ctrl-Z, `kill`, a closed terminal.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use flotilla_messages::{ExitCode, StopReason};

pub use self::system::*;

/// Whether a request to end this process came, and what it means.
type RequestFlag = (Arc<AtomicBool>, StopReason);

/// Catches requests to end this process from its start on. Unless a run handles them, a thread ends the program: what the
/// main thread does then may take long, such as reading a directory on a server that is gone.
#[derive(Clone)]
pub struct InterruptWatch(Arc<WatchState>);

struct WatchState {
    signals: Vec<RequestFlag>,
    /// Which signals end the program. The thread holds the lock while it does that.
    ending: Mutex<EndingSignals>,
    /// Wakes the thread, as the signals do.
    waking: PipeWriter,
}

/// Which signals end the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndingSignals {
    None,
    All,
    /// All but SIGINT, which is for a debugger.
    Termination,
}

impl EndingSignals {
    fn includes(self, reason: StopReason) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::Termination => reason != StopReason::Interrupted,
        }
    }
}

impl InterruptWatch {
    /// Starts to catch signals. None ends the program before [`InterruptWatch::arm`] is called. `end` is called before that,
    /// on the thread, and returns the exit code.
    ///
    /// # Errors
    /// No descriptor or thread is left.
    pub fn start(end: impl Fn(StopReason) -> ExitCode + Send + 'static) -> io::Result<Self> {
        let (waiting, waking) = io::pipe()?;
        let signals = flag_requests(&waking)?;
        let watch = Self(Arc::new(WatchState {
            signals,
            ending: Mutex::new(EndingSignals::None),
            waking,
        }));
        let state = Arc::clone(&watch.0);
        std::thread::Builder::new()
            .name("signals".into())
            .spawn(move || state.wait(waiting, &end))?;
        Ok(watch)
    }

    /// From now on, a signal ends the program; also one that came since the last run.
    pub fn arm(&self) {
        self.0.change(EndingSignals::All);
    }

    /// From now on, SIGINT no longer ends the program.
    pub fn leave_interrupts(&self) {
        self.0.change(EndingSignals::Termination);
    }

    /// From now on, a run handles signals. Waits for ever if one is just ending the program.
    pub fn disarm(&self) {
        self.0.change(EndingSignals::None);
    }

    /// Returns what the signal means that came, if one did.
    pub fn reason(&self) -> Option<StopReason> {
        self.0.received(EndingSignals::All)
    }
}

impl WatchState {
    fn wait(&self, mut waiting: PipeReader, end: &dyn Fn(StopReason) -> ExitCode) {
        while waiting.read(&mut [0; 64]).is_ok_and(|count| count > 0) {
            let ending = self.ending();
            if let Some(reason) = self.received(*ending) {
                std::process::exit(u8::from(end(reason)).into());
            }
        }
    }

    fn change(&self, ending: EndingSignals) {
        *self.ending() = ending;
        // If this fails, the pipe is full, and the thread is awake.
        let _ = (&self.waking).write(&[0]);
    }

    /// Returns what one of these signals means that came.
    fn received(&self, ending: EndingSignals) -> Option<StopReason> {
        let counts = |(came, reason): &&RequestFlag| {
            came.load(Ordering::Relaxed) && ending.includes(*reason)
        };
        self.signals.iter().find(counts).map(|(_, reason)| *reason)
    }

    fn ending(&self) -> MutexGuard<'_, EndingSignals> {
        crate::lock(&self.ending)
    }
}
