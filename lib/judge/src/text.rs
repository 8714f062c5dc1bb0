//! String and regex helpers. Splitting and stripping follow V8's runners (Python 2 byte strings).

use regex_syntax::ast::{self, AssertionKind, Ast};

/// Whitespace in Python's byte strings: ASCII whitespace plus the vertical tab.
pub(super) fn is_space(byte: &u8) -> bool {
    byte.is_ascii_whitespace() || *byte == b'\x0b'
}

/// `str.strip()`.
pub(super) fn strip(line: &[u8]) -> &[u8] {
    let start = line
        .iter()
        .position(|byte| !is_space(byte))
        .unwrap_or(line.len());
    rstrip(&line[start..])
}

/// `str.rstrip()`.
pub(super) fn rstrip(line: &[u8]) -> &[u8] {
    let end = line
        .iter()
        .rposition(|byte| !is_space(byte))
        .map_or(0, |last| last + 1);
    &line[..end]
}

/// `str.splitlines()`: lines end at `\n`, `\r` or `\r\n`; a final line ending does not begin
/// another line.
pub(super) fn split_lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = text;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let end = rest
            .iter()
            .position(|byte| matches!(byte, b'\n' | b'\r'))
            .unwrap_or(rest.len());
        let line = &rest[..end];
        let ending = if rest[end..].starts_with(b"\r\n") {
            2
        } else {
            1
        };
        rest = rest.get(end + ending..).unwrap_or_default();
        Some(line)
    })
}

/// Whether two strings are equal after lossy UTF-8 decoding, which is how V8 compares them.
pub(super) fn same_text(one: &[u8], other: &[u8]) -> bool {
    one == other || String::from_utf8_lossy(one) == String::from_utf8_lossy(other)
}

/// Whether valgrind or Android added this line to a test's output.
pub(super) fn is_from_valgrind_or_android(line: &[u8]) -> bool {
    line.starts_with(b"==") || line.starts_with(b"**") || line.starts_with(b"ANDROID")
}

/// Returns a regex builder for matching output, in which a line may end with CR LF as well as LF.
pub(super) fn output_regex(pattern: &str) -> regex::RegexBuilder {
    regex::RegexBuilder::new(&with_any_line_end(pattern))
}

/// Rewrites each `$` and `\n` to also match at CR LF. Setting the `R` flag for the whole pattern would
/// stop `.` from matching CR, so error patterns would miss an error in a progress line. An invalid
/// pattern is returned unchanged.
pub(super) fn with_any_line_end(pattern: &str) -> String {
    let mut changed = pattern.to_owned();
    if let Ok(tree) = ast::parse::Parser::new().parse(pattern) {
        let Ok(edits) = ast::visit(&tree, LineEndEdits::default());
        for (span, replacement) in edits.into_iter().rev() {
            // In `\r\n` or `[^\r]\n`, the author means exactly one byte.
            let before = pattern[..span.start.offset].trim_end_matches(']');
            let ends_in_return = |text: &str| text.ends_with(r"\r") || text.ends_with('\r');
            let replacement = match replacement {
                ANY_NEWLINE if ends_in_return(before) => continue,
                ANY_LINE_END if ends_in_return(before.trim_end_matches([']', ')', '+'])) => {
                    LINE_END_AFTER_RETURN
                }
                _ => replacement,
            };
            changed.replace_range(span.start.offset..span.end.offset, replacement);
        }
    }
    changed
}

const ANY_LINE_END: &str = "(?:(?R:$)|$)";
/// This also matches between CR and LF if the whole pattern has the `R` flag.
const LINE_END_AFTER_RETURN: &str = "(?:(?R:$)|(?-R:$))";
const ANY_NEWLINE: &str = r"(?:\r?\n)";

/// The line ends in a pattern, outside character classes, with their replacements.
#[derive(Default)]
struct LineEndEdits(Vec<(ast::Span, &'static str)>);

impl ast::Visitor for LineEndEdits {
    type Output = Vec<(ast::Span, &'static str)>;
    type Err = !;

    fn visit_pre(&mut self, node: &Ast) -> Result<(), !> {
        match node {
            Ast::Assertion(anchor) if anchor.kind == AssertionKind::EndLine => {
                self.0.push((anchor.span, ANY_LINE_END));
            }
            Ast::Literal(literal) if literal.c == '\n' => self.0.push((literal.span, ANY_NEWLINE)),
            _ => {}
        }
        Ok(())
    }

    fn finish(self) -> Result<Self::Output, !> {
        Ok(self.0)
    }
}

/// Compiles a hard-coded regular expression.
#[expect(
    clippy::expect_used,
    reason = "the tests compile every constant pattern"
)]
pub(super) fn constant_regex(source: &str) -> regex::Regex {
    output_regex(source).build().expect("a constant pattern")
}

const SHOWN_CHARS: usize = 120;

/// A line as shown in a failure's explanation: quoted, and shortened to fit a terminal.
pub(super) fn quoted(line: &str) -> String {
    match line.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{:?}...", &line[..end]),
        None => format!("{line:?}"),
    }
}

/// Like [`quoted`], for a line that may be missing.
pub(super) fn quoted_or_nothing(line: Option<&str>) -> String {
    line.map_or("nothing".into(), quoted)
}

/// Like [`quoted`]. In a line that is not UTF-8, bytes are shown as `\xff`.
pub(super) fn quoted_bytes(line: &[u8]) -> String {
    if let Ok(text) = str::from_utf8(line) {
        return quoted(text);
    }
    let more = if line.len() > SHOWN_CHARS { "..." } else { "" };
    format!(
        "\"{}\"{more}",
        line[..line.len().min(SHOWN_CHARS)].escape_ascii()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_split_as_in_python() {
        let split = |text: &'static str| split_lines(text.as_bytes()).collect::<Vec<_>>();
        assert_eq!(split("a\nb\r\nc\rd"), [b"a", b"b", b"c", b"d"]);
        assert_eq!(split("a\n\n"), [&b"a"[..], b""]);
        assert_eq!(split(""), Vec::<&[u8]>::new());
    }

    #[test]
    fn strip_knows_the_vertical_tab() {
        assert_eq!(strip(b"\x0b a \x0c"), b"a");
        assert_eq!(rstrip(b" a\t"), b" a");
        assert_eq!(strip(b" \n"), b"");
    }

    #[test]
    fn bytes_that_are_not_utf8_are_shown() {
        assert_eq!(quoted_bytes("é\"".as_bytes()), "\"é\\\"\"");
        assert_eq!(quoted_bytes(b"a\xff\x1b"), r#""a\xff\x1b""#);
        assert_eq!(
            quoted_bytes(&[0xff; 200]),
            format!("\"{}\"...", "\\xff".repeat(120))
        );
    }

    #[test]
    fn cr_lf_ends_a_line_and_a_dot_still_matches_cr() {
        let matches = |pattern, text| {
            output_regex(pattern)
                .multi_line(true)
                .build()
                .unwrap()
                .is_match(text)
        };
        assert!(matches("^a$", "a\r\nb") && matches("^a$", "a\nb") && matches("a\r$", "a\r\n"));
        assert!(matches("ERROR.*failed", "ERROR 10%\r failed") && matches("a.*\nb", "a\r\nb"));
        assert!(matches(r"\$[$]", "$$") && !matches("^a$", "ab\r\n"));
    }

    #[test]
    fn a_newline_matches_either_line_end_unless_it_follows_a_return() {
        for (pattern, on_lf, on_crlf) in [
            (r"a\nb", true, true),
            ("a\n+b", true, true),
            (r"a\r\nb", false, true),
            (r"[^\r]\n", true, false),
            (r"a\\nb", false, false),
        ] {
            let regex = constant_regex(pattern);
            assert_eq!(
                [regex.is_match("a\nb"), regex.is_match("a\r\nb")],
                [on_lf, on_crlf],
                "{pattern}"
            );
        }
    }
}
