//! Requests to stop a run.

use std::io;
use std::os::fd::AsFd;

use actix_rt::signal::unix::{SignalKind, signal};
use flotilla_os::is_ignored;
use flotilla_scheduler::{RunEvent, StopRequest};
use rustix::fs::{FileType, fstat};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

use super::suspend_signal::SuspendSignal;

/// Where requests to stop come from.
pub enum StopSource {
    /// The signals of this process: SIGINT, SIGTERM and SIGHUP end the run, and stay caught after it; SIGTSTP (Ctrl-Z)
    /// pauses it. SIGHUP and SIGTSTP stay ignored if they were when this process started (`nohup`).
    Signals {
        /// Whether the run also ends, as by SIGINT, when nothing reads standard output anymore, if that is a pipe.
        with_reader: bool,
        /// Called when the run handles the signals. Until then, whatever did so before goes on.
        caught: Box<dyn FnOnce()>,
    },
    /// Any other sender.
    Channel(UnboundedReceiver<StopRequest>),
}

impl StopSource {
    /// Forwards every request to `run`. Must be called inside an actix `System`. The returned value must live as long as
    /// the run.
    pub(super) fn listen(self, run: UnboundedSender<RunEvent>) -> io::Result<SuspendSignal> {
        match self {
            Self::Signals {
                with_reader,
                caught,
            } => {
                listen_to_signals(&run)?;
                caught();
                if with_reader {
                    actix_rt::spawn(async move {
                        if let Ok(true) = reader_left().await {
                            let _ = run.send(RunEvent::Stop(StopRequest::ReaderLeft));
                        }
                    });
                }
                Ok(SuspendSignal::handle())
            }
            Self::Channel(mut requests) => {
                actix_rt::spawn(async move {
                    while let Some(request) = requests.recv().await {
                        if run.send(RunEvent::Stop(request)).is_err() {
                            return;
                        }
                    }
                });
                Ok(SuspendSignal::unhandled())
            }
        }
    }
}

fn listen_to_signals(run: &UnboundedSender<RunEvent>) -> io::Result<()> {
    let caught = [
        (SIGINT, StopRequest::Interrupt),
        (SIGTERM, StopRequest::Terminate),
        (SIGHUP, StopRequest::Terminate),
    ];
    for (number, request) in caught {
        if number == SIGHUP && is_ignored(number) {
            continue;
        }
        let mut signals = signal(SignalKind::from_raw(number))?;
        let run = run.clone();
        actix_rt::spawn(async move {
            while signals.recv().await.is_some() && run.send(RunEvent::Stop(request)).is_ok() {}
        });
    }
    Ok(())
}

/// Waits until nothing reads standard output anymore, and returns true. Returns false at once if it is not a pipe.
async fn reader_left() -> io::Result<bool> {
    let output = io::stdout();
    if FileType::from_raw_mode(fstat(&output)?.st_mode) != FileType::Fifo {
        return Ok(false);
    }
    // Only watched, never written to, so that it need not be non-blocking: all who print here share that mode.
    let pipe = pipe::Sender::from_owned_fd_unchecked(output.as_fd().try_clone_to_owned()?)?;
    // The state of a pipe without a reader.
    while !pipe.ready(Interest::ERROR).await?.is_error() {}
    Ok(true)
}
