//! The choices of how the console looks, as options and `runner.toml` spell them.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// Whose captured output is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ShowOutput {
    /// Tests with an unexpected outcome.
    Failed,
    /// All tests.
    All,
    /// All tests but those with an unexpected outcome.
    Passed,
    /// No test: failures are shown with only their reason and command.
    None,
}

impl ShowOutput {
    /// Whether the output of tests with an unexpected outcome is shown.
    pub fn includes_failed(self) -> bool {
        matches!(self, Self::Failed | Self::All)
    }

    /// Whether the output of the other tests is shown.
    pub fn includes_passed(self) -> bool {
        matches!(self, Self::Passed | Self::All)
    }
}

/// How progress is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ProgressStyle {
    /// A bar with counts, running tests and time left.
    Bar,
    /// Failures as they happen, and a line of progress from time to time.
    Plain,
    /// V8's single status line, rewritten in place.
    Mono,
    /// V8's single status line, in colour.
    Color,
    /// One character per test.
    Dots,
    /// One line per test.
    Verbose,
    /// Only failures, and a time stamp every minute.
    Ci,
    /// One line per test: its verdict and name.
    Stream,
    /// TAP 13, as Node's runner writes it.
    Tap,
    /// Dots, and annotations for GitHub Actions.
    Actions,
    /// Plain, with --check-deopts.
    Deopts,
    /// No progress; see also --quiet.
    None,
}
