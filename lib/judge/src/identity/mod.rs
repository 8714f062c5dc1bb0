//! Derives a test's [`FailureSignature`] from its output, so that two failures can be compared.
//!
//! `--baseline` and `runner bisect` check whether a test fails in the same way on two builds. Both
//! failures must have the same outcome, the same exit code or signal, and the same stack frames in
//! the test file. If they do, `runner` compares the first of the following that applies:
//!
//! 1. The full messages of all errors and failed assertions, or the full diff against the expected
//!    output.
//! 2. For a crash or fatal error without a location, the top of the stack trace, up to and
//!    including the third named function.
//! 3. The last ten lines of each output stream. Two failures with no output therefore match if they
//!    have the same exit code.
//!
//! The comparison ignores addresses, process IDs, durations, colors and temporary paths. It also
//! ignores locations in the engine's source code and JavaScript stack frames outside the test file.
//! All other values are significant, so `expected 4, got 5` differs from `expected 4, got 6`.
//!
//! When a comparison is inconclusive, `--baseline` reports the test as "not compared", and
//! **`bisect` assumes the failures are the same**. A comparison is inconclusive if:
//!
//! - the test timed out on both builds;
//! - the test crashed (or hit a fatal error with no location), and the stack traces aren't detailed
//!   enough to compare;
//! - `--max-output` cut off output that could affect the comparison;
//! - the values that differ look like addresses or temporary paths;
//! - a compiled test failed the same assertion, but at a different line number;
//! - the messages match, but other output differs in a way that could matter, such as an earlier
//!   `not ok` line.

use std::sync::LazyLock;

use crate::golden::ExpectedStream;
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::{
    CapturedStream, FailureReason, FailureReasonKind, FailureSignature, FailureSymptoms, Judge,
    Outcome, OutputDiff, OutputStream, ProcessExit, ProcessOutput, SubtestResults, TestCase,
    TestReport,
};
use regex::Regex;
use regex::bytes::Captures;

use crate::crash::is_abnormal_exit;
use crate::error_report::{self, ErrorReport, ErrorReportKind, as_plain_text, group};
use crate::masks::{MessageMasks, compared_values, native_places};
use crate::reason::{test_file_line, without_scratch_paths};
use crate::text::constant_regex;

/// The number of trailing lines that identify a failure with no recognized message.
const LAST_LINES: usize = 10;
/// The number of named functions that identify a crash, and the maximum number of frames to search
/// for them.
const TOP_FUNCTIONS: usize = 3;
const MAX_FRAMES: usize = 8;
/// What a debugger prints for a function without a symbol.
const UNNAMED: &str = "??";
/// Marks truncated text in a reason or a diff.
const ELLIPSIS: &str = "...";

/// Matches a JavaScript stack frame. The `place` group captures its file and line, if any.
static SCRIPT_FRAME: LazyLock<Regex> = LazyLock::new(|| {
    let place = r"(?<place>[^\s(]+?:[0-9]+)(?::[0-9]+)?";
    constant_regex(&format!(
        r"^\s+at (?:.*?[ (])?(?:{place}|native|<anonymous>|index [0-9]+\))\)?(?: \{{|,)?$"
    ))
});

/// Matches a blank line, a native stack frame, or a trailer that Node.js prints after an error.
static FILLER: LazyLock<Regex> = LazyLock::new(|| {
    let frame = r"^\s*(?:#[0-9]+ +|[0-9]+: )0x|\[0x[0-9a-f]+\]$";
    constant_regex(&format!(
        r"^\s*$|{frame}|^\s+\.\.\. [0-9]+ lines matching|^Node\.js v|^\(Use `"
    ))
});

/// Matches a line that appears to report a failure, in any format.
static FAILURE_LINE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?i)\bnot ok\b|fail|error|fatal|mismatch|^SUMMARY: "));

/// Identifies the failure of an attempt. Returns `None` if the test passed or skipped itself.
///
/// The outcome must have been unexpected, because reports omit the output and reason of a known
/// failure.
pub fn identify(report: &TestReport, masks: &MessageMasks) -> Option<FailureSignature> {
    if !report.verdict().is_failure() {
        return None;
    }
    let reason = report.why.clone().unwrap_or_default();
    let symptoms = match (&report.case, &report.output) {
        (Some(case), Some(output)) => {
            symptoms(case, output, &reason, report.difference.as_ref(), masks)
        }
        _ => FailureSymptoms {
            messages: masked_lines(reason.message.as_bytes(), masks),
            ..FailureSymptoms::default()
        },
    };
    Some(FailureSignature {
        outcome: report.outcome,
        exit: report.output.as_ref().map(|output| output.exit),
        reason: reason.to_string(),
        symptoms,
    })
}

/// Like [`identify`], for executors, which have no report. `run` must not have passed.
pub fn identify_run(case: &TestCase, run: &JudgedRun, masks: &MessageMasks) -> FailureSignature {
    let reason = run.judgement.why.clone().unwrap_or_default();
    FailureSignature {
        outcome: run.judgement.outcome,
        exit: Some(run.output.exit),
        symptoms: symptoms(case, &run.output, &reason, run.difference.as_ref(), masks),
        reason: reason.to_string(),
    }
}

fn symptoms(
    case: &TestCase,
    output: &ProcessOutput,
    reason: &FailureReason,
    difference: Option<&OutputDiff>,
    masks: &MessageMasks,
) -> FailureSymptoms {
    if let Some(subtests) = &output.subtests
        && subtests.process == Outcome::Pass
    {
        return subtest_symptoms(subtests, masks);
    }
    let mut reader = SymptomCollector {
        case,
        exit: output.exit,
        masks,
        // The exit status is compared anyway, and its details depend on whether stacks were captured.
        explanation: (!reason.is_exit()).then(|| reason.message.clone()),
        symptoms: FailureSymptoms::default(),
    };
    reader.symptoms.is_crash = !output.timed_out && is_abnormal_exit(output.exit);
    reader.symptoms.is_partial = reason.kind == FailureReasonKind::TooLong;

    let mut streams = Vec::new();
    for (stream, captured) in [
        (OutputStream::Stderr, &output.stderr),
        (OutputStream::Stdout, &output.stdout),
    ] {
        if is_compared(case, stream) {
            // The difference may be on any line, so a truncated stream cannot identify the failure.
            reader.symptoms.is_partial |= captured.cut_bytes() > 0 && !reader.symptoms.is_crash;
            if let Some(difference) = difference {
                reader.read_difference(difference, captured);
                continue;
            }
        }
        streams.push(captured);
    }
    reader.read_streams(&streams);
    let texts = streams.iter().map(|stream| stream.text());
    for text in texts.chain(difference.map(|diff| diff.hunks.as_str().into())) {
        let text = without_scratch_paths(&text);
        reader.symptoms.hints.extend(compared_values(&text));
    }
    if let Some(stacks) = output.stacks().filter(|stacks| stacks.has_frames) {
        reader.read_frames(stacks.text.as_bytes());
    }
    reader.finish()
}

/// Returns the symptoms of a file whose subtests failed: which results are unexpected, and how.
fn subtest_symptoms(subtests: &SubtestResults, masks: &MessageMasks) -> FailureSymptoms {
    let mut messages = subtests.missing.clone();
    for result in subtests.unexpected() {
        messages.push(format!("{} is {}", result.label(), result.status));
    }
    // Subtests may be created asynchronously, in any order, so sort them for comparison.
    messages.sort_unstable();
    // The same error after a different number of subtests is a different failure.
    if !subtests.is_complete() {
        messages.push(format!(
            "after {} subtests",
            subtests.without_harness().count()
        ));
    }
    let reasons = subtests
        .unexpected()
        .map(|result| masks.apply(&result.message));
    let mut hints: Vec<String> = reasons.collect();
    hints.sort_unstable();
    FailureSymptoms {
        messages,
        hints,
        is_explained: true,
        ..FailureSymptoms::default()
    }
}

/// Gathers the symptoms of one failure.
struct SymptomCollector<'a> {
    case: &'a TestCase,
    exit: ProcessExit,
    masks: &'a MessageMasks,
    /// The message from the failure's reason. Cleared once it is found in the output, so anything
    /// left was written by the judge.
    explanation: Option<String>,
    symptoms: FailureSymptoms,
}

impl SymptomCollector<'_> {
    /// Reads the diff between a stream and the expected file, ignoring context lines.
    fn read_difference(&mut self, difference: &OutputDiff, stream: &CapturedStream) {
        for line in difference
            .hunks
            .lines()
            .filter(|line| !line.starts_with(' '))
        {
            self.symptoms.messages.push(self.masks.apply(line));
        }
        // A long diff is truncated, so the omitted text is only available from the stream itself.
        if difference
            .hunks
            .lines()
            .any(|line| line.ends_with(ELLIPSIS) || line.starts_with("[..."))
        {
            let text = stream.text();
            let masked = text.lines().map(|line| self.masks.apply(line));
            self.symptoms.hints.extend(masked);
        }
        self.symptoms.is_explained = self.exit.success();
        self.explanation = None;
    }

    /// Reads the streams that are not compared with an expected file.
    fn read_streams(&mut self, streams: &[&CapturedStream]) {
        let texts: Vec<Vec<u8>> = streams.iter().map(|stream| kept_end(stream)).collect();
        let mut endings = Vec::new();
        for text in &texts {
            // A process that exited successfully was not terminated by an error.
            endings.push(error_report::ending(text, self.exit).filter(|_| !self.exit.success()));
        }
        let is_end_known = endings
            .iter()
            .flatten()
            .any(|ending| ending.kind != ErrorReportKind::Printed);

        let mut last_lines = Vec::new();
        for ((stream, text), ending) in streams.iter().zip(&texts).zip(&endings) {
            let first_assertion = self.read_assertions(text);
            let is_native = ending
                .as_ref()
                .is_some_and(|ending| ending.kind == ErrorReportKind::Native);
            if self.symptoms.is_crash || is_native {
                self.read_frames(text);
            }
            let start = match ending {
                Some(ending) if ending.kind != ErrorReportKind::Printed || !is_end_known => {
                    self.read_ending(ending);
                    ending.whole().start()
                }
                // The other stream has the fatal error, so this stream is just ordinary test
                // output.
                _ if is_end_known => text.len(),
                _ => {
                    last_lines.extend(self.read_last_lines(stream, text));
                    0
                }
            };
            self.read_locations(&text[first_assertion.map_or(start, |first| first.min(start))..]);
            // More assertions may have failed in the truncated part.
            if stream.cut_bytes() > 0 {
                let has_assertions = !error_report::continuing(&stream.bytes).is_empty();
                self.symptoms.is_partial |= has_assertions;
            }
        }
        // Compare these lines even if an error explains the failure, because the test may have
        // caught that error.
        let failure_lines = last_lines.iter().filter(|line| FAILURE_LINE.is_match(line));
        if self.symptoms.is_explained {
            self.symptoms.messages.extend(failure_lines.cloned());
        }
        self.symptoms.last_lines = last_lines;
    }

    /// Reads every non-fatal assertion failure, so that an additional one changes the failure's
    /// identity. Returns the offset of the first.
    fn read_assertions(&mut self, text: &[u8]) -> Option<usize> {
        let mut reports = error_report::custom(&error_report::custom_patterns(self.case), text);
        reports.extend(error_report::continuing(text));
        for report in &reports {
            self.read_message(report, report.message().as_bytes());
        }
        let first = reports.iter().map(|report| report.whole().start()).min()?;
        // The patterns omit details, such as the name of a subtest, so keep all output from the
        // first assertion onwards as hints.
        let rest = masked_lines(&text[first..], self.masks);
        self.symptoms.hints.extend(rest);
        self.symptoms.is_explained |= !self.symptoms.is_crash;
        Some(first)
    }

    /// Reads the error that terminated the test.
    fn read_ending(&mut self, ending: &ErrorReport<'_>) {
        let text = ending.text;
        if ending.kind != ErrorReportKind::Native {
            // Read to the end of the stream, because the asserted values may follow the stack
            // trace, as an error's properties do in Node.js.
            self.read_message(ending, &text[ending.message().start()..]);
            self.symptoms.is_explained = true;
            // If a script fails after a native error, such as a crash in its child process, both
            // are part of the failure.
            if let Some(native) = error_report::last_native(text) {
                self.symptoms.hints.push(native.message_on_one_line());
            }
            return;
        }
        if is_sanitizer(ending) {
            // The message only gives the kind of bug, such as `heap-use-after-free`, so treat this
            // as a crash that must be identified by its frames.
            self.read_message(ending, ending.message().as_bytes());
            self.symptoms.is_crash = true;
            // If a frame is unnamed, the named frames around it could belong to many different
            // bugs, so discard them all.
            if self.symptoms.frames.contains(&None) {
                self.symptoms.frames.clear();
            }
        } else {
            self.read_message(ending, ending.whole().as_bytes());
            // In a release build, thousands of checks print the same message. Without a location,
            // only the stack distinguishes them.
            let names_file = group(&ending.groups, "file").is_some_and(|file| !file.is_empty());
            let after = &text[ending.whole().start()..];
            let is_located = names_file || test_file_line(self.case, after).is_some();
            self.symptoms.is_explained |= is_located;
            self.symptoms.is_crash |= !is_located;
            // Aborts of one kind, such as out-of-memory, share their top frames and differ only in
            // their callers, so keep every frame as a hint.
            if !is_located {
                let frames = error_report::frames(text).unwrap_or_default();
                let names = frames.iter().filter_map(function_name);
                self.symptoms.hints.extend(names.map(String::from));
            }
        }
        // The output after the error is mostly register and memory dumps, which vary between runs.
        // Keep only the lines that look like failures, such as an error from a parent process.
        let rest = masked_lines(&text[ending.whole().end()..], self.masks);
        let failure_lines = rest.into_iter().filter(|line| FAILURE_LINE.is_match(line));
        self.symptoms.hints.extend(failure_lines);
    }

    /// Adds `text` to the messages as the message of `report`.
    fn read_message(&mut self, report: &ErrorReport<'_>, text: &[u8]) {
        let lines = masked_lines(text, self.masks);
        self.symptoms.messages.extend(lines);
        if self.explanation == Some(report.message_on_one_line()) {
            self.explanation = None;
        }
    }

    /// Returns the last lines of a stream that does not end with an error. Also records earlier
    /// failure lines as hints, and whether truncation may have hidden any.
    fn read_last_lines(&mut self, stream: &CapturedStream, text: &[u8]) -> Vec<String> {
        let text = String::from_utf8_lossy(text);
        let lines: Vec<&str> = text.lines().filter(|line| is_significant(line)).collect();
        let (earlier, last) = lines.split_at(lines.len().saturating_sub(LAST_LINES));
        // A failed check may be followed by many that pass, so keep earlier failure lines as hints.
        for line in earlier.iter().filter(|line| FAILURE_LINE.is_match(line)) {
            self.symptoms.hints.push(self.masks.apply(line));
        }
        if stream.cut_bytes() > 0 {
            let beginning = String::from_utf8_lossy(stream.parts().0);
            self.symptoms.is_partial |=
                last.len() < LAST_LINES || FAILURE_LINE.is_match(&beginning);
        }
        last.iter().map(|line| self.masks.apply(line)).collect()
    }

    /// Records the source locations that `text` mentions.
    fn read_locations(&mut self, text: &[u8]) {
        let lossy = String::from_utf8_lossy(text);
        let Some(file) = self.case.source_file() else {
            // The test is compiled into its binary. A different line number may mean a different
            // assertion, or the same one in an edited file.
            for line in lossy.lines().filter(|line| !FILLER.is_match(line)) {
                self.symptoms.native_places.extend(native_places(line));
            }
            self.read_script_frames(&lossy, "");
            return;
        };
        // Search by file name, because some engines omit the directory.
        let name = file.rsplit('/').next().unwrap_or(file);
        let mut lines = error_report::mentioned_line_numbers(name, text);
        // Collapse repeated frames, because recursion depth varies between builds.
        lines.dedup();
        // The assertions may be in helper files next to the test. If no frame is known to be in the
        // test file, consider frames in any directory.
        let tests_dir = match file.find('/') {
            Some(slash) if !lines.is_empty() => &file[..=slash],
            _ => "",
        };
        self.read_script_frames(&lossy, tests_dir);
        self.symptoms.test_file_lines.extend(lines);
    }

    /// Records the locations of the frames under `dir`, excluding Node's built-in modules.
    fn read_script_frames(&mut self, text: &str, dir: &str) {
        let mut places = Vec::new();
        for frame in text.lines().filter_map(|line| SCRIPT_FRAME.captures(line)) {
            let Some(place) = frame.name("place") else {
                continue;
            };
            let place = self
                .masks
                .apply(place.as_str().trim_start_matches("file://"));
            if place.starts_with(dir) && !place.starts_with("node:") {
                places.push(place);
            }
        }
        places.dedup();
        self.symptoms.hints.extend(places);
    }

    /// Records the top of a native stack trace, unless one was already found.
    fn read_frames(&mut self, text: &[u8]) {
        if self.symptoms.frames.is_empty() {
            self.symptoms.frames = top_functions(text).unwrap_or_default();
        }
    }

    fn finish(mut self) -> FailureSymptoms {
        // A truncated explanation may end mid-path, and the output has its full text anyway.
        if let Some(explanation) = self.explanation
            && !explanation.contains(ELLIPSIS)
        {
            let lines = masked_lines(explanation.as_bytes(), self.masks);
            self.symptoms.messages.extend(lines);
        }
        self.symptoms
    }
}

fn is_sanitizer(report: &ErrorReport<'_>) -> bool {
    report.kind == ErrorReportKind::Native && report.message_on_one_line().contains("Sanitizer: ")
}

/// Whether the judge compares this stream with expected output.
fn is_compared(case: &TestCase, stream: OutputStream) -> bool {
    match &case.judge {
        Judge::Checks(checks) => ExpectedStream::new(checks, &[], stream).is_some(),
        _ if case.expected_file.is_none() => false,
        Judge::Node(_) => true,
        _ => stream == OutputStream::Stdout,
    }
}

/// Returns the whole stream or, if it was truncated, the complete lines after the cut. The partial
/// line is dropped because the position of the cut depends on the length of text that is masked.
fn kept_end(stream: &CapturedStream) -> Vec<u8> {
    if stream.cut_bytes() == 0 {
        return as_plain_text(&stream.bytes).into_owned();
    }
    let (_, end) = stream.parts();
    let whole_lines = end.splitn(2, |byte| *byte == b'\n').nth(1);
    as_plain_text(whole_lines.unwrap_or_default()).into_owned()
}

/// Whether a line is compared as text. Stack frames are not, because most depend on the build
/// rather than on the failure.
fn is_significant(line: &str) -> bool {
    !FILLER.is_match(line) && !SCRIPT_FRAME.is_match(line)
}

fn masked_lines(text: &[u8], masks: &MessageMasks) -> Vec<String> {
    let text = flotilla_messages::with_bytes_shown(text);
    let lines = text.lines().filter(|line| is_significant(line));
    lines.map(|line| masks.apply(line)).collect()
}

/// Returns the top functions of a crash stack, with `None` for each unnamed frame. Returns `None`
/// if no frame is informative.
fn top_functions(text: &[u8]) -> Option<Vec<Option<String>>> {
    let frames = error_report::frames(text)?;
    // Skip the functions that raise the crash, such as `abort`. Some of their frames may be
    // unnamed.
    let first_informative = frames.iter().position(error_report::is_informative)?;
    let last_raising_frame = frames[..first_informative]
        .iter()
        .rposition(|frame| function_name(frame).is_some() || is_in_libc(frame));
    let top = last_raising_frame.map_or(0, |last| last + 1);

    let mut functions = Vec::new();
    for frame in frames.iter().skip(top).take(MAX_FRAMES) {
        let name = function_name(frame);
        functions.push(name.map(String::from));
        if name == Some("main") || functions.iter().flatten().count() == TOP_FUNCTIONS {
            break;
        }
    }
    functions.iter().flatten().next()?;
    Some(functions)
}

fn function_name<'t>(frame: &Captures<'t>) -> Option<&'t str> {
    group(frame, "function").filter(|name| *name != UNNAMED)
}

/// Whether a frame is in libc. A stack printed by a signal handler has such a frame between the
/// handler and the crash site.
fn is_in_libc(frame: &Captures<'_>) -> bool {
    let text = String::from_utf8_lossy(frame.get_match().as_bytes());
    text.contains("/libc.so") || text.contains("/libpthread.so")
}

#[cfg(test)]
mod real_engine_tests;
#[cfg(test)]
mod tests;
