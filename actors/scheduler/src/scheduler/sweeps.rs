//! When the scheduler looks at all executors.
//!
//! A *sweep* offers tests to every executor and lets idle ones take over from busy ones. Its cost grows with the number
//! of executors, so a large run sweeps at each tick, and otherwise once per as many inputs as it has executors. In
//! between, only the executor that an input is about gets tests. The cost per lease is then the same at any size.

/// Up to this many executors, each input is followed by a sweep.
pub(super) const FEW: usize = 16;

/// The time of the next sweep, and sums over all executors that hold until then.
#[derive(Default)]
pub(super) struct Sweeps {
    /// The weight of the inputs since the last sweep.
    since_last: usize,
    /// The sum of all credits, once it was needed.
    pub(super) credit: Option<usize>,
    /// The sum of the rates of all usable executors, likewise.
    pub(super) rate: Option<f64>,
}

impl Sweeps {
    /// Counts an input as `weight` inputs. Returns whether a sweep follows it.
    pub(super) fn is_due(&mut self, weight: usize, executors: usize) -> bool {
        self.since_last = self.since_last.saturating_add(weight);
        let due = executors <= FEW || self.since_last >= executors;
        if due {
            *self = Self::default();
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_executors_visited_per_input_are_bounded() {
        for (executors, visits) in [(1, 1), (FEW, FEW), (100, 1), (3000, 1)] {
            let mut sweeps = Sweeps::default();
            let count = (0..6000).filter(|_| sweeps.is_due(1, executors)).count();
            assert_eq!(count * executors, 6000 * visits);
        }
    }
}
