//! Stops or pauses the process of a slot from another thread.
//!
//! While a run is paused, the slot's process is suspended and its clock is frozen, so that the
//! pause does not count towards the timeout.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flotilla_messages::{LeaseId, OutputViewer};

use super::output::LiveOutput;
use super::system::{PausableClock, PausedProcess};

/// The time from SIGTERM to SIGKILL for [`StopUrgency::Terminate`].
pub const STOP_GRACE: Duration = Duration::from_secs(1);

/// How urgently a process should be stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum StopUrgency {
    /// Keep running.
    #[default]
    Run,
    /// SIGTERM, and SIGKILL after a grace period.
    Terminate,
    /// SIGKILL immediately.
    Kill,
}

/// One slot's stop switch. The slot polls its descriptor; any thread may raise it, or pause the
/// slot's process.
pub struct StopSwitch {
    /// The clock that the slot measures deadlines by.
    pub(super) clock: PausableClock,
    /// What the slot's process prints.
    pub output: LiveOutput,
    state: Mutex<SwitchState>,
    pub(super) waiting: PipeReader,
    waking: PipeWriter,
}

#[derive(Default)]
struct SwitchState {
    /// The current lease.
    lease: Option<LeaseId>,
    /// The stage for the current lease.
    stage: StopUrgency,
    /// The stage for all later leases.
    lasting: StopUrgency,
    /// The number of bytes in the pipe.
    pending_wakeups: usize,
}

impl StopSwitch {
    /// Creates a switch at [`StopUrgency::Run`].
    ///
    /// # Errors
    /// Fails if file descriptors or processes are exhausted.
    pub fn new() -> io::Result<Self> {
        let (waiting, waking) = io::pipe()?;
        let clock = PausableClock::new()?;
        let output = LiveOutput::default();
        Ok(Self {
            clock,
            output,
            state: Mutex::default(),
            waiting,
            waking,
        })
    }

    /// Forwards the output of the slot's processes to this viewer.
    #[must_use]
    pub fn viewed_by(self, viewer: Option<Arc<dyn OutputViewer>>) -> Self {
        Self {
            output: LiveOutput::viewed_by(viewer),
            ..self
        }
    }

    /// Makes this the current lease, and discards any wake-ups left by an earlier one. Returns its
    /// initial stage.
    pub fn begin(&self, lease: LeaseId) -> StopUrgency {
        let mut state = self.state();
        self.drain(&mut state);
        state.lease = Some(lease);
        state.stage = state.lasting;
        state.stage
    }

    /// Records that the slot is done with its lease.
    pub fn end(&self) {
        self.state().lease = None;
    }

    /// Stops this lease if it is the current one. Returns whether it is.
    pub fn withdraw(&self, lease: LeaseId) -> bool {
        let mut state = self.state();
        let is_current = state.lease == Some(lease);
        if is_current {
            self.raise(&mut state, StopUrgency::Terminate);
        }
        is_current
    }

    /// Whether the current lease should stop.
    pub fn is_raised(&self) -> bool {
        self.state().stage != StopUrgency::Run
    }

    /// Stops the current lease and all later ones.
    pub fn stop(&self, stage: StopUrgency) {
        let mut state = self.state();
        state.lasting = state.lasting.max(stage);
        self.raise(&mut state, stage);
    }

    /// Suspends the slot's process and its clock until the returned guard is dropped. The slot
    /// starts no other process in the meantime.
    pub fn pause(&self) -> PausedProcess<'_> {
        self.clock.pause()
    }

    /// Returns the stage, and makes the descriptor unreadable again. The slot calls this when the
    /// descriptor is readable.
    pub(super) fn drain_and_get_stage(&self) -> StopUrgency {
        let mut state = self.state();
        self.drain(&mut state);
        state.stage
    }

    fn raise(&self, state: &mut SwitchState, stage: StopUrgency) {
        // One byte per escalation, and at most two escalations per lease, so the pipe cannot fill
        // up.
        if stage > state.stage {
            state.stage = stage;
            if (&self.waking).write_all(&[0]).is_ok() {
                state.pending_wakeups += 1;
            }
        }
    }

    fn drain(&self, state: &mut SwitchState) {
        while state.pending_wakeups > 0 {
            // The bytes were written under the lock, so this cannot block.
            if (&self.waiting).read_exact(&mut [0]).is_err() {
                break;
            }
            state.pending_wakeups -= 1;
        }
    }

    fn state(&self) -> MutexGuard<'_, SwitchState> {
        crate::lock(&self.state)
    }
}
