//! Finds the assertion or error that made a test fail, with its file and line.
//!
//! A judge knows only that a process "ended with exit code 1". The patterns in conf/reasons.toml
//! say what test frameworks, engines and sanitizers print before they end so. All of this is for
//! people: a reason never changes an outcome.

use std::borrow::Cow;
use std::slice;
use std::sync::LazyLock;

use flotilla_messages::untrusted::untrusted_text;
use flotilla_messages::{Judge, Output, Reason, SourceLine, TestCase};
use regex::bytes::Captures;

use crate::error_report::{self, ErrorReport, Kind, as_plain_text, group};
use crate::text::constant_regex;

/// The most characters of a message that is taken from an output.
const MAX_MESSAGE: usize = 300;
/// The number of frames after which a crash is named.
const TOP_FRAMES: usize = 2;
/// A shorter string in a test's source may begin a message by chance.
const MIN_LITERAL: usize = 3;

/// All that is known of an attempt that failed or crashed.
pub struct FailedAttempt<'a> {
    /// The test.
    pub case: &'a TestCase,
    /// What its process did.
    pub output: &'a Output,
    /// The judge's explanation.
    pub why: &'a str,
    /// The [difference](crate::difference()) from the expected file, if there is one.
    pub difference: Option<&'a str>,
    /// The content of the expected file; empty if the test has none.
    pub expected: &'a [u8],
    /// The content of the test's [own file](TestCase::source_file); empty if it has none.
    pub source: &'a str,
    /// The root of the tree, as the output names it.
    pub root: &'a str,
}

impl FailedAttempt<'_> {
    /// Returns the failing assertion or error if the output shows one, and otherwise the judge's
    /// explanation.
    pub fn reason(&self) -> Reason {
        let printed = self.printed();
        let found = match self.decisive_report(&printed) {
            Some(report) => Some(self.reported_reason(&report)),
            None => self.crash(&printed),
        };
        let mut reason = found.unwrap_or_else(|| self.judges_reason());
        let last_place = self.take_last_place(&mut reason.message);
        reason.place = reason
            .place
            .or_else(|| printed.iter().find_map(|text| own_line(self.case, text)))
            .or(last_place)
            .or_else(|| self.line_with_message(&reason.message))
            .or_else(|| self.first_differing_line());
        reason
    }

    /// Cuts ` in FILE:LINE` off a message, with which some engines end each, and returns that place.
    fn take_last_place(&self, message: &mut String) -> Option<SourceLine> {
        static PLACE: LazyLock<regex::bytes::Regex> = LazyLock::new(|| {
            error_report::constant_pattern(r" in (?<file>\S+\.m?js):(?<line>\d+)\z")
        });
        let found = PLACE.captures(message.as_bytes())?;
        let place = self
            .captured_line(&found)
            .filter(|place| !place.file.contains("$TMPDIR"));
        message.truncate(found.get_match().start());
        place
    }

    /// Returns the judge's explanation. If that is about a line of the expected file, this is its place.
    fn judges_reason(&self) -> Reason {
        let mut reason = Reason::parse(self.why);
        if reason.place.is_none() && !self.is_bare_exit() {
            reason.place = self.first_differing_line();
        }
        reason
    }

    /// Returns the texts in which to look, the more telling one first.
    fn printed(&self) -> Vec<Cow<'_, [u8]>> {
        let stderr = as_plain_text(&self.output.stderr.bytes);
        let Some(difference) = self.difference else {
            return vec![stderr, as_plain_text(&self.output.stdout.bytes)];
        };
        // An error that the expected file has too is no reason, so only added lines count.
        let added = hunks(difference).filter_map(|line| line.strip_prefix('+'));
        let added = Cow::from(Vec::from_iter(added).join("\n").into_bytes());
        if self.is_bare_exit() {
            vec![stderr, added]
        } else {
            vec![added]
        }
    }

    /// Whether the judge says no more than how the process ended.
    fn is_bare_exit(&self) -> bool {
        let exit = self.output.exit;
        self.why == format!("ended with {exit}") || self.why == format!("ended by {exit}")
    }

    /// Whether an assertion in the output would say more than the judge does. The tests of webkit
    /// print theirs and go on, so that the judge sees only a line that differs.
    fn is_unexplained(&self) -> bool {
        self.is_bare_exit() || matches!(self.case.judge, Judge::Lines { .. })
    }

    /// Returns the error that ended the test, or else the first assertion after which it went on.
    fn decisive_report<'t>(&self, printed: &'t [Cow<'_, [u8]>]) -> Option<ErrorReport<'t>> {
        for pattern in error_report::own_patterns(self.case) {
            for text in printed {
                if let Some(last) = error_report::own(slice::from_ref(&pattern), text).pop() {
                    return Some(last);
                }
            }
        }
        let is_unexplained = self.is_unexplained();
        // The judge of test262 quotes the first error of a stream, which the test may have caught.
        let quoted = self.why.strip_prefix("uncaught ");
        if !is_unexplained && quoted.is_none() {
            return None;
        }
        // The order of lines on two streams is not known. An error that is known to be fatal goes before one that the
        // test may have caught.
        let exit = self.output.exit;
        let ending = printed
            .iter()
            .filter_map(|text| error_report::ending(text, exit))
            .min_by_key(|report| (report.kind != Kind::Native, report.kind != Kind::Uncaught))
            .map(ErrorReport::innermost);
        if let Some(quoted) = quoted {
            return ending.filter(|ending| ending.comes_after(quoted));
        }
        // An assertion after which a test can go on explains no signal, except the abort with which it is made fatal.
        if ending.is_some() || self.output.crashed() {
            return ending;
        }
        printed
            .iter()
            .find_map(|text| error_report::continuing(text).into_iter().next())
    }

    fn reported_reason(&self, report: &ErrorReport<'_>) -> Reason {
        let place = self.captured_line(&report.groups);
        let from_report = &report.text[report.whole().start()..];
        let message = report.message_on_one_line();
        Reason {
            place: place.or_else(|| own_line(self.case, from_report)),
            message: untrusted_text(&*without_scratch_paths(&message), MAX_MESSAGE),
        }
    }

    /// Names a crash after the top frames of its stack, which the engine or a debugger has printed.
    fn crash(&self, printed: &[Cow<'_, [u8]>]) -> Option<Reason> {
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
        Some(Reason {
            place: frames.first().and_then(|top| self.captured_line(top)),
            message: untrusted_text(format!("{} in {functions}", self.why), MAX_MESSAGE),
        })
    }

    /// Returns the place in the groups `file` and `line`.
    fn captured_line(&self, found: &Captures<'_>) -> Option<SourceLine> {
        let file = group(found, "file")?.replace('\\', "/");
        let line = group(found, "line")?.parse().ok()?;
        let below_root = file
            .strip_prefix(&self.root.replace('\\', "/"))
            .and_then(|rest| rest.strip_prefix('/'));
        // A compiler names files from the build's directory: `../../src/a.cc`.
        let file = below_root.unwrap_or(&file).trim_start_matches("../");
        if file.is_empty() || line == 0 {
            return None;
        }
        Some(SourceLine {
            file: untrusted_text(file, MAX_MESSAGE),
            line,
        })
    }

    /// Returns the line of the test with the longest string that begins the message, unless several
    /// lines have it. The assertions of test262 and webkit have no stack, but quote an argument.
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
        let mut hunks = hunks(self.difference?);
        let header = hunks.next()?.strip_prefix("@@ -")?;
        let start: usize = header.split([',', ' ']).next()?.parse().ok()?;
        let (offset, lacking) = hunks
            .filter(|line| !line.starts_with('+'))
            .enumerate()
            .find_map(|(offset, line)| Some((offset, line.strip_prefix('-')?)))?;
        if let (Judge::Checks(checks), None) = (&self.case.judge, &self.case.expected_file) {
            let origins = if is_about_stderr(self.difference?) {
                &checks.inline.origins.stderr
            } else {
                &checks.inline.origins.stdout
            };
            return Some(SourceLine {
                file: self.case.source_file()?.to_owned(),
                line: *origins.get((start + offset).checked_sub(1)?)?,
            });
        }
        // The difference counts only the lines that the judge compares.
        let skips_comments = matches!(
            self.case.judge,
            Judge::Template { .. } | Judge::Lines { comments: true, .. }
        );
        let is_compared =
            |text: &str| !(skips_comments && (text.trim().is_empty() || text.starts_with('#')));
        let expected = String::from_utf8_lossy(self.expected);
        let (line, _) = (1..)
            .zip(expected.lines())
            .filter(|(_, text)| is_compared(text))
            .skip((start + offset).saturating_sub(1))
            .find(|(_, text)| text.trim() == lacking.trim())?;
        Some(SourceLine {
            file: self.case.expected_file.as_ref()?.relative(),
            line,
        })
    }
}

/// Returns the first line of the test's own file that a text names. In a stack, that is the call of
/// the assertion, below the frames of the harness.
pub fn own_line(case: &TestCase, text: &[u8]) -> Option<SourceLine> {
    // A message may name any line, and the frames of generated code have lines that are not the file's.
    static MISLEADING: LazyLock<regex::bytes::Regex> = LazyLock::new(|| {
        error_report::constant_pattern(r"Error: .*|\(eval at .*|at anonymous \(.*")
    });
    let file = case.source_file()?;
    let first = |text: &[u8]| error_report::lines_of_file(file, text).first().copied();
    let line = first(&MISLEADING.replace_all(text, &b""[..])).or_else(|| first(text))?;
    Some(SourceLine {
        file: file.to_owned(),
        line,
    })
}

/// Replaces the directories in which a slot keeps the files of its test by `$TMPDIR`. They have another name in each
/// run, and are gone when a report is read.
pub fn without_scratch_paths(text: &str) -> Cow<'_, str> {
    static SCRATCH: LazyLock<regex::Regex> = LazyLock::new(|| {
        let parent = r#"(?:[A-Z]:)?(?:\$TMPDIR)?(?:[/\\][^\s'"`:/\\]+)*[/\\]"#;
        constant_regex(&format!(
            r"{parent}flo(?:-[0-9a-f]{{8}})?[/\\](?:compiled-)?[0-9]+\b"
        ))
    });
    SCRATCH.replace_all(text, "$$TMPDIR")
}

/// Returns the lines of a difference without its title and the names of its two sides.
pub fn hunks(difference: &str) -> impl Iterator<Item = &str> {
    difference.lines().skip(3)
}

/// Whether a difference compares standard error.
pub fn is_about_stderr(difference: &str) -> bool {
    let actual = difference.lines().nth(2);
    actual.is_some_and(|side| side.contains("stderr"))
}

/// A line of a native stack, from a debugger, a sanitizer or an engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeFrame {
    /// The function; `None` if it is unknown, or only delivers or reports a crash.
    pub function: Option<String>,
    /// The place in the source. Of an absolute path, only the file's name is kept.
    pub place: Option<SourceLine>,
}

impl NativeFrame {
    /// Reads a line, if it is a frame.
    pub fn parse(line: &str) -> Option<Self> {
        let found = error_report::frame(line.as_bytes())?;
        let function = group(&found, "function").filter(|_| error_report::is_informative(&found));
        Some(Self {
            function: function.map(String::from),
            place: Self::place_in(&found),
        })
    }

    fn place_in(found: &Captures<'_>) -> Option<SourceLine> {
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

/// Returns the first frames of a native stack that say where a crash happened, if there are any.
fn top_frames(text: &[u8]) -> Option<Vec<Captures<'_>>> {
    let frames = error_report::frames(text)?.into_iter();
    let informative = frames.filter(error_report::is_informative);
    Some(informative.take(TOP_FRAMES).collect())
}

/// Whether the process has printed a native stack that names functions, so that no debugger need
/// look at its crash.
pub fn has_native_stack(output: &Output) -> bool {
    static SANITIZER: LazyLock<regex::Regex> = LazyLock::new(|| constant_regex(r"(?m)^ +#0 "));
    [&output.stderr, &output.stdout]
        .into_iter()
        .any(|stream| top_frames(&stream.bytes).is_some() || SANITIZER.is_match(&stream.text()))
}

#[cfg(test)]
mod tests;
