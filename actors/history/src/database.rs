//! SQLite files: created if missing, left alone if they belong to another program, renamed if damaged.

#![allow(
    clippy::disallowed_methods,
    reason = "the directory is checked not to be planted"
)]

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_os::files::{lacks_record_locks, open_lock_file};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags, TransactionBehavior};

use super::planted::guarded;

/// The format of a kind of file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Schema {
    /// Distinguishes our kinds of file from each other and from those of other programs (PRAGMA application_id).
    pub application: i32,
    /// The version that this program writes (PRAGMA user_version).
    pub version: i32,
    /// The statements that create the tables of version 1.
    pub create: &'static str,
    /// The statements that upgrade version 1 to version 2, and so on.
    pub upgrades: &'static [&'static str],
}

/// The maximum time to wait for a lock of another process.
#[cfg(not(test))]
const PATIENCE: Duration = Duration::from_secs(1);
#[cfg(test)]
const PATIENCE: Duration = Duration::from_millis(100);
/// The maximum number of damaged files to keep beside a good one.
const MAX_DAMAGED: u32 = 9;

/// Why a database cannot be used now. The message reads well after "the history is not kept: ".
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// A newer version of this program wrote the file.
    #[error("{} was written by a newer version of this program (its format is {found}, the latest supported one is {known})", path.display())]
    Newer {
        /// The file.
        path: PathBuf,
        /// The version of the file's format.
        found: i32,
        /// The newest version that this program knows.
        known: i32,
    },
    /// The file belongs to another program.
    #[error("{} belongs to another program", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
    },
    /// Another process has locked the file.
    #[error("another process has locked {}", path.display())]
    Locked {
        /// The file.
        path: PathBuf,
    },
    /// The file system has no locks, without which SQLite cannot keep the file intact.
    #[error("the file system of {} has no file locks", path.display())]
    NoLocks {
        /// The file.
        path: PathBuf,
    },
    /// The file is not a database, or a damaged one.
    #[error("{} is damaged: {source}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The error of SQLite.
        source: rusqlite::Error,
    },
    /// Any other error of SQLite, such as a full disk or a directory that cannot be written.
    #[error("cannot use {}: {source}", path.display())]
    Sqlite {
        /// The file.
        path: PathBuf,
        /// The error of SQLite.
        source: rusqlite::Error,
    },
    /// The directory cannot be created or trusted, or the damaged file cannot be renamed.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

impl DatabaseError {
    /// Classifies an error of SQLite for this file.
    pub(super) fn of(path: &Path, source: rusqlite::Error) -> Self {
        let path = path.to_owned();
        match &source {
            // This program never writes a value that does not fit its column.
            rusqlite::Error::FromSqlConversionFailure(..)
            | rusqlite::Error::IntegralValueOutOfRange(..)
            | rusqlite::Error::InvalidColumnType(..) => Self::Damaged { path, source },
            rusqlite::Error::SqliteFailure(error, _) => match error.code {
                ErrorCode::NotADatabase | ErrorCode::DatabaseCorrupt => {
                    Self::Damaged { path, source }
                }
                // SQLite takes a lock that cannot be had for one that is held.
                ErrorCode::DatabaseBusy | ErrorCode::SystemIoFailure if lacks_locks(&path) => {
                    Self::NoLocks { path }
                }
                ErrorCode::DatabaseBusy
                | ErrorCode::DatabaseLocked
                | ErrorCode::FileLockingProtocolFailed => Self::Locked { path },
                _ => Self::Sqlite { path, source },
            },
            _ => Self::Sqlite { path, source },
        }
    }

    /// True if the file is locked, so that waiting may help.
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Locked { .. })
    }

    /// True if the file is damaged and of no use to any process.
    pub fn is_damaged(&self) -> bool {
        matches!(self, Self::Damaged { .. })
    }
}

/// Opens the file. If it does not exist, creates it if `create` is set, and otherwise returns `None`.
///
/// # Errors
/// [`DatabaseError`] if the file cannot be used.
pub(super) fn open(
    path: &Path,
    schema: &Schema,
    create: bool,
) -> Result<Option<Connection>, DatabaseError> {
    if !create && !path.exists() {
        return Ok(None);
    }
    if let (true, Some(directory)) = (create, path.parent()) {
        flotilla_os::create_dirs(directory).map_err(|source| DatabaseError::Io {
            path: directory.to_owned(),
            source,
        })?;
    }
    let failed = |source| DatabaseError::of(path, source);
    let (name, mut flags) = guarded(path).map_err(|source| DatabaseError::Io {
        path: path.to_owned(),
        source,
    })?;
    flags |= OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    flags.set(OpenFlags::SQLITE_OPEN_CREATE, create);
    let mut connection = Connection::open_with_flags(name, flags).map_err(failed)?;
    connection.busy_timeout(PATIENCE).map_err(failed)?;
    // A new file has nothing to lose, and the disk may be slow.
    connection
        .pragma_update(None, "synchronous", "off")
        .map_err(failed)?;
    let mut state = snapshot(&connection).map_err(failed)?;
    if state.is_empty && create {
        // In WAL mode, readers never wait for writers. The mode is stored in the file.
        patiently(|| connection.pragma_update(None, "journal_mode", "wal")).map_err(failed)?;
        make(&mut connection, schema).map_err(failed)?;
        state = snapshot(&connection).map_err(failed)?;
    }
    match state {
        DatabaseState { is_empty: true, .. } => Ok(None),
        DatabaseState { application, .. } if application != schema.application => {
            Err(DatabaseError::Foreign {
                path: path.to_owned(),
            })
        }
        DatabaseState { version, .. } if version > schema.version => Err(DatabaseError::Newer {
            path: path.to_owned(),
            found: version,
            known: schema.version,
        }),
        DatabaseState { version, .. } => {
            if version < schema.version {
                upgrade(&mut connection, schema).map_err(failed)?;
            }
            // A power failure may lose the last results, but never the file. Data stays in the -wal file until that
            // reaches 4 MB, or a checkpoint is asked for: a run that wrote nothing should not wait for the disk.
            connection
                .pragma_update(None, "synchronous", "normal")
                .map_err(failed)?;
            connection
                .set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)
                .map_err(failed)?;
            Ok(Some(connection))
        }
    }
}

#[derive(Clone, Copy)]
struct DatabaseState {
    application: i32,
    version: i32,
    is_empty: bool,
}

/// Reads the state in one transaction: another process may be creating the tables.
fn snapshot(connection: &Connection) -> rusqlite::Result<DatabaseState> {
    let transaction = connection.unchecked_transaction()?;
    let state = state(&transaction)?;
    transaction.commit()?;
    Ok(state)
}

fn state(connection: &Connection) -> rusqlite::Result<DatabaseState> {
    let pragma = |name| connection.pragma_query_value(None, name, |row| row.get(0));
    let tables: i64 =
        connection.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
    let application = pragma("application_id")?;
    let version = pragma("user_version")?;
    Ok(DatabaseState {
        application,
        version,
        is_empty: tables == 0 && application == 0 && version == 0,
    })
}

/// Creates the tables, unless another process has just done so.
fn make(connection: &mut Connection, schema: &Schema) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    if state(&transaction)?.is_empty {
        transaction.execute_batch(schema.create)?;
        transaction.pragma_update(None, "application_id", schema.application)?;
        bring_up(&transaction, schema, 1)?;
    }
    transaction.commit()
}

/// Upgrades an older file, unless another process has just done so.
fn upgrade(connection: &mut Connection, schema: &Schema) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let DatabaseState { version, .. } = state(&transaction)?;
    bring_up(&transaction, schema, version)?;
    transaction.commit()
}

fn bring_up(transaction: &Connection, schema: &Schema, from: i32) -> rusqlite::Result<()> {
    for upgrade in schema
        .upgrades
        .iter()
        .skip(usize::try_from(from).unwrap_or(1).saturating_sub(1))
    {
        transaction.execute_batch(upgrade)?;
    }
    transaction.pragma_update(None, "user_version", schema.version)
}

/// Opens the file for reading only, so that no other process has to wait; neither the file nor its directory need be
/// writable. Returns the connection and the version of the file; `None` if there is no file.
///
/// # Errors
/// [`DatabaseError`] if the file cannot be used.
pub(super) fn read(
    path: &Path,
    schema: &Schema,
) -> Result<Option<(Connection, i32)>, DatabaseError> {
    if !path.exists() {
        return Ok(None);
    }
    let (name, guard) = guarded(path).map_err(|source| DatabaseError::Io {
        path: path.to_owned(),
        source,
    })?;
    let open = |name: &Path, flags| {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX | flags;
        let connection = Connection::open_with_flags(name, flags)?;
        connection.busy_timeout(PATIENCE)?;
        let state = snapshot(&connection)?;
        Ok((connection, state))
    };
    let opened = match open(&name, guard) {
        // SQLite creates a -wal file beside each file that it opens. If that is not allowed and there is none, then no
        // process is writing, and the file can be read as it is.
        Err(error) if is_refused(&error) && !with(path, "-wal").exists() => {
            open(&immutable(&name), guard | OpenFlags::SQLITE_OPEN_URI)
        }
        opened => opened,
    };
    let (connection, state) = opened.map_err(|source| DatabaseError::of(path, source))?;
    match state {
        DatabaseState { is_empty: true, .. } => Ok(None),
        DatabaseState { application, .. } if application != schema.application => {
            Err(DatabaseError::Foreign {
                path: path.to_owned(),
            })
        }
        DatabaseState { version, .. } if version > schema.version => Err(DatabaseError::Newer {
            path: path.to_owned(),
            found: version,
            known: schema.version,
        }),
        DatabaseState { version, .. } => Ok(Some((connection, version))),
    }
}

/// Whether SQLite was not allowed to write or to create a file.
fn is_refused(error: &rusqlite::Error) -> bool {
    matches!(
        error.sqlite_error_code(),
        Some(ErrorCode::ReadOnly | ErrorCode::CannotOpen)
    )
}

/// Returns the URI by which SQLite reads a file that nothing changes meanwhile.
fn immutable(path: &Path) -> PathBuf {
    let mut uri = b"file:".to_vec();
    for &byte in path.as_os_str().as_encoded_bytes() {
        match byte {
            b'%' | b'?' | b'#' => uri.extend(format!("%{byte:02x}").into_bytes()),
            _ => uri.push(byte),
        }
    }
    uri.extend(b"?immutable=1");
    flotilla_os::os_string(uri).into()
}

/// Retries an operation while the database is busy. SQLite does not wait by itself where waiting might be in vain, as
/// when the mode of the journal is changed.
fn patiently(mut attempt: impl FnMut() -> rusqlite::Result<()>) -> rusqlite::Result<()> {
    const ATTEMPTS: u32 = 20;
    for _ in 1..ATTEMPTS {
        match attempt() {
            Err(error) if error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) => {
                std::thread::park_timeout(PATIENCE / ATTEMPTS);
            }
            done => return done,
        }
    }
    attempt()
}

/// Renames a damaged file to `NAME.damaged-N`, unless another process has already replaced it. Returns the new path.
///
/// # Errors
/// [`DatabaseError`] if the file cannot be renamed. It stays, and cannot be used.
pub(super) fn set_aside(path: &Path, schema: &Schema) -> Result<Option<PathBuf>, DatabaseError> {
    let io = |path: &Path| {
        let path = path.to_owned();
        move |source: io::Error| DatabaseError::Io { path, source }
    };
    // Two processes may have found the damage. The second must not rename the file that the first has created since.
    let guard = with(path, ".lock");
    let lock = open_lock_file(&guard).map_err(io(&guard))?;
    patient_lock(&lock).map_err(io(&guard))?;
    if is_whole(path, schema) {
        return Ok(None);
    }
    let aside = (1..MAX_DAMAGED).map(|number| with(path, &format!(".damaged-{number}")));
    let aside = aside
        .into_iter()
        .find(|aside| !aside.exists())
        .unwrap_or_else(|| with(path, &format!(".damaged-{MAX_DAMAGED}")));
    fs::rename(path, &aside).map_err(io(path))?;
    // These files belong to the damaged one and would damage the next one. They may not exist.
    let _ = fs::rename(with(path, "-wal"), with(&aside, "-wal"));
    let _ = fs::remove_file(with(path, "-shm"));
    Ok(Some(aside))
}

/// Whether the file system of a database has no locks. The database itself must not be opened to find out: to close it
/// would release the locks of this process.
fn lacks_locks(path: &Path) -> bool {
    let probe = with(path, ".probe");
    let Ok(file) = open_lock_file(&probe) else {
        return false;
    };
    let lacks_them = lacks_record_locks(&file);
    let _ = fs::remove_file(&probe);
    lacks_them
}

/// Waits for the lock, but not for ever: its holder only renames a file.
fn patient_lock(lock: &File) -> io::Result<()> {
    const ATTEMPTS: u32 = 20;
    for _ in 0..ATTEMPTS {
        match lock.try_lock() {
            Err(fs::TryLockError::WouldBlock) => std::thread::park_timeout(PATIENCE / ATTEMPTS),
            done => return done.map_err(io::Error::from),
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Whether the file is an intact database, of this program or another.
fn is_whole(path: &Path, schema: &Schema) -> bool {
    let check = |connection: Connection| {
        connection
            .query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0))
            .ok()
    };
    match open(path, schema, false) {
        Ok(Some(connection)) => check(connection).is_some_and(|result| result == "ok"),
        Ok(None) => true,
        Err(error) => !error.is_damaged(),
    }
}

fn with(path: &Path, more: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(more);
    path.with_file_name(name)
}
