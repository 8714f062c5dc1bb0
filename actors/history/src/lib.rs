//! The history of earlier runs: the durations and outcomes of tests, in SQLite files.
//!
//! A run starts a [`HistoryWriter`]. Its thread reads the build's file into [`KnownResults`], by which the
//! scheduler starts long tests first. The run's [`Recorder`] hands verdicts to the same thread, which folds each into the
//! test's [`Record`]. Commands such as `runner history` read these records through a [`HistoryReader`]. The daemon keeps
//! the durations of all runs on its machine in a [`DurationStore`], for builds that have no history yet.
//!
//! ```text
//!            a run                                                         the daemon of this machine
//!   lister ──waits briefly──▶ KnownResults    ◀── own results ── history thread
//!   scheduler ──expected?───▶                   ◀── the daemon's ◀───── Durations ◀── DurationStore's thread
//!                                      (only if the tree has none)          ▲               │
//!   aggregator ──▶ Recorder ──batches──▶ history thread ──▶ HistoryDb   durations           ▼
//!                                                └──────at the end──────────┘    data/durations.sqlite
//! ```
//!
//! The history never makes a run fail. What cannot be read is unknown, what cannot be written is lost, and one line
//! reports it.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod database;
mod digests;
mod duration_store;
mod history_db;
mod known;
mod record;
#[cfg(test)]
mod tests;
mod writer;

pub use database::DatabaseError;
pub use digests::EngineFiles;
pub use duration_store::{DurationStore, Restored, Stored};
pub use history_db::{HistoryReader, KeptTest};
pub use known::{KnownResults, LastResult};
pub use record::{Mean, Record, UnrunTest};
pub use writer::{HistoryWriter, Kept, Recorder};
