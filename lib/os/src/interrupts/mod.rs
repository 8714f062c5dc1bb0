//! External requests to terminate or suspend this process: Ctrl-C, Ctrl-Z, `kill`, or a closed
//! terminal.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use flotilla_messages::{ExitCode, StopReason};

pub use self::system::*;

/// Whether a termination signal was received, and the stop reason that it maps to.
type RequestFlag = (Arc<AtomicBool>, StopReason);

/// Catches termination signals from startup onwards. Unless a run is handling them, a background
/// thread exits the process, because the main thread may be blocked for a long time, for example
/// reading a directory on an unreachable server.
#[derive(Clone)]
pub struct InterruptWatch(Arc<WatchState>);

struct WatchState {
    signals: Vec<RequestFlag>,
    /// Which signals terminate the program. The thread holds this lock while it exits.
    ending: Mutex<EndingSignals>,
    /// Wakes the thread. The signal handlers write to the same pipe.
    waking: PipeWriter,
}

/// Which signals terminate the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndingSignals {
    None,
    All,
    /// All except SIGINT, which is left to a debugger.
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
    /// Starts catching signals. No signal terminates the program until [`InterruptWatch::arm`] is
    /// called. Just before exiting, the background thread calls `end`, which returns the exit code.
    ///
    /// # Errors
    /// Fails if the process is out of file descriptors or threads.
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
            .spawn(move || state.exit_on_signal(waiting, &end))?;
        Ok(watch)
    }

    /// Makes signals terminate the program, including one that is already pending.
    pub fn arm(&self) {
        self.0.change(EndingSignals::All);
    }

    /// Makes every termination signal except SIGINT terminate the program.
    pub fn stop_exiting_on_sigint(&self) {
        self.0.change(EndingSignals::Termination);
    }

    /// Hands signal handling over to a run. Never returns if a signal is already terminating the
    /// program.
    pub fn disarm(&self) {
        self.0.change(EndingSignals::None);
    }

    /// Returns the stop reason of the signal that was received, if any.
    pub fn reason(&self) -> Option<StopReason> {
        self.0.received(EndingSignals::All)
    }
}

impl WatchState {
    fn exit_on_signal(&self, mut waiting: PipeReader, end: &dyn Fn(StopReason) -> ExitCode) {
        while waiting.read(&mut [0; 64]).is_ok_and(|count| count > 0) {
            let ending = self.ending();
            if let Some(reason) = self.received(*ending) {
                std::process::exit(u8::from(end(reason)).into());
            }
        }
    }

    fn change(&self, ending: EndingSignals) {
        *self.ending() = ending;
        // If this fails, the pipe is full, so the thread will wake anyway.
        let _ = (&self.waking).write(&[0]);
    }

    /// Returns the stop reason of a received signal that is included in `ending`.
    fn received(&self, ending: EndingSignals) -> Option<StopReason> {
        let ends_program = |(received, reason): &&RequestFlag| {
            received.load(Ordering::Relaxed) && ending.includes(*reason)
        };
        self.signals
            .iter()
            .find(ends_program)
            .map(|(_, reason)| *reason)
    }

    fn ending(&self) -> MutexGuard<'_, EndingSignals> {
        crate::lock(&self.ending)
    }
}
