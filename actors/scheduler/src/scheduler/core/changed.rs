//! Tests that failed with changed inputs. Most peers have the scanned content, so one of them runs the test
//! once more, and its result takes the place of the failure. The test is not flaky: the two ran different things.
//!
//! Such a test waits among the [reruns](super::rerun), so the failure counts after all if no peer gives a result.

use flotilla_execution::executor::ExecutorId;

use super::SchedulerCore;
use crate::aggregator::Attempt;
use crate::scheduler::effect::Effect;
use crate::scheduler::table::Index;

/// With this many waiting reruns, peers do not keep up, and each lease would search a long queue.
const MAX_WAITING: usize = 1000;

impl SchedulerCore {
    /// Whether a peer should repeat this attempt with the scanned content.
    pub(super) fn needs_scanned(&self, index: Index, attempt: &Attempt) -> bool {
        attempt.ran_with_changes()
            && !attempt.as_expected()
            && attempt.ending.case().is_some()
            && !(self.ending.has_begun() || self.table.is_done(index) || self.reruns.has(index))
            && self.reruns.waiting() < MAX_WAITING
            && self.peer_may_run(index)
    }

    /// Whether this rerun says nothing about the failure before it, because files have changed.
    pub(super) fn ran_something_else(&self, index: Index, attempt: &Attempt) -> bool {
        let is_other =
            |last: &Attempt| self.reruns.wants_scanned(index) || !last.ran_with_changes();
        attempt.ran_with_changes() && self.reruns.last_attempt(index).is_some_and(is_other)
    }

    /// Drops the failure with changed inputs. The verdict still names it, since the test may have changed them itself.
    pub(super) fn replace_failure(&mut self, index: Index, attempt: &mut Attempt) {
        let failure = self
            .reruns
            .take(index)
            .and_then(|mut failing| failing.attempts.pop());
        let mut changed = attempt.ending.changed().cloned().unwrap_or_default();
        if let Some(before) = failure
            .as_ref()
            .and_then(|failure| failure.ending.changed())
        {
            changed.failed_with.clone_from(&before.files);
        }
        attempt.ending.set_changed(changed);
    }

    /// Lets the failures count that no peer is left to repeat.
    pub(super) fn give_up_scanned(&mut self, effects: &mut Vec<Effect>) {
        let hopeless: Vec<Index> = self
            .reruns
            .waiting_for_scanned()
            .filter(|&index| !self.peer_may_run(index))
            .collect();
        for index in hopeless {
            self.end_reruns_of(index, effects);
        }
    }

    /// Whether this executor runs the content that the run began with.
    pub(super) fn has_scanned(&self, id: ExecutorId) -> bool {
        !self.executors.is_local(id) && !self.with_changes.contains(&id)
    }

    fn peer_may_run(&self, index: Index) -> bool {
        !self.strikes.is_suspect(index)
            && self
                .executors
                .iter()
                .any(|(id, executor)| self.has_scanned(id) && executor.credit > 0)
    }
}
