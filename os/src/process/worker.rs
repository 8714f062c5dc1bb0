//! What the [`Worker`]s of all systems share: the limits of a process, and its result.

use std::time::Duration;

use flotilla_messages::Output;

use super::{Launch, Launcher, ProcessError, StopSwitch, Worker};

/// The time after which a process that was killed is left alone: it sleeps in the kernel, or belongs to another user.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// The number of bytes to read at a time. That is the default capacity of a pipe on Linux.
pub(super) const BUFFER: usize = 64 << 10;
/// The maximum time between two readings of output that goes to files.
pub(super) const READ_FILES: Duration = Duration::from_millis(100);

/// The limits of a process. Windows has no signals, and so no grace period.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum duration.
    pub timeout: Duration,
    /// The time that its group has from SIGTERM to SIGKILL after the timeout; `None` to send SIGKILL at once.
    pub grace: Option<Duration>,
    /// Whether the grace period begins with SIGABRT instead of SIGTERM.
    pub abort: bool,
    /// The number of bytes to keep of each stream: of a longer one, its first and its last half of that.
    pub cap: usize,
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// The process's output and exit.
    pub output: Output,
    /// Whether it was ended through its [`StopSwitch`], so that its output is meaningless.
    pub stopped: bool,
    /// Why the process was killed before its deadline, if a signal had stopped it as a shell's job control does: "it was
    /// stopped by SIGTTOU: it tried to use the terminal". Nothing would have resumed it.
    pub suspended: Option<String>,
}

impl Worker {
    /// Sets whether to measure the memory use of processes.
    #[must_use]
    pub fn measuring(mut self, wanted: bool) -> Self {
        self.measures = wanted;
        self
    }

    /// Keeps what processes print from the [viewer](StopSwitch::viewed_by), for those that are no attempt at a test.
    #[must_use]
    pub fn unviewed(mut self) -> Self {
        self.is_viewed = false;
        self
    }

    /// Sets whether the [viewer](StopSwitch::viewed_by) shows what the next processes print.
    pub fn set_viewed(&mut self, is_viewed: bool) {
        self.is_viewed = is_viewed;
    }

    /// Runs one command to its end, and drops what it prints beyond the cap.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn run_plain(
        &mut self,
        launcher: &Launcher,
        launch: Launch<'_>,
        limits: Limits,
        switch: &StopSwitch,
    ) -> Result<Ended, ProcessError> {
        self.run(launcher, launch, limits, [&mut |_| {}, &mut |_| {}], switch)
    }
}
