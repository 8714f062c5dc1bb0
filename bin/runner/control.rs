//! How often tests run, how long the run goes on, and what is recorded.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use crate::record::RunRef;

options! {
    /// The options that only the command line has, not the configuration file.
    #[derive(Clone, Debug, Default, Args)]
    pub struct Control {
        /// Repeat the tests until an outcome is unexpected, --total-timeout-sec expires or Ctrl-C is pressed. The
        /// first unexpected outcome ends the round, unless --exit-after-n-failures is given.
        [harmless]
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat"], help_heading = "Repeats and reruns")]
        pub until_fail: bool,

        /// Run only the tests that failed, were flaky or did not run last time in this configuration, or in RUN (see
        /// runner runs).
        [path]
        #[arg(long, value_name = "RUN", require_equals = true, conflicts_with = "cat", help_heading = "Repeats and reruns")]
        pub rerun_failed: Option<Option<RunRef>>,

        /// Write the events of the run to this file as they happen, one JSON object per line; see docs/events.md.
        /// With -, they go to standard output, and everything else to standard error.
        [path]
        #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "list_format", "cat", "debugger"], help_heading = "Reports")]
        pub events: Option<PathBuf>,

        /// Append a line for each verdict to this file.
        [path] #[arg(long, value_name = "FILE", help_heading = "Reports")]
        pub ci_test_completion: Option<PathBuf>,

        /// Write the outcome of every attempt to this file, as JSON in Chromium's format 3.
        [path] #[arg(long, value_name = "FILE", help_heading = "Reports")]
        pub flakiness_results: Option<PathBuf>,

        /// Write the start and end time of every attempt to this file [default: test_schedule.log beside the file of
        /// --json-test-results, if the tree's own runner writes one].
        [path] #[arg(long, value_name = "FILE", help_heading = "Reports")]
        pub log_test_schedule: Option<PathBuf>,

        /// Write the system's memory usage to this file every two seconds [default: memory_stats.log beside the file
        /// of --json-test-results, if the tree's own runner writes one].
        [path] #[arg(long, value_name = "FILE", help_heading = "Reports")]
        pub log_system_memory: Option<PathBuf>,
    }
}

/// How a test counts that failed and then passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Flaky {
    /// As failures: the exit code is 1.
    Fail,
    /// As passed, but named in reports.
    Pass,
}

/// What a run does if its engine changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChangingInputs {
    /// End the run: the exit code is 5.
    Stop,
    /// Go on, and mark the verdicts of the changed engine.
    Allow,
}
