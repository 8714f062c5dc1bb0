//! The early end of a run.

use std::time::{Duration, Instant};

/// How long peers may take to send results after the run was stopped. The run always waits for this machine's own
/// tests.
const PATIENCE: Duration = Duration::from_secs(2);

/// Whether the run has been stopped, and how urgently.
#[derive(Default)]
pub(super) struct Ending {
    since: Option<Instant>,
    kill: bool,
}

impl Ending {
    /// Whether the run has been stopped, so that no further test starts.
    pub(super) fn has_begun(&self) -> bool {
        self.since.is_some()
    }

    /// Whether running tests are killed at once.
    pub(super) fn kills(&self) -> bool {
        self.kill
    }

    /// Whether a request to stop would change anything. The first one does, and the first one to kill.
    pub(super) fn would_change(&self, kill: bool) -> bool {
        self.since.is_none() || (kill && !self.kill)
    }

    /// Stops the run: no further test starts. A later call neither changes the time nor makes the stop less urgent.
    pub(super) fn begin(&mut self, now: Instant, kill: bool) {
        self.since.get_or_insert(now);
        self.kill |= kill;
    }

    /// Whether the time that peers have for sending results is over.
    pub(super) fn is_patience_over(&self, now: Instant) -> bool {
        self.since
            .is_some_and(|since| now.saturating_duration_since(since) >= PATIENCE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_request_counts_only_if_it_is_more_urgent() {
        let mut ending = Ending::default();
        let now = Instant::now();
        assert!(ending.would_change(false) && !ending.is_patience_over(now + PATIENCE));
        ending.begin(now, false);
        assert!(!ending.would_change(false) && ending.would_change(true));
        ending.begin(now + Duration::from_secs(1), true);
        assert!(ending.kills() && !ending.would_change(true));
        assert!(
            ending.is_patience_over(now + PATIENCE),
            "the first request counts"
        );
        assert!(!ending.is_patience_over(now + PATIENCE / 2));
    }
}
