//! Options that only the command line has, and that change what kind of run it is: repeats, further logs, Valgrind,
//! coverage, a debugger, updates of expected files, and test262 on any engine.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use flotilla_options::{heading, options, paths};
use flotilla_report::record::RunRef;
use serde::{Deserialize, Serialize};

/// The heading of the options for test262.
const TEST262: &str = "test262 on any engine";

options! {
    /// Options for special runs.
    #[derive(Clone, Debug, Default, Args)]
    #[command(next_help_heading = heading::SPECIAL_RUNS)]
    pub struct Special {
        /// Run each test N times, and print how often each one failed. Failures do not stop the run, unless
        /// --max-fail is given.
        #[arg(long, value_name = "N", visible_alias = "repeat", conflicts_with = "random_seed_stress_count")]
        pub stress: Option<NonZeroU32>,
        /// Run each test N times with a new seed each time, or always with that of --random-seed if given; 0 repeats
        /// until the run is stopped.
        #[arg(long, value_name = "N")]
        pub random_seed_stress_count: Option<u32>,
        /// Update expected files that differ from what their tests print, and create missing ones.
        #[arg(short, long, visible_alias = "regenerate-expected-files")]
        pub update: bool,

        /// Run one test at a time, on this machine, and print its output as it arrives. Verdicts do not change.
        #[arg(long, alias = "nocapture", conflicts_with_all = ["network", "peer", "local_jobs"], help_heading = heading::OUTPUT)]
        pub no_capture: bool,

        /// Run a single test in a debugger, as in --debugger "gdb --args". These words come before the test's
        /// command. The debugger gets the terminal; there is no time limit and no verdict.
        #[arg(long, value_name = "WORDS", conflicts_with_all = ["list", "list_format", "cat", "until_fail", "no_capture"],
              help_heading = heading::SPECIAL_RUNS)]
        pub debugger: Option<String>,
    }
}

options! {
    /// The options that only the command line has, not the configuration file.
    #[derive(Clone, Debug, Default, Args)]
    pub struct Control {
        /// Repeat the tests until an outcome is unexpected, --total-timeout-sec expires or Ctrl-C is pressed. The first
        /// unexpected outcome stops the other tests at once, unless --max-fail is given.
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat"], help_heading = heading::REPEATS)]
        pub until_fail: bool,

        /// Stop the run at the first unexpected outcome: same as --max-fail=1.
        #[arg(long, alias = "bail", conflicts_with = "max_fail", help_heading = "Execution")]
        pub fail_fast: bool,

        /// Run only the tests that failed, were flaky or did not run last time in this configuration, or in RUN (see
        /// runner runs).
        #[arg(long, alias = "lf", value_name = "RUN", require_equals = true, conflicts_with = "cat", help_heading = heading::REPEATS)]
        pub rerun_failed: Option<Option<RunRef>>,

        /// Run again whenever the engine, a test, its expected file or a setting has changed, or there is a new test,
        /// until q or Ctrl-C is pressed.
        #[arg(short, long, conflicts_with_all = ["list", "list_format", "cat", "until_fail", "debugger"], help_heading = heading::REPEATS)]
        pub watch: bool,

        /// The change whose related tests should start first with --order=likely: a revision to compare the working
        /// tree with, or a file with a unified diff [default: uncommitted changes, else the last commit].
        #[arg(long, value_name = "REV|FILE", help_heading = "Execution")]
        pub changes: Option<PathBuf>,

        /// Run each unexpected failure on this earlier engine or build directory too, and report it as new, already
        /// failing or flaky.
        #[arg(long, value_name = "PATH", help_heading = heading::REPEATS)]
        pub baseline: Option<PathBuf>,

        /// Count tests that fail in the same way on the baseline as expected failures.
        #[arg(long, requires = "baseline", help_heading = heading::REPEATS)]
        pub baseline_ok: bool,

        /// Write an HTML report to this file. It is self-contained and works offline.
        #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "list_format", "cat", "debugger"], help_heading = heading::REPORTS)]
        pub html: Option<PathBuf>,

        /// Open the HTML report in a browser when the run has ended [default file: one in the user's cache directory].
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat", "debugger", "until_fail"], help_heading = heading::REPORTS)]
        pub open: bool,

        /// Write the events of the run to this file as they happen, one JSON object per line.
        /// With -, they go to standard output, and everything else to standard error.
        #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "list_format", "cat", "debugger"], help_heading = heading::REPORTS)]
        pub events: Option<PathBuf>,

        /// Append a line for each verdict to this file.
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub ci_test_completion: Option<PathBuf>,

        /// Write the outcome of every attempt to this file, as JSON in Chromium's format 3.
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub flakiness_results: Option<PathBuf>,

        /// Write the results of the Web Platform Tests to this file, as JSON in the format of wpt.fyi.
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub wptreport: Option<PathBuf>,

        /// Write the start and end time of every attempt to this file [default: test_schedule.log beside the file of
        /// --json-report, if the tree's own runner writes one].
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub log_test_schedule: Option<PathBuf>,

        /// Write the system's memory usage to this file every two seconds [default: memory_stats.log beside the file
        /// of --json-report, if the tree's own runner writes one].
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub log_system_memory: Option<PathBuf>,

        /// Keep the file that the engine runs for each test, with the harness in front of it, in this directory.
        #[arg(long, value_name = "DIR", help_heading = TEST262)]
        pub keep_compiled: Option<PathBuf>,

        /// Write how many tests pass in each directory, feature and edition, or each module of Node.js, to this file: a
        /// page (.html), a badge (.svg), JSON (.json), or else Markdown. Can be repeated.
        #[arg(long, value_name = "FILE", help_heading = TEST262)]
        pub conformance: Vec<PathBuf>,
    }
}

options! {
    /// The options that only the command line has, and that decide which commands tests have.
    #[derive(Clone, Debug, Default, Args, Deserialize, Serialize)]
    #[serde(rename_all = "kebab-case", default)]
    pub struct CommandArgs {
        /// Run only tests with these features (+NAME) or without them (-NAME), separated by commas. Can be repeated.
        #[arg(long, value_name = "LIST", allow_hyphen_values = true, help_heading = TEST262)]
        pub features: Vec<String>,

        /// Run each file once: in strict mode only if it allows no other.
        #[arg(long, help_heading = TEST262)]
        pub one_mode: bool,

        /// Save time by running up to N tests in one process of the engine, each with a new global object. A test that
        /// does not end as expected there runs again in a process of its own [default N: 500].
        #[arg(long, value_name = "N", help_heading = TEST262,
              value_parser = count, require_equals = true, num_args = 0..=1, default_missing_value = "500")]
        pub warm: Option<NonZeroU32>,

        /// With --warm, the percentage of passes and known failures to run again in a process of their own. If one of
        /// them ends otherwise there, all further tests get their own process [default: 1].
        #[arg(long, value_name = "PERCENT", requires = "warm", value_parser = percentage, help_heading = TEST262)]
        pub warm_check: Option<f64>,

        /// Skip tests whose file's absolute path contains one of these texts, separated by commas.
        #[arg(long, value_name = "LIST", help_heading = "Node.js")]
        pub skip_tests: Option<String>,

        /// V8 runner to emulate; num_fuzzer is run-num-fuzzer.py without its random flags [default: standard_runner].
        #[arg(long, value_name = "NAME", help_heading = "Execution")]
        pub framework: Option<Framework>,

        /// Run each test under tools/run-valgrind.py.
        #[arg(long, help_heading = heading::SPECIAL_RUNS)]
        pub valgrind: bool,

        /// Make a build of V8 with sanitizer coverage write its data to this directory, which must exist.
        #[arg(long, value_name = "DIR", help_heading = heading::SPECIAL_RUNS)]
        #[serde(with = "paths::OnePath")]
        pub sancov_dir: Option<PathBuf>,
    }
}

/// One of V8's runners.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
#[value(rename_all = "snake_case")]
pub enum Framework {
    /// Same as standard_runner.
    Default,
    /// run-tests.py
    StandardRunner,
    /// run-num-fuzzer.py
    NumFuzzer,
}

fn count(text: &str) -> Result<NonZeroU32, &'static str> {
    text.parse()
        .map_err(|_| "expected a number of tests, at least 1")
}

fn percentage(text: &str) -> Result<f64, &'static str> {
    let number = text.strip_suffix('%').unwrap_or(text).parse().ok();
    number
        .filter(|number| (0.0..=100.0).contains(number))
        .ok_or("expected a number from 0 to 100")
}
