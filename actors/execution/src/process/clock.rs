//! The clock of a worker's tests. While a run is paused, the clock is paused and the worker's process is stopped.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, TryLockError};
use std::time::{Duration, Instant};

use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, getpgid, kill_process, kill_process_group, waitid,
};
use signal_hook::consts::{SIGTSTP, SIGTTIN, SIGTTOU};
use signal_hook::low_level::signal_name;

use crate::procfs;

/// How old a process is at the first look whether it is stopped, and the time between two looks.
const EVERY: Duration = Duration::from_millis(200);

/// A clock that one worker reads and another thread can stop, together with the worker's process.
#[derive(Default)]
pub(super) struct ProcessClock {
    state: Mutex<ClockState>,
    /// The directory in /proc of the worker's thread.
    thread: OnceLock<Option<PathBuf>>,
}

#[derive(Default)]
struct ClockState {
    /// The running process, until it is reaped.
    leader: Option<Pid>,
    /// For how long the clock stood still, in all.
    paused: Duration,
}

impl ClockState {
    fn now(&self) -> Instant {
        let now = Instant::now();
        now.checked_sub(self.paused).unwrap_or(now)
    }
}

impl ProcessClock {
    /// Returns the time. While the run is paused, this waits: so does every other method.
    pub(super) fn now(&self) -> Instant {
        self.state().now()
    }

    /// Starts a process, and returns the time just before.
    pub(super) fn start(
        &self,
        spawn: impl FnOnce() -> io::Result<Pid>,
    ) -> io::Result<(Pid, Instant)> {
        self.thread
            .get_or_init(|| Path::new("/proc/thread-self").canonicalize().ok());
        let mut state = self.state();
        let begun = state.now();
        let child = spawn()?;
        state.leader = Some(child);
        Ok((child, begun))
    }

    /// Forgets the process. Must be called before it is reaped: then its number may be given to another one.
    pub(super) fn forget(&self) {
        self.state().leader = None;
    }

    /// Stops the process and the clock until the returned value is dropped.
    pub(super) fn pause(&self) -> PausedProcess<'_> {
        let state = loop {
            match self.state.try_lock() {
                Ok(state) => break state,
                Err(TryLockError::Poisoned(error)) => break error.into_inner(),
                Err(TryLockError::WouldBlock) => self.resume_starting(),
            }
            std::thread::sleep(Duration::from_millis(1));
        };
        // A process that something else has stopped is not ours to resume.
        let stopped = state.leader.filter(|&leader| stopped_by(leader).is_none());
        if let Some(leader) = stopped {
            signal(leader, Signal::STOP);
        }
        PausedProcess {
            state,
            stopped,
            since: Instant::now(),
        }
    }

    /// Resumes a child that Ctrl-Z reached before it had a process group of its own. It is stopped before its exec, for
    /// which [`start`](Self::start) waits.
    fn resume_starting(&self) {
        let Some(Some(thread)) = self.thread.get() else {
            return;
        };
        for child in procfs::children(thread) {
            if stopped_by(child) == Some(SIGTSTP) {
                let _ = kill_process(child, Signal::CONT);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, ClockState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A worker's process that is paused until this value is dropped.
pub struct PausedProcess<'a> {
    state: MutexGuard<'a, ClockState>,
    stopped: Option<Pid>,
    since: Instant,
}

impl Drop for PausedProcess<'_> {
    fn drop(&mut self) {
        self.state.paused += self.since.elapsed();
        if let Some(leader) = self.stopped {
            signal(leader, Signal::CONT);
        }
    }
}

/// Looks from time to time whether a process was stopped as by a shell's job control: by the terminal that it wanted to
/// use, or by itself. Waiting for its end would not reveal that. A process that ends within [`EVERY`] is never looked at.
pub(super) struct Suspension {
    next: Instant,
    /// The signal that the last look found.
    seen: Option<i32>,
    /// The same signal once two looks in a row have found the process stopped: somebody may resume it at once.
    found: Option<i32>,
}

impl Suspension {
    /// Watches a process that was started at `begun`.
    pub(super) fn new(begun: Instant) -> Self {
        Self {
            next: begun + EVERY,
            seen: None,
            found: None,
        }
    }

    /// Returns the time until the next look.
    pub(super) fn rest(&self, now: Instant) -> Duration {
        self.next.saturating_duration_since(now)
    }

    /// Looks if it is time to. Returns true if the process is stopped and nothing resumes it.
    pub(super) fn is_found(&mut self, now: Instant, clock: &ProcessClock) -> bool {
        if now >= self.next {
            self.next = now + EVERY;
            let seen = clock.state().leader.and_then(stopped_by);
            self.found = seen.filter(|_| self.seen.is_some());
            self.seen = seen;
        }
        self.found.is_some()
    }

    /// Returns why the process was stopped, if that was found.
    pub(super) fn reason(&self) -> Option<String> {
        let signal = self.found?;
        let name = signal_name(signal).map_or_else(|| format!("signal {signal}"), str::to_owned);
        let why = match signal {
            SIGTTIN | SIGTTOU => "it tried to use the terminal",
            _ => "nothing resumed it",
        };
        Some(format!("it was stopped by {name}: {why}"))
    }
}

/// Returns the number of the signal that has stopped this child; `None` if it runs or has ended.
fn stopped_by(child: Pid) -> Option<i32> {
    let look = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    waitid(WaitId::Pid(child), look)
        .ok()
        .flatten()?
        .stopping_signal()
}

/// Signals the group of this leader, and the leader too if it has joined another group. Never signals it twice: a
/// handler would run twice.
pub(super) fn signal(leader: Pid, signal: Signal) {
    let _ = kill_process_group(leader, signal);
    if getpgid(Some(leader)) != Ok(leader) {
        let _ = kill_process(leader, signal);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    use super::*;
    use crate::process::spawn::reap;

    fn start(clock: &ProcessClock, command: &mut Command) -> Pid {
        clock
            .start(|| command.spawn().map(|child| Pid::from_child(&child)))
            .unwrap()
            .0
    }

    /// A process that does nothing, and its clock.
    struct Idle(Pid, ProcessClock);

    impl Idle {
        fn start() -> Self {
            let clock = ProcessClock::default();
            let child = start(&clock, Command::new("/bin/sleep").arg("60"));
            Self(child, clock)
        }

        fn signal(&self, signal: Signal, stopped: bool) {
            let pid = self.0;
            kill_process(pid, signal).unwrap();
            while stopped_by(pid).is_some() != stopped {
                std::thread::yield_now();
            }
        }
    }

    impl Drop for Idle {
        fn drop(&mut self) {
            kill_process(self.0, Signal::KILL).unwrap();
            reap(self.0).unwrap();
        }
    }

    #[test]
    fn a_process_is_suspended_if_two_looks_in_a_row_find_it_stopped() {
        let idle = Idle::start();
        let mut now = idle.1.now();
        let mut suspension = Suspension::new(now);
        let mut look = || {
            now += suspension.rest(now);
            suspension.is_found(now, &idle.1)
        };
        idle.signal(Signal::STOP, true);
        assert!(!look());
        idle.signal(Signal::CONT, false);
        assert!(!look());
        idle.signal(Signal::STOP, true);
        assert_eq!((look(), look()), (false, true));
        assert_eq!(
            suspension.reason().unwrap(),
            "it was stopped by SIGSTOP: nothing resumed it"
        );
    }

    /// Regression: Ctrl-Z during the start of a test froze the runner, and the shell never got the terminal back.
    #[test]
    fn a_pause_does_not_wait_for_a_start_that_ctrl_z_has_stopped() {
        let clock = ProcessClock::default();
        let mut command = Command::new("/bin/sh");
        let child = start(
            &clock,
            command.args(["-c", "kill -TSTP $$"]).process_group(0),
        );
        // As in `start`, the lock is held until the child goes on.
        let starting = clock.state();
        std::thread::scope(|scope| {
            scope.spawn(|| drop(clock.pause()));
            let exit = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(child), exit).unwrap();
            drop(starting);
        });
        assert!(reap(child).unwrap().success());
    }

    #[test]
    fn a_pause_stops_the_clock_and_resumes_only_what_it_has_stopped() {
        let idle = Idle::start();
        let pid = idle.0;
        for was_stopped in [false, true] {
            let begun = Instant::now();
            let before = idle.1.now();
            let paused = idle.1.pause();
            while stopped_by(pid).is_none() || paused.since.elapsed() < Duration::from_millis(50) {
                std::thread::yield_now();
            }
            drop(paused);
            let passed = idle.1.now() - before;
            assert!(passed + Duration::from_millis(50) <= begun.elapsed());
            assert_eq!(stopped_by(pid).is_some(), was_stopped);
            idle.signal(Signal::STOP, true);
        }
    }
}
