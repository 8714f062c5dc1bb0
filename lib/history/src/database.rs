//! Opens SQLite files safely: creates a missing file, migrates an older one, leaves a newer one or
//! another program's untouched, and moves a damaged one aside.

use std::fs::{self};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::history_key;
use flotilla_os::FileLock;
use flotilla_os::files::{
    BUILD_HISTORY_DIR, check_not_planted, lacks_record_locks, open_lock_file,
};
use rusqlite::backup::{Backup, StepResult};
use rusqlite::config::DbConfig;
use rusqlite::functions::FunctionFlags;
use rusqlite::{Connection, ErrorCode, OpenFlags, Transaction, TransactionBehavior};

use crate::schema::{APPLICATION_ID, CREATE_TABLES, MIGRATIONS, VERSION};

/// How long to wait for another process to release a lock. Shards that finish together take turns,
/// and each commit waits for the disk and for all readers. A run tries at least twice.
#[cfg(not(test))]
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
#[cfg(test)]
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);
/// The maximum number of damaged files kept next to the current file.
const MAX_MOVED_ASIDE: u32 = 9;

/// Why a database cannot be used right now. The message is worded to follow "the history is not
/// used: ".
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// A newer version of this program wrote the file.
    #[error("{} was written by a newer version of this program (its format is {found}, the latest supported one is {known})", path.display())]
    Newer {
        /// The file.
        path: PathBuf,
        /// The version of the file's format.
        found: i32,
        /// The newest version that this program supports.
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
    /// The file system does not support locks, which SQLite needs to keep the file intact.
    #[error("the file system of {} has no file locks", path.display())]
    NoLocks {
        /// The file.
        path: PathBuf,
    },
    /// The file is corrupt or not a database.
    #[error("{} is damaged: {source}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The underlying SQLite error.
        source: rusqlite::Error,
    },
    /// Any other SQLite error, such as a full disk or a read-only directory.
    #[error("cannot use {}: {source}", path.display())]
    Sqlite {
        /// The file.
        path: PathBuf,
        /// The underlying SQLite error.
        source: rusqlite::Error,
    },
    /// The directory cannot be created or trusted, or the damaged file cannot be renamed.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl DatabaseError {
    /// Classifies an SQLite error for this file.
    fn from_sqlite(path: &Path, source: rusqlite::Error) -> Self {
        let path = path.to_owned();
        match &source {
            // This program never writes a value that does not fit its column, so the file must be
            // damaged.
            rusqlite::Error::FromSqlConversionFailure(..)
            | rusqlite::Error::IntegralValueOutOfRange(..)
            | rusqlite::Error::InvalidColumnType(..) => Self::Damaged { path, source },
            rusqlite::Error::SqliteFailure(error, _) => match error.code {
                ErrorCode::NotADatabase | ErrorCode::DatabaseCorrupt => {
                    Self::Damaged { path, source }
                }
                // SQLite reports an unsupported lock as if another process held it.
                ErrorCode::DatabaseBusy | ErrorCode::SystemIoFailure if lacks_locks(&path) => {
                    Self::NoLocks { path }
                }
                ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked => Self::Locked { path },
                _ => Self::Sqlite { path, source },
            },
            _ => Self::Sqlite { path, source },
        }
    }

    /// Whether the file is locked, in which case waiting may help.
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Locked { .. })
    }

    /// Whether the file is damaged, and should therefore be moved aside.
    pub fn needs_replacing(&self) -> bool {
        matches!(self, Self::Damaged { .. })
    }

    fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}

/// An open file with the tables of a history.
#[derive(Debug)]
pub(super) struct Database {
    path: PathBuf,
    connection: Connection,
}

impl Database {
    /// Opens the file for reading and writing, and migrates it if necessary. Returns `None` if it does
    /// not exist, or has no tables yet.
    pub fn open(path: &Path) -> Result<Option<Self>, DatabaseError> {
        Self::open_existing(path)?
            .map(Self::prepare_writes)
            .transpose()
    }

    /// Like [`open`](Self::open), but creates the file if it does not exist.
    pub fn open_or_create(path: &Path) -> Result<Self, DatabaseError> {
        if let Some(directory) = path.parent() {
            flotilla_os::create_dirs(directory).map_err(DatabaseError::io(directory))?;
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        let mut database = Self::connect(path, flags)?;
        if database.with_connection(Header::snapshot)?.is_empty {
            database.create_tables()?;
        }
        database.with_connection(Header::snapshot)?.check(path)?;
        database.prepare_writes()
    }

    /// Opens the file for reading. Neither the file nor its directory has to be writable, so an older
    /// format is migrated in memory. Returns `None` if the file does not exist, has no tables yet,
    /// or has a format before `oldest`.
    pub fn open_for_reading(path: &Path, oldest: i32) -> Result<Option<Self>, DatabaseError> {
        let Some(mut database) = Self::open_existing(path)? else {
            return Ok(None);
        };
        if database.with_connection(Header::snapshot)?.version < oldest {
            return Ok(None);
        }
        if database.is_outdated()? {
            database.connection = database.with_connection(copy_to_memory)?;
            database.migrate()?;
        }
        Ok(Some(database))
    }

    /// Opens a history of this or an older format.
    fn open_existing(path: &Path) -> Result<Option<Self>, DatabaseError> {
        if !path.exists() {
            return Ok(None);
        }
        // Even a reader must be able to roll back the journal of a killed run. SQLite falls back to
        // read-only access by itself.
        let database = Self::connect(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        let header = database.with_connection(Header::snapshot)?;
        if header.is_empty {
            return Ok(None);
        }
        header.check(path)?;
        Ok(Some(database))
    }

    fn prepare_writes(mut self) -> Result<Self, DatabaseError> {
        self.with_connection(configure_writes)?;
        if self.is_outdated()? {
            self.migrate()?;
        }
        Ok(self)
    }

    fn is_outdated(&self) -> Result<bool, DatabaseError> {
        Ok(self.with_connection(Header::snapshot)?.version < VERSION)
    }

    /// Brings the tables to the current format. This is one transaction, so that a failure or a kill
    /// leaves the old format whole.
    fn migrate(&mut self) -> Result<(), DatabaseError> {
        let header = self.write(|transaction| {
            let flags = FunctionFlags::SQLITE_DETERMINISTIC | FunctionFlags::SQLITE_DIRECTONLY;
            transaction.create_scalar_function("history_key", 1, flags, |call| {
                Ok(history_key(&call.get::<String>(0)?).cast_signed())
            })?;
            // Another process may have migrated the file while this one waited for the lock.
            let found = Header::read(transaction)?.version;
            for (version, statements) in (2..).zip(MIGRATIONS) {
                if version > found {
                    transaction.execute_batch(statements)?;
                    transaction.pragma_update(None, "user_version", version)?;
                }
            }
            Header::read(transaction)
        })?;
        header.check(&self.path)
    }

    fn connect(path: &Path, flags: OpenFlags) -> Result<Self, DatabaseError> {
        let failed = |source| DatabaseError::from_sqlite(path, source);
        let safety_flags = check_path(path).map_err(DatabaseError::io(path))?;
        let flags = flags | safety_flags | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = Connection::open_with_flags(path, flags).map_err(failed)?;
        disable_embedded_sql(&connection).map_err(failed)?;
        // Don't wait for a lock that the file system will never grant.
        connection.busy_timeout(Duration::ZERO).map_err(failed)?;
        if let Err(error @ DatabaseError::NoLocks { .. }) =
            Header::snapshot(&connection).map_err(failed)
        {
            return Err(error);
        }
        connection.busy_timeout(LOCK_TIMEOUT).map_err(failed)?;
        Ok(Self {
            path: path.to_owned(),
            connection,
        })
    }

    /// Creates the tables, unless another process has just done so.
    fn create_tables(&mut self) -> Result<(), DatabaseError> {
        self.with_connection(|connection| {
            // Skip fsync: a new file has no data to lose, and the disk may be slow.
            connection.pragma_update(None, "synchronous", "off")
        })?;
        self.write(|transaction| {
            if Header::read(transaction)?.is_empty {
                transaction.execute_batch(CREATE_TABLES)?;
                transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
                transaction.pragma_update(None, "user_version", VERSION)?;
            }
            Ok(())
        })
    }

    /// Runs statements that need no transaction around them.
    pub fn with_connection<T>(
        &self,
        statements: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Result<T, DatabaseError> {
        statements(&self.connection)
            .map_err(|source| DatabaseError::from_sqlite(&self.path, source))
    }

    /// Runs statements atomically, in a transaction that takes the write lock up front.
    pub fn write<T>(
        &mut self,
        statements: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<T>,
    ) -> Result<T, DatabaseError> {
        self.with_connection(|connection| {
            let transaction =
                Transaction::new_unchecked(connection, TransactionBehavior::Immediate)?;
            let result = statements(&transaction)?;
            transaction.commit()?;
            Ok(result)
        })
    }
}

/// Prevents the file from running SQL embedded in its schema. It may have come with a checkout, so
/// it is untrusted.
fn disable_embedded_sql(connection: &Connection) -> rusqlite::Result<()> {
    for (setting, is_on) in [
        (DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true),
        (DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false),
        (DbConfig::SQLITE_DBCONFIG_ENABLE_VIEW, false),
        (DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false),
    ] {
        connection.set_db_config(setting, is_on)?;
    }
    Ok(())
}

fn copy_to_memory(file: &Connection) -> rusqlite::Result<Connection> {
    let mut copy = Connection::open_in_memory()?;
    disable_embedded_sql(&copy)?;
    if Backup::new(file, &mut copy)?.step(-1)? != StepResult::Done {
        let busy = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_BUSY);
        return Err(rusqlite::Error::SqliteFailure(busy, None));
    }
    Ok(copy)
}

/// Configures a connection for writing to a file that other machines may be using too.
fn configure_writes(connection: &Connection) -> rusqlite::Result<()> {
    // A write-ahead log needs shared memory, so it loses data on NFS. That mode is stored in the file,
    // and can only be left while no other process has the file open.
    if let Err(error) = connection.pragma_update(None, "journal_mode", "delete") {
        log::debug!("cannot set the history's journal mode: {error}");
    }
    // Writing pages before the commit would lock readers out for the whole transaction.
    connection.pragma_update(None, "cache_spill", false)?;
    connection.pragma_update(None, "synchronous", "normal")
}

/// The format information stored in a file.
struct Header {
    application: i32,
    version: i32,
    is_empty: bool,
}

impl Header {
    /// Reads the header in a single transaction, because another process may be creating the
    /// tables.
    fn snapshot(connection: &Connection) -> rusqlite::Result<Self> {
        let transaction = connection.unchecked_transaction()?;
        let header = Self::read(&transaction)?;
        transaction.commit()?;
        Ok(header)
    }

    fn read(transaction: &Transaction<'_>) -> rusqlite::Result<Self> {
        let pragma = |name| transaction.pragma_query_value(None, name, |row| row.get(0));
        let table_count: i64 =
            transaction.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
        let application = pragma("application_id")?;
        let version = pragma("user_version")?;
        Ok(Self {
            application,
            version,
            is_empty: table_count == 0 && application == 0 && version == 0,
        })
    }

    /// Checks that the file at `path` is a history that this program can use.
    fn check(&self, path: &Path) -> Result<(), DatabaseError> {
        let path = path.to_owned();
        if self.application != APPLICATION_ID || self.version < 1 {
            Err(DatabaseError::Foreign { path })
        } else if self.version > VERSION {
            Err(DatabaseError::Newer {
                path,
                found: self.version,
                known: VERSION,
            })
        } else {
            Ok(())
        }
    }
}

/// Checks that a run could save its results in an existing history file, without modifying the
/// file.
///
/// # Errors
/// [`DatabaseError`] if the file or its directory is read-only, or the file stays locked.
pub fn check_writable(path: &Path) -> Result<(), DatabaseError> {
    let Some(database) = Database::open_existing(path)? else {
        return Ok(());
    };
    // Make a change and roll it back: only a change creates a journal, which tests that the
    // directory is writable.
    database.with_connection(|connection| {
        connection.execute_batch("BEGIN IMMEDIATE; INSERT INTO upkeep VALUES (0); ROLLBACK")
    })
}

/// Renames a damaged file to `NAME.damaged-N`, unless another process has already replaced it.
/// Returns the new path.
///
/// # Errors
/// [`DatabaseError`] if the file cannot be renamed. It then stays in place and remains unusable.
pub(super) fn move_aside(path: &Path) -> Result<Option<PathBuf>, DatabaseError> {
    // Two processes may both detect the damage. The second must not rename the new file that the
    // first has created since.
    let lock_path = with_suffix(path, ".lock");
    let _lock = open_lock_file(&lock_path)
        .and_then(|file| {
            FileLock::acquire_within(file, LOCK_TIMEOUT)?.ok_or(io::ErrorKind::TimedOut.into())
        })
        .map_err(DatabaseError::io(&lock_path))?;
    if !matches!(
        is_intact(path),
        Ok(false) | Err(DatabaseError::Damaged { .. })
    ) {
        return Ok(None);
    }
    let numbered = |number| with_suffix(path, &format!(".damaged-{number}"));
    let free = (1..MAX_MOVED_ASIDE)
        .map(numbered)
        .find(|aside| !aside.exists());
    let aside = free.unwrap_or_else(|| numbered(MAX_MOVED_ASIDE));
    // The journal goes first, since it would corrupt a new file.
    if let Err(error) = fs::rename(
        with_suffix(path, "-journal"),
        with_suffix(&aside, "-journal"),
    ) {
        log::debug!("{} had no journal to move aside: {error}", path.display());
    }
    fs::rename(path, &aside).map_err(DatabaseError::io(path))?;
    Ok(Some(aside))
}

/// Whether the database's file system lacks lock support. This probes a separate file, because
/// closing a descriptor for the database itself would release this process's locks on it.
fn lacks_locks(path: &Path) -> bool {
    let probe = with_suffix(path, ".probe");
    let Ok(file) = open_lock_file(&probe) else {
        return false;
    };
    let lacks_them = lacks_record_locks(&file);
    if let Err(error) = fs::remove_file(&probe) {
        log::debug!("cannot remove {}: {error}", probe.display());
    }
    lacks_them
}

/// Whether the file passes SQLite's integrity check. A missing file is treated as intact.
fn is_intact(path: &Path) -> Result<bool, DatabaseError> {
    let Some(database) = Database::open_existing(path)? else {
        return Ok(true);
    };
    let check = |connection: &Connection| {
        connection.query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0))
    };
    Ok(database
        .with_connection(check)
        .is_ok_and(|result| result == "ok"))
}

fn with_suffix(path: &Path, more: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(more);
    path.with_file_name(name)
}

/// Returns the flags with which SQLite may safely open a file. A history inside a checkout
/// is checked first, since the checkout or another user may have planted symlinks or files there.
/// Files in the user's private directories, such as the cache, are not checked.
///
/// # Errors
/// The file is in a [`BUILD_HISTORY_DIR`], and that directory or anything in it is a symlink or
/// belongs to another user.
fn check_path(path: &Path) -> io::Result<OpenFlags> {
    let dir = path.parent().filter(|dir| dir.ends_with(BUILD_HISTORY_DIR));
    let Some(dir) = dir else {
        return Ok(OpenFlags::empty());
    };
    check_not_planted(dir)?;
    for entry in fs::read_dir(dir)? {
        check_not_planted(&entry?.path())?;
    }
    Ok(OpenFlags::SQLITE_OPEN_NOFOLLOW)
}
