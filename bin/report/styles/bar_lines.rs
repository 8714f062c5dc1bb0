//! The lines of the style `bar`: what to draw for a state of the run, on a terminal of a certain size.

use std::time::Duration;

use flotilla_messages::{RunStatus, RunningTest};
use unicode_width::UnicodeWidthStr;

use crate::format::{clock, span};
use crate::printable::printable;
use crate::report::shared::shorten::shortened;

/// The number of terminal rows per running test that is shown.
const ROWS_PER_TEST: usize = 6;
/// Below this number of columns there is no bar, and running tests are named without their peer.
const NARROW: usize = 60;
/// Below this number of columns, failures are shown rather than the time, and tests without their variant.
const VERY_NARROW: usize = 30;
/// The maximum width of the bar, without its brackets.
const BAR: usize = 20;

/// What is drawn.
pub struct BarState<'a> {
    /// The state of the run.
    pub status: &'a RunStatus,
    /// The time that the rest of the run takes, if it is known.
    pub left: Option<Duration>,
    /// The transfer of inputs that is in progress, as a line.
    pub sending: Option<String>,
}

/// Returns the lines for a terminal of this size, the first with the counts, then one for each of the tests that have
/// been running longest. Each is shorter than the width. `styled` colours a text.
pub fn bar_lines(
    state: &BarState<'_>,
    (columns, rows): (usize, usize),
    styled: impl Fn(&str, &str) -> String,
) -> Vec<String> {
    // In the last column, terminals differ in where the cursor is afterwards.
    let room = columns.saturating_sub(1).max(1);
    let RunStatus {
        elapsed, running, ..
    } = state.status;
    let mut lines = vec![counts(state, room, &styled)];
    let most = (rows / ROWS_PER_TEST).max(1);
    lines.extend(
        running
            .iter()
            .take(most)
            .map(|test| named(test, *elapsed, room)),
    );
    // The name of a peer is its own.
    let sending = state
        .sending
        .as_ref()
        .map(|line| printable(line.as_bytes(), false));
    lines.extend(sending.map(|line| shortened(&line, room).into_owned()));
    lines
}

/// Formats `1:23 [=====>      ] 32/400, 2 failed, 21 s left, 2 peers`, without what does not fit.
fn counts(state: &BarState<'_>, room: usize, styled: impl Fn(&str, &str) -> String) -> String {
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
        let whole = (room / 6).min(BAR);
        let full = (whole as u64 * finished)
            .checked_div(all.max(finished))
            .unwrap_or(0) as usize;
        let tip = if full < whole { ">" } else { "" };
        let bar = format!("{}{tip}", "=".repeat(full));
        line = format!(
            "{clock} [{}] {numbers}",
            styled("36", &format!("{bar:whole$}"))
        );
        width += whole + "[] ".len();
    }
    let some = |count: u64, what: &str| (count > 0).then(|| format!("{count} {what}"));
    let peers = match peers {
        0 => None,
        1 => Some("1 peer".to_owned()),
        many => Some(format!("{many} peers")),
    };
    for (style, part) in [
        ("31", some(stats.counts.failed(), "failed")),
        ("31", some(stats.counts.passed_unexpectedly, "XPASS")),
        (
            "",
            (!stats.listing_complete).then(|| "still listing".to_owned()),
        ),
        (
            "",
            state
                .left
                .map(|left| format!("{} left", span(left.as_secs().max(1)))),
        ),
        ("", peers),
    ] {
        let Some(part) = part.filter(|part| width + ", ".len() + part.len() <= room) else {
            continue;
        };
        width += ", ".len() + part.len();
        let part = if style.is_empty() {
            part
        } else {
            styled(style, &part)
        };
        line = format!("{line}, {part}");
    }
    line
}

/// Formats `0:12 mjsunit/array-sort (default) on 10.92.0.2`.
fn named(test: &RunningTest, elapsed: Duration, room: usize) -> String {
    let time = clock(elapsed.saturating_sub(test.since));
    let peer = test.place.peer().filter(|_| room + 1 >= NARROW);
    let place = peer.map(|peer| {
        format!(
            " on {}",
            shortened(&printable(peer.as_bytes(), false), room / 4)
        )
    });
    let place = place.unwrap_or_default();
    let rest = room.saturating_sub(time.len() + 1 + place.width());
    let name = if room + 1 >= VERY_NARROW {
        test.name.to_string()
    } else {
        test.name.path()
    };
    format!(
        "{time} {}{place}",
        shortened(&printable(name.as_bytes(), false), rest)
    )
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use flotilla_messages::{Counts, Place, RunStats, TestName};
    use insta::assert_snapshot;
    use proptest::prelude::*;

    use super::*;

    fn running(name: &str, variant: &str, place: Place, since: u64) -> RunningTest {
        let name = TestName {
            suite: "own".into(),
            name: name.into(),
            variant: variant.into(),
            detail: None,
        };
        RunningTest {
            name,
            place,
            since: Duration::from_secs(since),
            timeout: Duration::from_secs(60),
        }
    }

    /// A run of 400 tests on three machines after 83 seconds. Two tests hang.
    fn hanging() -> RunStatus {
        let counts = Counts {
            expected: 297,
            unexpected: 3,
            crashed: 1,
            passed_unexpectedly: 1,
            ..Counts::default()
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
                running("hang-forever-in-the-parser", "default", Place::Local, 12),
                running(
                    "regress/regress-crbug-1234567-with-a-long-name",
                    "stress",
                    Place::Peer("10.92.0.2".into()),
                    50,
                ),
                running(
                    "short",
                    "default",
                    Place::Peer("build-machine-in-the-cellar.example.org".into()),
                    81,
                ),
                running("parser/deep/case-165", "default", Place::Local, 82),
                running("parser/deep/case-166", "default", Place::Local, 82),
                running("parser/deep/case-167", "default", Place::Local, 83),
            ],
            peers: 2,
        }
    }

    fn drawn(status: &RunStatus, size: (usize, usize)) -> String {
        let left = Some(Duration::from_secs(27));
        let sending = None;
        let lines = bar_lines(
            &BarState {
                status,
                left,
                sending,
            },
            size,
            |_, text| text.to_owned(),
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
            &BarState {
                status: &status,
                left: None,
                sending,
            },
            (80, 24),
            |_, text| text.into(),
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
}
