//! The reports of a run that ends before its first test starts: by a signal while tests are listed, or by an error.
//! Otherwise, the files and the record of an earlier run would pass for those of this one.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use flotilla_actors::RunError;
use flotilla_messages::{
    CaseId, Cases, Counts, Entry, Event, EventKind, RunEnd, RunStats, StopReason, Summary,
    TestCase, Unrunnable,
};
use flotilla_os::ReadRoot;
use flotilla_report::record::{Encoder, LogWriter, RecordStore, RunFacts};
use flotilla_report::{
    Conformance, Console, Context, FailedFiles, ReportError, ReportFiles, Reported, Scorer,
    ShownOutput, Tap,
};
use flotilla_suites::Repeats;

use crate::runner::cli::Cli;
use crate::runner::cli::builds::Builds;
use crate::runner::cli::modes::Control;
use crate::runner::config;
use crate::runner::config::settings::{Progress, Settings};
use crate::runner::error::AppError;
use crate::runner::session::recording::{self, EventLogs, Recording};
use crate::runner::session::reporters;
use crate::runner::session::run::{self, LOST_REPORT};
use crate::runner::tree::{self, left_out};

/// What the reports need to know. The list of `--write-expectations` stays as it was: no test has said anything new.
#[derive(Clone)]
pub struct Unstarted {
    settings: Settings,
    control: Control,
    builds: Builds,
    conformance: Option<PathBuf>,
    root: ReadRoot,
    logs: EventLogs,
    begun: Instant,
}

impl Unstarted {
    /// Prepares for a run that begins now. Until [`Self::configure`], only the reports of the command line and the
    /// environment are known.
    pub fn new(cli: &Cli, logs: EventLogs) -> Self {
        let settings = config::without_files(cli.settings.clone());
        Self {
            // Without a tree, there is no place for a record.
            settings: Settings {
                no_record: true,
                ..settings
            },
            control: cli.control.clone(),
            builds: cli.builds.clone(),
            conformance: cli.test262.conformance.clone(),
            root: std::env::current_dir().unwrap_or_default().into(),
            logs,
            begun: Instant::now(),
        }
    }

    /// Takes the tree into account. Its links are not trusted yet: a file of settings may ask for the sandbox.
    pub fn enter(&mut self, root: &Path) {
        self.root = ReadRoot::confined(root, []).unwrap_or_else(|_| root.into());
    }

    /// Takes all settings into account.
    pub fn configure(&mut self, settings: &Settings, root: &ReadRoot) {
        self.settings = settings.clone();
        self.root = root.clone();
    }

    /// Where the event log goes.
    pub fn logs(&self) -> EventLogs {
        self.logs.clone()
    }

    /// Writes the reports and prints the summary. Returns the exit code. Must not be called in an actix `System`.
    pub fn interrupted(&self, reason: StopReason) -> u8 {
        let end = self.end(reason, None);
        if self.write(&end, Some(&self.logs)) {
            end.conclusion().exit_code
        } else {
            LOST_REPORT
        }
    }

    /// Writes the reports of a run that cannot begin for this reason, which is printed already.
    pub fn failed(&self, error: &AppError) {
        let cause = Some(error.to_string());
        match error {
            // A run that breaks off in order has written its own reports.
            AppError::Run(run::Error::Run(RunError::Broken(_))) => {}
            // The file was never meant to be replaced by such a report.
            AppError::NoConformance => Self {
                conformance: None,
                ..self.clone()
            }
            .could_not_start(error),
            // A run that got this far has ended its own log.
            AppError::Run(run::Error::Run(_)) => {
                self.write(&self.end(StopReason::Broken, cause), None);
            }
            _ => self.could_not_start(error),
        }
    }

    fn could_not_start(&self, error: &AppError) {
        let end = self.end(
            StopReason::CouldNotStart {
                exit_code: error.exit_code(),
            },
            Some(error.to_string()),
        );
        self.write(&end, self.may_write_events().then_some(&self.logs));
    }

    /// The error may have come before the run has checked that `--events` names no file of another kind.
    fn may_write_events(&self) -> bool {
        let suites = left_out::test_root(&self.root, &self.settings);
        self.control
            .events
            .as_ref()
            .is_none_or(|path| recording::check_events(path, &suites).is_ok())
    }

    fn end(&self, stopped: StopReason, cause: Option<String>) -> RunEnd {
        let summary = Summary {
            counts: Counts::default(),
            skipped: 0,
            not_run: 0,
            listing_complete: false,
            stopped: Some(stopped),
            elapsed: self.begun.elapsed(),
            flaky_fails: false,
            timeout_fails: false,
        };
        RunEnd {
            cause,
            ..RunEnd::new(summary)
        }
    }

    /// Returns where the run is recorded, if its build can be found.
    fn store(&self) -> Option<RecordStore> {
        if self.settings.no_history || self.settings.no_record {
            return None;
        }
        Some(RecordStore::beside(
            &tree::history_file(&self.builds, &self.settings, &self.root).ok()??,
        ))
    }

    /// Returns whether all reports were written.
    fn write(&self, end: &RunEnd, logs: Option<&EventLogs>) -> bool {
        let context = Context {
            root: self.root.clone(),
            builtin: Vec::new(),
            shows: ShownOutput::default(),
            reported: Reported::default(),
            failed_files: FailedFiles::default(),
            kept: None,
            again: Vec::new(),
            selection: String::new(),
            shard: (0, 1),
            framework: "",
        };
        let cases: Arc<dyn Cases> = Arc::new(NoCases);
        let mut files = ReportFiles::for_tree(&self.root);
        reporters::reserve_list(&self.settings, &mut files);
        let mut opened =
            reporters::of_files(&self.settings, &self.control, &context, &cases, &mut files);
        if let Some(path) = &self.conformance {
            let scorer = Scorer::new(Box::new(|_| None), Vec::new());
            let reporter =
                |file| Box::new(Conformance::new(Console::monochrome(), Some(file), scorer)) as _;
            opened.push(files.file(path).map(reporter));
        }
        // One file that cannot be written is no reason to leave the others as they are.
        let all_opened = opened.iter().all(Result::is_ok);
        let tell = |error: &ReportError| {
            if end.cause != Some(error.to_string()) {
                notice!("runner: {error}");
            }
        };
        let mut reporters =
            Vec::from_iter(opened.into_iter().flat_map(|one| one.inspect_err(tell)));
        reporters.extend(reporters::of_github(
            &self.settings,
            &self.control,
            &context,
            &files,
        ));
        if self.settings.progress == Some(Progress::Tap) {
            reporters.push(Box::new(Tap::new(Console::monochrome())));
        }
        if end.cause.is_none() {
            reporters.push(reporters::of_ending(
                &self.settings,
                Repeats::Once,
                cases,
                None,
            ));
        }
        let encoder = || Encoder {
            info: recording::invocation(&self.root),
            facts: Box::new(NoCases),
            secrets: recording::secrets(&self.settings),
        };
        // A misspelt name should not become the `last` run, unless it has replaced the reports of that one.
        let is_typo =
            end.conclusion().exit_code == 2 && files.is_empty() && self.control.events.is_none();
        let recording = logs.map_or_else(
            || Ok(Recording::default()),
            |logs| logs.start(self.store().filter(|_| !is_typo), &mut files, &encoder),
        );
        let recording = recording.inspect_err(tell);
        reporters.extend(
            recording
                .iter()
                .flat_map(|recording| &recording.writer)
                .map(LogWriter::reporter),
        );
        let kinds = [
            EventKind::RunStarted(Box::default()),
            EventKind::RunFinished(Box::new(end.clone())),
        ];
        for (kind, elapsed) in kinds.into_iter().zip([Duration::ZERO, end.summary.elapsed]) {
            let event = Event {
                at: SystemTime::now(),
                elapsed,
                stats: RunStats::default(),
                kind,
            };
            reporters
                .iter_mut()
                .for_each(|reporter| reporter.event(&event));
        }
        // Another signal ends the wait for the reader of a pipe.
        actix_rt::System::new().block_on(async {
            let all_written = files.finish(reporters::interrupted()).await;
            let Ok(mut recording) = recording else {
                return false;
            };
            recording.finish().await && all_written && all_opened
        })
    }
}

/// No tests.
struct NoCases;

impl RunFacts for NoCases {
    fn cases(&self) -> &dyn Cases {
        self
    }
}

impl Cases for NoCases {
    fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        Box::new(std::iter::empty())
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        Err(Box::new(Unrunnable::no_such_test(id)))
    }
}
