//! Requests to end a run early.

use flotilla_messages::StopReason;

/// A request to stop the run. The first request ends tests by SIGTERM and, a second later, SIGKILL; the second request
/// kills at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopRequest {
    /// Like SIGINT.
    Interrupt,
    /// Like SIGTERM.
    Terminate,
    /// Nothing reads the output anymore. Handled like SIGINT, but a signal that follows is the first request: Ctrl-C often
    /// ends the reader as well.
    ReaderLeft,
    /// The time limit of the whole run has passed. Handled like SIGTERM, except that it is no failure.
    TotalTimeout,
}

impl StopRequest {
    /// Returns the reason for the summary.
    pub fn reason(self) -> StopReason {
        match self {
            Self::Interrupt | Self::ReaderLeft => StopReason::Interrupted,
            Self::Terminate => StopReason::Terminated,
            Self::TotalTimeout => StopReason::TotalTimeout,
        }
    }
}
