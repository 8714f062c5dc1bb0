//! Command-line-only options that change the kind of run: repetition, a baseline, a debugger, and
//! updating expected files.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::Args;
use flotilla_options::{heading, options};
use flotilla_report::record::RunRef;

options! {
    /// Options for special runs.
    #[derive(Clone, Debug, Default, Args)]
    #[command(next_help_heading = heading::SPECIAL_RUNS)]
    pub struct Special {
        /// Run each test N times, and print how often each one failed. Failures do not stop the
        /// run, unless --max-fail is given.
        #[arg(long, value_name = "N", visible_alias = "repeat", conflicts_with = "random_seed_stress_count")]
        pub stress: Option<NonZeroU32>,
        /// Run each test N times, with a new seed each time unless --random-seed is given. A value
        /// of 0 repeats until the run is stopped.
        #[arg(long, value_name = "N")]
        pub random_seed_stress_count: Option<u32>,
        /// Update expected files that differ from the test output, and create missing ones.
        #[arg(short, long)]
        pub update: bool,
        /// Like --update, but exit with code 1 if a file has changed, as V8's runner does.
        #[arg(long, hide = true)]
        pub regenerate_expected_files: bool,

        /// Run a single test in a debugger, such as 'gdb --args'. The value is prepended to the
        /// test's command. The debugger controls the terminal; there is no timeout and no result.
        #[arg(long, value_name = "COMMAND", conflicts_with_all = ["list", "list_format", "cat", "until_fail", "no_capture"],
              help_heading = heading::SPECIAL_RUNS)]
        pub debugger: Option<String>,
    }
}

options! {
    /// Options that are available on the command line but not in the configuration file.
    #[derive(Clone, Debug, Default, Args)]
    pub struct Control {
        /// Repeat the tests until one has an unexpected result, --total-timeout-sec expires or
        /// Ctrl-C is pressed. The first unexpected result stops the other tests immediately, unless
        /// --max-fail is given.
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat"], help_heading = heading::REPEATS)]
        pub until_fail: bool,

        /// Stop the run at the first unexpected result. Same as --max-fail=1.
        #[arg(long, alias = "bail", conflicts_with = "max_fail", help_heading = heading::EXECUTION)]
        pub fail_fast: bool,

        /// Rerun only the tests that failed, were flaky or did not run. Uses the last results for
        /// this configuration, or those of RUN (see 'runner runs').
        #[arg(long, alias = "lf", value_name = "RUN", require_equals = true, conflicts_with = "cat", help_heading = heading::REPEATS)]
        pub rerun_failed: Option<Option<RunRef>>,

        /// Watch for new tests and for changes to the engine, tests, expected files or settings,
        /// and rerun the tests. Press q or Ctrl-C to quit.
        #[arg(short, long, conflicts_with_all = ["list", "list_format", "cat", "until_fail", "debugger"], help_heading = heading::REPEATS)]
        pub watch: bool,

        /// With --order=likely, start tests related to this change first. Takes a revision to
        /// compare the working tree with, or a file containing a unified diff [default: uncommitted
        /// changes, or the last commit if there are none].
        #[arg(long, value_name = "REV|FILE", help_heading = heading::EXECUTION)]
        pub changes: Option<PathBuf>,

        /// Rerun unexpected failures on this earlier engine or build directory. Each is reported as
        /// new, already failing or flaky.
        #[arg(long, value_name = "PATH", help_heading = heading::REPEATS)]
        pub baseline: Option<PathBuf>,

        /// Treat tests that fail in the same way on the baseline as known failures.
        #[arg(long, requires = "baseline", help_heading = heading::REPEATS)]
        pub baseline_ok: bool,

        /// First check out the commit that test262-commit pins in runner.toml, if test262 is
        /// missing or at another commit.
        #[arg(long, help_heading = heading::EXECUTION)]
        pub fetch: bool,

        /// Open the HTML report in a browser after the run. By default, the report is written to
        /// the user's cache directory.
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat", "debugger", "until_fail"], help_heading = heading::REPORTS)]
        pub open: bool,
    }
}

impl Special {
    /// Whether the run updates expected files, by either option.
    pub fn updates_expected(&self) -> bool {
        self.update || self.regenerate_expected_files
    }
}
