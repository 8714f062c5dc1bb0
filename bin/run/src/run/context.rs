//! What all runs of one command share.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use flotilla_messages::StopReason;
use flotilla_os::interrupts::InterruptWatch;

use super::record::{RunError, Stop};
use crate::outputs::EventsFile;
use crate::plan::{Intent, Plan, plan};
use crate::request::{Outputs, Request};

/// The time between two looks for a signal.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The size of the stack on which a run is planned: that of a main thread, since parsers of status files recurse.
const STACK_BYTES: usize = 8 << 20;

/// What all runs of one command share: the signals of the process, and the file of `--events`.
///
/// From its creation on, SIGINT, SIGTERM and SIGHUP no longer end the process. They end the run, and every later one.
pub struct RunContext {
    /// The error is reported by each run.
    signals: Result<InterruptWatch, Arc<io::Error>>,
    pub(super) events: EventsFile,
}

impl RunContext {
    /// Begins to catch signals. With `--events -`, whatever else is printed goes to standard error from now on.
    pub fn new(outputs: &Outputs) -> Self {
        // The signals are never armed, so nothing asks for this exit code.
        let signals = InterruptWatch::start(StopReason::signal_exit_code);
        match EventsFile::new(outputs) {
            Ok(events) => Self {
                signals: signals.map_err(Arc::new),
                events,
            },
            Err(error) => Self {
                signals: Err(Arc::new(error)),
                events: EventsFile::default(),
            },
        }
    }

    /// Returns the meaning of the signal that came, if one did.
    pub fn signal(&self) -> Option<StopReason> {
        self.signals.as_ref().ok()?.reason()
    }

    /// As [`plan()`], but on another thread, so that a signal ends the wait at once: to list tests may take long, or for ever if their
    /// server is gone. That thread then ends with the process.
    ///
    /// # Errors
    /// The signal, or why there is no plan.
    pub fn plan(&self, request: &Request, intent: Intent) -> Result<Plan, Stop> {
        self.signals().map_err(RunError::Signals)?;
        request
            .environment
            .program
            .path()
            .map_err(RunError::Program)?;
        if let Some(reason) = self.signal() {
            return Err(Stop::Signal(reason));
        }
        let (sender, receiver) = mpsc::channel();
        let request = request.clone();
        let planner = std::thread::Builder::new()
            .name("plan".into())
            .stack_size(STACK_BYTES)
            .spawn(move || {
                // After a signal, nobody waits for the plan.
                let _ = sender.send(plan(&request, intent));
            })
            .map_err(RunError::Thread)?;
        loop {
            let received = receiver.recv_timeout(POLL_INTERVAL);
            // The signal comes first: Ctrl-C also ends a command that lists tests, whose error is only its consequence.
            if let Some(reason) = self.signal() {
                return Err(Stop::Signal(reason));
            }
            match received {
                Ok(planned) => return Ok(planned.map_err(RunError::Plan)?),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    // The panic has printed its message.
                    let _ = planner.join();
                    return Err(
                        RunError::Actors(flotilla_actors::RunError::Died("planning")).into(),
                    );
                }
            }
        }
    }

    /// Returns the signals, or why the process has no descriptor or thread left for them.
    pub(super) fn signals(&self) -> Result<InterruptWatch, Arc<io::Error>> {
        self.signals.clone()
    }

    /// Waits for a signal, unless one came already.
    pub(super) async fn signalled(&self) -> StopReason {
        loop {
            if let Some(reason) = self.signal() {
                return reason;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
