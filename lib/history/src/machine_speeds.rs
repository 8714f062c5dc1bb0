//! Estimates how much slower or faster each peer is than this machine.
//!
//! The history stores durations scaled to this machine's speed. Otherwise, a test whose duration
//! was recorded on a fast peer would seem to hang on a slow one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use flotilla_messages::ExecutionPlace;

/// The number of recent results kept per machine. Older ones are dropped, because a machine's speed
/// changes, as when its owner starts a build.
const MAX_SAMPLES: usize = 256;
/// The number of results that each machine needs for a comparison.
const MIN_SAMPLES: usize = 4;
/// The number of results per machine that gives a good enough estimate, so that callers stop
/// waiting for more.
const ENOUGH_SAMPLES: usize = 32;
/// Machines whose speeds differ by less than this factor are treated as equal.
const MIN_FACTOR: f64 = 1.25;
/// The maximum correction factor, since peers can report any duration.
const MAX_FACTOR: f64 = 20.0;

/// One result of a machine. Durations are the natural logarithms of seconds.
struct Sample {
    /// The hash of the test's suite.
    suite: u64,
    measured: f64,
    recorded: Option<f64>,
}

/// The latest durations on each machine of a run.
#[derive(Default)]
pub(crate) struct MachineSpeeds(BTreeMap<ExecutionPlace, VecDeque<Sample>>);

impl MachineSpeeds {
    /// Adds the `measured` duration of a test. `recorded` is its mean in the history.
    pub fn add(
        &mut self,
        place: &ExecutionPlace,
        suite: u64,
        measured: Duration,
        recorded: Option<Duration>,
    ) {
        let logarithm = |duration: Duration| duration.as_secs_f64().max(0.001).ln();
        let samples = self.0.entry(place.clone()).or_default();
        samples.truncate(MAX_SAMPLES - 1);
        samples.push_front(Sample {
            suite,
            measured: logarithm(measured),
            recorded: recorded.map(logarithm),
        });
    }

    /// Whether more results would improve the comparison with any peer.
    pub fn needs_samples(&self) -> bool {
        let count = |place| self.0.get(place).map_or(0, VecDeque::len);
        let mut peers = self.0.keys().filter(|place| place.peer().is_some());
        peers.any(|peer| count(peer).min(count(&ExecutionPlace::Local)) < ENOUGH_SAMPLES)
    }

    /// Returns the ratio of each peer's test durations to this machine's, for the peers that
    /// clearly differ.
    pub fn slowdowns(&self) -> BTreeMap<&ExecutionPlace, f64> {
        let peers = self.0.keys().filter(|place| place.peer().is_some());
        peers
            .filter_map(|peer| Some((peer, self.slowdown(peer)?)))
            .collect()
    }

    fn slowdown(&self, peer: &ExecutionPlace) -> Option<f64> {
        let (there, here) = (self.0.get(peer)?, self.0.get(&ExecutionPlace::Local)?);
        // Only compare suites that the peer has run, since a local-only suite may have much longer
        // or shorter tests.
        let shared = BTreeSet::from_iter(there.iter().map(|sample| sample.suite));
        let compare = |value: fn(&Sample) -> Option<f64>| {
            let [there, here] = [there, here].map(|samples| {
                let samples = samples
                    .iter()
                    .filter(|sample| shared.contains(&sample.suite));
                Estimate::of(samples.filter_map(value).collect())
            });
            there.zip(here)
        };
        // Compare each duration relative to the test's recorded one, which cancels out differences
        // between tests. Without recorded durations, assume that both machines ran similar tests.
        let (there, here) = compare(|sample| Some(sample.measured - sample.recorded?))
            .or_else(|| compare(|sample| sample.recorded.is_none().then_some(sample.measured)))?;
        let difference = there.mean - here.mean;
        let threshold = MIN_FACTOR.ln().max(2.0 * there.error.hypot(here.error));
        (difference.abs() > threshold)
            .then(|| difference.exp().clamp(MAX_FACTOR.recip(), MAX_FACTOR))
    }
}

/// The logarithm of a geometric mean.
struct Estimate {
    mean: f64,
    /// The approximate standard error of `mean`.
    error: f64,
}

impl Estimate {
    /// Averages the middle half of these logarithms, so that a few long tests don't make their
    /// machine seem slow.
    fn of(mut values: Vec<f64>) -> Option<Self> {
        let count = values.len();
        values.sort_by(f64::total_cmp);
        let middle = &values[count / 4..count - count / 4];
        let spread = middle.last()? - middle.first()?;
        (count >= MIN_SAMPLES).then(|| Self {
            mean: middle.iter().sum::<f64>() / middle.len() as f64,
            error: spread / (count as f64).sqrt(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test's suite, its measured duration, and its duration in the history, both in seconds.
    type Result = (u64, f64, Option<f64>);

    /// Returns a peer's slowdown, rounded to hundredths.
    fn slowdown(here: &[Result], there: &[Result]) -> Option<f64> {
        let peer = ExecutionPlace::Peer("bob".into());
        let mut speeds = MachineSpeeds::default();
        for (place, results) in [(&ExecutionPlace::Local, here), (&peer, there)] {
            for &(suite, measured, recorded) in results {
                speeds.add(
                    place,
                    suite,
                    Duration::from_secs_f64(measured),
                    recorded.map(Duration::from_secs_f64),
                );
            }
        }
        speeds
            .slowdowns()
            .get(&peer)
            .map(|factor| (factor * 100.0).round() / 100.0)
    }

    fn new_tests(seconds: &[f64]) -> Vec<Result> {
        seconds.iter().map(|seconds| (0, *seconds, None)).collect()
    }

    #[test]
    fn with_a_history_the_machines_may_run_different_tests() {
        let here = [(0, 1.0, Some(1.0)); 4];
        assert_eq!(slowdown(&here, &[(0, 20.0, Some(10.0)); 4]), Some(2.0));
        assert_eq!(slowdown(&here, &[(0, 12.0, Some(10.0)); 4]), None);
        assert_eq!(slowdown(&here, &[(0, 20.0, Some(10.0)); 3]), None);
    }

    #[test]
    fn without_a_history_a_few_long_tests_do_not_hide_a_fast_peer() {
        let there = new_tests(&[0.6, 0.6, 0.6, 0.6, 0.6, 0.6, 30.0, 30.0]);
        assert_eq!(slowdown(&new_tests(&[1.0; 5]), &there), Some(0.6));
    }

    #[test]
    fn a_difference_that_the_spread_of_the_tests_explains_is_not_corrected() {
        let here = new_tests(&[0.01, 0.1, 1.0, 10.0]);
        assert_eq!(slowdown(&here, &new_tests(&[0.03, 0.3, 3.0, 30.0])), None);
    }

    #[test]
    fn a_local_only_suite_is_excluded_from_the_comparison() {
        let here = [new_tests(&[1.0; 4]), vec![(1, 9.0, None); 40]].concat();
        assert_eq!(slowdown(&here, &new_tests(&[1.0; 4])), None);
    }

    #[test]
    fn absurd_durations_give_a_bounded_factor() {
        let here = new_tests(&[1.0; 4]);
        assert_eq!(slowdown(&here, &new_tests(&[0.0; 4])), Some(0.05));
        assert_eq!(slowdown(&here, &new_tests(&[1e18; 4])), Some(20.0));
    }
}
