//! The types shared by the [`ProcessSlot`]s of all platforms: a process's limits and its result.

use std::time::Duration;

use flotilla_messages::ProcessOutput;

use super::ProcessSlot;

/// How long to wait for a killed process before abandoning it. A process that survives this long is
/// stuck in the kernel, or belongs to another user.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of bytes to read at a time. That is the default capacity of a pipe on Linux.
pub(super) const BUFFER_SIZE: usize = 64 << 10;
/// The maximum interval between reads of output that is redirected to files.
pub(super) const FILE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The limits of a process. Windows has no signals, and so no grace period.
#[derive(Clone, Copy, Debug)]
pub struct ProcessLimits {
    /// The maximum duration.
    pub timeout: Duration,
    /// The grace period between SIGTERM and SIGKILL for the group after a timeout. `None` sends
    /// SIGKILL immediately.
    pub grace: Option<Duration>,
    /// Whether the grace period begins with SIGABRT instead of SIGTERM.
    pub abort: bool,
    /// The memory limit, on systems that [can enforce one](super::can_limit_memory).
    pub memory: Option<MemoryLimit>,
    /// The maximum bytes captured per stream. For a longer stream, half of this is kept from the
    /// start and half from the end.
    pub cap: usize,
}

impl ProcessLimits {
    /// Returns the limits for a command that is killed at once at its timeout, and may use any
    /// amount of memory.
    pub const fn new(timeout: Duration, cap: usize) -> Self {
        Self {
            timeout,
            grace: None,
            abort: false,
            memory: None,
            cap,
        }
    }
}

/// The bytes of resident and swapped memory that a command's processes may use together.
#[derive(Clone, Copy, Debug)]
pub enum MemoryLimit {
    /// All of them count.
    All(u64),
    /// The first process is a debugger, so the limit only applies to processes that run another
    /// program.
    Descendants(u64),
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessResult {
    /// The process's output and exit.
    pub output: ProcessOutput,
    /// Whether the process was stopped through its [switch](super::StopSwitch), which makes its output
    /// meaningless.
    pub stopped: bool,
    /// Why the process was killed before its deadline, if it was suspended by a job control signal
    /// and nothing would have resumed it. For example: "it was stopped by SIGTTOU: it tried to use
    /// the terminal".
    pub suspended: Option<String>,
}

impl ProcessSlot {
    /// Hides process output from the [viewer](super::StopSwitch::viewed_by). Used for processes that are
    /// not test attempts.
    #[must_use]
    pub fn unviewed(mut self) -> Self {
        self.is_viewed = false;
        self
    }

    /// Sets whether the [viewer](super::StopSwitch::viewed_by) shows what the next processes print.
    pub fn set_viewed(&mut self, is_viewed: bool) {
        self.is_viewed = is_viewed;
    }
}
