//! The history of earlier runs, as a run reads and writes it.
//!
//! ```text
//!            a run                                                           the daemon of this host
//!   lister ──waits briefly──▶ DurationEstimates ◀── own means ── history thread
//!   scheduler ──expected?───▶                   ◀── the daemon's ◀───── Durations ◀── DurationStore's thread
//!                                      (only if the tree has none)          ▲               │
//!   aggregator ──▶ Recorder ──batches──▶ history thread ──▶ HistoryDb   durations           ▼
//!                                                └──────at the end──────────┘    data/durations.sqlite
//! ```
//!
//! | file | holds |
//! |---|---|
//! | `estimates` | the expected durations of a run, in memory |
//! | `writer` | the thread of a run that reads and writes the history, and the reporter that feeds it |

mod estimates;
#[cfg(test)]
mod tests;
mod writer;

pub use estimates::DurationEstimates;
pub use writer::{HistoryWriter, Kept, Recorder};
