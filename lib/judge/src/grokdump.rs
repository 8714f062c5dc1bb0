//! The judge for mkgrokdump. The output must equal `tools/v8heapconst.py` (V8 9.2
//! `outproc/mkgrokdump.py`) or, in versions without that file, pass a plausibility check (V8 11.7).

use flotilla_messages::Reason;

use crate::line_reader::{Comparison, LineJudge, OUTPUT_LABEL};
use crate::printed::{CheckResult, Printed};
use crate::text::{quoted, same_text, split_lines};

/// Compares the lines of stdout with those of the expected file.
pub(super) struct DumpLines<'a>(Comparison<'a>);

impl<'a> DumpLines<'a> {
    pub(super) fn new(expected: &'a [u8]) -> Self {
        Self(Comparison::new(OUTPUT_LABEL, split_lines(expected)))
    }
}

impl LineJudge for DumpLines<'_> {
    fn line(&mut self, line: &[u8], _: bool) {
        self.0.line(line, |expected| Ok(same_text(line, expected)));
    }

    fn finish(self: Box<Self>) -> CheckResult {
        Ok(self.0.finish())
    }
}

/// Markers in the output that identify the kind of build.
pub(super) const SHIPPING: &str = "generated from a shipping build";
pub(super) const NON_SHIPPING: &str = "generated from a non-shipping build";

/// Returns the first difference, or `None` if the outputs are equal or the output says that it is
/// from a non-shipping build. The exit code is ignored.
pub(super) fn failure(stdout: &Printed<'_>, difference: Option<Reason>) -> CheckResult {
    if difference.is_none() || stdout.contains(NON_SHIPPING)? {
        return Ok(None);
    }
    if stdout.contains(SHIPPING)? {
        return Ok(difference);
    }
    Ok(Some(
        "the output does not say which build it is from".into(),
    ))
}

/// The minimum number of lines of a plausible output.
const MIN_LINES: usize = 300;

/// Strings that a plausible output must contain.
pub(super) const REQUIRED_TEXTS: [&str; 9] = [
    "INSTANCE_TYPES = {",
    "HEAP_NUMBER_TYPE",
    "KNOWN_MAPS = {",
    "HeapNumberMap",
    "KNOWN_OBJECTS = {",
    "TrueValue",
    "HEAP_FIRST_PAGES = {",
    "FRAME_MARKERS = (",
    "INTERPRETED",
];

/// Counts the lines of the output, to check that there are at least [`MIN_LINES`].
#[derive(Default)]
pub(super) struct LineCount(usize);

impl LineJudge for LineCount {
    fn line(&mut self, _: &[u8], _: bool) {
        self.0 += 1;
    }

    fn finish(self: Box<Self>) -> CheckResult {
        let Self(lines) = *self;
        Ok((lines < MIN_LINES)
            .then(|| format!("the output has {lines} lines, expected at least {MIN_LINES}").into()))
    }
}

/// Reports the first required string that is missing from the output.
pub(super) fn missing(stdout: &Printed<'_>) -> CheckResult {
    for text in REQUIRED_TEXTS {
        if !stdout.contains(text)? {
            return Ok(Some(format!("the output lacks {}", quoted(text)).into()));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Exit, Judge, Output};

    use super::*;
    use crate::judge;

    #[test]
    fn a_plausible_output_is_long_and_complete() {
        let why = |stdout: &str| {
            judge(
                &Judge::PlausibleGrokDump,
                &Output::for_tests(stdout, Exit::Code(1)),
                None,
            )
            .explanation()
        };
        let required = REQUIRED_TEXTS.join("\n");
        assert_eq!(
            why(&format!("{required}{}", "\nx".repeat(MIN_LINES))),
            None,
            "whatever the exit code"
        );
        assert_eq!(
            why(&required).unwrap(),
            "the output has 9 lines, expected at least 300"
        );
        let without = required.replace("TrueValue", "");
        assert_eq!(
            why(&format!("{without}{}", "\nx".repeat(MIN_LINES))).unwrap(),
            "the output lacks \"TrueValue\""
        );
    }

    #[test]
    fn only_shipping_builds_are_compared() {
        let why = |stdout: &str| {
            let expected = Some(&b"# generated from a shipping build\na\n"[..]);
            judge(
                &Judge::GrokDump,
                &Output::for_tests(stdout, Exit::Code(0)),
                expected,
            )
            .explanation()
        };
        assert_eq!(why("# generated from a shipping build\na\n"), None);
        assert_eq!(
            why("# generated from a shipping build\nb\n").unwrap(),
            "line 2 of the output is \"b\", expected \"a\""
        );
        assert_eq!(why("# generated from a non-shipping build\nb\n"), None);
        assert!(why("b\n").unwrap().contains("which build"));
    }
}
