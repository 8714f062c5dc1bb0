//! Splits output into lines for a judge, and compares them with the expected lines. The output may
//! arrive in chunks, so it need not fit in memory.

use crate::printed::CheckResult;
use crate::template::TemplateError;
use crate::text::{is_space, quoted_bytes};

/// The maximum number of bytes buffered for a line that spans chunks, unless the expected output is
/// longer.
const MAX_LINE_SIZE: usize = 1 << 20;

/// Judges an output line by line.
pub(super) trait LineJudge {
    /// Processes the next line, without its terminator. If `whole` is false, the line was too long
    /// to buffer: it consists of its beginning and its last non-whitespace byte, and is longer than
    /// any expected line.
    fn line(&mut self, line: &[u8], whole: bool);

    /// Returns the failure reason, if any.
    fn finish(self: Box<Self>) -> CheckResult;
}

/// How lines are terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineEnds {
    /// By `\n`, `\r` or `\r\n`, as in Python. Text after the last terminator is a line only if it
    /// is not empty.
    Python,
    /// By `\n`. Text after the last terminator is always a line, so equal lines imply equal bytes.
    Newline,
}

/// Splits output into lines and feeds them to a [`LineJudge`].
pub(super) struct LineReader<'a> {
    judge: Box<dyn LineJudge + 'a>,
    ends: LineEnds,
    /// The maximum number of bytes to buffer per line.
    limit: usize,
    /// The incomplete line buffered so far.
    pending: Vec<u8>,
    whole: bool,
    /// Whether the last chunk's final byte was a `\r`, which may be the first half of `\r\n`.
    after_return: bool,
}

impl<'a> LineReader<'a> {
    /// Creates a reader. `expected` is the expected output, which sets the buffer limit.
    pub(super) fn new(judge: Box<dyn LineJudge + 'a>, ends: LineEnds, expected: &[u8]) -> Self {
        let limit = MAX_LINE_SIZE.max(expected.len() + 1);
        Self {
            judge,
            ends,
            limit,
            pending: Vec::new(),
            whole: true,
            after_return: false,
        }
    }

    /// Processes the next chunk of output.
    pub(super) fn read(&mut self, mut piece: &[u8]) {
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
            self.end_line(&piece[..end]);
            let is_carriage_return = piece[end] == b'\r';
            piece = &piece[end + 1..];
            self.after_return = is_carriage_return && piece.is_empty();
            if is_carriage_return {
                piece = piece.strip_prefix(b"\n").unwrap_or(piece);
            }
        }
        self.hold(piece);
    }

    /// Flushes the last line and returns the result.
    pub(super) fn finish(mut self) -> CheckResult {
        if !self.pending.is_empty() || self.ends == LineEnds::Newline {
            self.judge.line(&self.pending, self.whole);
        }
        self.judge.finish()
    }

    /// Judges an output that is in memory.
    pub(super) fn judge(mut self, output: &[u8]) -> CheckResult {
        self.limit = usize::MAX;
        self.read(output);
        self.finish()
    }

    fn end_line(&mut self, end: &[u8]) {
        if self.pending.is_empty() {
            self.judge.line(end, true);
            return;
        }
        self.hold(end);
        self.judge.line(&self.pending, self.whole);
        self.pending.clear();
        self.whole = true;
    }

    fn hold(&mut self, part: &[u8]) {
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
}

/// How messages refer to the stream when only one is compared.
pub(super) const OUTPUT_LABEL: &str = "the output";

/// Compares lines with the expected ones, and records the first difference.
pub(super) struct Comparison<'a> {
    /// The name of the stream in messages.
    what: &'static str,
    expected: Box<dyn Iterator<Item = &'a [u8]> + 'a>,
    number: usize,
    difference: Option<String>,
    /// The first expected line, set while the output consists of a single empty line.
    expected_if_no_output: Option<&'a [u8]>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(what: &'static str, expected: impl Iterator<Item = &'a [u8]> + 'a) -> Self {
        Self {
            what,
            expected: Box::new(expected),
            number: 0,
            difference: None,
            expected_if_no_output: None,
        }
    }

    /// The number of lines compared so far.
    pub(super) fn number(&self) -> usize {
        self.number
    }

    /// Whether a difference has been found.
    pub(super) fn differs(&self) -> bool {
        self.difference.is_some()
    }

    /// Compares the next line. `matches` returns whether it matches the given expected line, or an
    /// error if that line is invalid.
    pub(super) fn line(
        &mut self,
        line: &[u8],
        matches: impl FnOnce(&[u8]) -> Result<bool, TemplateError>,
    ) {
        self.expected_if_no_output = None;
        if self.differs() {
            return;
        }
        self.number += 1;
        let expected = self.expected.next();
        // An exact comparison sees an empty stream as one empty line. If nothing follows, "no
        // output" is clearer than "line 1 is empty".
        if self.number == 1 && line.is_empty() {
            self.expected_if_no_output = expected;
        }
        match expected.map_or(Ok(false), matches) {
            Ok(true) => {}
            Ok(false) => self.difference = Some(self.described(line, expected)),
            Err(why) => {
                self.difference = Some(format!("line {} of the expected file: {why}", self.number));
            }
        }
    }

    /// The first difference, if there is one.
    pub(super) fn finish(mut self) -> Option<String> {
        if !self.differs()
            && let Some(expected) = self.expected.next()
        {
            return Some(self.ended(expected));
        }
        match self.expected_if_no_output {
            Some(expected) if self.differs() => {
                self.number = 0;
                Some(self.ended(expected))
            }
            _ => self.difference,
        }
    }

    fn described(&self, line: &[u8], expected: Option<&[u8]>) -> String {
        let Self { what, number, .. } = self;
        let line = quoted_bytes(line);
        match expected {
            Some(expected) => format!(
                "line {number} of {what} is {line}, expected {}",
                quoted_bytes(expected)
            ),
            None => format!("unexpected line {number} of {what}: {line}"),
        }
    }

    /// Describes output that ended before the line `expected`.
    fn ended(&mut self, expected: &[u8]) -> String {
        let Self { what, number, .. } = *self;
        let line = quoted_bytes(expected);
        match number {
            // An empty last line only occurs in exact comparisons.
            _ if expected.is_empty() && self.expected.next().is_none() => {
                format!("{what} lacks the final newline")
            }
            0 if what == OUTPUT_LABEL => format!("no output; expected line 1: {line}"),
            0 => format!("no output on {what}; expected line 1: {line}"),
            _ => format!(
                "{what} ends after line {number}; expected line {}: {line}",
                number + 1
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::text::split_lines;

    /// Returns the lines it was given, as one text.
    #[derive(Default)]
    struct Recorder(Vec<(Vec<u8>, bool)>);

    impl LineJudge for Recorder {
        fn line(&mut self, line: &[u8], whole: bool) {
            self.0.push((line.to_owned(), whole));
        }

        fn finish(self: Box<Self>) -> CheckResult {
            Ok(Some(format!("{:?}", self.0)))
        }
    }

    fn recorded(ends: LineEnds, limit: usize, pieces: &[&[u8]]) -> String {
        let mut reader = LineReader::new(Box::new(Recorder::default()), ends, b"");
        reader.limit = limit;
        pieces.iter().for_each(|piece| reader.read(piece));
        reader.finish().unwrap().unwrap()
    }

    #[test]
    fn a_line_that_is_too_long_keeps_its_beginning_and_its_last_character() {
        let shown = |pieces: &[&[u8]]| recorded(LineEnds::Newline, 3, pieces);
        let lines = |lines: &[(&[u8], bool)]| format!("{lines:?}");
        assert_eq!(
            shown(&[b"ab", b"cd", b"ef ", b" \ng"]),
            lines(&[(b"abcf", false), (b"g", true)])
        );
        assert_eq!(
            shown(&[b"ab", b"  ", b" \n"]),
            lines(&[(b"ab ", false), (b"", true)])
        );
    }

    proptest! {
        #[test]
        fn lines_are_the_same_for_any_pieces(
            pieces in prop::collection::vec(prop::collection::vec(prop::sample::select(b"ab\r\n".to_vec()), 0..5), 0..8),
        ) {
            let text = pieces.concat();
            let pieces: Vec<&[u8]> = pieces.iter().map(Vec::as_slice).collect();
            let lines = |lines: Vec<&[u8]>| {
                format!("{:?}", lines.into_iter().map(|line| (line, true)).collect::<Vec<_>>())
            };
            let python = recorded(LineEnds::Python, usize::MAX, &pieces);
            prop_assert_eq!(python, lines(split_lines(&text).collect()));
            let newline = recorded(LineEnds::Newline, usize::MAX, &pieces);
            prop_assert_eq!(newline, lines(text.split(|byte| *byte == b'\n').collect()));
        }
    }
}
