//! Requests from outside to end or to pause this process: Ctrl-C, Ctrl-Z, `kill`, a closed terminal.
//!
//! SIGHUP and SIGTSTP stay ignored if they were when this process started, as under `nohup`.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::{mem, ptr};

use flotilla_messages::{ExitCode, StopReason};
use rustix::process::{Signal, getpgrp, getpid, kill_process};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP};
use tokio::signal::unix;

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

/// Catches requests to end this process from its start on. Unless a run handles them, a thread ends the program: what the
/// main thread does then may take long, such as reading a directory on a server that is gone.
#[derive(Clone)]
pub struct InterruptWatch(Arc<WatchState>);

struct WatchState {
    /// Whether each signal came, and what it means.
    signals: Vec<(Arc<AtomicBool>, StopReason)>,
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
        let mut signals = Vec::new();
        for (signal, reason) in ending_signals() {
            let came = Arc::new(AtomicBool::new(false));
            // The flag first: the thread looks at it when the pipe has woken it.
            signal_hook::flag::register(signal, Arc::clone(&came))?;
            signal_hook::low_level::pipe::register(signal, waking.try_clone()?)?;
            signals.push((came, reason));
        }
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
        let counts = |(came, reason): &&(Arc<AtomicBool>, StopReason)| {
            came.load(Ordering::Relaxed) && ending.includes(*reason)
        };
        self.signals.iter().find(counts).map(|(_, reason)| *reason)
    }

    fn ending(&self) -> MutexGuard<'_, EndingSignals> {
        self.ending.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
        self.handled && take_press()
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

/// Returns whether Ctrl-Z was caught since the last call.
fn take_press() -> bool {
    PRESSED.swap(false, Ordering::Relaxed)
}

/// Returns true if this process ignores the signal with this number, as it may have inherited from its parent.
pub(crate) fn is_ignored(signal: i32) -> bool {
    // SAFETY: The structure has only numbers and an optional pointer, for which zero is valid.
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    // SAFETY: Without a new action, the call changes nothing. It writes only to `action`, which is ours.
    let result = unsafe { libc::sigaction(signal, ptr::null(), &raw mut action) };
    result == 0 && action.sa_sigaction == libc::SIG_IGN
}
