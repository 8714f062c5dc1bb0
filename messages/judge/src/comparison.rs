//! The comparison of an output with expected lines, one by one.

use super::text::quoted_bytes;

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
    pub(super) fn line(&mut self, line: &[u8], fits: impl FnOnce(&[u8]) -> Result<bool, String>) {
        if self.differs() {
            self.instead_of_nothing = None;
            return;
        }
        self.number += 1;
        let expected = self.expected.next();
        self.instead_of_nothing = expected.filter(|_| self.number == 1 && line.is_empty());
        match expected.map_or(Ok(false), fits) {
            Ok(true) => {}
            Ok(false) => self.difference = Some(self.described(line, expected)),
            Err(why) => {
                self.difference = Some(format!("line {} of the expected file: {why}", self.number))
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
        let line = quoted_bytes(Some(line));
        match expected {
            Some(_) => format!(
                "line {number} of {what} is {line}, expected {}",
                quoted_bytes(expected)
            ),
            None => format!("unexpected line {number} of {what}: {line}"),
        }
    }

    /// Describes the end of an output that lacks the line `expected`.
    fn ended(&mut self, expected: &[u8]) -> String {
        let Self { what, number, .. } = *self;
        let line = quoted_bytes(Some(expected));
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
