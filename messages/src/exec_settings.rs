//! How the tests of a run are executed, on whichever machine.

use serde::{Deserialize, Serialize};

use crate::{Baseline, SmokeTest};

/// The settings for executing tests that hold for a whole run.
///
/// The settings travel whole: from the command line to the local pool, to the sandbox, and in the work packet to the pools of
/// peers. A new setting needs a field here, a decision in [`Self::bounded_for_guest`], and the code that obeys it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecSettings {
    /// The number of bytes kept of each output stream: of a longer one, the first and the last half.
    pub output_cap: usize,
    /// Whether to keep the output of tests that ended as expected.
    pub keep_passing_output: bool,
    /// Whether to record how much memory tests use ([`Output::memory`](crate::Output::memory)).
    pub memory: bool,
    /// Whether the run writes the files with which outputs are compared. A missing file then counts as an empty one.
    pub writes_expected: bool,
    /// The number of HEAVY tests that run at a time on each machine; 0 counts as 1.
    pub max_heavy: u16,
    /// The trials of engines that may be unable to run any test. On each machine, an engine must pass its trial before
    /// its verdicts count.
    pub smoke_tests: Vec<SmokeTest>,
    /// The number of crashes and hangs on each machine whose stacks are collected.
    #[serde(default)]
    pub stacks: u32,
    /// The earlier build on which unexpected failures run too.
    pub baseline: Option<Baseline>,
}

impl ExecSettings {
    /// The default of `output_cap`: 1 MiB.
    pub const DEFAULT_OUTPUT_CAP: usize = 1 << 20;
    /// The largest `output_cap` that a peer grants, so that both streams fit in one frame.
    const MAX_GUEST_OUTPUT_CAP: usize = 3 << 19;

    /// Returns the settings with which a peer runs the tests of a client that asks for these.
    #[must_use]
    pub fn bounded_for_guest(&self) -> Self {
        // Each field is named, so that a new one does not compile until it is decided whether a client may choose it.
        Self {
            output_cap: self.output_cap.min(Self::MAX_GUEST_OUTPUT_CAP),
            keep_passing_output: self.keep_passing_output,
            memory: self.memory,
            // Expected files are written only from the results of the client's own machine.
            writes_expected: false,
            max_heavy: self.max_heavy,
            smoke_tests: self.smoke_tests.clone(),
            stacks: self.stacks,
            // The baseline is on the client's machine, where the failures of peers run again.
            baseline: None,
        }
    }
}

impl Default for ExecSettings {
    fn default() -> Self {
        Self {
            output_cap: Self::DEFAULT_OUTPUT_CAP,
            keep_passing_output: false,
            memory: false,
            writes_expected: false,
            max_heavy: 1,
            smoke_tests: Vec::new(),
            stacks: 0,
            baseline: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guest_chooses_neither_endless_output_nor_to_write_expected_files() {
        let asked = ExecSettings {
            output_cap: usize::MAX,
            writes_expected: true,
            memory: true,
            ..ExecSettings::default()
        };
        let granted = ExecSettings {
            output_cap: 3 << 19,
            writes_expected: false,
            ..asked.clone()
        };
        assert_eq!(asked.bounded_for_guest(), granted);
    }
}
