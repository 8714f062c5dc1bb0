//! The format of the history file, and the steps that lead to it from earlier formats.

/// Distinguishes our files from those of other programs (PRAGMA application_id).
pub(super) const APPLICATION_ID: i32 = i32::from_be_bytes(*b"FLhs");

/// The version that this program writes (PRAGMA user_version).
pub(super) const VERSION: i32 = 1 + MIGRATIONS.len() as i32;

/// The statements that turn each format into the next, starting with format 1. They can call
/// [`history_key`](flotilla_messages::history_key). To change the format, add a step here, and edit
/// [`CREATE_TABLES`] to match.
pub(super) const MIGRATIONS: &[&str] = &[
    include_str!("migrations/1-to-2.sql"),
    include_str!("migrations/2-to-3.sql"),
    include_str!("migrations/3-to-4.sql"),
];

/// The statements that create the tables.
pub(super) const CREATE_TABLES: &str = "
        CREATE TABLE configurations (
            id INTEGER PRIMARY KEY,
            name TEXT NOT NULL UNIQUE      -- architecture, mode, engine, and options that change what tests do
        ) STRICT;
        CREATE TABLE tests (
            key INTEGER PRIMARY KEY,       -- FNV-1a of the id
            id TEXT NOT NULL,              -- the test's stable identity: suite, name, variant
            variation TEXT NOT NULL        -- the part of the printed name in brackets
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
            changed_from TEXT,             -- the outcome before the last change
            flaky INTEGER NOT NULL,        -- runs in which it failed and then passed
            last_flaky INTEGER NOT NULL,   -- as last_change
            flaky_last INTEGER NOT NULL,   -- whether it did in the last run
            seed INTEGER,                  -- of the last run, if it failed there and takes a seed
            zone TEXT,                     -- likewise, if TZ was set
            run INTEGER,                   -- the ordinary run that it made red, until it passes
            PRIMARY KEY (configuration, test)
        ) STRICT, WITHOUT ROWID;
        CREATE TABLE unrun (               -- tests that a run ended too early for, and that have not run since
            configuration INTEGER NOT NULL,
            test INTEGER NOT NULL,
            since INTEGER NOT NULL,        -- as results.last_run
            PRIMARY KEY (configuration, test)
        ) STRICT, WITHOUT ROWID;
        CREATE TABLE last_run (            -- at most one row: the last run without --rerun-failed
            id INTEGER NOT NULL,           -- its start, in nanoseconds since 1970
            command TEXT NOT NULL,         -- how to rerun its failures; only ever printed
            dir TEXT NOT NULL,             -- where that command works
            request TEXT NOT NULL DEFAULT '',        -- what it asks for, apart from engine and machines; only compared
            engine TEXT NOT NULL DEFAULT '',         -- what it tests; only compared
            engine_command TEXT NOT NULL DEFAULT ''  -- the command with options that name that engine
        ) STRICT;
        CREATE TABLE upkeep (              -- a row for each of the last days with runs
            pruned INTEGER NOT NULL        -- as results.last_run
        ) STRICT;
        INSERT INTO upkeep VALUES (0);
    ";
