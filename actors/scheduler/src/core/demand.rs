//! Decides how many local slots and how many more peers the remaining tests can use.

use std::time::Duration;

use super::SchedulerCore;
use super::requeue::QueueSection;

/// While tests are queued, at least this many peers are added at a time.
const PEERS_AT_A_TIME: usize = 4;
/// The number of slots assumed for a peer that has not joined.
pub const ASSUMED_SLOTS: usize = 16;
/// Peers speed up a run whose tests would keep all local slots busy for at least this long.
const LONG_RUN: Duration = Duration::from_secs(3);

impl SchedulerCore {
    /// Whether the recorded durations of the tests found so far show that peers would shorten the run.
    pub fn is_known_to_be_long(&self) -> bool {
        self.executors.local().is_some_and(|here| {
            let slots = here.slots();
            self.table.len() > slots as u64 && self.recorded_work.div_f64(slots as f64) >= LONG_RUN
        })
    }

    /// Returns how many of this machine's slots the run can use now, or `None` if it is too early to
    /// tell. Guests may use the others.
    pub fn local_slots_wanted(&self) -> Option<usize> {
        let here = self.executors.local()?;
        self.all_found.then(|| here.live().min(here.slots()))
    }

    /// Returns how many additional peers should be joining now, or `None` if the run is ending.
    pub fn peers_wanted(&self) -> Option<usize> {
        if self.is_ending() {
            return None;
        }
        let mut queued = self.table.ready(|group| self.leases.is_free(group))
            + self
                .table
                .waiting_alone(|constraint| !self.executors.runs_locally(constraint))
            + self.requeued.queued(QueueSection::Reassigned).len();
        for (_, executor) in self.executors.iter() {
            queued += executor.live().saturating_sub(executor.slots());
        }
        // A large fleet would take long to join in fours, so add as many peers as have a test and a
        // second of work for each slot.
        let busy_slots = queued as f64 * self.typical.seconds().min(1.0);
        let busy_peers = busy_slots as usize / ASSUMED_SLOTS;
        Some(busy_peers.max(PEERS_AT_A_TIME).min(queued))
    }
}
