//! Where a run's results are reported.

use std::path::PathBuf;

use flotilla_options::{heading, option_group};
use flotilla_report::terminal::ColorChoice;
use flotilla_report::{GithubEnvironment, ProgressStyle, ShowOutputOption};

/// Where a run's results are reported. By default, the run prints nothing and writes no files.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OutputOptions {
    /// The console settings. With `None`, nothing is printed, not even errors; those are in the
    /// returned record.
    pub console: Option<ConsoleOutput>,
    /// The reports.
    pub reports: ReportOptions,
    /// The outputs that depend on the event log or on the tree.
    pub live: LiveOptions,
    /// Whether the HTML report is opened in a browser.
    pub opens_html: bool,
    /// Whether expected files are updated from what their tests print.
    pub updates_expected: bool,
    /// Whether the run fails even though its results were accepted, as in V8's runner.
    pub fails_despite_update: bool,
    /// The GitHub Actions step that receives annotations and a summary.
    pub github: Option<GithubEnvironment>,
    /// Whether the results are written to the history.
    pub history: bool,
    /// Whether the run is recorded next to the history.
    pub record: bool,
    /// The number of a recorded run that this one replaces.
    pub replaced_record: Option<u64>,
    /// Whether the record includes each test's report and output.
    pub keeps_reports: bool,
}

option_group! {
    /// What a run prints.
    #[command(next_help_heading = heading::OUTPUT)]
    pub struct ConsoleOutput {
        /// How to show progress [default: bar on a terminal, otherwise plain].
        #[arg(short, long, value_name = "STYLE")]
        pub progress: Option<ProgressStyle>,

        /// Print only failures and the summary. Pass --progress to show progress as well.
        #[arg(short, long, overrides_with = "no_quiet")]
        pub quiet: bool [clears "no-quiet"],

        /// Print the usual output, even if an environment variable enables quiet mode (V8 15.6's
        /// runner has such variables).
        #[arg(long, hide = true)]
        pub no_quiet: bool [clears "quiet", command_line_only],

        /// When to show a test's full output. By default, only the relevant part is shown, for up
        /// to 10 failures in a terminal or 20 in a log.
        #[arg(long, value_name = "failed|all|passed|none")]
        pub show_output: Option<ShowOutputOption>,

        /// Also show known failures, and rank their causes. This does not change the exit code.
        #[arg(long)]
        pub show_known: bool,

        /// When to color output [default: auto].
        #[arg(long, value_name = "auto|always|never")]
        pub color: Option<ColorChoice>,

        /// Disable keyboard shortcuts during the run, and leave the terminal settings unchanged.
        #[arg(skip)]
        pub no_input_handler: bool [key_only],

        /// Print the slowest tests at the end.
        #[arg(long)]
        pub time: bool,

        /// Print each command before it runs.
        #[arg(short, long)]
        pub verbose: bool [command_line_only],

        /// Run one test at a time, on this machine, and print its output as it arrives. Results are
        /// not affected.
        #[arg(long, alias = "nocapture", conflicts_with_all = ["network", "peer", "local_jobs"])]
        pub no_capture: bool [command_line_only],

        /// Before the run, print how many tests are expected to pass, fail and so on. With --list,
        /// no tests are run.
        #[arg(long)]
        pub report: bool [command_line_only],

        /// Before the run, print status file rules that match no test. With --list, no tests are
        /// run.
        #[arg(long)]
        pub warn_unused: bool [command_line_only],

        /// Whether an earlier run has already printed the header and the warnings for these tests.
        #[arg(skip)] #[serde(skip)]
        pub is_continued: bool [none],
    }
}

option_group! {
    /// The reports that a run or a replay writes. Paths are as the user specified them.
    #[command(next_help_heading = heading::REPORTS)]
    pub struct ReportOptions {
        /// Write results to this file as JSON, in V8's format.
        #[arg(long, visible_alias = "json-test-results", value_name = "FILE")]
        pub json_report: Option<PathBuf> [below_root],

        /// Write a JUnit XML report to this file.
        #[arg(long, visible_alias = "junitout", value_name = "FILE")]
        pub junit: Option<PathBuf> [below_root],

        /// Name of the test suite in the JUnit report [default: the project's directory name,
        /// falling back to v8tests].
        #[arg(long, value_name = "NAME")]
        pub junittestsuite: Option<String>,

        /// Write results to this file in TAP format while the tests run.
        #[arg(long, value_name = "FILE")]
        pub logfile: Option<PathBuf> [below_root],

        /// Number of slowest tests to list in --time and --json-report [default: 100].
        #[arg(long, value_name = "N")]
        pub slow_tests_cutoff: Option<usize>,

        /// Write Web Platform Tests results to this file in the JSON format used by wpt.fyi.
        #[arg(long, value_name = "FILE")]
        pub wptreport: Option<PathBuf> [command_line_only],

        /// Write a conformance report to this file. It counts passing tests by directory, feature
        /// and edition, or by module for Node.js. The extension selects the format: .html for a
        /// page, .svg for a badge, .json for JSON, and anything else for Markdown. Can be repeated.
        #[arg(long, value_name = "FILE", help_heading = heading::TEST262)]
        pub conformance: Vec<PathBuf> [command_line_only],

        /// The list in which to record the tests that did not pass (`--write-expectations`).
        #[arg(skip)] #[serde(skip)]
        pub write_expectations: Option<PathBuf> [none],
    }
}

impl ReportOptions {
    /// Returns the paths of the reports that list a run's results. This excludes conformance scores
    /// and expectations, which must not be discarded when a run starts.
    pub fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        [
            &self.json_report,
            &self.junit,
            &self.logfile,
            &self.wptreport,
        ]
        .into_iter()
        .flatten()
    }
}

option_group! {
    /// The outputs that depend on the event log or on the tree. Paths are as the user specified
    /// them.
    #[command(next_help_heading = heading::REPORTS)]
    pub struct LiveOptions {
        /// Write an HTML report to this file. It is self-contained and works offline.
        #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "list_format", "cat", "debugger"])]
        pub html: Option<PathBuf> [command_line_only],

        /// Show the changes since this recorded run or event log: in the HTML report, the job
        /// summary and --markdown, or else on standard output.
        #[arg(long, value_name = "RUN", conflicts_with_all = ["list", "list_format", "cat", "debugger"])]
        pub against: Option<PathBuf> [command_line_only],

        /// Write the comparison with --against to this file, as in the job summary.
        #[arg(long, value_name = "FILE", requires = "against")]
        pub markdown: Option<PathBuf> [command_line_only],

        /// Stream run events to this file, one JSON object per line. If FILE is '-', events go to
        /// standard output and all other output goes to standard error.
        #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "list_format", "cat", "debugger"])]
        pub events: Option<PathBuf> [command_line_only],

        /// Label for this run in the matrix that 'runner runs merge' produces [default: its
        /// platform and build].
        #[arg(long, value_name = "LABEL")]
        pub label: Option<String>,

        /// Save the source that the engine runs for each test to this directory, with the harness
        /// prepended.
        #[arg(long, value_name = "DIR", help_heading = heading::TEST262)]
        pub keep_compiled: Option<PathBuf> [command_line_only],
    }
}

impl OutputOptions {
    /// Whether the run prints its header, and warnings about the tree and the selection.
    pub fn prints_header(&self) -> bool {
        self.console
            .as_ref()
            .is_some_and(|console| !console.is_continued)
    }

    /// Returns the report files that the run writes, as the user specified them.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        let live = [&self.live.html, &self.live.markdown, &self.live.events];
        let live = live.into_iter().flatten();
        self.reports
            .paths()
            .chain(&self.reports.conformance)
            .chain(live)
    }

    /// Removes these paths from the [report files](Self::files).
    pub fn remove_files(&mut self, paths: &[PathBuf]) {
        let (reports, live) = (&mut self.reports, &mut self.live);
        reports.conformance.retain(|path| !paths.contains(path));
        for file in [
            &mut reports.json_report,
            &mut reports.junit,
            &mut reports.logfile,
            &mut reports.wptreport,
            &mut live.html,
            &mut live.markdown,
            &mut live.events,
        ] {
            file.take_if(|path| paths.contains(path));
        }
    }

    /// Whether the run prints each command.
    pub fn is_verbose(&self) -> bool {
        self.console.as_ref().is_some_and(|console| console.verbose)
    }
}
