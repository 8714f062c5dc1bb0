//! How a run looks to people and to programs, and how it is recorded.
//!
//! Everything here consumes the [events](flotilla_messages::Event) of a run through the trait
//! [`Reporter`](flotilla_messages::Reporter). No reporter knows who produces the events, so the replay of a record gives
//! the same output as the run did.
//!
//! # A tour
//!
//! Each part imports only those above it, and `console` and `files` do not import each other.
//!
//! - `text` formats numbers, and writes to a [`Console`].
//! - [`record`] turns events into the lines of an event log, keeps logs as records, and turns them into events again.
//! - `results` has what the next two both say about a run, and their [`Context`].
//! - `console` prints a run. It has one *style* of progress (`-p`): [`Bar`] on a terminal, [`Plain`] elsewhere, or one of
//!   V8's and Node's. The first two show failures as [`Blocks`]. [`Header`] and [`Ending`] print the first and the last
//!   lines in every style.
//! - `files` has [`Json`], [`Junit`] and the other reports for programs. They take their files from [`ReportFiles`], which
//!   checks them before the run and knows afterwards whether all were written.
//! - [`why`], [`diff`], [`page_of`] and [`trace_of`] explain a run that is over.
//!
//! What tests print is not trusted: it passes through [`printable`] before it reaches a terminal.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the stream is closed or full"
)]

#[macro_use]
mod text;

mod console;
pub mod diff;
mod files;
mod html;
pub mod record;
mod results;
#[cfg(test)]
mod tests;
pub mod why;

pub use console::blocks::{Blocks, Novelty};
pub use console::echo::{Commands, PassOn, WithoutOutput};
pub use console::ending::Ending;
pub use console::header::{Header, name_part, overview, random_order};
pub use console::known::KnownFailures;
pub use console::matrix::{Matrix, MatrixReporter};
pub use console::repeats::Repeats;
pub use console::styles::Plain;
pub use console::styles::bar::Bar;
pub use console::styles::v8::{Compact, Dots, Stream, Verbose};
pub use console::times::Times;
pub use files::conformance::{Conformance, Scorer};
pub use files::expectations::{Expectations, OldList};
pub use files::github::{Github, GithubStep};
pub use files::json::{Json, JsonCounts, TestNames};
pub use files::junit::Junit;
pub use files::keep::Keep;
pub use files::regenerate::Regenerate;
pub use files::tap::Tap;
pub use files::v8_logs::{Completion, Flakiness, Schedule, SystemMemory};
pub use files::wptreport::WptReport;
pub use files::{Delivery, ReportError, ReportFile, ReportFiles, is_protected};
pub use html::from_record::{page_of, run_title, trace_of};
pub use record::Rerun;
pub use results::choices::{ProgressStyle, ShowOutput};
pub use results::compiled::FailedFiles;
pub use results::context::{BlockCount, Context, Reported, ShownOutput};
pub use results::slowest::CUTOFF;
pub use results::summary::summary_line;
pub use text::notice::for_stderr;
pub use text::stream::{Console, Style};
pub use text::{format, printable, terminal};
pub use why::trail::Explain;
