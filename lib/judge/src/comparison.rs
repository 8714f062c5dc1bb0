//! Compares the lines of an output with the expected ones.

use std::fmt::Display;

use flotilla_messages::{FailureReason, FailureReasonKind};
use regex::Regex;

use crate::text::quoted_bytes;

/// How messages refer to the stream when only one is compared.
pub(super) const OUTPUT_LABEL: &str = "the output";

/// Compares lines with the expected ones, and returns the first difference. `what` is the name of
/// the stream in messages. `is_same` gets a line and the expected one.
pub(super) fn compare_lines<'e, 'l>(
    what: &str,
    expected: impl Iterator<Item = &'e [u8]>,
    lines: impl Iterator<Item = &'l [u8]>,
    is_same: fn(&[u8], &[u8]) -> bool,
) -> Option<FailureReason> {
    first_difference(what, expected, lines, |line, wanted| {
        Ok::<_, !>(is_same(line, wanted))
    })
}

/// Matches lines against those of a template, and returns the first difference. `pattern` compiles
/// a line of the template.
pub(super) fn compare_with_template<'e, 'l, E: Display>(
    template: impl Iterator<Item = &'e [u8]>,
    lines: impl Iterator<Item = &'l [u8]>,
    pattern: impl Fn(&str) -> Result<Regex, E>,
) -> Option<FailureReason> {
    first_difference(OUTPUT_LABEL, template, lines, |line, wanted| {
        let pattern = pattern(&String::from_utf8_lossy(wanted));
        pattern.map(|pattern| pattern.is_match(&String::from_utf8_lossy(line)))
    })
}

/// Returns the first difference, if there is one. `matches` returns whether a line matches the
/// expected one, or an error if the expected line is invalid.
fn first_difference<'e, 'l, E: Display>(
    what: &str,
    mut expected: impl Iterator<Item = &'e [u8]>,
    mut lines: impl Iterator<Item = &'l [u8]>,
    matches: impl Fn(&[u8], &[u8]) -> Result<bool, E>,
) -> Option<FailureReason> {
    let mut number = 0;
    let message = loop {
        let Some(line) = lines.next() else {
            let wanted = expected.next()?;
            break ended(what, number, wanted, expected.next().is_none());
        };
        number += 1;
        let Some(wanted) = expected.next() else {
            break format!("unexpected line {number} of {what}: {}", quoted_bytes(line));
        };
        match matches(line, wanted) {
            Ok(true) => {}
            // An exact comparison sees an empty stream as one empty line. If nothing follows, "no
            // output" is clearer than "line 1 is empty".
            _ if number == 1 && line.is_empty() && lines.next().is_none() => {
                break ended(what, 0, wanted, expected.next().is_none());
            }
            Ok(false) => {
                break format!(
                    "line {number} of {what} is {}, expected {}",
                    quoted_bytes(line),
                    quoted_bytes(wanted)
                );
            }
            Err(why) => break format!("line {number} of the expected file: {why}"),
        }
    };
    Some(FailureReason::new(
        FailureReasonKind::OutputDiffers,
        message,
    ))
}

/// Describes output that ended after `number` lines, before the line `expected`. `is_last` is
/// whether no further line is expected.
fn ended(what: &str, number: usize, expected: &[u8], is_last: bool) -> String {
    let line = quoted_bytes(expected);
    match number {
        // An empty last line only occurs in exact comparisons.
        _ if expected.is_empty() && is_last => format!("{what} lacks the final newline"),
        0 if what == OUTPUT_LABEL => format!("no output; expected line 1: {line}"),
        0 => format!("no output on {what}; expected line 1: {line}"),
        _ => format!(
            "{what} ends after line {number}; expected line {}: {line}",
            number + 1
        ),
    }
}
