//! Splits a stream that arrives in arbitrary pieces into lines, in bounded memory.

use crate::text::is_space;

/// The default number of bytes that are kept of a line that spans pieces. The subtest driver
/// truncates its strings, so its records are much smaller.
pub(crate) const MAX_LINE_SIZE: usize = 1 << 20;

/// How lines are terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineEnds {
    /// By `\n`, `\r` or `\r\n`, as in Python. Text after the last terminator is a line only if it
    /// is not empty.
    Python,
    /// By `\n`. Text after the last terminator is always a line, so equal lines imply equal bytes.
    Newline,
}

/// Which part to keep of a line that exceeds the limit.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Keep {
    /// The beginning, followed by the line's last non-whitespace byte.
    Start,
    /// The end.
    End,
}

/// Buffers the incomplete last line of a stream.
///
/// Lines are passed to a callback without their terminator, along with whether they are whole.
#[derive(Debug)]
pub(crate) struct LineSplitter {
    ends: LineEnds,
    /// The number of bytes to keep of a line that spans pieces.
    limit: usize,
    /// The incomplete line buffered so far.
    pending: Vec<u8>,
    /// Whether nothing was dropped from `pending`.
    whole: bool,
    /// Whether the last piece's final byte was a `\r`, which may be the first half of `\r\n`.
    after_return: bool,
}

impl Default for LineSplitter {
    fn default() -> Self {
        Self::new(LineEnds::Newline, MAX_LINE_SIZE)
    }
}

impl LineSplitter {
    pub(crate) fn new(ends: LineEnds, limit: usize) -> Self {
        Self {
            ends,
            limit,
            pending: Vec::new(),
            whole: true,
            after_return: false,
        }
    }

    /// Removes the limit, for a stream that is in memory anyway.
    pub(crate) fn remove_limit(&mut self) {
        self.limit = usize::MAX;
    }

    /// Calls `on_line` for each line that `piece` completes.
    pub(crate) fn split(
        &mut self,
        mut piece: &[u8],
        keep: Keep,
        mut on_line: impl FnMut(&[u8], bool),
    ) {
        if piece.is_empty() {
            return;
        }
        if std::mem::take(&mut self.after_return) {
            piece = piece.strip_prefix(b"\n").unwrap_or(piece);
        }
        let python = self.ends == LineEnds::Python;
        while let Some(end) = piece
            .iter()
            .position(|byte| *byte == b'\n' || python && *byte == b'\r')
        {
            if self.pending.is_empty() {
                on_line(&piece[..end], true);
            } else {
                self.hold(&piece[..end], keep);
                on_line(&self.pending, self.whole);
                self.pending.clear();
                self.whole = true;
            }
            let is_carriage_return = piece[end] == b'\r';
            piece = &piece[end + 1..];
            self.after_return = is_carriage_return && piece.is_empty();
            if is_carriage_return {
                piece = piece.strip_prefix(b"\n").unwrap_or(piece);
            }
        }
        self.hold(piece, keep);
    }

    /// Calls `on_line` for the text after the last terminator, if it counts as a line.
    pub(crate) fn finish(self, on_line: impl FnOnce(&[u8], bool)) {
        if !self.pending.is_empty() || self.ends == LineEnds::Newline {
            on_line(&self.pending, self.whole);
        }
    }

    fn hold(&mut self, part: &[u8], keep: Keep) {
        match keep {
            Keep::Start => self.hold_start(part),
            Keep::End => self.hold_end(part),
        }
    }

    fn hold_start(&mut self, part: &[u8]) {
        let room = self.limit.saturating_sub(self.pending.len());
        let (kept, more) = part.split_at(part.len().min(room));
        self.pending.extend_from_slice(kept);
        self.whole &= more.is_empty();
        // Keep one byte to represent the overflow. Otherwise, a line consisting of the expected
        // text, whitespace up to the limit and then more text would match once it is stripped.
        if let Some(last) = more.iter().rfind(|byte| !is_space(byte)) {
            self.pending.truncate(self.limit);
            self.pending.push(*last);
        }
    }

    fn hold_end(&mut self, part: &[u8]) {
        // Draining moves the rest of the buffer, so don't do it for every piece.
        let excess = self.pending.len().saturating_sub(self.limit);
        if excess > self.limit {
            self.pending.drain(..excess);
            self.whole = false;
        }
        self.pending.extend_from_slice(part);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::text::split_lines;

    /// Returns each line, and whether it is whole.
    fn lines(mut splitter: LineSplitter, keep: Keep, pieces: &[&str]) -> Vec<(String, bool)> {
        let mut lines = Vec::new();
        let mut record =
            |line: &[u8], whole| lines.push((String::from_utf8_lossy(line).into(), whole));
        for piece in pieces {
            splitter.split(piece.as_bytes(), keep, &mut record);
        }
        splitter.finish(record);
        lines
    }

    fn limited_to_three(keep: Keep, pieces: &[&str]) -> Vec<(String, bool)> {
        lines(LineSplitter::new(LineEnds::Newline, 3), keep, pieces)
    }

    #[test]
    fn a_long_line_keeps_its_beginning_and_its_last_character() {
        assert_eq!(
            limited_to_three(Keep::Start, &["ab", "cd", "ef ", " \ng"]),
            [("abcf".into(), false), ("g".into(), true)]
        );
        assert_eq!(
            limited_to_three(Keep::Start, &["ab", "  ", " \n"]),
            [("ab ".into(), false), (String::new(), true)]
        );
    }

    #[test]
    fn a_long_line_keeps_its_end_if_asked() {
        assert_eq!(
            limited_to_three(Keep::End, &["abcd", "efgh", "i\nj"]),
            [("fghi".into(), false), ("j".into(), true)]
        );
    }

    proptest! {
        #[test]
        fn lines_are_the_same_for_any_pieces(
            pieces in prop::collection::vec("[ab\r\n]{0,4}", 0..8),
            keep in prop::sample::select(vec![Keep::Start, Keep::End]),
        ) {
            let text = pieces.concat();
            let pieces: Vec<&str> = pieces.iter().map(String::as_str).collect();
            let whole = |line: &[u8]| (String::from_utf8_lossy(line).into_owned(), true);

            let python = lines(LineSplitter::new(LineEnds::Python, usize::MAX), keep, &pieces);
            let expected: Vec<_> = split_lines(text.as_bytes()).map(whole).collect();
            prop_assert_eq!(python, expected);

            let newline = lines(LineSplitter::default(), keep, &pieces);
            let expected: Vec<_> = text.split('\n').map(str::as_bytes).map(whole).collect();
            prop_assert_eq!(newline, expected);
        }
    }
}
