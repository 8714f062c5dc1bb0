//! The signals of Linux and macOS that end or pause this process.
//!
//! SIGHUP and SIGTSTP stay ignored if they were when this process started, as under `nohup`.

use std::io::{self, PipeWriter};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::{mem, ptr};

use flotilla_messages::StopReason;
use rustix::process::{Signal, getpgrp, getpid, kill_process};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP};
use tokio::signal::unix;

use super::RequestFlag;

/// Returns the signals that ask this process to end, with their meanings.
fn ending_signals() -> Vec<(i32, StopReason)> {
    let mut signals = vec![
        (SIGINT, StopReason::Interrupted),
        (SIGTERM, StopReason::Terminated),
    ];
    if !is_ignored(SIGHUP) {
        signals.push((SIGHUP, StopReason::Terminated));
    }
    signals
}

/// Requests to end this process, for a task of tokio. They stay caught after this is dropped.
pub struct Interrupts(Vec<(unix::Signal, StopReason)>);

impl Interrupts {
    /// Begins to catch the requests. Must be called in a runtime.
    ///
    /// # Errors
    /// The system does not allow it.
    pub fn catch() -> io::Result<Self> {
        let mut signals = Vec::new();
        for (signal, reason) in ending_signals() {
            signals.push((unix::signal(unix::SignalKind::from_raw(signal))?, reason));
        }
        Ok(Self(signals))
    }

    /// Waits for the next request, which is [`StopReason::Interrupted`] or [`StopReason::Terminated`].
    pub async fn next(&mut self) -> StopReason {
        std::future::poll_fn(|context| {
            for (signal, reason) in &mut self.0 {
                if signal.poll_recv(context) == Poll::Ready(Some(())) {
                    return Poll::Ready(*reason);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Makes a command share this process's place in the terminal, so that it can read keys there, and
/// Ctrl-Z stops both. Ctrl-C is for the command: from now on, it does not end this process.
pub fn share_terminal(command: &mut Command) {
    command.process_group(getpgrp().as_raw_nonzero().get());
    survive(&[SIGINT, SIGQUIT]);
}

/// Gives signals a handler that does nothing. Unlike ignoring them, that does not pass to children.
pub(crate) fn survive(signals: &[i32]) {
    for &signal in signals {
        if let Err(error) = signal_hook::flag::register(signal, Arc::default()) {
            log::debug!("cannot catch signal {signal}: {error}");
        }
    }
}

/// Returns a flag for each request to end this process. A request sets its flag, and then writes to `waking`.
pub(super) fn flag_requests(waking: &PipeWriter) -> io::Result<Vec<RequestFlag>> {
    let mut flags = Vec::new();
    for (signal, reason) in ending_signals() {
        let came = Arc::new(AtomicBool::new(false));
        signal_hook::flag::register(signal, Arc::clone(&came))?;
        signal_hook::low_level::pipe::register(signal, waking.try_clone()?)?;
        flags.push((came, reason));
    }
    Ok(flags)
}

/// The handling of SIGTSTP. When it is dropped, the signal stops this process again, as by default.
pub struct CtrlZ {
    /// False if the signal was ignored when this process started. Then it stays ignored.
    handled: bool,
}

impl CtrlZ {
    /// Handles no signal.
    pub fn unhandled() -> Self {
        Self { handled: false }
    }

    /// Begins to handle SIGTSTP.
    pub fn handle() -> Self {
        let handled = !is_ignored(SIGTSTP);
        if handled {
            catch();
        }
        Self { handled }
    }

    /// Returns whether Ctrl-Z was pressed since the last call.
    pub fn is_wanted(&self) -> bool {
        self.handled && PRESSED.swap(false, Ordering::Relaxed)
    }

    /// Stops this process until a shell resumes it. Returns at once if no shell could do that. The shell sees SIGTSTP, as
    /// from any other program: no handler may be installed then.
    pub fn suspend(&self) {
        release();
        let _ = kill_process(getpid(), Signal::TSTP);
        catch();
    }
}

impl Drop for CtrlZ {
    fn drop(&mut self) {
        if self.handled {
            release();
        }
    }
}

/// Whether Ctrl-Z was pressed since the last look. Signal handlers can use nothing but statics.
static PRESSED: AtomicBool = AtomicBool::new(false);

extern "C" fn note_press(_signal: libc::c_int) {
    PRESSED.store(true, Ordering::Relaxed);
}

/// From now on, Ctrl-Z does not stop this process, but is noted for [`take_press`]. Interrupted system calls restart.
///
/// signal-hook and tokio are of no use here: they cannot give a signal its default action back.
fn catch() {
    // SAFETY: The handler has the signature that signal(2) expects. It only stores to an atomic, which is allowed
    // wherever a thread is interrupted.
    unsafe { libc::signal(libc::SIGTSTP, note_press as *const () as libc::sighandler_t) };
}

/// From now on, Ctrl-Z stops this process, as it does by default.
fn release() {
    // SAFETY: The default action runs no code in this process.
    unsafe { libc::signal(libc::SIGTSTP, libc::SIG_DFL) };
}

/// Returns true if this process ignores the signal with this number, as it may have inherited from its parent.
pub(crate) fn is_ignored(signal: i32) -> bool {
    // SAFETY: The structure has only numbers and an optional pointer, for which zero is valid.
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    // SAFETY: Without a new action, the call changes nothing. It writes only to `action`, which is ours.
    let result = unsafe { libc::sigaction(signal, ptr::null(), &raw mut action) };
    result == 0 && action.sa_sigaction == libc::SIG_IGN
}
