//! Checks the promise of `docs/design/cross-checks.md`: other owners hardly slow a run down, and neither
//! do machines that vanish.

use std::collections::BTreeMap;

use super::plan::{Micros, Mode, Plan, SECOND};
use super::world::World;

/// How long a run took.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    pub took: Micros,
    /// The longest that all attempts of one test took, among the tests that a peer started.
    pub longest_on_peer: Micros,
}

/// Plays the runs of a seed again with `--no-network`, and compares their times.
pub fn check_promise(seed: u64, timings: &BTreeMap<usize, Timing>) {
    let mut plan = Plan::new(seed, Mode::Office);
    plan.has_network = false;
    // If the run's own machine vanishes, it waits for all peers at once.
    let absences = std::mem::take(&mut plan.faults).len() as u64;
    let (_, local_timings) = World::new(plan, false).run();
    for (run, shared) in timings {
        let local = local_timings[run].took;
        assert!(
            shared.took
                <= local + local / 10 + SECOND + shared.longest_on_peer + absences * 4 * SECOND,
            "office: run{run} takes {local} µs with --no-network, but has {shared:?}"
        );
    }
}
