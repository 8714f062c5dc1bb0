//! A test's record in one configuration, and how each run updates it.

use std::time::Duration;

use flotilla_messages::{BaselineComparison, FailureConditions, Outcome, TestReport, Verdict};

/// The cap on recorded durations, since those reported by peers are untrusted.
const MAX_DURATION: Duration = Duration::from_hours(24);

/// A verdict to record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NewVerdict {
    /// The test's stable ID, [`TestCase::id`](flotilla_messages::TestCase::id).
    pub id: String,
    /// The part of the test's printed name that distinguishes its runs, such as `default, strict`.
    pub variation: String,
    /// The verdict.
    pub result: Verdict,
    /// How long the test's process ran, in milliseconds; `None` if no process ran.
    pub millis: Option<u32>,
    /// Whether the test failed earlier in the same run.
    pub flaky: bool,
    /// The test's failure in this run, which may be that of an earlier attempt or round.
    pub failure: Option<Failure>,
}

/// A failure that a rerun should repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The seed and zone with which the test failed.
    pub conditions: FailureConditions,
    /// Whether it makes the run fail.
    pub is_red: bool,
}

/// A run that failures are attributed to: one without `--rerun-failed`, or a rerun that has adopted
/// the failures of such a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrdinaryRun {
    /// The run's start in nanoseconds since 1970, which orders the runs of different history files.
    pub id: i64,
    /// The command that reruns this run's failures. It is printed but never executed, since the
    /// history may come from an untrusted cache.
    pub command: String,
    /// The working directory for `command`.
    pub dir: String,
    /// The arguments of `command`, apart from the engine and the options that only affect speed or
    /// machines. Only meant for comparison.
    pub request: String,
    /// The engine and the build that the run tested. Only meant for comparison.
    pub engine: String,
    /// Like `command`, with options that select `engine` whatever the settings and `PATH` say.
    pub engine_command: String,
}

impl NewVerdict {
    /// Extracts the verdict from the report of a test that ran with this `TZ`.
    pub(crate) fn from_report(report: &TestReport, variation: String, zone: Option<&str>) -> Self {
        let millis = report
            .output
            .as_ref()
            .map(|output| output.duration.min(MAX_DURATION).as_millis() as u32);
        let flaky = report.flaky() && report.attempts().all(|attempt| attempt.changed.is_empty());
        let id = report.id.clone();
        let mut result = report.verdict();
        // A failure is tolerated for this run only. The next run must see the test as failed.
        result.as_expected &= report.comparison() != Some(BaselineComparison::Tolerated);
        let failure = (flaky || !result.as_expected).then(|| Failure {
            conditions: FailureConditions::new(report, zone),
            is_red: !report.as_expected || report.fails_as_flaky,
        });
        Self {
            id,
            variation,
            result,
            millis,
            flaky,
            failure,
        }
    }
}

/// A test that did not run because the run stopped early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnrunTest {
    /// The test's stable ID, [`TestCase::id`](flotilla_messages::TestCase::id).
    pub id: String,
    /// The part of the test's printed name that distinguishes its runs.
    pub variation: String,
}

/// The record of a test. Times are in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TestRecord {
    /// The mean duration of the test.
    pub mean: MeanDuration,
    /// The verdict of the last run.
    pub last: Verdict,
    /// The verdict of the run before the last one; `None` after the first run.
    pub previous: Option<Verdict>,
    /// The number of runs.
    pub runs: u32,
    /// The number of runs with an unexpected outcome.
    pub unexpected: u32,
    /// The number of runs whose outcome differed from that of the previous run.
    pub changes: u32,
    /// The time of the last run.
    pub last_run: u64,
    /// The time of the last change of the outcome; 0 if it has never changed.
    pub last_change: u64,
    /// The outcome before the last change; `None` if it has never changed.
    pub changed_from: Option<Outcome>,
    /// The number of runs in which the test failed and then passed.
    pub flaky_runs: u32,
    /// The time of the last flaky run; 0 if the test has never been flaky.
    pub last_flaky: u64,
    /// Whether the test failed and then passed in the last run.
    pub flaky_last: bool,
}

impl TestRecord {
    /// Whether the test has failed and then passed within one run.
    pub fn is_flaky(&self) -> bool {
        self.flaky_runs > 0
    }

    /// Whether the test failed or was flaky in the last run, in which case it is selected when
    /// rerunning failed tests.
    pub fn failed_last(&self) -> bool {
        !self.last.as_expected || self.flaky_last
    }

    /// Returns the record updated with one more run at time `now`.
    pub(crate) fn after(before: Option<Self>, new: &NewVerdict, now: u64) -> Self {
        let result = new.result;
        let first = Self {
            mean: MeanDuration::default(),
            last: result,
            previous: None,
            runs: 0,
            unexpected: 0,
            changes: 0,
            last_run: now,
            last_change: 0,
            changed_from: None,
            flaky_runs: 0,
            last_flaky: 0,
            flaky_last: false,
        };
        let old = before.unwrap_or(first);
        let changed = before.is_some() && old.last.outcome != result.outcome;
        Self {
            mean: new.millis.map_or(old.mean, |millis| old.mean.with(millis)),
            last: result,
            previous: before.map(|before| before.last),
            runs: old.runs.saturating_add(1),
            unexpected: old
                .unexpected
                .saturating_add(u32::from(!result.as_expected)),
            changes: old.changes.saturating_add(u32::from(changed)),
            // Use `now` even if it is earlier than the stored time, since the clock may have been
            // set back.
            last_run: now,
            last_change: if changed { now } else { old.last_change },
            changed_from: if changed {
                Some(old.last.outcome)
            } else {
                old.changed_from
            },
            flaky_runs: old.flaky_runs.saturating_add(u32::from(new.flaky)),
            last_flaky: if new.flaky { now } else { old.last_flaky },
            flaky_last: new.flaky || result.as_expected && new.failure.is_some(),
        }
    }
}

/// The maximum number of samples in a mean, so that it adapts when a test changes (MAX_SAMPLES in
/// V8's perfdata.py).
const MAX_SAMPLES: u32 = 100;

/// A test's mean duration: the plain mean of its first 100 runs, then a moving average in which
/// each new run has a weight of 1/100.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct MeanDuration {
    /// Milliseconds. Always finite and non-negative, even if the file is corrupt.
    millis: f32,
    /// The number of runs in the mean, at most 100; 0 if nothing is known.
    samples: u32,
}

impl MeanDuration {
    /// Restores a stored mean. Invalid values produce an empty mean.
    pub(crate) fn from_stored(millis: f64, samples: i64) -> Self {
        let sane =
            millis.is_finite() && millis >= 0.0 && millis <= f64::from(u32::MAX) && samples > 0;
        if !sane {
            return Self::default();
        }
        let samples = u32::try_from(samples)
            .unwrap_or(MAX_SAMPLES)
            .min(MAX_SAMPLES);
        Self {
            millis: millis as f32,
            samples,
        }
    }

    /// Returns the mean after one more run of this many milliseconds.
    #[must_use]
    pub(crate) fn with(self, millis: u32) -> Self {
        let samples = (self.samples + 1).min(MAX_SAMPLES);
        // Clamp, because rounding could make the mean negative.
        let mean = (self.millis + (millis as f32 - self.millis) / samples as f32).max(0.0);
        Self {
            millis: mean,
            samples,
        }
    }

    /// Returns the mean in milliseconds, or `None` if there are no samples.
    pub fn millis(self) -> Option<f32> {
        (self.samples > 0).then_some(self.millis)
    }

    /// Returns the number of runs in the mean.
    pub fn samples(self) -> u32 {
        self.samples
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn noted(outcome: Outcome, millis: Option<u32>) -> NewVerdict {
        let result = Verdict {
            outcome,
            as_expected: outcome == Outcome::Pass,
        };
        NewVerdict {
            id: "a".into(),
            variation: "default".into(),
            result,
            millis,
            flaky: false,
            failure: None,
        }
    }

    #[test]
    fn a_test_that_changes_is_known_by_it() {
        let first = TestRecord::after(None, &noted(Outcome::Pass, Some(10)), 100);
        assert_eq!(
            (first.previous, first.changes, first.last_change),
            (None, 0, 0)
        );
        let same = TestRecord::after(Some(first), &noted(Outcome::Pass, Some(20)), 200);
        assert_eq!(
            (same.previous, same.changes, same.runs),
            (Some(first.last), 0, 2)
        );
        let other = TestRecord::after(Some(same), &noted(Outcome::Crash, None), 300);
        assert_eq!(other.previous, Some(same.last));
        assert_eq!(
            (other.changes, other.last_change, other.unexpected),
            (1, 300, 1)
        );
        assert_eq!(
            other.mean, same.mean,
            "a test without a process took no time"
        );
        let back = TestRecord::after(Some(other), &noted(Outcome::Pass, None), 400);
        assert_eq!(
            (other.changed_from, back.changed_from),
            (Some(Outcome::Pass), Some(Outcome::Crash))
        );
        assert!(!back.is_flaky(), "it never passed on a retry");
        assert_eq!((back.changes, back.last_change, back.runs), (2, 400, 4));
    }

    #[test]
    fn a_test_that_passed_on_a_retry_stays_flaky() {
        let passed = noted(Outcome::Pass, None);
        let retried = NewVerdict {
            flaky: true,
            ..passed.clone()
        };
        let first = TestRecord::after(None, &retried, 9);
        assert!(first.is_flaky() && first.failed_last());
        let second = TestRecord::after(Some(first), &passed, 10);
        assert!(second.is_flaky() && !second.failed_last());
        assert_eq!((second.flaky_runs, second.last_flaky), (1, 9));
    }

    #[test]
    fn a_new_expectation_does_not_count_as_a_changed_outcome() {
        let first = TestRecord::after(None, &noted(Outcome::Fail, None), 100);
        let expected = Verdict {
            outcome: Outcome::Fail,
            as_expected: true,
        };
        let same = TestRecord::after(
            Some(first),
            &NewVerdict {
                result: expected,
                ..noted(Outcome::Fail, None)
            },
            200,
        );
        assert_eq!(
            (same.changes, same.last_change, same.changed_from),
            (0, 0, None)
        );
    }

    proptest! {
        #[test]
        fn counts_are_those_of_the_runs(passed in prop::collection::vec(any::<bool>(), 1..60)) {
            let outcome = |passed| if passed { Outcome::Pass } else { Outcome::Fail };
            let mut record = None;
            for (time, &passed) in (0..).zip(&passed) {
                record = Some(TestRecord::after(record, &noted(outcome(passed), Some(1)), time));
            }
            let record = record.unwrap();
            prop_assert_eq!(record.runs as usize, passed.len());
            prop_assert_eq!(record.unexpected as usize, passed.iter().filter(|passed| !**passed).count());
            let changes = passed.array_windows().filter(|[a, b]| a != b).count();
            prop_assert_eq!(record.changes as usize, changes);
        }
    }

    proptest! {
        #[test]
        fn up_to_a_hundred_samples_it_is_their_mean(samples in prop::collection::vec(0..1_000_000_u32, 1..100)) {
            let mean = samples.iter().fold(MeanDuration::default(), |mean, &millis| mean.with(millis));
            let exact = samples.iter().map(|&millis| f64::from(millis)).sum::<f64>() / samples.len() as f64;
            let got = f64::from(mean.millis().unwrap());
            prop_assert!((got - exact).abs() <= exact * 1e-4 + 0.01, "{got} for {exact}");
            prop_assert_eq!(mean.samples() as usize, samples.len());
        }

        #[test]
        fn it_stays_between_what_it_has_seen_and_is_known_again(
            samples in prop::collection::vec(0..u32::MAX, 1..300)
        ) {
            let mean = samples.iter().fold(MeanDuration::default(), |mean, &millis| mean.with(millis));
            let least = *samples.iter().min().unwrap() as f32;
            let most = *samples.iter().max().unwrap() as f32;
            let got = mean.millis().unwrap();
            prop_assert!(got >= least * 0.999 - 1.0 && got <= most * 1.001 + 1.0);
            prop_assert_eq!(MeanDuration::from_stored(f64::from(got.min(4e9)), i64::from(mean.samples())).samples(), mean.samples());
        }

        #[test]
        fn no_numbers_in_a_file_make_nonsense(millis in any::<f64>(), samples in any::<i64>()) {
            let mean = MeanDuration::from_stored(millis, samples).with(10);
            prop_assert!(mean.millis().unwrap().is_finite() && mean.samples() <= MAX_SAMPLES);
        }
    }

    #[test]
    fn old_samples_do_not_hold_it_back() {
        let mean = (0..1000).fold(MeanDuration::default().with(60_000), |mean, _| {
            mean.with(10)
        });
        assert!(mean.millis().unwrap() < 15.0, "{mean:?}");
        assert_eq!(MeanDuration::default().millis(), None);
    }
}
