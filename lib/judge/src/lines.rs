//! Line-by-line comparison with expected output (webkit, inspector): V8 9.2
//! `outproc.base.ExpectedOutProc`.

use flotilla_messages::{FailureReason, LineComparisonRules};

use crate::comparison::{OUTPUT_LABEL, compare_lines};
use crate::text::{is_from_valgrind_or_android, same_text, split_lines, strip};

/// Compares the lines of stdout with the expected ones.
///
/// If `==` lines (printed between the runs of --stress-opt) split the output into blocks, V8
/// compares only the block between the first two, or with [`LineComparisonRules::every_block`] every
/// enclosed block. If there is exactly one such line, it compares nothing.
pub(super) fn failure(
    stdout: &[u8],
    expected: &[u8],
    rules: LineComparisonRules,
) -> Option<FailureReason> {
    let expected = Vec::from_iter(expected_lines(expected, rules));
    let actual = actual_lines(stdout, &expected, rules)?;
    compare_lines(
        OUTPUT_LABEL,
        expected.into_iter(),
        actual.into_iter(),
        same_text,
    )
}

/// Returns the compared lines of the first block that differs from `expected`, falling back to the
/// first block. Returns `None` if nothing is compared.
pub(super) fn actual_lines<'a>(
    stdout: &'a [u8],
    expected: &[&[u8]],
    rules: LineComparisonRules,
) -> Option<Vec<&'a [u8]>> {
    let lines: Vec<&[u8]> = split_lines(stdout).collect();
    let mut blocks: Vec<Vec<&[u8]>> = lines
        .split(|line| is_separator(line))
        .map(|block| {
            block
                .iter()
                .map(|line| strip(line))
                .filter(|line| !is_ignored(line, rules))
                .collect()
        })
        .collect();
    if blocks.len() > 1 {
        // Text before the first `==` line and after the last is not part of any block.
        blocks.remove(0);
        blocks.pop();
    }
    if !rules.every_block {
        blocks.truncate(1);
    }
    let is_expected = |block: &[&[u8]]| {
        block.len() == expected.len()
            && block
                .iter()
                .zip(expected)
                .all(|(line, wanted)| same_text(line, wanted))
    };
    let index = blocks.iter().position(|block| !is_expected(block));
    blocks.into_iter().nth(index.unwrap_or(0))
}

/// Returns the lines that the output must contain.
pub(super) fn expected_lines(
    expected: &[u8],
    rules: LineComparisonRules,
) -> impl Iterator<Item = &[u8]> {
    let lines = expected.split(|byte| *byte == b'\n').map(strip);
    lines.filter(move |line| !(line.is_empty() || rules.comments && line.starts_with(b"#")))
}

fn is_separator(line: &[u8]) -> bool {
    line.starts_with(b"==")
}

/// Whether a line of output is excluded from the comparison: empty lines, and those that valgrind,
/// Android and d8 add.
fn is_ignored(line: &[u8], rules: LineComparisonRules) -> bool {
    line.is_empty()
        || is_from_valgrind_or_android(line)
        || rules.skip_triple_hash_lines && line.starts_with(b"###")
        || rules.skip_linker_warnings && line.starts_with(b"WARNING: linker:")
        || rules.skip_unknown_flags && line.starts_with(b"Warning: unknown flag")
        || rules.skip_banners && line.starts_with(b"V8 is running with")
        || line == b"Warning: unknown flag --enable-slow-asserts."
        || line == b"Try --help for options"
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: LineComparisonRules = LineComparisonRules {
        comments: true,
        skip_linker_warnings: true,
        skip_triple_hash_lines: true,
        skip_unknown_flags: false,
        skip_banners: false,
        every_block: false,
        exit_code_counts: true,
        blank_passes: false,
    };

    fn difference(stdout: &str, expected: &str) -> Option<String> {
        failure(stdout.as_bytes(), expected.as_bytes(), RULES).map(|why| why.message)
    }

    fn differs(stdout: &str, expected: &str) -> bool {
        difference(stdout, expected).is_some()
    }

    #[test]
    fn lines_are_stripped_and_noise_is_left_out() {
        assert!(!differs(
            "  a \n\n** x\nb\nTry --help for options\n",
            "# c\n\na\nb"
        ));
        assert!(differs("a\n", "a\nb\n"));
        assert!(differs("a\nb\n", "a\n"));
    }

    #[test]
    fn only_the_first_block_counts() {
        assert!(
            !differs("anything\n== 1\n", "a\n"),
            "one separator: nothing is compared"
        );
        assert!(!differs("x\n== 1\na\n== 2\nwrong\n== 3\n", "a\n"));
        assert!(differs("a\n== 1\nwrong\n== 2\na\n", "a\n"));
    }

    #[test]
    fn newer_trees_compare_every_block_and_ignore_all_unknown_flags() {
        let rules = LineComparisonRules {
            skip_unknown_flags: true,
            skip_banners: true,
            every_block: true,
            ..RULES
        };
        let passes = |stdout: &str| failure(stdout.as_bytes(), b"a\n", rules).is_none();
        let second_is_wrong = "x\n== 1\na\n== 2\nwrong\n== 3\n";
        assert!(!passes(second_is_wrong));
        assert_eq!(
            actual_lines(second_is_wrong.as_bytes(), &[b"a"], rules).unwrap(),
            [b"wrong"]
        );
        assert!(passes("x\n== 1\na\n== 2\na\n== 3\nin no block\n"));
        let warned = "Warning: unknown flag --new.\na\n";
        assert!(passes(warned) && differs(warned, "a\n"));
        let with_banner = "V8 is running with an unsupported configuration.\na\n";
        assert!(passes(with_banner) && differs(with_banner, "a\n"));
    }

    #[test]
    fn the_difference_is_named() {
        let why = difference("a\nx\n", "a\nb\n").unwrap();
        assert_eq!(why, r#"line 2 of the output is "x", expected "b""#);
    }
}
