//! A test of a custom suite.

use flotilla_messages::Arg;

use crate::kind::Source;

/// A test of a custom suite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomTest {
    /// The test's name within the suite.
    pub name: String,
    /// The test's file, in suites of files.
    pub file: Option<Arg>,
    /// The source that `--cat` shows.
    pub source: Source,
}

/// GoogleTest does not run tests and cases whose names begin like this.
const DISABLED: &str = "DISABLED_";
/// The option that makes GoogleTest run them.
pub const RUN_DISABLED: &str = "--gtest_also_run_disabled_tests";

/// True if GoogleTest runs this test only with [`RUN_DISABLED`].
pub fn is_disabled(name: &str) -> bool {
    name.split(['.', '/'])
        .any(|part| part.starts_with(DISABLED))
}
