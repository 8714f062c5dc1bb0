//! Text of tests, made fit for people: what they print, their names, their commands.
//!
//! A control sequence of a test must not clear the screen, move the cursor or set the title. So control characters are
//! shown as they are written in source code (`\x1b[2J`), and so are bytes that are not UTF-8 (`\xff`). Only colours
//! (SGR, `ESC[31m`) take effect, and only on a terminal that shows colours; elsewhere they are left out.
//!
//! GitHub Actions obeys lines of a job's output such as `::add-mask::x`. In what tests print, a backslash
//! [breaks](CommandBreaker) them.

use std::borrow::Cow;
use std::io::{self, IsTerminal};

use flotilla_messages::untrusted::{is_harmful, push_escaped, with_bytes_shown};

/// The sequence that resets colours.
const RESET: &str = "\x1b[0m";

/// Returns printable text of any lines. With `color`, colours stay, and are reset at the end.
pub fn printable(text: &[u8], color: bool) -> Cow<'_, str> {
    let text = with_bytes_shown(text);
    let acts = |char: char| is_harmful(char) && !matches!(char, '\n' | '\t');
    if is_plain(&text) || !text.contains(acts) {
        return text;
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = &*text;
    let mut colored = false;
    while let Some(at) = rest.find(acts) {
        let (plain, from) = rest.split_at(at);
        out.push_str(plain);
        if let Some(sequence) = colors(from) {
            if color {
                out.push_str(sequence);
                colored = !matches!(sequence, "\x1b[m" | RESET);
            }
            rest = &from[sequence.len()..];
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

/// Whether a text is printable ASCII, as almost all are. Without an early exit, the loop checks many bytes at once.
fn is_plain(text: &str) -> bool {
    text.bytes().fold(true, |plain, byte| {
        plain & ((byte.wrapping_sub(b' ') < 95) | (byte == b'\n') | (byte == b'\t'))
    })
}

/// Returns the same JSON value with escapes for all that a terminal or GitHub Actions would obey.
pub fn printable_json(json: &str) -> String {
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
    out
}

/// Returns true if this process is part of a job of GitHub Actions, which reads what it prints.
pub fn is_in_github_actions() -> bool {
    std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true")
}

/// Returns whole lines in which GitHub Actions finds no command.
pub fn without_commands(text: &str) -> String {
    let broken = CommandBreaker::default().pass(text.as_bytes());
    // Only ASCII was added, before ASCII.
    String::from_utf8_lossy(&broken).into_owned()
}

/// Breaks the commands of GitHub Actions in a stream: `::error::x` becomes `:\:error::x`, and `##[error]x`, its older
/// form, `##\[error]x`. The first form counts at the beginning of a line, after any blanks; the second one anywhere.
#[derive(Debug, Default)]
pub struct CommandBreaker {
    /// Whether the line has a character that can be seen.
    visible: bool,
    /// Whether the last byte was the first visible character of its line, a colon.
    colon: bool,
    /// The number of `#` that came last.
    hashes: usize,
}

impl CommandBreaker {
    /// Returns the next bytes of the stream with their commands broken.
    pub fn pass(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(bytes.len());
        for &byte in bytes {
            if byte == b':' && self.colon || byte == b'[' && self.hashes >= 2 {
                out.push(b'\\');
            }
            out.push(byte);
            self.colon = byte == b':' && !self.visible;
            self.hashes = if byte == b'#' { self.hashes + 1 } else { 0 };
            // Beyond ASCII there are more blanks. A backslash too many does no harm.
            self.visible =
                !matches!(byte, b'\n' | b'\r') && (self.visible || byte.is_ascii_graphic());
        }
        out
    }
}

/// Returns the name of a test for a line of its own, as V8's formats have it: without quotation marks.
pub fn on_one_line(name: &str) -> Cow<'_, str> {
    if name.contains('\n') {
        Cow::Owned(name.replace('\n', "\\n"))
    } else {
        Cow::Borrowed(name)
    }
}

/// Returns printable text if standard output is a terminal, and otherwise the text itself, for other programs. GitHub
/// Actions obeys nothing in it.
pub fn for_stdout(text: &str) -> Cow<'_, str> {
    if (text.contains("::") || text.contains("##[")) && is_in_github_actions() {
        return Cow::Owned(without_commands(&printable(text.as_bytes(), false)));
    }
    if is_plain(text) {
        return Cow::Borrowed(text);
    }
    match printable(text.as_bytes(), false) {
        shown @ Cow::Owned(_) if io::stdout().is_terminal() => shown,
        _ => Cow::Borrowed(text),
    }
}

/// Returns the sequence at the beginning of a text if it sets colours: `ESC [ numbers m`.
fn colors(text: &str) -> Option<&str> {
    let numbers = text.strip_prefix("\x1b[")?;
    let end = numbers.find(|char: char| !(char.is_ascii_digit() || matches!(char, ';' | ':')))?;
    numbers[end..]
        .starts_with('m')
        .then(|| &text[..end + "\x1b[m".len()])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The alternate screen hid the rest of a report, and the title of the window was the test's.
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
        for (text, broken) in [
            ("::add-mask::e\na::b", ":\\:add-mask::e\na::b"),
            (" \u{a0}\t::error::x", " \u{a0}\t:\\:error::x"),
            ("a\r::stop-commands::x", "a\r:\\:stop-commands::x"),
            ("a ##[error]x ###[b] #[c]", "a ##\\[error]x ###\\[b] #[c]"),
            ("a: b\n: :\n", "a: b\n: :\n"),
        ] {
            assert_eq!(without_commands(text), broken);
            let mut stream = CommandBreaker::default();
            let bytewise: Vec<u8> = text.bytes().flat_map(|byte| stream.pass(&[byte])).collect();
            assert_eq!(bytewise, broken.as_bytes(), "in pieces");
        }
    }

    #[test]
    fn colours_end_with_the_text() {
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
        fn nothing_acts_on_the_terminal_but_colours(
            text in "(\x1b\\[|\x1b|[0-9;]|m|[a-z]|\r|\n|\u{9b}|\u{202e}|\u{0})*",
            color: bool,
        ) {
            let mut shown = printable(text.as_bytes(), color).into_owned();
            prop_assert_eq!(printable(shown.as_bytes(), color).into_owned(), shown.clone());
            while let Some((at, sequence)) = (0..shown.len()).find_map(|at| Some((at, colors(shown.get(at..)?)?.len()))) {
                prop_assert!(color);
                shown.replace_range(at..at + sequence, "");
            }
            prop_assert!(!shown.contains(|char| is_harmful(char) && char != '\n'), "{:?}", shown);
        }
    }
}
