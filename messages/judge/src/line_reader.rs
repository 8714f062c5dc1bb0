//! The lines of an output, given to a judge one by one and compared with expected ones. The output need not be in
//! memory: it may come in pieces.

use crate::printed::CheckResult;
use crate::template::TemplateError;
use crate::text::{is_space, quoted_bytes};

/// The maximum number of bytes that are held of a line that comes in pieces, unless a longer one is expected.
const MAX_LINE_SIZE: usize = 1 << 20;

/// Judges an output line by line.
pub(super) trait LineJudge {
    /// The next line, without its end. If it is not `whole`, it was too long to be held: it has its beginning and its
    /// last character that is not a blank, and is longer than each expected line.
    fn line(&mut self, line: &[u8], whole: bool);

    /// What is wrong with the lines, if anything is.
    fn finish(self: Box<Self>) -> CheckResult;
}

/// Where lines end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineEnds {
    /// At `\n`, `\r` and `\r\n`, as in Python. What follows the last end is a line only if it is not empty.
    Python,
    /// At `\n`. What follows the last end is always a line, so that equal lines mean equal bytes.
    Newline,
}

/// Divides an output into lines.
pub(super) struct LineReader<'a> {
    judge: Box<dyn LineJudge + 'a>,
    ends: LineEnds,
    /// The maximum number of bytes to hold of a line.
    limit: usize,
    /// The beginning of the line that has not ended yet.
    begun: Vec<u8>,
    whole: bool,
    /// Whether the last piece ended with a `\r`, which a `\n` may follow.
    after_return: bool,
}

impl<'a> LineReader<'a> {
    /// `expected` is the text with which lines are compared.
    pub(super) fn new(judge: Box<dyn LineJudge + 'a>, ends: LineEnds, expected: &[u8]) -> Self {
        let limit = MAX_LINE_SIZE.max(expected.len() + 1);
        Self {
            judge,
            ends,
            limit,
            begun: Vec::new(),
            whole: true,
            after_return: false,
        }
    }

    /// Takes the next piece of the output.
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
            let returned = piece[end] == b'\r';
            piece = &piece[end + 1..];
            self.after_return = returned && piece.is_empty();
            if returned {
                piece = piece.strip_prefix(b"\n").unwrap_or(piece);
            }
        }
        self.hold(piece);
    }

    /// Judges the lines after the last piece.
    pub(super) fn finish(mut self) -> CheckResult {
        if !self.begun.is_empty() || self.ends == LineEnds::Newline {
            self.judge.line(&self.begun, self.whole);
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
        if self.begun.is_empty() {
            self.judge.line(end, true);
            return;
        }
        self.hold(end);
        self.judge.line(&self.begun, self.whole);
        self.begun.clear();
        self.whole = true;
    }

    fn hold(&mut self, part: &[u8]) {
        let room = self.limit.saturating_sub(self.begun.len());
        let (kept, more) = part.split_at(part.len().min(room));
        self.begun.extend_from_slice(kept);
        self.whole &= more.is_empty();
        // Of the rest, one character stands in for all. Without it, a line that is blank from the expected text up to the
        // limit would equal that text once it is stripped.
        if let Some(last) = more.iter().rfind(|byte| !is_space(byte)) {
            self.begun.truncate(self.limit);
            self.begun.push(*last);
        }
    }
}

/// What is compared where only one stream counts.
pub(super) const WHOLE: &str = "the output";

/// Compares lines with the expected ones. The first difference counts.
pub(super) struct Comparison<'a> {
    /// What is compared, as text for users.
    what: &'static str,
    expected: Box<dyn Iterator<Item = &'a [u8]> + 'a>,
    number: usize,
    difference: Option<String>,
    /// The first expected line, while the output has nothing but an empty line instead.
    instead_of_nothing: Option<&'a [u8]>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(what: &'static str, expected: impl Iterator<Item = &'a [u8]> + 'a) -> Self {
        Self {
            what,
            expected: Box::new(expected),
            number: 0,
            difference: None,
            instead_of_nothing: None,
        }
    }

    /// The number of the last line.
    pub(super) fn number(&self) -> usize {
        self.number
    }

    /// Whether the result is known.
    pub(super) fn differs(&self) -> bool {
        self.difference.is_some()
    }

    /// Compares the next line. `fits` says whether it is as expected, or why the expected line is unusable.
    pub(super) fn line(
        &mut self,
        line: &[u8],
        fits: impl FnOnce(&[u8]) -> Result<bool, TemplateError>,
    ) {
        if self.differs() {
            self.instead_of_nothing = None;
            return;
        }
        self.number += 1;
        let expected = self.expected.next();
        // An empty stream is one empty line to an exact comparison. If no line follows, "no output" says it better than
        // "line 1 is empty".
        self.instead_of_nothing = None;
        if self.number == 1 && line.is_empty() {
            self.instead_of_nothing = expected;
        }
        match expected.map_or(Ok(false), fits) {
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
        match self.instead_of_nothing {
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

    /// Describes the end of an output that lacks the line `expected`.
    fn ended(&mut self, expected: &[u8]) -> String {
        let Self { what, number, .. } = *self;
        let line = quoted_bytes(expected);
        match number {
            // Only texts that are compared exactly have such a line.
            _ if expected.is_empty() && self.expected.next().is_none() => {
                format!("{what} lacks the final newline")
            }
            0 if what == WHOLE => format!("no output; expected line 1: {line}"),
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
