//! Compares the lines of an output with the expected ones.

use std::convert::Infallible;
use std::fmt::Display;

use flotilla_messages::{Reason, ReasonKind};

use crate::text::quoted_bytes;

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

    /// Whether a difference has been found.
    fn differs(&self) -> bool {
        self.difference.is_some()
    }

    /// Compares all `lines`, and returns the first difference. `is_same` gets a line and the expected one.
    pub(super) fn all<'l>(
        mut self,
        lines: impl Iterator<Item = &'l [u8]>,
        is_same: fn(&[u8], &[u8]) -> bool,
    ) -> Option<Reason> {
        for line in lines {
            self.line(line, |expected| {
                Ok::<_, Infallible>(is_same(line, expected))
            });
        }
        self.finish()
    }

    /// Compares the next line. `matches` returns whether it matches the given expected line, or an
    /// error if that line is invalid.
    pub(super) fn line<E: Display>(
        &mut self,
        line: &[u8],
        matches: impl FnOnce(&[u8]) -> Result<bool, E>,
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
    pub(super) fn finish(self) -> Option<Reason> {
        Some(Reason::new(ReasonKind::OutputDiffers, self.message()?))
    }

    fn message(mut self) -> Option<String> {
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
