//! Computes how many times a flaky test must pass before a commit is considered good.
//!
//! A failure proves that a commit is bad, so a bisection only goes wrong if a bad commit passes all
//! its runs. That probability is kept below 1%: half of the budget covers overestimating the
//! failure rate, and half covers all steps together at the lowest rate consistent with the
//! measurement.

/// The error probability allowed for all steps together.
const STEPS_ERROR: f64 = 0.005;
/// The quantile of the normal distribution for a one-sided error of 0.5 %.
const Z: f64 = 2.576;
/// Measuring stops at this many failures, since more would save few runs later.
const ENOUGH_FAILURES: u32 = 10;
/// With fewer failures, each commit would need many thousands of runs.
const MIN_FAILURES: u32 = 4;

/// How often the tests fail at a bad commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailureRate {
    /// The number of runs that failed.
    pub failures: u32,
    /// The total number of runs.
    pub runs: u32,
}

impl FailureRate {
    /// Whether the estimate is precise enough to stop measuring.
    pub fn is_precise(self) -> bool {
        self.failures >= ENOUGH_FAILURES
    }

    /// Whether a bisection at this rate can finish in a reasonable time.
    pub fn is_usable(self) -> bool {
        self.failures >= MIN_FAILURES
    }

    /// Returns the number of passes that make a commit good, in a search of `commit_count` commits.
    ///
    /// Every bad commit is an opportunity for error, and `bad_commit_count` have been seen so far.
    /// Skipped commits and merges can make a search encounter more than planned. The number of runs
    /// is then doubled, which makes the additional risk negligible.
    pub fn runs_per_commit(self, commit_count: usize, bad_commit_count: usize) -> u32 {
        // One more step checks the good commit itself.
        let steps = (commit_count.max(1) as f64).log2().ceil() + 1.0;
        let runs = (STEPS_ERROR / steps).ln() / (1.0 - self.lower_bound()).ln();
        let factor = if (bad_commit_count as f64) < steps {
            1
        } else {
            2
        };
        factor * runs.ceil() as u32
    }

    /// Returns the lower end of Wilson's score interval for the true rate.
    fn lower_bound(self) -> f64 {
        let failures = f64::from(self.failures);
        let runs = f64::from(self.runs);
        let variance = failures * (runs - failures) / runs;
        let spread = Z * (variance + Z * Z / 4.0).sqrt();
        (failures + Z * Z / 2.0 - spread) / (runs + Z * Z)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rarer_failures_and_longer_searches_need_more_runs() {
        let runs =
            |failures, runs, commits| FailureRate { failures, runs }.runs_per_commit(commits, 0);
        assert_eq!(
            [runs(10, 10, 1), runs(10, 10, 64), runs(12, 60, 64)],
            [6, 8, 69]
        );
    }

    #[test]
    fn a_search_that_meets_more_bad_commits_than_planned_doubles_the_runs() {
        let rate = FailureRate {
            failures: 10,
            runs: 10,
        };
        assert_eq!([6, 7].map(|bad| rate.runs_per_commit(64, bad)), [8, 16]);
    }
}
