//! Flotilla's reporters: console output, report files, and the recording and replay of runs.
//!
//! Everything here consumes a run's [events](flotilla_messages::Event) through the
//! [`Reporter`](flotilla_messages::Reporter) trait. Reporters do not know where the events come
//! from, so replaying a recorded run produces the same output as the original.
//!
//! # Modules
//!
//! Each module imports only those listed above it, and `console` and `files` do not import each
//! other.
//!
//! - `text` formats numbers and writes to a [`Console`].
//! - [`record`] serializes events to an event log, stores logs as run records, and reads them back.
//! - `results` contains the formatting that `console` and `files` share, and their [`ReporterContext`].
//! - `console` prints a run in one progress *style* (`-p`): [`ProgressBarReporter`] on a terminal, [`PlainReporter`]
//!   elsewhere, or one of V8's and Node's styles. The first two show failures through a [`FailureBlockPrinter`].
//!   [`HeaderReporter`] and [`FooterReporter`] print the first and last lines in every style.
//! - `files` contains [`JsonReporter`], [`JunitReporter`] and the other machine-readable reports. They obtain their
//!   files from [`ReportFiles`], which validates them before the run and tracks whether all were
//!   written.
//! - [`why`], [`diff`], `html` and [`RunAnalysis`] analyse a finished run.
//!
//! Test output is untrusted: it passes through [`printable`] before it reaches a terminal.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the stream is closed or full"
)]

#[macro_use]
mod text;

mod analysis;
mod console;
pub mod diff;
mod files;
mod html;
pub mod record;
mod results;
#[cfg(test)]
mod tests;
pub mod why;

pub use analysis::{AnalysisReports, EarlierRun, RunAnalysis};
pub use console::blocks::{FailureBlockPrinter, HistoryNoteFn};
pub use console::echo::{CommandEchoReporter, OutputForwarder, OutputStrippingReporter};
pub use console::footer::FooterReporter;
pub use console::header::{HeaderReporter, name_parts, overview, random_order};
pub use console::known_failures::KnownFailureReporter;
pub use console::matrix::{MatrixReporter, VerdictMatrix};
pub use console::repeats::RepeatSummaryReporter;
pub use console::slowest_tests::SlowestTestsReporter;
pub use console::styles::PlainReporter;
pub use console::styles::bar::ProgressBarReporter;
pub use console::styles::v8::{CompactReporter, DotsReporter, StreamReporter, VerboseReporter};
pub use diff::run_title;
pub use files::compiled_files::CompiledFileSaver;
pub use files::conformance::{ConformanceReporter, ScoreAccumulator};
pub use files::expectations::{ExpectationListWriter, UnmatchedLineFinder};
pub use files::expected_output::ExpectedOutputUpdater;
pub use files::github::{GithubEnvironment, GithubReporter};
pub use files::json::{JsonCounts, JsonReporter};
pub use files::junit::JunitReporter;
pub use files::tap::TapReporter;
pub use files::update_commands::UpdateCommands;
pub use files::wptreport::WptReporter;
pub use files::{DeliveryTracker, ReportError, ReportFile, ReportFiles, is_protected};
pub use html::ReportPage;
pub use record::RerunCommand;
pub use results::compiled::SavedCompiledFiles;
pub use results::console_options::{ProgressStyle, ShowOutputOption};
pub use results::context::{
    FailureBlockLimit, OutputDisplayPolicy, ReporterContext, ShownFailures,
};
pub use results::slowest::DEFAULT_SLOW_TESTS_CUTOFF;
pub use results::summary::summary_line;
pub use text::notice::{exit_with_usage_error, print_error, print_notice};
pub use text::stream::{Console, TextStyle};
pub use text::{format, printable, terminal};
