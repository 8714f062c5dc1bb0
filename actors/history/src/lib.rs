//! The history of earlier runs: the durations and outcomes of tests.
//!
//! | file | holds |
//! |---|---|
//! | `mean` | a running mean of durations |
//! | `record` | what is kept of a test, and how a run changes it; no file, no clock |
//! | `digests` | tells whether a test or the engine has changed |
//! | `database` | opens an SQLite file: creates it, upgrades it, or renames it if it is damaged |
//! | `planted` | refuses links and other users' files in a build's `.flotilla` |
//! | `db` | the history file of a build: reads and writes its tables |
//! | `reader` | reads the same file, and changes nothing |
//! | `store` | the durations file of a daemon, and its thread |
//!
//! The history never makes a run fail. What cannot be read is unknown, what cannot be written is lost, and one line
//! reports it.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod database;
mod db;
mod digests;
mod mean;
mod planted;
mod reader;
mod record;
mod store;

pub use database::DatabaseError;
pub use db::HistoryDb;
pub use digests::{EngineFiles, TestDigests};
pub use mean::{MAX_SAMPLES, Mean};
pub use reader::{HistoryReader, KeptTest};
pub use record::{NewVerdict, Record, UnrunTest};
pub use store::{DurationStore, Restored, Stored};
