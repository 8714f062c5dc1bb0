//! Compares a command's actual result with the one shown in the documentation.

use std::sync::LazyLock;

use regex::Regex;

use crate::page::Command;
use crate::session::Ran;

/// A line that stands for any number of lines.
const OMISSION: &str = "...";

/// What differs between any two runs.
static VARYING: LazyLock<Regex> = LazyLock::new(|| {
    let dates = r"\b\d{4}-\d\d-\d\d([ T]\d\d:\d\d(:\d\d(\.\d+)?)?( ?UTC|Z)?)?";
    let clocks = r"\b\d\d:\d\d[:.\d]*";
    let durations = r"\b\d+(\.\d+)? ?(µs|ms|s|min)\b";
    let sizes = r"\b\d+(\.\d+)? ?([kKMG]i?B|bytes)\b";
    let digests = r"\b(0x)?[0-9a-f]{8,}\b";
    let shares = r"\d+% of test time";
    let seeds = r"--random-seed=-?\d+";
    Regex::new(&[dates, clocks, durations, sizes, digests, shares, seeds].join("|")).unwrap()
});

fn shown(command: &Command, varying: &[Regex]) -> Vec<String> {
    let text = command.shown.as_ref().map_or(OMISSION, |shown| &shown.text);
    comparable(text, varying)
}

/// Returns whether a command ended with an error whose message the page does not show in full.
pub fn is_hidden_error(command: &Command, ran: &Ran) -> bool {
    // Many examples are about failing tests, for which runner exits with 1. For peerd, that code
    // means an error.
    let highest_code = if command.text.starts_with("peerd") {
        0
    } else {
        1
    };
    let shown = shown(command, &[]);
    ran.exit_code > highest_code && (shown.is_empty() || shown.iter().any(|line| line == OMISSION))
}

/// Returns what is wrong, if anything is.
pub fn fault(command: &Command, ran: &Ran, varying: &[Regex]) -> Option<String> {
    if is_hidden_error(command, ran) {
        return Some(format!("exit code {}", ran.exit_code));
    }
    let shown = shown(command, varying);
    let printed = comparable(&support::without_progress(&ran.output), varying);
    if matches(&shown, &printed) {
        return None;
    }
    let is_missing = |line: &&String| *line != OMISSION && !printed.contains(line);
    Some(match shown.iter().find(is_missing) {
        Some(line) => format!("this line was not printed: {line}"),
        None => "more lines were printed than are shown, or in another order".into(),
    })
}

/// Returns the lines that are not blank, with `#` for what varies. Columns may have any width, as
/// it depends on such parts.
fn comparable(text: &str, varying: &[Regex]) -> Vec<String> {
    let mut lines = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let mut line = line.to_owned();
        for pattern in varying.iter().chain([&*VARYING]) {
            line = pattern.replace_all(&line, "#").into_owned();
        }
        lines.push(line.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    lines
}

fn matches(shown: &[String], printed: &[String]) -> bool {
    match shown.split_first() {
        None => printed.is_empty(),
        Some((line, rest)) if line == OMISSION => {
            (0..=printed.len()).any(|omitted| matches(rest, &printed[omitted..]))
        }
        Some((line, rest)) => printed.first() == Some(line) && matches(rest, &printed[1..]),
    }
}
