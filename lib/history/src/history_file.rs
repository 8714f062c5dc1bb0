//! Reads and writes the history of one build, on the history thread.

use std::time::{Duration, Instant};

use flotilla_os::unix_seconds;

use crate::configuration::BuildHistory;
use crate::database::{self, DatabaseError};
use crate::history_db::HistoryDb;
use crate::past_results::{LastResults, PastResults};
use crate::record::{NewVerdict, OrdinaryRun, UnrunTest};

/// The minimum delay before retrying a locked file.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The maximum number of verdicts buffered while the file is locked. Additional ones are dropped.
const MAX_WAITING: usize = 100_000;

/// Writes one build's results to its history, and copes with a file that is locked or damaged.
#[derive(Default)]
pub(crate) struct HistoryFile {
    build: BuildHistory,
    run: Option<OrdinaryRun>,
    /// Whether a write is needed. Even without verdicts, the file must record that the run
    /// happened.
    is_due: bool,
    db: Option<HistoryDb>,
    waiting: Vec<NewVerdict>,
    /// The tests that the run stopped before reaching.
    unrun: Vec<UnrunTest>,
    /// The IDs of the tests whose verdicts may be wrong.
    invalid: Vec<String>,
    /// The IDs of the tests with unexpected results, and of those that were accepted afterwards.
    unexpected: Vec<String>,
    accepted: Vec<String>,
    /// Number of verdicts that did not fit in `waiting`.
    lost_count: u64,
    /// When the file was last found locked.
    locked_at: Option<Instant>,
    /// Whether writing has been abandoned.
    given_up: bool,
    notices: Vec<String>,
}

impl HistoryFile {
    /// Creates the writer for a build. `run` is `None` for a rerun.
    pub fn new(build: BuildHistory, run: Option<OrdinaryRun>) -> Self {
        Self {
            build,
            run,
            ..Self::default()
        }
    }

    /// Writes the pending results, and returns the notices about problems.
    pub fn close(mut self) -> Vec<String> {
        if let Err(error) = self.write().and_then(|()| self.write_corrections()) {
            self.notices
                .push(format!("results are not saved in the history: {error}"));
        }
        self.prune();
        if self.lost_count > 0 {
            let lost = self.lost_count;
            self.notices.push(format!(
                "{lost} results were not saved in the history: its file was locked for too long"
            ));
        }
        self.notices
    }

    /// Marks the tests whose verdicts may be wrong.
    pub fn forget(&mut self, ids: &[String]) {
        self.invalid = ids
            .iter()
            .filter_map(|id| self.build.stored_id(id))
            .collect();
    }

    /// Marks the unexpected results so far as accepted.
    pub fn accept(&mut self) {
        self.accepted.append(&mut self.unexpected);
    }

    /// Reads the results of earlier runs. If that fails, the run continues as if there were none,
    /// and a damaged file is moved aside.
    pub fn read(&mut self, known: &PastResults) -> LastResults {
        match self.try_read(known) {
            Err(error) if error.needs_replacing() => {
                self.move_aside(&error);
                LastResults::default()
            }
            Err(error) => {
                // A locked file may become writable later, unlike a newer file or another
                // program's.
                self.given_up = !error.is_locked();
                self.locked_at = Some(Instant::now());
                self.notices
                    .push(format!("the history is not used: {error}"));
                LastResults::default()
            }
            Ok(results) => results,
        }
    }

    fn try_read(&mut self, known: &PastResults) -> Result<LastResults, DatabaseError> {
        self.db = HistoryDb::open(&self.build.path, &self.build.configurations)?;
        self.db.as_ref().map_or(Ok(LastResults::default()), |db| {
            db.last_results(&self.build, &|| !known.reading_stopped())
        })
    }

    /// Renames a damaged file; the next write creates a new one.
    fn move_aside(&mut self, error: &DatabaseError) {
        self.db = None;
        match database::move_aside(&self.build.path) {
            Ok(Some(aside)) => {
                let name = aside.file_name().unwrap_or_default().display();
                self.notices.push(format!(
                    "starting a new history: {error}; the old file is now {name}"
                ));
            }
            // Another runner has renamed it already.
            Ok(None) => {}
            Err(rename_error) => {
                self.given_up = true;
                self.notices.push(format!(
                    "the history is not used: {error}; cannot rename the file: {rename_error}"
                ));
            }
        }
    }

    /// Writes the verdicts in `batch` that belong to this build, or buffers them while the file is
    /// locked.
    pub fn record(&mut self, batch: &[NewVerdict]) {
        if self.given_up {
            return;
        }
        self.is_due = true;
        let batch = Vec::from_iter(batch.iter().filter_map(|verdict| {
            Some(NewVerdict {
                id: self.build.stored_id(&verdict.id)?,
                variation: self.build.stored_variation(&verdict.variation),
                failure: verdict.failure.clone(),
                ..*verdict
            })
        }));
        let unexpected = batch.iter().filter(|verdict| !verdict.result.as_expected);
        self.unexpected
            .extend(unexpected.map(|verdict| verdict.id.clone()));
        let room = MAX_WAITING.saturating_sub(self.waiting.len());
        self.lost_count += batch.len().saturating_sub(room) as u64;
        self.waiting.extend(batch.into_iter().take(room));
        // Back off instead of retrying on every batch, because detecting that the file is locked is
        // slow.
        if self
            .locked_at
            .is_some_and(|since| since.elapsed() < RETRY_DELAY)
        {
            return;
        }
        match self.write() {
            Ok(()) => self.locked_at = None,
            Err(error) if error.is_locked() => self.locked_at = Some(Instant::now()),
            Err(error) => {
                self.given_up = true;
                self.notices
                    .push(format!("results are not saved in the history: {error}"));
            }
        }
    }

    /// Writes the tests that did not run right away, while the run is still finishing its reports.
    pub fn record_unrun(&mut self, tests: &[UnrunTest]) {
        self.unrun.extend(tests.iter().filter_map(|test| {
            Some(UnrunTest {
                id: self.build.stored_id(&test.id)?,
                variation: self.build.stored_variation(&test.variation),
            })
        }));
        // After an error, the last write tries again and reports it.
        if self.waiting.is_empty() && self.write_corrections().is_ok() {
            self.unrun.clear();
        }
    }

    /// Writes the pending verdicts. If the file is damaged, moves it aside and retries once with a
    /// new file.
    fn write(&mut self) -> Result<(), DatabaseError> {
        if !self.is_due || self.given_up {
            return Ok(());
        }
        match self.try_write() {
            Err(error) if error.needs_replacing() => {
                self.move_aside(&error);
                if self.given_up {
                    Ok(())
                } else {
                    self.try_write()
                }
            }
            written => written,
        }
    }

    /// Records the tests that did not run, have no valid verdict, or were accepted. Called after
    /// all verdicts are written.
    fn write_corrections(&mut self) -> Result<(), DatabaseError> {
        if (self.unrun.is_empty() && self.invalid.is_empty() && self.accepted.is_empty())
            || self.given_up
        {
            return Ok(());
        }
        let db = get_or_open_db(&mut self.db, &self.build)?;
        db.accept(&self.accepted)?;
        db.forget(&self.invalid, unix_seconds())?;
        db.write_unrun(&self.unrun, unix_seconds())
    }

    fn try_write(&mut self) -> Result<(), DatabaseError> {
        let db = get_or_open_db(&mut self.db, &self.build)?;
        db.run.clone_from(&self.run);
        db.write(&self.waiting, unix_seconds())?;
        self.is_due = false;
        self.waiting.clear();
        Ok(())
    }

    /// Prunes old tests. Errors are only logged: pruning can wait for another run, and a persistent
    /// problem is reported on the next write.
    fn prune(&mut self) {
        if self.given_up || self.locked_at.is_some() {
            return;
        }
        if let Some(db) = &mut self.db
            && let Err(error) = db.prune(unix_seconds())
        {
            log::info!("old results were not removed from the history: {error}");
        }
    }
}

/// Returns the history, opening or creating it if it is not open yet.
fn get_or_open_db<'a>(
    db: &'a mut Option<HistoryDb>,
    build: &BuildHistory,
) -> Result<&'a mut HistoryDb, DatabaseError> {
    match db {
        Some(db) => Ok(db),
        None => Ok(db.insert(HistoryDb::open_or_create(
            &build.path,
            &build.configurations,
        )?)),
    }
}
