//! Makes the [`Failure`] of a test from its output. docs/reference/failure-reasons.md states the rules for users.

use std::sync::LazyLock;

use crate::golden::Golden;
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::{
    Captured, Exit, Failure, Judge, Outcome, Output, Reason, Stream, Subtests, Symptoms, TestCase,
    TestReport,
};
use regex::Regex;
use regex::bytes::Captures;

use crate::crash::is_violent;
use crate::error_report::{self, ErrorReport, Kind, as_plain_text, group};
use crate::masks::{Masks, compared_values, native_places};
use crate::reason::{hunks, own_line, without_scratch_paths};
use crate::text::constant_regex;

/// The number of lines at the end of a stream that stand for a failure without a message.
const LAST_LINES: usize = 10;
/// The number of named functions that stand for a crash, and the most frames in which they are looked for.
const TOP_FUNCTIONS: usize = 3;
const MAX_FRAMES: usize = 8;
/// How a debugger names a function without a symbol.
const UNNAMED: &str = "??";
/// The end of a text that was too long for a reason or for a difference.
const ELLIPSIS: &str = "...";

/// A frame of a script's stack, with the group `place` if it has a file and a line.
static SCRIPT_FRAME: LazyLock<Regex> = LazyLock::new(|| {
    let place = r"(?<place>[^\s(]+?:[0-9]+)(?::[0-9]+)?";
    constant_regex(&format!(
        r"^\s+at (?:.*?[ (])?(?:{place}|native|<anonymous>|index [0-9]+\))\)?(?: \{{|,)?$"
    ))
});

/// A blank line, a frame of a native stack, or the last words of Node.js.
static FILLER: LazyLock<Regex> = LazyLock::new(|| {
    let frame = r"^\s*(?:#[0-9]+ +|[0-9]+: )0x|\[0x[0-9a-f]+\]$";
    constant_regex(&format!(
        r"^\s*$|{frame}|^\s+\.\.\. [0-9]+ lines matching|^Node\.js v|^\(Use `"
    ))
});

/// A line that speaks of a failure, in no format that is known.
static COMPLAINT: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?i)\bnot ok\b|fail|error|fatal|mismatch|^SUMMARY: "));

/// Returns the failure of an attempt; `None` if the test passed or skipped itself.
///
/// The outcome must have been unexpected. Reports have neither the output nor the reason of an expected failure.
pub fn identify(report: &TestReport, masks: &Masks) -> Option<Failure> {
    if !report.verdict().is_failure() {
        return None;
    }
    let reason = report.why.clone().unwrap_or_default();
    let symptoms = match (&report.case, &report.output) {
        (Some(case), Some(output)) => {
            symptoms(case, output, &reason, report.difference.as_deref(), masks)
        }
        _ => Symptoms {
            messages: masked_lines(reason.as_bytes(), masks),
            ..Symptoms::default()
        },
    };
    Some(Failure {
        outcome: report.outcome,
        exit: report.output.as_ref().map(|output| output.exit),
        reason,
        symptoms,
    })
}

/// Returns the failure of a run of `case` that did not pass. It is [`identify`] for executors, which have no report.
pub fn identify_run(case: &TestCase, run: &JudgedRun, masks: &Masks) -> Failure {
    let reason = run.judgement.why.clone().unwrap_or_default();
    Failure {
        outcome: run.judgement.outcome,
        exit: Some(run.output.exit),
        symptoms: symptoms(case, &run.output, &reason, run.difference.as_deref(), masks),
        reason,
    }
}

fn symptoms(
    case: &TestCase,
    output: &Output,
    reason: &str,
    difference: Option<&str>,
    masks: &Masks,
) -> Symptoms {
    if let Some(subtests) = &output.subtests
        && subtests.process == Outcome::Pass
    {
        return of_subtests(subtests, masks);
    }
    let mut reader = Reader {
        case,
        exit: output.exit,
        masks,
        explanation: Some(Reason::parse(reason).message),
        symptoms: Symptoms::default(),
    };
    reader.symptoms.is_crash = !output.timed_out && is_violent(output.exit);

    let mut streams = Vec::new();
    for (stream, captured) in [
        (Stream::Stderr, &output.stderr),
        (Stream::Stdout, &output.stdout),
    ] {
        if is_compared(case, stream) {
            // The difference may be in any line, so the end of the stream cannot stand for the rest.
            reader.symptoms.is_partial |= captured.cut() > 0 && !reader.symptoms.is_crash;
            if let Some(difference) = difference {
                reader.read_difference(difference, captured);
                continue;
            }
        }
        streams.push(captured);
    }
    reader.read_streams(&streams);
    let texts = streams.iter().map(|stream| stream.text());
    for text in texts.chain(difference.map(Into::into)) {
        let text = without_scratch_paths(&text);
        reader.symptoms.hints.extend(compared_values(&text));
    }
    if let Some(stacks) = output.stacks().filter(|stacks| stacks.has_frames) {
        reader.read_frames(stacks.text.as_bytes());
    }
    reader.finish()
}

/// Returns the symptoms of a file that has failed by its subtests: which are not as expected, and how.
fn of_subtests(subtests: &Subtests, masks: &Masks) -> Symptoms {
    let mut messages = subtests.missing.clone();
    for result in subtests.unexpected() {
        messages.push(format!("{} is {}", result.label(), result.status));
    }
    // Subtests may be created asynchronously, in any order.
    messages.sort_unstable();
    // An error that comes earlier is another one.
    if !subtests.is_complete() {
        messages.push(format!("after {} subtests", subtests.named().count()));
    }
    let reasons = subtests
        .unexpected()
        .map(|result| masks.apply(&result.message));
    let mut hints: Vec<String> = reasons.collect();
    hints.sort_unstable();
    Symptoms {
        messages,
        hints,
        is_explained: true,
        ..Symptoms::default()
    }
}

/// Gathers the symptoms of one failure.
struct Reader<'a> {
    case: &'a TestCase,
    exit: Exit,
    masks: &'a Masks,
    /// The message of the failure's reason, until its source is found in the output. What is left is the judge's own.
    explanation: Option<String>,
    symptoms: Symptoms,
}

impl Reader<'_> {
    /// Reads how a stream differs from the expected file. Lines that are as expected do not count.
    fn read_difference(&mut self, difference: &str, stream: &Captured) {
        for line in hunks(difference).filter(|line| !line.starts_with(' ')) {
            self.symptoms.messages.push(self.masks.apply(line));
        }
        // A long difference is shortened, and only the stream itself has what was left out.
        if hunks(difference).any(|line| line.ends_with(ELLIPSIS) || line.starts_with("[...")) {
            let lines = stream.text();
            let masked = lines.lines().map(|line| self.masks.apply(line));
            self.symptoms.hints.extend(masked);
        }
        self.symptoms.is_explained = self.exit.success();
        self.explanation = None;
    }

    /// Reads the streams that are not compared with an expected file.
    fn read_streams(&mut self, streams: &[&Captured]) {
        let texts: Vec<Vec<u8>> = streams.iter().map(|stream| kept_end(stream)).collect();
        let mut endings = Vec::new();
        for text in &texts {
            // If the process ended well, no error has ended it.
            endings.push(error_report::ending(text, self.exit).filter(|_| !self.exit.success()));
        }
        let is_end_known = endings
            .iter()
            .flatten()
            .any(|ending| ending.kind != Kind::Printed);

        let mut last_lines = Vec::new();
        for ((stream, text), ending) in streams.iter().zip(&texts).zip(&endings) {
            let first_assertion = self.read_assertions(text);
            let is_native = ending
                .as_ref()
                .is_some_and(|ending| ending.kind == Kind::Native);
            if self.symptoms.is_crash || is_native {
                self.read_frames(text);
            }
            let start = match ending {
                Some(ending) if ending.kind != Kind::Printed || !is_end_known => {
                    self.read_ending(ending);
                    ending.whole().start()
                }
                // The rest of the output is what the test printed on its way to the error.
                _ if is_end_known => text.len(),
                _ => {
                    last_lines.extend(self.read_last_lines(stream, text));
                    0
                }
            };
            self.read_places(&text[first_assertion.map_or(start, |first| first.min(start))..]);
            // Further assertions may have failed in the part that was cut.
            if stream.cut() > 0 {
                let has_assertions = !error_report::continuing(&stream.bytes).is_empty();
                self.symptoms.is_partial |= has_assertions;
            }
        }
        // These are compared even if an error explains the failure, since the test may have caught that error.
        let complaints = last_lines.iter().filter(|line| COMPLAINT.is_match(line));
        if self.symptoms.is_explained {
            self.symptoms.messages.extend(complaints.cloned());
        }
        self.symptoms.last_lines = last_lines;
    }

    /// Reads each assertion after which the test went on, so that a second one makes another failure. Returns the
    /// offset of the first.
    fn read_assertions(&mut self, text: &[u8]) -> Option<usize> {
        let mut reports = error_report::own(&error_report::own_patterns(self.case), text);
        reports.extend(error_report::continuing(text));
        for report in &reports {
            self.read_message(report, report.message().as_bytes());
        }
        let first = reports.iter().map(|report| report.whole().start()).min()?;
        // The patterns leave out details, such as the name of a subtest.
        let rest = masked_lines(&text[first..], self.masks);
        self.symptoms.hints.extend(rest);
        self.symptoms.is_explained |= !self.symptoms.is_crash;
        Some(first)
    }

    /// Reads the error that ended the test.
    fn read_ending(&mut self, ending: &ErrorReport<'_>) {
        let text = ending.text;
        if ending.kind != Kind::Native {
            // The values that were compared may follow the stack, as the properties of an error do in Node.js.
            self.read_message(ending, &text[ending.message().start()..]);
            self.symptoms.is_explained = true;
            // If a script has failed after native code, as a test does after its child, both belong to the failure.
            if let Some(native) = error_report::last_native(text) {
                self.symptoms.hints.push(native.message_on_one_line());
            }
            return;
        }
        if is_sanitizer(ending) {
            // The message names only a kind of fault, such as `heap-use-after-free`.
            self.read_message(ending, ending.message().as_bytes());
            self.symptoms.is_crash = true;
            // So the named frames around an unnamed one are those of many different faults.
            if self.symptoms.frames.contains(&None) {
                self.symptoms.frames.clear();
            }
        } else {
            self.read_message(ending, ending.whole().as_bytes());
            // Thousands of checks in a release build print the same words, so without a place only the stack tells them apart.
            let names_file = group(&ending.groups, "file").is_some_and(|file| !file.is_empty());
            let after = &text[ending.whole().start()..];
            let is_located = names_file || own_line(self.case, after).is_some();
            self.symptoms.is_explained |= is_located;
            self.symptoms.is_crash |= !is_located;
            // All aborts of one kind, such as those for lack of memory, end in the same functions. Their callers differ.
            if !is_located {
                let frames = error_report::frames(text).unwrap_or_default();
                let names = frames.iter().filter_map(function_name);
                self.symptoms.hints.extend(names.map(String::from));
            }
        }
        // Registers and memory follow, which differ in each run, but so may the complaint of a parent process.
        let rest = masked_lines(&text[ending.whole().end()..], self.masks);
        let complaints = rest.into_iter().filter(|line| COMPLAINT.is_match(line));
        self.symptoms.hints.extend(complaints);
    }

    /// Adds `text` to the messages, as that of `report`.
    fn read_message(&mut self, report: &ErrorReport<'_>, text: &[u8]) {
        let lines = masked_lines(text, self.masks);
        self.symptoms.messages.extend(lines);
        if self.explanation == Some(report.message_on_one_line()) {
            self.explanation = None;
        }
    }

    /// Returns the last lines of a stream that does not end with an error.
    fn read_last_lines(&mut self, stream: &Captured, text: &[u8]) -> Vec<String> {
        let text = String::from_utf8_lossy(text);
        let lines: Vec<&str> = text.lines().filter(|line| is_telling(line)).collect();
        let (earlier, last) = lines.split_at(lines.len().saturating_sub(LAST_LINES));
        // A test may report a failed check, and then many that pass.
        for line in earlier.iter().filter(|line| COMPLAINT.is_match(line)) {
            self.symptoms.hints.push(self.masks.apply(line));
        }
        if stream.cut() > 0 {
            let beginning = String::from_utf8_lossy(stream.parts().0);
            self.symptoms.is_partial |= last.len() < LAST_LINES || COMPLAINT.is_match(&beginning);
        }
        last.iter().map(|line| self.masks.apply(line)).collect()
    }

    /// Reads the lines of the test that a text names.
    fn read_places(&mut self, text: &[u8]) {
        let lossy = String::from_utf8_lossy(text);
        let Some(file) = self.case.source_file() else {
            // The test is compiled into its program. Another line may be another assertion of the test, or the same
            // one in a file that was edited.
            for line in lossy.lines().filter(|line| !FILLER.is_match(line)) {
                self.symptoms.native_places.extend(native_places(line));
            }
            self.read_script_frames(&lossy, "");
            return;
        };
        // Some engines leave out the directory.
        let name = file.rsplit('/').next().unwrap_or(file);
        let mut lines = error_report::lines_of_file(name, text);
        // The depth that a recursion reaches depends on the build.
        lines.dedup();
        // Files beside the test may have its assertions. If no frame is known to be the test's, any may be.
        let tests_dir = match file.find('/') {
            Some(slash) if !lines.is_empty() => &file[..=slash],
            _ => "",
        };
        self.read_script_frames(&lossy, tests_dir);
        self.symptoms.own_lines.extend(lines);
    }

    /// Reads the places of those frames that are below `dir`, and not in Node's own modules.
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

    /// Reads the top of a native stack, unless that of an earlier text is known.
    fn read_frames(&mut self, text: &[u8]) {
        if self.symptoms.frames.is_empty() {
            self.symptoms.frames = top_functions(text).unwrap_or_default();
        }
    }

    fn finish(mut self) -> Symptoms {
        // The exit is compared anyway, and the reason of a crash names frames only if stacks were taken. A shortened
        // explanation may end in the middle of a path, and the output has all of it.
        if let Some(explanation) = self.explanation
            && !explanation.starts_with(&format!("ended with {}", self.exit))
            && !explanation.starts_with(&format!("ended by {}", self.exit))
            && !explanation.contains(ELLIPSIS)
        {
            let lines = masked_lines(explanation.as_bytes(), self.masks);
            self.symptoms.messages.extend(lines);
        }
        self.symptoms
    }
}

fn is_sanitizer(report: &ErrorReport<'_>) -> bool {
    report.kind == Kind::Native && report.message_on_one_line().contains("Sanitizer: ")
}

/// Whether the judge compares this stream with an expected text.
fn is_compared(case: &TestCase, stream: Stream) -> bool {
    match &case.judge {
        Judge::Checks(checks) => Golden::new(checks, &[], stream).is_some(),
        _ if case.expected_file.is_none() => false,
        Judge::Node(_) => true,
        _ => stream == Stream::Stdout,
    }
}

/// Returns a stream, or its whole lines after the cut. Where a cut falls depends on the length of all that is masked.
fn kept_end(stream: &Captured) -> Vec<u8> {
    if stream.cut() == 0 {
        return as_plain_text(&stream.bytes).into_owned();
    }
    let (_, end) = stream.parts();
    let whole_lines = end.splitn(2, |byte| *byte == b'\n').nth(1);
    as_plain_text(whole_lines.unwrap_or_default()).into_owned()
}

/// Whether a line is compared as text. Stacks are not: most of their frames say more of the build than of the failure.
fn is_telling(line: &str) -> bool {
    !FILLER.is_match(line) && !SCRIPT_FRAME.is_match(line)
}

fn masked_lines(text: &[u8], masks: &Masks) -> Vec<String> {
    let text = flotilla_messages::with_bytes_shown(text);
    let lines = text.lines().filter(|line| is_telling(line));
    lines.map(|line| masks.apply(line)).collect()
}

/// Returns the functions in which a crash happened, with `None` for a frame without a name. There is no result if no frame
/// has a name that says anything.
fn top_functions(text: &[u8]) -> Option<Vec<Option<String>>> {
    let frames = error_report::frames(text)?;
    // The stack begins below the functions that deliver the crash, such as `abort`. Some of theirs may have no names.
    let first_informative = frames.iter().position(error_report::is_informative)?;
    let last_deliverer = frames[..first_informative]
        .iter()
        .rposition(|frame| function_name(frame).is_some() || is_in_libc(frame));
    let top = last_deliverer.map_or(0, |last| last + 1);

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

/// A stack that a signal handler prints has a frame of the C library between the handler and the crash.
fn is_in_libc(frame: &Captures<'_>) -> bool {
    let text = String::from_utf8_lossy(frame.get_match().as_bytes());
    text.contains("/libc.so") || text.contains("/libpthread.so")
}

#[cfg(test)]
mod real_engine_tests;
#[cfg(test)]
mod tests;
