//! Creates the reporters for a run, a replay, or a run that could not start.

use std::path::PathBuf;
use std::sync::Arc;

use flotilla_history::PastResults;
use flotilla_messages::{EventKind, Reporter, RunEnd, TestCaseProvider};
use flotilla_os::ReadRoot;
use flotilla_plan::request::{OutputOptions, RunRequest, TestTarget, WarningLog};
use flotilla_report::record::EventEncoder;
use flotilla_report::{
    CommandEchoReporter, CompiledFileSaver, ConformanceReporter, Console,
    DEFAULT_SLOW_TESTS_CUTOFF, ExpectationListWriter, ExpectedOutputUpdater, FooterReporter,
    GithubReporter, HeaderReporter, JsonReporter, JunitReporter, KnownFailureReporter,
    MatrixReporter, OutputStrippingReporter, ProgressStyle, ReportError, ReportFile, ReportFiles,
    ReporterContext, RerunCommand, ScoreAccumulator, SlowestTestsReporter, TapReporter,
    UnmatchedLineFinder, UpdateCommands, VerdictMatrix, WptReporter,
};
use flotilla_suites::{RepeatSettings, proposed};

use super::console::{console_of_style, is_brief, style};
use super::finish::{ClosingOutputs, FinishedOutputs, finish};
use super::page::check_output_name;
use super::recording::EventRecording;
use super::relay::{EventRelay, FinalEventStage};

/// A run's reporters, which receive each event in the order in which they were added.
///
/// A report whose file cannot be written is skipped, and the reason is added to [`Self::errors`].
pub struct ReporterSet<'a> {
    outputs: &'a OutputOptions,
    /// What reporters need to show failures.
    context: &'a ReporterContext,
    cases: Arc<dyn TestCaseProvider>,
    /// The report files.
    pub files: ReportFiles,
    /// Why some reports were skipped.
    pub errors: Vec<ReportError>,
    /// Whether the `--write-expectations` list was not read by this run, and so may not be read by
    /// the next one either.
    pub writes_unread_list: bool,
    relay: EventRelay,
    warnings: WarningLog,
    recording: EventRecording,
}

impl<'a> ReporterSet<'a> {
    /// Creates an empty list of reporters for these tests.
    pub fn new(
        outputs: &'a OutputOptions,
        context: &'a ReporterContext,
        cases: Arc<dyn TestCaseProvider>,
        files: ReportFiles,
        warnings: WarningLog,
    ) -> Self {
        Self {
            outputs,
            context,
            cases,
            files,
            errors: Vec::new(),
            writes_unread_list: false,
            relay: EventRelay::new(warnings.clone()),
            warnings,
            recording: EventRecording::default(),
        }
    }

    /// Adds an arbitrary reporter.
    pub fn add(&self, stage: FinalEventStage, reporter: impl Reporter + 'static) {
        self.relay.add(stage, Box::new(reporter));
    }

    /// Returns the reporter that forwards events to all the others.
    pub fn relay(&self) -> Box<dyn Reporter> {
        Box::new(self.relay.clone())
    }

    /// Returns standard output, in color if the request and the terminal allow it.
    fn console(&self) -> Console {
        match &self.outputs.console {
            Some(console) => Console::new(console.color.unwrap_or_default()),
            None => Console::monochrome(),
        }
    }

    /// Returns the opened value, or records the error.
    fn ok_or_note_error<T>(&mut self, result: Result<T, ReportError>) -> Option<T> {
        result.map_err(|error| self.errors.push(error)).ok()
    }

    fn file(&mut self, path: Option<&PathBuf>) -> Option<ReportFile> {
        let file = self.files.reserve_file(path?);
        self.ok_or_note_error(file)
    }

    /// Adds the header and the live progress reporters. `known` is used to determine which failures
    /// are new. The header names the `configured_tests`.
    pub fn add_progress(
        &self,
        repeats: RepeatSettings,
        known: PastResults,
        configured_tests: Vec<String>,
    ) {
        let Some(console) = &self.outputs.console else {
            return;
        };
        let context = self.context;
        let is_tap = console.progress == Some(ProgressStyle::Tap);
        // TAP output must start with its version line.
        if !console.is_continued && !is_tap {
            let mut header = HeaderReporter::new(self.console(), console.quiet, is_brief(console));
            header.configured_tests = configured_tests;
            self.add(FinalEventStage::Live, header);
        }
        if console.verbose {
            self.add(
                FinalEventStage::Live,
                CommandEchoReporter::new(self.console(), context.clone(), Arc::clone(&self.cases)),
            );
        }
        let mut style = style(console, context.clone(), known);
        if console.no_capture {
            style = Box::new(OutputStrippingReporter(style));
        }
        // TAP is the only style that includes the conclusion, so it must receive the final event
        // late.
        self.relay.add(
            if is_tap {
                FinalEventStage::Console
            } else {
                FinalEventStage::Live
            },
            style,
        );
        // This follows the style, so that a progress bar has made room.
        self.add(FinalEventStage::Live, self.warnings.clone());
        if console.time {
            self.add(
                FinalEventStage::Live,
                SlowestTestsReporter::new(
                    self.console(),
                    context.clone(),
                    self.slow_tests_cutoff(),
                ),
            );
        }
        if repeats.is_several() {
            self.add(
                FinalEventStage::Live,
                flotilla_report::RepeatSummaryReporter::new(self.console(), repeats),
            );
        }
    }

    fn slow_tests_cutoff(&self) -> usize {
        self.outputs
            .reports
            .slow_tests_cutoff
            .unwrap_or(DEFAULT_SLOW_TESTS_CUTOFF)
    }

    /// Adds the final summary. `rerun` is the command that reruns the failed tests.
    pub fn add_summary(&self, rerun: Option<RerunCommand>) {
        if let Some(console) = &self.outputs.console {
            if self.context.shows.known {
                let known =
                    KnownFailureReporter::new(console_of_style(console), self.context.clone());
                self.add(FinalEventStage::Summary, known);
            }
            let ending = FooterReporter::new(
                console_of_style(console),
                Arc::clone(&self.cases),
                self.context,
                is_brief(console),
                rerun,
            );
            self.add(FinalEventStage::Summary, ending);
        }
    }

    /// Adds the table of tests by configuration. Call this before adding the summary to print the
    /// table above it.
    pub fn add_matrix(&self, matrix: VerdictMatrix) {
        if let Some(console) = &self.outputs.console {
            let console = console_of_style(console);
            self.add(FinalEventStage::Summary, MatrixReporter { matrix, console });
        }
    }

    /// Adds the conformance scores, which are also written to the `--conformance` files.
    pub fn add_conformance(&mut self, scorer: ScoreAccumulator) {
        let paths = &self.outputs.reports.conformance;
        if paths.is_empty() && self.outputs.console.is_none() {
            return;
        }
        let files: Vec<ReportFile> = paths
            .iter()
            .filter_map(|path| self.file(Some(path)))
            .collect();
        // Like `discard_old`, but deferred until we know that there will be scores.
        files.iter().for_each(ReportFile::discard_old);
        let console = self.outputs.console.as_ref();
        let has_tables = console.is_some_and(|console| !console.quiet);
        let scores = ConformanceReporter::new(
            has_tables.then(|| self.console()),
            files,
            scorer,
            Arc::clone(&self.cases),
            self.context,
        );
        self.add(FinalEventStage::Document, scores);
    }

    /// Adds the requested machine-readable reports. These are written however the run ends.
    pub fn add_reports(&mut self) {
        let Self {
            outputs, context, ..
        } = *self;
        let paths = &outputs.reports;
        if let Some(step) = &outputs.github {
            self.add(
                FinalEventStage::Log,
                GithubReporter::new(self.console(), context.clone(), step.clone()),
            );
        }
        if let Some(file) = self.file(paths.json_report.as_ref()) {
            self.add(
                FinalEventStage::Document,
                JsonReporter::new(
                    file,
                    context.clone(),
                    Arc::clone(&self.cases),
                    self.slow_tests_cutoff(),
                ),
            );
        }
        if let Some(file) = self.file(paths.wptreport.as_ref()) {
            self.add(
                FinalEventStage::Document,
                WptReporter::new(file, self.context),
            );
        }
        if let Some(path) = &paths.logfile {
            let log = self.files.open_log(path);
            if let Some(log) = self.ok_or_note_error(log) {
                self.add(FinalEventStage::Log, TapReporter::to_file(log));
            }
        }
        if let Some(file) = self.file(paths.junit.as_ref()) {
            let name = outputs
                .reports
                .junittestsuite
                .as_deref()
                .or(context.run.project.as_deref());
            let junit = JunitReporter::new(
                file,
                name.unwrap_or("v8tests"),
                context.clone(),
                Arc::clone(&self.cases),
            );
            self.add(FinalEventStage::Document, junit);
        }
    }

    /// Adds the reporters that write per-test files, for `--keep-compiled` and `--update`.
    pub(crate) fn add_test_files(&mut self, test_target: &TestTarget, commands: UpdateCommands) {
        let context = self.context;
        if let Some(dir) = context.compiled_dir() {
            let keep = CompiledFileSaver::new(self.console(), context.clone(), dir);
            if let Some(keep) = self.ok_or_note_error(keep) {
                self.add(FinalEventStage::Live, keep);
            }
        }
        if self.outputs.updates_expected {
            let test_root = test_target.suites.test_root.clone();
            let mut update =
                ExpectedOutputUpdater::new(self.console(), context.clone(), test_root, &self.files);
            update.commands = Some(commands);
            self.add(FinalEventStage::Update, update);
        }
    }

    /// Adds the reporter for `--write-expectations`. A replay cannot find unmatched lines.
    pub fn add_expectations(&mut self, find_unmatched: Option<UnmatchedLineFinder>) {
        if let Some(path) = &self.outputs.reports.write_expectations {
            let reporter =
                ExpectationListWriter::new(path, &mut self.files, self.context, find_unmatched);
            if let Some(reporter) = self.ok_or_note_error(reporter) {
                self.writes_unread_list = !reporter.is_read;
                self.add(FinalEventStage::Update, reporter);
            }
        }
    }

    /// Starts the event log. Must be added after the reporters that write the files of failed
    /// tests, because the log refers to those files.
    pub(crate) fn add_recording(
        &mut self,
        mut recording: EventRecording,
        encoder: impl FnOnce() -> EventEncoder,
    ) {
        if let Some(reporter) = recording.start(encoder, self.outputs.replaced_record, &self.files)
        {
            self.relay.add(FinalEventStage::Record, reporter);
        }
        self.recording = recording;
    }

    /// Aborts the run after an error: notifies the live reporters and returns the [`RunEnd`].
    /// Hand-maintained files are left unchanged. If the actors still managed to finish the run,
    /// returns the `RunEnd` that they reported.
    pub(crate) fn abort(&self, cause: String) -> RunEnd {
        if let Some(EventKind::RunFinished(end)) = self.relay.end().map(|event| event.kind) {
            return *end;
        }
        self.relay.remove(FinalEventStage::History);
        self.relay.remove(FinalEventStage::Update);
        self.relay.remove(FinalEventStage::Summary);
        let (elapsed, stats) = self.relay.progress();
        let end = RunEnd::broken(stats, elapsed, cause);
        self.relay.end_with(end.clone());
        end
    }

    /// Writes all reports for a run that finished with `end`, and adds any reports that could not
    /// be written to its omissions. A signal cancels the wait for a pipe's reader. Must be called
    /// inside an actix `System`.
    pub async fn finish(self, end: RunEnd) -> FinishedOutputs {
        let last = self
            .relay
            .end()
            .unwrap_or_else(|| self.relay.end_with(end.clone()));
        finish(ClosingOutputs {
            relay: self.relay,
            files: self.files,
            recording: self.recording,
            last,
            end,
            may_accept: !self.outputs.fails_despite_update,
        })
        .await
    }
}

/// Returns the features that the test262 checkout lists as proposals.
pub fn proposed_features(root: &ReadRoot, test_target: &TestTarget) -> Vec<String> {
    // Without this file, all unknown features are treated as newer features.
    let checkout = test_target.suites.test262.clone().unwrap_or_default();
    let features = root.text(checkout.join("features.txt")).unwrap_or_default();
    proposed(&features)
}

/// Returns the set of report files for a run, which rejects any file that the run reads.
pub fn report_files(request: &RunRequest) -> ReportFiles {
    let test_target = &request.test_target;
    let mut inputs = test_target.settings_files();
    inputs.extend(test_target.engine());
    inputs.extend(
        request
            .selection
            .test_list
            .iter()
            .chain(&request.outputs.live.against)
            .flat_map(std::path::absolute)
            .filter(|list| list.is_file()),
    );
    ReportFiles::for_tree(&request.root()).protecting(inputs)
}

/// Deletes the reports of an earlier run, which would be mistaken for this run's if it were killed.
/// An unusable file is left in place; the error is reported when the run opens its reports.
pub fn discard_old(request: &RunRequest) {
    let mut files = report_files(request);
    reserve_list(&request.outputs, &mut files);
    let live = &request.outputs.live;
    let analyses = live.html.iter().chain(&live.markdown);
    let analyses = analyses.filter(|path| check_output_name(path).is_ok());
    for path in request.outputs.reports.paths().chain(analyses) {
        if path.is_file()
            && let Ok(file) = files.reserve_file(path)
        {
            file.discard_old();
        }
    }
}

/// Prevents reports from overwriting the hand-maintained `--write-expectations` list.
pub fn reserve_list(outputs: &OutputOptions, files: &mut ReportFiles) {
    if let Some(list) = &outputs.reports.write_expectations
        && list.is_file()
    {
        // A list that is not writable cannot be overwritten anyway.
        let _ = files.reserve_file(list);
    }
}
