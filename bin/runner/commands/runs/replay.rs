//! `runner runs replay`: feeds the events of a log to the reporters.
//!
//! Only this command line selects reporters and output files. The log is untrusted, and is only
//! ever displayed.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use flotilla_history::PastResults;
use flotilla_messages::{EventKind, ExitCode, RunEnd, TestCaseProvider};
use flotilla_options::heading;
use flotilla_plan::PlanError;
use flotilla_plan::plan::stale_checkouts;
use flotilla_plan::request::WarningLog;
use flotilla_plan::request::{ConsoleOutput, LiveOptions, OutputOptions, ReportOptions};
use flotilla_plan::tree::omitted;
use flotilla_report::printable::on_one_line;
use flotilla_report::record::{EventLogReader, RecordError, RunRef};
use flotilla_report::terminal::ColorChoice;
use flotilla_report::{
    AnalysisReports, EarlierRun, ProgressStyle, ReportFiles, ReporterContext, RunAnalysis,
    ScoreAccumulator, ShowOutputOption, VerdictMatrix, run_title,
};
use flotilla_run::outputs::{
    ComparisonOutputs, PendingHtmlReport, ReporterSet, check_output_name, shown,
};
use flotilla_suites::RepeatSettings;
use flotilla_suites::expectations::KNOWN_FAILURES;
use flotilla_suites::expectations::update::HEADING;

use super::records::RecordedRuns;
use crate::runner::commands::error::CommandError;
use crate::runner::commands::output::print;
use crate::runner::resolve::github_step;

#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// A run number, `last`, `last~N`, or the path to an event log.
    #[arg(default_value_t)]
    run: RunRef,

    /// How to show progress [default: plain].
    #[arg(short, long, value_name = "STYLE", help_heading = heading::OUTPUT)]
    progress: Option<ProgressStyle>,
    /// Which tests' output to show. Output of passing tests is recorded only if the run showed it
    /// [default: failed].
    #[arg(long, value_name = "failed|all|passed|none", help_heading = heading::OUTPUT)]
    show_output: Option<ShowOutputOption>,
    /// Also show known failures, and rank their causes.
    #[arg(long, help_heading = heading::OUTPUT)]
    show_known: bool,
    /// Print only failures and the summary.
    #[arg(short, long, help_heading = heading::OUTPUT)]
    quiet: bool,
    /// When to color output [default: auto].
    #[arg(long, value_name = "auto|always|never", help_heading = heading::OUTPUT)]
    color: Option<ColorChoice>,
    /// Print the command of each test that has a result.
    #[arg(short, long, help_heading = heading::OUTPUT)]
    verbose: bool,
    /// Print the slowest tests at the end.
    #[arg(long, help_heading = heading::OUTPUT)]
    time: bool,

    #[command(flatten)]
    reports: ReportOptions,
    /// Write an HTML report to this file.
    #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
    html: Option<PathBuf>,
    /// Open the HTML report in a browser.
    #[arg(long, help_heading = heading::REPORTS)]
    open: bool,
    /// Show the changes since this run: in the HTML report, the job summary and --markdown, or else
    /// on standard output.
    ///
    /// Without it, the HTML report uses the previous run with the same command line or, failing
    /// that, the same configuration.
    #[arg(long, value_name = "RUN", help_heading = heading::REPORTS)]
    against: Option<RunRef>,
    /// Write both scores and the broken and fixed files to this file, as in the job summary.
    #[arg(long, value_name = "FILE", requires = "against", help_heading = heading::REPORTS)]
    markdown: Option<PathBuf>,
    /// Write the run's event log to this file. If FILE is '-', it is printed instead of the
    /// results.
    #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
    events: Option<PathBuf>,
    /// Record the run's results in a list of known failures [default FILE: the run's only plain list
    /// if runner created it, or known-failures.txt if it had none].
    #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
    write_expectations: Option<Option<PathBuf>>,
    /// Disable GitHub Actions annotations and the job summary.
    #[arg(long, help_heading = heading::REPORTS)]
    no_github: bool,
}

/// Replays a run, and returns its exit code.
pub fn replay(records: &RecordedRuns, args: &ReplayArgs) -> Result<ExitCode, CommandError> {
    args.output_files()
        .try_for_each(|file| check_output_name(file))?;
    let mut reader = records.open(&args.run)?;
    let against = args
        .against
        .as_ref()
        .map(|run| records.open(run))
        .transpose()?;
    // Some outputs read the log a second time. By then, `last` may refer to a newer run.
    let run = reader.number().map_or(args.run.clone(), RunRef::Number);
    // Show which run this is, since `last` may be older than the user thinks.
    if reader.number().is_some() {
        notice!("runner: replaying {}", run_title(&reader));
    }
    if args.verbose {
        preload_cases(records.open(&run)?, &reader)?;
    }
    let repeats = reader.repeats();
    let (shows, shown_failures) =
        shown(&args.console(), repeats, args.write_expectations.is_some());
    let mut context = ReporterContext {
        shows,
        shown_failures,
        ..ReporterContext::from_record(&reader)
    };
    // A log from another checkout, such as CI's, refers to the same files in this one.
    if let Some(here) = &records.environment.here {
        context.here = if context.root.exists() {
            Some(here.clone())
        } else {
            here.strip_prefix(records.root())
                .ok()
                .map(|below| context.root.join(below))
        };
    }
    // Only write per-cause test lists if a command could rerun them. A merged run of several
    // configurations has no such command.
    if !context.run.test_command.is_empty() {
        context.cause_lists_dir = records.environment.cause_lists_dir();
    }
    // A log may come from anyone, so it can only choose among the project's existing lists.
    let has_default_list = match &context.run.lists[..] {
        [] => true,
        [only] => is_generated_list(only, records),
        _ => false,
    };
    if args.write_expectations == Some(None) && !has_default_list {
        return Err(CommandError::ListNotNamed);
    }
    if args.write_expectations.is_some()
        && let Some(stale) = stale_checkouts(&reader.info().submodules, &records.request()).pop()
    {
        return Err(PlanError::from(stale).into());
    }
    let outputs = args.outputs(&context, records);
    let mut files = ReportFiles::for_tree(&records.root());
    let page = PendingHtmlReport::reserve(&outputs, records.environment, &mut files)?;
    let log_file = args
        .log_path()
        .map(|path| files.reserve_file(path))
        .transpose()?;
    let mut comparison = ComparisonOutputs::reserve(&outputs, &mut files)?;
    let reporters = reporters(&outputs, &context, &reader, repeats, files)?;
    let mut analysis = match against {
        Some(chosen) => Some(RunAnalysis::start(
            &reader,
            EarlierRun::Chosen(chosen.into()),
            page.is_some(),
        )?),
        None if page.is_some() => {
            // A log opened from a file has no previous runs, and needs no checkout.
            let store = reader.number().map(|_| records.store()).transpose()?;
            Some(RunAnalysis::start(
                &reader,
                EarlierRun::Previous(store.as_ref()),
                true,
            )?)
        }
        None => None,
    };

    let mut relay = reporters.relay();
    let mut last = None;
    let mut pass_on = |event| {
        relay.event(&event);
        if let Some(analysis) = &mut analysis {
            // The history has moved on since the run, so a replay takes no notes from it.
            analysis.note(&event, &|_| None);
        }
        last = Some(event);
    };
    for event in reader.by_ref() {
        pass_on(event?);
    }
    reader.check_ended()?;
    if let Some(end) = reader.synthesise_missing_end() {
        pass_on(end);
        notice!(
            "runner: {} was killed, or its log is truncated",
            reader.name()
        );
    }
    omitted::print_not_understood(reader.not_understood());

    if let Some(file) = log_file {
        file.write_private(&records.open(&run)?.into_log()?)?;
    } else if args.prints_log() {
        print(&String::from_utf8_lossy(&records.open(&run)?.into_log()?))?;
    }
    // A newer runner may have applied rules that this one lacks, so the recorded exit code is a
    // lower bound.
    let mut code = reader.brief().conclusion.exit_code;
    if let Some(EventKind::RunFinished(end)) = last.map(|event| event.kind) {
        if let Some(analysis) = analysis {
            let comparison = args.against.is_some().then_some(&mut comparison);
            write_analysis(analysis.finish(&reader), &end, page.as_ref(), comparison);
        }
        let recorded_omission_count = end.omissions.len();
        let finished = actix_rt::System::new().block_on(reporters.finish(*end));
        if finished.end.is_accepted && args.write_expectations.is_some() {
            code = finished.end.conclusion().exit_code;
        }
        for omission in &finished.end.omissions[recorded_omission_count..] {
            code = code.max(omission.exit_code);
        }
    }
    if let Some(page) = page {
        page.show();
    }
    if let Some(cause) = reader.cause() {
        notice!("runner: {}", on_one_line(cause));
    }
    Ok(code)
}

/// Writes the reports of a [`RunAnalysis`], or prints why they could not be created.
fn write_analysis(
    reports: Result<AnalysisReports, RecordError>,
    end: &RunEnd,
    page: Option<&PendingHtmlReport>,
    comparison: Option<&mut ComparisonOutputs>,
) {
    match reports {
        Ok(reports) => {
            if let Some((file, mut page)) = page.zip(reports.page) {
                file.write(&page.html(end));
            }
            if let Some((outputs, text)) = comparison.zip(reports.comparison) {
                outputs.write(&text);
            }
        }
        Err(error) => {
            page.inspect(|file| file.give_up(&error));
            comparison.inspect(|outputs| outputs.give_up(&error));
        }
    }
}

/// Whether a path from a log is that of a list in this project which `runner` has created.
fn is_generated_list(path: &str, records: &RecordedRuns) -> bool {
    let is_inside = Path::new(path).is_relative() && !path.contains("..");
    let text = records.root().text(path).unwrap_or_default();
    path == KNOWN_FAILURES || (is_inside && text.starts_with(HEADING))
}

/// Creates the reporters, in the same order as for a live run.
fn reporters<'a>(
    outputs: &'a OutputOptions,
    context: &'a ReporterContext,
    reader: &EventLogReader,
    repeats: RepeatSettings,
    files: ReportFiles,
) -> Result<ReporterSet<'a>, CommandError> {
    let cases: Arc<dyn TestCaseProvider> = reader.cases();
    let mut reporters = ReporterSet::new(outputs, context, cases, files, WarningLog::default());
    reporters.add_progress(repeats, PastResults::default(), Vec::new());
    let recorded = reader.cases();
    let labels = Box::new(move |test| recorded.labels(test));
    let matrix = VerdictMatrix::new(&reader.info().matrix);
    if matrix.is_some() {
        if outputs.reports.write_expectations.is_some() {
            return Err(CommandError::ListOfMatrix);
        }
        if !outputs.reports.conformance.is_empty() {
            return Err(CommandError::ScoreOfMatrix);
        }
    } else if let Some(scorer) = ScoreAccumulator::from_record(reader.info(), labels) {
        reporters.add_conformance(scorer);
    } else if !outputs.reports.conformance.is_empty() {
        return Err(PlanError::NoConformance.into());
    }
    // A merged log lists one build again for each other selection of variants.
    let builds = reader.header().builds;
    let has_several_builds = builds
        .iter()
        .skip(1)
        .any(|build| build.variants == builds[0].variants);
    if has_several_builds && outputs.reports.write_expectations.is_some() {
        return Err(PlanError::ListOfSeveralBuilds.into());
    }
    if let Some(matrix) = matrix {
        reporters.add_matrix(matrix);
    }
    let mut rerun = reader.info().rerun.clone();
    // The recorded command opens the HTML page of the store's latest run. Omit it when replaying a
    // log file, which is not in the store.
    if let Some(rerun) = &mut rerun
        && reader.number().is_none()
    {
        rerun.page = None;
    }
    reporters.add_summary(rerun);
    reporters.add_expectations(None);
    reporters.add_reports();
    if let Some(error) = reporters.errors.drain(..).next() {
        return Err(error.into());
    }
    Ok(reporters)
}

/// Pre-reads the log, because a command is printed when its test starts but is only logged when the
/// test finishes.
fn preload_cases(log: EventLogReader, reader: &EventLogReader) -> Result<(), RecordError> {
    for event in log {
        if let EventKind::Finished(report) | EventKind::Rerun(report) = event?.kind
            && let Some(case) = report.case
        {
            reader.cases().add_case(report.test, case);
        }
    }
    Ok(())
}

impl ReplayArgs {
    fn output_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.reports
            .paths()
            .chain(self.write_expectations.iter().flatten())
            .chain(&self.reports.conformance)
            .chain(&self.markdown)
            .chain(self.log_path())
    }

    /// Whether the event log goes to standard output, which nothing else may then use.
    fn prints_log(&self) -> bool {
        self.events
            .as_ref()
            .is_some_and(|path| matches!(path.to_str(), Some("-" | "/dev/stdout")))
    }

    fn log_path(&self) -> Option<&PathBuf> {
        if self.prints_log() {
            return None;
        }
        self.events.as_ref()
    }

    fn console(&self) -> ConsoleOutput {
        let default = if self.quiet {
            ProgressStyle::None
        } else {
            ProgressStyle::Plain
        };
        ConsoleOutput {
            progress: self.progress.or(Some(default)),
            show_output: self.show_output,
            show_known: self.show_known,
            quiet: self.quiet,
            color: self.color,
            time: self.time,
            verbose: self.verbose,
            ..ConsoleOutput::default()
        }
    }

    /// Returns the outputs of a run that would produce these reports.
    fn outputs(&self, context: &ReporterContext, records: &RecordedRuns) -> OutputOptions {
        let environment = records.environment;
        let last_list = records.root().join(
            context
                .run
                .lists
                .last()
                .map_or(KNOWN_FAILURES, String::as_str),
        );
        let here = environment.here.clone().unwrap_or_default();
        let last_list = last_list.trim_prefix(here).to_owned();
        OutputOptions {
            console: (!self.prints_log()).then(|| self.console()),
            reports: ReportOptions {
                write_expectations: self
                    .write_expectations
                    .clone()
                    .map(|list| list.unwrap_or(last_list)),
                ..self.reports.clone()
            },
            live: LiveOptions {
                html: self.html.clone(),
                markdown: self.markdown.clone(),
                ..LiveOptions::default()
            },
            opens_html: self.open,
            github: github_step(
                environment,
                self.no_github || self.prints_log(),
                self.progress,
                &context.root,
            ),
            ..OutputOptions::default()
        }
    }
}
