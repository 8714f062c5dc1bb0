//! What a test printed, as people see it.

use std::borrow::Cow;

use flotilla_messages::Captured;
use flotilla_messages::outcome::cut_note;

use crate::printable::printable;

/// Number of lines shown at each end of a long stream.
const LINES: usize = 100;
/// Number of bytes shown at each end of a long line.
const LINE_BYTES: usize = 1000;

/// Returns the text of a stream, with colours if `color` is true. In the middle of a long one, lines are left out.
pub fn shown(captured: &Captured, color: bool) -> String {
    let (head, tail) = captured.parts();
    let (mut first, mut last) = match captured.cut() {
        0 => {
            let mut all = split(head.trim_ascii_end());
            if all.len() <= 2 * LINES {
                return lines(&all, color);
            }
            let last = all.split_off(LINES);
            (all, last)
        }
        _ => (
            split(head.strip_suffix(b"\n").unwrap_or(head)),
            split(tail.trim_ascii_end()),
        ),
    };
    let all = first.len() + last.len();
    first.truncate(LINES);
    last.drain(..last.len().saturating_sub(LINES));
    let mut parts = vec![lines(&first, color)];
    if let more @ 1.. = all - first.len() - last.len() {
        parts.push(format!(
            "... {more} lines omitted: --junitout=FILE has them ..."
        ));
    }
    if let cut @ 1.. = captured.cut() {
        parts.push(cut_note(cut));
    }
    parts.push(lines(&last, color));
    parts.join("\n").trim_end().to_owned()
}

fn split(text: &[u8]) -> Vec<&[u8]> {
    text.split(|byte| *byte == b'\n').collect()
}

fn lines(lines: &[&[u8]], color: bool) -> String {
    let lines: Vec<_> = lines.iter().map(|line| shortened(line)).collect();
    printable(&lines.join(&b'\n'), color).into_owned()
}

fn shortened(line: &[u8]) -> Cow<'_, [u8]> {
    if line.len() <= 3 * LINE_BYTES {
        return Cow::Borrowed(line);
    }
    // Not within a character of UTF-8.
    let boundary = |from: usize| {
        (from..line.len())
            .find(|at| line[*at] & 0xc0 != 0x80)
            .unwrap_or(from)
    };
    let (first, rest) = line.split_at(boundary(LINE_BYTES));
    let last = &line[boundary(line.len() - LINE_BYTES)..];
    let note = format!(" ... {} bytes omitted ... ", rest.len() - last.len());
    Cow::Owned([first, note.as_bytes(), last].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(captured: &Captured) -> String {
        shown(captured, false)
    }

    fn numbered(range: std::ops::Range<u32>) -> String {
        range.map(|n| format!("{n}\n")).collect()
    }

    #[test]
    fn a_short_stream_is_shown_whole() {
        assert_eq!(text(&Captured::whole("a\n\nb\n\n")), "a\n\nb");
        assert_eq!(
            text(&Captured::whole(numbered(0..200))),
            numbered(0..200).trim_end()
        );
    }

    #[test]
    fn both_ends_of_a_long_stream_are_shown() {
        let note = "... 800 lines omitted: --junitout=FILE has them ...\n";
        let shown = text(&Captured::whole(numbered(0..1000)));
        assert_eq!(
            shown,
            format!(
                "{}{note}{}",
                numbered(0..100),
                numbered(900..1000).trim_end()
            )
        );
    }

    #[test]
    fn the_place_of_a_cut_is_named() {
        let kept = |head: &str, tail: &str| Captured {
            bytes: [head, tail].concat().into_bytes(),
            total: 5000,
            tail: tail.len(),
        };
        assert_eq!(
            text(&kept("a\nb", "c\nd\n")),
            "a\nb\n... 4993 bytes cut ...\nc\nd"
        );
        let shown = text(&kept(&numbered(0..102), &numbered(200..301)));
        assert!(shown.contains("\n99\n... 3 lines omitted"), "{shown}");
        assert!(shown.contains(" bytes cut ...\n201\n"), "{shown}");
        assert_eq!(
            text(&Captured {
                bytes: Vec::new(),
                total: 7,
                tail: 0
            }),
            "\n... 7 bytes cut ..."
        );
    }

    #[test]
    fn both_ends_of_a_long_line_are_shown() {
        let shown = text(&Captured::whole("é".repeat(10_000)));
        let end = "é".repeat(500);
        assert_eq!(shown, format!("{end} ... 18000 bytes omitted ... {end}"));
    }
}
