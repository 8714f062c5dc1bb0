//! Settings that control how tests are executed, on any machine.

use serde::{Deserialize, Serialize};

use crate::{Baseline, SmokeTest};

/// The execution settings that apply to a whole run.
///
/// This struct is passed as a unit from the command line to the local pool and, in the
/// work packet, to peers' pools. To add a setting, add a field here, decide how
/// [`Self::bounded_for_guest`] treats it, and implement it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecSettings {
    /// The maximum number of bytes per stream that are captured and judged.
    pub capture_cap: usize,
    /// The maximum number of bytes per stream in a result. For a longer stream, half is taken from the
    /// start and half from the end.
    pub output_cap: usize,
    /// Whether to keep the output of tests with an expected outcome.
    pub keep_passing_output: bool,
    /// Whether the run updates expected files. A missing expected file is then treated as empty.
    pub writes_expected: bool,
    /// The maximum number of HEAVY tests that run concurrently on each machine. 0 is treated as 1.
    pub max_heavy: u16,
    /// Smoke tests for engines that might be unable to run any test. On each machine, an engine
    /// must pass its smoke test before its verdicts are accepted.
    pub smoke_tests: Vec<SmokeTest>,
    /// The maximum number of crashes and hangs per machine for which stack traces are collected.
    #[serde(default)]
    pub stacks: u32,
    /// The earlier build on which unexpected failures are also run.
    pub baseline: Option<Baseline>,
    /// Which tests may be forked from an engine that has already started.
    pub forks: ForkPolicy,
}

/// Which tests of test262 and of the built-in shell may be forked from a started engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForkPolicy {
    /// None, because of `--no-fork-server`.
    Never,
    /// Only those of the built-in shell, whose forks get new seeds. Forks of other engines share
    /// their seeds and their address layout, so repeating a test in them could miss a rare failure.
    BuiltinOnly,
    /// All that are [eligible](crate::TestCase::is_forkable).
    #[default]
    All,
}

impl ExecSettings {
    /// The default of `capture_cap`: 16 MiB.
    pub const DEFAULT_CAPTURE_CAP: usize = 16 << 20;
    /// The default of `output_cap`: 1 MiB.
    pub const DEFAULT_OUTPUT_CAP: usize = 1 << 20;
    /// The largest `output_cap` that a peer allows, so that both streams fit in one frame.
    const MAX_GUEST_OUTPUT_CAP: usize = 3 << 19;

    /// Returns these settings restricted to what a peer allows a client to request.
    #[must_use]
    pub fn bounded_for_guest(&self) -> Self {
        // List every field, so that adding one forces a decision on whether clients may set it.
        Self {
            // This is the job's own memory, which its tests could use up anyway.
            capture_cap: self.capture_cap,
            output_cap: self.output_cap.min(Self::MAX_GUEST_OUTPUT_CAP),
            keep_passing_output: self.keep_passing_output,
            // Expected files are written only from the results of the client's own machine.
            writes_expected: false,
            max_heavy: self.max_heavy,
            smoke_tests: self.smoke_tests.clone(),
            stacks: self.stacks,
            // The baseline is on the client's machine, which reruns peers' failures itself.
            baseline: None,
            forks: self.forks,
        }
    }
}

impl Default for ExecSettings {
    fn default() -> Self {
        Self {
            capture_cap: Self::DEFAULT_CAPTURE_CAP,
            output_cap: Self::DEFAULT_OUTPUT_CAP,
            keep_passing_output: false,
            writes_expected: false,
            max_heavy: 1,
            smoke_tests: Vec::new(),
            stacks: 0,
            forks: ForkPolicy::default(),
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
            keep_passing_output: true,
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
