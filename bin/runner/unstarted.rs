//! The reports of a run that ends before its first test starts: by a signal while tests are listed, or because something
//! cannot be read. Otherwise, the files and the record of an earlier run would pass for those of this one.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::{
    CaseId, Cases, Counts, Entry, Event, EventKind, RunEnd, RunStats, StopReason, Summary, TestCase,
    Unrunnable,
};
use flotilla_suites::Repeats;

use crate::record::{Encoder, LogWriter, RecordStore, RunFacts};
use crate::report::{Context, FailedFiles, ReportFiles, Reported, ShownOutput};
use crate::runner::builds::Builds;
use crate::runner::control::Control;
use crate::runner::error::AppError;
use crate::runner::opening;
use crate::runner::recording::{self, EventLogs, Recording};
use crate::runner::reporters;
use crate::runner::run::{self, LOST_REPORT};
use crate::runner::settings::Settings;

/// What the reports need to know. The list of `--write-expectations` stays as it was: no test has said anything new.
#[derive(Clone)]
pub struct Unstarted {
    settings: Settings,
    control: Control,
    builds: Builds,
    root: PathBuf,
    logs: EventLogs,
    begun: Instant,
}

impl Unstarted {
    /// Prepares for a run of this tree that begins now.
    pub fn new(
        settings: &Settings,
        control: &Control,
        builds: &Builds,
        root: &Path,
        logs: EventLogs,
    ) -> Self {
        Self {
            settings: settings.clone(),
            control: control.clone(),
            builds: builds.clone(),
            root: root.to_owned(),
            logs,
            begun: Instant::now(),
        }
    }

    /// Writes the reports and prints the summary. Returns the exit code. Must not be called in an actix `System`.
    pub fn interrupted(&self, reason: StopReason) -> u8 {
        let end = self.end(reason, None);
        if self.write(&end, true, Some(&self.logs)) { end.summary.exit_code() } else { LOST_REPORT }
    }

    /// Writes the reports of a run that cannot begin for this reason, which is not printed.
    pub fn failed(&self, error: &AppError) {
        // A run that got this far has ended its own log.
        let logs = Some(&self.logs).filter(|_| !matches!(error, AppError::Run(run::Error::Run(_))));
        self.write(&self.end(StopReason::Broken, Some(error.to_string())), false, logs);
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
        RunEnd { cause, ..RunEnd::of(summary) }
    }

    /// Returns where the run is recorded, if its build can be found.
    fn store(&self) -> Option<RecordStore> {
        if self.settings.no_history || self.settings.no_record {
            return None;
        }
        Some(RecordStore::beside(&opening::history_file(&self.builds, &self.settings, &self.root).ok()??))
    }

    /// Returns whether all reports were written.
    fn write(&self, end: &RunEnd, shown: bool, logs: Option<&EventLogs>) -> bool {
        let context = Context {
            root: self.root.clone(),
            builtin: Vec::new(),
            shows: ShownOutput::default(),
            reported: Reported::default(),
            failed_files: FailedFiles::default(),
            kept: None,
            again: Vec::new(),
            shard: (0, 1),
            framework: "",
        };
        let cases: Arc<dyn Cases> = Arc::new(NoCases);
        let mut files = ReportFiles::default();
        let mut reporters =
            match reporters::of_files(&self.settings, &self.control, &context, &cases, &mut files) {
                Ok(reporters) => reporters,
                Err(error) => {
                    notice!("runner: {error}");
                    return false;
                }
            };
        reporters.extend(reporters::of_github(&self.settings, &self.control, &context, &files));
        if shown {
            reporters.push(reporters::of_ending(&self.settings, Repeats::Once, cases, None));
        }
        let encoder = || Encoder {
            info: recording::invocation(&self.root),
            facts: Box::new(NoCases),
            secrets: recording::secrets(&self.settings),
        };
        let recording = logs
            .map_or_else(|| Ok(Recording::default()), |logs| logs.start(self.store(), &mut files, &encoder));
        let recording = recording.inspect_err(|error| notice!("runner: {error}"));
        reporters.extend(recording.iter().flat_map(|recording| &recording.writer).map(LogWriter::reporter));
        let kinds = [EventKind::RunStarted(Box::default()), EventKind::RunFinished(Box::new(end.clone()))];
        for (kind, elapsed) in kinds.into_iter().zip([Duration::ZERO, end.summary.elapsed]) {
            let event = Event { at: SystemTime::now(), elapsed, stats: RunStats::default(), kind };
            reporters.iter_mut().for_each(|reporter| reporter.event(&event));
        }
        // Another signal ends the wait for the reader of a pipe.
        actix_rt::System::new().block_on(async {
            let all_written = files.finish(reporters::interrupted()).await;
            let Ok(mut recording) = recording else { return false };
            recording.finish().await && all_written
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
