//! The header of a run: its first lines, as data.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::outcome::Outcome;

/// The header of a run: what it is about to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunHeader {
    /// The builds under test, in the order of the command line.
    pub builds: Vec<BuildHeader>,
    /// How often each test runs; `None`: once.
    pub rounds: Option<Rounds>,
    /// The seed of the tests' random order, with `--shuffle`.
    pub shuffle: Option<u32>,
    /// The numbers of tests by expected outcome, with `--report`.
    pub forecast: Option<Forecast>,
    /// Messages about expectations without effect, with `--warn-unused`.
    pub unused_rules: Vec<String>,
    /// Why all tests run on this machine, if no peer can be asked.
    pub local_only: Option<String>,
    /// Whether a flaky test makes the run fail, for reports that give each verdict at once.
    pub flaky_fails: bool,
}

/// One build under test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildHeader {
    /// The build's directory, if there is a build.
    pub build_dir: Option<PathBuf>,
    /// The build's options, as V8's runner prints them.
    pub detected: Vec<String>,
    /// The architecture and mode, such as `x64.release`; `None` where they mean nothing, as in trees that are not V8's.
    pub product: Option<String>,
    /// The programs that run the tests, separated by commas: paths relative to the root, or `built-in shell`.
    pub engine: String,
    /// The selected variants, in the order they run.
    pub variants: Vec<String>,
    /// The version whose rules apply, such as `V8 9.2`, with `--report` or `--verbose`.
    pub rules: Option<String>,
}

/// How often each test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rounds {
    /// The number of runs of each test; `None`: until the run is ended.
    pub count: Option<u32>,
    /// Whether each round has another seed.
    pub seeds: bool,
}

/// The numbers of tests by expected outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    /// All tests.
    pub total: u64,
    /// Tests that status files skip.
    pub skipped: u64,
    /// Tests that cannot run, because their case cannot be made.
    pub unrunnable: u64,
    /// Tests expected only to pass.
    pub pass: u64,
    /// Tests expected only to fail.
    pub fail: u64,
    /// Tests that may crash.
    pub may_crash: u64,
    /// Tests that may pass or fail.
    pub either: u64,
}

impl Forecast {
    /// Counts a test that runs and has these expected outcomes.
    pub fn add_expected(&mut self, outcomes: &[Outcome]) {
        let count = match outcomes {
            [Outcome::Pass] => &mut self.pass,
            [Outcome::Fail] => &mut self.fail,
            outcomes if outcomes.contains(&Outcome::Crash) => &mut self.may_crash,
            _ => &mut self.either,
        };
        *count += 1;
        self.total += 1;
    }
}
