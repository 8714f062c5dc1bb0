//! The durations file of a daemon: the durations that this machine's runners reported, kept across restarts of the daemon.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use actix::{Message, Recipient};
use rusqlite::{Connection, params};

use crate::database::{self, Database, DatabaseError, Schema};
use crate::record::Mean;

const SCHEMA: Schema = Schema {
    application: i32::from_be_bytes(*b"FLdu"),
    prerelease_application: None,
    version: 1,
    create: "
        CREATE TABLE configurations (
            id INTEGER PRIMARY KEY,    -- the higher, the later it was told of
            name TEXT NOT NULL UNIQUE
        ) STRICT;
        CREATE TABLE durations (
            configuration TEXT NOT NULL,
            test INTEGER NOT NULL,     -- its history key
            millis REAL NOT NULL,      -- running mean
            samples INTEGER NOT NULL,  -- number of durations in the mean, at most 100
            PRIMARY KEY (configuration, test)
        ) STRICT, WITHOUT ROWID;
    ",
};

/// The maximum time that the end of the daemon waits for the disk.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The mean durations of one configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    /// The configuration's name.
    pub configuration: String,
    /// The means by history key, in no particular order.
    pub means: Vec<(u64, Mean)>,
}

/// The content of the file: configurations in the order in which they were last reported.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct Restored(pub Vec<Stored>);

enum StoreRequest {
    Keep(Stored),
    Forget(String),
}

/// A file of durations, and the thread that reads and writes it. Dropping it waits until pending requests are written.
#[derive(Debug)]
pub struct DurationStore {
    /// `None` while the store is being dropped.
    requests: Option<Sender<StoreRequest>>,
    ended: Receiver<()>,
}

impl DurationStore {
    /// Starts to read the file, and sends its content to `to`. If the file cannot be read or written, the log contains
    /// the reason, and durations are kept only as long as the daemon runs.
    pub fn start(path: PathBuf, to: Recipient<Restored>) -> Self {
        let (requests, incoming) = channel();
        let (ends, ended) = channel();
        let thread_body = move || {
            serve(&path, &to, &incoming);
            let _ = ends.send(());
        };
        if let Err(error) = std::thread::Builder::new()
            .name("durations".into())
            .spawn(thread_body)
        {
            log::warn!(target: "local", "test durations will not be saved: cannot start a thread: {error}");
        }
        Self {
            requests: Some(requests),
            ended,
        }
    }

    /// Stores the current means of a configuration.
    pub fn keep(&self, stored: Stored) {
        self.send(StoreRequest::Keep(stored));
    }

    /// Deletes the means of this configuration.
    pub fn forget(&self, configuration: String) {
        self.send(StoreRequest::Forget(configuration));
    }

    fn send(&self, request: StoreRequest) {
        if let Some(requests) = &self.requests {
            // A thread that has ended has logged the reason.
            let _ = requests.send(request);
        }
    }
}

impl Drop for DurationStore {
    fn drop(&mut self) {
        self.requests = None;
        let _ = self.ended.recv_timeout(SHUTDOWN_TIMEOUT);
    }
}

/// Restores the stored durations, and then carries out requests until there are no more.
fn serve(path: &Path, to: &Recipient<Restored>, requests: &Receiver<StoreRequest>) {
    let mut database = None;
    let restored = match restore(path, &mut database) {
        Err(error) if error.is_useless() => {
            set_aside(path, &mut database, &error).map(|()| Vec::new())
        }
        restored => restored,
    };
    match restored {
        Ok(stored) => to.do_send(Restored(stored)),
        Err(error) => {
            log::warn!(target: "local", "test durations will be lost when the daemon stops: {error}");
            return;
        }
    }
    for request in requests {
        let Err(error) = carry_out(path, &mut database, &request) else {
            continue;
        };
        log::warn!(target: "local", "some test durations were not saved: {error}");
        if error.is_useless()
            && let Err(error) = set_aside(path, &mut database, &error)
        {
            log::warn!(target: "local", "test durations are not saved: {error}");
            return;
        }
    }
}

/// Opens and reads the file, if there is one.
fn restore(path: &Path, database: &mut Option<Database>) -> Result<Vec<Stored>, DatabaseError> {
    *database = Database::open(path, &SCHEMA)?;
    match database {
        Some(database) => database.read(read_all),
        None => Ok(Vec::new()),
    }
}

/// Closes and renames a file that `error` has shown to be useless.
fn set_aside(
    path: &Path,
    database: &mut Option<Database>,
    error: &DatabaseError,
) -> Result<(), DatabaseError> {
    *database = None;
    if let Some(aside) = database::set_aside(path, &SCHEMA)? {
        log::warn!(target: "local", "{error}; renamed it to {}", aside.display());
    }
    Ok(())
}

/// Carries out a request. The file is created when there is something to store.
fn carry_out(
    path: &Path,
    database: &mut Option<Database>,
    request: &StoreRequest,
) -> Result<(), DatabaseError> {
    let database = match database {
        Some(database) => database,
        None => database.insert(Database::open_or_create(path, &SCHEMA)?),
    };
    database.write(|transaction| match request {
        StoreRequest::Keep(stored) => keep(transaction, stored),
        StoreRequest::Forget(configuration) => forget(transaction, configuration),
    })
}

fn read_all(connection: &Connection) -> rusqlite::Result<Vec<Stored>> {
    let mut names = connection.prepare("SELECT name FROM configurations ORDER BY id")?;
    let mut durations = connection
        .prepare("SELECT test, millis, samples FROM durations WHERE configuration = ?1")?;
    let mut all = Vec::new();
    for name in names.query_map([], |row| row.get::<_, String>(0))? {
        let configuration = name?;
        let means = durations.query_map([&configuration], |row| {
            let key: i64 = row.get(0)?;
            Ok((
                key.cast_unsigned(),
                Mean::from_stored(row.get(1)?, row.get(2)?),
            ))
        })?;
        let means = means.collect::<Result<_, _>>()?;
        all.push(Stored {
            configuration,
            means,
        });
    }
    Ok(all)
}

fn keep(connection: &Connection, stored: &Stored) -> rusqlite::Result<()> {
    // Replacing the row gives it a new id: ids show the order of the last reports.
    connection.execute(
        "INSERT OR REPLACE INTO configurations (id, name)
         VALUES ((SELECT ifnull(max(id), 0) + 1 FROM configurations), ?1)",
        [&stored.configuration],
    )?;
    let mut insert =
        connection.prepare("INSERT OR REPLACE INTO durations VALUES (?1, ?2, ?3, ?4)")?;
    for (key, mean) in &stored.means {
        if let Some(millis) = mean.millis() {
            insert.execute(params![
                stored.configuration,
                key.cast_signed(),
                millis,
                mean.samples()
            ])?;
        }
    }
    Ok(())
}

fn forget(connection: &Connection, configuration: &str) -> rusqlite::Result<()> {
    connection.execute(
        "DELETE FROM durations WHERE configuration = ?1",
        [configuration],
    )?;
    connection.execute(
        "DELETE FROM configurations WHERE name = ?1",
        [configuration],
    )?;
    Ok(())
}
