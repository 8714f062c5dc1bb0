//! Sanitizes text from other machines and from tests for logs, terminals and reports.
//!
//! A peer chooses its own name and its error messages. Such text must not forge lines, move a
//! terminal's cursor, change the direction of the text after it, or fill a disk. So all text from
//! peers that people may read is changed by these rules:
//!
//! - Control characters, line and paragraph separators, and characters that are invisible or change
//!   the direction of writing (Unicode's bidirectional controls, "Trojan Source") are
//!   [escaped](push_escaped): `\n`, `\u{202e}`.
//! - Bytes that are not UTF-8 become U+FFFD.
//! - Text that exceeds the limit is cut and ends with `...`, which counts towards the limit.
//!
//! The output and the names of tests are escaped in the same way, but without a limit, and
//! [`with_bytes_shown`] keeps bytes that are not UTF-8 distinct.

use std::borrow::Cow;
use std::fmt::Write;

/// The limit for a name, such as that of an operating system, in characters.
pub const NAME: usize = 64;

/// The usual limit for text within a line, in characters.
pub const SHORT: usize = 200;

/// The limit for an explanation of several lines, in characters.
pub const LONG: usize = 2000;

/// The suffix of truncated text.
const CUT: &str = "...";

const ESCAPE: u8 = 0x1b;

/// Sanitizes text for one line by the [rules](self). The result has at most `limit` characters,
/// including escapes.
pub fn untrusted_text(text: impl AsRef<[u8]>, limit: usize) -> String {
    sanitized(text.as_ref(), limit, |_| false)
}

/// Like [`untrusted_text`], for the cause of a failure, which is [`shortened_in_middle`].
pub fn untrusted_cause(text: impl AsRef<[u8]>, limit: usize) -> String {
    shortened_in_middle(&untrusted_text(text, usize::MAX), limit)
}

/// Shortens a text to `limit` characters, and says so. Keeps the start and the end, since an
/// assertion often has the actual value first and the expected one last.
pub fn shortened_in_middle(text: &str, limit: usize) -> String {
    const MARK: &str = " [...shortened...] ";
    if text.chars().nth(limit).is_none() {
        return text.to_owned();
    }
    let half = limit.saturating_sub(MARK.len()) / 2;
    let offsets = || text.char_indices().map(|(at, _)| at).chain([text.len()]);
    let [start, end] =
        [offsets().nth(half), offsets().nth_back(half)].map(Option::unwrap_or_default);
    [&text[..start], MARK, &text[end..]].concat()
}

/// Like [`untrusted_text`], but keeps newlines and tabs, for multi-line text such as a diff.
pub fn untrusted_lines(text: impl AsRef<[u8]>, limit: usize) -> String {
    sanitized(text.as_ref(), limit, |char| matches!(char, '\n' | '\t'))
}

fn sanitized(text: &[u8], limit: usize, stays: impl Fn(char) -> bool) -> String {
    // Most text is short and plain ASCII, and needs no change.
    if text.len() <= limit
        && text
            .iter()
            .all(|byte| matches!(byte, b' '..=b'~') || stays(char::from(*byte)))
    {
        return String::from_utf8_lossy(text).into_owned();
    }
    // A peer may send megabytes, so only as much is decoded as can be shown: a character has at
    // most four bytes and yields at least one character.
    let rest_is_cut = text.len() > limit.saturating_mul(4);
    let text = String::from_utf8_lossy(text.get(..limit.saturating_mul(4)).unwrap_or(text));
    let mut result = String::with_capacity(text.len().min(limit));
    let mut length = 0;
    // We only know at the end whether the text must be truncated, so track the last byte offset
    // that leaves room for `CUT`. That offset is never inside an escape.
    let mut with_room = 0;
    for char in text.chars() {
        let before = result.len();
        if is_harmful(char) && !stays(char) {
            push_escaped(&mut result, char);
        } else {
            result.push(char);
        }
        length += result[before..].chars().count();
        if length + CUT.len() <= limit {
            with_room = result.len();
        }
        if length > limit {
            break;
        }
    }
    if length > limit || rest_is_cut {
        result.truncate(with_room);
        result.extend(CUT.chars().take(limit));
    }
    result
}

/// Appends a character as an escape sequence: `\n`, `\x1b`, `\u{202e}`.
pub fn push_escaped(text: &mut String, char: char) {
    match char {
        '\n' | '\r' | '\t' => text.extend(char.escape_default()),
        // Writing to a `String` cannot fail.
        '\0'..='\x7f' => {
            let _ = write!(text, "\\x{:02x}", u32::from(char));
        }
        _ => text.extend(char.escape_unicode()),
    }
}

/// Returns the length of the styling sequence at the start of `text`, if there is one.
///
/// These are what programs print to color a message: colors (`ESC[31m`), the erase-line that GCC and
/// grep add to each color (`ESC[K`), and the character set that `tput sgr0` selects (`ESC(B`).
pub fn style_length(text: &[u8]) -> Option<usize> {
    match text {
        [ESCAPE, b'(', b'B', ..] | [ESCAPE, b'[', b'K', ..] => Some(3),
        [ESCAPE, b'[', b'0'..=b'2', b'K', ..] => Some(4),
        [ESCAPE, b'[', numbers @ ..] => {
            let is_parameter = |byte: &u8| matches!(byte, b'0'..=b'9' | b';' | b':');
            let end = numbers.iter().position(|byte| !is_parameter(byte))?;
            (numbers[end] == b'm').then_some(end + 3)
        }
        _ => None,
    }
}

/// Removes [styling sequences](style_length) from a program's message. Diffs and names keep theirs,
/// or two that differ could look the same.
pub fn without_styles(mut text: &[u8]) -> Cow<'_, [u8]> {
    if !text.contains(&ESCAPE) {
        return Cow::Borrowed(text);
    }
    let mut plain = Vec::with_capacity(text.len());
    while let [first, rest @ ..] = text {
        text = match style_length(text) {
            Some(length) => &text[length..],
            None => {
                plain.push(*first);
                rest
            }
        };
    }
    Cow::Owned(plain)
}

/// Like [`without_styles`], for a string.
pub fn plain_message(text: &str) -> String {
    String::from_utf8_lossy(&without_styles(text.as_bytes())).into_owned()
}

/// Escapes the sequences in the name of a test or file, so that no later step drops them.
pub fn with_styles_shown(name: &str) -> String {
    name.replace('\x1b', "\\x1b")
}

/// Decodes UTF-8. Invalid bytes are shown as `\xff`.
pub fn with_bytes_shown(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        shown.push_str(chunk.valid());
        for byte in chunk.invalid() {
            let _ = write!(shown, "\\x{byte:02x}");
        }
    }
    Cow::Owned(shown)
}

/// Whether a character is invisible or affects the text around it.
pub fn is_harmful(char: char) -> bool {
    char.is_control()
        || matches!(
            char,
            '\u{ad}' // soft hyphen
            | '\u{61c}' | '\u{180e}' // Arabic letter mark, Mongolian vowel separator
            | '\u{200b}'..='\u{200f}' // zero width, marks of direction
            | '\u{2028}'..='\u{202e}' // line and paragraph separator, embeddings and overrides
            | '\u{2060}'..='\u{206f}' // word joiner, isolates, deprecated format characters
            | '\u{feff}' | '\u{fff9}'..='\u{fffb}' // byte order mark, interlinear annotation
            | '\u{e0000}'..='\u{e0fff}' // tags, selectors
        )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_message_loses_its_styles_and_keeps_other_sequences() {
        let gcc = "\x1b[01;31m\x1b[Kerror: \x1b[m\x1b[Kno\x1b(B\x1b[38:5:9m \x1b[2Kway";
        assert_eq!(plain_message(gcc), "error: no way");
        let others = "\x1b[2J \x1b]0;title\x07 \x1b(0 \x1b[31";
        assert_eq!(plain_message(others), others);
    }

    #[test]
    fn a_peers_text_cannot_forge_lines_or_move_a_cursor() {
        assert_eq!(untrusted_text("a\n\u{1b}[31mb", SHORT), "a\\n\\x1b[31mb");
        assert_eq!(
            untrusted_text("a\r\tb\0c\u{7f}\u{9b}2J", SHORT),
            "a\\r\\tb\\x00c\\x7f\\u{9b}2J"
        );
        assert_eq!(
            untrusted_text("\u{2028}\u{85}\u{200b}\u{feff}", SHORT),
            r"\u{2028}\u{85}\u{200b}\u{feff}"
        );
    }

    #[test]
    fn a_peers_text_cannot_turn_the_direction_of_writing() {
        for turn in
            "\u{61c}\u{200e}\u{200f}\u{202a}\u{202b}\u{202c}\u{202d}\u{202e}\u{2066}\u{2067}\u{2068}\u{2069}"
                .chars()
        {
            assert_eq!(untrusted_text(turn.to_string(), SHORT), format!("\\u{{{:x}}}", u32::from(turn)));
        }
    }

    #[test]
    fn long_text_is_marked_as_cut() {
        assert_eq!(untrusted_text("x".repeat(10), 10), "x".repeat(10));
        assert_eq!(untrusted_text("x".repeat(11), 10), "xxxxxxx...");
        assert_eq!(untrusted_text("é".repeat(11), 10), "ééééééé...");
        assert_eq!(untrusted_text("x".repeat(1000), 10), "xxxxxxx...");
        assert_eq!(
            untrusted_text("\u{202e}\u{202e}", 12),
            r"\u{202e}...",
            "an escape is not cut in two"
        );
        assert_eq!(untrusted_text("xyz", 2), "..");
        assert_eq!(untrusted_text("x", 0), "");
    }

    #[test]
    fn bytes_that_are_not_utf_8_are_replaced() {
        assert_eq!(untrusted_text(b"a\xffb\xc3", SHORT), "a\u{fffd}b\u{fffd}");
    }

    #[test]
    fn lines_keep_their_ends_and_tabs_and_nothing_else() {
        assert_eq!(
            untrusted_lines("- a\tb\n+ c\r\x1b[m\n", SHORT),
            "- a\tb\n+ c\\r\\x1b[m\n"
        );
        assert_eq!(untrusted_lines("a\n".repeat(6), 10), "a\na\na\na...");
    }

    /// Text with many harmful characters.
    fn hostile() -> impl Strategy<Value = String> {
        let char = prop_oneof![
            any::<char>(),
            (0..0xa0_u32).prop_filter_map("a character", char::from_u32),
            (0x2000..0x2070_u32).prop_filter_map("a character", char::from_u32),
            (0xe0000..0xe0200_u32).prop_filter_map("a character", char::from_u32),
        ];
        prop::collection::vec(char, 0..60).prop_map(String::from_iter)
    }

    proptest! {
        #[test]
        fn nothing_harmful_and_nothing_longer_than_the_limit_passes(text in hostile(), limit in 0..80_usize) {
            let fit = untrusted_text(&text, limit);
            prop_assert!(!fit.contains(is_harmful), "{:?}", fit);
            prop_assert!(fit.chars().count() <= limit);
            let lines = untrusted_lines(&text, limit);
            prop_assert!(!lines.contains(|char| is_harmful(char) && char != '\n' && char != '\t'), "{:?}", lines);
            prop_assert!(lines.chars().count() <= limit);
        }

        #[test]
        fn no_bytes_pass_that_are_harmful(bytes in prop::collection::vec(any::<u8>(), 0..300), limit in 0..80_usize) {
            let fit = untrusted_text(&bytes, limit);
            prop_assert!(!fit.contains(is_harmful) && fit.chars().count() <= limit, "{:?}", fit);
        }

        #[test]
        fn what_is_printable_is_unchanged(text in "[ -~¡-¬®-ͯΑ-ωא-תऀ-ॿ一-龥😀-😎]{0,40}") {
            prop_assert_eq!(untrusted_text(&text, 40), text.as_str());
            let many = format!("{text}{}", "x".repeat(41));
            let cut = untrusted_text(&many, 40);
            prop_assert!(cut.ends_with("...") && many.starts_with(cut.trim_end_matches('.').trim_end_matches('.')));
        }

        #[test]
        fn what_was_sanitized_stays_as_it_is(text in hostile(), limit in 0..80_usize) {
            let fit = untrusted_text(&text, limit);
            prop_assert_eq!(untrusted_text(&fit, limit), fit);
        }
    }
}
