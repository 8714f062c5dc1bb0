//! The full report of a test: name, outcomes, reason, streams, difference, command.

use flotilla_messages::denial::{PEERS_CONFINE, denial};
use flotilla_messages::{Exit, Outcome, TestReport};

use super::console::Console;
use super::context::Context;
use super::reported::Extent;
use super::stream;
use crate::format::seconds;

/// Returns what is shown of a test that has ended, ready to print: a failure in full, and the output of another test if
/// that was requested. Otherwise empty.
pub fn block(report: &TestReport, context: &Context, console: &Console) -> Vec<u8> {
    if report.as_expected {
        return [
            refuted(report, context, console),
            output_of_passed(report, context, console),
        ]
        .concat();
    }
    headed(
        &format!("=== {} ===", report.name),
        report,
        context,
        console,
    )
}

/// Returns the same followed by an empty line, for styles that show tests between other lines. `None` if it is empty.
pub fn paragraph(report: &TestReport, context: &Context, console: &Console) -> Option<Vec<u8>> {
    let mut block = block(report, context, console);
    if block.is_empty() {
        return None;
    }
    block.push(b'\n');
    Some(block)
}

/// Returns the report of an unexpected attempt whose test will run again.
pub fn rerun(report: &TestReport, context: &Context, console: &Console) -> Vec<u8> {
    let mut block = block(report, context, console);
    if !block.is_empty() {
        block.extend(b"Rerunning it.\n");
    }
    block
}

/// Returns what is shown of all attempts at a test, one after the other. V8 shows only the first one.
pub fn blocks(report: &TestReport, context: &Context, console: &Console) -> Vec<u8> {
    let flaky = if report.flaky() { " (flaky)" } else { "" };
    let head = format!("=== {}{flaky} ===", report.name);
    let shown = report
        .attempts()
        .flat_map(|attempt| match attempt.as_expected {
            true => output_of_passed(attempt, context, console),
            false => headed(&head, attempt, context, console),
        });
    refuted(report, context, console)
        .into_iter()
        .chain(shown)
        .collect()
}

/// Returns the report of a failure that only a peer had. Those that its confinement explains have a notice instead.
fn refuted(report: &TestReport, context: &Context, console: &Console) -> Vec<u8> {
    let Some(attempt) = report
        .refuted
        .as_deref()
        .filter(|attempt| !attempt.as_expected)
    else {
        return Vec::new();
    };
    if attempt.output.as_ref().and_then(denial).is_some() {
        return Vec::new();
    }
    let peer = report.differs_on().unwrap_or_default();
    headed(
        &format!("=== {} (only on {peer}) ===", report.name),
        attempt,
        context,
        console,
    )
}

/// Returns the output of a test that ended as expected, if it printed anything and that is to be shown.
fn output_of_passed(report: &TestReport, context: &Context, console: &Console) -> Vec<u8> {
    let streams = if context.shows.passed {
        streams(report, console)
    } else {
        Vec::new()
    };
    if streams.is_empty() {
        return Vec::new();
    }
    let head = console.styled(
        "1",
        &format!("=== {}: {} ===", report.name, report.verdict()),
    );
    [head.as_bytes(), b"\n", &streams].concat()
}

/// Returns both streams, each below its name; empty if the test printed nothing.
fn streams(report: &TestReport, console: &Console) -> Vec<u8> {
    let mut out = Vec::new();
    let Some(output) = &report.output else {
        return out;
    };
    for (name, captured) in [("stderr", &output.stderr), ("stdout", &output.stdout)] {
        if captured.total > 0 {
            let cut = if captured.cut() > 0 {
                ", cut by --max-output"
            } else {
                ""
            };
            let text = stream::shown(captured, console.color());
            out.extend(format!("--- {name}{cut} ---\n{text}\n").into_bytes());
        }
    }
    out
}

fn headed(head: &str, report: &TestReport, context: &Context, console: &Console) -> Vec<u8> {
    match context.reported.add(report) {
        Extent::Full => {}
        Extent::FirstLeftOut => return format!("{LEFT_OUT}\n").into_bytes(),
        Extent::Nothing => return Vec::new(),
    }
    let mut out = format!("{}\n{}\n", console.styled("1", head), expectation(report)).into_bytes();
    if context.shows.failed {
        out.extend(streams(report, console));
    }
    let mut line = |bytes: &[u8]| {
        out.extend_from_slice(bytes);
        out.push(b'\n');
    };
    if let Some(difference) = report
        .difference
        .as_deref()
        .filter(|_| report.outcome == Outcome::Fail)
    {
        difference_lines(difference, console)
            .iter()
            .for_each(|text| line(text.as_bytes()));
    }
    if let Some(case) = &report.case {
        line(&[b"Command: ", &*context.failed_command(case)].concat());
    }
    if let Some(peer) = report.place.peer() {
        line(format!("Ran on {peer}. {}", times(report)).as_bytes());
        if let Some(error) = report.output.as_ref().and_then(denial) {
            line(format!("It got {error}: {PEERS_CONFINE}. --no-network runs it here.").as_bytes());
        }
    }
    line(console.styled("1;31", &closing(report)).as_bytes());
    out
}

/// The line in place of the failures above the limit.
const LEFT_OUT: &str =
    "Further failures are only listed at the end; --show-output=failed shows all in full.";

/// Formats `Queued 0.10 s, ran 1.20 s, transfer 0.03 s; attempt 2.`
fn times(report: &TestReport) -> String {
    let attempt = if report.attempt > 1 {
        format!("; attempt {}", report.attempt)
    } else {
        String::new()
    };
    format!(
        "Queued {}, ran {}, transfer {}{attempt}.",
        seconds(report.times.queued),
        seconds(report.duration()),
        seconds(report.times.transfer)
    )
}

/// Maximum number of lines of a difference that are shown.
const DIFFERENCE: usize = 40;

/// Returns the lines of a difference to show, with colours if the console has them.
fn difference_lines(difference: &str, console: &Console) -> Vec<String> {
    // The first line is a title.
    let all: Vec<&str> = difference.lines().skip(1).collect();
    let (names, body) = all.split_at(all.len().min(2));
    let colored = |line: &&str| match line.chars().next() {
        Some('-') => console.styled("31", line),
        Some('+') => console.styled("32", line),
        _ => (*line).to_owned(),
    };
    let mut lines = vec!["--- difference ---".to_owned()];
    lines.extend(names.iter().map(|line| (*line).to_owned()));
    lines.extend(body.iter().take(DIFFERENCE).map(colored));
    if let more @ 1.. = body.len().saturating_sub(DIFFERENCE) {
        lines.push(format!(
            "[... {more} more lines: --json-test-results=FILE (error_details) and --junitout=FILE have them]"
        ));
    }
    lines
}

/// Formats `expected PASS, got FAIL: line 3 of the output is ...`.
pub fn expectation(report: &TestReport) -> String {
    let expected = match &report.case {
        Some(case) => names(&case.expectation.outcomes),
        None => "PASS".into(),
    };
    let why = report
        .why
        .as_ref()
        .map(|why| format!(": {why}"))
        .unwrap_or_default();
    let reason = report
        .case
        .as_ref()
        .and_then(|case| case.expectation.reason.as_ref())
        .map(|reason| format!("\n{reason}"))
        .unwrap_or_default();
    let doubt = report
        .doubt()
        .map(|doubt| format!("\nDoubtful: {doubt}"))
        .unwrap_or_default();
    let changed = report
        .changed
        .note()
        .map(|note| format!("\nIt {note}."))
        .unwrap_or_default();
    format!(
        "expected {expected}, got {}{why}{reason}{doubt}{changed}",
        report.outcome
    )
}

/// Formats a failure for a line: `FAIL: ended with exit code 1`, or what was expected if that was no plain pass.
pub fn summary(report: &TestReport) -> String {
    let text = expectation(report);
    let line = text.lines().next().unwrap_or_default();
    line.strip_prefix("expected PASS, got ")
        .unwrap_or(line)
        .to_owned()
}

/// Returns the outcomes as status files name them, joined by "or".
pub fn names(outcomes: &[Outcome]) -> String {
    outcomes
        .iter()
        .map(|outcome| outcome.as_str())
        .collect::<Vec<_>>()
        .join(" or ")
}

/// Returns the last line of a failure, as in V8.
fn closing(report: &TestReport) -> String {
    match report.outcome {
        Outcome::Crash => match report.output.as_ref().map(|output| output.exit) {
            Some(Exit::Signal(signal)) => format!("--- CRASHED (signal {signal}) ---"),
            _ => "--- CRASHED ---".into(),
        },
        Outcome::Timeout => match &report.case {
            Some(case) => format!("--- TIMEOUT after {} s ---", case.timeout.as_secs_f64()),
            None => "--- TIMEOUT ---".into(),
        },
        Outcome::Pass => "--- UNEXPECTED PASS ---".into(),
        Outcome::Fail => "--- FAILED ---".into(),
        Outcome::Skip => "--- SKIPPED ---".into(),
    }
}
