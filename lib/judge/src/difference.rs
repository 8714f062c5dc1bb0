//! The unified diff between an output and the file it was compared with, which V8 calls
//! `error_details` (V8 13.8 outproc/base.py: `ExpectedOutProc._get_error_details`).
//!
//! V8 diffs raw lines. This module diffs the lines that the judge compares: a line that matches its
//! template is not a difference, comments in the expected file and ignored output are excluded, and
//! line numbers agree with the judge's explanation.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;

use flotilla_messages::judge::{Judge, MAX_DIFFERENCE, OutputStream};
use flotilla_messages::text_file::decode_text;
use flotilla_messages::untrusted::{untrusted_lines, with_bytes_shown};
use flotilla_messages::{
    CapturedStream, ComparisonMethod, OutputChecks, OutputDiff, ProcessOutput,
};
use regex::Regex;
use similar::{Algorithm, DiffOp, DiffTag, capture_diff_slices, group_diff_ops};

use crate::golden::{self, ExpectedStream};
use crate::text::split_lines;
use crate::{lines, node, template};

/// Maximum number of lines compared on each side, starting at the first difference. This bounds the
/// time that a diff takes.
const MAX_COMPARED_LINES: usize = 1000;
/// Maximum number of characters shown per line.
const SHOWN_CHARS: usize = 400;
/// Characters of context to show before a difference late in a long line.
const CONTEXT_CHARS: usize = 30;
/// Lines of context around a difference.
const CONTEXT_LINES: usize = 3;
/// Maximum distance, in lines, between a line of output and the template line that it matches.
const MAX_LINE_DISTANCE: usize = 32;

/// Returns a diff between `output` and `expected`, the contents of the expected file, which is
/// labeled `file`. Returns `None` if the judge does not compare with a file, if no line differs,
/// or if the difference is in a truncated part of the output.
pub fn difference(
    judge: &Judge,
    output: &ProcessOutput,
    expected: Option<&[u8]>,
    file: &str,
) -> Option<OutputDiff> {
    // If the output has a byte order mark too, the expected file's is meant.
    let is_marked = decode_text(&output.stdout.bytes) != output.stdout.bytes;
    let text = expected.filter(|_| !is_marked).map(decode_text);
    let expected = text.as_deref().or(expected);
    if let Judge::Checks(checks) = judge {
        return golden_difference(checks, output, expected, file);
    }
    let expected = expected?;
    let captured = &output.stdout;
    let (beginning, _) = captured.parts();
    let node_text;
    let compared = match judge {
        Judge::Node(node) => {
            let rules = node.template.as_ref()?;
            node_text = node::compared_text(rules, output)?;
            let wanted = decoded(node::expected_lines(expected));
            let actual = decoded(node::compared_lines(rules, &node_text));
            DiffInput::by_template(wanted, actual, &|line| node::line_pattern(rules, line).ok())
        }
        Judge::Template {
            basename, rules, ..
        } => {
            let wanted = decoded(template::expected_lines(expected));
            let actual =
                decoded(split_lines(beginning).filter(|line| !template::is_ignored(line, rules)));
            DiffInput::by_template(wanted, actual, &|line| {
                template::pattern(line, basename, rules).ok()
            })
        }
        Judge::Lines(rules) => {
            let wanted: Vec<&[u8]> = lines::expected_lines(expected, *rules).collect();
            let actual = lines::actual_lines(beginning, &wanted, *rules)?;
            DiffInput::by_text(decoded(wanted), decoded(actual))
        }
        Judge::GrokDump => DiffInput::by_text(
            decoded(split_lines(expected)),
            decoded(split_lines(beginning)),
        ),
        _ => return None,
    };
    Some(OutputDiff {
        stream: OutputStream::Stdout,
        file: file.into(),
        is_inline: false,
        hunks: compared.hunks_unless_cut(captured)?,
    })
}

/// The lines of one side of the diff, as text.
type Lines<'a> = Vec<Cow<'a, str>>;

/// Decodes lines lossily, because V8 treats all invalid UTF-8 sequences as equal.
fn decoded<'a>(lines: impl IntoIterator<Item = &'a [u8]>) -> Lines<'a> {
    lines.into_iter().map(String::from_utf8_lossy).collect()
}

/// Assigns each line an id, such that equal lines share one. Every id is less than the number of
/// lines.
fn line_ids<'a>(lines: impl IntoIterator<Item = &'a Cow<'a, str>>) -> Vec<usize> {
    let mut known = HashMap::new();
    let mut ids = Vec::new();
    for line in lines {
        let next = known.len();
        ids.push(*known.entry(line).or_insert(next));
    }
    ids
}

/// Returns the diff for the first stream that differs, for a test in a custom suite.
fn golden_difference(
    checks: &OutputChecks,
    output: &ProcessOutput,
    expected: Option<&[u8]>,
    file: &str,
) -> Option<OutputDiff> {
    if checks.compare.is_some() && expected.is_none() {
        return None;
    }
    let streams = [
        (OutputStream::Stdout, &output.stdout),
        (OutputStream::Stderr, &output.stderr),
    ];
    streams.into_iter().find_map(|(stream, captured)| {
        let golden = ExpectedStream::new(checks, expected.unwrap_or_default(), stream)?;
        if golden.by == ComparisonMethod::FileCheck {
            return None;
        }
        let (beginning, _) = captured.parts();
        let actual = golden::replace(&checks.replacements, beginning).ok()?;
        let [wanted, actual] = [golden.text, &actual].map(|text| {
            let lines = golden::compared_lines(text, golden.by == ComparisonMethod::Lines);
            Vec::from_iter(lines.map(with_bytes_shown))
        });
        Some(OutputDiff {
            stream,
            file: file.into(),
            is_inline: checks
                .compare
                .is_none_or(|compare| compare.stream != stream),
            hunks: DiffInput::by_text(wanted, actual).hunks_unless_cut(captured)?,
        })
    })
}

/// The lines of both sides, with ids that are equal if the lines match.
struct DiffInput<'a> {
    wanted: Lines<'a>,
    actual: Lines<'a>,
    wanted_ids: Vec<usize>,
    actual_ids: Vec<usize>,
    /// Number of leading lines dropped from both sides.
    skipped: usize,
    /// Whether any trailing lines were dropped.
    has_dropped_tail: bool,
}

impl<'a> DiffInput<'a> {
    /// Compares lines literally.
    fn by_text(mut wanted: Lines<'a>, mut actual: Lines<'a>) -> Self {
        let common_prefix_len = wanted
            .iter()
            .zip(&actual)
            .take_while(|(one, other)| one == other)
            .count();
        let (skipped, has_dropped_tail) = trim(&mut wanted, &mut actual, common_prefix_len);
        let mut wanted_ids = line_ids(wanted.iter().chain(&actual));
        let actual_ids = wanted_ids.split_off(wanted.len());
        Self {
            wanted,
            actual,
            wanted_ids,
            actual_ids,
            skipped,
            has_dropped_tail,
        }
    }

    /// Pairs each output line with the nearest template line that it matches.
    fn by_template(
        mut wanted: Lines<'a>,
        mut actual: Lines<'a>,
        pattern: &dyn Fn(&str) -> Option<Regex>,
    ) -> Self {
        let fits = |line: &str, template: &str| {
            pattern(template).is_some_and(|pattern| pattern.is_match(line))
        };
        let common_prefix_len = wanted
            .iter()
            .zip(&actual)
            .take_while(|(want, line)| fits(line, want))
            .count();
        let (skipped, has_dropped_tail) = trim(&mut wanted, &mut actual, common_prefix_len);
        // The diff algorithm needs an equality relation, but a template line matches many strings.
        // So give each template line an id, give each output line the id of the nearest template
        // line that it matches, and diff the ids.
        let patterns: Vec<_> = wanted.iter().map(|line| pattern(line)).collect();
        let wanted_ids = line_ids(&wanted);
        let fits = |line: &str, at: usize| {
            patterns
                .get(at)
                .and_then(Option::as_ref)
                .is_some_and(|pattern| pattern.is_match(line))
        };
        let id_of = |(at, line): (usize, &Cow<'_, str>)| {
            let mut near = (0..=MAX_LINE_DISTANCE)
                .flat_map(|away| [at.checked_add(away), at.checked_sub(away)])
                .flatten();
            let found = near.find(|index| fits(line, *index));
            // A line that matches no template line is given a unique id above the template's range.
            found
                .and_then(|index| wanted_ids.get(index).copied())
                .unwrap_or(wanted.len() + at)
        };
        let actual_ids = actual.iter().enumerate().map(id_of).collect();
        Self {
            wanted,
            actual,
            wanted_ids,
            actual_ids,
            skipped,
            has_dropped_tail,
        }
    }

    fn hunks_unless_cut(&self, captured: &CapturedStream) -> Option<String> {
        // Lines lost to truncation would look as if the test never printed them. Produce no diff,
        // unless the comparison stops before the truncation.
        if captured.cut_bytes() > 0 && self.actual.len() < MAX_COMPARED_LINES {
            return None;
        }
        // `Myers` trades a longer diff for speed, which `MAX_COMPARED_LINES` makes unnecessary.
        let ops = capture_diff_slices(Algorithm::RawMyers, &self.wanted_ids, &self.actual_ids);
        if ops.iter().all(|op| op.tag() == DiffTag::Equal) {
            return None;
        }
        let mut text = String::new();
        let hunks = group_diff_ops(ops, CONTEXT_LINES);
        let lines_with = |max_removed| {
            Vec::from_iter(hunks.iter().flat_map(|hunk| self.hunk(hunk, max_removed)))
        };
        let mut lines = lines_with(usize::MAX);
        // What the test printed instead, such as an exception, matters more than all that it did not print.
        if lines.iter().map(|line| line.len() + 1).sum::<usize>() > MAX_DIFFERENCE {
            lines = lines_with(CONTEXT_LINES);
        }
        let mut left_out = 0_usize;
        for line in lines {
            if left_out > 0 || text.len() + line.len() > MAX_DIFFERENCE {
                left_out += 1;
            } else {
                text.push_str(&line);
                text.push('\n');
            }
        }
        if left_out > 0 {
            text.push_str(&format!(
                "[... {left_out} lines of the difference omitted]\n"
            ));
        }
        if self.has_dropped_tail {
            text.push_str(&format!(
                "[... compared no further than {MAX_COMPARED_LINES} lines]\n"
            ));
        }
        Some(text)
    }

    /// The lines of one hunk, starting with its header. Each run of removed lines is shortened to `max_removed`.
    fn hunk(&self, ops: &[DiffOp], max_removed: usize) -> Vec<String> {
        let (Some(first), Some(last)) = (ops.first(), ops.last()) else {
            return Vec::new();
        };
        let format_range = |range: Range<usize>| {
            let start = range.start + self.skipped;
            let length = range.len();
            match length {
                0 => format!("{start},0"),
                1 => format!("{}", start + 1),
                _ => format!("{},{length}", start + 1),
            }
        };
        let old = format_range(first.old_range().start..last.old_range().end);
        let new = format_range(first.new_range().start..last.new_range().end);
        let mut lines = vec![format!("@@ -{old} +{new} @@")];
        for op in ops {
            let wanted = self.wanted.get(op.old_range()).unwrap_or_default();
            let actual = self.actual.get(op.new_range()).unwrap_or_default();
            if op.tag() == DiffTag::Equal {
                lines.extend(prefixed_lines(' ', actual, &[]));
            } else {
                let (shown, omitted) = wanted.split_at(wanted.len().min(max_removed));
                lines.extend(prefixed_lines('-', shown, actual));
                lines.extend(
                    (!omitted.is_empty())
                        .then(|| format!("[... {} more expected lines]", omitted.len())),
                );
                lines.extend(prefixed_lines('+', actual, wanted));
            }
        }
        lines
    }
}

/// Drops the common prefix, except for context, and any trailing lines over the limit. Returns the
/// number of leading lines dropped, and whether any trailing lines were dropped.
fn trim<'a>(
    wanted: &mut Lines<'a>,
    actual: &mut Lines<'a>,
    common_prefix_len: usize,
) -> (usize, bool) {
    let skipped = common_prefix_len.saturating_sub(CONTEXT_LINES);
    let mut has_dropped_tail = false;
    for side in [wanted, actual] {
        side.drain(..skipped);
        has_dropped_tail |= side.len() > MAX_COMPARED_LINES;
        side.truncate(MAX_COMPARED_LINES);
    }
    (skipped, has_dropped_tail)
}

/// Prefixes each line with `sign`, truncates it, and escapes control characters, which could
/// corrupt the terminal. If a line first differs from its counterpart in `others` beyond the
/// visible width, it is shown from just before that point.
fn prefixed_lines(sign: char, lines: &[Cow<'_, str>], others: &[Cow<'_, str>]) -> Vec<String> {
    let mut prefixed = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let other = others.get(index).map_or("", AsRef::as_ref);
        let pairs = line.chars().zip(other.chars());
        let common_prefix_len = pairs.take_while(|(one, other)| one == other).count();
        let mut shown = line.to_string();
        if common_prefix_len + CONTEXT_CHARS > SHOWN_CHARS {
            let rest = String::from_iter(line.chars().skip(common_prefix_len - CONTEXT_CHARS));
            shown = format!("...{rest}");
        }
        prefixed.push(format!("{sign}{}", untrusted_lines(shown, SHOWN_CHARS)));
    }
    prefixed
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{
        CapturedStream, CrashRule, ExitRule, LineComparisonRules, OutputChecks, OutputComparison,
        OutputPatterns, OutputTemplateRules, ProcessExit, SelfSkipRule,
    };
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_difference_far_down_a_line_is_shown() {
        let line = |letter| format!("{0}{letter}{0}\n", "x".repeat(1000));
        let found = diff(&text(true), &line('A'), &line('B')).unwrap();
        assert!(found.contains("xAx") && found.contains("xBx"), "{found}");
    }

    fn template() -> Judge {
        Judge::Template {
            fails: false,
            basename: "a.js".into(),
            exit_code_counts: true,
            rules: OutputTemplateRules::default(),
        }
    }

    fn text(by_line: bool) -> Judge {
        let compare = Some(OutputComparison {
            stream: OutputStream::Stdout,
            by: if by_line {
                ComparisonMethod::Lines
            } else {
                ComparisonMethod::Bytes
            },
        });
        let stdout = OutputPatterns::default();
        let stderr = OutputPatterns::default();
        Judge::Checks(OutputChecks {
            inline: Default::default(),
            replacements: Vec::new(),
            crashes: CrashRule::Strict,
            exit: ExitRule::Any,
            compare,
            stdout,
            stderr,
            error: None,
            skip: SelfSkipRule::default(),
            leaks_fail: false,
            google_test: None,
            tap: None,
            alternatives: Vec::new(),
        })
    }

    fn diff(judge: &Judge, stdout: &str, expected: &str) -> Option<String> {
        difference(
            judge,
            &ProcessOutput::for_tests(stdout, ProcessExit::Code(1)),
            Some(expected.as_bytes()),
            "a.out",
        )
        .map(|diff| diff.with_title())
    }

    #[test]
    fn lines_that_fit_their_template_are_no_difference() {
        let expected = "# comment\n*%(basename)s:{NUMBER}: Error\n\none\ntwo {NUMBER}\nthree\n";
        let found = diff(
            &template(),
            "/x/a.js:3: Error\none\nmore\ntwo 2\nfour\n",
            expected,
        )
        .unwrap();
        let wanted = "Output does not match expectation:\n--- a.out\n+++ <actual>\n@@ -1,4 +1,5 @@\n \
                      /x/a.js:3: Error\n one\n+more\n two 2\n-three\n+four\n";
        assert_eq!(found, wanted);
        assert_eq!(
            diff(&template(), "a.js:3: Error\none\ntwo 2\nthree\n", expected),
            None
        );
        assert!(
            diff(&template(), "50%\n", "50%\n").is_some(),
            "a line that is no pattern fits nothing"
        );
    }

    #[test]
    fn lines_are_those_that_are_compared() {
        let judge = Judge::Lines(LineComparisonRules {
            comments: true,
            exit_code_counts: true,
            skip_linker_warnings: true,
            skip_triple_hash_lines: true,
            skip_unknown_flags: false,
            skip_banners: false,
            every_block: false,
            blank_passes: false,
        });
        let found = diff(&judge, "** noise\n a \nx\n", "# comment\na\nb\n").unwrap();
        assert!(found.ends_with("@@ -1,2 +1,2 @@\n a\n-b\n+x\n"), "{found}");
        assert_eq!(
            diff(&judge, "x\n== 1\n", "a\n"),
            None,
            "nothing is compared"
        );
    }

    #[test]
    fn line_ids_are_those_of_diff() {
        let numbered = |range: Range<usize>| range.map(|n| format!("{n}\n")).collect::<String>();
        let expected = numbered(0..3000);
        let found = diff(&text(false), &expected.replace("2990\n", "x\n"), &expected).unwrap();
        assert!(
            found.contains("@@ -2988,7 +2988,7 @@\n 2987\n 2988\n 2989\n-2990\n+x\n 2991\n"),
            "{found}"
        );
        let found = diff(&text(true), "", "a\n").unwrap();
        assert!(found.ends_with("@@ -1 +0,0 @@\n-a\n"), "{found}");
        let found = diff(&text(true), "a\nb\n", "").unwrap();
        assert!(found.ends_with("@@ -0,0 +1,2 @@\n+a\n+b\n"), "{found}");
    }

    #[test]
    fn other_judges_have_none() {
        assert_eq!(diff(&Judge::ExitCode, "a", "b"), None);
        let alone = OutputChecks {
            inline: Default::default(),
            replacements: Vec::new(),
            crashes: CrashRule::Strict,
            exit: ExitRule::Any,
            compare: None,
            stdout: OutputPatterns::default(),
            stderr: OutputPatterns::default(),
            error: None,
            skip: SelfSkipRule::default(),
            leaks_fail: false,
            google_test: None,
            tap: None,
            alternatives: Vec::new(),
        };
        assert_eq!(diff(&Judge::Checks(alone), "a", "b"), None);
        assert_eq!(
            difference(
                &text(true),
                &ProcessOutput::for_tests("a", ProcessExit::Code(0)),
                None,
                "a.out"
            ),
            None
        );
    }

    #[test]
    fn standard_error_is_named_where_it_is_compared() {
        let compare = Some(OutputComparison {
            stream: OutputStream::Stderr,
            by: ComparisonMethod::Lines,
        });
        let Judge::Checks(checks) = text(true) else {
            unreachable!()
        };
        let judge = Judge::Checks(OutputChecks { compare, ..checks });
        let mut output = ProcessOutput::for_tests("not this", ProcessExit::Code(0));
        output.stderr = CapturedStream::whole("b\n");
        let found = difference(&judge, &output, Some(b"a\n"), "a.err").unwrap();
        assert!(
            found
                .to_string()
                .contains("--- a.err\n+++ <actual stderr>\n@@ -1 +1 @@\n-a\n+b\n"),
            "{found}"
        );
    }

    #[test]
    fn large_and_long_differences_are_cut_and_say_so() {
        let many = |word: &str| format!("{word:30}\n").replace(' ', ".").repeat(30_000);
        let found = diff(&text(true), &many("actual"), &many("expected")).unwrap();
        assert!(found.len() < MAX_DIFFERENCE + 200, "{}", found.len());
        assert!(
            found.contains("\n[... compared no further than 1000 lines]\n"),
            "{found}"
        );
        assert!(
            found.contains(" lines of the difference omitted]\n"),
            "{found}"
        );
        let found = diff(&template(), &"é".repeat(100_000), &"x".repeat(100_000)).unwrap();
        assert!(found.len() < 2000, "{}", found.len());
    }

    #[test]
    fn what_was_cut_is_no_difference() {
        let mut output = ProcessOutput::for_tests(&"a\n".repeat(2000), ProcessExit::Code(0));
        output.stdout.total = 10_000;
        let difference =
            |expected: &str| difference(&text(true), &output, Some(expected.as_bytes()), "f");
        assert!(difference("b\n").is_some());
        assert_eq!(difference(&"a\n".repeat(5000)), None);
    }

    #[test]
    fn bytes_and_control_characters_are_shown() {
        let mut output = ProcessOutput::for_tests("", ProcessExit::Code(0));
        output.stdout = CapturedStream::whole(b"\xff\r\n");
        let found = difference(&text(false), &output, Some(b"\xfe\n"), "f").unwrap();
        assert!(found.hunks.ends_with("-\\xfe\n+\\xff\\r\n \n"), "{found}");
    }

    proptest! {
        /// Each side can be rebuilt from the difference by removing the signs.
        #[test]
        fn both_sides_can_be_read_from_it(
            one in proptest::collection::vec("[abc]", 0..12),
            other in proptest::collection::vec("[abc]", 0..12),
        ) {
            let joined = |lines: &[String]| lines.iter().map(|line| format!("{line}\n")).collect::<String>();
            match diff(&text(true), &joined(&other), &joined(&one)) {
                None => prop_assert_eq!(one, other),
                Some(found) => {
                    let side = |signs: [char; 2]| {
                        let body = found.lines().skip(3).filter(|line| !line.starts_with("@@"));
                        body.filter(|line| line.starts_with(signs)).map(|line| line[1..].to_owned()).collect::<Vec<_>>()
                    };
                    let minus = side([' ', '-']);
                    let plus = side([' ', '+']);
                    let has = |whole: &[String], part: &[String]| {
                        let mut rest = whole.iter();
                        part.iter().all(|line| rest.any(|other| other == line))
                    };
                    prop_assert!(has(&one, &minus) && has(&other, &plus), "{}", found);
                    prop_assert_eq!(one.len() as i64 - other.len() as i64, minus.len() as i64 - plus.len() as i64);
                }
            }
        }

        #[test]
        fn no_output_makes_it_panic(stdout in any::<Vec<u8>>(), expected in any::<Vec<u8>>()) {
            let mut output = ProcessOutput::for_tests("", ProcessExit::Code(0));
            output.stdout = CapturedStream::whole(stdout);
            for judge in [template(), text(true), text(false), Judge::GrokDump] {
                let _ = difference(&judge, &output, Some(&expected), "f");
            }
        }
    }
}
