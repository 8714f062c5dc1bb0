//! The commands that a run leaves for its reader.

use std::num::NonZeroU64;

/// How to run only the failed tests again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rerun {
    /// The command, for pasting into a shell.
    pub command: String,
    /// Whether it selects the same tests as the run did. If not, it also runs tests that failed in earlier runs.
    pub is_exact: bool,
    /// The number of failures that ends the command, if any.
    pub limit: Option<NonZeroU64>,
    /// The command without this limit.
    pub unlimited: String,
    /// The command that opens the page of the run, if that is recorded.
    pub page: Option<String>,
}

impl Rerun {
    /// Returns the command that runs this many failed tests again: one that would not end before it has run them and the
    /// tests that did not run, if all of them fail again.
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
