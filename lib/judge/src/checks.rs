//! The judge for custom suites and GoogleTest. Checks the exit code, expected output, patterns and
//! expected error, and detects skipped tests.

use std::sync::Arc;

use flotilla_messages::text_file::decode_text;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{
    CapturedStream, ExitRule, FailureReason, OutputChecks, OutputPatterns, OutputStream,
    ProcessExit, ProcessOutput,
};
use regex::{Captures, Regex};

use crate::crash::{is_abnormal_exit, is_abort};
use crate::golden::ExpectedStream;
use crate::google_test::{ReportedOutcome, reported_outcome};
use crate::reason::informative_line;
use crate::regexes::{AnchorMode, RegexCache};
use crate::text::quoted;

/// The patterns for this stream.
fn patterns(checks: &OutputChecks, stream: OutputStream) -> &OutputPatterns {
    match stream {
        OutputStream::Stdout => &checks.stdout,
        OutputStream::Stderr => &checks.stderr,
    }
}

/// The patterns on this stream that indicate that the test skipped itself.
fn skip_patterns(checks: &OutputChecks, stream: OutputStream) -> &[String] {
    match stream {
        OutputStream::Stdout => &checks.skip.stdout,
        OutputStream::Stderr => &checks.skip.stderr,
    }
}

/// Whether the result of the checks depends on this stream.
pub(super) fn reads(checks: &OutputChecks, stream: OutputStream) -> bool {
    let has_protocol = checks.google_test.is_some() || checks.tap.is_some();
    (has_protocol && stream == OutputStream::Stdout)
        || ExpectedStream::new(checks, b"", stream).is_some()
        || checks.error.is_some()
        || *patterns(checks, stream) != OutputPatterns::default()
        || !skip_patterns(checks, stream).is_empty()
}

/// Validates a pattern. Returns the error message if it is invalid.
pub fn pattern_problem(pattern: &str) -> Option<String> {
    let error = compile(pattern, &RegexCache::default()).err()?;
    Some(error.to_string())
}

/// Whether a valid pattern matches every input because it can match the empty string: ``, `^`,
/// `.*`, `(SKIP)?`.
pub fn matches_anything(pattern: &str) -> bool {
    // Only an empty match is possible at the end of the input. Try it after each kind of character.
    let at_end = |regex: &Regex| {
        ["", "a", " ", "\n"]
            .iter()
            .all(|text| regex.find_at(text, text.len()).is_some())
    };
    pattern == "^" || compile(pattern, &RegexCache::default()).is_ok_and(|regex| at_end(&regex))
}

/// An invalid pattern in a suite's configuration.
#[derive(Debug, thiserror::Error)]
#[error("{}", describe(.0))]
struct PatternError(#[from] regex::Error);

/// Describes why a pattern is invalid.
fn describe(error: &regex::Error) -> String {
    if let regex::Error::CompiledTooBig(_) = error {
        return "the regular expression is too large".into();
    }
    // The last line is the message. The earlier lines only show the position.
    let text = error.to_string();
    let last = text.lines().last().unwrap_or_default();
    last.trim_prefix("error: ").to_owned()
}

/// Compiles a pattern in multi-line mode, so that `^` and `$` match at every line.
fn compile(pattern: &str, regexes: &RegexCache) -> Result<Arc<Regex>, PatternError> {
    Ok(regexes.get(pattern, AnchorMode::Lines)?)
}

/// Returns the reason for the first failed check, or `None` if all pass. `expected` is the content
/// of the expected file.
pub(super) fn failure(
    output: &ProcessOutput,
    stdout: &str,
    stderr: &str,
    expected: &[u8],
    checks: &OutputChecks,
    regexes: &RegexCache,
) -> Option<FailureReason> {
    // With TAP, the expected exit code depends on the subtests, so the TAP reader checks it.
    if checks.tap.is_none()
        && let Some(why) = exit_failure(output.exit, checks.exit)
    {
        return Some(why);
    }
    if output.exit.success()
        && let Some(name) = &checks.google_test
    {
        let problem = match reported_outcome(name, output, stdout, regexes) {
            ReportedOutcome::Passed => None,
            ReportedOutcome::Failed => Some("reported a failure"),
            ReportedOutcome::Skipped | ReportedOutcome::Unknown => {
                Some("did not report that the test passed")
            }
        };
        if let Some(problem) = problem {
            return Some(format!("exited with code 0, but GoogleTest {problem}").into());
        }
    }
    if checks.leaks_fail
        && let Some(processes) = output.leftovers()
    {
        return Some(format!("left behind: {processes}").into());
    }
    text_failure(output, stdout, stderr, expected, checks, regexes)
}

/// Output that no test asks for.
const UNRELATED_TEXT: &str = "\u{1}\n";

/// Whether a program can satisfy these checks by failing without any particular output, as it might for a missing file.
/// `expected` returns the content of the expected file.
pub fn passes_on_any_error(
    checks: &OutputChecks,
    expected: impl Fn() -> Vec<u8>,
    regexes: &RegexCache,
) -> bool {
    // FileCheck rejects empty output, even if the test only says what must not be printed.
    let mut unrelated = ProcessOutput::default();
    unrelated.stdout.bytes = UNRELATED_TEXT.into();
    let outputs = [(ProcessOutput::default(), ""), (unrelated, UNRELATED_TEXT)];
    let mut all = std::iter::once(checks).chain(&checks.alternatives);
    all.any(|checks| {
        let accepts = |(output, text): &(ProcessOutput, &str)| {
            text_failure(output, text, "", &decode_text(&expected()), checks, regexes).is_none()
        };
        checks.exit != ExitRule::Code(0) && checks.tap.is_none() && outputs.iter().any(accepts)
    })
}

/// Like [`failure`], for the checks of what the test has printed.
fn text_failure(
    output: &ProcessOutput,
    stdout: &str,
    stderr: &str,
    expected: &[u8],
    checks: &OutputChecks,
    regexes: &RegexCache,
) -> Option<FailureReason> {
    if let Some(error) = &checks.error
        && !contains_word(stdout, error)
        && !contains_word(stderr, error)
    {
        return Some(format!("the output does not mention {error}").into());
    }
    if let Some(why) = golden_failure(checks, expected, output) {
        return Some(why);
    }
    pattern_failure(OutputStream::Stdout, stdout, checks, regexes)
        .or_else(|| pattern_failure(OutputStream::Stderr, stderr, checks, regexes))
}

/// Describes the difference in the first stream that does not match its expected output.
fn golden_failure(
    checks: &OutputChecks,
    expected: &[u8],
    output: &ProcessOutput,
) -> Option<FailureReason> {
    for (stream, printed) in [
        (OutputStream::Stdout, &output.stdout),
        (OutputStream::Stderr, &output.stderr),
    ] {
        if let Some(golden) = ExpectedStream::new(checks, expected, stream)
            && let Some(why) = golden.failure(checks, &printed.bytes)
        {
            return Some(why);
        }
    }
    None
}

/// Whether `text` has this whole word: `SyntaxError`, but not `MySyntaxErrors`.
fn contains_word(text: &str, word: &str) -> bool {
    let is_boundary = |char: char| !(char.is_alphanumeric() || matches!(char, '_' | '$'));
    text.split(is_boundary).any(|other| other == word)
}

pub(super) fn exit_failure(exit: ProcessExit, rule: ExitRule) -> Option<FailureReason> {
    let instead_of = |expected: &str| Some(exit.reason_with(&format!(", expected {expected}")));
    match rule {
        ExitRule::Any => None,
        ExitRule::Failure if !exit.success() => None,
        ExitRule::Failure => instead_of("a failure"),
        ExitRule::Abort if is_abort(exit) => None,
        ExitRule::Abort => instead_of("an abort"),
        ExitRule::Crash if is_abnormal_exit(exit) => None,
        ExitRule::Crash => instead_of("a crash"),
        ExitRule::Code(code) if exit == ProcessExit::Code(code) => None,
        ExitRule::Code(0) => Some(exit.reason()),
        ExitRule::Code(code) => instead_of(&format!("exit code {code}")),
    }
}

fn pattern_failure(
    stream: OutputStream,
    printed: &str,
    checks: &OutputChecks,
    regexes: &RegexCache,
) -> Option<FailureReason> {
    let what = stream.name();
    let patterns = patterns(checks, stream);
    let unusable =
        |pattern: &String, why| Some(format!("cannot use the pattern \"{pattern}\": {why}").into());
    for pattern in &patterns.required {
        match compile(pattern, regexes) {
            Ok(regex) if regex.is_match(printed) => {}
            Ok(_) => {
                let line = informative_line(&[printed.as_bytes().into()]);
                let line = line.map(|line| format!(": {line}")).unwrap_or_default();
                return Some(format!("{what} does not match \"{pattern}\"{line}").into());
            }
            Err(why) => return unusable(pattern, why),
        }
    }
    for pattern in &patterns.forbidden {
        match compile(pattern, regexes).map(|regex| regex.find(printed)) {
            Ok(Some(found)) => {
                let found = quoted(found.as_str());
                return Some(
                    format!("{what} contains {found}, which \"{pattern}\" forbids").into(),
                );
            }
            Ok(None) => {}
            Err(why) => return unusable(pattern, why),
        }
    }
    None
}

/// Returns the reason if the test skipped itself, for example because this machine lacks something
/// that it needs.
pub(super) fn skip_reason(
    output: &ProcessOutput,
    stdout: &str,
    stderr: &str,
    checks: &OutputChecks,
    regexes: &RegexCache,
) -> Option<String> {
    if let Some(code) = checks.skip.exit_code
        && output.exit == ProcessExit::Code(code)
    {
        let line = last_line(&output.stderr).or_else(|| last_line(&output.stdout));
        let line = line.map(|line| format!(": {line}")).unwrap_or_default();
        return Some(format!("exit code {code}{line}"));
    }
    let reported = checks
        .google_test
        .as_ref()
        .map(|name| reported_outcome(name, output, stdout, regexes));
    if exit_failure(output.exit, checks.exit).is_some() || reported == Some(ReportedOutcome::Failed)
    {
        return None;
    }
    for (stream, printed) in [
        (OutputStream::Stdout, stdout),
        (OutputStream::Stderr, stderr),
    ] {
        for pattern in skip_patterns(checks, stream) {
            // Invalid patterns were already rejected when the suite's configuration was loaded.
            let Ok(regex) = compile(pattern, regexes) else {
                continue;
            };
            if let Some(found) = regex.captures(printed) {
                return Some(
                    skip_message(&found, printed)
                        .unwrap_or_else(|| format!("its output matches \"{pattern}\"")),
                );
            }
        }
    }
    (reported == Some(ReportedOutcome::Skipped)).then(|| "GoogleTest skipped it".into())
}

/// Extracts the skip reason from a match in `printed`: its first group, or else the whole line.
fn skip_message(found: &Captures<'_>, printed: &str) -> Option<String> {
    let whole = found.get_match();
    let line_start = printed[..whole.start()]
        .rfind('\n')
        .map_or(0, |end| end + 1);
    let line_end = printed[whole.end()..]
        .find('\n')
        .map_or(printed.len(), |end| whole.end() + end);
    let group = found
        .get(1)
        .map(|group| group.as_str().trim())
        .filter(|group| !group.is_empty());
    let text = group.unwrap_or(printed[line_start..line_end].trim());
    (!text.is_empty()).then(|| untrusted_text(text, SHORT))
}

/// The last line that is not blank.
fn last_line(stream: &CapturedStream) -> Option<String> {
    let text = stream.text();
    let line = text.lines().map(str::trim).rfind(|line| !line.is_empty())?;
    Some(untrusted_text(line, SHORT))
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{
        CapturedStream, ComparisonMethod, CrashRule, ExitRule, Judge, LeakedProcess, Outcome,
        OutputChecks, OutputComparison, OutputPatterns, ProcessExit, SelfSkipRule,
    };
    use proptest::prelude::*;

    use super::*;
    use crate::judge;

    fn failure(output: &ProcessOutput, expected: &[u8], checks: &OutputChecks) -> Option<String> {
        judge(&Judge::Checks(checks.clone()), output, Some(expected)).explanation()
    }

    fn why(stdout: &str, code: i32, checks: &OutputChecks) -> Option<String> {
        failure(
            &ProcessOutput::for_tests(stdout, ProcessExit::Code(code)),
            b"",
            checks,
        )
    }

    #[test]
    fn exit_codes_are_as_asked_for() {
        let with = |exit| OutputChecks {
            exit,
            ..OutputChecks::default()
        };
        assert_eq!(why("", 0, &with(ExitRule::Code(0))), None);
        assert_eq!(
            why("", 1, &with(ExitRule::Code(0))).unwrap(),
            "exited with code 1"
        );
        assert_eq!(why("", 3, &with(ExitRule::Code(3))), None);
        assert!(why("", 0, &with(ExitRule::Code(3))).is_some());
        assert!(why("", 0, &with(ExitRule::Failure)).is_some());
        assert_eq!(why("", 7, &with(ExitRule::Failure)), None);
        assert_eq!(why("", 7, &with(ExitRule::Any)), None);
    }

    #[test]
    fn texts_are_compared_exactly_or_by_line() {
        let compared = |by_line, stdout: &str, expected: &str| {
            let compare = Some(OutputComparison {
                stream: OutputStream::Stdout,
                by: if by_line {
                    ComparisonMethod::Lines
                } else {
                    ComparisonMethod::Bytes
                },
            });
            failure(
                &ProcessOutput::for_tests(stdout, ProcessExit::Code(0)),
                expected.as_bytes(),
                &OutputChecks {
                    compare,
                    ..OutputChecks::default()
                },
            )
        };
        assert_eq!(compared(false, "a\nb\n", "a\nb\n"), None);
        assert_eq!(
            compared(false, "a\nb", "a\nb\n").unwrap(),
            "stdout lacks the final newline"
        );
        assert_eq!(
            compared(false, "\n", "a\n").unwrap(),
            "line 1 of stdout is \"\", expected \"a\""
        );
        assert_eq!(
            compared(true, "\nb\n", "\na\n").unwrap(),
            "line 2 of stdout is \"b\", expected \"a\""
        );
        for by_line in [false, true] {
            let why = compared(by_line, "", "a\n").unwrap();
            assert_eq!(why, "no output on stdout; expected line 1: \"a\"");
        }
        assert_eq!(
            compared(true, "a\n", "a\nb\n").unwrap(),
            "stdout ends after line 1; expected line 2: \"b\""
        );
        assert_eq!(compared(true, "a \r\nb\n\n", "a\nb"), None);
        assert_eq!(
            compared(true, "a\nx\n", "a\nb\n").unwrap(),
            "line 2 of stdout is \"x\", expected \"b\""
        );
        assert!(
            compared(true, "a\n\nb\n", "a\nb\n").is_some(),
            "empty lines between others count"
        );
    }

    /// Bytes that are not UTF-8 were all equal to one another and to U+FFFD.
    #[test]
    fn texts_are_compared_as_bytes() {
        for by_line in [true, false] {
            let compare = Some(OutputComparison {
                stream: OutputStream::Stdout,
                by: if by_line {
                    ComparisonMethod::Lines
                } else {
                    ComparisonMethod::Bytes
                },
            });
            let why = |expected: &[u8]| {
                let mut output = ProcessOutput::for_tests("", ProcessExit::Code(0));
                output.stdout = CapturedStream::whole(b"a\xffb\n");
                failure(
                    &output,
                    expected,
                    &OutputChecks {
                        compare,
                        ..OutputChecks::default()
                    },
                )
            };
            assert_eq!(why(b"a\xffb\n"), None);
            assert_eq!(
                why(b"a\xfeb\n").unwrap(),
                r#"line 1 of stdout is "a\xffb", expected "a\xfeb""#
            );
            assert!(why("a\u{fffd}b\n".as_bytes()).is_some());
        }
    }

    #[test]
    fn patterns_must_and_must_not_match() {
        let patterns = OutputPatterns {
            required: vec!["^ok \\d+$".into()],
            forbidden: vec!["not ok".into()],
        };
        let checks = OutputChecks {
            stdout: patterns,
            ..OutputChecks::default()
        };
        assert_eq!(
            why("1..1\nok 1\n", 0, &checks),
            None,
            "lines have ends of their own"
        );
        assert_eq!(
            why("ok\n", 0, &checks).unwrap(),
            "stdout does not match \"^ok \\d+$\": ok"
        );
        assert_eq!(
            why("ok 1\nnot ok 2\n", 0, &checks).unwrap(),
            "stdout contains \"not ok\", which \"not ok\" forbids"
        );
        assert_eq!(pattern_problem("a|b"), None);
        assert_eq!(pattern_problem("(a").unwrap(), "unclosed group");
        assert!(pattern_problem("((a{500}){500}){500}").is_some());
        for any in ["", "^", "$", ".*", "(SKIP)?", "a|"] {
            assert!(matches_anything(any), "{any}");
        }
        for some in ["a", ".", "^$", "^[^a]*$", r"\b", r"\A\z", "^a*$", "("] {
            assert!(!matches_anything(some), "{some}");
        }
    }

    #[test]
    fn processes_left_behind_fail_a_test_only_if_that_is_asked_for() {
        let mut output = ProcessOutput::for_tests("", ProcessExit::Code(0));
        output.left_behind = vec![LeakedProcess {
            name: "sleep".into(),
            pid: 7,
        }];
        assert_eq!(failure(&output, b"", &OutputChecks::default()), None);
        let why = failure(
            &output,
            b"",
            &OutputChecks {
                leaks_fail: true,
                ..OutputChecks::default()
            },
        );
        assert_eq!(why.unwrap(), "left behind: sleep (pid 7)");
    }

    #[test]
    fn the_error_is_named_on_either_stream() {
        let checks = OutputChecks {
            exit: ExitRule::Failure,
            error: Some("SyntaxError".into()),
            ..OutputChecks::default()
        };
        assert_eq!(why("a.js:1: SyntaxError: x", 1, &checks), None);
        assert!(why("a.js:1: MySyntaxErrors: x", 1, &checks).is_some());
        assert!(
            why("SyntaxError", 0, &checks).is_some(),
            "it must not end well"
        );
        let mut output = ProcessOutput::for_tests("", ProcessExit::Code(1));
        output.stderr = CapturedStream::whole("SyntaxError: x");
        assert_eq!(failure(&output, b"", &checks), None);
    }

    proptest! {
        #[test]
        fn any_output_equals_itself(bytes in any::<Vec<u8>>(), by_line: bool) {
            let mut output = ProcessOutput::for_tests("", ProcessExit::Code(0));
            output.stdout = CapturedStream::whole(bytes.clone());
            let compare = Some(OutputComparison { stream: OutputStream::Stdout, by: if by_line { ComparisonMethod::Lines } else { ComparisonMethod::Bytes } });
            prop_assert_eq!(failure(&output, &bytes, &OutputChecks { compare, ..OutputChecks::default() }), None);
        }

        #[test]
        fn outputs_that_differ_fail(one in any::<Vec<u8>>(), other in any::<Vec<u8>>()) {
            let mut output = ProcessOutput::for_tests("", ProcessExit::Code(0));
            output.stdout = CapturedStream::whole(one.clone());
            let compare = Some(OutputComparison { stream: OutputStream::Stdout, by: ComparisonMethod::Bytes });
            let failed = failure(&output, &other, &OutputChecks { compare, ..OutputChecks::default() }).is_some();
            prop_assert_eq!(failed, one != other);
        }
    }

    fn judged(
        skip: &SelfSkipRule,
        stdout: &str,
        stderr: &str,
        code: i32,
    ) -> (Outcome, Option<String>) {
        let checks = OutputChecks {
            inline: Default::default(),
            replacements: Vec::new(),
            crashes: CrashRule::Strict,
            exit: ExitRule::Code(0),
            compare: None,
            stdout: OutputPatterns {
                required: vec!["done".into()],
                forbidden: Vec::new(),
            },
            stderr: OutputPatterns::default(),
            error: None,
            skip: skip.clone(),
            leaks_fail: false,
            google_test: None,
            tap: None,
            alternatives: Vec::new(),
        };
        let mut output = ProcessOutput::for_tests(stdout, ProcessExit::Code(code));
        output.stderr = CapturedStream::whole(stderr);
        let judged = judge(&Judge::Checks(checks), &output, None);
        (judged.outcome, judged.explanation())
    }

    fn skipped(reason: &str) -> (Outcome, Option<String>) {
        (Outcome::Skip, Some(reason.into()))
    }

    #[test]
    fn an_exit_code_skips_with_the_last_line_as_its_reason() {
        let by_code = SelfSkipRule {
            exit_code: Some(77),
            ..SelfSkipRule::default()
        };
        assert_eq!(
            judged(&by_code, "a\n", "b\nneeds root\n\n", 77),
            skipped("exit code 77: needs root")
        );
        assert_eq!(
            judged(&by_code, "no \x1b[31mdisk\n", " \n", 77),
            skipped("exit code 77: no \\x1b[31mdisk")
        );
        assert_eq!(judged(&by_code, "", "", 77), skipped("exit code 77"));
        assert_eq!(judged(&by_code, "done", "", 1).0, Outcome::Fail);
        assert_eq!(
            judged(&SelfSkipRule::default(), "done", "", 77).0,
            Outcome::Fail,
            "77 means nothing by itself"
        );
    }

    #[test]
    fn a_pattern_skips_only_a_test_that_ended_well() {
        let rule = |stdout: &[&str], stderr: &[&str]| {
            let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
            SelfSkipRule {
                exit_code: None,
                stdout: texts(stdout),
                stderr: texts(stderr),
            }
        };
        let by_line = rule(&["^SKIP"], &["^skip: (.*)"]);
        assert_eq!(
            judged(&by_line, "x\nSKIP no net \ny\n", "", 0),
            skipped("SKIP no net")
        );
        assert_eq!(judged(&by_line, "", "skip: no net\n", 0), skipped("no net"));
        assert_eq!(judged(&by_line, "SKIP no net\n", "", 1).0, Outcome::Fail);
        assert_eq!(
            judged(&by_line, "done, nothing to SKIP\n", "", 0).0,
            Outcome::Pass
        );
    }
}
