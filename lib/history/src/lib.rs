//! Stores test durations and outcomes from earlier runs in an SQLite file.
//!
//! Each run starts a [`HistoryWriter`], whose thread loads each build's history into
//! [`PastResults`] so that the scheduler can start long tests first. The run's [`VerdictRecorder`] sends
//! verdicts to the same thread, which merges each one into the test's [`TestRecord`]. Commands such as
//! `runner history` read these records through a [`HistoryReader`].
//!
//! ```text
//!   lister ──waits briefly──▶ PastResults ◀───results── history thread ◀──▶ HistoryDb
//!   scheduler ──expected?───▶                                 ▲
//!   aggregator ──▶ VerdictRecorder ──────batches──────────────┘
//! ```
//!
//! The history is best-effort and never fails a run. Unreadable data is treated as unknown,
//! unwritable data is dropped, and a one-line notice reports the problem.

mod configuration;
mod database;
mod history_db;
mod history_file;
mod machine_speeds;
mod past_results;
mod reader;
mod record;
mod schema;
#[cfg(test)]
mod tests;
mod writer;

pub use configuration::{BuildHistory, ConfigurationNames};
pub use database::{DatabaseError, check_writable};
pub use history_db::MAX_LOOKUPS;
pub use past_results::{LastResult, PastResults};
pub use reader::{HistoryReader, LastFailure, LastRun, OutstandingTest, TestHistory};
pub use record::{MeanDuration, OrdinaryRun, TestRecord, UnrunTest};
pub use writer::{HistoryWriter, VerdictRecorder};
