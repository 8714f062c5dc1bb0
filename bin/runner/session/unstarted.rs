//! A run that ends before its first test starts: by a signal while tests are listed, or by an error.
//!
//! Such a run writes its reports all the same. Otherwise, the files and the record of an earlier run would pass for its own.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use flotilla_actors::RunError;
use flotilla_messages::{
    CaseId, Cases, Counts, Entry, Event, EventKind, ExitCode, RunEnd, RunStats, StopReason,
    Summary, TestCase, Unrunnable,
};
use flotilla_os::ReadRoot;
use flotilla_report::record::{Encoder, LogWriter, RecordStore, RunFacts};
use flotilla_report::{Console, Context, ReportError, Scorer, Tap};
use flotilla_suites::Repeats;

use crate::runner::cli::Cli;
use crate::runner::cli::builds::Builds;
use crate::runner::cli::modes::Control;
use crate::runner::config;
use crate::runner::config::settings::{Progress, Settings};
use crate::runner::error::AppError;
use crate::runner::session::recording::{self, EventLogs, Recording};
use crate::runner::session::reporters::{self, Reporters};
use crate::runner::tree::{self, left_out};

/// What the reports need to know. The list of `--write-expectations` stays as it was: no test has said anything new.
#[derive(Clone)]
pub struct Unstarted {
    settings: Settings,
    control: Control,
    builds: Builds,
    conformance: Vec<PathBuf>,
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
    pub fn interrupted(&self, reason: StopReason) -> ExitCode {
        let end = self.end(reason, None);
        if self.write(&end, Some(&self.logs)) {
            end.conclusion().exit_code
        } else {
            ExitCode::Broken
        }
    }

    /// Writes the reports of a run that cannot begin for this reason, which is printed already.
    pub fn failed(&self, error: &AppError) {
        let cause = Some(error.to_string());
        match error {
            // A run that breaks off in order has written its own reports.
            AppError::Run(RunError::Broken(_)) => {}
            // The file was never meant to be replaced by such a report.
            AppError::NoConformance => Self {
                conformance: Vec::new(),
                ..self.clone()
            }
            .could_not_start(error),
            // A run that got this far has ended its own log.
            AppError::Run(_) => {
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
        let history = tree::history_file(&self.builds, &self.settings, &self.root);
        let history = history
            .inspect_err(|error| log::debug!("the run is not recorded: {error}"))
            .ok()??;
        Some(RecordStore::beside(&history))
    }

    /// Returns whether all reports were written.
    fn write(&self, end: &RunEnd, logs: Option<&EventLogs>) -> bool {
        let context = Context {
            root: self.root.clone(),
            shard: (0, 1),
            ..Context::default()
        };

        let mut files = reporters::report_files(&self.root, &self.settings);
        reporters::reserve_list(&self.settings, &mut files);
        let mut all = Reporters {
            settings: &self.settings,
            control: &self.control,
            context: &context,
            cases: Arc::new(NoCases),
            files: &mut files,
            list: Vec::new(),
        };
        // One file that cannot be written is no reason to leave the others as they are.
        let mut errors = all.add_files();
        if !self.conformance.is_empty() {
            let scorer = Scorer::new(Box::new(|_| None), Vec::new());
            errors.extend(all.add_conformance(scorer, &self.conformance).err());
        }
        let all_opened = errors.is_empty();
        let tell = |error: &ReportError| {
            // The error that ended the run is printed already.
            if end.cause != Some(error.to_string()) {
                notice!("runner: {error}");
            }
        };
        errors.iter().for_each(tell);
        all.add_github();
        if self.settings.progress == Some(Progress::Tap) {
            all.add(Tap::new(Console::monochrome()));
        }
        if end.cause.is_none() {
            all.add_ending(Repeats::Once, None);
        }
        let mut reporters = all.list;

        let encoder = || Encoder {
            info: recording::invocation(&self.root),
            facts: Box::new(NoCases),
            secrets: recording::secrets(&self.settings),
        };
        // A misspelt name should not become the `last` run, unless it has replaced the reports of that one.
        let is_typo = end.conclusion().exit_code == ExitCode::Usage
            && files.is_empty()
            && self.control.events.is_none()
            && self.control.html.is_none();
        let store = || if is_typo { None } else { self.store() };
        let recording = match logs {
            Some(logs) => logs.start(store(), &mut files, &encoder),
            None => Ok(Recording::default()),
        };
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
            for reporter in reporters.iter_mut() {
                reporter.event(&event);
            }
        }
        // Another signal ends the wait for the reader of a pipe.
        actix_rt::System::new().block_on(async {
            let all_written = files.finish(reporters::interrupted()).await;
            let Ok(mut recording) = recording else {
                return false;
            };
            recording.finish(&files).await && all_written && all_opened
        })
    }
}

/// No tests.
pub struct NoCases;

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
