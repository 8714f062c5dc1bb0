//! The progress styles of V8's upstream runner.
//!
//! - `mono` and `color` rewrite one status line for every test.
//! - `dots` prints one character per test, fifty per line, and the failures at the end.
//! - `verbose` prints one line per test; `ci` prints little, but keeps a bot from assuming that the
//!   run hangs.
//! - `stream` prints verdict and name, without the stray `s` that V8 prints after the name.

use std::time::Duration;

use flotilla_messages::{
    Event, EventKind, Outcome, Reporter, ResultSource, RunStatus, RunningTest, TestReport,
};

use super::message;
use crate::console::styles::{self, ActiveTransfers};
use crate::results::context::ReporterContext;
use crate::results::failure;
use crate::text::format::{self, clause};
use crate::text::printable::{on_one_line, printable_text};
use crate::text::stream::{Console, TextStyle};

/// The status line is cut after this many characters and `...` is appended, as in V8.
const WIDTH: usize = 75;

/// A reporter that rewrites one status line.
pub struct CompactReporter {
    console: Console,
    context: ReporterContext,
    transfers: ActiveTransfers,
    status_width: usize,
}

impl CompactReporter {
    /// Creates a reporter that writes to `console`, in color if the console has colors.
    pub fn new(console: Console, context: ReporterContext) -> Self {
        Self {
            console,
            context,
            transfers: ActiveTransfers::default(),
            status_width: 0,
        }
    }

    fn draw_status(&mut self, event: &Event, name: &str) {
        let elapsed = format::clock(event.elapsed);
        let percent = format!("% {:3}", event.stats.percent());
        let passed = format!("+{:4}", event.stats.counts.expected);
        let failed = format!("-{:4}", event.stats.counts.unexpected);
        let prefix_width =
            elapsed.len() + percent.len() + passed.len() + failed.len() + "[|||]: ".len();
        let room = WIDTH.saturating_sub(prefix_width);
        let name = on_one_line(name);
        let name = printable_text(&name);
        let name = match name.char_indices().nth(room) {
            Some((cut, _)) => format!("{}...", &name[..cut]),
            None => name.into_owned(),
        };
        let line = format!(
            "[{elapsed}|{}|{}|{}]: {name}",
            self.console.styled(TextStyle::Percent, &percent),
            self.console.styled(TextStyle::Good, &passed),
            self.console.styled(TextStyle::Bad, &failed),
        );
        let clear = self.take_erase_sequence();
        self.status_width = prefix_width + name.chars().count();
        self.console.write_after(&clear, line.as_bytes());
    }

    /// Returns the text that erases the status line.
    fn take_erase_sequence(&mut self) -> String {
        match std::mem::take(&mut self.status_width) {
            0 => String::new(),
            _ if self.console.color() => "\x1b[1K\r".into(),
            status_width => format!("\r{}\r", " ".repeat(status_width)),
        }
    }

    fn print(&mut self, text: &str) {
        let clear = self.take_erase_sequence();
        self.console.write_after(&clear, text.as_bytes());
    }
}

impl Reporter for CompactReporter {
    fn event(&mut self, event: &Event) {
        self.transfers.note(&event.kind);
        if let Some(text) = message(event) {
            self.print(&format!("{text}\n"));
        }
        match &event.kind {
            EventKind::Finished(report) => {
                let block = failure::block(report, &self.context, &self.console);
                if !block.is_empty() {
                    self.print(&block);
                }
                self.draw_status(event, &report.name.path());
            }
            EventKind::Rerun(report) => {
                let block = failure::rerun(report, &self.context, &self.console);
                self.print(&block);
                self.draw_status(event, &report.name.path());
            }
            EventKind::RunFinished(_) => {
                self.draw_status(event, "Done");
                self.status_width = 0;
                self.console.line("");
            }
            EventKind::Sending { .. } => {
                if let Some(line) = self.transfers.line() {
                    self.draw_status(event, &line);
                }
            }
            // Clear the status line, since the user's shell is about to print its prompt there.
            EventKind::Pausing => self.print(""),
            _ => {}
        }
    }
}

/// A reporter that prints one character per test.
pub struct DotsReporter {
    console: Console,
    context: ReporterContext,
    failures: String,
}

impl DotsReporter {
    /// Creates a reporter that writes to `console`.
    pub fn new(console: Console, context: ReporterContext) -> Self {
        Self {
            console,
            context,
            failures: String::new(),
        }
    }
}

impl Reporter for DotsReporter {
    fn event(&mut self, event: &Event) {
        if let Some(text) = message(event) {
            self.console.line(&format!("\n{text}"));
        }
        match &event.kind {
            EventKind::Finished(report) => {
                let mark = match report.outcome {
                    Outcome::Skip => "S",
                    _ if report.as_expected => ".",
                    Outcome::Crash => "C",
                    Outcome::Timeout => "T",
                    Outcome::Fail | Outcome::Pass => "F",
                };
                let before = event.stats.counts.finished().saturating_sub(1);
                let line_end = if before > 0 && before.is_multiple_of(50) {
                    "\n"
                } else {
                    ""
                };
                self.console.write(format!("{line_end}{mark}").as_bytes());
                self.failures += &failure::blocks(report, &self.context, &self.console);
            }
            EventKind::RunFinished(_) => {
                self.console.line("");
                self.console.write(self.failures.as_bytes());
            }
            _ => {}
        }
    }
}

/// After this long without a line, `verbose` lists the running tests.
const VERBOSE_SILENCE: Duration = Duration::from_secs(30);
/// After this long without a line, `ci` prints the time.
const CI_SILENCE: Duration = Duration::from_mins(1);

/// A reporter that prints one line per test, or a heartbeat every minute, and the failures at the
/// end.
pub struct VerboseReporter {
    console: Console,
    context: ReporterContext,
    quiet: bool,
    /// When the last line was written, relative to the start of the run.
    last_line_at: Duration,
    failures: String,
}

impl VerboseReporter {
    /// Creates a reporter that writes to `console`. `quiet` selects the `ci` style instead of
    /// `verbose`.
    pub fn new(console: Console, context: ReporterContext, quiet: bool) -> Self {
        Self {
            console,
            context,
            quiet,
            last_line_at: Duration::ZERO,
            failures: String::new(),
        }
    }

    fn line(&mut self, text: &str, now: Duration) {
        self.console.line(text);
        self.last_line_at = now;
    }
}

impl Reporter for VerboseReporter {
    fn event(&mut self, event: &Event) {
        if let Some(text) = message(event) {
            self.line(&text, event.elapsed);
        }
        match &event.kind {
            EventKind::Finished(report) => {
                self.failures += &failure::blocks(report, &self.context, &self.console);
                if !self.quiet {
                    self.line(&verbose_line(report), event.elapsed);
                }
            }
            EventKind::Rerun(report) if !self.quiet => {
                self.line(
                    &format!("{}; rerunning", verbose_line(report)),
                    event.elapsed,
                );
            }
            EventKind::Slow(test) if !self.quiet => {
                self.line(&styles::slow_line(test, event.elapsed), event.elapsed);
            }
            EventKind::RunFinished(_) => {
                self.line("", event.elapsed);
                self.console.write(self.failures.as_bytes());
            }
            _ => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        let silence = status.elapsed.saturating_sub(self.last_line_at);
        if self.quiet && silence >= CI_SILENCE {
            self.line(&format::time(status.at), status.elapsed);
        } else if !self.quiet && silence >= VERBOSE_SILENCE {
            let mut text = String::from("Still working:");
            for RunningTest { name, since, .. } in &status.running {
                let age = status.elapsed.saturating_sub(*since).as_secs();
                text.push_str(&format!("\n  {name} for {age} s"));
            }
            self.line(&text, status.elapsed);
        }
    }
}

/// Formats `mjsunit/a default: pass` like V8, but with XFAIL for a known failure and XPASS for an
/// unexpected pass. Appends the reason if the test skipped itself, and any processes it leaked. A
/// test that ran several times lists all attempts, as in V8 since 9.3: `mjsunit/a default: FAIL
/// PASS`.
fn verbose_line(report: &TestReport) -> String {
    let verdict =
        if report.outcome == Outcome::Pass && report.as_expected && report.earlier.is_empty() {
            "pass".to_owned()
        } else {
            report
                .attempts()
                .map(|attempt| attempt.verdict().as_str())
                .collect::<Vec<_>>()
                .join(" ")
        };
    let place = clause(" (on ", report.place.peer(), ")");
    let reason = clause(": ", report.skip_reason(), "");
    let left = clause("; left behind: ", report.leftovers(), "");
    let changed = clause("; ", report.changed_note(), "");
    let shortcut = clause("; ", report.shortcut().map(ResultSource::as_str), "");
    let path = report.name.path();
    let name = on_one_line(&path);
    let variant = report.name.variant_and_detail();
    format!("{name} {variant}: {verdict}{place}{reason}{left}{changed}{shortcut}")
}

/// A reporter that prints a verdict and a name per line.
pub struct StreamReporter {
    console: Console,
    /// Set if test output should be shown, which V8 does not do.
    context: Option<ReporterContext>,
}

impl StreamReporter {
    /// Creates a reporter that writes to `console`. With a `context`, it also shows the output of
    /// tests.
    pub fn new(console: Console, context: Option<ReporterContext>) -> Self {
        Self { console, context }
    }
}

impl Reporter for StreamReporter {
    fn event(&mut self, event: &Event) {
        if let Some(text) = message(event) {
            self.console.line(&text);
        }
        if let EventKind::Finished(report) = &event.kind {
            let verdict = match report.outcome {
                Outcome::Skip => "SKIP",
                _ if report.as_expected => "PASS",
                Outcome::Pass => "UNEXPECTED PASS",
                other => other.as_str(),
            };
            self.console
                .line(&format!("{verdict}: {}", on_one_line(&report.name.path())));
            if let Some(context) = &self.context {
                let block = failure::block(report, context, &self.console);
                self.console.write(block.as_bytes());
            }
        }
    }
}
