//! Reads the results of earlier runs, for display. The file is only read: no run waits for this, and nothing is
//! repaired.

use std::path::{Path, PathBuf};

use rusqlite::{Connection, Row};

use super::database::{self, DatabaseError};
use super::db::{COLUMNS, MORE_COLUMNS, SCHEMA, record};
use super::record::Record;

/// A history that is open for reading.
#[derive(Debug)]
pub struct HistoryReader {
    path: PathBuf,
    connection: Connection,
    /// The version of the file's format.
    version: i32,
}

/// The record of one test under one configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct KeptTest {
    /// The test's stable identity, [`TestCase::id`](flotilla_messages::TestCase::id).
    pub id: String,
    /// The part of the test's printed name that distinguishes its runs, such as `default, strict`; `None` if the test
    /// has not run since the history keeps it.
    pub variation: Option<String>,
    /// The record of the test.
    pub record: Record,
}

impl HistoryReader {
    /// Opens the history in this file; `None` if the file does not exist.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be used.
    pub fn open(path: &Path) -> Result<Option<Self>, DatabaseError> {
        let opened = database::read(path, &SCHEMA)?;
        Ok(opened.map(|(connection, version)| Self {
            path: path.to_owned(),
            connection,
            version,
        }))
    }

    /// Returns the names of the configurations, sorted.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn configurations(&self) -> Result<Vec<String>, DatabaseError> {
        let read = || -> rusqlite::Result<Vec<String>> {
            let mut names = self
                .connection
                .prepare("SELECT name FROM configurations ORDER BY name")?;
            names.query_map([], |row| row.get(0))?.collect()
        };
        read().map_err(|source| DatabaseError::of(&self.path, source))
    }

    /// Returns the tests of this configuration that `wanted` accepts, in no particular order.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn tests(
        &self,
        configuration: &str,
        mut wanted: impl FnMut(&KeptTest) -> bool,
    ) -> Result<Vec<KeptTest>, DatabaseError> {
        // The values of columns that older versions lack: the events that they record never happened.
        let (more, variation) = match self.version {
            ..2 => ("NULL, 0, 0, 0, 0, 0, 0", "NULL"),
            2 => (
                "changed_from, flaky, last_flaky, flaky_last, build, 0, 0",
                "NULL",
            ),
            3.. => (MORE_COLUMNS, "tests.variation"),
        };
        let sql = format!(
            "SELECT {COLUMNS}, {more}, tests.id, {variation} FROM results JOIN tests ON tests.key = results.test
             WHERE configuration = (SELECT c.id FROM configurations AS c WHERE c.name = ?1)"
        );
        let mut read = || {
            let mut statement = self.connection.prepare(&sql)?;
            let mut rows = statement.query([configuration])?;
            let mut all = Vec::new();
            while let Some(row) = rows.next()? {
                let kept = kept(row)?;
                if wanted(&kept) {
                    all.push(kept);
                }
            }
            Ok(all)
        };
        read().map_err(|source| DatabaseError::of(&self.path, source))
    }

    /// Returns the stable identities of the tests that a run in this configuration ended too early for, and that have not
    /// run since.
    ///
    /// # Errors
    /// [`DatabaseError`] if the file cannot be read.
    pub fn unrun(&self, configuration: &str) -> Result<Vec<String>, DatabaseError> {
        if self.version < 4 {
            return Ok(Vec::new());
        }
        let read = || -> rusqlite::Result<Vec<String>> {
            let mut ids = self.connection.prepare(
                "SELECT tests.id FROM unrun JOIN tests ON tests.key = unrun.test
                 WHERE configuration = (SELECT c.id FROM configurations AS c WHERE c.name = ?1)",
            )?;
            ids.query_map([configuration], |row| row.get(0))?.collect()
        };
        read().map_err(|source| DatabaseError::of(&self.path, source))
    }
}

fn kept(row: &Row<'_>) -> rusqlite::Result<KeptTest> {
    Ok(KeptTest {
        record: record(row)?,
        id: row.get(18)?,
        variation: row.get(19)?,
    })
}
