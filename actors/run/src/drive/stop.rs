//! Requests to stop a run.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_messages::{ProcessExit, StopReason};
use flotilla_os::interrupts::{InterruptStream, SuspendGuard};
use flotilla_os::stdio::wait_for_stdout_closed;
use flotilla_pool::executor::LeaseResult;
use flotilla_scheduler::{RunEndEvent, StopRequest};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

// The numbers of signals, as in `ProcessExit`.
const SIGHUP: i32 = 1;
const SIGINT: i32 = 2;
const SIGTERM: i32 = 15;
/// How long to wait for this process to notice a signal that has already killed one of its tests.
const SIGNAL_DELAY: Duration = Duration::from_millis(100);

/// Returns the termination signal that this process has received, if any.
pub type ReceivedSignal = Arc<dyn Fn() -> Option<StopReason> + Send + Sync>;

/// The source of stop requests.
pub enum StopSource {
    /// This process's signals. SIGINT, SIGTERM and SIGHUP stop the run, and their handlers stay
    /// installed afterwards. SIGTSTP (Ctrl-Z) pauses it. SIGHUP and SIGTSTP stay ignored if they
    /// were ignored at startup (`nohup`).
    Signals {
        /// Whether the run also stops, as for SIGINT, when standard output is a pipe and its reader
        /// goes away.
        stops_when_reader_leaves: bool,
        /// Returns the signal that has been received, if any. A signal that arrived before the run
        /// started also stops the run.
        received: ReceivedSignal,
    },
    /// Any other sender.
    Channel(UnboundedReceiver<StopRequest>),
}

impl StopSource {
    /// Returns the callback that reports a received signal, or `None` if this source is a channel.
    pub(super) fn received_signal(&self) -> Option<ReceivedSignal> {
        match self {
            Self::Signals { received, .. } => Some(Arc::clone(received)),
            Self::Channel(_) => None,
        }
    }

    /// Forwards every request to `events`. Must be called inside an actix `System`. The returned
    /// value must live as long as the run.
    pub(super) fn listen(self, events: UnboundedSender<RunEndEvent>) -> io::Result<SuspendGuard> {
        match self {
            Self::Signals {
                stops_when_reader_leaves,
                received,
            } => {
                listen_to_signals(&events)?;
                if let Some(signal) = received() {
                    let _ = events.send(RunEndEvent::Stop(request_for(signal)));
                }
                if stops_when_reader_leaves {
                    actix_rt::spawn(async move {
                        if let Ok(true) = wait_for_stdout_closed().await {
                            let _ = events.send(RunEndEvent::Stop(StopRequest::ReaderLeft));
                        }
                    });
                }
                Ok(SuspendGuard::handle())
            }
            Self::Channel(mut requests) => {
                actix_rt::spawn(async move {
                    while let Some(request) = requests.recv().await {
                        if events.send(RunEndEvent::Stop(request)).is_err() {
                            return;
                        }
                    }
                });
                Ok(SuspendGuard::unhandled())
            }
        }
    }
}

/// Whether a test was killed by a signal that was meant for this process.
///
/// A terminal signals our whole process group, and a newly spawned test stays in that group until
/// it is first scheduled.
pub(super) fn died_of_our_signal(result: &LeaseResult, received: &ReceivedSignal) -> bool {
    let LeaseResult::Judged(judged) = result else {
        return false;
    };
    let output = &judged.run.output;
    let reason = match output.exit {
        _ if output.timed_out => return false,
        ProcessExit::Signal(SIGINT) => StopReason::Interrupted,
        ProcessExit::Signal(SIGHUP | SIGTERM) => StopReason::Terminated,
        _ => return false,
    };
    // The thread that handles the signal may not have run yet.
    let until = Instant::now() + SIGNAL_DELAY;
    while received().is_none() && Instant::now() < until && !judged.run.meets(&judged.case) {
        std::thread::sleep(SIGNAL_DELAY / 20);
    }
    received() == Some(reason)
}

fn listen_to_signals(events: &UnboundedSender<RunEndEvent>) -> io::Result<()> {
    let mut interrupts = InterruptStream::catch()?;
    let events = events.clone();
    actix_rt::spawn(async move {
        loop {
            let request = request_for(interrupts.next().await);
            if events.send(RunEndEvent::Stop(request)).is_err() {
                return;
            }
        }
    });
    Ok(())
}

fn request_for(signal: StopReason) -> StopRequest {
    if signal == StopReason::Interrupted {
        StopRequest::Interrupt
    } else {
        StopRequest::Terminate
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Judgement, Outcome, ProcessOutput, TestCase};
    use flotilla_pool::executor::JudgedResult;

    use super::*;

    #[test]
    fn a_killed_test_is_excused_only_if_the_runner_received_the_same_signal() {
        const SIGSEGV: i32 = 11;
        for (signal, reason, is_excused) in [
            (SIGINT, Some(StopReason::Interrupted), true),
            (SIGTERM, Some(StopReason::Terminated), true),
            (SIGINT, None, false),
            (SIGTERM, Some(StopReason::Interrupted), false),
            (SIGSEGV, Some(StopReason::Interrupted), false),
        ] {
            let output = ProcessOutput {
                exit: ProcessExit::Signal(signal),
                ..ProcessOutput::default()
            };
            let judgement = Judgement {
                outcome: Outcome::Crash,
                why: None,
            };
            let judged = JudgedResult::from_output(TestCase::default(), output, judgement);
            let received: ReceivedSignal = Arc::new(move || reason);
            let result = LeaseResult::Judged(Box::new(judged));
            assert_eq!(
                died_of_our_signal(&result, &received),
                is_excused,
                "{signal} after {reason:?}"
            );
        }
    }
}
