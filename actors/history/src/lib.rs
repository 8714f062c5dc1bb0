//! The history of earlier runs: the durations and outcomes of tests, in an SQLite file.
//!
//! A run starts a [`HistoryWriter`]. Its thread reads the build's file into [`KnownResults`], by which the
//! scheduler starts long tests first. The run's [`Recorder`] hands verdicts to the same thread, which folds each into the
//! test's [`Record`]. Commands such as `runner history` read these records through a [`HistoryReader`].
//!
//! ```text
//!   lister ──waits briefly──▶ KnownResults ◀──results── history thread ◀──▶ HistoryDb
//!   scheduler ──expected?───▶                                 ▲
//!   aggregator ──▶ Recorder ─────────────batches──────────────┘
//! ```
//!
//! The history never makes a run fail. What cannot be read is unknown, what cannot be written is lost, and one line
//! reports it.

mod database;
mod digests;
mod history_db;
mod known;
mod record;
#[cfg(test)]
mod tests;
mod writer;

pub use database::DatabaseError;
pub use digests::EngineFiles;
pub use history_db::{HistoryReader, KeptTest};
pub use known::{KnownResults, LastResult};
pub use record::{Mean, Record, UnrunTest};
pub use writer::{HistoryWriter, Recorder};
