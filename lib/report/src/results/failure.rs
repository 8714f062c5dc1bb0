//! The failure descriptions that all reports share, and full failure reports in the format of V8's
//! runner.

use std::borrow::Cow;

use flotilla_judge::UnexpectedSubtest;
use flotilla_messages::case::named_files;
use flotilla_messages::confinement::{PEERS_CONFINE, denial};
use flotilla_messages::output::cut_note;
use flotilla_messages::untrusted::with_bytes_shown;
use flotilla_messages::{
    CapturedStream, CrossCheckFinding, FailureReason, FailureReasonKind, Outcome, OutputDiff,
    ProcessExit, SourceLine, SubtestResults, TestReport, is_vague,
};

use crate::results::context::{FailureDetailLevel, ReporterContext};
use crate::text::format::{clause, seconds};
use crate::text::printable::printable;
use crate::text::stream::{Console, TextStyle};

/// Renders a finished test: a failure in full, or the output of any other test if requested.
/// Otherwise returns nothing.
pub fn block(report: &TestReport, context: &ReporterContext, console: &Console) -> String {
    if report.as_expected {
        return peer_only_failure(report, context, console)
            + &output_of_expected(report, context, console);
    }
    headed(
        &format!("=== {} ===", report.name),
        report,
        context,
        console,
    )
}

/// Returns the report of an unexpected attempt whose test will run again.
pub fn rerun(report: &TestReport, context: &ReporterContext, console: &Console) -> String {
    let mut block = block(report, context, console);
    if !block.is_empty() {
        block.push_str("Rerunning it.\n");
    }
    block
}

/// Renders all attempts of a test in order. V8 shows only the first one.
pub fn blocks(report: &TestReport, context: &ReporterContext, console: &Console) -> String {
    let flaky = if report.flaky() { " (flaky)" } else { "" };
    let head = format!("=== {}{flaky} ===", report.name);
    let mut text = peer_only_failure(report, context, console);
    for attempt in report.attempts() {
        if attempt.as_expected {
            text += &output_of_expected(attempt, context, console);
        } else {
            text += &headed(&head, attempt, context, console);
        }
    }
    text
}

/// Renders a failure that only occurred on a peer. Failures caused by the peer's sandbox are
/// reported in a notice instead.
fn peer_only_failure(report: &TestReport, context: &ReporterContext, console: &Console) -> String {
    let attempt = match report.overruled() {
        Some(attempt) if !attempt.as_expected && denial_note(attempt).is_none() => attempt,
        _ => return String::new(),
    };
    let peer = report.differs_on().unwrap_or_default();
    headed(
        &format!("=== {} (only on {peer}) ===", report.name),
        attempt,
        context,
        console,
    )
}

/// Renders the output of a test with an expected result, if there is any and it was requested.
fn output_of_expected(report: &TestReport, context: &ReporterContext, console: &Console) -> String {
    if !context.shows.passed {
        return String::new();
    }

    let streams = streams(report, console);
    if streams.is_empty() {
        return String::new();
    }
    let head = console.styled(
        TextStyle::Strong,
        &format!("=== {}: {} ===", report.name, report.verdict()),
    );
    format!("{head}\n{streams}")
}

/// Returns both streams, each below its name; empty if the test printed nothing.
pub fn streams(report: &TestReport, console: &Console) -> String {
    let mut out = String::new();
    let Some(output) = &report.output else {
        return out;
    };
    for (name, captured) in [("stderr", &output.stderr), ("stdout", &output.stdout)] {
        if captured.total > 0 {
            let cut = if captured.cut_bytes() > 0 {
                ", cut by --max-output"
            } else {
                ""
            };
            let text = shown_stream(captured, console.color());
            out.push_str(&format!("--- {name}{cut} ---\n{text}\n"));
        }
    }
    out
}

fn headed(head: &str, report: &TestReport, context: &ReporterContext, console: &Console) -> String {
    match context.shown_failures.add(report) {
        FailureDetailLevel::Full => {}
        FailureDetailLevel::FirstOmitted => return format!("{OMITTED_NOTE}\n"),
        FailureDetailLevel::Nothing => return String::new(),
    }
    let head = console.styled(TextStyle::Strong, head);
    let mut top = format!("{head}\n{}\n", expectation(report));
    if context.shows.failed {
        top += &streams(report, console);
    }
    let mut lines = Vec::new();
    if let Some(stacks) = stacks(report, context) {
        lines.push(format!("--- stacks ---\n{stacks}"));
    }
    if report.outcome == Outcome::Fail
        && let Some(difference) = &report.difference
    {
        lines.extend(difference_lines(difference, console));
    }
    if let Some(case) = &report.case
        && let Some(command) = context.save_file_for_command(case)
    {
        lines.push(format!("Command: {}", with_bytes_shown(&command)));
    }
    if let Some(peer) = report.place.peer() {
        lines.push(format!("Ran on {peer}. {}", times(report)));
        lines.extend(denial_note(report));
    }
    if let Some(reason) = &report.why
        && reason.place.is_some()
    {
        // Repeat the reason on its own line, since editors only recognize a location at the start
        // of a line.
        lines.push(reason.to_string());
    }
    lines.push(console.styled(TextStyle::Message, &closing(report)));
    format!("{top}{}\n", lines.join("\n"))
}

/// Returns an explanation if the output of an attempt on a peer suggests that the peer's sandbox
/// made it fail.
pub fn denial_note(attempt: &TestReport) -> Option<String> {
    let error = denial(attempt.output.as_ref()?)?;
    Some(format!(
        "Failed with {error}: {PEERS_CONFINE}. Use --no-network to run it locally."
    ))
}

/// Returns the stacks of a crash or a hang. If there are no frames, appends the command that starts
/// a debugger.
pub fn stacks(report: &TestReport, context: &ReporterContext) -> Option<String> {
    let stacks = report.output.as_ref()?.stacks()?;
    let command = report
        .case
        .as_ref()
        .filter(|_| !stacks.has_frames)
        .and_then(|case| context.runner_command(case, &["--debugger", "gdb --args"]));
    let command = command.as_deref().map(String::from_utf8_lossy);
    Some(format!(
        "{}{}",
        stacks.text,
        clause("\nTo debug it: ", command, "")
    ))
}

/// The line printed in place of the first omitted failure.
const OMITTED_NOTE: &str =
    "Further failures are only counted in the summary; --show-output=failed shows them all.";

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
const MAX_DIFFERENCE_LINES: usize = 40;

/// Returns the lines of a difference to show, with colors if the console has them.
fn difference_lines(difference: &OutputDiff, console: &Console) -> Vec<String> {
    let text = difference.to_string();
    let all: Vec<&str> = text.lines().collect();
    let (headers, body) = all.split_at(all.len().min(2));
    let colored = |line: &&str| console.styled(style_in_diff(line), line);
    let mut lines = vec!["--- difference ---".to_owned()];
    lines.extend(headers.iter().map(|line| (*line).to_owned()));
    lines.extend(body.iter().take(MAX_DIFFERENCE_LINES).map(colored));
    if let more @ 1.. = body.len().saturating_sub(MAX_DIFFERENCE_LINES) {
        lines.push(format!(
            "[... {more} more lines: --json-report=FILE (error_details) and --junit=FILE include them]"
        ));
    }
    lines
}

/// Returns the style of a line of a diff, by its sign.
pub fn style_in_diff(line: &str) -> TextStyle {
    match line.get(..1) {
        Some("-") => TextStyle::Bad,
        Some("+") => TextStyle::Good,
        _ => TextStyle::Plain,
    }
}

/// Formats `expected PASS, got FAIL: line 3 of the output is ...`.
pub fn expectation(report: &TestReport) -> String {
    expectation_with(report, &clause(": ", report.why.as_ref(), ""))
}

/// Like [`expectation`], with `why` in place of the colon and the reason.
pub fn expectation_with(report: &TestReport, why: &str) -> String {
    let compared = clause(" (", report.comparison(), ")");
    let rule = report
        .case
        .as_ref()
        .and_then(|case| case.expectation.reason.as_ref());
    let rule = clause("\n", rule, "");
    let doubt = clause("\nDoubtful: ", report.doubt(), "");
    // Omit the note for a failure that wasn't cross-checked: the console's footer counts those
    // failures, and JUnit marks them with a property.
    let checked = if report.is_not_checked() {
        String::new()
    } else {
        clause("\n", cross_check_note(report), "")
    };
    let changed = clause("\nIt ", report.changed.note(), ".");
    let result = format_result(report, PlainPass::Named);
    format!("{result}{compared}{why}{rule}{doubt}{checked}{changed}")
}

/// Whether to mention that a test was expected to pass, if that is its only expected outcome.
#[derive(Clone, Copy, PartialEq)]
enum PlainPass {
    Named,
    Implied,
}

/// Formats `expected PASS, got FAIL`.
fn format_result(report: &TestReport, plain_pass: PlainPass) -> String {
    // Subtests have their own expectations, and an unexpected pass fails their file too.
    if report.outcome == Outcome::Fail && report.subtests().is_some() {
        return report.verdict().to_string();
    }
    let expected = match &report.case {
        Some(case) => case.expectation.outcome_names().join(" or "),
        None => "PASS".into(),
    };
    // A test that cannot be judged fails the run even if it is expected to fail, so explain the
    // apparent contradiction.
    let is_other_failure = report.outcome == Outcome::Fail
        && !report.as_expected
        && (report.case.as_ref()).is_some_and(|case| case.expectation.allows(Outcome::Fail));
    let other = if is_other_failure {
        " for another reason"
    } else {
        ""
    };
    let expects_only_pass = report
        .case
        .as_ref()
        .is_none_or(|case| case.expectation.outcomes == [Outcome::Pass]);
    if plain_pass == PlainPass::Implied && expects_only_pass {
        format!("{}{other}", report.outcome)
    } else {
        format!("expected {expected}, got {}{other}", report.outcome)
    }
}

/// Explains a cross-check that did not reproduce a failure, and did not overrule it either.
pub fn cross_check_note(report: &TestReport) -> Option<String> {
    let finding = match report.finding()? {
        CrossCheckFinding::Flaky => "The test is flaky",
        CrossCheckFinding::Disputed => "The machines differ, or the test is very flaky",
        CrossCheckFinding::Unconfirmed => {
            "The result is unconfirmed, because the run stopped or lost a machine"
        }
        CrossCheckFinding::NotChecked => {
            "The result was not checked, because the run's own machine had reproduced its cause in other tests"
        }
        CrossCheckFinding::Reproduced
        | CrossCheckFinding::Overruled
        | CrossCheckFinding::InputsChanged => return None,
    };
    let mut results = Vec::new();
    for attempt in report.all_attempts() {
        results.push(format!("{} on {}", attempt.outcome, attempt.place));
    }
    Some(format!("{finding}: {}.", results.join(", ")))
}

/// The maximum number of subtests that the console lists per file, unless all are requested.
pub const MAX_SUBTESTS: usize = 4;

/// Returns the subtests that caused a test to fail.
pub fn unexpected_subtests(report: &TestReport) -> Vec<UnexpectedSubtest<'_>> {
    let all = report.subtests().map(flotilla_judge::unexpected_subtests);
    all.unwrap_or_default()
}

/// Returns the report if the test is a known failure. A file with subtests passes if all of its
/// failures are known, so its report is converted into a failing one.
pub fn known_failure(report: &TestReport) -> Option<TestReport> {
    if !report.is_known_failure() {
        return None;
    }
    let subtests = report
        .subtests()
        .and_then(SubtestResults::with_failures_as_unexpected);
    let mut failure = report.clone();
    if let Some(subtests) = subtests {
        if report.outcome == Outcome::Pass {
            let unexpected = flotilla_judge::unexpected_subtests(&subtests);
            let first = unexpected.first()?;
            let reason = FailureReason {
                place: first.place(report.case.as_ref()?),
                ..first.to_string().into()
            };
            failure.outcome = Outcome::Fail;
            failure.why = Some(reason);
        }
        failure.output.as_mut()?.subtests = Some(Box::new(subtests));
    }
    Some(failure)
}

/// Returns a line for each unexpected subtest that the failure's reason does not already mention.
pub fn remaining_subtests(report: &TestReport) -> Vec<String> {
    let named_count = usize::from(report.outcome == Outcome::Fail);
    let further = unexpected_subtests(report).into_iter().skip(named_count);
    further.map(|subtest| subtest.to_string()).collect()
}

/// Summarizes a failure on one line, such as `FAIL: MESSAGE`. Includes the expectation unless it
/// was a plain pass.
pub fn summary(report: &TestReport) -> String {
    let result = format_result(report, PlainPass::Implied);
    let compared = clause(" (", report.comparison(), ")");
    let text = format!(
        "{result}{compared}{}",
        clause(": ", report.why.as_ref(), "")
    );
    text.lines().next().unwrap_or_default().to_owned()
}

/// Returns the key by which failures are grouped: the outcome and the
/// [cause](flotilla_messages::FailureReason::cause). If there is no cause, only failures with the same
/// message are grouped.
pub fn cause(report: &TestReport) -> String {
    shared_cause(report).unwrap_or_else(|| format!("{}: {}", report.verdict(), message(report)))
}

/// Like [`cause`], but returns `None` if the message is [too vague](is_vague) without its values.
pub fn shared_cause(report: &TestReport) -> Option<String> {
    let cause = first_reason(report).map(|reason| reason.cause());
    let location = crash_location(report);
    if location.is_none() && cause.as_deref().is_some_and(is_vague) {
        return None;
    }
    let compared = clause(" (", report.comparison(), ")");
    Some(format!(
        "{}{compared}{}{}",
        report.verdict(),
        clause(": ", location, ""),
        clause(": ", cause, "")
    ))
}

/// Returns where in the engine a test crashed. A sanitizer's message only names a kind of bug.
fn crash_location(report: &TestReport) -> Option<&SourceLine> {
    let place = report.why.as_ref()?.place.as_ref()?;
    let case = report.case.as_ref()?;
    let is_in_test = case.source_file() == Some(&place.file)
        || named_files(case).any(|file| *file == place.file);
    (report.outcome == Outcome::Crash && !is_in_test).then_some(place)
}

/// Whether a test crashed, and nothing is known about it except how its process ended.
pub fn lacks_stack(report: &TestReport) -> bool {
    report.outcome == Outcome::Crash
        && report.reason_kind() == Some(FailureReasonKind::BareExit)
        && report.failing_line().is_none()
}

/// Returns the first line of a failure's message, or an empty string if it has no message.
pub fn message(report: &TestReport) -> String {
    let message = first_reason(report)
        .map(|reason| reason.message)
        .unwrap_or_default();
    message.lines().next().unwrap_or_default().to_owned()
}

fn first_reason(report: &TestReport) -> Option<FailureReason> {
    flotilla_judge::first_reason(report.outcome, report.why.as_ref(), report.subtests())
}

/// Returns the last line of a failure, as in V8.
fn closing(report: &TestReport) -> String {
    match report.outcome {
        Outcome::Crash => match report.output.as_ref().map(|output| output.exit) {
            Some(ProcessExit::Signal(signal)) => format!("--- CRASHED (signal {signal}) ---"),
            _ => "--- CRASHED ---".into(),
        },
        Outcome::Timeout => match &report.case {
            Some(case) if report.ran_out_of_time() => {
                format!("--- TIMEOUT after {} s ---", case.timeout.as_secs_f64())
            }
            _ => "--- TIMEOUT ---".into(),
        },
        Outcome::Pass => "--- UNEXPECTED PASS ---".into(),
        Outcome::Fail => "--- FAILED ---".into(),
        Outcome::Skip => "--- SKIPPED ---".into(),
    }
}

/// Number of lines shown at each end of a long stream.
const LINES: usize = 100;
/// Number of bytes shown at each end of a long line.
const LINE_BYTES: usize = 1000;

/// Returns a stream as text, with colors if `color` is true. Omits lines from the middle of a long
/// stream.
pub fn shown_stream(captured: &CapturedStream, color: bool) -> String {
    let (head, tail) = captured.parts();
    let (mut first, mut last) = match captured.cut_bytes() {
        0 => {
            let mut all = split_lines(head.trim_ascii_end());
            if all.len() <= 2 * LINES {
                return printable_lines(&all, color);
            }
            let last = all.split_off(LINES);
            (all, last)
        }
        _ => (
            split_lines(head.trim_suffix(b"\n")),
            split_lines(tail.trim_ascii_end()),
        ),
    };
    let line_count = first.len() + last.len();
    first.truncate(LINES);
    last.drain(..last.len().saturating_sub(LINES));
    let mut parts = vec![printable_lines(&first, color)];
    if let more @ 1.. = line_count - first.len() - last.len() {
        parts.push(format!(
            "... {more} lines omitted: --junit=FILE includes them ..."
        ));
    }
    if let cut @ 1.. = captured.cut_bytes() {
        parts.push(cut_note(cut));
    }
    parts.push(printable_lines(&last, color));
    parts.join("\n").trim_end().to_owned()
}

fn split_lines(text: &[u8]) -> Vec<&[u8]> {
    text.split(|byte| *byte == b'\n').collect()
}

fn printable_lines(lines: &[&[u8]], color: bool) -> String {
    let lines: Vec<_> = lines.iter().map(|line| shortened_line(line)).collect();
    printable(&lines.join(&b'\n'), color).into_owned()
}

fn shortened_line(line: &[u8]) -> Cow<'_, [u8]> {
    if line.len() <= 3 * LINE_BYTES {
        return Cow::Borrowed(line);
    }
    // Avoid splitting a UTF-8 character.
    let boundary = |from: usize| {
        (from..line.len())
            .find(|at| line[*at] & 0xc0 != 0x80)
            .unwrap_or(from)
    };
    let (first, rest) = line.split_at(boundary(LINE_BYTES));
    let last = &line[boundary(line.len() - LINE_BYTES)..];
    let note = format!(" ... {} bytes omitted ... ", rest.len() - last.len());
    Cow::Owned([first, note.as_bytes(), last].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(captured: &CapturedStream) -> String {
        shown_stream(captured, false)
    }

    fn numbered(range: std::ops::Range<u32>) -> String {
        range.map(|n| format!("{n}\n")).collect()
    }

    #[test]
    fn a_short_stream_is_shown_whole() {
        assert_eq!(text(&CapturedStream::whole("a\n\nb\n\n")), "a\n\nb");
        assert_eq!(
            text(&CapturedStream::whole(numbered(0..200))),
            numbered(0..200).trim_end()
        );
    }

    #[test]
    fn both_ends_of_a_long_stream_are_shown() {
        let note = "... 800 lines omitted: --junit=FILE includes them ...\n";
        let shown = text(&CapturedStream::whole(numbered(0..1000)));
        assert_eq!(
            shown,
            format!(
                "{}{note}{}",
                numbered(0..100),
                numbered(900..1000).trim_end()
            )
        );
    }

    #[test]
    fn the_place_of_a_cut_is_named() {
        let kept = |head: &str, tail: &str| CapturedStream {
            bytes: [head, tail].concat().into_bytes(),
            total: 5000,
            tail: tail.len(),
        };
        assert_eq!(
            text(&kept("a\nb", "c\nd\n")),
            "a\nb\n... 4993 bytes cut ...\nc\nd"
        );
        let shown = text(&kept(&numbered(0..102), &numbered(200..301)));
        assert!(shown.contains("\n99\n... 3 lines omitted"), "{shown}");
        assert!(shown.contains(" bytes cut ...\n201\n"), "{shown}");
        assert_eq!(
            text(&CapturedStream {
                bytes: Vec::new(),
                total: 7,
                tail: 0
            }),
            "\n... 7 bytes cut ..."
        );
    }

    #[test]
    fn both_ends_of_a_long_line_are_shown() {
        let shown = text(&CapturedStream::whole("é".repeat(10_000)));
        let end = "é".repeat(500);
        assert_eq!(shown, format!("{end} ... 18000 bytes omitted ... {end}"));
    }
}
