//! mkgrokdump: the output must equal `tools/v8heapconst.py` (V8 9.2 `outproc/mkgrokdump.py`) or, once that file was
//! gone, be plausible (V8 11.7).

use crate::line_reader::{Comparison, LineJudge, WHOLE};
use crate::printed::{CheckResult, Printed};
use crate::text::{quoted, same_text, split_lines};

/// Compares the lines of stdout with those of the expected file.
pub(super) struct DumpLines<'a>(Comparison<'a>);

impl<'a> DumpLines<'a> {
    pub(super) fn new(expected: &'a [u8]) -> Self {
        Self(Comparison::new(WHOLE, split_lines(expected)))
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

/// What an output reveals about the build that printed it.
pub(super) const SHIPPING: &str = "generated from a shipping build";
pub(super) const NON_SHIPPING: &str = "generated from a non-shipping build";

/// The first difference. `None` if the outputs are equal or the build is not a shipping build. The exit code does not
/// count.
pub(super) fn failure(stdout: &Printed<'_>, difference: Option<String>) -> CheckResult {
    if difference.is_none() || stdout.says(NON_SHIPPING)? {
        return Ok(None);
    }
    if stdout.says(SHIPPING)? {
        return Ok(difference);
    }
    Ok(Some(
        "the output does not say which build it is from".into(),
    ))
}

/// The minimum number of lines of a plausible output.
const MIN_LINES: usize = 300;

/// Texts that a plausible output contains.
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

/// Counts the lines of a plausible output.
#[derive(Default)]
pub(super) struct LineCount(usize);

impl LineJudge for LineCount {
    fn line(&mut self, _: &[u8], _: bool) {
        self.0 += 1;
    }

    fn finish(self: Box<Self>) -> CheckResult {
        let Self(lines) = *self;
        Ok((lines < MIN_LINES)
            .then(|| format!("the output has {lines} lines, expected {MIN_LINES} at least")))
    }
}

/// The first of the required texts that the output lacks.
pub(super) fn missing(stdout: &Printed<'_>) -> CheckResult {
    for text in REQUIRED_TEXTS {
        if !stdout.says(text)? {
            return Ok(Some(format!("the output lacks {}", quoted(text))));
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
            .why
        };
        let names = REQUIRED_TEXTS.join("\n");
        assert_eq!(
            why(&format!("{names}{}", "\nx".repeat(MIN_LINES))),
            None,
            "whatever the exit code"
        );
        assert_eq!(
            why(&names).unwrap(),
            "the output has 9 lines, expected 300 at least"
        );
        let without = names.replace("TrueValue", "");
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
            .why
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
