//! Requests to stop a run.

use std::io;

use flotilla_messages::StopReason;
use flotilla_os::interrupts::{CtrlZ, Interrupts};
use flotilla_os::stdio::reader_left;
use flotilla_scheduler::{RunEvent, StopRequest};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

/// Where requests to stop come from.
pub enum StopSource {
    /// The signals of this process: SIGINT, SIGTERM and SIGHUP end the run, and stay caught after it; SIGTSTP (Ctrl-Z)
    /// pauses it. SIGHUP and SIGTSTP stay ignored if they were when this process started (`nohup`).
    Signals {
        /// Whether the run also ends, as by SIGINT, when nothing reads standard output anymore, if that is a pipe.
        with_reader: bool,
        /// Returns the signal that came before the run began to listen, if one did. It stops the run like a later one.
        earlier: Box<dyn FnOnce() -> Option<StopReason>>,
    },
    /// Any other sender.
    Channel(UnboundedReceiver<StopRequest>),
}

impl StopSource {
    /// Forwards every request to `run`. Must be called inside an actix `System`. The returned value must live as long as
    /// the run.
    pub(super) fn listen(self, run: UnboundedSender<RunEvent>) -> io::Result<CtrlZ> {
        match self {
            Self::Signals {
                with_reader,
                earlier,
            } => {
                listen_to_signals(&run)?;
                if let Some(signal) = earlier() {
                    let _ = run.send(RunEvent::Stop(request_for(signal)));
                }
                if with_reader {
                    actix_rt::spawn(async move {
                        if let Ok(true) = reader_left().await {
                            let _ = run.send(RunEvent::Stop(StopRequest::ReaderLeft));
                        }
                    });
                }
                Ok(CtrlZ::handle())
            }
            Self::Channel(mut requests) => {
                actix_rt::spawn(async move {
                    while let Some(request) = requests.recv().await {
                        if run.send(RunEvent::Stop(request)).is_err() {
                            return;
                        }
                    }
                });
                Ok(CtrlZ::unhandled())
            }
        }
    }
}

fn listen_to_signals(run: &UnboundedSender<RunEvent>) -> io::Result<()> {
    let mut interrupts = Interrupts::catch()?;
    let run = run.clone();
    actix_rt::spawn(async move {
        loop {
            let request = request_for(interrupts.next().await);
            if run.send(RunEvent::Stop(request)).is_err() {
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
