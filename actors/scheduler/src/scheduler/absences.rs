//! Peers that are no executors at present, but may become one.

use std::time::{Duration, Instant};

use actix::Message;

/// The peers that a run without local jobs has not given up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct Candidates {
    /// Their number, including those that have joined. So it is still right when the scheduler learns of a loss.
    pub peers: usize,
    /// Whether some of them have not been dialled yet.
    pub reserve: bool,
    /// How long one that is away is waited for (`--infra-wait`).
    pub wait: Duration,
}

/// Whether it is worth waiting for a peer.
#[derive(Default)]
pub(super) struct Absences {
    candidates: Candidates,
    /// When the latest absence began.
    since: Option<Instant>,
}

impl Absences {
    /// Takes the current candidates. One that is new, or has left the reserve, is absent until it joins.
    pub(super) fn set(&mut self, now: Instant, candidates: Candidates) {
        if candidates.peers > self.candidates.peers || self.candidates.reserve {
            self.begin(now);
        }
        self.candidates = candidates;
    }

    /// Records that a peer is away from now on.
    pub(super) fn begin(&mut self, now: Instant) {
        self.since = Some(now);
    }

    /// Whether a peer besides the `present` ones may still come.
    pub(super) fn is_any_awaited(&self, now: Instant, present: usize) -> bool {
        let Candidates {
            peers,
            reserve,
            wait,
        } = self.candidates;
        reserve
            || (present < peers
                && self
                    .since
                    .is_some_and(|since| now.saturating_duration_since(since) < wait))
    }
}
