//! How a run looks to people and to programs, and how it is recorded.
//!
//! Everything here consumes the [events](flotilla_messages::Event) of a run through the trait
//! [`Reporter`](flotilla_messages::Reporter). No reporter knows who produces the events, so the replay of a record gives
//! the same output as the run did.
//!
//! # A tour
//!
//! - A run has one *style* of progress (`-p`): [`Bar`] on a terminal, [`Plain`] elsewhere, or one of V8's and Node's.
//!   The first two show failures as [`Blocks`]. [`Header`] and [`Ending`] print the first and the last lines in every style. They all write to a [`Console`].
//! - [`Json`], [`Junit`] and the other reports for programs take their files from [`ReportFiles`], which checks them
//!   before the run and knows afterwards whether all were written.
//! - [`record`] turns events into the lines of an event log, keeps logs as records, and turns them into events again.
//! - [`why`], [`diff`], [`page_of`] and [`trace_of`] explain a run that is over.
//!
//! What tests print is not trusted: it passes through [`printable`] before it reaches a terminal.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the stream is closed or full"
)]

#[macro_use]
pub mod printable;

mod blocks;
mod choices;
mod compiled;
mod conformance;
mod console;
mod context;
pub mod diff;
mod echo;
mod ending;
mod failed_tests;
mod failure;
mod files;
pub mod format;
mod github;
mod header;
mod html;
mod matrix;
pub mod record;
mod repeats;
mod slowest;
mod styles;
pub mod terminal;
#[cfg(test)]
mod tests;
mod timeline;
pub mod why;

pub use blocks::{Blocks, Novelty};
pub use choices::{ProgressStyle, ShowOutput};
pub use compiled::{FailedFiles, Keep};
pub use conformance::{Conformance, Scorer};
pub use console::{Console, Style};
pub use context::{BlockCount, Context, Reported, ShownOutput};
pub use echo::{Commands, PassOn, WithoutOutput};
pub use ending::{Ending, Rerun, summary_line};
pub use files::expectations::{Expectations, OldList};
pub use files::json::{Json, JsonCounts, TestNames};
pub use files::junit::Junit;
pub use files::regenerate::Regenerate;
pub use files::v8_logs::{Completion, Flakiness, Schedule, SystemMemory};
pub use files::wptreport::WptReport;
pub use files::{ReportError, ReportFile, ReportFiles, is_protected};
pub use github::{Github, GithubStep};
pub use header::{Header, name_part, overview, random_order};
pub use html::from_record::{page_of, run_title, trace_of};
pub use matrix::{Matrix, MatrixReporter};
pub use repeats::Repeats;
pub use slowest::{CUTOFF, Times};
pub use styles::Plain;
pub use styles::bar::Bar;
pub use styles::tap::Tap;
pub use styles::v8::{Compact, Dots, Stream, Verbose};
pub use why::trail::Explain;
