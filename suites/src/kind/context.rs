//! Inputs for building the test case of one instance.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_messages::{Arg, Judge, Program, TestCase};
use flotilla_messages::{Expectation, TestName};

use super::RunFacts;
use crate::expectations::Outcomes;

/// Time between SIGTERM and SIGKILL when a test times out (V8 10.6 command.py), if SIGTERM is sent at all.
pub const TERM_GRACE: Duration = Duration::from_millis(100);

/// Inputs for building the test case of one instance.
pub struct CaseContext<'a> {
    /// The facts that all tests of the run share.
    pub run: &'a RunFacts,
    /// The test's suite, name and variant.
    pub name: TestName,
    /// The stable id of the instance.
    pub id: String,
    /// The flags of the instance's variant.
    pub variant_flags: Vec<String>,
    /// The flags that status files give the test.
    pub status_flags: Vec<String>,
    /// The words that status files set for the instance.
    pub outcomes: Outcomes,
    /// True if `outcomes` makes it a slow test.
    pub slow: bool,
    /// True if this is the instance in strict mode.
    pub strict: bool,
    /// test262: true if this is the reverse half of a FAIL_PHASE_ONLY test.
    pub reverse: bool,
    /// True if the test will run; false if it is only listed.
    pub runs: bool,
    /// Called by [`Self::expectation`].
    pub expects: &'a dyn Fn(Option<TestFlags<'_>>) -> Expectation,
}

impl CaseContext<'_> {
    /// Returns the expectation for the instance with these flags. With `None`, flags are not checked for
    /// contradictions.
    pub fn expectation(&self, flags: Option<TestFlags<'_>>) -> Expectation {
        (self.expects)(flags)
    }

    /// Returns the factor for the time limit that follows from the test's being slow or not.
    pub fn slow_factor(&self) -> f64 {
        if self.slow {
            self.run.rules.slow_factor
        } else {
            1.0
        }
    }

    /// Returns the case of an ordinary test, whose other fields a kind can replace. `patience` is the test's own factor for
    /// the time limit.
    pub fn into_case(
        self,
        program: Program,
        args: Vec<Arg>,
        patience: f64,
        judge: Judge,
        expectation: Expectation,
    ) -> TestCase {
        TestCase {
            name: self.name,
            id: self.id,
            prefix: self.run.prefix.clone(),
            program,
            args,
            relative_paths: false,
            env: BTreeMap::new(),
            unset_env: Vec::new(),
            timeout: Duration::try_from_secs_f64(self.run.timeout() * patience)
                .unwrap_or(Duration::MAX),
            term_grace: Some(TERM_GRACE),
            recipe: None,
            judge,
            expected_file: None,
            expectation,
            slow: self.slow,
            heavy: self.outcomes.has(Outcomes::HEAVY),
            group: None,
            retries: None,
            serial: false,
            marked_flaky: None,
            warm: None,
            process: None,
            setup: None,
            variant_flags: self.variant_flags,
            random_seed: Some(self.run.options.random_seed),
        }
    }
}

/// The flags of one test by their source, as written and in the order of its command line.
#[derive(Clone, Copy, Debug, Default)]
pub struct TestFlags<'a> {
    /// All flags.
    pub all: &'a [String],
    /// All flags except the extra flags.
    pub without_extra: &'a [String],
    /// The extra flags.
    pub extra: &'a [String],
    /// The flags from the source, the suite and the status files.
    pub file: &'a [String],
}
