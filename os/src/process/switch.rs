//! Stops or pauses the process of a worker from another thread.
//!
//! While a run is paused, the worker's process is stopped and its clock stands still, so that the
//! pause does not count against the time limit.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard};

use flotilla_messages::{LeaseId, OutputViewer};

use super::output::LiveOutput;
use super::system::{PausedProcess, ProcessClock};

/// How urgently a process should end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum StopStage {
    /// Not at all.
    #[default]
    Run,
    /// SIGTERM, and SIGKILL after a grace period.
    Terminate,
    /// SIGKILL at once.
    Kill,
}

/// One worker's stop switch. The worker polls its descriptor; any thread may raise it, or pause the worker's process.
pub struct StopSwitch {
    /// The clock that the worker measures deadlines by.
    pub(super) clock: ProcessClock,
    /// What the worker's process prints.
    pub output: LiveOutput,
    state: Mutex<SwitchState>,
    pub(super) waiting: PipeReader,
    waking: PipeWriter,
}

#[derive(Default)]
struct SwitchState {
    /// The lease that runs now.
    lease: Option<LeaseId>,
    /// The stage for the lease that runs now.
    stage: StopStage,
    /// The stage for all later leases.
    lasting: StopStage,
    /// The number of bytes in the pipe.
    woken: usize,
}

impl StopSwitch {
    /// Creates a switch at [`StopStage::Run`].
    ///
    /// # Errors
    /// No descriptors or processes are left.
    pub fn new() -> io::Result<Self> {
        let (waiting, waking) = io::pipe()?;
        let clock = ProcessClock::new()?;
        let output = LiveOutput::default();
        Ok(Self {
            clock,
            output,
            state: Mutex::default(),
            waiting,
            waking,
        })
    }

    /// Lets this viewer show what the worker's processes print.
    #[must_use]
    pub fn viewed_by(self, viewer: Option<Arc<dyn OutputViewer>>) -> Self {
        Self {
            output: LiveOutput::viewed_by(viewer),
            ..self
        }
    }

    /// Begins this lease and discards what an earlier lease left in the pipe. Returns the stage to start with.
    pub fn begin(&self, lease: LeaseId) -> StopStage {
        let mut state = self.state();
        self.drain(&mut state);
        state.lease = Some(lease);
        state.stage = state.lasting;
        state.stage
    }

    /// Records that the worker is done with its lease.
    pub fn end(&self) {
        self.state().lease = None;
    }

    /// Ends this lease if it runs here; returns whether it does.
    pub fn withdraw(&self, lease: LeaseId) -> bool {
        let mut state = self.state();
        let runs = state.lease == Some(lease);
        if runs {
            self.raise(&mut state, StopStage::Terminate);
        }
        runs
    }

    /// Whether the current lease should end.
    pub fn is_raised(&self) -> bool {
        self.state().stage != StopStage::Run
    }

    /// Ends the running lease and all that begin later.
    pub fn stop(&self, stage: StopStage) {
        let mut state = self.state();
        state.lasting = state.lasting.max(stage);
        self.raise(&mut state, stage);
    }

    /// Stops the worker's process and its clock until the returned value is dropped. Meanwhile the worker starts no
    /// other.
    pub fn pause(&self) -> PausedProcess<'_> {
        self.clock.pause()
    }

    /// Returns the stage, and makes the descriptor unreadable again. The worker calls this when the descriptor is
    /// readable.
    pub(super) fn stage(&self) -> StopStage {
        let mut state = self.state();
        self.drain(&mut state);
        state.stage
    }

    fn raise(&self, state: &mut SwitchState, stage: StopStage) {
        // One byte per rise, and at most two rises per lease: the pipe cannot fill up.
        if stage > state.stage {
            state.stage = stage;
            if (&self.waking).write_all(&[0]).is_ok() {
                state.woken += 1;
            }
        }
    }

    fn drain(&self, state: &mut SwitchState) {
        while state.woken > 0 {
            // The bytes were written under the lock, so this cannot block.
            if (&self.waiting).read_exact(&mut [0]).is_err() {
                break;
            }
            state.woken -= 1;
        }
    }

    fn state(&self) -> MutexGuard<'_, SwitchState> {
        crate::lock(&self.state)
    }
}
