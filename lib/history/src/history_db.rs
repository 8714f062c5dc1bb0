//! The history file of a build: the outcomes and durations of each test, by configuration.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_messages::{Outcome, Verdict, history_key};
use rusqlite::types::{FromSql, FromSqlError, FromSqlResult, ValueRef};
use rusqlite::{Connection, OptionalExtension, Row, params};

use crate::configuration::{BuildHistory, ConfigurationNames};
use crate::database::{Database, DatabaseError};
use crate::past_results::{LastResult, LastResults};
use crate::record::{MeanDuration, NewVerdict, OrdinaryRun, TestRecord, UnrunTest};

/// Selects the row for [`read_record`] by configuration ID and test key.
const SELECT_RESULT: &str = "SELECT * FROM results WHERE configuration = ?1 AND test = ?2";
/// The number of columns of `results`.
pub(crate) const RESULT_COLUMNS: usize = 20;
const WRITE_RESULT: &str = "INSERT OR REPLACE INTO results VALUES \
    (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?19, ?20)";
/// An SQL condition that matches the rows of the configuration named by the first parameter.
pub(crate) const IN_CONFIGURATION: &str =
    "configuration = (SELECT c.id FROM configurations AS c WHERE c.name = ?1)";
/// The maximum number of tests that a query looks up by key. For more tests, it reads the whole
/// configuration.
pub const MAX_LOOKUPS: usize = 1000;
/// How many days results are kept after a test's last run; older ones reveal little about the
/// current test. Only days with runs are counted, so a clock that jumps ahead costs just one day.
const RETENTION_DAYS: i64 = 90;
/// The minimum interval between prunes, in seconds (one day).
const PRUNE_INTERVAL: u64 = 24 * 60 * 60;

/// Returns an SQL condition that matches the results of the tests with these IDs, or all results.
pub(crate) fn among_tests(ids: Option<&[String]>) -> String {
    let Some(ids) = ids else {
        return "TRUE".into();
    };
    let keys = ids
        .iter()
        .map(|id| history_key(id).cast_signed().to_string());
    format!("test IN ({})", Vec::from_iter(keys).join(","))
}

/// The history of one run's configurations, open for writing. Times are in seconds since 1970.
#[derive(Debug)]
pub(crate) struct HistoryDb {
    database: Database,
    configurations: ConfigurationNames,
    /// The current run, or `None` for a rerun. Each write records it as the file's last ordinary
    /// run.
    pub run: Option<OrdinaryRun>,
}

impl HistoryDb {
    /// Opens the history in this file; `None` if the file is missing or empty.
    pub fn open(
        path: &Path,
        configurations: &ConfigurationNames,
    ) -> Result<Option<Self>, DatabaseError> {
        let database = Database::open(path)?;
        Ok(database.map(|database| Self::new(database, configurations)))
    }

    /// Opens the history in this file, creating the file if necessary.
    pub fn open_or_create(
        path: &Path,
        configurations: &ConfigurationNames,
    ) -> Result<Self, DatabaseError> {
        Ok(Self::new(Database::open_or_create(path)?, configurations))
    }

    fn new(database: Database, configurations: &ConfigurationNames) -> Self {
        Self {
            database,
            configurations: configurations.clone(),
            run: None,
        }
    }

    /// Returns the last result of each test that the run needs for `build`, keyed by the test's ID
    /// in the run.
    ///
    /// Stops early with partial results once `should_continue` returns false, because reading half
    /// a million tests takes a while.
    pub fn last_results(
        &self,
        build: &BuildHistory,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<LastResults, DatabaseError> {
        self.database.with_connection(|connection| {
            // Looking up IDs is slow, so only do it where they are needed.
            let needs_all_ids = !self.configurations.by_suite.is_empty() || build.label.is_some();
            let sql = format!(
                "SELECT test, millis, samples, flaky_last OR NOT as_expected, last_run, outcome, last_change,
                     CASE WHEN ?2 OR flaky_last OR NOT as_expected THEN (SELECT id FROM tests WHERE key = test) END
                 FROM results WHERE {IN_CONFIGURATION} AND {}",
                among_tests(build.selected_ids.as_deref())
            );
            let mut statement = connection.prepare(&sql)?;
            let mut results = LastResults::default();
            for configuration in self.configurations.all() {
                let mut rows = statement.query(params![configuration, needs_all_ids])?;
                while let Some(row) = rows.next()? {
                    let id: Option<String> = row.get(7)?;
                    if id.as_ref().is_some_and(|id| self.configurations.of(id) != configuration) {
                        continue;
                    }
                    let id = id.map(|id| build.id_in_run(&id));
                    let key = match &id {
                        Some(id) => history_key(id),
                        None => row.get::<_, i64>(0)?.cast_unsigned(),
                    };
                    let last = LastResult {
                        millis: MeanDuration::from_stored(row.get(1)?, row.get(2)?).millis(),
                        has_failed: row.get(3)?,
                        time: read_time(row, 4)?,
                        outcome: Outcome::named(row.get_ref(5)?.as_str()?),
                        last_change: read_time(row, 6)?,
                    };
                    results.by_key.insert(key, last);
                    if last.has_failed {
                        results.failed_ids.extend(id);
                    }
                    if results.by_key.len().is_multiple_of(1024) && !should_continue() {
                        return Ok(results);
                    }
                }
            }
            Ok(results)
        })
    }

    /// Runs statements atomically, once for each configuration that the tests of `rows` belong to.
    /// Passes them the configuration's ID, and its rows with their test keys. The rows are sorted, so
    /// that those that are adjacent in the file are written together, and rows for the same test
    /// keep their order.
    ///
    /// A configuration is inserted if it is missing. Its ID is not cached between transactions,
    /// because another run may prune the configuration.
    fn transact<T>(
        &mut self,
        rows: &[T],
        test_id: impl Fn(&T) -> &str,
        statements: impl Fn(&Connection, i64, Vec<(i64, &T)>) -> rusqlite::Result<()>,
    ) -> Result<(), DatabaseError> {
        let mut groups = BTreeMap::<&str, Vec<(i64, &T)>>::new();
        for row in rows {
            let id = test_id(row);
            let group = groups.entry(self.configurations.of(id)).or_default();
            group.push((history_key(id).cast_signed(), row));
        }
        for group in groups.values_mut() {
            group.sort_by_key(|(key, _)| *key);
        }
        let sql = "INSERT INTO configurations (name) VALUES (?1) ON CONFLICT DO UPDATE SET name = name RETURNING id";
        self.database.write(|transaction| {
            if let Some(run) = &self.run {
                transaction.execute("DELETE FROM last_run", [])?;
                transaction.execute(
                    "INSERT INTO last_run VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
                    params![
                        run.id,
                        run.command,
                        run.dir,
                        run.request,
                        run.engine,
                        run.engine_command
                    ],
                )?;
            }
            for (name, group) in groups {
                let id = transaction.query_row(sql, [name], |row| row.get(0))?;
                statements(transaction, id, group)?;
            }
            Ok(())
        })
    }

    /// Atomically records these verdicts at time `now`, on top of whatever other processes have
    /// written in the meantime.
    pub fn write(&mut self, verdicts: &[NewVerdict], now: u64) -> Result<(), DatabaseError> {
        let this_run = self.run.as_ref().map(|run| run.id);
        self.transact(
            verdicts,
            |verdict| &verdict.id,
            |transaction, configuration, verdicts| {
                let sql = "SELECT EXISTS (SELECT 1 FROM unrun WHERE configuration = ?1)";
                let any_unrun: bool =
                    transaction.query_row(sql, [configuration], |row| row.get(0))?;
                let mut delete_unrun = transaction
                    .prepare("DELETE FROM unrun WHERE configuration = ?1 AND test = ?2")?;
                let mut select_result = transaction.prepare(SELECT_RESULT)?;
                let mut write_result = transaction.prepare(WRITE_RESULT)?;
                let mut write_test =
                    transaction.prepare("INSERT OR REPLACE INTO tests VALUES (?1, ?2, ?3)")?;
                for (key, verdict) in verdicts {
                    let with_run =
                        |row: &Row<'_>| Ok((read_record(row)?, row.get(RESULT_COLUMNS - 1)?));
                    let (before, earlier_run) = select_result
                        .query_row([configuration, key], with_run)
                        .optional()?
                        .unzip();
                    if before.is_none() {
                        write_test.execute(params![key, verdict.id, verdict.variation])?;
                    }
                    if any_unrun {
                        delete_unrun.execute([configuration, key])?;
                    }
                    let after = TestRecord::after(before, verdict, now);
                    let failure = verdict.failure.as_ref();
                    // If a test fails again in a rerun, the failure is still attributed to the
                    // original run.
                    let red_run = match failure {
                        Some(failure) if failure.is_red => this_run.or(earlier_run.flatten()),
                        _ => None,
                    };
                    write_result.execute(params![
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
                        after.flaky_runs,
                        after.last_flaky.cast_signed(),
                        after.flaky_last,
                        failure.and_then(|failure| failure.conditions.seed),
                        failure.and_then(|failure| failure.conditions.zone.as_ref()),
                        red_run,
                    ])?;
                }
                Ok(())
            },
        )
    }

    /// Atomically records that a run stopped at time `now`, before it reached these tests.
    pub fn write_unrun(&mut self, tests: &[UnrunTest], now: u64) -> Result<(), DatabaseError> {
        self.transact(
            tests,
            |test| &test.id,
            |transaction, configuration, tests| {
                let mut write_test =
                    transaction.prepare("INSERT OR IGNORE INTO tests VALUES (?1, ?2, ?3)")?;
                let mut write_unrun =
                    transaction.prepare("INSERT OR REPLACE INTO unrun VALUES (?1, ?2, ?3)")?;
                for (key, test) in tests {
                    write_test.execute(params![key, test.id, test.variation])?;
                    write_unrun.execute([configuration, key, now.cast_signed()])?;
                }
                Ok(())
            },
        )
    }

    /// Marks the last results of the tests with these stable IDs as expected.
    pub fn accept(&mut self, ids: &[String]) -> Result<(), DatabaseError> {
        self.transact(ids, String::as_str, |transaction, configuration, tests| {
            let mut update = transaction.prepare(
                "UPDATE results SET as_expected = 1, run = NULL WHERE configuration = ?1 AND test = ?2",
            )?;
            for (key, _) in tests {
                update.execute([configuration, key])?;
            }
            Ok(())
        })
    }

    /// Deletes the results of the tests with these stable IDs, and marks the tests as not
    /// yet run.
    pub fn forget(&mut self, ids: &[String], now: u64) -> Result<(), DatabaseError> {
        self.transact(ids, String::as_str, |transaction, configuration, tests| {
            let mut delete = transaction
                .prepare("DELETE FROM results WHERE configuration = ?1 AND test = ?2")?;
            let mut write_unrun =
                transaction.prepare("INSERT OR REPLACE INTO unrun VALUES (?1, ?2, ?3)")?;
            for (key, _) in tests {
                delete.execute([configuration, key])?;
                write_unrun.execute([configuration, key, now.cast_signed()])?;
            }
            Ok(())
        })
    }

    /// Deletes tests, in all configurations, that have not run on any of the last 90 days with
    /// runs. Does so at most once a day, and returns whether a prune was due.
    pub fn prune(&mut self, now: u64) -> Result<bool, DatabaseError> {
        let sql = "SELECT pruned FROM upkeep ORDER BY rowid DESC LIMIT 1";
        let last: i64 = self
            .database
            .with_connection(|connection| connection.query_row(sql, [], |row| row.get(0)))?;
        // A clock that was temporarily ahead must not postpone pruning indefinitely.
        if last > now.saturating_sub(PRUNE_INTERVAL).cast_signed() && last <= now.cast_signed() {
            return Ok(false);
        }
        self.database.write(|transaction| {
            transaction.execute("INSERT INTO upkeep VALUES (?1)", [now.cast_signed()])?;
            let delete_old_days = "DELETE FROM upkeep WHERE rowid < last_insert_rowid() - ?1";
            if transaction.execute(delete_old_days, [RETENTION_DAYS])? == 0 {
                return Ok(true);
            }
            let oldest: i64 = transaction.query_row("SELECT min(pruned) FROM upkeep", [], |row| row.get(0))?;
            let removed = transaction.execute("DELETE FROM results WHERE last_run < ?1", [oldest])?
                + transaction.execute("DELETE FROM unrun WHERE since < ?1", [oldest])?;
            if removed > 0 {
                transaction.execute_batch(
                    "DELETE FROM tests
                     WHERE key NOT IN (SELECT test FROM results) AND key NOT IN (SELECT test FROM unrun);
                     DELETE FROM configurations
                     WHERE id NOT IN (SELECT configuration FROM results)
                       AND id NOT IN (SELECT configuration FROM unrun);",
                )?;
                log::info!("removed {removed} results of tests that have not run for 90 days");
            }
            Ok(true)
        })
    }
}

#[cfg(test)]
impl HistoryDb {
    /// Returns the record of the test with this stable ID.
    pub fn record(&self, id: &str) -> Result<Option<TestRecord>, DatabaseError> {
        let sql = format!("SELECT * FROM results WHERE {IN_CONFIGURATION} AND test = ?2");
        let key = history_key(id).cast_signed();
        self.database.with_connection(|connection| {
            connection
                .query_row(&sql, params![self.configurations.of(id), key], read_record)
                .optional()
        })
    }

    /// Simulates a full disk by preventing the file from growing.
    pub fn fill_disk(&self) {
        self.database
            .with_connection(|connection| connection.pragma_update(None, "max_page_count", 1))
            .unwrap();
    }
}

/// Reads a record from a row that begins with all columns of `results`.
pub(crate) fn read_record(row: &Row<'_>) -> rusqlite::Result<TestRecord> {
    let previous = match (row.get(6)?, row.get(7)?) {
        (Some(StoredOutcome(outcome)), Some(as_expected)) => Some(Verdict {
            outcome,
            as_expected,
        }),
        _ => None,
    };
    Ok(TestRecord {
        mean: MeanDuration::from_stored(row.get(2)?, row.get(3)?),
        last: Verdict {
            outcome: row.get::<_, StoredOutcome>(4)?.0,
            as_expected: row.get(5)?,
        },
        previous,
        runs: row.get(8)?,
        unexpected: row.get(9)?,
        changes: row.get(10)?,
        last_run: read_time(row, 11)?,
        last_change: read_time(row, 12)?,
        changed_from: row
            .get::<_, Option<StoredOutcome>>(13)?
            .map(|stored| stored.0),
        flaky_runs: row.get(14)?,
        last_flaky: read_time(row, 15)?,
        flaky_last: row.get(16)?,
    })
}

/// Reads a time in seconds since 1970. A negative one is treated as 0.
pub(crate) fn read_time(row: &Row<'_>, column: usize) -> rusqlite::Result<u64> {
    let time: i64 = row.get(column)?;
    Ok(time.try_into().unwrap_or_default())
}

/// An outcome parsed from a column.
struct StoredOutcome(Outcome);

impl FromSql for StoredOutcome {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        let text = value.as_str()?;
        Outcome::named(text)
            .filter(|outcome| *outcome != Outcome::Skip)
            .map(Self)
            .ok_or_else(|| FromSqlError::Other(format!("'{text}' is not a valid outcome").into()))
    }
}
