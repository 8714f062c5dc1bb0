//! The default style on a terminal: a progress bar with counts and the time remaining, above the
//! running tests.

use std::fmt::Write;
use std::time::Duration;

use flotilla_messages::wording::counted;
use flotilla_messages::{Event, EventKind, Reporter, RunStats, RunStatus, RunningTest};
use unicode_width::UnicodeWidthStr;

use super::message;
use crate::console::blocks::FailureBlockPrinter;
use crate::console::styles::ActiveTransfers;
use crate::text::format::{clock, shortened, span};
use crate::text::printable::printable_text;
use crate::text::stream::{Console, TextStyle};
use crate::text::terminal;

/// A reporter that draws the bar.
pub struct ProgressBarReporter {
    console: Console,
    blocks: FailureBlockPrinter,
    /// The verdict and name of the most recent failure, whose block may be printed much later.
    latest_failure: Option<String>,
    frame: ProgressBarFrame,
    estimate: TimeEstimator,
    transfers: ActiveTransfers,
    /// Returns the terminal's size in columns and rows.
    size: fn() -> (usize, usize),
    /// Whether the bar may be drawn now.
    may_draw: fn() -> bool,
}

impl ProgressBarReporter {
    /// Creates a bar on stdout, which must be a terminal. While the process is in the background,
    /// only whole lines are written.
    pub fn new(console: Console, blocks: FailureBlockPrinter) -> Self {
        Self {
            console,
            blocks,
            latest_failure: None,
            frame: ProgressBarFrame::default(),
            estimate: TimeEstimator::default(),
            transfers: ActiveTransfers::default(),
            size: terminal::size,
            may_draw: terminal::in_foreground,
        }
    }

    /// Writes lines above the bar.
    fn print(&mut self, text: &str) {
        if text.is_empty() {
            return;
        }
        if !(self.may_draw)() {
            self.frame.forget();
        }
        self.console
            .write_after(self.frame.erase_sequence(), text.as_bytes());
        self.console.write_after(&self.frame.redraw_sequence(), b"");
    }

    fn erase(&mut self) {
        if (self.may_draw)() {
            self.console.write_after(self.frame.erase_sequence(), b"");
        }
        self.frame.forget();
    }
}

impl Reporter for ProgressBarReporter {
    fn event(&mut self, event: &Event) {
        self.transfers.note(&event.kind);
        if let Some(text) = message(event) {
            self.print(&format!("{text}\n"));
        }
        match &event.kind {
            EventKind::Finished(report) if !report.as_expected => {
                self.latest_failure = Some(format!("{} {}", report.verdict(), report.name));
            }
            EventKind::Pausing | EventKind::Warning(_) | EventKind::RunFinished(_) => self.erase(),
            // Everything else is shown on the next tick.
            _ => {}
        }
        let blocks = self.blocks.event(event, &self.console);
        self.print(&blocks);
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        let blocks = self.blocks.tick(status, &self.console);
        self.print(&blocks);
        if !(self.may_draw)() {
            self.frame.forget();
            return;
        }
        let left = self.estimate.left(status.elapsed, &status.stats);
        let state = ProgressBarState {
            status,
            left,
            sending: self.transfers.line(),
            latest_failure: self.latest_failure.as_deref(),
        };
        let lines = bar_lines(&state, (self.size)(), &self.console);
        let drawn = self.frame.update_sequence(lines);
        self.console.write_after(&drawn, b"");
    }
}

/// One running test is listed for every this many rows of the terminal.
const ROWS_PER_TEST: usize = 6;
/// Below this width, the bar is hidden and running tests are listed without their peer.
const NARROW: usize = 60;
/// Below this width, the clock is dropped to make room for failures, and tests are listed without
/// their variant.
const VERY_NARROW: usize = 30;
/// The maximum width of the bar, without its brackets.
const MAX_BAR_WIDTH: usize = 20;

/// The state that the bar displays.
pub struct ProgressBarState<'a> {
    /// The state of the run.
    pub status: &'a RunStatus,
    /// The estimated time remaining, if known.
    pub left: Option<Duration>,
    /// A line describing the input transfer in progress.
    pub sending: Option<String>,
    /// The verdict and name of the most recent failure.
    pub latest_failure: Option<&'a str>,
}

/// Returns the lines for a terminal of the given size: the counts, the longest-running tests, the
/// latest failure and any transfer. Each is shorter than the width. `console` only applies colors.
fn bar_lines(
    state: &ProgressBarState<'_>,
    (columns, rows): (usize, usize),
    console: &Console,
) -> Vec<String> {
    // Avoid the last column: terminals disagree on where the cursor ends up after it.
    let room = columns.saturating_sub(1).max(1);
    let RunStatus {
        elapsed, running, ..
    } = state.status;
    let mut lines = vec![counts(state, room, console)];
    let most = (rows / ROWS_PER_TEST).max(1);
    lines.extend(
        running
            .iter()
            .take(most)
            .map(|test| running_test_line(test, *elapsed, room)),
    );
    if let Some(failure) = state.latest_failure
        && rows > ROWS_PER_TEST
    {
        let failure = printable_text(failure);
        lines.push(console.styled(TextStyle::Bad, &shortened(&failure, room)));
    }
    // A peer chooses its own name, so sanitize it.
    let sending = state.sending.as_deref().map(printable_text);
    lines.extend(sending.map(|line| shortened(&line, room).into_owned()));
    lines
}

/// Formats `1:23 [=====>      ] 32/400, 2 failed, 21 s left, 2 peers`, omitting the parts that do
/// not fit.
fn counts(state: &ProgressBarState<'_>, room: usize, console: &Console) -> String {
    let RunStatus {
        elapsed,
        stats,
        peers,
        ..
    } = state.status;
    let finished = stats.counts.finished();
    let all = stats.listed;
    let clock = clock(*elapsed);
    let numbers = format!("{finished}/{all}");
    let mut line = if room + 1 >= VERY_NARROW {
        format!("{clock} {numbers}")
    } else {
        numbers.clone()
    };
    let mut width = line.len();
    if room + 1 >= NARROW {
        let whole = (room / 6).min(MAX_BAR_WIDTH);
        let full = (whole as u64 * finished)
            .checked_div(all.max(finished))
            .unwrap_or(0) as usize;
        let tip = if full < whole { ">" } else { "" };
        let bar = format!("{}{tip}", "=".repeat(full));
        line = format!(
            "{clock} [{}] {numbers}",
            console.styled(TextStyle::Place, &format!("{bar:whole$}"))
        );
        width += whole + "[] ".len();
    }
    let some = |count: u64, what: &str| (count > 0).then(|| format!("{count} {what}"));
    let peers = (*peers > 0).then(|| counted(peers, "peer"));
    for (style, part) in [
        (TextStyle::Bad, some(stats.counts.failed(), "failed")),
        (
            TextStyle::Bad,
            some(stats.counts.passed_unexpectedly, "XPASS"),
        ),
        (
            TextStyle::Plain,
            (!stats.listing_complete).then(|| "still listing".to_owned()),
        ),
        (
            TextStyle::Plain,
            state
                .left
                .map(|left| format!("{} left", span(left.as_secs().max(1)))),
        ),
        (TextStyle::Plain, peers),
    ] {
        let Some(part) = part.filter(|part| width + ", ".len() + part.len() <= room) else {
            continue;
        };
        width += ", ".len() + part.len();
        line = format!("{line}, {}", console.styled(style, &part));
    }
    line
}

/// Formats `0:12 mjsunit/array-sort (default) on 10.92.0.2`.
fn running_test_line(test: &RunningTest, elapsed: Duration, room: usize) -> String {
    let time = clock(elapsed.saturating_sub(test.since));
    let place = match test.place.peer() {
        Some(peer) if room + 1 >= NARROW => {
            format!(" on {}", shortened(&printable_text(peer), room / 4))
        }
        _ => String::new(),
    };
    let rest = room.saturating_sub(time.len() + 1 + place.width());
    let name = if room + 1 >= VERY_NARROW {
        test.name.to_string()
    } else {
        test.name.path()
    };
    format!("{time} {}{place}", shortened(&printable_text(&name), rest))
}

/// The lines currently on screen.
///
/// The cursor always rests at the start of the first line. A terminal that reflows on resize keeps
/// it there, so everything after it can be overwritten without knowing how many rows it occupies.
#[derive(Debug, Default)]
pub struct ProgressBarFrame {
    lines: Vec<String>,
}

impl ProgressBarFrame {
    /// Returns the text that replaces the current lines with `lines`, or an empty string if nothing
    /// changed. Each line must be shorter than the terminal's width.
    pub fn update_sequence(&mut self, lines: Vec<String>) -> String {
        if lines == self.lines {
            return String::new();
        }
        self.lines = lines;
        self.redraw_sequence()
    }

    /// Returns the text that draws the same lines again, after something else was written.
    fn redraw_sequence(&self) -> String {
        let Some(below) = self.lines.len().checked_sub(1) else {
            return String::new();
        };
        // Overwrite each line before erasing its remainder. Erasing first would flicker.
        let mut text = format!("\r{}\x1b[K\x1b[J\r", self.lines.join("\x1b[K\r\n"));
        if below > 0 {
            // Writing to a `String` cannot fail.
            let _ = write!(text, "\x1b[{below}A");
        }
        text
    }

    /// Returns the text that erases the lines until they are drawn again.
    fn erase_sequence(&self) -> &'static str {
        if self.lines.is_empty() {
            ""
        } else {
            "\r\x1b[J"
        }
    }

    /// Forgets the lines, because they were erased or another process now owns the terminal.
    pub fn forget(&mut self) {
        self.lines.clear();
    }
}

/// Estimates the time remaining from the throughput so far. The estimate is recomputed on each
/// verdict and only counts down in between, so a hanging test does not make it grow.
#[derive(Debug, Default)]
struct TimeEstimator {
    /// The number of verdicts at the last estimate.
    finished: u64,
    /// The estimated end of the run, relative to its start.
    end: Duration,
}

impl TimeEstimator {
    /// Returns the time remaining. Returns `None` before the first verdict, while tests are still
    /// being listed, and once the estimate is exceeded.
    pub fn left(&mut self, elapsed: Duration, stats: &RunStats) -> Option<Duration> {
        let finished = stats.counts.finished();
        if !stats.listing_complete || finished == 0 {
            return None;
        }
        if finished != self.finished {
            let total_seconds =
                elapsed.as_secs_f64() * stats.listed.max(finished) as f64 / finished as f64;
            self.finished = finished;
            self.end = Duration::try_from_secs_f64(total_seconds).unwrap_or(Duration::MAX);
        }
        self.end.checked_sub(elapsed).filter(|left| !left.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use flotilla_messages::{ExecutionPlace, RunStats, TestName, VerdictCounts};
    use insta::assert_snapshot;
    use proptest::prelude::*;

    use super::*;

    impl ProgressBarReporter {
        /// Creates a bar on a terminal of this size, in the foreground.
        pub(crate) fn with_size(
            console: Console,
            blocks: FailureBlockPrinter,
            size: fn() -> (usize, usize),
        ) -> Self {
            Self {
                size,
                may_draw: || true,
                ..Self::new(console, blocks)
            }
        }
    }

    fn running(name: &str, variant: &str, place: ExecutionPlace, since: u64) -> RunningTest {
        let name = TestName {
            suite: "own".into(),
            name: name.into(),
            variant: variant.into(),
            detail: None,
            is_only_variant: false,
        };
        RunningTest {
            name,
            place,
            since: Duration::from_secs(since),
            timeout: Duration::from_mins(1),
        }
    }

    /// A run of 400 tests on three machines after 83 seconds. Two tests hang.
    fn hanging() -> RunStatus {
        let counts = VerdictCounts {
            expected: 297,
            unexpected: 3,
            crashed: 1,
            passed_unexpectedly: 1,
            ..VerdictCounts::default()
        };
        RunStatus {
            at: SystemTime::UNIX_EPOCH,
            elapsed: Duration::from_secs(83),
            stats: RunStats {
                listed: 400,
                listing_complete: true,
                running: 6,
                counts,
            },
            running: vec![
                running(
                    "hang-forever-in-the-parser",
                    "default",
                    ExecutionPlace::Local,
                    12,
                ),
                running(
                    "regress/regress-crbug-1234567-with-a-long-name",
                    "stress",
                    ExecutionPlace::Peer("10.92.0.2".into()),
                    50,
                ),
                running(
                    "short",
                    "default",
                    ExecutionPlace::Peer("build-machine-in-the-cellar.example.org".into()),
                    81,
                ),
                running("parser/deep/case-165", "default", ExecutionPlace::Local, 82),
                running("parser/deep/case-166", "default", ExecutionPlace::Local, 82),
                running("parser/deep/case-167", "default", ExecutionPlace::Local, 83),
            ],
            peers: 2,
        }
    }

    fn drawn(status: &RunStatus, size: (usize, usize)) -> String {
        let left = Some(Duration::from_secs(27));
        let sending = None;
        let lines = bar_lines(
            &ProgressBarState {
                status,
                left,
                sending,
                latest_failure: Some("FAIL own/parser/unterminated-string (default)"),
            },
            size,
            &Console::monochrome(),
        );
        lines.join("\n")
    }

    #[test]
    fn of_20_columns() {
        assert_snapshot!(drawn(&hanging(), (20, 24)));
    }

    #[test]
    fn of_40_columns() {
        assert_snapshot!(drawn(&hanging(), (40, 24)));
    }

    #[test]
    fn of_80_columns() {
        assert_snapshot!(drawn(&hanging(), (80, 24)));
    }

    #[test]
    fn of_130_columns_and_60_rows() {
        assert_snapshot!(drawn(&hanging(), (130, 60)));
    }

    #[test]
    fn while_tests_are_listed_and_inputs_sent() {
        let mut status = RunStatus {
            elapsed: Duration::from_secs(2),
            running: Vec::new(),
            ..hanging()
        };
        status.stats = RunStats {
            listed: 68_681,
            ..RunStats::default()
        };
        let sending = Some("sending inputs to 10.92.0.3: 12 of 40 MB".to_owned());
        let lines = bar_lines(
            &ProgressBarState {
                status: &status,
                left: None,
                sending,
                latest_failure: None,
            },
            (80, 24),
            &Console::monochrome(),
        );
        assert_snapshot!(lines.join("\n"));
    }

    proptest! {
        #[test]
        fn every_line_is_shorter_than_the_terminal_is_wide(columns in 20..200_usize, rows in 1..100_usize) {
            let status = hanging();
            let drawn = drawn(&status, (columns, rows));
            prop_assert!(drawn.lines().all(|line| line.width() < columns), "{}", drawn);
            prop_assert!(drawn.lines().count() <= rows.max(2));
        }
    }

    #[test]
    fn the_cursor_returns_to_the_first_line() {
        let mut frame = ProgressBarFrame::default();
        assert_eq!(
            (frame.erase_sequence(), frame.redraw_sequence()),
            ("", String::new())
        );
        assert_eq!(frame.update_sequence(vec!["a".into()]), "\ra\x1b[K\x1b[J\r");
        let drawn = frame.update_sequence(vec!["a".into(), "b".into(), "c".into()]);
        assert_eq!(drawn, "\ra\x1b[K\r\nb\x1b[K\r\nc\x1b[K\x1b[J\r\x1b[2A");
        assert_eq!(
            (frame.erase_sequence(), frame.redraw_sequence()),
            ("\r\x1b[J", drawn)
        );
        assert_eq!(
            frame.update_sequence(vec!["a".into(), "b".into(), "c".into()]),
            ""
        );
        frame.forget();
        assert_eq!(
            (frame.erase_sequence(), frame.redraw_sequence()),
            ("", String::new())
        );
    }

    #[test]
    fn a_hanging_test_does_not_make_it_grow() {
        let mut estimate = TimeEstimator::default();
        let mut left = |elapsed, finished, complete| {
            let counts = VerdictCounts {
                expected: finished,
                ..VerdictCounts::default()
            };
            let stats = RunStats {
                listed: 10,
                listing_complete: complete,
                running: 1,
                counts,
            };
            estimate
                .left(Duration::from_secs(elapsed), &stats)
                .map(|left| left.as_secs())
        };
        assert_eq!((left(1, 0, true), left(2, 1, false)), (None, None));
        assert_eq!(
            [left(8, 8, true), left(9, 8, true), left(10, 8, true)],
            [Some(2), Some(1), None]
        );
        assert_eq!(left(60, 8, true), None);
        assert_eq!([left(63, 9, true), left(63, 10, true)], [Some(7), None]);
    }
}
