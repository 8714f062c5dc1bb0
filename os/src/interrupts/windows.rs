//! The events of a console on Windows: Ctrl-C, Ctrl-Break, and its window being closed.

use std::io::{self, PipeWriter, Write};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_messages::StopReason;
use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

use super::RequestFlag;

/// Requests to end this process, for a task of tokio.
pub struct Interrupts(CtrlC, CtrlBreak, CtrlClose);

impl Interrupts {
    /// Begins to catch the requests.
    ///
    /// # Errors
    /// The system does not allow it.
    pub fn catch() -> io::Result<Self> {
        Ok(Self(ctrl_c()?, ctrl_break()?, ctrl_close()?))
    }

    /// Waits for the next request, which is [`StopReason::Interrupted`] or [`StopReason::Terminated`].
    pub async fn next(&mut self) -> StopReason {
        tokio::select! {
            _ = self.0.recv() => StopReason::Interrupted,
            _ = self.1.recv() => StopReason::Terminated,
            _ = self.2.recv() => StopReason::Terminated,
        }
    }
}

/// Returns a flag for each request to end this process. A request sets its flag, and then writes to `waking`.
pub(super) fn flag_requests(waking: &PipeWriter) -> io::Result<Vec<RequestFlag>> {
    let reasons = [StopReason::Interrupted, StopReason::Terminated];
    let flags = reasons.map(|reason| (Arc::new(AtomicBool::new(false)), reason));
    let all = flags.to_vec();
    let mut interrupts = Interrupts::catch()?;
    let mut waking = waking.try_clone()?;
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    std::thread::Builder::new()
        .name("console".into())
        .spawn(move || {
            loop {
                let reason = runtime.block_on(interrupts.next());
                for (came, meaning) in &flags {
                    came.fetch_or(*meaning == reason, Ordering::Relaxed);
                }
                if waking.write_all(&[0]).is_err() {
                    return;
                }
            }
        })?;
    Ok(all)
}

/// Does nothing: a command shares the console of this process anyway.
pub fn share_terminal(_: &mut Command) {}

/// The handling of Ctrl-Z, which pauses nothing on Windows.
pub struct CtrlZ;

impl CtrlZ {
    /// Handles nothing.
    pub fn unhandled() -> Self {
        Self
    }

    /// Handles nothing.
    pub fn handle() -> Self {
        Self
    }

    /// Returns false.
    pub fn is_wanted(&self) -> bool {
        false
    }

    /// Returns at once.
    pub fn suspend(&self) {}
}
