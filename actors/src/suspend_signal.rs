//! Ctrl-Z (SIGTSTP). A run handles it, because its tests have to be paused as well.

use flotilla_os::{ctrl_z, is_ignored};
use rustix::process::{Signal, getpid, kill_process};
use signal_hook::consts::SIGTSTP;

/// The handling of SIGTSTP. When it is dropped, the signal stops this process again, as by default.
pub(super) struct SuspendSignal {
    /// False if the signal was ignored when this process started. Then it stays ignored.
    handled: bool,
}

impl SuspendSignal {
    /// Handles no signal.
    pub(super) fn unhandled() -> Self {
        Self { handled: false }
    }

    /// Begins to handle SIGTSTP.
    pub(super) fn handle() -> Self {
        let handled = !is_ignored(SIGTSTP);
        if handled {
            ctrl_z::catch();
        }
        Self { handled }
    }

    /// Returns whether Ctrl-Z was pressed since the last call.
    pub(super) fn is_wanted(&self) -> bool {
        self.handled && ctrl_z::take_press()
    }

    /// Stops this process until a shell resumes it. Returns at once if no shell could do that. The shell sees SIGTSTP, as
    /// from any other program: no handler may be installed then.
    pub(super) fn suspend(&self) {
        ctrl_z::release();
        let _ = kill_process(getpid(), Signal::TSTP);
        ctrl_z::catch();
    }
}

impl Drop for SuspendSignal {
    fn drop(&mut self) {
        if self.handled {
            ctrl_z::release();
        }
    }
}
