//! The time that the rest of a run takes.

use std::time::Duration;

use flotilla_messages::RunStats;

/// An estimate from the pace so far. It is made anew with each verdict. Until the next one it only falls, so that a test
/// that hangs does not make it grow.
#[derive(Debug, Default)]
pub struct Estimate {
    /// The number of verdicts at the last estimate.
    finished: u64,
    /// When the run would end, as time since its start.
    end: Duration,
}

impl Estimate {
    /// Returns the time left. `None` if nothing is known: before the first verdict, while tests are listed, and once the
    /// run takes longer than estimated.
    pub fn left(&mut self, elapsed: Duration, stats: &RunStats) -> Option<Duration> {
        let finished = stats.counts.finished();
        if !stats.listing_complete || finished == 0 {
            return None;
        }
        if finished != self.finished {
            let all = elapsed.as_secs_f64() * stats.listed.max(finished) as f64 / finished as f64;
            self.finished = finished;
            self.end = Duration::try_from_secs_f64(all).unwrap_or(Duration::MAX);
        }
        self.end.checked_sub(elapsed).filter(|left| !left.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::Counts;

    use super::*;

    #[test]
    fn a_hanging_test_does_not_make_it_grow() {
        let mut estimate = Estimate::default();
        let mut left = |elapsed, finished, complete| {
            let counts = Counts {
                expected: finished,
                ..Counts::default()
            };
            let stats = RunStats {
                listed: 10,
                listing_complete: complete,
                running: 1,
                counts,
            };
            estimate
                .left(Duration::from_secs(elapsed), &stats)
                .map(|left| left.as_secs())
        };
        assert_eq!((left(1, 0, true), left(2, 1, false)), (None, None));
        assert_eq!(
            [left(8, 8, true), left(9, 8, true), left(10, 8, true)],
            [Some(2), Some(1), None]
        );
        assert_eq!(left(60, 8, true), None);
        assert_eq!([left(63, 9, true), left(63, 10, true)], [Some(7), None]);
    }
}
