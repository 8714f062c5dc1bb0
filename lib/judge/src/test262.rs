//! The judge for test262 on any engine. Implements the rules in INTERPRETING.md, using the host's
//! patterns to recognize uncaught errors.

use std::sync::LazyLock;

use flotilla_messages::judge::{
    END_MARK, ERROR_TAG, HARNESS_LOADED, HarnessLoadMarker, PhasePatterns,
};
use flotilla_messages::{
    CapturedStream, ErrorPhase, ExpectedError, FailureReason, FailureReasonKind, Judge,
    ProcessExit, ProcessOutput, UncaughtErrorFormat,
};
use regex::{Captures, Regex};

use crate::outcome::exit_failure;
use crate::regexes::{AnchorMode, RegexCache};
use crate::text::{constant_regex, quoted, split_lines};

/// What an asynchronous test prints when it completes.
const COMPLETE: &str = "Test262:AsyncTestComplete";
/// The prefix of an asynchronous test's failure message.
const FAILURE: &str = "Test262:AsyncTestFailure:";

/// The only error that can come from the parser or from linking modules.
const SYNTAX_ERROR: &str = "SyntaxError";

/// Matches the line that the harness prints once it has loaded. The match is anchored because an
/// engine that fails to parse the harness may echo the statement that prints it.
static LOADED: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(&format!(r"(?m)^{HARNESS_LOADED}$")));

/// Matches the end-of-test marker. It may follow an unterminated line of the test's output.
static ENDED: LazyLock<Regex> = LazyLock::new(|| constant_regex(&format!(r"(?m){END_MARK}$")));

/// Matches the error from calling `$DONOTEVALUATE`, which is undefined in a test without the harness.
/// A quoted source line with that call, or with its `throw`, doesn't match.
static EVALUATED: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(r#"(?m)\$DONOTEVALUATE(?:[^(]|$)|should not be evaluated\.["']?(?:[^"';]|$)"#)
});

fn phase_from_patterns(
    patterns: &PhasePatterns,
    report: &str,
    regexes: &RegexCache,
) -> Result<Option<ErrorPhase>, HostPatternError> {
    let patterns = [
        (ErrorPhase::Runtime, &patterns.runtime),
        (ErrorPhase::Resolution, &patterns.resolution),
        (ErrorPhase::Parse, &patterns.parse),
    ];
    for (phase, pattern) in patterns {
        if let Some(pattern) = pattern
            && regexes.get(pattern, AnchorMode::Text)?.is_match(report)
        {
            return Ok(Some(phase));
        }
    }
    Ok(None)
}

/// An invalid error pattern in a host's configuration.
#[derive(Debug, thiserror::Error)]
pub enum HostPatternError {
    /// A pattern is malformed or too large.
    #[error("the host's pattern for errors: {0}")]
    Invalid(#[from] regex::Error),
    /// The pattern does not capture the error's type.
    #[error("the pattern for errors has no group 'type': (?P<type>...)")]
    NoTypeGroup,
}

/// A host's error patterns, with the cache used to compile them.
#[derive(Clone, Copy)]
pub(super) struct HostErrorPatterns<'a> {
    pub(super) uncaught: &'a UncaughtErrorFormat,
    pub(super) regexes: &'a RegexCache,
}

/// How a test that must not throw proves that it finished. A raw test has only its exit code.
#[derive(Clone, Copy)]
pub(super) struct CompletionProof {
    pub(super) end_mark: bool,
    pub(super) async_message: bool,
}

impl CompletionProof {
    /// Whether the test has any proof, and has printed all of it. An asynchronous test may have failed.
    fn is_in(self, stdout: &str) -> bool {
        (self.end_mark || self.async_message)
            && (!self.end_mark || ENDED.is_match(stdout))
            && (!self.async_message || stdout.contains(COMPLETE) || stdout.contains(FAILURE))
    }
}

/// What a shell reports when it exits with an error.
enum ShellReport {
    Error(ReportedError),
    /// A promise was rejected and not handled.
    Rejection,
}

/// An uncaught error as reported in the output.
struct ReportedError {
    kind: String,
    phase: Option<ErrorPhase>,
    /// The line of the report, from the error's name on, shortened for display.
    line: String,
    /// Whether the error's name had the [`ERROR_TAG`] prefix.
    is_tagged: bool,
}

/// Validates a host's error patterns.
///
/// # Errors
/// Fails if a pattern is invalid, or if there is no `type` group.
pub fn check_error_patterns(uncaught: &UncaughtErrorFormat) -> Result<(), HostPatternError> {
    let regexes = RegexCache::default();
    if let Some(phases) = &uncaught.phases {
        phase_from_patterns(phases, "", &regexes)?;
    }
    let pattern = regexes.get(&uncaught.pattern, AnchorMode::Text)?;
    if !pattern.capture_names().any(|name| name == Some("type")) {
        return Err(HostPatternError::NoTypeGroup);
    }
    Ok(())
}

/// The phase of an error, if its report shows it.
fn phase_of_error(
    host: HostErrorPatterns<'_>,
    kind: &str,
    captures: &Captures<'_>,
    text: &str,
) -> Option<ErrorPhase> {
    if let Some(phase) = captures.name("phase") {
        return ErrorPhase::named(phase.as_str());
    }
    if kind != SYNTAX_ERROR {
        return None;
    }
    let report = &text[captures.get_match().start()..];
    phase_from_patterns(host.uncaught.phases.as_ref()?, report, host.regexes).unwrap_or_else(
        |error| {
            log::debug!("the phase of an error is unknown: {error}");
            None
        },
    )
}

/// Finds the shell's error report: the first match on stderr, or else the first on stdout.
fn find_report(
    host: HostErrorPatterns<'_>,
    pattern: &Regex,
    streams: [&str; 2],
) -> Option<ShellReport> {
    for stream in streams {
        if let Some(report) = parse_report(host, pattern, stream) {
            return Some(report);
        }
    }
    None
}

fn parse_report(host: HostErrorPatterns<'_>, pattern: &Regex, text: &str) -> Option<ShellReport> {
    let captures = pattern.captures(text)?;
    let line_at = |start: usize| shortened(text[start..].lines().next().unwrap_or_default());
    if let Some(kind) = captures.name("type") {
        // A group such as `[^:\n]*` also captures the CR of a CR LF, so strip it.
        let name = kind.as_str().trim_end_matches('\r');
        let untagged = name.strip_prefix(ERROR_TAG);
        let name = untagged.unwrap_or(name);
        let phase = phase_of_error(host, name, &captures, text);
        let tag_length = if untagged.is_some() {
            ERROR_TAG.len()
        } else {
            0
        };
        let line = line_at(kind.start() + tag_length);
        // A loose pattern can mistake the harness's marker for an error named `Test262`.
        if line == HARNESS_LOADED {
            return None;
        }
        return Some(ShellReport::Error(ReportedError {
            kind: name.to_owned(),
            phase,
            line,
            is_tagged: untagged.is_some(),
        }));
    }
    if captures.name("rejection").is_some() {
        return Some(ShellReport::Rejection);
    }
    let is_matched_error_group =
        |name: &&str| name.ends_with("Error") && captures.name(name).is_some();
    let kind = pattern
        .capture_names()
        .flatten()
        .find(is_matched_error_group)?;
    let line = line_at(captures.name(kind)?.start());
    let phase = (kind == SYNTAX_ERROR).then_some(ErrorPhase::Parse);
    Some(ShellReport::Error(ReportedError {
        kind: kind.to_owned(),
        phase,
        line,
        is_tagged: false,
    }))
}

/// Returns the failure reason, if any.
pub(super) fn failure(
    exit: ProcessExit,
    stdout: &str,
    stderr: &str,
    proof: CompletionProof,
    negative: Option<&ExpectedError>,
    host: HostErrorPatterns<'_>,
    harness: HarnessLoadMarker,
) -> Option<FailureReason> {
    let judge_normal_exit = || match negative {
        Some(ExpectedError { phase, kind }) => Some(
            format!("expected a {kind} (phase {phase}), but it exited without an error").into(),
        ),
        None if proof.async_message => async_failure(stdout.as_bytes()),
        None if proof.end_mark => early_end(exit, stdout),
        None => None,
    };
    let Some(exit_description) = exit_failure(exit) else {
        return judge_normal_exit();
    };
    let pattern = match host.regexes.get(&host.uncaught.pattern, AnchorMode::Text) {
        Ok(pattern) => pattern,
        Err(error) => return Some(HostPatternError::from(error).to_string().into()),
    };
    // Some shells exit with a non-zero code after an unhandled rejection, which the language does
    // not consider an error. Judge the test as if it had exited normally. That needs a proof, because
    // the shell may report the rejection instead of an exception.
    let found = match find_report(host, &pattern, [stderr, stdout]) {
        Some(ShellReport::Rejection)
            if proof.is_in(stdout) && is_rejection_exit(exit, host.uncaught) =>
        {
            return judge_normal_exit();
        }
        Some(ShellReport::Error(found)) => Some(found),
        _ => None,
    };
    // A negative test must throw the error itself. If the harness did not report that it loaded,
    // the error may come from the harness, and a broken harness would pass every test that expects
    // a SyntaxError.
    let failure = match (negative, found) {
        (Some(_), Some(found))
            if harness != HarnessLoadMarker::Silent && !LOADED.is_match(stdout) =>
        {
            Some(describe_harness_error(&found, harness).into())
        }
        (Some(negative), Some(found)) => mismatch(&found, negative, host.uncaught, harness),
        (Some(ExpectedError { kind, .. }), None) => Some(
            format!("expected a {kind}, but the output reports no error ({exit_description})")
                .into(),
        ),
        (None, Some(found)) => Some(uncaught_error(found.line)),
        (None, None) => Some(exit_description),
    }?;
    if let Some(ExpectedError { phase, kind }) = negative
        && (EVALUATED.is_match(stderr) || EVALUATED.is_match(stdout))
    {
        return Some(
            format!("expected a {kind} (phase {phase}), but the program was accepted").into(),
        );
    }
    Some(failure)
}

/// Whether this is how the shell usually exits after an unhandled rejection.
fn is_rejection_exit(exit: ProcessExit, uncaught: &UncaughtErrorFormat) -> bool {
    match uncaught.rejection_exit_code {
        _ if crate::is_abort(exit) => uncaught.aborts,
        Some(code) => exit == ProcessExit::Code(code),
        None => !uncaught.aborts,
    }
}

/// Whether a failed test's output explains the failure: it shows an uncaught error or an
/// asynchronous failure message, or a negative test exited without an error. If not, the engine may
/// never have run the test.
pub fn shows_cause(judge: &Judge, output: &ProcessOutput, regexes: &RegexCache) -> bool {
    let Judge::Test262 {
        negative, uncaught, ..
    } = judge
    else {
        return false;
    };
    let stdout = output.stdout.text();
    if output.exit.success() {
        return negative.is_some() || stdout.contains(FAILURE);
    }
    let Ok(pattern) = regexes.get(&uncaught.pattern, AnchorMode::Text) else {
        return false;
    };
    pattern.is_match(&output.stderr.text()) || pattern.is_match(&stdout)
}

/// Returns a failure reason if the end-of-test marker is missing.
fn early_end(exit: ProcessExit, stdout: &str) -> Option<FailureReason> {
    if ENDED.is_match(stdout) {
        return None;
    }
    let message = format!(
        "the engine {} before the end of the test",
        exit.verb_phrase()
    );
    Some(FailureReason::new(FailureReasonKind::Exit, message))
}

fn uncaught_error(message: String) -> FailureReason {
    FailureReason::new(FailureReasonKind::Uncaught, message)
}

/// Describes an error thrown before the harness finished loading.
fn describe_harness_error(found: &ReportedError, harness: HarnessLoadMarker) -> String {
    let line = &found.line;
    let is_from_parser = found.kind == SYNTAX_ERROR && found.phase != Some(ErrorPhase::Runtime);
    if harness == HarnessLoadMarker::Joined && is_from_parser {
        format!("the test does not parse, in one file with its harness: {line}")
    } else {
        format!("the harness did not load: uncaught {line}")
    }
}

/// Describes how the uncaught error differs from the expected one, if it does.
fn mismatch(
    found: &ReportedError,
    negative: &ExpectedError,
    uncaught: &UncaughtErrorFormat,
    harness: HarnessLoadMarker,
) -> Option<FailureReason> {
    let ExpectedError { phase, kind } = negative;
    if found.kind != *kind {
        return Some(uncaught_error(format!(
            "{}, expected a {kind} (phase {phase})",
            found.line
        )));
    }
    // If the harness and test are one program, the harness's marker proves that both were parsed,
    // so the error cannot come from the parser.
    let may_be_from_parser = kind == SYNTAX_ERROR && harness != HarnessLoadMarker::Joined;
    match found.phase {
        None if *phase == ErrorPhase::Runtime && may_be_from_parser => Some(
            format!(
                "expected a {kind} (phase {phase}), but nothing shows that code was running: {}",
                found.line
            )
            .into(),
        ),
        Some(other) if other != *phase => {
            Some(format!("the {kind} was thrown in phase {other}, expected phase {phase}").into())
        }
        _ if uncaught.tagged && !found.is_tagged => Some(
            format!(
                "expected a {kind}, but the uncaught value only looks like one: {}",
                found.line
            )
            .into(),
        ),
        _ => None,
    }
}

/// Looks for an asynchronous test's messages. A failure takes precedence over completion.
pub(super) fn async_failure(stdout: &[u8]) -> Option<FailureReason> {
    if let Some(error) = split_lines(stdout).find_map(|line| line.strip_prefix(FAILURE.as_bytes()))
    {
        // The harness adds this prefix to an error that has no name, which includes a Test262Error
        // itself.
        let error = String::from_utf8_lossy(error).replacen(
            "Test262Error: Test262Error: ",
            "Test262Error: ",
            1,
        );
        return Some(shortened(&error).into());
    }
    let is_complete = split_lines(stdout).any(|line| line.trim_ascii_end() == COMPLETE.as_bytes());
    (!is_complete).then(|| format!("the output lacks {}", quoted(COMPLETE)).into())
}

/// Removes a marker and the line terminator after it, because it is not part of the test's output.
pub(super) fn remove_mark(stdout: &mut CapturedStream, mark: &str) {
    let tail_start = stdout.parts().0.len();
    let mut end = 0;
    for line in stdout.bytes.split_inclusive(|byte| *byte == b'\n') {
        let line_start = end;
        end += line.len();
        let Some(before) = line.trim_ascii_end().strip_suffix(mark.as_bytes()) else {
            continue;
        };
        let start = line_start + before.len();
        stdout.tail -= end.saturating_sub(start.max(tail_start));
        stdout.total = stdout.total.saturating_sub((end - start) as u64);
        stdout.bytes.drain(start..end);
        return;
    }
}

fn shortened(line: &str) -> String {
    const SHOWN_CHARS: usize = 300;
    flotilla_messages::untrusted::shortened_in_middle(line, SHOWN_CHARS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge;

    fn failure(
        output: &ProcessOutput,
        negative: Option<&ExpectedError>,
        asynchronous: bool,
        uncaught: &UncaughtErrorFormat,
    ) -> Option<String> {
        let negative = negative.cloned();
        let uncaught = uncaught.clone();
        let by = Judge::Test262 {
            negative,
            asynchronous,
            uncaught,
            harness: HarnessLoadMarker::Silent,
            marks_end: false,
        };
        judge(&by, output, None).explanation()
    }

    fn uncaught() -> UncaughtErrorFormat {
        with_pattern(r"(?m)^Uncaught (?:in (?P<phase>\w+): )?(?P<type>\w+)")
    }

    fn with_pattern(pattern: &str) -> UncaughtErrorFormat {
        UncaughtErrorFormat {
            pattern: pattern.into(),
            phases: None,
            aborts: false,
            rejection_exit_code: None,
            tagged: false,
        }
    }

    fn why(
        stderr: &str,
        stdout: &str,
        code: i32,
        negative: Option<(ErrorPhase, &str)>,
    ) -> Option<String> {
        let mut output = ProcessOutput::for_tests(stdout, ProcessExit::Code(code));
        output.stderr = CapturedStream::whole(stderr);
        let negative = negative.map(|(phase, kind)| ExpectedError {
            phase,
            kind: kind.into(),
        });
        failure(&output, negative.as_ref(), false, &uncaught())
    }

    #[test]
    fn a_tagged_test_passes_only_with_the_tag() {
        let uncaught = UncaughtErrorFormat {
            tagged: true,
            ..with_pattern(r"(?m)^(?P<type>\w+):")
        };
        let negative = ExpectedError {
            phase: ErrorPhase::Runtime,
            kind: "TypeError".into(),
        };
        let judged = |stderr: &str| {
            let output = ProcessOutput {
                exit: ProcessExit::Code(1),
                stderr: CapturedStream::whole(stderr),
                ..ProcessOutput::default()
            };
            failure(&output, Some(&negative), false, &uncaught)
        };
        assert_eq!(judged("Tagged_TypeError: x"), None);
        assert_eq!(
            judged("TypeError: x").unwrap(),
            "expected a TypeError, but the uncaught value only looks like one: TypeError: x"
        );
        assert_eq!(
            judged("Tagged_RangeError: x").unwrap(),
            "uncaught RangeError: x, expected a TypeError (phase runtime)"
        );
        assert_eq!(
            judged(HARNESS_LOADED).unwrap(),
            "expected a TypeError, but the output reports no error (exited with code 1)"
        );
    }

    #[test]
    fn a_syntax_error_at_run_time_needs_a_sign_of_its_phase() {
        let negative = Some((ErrorPhase::Runtime, "SyntaxError"));
        let with_phase = "Uncaught in runtime: SyntaxError";
        assert_eq!(why(with_phase, "", 1, negative), None);
        assert_eq!(
            why("Uncaught SyntaxError", "", 1, negative).unwrap(),
            "expected a SyntaxError (phase runtime), but nothing shows that code was running: SyntaxError"
        );
    }

    #[test]
    fn a_test_passes_that_ends_well() {
        assert_eq!(why("", "Uncaught TypeError\n", 0, None), None);
        assert_eq!(
            why("Uncaught TypeError: no\n", "", 1, None).unwrap(),
            "uncaught TypeError: no"
        );
        assert_eq!(why("", "", 3, None).unwrap(), "exited with code 3");
    }

    #[test]
    fn a_negative_test_needs_its_error_in_its_phase() {
        let syntax = Some((ErrorPhase::Parse, "SyntaxError"));
        assert_eq!(
            why("Uncaught SyntaxError: x", "", 1, syntax),
            None,
            "the phase is not told"
        );
        assert_eq!(
            why("", "noise\nUncaught in parse: SyntaxError", 1, syntax),
            None
        );
        assert_eq!(
            why("Uncaught in runtime: SyntaxError", "", 1, syntax).unwrap(),
            "the SyntaxError was thrown in phase runtime, expected phase parse"
        );
        let other = why("Uncaught TypeError: x\n", "", 1, syntax).unwrap();
        assert_eq!(
            other,
            "uncaught TypeError: x, expected a SyntaxError (phase parse)"
        );
        assert!(
            why("", "", 0, syntax)
                .unwrap()
                .ends_with("it exited without an error")
        );
        assert!(why("", "", 1, syntax).unwrap().contains("reports no error"));
    }

    /// A harness that the engine cannot load would otherwise satisfy every test that must fail to
    /// parse.
    #[test]
    fn an_error_of_the_harness_satisfies_no_negative_test() {
        let negative = Some(ExpectedError {
            phase: ErrorPhase::Parse,
            kind: "SyntaxError".into(),
        });
        let by = Judge::Test262 {
            marks_end: false,
            negative,
            asynchronous: false,
            uncaught: uncaught(),
            harness: HarnessLoadMarker::Apart,
        };
        let why = |stdout: &str| {
            let mut output = ProcessOutput::for_tests(stdout, ProcessExit::Code(1));
            output.stderr = CapturedStream::whole("Uncaught SyntaxError: x\n");
            judge(&by, &output, None).explanation()
        };
        assert_eq!(why("Test262:HarnessLoaded\r\n"), None);
        assert_eq!(why("noise\nTest262:HarnessLoaded"), None);
        assert_eq!(
            why("").unwrap(),
            "the harness did not load: uncaught SyntaxError: x"
        );
        assert!(why("h.js:9: SyntaxError: x\n;print(\"Test262:HarnessLoaded\");\n^\n").is_some());
    }

    #[test]
    fn the_harness_is_not_blamed_if_its_script_with_the_test_does_not_parse() {
        let negative = Some(ExpectedError {
            phase: ErrorPhase::Runtime,
            kind: "SyntaxError".into(),
        });
        let by = Judge::Test262 {
            marks_end: false,
            negative,
            asynchronous: false,
            uncaught: uncaught(),
            harness: HarnessLoadMarker::Joined,
        };
        for (report, blamed) in [
            ("Uncaught in parse: SyntaxError", "the test does not parse"),
            ("Uncaught SyntaxError", "the test does not parse"),
            (
                "Uncaught in runtime: SyntaxError",
                "the harness did not load",
            ),
            ("Uncaught TypeError", "the harness did not load"),
        ] {
            let why = judge(
                &by,
                &ProcessOutput::for_tests(report, ProcessExit::Code(1)),
                None,
            )
            .explanation()
            .unwrap();
            assert!(why.starts_with(blamed), "{report}: {why}");
        }
    }

    #[test]
    fn the_line_of_the_harness_is_not_shown() {
        let shown = |text: &str| {
            let mut stdout = CapturedStream::whole(text);
            remove_mark(&mut stdout, HARNESS_LOADED);
            assert_eq!(stdout.cut_bytes(), 0);
            stdout.text().into_owned()
        };
        assert_eq!(shown("a\nTest262:HarnessLoaded\nb\n"), "a\nb\n");
        assert_eq!(shown("a\nb"), "a\nb");
    }

    #[test]
    fn cr_lf_ends_the_line_with_the_error() {
        let mut output = ProcessOutput::for_tests("", ProcessExit::Code(1));
        output.stderr = CapturedStream::whole("Uncaught TypeError\r\n");
        let negative = ExpectedError {
            phase: ErrorPhase::Runtime,
            kind: "TypeError".into(),
        };
        for pattern in [
            r"(?m)^Uncaught (?P<type>\w+)$",
            r"Uncaught (?P<type>[^:\n]*)",
        ] {
            let why = failure(&output, Some(&negative), false, &with_pattern(pattern));
            assert_eq!(why, None, "{pattern}");
        }
    }

    #[test]
    fn the_phase_of_a_syntax_error_is_seen_in_its_report() {
        let phases = PhasePatterns {
            runtime: Some("(?m)^  at ".into()),
            resolution: Some("_FIXTURE".into()),
            parse: Some(r"\.js:\d".into()),
        };
        let uncaught = UncaughtErrorFormat {
            aborts: false,
            rejection_exit_code: None,
            tagged: false,
            pattern: r"(?m)^(?P<type>\w+): ".into(),
            phases: Some(phases),
        };
        let passes = |phase: ErrorPhase, report: &str| {
            let mut output = ProcessOutput::for_tests("", ProcessExit::Code(1));
            output.stderr = CapturedStream::whole(report);
            let kind = report.split(':').next().unwrap().to_owned();
            failure(
                &output,
                Some(&ExpectedError { phase, kind }),
                false,
                &uncaught,
            )
            .is_none()
        };
        let phases = [
            ErrorPhase::Parse,
            ErrorPhase::Resolution,
            ErrorPhase::Runtime,
        ];
        for (report, expected) in [
            ("SyntaxError: x in a.js:1\n", [true, false, false]),
            ("SyntaxError: of no known phase\n", [true, true, false]),
            ("SyntaxError: x in a_FIXTURE.js\n", [false, true, false]),
            ("SyntaxError: x\n  at a.js\n", [false, false, true]),
            ("ReferenceError: x\n", [true, true, true]),
        ] {
            assert_eq!(
                phases.map(|phase| passes(phase, report)),
                expected,
                "{report}"
            );
        }
    }

    /// `$DONOTEVALUATE` throws a string: it means that a source was run that must not even parse.
    #[test]
    fn what_should_not_have_run_is_no_syntax_error() {
        let text = "Uncaught Test262: This statement should not be evaluated.";
        assert!(why(text, "", 1, Some((ErrorPhase::Parse, "SyntaxError"))).is_some());
    }

    #[test]
    fn asynchronous_tests_report_their_completion() {
        let why = |stdout: &str| {
            failure(
                &ProcessOutput::for_tests(stdout, ProcessExit::Code(0)),
                None,
                true,
                &uncaught(),
            )
        };
        assert_eq!(why("Test262:AsyncTestComplete\r\n"), None);
        assert_eq!(
            why("").unwrap(),
            "the output lacks \"Test262:AsyncTestComplete\""
        );
        assert_eq!(
            why("Test262:AsyncTestComplete\nTest262:AsyncTestFailure:TypeError: x\n").unwrap(),
            "TypeError: x"
        );
    }

    #[test]
    fn shells_that_do_not_name_a_syntax_error_say_so_in_their_way() {
        let hermes =
            with_pattern(r"(?m)^Uncaught (?P<type>\w+)|^.*?:\d+:\d+: (?P<SyntaxError>error: )");
        let mut output = ProcessOutput::for_tests("", ProcessExit::Code(2));
        output.stderr = CapturedStream::whole("a.js:1:3: error: ';' expected\nx\n");
        let negative = ExpectedError {
            phase: ErrorPhase::Parse,
            kind: "SyntaxError".into(),
        };
        assert_eq!(failure(&output, Some(&negative), false, &hermes), None);
        let why = failure(&output, None, false, &hermes).unwrap();
        assert_eq!(why, "uncaught error: ';' expected");
    }

    #[test]
    fn an_error_without_its_name_is_the_one_of_its_group() {
        let qjs = with_pattern(r"(?m)^(?P<type>\w+): |^(?P<Test262Error>\{ message: )");
        let mut output = ProcessOutput::for_tests("", ProcessExit::Code(1));
        output.stderr = CapturedStream::whole("{ message: \"no\" }\n");
        let negative = |kind: &str| ExpectedError {
            phase: ErrorPhase::Runtime,
            kind: kind.into(),
        };
        assert_eq!(
            failure(&output, Some(&negative("Test262Error")), false, &qjs),
            None
        );
        assert!(failure(&output, Some(&negative("TypeError")), false, &qjs).is_some());
        assert!(failure(&output, None, false, &qjs).is_some());
    }

    /// QuickJS exits with code 1 after an unhandled promise rejection, which is not an error of the
    /// language.
    #[test]
    fn an_unhandled_rejection_is_not_an_error() {
        let qjs = with_pattern(r"(?m)^(?P<rejection>Possibly unhandled)|^(?P<type>\w+): ");
        let ended = |stdout: &str, exit: ProcessExit| {
            let mut output = ProcessOutput::for_tests(stdout, exit);
            output.stderr =
                CapturedStream::whole("Possibly unhandled promise rejection: TypeError: no\n");
            output
        };
        let output = ended("", ProcessExit::Code(1));
        assert!(failure(&output, None, false, &qjs).is_some());
        assert_eq!(
            failure(&ended(COMPLETE, ProcessExit::Code(1)), None, true, &qjs),
            None
        );
        let aborted = ended(COMPLETE, ProcessExit::Signal(6));
        assert!(failure(&aborted, None, true, &qjs).is_some());
        let aborting = UncaughtErrorFormat {
            aborts: true,
            ..qjs.clone()
        };
        assert_eq!(failure(&aborted, None, true, &aborting), None);
        assert!(
            failure(
                &ended(COMPLETE, ProcessExit::Signal(11)),
                None,
                true,
                &aborting
            )
            .is_some()
        );
        assert!(failure(&output, None, true, &qjs).is_some());
        let negative = ExpectedError {
            phase: ErrorPhase::Runtime,
            kind: "TypeError".into(),
        };
        assert!(failure(&output, Some(&negative), false, &qjs).is_some());
        let over = ended("Test262:AsyncTestComplete\n", ProcessExit::Code(1));
        assert_eq!(failure(&over, None, true, &qjs), None);
        let aborted = ended("", ProcessExit::Signal(6));
        assert!(
            failure(&aborted, None, false, &qjs)
                .unwrap()
                .contains("SIGABRT")
        );
    }

    #[test]
    fn an_invalid_pattern_fails_the_test_with_a_reason() {
        let broken = with_pattern("(");
        let why = failure(
            &ProcessOutput::for_tests("", ProcessExit::Code(1)),
            None,
            false,
            &broken,
        )
        .unwrap();
        assert!(why.starts_with("the host's pattern for errors: "), "{why}");
    }
}
