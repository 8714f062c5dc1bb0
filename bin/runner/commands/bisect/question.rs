//! The question of a bisection: which tests fail at the starting commit, in which way, and how often.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use flotilla_messages::{Failure, Likeness};

use super::confidence::FailureRate;

/// What one run of a test came to.
#[derive(Clone, Debug)]
pub enum Sample {
    /// The test passed.
    Passed,
    /// The test failed.
    Failed(Box<Failure>),
    /// The run says nothing about the engine, for this reason.
    Void(String),
}

impl Sample {
    /// Whether the run says nothing about the engine.
    pub fn is_void(&self) -> bool {
        self.void_reason().is_some()
    }

    /// Returns why the run says nothing about the engine, if it does not.
    pub fn void_reason(&self) -> Option<&str> {
        match self {
            Self::Void(reason) => Some(reason),
            Self::Passed | Self::Failed(_) => None,
        }
    }
}

/// The runs of tests at one commit, by the names that select the tests.
pub type Samples = BTreeMap<String, Vec<Sample>>;

/// What the tests say of a commit.
#[derive(Debug)]
pub enum Finding {
    /// All tests have passed in all runs.
    Passes,
    /// The test with this name fails as it does at the starting commit.
    SameFailure(String),
    /// A test fails in another way, which may hide the failure that is looked for.
    OtherFailure { test: String, failure: Box<Failure> },
    /// A test did not run as often as it should have.
    NotRun { test: String, reason: String },
    /// No test could run, for this reason.
    Untestable(String),
}

impl Finding {
    /// Returns the test that keeps the commit from being good, if it is a test that does.
    pub fn test(&self) -> Option<&str> {
        match self {
            Self::SameFailure(test)
            | Self::OtherFailure { test, .. }
            | Self::NotRun { test, .. } => Some(test),
            Self::Passes | Self::Untestable(_) => None,
        }
    }
}

impl fmt::Display for Finding {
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
pub struct Symptom {
    /// The name of the test.
    pub test: String,
    /// One of the failures of this kind.
    pub failure: Failure,
    /// The number of runs that have failed in this way.
    pub count: u32,
    /// Whether all of them have also printed the same besides. If so, a failure that prints something else is another one.
    is_steady: bool,
}

impl Symptom {
    fn add(&mut self, failure: &Failure) {
        self.count += 1;
        self.is_steady &= !self.failure.has_other_hints(failure);
        // Only some crashes of a run get a stack. Without one, any crash by the same signal would make a commit bad.
        if self.failure.lacks_frames() {
            self.failure = failure.clone();
        }
    }
}

/// The failures that make a commit bad.
#[derive(Clone, Debug)]
pub struct Question {
    /// Whether all failures of a test count as the same (`--any-failure`).
    takes_any_failure: bool,
    /// The ways in which the tests fail.
    pub symptoms: Vec<Symptom>,
    /// The number of runs of each test at the starting commit.
    runs: u32,
}

impl Question {
    /// Creates a question about no failure yet.
    pub fn new(takes_any_failure: bool) -> Self {
        Self {
            takes_any_failure,
            symptoms: Vec::new(),
            runs: 0,
        }
    }

    /// Adds what was seen at the starting commit in this many runs of each test.
    pub fn measure(&mut self, samples: &Samples, runs: u32) {
        self.runs += runs;
        for (test, samples) in samples {
            for sample in samples {
                let Sample::Failed(failure) = sample else {
                    continue;
                };
                match self.position(test, failure) {
                    Some(known) => self.symptoms[known].add(failure),
                    None => self.symptoms.push(Symptom {
                        test: test.clone(),
                        failure: Failure::clone(failure),
                        count: 1,
                        is_steady: true,
                    }),
                }
            }
        }
    }

    /// Returns the index of the symptom that this failure is. Two failures that cannot be told apart count as the same.
    fn position(&self, test: &str, failure: &Failure) -> Option<usize> {
        self.symptoms.iter().position(|symptom| {
            symptom.test == test
                && (self.takes_any_failure
                    || symptom.failure.compare(failure) != Likeness::Different)
        })
    }

    /// Whether a failure at another commit is one of those at the start. An earlier failed check, or other last lines
    /// beside a printed error, may be another bug, unless they differed from run to run at the start too.
    fn is_known(&self, test: &str, failure: &Failure) -> bool {
        let Some(index) = self.position(test, failure) else {
            return false;
        };
        let symptom = &self.symptoms[index];
        self.takes_any_failure || !(symptom.is_steady && symptom.failure.has_other_hints(failure))
    }

    /// Returns the names of the tests that fail, in order.
    pub fn tests(&self) -> Vec<String> {
        let tests: BTreeSet<String> = self.symptoms.iter().map(|own| own.test.clone()).collect();
        Vec::from_iter(tests)
    }

    /// Returns the rate of the most frequent symptom, which decides how long the measuring goes on.
    pub fn highest_rate(&self) -> FailureRate {
        self.rate(self.symptoms.iter().map(|symptom| symptom.count).max())
    }

    /// Returns the rate of the rarest symptom, which decides how often a good commit must pass: it may be the only one that
    /// a bad commit has.
    pub fn lowest_rate(&self) -> FailureRate {
        self.rate(self.symptoms.iter().map(|symptom| symptom.count).min())
    }

    fn rate(&self, failures: Option<u32>) -> FailureRate {
        FailureRate {
            failures: failures.unwrap_or(0),
            runs: self.runs,
        }
    }

    /// Returns the name of a test that has failed in this many different ways, if one has.
    pub fn test_with_ways(&self, ways: usize) -> Option<String> {
        self.tests().into_iter().find(|test| {
            let own = self.symptoms.iter().filter(|symptom| symptom.test == *test);
            own.count() >= ways
        })
    }

    /// Leaves out the symptoms that were too rare to measure. They count as other failures from now on.
    pub fn drop_rare_symptoms(&mut self) {
        let runs = self.runs;
        self.symptoms.retain(|symptom| {
            let failures = symptom.count;
            FailureRate { failures, runs }.is_usable()
        });
    }

    /// Leaves out a test.
    pub fn drop_test(&mut self, test: &str) {
        self.symptoms.retain(|symptom| symptom.test != test);
    }

    /// Judges a commit at which each test was to run `runs` times.
    pub fn judge(&self, samples: &Samples, runs: u32) -> Finding {
        let mut other_failure = None;
        let mut not_run = None;
        for test in self.tests() {
            let mut passes = 0;
            let mut reason = None;
            for sample in samples.get(&test).into_iter().flatten() {
                match sample {
                    Sample::Passed => passes += 1,
                    Sample::Failed(failure) if self.is_known(&test, failure) => {
                        return Finding::SameFailure(test);
                    }
                    Sample::Failed(failure) => {
                        other_failure.get_or_insert_with(|| Finding::OtherFailure {
                            test: test.clone(),
                            failure: failure.clone(),
                        });
                    }
                    Sample::Void(why) => reason = Some(why.clone()),
                }
            }
            if passes < runs && not_run.is_none() {
                let reason = reason.unwrap_or_else(|| format!("{test} did not run"));
                not_run = Some(Finding::NotRun { test, reason });
            }
        }
        other_failure.or(not_run).unwrap_or(Finding::Passes)
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Outcome, Symptoms};

    use super::*;

    /// Returns a crash in this function, or one without a stack.
    fn crash(function: Option<&str>) -> Sample {
        Sample::Failed(Box::new(Failure {
            outcome: Outcome::Crash,
            exit: None,
            reason: String::new(),
            symptoms: Symptoms {
                is_crash: true,
                frames: Vec::from_iter(function.map(|name| Some(name.into()))),
                ..Symptoms::default()
            },
        }))
    }

    fn of(test: &str, samples: Vec<Sample>) -> Samples {
        Samples::from([(test.to_owned(), samples)])
    }

    #[test]
    fn a_crash_is_known_by_its_stack_even_if_the_first_one_had_none() {
        let mut question = Question::new(false);
        question.measure(
            &of("a", vec![crash(None), crash(Some("parse")), crash(None)]),
            3,
        );
        let judge = |sample| question.judge(&of("a", vec![sample]), 1);
        assert!(matches!(
            judge(crash(Some("parse"))),
            Finding::SameFailure(_)
        ));
        assert!(matches!(judge(crash(None)), Finding::SameFailure(_)));
        assert!(matches!(
            judge(crash(Some("print"))),
            Finding::OtherFailure { .. }
        ));
    }

    #[test]
    fn the_rarest_failure_that_can_be_measured_sets_the_rate() {
        let mut samples = Samples::new();
        for (test, count) in [("always", 10), ("often", 5), ("once", 1)] {
            samples.extend(of(test, vec![crash(None); count]));
        }
        let mut question = Question::new(false);
        question.measure(&samples, 10);
        question.drop_rare_symptoms();
        assert_eq!(question.tests(), ["always", "often"]);
        assert_eq!(question.lowest_rate().failures, 5);
    }

    #[test]
    fn a_commit_is_good_only_if_each_run_has_passed() {
        let mut question = Question::new(false);
        question.measure(&of("a", vec![crash(None)]), 1);
        let passes = of("a", vec![Sample::Passed; 2]);
        assert!(matches!(question.judge(&passes, 2), Finding::Passes));
        assert!(matches!(question.judge(&passes, 3), Finding::NotRun { .. }));
    }
}
