//! Notices a peer that keeps its link alive but gets nothing done.
//!
//! Time is counted in ticks, not read from a clock, so that a peer is not blamed for the time that this process was
//! stopped. Only what brings the run nearer to its end is progress: a peer can repeat anything else for ever.

use std::time::Duration;

use flotilla_messages::TestCase;

/// The time between two ticks.
pub const TICK: Duration = Duration::from_secs(1);
/// The factor on the timeout while the peer serves other clients, whose runs may be long.
const QUEUE_FACTOR: u32 = 30;
/// The slowest transfer of inputs that is waited for, in bytes per second.
const SLOWEST_TRANSFER: u64 = 10_000;
/// The slowest transfer between two peers. Its progress cannot be seen from here, so the time is granted in advance.
const SLOWEST_FETCH: u64 = 1_000_000;

/// What a run waits for from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The end of the jobs of other clients.
    Turn,
    /// The end of its draining.
    Drain,
    /// The peer's offer to take tests.
    Ready,
    /// The result of any test that it has.
    Result,
    /// The result of any test, while tests of others may take all of its job slots.
    Slot,
}

/// How long a peer has kept the run waiting.
#[derive(Debug)]
pub(super) struct StallWatch {
    timeout: Duration,
    /// The time that a failed test may spend in a debugger.
    debugger_time: Duration,
    waited: Duration,
    /// The time that the peer's work may take, on top of the timeout.
    granted: Duration,
    /// Whether it was shared at any time since the last progress.
    shared: bool,
}

impl StallWatch {
    pub(super) fn new(timeout: Duration, debugger_time: Duration) -> Self {
        Self {
            timeout,
            debugger_time,
            waited: Duration::ZERO,
            granted: Duration::ZERO,
            shared: false,
        }
    }

    /// The peer has delivered what was awaited.
    pub(super) fn progressed(&mut self) {
        *self = Self::new(self.timeout, self.debugger_time);
    }

    /// The peer has taken this many bytes of inputs.
    pub(super) fn took(&mut self, bytes: u64) {
        self.waited = self
            .waited
            .saturating_sub(time_for(bytes, SLOWEST_TRANSFER));
    }

    /// The peer is to get this many bytes from another one.
    pub(super) fn fetches(&mut self, bytes: u64) {
        self.granted = self.granted.saturating_add(time_for(bytes, SLOWEST_FETCH));
    }

    /// The peer has this test, and may be running it, or a debugger on it.
    pub(super) fn has(&mut self, case: &TestCase) {
        let before = case.preparing_commands().map(|command| command.timeout);
        let setup = before.fold(Duration::ZERO, Duration::saturating_add);
        let limit = case
            .timeout
            .saturating_add(case.term_grace.unwrap_or_default())
            .saturating_add(setup)
            .saturating_add(self.debugger_time);
        self.granted = self.granted.max(limit);
    }

    /// Counts one [`TICK`] of waiting. Returns the reason to give the peer up, if its time is over.
    pub(super) fn tick(&mut self, awaited: Awaited) -> Option<String> {
        self.waited += TICK;
        self.shared |= awaited == Awaited::Slot;
        let (factor, what) = match awaited {
            Awaited::Turn => (QUEUE_FACTOR, "was still busy with other clients after"),
            Awaited::Drain => (QUEUE_FACTOR, "was still draining after"),
            Awaited::Ready => (1, "was not ready for tests after"),
            Awaited::Result | Awaited::Slot => (
                if self.shared { QUEUE_FACTOR } else { 1 },
                "finished no test in",
            ),
        };
        let limit = self
            .timeout
            .saturating_mul(factor)
            .saturating_add(self.granted);
        (self.waited > limit).then(|| {
            format!(
                "it {what} {} s (peer-timeout in runner.toml)",
                limit.as_secs()
            )
        })
    }
}

fn time_for(bytes: u64, per_second: u64) -> Duration {
    Duration::from_millis(bytes.saturating_mul(1000) / per_second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_has_time_for_a_test_and_for_its_debugger() {
        let case = TestCase {
            timeout: Duration::from_secs(2),
            ..TestCase::for_tests("hang")
        };
        let mut watch = StallWatch::new(Duration::from_secs(1), Duration::from_secs(20));
        watch.has(&case);
        let reason = (0..24).find_map(|_| watch.tick(Awaited::Result));
        assert_eq!(
            reason.unwrap(),
            "it finished no test in 23 s (peer-timeout in runner.toml)"
        );
    }
}
