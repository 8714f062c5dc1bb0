//! The history file of a build: the outcomes and durations of each test, by configuration.

use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::{Outcome, Verdict, history_key};
use rusqlite::{Connection, OptionalExtension, Row, TransactionBehavior, params};

use super::database::{self, DatabaseError, Schema};
use super::digests::EngineFiles;
use super::mean::Mean;
use super::record::{NewVerdict, Record, UnrunTest};

pub(super) const SCHEMA: Schema = Schema {
    // "FLhi"
    application: 0x464c_6869,
    version: 4,
    upgrades: &[
        "
        ALTER TABLE results ADD COLUMN changed_from TEXT;   -- what it came to before the last change
        ALTER TABLE results ADD COLUMN flaky INTEGER NOT NULL DEFAULT 0;        -- runs in which it failed and then passed
        ALTER TABLE results ADD COLUMN last_flaky INTEGER NOT NULL DEFAULT 0;   -- as last_change
        ALTER TABLE results ADD COLUMN flaky_last INTEGER NOT NULL DEFAULT 0;   -- whether in the last run
        ALTER TABLE results ADD COLUMN build INTEGER NOT NULL DEFAULT 0;        -- tells builds of the engine apart
        ALTER TABLE results ADD COLUMN unexplained INTEGER NOT NULL DEFAULT 0;  -- changes on one and the same build
        CREATE TABLE upkeep (pruned INTEGER NOT NULL) STRICT;                   -- when, as last_run
        INSERT INTO upkeep VALUES (0);
        ",
        // Until now, changes of the test itself were counted as unexplained.
        "
        ALTER TABLE results ADD COLUMN content INTEGER NOT NULL DEFAULT 0;      -- digest of the test's content
        UPDATE results SET unexplained = 0;
        ALTER TABLE tests ADD COLUMN variation TEXT;                            -- the part of the printed name in brackets
        CREATE TABLE engines (
            stamp INTEGER PRIMARY KEY,     -- of the files' paths, sizes and times
            digest INTEGER NOT NULL        -- of their content, as results.build
        ) STRICT;
        ",
        "
        CREATE TABLE unrun (               -- tests that a run ended too early for, and that have not run since
            configuration INTEGER NOT NULL,
            test INTEGER NOT NULL,
            since INTEGER NOT NULL,        -- as results.last_run
            PRIMARY KEY (configuration, test)
        ) STRICT, WITHOUT ROWID;
        ",
    ],
    create: "
        CREATE TABLE configurations (
            id INTEGER PRIMARY KEY,
            name TEXT NOT NULL UNIQUE  -- architecture, mode, engine, and options that change what tests do
        ) STRICT;
        CREATE TABLE tests (
            key INTEGER PRIMARY KEY,   -- FNV-1a of the id
            id TEXT NOT NULL           -- the test's stable identity: suite, name, variant
        ) STRICT;
        CREATE TABLE results (
            configuration INTEGER NOT NULL,
            test INTEGER NOT NULL,
            millis REAL NOT NULL,          -- running mean of its durations
            samples INTEGER NOT NULL,      -- number of durations in the mean, at most 100
            outcome TEXT NOT NULL,         -- of the last run: PASS, FAIL, CRASH, TIMEOUT
            as_expected INTEGER NOT NULL,
            previous_outcome TEXT,         -- of the run before
            previous_as_expected INTEGER,
            runs INTEGER NOT NULL,
            unexpected INTEGER NOT NULL,   -- of these runs
            changes INTEGER NOT NULL,      -- runs whose outcome differs from the one before
            last_run INTEGER NOT NULL,     -- seconds since 1970
            last_change INTEGER NOT NULL,  -- likewise; 0: never
            PRIMARY KEY (configuration, test)
        ) STRICT, WITHOUT ROWID;
    ",
};

/// The columns of a [`Record`], in the order in which [`record`] reads them. Version 1 has these, but not
/// [`MORE_COLUMNS`]. Version 2 lacks the last of those.
pub(super) const COLUMNS: &str = "millis, samples, outcome, as_expected, previous_outcome, previous_as_expected, runs, \
                                  unexpected, changes, last_run, last_change";
pub(super) const MORE_COLUMNS: &str =
    "changed_from, flaky, last_flaky, flaky_last, build, unexplained, content";
const WRITE: &str = "INSERT OR REPLACE INTO results VALUES \
                     (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?19, ?20)";
/// Adds a configuration unless it is there, and returns its id.
const CONFIGURATION: &str = "INSERT INTO configurations (name) VALUES (?1) ON CONFLICT DO UPDATE SET name = name RETURNING id";
/// The number of days to keep results after the test's last run: older ones say little about the current test. Only days
/// with runs count, so a clock that jumps ahead costs one day.
const RETENTION_DAYS: i64 = 90;
/// The minimum time in seconds between two searches for old results: a day.
const UPKEEP: u64 = 24 * 60 * 60;

fn read() -> String {
    format!("SELECT {COLUMNS}, {MORE_COLUMNS} FROM results WHERE configuration = ?1 AND test = ?2")
}

/// An open history of one configuration.
#[derive(Debug)]
pub struct HistoryDb {
    path: PathBuf,
    connection: Connection,
    configuration: String,
    /// The configuration's id in the file, once it has one.
    number: Option<i64>,
    /// Identifies the engine's files by their content; 0 if unknown.
    build: u64,
}

impl HistoryDb {
    /// Opens the history in this file. If the file does not exist, creates it if `create` is set, else returns `None`.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be used.
    pub fn open(
        path: &Path,
        configuration: &str,
        create: bool,
    ) -> Result<Option<Self>, DatabaseError> {
        let Some(connection) = database::open(path, &SCHEMA, create)? else {
            return Ok(None);
        };
        let number = "SELECT id FROM configurations WHERE name = ?1";
        let number = connection
            .query_row(number, [configuration], |row| row.get(0))
            .optional()
            .map_err(|source| DatabaseError::of(path, source))?;
        let path = path.to_owned();
        let configuration = configuration.to_owned();
        Ok(Some(Self {
            path,
            connection,
            configuration,
            number,
            build: 0,
        }))
    }

    /// Sets the engine of new results. Its files are read unless their times prove that they are known.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file of the history cannot be used.
    pub fn set_engine(&mut self, engine: &EngineFiles) -> Result<(), DatabaseError> {
        let stamp = engine.lasting_stamp().map(u64::cast_signed);
        let digest = || {
            let known = self.connection.query_row(
                "SELECT digest FROM engines WHERE stamp = ?1",
                [stamp],
                |row| row.get::<_, i64>(0),
            );
            if let Some(digest) = known.optional()? {
                return Ok(digest.cast_unsigned());
            }
            let digest = if engine.0.is_empty() {
                Ok(0)
            } else {
                engine.digest()
            };
            let digest = digest.unwrap_or_else(|error| {
                log::info!("cannot tell builds of the engine apart: {error}");
                0
            });
            if let Some(stamp) = stamp.filter(|_| digest != 0) {
                let values = [stamp, digest.cast_signed()];
                self.connection
                    .execute("INSERT OR REPLACE INTO engines VALUES (?1, ?2)", values)?;
            }
            Ok(digest)
        };
        self.build = digest().map_err(|source| DatabaseError::of(&self.path, source))?;
        Ok(())
    }

    /// Moves what was written from the -wal file into the file itself, so that a copy of that has everything. Waits for
    /// the disk, but not for other processes: the last of them does it.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be written.
    pub fn checkpoint(self) -> Result<(), DatabaseError> {
        if self.connection.total_changes() == 0 {
            return Ok(());
        }
        let checkpoint = |()| {
            self.connection
                .query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))
        };
        let done = self
            .connection
            .busy_timeout(Duration::ZERO)
            .and_then(checkpoint);
        done.map_err(|source| DatabaseError::of(&self.path, source))
    }

    /// Renames a damaged history, unless another process has already replaced it. Returns the new path.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be renamed. It stays, and cannot be used.
    pub fn set_aside(path: &Path) -> Result<Option<PathBuf>, DatabaseError> {
        database::set_aside(path, &SCHEMA)
    }

    /// Returns the mean duration in milliseconds of each test that has one, by history key, in no particular order.
    /// Returns what has been read so far once `go_on` returns false: a history of half a million tests takes a while.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn means(&self, go_on: &dyn Fn() -> bool) -> Result<Vec<(u64, f32)>, DatabaseError> {
        let Some(number) = self.number else {
            return Ok(Vec::new());
        };
        let read = || {
            let sql = "SELECT test, millis, samples FROM results WHERE configuration = ?1";
            let mut statement = self.connection.prepare(sql)?;
            let mut rows = statement.query([number])?;
            let mut means = Vec::new();
            while let Some(row) = rows.next()? {
                let key: i64 = row.get(0)?;
                if let Some(millis) = Mean::of(row.get(1)?, row.get(2)?).millis() {
                    means.push((key.cast_unsigned(), millis));
                }
                if means.len().is_multiple_of(1024) && !go_on() {
                    break;
                }
            }
            Ok(means)
        };
        read().map_err(|source| DatabaseError::of(&self.path, source))
    }

    /// Returns the record of the test with this stable identity.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn record(&self, id: &str) -> Result<Option<Record>, DatabaseError> {
        let Some(number) = self.number else {
            return Ok(None);
        };
        let key = history_key(id).cast_signed();
        let found = self
            .connection
            .query_row(&read(), [number, key], record)
            .optional();
        found.map_err(|source| DatabaseError::of(&self.path, source))
    }

    /// Records these verdicts at the time `now`, in seconds since 1970: all of them, or none after an error. Builds on
    /// what other processes have written meanwhile.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be written.
    pub fn write(&mut self, noted: &[NewVerdict], now: u64) -> Result<(), DatabaseError> {
        let Self {
            path,
            connection,
            configuration,
            number,
            build,
        } = self;
        // Sorted by key, so that neighbours in the file are written together. Verdicts on one test keep their order.
        let mut ordered: Vec<(i64, &NewVerdict)> = noted
            .iter()
            .map(|noted| (history_key(&noted.id).cast_signed(), noted))
            .collect();
        ordered.sort_by_key(|(key, _)| *key);
        let mut write = || {
            let transaction =
                connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            // Done each time: another run may have deleted the configuration if all its tests were old.
            let configuration: i64 =
                transaction.query_row(CONFIGURATION, [&*configuration], |row| row.get(0))?;
            {
                let mut runs = transaction
                    .prepare("DELETE FROM unrun WHERE configuration = ?1 AND test = ?2")?;
                let any_unrun = "SELECT EXISTS (SELECT 1 FROM unrun WHERE configuration = ?1)";
                let any_unrun: bool =
                    transaction.query_row(any_unrun, [configuration], |row| row.get(0))?;
                let mut read = transaction.prepare(&read())?;
                let mut write = transaction.prepare(WRITE)?;
                let mut name = transaction.prepare(
                    "INSERT INTO tests (key, id, variation) VALUES (?1, ?2, ?3)
                     ON CONFLICT DO UPDATE SET variation = excluded.variation",
                )?;
                for &(key, noted) in &ordered {
                    let before = read.query_row([configuration, key], record).optional()?;
                    // Results without a content are of before version 3, which had no variations either.
                    if before.is_none_or(|before| before.content == 0) {
                        name.execute(params![key, noted.id, noted.variation])?;
                    }
                    if any_unrun {
                        runs.execute([configuration, key])?;
                    }
                    let after = Record::after(before, noted, now, *build);
                    write.execute(params![
                        configuration,
                        key,
                        after.mean.millis().unwrap_or_default(),
                        after.mean.samples(),
                        after.last.outcome.as_str(),
                        after.last.as_expected,
                        after.previous.map(|previous| previous.outcome.as_str()),
                        after.previous.map(|previous| previous.as_expected),
                        after.runs,
                        after.unexpected,
                        after.changes,
                        after.last_run.cast_signed(),
                        after.last_change.cast_signed(),
                        after.changed_from.map(Outcome::as_str),
                        after.flaky,
                        after.last_flaky.cast_signed(),
                        after.flaky_last,
                        after.build.cast_signed(),
                        after.unexplained,
                        after.content.cast_signed(),
                    ])?;
                }
            }
            transaction.commit()?;
            *number = Some(configuration);
            Ok(())
        };
        write().map_err(|source| DatabaseError::of(path, source))
    }

    /// Records that a run ended too early for these tests at the time `now`, in seconds since 1970: all of them, or none
    /// after an error.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be written.
    pub fn write_unrun(&mut self, tests: &[UnrunTest], now: u64) -> Result<(), DatabaseError> {
        let Self {
            path,
            connection,
            configuration,
            number,
            ..
        } = self;
        let mut write = || {
            let transaction =
                connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            let configuration: i64 =
                transaction.query_row(CONFIGURATION, [&*configuration], |row| row.get(0))?;
            {
                let mut name = transaction.prepare(
                    "INSERT INTO tests (key, id, variation) VALUES (?1, ?2, ?3) ON CONFLICT DO NOTHING",
                )?;
                let mut write =
                    transaction.prepare("INSERT OR REPLACE INTO unrun VALUES (?1, ?2, ?3)")?;
                for test in tests {
                    let key = history_key(&test.id).cast_signed();
                    name.execute(params![key, test.id, test.variation])?;
                    write.execute([configuration, key, now.cast_signed()])?;
                }
            }
            transaction.commit()?;
            *number = Some(configuration);
            Ok(())
        };
        write().map_err(|source| DatabaseError::of(path, source))
    }

    /// Deletes tests that have not run on the last ninety days with runs, in all configurations; at most once a day. `now` is in seconds
    /// since 1970. Returns whether it searched for them.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be written.
    pub fn prune(&mut self, now: u64) -> Result<bool, DatabaseError> {
        let Self {
            path, connection, ..
        } = self;
        let mut prune = || {
            let due: i64 = now.saturating_sub(UPKEEP).cast_signed();
            let pruned: i64 = connection.query_row(
                "SELECT pruned FROM upkeep ORDER BY rowid DESC LIMIT 1",
                [],
                |row| row.get(0),
            )?;
            // A clock that was ahead for a while must not postpone this for ever.
            if pruned > due && pruned <= now.cast_signed() {
                return Ok(false);
            }
            let transaction =
                connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            // The table has a row for each of the last days with runs.
            transaction.execute("INSERT INTO upkeep VALUES (?1)", [now.cast_signed()])?;
            let days_gone = transaction.execute(
                "DELETE FROM upkeep WHERE rowid < last_insert_rowid() - ?1",
                [RETENTION_DAYS],
            )?;
            let oldest: i64 = match days_gone {
                0 => 0,
                _ => {
                    transaction.query_row("SELECT min(pruned) FROM upkeep", [], |row| row.get(0))?
                }
            };
            let gone = transaction.execute("DELETE FROM results WHERE last_run < ?1", [oldest])?
                + transaction.execute("DELETE FROM unrun WHERE since < ?1", [oldest])?;
            if gone > 0 {
                transaction.execute(
                    "DELETE FROM tests
                     WHERE key NOT IN (SELECT test FROM results) AND key NOT IN (SELECT test FROM unrun)",
                    [],
                )?;
                transaction.execute(
                    "DELETE FROM engines WHERE digest NOT IN (SELECT build FROM results)",
                    [],
                )?;
                transaction.execute(
                    "DELETE FROM configurations
                     WHERE id NOT IN (SELECT configuration FROM results)
                       AND id NOT IN (SELECT configuration FROM unrun)",
                    [],
                )?;
                log::info!("removed {gone} results of tests that have not run for 90 days");
            }
            transaction.commit()?;
            Ok(true)
        };
        prune().map_err(|source| DatabaseError::of(path, source))
    }

    /// Makes SQLite refuse to let the file grow; for tests.
    #[cfg(any(test, feature = "for-tests"))]
    pub fn fill_disk(&self) {
        self.connection
            .pragma_update(None, "max_page_count", 1)
            .unwrap();
    }
}

/// Reads a record from a row that begins with [`COLUMNS`] and [`MORE_COLUMNS`].
pub(super) fn record(row: &Row<'_>) -> rusqlite::Result<Record> {
    let time = |at| {
        row.get::<_, i64>(at)
            .map(|time| u64::try_from(time).unwrap_or_default())
    };
    let previous: Option<String> = row.get(4)?;
    let expected: Option<bool> = row.get(5)?;
    let previous = match (previous, expected) {
        (Some(text), Some(as_expected)) => Some(Verdict {
            outcome: outcome(4, &text)?,
            as_expected,
        }),
        _ => None,
    };
    Ok(Record {
        mean: Mean::of(row.get(0)?, row.get(1)?),
        last: Verdict {
            outcome: outcome(2, &row.get::<_, String>(2)?)?,
            as_expected: row.get(3)?,
        },
        previous,
        runs: row.get(6)?,
        unexpected: row.get(7)?,
        changes: row.get(8)?,
        last_run: time(9)?,
        last_change: time(10)?,
        changed_from: row
            .get::<_, Option<String>>(11)?
            .map(|text| outcome(11, &text))
            .transpose()?,
        flaky: row.get(12)?,
        last_flaky: time(13)?,
        flaky_last: row.get(14)?,
        build: row.get::<_, i64>(15)?.cast_unsigned(),
        unexplained: row.get(16)?,
        content: row.get::<_, i64>(17)?.cast_unsigned(),
    })
}

fn outcome(column: usize, text: &str) -> rusqlite::Result<Outcome> {
    let all = [
        Outcome::Pass,
        Outcome::Fail,
        Outcome::Crash,
        Outcome::Timeout,
    ];
    all.into_iter()
        .find(|outcome| outcome.as_str() == text)
        .ok_or_else(|| {
            let error = format!("'{text}' is no outcome").into();
            rusqlite::Error::FromSqlConversionFailure(column, rusqlite::types::Type::Text, error)
        })
}
