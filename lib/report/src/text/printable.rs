//! Sanitizes untrusted text from tests for display: their output, names and commands.
//!
//! A test must not be able to clear the screen, move the cursor or set the title. Control
//! characters are therefore escaped as in source code (`\x1b[2J`), as are bytes that are not valid
//! UTF-8 (`\xff`). Only colors (SGR, `ESC[31m`) are passed through, and only to a terminal that
//! supports them; elsewhere they are stripped. The other [styling sequences](style_length) always are.
//!
//! GitHub Actions interprets output lines such as `::add-mask::x` as workflow commands. In test
//! output, they are [neutralised](WorkflowCommandEscaper) with a backslash.

use std::borrow::Cow;
use std::io::{self, IsTerminal};

use flotilla_messages::untrusted::{is_harmful, push_escaped, style_length, with_bytes_shown};

/// The sequence that resets colors.
const RESET: &str = "\x1b[0m";

/// Sanitizes text, which may span several lines. With `color`, colors are preserved and reset at
/// the end.
pub fn printable(text: &[u8], color: bool) -> Cow<'_, str> {
    let text = with_bytes_shown(text);
    let needs_escaping = |char: char| is_harmful(char) && !matches!(char, '\n' | '\t');
    if is_plain(&text) || !text.contains(needs_escaping) {
        return text;
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = &*text;
    let mut colored = false;
    while let Some(at) = rest.find(needs_escaping) {
        let (plain, from) = rest.split_at(at);
        out.push_str(plain);
        if let Some(length) = style_length(from.as_bytes()) {
            let sequence = &from[..length];
            if color && sequence.ends_with('m') {
                out.push_str(sequence);
                colored = !matches!(sequence, "\x1b[m" | RESET);
            }
            rest = &from[length..];
            continue;
        }
        let mut chars = from.chars();
        if let Some(char) = chars.next()
            && !from.starts_with("\r\n")
        {
            push_escaped(&mut out, char);
        }
        rest = chars.as_str();
    }
    out.push_str(rest);
    if colored {
        out.push_str(RESET);
    }
    Cow::Owned(out)
}

/// Sanitizes a string like [`printable`], and strips its colors.
pub fn printable_text(text: &str) -> Cow<'_, str> {
    printable(text.as_bytes(), false)
}

/// Whether `text` has only printable ASCII, newlines and tabs, which is the common case. The loop
/// has no early exit so that it can be vectorised.
fn is_plain(text: &str) -> bool {
    text.bytes().fold(true, |plain, byte| {
        plain & ((byte.wrapping_sub(b' ') < 95) | (byte == b'\n') | (byte == b'\t'))
    })
}

/// Returns equivalent JSON in which everything that a terminal or GitHub Actions would interpret is
/// escaped.
pub fn printable_json(json: &str) -> Cow<'_, str> {
    if is_plain(json) && !json.contains("##[") {
        return json.into();
    }
    let mut out = String::with_capacity(json.len());
    for char in json.chars() {
        if is_harmful(char) && char != '\n' || char == '[' && out.ends_with("##") {
            out.extend(
                char.encode_utf16(&mut [0; 2])
                    .iter()
                    .map(|unit| format!("\\u{unit:04x}")),
            );
        } else {
            out.push(char);
        }
    }
    out.into()
}

/// Whether this process is running in a GitHub Actions job, which scans its output for commands.
pub fn is_in_github_actions() -> bool {
    std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true")
}

/// Neutralises GitHub Actions workflow commands in complete lines.
pub fn without_commands(text: &str) -> String {
    let neutralised = WorkflowCommandEscaper::default().pass(text.as_bytes());
    // Only ASCII was inserted, and only before ASCII, so the text is still valid UTF-8.
    String::from_utf8_lossy_owned(neutralised)
}

/// Neutralises GitHub Actions workflow commands in a stream: `::error::x` becomes `:\:error::x`,
/// and the older `##[error]x` becomes `##\[error]x`. The first form is recognized at the start of a
/// line, after any whitespace; the second anywhere.
#[derive(Debug, Default)]
pub struct WorkflowCommandEscaper {
    /// Whether the current line has a visible character.
    visible: bool,
    /// Whether the last byte was a colon and the first visible character on its line.
    colon: bool,
    /// The number of consecutive `#` characters just seen.
    hashes: usize,
}

impl WorkflowCommandEscaper {
    /// Filters the next chunk of the stream.
    pub fn pass(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(bytes.len());
        for &byte in bytes {
            if byte == b':' && self.colon || byte == b'[' && self.hashes >= 2 {
                out.push(b'\\');
            }
            out.push(byte);
            self.colon = byte == b':' && !self.visible;
            self.hashes = if byte == b'#' { self.hashes + 1 } else { 0 };
            // Non-ASCII bytes may be whitespace, so treat them as invisible. An extra backslash is
            // harmless.
            self.visible =
                !matches!(byte, b'\n' | b'\r') && (self.visible || byte.is_ascii_graphic());
        }
        out
    }
}

/// Escapes newlines so that a test name fits on one line, unquoted, as in V8's formats.
pub fn on_one_line(name: &str) -> Cow<'_, str> {
    if name.contains('\n') {
        Cow::Owned(name.replace('\n', "\\n"))
    } else {
        Cow::Borrowed(name)
    }
}

/// Sanitizes `text` if standard output is a terminal, and otherwise leaves it unchanged for other
/// programs. In GitHub Actions, workflow commands are always neutralised.
pub fn for_stdout(text: &str) -> Cow<'_, str> {
    if (text.contains("::") || text.contains("##[")) && is_in_github_actions() {
        return Cow::Owned(without_commands(&printable_text(text)));
    }
    if is_plain(text) {
        return Cow::Borrowed(text);
    }
    match printable_text(text) {
        shown @ Cow::Owned(_) if io::stdout().is_terminal() => shown,
        _ => Cow::Borrowed(text),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Regression: a test could hide the report with the alternate screen, and set the window
    /// title.
    #[test]
    fn a_test_cannot_control_the_terminal() {
        let text =
            b"\x1b[2J\x1b[?1049h\x1b]0;title\x07 \x1b[31mred\x1b[0m\r\n\xff\xc2\x9b2J\t50%\r";
        let shown = |color| printable(text, color);
        assert_eq!(
            shown(false),
            "\\x1b[2J\\x1b[?1049h\\x1b]0;title\\x07 red\n\\xff\\u{9b}2J\t50%\\r"
        );
        assert_eq!(
            shown(true),
            "\\x1b[2J\\x1b[?1049h\\x1b]0;title\\x07 \x1b[31mred\x1b[0m\n\\xff\\u{9b}2J\t50%\\r"
        );
    }

    /// A test that printed `::add-mask::e` hid every "e" in the rest of the log.
    #[test]
    fn github_obeys_nothing_that_a_test_prints() {
        for (text, neutralised) in [
            ("::add-mask::e\na::b", ":\\:add-mask::e\na::b"),
            (" \u{a0}\t::error::x", " \u{a0}\t:\\:error::x"),
            ("a\r::stop-commands::x", "a\r:\\:stop-commands::x"),
            ("a ##[error]x ###[b] #[c]", "a ##\\[error]x ###\\[b] #[c]"),
            ("a: b\n: :\n", "a: b\n: :\n"),
        ] {
            assert_eq!(without_commands(text), neutralised);
            let mut stream = WorkflowCommandEscaper::default();
            let bytewise: Vec<u8> = text.bytes().flat_map(|byte| stream.pass(&[byte])).collect();
            assert_eq!(bytewise, neutralised.as_bytes(), "in pieces");
        }
    }

    #[test]
    fn colors_end_with_the_text() {
        assert_eq!(
            printable(b"\x1b[1;38:5:9mred", true),
            "\x1b[1;38:5:9mred\x1b[0m"
        );
        assert_eq!(printable(b"\x1b[31mred\x1b[m", true), "\x1b[31mred\x1b[m");
        assert_eq!(
            printable(b"\x1b[31", true),
            "\\x1b[31",
            "an unfinished sequence would take what follows"
        );
    }

    proptest! {
        #[test]
        fn nothing_acts_on_the_terminal_but_colors(
            text in "(\x1b\\[|\x1b|[0-9;]|m|[a-z]|\r|\n|\u{9b}|\u{202e}|\u{0})*",
            color: bool,
        ) {
            let mut shown = printable(text.as_bytes(), color).into_owned();
            prop_assert_eq!(printable(shown.as_bytes(), color).into_owned(), shown.clone());
            while let Some((at, sequence)) = (0..shown.len()).find_map(|at| Some((at, style_length(&shown.as_bytes()[at..])?))) {
                prop_assert!(color);
                shown.replace_range(at..at + sequence, "");
            }
            prop_assert!(!shown.contains(|char| is_harmful(char) && char != '\n'), "{:?}", shown);
        }
    }
}
