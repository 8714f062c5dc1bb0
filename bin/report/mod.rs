//! Reporters: how a run looks to people and programs. Each file has one reporter. All get the same events
//! ([`Event`](flotilla_messages::Event)), which carry the time and the counts.
//!
//! | folder | holds |
//! |---|---|
//! | `styles` | the styles of `-p`; each run has one |
//! | `extras` | additional output on the console |
//! | `files` | reports that are written to files |
//! | `why` | the answers of `runner why` |
//! | `pictures` | the HTML report and the trace of a recorded run |
//! | `shared` | code of several reporters: the console, failures, running tests, why a run ends early |
//!
//! | style or option | file |
//! |---|---|
//! | bar (terminals) | `styles/bar.rs`, and what it draws: `styles/bar_lines.rs` |
//! | plain (elsewhere) | `styles/plain.rs` |
//! | mono, color | `styles/compact.rs` |
//! | dots | `styles/dots.rs` |
//! | verbose, ci | `styles/verbose.rs` |
//! | stream | `styles/stream.rs` |
//! | tap, `--logfile` | `styles/tap.rs` |
//! | the first lines of a run | `extras/header.rs` |
//! | the last lines of a run | `extras/ending.rs` |
//! | `-v` | `extras/commands.rs` |
//! | `--explain` | `extras/explain.rs` |
//! | GitHub Actions | `extras/github.rs` |
//! | `--no-capture` | `extras/no_capture.rs` |
//! | `--time` | `extras/slowest.rs` |
//! | `--stress`, `--random-seed-stress-count` | `extras/repeats.rs` |
//! | test262, `--conformance` | `extras/conformance.rs` |
//! | `--json-test-results` | `files/json.rs` |
//! | in it: the names of all tests | `files/test_names.rs` |
//! | in it: one run of a test | `files/record.rs` |
//! | in it: the slowest and the largest runs | `files/top.rs` |
//! | `--junitout` | `files/junit.rs` |
//! | `--write-expectations` | `files/expectations.rs` |
//! | `--keep-compiled` | `files/keep.rs` |
//! | `--regenerate-expected-files` | `files/regenerate.rs` |
//! | `--ci-test-completion` | `files/completion.rs` |
//! | `--flakiness-results` | `files/flakiness.rs` |
//! | `--log-test-schedule` | `files/schedule.rs` |
//! | `--log-system-memory` | `files/system_memory.rs` |

mod extras;
mod files;
mod pictures;
#[cfg(test)]
mod recorded;
#[cfg(test)]
mod replay_tests;
mod shared;
#[cfg(test)]
mod snapshots;
mod styles;
pub mod why;

pub use extras::commands::Commands;
pub use extras::conformance::Conformance;
pub use extras::ending::{Ending, Rerun};
pub use extras::explain::Explain;
pub use extras::github::{Github, GithubStep};
pub use extras::header::{Header, overview, random_order};
pub use extras::no_capture::{PassOn, WithoutOutput};
pub use extras::repeats::Repeats;
pub use extras::slowest::{CUTOFF, Times};
pub use files::completion::Completion;
pub use files::expectations::{Expectations, OldList};
pub use files::file::{ReportError, ReportFile, is_protected, refuse_links};
pub use files::flakiness::Flakiness;
pub use files::json::{Json, JsonCounts};
pub use files::junit::Junit;
pub use files::keep::Keep;
pub use files::regenerate::Regenerate;
pub use files::report_files::ReportFiles;
pub use files::schedule::Schedule;
pub use files::system_memory::SystemMemory;
pub use files::test_names::TestNames;
pub use pictures::data::{PageChange, PageChanges};
pub use pictures::html_report::{AboutRun, HtmlReport};
pub use pictures::timeline::Timeline;
pub use pictures::trace::trace;
pub use shared::compiled::FailedFiles;
pub use shared::console::Console;
pub use shared::context::{Context, ShownOutput};
pub use shared::counts::line as summary_line;
pub use shared::reported::Reported;
pub use shared::scores::Scorer;
pub use styles::bar::Bar;
pub use styles::compact::Compact;
pub use styles::dots::Dots;
pub use styles::plain::Plain;
pub use styles::stream::Stream;
pub use styles::tap::Tap;
pub use styles::verbose::Verbose;
