//! Makes the outer process a proxy for the confined `runner`: signals are forwarded inwards, and
//! suspensions and the exit code are propagated outwards.

use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal, kill, raise};
use nix::sys::signalfd::SignalFd;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitOptions, WaitStatus, wait};

/// The first byte from init if `runner` has started. Anything else is the start of an error
/// message.
pub(super) const STARTED: u8 = 0;
/// The byte by which init reports that `runner` has suspended itself after Ctrl-Z.
const SUSPENDED: u8 = 1;

/// The signals that are passed on.
const RELAYED: [Signal; 6] = [
    Signal::SIGINT,
    Signal::SIGTERM,
    Signal::SIGHUP,
    Signal::SIGQUIT,
    Signal::SIGTSTP,
    Signal::SIGCONT,
];
/// How long the helpers of a killed `runner` have to restore the terminal.
const CLEANUP_TIME: Duration = Duration::from_secs(1);

/// Passes signals on to init until it exits. Returns its exit code.
pub(super) fn relay_as_outer(init: Pid, mut from_init: PipeReader) -> io::Result<u8> {
    let relay = Relay::new(init)?;
    loop {
        if relay.wait(&from_init)? == Wakeup::Signal {
            continue;
        }
        if from_init.read(&mut [0])? == 0 {
            break;
        }
        // The shell takes the terminal back once we suspend, so this must wait until `runner` is
        // done with it.
        suspend()?;
    }
    let ended = retry_on_intr(|| wait(WaitOptions::empty()))?;
    Ok(ended.and_then(|(_, status)| exit_code(status)).unwrap_or(1))
}

/// Passes signals on to `runner` until it exits, and kills it if the outer process dies. Returns
/// its exit code.
pub(super) fn relay_as_init(runner: Pid, mut to_outer: &File) -> io::Result<u8> {
    let relay = Relay::new(runner)?;
    to_outer.write_all(&[STARTED])?;
    loop {
        // Init inherits all orphans, so it must reap them too.
        while let Some((pid, status)) = wait(WaitOptions::NOHANG | WaitOptions::UNTRACED)? {
            if pid != runner {
                continue;
            }
            if status.signaled() {
                wait_for_helpers();
            }
            if let Some(code) = exit_code(status) {
                return Ok(code);
            }
            // Only report SIGTSTP: the other stop signals reach the outer process directly.
            if status.stopping_signal() == Some(Signal::SIGTSTP as i32) {
                to_outer.write_all(&[SUSPENDED])?;
            }
        }
        if relay.wait(to_outer)? == Wakeup::Pipe {
            relay.send(Signal::SIGKILL);
            wait_for_helpers();
            return Ok(1);
        }
    }
}

/// Passes the signals of this process on to a child.
struct Relay {
    child: Pid,
    signals: SignalFd,
}

/// What ended a wait.
#[derive(PartialEq, Eq)]
enum Wakeup {
    /// A signal arrived, or a child changed its state.
    Signal,
    /// The pipe has data, or its other end was closed.
    Pipe,
}

impl Relay {
    /// Blocks the relayed signals. Children inherit the signal mask, so the child must already
    /// exist.
    fn new(child: Pid) -> io::Result<Self> {
        let mut caught = SigSet::from_iter(RELAYED);
        caught.add(Signal::SIGCHLD);
        caught.thread_block()?;
        Ok(Self {
            child,
            signals: SignalFd::new(&caught)?,
        })
    }

    /// Waits for the pipe or for one signal, which it passes on.
    fn wait(&self, pipe: impl AsFd) -> io::Result<Wakeup> {
        let mut waited = [
            PollFd::new(&pipe, PollFlags::IN),
            PollFd::new(&self.signals, PollFlags::IN),
        ];
        retry_on_intr(|| poll(&mut waited, None))?;
        if !waited[0].revents().is_empty() {
            return Ok(Wakeup::Pipe);
        }
        if let Some(info) = self.signals.read_signal()? {
            let signal = Signal::try_from(info.ssi_signo.cast_signed())?;
            // Don't forward keyboard signals: they already reach the whole process group, and a
            // second Ctrl-C would mean "kill the tests". A hangup may reach only the session
            // leader, so it is always forwarded.
            let is_from_keyboard = info.ssi_code == libc::SI_KERNEL && signal != Signal::SIGHUP;
            if !is_from_keyboard && signal != Signal::SIGCHLD {
                self.send(signal);
            }
        }
        Ok(Wakeup::Signal)
    }

    fn send(&self, signal: Signal) {
        let child = nix::unistd::Pid::from_raw(self.child.as_raw_nonzero().get());
        // This only fails if the child is gone, which the caller will notice next.
        let _ = kill(child, signal);
    }
}

/// Stops this process as Ctrl-Z would, until it is resumed.
fn suspend() -> nix::Result<()> {
    let stop = SigSet::from(Signal::SIGTSTP);
    raise(Signal::SIGTSTP)?;
    stop.thread_unblock()?;
    stop.thread_block()
}

/// Waits up to [`CLEANUP_TIME`] until init has no children left.
fn wait_for_helpers() {
    let deadline = Instant::now() + CLEANUP_TIME;
    while wait(WaitOptions::NOHANG).is_ok() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Returns the exit code as a shell shows it; `None` if the process has only stopped.
fn exit_code(status: WaitStatus) -> Option<u8> {
    let of_signal = status.terminating_signal().map(|signal| 128 + signal);
    let code = status.exit_status().or(of_signal)?;
    u8::try_from(code).ok()
}
