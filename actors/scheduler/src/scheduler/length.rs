//! The expected length of a test, in six bits.

use std::time::Duration;

/// A test's expected length: a power of the cube root of two in milliseconds, or unknown. Tests with a larger length
/// start first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Length(u8);

/// Number of steps for one doubling.
const STEPS: f64 = 3.0;
/// The step of all lengths from 2^(61/3) ms (22 minutes) up.
const LONGEST: u8 = 61;
/// The rank of an unknown length, just below the step that contains 100 ms: 3 log2(100), rounded down. Such tests start
/// before those of less than 2^(19/3) = 81 ms.
const UNKNOWN: u8 = 19;
/// The rank of an unknown length of a test marked SLOW.
const SLOW: u8 = 63;
/// How many times longer than other tests a SLOW test of unknown length is assumed to take.
const SLOW_FACTOR: f64 = 10.0;

impl Length {
    /// The number of different lengths.
    pub(super) const COUNT: usize = 64;

    /// Returns the length of a test with this expected duration, if that is known.
    pub(super) fn of(expected: Option<Duration>, slow: bool) -> Self {
        let Some(expected) = expected else {
            return Self(if slow { SLOW } else { UNKNOWN });
        };
        let millis = (expected.as_secs_f64() * 1000.0).max(1.0);
        let step = (STEPS * millis.log2()).min(f64::from(LONGEST)) as u8;
        Self(if step < UNKNOWN { step } else { step + 1 })
    }

    pub(super) fn bits(self) -> u8 {
        self.0
    }

    pub(super) fn from_bits(bits: u8) -> Self {
        Self(bits)
    }

    /// Returns the length in seconds, if it is known.
    pub(super) fn known(self) -> Option<f64> {
        (!matches!(self.0, UNKNOWN | SLOW)).then(|| self.seconds(0.0))
    }

    /// Returns the length in seconds, where a test of unknown length takes `typical` seconds.
    pub(super) fn seconds(self, typical: f64) -> f64 {
        match self.0 {
            UNKNOWN => typical,
            SLOW => typical * SLOW_FACTOR,
            rank => {
                let step = if rank < UNKNOWN { rank } else { rank - 1 };
                ((f64::from(step) + 0.5) / STEPS).exp2() / 1000.0
            }
        }
    }
}

/// The time that a test of unknown length takes: a moving mean of the tests that ended last.
#[derive(Default)]
pub(super) struct TypicalLength {
    mean: f64,
    samples: u32,
}

/// The mean covers about this many tests.
const TYPICAL_SAMPLES: u32 = 256;

impl TypicalLength {
    /// Returns the typical length in seconds; 1 while no test has ended.
    pub(super) fn seconds(&self) -> f64 {
        if self.is_measured() { self.mean } else { 1.0 }
    }

    /// Whether any test has ended.
    pub(super) fn is_measured(&self) -> bool {
        self.samples > 0
    }

    /// Adds a test that took this many seconds.
    pub(super) fn add(&mut self, took: f64) {
        self.samples = (self.samples + 1).min(TYPICAL_SAMPLES);
        self.mean += (took - self.mean) / f64::from(self.samples);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_is_known_again_within_an_eighth() {
        let mut last = Length(0);
        for millis in 1..1_000_000_u64 {
            if millis > 1000 && millis % 997 != 0 {
                continue;
            }
            let length = Length::of(Some(Duration::from_millis(millis)), false);
            assert!(length >= last);
            last = length;
            let ratio = length.seconds(9e9) * 1000.0 / millis as f64;
            assert!(
                (0.87..1.13).contains(&ratio),
                "{millis} ms is taken for {ratio} of that"
            );
        }
    }

    #[test]
    fn the_typical_length_is_a_second_until_a_test_has_ended() {
        let mut typical = TypicalLength::default();
        assert_eq!((typical.seconds(), typical.is_measured()), (1.0, false));
        typical.add(4.0);
        typical.add(2.0);
        assert_eq!((typical.seconds(), typical.is_measured()), (3.0, true));
    }

    #[test]
    fn what_is_unknown_is_typical() {
        assert_eq!(Length::of(None, false).seconds(0.25), 0.25);
        assert_eq!(Length::of(None, true).seconds(0.25), 2.5);
        assert!(Length::of(None, true) > Length::of(Some(Duration::from_secs(100_000)), true));
    }
}
