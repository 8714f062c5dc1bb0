//! Inputs for building the test case of one instance.

use std::fmt;
use std::time::Duration;

use flotilla_messages::{Expectation, TestName};
use flotilla_os::ReadRoot;

use crate::expectations::Outcomes;

/// Time between SIGTERM and SIGKILL when a test times out (V8 10.6 command.py), if SIGTERM is sent at all.
pub const TERM_GRACE: Duration = Duration::from_millis(100);

/// Inputs for building the test case of one instance.
pub struct CaseContext<'a> {
    /// The test's suite, name and variant.
    pub name: TestName,
    /// The stable id of the instance.
    pub id: String,
    /// The tree's root, which is the working directory of tests.
    pub root: &'a ReadRoot,
    /// The words that precede every command (`--command-prefix`).
    pub prefix: &'a [String],
    /// The value of `--random-seed`.
    pub seed: i64,
    /// Time limit in seconds, including all factors that do not depend on the test.
    pub timeout: f64,
    /// Factor for the time limit of slow tests.
    pub slow_factor: f64,
    /// `--extra-flags`, and the flags that other options and the build add to them.
    pub extra_flags: &'a [String],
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
}

impl fmt::Debug for CaseContext<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CaseContext")
            .field("id", &self.id)
            .finish_non_exhaustive()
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
