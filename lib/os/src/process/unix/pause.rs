//! Pauses a slot's process together with its clock, and detects a process that something else has
//! suspended.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Mutex, MutexGuard, TryLockError};
use std::time::{Duration, Instant};

use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, getpgid, kill_process, kill_process_group, waitid,
};
use signal_hook::consts::{SIGTTIN, SIGTTOU};
use signal_hook::low_level::signal_name;

use crate::process::StopSwitch;
use crate::process::backend::ProcessGroupGuard;

impl StopSwitch {
    /// Returns the descriptor that the slot polls. It becomes readable when the stage escalates.
    pub(super) fn descriptor(&self) -> BorrowedFd<'_> {
        self.waiting.as_fd()
    }
}

/// The interval at which a process is checked for being suspended, and its age at the first check.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// A clock that one slot reads and another thread can stop, together with the slot's process.
pub(crate) struct PausableClock {
    /// Kills the group of the running process if this process is killed.
    guard: ProcessGroupGuard,
    state: Mutex<ClockState>,
}

#[derive(Default)]
struct ClockState {
    /// The running process, until it is reaped.
    leader: Option<Pid>,
    /// The total time spent paused.
    paused_time: Duration,
}

impl ClockState {
    fn now(&self) -> Instant {
        let now = Instant::now();
        now.checked_sub(self.paused_time).unwrap_or(now)
    }
}

impl PausableClock {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            guard: ProcessGroupGuard::start()?,
            state: Mutex::default(),
        })
    }

    /// Returns the current time. Like every other method, this blocks while the run is paused.
    pub(super) fn now(&self) -> Instant {
        self.state().now()
    }

    /// Calls `spawn` and tracks the process. Returns its PID and the time just before the call.
    pub(super) fn start_process(
        &self,
        spawn: impl FnOnce() -> io::Result<Pid>,
    ) -> io::Result<(Pid, Instant)> {
        let mut state = self.state();
        let begun = state.now();
        let child = spawn()?;
        state.leader = Some(child);
        self.guard.watch(Some(child));
        Ok((child, begun))
    }

    /// Calls `spawn` without tracking the process. A pause waits for the call to return, because
    /// this process cannot be suspended while a thread waits for a child's exec.
    pub(super) fn start_untracked<T>(&self, spawn: impl FnOnce() -> T) -> T {
        let _state = self.state();
        spawn()
    }

    /// Forgets the process. Must be called before it is reaped, since its PID may be reused after
    /// that.
    pub(super) fn forget(&self) {
        self.state().leader = None;
        self.guard.watch(None);
    }

    /// Suspends the process and the clock until the returned guard is dropped.
    pub(crate) fn pause(&self) -> PausedProcess<'_> {
        let state = loop {
            match self.state.try_lock() {
                Ok(state) => break state,
                Err(TryLockError::Poisoned(error)) => break error.into_inner(),
                Err(TryLockError::WouldBlock) => resume_starting(),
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

    fn state(&self) -> MutexGuard<'_, ClockState> {
        crate::lock(&self.state)
    }
}

/// Resumes the children that Ctrl-Z reached before they had their own process group. Such a child
/// is stopped before its exec, which blocks [`PausableClock::start_process`].
///
/// This checks the children of every thread, because musl's `posix_spawn` holds a process-wide lock
/// until the exec. One slot's stopped child therefore blocks the other slots too.
#[cfg(target_os = "linux")]
fn resume_starting() {
    use crate::linux::procfs;

    for thread_dir in procfs::thread_dirs(rustix::process::getpid()) {
        for child in procfs::children(&thread_dir) {
            if stopped_by(child) == Some(libc::SIGTSTP) && procfs::is_before_exec(child) {
                let _ = kill_process(child, Signal::CONT);
            }
        }
    }
}

/// Does nothing: on macOS, spawning is a single system call, which Ctrl-Z cannot stop halfway.
#[cfg(not(target_os = "linux"))]
fn resume_starting() {}

/// A slot's process that is paused until this value is dropped.
pub struct PausedProcess<'a> {
    state: MutexGuard<'a, ClockState>,
    stopped: Option<Pid>,
    since: Instant,
}

impl Drop for PausedProcess<'_> {
    fn drop(&mut self) {
        self.state.paused_time += self.since.elapsed();
        if let Some(leader) = self.stopped {
            signal(leader, Signal::CONT);
        }
    }
}

/// Periodically checks whether a process has been suspended by job control, either because it tried
/// to use the terminal or because it stopped itself. Waiting for it to exit would not reveal that.
/// A process that exits within [`CHECK_INTERVAL`] is never checked.
pub(super) struct SuspensionWatch {
    next: Instant,
    /// The stop signal found by the last check.
    last_signal: Option<i32>,
    /// That signal, once two consecutive checks have found the process stopped. One is not enough,
    /// since something may resume it immediately.
    confirmed_signal: Option<i32>,
}

impl SuspensionWatch {
    /// Watches a process that was started at `begun`.
    pub(super) fn new(begun: Instant) -> Self {
        Self {
            next: begun + CHECK_INTERVAL,
            last_signal: None,
            confirmed_signal: None,
        }
    }

    /// Returns the time until the next check.
    pub(super) fn time_to_next_check(&self, now: Instant) -> Duration {
        self.next.saturating_duration_since(now)
    }

    /// Checks the process if a check is due. Returns whether it is stopped with nothing resuming
    /// it.
    pub(super) fn poll_is_suspended(&mut self, now: Instant, clock: &PausableClock) -> bool {
        if now >= self.next {
            self.next = now + CHECK_INTERVAL;
            let current_signal = clock.state().leader.and_then(stopped_by);
            if self.last_signal.is_some() {
                self.confirmed_signal = current_signal;
            }
            self.last_signal = current_signal;
        }
        self.confirmed_signal.is_some()
    }

    /// Returns why the process was stopped, if a suspension was detected.
    pub(super) fn reason(&self) -> Option<String> {
        let signal = self.confirmed_signal?;
        let name = signal_name(signal).map_or_else(|| format!("signal {signal}"), str::to_owned);
        let why = match signal {
            SIGTTIN | SIGTTOU => "it tried to use the terminal",
            _ => "nothing resumed it",
        };
        Some(format!("it was stopped by {name}: {why}"))
    }
}

/// Returns the signal that stopped this child or fork, or `None` if it is running or has exited.
fn stopped_by(child: Pid) -> Option<i32> {
    let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    match waitid(WaitId::Pid(child), options) {
        Ok(status) => status?.stopping_signal(),
        // A fork is its server's child. Field 3 is the state, which doesn't name the signal.
        #[cfg(target_os = "linux")]
        Err(_) => {
            (crate::linux::procfs::ProcStat::read(child).field(3)? == b"T").then_some(libc::SIGSTOP)
        }
        #[cfg(not(target_os = "linux"))]
        Err(_) => None,
    }
}

/// Signals the group of this leader, and the leader too if it has joined another group. Never
/// signals it twice: a handler would run twice.
pub(crate) fn signal(leader: Pid, signal: Signal) {
    let _ = kill_process_group(leader, signal);
    if getpgid(Some(leader)) != Ok(leader) {
        let _ = kill_process(leader, signal);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    use flotilla_messages::LeaseId;
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    use super::*;
    use crate::process::StopUrgency;
    use crate::process::system::spawn::reap;

    #[test]
    fn withdrawing_ends_that_lease_only() {
        let switch = StopSwitch::new().unwrap();
        assert_eq!(switch.begin(LeaseId(1)), StopUrgency::Run);
        assert!(!switch.withdraw(LeaseId(2)));
        assert_eq!(switch.drain_and_get_stage(), StopUrgency::Run);
        assert!(switch.withdraw(LeaseId(1)));
        assert_eq!(switch.drain_and_get_stage(), StopUrgency::Terminate);
        switch.end();
        assert!(!switch.withdraw(LeaseId(1)));
        assert_eq!(switch.begin(LeaseId(2)), StopUrgency::Run);
    }

    #[test]
    fn a_withdrawal_does_not_wake_the_next_lease() {
        let switch = StopSwitch::new().unwrap();
        switch.begin(LeaseId(1));
        switch.withdraw(LeaseId(1));
        switch.begin(LeaseId(2));
        let mut list = [PollFd::from_borrowed_fd(switch.descriptor(), PollFlags::IN)];
        assert_eq!(poll(&mut list, Some(&Timespec::default())), Ok(0));
    }

    #[test]
    fn a_stop_lasts_and_only_rises() {
        let switch = StopSwitch::new().unwrap();
        switch.stop(StopUrgency::Kill);
        switch.stop(StopUrgency::Terminate);
        assert_eq!(switch.begin(LeaseId(1)), StopUrgency::Kill);
    }

    fn start(clock: &PausableClock, command: &mut Command) -> Pid {
        clock
            .start_process(|| command.spawn().map(|child| Pid::from_child(&child)))
            .unwrap()
            .0
    }

    /// A process that does nothing, and its clock.
    struct Idle(Pid, PausableClock);

    impl Idle {
        fn start() -> Self {
            let clock = PausableClock::new().unwrap();
            let mut command = Command::new("/bin/sleep");
            // Our own group may be orphaned, in which case the kernel would discard SIGTSTP.
            command.arg("60").process_group(0);
            let child = start(&clock, &mut command);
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
        let mut suspension = SuspensionWatch::new(now);
        let mut look = || {
            now += suspension.time_to_next_check(now);
            suspension.poll_is_suspended(now, &idle.1)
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

    /// Regression: Ctrl-Z during the start of a test froze the runner, and the shell never got the
    /// terminal back.
    #[test]
    #[cfg(target_os = "linux")]
    fn a_pause_does_not_wait_for_a_start_that_ctrl_z_has_stopped() {
        let mut command = Command::new("true");
        command.process_group(0);
        let ctrl_z = || Ok(kill_process(rustix::process::getpid(), Signal::TSTP)?);
        // SAFETY: getpid(2) and kill(2) are async-signal-safe, and nothing is allocated.
        unsafe { command.pre_exec(ctrl_z) };
        // A test that has stopped itself is not ours to resume.
        let idle = Idle::start();
        idle.signal(Signal::TSTP, true);

        let clock = PausableClock::new().unwrap();
        std::thread::scope(|scope| {
            clock.start_untracked(|| {
                scope.spawn(|| drop(clock.pause()));
                // As with musl, this start has to wait for that of another thread.
                let other = scope.spawn(|| command.status().unwrap());
                assert!(other.join().unwrap().success());
            });
        });
        assert_eq!(stopped_by(idle.0), Some(libc::SIGTSTP));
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
