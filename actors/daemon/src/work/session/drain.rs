//! A session on a machine that drains: running tests end as usual, and the client gets all others back.

use std::mem;
use std::time::Instant;

use flotilla_messages::TestCase;
use flotilla_messages::port::work::{DRAINED, RemoteEnding, RemoteLease, WorkMessage};

use super::effect::Effect;
use super::{Session, SessionState};
use crate::work::sharing::Demand;

impl Session {
    /// Begins or ends draining.
    pub(super) fn drain(&mut self, on: bool, effects: &mut Vec<Effect>) {
        if mem::replace(&mut self.draining, on) == on || self.state != SessionState::Working {
            return;
        }
        if on {
            effects.extend([Effect::Recall, Effect::Send(WorkMessage::Draining)]);
        }
        self.tell_credit(0, effects);
    }

    /// Lets a lease that the pool has given back wait here again.
    pub(super) fn recalled(
        &mut self,
        now: Instant,
        lease: u64,
        case: TestCase,
        effects: &mut Vec<Effect>,
    ) {
        let Some(out) = self.out.get(&lease) else {
            return;
        };
        if out.withdrawn {
            return self.answer(now, lease, RemoteEnding::Withdrawn, effects);
        }
        self.queue.push_front(RemoteLease {
            lease,
            case,
            keep_output: out.keep_output,
        });
        effects.push(Effect::Demand(Demand::Recalled(lease)));
    }

    /// While draining, returns the leases that wait, and ends the session after the last result.
    pub(super) fn return_leases(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.draining || self.is_over() {
            return;
        }
        for lease in mem::take(&mut self.queue) {
            self.answer(now, lease.lease, RemoteEnding::Withdrawn, effects);
        }
        // A client accepts returned leases only while its credit is 0.
        self.flush(effects);
        if self.out.is_empty() {
            self.close(DRAINED.into(), effects);
        }
    }
}
