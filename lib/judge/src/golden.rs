//! Compares a test's stdout or stderr with its expected output, after applying the custom suite's
//! replacements.

use std::borrow::Cow;

use flotilla_messages::text_file::NO_BREAK_SPACE;
use flotilla_messages::{
    ComparisonMethod, FailureReason, OutputChecks, OutputReplacement, OutputStream,
};
use regex::bytes::{Regex, RegexBuilder};

use crate::comparison::compare_lines;
use crate::filecheck;
use crate::regexes::MAX_COMPILED_BYTES;
use crate::text::{rstrip, split_lines, with_any_line_end};

/// The maximum number of bytes that replacements may add to a stream. Each match may expand to a
/// long string.
const MAX_GROWTH: usize = 16 << 20;

/// Why the replacements cannot be applied to a stream.
#[derive(Debug, thiserror::Error)]
pub enum ReplaceError {
    /// A pattern is malformed or too large.
    #[error("cannot use the pattern of a replacement: {0}")]
    Pattern(#[from] regex::Error),
    /// The replacements exceed the growth limit.
    #[error("the replacements add more than {} MiB to the output", MAX_GROWTH >> 20)]
    Growth,
}

/// The expected contents of one stream.
#[derive(Clone, Copy)]
pub(super) struct ExpectedStream<'a> {
    pub(super) text: &'a [u8],
    pub(super) by: ComparisonMethod,
    stream: OutputStream,
}

impl<'a> ExpectedStream<'a> {
    /// Returns the expected contents of `stream`, or `None` if it is not compared. `expected` is
    /// the contents of the expected file.
    pub(super) fn new(
        checks: &'a OutputChecks,
        expected: &'a [u8],
        stream: OutputStream,
    ) -> Option<Self> {
        let (text, by) = match checks.compare {
            Some(compare) if compare.stream == stream => (expected, compare.by),
            _ => (checks.inline.of(stream)?.as_bytes(), checks.inline.by),
        };
        Some(Self { text, by, stream })
    }

    /// Describes how the stream differs from the expected contents, if it does.
    pub(super) fn failure(self, checks: &OutputChecks, printed: &[u8]) -> Option<FailureReason> {
        let actual = match replace(&checks.replacements, printed) {
            Ok(actual) => actual,
            Err(error) => return Some(error.to_string().into()),
        };
        let compare = |text: &[u8]| {
            if self.by == ComparisonMethod::FileCheck {
                return filecheck::llvm::failure(&actual, text).map(FailureReason::from);
            }
            let by_line = self.by == ComparisonMethod::Lines;
            compare_lines(
                self.stream.name(),
                compared_lines(text, by_line),
                compared_lines(&actual, by_line),
                <[u8]>::eq,
            )
        };
        let failure = compare(self.text);
        // A diff would look like no difference, and a CHECK-NOT would never match.
        let text = str::from_utf8(self.text).unwrap_or_default();
        if text.contains(NO_BREAK_SPACE)
            && !String::from_utf8_lossy(&actual).contains(NO_BREAK_SPACE)
        {
            return match (
                failure,
                compare(text.replace(NO_BREAK_SPACE, " ").as_bytes()),
            ) {
                (Some(_), None) => Some(
                    "the expected text has a no-break space (U+00A0) in place of a space".into(),
                ),
                (failure, with_spaces) => failure.or(with_spaces),
            };
        }
        failure
    }
}

/// Applies `replacements` to a stream, in order.
///
/// # Errors
/// [`ReplaceError`] if a pattern is invalid, or if the stream grows too much.
pub fn replace<'a>(
    replacements: &[OutputReplacement],
    stream: &'a [u8],
) -> Result<Cow<'a, [u8]>, ReplaceError> {
    let limit = stream.len() + MAX_GROWTH;
    let mut text = Cow::Borrowed(stream);
    // If every CR belongs to a line end, `(.*)` must not capture it.
    let is_crlf = memchr::memchr_iter(b'\r', stream).all(|at| stream.get(at + 1) == Some(&b'\n'));
    for OutputReplacement { pattern, with } in replacements {
        let regex = RegexBuilder::new(&with_any_line_end(pattern))
            .multi_line(true)
            .crlf(is_crlf)
            .size_limit(MAX_COMPILED_BYTES)
            .build()?;
        text = Cow::Owned(replace_all(&regex, &text, with, limit)?);
    }
    Ok(text)
}

/// Like [`Regex::replace_all`], but fails once the result exceeds `limit` bytes.
fn replace_all(
    regex: &Regex,
    text: &[u8],
    with: &str,
    limit: usize,
) -> Result<Vec<u8>, ReplaceError> {
    let mut replaced = Vec::new();
    let mut copied_to = 0;
    for found in regex.captures_iter(text) {
        let whole = found.get_match();
        replaced.extend_from_slice(&text[copied_to..whole.start()]);
        found.expand(with.as_bytes(), &mut replaced);
        copied_to = whole.end();
        if replaced.len() > limit {
            return Err(ReplaceError::Growth);
        }
    }
    replaced.extend_from_slice(&text[copied_to..]);
    Ok(replaced)
}

/// Splits `text` into the lines that are compared. With `by_line`, trailing whitespace and trailing
/// empty lines are dropped; otherwise every byte counts.
pub(super) fn compared_lines(text: &[u8], by_line: bool) -> Box<dyn Iterator<Item = &[u8]> + '_> {
    if by_line {
        Box::new(split_lines(rstrip(text)).map(rstrip))
    } else {
        Box::new(text.split(|byte| *byte == b'\n'))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn replaced(pairs: &[(&str, &str)], stream: &[u8]) -> Result<Vec<u8>, ReplaceError> {
        let mut replacements = Vec::new();
        for &(pattern, with) in pairs {
            let (pattern, with) = (pattern.into(), with.into());
            replacements.push(OutputReplacement { pattern, with });
        }
        replace(&replacements, stream).map(Cow::into_owned)
    }

    #[test]
    fn a_group_captures_a_lone_return_but_no_line_end() {
        let pairs = [(r"^time (.*)\n", "[$1]")];
        assert_eq!(replaced(&pairs, b"time 3\r\n").unwrap(), b"[3]");
        assert_eq!(replaced(&pairs, b"time 2\r3\n").unwrap(), b"[2\r3]");
    }

    #[test]
    fn replacements_apply_in_order_and_keep_bytes_that_are_no_text() {
        let pairs = [
            (r"0x\w+", "ADDRESS"),
            (r"^(\w+) at ADDRESS$", "<$1>"),
            (r"^note.*\n", ""),
        ];
        let stream = b"f at 0x12\r\nnote: x\n\xff 0x3\n";
        assert_eq!(replaced(&pairs, stream).unwrap(), b"<f>\r\n\xff ADDRESS\n");
    }

    #[test]
    fn only_a_pattern_with_a_return_ends_inside_a_line_end() {
        for (pattern, expected) in [
            (r"\r$", "a!\nb!\n"),
            (r"[ \r]+$", "a!\nb!\n"),
            ("$", "a!\r\nb!\r\n!"),
        ] {
            assert_eq!(
                replaced(&[(pattern, "!")], b"a\r\nb\r\n").unwrap(),
                expected.as_bytes()
            );
        }
    }

    #[test]
    fn a_stream_cannot_grow_without_end() {
        let long = "a".repeat(1000);
        let result = replaced(&[("a", &long), ("a", &long)], long.as_bytes());
        assert_matches!(result, Err(ReplaceError::Growth));
    }
}
