//! Finds the assertion or error that made a test fail, with its file and line.
//!
//! A judge only knows that a process "exited with code 1". The patterns in conf/reasons.toml
//! describe what test frameworks, engines and sanitizers print before exiting. Reasons are purely
//! informational, and never change an outcome.
//!
//! # The message
//!
//! `runner` looks for the following, in order, and uses the first match:
//!
//! 1. Text that matches one of the suite's own patterns.
//! 2. The error that ended the test: an uncaught exception, a sanitizer report, a failed `CHECK` or
//!    `assert`, or a Rust panic.
//! 3. The first non-fatal assertion failure (from GoogleTest or `node:test`, for example), or a
//!    compiler error of the form `FILE:LINE: error:`.
//! 4. The top two functions of a native stack trace.
//! 5. A description of how the test failed, such as `exited with code 1`. In test262 and custom
//!    suites, it is followed by the first line of output that mentions an error, or else by the
//!    first line.
//!
//! If the test failed a more specific check, `runner` usually reports that instead of items 2 to 4.
//! If its output differs from the expected output, the reason is the first error among the added
//! lines, such as `TypeError: ...`, or else the first difference. In both cases, the diff is shown
//! and `--update` accepts it.
//!
//! Messages are truncated to 300 characters.
//!
//! # The location
//!
//! The location is the file and line shown with the message. `runner` tries these sources in order:
//!
//! 1. The file and line in the assertion or top stack frame.
//! 2. The first place where the output refers to a line in the test file.
//! 3. The line of the test that contains the assertion's message as a string literal, if exactly
//!    one does.
//! 4. The first differing line of the expected output.

use std::borrow::Cow;
use std::slice;
use std::sync::LazyLock;

use flotilla_messages::text_file::decode_text;
use flotilla_messages::untrusted::{untrusted_cause, untrusted_text};
use flotilla_messages::{
    FailureReason, FailureReasonKind, Judge, LineComparisonRules, OutputDiff, OutputStream,
    ProcessExit, ProcessOutput, SourceLine, TestCase,
};
use regex::bytes::Captures;

use crate::crash::is_abnormal_exit;
use crate::error_report::{self, ErrorReport, ErrorReportKind, as_plain_text, group};
use crate::text::constant_regex;

/// The maximum length, in characters, of a message extracted from the output.
const MAX_MESSAGE: usize = 300;
/// The number of frames included in a crash's reason.
const TOP_FRAMES: usize = 2;
/// The minimum length of a string literal to match against a message. A shorter one could match by
/// chance.
const MIN_LITERAL: usize = 3;

/// Everything known about an attempt that failed or crashed.
pub struct FailedAttempt<'a> {
    /// The test.
    pub case: &'a TestCase,
    /// The exit status and output of its process.
    pub output: &'a ProcessOutput,
    /// The judge's explanation.
    pub why: &'a FailureReason,
    /// The [difference](crate::difference()) from the expected file, if there is one.
    pub difference: Option<&'a OutputDiff>,
    /// The content of the expected file; empty if the test has none.
    pub expected: &'a [u8],
    /// The content of the test's [source file](TestCase::source_file); empty if it has none.
    pub source: &'a str,
    /// The root of the checkout, as it appears in the output.
    pub root: &'a str,
}

impl FailedAttempt<'_> {
    /// Returns the failing assertion or error if the output shows one, and otherwise the judge's
    /// explanation.
    pub fn reason(&self) -> FailureReason {
        let printed = self.printed();
        let found = match self.decisive_report(&printed) {
            Some(report) => Some(self.reported_reason(&report)),
            None if self.why.kind == FailureReasonKind::OutputDiffers => self.error_in_diff(),
            None => self.crash(&printed),
        };
        let mut reason = found.unwrap_or_else(|| self.judges_reason(&printed));
        let embedded_location = self.take_embedded_location(&mut reason.message);
        reason.place = reason
            .place
            .or_else(|| {
                printed
                    .iter()
                    .find_map(|text| test_file_line(self.case, text))
            })
            .or(embedded_location)
            .or_else(|| self.line_with_message(&reason.message))
            .or_else(|| self.first_differing_line());
        reason
    }

    /// Removes the location that some engines put in a message, and returns it. It may be in a
    /// harness file.
    fn take_embedded_location(&self, message: &mut String) -> Option<SourceLine> {
        static LOCATIONS: LazyLock<[regex::bytes::Regex; 2]> = LazyLock::new(|| {
            [
                r"(?<all> in (?<file>\S+\.m?js):(?<line>\d+))\z",
                // MuJS: `SyntaxError: FILE:LINE: message`.
                r"Error: (?<all>(?<file>\S+\.m?js):(?<line>\d+)(?::\d+)?: )",
            ]
            .map(error_report::constant_pattern)
        });
        let found = LOCATIONS
            .iter()
            .find_map(|pattern| pattern.captures(message.as_bytes()))?;
        let place = self
            .captured_line(&found)
            .filter(|place| !place.file.contains("$TMPDIR"));
        message.replace_range(found.name("all")?.range(), "");
        place
    }

    /// Returns the judge's explanation, located at the differing line of the expected file if there
    /// is one.
    fn judges_reason(&self, printed: &[Cow<'_, [u8]>]) -> FailureReason {
        let mut reason = self.why.clone();
        if !self.is_bare_exit() {
            reason.place = self.first_differing_line();
        }
        // Unrelated failures share their exit code. Crashes are told apart by their stacks.
        let exit = self.output.exit;
        let message = match &self.case.judge {
            Judge::Checks(_) if reason.is_exit() && matches!(exit, ProcessExit::Code(1..128)) => {
                informative_line(printed)
            }
            Judge::Test262 { uncaught, .. }
                if reason.is_exit() && (uncaught.aborts || !is_abnormal_exit(exit)) =>
            {
                test262_message(self.output)
            }
            // The judge quotes one line, which may only open an object.
            Judge::Test262 { .. } if reason.message.ends_with("Error {") => {
                reason.message.truncate(reason.message.len() - " {".len());
                message_property(printed)
            }
            _ => None,
        };
        if let Some(message) = message {
            reason.append(&format!(": {message}"));
        }
        reason
    }

    /// Returns the output to search, most informative first.
    fn printed(&self) -> Vec<Cow<'_, [u8]>> {
        let stderr = as_plain_text(&self.output.stderr.bytes);
        let Some(difference) = self.difference else {
            return vec![stderr, as_plain_text(&self.output.stdout.bytes)];
        };
        // An error that is also in the expected file cannot be the reason, so only search added
        // lines.
        let added = difference.lines_with('+');
        let added = Cow::from(Vec::from_iter(added).join("\n").into_bytes());
        if self.is_bare_exit() {
            vec![stderr, added]
        } else {
            vec![added]
        }
    }

    /// Whether the judge's explanation is just the exit status.
    fn is_bare_exit(&self) -> bool {
        self.why.kind == FailureReasonKind::BareExit
    }

    /// Whether an assertion in the output would be more informative than the judge's explanation.
    /// webkit tests print failed assertions and continue, so the judge only sees a differing line.
    fn is_unexplained(&self) -> bool {
        self.is_bare_exit() || matches!(self.case.judge, Judge::Lines(_))
    }

    /// Returns the error that terminated the test, or else the first non-fatal assertion failure.
    fn decisive_report<'t>(&self, printed: &'t [Cow<'_, [u8]>]) -> Option<ErrorReport<'t>> {
        for pattern in error_report::custom_patterns(self.case) {
            for text in printed {
                if let Some(last) = error_report::custom(slice::from_ref(&pattern), text).pop() {
                    return Some(last);
                }
            }
        }
        let is_unexplained = self.is_unexplained();
        // The test262 judge quotes the first error in a stream, which the test may have caught, so
        // look for a later error.
        let is_uncaught = self.why.kind == FailureReasonKind::Uncaught;
        if !is_unexplained && !is_uncaught {
            return None;
        }
        // The relative order of lines on the two streams is unknown. Prefer an error that is known
        // to be fatal to one that the test may have caught.
        let exit = self.output.exit;
        let ending = printed
            .iter()
            .filter_map(|text| error_report::ending(text, exit))
            .min_by_key(|report| {
                (
                    report.kind != ErrorReportKind::Native,
                    report.kind != ErrorReportKind::Uncaught,
                )
            })
            .map(ErrorReport::innermost);
        if is_uncaught {
            return ending.filter(|ending| ending.comes_after(&self.why.message));
        }
        // A non-fatal assertion cannot explain a crash. An abort doesn't count as a crash here, since
        // that is how such assertions are made fatal.
        if ending.is_some() || self.output.crashed() {
            return ending;
        }
        printed
            .iter()
            .find_map(|text| error_report::continuing(text).into_iter().next())
    }

    fn reported_reason(&self, report: &ErrorReport<'_>) -> FailureReason {
        let place = self.captured_line(&report.groups);
        let from_report = &report.text[report.whole().start()..];
        FailureReason {
            place: place.or_else(|| test_file_line(self.case, from_report)),
            ..self.printed_reason(&report.message_on_one_line())
        }
    }

    /// Returns the reason that replaces the judge's explanation with a message from the output.
    fn printed_reason(&self, message: &str) -> FailureReason {
        let kind = match self.why.kind {
            FailureReasonKind::OutputDiffers => FailureReasonKind::ErrorInDiff,
            _ => FailureReasonKind::Other,
        };
        FailureReason::new(
            kind,
            untrusted_cause(&*without_scratch_paths(message), MAX_MESSAGE),
        )
    }

    /// Returns the first error among the added lines. Tests with expected output often catch and
    /// print their errors, so these have no stack trace.
    fn error_in_diff(&self) -> Option<FailureReason> {
        static ERROR: LazyLock<regex::Regex> = LazyLock::new(|| {
            constant_regex(concat!(
                r"\b(?:[A-Z]\w*)?(?:Error|Exception)(?: \[\w+\])?: .+",
                r"|^(?i:(?:fatal |parse )?error): .+|^[A-Z]\w*Error$"
            ))
        });
        let difference = self.difference?;
        for line in difference.lines_with('+') {
            let line = FailureReason::from_printed(line).message;
            let Some(error) = ERROR.find(&line) else {
                continue;
            };
            // An error that has only moved is expected. So is a label such as `e is a TypeError: `,
            // after which only the value differs.
            let label = line.rsplit_once(": ").map_or(&*line, |(label, _)| label);
            let is_expected = difference.lines_with('-').any(|removed| {
                removed.ends_with(error.as_str()) || error.start() > 0 && removed.starts_with(label)
            });
            if !is_expected {
                return Some(self.printed_reason(error.as_str()));
            }
        }
        None
    }

    /// Describes a crash by the top frames of the stack trace from the engine or a debugger.
    fn crash(&self, printed: &[Cow<'_, [u8]>]) -> Option<FailureReason> {
        if !self.is_bare_exit() {
            return None;
        }
        let debugged = self.output.stacks().map(|stacks| stacks.text.as_bytes());
        let mut texts = debugged
            .into_iter()
            .chain(printed.iter().map(|text| &**text));
        let frames = texts.find_map(top_frames)?;
        let functions = frames.iter().filter_map(|frame| group(frame, "function"));
        let functions = Vec::from_iter(functions).join(", called by ");
        Some(FailureReason {
            kind: FailureReasonKind::Exit,
            place: frames.first().and_then(|top| self.captured_line(top)),
            message: untrusted_text(format!("{} in {functions}", self.why), MAX_MESSAGE),
        })
    }

    /// Returns the location captured by the `file` and `line` groups.
    fn captured_line(&self, found: &Captures<'_>) -> Option<SourceLine> {
        let file = group(found, "file")?.replace('\\', "/");
        let line = group(found, "line")?.parse().ok()?;
        let below_root = file
            .strip_prefix(&self.root.replace('\\', "/"))
            .and_then(|rest| rest.strip_prefix('/'));
        // Compilers record paths relative to the build directory: `../../src/a.cc`.
        let file = below_root.unwrap_or(&file).trim_start_matches("../");
        if file.is_empty() || line == 0 {
            return None;
        }
        Some(SourceLine {
            file: untrusted_text(file, MAX_MESSAGE),
            line,
        })
    }

    /// Finds the test line containing the longest string literal that is a prefix of the message,
    /// unless there is a tie. test262 and webkit assertions have no stack trace, but they do quote
    /// an argument.
    fn line_with_message(&self, message: &str) -> Option<SourceLine> {
        let file = self.case.source_file()?;
        let after_type = message
            .split_once("Error: ")
            .map_or(message, |(_, rest)| rest);
        let begins_it = |text: &&str| text.len() >= MIN_LITERAL && after_type.starts_with(text);

        let mut found: Vec<(usize, usize)> = Vec::new();
        for (line, text) in (1..).zip(self.source.lines()) {
            let literals = ['"', '\'']
                .into_iter()
                .flat_map(|quote| text.split(quote).skip(1).step_by(2));
            let longest = literals.filter(begins_it).map(str::len).max();
            found.extend(longest.map(|length| (length, line)));
        }
        found.sort_unstable();
        let (length, line) = found.pop()?;
        if found.last().is_some_and(|(other, _)| *other == length) {
            return None;
        }
        Some(SourceLine {
            file: file.to_owned(),
            line,
        })
    }

    /// Returns the first line of the expected file that the output lacks.
    fn first_differing_line(&self) -> Option<SourceLine> {
        let difference = self.difference?;
        let mut hunk_lines = difference.hunks.lines();
        let header = hunk_lines.next()?.strip_prefix("@@ -")?;
        let start: usize = header.split([',', ' ']).next()?.parse().ok()?;
        let (offset, lacking) = hunk_lines
            .filter(|line| !line.starts_with('+'))
            .enumerate()
            .find_map(|(offset, line)| Some((offset, line.strip_prefix('-')?)))?;
        if let Judge::Checks(checks) = &self.case.judge
            && difference.is_inline
        {
            let origins = if difference.stream == OutputStream::Stderr {
                &checks.inline.origins.stderr
            } else {
                &checks.inline.origins.stdout
            };
            return Some(SourceLine {
                file: self.case.source_file()?.to_owned(),
                line: *origins.get((start + offset).checked_sub(1)?)?,
            });
        }
        // The diff's line numbers only count the lines that the judge compares.
        let skips_comments_and_blanks = matches!(
            self.case.judge,
            Judge::Template { .. } | Judge::Lines(LineComparisonRules { comments: true, .. })
        );
        let is_compared = |text: &str| {
            !(skips_comments_and_blanks && (text.trim().is_empty() || text.starts_with('#')))
        };
        let expected = decode_text(self.expected);
        let expected = String::from_utf8_lossy(&expected);
        let (line, _) = (1..)
            .zip(expected.lines())
            .filter(|(_, text)| is_compared(text))
            .skip((start + offset).saturating_sub(1))
            .find(|(_, text)| text.trim() == lacking.trim())?;
        Some(SourceLine {
            file: difference.file.clone(),
            line,
        })
    }
}

/// Returns what an engine printed about a failed test262 test, without the harness's markers.
pub fn test262_message(output: &ProcessOutput) -> Option<String> {
    static MARKERS: LazyLock<regex::bytes::Regex> =
        LazyLock::new(|| error_report::constant_pattern(r"Test262:\w+:?"));
    let printed = &[&output.stderr, &output.stdout].map(|stream| as_plain_text(&stream.bytes));
    let unmarked = Vec::from_iter(printed.iter().map(|text| MARKERS.replace_all(text, b"")));
    message_property(printed).or_else(|| informative_line(&unmarked))
}

/// Returns the message of an error that is printed as an object, such as `{ message: "no" }`.
fn message_property(printed: &[Cow<'_, [u8]>]) -> Option<String> {
    static PROPERTY: LazyLock<regex::bytes::Regex> = LazyLock::new(|| {
        error_report::constant_pattern(
            r#"[{,]\s*"?message"?: ?["'`](?<message>.*?)["'`](?:,?$| ?\}|, ?"?\w+"?:)"#,
        )
    });
    let found = printed.iter().find_map(|text| PROPERTY.captures(text))?;
    let message = without_scratch_paths(group(&found, "message")?);
    (!message.is_empty()).then(|| untrusted_cause(&*message, MAX_MESSAGE))
}

/// Returns the first line that mentions a problem or, failing that, the first one with a word.
pub(crate) fn informative_line(streams: &[Cow<'_, [u8]>]) -> Option<String> {
    let mut first = None;
    let mut assertion = None;
    for stream in streams {
        for line in String::from_utf8_lossy(stream).lines() {
            let lowercase = line.to_lowercase();
            // `sh -x` starts its trace with a plus sign.
            if lowercase.contains("warning")
                || line.starts_with("+ ")
                || !line.contains(char::is_alphabetic)
            {
                continue;
            }
            let shown = || untrusted_cause(&*without_scratch_paths(line.trim()), MAX_MESSAGE);
            if ["error:", "exception", "fatal", "failed"]
                .iter()
                .any(|word| lowercase.contains(word))
            {
                return Some(shown());
            }
            // This may only be a source line in a traceback, which an error then follows.
            if lowercase.contains("assert") {
                assertion.get_or_insert_with(shown);
            }
            first.get_or_insert_with(shown);
        }
    }
    assertion.or(first)
}

/// Returns the first line of the test's source file that `text` mentions. In a stack trace, that is
/// the call to the assertion, below the harness's frames.
pub fn test_file_line(case: &TestCase, text: &[u8]) -> Option<SourceLine> {
    // An error message may mention any line, and frames in generated code have line numbers that do
    // not refer to the file.
    static MISLEADING: LazyLock<regex::bytes::Regex> = LazyLock::new(|| {
        error_report::constant_pattern(r"Error: .*|\(eval at .*|at anonymous \(.*")
    });
    let file = case.source_file()?;
    // Engines may omit the directory, or name it from another working directory.
    let name = file.rsplit(['/', '\\']).next().unwrap_or(file);
    let first = |text: &[u8]| {
        let mut lines = [file, name]
            .into_iter()
            .flat_map(|file| error_report::mentioned_line_numbers(file, text));
        lines.next()
    };
    let line = first(&MISLEADING.replace_all(text, &b""[..])).or_else(|| first(text))?;
    Some(SourceLine {
        file: file.to_owned(),
        line,
    })
}

/// Replaces a slot's scratch directories with `$TMPDIR`. Their names change with every run, and
/// they no longer exist when a report is read.
pub fn without_scratch_paths(text: &str) -> Cow<'_, str> {
    static SCRATCH: LazyLock<regex::Regex> = LazyLock::new(|| {
        let parent = r#"(?:[A-Z]:)?(?:\$TMPDIR)?(?:[/\\][^\s'"`:/\\]+)*[/\\]"#;
        constant_regex(&format!(
            r"{parent}flo(?:-[0-9a-f]{{8}})?[/\\](?:compiled-|t)?[0-9]+\b"
        ))
    });
    SCRATCH.replace_all(text, "$$TMPDIR")
}

/// A line of a native stack, from a debugger, a sanitizer or an engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeFrame {
    /// The function name. `None` if it is unknown, or if the function only raises or reports the
    /// crash.
    pub function: Option<String>,
    /// The source location. An absolute path is reduced to its file name.
    pub place: Option<SourceLine>,
}

impl NativeFrame {
    /// Parses a line as a stack frame.
    pub fn parse(line: &str) -> Option<Self> {
        let found = error_report::frame(line.as_bytes())?;
        let function = group(&found, "function").filter(|_| error_report::is_informative(&found));
        Some(Self {
            function: function.map(String::from),
            place: Self::location_in(&found),
        })
    }

    fn location_in(found: &Captures<'_>) -> Option<SourceLine> {
        let mut file = group(found, "file")?;
        if file.starts_with('/') {
            file = file.rsplit('/').next()?;
        }
        Some(SourceLine {
            file: file.trim_start_matches("../").to_owned(),
            line: group(found, "line")?.parse().ok()?,
        })
    }
}

/// Returns the topmost informative frames of a native stack trace, if there are any.
fn top_frames(text: &[u8]) -> Option<Vec<Captures<'_>>> {
    let frames = error_report::frames(text)?.into_iter();
    let informative = frames.filter(error_report::is_informative);
    Some(informative.take(TOP_FRAMES).collect())
}

/// Whether the process printed a symbolized native stack trace, in which case no debugger is
/// needed.
pub fn has_native_stack(output: &ProcessOutput) -> bool {
    static TOP_FRAME_LINE: LazyLock<regex::Regex> = LazyLock::new(|| constant_regex(r"(?m)^ +#0 "));
    [&output.stderr, &output.stdout].into_iter().any(|stream| {
        top_frames(&stream.bytes).is_some() || TOP_FRAME_LINE.is_match(&stream.text())
    })
}

#[cfg(test)]
mod tests;
