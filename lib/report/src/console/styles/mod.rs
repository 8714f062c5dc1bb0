//! The progress styles selected by `-p`. A run uses exactly one, which also prints its failures.
//!
//! This file contains [`PlainReporter`], the default when there is no terminal, and the messages that all
//! styles share: running tests, transfers and early stops.

pub mod bar;
pub mod v8;

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_messages::{
    Event, EventKind, KeyPressResponse, Reporter, RunStats, RunStatus, RunningTest,
};

use crate::console::blocks::FailureBlockPrinter;
use crate::results::summary::stop_announcement;
use crate::text::format::{clause, clock, seconds};
use crate::text::printable::printable;
use crate::text::stream::Console;

/// The number of output lines shown for a running test.
const LINES: usize = 5;

/// Formats `SLOW mjsunit/hangs (default) on bob: running for 20.0 s, timeout 60 s`.
pub fn slow_line(test: &RunningTest, elapsed: Duration) -> String {
    let time = seconds(elapsed.saturating_sub(test.since));
    format!(
        "SLOW {}: running for {time}, timeout {} s",
        name_with_peer(test),
        test.timeout.as_secs_f64()
    )
}

/// Formats `32 of 400 tests, 2 failed, 1 passed unexpectedly, 4 running`. Omits zero counts, except
/// for failures.
fn counts_line(stats: &RunStats) -> String {
    let RunStats {
        listed,
        listing_complete,
        running,
        counts,
    } = stats;
    let more = if *listing_complete { "" } else { " or more" };
    let mut text = format!(
        "{} of {listed}{more} tests, {} failed",
        counts.finished(),
        counts.failed()
    );
    for (count, what) in [
        (counts.passed_unexpectedly, "passed unexpectedly"),
        (*running, "running"),
    ] {
        if count > 0 {
            text.push_str(&format!(", {count} {what}"));
        }
    }
    text
}

/// Returns the text that every style prints for this event: an early stop, the response to a key
/// press, or a notice.
pub fn message(event: &Event) -> Option<String> {
    match &event.kind {
        EventKind::Stopping(reason) => Some(stop_announcement(*reason).to_owned()),
        EventKind::Asked(asked) => Some(answer_to_key(asked, event)),
        EventKind::Notice(text) => Some(text.clone()),
        _ => None,
    }
}

/// Returns the response to a key press, without a trailing newline.
fn answer_to_key(response: &KeyPressResponse, event: &Event) -> String {
    match response {
        KeyPressResponse::Counts => {
            format!("{} {}", clock(event.elapsed), counts_line(&event.stats))
        }
        KeyPressResponse::Keys => {
            "t: running tests, Enter: counts, q: end the run (like Ctrl-C), ?: these keys".into()
        }
        KeyPressResponse::Running(tests) => {
            let mut lines = vec![match tests.len() {
                0 => "No tests are running.".to_owned(),
                1 => "1 test is running:".to_owned(),
                many => format!("{many} tests are running:"),
            }];
            for (test, output) in tests {
                let time = clock(event.elapsed.saturating_sub(test.since));
                lines.push(format!("{time} {}", name_with_peer(test)));
                lines.extend(
                    last_output_lines(output.as_deref())
                        .into_iter()
                        .map(|line| format!("     {line}")),
                );
            }
            lines.join("\n")
        }
    }
}

fn name_with_peer(test: &RunningTest) -> String {
    format!("{}{}", test.name, clause(" on ", test.place.peer(), ""))
}

/// Returns the last lines of a test's output, sanitized so that they cannot spoof other lines or
/// control the terminal.
fn last_output_lines(output: Option<&[u8]>) -> Vec<String> {
    let Some(output) = output else {
        return vec!["(peers send output only when a test finishes)".into()];
    };
    let output = output.trim_ascii_end();
    if output.is_empty() {
        return vec!["(no output so far)".into()];
    }
    let lines: Vec<&[u8]> = output.split(|byte| *byte == b'\n').collect();
    let from = lines.len().saturating_sub(LINES);
    lines[from..]
        .iter()
        .map(|line| printable(line, false).into_owned())
        .collect()
}

/// The transfers that are in progress.
#[derive(Debug, Default)]
pub struct ActiveTransfers {
    /// Bytes sent and bytes requested, by peer.
    peers: BTreeMap<String, (u64, u64)>,
}

impl ActiveTransfers {
    /// Updates the transfers with an event. A transfer that is complete is removed.
    pub fn note(&mut self, event: &EventKind) {
        if let EventKind::Sending { peer, sent, total } = event {
            if sent < total {
                self.peers.insert(peer.clone(), (*sent, *total));
            } else {
                self.peers.remove(peer);
            }
        }
    }

    /// Formats `sending inputs to 10.0.0.7: 12 of 40 MB`, or a line for several peers. `None` if no
    /// transfer is in progress.
    pub fn line(&self) -> Option<String> {
        let sent: u64 = self.peers.values().map(|(sent, _)| sent).sum();
        let total: u64 = self.peers.values().map(|(_, total)| total).sum();
        let amount = format!("{} of {} MB", sent / 1_000_000, total.div_ceil(1_000_000));
        let (first, _) = self.peers.first_key_value()?;
        Some(match self.peers.len() {
            1 => format!("sending inputs to {first}: {amount}"),
            many => format!("sending inputs to {many} peers: {amount}"),
        })
    }
}

/// The minimum interval between progress lines.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum interval between progress lines. The interval grows to this limit as the run goes
/// on.
const MAX_SILENCE: Duration = Duration::from_mins(1);
/// The maximum number of slow tests reported.
const MAX_SLOW: usize = 3;

/// A reporter that prints plain lines.
pub struct PlainReporter {
    console: Console,
    blocks: FailureBlockPrinter,
    transfers: ActiveTransfers,
    /// When the last transfer line was written, relative to the start of the run.
    last_transfer_at: Option<Duration>,
    /// When the last progress line was written, relative to the start of the run.
    last_progress_at: Duration,
    /// The number of slow tests reported so far.
    slow_count: usize,
    /// Whether counts, transfers and slow tests are shown.
    shows_progress: bool,
}

impl PlainReporter {
    /// Creates a reporter that writes to `console`.
    pub fn new(console: Console, blocks: FailureBlockPrinter) -> Self {
        Self {
            console,
            blocks,
            transfers: ActiveTransfers::default(),
            last_transfer_at: None,
            last_progress_at: Duration::ZERO,
            slow_count: 0,
            shows_progress: true,
        }
    }

    /// Switches to the `none` style, which prints nothing while tests pass.
    #[must_use]
    pub fn without_progress(self) -> Self {
        Self {
            shows_progress: false,
            ..self
        }
    }
}

impl Reporter for PlainReporter {
    fn event(&mut self, event: &Event) {
        self.transfers.note(&event.kind);
        if let Some(text) = message(event) {
            self.console.line(&text);
        }
        let blocks = self.blocks.event(event, &self.console);
        self.console.write(blocks.as_bytes());
        match &event.kind {
            EventKind::Slow(_) | EventKind::Sending { .. } if !self.shows_progress => {}
            EventKind::Slow(test) if self.slow_count < MAX_SLOW => {
                self.slow_count += 1;
                self.console.line(&slow_line(test, event.elapsed));
            }
            EventKind::Sending { .. } => {
                // Print the first line immediately: the event is only sent once a transfer has
                // lasted a second.
                if self
                    .last_transfer_at
                    .is_none_or(|last| event.elapsed.saturating_sub(last) >= MIN_INTERVAL)
                    && let Some(line) = self.transfers.line()
                {
                    self.last_transfer_at = Some(event.elapsed);
                    self.console.line(&line);
                }
            }
            _ => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        let blocks = self.blocks.tick(status, &self.console);
        self.console.write(blocks.as_bytes());
        let silence = self.last_progress_at.clamp(MIN_INTERVAL, MAX_SILENCE);
        if self.shows_progress && status.elapsed.saturating_sub(self.last_progress_at) >= silence {
            self.last_progress_at = status.elapsed;
            self.console.line(&counts_line(&status.stats));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use flotilla_messages::{EventKind, ExecutionPlace, TestName, VerdictCounts};

    use super::*;

    fn test(name: &str, place: ExecutionPlace) -> RunningTest {
        let name = TestName {
            suite: "own".into(),
            name: name.into(),
            variant: "default".into(),
            detail: None,
            is_only_variant: false,
        };
        RunningTest {
            name,
            place,
            since: Duration::from_secs(3),
            timeout: Duration::from_mins(1),
        }
    }

    #[test]
    fn a_slow_test_is_named_with_its_time_and_place() {
        let shown = |place| slow_line(&test("hangs", place), Duration::from_millis(23_040));
        assert_eq!(
            shown(ExecutionPlace::Local),
            "SLOW own/hangs (default): running for 20.0 s, timeout 60 s"
        );
        let remote = "SLOW own/hangs (default) on bob: running for 20.0 s, timeout 60 s";
        assert_eq!(shown(ExecutionPlace::Peer("bob".into())), remote);
    }

    #[test]
    fn answers_show_the_latest_output_and_where_there_is_none() {
        let tests = vec![
            (
                test("prints", ExecutionPlace::Local),
                Some(b"1\n2\n3\n4\n5\n\x1b[2J6\n".to_vec()),
            ),
            (test("is-silent", ExecutionPlace::Local), Some(Vec::new())),
            (test("is-remote", ExecutionPlace::Peer("bob".into())), None),
        ];
        let counts = VerdictCounts {
            expected: 4,
            unexpected: 3,
            passed_unexpectedly: 1,
            ..VerdictCounts::default()
        };
        let event = |asked| Event {
            at: SystemTime::UNIX_EPOCH,
            elapsed: Duration::from_secs(75),
            stats: RunStats {
                listed: 400,
                listing_complete: false,
                running: 3,
                counts,
            },
            kind: EventKind::Asked(asked),
        };
        let shown = |response: KeyPressResponse| answer_to_key(&response, &event(response.clone()));
        insta::assert_snapshot!(shown(KeyPressResponse::Running(tests)), @r"
        3 tests are running:
        01:12 own/prints (default)
             2
             3
             4
             5
             \x1b[2J6
        01:12 own/is-silent (default)
             (no output so far)
        01:12 own/is-remote (default) on bob
             (peers send output only when a test finishes)
        ");
        assert_eq!(
            shown(KeyPressResponse::Running(Vec::new())),
            "No tests are running."
        );
        let counts = "01:15 7 of 400 or more tests, 2 failed, 1 passed unexpectedly, 3 running";
        assert_eq!(shown(KeyPressResponse::Counts), counts);
    }

    #[test]
    fn what_is_on_its_way_is_told_until_it_is_there() {
        let mut transfers = ActiveTransfers::default();
        assert_eq!(transfers.line(), None);
        let mut note = |peer: &str, sent, total| {
            transfers.note(&EventKind::Sending {
                peer: peer.into(),
                sent,
                total,
            });
            transfers.line()
        };
        assert_eq!(
            note("a", 12_900_000, 40_000_000).unwrap(),
            "sending inputs to a: 12 of 40 MB"
        );
        assert_eq!(
            note("b", 1_000_000, 1_000_001).unwrap(),
            "sending inputs to 2 peers: 13 of 42 MB"
        );
        assert_eq!(
            note("a", 40_000_000, 40_000_000).unwrap(),
            "sending inputs to b: 1 of 2 MB"
        );
        assert_eq!(note("b", 2, 2), None);
    }
}
