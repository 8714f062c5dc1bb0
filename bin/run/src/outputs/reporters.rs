//! Creates the reporters of a run, of a replay, and of a run that could not begin.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_history::KnownResults;
use flotilla_messages::{Cases, EventKind, Reporter, RunEnd};
use flotilla_os::{PathExt, ReadRoot};
use flotilla_report::record::Encoder;
use flotilla_report::{
    CUTOFF, Commands, Completion, Conformance, Console, Context, Ending, Expectations, Explain,
    Flakiness, Github, Header, Json, Junit, Keep, KnownFailures, Matrix, MatrixReporter, OldList,
    ProgressStyle, Regenerate, ReportError, ReportFile, ReportFiles, Rerun, Schedule, Scorer,
    SystemMemory, Tap, Times, WithoutOutput, WptReport,
};
use flotilla_suites::expectations::may_be_plain_list;
use flotilla_suites::{Products, Repeats, proposed};

use super::console::{console_of_style, is_brief, style};
use super::finish::{Closing, Finished, finish};
use super::page::check_output_name;
use super::recording::Recording;
use super::relay::{Relay, Stage};
use crate::request::{Outputs, Request, Subject};

/// The reporters of a run. They see each event in the order in which they were added.
///
/// A report whose file cannot be written is left out, and [`Self::errors`] has the reason.
pub struct Reporters<'a> {
    outputs: &'a Outputs,
    /// What reporters need to show failures.
    context: &'a Context,
    cases: Arc<dyn Cases>,
    /// The files of the reports.
    pub files: ReportFiles,
    /// Why some reports were left out.
    pub errors: Vec<ReportError>,
    /// Whether `--write-expectations` names a list that this run has not read, and that the next one may not read either.
    pub writes_unread_list: bool,
    relay: Relay,
    recording: Recording,
}

impl<'a> Reporters<'a> {
    /// Begins an empty list of reporters for these tests.
    pub fn new(
        outputs: &'a Outputs,
        context: &'a Context,
        cases: Arc<dyn Cases>,
        files: ReportFiles,
    ) -> Self {
        Self {
            outputs,
            context,
            cases,
            files,
            errors: Vec::new(),
            writes_unread_list: false,
            relay: Relay::default(),
            recording: Recording::default(),
        }
    }

    /// Adds any reporter.
    pub fn add(&self, stage: Stage, reporter: impl Reporter + 'static) {
        self.relay.add(stage, Box::new(reporter));
    }

    /// Returns the reporter that passes events on to all others.
    pub fn relay(&self) -> Box<dyn Reporter> {
        Box::new(self.relay.clone())
    }

    /// Returns standard output, in colour if the request and the terminal allow it.
    fn console(&self) -> Console {
        match &self.outputs.console {
            Some(console) => Console::new(console.color.unwrap_or_default()),
            None => Console::monochrome(),
        }
    }

    /// Returns what was opened, or notes why it was not.
    fn opened<T>(&mut self, result: Result<T, ReportError>) -> Option<T> {
        result.map_err(|error| self.errors.push(error)).ok()
    }

    fn file(&mut self, path: Option<&PathBuf>) -> Option<ReportFile> {
        let file = self.files.file(path?);
        self.opened(file)
    }

    /// Adds the first lines, and the reporters that show the run while it goes on. `known` tells which failures are new.
    pub fn add_progress(&self, repeats: Repeats, known: KnownResults) {
        let Some(console) = &self.outputs.console else {
            return;
        };
        let context = self.context;
        let is_tap = console.progress == Some(ProgressStyle::Tap);
        // TAP begins with its version.
        if !console.is_continued && !is_tap {
            self.add(
                Stage::Live,
                Header::new(self.console(), console.quiet, is_brief(console)),
            );
        }
        if console.explain {
            self.add(
                Stage::Live,
                Explain::new(self.console(), Arc::clone(&self.cases)),
            );
        }
        if console.verbose {
            self.add(
                Stage::Live,
                Commands::new(self.console(), context.clone(), Arc::clone(&self.cases)),
            );
        }
        let mut style = style(console, context.clone(), known);
        if console.no_capture {
            style = Box::new(WithoutOutput(style));
        }
        // Of all styles, only TAP has the conclusion.
        self.relay
            .add(if is_tap { Stage::Console } else { Stage::Live }, style);
        if console.time {
            self.add(
                Stage::Live,
                Times::new(self.console(), context.clone(), self.cutoff()),
            );
        }
        if repeats.is_several() {
            self.add(
                Stage::Live,
                flotilla_report::Repeats::new(self.console(), repeats),
            );
        }
    }

    fn cutoff(&self) -> usize {
        self.outputs.reports.slow_tests_cutoff.unwrap_or(CUTOFF)
    }

    /// Adds the last lines. `rerun` tells how to run the failed tests again.
    pub fn add_summary(&self, rerun: Option<Rerun>) {
        if let Some(console) = &self.outputs.console {
            if self.context.shows.known {
                let known = KnownFailures::new(console_of_style(console), self.context.clone());
                self.add(Stage::Summary, known);
            }
            let ending = Ending::new(
                console_of_style(console),
                Arc::clone(&self.cases),
                self.context,
                is_brief(console),
                rerun,
            );
            self.add(Stage::Summary, ending);
        }
    }

    /// Adds the table of tests against configurations. It comes before the summary if it is added before that.
    pub fn add_matrix(&self, matrix: Matrix) {
        if let Some(console) = &self.outputs.console {
            let console = console_of_style(console);
            self.add(Stage::Summary, MatrixReporter { matrix, console });
        }
    }

    /// Adds the scores, which also go to the files of `--conformance`.
    pub fn add_conformance(&mut self, scorer: Scorer) {
        let paths = &self.outputs.reports.conformance;
        if paths.is_empty() && self.outputs.console.is_none() {
            return;
        }
        let files: Vec<ReportFile> = paths
            .iter()
            .filter_map(|path| self.file(Some(path)))
            .collect();
        // As in `discard_old`, but only now it is known that there will be scores.
        files.iter().for_each(ReportFile::discard_old);
        let console = self.outputs.console.as_ref();
        let has_tables = console.is_some_and(|console| !console.quiet);
        let scores = Conformance::new(
            has_tables.then(|| self.console()),
            files,
            scorer,
            Arc::clone(&self.cases),
            self.context,
        );
        self.add(Stage::Document, scores);
    }

    /// Adds the reports for programs, which every run has that asks for them, however it ends.
    pub fn add_reports(&mut self) {
        let Self {
            outputs, context, ..
        } = *self;
        let paths = &outputs.reports;
        if let Some(step) = &outputs.github {
            self.add(
                Stage::Log,
                Github::new(self.console(), context.clone(), step.clone(), &self.files),
            );
        }
        if let Some(file) = self.file(paths.json_report.as_ref()) {
            self.add(
                Stage::Document,
                Json::new(
                    file,
                    context.clone(),
                    Arc::clone(&self.cases),
                    self.cutoff(),
                ),
            );
        }
        if let Some(file) = self.file(paths.flakiness_results.as_ref()) {
            self.add(Stage::Document, Flakiness::new(file));
        }
        if let Some(file) = self.file(paths.wptreport.as_ref()) {
            self.add(Stage::Document, WptReport::new(file));
        }
        if let Some(path) = &paths.ci_test_completion {
            let log = self.files.log(path, true);
            if let Some(log) = self.opened(log) {
                self.add(Stage::Live, Completion::new(log));
            }
        }
        if let Some(path) = &paths.logfile {
            let log = self.files.log(path, false);
            if let Some(log) = self.opened(log) {
                self.add(Stage::Log, Tap::to_file(log));
            }
        }
        if let Some(file) = self.file(paths.junit.as_ref()) {
            let name = outputs
                .reports
                .junittestsuite
                .as_deref()
                .or(context.project.as_deref());
            let junit = Junit::new(
                file,
                name.unwrap_or("v8tests"),
                context.clone(),
                Arc::clone(&self.cases),
            );
            self.add(Stage::Document, junit);
        }
    }

    /// Adds the reporters that write the files of tests: those of `--keep-compiled` and of `--update`.
    pub(crate) fn add_test_files(&mut self, subject: &Subject) {
        let context = self.context;
        if let Some(dir) = &context.kept {
            let keep = Keep::new(self.console(), context.clone(), dir.clone());
            if let Some(keep) = self.opened(keep) {
                self.add(Stage::Live, keep);
            }
        }
        if self.outputs.updates_expected {
            // In the sandbox, only the checkout may be updated. The test root may have become a link to the cache.
            let test_root = if subject.sandbox {
                None
            } else {
                subject.suites.test_root.clone()
            };
            self.add(
                Stage::Update,
                Regenerate::new(self.console(), context.clone(), test_root, &self.files),
            );
        }
    }

    /// Adds the reporter of `--write-expectations`. With the `tree` that has read the list, it is updated; a replay has none.
    pub fn add_expectations(&mut self, tree: Option<(&Arc<Products>, &Subject)>) {
        if let Some(path) = &self.outputs.reports.write_expectations {
            let reporter = self.expectations(path, tree);
            if let Some(reporter) = self.opened(reporter) {
                self.add(Stage::Update, reporter);
            }
        }
    }

    fn expectations(
        &mut self,
        path: &Path,
        tree: Option<(&Arc<Products>, &Subject)>,
    ) -> Result<Expectations, ReportError> {
        if !may_be_plain_list(path) {
            return Err(ReportError::NoListName(path.to_owned()));
        }
        let index = match tree {
            Some((products, subject)) => known_list(path, subject, products)?,
            None => None,
        };
        self.writes_unread_list = index.is_none();
        let bytes = self.files.old_content(path)?;
        let is_projects_list = self.outputs.reports.is_projects_list;
        let old = match index {
            Some(_) => OldList::Updated(bytes),
            None if is_projects_list && !bytes.is_empty() => {
                return Err(ReportError::UnreadList(path.to_owned()));
            }
            None => OldList::replaced(&bytes, self.context),
        };
        // A list may lie among the tests, but a file of another kind there is one of them.
        let file = if old.is_list() {
            self.files.list(path)?
        } else {
            self.files.file(path)?
        };
        let Some((products, subject)) = tree else {
            return Ok(Expectations::new(
                file,
                old,
                Box::new(|_| BTreeMap::new()),
                Arc::clone(&self.cases),
            ));
        };
        let searched = Arc::clone(products);
        let find = Box::new(move |tests: &_| searched.listed_tests(index, tests));
        let mut expectations = Expectations::new(file, old, find, Arc::<Products>::clone(products));
        expectations.is_overridden =
            index.is_some_and(|index| index + 1 < subject.suites.expectations.len());
        expectations.takes_over = is_projects_list;
        Ok(expectations)
    }

    /// Adds the logs that V8's own runner has since 12.0: those named by options and, with `by_default`, the others as
    /// well, beside the JSON results.
    pub fn add_logs(&mut self, by_default: bool) {
        let added = self.try_add_logs(by_default);
        self.opened(added);
    }

    fn try_add_logs(&mut self, by_default: bool) -> Result<(), ReportError> {
        let paths = &self.outputs.reports;
        let mut schedule = paths.log_test_schedule.clone();
        let mut memory = self.outputs.live.log_system_memory.clone();
        if by_default && let Some(results) = &paths.json_report {
            schedule = schedule.or_else(|| log_beside(results, "test_schedule.log"));
            // V8 does not write this log if psutil is not installed.
            if SystemMemory::is_known() {
                memory = memory.or_else(|| log_beside(results, "memory_stats.log"));
            }
        }
        if let Some(path) = schedule {
            let log = self.files.log(&path, false)?;
            self.add(Stage::Live, Schedule::new(log));
        }
        if let Some(path) = memory {
            let started = SystemMemory::start(self.files.log(&path, false)?);
            self.add(
                Stage::Live,
                started.map_err(|source| ReportError::new(&path, source))?,
            );
        }
        Ok(())
    }

    /// Starts the event log. It must come after the reporters that write the files of failed tests, which it names.
    pub(crate) fn add_recording(
        &mut self,
        mut recording: Recording,
        encoder: impl FnOnce() -> Encoder,
    ) {
        if let Some(reporter) = recording.start(encoder, self.outputs.replaced_record, &self.files)
        {
            // The log itself keeps its last line back.
            self.relay.add(Stage::Live, reporter);
        }
        self.recording = recording;
    }

    /// Returns the end of a run that an error has broken off, and tells the live reporters. Files that people maintain stay
    /// as they are. If the actors could still end the run in order, it has their end.
    pub(crate) fn break_off(&self, cause: String) -> RunEnd {
        if let Some(EventKind::RunFinished(end)) = self.relay.end().map(|event| event.kind) {
            return *end;
        }
        self.relay.remove(Stage::Update);
        self.relay.remove(Stage::Summary);
        let (elapsed, stats) = self.relay.progress();
        let end = RunEnd::broken(stats, elapsed, cause);
        self.relay.end_with(end.clone());
        end
    }

    /// Writes all reports of a run with this end, and returns that with the reports that were lost. A signal ends the wait
    /// for the reader of a pipe. Must be called in an actix `System`.
    pub async fn finish(self, end: RunEnd) -> Finished {
        let last = self
            .relay
            .end()
            .unwrap_or_else(|| self.relay.end_with(end.clone()));
        finish(Closing {
            relay: self.relay,
            files: self.files,
            recording: self.recording,
            last,
            end,
            may_accept: !self.outputs.keeps_exit_code,
        })
        .await
    }
}

/// Returns the path of a log beside the JSON results, unless it must not be written there.
fn log_beside(results: &Path, name: &str) -> Option<PathBuf> {
    let log = results.with_file_name(name);
    // The user has not named this file, so a link in its place may have come with the tree.
    if log.is_symlink() {
        notice!(
            "runner: warning: {} is not written: it is a symbolic link",
            log.display()
        );
        return None;
    }
    // No log is written beside a special file such as /dev/stdout, or beside the only writable file of a directory.
    let is_special = results.metadata().is_ok_and(|meta| !meta.is_file());
    let is_writable = ReadRoot::default()
        .destination(&log)
        .check_writable()
        .is_ok();
    (!is_special && is_writable).then_some(log)
}

/// Returns the features that are only proposed, in the checkout of test262.
pub fn proposed_features(root: &ReadRoot, subject: &Subject) -> Vec<String> {
    // Without this file, all unknown features count as newer ones.
    let checkout = subject.suites.test262.clone().unwrap_or_default();
    let features = root.text(checkout.join("features.txt")).unwrap_or_default();
    proposed(&features)
}

/// Returns the files for the reports of a run, none of which may be one that the run reads.
pub fn report_files(request: &Request) -> ReportFiles {
    let subject = &request.subject;
    let mut inputs = subject.settings_files();
    inputs.extend(subject.engine());
    inputs.extend(
        request
            .selection
            .test_list
            .iter()
            .flat_map(std::path::absolute)
            .filter(|list| list.is_file()),
    );
    ReportFiles::for_tree(&request.root()).keeping(inputs)
}

/// Removes the results of an earlier run: if this one is killed, they would pass for its own. A file that cannot be used
/// stays, and the run says why when it opens its reports.
pub fn discard_old(request: &Request) {
    let paths = &request.outputs.reports;
    let mut files = report_files(request);
    reserve_list(&request.outputs, &mut files);
    let page = request
        .outputs
        .live
        .html
        .clone()
        .filter(|path| check_output_name(path).is_ok());
    let results = [
        &paths.json_report,
        &paths.flakiness_results,
        &paths.wptreport,
        &paths.logfile,
        &paths.junit,
        &page,
    ];
    for path in results.into_iter().flatten() {
        if path.is_file()
            && let Ok(file) = files.file(path)
        {
            file.discard_old();
        }
    }
}

/// Keeps reports away from the list of `--write-expectations`, which people maintain.
pub fn reserve_list(outputs: &Outputs, files: &mut ReportFiles) {
    if let Some(list) = &outputs.reports.write_expectations
        && list.is_file()
    {
        // A list that cannot be written is in no danger.
        let _ = files.file(list);
    }
}

/// Returns which of `--expectations` is also the file of `--write-expectations`, if one is.
///
/// # Errors
/// [`ReportError`] if it is no plain list.
fn known_list(
    path: &Path,
    subject: &Subject,
    products: &Products,
) -> Result<Option<usize>, ReportError> {
    let Ok(written) = path.real_path() else {
        return Ok(None);
    };
    for (index, given) in subject.suites.expectations.iter().enumerate() {
        if subject
            .root
            .join(given)
            .real_path()
            .is_ok_and(|given| given == written)
        {
            if !products.is_plain_list(index) {
                return Err(ReportError::OtherForm(path.to_owned()));
            }
            return Ok(Some(index));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::ReportOptions;
    use flotilla_report::record::RecordedCases;

    /// Returns the number of logs that a run with these JSON results writes.
    fn logs(results: &Path, by_default: bool) -> usize {
        let outputs = Outputs {
            reports: ReportOptions {
                json_report: Some(results.to_owned()),
                ..ReportOptions::default()
            },
            ..Outputs::default()
        };
        let context = Context::new("".into());
        let mut reporters = Reporters::new(
            &outputs,
            &context,
            Arc::new(RecordedCases::default()),
            ReportFiles::for_tree(&"".into()),
        );
        reporters.add_logs(by_default);
        assert!(reporters.errors.is_empty());
        reporters.files.paths().count()
    }

    #[test]
    fn logs_stand_beside_the_results_where_the_tree_has_them() {
        let dir = tempfile::tempdir().unwrap();
        let results = dir.path().join("r.json");
        assert_eq!(logs(&results, false), 0);
        let all = 1 + usize::from(SystemMemory::is_known());
        assert_eq!(logs(&results, true), all);
        assert!(dir.path().join("test_schedule.log").is_file());
        assert_eq!(dir.path().join("memory_stats.log").is_file(), all == 2);
        assert_eq!(logs(Path::new("/dev/null"), true), 0, "not in /dev");
    }
}
