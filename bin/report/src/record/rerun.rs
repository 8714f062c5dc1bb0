//! The follow-up commands that a run suggests.

use std::num::NonZeroU64;

/// How to rerun only the failed tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rerun {
    /// The command, for pasting into a shell.
    pub command: String,
    /// Whether it selects the same tests as the run did. If not, it also runs tests that failed in
    /// earlier runs.
    pub is_exact: bool,
    /// The number of failures after which the command stops, if any.
    pub limit: Option<NonZeroU64>,
    /// The command without this limit.
    pub unlimited: String,
    /// The command that opens the run's HTML report, if the run is recorded.
    pub page: Option<String>,
}

impl Rerun {
    /// Returns the command that reruns `failed` tests. Drops the failure limit if it would stop the
    /// rerun before all failed and unfinished tests have run.
    pub(crate) fn command_for(&self, failed: usize) -> &str {
        let reaches =
            |limit: NonZeroU64| u64::try_from(failed).is_ok_and(|failed| failed >= limit.get());
        if self.limit.is_some_and(reaches) {
            &self.unlimited
        } else {
            &self.command
        }
    }
}
