//! Finds the assertions, errors and native stacks in what a test has printed, by the patterns of conf/reasons.toml.

use std::borrow::Cow;
use std::sync::LazyLock;

use flotilla_messages::{Exit, TestCase};
use memchr::memmem;
use regex::bytes::{Captures, Match, Regex, RegexBuilder};
use serde::Deserialize;

use crate::search::MAX_COMPILED_BYTES;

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
    // Without Unicode's classes, the patterns compile ten times faster.
    compile(pattern, false).expect("a constant pattern")
}

fn compile(pattern: &str, is_unicode: bool) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern)
        .multi_line(true)
        .unicode(is_unicode)
        .size_limit(MAX_COMPILED_BYTES)
        .build()
}

/// The list in conf/reasons.toml by which a report was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Native code has ended the process.
    Native,
    /// A shell has reported an error that the test did not catch.
    Uncaught,
    /// An error is the last thing on its stream. The test may have caught it, and failed later on the other stream.
    Printed,
    /// An assertion has failed, and the test has gone on.
    Continuing,
    /// A pattern of the test's suite or host has matched.
    Own,
}

/// An assertion or an error in a text.
pub(super) struct ErrorReport<'t> {
    pub(super) kind: Kind,
    /// The text in which it was found.
    pub(super) text: &'t [u8],
    /// The match, perhaps with the groups `message`, `file` and `line`.
    pub(super) groups: Captures<'t>,
}

impl<'t> ErrorReport<'t> {
    pub(super) fn whole(&self) -> Match<'t> {
        self.groups.get_match()
    }

    pub(super) fn message(&self) -> Match<'t> {
        self.groups.name("message").unwrap_or_else(|| self.whole())
    }

    /// Returns the message with one blank in the place of each run of white space.
    pub(super) fn message_on_one_line(&self) -> String {
        let message = String::from_utf8_lossy(self.message().as_bytes());
        let words: Vec<&str> = message.split_whitespace().collect();
        words.join(" ")
    }

    /// Whether these words are printed before it, as those of another error. The built-in shell prints one error twice.
    pub(super) fn comes_after(&self, words: &str) -> bool {
        let before = String::from_utf8_lossy(&self.text[..self.whole().start()]);
        before.contains(words) && !self.message_on_one_line().contains(words)
    }

    /// Whether this is a further error after `earlier`. d8 repeats an error, or its stacks, below the `^` that points into
    /// the source.
    fn follows(&self, earlier: &Self) -> bool {
        let start = self.whole().start();
        let is_below_caret = self.text[..start].trim_ascii_end().ends_with(b"^");
        let is_copy = self.kind == Kind::Printed
            && memmem::find(&self.text[..start], self.whole().as_bytes()).is_some();
        let is_repetition = earlier.kind == Kind::Uncaught && (is_below_caret || is_copy);
        start >= earlier.whole().end() && !is_repetition
    }

    /// Whether nothing but its stack and the like comes after the line on which it ends.
    fn ends_its_text(&self) -> bool {
        let rest = &self.text[self.whole().end()..];
        let mut lines = rest.split(|byte| *byte == b'\n').skip(1);
        lines.all(|line| PATTERNS.epilogue.is_match(line))
    }

    /// Returns the last error that begins within this one. The pattern of a message of several lines cannot tell its
    /// further lines from an error that follows one without a stack.
    pub(super) fn innermost(mut self) -> Self {
        while self.kind == Kind::Printed {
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

/// Returns the reports that have a message, pattern by pattern.
fn find_all<'t>(kind: Kind, patterns: &[Regex], text: &'t [u8]) -> Vec<ErrorReport<'t>> {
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

/// Returns the last report of native code in a text.
pub(super) fn last_native(text: &[u8]) -> Option<ErrorReport<'_>> {
    last_of(find_all(Kind::Native, &PATTERNS.native, text))
}

/// Returns the error that ended a process, if one of its streams has it.
pub(super) fn ending(text: &[u8], exit: Exit) -> Option<ErrorReport<'_>> {
    let mut reports = find_all(Kind::Native, &PATTERNS.native, text);
    // The error of a script explains no signal: the test has handled the error, and gone on.
    if matches!(exit, Exit::Code(_)) {
        reports.extend(find_all(Kind::Uncaught, &PATTERNS.uncaught, text));
        let printed = last_of(find_all(Kind::Printed, &PATTERNS.printed, text));
        reports.extend(printed.filter(ErrorReport::ends_its_text));
    }
    last_of(reports)
}

/// Returns the report that comes last in its text. Of those that overlap, the first in the list counts.
fn last_of(reports: Vec<ErrorReport<'_>>) -> Option<ErrorReport<'_>> {
    let mut last = None;
    for report in reports {
        if last.as_ref().is_none_or(|last| report.follows(last)) {
            last = Some(report);
        }
    }
    last
}

/// Returns the assertions after which the test went on, in the order of the text.
pub(super) fn continuing(text: &[u8]) -> Vec<ErrorReport<'_>> {
    let mut reports = find_all(Kind::Continuing, &PATTERNS.continuing, text);
    reports.sort_by_key(|report| report.whole().start());
    reports
}

/// Returns the matches of [`own_patterns`], pattern by pattern.
pub(super) fn own<'t>(patterns: &[Regex], text: &'t [u8]) -> Vec<ErrorReport<'t>> {
    find_all(Kind::Own, patterns, text)
}

/// Returns the patterns of the test's suite or host, which were checked when they were read.
pub(super) fn own_patterns(case: &TestCase) -> Vec<Regex> {
    let mut patterns = Vec::new();
    for text in &case.reason_patterns {
        match compile(text, true) {
            Ok(pattern) => patterns.push(pattern),
            Err(error) => log::debug!("a pattern for reasons is ignored: {error}"),
        }
    }
    patterns
}

/// Returns each line of a file that a text names, in the order of the text.
pub(super) fn lines_of_file(file: &str, text: &[u8]) -> Vec<usize> {
    // The stacks of mjsunit have `a.js 12:1`.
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

/// Returns the frames of the native stacks in a text, if it has any that say where a crash happened. Each may have the
/// groups `function`, `file` and `line`.
pub(super) fn frames(text: &[u8]) -> Option<Vec<Captures<'_>>> {
    for pattern in &PATTERNS.frames {
        let frames: Vec<_> = pattern.captures_iter(text).collect();
        if frames.iter().any(is_informative) {
            return Some(frames);
        }
    }
    None
}

/// Returns the groups of a line that is a frame, as [`frames`] does.
pub(super) fn frame(line: &[u8]) -> Option<Captures<'_>> {
    PATTERNS
        .frames
        .iter()
        .find_map(|pattern| pattern.captures(line))
}

/// Whether the function of a frame is known, and does more than deliver or report a crash.
pub(super) fn is_informative(frame: &Captures<'_>) -> bool {
    let function = frame.name("function");
    function.is_some_and(|name| !PATTERNS.uninformative.is_match(name.as_bytes()))
}

/// Returns the text of a group, if the group has matched and is UTF-8.
pub(super) fn group<'t>(found: &Captures<'t>, name: &str) -> Option<&'t str> {
    std::str::from_utf8(found.name(name)?.as_bytes()).ok()
}

/// Replaces each CR LF, with which programs on Windows end their lines, by LF. Removes colours, which Deno also writes to a pipe.
pub(super) fn as_plain_text(text: &[u8]) -> Cow<'_, [u8]> {
    static UNWANTED: LazyLock<Regex> = LazyLock::new(|| constant_pattern(r"\r(\n)|\x1b\[[0-9;]*m"));
    UNWANTED.replace_all(text, b"$1")
}
