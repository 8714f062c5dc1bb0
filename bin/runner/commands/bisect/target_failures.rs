//! The failure that a bisection looks for (its "question"): which tests fail at the starting
//! commit, in which ways, and at what rate.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use flotilla_messages::{FailureMatch, FailureSignature};

use super::confidence::FailureRate;

/// The result of one run of a test.
#[derive(Clone, Debug)]
pub enum TestSample {
    /// The test passed.
    Passed,
    /// The test failed.
    Failed(Box<FailureSignature>),
    /// The run is inconclusive, for this reason.
    Inconclusive(String),
}

impl TestSample {
    /// Whether the run is inconclusive.
    pub fn is_inconclusive(&self) -> bool {
        self.inconclusive_reason().is_some()
    }

    /// Returns the reason if the run is inconclusive.
    pub fn inconclusive_reason(&self) -> Option<&str> {
        match self {
            Self::Inconclusive(reason) => Some(reason),
            Self::Passed | Self::Failed(_) => None,
        }
    }
}

/// The samples at one commit, keyed by the name that selects each test.
pub type TestSamples = BTreeMap<String, Vec<TestSample>>;

/// The result of testing a commit.
#[derive(Debug)]
pub enum CommitFinding {
    /// All tests passed in all runs.
    Passes,
    /// The test with this name fails as it does at the starting commit.
    SameFailure(String),
    /// A test fails differently, which may mask the failure being searched for.
    OtherFailure {
        test: String,
        failure: Box<FailureSignature>,
    },
    /// A test ran fewer times than required.
    NotRun { test: String, reason: String },
    /// No test could run, for this reason.
    Untestable(String),
}

impl CommitFinding {
    /// Returns the test that prevents the commit from being good, if there is one.
    pub fn test(&self) -> Option<&str> {
        match self {
            Self::SameFailure(test)
            | Self::OtherFailure { test, .. }
            | Self::NotRun { test, .. } => Some(test),
            Self::Passes | Self::Untestable(_) => None,
        }
    }
}

impl fmt::Display for CommitFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passes => f.write_str("good"),
            Self::SameFailure(test) => write!(f, "bad: {test} failed"),
            Self::OtherFailure { test, failure } => {
                write!(f, "skipped: {test} fails in another way: {failure}")
            }
            Self::NotRun { reason, .. } | Self::Untestable(reason) => {
                write!(f, "skipped: {reason}")
            }
        }
    }
}

/// One way in which a test fails at the starting commit.
#[derive(Clone, Debug)]
pub struct FailureSymptom {
    /// The name of the test.
    pub test: String,
    /// A representative failure.
    pub failure: FailureSignature,
    /// The number of runs that failed in this way.
    pub count: u32,
    /// Whether the secondary output was also the same in all those runs. If so, a failure with
    /// different secondary output is a different failure.
    has_steady_details: bool,
}

impl FailureSymptom {
    fn add(&mut self, failure: &FailureSignature) {
        self.count += 1;
        self.has_steady_details &= !self.failure.details_differ(failure);
        // Only some crashes in a run get a stack trace, so prefer one that has it. Without one, any
        // crash with the same signal would make a commit bad.
        if self.failure.lacks_frames() {
            self.failure = failure.clone();
        }
    }
}

/// The failures that make a commit bad.
#[derive(Clone, Debug)]
pub struct TargetFailures {
    /// Whether all failures of a test are treated as the same (`--any-failure`).
    takes_any_failure: bool,
    /// The ways in which the tests fail.
    pub symptoms: Vec<FailureSymptom>,
    /// The number of runs of each test at the starting commit.
    runs: u32,
}

impl TargetFailures {
    /// Creates a question with no symptoms yet.
    pub fn new(takes_any_failure: bool) -> Self {
        Self {
            takes_any_failure,
            symptoms: Vec::new(),
            runs: 0,
        }
    }

    /// Adds samples from the starting commit, where each test ran `runs` times.
    pub fn add_samples(&mut self, samples: &TestSamples, runs: u32) {
        self.runs += runs;
        for (test, samples) in samples {
            for sample in samples {
                let TestSample::Failed(failure) = sample else {
                    continue;
                };
                match self.position(test, failure) {
                    Some(index) => self.symptoms[index].add(failure),
                    None => self.symptoms.push(FailureSymptom {
                        test: test.clone(),
                        failure: FailureSignature::clone(failure),
                        count: 1,
                        has_steady_details: true,
                    }),
                }
            }
        }
    }

    /// Returns the index of the symptom that matches this failure. Indistinguishable failures are
    /// treated as the same.
    fn position(&self, test: &str, failure: &FailureSignature) -> Option<usize> {
        self.symptoms.iter().position(|symptom| {
            symptom.test == test
                && (self.takes_any_failure
                    || symptom.failure.compare(failure) != FailureMatch::Different)
        })
    }

    /// Whether a failure at another commit matches one at the starting commit. An earlier failed
    /// check, or different final lines next to a printed error, may indicate another bug, unless
    /// they also varied between runs at the starting commit.
    fn matches_symptom(&self, test: &str, failure: &FailureSignature) -> bool {
        let Some(index) = self.position(test, failure) else {
            return false;
        };
        let symptom = &self.symptoms[index];
        self.takes_any_failure
            || !(symptom.has_steady_details && symptom.failure.details_differ(failure))
    }

    /// Returns the names of the tests that fail, in order.
    pub fn tests(&self) -> Vec<String> {
        let tests: BTreeSet<String> = self
            .symptoms
            .iter()
            .map(|symptom| symptom.test.clone())
            .collect();
        Vec::from_iter(tests)
    }

    /// Returns the rate of the most frequent symptom, which determines how long measuring
    /// continues.
    pub fn highest_rate(&self) -> FailureRate {
        self.rate(self.symptoms.iter().map(|symptom| symptom.count).max())
    }

    /// Returns the rate of the rarest symptom. This determines how many times a good commit must
    /// pass, since it may be a bad commit's only symptom.
    pub fn lowest_rate(&self) -> FailureRate {
        self.rate(self.symptoms.iter().map(|symptom| symptom.count).min())
    }

    fn rate(&self, failures: Option<u32>) -> FailureRate {
        FailureRate {
            failures: failures.unwrap_or(0),
            runs: self.runs,
        }
    }

    /// Returns a test that has failed in at least `ways` different ways, if any.
    pub fn test_with_distinct_failures(&self, ways: usize) -> Option<String> {
        self.tests().into_iter().find(|test| {
            let of_test = self.symptoms.iter().filter(|symptom| symptom.test == *test);
            of_test.count() >= ways
        })
    }

    /// Drops the symptoms that were too rare to measure. From now on, they are treated as unrelated
    /// failures.
    pub fn drop_rare_symptoms(&mut self) {
        let runs = self.runs;
        self.symptoms.retain(|symptom| {
            let failures = symptom.count;
            FailureRate { failures, runs }.is_usable()
        });
    }

    /// Removes a test from the question.
    pub fn drop_test(&mut self, test: &str) {
        self.symptoms.retain(|symptom| symptom.test != test);
    }

    /// Judges a commit at which each test should have run `runs` times.
    pub fn judge(&self, samples: &TestSamples, runs: u32) -> CommitFinding {
        let mut other_failure = None;
        let mut not_run = None;
        for test in self.tests() {
            let mut passes = 0;
            let mut reason = None;
            for sample in samples.get(&test).into_iter().flatten() {
                match sample {
                    TestSample::Passed => passes += 1,
                    TestSample::Failed(failure) if self.matches_symptom(&test, failure) => {
                        return CommitFinding::SameFailure(test);
                    }
                    TestSample::Failed(failure) => {
                        other_failure.get_or_insert_with(|| CommitFinding::OtherFailure {
                            test: test.clone(),
                            failure: failure.clone(),
                        });
                    }
                    TestSample::Inconclusive(why) => reason = Some(why.clone()),
                }
            }
            if passes < runs && not_run.is_none() {
                let reason = reason.unwrap_or_else(|| format!("{test} did not run"));
                not_run = Some(CommitFinding::NotRun { test, reason });
            }
        }
        other_failure.or(not_run).unwrap_or(CommitFinding::Passes)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use flotilla_messages::{FailureSymptoms, Outcome};

    use super::*;

    /// Returns a crash in this function, or one without a stack.
    fn crash(function: Option<&str>) -> TestSample {
        TestSample::Failed(Box::new(FailureSignature {
            outcome: Outcome::Crash,
            exit: None,
            reason: String::new(),
            symptoms: FailureSymptoms {
                is_crash: true,
                frames: Vec::from_iter(function.map(|name| Some(name.into()))),
                ..FailureSymptoms::default()
            },
        }))
    }

    fn of(test: &str, samples: Vec<TestSample>) -> TestSamples {
        TestSamples::from([(test.to_owned(), samples)])
    }

    #[test]
    fn a_crash_is_known_by_its_stack_even_if_the_first_one_had_none() {
        let mut target_failures = TargetFailures::new(false);
        target_failures.add_samples(
            &of("a", vec![crash(None), crash(Some("parse")), crash(None)]),
            3,
        );
        let judge = |sample| target_failures.judge(&of("a", vec![sample]), 1);
        assert_matches!(judge(crash(Some("parse"))), CommitFinding::SameFailure(_));
        assert_matches!(judge(crash(None)), CommitFinding::SameFailure(_));
        assert_matches!(
            judge(crash(Some("print"))),
            CommitFinding::OtherFailure { .. }
        );
    }

    #[test]
    fn the_rarest_failure_that_can_be_measured_sets_the_rate() {
        let mut samples = TestSamples::new();
        for (test, count) in [("always", 10), ("often", 5), ("once", 1)] {
            samples.extend(of(test, vec![crash(None); count]));
        }
        let mut target_failures = TargetFailures::new(false);
        target_failures.add_samples(&samples, 10);
        target_failures.drop_rare_symptoms();
        assert_eq!(target_failures.tests(), ["always", "often"]);
        assert_eq!(target_failures.lowest_rate().failures, 5);
    }

    #[test]
    fn a_commit_is_good_only_if_each_run_has_passed() {
        let mut target_failures = TargetFailures::new(false);
        target_failures.add_samples(&of("a", vec![crash(None)]), 1);
        let passes = of("a", vec![TestSample::Passed; 2]);
        assert_matches!(target_failures.judge(&passes, 2), CommitFinding::Passes);
        assert_matches!(
            target_failures.judge(&passes, 3),
            CommitFinding::NotRun { .. }
        );
    }
}
