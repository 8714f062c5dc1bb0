//! What changes under a run. Engines are compared with their content at the run's start. Other inputs are compared
//! with the scan, which only a run with peers makes.
//!
//! | file | holds |
//! |---|---|
//! | `watch` | [`InputWatch`]: names changed files, marks results, and ends the run if an engine changes |
//! | `engines` | the files of the engines |
//! | `scanned` | the scanned files, and which of them a test uses |
//!
//! Threads: a test's files are looked at by the thread that ran it or made its case, and all files now and then by a
//! thread of the watch.

mod engines;
mod scanned;
mod watch;

pub use watch::{InputWatch, SentChanges, WatchOptions};
