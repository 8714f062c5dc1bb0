//! Failure reasons, as reports display and group them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::untrusted::{plain_message, with_styles_shown};

/// A line of a source file. Formats as `test/a.js:12`, which editors and terminals can follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceLine {
    /// The path: relative to the root if the file is below it.
    pub file: String,
    /// The number of the line, from 1.
    pub line: usize,
}

impl fmt::Display for SourceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", with_styles_shown(&self.file), self.line)
    }
}

/// What a [`FailureReason`] is about. Code branches on this, so that messages can be reworded freely.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureReasonKind {
    /// Nothing is known except how the process ended.
    BareExit,
    /// How the process ended, with details such as the expected code or the top of its stack.
    Exit,
    /// The kernel killed the process because the machine ran out of memory.
    OutOfMemory,
    /// The output differs from the expected output. The message describes the first difference.
    OutputDiffers,
    /// The output differs from the expected output. The message is an error in the added lines.
    ErrorInDiff,
    /// The message is an error that ended a test262 test.
    Uncaught,
    /// The output was too long to be judged, so the true outcome is unknown.
    TooLong,
    /// Anything else.
    #[default]
    #[serde(other)]
    Other,
}

/// Why a test did not pass, and where. Formats as `test/a.js:12: expected <1> found <2>`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureReason {
    /// What the message is about.
    pub kind: FailureReasonKind,
    /// The line of the assertion or error, if it is known.
    pub place: Option<SourceLine>,
    /// What went wrong.
    pub message: String,
}

impl<T: Into<String>> From<T> for FailureReason {
    fn from(message: T) -> Self {
        Self::new(FailureReasonKind::Other, message.into())
    }
}

impl FailureReason {
    /// Creates a reason without a location.
    pub fn new(kind: FailureReasonKind, message: String) -> Self {
        Self {
            kind,
            place: None,
            message,
        }
    }

    /// Creates a reason from a message that an engine printed, which may start with `FILE:LINE: `.
    pub fn from_printed(text: &str) -> Self {
        Self::parse_with_location(text).unwrap_or_else(|| text.into())
    }

    /// Appends details to the message.
    pub fn append(&mut self, details: &str) {
        self.message.push_str(details);
        if self.kind == FailureReasonKind::BareExit {
            self.kind = FailureReasonKind::Exit;
        }
    }

    /// Whether this is about how the process ended.
    pub fn is_exit(&self) -> bool {
        matches!(
            self.kind,
            FailureReasonKind::BareExit | FailureReasonKind::Exit | FailureReasonKind::OutOfMemory
        )
    }

    fn parse_with_location(text: &str) -> Option<Self> {
        let (place, message) = text.split_once(": ")?;
        let (file, line) = place.rsplit_once(':')?;
        // An ordinary sentence may also contain a location, so only allow whitespace in the file
        // name if it starts like a path.
        if let Some((first_word, _)) = file.split_once(char::is_whitespace)
            && !first_word.contains('/')
        {
            return None;
        }
        let place = SourceLine {
            file: file.to_owned(),
            line: line.parse().ok()?,
        };
        Some(Self {
            place: Some(place),
            ..message.into()
        })
    }

    /// Returns a key for grouping failures by cause: the first line of the message, without paths,
    /// numbers or compared values. Names are kept, so `"Temporal" is not defined` and `"Atomics" is
    /// not defined` remain distinct.
    pub fn cause(&self) -> String {
        without_paths_and_numbers(&self.without_values(), |word, placeholder| {
            let (before, after) = punctuation_around(word);
            let is_url = word.contains("://") && !word.contains("file://");
            let placeholder = if is_url { "URL" } else { placeholder };
            format!("{before}{placeholder}{after}")
        })
    }

    /// Like [`Self::cause`], but drops the punctuation around each replaced path or number.
    ///
    /// Users' lists of known failures [identify harness
    /// errors](crate::SubtestResult::harness_error) by this string, so changing how it is computed,
    /// including the code shared with [`Self::cause`], can fail their runs.
    pub(crate) fn listed_cause(&self) -> String {
        without_paths_and_numbers(&self.without_values(), |_, placeholder| placeholder.into())
    }

    fn without_values(&self) -> String {
        let line = plain_message(self.message.lines().next().unwrap_or_default());
        // test262 puts a test-specific message before the assertion's. Drop it, so that failures of
        // the same assertion are grouped.
        let line = match line.split_once("Test262Error: ") {
            Some((before, rest)) => {
                let assertion = rest.find("Expected ").map_or(rest, |at| &rest[at..]);
                format!("{before}Test262Error: {assertion}")
            }
            None => line.clone(),
        };
        without_values(&line, self.kind)
    }
}

/// The words of messages that only compare two values, such as `expected <...> found <...>`.
const COMPARING_WORDS: &str = "actual after assert assertionerror be but deep ends equal equals err assertion error \
    expected fail failure false found got is line n of operator output samevalue stderr stdout strictly test the to true unexpected values";

/// Whether a [cause](FailureReason::cause) is meaningless without the values that were removed. Unrelated
/// failures share such causes, so they must not be grouped by them.
pub fn is_vague(cause: &str) -> bool {
    let cause = cause.to_lowercase();
    let mut words = cause.split(|char: char| !char.is_alphabetic());
    let is_comparing = |word| {
        COMPARING_WORDS
            .split_whitespace()
            .any(|known| known == word)
    };
    words.all(|word| word.is_empty() || is_comparing(word))
}

impl fmt::Display for FailureReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(place) = &self.place {
            write!(f, "{place}: ")?;
        }
        if self.kind == FailureReasonKind::Uncaught {
            f.write_str("uncaught ")?;
        }
        f.write_str(&self.message)
    }
}

/// The delimiters that assertions print around values.
const BRACKETS: [(char, char); 3] = [('"', '"'), ('<', '>'), ('«', '»')];

/// Replaces each bracketed or quoted value with `...`, except for quoted names and tokens.
fn without_values(mut text: &str, kind: FailureReasonKind) -> String {
    let is_comparison = text
        .split(' ')
        .any(|word| word.eq_ignore_ascii_case("expected"))
        || kind == FailureReasonKind::OutputDiffers;
    let mut result = String::new();
    while let Some(next) = text.chars().next() {
        // A `<` followed by a space is an operator, as in `CHECK(a < b)`.
        let is_operator = next == '<' && text[1..].starts_with([' ', '=', '<']);
        result.push(next);
        text = &text[next.len_utf8()..];
        if !is_operator
            && let Some(&(_, closing)) = BRACKETS.iter().find(|(opening, _)| *opening == next)
            && let Some(end) = find_unescaped(text, closing)
        {
            let value = &text[..end];
            text = &text[end + closing.len_utf8()..];
            let is_name = closing == '"' && !is_comparison && !value.contains([' ', '/']);
            result.push_str(if is_name { value } else { "..." });
            result.push(closing);
        }
    }
    result
}

/// Returns the position of the first `wanted` that no backslash escapes.
fn find_unescaped(text: &str, wanted: char) -> Option<usize> {
    let mut is_escaped = false;
    text.find(|char| {
        let is_it = char == wanted && !is_escaped;
        is_escaped = char == '\\' && !is_escaped;
        is_it
    })
}

/// Replaces each path with `FILE`, and each number, address and UUID with `N`. Exit codes and
/// signal numbers are kept, because they are the cause. `replace` gets the word and its placeholder.
fn without_paths_and_numbers(text: &str, replace: impl Fn(&str, &str) -> String) -> String {
    let mut words = Vec::new();
    let mut previous = "";
    for word in text.split(' ') {
        let bare = word.trim_start_matches(['(', '-', '\'', '`']);
        let is_number = bare.starts_with(|char: char| char.is_ascii_digit())
            || word.contains("0x")
            || has_uuid(word);
        words.push(if is_path(bare) && !is_regex_literal(bare) {
            replace(word, "FILE")
        } else if is_number && !matches!(previous, "code" | "signal") {
            replace(word, "N")
        } else {
            word.into()
        });
        previous = word;
    }
    words.join(" ")
}

/// Returns the punctuation before and after a word. Brackets and quotes that close within the
/// word, as in `f(0x1)`, belong to it.
fn punctuation_around(word: &str) -> (&str, &str) {
    let rest = word.trim_start_matches(['(', '[', '\'', '`']);
    let count = |wanted: char| rest.matches(wanted).count();
    let mut unopened = [
        (')', count(')').saturating_sub(count('('))),
        (']', count(']').saturating_sub(count('['))),
        ('\'', count('\'') % 2),
        ('`', count('`') % 2),
    ];
    let core = rest.trim_end_matches(|last: char| {
        let closing = unopened
            .iter_mut()
            .find(|(closing, left)| *closing == last && *left > 0);
        closing.map(|(_, left)| *left -= 1).is_some() || ",.:;".contains(last)
    });
    (&word[..word.len() - rest.len()], &rest[core.len()..])
}

fn has_uuid(word: &str) -> bool {
    let mut runs = word.split(|char: char| !char.is_ascii_hexdigit() && char != '-');
    runs.any(|run| run.len() == 36 && run.matches('-').count() == 4)
}

/// Directories at the top of a file system. `/home/guy` is also a valid regular expression.
const TOP_DIRECTORIES: &str =
    "Users Volumes bin data dev etc home lib media mnt opt root srv tmp usr var";

/// Whether a word is a regular expression as JavaScript prints it, such as `/a+/g`. Punctuation may
/// follow it.
pub fn is_regex_literal(word: &str) -> bool {
    let word = word.trim_end_matches([',', '.', ':', ';', ')', '\'', '"', '`', '»']);
    let Some(rest) = word.strip_prefix('/') else {
        return false;
    };
    let Some(end) = find_unescaped(rest, '/') else {
        return false;
    };
    let (pattern, flags) = (&rest[..end], &rest[end + 1..]);
    // Engines print each flag once, in this order.
    let mut known_flags = "dgimsuvy".chars();
    flags
        .chars()
        .all(|flag| known_flags.any(|known| known == flag))
        && !TOP_DIRECTORIES.split(' ').any(|name| name == pattern)
}

/// Whether a word is a path, or a file name with a line number.
fn is_path(word: &str) -> bool {
    let (file, after) = word
        .trim_end_matches(':')
        .rsplit_once(':')
        .unwrap_or((word, ""));
    let has_line = file.contains('.') && after.starts_with(|char: char| char.is_ascii_digit());
    let name = word.rsplit_once(['/', '\\']).map(|(_, name)| name);
    let is_absolute = word.starts_with(['/', '$']) && word.matches('/').count() > 1;
    has_line || name.is_some_and(|name| name.contains('.') || is_absolute)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_regular_expression_is_not_a_path() {
        let cause = |message: &str| FailureReason::from(message).cause();
        let regexes = r"/foo/g and /a\/b.c/gi, /x/ must differ";
        assert_eq!(cause(regexes), regexes);
        assert_eq!(
            cause("no /home/guy or /a/b/g or /foo/ig"),
            "no FILE or FILE or FILE"
        );
    }

    #[test]
    fn a_comparison_without_its_values_is_no_cause() {
        for (message, expected) in [
            ("expected <1> found <2>", true),
            (
                "Test262Error: #1: Expected SameValue(«1», «2») to be true",
                true,
            ),
            (r#"line 3 of the output is "a", expected "b""#, true),
            ("assert_equals: expected 1 but got 2", true),
            ("Expected a TypeError to be thrown", false),
            (r#"ReferenceError: "Temporal" is not defined"#, false),
            ("exited with code 1", false),
        ] {
            assert_eq!(
                is_vague(&FailureReason::from_printed(message).cause()),
                expected,
                "{message}"
            );
        }
    }

    #[test]
    fn a_bare_file_name_with_a_line_is_not_part_of_the_cause() {
        let reason = FailureReason::from("error: a.js:3: index 1 is out of range");
        assert_eq!(reason.cause(), "error: FILE: index N is out of range");
    }

    #[test]
    fn a_place_is_split_off_only_at_the_start() {
        let reason = FailureReason::from_printed("test/a.js:12: TypeError: no");
        assert_eq!(reason.place.unwrap().to_string(), "test/a.js:12");
        assert_eq!(reason.message, "TypeError: no");
        let reason = FailureReason::from_printed("test/my dir/a.js:12: no");
        assert_eq!(reason.place.unwrap().file, "test/my dir/a.js");
        for text in ["TypeError: no", r#"line 1 is "a.js:5: no""#, "a.js:x: no"] {
            assert_eq!(FailureReason::from_printed(text).place, None, "{text}");
        }
    }

    #[test]
    fn a_cause_keeps_names_and_loses_values() {
        let cases = [
            (
                "a.js:3: expected <[1,2]> found <3>",
                "expected <...> found <...>",
            ),
            (
                "ReferenceError: Temporal is not defined",
                "ReferenceError: Temporal is not defined",
            ),
            (
                r#"ReferenceError: "Intl" is not defined"#,
                r#"ReferenceError: "Intl" is not defined"#,
            ),
            (
                r#"line 7 of the output is "a\"b", expected "c""#,
                r#"line N of the output is "...", expected "...""#,
            ),
            (
                "uncaught Test262Error: the year Expected SameValue(«1», «2») to be true",
                "uncaught Test262Error: Expected SameValue(«...», «...») to be true",
            ),
            (
                "Check failed: a < b->c (1 vs. 2).",
                "Check failed: a < b->c (N vs. N).",
            ),
            (
                r#"SyntaxError: Token "class" not supported in /a/b.js:3"#,
                r#"SyntaxError: Token "class" not supported in FILE"#,
            ),
            (
                "cannot open '$TMPDIR/1/a' at pc=0x7f12 (a.c:12)",
                "cannot open 'FILE' at N (FILE)",
            ),
            (
                "SyntaxError: parse error (line 3)",
                "SyntaxError: parse error (line N)",
            ),
            (
                "f(0x1), see https://a.example/b.js, please",
                "N, see URL, please",
            ),
            ("bad token=a3078534-b840-4c1d-9e2f-0123456789ab", "bad N"),
            ("exited with code 3\nmore", "exited with code 3"),
        ];
        for (text, cause) in cases {
            assert_eq!(FailureReason::from_printed(text).cause(), cause);
        }
    }

    #[test]
    fn listed_cause_drops_the_punctuation_around_placeholders() {
        let reason = FailureReason::from("a.js:3: parse error (line 3) in https://a.example/b.js");
        assert_eq!(reason.listed_cause(), "FILE parse error (line N in FILE");
    }

    proptest! {
        #[test]
        fn any_text_has_a_cause_of_one_line(text in r#"[a-z0-9"<>«»\\ :\n]{0,40}"#) {
            prop_assert!(!FailureReason::from_printed(&text).cause().contains('\n'));
        }
    }
}
