//! How a tree's own runner is asked which tests it would run.

use std::ffi::OsString;

use crate::files::python::PythonScript;

/// A question to a tree's own runner.
pub struct RunnerQuery {
    /// The runner, relative to the root.
    pub runner: &'static str,
    /// The script that asks it. It takes the suites to leave out, separated by commas, and then [`Self::args`].
    pub script: PythonScript,
    /// The runner's options and tests that mean the same as those of the run.
    pub args: Vec<OsString>,
    /// Whether the tree has the build without which the runner lists nothing.
    pub is_built: bool,
    /// The suites of which the runner lists all tests, because it has no way to select the requested ones.
    pub widened: Vec<String>,
}
