//! The traits through which a run is shown or recorded.

use std::fmt::Debug;

use serde::{Deserialize, Serialize};

use crate::{Event, RunStatus, TestName};

/// A consumer of a run's events that shows or records them, such as the progress bar, JSON or JUnit. Called on the main
/// thread: a slow reporter delays the run.
pub trait Reporter {
    /// Handles one event. `RunStarted` comes first, `RunFinished` last: neither an event nor a
    /// tick follows it. The only exception is the notice that another reporter failed on that very event.
    fn event(&mut self, event: &Event);

    /// Returns true if [`Reporter::tick`] should be called. Asked at the start and before each tick.
    fn wants_ticks(&self) -> bool {
        false
    }

    /// Handles a tick, about ten times a second; `_status` is the state of the run at that moment.
    fn tick(&mut self, _status: &RunStatus) {}
}

/// A standard stream that tests print to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrintedTo {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// Shows what tests print at once (`--no-capture`). The output is captured and judged all the same. Called on the threads that
/// run the tests.
pub trait OutputViewer: Debug + Send + Sync {
    /// The process of this test is about to be started.
    fn starts(&self, test: &TestName);

    /// The process has printed these bytes.
    fn prints(&self, to: PrintedTo, bytes: &[u8]);

    /// The process has ended, and its verdict is about to be reported.
    fn ends(&self);
}
