//! Who hears of the results of a run.

use std::path::PathBuf;

use flotilla_report::terminal::Color;
use flotilla_report::{GithubStep, ProgressStyle, ShowOutput};

/// Who hears of the results of a run. By default nobody does: the run prints nothing, and writes no file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outputs {
    /// What is printed; `None` for nothing, not even errors. The record has those.
    pub console: Option<ConsoleOutput>,
    /// The files of reports.
    pub files: ReportPaths,
    /// The number of slowest tests in `--time` and the JSON report.
    pub slow_tests_cutoff: Option<usize>,
    /// The name of the suite in the JUnit report.
    pub junittestsuite: Option<String>,
    /// The name of the run's configuration in a matrix.
    pub label: Option<String>,
    /// Whether the HTML report is opened in a browser.
    pub opens_html: bool,
    /// Whether expected files are updated from what their tests print.
    pub updates_expected: bool,
    /// The step of GitHub Actions that gets annotations and a summary.
    pub github: Option<GithubStep>,
    /// Whether the history gets the results.
    pub history: bool,
    /// Whether the run is recorded beside the history.
    pub record: bool,
    /// The number of a recorded run that this one replaces.
    pub replaced_record: Option<u64>,
    /// Whether [the record](crate::RunRecord::reports) gets the report of each test, with its output.
    pub keeps_reports: bool,
}

/// What a run prints.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConsoleOutput {
    /// The style of progress; `None` for the one that suits the terminal.
    pub progress: Option<ProgressStyle>,
    /// Whether only failures and the summary are printed; `None` if the tree's own runner would do that.
    pub quiet: Option<bool>,
    /// Whose output is shown.
    pub show_output: Option<ShowOutput>,
    /// When text is coloured.
    pub color: Color,
    /// Whether the keys and the settings of the terminal are left alone.
    pub no_input_handler: bool,
    /// Whether the place of each test is explained.
    pub explain: bool,
    /// Whether the slowest tests are named at the end.
    pub time: bool,
    /// Whether each command is printed.
    pub verbose: bool,
    /// Whether the output of tests is passed on as it arrives.
    pub no_capture: bool,
    /// Whether the header counts the tests by their expected outcomes.
    pub report: bool,
    /// Whether the header names the rules that match no test.
    pub warn_unused: bool,
    /// Whether an earlier run has printed the header and the warnings about these tests already.
    pub is_continued: bool,
}

/// The files of reports, as the user has named them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReportPaths {
    /// The results in V8's format.
    pub json_report: Option<PathBuf>,
    /// The results as JUnit XML.
    pub junit: Option<PathBuf>,
    /// The results as TAP.
    pub logfile: Option<PathBuf>,
    /// The page.
    pub html: Option<PathBuf>,
    /// The event log; `-` is standard output.
    pub events: Option<PathBuf>,
    /// The scores of test262 or of Node's tests.
    pub conformance: Vec<PathBuf>,
    /// The list of the tests that did not pass.
    pub write_expectations: Option<PathBuf>,
    /// Whether the user has not named that list, because it is the project's own.
    pub is_projects_list: bool,
    /// The directory for the files that are put together for tests.
    pub keep_compiled: Option<PathBuf>,
    /// The log with a line for each verdict.
    pub ci_test_completion: Option<PathBuf>,
    /// The outcomes of all attempts, in Chromium's format.
    pub flakiness_results: Option<PathBuf>,
    /// The results of the Web Platform Tests, in the format of wpt.fyi.
    pub wptreport: Option<PathBuf>,
    /// The log of the starts and ends of attempts.
    pub log_test_schedule: Option<PathBuf>,
    /// The log of the system's memory.
    pub log_system_memory: Option<PathBuf>,
}

impl Outputs {
    /// Whether the run prints its header, and warnings about the tree and the selection.
    pub fn introduces_tests(&self) -> bool {
        self.console
            .as_ref()
            .is_some_and(|console| !console.is_continued)
    }

    /// Whether the run prints each command.
    pub fn is_verbose(&self) -> bool {
        self.console.as_ref().is_some_and(|console| console.verbose)
    }
}
