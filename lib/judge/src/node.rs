//! The judge for Node's tests (Node 18 to 26 `tools/test.py`: `TestOutput`; `testcfg.py` in the
//! message and pseudo-tty suites).

use std::sync::LazyLock;

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{FailureReason, NodeJudge, NodeOutputTemplate, ProcessExit, ProcessOutput};
use regex::Regex;

use crate::comparison::compare_with_template;
use crate::outcome::exit_failure;
use crate::template::{TemplateError, interpolate, wildcard_regex};
use crate::text::{constant_regex, quoted, rstrip, split_lines, strip};

/// Matches the line that `common.skip` prints, but not `node:test` lines such as `# skipped 0`.
static SKIP: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?m)^1\.\.0 # (?i:skip)\S*[ \t]*(.*)"));

/// Matches the line that V8 prints when it stops optimizing a function
/// (`DeoptsCheckProgressIndicator`).
static DEOPT: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?m)^\[(?:aborted|disabled) optimiz.*(?:because|reason):.*"));

/// Matches what changes between Node releases: positions in its built-in modules, and its version.
static VOLATILE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(\bnode:[\w/]+:)\d+(?::\d+)?|^(Node\.js )v\d\S*$"));

/// The reason that a test gives for skipping itself, if it did.
pub(super) fn skip_reason(judge: &NodeJudge, exit: ProcessExit, stdout: &str) -> Option<String> {
    if !exit.success() || judge.negative || judge.template.is_some() {
        return None;
    }
    let found = SKIP.captures(stdout)?;
    let reason = found
        .get(1)
        .map(|reason| reason.as_str().trim())
        .filter(|reason| !reason.is_empty());
    Some(untrusted_text(reason.unwrap_or("no reason given"), SHORT))
}

/// Returns the failure reason, if any.
pub(super) fn failure(
    judge: &NodeJudge,
    output: &ProcessOutput,
    stdout: &str,
    expected: &[u8],
) -> Option<FailureReason> {
    let Some(template) = &judge.template else {
        return match exit_failure(output.exit) {
            Some(why) => Some(why),
            None => deopt(judge, stdout),
        };
    };
    let text = joined_streams(template, output);
    let lines = compared_lines(template, &text);
    compare_with_template(expected_lines(expected), lines, |line| {
        line_pattern(template, line)
    })
}

fn deopt(judge: &NodeJudge, stdout: &str) -> Option<FailureReason> {
    if !judge.forbids_deopts {
        return None;
    }
    let line = DEOPT.find(stdout);
    line.map(|line| format!("printed {}", quoted(line.as_str())).into())
}

/// Returns the text to compare with the template, or `None` if the output was truncated.
pub fn compared_text(template: &NodeOutputTemplate, output: &ProcessOutput) -> Option<Vec<u8>> {
    if output.stdout.cut_bytes() > 0 || output.stderr.cut_bytes() > 0 {
        return None;
    }
    Some(joined_streams(template, output))
}

fn joined_streams(template: &NodeOutputTemplate, output: &ProcessOutput) -> Vec<u8> {
    let mut text = [&output.stdout.bytes[..], &output.stderr.bytes].concat();
    if template.terminal {
        // Strip control characters, as Node's tools/pseudo-tty.py does.
        text.retain(|byte| *byte >= b' ' || b"\t\n\r\x0c".contains(byte));
    }
    text
}

/// Returns the lines to compare, excluding blank lines and Valgrind's output.
pub(super) fn compared_lines<'t>(
    template: &NodeOutputTemplate,
    text: &'t [u8],
) -> impl Iterator<Item = &'t [u8]> + use<'t> {
    let terminal = template.terminal;
    let is_compared = |line: &&[u8]| {
        !(strip(line).is_empty() || line.starts_with(b"==") || line.starts_with(b"**"))
    };
    split_lines(text)
        .filter(is_compared)
        .map(move |line| if terminal { rstrip(line) } else { line })
}

/// Converts a line of output to a template line. As in Node's own files, wildcards replace `root`
/// (the path of the checkout) and anything that changes between releases.
pub fn template_line(line: &str, root: &str) -> String {
    let line = line.replace(root, "*").replace('%', "%%");
    VOLATILE.replace_all(&line, "$1$2*").into_owned()
}

/// A line of the template as an anchored regular expression.
///
/// # Errors
/// Fails if the line contains an unescaped `%`.
pub fn line_pattern(template: &NodeOutputTemplate, line: &str) -> Result<Regex, TemplateError> {
    wildcard_regex(&interpolate(line, &template.basename)?, &[])
}

/// The lines of a template that an output must match.
pub(super) fn expected_lines(template: &[u8]) -> impl Iterator<Item = &[u8]> {
    split_lines(template)
        .map(rstrip)
        .filter(|line| !line.is_empty())
}

#[cfg(test)]
mod tests {
    use flotilla_messages::Outcome::{self, Crash, Fail, Pass, Skip, Timeout};
    use flotilla_messages::{CapturedStream, Judge};

    use super::*;
    use crate::judge;

    fn outcome(rules: &NodeJudge, stdout: &str, exit: ProcessExit) -> Outcome {
        judge(
            &Judge::Node(rules.clone()),
            &ProcessOutput::for_tests(stdout, exit),
            None,
        )
        .outcome
    }

    fn compared(
        terminal: bool,
        [stdout, stderr]: [&str; 2],
        exit: ProcessExit,
        expected: &str,
    ) -> Outcome {
        let template = Some(NodeOutputTemplate {
            basename: "a.js".into(),
            terminal,
        });
        let output = ProcessOutput {
            stderr: CapturedStream::whole(stderr),
            ..ProcessOutput::for_tests(stdout, exit)
        };
        judge(
            &Judge::Node(NodeJudge {
                template,
                ..NodeJudge::default()
            }),
            &output,
            Some(expected.as_bytes()),
        )
        .outcome
    }

    #[test]
    fn every_signal_is_a_crash_and_negative_tests_invert_only_failures() {
        let negative = NodeJudge {
            negative: true,
            ..NodeJudge::default()
        };
        let exits = [
            ProcessExit::Code(0),
            ProcessExit::Code(3),
            ProcessExit::Signal(6),
            ProcessExit::Signal(11),
        ];
        assert_eq!(
            exits.map(|exit| outcome(&NodeJudge::default(), "", exit)),
            [Pass, Fail, Crash, Crash]
        );
        assert_eq!(
            exits.map(|exit| outcome(&negative, "", exit)),
            [Fail, Pass, Crash, Crash]
        );
        let late = ProcessOutput {
            timed_out: true,
            ..ProcessOutput::for_tests("", ProcessExit::Signal(15))
        };
        assert_eq!(judge(&Judge::Node(negative), &late, None).outcome, Timeout);
    }

    #[test]
    fn only_the_line_of_common_skip_is_a_skip() {
        let plain = NodeJudge::default();
        let judged = judge(
            &Judge::Node(plain.clone()),
            &ProcessOutput::for_tests("1..0 # Skipped: no crypto\n", ProcessExit::Code(0)),
            None,
        );
        assert_eq!(
            (judged.outcome, judged.explanation().as_deref()),
            (Skip, Some("no crypto"))
        );
        assert_eq!(
            outcome(
                &plain,
                "ok 1 - a # SKIP later\n1..1\n# skipped 1\n",
                ProcessExit::Code(0)
            ),
            Pass
        );
        assert_eq!(
            outcome(&plain, "1..0 # Skipped: a part\n", ProcessExit::Code(1)),
            Fail
        );
        let negative = NodeJudge {
            negative: true,
            ..plain
        };
        assert_eq!(
            outcome(&negative, "1..0 # Skipped: x\n", ProcessExit::Code(0)),
            Fail
        );
    }

    #[test]
    fn a_skip_is_found_at_the_end_of_a_cut_output() {
        let mut output = ProcessOutput::for_tests(
            &("x\n".repeat(99) + "1..0 # Skipped: far\n"),
            ProcessExit::Code(0),
        );
        output.stdout.cut_to(60);
        let judgement = judge(&Judge::Node(NodeJudge::default()), &output, None);
        assert_eq!(judgement.explanation().as_deref(), Some("far"));
    }

    #[test]
    fn templates_cover_both_streams_and_ignore_the_exit_code() {
        let message = |streams, expected| compared(false, streams, ProcessExit::Code(1), expected);
        assert_eq!(
            message(
                ["a\n\n== x\n", "/t/a.js:3 5%\r\n"],
                "a\n\n*%(basename)s:* 5%%  \n"
            ),
            Pass
        );
        assert_eq!(
            message(["a", "b\n"], "ab\n"),
            Pass,
            "the streams are joined as they are"
        );
        assert_eq!(message(["a\n", ""], "# comment\na\n"), Fail);
        assert_eq!(message(["1\n", ""], "{NUMBER}\n"), Fail);
        assert_eq!(message(["a \n", ""], "a\n"), Fail);
        assert_eq!(
            compared(false, ["a\n", ""], ProcessExit::Signal(6), "a\n"),
            Crash
        );
    }

    #[test]
    fn in_a_terminal_control_characters_trailing_blanks_and_signals_do_not_count() {
        assert_eq!(
            compared(
                true,
                ["\x1b[31ma\x04 \n", ""],
                ProcessExit::Signal(6),
                "[31ma\n"
            ),
            Pass
        );
        assert_eq!(
            compared(true, ["b\n", ""], ProcessExit::Code(0), "a\n"),
            Fail
        );
    }

    #[test]
    fn new_template_lines_outlast_the_release() {
        let lines = [
            "at f (node:internal/a_b:19:14)",
            "Node.js v24.1.0",
            "/t/a.js:3 5%",
            "node:fs",
        ];
        let templates = [
            "at f (node:internal/a_b:*)",
            "Node.js *",
            "*/a.js:3 5%%",
            "node:fs",
        ];
        assert_eq!(lines.map(|line| template_line(line, "/t")), templates);
    }

    #[test]
    fn deopts_fail_a_test_only_on_request() {
        let line = "[disabled optimization for f, reason: too big]\n";
        assert_eq!(
            outcome(&NodeJudge::default(), line, ProcessExit::Code(0)),
            Pass
        );
        let strict = NodeJudge {
            forbids_deopts: true,
            ..NodeJudge::default()
        };
        assert_eq!(outcome(&strict, line, ProcessExit::Code(0)), Fail);
        assert_eq!(
            outcome(&strict, "[completed optimizing f]\n", ProcessExit::Code(0)),
            Pass
        );
    }
}
