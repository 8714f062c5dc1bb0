//! Queries of a history file, for `--rerun-failed` and `runner history`.

use std::path::Path;

use flotilla_messages::{FailureConditions, history_key};
use rusqlite::{OptionalExtension, params};

use crate::database::{Database, DatabaseError};
use crate::history_db::{
    IN_CONFIGURATION, MAX_LOOKUPS, RESULT_COLUMNS, among_tests, read_record, read_time,
};
use crate::record::{OrdinaryRun, TestRecord};

/// A read-only handle to a history. It never migrates a file, or moves a damaged one aside.
#[derive(Debug)]
pub struct HistoryReader(Database);

/// The record of one test under one configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct TestHistory {
    /// The test's stable ID, [`TestCase::id`](flotilla_messages::TestCase::id).
    pub id: String,
    /// The part of the test's printed name that distinguishes its runs, such as `default, strict`.
    pub variation: String,
    /// The record of the test.
    pub record: TestRecord,
}

/// A test that failed or was flaky in its last run, or that a run stopped before reaching.
#[derive(Clone, Debug)]
pub struct OutstandingTest {
    /// The test's stable ID.
    pub id: String,
    /// When that result was stored, in seconds since 1970.
    pub time: u64,
    /// The conditions of its failure, or `None` if it was not reached.
    pub failure: Option<FailureConditions>,
}

/// The last ordinary run in a file.
#[derive(Debug)]
pub struct LastRun {
    /// The run.
    pub run: OrdinaryRun,
    /// The tests that made the run fail, and have not passed since.
    pub failures: Vec<LastFailure>,
}

/// A failure of the [`LastRun`].
#[derive(Debug)]
pub struct LastFailure {
    /// The name of its configuration.
    pub configuration: String,
    /// The test's stable ID.
    pub id: String,
    /// The conditions under which it failed.
    pub conditions: FailureConditions,
}

impl HistoryReader {
    /// Opens the history in this file, or returns `None` if the file is missing or empty.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be used.
    pub fn open(path: &Path) -> Result<Option<Self>, DatabaseError> {
        Ok(Database::open_for_reading(path, 1)?.map(Self))
    }

    /// Returns the names of the configurations, sorted.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn configurations(&self) -> Result<Vec<String>, DatabaseError> {
        self.0.with_connection(|connection| {
            let mut names = connection.prepare("SELECT name FROM configurations ORDER BY name")?;
            names.query_map([], |row| row.get(0))?.collect()
        })
    }

    /// Returns the IDs that `wanted` accepts, in any configuration, or `None` if there are more
    /// than [`MAX_LOOKUPS`]. This is much quicker than reading the tests' results.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn few_ids(
        &self,
        mut wanted: impl FnMut(&str) -> bool,
    ) -> Result<Option<Vec<String>>, DatabaseError> {
        self.0.with_connection(|connection| {
            let mut statement = connection.prepare("SELECT id FROM tests")?;
            let mut rows = statement.query([])?;
            let mut ids = Vec::new();
            while let Some(row) = rows.next()? {
                let id = row.get_ref(0)?.as_str()?;
                if wanted(id) {
                    ids.push(id.to_owned());
                }
                if ids.len() > MAX_LOOKUPS {
                    return Ok(None);
                }
            }
            Ok(Some(ids))
        })
    }

    /// Returns the tests of this configuration that `wanted` accepts, in no particular order. With
    /// `ids`, only those tests are read.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn tests(
        &self,
        configuration: &str,
        ids: Option<&[String]>,
        mut wanted: impl FnMut(&TestHistory) -> bool,
    ) -> Result<Vec<TestHistory>, DatabaseError> {
        self.0.with_connection(|connection| {
            let mut statement = connection.prepare(&format!(
                "SELECT results.*, tests.id, tests.variation FROM results JOIN tests ON tests.key = results.test
                 WHERE {IN_CONFIGURATION} AND {}",
                among_tests(ids)
            ))?;
            let mut rows = statement.query([configuration])?;
            let mut tests = Vec::new();
            while let Some(row) = rows.next()? {
                let test = TestHistory {
                    record: read_record(row)?,
                    id: row.get(RESULT_COLUMNS)?,
                    variation: row.get(RESULT_COLUMNS + 1)?,
                };
                if wanted(&test) {
                    tests.push(test);
                }
            }
            Ok(tests)
        })
    }

    /// Returns the tests of this configuration that `--rerun-failed` should run. A test appears
    /// twice if it failed and a later run stopped before reaching it.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn outstanding(&self, configuration: &str) -> Result<Vec<OutstandingTest>, DatabaseError> {
        let sql = format!(
            "SELECT id, last_run, TRUE, seed, zone FROM results JOIN tests ON key = test
             WHERE {IN_CONFIGURATION} AND (flaky_last OR NOT as_expected)
             UNION ALL SELECT id, since, FALSE, NULL, NULL FROM unrun JOIN tests ON key = test WHERE {IN_CONFIGURATION}"
        );
        self.0.with_connection(|connection| {
            let mut statement = connection.prepare(&sql)?;
            let tests = statement.query_map([configuration], |row| {
                let (seed, zone) = (row.get(3)?, row.get(4)?);
                Ok(OutstandingTest {
                    id: row.get(0)?,
                    time: read_time(row, 1)?,
                    failure: row
                        .get::<_, bool>(2)?
                        .then_some(FailureConditions { seed, zone }),
                })
            });
            tests?.collect()
        })
    }

    /// Whether this configuration has a result for a test whose ID starts with `prefix`.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn has_results(&self, configuration: &str, prefix: &str) -> Result<bool, DatabaseError> {
        let sql = format!(
            "SELECT EXISTS (SELECT 1 FROM results JOIN tests ON key = test
                            WHERE {IN_CONFIGURATION} AND substr(id, 1, length(?2)) = ?2)"
        );
        self.0.with_connection(|connection| {
            connection.query_row(&sql, [configuration, prefix], |row| row.get(0))
        })
    }

    /// Returns when a test last ran in this configuration, in seconds since 1970.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn last_time(&self, configuration: &str, id: &str) -> Result<Option<u64>, DatabaseError> {
        let sql = format!("SELECT last_run FROM results WHERE {IN_CONFIGURATION} AND test = ?2");
        let key = params![configuration, history_key(id).cast_signed()];
        self.0.with_connection(|connection| {
            connection
                .query_row(&sql, key, |row| read_time(row, 0))
                .optional()
        })
    }
}

impl LastRun {
    /// Reads the last ordinary run in a file, if it has one.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn read(path: &Path) -> Result<Option<Self>, DatabaseError> {
        // Formats before 3 don't record the last run, so skip their slow in-memory migration.
        let Some(database) = Database::open_for_reading(path, 3)? else {
            return Ok(None);
        };
        database.with_connection(|connection| {
            let run = connection.query_row("SELECT * FROM last_run", [], |row| {
                Ok(OrdinaryRun {
                    id: row.get("id")?,
                    command: row.get("command")?,
                    dir: row.get("dir")?,
                    request: row.get("request")?,
                    engine: row.get("engine")?,
                    engine_command: row.get("engine_command")?,
                })
            });
            let Some(run) = run.optional()? else {
                return Ok(None);
            };
            let mut statement = connection.prepare(
                "SELECT name, tests.id, seed, zone FROM results JOIN tests ON key = test
                 JOIN configurations ON configurations.id = configuration WHERE run = ?1 ORDER BY 2",
            )?;
            let failures = statement.query_map([run.id], |row| {
                let conditions = FailureConditions { seed: row.get(2)?, zone: row.get(3)? };
                Ok(LastFailure { configuration: row.get(0)?, id: row.get(1)?, conditions })
            })?;
            let failures = failures.collect::<Result<_, _>>()?;
            Ok(Some(Self { run, failures }))
        })
    }
}
