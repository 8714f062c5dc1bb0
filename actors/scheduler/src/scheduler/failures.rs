//! How many tests have failed, and whether that ends the run.

use std::num::NonZeroU64;

use super::policy::FailureLimit;

/// The number of failures, and its limit. Nothing else decides whether there are too many.
#[derive(Default)]
pub(super) struct Failures {
    limit: FailureLimit,
    /// Number of verdicts that count towards the limit.
    count: u64,
}

impl Failures {
    pub(super) fn new(limit: FailureLimit) -> Self {
        Self { limit, count: 0 }
    }

    /// Counts a verdict. `flaky`: an earlier attempt was unexpected.
    pub(super) fn verdict(&mut self, as_expected: bool, flaky: bool) {
        self.count += u64::from(!as_expected || (flaky && self.limit.flaky_counts));
    }

    /// Returns the number of verdicts that count towards the limit.
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Whether the number of failures ends the run.
    pub(super) fn too_many(&self) -> bool {
        self.would_be_too_many(0)
    }

    /// Returns how many tests this machine may have at a time, so that it starts none after the last failure; `None`: any
    /// number.
    pub(super) fn local_leases(&self) -> Option<usize> {
        let failures = self.limit.failures?.get();
        let jobs = self.limit.local_jobs?.get();
        let left = usize::try_from(failures.saturating_sub(self.count)).unwrap_or(usize::MAX);
        Some(left.max(jobs))
    }

    /// Whether the run would have to end if this many more tests failed.
    pub(super) fn would_be_too_many(&self, more: usize) -> bool {
        self.limit
            .failures
            .map(NonZeroU64::get)
            .is_some_and(|limit| self.count + more as u64 >= limit)
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroUsize;

    use super::*;

    fn after(limit: u64, flaky_counts: bool, verdicts: &[(bool, bool)]) -> Failures {
        let failures = NonZeroU64::new(limit);
        let local_jobs = NonZeroUsize::new(2);
        let mut failures = Failures::new(FailureLimit {
            failures,
            flaky_counts,
            local_jobs,
        });
        for &(as_expected, flaky) in verdicts {
            failures.verdict(as_expected, flaky);
        }
        failures
    }

    #[test]
    fn the_limit_is_reached_with_the_given_number_and_not_before() {
        assert!(!after(2, false, &[(false, false), (true, false)]).too_many());
        assert!(after(2, false, &[(false, false), (true, false), (false, true)]).too_many());
        assert!(
            !after(0, true, &[(false, false); 100]).too_many(),
            "there is no limit"
        );
    }

    #[test]
    fn flaky_tests_count_towards_the_limit_where_they_are_failures() {
        for flaky_counts in [false, true] {
            let failures = after(2, flaky_counts, &[(false, false), (true, true)]);
            assert_eq!(failures.too_many(), flaky_counts);
        }
    }

    #[test]
    fn tests_that_may_still_fail_are_added_to_those_that_have() {
        let failures = after(3, false, &[(false, false)]);
        assert!(!failures.would_be_too_many(1));
        assert!(failures.would_be_too_many(2));
    }

    #[test]
    fn no_test_waits_that_would_start_after_the_last_failure() {
        let leases =
            |limit, failed| after(limit, false, &vec![(false, false); failed]).local_leases();
        assert_eq!(
            (leases(9, 0), leases(9, 4), leases(9, 8), leases(0, 4)),
            (Some(9), Some(5), Some(2), None)
        );
    }
}
