//! Finds assertion failures, errors and native stack traces in a test's output, using the patterns
//! in conf/reasons.toml.

use std::borrow::Cow;
use std::sync::LazyLock;

use flotilla_messages::untrusted::without_styles;
use flotilla_messages::{ProcessExit, TestCase};
use memchr::memmem;
use regex::bytes::{Captures, Match, Regex, RegexBuilder};
use serde::Deserialize;

use crate::regexes::MAX_COMPILED_BYTES;

/// The contents of conf/reasons.toml, which explains each field.
#[derive(Deserialize)]
struct Patterns<P> {
    native: Vec<P>,
    uncaught: Vec<P>,
    printed: Vec<P>,
    epilogue: P,
    continuing: Vec<P>,
    frames: Vec<P>,
    uninformative: P,
}

#[expect(clippy::expect_used, reason = "the tests read the file")]
static PATTERNS: LazyLock<Patterns<Regex>> = LazyLock::new(|| {
    let file = include_str!("../../../conf/reasons.toml");
    let texts: Patterns<String> = toml::from_str(file).expect("a constant file");
    Patterns {
        native: constant_patterns(&texts.native),
        uncaught: constant_patterns(&texts.uncaught),
        printed: constant_patterns(&texts.printed),
        epilogue: constant_pattern(&texts.epilogue),
        continuing: constant_patterns(&texts.continuing),
        frames: constant_patterns(&texts.frames),
        uninformative: constant_pattern(&texts.uninformative),
    }
});

fn constant_patterns(patterns: &[String]) -> Vec<Regex> {
    patterns.iter().map(|text| constant_pattern(text)).collect()
}

#[expect(clippy::expect_used, reason = "the tests compile every pattern")]
pub(super) fn constant_pattern(pattern: &str) -> Regex {
    // The patterns compile ten times faster without Unicode character classes.
    compile(pattern, false).expect("a constant pattern")
}

fn compile(pattern: &str, is_unicode: bool) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern)
        .multi_line(true)
        .unicode(is_unicode)
        .size_limit(MAX_COMPILED_BYTES)
        .build()
}

/// Which list of patterns matched. All lists except `Custom` are in conf/reasons.toml.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ErrorReportKind {
    /// A fatal error in native code.
    Native,
    /// An uncaught error, reported by the shell.
    Uncaught,
    /// An error at the very end of a stream. The test may have caught it, and failed later on the
    /// other stream.
    Printed,
    /// A non-fatal assertion failure.
    Continuing,
    /// A match for a custom pattern from the test's suite or host.
    Custom,
}

/// An assertion failure or error found in a test's output.
pub(super) struct ErrorReport<'t> {
    pub(super) kind: ErrorReportKind,
    /// The output that was searched.
    pub(super) text: &'t [u8],
    /// The match, with the optional groups `message`, `file` and `line`.
    pub(super) groups: Captures<'t>,
}

impl<'t> ErrorReport<'t> {
    pub(super) fn whole(&self) -> Match<'t> {
        self.groups.get_match()
    }

    pub(super) fn message(&self) -> Match<'t> {
        self.groups.name("message").unwrap_or_else(|| self.whole())
    }

    /// Returns the message with each run of whitespace collapsed to one space.
    pub(super) fn message_on_one_line(&self) -> String {
        let message = String::from_utf8_lossy(self.message().as_bytes());
        let words: Vec<&str> = message.split_whitespace().collect();
        words.join(" ")
    }

    /// Whether `words` appears earlier in the output as part of a different error. A repetition of
    /// this same error is ignored, because the built-in shell prints errors twice.
    pub(super) fn comes_after(&self, words: &str) -> bool {
        let before = String::from_utf8_lossy(&self.text[..self.whole().start()]);
        before.contains(words) && !self.message_on_one_line().contains(words)
    }

    /// Whether this is a distinct error that comes after `earlier`. Repetitions are not distinct:
    /// d8 prints an error, or its stack trace, again below the caret line.
    fn follows(&self, earlier: &Self) -> bool {
        let start = self.whole().start();
        let is_below_caret = self.text[..start].trim_ascii_end().ends_with(b"^");
        let is_copy = self.kind == ErrorReportKind::Printed
            && memmem::find(&self.text[..start], self.whole().as_bytes()).is_some();
        let is_repetition =
            earlier.kind == ErrorReportKind::Uncaught && (is_below_caret || is_copy);
        start >= earlier.whole().end() && !is_repetition
    }

    /// Whether this error is followed only by its stack trace and other epilogue lines.
    fn is_last_in_stream(&self) -> bool {
        let rest = &self.text[self.whole().end()..];
        let mut lines = rest.split(|byte| *byte == b'\n').skip(1);
        lines.all(|line| PATTERNS.epilogue.is_match(line))
    }

    /// Returns the last error that starts inside this one. A pattern for multi-line messages cannot
    /// distinguish continuation lines from a second error that follows one without a stack trace.
    pub(super) fn innermost(mut self) -> Self {
        while self.kind == ErrorReportKind::Printed {
            let next = self.whole().start() + 1;
            let mut patterns = PATTERNS.printed.iter();
            match patterns.find_map(|pattern| pattern.captures_at(self.text, next)) {
                Some(groups) => self.groups = groups,
                None => break,
            }
        }
        self
    }
}

/// Returns the reports that have a message, grouped in the order of `patterns`.
fn find_all<'t>(kind: ErrorReportKind, patterns: &[Regex], text: &'t [u8]) -> Vec<ErrorReport<'t>> {
    let mut reports = Vec::new();
    for pattern in patterns {
        for groups in pattern.captures_iter(text) {
            let report = ErrorReport { kind, text, groups };
            if !report.message().as_bytes().trim_ascii().is_empty() {
                reports.push(report);
            }
        }
    }
    reports
}

/// Returns the last error from native code in `text`.
pub(super) fn last_native(text: &[u8]) -> Option<ErrorReport<'_>> {
    last_of(find_all(ErrorReportKind::Native, &PATTERNS.native, text))
}

/// Returns the error that terminated the process, if the stream `text` contains it.
pub(super) fn ending(text: &[u8], exit: ProcessExit) -> Option<ErrorReport<'_>> {
    let mut reports = find_all(ErrorReportKind::Native, &PATTERNS.native, text);
    // A script error cannot explain a signal: the test must have handled it and continued.
    if matches!(exit, ProcessExit::Code(_)) && exit.crash_signal_of_child().is_none() {
        reports.extend(find_all(
            ErrorReportKind::Uncaught,
            &PATTERNS.uncaught,
            text,
        ));
        let printed = last_of(find_all(ErrorReportKind::Printed, &PATTERNS.printed, text));
        reports.extend(printed.filter(ErrorReport::is_last_in_stream));
    }
    last_of(reports)
}

/// Returns the report that appears last in the output. If reports overlap, the first in the list
/// wins.
fn last_of(reports: Vec<ErrorReport<'_>>) -> Option<ErrorReport<'_>> {
    let mut last = None;
    for report in reports {
        if last.as_ref().is_none_or(|last| report.follows(last)) {
            last = Some(report);
        }
    }
    last
}

/// Returns the non-fatal assertion failures, in output order.
pub(super) fn continuing(text: &[u8]) -> Vec<ErrorReport<'_>> {
    let mut reports = find_all(ErrorReportKind::Continuing, &PATTERNS.continuing, text);
    reports.sort_by_key(|report| report.whole().start());
    reports
}

/// Returns the matches of [`custom_patterns`], grouped in the order of `patterns`.
pub(super) fn custom<'t>(patterns: &[Regex], text: &'t [u8]) -> Vec<ErrorReport<'t>> {
    find_all(ErrorReportKind::Custom, patterns, text)
}

/// Compiles the custom patterns of the test's suite or host. They were validated when the
/// configuration was loaded.
pub(super) fn custom_patterns(case: &TestCase) -> Vec<Regex> {
    let mut patterns = Vec::new();
    for text in &case.reason_patterns {
        match compile(text, true) {
            Ok(pattern) => patterns.push(pattern),
            Err(error) => log::debug!("ignoring an invalid reason pattern: {error}"),
        }
    }
    patterns
}

/// Returns the line numbers of `file` that `text` mentions, in order of appearance.
pub(super) fn mentioned_line_numbers(file: &str, text: &[u8]) -> Vec<usize> {
    // mjsunit's stack traces use the form `a.js 12:1`.
    static LINE: LazyLock<Regex> =
        LazyLock::new(|| constant_pattern(r"\A(?::([0-9]+)| ([0-9]+):)"));
    let text = String::from_utf8_lossy(text).replace('\\', "/");
    let mut lines = Vec::new();
    for (start, name) in text.match_indices(&file.replace('\\', "/")) {
        let is_within_name =
            text[..start].ends_with(|char: char| char.is_ascii_alphanumeric() || char == '_');
        if !is_within_name
            && let Some(found) = LINE.captures(&text.as_bytes()[start + name.len()..])
        {
            let (_, [line]) = found.extract();
            lines.extend(String::from_utf8_lossy(line).parse::<usize>());
        }
    }
    lines
}

/// Returns the native stack frames in `text`, provided that at least one is informative. Each has
/// the optional groups `function`, `file` and `line`.
pub(super) fn frames(text: &[u8]) -> Option<Vec<Captures<'_>>> {
    for pattern in &PATTERNS.frames {
        let frames: Vec<_> = pattern.captures_iter(text).collect();
        if frames.iter().any(is_informative) {
            return Some(frames);
        }
    }
    None
}

/// Parses a single line as a stack frame, with the same groups as [`frames`].
pub(super) fn frame(line: &[u8]) -> Option<Captures<'_>> {
    PATTERNS
        .frames
        .iter()
        .find_map(|pattern| pattern.captures(line))
}

/// Whether a frame's function is known, and is not just part of raising or reporting the crash.
pub(super) fn is_informative(frame: &Captures<'_>) -> bool {
    let function = frame.name("function");
    function.is_some_and(|name| !PATTERNS.uninformative.is_match(name.as_bytes()))
}

/// Returns the text of a group, if the group has matched and is UTF-8.
pub(super) fn group<'t>(found: &Captures<'t>, name: &str) -> Option<&'t str> {
    std::str::from_utf8(found.name(name)?.as_bytes()).ok()
}

/// Normalizes Windows line endings to LF, and strips colors, which Deno writes even to a pipe.
pub(super) fn as_plain_text(text: &[u8]) -> Cow<'_, [u8]> {
    static CRLF: LazyLock<Regex> = LazyLock::new(|| constant_pattern(r"\r\n"));
    match CRLF.replace_all(text, b"\n") {
        Cow::Borrowed(text) => without_styles(text),
        Cow::Owned(text) => Cow::Owned(without_styles(&text).into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the function and the location in a line of a stack trace.
    fn parsed(line: &str) -> String {
        let frame = frame(line.as_bytes()).expect(line);
        let parts = ["function", "file", "line"].map(|name| group(&frame, name).unwrap_or("-"));
        parts.join(" | ")
    }

    #[test]
    fn a_function_is_read_whole_up_to_its_parameters() {
        for (printed, function) in [
            ("main", "main"),
            ("f<int>", "f<int>"),
            ("void ns::f<int>(int*)", "void ns::f<int>"),
            (
                "std::pair<int, int> g<int>(int, char)",
                "std::pair<int, int> g<int>",
            ),
            ("(anonymous namespace)::h(int*)", "(anonymous namespace)::h"),
            (
                "void (anonymous namespace)::h<int>()",
                "void (anonymous namespace)::h<int>",
            ),
            (
                "ns::(anonymous namespace)::A::get() const",
                "ns::(anonymous namespace)::A::get",
            ),
            (
                "std::function<void ()>::operator()() const",
                "std::function<void ()>::operator",
            ),
            ("operator new[](unsigned long)", "operator new[]"),
        ] {
            for line in [
                format!("    #0 0x55 in {printed} t.cc:3:5"),
                format!("    #0 0x55 in {printed} /my files/of t.cc:3"),
                format!("==7==    at 0x55: {printed} (t.cc:3)"),
                format!("    frame #0: 0x55 t`{printed} at t.cc:3:5 [opt]"),
            ] {
                assert_eq!(parsed(&line), format!("{function} | t.cc | 3"), "{line}");
            }
            for line in [
                format!("    #0 0x55 in {printed} (/my files/t+0x15a0) (BuildId: 12ab)"),
                format!("    #0 0x55 in {printed} (t:arm64+0x15a0)"),
                format!("    #0 0x55 in {printed} t.cc"),
                format!(r"    #0 0x55 in {printed} C:\my files\t.cc"),
                format!("==7==    by 0x55: {printed} (in /my files/t)"),
                format!("    frame #0: 0x55 t`{printed} + 12"),
            ] {
                assert_eq!(parsed(&line), format!("{function} | - | -"), "{line}");
            }
        }
        let line = " 2: 0xb7 void node::f<int>(int*) [/bin/node]";
        assert_eq!(parsed(line), "void node::f<int> | - | -");
        assert_eq!(parsed(" 3: 0xb7  [/bin/node]"), "- | - | -");
    }
}
