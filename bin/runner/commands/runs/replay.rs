//! `runner runs replay`: gives the events of a log to the reporters of a run.
//!
//! Only this command line chooses reporters and files. The log may be anybody's, and is only shown.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clap::Args;
use flotilla_messages::{Cases, Event, EventKind, ExitCode, Reporter, Rounds};
use flotilla_report::printable::on_one_line;
use flotilla_report::record::{RecordError, RunReader, RunRef, RunState};
use flotilla_report::terminal::Color;
use flotilla_report::{Context, Expectations, OldList, ReportFiles, Scorer};
use flotilla_suites::Repeats;

use super::{RecordPlace, check_output, delivered, title};
use crate::runner::cli::heading;
use crate::runner::cli::modes::{Control, Special};
use crate::runner::commands::CommandError;
use crate::runner::config::settings::{Progress, Settings, ShowOutput};
use crate::runner::error::AppError;
use crate::runner::session::reporters::{self, Reporters};
use crate::runner::tree::left_out;

/// The time between two looks at the log of a run that goes on.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

options! {
    #[derive(Debug, Args)]
    pub struct ReplayArgs {
        /// The run: its number, last, last~N, an exported run, or an event log.
        [path] #[arg(default_value_t)]
        run: RunRef,
        /// If the run is in progress, follow it until it finishes.
        [harmless] #[arg(short, long)]
        follow: bool,

        /// How to show progress [default: plain; with --follow, bar on a terminal].
        [harmless] #[arg(short, long, value_name = "STYLE", help_heading = heading::OUTPUT)]
        progress: Option<Progress>,
        /// Which tests' output to show. Output of passing tests is recorded only if the run showed it [default: failed].
        [harmless] #[arg(long, value_name = "failed|all|passed|none", help_heading = heading::OUTPUT)]
        show_output: Option<ShowOutput>,
        /// When to colour output [default: auto].
        [harmless] #[arg(long, value_name = "auto|always|never", help_heading = heading::OUTPUT)]
        color: Option<Color>,
        /// Print the command of each test that has a result.
        [harmless] #[arg(short, long, conflicts_with = "follow", help_heading = heading::OUTPUT)]
        verbose: bool,
        /// Print where each test ran, and why.
        [harmless] #[arg(long, help_heading = heading::OUTPUT)]
        explain: bool,
        /// Print the slowest tests at the end.
        [harmless] #[arg(long, help_heading = heading::OUTPUT)]
        time: bool,

        /// Number of slowest tests in --time and --json-report [default: 100].
        [harmless] #[arg(long, value_name = "N", help_heading = heading::REPORTS)]
        slow_tests_cutoff: Option<usize>,
        /// Write results to this file as JSON, in V8's format.
        [path] #[arg(long, visible_alias = "json-test-results", value_name = "FILE", help_heading = heading::REPORTS)]
        json_report: Option<PathBuf>,
        /// Write a JUnit XML report to this file.
        [path] #[arg(long, visible_alias = "junitout", value_name = "FILE", help_heading = heading::REPORTS)]
        junit: Option<PathBuf>,
        /// Write results to this file as TAP.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        logfile: Option<PathBuf>,
        /// Name of the test suite in the JUnit report [default: that of your project's directory, else v8tests].
        [harmless] #[arg(long, value_name = "NAME", help_heading = heading::REPORTS)]
        junittestsuite: Option<String>,
        /// Write a new list of the tests that did not pass to this file, for --expectations.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        write_expectations: Option<PathBuf>,
        /// Write the scores to this file: .md, .json, .html or .svg. Can be repeated.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        conformance: Vec<PathBuf>,
        /// Append a line for each verdict to this file.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        ci_test_completion: Option<PathBuf>,
        /// Write the outcome of every attempt to this file, as JSON in Chromium's format 3.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        flakiness_results: Option<PathBuf>,
        /// Write the start and end time of every attempt to this file.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        log_test_schedule: Option<PathBuf>,
        /// On GitHub Actions, print no annotations and write no job summary.
        [harmless] #[arg(long, help_heading = heading::REPORTS)]
        no_github: bool,
    }
}

/// Replays a run, and returns its exit code.
pub fn replay(place: &RecordPlace, args: &ReplayArgs) -> Result<ExitCode, CommandError> {
    args.files().try_for_each(|file| check_output(file))?;
    let mut reader = loop {
        match place.open(&args.run) {
            // The first line of the log is not written yet.
            Err(CommandError::Record(RecordError::Running(_))) if args.follow => {
                std::thread::sleep(POLL_INTERVAL);
            }
            reader => break reader?,
        }
    };
    // `last` may be older than the user thinks.
    if reader.number().is_some() {
        notice!("runner: replaying {}", title(&reader));
    }
    if args.verbose {
        read_cases(place, &args.run, &reader)?;
    }
    let mut files = ReportFiles::default();
    let mut reporters = args.reporters(&reader, &mut files)?;
    loop {
        while let Some(event) = reader.next() {
            reporters.event(&event?, &reader);
        }
        if !args.follow || reader.state() != RunState::Running {
            break;
        }
        let status = reader.status(SystemTime::now());
        for one in reporters.first.iter_mut().filter(|one| one.wants_ticks()) {
            one.tick(&status);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    reader.check_ended()?;
    if let Some(cause) = reader.cause() {
        notice!("runner: {}", on_one_line(cause));
    }
    if let Some(end) = reader.missing_end() {
        reporters.event(&end, &reader);
        notice!(
            "runner: {} was killed, or its log is truncated",
            reader.name()
        );
    }
    Ok(delivered(&files, reader.brief().conclusion.exit_code))
}

/// Reads the log in advance: a command is printed at a test's start, and the log has it at its end.
fn read_cases(place: &RecordPlace, run: &RunRef, reader: &RunReader) -> Result<(), CommandError> {
    for event in place.open(&reader.number().map_or_else(|| run.clone(), RunRef::Number))? {
        if let EventKind::Finished(report) | EventKind::Rerun(report) = event?.kind
            && let Some(case) = report.case
        {
            reader.cases().add_case(report.test, case);
        }
    }
    Ok(())
}

/// The reporters of a replay, in the order of those of a run: before and after the lines about what was left out.
struct ReplayReporters {
    first: Vec<Box<dyn Reporter>>,
    last: Vec<Box<dyn Reporter>>,
}

impl ReplayReporters {
    fn event(&mut self, event: &Event, reader: &RunReader) {
        for reporter in &mut self.first {
            reporter.event(event);
        }
        if let EventKind::RunFinished(_) = event.kind {
            left_out::not_understood(reader.not_understood());
        }
        for reporter in &mut self.last {
            reporter.event(event);
        }
    }
}

impl ReplayArgs {
    fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [
            &self.json_report,
            &self.junit,
            &self.logfile,
            &self.write_expectations,
            &self.ci_test_completion,
            &self.flakiness_results,
            &self.log_test_schedule,
        ]
        .into_iter()
        .flatten()
        .chain(&self.conformance)
    }

    /// Returns the options of a run that would give these reports.
    fn as_options_of_run(&self) -> (Settings, Control) {
        let settings = Settings {
            progress: self.progress.or((!self.follow).then_some(Progress::Plain)),
            show_output: self.show_output,
            color: self.color,
            explain: self.explain,
            time: self.time,
            slow_tests_cutoff: self.slow_tests_cutoff,
            json_report: self.json_report.clone(),
            junit: self.junit.clone(),
            logfile: self.logfile.clone(),
            junittestsuite: self.junittestsuite.clone(),
            no_github: self.no_github,
            ..Settings::default()
        };
        let control = Control {
            ci_test_completion: self.ci_test_completion.clone(),
            flakiness_results: self.flakiness_results.clone(),
            log_test_schedule: self.log_test_schedule.clone(),
            ..Control::default()
        };
        (settings, control)
    }

    fn reporters(
        &self,
        reader: &RunReader,
        files: &mut ReportFiles,
    ) -> Result<ReplayReporters, CommandError> {
        let (settings, control) = &self.as_options_of_run();

        let repeats = repeats(reader.header().rounds);
        let (shows, reported) = reporters::shown(settings, repeats);
        let context = &Context {
            shows,
            reported,
            ..Context::from_record(reader)
        };
        let cases: Arc<dyn Cases> = reader.cases();

        let mut all = Reporters {
            settings,
            control,
            context,
            cases: Arc::clone(&cases),
            files,
            list: Vec::new(),
        };
        all.add_header();
        all.add_progress(&Special::default(), self.verbose);
        all.add_repeats(repeats);
        let recorded = reader.cases();
        let labels = Box::new(move |test| recorded.labels(test));
        if let Some(scorer) = Scorer::from_record(reader.info(), labels) {
            all.add_conformance(scorer, &self.conformance)?;
        } else if !self.conformance.is_empty() {
            return Err(AppError::NoConformance.into());
        }
        let first = std::mem::take(&mut all.list);

        all.add_github();
        all.add_ending(repeats, reader.info().rerun.clone().map(Into::into));
        if let Some(error) = all.add_files().into_iter().next() {
            return Err(error.into());
        }
        if let Some(path) = &self.write_expectations {
            if !flotilla_suites::expectations::may_be_plain_list(path) {
                return Err(AppError::NoListName(path.clone()).into());
            }
            let old = OldList::replaced(path, context);
            // A replay has no tree in which tests could be found.
            let find = Box::new(|_: &_| BTreeMap::new());
            let file = all.list_file(path, &old)?;
            all.add(Expectations::new(file, old, find, cases));
        }
        all.add_logs(false)?;
        Ok(ReplayReporters {
            first,
            last: all.list,
        })
    }
}

fn repeats(rounds: Option<Rounds>) -> Repeats {
    match rounds.map(|rounds| (rounds.count.and_then(NonZeroU32::new), rounds.seeds)) {
        None => Repeats::Once,
        Some((Some(count), false)) => Repeats::Same(count),
        Some((Some(count), true)) => Repeats::Seeds(count),
        Some((None, false)) => Repeats::EndlessSame,
        Some((None, true)) => Repeats::Endless,
    }
}
